/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the memtable as a multi-version skip list with one writer and lock-free readers.
 * Entries are allocated from chunks that are freed or recycled together. */
#include "store/memtable.h"

#include <string.h>

#include "base/buf.h"

/* One entry in four is promoted to the next level, so 12 levels suit about ten million entries. */
enum { MEMTABLE_HEIGHT_MAX = 12 };
/* Memory is allocated in chunks of this size. A longer entry gets its own chunk. */
enum { MEMTABLE_CHUNK_BYTES = 64 << 10 };

/* Entries are ordered by table, then key, then version, newest first. */
struct msy_memtable_entry {
    uint64_t version;
    struct msy_memtable_entry *after; /* The entry written after this one. */
    uint32_t value_len;
    uint16_t key_len;
    uint8_t table;
    uint8_t height;
    bool del;
    bool append;
    bool dead;                         /* Atomic. True if the entry's transaction was aborted. */
    struct msy_memtable_entry *next[]; /* Atomic; one for each level. Key and value follow. */
};

struct memtable_chunk {
    struct memtable_chunk *next;
    size_t size; /* Size including this header. */
    uint8_t bytes[];
};

struct msy_memtable {
    struct msy_alloc *alloc; /* Borrowed. */
    uint32_t refs;           /* Atomic. */
    uint32_t height;         /* Height of the tallest entry. Writer only. */
    uint64_t random;
    uint64_t version;                          /* Version of the last entry written. */
    uint64_t committed;                        /* Atomic. */
    _Atomic uint64_t bytes;                    /* Of all chunks in use. Any thread may read it. */
    struct memtable_chunk *chunks;             /* Owned: chunks in use, the newest first. */
    struct memtable_chunk *spare;              /* Owned: free chunks of the standard size. */
    size_t used;                               /* Used bytes of the newest chunk. */
    struct msy_memtable_entry *last_committed; /* The last entry before the current transaction. */
    struct msy_memtable_entry *last;
    struct msy_memtable_entry *head; /* Sentinel before all entries, with the maximum height. */
    /* For each level, the last entry that is not after the last key used. Writer only. */
    struct msy_memtable_entry *path[MEMTABLE_HEIGHT_MAX];
};

/* A search target: the newest version of a key that is visible in a snapshot. */
struct memtable_target {
    enum msy_table table;
    meshsync_bytes key;
    uint64_t snapshot;
};

static struct msy_memtable_entry *entry_next(const struct msy_memtable_entry *entry, uint32_t level)
{
    return __atomic_load_n(&entry->next[level], __ATOMIC_ACQUIRE);
}

static const uint8_t *entry_key(const struct msy_memtable_entry *entry)
{
    return (const uint8_t *)(entry->next + entry->height);
}

static bool entry_is_dead(const struct msy_memtable_entry *entry)
{
    return __atomic_load_n(&entry->dead, __ATOMIC_ACQUIRE);
}

static void entry_row(const struct msy_memtable_entry *entry, struct msy_memtable_row *row)
{
    const uint8_t *key = entry_key(entry);
    *row = (struct msy_memtable_row){.table = (enum msy_table)entry->table,
                                     .del = entry->del,
                                     .append = entry->append,
                                     .key = {key, entry->key_len},
                                     .value = {key + entry->key_len, entry->value_len},
                                     .entry = entry};
}

/* Compares keys eight bytes at a time, because most keys differ within the first 16 bytes. */
static int entry_compare_key(const struct msy_memtable_entry *entry, enum msy_table table,
                             meshsync_bytes key)
{
    if (entry->table != (uint8_t)table) {
        return entry->table < (uint8_t)table ? -1 : 1;
    }
    meshsync_bytes own = {entry_key(entry), entry->key_len};
    while (own.len >= sizeof(uint64_t) && key.len >= sizeof(uint64_t)) {
        uint64_t a = msy_get_be64(own.data);
        uint64_t b = msy_get_be64(key.data);
        if (a != b) {
            return a < b ? -1 : 1;
        }
        own = (meshsync_bytes){own.data + sizeof a, own.len - sizeof a};
        key = (meshsync_bytes){key.data + sizeof b, key.len - sizeof b};
    }
    return msy_bytes_compare(own, key);
}

