/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks how many ops of each change are still live while the compaction watermark advances
 * (replica/compact.h).
 *
 * An op can supersede another op only if both are at the same path. To make this check cheap, the
 * op offsets of each change are cached between compaction steps. The bitmaps of superseded ops are
 * updated in memory during a step, and written when the step ends.
 */
#ifndef MSY_REPLICA_COMPACT_LIVENESS_H
#define MSY_REPLICA_COMPACT_LIVENESS_H

#include "replica/machine.h"

struct msy_liveness; /* Opaque. */

/* Liveness information about one change. */
struct msy_liveness_entry {
    uint64_t lsn;    /* 0 if the slot is empty. */
    uint32_t ops;    /* Number of ops, or 0 if the change is a stub. */
    uint32_t values; /* Number of ops that need a dead mark: all except intact deletes. */
    uint32_t dead;   /* Number of ops that are marked as superseded. */
    uint32_t dropped;
    uint32_t half_ops;  /* Fewer ops than this cannot make up half of the change's bytes. */
    uint64_t expiry_ms; /* Its place in the expiry queue, or 0. */
    uint32_t control;   /* Local number of the control collection, if the change uses it, or 0. */
    bool stays;         /* True if the record has the flag MSY_RECORD_RETAINED. */
    bool kept;          /* True if this step has found that the change cannot be discarded. */
    bool listed;        /* True if the change is known to be queued for trimming. */
    /* Private to the cache: */
    bool counted;    /* True if `dead` is valid for the current compaction step. */
    bool unnumbered; /* True if it defines a collection that may get its number later. */
    bool dirty;      /* True if the change's bitmaps of superseded ops have unwritten updates. */
    /* For every 32 ops, the offset of the first and a bitmap of those that are not deletes. Then
     * the local numbers of its collections, and of those that it defines. Owned. */
    uint32_t *places;
    uint32_t places_count, collections_count;
    uint32_t step; /* The step that last used the entry. */
};

/* Returns the local number of the change's collection at `index`. */
static inline uint32_t msy_liveness_collection(const struct msy_liveness_entry *entry,
                                               uint32_t index)
{
    return entry->places[entry->places_count + index];
}

/* Returns true if the change seems to have no live ops and no other reason to be kept. */
static inline bool msy_liveness_obsolete(const struct msy_liveness_entry *entry)
{
    return entry->ops > 0 && !entry->stays && !entry->kept && entry->dead >= entry->values;
}

/* Returns true if the change is worth trimming, because at most half of its remaining ops are
 * needed. Each trim therefore halves the change, so all trims together cost at most twice as much
 * as the first. A few dead ops may be enough too, if they are much larger than the others. */
static inline bool msy_liveness_sparse(const struct msy_liveness_entry *entry)
{
    const uint32_t left = entry->ops - entry->dropped;
    const uint32_t live = entry->values > entry->dead ? entry->values - entry->dead : 0;
    return left > 0 && !entry->stays && (2 * live <= left || left - live >= entry->half_ops);
}

/* Identifies an op to be marked as superseded. The op is marked only if it is at `path` in
 * `collection`. */
struct msy_liveness_op {
    uint64_t lsn;
    uint32_t index;
    uint32_t collection; /* Local collection number. */
    meshsync_bytes path;
    bool resets; /* True for a reference of a range list, which supersedes only a RESET op. */
};

/* Returns NULL if out of memory. */
struct msy_liveness *msy_liveness_new(struct msy_replica *replica);
void msy_liveness_free(struct msy_liveness *cache);
/* Starts a compaction step. Invalidates the cached bitmaps of superseded ops, because other code
 * may have changed them since the last step. */
void msy_liveness_begin(struct msy_liveness *cache, struct msy_space_state *space);
/* Gets the collection whose retention applies to the schema or layout record at `path`. It is
 * MSY_WATERMARKS_SHARED if that collection has never had data. */
meshsync_status msy_liveness_defined(const struct msy_liveness *cache, meshsync_bytes path,
                                     uint32_t *collection);
/* Gets the cache entry for the change at `lsn`. The entry is valid until the next call. Returns
 * E_STORE_CORRUPT if the log record is missing or damaged. */
meshsync_status msy_liveness_get(struct msy_liveness *cache, uint64_t lsn,
                                 struct msy_liveness_entry **entry);
/* Does one slice of caching the change at `lsn`. Returns E_BUSY while slices remain. Without this
 * call, msy_liveness_get() reads a change in one piece. */
meshsync_status msy_liveness_prepare(struct msy_liveness *cache, uint64_t lsn);
/* Caches a change that the caller has parsed from `record`, which saves reading it again. */
meshsync_status msy_liveness_offer(struct msy_liveness *cache, uint64_t lsn,
                                   const struct msy_record *record,
                                   const struct msy_change *change);
/* Returns true once for every few hundred kilobytes that the cache has had to read. */
bool msy_liveness_has_read_much(struct msy_liveness *cache);
/* Empties the cache, whose bitmaps must have been flushed. */
void msy_liveness_clear(struct msy_liveness *cache);
/* Marks an op as superseded, provided that the op is at the given path and its kind can be
 * superseded. */
meshsync_status msy_liveness_supersede(struct msy_liveness *cache, const struct msy_liveness_op *op,
                                       struct msy_liveness_entry **entry);
/* Marks op `index` of the change at `lsn`, whatever its kind and path. */
meshsync_status msy_liveness_mark(struct msy_liveness *cache, uint64_t lsn, uint32_t index,
                                  struct msy_liveness_entry **entry);
/* Sets *has if an op is neither dead nor a plain delete. The counts in the entry only suggest this,
 * because deletes can have dead marks too. */
meshsync_status msy_liveness_has_value(struct msy_liveness *cache,
                                       const struct msy_liveness_entry *entry, bool *has);
/* Drops the cache entry and the unwritten bitmaps of a change that was discarded. */
void msy_liveness_evict(struct msy_liveness *cache, struct msy_liveness_entry *entry);
/* Writes all modified bitmaps of superseded ops to the store. */
meshsync_status msy_liveness_flush(struct msy_liveness *cache);

#endif
