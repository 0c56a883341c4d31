/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the result of a query, and prints it once it is complete. */
#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <wchar.h>

#include "escape.h"
#include "import_export/csv_marks.h"
#include "reader/column.h"
#include "sql/scalars.h"

enum { OUTPUT_PAD_MAX = 60 /* A longer value is printed whole, but does not widen its column. */ };
enum { OUTPUT_ROOM_BYTES = SQL_SCALAR_BYTES + sizeof "-PTS" };
/* These extend the types of values: JSON as such, and a text that spells a time or the like. */
enum { OUTPUT_JSON = SQL_NUMERAL + 1, OUTPUT_WORD };

/* A stored value is its type and length in 32 bits, and then its text. */
bool sql_result_add(struct sql_query *query, const struct sql_value *value)
{
    char room[REAL_TEXT_BYTES];
    const meshsync_bytes text = sql_text(value, room);
    const uint32_t head = (uint32_t)text.len << 3 | (uint32_t)value->type;
    return sql_append(&query->result, &head, sizeof head) &&
           sql_append(&query->result, text.data, text.len);
}

struct output_cell {
    int type;
    bool number; /* It is a finite number. */
    meshsync_bytes bytes;
    const char *text;
};

static struct output_cell output_next(const char **at)
{
    uint32_t head = 0;
    memcpy(&head, *at, sizeof head);
    struct output_cell cell = {.type = (int)(head & 7), .text = *at + sizeof head};
    cell.bytes = (meshsync_bytes){(const uint8_t *)cell.text, head >> 3};
    *at = cell.text + cell.bytes.len;
    if (cell.type == SQLITE_TEXT && !utf8_valid(cell.text, cell.bytes.len)) {
        cell.type = SQLITE_BLOB;
    }
    cell.number = (cell.type <= SQLITE_FLOAT || cell.type == SQL_NUMERAL) && (*at)[-1] <= '9';
    return cell;
}

static struct output_cell output_spelled(int type, const char *text)
{
    return (struct output_cell){.type = type, .bytes = meshsync_bytes_of(text), .text = text};
}

/* Reads a cell of a row for people. */
static struct output_cell output_readable(const struct sql_shape *shape, const char **at)
{
    const struct output_cell cell = output_next(at);
    return shape->kind == SQL_T_BOOL && cell.type == SQLITE_INTEGER && cell.bytes.len == 1 &&
                   *cell.text <= '1'
               ? output_spelled(OUTPUT_JSON, *cell.text == '1' ? "true" : "false")
               : cell;
}

/* Reads a cell of a row, in the form that 'export' gives its type. */
static struct output_cell output_loadable(const struct sql_shape *shape, const char **at,
                                          char room[OUTPUT_ROOM_BYTES])
{
    struct output_cell cell = output_readable(shape, at);
    const int kind = shape->kind;
    const char *text = cell.text;
    char digits[SQL_SCALAR_BYTES];
    sql_units units = 0;
    int lost = 0;
    if (kind == SQL_T_DURATION && cell.number) {
        (void)snprintf(room, OUTPUT_ROOM_BYTES, "%.*s", (int)cell.bytes.len, text);
        const struct sql_value seconds = {SQLITE_TEXT, .bytes = meshsync_bytes_of(room)};
        if (sql_as_units(seconds, shape->scale, &units, &lost)) {
            int scale = shape->scale;
            for (; scale > 0 && units % 10 == 0; scale--) {
                units /= 10;
            }
            const meshsync_bytes size = sql_units_text(units < 0 ? -units : units, scale, digits);
            (void)snprintf(room, OUTPUT_ROOM_BYTES, "%sPT%.*sS", units < 0 ? "-" : "",
                           (int)size.len, (const char *)size.data);
            return output_spelled(OUTPUT_WORD, room);
        }
    }
    if (cell.type != SQLITE_TEXT || cell.bytes.len == 0) {
        return cell;
    }
    if (kind == SQL_T_LOCAL || kind == SQL_T_ZONED) {
        (void)snprintf(room, OUTPUT_ROOM_BYTES, "%.*s%s", (int)cell.bytes.len, text,
                       kind == SQL_T_ZONED ? "Z" : "");
        char *space = strchr(room, ' ');
        if (space != NULL) {
            *space = 'T';
        }
        return output_spelled(OUTPUT_WORD, room);
    }
    if (kind == SQL_T_JSON || kind == SQL_T_NESTED ||
        (shape->nested && (*text == '[' || *text == '{'))) {
        cell.type = OUTPUT_JSON;
    } else if (kind != SQL_T_TEXT && kind != SQL_T_ANY && kind != SQL_T_BOOL) {
        cell.type = OUTPUT_WORD;
    }
    return cell;
}

