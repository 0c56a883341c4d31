/* SPDX-License-Identifier: Apache-2.0 */
/* Defers and sorts the contents of an archive that are only in the cold tier. */
#include "archive/content_order.h"

#include <stdlib.h>

#include "content_store/cold_index.h"

/* Four million contents, or a part of the node's memory limit. More take several turns. */
enum { DEFERRED_BYTES_MAX = 256 << 20, DEFERRED_MEMORY_ONE_IN = 8 };

struct deferred {
    uint64_t object, offset;
    struct msy_content_root root;
    bool is_needed; /* A backup also takes replaced contents, but can do without them. */
};

void msy_archive_order_begin(struct msy_archive_order *order, struct msy_files_archive *archive,
                             struct msy_cstore *store)
{
    struct msy_alloc *alloc = &archive->node->alloc;
    const size_t share = alloc->bytes_max / DEFERRED_MEMORY_ONE_IN;
    *order = (struct msy_archive_order){.archive = archive, .store = store};
    msy_buf_init(&order->deferred, alloc,
                 share != 0 && share < DEFERRED_BYTES_MAX ? share : DEFERRED_BYTES_MAX);
}

static int deferred_compare(const void *left, const void *right)
{
    const struct deferred *a = left;
    const struct deferred *b = right;
    return a->object != b->object ? (a->object > b->object) - (a->object < b->object)
                                  : (a->offset > b->offset) - (a->offset < b->offset);
}

static meshsync_status deferred_write(struct msy_archive_order *order)
{
    static const struct msy_content_root no_base;
    struct deferred *items = (void *)order->deferred.data;
    const size_t count = order->deferred.len / sizeof *items;
    meshsync_status status = MESHSYNC_OK;
    if (count > 0) {
        qsort(items, count, sizeof *items, deferred_compare);
    }
    for (size_t i = 0; status == MESHSYNC_OK && i < count; i++) {
        struct msy_cstore_info info;
        const uint64_t written = order->archive->counts.files;
        status = msy_cstore_info(order->store, &items[i].root, &info);
        status = status == MESHSYNC_OK
                     ? msy_files_archive_put(order->archive, order->store, &info, &no_base)
                     : status;
        if (status == MESHSYNC_OK && order->archive->counts.files == written &&
            items[i].is_needed && !info.is_live) {
            msy_files_archive_add_changed(order->archive, NULL);
        }
    }
    msy_buf_reset(&order->deferred);
    return status;
}

meshsync_status msy_archive_order_put(struct msy_archive_order *order,
                                      const struct msy_cstore_info *info,
                                      const struct msy_content_root *base)
{
    struct msy_cstore_extent extent;
    if (info->is_local || base->size != 0 ||
        msy_cstore_extent_at(order->store, &info->root, 0, &extent) != MESHSYNC_OK) {
        return msy_files_archive_put(order->archive, order->store, info, base);
    }
    const struct deferred item = {extent.object, extent.offset, info->root,
                                  info->is_live || !order->archive->is_backup};
    const meshsync_status status = order->deferred.len + sizeof item > order->deferred.max
                                       ? deferred_write(order)
                                       : MESHSYNC_OK;
    return status == MESHSYNC_OK ? msy_buf_append(&order->deferred, &item, sizeof item) : status;
}

meshsync_status msy_archive_order_end(struct msy_archive_order *order, meshsync_status status)
{
    status = status == MESHSYNC_OK ? deferred_write(order) : status;
    msy_buf_fini(&order->deferred);
    return status;
}
