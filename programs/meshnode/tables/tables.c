/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the handles of the tables that a command uses. */
#include "tables/tables.h"

#include <meshsync/arrow.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/date.h"

void tables_close(struct tables *tables)
{
    for (size_t i = 0; i < TABLES_OPEN_MAX; i++) {
        meshsync_table_close(tables->open[i].handle);
        tables->open[i] = (struct open_table){.handle = NULL};
    }
    tables->opened = 0;
}

static meshsync_status tables_describe(struct tables *tables, const struct open_table *table,
                                       bool inspect, meshsync_table_info *info)
{
    meshsync_snapshot *own = NULL;
    *info = (meshsync_table_info){.size = sizeof *info};
    if (table->handle == NULL) {
        return MESHSYNC_OK;
    }
    meshsync_status status = tables->snapshot != NULL
                                 ? MESHSYNC_OK
                                 : meshsync_snapshot_open(tables->space, &own, &tables->error);
    if (status == MESHSYNC_OK) {
        status = (inspect ? meshsync_table_inspect : meshsync_table_get_info)(
            table->handle, own != NULL ? own : tables->snapshot, info, &tables->error);
    }
    meshsync_snapshot_close(own);
    return status;
}

meshsync_status tables_info(struct tables *tables, const struct open_table *table,
                            meshsync_table_info *info)
{
    return tables_describe(tables, table, false, info);
}

meshsync_status tables_inspect(struct tables *tables, const struct open_table *table,
                               meshsync_table_info *info)
{
    return tables_describe(tables, table, true, info);
}

static void tables_find_zones(struct tables *tables, struct open_table *table)
{
    static const char *const no_columns[] = {NULL};
    const meshsync_bytes no_keys = {NULL, 0};
    const meshsync_arrow_options options = {
        .size = sizeof options, .keys = &no_keys, .columns = no_columns, .exact = 1};
    meshsync_snapshot *own = NULL;
    struct ArrowSchema schema;
    struct ArrowArray array;
    if ((tables->snapshot != NULL ||
         meshsync_snapshot_open(tables->space, &own, NULL) == MESHSYNC_OK) &&
        meshsync_table_to_arrow(table->handle, own != NULL ? own : tables->snapshot, &options,
                                &schema, &array, NULL) == MESHSYNC_OK) {
        for (size_t i = 0; i < table->key_count && i < (size_t)schema.n_children; i++) {
            const struct ArrowSchema *field = schema.children[i];
            const char *format = (field->dictionary != NULL ? field->dictionary : field)->format;
            table->zoned[i] =
                strncmp(format, "ts", 2) == 0 && !msy_zone_is_utc(format + strlen("tsu:"));
        }
        schema.release(&schema);
        array.release(&array);
    }
    meshsync_snapshot_close(own);
}

static struct open_table *tables_open(struct tables *tables, const char *name,
                                      struct open_table *table)
{
    const meshsync_table_options options = {.size = sizeof options, .missing_ok = 1};
    meshsync_table_info info;
    meshsync_table_close(table->handle);
    *table = (struct open_table){.handle = NULL};
    meshsync_status status =
        meshsync_table_open(tables->space, name, &options, &table->handle, &tables->error);
    /* The caller's next call reports a name that is not valid. */
    if (status == MESHSYNC_OK || status == MESHSYNC_E_TYPE || status == MESHSYNC_E_INVALID ||
        status == MESHSYNC_E_LIMIT) {
        status = tables_info(tables, table, &info);
    }
    if (status != MESHSYNC_OK) {
        return NULL;
    }
    uint32_t fields = 0;
    meshsync_field field = {.size = sizeof field};
    while (fields < info.columns_count &&
           meshsync_collection_field_at(tables->space, name, fields, &field, NULL) == MESHSYNC_OK) {
        fields++;
    }
    (void)snprintf(table->name, sizeof table->name, "%s", name);
    bool has_times = false;
    for (size_t i = 0; i < info.key_count; i++) {
        table->key[i] = info.key[i].type;
        has_times |=
            table->key[i].kind == MESHSYNC_KIND_TIME || table->key[i].kind == MESHSYNC_KIND_TIME_NS;
    }
    table->key_count = info.key_count;
    table->altered = info.names_count > 0;
    table->typed = info.key_count > 0 || info.columns_count > fields;
    table->has_columns = table->typed || fields > 0;
    if (has_times && info.exact != 0) {
        tables_find_zones(tables, table);
    }
    return table;
}

struct open_table *tables_find(struct tables *tables, const char *name)
{
    for (size_t i = 0; i < TABLES_OPEN_MAX; i++) {
        if (strcmp(tables->open[i].name, name) == 0) {
            return &tables->open[i];
        }
    }
    return tables_open(tables, name, &tables->open[tables->opened++ % TABLES_OPEN_MAX]);
}

struct open_table *tables_reload(struct tables *tables, const char *name)
{
    struct open_table *table = tables_find(tables, name);
    return table != NULL ? tables_open(tables, name, table) : NULL;
}

const meshsync_column_name *tables_name(struct tables *tables, const char *collection,
                                        meshsync_bytes name)
{
    const struct open_table *table = tables_find(tables, collection);
    meshsync_table_info info;
    if (table == NULL || !table->altered || tables_info(tables, table, &info) != MESHSYNC_OK) {
        return NULL;
    }
    for (size_t i = 0; i < info.names_count; i++) {
        if (strlen(info.names[i].name) == name.len &&
            memcmp(info.names[i].name, name.data, name.len) == 0) {
            return &info.names[i];
        }
    }
    return NULL;
}

const char *tables_field(struct tables *tables, const char *collection, bool strict,
                         struct field_path *path)
{
    const meshsync_column_name *found =
        path->count > 1 ? tables_name(tables, collection, path->parts[1]) : NULL;
    if (found == NULL) {
        return NULL;
    }
    if (strict && (found->current == NULL || strcmp(found->current, found->name) != 0)) {
        return found->current == NULL ? "names a dropped column"
                                      : "names a renamed column: use its current name";
    }
    char *stored = strdup(found->stored);
    if (stored == NULL) {
        return "does not fit in memory";
    }
    free(path->memory[1]);
    path->memory[1] = (uint8_t *)stored;
    path->parts[1] = meshsync_bytes_of(stored);
    return NULL;
}
