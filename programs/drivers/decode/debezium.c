/* SPDX-License-Identifier: Apache-2.0 */
/* Applies Debezium's change events, so that a collection equals the captured table. */
#include <sodium.h>

#include "drivers/decode/decoder.h"

static void debezium_keep(struct text *copy, struct span value)
{
    copy->len = 0;
    text_add(copy, value.data, value.len);
}

/* Lists the forms that the placeholder has in columns of different types, as a JSON array. */
static void placeholders_list(struct text *list, const char *placeholder)
{
    const struct span word = span_of(placeholder);
    const unsigned char *bytes = (const unsigned char *)word.data;
    struct text map = {.len = 0};
    for (int i = 0; i < 2; i++) {
        text_add_str(&map, i == 0 ? "{" : ":");
        text_add_quoted(&map, word);
    }
    text_add_str(&map, "}");
    /* An array of UUIDs has the name-based UUID of the default placeholder. */
    text_printf(list, "[[\"b68a35a7-17ad-35b3-af2a-ae46edb4545a\"],%s,", text_str(&map));
    text_add_quoted(list, text_span(&map));
    text_add_str(list, ",");
    text_add_quoted(list, word);
    static const int variants[] = {sodium_base64_VARIANT_ORIGINAL, sodium_base64_VARIANT_URLSAFE,
                                   sodium_base64_VARIANT_URLSAFE_NO_PADDING};
    const size_t size = 2 * word.len + 8;
    char *coded = text_reserve(&map, size);
    for (size_t i = 0; i < sizeof variants / sizeof *variants; i++) {
        text_printf(list, ",\"%s\"", sodium_bin2base64(coded, size, bytes, word.len, variants[i]));
    }
    text_printf(list, ",\"%s\",", sodium_bin2hex(coded, size, bytes, word.len));
    for (size_t i = 0; i < word.len; i++) {
        text_printf(list, "%c%d", i == 0 ? '[' : ',', (signed char)bytes[i]);
    }
    text_add_str(list, "]]");
    text_fini(&map);
}

/* Compares JSON apart from the white space between its items. */
static bool placeholder_equals(struct span form, struct span value)
{
    if (span_starts(form, '"') || !span_starts(value, form.data[0])) {
        return span_equals(form, value);
    }
    struct span names[2] = {{NULL, 0}, {NULL, 0}};
    struct span items[2];
    for (const bool object = span_starts(form, '{');;) {
        const bool more = scan_next(&form, object ? &names[0] : NULL, &items[0]);
        if (more != scan_next(&value, object ? &names[1] : NULL, &items[1])) {
            return false;
        }
        if (!more || !span_equals(names[0], names[1]) || !span_equals(items[0], items[1])) {
            return !more;
        }
    }
}

static bool placeholder_is(struct decoder *decoder, struct span value)
{
    if (value.len < strlen(decoder->placeholder)) {
        return false;
    }
    if (decoder->placeholders.len == 0) {
        placeholders_list(&decoder->placeholders, decoder->placeholder);
    }
    struct span rest = value;
    struct span only;
    struct span form;
    const bool single = scan_next(&rest, NULL, &only) && !scan_next(&rest, NULL, &form);
    for (rest = text_span(&decoder->placeholders); scan_next(&rest, NULL, &form);) {
        if (placeholder_equals(form, value) || (single && span_equals(form, only))) {
            return true;
        }
    }
    return false;
}

/* Without a schema, bytes come in standard base64 and JSON comes as a string. Only the type of the
 * table's column tells them from text. */
static enum logical debezium_coding(struct span type)
{
    if (span_is(type, "\"bytes\"") || span_is(type, "\"list[bytes]\"")) {
        return LOGICAL_BYTES;
    }
    return span_is(type, "\"json\"") || span_is(type, "\"list[json]\"") ? LOGICAL_JSON
                                                                        : LOGICAL_NONE;
}

