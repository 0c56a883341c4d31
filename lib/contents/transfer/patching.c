/* SPDX-License-Identifier: Apache-2.0 */
/* Completes a fetch from its base and a path of patches, which are fetched like other contents. No
 * failure here fails the fetch, because plain bytes remain. */
#include "transfer/patches.h"

enum { PATCHING_CHECK_BYTES = 4 << 20 /* Hashed in one step. */ };

static uint64_t patching_missing_bytes(const struct xfer_fetch *fetch)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < fetch->missing.count; i++) {
        bytes += xfer_length(fetch->missing.items[i]);
    }
    return bytes;
}

/* Returns the most urgent want for the whole content, or NULL. */
static const struct xfer_want *patching_want(const struct xfer_fetch *fetch)
{
    const struct xfer_want *found = NULL;
    XFER_EACH (xfer_want, want, &fetch->wants, in_fetch) {
        if (xfer_length(want->range) == fetch->root.size &&
            (found == NULL || (xfer_is_waited(want) && !xfer_is_waited(found)))) {
            found = want;
        }
    }
    return found;
}

/* A peer's caller has no claim to this node's budget, and neither has a patch for that caller. */
static uint8_t patching_priority(const struct xfer_want *want)
{
    return xfer_is_waited(want) ? want->priority
                                : (uint8_t)xfer_max(want->priority, MSY_TRANSFER_CRITICAL);
}

/* Asking. */

/* A fetch asks at once, and once more when a peer turns out to have some of the target. */
static bool patching_has_peer(const struct xfer_fetch *fetch)
{
    XFER_EACH (xfer_source, source, &fetch->sources, in_fetch) {
        if (msy_xfer_may_inquire(fetch, source->peer) && source->offer < XFER_REFUSED &&
            (source->offer == XFER_COMPLETE || fetch->received_bytes > 0)) {
            return true;
        }
    }
    if (fetch->has_inquired) {
        return false;
    }
    XFER_EACH (xfer_peer, peer, &fetch->space->peers, in_space) {
        if (msy_xfer_may_inquire(fetch, peer)) {
            return true;
        }
    }
    return false;
}

static void patching_withdraw_requests(struct xfer_fetch *fetch)
{
    XFER_EACH (xfer_request, part, &fetch->parts, in_owner) {
        msy_xfer_part_salvage(part);
        msy_xfer_request_cancel(part);
    }
    XFER_EACH (xfer_want, want, &fetch->wants, in_fetch) {
        XFER_EACH (xfer_request, forward, &want->forwards, in_owner) {
            msy_xfer_request_cancel(forward);
        }
        want->stage = XFER_ASKED_NONE;
        want->asked_us = 0;
    }
}

static void patching_begin(struct xfer_fetch *fetch)
{
    struct xfer_space *space = fetch->space;
    if (!msy_xfer_base_is_promising(fetch) || fetch->has_damaged_base ||
        !xfer_can_patch(space->transfer, &fetch->root) || !patching_has_peer(fetch)) {
        return;
    }
    const struct xfer_want *want = patching_want(fetch);
    if (want == NULL || !msy_xfer_want_is_allowed(fetch, want) ||
        patching_missing_bytes(fetch) < fetch->root.size / 2) {
        return;
    }
    struct xfer_patching *patching = msy_new(space->alloc, sizeof *patching);
    if (patching == NULL) {
        return;
    }
    /* Searching behind hubs costs more than a patch of a small content saves. */
    const uint8_t hops =
        fetch->root.size > MSY_CONTENT_PART_BYTES_MAX ? MSY_CONTENT_HOPS_MAX - 1 : 0;
    patching->fetch = fetch;
    patching->inquiry = (struct xfer_inquiry){.space = space,
                                              .fetch = fetch,
                                              .get = {.kind = MSY_GET_LINKS,
                                                      .priority = want->priority,
                                                      .hops = hops,
                                                      .has_base = true,
                                                      .root = fetch->root,
                                                      .base = fetch->base},
                                              .is_final = fetch->has_inquired};
    fetch->patching = patching;
    fetch->has_inquired = true;
    patching_withdraw_requests(fetch);
}

static void patching_ask_again(struct xfer_patching *patching)
{
    struct xfer_fetch *fetch = patching->fetch;
    msy_xfer_inquire_again(fetch, patching->peer_serial);
    fetch->has_inquired = false;
    msy_xfer_patching_end(fetch);
}

static void patching_ask_others(struct xfer_patching *patching)
{
    struct xfer_fetch *fetch = patching->fetch;
    msy_xfer_inquire_no_more(fetch, patching->peer_serial);
    fetch->has_inquired = false;
    msy_xfer_patching_end(fetch);
}

/* The first failure may be damage that its peer has since dropped, so that peer is asked again. */
static void patching_fail(struct xfer_patching *patching)
{
    if (patching->fetch->has_failed_path) {
        patching_ask_others(patching);
    } else {
        patching->fetch->has_failed_path = true;
        patching_ask_again(patching);
    }
}

/* Fetching. */

