/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A bounds-checked reader of LMDB's B-trees. LMDB trusts its pages, so a corrupt offset or size
 * would make it read outside its memory map and crash. This code never reads outside a page or
 * beyond the snapshot's last page. It also validates the pages that the writer is about to access
 * through LMDB.
 */
#include <endian.h>
#include <string.h>

#include "base/buf.h"
#include "store/lmdb_store.h"

enum tree_side { TREE_FIRST, TREE_LAST, TREE_KEY };
enum { TREE_LINE_BYTES = 64, TREE_USUAL_PAGE_BYTES = 4096 };
/* Fewer pages than this mostly stay in the processor's cache, so prefetching would gain nothing. */
enum { TREE_COLD_PAGES_MIN = 256 };
/* Only this much of a value is prefetched. The processor reads ahead in a longer one. */
enum { TREE_WARM_VALUE_BYTES = 256 };
/* While pages are in memory, one hint in this many asks the system whether they still are. */
enum { TREE_HINTS_PER_POLL = 16 };

/* Prefetches a page, because a search would otherwise wait for memory at the header, at each probe
 * and at the value. The entries fill a page from its end, and nearly always half of it. */
static void tree_prefetch(const struct msy_lmdb_txn *txn, uint64_t number)
{
    const size_t half = TREE_USUAL_PAGE_BYTES / 2;
    if (number > txn->root.last_page || txn->store->page_bytes != TREE_USUAL_PAGE_BYTES) {
        return;
    }
    const uint8_t *page = txn->store->map + number * TREE_USUAL_PAGE_BYTES;
    __builtin_prefetch(page);
#pragma GCC unroll 32
    for (size_t at = TREE_USUAL_PAGE_BYTES - TREE_LINE_BYTES; at >= half; at -= TREE_LINE_BYTES) {
        __builtin_prefetch(page + at);
    }
    __builtin_prefetch(page + TREE_LINE_BYTES);
    const size_t first = msy_page_entries_at(page);
    for (size_t at = first - first % TREE_LINE_BYTES; at < half; at += TREE_LINE_BYTES) {
        __builtin_prefetch(page + at);
    }
    __asm__ volatile(""); /* GCC may drop the calls of a function that only prefetches. */
}

static inline const uint8_t *tree_page(const struct msy_lmdb_txn *txn, uint64_t number, bool leaf)
{
    if (number < 2 || number > txn->root.last_page) {
        return NULL;
    }
    const uint8_t *page = txn->store->map + number * txn->store->page_bytes;
    return msy_page_is(page, number, leaf) ? page : NULL;
}

/* Like msy_bytes_compare(), which is too slow to call for each probe. */
static inline __attribute__((always_inline)) bool tree_less(meshsync_bytes a, meshsync_bytes b)
{
    const size_t word = sizeof(uint64_t);
    const size_t len = a.len < b.len ? a.len : b.len;
    if (len < word) {
        return msy_bytes_compare(a, b) < 0;
    }
    uint64_t x = 0;
    uint64_t y = 0;
    for (size_t at = 0; at < len - word; at += word) {
        x = msy_page_u64(a.data + at);
        y = msy_page_u64(b.data + at);
        if (x != y) {
            return be64toh(x) < be64toh(y);
        }
    }
    x = msy_page_u64(a.data + len - word);
    y = msy_page_u64(b.data + len - word);
    return x != y ? be64toh(x) < be64toh(y) : a.len < b.len;
}

/* Finds the index for a key in a page. In a leaf page, this is the first entry with a key >= `key`.
 * If there is none, the index is the entry count. In a branch page, it is the last entry with a key
 * <= `key`. The first entry of a branch page has no key. */
static inline __attribute__((always_inline)) bool
tree_search(const uint8_t *page, size_t page_bytes, bool leaf, meshsync_bytes key, uint32_t *index)
{
    uint32_t from = leaf ? 0 : 1;
    for (uint32_t to = msy_page_count_within(page, page_bytes); from < to;) {
        const uint32_t middle = (from + to) / 2;
        meshsync_bytes found;
        if (!msy_page_key(page, page_bytes, middle, &found)) {
            return false;
        }
        if (leaf ? tree_less(found, key) : !tree_less(key, found)) {
            from = middle + 1;
        } else {
            to = middle;
        }
    }
    *index = leaf ? from : from - 1;
    return true;
}