/* Returns the types of the table's columns that have a coding, as a JSON object. */
static struct span debezium_coded_columns(struct decoder *decoder)
{
    struct text *list = &decoder->coded_columns;
    if (list->len == 0) {
        struct span columns = scan_member(decoder->driver->tables, decoder->collection);
        text_add_str(list, "{");
        for (struct span name, type; scan_next(&columns, &name, &type);) {
            if (debezium_coding(type) != LOGICAL_NONE) {
                text_printf(list, "%s%.*s:%.*s", list->len > 1 ? "," : "", (int)name.len, name.data,
                            (int)type.len, type.data);
            }
        }
        text_add_str(list, "}");
    }
    return text_span(list);
}

static void debezium_add_value(struct decoder *decoder, struct span column, struct span value)
{
    struct text *row = &decoder->row;
    const size_t start = row->len;
    struct span columns = debezium_coded_columns(decoder);
    for (struct span name, type; decoder->body.bare && scan_next(&columns, &name, &type);) {
        if (span_equals(name, column)) {
            struct shape item = {.logical = debezium_coding(type)};
            struct shape_part part = {.shape = &item};
            const struct shape list = {.type = AVRO_ARRAY, .parts = &part, .count = 1};
            if (logical_decode(type.data[1] == 'l' ? &list : &item, value, row) == NULL) {
                return;
            }
            row->len = start; /* The table refuses the value, and names its column. */
        }
    }
    text_add(row, value.data, value.len);
}

/* Copies the columns that have values to decoder->row. Returns true if those are all. */
static bool debezium_row(struct decoder *decoder, struct span after)
{
    struct text *row = &decoder->row;
    bool whole = true;
    debezium_keep(row, span_of("{"));
    for (struct span name, value; scan_next(&after, &name, &value);) {
        if (placeholder_is(decoder, value)) {
            whole = false;
            continue;
        }
        text_add_str(row, row->len > 1 ? "," : "");
        text_add(row, name.data, name.len);
        text_add_str(row, ":");
        debezium_add_value(decoder, name, value);
    }
    text_add_str(row, "}");
    return whole;
}

void debezium_release(struct decoder *decoder)
{
    text_add(&decoder->driver->out, decoder->held_line.data, decoder->held_line.len);
    decoder->held_line.len = 0;
    decoder->held_ms = 0;
}

/* A broker's batch can end between the halves of a change of the key. If the second half follows,
 * the held commit is discarded, because the next one covers it. */
void debezium_pass(struct decoder *decoder, struct span line)
{
    struct text *to = &decoder->driver->out;
    if (decoder->held_line.len > 0 && scan_member(line, "commit").data != NULL &&
        scan_member(line, "keep").data == NULL) {
        to = &decoder->held_line;
        decoder->held_ms = decoder->held_ms != 0 ? decoder->held_ms : driver_now_ms();
    } else if (scan_member(line, "lag").data == NULL) {
        debezium_release(decoder);
    }
    text_add(to, line.data, line.len);
    text_add_str(to, "\n");
}

/* A change of the primary key is a delete and a create with one LSN. The create may need the
 * unchanged values of the deleted row, so the delete waits for the next message. */
static const char *debezium_delete(struct decoder *decoder, struct span before, struct span lsn)
{
    struct text *out = &decoder->driver->out;
    const char *problem = decoder_key(decoder, before, &decoder->held_key);
    const struct span key = text_span(&decoder->held_key);
    /* Debezium fills the NOT NULL columns that PostgreSQL did not log with zeros. */
    if (problem == NULL && (key.len == 0 || span_is(key, "0")) && decoder_key_is_other(decoder)) {
        return "the delete may lack the value of key_field; delete the key yourself, and use the "
               "primary key or REPLICA IDENTITY FULL";
    }
    if (problem == NULL) {
        const size_t start = out->len;
        decoder_delete(decoder, text_span(&decoder->held_key));
        debezium_keep(&decoder->held_line, (struct span){out->data + start, out->len - start});
        debezium_keep(&decoder->held_lsn, lsn);
        out->len = start;
    }
    return problem;
}

