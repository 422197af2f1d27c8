/* barrier_test.c - what a request sends to wait for replicas, when it ends, and what it says. */
#include "check.h"
#include "store/valkey/fake_servers.h"

#define HEALTHY .until_ms = 0
#define PAUSE   "vl1:0:0:2147483647:host"
#define WAITS   "TOUCH, WAIT 2 1000"
#define SAYS_IT(ms) \
    "waiting up to " ms " for a replica of *:7000* to acknowledge, or for a failover\n"

static const struct request
    acquire = {.kind = REQ_ACQUIRE, .ttl_ms = HOUR_MS},
    run = {.kind = REQ_ACQUIRE, .ttl_ms = HOUR_MS, .job.is_run = true},
    waiter = {.kind = REQ_ACQUIRE, .ttl_ms = HOUR_MS, .retry.patient = true},
    endless = {.kind = REQ_ACQUIRE, .ttl_ms = TTL_NONE},
    renewal = {.kind = REQ_RENEW, .ttl_ms = HOUR_MS, .retry = {.reply_ms = 3000, .patient = true}},
    reacquire = {.kind = REQ_RENEW, .ttl_ms = HOUR_MS},
    extend = {.kind = REQ_EXTEND, .ttl_ms = HOUR_MS},
    patient_extend = {.kind = REQ_EXTEND, .ttl_ms = HOUR_MS, .retry.patient = true},
    reset = {.kind = REQ_RESET, .ttl_ms = HOUR_MS},
    recover = {.kind = REQ_RECOVER, .ttl_ms = HOUR_MS, .fence = FENCE},
    pausing = {.kind = REQ_PAUSE, .ttl_ms = HOUR_MS, .job.pause = PAUSE},
    hold_for = {.kind = REQ_HOLD_FOR, .ttl_ms = HOUR_MS, .job.result.outcome = "ok"},
    result = {.kind = REQ_RENEW, .ttl_ms = HOUR_MS, .job.result.outcome = "ok"},
    release = {.kind = REQ_RELEASE, .retry.reply_ms = TIMEOUT_MS}, breaking = {.kind = REQ_BREAK},
    success = {.kind = REQ_RELEASE, .job = {.once_ms = HOUR_MS, .result.ending = RUN_SUCCEEDED}};

struct scenario {
    const char *title;
    struct {
        const char *url;
        const struct request *request;
        int ttl_ms, deadline_ms, reply_ms; /* 0: the default */
        int min_replicas;                  /* -1: it is set to 0 */
        bool hurries, is_ending;
    } client;
    struct servers servers;
    struct {
        int ms;       /* when the request ends, give or take its round trips and one poll */
        int slack_ms; /* if not 0: how much later it may end */
        int status;   /* of the outcome UNSURE; 0: the outcome is DONE; -1: LOST */
        const char *sent, *why, *first_error, *log; /* patterns; NULL: anything */
        const char *stalls, *warning;               /* patterns; NULL: nothing */
        bool is_presumed, blames_replicas;
    } end;
};

