/* SPDX-License-Identifier: Apache-2.0 */
/* The state of one compaction step, shared by compact.c, compact_mark.c, compact_discard.c,
 * compact_clear.c and compact_sweep.c. */
#ifndef MSY_REPLICA_COMPACT_STEP_H
#define MSY_REPLICA_COMPACT_STEP_H

#include "log/log.h"
#include "replica/compact_liveness.h"
#include "replica/compact_trim.h"
#include "replica/machine.h"
#include "replica/step_limit.h"
#include "state/state.h"
#include "wire/change_slice.h"

/* A step consults its limiter after this many ops of a change. */
enum { MSY_COMPACT_SLICE_OPS = 256 };

/* Progress within a change that takes several steps. Losing it only repeats work. */
struct msy_compact_slice {
    uint32_t collection; /* The watermark that is passing the change. */
    uint32_t next;       /* The next op whose references become dead marks. */
    uint32_t kill;       /* Its next reference. */
    uint32_t cleared;    /* The next op to look up in the index of CLEAR ops. */
    uint32_t searched;   /* The next op to check for being a counter op. */
    uint32_t link;       /* The op whose link is at offset `link_at` of `links`. */
    size_t link_at;
    struct msy_record_check check;
    struct msy_parsing parsing;
    bool parsed;
    bool incomplete; /* True if an earlier op could not be processed completely. */
};

/* Memory that is kept between the steps of one run. */
struct msy_compaction {
    struct msy_alloc *alloc;
    struct msy_liveness *liveness;
    uint64_t lsn;               /* LSN of `change`, or 0. */
    struct msy_change change;   /* The change that is being processed. */
    struct msy_buf bytes;       /* Copy of its bytes, because a store write invalidates borrowed
                                 bytes. */
    struct msy_buf links;       /* Before version 3, a copy of its record's trailer. */
    struct msy_pathlog history; /* See compact_counter.h. */
    struct msy_tip tip;
    struct msy_compact_slice slice;
    struct msy_trim_job *trim;     /* The unfinished trim of a large change, or NULL. Owned. */
    struct msy_pinned trim_pinned; /* The pins for which `trim` chooses its ops. */
    struct {                       /* The run that made the last step. */
        uint32_t space, collection;
        uint64_t ms;
        uint32_t waits; /* Steps of other runs that have yielded to it since. */
    } last;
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
    at->enough =
        at->enough || at->ops >= at->ops_max || msy_step_enough(at->limiter, at->replica->txn);
    return at->enough;
}

/* Call after op number `next` - 1 of a change. Returns true if the step must end. One op can take
 * milliseconds, if it is the first to supersede something in a large change. */
static inline bool msy_compact_enough_after(struct msy_compact_step *at, uint32_t next)
{
    const bool slice = next % MSY_COMPACT_SLICE_OPS == 0;
    return (msy_liveness_has_read_much(at->own->liveness) || slice) &&
           msy_compact_enough(at, slice ? MSY_COMPACT_SLICE_OPS : 0);
}

#endif