/* `from` is the row's previous key, or absent. */
static const char *debezium_write(struct decoder *decoder, struct span after, struct span from)
{
    struct text *out = &decoder->driver->out;
    if (!span_starts(after, '{')) {
        return "the Debezium event has no row in 'after'";
    }
    const bool whole = debezium_row(decoder, after);
    const struct span row = text_span(&decoder->row);
    const char *problem = decoder_key(decoder, row, &decoder->key);
    if (problem != NULL) {
        return problem;
    }
    const struct span key = text_span(&decoder->key);
    const bool moves = from.data != NULL && !span_equals(from, key);
    decoder->held_line.len = 0;
    decoder->held_ms = 0;
    /* A refused row deletes its key. A later patch would otherwise start from outdated values. */
    problem = decoder_begin(decoder, whole ? "put" : "patch", key, row);
    if (problem != NULL) {
        decoder_delete(decoder, key);
    } else {
        if (!whole) {
            text_add_str(out, ",\"if_missing\":\"reject\",\"from\":");
            text_add_bytes(out, moves ? from : key);
        }
        text_add_str(out, ",\"if_refused\":\"del\"}\n");
    }
    if (moves) {
        decoder_delete(decoder, from);
    }
    return problem;
}

static const char *debezium_truncate(struct decoder *decoder)
{
    struct text *out = &decoder->driver->out;
    if (decoder->unordered || decoder->several_tables) {
        return "the table was truncated, but the rows that this removed are unknown; use one topic "
               "with one partition for each table, and delete those rows yourself";
    }
    text_add_str(out, "{\"op\":\"clear\",\"collection\":");
    text_add_quoted(out, span_of(decoder->collection));
    text_add_str(out, "}\n");
    return NULL;
}

/* Notes the event's table, and returns its LSN. */
static struct span debezium_source(struct decoder *decoder, struct span source)
{
    enum { DB, SCHEMA, TABLE, LSN, MEMBERS };
    static const char *const names[] = {"db", "schema", "table", "lsn"};
    struct span members[MEMBERS];
    scan_members(source, names, MEMBERS, members);
    decoder->scratch.len = 0;
    for (int i = DB; i <= TABLE; i++) {
        text_add(&decoder->scratch, members[i].data, members[i].len);
    }
    const struct span table = text_span(&decoder->scratch);
    if (!span_equals(table, text_span(&decoder->table))) {
        decoder->several_tables |= decoder->table.len > 0;
        debezium_keep(&decoder->table, table);
    }
    return members[LSN];
}

const char *debezium_take(struct decoder *decoder, struct span event)
{
    enum { BEFORE, AFTER, SOURCE, OP, MEMBERS };
    static const char *const names[] = {"before", "after", "source", "op"};
    struct span members[MEMBERS];
    scan_members(event, names, MEMBERS, members);
    const int op = members[OP].len == 3 ? members[OP].data[1] : '?';
    if (strchr("crudt", op) == NULL) {
        return "the message is not a change event of Debezium: 'op' must be c, r, u, d or t";
    }
    const struct span lsn = debezium_source(decoder, members[SOURCE]);
    int64_t number = 0;
    if (op == 'c' && decoder->held_line.len > 0 && scan_int(lsn, &number) &&
        span_equals(lsn, text_span(&decoder->held_lsn))) {
        return debezium_write(decoder, members[AFTER], text_span(&decoder->held_key));
    }
    debezium_release(decoder);
    if (op == 'd' || op == 't') {
        return op == 'd' ? debezium_delete(decoder, members[BEFORE], lsn)
                         : debezium_truncate(decoder);
    }
    const bool had_key = op == 'u' && decoder->key_field != NULL &&
                         decoder_key(decoder, members[BEFORE], &decoder->old_key) == NULL;
    return debezium_write(decoder, members[AFTER],
                          had_key ? text_span(&decoder->old_key) : span_of(NULL));
}
