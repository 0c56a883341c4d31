/* SPDX-License-Identifier: Apache-2.0 */
/* The state of one compaction step, shared by compact.c, compact_mark.c, compact_discard.c,
 * compact_clear.c and compact_sweep.c. */
#ifndef MSY_REPLICA_COMPACT_STEP_H
#define MSY_REPLICA_COMPACT_STEP_H

#include "log/log.h"
#include "replica/compact_liveness.h"
#include "replica/machine.h"

/* A step consults its limiter after this many ops of a change. */
enum { MSY_COMPACT_SLICE_OPS = 256 };

/* Progress within a change that takes several steps. Losing it only repeats work. */
struct msy_compact_slice {
    uint32_t collection; /* The watermark that is passing the change. */
    uint32_t next;       /* The next op whose references become dead marks. */
    uint32_t cleared;    /* The next op to look up in the index of CLEAR ops. */
    bool incomplete;     /* True if an earlier op could not be processed completely. */
};

/* Memory that is kept between the steps of one run. */
struct msy_compaction {
    struct msy_alloc *alloc;
    struct msy_liveness *liveness;
    uint64_t lsn;             /* LSN of `change`, or 0. */
    struct msy_change change; /* The change that is being processed. */
    struct msy_buf bytes;     /* Copy of its bytes, because a store write invalidates borrowed
                                 bytes. */
    struct msy_tip tip;
    struct msy_compact_slice slice;
    struct msy_change other;          /* Scratch: a change that is about to be discarded. */
    struct msy_change_header header;  /* Scratch. */
    struct msy_change_header scratch; /* Scratch. */
    struct msy_vector vector;         /* Scratch: the payload of a CLEAR op. */
    struct msy_pinned pinned;         /* Scratch. */
    struct msy_leaf leaf;             /* Scratch. */
};

struct msy_compact_step {
    struct msy_replica *replica;
    struct msy_space_state *space;
    struct msy_compaction *own;
    struct msy_replica_limiter *limiter;
    uint32_t collection; /* The collection whose watermark advances. */
    bool divided;        /* True if the space has several watermarks. */
    struct msy_watermark watermark;
    uint64_t end; /* LSN at which the watermark should stop. */
    struct msy_sweep_progress sweep;
    uint32_t discarded, trimmed;
    uint32_t ops, ops_max; /* Work done and allowed, in ops. */
    bool enough;           /* True if the step must end. */
};

/* Accounts for `ops` units of work. Returns true if the step must end. */
static inline bool msy_compact_enough(struct msy_compact_step *at, uint32_t ops)
{
    at->ops += ops;
    at->enough = at->enough || at->ops >= at->ops_max ||
                 (at->limiter != NULL && at->limiter->enough(at->limiter));
    return at->enough;
}

#endif
