/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rewind computes the leaf that a path would have if a different set of changes were in effect. It
 * turns a source leaf (usually the stored one) into a target leaf, and serves historical reads,
 * undo and the exclusion of unauthorized changes.
 *
 * An op in an included change supersedes exactly the dots that it references. An omitted change
 * neither adds nor supersedes anything. A counter reset subtracts each actor's increments up to a
 * sequence number, so an omitted increment stays in the sums if an included reset covers it.
 *
 * The rewind walks backwards through the path's own history. Several ops may supersede the same
 * dot. A dot is therefore restored only after all later ops at the path, and all CLEAR ops at its
 * ancestors, have been examined.
 *
 * A faulty author can supersede a dot that is not among its causal dependencies and that arrives
 * later (docs/internals/storage.md, table "kills"). If the space has such a reference, the whole
 * history of the path is read first. Version 1 spaces discard the reference when the dot arrives,
 * so there the dot is restored if another op that superseded it is omitted.
 *
 * After compaction (log/compact_watermark.h), the result is valid for states from the watermark on.
 * Dots that compacted changes superseded are marked dead. If a stub breaks the history of a path,
 * the walk continues through leaf/path_writers.h.
 */
#ifndef MSY_STATE_REWIND_H
#define MSY_STATE_REWIND_H

#include "clock/vector.h"
#include "leaf/clear.h"
#include "leaf/leaf.h"
#include "leaf/path_history.h"
#include "leaf/path_writers.h"

/* Returns true if the change at an LSN is included. holds is true if the change is authorized
 * (msy_history_authorized()). */
typedef bool (*msy_includes_fn)(const void *user, uint64_t lsn, bool holds);

/* A dot that an op visited by the walk supersedes. */
struct msy_rewind_dot {
    struct msy_ref ref;
    uint32_t index;
    bool dead; /* An op that is included in the target supersedes the dot. */
};

/* A CLEAR op, which removes a path and its descendants. */
struct msy_rewind_clear {
    uint64_t lsn;
    meshsync_bytes vector; /* Payload of the op, borrowed from the transaction. */
};

struct msy_rewind_clears {
    struct msy_rewind_clear *items; /* CLEAR ops in the target, descending by LSN for each path. */
    uint32_t count, cap;
    bool undone; /* Some CLEAR is included in the source but not in the target. */
    bool done;   /* Some CLEAR is included in the target but not in the source. */
};

/* An increment that is omitted from the source, the target or both. */
struct msy_rewind_add {
    struct msy_tip tip; /* Identifies the increment's change. */
    uint64_t lsn;
    int64_t delta;
    bool exists, counts, counted;
};

/* The range of one actor's increments that a reset covers. Collected only if the store has
 * forks. */
struct msy_rewind_reset {
    struct msy_actor actor;
    uint64_t seq;
    uint64_t lsn;
    bool counts, counted;
};

/* A run of one actor's counter ops, from `low` to `high`, that an undo reverted in a version 2
 * space. */
struct msy_rewind_run {
    struct msy_ref low, high;
    uint32_t low_index, high_index;
    bool counts, counted;
};

struct msy_rewind {
    struct msy_pathlog pathlog;
    msy_includes_fn counts;  /* Selects the changes of the target leaf. NULL selects all authorized
                                changes. */
    msy_includes_fn counted; /* Selects the changes of the source leaf. NULL selects all authorized
                                changes. */
    const void *user;
    uint64_t from;    /* First LSN at which source and target may differ. */
    uint64_t until;   /* The target contains only changes before this LSN. */
    bool absent;      /* Changes that the target omits are treated as never received, not just
                         excluded. */
    uint64_t horizon; /* Changes before this LSN may be stubs; 0 if none are. */
    uint64_t
        watermark; /* Watermark: this node may have compacted earlier changes and their leaves. */
    struct msy_writers writers; /* Index of the writes before the horizon. */

    /* State for the current path. */
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    uint32_t collection_number; /* 0 until the first path is entered. */
    meshsync_bytes path;
    uint64_t newest; /* Last change that wrote the path, included or not; 0 if none. */
    struct msy_rewind_dot *names;
    uint32_t names_count, names_cap, names_open; /* names_open counts the dots not known to be
                                                    dead. */
    struct msy_rewind_clears own;
    struct msy_leaf resets; /* The resets that are included in the target. */
    struct msy_rewind_add *adds;
    uint32_t adds_count, adds_cap;
    struct msy_rewind_reset *reset_ranges;
    uint32_t reset_ranges_count, reset_ranges_cap;
    bool undo_by_ref; /* Version 2 space: a counter undo references the ops that it reverts. */
    struct msy_rewind_run *runs;
    uint32_t runs_count, runs_cap;
    enum { MSY_REWIND_UNKNOWN = 0, MSY_REWIND_NONE, MSY_REWIND_SOME } early;
    /* Set by the caller if dots may have been superseded before they arrived, even though the KILLS
     * table records none. */
    bool early_dropped;
    bool always;      /* Ops at this path take effect even if their change is excluded. */
    bool all;         /* Any past dot may need to be restored. */
    bool killed;      /* An op that the source omits supersedes some dots. */
    bool resets_done; /* Some reset is included in the target but not in the source. */
    bool resets_undone, resets_found;
    /* counter_undone: the target omits a counter op of the source. counter_found: the target
     * includes a counter op. */
    bool counter_undone, counter_found;

    /* State for the ancestor paths, shared by paths with the same parent. */
    uint8_t above[MSY_KEY_BYTES_MAX]; /* State key of the parent path. */
    size_t above_len;
    uint64_t above_down_to; /* `removals` is complete from this LSN on; UINT64_MAX if invalid. */
    struct msy_rewind_clears removals;

    struct msy_vector vector; /* Parsed vector of the CLEAR payload at vector_of. */
    const uint8_t *vector_of;
    struct msy_change_header *header, *scratch; /* Owned; too large for a stack frame. */
};

/* txn is borrowed until msy_rewind_fini(). */
meshsync_status msy_rewind_init(struct msy_rewind *rewind, struct msy_alloc *alloc,
                                struct msy_store_txn *txn, uint32_t space);
void msy_rewind_fini(struct msy_rewind *rewind);
/* Drops all cached pointers into the store. Call this after any put or delete in the transaction,
 * which invalidates them. */
void msy_rewind_invalidate(struct msy_rewind *rewind);
/* Turns the source leaf at a state key into the target leaf, in place. Restored entries have a zero
 * op hash, and their payloads point into the log regardless of size. */
meshsync_status msy_rewind(struct msy_rewind *rewind, meshsync_bytes key, struct msy_leaf *leaf);
/* Makes the path of a state key the current path. Also used by rewind_counter.c. */
meshsync_status msy_rewind_enter(struct msy_rewind *rewind, meshsync_bytes key);
/* Return true if the change is included in the target leaf and in the source leaf, respectively. */
bool msy_rewind_in_target(const struct msy_rewind *rewind, const struct msy_pathlog_change *found);
bool msy_rewind_in_source(const struct msy_rewind *rewind, const struct msy_pathlog_change *found);
struct msy_tip msy_rewind_tip(const struct msy_pathlog_change *found);
/* Sets *killed if an included op has already superseded a newly arrived dot. lsn is the last change
 * that wrote the state key before the dot arrived. */
meshsync_status msy_rewind_superseded(struct msy_rewind *rewind, meshsync_bytes key, uint64_t lsn,
                                      const struct msy_ref *ref, uint32_t index, bool *killed);

#endif