static const struct scenario healthy[] = {
    {"a cluster's grant waits for the replicas in sync",
     {.url = CLUSTER, .request = &acquire},
     {HEALTHY},
     {.sent = "INFO, acquire, " WAITS,
      .log = "*> PEXPIRE {job}:vlock:fence, WAIT 2 1000\n< WAIT: 2\n*"}},
    {"the Sentinels are not asked again if all replicas have it",
     {.url = SENTINELS, .request = &acquire},
     {HEALTHY},
     {.sent = "ask, INFO, acquire, " WAITS}},
    {"one server's script tells of its replicas",
     {.url = SERVER, .request = &acquire},
     {HEALTHY},
     {.sent = "acquire, " WAITS}},
    {"one server without replicas gets only the script",
     {.url = SERVER, .request = &acquire},
     {.lag_ms = {GONE, GONE}},
     {.sent = "acquire"}},
    {"so does a proxy",
     {.url = SERVER, .request = &acquire},
     {.is_proxy = true},
     {.sent = "acquire"}},
    {"so does a cluster with min-replicas 0",
     {.url = CLUSTER, .request = &acquire, .min_replicas = -1},
     {HEALTHY},
     {.sent = "acquire"}},
    {"min-replicas needs no INFO, and no further replica",
     {.url = CLUSTER, .request = &acquire, .min_replicas = 1},
     {.lag_ms = {FROZEN}},
     {.sent = "acquire, TOUCH, WAIT 1 1000"}},
    {"a refused INFO counts as no replica",
     {.url = CLUSTER, .request = &acquire},
     {.info = "-NOPERM no"},
     {.sent = "INFO, acquire"}},
    {"so does one without a text",
     {.url = CLUSTER, .request = &acquire},
     {.info = "_"},
     {.sent = "INFO, acquire"}},
    {"INFO is repeated while the server is busy",
     {.url = CLUSTER, .request = &acquire},
     {.info = "-BUSY now", .until_ms = 150},
     {.ms = 200, .sent = "INFO, acquire, INFO..., " WAITS}},
    {"an expiry is removed only after the acknowledgement",
     {.url = SERVER, .request = &endless},
     {.lag_ms = {300}},
     {.ms = 600, .sent = "acquire, " WAITS ", confirm, " WAITS}},
    {"a lock that is lost waits for nothing",
     {.url = SERVER, .request = &reacquire},
     {.says_no = true},
     {.status = -1, .sent = "renew"}},
    {"a recovery waits",
     {.url = SERVER, .request = &recover},
     {HEALTHY},
     {.sent = "recover, " WAITS}},
    {"a success for --once waits",
     {.url = SERVER, .request = &success},
     {.holder = "next"},
     {.sent = "release, " WAITS}},
    {"a break does not",
     {.url = SENTINELS, .request = &breaking},
     {HEALTHY},
     {.sent = "ask, break"}},
    {"a plain release waits behind Sentinels",
     {.url = SENTINELS, .request = &release},
     {.holder = "next"},
     {.sent = "ask, INFO, release, " WAITS}},
    {"but not in a cluster", {.url = CLUSTER, .request = &release}, {HEALTHY}, {.sent = "release"}},
    {"nor with min-replicas",
     {.url = SENTINELS, .request = &release, .min_replicas = 2},
     {HEALTHY},
     {.sent = "ask, release"}},
    {"nor after a signal",
     {.url = SENTINELS, .request = &release, .hurries = true},
     {HEALTHY},
     {.sent = "ask, release"}},
    {"nor at the end of the process",
     {.url = SENTINELS, .request = &release, .is_ending = true},
     {HEALTHY},
     {.sent = "ask, release"}},
    {"WAIT blocks for a tenth of a short lease",
     {.url = SERVER, .request = &acquire, .ttl_ms = 5000},
     {HEALTHY},
     {.sent = "*WAIT 2 500"}},
    {"but for no less than 250 ms",
     {.url = SERVER, .request = &acquire, .ttl_ms = 1000},
     {HEALTHY},
     {.sent = "*WAIT 2 250"}},
    {"with min-replicas, the lease does not shorten it",
     {.url = SERVER, .request = &acquire, .ttl_ms = 1000, .min_replicas = 2},
     {HEALTHY},
     {.sent = "*WAIT 2 1000"}},
    {"it takes at most half of the reply timeout",
     {.url = SERVER, .request = &acquire, .reply_ms = 800},
     {HEALTHY},
     {.sent = "*WAIT 2 400"}},
    {"it never gets the timeout 0, which has no end",
     {.url = SERVER, .request = &acquire, .reply_ms = 1},
     {.wait = ":2"},
     {.sent = "*WAIT 2 1"}},
    {"in a database that is not selected, the dummy write creates nothing",
     {.url = SERVER "/3", .request = &acquire},
     {.select = "-ERR not here"},
     {.sent = "*, TOUCH if it exists, WAIT 2 1000"}},
    {"nor after ASK",
     {.url = CLUSTER, .request = &acquire},
     {.script = "-ASK 1 127.0.0.1:7000", .until_ms = 20},
     {.sent = "*ASKING, acquire, ASKING, TOUCH if it exists, WAIT 2 1000"}},
};

