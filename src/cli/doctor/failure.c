/* failure.c - turns an error into a finding: chooses the check that the cause belongs to, and the
 * advice for that cause. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "cli/doctor/doctor.h"
#include "cli/doctor/sync_conn.h"
#include "conf/login.h"

#define BOOT_ID "/proc/sys/kernel/random/boot_id"

/* ---- advice ---- */

/* Returns the advice for a refused login. The server's WRONGPASS error does not say whether the
 * user name or the password is wrong. */
static const char *login_remedy(const struct doctor *d, const struct error *why) {
    const struct connect_options *connect = d->connect;

    if (!connect->password || !*connect->password)
        return "give the password with --password-file or VLOCK_PASSWORD";
    if (why->detail != DETAIL_WRONG_LOGIN && why->advice)
        return why->advice;
    if (!connect->user || !*connect->user)
        return "no user is set, so vlock tried the user 'default'. Name the password's user with "
               "--user, or correct the password";
    return "check the password, and that ACL LIST on the server shows this user as 'on'";
}

static const char *tls_remedy(const struct error *why) {
    if (why->status == EXIT_CONFIG)
        return "correct that option. --cacert names the CA's certificate; --cert and --key name "
               "the client's certificate and key";
    if (why->status == EXIT_PROTOCOL)
        return "use the server's tls-port, or a URL without TLS";
    if (why->detail == DETAIL_NAME_MISMATCH)
        return "connect by a name that the server's certificate has, or issue one for this name";
    if (why->detail == DETAIL_UNKNOWN_CA)
        return "get the certificate of the CA that signed the server's, and pass it with --cacert";
    if (why->detail == DETAIL_CLIENT_CERT)
        return "pass a valid client certificate from the server's CA with --cert and --key";
    return "correct the server's certificate or TLS settings, as the message says";
}

static const char *unreachable_remedy(const struct doctor *d, const struct error *why) {
    const struct checked_server *server = d->server;

    if (d->url->kind == ADDRESS_UNIX && access(d->url->path, W_OK) != 0 && errno == EACCES)
        return "give this user access to the socket: see unixsocketperm in the server's "
               "configuration";
    if (why->detail == DETAIL_NAME_SERVER)
        return "check that each name server in /etc/resolv.conf answers";
    if (d->url->tls && why->detail == DETAIL_HANDSHAKE_TIMEOUT)
        return "check that this is the server's tls-port, and that the server is not frozen";
    /* A TLS port accepts a plain connection, and closes it without a reply. */
    if (d->url->kind == ADDRESS_TCP && !d->url->tls && why->detail == DETAIL_PLAIN_CLOSED &&
        server->conn && !sync_conn_last_reply(server->conn))
        return "if this is the server's tls-port, use valkeys:// in the URL. Otherwise read the "
               "server's log";
    return "check the URL, the network, and that the server runs and is not overloaded";
}

static const char *system_remedy(const struct error *why) {
    if (why->detail == DETAIL_NO_BOOT_ID && access(BOOT_ID, R_OK) != 0)
        return "let vlock read " BOOT_ID
               ": mount /proc without subset=pid, or set ProcSubset=all in the systemd unit";
    return check_rows[CHECK_KERNEL].remedy;
}

const char *doctor_remedy_for_error(const struct doctor *d, enum check check,
                                    const struct error *why) {
    if (why->cause == CAUSE_FEW_REPLICAS) /* why->advice is "retry", which doctor has done */
        return "connect its replicas again";
    if (why->cause == CAUSE_REPLICA)
        return *d->server->name ? "run vlock doctor again once the failover is over"
                                : "name the primary: -u URL";
    if (why->cause == CAUSE_LOGIN)
        return login_remedy(d, why);
    if (why->detail == DETAIL_HANDSHAKE_CLOSED)
        return "compare connected_clients with maxclients, and check the port";
    if (why->advice)
        return why->advice;
    if (why->cause == CAUSE_TOPOLOGY)
        return "use the URL that the message names: -u URL";
    if (why->status == EXIT_SYSTEM && check != CHECK_CONFIG)
        return system_remedy(why);
    if (check == CHECK_TLS || why->cause == CAUSE_CERTIFICATE)
        return tls_remedy(why);
    if (check_rows[check].remedy)
        return check_rows[check].remedy;
    if (d->url->kind == ADDRESS_LOCAL)
        return why->status == EXIT_CANNOT_WRITE
                   ? "make it a directory in which this user can create files, or name another "
                     "one with -u local:/DIR"
                   : "correct the directory, or name another one with -u local:/DIR";
    if (why->status == EXIT_UNREACHABLE)
        return unreachable_remedy(d, why);
    if (why->status == EXIT_REFUSED)
        return "check the user and the password";
    return "name a server of Valkey or Redis: -u URL";
}