static bool tree_find(const uint8_t *page, size_t page_bytes, bool leaf, meshsync_bytes key,
                      uint32_t *index)
{
    return leaf ? tree_search(page, page_bytes, true, key, index)
                : tree_search(page, page_bytes, false, key, index);
}

/* Descends from a page at this level to a leaf. */
static int tree_down(struct msy_lmdb_iter *iter, uint32_t level, uint64_t number,
                     enum tree_side side, meshsync_bytes key)
{
    const struct msy_lmdb_txn *txn = iter->way.txn;
    size_t page_bytes = (size_t)txn->store->page_bytes;
    for (;; level++) {
        bool leaf = level + 1 == iter->way.depth;
        if (side == TREE_KEY && level + iter->way.cold_levels >= iter->way.depth) {
            tree_prefetch(txn, number);
        }
        const uint8_t *page = tree_page(txn, number, leaf);
        uint32_t count = page == NULL ? 0 : msy_page_count_within(page, page_bytes);
        uint32_t index = side == TREE_LAST ? count - 1 : 0;
        if (count == 0 || (side == TREE_KEY && !tree_find(page, page_bytes, leaf, key, &index))) {
            return MDB_CORRUPTED;
        }
        iter->way.pages[level] = page;
        iter->way.indexes[level] = index;
        if (leaf) {
            return MDB_SUCCESS;
        }
        if (!msy_page_child(page, page_bytes, index, &number)) {
            return MDB_CORRUPTED;
        }
    }
}

/* Moves to the next leaf page, or to the previous one if `back` is set. */
static int tree_next_leaf(struct msy_lmdb_iter *iter, bool back)
{
    size_t page_bytes = (size_t)iter->way.txn->store->page_bytes;
    uint32_t level = iter->way.depth - 1;
    while (level > 0) {
        level -= 1;
        const uint8_t *page = iter->way.pages[level];
        uint32_t index = iter->way.indexes[level];
        if (back ? index > 0 : index + 1 < msy_page_count_within(page, page_bytes)) {
            uint64_t number = 0;
            index = back ? index - 1 : index + 1;
            iter->way.indexes[level] = index;
            return msy_page_child(page, page_bytes, index, &number)
                       ? tree_down(iter, level + 1, number, back ? TREE_LAST : TREE_FIRST,
                                   (meshsync_bytes){NULL, 0})
                       : MDB_CORRUPTED;
        }
    }
    return MDB_NOTFOUND;
}

/* Gets an entry of a leaf page. If the value is on overflow pages, also finds its address. */
static __attribute__((noinline)) int tree_entry(const struct msy_lmdb_txn *txn, const uint8_t *page,
                                                uint32_t index, struct msy_page_node *node)
{
    const struct msy_lmdb_store *store = txn->store;
    if (!msy_page_node_within(page, (size_t)store->page_bytes, index, node)) {
        return MDB_CORRUPTED;
    }
    if (node->overflow == 0) {
        return MDB_SUCCESS;
    }
    if (node->overflow < 2 || node->overflow > txn->root.last_page) {
        return MDB_CORRUPTED;
    }
    const uint8_t *head = store->map + node->overflow * store->page_bytes;
    uint64_t count = msy_page_overflow_count(head, node->overflow);
    node->data = head + MSY_PAGE_HEAD_BYTES;
    return count > 0 && count <= txn->root.last_page + 1 - node->overflow &&
                   node->data_len <= count * store->page_bytes - MSY_PAGE_HEAD_BYTES
               ? MDB_SUCCESS
               : MDB_CORRUPTED;
}

/* Gets the entry at the current position. */
static inline int tree_row(const struct msy_lmdb_position *way, struct msy_store_row *row)
{
    struct msy_page_node node;
    if (msy_page_entry(way->pages[way->depth - 1], way->txn->store->page_bytes,
                       way->indexes[way->depth - 1], &row->key, &row->value)) {
        return MDB_SUCCESS;
    }
    int result =
        tree_entry(way->txn, way->pages[way->depth - 1], way->indexes[way->depth - 1], &node);
    if (result == MDB_SUCCESS) {
        row->key = node.key;
        row->value = (meshsync_bytes){node.data, (size_t)node.data_len};
    }
    return result;
}

