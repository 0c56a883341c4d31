/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An ordered map of byte strings with cheap snapshots, implemented as a treap of shared,
 * reference-counted nodes. To change a key, a writer copies the shared nodes between the root and
 * that key. A key's priority is its hash, so the shape of a map depends only on its content.
 *
 * Any thread may share or drop a map. Only one thread may change it.
 */
#ifndef MSY_STORE_TREAP_H
#define MSY_STORE_TREAP_H

#include "base/buf.h"
#include "store/store_ops.h"

struct msy_treap_node; /* Opaque. */

struct msy_treap {
    struct msy_treap_node *root; /* A counted reference; NULL when the map is empty. */
    uint64_t entries_count;
    uint64_t bytes; /* Total size of all keys and values. */
};

/* Spare nodes. A put or delete fills the pool first, so that it cannot run out of memory
 * halfway. */
struct msy_treap_pool {
    struct msy_alloc *alloc; /* Borrowed. */
    struct msy_treap_node *spare;
    size_t spare_count;
};

void msy_treap_pool_init(struct msy_treap_pool *pool, struct msy_alloc *alloc);
void msy_treap_pool_fini(struct msy_treap_pool *pool);

/* Returns a snapshot of a map, which must also be released with msy_treap_drop(). */
struct msy_treap msy_treap_share(const struct msy_treap *treap);
void msy_treap_drop(struct msy_treap *treap, struct msy_alloc *alloc);

bool msy_treap_get(const struct msy_treap *treap, meshsync_bytes key, meshsync_bytes *value);
/* Finds the entry that a cursor at `key` would reach with the given move. */
bool msy_treap_find(const struct msy_treap *treap, enum msy_store_move move, meshsync_bytes key,
                    meshsync_bytes *found_key, meshsync_bytes *value);
/* The nearest ancestors that follow a cursor's entry. Farther ones are found by a new search. */
enum { MSY_TREAP_AHEAD_MAX = 16 };
struct msy_treap_cursor {
    const struct msy_treap_node *ahead[MSY_TREAP_AHEAD_MAX]; /* A ring, used as a stack. */
    uint32_t top, count;
};
/* Finds the entry after `key` in amortized constant time. cursor->count must be 0, unless the
 * previous call returned `key` and the map has not changed since. */
bool msy_treap_next(const struct msy_treap *treap, struct msy_treap_cursor *cursor,
                    meshsync_bytes key, meshsync_bytes *found_key, meshsync_bytes *value);
/* Inserts or replaces an entry, and sets *value to its value buffer of value_len bytes. The map is
 * unchanged on E_NO_MEMORY. */
meshsync_status msy_treap_put(struct msy_treap *treap, struct msy_treap_pool *pool,
                              meshsync_bytes key, size_t value_len, uint8_t **value);
/* Deletes an entry. The map is unchanged on E_NOT_FOUND and E_NO_MEMORY. */
meshsync_status msy_treap_del(struct msy_treap *treap, struct msy_treap_pool *pool,
                              meshsync_bytes key);

#endif
