/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes meshnode's readers of CSV, JSON, JSON Lines and transaction lines, and the conversion of
 * rows to writes. The first input byte selects the target, and the second sets the read size.
 *
 * Accepted CSV and JSON must survive a round trip. A detected header must have the requested
 * columns. Text escaped for a spreadsheet must be reversible and must not start a formula. Text
 * escaped for a terminal must have no control characters.
 */
#include <stdlib.h>
#include <string.h>

#include "fuzz/kit.h"
#include "fuzz/node_fixture.h"
#include "meshnode/escape.h"
#include "meshnode/import_export/csv_write.h"
#include "meshnode/import_export/rows.h"
#include "reader/cells.h"
#include "reader/records.h"

enum { AGAIN_BYTES_MAX = 8 << 20, ROWS_MAX = 2000 };

/* Standard input and output of a command, in memory. */
struct memory_io {
    struct kit_input input;
    size_t part; /* Bytes given at a time. */
    struct msy_buf *out;
};

static bool memory_write(void *self, enum io_stream stream, const void *data, size_t len)
{
    struct memory_io *memory = (struct memory_io *)self;
    (void)stream;
    return memory->out == NULL || msy_buf_append(memory->out, data, len) == MESHSYNC_OK;
}

static ssize_t memory_read(void *self, void *data, size_t len)
{
    struct memory_io *memory = (struct memory_io *)self;
    meshsync_bytes taken = kit_take(&memory->input, len < memory->part ? len : memory->part);
    if (taken.len > 0) {
        memcpy(data, taken.data, taken.len);
    }
    return (ssize_t)taken.len;
}

static bool memory_alive(void *self)
{
    (void)self;
    return true;
}

static const struct io_ops memory_ops = {memory_write, memory_read, memory_alive};

/* ---- CSV ---- */

/* What a cell may be taken for. */
static void cell(const struct text *field, char decimal)
{
    const struct cell_style style = {.decimal = decimal, .separator = ';'};
    const char *text = field->data != NULL ? field->data : "";
    char number[CELL_NUMBER_BYTES_MAX];
    char words[CELL_MESSAGE_BYTES];
    double real = 0;
    int64_t integer = 0;
    bool truth = false;
    (void)cell_bool(text, field->len, &truth, words);
    if (cell_float(text, field->len, &style, number, words)) {
        char *end = NULL;
        real = strtod(number, &end);
        kit_must(end != number && *end == 0);
    }
    (void)(cell_int(text, field->len, &style, number, words) && parse_i64(number, &integer));
    (void)real;
}

/* Reads records and writes them again; how many there were. */
static int csv_copy(struct io *io, struct io *to)
{
    struct byte_reader bytes;
    struct csv_reader reader;
    const char *wrong = NULL;
    int records = 0;
    kit_must(byte_reader_init(&bytes, io_input(io), NULL));
    csv_reader_init(&reader, &bytes, ',');
    int result = csv_reader_next(&reader, &wrong);
    while (result > 0) {
        kit_must(reader.fields_count <= CSV_FIELDS_MAX);
        for (size_t i = 0; i < reader.fields_count; i++) {
            cell(&reader.fields[i], i % 2 == 0 ? 0 : ',');
            io_text(to, i == 0 ? "" : ",");
            csv_write_field(to, reader.fields[i].data != NULL ? reader.fields[i].data : "",
                            reader.fields[i].len, ',');
            sheet_read_field(&reader.fields[i]);
        }
        io_text(to, "\r\n");
        records += 1;
        result = csv_reader_next(&reader, &wrong);
    }
    kit_must(result == 0 || wrong != NULL);
    csv_reader_fini(&reader);
    byte_reader_fini(&bytes);
    return result == 0 ? records : -1;
}

/* Does the text begin with what means another encoding, or no text? */
static bool marked(const struct msy_buf *text)
{
    size_t len = text->len < 4 ? text->len : 4;
    return len == 0 || memchr(text->data, 0, len) != NULL || text->data[0] >= 0x80 ||
           text->data[0] == 'P' || text->data[0] == 0x1f || text->data[0] == 0x28;
}

