/* SPDX-License-Identifier: Apache-2.0 */
/* Copies, merges and deletes the definitions of collections. See definition.h. */
#include "ml/branch/definition.h"

#include <stdlib.h>
#include <string.h>

#include "base/internal_collections.h"

static meshsync_status definition_optional(meshsync_status status)
{
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* In a strict space, only administrators set policies. Others get a branch without one. */
static meshsync_status definition_policy(const struct msy_branch_call *call, const char *name,
                                         const meshsync_policy *policy)
{
    const meshsync_status status =
        meshsync_collection_set_policy(call->space, name, policy, call->error);
    return status == MESHSYNC_E_REFUSED ? MESHSYNC_OK : definition_optional(status);
}

/* Copies the value that a system collection has under the source's name. */
static meshsync_status definition_record(struct msy_side *source, const char *system,
                                         const char *name)
{
    const struct msy_branch_call *call = source->call;
    const meshsync_bytes key = meshsync_bytes_of(source->name);
    meshsync_entry entry;
    const meshsync_status status =
        meshsync_get(source->snapshot, system, &(meshsync_path){&key, 1}, &entry, call->error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return definition_optional(
            meshsync_delete(call->space, system, meshsync_bytes_of(name), NULL, call->error));
    }
    return status == MESHSYNC_OK ? meshsync_put(call->space, system, meshsync_bytes_of(name),
                                                &entry.value, NULL, call->error)
                                 : status;
}

/* ROW values refer to fields by position, so one list of fields must begin with the other. */
static meshsync_status definition_fields(const struct msy_side *from, const char *name, bool writes)
{
    const struct msy_branch_call *call = from->call;
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_status status = meshsync_collection_find(call->space, from->name, &info, call->error);
    if (status != MESHSYNC_OK || info.fields == 0) {
        return definition_optional(status);
    }
    meshsync_field *fields = calloc(info.fields, sizeof *fields);
    bool adds = false;
    status = fields != NULL ? MESHSYNC_OK : msy_ml_no_memory(call->error);
    for (uint32_t i = 0; i < info.fields && status == MESHSYNC_OK; i++) {
        meshsync_field own = {.size = sizeof own};
        fields[i].size = sizeof *fields;
        status = meshsync_collection_field_at(call->space, from->name, i, &fields[i], call->error);
        status = status == MESHSYNC_OK
                     ? meshsync_collection_field_at(call->space, name, i, &own, call->error)
                     : status;
        if (status == MESHSYNC_OK &&
            (strcmp(own.name, fields[i].name) != 0 || strcmp(own.type, fields[i].type) != 0)) {
            status = msy_fail(call->error, MESHSYNC_E_TYPE,
                              "field %u differs between \"%s\" and \"%s\": create a new branch",
                              i + 1, from->name, name);
        }
        adds = status == MESHSYNC_E_END;
        status = adds ? MESHSYNC_OK : status;
    }
    if (status == MESHSYNC_OK && adds && writes) {
        status =
            meshsync_collection_set_fields(call->space, name, fields, info.fields, call->error);
    }
    free(fields);
    return status;
}

meshsync_status msy_definition_copy(struct msy_side *source, const char *name)
{
    meshsync_space *space = source->call->space;
    meshsync_error *error = source->call->error;
    meshsync_collection_info info = {.size = sizeof info, .view = MESHSYNC_VIEW_LWW};
    meshsync_policy policy = {.size = sizeof policy};
    meshsync_status status = meshsync_collection_find(space, source->name, &info, error);
    status = status == MESHSYNC_OK
                 ? meshsync_collection_get_policy(space, source->name, &policy, error)
                 : definition_optional(status);
    if (status == MESHSYNC_OK) {
        status = meshsync_collection_create(
            space, name, (meshsync_collection_type)source->type, (meshsync_view)info.view,
            info.view == MESHSYNC_VIEW_CUSTOM ? info.merge_name : NULL, info.merge_version, error);
    }
    /* A copy is never more urgent than other data, but may be as large as its source. */
    if (status == MESHSYNC_OK && info.priority == MESHSYNC_PRIORITY_BULK) {
        status = meshsync_collection_set_priority(space, name, MESHSYNC_PRIORITY_BULK, error);
    }
    status = status == MESHSYNC_OK ? definition_policy(source->call, name, &policy) : status;
    status =
        status == MESHSYNC_OK ? definition_record(source, MESHSYNC_RULES_COLLECTION, name) : status;
    status =
        status == MESHSYNC_OK ? definition_record(source, MSY_OLD_SCHEMAS_TABLE, name) : status;
    status = status == MESHSYNC_OK ? definition_fields(source, name, true) : status;
    return status == MESHSYNC_OK && source->has_columns
               ? meshsync_table_copy_columns(source->table, source->snapshot, name, error)
               : status;
}

meshsync_status msy_definition_drop(const struct msy_branch_call *call, const char *name)
{
    const meshsync_drop_options options = {.size = sizeof options, .mass = 1};
    meshsync_status status =
        definition_policy(call, name, &(meshsync_policy){.size = sizeof(meshsync_policy)});
    if (status == MESHSYNC_OK) {
        status = definition_optional(
            meshsync_table_drop(call->space, name, &options, NULL, call->error));
    }
    if (status == MESHSYNC_OK) {
        status = definition_optional(
            meshsync_delete(call->space, MSY_BRANCHES, meshsync_bytes_of(name), NULL, call->error));
    }
    return status == MESHSYNC_OK
               ? definition_optional(meshsync_delete(call->space, MESHSYNC_RULES_COLLECTION,
                                                     meshsync_bytes_of(name), NULL, call->error))
               : status;
}

/* ---- Columns ---- */

static size_t columns_named(const meshsync_column *columns, size_t count, const char *name)
{
    size_t found = 0;
    for (size_t i = 0; i < count; i++) {
        found += strcmp(columns[i].name, name) == 0;
    }
    return found;
}

/* Reopens the target's table, declaring the columns of `from` that have one settled type. */
static meshsync_status columns_declare(struct msy_side *from, struct msy_side *target, bool writes)
{
    meshsync_error *error = from->call->error;
    meshsync_table_info info = {.size = sizeof info};
    meshsync_table *table = NULL;
    meshsync_status status = meshsync_table_get_info(from->table, from->snapshot, &info, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_column *columns = calloc(info.columns_count + 1, sizeof *columns);
    meshsync_table_options options = {.size = sizeof options,
                                      .columns = columns,
                                      .key = info.key,
                                      .key_count = info.key_count,
                                      .create = writes,
                                      .widen = 1,
                                      .naming = MESHSYNC_NAMING_STORED};
    if (columns == NULL) {
        return msy_ml_no_memory(error);
    }
    for (size_t i = 0; i < info.columns_count - info.untyped_count; i++) {
        const char *name = info.columns[i].name;
        if ((info.key_count > 0 || strcmp(name, "key") != 0) &&
            columns_named(info.tentative, info.tentative_count, name) == 0 &&
            (info.clashes == 0 || columns_named(info.columns, info.columns_count, name) == 1)) {
            columns[options.columns_count++] = info.columns[i];
        }
    }
    status = meshsync_table_open(from->call->space, target->name, &options, &table, error);
    free(columns);
    if (status == MESHSYNC_OK) {
        meshsync_table_close(target->table);
        target->table = table;
        target->has_columns = true;
    }
    return status;
}

/* Returns true if `to` has text in some place where `from` has not. */
static bool columns_gain_text(const meshsync_type *from, const meshsync_type *to)
{
    const meshsync_column *own = NULL, *more = NULL;
    const size_t owned = meshsync_type_members(from, &own),
                 count = meshsync_type_members(to, &more);
    bool gains = to->kind == MESHSYNC_KIND_STR && from->kind != MESHSYNC_KIND_STR;
    for (size_t i = 0; i < owned * count && !gains; i++) {
        gains = strcmp(own[i / count].name, more[i % count].name) == 0 &&
                columns_gain_text(&own[i / count].type, &more[i % count].type);
    }
    return gains;
}

/* Opens a table that declares the columns in which `wide` has text and `narrow` has numbers: that
 * of `wide` with the numbers, or if `widens` is true, that of `narrow` with the text. *table stays
 * NULL if there are none. */
static meshsync_status columns_open_text(const struct msy_side *narrow, const struct msy_side *wide,
                                         bool widens, meshsync_table **table)
{
    meshsync_error *error = wide->call->error;
    meshsync_table_info a = {.size = sizeof a}, b = {.size = sizeof b};
    if (!narrow->has_columns || !wide->has_columns) {
        return MESHSYNC_OK;
    }
    meshsync_status status = meshsync_table_get_info(narrow->table, narrow->snapshot, &a, error);
    status = status == MESHSYNC_OK ? meshsync_table_get_info(wide->table, wide->snapshot, &b, error)
                                   : status;
    meshsync_column *columns = calloc(a.columns_count + 1, sizeof *columns);
    meshsync_table_options options = {.size = sizeof options,
                                      .columns = columns,
                                      .widen = widens,
                                      .naming = MESHSYNC_NAMING_STORED};
    if (columns == NULL) {
        return msy_ml_no_memory(error);
    }
    for (size_t i = 0; i < a.columns_count - a.untyped_count; i++) {
        const meshsync_column *own = &a.columns[i];
        for (size_t k = 0; k < b.columns_count - b.untyped_count; k++) {
            if (strcmp(own->name, b.columns[k].name) == 0 &&
                columns_gain_text(&own->type, &b.columns[k].type) &&
                columns_named(a.tentative, a.tentative_count, own->name) == 0 &&
                columns_named(a.columns, a.columns_count, own->name) == 1 &&
                columns_named(b.columns, b.columns_count, own->name) == 1) {
                columns[options.columns_count++] = widens ? b.columns[k] : *own;
            }
        }
    }
    if (status == MESHSYNC_OK && options.columns_count > 0) {
        status = meshsync_table_open(wide->call->space, (widens ? narrow : wide)->name, &options,
                                     table, error);
    }
    free(columns);
    return status;
}

/* Lets a side read as text the numbers that the target has as text, so that their hashes agree. If
 * it cannot, its cells only count as changed. */
static meshsync_status columns_follow_text(struct msy_side *side, const struct msy_side *target)
{
    meshsync_table *table = NULL;
    const meshsync_status status = columns_open_text(side, target, true, &table);
    if (table != NULL) {
        meshsync_table_close(side->table);
        side->table = table;
    }
    return status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status;
}

/* The remedy of a failed declaration does not apply to a merge. */
static meshsync_status columns_explain(meshsync_status status, meshsync_error *error)
{
    if (status != MESHSYNC_E_TYPE || error == NULL) {
        return status;
    }
    const meshsync_error cause = *error;
    return msy_fail(error, status,
                    "%.*s; widen the branch's column to match, or create a new branch",
                    (int)strcspn(cause.message, ";"), cause.message);
}

meshsync_status msy_definition_combine(struct msy_side *from, struct msy_side *base,
                                       struct msy_side *target)
{
    meshsync_error *error = from->call->error;
    meshsync_table_info ours = {.size = sizeof ours}, theirs = {.size = sizeof theirs};
    meshsync_status status = definition_fields(from, target->name, false);
    if (status == MESHSYNC_OK && from->table != NULL && target->table != NULL) {
        status = meshsync_table_get_info(from->table, from->snapshot, &ours, error);
        status = status == MESHSYNC_OK
                     ? meshsync_table_get_info(target->table, target->snapshot, &theirs, error)
                     : status;
    }
    if (status == MESHSYNC_OK &&
        (from->type != target->type || theirs.key_count > ours.key_count)) {
        return msy_fail(
            error, MESHSYNC_E_TYPE,
            "\"%s\" has another collection type or key than \"%s\": create a new branch",
            target->name, from->name);
    }
    if (status != MESHSYNC_OK || !from->has_columns) {
        return status;
    }
    /* The target's numbers become text only if the branch was widened from them. */
    meshsync_table *probe = NULL;
    status = columns_open_text(target, from, false, &probe);
    meshsync_table_close(probe);
    if (status == MESHSYNC_E_TYPE && error != NULL) {
        const meshsync_error cause = *error;
        return msy_fail(error, status, "%.*s; give the column one type in both, or rename one",
                        (int)strcspn(cause.message, ";"), cause.message);
    }
    status = status == MESHSYNC_OK ? columns_declare(from, target, false) : status;
    /* The handle now lists the wider type of each column, but reads the declared one. */
    status = status == MESHSYNC_OK ? columns_declare(target, target, false) : status;
    if (status == MESHSYNC_OK && base != NULL) {
        status = columns_follow_text(from, target);
        status = status == MESHSYNC_OK ? columns_follow_text(base, target) : status;
    }
    return columns_explain(status, error);
}

meshsync_status msy_definition_merge(struct msy_side *from, struct msy_side *target)
{
    meshsync_status status = definition_fields(from, target->name, true);
    if (status != MESHSYNC_OK || !from->has_columns) {
        return status;
    }
    status = columns_declare(target, target, true);
    return status == MESHSYNC_OK ? meshsync_table_copy_columns(from->table, from->snapshot,
                                                               target->name, from->call->error)
                                 : status;
}
