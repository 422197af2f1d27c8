/* note.h - the note in a token: the text that other users see next to the lock's holder.
 *
 * Without --note and VLOCK_NOTE, the default note is the URL of the CI job, else "USER: PROGRAM".
 * It never contains the program's arguments, which may be secret. The note of `run --hold-for` ends
 * with "--hold-for DUR". This suffix is a stored format and must not change: other clients
 * recognize by it that a lock outlives its command and is not stale. */
#ifndef VLOCK_LOCK_NOTE_H
#define VLOCK_LOCK_NOTE_H

#include <stdint.h>

#include "lock/token.h"

/* The note of `vlock pause` while it waits for the lock. This is a stored format. */
#define NOTE_OF_WAITING_PAUSE "vlock pause"

/* A warning. %s is the option that names a token. */
#define NOTE_NEEDS_TOKEN                                                                           \
    "--note has no effect with %s, because a note is a part of the token that vlock makes: leave " \
    "out one of them"

/* Turns any text into a valid note, so that a bad note never fails a job: truncates it at a
 * character boundary, and replaces each control character with a space. Returns `note`. */
const char *note_sanitize(char note[NOTE_MAX_BYTES + 1], const char *text);

/* Writes the default note. `program` is the name of the program that runs, or empty. If it is NULL,
 * the name of the process `pid` is used. */
void note_make_default(char note[NOTE_MAX_BYTES + 1], const char *program, long pid);

/* Returns true if the note has one of the forms that note_make_default() writes. */
bool note_looks_default(const char *note);

/* Writes the note for people, with the user before it: "alice: testing a branch". A default note
 * begins with the user already. Each of the two may be empty. Returns `text`. */
enum { NOTE_WITH_USER_BYTES = USERNAME_BYTES + 2 + NOTE_MAX_BYTES };
const char *note_with_user(char text[NOTE_WITH_USER_BYTES], const char *user, const char *note);

/* Adds "--hold-for DUR" to the note. If there is no room, this replaces the note's end. */
void note_add_hold_for(char note[NOTE_MAX_BYTES + 1], int64_t hold_for_ms);

/* Returns the DUR of the note's "--hold-for DUR" in ms; 0 if the note has none. */
int64_t note_parse_hold_for(const char *note);

#endif
