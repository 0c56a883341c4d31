/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the objects of the storage and the cold tier. Their bytes are not read. */
#include "archive/elsewhere.h"

#include "archive/contents.h"
#include "files/pack_hooks.h"

static meshsync_status elsewhere_tick(void *archive, uint64_t done_bytes, uint64_t total_bytes)
{
    (void)done_bytes;
    (void)total_bytes;
    return msy_files_archive_tick(archive);
}

static meshsync_status elsewhere_list_storage(struct msy_files_archive *archive)
{
    struct msy_elsewhere *at = archive->elsewhere;
    at->progress = (struct msy_cstore_progress){.report = elsewhere_tick, .user = archive};
    meshsync_status status =
        msy_pack_hooks.open(archive->space, &at->progress, &at->packs, &at->failure);
    if (status == MESHSYNC_OK && (status = msy_pack_hooks.refresh(at->packs)) != MESHSYNC_OK) {
        msy_pack_hooks.close(at->packs);
        at->packs = NULL;
    }
    return status;
}

static meshsync_status elsewhere_list_tier(struct msy_files_archive *archive)
{
    struct msy_elsewhere *at = archive->elsewhere;
    struct msy_files_request request = {.op = MSY_FILES_COLD_VERIFY,
                                        .flags = MSY_FILES_LISTING | MSY_FILES_FIRST};
    struct msy_files_state state = {.is_done = false};
    meshsync_cold_status cold = {.size = sizeof cold};
    meshsync_status status = meshsync_cold_get_status(archive->space->handle, &cold, &at->failure);
    if (status == MESHSYNC_OK && cold.state == MESHSYNC_COLD_DETACHED) {
        at->failure = cold.error;
        return MESHSYNC_E_STATE;
    }
    state.is_done = cold.state == MESHSYNC_COLD_NONE;
    while (status == MESHSYNC_OK && !state.is_done) {
        status = msy_requests_call(archive->space, &request, &state, sizeof state, &at->failure);
        status = status == MESHSYNC_OK && !state.is_done ? msy_files_archive_tick(archive) : status;
        request.flags = MSY_FILES_LISTING;
    }
    at->has_listed_tier = status == MESHSYNC_OK;
    return status;
}

static meshsync_status elsewhere_filter(meshsync_status status)
{
    return status == MESHSYNC_E_CANCELLED || status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_OK;
}

meshsync_status msy_elsewhere_open(struct msy_files_archive *archive)
{
    struct msy_elsewhere *at = archive->elsewhere = msy_new(&archive->node->alloc, sizeof *at);
    if (at == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    at->has_storage = msy_pack_hooks.has_storage(archive->space);
    const meshsync_status status =
        at->has_storage ? elsewhere_filter(elsewhere_list_storage(archive)) : MESHSYNC_OK;
    /* With this flag, reading the files from the tier is the check. */
    at->has_listed_tier = (archive->call.options.flags & MESHSYNC_ARCHIVE_CONTENT) != 0;
    return status == MESHSYNC_OK && !at->has_listed_tier &&
                   msy_node_may_block(archive->node, false, NULL) == MESHSYNC_OK
               ? elsewhere_filter(elsewhere_list_tier(archive))
               : status;
}

void msy_elsewhere_close(struct msy_files_archive *archive)
{
    if (archive->elsewhere != NULL) {
        msy_pack_hooks.close(archive->elsewhere->packs);
        msy_free(&archive->node->alloc, archive->elsewhere, sizeof *archive->elsewhere);
        archive->elsewhere = NULL;
    }
}

bool msy_elsewhere_in_storage(const struct msy_files_archive *archive,
                              const struct msy_content_root *root)
{
    const struct msy_elsewhere *at = archive->elsewhere;
    return at != NULL && at->packs != NULL && msy_pack_hooks.have(at->packs, root);
}

void msy_elsewhere_correct(const struct msy_files_archive *archive, struct msy_cstore_info *info)
{
    if (archive->elsewhere != NULL && !archive->elsewhere->has_listed_tier) {
        info->is_complete = info->is_local;
        info->is_cold = false;
    }
}
