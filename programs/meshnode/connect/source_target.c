/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, declares and keeps open the collections that a source writes to. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/internal_collections.h"
#include "connect/source_write.h"

bool source_error(struct source_writer *writer, meshsync_status status, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(writer->error.message, sizeof writer->error.message, format, arguments);
    va_end(arguments);
    writer->error.status = status;
    writer->error.reason = MESHSYNC_REASON_NONE;
    return false;
}

bool source_guard_error(struct source_writer *writer, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(writer->error.message, sizeof writer->error.message, format, arguments);
    va_end(arguments);
    writer->error.status = MESHSYNC_E_REFUSED;
    writer->error.reason = MESHSYNC_REASON_DELETE_GUARD;
    return false;
}

bool source_check_name(struct source_writer *writer, const char *name, size_t len)
{
    if (name == NULL || len == 0 || len > MESHSYNC_NAME_BYTES_MAX || strlen(name) != len) {
        return source_error(writer, MESHSYNC_E_INVALID,
                            "the name of a collection must be text of 1 to %d bytes",
                            MESHSYNC_NAME_BYTES_MAX);
    }
    return !msy_collection_is_reserved(name) ||
           row_fail(&writer->error, name, "is reserved: choose another collection");
}

static void target_close(struct source_target *target)
{
    while (target->columns_count > 0) {
        free(target->columns[--target->columns_count].name);
    }
    free(target->columns);
    target->columns = NULL;
    tables_close(&target->tables);
}

/* This only saves time, so it may run out of memory. */
static void target_note_columns(struct source_target *target, const meshsync_table_info *info)
{
    const size_t count = info->clashes == 0 ? info->columns_count - info->untyped_count : 0;
    target->columns = calloc(count + 1, sizeof *target->columns);
    target->columns_count = target->columns != NULL ? count : 0;
    for (size_t i = 0; i < target->columns_count; i++) {
        const char *name = info->columns[i].name;
        const meshsync_type *type = &info->columns[i].type;
        const bool text = type->kind == MESHSYNC_KIND_STR;
        if (type->lists == 0 && type->dims_count == 0 && strchr(name, '\\') == NULL &&
            (text || (type->kind >= MESHSYNC_KIND_I1 && type->kind <= MESHSYNC_KIND_U8))) {
            target->columns[i] = (struct source_column){strdup(name), strlen(name), text};
        }
    }
}

static void targets_close(struct source_writer *writer)
{
    while (writer->targets_count > 0) {
        struct source_target *target = writer->targets[--writer->targets_count];
        target_close(target);
        free(target);
    }
    json_decref(writer->index);
    writer->index = NULL;
}

void source_writer_fini(struct source_writer *writer)
{
    targets_close(writer);
    claims_fini(&writer->claims);
    free(writer->room);
    free(writer->cells);
}

static struct source_target *target_find(struct source_writer *writer, const char *name)
{
    const json_t *known = json_object_get(writer->index, name);
    if (known != NULL) {
        return writer->targets[json_integer_value(known)];
    }
    if (writer->index == NULL || writer->targets_count == SOURCE_TARGETS_MAX) {
        targets_close(writer);
        writer->index = json_object();
    }
    struct source_target *target = calloc(1, sizeof *target);
    if (target == NULL || !json_put(writer->index, name, json_of_u64(writer->targets_count))) {
        free(target);
        return NULL;
    }
    (void)snprintf(target->name, sizeof target->name, "%s", name);
    target->tables.space = writer->space;
    writer->targets[writer->targets_count++] = target;
    return target;
}

