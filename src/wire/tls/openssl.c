/* openssl.c - loads the OpenSSL library and finds its functions. */
#include "wire/tls/openssl.h"

#include <dlfcn.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "wire/tls/tls.h"

#ifdef VLOCK_STATIC

/* The static build does not load the host's openssl.cnf. That file is for another OpenSSL, and may
 * name modules and policies that ours lacks. */
enum outcome openssl_load(struct openssl *out, struct error *why) {
    if (OPENSSL_init_ssl(OPENSSL_INIT_NO_LOAD_CONFIG, NULL) != 1)
        return error_set(why, FAILED, EXIT_SYSTEM, "cannot start TLS: out of memory");
#define X(function) out->function = function;
    OPENSSL_FUNCTIONS(X)
#undef X
    return DONE;
}

#define ORIGIN ", built in"

#else

#ifdef OPENSSL_SHLIB_VERSION
#define LIBSSL "libssl.so." OPENSSL_MSTR(OPENSSL_SHLIB_VERSION)
#else
#define LIBSSL "libssl.so." SHLIB_VERSION_NUMBER
#endif
#define ORIGIN      ""

static const struct {
    const char *name;
    size_t at;
} functions[] = {
#define X(function) {#function, offsetof(struct openssl, function)},
    OPENSSL_FUNCTIONS(X)
#undef X
};

enum outcome openssl_load(struct openssl *out, struct error *why) {
    void *handle = dlopen(LIBSSL, RTLD_NOW | RTLD_LOCAL);
    struct openssl found = {0};

    if (!handle)
        return error_set(why, FAILED, EXIT_SYSTEM, "cannot load %s: %s: install OpenSSL", LIBSSL,
                         dlerror());
    for (size_t i = 0; i < sizeof functions / sizeof *functions; i++) {
        void *symbol = dlsym(handle, functions[i].name);
        if (!symbol) {
            dlclose(handle);
            return error_set(why, FAILED, EXIT_SYSTEM, "%s has no '%s': its version is too old",
                             LIBSSL, functions[i].name);
        }
        /* ISO C does not cast an object pointer to a function pointer; in POSIX both are alike. */
        memcpy((char *)&found + functions[i].at, &symbol, sizeof symbol);
    }
    *out = found;
    return DONE;
}

#endif

void tls_describe_library(char text[TLS_LIBRARY_BYTES]) {
    static struct openssl openssl; /* clang-tidy does not see that openssl_load() fills it */
    struct error why;

    if (openssl_load(&openssl, &why) == DONE)
        snprintf(text, TLS_LIBRARY_BYTES, "%s" ORIGIN, openssl.OpenSSL_version(OPENSSL_VERSION));
    else
        snprintf(text, TLS_LIBRARY_BYTES, "%.*s", TLS_LIBRARY_BYTES - 1, why.text);
}