static int tree_step(struct msy_lmdb_iter *iter, bool back)
{
    struct msy_lmdb_position *way = &iter->way;
    uint32_t *index = &way->indexes[way->depth - 1];
    if (back ? *index > 0
             : *index + 1 < msy_page_count_within(way->pages[way->depth - 1],
                                                  (size_t)way->txn->store->page_bytes)) {
        *index = back ? *index - 1 : *index + 1;
        return MDB_SUCCESS;
    }
    return tree_next_leaf(iter, back);
}

static int tree_seek(struct msy_lmdb_iter *iter, meshsync_bytes key)
{
    struct msy_lmdb_position *way = &iter->way;
    int result = tree_down(iter, 0, way->root, TREE_KEY, key);
    if (result == MDB_SUCCESS && way->indexes[way->depth - 1] >=
                                     msy_page_count_within(way->pages[way->depth - 1],
                                                           (size_t)way->txn->store->page_bytes)) {
        result = tree_next_leaf(iter, false);
    }
    return result;
}

/* Like tree_seek(), but also verifies the row before. The caller verifies the row that is found. */
static int tree_seek_checked(struct msy_lmdb_iter *iter, const MDB_val *key)
{
    struct msy_lmdb_position *way = &iter->way;
    uint32_t *index = &way->indexes[way->depth - 1];
    struct msy_store_row before;
    int result = tree_seek(iter, (meshsync_bytes){key->mv_data, key->mv_size});
    if (result != MDB_SUCCESS || *index == 0) {
        return msy_tree_check_search(way->txn, way->table, key, result);
    }
    if (msy_store_checks_keys(&way->txn->head, way->table)) {
        *index -= 1;
        result = tree_row(way, &before);
        result = result == MDB_SUCCESS ? msy_tree_check_key(way->txn, way, &before) : result;
        *index += 1;
    }
    return result;
}

int msy_tree_get(struct msy_lmdb_iter *iter, MDB_val *key, MDB_val *value, MDB_cursor_op op)
{
    const meshsync_bytes none = {NULL, 0};
    struct msy_lmdb_position *way = &iter->way;
    struct msy_store_row row;
    int result = MDB_SUCCESS;
    if (way->root == UINT64_MAX) {
        return MDB_NOTFOUND;
    }
    if (op == MDB_FIRST || (op == MDB_NEXT && !way->placed)) {
        result = tree_down(iter, 0, way->root, TREE_FIRST, none);
    } else if (op == MDB_LAST || (op == MDB_PREV && !way->placed)) {
        result = tree_down(iter, 0, way->root, TREE_LAST, none);
    } else if (op == MDB_NEXT || op == MDB_PREV) {
        result = tree_step(iter, op == MDB_PREV);
    } else if (op == MDB_SET_RANGE) {
        result = tree_seek_checked(iter, key);
    } else {
        result = tree_seek(iter, (meshsync_bytes){key->mv_data, key->mv_size});
    }
    way->placed = result == MDB_SUCCESS;
    if (result == MDB_SUCCESS) {
        result = tree_row(way, &row);
    }
    if (result == MDB_SUCCESS && op == MDB_SET &&
        !msy_bytes_equal(row.key, (meshsync_bytes){key->mv_data, key->mv_size})) {
        result = MDB_NOTFOUND;
    }
    if (result == MDB_SUCCESS) {
        union {
            const uint8_t *read;
            void *any;
        } found_key = {.read = row.key.data}, found_value = {.read = row.value.data};
        *key = (MDB_val){row.key.len, found_key.any};
        *value = (MDB_val){row.value.len, found_value.any};
    }
    return result;
}

/* Finds the root of a named table in the main tree. */
static __attribute__((noinline)) int tree_look_up(struct msy_lmdb_txn *txn, const char *name,
                                                  struct msy_page_tree *tree)
{
    union {
        const char *read;
        void *any;
    } name_bytes = {.read = name};
    const struct msy_page_tree *all = &txn->root.tables;
    struct msy_lmdb_iter iter = {.way = {.txn = txn, .root = all->root, .depth = all->depth}};
    MDB_val key = {strlen(name), name_bytes.any};
    MDB_val value;
    int result = msy_tree_get(&iter, &key, &value, MDB_SET);
    if (result != MDB_SUCCESS || value.mv_size != MSY_PAGE_TREE_BYTES) {
        return MDB_CORRUPTED;
    }
    msy_page_tree_read(value.mv_data, tree);
    return MDB_SUCCESS;
}

