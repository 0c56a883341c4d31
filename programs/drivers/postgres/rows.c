/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the conversion of values, keys and rows. */
#include "drivers/postgres/rows.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "reader/utf8.h"

enum {
    ROW_BYTES_MAX = 28 << 20, /* A value of 4 MiB fits with any escapes, and the line fits too. */
    KEY_BYTES_MAX = 4096,     /* More than the store accepts, so a key cut here is refused. */
    HELD_BYTES_MAX = 64 << 20 /* Beyond this, a snapshot replaces the transaction. */
};

#define AS_TEXT "; list the column in text_columns"
static const char too_large[] = "makes the row too large; omit the column from the publication";
static const char malformed[] = "has a malformed value" AS_TEXT;
static const char infinite[] = "is infinite, which a date or time cannot be" AS_TEXT;

/* ---- Values ---- */

static struct span plain_bytes(struct text *out, struct span hex)
{
    uint8_t block[768]; /* A multiple of 3, so that the encoded blocks can be joined. */
    for (size_t at = 2, len = 0; at < hex.len; at += 2 * len) {
        const size_t digits = hex.len - at < 2 * sizeof block ? hex.len - at : 2 * sizeof block;
        if (sodium_hex2bin(block, sizeof block, hex.data + at, digits, NULL, &len, NULL) != 0) {
            return (struct span){NULL, 0};
        }
        text_add_base64url(out, (struct span){(const char *)block, len});
    }
    return text_span(out);
}

static bool is_infinite(enum pg_form form, struct span value)
{
    return (form == PG_DATE || form == PG_TIMESTAMP) &&
           (span_is(value, "infinity") || span_is(value, "-infinity"));
}

/* ISO 8601 needs a sign on years outside 0 to 9999. */
static struct span plain_time(struct text *out, struct span value)
{
    const bool bc = value.len > 3 && memcmp(value.data + value.len - 3, " BC", 3) == 0;
    size_t at = 0;
    int year = 0;
    for (; at < value.len && at < 7 && value.data[at] >= '0' && value.data[at] <= '9'; at++) {
        year = year * 10 + (value.data[at] - '0');
    }
    if (!bc && at == 4) {
        return value;
    }
    text_printf(out, "%+05d", bc ? 1 - year : year);
    text_add(out, value.data + at, value.len - at - (bc ? 3 : 0));
    return text_span(out);
}

/* Returns the text of a cell, or an absent span if the value is malformed. */
static struct span plain(struct pg_rows *rows, enum pg_form form, struct span value)
{
    rows->scalar.len = 0;
    if (form == PG_BOOL) {
        return span_of(span_is(value, "t") ? "true" : "false");
    }
    if ((form == PG_DATE || form == PG_TIMESTAMP) && !is_infinite(form, value)) {
        return plain_time(&rows->scalar, value);
    }
    return form == PG_BYTES ? plain_bytes(&rows->scalar, value) : value;
}

static bool is_integer(struct span text)
{
    const size_t first = text.len > 0 && text.data[0] == '-';
    size_t at = first;
    while (at < text.len && text.data[at] >= '0' && text.data[at] <= '9') {
        at++;
    }
    return at == text.len && at > first && (text.data[first] != '0' || text.len == 1);
}

/* The text is valid JSON. */
static bool is_json_null(struct span text)
{
    size_t at = 0;
    while (at + 1 < text.len && text.data[at] <= ' ') {
        at++;
    }
    return text.data[at] == 'n';
}

/* This and the next functions return NULL, or what is wrong with the column. */
static const char *add_scalar(struct pg_rows *rows, enum pg_form form, struct span value)
{
    const struct span text = plain(rows, form, value);
    if (text.data == NULL) {
        return malformed;
    }
    if (form == PG_BOOL || (form == PG_INTEGER && is_integer(text))) {
        text_add(rows->out, text.data, text.len);
    } else if (form == PG_FLOAT && (is_integer(text) || span_is(text, "-0"))) {
        text_add(rows->out, text.data, text.len);
        text_add_str(rows->out, ".0"); /* An integer would have to fit the float exactly. */
    } else if (form == PG_DECIMAL && span_is(text, "NaN")) {
        return "is NaN, which a decimal cannot hold" AS_TEXT " or float_columns";
    } else if (!utf8_valid(text.data, text.len)) {
        return "is not UTF-8; correct the value";
    } else if (form != PG_JSON) {
        text_add_quoted(rows->out, text);
    } else if (!scan_valid(text)) {
        return "has JSON that is nested too deeply or is not Unicode" AS_TEXT;
    } else if (is_json_null(text)) {
        return "has the JSON value null, which a table does not tell from NULL" AS_TEXT;
    } else {
        text_add_json(rows->out, text);
    }
    return NULL;
}

