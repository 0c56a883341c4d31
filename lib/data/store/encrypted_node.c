/* SPDX-License-Identifier: Apache-2.0 */
/* Validates, searches and edits one node of the encrypted B+tree. */
#include "store/encrypted_node.h"

#include <string.h>

enum { BNODE_PREFETCH_CELLS_MAX = 32 };

static void bnode_set_end(uint8_t *node, uint32_t index, size_t end)
{
    msy_put_be16(node + 4 + 2 * (size_t)index, (uint16_t)end);
}

void msy_bnode_init(uint8_t *node, uint32_t level)
{
    memset(node, 0, MSY_BNODE_BYTES);
    msy_put_be16(node, (uint16_t)level);
    bnode_set_end(node, 0, MSY_BNODE_BYTES);
}

static bool bnode_cell_valid(const uint8_t *node, uint32_t index, size_t lowest)
{
    const size_t at = msy_bnode_end(node, index + 1);
    const size_t end = msy_bnode_end(node, index);
    if (at < lowest || at + 2 > end || at + 2 + msy_bnode_be16(node + at) % MSY_BNODE_LARGE > end) {
        return false;
    }
    const struct msy_bnode_cell cell = msy_bnode_cell(node, index);
    if (cell.key.len > MSY_STORE_KEY_BYTES_MAX) {
        return false;
    }
    if (msy_bnode_level(node) > 0) {
        return !cell.large && cell.value.len == MSY_BNODE_LINK_BYTES;
    }
    if (!cell.large) {
        return cell.key.len > 0 && msy_bnode_cell_bytes(&cell) <= MSY_BNODE_CELL_BYTES_MAX;
    }
    return cell.key.len > 0 && cell.value.len == MSY_BNODE_LARGE_BYTES &&
           msy_get_be32(cell.value.data + MSY_BNODE_LINK_BYTES) <= MSY_STORE_VALUE_BYTES_MAX;
}

bool msy_bnode_valid(const uint8_t *node)
{
    const uint32_t count = msy_bnode_count(node);
    const size_t lowest = MSY_BNODE_HEAD_BYTES + 2 * (size_t)count;
    bool valid = count > 0 && lowest <= MSY_BNODE_BYTES &&
                 msy_bnode_level(node) < MSY_PAGE_PATH_MAX &&
                 msy_bnode_end(node, 0) == MSY_BNODE_BYTES;
    for (uint32_t i = 0; valid && i < count; i++) {
        valid = bnode_cell_valid(node, i, lowest);
    }
    return valid;
}

size_t msy_bnode_bytes_before(const uint8_t *node, uint32_t count)
{
    return MSY_BNODE_BYTES - msy_bnode_end(node, count) + 2 * (size_t)count;
}

size_t msy_bnode_used(const uint8_t *node)
{
    return msy_bnode_bytes_before(node, msy_bnode_count(node));
}

uint32_t msy_bnode_search(const uint8_t *node, meshsync_bytes key, bool *exact)
{
    const uint32_t first = msy_bnode_level(node) > 0 ? 1 : 0;
    uint32_t low = first;
    uint32_t high = msy_bnode_count(node);
    /* A leaf is rarely in the processor's cache. Fetch its keys together and not one by one. */
    for (uint32_t i = 1; first == 0 && high <= BNODE_PREFETCH_CELLS_MAX && i <= high; i++) {
        __builtin_prefetch(node + msy_bnode_end(node, i));
    }
    while (low < high) {
        const uint32_t middle = (low + high) / 2;
        const int order = msy_bytes_compare(msy_bnode_cell(node, middle).key, key);
        if (order == 0) {
            *exact = true;
            return middle;
        }
        if (order < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    *exact = false;
    return low - first;
}

uint8_t *msy_bnode_insert(uint8_t *node, uint32_t index, const struct msy_bnode_cell *cell)
{
    const uint32_t count = msy_bnode_count(node);
    const size_t size = 2 + cell->key.len + cell->value.len;
    const size_t lowest = msy_bnode_end(node, count);
    const size_t end = msy_bnode_end(node, index);
    uint8_t *value = node + end - cell->value.len;
    memmove(node + lowest - size, node + lowest, end - lowest);
    for (uint32_t i = count + 1; i > index; i--) {
        bnode_set_end(node, i, msy_bnode_end(node, i - 1) - size);
    }
    msy_put_be16(node + 2, (uint16_t)(count + 1));
    msy_put_be16(node + end - size,
                 (uint16_t)(cell->key.len + (cell->large ? MSY_BNODE_LARGE : 0)));
    if (cell->key.len > 0) {
        memcpy(value - cell->key.len, cell->key.data, cell->key.len);
    }
    if (cell->value.data != NULL) {
        memcpy(value, cell->value.data, cell->value.len);
    }
    return value;
}

void msy_bnode_remove(uint8_t *node, uint32_t index)
{
    const uint32_t count = msy_bnode_count(node);
    const size_t lowest = msy_bnode_end(node, count);
    const size_t at = msy_bnode_end(node, index + 1);
    const size_t size = msy_bnode_end(node, index) - at;
    memmove(node + lowest + size, node + lowest, at - lowest);
    memset(node + lowest, 0, size); /* An erased value must not remain, even under the key. */
    for (uint32_t i = index + 1; i < count; i++) {
        bnode_set_end(node, i, msy_bnode_end(node, i + 1) + size);
    }
    bnode_set_end(node, count, 0);
    msy_put_be16(node + 2, (uint16_t)(count - 1));
}

void msy_bnode_append(uint8_t *node, const uint8_t *source, uint32_t from)
{
    for (uint32_t i = from; i < msy_bnode_count(source); i++) {
        const struct msy_bnode_cell cell = msy_bnode_cell(source, i);
        (void)msy_bnode_insert(node, msy_bnode_count(node), &cell);
    }
}

uint8_t *msy_bnode_split(uint8_t *node, uint8_t *right, uint32_t index,
                         const struct msy_bnode_cell *cell, bool ascending)
{
    const size_t size = msy_bnode_cell_bytes(cell);
    const size_t total = msy_bnode_used(node) + size;
    uint32_t left = 0; /* Cells that stay, counting the new one. */
    size_t bytes = 0;
    while (bytes < total / 2 || (ascending && left <= index)) {
        bytes = left < index ? msy_bnode_bytes_before(node, left + 1)
                             : msy_bnode_bytes_before(node, left) + size;
        if (bytes > MSY_BNODE_CAPACITY) {
            break;
        }
        left++;
    }
    const uint32_t kept = index < left ? left - 1 : left;
    msy_bnode_append(right, node, kept);
    while (msy_bnode_count(node) > kept) {
        msy_bnode_remove(node, msy_bnode_count(node) - 1);
    }
    return index < left ? msy_bnode_insert(node, index, cell)
                        : msy_bnode_insert(right, index - left, cell);
}
