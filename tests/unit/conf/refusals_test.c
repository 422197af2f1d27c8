/* refusals_test.c - which stores, names and options are refused, and with which advice. */
#include "conf/invocation.h"
#include "conf/options/conflicts.h"
#include "conf/plural.h"

static const struct test_file files[] = {{"good", "url = local:\n[profile p]\nprefix = p\n"},
                                         {"stray", "url = local:\n[profile p]\nprefix = =p\n"},
                                         {NULL, NULL}};

/* Writes the exit status, and then `part` if the message has it, or else the whole message. */
static void describe_error(const struct error *why, const char *part, FILE *out) {
    fprintf(out, "%d: %s", (int)why->status, strstr(why->text, part) ? part : why->text);
}

static const struct invocation without_store[] = {
    {"a command needs a store", "status", "78"},
    {"REDIS_URL is mentioned", "REDIS_URL=r status", "78; vlock does not read REDIS_URL"},
    {"so is VALKEY_URL", "VALKEY_URL=v status", "78; vlock does not read VALKEY_URL"},
    {"or both", "VALKEY_URL=v REDIS_URL=r status",
     "78; vlock reads neither VALKEY_URL nor REDIS_URL"},
    {"but not an empty one", "VALKEY_URL=v REDIS_URL= status",
     "78; vlock does not read VALKEY_URL"},
    {"nor two", "VALKEY_URL= REDIS_URL= status", "78"},
};

/* Writes the exit status, and what follows the advice. */
static void describe_missing_store(struct options *options, FILE *out) {
    struct setting url = settings_find_url(options);
    struct error why = {.advice = NULL};

    if (config_check_store(&url, &why) == FAILED && why.advice && strstr(why.text, why.advice))
        fprintf(out, "%d%s", (int)why.status, strstr(why.text, why.advice) + strlen(why.advice));
}

static void test_private_store(void) {
    static const struct {
        const char *url, *file;
        enum outcome outcome;
    } rows[] = {{"local:", CONFIG_OF_SYSTEM, FAILED},
                {"local:/var/lib/vlock", CONFIG_OF_SYSTEM, DONE},
                {"valkey://a", CONFIG_OF_SYSTEM, DONE},
                {"valkey://a valkey://b valkey://c", CONFIG_OF_SYSTEM, DONE},
                {"local:", "/home/me/vlock.conf", DONE},
                {"local:", NULL, DONE}};

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct setting url = {.value = rows[i].url, .file = rows[i].file};

        check(config_check_store(&url, &(struct error){.advice = NULL}) == rows[i].outcome,
              "%s in %s is %s", url.value, url.file ? url.file : "an option",
              rows[i].outcome == DONE ? "accepted" : "refused");
    }
    check(config_validate_file("good", NULL) == DONE, "a user's file with local: is valid");
    check(config_validate_file("stray", NULL) == FAILED, "a stray character in any profile is not");
}

#define ZERO_TTL(options) "VLOCK_TTL=0 acquire x" options
#define ADVISES_NONE      "78: none for no expiry"

static const struct invocation zero_ttls[] = {
    {"for a TTL of 0, none is advised", ZERO_TTL(" -u local:"), ADVISES_NONE},
    {"also with a keeper", ZERO_TTL(" -u local: --keep-alive=2"), ADVISES_NONE},
    {"but not with a keeper for process 1", ZERO_TTL(" -u local: --keep-alive=1"), "78"},
    {"nor without a store", ZERO_TTL(""), "78"},
    {"nor with a bad URL", ZERO_TTL(" -u bad://"), "78"},
    {"nor on a quorum", ZERO_TTL(" -u valkey://a -u valkey://b -u valkey://c"), "78"},
};

static void describe_ttl(struct options *options, FILE *out) {
    struct error why;

    if (settings_ttl(options, false, &(int64_t){0}, &(bool){false}, &why) == FAILED)
        fprintf(out, "%d%s", (int)why.status,
                strstr(why.text, "none for no expiry") ? ": none for no expiry" : "");
}

static const struct invocation of_options[] = {
    {"--any cannot be repeated", "run --any a --any b -- true",
     "64: --any is given twice: join the lists, as in --any a,b,c"},
    {"nor can --match", "pause --match a --match b",
     "64: --match is given twice: use one command for each pattern"},
    {"nor --once", "run --once 1h --once 1d x -- true",
     "64: --once is given twice: a name has one schedule, so give each schedule a line with its "
     "own "
     "name, and all of them a common lock with -l"},
    {"other options can", "run --once 1h -t 1 -t 2 x -- true", "accepted"},
    {"--preempt excludes --on-lost warn", "run --preempt --on-lost warn x -- true",
     "64: a later run could not stop this one"},
    {"but no other reaction", "run --preempt --on-lost stop x -- true", "accepted"},
};

static void describe_conflict(struct options *options, FILE *out) {
    struct error why;

    if (conflicts_check(options, &why) == DONE)
        fputs("accepted", out);
    else
        describe_error(&why, "a later run could not stop this one", out);
}

static void test_several_names(void) {
    static const struct {
        const char *name;
        bool has_match;
        const char *advice;
    } rows[] = {{"a*", true, "not a pattern: write --match"},
                {"a,b*", false, "not a pattern: use one command for each name that \"vlock list"},
                {"a,b", true, "not a list: write the names with spaces"},
                {"a,b", false, "not a list: use one command for each name"}};
    struct error why;

    check(!is_pattern_or_list("a b?[cd]"), "without * or a comma, a name is one lock");
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(is_pattern_or_list(rows[i].name) &&
                  refuse_pattern_or_list(rows[i].name, rows[i].has_match, &why) == FAILED &&
                  why.status == EXIT_USAGE && strstr(why.text, rows[i].advice),
              "%s is %s", rows[i].name, rows[i].advice);
}

int main(void) {
    create_test_files(files);
    CHECK_INVOCATIONS(without_store, describe_missing_store);
    test_private_store();
    CHECK_INVOCATIONS(zero_ttls, describe_ttl);
    CHECK_INVOCATIONS(of_options, describe_conflict);
    test_several_names();
    remove_test_files(files);
    return check_done();
}
