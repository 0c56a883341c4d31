/* SPDX-License-Identifier: Apache-2.0 */
/* The layout of a memtable's entries and B+tree nodes, and the searches that readers and the writer
 * share. Only memtable.c includes this file. */
#ifndef MSY_STORE_MEMTABLE_NODE_H
#define MSY_STORE_MEMTABLE_NODE_H

#include "base/buf.h"
#include "store/memtable.h"

/* A leaf with this many keys fills four cache lines. */
enum { NODE_KEYS_MAX = 14, NODE_LINE_BYTES = 64, NODE_COUNT_SHIFT = 60 };
enum { ENTRY_PREFETCH_BYTES = 4 * NODE_LINE_BYTES };
/* Inner nodes are at least half full, so this height suffices for 2^32 entries. */
enum { MEMTABLE_HEIGHT_MAX = 14 };

/* One version of a row. The key and the value follow. */
struct msy_memtable_entry {
    struct msy_memtable_entry *after; /* The entry written after this one. */
    uint32_t version;
    uint32_t value_len;
    uint16_t key_len;
    uint8_t table;
    uint8_t reach; /* 0 if there is no older version. Otherwise see struct memtable_history. */
    bool del;
    bool append;
    bool dead; /* Atomic. True if the entry's transaction was aborted. */
};

/* Precedes an entry that has older versions. The links form a skew-binary list, in which a snapshot
 * finds its version in logarithmic time. */
struct memtable_history {
    const struct msy_memtable_entry *older;
    const struct msy_memtable_entry *jump; /* 2^reach - 1 versions back. */
};

/* A node covers the keys from its first key up to its bound. Slots count from 1. Slot 0 holds the
 * bound (NULL if there is none) and the greatest possible digit. */
struct msy_memtable_node {
    uint64_t order;  /* Atomic. Four bits per rank give its slot, and the top four the count. */
    uint16_t shared; /* All keys that the node covers agree in this many leading bytes. */
    bool is_leaf;
    bool replaced;                      /* Atomic. */
    uint64_t digits[NODE_KEYS_MAX + 1]; /* The eight bytes that follow the shared ones. */
    const struct msy_memtable_entry *entries[NODE_KEYS_MAX + 1]; /* Atomic. */
    struct msy_memtable_node *children[];                        /* Atomic. Absent in a leaf. */
};

/* ---- Entries ---- */

static inline meshsync_bytes entry_key(const struct msy_memtable_entry *entry)
{
    return (meshsync_bytes){(const uint8_t *)(entry + 1), entry->key_len};
}

static inline const struct memtable_history *entry_history(const struct msy_memtable_entry *entry)
{
    return (const struct memtable_history *)(const void *)entry - 1;
}

static inline bool entry_is_hidden(const struct msy_memtable_entry *entry, uint64_t snapshot)
{
    return entry->version > snapshot || __atomic_load_n(&entry->dead, __ATOMIC_RELAXED);
}

/* Returns the version that a snapshot sees, or NULL. A new version never links to a dead one, so
 * all hidden versions precede the others. */
static inline const struct msy_memtable_entry *entry_as_of(const struct msy_memtable_entry *entry,
                                                           uint64_t snapshot)
{
    while (entry_is_hidden(entry, snapshot)) {
        if (entry->reach == 0) {
            return NULL;
        }
        const struct memtable_history *history = entry_history(entry);
        entry = entry_is_hidden(history->jump, snapshot) ? history->jump : history->older;
    }
    return entry;
}

static inline void entry_row(const struct msy_memtable_entry *entry, struct msy_memtable_row *row)
{
    row->table = (enum msy_table)entry->table;
    row->del = entry->del;
    row->append = entry->append;
    row->key = entry_key(entry);
    row->value = (meshsync_bytes){row->key.data + entry->key_len, entry->value_len};
    row->entry = entry;
    row->place.node = NULL;
}

/* Covers a typical row. Its length is unknown until its first line has arrived. */
static inline void entry_prefetch(const struct msy_memtable_entry *entry)
{
#pragma GCC unroll 4
    for (size_t at = 0; at < ENTRY_PREFETCH_BYTES; at += NODE_LINE_BYTES) {
        __builtin_prefetch((const uint8_t *)entry + at);
    }
}

/* Returns the eight bytes at an offset as a number. Zeros pad the key. */
static inline uint64_t key_digit(meshsync_bytes key, size_t at)
{
    uint64_t digit = 0;
    if (at + sizeof digit <= key.len) {
        return msy_get_be64(key.data + at);
    }
    if (at < key.len && key.len >= sizeof digit) {
        return msy_get_be64(key.data + key.len - sizeof digit) << 8 * (at + sizeof digit - key.len);
    }
    for (size_t i = at; i < key.len; i++) {
        digit |= (uint64_t)key.data[i] << (56 - 8 * (i - at));
    }
    return digit;
}

/* Compares two keys whose digits are equal before the offset `at`. */
static inline int key_compare(meshsync_bytes a, meshsync_bytes b, size_t at)
{
    for (; at < a.len && at < b.len; at += sizeof(uint64_t)) {
        const uint64_t in_a = key_digit(a, at);
        const uint64_t in_b = key_digit(b, at);
        if (in_a != in_b) {
            return in_a < in_b ? -1 : 1;
        }
    }
    return (a.len > b.len) - (a.len < b.len);
}

