/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the progress of the sweep, which revisits the changes that the compaction watermark has
 * passed (replica/compact_sweep.h). */
#ifndef MSY_LOG_COMPACT_SWEEP_H
#define MSY_LOG_COMPACT_SWEEP_H

#include "log/schema.h"

enum { MSY_NAME_ROW_CLEAR = 35 }; /* The index of replica/compact_clear.c. */

enum msy_sweep_phase {
    MSY_SWEEP_IDLE = 0,
    MSY_SWEEP_CHANGES = 1, /* Visiting the changes. `key` is in the BY_ACTOR table. */
    MSY_SWEEP_CLEARS = 2,  /* Emptying the index of CLEAR ops. */
    MSY_SWEEP_LEAVES = 3   /* Deleting empty leaves. `key` is in the STATE table. */
};

enum msy_sweep_flag {
    MSY_SWEEP_HAS_CLEARS = 1,  /* The index of CLEAR ops is not empty. */
    MSY_SWEEP_HAS_LEAVES = 2,  /* Empty leaves may be left. */
    MSY_SWEEP_HAS_CHANGES = 4, /* Changes must be visited, or visited once more. */
    MSY_SWEEP_HAS_RUN = 8      /* A sweep has finished before. */
};

struct msy_sweep_progress {
    uint8_t phase, flags;
    uint64_t slots;        /* Fingerprint of the pin slots when the last sweep began. */
    uint64_t image_bytes;  /* Size of the held images when the last sweep began. */
    uint64_t began_ms;     /* Unix time at which the last sweep began. */
    uint64_t read_bytes;   /* Bytes that the last sweep read and could not discard. */
    uint64_t passed_bytes; /* Bytes that the watermarks have passed since then. */
    size_t key_len;
    uint8_t key[MSY_KEY_BYTES_MAX]; /* The phase continues at this key. */
};

/* Reads the progress, which is all zeros if the space was never compacted with a sweep. */
meshsync_status msy_sweep_progress_read(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_sweep_progress *progress);
meshsync_status msy_sweep_progress_write(struct msy_store_txn *txn, uint32_t space,
                                         const struct msy_sweep_progress *progress);

#endif
