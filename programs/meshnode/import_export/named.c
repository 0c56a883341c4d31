/* SPDX-License-Identifier: Apache-2.0 */
/* Converts between named rows, as JSON objects or CSV under a header, and vectors with a layout. */
#include "import_export/named.h"

#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "reader/records.h"

enum { NAMED_DEPTH_MAX = 32 }; /* The library's limit on nested names and on dimensions. */

struct named_row {
    struct named_reader *reader;
    json_t *fields;
    double *values;
    size_t count;
};

__attribute__((format(printf, 2, 3))) static bool named_fail(struct named_row *row,
                                                             const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(row->reader->problem, sizeof row->reader->problem, format, arguments);
    va_end(arguments);
    return false;
}

static bool named_fits(struct named_row *row, bool fits)
{
    return fits || named_fail(row, "does not fit in memory");
}

static char *named_layout(const struct named_row *row, const char *form)
{
    json_t *layout = json_pack("{sOss*}", "fields", row->fields, "form", form);
    char *text = json_dumps(layout, JSON_COMPACT);
    json_decref(layout);
    return text;
}

static void named_push(struct named_row *row, double value)
{
    if (row->count < row->reader->size) {
        row->values[row->count++] = value;
    }
}

/* Reads an array with the shape of `first`, whose first items give the further dimensions. */
static bool named_array(struct named_row *row, const json_t *value, const json_t *first)
{
    if (!json_is_array(first)) {
        named_push(row, json_is_true(value) ? 1 : json_number_value(value));
        return json_is_number(value) || json_is_boolean(value);
    }
    bool good = json_is_array(value) && json_array_size(value) == json_array_size(first);
    for (size_t i = 0; good && i < json_array_size(value); i++) {
        good = named_array(row, json_array_get(value, i), json_array_get(first, 0));
    }
    return good;
}

static bool named_field(struct named_row *row, json_t *path, const char *name, const json_t *value)
{
    json_t *shape = json_array();
    bool fits =
        json_array_append_new(path, shape) == 0 && json_array_append(row->fields, path) == 0;
    for (const json_t *at = value; fits && json_is_array(at); at = json_array_get(at, 0)) {
        fits = json_array_append_new(shape, json_integer((json_int_t)json_array_size(at))) == 0;
    }
    return named_fits(row, fits) &&
           ((json_array_size(shape) <= NAMED_DEPTH_MAX && named_array(row, value, value)) ||
            named_fail(row,
                       "has \"%.64s\", which must be a number or a rectangular array of numbers",
                       name));
}

static bool named_object(struct named_row *row, json_t *parent, json_t *object)
{
    bool good = json_array_size(parent) < NAMED_DEPTH_MAX ||
                named_fail(row, "is nested too deeply; flatten it");
    for (void *at = json_object_iter(object); good && at != NULL;
         at = json_object_iter_next(object, at)) {
        const char *name = json_object_iter_key(at);
        json_t *value = json_object_iter_value(at);
        json_t *path = parent != NULL ? json_copy(parent) : json_array();
        good = named_fits(row, json_array_append_new(path, json_string(name)) == 0) &&
               (json_is_object(value) ? named_object(row, path, value)
                                      : named_field(row, path, name, value));
        json_decref(path);
    }
    return good;
}

static bool named_json_row(struct named_row *row, json_t *object)
{
    if (!json_is_object(object)) {
        return named_fail(row, "is not a .npy file, so each row must be a JSON object");
    }
    row->count = 0;
    (void)json_array_clear(row->fields);
    if (!named_object(row, NULL, object)) {
        return false;
    }
    char *layout = named_layout(row, NULL);
    const bool good = named_fits(row, layout != NULL) &&
                      row->reader->take(row->reader->user, layout, row->values);
    free(layout);
    return good;
}

static meshsync_bytes named_skip(meshsync_bytes text, size_t len)
{
    while (len < text.len && text.data[len] != 0 && strchr(" \t\r\n", text.data[len]) != NULL) {
        len++;
    }
    return (meshsync_bytes){text.data + len, text.len - len};
}

static bool named_json(struct named_row *row, meshsync_bytes text)
{
    bool good = true;
    for (size_t number = 1; good && text.len > 0; number++) {
        json_error_t why;
        json_t *value = json_loadb(
            (const char *)text.data, text.len < INT_MAX ? text.len : INT_MAX,
            JSON_DISABLE_EOF_CHECK | JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL, &why);
        if (value == NULL) {
            return named_fail(row, "is not valid JSON in line %d of value %zu: %s", why.line,
                              number, why.text);
        }
        good = json_is_array(value) || named_json_row(row, value);
        for (size_t i = 0; good && i < json_array_size(value); i++) {
            good = named_json_row(row, json_array_get(value, i));
        }
        json_decref(value);
        text = named_skip(text, (size_t)why.position);
    }
    return good;
}

static bool named_number(const struct text *cell, double *value)
{
    char *end = NULL;
    if (cell->len == 0) {
        return false;
    }
    if (strcasecmp(cell->data, "true") == 0 || strcasecmp(cell->data, "false") == 0) {
        *value = cell->len == 4;
        return true;
    }
    *value = strtod(cell->data, &end);
    return end != cell->data && end + strspn(end, " ") == cell->data + cell->len;
}

