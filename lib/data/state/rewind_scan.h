/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Spreads a rewind (state/rewind.h) over several transactions. The rewind goes on from the leaf
 * that it began with, so commits in between do not disturb it. They must be at or after
 * rewind->until, and the caller must start again after an access decision or compaction.
 */
#ifndef MSY_STATE_REWIND_SCAN_H
#define MSY_STATE_REWIND_SCAN_H

#include "state/rewind.h"

/* Parsing this many bytes takes about as long as looking up a change. */
enum { MSY_REWIND_CHANGE_BYTES = 1024 };

struct msy_rewind_scan {
    uint64_t left; /* Changes that may be read before a pause. Unlimited above UINT32_MAX. */
    enum { MSY_SCAN_IDLE = 0, MSY_SCAN_ANCESTORS, MSY_SCAN_OLD_ANCESTORS, MSY_SCAN_PATH } stage;
    uint64_t lsn;       /* The next change of the path. */
    uint64_t last;      /* Its newest change in the target leaf, or 0. */
    size_t above_len;   /* The length of the key of the ancestor that is being read. */
    uint64_t above_lsn; /* The next change of that ancestor, or 0 if none is being read. */
    bool stale;         /* True if the rewind's caches are from an earlier transaction. */
};

/* Charges the scan for a change, of which `bytes` had to be parsed. */
static inline void msy_rewind_spend(struct msy_rewind_scan *scan, uint64_t bytes)
{
    const uint64_t cost = 1 + bytes / MSY_REWIND_CHANGE_BYTES;
    scan->left -= cost < scan->left ? cost : scan->left;
}

#endif
