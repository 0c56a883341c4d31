/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The changes that touched a path, or anything below it, newest first. Holds no transaction between
 * two steps: the log only grows, so the place in it is enough.
 */
#ifndef MSY_STATE_KEY_HISTORY_H
#define MSY_STATE_KEY_HISTORY_H

#include <meshsync/version.h>

#include "leaf/path_history.h"
#include "wire/lineage.h"

/* Paths at and below the one that is asked for; each needs 8 bytes. */
enum { MSY_TRACE_PATHS_MAX = 1 << 20 };

struct msy_trace {
    struct msy_alloc *alloc;
    uint32_t space;
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t path_len;
    uint64_t *lsns; /* A heap: the changes that are known and not told yet. */
    uint32_t lsns_count, lsns_cap;
    struct msy_buf copy;
    struct msy_back back;
    meshsync_history_op *ops;
    uint32_t ops_count, ops_cap;
    struct msy_lineage_room room;
    meshsync_lineage lineage;
    char device_name[MESHSYNC_NAME_BYTES_MAX + 1];
};

/* What a trace is of. Owns nothing. */
struct msy_trace_of {
    struct msy_store_txn *txn;
    uint32_t space;
    meshsync_bytes collection; /* Name. */
    meshsync_bytes path;       /* Encoded. */
};
/* E_NOT_FOUND (no such collection), E_LIMIT, with words. After a failure only msy_trace_fini() may
 * follow. */
meshsync_status msy_trace_init(struct msy_trace *trace, struct msy_alloc *alloc,
                               const struct msy_trace_of *of, meshsync_error *error);
void msy_trace_fini(struct msy_trace *trace);
/* The next change; it lends from trace until the next call. E_END. */
meshsync_status msy_trace_next(struct msy_trace *trace, struct msy_store_txn *txn,
                               meshsync_history_change *change, meshsync_error *error);

#endif