static bool output_json_cell(struct io *io, struct output_cell cell)
{
    if (cell.type == SQLITE_NULL) {
        io_text(io, "null");
        return true;
    }
    if (cell.number || cell.type == OUTPUT_JSON) {
        for (size_t at = 0, len = 0; at < cell.bytes.len; at += len + 1) { /* It may have lines. */
            for (len = 0; at + len < cell.bytes.len && (uint8_t)cell.text[at + len] >= ' ';) {
                len++;
            }
            io_textn(io, cell.text + at, len);
        }
        return true;
    }
    json_t *json = (cell.type == SQLITE_BLOB ? json_b64_object : json_of_bytes)(cell.bytes);
    if (json == NULL) {
        return false;
    }
    json_print(io, json);
    json_decref(json);
    return true;
}

/* Returns the type of a column's nested values, or json if they have none. */
static meshsync_type output_nested_type(const struct sql_query *query, int column)
{
    const struct sql_shape *shape = sql_shape_at(query, column);
    meshsync_type type;
    return shape->kind == SQL_T_NESTED &&
                   meshsync_type_parse(query->types.data + shape->type, &type, NULL) == MESHSYNC_OK
               ? type
               : (meshsync_type){.kind = MESHSYNC_KIND_JSON};
}

static enum csv_form output_form(const struct sql_shape *shape, struct output_cell cell)
{
    const int kind = shape->kind;
    if (cell.type == SQLITE_TEXT || cell.type == SQLITE_BLOB) {
        return cell.type == SQLITE_TEXT ? CSV_TEXT : CSV_BYTES;
    }
    if (cell.type == OUTPUT_JSON || kind == SQL_T_JSON) {
        return kind == SQL_T_NESTED                                           ? CSV_NESTED
               : kind == SQL_T_BOOL && *cell.text != '[' && *cell.text != '{' ? CSV_BOOL
                                                                              : CSV_JSON;
    }
    return kind == SQL_T_DECIMAL    ? CSV_DECIMAL
           : kind == SQL_T_DURATION ? CSV_DURATION
           : kind == SQL_T_CLOCK    ? CSV_CLOCK
           : sql_is_time(kind)      ? CSV_TIME
                                    : CSV_NUMBER;
}

/* What a first pass learns about a column for JSON. */
struct output_column {
    meshsync_type nested;
    unsigned forms; /* As in struct csv_marks. */
    bool hidden;
};

/* With `widths`, a type also counts as hidden if a wider one would hold the same values. */
static bool output_hides_type(const struct sql_shape *shape, const struct output_column *column,
                              const char *type, struct output_cell cell, bool widths)
{
    if (cell.number) {
        return sql_is_number(shape->kind) && strcmp(type, "f8") != 0 &&
               (widths || shape->kind != SQL_T_REAL);
    }
    if (cell.type == OUTPUT_JSON || cell.type == SQLITE_BLOB) {
        return shape->kind != SQL_T_TEXT && shape->kind != SQL_T_BOOL &&
               (widths ||
                (cell.type == OUTPUT_JSON && !json_shows_nested(&column->nested, cell.bytes)));
    }
    return export_string_hides_type(cell.text, cell.bytes.len, cell.type == SQLITE_TEXT);
}

