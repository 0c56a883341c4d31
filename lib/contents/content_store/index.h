/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of an open store, and its index with the batch of updates that are not yet synced.
 *
 * An *operation* runs between msy_cs_begin() and msy_cs_end(), under the store's lock. After its
 * first failure, lookups find nothing and updates do nothing. msy_cs_end() then rolls it back and
 * returns that failure, so the steps between need no checks of their own.
 */
#ifndef MSY_CONTENT_STORE_INDEX_H
#define MSY_CONTENT_STORE_INDEX_H

#include <pthread.h>

#include "base/error.h"
#include "content_store/disk.h"
#include "store/resident.h"

#define MSY_CS_REBUILD_NAME "rebuild" /* While this file exists, the index is not trusted. */
enum { MSY_CS_ROOT_BYTES = MSY_CONTENT_ID_BYTES + 9, MSY_CS_HASH_BYTES = 16 };

/* The first byte of each key. docs/internals/content-store.md describes the rows. */
enum msy_cs_table {
    MSY_CS_SIZES = '#',
    MSY_CS_LINKS = '=',
    MSY_CS_UNPATCHED = '>',
    MSY_CS_DELETIONS = 'A',
    MSY_CS_OBJECTS = 'B',
    MSY_CS_CONTENTS = 'C',
    MSY_CS_CLUSTERS = 'D',
    MSY_CS_ENTRIES = 'E',
    MSY_CS_OBJECT_EXTENTS = 'F',
    MSY_CS_UNSWEPT = 'G',
    MSY_CS_UPLOADS = 'H',
    MSY_CS_OBJECT_VERSIONS = 'I',
    MSY_CS_WASTE = 'J',
    MSY_CS_PACKS = 'K',
    MSY_CS_LISTS = 'L',
    MSY_CS_META = 'M',
    MSY_CS_CANDIDATES = 'N',
    MSY_CS_EVICTION = 'O',
    MSY_CS_OWNERS = 'P',
    MSY_CS_QUEUE = 'Q',
    MSY_CS_REMNANTS = 'R',
    MSY_CS_SEGMENTS = 'S',
    MSY_CS_UNFINISHED = 'T',
    MSY_CS_PLACES = 'U',
    MSY_CS_SPLITS = 'V',
    MSY_CS_COLD_META = 'W',
    MSY_CS_PIECE_HASHES = 'X',
    MSY_CS_PIECES = 'Y',
    MSY_CS_TIMERS = 'Z'
};
/* Follows the root in MSY_CS_CONTENTS, so that the rows of one content share a page. */
enum msy_cs_part {
    MSY_CS_RECORD = 0,
    MSY_CS_BAD_EXTENT = 'b',
    MSY_CS_COPY = 'c',
    MSY_CS_EXTENT = 'e',
    MSY_CS_COLD_PREFIX = 'g',
    MSY_CS_PIN = 'p',
    MSY_CS_RANGE = 'r',
    MSY_CS_USE = 'u',
    MSY_CS_LAST = 0xff
};

/* Stored as varints in this order. */
struct msy_cs_meta {
    uint64_t counter; /* The source of file numbers, list numbers and positions. */
    uint64_t default_bytes_max;
    uint64_t pack;       /* The pack that takes new entries, or 0. */
    uint64_t admissions; /* Entries since the cache became full, or 0 if it is not. */
    uint64_t complete_count, complete_bytes, queued_count, queued_bytes;
    uint64_t missing_count, missing_bytes, cached_bytes, unread_bytes, evictable_bytes;
    uint64_t used_bytes, garbage_bytes, queue_changes;
    struct msy_cstore_cold cold; /* In a row of its own, unless it is off. */
};

enum { MSY_CS_RANK_MAX = 9 };      /* See budget_rank(). */
enum { MSY_CS_HOLD_BUCKETS = 64 }; /* Transfers hold thousands of contents at a time. */
enum { MSY_CS_DECODERS = 4 };      /* Each takes about 8 MiB. */
struct msy_cs_hold {
    uint8_t root[MSY_CS_ROOT_BYTES];
    uint32_t count;
};

