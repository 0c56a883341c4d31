/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Implements the memtable as one insert-only B+tree per table, with one writer and wait-free
 * readers. A leaf points to the newest version of each key, which links to the older versions.
 *
 * A node holds eight bytes of each key, so a search rarely touches a row. Keys never move within a
 * node: the writer fills a free slot, and then publishes a word that lists the slots in key order.
 * A full node is replaced by two new ones. It stays intact for the readers that have reached it,
 * and has every row of their snapshots. All memory comes from chunks that are recycled together.
 */
#include "store/memtable.h"

#include <string.h>

#include "store/memtable_node.h"
#include "store/store_ops.h"

/* Memory is allocated in chunks of this size. A longer entry gets its own chunk. */
enum { MEMTABLE_CHUNK_BYTES = 64 << 10 };
/* A memtable of this size will fill its next chunk, so one call replaces its page faults. */
enum { MEMTABLE_POPULATE_BYTES_MIN = 4 * MEMTABLE_CHUNK_BYTES };
/* From this many rows on, a Bloom filter answers most lookups of absent keys. It has ten bits per
 * key of a typical full memtable. Its hash needs no secret: a collision only costs a search. */
enum { FILTER_ENTRIES_MIN = 4096, FILTER_INDEX_BITS = 15, FILTER_BYTES = 8 << FILTER_INDEX_BITS };

/* The contents of a slot. */
struct memtable_item {
    uint64_t digit;
    const struct msy_memtable_entry *entry;
    struct msy_memtable_node *child;
};

struct memtable_chunk {
    struct memtable_chunk *next;
    size_t size; /* Size including this header. */
    uint8_t bytes[];
};

struct msy_memtable {
    struct msy_memtable_node *roots[MSY_TABLE_COUNT]; /* Atomic. NULL if the table is empty. */
    uint64_t *filter;              /* Atomic, as are its words. NULL if there is none. */
    struct msy_alloc *alloc;       /* Borrowed. */
    uint32_t refs;                 /* Atomic. */
    uint64_t committed;            /* Atomic. */
    _Atomic uint64_t bytes;        /* Of all chunks in use. Any thread may read it. */
    struct memtable_chunk *chunks; /* Owned: chunks in use. */
    struct memtable_chunk *spare;  /* Owned: free chunks of the standard size. */
    uint8_t *free_from;            /* Entries fill the current chunk from its start, */
    uint8_t *free_to;              /* and nodes from its end. */
    uint64_t sealed;
    struct msy_memtable_entry *last_ended; /* The last entry before the current transaction. */
    struct msy_memtable_entry *last;
    struct memtable_path path; /* Leads to `last`, if has_path is set. */
    bool has_path;
    bool ascending;                 /* True if `last` directly follows the key put before it. */
    struct msy_memtable_entry head; /* A dead entry with an empty key, first in every table. */
};

/* ---- Memory ---- */

static uint8_t *chunk_add(struct msy_memtable *memtable, size_t size)
{
    struct memtable_chunk *chunk = memtable->spare;
    if (size == MEMTABLE_CHUNK_BYTES && chunk != NULL) {
        memtable->spare = chunk->next;
    } else {
        chunk = (struct memtable_chunk *)msy_resize(memtable->alloc, NULL, 0, size);
        if (chunk != NULL && memtable->bytes >= MEMTABLE_POPULATE_BYTES_MIN) {
            msy_store_populate(msy_bytes(chunk, size));
        }
    }
    if (chunk == NULL) {
        return NULL;
    }
    chunk->size = size;
    chunk->next = memtable->chunks;
    memtable->chunks = chunk;
    memtable->bytes += size;
    return chunk->bytes;
}

/* The usable part of a chunk. It ends on a cache line, but its size does not depend on the chunk's
 * address, so equal writes always use equal amounts of memory. */
enum { MEMTABLE_USABLE_BYTES = MEMTABLE_CHUNK_BYTES - 2 * NODE_LINE_BYTES };

