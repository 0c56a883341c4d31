/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the types that fit the rows of a collection without columns. See stored_types.h. */
#include "import_export/stored_types.h"

#include <stdlib.h>
#include <string.h>

static int32_t stored_merge(int32_t known, const meshsync_type *type)
{
    const int32_t kind =
        type->lists == 0 && type->dims_count == 0 ? type->kind : MESHSYNC_KIND_JSON;
    const bool numbers = (known == MESHSYNC_KIND_I8 || known == MESHSYNC_KIND_F8) &&
                         (kind == MESHSYNC_KIND_I8 || kind == MESHSYNC_KIND_F8);
    return kind == MESHSYNC_KIND_NULL || kind == known ? known
           : known == MESHSYNC_KIND_NULL               ? kind
           : numbers                                   ? MESHSYNC_KIND_F8
                                                       : MESHSYNC_KIND_JSON;
}

static bool stored_note(json_t *kinds, const meshsync_table_row *row)
{
    for (size_t i = 0; i < row->cells_count; i++) {
        const meshsync_cell *cell = &row->cells[i];
        const json_t *member = json_object_get(kinds, cell->name);
        const int32_t known = (int32_t)json_integer_value(member);
        const int32_t kind = stored_merge(known, &cell->type);
        if (kind != known && (member != NULL || json_object_size(kinds) < FILE_COLUMNS_MAX) &&
            json_object_set_new_nocheck(kinds, cell->name, json_integer(kind)) != 0) {
            return false;
        }
    }
    return true;
}

static bool stored_is_key(const struct table_file *file, const char *name)
{
    bool found = false;
    for (size_t i = 0; i < file->options.key_count; i++) {
        found = found || strcmp(file->key[i], name) == 0;
    }
    return found;
}

int stored_types_find(struct stored_types *types, struct table_file *file)
{
    struct cli_context *ctx = file->import->ctx;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_scan *scan = NULL;
    bool good = (types->kinds = json_object()) != NULL;
    int code = table_file_describe(file); /* The input may have outlasted the snapshot. */
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    meshsync_status status =
        meshsync_scan_open(file->snapshot, file->import->target.collection, NULL, &scan, &error);
    while (good && status == MESHSYNC_OK) {
        meshsync_table_row row = {.size = sizeof row};
        meshsync_snapshot_release(file->snapshot);
        status = meshsync_table_next(file->description, scan, &row, &error);
        good = status != MESHSYNC_OK || stored_note(types->kinds, &row);
        status = status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status; /* No type would help. */
    }
    meshsync_scan_close(scan);
    types->columns = calloc(json_object_size(types->kinds) + 1, sizeof *types->columns);
    if (!good || types->columns == NULL) {
        return no_memory(ctx);
    }
    const char *name = NULL;
    json_t *member = NULL;
    json_object_foreach(types->kinds, name, member)
    {
        const int32_t kind = (int32_t)json_integer_value(member);
        /* Whole numbers also fit the floats that the file may have. */
        if (name[0] != '\0' && strcmp(name, "key") != 0 &&
            (kind != MESHSYNC_KIND_I8 || stored_is_key(file, name))) {
            types->columns[types->count++] = (meshsync_column){name, {.kind = kind}};
        }
    }
    return status == MESHSYNC_E_END ? table_file_describe(file) : cli_error(ctx, status, &error);
}

void stored_types_fini(struct stored_types *types)
{
    free(types->columns);
    json_decref(types->kinds);
}
