/* permissions.c - checks what the server's user may do: tries each command that vlock needs, on
 * keys of doctor's own. (ACL DRYRUN would need a permission that such a user seldom has.)
 * vlock-protocol(7), PERMISSIONS, has the same list. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "cli/doctor/doctor.h"
#include "cli/doctor/talk.h"

/* The only command that makes a key. It is not tried if the key might stay: if the user may not do
 * what comes before it. */
#define WRITES "HSET"

#define NO_SCRIPT "0000000000000000000000000000000000000000"

enum { WORDS = 6, WORD_BYTES = 16 };

/* In `words` K stands for the lock, F, Q and W for the keys beside it, B for a channel, D for the
 * database, and S for NO_SCRIPT. The table has no pointers, which every start of vlock would have
 * to relocate: that saves a run 0.3 %. */
static const struct {
    char words[WORDS][WORD_BYTES];
    char name[24]; /* the permission, without its plus */
    bool core;     /* without it there are no locks; else waiters or holders notice less */
} needs[] = {
    {{"SELECT", "D"}, "select", true}, /* only for another database than 0 */
    {{"GET", "K"}, "get", true},
    {{"SET", "K", "x", "XX", "PX", "1"}, "set", true},
    {{"DEL", "K"}, "del", true},
    {{"PTTL", "K"}, "pttl", true},
    {{"PERSIST", "K"}, "persist", true},
    {{"TIME"}, "time", true},
    {{"EVAL", "return 1", "0"}, "eval", true},
    {{"EVALSHA", "S", "0"}, "evalsha", true},
    {{"PEXPIRE", "F", "60000"}, "pexpire", true},
    {{WRITES, "F", "x", "x"}, "hset", true},
    {{"PEXPIRE", "F", "60000"}, "pexpire", true},
    {{"HGET", "F", "x"}, "hget", true},
    {{"HMGET", "F", "x"}, "hmget", true},
    {{"HDEL", "F", "x"}, "hdel", true},
    {{"ZADD", "Q", "XX", "1", "x"}, "zadd", true},
    {{"ZRANGE", "Q", "0", "0"}, "zrange", true},
    {{"ZRANK", "Q", "x"}, "zrank", true},
    {{"ZREM", "Q", "x"}, "zrem", true},
    {{"ZPOPMIN", "Q"}, "zpopmin", true},
    {{"HGET", "W", "x"}, "hget", true},
    {{"INFO", "server"}, "info", false},
    {{"SPUBLISH", "B", "x"}, "spublish", false},
    {{"PUBSUB", "SHARDNUMSUB", "B"}, "pubsub|shardnumsub", false},
    {{"CLIENT", "CACHING", "YES"}, "client|caching", false},
    {{"CLIENT", "TRACKING", "OFF"}, "client|tracking", false},
    {{"SSUBSCRIBE", "B"}, "ssubscribe", false},
};

struct missing {
    char said[640]; /* ", hset, zadd, use of these keys" */
    bool core;
};

static size_t first_need(const struct doctor *d) {
    return d->ctx.address.db ? 0 : 1;
}

/* Puts doctor's own keys, channel, database and digest in the place of the letters. */
static void fill_in(const struct doctor *d, const char from[WORDS][WORD_BYTES],
                    const char *to[WORDS + 1], char names[STORE_TRACES][STORE_TRACE_BYTES],
                    const char *bell, const char *db) {
    for (int i = 0; i < WORDS; i++) {
        const char *word = from[i];

        if (word[0] && !word[1])
            word = *word == 'K'   ? d->key
                   : *word == 'F' ? names[0]
                   : *word == 'Q' ? names[1]
                   : *word == 'W' ? names[2]
                   : *word == 'B' ? bell
                   : *word == 'D' ? db
                   : *word == 'S' ? NO_SCRIPT
                                  : word;
        to[i] = *word ? word : NULL;
    }
    to[WORDS] = NULL;
}

/* Adds `word` to a list, with `before` in front, unless the list has it. */
static void add_word(char *list, size_t size, const char *before, const char *word) {
    char item[64];
    size_t used = strlen(list);

    snprintf(item, sizeof item, "%s%s", before, word);
    if (!strstr(list, item))
        snprintf(list + used, size - used, "%s", item);
}

static void note_missing(struct missing *m, const char *refusal, const char *name, bool core) {
    m->core = m->core || core;
    add_word(m->said, sizeof m->said, ", ",
             strstr(refusal, " key")       ? "use of these keys"
             : strstr(refusal, " channel") ? "use of the channels vlock:*"
                                           : name);
}

/* The remedy is all that a user needs: what a server refuses first hides what it would refuse
 * next. */
static void say_missing(struct doctor *d, const struct missing *missing) {
    const char *user = d->ctx.connect.user ? d->ctx.connect.user : "default", *p = d->ctx.prefix;
    char commands[512] = "", keys[KEY_MAX_BYTES * 3 + 64] = " ~*";
    struct finding *f = doctor_note(d, "acl", missing->core ? RESULT_FAIL : RESULT_WARN,
                                    "user %s lacks: %s", user, missing->said + strlen(", "));
    const char *reason = missing->core
                             ? "without that there are no locks"
                             : "without that waiters or holders learn later what has happened";

    f->status = EXIT_REFUSED;
    for (size_t i = first_need(d); i < sizeof needs / sizeof *needs; i++)
        add_word(commands, sizeof commands, " +", needs[i].name);
    if (*p)
        snprintf(keys, sizeof keys, " ~%s* ~{%s*}:vlock:* ~{*}:vlock3:%s*", p, p, p);
    if (text_is_plain(p, "._-/:@%+,=") && text_is_plain(user, "._-"))
        doctor_advise(f, reason, "ACL SETUSER %s%s &vlock:*%s", user, keys, commands);
    else
        doctor_advise(f, reason, "see PERMISSIONS in vlock-protocol(7)");
}

bool doctor_check_permissions(struct doctor *d) {
    char names[STORE_TRACES][STORE_TRACE_BYTES], bell[80], db[12];
    struct missing missing = {.core = false};
    const char *words[WORDS + 1];
    struct error why;
    char *answer;

    store_traces(d->lock, NULL, names);
    snprintf(bell, sizeof bell, "vlock:bell:%s", d->name);
    snprintf(db, sizeof db, "%u", d->ctx.address.db);
    for (size_t i = first_need(d); i < sizeof needs / sizeof *needs; i++) {
        enum outcome outcome;

        if (!doctor_has_time(d, "acl"))
            return true;
        if (missing.core && strcmp(needs[i].words[0], WRITES) == 0)
            continue;
        fill_in(d, needs[i].words, words, names, bell, db);
        outcome = talk_ask(d->talk, words, d->deadline_ms, &answer, &why);
        if (outcome == LOST && strstr(answer, "NOPERM"))
            note_missing(&missing, answer, needs[i].name, needs[i].core);
        free(answer);
        if (outcome != DONE && outcome != LOST) {
            doctor_fail(d, "acl", &why);
            return false;
        }
    }
    if (*missing.said)
        say_missing(d, &missing);
    else
        doctor_note(d, "acl", RESULT_OK, "the user may do all that vlock needs");
    return !missing.core;
}
