/* SPDX-License-Identifier: Apache-2.0 */
/* The memtable holds a store's newest rows in memory, in a sorted index that keeps every version of
 * each row. One thread writes. Any number of threads read concurrently without blocking. This is
 * safe because a committed entry never changes until the whole memtable is freed. */
#ifndef MSY_STORE_MEMTABLE_H
#define MSY_STORE_MEMTABLE_H

#include <stdbool.h>

#include <meshsync/types.h>

#include "base/alloc.h"
#include "store/store_ops.h"

struct msy_memtable;       /* Opaque. */
struct msy_memtable_entry; /* Opaque. */
struct msy_memtable_node;  /* Opaque. */

/* A position in the index. Private to memtable.c. */
struct msy_memtable_place {
    struct msy_memtable_node *node;
    uint64_t order; /* The node's order when the position was found. */
    uint32_t rank;
};

/* The writer's snapshot, which includes uncommitted rows. */
#define MSY_MEMTABLE_NEWEST UINT64_MAX

struct msy_memtable_row {
    enum msy_table table;
    bool del;    /* True if the row was deleted. */
    bool append; /* True if the row was put with MSY_PUT_APPEND. */
    meshsync_bytes key;
    meshsync_bytes value;
    const struct msy_memtable_entry *entry; /* Identifies this version of the row. */
    struct msy_memtable_place place;        /* Saves the next step a search, */
    struct msy_memtable_place parent;       /* even at the end of the leaf. */
};

/* Creates an empty table with one reference. Returns NULL if out of memory. */
struct msy_memtable *msy_memtable_new(struct msy_alloc *alloc);
struct msy_memtable *msy_memtable_share(struct msy_memtable *memtable);
/* Releases a reference, and frees the memtable if no references remain. Accepts NULL. */
void msy_memtable_release(struct msy_memtable *memtable);
/* Empties a memtable and passes its memory to `successor` for reuse. If another reference to the
 * memtable exists, changes nothing and returns false. */
bool msy_memtable_reset(struct msy_memtable *memtable, struct msy_memtable *successor);
/* Frees the spare chunks, which are needed only for writing. */
void msy_memtable_trim(struct msy_memtable *memtable);

/* Returns the memory used by the table's entries and their index. */
uint64_t msy_memtable_bytes(const struct msy_memtable *memtable);
/* Returns the version number for a snapshot of the committed rows, or 0 if there are none. Safe on
 * any thread. */
uint64_t msy_memtable_committed(const struct msy_memtable *memtable);

/* ---- The writer ---- */

/* Adds a row, or a deletion if row->del is set, and returns the buffer for its value. Returns NULL,
 * and changes nothing, if out of memory. */
uint8_t *msy_memtable_put(struct msy_memtable *memtable, const struct msy_memtable_row *row);
/* Ends the current transaction and returns its version. Only the writer sees the rows until that
 * version is published. */
uint64_t msy_memtable_seal(struct msy_memtable *memtable);
/* Returns the last sealed version, published or not, or 0 if there is none. */
uint64_t msy_memtable_sealed(const struct msy_memtable *memtable);
/* Shows readers all rows up to a sealed version. Any thread may publish, in ascending order. */
void msy_memtable_publish(struct msy_memtable *memtable, uint64_t version);
/* Seals and publishes. */
void msy_memtable_commit(struct msy_memtable *memtable);
/* Discards the rows of the current transaction. */
void msy_memtable_abort(struct msy_memtable *memtable);
/* Discards all rows that are not published. No thread may publish meanwhile. */
void msy_memtable_abort_sealed(struct msy_memtable *memtable);
/* Iterates over the rows of the current transaction. Pass NULL as `entry` to start. Returns NULL
 * after the last row. */
const struct msy_memtable_entry *msy_memtable_written(const struct msy_memtable *memtable,
                                                      const struct msy_memtable_entry *entry,
                                                      struct msy_memtable_row *row);
uint64_t msy_memtable_written_count(const struct msy_memtable *memtable);
/* Iterates over all versions of all rows, even aborted ones, in the order of writing. Start with a
 * zeroed row. */
bool msy_memtable_next_written(const struct msy_memtable *memtable, struct msy_memtable_row *row);

/* ---- Readers, with a snapshot ---- */

/* Gets a row as of a snapshot. Returns false if the memtable has no entry for the key, in which
 * case the caller must look in the B-tree. */
bool msy_memtable_get(const struct msy_memtable *memtable, uint64_t snapshot, enum msy_table table,
                      meshsync_bytes key, struct msy_memtable_row *row);
/* Hints that these keys will be looked up soon. */
void msy_memtable_prefetch(const struct msy_memtable *memtable, const meshsync_bytes *keys,
                           size_t count);
/* Finds the row that a cursor at `key` would reach with the given move. Deleted rows are
 * included. */
bool msy_memtable_find(const struct msy_memtable *memtable, uint64_t snapshot, enum msy_table table,
                       enum msy_store_move move, meshsync_bytes key, struct msy_memtable_row *row);
/* Replaces *row with the next row of its table. Returns false if there is none. */
bool msy_memtable_next(const struct msy_memtable *memtable, uint64_t snapshot,
                       struct msy_memtable_row *row);

#endif
