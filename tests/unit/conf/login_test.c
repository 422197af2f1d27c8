/* login_test.c - a password file that changes, and the other settings of a connection. */
#include "conf/login.h"

#include "conf/invocation.h"

#define STATUS        "status -u valkey://a"
#define ROTATE(steps) "STEPS=" steps " " STATUS " --password-file secret"

static const struct test_file files[] = {{"secret", ""}, {NULL, NULL}};

/* STEPS has one character for each event. A letter is written to the file, which is then read
 * again. '-' removes the file, '+' says that a server has accepted the present password, and '<'
 * that it has accepted the one before. The file begins with 'a'. */
static const struct invocation rotations[] = {
    {"at first there is no earlier password", ROTATE("a"), "a"},
    {"after a change, the first one is kept", ROTATE("b"), "b, earlier a"},
    {"also if the file is read again", ROTATE("bb"), "b, earlier a"},
    {"and after the new one was accepted", ROTATE("b+b"), "b, earlier a"},
    {"a password that no server has accepted is not kept", ROTATE("bc"), "c, earlier a"},
    {"however often it was read", ROTATE("bbc"), "c, earlier a"},
    {"one that was accepted is kept", ROTATE("b+c"), "c, earlier b"},
    {"also if it was read again meanwhile", ROTATE("b+bc"), "c, earlier b"},
    {"a late answer for the old password does not prove the new one", ROTATE("b<c"),
     "c, earlier a"},
    {"the present password is not tried twice", ROTATE("ba"), "a"},
    {"without the file, the password stays", ROTATE("b-"), "b, earlier a, error"},
    {"the error ends when the file is back", ROTATE("-a"), "a"},
    {"a password from a variable has no earlier one", "STEPS=+ VLOCK_PASSWORD=v " STATUS, "v"},
};

#define UNREADABLE "cannot read the password file '/missing': No such file or directory"

static const struct invocation failures[] = {
    {"a missing password file is named", STATUS " --password-file /missing", UNREADABLE},
    {"also that of an outer run", "VLOCK_OUTER_LOGIN=url=valkey://a,password-file=/missing " STATUS,
     UNREADABLE},
    {"but the value of the variable is not shown", "VLOCK_PASSWORD_FILE=/missing " STATUS,
     "cannot read the password file that VLOCK_PASSWORD_FILE names: No such file or directory: "
     "check its path, or unset it if there is no password"},
};

static const struct invocation replicas[] = {
    {"by default, vlock counts the replicas", STATUS, "counts"},
    {"--min-replicas 0 turns that off", STATUS " --min-replicas 0", "0"},
    {"so does the variable", "VLOCK_MIN_REPLICAS=2 " STATUS, "2"},
    {"a quorum has no replicas", STATUS " -u valkey://b -u valkey://c", "0"},
};

static struct connect_options settings;
static struct login login;

/* Fills `settings`, or writes the error. */
static bool load(const struct options *options, FILE *out) {
    static struct address address;
    struct url_scope scope;
    struct error why;
    struct loop loop;

    loop_init(&loop);
    settings.connect_timeout_ms = 600000;
    address_parse(options->value[OPT_URL], &address, NULL);
    scope = settings_scope(options, LEVEL_OPTION, &address);
    if (login_load_settings(&login, options, &address, &scope, &loop, &settings, &why) == DONE)
        return true;
    fputs(why.text, out);
    return false;
}

static void write_password(char letter) {
    int fd = open("secret", O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

    dprintf(fd, "%c\n", letter);
    close(fd);
}

static void describe_rotation(struct options *options, FILE *out) {
    unsigned before = 0;

    write_password('a');
    if (!load(options, out))
        return;
    for (const char *step = getenv("STEPS"); step && *step; step++) {
        if (*step == '+' || *step == '<') {
            login_note_accepted(&settings,
                                *step == '<' ? before : login_password_version(&settings));
            continue;
        }
        if (*step == '-')
            unlink("secret");
        else
            write_password(*step);
        before = login_password_version(&settings);
        settings.reload_login(settings.reload_login_arg);
    }
    fputs(settings.password, out);
    if (login_earlier_password(&settings))
        fprintf(out, ", earlier %s", login_earlier_password(&settings));
    if (login_reload_error(&settings))
        fputs(", error", out);
    login_free(&login);
}

static void describe_replicas(struct options *options, FILE *out) {
    if (!load(options, out))
        return;
    if (settings.counts_replicas)
        fputs("counts", out);
    else
        fprintf(out, "%u", settings.min_replicas);
}

int main(void) {
    create_test_files(files);
    CHECK_INVOCATIONS(rotations, describe_rotation);
    CHECK_INVOCATIONS(failures, describe_rotation);
    CHECK_INVOCATIONS(replicas, describe_replicas);
    remove_test_files(files);
    return check_done();
}
