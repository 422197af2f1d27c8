/* error.c - why a TLS handshake failed, and what the user can do. Only called after a
 * failure. */
#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "wire/tls/internal.h"

enum { NAME_BYTES = 128, NAMES_BYTES = 256, DAY_BYTES = 16 };

/* Returns the certificate at index `at` of the chain that OpenSSL built for the server, or NULL.
 * Index 0 is the server's own certificate. */
static X509 *chain_certificate(const struct openssl *o, SSL *session, int at) {
    const OPENSSL_STACK *chain = (const OPENSSL_STACK *)o->SSL_get0_verified_chain(session);

    return chain && at < o->OPENSSL_sk_num(chain) ? o->OPENSSL_sk_value(chain, at) : NULL;
}

/* The type of an X509_NAME pointer: OpenSSL 1.1.1 requires a non-const one, and OpenSSL 4 returns a
 * const one. */
typedef __typeof__(X509_get_subject_name(NULL)) name_of_openssl;

static void format_common_name(const struct openssl *o, name_of_openssl name,
                               char text[NAME_BYTES]) {
    int at = name ? o->X509_NAME_get_index_by_NID(name, NID_commonName, -1) : -1;
    const ASN1_STRING *value =
        at < 0 ? NULL : o->X509_NAME_ENTRY_get_data(o->X509_NAME_get_entry(name, at));

    if (value)
        snprintf(text, NAME_BYTES, "%.*s", o->ASN1_STRING_length(value),
                 (const char *)o->ASN1_STRING_get0_data(value));
    else
        snprintf(text, NAME_BYTES, "without a name");
}

/* Writes the name of the issuer of the last certificate in the chain. That is the CA which this
 * machine does not know. */
static void format_last_issuer(const struct openssl *o, SSL *session, char text[NAME_BYTES]) {
    X509 *one = NULL;

    for (int i = 0; chain_certificate(o, session, i); i++)
        one = chain_certificate(o, session, i);
    format_common_name(o, one ? o->X509_get_issuer_name(one) : NULL, text);
}

static void append_to_name_list(char text[NAMES_BYTES], const char *kind, const char *name,
                                size_t length) {
    size_t used = strlen(text);

    if (used + length + 16 < NAMES_BYTES)
        snprintf(text + used, NAMES_BYTES - used, "%s%s%.*s", used ? ", " : "", kind, (int)length,
                 name);
}

/* Writes the names that the server's certificate is for: "DNS:a, IP:1.2.3.4", or nothing. */
static void format_alt_names(const struct openssl *o, X509 *one, char text[NAMES_BYTES]) {
    GENERAL_NAMES *names = one ? o->X509_get_ext_d2i(one, NID_subject_alt_name, NULL, NULL) : NULL;
    const OPENSSL_STACK *all = (const OPENSSL_STACK *)names;
    char address[64];

    *text = '\0';
    for (int i = 0; all && i < o->OPENSSL_sk_num(all); i++) {
        const GENERAL_NAME *name = o->OPENSSL_sk_value(all, i);
        const unsigned char *value;
        int length;

        if (name->type != GEN_DNS && name->type != GEN_IPADD)
            continue;
        value = o->ASN1_STRING_get0_data(name->d.ia5);
        length = o->ASN1_STRING_length(name->d.ia5);
        if (name->type == GEN_DNS)
            append_to_name_list(text, "DNS:", (const char *)value, (size_t)length);
        else if ((length == 4 || length == 16) &&
                 inet_ntop(length == 4 ? AF_INET : AF_INET6, value, address, sizeof address))
            append_to_name_list(text, "IP:", address, strlen(address));
    }
    if (names)
        o->GENERAL_NAMES_free(names);
}

static void format_date(const struct openssl *o, const ASN1_TIME *time, char text[DAY_BYTES]) {
    struct tm tm;

    if (!time || o->ASN1_TIME_to_tm(time, &tm) != 1 || !strftime(text, DAY_BYTES, "%Y-%m-%d", &tm))
        snprintf(text, DAY_BYTES, "an unknown day");
}

/* Converts a certificate's `time` to seconds since 1970. Returns -1 if it is invalid. */
static int64_t asn1_time_to_unix(const struct openssl *o, const ASN1_TIME *time) {
    struct tm tm;

    return o->ASN1_TIME_to_tm(time, &tm) == 1 ? timegm(&tm) : -1;
}

int64_t tls_certificate_expiry_s(const struct openssl *o, SSL *session) {
    X509 *own = chain_certificate(o, session, 0);

    return own ? asn1_time_to_unix(o, o->X509_get0_notAfter(own)) : -1;
}