const struct msy_page_tree *msy_tree_of(struct msy_lmdb_txn *txn, unsigned table)
{
    struct msy_page_tree *tree = &txn->trees[table];
    if ((txn->trees_known & (1u << table)) == 0) {
        int result = MDB_SUCCESS;
        if (table == MSY_TABLE_COUNT) {
            *tree = txn->root.tables;
        } else {
            result = tree_look_up(txn, msy_lmdb_table_names[table], tree);
        }
        if (result != MDB_SUCCESS || tree->depth > MSY_PAGE_DEPTH_MAX ||
            (tree->depth == 0) != (tree->root == UINT64_MAX)) {
            return NULL;
        }
        txn->trees_known |= 1u << table;
    }
    return tree;
}

int msy_tree_enter(struct msy_lmdb_txn *txn, unsigned table, struct msy_lmdb_position *way)
{
    const struct msy_page_tree *tree = msy_tree_of(txn, table);
    if (tree == NULL) {
        return MDB_CORRUPTED;
    }
    way->txn = txn;
    way->table = table;
    way->root = tree->root;
    way->depth = tree->depth;
    way->cold_levels = tree->branch_pages >= TREE_COLD_PAGES_MIN ? 2
                       : tree->leaf_pages >= TREE_COLD_PAGES_MIN ? 1
                                                                 : 0;
    way->placed = false;
    return MDB_SUCCESS;
}

/* ---- Point lookups ---- */

/* Several descents that advance together. */
struct tree_group {
    const meshsync_bytes *keys;
    size_t count;
    const uint8_t *pages[MSY_STORE_PREFETCH_KEYS_MAX];
    uint64_t numbers[MSY_STORE_PREFETCH_KEYS_MAX];
};

/* A lookup verifies the row that it finds, or the two around a missing key. */
static inline void tree_warm_row(const uint8_t *page, size_t page_bytes, uint32_t index)
{
    struct msy_store_row row;
    if (index < msy_page_count_within(page, page_bytes) &&
        msy_page_entry(page, page_bytes, index, &row.key, &row.value)) {
        for (size_t at = TREE_LINE_BYTES; at < row.value.len && at < TREE_WARM_VALUE_BYTES;
             at += TREE_LINE_BYTES) {
            __builtin_prefetch(row.value.data + at);
        }
        __builtin_prefetch(row.value.data + row.value.len);
    }
    __asm__ volatile(""); /* As in tree_prefetch(). */
}

/* Finds the last entry that is at most its key, or else the first, in each page of a group. The
 * searches take turns, so that each waits for memory while the others run. This fetches far less
 * than tree_prefetch(). */
static bool tree_search_group(const struct tree_group *group, size_t page_bytes, bool leaf,
                              uint32_t *indexes)
{
    uint32_t widths[MSY_STORE_PREFETCH_KEYS_MAX]; /* Number of indexes that are still possible. */
    uint32_t widest = 0;
    for (size_t i = 0; i < group->count; i++) {
        const uint32_t count = msy_page_count_within(group->pages[i], page_bytes);
        if (count == 0 || !msy_page_is(group->pages[i], group->numbers[i], leaf)) {
            return false;
        }
        indexes[i] = 0;
        widths[i] = count;
        widest = count > widest ? count : widest;
        __builtin_prefetch(group->pages[i] + msy_page_key_at(group->pages[i], count / 2));
    }
    for (; widest > 1; widest -= widest / 2) {
        for (size_t i = 0; i < group->count; i++) {
            const uint8_t *page = group->pages[i];
            const uint32_t half = widths[i] / 2;
            meshsync_bytes found;
            if (!msy_page_key(page, page_bytes, indexes[i] + half, &found)) {
                return false;
            }
            /* The choice is arithmetic, since no processor could predict it. */
            indexes[i] += half & ((uint32_t)tree_less(group->keys[i], found) - 1);
            widths[i] -= half;
            const uint8_t *key = page + msy_page_key_at(page, indexes[i] + widths[i] / 2);
            __builtin_prefetch(key - sizeof(uint16_t)); /* Harmless if wrong. */
            __builtin_prefetch(key + group->keys[i].len);
        }
    }
    return true;
}

