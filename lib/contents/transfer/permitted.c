/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which contents and patches the members of a space may read. */
#include "transfer/machine.h"

bool msy_xfer_is_used(struct xfer_space *space, const struct msy_content_root *root,
                      struct msy_cstore_info *info)
{
    return root->size > MSY_CONTENT_INLINE_BYTES_MAX &&
           msy_cstore_info(space->store, root, info) == MESHSYNC_OK && info->is_used;
}

bool msy_xfer_may_reveal(struct xfer_space *space, const struct msy_content_root *target,
                         const struct msy_content_root *base)
{
    struct msy_cstore_info info;
    return msy_xfer_is_used(space, target, &info) && msy_xfer_is_used(space, base, &info);
}

bool msy_xfer_patch_link(struct xfer_space *space, const struct msy_content_root *patch,
                         struct msy_cstore_link *link)
{
    return msy_cstore_link_of_patch(space->store, patch, link) == MESHSYNC_OK &&
           msy_xfer_may_reveal(space, &link->target, &link->base);
}

bool msy_xfer_may_serve(const struct xfer_peer *peer, const struct msy_content_root *root,
                        struct msy_cstore_info *info)
{
    struct msy_cstore_link link;
    if (msy_xfer_is_used(peer->space, root, info)) {
        return true;
    }
    /* A peer may have claimed as a patch what has since been added here, and is not committed. */
    return peer->has_links && msy_xfer_patch_link(peer->space, root, &link) &&
           msy_cstore_info(peer->space->store, root, info) == MESHSYNC_OK &&
           (link.is_verified || (info->added_ms == 0 && !info->has_copies));
}
