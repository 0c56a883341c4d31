/* SPDX-License-Identifier: Apache-2.0 */
/* Stores list nodes in a row, and finds them by their hashes. */
#include "storage/pack_nodes.h"

#include <stdlib.h>

#include "files/pack_hooks.h"

struct pack_node {
    uint8_t id[MSY_CONTENT_ID_BYTES];
    size_t at, len;
};

void msy_pack_nodes_init(struct msy_pack_nodes *nodes, struct msy_alloc *alloc)
{
    msy_buf_init(&nodes->bytes, alloc, MSY_PACK_LIST_BYTES_MAX);
    nodes->sorted = nodes->bytes;
}

void msy_pack_nodes_fini(struct msy_pack_nodes *nodes)
{
    msy_buf_fini(&nodes->bytes);
    msy_buf_fini(&nodes->sorted);
}

meshsync_status msy_pack_nodes_put(void *user, const struct msy_content_root *root,
                                   meshsync_bytes node)
{
    struct msy_pack_nodes *nodes = user;
    const size_t start = msy_buf_begin(&nodes->bytes);
    (void)msy_buf_append_u8(&nodes->bytes, root->levels);
    (void)msy_buf_append_varint(&nodes->bytes, node.len);
    struct pack_node place = {.at = nodes->bytes.len, .len = node.len};
    memcpy(place.id, root->id, sizeof place.id);
    (void)msy_buf_append(&nodes->bytes, node.data, node.len);
    const meshsync_status status = msy_buf_end(&nodes->bytes, start);
    return status == MESHSYNC_OK ? msy_buf_append(&nodes->sorted, &place, sizeof place) : status;
}

static int pack_node_order(const void *a, const void *b)
{
    return memcmp(a, b, MSY_CONTENT_ID_BYTES);
}

void msy_pack_nodes_sort(struct msy_pack_nodes *nodes)
{
    if (nodes->sorted.len > 0) {
        qsort(nodes->sorted.data, nodes->sorted.len / sizeof(struct pack_node),
              sizeof(struct pack_node), pack_node_order);
    }
}

meshsync_status msy_pack_nodes_parse(struct msy_pack_nodes *nodes)
{
    meshsync_status status = MESHSYNC_OK;
    struct msy_cursor in;
    uint8_t level = 0;
    msy_buf_reset(&nodes->sorted);
    msy_cursor_init(&in, msy_buf_bytes(&nodes->bytes));
    while (status == MESHSYNC_OK && msy_cursor_u8(&in, &level)) {
        meshsync_bytes node;
        uint64_t len = 0;
        if (!msy_cursor_varint(&in, &len) || len <= MSY_CONTENT_ID_BYTES ||
            len > MSY_LIST_NODE_BYTES_MAX || !msy_cursor_bytes(&in, (size_t)len, &node)) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
        struct pack_node place = {.at = (size_t)(node.data - nodes->bytes.data), .len = node.len};
        msy_list_hash(level, node, place.id);
        status = msy_buf_append(&nodes->sorted, &place, sizeof place);
    }
    msy_pack_nodes_sort(nodes);
    return status;
}

static meshsync_status pack_nodes_get(void *user, const uint8_t hash[MSY_CONTENT_ID_BYTES],
                                      struct msy_buf *out)
{
    const struct msy_pack_nodes *nodes = user;
    const size_t count = nodes->sorted.len / sizeof(struct pack_node);
    const struct pack_node *node =
        count > 0 ? bsearch(hash, nodes->sorted.data, count, sizeof *node, pack_node_order) : NULL;
    return node != NULL ? msy_buf_append(out, nodes->bytes.data + node->at, node->len)
                        : MESHSYNC_E_STORE_CORRUPT;
}

void msy_pack_nodes_cursor(struct msy_pack_nodes *nodes, const struct msy_content_root *root,
                           struct msy_tree_cursor *cursor)
{
    msy_tree_cursor_init(cursor, nodes->bytes.alloc, root);
    cursor->load = pack_nodes_get;
    cursor->user = nodes;
}