void msy_lmdb_prefetch(struct msy_store_txn *base, const meshsync_bytes *keys, size_t count)
{
    struct msy_lmdb_txn *txn = (struct msy_lmdb_txn *)base;
    struct msy_lmdb_position way;
    if (!msy_lmdb_walks(txn) || msy_tree_enter(txn, MSY_TABLE_STATE, &way) != MDB_SUCCESS ||
        way.depth < 2 || way.cold_levels == 0 || way.root > txn->root.last_page) {
        return;
    }
    const size_t page_bytes = (size_t)txn->store->page_bytes;
    struct msy_lmdb_hints *hints = &txn->hints;
    struct tree_group group = {
        .keys = keys,
        .count = count < MSY_STORE_PREFETCH_KEYS_MAX ? count : MSY_STORE_PREFETCH_KEYS_MAX};
    const bool on_disk = way.cold_levels > 1 && hints->warm_count % TREE_HINTS_PER_POLL == 0 &&
                         msy_store_reads_disk(&hints->disk_reads);
    hints->warm_count = on_disk ? 0 : hints->warm_count + 1;
    hints->next = hints->count = 0;
    for (size_t i = 0; i < group.count; i++) {
        group.numbers[i] = way.root;
        group.pages[i] = txn->store->map + way.root * page_bytes;
    }
    for (uint32_t level = 1; level < way.depth; level++) {
        if (!tree_search_group(&group, page_bytes, false, hints->indexes)) {
            return; /* The lookup reports the damage. */
        }
        for (size_t i = 0; i < group.count; i++) {
            if (!msy_page_child(group.pages[i], page_bytes, hints->indexes[i], &group.numbers[i]) ||
                group.numbers[i] > txn->root.last_page) {
                return;
            }
            hints->parents[i] = group.pages[i];
            group.pages[i] = txn->store->map + group.numbers[i] * page_bytes;
        }
        for (size_t i = 0; i < group.count; i++) { /* In a row, so that the TLB misses overlap. */
            __builtin_prefetch(group.pages[i]);
            __builtin_prefetch(group.pages[i] + TREE_LINE_BYTES);
            if (on_disk && level + way.cold_levels >= way.depth) {
                msy_store_read_ahead(msy_bytes(group.pages[i], page_bytes));
            }
        }
    }
    uint32_t rows[MSY_STORE_PREFETCH_KEYS_MAX];
    const bool found = tree_search_group(&group, page_bytes, true, rows);
    for (size_t i = 0; found && i < 2 * group.count; i++) {
        tree_warm_row(group.pages[i / 2], page_bytes, rows[i / 2] + i % 2);
    }
    hints->count = (uint32_t)group.count;
}

/* Finds a key's leaf page among the hints. `way` then has that page's parent as its root. That is
 * enough for a lookup, because a hint counts only if the page has a sibling on either side. */
static bool tree_take_hint(struct msy_lmdb_position *way, meshsync_bytes key, uint64_t *number)
{
    struct msy_lmdb_hints *hints = &way->txn->hints;
    const size_t page_bytes = (size_t)way->txn->store->page_bytes;
    /* Keys that the memtable has leave their hints unused. */
    for (uint32_t i = hints->next++; i < hints->count; i++) {
        const uint8_t *page = hints->parents[i];
        const uint32_t index = hints->indexes[i];
        meshsync_bytes bound;
        if (index > 0 && index + 1 < msy_page_count_within(page, page_bytes) &&
            msy_page_key(page, page_bytes, index, &bound) && !tree_less(key, bound) &&
            msy_page_key(page, page_bytes, index + 1, &bound) && tree_less(key, bound) &&
            msy_page_child(page, page_bytes, index, number)) {
            hints->next = i + 1;
            way->depth = 2;
            way->cold_levels = 0;
            way->pages[0] = page;
            way->indexes[0] = index;
            return true;
        }
    }
    return false;
}

/* Gets the rows around a missing key, whose place is the current position. The keys of branch pages
 * have no checksum. If a damaged one has misled the search, these rows do not enclose the key. */
