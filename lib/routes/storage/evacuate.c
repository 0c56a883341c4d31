/* SPDX-License-Identifier: Apache-2.0 */
/* Syncs with a storage for the last time, and looks for files that no node is known to keep. */
#include "storage/evacuate.h"

#include "base/internal_collections.h"
#include "files/all_references.h"
#include "files/api_call.h"
#include "files/pack_hooks.h"
#include "files/spaces.h"
#include "files/worker.h"
#include "node/other_members.h"
#include "storage/storage.h"

struct evacuation {
    struct msy_content_call call;
    struct msy_files_space *own; /* Or NULL without a content store. */
    struct msy_packs *packs;     /* Or NULL if the storage does not answer. */
    meshsync_error cause;
};

/* A push sets this one rule when it hands the versions over to the storage. */
static bool evacuate_has_handed_over(meshsync_space *handle)
{
    meshsync_collection_info versions = {.size = sizeof versions};
    meshsync_content_rule rule = {.size = sizeof rule};
    return meshsync_collection_find(handle, MSY_VERSIONS_COLLECTION, &versions, NULL) ==
               MESHSYNC_OK &&
           meshsync_content_rule_at(handle, 1, &rule, NULL) == MESHSYNC_E_END &&
           meshsync_content_rule_at(handle, 0, &rule, NULL) == MESHSYNC_OK &&
           rule.want == MESHSYNC_WANT_ASK && rule.collection[0] == '\0' && rule.pattern[0] == '\0';
}

/* Returns E_EXISTS for a file that may be only in the storage. One that it lacks too is no loss. */
static meshsync_status evacuate_check_file(void *user, const struct msy_content_root *root)
{
    struct evacuation *own = user;
    struct msy_cstore_info info = {.is_complete = false};
    struct msy_transfer_holders holders = {.retaining = 0};
    uint8_t encoded[MSY_ROOT_BYTES];
    meshsync_status status =
        own->own != NULL ? msy_cstore_info(own->own->store, root, &info) : MESHSYNC_OK;
    if (status != MESHSYNC_OK ||
        (info.is_complete &&
         ((info.flags & MSY_CSTORE_KEEP) != 0 || info.is_pinned || info.has_copies)) ||
        (own->packs != NULL && !msy_pack_hooks.have(own->packs, root))) {
        return status;
    }
    struct msy_files_request request = {
        .op = MSY_FILES_HOLDERS, .number = 1, .data = msy_root_write(root, encoded)};
    status =
        msy_files_ended(msy_content_call_await(&own->call, &request, &holders, sizeof holders));
    return status == MESHSYNC_OK && holders.retaining == 0 ? MESHSYNC_E_EXISTS : status;
}

static meshsync_status evacuate_check_files(struct evacuation *own, bool is_read)
{
    struct msy_content_call *call = &own->call;
    const struct msy_cstore_progress progress = msy_content_call_work(call);
    meshsync_status status = msy_content_call_refresh(call);
    if (status == MESHSYNC_OK && msy_files_space_exists(call->space)) {
        status = msy_files_acquire(call->space, false, &own->own, &call->error);
    }
    if (status == MESHSYNC_OK && is_read) {
        status = msy_pack_hooks.open(call->space, &progress, &own->packs, &call->error);
        status = status == MESHSYNC_OK ? msy_pack_hooks.refresh(own->packs) : status;
    }
    if (status == MESHSYNC_OK) {
        status = msy_references_visit_all(call->space, evacuate_check_file, own, &call->error);
    }
    msy_pack_hooks.close(own->packs);
    msy_files_release(own->own);
    return status;
}

/* A spare may have the only record of a version. */
static meshsync_status evacuate_recall(struct evacuation *own)
{
    struct msy_storage *storage = NULL;
    meshsync_status status = msy_storage_open(own->call.space, NULL, &storage, &own->cause);
    status = status == MESHSYNC_OK ? msy_storage_recall(storage, &own->cause) : status;
    msy_storage_close(storage);
    return status;
}

static meshsync_status evacuate_run(struct evacuation *own, meshsync_space *handle)
{
    const meshsync_content_options changes = {
        .size = sizeof changes, .flags = MESHSYNC_STORAGE_RECEIVE | MESHSYNC_STORAGE_NO_FILES};
    const meshsync_content_options files = {.size = sizeof files,
                                            .flags = MESHSYNC_STORAGE_RECEIVE};
    meshsync_status status = meshsync_storage_sync(handle, &changes, &own->cause);
    status = status == MESHSYNC_OK ? evacuate_recall(own) : status;
    const bool is_read = status == MESHSYNC_OK;
    if (is_read && evacuate_has_handed_over(handle)) {
        status = meshsync_content_set_rules(handle, NULL, 0, &own->cause);
    }
    status = status == MESHSYNC_OK ? meshsync_storage_sync(handle, &files, &own->cause) : status;
    if (status == MESHSYNC_OK) { /* A sync leaves the files of a pushed path to the background. */
        status = meshsync_content_wait(handle, NULL, 0, NULL, &own->cause);
    }
    if (status == MESHSYNC_E_CANCELLED) {
        return status;
    }
    /* The changes of other members may be waiting in a storage that cannot be read. */
    status = !is_read && msy_other_members_exist(own->call.space)
                 ? MESHSYNC_E_EXISTS
                 : evacuate_check_files(own, is_read);
    if (status != MESHSYNC_E_EXISTS) {
        return status;
    }
    return msy_fail_because(&own->call.error, MESHSYNC_E_STATE, MESHSYNC_REASON_ONLY_COPY,
                            "the storage may have the only copy of some data, so it stays: %s",
                            own->cause.status != MESHSYNC_OK
                                ? own->cause.message
                                : "this node's rules do not keep all files; change them, or "
                                  "connect a node that keeps the others");
}

meshsync_status msy_storage_evacuate(meshsync_space *handle, meshsync_error *error)
{
    meshsync_space *space = NULL;
    meshsync_status status = msy_check_space(handle, &space, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_alloc *alloc = &space->node->alloc;
    struct evacuation *own = msy_new(alloc, sizeof *own);
    if (own == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    status = msy_content_call_begin(&own->call, handle, NULL, 0);
    status = status == MESHSYNC_OK ? evacuate_run(own, handle) : status;
    status = msy_content_call_end(&own->call, status, "removing the storage", error);
    msy_free(alloc, own, sizeof *own);
    return status;
}
