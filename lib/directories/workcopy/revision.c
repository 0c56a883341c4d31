/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the tag for which the name of a version stands, and since when it does. */
#include "workcopy/revision.h"

#include "api/check_arguments.h"
#include "node/files_hooks.h"
#include "state/state.h"
#include "workcopy/erased_tag.h"
#include "workcopy/versions.h"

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
        memcpy(revision->stored, tag.of[0] != '\0' ? tag.of : tag.name, sizeof revision->stored);
        revision->moves = revision->moves || tag.of[0] != '\0';
        if (status != MESHSYNC_OK || tag.of[0] == '\0') {
            break;
        }
        status = msy_tag_find(txn, space, msy_key_name(revision->stored), &tag);
    }
    return status;
}

/* Gets the short name of a stored tag, or returns E_NOT_FOUND if it is not the path's. */
static meshsync_status revision_shorten(const struct msy_data_set *set, const char *stored,
                                        char name[MSY_WC_NAME_BYTES], meshsync_error *error)
{
    const char *own = msy_wc_unqualify(set->collection, stored);
    struct msy_wc_call *call = NULL;
    struct msy_wc_tag tag;
    meshsync_status status = own != NULL ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
    if (own == stored && set->collection[0] != '\0') {
        status = msy_data_set_call_new(set, &call, error);
        status = call != NULL ? msy_wc_tag_get(call, stored, MSY_WC_EXACT, &tag) : status;
        msy_data_set_call_free(call);
    }
    if (own != NULL && status == MESHSYNC_OK) {
        memmove(name, own, strlen(own) + 1);
    }
    return status;
}

/* Leaves revision->hlc and `moves` if they say more than this name does. */
static meshsync_status revision_of_tag(const struct msy_data_set *set, const char *name,
                                       struct msy_revision *revision, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_space *space = NULL;
    char stored[MSY_WC_NAME_BYTES];
    if (msy_check_name(name, "version", NULL) != MESHSYNC_OK ||
        !msy_wc_qualify(set->collection, name, stored)) {
        return MESHSYNC_E_NOT_FOUND;
    }
    meshsync_status status = msy_check_space(set->space, &space, error);
    status = status == MESHSYNC_OK ? msy_node_begin_read(space->node, &txn, error) : status;
    if (status == MESHSYNC_OK) {
        status = revision_follow(txn, msy_space_in(txn, space->number), stored, revision, error);
        msy_node_end_read(txn);
    }
    return status == MESHSYNC_OK ? revision_shorten(set, revision->stored, revision->tag, error)
                                 : status;
}

meshsync_status msy_revision_find_tag(const struct msy_data_set *set, const char *name,
                                      struct msy_revision *revision, meshsync_error *error)
{
    memset(revision, 0, sizeof *revision);
    return revision_of_tag(set, name, revision, error);
}

meshsync_status msy_revision_find(const struct msy_data_set *set, const char *name,
                                  struct msy_revision *revision, meshsync_error *error)
{
    struct msy_wc_call *call = NULL;
    struct msy_wc_version version;
    meshsync_status status = msy_revision_find_tag(set, name, revision, error);
    if (!set->is_pushed || (status != MESHSYNC_E_NOT_FOUND && strcmp(name, MSY_WC_MAIN) != 0)) {
        return status;
    }
    status = msy_data_set_call_new(set, &call, error);
    if (call != NULL && (status = msy_wc_version_resolve(call, name, &version)) == MESHSYNC_OK) {
        status = revision_of_tag(set, version.ref.name, revision, error);
        revision->moves = strcmp(name, MSY_WC_MAIN) == 0;
    }
    msy_data_set_call_free(call);
    return status;
}

meshsync_status msy_revision_translate(const struct msy_data_set *set, const char **name,
                                       struct msy_revision *revision, meshsync_error *error)
{
    const char *own = msy_wc_unqualify(set->collection, *name);
    const struct msy_data_set whole = {.space = set->space};
    char shown[MSY_WC_SHOWN_BYTES];
    meshsync_status status = msy_revision_find(set, *name, revision, error);
    if (status == MESHSYNC_E_NOT_FOUND && own != NULL && own != *name) {
        status = msy_revision_find(set, own, revision, error);
    }
    if (status != MESHSYNC_E_NOT_FOUND) {
        *name = status == MESHSYNC_OK ? revision->stored : *name;
        return status;
    }
    return msy_revision_find_tag(&whole, *name, revision, error) == MESHSYNC_E_NOT_FOUND
               ? MESHSYNC_OK
               : msy_fail(error, status, "\"%s\" is no version of %s; its log lists the versions",
                          msy_wc_show(*name, shown), set->collection);
}

meshsync_status msy_revision_next(const struct msy_data_set *set, meshsync_tag *tag,
                                  meshsync_error *error)
{
    char after[MSY_WC_NAME_BYTES] = "";
    meshsync_status status = MESHSYNC_E_NOT_FOUND;
    if (tag->name[0] != '\0') {
        (void)msy_wc_qualify(set->collection, tag->name, after); /* It was stored so. */
    }
    while (status == MESHSYNC_E_NOT_FOUND) {
        status = meshsync_tag_next(set->space, after, tag, error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        memcpy(after, tag->name, sizeof after);
        status = revision_shorten(set, after, tag->name, error);
    }
    const char *target = msy_wc_unqualify(set->collection, tag->of);
    if (target != NULL) {
        memmove(tag->of, target, strlen(target) + 1);
    }
    return status;
}

/* A tag's digest covers the whole space, so an erasure in another path would spoil it. */
meshsync_status msy_revision_verify(const struct msy_data_set *set,
                                    const struct msy_revision *revision, bool *is_intact,
                                    meshsync_error *error)
{
    struct msy_wc_call *call = NULL;
    struct msy_wc_version version;
    struct msy_wc_listing files = {0};
    if (set->collection[0] == '\0') {
        return msy_erased_tag_verify(set->space, revision->stored, is_intact, error);
    }
    meshsync_status status = msy_data_set_call_new(set, &call, error);
    if (call != NULL &&
        (status = msy_wc_version_resolve(call, revision->tag, &version)) == MESHSYNC_OK) {
        status = msy_wc_version_files(call, &version, &files, is_intact);
        msy_wc_listing_fini(&files);
    }
    msy_data_set_call_free(call);
    return status;
}

meshsync_status msy_revision_check(const struct msy_data_set *set, const char *stored,
                                   meshsync_tag_report *report, meshsync_error *error)
{
    const char *name = msy_wc_unqualify(set->collection, stored);
    struct msy_revision revision;
    meshsync_space *space = NULL;
    meshsync_error ignored;
    bool is_intact = false;
    meshsync_status status = meshsync_tag_check(set->space, stored, report, error);
    if (status != MESHSYNC_E_CONFLICT || set->collection[0] == '\0' || name == NULL ||
        msy_revision_find_tag(set, name, &revision, &ignored) != MESHSYNC_OK ||
        msy_revision_verify(set, &revision, &is_intact, &ignored) != MESHSYNC_OK || !is_intact) {
        return status;
    }
    memcpy(report->digest, report->expected, sizeof report->digest);
    status = msy_check_space(set->space, &space, error);
    return status == MESHSYNC_OK
               ? msy_files_hooks.check_tag(space, stored, &report->files_missing, error)
               : status;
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