static bool memtable_grow(struct msy_memtable *memtable)
{
    uint8_t *bytes = chunk_add(memtable, MEMTABLE_CHUNK_BYTES);
    if (bytes != NULL) {
        memtable->free_from = bytes + NODE_LINE_BYTES - (uintptr_t)bytes % NODE_LINE_BYTES;
        memtable->free_to = memtable->free_from + MEMTABLE_USABLE_BYTES;
    }
    return bytes != NULL;
}

static inline bool memtable_ensure(struct msy_memtable *memtable, size_t size)
{
    return size <= (size_t)(memtable->free_to - memtable->free_from) || memtable_grow(memtable);
}

static inline void *memtable_take(struct msy_memtable *memtable, size_t size)
{
    size = (size + 7) & ~(size_t)7;
    if (size > MEMTABLE_USABLE_BYTES) {
        return chunk_add(memtable, sizeof(struct memtable_chunk) + size);
    }
    if (!memtable_ensure(memtable, size)) {
        return NULL;
    }
    memtable->free_from += size;
    return memtable->free_from - size;
}

static void chunks_free(struct msy_alloc *alloc, struct memtable_chunk **list)
{
    while (*list != NULL) {
        struct memtable_chunk *chunk = *list;
        *list = chunk->next;
        msy_free(alloc, chunk, chunk->size);
    }
}

