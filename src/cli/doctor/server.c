/* server.c - checks what a server says of itself: INFO, and CONFIG GET where that is allowed. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/duration.h"
#include "base/text.h"
#include "cli/doctor/doctor.h"
#include "cli/doctor/talk.h"

enum {
    TRIES = 3,
    TRY_MS = 1200,
    SOON_DAYS = 30, /* a certificate that ends sooner is worth a warning */
    IDLE_S = 120,   /* a server that closes idle connections sooner does so to waiters */
    CLOCKS_DIFFER_S = 1
};

/* ---- answers ---- */

/* Copies the value of a field of INFO. Returns false, with an empty `value`, if there is none. */
static bool field(const struct doctor *d, const char *name, char *value, size_t size) {
    size_t length = strlen(name);
    const char *at = d->info;

    while (at && (strncmp(at, name, length) != 0 || at[length] != ':')) {
        at = strchr(at, '\n');
        at = at ? at + 1 : NULL;
    }
    if (size)
        *value = '\0';
    return at &&
           (size == 0 || text_copy(value, size, at + length + 1, strcspn(at + length + 1, "\r\n")));
}

/* Returns a number of INFO; -1 if there is none. */
static long long number(const struct doctor *d, const char *name) {
    char text[TEXT_DECIMAL_BYTES];
    unsigned long long value;

    return field(d, name, text, sizeof text) && text_number(text, INT64_MAX, &value)
               ? (long long)value
               : -1;
}

/* Returns why talk_ask() was not DONE. */
static const char *refusal(enum outcome outcome) {
    return outcome == LOST ? "is not permitted" : "was not answered";
}

/* Asks for a setting of the server. Returns false, with a finding for `check`, if it does not
 * say. */
static bool setting(struct doctor *d, const char *check, const char *name, char *value,
                    size_t size) {
    const char *const words[] = {"CONFIG", "GET", name, NULL};
    struct error why;
    char *answer, *end;
    enum outcome outcome = talk_ask(d->talk, words, d->deadline_ms, &answer, &why);
    bool told = outcome == DONE && (end = strchr(answer, '\n')) != NULL &&
                text_copy(value, size, end + 1, strlen(end + 1));

    free(answer);
    if (!told)
        doctor_note(d, check, RESULT_SKIP, "CONFIG GET %s", refusal(outcome));
    return told;
}

/* ---- the connection ---- */

static bool is_loopback(const struct address *address) {
    return address->kind == ADDRESS_UNIX || strcmp(address->host, "localhost") == 0 ||
           text_begins(address->host, "127.") || strcmp(address->host, "::1") == 0 ||
           text_begins(address->resolved, "127.") || strcmp(address->resolved, "::1") == 0;
}

/* Returns the check that a failure to connect belongs to. */
static const char *part_of(const struct doctor *d, const struct error *why) {
    if (!talk_has_connected(d->talk))
        return d->ctx.address.tls && why->status != EXIT_UNREACHABLE ? "tls" : "reach";
    return why->status == EXIT_REFUSED    ? "acl"
           : why->status == EXIT_PROTOCOL ? "server"
           : why->status == EXIT_CONFIG   ? "role" /* a Sentinel */
                                          : "reach";
}

/* Notes that INFO is missing, for all checks that need it. */
static void skip_all(struct doctor *d, enum outcome outcome) {
    static const char *const checks[] = {"server",      "role",     "eviction", "memory",
                                         "persistence", "replicas", "clients"};

    for (size_t i = 0; i < sizeof checks / sizeof *checks; i++)
        doctor_note(d, checks[i], RESULT_SKIP, "INFO %s", refusal(outcome));
}

