/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads a whole data version as items, path by path, in order to compare it with another or to
 * compute its digest. That is how a tag is pinned, sent to a peer, checked and carried over a swap.
 * A source borrows its transaction, and any write to the store invalidates it.
 */
#ifndef MSY_STATE_TAG_SOURCE_H
#define MSY_STATE_TAG_SOURCE_H

#include "state/tag_lookup.h"
#include "state/tag_read.h"

enum { MSY_SOURCE_CHANGES_CACHED = 256 }; /* A power of two. */

/* The next path of one table in the current collection. */
struct msy_source_cursor {
    bool valid;
    struct msy_archive_key key; /* A key of the STATE table, or empty at the end. */
};

struct msy_tag_source {
    /* The caller sets these members after opening. A new source is empty. */
    uint64_t bound; /* It has the current ops up to this LSN. */
    bool pinned;    /* Where the archive has items of tag `number`, it has those instead. */
    uint32_t number;
    bool staged; /* Where rows are staged, it has those. Elsewhere, it has only ops in the cut. */
    bool has_counters; /* It also has the current counters. */

    const struct msy_cut *cut; /* Set by msy_source_use_history(). */
    struct msy_rewind rewind;
    struct msy_vector tips;  /* Set by msy_source_use_tag(), as is the next. */
    meshsync_bytes excluded; /* Borrowed from the transaction. */
    struct msy_source_change {
        uint64_t lsn;
        struct msy_tip tip;
        bool known, inside;
    } changes[MSY_SOURCE_CHANGES_CACHED];

    bool entered; /* True if `collection` is that of the position. */
    uint32_t collection;
    struct msy_store_iter *iter;
    meshsync_bytes value; /* The leaf at cursors[0]. */
    struct msy_source_cursor cursors[3];

    struct msy_archive_key key; /* The current path, as a key of the STATE table. */
    struct msy_leaf leaf;       /* Its stored leaf, or the rewound one if `cut` is set. */
    struct msy_item *items;     /* Owned. Its items, ascending by id. */
    uint32_t items_count, items_cap;
    struct msy_change parsed;
    struct msy_buf counter, op;
};

/* Allocates a source. Pass *source to msy_source_close() even after a failure. */
meshsync_status msy_source_open(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t space,
                                struct msy_tag_source **source);
void msy_source_close(struct msy_tag_source *source); /* Accepts NULL. */
/* Makes the source read a pinned tag, or as much of it as has been pinned. */
void msy_source_use_pin(struct msy_tag_source *source, const struct msy_pinned_tag *entry);
/* Makes the source rewind to a cut, which it borrows. Returns E_FORGOTTEN if it cannot. */
meshsync_status msy_source_use_history(struct msy_tag_source *source, const struct msy_cut *cut);
/* Tells the source which changes are in the cut of a tag. */
meshsync_status msy_source_use_tag(struct msy_tag_source *source, const struct msy_tag *tag);

/* Advances to the next collection of a space, and gets its number. Returns E_END after the last. */
meshsync_status msy_position_next_collection(struct msy_store_txn *txn, uint32_t space,
                                             struct msy_tag_position *position, uint32_t *number);
/* Advances to the next path at which either source may have items. The collections are those of the
 * first. `other` may be NULL. Returns E_END after the last path. */
meshsync_status msy_source_next(struct msy_tag_source *source, struct msy_tag_source *other,
                                struct msy_tag_position *position);
/* Reads the items at the position. It never gives an EMPTY item. */
meshsync_status msy_source_load(struct msy_tag_source *source,
                                const struct msy_tag_position *position);
/* Removes the loaded ops that are not in the tag's cut. */
meshsync_status msy_source_keep_inside(struct msy_tag_source *source);
/* Gets the change at an LSN. If `decide` is set, also finds out whether it is in the tag's cut. */
meshsync_status msy_source_change(struct msy_tag_source *source, uint64_t lsn, bool decide,
                                  const struct msy_source_change **change);
/* Makes a row of an item at the position, which is valid until the next call. */
meshsync_status msy_source_row(struct msy_tag_source *source,
                               const struct msy_tag_position *position, const struct msy_item *item,
                               struct msy_tag_row *row);

