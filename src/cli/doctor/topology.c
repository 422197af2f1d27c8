/* topology.c - finds the servers that keep the locks, in the same way as the store: through the
 * Sentinels, through a host of a cluster URL, or directly. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "cli/doctor/info.h"
#include "cli/doctor/sync_conn.h"
#include "lock/lock_poll.h"

/* doctor opens the store once for itself, and once for the second test client. */
enum { STORES = 2 };

/* Returns why d->server, a host of a +cluster URL, cannot be used to find the cluster; or NULL if
 * it can. */
static const char *why_unusable_as_cluster_entry(struct doctor *d) {
    static const char *const words[] = {"CLUSTER", "SLOTS", NULL};
    enum server_mode mode = sync_conn_mode(d->server->conn);
    struct error why;
    char *answer;
    bool empty;

    if (mode == MODE_STANDALONE || mode == MODE_SENTINEL)
        return "is in no cluster";
    empty = sync_conn_command(d->server->conn, words, d->deadline_ms, &answer, &why) == DONE &&
            !sync_conn_last_reply(d->server->conn)->elements;
    free(answer);
    return empty ? "knows no node that has a slot" : NULL;
}

/* A node that is loading may have the slot map from before a failover. Forgets the INFO of such a
 * node, because the connection moves on to another address. */
static bool is_loading(struct doctor *d) {
    bool loading;

    info_load(d);
    loading = info_is_loading(d);
    if (loading) {
        free(d->server->info);
        d->server->info = NULL;
    }
    return loading;
}

static void select_cluster_entry_node(struct doctor *d, const struct endpoint *seed) {
    doctor_reset_server_state(d, seed);
    address_of_server(d->url, seed, TRUST_SERVER_OR_URL, &d->server->address);
}

#define TRIES_ANOTHER_HOST "vlock must try another host of the URL first"

static bool is_skipped_by_store(enum outcome outcome, const struct error *why) {
    return outcome != STOPPED && (why->status == EXIT_UNREACHABLE || why->status == EXIT_REFUSED);
}

/* Returns DONE if the host `seed` knows the cluster, and LOST if it answers but does not, or is
 * loading. Tries each address of the host's name, and reports each address that vlock has to skip:
 * a refusal as an error, and any other cause as a warning. */
static enum outcome try_cluster_entry_node(struct doctor *d, const struct endpoint *seed,
                                           struct error *why) {
    int64_t since_ms = clock_now_ms();
    enum outcome outcome;

    select_cluster_entry_node(d, seed);
    do {
        const char *reason;

        outcome = doctor_ping(d, 1, why);
        if (outcome == DONE && (reason = why_unusable_as_cluster_entry(d)))
            outcome =
                error_set(why, LOST, EXIT_UNREACHABLE, "%s %s", d->server->address.display, reason);
        if (outcome == DONE && is_loading(d)) {
            outcome = error_set(why, LOST, EXIT_UNREACHABLE, IS_LOADING);
            doctor_warn_not_ready(d, CHECK_CLUSTER, d->server->address.display, IS_LOADING);
            continue;
        }
        if (outcome == DONE || !is_skipped_by_store(outcome, why))
            return outcome;
        if (why->status == EXIT_REFUSED) {
            doctor_report_connect_error(d, why);
            continue;
        }
        doctor_add_finding(d, CHECK_REACH, RESULT_WARN, "%s", why->text);
        doctor_advise(d, TRIES_ANOTHER_HOST,
                      "bring that node back into the cluster, or take it out of the URL");
    } while (sync_conn_switch_to_next_address(d->server->conn, since_ms));
    return outcome;
}

/* Connects to the first host of a +cluster URL that knows the cluster. If none does, connects to a
 * host that has at least answered, so that the checks can show what is wrong with it. If hosts had
 * to be skipped, extends doctor's deadline: each of its later connections to the cluster will wait
 * just as long for those hosts. */
