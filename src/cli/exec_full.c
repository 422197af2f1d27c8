/* exec_full.c - decides whether this program serves for an address, and else becomes vlock-full. */
#include "cli/exec_full.h"

/* By this and the version the small program knows vlock-full. */
#define MARK "vlock-full, version"

#ifndef VLOCK_SIBLING

static const char mark[] __attribute__((used)) = MARK " " VLOCK_VERSION "\n";

enum outcome exec_full_if_needed(struct address *address, const struct child_found *found,
                                 struct error *why) {
    (void)address;
    (void)found;
    (void)why;
    return DONE;
}

enum full exec_full_find(char path[EXEC_FULL_PATH_BYTES], const char **fault) {
    *path = '\0';
    *fault = NULL;
    return FULL_NOT_NEEDED;
}

#else

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/env.h"
#include "base/file.h"
#include "base/text.h"
#include "wire/lookup.h"
#include "wire/names.h"

enum {
    ASK_MS = 100,
    FRESH_MS = 1000, /* how long a resolved address is used: enough for the first connection */
    OWN_BYTES = 4096,
    FILE_BYTES = 65536 /* a longer system file is left to vlock-full */
};

/* A system file, for names.h. */
struct file {
    char bytes[FILE_BYTES];
    const char *text; /* NULL: the file is missing, or we may not read it */
};

/* Reads the file. Returns false if the file cannot be judged: it is too long, or an error says
 * nothing about it. */
static bool read_file(const char *path, struct file *file) {
    ssize_t length = file_read_small(path, file->bytes, sizeof file->bytes);

    file->text = length < 0 ? NULL : file->bytes;
    if (length < 0)
        return errno == ENOENT || errno == ENOTDIR || errno == EACCES;
    return length < FILE_BYTES - 1 && !memchr(file->bytes, '\0', (size_t)length);
}

/* Returns true if the system's resolver would ask the name server that musl asks. Three variables,
 * and a daemon that answers in its place, change only what the system's resolver does, so there
 * must be none of them. */
static bool is_same_question(const char *host) {
    static struct file resolv;
    char own[256] = "";

    return !env_get("LOCALDOMAIN") && !env_get("RES_OPTIONS") && !env_get("HOSTALIASES") &&
           access("/var/run/nscd/socket", F_OK) != 0 && gethostname(own, sizeof own - 1) == 0 &&
           read_file("/etc/resolv.conf", &resolv) && names_same_question(host, resolv.text, own);
}

/* Uses the address that was found, if it is the only one. */
static bool take_single(struct address *address, const struct addrinfo *found) {
    const void *bytes;

    if (!found || found->ai_next)
        return false;
    bytes =
        found->ai_family == AF_INET
            ? (const void *)&((const struct sockaddr_in *)(const void *)found->ai_addr)->sin_addr
            : (const void *)&((const struct sockaddr_in6 *)(const void *)found->ai_addr)->sin6_addr;
    return inet_ntop(found->ai_family, bytes, address->resolved, sizeof address->resolved);
}

/* Asks the name server, which must answer soon. Signals still end vlock, as is their default. */
static bool ask(struct address *address) {
    struct lookup *lookup = lookup_start(address->host, address->port);
    struct addrinfo *found = NULL;
    struct pollfd answer = {.events = POLLIN};
    bool taken = false;

    if (!lookup)
        return false;
    answer.fd = lookup_fd(lookup);
    if (poll(&answer, 1, ASK_MS) == 1 &&
        lookup_take(lookup, address->shown, &found, NULL) == DONE) {
        taken = take_single(address, found);
        freeaddrinfo(found);
    }
    lookup_end(lookup);
    return taken;
}

static bool resolve(struct address *address) {
    static struct file nsswitch, hosts;

    if (!read_file("/etc/nsswitch.conf", &nsswitch) || !read_file("/etc/hosts", &hosts))
        return false;
    switch (names_in_files(address->host, nsswitch.text, hosts.text, address->resolved)) {
    case NAMES_FOUND:
        return true;
    case NAMES_ASK:
        return is_same_question(address->host) && ask(address);
    case NAMES_OTHER:
        break;
    }
    return false;
}

/* Returns true if this program can connect with nothing but /etc/hosts and a name server. */
static bool serves(struct address *address) {
    unsigned char bytes[16];

    if (address->kind != ADDRESS_TCP)
        return true;
    if (address->tls)
        return false;
    if (inet_pton(AF_INET, address->host, bytes) == 1 ||
        inet_pton(AF_INET6, address->host, bytes) == 1)
        return true;
    if (resolve(address)) {
        address->resolved_until_ms = clock_after(clock_now_ms(), FRESH_MS);
        return true;
    }
    *address->resolved = '\0';
    return strcmp(address->host, "localhost") == 0;
}

