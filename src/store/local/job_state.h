/* job_state.h - the job state in a lock file: the last result, why runs were skipped or declined,
 * and which --latest run is the newest.
 *
 * The job state is stored in each record slot (record.h), after the space for the longest record.
 * One write changes both, so a result is recorded atomically with the release of the lock, and
 * needs no extra disk space. It has two sections:
 *
 *     base       head; numbers, outcome, id; the names of the result and the latest waiter
 *     extension  four more names; head; numbers. It ends where the slot ends
 *     head       checksum (of the rest of its section), magic, the sequence number of its record
 *
 * A name is a token whose random part is zeroed (a redacted token). Numbers have a fixed size and
 * native byte order, and include the lengths of the names. If the names do not fit, their notes are
 * truncated, except in the two names of the result.
 *
 * A stored slot may lack either section, or have one from an earlier write. So for each section
 * we use the valid copy with the higher sequence number, from either slot. The extension repeats
 * some numbers of the base, so that we can detect which of its fields are stale if the base is
 * newer. Who holds the lock never depends on the job state. A section that is damaged or in an
 * unknown format is treated as absent. */
#ifndef VLOCK_STORE_LOCAL_JOB_STATE_H
#define VLOCK_STORE_LOCAL_JOB_STATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/local/doorbell.h"
#include "store/store.h"

enum { JOB_STATE_BYTES = 1736, JOB_STATE_BELLS = 4 };

/* A run with --latest: its rank (start time and serial), and its redacted token. */
struct ranked {
    struct rank rank; /* start_us 0: not known */
    char name[TOKEN_MAX_BYTES + 1];
};

struct job_state {
    bool exists; /* if false, all fields are zero, and nothing is written */
    /* The last result. `stale` and the fields from the once file (once_file.h) are not set here. */
    struct last_result history;
    /* how many of the lock's grants (record->grants) are covered by a recorded result, or ended
     * without running a command */
    uint64_t accounted;
    /* text_hash() of the request id of the last skip, so that it counts once */
    uint64_t last_skip_hash;
    uint64_t preempt_fence;   /* the fence of the last grant to a run with --preempt */
    uint64_t preempted_fence; /* the fence of the last grant that --preempt has stopped */
    uint64_t stopped_id;      /* text_hash() of the request id of the last stopped grant */
    uint64_t stopped_fence;   /* of the last stopped grant */
    /* the fence of a grant that is treated as having a result although none is stored, such as a
     * pause */
    uint64_t reported_fence;
    /* the fence of an expired grant whose holder must not be reported as dead, because REQ_FORGET
     * has cleared the history */
    uint64_t lapsed_fence;
    char latest_id[REQUEST_ID_BYTES + 1]; /* request id of the newest --latest waiter */
    /* the newest --latest waiter, and the last --latest run that got the lock */
    struct ranked waiter, granted;
    /* the FIFO names of --latest waiters, including superseded ones */
    char bells[JOB_STATE_BELLS][DOORBELL_NAME_BYTES + 1];
};

/* Copies `token` to `name` with its random part replaced by zeros, so that it is safe to store and
 * show. `name` is empty if `token` is NULL or not in vlock's own format. */
void job_state_redact_token(const char *token, char name[TOKEN_MAX_BYTES + 1]);

/* Records that the holder with `token`, granted at `since_ms`, ended without releasing the lock. */
void job_state_record_death(struct job_state *job_state, const char *token, int64_t since_ms);
void job_state_clear_death(struct job_state *job_state);

/* Returns the wall-clock time of the newest result, skip or death in the job state, or 0. */
int64_t job_state_last_event_ms(const struct job_state *job_state);

/* Serializes the job state into `to`, tagged with the sequence number of its record. */
void job_state_encode(char to[JOB_STATE_BYTES], const struct job_state *job_state,
                      uint64_t sequence);

/* Decodes the job state into *out, which must be zeroed. `both` has the job state bytes of the two
 * slots. Uses the newest valid copy that is not newer than the record's `sequence`. */
void job_state_decode(const char *const both[2], uint64_t sequence, struct job_state *out);

#endif
