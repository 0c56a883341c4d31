/* SPDX-License-Identifier: Apache-2.0 */
/* Splits a large JSON array or object into items, so that only one item is in memory at a time.
 * json_read() parses and validates each item. */
#include "reader/records.h"

#include <stdio.h>
#include <string.h>

#include "reader/cells.h"

enum { ITEMS_NAMES_MAX = 65536, ITEMS_TYPES_BYTES_MAX = 1 << 20 };

void item_reader_init(struct item_reader *reader, struct byte_reader *in, bool inner,
                      const char *list)
{
    *reader = (struct item_reader){.in = in,
                                   .list = list,
                                   .inner = inner || list != NULL,
                                   .first = true,
                                   .place = ITEMS_START};
}

void item_reader_fini(struct item_reader *reader)
{
    text_fini(&reader->text);
    json_decref(reader->columns);
    json_decref(reader->types);
}

static int items_skip(struct item_reader *reader)
{
    int byte = byte_peek(reader->in);
    while (byte == ' ' || byte == '\t' || byte == '\r' || byte == '\n') {
        (void)byte_take(reader->in);
        byte = byte_peek(reader->in);
    }
    return byte;
}

static const char items_too_long[] = "the value is longer than 32 MiB, or memory ran out";

/* Consumes one value, and saves its text if `keep` is set. The syntax is not validated here. */
static const char *items_collect(struct item_reader *reader, bool keep)
{
    uint64_t depth = 0;
    bool in_string = false;
    bool empty = true;
    reader->text.len = 0;
    reader->line = reader->in->line;
    for (;;) {
        int byte = byte_peek(reader->in);
        if (byte == BYTES_END) {
            return depth > 0 || in_string || empty ? "the file ends too early" : NULL;
        }
        bool ends = byte == ',' || byte == ']' || byte == '}' || byte == ':';
        if (!in_string && depth == 0 && ends) {
            return empty ? "a value is missing (one comma too many?)" : NULL;
        }
        (void)byte_take(reader->in);
        empty = false;
        if (keep && !text_push(&reader->text, (char)byte)) {
            return items_too_long;
        }
        if (in_string && byte == '\\') {
            int next = byte_take(reader->in);
            if (keep && next != BYTES_END && !text_push(&reader->text, (char)next)) {
                return items_too_long;
            }
        } else if (byte == '"') {
            in_string = !in_string;
        } else if (!in_string && (byte == '{' || byte == '[')) {
            depth++;
        } else if (!in_string && (byte == '}' || byte == ']')) {
            depth--;
        }
    }
}

static const char *items_parse(struct item_reader *reader, json_t **json)
{
    const char *problem = items_collect(reader, true);
    if (problem != NULL) {
        return problem;
    }
    struct json_syntax_error error;
    *json = (reader->nonfinite ? json_read_nonfinite : json_read_shallow)(reader->text.data,
                                                                          reader->text.len, &error);
    if (*json != NULL) {
        return NULL;
    }
    for (size_t i = 0; i < error.at; i++) {
        char byte = reader->text.data[i];
        reader->line += byte == '\n' || (byte == '\r' && reader->text.data[i + 1] != '\n') ? 1 : 0;
    }
    (void)snprintf(reader->message, sizeof reader->message, "invalid JSON: %s", error.message);
    return reader->message;
}

static const char *items_begin(struct item_reader *reader)
{
    int byte = items_skip(reader);
    reader->line = reader->in->line;
    if (byte != '[' && byte != '{') {
        return "the file must contain an array or an object, with nothing before it";
    }
    (void)byte_take(reader->in);
    reader->place = byte == '[' ? ITEMS_ARRAY : ITEMS_OBJECT;
    return NULL;
}

/* Advances to the next item of a JSON array or object, whose closing bracket is `closing`. Returns
 * 1 at an item, 0 at the closing bracket, or -1 on error. */
