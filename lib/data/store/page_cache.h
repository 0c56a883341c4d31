/* SPDX-License-Identifier: Apache-2.0 */
/* The decrypted pages of an encrypted store: the cache that all threads share, and the pins that
 * keep a transaction's pages valid. An id never names two contents, so nothing is invalidated. */
#ifndef MSY_STORE_PAGE_CACHE_H
#define MSY_STORE_PAGE_CACHE_H

#include <pthread.h>

#include "store/store_ops.h"

/* `len` bytes at offset `at` of a page. In a large value, they may continue in the next pages. */
struct msy_page_id {
    uint64_t number, version;
    uint32_t at, len;
};

struct msy_cached_page {
    struct msy_page_id id;
    struct msy_cached_page *chain, *newer; /* Next in the cache's bucket, and in its queue. */
    _Atomic uint64_t checked; /* One more than the CRC32C of the bytes, or 0 if it is unknown. */
    _Atomic uint32_t refs;
    bool cached, used; /* Guarded by the bucket's lock. */
    bool is_node;      /* True for a valid node of the tree, and false for part of a value. */
    bool freed;        /* True if the writer has freed the page before writing it. */
    uint8_t bytes[];
};

enum { MSY_PAGE_CACHE_LOCKS = 32 };
struct msy_page_cache {
    struct msy_alloc *alloc;
    uint64_t pinned_bytes_max;
    _Atomic uint64_t pinned_bytes_peak;
    struct msy_cached_page **buckets;
    uint32_t buckets_count;
    pthread_mutex_t locks[MSY_PAGE_CACHE_LOCKS]; /* Each guards some of the buckets. */
    pthread_mutex_t queue_lock;                  /* Taken first. Guards the members below. */
    struct msy_cached_page *oldest, *newest;
    _Atomic uint64_t bytes;
    uint64_t largest_bytes;
};

meshsync_status msy_page_cache_init(struct msy_page_cache *cache, struct msy_alloc *alloc,
                                    uint64_t pinned_bytes_max);
/* Accepts a zeroed cache. */
void msy_page_cache_fini(struct msy_page_cache *cache);
/* Both return a reference, or NULL. The bytes of a new page are uninitialized. */
struct msy_cached_page *msy_page_cache_new(struct msy_page_cache *cache,
                                           const struct msy_page_id *id);
struct msy_cached_page *msy_page_cache_find(struct msy_page_cache *cache,
                                            const struct msy_page_id *id);
/* Publishes a page, which must not change any more. The caller keeps its reference. */
void msy_page_cache_add(struct msy_page_cache *cache, struct msy_cached_page *page);
/* Releases a reference. Accepts NULL. */
void msy_page_cache_drop(struct msy_page_cache *cache, struct msy_cached_page *page);

/* Branches with the longest keys still split into at least three children each. */
enum { MSY_PAGE_PATH_MAX = 24 };
/* The pages that an open cursor is on. A release keeps them. */
struct msy_page_path {
    struct msy_cached_page *pages[MSY_PAGE_PATH_MAX]; /* By level; the leaf is first. */
    struct msy_cached_page *value;
    uint32_t indexes[MSY_PAGE_PATH_MAX];
    uint32_t depth;
    struct msy_page_path *next;
};

struct msy_page_pin {
    struct msy_cached_page *page;
    uint64_t bytes; /* Of this pin and all earlier ones. */
    uint32_t hash;
    uint32_t chain; /* One more than the index of the previous pin in the bucket, or 0. */
};

/* A stack of references, indexed by id. Set `cache` and zero the rest. */
struct msy_page_pins {
    struct msy_page_cache *cache;
    struct msy_page_pin *items;
    uint32_t *buckets;
    uint32_t count, cap;
    uint64_t releases;
    struct msy_page_path *paths;
};

void msy_page_pins_fini(struct msy_page_pins *pins);
uint64_t msy_page_pins_bytes(const struct msy_page_pins *pins);
struct msy_cached_page *msy_page_pins_find(const struct msy_page_pins *pins,
                                           const struct msy_page_id *id);
/* Takes over a reference, even on failure. */
meshsync_status msy_page_pins_add(struct msy_page_pins *pins, struct msy_cached_page *page);
/* Prepares the pins for another transaction. A few stay, so that a short one takes no lock. */
void msy_page_pins_recycle(struct msy_page_pins *pins);

#endif
