/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which contents a relay or a storage should deliver, and stores their bytes. */
#include "files/relayed_fetch.h"

#include "files/collect_erasure.h"
#include "files/fetch_queue.h"
#include "files/leases.h"

bool msy_relayed_has_peer(const struct msy_files_space *own, const struct msy_content_root *root)
{
    struct msy_transfer_progress progress;
    return msy_transfer_progress(own->files->transfer, own->space->number, root->id, &progress) &&
           progress.sources > 0;
}

/* The index of a restored or new device has no use for a file that is only in the history. */
static bool relayed_is_known(const struct msy_files_space *own, const struct msy_cstore_info *info)
{
    if (info->was_given && !info->is_queued) {
        return msy_leases_hint(own->leases, &(struct msy_transfer_fetch){.root = info->root});
    }
    return info->is_used || (info->is_held && !msy_leases_is_erased(own->leases, &info->root));
}

bool msy_relayed_is_awaited(const struct msy_files_space *own, const struct msy_cstore_info *info)
{
    return relayed_is_known(own, info) && (info->is_held || info->present_bytes == 0);
}

bool msy_relayed_admits(struct msy_files_space *own, const struct msy_cstore_info *info,
                        uint64_t bytes)
{
    struct msy_cstore_totals totals;
    return msy_cstore_totals(own->store, &totals) == MESHSYNC_OK &&
           bytes <=
               ((info->flags & MSY_CSTORE_PASSING) != 0 ? totals.spare_bytes : totals.free_bytes) &&
           msy_ignore_gate_judge(msy_fetch_queue_gate(own), own, &info->root) != MSY_IGNORE_LIKELY;
}

meshsync_status msy_relayed_store(struct msy_files_space *own, const struct msy_content_root *root,
                                  const struct msy_tree_item *item, meshsync_bytes bytes,
                                  bool *is_complete)
{
    struct msy_cstore_info info;
    meshsync_status status = msy_cstore_info(own->store, root, &info);
    if (status == MESHSYNC_OK && (relayed_is_known(own, &info) || info.is_queued)) {
        status = item->root.levels > 0 ? msy_cstore_list_put(own->store, root, item->root.id, bytes)
                                       : msy_cstore_write(own->store, root, item->offset, bytes,
                                                          item->repeats, is_complete);
        own->relayed.fetched_bytes += bytes.len;
        msy_eraser_note(own, root);
        msy_leases_update(own, root, status);
    }
    return status;
}
