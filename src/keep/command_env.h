/* command_env.h - the environment of a command that runs under a lock: VLOCK_NAME, VLOCK_TOKEN,
 * VLOCK_TTL, VLOCK_FENCE, VLOCK_HELD (enclosing.h), and the settings of the store, wherever they
 * come from, so that a vlock in the command finds the same lock. All of them are set in this
 * process. */
#ifndef VLOCK_KEEP_COMMAND_ENV_H
#define VLOCK_KEEP_COMMAND_ENV_H

#include <stdbool.h>
#include <stdint.h>

#include "base/outcome.h"
#include "conf/settings.h"
#include "lock/set.h"

/* Before the lock is acquired: sets all variables but those of command_env_grant(). `address` and
 * `scope` are those of the store. `ttl_ms` is the lock's time to live, or TTL_NONE. `borrowed`: the
 * lock belongs to a command around this one, and so does VLOCK_TTL, which is removed if it is
 * another lock's. Returns FAILED/71. */
enum outcome command_env_prepare(const struct options *options, const struct address *address,
                                 const struct url_scope *scope, const char *name, const char *token,
                                 int64_t ttl_ms, bool borrowed, struct error *why);

/* Replaces the token and the time to live with those of an adopted lock. Returns FAILED/71. */
enum outcome command_env_adopt(const char *name, const char *token, int64_t ttl_ms,
                               struct error *why);

/* After the locks were acquired: sets VLOCK_FENCE and, with --slots, VLOCK_SLOT to those of the
 * first. Adds all to VLOCK_HELD, unless they are `borrowed`. `listed`: they were named with -l, so
 * it sets VLOCK_FENCES and, with --slots, VLOCK_SLOTS. For a pool it sets VLOCK_TOKEN and
 * VLOCK_FENCE to those of set_lead(), and adds its slots to VLOCK_SLOTS. `lent_slots` is VLOCK_SLOT
 * unless it is empty. Returns FAILED/71. */
enum outcome command_env_grant(const struct lock_set *locks, bool listed, bool borrowed,
                               const char *lent_slots, struct error *why);

#endif
