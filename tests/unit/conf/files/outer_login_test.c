/* outer_login_test.c - which login a nested vlock uses: its own, or that of the run around it. */
#include "conf/invocation.h"

#define SERVER    "valkeys://a"
#define OWN(file) " status --config " DIR_PATH "/" file

/* The variables of a run that has read `file`. */
#define OUTER(uid, home, file, profile, url) \
    "VLOCK_OUTER_CONFIG=" uid "," home ",," file "," profile "," url ","
#define IN_RUN(file)     "VLOCK_URL=" SERVER " " OUTER("0", "", DIR_PATH "/" file, "", SERVER)
#define WITH_LOGIN(list) "VLOCK_URL=" SERVER " VLOCK_OUTER_LOGIN=" list

#define RUN_URL   "valkeys://:run@a"
#define RUN_LOGIN " user=run password=run map-address=x=run cacert=/run cert=/run key=/run sni=run"

static const struct test_file files[] = {
    {"keys", "url = " SERVER "\nuser = run\npassword = run\nmap-address = x=run\ncacert = /run\n"
             "cert = /run\nkey = /run\nsni = run\nrestart-grace = 7s\n"
             "[profile p]\npassword = profile\nmap-address = y=profile\n"},
    {"url", "url = " RUN_URL "\n"},
    {"home", "url = " SERVER "\npassword-file = ~/secret\n"},
    {"moved", "url = valkeys://:run@a/2\n"},
    {"broken", "url = " RUN_URL "\nnonsense\n"},
    {"foreign", "url = " RUN_URL "\n"},
    {"own-url", "url = valkeys://:own@a\n"},
    {"own-user", "url = valkeys://own@a\n"},
    {"own-query", "url = " SERVER "?ssl_certfile=/own&ssl_keyfile=/own\n"},
    {"own-key", "url = " SERVER "\npassword = own\nuser = own\n"},
    {"plain", "url = " SERVER "\nrestart-grace = 9s\n"},
    {"other", "url = valkeys://b\npassword = b\nmap-address = x=b\ncacert = /b\n"},
    {"profiles", "map-address = x=here\n[profile me]\nuser = me\n[profile slow]\nttl = 1h\n"
                 "[profile there]\nurl = " SERVER "\n"},
    {"layers", "url = " SERVER "\npassword = top\n[profile p]\nurl = " SERVER "\n"},
    {NULL, NULL}};

static const struct invocation of_files[] = {
    {"the run's files give the login, and no other setting", IN_RUN("keys") " status",
     SERVER RUN_LOGIN},
    {"they give the password of their url", IN_RUN("url") " status", RUN_URL},
    {"also if the job passes VLOCK_URL on with -u", IN_RUN("url") " status -u " SERVER, RUN_URL},
    {"-u with another password wins", IN_RUN("url") " status -u valkeys://:own@a",
     "valkeys://:own@a"},
    {"so does a VLOCK_URL that the job has changed",
     IN_RUN("url") " VLOCK_URL=valkeys://:own@a status", "valkeys://:own@a"},
    {"and -u without VLOCK_URL", OUTER("0", "", DIR_PATH "/url", "", SERVER) " status -u " SERVER,
     SERVER},
    {"a URL that the run has not taken from its files stays as it is",
     "VLOCK_URL=" SERVER " " OUTER("0", "", DIR_PATH "/url", "", "") " status", SERVER},
    {"a file that names another database by now does not move the job", IN_RUN("moved") " status",
     SERVER},
    {"another server gets nothing", IN_RUN("keys") " status -u valkeys://b", "valkeys://b"},
    {"another database gets the login", IN_RUN("keys") " status -u " SERVER "/1",
     SERVER "/1" RUN_LOGIN},
    {"~/ is the run's home",
     "VLOCK_URL=" SERVER " " OUTER("0", "/dev", DIR_PATH "/home", "", "") " status",
     SERVER " password-file=/dev/secret"},
    {"or our own, if we cannot enter that",
     "VLOCK_URL=" SERVER " " OUTER("0", "/missing", DIR_PATH "/home", "", "") " status",
     SERVER " password-file=/nonexistent/secret"},
    {"or if the run has none", IN_RUN("home") " status",
     SERVER " password-file=/nonexistent/secret"},
    {"~/ in our own files is our home", "HOME=/dev" OWN("home"),
     SERVER " password-file=/dev/secret"},
    {"a broken file gives nothing", IN_RUN("broken") " status", SERVER},
    {"nor does a relative path",
     "VLOCK_URL=" SERVER " " OUTER("0", "", "url", "", SERVER) " status", SERVER},
    {"nor a variable without a user",
     "VLOCK_URL=" SERVER " " OUTER("", "", DIR_PATH "/url", "", SERVER) " status", SERVER},
    {"nor one with a bad user",
     "VLOCK_URL=" SERVER " " OUTER("x", "", DIR_PATH "/url", "", SERVER) " status", SERVER},
    {"nor one with a bad escape",
     "VLOCK_URL=" SERVER " " OUTER("0", "%zz", DIR_PATH "/url", "", SERVER) " status", SERVER},
    {"nor one that is cut short",
     "VLOCK_URL=" SERVER " VLOCK_OUTER_CONFIG=0,,," DIR_PATH "/keys,," SERVER " status", SERVER},
    {"if one of the run's files is missing, the others give nothing",
     "VLOCK_URL=" SERVER " VLOCK_OUTER_CONFIG=0,," DIR_PATH "/url,/missing,," SERVER ", status",
     SERVER},
    {"the file of the run's --config wins over its user's file",
     "VLOCK_URL=" SERVER " VLOCK_OUTER_CONFIG=0,," DIR_PATH "/own-url," DIR_PATH "/url,," SERVER
     ", status",
     RUN_URL},
    {"without the run's files, our own url gives the password", IN_RUN("missing") OWN("own-url"),
     "valkeys://:own@a"},
    {"or the user", IN_RUN("missing") OWN("own-user"), "valkeys://own@a"},
};