static const struct scenario stalled[] = {
    {"a grant outlasts a short -w for its first WAIT",
     {.url = CLUSTER, .request = &waiter, .deadline_ms = 100},
     {.lag_ms = {700}},
     {.ms = 700, .sent = "INFO, acquire, " WAITS}},
    {"a replica that lags is watched, also beyond the reply timeout",
     {.url = CLUSTER, .request = &run},
     {.lag_ms = {8000}},
     {.ms = 9000, .sent = "INFO, acquire, " WAITS ", INFO...", .stalls = SAYS_IT("35s")}},
    {"the lease of a plain acquire then starts again, without a second wait",
     {.url = CLUSTER, .request = &acquire},
     {.lag_ms = {8000}},
     {.ms = 9000, .sent = "INFO, acquire, " WAITS ", INFO..., renew", .stalls = "?*"}},
    {"after 35 s, a last attempt does without a frozen one",
     {.url = CLUSTER, .request = &waiter, .deadline_ms = 1000},
     {.lag_ms = {FROZEN}},
     {.ms = 36000,
      .sent = "INFO, acquire, " WAITS ", INFO..., acquire, INFO, " WAITS,
      .stalls = SAYS_IT("35s")}},
    {"a signal does not shorten that for a grant",
     {.url = CLUSTER, .request = &acquire, .hurries = true},
     {.lag_ms = {FROZEN}},
     {.ms = 36000, .stalls = "?*"}},
    {"an extend with the default deadline waits as long",
     {.url = SERVER, .request = &extend},
     {.lag_ms = {FROZEN}},
     {.ms = 36000, .stalls = "?*"}},
    {"after a signal, it waits for two thirds of its time",
     {.url = SERVER, .request = &extend, .deadline_ms = 9000, .hurries = true},
     {.lag_ms = {FROZEN}},
     {.ms = 7000, .stalls = SAYS_IT("6s")}},
    {"so it does with -w",
     {.url = SERVER, .request = &patient_extend, .deadline_ms = 9000},
     {.lag_ms = {FROZEN}},
     {.ms = 7000, .stalls = SAYS_IT("6s")}},
    {"so does a cluster's renewal, in silence",
     {.url = CLUSTER, .request = &renewal, .deadline_ms = 9000},
     {.lag_ms = {FROZEN}},
     {.ms = 7000}},
    {"one server's renewal waits for only one WAIT",
     {.url = SERVER, .request = &renewal},
     {.lag_ms = {FROZEN}},
     {.ms = 1000, .sent = "renew, " WAITS}},
    {"also with min-replicas-to-write, if another replica has it",
     {.url = SERVER, .request = &renewal},
     {.lag_ms = {FROZEN}, .needs_replica = true},
     {.ms = 1000, .sent = "renew, " WAITS}},
    {"if none has it, a last attempt shows whether that server still accepts writes",
     {.url = SERVER, .request = &renewal, .deadline_ms = 9000},
     {.lag_ms = {FROZEN, FROZEN}, .needs_replica = true},
     {.ms = 7000, .sent = "renew, " WAITS ", INFO..., renew, *"}},
    {"without that setting, it would prove nothing",
     {.url = SERVER, .request = &renewal},
     {.lag_ms = {FROZEN, FROZEN}},
     {.ms = 1000, .sent = "renew, " WAITS}},
    {"an extend waits for a third of its lease",
     {.url = CLUSTER, .request = &extend},
     {.lag_ms = {FROZEN}, .expires_ms = 12010},
     {.ms = 4700, .stalls = SAYS_IT("4s")}},
    {"so does a pause",
     {.url = CLUSTER, .request = &pausing},
     {.lag_ms = {FROZEN}, .expires_ms = 12010, .holder = PAUSE},
     {.ms = 4700, .stalls = SAYS_IT("4s")}},
    {"so does --hold-for",
     {.url = CLUSTER, .request = &hold_for},
     {.lag_ms = {FROZEN}, .expires_ms = 12010},
     {.ms = 4700, .stalls = SAYS_IT("4s")}},
    {"a reset renews its lease meanwhile",
     {.url = CLUSTER, .request = &reset, .ttl_ms = 45000},
     {.lag_ms = {FROZEN}},
     {.ms = 36000,
      .sent = "INFO, reset, *, reset, *, reset, *, reset, *",
      .stalls = SAYS_IT("35s")}},
    {"so does a renewal with a result",
     {.url = CLUSTER, .request = &result, .ttl_ms = 45000},
     {.lag_ms = {FROZEN}},
     {.ms = 36000, .stalls = SAYS_IT("35s")}},
    {"a later attempt waits for no write that was made during its WAIT",
     {.url = CLUSTER, .request = &acquire},
     {.wait = "-UNBLOCKED now", .until_ms = 30, .then = &(const struct servers){.lag_ms = {3000}}},
     {.ms = 3000, .stalls = "?*"}},
    {"a write is repeated when the stalled replica disconnects",
     {.url = CLUSTER, .request = &acquire},
     {.lag_ms = {FROZEN}, .until_ms = 3000, .then = &(const struct servers){.lag_ms = {GONE}}},
     {.ms = 3000, .sent = "*INFO..., acquire, INFO, TOUCH, WAIT 1 1000", .stalls = "?*"}},
    {"after a stall, an unreachable primary is retried for 10 s more",
     {.url = CLUSTER, .request = &acquire},
     {.lag_ms = {FROZEN}, .until_ms = 3000, .then = &(const struct servers){.down = 7000}},
     {.ms = 44900, .status = 69, .why = "* is down", .stalls = "?*"}},
    {"a process that ends takes no grant without the replica",
     {.url = CLUSTER, .request = &acquire, .is_ending = true},
     {.lag_ms = {FROZEN}},
     {.ms = 1000,
      .status = 69,
      .why = "1 of 2 replicas acknowledged at *:7000*: check the others, and retry"}},
    {"nor behind Sentinels",
     {.url = SENTINELS, .request = &acquire, .is_ending = true},
     {.lag_ms = {FROZEN}},
     {.ms = 1000,
      .status = 69,
      .why = "1 of 2 replicas acknowledged at *:7000*: check the others, and retry"}},
    {"but it asks a slow cluster without replicas once more",
     {.url = CLUSTER, .request = &acquire, .is_ending = true},
     {.script = SILENCE,
      .until_ms = 700,
      .then = &(const struct servers){.lag_ms = {GONE, GONE}},
      .lag_ms = {GONE, GONE}},
     {.ms = 700,
      .sent = "INFO, acquire, INFO, acquire",
      .stalls = "*",
      .first_error = "*:7000* was slow or has lost its replicas, and may no longer be *"}},
    {"min-replicas gets two attempts",
     {.url = CLUSTER, .request = &acquire, .min_replicas = 2},
     {.lag_ms = {FROZEN}},
     {.ms = 2000,
      .status = 69,
      .sent = "acquire, " WAITS ", acquire, " WAITS,
      .why = "1 of 2 replicas acknowledged at *:7000*: bring the others back; *",
      .blames_replicas = true}},
    {"and never outlasts -w",
     {.url = CLUSTER, .request = &waiter, .deadline_ms = 500, .min_replicas = 2},
     {.lag_ms = {FROZEN}},
     {.ms = 450, .status = 69, .why = "1 of 2 replicas *"}},
    {"a write is repeated if INFO stays busy for a reply timeout",
     {.url = CLUSTER, .request = &renewal},
     {.info = "-BUSY now", .until_ms = 3500},
     {.ms = 3500, .sent = "INFO, renew, INFO..., renew, INFO..., " WAITS}},
    {"or if it falls silent during a stall",
     {.url = CLUSTER, .request = &acquire},
     {.lag_ms = {FROZEN},
      .until_ms = 2000,
      .then = &(const struct servers){.info = SILENCE, .until_ms = 8000}},
     {.ms = 8000, .sent = "INFO, acquire, " WAITS ", INFO..., acquire*", .stalls = "?*"}},
    {"a WAIT that is never answered ends the request",
     {.url = CLUSTER, .request = &extend},
     {.info = "-BUSY now", .until_ms = 50, .then = &(const struct servers){.wait = SILENCE}},
     {.ms = 6100, .status = 69, .why = "the replicas of * did not acknowledge in time"}},
};

