/* SPDX-License-Identifier: Apache-2.0 */
/* Implements meshsync_branch_delete(). */
#include <string.h>

#include "ml/branch/batch.h"
#include "ml/branch/definition.h"
#include "ml/branch/registry.h"

static meshsync_status delete_check_childless(const struct msy_branch_call *call, const char *name)
{
    meshsync_branch other = {.size = sizeof other};
    meshsync_status status = MESHSYNC_OK;
    while ((status = meshsync_branch_next(call->space, NULL, &other, call->error)) == MESHSYNC_OK) {
        if (strcmp(other.source, name) == 0) {
            return msy_fail(call->error, MESHSYNC_E_STATE,
                            "\"%s\" has the branch \"%s\": delete that one first", name,
                            other.name);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* An erasure needs the relation after compaction has discarded the branch's history here. */
static meshsync_status delete_record_deletion(struct msy_branch_call *call, const char *name,
                                              const char *source)
{
    const meshsync_bytes parts[] = {meshsync_bytes_of(MSY_BRANCHES_DELETED),
                                    meshsync_bytes_of(name), meshsync_bytes_of(source)};
    const meshsync_value empty = meshsync_value_bytes("", 0);
    meshsync_txn *txn = NULL;
    meshsync_status status = msy_branch_batch_start(&(struct msy_branch_batch){.call = call});
    status = status == MESHSYNC_OK ? meshsync_txn_begin(call->space, &txn, call->error) : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_put(txn, MSY_BRANCHES, &(meshsync_path){parts, 3}, &empty, NULL,
                                  call->error);
    }
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    return meshsync_txn_commit(txn, NULL, NULL, call->error);
}

/* A branch that cannot be merged, perhaps because its target is gone, may hold the only copy. */
static meshsync_status delete_check_merged(const struct msy_branch_call *call, const char *name,
                                           const char *source)
{
    const meshsync_branch_merge_options options = {.size = sizeof options, .dry_run = 1, .mass = 1};
    meshsync_branch_report report = {.size = sizeof report};
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_status status = meshsync_collection_find(call->space, name, &info, call->error);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = meshsync_branch_merge(call->space, name, &options, &report, call->error);
    const bool unmerged = status == MESHSYNC_OK
                              ? report.changes > 0
                              : status == MESHSYNC_E_CONFLICT || status == MESHSYNC_E_NOT_FOUND ||
                                    status == MESHSYNC_E_TYPE || status == MESHSYNC_E_STATE ||
                                    status == MESHSYNC_E_REFUSED || status == MESHSYNC_E_INVALID;
    return unmerged
               ? msy_fail_because(call->error, MESHSYNC_E_REFUSED, MESHSYNC_REASON_ONLY_COPY,
                                  "\"%s\" %s \"%s\", so it was not deleted: merge it first", name,
                                  status == MESHSYNC_OK || status == MESHSYNC_E_CONFLICT
                                      ? "has changes that are not in"
                                      : "cannot be merged into",
                                  source)
               : status;
}

static meshsync_status delete_branch(meshsync_space *space, const char *name, bool anyway,
                                     meshsync_error *error)
{
    struct msy_branch_call call = {.space = space, .error = error};
    struct msy_branch_tags tags;
    meshsync_status status = msy_branch_tags_find(&call, name, &tags);
    status = status == MESHSYNC_OK ? msy_branch_may_tag(&call, MESHSYNC_ROLE_WRITER) : status;
    status = status == MESHSYNC_OK ? delete_check_childless(&call, name) : status;
    if (status == MESHSYNC_OK && !tags.has_part && !anyway) {
        status = delete_check_merged(&call, name, tags.source);
    }
    if (status == MESHSYNC_OK && !tags.has_part) {
        status = msy_branch_tag_create(&call, tags.part, tags.source);
    }
    /* The base goes first, because merging a half-deleted branch would delete the target's rows. */
    if (status == MESHSYNC_OK && tags.has_base) {
        status = meshsync_tag_delete(space, tags.base, NULL, error);
    }
    status = status == MESHSYNC_OK ? delete_record_deletion(&call, name, tags.source) : status;
    status = status == MESHSYNC_OK ? msy_definition_drop(&call, name) : status;
    return status == MESHSYNC_OK ? meshsync_tag_delete(space, tags.part, NULL, error) : status;
}

meshsync_status meshsync_branch_delete(meshsync_space *space, const char *name,
                                       meshsync_error *error)
{
    return delete_branch(space, name, false, error);
}

meshsync_status meshsync_branch_delete_anyway(meshsync_space *space, const char *name,
                                              meshsync_error *error)
{
    return delete_branch(space, name, true, error);
}