static bool entry_is_before(const struct msy_memtable_entry *entry,
                            const struct memtable_target *target)
{
    int order = entry_compare_key(entry, target->table, target->key);
    return order < 0 || (order == 0 && entry->version > target->snapshot);
}

/* ---- Memory ---- */

static struct memtable_chunk *chunk_new(struct msy_memtable *memtable, size_t size)
{
    struct memtable_chunk *chunk = memtable->spare;
    if (size == MEMTABLE_CHUNK_BYTES && chunk != NULL) {
        memtable->spare = chunk->next;
        return chunk;
    }
    chunk = (struct memtable_chunk *)msy_resize(memtable->alloc, NULL, 0, size);
    if (chunk != NULL) {
        chunk->size = size;
    }
    return chunk;
}

static void *memtable_take(struct msy_memtable *memtable, size_t size)
{
    size = (size + 7) & ~(size_t)7;
    struct memtable_chunk *chunk = memtable->chunks;
    if (chunk == NULL || size > chunk->size - sizeof *chunk - memtable->used) {
        size_t need = size + sizeof *chunk;
        chunk = chunk_new(memtable, need > MEMTABLE_CHUNK_BYTES ? need : MEMTABLE_CHUNK_BYTES);
        if (chunk == NULL) {
            return NULL;
        }
        chunk->next = memtable->chunks;
        memtable->chunks = chunk;
        memtable->used = 0;
        memtable->bytes += chunk->size;
    }
    void *taken = chunk->bytes + memtable->used;
    memtable->used += size;
    return taken;
}

static void chunks_free(struct msy_alloc *alloc, struct memtable_chunk **list)
{
    while (*list != NULL) {
        struct memtable_chunk *chunk = *list;
        *list = chunk->next;
        msy_free(alloc, chunk, chunk->size);
    }
}

static struct msy_memtable_entry *entry_new(struct msy_memtable *memtable, uint32_t height,
                                            const struct msy_memtable_row *row)
{
    size_t links = height * sizeof(struct msy_memtable_entry *);
    size_t size = sizeof(struct msy_memtable_entry) + links + row->key.len + row->value.len;
    struct msy_memtable_entry *entry = (struct msy_memtable_entry *)memtable_take(memtable, size);
    if (entry == NULL) {
        return NULL;
    }
    memset(entry, 0, sizeof *entry + links);
    entry->value_len = (uint32_t)row->value.len;
    entry->key_len = (uint16_t)row->key.len;
    entry->table = (uint8_t)row->table;
    entry->height = (uint8_t)height;
    entry->del = row->del;
    entry->append = row->append;
    if (row->key.len > 0) {
        memcpy(entry->next + height, row->key.data, row->key.len);
    }
    return entry;
}

/* Initializes an empty table by placing the sentinel in the first chunk. */
static bool memtable_begin(struct msy_memtable *memtable)
{
    const struct msy_memtable_row none = {.table = MSY_TABLE_META};
    memtable->used = 0;
    memtable->bytes = 0;
    memtable->version = 0;
    memtable->committed = 0;
    memtable->height = 1;
    memtable->random = 1;
    memtable->head = entry_new(memtable, MEMTABLE_HEIGHT_MAX, &none);
    memtable->last = memtable->head;
    memtable->last_committed = memtable->head;
    for (uint32_t level = 0; level < MEMTABLE_HEIGHT_MAX; level++) {
        memtable->path[level] = memtable->head;
    }
    return memtable->head != NULL;
}

struct msy_memtable *msy_memtable_new(struct msy_alloc *alloc)
{
    struct msy_memtable *memtable = (struct msy_memtable *)msy_new(alloc, sizeof *memtable);
    if (memtable == NULL) {
        return NULL;
    }
    memtable->alloc = alloc;
    memtable->refs = 1;
    if (!memtable_begin(memtable)) {
        msy_free(alloc, memtable, sizeof *memtable);
        return NULL;
    }
    return memtable;
}

