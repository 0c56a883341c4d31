/* SPDX-License-Identifier: Apache-2.0 */
/* Infers the typed key of a new table from a file. */
#include <stdlib.h>
#include <string.h>

#include "reader/file_load.h"

/* In order of preference. */
static const int32_t key_kinds[] = {MESHSYNC_KIND_I8, MESHSYNC_KIND_U8, MESHSYNC_KIND_DATE};
enum { KEY_KINDS = sizeof key_kinds / sizeof key_kinds[0] };

/* Returns true if the typed value is written exactly as the field is. */
static bool key_survives(const struct field *field, int32_t kind)
{
    char text[CELL_NUMBER_BYTES_MAX];
    size_t len = sizeof text;
    meshsync_cell cell;
    return (field->form == FIELD_TEXT ||
            field->form == (kind == MESHSYNC_KIND_DATE ? FIELD_STRING : FIELD_NUMBER)) &&
           scalar_parse(field->text, kind, &cell) &&
           meshsync_cell_text(&cell, text, &len, NULL) == MESHSYNC_OK && len == field->len &&
           memcmp(text, field->text, len) == 0;
}

static int key_find_member(const struct file_rows *rows, const char *name)
{
    for (size_t i = 0; i < rows->count; i++) {
        if (strcmp(rows->names[i], name) == 0) {
            return (int)i;
        }
    }
    return -1;
}

bool file_infer_key(const struct file_input *file, meshsync_column *key, size_t count)
{
    bool excluded[MESHSYNC_KEY_COLUMNS_MAX][KEY_KINDS] = {{false}};
    int at[MESHSYNC_KEY_COLUMNS_MAX];
    struct file_input input = *file;
    struct file_rows *rows = calloc(1, sizeof *rows);
    if (rows == NULL) {
        return false;
    }
    rows->key = &key[0].name;
    rows->key_count = 1;
    const char *problem = file_rows_start(rows, &input);
    for (size_t i = 0; i < count; i++) {
        const struct csv_reader *header = &rows->table.csv;
        at[i] =
            problem == NULL ? csv_column(header->fields, header->fields_count, key[i].name) : -1;
    }
    while (problem == NULL && file_rows_next(rows, &problem) > 0) {
        for (size_t i = 0; i < count; i++) {
            at[i] = at[i] >= 0 ? at[i] : key_find_member(rows, key[i].name);
            const struct field *field = at[i] >= 0 ? &rows->fields[at[i]] : NULL;
            for (int k = 0; field != NULL && field->form != FIELD_ABSENT && k < KEY_KINDS; k++) {
                excluded[i][k] = excluded[i][k] || !key_survives(field, key_kinds[k]);
            }
        }
    }
    for (size_t i = 0; i < count; i++) {
        key[i].type = (meshsync_type){.kind = MESHSYNC_KIND_STR};
        for (int k = KEY_KINDS - 1; problem == NULL && k >= 0; k--) {
            key[i].type.kind = excluded[i][k] ? key[i].type.kind : key_kinds[k];
        }
    }
    file_rows_fini(rows);
    free(rows);
    return true;
}
