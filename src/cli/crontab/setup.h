/* setup.h - determines how a cron job will find vlock and its store.
 *
 * A job has a short PATH, a different working directory, and none of the caller's environment
 * variables. BusyBox's cron does not even pass on the variables set in the crontab. A job without a
 * configured store uses local:, so every host would run it. The store must therefore be named in a
 * configuration file or on the job's line. */
#ifndef VLOCK_CLI_CRONTAB_SETUP_H
#define VLOCK_CLI_CRONTAB_SETUP_H

#include <stdbool.h>

#include "base/message.h"
#include "base/username.h"
#include "cli/crontab/convert.h"
#include "conf/address/address.h"
#include "conf/options/options.h"

struct crontab_setup {
    struct crontab_params params; /* the caller sets the fields that are not about the store */
    char display_url[ADDRESS_URL_BYTES]; /* the store's address, for messages */
    bool is_local, has_prefix;
    char *vlock, *store, owner[USERNAME_BYTES]; /* used only by setup.c */
};

/* Determines the path of vlock and the store options to write into the converted lines, without
 * contacting the store. *setup must be zeroed. Removes the variables of vlock's settings from the
 * environment, and warns about those that the jobs will lack. FAILED/78 if no store is configured,
 * or if an option cannot be written in a crontab. FAILED/64 for an invalid option. */
enum outcome crontab_setup_find_vlock_and_store(struct crontab_setup *setup,
                                                const struct options *given,
                                                const struct messages *messages, struct error *why);

/* Frees *setup, also after a failure. */
void crontab_setup_free(struct crontab_setup *setup);

#endif
