/* SPDX-License-Identifier: Apache-2.0 */
/* Implements meshsync_branch_create(), which copies a collection between two tags. */
#include <string.h>

#include "base/internal_collections.h"
#include "ml/branch/batch.h"
#include "ml/branch/definition.h"
#include "ml/branch/registry.h"
#include "ml/common/tags.h"

struct copy {
    struct msy_branch_call call;
    struct msy_branch_tags tags;
    struct msy_side source, branch;
    struct msy_branch_batch batch;
    bool has_items; /* True if the branch's collection had data before the call. */
};

/* ---- Checks before the first write ---- */

static meshsync_status copy_check_names(struct copy *copy, const char *source, const char *name)
{
    const struct msy_branch_tags *tags = &copy->tags;
    meshsync_error *error = copy->call.error;
    if (strlen(name) > MESHSYNC_BRANCH_NAME_BYTES_MAX || strcmp(source, name) == 0) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "a branch needs a name of its own, of at most %d bytes",
                        MESHSYNC_BRANCH_NAME_BYTES_MAX);
    }
    if (msy_collection_is_reserved(source) || msy_collection_is_reserved(name)) {
        return msy_fail(
            error, MESHSYNC_E_INVALID,
            "names that begin with \"meshsync.\" belong to the library: choose another");
    }
    if (tags->taken) {
        return msy_fail(
            error, MESHSYNC_E_EXISTS,
            "a branch needs the tags \"%s\" and \"%s\", and one exists: choose another name",
            tags->base, tags->part);
    }
    if (tags->has_part ? strcmp(tags->source, source) != 0 : tags->has_base) {
        return msy_fail(error, MESHSYNC_E_EXISTS,
                        "\"%s\" is already a branch of \"%s\": delete it, or choose another name",
                        name, tags->source);
    }
    return msy_branch_may_tag(&copy->call, MESHSYNC_ACTION_WRITE);
}

static meshsync_status copy_check_item(void *side, const struct msy_side_item *item)
{
    return msy_side_check(side, item);
}

static meshsync_status copy_check_source(struct msy_side *source)
{
    const struct msy_branch_call *call = source->call;
    meshsync_collection_info info = {.size = sizeof info};
    if (source->type == MESHSYNC_COUNTER) {
        return msy_fail(call->error, MESHSYNC_E_TYPE,
                        "\"%s\" has counters: only tables, maps, sets and files can be branched",
                        source->name);
    }
    /* In the usual case no item can fail the check, which saves a pass. */
    const bool plain =
        meshsync_collection_find(call->space, source->name, &info, NULL) == MESHSYNC_OK &&
        source->type != MESHSYNC_MAP && info.view != MESHSYNC_VIEW_CUSTOM && info.clash == 0;
    return plain ? MESHSYNC_OK : msy_side_walk(source, NULL, copy_check_item, source);
}

static meshsync_status copy_check_copied(void *user, const struct msy_side_item *item)
{
    struct copy *copy = user;
    struct msy_side_digest ours = {0, 0}, theirs = {0, 0};
    struct msy_side_item original;
    copy->has_items = true;
    meshsync_status status = msy_side_get(&copy->source, item->path, &original);
    status =
        status == MESHSYNC_OK ? msy_side_digest(&copy->source, &original, true, &theirs) : status;
    status = status == MESHSYNC_OK ? msy_side_digest(&copy->source, item, false, &ours) : status;
    return status == MESHSYNC_OK && !msy_side_same(&ours, &theirs) ? MESHSYNC_E_EXISTS : status;
}

/* An existing collection may hold only what an interrupted copy would have written. */
static meshsync_status copy_check_branch(struct copy *copy, const char *name)
{
    meshsync_status status = msy_side_open(&copy->branch, &copy->call, name, NULL);
    const bool missing = status == MESHSYNC_E_NOT_FOUND;
    status =
        status == MESHSYNC_OK ? msy_definition_combine(&copy->source, NULL, &copy->branch) : status;
    status = status == MESHSYNC_OK ? msy_side_walk(&copy->branch, NULL, copy_check_copied, copy)
                                   : status;
    msy_side_close(&copy->branch);
    if (status == MESHSYNC_E_EXISTS || status == MESHSYNC_E_TYPE) {
        return msy_fail(
            copy->call.error, MESHSYNC_E_EXISTS,
            "\"%s\" exists with other data or types than \"%s\": %s, or choose another name", name,
            copy->source.name, copy->tags.has_part ? "delete the branch" : "drop that collection");
    }
    return missing ? MESHSYNC_OK : status;
}

/* ---- Copying ---- */

/* Returns true for a msgpack array that does not begin with the id of a layout. */
static bool copy_is_positional(const meshsync_value *value)
{
    const uint8_t *data = value->bytes.data;
    return value->type == MESHSYNC_VALUE_MSGPACK && value->bytes.len >= 2 &&
           ((data[0] & 0xf0) == 0x90 || data[0] == 0xdc) && !(data[0] == 0x92 && data[1] == 0xcf);
}

/* A row of release 0.2 depends on the history of its table's schema, so it is encoded again. */
static meshsync_status copy_old_row(struct copy *copy, const struct msy_side_item *item, bool *done)
{
    meshsync_table_row row;
    meshsync_status status = msy_side_row(&copy->source, item, true, &row);
    *done = row.is_row != 0;
    if (!*done) {
        return status;
    }
    const meshsync_table_write write = {.size = sizeof write,
                                        .key = item->path->parts[0],
                                        .cells = row.cells,
                                        .cells_count = row.cells_count};
    status = msy_branch_batch_prepare(&copy->batch, item);
    return status == MESHSYNC_OK
               ? meshsync_table_put(copy->branch.table, copy->batch.txn, &write, copy->call.error)
               : status;
}

