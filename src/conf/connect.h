/* connect.h - how to connect to a store, and whom to tell about the connection. */
#ifndef VLOCK_CONF_CONNECT_H
#define VLOCK_CONF_CONNECT_H

#include <stdbool.h>
#include <stdint.h>

struct address;

/* From options, variables and files alike. A string is NULL if it was not given. */
struct connect_options {
    const char *user;
    const char *password;
    void (*renew_login)(void *arg); /* is called before each connection, and reads the password
                                       anew. NULL unless it comes from a file */
    void *renew_login_arg;
    const char *cacert, *cert, *key, *sni; /* TLS files and server name, as in redis-cli */
    const char *map;                       /* --map-address: see map.h */
    bool insecure;                         /* TLS without any verification */
    unsigned tls_set; /* 0; in a quorum, the first member that has the same files and `insecure` */
    int64_t connect_timeout_ms; /* for one connection, resolving the name included */
    int64_t reply_timeout_ms;   /* for one reply */
    bool
        awaits_server; /* the user has set connect_timeout_ms: for that long, every request is tried
                          again while the server refuses it for the moment, or is not there */
    int64_t restart_grace_ms; /* after a server's start, holders have so long to reclaim */
    bool is_member;           /* of a quorum, which has its own rules for a restart */
    unsigned min_replicas;    /* so many replicas must acknowledge a grant or a renewal; 0: none */
    struct connect_options *sentinel; /* for the connections to Sentinels: the same with their
                                               own login. NULL unless the URL is +sentinel */
    const struct address *quorum;     /* the URL if it is ADDRESS_QUORUM, else NULL */
    struct connect_options *members;  /* for each of its members, in their order: the same, but the
                                         login and the TLS settings of the member's URL win */
    /* Callbacks that report on the connection. Each may be NULL. None is ever given a token or a
     * password. */
    void (*wire_log)(void *arg, const char *line); /* the traffic with the server */
    void *wire_log_arg;
    void (*event)(void *arg, const char *line); /* "connected to STORE in 0.4 ms", "reconnected" */
    void *event_arg;
    void (*away)(void *arg, int64_t since_ms); /* see connect_away() */
    void *away_arg;
};

/* Call it after you have changed `connect`: gives connect->sentinel, if there is one, all but the
 * login and `away`. One Sentinel that does not answer is no outage. Does the like for the members
 * of a quorum, whose `away` is the quorum store's to set. */
void connect_changed(const struct connect_options *connect);

/* Returns the instant by which a request that begins now is answered or given up: one connection
 * and one reply from now (CLOCK_BOOTTIME). */
int64_t connect_deadline_ms(const struct connect_options *connect);

/* Passes a line about the traffic with the server to `wire_log`, if it is set. */
void connect_log(const struct connect_options *connect, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Tells `away`, if it is set, that the store does not answer and vlock tries again: a reply is
 * overdue, or an attempt to replace a missing or broken connection failed. Called for each such
 * attempt, with the instant of the first one (CLOCK_BOOTTIME). Called once with 0 when the store
 * answers again. */
void connect_away(const struct connect_options *connect, int64_t since_ms);

#endif
