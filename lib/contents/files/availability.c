/* SPDX-License-Identifier: Apache-2.0 */
/* Finds references without bytes in writes, undos and tags. */
#include "files/availability.h"

#include "base/internal_collections.h"
#include "files/api_call.h"
#include "files/commit_gate.h"
#include "files/ignored.h"
#include "files/pack_hooks.h"
#include "files/policy.h"
#include "files/references.h"
#include "files/spaces.h"
#include "files/worker.h"
#include "wire/value.h"

enum { AVAILABILITY_INDEX_SLICES = 100 }; /* Ten seconds, after which a write is not refused. */

static meshsync_status availability_look(meshsync_space *space, const struct msy_content_root *root,
                                         struct msy_cstore_info *info)
{
    struct msy_files_space *own = NULL;
    memset(info, 0, sizeof *info);
    meshsync_status status = msy_files_acquire(space, false, &own, NULL);
    status = status == MESHSYNC_OK ? msy_cstore_info(own->store, root, info) : status;
    msy_files_release(own);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

bool msy_availability_lacks(meshsync_space *space, meshsync_bytes payload)
{
    struct msy_reference reference;
    struct msy_cstore_info info;
    meshsync_value value;
    (void)msy_value_decode_timed(payload, &value);
    return msy_references_decode(&value, &reference) &&
           (availability_look(space, &reference.root, &info) != MESHSYNC_OK || !info.is_complete);
}

/* Returns E_NOT_FOUND if the space has neither stored nor referenced the content. */
static meshsync_status availability_find(meshsync_space *space, const struct msy_content_root *root)
{
    struct msy_cstore_info info;
    const meshsync_status status = availability_look(space, root, &info);
    return status != MESHSYNC_OK || info.is_used || info.is_complete ? status
                                                                     : MESHSYNC_E_NOT_FOUND;
}

/* A content that no space here knows is accepted, because a peer may have added it. */
meshsync_status msy_availability_check_put(meshsync_space *space, const meshsync_value *value,
                                           meshsync_error *error)
{
    static const struct msy_files_request index = {
        .op = MSY_FILES_INDEX, .number = 1, .wait_ms = MSY_FILES_SLICE_MS};
    struct msy_files_state state = {.is_done = false};
    struct msy_reference reference;
    struct msy_cstore_info info;
    meshsync_space *other = NULL;
    bool is_foreign = false;
    if (!msy_references_decode(value, &reference) ||
        msy_node_may_block(space->node, false, NULL) != MESHSYNC_OK ||
        availability_look(space, &reference.root, &info) != MESHSYNC_OK || info.is_complete) {
        return MESHSYNC_OK;
    }
    if (info.has_lost_add && !info.is_live) {
        return msy_commit_gate_refuse(error);
    }
    if (info.is_used) {
        return MESHSYNC_OK;
    }
    for (uint32_t i = 0; !is_foreign && msy_spaces_at(space->node, i, &other, NULL) == MESHSYNC_OK;
         i++) {
        is_foreign = other != space && availability_find(other, &reference.root) == MESHSYNC_OK;
    }
    /* The bytes of a push may have gone straight to the path's storage. */
    meshsync_collection_info versions = {.size = sizeof versions};
    is_foreign = is_foreign &&
                 meshsync_collection_find((meshsync_space *)space->handle, MSY_VERSIONS_COLLECTION,
                                          &versions, NULL) != MESHSYNC_OK;
    /* Both spaces may have the content, and this one's index may be behind. */
    for (uint32_t i = 0; is_foreign && !state.is_done && i < AVAILABILITY_INDEX_SLICES; i++) {
        is_foreign = msy_requests_have_owner(space->node) &&
                     msy_requests_call(space, &index, &state, sizeof state, NULL) == MESHSYNC_OK;
    }
    return state.is_done && availability_find(space, &reference.root) == MESHSYNC_E_NOT_FOUND
               ? msy_fail(error, MESHSYNC_E_INVALID,
                          "the content belongs to another space, and spaces share no bytes: read "
                          "it there, and add its bytes to this space")
               : MESHSYNC_OK;
}

struct tag_check {
    struct msy_content_call call;
    struct msy_files_space own; /* Only a store, which may be NULL, a row and the rules. */
    uint64_t missing, wanted;
    bool has_files;
};

static meshsync_status availability_visit(void *user, struct msy_view *view,
                                          const struct msy_cstore_place *place,
                                          const meshsync_entry *entry)
{
    struct tag_check *check = user;
    const struct msy_cstore_progress progress = msy_content_call_work(&check->call);
    struct msy_reference reference;
    uint32_t index = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_references_next(view, entry, &index, &reference)) == MESHSYNC_OK) {
        check->has_files = true;
        status = check->own.store != NULL
                     ? msy_cstore_check(check->own.store, &reference.root, &progress)
                     : MESHSYNC_E_NOT_FOUND;
        if (status == MESHSYNC_E_NOT_FOUND) {
            check->missing += 1;
            check->wanted +=
                msy_rules_want_tagged(msy_buf_bytes(&check->own.rules)) &&
                msy_policy_rule(&check->own, place, reference.root.size).want == MESHSYNC_WANT_ALL;
            status = MESHSYNC_OK;
        }
    }
    return msy_files_ended(status);
}

