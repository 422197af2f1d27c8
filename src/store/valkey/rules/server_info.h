/* server_info.h - parses the text of INFO, for the store and for doctor.
 *
 * Providers and proxies leave out fields, so each may be missing. An `info` of NULL has none. */
#ifndef VLOCK_STORE_VALKEY_RULES_SERVER_INFO_H
#define VLOCK_STORE_VALKEY_RULES_SERVER_INFO_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "conf/address/address.h"

/* Returns the value of the field `name`, which ends with its line, or NULL. */
const char *server_info_find(const char *info, const char *name);

/* Copies the value of a field. Returns false if it is missing, which gives "", or does not fit. */
bool server_info_copy(const char *info, const char *name, char *value, size_t size);

/* Returns true if the field has the value `wanted`, in any letter case. */
bool server_info_is(const char *info, const char *name, const char *wanted);

/* Both return false if INFO does not tell the server's role. */
bool server_info_is_primary(const char *info);
bool server_info_is_replica(const char *info);

/* A line "slaveN:ip=HOST,port=PORT,...". A backup and other readers of the replication stream have
 * such a line, too. */
struct listed_replica {
    bool has_address;
    struct endpoint address;
    bool can_take_over; /* it is a server that could replace the primary */
    bool in_full_sync;  /* it waits for its data, or receives it */
    int64_t offset;     /* what it has acknowledged; 0: nothing, or it is not online */
    int64_t silent_s;   /* for how long it has not done so; 0 if INFO does not tell */
};

/* Reads the next such line after *info, and moves *info there. Returns false if there is none. */
bool server_info_next_replica(const char **info, struct listed_replica *replica);

#endif