static bool memtable_begin(struct msy_memtable *memtable)
{
    memset(memtable->roots, 0, sizeof memtable->roots);
    memtable->bytes = 0;
    memtable->sealed = 0;
    memtable->committed = 0;
    memtable->head = (struct msy_memtable_entry){.dead = true};
    memtable->last = &memtable->head;
    memtable->last_ended = &memtable->head;
    memtable->filter = NULL;
    memtable->has_path = false;
    memtable->ascending = false;
    return memtable_grow(memtable);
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
            kept = chunk; /* With this chunk, starting again cannot fail. */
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

/* ---- The filter ---- */

static inline uint64_t filter_hash(meshsync_bytes key)
{
    const uint64_t odd = UINT64_C(0x9e3779b97f4a7c15);
    uint64_t hash = key.len;
    uint64_t word = 0;
    if (key.len < sizeof word) {
        word = key_digit(key, 0);
    } else {
        const uint8_t *last = key.data + key.len - sizeof word;
        for (const uint8_t *at = key.data; at < last; at += sizeof word) {
            memcpy(&word, at, sizeof word);
            hash = __builtin_bswap64((hash ^ word) * odd);
        }
        memcpy(&word, last, sizeof word);
    }
    hash = (hash ^ word) * odd;
    return (hash ^ hash >> 32) * odd;
}

static inline uint64_t filter_bits(uint64_t hash)
{
    return UINT64_C(1) << (hash >> 32 & 63) | UINT64_C(1) << (hash >> 38 & 63) |
           UINT64_C(1) << (hash >> 44 & 63);
}

static inline void filter_add(uint64_t *filter, uint64_t hash)
{
    uint64_t *word = &filter[hash >> (64 - FILTER_INDEX_BITS)];
    __atomic_store_n(word, *word | filter_bits(hash), __ATOMIC_RELAXED);
}

static inline bool filter_excludes(const uint64_t *filter, meshsync_bytes key)
{
    const uint64_t hash = filter_hash(key);
    const uint64_t *word = &filter[hash >> (64 - FILTER_INDEX_BITS)];
    return (filter_bits(hash) & ~__atomic_load_n(word, __ATOMIC_RELAXED)) != 0;
}

/* If memory runs out, the memtable works without a filter. */
static void filter_create(struct msy_memtable *memtable)
{
    uint64_t *filter = (uint64_t *)memtable_take(memtable, FILTER_BYTES);
    if (filter != NULL) {
        memset(filter, 0, FILTER_BYTES);
        for (const struct msy_memtable_entry *at = memtable->head.after; at != NULL;
             at = at->after) {
            filter_add(filter, filter_hash(entry_key(at)));
        }
        __atomic_store_n(&memtable->filter, filter, __ATOMIC_RELEASE);
    }
}

/* ---- The writer ---- */

/* Takes the digits from further into the keys, if the node's range allows it. */
static void node_refine(struct msy_memtable_node *node)
{
    const meshsync_bytes first = entry_key(node->entries[1]);
    const meshsync_bytes bound = entry_key(node->entries[0]);
    uint16_t shared = node->shared;
    while (shared < first.len && shared < bound.len && first.data[shared] == bound.data[shared]) {
        shared++;
    }
    for (uint32_t slot = 1; shared != node->shared && slot <= order_count(node->order); slot++) {
        node->digits[slot] = key_digit(entry_key(node->entries[slot]), shared);
    }
    node->shared = shared;
}

/* Creates a node from sorted items. items[count] supplies the bound. */
static struct msy_memtable_node *node_new(struct msy_memtable *memtable,
                                          const struct memtable_item *items, uint32_t count,
                                          uint16_t shared)
{
    const bool is_leaf = items[0].child == NULL;
    const size_t size = sizeof(struct msy_memtable_node) + (is_leaf ? 0 : 2 * NODE_LINE_BYTES);
    if (!memtable_ensure(memtable, size)) {
        return NULL;
    }
    memtable->free_to -= size;
    struct msy_memtable_node *node = (struct msy_memtable_node *)(void *)memtable->free_to;
    node->order = (uint64_t)count << NODE_COUNT_SHIFT |
                  (UINT64_C(0xedcba987654321) & ((UINT64_C(1) << 4 * count) - 1));
    node->shared = shared;
    node->is_leaf = is_leaf;
    node->replaced = false;
    node->digits[0] = UINT64_MAX;
    node->entries[0] = items[count].entry;
    bool has_ties = false;
    for (uint32_t i = 0; i < count; i++) {
        has_ties |= node->digits[i] == items[i].digit;
        node->digits[i + 1] = items[i].digit;
        node->entries[i + 1] = items[i].entry;
        if (!is_leaf) {
            node->children[i + 1] = items[i].child;
        }
    }
    if (has_ties && node->entries[0] != NULL) {
        node_refine(node);
    }
    return node;
}

/* Inserts a key after a place in a node that is not full, and moves the place to it. */
static inline void node_insert(struct msy_memtable_place *place, struct memtable_item item)
{
    struct msy_memtable_node *node = place->node;
    const uint64_t slot = order_count(place->order) + 1;
    const uint32_t bits = 4 * ++place->rank;
    const uint64_t below = place->order & ((UINT64_C(1) << bits) - 1);
    node->digits[slot] = item.digit;
    node->entries[slot] = item.entry;
    if (item.child != NULL) {
        node->children[slot] = item.child;
    }
    place->order = slot << NODE_COUNT_SHIFT | (place->order - below) << 4 | slot << bits | below;
    __atomic_store_n(&node->order, place->order, __ATOMIC_RELEASE);
}

/* Copies a full node into two halves, with *left as the child at the place and *right inserted
 * after it. The two then describe the halves. Returns false if out of memory. */
static bool node_split(struct msy_memtable *memtable, const struct msy_memtable_place *place,
                       struct msy_memtable_node **left, struct memtable_item *right)
{
    const struct msy_memtable_node *node = place->node;
    struct memtable_item items[NODE_KEYS_MAX + 2];
    for (uint32_t rank = 0; rank <= NODE_KEYS_MAX; rank++) {
        const uint32_t slot = order_slot(place->order, rank);
        items[rank + (rank > place->rank)] =
            (struct memtable_item){node->digits[slot], node->entries[slot],
                                   node->is_leaf || slot == 0 ? NULL : node->children[slot]};
    }
    items[place->rank].child = *left;
    items[place->rank + 1] = *right;
    uint32_t count = (NODE_KEYS_MAX + 1) / 2;
    if (node->is_leaf && memtable->ascending && place->rank >= count) {
        /* Ascending keys would leave every leaf half empty. */
        count = place->rank + 2 < NODE_KEYS_MAX ? place->rank + 2 : NODE_KEYS_MAX;
    }
    *left = node_new(memtable, items, count, node->shared);
    right->entry = items[count].entry;
    right->child = node_new(memtable, items + count, NODE_KEYS_MAX + 1 - count, node->shared);
    return *left != NULL && right->child != NULL;
}

/* Inserts a key into the full leaf at the end of a path. The tree changes only after the last
 * allocation has succeeded. */
static bool memtable_split(struct msy_memtable *memtable, struct memtable_path *path,
                           struct msy_memtable_place *place, struct memtable_item item)
{
    struct msy_memtable_node **link = &memtable->roots[item.entry->table];
    const struct msy_memtable_place *const leaf = place;
    const struct msy_memtable_place *highest = NULL; /* Of the nodes that are replaced. */
    struct msy_memtable_node *left = NULL;
    for (;;) {
        highest = place;
        if (!node_split(memtable, place, &left, &item)) {
            return false;
        }
        if (place == path->places) {
            item.digit = key_digit(entry_key(item.entry), 0);
            const struct memtable_item items[3] = {{0, &memtable->head, left}, item};
            left = node_new(memtable, items, 2, 0);
            break;
        }
        place--;
        item.digit = key_digit(entry_key(item.entry), place->node->shared);
        if (order_count(place->order) < NODE_KEYS_MAX) {
            link = &place->node->children[order_slot(place->order, place->rank)];
            node_insert(place, item);
            break;
        }
    }
    if (left != NULL) {
        __atomic_store_n(link, left, __ATOMIC_RELEASE);
        for (; highest <= leaf; highest++) {
            __atomic_store_n(&highest->node->replaced, true, __ATOMIC_RELAXED);
        }
    }
    return left != NULL;
}

static inline struct msy_memtable_entry *entry_new(struct msy_memtable *memtable,
                                                   const struct msy_memtable_row *row,
                                                   const struct msy_memtable_entry *older)
{
    const size_t size = (older != NULL ? sizeof(struct memtable_history) : 0) +
                        sizeof(struct msy_memtable_entry) + row->key.len + row->value.len;
    void *bytes = memtable->last->version < UINT32_MAX ? memtable_take(memtable, size) : NULL;
    uint8_t reach = 0;
    if (bytes == NULL) {
        return NULL;
    }
    if (older != NULL) {
        struct memtable_history *history = (struct memtable_history *)bytes;
        const bool joins = older->reach > 0 && entry_history(older)->jump->reach == older->reach;
        history->older = older;
        history->jump = joins ? entry_history(entry_history(older)->jump)->jump : older;
        reach = (uint8_t)(joins ? older->reach + 1 : 1);
        bytes = history + 1;
    }
    struct msy_memtable_entry *entry = (struct msy_memtable_entry *)bytes;
    *entry = (struct msy_memtable_entry){.version = memtable->last->version + 1,
                                         .value_len = (uint32_t)row->value.len,
                                         .key_len = (uint16_t)row->key.len,
                                         .table = (uint8_t)row->table,
                                         .reach = reach,
                                         .del = row->del,
                                         .append = row->append};
    if (row->key.len > 0) {
        memcpy(entry + 1, row->key.data, row->key.len);
    }
    return entry;
}

/* True if a key that the place's node covers sorts before the node's next key. */
static inline bool place_reaches(const struct msy_memtable_place *place, meshsync_bytes key)
{
    const struct msy_memtable_node *node = place->node;
    const uint32_t slot = order_slot(place->order, place->rank + 1);
    if (slot == 0) {
        return true;
    }
    const uint64_t digit = key_digit(key, node->shared);
    return digit != node->digits[slot]
               ? digit < node->digits[slot]
               : key_compare(key, entry_key(node->entries[slot]), node->shared + sizeof digit) < 0;
}

/* Searches for a key after the last one. A commit puts its rows in key order, so most of the path
 * stays the same, and the nodes to its right are needed next. */
static inline struct msy_memtable_place *memtable_advance(struct memtable_path *path,
                                                          meshsync_bytes key)
{
    struct msy_memtable_place *place = path->places;
    for (; place_reaches(place, key); place++) {
        if (place->node->is_leaf) {
            path->equal = false;
            return place;
        }
    }
    struct msy_memtable_place *found = memtable_descend(place, GOAL_AT_MOST, key, path);
    for (; place != found; place++) {
        for (uint32_t rank = place->rank + 1;
             rank <= place->rank + 2 && rank < order_count(place->order); rank++) {
            node_prefetch(place->node->children[order_slot(place->order, rank)]);
        }
    }
    return found;
}

/* Moves the path to the last key that is at most the row's key. Returns NULL if out of memory. */
static inline struct msy_memtable_place *memtable_locate(struct msy_memtable *memtable,
                                                         const struct msy_memtable_row *row)
{
    struct msy_memtable_node *root = memtable->roots[row->table];
    if (memtable->has_path && memtable->last->table == row->table &&
        key_compare(entry_key(memtable->last), row->key, 0) < 0) {
        return memtable_advance(&memtable->path, row->key);
    }
    if (root == NULL) {
        const struct memtable_item items[2] = {{0, &memtable->head, NULL}};
        root = node_new(memtable, items, 1, 0);
        if (root == NULL) {
            return NULL;
        }
        __atomic_store_n(&memtable->roots[row->table], root, __ATOMIC_RELEASE);
    }
    return memtable_search(root, GOAL_AT_MOST, row->key, &memtable->path);
}

uint8_t *msy_memtable_put(struct msy_memtable *memtable, const struct msy_memtable_row *row)
{
    uint64_t hash = 0;
    if (memtable->filter != NULL) {
        hash = filter_hash(row->key);
        __builtin_prefetch(&memtable->filter[hash >> (64 - FILTER_INDEX_BITS)]);
    }
    struct msy_memtable_place *place = memtable_locate(memtable, row);
    const bool exists = memtable->path.equal;
    memtable->has_path = false;
    if (place == NULL) {
        return NULL;
    }
    const struct msy_memtable_entry **slot =
        &place->node->entries[order_slot(place->order, place->rank)];
    struct msy_memtable_entry *entry =
        entry_new(memtable, row, exists ? entry_as_of(*slot, MSY_MEMTABLE_NEWEST) : NULL);
    if (entry == NULL) {
        return NULL;
    }
    const struct memtable_item item = {key_digit(row->key, place->node->shared), entry, NULL};
    memtable->ascending = *slot == memtable->last;
    memtable->has_path = exists || order_count(place->order) < NODE_KEYS_MAX;
    if (exists) {
        __atomic_store_n(slot, entry, __ATOMIC_RELEASE);
    } else if (memtable->has_path) {
        node_insert(place, item);
    } else if (!memtable_split(memtable, &memtable->path, place, item)) {
        return NULL;
    }
    memtable->last->after = entry;
    memtable->last = entry;
    if (memtable->filter != NULL) {
        filter_add(memtable->filter, hash);
    } else if (entry->version == FILTER_ENTRIES_MIN) {
        filter_create(memtable);
    }
    return (uint8_t *)(entry + 1) + row->key.len;
}

uint64_t msy_memtable_seal(struct msy_memtable *memtable)
{
    memtable->last_ended = memtable->last;
    memtable->sealed = memtable->last->version;
    return memtable->sealed;
}

uint64_t msy_memtable_sealed(const struct msy_memtable *memtable)
{
    return memtable->sealed;
}

void msy_memtable_publish(struct msy_memtable *memtable, uint64_t version)
{
    __atomic_store_n(&memtable->committed, version, __ATOMIC_RELEASE);
}

void msy_memtable_commit(struct msy_memtable *memtable)
{
    msy_memtable_publish(memtable, msy_memtable_seal(memtable));
}

void msy_memtable_abort(struct msy_memtable *memtable)
{
    struct msy_memtable_entry *entry = memtable->last_ended->after;
    for (; entry != NULL; entry = entry->after) {
        __atomic_store_n(&entry->dead, true, __ATOMIC_RELAXED);
    }
    memtable->last_ended = memtable->last;
}

void msy_memtable_abort_sealed(struct msy_memtable *memtable)
{
    if (memtable->sealed != msy_memtable_committed(memtable)) {
        memtable->sealed = msy_memtable_committed(memtable);
        memtable->last_ended = &memtable->head;
        while (memtable->last_ended->version < memtable->sealed) {
            memtable->last_ended = memtable->last_ended->after;
        }
    }
    msy_memtable_abort(memtable);
}

const struct msy_memtable_entry *msy_memtable_written(const struct msy_memtable *memtable,
                                                      const struct msy_memtable_entry *entry,
                                                      struct msy_memtable_row *row)
{
    entry = entry == NULL ? memtable->last_ended->after : entry->after;
    if (entry != NULL) {
        entry_row(entry, row);
    }
    return entry;
}

uint64_t msy_memtable_written_count(const struct msy_memtable *memtable)
{
    return memtable->last->version - memtable->last_ended->version;
}

bool msy_memtable_next_written(const struct msy_memtable *memtable, struct msy_memtable_row *row)
{
    return msy_memtable_written(memtable, row->entry != NULL ? row->entry : &memtable->head, row) !=
           NULL;
}

/* ---- Readers ---- */

static struct msy_memtable_node *memtable_root(const struct msy_memtable *memtable,
                                               enum msy_table table)
{
    return __atomic_load_n(&memtable->roots[table], __ATOMIC_ACQUIRE);
}

/* Gets the row at a place. Returns false if the snapshot has no version of it. */
static inline bool place_row(struct msy_memtable_place place, uint64_t snapshot,
                             struct msy_memtable_row *row)
{
    const struct msy_memtable_entry *entry =
        entry_as_of(node_entry(place.node, place.order, place.rank), snapshot);
    if (entry != NULL) {
        entry_row(entry, row);
        row->place = place;
    }
    return entry != NULL;
}

bool msy_memtable_get(const struct msy_memtable *memtable, uint64_t snapshot, enum msy_table table,
                      meshsync_bytes key, struct msy_memtable_row *row)
{
    struct msy_memtable_node *root = memtable_root(memtable, table);
    struct memtable_path path;
    const uint64_t *filter = __atomic_load_n(&memtable->filter, __ATOMIC_ACQUIRE);
    if (root == NULL || (filter != NULL && filter_excludes(filter, key))) {
        return false;
    }
    const struct msy_memtable_place *place = memtable_search(root, GOAL_AT_MOST, key, &path);
    row->parent.node = NULL;
    return path.equal && place_row(*place, snapshot, row);
}

void msy_memtable_prefetch(const struct msy_memtable *memtable, const meshsync_bytes *keys,
                           size_t count)
{
    const uint64_t *filter = __atomic_load_n(&memtable->filter, __ATOMIC_ACQUIRE);
    for (size_t i = 0; filter != NULL && i < count; i++) {
        __builtin_prefetch(&filter[filter_hash(keys[i]) >> (64 - FILTER_INDEX_BITS)]);
    }
}

/* Rows lie in the order of writing, so a scan would wait for memory at each one. While it reads one
 * leaf, this fetches the rows of the next leaf, and the leaf after that. */
static void memtable_prefetch_siblings(const struct msy_memtable_place *parent)
{
    for (uint32_t rank = parent->rank + (parent->rank > 0);
         rank <= parent->rank + 2 && rank < order_count(parent->order); rank++) {
        const struct msy_memtable_node *leaf = __atomic_load_n(
            &parent->node->children[order_slot(parent->order, rank)], __ATOMIC_ACQUIRE);
        const uint64_t order = rank <= parent->rank + 1 ? node_order(leaf) : 0;
        node_prefetch(leaf);
        for (uint32_t i = 0; i < order_count(order); i++) {
            entry_prefetch(node_entry(leaf, order, i));
        }
    }
}

/* The writer's cursors must see the rows that it has put since their last step. */
static inline bool place_is_current(const struct msy_memtable_place *place)
{
    return node_order(place->node) == place->order &&
           !__atomic_load_n(&place->node->replaced, __ATOMIC_RELAXED);
}

/* Finds the last key that is at most `key`, and notes the parent of its leaf. */
static struct msy_memtable_place memtable_enter(const struct msy_memtable *memtable,
                                                enum msy_table table, meshsync_bytes key,
                                                struct msy_memtable_place *parent, bool *equal)
{
    struct memtable_path path;
    const struct msy_memtable_place *found =
        memtable_search(memtable_root(memtable, table), GOAL_AT_MOST, key, &path);
    *parent = found != path.places ? found[-1] : (struct msy_memtable_place){.node = NULL};
    *equal = path.equal;
    return *found;
}

/* Moves to the start of the next leaf, unless its parent is another one or has changed. */
static bool memtable_enter_sibling(struct msy_memtable_place *parent,
                                   struct msy_memtable_place *place)
{
    if (parent->node == NULL || ++parent->rank == order_count(parent->order)) {
        return false;
    }
    struct msy_memtable_node *leaf = __atomic_load_n(
        &parent->node->children[order_slot(parent->order, parent->rank)], __ATOMIC_ACQUIRE);
    *place = (struct msy_memtable_place){leaf, node_order(leaf), 0};
    return place_is_current(parent);
}

/* Finds the first row of the snapshot at or after a place, which may be the end of its leaf. */
static __attribute__((noinline)) bool memtable_forward(const struct msy_memtable *memtable,
                                                       uint64_t snapshot,
                                                       struct msy_memtable_place place,
                                                       bool is_step, struct msy_memtable_row *row)
{
    for (;; place.rank++) {
        if (place.rank == order_count(place.order)) {
            const struct msy_memtable_entry *bound = place.node->entries[0];
            bool equal = false;
            if (bound == NULL) {
                return false;
            }
            if (!memtable_enter_sibling(&row->parent, &place)) {
                place = memtable_enter(memtable, (enum msy_table)bound->table, entry_key(bound),
                                       &row->parent, &equal);
            }
            if (is_step && row->parent.node != NULL) {
                memtable_prefetch_siblings(&row->parent);
            }
        }
        if (place_row(place, snapshot, row)) {
            return true;
        }
    }
}

static bool memtable_backward(struct msy_memtable_node *root, uint64_t snapshot,
                              enum memtable_goal goal, meshsync_bytes key,
                              struct msy_memtable_row *row)
{
    row->parent.node = NULL;
    for (; goal == GOAL_LAST || key.len > 0; goal = GOAL_BELOW) {
        struct memtable_path path;
        struct msy_memtable_place place = *memtable_search(root, goal, key, &path);
        do {
            if (place_row(place, snapshot, row)) {
                return true;
            }
        } while (place.rank-- > 0);
        key = entry_key(node_entry(place.node, place.order, 0));
    }
    return false;
}

bool msy_memtable_find(const struct msy_memtable *memtable, uint64_t snapshot, enum msy_table table,
                       enum msy_store_move move, meshsync_bytes key, struct msy_memtable_row *row)
{
    struct msy_memtable_node *root = memtable_root(memtable, table);
    bool equal = false;
    if (root == NULL) {
        return false;
    }
    if (move == MSY_MOVE_LAST || move == MSY_MOVE_BEFORE || move == MSY_MOVE_PREV) {
        return memtable_backward(root, snapshot, move == MSY_MOVE_LAST ? GOAL_LAST : GOAL_BELOW,
                                 key, row);
    }
    key.len = move == MSY_MOVE_FIRST ? 0 : key.len;
    struct msy_memtable_place place = memtable_enter(memtable, table, key, &row->parent, &equal);
    place.rank += !equal || move == MSY_MOVE_NEXT;
    return memtable_forward(memtable, snapshot, place, false, row);
}

bool msy_memtable_next(const struct msy_memtable *memtable, uint64_t snapshot,
                       struct msy_memtable_row *row)
{
    struct msy_memtable_place place = row->place;
    if (place.node == NULL || !place_is_current(&place)) {
        return msy_memtable_find(memtable, snapshot, row->table, MSY_MOVE_NEXT, row->key, row);
    }
    return (++place.rank < order_count(place.order) && place_row(place, snapshot, row)) ||
           memtable_forward(memtable, snapshot, place, true, row);
}
