/* SPDX-License-Identifier: Apache-2.0 */
/* The query view, and the state of one call on it. */
#ifndef MSY_ML_QUERY_VIEW_H
#define MSY_ML_QUERY_VIEW_H

#include <stdatomic.h>

#include <meshsync/cache.h>

#include "ml/query/column.h"
#include "ml/query/sketch.h"

#define MSY_SLOT_NONE UINT32_MAX
enum { MSY_SHOWN_BYTES = 48 }; /* For a name or a key in a message. */

/* A slot of the column of keys. */
struct msy_key_slot {
    struct msy_term key;
    union {
        uint64_t due_ms;    /* When the next of the row's values expires, or UINT64_MAX. */
        uint32_t next_free; /* If the slot is free. */
    };
};

struct msy_match_list {
    meshsync_match *items;
    size_t count, cap;
};

struct meshsync_query_view {
    atomic_bool busy;
    meshsync_space *space;
    meshsync_table *table;
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    meshsync_query_options options;
    meshsync_table_options declared; /* Points into `arena`. */
    struct msy_ml_arena arena;

    struct msy_column keys;
    struct msy_column *columns[1 + MESHSYNC_QUERY_COLUMNS_MAX]; /* The first is `keys`. */
    size_t count;
    uint32_t slots, free_slot;

    /* If `complete`, the columns hold all rows of this state, except for the stale keys. */
    bool complete;
    bool contested; /* True if a row may have siblings. */
    meshsync_cache_state state;
    meshsync_cursor cursor;
    meshsync_token erased;
    uint64_t revision;
    uint64_t from_ms, until_ms; /* No value expires between these times. */
    struct msy_term *stale;     /* The keys to read again. */
    size_t stale_count, stale_cap;
    size_t stale_shown; /* The first keys are current for as long as state.transaction reads. */
    uint64_t stale_bytes;

    struct msy_match_list matches; /* The last result. */
    struct msy_ml_arena match_keys;
};

/* A filter. Its terms are sorted and distinct. */
struct msy_test {
    const struct msy_column *column;
    const struct msy_term *terms;
    size_t count;
    int32_t comparison;
};

/* The search for one vector of a batch. */
struct msy_searcher {
    meshsync_search search;
    struct msy_probe probe;
    double *bounds; /* A max-heap of the k least upper bounds. */
    size_t bounds_count, bounds_cap;
    struct msy_match_list matches;
};

struct msy_query_call {
    meshsync_query_view *view;
    meshsync_snapshot *snapshot;
    meshsync_error failure, *error; /* Absent rows set it too, so it is not the caller's. */
    bool held;
    meshsync_table_info info; /* Its pointers are valid until the first row is read. */
    meshsync_cache_state state;
    struct msy_ml_arena arena;
    double *elements; /* Scratch for the longest vector. */
    size_t elements_count;
    uint64_t rows_read;
    bool has_rows;

    /* The undeclared columns that the query uses, until a row has them. */
    struct msy_column *unknown[MESHSYNC_QUERY_COLUMNS_MAX];
    size_t unknown_count;
    struct msy_test *tests;
    size_t tests_count;
    meshsync_bytes prefix;
    uint64_t limit; /* Of the matches of a lookup, or of each vector. */

    /* Evaluates the query on the view's rows: once, or for each part of a table that is too big. */
    meshsync_status (*evaluate)(struct msy_query_call *call);
    const struct msy_column *vectors;
    struct msy_searcher *searchers;
    size_t searchers_count;
};

/* ---- rows.c ---- */

/* Overwrites and frees all rows. The view keeps its list of columns. */
void msy_rows_clear(meshsync_query_view *view);
/* Removes the stale keys after view->stale_shown. */
void msy_rows_clear_stale(meshsync_query_view *view);
uint64_t msy_rows_bytes(const meshsync_query_view *view);
void msy_rows_drop_column(meshsync_query_view *view, const struct msy_column *column);
/* Drops a column that is neither used nor indexed. Returns false if there is none. */
bool msy_rows_evict(meshsync_query_view *view);
/* Returns the slot of a key, or MSY_SLOT_NONE. */
uint32_t msy_rows_find(const meshsync_query_view *view, meshsync_bytes key);
/* These two leave the indexes to the caller. After a failure, the view must be cleared. */
meshsync_status msy_rows_add(struct msy_query_call *call, const meshsync_table_row *row,
                             uint32_t *slot);
void msy_rows_remove(meshsync_query_view *view, uint32_t slot);
/* Reads and merges the next row of a scan, or the row at row->key if `scan` is NULL. Returns OK
 * with row->is_row set to 0 if there is none. */
meshsync_status msy_rows_read(struct msy_query_call *call, meshsync_scan *scan,
                              meshsync_table_row *row);
/* Lets the progress callback cancel the query. */
meshsync_status msy_rows_progress(const struct msy_query_call *call);
/* Returns a row's cell, or NULL. *place is the position to try first, and is updated. */
const meshsync_cell *msy_rows_cell(const meshsync_table_row *row, const char *name, size_t *place);
/* These two format a name or a key for a message, and return `out`. */
const char *msy_query_show(const char *name, char out[MSY_SHOWN_BYTES]);
const char *msy_rows_show_key(const meshsync_query_view *view, meshsync_bytes key,
                              char out[MSY_SHOWN_BYTES]);

/* ---- follow.c ---- */

/* Brings the view to the state of the snapshot, and calls call->evaluate. */
meshsync_status msy_query_follow(struct msy_query_call *call);

/* ---- select.c ---- */

/* Sorts matches by distance and key, and drops those after the limit. */
void msy_select_keep_first(struct msy_match_list *list, uint64_t limit);
/* The values of call->evaluate. They append to the matches of the view and of each searcher. */
meshsync_status msy_select_matches(struct msy_query_call *call);
meshsync_status msy_select_nearest(struct msy_query_call *call);

#endif