struct msy_cstore {
    struct msy_cstore_options options; /* Its path points into `path`. */
    struct msy_buf path;
    int dir_fd;
    bool has_cold_format, has_patch_format;
    bool writes_patches;
    struct msy_cs_disk disk;
    uint8_t *key, *index_key; /* Of the data files and the index, or NULL. One allocation. */

    _Atomic uint32_t all_raw_reads, raw_reads[256]; /* By the first byte of the id. */

    pthread_mutex_t sync_lock; /* Taken before `lock`. */
    pthread_mutex_t lock;      /* Guards all that follows. */
    struct msy_store *index;
    struct msy_store_txn *txn; /* Reads the synced rows, or is NULL. */
    struct msy_store_iter *iter;
    struct msy_memtable *batch;
    struct msy_cs_slot *slots;   /* NULL until a cluster is used. */
    uint32_t recent_clusters[2]; /* One each for the worker and a folder. */
    struct msy_store_resident resident;
    bool limits_resident;
    struct msy_cs_meta meta;
    struct msy_buf dirty;    /* be64: files to sync before the batch is committed. */
    size_t syncing_len;      /* Its first bytes, whose files a running sync may have passed. */
    struct msy_buf obsolete; /* be64: files to unlink afterwards. */
    uint64_t unsynced_bytes;
    uint64_t batch_records, last_record; /* Counts changed records, except immediate repeats. */
    uint64_t batch_neighbours;           /* Those that were in the cluster of the one before. */
    uint32_t last_cluster;
    uint64_t reserved_bytes; /* Written by unfinished writers. */
    uint64_t refused_bytes;
    int unshare_errno;
    bool has_updates;
    bool has_unswept;      /* Released pieces still take space. */
    bool has_split_packed; /* Belongs to the thread that splits. */
    uint64_t splits;
    struct msy_cs_patcher *patcher; /* Belongs to the same thread, like `base_misses`. */
    uint32_t base_misses;
    struct msy_content_root freed; /* The dependant that an erasure is copying, or zeros. */
    struct msy_cs_decoder *decoders[MSY_CS_DECODERS]; /* Idle ones, or NULL. */
    /* For each rank, the whole replaced contents before this recency have a higher one. */
    uint64_t spared_recency[MSY_CS_RANK_MAX];
    _Atomic(enum msy_health) health; /* Readable without the lock. */
    _Atomic bool lacks_addresses;    /* The map of the index could not grow. */
    uint64_t check_at_ms;
    bool has_flusher, is_flushing; /* The thread has yet to be joined, and yet to finish. */
    pthread_t flusher;
    int sync_errno; /* After a failed sync the kernel may have dropped data, so updates stop. */
    uint64_t unchecked_bytes; /* May be stored before the disk's free space is queried again. */
    struct msy_cs_holds {
        struct msy_cs_hold *items; /* Sorted. */
        uint32_t count, cap;
    } holds[MSY_CS_HOLD_BUCKETS];

    /* The current operation. */
    meshsync_status status;
    bool is_changed;
    struct msy_cs_meta meta_before;
    size_t obsolete_before;
    uint64_t created; /* A file to unlink on failure, or 0. */
};

void msy_cs_begin(struct msy_cstore *store);
/* Begins an operation that may update, after syncing the batch if it is full. */
void msy_cs_begin_update(struct msy_cstore *store);
meshsync_status msy_cs_end(struct msy_cstore *store);
/* Records a step's status. Returns true if the operation has not failed so far. */
bool msy_cs_check(struct msy_cstore *store, meshsync_status status);
bool msy_cs_check_errno(struct msy_cstore *store, int errno_value);
static inline bool msy_cs_ok(const struct msy_cstore *store)
{
    return store->status == MESHSYNC_OK;
}
/* Describes a failure of the store to the user. Returns `status`, which may be OK. */
meshsync_status msy_cs_explain(const struct msy_cstore *store, meshsync_status status,
                               meshsync_error *error);
