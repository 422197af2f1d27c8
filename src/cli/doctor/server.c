/* server.c - checks what a server says of itself: INFO, and CONFIG GET where that is allowed.
 *
 * Providers and proxies leave out fields and refuse commands. What is missing is not known: it is
 * never taken for 0 or "not set". */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/duration.h"
#include "base/text.h"
#include "cli/doctor/doctor.h"
#include "cli/doctor/talk.h"

enum {
    SOON_DAYS = 30, /* a certificate that ends sooner is worth a warning */
    IDLE_S = 120,   /* a server that closes idle connections sooner does so to waiters */
    CLOCKS_DIFFER_S = 1
};

/* ---- answers ---- */

/* Copies the value of a field of INFO. Returns false, with an empty `value`, if there is none. */
static bool field(const struct doctor *d, const char *name, char *value, size_t size) {
    size_t length = strlen(name);
    const char *at = d->server->info;

    while (at && (strncmp(at, name, length) != 0 || at[length] != ':')) {
        at = strchr(at, '\n');
        at = at ? at + 1 : NULL;
    }
    if (size)
        *value = '\0';
    return at &&
           (size == 0 || text_copy(value, size, at + length + 1, strcspn(at + length + 1, "\r\n")));
}

/* Returns the number in `text`; -1 if there is none. */
static long long as_number(const char *text) {
    unsigned long long value;

    return text_number(text, INT64_MAX, &value) ? (long long)value : -1;
}

/* Returns a number of INFO; -1 if there is none. */
static long long number(const struct doctor *d, const char *name) {
    char text[TEXT_DECIMAL_BYTES];

    return field(d, name, text, sizeof text) ? as_number(text) : -1;
}

/* Returns why an answer of talk_ask() does not hold what was asked for. */
static const char *refusal(enum outcome outcome, const char *answer) {
    enum talk_leave leave = talk_leave(outcome, answer);

    return outcome == DONE           ? "does not tell"
           : outcome != LOST         ? "was not answered"
           : leave == TALK_FORBIDDEN ? "is not permitted"
           : leave == TALK_UNKNOWN   ? "is not known there"
                                     : "was refused";
}

/* A setting of the server. */
struct told {
    char value[256];
    const char *refusal; /* of CONFIG GET; NULL: `value` is known */
};

/* Takes a setting from a field of INFO if there is one. Else asks for `name` with CONFIG GET. */
static struct told setting(struct doctor *d, const char *of_info, const char *name) {
    const char *const words[] = {"CONFIG", "GET", name, NULL};
    struct told told = {.refusal = NULL};
    enum outcome outcome;
    struct error why;
    char *answer, *end;

    if (of_info && field(d, of_info, told.value, sizeof told.value) && *told.value)
        return told;
    outcome = talk_ask(d->server->talk, words, d->deadline_ms, &answer, &why);
    end = outcome == DONE ? strchr(answer, '\n') : NULL;
    if (!end || !text_copy(told.value, sizeof told.value, end + 1, strlen(end + 1)))
        told.refusal = refusal(outcome, answer);
    free(answer);
    return told;
}

/* Notes that `check` is left out for want of the setting `name`, which should be `good`. */
static void skip_setting(struct doctor *d, const char *check, const char *name,
                         const struct told *told, const char *good) {
    doctor_advise(doctor_note(d, check, RESULT_SKIP, "%s is not known: CONFIG GET %s", name,
                              told->refusal ? told->refusal : refusal(DONE, NULL)),
                  NULL, "look it up in the server's configuration: it should be %s", good);
}

/* Notes that `check` is left out for want of a field of INFO. */
static void skip_field(struct doctor *d, const char *check, const char *name) {
    doctor_advise(doctor_note(d, check, RESULT_SKIP, "%s is not known: INFO %s", name,
                              d->server->info_refusal),
                  NULL, "look it up where the server is administered");
}

/* ---- the connection ---- */

static void read_info(struct doctor *d) {
    static const char *const info[] = {"INFO", NULL};
    struct examined *server = d->server;
    struct error why;
    enum outcome outcome = talk_ask(server->talk, info, d->deadline_ms, &server->info, &why);

    server->info_refusal = refusal(outcome, server->info);
    if (outcome != DONE) {
        free(server->info);
        server->info = NULL;
    }
    if (d->member)
        field(d, "run_id", d->member->run_id, sizeof d->member->run_id);
}