/* Begins all messages below: "cannot verify STORE as 'NAME': ". */
#define CANNOT_VERIFY "cannot verify %s as '%s': "

static enum outcome explain_validity_period(const struct tls_refusal *r, bool expired,
                                            struct error *why) {
    const struct openssl *o = r->ssl;
    X509 *one = NULL;
    char name[NAME_BYTES], text[DAY_BYTES];
    bool its_own = true;

    /* Find the certificate with the wrong time: the server's own, or that of a CA above it. */
    for (int i = 0; (one = chain_certificate(o, r->session, i)); i++) {
        its_own = i == 0;
        if (expired ? asn1_time_to_unix(o, o->X509_get0_notAfter(one)) <= time(NULL)
                    : asn1_time_to_unix(o, o->X509_get0_notBefore(one)) > time(NULL))
            break;
    }
    if (!one)
        one = chain_certificate(o, r->session, 0);
    format_common_name(o, one ? o->X509_get_subject_name(one) : NULL, name);
    if (one)
        format_date(o, expired ? o->X509_get0_notAfter(one) : o->X509_get0_notBefore(one), text);
    else
        format_date(o, NULL, text);
    return error_set(why, FAILED, EXIT_REFUSED,
                     CANNOT_VERIFY "%s%s%s %s %s: %scorrect this machine's clock", r->display_url,
                     r->server, its_own ? "its certificate" : "the certificate of its CA '",
                     its_own ? "" : name, its_own ? "" : "'",
                     expired ? "expired on" : "is not valid before", text,
                     !expired  ? ""
                     : its_own ? "renew its certificate, or "
                               : "renew the CA's certificate, or ");
}

/* Writes the error for this case: the user's URL names one server, which has redirected vlock to
 * another cluster node, and that node's certificate is not valid for the host in the URL. vlock
 * sends no credentials to such a node. Returns FAILED with exit status 78. */
static enum outcome explain_untrusted_node(const struct tls_refusal *r, struct error *why) {
    char place[ENDPOINT_TEXT_BYTES];

    address_format_endpoint(&r->address->hosts[0], place);
    error_set(why, FAILED, EXIT_CONFIG,
              "the certificate of %s is not for '%s', so that node gets no login: to follow "
              "every node of the cluster, use valkeys+cluster://%s",
              r->display_url, r->server, place);
    return error_set_cause(why, CAUSE_TOPOLOGY, FAILED);
}

enum { ADVICE_BYTES = ENDPOINT_TEXT_BYTES + 160 };

/* Returns advice on how to make vlock verify another name. --sni applies to every server of a
 * store, so it does not help if each server has its own name. */
static const char *name_mismatch_advice(const struct tls_refusal *r, char text[ADVICE_BYTES]) {
    const struct address *address = r->address;

    if (address->topology == ADDRESS_ONE && !address->is_member && !*address->announced)
        return "use one of these in the URL, or with --sni";
    if (r->connect->sni)
        return "the name of --sni must be in the certificate of every server: leave it out if "
               "they share none";
    if (!*address->announced)
        return "use one of these in the URL";
    snprintf(text, ADVICE_BYTES, "use --map-address %s=NAME%s%s with one of these",
             address->announced, address->mapped ? ":" : "", address->mapped ? address->port : "");
    return text;
}

static enum outcome explain_name_mismatch(const struct tls_refusal *r, const char *reason,
                                          struct error *why) {
    char names[NAMES_BYTES], advice[ADVICE_BYTES];

    if (r->address->trust == TRUST_URL)
        return explain_untrusted_node(r, why);
    format_alt_names(r->ssl, chain_certificate(r->ssl, r->session, 0), names);
    if (!*names)
        return error_set(why, FAILED, EXIT_REFUSED,
                         CANNOT_VERIFY "%s: its certificate names no host: issue one with that "
                                       "name as subjectAltName",
                         r->display_url, r->server, reason);
    error_set(why, FAILED, EXIT_REFUSED,
              CANNOT_VERIFY "%s: its certificate has the subjectAltName %s: %s", r->display_url,
              r->server, reason, names, name_mismatch_advice(r, advice));
    why->advises_map = *r->address->announced && !r->connect->sni;
    return FAILED;
}

static enum outcome explain_self_signed(const struct tls_refusal *r, struct error *why) {
    const char *cacert = r->connect->cacert;

    return error_set(why, FAILED, EXIT_REFUSED,
                     CANNOT_VERIFY "its certificate is self-signed%s%s%s: name it with --cacert",
                     r->display_url, r->server, cacert ? " and not that of '" : "",
                     cacert ? cacert : "", cacert ? "'" : "");
}