/* ---- findings ---- */

/* Returns the length of the message without the advice at its end, which the remedy replaces. */
static int length_without_advice(const struct error *why) {
    size_t length = strlen(why->text), advice = why->advice ? strlen(why->advice) : 0;

    if (!advice || length < advice + 2 || strcmp(why->text + length - advice, why->advice) != 0)
        return (int)length;
    return (int)(length - advice - strlen(": "));
}

/* Cuts the advice off the end of the error message if the remedy would repeat it. The message of a
 * refused login stays whole if it says more than the remedy does: about a user in the URL, or about
 * a password file that cannot be read. */
void doctor_report_error(struct doctor *d, enum check check, const struct error *why) {
    const char *remedy = doctor_remedy_for_error(d, check, why);
    bool repeats = remedy == why->advice || why->cause == CAUSE_FEW_REPLICAS ||
                   (why->cause == CAUSE_LOGIN && why->detail != DETAIL_URL_USER_ALONE &&
                    !login_reload_error(d->connect));

    /* The switch closes connections and delays requests, although the server has answered. */
    if (d->is_failing_over && why->status == EXIT_UNREACHABLE && check != CHECK_REACH) {
        doctor_add_finding(d, check, RESULT_WARN,
                           "not checked: the Sentinels are replacing the primary");
        d->last->out_of_time = true;
        doctor_advise(d, NULL, "run vlock doctor again");
        return;
    }
    doctor_add_finding(d, check, RESULT_FAIL, "%.*s",
                       repeats ? length_without_advice(why) : (int)strlen(why->text), why->text);
    d->last->status = why->status;
    doctor_advise(d, NULL, "%s", remedy);
}

/* Returns the check that the cause of `why` belongs to, or CHECK_COUNT if there is none. */
static enum check check_id_for_error(const struct doctor *d, const struct error *why) {
    if (d->url->kind == ADDRESS_LOCAL)
        return why->status == EXIT_CANNOT_WRITE ? CHECK_DIRECTORY : CHECK_COUNT;
    if (why->cause == CAUSE_REPLICA)
        return CHECK_ROLE;
    if (why->cause == CAUSE_FEW_REPLICAS)
        return CHECK_REPLICAS;
    if (why->cause == CAUSE_FULL)
        return why->detail == DETAIL_CANNOT_SAVE ? CHECK_PERSISTENCE : CHECK_MEMORY;
    return why->cause == CAUSE_DATABASE ? CHECK_CONFIG : CHECK_COUNT;
}

/* Returns true if `check` has an error for the server under examination. */
static bool check_has_failed_for_server(const struct doctor *d, enum check check) {
    const char *server = d->member ? d->member->name : d->server->name;

    for (const struct finding *f = d->findings; f < d->findings + d->count; f++)
        if (f->check == check && f->result == RESULT_FAIL && strcmp(f->server, server) == 0)
            return true;
    return false;
}

bool doctor_report_under_causing_check(struct doctor *d, enum check check, enum result result,
                                       const char *finding, const struct error *why) {
    enum check cause = check_id_for_error(d, why);

    if (cause == CHECK_COUNT)
        return false;
    if (!check_has_failed_for_server(d, cause)) {
        doctor_remove_ok_findings(d, cause);
        doctor_report_error(d, cause, why);
    }
    doctor_add_finding(d, check, result, "%s", finding);
    d->last->status = why->status;
    doctor_advise(d, NULL, "first correct the error of the check '%s'", check_rows[cause].name);
    return true;
}