#define NO_MAJORITY .sentinels = {{.silent_ms = 3000}, {.silent_ms = 3000}}
#define OBJECTION   "*:7000* lacks a replica, and may no longer be the primary: "

static const struct servers silent_sentinels = {.lag_ms = {GONE},
                                                .sentinels = {{.delay_ms = FROZEN},
                                                              {.delay_ms = FROZEN}},
                                                .until_ms = 3500};

static const struct servers slow_sentinels = {.lag_ms = {GONE, 900},
                                              .sentinels = {{.delay_ms = 2500},
                                                            {.delay_ms = 2500}}};

static const struct scenario with_sentinels[] = {
    {"the Sentinels vouch for a primary whose replica is down",
     {.url = SENTINELS, .request = &acquire},
     {.lag_ms = {GONE}},
     {.sent = "ask, INFO, acquire, TOUCH, WAIT 1 1000, ask"}},
    {"they are asked when a stall begins, and vouch for one copy after 2 s",
     {.url = SENTINELS, .request = &run},
     {.lag_ms = {FROZEN}},
     {.ms = 2000, .sent = "*" WAITS ", ask, INFO..., ask", .stalls = "?*"}},
    {"and for a release without a copy",
     {.url = SENTINELS, .request = &release},
     {.lag_ms = {FROZEN, FROZEN}},
     {.ms = 2000, .stalls = "?*"}},
    {"but for a grant without one only after 35 s",
     {.url = SENTINELS, .request = &acquire},
     {.lag_ms = {FROZEN, FROZEN}},
     {.ms = 35000, .stalls = "?*"}},
    {"while they confirm the primary, the replicas are blamed",
     {.url = SENTINELS, .request = &acquire, .ttl_ms = 6000},
     {.lag_ms = {FROZEN, FROZEN}},
     {.ms = 35000, .slack_ms = 1000, .first_error = "0 of 2 replicas *", .stalls = "?*"}},
    {"a Sentinel that is failing over delays a grant for 35 s",
     {.url = SENTINELS, .request = &waiter},
     {.sentinels[2].flags = "o_down"},
     {.ms = 35000, .slack_ms = 50, .stalls = SAYS_IT("35s")}},
    {"a renewal fails if no majority reaches the primary",
     {.url = SENTINELS, .request = &renewal},
     {.lag_ms = {GONE}, NO_MAJORITY},
     {.ms = 9900, .status = 69, .why = OBJECTION "too few Sentinels reach the primary *"}},
    {"also if the replica is only stalled",
     {.url = SENTINELS, .request = &renewal},
     {.lag_ms = {FROZEN}, NO_MAJORITY},
     {.ms = 9900, .status = 69, .why = OBJECTION "*"}},
    {"a release keeps its deadline then",
     {.url = SENTINELS, .request = &release},
     {.lag_ms = {GONE}, NO_MAJORITY},
     {.ms = 9900, .status = 69, .why = OBJECTION "*", .stalls = "?*"}},
    {"a process that ends does not retry",
     {.url = SENTINELS, .request = &extend, .is_ending = true},
     {.lag_ms = {GONE}, NO_MAJORITY},
     {.status = 69, .why = OBJECTION "*"}},
    {"a renewal is repeated if they are silent for its reply timeout",
     {.url = SENTINELS, .request = &renewal},
     {.lag_ms = {GONE}, .until_ms = 20, .then = &silent_sentinels},
     {.ms = 3500, .sent = "*renew, *, renew, *", .first_error = OBJECTION "*"}},
    {"that timeout begins after the WAIT",
     {.url = SENTINELS, .request = &renewal},
     {.lag_ms = {GONE}, .until_ms = 20, .then = &slow_sentinels},
     {.ms = 3400, .sent = "ask, INFO, renew, TOUCH, WAIT 1 1000, ask"}},
    {"a repeated release knows that its first attempt has worked",
     {.url = SENTINELS, .request = &release},
     {.lag_ms = {GONE},
      NO_MAJORITY,
      .until_ms = 50,
      .then = &(const struct servers){.says_no = true, .holder = "next"}},
     {.stalls = "?*"}},
    {"but not if it finds a pause",
     {.url = SENTINELS, .request = &release},
     {.lag_ms = {GONE},
      NO_MAJORITY,
      .until_ms = 50,
      .then = &(const struct servers){.says_no = true, .holder = PAUSE}},
     {.stalls = "?*", .is_presumed = true}},
    {"nor if it has a success for --once",
     {.url = SENTINELS, .request = &success},
     {.lag_ms = {GONE},
      NO_MAJORITY,
      .until_ms = 50,
      .then = &(const struct servers){.says_no = true, .holder = "next"}},
     {.stalls = "?*", .is_presumed = true}},
    {"nor if that attempt was not answered",
     {.url = SENTINELS, .request = &release},
     {.script = "-upstream failure",
      .until_ms = 30,
      .then = &(const struct servers){.says_no = true, .holder = "next"}},
     {.is_presumed = true}},
};