/* Values of no fixed type have one if they are all text, or all JSON. */
static const char *output_type_name(const struct sql_query *query, int i, unsigned forms)
{
    const char *type = query->types.data + sql_shape_at(query, i)->type;
    return *type != '\0'             ? type
           : forms == 1U << CSV_TEXT ? "str"
           : forms == 1U << CSV_JSON ? "json"
                                     : "";
}

/* States the types that the values do not show, so that an import can give them to a new table.
 * A line of JSON lines has them among its columns, so it states no more than it must. */
static bool output_types(const struct sql_query *query, struct io *io, const char *at, bool line)
{
    struct output_column *columns = calloc((size_t)query->width, sizeof *columns);
    bool good = columns != NULL;
    bool any = false;
    for (int i = 0; i < query->width && good; i++) {
        columns[i].nested = output_nested_type(query, i);
    }
    for (uint64_t row = 0; row < query->rows && good; row++) {
        for (int i = 0; i < query->width; i++) {
            const struct sql_shape *shape = sql_shape_at(query, i);
            char room[OUTPUT_ROOM_BYTES];
            const char *type = query->types.data + shape->type;
            if (*type == '\0' ? shape->kind != SQL_T_ANY : columns[i].hidden) {
                (void)output_next(&at);
                continue;
            }
            const struct output_cell cell = output_loadable(shape, &at, room);
            if (cell.type != SQLITE_NULL) {
                columns[i].forms |= 1U << output_form(shape, cell);
                columns[i].hidden =
                    columns[i].hidden || output_hides_type(shape, &columns[i], type, cell, !line);
            }
        }
    }
    at = query->result.data;
    for (int i = 0; i < query->width && good; i++) {
        const struct output_cell name = output_next(&at);
        const char *type = output_type_name(query, i, columns[i].forms);
        if (columns[i].hidden && *type != '\0') {
            io_text(io, any ? "," : line ? ",\"" FIELD_TYPES_NAME "\":{" : ",\"types\":{");
            good = output_json_cell(io, name);
            io_text(io, ":");
            good = good && output_json_cell(io, output_spelled(SQLITE_TEXT, type));
            any = true;
        }
    }
    io_text(io, any ? "}" : "");
    free(columns);
    return good;
}

static bool output_json(const struct sql_query *query, struct io *io)
{
    const char *at = query->result.data;
    bool good = true;
    for (int i = 0; i < query->width && good; i++) {
        io_text(io, i > 0 ? "," : "{\"columns\":[");
        good = output_json_cell(io, output_next(&at));
    }
    io_text(io, "]");
    good = good && output_types(query, io, at, false);
    io_text(io, ",\"rows\":[");
    for (uint64_t row = 0; row < query->rows && good && !io->broken; row++) {
        for (int i = 0; i < query->width && good; i++) {
            char room[OUTPUT_ROOM_BYTES];
            io_text(io, i > 0 ? "," : row > 0 ? ",[" : "[");
            good = output_json_cell(io, output_loadable(sql_shape_at(query, i), &at, room));
        }
        io_text(io, "]");
    }
    io_text(io, good ? "]}\n" : "");
    return good;
}

