/* script_test.c - finding the name of the script that a command runs. The result must never be an
 * argument or inline code, which may hold a secret. */
#include "base/progname.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "check.h"

struct test_case {
    const char *text, *script;
};

/* Each of these is tested both as shell text and as an argv array. */
static const struct test_case simple_commands[] = {
    {"/usr/bin/job secret", "job"},
    {"php artisan secret", "artisan"},
    {"/usr/bin/php8.2 -q -d a=secret -dsecret -f /srv/cron.php secret", "cron.php"},
    {"python3.11 -uB -W secret /srv/digest.py secret", "digest.py"},
    {"python3 -m app.jobs secret", "app.jobs"},
    {"python3 env secret", "env"},
    {"perl -w -I/secret -Msecret job.pl", "job.pl"},
    {"node --max-old-space-size=4096 -r secret job.js", "job.js"},
    {"java -Dkey=secret -Xmx1g -jar job.jar secret", "job.jar"},
    {"bash -euo pipefail job.sh secret", "job.sh"},
    {"busybox sh job.sh", "job.sh"},
    {"env -i -u secret A=a/secret nice -n 19 ionice -c3 chronic php job.php", "job.php"},
    {"nice -19 timeout -k 5 --signal INT 1h flock -w5 /run/secret job secret", "job"},
    {"sudo -Hu secret -- A=secret job secret", "job"},
    {"python3 -c secret secret", "python3"},
    {"python3 -ucsecret secret", "python3"},
    {"python3 - secret", "python3"},
    {"perl -we secret secret", "perl"},
    {"php -r secret", "php"},
    {"php -- secret", "php"},
    {"node --eval=secret secret", "node"},
    {"node -p secret", "node"},
    {"sh -ec secret secret", "sh"},
    {"bash -s secret", "bash"},
    {"bash +o secret job", "bash"},
    {"env -S secret secret", "env"},
    {"env A=secret", "env"},
    {"env A=a secret job", "env"},
    {"sudo A= ./secret job", "sudo"},
    {"env PATH=/opt/bin elsewhere secret", "elsewhere"},
    {"env A=secret sh missing.sh", "missing.sh"},
    {"flock lock -c secret", "flock"},
    {"sudo -p secret job", "sudo"},
    {"sudo -u", "sudo"},
    {"timeout 5", "timeout"},
    {"nice python3 --new secret job.py", "python3"},
    {"php https://user:pass@host/secret", "php"},
    {"nice A=a/secret job", "nice"},
    {"timeout 5 A=secret job", "timeout"},
    {"/opt/a-b/c++/job secret", "job"},
};