/* Returns the bytes of a path that are not here, or UINT64_MAX if the store cannot tell. */
static uint64_t patching_cost(struct xfer_space *space, const struct xfer_path *path)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < path->count; i++) {
        struct msy_cstore_info info;
        if (msy_cstore_info(space->store, &path->links[i].patch, &info) != MESHSYNC_OK) {
            return UINT64_MAX;
        }
        bytes += path->links[i].patch.size - info.local_bytes;
    }
    return bytes;
}

static void patching_want_patch(struct xfer_patching *patching, uint32_t index, uint8_t priority,
                                const struct xfer_peer *sender)
{
    const struct msy_content_root *root = &patching->path->links[index].patch;
    struct xfer_fetch *fetch = msy_xfer_fetch_get(patching->fetch->space, root);
    if (fetch == NULL) {
        return;
    }
    fetch->is_patch |= fetch->state == XFER_IDLE;
    if (sender != NULL) {
        fetch->has_sender = true;
        memcpy(fetch->sender, sender->info.device, sizeof fetch->sender);
    }
    struct xfer_want *want = msy_xfer_want_new(fetch, xfer_span(0, root->size), priority, NULL);
    msy_xfer_patching_end_want(patching, index);
    patching->wants[index] = want;
    if (want != NULL) {
        want->patching = patching;
    }
}

bool msy_xfer_patching_accept(struct xfer_fetch *fetch, const struct xfer_peer *peer,
                              const struct xfer_path *path)
{
    struct xfer_patching *patching = fetch->patching;
    struct xfer_space *space = fetch->space;
    const struct xfer_want *want = patching_want(fetch);
    patching->cost_bytes = patching_cost(space, path);
    if (want == NULL || patching->cost_bytes >= patching_missing_bytes(fetch) ||
        !msy_xfer_path_expect(space, path)) {
        return false;
    }
    patching->path = msy_new(space->alloc, sizeof *patching->path);
    if (patching->path == NULL) {
        return false;
    }
    msy_xfer_inquiry_cancel(&patching->inquiry);
    patching->stage = XFER_FETCHING;
    patching->peer_serial = peer->serial;
    for (uint32_t i = 0; i < path->count; i++) {
        if (msy_cstore_hold(space->store, &path->links[i].patch) != MESHSYNC_OK) {
            patching_fail(patching);
            break;
        }
        patching->path->links[patching->path->count++] = path->links[i];
        patching_want_patch(patching, i, patching_priority(want), peer);
    }
    return true;
}

static void patching_note_progress(struct xfer_fetch *fetch, uint64_t moved_us)
{
    fetch->moved_us = xfer_max(fetch->moved_us, moved_us);
    fetch->space->moved_us = xfer_max(fetch->space->moved_us, moved_us);
}

/* Returns why the patches that are still wanted cannot proceed. */
static enum msy_transfer_reason patching_await(struct xfer_patching *patching, uint8_t priority,
                                               uint32_t *awaited)
{
    enum msy_transfer_reason reason = MSY_TRANSFER_PROCEEDING;
    for (uint32_t i = 0; i < patching->path->count; i++) {
        if (patching->wants[i] != NULL && patching->wants[i]->priority != priority) {
            patching_want_patch(patching, i, priority, NULL);
        }
        const struct xfer_fetch *patch =
            msy_xfer_fetch_find(patching->fetch->space, &patching->path->links[i].patch);
        if (patching->wants[i] != NULL) {
            *awaited += 1;
            reason = patch->state == XFER_STALLED ? patch->reason : reason;
            patching_note_progress(patching->fetch, patch->moved_us);
        }
    }
    return reason;
}

static void patching_review_patches(struct xfer_patching *patching, uint8_t priority)
{
    struct xfer_fetch *fetch = patching->fetch;
    struct xfer_space *space = fetch->space;
    uint32_t awaited = 0;
    const enum msy_transfer_reason reason = patching_await(patching, priority, &awaited);
    const bool is_interrupted =
        reason == MSY_TRANSFER_NO_PEER || reason == MSY_TRANSFER_PEER_PAUSED;
    if (is_interrupted && patching_cost(space, patching->path) < patching->cost_bytes) {
        patching_ask_again(patching); /* The chunks so far remain. */
    } else if ((reason != MSY_TRANSFER_PROCEEDING && reason != MSY_TRANSFER_METERED) ||
               (awaited == 0 && patching_cost(space, patching->path) > 0)) {
        patching_fail(patching);
    } else if (awaited > 0) {
        patching->reason = reason;
    } else {
        patching->reason = MSY_TRANSFER_PROCEEDING;
        patching->stage = XFER_APPLYING;
        space->transfer->due_us = space->transfer->now_us;
        msy_xfer_append(&space->applying[xfer_size_class(&fetch->root)], &patching->in_space,
                        patching);
    }
}

