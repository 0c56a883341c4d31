/* SPDX-License-Identifier: Apache-2.0 */
/* Parses a decrypted node of the encrypted store. A node that is accepted must stay valid, and keep
 * its cells, through searches, inserts, splits and removals. */
#include <stdlib.h>
#include <string.h>

#include "fuzz/kit.h"
#include "store/encrypted_node.h"

static uint32_t sum_cell(struct msy_bnode_cell cell)
{
    return msy_crc32c(msy_crc32c(cell.large, cell.key.data, cell.key.len), cell.value.data,
                      cell.value.len);
}

static uint32_t sum_node(const uint8_t *node)
{
    uint32_t sum = 0;
    kit_must(msy_bnode_valid(node));
    for (uint32_t i = 0; i < msy_bnode_count(node); i++) {
        sum += sum_cell(msy_bnode_cell(node, i));
    }
    return sum;
}

static void edit(uint8_t *node, uint8_t *right, struct kit_input *input)
{
    static uint8_t bytes[MSY_BNODE_BYTES];
    const uint8_t choice = kit_u8(input);
    struct msy_bnode_cell cell = {.key = {bytes, 1 + kit_u16(input) % MSY_STORE_KEY_BYTES_MAX}};
    const size_t room = MSY_BNODE_CELL_BYTES_MAX - msy_bnode_cell_bytes(&cell);
    const uint32_t before = sum_node(node);
    bool exact = false;
    bytes[0] = choice;
    cell.value = msy_bytes(bytes, msy_bnode_level(node) > 0 ? MSY_BNODE_LINK_BYTES
                                                            : kit_u16(input) % (room + 1));
    const uint32_t index = msy_bnode_search(node, cell.key, &exact);
    if (choice % 4 == 0 && index < msy_bnode_count(node) && msy_bnode_count(node) > 1) {
        const uint32_t removed = sum_cell(msy_bnode_cell(node, index));
        msy_bnode_remove(node, index);
        kit_must(sum_node(node) + removed == before);
    } else if (msy_bnode_used(node) + msy_bnode_cell_bytes(&cell) <= MSY_BNODE_CAPACITY) {
        (void)msy_bnode_insert(node, index, &cell);
        kit_must(sum_node(node) == before + sum_cell(cell));
    } else {
        msy_bnode_init(right, msy_bnode_level(node));
        (void)msy_bnode_split(node, right, index, &cell, choice % 2 == 0);
        kit_must(sum_node(node) + sum_node(right) == before + sum_cell(cell));
    }
}

/* The input has the start and the end of a node, each after its length, and then the edits. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kit_input input = {data, data + size};
    uint8_t *node = calloc(1, MSY_BNODE_BYTES);
    uint8_t *right = malloc(MSY_BNODE_BYTES);
    for (int end = 0; end < 2 && node != NULL; end++) {
        const meshsync_bytes part = kit_take(&input, kit_u8(&input) * (size_t)8);
        if (part.len > 0) {
            memcpy(node + (end ? MSY_BNODE_BYTES - part.len : 0), part.data, part.len);
        }
    }
    while (node != NULL && right != NULL && msy_bnode_valid(node) && input.at < input.end) {
        edit(node, right, &input);
    }
    free(node);
    free(right);
    return 0;
}
