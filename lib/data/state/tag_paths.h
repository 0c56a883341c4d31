/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the paths at which two versions of a space may differ, so that work on a tag can skip what
 * it shares with a neighbour (docs/internals/pinned-tags.md). The result may include equal paths.
 */
#ifndef MSY_STATE_TAG_PATHS_H
#define MSY_STATE_TAG_PATHS_H

#include "state/tag_source.h"

/* Where a node reads a version. */
struct msy_tag_extent {
    uint32_t space; /* 0 if there is no version. */
    bool pinned;
    uint32_t number;      /* Of the pinned tag. */
    uint64_t from, last;  /* As in struct msy_cut. */
    uint8_t excluded[16]; /* A hash of the excluded changes that the cut lists, or zeros. */
};
struct msy_tag_extent msy_extent_of_pin(uint32_t space, const struct msy_pinned_tag *entry);
struct msy_tag_extent msy_extent_of_cut(uint32_t space, const struct msy_cut *cut);
struct msy_tag_extent msy_extent_of_source(const struct msy_tag_source *source);

enum { MSY_PATHS_COPIES = 2, MSY_PATHS_FILTERS = 3, MSY_NO_TAG = MSY_PINNED_TAGS_MAX };

/* It borrows nothing from a transaction. */
struct msy_tag_paths {
    bool all;        /* True if the versions must be compared at every path. */
    bool is_guess;   /* Set it if a digest will reveal missing paths, so that gaps do not matter. */
    bool has_schema; /* True if a collected change writes the schema of a collection. */
    bool skipped;    /* True if msy_paths_next() has only paused, at a path that is equal. */
    struct msy_paths_range {
        uint32_t space;
        uint64_t next, last;
        bool rewinds; /* True if superseded ops matter too, so that the history must be whole. */
    } ranges[MSY_PATHS_COPIES];
    struct msy_paths_filter {
        uint32_t space, numbers[2];
        enum msy_archive_area area;
        enum { MSY_FILTER_STALE = 0, MSY_FILTER_FOUND, MSY_FILTER_PAUSED, MSY_FILTER_ENDED } state;
        struct msy_tag_position at;
    } filters[MSY_PATHS_FILTERS];
    uint32_t filters_count;
    /* If it is HELD, the paths hold only while it stays so, and include the folded counters. */
    struct msy_pinned_tag anchor;
    uint64_t work, work_max;     /* Spent on collecting, in ops. */
    struct msy_buf keys, sorted; /* The collected paths, and meshsync_bytes that point to them. */
};

/* The paths start as `all`. */
void msy_paths_init(struct msy_tag_paths *paths, struct msy_alloc *alloc);
void msy_paths_fini(struct msy_tag_paths *paths);
/* Frees the memory, and selects all paths or none. */
void msy_paths_reset(struct msy_tag_paths *paths, bool all);
/* Adds one path. */
meshsync_status msy_paths_put(struct msy_tag_paths *paths, meshsync_bytes name,
                              meshsync_bytes path);
/* Adds the paths of the ops that the log has from LSN `first` to `last`. */
void msy_paths_add_log(struct msy_tag_paths *paths, uint32_t space, uint64_t first, uint64_t last);
/* Adds the paths with a row that lists exactly one of two tags. */
void msy_paths_add_rows(struct msy_tag_paths *paths, uint32_t space, enum msy_archive_area area,
                        uint32_t one, uint32_t other);
/* Adds the paths at which two versions may differ. */
void msy_paths_add_between(struct msy_tag_paths *paths, struct msy_tag_extent a,
                           struct msy_tag_extent b);
/* Reads about `ops` ops of the log. Returns E_BUSY if more remain. Sets `all` if the history has
 * gaps or is too long. Only rows may be added afterwards. */
meshsync_status msy_paths_collect_some(struct msy_tag_paths *paths, struct msy_store_txn *txn,
                                       uint64_t ops);
/* The same, but sets `all` if more remain. */
meshsync_status msy_paths_collect(struct msy_tag_paths *paths, struct msy_store_txn *txn,
                                  uint64_t ops);
/* Call this before msy_paths_next() in a new transaction, after a write, or to go back. */
void msy_paths_enter(struct msy_tag_paths *paths);
/* Advances to the next path, unless `all` is set. Returns E_END after the last. */
meshsync_status msy_paths_next(struct msy_tag_paths *paths, struct msy_store_txn *txn,
                               struct msy_tag_position *position);

/* Tags are pinned from the newest to the oldest. */
static inline bool msy_pin_is_older(const struct msy_pinned_tag *a, const struct msy_pinned_tag *b)
{
    return a->bound != b->bound ? a->bound < b->bound : a->number < b->number;
}

#endif
