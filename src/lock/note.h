/* note.h - the note of a token: what others see beside its holder.
 *
 * Without --note and VLOCK_NOTE, vlock makes the note up: the URL of the job in CI, else
 * "USER: PROGRAM". It never contains the program's arguments, which may be secret. The note of
 * `run --hold-for` ends with "--hold-for DUR". This mark is a stored format and must not change:
 * other vlocks, also older ones, tell by it that a lock outlives its command and is not stale. */
#ifndef VLOCK_LOCK_NOTE_H
#define VLOCK_LOCK_NOTE_H

#include <stdint.h>

#include "lock/token.h"

/* A warning. %s is the option that names a token. */
#define NOTE_NEEDS_TOKEN                                                                           \
    "--note has no effect with %s, because a note is a part of the token that vlock makes: leave " \
    "out one of them"

/* Makes a note of any text, so that no note stops a job: cuts it at the end of a character, and
 * turns each control character into a space. Returns `note`. */
const char *note_fit(char note[NOTE_MAX_BYTES + 1], const char *text);

/* Makes a note up. `program` is the name of what runs (base/script.h), or empty. If it is NULL, the
 * name of the process `pid` is used. */
void note_make(char note[NOTE_MAX_BYTES + 1], const char *program, long pid);

/* Returns true if the note has a form that note_make() gives. */
bool note_seems_made_up(const char *note);

/* Adds "--hold-for DUR" to the note. If there is no room, this replaces the note's end. */
void note_add_hold_for(char note[NOTE_MAX_BYTES + 1], int64_t hold_for_ms);

/* Returns the DUR of that "--hold-for" in ms; 0 if the note has none. */
int64_t note_hold_for(const char *note);

#endif
