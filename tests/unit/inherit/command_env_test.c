/* command_env_test.c - what the command of a run inherits, and what a nested vlock makes of it. */
#include "inherit/command_env.h"

#include "base/text.h"
#include "conf/invocation.h"
#include "inherit/steps.h"

#define SERVER       "valkeys://a"
#define URL          " VLOCK_URL=" SERVER
#define RUN          "run x -u " SERVER
#define CONFIG(file) "run x --config " DIR_PATH "/" file
#define NAMED(file)  " VLOCK_CONFIG=" DIR_PATH "/" file
#define LOGIN(list)  " VLOCK_OUTER_LOGIN=url=valkeys:%2F%2Fa:6379" list
#define SOURCES(file, profile, url) \
    " VLOCK_OUTER_CONFIG=UID,/nonexistent,," DIR_PATH "/" file "," profile "," url ","
#define END " -- true"

static const struct test_file files[] = {
    {"plain", "url = " SERVER "\nrestart-grace = 7s\n[profile p]\nttl = 1h\n"},
    {"url", "url = valkeys://:secret@a\n"},
    {"query", "url = " SERVER "?ssl_keyfile=/k\n"},
    {"keys", "url = " SERVER "\nuser = me\npassword = secret\n[profile p]\nsni = name\n"},
    {"map", "url = " SERVER "\nmap-address = x=y\n"},
    {"anywhere", "map-address = x=y\ncacert = /ca\n"},
    {NULL, NULL}};

static const struct invocation of_store[] = {
    {"the store and its settings are exported", RUN " --restart-grace 7s" END,
     URL " VLOCK_RESTART_GRACE=7s"},
    {"--hide-store exports none", RUN " --user me --hide-store" END, ""},
    {"a login from options stays with its store", RUN " --user a,b --key /k --insecure" END,
     URL LOGIN(",user=a%2Cb,key=%2Fk,insecure=1")},
    {"a CA and an address map serve any store", RUN " --cacert /ca --map-address x=y" END,
     URL " VLOCK_MAP_ADDRESS=x=y VLOCK_CACERT=/ca"},
    {"the maps of the variable and the option are merged",
     "VLOCK_MAP_ADDRESS=v=w " RUN " --map-address x=y" END, URL " VLOCK_MAP_ADDRESS=v=w x=y"},
    {"a login in variables serves any store",
     "VLOCK_USER=me VLOCK_PASSWORD=secret VLOCK_KEY=/k " RUN END,
     URL " VLOCK_USER=me VLOCK_PASSWORD=secret VLOCK_KEY=/k"},
    {"also beside an option with the same value",
     "VLOCK_USER=me VLOCK_INSECURE=1 " RUN " --user me --insecure" END,
     URL " VLOCK_USER=me VLOCK_INSECURE=1"},
    {"an option with another value removes the variable", "VLOCK_USER=you " RUN " --user me" END,
     URL LOGIN(",user=me")},
    {"a variable keeps its spelling", "VLOCK_INSECURE=yes " RUN END, URL " VLOCK_INSECURE=yes"},
    {"but a path becomes absolute", "VLOCK_CACERT=ca " RUN END, URL " VLOCK_CACERT=$PWD/ca"},
    {"the TLS settings of a query stay with the store",
     "VLOCK_URL=" SERVER "?ssl_keyfile=/k run x" END, URL "?ssl_keyfile=/k" LOGIN(",key=%2Fk")},
    {"a run passes on the login of an outer run",
     "VLOCK_OUTER_LOGIN=url=" SERVER ",user=me " RUN END,
     URL " VLOCK_OUTER_LOGIN=url=" SERVER ",user=me,url=valkeys:%2F%2Fa:6379,user=me"},
    {"and hides it if it has its own",
     "VLOCK_OUTER_LOGIN=url=" SERVER ",user=me VLOCK_USER=you " RUN END,
     URL " VLOCK_USER=you VLOCK_OUTER_LOGIN=url=" SERVER ",user=me,url=valkeys:%2F%2Fa:6379"},
    {"a password in -u stays in the URL", "run x -u valkeys://:secret@a" END,
     " VLOCK_URL=valkeys://:secret@a"},
    {"unless a file overrides it", "run x -u valkeys://:old@a --password-file /f" END,
     URL ":6379" LOGIN(",password-file=%2Ff")},
    {"or a variable", "VLOCK_PASSWORD=new " CONFIG("url") END,
     URL ":6379 VLOCK_PASSWORD=new" NAMED("url") SOURCES("url", "", SERVER ":6379")},
    {"a password file that loses against the URL does not",
     "VLOCK_PASSWORD_FILE=/f run x -u valkeys://:secret@a" END,
     " VLOCK_URL=valkeys://:secret@a VLOCK_PASSWORD_FILE=/f"},
    {"several servers are exported as one URL",
     "run x -u valkey://:s@a -u valkey://b -u valkey://c" END,
     " VLOCK_URL=valkey://:s@a:6379 valkey://b:6379 valkey://c:6379"},
};