struct msy_memtable *msy_memtable_share(struct msy_memtable *memtable)
{
    (void)__atomic_fetch_add(&memtable->refs, 1, __ATOMIC_RELAXED);
    return memtable;
}

void msy_memtable_release(struct msy_memtable *memtable)
{
    if (memtable != NULL && __atomic_fetch_sub(&memtable->refs, 1, __ATOMIC_ACQ_REL) == 1) {
        struct msy_alloc *alloc = memtable->alloc;
        chunks_free(alloc, &memtable->chunks);
        chunks_free(alloc, &memtable->spare);
        msy_free(alloc, memtable, sizeof *memtable);
    }
}

bool msy_memtable_reset(struct msy_memtable *memtable, struct msy_memtable *successor)
{
    if (__atomic_load_n(&memtable->refs, __ATOMIC_ACQUIRE) != 1) {
        return false;
    }
    struct memtable_chunk *kept = NULL;
    while (memtable->chunks != NULL) {
        struct memtable_chunk *chunk = memtable->chunks;
        memtable->chunks = chunk->next;
        if (kept == NULL && chunk->size == MEMTABLE_CHUNK_BYTES) {
            kept = chunk; /* Keep one chunk for the new sentinel. */
        } else if (chunk->size == MEMTABLE_CHUNK_BYTES) {
            chunk->next = successor->spare;
            successor->spare = chunk;
        } else {
            msy_free(memtable->alloc, chunk, chunk->size);
        }
    }
    if (kept != NULL) {
        kept->next = memtable->spare;
        memtable->spare = kept;
    }
    return memtable_begin(memtable);
}

void msy_memtable_trim(struct msy_memtable *memtable)
{
    chunks_free(memtable->alloc, &memtable->spare);
}

uint64_t msy_memtable_bytes(const struct msy_memtable *memtable)
{
    return memtable->bytes;
}

uint64_t msy_memtable_committed(const struct msy_memtable *memtable)
{
    return __atomic_load_n(&memtable->committed, __ATOMIC_ACQUIRE);
}

/* ---- The writer ---- */

static uint32_t memtable_random_height(struct msy_memtable *memtable)
{
    uint32_t height = 1;
    memtable->random ^= memtable->random << 13;
    memtable->random ^= memtable->random >> 7;
    memtable->random ^= memtable->random << 17;
    for (uint64_t bits = memtable->random; (bits & 3) == 0 && height < MEMTABLE_HEIGHT_MAX;
         bits >>= 2) {
        height++;
    }
    return height;
}

/* Moves memtable->path to the entries before `target`. A commit writes its rows in key order, so
 * the search usually climbs only a few levels from the previous row instead of starting at the
 * top. */
static inline void memtable_move_path(struct msy_memtable *memtable,
                                      const struct memtable_target *target)
{
    struct msy_memtable_entry **path = memtable->path;
    struct msy_memtable_entry *at = memtable->head;
    const struct msy_memtable_entry *bound = NULL; /* Known to sort after the search key. */
    uint32_t level = memtable->height;
    if (entry_is_before(path[0], target)) {
        for (level = 0; level < memtable->height; level++) {
            const struct msy_memtable_entry *next = entry_next(path[level], level);
            if (next == NULL || !entry_is_before(next, target)) {
                bound = next;
                break;
            }
            at = path[level];
        }
    }
    while (level-- > 0) {
        struct msy_memtable_entry *next = entry_next(at, level);
        while (next != bound && entry_is_before(next, target)) {
            at = next;
            next = entry_next(at, level);
        }
        bound = next;
        path[level] = at;
    }
}

uint8_t *msy_memtable_put(struct msy_memtable *memtable, const struct msy_memtable_row *row)
{
    struct msy_memtable_entry **before = memtable->path;
    uint32_t height = memtable_random_height(memtable);
    struct msy_memtable_entry *entry = entry_new(memtable, height, row);
    if (entry == NULL) {
        return NULL;
    }
    const struct memtable_target target = {row->table, row->key, MSY_MEMTABLE_NEWEST};
    memtable->height = height > memtable->height ? height : memtable->height;
    memtable_move_path(memtable, &target);
    entry->version = ++memtable->version;
    for (uint32_t level = 0; level < height; level++) {
        entry->next[level] = entry_next(before[level], level);
    }
    /* The new entry's own links are set, so other threads may find it from now on. */
    for (uint32_t level = 0; level < height; level++) {
        __atomic_store_n(&before[level]->next[level], entry, __ATOMIC_RELEASE);
        before[level] = entry;
    }
    memtable->last->after = entry;
    memtable->last = entry;
    return (uint8_t *)(entry->next + height) + row->key.len;
}

