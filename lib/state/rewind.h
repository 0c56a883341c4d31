/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A rewind computes the leaf that a path would have if a different set of changes were in effect.
 * It turns a source leaf (usually the stored one) into a target leaf. Historical reads, undo and
 * the exclusion of unauthorized changes all use it.
 *
 * Each change is either included in the target or omitted from it. An op in an included change
 * supersedes exactly the dots that it references. An omitted change neither adds nor supersedes
 * anything. Counters are an exception (state/rewind_counter.h).
 *
 * The rewind walks backwards through the path's own history. Several ops may supersede the same
 * dot. Before it restores a dot, the walk therefore examines all later ops at the path, and all
 * CLEAR ops at the path's ancestors.
 *
 * A faulty author can supersede a dot that has not arrived at this node yet
 * (docs/internals/storage.md, table "kills"). The backward walk would see the two ops in the wrong
 * order. If the space has such a reference, the whole history of the path is therefore read first.
 * A version 1 space forgets the reference when the dot arrives. In such a space, a rewind can
 * restore the dot if it omits another op that superseded it.
 *
 * After compaction, the result is valid only for states from the watermark on
 * (log/compact_watermark.h). A dot is marked dead if it was superseded by a compacted change, and
 * the rewind never restores it. If a stub breaks the history of a path, the walk finds the previous
 * write with leaf/path_writers.h.
 */
#ifndef MSY_STATE_REWIND_H
#define MSY_STATE_REWIND_H

#include "clock/version_vector.h"
#include "leaf/clear.h"
#include "leaf/leaf.h"
#include "leaf/path_history.h"
#include "leaf/path_writers.h"

/* Returns true if the change at an LSN is included. holds is true if the change is authorized
 * (msy_history_authorized()). */
typedef bool (*msy_includes_fn)(const void *user, uint64_t lsn, bool holds);

/* A dot that is superseded by one of the ops that the walk has visited. */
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

/* The range of one actor's increments that a reset cancels. These ranges are collected only if the
 * store has forks. */
struct msy_rewind_reset {
    struct msy_actor actor;
    uint64_t seq;
    uint64_t lsn;
    bool counts, counted;
};

/* A run of one actor's counter ops, from `low` to `high`. In a version 2 space, an undo lists the
 * runs that it reverts. */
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
    bool absent;      /* Treat omitted changes as never received, so that no counter reset covers
                         them. */
    uint64_t horizon; /* Changes before this LSN may be stubs; 0 if none are. */
    uint64_t
        watermark; /* This node may have compacted the changes before this LSN, and deleted empty
                      leaves. */
    struct msy_writers writers; /* Index of the writes before `horizon`. */

    /* State for the current path. */
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    uint32_t collection_number; /* 0 until the first path is entered. */
    meshsync_bytes path;
    uint64_t newest; /* LSN of the last change that wrote the path, even if it is omitted; 0 if
                        none. */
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
    /* Set by the caller if the KILLS table may be incomplete. The rewind then assumes that some
     * dots were superseded before they arrived. */
    bool early_dropped;
    bool always;      /* Ops at this path take effect even if their change is excluded. */
    bool all;         /* Any past dot may need to be restored. */
    bool killed;      /* Some dots are superseded by an op that is in the target but not in the
                         source. */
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
/* These two functions return true if the change is included in the target leaf or in the source
 * leaf, respectively. */
bool msy_rewind_in_target(const struct msy_rewind *rewind, const struct msy_pathlog_change *found);
bool msy_rewind_in_source(const struct msy_rewind *rewind, const struct msy_pathlog_change *found);
struct msy_tip msy_rewind_tip(const struct msy_pathlog_change *found);
/* Sets *killed if a newly arrived dot was already superseded by an included op. lsn is the last
 * change that wrote the state key before the dot arrived. */
meshsync_status msy_rewind_superseded(struct msy_rewind *rewind, meshsync_bytes key, uint64_t lsn,
                                      const struct msy_ref *ref, uint32_t index, bool *killed);

#endif