/* Finds the directory that this program is in. Returns 0 or errno. */
static int own_directory(char own[OWN_BYTES]) {
    ssize_t length = readlink("/proc/self/exe", own, OWN_BYTES - 1);
    char *slash;

    own[length > 0 ? length : 0] = '\0';
    slash = strrchr(own, '/');
    if (!slash)
        return length < 0 && errno != ENOENT ? errno : ESRCH; /* no /proc to look it up in */
    *slash = '\0';
    return 0;
}

/* Where vlock-full is, from the directory of this program: beside it in a build tree, else in the
 * directory of programs that others run. */
static const char *const places[] = {"vlock-full", VLOCK_SIBLING, NULL};

/* Returns true if only root, this user, or whoever installed this program could have written the
 * file. */
static bool is_trusted(const struct stat *status) {
    struct stat ours;

    return !(status->st_mode & S_IWOTH) &&
           (status->st_uid == 0 || status->st_uid == geteuid() ||
            (stat("/proc/self/exe", &ours) == 0 && status->st_uid == ours.st_uid));
}

/* Returns true if the file holds the mark of the vlock-full of this version. (In this program the
 * mark is in two parts, so it is not taken for vlock-full under that name.) */
static bool has_mark(int fd, const struct stat *status) {
    size_t size = (size_t)status->st_size;
    void *bytes = size ? mmap(NULL, size, PROT_READ, MAP_PRIVATE, fd, 0) : MAP_FAILED;
    char mark[64];
    bool found;

    if (bytes == MAP_FAILED)
        return false;
    snprintf(mark, sizeof mark, "%s %s\n", MARK, VLOCK_VERSION);
    found = memmem(bytes, size, mark, strlen(mark)) != NULL;
    munmap(bytes, size);
    return found;
}

/* Returns what speaks against running the file, in a few words; NULL: nothing. */
static const char *find_fault(const char *path) {
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    const char *fault = NULL;
    struct stat status;

    if (fd < 0 || fstat(fd, &status) != 0 || access(path, X_OK) != 0)
        fault = strerror(errno);
    else if (!is_trusted(&status))
        fault = "it belongs to another user, or anybody may write to it";
    else if (!has_mark(fd, &status))
        fault = "it is not that of vlock " VLOCK_VERSION;
    if (fd >= 0)
        close(fd);
    return fault;
}

enum full exec_full_find(char path[EXEC_FULL_PATH_BYTES], const char **fault) {
    char own[OWN_BYTES];

    *fault = NULL;
    if (own_directory(own) != 0)
        return FULL_MISSING;
    for (const char *const *place = places; *place; place++) {
        snprintf(path, EXEC_FULL_PATH_BYTES, "%s/%s", own, *place);
        if (access(path, F_OK) != 0)
            continue;
        *fault = find_fault(path);
        return *fault ? FULL_REFUSED : FULL_THERE;
    }
    return FULL_MISSING;
}

/* Becomes vlock-full, if there is one. Returns only if that fails. */
static enum outcome become_full(const struct child_found *found, bool tls, struct error *why) {
    char path[EXEC_FULL_PATH_BYTES];
    int reason = ENOENT;
    const char *fault;

    switch (exec_full_find(path, &fault)) {
    case FULL_REFUSED:
        return error_set(why, FAILED, EXIT_BUG,
                         "cannot run '%s', which %s needs: %s: install vlock completely", path,
                         tls ? "TLS" : "this host name", fault);
    case FULL_THERE:
        execv(path, found->title.argv);
        reason = errno;
        break;
    case FULL_MISSING:
    case FULL_NOT_NEEDED:
        break;
    }
    if (reason == ENOENT && !tls)
        return DONE;
    if (reason == ENOENT)
        return error_set(why, FAILED, EXIT_SYSTEM,
                         "TLS needs vlock-full, which is not installed: install vlock "
                         "completely");
    return error_set(why, FAILED, EXIT_SYSTEM,
                     "cannot run '%s', which %s needs: %s: install vlock completely", path,
                     tls ? "TLS" : "this host name", strerror(reason));
}

enum outcome exec_full_if_needed(struct address *address, const struct child_found *found,
                                 struct error *why) {
    enum outcome outcome;
    sigset_t mask;

    if (serves(address))
        return DONE;
    sigprocmask(SIG_BLOCK, NULL, &mask);
    child_found_restore(found, &mask);
    outcome = become_full(found, address->tls, why);
    child_found_retake();
    return outcome;
}

#endif
