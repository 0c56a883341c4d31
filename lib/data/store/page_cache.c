/* SPDX-License-Identifier: Apache-2.0 */
/* Caches decrypted pages with second-chance eviction, and pins them for transactions. */
#include "store/page_cache.h"

#include <string.h>

#include "base/error.h"

/* Under AddressSanitizer, every release takes effect at once, and a page is poisoned while only the
 * cache has it. Small tests thus find stale pointers. */
#if defined(__SANITIZE_ADDRESS__)
#define CACHE_POISONS 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define CACHE_POISONS 1
#endif
#endif
#ifdef CACHE_POISONS
#include <sanitizer/asan_interface.h>
#else
#define CACHE_POISONS 0
#define ASAN_POISON_MEMORY_REGION(bytes, len) ((void)0)
#define ASAN_UNPOISON_MEMORY_REGION(bytes, len) ((void)0)
#endif

enum {
    CACHE_PINNED_BYTES_DEFAULT = 256 << 20,
    CACHE_PINNED_BYTES_MIN = 256 << 10, /* Above what a new transaction may inherit. */
    CACHE_SHARE = 4,                    /* The cache takes this fraction of the limit on pins. */
    CACHE_BUCKET_BYTES = 4096,          /* One bucket for each page. */
    CACHE_BUCKETS_MAX = 1 << 22,
    PINS_SLACK_SHARE = 256, /* A release waits until it frees this fraction of the limit. */
    PINS_KEPT_BYTES = 128 << 10,
    PINS_CAP_MIN = 64
};

static uint32_t cache_hash(const struct msy_page_id *id)
{
    const uint64_t sum = id->number + id->version + ((uint64_t)id->at << 20);
    return (uint32_t)(sum * UINT64_C(0x9e3779b97f4a7c15) >> 32);
}

static bool cache_is(const struct msy_cached_page *page, const struct msy_page_id *id)
{
    return page->id.number == id->number && page->id.version == id->version &&
           page->id.at == id->at && page->id.len == id->len;
}

static size_t cache_size(const struct msy_cached_page *page)
{
    return sizeof *page + page->id.len;
}

static struct msy_cached_page **cache_lock(struct msy_page_cache *cache, uint32_t hash)
{
    (void)pthread_mutex_lock(&cache->locks[hash % MSY_PAGE_CACHE_LOCKS]);
    return &cache->buckets[hash & (cache->buckets_count - 1)];
}

static void cache_unlock(struct msy_page_cache *cache, uint32_t hash)
{
    (void)pthread_mutex_unlock(&cache->locks[hash % MSY_PAGE_CACHE_LOCKS]);
}

