/* context.c - loads the CA, the certificate and the key that connections use. */
#include <dirent.h>
#include <limits.h>
#include <openssl/pem.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "wire/tls/internal.h"

static struct tls_context contexts[ADDRESS_MEMBERS];
/* one array, as contexts may share a pipe */
static struct tls_file all_files[ADDRESS_MEMBERS * TLS_FILES];

const struct tls_context *tls_context(const struct connect_options *connect) {
    return &contexts[connect->tls_set];
}

/* Refuses a key that has a passphrase: OpenSSL would ask for the passphrase on the terminal. */
static int refuse_passphrase(char *text, int size, int writing, void *arg) {
    bool *encrypted = arg;

    (void)text;
    (void)size;
    (void)writing;
    *encrypted = true;
    return 0;
}

/* Returns why OpenSSL does not accept a file: the first of its errors is the cause of the
 * others. */
static const char *openssl_error_text(const struct openssl *o) {
    unsigned long error = o->ERR_peek_error();
    const char *text = o->ERR_reason_error_string(error);

    if (ERR_GET_LIB(error) == ERR_LIB_SYS)
        return strerror(ERR_GET_REASON(error));
    return text ? text : "no reason given";
}

/* Returns true if OpenSSL's first queued error means that the file contains no usable PEM block. */
static bool is_no_pem_error(const struct openssl *o) {
    unsigned long error = o->ERR_peek_error();
    int reason = ERR_GET_REASON(error);

    if (ERR_GET_LIB(error) == ERR_LIB_X509)
        return reason == X509_R_NO_CERTIFICATE_OR_CRL_FOUND;
    return ERR_GET_LIB(error) != ERR_LIB_SYS &&
#ifdef ERR_R_UNSUPPORTED
           (reason == ERR_R_UNSUPPORTED || reason == PEM_R_NO_START_LINE);
#else
           reason == PEM_R_NO_START_LINE;
#endif
}

/* Returns true if the error means that certificate and key do not match, or differ in their
 * type. */
static bool is_key_mismatch_error(const struct openssl *o) {
    unsigned long error = o->ERR_peek_error();
    int reason = ERR_GET_REASON(error);

    if (ERR_GET_LIB(error) == ERR_LIB_X509)
        return reason == X509_R_KEY_VALUES_MISMATCH || reason == X509_R_KEY_TYPE_MISMATCH;
    return ERR_GET_LIB(error) == ERR_LIB_SSL && reason == SSL_R_NO_CERTIFICATE_ASSIGNED;
}

/* Returns true if the directory holds certificates under their hashes, as c_rehash names them. */
static bool is_hashed_ca_directory(const char *path) {
    DIR *directory = opendir(path);
    struct dirent *entry;
    bool found = false;

    while (directory && !found && (entry = readdir(directory)))
        found = strlen(entry->d_name) == 10 && strspn(entry->d_name, "0123456789abcdef") == 8 &&
                entry->d_name[8] == '.';
    if (directory)
        closedir(directory);
    return found;
}

/* Returns the system's bundle of CAs. A static program is not the system's OpenSSL, so it must know
 * where the distributions keep theirs. */
static const char *find_ca_bundle(const struct openssl *o) {
    const char *const paths[] = {
        o->X509_get_default_cert_file(),
        "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Ubuntu, Alpine, Arch */
        "/etc/pki/tls/certs/ca-bundle.crt",                  /* RHEL, Amazon Linux */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Fedora */
        "/etc/ssl/ca-bundle.pem",                            /* SUSE */
        "/etc/ssl/cert.pem",
    };

    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++)
        if (access(paths[i], F_OK) == 0)
            return paths[i];
    return paths[0];
}

/* Loads the system's CAs from OpenSSL's default locations. If the CA directory has hashed names,
 * OpenSSL reads one small file instead of a bundle of hundreds of certificates (15 ms).
 * In any case tls_verify() loads the bundle if verification fails, as it may have gained a CA. */