#define NO_COMMAND "-ERR unknown command 'WAIT'"
#define DEMOTED    "-ERR WAIT cannot be used with replica instances"

static const struct scenario refused[] = {
    {"a cluster that refuses WAIT gets a warning",
     {.url = CLUSTER, .request = &acquire},
     {.wait = "-NOPERM no"},
     {.warning = "*:7000* refuses WAIT, so a failover can lose the lock: allow the user +wait on *",
      .log = "*< WAIT: NOPERM no\n*"}},
    {"also without that command",
     {.url = CLUSTER, .request = &acquire},
     {.wait = NO_COMMAND},
     {.warning = "* refuses WAIT, *"}},
    {"or with an unknown error",
     {.url = CLUSTER, .request = &acquire},
     {.wait = "-ERR not here"},
     {.warning = "* refuses WAIT, *"}},
    {"or if it refuses the dummy write",
     {.url = CLUSTER, .request = &acquire},
     {.touch = "-NOPERM no"},
     {.warning = "* refuses EVAL, * +eval +pexpire *"}},
    {"one server gets none",
     {.url = SERVER, .request = &acquire},
     {.wait = "-NOPERM no"},
     {.sent = "acquire, " WAITS}},
    {"a write is repeated if WAIT tells of a demotion",
     {.url = CLUSTER, .request = &acquire},
     {.wait = DEMOTED, .until_ms = 30},
     {.sent = "INFO, acquire, " WAITS ", INFO, acquire, INFO, " WAITS, .stalls = "?*"}},
    {"a request that will not wait announces no wait",
     {.url = SERVER, .request = &reacquire, .hurries = true},
     {.wait = DEMOTED, .until_ms = 30},
     {.first_error = "* refused WAIT: *"}},
    {"a write is also repeated if WAIT tells of a failover",
     {.url = CLUSTER, .request = &renewal},
     {.wait = "-UNBLOCKED now"},
     {.ms = 9900,
      .status = 69,
      .why = "* refused WAIT: UNBLOCKED now: is it failing over?",
      .blames_replicas = true}},
    {"with min-replicas, a missing permission ends the request",
     {.url = SERVER, .request = &waiter, .min_replicas = 1},
     {.wait = "-NOPERM no"},
     {.status = 77, .why = "*WAIT*NOPERM no*"}},
    {"so does a missing command",
     {.url = SERVER, .request = &waiter, .min_replicas = 1},
     {.wait = NO_COMMAND},
     {.status = 76, .why = "* refused WAIT, which --min-replicas needs: *"}},
    {"the first such error is reported",
     {.url = SERVER, .request = &waiter, .min_replicas = 1},
     {.touch = "-NOPERM first", .wait = "-NOPERM second"},
     {.status = 77, .why = "*NOPERM first*"}},
    {"any other error is retried",
     {.url = SERVER, .request = &waiter, .min_replicas = 1},
     {.wait = "-ERR not here", .until_ms = 200},
     {.ms = 200}},
    {"a WAIT without a number acknowledges nothing",
     {.url = SERVER, .request = &acquire, .min_replicas = 1},
     {.wait = "+OK"},
     {.status = 69, .why = "0 of 1 replicas *"}},
    {"nor does one after a failed dummy write",
     {.url = SERVER, .request = &acquire, .min_replicas = 1},
     {.touch = "-TRYAGAIN soon"},
     {.status = 69, .why = "*:7000* could not ask its replicas about the lock: retry soon"}},
    {"also for a renewal",
     {.url = SERVER, .request = &reacquire, .min_replicas = 1},
     {.touch = ":0"},
     {.status = 69, .why = "* could not ask *"}},
    {"but it counts if a migration has left the script one key to write",
     {.url = CLUSTER, .request = &reacquire, .min_replicas = 1},
     {.script = "-TRYAGAIN soon", .until_ms = 20, .then = &(const struct servers){.touch = ":0"}},
     {.ms = 0}},
    {"without min-replicas, a renewal needs no dummy write",
     {.url = CLUSTER, .request = &reacquire},
     {.touch = ":0"},
     {.sent = "INFO, renew, " WAITS}},
    {"but a grant does",
     {.url = CLUSTER, .request = &acquire, .is_ending = true},
     {.touch = ":0"},
     {.status = 69, .why = "* could not ask *"}},
};

