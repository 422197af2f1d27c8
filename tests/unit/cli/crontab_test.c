/* crontab_test.c - what the conversion makes of each kind of line. */
#include "cli/crontab/convert.h"

#include <string.h>

#include "check.h"
#include "cli/crontab/job.h"

#define RUN   "/bin/vlock run -n -E 0 --leave-children --on-lost stop-if-taken --hide-store"
#define DAILY "@daily " RUN " --once '@daily' "

static struct crontab_params params = {.vlock = "/bin/vlock", .store = "", .no_system = true};
static struct crontab_report *reports;
static struct error why;
static char *result;

static bool convert(const char *text) {
    enum outcome outcome;
    size_t length;
    FILE *to;

    free(result);
    free(reports);
    to = open_memstream(&result, &length);
    outcome = crontab_convert(text, strlen(text), &params, to, &reports, &why);
    fclose(to);
    return outcome == DONE;
}

static bool is_copied(const char *text) {
    return convert(text) && strncmp(result, text, strlen(text)) == 0 &&
           strcmp(result + strlen(text), "\n") == 0;
}

/* Returns how much of `text` fits into the title of a check. */
static int title_length(const char *text) {
    size_t length = strcspn(text, "#\n");

    return length < 60 ? (int)length : 60;
}

static void expect_conversion(const char *text, const char *wanted) {
    if (!check(convert(text) && strcmp(result, wanted) == 0, "converts %.*s", title_length(text),
               text))
        printf("# %s", result);
    check(convert(wanted) && strcmp(result, wanted) == 0, "a second conversion changes nothing");
}

static void expect_report(const char *text, enum crontab_report_kind kind, const char *words) {
    check((kind == CRONTAB_CONVERTED ? convert(text) : is_copied(text)) && reports->line &&
              reports->kind == kind && strstr(reports->text, words) &&
              !strstr(reports->text, "secret"),
          "%.*s: %s", title_length(text), text, words);
}

/* The hashes must never change: hosts with different releases would both run the job. */
static void test_converted_lines(void) {
    expect_conversion("0 4 * * * cd /app && pg_dump shop > /backup/shop.sql",
                      "0 4 * * * " RUN " --once '0 4 * * *' pg_dump-a4101e-\"$LOGNAME\" -c "
                      "'cd /app && pg_dump shop > /backup/shop.sql'\n");
    expect_conversion("@daily job", DAILY "job-212397-\"$LOGNAME\" -c 'job'\n");
    expect_conversion(" \t@daily\t\tjob \t# it's a # b\n",
                      " \t@daily\t\t" RUN
                      " --once '@daily' job-212397-\"$LOGNAME\" -c 'job' \t# it's a # b\n");
    expect_conversion("@daily job\n@daily job # again\n",
                      DAILY "job-212397-\"$LOGNAME\" -c 'job'\n" DAILY
                            "job-212397-2-\"$LOGNAME\" -c 'job' # again\n");
    expect_conversion("@daily job\n" DAILY "job-212397-2-\"$LOGNAME\" -c 'edited'\n",
                      DAILY "job-212397-3-\"$LOGNAME\" -c 'job'\n" DAILY
                            "job-212397-2-\"$LOGNAME\" -c 'edited'\n");
    expect_conversion("@daily $JOB 'a\tb' \\%;#",
                      DAILY "job-467453-\"$LOGNAME\" -c '$JOB '\\''a\tb'\\'' \\%;';#\n");
    params.system = true;
    expect_conversion("@daily\twww-data\tjob",
                      "@daily\twww-data\t" RUN " --once '@daily' job-09d7e5 -c 'job'\n");
    expect_report("@daily /bin/job secret", CRONTAB_REFUSED, "no user");
    expect_report("@daily root", CRONTAB_REFUSED, "no command");
    expect_report("@daily root run-parts /a", CRONTAB_UNCHANGED, "run-parts");
    params.system = false;
}