static enum outcome load_system_cas(struct tls_context *context, SSL_CTX *ctx, struct error *why) {
    const struct openssl *o = &context->ssl;
    const char *directory = getenv(o->X509_get_default_cert_dir_env());
    const char *file = getenv(o->X509_get_default_cert_file_env());
    struct stat status;

    /* OpenSSL would wait for the writer of a FIFO for ever. */
    if (file && stat(file, &status) == 0 && !S_ISREG(status.st_mode))
        return error_set(why, FAILED, EXIT_CONFIG,
                         "SSL_CERT_FILE '%s' is no regular file: name it with --cacert", file);
    if (!directory)
        directory = o->X509_get_default_cert_dir();
    if (!file)
        context->bundle = find_ca_bundle(o);
    if (!file && !is_hashed_ca_directory(directory))
        file = context->bundle;
    if (o->SSL_CTX_load_verify_locations(ctx, file, directory) != 1)
        return error_set(why, FAILED, EXIT_CONFIG,
                         "cannot use the system's CA store '%s': %s: %sname a CA with --cacert",
                         file ? file : directory, openssl_error_text(o),
                         getenv("SSL_CERT_FILE") ? "correct SSL_CERT_FILE, or " : "");
    return DONE;
}

static enum outcome explain_certificate_error(const struct openssl *o, const struct tls_file *file,
                                              struct error *why) {
    return tls_file_content_error(file,
                                  is_no_pem_error(o) ? "it holds no certificate in PEM"
                                                     : openssl_error_text(o),
                                  why);
}

static enum outcome set_up_verification(struct tls_context *context, SSL_CTX *ctx,
                                        struct error *why) {
    const struct openssl *o = &context->ssl;
    const struct tls_file *cacert = &context->files[CACERT];
    bool insecure = context->connect->insecure;

    o->SSL_CTX_set_verify(ctx, insecure ? SSL_VERIFY_NONE : SSL_VERIFY_PEER, NULL);
    if (insecure)
        return DONE;
    o->SSL_CTX_set_cert_verify_callback(ctx, tls_verify, context);
    if (!cacert->path)
        return load_system_cas(context, ctx, why);
    if (o->SSL_CTX_load_verify_locations(ctx, tls_file_name(cacert), NULL) != 1)
        return explain_certificate_error(o, cacert, why);
    return DONE;
}

/* Writes into `why` why the key cannot be used. Without --key, the key must be in the file of
 * --cert. */
static enum outcome explain_key_error(const struct tls_context *context, struct error *why) {
    const struct openssl *o = &context->ssl;
    const struct tls_file *cert = &context->files[CERT], *key = &context->files[KEY];
    char reason[PATH_MAX + 64];

    if (context->encrypted) {
        snprintf(reason, sizeof reason,
                 "it is encrypted: remove its passphrase (openssl pkey -in '%s' -out FILE)",
                 key->path);
        return tls_file_error(key, reason, why);
    }
    if (is_key_mismatch_error(o)) {
        snprintf(reason, sizeof reason, "it does not match the certificate '%s': name its own key",
                 cert->path);
        return tls_file_error(key, reason, why);
    }
    if (!context->connect->key && is_no_pem_error(o))
        return tls_file_error(
            cert,
            "it holds no private key: name the key's file with --key. If this is the certificate "
            "of the server's CA, use --cacert instead of --cert",
            why);
    return tls_file_content_error(key,
                                  is_no_pem_error(o) ? "it holds no private key in PEM"
                                                     : openssl_error_text(o),
                                  why);
}

static enum outcome load_client_certificate(struct tls_context *context, SSL_CTX *ctx,
                                            struct error *why) {
    const struct openssl *o = &context->ssl;
    const struct tls_file *cert = &context->files[CERT], *key = &context->files[KEY];

    if (!cert->path)
        return DONE;
    if (o->SSL_CTX_use_certificate_chain_file(ctx, tls_file_name(cert)) != 1)
        return explain_certificate_error(o, cert, why);
    context->encrypted = false;
    if (o->SSL_CTX_use_PrivateKey_file(ctx, tls_file_name(key), SSL_FILETYPE_PEM) != 1 ||
        o->SSL_CTX_check_private_key(ctx) != 1)
        return explain_key_error(context, why);
    return DONE;
}