static bool has_expected_outcome(const struct scenario *it, const struct store_event *event) {
    const struct answer *answer = &event->answer;

    if (it->end.status < 0)
        return event->outcome == LOST;
    if (it->end.status)
        return event->outcome == UNSURE && (int)event->why.status == it->end.status &&
               matches(event->why.text, it->end.why) &&
               (!it->end.blames_replicas || event->why.cause == CAUSE_FEW_REPLICAS);
    return event->outcome == DONE && answer->fence == FENCE && !*answer->whose &&
           strcmp(answer->holder, servers.holder ? servers.holder : "ours") == 0 &&
           answer->result.presumed == it->end.is_presumed;
}

static void play(const struct scenario *it) {
    static struct store_event event;
    struct store_lock *lock = open_lock(it->client.url, &it->servers);
    struct request request = *it->client.request;
    int slack_ms = it->end.slack_ms ? it->end.slack_ms : it->end.ms < 1000 ? 100 : 400;
    bool has_ended;

    options.counts_replicas = !it->client.min_replicas;
    options.min_replicas = it->client.min_replicas > 0 ? (unsigned)it->client.min_replicas : 0;
    options.reply_timeout_ms = it->client.reply_ms ? it->client.reply_ms : TIMEOUT_MS;
    store->hurries = it->client.hurries;
    store->is_ending = it->client.is_ending;
    request.ttl_ms = it->client.ttl_ms ? it->client.ttl_ms : request.ttl_ms;
    begin(lock, request, it->client.deadline_ms);
    has_ended = run_store(it->end.ms + slack_ms, &event);
    if (!check(has_ended && elapsed_ms() >= it->end.ms && has_expected_outcome(it, &event) &&
                   matches(seen.sent, it->end.sent ? it->end.sent : "*") &&
                   matches(seen.first_error.text,
                           it->end.first_error ? it->end.first_error : "*") &&
                   matches(seen.log, it->end.log ? it->end.log : "*") &&
                   matches(seen.stalls, it->end.stalls ? it->end.stalls : "") &&
                   matches(store->unchecked.text, it->end.warning ? it->end.warning : ""),
               "%s", it->title))
        printf("# %s after %d ms: %s\n# %.400s\n# %s\n", has_ended ? "ended" : "has not ended",
               elapsed_ms(), event.why.text, seen.sent, seen.stalls);
}

