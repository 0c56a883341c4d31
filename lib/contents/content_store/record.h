/* SPDX-License-Identifier: Apache-2.0 */
/* The record of a content. Saving one keeps the totals, the fetch queue and the eviction order in
 * step with it. These functions run inside an operation. */
#ifndef MSY_CONTENT_STORE_RECORD_H
#define MSY_CONTENT_STORE_RECORD_H

#include "content_store/index.h"

/* Flags beside those of enum msy_cstore_flag. */
enum {
    MSY_CS_PUBLIC_FLAGS = 0xff,
    MSY_CS_WAS_READ = 1 << 8,
    MSY_CS_TRANSIENT = 1 << 9,  /* Entered a full cache, and leaves it first once read. */
    MSY_CS_DAMAGED = 1 << 10,   /* Absent ranges of the file may hold other bytes than zeros. */
    MSY_CS_ERASED = 1 << 11,    /* Refuses a folder's file, and a running transfer's chunks. */
    MSY_CS_TENTATIVE = 1 << 12, /* See struct msy_cstore_info for these two. */
    MSY_CS_LOST_ADD = 1 << 13,
    MSY_CS_PATCHED = 1 << 18,    /* It has an own link. See content_store/link_rows.h. */
    MSY_CS_IS_PATCH = 1 << 19,   /* It is the patch of a link. */
    MSY_CS_HAS_PIECES = 1 << 20, /* Some segments exist. */
    MSY_CS_SPLIT = 1 << 21,      /* All exist, and they take the place of a file. */
    /* In the row, this replaces the full `stored_bytes` of a split content. Release 0.3 thus takes
     * the content for absent. */
    MSY_CS_ALL_PIECES = 1 << 22,
    MSY_CS_JOINED = 1 << 23, /* Release 0.4 or 0.5 made it whole again, for release 0.3. */
    MSY_CS_OLD = 1 << 24,    /* See enum msy_cstore_mark for these two. */
    MSY_CS_SNAPSHOT = 1 << 25,
    MSY_CS_BORROWED = 1 << 29,    /* Its one in-place copy is only a base for deltas. */
    MSY_CS_GIVEN = 1 << 30,       /* See `was_given` in struct msy_cstore_info. */
    MSY_CS_HAS_EXTENTS = 1 << 14, /* See content_store/cold_index.h. */
    MSY_CS_COLD = 1 << 15,
    MSY_CS_HAS_BAD_EXTENTS = 1 << 16, /* Or had, and is not cold again yet. */
    MSY_CS_FOUND = 1 << 17,
    MSY_CS_WINDOW = 1 << 26, /* Its present bytes are uploaded although it is incomplete. */
    MSY_CS_UNSENT = 1 << 27, /* Listed for upload. Saving the record sets and clears this. */
    MSY_CS_RENEWED = 1 << 28 /* Cold, but written again. It is unsent until its objects are seen. */
};
#define MSY_CS_LINKED (UINT64_C(1) << 31) /* It is the base or the patch of an own link, */
#define MSY_CS_NEEDED (UINT64_C(1) << 32) /* whose target depends on it, */
#define MSY_CS_FIRM (UINT64_C(1) << 33)   /* and cannot be evicted. */
#define MSY_CS_JUDGED (UINT64_C(1) << 34) /* A base has been sought for it. */
/* The order of eviction. */
enum msy_cs_tier { MSY_CS_TIER_TRANSIENT, MSY_CS_TIER_CACHE, MSY_CS_TIER_REPLACED, MSY_CS_TIERS };
/* Added to the tier of a split content, which release 0.3 must not evict. */
enum { MSY_CS_TIER_SPLIT = 8 };

/* Stored as varints in this order. */
struct msy_cs_fields {
    uint64_t flags;
    uint64_t file, offset; /* Where the bytes are. `file` is 0 if there are none. */
    uint64_t stored_bytes, disk_bytes;
    uint64_t lists, list_bytes; /* The number under which its list nodes are, or 0. */
    uint64_t adds, added_ms;    /* Local adds that no live use has followed, and the latest one. */
    uint64_t recency, touched_ms;
    uint64_t position, priority; /* `position` is 0 unless queued. */
    uint64_t uses, live_uses, pins, copies, stale_copies;
};
struct msy_cs_record {
    struct msy_content_root root;
    struct msy_cs_fields is, was;
};

/* The fields of an unknown content are zero. */
void msy_cs_load(struct msy_cstore *store, const struct msy_content_root *root,
                 struct msy_cs_record *record);