/* Builds a new SSL_CTX from the files, which must have been read completely. On success, it
 * replaces context->loaded. */
static enum outcome build_ssl_ctx(struct tls_context *context, struct error *why) {
    const struct openssl *o = &context->ssl;
    SSL_CTX *ctx = o->SSL_CTX_new(o->TLS_client_method());

    if (!ctx)
        return error_set(why, FAILED, EXIT_SYSTEM, "cannot start TLS: out of memory");
    o->SSL_CTX_ctrl(ctx, SSL_CTRL_SET_MIN_PROTO_VERSION, TLS1_2_VERSION, NULL);
    o->SSL_CTX_ctrl(ctx, SSL_CTRL_MODE,
                    SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER, NULL);
    o->SSL_CTX_set_default_passwd_cb(ctx, refuse_passphrase);
    o->SSL_CTX_set_default_passwd_cb_userdata(ctx, &context->encrypted);
    o->ERR_clear_error();
    if (set_up_verification(context, ctx, why) != DONE ||
        load_client_certificate(context, ctx, why) != DONE) {
        o->SSL_CTX_free(ctx);
        return FAILED;
    }
    if (context->loaded)
        o->SSL_CTX_free(context->loaded);
    context->loaded = ctx;
    context->has_certificate = context->connect->cert;
    return DONE;
}

/* Returns the configured path of `file`, which is CACERT, CERT or KEY, or NULL if there is none.
 * Without --key, the key is expected in the certificate's file. */
static const char *configured_path(const struct connect_options *connect, size_t file) {
    if (file == CACERT)
        return connect->insecure ? NULL : connect->cacert;
    return file == KEY && connect->key ? connect->key : connect->cert;
}

/* Stores the stat(2) of each TLS file in `stamps`, to detect later that a file has changed. Returns
 * true if one of the files is not a regular file. */
static bool stat_files(const struct connect_options *connect, struct stat stamps[TLS_FILES]) {
    bool irregular = false;

    for (size_t i = 0; i < TLS_FILES; i++) {
        const char *path = configured_path(connect, i);

        if (!path && i == CACERT && !connect->insecure)
            path = getenv("SSL_CERT_FILE");
        if (!path || stat(path, &stamps[i]) != 0)
            stamps[i] = (struct stat){.st_mode = S_IFREG};
        irregular = irregular || !S_ISREG(stamps[i].st_mode);
    }
    return irregular;
}

static bool files_are_unchanged(const struct stat old[TLS_FILES],
                                const struct stat now[TLS_FILES]) {
    for (size_t i = 0; i < TLS_FILES; i++) {
        bool written = old[i].st_size != now[i].st_size ||
                       old[i].st_ctim.tv_sec != now[i].st_ctim.tv_sec ||
                       old[i].st_ctim.tv_nsec != now[i].st_ctim.tv_nsec;

        if (old[i].st_dev != now[i].st_dev || old[i].st_ino != now[i].st_ino ||
            old[i].st_mode != now[i].st_mode || (written && S_ISREG(now[i].st_mode)))
            return false;
    }
    return true;
}

static enum outcome open_files(struct tls_context *context, struct error *why) {
    const struct connect_options *connect = context->connect;
    enum outcome outcome = DONE;

    if (connect->key && !connect->cert)
        return error_set(why, FAILED, EXIT_CONFIG,
                         "--key without --cert: name its certificate as well");
    for (size_t i = 0; i < TLS_FILES && outcome == DONE; i++)
        if (configured_path(connect, i))
            outcome = tls_file_open(&context->files[i], configured_path(connect, i), all_files,
                                    (size_t)(&context->files[i] - all_files), why);
    return outcome;
}