static bool output_jsonl(struct sql_query *query, struct io *io)
{
    const char *at = query->result.data;
    json_t *seen = json_object();
    bool good = json_put(seen, FIELD_TYPES_NAME, json_null());
    for (int i = 0; i < query->width && good; i++) {
        const struct output_cell cell = output_next(&at);
        const char *mixture = sql_shape_at(query, i)->mixture;
        char *name = strndup(cell.text, cell.bytes.len);
        good = name != NULL &&
               (json_object_get(seen, name) == NULL ||
                sql_fail(query, MESHSYNC_E_INVALID,
                         "two columns are named \"%.100s\"; rename one with AS", name)) &&
               (mixture == NULL ||
                sql_fail(query, MESHSYNC_E_TYPE,
                         "the column \"%.100s\" has %s; use 'export', or CAST it AS TEXT", name,
                         mixture)) &&
               json_put(seen, name, json_null());
        free(name);
    }
    json_decref(seen);
    const char *first = at;
    for (uint64_t row = 0; row < query->rows && good && !io->broken; row++) {
        const char *names = query->result.data;
        for (int i = 0; i < query->width && good; i++) {
            char room[OUTPUT_ROOM_BYTES];
            io_text(io, i > 0 ? "," : "{");
            good = output_json_cell(io, output_next(&names));
            io_text(io, ":");
            good = good && output_json_cell(io, output_loadable(sql_shape_at(query, i), &at, room));
        }
        good = good && (row > 0 || output_types(query, io, first, true));
        io_text(io, good ? "}\n" : "");
    }
    return good;
}

/* Gives a number the separator of the file, and a decimal all the places of its type. A whole
 * number among floats gets a fraction, without which a key would be text. */
static meshsync_bytes output_csv_number(const struct export_run *run, const struct sql_shape *shape,
                                        const struct csv_marks *marks, struct output_cell cell,
                                        char text[OUTPUT_ROOM_BYTES])
{
    char digits[SQL_SCALAR_BYTES];
    sql_units units = 0;
    int lost = 0;
    const bool widens = cell.type == SQLITE_INTEGER && marks->has_floats &&
                        marks->forms == 1U << CSV_NUMBER && cell.bytes.len <= NUMBER_EXACT_DIGITS;
    (void)snprintf(text, OUTPUT_ROOM_BYTES, "%.*s%s", (int)cell.bytes.len, cell.text,
                   widens ? ".0" : "");
    const struct sql_value value = {SQLITE_TEXT, .bytes = meshsync_bytes_of(text)};
    if (shape->kind == SQL_T_DECIMAL && !run->sheet &&
        sql_as_units(value, shape->scale, &units, &lost) && lost < 0) {
        (void)snprintf(text, OUTPUT_ROOM_BYTES, "%s",
                       (const char *)sql_units_text(units, shape->scale, digits).data);
    }
    /* Without a sign, 1e22 resembles a code. */
    char *exponent = cell.type == SQLITE_FLOAT ? strchr(text, 'e') : NULL;
    if (exponent != NULL && exponent[1] >= '0') {
        memmove(exponent + 2, exponent + 1, strlen(exponent));
        exponent[1] = '+';
    }
    char *point = run->style.decimal != '\0' ? strchr(text, '.') : NULL;
    if (point != NULL) {
        *point = run->style.decimal;
    }
    return meshsync_bytes_of(text);
}

static bool output_csv_cell(struct export_run *run, const struct sql_shape *shape,
                            struct csv_marks *marks, const meshsync_type *nested,
                            struct output_cell cell)
{
    char text[OUTPUT_ROOM_BYTES];
    if (cell.type == SQLITE_NULL) {
        export_separate(run);
        return true;
    }
    const enum csv_form form = output_form(shape, cell);
    const meshsync_bytes value =
        cell.number ? output_csv_number(run, shape, marks, cell, text) : cell.bytes;
    if (form != CSV_TEXT && !run->sheet) {
        return csv_marks_write(marks, run, form, nested, value);
    }
    if (form == CSV_BYTES) {
        return export_base64(run, value);
    }
    if (cell.number ? cell.type == SQLITE_FLOAT || value.len <= EXPORT_DIGITS_MAX
                    : cell.type == OUTPUT_JSON && (*cell.text == 't' || *cell.text == 'f')) {
        export_field(run, (const char *)value.data, value.len);
        return true;
    }
    return export_string(run, cell.text, cell.bytes.len) && run->encoded == 0;
}