/* Takes the text up to a delimiter, or all of it. */
static struct span take_until(struct span *rest, char delimiter)
{
    const char *end = memchr(rest->data, delimiter, rest->len);
    const struct span taken = {rest->data, end != NULL ? (size_t)(end - rest->data) : rest->len};
    const size_t used = taken.len + (end != NULL);
    *rest = (struct span){rest->data + used, rest->len - used};
    return taken;
}

/* A vector is [1,0,2], and a sparse one is {1:1,3:2}/3. Both become dense. */
static const char *add_vector(struct pg_rows *rows, bool sparse, struct span value)
{
    int64_t size = 0;
    int64_t count = 0;
    (void)take_until(&value, sparse ? '{' : '[');
    struct span items = take_until(&value, sparse ? '}' : ']');
    (void)take_until(&value, '/');
    if (sparse && (!scan_int(value, &size) || size > PG_VECTOR_ITEMS_MAX)) {
        return malformed;
    }
    text_add_str(rows->out, "[");
    while (items.len > 0) {
        int64_t index = count + 1;
        if (sparse &&
            (!scan_int(take_until(&items, ':'), &index) || index <= count || index > size)) {
            return malformed;
        }
        text_add(rows->out, ",", count > 0);
        while (++count < index) {
            text_add_str(rows->out, "0.0,");
        }
        if (add_scalar(rows, PG_FLOAT, take_until(&items, ',')) != NULL) {
            return malformed;
        }
    }
    for (; count < size; count++) {
        text_add_str(rows->out, count > 0 ? ",0.0" : "0.0");
    }
    text_add_str(rows->out, "]");
    return NULL;
}

static const char *add_element(struct pg_rows *rows, const struct pg_column *column,
                               struct span value)
{
    const enum pg_form form = column->form;
    if (!column->any_depth && is_infinite(form, value)) { /* In JSON, any time is a string. */
        return infinite;
    }
    /* In JSON, no column type turns quoted digits into a number. */
    if (column->any_depth && (form == PG_FLOAT || form == PG_VECTOR) && scan_valid(value)) {
        return add_scalar(rows, PG_JSON, value);
    }
    return form == PG_VECTOR || form == PG_SPARSE_VECTOR
               ? add_vector(rows, form == PG_SPARSE_VECTOR, value)
               : add_scalar(rows, form, value);
}

static const char *add_item(struct pg_rows *rows, const struct pg_column *column, const char **from,
                            const char *end)
{
    const bool quoted = **from == '"';
    const char *at = *from + quoted;
    rows->item.len = 0;
    for (; at < end && (quoted ? *at != '"' : *at != ',' && *at != '}'); at++) {
        at += *at == '\\' && at + 1 < end;
        text_add(&rows->item, at, 1);
    }
    *from = at + (quoted && at < end);
    if (!quoted && span_is(text_span(&rows->item), "NULL")) {
        text_add_str(rows->out, "null");
        return NULL;
    }
    return add_element(rows, column, text_span(&rows->item));
}

static const char *add_array(struct pg_rows *rows, const struct pg_column *column,
                             struct span value)
{
    const char *const end = value.data + value.len;
    const char *at = memchr(value.data, '{', value.len); /* Bounds may precede it. */
    int depth = 0;
    if (at != NULL && at != value.data) {
        return "has a lower bound other than 1, which a list cannot have" AS_TEXT;
    }
    while (at != NULL && at < end) {
        for (; at < end && *at == '{' && depth <= column->dimensions; at++, depth++) {
            text_add_str(rows->out, "[");
        }
        if (at < end && (*at != '}' || at[-1] != '{')) {
            if (depth != column->dimensions && !column->any_depth) {
                rows->misfit = column;
                return "has other dimensions than its captured rows" AS_TEXT " or json_columns";
            }
            const char *problem = add_item(rows, column, &at, end);
            if (problem != NULL) {
                return problem;
            }
        }
        for (; at < end && *at == '}' && depth > 0; at++, depth--) {
            text_add_str(rows->out, "]");
        }
        if (depth == 0 || at == end || *at++ != ',') {
            break;
        }
        text_add_str(rows->out, ",");
    }
    return depth == 0 && at == end ? NULL : malformed;
}

static const char *add_value(struct pg_rows *rows, const struct pg_column *column,
                             struct span value)
{
    if (value.data == NULL) {
        text_add_str(rows->out, "null");
        return NULL;
    }
    if (value.len > ROW_BYTES_MAX) {
        return too_large;
    }
    return column->dimensions > 0 ? add_array(rows, column, value)
                                  : add_element(rows, column, value);
}