void msy_cs_save(struct msy_cstore *store, struct msy_cs_record *record);
/* Loads the record after record->root, among those whose ids share its first `id_bytes`. */
bool msy_cs_record_next(struct msy_cstore *store, size_t id_bytes, struct msy_cs_record *record);
meshsync_bytes msy_cs_unsent_key(uint64_t order, const struct msy_content_root *root,
                                 struct msy_cs_key *key);
void msy_cs_refresh(struct msy_cstore *store, struct msy_cs_record *record);
static inline bool msy_cs_is_passing(const struct msy_cs_fields *fields)
{
    return (fields->flags & MSY_CSTORE_PASSING) != 0 && fields->live_uses > 0;
}
static inline bool msy_cs_is_cache(const struct msy_cs_fields *fields)
{
    return (fields->flags & MSY_CSTORE_KEEP) == 0 && fields->pins == 0 && fields->position == 0;
}
/* True if a user's file may be the only copy. */
static inline bool msy_cs_may_leave(const struct msy_cs_fields *fields)
{
    return fields->pins == 0 && (fields->flags & (MSY_CSTORE_OWN_COPY | MSY_CS_NEEDED)) == 0;
}
/* Forgets a borrowed file, which a killed process may have left registered. */
void msy_cs_end_loan(struct msy_cstore *store, struct msy_cs_record *record);
void msy_cs_dequeue(struct msy_cstore *store, struct msy_cs_record *record);
/* Queues a content that has lost bytes, if this node is responsible for it. */
void msy_cs_requeue(struct msy_cstore *store, struct msy_cs_record *record);
/* Holds are not rolled back. Returns false if it took none. */
bool msy_cs_hold(struct msy_cstore *store, const struct msy_content_root *root);
void msy_cs_release(struct msy_cstore *store, const struct msy_content_root *root);
bool msy_cs_is_held(const struct msy_cstore *store, const struct msy_content_root *root);
bool msy_cs_is_new(const struct msy_cstore *store, const struct msy_cs_record *record);

/* False if eviction can free the content's bytes, if need be after those of its dependants. */
bool msy_cs_must_stay(const struct msy_cs_fields *fields);
/* Returns false if the content cannot be evicted now. */
bool msy_cs_eviction_key(const struct msy_cs_fields *fields, struct msy_cs_key *key);
bool msy_cs_may_split(const struct msy_cs_fields *fields, uint64_t size);
void msy_cs_propose_split(struct msy_cstore *store, const struct msy_content_root *root);

static inline bool msy_cs_is_split(const struct msy_cs_fields *fields)
{
    return fields->file == 0 && (fields->flags & MSY_CS_SPLIT) != 0;
}
/* True if its present ranges are those that its own link yields. */
static inline bool msy_cs_is_patched(const struct msy_cs_fields *fields)
{
    return fields->file == 0 && (fields->flags & MSY_CS_PATCHED) != 0;
}
static inline bool msy_cs_has_bytes(const struct msy_cs_fields *fields)
{
    return fields->file != 0 || (fields->flags & (MSY_CS_SPLIT | MSY_CS_PATCHED)) != 0;
}
static inline bool msy_cs_has_file(const struct msy_cs_fields *fields, uint64_t size)
{
    return fields->file != 0 && fields->stored_bytes == size;
}
/* True if the content is only in a folder's .meshsync/old. */
static inline bool msy_cs_is_old_file(const struct msy_cs_fields *fields)
{
    return !msy_cs_has_bytes(fields) && fields->copies > 0 && (fields->flags & MSY_CS_OLD) != 0;
}
static inline bool msy_cs_is_stored(const struct msy_cs_record *record)
{
    return msy_cs_has_bytes(&record->is) && record->is.stored_bytes == record->root.size;
}
static inline bool msy_cs_is_local(const struct msy_cs_record *record)
{
    return msy_cs_is_stored(record) || record->is.copies > 0;
}
/* Users write a file again to repair it, and its object may have been deleted. */
static inline void msy_cs_renew(struct msy_cs_record *record)
{
    record->is.flags |=
        (record->is.flags & (MSY_CS_COLD | MSY_CS_FOUND)) == MSY_CS_COLD ? MSY_CS_RENEWED : 0u;
}
/* True if the local bytes are only cache. */
static inline bool msy_cs_is_uploaded(const struct msy_cs_fields *fields)
{
    return (fields->flags & (MSY_CS_COLD | MSY_CS_RENEWED)) == MSY_CS_COLD;
}
static inline bool msy_cs_is_complete(const struct msy_cs_record *record)
{
    return msy_cs_is_local(record) || (record->is.flags & MSY_CS_COLD) != 0;
}

#endif
