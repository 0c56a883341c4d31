/* SPDX-License-Identifier: Apache-2.0 */
/* Finds and lists branches by their tags. */
#include "ml/branch/registry.h"

#include <stdio.h>
#include <string.h>

#include "base/branch_records.h"
#include "ml/common/tags.h"

#define NOTE "branch of "
/* Tags can be made by hand, so a chain of sources may be a cycle. */
enum { SUFFIX_BYTES = 5, ANCESTORS_MAX = 1000 };

static meshsync_status registry_read(const struct msy_branch_call *call, const char *name,
                                     struct msy_branch_tags *tags, bool *has)
{
    meshsync_tag tag;
    const meshsync_status status = msy_ml_tag_find(call->space, name, &tag, call->error);
    const char *source = tag.note + strlen(NOTE);
    *has = status == MESHSYNC_OK && strncmp(tag.note, NOTE, strlen(NOTE)) == 0 &&
           msy_ml_check_name(source, "source", NULL) == MESHSYNC_OK &&
           !msy_collection_is_reserved(source);
    if (*has) {
        memcpy(tags->source, source, strlen(source) + 1);
        tags->hlc = tag.hlc;
    }
    tags->taken = tags->taken || (status == MESHSYNC_OK && !*has);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_branch_tags_read(const struct msy_branch_call *call, const char *name,
                                     struct msy_branch_tags *tags)
{
    meshsync_status status = msy_ml_check_name(name, "branch", call->error);
    *tags = (struct msy_branch_tags){.has_base = false};
    if (status != MESHSYNC_OK || strlen(name) > MESHSYNC_BRANCH_NAME_BYTES_MAX ||
        msy_collection_is_reserved(name)) {
        return status;
    }
    (void)snprintf(tags->base, sizeof tags->base, "%.59s.base", name);
    (void)snprintf(tags->part, sizeof tags->part, "%.59s.part", name);
    status = registry_read(call, tags->part, tags, &tags->has_part);
    return status == MESHSYNC_OK ? registry_read(call, tags->base, tags, &tags->has_base) : status;
}

meshsync_status msy_branch_tags_find(const struct msy_branch_call *call, const char *name,
                                     struct msy_branch_tags *tags)
{
    const meshsync_status status = msy_branch_tags_read(call, name, tags);
    return status == MESHSYNC_OK && !tags->has_base && !tags->has_part
               ? msy_fail(call->error, MESHSYNC_E_NOT_FOUND,
                          "\"%s\" is not a branch on this node: give the name of the copy", name)
               : status;
}

meshsync_status msy_branch_tag_create(const struct msy_branch_call *call, const char *tag,
                                      const char *source)
{
    char note[sizeof NOTE + MESHSYNC_NAME_BYTES_MAX];
    (void)snprintf(note, sizeof note, NOTE "%s", source);
    /* A merge compares only references, so no file of the space may prevent a branch. */
    meshsync_tag_result result = {.size = sizeof result};
    return meshsync_tag_create_anyway(call->space, tag, NULL, note, &result, call->error);
}

meshsync_status msy_branch_may_tag(const struct msy_branch_call *call, uint64_t rights)
{
    uint64_t has = 0;
    const meshsync_status status = msy_ml_rights(call->space, NULL, &has, call->error);
    return status == MESHSYNC_OK && ((rights | MESHSYNC_ACTION_TAG) & ~has) != 0
               ? msy_fail(call->error, MESHSYNC_E_REFUSED,
                          "creating or deleting a branch needs the rights to write and to tag: ask "
                          "an administrator for the role \"member\"")
               : status;
}

/* ---- The history of a branch ---- */

static bool registry_wrote(const meshsync_history_change *change, const char *name)
{
    for (size_t i = 0; i < change->collections_count && change->excluded == 0; i++) {
        if (strcmp(change->collections[i], name) == 0) {
            return true;
        }
    }
    return false;
}

meshsync_status msy_branch_find_early_write(const struct msy_branch_call *call, const char *name,
                                            const struct msy_branch_tags *tags, bool *found)
{
    meshsync_version_position part = {.size = sizeof part}, base = {.size = sizeof base};
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    meshsync_error *error = call->error;
    meshsync_status status =
        meshsync_version_locate(call->space, tags->part, NULL, 0, &part, error);
    status = status == MESHSYNC_OK
                 ? meshsync_version_locate(call->space, tags->base, NULL, 0, &base, error)
                 : status;
    status = status == MESHSYNC_OK ? meshsync_history_open(call->space, NULL, NULL, &history, error)
                                   : status;
    *found = false;
    while (status == MESHSYNC_OK && !*found &&
           (status = meshsync_history_next(history, &change, error)) == MESHSYNC_OK &&
           change.lsn > part.named) {
        const char *job = change.lineage->job;
        *found = change.lsn <= base.named && registry_wrote(&change, name) &&
                 (job == NULL || strcmp(job, "branch") != 0);
    }
    meshsync_history_close(history);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static bool registry_is_merge_of(const meshsync_lineage *lineage, const char *name)
{
    const char *slash = lineage->inputs_count == 1 ? strchr(lineage->inputs[0], '/') : NULL;
    return slash != NULL && strcmp(slash + 1, name) == 0 && lineage->job != NULL &&
           strcmp(lineage->job, "merge") == 0;
}

const char *msy_branch_undo_note(const meshsync_history_change *change)
{
    for (size_t i = 0; i < change->lineage->notes_count; i++) {
        if (strcmp(change->lineage->notes[i].name, "undo") == 0) {
            return change->lineage->notes[i].text;
        }
    }
    return NULL;
}

meshsync_status msy_branch_old_merge(const struct msy_branch_call *call, const char *name,
                                     const struct msy_branch_tags *tags, struct msy_branch_old *old)
{
    meshsync_version_position base = {.size = sizeof base};
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    meshsync_status status =
        meshsync_version_locate(call->space, tags->base, NULL, 0, &base, call->error);
    status = status == MESHSYNC_OK
                 ? meshsync_history_open(call->space, NULL, NULL, &history, call->error)
                 : status;
    old->changes = base.old_changes;
    while (status == MESHSYNC_OK) {
        status = meshsync_history_next(history, &change, call->error);
        if (status != MESHSYNC_OK || change.lsn <= base.named) {
            break;
        }
        if (!registry_wrote(&change, tags->source) || registry_wrote(&change, MSY_BRANCHES)) {
            continue;
        }
        if (msy_branch_undo_note(&change) != NULL && registry_wrote(&change, name)) {
            break; /* Both sides went back, perhaps to before the merge. */
        }
        if (registry_is_merge_of(change.lineage, name) &&
            (status = msy_ml_reserve(&old->merges, &old->capacity, old->count + 1,
                                     sizeof *old->merges, call->error)) == MESHSYNC_OK) {
            old->last = old->count == 0 ? change : old->last;
            old->merges[old->count++] = change.lsn;
        }
    }
    meshsync_history_close(history);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* ---- Listing ---- */

/* Gets the collection at the start of a chain of branches. */
static meshsync_status registry_origin(const struct msy_branch_call *call, const char *name,
                                       char origin[MESHSYNC_NAME_BYTES_MAX + 1])
{
    struct msy_branch_tags tags = {.has_base = true};
    meshsync_status status = msy_ml_check_name(name, "collection", call->error);
    for (int i = 0; i < ANCESTORS_MAX && status == MESHSYNC_OK && (tags.has_base || tags.has_part);
         i++) {
        (void)snprintf(origin, MESHSYNC_NAME_BYTES_MAX + 1, "%s", i == 0 ? name : tags.source);
        status = msy_branch_tags_read(call, origin, &tags);
    }
    return status;
}

static meshsync_status registry_next(const struct msy_branch_call *call, meshsync_branch *branch)
{
    meshsync_tag tag = {.size = sizeof tag};
    if (branch->name[0] != '\0') {
        (void)snprintf(tag.name, sizeof tag.name, "%.59s%s", branch->name,
                       branch->complete != 0 ? ".base" : ".part");
    }
    for (;;) {
        struct msy_branch_tags tags = {.has_base = false};
        meshsync_status status = meshsync_tag_next(call->space, tag.name, &tag, call->error);
        const int len = (int)strlen(tag.name) - SUFFIX_BYTES;
        if (status == MESHSYNC_OK && len > 0 && tag.name[len] == '.') {
            (void)snprintf(branch->name, sizeof branch->name, "%.*s", len, tag.name);
            status = msy_branch_tags_read(call, branch->name, &tags);
        }
        if (status != MESHSYNC_OK ||
            ((tags.has_base || tags.has_part) &&
             strcmp(tag.name, tags.has_base ? tags.base : tags.part) == 0)) {
            branch->complete = tags.has_base;
            memcpy(branch->source, tags.source, sizeof branch->source);
            return status;
        }
    }
}

meshsync_status meshsync_branch_next(meshsync_space *space, const char *related,
                                     meshsync_branch *branch, meshsync_error *error)
{
    const struct msy_branch_call call = {.space = space, .error = error};
    char wanted[MESHSYNC_NAME_BYTES_MAX + 1] = "", origin[MESHSYNC_NAME_BYTES_MAX + 1] = "";
    meshsync_branch found = {.size = sizeof found};
    meshsync_status status =
        branch == NULL ? msy_fail(error, MESHSYNC_E_INVALID, "branch is NULL")
                       : msy_check_read_sized(branch, &found, sizeof found, "branch", error);
    if (status == MESHSYNC_OK && related != NULL) {
        status = registry_origin(&call, related, wanted);
    }
    do {
        status = status == MESHSYNC_OK ? registry_next(&call, &found) : status;
        if (status == MESHSYNC_OK && related != NULL) {
            status = registry_origin(&call, found.source, origin);
        }
    } while (status == MESHSYNC_OK && strcmp(origin, wanted) != 0);
    return status == MESHSYNC_OK
               ? msy_check_write_sized(branch, &found, sizeof found, "branch", error)
               : status;
}
