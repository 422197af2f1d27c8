/* sentinel.h - a Sentinel client: asks the Sentinels of a +sentinel URL where the primary is.
 *
 * After a failover the old primary still calls itself the primary and accepts writes for seconds,
 * and then loses them all. Only the Sentinels can tell a client to disconnect from it. So this
 * client keeps a connection to each Sentinel of the URL, subscribed to +switch-master, and
 * reconnects if one breaks. It queries all of them at once and needs only a majority, so a dead or
 * frozen Sentinel delays nothing. choice.h has the rules. A host name with several
 * addresses counts as one Sentinel: the first address that answers. A Sentinel that names a primary
 * without a run id is also asked for the INFO of the replicas, which may prove that primary's
 * identity (identity_rule.h). No Sentinel is contacted that the URL does not list. If there are
 * such Sentinels, a listed one confirms a primary only while it hears enough of them.
 *
 * Nothing here sleeps. The caller drives this client from its event loop, like a wire:
 *
 *     sentinel_query()         before each new connection to the primary, and after READONLY
 *     sentinel_next()          returns the answer, and later each change of the primary
 *     sentinel_before_poll(), sentinel_after_poll()      around every sleep
 *
 * The Sentinels get the credentials in connect->sentinel, never those for the data server.
 */
#ifndef VLOCK_STORE_VALKEY_SENTINEL_SENTINEL_H
#define VLOCK_STORE_VALKEY_SENTINEL_SENTINEL_H

#include <stdbool.h>

#include "base/loop.h"
#include "base/outcome.h"
#include "conf/address/address.h"
#include "conf/connect.h"
#include "store/valkey/rules/replica_rule.h"
#include "store/valkey/sentinel/identity_rule.h"

struct sentinel;

/* Creates a Sentinel client without connecting. `url` and `connect` (the store's options) must
 * outlive it. Returns NULL if out of memory. */
struct sentinel *sentinel_new(const struct address *url, const struct connect_options *connect);

/* Closes the connections and frees `sentinel`, which may be NULL. */
void sentinel_free(struct sentinel *sentinel);

/* Asks where the primary is now. sentinel_next() reports one answer, at the latest after the
 * timeouts for a connection and a reply. Does nothing while that answer is outstanding. */
void sentinel_query(struct sentinel *sentinel);

/* Returns true if there is a result; call it until it returns false. *outcome is
 * - DONE: *primary is the answer to sentinel_query(), or, without a query, the primary that has
 *   replaced the one reported last.
 * - FAILED, only as the answer to sentinel_query(): status 69 without a majority, or during a
 *   failover; 77 if the Sentinels refuse the credentials or a command; 78 if they do not know the
 *   service, or are not Sentinels; other statuses as for WIRE_ENDED. */
bool sentinel_next(struct sentinel *sentinel, enum outcome *outcome, struct endpoint *primary,
                   struct error *why);

/* For how long after a restart of the primary a Sentinel may still report the old run id. It
 * refreshes the id every 10 s. */
enum { SENTINEL_STALE_MS = 12000 };

/* Returns the Sentinels' reports about the primary, which identity_check_primary() needs to verify
 * that a server is that primary. The result points into `sentinel`. */
struct service_facts sentinel_reports_for_identity_check(const struct sentinel *sentinel);

/* Notes that vlock uses the primary that was reported last, which has this replication id. */
void sentinel_record_used_primary(struct sentinel *sentinel,
                                  const char history[SENTINEL_RUN_BYTES]);

/* Queries the connected Sentinels again, to get newer reports for the check of the primary's
 * identity. */
void sentinel_refresh(struct sentinel *sentinel);

/* Returns false while the last sentinel_query() is under way, which includes a short wait for the
 * Sentinels that the majority did not need. Then sets *out to what they say about the primary that
 * was reported last. */
bool sentinel_finish_check(const struct sentinel *sentinel, struct sentinel_check *out);

/* Returns how many replicas the Sentinels know, including those that are down. From the second
 * query on, that leaves out backups, and replicas that have long been silent. */
unsigned sentinel_known_replicas(const struct sentinel *sentinel);

/* For doctor: returns how many of the replicas in the report of url->hosts[index] are only backups.
 * That is known from the second query on. */
unsigned sentinel_count_backups(const struct sentinel *sentinel, unsigned index);

/* For doctor: returns how many other Sentinels url->hosts[index] knows, but does not hear. That is
 * known from the second query on, and only if it knows more Sentinels than the URL lists. */
unsigned sentinel_count_unheard(const struct sentinel *sentinel, unsigned index);

/* Call it when sentinel_next() has named a primary. Returns true, once, if that primary has
 * replaced one that a Sentinel had named to this client. */
bool sentinel_take_failover(struct sentinel *sentinel);

/* For doctor: returns true while a reply from any Sentinel is pending. */
bool sentinel_is_busy(const struct sentinel *sentinel);

/* Returns wire_lookup_begun_ms() of a Sentinel that the query still waits for, or 0. */
int64_t sentinel_lookup_begun_ms(const struct sentinel *sentinel);

/* Returns how long the Sentinels may take to replace a primary that we cannot reach; 0 if no
 * Sentinel has answered. If they still reach the primary, this is only the time that they need to
 * notice a failure. */
int64_t sentinel_failover_time_ms(const struct sentinel *sentinel);

/* Explains in `why` why the Sentinels have not named a primary, for a caller that cannot wait any
 * longer. Always returns FAILED. */
enum outcome sentinel_explain_failure(const struct sentinel *sentinel, struct error *why);

/* Like wire_before_poll() and wire_after_poll(), for all Sentinel connections. */
void sentinel_before_poll(struct sentinel *sentinel, struct pollset *pollset);
void sentinel_after_poll(struct sentinel *sentinel, const struct pollset *pollset);

/* Closes the connections without sending anything, for example after fork(), and cancels a pending
 * query. Nothing more happens until the next sentinel_query(). */
void sentinel_drop(struct sentinel *sentinel);

/* Returns HOST:PORT of the Sentinel that named the primary reported last; "" before the first. */
const char *sentinel_source_name(const struct sentinel *sentinel);

/* For doctor: returns what the Sentinel url->hosts[index] has said. If that is SENTINEL_FAILED,
 * *why points to the reason. */
const struct sentinel_report *sentinel_report(const struct sentinel *sentinel, unsigned index,
                                              const struct error **why);

/* Returns true if a Sentinel has last said that it is replacing the current primary. */
bool sentinel_is_failing_over(const struct sentinel *sentinel);

#endif
