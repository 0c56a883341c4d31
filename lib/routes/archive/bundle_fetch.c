/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches a window of contents at a time, so that a bundle may be larger than the cache. */
#include "archive/bundle_fetch.h"

enum {
    FETCH_WINDOW_COUNT = 512, /* Small files share the requests for their pack. */
    FETCH_WINDOW_BYTES = 32 << 20,
    FETCH_AGAIN_MS = 1000 /* The patience with a source that has already stalled. */
};

struct fetch_batch {
    size_t count;
    meshsync_reference references[FETCH_WINDOW_COUNT];
    meshsync_value values[FETCH_WINDOW_COUNT];
};

meshsync_status msy_bundle_fetch_is_needed(const struct msy_selection *selection,
                                           const struct msy_cstore_info *info, bool *is_needed)
{
    *is_needed = false;
    return selection->fetches && !info->is_complete
               ? msy_files_archive_is_current(selection->archive, selection->store, info, is_needed)
               : MESHSYNC_OK;
}

/* Lists the needed contents from window->end on, and advances it. */
static meshsync_status fetch_list(const struct msy_selection *selection, size_t count_max,
                                  struct msy_bundle_window *window, struct fetch_batch *batch)
{
    struct msy_content_call encoding = {.space = selection->space};
    struct msy_reference reference = {.root.size = 0};
    struct msy_content_root base;
    meshsync_status status = MESHSYNC_OK;
    batch->count = 0;
    for (uint64_t bytes = 0; status == MESHSYNC_OK && batch->count < count_max &&
                             msy_selection_at(selection, window->end, &reference.root, &base) &&
                             (bytes == 0 || bytes + reference.root.size <= FETCH_WINDOW_BYTES);
         window->end++) {
        struct msy_cstore *store = selection->store;
        struct msy_cstore_info info;
        bool is_needed = false;
        status = msy_cstore_info(store, &reference.root, &info);
        if (status == MESHSYNC_OK && !info.is_complete && info.is_used) {
            status = msy_working_files_find(selection->archive, &store, &info);
        }
        status = status == MESHSYNC_OK ? msy_bundle_fetch_is_needed(selection, &info, &is_needed)
                                       : status;
        if (status == MESHSYNC_OK && is_needed) {
            status = msy_content_encode(&encoding, &reference, &batch->references[batch->count]);
            batch->values[batch->count] = batch->references[batch->count].value;
            batch->count += 1;
            bytes += reference.root.size;
        }
    }
    return status;
}

static int32_t fetch_tick(void *archive, const meshsync_content_progress *progress)
{
    (void)progress;
    return msy_files_archive_tick(archive) != MESHSYNC_OK;
}

/* A failure to fetch is only recorded, because other contents of the window may have arrived. */
static meshsync_status fetch_window(const struct msy_selection *selection, size_t count_max,
                                    struct msy_bundle_window *window)
{
    struct msy_files_archive *archive = selection->archive;
    const meshsync_content_options options = {.size = sizeof options,
                                              .stall_ms = window->has_stalled ? FETCH_AGAIN_MS : 0,
                                              .progress = fetch_tick,
                                              .user = archive};
    struct fetch_batch *batch = msy_new(&archive->node->alloc, sizeof *batch);
    meshsync_status status =
        batch != NULL ? fetch_list(selection, count_max, window, batch) : MESHSYNC_E_NO_MEMORY;
    if (status == MESHSYNC_OK) {
        msy_error_clear(&archive->fetch_failure);
        const meshsync_status fetched =
            meshsync_content_fetch(selection->space->handle, batch->values, batch->count, &options,
                                   &archive->fetch_failure);
        window->has_stalled = fetched == MESHSYNC_E_TIMEOUT;
        status = fetched == MESHSYNC_E_CANCELLED ? fetched : status;
    }
    msy_free(&archive->node->alloc, batch, sizeof *batch);
    return status;
}

meshsync_status msy_bundle_fetch(const struct msy_selection *selection, size_t index,
                                 struct msy_bundle_window *window, struct msy_cstore_info *info)
{
    const struct msy_content_root root = info->root;
    meshsync_status status = MESHSYNC_OK;
    if (index >= window->end) {
        window->end = index;
        status = fetch_window(selection, FETCH_WINDOW_COUNT, window);
        status = status == MESHSYNC_OK ? msy_cstore_info(selection->store, &root, info) : status;
    }
    if (status == MESHSYNC_OK && !info->is_complete && !window->has_stalled) {
        /* The window did not fit into the cache. */
        struct msy_bundle_window alone = {.end = index};
        status = fetch_window(selection, 1, &alone);
        status = status == MESHSYNC_OK ? msy_cstore_info(selection->store, &root, info) : status;
        window->has_stalled = alone.has_stalled;
    }
    return status == MESHSYNC_OK && !info->is_complete
               ? msy_files_archive_check_lacking(selection->archive, selection->store, info)
               : status;
}
