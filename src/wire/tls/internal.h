/* internal.h - declarations shared by the files of this folder.
 *
 * context.c loads the certificates that all connections share, tls.c handles one connection,
 * verify.c verifies its server's certificate, and error.c explains why a handshake failed. */
#ifndef VLOCK_WIRE_TLS_INTERNAL_H
#define VLOCK_WIRE_TLS_INTERNAL_H

#include <sys/stat.h>

#include "wire/tls/file.h"
#include "wire/tls/openssl.h"
#include "wire/tls/tls.h"

enum { CACERT, CERT, KEY, TLS_FILES }; /* the files of a context */

struct tls_context {
    struct openssl ssl;
    const struct connect_options *connect; /* the options used to read the files last time */
    SSL_CTX *loaded;                       /* the last successfully built SSL_CTX, or NULL */
    bool has_certificate;                  /* `loaded` has a client certificate */
    const char *bundle;                    /* CA bundle to load on demand, or NULL */
    struct stat stamps[TLS_FILES];         /* stat(2) of the files when they were loaded */
    struct tls_file *files;                /* an array of TLS_FILES entries */
    bool encrypted;                        /* the key that was read last has a passphrase */
    struct error pipe_error;               /* why tls_files_await() failed, or empty text */
};

/* Returns the context for the connections of `connect`. */
const struct tls_context *tls_context(const struct connect_options *connect);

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

/* Both prepare a connection for its handshake, in this order. */
void tls_collect_accepted_names(struct tls *tls);
bool tls_set_sni(const struct tls *tls);

/* An SSL_CTX_set_cert_verify_callback(): verifies the server's certificate. Returns 1 if it is
 * good. `arg` is the context. */
int tls_verify(X509_STORE_CTX *chain, void *arg);

/* A connection whose TLS handshake failed. */
struct tls_refusal {
    const struct openssl *ssl;
    SSL *session;
    const struct connect_options *connect;
    const struct address *address;
    const char *display_url, *server; /* the store's URL, and the name that vlock verified */
};

/* Returns when the server's own certificate expires, in seconds since 1970; -1 if it was not
 * verified. */
int64_t tls_certificate_expiry_s(const struct openssl *o, SSL *session);

/* Writes into `why` what OpenSSL's `error` means. Always returns FAILED, with exit status 76 if the
 * server does not speak TLS, and otherwise 77 or 78 (see tls_handshake()). */
enum outcome tls_explain_failure(const struct tls_refusal *refusal, unsigned long error,
                                 struct error *why);

#endif
