/* exits.c - the machine-readable names of the exit statuses. */
#include "base/exits.h"

const char *exit_status_name(enum exit_status status) {
    switch (status) {
    case EXIT_DONE:
        return "done";
    case EXIT_NO:
        return "no";
    case EXIT_USAGE:
        return "usage";
    case EXIT_DATA:
        return "data";
    case EXIT_NO_TOKEN:
        return "no-token";
    case EXIT_UNREACHABLE:
        return "unreachable";
    case EXIT_BUG:
        return "bug";
    case EXIT_SYSTEM:
        return "system";
    case EXIT_CANNOT_WRITE:
        return "cannot-write";
    case EXIT_BUSY:
        return "busy";
    case EXIT_PROTOCOL:
        return "protocol";
    case EXIT_REFUSED:
        return "refused";
    case EXIT_CONFIG:
        return "config";
    case EXIT_NOT_OWNED:
        return "not-owned";
    case EXIT_TIMED_OUT:
        return "timed-out";
    case EXIT_CANNOT_EXECUTE:
        return "not-executable";
    case EXIT_NOT_FOUND:
        return "not-found";
    case EXIT_SIGNAL_BASE:
        break;
    }
    return "error";
}