static void csv(struct memory_io *memory)
{
    static struct msy_alloc alloc;
    struct msy_buf once;
    struct msy_buf twice;
    struct io in;
    struct io out;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&once, &alloc, AGAIN_BYTES_MAX);
    msy_buf_init(&twice, &alloc, AGAIN_BYTES_MAX);
    struct memory_io to = {.part = 1, .out = &once};
    kit_must(io_init(&in, &memory_ops, memory) && io_init(&out, &memory_ops, &to));
    int records = csv_copy(&in, &out);
    io_flush(&out);
    if (records > 0 && !out.broken && !marked(&once)) {
        struct memory_io again = {
            .input = {once.data, once.data + once.len}, .part = 7, .out = &twice};
        struct io second;
        kit_must(io_init(&second, &memory_ops, &again));
        kit_must(csv_copy(&second, &second) == records);
        io_flush(&second);
        kit_must(once.len == twice.len && memcmp(once.data, twice.data, once.len) == 0);
        io_fini(&second);
    }
    io_fini(&in);
    io_fini(&out);
    msy_buf_fini(&once);
    msy_buf_fini(&twice);
}

/* The record on the line that the search reports is a header. */
static void header(struct memory_io *memory, uint32_t options)
{
    static const char *const comments[] = {"#", "//", NULL};
    const struct csv_wanted wanted = {.names = {"key"},
                                      .comments = (options & 1) != 0 ? comments : NULL,
                                      .literal = (options & 2) != 0,
                                      .pinned = (options & 4) != 0};
    struct byte_reader bytes;
    struct csv_reader reader;
    struct io io;
    const char *wrong = NULL;
    kit_must(io_init(&io, &memory_ops, memory) && byte_reader_init(&bytes, io_input(&io), NULL));
    const struct csv_layout layout = csv_layout_find(&bytes, &wanted);
    kit_must(bytes.bytes == 0);
    kit_must(layout.header != CSV_HEADER_AMBIGUOUS || layout.other_line < layout.line);
    while (bytes.line < layout.line) {
        kit_must(byte_peek(&bytes) != BYTES_END);
        byte_skip_line(&bytes);
    }
    csv_reader_init(&reader, &bytes, layout.separator);
    reader.comments = wanted.comments;
    reader.literal = wanted.literal;
    if (layout.header == CSV_HEADER_FOUND && csv_reader_next(&reader, &wrong) > 0) {
        kit_must(reader.line == layout.line && layout.above < layout.line);
        kit_must(csv_column(reader.fields, reader.fields_count, "key") >= 0);
    }
    csv_reader_fini(&reader);
    byte_reader_fini(&bytes);
    io_fini(&io);
}

static void sheet(meshsync_bytes text, char separator)
{
    static struct msy_alloc alloc;
    struct msy_buf file;
    struct sheet_row sheet_row = {.separator = separator, .first = true};
    struct io io;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&file, &alloc, AGAIN_BYTES_MAX);
    struct memory_io to = {.out = &file};
    kit_must(io_init(&io, &memory_ops, &to));
    const bool wrote = sheet_write_field(&io, &sheet_row, (const char *)text.data, text.len);
    io_flush(&io);
    if (wrote && !io.broken) {
        struct byte_reader bytes = {.chunk = file.data, .len = file.len, .ended = true};
        struct csv_reader reader;
        const char *wrong = NULL;
        for (size_t i = 0; i + 1 < file.len; i++) {
            kit_must(memchr(",;\t\r\n", file.data[i], 5) == NULL ||
                     !sheet_runs((const char *)file.data + i + 1, file.len - i - 1));
        }
        csv_reader_init(&reader, &bytes, separator);
        kit_must(csv_reader_next(&reader, &wrong) == 1 && reader.fields_count == 1);
        sheet_read_field(&reader.fields[0]);
        kit_must(reader.fields[0].len == text.len &&
                 memcmp(reader.fields[0].data, text.data, text.len) == 0);
        csv_reader_fini(&reader);
    }
    io_fini(&io);
    msy_buf_fini(&file);
}

/* Text that is written rather than read. */
static void output(struct memory_io *memory)
{
    meshsync_bytes text = kit_take(&memory->input, (size_t)(memory->input.end - memory->input.at));
    char library[64];
    if (text.len == 0) {
        return;
    }
    char *line = strndup((const char *)text.data, text.len);
    char *safe = line != NULL ? escape_line(line) : NULL;
    kit_must(safe != NULL);
    const size_t span = escape_span(safe, strlen(safe));
    kit_must(utf8_valid(safe, span) && (safe[span] == 0 || strcmp(safe + span, "\n") == 0));
    msy_text_escape(line, library, sizeof library); /* The library has the same rules. */
    kit_must(escape_span(library, strlen(library)) == strlen(library));
    free(safe);
    free(line);
    text.len = msy_utf8_prefix(text.data, text.len);
    if (text.len > 0) {
        sheet(text, ",;\t "[memory->part % 4]);
    }
}

