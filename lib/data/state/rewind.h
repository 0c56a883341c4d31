/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A rewind computes the leaf that a path would have if a different set of changes were in effect.
 * The input is called the source leaf, and is usually the stored leaf. The output is called the
 * target leaf. Rewinds are used for historical reads, for undo, and for excluding unauthorized
 * changes.
 *
 * Each change is either included in the target leaf or omitted from it. An op in an included change
 * supersedes exactly the dots that it references. An omitted change neither adds nor supersedes
 * anything. Counters follow different rules (state/rewind_counter.h).
 *
 * The rewind scans the path's history backwards. Several ops may supersede the same dot. Before
 * restoring a dot, the rewind therefore examines all later ops at the path, and all CLEAR ops at
 * the path's ancestors.
 *
 * A faulty author can supersede a dot that has not arrived at this node yet
 * (docs/internals/storage.md, table "kills"). A backward scan would then reach the dot before the
 * op that supersedes it. If this has happened anywhere in the space, the rewind first reads the
 * path's whole history. A version 1 space does not remember the early reference once the dot has
 * arrived. In a version 1 space, the dot can therefore reappear when a rewind omits another op that
 * superseded it.
 *
 * After compaction, a rewind is valid only for states at or after the compaction watermark
 * (log/compact_progress.h). The rewind never restores a dot that was superseded by a compacted
 * change. If a discarded change breaks the history of a path, the rewind uses leaf/path_writers.h
 * to find the previous write.
 */
#ifndef MSY_STATE_REWIND_H
#define MSY_STATE_REWIND_H

#include "clock/version_vector.h"
#include "leaf/clear.h"
#include "leaf/leaf.h"
#include "leaf/path_history.h"
#include "leaf/path_writers.h"

/* Callback that returns true if the change at an LSN is included in a leaf. The `holds` argument is
 * true if the change is authorized (msy_history_authorized()). */
typedef bool (*msy_includes_fn)(const void *user, uint64_t lsn, bool holds);

/* A range list supersedes only RESET ops, and no other op supersedes them. */
enum { MSY_REWIND_RESET_OP = 1 << 30 };

/* A dot that is superseded by one of the ops read so far. */
struct msy_rewind_dot {
    struct msy_ref ref;
    uint32_t index; /* With MSY_REWIND_RESET_OP if a range list refers to it. */
    bool dead;      /* True if the dot is also superseded in the leaf being rebuilt. */
};

/* A CLEAR op, which removes a path and its descendants. */
struct msy_rewind_clear {
    uint64_t lsn;
    meshsync_bytes vector; /* Payload of the op, borrowed from the transaction. */
};

struct msy_rewind_clears {
    struct msy_rewind_clear *items; /* The CLEAR ops that apply to the leaf being rebuilt. Each
                                       path's ops are listed newest first. */
    uint32_t count, cap;
    bool undone; /* True if the rewind omits a CLEAR op that applied to the input leaf. */
    bool done;   /* True if the rewind applies a CLEAR op that the input leaf omitted. */
};

/* An increment that is omitted from the rewind's input leaf, its output leaf, or both. */
struct msy_rewind_add {
    struct msy_tip tip; /* Identifies the increment's change. */
    uint64_t lsn;
    int64_t delta;
    bool exists, counts, counted;
};

/* The range of one actor's increments that a reset cancels. The rewind collects reset ranges only
 * if some actor in the store has forked. */
struct msy_rewind_reset {
    struct msy_actor actor;
    uint64_t seq;
    uint64_t lsn;
    bool counts, counted;
};

/* A sequence of consecutive counter ops by one actor, from `low` to `high`. In a version 2 space,
 * an undo lists the ops that it reverts as such sequences. */
struct msy_rewind_run {
    struct msy_ref low, high;
    uint32_t low_index, high_index;
    bool counts, counted;
};

/* The state of reading a pinned tag. */
struct msy_tag_reader {
    uint32_t number;
    uint64_t bound;
    bool erased; /* True if a value of the last leaf that was read has been erased. */
    /* No path in [from, to) has rows. An empty `to` is the end, and an empty `from` unknown. */
    struct msy_archive_key from, to;
};