/* Finds out whether a client without a login may delete a lock: doctor's own, which is free. */
static enum talk_leave try_without_login(struct doctor *d) {
    const char *const del[] = {"DEL", d->key, NULL};
    struct connect_options nobody = d->ctx.connect;
    struct error why = {.status = EXIT_SYSTEM};
    enum outcome outcome = FAILED;
    enum talk_leave leave;
    struct talk *talk;
    char *answer = NULL;

    nobody.user = nobody.password = nobody.cert = nobody.key = NULL;
    nobody.renew_login = NULL;
    talk = talk_new(&d->server->address, &nobody, &d->ctx.loop);
    if (talk)
        outcome = talk_ask(talk, del, clock_after(clock_now_ms(), TRY_MS), &answer, &why);
    leave = outcome == FAILED && why.status == EXIT_REFUSED ? TALK_FORBIDDEN
                                                            : talk_leave(outcome, answer);
    free(answer);
    talk_free(talk);
    return leave;
}

static void check_login(struct doctor *d) {
    const struct connect_options *connect = d->connect;
    enum talk_leave leave;
    struct finding *f;

    if (d->url->kind == ADDRESS_UNIX || doctor_is_loopback(d->server->address.host))
        return;
    leave = try_without_login(d);
    if (leave == TALK_PERMITTED) {
        f = doctor_note(d, "open", RESULT_WARN, "everybody who reaches the server may use it");
        doctor_advise(f, "they can break and delete all locks",
                      "set a password: ACL SETUSER, or requirepass");
    } else if (leave == TALK_FORBIDDEN) {
        doctor_note(d, "open", RESULT_OK, "the server asks for a login");
    } else {
        f = doctor_note(d, "open", RESULT_SKIP, "a client without a login got no clear answer");
        doctor_advise(f, NULL, "make sure that the server asks for a password");
    }
    if (connect->password && !d->url->tls) {
        f = doctor_note(d, "plaintext", RESULT_WARN,
                        "the password is sent to another host without TLS");
        doctor_advise(f, "anyone on the network path can read it", "use valkeys://");
    }
}