bool doctor_reach(struct doctor *d) {
    static const char *const ping[] = {"PING", NULL}, *const info[] = {"INFO", NULL};
    struct error why = {.status = EXIT_UNREACHABLE};
    enum outcome outcome = FAILED;
    char *answer;

    for (int i = 0; i < TRIES && outcome == FAILED && why.status == EXIT_UNREACHABLE; i++) {
        outcome = talk_ask(d->talk, ping, clock_after(clock_now_ms(), TRY_MS), &answer, &why);
        free(answer);
    }
    if (outcome != DONE && outcome != LOST) {
        doctor_fail(d, part_of(d, &why), &why);
        return false;
    }
    doctor_note(d, "reach", RESULT_OK, "%s answers", d->ctx.address.shown);
    outcome = talk_ask(d->talk, info, d->deadline_ms, &d->info, &why);
    if (outcome == DONE)
        return true;
    free(d->info);
    d->info = NULL;
    skip_all(d, outcome);
    return true;
}

/* Returns true if the server serves everybody, without a login. */
static bool try_without_login(struct doctor *d) {
    static const char *const ping[] = {"PING", NULL};
    struct connect_options nobody = d->ctx.connect;
    struct talk *talk;
    struct error why;
    char *answer = NULL;
    bool served;

    nobody.user = nobody.password = nobody.cert = nobody.key = NULL;
    talk = talk_new(&d->ctx.address, &nobody, &d->ctx.loop);
    served =
        talk && talk_ask(talk, ping, clock_after(clock_now_ms(), TRY_MS), &answer, &why) == DONE;
    free(answer);
    talk_free(talk);
    return served;
}

static void check_login(struct doctor *d) {
    const struct connect_options *connect = &d->ctx.connect;
    struct finding *f;

    if (is_loopback(&d->ctx.address))
        return;
    if (try_without_login(d)) {
        f = doctor_note(d, "open", RESULT_WARN, "everybody who reaches the server may use it");
        doctor_advise(f, "they can break and delete all locks",
                      "set a password: ACL SETUSER, or requirepass");
    } else {
        doctor_note(d, "open", RESULT_OK, "the server asks for a login");
    }
    if (connect->password && !d->ctx.address.tls) {
        f = doctor_note(d, "plaintext", RESULT_WARN,
                        "the password is sent to another host without TLS");
        doctor_advise(f, "anyone on the network path can read it", "use valkeys://");
    }
}

static void check_certificate(struct doctor *d) {
    int days = talk_certificate_days(d->talk);
    struct finding *f;

    if (!d->ctx.address.tls)
        return;
    if (d->ctx.connect.insecure) {
        f = doctor_note(d, "tls", RESULT_WARN, "the server is not verified (--insecure)");
        doctor_advise(f, "another server could take its place", "name its CA with --cacert");
    } else if (days < 0) {
        doctor_note(d, "tls", RESULT_SKIP, "the connection is gone, and its certificate with it");
    } else if (days < SOON_DAYS) {
        f = doctor_note(d, "tls", RESULT_WARN, "the server's certificate ends in %d day%s", days,
                        days == 1 ? "" : "s");
        doctor_advise(f, "then no vlock can connect any more", "renew it");
    } else {
        doctor_note(d, "tls", RESULT_OK, "the server's certificate ends in %d days", days);
    }
}

/* ---- what kind of server ---- */

/* Returns the name of the server's program, and writes its version. */
static const char *brand(const struct doctor *d, char version[32]) {
    char program[256];

    if (field(d, "dragonfly_version", version, 32))
        return "Dragonfly";
    if (field(d, "valkey_version", version, 32))
        return "Valkey";
    field(d, "redis_version", version, 32);
    return field(d, "executable", program, sizeof program) && strstr(program, "keydb") ? "KeyDB"
                                                                                       : "Redis";
}

