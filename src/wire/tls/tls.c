/* tls.c - one TLS connection. */
#include "wire/tls/tls.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "wire/tls/internal.h"

enum outcome tls_open(int fd, const struct address *address, const struct connect_options *connect,
                      struct tls **out, struct error *why) {
    const struct openssl *o = &tls_context(connect)->ssl;
    struct tls *tls = calloc(1, sizeof *tls);
    enum outcome outcome;

    if (!tls)
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    tls->ssl = o;
    tls->address = address;
    tls->connect = connect;
    tls_collect_accepted_names(tls);
    tls->session = o->SSL_new(tls_context(connect)->loaded);
    if (!tls->session || !tls_set_sni(tls) || o->SSL_set_ex_data(tls->session, 0, tls) != 1 ||
        o->SSL_set_fd(tls->session, fd) != 1) {
        outcome = error_set(why, FAILED, EXIT_CONFIG,
                            "cannot use TLS with '%s': no such name: check the URL and --sni",
                            tls->server);
        tls_close(tls);
        return outcome;
    }
    if (!connect->cert)
        o->SSL_certs_clear(tls->session);
    *out = tls;
    return DONE;
}

/* Translates the `result` of an unsuccessful SSL call into the convention of read(): 0 at end of
 * file, or -1 with errno. */
static ssize_t translate_ssl_error(struct tls *tls, int result) {
    int error = errno;

    switch (tls->ssl->SSL_get_error(tls->session, result)) {
    case SSL_ERROR_WANT_READ:
        tls->events = POLLIN;
        errno = EAGAIN;
        return -1;
    case SSL_ERROR_WANT_WRITE:
        tls->events = POLLOUT;
        errno = EAGAIN;
        return -1;
    case SSL_ERROR_ZERO_RETURN:
        return 0;
    case SSL_ERROR_SYSCALL:
        errno = error ? error : ECONNRESET;
        return -1;
    default:
        tls->error = tls->ssl->ERR_peek_last_error();
        if (!tls->error || ERR_GET_LIB(tls->error) == ERR_LIB_SYS) {
            errno = ECONNRESET; /* OpenSSL 3.5 reports a broken connection this way */
            return -1;
        }
#ifdef SSL_R_UNEXPECTED_EOF_WHILE_READING
        /* The peer closed the connection without ending TLS: treat it like any broken
         * connection. */
        if (ERR_GET_REASON(tls->error) == SSL_R_UNEXPECTED_EOF_WHILE_READING) {
            errno = ECONNRESET;
            return -1;
        }
#endif
        errno = EPROTO;
        return -1;
    }
}

enum outcome tls_explain_error(const struct tls *tls, struct error *why) {
    struct tls_refusal refusal = {.ssl = tls->ssl,
                                  .session = tls->session,
                                  .connect = tls->connect,
                                  .address = tls->address,
                                  .display_url = tls->address->display,
                                  .server = tls->server};

    return tls_explain_failure(&refusal, tls->error, why);
}

enum outcome tls_handshake(struct tls *tls, struct error *why) {
    int result;

    tls->ssl->ERR_clear_error();
    errno = 0;
    result = tls->ssl->SSL_connect(tls->session);
    if (result == 1)
        return DONE;
    if (translate_ssl_error(tls, result) < 0 && errno == EAGAIN)
        return PENDING;
    if (errno == EPROTO)
        return tls_explain_error(tls, why);
    error_set(why, FAILED, EXIT_UNREACHABLE,
              "%s closed the connection before TLS was set up: it may have reached its "
              "maxclients, or not speak TLS on this port",
              tls->address->display);
    return error_set_detail(why, DETAIL_HANDSHAKE_CLOSED, FAILED);
}

ssize_t tls_read(struct tls *tls, void *bytes, size_t size) {
    int result;

    tls->ssl->ERR_clear_error();
    errno = 0;
    result = tls->ssl->SSL_read(tls->session, bytes, size > 65536 ? 65536 : (int)size);
    return result > 0 ? result : translate_ssl_error(tls, result);
}

ssize_t tls_write(struct tls *tls, const void *bytes, size_t size) {
    int result;

    tls->ssl->ERR_clear_error();
    errno = 0;
    result = tls->ssl->SSL_write(tls->session, bytes, size > 65536 ? 65536 : (int)size);
    return result > 0 ? result : translate_ssl_error(tls, result);
}

short tls_events(const struct tls *tls) {
    return tls->events;
}

bool tls_has_buffered_bytes(const struct tls *tls) {
    return tls->ssl->SSL_pending(tls->session) > 0;
}

int tls_certificate_days(const struct tls *tls) {
    int64_t ends_s = tls_certificate_expiry_s(tls->ssl, tls->session);
    int64_t days = (ends_s - clock_wall_ms() / 1000) / 86400;

    return ends_s < 0 ? -1 : days > INT_MAX ? INT_MAX : (int)days;
}

void tls_close(struct tls *tls) {
    if (!tls)
        return;
    if (tls->session)
        tls->ssl->SSL_free(tls->session);
    free(tls);
}
