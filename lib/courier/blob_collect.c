/* SPDX-License-Identifier: Apache-2.0 */
/* Marks the blobs of all live and tagged files, and sweeps the mailbox. Every drop makes the
 * members check their files again, but a blob that is dropped wrongly is missing until then. */
#include "courier/blob_collect.h"

#include <stdlib.h>

#include "courier/blob_secret.h"

struct collect {
    struct msy_blobs *blobs;
    struct msy_buf marks, names, suspects;
    struct msy_buf *node;
    meshsync_status failed; /* Of the relay, which must not pass for a missing node. */
    /* If a list node was missing, the mailbox's version at that time. An upload of that file may be
     * under way, and its chunks are not marked. Otherwise 0. */
    uint64_t version;
    bool is_urgent;
};

static int collect_compare(const void *a, const void *b)
{
    return memcmp(a, b, MSY_BLOB_MARK_BYTES);
}

static meshsync_status collect_on_node(void *user, size_t index, meshsync_bytes sealed)
{
    struct collect *collect = user;
    struct msy_blobs *blobs = collect->blobs;
    meshsync_bytes plain;
    (void)index;
    return msy_blob_open(blobs, &blobs->batch[blobs->count - 1].item.root, sealed, &plain)
               ? msy_buf_append(collect->node, plain.data, plain.len)
               : MESHSYNC_OK;
}

/* This node may lack the file. A list node is loaded right after it was added to the batch. */
static meshsync_status collect_load(void *user, const uint8_t hash[MSY_CONTENT_ID_BYTES],
                                    struct msy_buf *node)
{
    struct collect *collect = user;
    struct msy_blobs *blobs = collect->blobs;
    if (blobs->count == 0) {
        return MESHSYNC_E_NOT_FOUND;
    }
    const size_t last = blobs->count - 1;
    const meshsync_status status =
        msy_cstore_list_get(blobs->own->store, &blobs->batch[last].content, hash, node);
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    collect->failed = msy_blob_secret_check(blobs->courier, blobs->error);
    if (collect->failed != MESHSYNC_OK) {
        return MESHSYNC_E_NOT_FOUND;
    }
    collect->node = node;
    collect->failed =
        msy_mailbox_blobs_get(blobs->courier->client, blobs->names + last * MSY_BLOB_NAME_BYTES, 1,
                              collect_on_node, collect, blobs->error);
    if (node->len == 0 && collect->version == 0) {
        collect->version = msy_mailbox_state(blobs->courier->client)->version;
    }
    return node->len > 0 ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
}

static meshsync_status collect_mark(struct collect *collect, const struct msy_content_root *root)
{
    struct msy_blobs *blobs = collect->blobs;
    struct msy_tree_cursor tree;
    meshsync_status status = MESHSYNC_OK;
    msy_tree_cursor_init(&tree, blobs->own->alloc, root);
    tree.load = collect_load;
    tree.user = collect;
    for (uint64_t offset = 0; offset < root->size && status == MESHSYNC_OK;) {
        blobs->count = 0;
        status = msy_blobs_add_next(blobs, &tree, &offset);
        status = status == MESHSYNC_E_NOT_FOUND ? collect->failed : status;
        for (size_t i = 0; i < blobs->count && status == MESHSYNC_OK; i++) {
            status = msy_buf_append(&collect->marks, blobs->names + i * MSY_BLOB_NAME_BYTES,
                                    MSY_BLOB_MARK_BYTES);
        }
    }
    msy_tree_cursor_fini(&tree);
    return status;
}

static meshsync_status collect_mark_all(struct collect *collect)
{
    struct msy_blobs *blobs = collect->blobs;
    struct msy_cstore_info info = {.is_used = false};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        bool is_current = false;
        status = msy_blobs_take_turn(blobs);
        status = status == MESHSYNC_OK ? msy_cstore_next(blobs->own->store, &info) : status;
        status = status == MESHSYNC_OK ? msy_blobs_is_current(blobs, &info, &is_current) : status;
        msy_files_end_turn(blobs->own->files);
        status = status == MESHSYNC_OK && is_current ? collect_mark(collect, &info.root) : status;
    }
    return msy_files_ended(status);
}