static void check_version(struct doctor *d) {
    char version[32], up[DURATION_TEXT_BYTES], role[32];
    const char *name = brand(d, version);
    char *rest;
    long major, minor;
    bool known = strcmp(name, "Valkey") == 0 || strcmp(name, "Redis") == 0;
    struct finding *f;

    duration_span(up, number(d, "uptime_in_seconds") * 1000);
    field(d, "role", role, sizeof role);
    doctor_note(d, "server", RESULT_OK, "%s %s, %s, up %s", name, version,
                strcmp(role, "slave") == 0 ? "replica" : "primary", up);
    major = strtol(version, &rest, 10);
    minor = *rest == '.' ? strtol(rest + 1, NULL, 10) : 0;
    if (known && major * 100 + minor >= (*name == 'V' ? 702 : 700))
        return;
    f = doctor_note(d, "server", RESULT_WARN,
                    known ? "%s %s is old" : "%s %s is not Valkey or Redis", name, version);
    doctor_advise(f, "it cannot tell waiters that it is their turn: they poll",
                  "use Valkey 7.2, Redis 7.0, or a later one");
}

static void check_scripts(struct doctor *d) {
    static const char *const eval[] = {"EVAL", "return 1", "0", NULL};
    struct finding *f;
    struct error why;
    char *answer;

    if (talk_ask(d->talk, eval, d->deadline_ms, &answer, &why) == LOST &&
        strstr(answer, "unknown")) {
        f = doctor_note(d, "server", RESULT_FAIL, "the server runs no scripts");
        f->status = EXIT_PROTOCOL;
        doctor_advise(f, "every operation on a lock is a script", "use a server that knows EVAL");
    }
    free(answer);
}

static void check_role(struct doctor *d) {
    char role[32], host[256], port[8];
    struct finding *f = NULL;

    field(d, "role", role, sizeof role);
    if (strcmp(role, "slave") == 0) {
        field(d, "master_host", host, sizeof host);
        field(d, "master_port", port, sizeof port);
        f = doctor_note(d, "role", RESULT_FAIL, "the server is a replica");
        f->status = EXIT_REFUSED;
        doctor_advise(f, "locks are on its primary", "-u valkey%s://%s%s%s:%s",
                      d->ctx.address.tls ? "s" : "", strchr(host, ':') ? "[" : "", host,
                      strchr(host, ':') ? "]" : "", port);
    } else if (number(d, "cluster_enabled") == 1) {
        f = doctor_note(d, "role", RESULT_FAIL, "the server is part of a cluster");
        f->status = EXIT_CONFIG;
        doctor_advise(f, "its keys may move to another node",
                      "use a server of its own: valkey+cluster:// is not supported yet");
    } else {
        doctor_note(d, "role", RESULT_OK, "primary");
    }
}

/* ---- whether it keeps what it is given ---- */

static void check_memory(struct doctor *d) {
    long long most = number(d, "maxmemory"), used = number(d, "used_memory");
    char policy[32];
    struct finding *f;

    field(d, "maxmemory_policy", policy, sizeof policy);
    if (most > 0 && strcmp(policy, "noeviction") != 0) {
        f = doctor_note(d, "eviction", RESULT_WARN, "maxmemory-policy is %s", policy);
        doctor_advise(f, "a server that is full throws away locks while they are held",
                      "CONFIG SET maxmemory-policy noeviction, or a server of its own for locks");
    } else {
        doctor_note(d, "eviction", RESULT_OK, "%s",
                    most > 0 ? "maxmemory-policy is noeviction" : "maxmemory is not set");
    }
    if (most > 0 && used > most / 10 * 9) {
        f = doctor_note(d, "memory", RESULT_WARN, "%lld %% of maxmemory is used",
                        used * 100 / most);
        doctor_advise(f, "a server that is full gives no locks", "raise maxmemory, or delete keys");
    } else {
        doctor_note(d, "memory", RESULT_OK, "%lld MiB are used", used >> 20);
    }
}

static void check_persistence(struct doctor *d) {
    bool append = number(d, "aof_enabled") == 1;
    char value[256] = "";
    struct finding *f;

    if (!setting(d, "persistence", append ? "appendfsync" : "save", value, sizeof value))
        return;
    if (append) {
        doctor_note(d, "persistence", RESULT_OK, "appendonly, appendfsync is %s%s", value,
                    strcmp(value, "everysec") == 0 ? ": a crash can lose the last two seconds"
                                                   : "");
    } else if (*value) {
        doctor_note(d, "persistence", RESULT_OK, "snapshots: a crash can lose the last minutes");
    } else {
        f = doctor_note(d, "persistence", RESULT_WARN, "the server keeps nothing on disk");
        doctor_advise(f, "after a restart all locks are free, although they are held",
                      "configure 'appendonly yes' and 'appendfsync always'");
    }
}