static meshsync_status availability_scan(struct tag_check *check, const char *tag)
{
    struct msy_content_call *call = &check->call;
    struct msy_reference_scan scan;
    struct msy_files_space *own = NULL;
    meshsync_snapshot *snapshot = NULL;
    msy_buf_init(&check->own.ignored, &call->space->node->alloc, MESHSYNC_VALUE_BYTES_MAX);
    msy_buf_init(&check->own.row, &call->space->node->alloc, MSY_RULES_BYTES_MAX);
    meshsync_status status = msy_files_acquire(call->space, false, &own, &call->error);
    if (status == MESHSYNC_OK) {
        check->own.store = own->store;
        status = call->space->node->client != NULL ? msy_content_call_refresh(call) : MESHSYNC_OK;
    }
    status = status == MESHSYNC_OK ? msy_ignored_load(&check->own) : status;
    status = status == MESHSYNC_OK
                 ? msy_files_row_get(&check->own, MSY_ROW_RULES, msy_bytes(NULL, 0))
                 : status;
    check->own.rules = check->own.row;
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        msy_error_clear(&call->error);
        status = msy_references_start(call->space, tag, &scan, &snapshot);
    }
    if (status == MESHSYNC_OK) {
        while (status == MESHSYNC_OK && (status = msy_content_call_tick(call)) == MESHSYNC_OK) {
            msy_store_release(snapshot->txn, 0);
            status = msy_references_scan(&scan, &snapshot->view, availability_visit, check);
        }
        msy_snapshot_free(snapshot);
    }
    msy_buf_fini(&check->own.ignored);
    msy_buf_fini(&check->own.row);
    msy_files_release(own);
    return msy_files_ended(status);
}

meshsync_status msy_availability_verify_storage(struct msy_content_call *call, const char *tag,
                                                meshsync_content_report *report)
{
    const struct msy_cstore_progress progress = msy_content_call_work(call);
    struct msy_packs *packs = NULL;
    if (!msy_pack_hooks.has_storage(call->space)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_pack_hooks.open(call->space, &progress, &packs, &call->error);
    status = status == MESHSYNC_OK ? msy_pack_hooks.verify(packs, tag, report) : status;
    msy_pack_hooks.close(packs);
    return status;
}

meshsync_status msy_availability_check_tag(meshsync_space *space, const char *tag,
                                           uint64_t *missing, meshsync_error *error)
{
    if (msy_node_may_block(space->node, false, NULL) != MESHSYNC_OK &&
        !msy_files_space_exists(space)) {
        return MESHSYNC_OK; /* A callback may check a tag in a space without files. */
    }
    struct tag_check *check = msy_new(&space->node->alloc, sizeof *check);
    if (check == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    meshsync_status status =
        msy_content_call_begin(&check->call, (meshsync_space *)space->handle, NULL, 0);
    status = status == MESHSYNC_OK ? availability_scan(check, tag) : status;
    const bool has_storage = msy_pack_hooks.has_storage(space);
    *missing = has_storage ? 0 : check->missing;
    if (status == MESHSYNC_OK && check->wanted > 0) {
        status = msy_fail(&check->call.error, MESHSYNC_E_NOT_FOUND,
                          "this node has no intact copy of %llu of the files at tag \"%s\": wait "
                          "for them to arrive from a peer, or add them again",
                          (unsigned long long)check->wanted, tag);
    } else if (status == MESHSYNC_OK && *missing > 0) {
        status = msy_fail(&check->call.error, MESHSYNC_E_NOT_FOUND,
                          "this node does not store %llu of the files at tag \"%s\", so it cannot "
                          "check them: pin them here, or check the tag on a node that keeps all "
                          "files",
                          (unsigned long long)*missing, tag);
    } else if (status == MESHSYNC_OK && check->has_files) {
        status = msy_availability_verify_storage(&check->call, tag, NULL);
    }
    status = msy_content_call_end(&check->call, status, "checking the tag's files", error);
    msy_free(&space->node->alloc, check, sizeof *check);
    return status;
}
