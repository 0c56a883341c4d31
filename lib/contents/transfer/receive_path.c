/* SPDX-License-Identifier: Apache-2.0 */
/* Handles the answers to LINKS. */
#include "transfer/patches.h"

/* Returns false unless the path ends at the target that was asked for. */
static bool path_read(const struct msy_get_record *get, const struct msy_have_record *have,
                      struct xfer_path *path)
{
    struct msy_cursor in;
    struct msy_content_root reached = get->base;
    msy_cursor_init(&in, have->path);
    for (path->count = 0; path->count < have->value; path->count++) {
        struct msy_cstore_link *link = &path->links[path->count];
        *link = (struct msy_cstore_link){.base = reached};
        if (!msy_root_decode(&in, &link->patch) || !msy_root_decode(&in, &link->target)) {
            return false;
        }
        reached = link->target;
    }
    return msy_root_same(&reached, &get->root);
}

/* A paused peer is asked again after its RETRY, like any paused source. */
static void path_note_pause(struct xfer_fetch *fetch, const struct xfer_peer *peer)
{
    msy_xfer_inquire_again(fetch, peer->serial);
    XFER_EACH (xfer_source, source, &fetch->sources, in_fetch) {
        if (source->peer == peer) {
            msy_xfer_source_reject(source, XFER_PAUSED);
        }
    }
}

bool msy_xfer_on_path(struct xfer_request *request, const struct msy_have_record *have)
{
    struct xfer_inquiry *inquiry = request->inquiry;
    const struct xfer_peer *peer = request->peer;
    struct xfer_path *path = &peer->space->transfer->path;
    msy_xfer_request_free(request);
    if (inquiry == NULL) {
        return true;
    }
    if (have->state == MSY_HAVE_PATH && !path_read(&inquiry->get, have, path)) {
        return false;
    }
    struct xfer_fetch *fetch = inquiry->fetch;
    if (fetch == NULL) {
        if (have->state == MSY_HAVE_PATH && msy_xfer_path_pass_on(inquiry, path)) {
            msy_xfer_inquiry_cancel(inquiry);
        }
        return true;
    }
    msy_xfer_fetch_changed(fetch);
    if (have->state == MSY_HAVE_PAUSED) {
        path_note_pause(fetch, peer);
    } else if (have->state == MSY_HAVE_ALL ||
               (have->state == MSY_HAVE_PATH && !msy_xfer_patching_accept(fetch, peer, path))) {
        msy_xfer_inquire_no_more(fetch, peer->serial);
    }
    return true;
}