static int items_step(struct item_reader *reader, int closing, const char **problem)
{
    int byte = items_skip(reader);
    reader->line = reader->in->line;
    if (byte == closing) {
        (void)byte_take(reader->in);
        return 0;
    }
    if (!reader->first) {
        if (byte != ',') {
            *problem = byte == BYTES_END ? "the file ends too early" : "a comma is missing";
            return -1;
        }
        (void)byte_take(reader->in);
        (void)items_skip(reader);
    }
    reader->first = false;
    return 1;
}

/* Reads the rest of an array of column names. Returns 2, or -1 on error. */
static int items_columns(struct item_reader *reader, const char **problem)
{
    json_t *name = NULL;
    json_decref(reader->columns);
    reader->columns = json_array();
    reader->first = true;
    while (*problem == NULL && items_step(reader, ']', problem) > 0 &&
           (*problem = items_parse(reader, &name)) == NULL) {
        const bool good = json_is_text(name) &&
                          json_array_size(reader->columns) < ITEMS_NAMES_MAX &&
                          strlen(json_string_value(name)) == json_string_length(name);
        if (json_array_append_new(reader->columns, name) != 0 || !good) {
            *problem = "the member \"columns\" must be an array of at most 65,536 names";
        }
    }
    return *problem == NULL ? 2 : -1;
}

/* The result must not borrow from the text, which the next item replaces. */
static const char *items_types(struct item_reader *reader)
{
    struct json_syntax_error error;
    const char *problem = items_collect(reader, true);
    if (problem == NULL && reader->text.len <= ITEMS_TYPES_BYTES_MAX) {
        reader->types = json_read(reader->text.data, reader->text.len, &error);
    }
    return problem != NULL || reader->types != NULL
               ? problem
               : "the member \"types\" must be JSON of at most 1 MiB";
}

/* Replaces a row that is an array by an object. */
static const char *items_name(const struct item_reader *reader, json_t **item)
{
    struct json_cursor cursor;
    if (reader->columns == NULL || !json_cursor_init(&cursor, *item)) {
        return NULL;
    }
    const size_t count = json_array_size(reader->columns);
    json_t *row = json_object();
    const char *problem = cursor.count != count
                              ? "the row does not have one value for each of the \"columns\""
                              : NULL;
    for (size_t i = 0; problem == NULL && i < count; i++) {
        const char *name = json_string_value(json_array_get(reader->columns, i));
        problem = json_object_set_new(row, name, json_cursor_next(&cursor)) != 0 ? "out of memory"
                  : json_object_size(row) <= i ? "the \"columns\" have a name twice: rename one"
                                               : NULL;
    }
    json_decref(*item);
    *item = row;
    return problem;
}

/*
 * Handles an array inside the top-level object, just after the array's opening bracket. If the
 * array holds the rows to import, starts reading them; otherwise skips the array. Without --list,
 * only an array of objects, or one of arrays after "columns", can hold the rows. Returns 2 if the
 * caller should continue reading, or -1 on error.
 */
static int items_list(struct item_reader *reader, const char *name, const char **problem)
{
    bool wanted = reader->list == NULL || strcmp(reader->list, name) == 0;
    const int first = items_skip(reader);
    if (first == '"' && !(wanted && reader->list != NULL) && strcmp(name, "columns") == 0) {
        return items_columns(reader, problem);
    }
    bool rows = first == '{' || (first == '[' && reader->columns != NULL);
    if (rows) {
        reader->lists_count++;
        cell_list(reader->lists, sizeof reader->lists, name, strlen(name));
    }
    if (rows && reader->list == NULL && reader->lists_count > 1) {
        (void)snprintf(reader->message, sizeof reader->message,
                       "the file has several lists, %s: choose one with " OPTION("list NAME"),
                       reader->lists);
        *problem = reader->message;
        return -1;
    }
    bool taken = wanted && (rows || reader->list != NULL || items_skip(reader) == ']');
    reader->list_found = reader->list_found || taken;
    reader->first = true;
    reader->place = taken ? ITEMS_INNER_ARRAY : ITEMS_SKIPPED;
    return 2;
}

/* Handles a member of the top-level object. Normally stores the member in *item and returns 1. If
 * reader->inner is set, only looks for the array of rows and returns 2, which tells the caller to
 * continue reading. Returns -1 on error. */