struct msy_tag_paths;
/* Makes msy_source_next() visit only these paths if this is its first source. It borrows them. */
void msy_source_use_paths(struct msy_tag_source *source, struct msy_tag_paths *paths);
/* Returns those paths, or NULL if the source visits all. */
const struct msy_tag_paths *msy_source_paths(struct msy_tag_source *source);

/* ---- tag_export.c ---- */

struct msy_tag_export {
    struct msy_tag_source *tag, *base;
    /* True if the rows are for a peer. The base then has only ops in the tag's cut, and the rows of
     * a large path may be split. Otherwise, each row is followed by the id of its item. */
    bool for_peer;
    uint32_t paths_max; /* Paths to compare. */
    size_t bytes;       /* The export ends once it has this size. */
};
/* Appends the rows of the paths after *position at which the tag differs from the base, and
 * advances the position. Returns E_END if no path remains. */
meshsync_status msy_tag_export(const struct msy_tag_export *of, struct msy_tag_position *position,
                               struct msy_buf *out);
/* Turns a peer's request into the reply. The reply's rows and next position are written to `out`,
 * and have about `bytes` bytes. */
meshsync_status msy_tag_serve(struct msy_store_txn *txn, uint32_t space, struct msy_tag_page *page,
                              size_t bytes, struct msy_buf *out);

/* ---- tag_digest.c ---- */

/* The digest of a source so far. Index 1 includes erased values, and index 0 does not. */
struct msy_tag_sum {
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    struct msy_lthash dots[2];
    uint64_t counts[2]; /* In the current collection. */
    uint8_t digests[2][MESHSYNC_DIGEST_BYTES];
    uint64_t entries;
    bool unproven; /* True if the source has an item that the digest cannot vouch for. */
};
/* Adds up to `paths_max` paths to a sum, which starts as zeros. The source needs
 * msy_source_use_tag(). Returns E_END once the sum is complete. */
meshsync_status msy_tag_sum_some(struct msy_tag_source *source, struct msy_tag_position *position,
                                 uint32_t paths_max, struct msy_tag_sum *sum);
/* Computes the digest of the data that reads at a tag return. `cut` is from msy_tag_cut(). */
meshsync_status msy_tag_digest(struct msy_store_txn *txn, uint32_t space, const struct msy_tag *tag,
                               const struct msy_cut *cut, uint8_t digest[MESHSYNC_DIGEST_BYTES],
                               uint64_t *entries);

/* The sums of each collection of a tag, from which the digest of a neighbour follows. */
struct msy_tag_sums {
    struct msy_buf collections;
    bool is_partial;            /* True if they cannot serve that purpose. */
    struct msy_tag_sum removed; /* Scratch. */
};
void msy_tag_sums_init(struct msy_tag_sums *sums, struct msy_alloc *alloc);
/* Fills empty sums with those of the current state. `scratch` must be zeros, and stays so. */
meshsync_status msy_tag_sums_of_state(struct msy_store_txn *txn, uint32_t space,
                                      struct msy_tag_sum *scratch, struct msy_tag_sums *sums);
/* Like msy_tag_sum_some(), but also adds the source to `sums`. If `neighbour` is not NULL, `sums`
 * start as its sums, and only the paths that it visits are read. */
meshsync_status msy_tag_sums_some(struct msy_tag_source *source, struct msy_tag_source *neighbour,
                                  struct msy_tag_position *position, uint32_t paths_max,
                                  struct msy_tag_sum *sum, struct msy_tag_sums *sums);
void msy_tag_sum_negate(struct msy_lthash *sum);

/* ---- Slices (state/tag_slices.h) ---- */

/* Gives a new or suspended source a transaction, and a budget of changes for msy_source_load(). Set
 * `repeats` if the last load returned E_BUSY, so that msy_source_next() stays at its path once. */
meshsync_status msy_source_resume(struct msy_tag_source *source, struct msy_store_txn *txn,
                                  uint32_t budget, bool repeats);
/* Like msy_source_use_history(), but the caller checks msy_cut_in_log(). */
meshsync_status msy_source_use_history_some(struct msy_tag_source *source,
                                            const struct msy_cut *cut);
/* Lets a source outlive its transaction. */
void msy_source_suspend(struct msy_tag_source *source);

#endif
