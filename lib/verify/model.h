/* SPDX-License-Identifier: Apache-2.0 */
/* The reference model for verification: leaves in an in-memory store, updated one op at a time, and
 * the LtHash sums of their dots. It is implemented independently of the replica's apply path. */
#ifndef MSY_VERIFY_MODEL_H
#define MSY_VERIFY_MODEL_H

#include "state/state.h"
#include "verify/compare.h"
#include "verify/passes.h"

enum {
    MSY_MODEL_LEAF_BYTES_MAX = 64 << 20,
    MSY_MODEL_AUTHORS = 4096 /* A power of two. */
};

/* Cached actor and seq of the change at an LSN. */
struct msy_model_author {
    uint64_t lsn;
    struct msy_actor actor;
    uint64_t seq;
};

struct msy_model_digest {
    uint32_t collection;
    uint64_t entries;
    struct msy_lthash sum;
    struct msy_lthash stored; /* The sum in the DIGEST table. */
};

struct msy_model {
    struct msy_alloc *alloc;
    struct msy_store_txn *txn;
    uint32_t space;
    int32_t version; /* Space version, or 0 if not read yet. */
    bool totals;     /* Digests use counter totals instead of individual increments. */
    meshsync_verify_report *report;
    enum msy_verify_mode mode;
    const struct msy_log_index *log_index; /* Borrowed; may be NULL. */
    struct msy_passes pass_ops;
    uint32_t pass, passes;
    uint64_t *stored;                             /* Owned. Number of stored leaves in each pass. */
    struct msy_model_author *authors;             /* Owned. Cache with MSY_MODEL_AUTHORS slots. */
    uint32_t numbers[MSY_CHANGE_COLLECTIONS_MAX]; /* Local numbers of the change's collections. */
    struct msy_store *memory;
    /* The model's in-memory store uses three tables for its own purposes. STATE holds leaves. KILLS
     * holds dots that were superseded before they arrived. PEERS holds excluded increments that no
     * reset covers yet, and a mark for each counter that has an undo. */
    struct msy_store_txn *model;
    struct msy_change *change;
    struct msy_change_header *header; /* Scratch for the headers of other changes. */
    struct msy_buf hashes;
    struct msy_buf value;
    struct msy_leaf leaf;
    uint64_t lsn;
    bool authorized;                   /* The change at lsn is authorized. */
    struct msy_model_digest **digests; /* Owned, including the digests; sorted by collection. */
    uint32_t digests_count, digests_cap;
    bool counted; /* The digests are frozen; further ops do not update them. */
};

/* These two functions return the pass to which a state key belongs, and whether that is the current
 * pass. */
uint32_t msy_model_pass_of(const struct msy_model *at, meshsync_bytes key);
bool msy_model_has(const struct msy_model *at, meshsync_bytes key);
/* Gets the digest of a collection, creating an empty one if necessary. */
meshsync_status msy_model_digest_of(struct msy_model *at, uint32_t collection,
                                    struct msy_model_digest **digest);
/* Adds a dot to the sum of its collection. */
meshsync_status msy_model_count_dot(struct msy_model *at, uint32_t collection,
                                    const struct msy_actor *actor, uint64_t seq, uint32_t index,
                                    const uint8_t *op_hash);
/* Adds the counter totals of at->leaf, whose state key is `key`, to the sum of its collection. Does
 * nothing unless digests use counter totals. */
meshsync_status msy_model_count_totals(struct msy_model *at, meshsync_bytes key);
/* Gets the actor and seq of the change at an LSN. The result is cached, because many leaves share
 * one large change. */
meshsync_status msy_model_author_of(struct msy_model *at, uint64_t lsn,
                                    struct msy_model_author **name);
/* Applies at->change->ops[i]. index is the op's position in the full change, which differs from i
 * if only some ops were parsed. */
meshsync_status msy_model_op(struct msy_model *at, uint32_t i, uint32_t index);

#endif