static int items_member(struct item_reader *reader, json_t **item, const char **problem)
{
    json_t *name = NULL;
    json_t *value = NULL;
    *problem = items_parse(reader, &name);
    if (*problem == NULL && (!json_is_text(name) || items_skip(reader) != ':')) {
        *problem = "a member must be a name, a colon and a value";
    }
    if (*problem != NULL) {
        json_decref(name);
        return -1;
    }
    (void)byte_take(reader->in);
    if (items_skip(reader) == '[' && reader->inner) {
        (void)byte_take(reader->in);
        int got = items_list(reader, json_string_value(name), problem);
        json_decref(name);
        return got;
    }
    const bool types = reader->columns != NULL && reader->types == NULL && !reader->list_found &&
                       strcmp(json_string_value(name), "types") == 0;
    *problem = types           ? items_types(reader)
               : reader->inner ? items_collect(reader, false)
                               : items_parse(reader, &value);
    if (*problem != NULL || reader->inner) {
        json_decref(name);
        json_decref(value);
        return *problem != NULL ? -1 : 2; /* The rows are in an inner array, so the other members
                                             are ignored. */
    }
    *item = json_object();
    bool good = json_object_set_new(*item, "key", name) == 0;
    good = json_object_set_new(*item, "value", value) == 0 && good;
    *problem = good ? NULL : "out of memory";
    return good ? 1 : -1;
}

/* At the end of the top-level object, returns an error message if the array of rows was not
 * found. */
static const char *items_missed(struct item_reader *reader)
{
    if (!reader->inner || reader->list_found) {
        return NULL;
    }
    if (reader->list == NULL) {
        return "the object has no member that is an array of rows (JSON lines need " OPTION(
            "format jsonl") ")";
    }
    (void)snprintf(reader->message, sizeof reader->message,
                   "there is no list '%.48s'; the lists are %s", reader->list,
                   reader->lists[0] != '\0' ? reader->lists : "none");
    return reader->message;
}

/* Handles the end of a JSON array or object. Returns 0 at the end of the top-level value, 2 if the
 * caller should continue reading, or -1 on error. */
static int items_close(struct item_reader *reader, const char **problem)
{
    if (reader->place == ITEMS_INNER_ARRAY || reader->place == ITEMS_SKIPPED) {
        reader->place = ITEMS_OBJECT;
        reader->first = false;
        return 2;
    }
    *problem = reader->place == ITEMS_OBJECT ? items_missed(reader) : NULL;
    if (*problem != NULL) {
        return -1;
    }
    reader->place = ITEMS_DONE;
    if (items_skip(reader) != BYTES_END) {
        reader->line = reader->in->line;
        *problem =
            "more text follows the end of the JSON (JSON lines need " OPTION("format jsonl") ")";
        return -1;
    }
    return 0;
}

static int items_next(struct item_reader *reader, json_t **item, const char **problem)
{
    if (reader->place == ITEMS_START) {
        *problem = items_begin(reader);
        if (*problem != NULL) {
            return -1;
        }
    }
    if (reader->place == ITEMS_DONE) {
        return 0;
    }
    int got = items_step(reader, reader->place == ITEMS_OBJECT ? '}' : ']', problem);
    if (got <= 0) {
        return got < 0 ? -1 : items_close(reader, problem);
    }
    if (reader->place == ITEMS_OBJECT) {
        return items_member(reader, item, problem);
    }
    if (reader->place == ITEMS_SKIPPED) {
        *problem = items_collect(reader, false);
        return *problem == NULL ? 2 : -1;
    }
    *problem = items_parse(reader, item);
    *problem = *problem != NULL ? *problem : items_name(reader, item);
    return *problem == NULL ? 1 : -1;
}

int item_reader_next(struct item_reader *reader, json_t **item, const char **problem)
{
    int got = 2;
    while (got == 2) {
        *item = NULL;
        *problem = NULL;
        got = items_next(reader, item, problem);
    }
    if (got < 0) {
        json_decref(*item);
        *item = NULL;
        *problem = byte_error(reader->in) != NULL ? byte_error(reader->in) : *problem;
    }
    return got;
}