/* Reads those TLS files that are pipes until end of file. If `loop` is NULL, fails instead of
 * waiting for a pipe's writer. */
static enum outcome read_pipes(struct tls_file files[TLS_FILES], struct loop *loop,
                               int64_t deadline_ms, struct error *why) {
    struct pollfd watched[TLS_FILES] = {{.revents = 0}};

    for (;;) {
        const struct tls_file *late = NULL;

        for (size_t i = 0; i < TLS_FILES; i++) {
            enum outcome outcome = tls_file_read(&files[i], watched[i].revents, why);

            if (outcome == FAILED)
                return FAILED;
            late = late || outcome == DONE ? late : &files[i];
            watched[i] = (struct pollfd){.fd = files[i].from, .events = POLLIN};
        }
        if (!late)
            return DONE;
        if (!loop || loop_wait(loop, watched, TLS_FILES, deadline_ms) != WAKE_READY)
            return tls_file_error(late, "its writer did not finish in time: check that program",
                                  why);
    }
}

static void close_files(const struct tls_context *context) {
    for (size_t i = 0; context->files && i < TLS_FILES; i++)
        tls_file_close(&context->files[i]);
}

/* Reads and loads the TLS files. `stamps` is the result of stat_files() just before. After DONE
 * with a `loop`, the in-memory copies of pipes stay open, because the next context may use the same
 * pipe. */
static enum outcome load_tls_files(const struct connect_options *connect,
                                   const struct stat stamps[TLS_FILES], struct loop *loop,
                                   int64_t deadline_ms, struct error *why) {
    struct tls_context *context = &contexts[connect->tls_set];
    bool done;

    context->connect = connect;
    context->files = &all_files[(size_t)connect->tls_set * TLS_FILES];
    tls_file_init(&context->files[CACERT], "CA certificate");
    tls_file_init(&context->files[CERT], "certificate");
    tls_file_init(&context->files[KEY], "key");
    done = (context->loaded || openssl_load(&context->ssl, why) == DONE) &&
           open_files(context, why) == DONE &&
           read_pipes(context->files, loop, deadline_ms, why) == DONE &&
           build_ssl_ctx(context, why) == DONE;
    if (!done || !loop)
        close_files(context);
    if (done)
        memcpy(context->stamps, stamps, sizeof context->stamps);
    return done ? DONE : FAILED;
}

static void await_context_files(const struct connect_options *connect, struct loop *loop,
                                int64_t deadline_ms) {
    struct tls_context *context = &contexts[connect->tls_set];
    struct stat stamps[TLS_FILES];

    if (!context->connect && stat_files(connect, stamps))
        load_tls_files(connect, stamps, loop, deadline_ms, &context->pipe_error);
}

void tls_files_await(const struct connect_options *connect, struct loop *loop,
                     int64_t deadline_ms) {
    if (!connect->quorum)
        await_context_files(connect, loop, deadline_ms);
    for (unsigned i = 0; connect->quorum && i < connect->quorum->member_count; i++)
        if (connect->quorum->members[i].tls)
            await_context_files(&connect->members[i], loop, deadline_ms);
    for (size_t i = 0; i < ADDRESS_MEMBERS; i++)
        close_files(&contexts[i]);
}

enum outcome tls_files_load(const struct connect_options *connect, struct error *why) {
    const struct tls_context *context = tls_context(connect);
    struct stat stamps[TLS_FILES];
    struct error fault;

    if (*context->pipe_error.text) {
        *why = context->pipe_error;
        return FAILED;
    }
    stat_files(connect, stamps);
    if (!context->loaded)
        return load_tls_files(connect, stamps, NULL, 0, why);
    if (files_are_unchanged(context->stamps, stamps) ||
        (context->has_certificate && !connect->cert))
        return DONE;
    if (load_tls_files(connect, stamps, NULL, 0, &fault) != DONE)
        connect_log(connect, "%s: using what was read before", fault.text);
    return DONE;
}