/* Anyone may have dropped the collection or changed its columns since the last transaction. */
static meshsync_status target_refresh(struct source_writer *writer, struct source_target *target,
                                      meshsync_collection_type type)
{
    struct tables *tables = &target->tables;
    meshsync_collection_info found = {.size = sizeof found};
    meshsync_table_info info;
    meshsync_status status =
        meshsync_collection_find(writer->space, target->name, &found, &tables->error);
    if (status == MESHSYNC_E_NOT_FOUND && type == 0) {
        status = MESHSYNC_OK;
    } else if (status == MESHSYNC_E_NOT_FOUND) {
        status = meshsync_collection_ensure(writer->space, target->name, type, MESHSYNC_VIEW_LWW,
                                            NULL, 0, &tables->error);
        writer->created = writer->created || status == MESHSYNC_OK;
        found.type = (int32_t)type;
    }
    if (status != MESHSYNC_OK || (target->table != NULL && target->type == found.type &&
                                  tables_info(tables, target->table, &info) == MESHSYNC_OK &&
                                  info.revision == target->revision)) {
        return status;
    }
    target_close(target);
    target->type = found.type;
    target->table = tables_find(tables, target->name);
    if (target->table == NULL) {
        return tables->error.status;
    }
    status = tables_info(tables, target->table, &info);
    target->revision = info.revision;
    if (status == MESHSYNC_OK) {
        target_note_columns(target, &info);
    }
    return status;
}

