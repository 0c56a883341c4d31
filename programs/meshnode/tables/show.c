/* SPDX-License-Identifier: Apache-2.0 */
/* Shows rows of any origin as JSON objects. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "http/server.h"
#include "print.h"
#include "tables/tables.h"

char *cell_json_text(const meshsync_cell *cell, size_t *len)
{
    /* This guess nearly always saves formatting the cell twice. */
    *len = 64 + 8 * cell->bytes.len + 32 * cell->items_count;
    for (meshsync_status status = MESHSYNC_E_LIMIT; status == MESHSYNC_E_LIMIT;) {
        char *text = malloc(*len + 1);
        status = text != NULL ? meshsync_cell_json(cell, text, len, NULL) : MESHSYNC_E_NO_MEMORY;
        if (status == MESHSYNC_OK) {
            text[*len] = '\0';
            return text;
        }
        free(text);
    }
    return NULL;
}

json_t *cell_json(const meshsync_cell *cell)
{
    struct json_syntax_error unused;
    size_t len = 0;
    char *text = cell_json_text(cell, &len);
    json_t *json =
        text != NULL ? (text[0] == '"' ? json_read : json_read_opaque)(text, len, &unused) : NULL;
    if (json == NULL && text != NULL) { /* A tree cannot hold all JSON, such as a repeated name. */
        for (char *at = text; (at = strpbrk(at, "\r\n")) != NULL;) {
            *at = ' ';
        }
        json = json_verbatim(text, len);
    }
    free(text);
    return json;
}

json_t *row_json(struct tables *tables, const meshsync_table_row *row)
{
    json_t *object = json_object();
    for (size_t i = 0; i < row->cells_count; i++) {
        if (!json_put(object, row->cells[i].name, cell_json(&row->cells[i]))) {
            tables->error =
                (meshsync_error){.status = MESHSYNC_E_NO_MEMORY, .message = "out of memory"};
            json_decref(object);
            return NULL;
        }
    }
    return object;
}

/* See docs/internals/table-format.md. */
bool value_is_typed(const meshsync_value *value)
{
    enum { EXT_CELLS = 7, ROW_FRONT_BYTES = 10 };
    const uint8_t *at = value->bytes.data;
    size_t len = value->bytes.len;
    if (value->type != MESHSYNC_VALUE_MSGPACK) {
        return false;
    }
    if (len > ROW_FRONT_BYTES && at[0] == 0x92 && at[1] == 0xcf && at[2] >= 0x80) {
        at += ROW_FRONT_BYTES;
        len -= ROW_FRONT_BYTES;
    }
    const size_t length_bytes = at[0] >= 0xc7 && at[0] <= 0xc9 ? (size_t)1 << (at[0] - 0xc7) : 0;
    return (length_bytes > 0 || (at[0] >= 0xd4 && at[0] <= 0xd8)) && len > 1 + length_bytes &&
           at[1 + length_bytes] == EXT_CELLS;
}

static void show_failure(struct tables *tables, struct shown_row *shown)
{
    shown->error = tables->error;
    tables->unreadable += 1;
}

static void show_result(struct tables *tables, meshsync_status status,
                        const meshsync_table_row *row, struct shown_row *shown)
{
    if (status == MESHSYNC_OK && row->is_row != 0) {
        shown->row = row_json(tables, row);
        status = shown->row != NULL ? MESHSYNC_OK : tables->error.status;
    }
    if (status != MESHSYNC_OK) {
        show_failure(tables, shown);
    }
}

void show_current(struct tables *tables, const char *collection, meshsync_bytes key,
                  struct shown_row *shown)
{
    const struct open_table *table = tables_find(tables, collection);
    const meshsync_path path = {&key, 1};
    meshsync_table_row row = {.size = sizeof row};
    meshsync_entry entry;
    *shown = (struct shown_row){.row = NULL};
    if (table == NULL) {
        show_failure(tables, shown);
    } else if (table->has_columns &&
               meshsync_get(tables->snapshot, collection, &path, &entry, NULL) == MESHSYNC_OK) {
        /* A map has no value of its own, which reads as NIL. */
        shown->replaces = entry.value.type == MESHSYNC_VALUE_NIL || value_is_typed(&entry.value);
        show_result(tables,
                    meshsync_table_get(table->handle, tables->snapshot, key, &row, &tables->error),
                    &row, shown);
    }
}

