/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The control records that store the layouts of a table (docs/internals/format.md, section 7), and
 * a cache of the layouts. A layout is immutable, so the cache never needs to be invalidated.
 */
#ifndef MSY_TABLE_LAYOUT_RECORDS_H
#define MSY_TABLE_LAYOUT_RECORDS_H

#include "state/state.h"
#include "table/layout.h"

/* The rank of a layout that adds no columns to its table. */
#define MSY_RANK_UNLISTED UINT64_MAX
/* The rank of a layout of columns that a load had no values for. Any other type replaces theirs. */
#define MSY_RANK_UNTYPED (UINT64_MAX - 1)
/* The rank of the layout of a load that was undone. The columns that only it has are untyped. */
#define MSY_RANK_UNDONE (UINT64_MAX - 2)
/* The rank of a layout whose types replace narrower and tentative types of the same names. */
#define MSY_RANK_RETYPED (UINT64_MAX - 3)
/* The rank of a layout whose text replaces the numbers in the same columns, items and members. */
#define MSY_RANK_TEXT (UINT64_MAX - 4)

struct msy_layout_record {
    uint64_t generation; /* Number of drops that the author had seen. */
    uint64_t rank;       /* Number of columns that the author had seen. It orders the layouts. */
    meshsync_bytes encoding;
};

struct msy_drop_record {
    uint64_t generation; /* Number of drops of the table. */
    uint64_t previous;   /* The first generation whose columns the table had at the last drop. */
};

/* Encodes the path ("layout", table, id, device). It ends early if `id` or `device` is NULL. */
meshsync_bytes msy_layout_path(uint8_t out[MESHSYNC_PATH_BYTES_MAX], const char *table,
                               const uint8_t *id, const uint8_t *device);
/* Gets the id from the part of a path that follows ("layout", table). */
bool msy_layout_path_id(meshsync_bytes rest, uint8_t id[MSY_LAYOUT_ID_BYTES]);
/* Gets the device from the same part. Leaves `device` unchanged if the path has none. */
void msy_layout_path_device(meshsync_bytes rest, uint8_t device[MESHSYNC_NODE_ID_BYTES]);

/* Starts reading a record of version 1 that has at least `least` elements. */
bool msy_table_record_open(meshsync_bytes payload, uint32_t least, struct msy_cursor *cursor);
/* The readers take the payload of an op, and the writers append the record's array. */
bool msy_layout_record_read(meshsync_bytes payload, struct msy_layout_record *record);
meshsync_status msy_layout_record_write(const struct msy_layout_record *record,
                                        struct msy_buf *array);
bool msy_drop_record_read(meshsync_bytes payload, struct msy_drop_record *record);
meshsync_status msy_drop_record_write(const struct msy_drop_record *record, struct msy_buf *array);

/* A layout, and how its columns map to the cells of a row. */
struct msy_cached_layout {
    struct msy_layout *layout; /* Owned. */
    uint64_t listed;           /* The last build of the catalog that listed the layout. */
    uint64_t rank;             /* The least rank of its records in that build. */
    bool untyped, retyped;     /* True if one of those records has that rank. */
    bool text;                 /* Likewise. */
    uint64_t mapped;           /* The build for which the members below are valid, or 0. */
    uint32_t extras;           /* Number of columns that the table does not list. */
    bool converts;             /* True if a column is read as another type. */
    bool moves_key;    /* True if its key has a column of the handle's key in another position. */
    uint32_t places[]; /* The position of each column in a row. */
};

struct msy_layout_cache {
    struct msy_alloc *alloc;
    struct msy_cached_layout **items; /* Owned. Ascending by id. */
    uint32_t count, cap;
};

void msy_layout_cache_fini(struct msy_layout_cache *cache);
struct msy_cached_layout *msy_layout_cache_find(const struct msy_layout_cache *cache,
                                                const uint8_t *id);
/* Gets a layout from the cache, or else from a record's payload. Returns E_NOT_FOUND if the payload
 * does not hold the layout with this id. */
meshsync_status msy_layout_cache_add(struct msy_layout_cache *cache, const uint8_t *id,
                                     meshsync_bytes payload, struct msy_cached_layout **found);
/* The same for the encoding of a layout. */
meshsync_status msy_layout_cache_put(struct msy_layout_cache *cache, const uint8_t *id,
                                     meshsync_bytes encoding, struct msy_cached_layout **found);
/* Searches the store for a layout, including records that were overwritten or excluded, and the
 * records of other tables. This is safe because the id authenticates the layout. */
meshsync_status msy_layout_cache_load(struct msy_layout_cache *cache, const struct msy_view *view,
                                      const char *table, const uint8_t *id,
                                      struct msy_cached_layout **found);

#endif