bool msy_memtable_get_near(struct msy_memtable *memtable, enum msy_table table, meshsync_bytes key,
                           struct msy_memtable_row *row)
{
    const struct memtable_target target = {table, key, MSY_MEMTABLE_NEWEST};
    memtable_move_path(memtable, &target);
    for (const struct msy_memtable_entry *entry = entry_next(memtable->path[0], 0);
         entry != NULL && entry_compare_key(entry, table, key) == 0; entry = entry_next(entry, 0)) {
        if (!entry_is_dead(entry)) {
            entry_row(entry, row);
            return true;
        }
    }
    return false;
}

void msy_memtable_commit(struct msy_memtable *memtable)
{
    memtable->last_committed = memtable->last;
    __atomic_store_n(&memtable->committed, memtable->version, __ATOMIC_RELEASE);
}

void msy_memtable_abort(struct msy_memtable *memtable)
{
    struct msy_memtable_entry *entry = memtable->last_committed->after;
    for (; entry != NULL; entry = entry->after) {
        __atomic_store_n(&entry->dead, true, __ATOMIC_RELEASE);
    }
    memtable->last_committed = memtable->last;
}

const struct msy_memtable_entry *msy_memtable_written(const struct msy_memtable *memtable,
                                                      const struct msy_memtable_entry *entry,
                                                      struct msy_memtable_row *row)
{
    entry = entry == NULL ? memtable->last_committed->after : entry->after;
    if (entry != NULL) {
        entry_row(entry, row);
    }
    return entry;
}

bool msy_memtable_next_written(const struct msy_memtable *memtable, struct msy_memtable_row *row)
{
    return msy_memtable_written(memtable, row->entry != NULL ? row->entry : memtable->head, row) !=
           NULL;
}

/* ---- Readers ---- */

/* Returns the last entry that sorts before `target`, or the sentinel. *next receives the following
 * entry, or NULL. Callers must use *next instead of following the link again, because the writer
 * may since have inserted an entry there. */
static const struct msy_memtable_entry *memtable_split(const struct msy_memtable *memtable,
                                                       const struct memtable_target *target,
                                                       const struct msy_memtable_entry **next)
{
    const struct msy_memtable_entry *at = memtable->head;
    const struct msy_memtable_entry *bound = NULL; /* Known to sort after the search key. */
    for (uint32_t level = MEMTABLE_HEIGHT_MAX; level-- > 0;) {
        *next = entry_next(at, level);
        while (*next != bound && entry_is_before(*next, target)) {
            at = *next;
            *next = entry_next(at, level);
        }
        bound = *next;
    }
    return at;
}

static const struct msy_memtable_entry *memtable_before(const struct msy_memtable *memtable,
                                                        const struct memtable_target *target)
{
    const struct msy_memtable_entry *next = NULL;
    return memtable_split(memtable, target, &next);
}

static const struct msy_memtable_entry *memtable_after(const struct msy_memtable *memtable,
                                                       const struct memtable_target *target)
{
    const struct msy_memtable_entry *next = NULL;
    (void)memtable_split(memtable, target, &next);
    return next;
}

/* Returns the entry for a key in a snapshot, or NULL if there is none. */
static const struct msy_memtable_entry *memtable_look(const struct msy_memtable *memtable,
                                                      const struct memtable_target *target)
{
    const struct msy_memtable_entry *entry = memtable_after(memtable, target);
    while (entry != NULL && entry_compare_key(entry, target->table, target->key) == 0) {
        if (!entry_is_dead(entry)) {
            return entry;
        }
        entry = entry_next(entry, 0);
    }
    return NULL;
}

