/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the name under which a blob is read, and walks over contents that this node lacks. */
#include "courier/blob_find.h"

#include "courier/blob_secret.h"

/* Returns the number of an earlier secret under which the relay has listed a part, or 0. */
static uint8_t find_earlier(const struct msy_blobs *blobs, const struct msy_content_root *part)
{
    for (uint8_t secret = blobs->courier->ledger.earlier_count; secret > 0; secret--) {
        uint8_t name[MSY_BLOB_NAME_BYTES];
        msy_blob_name(blobs, secret, part, name);
        if (msy_blob_is_marked(&blobs->renewal.listed, name)) {
            return secret;
        }
    }
    return 0;
}

bool msy_blobs_may_be_earlier(const struct msy_blobs *blobs, size_t first)
{
    while (first < blobs->count && find_earlier(blobs, &blobs->batch[first].item.root) == 0) {
        first += 1;
    }
    return first < blobs->count;
}

meshsync_status msy_blobs_locate(struct msy_blobs *blobs, size_t first)
{
    const struct msy_courier *courier = blobs->courier;
    uint8_t present[MSY_BLOBS_BATCH_MAX];
    meshsync_status status = msy_blob_secret_check(courier, blobs->error);
    if (status != MESHSYNC_OK || !msy_blobs_may_be_earlier(blobs, first)) {
        return status;
    }
    status = msy_mailbox_blobs_have(courier->client, blobs->names + first * MSY_BLOB_NAME_BYTES,
                                    blobs->count - first, present + first, blobs->error);
    for (size_t i = first; i < blobs->count && status == MESHSYNC_OK; i++) {
        struct msy_blob_item *blob = &blobs->batch[i];
        if (present[i] == 0) {
            blob->secret = find_earlier(blobs, &blob->item.root);
            msy_blob_name(blobs, blob->secret, &blob->item.root,
                          blobs->names + i * MSY_BLOB_NAME_BYTES);
        }
    }
    return status;
}

static meshsync_status find_on_node(void *user, size_t index, meshsync_bytes sealed)
{
    struct msy_blob_walk *walk = user;
    meshsync_bytes plain;
    (void)index;
    if (sealed.len == 0 && walk->blobs->batch[walk->blobs->count - 1].secret != 0) {
        walk->has_lost_track = walk->blobs->renewal.has_gaps = true;
    }
    return msy_blob_open_item(walk->blobs, &walk->blobs->batch[walk->blobs->count - 1], sealed,
                              &plain)
               ? msy_buf_append(walk->node, plain.data, plain.len)
               : MESHSYNC_OK;
}

/* A list node is loaded right after it was added to the batch. */
static meshsync_status find_load(void *user, const uint8_t hash[MSY_CONTENT_ID_BYTES],
                                 struct msy_buf *node)
{
    struct msy_blob_walk *walk = user;
    struct msy_blobs *blobs = walk->blobs;
    if (blobs->count == 0) {
        return MESHSYNC_E_NOT_FOUND;
    }
    const size_t last = blobs->count - 1;
    const meshsync_status status =
        msy_cstore_list_get(blobs->own->store, &blobs->batch[last].content, hash, node);
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    walk->node = node;
    walk->failed = msy_blobs_locate(blobs, last);
    if (walk->failed == MESHSYNC_OK) {
        walk->failed =
            msy_mailbox_blobs_get(blobs->courier->client, blobs->names + last * MSY_BLOB_NAME_BYTES,
                                  1, find_on_node, walk, blobs->error);
    }
    if (node->len == 0 && walk->version == 0) {
        walk->version = msy_mailbox_state(blobs->courier->client)->version;
    }
    return node->len > 0 ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
}

void msy_blob_walk_begin(struct msy_blob_walk *walk, struct msy_blobs *blobs,
                         const struct msy_content_root *root)
{
    msy_tree_cursor_fini(&walk->tree);
    msy_tree_cursor_init(&walk->tree, &blobs->courier->node->alloc, root);
    walk->tree.load = find_load;
    walk->tree.user = walk;
    walk->blobs = blobs;
    walk->offset = 0;
    walk->failed = MESHSYNC_OK;
}

meshsync_status msy_blob_walk_next(struct msy_blob_walk *walk)
{
    const meshsync_status status = msy_blobs_add_next(walk->blobs, &walk->tree, &walk->offset);
    return status == MESHSYNC_E_NOT_FOUND ? walk->failed : status;
}
