/* setup.h - how a job of cron finds vlock and its store.
 *
 * A job has a short PATH, another directory, and none of the caller's variables. BusyBox's cron
 * does not even pass on those of the crontab. A job that finds no store uses local:, so each host
 * would run it. Hence the store must be in a configuration file or on the job's line. */
#ifndef VLOCK_CLI_CRONTAB_SETUP_H
#define VLOCK_CLI_CRONTAB_SETUP_H

#include <stdbool.h>

#include "base/message.h"
#include "base/username.h"
#include "cli/crontab/convert.h"
#include "conf/address.h"
#include "conf/options.h"

struct crontab_setup {
    struct crontab_terms terms;    /* the caller adds those that are not about the store */
    char shown[ADDRESS_URL_BYTES]; /* the store, for people */
    bool is_local, has_prefix;
    char *vlock, *store, owner[USERNAME_BYTES]; /* private */
};

/* Fills *setup, which is all zero, and contacts no store. Removes the variables of the settings
 * from the environment, and warns of those that the jobs will miss. FAILED/78 if no store is
 * named, or if an option cannot stand in a crontab. FAILED/64 for a bad option. */
enum outcome crontab_setup_find(struct crontab_setup *setup, const struct options *given,
                                const struct messages *messages, struct error *why);

/* Frees *setup, also after a failure. */
void crontab_setup_end(struct crontab_setup *setup);

#endif
