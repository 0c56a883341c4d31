/* SPDX-License-Identifier: Apache-2.0 */
/* The reference model for verification. It consists of a copy of the state in an in-memory store,
 * updated one op at a time, and that state's digests. It is implemented independently of the code
 * that normally applies changes. */
#ifndef MSY_VERIFY_MODEL_H
#define MSY_VERIFY_MODEL_H

#include "state/state.h"
#include "verify/change_starts.h"
#include "verify/compare.h"
#include "verify/key_ranges.h"
#include "verify/passes.h"

enum { MSY_MODEL_LEAF_BYTES_MAX = 64 << 20 };

struct msy_model_tip {
    uint64_t lsn;
    struct msy_tip tip;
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
    int32_t version; /* Space version. */
    bool totals;     /* True if digests hash counter totals instead of individual increments. */
    meshsync_verify_report *report;
    enum msy_verify_mode mode;
    const struct msy_log_index *log_index; /* Borrowed; may be NULL. */
    struct msy_passes pass_ops;
    struct msy_starts starts;
    /* The SUM rows of each pass, with 4 bytes of the row's hash as LSN and its slot as index. */
    struct msy_passes pass_sums;
    uint32_t pass, passes;
    uint32_t pass_crc;             /* Of the listed parts that this pass has read. */
    struct msy_key_ranges *ranges; /* Borrowed. The keys of each pass. */
    struct msy_model_tip *tips;    /* Owned. The large changes of this pass, in log order. */
    uint32_t tips_count, tips_cap;
    uint32_t numbers[MSY_CHANGE_COLLECTIONS_MAX]; /* Local numbers of the change's collections. */
    struct msy_store *memory;
    /*
     * Transaction on the in-memory store, which reuses three tables. STATE holds the replayed
     * state. KILLS lists ops that were superseded before they arrived. PEERS holds unauthorized
     * counter increments that no reset includes yet, and the LSN of the last reset of each counter
     * affected by an undo. In version 3, it names the image from which each sum came.
     */
    struct msy_store_txn *model;
    struct msy_change *change;
    struct msy_change_header *header; /* Scratch for the headers of other changes. */
    struct msy_buf hashes;
    struct msy_buf parts;          /* The listed parts of a change, each at its own offset. */
    struct msy_buf value, encoded; /* The leaf as it was loaded, and as it is saved. */
    struct msy_leaf leaf;
    struct msy_rewind *rewind; /* Owned, or NULL. Caches the changes read at `rewind_lsn`. */
    uint64_t rewind_lsn;
    uint64_t lsn;
    bool authorized;                   /* True if the change at `lsn` is authorized. */
    struct msy_model_digest **digests; /* Owned, including the digests; sorted by collection. */
    uint32_t digests_count, digests_cap;
    bool counted; /* True if the digests are frozen, so that further ops do not update them. */
    /* The number of paths that further ops may then add. It bounds the model of a busy node. */
    uint32_t new_paths_left;
    uint64_t omitted_lsn; /* The first change that added a path beyond these, or 0. */
};

/* Returns true if a state key belongs to the current pass. */
bool msy_model_has(const struct msy_model *at, meshsync_bytes key);
/* These functions copy the leaf with this state key from the model to at->leaf, and back. */
meshsync_status msy_model_load(struct msy_model *at, meshsync_bytes key);
meshsync_status msy_model_save(struct msy_model *at, meshsync_bytes key);
/* Gets the digest of a collection, creating an empty one if necessary. */
meshsync_status msy_model_digest_of(struct msy_model *at, uint32_t collection,
                                    struct msy_model_digest **digest);
/* Adds one op, identified by actor, seq and index, to the digest of its collection. */
meshsync_status msy_model_count_dot(struct msy_model *at, uint32_t collection,
                                    const struct msy_actor *actor, uint64_t seq, uint32_t index,
                                    const uint8_t *op_hash);
/* Adds the counter totals in at->leaf to the digest of its collection. `key` is the counter's state
 * key. Does nothing if the space's digests hash individual increments. */
meshsync_status msy_model_count_totals(struct msy_model *at, meshsync_bytes key);
/* Remembers the tip of at->change, so that it is not read again for each of its values. */
meshsync_status msy_model_note_tip(struct msy_model *at, const uint8_t *hash);
/* Gets the actor, seq and hash of the change at an LSN. */
meshsync_status msy_model_tip(struct msy_model *at, uint64_t lsn, struct msy_tip *tip);
/* Applies at->change->ops[i]. index is the op's position in the full change, which differs from i
 * if only some ops were parsed. */
meshsync_status msy_model_op(struct msy_model *at, uint32_t i, uint32_t index);

#endif
