/* deadline.c - computes the deadlines of requests from -w. See deadline.h. */
#include "acquire/deadline.h"

#include "base/clock.h"
#include "lock/lock_fsm.h"

int64_t deadline_after(int64_t wait_ms) {
    return wait_ms ? clock_after(clock_now_ms(), wait_ms) : 0;
}

bool deadline_can_wait(int64_t deadline_ms) {
    enum { MIN_WAIT_MS = 50 };

    return deadline_ms > clock_now_ms() + MIN_WAIT_MS;
}

int64_t deadline_for_request(int64_t deadline_ms, const struct connect_options *connect,
                             struct request *request) {
    store_set_will_wait(request, deadline_ms != 0);
    request->retry.patient = deadline_ms != CLOCK_NEVER && deadline_can_wait(deadline_ms);
    return request->retry.patient ? clock_after(deadline_ms, FSM_GRACE_MS)
                                  : deadline_for_release_or_withdrawal(deadline_ms, connect);
}

int64_t deadline_for_release_or_withdrawal(int64_t deadline_ms,
                                           const struct connect_options *connect) {
    int64_t late_ms = clock_now_ms() + DEADLINE_LATE_MS, max_ms = connect_deadline_ms(connect);

    return deadline_ms ? clock_earlier(deadline_ms > late_ms ? deadline_ms : late_ms, max_ms)
                       : max_ms;
}
