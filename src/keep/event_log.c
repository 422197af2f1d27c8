/* event_log.c - writes the lines of --log. */
#include "keep/event_log.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/json.h"
#include "base/output.h"
#include "base/username.h"
#include "lock/report.h"
#include "tokenfile/tokenfile.h"

enum { PATIENCE_MS = 1000 };

void log_entry_of_lock(struct log_entry *entry, const struct lock *lock) {
    entry->name = lock->name;
    entry->key = lock->at ? lock->at->key : NULL;
    entry->token = lock->token;
    entry->ttl_ms = lock->ttl_ms;
    entry->life = &lock->life;
    entry->fence = lock->fence;
    entry->limit = lock->limit ? lock->limit : 1;
    entry->slot = lock->slot;
}

const char *log_outcome(enum outcome outcome, int status) {
    if (outcome == HELD)
        return "busy";
    if (outcome == STOPPED)
        return "stopped";
    switch (status) {
    case EXIT_DONE:
        return "done";
    case EXIT_NOT_OWNED:
        return "lost";
    case EXIT_UNREACHABLE:
        return "unreachable";
    case EXIT_PROTOCOL:
    case EXIT_REFUSED:
        return "refused";
    default:
        return status > EXIT_SIGNAL_BASE ? "stopped" : "not-started";
    }
}

int64_t log_held_ms(uint64_t fence) {
    int64_t held_ms = clock_wall_ms() - (int64_t)(fence / 1000);

    return !fence ? -1 : held_ms < 0 ? 0 : held_ms; /* the clocks of two hosts differ */
}

/* ---- the file ---- */

/* Returns true if `path` is a symbolic link that may be followed. One that another user has made
 * could lead anywhere. */
static bool is_trusted_link(const char *path) {
    struct stat link;

    return lstat(path, &link) == 0 && (link.st_uid == 0 || link.st_uid == geteuid());
}

static int open_log(const char *path) {
    const int flags = O_WRONLY | O_APPEND | O_CREAT | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;
    int fd = open(path, flags | O_NOFOLLOW, 0666);

    if (fd >= 0 || errno != ELOOP)
        return fd;
    if (is_trusted_link(path))
        return open(path, flags, 0666);
    errno = ELOOP;
    return -1;
}

static bool append_to_path(const struct event_log *log, const char *line, size_t length) {
    int fd = open_log(log->path), reason;
    struct stat status;
    bool done;

    if (fd < 0)
        return false;
    if (log->mode && fstat(fd, &status) == 0 && S_ISREG(status.st_mode) && status.st_size == 0)
        (void)!fchmod(fd, log->mode);
    done = file_append(fd, line, length);
    reason = errno;
    close(fd);
    errno = reason;
    return done;
}

/* ---- a descriptor of the caller ---- */

/* Returns the descriptor that has this name in /dev or /proc; -1 if there is none. */
static int descriptor_named(const char *path) {
    if (strcmp(path, "/dev/stdout") == 0)
        return STDOUT_FILENO;
    if (strcmp(path, "/dev/stderr") == 0)
        return STDERR_FILENO;
    return *path == '/' ? tokenfile_descriptor(path) : -1;
}

/* Returns the descriptor that the lines go to; -1 if the log is a file to open. Images of
 * containers often have a link to /dev/stdout in place of a log file. */
static int descriptor_of(const struct event_log *log) {
    int fd = strcmp(log->path, "-") == 0 ? STDOUT_FILENO : descriptor_named(log->path);
    char target[FILE_FD_PATH_BYTES] = "";

    if (fd < 0 && readlink(log->path, target, sizeof target - 1) > 0 && is_trusted_link(log->path))
        fd = descriptor_named(target);
    return fd == STDOUT_FILENO && log->stdout_taken ? STDERR_FILENO : fd;
}

/* Any other descriptor is vlock's own: the connection to the server, or the file of a lock. */
static bool is_callers(int fd) {
    int flags = fcntl(fd, F_GETFD);

    errno = EBADF;
    return flags >= 0 && !(flags & FD_CLOEXEC);
}

static bool append(const struct event_log *log, const char *line, size_t length) {
    int fd = log->kept ? log->kept : descriptor_of(log);
    struct stat status;

    if (fd < 0)
        return append_to_path(log, line, length);
    if ((!log->kept && !is_callers(fd)) || fstat(fd, &status) != 0)
        return false;
    if (!S_ISREG(status.st_mode))
        return output_line(fd, line, length, log->hurried ? 0 : PATIENCE_MS);
    return lseek(fd, 0, SEEK_END) >= 0 && file_append(fd, line, length);
}

static bool has_reader(int fd, const struct stat *file) {
    return S_ISFIFO(file->st_mode) || S_ISSOCK(file->st_mode) || isatty(fd);
}

/* Returns true if `process` has `file` open for writing, as its descriptor `fd`. */
static bool writes_to(pid_t process, int fd, const struct stat *file) {
    struct stat link, its;
    char path[64];

    snprintf(path, sizeof path, "/proc/%ld/fd/%d", (long)process, fd);
    return lstat(path, &link) == 0 && link.st_mode & S_IWUSR && stat(path, &its) == 0 &&
           its.st_dev == file->st_dev && its.st_ino == file->st_ino;
}

