/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a naive replay of the log makes of it: leaves in a store in memory, changed by one op at a
 * time, and the sums of their dots. It shares no code with the apply path.
 */
#ifndef MSY_VERIFY_MODEL_H
#define MSY_VERIFY_MODEL_H

#include "state/state.h"
#include "verify/compare.h"
#include "verify/passes.h"

enum {
    MSY_MODEL_LEAF_BYTES_MAX = 64 << 20,
    MSY_MODEL_NAMES = 4096 /* A power of two. */
};

/* Who made the change at an LSN. */
struct msy_model_name {
    uint64_t lsn;
    struct msy_actor actor;
    uint64_t seq;
};

struct msy_model_digest {
    uint32_t collection;
    uint64_t entries;
    struct msy_lthash sum;
    struct msy_lthash stored; /* What the table has. */
};

struct msy_model {
    struct msy_alloc *alloc;
    struct msy_store_txn *txn;
    uint32_t space;
    int32_t version; /* Of the space; 0: nobody has looked yet. */
    bool totals;     /* Its digests have the totals of counters, and not each increment. */
    meshsync_verify_report *report;
    enum msy_verify_mode mode;
    const struct msy_trail *trail; /* Lent; may be NULL. */
    struct msy_route route;
    uint32_t pass, passes;
    uint64_t *stored;             /* Owned: leaves of each pass that the store has. */
    struct msy_model_name *names; /* Owned: MSY_MODEL_NAMES of them. */
    uint32_t numbers[MSY_CHANGE_COLLECTIONS_MAX]; /* Local, of the change's collections. */
    struct msy_store *memory;
    /* STATE: leaves. KILLS: kills whose dot is still to come. PEERS: increments that do not count,
     * and that no reset took away; and counters of which something was taken back. */
    struct msy_store_txn *model;
    struct msy_change *change;
    struct msy_change_header *header; /* Of another change than the one at hand. */
    struct msy_buf hashes;
    struct msy_buf value;
    struct msy_leaf leaf;
    uint64_t lsn;
    bool counts;                       /* The change at lsn. */
    struct msy_model_digest **digests; /* Owned, with what they point to; by collection. */
    uint32_t digests_count, digests_cap;
    bool counted; /* The digests are those of an earlier moment, and stay so. */
};

/* In which pass is the leaf with this key, and is it in that at hand? */
uint32_t msy_model_pass_of(const struct msy_model *at, meshsync_bytes key);
bool msy_model_has(const struct msy_model *at, meshsync_bytes key);
/* The sum of a collection; an empty one is made when it has none. */
meshsync_status msy_model_digest_of(struct msy_model *at, uint32_t collection,
                                    struct msy_model_digest **digest);
/* Adds a dot to the sum of its collection. */
meshsync_status msy_model_count_dot(struct msy_model *at, uint32_t collection,
                                    const struct msy_actor *actor, uint64_t seq, uint32_t index,
                                    const uint8_t *op_hash);
/* Adds the totals of at->leaf, which lies at a state key, where digests have those. */
meshsync_status msy_model_count_totals(struct msy_model *at, meshsync_bytes key);
/* Only actor and seq, which are kept: a large change has the dots of many leaves. */
meshsync_status msy_model_named(struct msy_model *at, uint64_t lsn, struct msy_model_name **name);
/* Applies the i-th op that was parsed, whose index in its change is given. */
meshsync_status msy_model_op(struct msy_model *at, uint32_t i, uint32_t index);

#endif