/* ---- JSON ---- */

static void row(json_t *item, uint32_t number)
{
    struct row_error error = {.status = MESHSYNC_OK};
    meshsync_txn *txn = NULL;
    kit_must(meshsync_txn_begin(place_get()->space, &txn, NULL) == MESHSYNC_OK);
    struct row_target target = {
        .txn = txn, .collection = "c", .type = MESHSYNC_REGISTER + (int32_t)(number % 4)};
    struct tables tables = {.space = place_get()->space};
    const bool good = number % 3 == 1 ? row_apply_op(&tables, txn, 0, item, &error)
                                      : row_apply_exported(&target, item, &error);
    kit_must(good || (error.status != MESHSYNC_OK && error.message[0] != 0));
    tables_close(&tables);
    meshsync_txn_abort(txn);
}

static void items(struct memory_io *memory, bool inner)
{
    struct byte_reader bytes;
    struct item_reader reader;
    struct io io;
    const char *wrong = NULL;
    json_t *item = NULL;
    uint32_t rows = 0;
    kit_must(io_init(&io, &memory_ops, memory) && byte_reader_init(&bytes, io_input(&io), NULL));
    item_reader_init(&reader, &bytes, inner, NULL);
    int result = item_reader_next(&reader, &item, &wrong);
    while (result > 0 && rows < ROWS_MAX) {
        row(item, rows);
        json_decref(item);
        rows += 1;
        result = item_reader_next(&reader, &item, &wrong);
    }
    if (result > 0) {
        json_decref(item);
    }
    kit_must(result >= 0 || wrong != NULL);
    item_reader_fini(&reader);
    byte_reader_fini(&bytes);
    io_fini(&io);
}

/* White space makes the text long enough to be deferred, which must not change the result. */
static void shallow(meshsync_bytes text, const json_t *tree)
{
    struct json_syntax_error wrong;
    char *padded = malloc(text.len + JSON_TREE_BYTES_MAX);
    kit_must(padded != NULL);
    memset(mempcpy(padded, text.data, text.len), ' ', JSON_TREE_BYTES_MAX);
    json_t *item = json_read_shallow(padded, text.len + JSON_TREE_BYTES_MAX, &wrong);
    char *got = json_text(item, JSON_ONE_LINE);
    char *wanted = json_text(tree, JSON_ONE_LINE);
    kit_must(got == NULL || wanted == NULL ? got == wanted : strcmp(got, wanted) == 0);
    json_decref(item);
    free(wanted);
    free(got);
    free(padded);
}

static void lines(struct memory_io *memory, uint8_t first)
{
    size_t left = (size_t)(memory->input.end - memory->input.at);
    meshsync_bytes text = kit_take(&memory->input, left);
    struct json_syntax_error wrong;
    json_t *item = json_read((const char *)text.data, text.len, &wrong);
    kit_must(item != NULL || (wrong.message[0] != 0 && wrong.at <= text.len));
    if (text.len % 8 == 1) { /* The padding is slow. */
        shallow(text, item);
    }
    if (item != NULL) {
        char *once = json_text(item, first % 8 < 4 ? JSON_ONE_LINE : JSON_INDENTED);
        json_t *again = json_read(once, strlen(once), &wrong);
        char *twice = json_text(again, first % 8 < 4 ? JSON_ONE_LINE : JSON_INDENTED);
        kit_must(twice != NULL && strcmp(once, twice) == 0);
        json_decref(again);
        free(once);
        free(twice);
        row(item, first / 4u);
        json_decref(item);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct memory_io memory = {.input = {data, data + size}};
    uint8_t which = kit_u8(&memory.input);
    memory.part = 1u + kit_u8(&memory.input);
    switch (which % 4) {
    case 0:
        csv(&(struct memory_io){.input = memory.input, .part = memory.part});
        header(&(struct memory_io){.input = memory.input, .part = memory.part}, which / 4U);
        output(&memory);
        break;
    case 1: items(&memory, false); break;
    case 2: items(&memory, true); break;
    case 3: lines(&memory, which); break;
    }
    return 0;
}
