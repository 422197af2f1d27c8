/* command_env.h - the environment of a command that runs under a lock: the variables of
 * inherited.h, and the settings of the store, so that a vlock in the command finds the same lock.
 * A login from a file or from options stays with its store: see conf/files/config.h. */
#ifndef VLOCK_INHERIT_COMMAND_ENV_H
#define VLOCK_INHERIT_COMMAND_ENV_H

#include "conf/settings.h"
#include "inherit/inherited.h"
#include "lock/set.h"

struct command_env {
    const struct options *options;
    const struct url_scope *scope; /* the store's address, and which settings apply to it */
    const char *prefix;
    const char *url;              /* the store, if only a token file names it; else NULL */
    const struct lock_set *locks; /* the held locks; VLOCK_NAME is that of set_lead_member() */
    const struct inherited *run;  /* the enclosing run that owns these locks, or NULL */
    const char *lent_slots;       /* if not empty, the value for VLOCK_SLOT */
    bool is_unheld;               /* --overlap: the lock was released before the command started */
    unsigned traits;              /* bits of enum run_trait, which are added to those of `run` */
    const char *digest;           /* tells a nested run which options this one has; may be empty */
    bool may_release_early;       /* with `run`: see struct step */
};

/* Sets these variables in this process, for the command to inherit. Returns FAILED/71 on
 * failure. */
enum outcome command_env_write(const struct command_env *env, struct error *why);

#endif