static const struct invocation of_files[] = {
    {"files without a login are not passed on", CONFIG("plain") END,
     URL " VLOCK_RESTART_GRACE=7s" NAMED("plain")},
    {"the password of a url stays in its file", CONFIG("url") END,
     URL ":6379" NAMED("url") SOURCES("url", "", SERVER ":6379")},
    {"so does its query", CONFIG("query") END,
     URL "?ssl_keyfile=/k" NAMED("query") SOURCES("query", "", SERVER "%3Fssl_keyfile%3D/k")
         LOGIN("")},
    {"and a login in keys", CONFIG("keys") END, URL NAMED("keys") SOURCES("keys", "", SERVER)},
    {"and an address map", CONFIG("map") END, URL NAMED("map") SOURCES("map", "", SERVER)},
    {"an address map from an option is exported beside it", CONFIG("map") " --map-address v=w" END,
     URL " VLOCK_MAP_ADDRESS=v=w" NAMED("map")},
    {"a URL from -u does not stand for that of the file", CONFIG("keys") " -u " SERVER END,
     URL NAMED("keys") SOURCES("keys", "", "")},
    {"its query stays with the store", CONFIG("plain") " -u " SERVER "?ssl_keyfile=/k" END,
     URL "?ssl_keyfile=/k VLOCK_RESTART_GRACE=7s" NAMED("plain") LOGIN(",key=%2Fk")},
    {"a run on another server passes no files on", CONFIG("keys") " -u valkeys://b" END,
     " VLOCK_URL=valkeys://b" NAMED("keys")},
    {"files that name no server export their map and CA", CONFIG("anywhere") " -u " SERVER END,
     URL " VLOCK_MAP_ADDRESS=x=y VLOCK_CACERT=/ca" NAMED("anywhere")},
    {"a variable that has lost against -P is removed", "VLOCK_SNI=old " CONFIG("keys") " -P p" END,
     URL NAMED("keys") " VLOCK_PROFILE=p" SOURCES("keys", "p", SERVER)},
    {"one that has lost against the URL is too, with -P",
     "VLOCK_USER=old " CONFIG("plain") " -P p -u valkeys://me@a" END,
     " VLOCK_URL=valkeys://me@a VLOCK_RESTART_GRACE=7s" NAMED("plain") " VLOCK_PROFILE=p"},
    {"the files of an outer run are passed on as they are",
     "VLOCK_OUTER_CONFIG=0,,," DIR_PATH "/keys,,, " RUN END,
     URL " VLOCK_OUTER_CONFIG=0,,," DIR_PATH "/keys,,,"},
};

/* Sets the environment of a run that holds the lock x with the token t. */
static bool write_env(struct options *options, struct command_env env) {
    struct set_member member = {.lock = {.name = "x", .token = "t", .ttl_ms = 60000, .fence = 7}};
    struct setting url = settings_find_url(options);
    struct address address;
    struct url_scope scope;
    struct lock_set locks;
    bool is_done;

    if (address_parse(url.value, &address, NULL) != DONE)
        return false;
    scope = settings_scope(options, url.level, &address);
    /* A run has read its login by now, before it adds to the variables. */
    settings_outer_login(OPT_USER, &address);
    set_init(&locks, &member, 1, SET_ALL);
    env.options = options;
    env.scope = &scope;
    env.locks = &locks;
    env.prefix = env.lent_slots = "";
    is_done = command_env_write(&env, NULL) == DONE;
    address_wipe(&address);
    return is_done;
}

/* Writes the variable if it is set, with $PWD and UID in place of what depends on the machine. */
static void describe_variable(const char *name, FILE *out) {
    const char *value = name ? getenv(name) : NULL;
    char cwd[PATH_MAX], uid[64];

    snprintf(uid, sizeof uid, "%u,/nonexistent", (unsigned)geteuid());
    if (value && getcwd(cwd, sizeof cwd) && text_begins(value, cwd))
        fprintf(out, " %s=$PWD%s", name, value + strlen(cwd));
    else if (value && text_begins(value, uid))
        fprintf(out, " %s=UID%s", name, strchr(value, ','));
    else if (value)
        fprintf(out, " %s=%s", name, value);
}

