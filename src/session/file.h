/* file.h - the token file of `acquire --token-file F`. It is written as by `vlock acquire`, and
 * removed when the lock is released. */
#ifndef VLOCK_SESSION_FILE_H
#define VLOCK_SESSION_FILE_H

#include "session/task.h"

/* Writes the temporary token file, if the task has --token-file. Call it before sending the acquire
 * to the store. Returns the errors of tokenfile_prepare(). */
enum outcome session_file_prepare(const struct session_settings *set, struct task *task,
                                  const char *token, struct error *why);

/* Renames the temporary token file into place, once the lock is held. See tokenfile_publish(). */
enum outcome session_file_publish(struct task *task, uint64_t fence, struct error *why);

/* Returns the token in the existing token file if, before replacing that file, we must ask the
 * store whether the token still holds the lock. Otherwise returns NULL. */
const char *session_file_unchecked_old_token(const struct task *task);

/* Call it with the store's reply on whether `token` holds the lock. If the acquire is checking the
 * token of an existing token file that it would replace, records the reply and returns true.
 * Otherwise returns false: the reply then belongs to the check for a deadlock with the enclosing
 * `vlock run`. */
bool session_file_record_if_old_token_reply(struct task *task, const char *token,
                                            enum outcome outcome);

/* Removes the temporary token file if it was not published. */
void session_file_discard(struct task *task);

/* Removes the token file at `path` ("": there is none) if it still has our token. */
void session_file_remove(const char *path, const char *token);

#endif