static enum outcome explain_unknown_ca(const struct tls_refusal *r, struct error *why) {
    char name[NAME_BYTES];

    format_last_issuer(r->ssl, r->session, name);
    if (r->connect->cacert)
        return error_set(why, FAILED, EXIT_REFUSED,
                         CANNOT_VERIFY "'%s' does not hold the certificate of its CA '%s': name "
                                       "that CA's certificate file with --cacert",
                         r->display_url, r->server, r->connect->cacert, name);
    return error_set(why, FAILED, EXIT_REFUSED,
                     CANNOT_VERIFY "this machine does not know the CA '%s' of its certificate: "
                                   "name that CA's certificate file with --cacert",
                     r->display_url, r->server, name);
}

static enum outcome explain_verify_error(const struct tls_refusal *r, struct error *why) {
    long verified = r->ssl->SSL_get_verify_result(r->session);
    const char *reason = r->ssl->X509_verify_cert_error_string(verified);

    switch (verified) {
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
        return error_set_detail(why, DETAIL_NAME_MISMATCH, explain_name_mismatch(r, reason, why));
    case X509_V_ERR_CERT_HAS_EXPIRED:
        return explain_validity_period(r, true, why);
    case X509_V_ERR_CERT_NOT_YET_VALID:
        return explain_validity_period(r, false, why);
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
        return error_set_detail(why, DETAIL_UNKNOWN_CA, explain_self_signed(r, why));
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
    case X509_V_ERR_CERT_UNTRUSTED:
        return error_set_detail(why, DETAIL_UNKNOWN_CA, explain_unknown_ca(r, why));
    case X509_V_ERR_INVALID_PURPOSE:
        return error_set(why, FAILED, EXIT_REFUSED,
                         CANNOT_VERIFY "its certificate is not for servers: issue one whose "
                                       "extendedKeyUsage has serverAuth",
                         r->display_url, r->server);
    default:
        return error_set(why, FAILED, EXIT_REFUSED, CANNOT_VERIFY "%s: replace its certificate",
                         r->display_url, r->server, reason);
    }
}

/* Returns advice if the server has aborted the handshake because of the client's certificate, and
 * otherwise NULL. `reason` is OpenSSL's reason code. */
static const char *client_certificate_advice(const struct tls_refusal *r, int reason) {
    bool cert = r->connect->cert;

    switch (reason) {
    case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
        return "it requires a client certificate: use --cert and --key";
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
        return "the certificate of --cert has expired: renew it";
    case SSL_R_SSLV3_ALERT_CERTIFICATE_REVOKED:
        return "the certificate of --cert is revoked: use another one";
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
        return cert ? "the server does not accept the certificate of --cert: is it from a CA that "
                      "the server knows?"
                    : "does it require a client certificate? see --cert and --key";
    case SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE:
        return cert ? NULL : "does it require a client certificate? see --cert and --key";
    default:
        return NULL;
    }
}

/* Returns advice for any other TLS alert, or for a TLS version that is too old. */
static const char *handshake_advice(int reason) {
    switch (reason) {
    case SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE:
        return "do both have a cipher in common?";
    case SSL_R_TLSV1_ALERT_PROTOCOL_VERSION:
    case SSL_R_UNSUPPORTED_PROTOCOL:
        return "vlock needs TLS 1.2 or later: enable it there";
    default:
        return "check the server's TLS settings";
    }
}

enum outcome tls_explain_failure(const struct tls_refusal *r, unsigned long error,
                                 struct error *why) {
    const char *text = error ? r->ssl->ERR_reason_error_string(error) : NULL;
    int reason = ERR_GET_REASON(error);
    const char *cert_advice = client_certificate_advice(r, reason);

    if (reason == SSL_R_CERTIFICATE_VERIFY_FAILED)
        return explain_verify_error(r, why);
    if (reason == SSL_R_WRONG_VERSION_NUMBER || reason == SSL_R_PACKET_LENGTH_TOO_LONG)
        return error_set(why, FAILED, EXIT_PROTOCOL,
                         "%s does not speak TLS: use valkey:// for a plain connection",
                         r->display_url);
    error_set(why, FAILED, EXIT_REFUSED, "TLS with %s failed: %s: %s", r->display_url,
              text ? text : "no reason given",
              cert_advice ? cert_advice : handshake_advice(reason));
    return error_set_detail(why, cert_advice ? DETAIL_CLIENT_CERT : DETAIL_NONE, FAILED);
}