static __attribute__((noinline)) int tree_neighbours(struct msy_lmdb_iter *iter, meshsync_bytes key,
                                                     struct msy_store_neighbours *beside,
                                                     bool checks)
{
    const struct msy_lmdb_position *way = &iter->way;
    int result = beside->after.key.data != NULL ? MDB_NOTFOUND : tree_next_leaf(iter, false);
    result = result == MDB_SUCCESS ? tree_row(&iter->way, &beside->after) : result;
    if ((result == MDB_SUCCESS && msy_bytes_compare(beside->after.key, key) <= 0) ||
        result == MDB_CORRUPTED) {
        return MDB_CORRUPTED;
    }
    result = checks && beside->after.key.data != NULL
                 ? msy_tree_check_key(way->txn, way, &beside->after)
                 : MDB_SUCCESS;
    result = result == MDB_SUCCESS ? tree_step(iter, true) : result;
    result = result == MDB_SUCCESS ? tree_row(way, &beside->before) : result;
    if (result == MDB_SUCCESS && checks) {
        result = msy_tree_check_key(way->txn, way, &beside->before);
    }
    if (result != MDB_SUCCESS) {
        return result;
    }
    if (!tree_less(beside->before.key, key)) {
        return MDB_CORRUPTED;
    }
    if (checks && way->table == MSY_TABLE_STATE &&
        msy_store_checks_keys(&way->txn->head, way->table)) {
        way->txn->hints.before = beside->before.key;
        way->txn->hints.after = beside->after.key;
    }
    return MDB_NOTFOUND;
}

/* Looks up a key with a single descent. The caller verifies `beside`, unless it is NULL. */
static __attribute__((flatten)) int tree_look(struct msy_lmdb_txn *txn, unsigned table,
                                              meshsync_bytes key, meshsync_bytes *value,
                                              struct msy_store_neighbours *beside)
{
    struct msy_lmdb_iter iter; /* Only iter.way is used. */
    struct msy_lmdb_position *way = &iter.way;
    struct msy_store_row found = {{NULL, 0}, {NULL, 0}};
    int result = msy_tree_enter(txn, table, way);
    if (result != MDB_SUCCESS || way->root == UINT64_MAX) {
        return result == MDB_SUCCESS ? MDB_NOTFOUND : result;
    }
    uint64_t number = way->root;
    const bool hinted = txn->hints.next < txn->hints.count && table == MSY_TABLE_STATE &&
                        tree_take_hint(way, key, &number);
    result = tree_down(&iter, hinted ? 1 : 0, number, TREE_KEY, key);
    if (result != MDB_SUCCESS) {
        return result;
    }
    if (way->indexes[way->depth - 1] <
        msy_page_count_within(way->pages[way->depth - 1], (size_t)txn->store->page_bytes)) {
        result = tree_row(way, &found);
        if (result != MDB_SUCCESS) {
            return result;
        }
        if (!tree_less(key, found.key)) {
            *value = found.value;
            return MDB_SUCCESS;
        }
        if (beside == NULL && way->indexes[way->depth - 1] > 0 &&
            !msy_store_checks_keys(&txn->head, table)) {
            return MDB_NOTFOUND;
        }
    }
    struct msy_store_neighbours unwanted;
    beside = beside != NULL ? beside : &unwanted;
    beside->after = found;
    return tree_neighbours(&iter, key, beside, beside == &unwanted);
}

int msy_tree_seek(struct msy_lmdb_txn *txn, unsigned table, const MDB_val *key,
                  meshsync_bytes *value)
{
    const struct msy_lmdb_hints *hints = &txn->hints;
    const meshsync_bytes bytes = {key->mv_data, key->mv_size};
    /* New keys often share a gap, such as the fields of a row or the rows of a new collection. */
    if (table == MSY_TABLE_STATE && hints->before.data != NULL && tree_less(hints->before, bytes) &&
        (hints->after.data == NULL || tree_less(bytes, hints->after))) {
        return MDB_NOTFOUND;
    }
    return tree_look(txn, table, bytes, value, NULL);
}

int msy_tree_check_search(struct msy_lmdb_txn *txn, unsigned table, const MDB_val *key, int result)
{
    meshsync_bytes value;
    if ((result != MDB_SUCCESS && result != MDB_NOTFOUND) || txn->store->map == NULL ||
        !msy_store_checks_keys(&txn->head, table)) {
        return result;
    }
    const int checked = msy_tree_seek(txn, table, key, &value);
    return checked == MDB_SUCCESS || checked == MDB_NOTFOUND ? result : MSY_LMDB_BAD_KEY;
}

meshsync_status msy_lmdb_look(struct msy_store_txn *base, enum msy_table table, meshsync_bytes key,
                              meshsync_bytes *value, struct msy_store_neighbours *beside)
{
    struct msy_lmdb_txn *txn = (struct msy_lmdb_txn *)base;
    if (!msy_lmdb_walks(txn)) {
        return msy_store_look_slowly(base, table, key, value, beside);
    }
    const int result = tree_look(txn, table, key, value, beside);
    return result == MDB_SUCCESS ? MESHSYNC_OK : msy_lmdb_status(result);
}

