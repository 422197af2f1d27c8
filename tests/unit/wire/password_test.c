/* password_test.c - which password of a changing file each connection sends. The test plays the
 * server's part on a Unix socket. */
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "check.h"
#include "conf/login.h"
#include "wire/wire.h"

#define ACCEPTED "%0\r\n"
#define WRONG    "-WRONGPASS invalid username-password pair\r\n"

static struct address address;
static struct connect_options options = {.connect_timeout_ms = 3600000,
                                         .reply_timeout_ms = 3600000};
static struct wire *wire;
static struct error why;
static int listener, server = -1;
static char last_error[100]; /* the last error reply to a command */

static unsigned connections; /* how many were reported as made */

static void count_connection(void *arg, const char *line) {
    (void)arg;
    connections += strstr(line, "connected") != NULL;
}

static void write_password(const char *password) {
    FILE *file = fopen("password", "we");

    if (!file || fputs(password, file) < 0 || fclose(file) != 0)
        exit(2);
}

/* Lets the wire do all that it can now. Nothing on a Unix socket takes time. */
static void work(void) {
    for (int round = 0; round < 3; round++) {
        struct pollset pollset = {.deadline_ms = INT64_MAX};
        struct wire_event event;

        wire_before_poll(wire, &pollset);
        poll(pollset.fds, pollset.count, 0);
        wire_after_poll(wire, &pollset);
        while (wire_next_event(wire, &event, &why))
            if (event.type == WIRE_REPLY) {
                snprintf(last_error, sizeof last_error, "%s", event.reply->str);
                freeReplyObject(event.reply);
            }
    }
}

/* Makes a new connection with a PING, and returns true if its greeting has this password. */
static bool greets_with(const char *password) {
    const char *ping[] = {"PING"};
    char greeting[256] = "";

    wire_disconnect(wire);
    if (server >= 0)
        close(server);
    wire_connect(wire);
    work();
    wire_send_words(wire, (struct pending_reply){.command = NULL}, 1, ping);
    work();
    server = accept(listener, NULL, NULL);
    return recv(server, greeting, sizeof greeting - 1, MSG_DONTWAIT) > 0 &&
           strstr(greeting, password);
}

static void answer(const char *reply) {
    if (send(server, reply, strlen(reply), MSG_NOSIGNAL) < 0)
        exit(2);
    work();
}

static void test_connections(void) {
    static const struct {
        const char *file, *sent, *reply;
        enum { OPEN, REFUSED, AGAIN } result;
        const char *sentence;
    } rows[] = {
        {"pw-1st", "pw-1st", WRONG, REFUSED, "a refusal is final if there is no earlier password"},
        {"pw-1st", "pw-1st", ACCEPTED, OPEN, "the password of the file is sent"},
        {"pw-2nd", "pw-2nd", WRONG, AGAIN, "a new one that is refused asks for another connection"},
        {"pw-2nd", "pw-1st", WRONG, REFUSED, "which has the earlier one, whose refusal is final"},
        {"pw-2nd", "pw-2nd", "-ERR max number of clients reached\r\n", REFUSED,
         "a full server is no reason to try the earlier password"},
        {"pw-2nd", "pw-2nd", WRONG, AGAIN, "each attempt begins with the new password"},
        {"pw-2nd", "pw-1st", ACCEPTED, OPEN, "the earlier one may still work"},
        {"pw-3rd", "pw-3rd", WRONG, AGAIN, "the file may change again"},
        {"pw-3rd", "pw-1st", ACCEPTED, OPEN, "a password that never worked is not tried again"},
        {"pw-3rd", "pw-3rd", ACCEPTED, OPEN, "the server may learn the new password"},
        {"pw-4th", "pw-4th", WRONG, AGAIN, "after the next change"},
        {"pw-4th", "pw-3rd", ACCEPTED, OPEN, "that one is the earlier password"},
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        unsigned expected = connections + (rows[i].result == OPEN);
        bool is_right;

        write_password(rows[i].file);
        is_right = greets_with(rows[i].sent);
        answer(rows[i].reply);
        check(is_right && connections == expected &&
                  wire_take_auth_fallback(wire) == (rows[i].result == AGAIN) &&
                  !wire_greeting_error(wire) == (rows[i].result != REFUSED) &&
                  (rows[i].result != AGAIN ||
                   (!wire_is_open(wire) && strstr(why.text, "has refused the new password"))),
              "%s", rows[i].sentence);
    }
}

static void test_masking(void) {
    greets_with("pw-4th");
    answer(ACCEPTED "-ERR not pw-3rd, not pw-4th\r\n");
    check(strstr(last_error, ", not ") && !strstr(last_error, "pw-3rd") &&
              !strstr(last_error, "pw-4th"),
          "both passwords are masked in an error");
    greets_with("pw-4th");
    answer(ACCEPTED "-MOVED 1 pw-4th:6379\r\n");
    check(strcmp(last_error, "MOVED 1 pw-4th:6379") == 0, "but the host of a redirect is not");
}

static void test_server_without_hello(void) {
    greets_with("pw-4th");
    answer("-ERR unknown command 'HELLO'\r\n");
    check(wire_take_auth_fallback(wire) && strstr(why.text, "does not know HELLO") &&
              greets_with("pw-4th") && !wire_sent_hello(wire),
          "a server without HELLO gets the new password in another connection");
}

int main(void) {
    static const struct options typed = {.value[OPT_PASSWORD_FILE] = "password"};
    const struct sockaddr_un at = {.sun_family = AF_UNIX, .sun_path = "socket"};
    static struct login login;
    struct url_scope scope;
    struct loop loop;
    char directory[256];

    snprintf(directory, sizeof directory, "%s/vlock-unit-XXXXXX", check_tmpdir());
    if (!mkdtemp(directory) || chdir(directory) != 0 || clearenv() != 0)
        return 2;
    write_password("pw-1st");
    loop_init(&loop);
    address = (struct address){.kind = ADDRESS_UNIX, .path = "socket", .display = "the server"};
    scope = settings_scope(&typed, LEVEL_OPTION, &address);
    listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (bind(listener, (const struct sockaddr *)&at, sizeof at) != 0 || listen(listener, 5) != 0 ||
        login_load_settings(&login, &typed, &address, &scope, &loop, &options, &why) != DONE)
        return 2;
    options.event = count_connection;
    wire = wire_new(&address, &options);
    test_connections();
    test_masking();
    test_server_without_hello();
    wire_free(wire);
    login_free(&login);
    unlink("socket");
    unlink("password");
    rmdir(directory);
    return check_done();
}
