/* guard_shared.c - the memory that FRONT, GUARD and the ear share: notes about signals, and lines
 * for stderr. Each ring has one writer and one reader. */
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/file.h"
#include "base/output.h"
#include "base/text.h"
#include "proc/guard_internal.h"

/* ---- notes, from one process to another ---- */

static bool same(const struct note *a, const struct note *b) {
    return a->signo == b->signo && a->sender == b->sender && a->terminal == b->terminal;
}

/* If the reader is just taking an equal note, it acts on that note after this call: no signal is
 * lost. */
void guard_put_note(struct notes *notes, const struct note *note) {
    unsigned put = notes->put, taken = notes->taken;

    for (unsigned i = taken; i != put; i++)
        if (same(&notes->note[i % NOTES], note)) {
            notes->note[i % NOTES].at_ms = note->at_ms;
            return;
        }
    if (put - taken >= NOTES) {
        atomic_fetch_or(&notes->lost, (uint64_t)1 << note->signo);
        return;
    }
    notes->note[put % NOTES] = *note;
    notes->put = put + 1;
}

bool guard_take_note(struct notes *notes, struct note *note) {
    unsigned taken = notes->taken;

    if (taken == notes->put)
        return false;
    *note = notes->note[taken % NOTES];
    notes->taken = taken + 1;
    return true;
}

uint64_t guard_take_lost(struct notes *notes) {
    return atomic_exchange(&notes->lost, 0);
}

/* ---- lines for stderr ---- */

/* Writes one line at a time, as GUARD has written them. If a line cannot be written in time, the
 * lines behind it are not waited for. */
static void speak(struct shared *shared, int patience_ms) {
    unsigned put = shared->put, taken = shared->taken;
    char line[PIPE_BUF];

    while (taken != put) {
        size_t length = 0;
        do
            line[length++] = shared->said[taken++ % SAID_BYTES];
        while (taken != put && length < sizeof line && line[length - 1] != '\n');
        if (!output_error(line, length, patience_ms))
            patience_ms = 0;
        shared->taken = taken;
    }
}

void guard_speak(struct shared *shared, int patience_ms) {
    if (shared->put != shared->taken)
        speak(shared, patience_ms);
}

/* ---- pending signals ---- */

/* A file_take_line: reads which signals are pending for the whole process. */
static bool take_pending(void *arg, const char *line) {
    static const char label[] = "ShdPnd:";
    unsigned long long *pending = arg;
    bool found = text_begins(line, label);

    if (found)
        *pending = strtoull(line + strlen(label), NULL, 16);
    return !found;
}

bool guard_waits_for(pid_t pid, unsigned signo) {
    unsigned long long pending = 0;
    char path[48];

    snprintf(path, sizeof path, "/proc/%ld/status", (long)pid);
    file_read_lines(AT_FDCWD, path, take_pending, &pending);
    return pending >> (signo - 1) & 1;
}