static void check_replicas(struct doctor *d) {
    long long count = number(d, "connected_slaves");
    struct finding *f;

    if (count > 0 && number(d, "min_slaves_good_slaves") < 0) {
        f = doctor_note(d, "replicas", RESULT_WARN,
                        "the server takes writes while none of its %lld replica%s is connected",
                        count, count == 1 ? "" : "s");
        doctor_advise(
            f, "a failover can then forget many locks",
            "CONFIG SET min-replicas-to-write 1; check fences, too: a failover can always "
            "forget the last lock");
    } else {
        doctor_note(d, "replicas", RESULT_OK, "%lld", count < 0 ? 0 : count);
    }
}

static void check_clients(struct doctor *d) {
    long long most = number(d, "maxclients"), now = number(d, "connected_clients");
    struct finding *f;

    if (most > 0 && now > most / 10 * 8) {
        f = doctor_note(d, "clients", RESULT_WARN, "%lld of %lld clients are connected", now, most);
        doctor_advise(f, "each vlock that holds a lock or waits for one is a client",
                      "CONFIG SET maxclients %lld", 2 * most);
    } else {
        doctor_note(d, "clients", RESULT_OK, "%lld", now);
    }
}

static void check_idle(struct doctor *d) {
    unsigned long long idle = 0;
    char value[32] = "";
    struct finding *f;

    if (!setting(d, "idle", "timeout", value, sizeof value))
        return;
    if (text_number(value, INT32_MAX, &idle) && idle > 0 && idle < IDLE_S) {
        f = doctor_note(d, "idle", RESULT_WARN, "idle clients are cut off after %llu s", idle);
        doctor_advise(f, "waiters are idle: they are cut off, and must connect again",
                      "CONFIG SET timeout 0");
    } else {
        doctor_note(d, "idle", RESULT_OK, "idle clients stay connected");
    }
}

/* The answer has two lines: seconds and microseconds. */
static void check_clock(struct doctor *d) {
    static const char *const words[] = {"TIME", NULL};
    int64_t before_ms = clock_wall_ms();
    enum outcome outcome;
    double server_s, off_s;
    struct finding *f;
    struct error why;
    char *answer, *rest = NULL;

    outcome = talk_ask(d->talk, words, d->deadline_ms, &answer, &why);
    if (outcome != DONE) {
        doctor_note(d, "clock", RESULT_SKIP, "TIME %s", refusal(outcome));
        free(answer);
        return;
    }
    server_s = (double)strtoll(answer, &rest, 10);
    server_s += (double)strtoll(rest, NULL, 10) / 1e6;
    off_s = server_s - (double)(before_ms + clock_wall_ms()) / 2000;
    free(answer);
    if (off_s > CLOCKS_DIFFER_S || off_s < -CLOCKS_DIFFER_S) {
        f = doctor_note(d, "clock", RESULT_WARN, "the server's clock is %.1f s %s",
                        off_s < 0 ? -off_s : off_s, off_s < 0 ? "slow" : "fast");
        doctor_advise(f, "times that status shows are wrong, and --hold-for may be too short",
                      "set both clocks by NTP");
    } else {
        doctor_note(d, "clock", RESULT_OK, "the server's clock is right");
    }
}

void doctor_check_server(struct doctor *d) {
    check_login(d);
    check_certificate(d);
    check_scripts(d);
    check_clock(d);
    check_idle(d);
    if (!d->info)
        return;
    check_version(d);
    check_role(d);
    check_memory(d);
    check_persistence(d);
    check_replicas(d);
    check_clients(d);
}