/* ---- Rows ---- */

static bool make_key(struct pg_rows *rows, const struct pg_table *table, const struct pg_tuple *row,
                     struct text *key)
{
    key->len = 0;
    if (row->count != table->count) {
        return false;
    }
    for (size_t i = 0; i < table->key_count; i++) {
        struct span part = row->values[table->key[i]].text;
        part = part.data != NULL ? plain(rows, table->columns[table->key[i]].form, part) : part;
        if (part.data == NULL) {
            return false;
        }
        text_add(key, "/", i > 0);
        for (size_t at = 0; at < part.len && key->len < KEY_BYTES_MAX; at++) {
            if (table->key_count > 1 && (part.data[at] == '/' || part.data[at] == '\\')) {
                text_add(key, "\\", 1);
            }
            text_add(key, part.data + at, 1);
        }
    }
    return true;
}

/* A collection has no row under a key that its columns cannot hold, and refuses to delete one. */
static bool can_exist(const struct pg_table *table, const struct pg_tuple *row)
{
    for (size_t i = 0; i < row->count; i++) {
        if (table->columns[i].in_key && is_infinite(table->columns[i].form, row->values[i].text)) {
            return false;
        }
    }
    return true;
}

static void begin_op(struct text *out, const char *op, const struct pg_table *table,
                     struct text *key)
{
    text_add_str(out, "{\"op\":\"");
    text_add_str(out, op);
    text_add_str(out, "\",\"collection\":");
    text_add(out, table->collection.data, table->collection.len);
    text_add_str(out, ",\"key\":");
    text_add_bytes(out, text_span(key));
}

static void add_del(struct pg_rows *rows, const struct pg_table *table, struct text *key)
{
    begin_op(rows->out, "del", table, key);
    text_add_str(rows->out, "}\n");
}

static void add_reject(struct pg_rows *rows, const struct pg_table *table,
                       const struct pg_column *column, const char *problem)
{
    struct text *text = &rows->item;
    text->len = 0;
    (void)scan_string((struct span){table->collection.data, table->collection.len}, text);
    text_printf(text, "/%s", text_str(&rows->key));
    text_add_str(rows->out, "{\"reject\":");
    text_add_quoted(rows->out, text_span(text));
    text->len = 0;
    text_printf(text, "column \"%s\" %s", column->name, problem);
    text_add_str(rows->out, ",\"reason\":");
    text_add_quoted(rows->out, text_span(text));
    text_add_str(rows->out, "}\n");
}

/* Writes the row under rows->key. Returns false if it wrote a dead letter instead. */
static bool add_row(struct pg_rows *rows, const char *op, const struct pg_table *table,
                    const struct pg_tuple *row, struct text *from)
{
    struct text *out = rows->out;
    const size_t start = out->len;
    begin_op(out, op, table, &rows->key);
    if (rows->updating && strcmp(op, "patch") == 0) {
        text_add_str(out, ",\"existed\":true");
    }
    if (from != NULL) {
        text_add_str(out, ",\"from\":");
        text_add_bytes(out, text_span(from));
    }
    text_add_str(out, ",\"type\":\"json\",\"if_refused\":\"del\",\"value\":{");
    for (size_t i = 0, written = 0; i < table->count; i++) {
        const struct pg_column *column = &table->columns[i];
        if (column->in_key && is_infinite(column->form, row->values[i].text)) {
            out->len = start;
            add_reject(rows, table, column, infinite);
            return false;
        }
        if (column->in_key || row->values[i].unchanged) {
            continue;
        }
        text_add(out, ",", written++ > 0);
        text_add(out, column->member.data, column->member.len);
        text_add(out, ":", 1);
        const char *problem = add_value(rows, column, row->values[i].text);
        if (problem != NULL || out->len - start > ROW_BYTES_MAX) {
            out->len = start;
            add_reject(rows, table, column, problem != NULL ? problem : too_large);
            return false;
        }
    }
    text_add_str(out, "}}\n");
    return true;
}

bool pg_rows_copy(struct pg_rows *rows, const struct pg_table *table, const struct pg_tuple *row)
{
    const bool matches = make_key(rows, table, row, &rows->key);
    if (matches) {
        (void)add_row(rows, "put", table, row, NULL);
    }
    return matches;
}

/* ---- Deferrable keys ----
 * Within a transaction, several rows may have the same key, so deleting one must not delete the
 * key. The versions of rows that appear and disappear are counted, and the balance is written. */