/* Writes the header after a first pass over the rows, at which it leaves *rows. */
static bool output_csv_header(struct sql_query *query, struct export_run *run,
                              struct csv_marks *marks, const char **rows)
{
    struct io *io = &query->reading.ctx->io;
    bool good = true;
    for (int i = 0; i < query->width; i++) {
        const struct output_cell name = output_next(rows);
        marks[i] = (struct csv_marks){
            .name = name.text, .name_len = name.bytes.len, .key = sql_shape_at(query, i)->key};
    }
    const char *at = *rows;
    for (uint64_t row = 0; row < query->rows; row++) {
        for (int i = 0; i < query->width; i++) {
            char room[OUTPUT_ROOM_BYTES];
            const struct sql_shape *shape = sql_shape_at(query, i);
            const struct output_cell cell = output_loadable(shape, &at, room);
            if (cell.type != SQLITE_NULL) {
                csv_marks_note(&marks[i], run, output_form(shape, cell), cell.text, cell.bytes.len);
                marks[i].has_floats |= cell.type == SQLITE_FLOAT;
                marks[i].forms |= shape->mixture != NULL ? 1U << CSV_JSON : 0;
            }
        }
    }
    const struct csv_marks *hidden = csv_marks_choose(marks, (size_t)query->width, run);
    if (hidden != NULL) {
        return sql_fail(query, MESHSYNC_E_TYPE, CSV_MARKS_REFUSAL, (int)hidden->name_len,
                        hidden->name);
    }
    io_text(io, run->sheet ? "\ufeff" : "");
    export_start_line(run);
    for (int i = 0; i < query->width && good; i++) {
        good = csv_marks_write_name(&marks[i], run) && run->encoded == 0;
    }
    io_text(io, good ? "\r\n" : "");
    return good;
}

static bool output_csv(struct sql_query *query, struct io *io, struct export_run *run)
{
    const char *at = query->result.data;
    struct csv_marks *marks = calloc((size_t)query->width, sizeof *marks);
    meshsync_type *nested = calloc((size_t)query->width, sizeof *nested);
    bool good = marks != NULL && nested != NULL && output_csv_header(query, run, marks, &at);
    for (int i = 0; i < query->width && good; i++) {
        nested[i] = output_nested_type(query, i);
    }
    for (uint64_t row = 0; row < query->rows && good && !io->broken; row++) {
        export_start_line(run);
        for (int i = 0; i < query->width && good; i++) {
            char room[OUTPUT_ROOM_BYTES];
            const struct sql_shape *shape = sql_shape_at(query, i);
            const struct output_cell cell = output_loadable(shape, &at, room);
            if (query->width == 1 && cell.type != SQLITE_BLOB && cell.bytes.len == 0) {
                io_text(io, "\"\""); /* Readers skip a blank line. */
            } else {
                good = output_csv_cell(run, shape, &marks[i], &nested[i], cell);
            }
        }
        io_text(io, good ? "\r\n" : "");
    }
    free(nested);
    free(marks);
    if (run->long_text || run->encoded > 0) {
        return sql_fail(query, MESHSYNC_E_LIMIT,
                        "a value is too long for --spreadsheet (about 8,000 characters); shorten "
                        "it with substr()");
    }
    if (run->runs > 0) {
        cli_warn(query->reading.ctx, "a spreadsheet would run some texts as formulas; use "
                                     "--spreadsheet to keep them as text");
    }
    return good;
}

static size_t output_width(const char *text, size_t len)
{
    size_t width = 0;
    for (size_t at = 0; at < len;) {
        mbstate_t state = {0};
        wchar_t wide = L' ';
        const size_t used =
            (uint8_t)text[at] < 0x80 ? 1 : mbrtowc(&wide, text + at, len - at, &state);
        width += used <= len ? (size_t)abs(wcwidth(wide)) : (text[at] & 0xc0) != 0x80;
        at += used <= len ? used : 1;
    }
    return width;
}

