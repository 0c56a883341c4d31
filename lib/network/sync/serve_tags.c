/* SPDX-License-Identifier: Apache-2.0 */
/* Sends a page of a tag, within the limits for bulk traffic. Only its end is remembered. */
#include "sync/serve_tags.h"

#include "sync/pace_metered.h"
#include "sync/serve.h"
#include "sync/serve_catch_up.h"
#include "sync/serve_fragments.h"
#include "sync/serve_push.h"

/* The receiver stores a page of this size in a few milliseconds. */
#define MSY_TAG_PAGE_BYTES 32768u
/* No download causes this backlog, unless the peer has stopped reading. */
#define MSY_TAG_BACKLOG_BYTES (4 * MSY_PUSH_OUT_BYTES_MAX + MSY_ITEM_BYTES_MAX)

/* Even a page of ordinary size goes in fragments, because only those are compressed. */
static meshsync_status tag_put_page(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    struct msy_channel *channel, struct msy_tag_page *page)
{
    const size_t start = link->plain.len;
    uint64_t bytes = page->rows.len;
    meshsync_status status = msy_message_put_tag(&link->plain, channel->ours, page);
    if (status == MESHSYNC_OK && msy_fragments_needed(page->rows.len, 0)) {
        status = msy_fragments_split(link, channel, start,
                                     msy_pace_metered_room(mesh, link, MSY_RANK_BULK), &bytes);
    }
    msy_serve_spend(mesh, link, bytes);
    if (status == MESHSYNC_E_BUSY) { /* Compression may yet leave some of the budget. */
        page->type = MSY_PAGE_LIMITED;
        page->rows.len = page->next.len = 0;
        status = msy_message_put_tag(&link->plain, channel->ours, page);
    }
    return status;
}

meshsync_status msy_serve_tag(struct msy_mesh *mesh, struct msy_mesh_link *link, uint32_t number,
                              struct msy_tag_page *page)
{
    struct msy_channel *channel = NULL;
    struct msy_store_txn *txn = NULL;
    struct msy_buf rows;
    meshsync_status status = msy_channel_slot(link, number, MSY_DIR_OUT, &channel);
    if (status != MESHSYNC_OK || channel == NULL) {
        return status;
    }
    struct msy_serve_channel *serve = channel->serve;
    const bool continues = page->next.len > 0;
    const uint64_t backlog = msy_session_backlog(link);
    if (backlog > (continues ? MSY_TAG_BACKLOG_BYTES : MSY_PUSH_OUT_BYTES_MAX)) {
        return MESHSYNC_OK; /* The peer asks again. */
    }
    if (continues) {
        if (serve->tag_serial != page->serial || serve->tag_next.len == 0) {
            return MESHSYNC_OK; /* An earlier reply has ended the run of pages. */
        }
        page->after = page->next = msy_buf_bytes(&serve->tag_next);
    }
    if (backlog > MSY_PUSH_OUT_BYTES_MAX) {
        page->type = MSY_PAGE_MORE; /* An empty page returns the request to the peer's window. */
        return msy_message_put_tag(&link->plain, channel->ours, page);
    }
    msy_buf_init(&rows, mesh->alloc, MSY_ITEM_BYTES_MAX + 2 * MSY_TAG_PAGE_BYTES);
    page->type = MSY_PAGE_LIMITED;
    if (mesh->ports.tag_serve == NULL) {
        page->type = MSY_PAGE_UNAVAILABLE;
    } else if (!msy_pace_metered_may(mesh, link, MSY_RANK_BULK)) {
        page->type = MSY_PAGE_METERED;
        msy_pace_metered_cut(link);
    } else if (msy_serve_may(mesh, link, MSY_RATE_BULK) &&
               (status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn)) == MESHSYNC_OK) {
        status = mesh->ports.tag_serve(txn, channel->space, page, MSY_TAG_PAGE_BYTES, &rows);
    }
    msy_store_abort(txn);
    if (status == MESHSYNC_OK) {
        status = tag_put_page(mesh, link, channel, page);
    }
    serve->tag_serial = page->serial;
    msy_buf_fini(&serve->tag_next);
    if (status == MESHSYNC_OK && page->type == MSY_PAGE_MORE) {
        status = msy_buf_append(&serve->tag_next, page->next.data, page->next.len);
    }
    msy_buf_fini(&rows);
    return status;
}
