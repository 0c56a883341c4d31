/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the changes of a shared table's columns that a load does not make by itself. */
#include "share/table_shape.h"

#include <stdlib.h>
#include <string.h>

#include "table/retype.h"

static const meshsync_column *shape_lookup(const meshsync_column *columns, size_t count,
                                           const char *name)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(columns[i].name, name) == 0) {
            return &columns[i];
        }
    }
    return NULL;
}

/* A column without values has no type, and fits any. A file also cannot show that its whole numbers
 * are floats. */
static bool shape_fits(const meshsync_type *file, const meshsync_type *stored)
{
    meshsync_type wide = *file;
    wide.kind = file->kind == MESHSYNC_KIND_I8 ? MESHSYNC_KIND_F8 : file->kind;
    return (file->kind == 0 && file->lists == 0) || memcmp(file, stored, sizeof wide) == 0 ||
           memcmp(&wide, stored, sizeof wide) == 0;
}

static void shape_note(void *user, const struct column *column)
{
    struct table_shape *shape = user;
    const meshsync_table_info *stored = &shape->file->load.table;
    const meshsync_column *key = shape_lookup(stored->key, stored->key_count, column->name);
    if (column->key) {
        /* Fractions may be ids, so a key of text stays one. */
        const bool stays =
            key != NULL && key->type.kind == MESHSYNC_KIND_STR &&
            (column->type.kind == MESHSYNC_KIND_F8 || column->type.kind == MESHSYNC_KIND_DECIMAL);
        shape->has_other_types |=
            key != NULL && !stays && memcmp(&key->type, &column->type, sizeof key->type) != 0;
        return;
    }
    char *name = shape->count < FILE_COLUMNS_MAX ? strdup(column->name) : NULL;
    shape->no_memory |= name == NULL;
    if (name != NULL) {
        shape->columns[shape->count++] = (meshsync_column){name, column->type};
    }
}

static meshsync_status shape_compare(struct table_shape *shape, meshsync_error *error)
{
    const struct table_file *file = shape->file;
    const meshsync_table_info *stored = &file->load.table;
    meshsync_status status = MESHSYNC_OK;
    shape->has_other_key = stored->key_count != file->options.key_count;
    for (size_t i = 0; !shape->has_other_key && i < stored->key_count; i++) {
        shape->has_other_key = strcmp(stored->key[i].name, file->key[i]) != 0;
    }
    /* A table cannot drop its last column. */
    shape->has_other_types |= shape->count == 0 && stored->columns_count > 0;
    for (size_t i = 0; i < shape->count && status == MESHSYNC_OK && !shape->has_other_key; i++) {
        const meshsync_column column = shape->columns[i];
        const meshsync_column *old = shape_lookup(
            stored->columns, stored->columns_count - stored->untyped_count, column.name);
        const meshsync_table_options options = {
            .size = sizeof options, .columns = &column, .columns_count = 1, .widen = 1};
        meshsync_table *table = NULL;
        if (old == NULL || shape_fits(&column.type, &old->type)) {
            continue;
        }
        /* A condition on text is false, so queries would go on with wrong answers. */
        const bool loses =
            old->type.kind == MESHSYNC_KIND_BOOL && column.type.kind == MESHSYNC_KIND_STR;
        /* A handle would also accept the type from which the column was widened. */
        status = loses || !msy_retype_widens(&old->type, &column.type)
                     ? MESHSYNC_E_TYPE
                     : meshsync_table_open(file->import->space, file->import->target.collection,
                                           &options, &table, error);
        meshsync_table_close(table);
        if (status == MESHSYNC_OK) {
            shape->columns[i] = shape->columns[shape->wider_count];
            shape->columns[shape->wider_count++] = column;
        }
        shape->loses_booleans |= loses;
        shape->has_other_types |= status == MESHSYNC_E_TYPE;
        status = status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status;
    }
    return status;
}

int table_shape_find(struct table_shape *shape, struct table_file *file)
{
    struct cli_context *ctx = file->import->ctx;
    const meshsync_table_options missing = {.size = sizeof missing, .missing_ok = 1};
    meshsync_load_options options = file->options;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_table *table = NULL;
    meshsync_load_report report;
    struct file_load trial = file->load;
    trial.table = (meshsync_table_info){.size = sizeof trial.table};
    trial.creates = trial.check_only = true;
    trial.column_fn = shape_note;
    trial.row_user = shape;
    options.mirror = 0;
    options.overwrite = 0;
    options.base = (meshsync_bytes){NULL, 0};
    options.base_version = NULL;
    shape->file = file;
    if ((shape->columns = calloc(FILE_COLUMNS_MAX, sizeof *shape->columns)) == NULL) {
        return no_memory(ctx);
    }
    meshsync_status status =
        meshsync_table_open(file->import->space, "new table", &missing, &table, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    status = file_load(&trial, table, &options, &report);
    meshsync_table_close(table);
    if (status == MESHSYNC_E_CANCELLED || shape->no_memory) {
        return shape->no_memory ? no_memory(ctx) : cli_fail(ctx, status, "stopped");
    }
    /* The table's types may settle what the file leaves open. If not, the load reports that. */
    shape->rows = status == MESHSYNC_OK ? report.rows : 0;
    if (shape->rows == 0) {
        shape->has_other_types = false;
        return CLI_EXIT_DONE;
    }
    status = shape_compare(shape, &error);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

void table_shape_fini(struct table_shape *shape)
{
    for (size_t i = 0; i < shape->count; i++) {
        free((void *)(uintptr_t)shape->columns[i].name);
    }
    free(shape->columns);
}