static void test_unchanged_lines(void) {
    static const char *const rows[][2] = {
        {"@reboot job", "@reboot"},
        {"# vlock: each host\n@daily job %", "comment"},
        {"#VLOCK:  Each host, for its disk\n\n# why\nA=1\n@daily job", "comment"},
        {"@daily job # vlock: each host", "comment"},
        {"@daily job # vlock: each host, see #12", "comment"},
        {"@daily vlock list --late 5h", "vlock"},
        {"@daily cd a && { A=1 /opt/valkey-lock list; }", "vlock"},
        {"@daily nice -n 5 /usr/bin/vlock list", "vlock"},
        {"@daily sh -c 'vlock run a -- b'", "vlock"},
        {"@daily monitor /opt/vlock -u local: run a b", "vlock"},
        {"@daily test -x /usr/sbin/anacron || { cd / && run-parts /etc/cron.daily; }", "run-parts"},
        {"@daily if true; then /usr/sbin/invoke-rc.d anacron start; fi", "anacron"},
        {"@daily $FIRST; /usr/sbin/anacron -s", "anacron"}};
    static const char *const others[] = {"@daily grep vlock log >/var/log/vlock",
                                         "@daily nice tar cf a /etc/vlock",
                                         "@daily vlock-report anacron run-parts",
                                         "@daily job # not vlock run",
                                         "@daily echo 'a; run-parts b'",
                                         "@daily rootkit-check",
                                         "0 4 * * * 7z a b",
                                         "0 4 * * * 2>log job",
                                         "0 4 * * * monit reload",
                                         "0 4 * * * mon --check",
                                         "# TZ=UTC\nMY_TZ=UTC\n@daily TZ=UTC job",
                                         "SHELL=/bin/csh\nSHELL=/bin/bash\n@daily job"};

    check(is_copied(" # a\t\n\n\t\nA = 'b # %' \n\"B C\"=1\nMAILTO=") && !reports->line,
          "comments, empty lines and variables are copied");
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect_report(rows[i][0], CRONTAB_UNCHANGED, rows[i][1]);
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        expect_report(others[i], CRONTAB_CONVERTED, "-");
    check(convert("# vlock: each host\n@daily a\n@daily b") && reports[1].line == 3 &&
              reports[1].kind == CRONTAB_CONVERTED,
          "a mark applies only to the next job");
    expect_report("0 4 */2 * 1 job", CRONTAB_CONVERTED, "both day fields");
}

static void test_refused_lines(void) {
    static const char *const rows[][2] = {{"61 * * * * job", "minute"},
                                          {"0 0 30 2 * job", "never"},
                                          {"@often job", "@often"},
                                          {"* * * * A=secret job", "schedule"},
                                          {"job secret", "schedule"},
                                          {"0\u00a04 * * * job a", "no-break space"},
                                          {"0 0 4 * * * job", "sixth"},
                                          {"TZ=UTC\n@daily job", "line 1 sets a time zone"},
                                          {"\n 'CRON_TZ' = UTC\n@daily job", "line 2 sets"},
                                          {"SHELL=\"/usr/bin/fish\"\n@daily job", "SHELL"},
                                          {"SHELL=/usr/bin/bsd-csh\n@daily job", "SHELL"},
                                          {"@daily date +%F", "%"},
                                          {"@daily date \\\\%F", "%"},
                                          {"@daily job # 5%", "%"},
                                          {"@daily job a#secret", "#"},
                                          {"@daily job 'a #secret'", "#"},
                                          {"@daily job $(a #secret)", "#"},
                                          {"@daily job \\ #secret", "#"},
                                          {"@daily job \\\\ #secret", "#"},
                                          {"@daily # job", "no command"},
                                          {"@daily -n job", "'-'"},
                                          {"@daily job \\", "backslash"},
                                          {"@daily job \\ ", "backslash"},
                                          {"0 0 4 * * 1 2027 job", "seventh"},
                                          {"0 30 4 1 1 MON-FRI * job", "seventh"},
                                          {"30 45 12 * * * * job", "seventh"},
                                          {"0 0 4 ? * 6L job", "sixth"},
                                          {"0 4 * * * 2027-2030 job", "sixth"}};
    char text[2 * CRONTAB_LINE_MAX] = "@daily job a";
    size_t fitting;

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect_report(rows[i][0], CRONTAB_REFUSED, rows[i][1]);
    convert(text);
    fitting = strlen(text) + CRONTAB_LINE_MAX + 1 - strlen(result);
    memset(text + strlen(text), 'a', fitting - strlen(text));
    check(convert(text) && strlen(result) == CRONTAB_LINE_MAX + 1, "a result may have 998 bytes");
    text[fitting] = 'a';
    expect_report(text, CRONTAB_REFUSED, "998");
    memset(text + fitting, 'a', sizeof text - fitting - 1);
    expect_report(text, CRONTAB_REFUSED, "998");
}