struct held_row {
    const char *lines; /* A del, and then a put. Set when the buffer no longer moves. */
    size_t start, del_len, len;
    int count;
};

static void hold(struct pg_rows *rows, const struct pg_table *table, const struct pg_tuple *row,
                 int count)
{
    struct text *out = rows->out;
    struct held_row held = {.start = rows->held.len, .count = count};
    if (!make_key(rows, table, row, &rows->key)) {
        return;
    }
    if (can_exist(table, row)) {
        rows->out = &rows->held;
        add_del(rows, table, &rows->key);
        held.del_len = rows->held.len - held.start;
        (void)add_row(rows, "put", table, row, NULL);
        held.len = rows->held.len - held.start;
        text_add(&rows->held_index, &held, sizeof held);
        rows->out = out;
    } else if (count > 0) {
        (void)add_row(rows, "put", table, row, NULL);
    }
}

static int held_order(const void *left, const void *right)
{
    const struct held_row *a = left;
    const struct held_row *b = right;
    /* Both have exactly two lines, so neither is a proper prefix of the other. */
    return memcmp(a->lines, b->lines, a->len < b->len ? a->len : b->len);
}

/* Writes the balance of the versions of one key, and returns their number. */
static size_t held_settle(struct text *out, const struct held_row *held, size_t count)
{
    const struct held_row *added = NULL;
    bool removed = false;
    size_t i = 0;
    for (int sum = 0; i < count && held[i].del_len == held->del_len &&
                      memcmp(held[i].lines, held->lines, held->del_len) == 0;
         i++) {
        sum += held[i].count;
        if (i + 1 == count || held_order(&held[i], &held[i + 1]) != 0) {
            added = sum > 0 ? &held[i] : added;
            removed = removed || sum < 0;
            sum = 0;
        }
    }
    if (removed && (added == NULL || memcmp(added->lines + added->del_len, "{\"op\"", 5) != 0)) {
        text_add(out, held->lines, held->del_len);
    }
    if (added != NULL) {
        text_add(out, added->lines + added->del_len, added->len - added->del_len);
    }
    return i;
}

void pg_rows_commit(struct pg_rows *rows)
{
    struct held_row *held = (void *)rows->held_index.data;
    const size_t count = rows->held_index.len / sizeof *held;
    if (count == 0) {
        return;
    }
    for (size_t i = 0; i < count; i++) {
        held[i].lines = rows->held.data + held[i].start;
    }
    qsort(held, count, sizeof *held, held_order);
    for (size_t i = 0; i < count;) {
        i += held_settle(rows->out, held + i, count - i);
    }
    rows->held.len = rows->held_index.len = 0;
}

/* ---- Changes ---- */

/* Returns whether values are still missing. */
static bool complete(const struct pg_tuple *before, struct pg_tuple *after)
{
    bool missing = false;
    for (size_t i = 0; i < after->count; i++) {
        if (after->values[i].unchanged && i < before->count &&
            before->values[i].text.data != NULL) {
            after->values[i] = before->values[i];
        }
        missing = missing || after->values[i].unchanged;
    }
    return missing;
}

const char *pg_rows_change(struct pg_rows *rows, const struct pg_table *table,
                           const struct pg_tuple *before, struct pg_tuple *after)
{
    const bool patch = complete(before, after);
    if ((before->count > 0 && !make_key(rows, table, before, &rows->old_key)) ||
        (after->count > 0 && !make_key(rows, table, after, &rows->key)) ||
        (patch && table->deferrable)) {
        return "a change lacks columns of its table";
    }
    if (table->deferrable) {
        hold(rows, table, before, -1);
        hold(rows, table, after, 1);
        return rows->held.len > HELD_BYTES_MAX
                   ? "a transaction changed too many rows with a deferrable key"
                   : NULL;
    }
    const bool left =
        before->count > 0 &&
        (after->count == 0 || !span_is(text_span(&rows->key), text_str(&rows->old_key)));
    struct text *from = left && patch ? &rows->old_key : NULL;
    if (left && !patch && can_exist(table, before)) {
        add_del(rows, table, &rows->old_key);
    }
    if (after->count > 0 && !add_row(rows, patch ? "patch" : "put", table, after, from) &&
        can_exist(table, from != NULL ? before : after)) {
        add_del(rows, table, from != NULL ? from : &rows->key);
    }
    return NULL;
}

void pg_rows_fini(struct pg_rows *rows)
{
    text_fini(&rows->key);
    text_fini(&rows->old_key);
    text_fini(&rows->scalar);
    text_fini(&rows->item);
    text_fini(&rows->held);
    text_fini(&rows->held_index);
}