static bool connect_to_cluster_entry_node(struct doctor *d) {
    const struct endpoint *answered = NULL;
    int64_t begun_ms = clock_now_ms();
    unsigned earlier = d->count;
    struct error why = {.status = EXIT_UNREACHABLE};

    for (unsigned i = 0; i < d->url->host_count; i++) {
        enum outcome outcome = try_cluster_entry_node(d, &d->url->hosts[i], &why);

        if (outcome == DONE && d->count > earlier)
            d->deadline_ms += (1 + STORES) * (clock_now_ms() - begun_ms);
        if (outcome == DONE) {
            doctor_downgrade_errors(d, earlier, TRIES_ANOTHER_HOST);
            d->missed_server = false;
            return true;
        }
        if (!is_skipped_by_store(outcome, &why))
            return doctor_report_connect_error(d, &why);
        answered = outcome == LOST ? &d->url->hosts[i] : answered;
    }
    if (d->missed_server) {             /* a host has refused us, and that error is reported */
        doctor_close_server(d->server); /* or the clean-up would try to log in again */
        return false;
    }
    if (!answered || answered == &d->url->hosts[d->url->host_count - 1])
        d->count--; /* an error takes the place of the last warning */
    if (!answered)
        return doctor_report_connect_error(d, &why);
    select_cluster_entry_node(d, answered);
    return doctor_connect_and_ping(d);
}

static bool connect_to_first_server(struct doctor *d) {
    if (d->url->topology == ADDRESS_SENTINEL)
        return doctor_check_sentinels(d);
    if (d->url->topology == ADDRESS_CLUSTER)
        return connect_to_cluster_entry_node(d);
    doctor_reset_server_state(d, NULL);
    d->server->address = *d->url;
    memset(d->server->address.password, 0, sizeof d->server->address.password);
    return doctor_connect_and_ping(d);
}

/* Returns true, with a finding, if the URL is for another kind of server. The finding is the
 * store's own error, because that names the right URL. */
static bool is_url_for_other_kind_of_server(struct doctor *d) {
    const struct address *url = d->url;
    const struct request peek = {.kind = REQ_PEEK, .retry.outlasts_lookup = true};
    enum server_mode mode = sync_conn_mode(d->server->conn);
    struct answer answer;
    struct error why;

    if (mode == MODE_CLUSTER && d->member) {
        doctor_add_finding(d, CHECK_ROLE, RESULT_FAIL, "the server is part of a cluster");
        d->last->status = EXIT_CONFIG;
        doctor_advise(d, "its keys may be on another node", STANDS_ALONE);
        return true;
    }
    if (mode != MODE_SENTINEL && !(mode == MODE_STANDALONE && url->topology == ADDRESS_CLUSTER) &&
        !(mode == MODE_CLUSTER && url->db))
        return false;
    if (lock_request_sync(d->lock, &d->ctx.loop, &peek, d->deadline_ms, &answer, &why) == DONE)
        return false;
    doctor_report_error(d, CHECK_ROLE, &why);
    return true;
}

/* Sets d->test_channel. In a cluster, the channel must have the same hash tag as the keys of the
 * test lock. */
static void set_test_channel_name(struct doctor *d) {
    char names[STORE_LEFTOVERS][STORE_LEFTOVER_BYTES];
    const char *tag;

    store_list_auxiliary_names(d->lock, NULL, names);
    tag = d->is_cluster ? strchr(names[0], '{') : NULL;
    snprintf(d->test_channel, sizeof d->test_channel, "vlock:bell:%s%.*s", d->name,
             tag ? (int)strcspn(tag, "}") + 1 : 0, tag ? tag : "");
}

bool doctor_find_servers(struct doctor *d) {
    if (!connect_to_first_server(d))
        return false;
    if (is_url_for_other_kind_of_server(d)) {
        doctor_report_server_reachable(d);
        return false;
    }
    d->is_cluster =
        d->url->topology == ADDRESS_CLUSTER || sync_conn_mode(d->lock_server.conn) == MODE_CLUSTER;
    set_test_channel_name(d);
    return d->is_cluster ? doctor_check_cluster(d) : doctor_report_server_reachable(d);
}
