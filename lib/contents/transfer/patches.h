/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state and functions with which lib/contents/transfer exchanges patches.
 *
 * An ACTIVE fetch that has a base may be patching. It then requests no bytes for its whole wants.
 *
 *   ASKING --path--> FETCHING --patches stored--> APPLYING --wrong result--> CHECKING
 *
 * Each stage can end the patching, after which the fetch asks again or requests plain bytes.
 */
#ifndef MSY_TRANSFER_PATCHES_H
#define MSY_TRANSFER_PATCHES_H

#include "transfer/machine.h"

/* A search for a path among the peers, for a fetch of this node or for the LINKS jobs of others. */
struct xfer_inquiry {
    struct xfer_link in_space;
    struct xfer_space *space;
    struct xfer_fetch *fetch; /* NULL on behalf of peers. */
    struct xfer_queue requests, jobs;
    struct msy_get_record get; /* What each peer is asked. */
    uint64_t begun_us;
    uint64_t moved_us;     /* The latest moved_us of the peers that it has waited for. */
    uint64_t first_serial; /* Of the peer that was asked first, or 0. */
    bool is_wide;
    bool is_final; /* The fetch will not ask these peers again. */
};

enum xfer_patch_stage { XFER_ASKING, XFER_FETCHING, XFER_APPLYING, XFER_CHECKING };
struct xfer_patching {
    struct xfer_link in_space; /* While APPLYING or CHECKING. */
    struct xfer_fetch *fetch;
    struct xfer_inquiry inquiry;
    enum xfer_patch_stage stage;
    enum msy_transfer_reason reason; /* PROCEEDING or METERED. */
    struct xfer_path *path;          /* From FETCHING on. Its patches are held. */
    struct xfer_want *wants[MSY_CONTENT_PATH_MAX];
    uint64_t peer_serial; /* Of the peer that has offered the path. */
    uint64_t cost_bytes;  /* Of the path when it was offered. */
    struct msy_cstore_link_job *job;
    uint32_t checked_count; /* The patches are checked in order, and then the base. */
    uint64_t checked_bytes;
};

/* Building and applying take several buffers of a few MiB. */
static inline bool xfer_can_patch(const struct msy_transfer *transfer,
                                  const struct msy_content_root *target)
{
    return target->size >= MSY_PATCH_TARGET_BYTES_MIN &&
           target->size <= MSY_PATCH_TARGET_BYTES_MAX &&
           xfer_room(transfer, XFER_AMPLE_BYTES) == XFER_AMPLE_BYTES;
}

/* Short builds and applications do not wait for long ones. */
static inline unsigned xfer_size_class(const struct msy_content_root *target)
{
    return target->size > (UINT64_C(32) << 20) ? 1 : 0;
}

/* True if a want waits for patches instead of requesting bytes. */
static inline bool xfer_awaits_patches(const struct xfer_fetch *fetch, const struct xfer_want *want)
{
    return fetch->patching != NULL && xfer_length(want->range) == fetch->root.size;
}

static inline bool xfer_asks_same(const struct msy_get_record *a, const struct msy_get_record *b)
{
    return msy_root_same(&a->root, &b->root) && msy_root_same(&a->base, &b->base);
}

/* inquiry.c: asking peers for a path. */

/* True if a peer has LINKS, and the fetch has not given up on it. `fetch` may be NULL. */
bool msy_xfer_may_inquire(const struct xfer_fetch *fetch, const struct xfer_peer *peer);
void msy_xfer_inquire_no_more(struct xfer_fetch *fetch, uint64_t peer_serial);
void msy_xfer_inquire_again(struct xfer_fetch *fetch, uint64_t peer_serial);
/* Asks peers as needed. Returns false once no answer is worth waiting for. */
bool msy_xfer_inquiry_step(struct xfer_inquiry *inquiry);
/* Records the links of a path that a peer has offered. Returns false if the store refuses one. */
bool msy_xfer_path_expect(struct xfer_space *space, const struct xfer_path *path);

/* receive_path.c */

/* Handles the answer to a LINKS, and frees the request. Returns false for a protocol violation. */
bool msy_xfer_on_path(struct xfer_request *request, const struct msy_have_record *have);

/* patching.c: fetching and applying a path. */

/* Begins, continues or ends the patching of an ACTIVE fetch. */
void msy_xfer_patching_review(struct xfer_fetch *fetch);
/* Ends the inquiry of a fetch with this path, or returns false if it is of no use. */
bool msy_xfer_patching_accept(struct xfer_fetch *fetch, const struct xfer_peer *peer,
                              const struct xfer_path *path);
void msy_xfer_patchings_step(struct xfer_space *space);

/* serve_links.c: answering LINKS. */

/* Answers the jobs of an inquiry with a path, or returns false if this node may not forward it. */
bool msy_xfer_path_pass_on(struct xfer_inquiry *inquiry, const struct xfer_path *path);
void msy_xfer_serve_links(struct xfer_space *space);
/* The jobs of the space must have ended. */
void msy_xfer_serve_links_stop(struct xfer_space *space);

#endif
