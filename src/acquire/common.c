/* common.c - small helpers that the other files of src/acquire share. */
#include "acquire/internal.h"
#include "lock/holder.h"
#include "lock/lock_poll.h"

void acquisition_set_current_lock(struct acquisition *acq, struct lock *lock) {
    acq->lock = lock;
    acq->plan.messages->name = lock->name;
}

enum outcome acquisition_refuse(struct acquisition *acq, enum acquire_refusal kind) {
    acq->result.kind = kind;
    return HELD;
}

enum outcome acquisition_refuse_as_removed(struct acquisition *acq) {
    acquisition_set_current_lock(acq, acq->result.removed_from);
    acq->lost = NULL; /* no reason to begin again */
    acq->holder.declined.why = DECLINED_REMOVED;
    return acquisition_refuse(acq, REFUSAL_REMOVED);
}

enum outcome acquisition_record_refusal(struct acquisition *acq, enum acquire_refusal kind) {
    holder_subtract_elapsed_time(&acq->holder);
    return acquisition_refuse(acq, inherited_find_holder(acq->lock->name, acq->holder.holder)
                                       ? REFUSAL_DEADLOCK
                                       : kind);
}

enum outcome acquisition_send_request(struct acquisition *acq, struct request request,
                                      struct answer *out, struct error *why) {
    int64_t by_ms = deadline_for_request(acq->deadline_ms, acq->plan.connect, &request);

    return lock_request_sync(acq->plan.at, acq->plan.loop, &request, by_ms, out, why);
}
