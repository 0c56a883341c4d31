/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The second module header of lib/contents/content_store: what the index records about a cold tier
 * (docs/internals/cold-tier.md). An *extent* is a run of whole chunks of one content in one
 * *object*. A content is *cold* if good extents cover all of it. Its local bytes are then cache.
 */
#ifndef MSY_CONTENT_STORE_COLD_INDEX_H
#define MSY_CONTENT_STORE_COLD_INDEX_H

#include "content_store/content_store.h"

/* The offset of an extent of zeros, which takes no bytes. */
#define MSY_CSTORE_HOLE UINT64_MAX

struct msy_cstore_extent {
    struct msy_content_root root;
    struct msy_cstore_range range;
    uint64_t object, offset;
    bool is_bad; /* It failed its last check. It stays, because the fault may pass. */
};

enum msy_cstore_object_flag { MSY_CSTORE_OBJECT_DAMAGED = 1, MSY_CSTORE_OBJECT_MISSING = 2 };
/* Stored as varints in this order. */
struct msy_cstore_object {
    uint64_t bytes;         /* In the tier. */
    uint64_t extents;       /* Those that a content still needs. */
    uint64_t garbage_bytes; /* Not 0 if it holds anything else. */
    uint64_t flags;
};

/* Makes the store list its contents for upload, and makes earlier releases refuse it. */
meshsync_status msy_cstore_cold_enable(struct msy_cstore *store);
/* Lists some of the contents from before that call. Start with zeros, and repeat until E_END. */
meshsync_status msy_cstore_cold_list_old(struct msy_cstore *store, struct msy_content_root *after);

/* Contents that await their upload, in the order of their arrival. Start with zeros. */
struct msy_cstore_unsent {
    uint64_t order;
    struct msy_content_root root;
};
meshsync_status msy_cstore_unsent_next(struct msy_cstore *store, struct msy_cstore_unsent *unsent);
/* Gets the first range at or after `offset` that no good extent covers, or returns E_END. With
 * `is_local`, only bytes on this node count. */
meshsync_status msy_cstore_gap(struct msy_cstore *store, const struct msy_content_root *root,
                               uint64_t offset, bool is_local, struct msy_cstore_range *gap);
/* Returns the size of the windows in which a content passes through the store, because it is too
 * large to wait there as a whole, or else 0. */
uint64_t msy_cstore_window_bytes(const struct msy_cstore *store,
                                 const struct msy_cstore_info *info);
/* Lists the present bytes of such a content for upload. Returns E_END for any other. */
meshsync_status msy_cstore_window_offer(struct msy_cstore *store,
                                        const struct msy_content_root *root);
/* Frees those bytes if the tier has them all. Returns E_END if it has freed nothing. */
meshsync_status msy_cstore_window_free(struct msy_cstore *store,
                                       const struct msy_content_root *root);

/* Gets a good extent that has the byte at `offset`, or returns E_NOT_FOUND. */
meshsync_status msy_cstore_extent_at(struct msy_cstore *store, const struct msy_content_root *root,
                                     uint64_t offset, struct msy_cstore_extent *extent);
/* Gets the next extent of extent->object. Start with zeros in all other members. */
meshsync_status msy_cstore_extent_next(struct msy_cstore *store, struct msy_cstore_extent *extent);
/* Records extent->is_bad. A bad extent is reported to on_damage. */
meshsync_status msy_cstore_extent_mark(struct msy_cstore *store,
                                       const struct msy_cstore_extent *extent);
/* Gives up an extent if it is bad. */
meshsync_status msy_cstore_extent_drop(struct msy_cstore *store,
                                       const struct msy_cstore_extent *extent);

/* An extent with all that is needed to find and verify it without an index. */
struct msy_cstore_entry {
    struct msy_cstore_extent extent; /* If bad, the entry is void. */
    struct msy_cstore_place place;   /* One use of the content, or empty. */
    meshsync_bytes nodes;            /* List nodes, each as a u8 level, varint length and bytes. */
};
struct msy_cstore_catalog {
    uint64_t number, bytes;
    uint64_t replaced;      /* The object whose extents it takes over, or 0. */
    bool is_found;          /* It was in the tier, but not in the index. */
    meshsync_bytes version; /* Of the space when it was written. Not stored if empty. */
    const struct msy_cstore_entry *entries;
    uint32_t count;
};
/* Records an object atomically. Entries that are no longer needed count as garbage. */
meshsync_status msy_cstore_object_add(struct msy_cstore *store,
                                      const struct msy_cstore_catalog *catalog);
meshsync_status msy_cstore_object_get(struct msy_cstore *store, uint64_t number,
                                      struct msy_cstore_object *object);
/* Advances *number to the next object, or to the next with garbage or damage. Start with 0. */
meshsync_status msy_cstore_object_next(struct msy_cstore *store, bool has_waste, uint64_t *number,
                                       struct msy_cstore_object *object);
meshsync_status msy_cstore_object_mark(struct msy_cstore *store, uint64_t number, uint64_t flags);
/* Forgets an object that has no extents, after it was deleted. */
meshsync_status msy_cstore_object_forget(struct msy_cstore *store, uint64_t number);
/* Gets the stored version of an object, or returns E_NOT_FOUND. */
meshsync_status msy_cstore_object_version(struct msy_cstore *store, uint64_t number,
                                          meshsync_token *version);
/* The same for an object that has a part of a content. */
meshsync_status msy_cstore_cold_version(struct msy_cstore *store,
                                        const struct msy_content_root *root,
                                        meshsync_token *version);

/* Asks for a *purge*, which removes all garbage from the tier. Ignores a store without a tier. */
meshsync_status msy_cstore_purge_request(struct msy_cstore *store, bool is_erasure);
/* `number` is the value that `purges` had when the purge began. */
meshsync_status msy_cstore_purge_finish(struct msy_cstore *store, uint64_t number);

/* A cold content that is written again is unsent until this call says that its objects exist. */
meshsync_status msy_cstore_cold_confirm(struct msy_cstore *store,
                                        const struct msy_content_root *root);
/* Takes note of a read from the tier. Returns true if the disk should cache the chunks that end
 * within the range, and gets their range. Unless `at_once`, a first read is not cached. */
bool msy_cstore_cache_admits(struct msy_cstore *store, const struct msy_content_root *root,
                             struct msy_cstore_range range, bool at_once,
                             struct msy_cstore_range *chunks);
/* Stores such chunks, unless the content has ceased to be cold. It may evict other cache. */
meshsync_status msy_cstore_cache_put(struct msy_cstore *store, const struct msy_content_root *root,
                                     uint64_t offset, meshsync_bytes chunks);
/* Drops the local bytes of a cold content, unless it is pinned or held. */
meshsync_status msy_cstore_cold_evict(struct msy_cstore *store,
                                      const struct msy_content_root *root);

#endif