static meshsync_status copy_item(void *user, const struct msy_side_item *item)
{
    struct copy *copy = user;
    struct msy_side_item own = {.entry.kind = MSY_SIDE_ABSENT};
    const bool nested = copy->source.type == MESHSYNC_MAP;
    meshsync_status status = msy_side_check(&copy->source, item);
    status = status == MESHSYNC_OK ? msy_branch_batch_between(&copy->batch) : status;
    if (status == MESHSYNC_OK && (copy->has_items || nested)) {
        status = msy_side_get(&copy->branch, item->path, &own);
    }
    bool done = own.entry.kind != MSY_SIDE_ABSENT;
    if (status == MESHSYNC_OK && !done && !nested && copy_is_positional(&item->entry.value)) {
        status = copy_old_row(copy, item, &done);
    }
    /* With a context, a field does not displace a concurrent value of its parent. */
    const meshsync_condition seen = {.context = own.entry.context, .kind = MESHSYNC_WITH_CONTEXT};
    return status == MESHSYNC_OK && !done
               ? msy_branch_batch_put(&copy->batch, item, nested ? &seen : NULL)
               : status;
}

/* A merge takes all that NAME.base holds for the source's data, and the copy may have replaced a
 * write. So a branch that anything else has written to since NAME.part stays unfinished. */
static meshsync_status copy_check_undisturbed(struct copy *copy, const char *name)
{
    const struct msy_branch_call *call = &copy->call;
    bool disturbed = false;
    meshsync_status status = msy_branch_find_early_write(call, name, &copy->tags, &disturbed);
    if (status != MESHSYNC_OK || !disturbed) {
        return status;
    }
    status = meshsync_tag_delete(call->space, copy->tags.base, NULL, call->error);
    return status == MESHSYNC_OK
               ? msy_fail(call->error, MESHSYNC_E_EXISTS,
                          "\"%s\" was written to before its creation had finished: save those "
                          "writes, delete the branch, and create it again",
                          name)
               : status;
}

static meshsync_status copy_run(struct copy *copy, const char *source, const char *name,
                                const char *version)
{
    struct msy_branch_call *call = &copy->call;
    const struct msy_branch_tags *tags = &copy->tags;
    const char *fixed = version != NULL ? version : tags->part;
    meshsync_status status =
        msy_side_open(&copy->source, call, source, tags->has_part ? fixed : version);
    status = status == MESHSYNC_OK ? copy_check_source(&copy->source) : status;
    status = status == MESHSYNC_OK ? copy_check_branch(copy, name) : status;
    if (status == MESHSYNC_OK && !tags->has_part) {
        msy_side_close(&copy->source);
        status = msy_branch_tag_create(call, tags->part, source);
        status = status == MESHSYNC_OK ? msy_side_open(&copy->source, call, source, fixed) : status;
    }
    status = status == MESHSYNC_OK ? msy_definition_copy(&copy->source, name) : status;
    status = status == MESHSYNC_OK ? msy_side_open(&copy->branch, call, name, NULL) : status;
    status =
        status == MESHSYNC_OK ? msy_definition_combine(&copy->source, NULL, &copy->branch) : status;
    status = status == MESHSYNC_OK ? msy_branch_batch_start(&copy->batch) : status;
    if (status == MESHSYNC_OK) { /* An empty copy needs a mark too. */
        const meshsync_path none = {NULL, 0};
        status = msy_branch_batch_prepare(&copy->batch, &(struct msy_side_item){.path = &none});
    }
    status = status == MESHSYNC_OK ? msy_side_walk(&copy->source, NULL, copy_item, copy) : status;
    status = status == MESHSYNC_OK ? msy_branch_batch_flush(&copy->batch) : status;
    return status == MESHSYNC_OK ? msy_branch_tag_create(call, tags->base, source) : status;
}

meshsync_status meshsync_branch_create(meshsync_space *space, const char *source, const char *name,
                                       const meshsync_branch_options *options,
                                       meshsync_error *error)
{
    meshsync_branch_options given = {.size = sizeof given};
    meshsync_status status =
        options != NULL ? msy_check_read_sized(options, &given, sizeof given, "options", error)
                        : MESHSYNC_OK;
    struct copy copy = {
        .call = {.space = space, .error = error, .interrupt = given.interrupt, .user = given.user}};
    copy.batch = (struct msy_branch_batch){.call = &copy.call,
                                           .name = name,
                                           .job = "branch",
                                           .source = source,
                                           .source_version = given.version,
                                           .marks = true,
                                           .rules = MESHSYNC_RULES_IGNORE};
    status = status == MESHSYNC_OK ? msy_ml_check_name(source, "source", error) : status;
    status = status == MESHSYNC_OK ? msy_branch_tags_read(&copy.call, name, &copy.tags) : status;
    status = status == MESHSYNC_OK ? copy_check_names(&copy, source, name) : status;
    if (status == MESHSYNC_OK && !copy.tags.has_base) {
        status = copy_run(&copy, source, name, given.version);
    }
    status = status == MESHSYNC_OK ? copy_check_undisturbed(&copy, name) : status;
    msy_branch_batch_abort(&copy.batch);
    msy_side_close(&copy.branch);
    msy_side_close(&copy.source);
    return status == MESHSYNC_OK ? meshsync_tag_delete(space, copy.tags.part, NULL, error) : status;
}
