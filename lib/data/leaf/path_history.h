/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the history of a path from the log.
 *
 * For each op, the log stores the LSN of the previous write to the same path. The changes of a path
 * therefore form a linked list, which can be followed without reading unrelated changes. Callers
 * often look up many paths in the same change, so each loaded change is cached with a sorted index
 * of its ops.
 */
#ifndef MSY_LEAF_PATH_HISTORY_H
#define MSY_LEAF_PATH_HISTORY_H

#include "log/log.h"
#include "wire/change.h"

/* Index entry for one op. Entries are sorted by collection, path and op index. */
struct msy_pathlog_op {
    uint64_t first;      /* First 8 bytes of the path, big endian. Most comparisons need only
                            these. */
    uint64_t before;     /* LSN of the previous write to the path. 0 if there is none, or if the
                            previous write is in the same change. */
    uint32_t collection; /* Index into the change's collections. */
    uint32_t index;
    uint32_t at;   /* Offset in the change. */
    bool redacted; /* True if the op's value was erased. The op is then treated as a delete. */
};

struct msy_pathlog_change {
    struct msy_pathlog_change *next; /* Next change in the same hash slot. */
    size_t size;                     /* Bytes of this object and its arrays. */
    uint64_t lsn;
    struct msy_actor actor;
    uint64_t seq;
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    bool local, exact; /* The record flags of these names. */
    bool authorized;   /* True if the change is authorized (msy_history_authorized()). */
    bool
        discarded; /* True if compaction removed the change. It then has no actor, hash or ops, so a
                      path's history ends there. */
    meshsync_bytes bytes; /* Borrowed from the store transaction or from the `copy` buffer. */
    const struct msy_pathlog_op *ops;
    const struct msy_ref *refs;
    meshsync_bytes *collections;
    uint32_t ops_count, collections_count;
    uint32_t checksum; /* Of the record. */
    uint64_t round;    /* The cache's round in which the record was last read. */
    uint64_t releases; /* msy_store_releases() at that time. */
};

struct msy_pathlog {
    struct msy_store_txn *txn; /* Borrowed. The caller may replace it after msy_pathlog_reset(). */
    uint32_t space;
    struct msy_alloc *alloc;
    struct msy_pathlog_change **slots; /* Hash table of cached changes by LSN. Owned. */
    size_t bytes_kept;
    uint64_t bytes_read;               /* Size of all changes that were loaded. */
    uint64_t round;                    /* Incremented by msy_pathlog_expire() and by a swap. */
    uint32_t generation;               /* Incremented whenever the cache is emptied. */
    bool swapped;                      /* True after msy_pathlog_swap(). */
    struct msy_change *parsed;         /* Scratch, owned; too large for a stack frame. */
    struct msy_pathlog_sorted *sorted; /* Scratch. */
    uint32_t sorted_cap;
    struct msy_buf hashes;     /* Scratch. */
    msy_change_wants_fn wants; /* Filter on the paths to index, or NULL for all. */
    const void *wants_user;
    /* May be NULL. Loads the ops that pass the filter without reading the whole change, or returns
     * E_NOT_FOUND. The cache takes the result. See state/change_index.h. */
    meshsync_status (*load_excerpt)(const struct msy_pathlog *back, uint64_t lsn,
                                    struct msy_pathlog_change **change);
    struct msy_buf places; /* Scratch: positions of the ops that pass the filter. */
    /* Borrowed; may be NULL. If not NULL, only one change is cached at a time. The change's bytes
     * are copied to this buffer, so that they outlive the transaction. */
    struct msy_buf *copy;
};

void msy_pathlog_init(struct msy_pathlog *back, struct msy_alloc *alloc, struct msy_store_txn *txn,
                      uint32_t space);
void msy_pathlog_reset(struct msy_pathlog *back);
/* Empties the cache and installs `wants` as the path filter. Afterwards, only ops whose paths pass
 * the filter are indexed. If `wants` is NULL, all ops are indexed. With a filter, large changes
 * load about ten times faster. The `user` pointer is borrowed until the next call. */
void msy_pathlog_filter(struct msy_pathlog *back, msy_change_wants_fn wants, const void *user);
/* Call this after a write to the store. The cached changes keep their indexes, and find their
 * records again when they are next used. */
void msy_pathlog_expire(struct msy_pathlog *back);
/* Exchanges the cached changes of two logs without a filter or `copy`. This keeps their indexes for
 * a later transaction, which uses each only if its record has not been rewritten. */
void msy_pathlog_swap(struct msy_pathlog *a, struct msy_pathlog *b);
void msy_pathlog_fini(struct msy_pathlog *back);
/* Loads the change at an LSN. The result is valid until back->generation changes or the
 * store releases it. A discarded change has no ops. A damaged or lost one is E_STORE_CORRUPT. */
meshsync_status msy_pathlog_change(struct msy_pathlog *back, uint64_t lsn,
                                   struct msy_pathlog_change **change);
/* Like msy_pathlog_change(), for a change with a live op, which cannot have been discarded. */
meshsync_status msy_pathlog_live(struct msy_pathlog *back, uint64_t lsn,
                                 struct msy_pathlog_change **change);
/* Like msy_pathlog_change(), but the result may lack the ops at other paths, and its `bytes` may
 * then have only the op. An encrypted store thus need not decrypt a large change for each key. */
meshsync_status msy_pathlog_excerpt(struct msy_pathlog *back, uint64_t lsn,
                                    meshsync_bytes collection, meshsync_bytes path,
                                    struct msy_pathlog_change **out);
/* Like msy_change_parse_some(), for one op of a change or an excerpt. The result is valid until the
 * next call on `back`. */
meshsync_status msy_pathlog_parse_op(struct msy_pathlog *back,
                                     const struct msy_pathlog_change *change,
                                     const struct msy_pathlog_op *op, struct msy_change *parsed);
/* Finds the ops of a change at exactly this path. Returns *count entries at *ops, ascending by op
 * index. */
void msy_pathlog_ops(const struct msy_pathlog_change *change, meshsync_bytes collection,
                     meshsync_bytes path, const struct msy_pathlog_op **ops, uint32_t *count);
/* Like msy_pathlog_ops(), but also finds the ops at descendant paths. */
void msy_pathlog_below(const struct msy_pathlog_change *change, meshsync_bytes collection,
                       meshsync_bytes path, const struct msy_pathlog_op **ops, uint32_t *count);

/* A decoded op. It points into the bytes of its change. */
struct msy_pathlog_decoded {
    uint32_t kind;
    meshsync_bytes path;
    meshsync_bytes payload;
    uint32_t kills_count;
    struct msy_cursor kills; /* For msy_pathlog_next_kill(). */
};
void msy_pathlog_read(const struct msy_pathlog_change *change, const struct msy_pathlog_op *op,
                      struct msy_pathlog_decoded *decoded);
/* Reads the next dot that the op supersedes into *ref and *index. */
void msy_pathlog_next_kill(const struct msy_pathlog_change *change,
                           struct msy_pathlog_decoded *decoded, struct msy_ref *ref,
                           uint32_t *index);
/* Returns the reference by which other ops identify this change. */
struct msy_ref msy_pathlog_ref(const struct msy_pathlog_change *change);

#endif