/* A reader waits until all writers have closed a pipe, a socket or a terminal. If `process` is one
 * of them, the reader waits that long anyway. If it is not, it may be the reader itself, as in
 * x=$(vlock acquire --keep-alive=$$ ...), and both would wait for ever. */
bool event_log_keep(struct event_log *log, pid_t process) {
    int fd = log->path ? descriptor_of(log) : -1, copy = -1;
    struct stat file;

    if (fd < 0)
        return true;
    if (is_callers(fd) && fstat(fd, &file) == 0 &&
        (!has_reader(fd, &file) || writes_to(process, fd, &file) ||
         writes_to(process, STDOUT_FILENO, &file) || writes_to(process, STDERR_FILENO, &file)))
        copy = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    if (copy < 0)
        log->path = NULL;
    else
        log->kept = copy;
    return copy >= 0;
}

/* ---- the line ---- */

static struct json_member text_member(const char *name, const char *value) {
    return (struct json_member){.name = name, .text = value};
}

/* `none` stands for null. */
static struct json_member number_member(const char *name, int64_t value, int64_t none) {
    return (struct json_member){.name = name, .is_number = value != none, .number = value};
}

/* A lock that is reserved for others has no holder. */
static struct json_member holder_member(char text[REPORT_HELD_BYTES], const struct answer *answer) {
    bool known = answer && answer->ttl_ms && !answer->kept;

    return (struct json_member){.name = "holder",
                                .object = known ? report_holder_for_log(text, answer) : NULL};
}

static void write_members(const struct event_log *log, const struct json_member *members) {
    char usual[1024], *longer = NULL, *line = usual;
    size_t size = sizeof usual, length = 0;

    while (line && !(length = json_line(line, size, members))) {
        free(longer);
        size *= 4;
        line = longer = malloc(size);
    }
    if ((!line || !append(log, line, length)) && log->messages)
        message_warning(log->messages, "cannot write to the log '%s': %s", log->path,
                        strerror(errno));
    free(longer);
}

static void write_entry(const struct event_log *log, const struct log_entry *entry,
                        const struct token_holder *holder, const char *user) {
    const struct life *life = entry->ttl_ms == TTL_NONE ? NULL : entry->life;
    char now[REPORT_INSTANT_BYTES], other[REPORT_HELD_BYTES];
    const struct json_member members[] = {
        number_member("version", 1, 0),
        text_member("at", report_instant_text(now, clock_wall_ms())),
        text_member("event", entry->event),
        text_member("name", entry->name),
        text_member("key", entry->key),
        text_member("store", log->store),
        text_member("host", holder->host),
        number_member("pid", holder->pid, 0),
        text_member("user", user),
        text_member("note", *holder->note ? holder->note : NULL),
        number_member("status", entry->status, -1),
        text_member("outcome", entry->outcome),
        number_member("wait_ms", entry->wait_ms, -1),
        number_member("place", entry->place, 0),
        number_member("hold_ms", entry->hold_ms, -1),
        number_member("ttl_ms", entry->ttl_ms == TTL_NONE ? 0 : entry->ttl_ms, 0),
        number_member("renewals", life ? (int64_t)life->renewals : -1, -1),
        number_member("renewal_failures", life ? (int64_t)life->renewal_failures : -1, -1),
        number_member("least_left_ms", life && life->has_least ? life->least_left_ms : -1, -1),
        number_member("fence", (int64_t)entry->fence, 0),
        number_member("limit", entry->limit == LIMIT_NONE ? 0 : entry->limit, 0),
        number_member("slot", entry->slot, 0),
        text_member("command", entry->command),
        holder_member(other, entry->held_by),
        number_member("serial", entry->serial ? (int64_t)*entry->serial : -1, -1),
        number_member("greater_serial",
                      entry->greater_serial ? (int64_t)*entry->greater_serial : -1, -1),
        text_member("slots", entry->slots),
        number_member("reclaims", life ? (int64_t)life->reclaims : -1, -1),
        {.name = NULL},
    };

    write_members(log, members);
}

void event_log_write(const struct event_log *log, const struct log_entry *entry) {
    struct token_holder holder = {0};
    char user[USERNAME_BYTES];

    if (!log->path)
        return;
    if (entry->holder) {
        holder = *entry->holder;
    } else if (!entry->token || !token_read(entry->token, &holder)) {
        holder.pid = (long)getpid(); /* a token that the user has chosen does not tell */
        token_host(holder.host);
    }
    user_name(user, sizeof user);
    write_entry(log, entry, &holder, user);
}

void event_log_of_lock(const struct event_log *log, const char *event, int status,
                       const struct lock *lock) {
    struct log_entry entry = {.event = event,
                              .status = status,
                              .outcome = log_outcome(DONE, status),
                              .wait_ms = -1,
                              .hold_ms = log_held_ms(lock->fence)};

    if (!log->path)
        return;
    log_entry_of_lock(&entry, lock);
    event_log_write(log, &entry);
}
