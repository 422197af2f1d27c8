/* nodes.h - what the files of the route share, and no other layer needs. */
#ifndef VLOCK_STORE_VALKEY_ROUTE_NODES_H
#define VLOCK_STORE_VALKEY_ROUTE_NODES_H

#include <string.h>
#include <strings.h>

#include "store/valkey/route/route.h"

enum { MAP_AGAIN_MS = 1000 }; /* the minimum interval between two CLUSTER SLOTS */

static inline bool route_is_same_endpoint(const struct endpoint *one,
                                          const struct endpoint *other) {
    return strcasecmp(one->host, other->host) == 0 && strcmp(one->port, other->port) == 0;
}

static inline struct route_entry *route_entry_of(const struct route *route,
                                                 const struct node *node) {
    return &route->all[node->number - 1];
}

/* Gives a node without a connection the address that was announced. */
void route_set_address(struct route *route, struct node *node, const struct endpoint *announced,
                       enum address_trust trust);

/* Returns the node with the `announced` address, and creates it if necessary; NULL if out of
 * memory. A new node reuses the struct of a node that has left the cluster. */
struct node *route_find_or_add_node(struct route *route, const struct endpoint *announced,
                                    enum address_trust trust);

/* Returns true if the node has answered on its connection, and is still of use. */
bool route_is_responsive(const struct node *node);

/* Returns the node that is known for the slot, or NULL. */
struct node *route_slot_owner(const struct route *route, unsigned slot);
void route_set_slot_owner(struct route *route, struct node *node, unsigned slot);

/* Returns the node that has answered last, or else the one whose last failure is the oldest. */
struct node *route_choose_fallback_node(const struct route *route);

/* Removes the node from the slot table, as its slots may have moved. */
void route_forget_slots(struct route *route, struct node *node);

/* Sends CLUSTER SLOTS if it is due. Without a responsive node it is postponed, and needs no timer,
 * because the reply on a new connection ends the sleep anyway. */
void route_refresh_slot_map_if_due(struct route *route, struct pollset *pollset);

#endif