static bool tree_read_root(struct msy_lmdb_txn *txn, uint64_t commit)
{
    const struct msy_lmdb_store *store = txn->store;
    const uint8_t *page = store->map + (commit & 1) * store->page_bytes;
    txn->trees_known = 0;
    txn->hints.count = 0;
    txn->hints.before.data = NULL;
    return msy_page_root_read(page, commit & 1, &txn->root) == NULL && txn->root.txn_id == commit &&
           txn->root.page_bytes == store->page_bytes;
}

int msy_tree_begin(struct msy_lmdb_txn *txn)
{
    return txn->store->map == NULL || tree_read_root(txn, mdb_txn_id(txn->txn)) ? MDB_SUCCESS
                                                                                : MDB_CORRUPTED;
}

/* ---- Page validation for the writer, which reads through LMDB ---- */

static bool validate_page(const struct msy_lmdb_txn *txn, uint64_t number, bool leaf,
                          bool lists_free)
{
    struct msy_lmdb_store *store = txn->store;
    uint64_t *vouched = &store->validated[number % MSY_LMDB_VALIDATED];
    size_t page_bytes = (size_t)store->page_bytes;
    if (*vouched == number) {
        return true;
    }
    if (number < 2 || number > txn->root.last_page) {
        return false;
    }
    const uint8_t *page = store->map + number * page_bytes;
    tree_prefetch(txn, number);
    if (msy_page_check(page, page_bytes, number, leaf, store->covered) != NULL ||
        (!leaf && !lists_free && msy_page_count(page) < 2)) {
        return false;
    }
    *vouched = number;
    return true;
}

/* Validates the child page of a branch entry. If `beside` is set, also validates the two adjacent
 * children, because a delete may merge pages. */
static bool validate_children(const struct msy_lmdb_txn *txn, const uint8_t *page, uint32_t index,
                              bool leaves, bool beside)
{
    size_t page_bytes = (size_t)txn->store->page_bytes;
    uint32_t from = beside && index > 0 ? index - 1 : index;
    uint32_t to = beside && index + 1 < msy_page_count(page) ? index + 1 : index;
    bool good = true;
    for (uint32_t i = from; i <= to && good; i++) {
        uint64_t child = 0;
        good =
            msy_page_child(page, page_bytes, i, &child) && validate_page(txn, child, leaves, false);
    }
    return good;
}

static int validate_entry(struct msy_lmdb_txn *txn, const uint8_t *leaf, uint32_t index)
{
    struct msy_page_node node;
    return index >= msy_page_count(leaf) ? MDB_SUCCESS : tree_entry(txn, leaf, index, &node);
}

/* True if the key falls in the leaf page that was validated last. Most keys are near the previous
 * key, so this usually saves validating the same pages again. */
static bool validate_near(const struct msy_lmdb_txn *txn, struct msy_lmdb_checked *checked,
                          meshsync_bytes key, bool beside)
{
    const size_t page_bytes = (size_t)txn->store->page_bytes;
    meshsync_bytes before;
    meshsync_bytes after = checked->end;
    if (checked->leaf == NULL || (beside && !checked->beside)) {
        return false;
    }
    const uint32_t count = msy_page_count(checked->leaf);
    const uint32_t index = checked->index;
    if (index > 0 && msy_page_key(checked->leaf, page_bytes, index - 1, &before) &&
        (index == count || msy_page_key(checked->leaf, page_bytes, index, &after)) &&
        msy_bytes_compare(before, key) < 0 &&
        (after.data == NULL || msy_bytes_compare(key, after) < 0)) {
        return true; /* The key is between the same two rows as the last one. */
    }
    return tree_find(checked->leaf, page_bytes, true, key, &checked->index) && checked->index > 0 &&
           (checked->index < count || checked->end.data == NULL ||
            msy_bytes_compare(key, checked->end) < 0);
}