static const struct invocation of_own_files[] = {
    {"a password in our own url wins", IN_RUN("keys") OWN("own-url"), "valkeys://:own@a"},
    {"so does a certificate there", IN_RUN("keys") OWN("own-query"),
     SERVER "?ssl_certfile=/own&ssl_keyfile=/own cert=/own key=/own"},
    {"and a password as a key", IN_RUN("url") OWN("own-key"), SERVER " user=own password=own"},
    {"a file without a login gives only the other settings", IN_RUN("url") OWN("plain"),
     RUN_URL " restart-grace=9s"},
    {"the login for another server does not count", IN_RUN("keys") OWN("other"), SERVER RUN_LOGIN},
    {"it serves its own server", IN_RUN("keys") OWN("other") " -u valkeys://b",
     "valkeys://b password=b map-address=x=b cacert=/b"},
    {"a third server gets only its CA", IN_RUN("keys") OWN("other") " -u valkeys://c",
     "valkeys://c cacert=/b"},
    {"an address map of files without a url is for any server", "VLOCK_URL=" SERVER OWN("profiles"),
     SERVER " map-address=x=here"},
    {"a profile of -P without a login leaves the run's", IN_RUN("keys") OWN("profiles") " -P slow",
     SERVER RUN_LOGIN},
    {"one with a user replaces it", IN_RUN("keys") OWN("profiles") " -P me",
     SERVER " map-address=x=here"},
    {"so does one with a url", IN_RUN("keys") OWN("profiles") " -P there", SERVER},
    {"a profile with its own url does not get the password of the top level",
     "VLOCK_PROFILE=p" OWN("layers") " -u " SERVER, SERVER},
};

#define WITH_PROFILE(file, profile) OUTER("0", "", DIR_PATH "/" file, profile, SERVER)
#define PROFILE_LOGIN                                                                        \
    SERVER " user=run password=profile map-address=y=profile (x=run y=profile) cacert=/run " \
           "cert=/run key=/run sni=run"
#define NO_PROFILE(name, source) \
    "78: no profile '" name "' (" source "): no configuration file has a profile"

static const struct invocation of_profiles[] = {
    {"the run's profile need not be in our own files",
     "VLOCK_URL=" SERVER " VLOCK_PROFILE=p " WITH_PROFILE("keys", "p") " status", PROFILE_LOGIN},
    {"a file that the run has read too is no login of our own",
     "VLOCK_URL=" SERVER " " WITH_PROFILE("keys", "p") OWN("keys"),
     SERVER " user=run password=profile restart-grace=7s map-address=y=profile (x=run y=profile) "
            "cacert=/run cert=/run key=/run sni=run"},
    {"nor is the password of its url",
     "VLOCK_URL=" SERVER " VLOCK_OUTER_CONFIG=0,," DIR_PATH "/own-url," DIR_PATH "/url,," SERVER
     "," OWN("own-url"),
     RUN_URL},
    {"files that have lost the run's profile give nothing",
     "VLOCK_URL=" SERVER " " WITH_PROFILE("keys", "gone") " status", SERVER},
    {"another profile must be in our own files",
     "VLOCK_URL=" SERVER " VLOCK_PROFILE=q " WITH_PROFILE("keys", "p") " status",
     NO_PROFILE("q", "VLOCK_PROFILE")},
    {"so must that of -P", "VLOCK_URL=" SERVER " " WITH_PROFILE("keys", "p") " status -P p",
     NO_PROFILE("p", "-P")},
    {"and any if VLOCK_URL is unset", "VLOCK_PROFILE=p " WITH_PROFILE("keys", "p") " status",
     NO_PROFILE("p", "VLOCK_PROFILE")},
    {"or if the run has none", IN_RUN("keys") " VLOCK_PROFILE=p status",
     NO_PROFILE("p", "VLOCK_PROFILE")},
    {"or outside a run", "VLOCK_URL=" SERVER " VLOCK_PROFILE=p status",
     NO_PROFILE("p", "VLOCK_PROFILE")},
};

