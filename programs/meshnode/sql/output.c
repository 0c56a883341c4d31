/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the result of a query, and prints it once it is complete. */
#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <wchar.h>

#include "escape.h"
#include "import_export/export.h"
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

static bool output_hides_type(const struct sql_shape *shape, const char *type,
                              struct output_cell cell)
{
    if (cell.type == SQLITE_NULL || cell.number) {
        return cell.number && sql_is_number(shape->kind) && strcmp(type, "f8") != 0;
    }
    return cell.type == OUTPUT_JSON || cell.type == SQLITE_BLOB
               ? shape->kind != SQL_T_TEXT
               : export_string_hides_type(cell.text, cell.bytes.len, shape->kind == SQL_T_TEXT);
}

/* States the types that the values do not show, so that an import can give them to a new table. */
static bool output_types(const struct sql_query *query, struct io *io, const char *at)
{
    bool hidden[SQL_COLUMNS_MAX] = {false};
    bool good = true;
    bool any = false;
    for (uint64_t row = 0; row < query->rows; row++) {
        for (int i = 0; i < query->width; i++) {
            const struct sql_shape *shape = sql_shape_at(query, i);
            char room[OUTPUT_ROOM_BYTES];
            const char *type = query->types.data + shape->type;
            if (hidden[i] || *type == '\0') {
                (void)output_next(&at);
            } else {
                hidden[i] = output_hides_type(shape, type, output_loadable(shape, &at, room));
            }
        }
    }
    at = query->result.data;
    for (int i = 0; i < query->width && good; i++) {
        const struct output_cell name = output_next(&at);
        if (hidden[i]) {
            const char *type = query->types.data + sql_shape_at(query, i)->type;
            io_text(io, any ? "," : ",\"types\":{");
            good = output_json_cell(io, name);
            io_text(io, ":");
            good = good && output_json_cell(io, output_spelled(SQLITE_TEXT, type));
            any = true;
        }
    }
    io_text(io, any ? "}" : "");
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
    good = good && output_types(query, io, at);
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
    bool good = true;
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
    for (uint64_t row = 0; row < query->rows && good && !io->broken; row++) {
        const char *names = query->result.data;
        for (int i = 0; i < query->width && good; i++) {
            char room[OUTPUT_ROOM_BYTES];
            io_text(io, i > 0 ? "," : "{");
            good = output_json_cell(io, output_next(&names));
            io_text(io, ":");
            good = good && output_json_cell(io, output_loadable(sql_shape_at(query, i), &at, room));
        }
        io_text(io, good ? "}\n" : "");
    }
    return good;
}

static bool output_csv_cell(struct export_run *run, struct output_cell cell)
{
    if (cell.type == SQLITE_NULL) {
        export_separate(run);
    } else if (cell.type == SQLITE_BLOB) {
        return export_base64(run, cell.bytes);
    } else if (cell.type == OUTPUT_JSON && (*cell.text == 't' || *cell.text == 'f')) {
        export_field(run, cell.text, cell.bytes.len);
    } else if (!cell.number ||
               (run->sheet && cell.type != SQLITE_FLOAT && cell.bytes.len > EXPORT_DIGITS_MAX)) {
        return (cell.type == SQLITE_TEXT ? export_string : export_text)(run, cell.text,
                                                                        cell.bytes.len) &&
               run->encoded == 0;
    } else {
        char text[REAL_TEXT_BYTES];
        (void)snprintf(text, sizeof text, "%.*s", (int)cell.bytes.len, cell.text);
        char *point = run->style.decimal != '\0' ? strchr(text, '.') : NULL;
        if (point != NULL) {
            *point = run->style.decimal;
        }
        export_field(run, text, strlen(text));
    }
    return true;
}

static bool output_csv(struct sql_query *query, struct io *io, struct export_run *run)
{
    const char *at = query->result.data;
    bool good = true;
    io_text(io, run->sheet ? "\ufeff" : "");
    for (uint64_t row = 0; row <= query->rows && good && !io->broken; row++) {
        export_start_line(run);
        for (int i = 0; i < query->width && good; i++) {
            char room[OUTPUT_ROOM_BYTES];
            struct output_cell cell =
                row == 0 ? output_next(&at) : output_loadable(sql_shape_at(query, i), &at, room);
            cell.type = row == 0 && cell.type == SQLITE_TEXT ? OUTPUT_WORD : cell.type;
            if (query->width == 1 && cell.type != SQLITE_BLOB && cell.bytes.len == 0) {
                io_text(io, "\"\""); /* Readers skip a blank line. */
            } else {
                good = output_csv_cell(run, cell);
            }
        }
        io_text(io, good ? "\r\n" : "");
    }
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