/* Returns E_STORE_CORRUPT if the index needs rebuilding. */
meshsync_status msy_cs_open_index(struct msy_cstore *store, meshsync_error *error);
void msy_cs_end_reading(struct msy_cstore *store);
/* Returns false if the index is empty. */
bool msy_cs_load_meta(struct msy_cstore *store);
int msy_cs_request_rebuild(const struct msy_cstore *store);
bool msy_cs_is_dirty(const struct msy_cstore *store, uint64_t file);
void msy_cs_mark_dirty(struct msy_cstore *store, uint64_t file);
/* Syncs the data files but not the index. Runs outside an operation. */
meshsync_status msy_cs_sync_data(struct msy_cstore *store);
uint64_t msy_cs_now(const struct msy_cstore *store);

struct msy_cs_key {
    size_t len;
    uint8_t data[128];
};
void msy_cs_key_init(struct msy_cs_key *key, enum msy_cs_table table);
void msy_cs_key_numbered(struct msy_cs_key *key, enum msy_cs_table table, uint64_t number);
void msy_cs_key_content(struct msy_cs_key *key, const struct msy_content_root *root,
                        enum msy_cs_part part);
void msy_cs_key_add(struct msy_cs_key *key, const void *data, size_t len);
void msy_cs_key_add_number(struct msy_cs_key *key, uint64_t number);
void msy_cs_key_add_root(struct msy_cs_key *key, const struct msy_content_root *root);
void msy_cs_key_add_hash(struct msy_cs_key *key, meshsync_bytes name);
static inline meshsync_bytes msy_cs_bytes(const struct msy_cs_key *key)
{
    return msy_bytes(key->data, key->len);
}
void msy_cs_root_encode(const struct msy_content_root *root, uint8_t out[MSY_CS_ROOT_BYTES]);
void msy_cs_root_decode(const uint8_t in[MSY_CS_ROOT_BYTES], struct msy_content_root *root);
bool msy_cs_root_equal(const struct msy_content_root *a, const struct msy_content_root *b);

/* Keys and values stay valid until the operation ends. `value` may be NULL. */
bool msy_cs_get(struct msy_cstore *store, meshsync_bytes key, meshsync_bytes *value);
/* Gets the first row with `prefix` after row->key, which may be empty. */
bool msy_cs_next(struct msy_cstore *store, meshsync_bytes prefix, struct msy_store_row *row);
/* Returns the buffer for a row's value, or NULL. */
uint8_t *msy_cs_reserve(struct msy_cstore *store, meshsync_bytes key, size_t len);
void msy_cs_put(struct msy_cstore *store, meshsync_bytes key, meshsync_bytes value);
void msy_cs_delete(struct msy_cstore *store, meshsync_bytes key);
void msy_cs_delete_all(struct msy_cstore *store, meshsync_bytes prefix);
/* Returns the last `len` bytes of a key or value, where len is at most 128. If it is shorter, fails
 * the operation and returns zeros. */
const uint8_t *msy_cs_tail(struct msy_cstore *store, meshsync_bytes bytes, size_t len);
void msy_cs_tail_root(struct msy_cstore *store, meshsync_bytes bytes,
                      struct msy_content_root *root);
/* Convert a struct of uint64_t members, of `size` bytes, to and from varints. */
void msy_cs_put_numbers(struct msy_cstore *store, meshsync_bytes key, const void *numbers,
                        size_t size);
bool msy_cs_get_numbers(struct msy_cstore *store, meshsync_bytes key, void *numbers, size_t size);

static inline uint64_t msy_cs_min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}
static inline uint64_t msy_cs_max(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

#endif