#define PLAY_ALL(table)                                       \
    for (size_t i = 0; i < sizeof table / sizeof *table; i++) \
    play(&table[i])

static void test_locks_share_a_barrier(void) {
    static struct store_event event;

    for (unsigned cancelled = 0; cancelled < 3; cancelled++) {
        struct store_lock *locks[3] = {open_lock(SERVER, &(struct servers){.lag_ms = {500}}),
                                       store_lock_new(store, "b", NULL),
                                       store_lock_new(store, "c", NULL)};
        unsigned answers[3] = {0};

        for (unsigned i = 0; i < 3; i++)
            begin(locks[i], acquire, 0);
        run_store(100, &event);
        store_cancel(locks[cancelled]);
        while (run_store(1000, &event))
            for (unsigned i = 0; i < 3; i++)
                answers[i] += event.lock == locks[i] && event.outcome == DONE;
        check(!answers[cancelled] && answers[(cancelled + 1) % 3] == 1 &&
                  answers[(cancelled + 2) % 3] == 1 && matches(seen.sent, "acquire..., " WAITS),
              "one WAIT serves three locks, of which number %u is cancelled", cancelled + 1);
    }
}

static void test_shortest_lease_limits_each_wait(void) {
    static const struct {
        struct request request;
        const char *sent;
    } steps[] = {{{.kind = REQ_ACQUIRE, .ttl_ms = 8000}, "*WAIT 2 800"},
                 {{.kind = REQ_ACQUIRE, .ttl_ms = 4000}, "acquire, TOUCH, WAIT 2 400"},
                 {{.kind = REQ_ACQUIRE, .ttl_ms = HOUR_MS}, "acquire, TOUCH, WAIT 2 400"},
                 {{.kind = REQ_RELEASE}, "release, TOUCH, WAIT 2 400"}};
    struct store_lock *lock = open_lock(SENTINELS, NULL);

    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++, forget_seen())
        check(succeeds(lock, steps[i].request) && matches(seen.sent, steps[i].sent),
              "WAIT leaves time to renew the connection's shortest lease: %s", steps[i].sent);
}

