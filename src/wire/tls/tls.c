/* tls.c - one TLS connection. */
#include "wire/tls/tls.h"

#include <arpa/inet.h>
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "wire/tls/internal.h"

struct tls {
    const struct openssl *ssl;
    SSL *session;
    const struct address *address;
    const struct connect_options *connect;
    const char *names[1 + ADDRESS_HOSTS]; /* the certificate must match one of these hosts */
    unsigned name_count;
    const char *server; /* the entry of `names` that is verified */
    short events;
    unsigned long error; /* OpenSSL's error code from the last call that failed */
};

static bool is_ip_literal(const char *host) {
    unsigned char bytes[16];

    return inet_pton(AF_INET, host, bytes) == 1 || inet_pton(AF_INET6, host, bytes) == 1;
}

static size_t length_without_final_dot(const char *name) {
    size_t length = strlen(name);

    return length > 1 && name[length - 1] == '.' ? length - 1 : length;
}

static void collect_accepted_names(struct tls *tls) {
    const struct address *address = tls->address;
    const char *sni = tls->connect->sni;

    if (sni || address->trust != TRUST_URL)
        tls->names[tls->name_count++] = sni ? sni : address->host;
    for (unsigned i = 0; !sni && address->trust != TRUST_SERVER && i < address->host_count; i++)
        tls->names[tls->name_count++] = address->hosts[i].host;
    tls->server = tls->names[0];
}

/* Sets the server name (SNI) for the handshake. tls->names lists the hosts that the certificate may
 * match; this uses the first one that is not an IP address, because RFC 6066 forbids IP addresses
 * in SNI. It also forbids a final dot, which only --sni keeps. Returns false if OpenSSL rejects the
 * name or it is too long. */
static bool set_sni(const struct tls *tls) {
    char name[256];

    for (unsigned i = 0; i < tls->name_count; i++) {
        const char *host = tls->names[i];
        size_t length = tls->connect->sni ? strlen(host) : length_without_final_dot(host);

        if (!is_ip_literal(host))
            return text_copy(name, sizeof name, host, length) &&
                   tls->ssl->SSL_ctrl(tls->session, SSL_CTRL_SET_TLSEXT_HOSTNAME,
                                      TLSEXT_NAMETYPE_host_name, name) == 1;
    }
    return true;
}

/* ---- the server's certificate ----
 *
 * Only its subjectAltName counts; the subject's CN does not, and a wildcard must be a whole label
 * (RFC 9525). */

#define HOST_FLAGS (X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS)

/* OpenSSL would take a name with a leading dot for a pattern that fits any name below it. */
static bool has_host(const struct openssl *o, X509 *own, const char *name, size_t length) {
    return *name != '.' && o->X509_check_host(own, name, length, HOST_FLAGS, NULL) == 1;
}

/* A final dot only makes a name absolute, so it is left out, unless the certificate has it too. */
static size_t length_to_verify(const struct openssl *o, X509 *own, const char *name) {
    return has_host(o, own, name, strlen(name)) ? strlen(name) : length_without_final_dot(name);
}

/* Chooses the name to verify, because OpenSSL checks only one host name or IP address: the first of
 * tls->names that the certificate matches, or else tls->names[0]. Returns false if none matches.
 *
 * The caller must enforce that result. OpenSSL 4 refuses to set some names, such as one with a
 * final dot, and then verifies the chain without a name. */
static bool choose_name_to_verify(struct tls *tls, X509_STORE_CTX *chain) {
    const struct openssl *o = tls->ssl;
    X509_VERIFY_PARAM *rules = o->X509_STORE_CTX_get0_param(chain);
    X509 *own = o->X509_STORE_CTX_get0_cert(chain);
    bool matches = false;

    for (unsigned i = 0; i < tls->name_count && !matches; i++) {
        const char *name = tls->names[i];

        matches = is_ip_literal(name) ? o->X509_check_ip_asc(own, name, 0) == 1
                                      : has_host(o, own, name, length_to_verify(o, own, name));
        if (matches)
            tls->server = name;
    }
    o->X509_VERIFY_PARAM_set_hostflags(rules, HOST_FLAGS);
    if (is_ip_literal(tls->server))
        o->X509_VERIFY_PARAM_set1_ip_asc(rules, tls->server);
    else
        o->X509_VERIFY_PARAM_set1_host(rules, tls->server, length_to_verify(o, own, tls->server));
    return matches;
}

/* Verifies `chain` once more by the same rules, after more CAs were loaded. An X509_STORE_CTX
 * can be used only once, so this creates a new one and copies the result back. */
static bool verify_chain_again(const struct openssl *o, X509_STORE_CTX *chain) {
    X509_STORE_CTX *again = o->X509_STORE_CTX_new();
    bool good = false;

    if (again &&
        o->X509_STORE_CTX_init(again, o->X509_STORE_CTX_get0_store(chain),
                               o->X509_STORE_CTX_get0_cert(chain),
                               o->X509_STORE_CTX_get0_untrusted(chain)) == 1 &&
        o->X509_VERIFY_PARAM_set1(o->X509_STORE_CTX_get0_param(again),
                                  o->X509_STORE_CTX_get0_param(chain)) == 1) {
        good = o->X509_verify_cert(again) == 1;
        o->X509_STORE_CTX_set_error(chain, o->X509_STORE_CTX_get_error(again));
        o->X509_STORE_CTX_set0_verified_chain(chain, o->X509_STORE_CTX_get1_chain(again));
    }
    o->X509_STORE_CTX_free(again);
    return good;
}

int tls_verify(X509_STORE_CTX *chain, void *arg) {
    const struct tls_context *context = arg;
    const struct openssl *o = &context->ssl;
    const char *bundle = context->bundle;
    SSL *session = o->X509_STORE_CTX_get_ex_data(chain, o->SSL_get_ex_data_X509_STORE_CTX_idx());
    struct tls *tls = o->SSL_get_ex_data(session, 0);
    bool has_name = choose_name_to_verify(tls, chain);
    bool good = o->X509_verify_cert(chain) == 1;

    if (!good && bundle) {
        connect_log(tls->connect, "looking for the CA in %s", bundle);
        good = o->SSL_CTX_load_verify_locations(o->SSL_get_SSL_CTX(session), bundle, NULL) == 1 &&
               verify_chain_again(o, chain);
    }
    if (good && !has_name)
        o->X509_STORE_CTX_set_error(chain, X509_V_ERR_HOSTNAME_MISMATCH);
    o->ERR_clear_error(); /* errors left in the queue would fail the handshake */
    return good && has_name;
}

/* ---- the connection ---- */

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
    collect_accepted_names(tls);
    tls->session = o->SSL_new(tls_context(connect)->loaded);
    if (!tls->session || !set_sni(tls) || o->SSL_set_ex_data(tls->session, 0, tls) != 1 ||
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