static void describe_store_variables(struct options *options, FILE *out) {
    if (!write_env(options, (struct command_env){.digest = ""}))
        fputs("failed", out);
    for (enum option option = OPT_URL; option <= OPT_PROFILE; option++)
        describe_variable(option_rows[option].variable, out);
    describe_variable(CONFIG_OUTER_VARIABLE, out);
    describe_variable(CONFIG_LOGIN_VARIABLE, out);
}

static const struct inherited *read_run(struct options *options) {
    inherited_read(options, NULL);
    return inherited_find(inherited_all(), FROM_RUN, "x", "t");
}

/* Writes what a nested vlock knows of a run, and of an inner run under the same lock. With
 * --reenter, the command of the inner run may release the lock. */
static void describe_runs(struct options *options, FILE *out) {
    const struct inherited *run, *outer;

    if (!write_env(options, (struct command_env){.traits = TRAIT_STEP, .digest = "a,b"}) ||
        (outer = read_run(options)) == NULL ||
        !write_env(options, (struct command_env){.run = outer,
                                                 .may_release_early = options->value[OPT_REENTER],
                                                 .digest = ""}) ||
        (run = read_run(options)) == NULL)
        return;
    fprintf(out, "guard=%d space=%d inner=%d traits=%u digest=%s", run->guard == getpid(),
            run->pid_space == step_pid_space(), run->inner == getpid(), run->traits, run->digest);
}

static const struct invocation of_runs[] = {
    {"a nested vlock knows the process, traits and options of the run", RUN END,
     "guard=1 space=1 inner=0 traits=4 digest=a,b"},
    {"and an inner run whose command may release the lock", RUN " --reenter" END,
     "guard=1 space=1 inner=1 traits=4 digest=a,b"},
};

/* Writes what a nested vlock keeps of a run whose guard has ended. The variables TTL and TRAITS
 * have the run's parts of VLOCK_TERMS. */
static void describe_ended_run(struct options *options, FILE *out) {
    const char *traits = getenv("TRAITS"), *ttl = getenv("TTL");
    const struct inheritance *all = inherited_all();
    const struct inherited *run;
    char key[24], terms[256];
    pid_t guard = fork();

    if (guard == 0)
        _exit(0);
    waitid(P_PID, (id_t)guard, &(siginfo_t){.si_signo = 0}, WEXITED | WNOWAIT); /* keeps the pid */
    inherited_token_hash(key, "x", "t");
    snprintf(terms, sizeof terms, "%s=%s;7;,%s.guard=%d:%s:%u", key, ttl ? ttl : "1m", key,
             (int)guard, traits ? traits : "0", step_pid_space());
    setenv("VLOCK_TERMS", terms, 1);
    run = read_run(options);
    fprintf(out, "%s token=%s ttl=%s", run ? "kept" : "dropped", all->token ? all->token : "",
            all->ttl ? all->ttl : "");
    if (run && run->slots)
        fprintf(out, " slots=%s", run->slots);
    if (inherited_find(all, FROM_RUN, "outer", NULL))
        fputs(" outer", out);
    waitpid(guard, NULL, 0);
}

#define HELD_X "VLOCK_HELD=x=t VLOCK_TOKEN=t VLOCK_TTL=1m"

static const struct invocation of_ended_runs[] = {
    {"a process that has outlived its run has neither its token nor its TTL", HELD_X " status",
     "dropped token= ttl="},
    {"it keeps a TTL of its own", HELD_X " VLOCK_TTL=5m status", "dropped token= ttl=5m"},
    {"and a token of its own", HELD_X " VLOCK_TOKEN=own status", "dropped token=own ttl=1m"},
    {"it need not have a token", "VLOCK_HELD=x=t status", "dropped token= ttl="},
    {"it keeps the runs further out", HELD_X " VLOCK_HELD=outer=o,x=t status",
     "dropped token= ttl= outer"},
    {"the lock of a step outlasts that step", HELD_X " TRAITS=4 VLOCK_SLOTS=x=1%2C3 status",
     "kept token=t ttl=1m slots=1,3"},
    {"a run with --overlap stays known", HELD_X " TTL=unheld status", "kept token=t ttl=1m"},
};

int main(void) {
    create_test_files(files);
    CHECK_INVOCATIONS(of_store, describe_store_variables);
    CHECK_INVOCATIONS(of_files, describe_store_variables);
    CHECK_INVOCATIONS(of_runs, describe_runs);
    CHECK_INVOCATIONS(of_ended_runs, describe_ended_run);
    remove_test_files(files);
    return check_done();
}
