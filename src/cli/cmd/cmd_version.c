/* cmd_version.c - vlock version, --version: prints the version. With -v, also prints the commit and
 * the library versions, for bug reports. */
#include <stdio.h>
#ifdef __GLIBC__
#include <gnu/libc-version.h>
#endif

#include "base/exits.h"
#include "base/message.h"
#include "cli/command.h"
#include "cli/print.h"
#include "lock/token.h"
#include "session/session.h"
#include "wire/tls/tls.h"
#include "wire/wire.h"

static void put_libc_version(FILE *to) {
#ifdef __GLIBC__
    fprintf(to, "libc     glibc %s\n", gnu_get_libc_version());
#else
    fputs("libc     musl\n", to);
#endif
}

/* Prints which OpenSSL library a TLS connection would use. */
static void put_tls_library(FILE *to) {
    char library[TLS_LIBRARY_BYTES];

    tls_describe_library(library);
    fprintf(to, "TLS      %s\n", library);
}

int cmd_version(const struct options *options, const struct startup_state *found) {
    struct messages messages = {0};
    struct error why = {0};
    struct print print;

    print_open_buffer(&print);
    if (print.to)
        fputs("vlock " VLOCK_VERSION "\n", print.to);
    if (print.to && options->verbose) {
        fputs("source   " VLOCK_COMMIT "\n", print.to);
        put_libc_version(print.to);
        fprintf(print.to, "hiredis  %d.%d.%d\n", HIREDIS_MAJOR, HIREDIS_MINOR, HIREDIS_PATCH);
        put_tls_library(print.to);
        fputs("tokens   " TOKEN_FORM "\n", print.to);
        fputs("session  protocol " SESSION_PROTOCOL "\n", print.to);
    }
    if (print_flush_to_stdout(&print, found, &why) != DONE)
        message_error(&messages, &why);
    return (int)why.status;
}