static void test_zones(void) {
    static const char *const everywhere[] = {"* * * * *", "*/5 * * * *", "7-59/15 * 1-31 * 0-7"};
    static const char *const others[] = {"*/10 * * * *", "0,30 * * * *",   "@hourly",
                                         "* 1-23 * * *", "* * 2 * *",      "* * * 2 *",
                                         "* * * * 2",    "0-59 0-23 * * *"};
    char text[80];

    for (size_t i = 0; i < sizeof everywhere / sizeof *everywhere; i++) {
        snprintf(text, sizeof text, "TZ=Asia/Tokyo\n%s job", everywhere[i]);
        check(convert(text) && reports->kind == CRONTAB_CONVERTED, "no zone affects %s",
              everywhere[i]);
    }
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        snprintf(text, sizeof text, "TZ=Asia/Tokyo\n%s job", others[i]);
        check(is_copied(text) && strstr(reports->text, "--zone"), "a zone affects %s", others[i]);
    }
}

static void test_command_summaries(void) {
    static const char *const rows[][2] = {
        {"cd /app && php artisan queue:prune >>/dev/null 2>&1",
         "cd /app && php artisan queue:prune"},
        {"test -x /a && perl -e 'sleep 1' && certbot -q renew", "... && perl ... && certbot ..."},
        {"/bin/bash -lc 'A=secret bin/rake sync'", "bash ... rake sync"},
        {"sudo -u ann python3 -m shop.clean", "sudo ... python3 ... shop.clean"},
        {"nice -n10 /usr/sbin/logrotate /a.conf", "nice ... /usr/sbin/logrotate /a.conf"},
        {"A=secret dump -psecret --key secret --pass=secret | gzip", "... dump ... | gzip"},
        {"job --password /secret 'a secret' s3cret KEY=secret", "job ..."},
        {"curl -su a:secret https://a:secret@b.example/cron.php?k=secret",
         "curl ... b.example/cron.php"},
        {"curl https://b.example/1-secret https://a:se/cret@b", "curl b.example ..."},
        {"$PHP job.php; 'open", "$PHP job.php;"}};
    char outline[CRONTAB_OUTLINE_BYTES], many[CRONTAB_LINE_MAX] = "job";

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        crontab_summarize_command(rows[i][0], outline);
        if (!check(strcmp(outline, rows[i][1]) == 0, "summarizes %s", rows[i][0]))
            printf("# %s\n", outline);
    }
    for (size_t at = strlen(many); at + sizeof " word" < sizeof many; at += strlen(" word"))
        memcpy(many + at, " word", sizeof " word");
    crontab_summarize_command(many, outline);
    check(strstr(outline, "word ...") != NULL, "a long command is cut");
}

static void test_store_in_user_config(void) {
    params.owner = "ann";
    params.home = "/home/ann";
    check(convert("HOME=/home/ann\n@daily job"), "the user's store is found in the same HOME");
    check(!convert("HOME=/\n@daily job") && why.status == EXIT_CONFIG,
          "a job with another HOME is refused");
    params.system = true;
    check(convert("@daily ann job"), "a system job of the same user is accepted");
    check(!convert("@daily bob job") && why.status == EXIT_CONFIG,
          "a job of another user is refused");
}

int main(void) {
    test_converted_lines();
    test_unchanged_lines();
    test_refused_lines();
    test_zones();
    test_command_summaries();
    test_store_in_user_config();
    free(result);
    free(reports);
    return check_done();
}
