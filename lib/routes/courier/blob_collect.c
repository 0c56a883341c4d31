/* SPDX-License-Identifier: Apache-2.0 */
/* Marks the blobs of all files that must stay, and sweeps the mailbox. Every drop makes the
 * members check their files again, but a blob that is dropped wrongly is missing until then. */
#include "courier/blob_collect.h"

#include <stdlib.h>

#include "courier/blob_find.h"

struct collect {
    struct msy_blobs *blobs;
    struct msy_buf marks, names, suspects;
    struct msy_blob_walk walk;
    bool is_urgent, keeps_history;
};

/* Marks a content's names under the current secret, and under the first `earlier` others. */
static meshsync_status collect_mark(struct collect *collect, const struct msy_content_root *root,
                                    uint8_t earlier)
{
    struct msy_blobs *blobs = collect->blobs;
    meshsync_status status = MESHSYNC_OK;
    msy_blob_walk_begin(&collect->walk, blobs, root);
    while (collect->walk.offset < root->size && status == MESHSYNC_OK) {
        blobs->count = 0;
        status = msy_blob_walk_next(&collect->walk);
        for (size_t i = 0; i < blobs->count; i++) {
            for (uint8_t secret = 0; secret <= earlier && status == MESHSYNC_OK; secret++) {
                uint8_t name[MSY_BLOB_NAME_BYTES];
                msy_blob_name(blobs, secret, &blobs->batch[i].item.root, name);
                status = msy_buf_append(&collect->marks, name, MSY_BLOB_MARK_BYTES);
            }
        }
    }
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
        if (status == MESHSYNC_OK && (is_current || (info.is_used && collect->keeps_history))) {
            /* The old copy of a file that this node is about to upload may have to make room. */
            const bool yields = is_current && info.is_stored && msy_blobs_are_tight(blobs);
            status = collect_mark(collect, &info.root,
                                  yields ? 0 : blobs->courier->ledger.earlier_count);
        }
    }
    return msy_files_ended(status);
}

/* Keeps the names that are, or are not, among the sorted marks. Returns their number. */
static size_t collect_filter(struct msy_buf *names, const struct msy_buf *marks, bool among)
{
    size_t kept = 0;
    for (size_t at = 0; at < names->len; at += MSY_BLOB_NAME_BYTES) {
        if (among == msy_blob_is_marked(marks, names->data + at)) {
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
        courier->ledger.at.cursor, collect->walk.version, blobs->error);
    if (status == MESHSYNC_OK && names->len > 0 && collect->walk.version != 0) {
        /* The drop changed it. */
        collect->walk.version = msy_mailbox_state(courier->client)->version;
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
              msy_blob_mark_compare);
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

meshsync_status msy_blobs_collect(struct msy_blobs *blobs, bool is_urgent, bool keeps_history)
{
    struct collect collect = {
        .blobs = blobs, .is_urgent = is_urgent, .keeps_history = keeps_history};
    msy_buf_init(&collect.marks, blobs->own->alloc, blobs->suspects.max);
    msy_buf_init(&collect.suspects, blobs->own->alloc, blobs->suspects.max);
    msy_buf_init(&collect.names, blobs->own->alloc, MSY_MAILBOX_PIECE_BYTES_MAX);
    meshsync_status status = collect_mark_all(&collect);
    msy_tree_cursor_fini(&collect.walk.tree);
    if (status == MESHSYNC_OK && collect.walk.has_lost_track) {
        status = MESHSYNC_E_CONFLICT;
    }
    status = status == MESHSYNC_OK ? collect_sweep(&collect) : status;
    msy_buf_fini(&collect.names);
    msy_buf_fini(&collect.marks);
    msy_buf_fini(&blobs->suspects);
    blobs->suspects = collect.suspects;
    return status == MESHSYNC_OK && collect.suspects.len > 0 ? MESHSYNC_E_CONFLICT : status;
}