bool msy_memtable_get(const struct msy_memtable *memtable, uint64_t snapshot, enum msy_table table,
                      meshsync_bytes key, struct msy_memtable_row *row)
{
    const struct memtable_target target = {table, key, snapshot};
    const struct msy_memtable_entry *entry = memtable_look(memtable, &target);
    if (entry == NULL) {
        return false;
    }
    entry_row(entry, row);
    return true;
}

/* Starting at `entry`, finds the first key that has a version in the snapshot. */
static const struct msy_memtable_entry *memtable_forward(const struct msy_memtable *memtable,
                                                         const struct msy_memtable_entry *entry,
                                                         enum msy_table table, uint64_t snapshot)
{
    while (entry != NULL && entry->table == (uint8_t)table) {
        if (entry->version <= snapshot && !entry_is_dead(entry)) {
            return entry;
        }
        struct memtable_target target = {table, {entry_key(entry), entry->key_len}, snapshot};
        const struct msy_memtable_entry *seen = memtable_look(memtable, &target);
        if (seen != NULL) {
            return seen;
        }
        target.snapshot = 0; /* Sorts after all versions of the key. */
        entry = memtable_after(memtable, &target);
    }
    return NULL;
}

/* Like memtable_forward(), but backward. The search stops at the sentinel. */
static const struct msy_memtable_entry *memtable_backward(const struct msy_memtable *memtable,
                                                          const struct msy_memtable_entry *entry,
                                                          enum msy_table table, uint64_t snapshot)
{
    while (entry != memtable->head && entry->table == (uint8_t)table) {
        struct memtable_target target = {table, {entry_key(entry), entry->key_len}, snapshot};
        const struct msy_memtable_entry *seen = memtable_look(memtable, &target);
        if (seen != NULL) {
            return seen;
        }
        target.snapshot = MSY_MEMTABLE_NEWEST; /* Sorts before all versions of the key. */
        entry = memtable_before(memtable, &target);
    }
    return NULL;
}

bool msy_memtable_find(const struct msy_memtable *memtable, uint64_t snapshot, enum msy_table table,
                       enum msy_store_move move, meshsync_bytes key, struct msy_memtable_row *row)
{
    const meshsync_bytes none = {NULL, 0};
    struct memtable_target target = {table, key, MSY_MEMTABLE_NEWEST};
    bool back = move == MSY_MOVE_LAST || move == MSY_MOVE_BEFORE || move == MSY_MOVE_PREV;
    if (move == MSY_MOVE_FIRST) {
        target.key = none;
    } else if (move == MSY_MOVE_LAST) { /* Search backward from the start of the next table. */
        target =
            (struct memtable_target){(enum msy_table)((int)table + 1), none, MSY_MEMTABLE_NEWEST};
    } else if (move == MSY_MOVE_NEXT) {
        target.snapshot = 0;
    }
    const struct msy_memtable_entry *next = NULL;
    const struct msy_memtable_entry *entry = memtable_split(memtable, &target, &next);
    entry = back ? memtable_backward(memtable, entry, table, snapshot)
                 : memtable_forward(memtable, next, table, snapshot);
    if (entry == NULL) {
        return false;
    }
    entry_row(entry, row);
    return true;
}

bool msy_memtable_next(const struct msy_memtable *memtable, uint64_t snapshot,
                       struct msy_memtable_row *row)
{
    const struct msy_memtable_entry *entry = row->entry;
    uint32_t versions = 0;
    /* Step over older versions of the row, up to a limit. If there are more, a new search of the
     * skip list is faster. */
    do {
        entry = entry_next(entry, 0);
        versions++;
    } while (entry != NULL && versions < MEMTABLE_HEIGHT_MAX &&
             entry_compare_key(entry, row->table, row->key) == 0);
    if (versions == MEMTABLE_HEIGHT_MAX) {
        return msy_memtable_find(memtable, snapshot, row->table, MSY_MOVE_NEXT, row->key, row);
    }
    entry = memtable_forward(memtable, entry, row->table, snapshot);
    if (entry == NULL) {
        return false;
    }
    entry_row(entry, row);
    return true;
}
