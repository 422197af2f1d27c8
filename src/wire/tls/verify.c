/* verify.c - the names that the server must have, and the verification of its certificate. */
#include <arpa/inet.h>
#include <string.h>

#include "base/text.h"
#include "wire/tls/internal.h"

static bool is_ip_literal(const char *host) {
    unsigned char bytes[16];

    return inet_pton(AF_INET, host, bytes) == 1 || inet_pton(AF_INET6, host, bytes) == 1;
}

static size_t length_without_final_dot(const char *name) {
    size_t length = strlen(name);

    return length > 1 && name[length - 1] == '.' ? length - 1 : length;
}

void tls_collect_accepted_names(struct tls *tls) {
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
bool tls_set_sni(const struct tls *tls) {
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