/* ---- Searching ---- */

static inline uint32_t order_count(uint64_t order)
{
    return (uint32_t)(order >> NODE_COUNT_SHIFT);
}

/* The rank after the last key has slot 0. */
static inline uint32_t order_slot(uint64_t order, uint32_t rank)
{
    return (uint32_t)(order >> 4 * rank) & 15;
}

static inline uint64_t node_order(const struct msy_memtable_node *node)
{
    return __atomic_load_n(&node->order, __ATOMIC_ACQUIRE);
}

static inline const struct msy_memtable_entry *node_entry(const struct msy_memtable_node *node,
                                                          uint64_t order, uint32_t rank)
{
    return __atomic_load_n(&node->entries[order_slot(order, rank)], __ATOMIC_ACQUIRE);
}

/* Counts the smaller digits by a binary search without branches. */
static inline uint32_t node_count_below(const struct msy_memtable_node *node, uint64_t order,
                                        uint64_t digit)
{
    uint32_t bits = (uint32_t)(node->digits[order_slot(order, 7)] < digit) * 32;
    bits += (uint32_t)(node->digits[order_slot(order >> bits, 3)] < digit) * 16;
    bits += (uint32_t)(node->digits[order_slot(order >> bits, 1)] < digit) * 8;
    return bits / 4 + (node->digits[order_slot(order >> bits, 0)] < digit);
}

/* Returns the rank of the last key that is at most `key`, which the node must cover. */
static inline uint32_t node_floor(const struct msy_memtable_node *node, uint64_t order,
                                  meshsync_bytes key, bool *equal)
{
    const uint64_t digit = key_digit(key, node->shared);
    uint32_t from = node_count_below(node, order, digit);
    *equal = false;
    if (node->digits[order_slot(order, from)] != digit) {
        return from - 1;
    }
    if (node->is_leaf && from < order_count(order)) {
        entry_prefetch(node_entry(node, order, from));
    }
    uint32_t to =
        digit == UINT64_MAX ? order_count(order) : node_count_below(node, order, digit + 1);
    while (from < to) {
        const uint32_t middle = (from + to) / 2;
        const int sign = key_compare(entry_key(node_entry(node, order, middle)), key,
                                     node->shared + sizeof digit);
        if (sign == 0) {
            *equal = true;
            return middle;
        }
        from = sign < 0 ? middle + 1 : from;
        to = sign < 0 ? to : middle;
    }
    return from - 1;
}

enum memtable_goal { GOAL_AT_MOST, GOAL_BELOW, GOAL_LAST };

/* The nodes that a search has visited, from the root to a leaf. */
struct memtable_path {
    struct msy_memtable_place places[MEMTABLE_HEIGHT_MAX];
    bool equal; /* True if the leaf has the key. */
};

static inline void node_prefetch(const struct msy_memtable_node *node)
{
    __builtin_prefetch(node);
    __builtin_prefetch((const uint8_t *)node + NODE_LINE_BYTES);
    __builtin_prefetch((const uint8_t *)node + (size_t)2 * NODE_LINE_BYTES);
    __builtin_prefetch((const uint8_t *)node + (size_t)3 * NODE_LINE_BYTES);
}

/* Continues a search at the node of `place`, which is on the path. */
static inline struct msy_memtable_place *memtable_descend(struct msy_memtable_place *place,
                                                          enum memtable_goal goal,
                                                          meshsync_bytes key,
                                                          struct memtable_path *path)
{
    for (struct msy_memtable_node *node = place->node;;) {
        bool equal = false;
        const uint64_t order = node_order(node);
        if (!node->is_leaf) {
            __builtin_prefetch(&node->children[1]);
            __builtin_prefetch(&node->children[NODE_KEYS_MAX]);
        }
        uint32_t rank =
            goal == GOAL_LAST ? order_count(order) - 1 : node_floor(node, order, key, &equal);
        rank -= equal && goal == GOAL_BELOW;
        *place = (struct msy_memtable_place){node, order, rank};
        if (node->is_leaf) {
            path->equal = equal;
            return place;
        }
        struct msy_memtable_node *child =
            __atomic_load_n(&node->children[order_slot(order, rank)], __ATOMIC_ACQUIRE);
        node_prefetch(child);
        /* After a split, the child may be the wrong half. A node changes fewer than NODE_KEYS_MAX
         * times, which limits the retries. */
        if (node_order(node) == order) {
            node = child;
            place++;
        }
    }
}

/* Finds the last key that meets the goal, and returns its place, which is the end of the path.
 * GOAL_BELOW needs a key that is not empty. */
static inline struct msy_memtable_place *memtable_search(struct msy_memtable_node *root,
                                                         enum memtable_goal goal,
                                                         meshsync_bytes key,
                                                         struct memtable_path *path)
{
    path->places[0].node = root;
    return memtable_descend(path->places, goal, key, path);
}

#endif