meshsync_status msy_page_cache_init(struct msy_page_cache *cache, struct msy_alloc *alloc,
                                    uint64_t pinned_bytes_max)
{
    uint64_t limit = pinned_bytes_max != 0 ? pinned_bytes_max : CACHE_PINNED_BYTES_DEFAULT;
    if (alloc->bytes_max != 0 && limit > alloc->bytes_max / 4) {
        limit = alloc->bytes_max / 4; /* A node has up to three stores. */
    }
    cache->alloc = alloc;
    cache->pinned_bytes_max = limit > CACHE_PINNED_BYTES_MIN ? limit : CACHE_PINNED_BYTES_MIN;
    cache->queue_lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    for (uint32_t i = 0; i < MSY_PAGE_CACHE_LOCKS; i++) {
        cache->locks[i] = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    }
    cache->buckets_count = MSY_PAGE_CACHE_LOCKS;
    while (cache->buckets_count < limit / CACHE_SHARE / CACHE_BUCKET_BYTES &&
           cache->buckets_count < CACHE_BUCKETS_MAX) {
        cache->buckets_count *= 2;
    }
    cache->buckets = msy_new_array(alloc, cache->buckets_count, sizeof(struct msy_cached_page *));
    return cache->buckets != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

void msy_page_cache_fini(struct msy_page_cache *cache)
{
    if (cache->buckets == NULL) {
        return;
    }
    while (cache->oldest != NULL) {
        struct msy_cached_page *page = cache->oldest;
        cache->oldest = page->newer;
        msy_page_cache_drop(cache, page);
    }
    for (uint32_t i = 0; i < MSY_PAGE_CACHE_LOCKS; i++) {
        (void)pthread_mutex_destroy(&cache->locks[i]);
    }
    (void)pthread_mutex_destroy(&cache->queue_lock);
    msy_free(cache->alloc, cache->buckets, cache->buckets_count * sizeof(struct msy_cached_page *));
}

struct msy_cached_page *msy_page_cache_new(struct msy_page_cache *cache,
                                           const struct msy_page_id *id)
{
    struct msy_cached_page *page = msy_resize(cache->alloc, NULL, 0, sizeof *page + id->len);
    if (page != NULL) {
        memset(page, 0, sizeof *page);
        page->id = *id;
        atomic_init(&page->refs, 1);
    }
    return page;
}

struct msy_cached_page *msy_page_cache_find(struct msy_page_cache *cache,
                                            const struct msy_page_id *id)
{
    const uint32_t hash = cache_hash(id);
    struct msy_cached_page *page = *cache_lock(cache, hash);
    while (page != NULL && !cache_is(page, id)) {
        page = page->chain;
    }
    if (page != NULL) {
        page->used = true;
        (void)atomic_fetch_add(&page->refs, 1);
        ASAN_UNPOISON_MEMORY_REGION(page->bytes, page->id.len);
    }
    cache_unlock(cache, hash);
    return page;
}

void msy_page_cache_drop(struct msy_page_cache *cache, struct msy_cached_page *page)
{
    if (page == NULL) {
        return;
    }
    const uint32_t hash = cache_hash(&page->id);
    if (CACHE_POISONS) {
        (void)cache_lock(cache, hash);
    }
    const uint32_t left = atomic_fetch_sub(&page->refs, 1) - 1;
    if (CACHE_POISONS) {
        if (left == 1 && page->cached) {
            ASAN_POISON_MEMORY_REGION(page->bytes, page->id.len);
        }
        cache_unlock(cache, hash);
    }
    if (left == 0) {
        ASAN_UNPOISON_MEMORY_REGION(page->bytes, page->id.len);
        msy_free(cache->alloc, page, cache_size(page));
    }
}

static void cache_enqueue(struct msy_page_cache *cache, struct msy_cached_page *page)
{
    page->newer = NULL;
    *(cache->oldest != NULL ? &cache->newest->newer : &cache->oldest) = page;
    cache->newest = page;
}

/* Evicts the oldest page, or moves it to the back of the queue if it was used. */
static void cache_age(struct msy_page_cache *cache, bool may_keep)
{
    struct msy_cached_page *page = cache->oldest;
    const uint32_t hash = cache_hash(&page->id);
    struct msy_cached_page **link = cache_lock(cache, hash);
    const bool keeps = may_keep && page->used;
    page->used = false;
    page->cached = keeps;
    if (!keeps) {
        while (*link != page) {
            link = &(*link)->chain;
        }
        *link = page->chain;
    }
    cache_unlock(cache, hash);
    cache->oldest = page->newer;
    if (keeps) {
        cache_enqueue(cache, page);
    } else {
        cache->bytes -= cache_size(page);
        msy_page_cache_drop(cache, page);
    }
}

/* Two threads may add the same page. The copy that lookups do not find soon ages out. */
void msy_page_cache_add(struct msy_page_cache *cache, struct msy_cached_page *page)
{
    const uint32_t hash = cache_hash(&page->id);
    const uint64_t size = cache_size(page);
    (void)pthread_mutex_lock(&cache->queue_lock);
    /* The largest value must fit, or a loop over its parts would decrypt it for each of them. */
    cache->largest_bytes = size > cache->largest_bytes ? size : cache->largest_bytes;
    const uint64_t bytes_max = cache->pinned_bytes_max / CACHE_SHARE + cache->largest_bytes;
    for (uint32_t turns = 0; cache->oldest != NULL && cache->bytes + size > bytes_max; turns++) {
        cache_age(cache, turns < cache->buckets_count);
    }
    cache_enqueue(cache, page);
    cache->bytes += size;
    struct msy_cached_page **bucket = cache_lock(cache, hash);
    (void)atomic_fetch_add(&page->refs, 1);
    page->cached = true;
    page->chain = *bucket;
    *bucket = page;
    cache_unlock(cache, hash);
    (void)pthread_mutex_unlock(&cache->queue_lock);
}

/* ---- Pins ---- */

static uint64_t pins_bytes_before(const struct msy_page_pins *pins, uint32_t mark)
{
    return mark > 0 ? pins->items[mark - 1].bytes : 0;
}

uint64_t msy_page_pins_bytes(const struct msy_page_pins *pins)
{
    return pins_bytes_before(pins, pins->count);
}

struct msy_cached_page *msy_page_pins_find(const struct msy_page_pins *pins,
                                           const struct msy_page_id *id)
{
    const uint32_t hash = cache_hash(id);
    uint32_t next = pins->count > 0 ? pins->buckets[hash & (pins->cap - 1)] : 0;
    while (next != 0) {
        const struct msy_page_pin *pin = &pins->items[next - 1];
        if (pin->hash == hash && cache_is(pin->page, id)) {
            return pin->page;
        }
        next = pin->chain;
    }
    return NULL;
}

static void pins_link(struct msy_page_pins *pins, struct msy_page_pin pin)
{
    uint32_t *bucket = &pins->buckets[pin.hash & (pins->cap - 1)];
    pin.chain = *bucket;
    pins->items[pins->count++] = pin;
    *bucket = pins->count;
}

static void pins_push(struct msy_page_pins *pins, struct msy_cached_page *page)
{
    pins_link(pins, (struct msy_page_pin){.page = page,
                                          .bytes = msy_page_pins_bytes(pins) + cache_size(page),
                                          .hash = cache_hash(&page->id)});
}

static size_t pins_size(uint32_t cap)
{
    return cap * (sizeof(struct msy_page_pin) + sizeof(uint32_t));
}

static bool pins_grow(struct msy_page_pins *pins)
{
    const uint32_t count = pins->count;
    const uint32_t cap = count > 0 ? 2 * count : PINS_CAP_MIN;
    struct msy_page_pin *old = pins->items;
    struct msy_page_pin *items = cap > count ? msy_new(pins->cache->alloc, pins_size(cap)) : NULL;
    if (items == NULL) {
        return false;
    }
    pins->items = items;
    pins->buckets = (uint32_t *)(void *)(items + cap);
    pins->cap = cap;
    pins->count = 0;
    for (uint32_t i = 0; i < count; i++) {
        pins_link(pins, old[i]);
    }
    msy_free(pins->cache->alloc, old, pins_size(count));
    return true;
}

meshsync_status msy_page_pins_add(struct msy_page_pins *pins, struct msy_cached_page *page)
{
    struct msy_page_cache *cache = pins->cache;
    if (pins->count == pins->cap && !pins_grow(pins)) {
        msy_page_cache_drop(cache, page);
        return MESHSYNC_E_NO_MEMORY;
    }
    pins_push(pins, page);
    const uint64_t bytes = msy_page_pins_bytes(pins);
    uint64_t peak = atomic_load_explicit(&cache->pinned_bytes_peak, memory_order_relaxed);
    while (bytes > peak && !atomic_compare_exchange_weak(&cache->pinned_bytes_peak, &peak, bytes)) {
    }
    return MESHSYNC_OK;
}

static bool pins_has_cursor(const struct msy_page_pins *pins, const struct msy_cached_page *page)
{
    for (const struct msy_page_path *path = pins->paths; path != NULL; path = path->next) {
        for (uint32_t i = 0; i < path->depth; i++) {
            if (path->pages[i] == page || path->value == page) {
                return true;
            }
        }
    }
    return false;
}

static void pins_pop(struct msy_page_pins *pins, uint32_t mark)
{
    const uint32_t count = pins->count;
    while (pins->count > mark) {
        const struct msy_page_pin *pin = &pins->items[--pins->count];
        pins->buckets[pin->hash & (pins->cap - 1)] = pin->chain;
    }
    for (uint32_t i = mark; i < count; i++) {
        struct msy_cached_page *page = pins->items[i].page;
        if (pins_has_cursor(pins, page)) {
            pins_push(pins, page);
        } else {
            msy_page_cache_drop(pins->cache, page);
        }
    }
    pins->releases += pins->count < count ? 1 : 0;
}

void msy_page_pins_fini(struct msy_page_pins *pins)
{
    pins_pop(pins, 0);
    msy_free(pins->cache->alloc, pins->items, pins_size(pins->cap));
    pins->items = NULL;
    pins->cap = 0;
}

void msy_page_pins_recycle(struct msy_page_pins *pins)
{
    if (pins->cap > PINS_CAP_MIN) {
        msy_page_pins_fini(pins);
    } else if (CACHE_POISONS || msy_page_pins_bytes(pins) > PINS_KEPT_BYTES) {
        pins_pop(pins, 0);
    }
}

uint32_t msy_store_mark(const struct msy_store_txn *txn)
{
    return txn->pins != NULL ? txn->pins->count : 0;
}

void msy_store_release(struct msy_store_txn *txn, uint32_t mark)
{
    struct msy_page_pins *pins = txn->pins;
    if (pins != NULL && pins->count > mark &&
        (CACHE_POISONS || msy_page_pins_bytes(pins) - pins_bytes_before(pins, mark) >
                              pins->cache->pinned_bytes_max / PINS_SLACK_SHARE)) {
        pins_pop(pins, mark);
    }
}

uint64_t msy_store_releases(const struct msy_store_txn *txn)
{
    return txn->pins != NULL ? txn->pins->releases : 0;
}

meshsync_status msy_store_check_pins(const struct msy_store_txn *txn, meshsync_error *error)
{
    const struct msy_page_pins *pins = txn->pins;
    return pins == NULL || msy_page_pins_bytes(pins) <= pins->cache->pinned_bytes_max
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_LIMIT,
                          "the snapshot keeps over %llu KiB of decrypted pages: call "
                          "meshsync_snapshot_release(), or raise pinned_bytes_max",
                          (unsigned long long)(pins->cache->pinned_bytes_max >> 10));
}

bool msy_store_decrypts(const struct msy_store_txn *txn)
{
    return txn->pins != NULL;
}
