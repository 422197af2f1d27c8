/* connect.c - reports on the connection through the callbacks of struct connect_options. */
#include "conf/connect.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "conf/address/address.h"

static const char *query_value_or(const struct address *url, enum option option,
                                  const char *common) {
    return address_query_value(url, option) ? address_query_value(url, option) : common;
}

/* Copies the common options to one quorum member. Settings in the member's own URL override the
 * common ones, because they are more specific. */
static void update_member_options(const struct connect_options *common, const struct address *url,
                                  struct connect_options *member) {
    const char *insecure = address_query_value(url, OPT_INSECURE);
    struct connect_options copy = *common;

    if (*url->user)
        copy.user = url->user;
    if (*url->password) {
        copy.password = url->password;
        copy.reload_login = NULL;
    }
    copy.cacert = query_value_or(url, OPT_CACERT, common->cacert);
    copy.cert = query_value_or(url, OPT_CERT, common->cert);
    copy.key =
        query_value_or(url, OPT_KEY, address_query_value(url, OPT_CERT) ? NULL : common->key);
    if (insecure || address_query_value(url, OPT_CACERT))
        copy.insecure = insecure && strcmp(insecure, "yes") == 0;
    copy.is_member = true;
    copy.quorum = NULL;
    copy.members = NULL;
    copy.on_outage = member->on_outage;
    copy.on_outage_arg = member->on_outage_arg;
    *member = copy;
}

static bool is_same_path(const char *one, const char *other) {
    return one && other ? strcmp(one, other) == 0 : one == other;
}

static bool has_same_tls(const struct connect_options *one, const struct connect_options *other) {
    return one->insecure == other->insecure && is_same_path(one->cacert, other->cacert) &&
           is_same_path(one->cert, other->cert) && is_same_path(one->key, other->key);
}

void connect_copy_to_sentinels_and_members(const struct connect_options *connect) {
    struct connect_options *sentinel = connect->sentinel, copy = *connect;

    for (unsigned i = 0; connect->quorum && i < connect->quorum->member_count; i++) {
        struct connect_options *member = &connect->members[i];

        update_member_options(connect, &connect->quorum->members[i], member);
        while (!has_same_tls(member, &connect->members[member->tls_set]))
            member->tls_set++;
    }
    if (!sentinel)
        return;
    copy.user = sentinel->user;
    copy.password = sentinel->password;
    copy.reload_login = sentinel->reload_login;
    copy.reload_login_arg = sentinel->reload_login_arg;
    copy.sentinel = NULL;
    copy.on_outage = NULL;
    *sentinel = copy;
}

int64_t connect_deadline_ms(const struct connect_options *connect) {
    return clock_after(clock_now_ms(), connect->connect_timeout_ms + connect->reply_timeout_ms);
}

void connect_log(const struct connect_options *connect, const char *format, ...) {
    char line[1024];
    va_list args;

    if (!connect->wire_log)
        return;
    va_start(args, format);
    vsnprintf(line, sizeof line, format, args);
    va_end(args);
    connect->wire_log(connect->wire_log_arg, line);
}

void connect_notify_outage(const struct connect_options *connect, int64_t since_ms) {
    if (connect->on_outage)
        connect->on_outage(connect->on_outage_arg, since_ms);
}