static void test_each_stall_is_reported_once(void) {
    static struct store_event event;
    struct store_lock *lock = open_lock(CLUSTER, &(struct servers){.lag_ms = {FROZEN}});

    begin(store_lock_new(store, "other", NULL), acquire, 0);
    check(succeeds(lock, acquire) && run_store(3000, &event) &&
              strchr(seen.stalls, '\n') == strrchr(seen.stalls, '\n'),
          "a stall of two locks is reported once");
    forget_seen();
    check(succeeds(lock, acquire) && matches(seen.stalls, SAYS_IT("35s")), "a later stall again");
    options.on_stall = NULL;
    check(succeeds(lock, acquire), "a caller need not listen");
}

static void test_signal_ends_the_wait_of_a_release(void) {
    static struct store_event event;

    begin(open_lock(SENTINELS, &(struct servers){.lag_ms = {FROZEN}}), release, 0);
    store->hurries = !run_store(1200, &event);
    check(run_store(200, &event) && event.outcome == DONE, "a signal ends a release's wait");
}

int main(void) {
    PLAY_ALL(healthy);
    PLAY_ALL(stalled);
    PLAY_ALL(with_sentinels);
    PLAY_ALL(refused);
    test_locks_share_a_barrier();
    test_shortest_lease_limits_each_wait();
    test_each_stall_is_reported_once();
    test_signal_ends_the_wait_of_a_release();
    store_close(store);
    return check_done();
}