#define OF_RUN " [--user of the outer run]"

static const struct invocation of_options[] = {
    {"a run's option serves its server", WITH_LOGIN("url=" SERVER ",user=a%2Cb status"),
     SERVER " user=a,b" OF_RUN},
    {"and no other", WITH_LOGIN("url=valkeys://b,user=b status"), SERVER},
    {"a run on another server in between does not hide it",
     WITH_LOGIN("url=" SERVER ",user=a,url=valkeys://b,user=b status"), SERVER " user=a" OF_RUN},
    {"one on the same server does", WITH_LOGIN("url=" SERVER ",user=a,url=" SERVER " status"),
     SERVER},
    {"an option without a server counts for none", WITH_LOGIN("user=a status"), SERVER},
    {"an option is known by its whole name",
     WITH_LOGIN("url=" SERVER ",users=a,name=b,password-file=/f status"),
     SERVER " password-file=/f [--password-file of the outer run]"},
    {"the list ends at a bad escape", WITH_LOGIN("url=" SERVER ",user=a,sni=%zz,user=b status"),
     SERVER " user=a" OF_RUN},
    {"our own variable wins", WITH_LOGIN("url=" SERVER ",user=a VLOCK_USER=own status"),
     SERVER " user=own"},
    {"so does our own option", WITH_LOGIN("url=" SERVER ",user=a status --user own"),
     SERVER " user=own"},
    {"but not our own file", WITH_LOGIN("url=" SERVER ",user=a") OWN("own-key"),
     SERVER " user=a" OF_RUN " password=own"},
};

/* Writes the URL and each setting for its store. The merged address map follows in parentheses if
 * it differs, and the source in brackets if it is an option of the run. */
static void describe_login(struct options *options, FILE *out) {
    struct setting url = settings_find_url(options);
    char source[SETTING_SOURCE_BYTES], *map = NULL;
    struct address address;
    struct url_scope scope;

    if (!url.value || address_parse(url.value, &address, NULL) != DONE)
        return;
    scope = settings_scope(options, url.level, &address);
    settings_merge_maps(options, &scope, &map, NULL, NULL);
    fputs(url.value, out);
    for (enum option option = OPT_USER; option <= OPT_INSECURE; option++) {
        struct setting setting = settings_find_for_store(options, option, &scope);

        if (setting.value)
            fprintf(out, " %s=%s", option_rows[option].name, setting.value);
        if (option == OPT_MAP_ADDRESS &&
            strcmp(map ? map : "", setting.value ? setting.value : "") != 0)
            fprintf(out, " (%s)", map ? map : "");
        settings_format_source(option, &setting, source);
        if (setting.of_outer_run)
            fprintf(out, " [%s]", source);
    }
    free(map);
    address_wipe(&address);
}

static void test_other_user(void) {
    static const struct invocation rows[] = {
        {"the files of the run's user are accepted",
         "VLOCK_URL=" SERVER " " OUTER("4711", "", DIR_PATH "/foreign", "", SERVER) " status",
         RUN_URL},
        {"those of a third user are not",
         "VLOCK_URL=" SERVER " " OUTER("4712", "", DIR_PATH "/foreign", "", SERVER) " status",
         SERVER}};

    if (geteuid() != 0 || chown("foreign", 4711, 4711) != 0) {
        check_skip(rows[0].sentence, "needs root");
        return;
    }
    CHECK_INVOCATIONS(rows, describe_login);
}

/* Exports the files, and writes the password that a nested vlock finds in them. */
static void describe_exported_files(struct options *options, FILE *out) {
    struct config *outer;

    if (!config_export_sources(options->config, NULL) || (outer = config_load_outer()) == NULL)
        return;
    fputs(outer->values[OPT_PASSWORD].value ? outer->values[OPT_PASSWORD].value : "none", out);
    config_free(outer);
    free(outer);
}

int main(void) {
    static const struct invocation exported = {
        "the run's files and profile arrive, whatever characters its home has",
        "HOME=/,,,,,,,,%%%%%%%%,,,,,,,,%%%%%%%%" OWN("keys") " -P p", "profile"};

    create_test_files(files);
    CHECK_INVOCATIONS(of_files, describe_login);
    CHECK_INVOCATIONS(of_own_files, describe_login);
    CHECK_INVOCATIONS(of_profiles, describe_login);
    CHECK_INVOCATIONS(of_options, describe_login);
    test_other_user();
    check_invocation(&exported, describe_exported_files);
    remove_test_files(files);
    return check_done();
}
