/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads back what changes did at a path. The log keeps for each op the LSN that wrote its path
 * before, so the changes of a path are a list, and reading it costs nothing for other paths. Many
 * paths of one change are often read one after another, in any order, so a list of the ops of each
 * change that was read is kept for a while.
 */
#ifndef MSY_LEAF_PATH_HISTORY_H
#define MSY_LEAF_PATH_HISTORY_H

#include "log/log.h"
#include "wire/change.h"

/* Where an op is, in the order of collection, path and index. */
struct msy_back_op {
    uint64_t first;  /* The first bytes of the path, big endian: most searches look no further. */
    uint64_t before; /* LSN that wrote the path before; 0: none, or this change's own. */
    uint32_t collection; /* Index into the change's collections. */
    uint32_t index;
    uint32_t at; /* Offset in the change. */
    bool blank;  /* It reads as a delete, and had put a value that was erased. */
};

struct msy_back_change {
    struct msy_back_change *older; /* In its slot. */
    size_t size;                   /* Of this object with its arrays. */
    uint64_t lsn;
    struct msy_actor actor;
    uint64_t seq;
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    bool local;
    bool counts;          /* msy_history_counts(). */
    bool forgotten;       /* Only its name is left: it has no ops, and the way back ends. */
    meshsync_bytes bytes; /* Lent by the store's transaction, or by copy. */
    const struct msy_back_op *ops;
    const struct msy_ref *refs;
    const meshsync_bytes *collections;
    uint32_t ops_count, collections_count;
};

struct msy_back {
    struct msy_store_txn *txn; /* Lent; the caller may set it anew after msy_back_reset(). */
    uint32_t space;
    struct msy_alloc *alloc;
    struct msy_back_change **slots; /* By LSN; owned. */
    size_t bytes_kept;
    uint32_t generation;            /* Raised when kept changes are forgotten. */
    struct msy_change *parsed;      /* Scratch, owned: too large for a stack frame. */
    struct msy_back_sorted *sorted; /* Scratch. */
    uint32_t sorted_cap;
    struct msy_buf hashes;     /* Scratch. */
    msy_change_wants_fn wants; /* NULL: all ops are kept. */
    const void *wants_user;
    struct msy_buf places; /* Scratch: of the ops that are wanted. */
    struct msy_buf *copy;  /* Lent; NULL: none. Else it holds the bytes of the one change that is
                              kept, which then outlives the transaction. */
};

void msy_back_init(struct msy_back *back, struct msy_alloc *alloc, struct msy_store_txn *txn,
                   uint32_t space);
void msy_back_reset(struct msy_back *back);
/* From now on only ops at some paths are found, which takes a tenth of the time in large changes.
 * wants NULL: all. user is lent until the next call. */
void msy_back_want(struct msy_back *back, msy_change_wants_fn wants, const void *user);
void msy_back_fini(struct msy_back *back);
/* The change at an LSN, valid until back->generation is another one. E_STORE_CORRUPT, also when
 * there is none. One of which only the name is left has no ops. */
meshsync_status msy_back_change(struct msy_back *back, uint64_t lsn,
                                struct msy_back_change **change);
/* The ops of a change at exactly this path: *count of them at *ops, ascending by index. */
void msy_back_ops(const struct msy_back_change *change, meshsync_bytes collection,
                  meshsync_bytes path, const struct msy_back_op **ops, uint32_t *count);
/* The same for the paths at and below. */
void msy_back_below(const struct msy_back_change *change, meshsync_bytes collection,
                    meshsync_bytes path, const struct msy_back_op **ops, uint32_t *count);

/* What an op says. Lends like the change. */
struct msy_back_said {
    uint32_t kind;
    meshsync_bytes path;
    meshsync_bytes payload;
    uint32_t kills_count;
    struct msy_cursor kills; /* For msy_back_kill(). */
};
void msy_back_read(const struct msy_back_change *change, const struct msy_back_op *op,
                   struct msy_back_said *said);
/* The next dot that the op kills: *ref and its index. */
void msy_back_kill(const struct msy_back_change *change, struct msy_back_said *said,
                   struct msy_ref *ref, uint32_t *index);
/* The change as kills name it. */
struct msy_ref msy_back_ref(const struct msy_back_change *change);

#endif
