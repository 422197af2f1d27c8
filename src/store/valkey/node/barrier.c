/* barrier.c - asks how many replicas have all writes that a connection has made.
 *
 * A barrier is two commands:
 *
 *     EVAL TOUCH 1 {NAME}:vlock:fence KEPT MAKE    for one of the locks; it must answer 1
 *     WAIT N MS
 *
 * WAIT covers only the last write of its own connection, and a script may have written nothing: for
 * example a resent acquire, or an acquire to which another client has handed the lock. TOUCH is a
 * dummy write that is replicated after all those earlier writes. Replies come in order, so every
 * YES that arrives before the reply to WAIT is from a script that ran before TOUCH. Therefore a
 * connection needs only one barrier at a time, which covers all answers that are deferred when it
 * ends.
 *
 * WAIT blocks all later commands on the connection. So its timeout is short, and the time spent in
 * it does not count towards the reply timeout. A longer wait watches the replicas' offsets in INFO,
 * which blocks nothing.
 */
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "store/valkey/node/node.h"
#include "wire/server_error.h"

/* The dummy write before WAIT: a PEXPIRE of the fence hash that never shortens its TTL, because the
 * hash may belong to a job whose next success is due in a year. PEXPIRE with the option GT would
 * write nothing in that case. With ARGV[2] = 1, a missing hash is created first. */
static const char touch_script[] =
    "local left = tonumber(redis.pcall('PTTL', KEYS[1])) or 0 "
    "if left == -2 and ARGV[2] == '1' then redis.pcall('HSET', KEYS[1], 'grants', 0) end "
    "return redis.pcall('PEXPIRE', KEYS[1], string.format('%.0f', math.max(ARGV[1] + 0, left)))";

void node_join_barrier(struct node *node, struct node_user *user) {
    user->next_deferred = node->deferred;
    user->deferred_at = &node->deferred;
    if (node->deferred)
        node->deferred->deferred_at = &user->next_deferred;
    node->deferred = user;
}

void node_leave_barrier(struct node_user *user) {
    if (!user->deferred_at)
        return;
    *user->deferred_at = user->next_deferred;
    if (user->next_deferred)
        user->next_deferred->deferred_at = user->deferred_at;
    user->deferred_at = NULL;
}

/* A missing hash is not created after an ASK redirection: it may still be on the source node. */
void node_send_barrier(struct node *node, const char *fence, bool asks, unsigned needed,
                       int64_t wait_ms) {
    bool makes = !asks && node_has_selected_database(node);
    char replicas[TEXT_DECIMAL_BYTES], ms[TEXT_DECIMAL_BYTES], kept[TEXT_DECIMAL_BYTES];
    const char *touch[] = {"EVAL", touch_script, "1", fence, kept, makes ? "1" : "0"};
    const char *asking[] = {"ASKING"}, *wait[] = {"WAIT", replicas, ms};

    text_format_decimal(replicas, needed);
    text_format_decimal(ms, (uint64_t)wait_ms);
    text_format_decimal(kept, (uint64_t)JOB_KEPT_MS);
    node_select_database(node, NULL, AUX_IGNORED);
    if (asks)
        node_send(node, NULL, AUX_IGNORED, 1, asking);
    node_send(node, NULL, AUX_BARRIER, 6, touch);
    node_send(node, NULL, AUX_BARRIER, 3, wait);
    connect_log(node->connect, "> PEXPIRE %s, WAIT %s %s", fence, replicas, ms);
    node->on.barrier = (struct barrier){.until_ms = clock_now_ms() + wait_ms};
}

/* Handles an error reply to WAIT or to the dummy write before it. A server that is demoted before
 * or during WAIT reports that with many different errors. So with --min-replicas, only a missing
 * command or permission is a permanent failure. Without that option, any error that does not
 * suggest a failover is permanent too, so that it does not stop a job. Returns true if the
 * connection does without barriers from now on. */
static bool on_error_reply(struct node *node, const char *command, const char *error) {
    enum server_fault fault = server_error_fault(error);
    struct barrier *barrier = &node->on.barrier;
    const char *shown = node->address->display;
    bool is_wait = strcmp(command, "WAIT") == 0;
    bool lasts =
        fault == FAULT_PERMANENT || fault == FAULT_NOT_SELECTED || fault == FAULT_NO_COMMAND;
    bool is_unexplained = fault == FAULT_UNKNOWN && !strstr(error, "with replica");
    int length = server_error_safe_length(error);

    connect_log(node->connect, "< %s: %.*s", command, length, error);
    if (barrier->lasts || (!lasts && !is_wait))
        return false;
    if (!node->connect->min_replicas && (lasts || is_unexplained)) {
        node->on.replicas.view.refuses_wait = true;
        return true;
    }
    barrier->failed = true;
    barrier->lasts = lasts;
    if (fault == FAULT_NO_COMMAND)
        error_set(&node->unacked, UNSURE, EXIT_PROTOCOL,
                  "%s refused %s, which --min-replicas needs: %.*s: set that option to 0", shown,
                  command, length, error);
    else if (lasts)
        server_error_set(&node->unacked, shown, command, error);
    else
        error_set_cause(&node->unacked, CAUSE_FEW_REPLICAS,
                        error_set(&node->unacked, UNSURE, EXIT_UNREACHABLE,
                                  "%s refused WAIT: %.*s: is it failing over?", shown, length,
                                  error));
    return false;
}

bool node_on_barrier_reply(struct node *node, const char *command, const redisReply *reply) {
    struct barrier *barrier = &node->on.barrier;
    long long number = reply->type == REDIS_REPLY_INTEGER ? reply->integer : -1;
    bool gives_up = reply->type == REDIS_REPLY_ERROR && on_error_reply(node, command, reply->str);

    if (strcmp(command, "WAIT") != 0) {
        barrier->wrote = number == 1;
        return gives_up;
    }
    connect_log(node->connect, "< WAIT: %lld", number);
    barrier->until_ms = 0;
    barrier->acknowledged = number > 0 ? (unsigned)clock_earlier(number, INT32_MAX) : 0;
    barrier->over = true;
    return gives_up;
}

struct node_user *node_next_after_barrier(struct node *node) {
    if (!node->deferred)
        node->on.barrier.over = false;
    return node->on.barrier.over ? node->deferred : NULL;
}