void msy_xfer_patching_review(struct xfer_fetch *fetch)
{
    struct xfer_patching *patching = fetch->patching;
    const struct xfer_want *want = patching != NULL ? patching_want(fetch) : NULL;
    if (patching != NULL && want == NULL) {
        fetch->has_inquired = false;
        msy_xfer_patching_end(fetch);
    } else if (patching != NULL && patching->stage == XFER_FETCHING) {
        patching_review_patches(patching, patching_priority(want));
    } else if (patching != NULL && patching->stage != XFER_ASKING) {
        patching_note_progress(fetch, fetch->space->transfer->now_us);
    }
    if (fetch->patching == NULL) {
        patching_begin(fetch);
    }
    patching = fetch->patching;
    if (patching != NULL && patching->stage == XFER_ASKING) {
        const bool is_waiting = msy_xfer_inquiry_step(&patching->inquiry);
        patching_note_progress(fetch, patching->inquiry.moved_us);
        if (!is_waiting) {
            XFER_EACH (xfer_request, overdue, &patching->inquiry.requests, in_owner) {
                msy_xfer_inquire_no_more(fetch, overdue->peer->serial);
            }
            msy_xfer_patching_end(fetch);
        }
    }
}

/* Applying and checking. */

/* Drops the patches of a failed path, except those that have worked before. */
static void patching_drop_claims(const struct xfer_patching *patching)
{
    struct msy_cstore *store = patching->fetch->space->store;
    for (uint32_t i = 0; i < patching->path->count; i++) {
        struct msy_cstore_link link;
        if (msy_cstore_link_of_patch(store, &patching->path->links[i].patch, &link) ==
                MESHSYNC_OK &&
            !link.is_verified) {
            (void)msy_cstore_link_drop(store, &link); /* Otherwise it is evicted. */
        }
    }
}

static void patching_succeed(struct xfer_patching *patching)
{
    struct xfer_fetch *fetch = patching->fetch;
    struct xfer_space *space = fetch->space;
    const uint64_t bytes = patching_missing_bytes(fetch);
    for (uint32_t i = 0; i < patching->path->count; i++) {
        const struct msy_cstore_link *link = &patching->path->links[i];
        struct msy_cstore_link served;
        fetch->received_bytes += link->patch.size;
        /* A patch stays in the cache only if another peer may ask for it. */
        if (fetch->is_outbound || space->peers.count < 2 ||
            !msy_xfer_patch_link(space, &link->patch, &served)) {
            (void)msy_cstore_link_drop(space->store, link); /* Otherwise it is evicted. */
        }
    }
    msy_xfer_patching_end(fetch);
    msy_xfer_base_has_helped(fetch);
    fetch->is_complete = true;
    msy_xfer_chunks_gained(fetch, xfer_span(0, fetch->root.size), bytes);
}

static void patching_apply(struct xfer_patching *patching)
{
    const struct xfer_path *path = patching->path;
    meshsync_status status =
        patching->job != NULL ? msy_cstore_link_step(patching->job, NULL)
                              : msy_cstore_link_apply_new(patching->fetch->space->store,
                                                          path->links, path->count, &patching->job);
    if (status == MESHSYNC_OK) {
        return;
    }
    msy_cstore_link_job_free(patching->job);
    patching->job = NULL;
    if (status == MESHSYNC_E_END) {
        patching_succeed(patching);
    } else if (status == MESHSYNC_E_STORE_CORRUPT || status == MESHSYNC_E_NOT_FOUND) {
        patching->stage = XFER_CHECKING;
    } else { /* Another attempt would fail again, and plain bytes may need the room. */
        patching_drop_claims(patching);
        patching_ask_others(patching);
    }
}

/* Finds out whether a patch, the base or the peer is at fault. The store drops damaged chunks. */
static void patching_check(struct xfer_patching *patching)
{
    struct xfer_fetch *fetch = patching->fetch;
    struct xfer_space *space = fetch->space;
    const struct xfer_path *path = patching->path;
    const bool is_base = patching->checked_count == path->count;
    const struct msy_content_root *root =
        is_base ? &path->links[0].base : &path->links[patching->checked_count].patch;
    const struct msy_cstore_range range = {
        patching->checked_bytes,
        xfer_min(patching->checked_bytes + PATCHING_CHECK_BYTES, root->size)};
    struct msy_cstore_info info;
    uint64_t damaged_bytes = 0;
    if (msy_cstore_verify(space->store, root, &range, &damaged_bytes) != MESHSYNC_OK ||
        damaged_bytes > 0 || msy_cstore_info(space->store, root, &info) != MESHSYNC_OK ||
        !info.is_local) {
        fetch->has_damaged_base = is_base;
        if (is_base) {
            patching_drop_claims(patching);
        }
        patching_fail(patching);
    } else if (range.end < root->size) {
        patching->checked_bytes = range.end;
    } else if (!is_base) {
        patching->checked_count++;
        patching->checked_bytes = 0;
    } else {
        patching_drop_claims(patching);
        patching_ask_others(patching);
    }
}

void msy_xfer_patchings_step(struct xfer_space *space)
{
    for (unsigned i = 0; i < XFER_SIZE_CLASSES; i++) {
        struct xfer_patching *patching = msy_xfer_first(&space->applying[i]);
        if (patching == NULL) {
            continue;
        }
        space->transfer->due_us = space->transfer->now_us;
        if (patching->stage == XFER_APPLYING) {
            patching_apply(patching);
        } else {
            patching_check(patching);
        }
    }
}