void show_written(struct tables *tables, const char *collection, meshsync_bytes path,
                  const meshsync_sibling *written, struct shown_row *shown)
{
    const struct open_table *table = tables_find(tables, collection);
    *shown = (struct shown_row){.replaces = value_is_typed(&written->value)};
    if (table != NULL && !table->has_columns && shown->replaces && tables->snapshot == NULL) {
        table = tables_reload(tables, collection); /* The columns may have arrived since. */
    }
    if (table == NULL) {
        show_failure(tables, shown);
        return;
    }
    uint8_t room[3][MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes parts[3] = {{room[0], 0}, {room[1], 0}, {room[2], 0}};
    uint32_t count = 0;
    while (table->handle != NULL && (table->has_columns || shown->replaces) && count < 3 &&
           meshsync_entry_part(path, count, room[count], &parts[count].len) == MESHSYNC_OK) {
        count++;
    }
    if (count == 1 || count == 2) {
        meshsync_table_row row = {.size = sizeof row};
        shown->is_cell = count == 2;
        show_result(tables,
                    meshsync_table_decode(table->handle, tables->snapshot,
                                          &(meshsync_path){parts, count}, written, &row,
                                          &tables->error),
                    &row, shown);
    }
}

void show_stored(struct tables *tables, const char *collection, meshsync_bytes path,
                 const meshsync_value *value, struct shown_row *shown)
{
    uint8_t part[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes key = {part, 0};
    if (meshsync_entry_part(path, 1, part, &key.len) != MESHSYNC_OK &&
        meshsync_entry_part(path, 0, part, &key.len) == MESHSYNC_OK) {
        show_current(tables, collection, key, shown);
    } else {
        show_written(tables, collection, path, &(meshsync_sibling){.value = *value}, shown);
    }
}

int shown_end(struct cli_context *ctx, uint64_t count, int code)
{
    if (code != CLI_EXIT_DONE || count == 0 || http_is_request(ctx)) {
        return code;
    }
    io_flush(&ctx->io); /* A JSON error would discard the last lines. */
    return cli_fail(ctx, MESHSYNC_E_TYPE,
                    "%llu of the values cannot be read as rows, as the output says beside each; "
                    "overwrite or delete those that are current",
                    (unsigned long long)count);
}

json_t *shown_value(const struct shown_row *shown)
{
    return shown->is_cell ? json_object_iter_value(json_object_iter(shown->row)) : shown->row;
}

bool shown_set(json_t *line, struct shown_row *shown)
{
    bool good = true;
    if (shown->error.status != MESHSYNC_OK) {
        good = json_put(line, "error", json_of_bytes(meshsync_bytes_of(shown->error.message)));
    } else if (shown->row != NULL && shown->replaces) {
        good = json_object_set(line, "value", shown_value(shown)) == 0;
        (void)json_object_del(line, "type");
        (void)json_object_del(line, "unpacked");
    } else if (shown->row != NULL) {
        good = json_object_set(line, "row", shown->row) == 0;
    }
    json_decref(shown->row);
    shown->row = NULL;
    return good;
}

void shown_print(struct cli_context *ctx, struct shown_row *shown, const meshsync_value *value,
                 bool brief)
{
    const json_t *json = shown->row != NULL ? shown_value(shown) : NULL;
    char *text = json != NULL && !json_is_text(json) ? json_text(json, JSON_ONE_LINE) : NULL;
    meshsync_value printed = *value;
    if (text != NULL) {
        printed = meshsync_value_string(text);
    } else if (json_is_text(json)) {
        printed = value_from_text(json_string_value(json), json_string_length(json));
    }
    (brief ? print_value_short : print_value)(ctx, &printed);
    if (shown->error.status != MESHSYNC_OK) {
        io_text(&ctx->io, "  (error: ");
        print_bytes(ctx, meshsync_bytes_of(shown->error.message));
        io_text(&ctx->io, ")");
    }
    free(text);
    json_decref(shown->row);
    shown->row = NULL;
}