static void check_certificate(struct doctor *d) {
    int days = talk_certificate_days(d->server->talk);
    struct finding *f;

    if (!d->url->tls)
        return;
    if (d->connect->insecure) {
        f = doctor_note(d, "tls", RESULT_WARN, "the server is not verified (--insecure)");
        doctor_advise(f, "another server could take its place", "name its CA with --cacert");
    } else if (days < 0) {
        f = doctor_note(d, "tls", RESULT_SKIP,
                        "the connection is gone, and its certificate with it");
        doctor_advise(f, NULL, "vlock doctor again");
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

static enum server_role role_of(const struct doctor *d) {
    char role[32];

    field(d, "role", role, sizeof role);
    return strcmp(role, "master") == 0 ? ROLE_PRIMARY
           : strcmp(role, "slave") == 0 || strcmp(role, "replica") == 0
               ? ROLE_REPLICA
               : talk_role(d->server->talk);
}

static void check_version(struct doctor *d, enum server_role role) {
    char version[32], up[DURATION_TEXT_BYTES] = "", *rest;
    const char *name = brand(d, version);
    long long up_s = number(d, "uptime_in_seconds");
    long major = strtol(version, &rest, 10), minor = *rest == '.' ? strtol(rest + 1, NULL, 10) : 0;
    bool known = strcmp(name, "Valkey") == 0 || strcmp(name, "Redis") == 0;
    struct finding *f;

    if (!*version) {
        skip_field(d, "server", "the version");
        return;
    }
    if (up_s >= 0 && up_s <= INT32_MAX)
        duration_span(up, up_s * 1000);
    doctor_note(d, "server", RESULT_OK, "%s %s%s%s%s", name, version,
                role == ROLE_PRIMARY   ? ", primary"
                : role == ROLE_REPLICA ? ", replica"
                                       : "",
                *up ? ", up " : "", up);
    if (known && (major > 7 || (major == 7 && (*name == 'R' || minor >= 2))))
        return;
    f = doctor_note(d, "server", RESULT_WARN,
                    known ? "%s %s is old" : "%s %s is not Valkey or Redis", name, version);
    doctor_advise(f,
                  known ? "it cannot tell waiters that it is their turn: they poll"
                        : "vlock is not tested with it",
                  "use Valkey 7.2, Redis 7.0, or a later one");
}

static void advise_primary(const struct doctor *d, struct finding *f) {
    char host[256], port[8], db[16] = "";

    if (d->url->db)
        snprintf(db, sizeof db, "/%u", d->url->db);
    if (d->member)
        doctor_advise(f, "locks are on its primary", STANDS_ALONE);
    else if (*d->server->name)
        doctor_advise(f, "it is still named as a primary",
                      "vlock doctor again, once the failover is over");
    else if (field(d, "master_host", host, sizeof host) &&
             field(d, "master_port", port, sizeof port))
        doctor_advise(f, "locks are on its primary", "-u valkey%s://%s%s%s:%s%s",
                      d->url->tls ? "s" : "", strchr(host, ':') ? "[" : "", host,
                      strchr(host, ':') ? "]" : "", port, db);
    else
        doctor_advise(f, "locks are on its primary", "name the primary: -u URL");
}

static void check_role(struct doctor *d, enum server_role role) {
    long long cluster = number(d, "cluster_enabled");
    struct finding *f;

    if (role == ROLE_REPLICA) {
        f = doctor_note(d, "role", RESULT_FAIL, "the server is a replica");
        f->status = EXIT_REFUSED;
        advise_primary(d, f);
    }
    if (cluster == 1 && !d->is_cluster) {
        f = doctor_note(d, "role", RESULT_FAIL, "the server is part of a cluster");
        f->status = EXIT_CONFIG;
        doctor_advise(f, "its greeting does not say so, and its keys may move to another node",
                      d->member ? STANDS_ALONE : "use a URL that begins with valkey+cluster://");
    } else if (role == ROLE_UNKNOWN) {
        skip_field(d, "role", "the role");
    } else if (role == ROLE_PRIMARY && cluster < 0 && talk_mode(d->server->talk) == MODE_UNKNOWN) {
        skip_field(d, "role", "primary, but cluster_enabled");
    } else if (role == ROLE_PRIMARY) {
        doctor_note(d, "role", RESULT_OK, "primary");
    }
}

/* ---- whether it keeps what it is given ---- */

/* `most` is maxmemory; -1: not known. */
static void check_eviction(struct doctor *d, long long most, const struct told *policy) {
    struct finding *f;

    if (most == 0) {
        doctor_note(d, "eviction", RESULT_OK, "maxmemory is not set");
    } else if (policy->refusal) {
        skip_setting(d, "eviction", "maxmemory-policy", policy, "noeviction");
    } else if (strcmp(policy->value, "noeviction") == 0) {
        doctor_note(d, "eviction", RESULT_OK, "maxmemory-policy is noeviction");
    } else {
        f = doctor_note(d, "eviction", RESULT_WARN, "maxmemory-policy is %s", policy->value);
        doctor_advise(f,
                      most > 0 ? "a server that is full throws away locks while they are held"
                               : "if the server has a limit, it throws away locks that are held",
                      "CONFIG SET maxmemory-policy noeviction, or a server of its own for locks");
    }
}

static void check_memory(struct doctor *d) {
    struct told limit = setting(d, "maxmemory", "maxmemory");
    struct told policy = setting(d, "maxmemory_policy", "maxmemory-policy");
    long long most = as_number(limit.value), used = number(d, "used_memory");
    struct finding *f;

    check_eviction(d, most, &policy);
    if (used < 0) {
        skip_field(d, "memory", "used_memory");
    } else if (most < 0) {
        skip_setting(d, "memory", "maxmemory", &limit, "0, or well above what is used");
    } else if (most > 0 && used > most / 10 * 9) {
        f = doctor_note(d, "memory", RESULT_WARN, "%.0f %% of maxmemory is used",
                        (double)used * 100 / (double)most);
        doctor_advise(f,
                      strcmp(policy.value, "noeviction") == 0
                          ? "a server that is full gives no locks"
                          : "a server that is full throws locks away, or gives none",
                      "raise maxmemory, or delete keys");
    } else {
        doctor_note(d, "memory", RESULT_OK, "%lld MiB are used", used >> 20);
    }
}

#define VOTES_TWICE "a member that forgets a lock in a restart may give it to a second holder"
#define STAY_DOWN   ", or keep the member down for the longest TTL after a crash"

static void check_fsync(struct doctor *d) {
    struct told flush = setting(d, NULL, "appendfsync"), pauses;
    bool always = strcmp(flush.value, "always") == 0;
    struct finding *f;

    if (d->member && !always && *flush.value) {
        f = doctor_note(d, "persistence", RESULT_WARN, "appendonly, appendfsync is %s",
                        flush.value);
        doctor_advise(f, VOTES_TWICE, "CONFIG SET appendfsync always" STAY_DOWN);
        return;
    }
    if (strcmp(flush.value, "no") == 0) {
        f = doctor_note(d, "persistence", RESULT_WARN, "appendonly, appendfsync is no");
        doctor_advise(f, "after a crash of its host all that the kernel had not written is lost",
                      "CONFIG SET appendfsync always");
        return;
    }
    if (!always && strcmp(flush.value, "everysec") != 0) {
        skip_setting(d, "persistence", "appendonly, but appendfsync", &flush, "always");
        return;
    }
    pauses = setting(d, NULL, "no-appendfsync-on-rewrite");
    if (strcmp(pauses.value, "yes") == 0) {
        f = doctor_note(d, "persistence", RESULT_WARN, "appendonly, but no-appendfsync-on-rewrite");
        doctor_advise(f, "while the server saves, a crash of its host can lose many seconds",
                      "CONFIG SET no-appendfsync-on-rewrite no");
    } else {
        doctor_note(d, "persistence", RESULT_OK, "appendonly, appendfsync is %s%s", flush.value,
                    always ? "" : ": a crash can lose the last two seconds");
    }
}

static void check_persistence(struct doctor *d) {
    struct told append = setting(d, "aof_enabled", "appendonly"), save;
    struct finding *f;

    if (strcmp(append.value, "1") == 0 || strcmp(append.value, "yes") == 0) {
        check_fsync(d);
        return;
    }
    if (strcmp(append.value, "0") != 0 && strcmp(append.value, "no") != 0) {
        skip_setting(d, "persistence", "appendonly", &append, "yes");
        return;
    }
    save = setting(d, NULL, "save");
    f = doctor_note(d, "persistence", RESULT_WARN, "the server keeps %s on disk",
                    save.refusal  ? "snapshots at most"
                    : *save.value ? "only snapshots"
                                  : "nothing");
    doctor_advise(f,
                  d->member ? VOTES_TWICE
                  : save.refusal || *save.value
                      ? "after a crash recent locks are free, although they are held"
                      : "after a restart all locks are free, although they are held",
                  "configure 'appendonly yes' and 'appendfsync always'%s",
                  d->member ? STAY_DOWN : "");
}

/* Compares --min-replicas with the `count` replicas that are connected. */
static void check_acknowledgements(struct doctor *d, long long count) {
    unsigned wanted = d->connect->min_replicas;
    struct finding *f;

    if (wanted == count) {
        doctor_note(d, "replicas", RESULT_OK, "%lld, and --min-replicas waits for all of them",
                    count);
        return;
    }
    f = doctor_note(d, "replicas", wanted > count ? RESULT_FAIL : RESULT_WARN,
                    "--min-replicas is %u, but %lld replica%s connected", wanted, count,
                    count == 1 ? " is" : "s are");
    f->status = EXIT_UNREACHABLE;
    if (wanted > count)
        doctor_advise(f, "no lock is granted or renewed",
                      "connect the missing replicas, or use --min-replicas %lld", count);
    else
        doctor_advise(f, "a failover may promote a replica that lacks a lock",
                      "--min-replicas %lld, unless the others can never be promoted", count);
}

/* A server has the field min_slaves_good_slaves if both settings are above 0. */
static void check_replicas(struct doctor *d) {
    long long count = number(d, "connected_slaves"), least = 1, lag = 1;
    struct finding *f;

    if (count < 0) {
        skip_field(d, "replicas", "the number of replicas");
        return;
    }
    if (d->member && count > 0) {
        f = doctor_note(d, "replicas", RESULT_WARN, "the member has %lld replica%s", count,
                        count == 1 ? "" : "s");
        doctor_advise(
            f, "a replica that takes its place may lack a lock, and give it to a second holder",
            "let no failover replace a member: the quorum does without it");
        return;
    }
    if (d->connect->min_replicas) {
        check_acknowledgements(d, count);
        return;
    }
    if (count == 0 && d->url->topology == ADDRESS_SENTINEL) {
        doctor_advise(doctor_note(d, "replicas", RESULT_WARN, "no replica is connected"),
                      "the Sentinels cannot replace the primary", "connect a replica: REPLICAOF");
        return;
    }
    if (count > 0 && number(d, "min_slaves_good_slaves") < 0) {
        least = as_number(setting(d, NULL, "min-replicas-to-write").value);
        lag = as_number(setting(d, NULL, "min-replicas-max-lag").value);
    }
    if (least > 0 && lag > 0) {
        doctor_note(d, "replicas", RESULT_OK, "%lld", count);
        return;
    }
    f = doctor_note(d, "replicas", RESULT_WARN,
                    "the server %s writes while none of its %lld replica%s is connected",
                    least == 0 || lag == 0 ? "takes" : "may take", count, count == 1 ? "" : "s");
    doctor_advise(f, "a failover can then forget many locks",
                  "CONFIG SET %s; check fences, too: a failover can always forget the last lock",
                  least > 0 ? "min-replicas-max-lag 10" : "min-replicas-to-write 1");
}

static void check_clients(struct doctor *d) {
    struct told limit = setting(d, "maxclients", "maxclients");
    long long most = as_number(limit.value), now = number(d, "connected_clients");
    struct finding *f;

    if (now < 0) {
        skip_field(d, "clients", "connected_clients");
    } else if (most < 0 || most > INT32_MAX * 2LL + 1) {
        skip_setting(d, "clients", "maxclients", &limit, "well above the number of clients");
    } else if (most > 0 && now > most * 8 / 10) {
        f = doctor_note(d, "clients", RESULT_WARN, "%lld of %lld clients are connected", now, most);
        doctor_advise(f, "each vlock that holds a lock or waits for one is a client",
                      "CONFIG SET maxclients %lld", 2 * most);
    } else {
        doctor_note(d, "clients", RESULT_OK, "%lld", now);
    }
}

static void check_idle(struct doctor *d) {
    struct told timeout = setting(d, NULL, "timeout");
    long long idle = as_number(timeout.value);
    struct finding *f;

    if (idle < 0) {
        skip_setting(d, "idle", "timeout", &timeout, "0");
    } else if (idle == 0) {
        doctor_note(d, "idle", RESULT_OK, "idle clients stay connected");
    } else if (idle >= IDLE_S) {
        doctor_note(d, "idle", RESULT_OK, "idle clients stay connected for %lld s", idle);
    } else {
        f = doctor_note(d, "idle", RESULT_WARN, "idle clients are cut off after %lld s", idle);
        doctor_advise(f,
                      "holders and waiters are idle: they may be cut off, and must connect again",
                      "CONFIG SET timeout 0");
    }
}

/* The answer has two lines: seconds and microseconds. The server has read its clock at some time
 * between question and answer, so only what lies outside of that time counts as a difference. */
static void check_clock(struct doctor *d) {
    static const char *const words[] = {"TIME", NULL};
    double before_s = (double)clock_wall_ms() / 1000, after_s, server_s, off_s;
    struct finding *f;
    struct error why;
    char *answer, *rest = NULL;
    enum outcome outcome = talk_ask(d->server->talk, words, d->deadline_ms, &answer, &why);

    after_s = (double)clock_wall_ms() / 1000;
    server_s = outcome == DONE ? (double)strtoll(answer, &rest, 10) : 0;
    if (!rest || server_s <= 0) {
        f = doctor_note(d, "clock", RESULT_SKIP, "TIME %s", refusal(outcome, answer));
        doctor_advise(f, NULL, "make sure that NTP sets the server's clock");
        free(answer);
        return;
    }
    server_s += (double)strtoll(rest, NULL, 10) / 1e6;
    off_s = server_s < before_s ? server_s - before_s : server_s > after_s ? server_s - after_s : 0;
    free(answer);
    if (off_s > CLOCKS_DIFFER_S || off_s < -CLOCKS_DIFFER_S) {
        f = doctor_note(d, "clock", RESULT_WARN, "the server's clock is %.1f s %s, by this host's",
                        off_s < 0 ? -off_s : off_s, off_s < 0 ? "slow" : "fast");
        doctor_advise(f, "times that status shows are wrong, and --hold-for may be too short",
                      "set both clocks by NTP");
    } else {
        doctor_note(d, "clock", RESULT_OK, "the server's clock agrees with this host's");
    }
}

void doctor_check_server(struct doctor *d) {
    enum server_role role;

    read_info(d);
    role = role_of(d);
    check_login(d);
    check_certificate(d);
    check_clock(d);
    check_idle(d);
    check_version(d, role);
    check_role(d, role);
    check_memory(d);
    check_persistence(d);
    check_replicas(d);
    check_clients(d);
}
