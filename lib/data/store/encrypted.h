/* SPDX-License-Identifier: Apache-2.0 */
/* The encrypted store: a B+tree for each table, whose pages are encrypted rows of an LMDB store. It
 * lies below the memtable, so a page is encrypted once for each flush and not for each commit. See
 * docs/internals/encrypted-store.md. */
#ifndef MSY_STORE_ENCRYPTED_H
#define MSY_STORE_ENCRYPTED_H

#include "store/encrypted_node.h"

/* Rows of the LMDB store. */
#define MSY_ENCRYPTED_META_SALT "encryption"
#define MSY_ENCRYPTED_META_ROOTS "roots"
#define MSY_ENCRYPTED_PAGES MSY_TABLE_LOG

/* Stored as it is. All numbers are be64. */
struct msy_encrypted_roots {
    uint8_t last_page[8];
    struct {
        uint8_t link[MSY_BNODE_LINK_BYTES]; /* Page 0 if the table is empty. */
        uint8_t entries[8];
    } tables[MSY_TABLE_COUNT];
};

struct msy_encrypted_keys {
    uint8_t pages[MSY_STORE_SECRET_BYTES];
    uint8_t roots[MSY_STORE_SECRET_BYTES];
    uint8_t journal[MSY_STORE_SECRET_BYTES];
};

struct msy_encrypted_iter {
    struct msy_store_iter head;
    struct msy_page_path path;
    struct msy_encrypted_iter *next;
};

struct msy_encrypted_txn {
    struct msy_store_txn head;
    struct msy_encrypted_store *store;
    struct msy_store_txn *below; /* Owned. */
    struct msy_encrypted_roots roots;
    uint64_t roots_commit;     /* The LMDB commit that `roots` was read from, or 0. */
    struct msy_page_pins pins; /* Use head.pins, which a writer may borrow from its reader. */
    struct msy_page_id ranged; /* The part of a large value that was read last. */
    struct msy_encrypted_iter *idle;
    struct msy_encrypted_txn *next;

    /* Writer only. */
    struct msy_page_pins dirty; /* Changed pages that are not in `below` yet. */
    uint64_t version;           /* Of the dirty pages, or 0 if there are none. */
    uint64_t written_page;      /* No later page is in `below`. */
    bool changed;
    struct msy_encrypted_run {
        uint64_t page;
        uint32_t index, count;
    } runs[MSY_TABLE_COUNT]; /* The place after the last put, and how many in a row led there. */
};

struct msy_encrypted_store {
    struct msy_store head;
    struct msy_alloc *alloc;
    struct msy_store *below;         /* Borrowed. */
    struct msy_encrypted_keys *keys; /* Owned, in guarded memory. */
    struct msy_page_cache cache;
    pthread_mutex_t lock; /* Guards the members below. */
    struct msy_encrypted_txn *idle;
    uint32_t idle_count;
};

/* Sets *rows to the store that has the tables of an LMDB store. Without options->key, that is
 * `lmdb` itself. Otherwise it is a new store, which must be closed first. An LMDB store
 * without rows or a journal becomes encrypted. */
meshsync_status msy_encrypted_open(struct msy_store *lmdb, const struct msy_store_options *options,
                                   bool has_journal, struct msy_store **rows,
                                   meshsync_error *error);
/* Derives the keys from the row MSY_ENCRYPTED_META_SALT. Returns false unless it fits `key`. */
bool msy_encrypted_keys_of(meshsync_bytes row, const uint8_t *key, struct msy_encrypted_keys *keys);
/* These two accept a transaction of either result. The first returns its LMDB transaction. */
static inline struct msy_store_txn *msy_encrypted_below(struct msy_store_txn *txn)
{
    return txn->pins != NULL ? ((struct msy_encrypted_txn *)txn)->below : txn;
}
meshsync_status msy_encrypted_stats(struct msy_store_txn *txn, struct msy_store_stats *stats);

/* encrypted_pages.c */
static inline struct msy_page_id msy_encrypted_id(const uint8_t *link, uint32_t len)
{
    return (struct msy_page_id){msy_get_be64(link), msy_get_be64(link + 8), 0, len};
}
static inline struct msy_page_id msy_encrypted_large_id(const struct msy_bnode_cell *cell)
{
    return msy_encrypted_id(cell->value.data,
                            msy_get_be32(cell->value.data + MSY_BNODE_LINK_BYTES));
}
/* Gets a reference to a node. `parent` is the node that has the link, or NULL. */
meshsync_status msy_encrypted_load_node(struct msy_encrypted_txn *txn, const uint8_t *parent,
                                        const uint8_t *link, struct msy_cached_page **page);
/* These two pin the page instead of returning a reference. */
meshsync_status msy_encrypted_pin_node(struct msy_encrypted_txn *txn, const uint8_t *parent,
                                       const uint8_t *link, struct msy_cached_page **page);
meshsync_status msy_encrypted_pin_bytes(struct msy_encrypted_txn *txn, const struct msy_page_id *id,
                                        struct msy_cached_page **page);
/* Gets the dirty version of a node, and points the link at it. */
meshsync_status msy_encrypted_touch(struct msy_encrypted_txn *txn, const uint8_t *parent,
                                    uint8_t *link, struct msy_cached_page **page);
/* Allocates dirty pages for `len` bytes, and writes a link to them. */
meshsync_status msy_encrypted_allocate(struct msy_encrypted_txn *txn, size_t len, uint8_t *link,
                                       struct msy_cached_page **page);
meshsync_status msy_encrypted_free(struct msy_encrypted_txn *txn, const struct msy_page_id *id);
/* Checks that the store has room for the new dirty pages and a value of this length. */
meshsync_status msy_encrypted_check_room(struct msy_encrypted_txn *txn, size_t value_len);
/* Call this before each change. It writes the dirty pages if there are too many. */
meshsync_status msy_encrypted_prepare(struct msy_encrypted_txn *txn);
meshsync_status msy_encrypted_write_dirty(struct msy_encrypted_txn *txn);

/* encrypted_read.c and encrypted_write.c: members of struct msy_store_ops. */
meshsync_status msy_encrypted_get(struct msy_store_txn *base, enum msy_table table,
                                  meshsync_bytes key, meshsync_bytes *value);
meshsync_status msy_encrypted_get_range(struct msy_store_txn *base, enum msy_table table,
                                        meshsync_bytes key, struct msy_store_range *range,
                                        meshsync_bytes *bytes);
meshsync_status msy_encrypted_look(struct msy_store_txn *base, enum msy_table table,
                                   meshsync_bytes key, meshsync_bytes *value,
                                   struct msy_store_neighbours *beside);
bool msy_encrypted_checksum_ok(struct msy_store_txn *base, const struct msy_store_part *part);
meshsync_status msy_encrypted_iter_open(struct msy_store_txn *base, enum msy_table table,
                                        struct msy_store_iter **out);
void msy_encrypted_iter_close(struct msy_store_iter *base);
meshsync_status msy_encrypted_move(struct msy_store_iter *base, enum msy_store_move move,
                                   meshsync_bytes key, meshsync_bytes *found_key,
                                   meshsync_bytes *value);
meshsync_status msy_encrypted_reserve(struct msy_store_txn *base, enum msy_table table,
                                      meshsync_bytes key, size_t value_len, enum msy_put_mode mode,
                                      uint8_t **value);
meshsync_status msy_encrypted_del(struct msy_store_txn *base, enum msy_table table,
                                  meshsync_bytes key);

#endif