int msy_tree_validate(struct msy_lmdb_txn *txn, unsigned table, const MDB_val *place, bool beside)
{
    const struct msy_lmdb_store *store = txn->store;
    const meshsync_bytes key = {place->mv_data, place->mv_size};
    struct msy_lmdb_checked *checked = &txn->checked[table];
    uint32_t index = 0;
    if (store->covered == NULL || store->map == NULL) {
        return MDB_SUCCESS;
    }
    if (validate_near(txn, checked, key, beside)) {
        return validate_entry(txn, checked->leaf, checked->index);
    }
    const struct msy_page_tree *tree = msy_tree_of(txn, table);
    if (tree == NULL ||
        (tree->depth > 0 && !validate_page(txn, tree->root, tree->depth == 1, false))) {
        return MDB_CORRUPTED;
    }
    uint64_t number = tree->root;
    meshsync_bytes end = {NULL, 0};
    for (uint32_t level = 0; level < tree->depth; level++) {
        const uint8_t *page = store->map + number * store->page_bytes;
        bool leaf = level + 1 == tree->depth;
        (void)tree_find(page, (size_t)store->page_bytes, leaf, key, &index);
        if (leaf) {
            *checked = (struct msy_lmdb_checked){
                .leaf = page, .end = end, .index = index, .beside = beside};
            return validate_entry(txn, page, index);
        }
        bool leaves = level + 2 == tree->depth;
        if ((index + 1 < msy_page_count(page) &&
             !msy_page_key(page, (size_t)store->page_bytes, index + 1, &end)) ||
            !validate_children(txn, page, index, leaves, beside || !leaves) ||
            !msy_page_child(page, (size_t)store->page_bytes, index, &number)) {
            return MDB_CORRUPTED;
        }
    }
    return MDB_SUCCESS;
}

/* Validates a leaf of the free list. Each value is a count followed by page numbers. */
static bool validate_free_leaf(const struct msy_lmdb_txn *txn, const uint8_t *page)
{
    uint32_t count = msy_page_count(page);
    for (uint32_t i = 0; i < count; i++) {
        struct msy_page_node node;
        if (tree_entry(txn, page, i, &node) != MDB_SUCCESS || node.key.len != sizeof(uint64_t) ||
            node.data_len < sizeof(uint64_t) ||
            msy_page_u64(node.data) > node.data_len / sizeof(uint64_t) - 1) {
            return false;
        }
    }
    return true;
}

/* Checks the parts of the free list that a commit will touch. LMDB takes pages from the first
 * (oldest) entries, and appends new entries at the end. */
static int validate_free(struct msy_lmdb_txn *txn)
{
    const struct msy_lmdb_store *store = txn->store;
    const struct msy_page_tree *tree = &txn->root.free_list;
    size_t page_bytes = (size_t)store->page_bytes;
    if (tree->depth > MSY_PAGE_DEPTH_MAX) {
        return MDB_CORRUPTED;
    }
    for (unsigned last = 0; last < 2; last++) {
        uint64_t number = tree->root;
        for (uint32_t level = 0; level < tree->depth; level++) {
            bool leaf = level + 1 == tree->depth;
            if (!validate_page(txn, number, leaf, true)) {
                return MDB_CORRUPTED;
            }
            const uint8_t *page = store->map + number * page_bytes;
            uint32_t count = msy_page_count(page);
            if (leaf && !validate_free_leaf(txn, page)) {
                return MDB_CORRUPTED;
            }
            for (uint32_t i = 0; i < count && !leaf; i++) {
                (void)msy_page_child(page, page_bytes, i, &number);
                if (!validate_page(txn, number, level + 2 == tree->depth, true)) {
                    return MDB_CORRUPTED;
                }
            }
            if (!leaf) {
                (void)msy_page_child(page, page_bytes, last == 0 ? 0 : count - 1, &number);
            }
        }
    }
    return MDB_SUCCESS;
}

int msy_tree_begin_write(struct msy_lmdb_txn *txn)
{
    struct msy_lmdb_store *store = txn->store;
    if (store->covered == NULL || store->map == NULL) {
        return MDB_SUCCESS;
    }
    uint64_t commit = mdb_txn_id(txn->txn) - 1;
    memset(store->validated, 0, sizeof store->validated);
    memset(txn->checked, 0, sizeof txn->checked);
    int result = tree_read_root(txn, commit) ? validate_free(txn) : MDB_CORRUPTED;
    /* Validate the main tree's entry for each large table, because the commit updates those
     * entries. */
    for (unsigned i = 0; i < MSY_TABLE_COUNT && result == MDB_SUCCESS; i++) {
        union {
            const char *read;
            void *any;
        } name = {.read = msy_lmdb_table_names[i]};
        if (name.read != NULL && !msy_table_is_small((enum msy_table)i)) {
            MDB_val key = {strlen(name.read), name.any};
            result = msy_tree_validate(txn, MSY_TABLE_COUNT, &key, true);
        }
    }
    return result;
}