bool source_target_open(struct source_writer *writer, const char *name,
                        meshsync_collection_type type)
{
    if (writer->target == NULL || strcmp(writer->target->name, name) != 0) {
        writer->target = target_find(writer, name);
    }
    struct source_target *target = writer->target;
    if (target == NULL) {
        return source_error(writer, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    if (writer->looking) {
        target->round = 0;
        const meshsync_collection_type any = (meshsync_collection_type)0;
        return row_check(&writer->error, target_refresh(writer, target, any),
                         &target->tables.error);
    }
    if (target->table == NULL || target->type == 0 || target->round != writer->round) {
        if (source_is_paused(writer, name)) {
            return source_error(writer, MESHSYNC_E_CANCELLED, "the collection is paused");
        }
        if (!claims_admit(&writer->claims, name, type != 0 ? CLAIMS_WRITE : CLAIMS_DELETE) ||
            !claims_get_limits(&writer->claims, name, &target->limits) ||
            !row_check(&writer->error, target_refresh(writer, target, type),
                       &target->tables.error)) {
            return false;
        }
    }
    writer->collections += target->round != writer->round;
    target->round = writer->round;
    return true;
}

bool source_is_paused(const struct source_writer *writer, const char *name)
{
    return json_object_get(writer->claims.paused, name) != NULL;
}

static enum claims_effect target_effect(const struct source_writer *writer,
                                        const struct source_line *line)
{
    if (line->kind == SOURCE_INCR || line->kind == SOURCE_ADD) {
        return CLAIMS_ADDS;
    }
    if (source_has(line, MEMBER_IF_REFUSED) || writer->from.bytes.data != writer->key.bytes.data) {
        return CLAIMS_REMOVES;
    }
    if (line->kind == SOURCE_MSET || line->kind == SOURCE_PATCH) {
        return CLAIMS_MERGES;
    }
    return line->kind == SOURCE_PUT ? CLAIMS_OVERWRITES : CLAIMS_REMOVES;
}

bool source_may_change(struct source_writer *writer, const struct source_line *line)
{
    const struct source_target *target = writer->target;
    if (!target->limits.sources) {
        return true;
    }
    const enum claims_effect effect = target_effect(writer, line);
    return claims_admit_key(&writer->claims, target->name, writer->key.bytes, target->limits,
                            effect) &&
           (!source_has(line, MEMBER_FROM) ||
            claims_admit_key(&writer->claims, target->name, writer->from.bytes, target->limits,
                             effect));
}

struct declared_columns {
    json_t *json; /* Holds the names. */
    meshsync_column *columns;
    size_t count;
};

static bool declare_columns(struct source_writer *writer, const struct source_line *line,
                            enum source_member member, struct declared_columns *out)
{
    out->json = source_member_json(line, member);
    out->count = json_array_size(out->json);
    out->columns = calloc(out->count + 1, sizeof *out->columns);
    if (out->columns == NULL) {
        return source_error(writer, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    bool good = !source_has(line, member) || json_is_array(out->json) || json_is_null(out->json);
    for (size_t i = 0; i < out->count && good; i++) {
        meshsync_column *column = &out->columns[i];
        meshsync_error error;
        const char *type = NULL;
        good = json_unpack(json_array_get(out->json, i), "{ssss!}", "name", &column->name, "type",
                           &type) == 0;
        if (good &&
            !row_check(&writer->error, meshsync_type_parse(type, &column->type, &error), &error)) {
            return false;
        }
    }
    return good || row_fail(&writer->error, member == MEMBER_KEY ? "key" : "columns",
                            "must be an array of objects with a name and a type");
}

/* Numbers are not widened to text, because the origin may have converted them in another way. */
static bool declare_widens(const struct source_writer *writer, const char *name,
                           const struct declared_columns *columns)
{
    meshsync_column *texts = calloc(columns->count + 1, sizeof *texts);
    meshsync_table_options options = {.size = sizeof options, .columns = texts, .missing_ok = 1};
    meshsync_table *table = NULL;
    for (size_t i = 0; texts != NULL && i < columns->count; i++) {
        if (columns->columns[i].type.kind == MESHSYNC_KIND_STR) {
            texts[options.columns_count++] = columns->columns[i];
        }
    }
    const meshsync_status status = meshsync_table_open(writer->space, name, &options, &table, NULL);
    meshsync_table_close(table);
    free(texts);
    return status != MESHSYNC_E_TYPE;
}

static bool declare_as(struct source_writer *writer, const char *name,
                       meshsync_collection_type type, const struct declared_columns *key,
                       const struct declared_columns *columns)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    if (key->count + columns->count == 0) {
        const meshsync_status status = meshsync_collection_ensure(
            writer->space, name, type, MESHSYNC_VIEW_LWW, NULL, 0, &error);
        return row_check(&writer->error, status, &error);
    }
    if (type != MESHSYNC_REGISTER && type != MESHSYNC_MAP) {
        return row_fail(&writer->error, "type", "must be register or map for a table");
    }
    /* In a space of version 4, a new table would otherwise be a register. */
    if (type == MESHSYNC_MAP &&
        !row_check(&writer->error,
                   meshsync_collection_ensure(writer->space, name, type, MESHSYNC_VIEW_LWW, NULL, 0,
                                              &error),
                   &error)) {
        return false;
    }
    const meshsync_table_options options = {.size = sizeof options,
                                            .columns = columns->columns,
                                            .columns_count = columns->count,
                                            .key = key->columns,
                                            .key_count = key->count,
                                            .create = 1,
                                            .by_column = type == MESHSYNC_MAP,
                                            .widen = declare_widens(writer, name, columns)};
    meshsync_table *table = NULL;
    const meshsync_status status =
        meshsync_table_open(writer->space, name, &options, &table, &error);
    meshsync_table_close(table);
    writer->round++;
    if (!row_check(&writer->error, status, &error) || !source_target_open(writer, name, type)) {
        return false;
    }
    /* To the library, no key means whichever key the table has. */
    return writer->target->table->key_count == key->count ||
           source_error(writer, MESHSYNC_E_TYPE, "the table has another key");
}

bool source_declare(struct source_writer *writer, const char *name, const struct source_line *line)
{
    const meshsync_collection_type type = source_type_of(line);
    if (type == MESHSYNC_REGISTER && source_has(line, MEMBER_TYPE) &&
        !source_member_is(line, MEMBER_TYPE, "register")) {
        return row_fail(&writer->error, "type", "must be register, counter, set or map");
    }
    struct declared_columns key = {.count = 0};
    struct declared_columns columns = {.count = 0};
    const bool good = declare_columns(writer, line, MEMBER_KEY, &key) &&
                      declare_columns(writer, line, MEMBER_COLUMNS, &columns) &&
                      claims_admit(&writer->claims, name, CLAIMS_WRITE) &&
                      declare_as(writer, name, type, &key, &columns);
    json_decref(key.json);
    json_decref(columns.json);
    free(key.columns);
    free(columns.columns);
    return good;
}