struct msy_rewind {
    struct msy_pathlog pathlog;
    msy_includes_fn counts;  /* Selects the changes to include in the output leaf. NULL selects all
                                authorized changes. */
    msy_includes_fn counted; /* Selects the changes that the input leaf includes. NULL selects all
                                authorized changes. */
    const void *user;
    uint64_t from;  /* The input and output leaves include the same changes before this LSN. */
    uint64_t until; /* The output leaf includes only changes before this LSN. */
    bool absent;    /* True to treat omitted changes as never received. Counter resets then do not
                         cover their increments. */
    bool redacted_too; /* True to restore erased values too, as entries of kind MSY_OP_ERASE. */
    /* Owned and ascending. The output leaf reverses the authorization of these changes. */
    uint64_t *flipped;
    uint32_t flipped_count, flipped_cap;
    const struct msy_cut *tag; /* Borrowed. NULL unless it reads a tag that lists its exclusions. */
    /* Owned. If not NULL, `read_pinned` replaces the rewind (state/tag_read.h). */
    struct msy_tag_reader *pinned;
    meshsync_status (*read_pinned)(struct msy_rewind *rewind, meshsync_bytes key,
                                   struct msy_leaf *leaf);
    struct msy_erasure_mask *mask; /* Owned, or NULL. See state/erasure_mask.h. */
    uint64_t horizon;              /* Changes before this LSN may be discarded; 0 if none are. */
    uint64_t watermark; /* Compaction may have removed changes before this LSN and deleted empty
                           leaves. */
    struct msy_writers writers; /* Index of the writes that precede the LSN in the `horizon`
                                   field. */

    /* State for the current path. */
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    uint32_t collection_number; /* 0 until the first path is entered. */
    meshsync_bytes path;
    uint64_t newest; /* LSN of the last change that wrote the path, even if it is omitted; 0 if
                        none. */
    struct msy_rewind_dot *names;
    uint32_t names_count, names_cap, names_open; /* names_open is the number of listed dots that may
                                                    have to be restored. */
    struct msy_rewind_clears own;
    struct msy_leaf resets; /* The counter resets that apply to the leaf being rebuilt. */
    struct msy_rewind_add *adds;
    uint32_t adds_count, adds_cap;
    struct msy_rewind_reset *reset_ranges;
    uint32_t reset_ranges_count, reset_ranges_cap;
    bool undo_by_ref; /* True in a version 2 space, where a counter undo references the ops that it
                         reverts. */
    bool folded;      /* True in a version 3 space (state/folded_counter.h). */
    bool derives;     /* True if the state of the current path's folded counter may have changed. */
    struct msy_rewind_run *runs;
    uint32_t runs_count, runs_cap;
    enum { MSY_REWIND_UNKNOWN = 0, MSY_REWIND_NONE, MSY_REWIND_SOME } early;
    /* The caller sets this flag if the KILLS table may be incomplete. The rewind then assumes that
     * some dots were superseded before they arrived. */
    bool early_dropped;
    bool always;      /* True if ops at the current path take effect even when their change is
                         excluded. */
    bool all;         /* True if any dot in the path's history may have to be restored. */
    bool killed;      /* True if the rewind applies a previously omitted op that supersedes dots. */
    bool resets_done; /* True if the rewind applies a counter reset that the input leaf omitted. */
    bool resets_undone, resets_found;
    /* counter_undone is true if the rewind removes a counter op from the input leaf. counter_found
     * is true if the output leaf includes at least one counter op. */
    bool counter_undone, counter_found;

    /* Cached CLEAR ops of the ancestor paths. Paths with the same parent share this cache. */
    uint8_t above[MSY_KEY_BYTES_MAX]; /* State key of the parent path. */
    size_t above_len;
    uint64_t above_down_to; /* The `removals` list covers the log from this LSN on; UINT64_MAX if
                               the list is invalid. */
    struct msy_rewind_clears removals;