/* Keeps the names that are, or are not, among the sorted marks. Returns their number. */
static size_t collect_filter(struct msy_buf *names, const struct msy_buf *marks, bool among)
{
    size_t kept = 0;
    for (size_t at = 0; at < names->len; at += MSY_BLOB_NAME_BYTES) {
        if (among == (marks->len > 0 &&
                      bsearch(names->data + at, marks->data, marks->len / MSY_BLOB_MARK_BYTES,
                              MSY_BLOB_MARK_BYTES, collect_compare) != NULL)) {
            memmove(names->data + kept++ * MSY_BLOB_NAME_BYTES, names->data + at,
                    MSY_BLOB_NAME_BYTES);
        }
    }
    names->len = kept * MSY_BLOB_NAME_BYTES;
    return kept;
}

/* An envelope or list node that has arrived meanwhile may use the blobs, and its sender may be
 * gone. In a busy space one always has, so an urgent collection still drops the blobs that the
 * previous one also found unused. */
static meshsync_status collect_drop(struct collect *collect)
{
    const struct msy_blobs *blobs = collect->blobs;
    const struct msy_courier *courier = blobs->courier;
    struct msy_buf *names = &collect->names;
    const meshsync_status status = msy_mailbox_blobs_drop(
        courier->client, names->data, collect_filter(names, &collect->marks, false),
        courier->ledger.at.cursor, collect->version, blobs->error);
    if (status == MESHSYNC_OK && names->len > 0 && collect->version != 0) {
        collect->version = msy_mailbox_state(courier->client)->version; /* The drop changed it. */
    }
    if (status != MESHSYNC_E_CONFLICT) {
        return status;
    }
    const size_t start = msy_buf_begin(&collect->suspects);
    for (size_t at = 0; at < names->len; at += MSY_BLOB_NAME_BYTES) {
        (void)msy_buf_append(&collect->suspects, names->data + at, MSY_BLOB_MARK_BYTES);
    }
    const meshsync_status listed = msy_buf_end(&collect->suspects, start);
    return listed != MESHSYNC_OK || !collect->is_urgent
               ? listed
               : msy_mailbox_blobs_drop(courier->client, names->data,
                                        collect_filter(names, &blobs->suspects, true), UINT64_MAX,
                                        0, blobs->error);
}

static meshsync_status collect_sweep(struct collect *collect)
{
    struct msy_mailbox *client = collect->blobs->courier->client;
    meshsync_error *error = collect->blobs->error;
    struct msy_buf *names = &collect->names;
    uint8_t after[MSY_BLOB_NAME_BYTES];
    if (collect->marks.len > 0) {
        qsort(collect->marks.data, collect->marks.len / MSY_BLOB_MARK_BYTES, MSY_BLOB_MARK_BYTES,
              collect_compare);
    }
    meshsync_status status = msy_mailbox_blobs_list(client, NULL, names, error);
    while (status == MESHSYNC_OK && names->len > 0) {
        memcpy(after, names->data + names->len - sizeof after, sizeof after);
        status = collect_drop(collect);
        msy_buf_reset(names);
        status =
            status == MESHSYNC_OK ? msy_mailbox_blobs_list(client, after, names, error) : status;
    }
    return status;
}

meshsync_status msy_blobs_collect(struct msy_blobs *blobs, bool is_urgent)
{
    struct collect collect = {.blobs = blobs, .is_urgent = is_urgent};
    msy_buf_init(&collect.marks, blobs->own->alloc, blobs->suspects.max);
    msy_buf_init(&collect.suspects, blobs->own->alloc, blobs->suspects.max);
    msy_buf_init(&collect.names, blobs->own->alloc, MSY_MAILBOX_PIECE_BYTES_MAX);
    meshsync_status status = collect_mark_all(&collect);
    status = status == MESHSYNC_OK ? collect_sweep(&collect) : status;
    msy_buf_fini(&collect.names);
    msy_buf_fini(&collect.marks);
    msy_buf_fini(&blobs->suspects);
    blobs->suspects = collect.suspects;
    return status == MESHSYNC_OK && collect.suspects.len > 0 ? MESHSYNC_E_CONFLICT : status;
}
