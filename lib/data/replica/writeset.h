/* SPDX-License-Identifier: Apache-2.0 */
/* The write set of one batch. Each leaf that the batch touches is read once, modified in memory,
 * and written once when the batch is flushed, in key order. The write set also holds the digest
 * updates of the touched collections. */
#ifndef MSY_REPLICA_WRITESET_H
#define MSY_REPLICA_WRITESET_H

#include "base/arena.h"
#include "base/parallel_job.h"
#include "log/log.h"
#include "replica/tag_preserve.h"
#include "secure/crypto.h"
#include "state/state.h"

struct msy_ws_leaf {
    struct msy_leaf leaf; /* Payloads are borrowed from the arena. */
    const uint8_t *key;   /* Stored in the arena. */
    uint32_t key_len;
    uint32_t space;
    uint64_t key_hash;
    uint32_t slot;         /* Index in the set's hash table. */
    uint32_t position;     /* Index in the pool. */
    uint64_t lsn_before;   /* The previous value of leaf.last_lsn. Valid only if this batch has
                            written the leaf. */
    uint64_t own_lsn;      /* LSN of the last local change that added to the counter. */
    struct msy_totals own; /* What that change added. */
    uint8_t total[32];     /* Key of the counter's digest element; valid if in_sum is set. */
    bool in_sum;
    bool marked; /* Set only by msy_writeset_mark(). */
    bool existed;
    bool below; /* True if the batch has written a descendant of this path. */
};

/* The batch's update to the digest of one collection. A digest is a sum over the collection's live
 * dots. */
struct msy_ws_digest {
    uint32_t space;
    uint32_t collection;
    uint64_t entries;      /* Number of live dots, including the batch's. */
    uint32_t deltas_count; /* Number of stored deltas: dots not yet added to the stored sum. */
    bool dirty;
    bool summed;           /* True if at least one dot has been added to `sum`. */
    struct msy_lthash sum; /* The amount to add to the stored sum. */
};

/* A dot to add to or remove from the digest of a collection. */
struct msy_ws_dot {
    struct msy_lthash_element element;
    uint32_t digest; /* Index in the set's `digests`. */
    bool add;
};

enum { MSY_WS_POOL_ROWS = 32, MSY_WS_POOL_LEAVES = 4096 };

struct msy_writeset {
    struct msy_alloc *alloc;
    struct msy_store_txn *txn; /* Transaction of the batch. */
    struct msy_arena arena;
    struct msy_ws_leaf *pool[MSY_WS_POOL_ROWS]; /* Reusable rows of MSY_WS_POOL_LEAVES leaves. */
    uint32_t pool_rows;
    uint32_t count;
    uint32_t next;   /* The leaf after the one that was returned last. */
    uint32_t linked; /* The leaves before this one are in `slots`. */
    bool ascending;  /* True if the leaves were added in key order. */
    struct msy_store_gap gap;
    uint32_t missing_count; /* Number of consecutive new leaves that the store lacked. */
    uint32_t *slots;        /* Open-addressing hash table of the leaves. 0 is a free slot. */
    uint32_t slots_cap;
    struct msy_ws_rank *marked; /* The leaves that await a flush. It has capacity for all leaves. */
    uint32_t marked_count, marked_cap;
    struct msy_ws_digest *digests;
    uint32_t digests_count, digests_cap;
    const struct msy_helper *helper; /* Borrowed; may be NULL. */
    /* Callback that returns true if a space's digests represent each counter by its totals. If so,
     * the write set updates the digests whenever a counter's leaf changes. */
    bool (*totals)(void *user, uint32_t space);
    void *user;
    struct msy_ws_dot *dots;
    uint32_t dots_count, dots_cap, parts_cap;
    struct msy_lthash *parts; /* The sum of each chunk of `dots`. */
    struct msy_job summing;   /* Computes `parts` while the batch goes on. */
    uint8_t hash_key[16];
    uint64_t hash_words[11]; /* The key for hashing short keys, derived from hash_key. */
    struct msy_buf scratch;
    struct msy_preserver preserver;
};

void msy_writeset_init(struct msy_writeset *set, struct msy_alloc *alloc,
                       const uint8_t hash_key[16]);
void msy_writeset_fini(struct msy_writeset *set);
void msy_writeset_begin(struct msy_writeset *set, struct msy_store_txn *txn);
/* Gets the leaf at `path`, reading it from the store on first use. The leaf is valid until the next
 * msy_writeset_begin() or msy_writeset_drop_leaves(). Returns E_STORE_CORRUPT if it is damaged. */
meshsync_status msy_writeset_leaf(struct msy_writeset *set, uint32_t space, uint32_t collection,
                                  meshsync_bytes path, struct msy_ws_leaf **leaf);
/* Notes that a leaf was modified, so that the next flush writes it. */
void msy_writeset_mark(struct msy_writeset *set, struct msy_ws_leaf *leaf);
/* Announces the next calls of msy_writeset_leaf(), for up to MSY_STORE_PREFETCH_KEYS_MAX paths. A
 * wrong hint only costs time. */
void msy_writeset_prefetch(struct msy_writeset *set, uint32_t space, uint32_t collection,
                           const meshsync_bytes *paths, size_t count);
/* Like msy_writeset_leaf(), but takes a key of the state table. */
meshsync_status msy_writeset_leaf_key(struct msy_writeset *set, meshsync_bytes key,
                                      struct msy_ws_leaf **leaf);
meshsync_status msy_writeset_digest(struct msy_writeset *set, uint32_t space, uint32_t collection,
                                    struct msy_ws_digest **digest);
/* Adds a dot to a digest or removes it. The sum is updated no later than the next flush. */
meshsync_status msy_writeset_dot(struct msy_writeset *set, const struct msy_ws_digest *digest,
                                 const uint8_t key[32], const uint8_t nonce[12], bool add);
/* Returns the leaf if the batch has already read it, or NULL otherwise. */
struct msy_ws_leaf *msy_writeset_cached(struct msy_writeset *set, meshsync_bytes key);
/* Immediately writes a leaf that is not in the set. */
meshsync_status msy_writeset_put(struct msy_writeset *set, meshsync_bytes key,
                                 const struct msy_leaf *leaf);
/* Discards all leaves, which must have been flushed, but keeps the digests. Call before freeing
 * payloads that the leaves borrow, or to bound memory. */
void msy_writeset_drop_leaves(struct msy_writeset *set);
/* Flushes and discards the leaves if those of another change might not fit. */
meshsync_status msy_writeset_make_room(struct msy_writeset *set);
/* Copies `bytes` into the batch's arena. The result's data is NULL if out of memory. */
meshsync_bytes msy_writeset_keep(struct msy_writeset *set, meshsync_bytes bytes);
/* Writes every modified leaf in key order; the leaves remain usable. Call before a range scan of
 * the state and at the end of the batch. It visits only those leaves. */
meshsync_status msy_writeset_flush_leaves(struct msy_writeset *set);
meshsync_status msy_writeset_flush(struct msy_writeset *set);

#endif
