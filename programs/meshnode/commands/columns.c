/* SPDX-License-Identifier: Apache-2.0 */
/* Column definitions of a collection. They are written as NAME:TYPE,... in options and text output,
 * and as objects in JSON. */
#include <stdlib.h>
#include <string.h>

#include "commands.h"
#include "commands/columns.h"
#include "print.h"
#include "values/values.h"

json_t *columns_json(meshsync_space *space, const char *collection)
{
    json_t *array = json_array();
    meshsync_field field = {.size = sizeof field};
    for (uint32_t i = 0; array != NULL && meshsync_collection_field_at(space, collection, i, &field,
                                                                       NULL) == MESHSYNC_OK;
         i++) {
        json_t *object = json_object();
        bool good = json_put(object, "name", json_string(field.name)) &&
                    json_put(object, "type", json_string(field.type));
        if (!good || json_array_append(array, object) != 0) {
            json_decref(array);
            array = NULL;
        }
        json_decref(object);
    }
    return array;
}

bool columns_set_row(json_t *line, meshsync_space *space, const char *collection,
                     const meshsync_value *value)
{
    meshsync_row row = {.size = sizeof row};
    meshsync_field field = {.size = sizeof field};
    meshsync_status status = meshsync_row_read(value, &row, NULL);
    if (status != MESHSYNC_E_LIMIT ||
        meshsync_collection_field_at(space, collection, 0, &field, NULL) != MESHSYNC_OK) {
        return true; /* The value is not a row with columns, or the collection declares no
                        columns. */
    }
    row.columns = calloc(row.columns_count, sizeof *row.columns);
    json_t *object = json_object();
    bool good = row.columns != NULL && meshsync_row_read(value, &row, NULL) == MESHSYNC_OK;
    for (uint32_t i = 0; good && i < row.columns_count; i++) {
        const char *type = NULL;
        if (meshsync_collection_field_at(space, collection, i, &field, NULL) != MESHSYNC_OK) {
            break; /* The row has more columns than the collection declares. */
        }
        good = json_put(object, field.name, json_of_value(&row.columns[i], &type));
    }
    free(row.columns);
    return json_put(line, "unpacked", object) && good;
}

void columns_print(struct cli_context *ctx, meshsync_space *space, const char *collection)
{
    meshsync_field field = {.size = sizeof field};
    for (uint32_t i = 0;
         meshsync_collection_field_at(space, collection, i, &field, NULL) == MESHSYNC_OK; i++) {
        io_text(&ctx->io, i == 0 ? "; columns " : ",");
        print_bytes(ctx, meshsync_bytes_of(field.name));
        io_text(&ctx->io, field.type[0] != '\0' ? ":" : "");
        print_bytes(ctx, meshsync_bytes_of(field.type));
    }
}

/* Parses one NAME:TYPE, skipping leading spaces. Returns false if the name is empty, a part is too
 * long, or the text is not UTF-8. */
static bool column_read(const char *text, size_t len, meshsync_field *field)
{
    for (; len > 0 && text[0] == ' '; len--) {
        text++;
    }
    const char *colon = memrchr(text, ':', len);
    const size_t name_len = colon != NULL ? (size_t)(colon - text) : len;
    const size_t type_len = colon != NULL ? len - name_len - 1 : 0;
    *field = (meshsync_field){.size = sizeof *field};
    if (name_len == 0 || name_len >= sizeof field->name || type_len >= sizeof field->type) {
        return false;
    }
    memcpy(field->name, text, name_len);
    if (type_len > 0) {
        memcpy(field->type, colon + 1, type_len);
    }
    return utf8_valid(text, len);
}

bool columns_valid(const char *text)
{
    meshsync_field field;
    for (;;) {
        const size_t len = strcspn(text, ",");
        if (!column_read(text, len, &field)) {
            return false;
        }
        if (text[len] == '\0') {
            return true;
        }
        text += len + 1;
    }
}

bool columns_include(const char *list, const char *part)
{
    const char *wanted = part;
    for (;;) {
        meshsync_field first;
        meshsync_field second;
        const size_t len = strcspn(list, ",");
        const size_t wanted_len = strcspn(wanted, ",");
        if (column_read(list, len, &first) && column_read(wanted, wanted_len, &second) &&
            strcmp(first.name, second.name) == 0 && strcmp(first.type, second.type) == 0) {
            if (wanted[wanted_len] == '\0') {
                return true;
            }
            wanted += wanted_len + 1;
        }
        if (list[len] == '\0') {
            return false;
        }
        list += len + 1;
    }
}

/* Parses a text that columns_valid() accepts. Returns an array that the caller frees, or NULL if
 * out of memory. */
static meshsync_field *columns_parse(const char *text, size_t *count)
{
    *count = 1;
    for (const char *at = text; *at != '\0'; at++) {
        *count += *at == ',' ? 1 : 0;
    }
    meshsync_field *fields = calloc(*count, sizeof *fields);
    for (size_t i = 0; fields != NULL && i < *count; i++) {
        const size_t len = strcspn(text, ",");
        (void)column_read(text, len, &fields[i]);
        text += len + 1;
    }
    return fields;
}

static int columns_compare(struct cli_context *ctx, meshsync_space *space, const char *collection,
                           const meshsync_field *fields, size_t count)
{
    meshsync_field old = {.size = sizeof old};
    if (count > MESHSYNC_FIELDS_MAX) {
        return cli_fail(ctx, MESHSYNC_E_LIMIT, "a collection has 1 to %d columns, not %zu",
                        MESHSYNC_FIELDS_MAX, count);
    }
    for (size_t i = 0; i < count; i++) {
        for (size_t k = 0; k < i; k++) {
            if (strcmp(fields[k].name, fields[i].name) == 0) {
                return cli_usage(ctx, "--fields: columns %zu and %zu are both \"%s\"; rename one",
                                 k, i, fields[i].name);
            }
        }
    }
    for (uint32_t i = 0;
         meshsync_collection_field_at(space, collection, i, &old, NULL) == MESHSYNC_OK; i++) {
        if (i == count || strcmp(old.name, fields[i].name) != 0 ||
            strcmp(old.type, fields[i].type) != 0) {
            return cli_usage(ctx,
                             "column %u of \"%s\" is \"%s\" of type \"%s\" and cannot change: list "
                             "the existing columns first, then the new ones",
                             (unsigned)i, collection, old.name, old.type);
        }
    }
    return CLI_EXIT_DONE;
}

int columns_check(struct cli_context *ctx, meshsync_space *space, const char *collection,
                  const char *text)
{
    size_t count = 0;
    if (!columns_valid(text)) {
        return cli_usage(ctx, "--fields takes NAME:TYPE,... in UTF-8, with names of 1 to %d bytes",
                         MESHSYNC_NAME_BYTES_MAX);
    }
    meshsync_field *fields = columns_parse(text, &count);
    const int code =
        fields != NULL ? columns_compare(ctx, space, collection, fields, count) : no_memory(ctx);
    free(fields);
    return code;
}

int columns_set(struct cli_context *ctx, meshsync_space *space, const char *collection,
                const char *text)
{
    size_t count = 0;
    meshsync_field *fields = columns_parse(text, &count);
    if (fields == NULL) {
        return no_memory(ctx);
    }
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status =
        meshsync_collection_set_fields(space, collection, fields, count, &error);
    free(fields);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}