/* Names are published, so a first row of data must not pass for a header. */
static bool named_header(struct named_row *row, const struct csv_reader *csv)
{
    for (size_t i = 0; i < csv->fields_count; i++) {
        const struct text *cell = &csv->fields[i];
        double value = 0;
        if (cell->len == 0 || (!cell->quoted && named_number(cell, &value)) ||
            json_array_append_new(row->fields, json_stringn(cell->data, cell->len)) != 0) {
            return named_fail(row,
                              "is not a .npy file, JSON, or CSV with a header: column %zu has no "
                              "name; quote a name that is a number",
                              i + 1);
        }
    }
    return true;
}

static bool named_cells(struct named_row *row, const struct csv_reader *csv)
{
    const unsigned long long line = csv->line;
    if (csv->fields_count != json_array_size(row->fields)) {
        return named_fail(row, "needs one cell in line %llu for each name in its header", line);
    }
    row->count = 0;
    for (size_t i = 0; i < csv->fields_count; i++) {
        double value = 0;
        if (!named_number(&csv->fields[i], &value)) {
            return named_fail(row, "needs a number for \"%.64s\" in line %llu",
                              json_string_value(json_array_get(row->fields, i)), line);
        }
        named_push(row, value);
    }
    return true;
}

static ssize_t named_source(void *self, void *data, size_t len)
{
    meshsync_bytes *left = self;
    len = len < left->len ? len : left->len;
    memcpy(data, left->data, len);
    *left = (meshsync_bytes){left->data + len, left->len - len};
    return (ssize_t)len;
}

static bool named_csv(struct named_row *row, meshsync_bytes text)
{
    struct byte_reader bytes;
    struct csv_reader csv;
    const char *problem = NULL;
    char *layout = NULL;
    bool good = named_fits(
        row,
        byte_reader_init(&bytes, (struct reader_input){named_source, &text, SPELLING_FLAGS}, NULL));
    csv_reader_init(&csv, &bytes, ',');
    csv.spaced = true;
    int found = good ? csv_reader_next(&csv, &problem) : 0;
    if (found > 0) {
        good = named_header(row, &csv);
        layout = named_layout(row, "csv");
        good = good && named_fits(row, layout != NULL) &&
               row->reader->take(row->reader->user, layout, NULL);
    }
    while (good && found > 0) {
        found = csv_reader_next(&csv, &problem);
        good = found <= 0 || (named_cells(row, &csv) &&
                              row->reader->take(row->reader->user, layout, row->values));
    }
    if (good && (found < 0 || layout == NULL || byte_error(&bytes) != NULL)) {
        good =
            named_fail(row, "is not valid CSV in line %llu; check its quotes, and save it as UTF-8",
                       (unsigned long long)csv.line);
    }
    free(layout);
    csv_reader_fini(&csv);
    byte_reader_fini(&bytes);
    return good;
}

bool named_read(struct named_reader *reader, meshsync_bytes file)
{
    struct named_row row = {reader, json_array(), calloc(reader->size, sizeof(double)), 0};
    reader->problem[0] = '\0';
    bool good = named_fits(&row, row.fields != NULL && row.values != NULL);
    if (file.len > 0) {
        file = named_skip(file, file.len >= 3 && memcmp(file.data, "\xef\xbb\xbf", 3) == 0 ? 3 : 0);
    }
    if (file.len == 0 || memchr(file.data, 0, file.len) != NULL) {
        good = named_fail(&row, "is not a .npy file, JSON or CSV; write one array with "
                                "numpy.save(), not as .npz or a pickle, or text in UTF-8");
    } else if (good) {
        good = file.data[0] == '{' || file.data[0] == '[' ? named_json(&row, file)
                                                          : named_csv(&row, file);
    }
    json_decref(row.fields);
    free(row.values);
    return good;
}

static json_t *named_shaped(const json_t *shape, size_t depth, const double **values)
{
    if (depth == json_array_size(shape)) {
        return json_real(*(*values)++);
    }
    json_t *array = json_array();
    for (size_t i = depth; i < json_array_size(shape); i++) {
        if (json_integer_value(json_array_get(shape, i)) == 0) {
            return array; /* The task's size does not bound the other dimensions. */
        }
    }
    for (json_int_t i = 0; i < json_integer_value(json_array_get(shape, depth)); i++) {
        if (json_array_append_new(array, named_shaped(shape, depth + 1, values)) != 0) {
            json_decref(array);
            return NULL;
        }
    }
    return array;
}

static bool named_set(json_t *parent, const json_t *field, const double **values)
{
    const char *name = json_string_value(json_is_array(field) ? json_array_get(field, 0) : field);
    size_t i = 1;
    for (; json_is_string(json_array_get(field, i)); i++) {
        if (json_object_get(parent, name) == NULL) {
            (void)json_object_set_new(parent, name, json_object());
        }
        parent = json_object_get(parent, name);
        name = json_string_value(json_array_get(field, i));
    }
    return json_object_set_new(parent, name, named_shaped(json_array_get(field, i), 0, values)) ==
           0;
}

json_t *named_values(const json_t *layout, const double *values)
{
    const json_t *fields = json_object_get(layout, "fields");
    json_t *object = json_object();
    for (size_t i = 0; i < json_array_size(fields); i++) {
        if (!named_set(object, json_array_get(fields, i), &values)) {
            json_decref(object);
            return NULL;
        }
    }
    return object;
}