static const struct test_case shell_only_cases[] = {
    {"cd /app && A=secret php 'artisan' secret >>log 2>&1", "artisan"},
    {"cd /app || exit 1; sleep 5; exec python3 \"$HOME\"/job.py", "job.py"},
    {"test -x /usr/bin/certbot -a \\! -d /run/systemd/system && perl -e 'sleep int(rand(43200))' "
     "&& certbot -q renew",
     "certbot"},
    {"test -x /usr/sbin/anacron || { cd / && run-parts --report /etc/cron.daily; }", "run-parts"},
    {"php >secret job.php | mail secret", "job.php"},
    {"sudo -u \"$USER\" env A='a secret' job", "job"},
    {"nice perl -e 'secret; secret'; sleep 1", "perl"},
    {"php $OPTIONS secret", "php"},
    {"php $(cat a/secret)", "php"},
    {"php `cat a/secret`", "php"},
    {"env $A secret; job", "env"},
    {"python3 <<END\nsecret\nEND", "python3"},
    {"<<END python3\nsecret\nEND", ""},
    {"echo a=(a secret)", "echo"},
    {"sleep 1; $PROGRAM secret", "sleep"},
    {"echo start; sleep 30", "sleep"},
    {"printf a; perl -e secret; echo b", "perl"},
    {"echo a; exit 1", "echo"},
    {"cd secret", "cd"},
    {"A=a secret job", ""},
    {"A=a&secret job", ""},
    {"A=a|b/secret job", ""},
    {"A=a;$b/secret job", ""},
    {"export A=a b;secret", ""},
    {"A=a;true;secret", "true"},
    {"D=$(dirname $0); \"$D/elsewhere\" secret", "elsewhere"},
    {"D=/bin; \"$D/sh a/secret\"", ""},
    {"D=/none; D=/bin; E=${D}/.; $E/sh -c secret", "sh"},
    {"$PROGRAM secret", ""},
    {"'A=a/secret' job", ""},
    {"a-b=a/secret job", ""},
    {"'job -psecret'", ""},
    {"'job -p a/secret'", ""},
    {"job\\ a/secret", ""},
    {"'job;/bin/secret'", ""},
    {"https://user:secret@host", ""},
    {"sudo 'job -psecret'", "sudo"},
    {"sh 'job -p a/secret'", "sh"},
    {"cd /app && env A=b 'job\t/secret'", "env"},
    {"\"$(which job) -p a/secret\"", ""},
    {"\"$(cd \"$(dirname \"$0\")\" && pwd)/job\" secret", "job"},
    {"`dirname $0`/job secret", "job"},
    {"${BIN:-/usr/bin}/job secret", "job"},
};

static void check_shell_text(const struct test_case *test_case) {
    char name[SHELL_NAME_BYTES];

    check(script_name_from_shell(test_case->text, name) == (*test_case->script != '\0') &&
              strcmp(name, test_case->script) == 0,
          "the text '%.*s' has the script '%s'", (int)strcspn(test_case->text, "\n"),
          test_case->text, test_case->script);
}

static void check_argv(const struct test_case *test_case) {
    char name[SHELL_NAME_BYTES], text[200], *words[30], *rest = text;
    size_t count = 0;

    snprintf(text, sizeof text, "%s", test_case->text);
    while ((words[count] = strsep(&rest, " ")) != NULL)
        count++;
    check(script_name_from_argv(words, name) && strcmp(name, test_case->script) == 0,
          "the same command as an argv array has the same script");
}

static const char *const installed_programs[] = {"job", "nice", "php", "sh", "true"};

/* Creates dummy programs in PATH. After VAR=VALUE, a word counts as the name only if such a program
 * exists. */
static void install_programs(char *directory) {
    if (!mkdtemp(directory) || chdir(directory) != 0)
        abort();
    for (size_t i = 0; i < sizeof installed_programs / sizeof *installed_programs; i++)
        close(creat(installed_programs[i], 0700));
    setenv("PATH", directory, 1);
}

int main(void) {
    char name[SHELL_NAME_BYTES], text[10000] = "php job.php";
    char directory[256];

    snprintf(directory, sizeof directory, "%s/vlock-script-XXXXXX", check_tmpdir());
    install_programs(directory);
    for (size_t i = 0; i < sizeof simple_commands / sizeof *simple_commands; i++) {
        check_shell_text(&simple_commands[i]);
        check_argv(&simple_commands[i]);
    }
    for (size_t i = 0; i < sizeof shell_only_cases / sizeof *shell_only_cases; i++)
        check_shell_text(&shell_only_cases[i]);
    for (size_t i = strlen(text); i + 1 < sizeof text; i++)
        text[i] = i % 2 ? ' ' : 'a';
    check(script_name_from_shell(text, name) && strcmp(name, "job.php") == 0,
          "many words do no harm");
    memset(text + 4, 'a', sizeof text - 5);
    check(script_name_from_shell(text, name) && strcmp(name, "php") == 0,
          "an overlong script name gives the interpreter's name");
    for (size_t i = 0; i < sizeof installed_programs / sizeof *installed_programs; i++)
        unlink(installed_programs[i]);
    rmdir(directory);
    return check_done();
}