    struct msy_vector vector; /* Parsed vector of the CLEAR payload at vector_of. */
    const uint8_t *vector_of;
    uint64_t releases; /* msy_store_releases() when `removals` and `vector_of` were valid. */
    struct msy_change_header *header, *scratch; /* Owned; too large for a stack frame. */
};

/* Initializes a rewind, which borrows txn until msy_rewind_fini(). */
meshsync_status msy_rewind_init(struct msy_rewind *rewind, struct msy_alloc *alloc,
                                struct msy_store_txn *txn, uint32_t space);
void msy_rewind_fini(struct msy_rewind *rewind);
/* Drops all cached pointers into the store. Call this after any put or delete in the transaction,
 * because a write invalidates such pointers. */
void msy_rewind_invalidate(struct msy_rewind *rewind);
/* Like msy_rewind_invalidate(), if only leaves were written. Keeps the indexes of the log. */
void msy_rewind_expire(struct msy_rewind *rewind);
/* Rebuilds a leaf in place, so that it reflects only the changes selected by rewind->counts and
 * rewind->until. key is the leaf's key in the STATE table. Restored entries have a zero op hash,
 * and their payloads always point into the log. */
meshsync_status msy_rewind(struct msy_rewind *rewind, meshsync_bytes key, struct msy_leaf *leaf);
/* Prepares the rewind to process the path with the given STATE table key. Also used by
 * rewind_counter.c. */
meshsync_status msy_rewind_enter(struct msy_rewind *rewind, meshsync_bytes key);
/* msy_rewind_in_target() returns true if the rewind's output leaf includes the change.
 * msy_rewind_in_source() does the same for the input leaf. */
bool msy_rewind_in_target(const struct msy_rewind *rewind, const struct msy_pathlog_change *found);
bool msy_rewind_in_source(const struct msy_rewind *rewind, const struct msy_pathlog_change *found);
/* Returns true if the change at lsn counts as received in the state being rebuilt, even if the
 * change is omitted. A counter reset can cover an omitted change, but only if that change was
 * received. */
static inline bool msy_rewind_exists(const struct msy_rewind *rewind, uint64_t lsn)
{
    return lsn < rewind->until &&
           (!rewind->absent || lsn < rewind->from || rewind->counts(rewind->user, lsn, true));
}

/* Returns the entry of a dot in the list of superseded dots, or NULL. */
struct msy_rewind_dot *msy_rewind_find(const struct msy_rewind *rewind, const struct msy_ref *ref,
                                       uint32_t index);
/* Removes a dot from the list of superseded dots, and returns true if the dot was on the list.
 * Called on reaching the op that created the dot, because no older op can supersede the dot. */
bool msy_rewind_take(struct msy_rewind *rewind, const struct msy_ref *ref, uint32_t index,
                     bool *dead);
/* Compares two LSNs, for sorting and searching. */
int msy_rewind_lsn_order(const void *a, const void *b);
struct msy_tip msy_rewind_tip(const struct msy_pathlog_change *found);
/* Sets *killed to true if a newly arrived dot was already superseded by an op of an included
 * change. lsn identifies the last change that wrote the path before the dot arrived. */
meshsync_status msy_rewind_superseded(struct msy_rewind *rewind, meshsync_bytes key, uint64_t lsn,
                                      const struct msy_ref *ref, uint32_t index, bool *killed);

struct msy_rewind_scan; /* See state/rewind_scan.h. */
/* Like msy_rewind(). After E_BUSY, raise scan->left and call again with the same key and leaf. */
meshsync_status msy_rewind_some(struct msy_rewind *rewind, meshsync_bytes key,
                                struct msy_leaf *leaf, struct msy_rewind_scan *scan);
/* Drops the pointers to the payloads of CLEAR ops, which are then read again when needed. */
void msy_rewind_drop_vectors(struct msy_rewind *rewind);
/* Drops all pointers into the store, except in rewind->pathlog. The leaf loses its payloads. */
void msy_rewind_suspend(struct msy_rewind *rewind, struct msy_leaf *leaf,
                        struct msy_rewind_scan *scan);

#endif