/* Prints text unless `io` is NULL, and returns its width on a terminal. */
static size_t output_put(struct io *io, const char *text, size_t len)
{
    if (io != NULL) {
        io_textn(io, text, len);
    }
    return output_width(text, len);
}

/* Like output_put(), for a cell. */
static size_t output_show(struct io *io, struct output_cell cell)
{
    const bool blob = cell.type == SQLITE_BLOB;
    const char *front = blob ? "x'" : cell.type == SQLITE_NULL ? "NULL" : "";
    size_t width = output_put(io, front, strlen(front));
    for (size_t at = 0; at < cell.bytes.len;) {
        char escape[ESCAPE_BYTES] = "";
        const size_t plain = blob ? 0 : escape_span(cell.text + at, cell.bytes.len - at);
        width += output_put(io, cell.text + at, plain);
        at += plain;
        if (blob) {
            (void)snprintf(escape, sizeof escape, "%02x", cell.bytes.data[at++]);
        } else if (at < cell.bytes.len) {
            at += escape_one(cell.text + at, cell.bytes.len - at, escape);
        }
        width += output_put(io, escape, strlen(escape));
    }
    return width + output_put(io, "'", blob);
}

static void output_repeat(struct io *io, char character, size_t count)
{
    char run[OUTPUT_PAD_MAX];
    memset(run, character, sizeof run);
    io_textn(io, run, count);
}

static void output_table(const struct sql_query *query, struct io *io)
{
    uint8_t widths[SQL_COLUMNS_MAX] = {0};
    bool right[SQL_COLUMNS_MAX] = {false};
    const char *at = query->result.data;
    char count[32];
    for (uint64_t row = 0; row <= query->rows; row++) {
        for (int i = 0; i < query->width; i++) {
            const struct output_cell cell =
                row == 0 ? output_next(&at) : output_readable(sql_shape_at(query, i), &at);
            const size_t width = output_show(NULL, cell);
            if (width > widths[i]) {
                widths[i] = (uint8_t)(width < OUTPUT_PAD_MAX ? width : OUTPUT_PAD_MAX);
            }
            right[i] |= cell.number;
        }
    }
    at = query->result.data;
    for (uint64_t row = 0; row <= query->rows && !io->broken; row++) {
        for (int i = 0; i < query->width; i++) {
            const struct output_cell cell =
                row == 0 ? output_next(&at) : output_readable(sql_shape_at(query, i), &at);
            const size_t width = output_show(NULL, cell);
            const size_t pad = width < widths[i] ? widths[i] - width : 0;
            const bool last = i + 1 == query->width;
            output_repeat(io, ' ', right[i] ? pad : 0);
            (void)output_show(io, cell);
            output_repeat(io, ' ', right[i] || last ? 0 : pad);
            io_text(io, last ? "\n" : "  ");
        }
        for (int i = 0; i < query->width && row == 0; i++) {
            output_repeat(io, '-', widths[i]);
            io_text(io, i + 1 == query->width ? "\n" : "  ");
        }
    }
    io_printf(io, "(%s row%s)\n", group_digits(query->rows, count), plural_s(query->rows));
}

bool sql_print(struct sql_query *query, enum sql_format format, struct export_run *csv)
{
    struct io *io = &query->reading.ctx->io;
    if (format != SQL_AS_TABLE) {
        return (format == SQL_AS_CSV    ? output_csv(query, io, csv)
                : format == SQL_AS_JSON ? output_json(query, io)
                                        : output_jsonl(query, io)) ||
               sql_no_memory(query);
    }
    /* Without this locale, every character counts as one column. */
    locale_t utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", NULL);
    locale_t before = uselocale(utf8);
    output_table(query, io);
    (void)uselocale(before);
    if (utf8 != NULL) {
        freelocale(utf8);
    }
    return true;
}
