/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the tag for which the name of a version stands, and since when it does. */
#include "workcopy/revision.h"

#include "api/check_arguments.h"
#include "state/state.h"
#include "workcopy/manifest.h"
#include "workcopy/versions.h"

struct revision_call {
    struct msy_wc_call call;
    struct msy_wc_version version;
};

static meshsync_status revision_call_new(meshsync_space *handle, struct revision_call **made,
                                         meshsync_error *error)
{
    meshsync_space *space = NULL;
    const meshsync_status status = msy_check_space(handle, &space, error);
    *made = status == MESHSYNC_OK ? msy_new(&space->node->alloc, sizeof **made) : NULL;
    if (*made == NULL) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NO_MEMORY : status;
    }
    struct msy_wc_call *call = &(*made)->call;
    call->alloc = &space->node->alloc;
    call->error = error;
    call->space = handle;
    call->shown = msy_wc_show(space->name, call->place.shown);
    return MESHSYNC_OK;
}

meshsync_status msy_revision_pushed(meshsync_space *space, const char **collection,
                                    meshsync_error *error)
{
    struct revision_call *own = NULL;
    struct msy_wc_manifest manifest;
    meshsync_status status = revision_call_new(space, &own, error);
    *collection = NULL;
    if (own == NULL) {
        return status;
    }
    status = msy_wc_manifest_read(&own->call, &manifest);
    if (status == MESHSYNC_OK && strcmp(manifest.format, MSY_WC_FORMAT) == 0) {
        *collection = MSY_WC_FILES;
    }
    msy_free(own->call.alloc, own, sizeof *own);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Raises revision->hlc to the newest of the names on the way. */
static meshsync_status revision_follow(struct msy_store_txn *txn, uint32_t space, const char *name,
                                       struct msy_revision *revision, meshsync_error *error)
{
    struct msy_tag tag;
    meshsync_status status = msy_tag_find(txn, space, msy_key_name(name), &tag);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_tag target;
    status = msy_tag_resolve(txn, space, name, &target, error); /* It refuses a cycle. */
    if (status == MESHSYNC_E_NOT_FOUND) {
        error->status = MESHSYNC_E_BUSY;
        return error->status;
    }
    while (status == MESHSYNC_OK) {
        struct msy_sibling_order order = {.hlc = 0};
        status = msy_control_order(txn, &(struct msy_leaf_entry){.lsn = tag.lsn}, &order);
        revision->hlc = order.hlc > revision->hlc ? order.hlc : revision->hlc;
        memcpy(revision->digest, tag.digest, sizeof revision->digest);
        memcpy(revision->tag, tag.of[0] != '\0' ? tag.of : tag.name, sizeof revision->tag);
        revision->moves = revision->moves || tag.of[0] != '\0';
        if (status != MESHSYNC_OK || tag.of[0] == '\0') {
            break;
        }
        status = msy_tag_find(txn, space, msy_key_name(revision->tag), &tag);
    }
    return status;
}

static meshsync_status revision_of_tag(meshsync_space *space, const char *name,
                                       struct msy_revision *revision, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_node_begin_read(space->node, &txn, error) : status;
    if (status == MESHSYNC_OK) {
        status = revision_follow(txn, msy_space_in(txn, space->number), name, revision, error);
        msy_node_end_read(txn);
    }
    return status;
}

meshsync_status msy_revision_find(meshsync_space *space, const char *name, bool is_pushed,
                                  struct msy_revision *revision, meshsync_error *error)
{
    struct revision_call *own = NULL;
    memset(revision, 0, sizeof *revision);
    if (msy_check_name(name, "version", NULL) != MESHSYNC_OK) {
        return MESHSYNC_E_NOT_FOUND;
    }
    meshsync_status status = revision_of_tag(space, name, revision, error);
    if (!is_pushed || (status != MESHSYNC_E_NOT_FOUND && strcmp(name, MSY_WC_MAIN) != 0)) {
        return status;
    }
    status = revision_call_new(space, &own, error);
    if (own == NULL) {
        return status;
    }
    status = msy_wc_version_resolve(&own->call, name, &own->version);
    if (status == MESHSYNC_OK) {
        status = revision_of_tag(space, own->version.ref.name, revision, error);
        revision->moves = strcmp(name, MSY_WC_MAIN) == 0;
    }
    msy_free(own->call.alloc, own, sizeof *own);
    return status;
}

meshsync_status msy_revision_next_collection(meshsync_space *space,
                                             char name[MESHSYNC_NAME_BYTES_MAX + 1],
                                             meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_schema schema;
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_node_begin_read(space->node, &txn, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_schema_next(txn, msy_space_in(txn, space->number), msy_key_name(name), &schema);
    if (status == MESHSYNC_OK) {
        memcpy(name, schema.name, sizeof schema.name);
    }
    msy_node_end_read(txn);
    return status;
}
