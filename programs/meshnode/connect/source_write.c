/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the operations of a source. Puts and deletes of whole keys, which are nearly all of them,
 * are read in place. The others go through the code of 'txn'. */
#include "connect/source_write.h"
#include "base/buf.h"
#include "ml/rules.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

enum { ARCHIVE_KEY_BYTES = MESHSYNC_PATH_BYTES_MAX }; /* Reserved for archive_rename(). */

bool source_is_full(const struct row_error *error)
{
    return error->status == MESHSYNC_E_LIMIT && error->reason == MESHSYNC_REASON_TXN_FULL;
}

bool source_is_refusal(const struct row_error *error)
{
    return error->status == MESHSYNC_E_INVALID || error->status == MESHSYNC_E_TYPE ||
           error->status == MESHSYNC_E_LIMIT || error->status == MESHSYNC_E_UNSUPPORTED ||
           (error->status == MESHSYNC_E_REFUSED && rules_refused(error->reason));
}

static bool write_no_memory(struct source_writer *writer)
{
    return source_error(writer, MESHSYNC_E_NO_MEMORY, "out of memory");
}

/* Decodes a string into writer->room. */
static bool write_decode(struct source_writer *writer, struct msy_json_span *string)
{
    char *out = writer->room + writer->room_used;
    if (!msy_json_decode(*string, out, &string->len)) {
        return source_error(writer, MESHSYNC_E_INVALID, "a string has an unpaired surrogate");
    }
    string->at = out;
    writer->room_used += string->len + 1;
    return true;
}

static meshsync_bytes span_bytes(struct msy_json_span span)
{
    return (meshsync_bytes){(const uint8_t *)span.at, span.len};
}

static bool locate_key(struct source_writer *writer, const struct source_line *line,
                       enum source_member member, struct table_key *key)
{
    struct source_target *target = writer->target;
    struct msy_json_span text = source_member(line, member);
    bool good = true;
    if (text.at[0] == '"') {
        good = write_decode(writer, &text);
    } else if (text.at[0] > '9' || target->table->key_count == 0) { /* Not a typed key's number. */
        struct owned_bytes given;
        json_t *json = source_member_json(line, member);
        const char *problem = bytes_from_json(json, &given);
        good = problem == NULL || row_fail(&writer->error, "key", problem);
        if (problem == NULL) {
            text.len = given.bytes.len;
            text.at = memcpy(writer->room + writer->room_used, given.bytes.data, text.len);
            writer->room_used += text.len;
        }
        owned_bytes_fini(&given);
        json_decref(json);
    }
    good = good &&
           row_check(&writer->error,
                     key_from_text(&target->tables, target->name, span_bytes(text), KEY_WHOLE, key),
                     &target->tables.error);
    key->bytes.data = good ? key->bytes.data : NULL;
    return good;
}

/* Returns the type of collection that an operation creates, or 0 if it only deletes. */
static meshsync_collection_type locate_type(const struct source_line *line)
{
    if (line->kind == SOURCE_DEL || line->kind == SOURCE_MDEL || line->kind == SOURCE_REMOVE ||
        line->kind == SOURCE_CLEAR) {
        return (meshsync_collection_type)0;
    }
    return source_has(line, MEMBER_FIELD) ? MESHSYNC_MAP
           : line->kind == SOURCE_INCR    ? MESHSYNC_COUNTER
           : line->kind == SOURCE_ADD     ? MESHSYNC_SET
                                          : source_type_of(line);
}

bool source_locate(struct source_writer *writer, const struct source_line *line)
{
    struct msy_json_span name = source_member(line, MEMBER_COLLECTION);
    writer->key.bytes = writer->from.bytes = (meshsync_bytes){NULL, 0};
    writer->no_base = writer->torn = false;
    writer->room_used = 0;
    /* JSON that comes as a string is decoded, and then compacted or split into cells. */
    const size_t needed = 2 * line->len + ARCHIVE_KEY_BYTES;
    if (writer->room_cap < needed) {
        free(writer->room);
        writer->room = malloc(needed);
        writer->room_cap = writer->room != NULL ? needed : 0;
    }
    if (writer->room == NULL) {
        return write_no_memory(writer);
    }
    const bool moves = source_has(line, MEMBER_FROM);
    if (!write_decode(writer, &name) || !source_check_name(writer, name.at, name.len) ||
        !source_target_open(writer, name.at, locate_type(line)) ||
        (moves && !locate_key(writer, line, MEMBER_FROM, &writer->from)) ||
        (line->kind != SOURCE_CLEAR && !locate_key(writer, line, MEMBER_KEY, &writer->key))) {
        return false;
    }
    writer->from.bytes = moves ? writer->from.bytes : writer->key.bytes;
    return true;
}

bool source_reads(const struct source_writer *writer, const struct source_line *line)
{
    return line->kind == SOURCE_PATCH || line->kind == SOURCE_CLEAR ||
           source_has(line, MEMBER_UPDATE) ||
           (line->kind == SOURCE_PUT && writer->target->type == MESHSYNC_COUNTER) ||
           (writer->target->type == MESHSYNC_MAP && writer->target->table->typed);
}

static bool write_delete(struct source_writer *writer, meshsync_txn *txn, meshsync_bytes key)
{
    meshsync_error error;
    const meshsync_path path = {&key, 1};
    return row_check(&writer->error,
                     meshsync_txn_delete(txn, writer->target->name, &path, NULL, &error), &error);
}

bool source_delete(struct source_writer *writer, meshsync_txn *txn)
{
    const meshsync_bytes keys[] = {writer->key.bytes, writer->from.bytes};
    for (size_t i = 0; i < (keys[0].data == keys[1].data ? 1U : 2U); i++) {
        if (keys[i].data != NULL && !write_delete(writer, txn, keys[i]) &&
            (source_is_full(&writer->error) || !source_is_refusal(&writer->error))) {
            return false;
        }
    }
    return true;
}

/* Gives a cell its column's kind if the value is a string without escapes or a short integer. */
static void cell_simplify(meshsync_cell *cell, bool text, struct msy_json_span value)
{
    enum { INTEGER_DIGITS = 18 };
    if (text && value.at[0] == '"' && memchr(value.at, '\\', value.len) == NULL) {
        cell->type.kind = MESHSYNC_KIND_STR;
        cell->bytes = span_bytes((struct msy_json_span){value.at + 1, value.len - 2});
    } else if (!text && value.len <= INTEGER_DIGITS) {
        int64_t number = 0;
        size_t i = value.at[0] == '-';
        for (; value.at[i] >= '0' && value.at[i] <= '9'; i++) {
            number = number * 10 + (value.at[i] - '0');
        }
        if (i == value.len) {
            cell->type.kind = MESHSYNC_KIND_I8;
            cell->integer = value.at[0] == '-' ? -number : number;
        }
    }
}

/* Checks that a member of a row has the same value as a column of the key. */
static bool key_agrees(struct source_writer *writer, size_t column, const meshsync_cell *cell)
{
    struct msy_json_span json = {(const char *)cell->bytes.data, cell->bytes.len};
    enum { TEXT_BYTES = MESHSYNC_PATH_BYTES_MAX };
    const struct open_table *table = writer->target->table;
    meshsync_cell key[MESHSYNC_KEY_COLUMNS_MAX];
    meshsync_cell given;
    uint8_t digits[16];
    char texts[2][TEXT_BYTES];
    size_t lens[2] = {TEXT_BYTES, TEXT_BYTES};
    size_t count = 0;
    char *decoded = malloc(json.len + 1);
    if (decoded == NULL) {
        return write_no_memory(writer);
    }
    bool good = json.at[0] != 'n';
    if (good && json.at[0] == '"') {
        good = msy_json_decode(json, decoded, &json.len);
        json.at = decoded;
    }
    if (good && table->key[column].kind == MESHSYNC_KIND_BYTES) {
        while (json.len > 0 && json.at[json.len - 1] == '=') {
            json.len--;
        }
        good = msy_base64url_decode(json.at, json.len, (uint8_t *)texts[0], TEXT_BYTES, &json.len);
        json.at = memcpy(decoded, texts[0], json.len);
    }
    good = good &&
           meshsync_cell_parse(span_bytes(json), &table->key[column], digits, &given, NULL) ==
               MESHSYNC_OK &&
           meshsync_table_key_read(table->handle, writer->key.bytes, key, &count, NULL) ==
               MESHSYNC_OK &&
           column < count && meshsync_cell_text(&given, texts[0], &lens[0], NULL) == MESHSYNC_OK &&
           meshsync_cell_text(&key[column], texts[1], &lens[1], NULL) == MESHSYNC_OK &&
           lens[0] == lens[1] && memcmp(texts[0], texts[1], lens[0]) == 0;
    free(decoded);
    return good ||
           row_fail(&writer->error, cell->name,
                    "differs from the key: correct the message, or take the key from this field");
}

/* Many messages repeat their key among their fields. This looks for such cells only once the table
 * has refused the row, so that other rows cost nothing. */
static bool write_cells(struct source_writer *writer, meshsync_txn *txn, meshsync_table_write *row)
{
    struct source_target *target = writer->target;
    meshsync_error error;
    meshsync_table_info info;
    meshsync_status status = meshsync_table_put(target->table->handle, txn, row, &error);
    const size_t count = row->cells_count;
    const bool refused = status == MESHSYNC_E_TYPE || status == MESHSYNC_E_INVALID;
    for (size_t i = 0; refused && i < target->table->key_count; i++) {
        if (!row_check(&writer->error, tables_info(&target->tables, target->table, &info),
                       &target->tables.error)) {
            return false;
        }
        for (size_t k = 0; i < info.key_count && k < row->cells_count; k++) {
            meshsync_cell *cell = &writer->cells[k];
            if (strcmp(cell->name, info.key[i].name) == 0 && cell->type.kind != MESHSYNC_KIND_STR) {
                if (!key_agrees(writer, i, cell)) {
                    return false;
                }
                memmove(cell, cell + 1, (--row->cells_count - k) * sizeof *cell);
                break;
            }
        }
    }
    if (row->cells_count < count) {
        status = meshsync_table_put(target->table->handle, txn, row, &error);
    }
    return row_check(&writer->error, status, &error);
}

static bool write_row(struct source_writer *writer, meshsync_txn *txn, const char *object,
                      size_t len)
{
    const struct source_target *target = writer->target;
    struct msy_json_scan scan = {.at = object, .end = object + len};
    struct msy_json_span name;
    struct msy_json_span value;
    if (writer->cells == NULL) {
        writer->cells = malloc(MESHSYNC_FIELDS_MAX * sizeof *writer->cells);
    }
    if (writer->cells == NULL) {
        return write_no_memory(writer);
    }
    meshsync_table_write row = {
        .size = sizeof row, .key = writer->key.bytes, .cells = writer->cells};
    while (msy_json_member(&scan, &name, &value)) {
        if (row.cells_count == MESHSYNC_FIELDS_MAX) {
            return row_fail(&writer->error, "value", "has more members than a table has columns");
        }
        const size_t i = row.cells_count++;
        const struct source_column *column = i < target->columns_count ? &target->columns[i] : NULL;
        meshsync_cell *cell = &writer->cells[i];
        *cell = (meshsync_cell){.type.kind =
                                    value.at[0] == 'n' ? MESHSYNC_KIND_NULL : MESHSYNC_KIND_JSON,
                                .bytes = span_bytes(value)};
        if (column != NULL && column->name != NULL && column->name_len + 2 == name.len &&
            memcmp(column->name, name.at + 1, column->name_len) == 0) {
            cell->name = column->name;
            cell_simplify(cell, column->text, value);
        } else if (write_decode(writer, &name) && strlen(name.at) == name.len) {
            cell->name = name.at;
        } else {
            return row_fail(&writer->error, "value", "has a member with an invalid name");
        }
    }
    return write_cells(writer, txn, &row);
}

static bool write_value(struct source_writer *writer, meshsync_txn *txn,
                        const meshsync_value *value)
{
    const meshsync_path path = {&writer->key.bytes, 1};
    meshsync_error error;
    if (writer->target->table->typed) {
        return value->type == MESHSYNC_VALUE_JSON && value->bytes.data[0] == '{'
                   ? write_row(writer, txn, (const char *)value->bytes.data, value->bytes.len)
                   : row_fail(&writer->error, writer->target->name,
                              "is a table: give a row as a JSON object");
    }
    return row_check(&writer->error,
                     meshsync_txn_put(txn, writer->target->name, &path, value, NULL, &error),
                     &error);
}

static bool write_invalid_json(struct source_writer *writer, struct msy_json_span text)
{
    struct json_syntax_error problem;
    json_t *json = json_read_shallow(text.at, text.len, &problem);
    const char *reason = json == NULL ? problem.message : "it starts with a byte order mark";
    json_decref(json);
    return source_error(writer, MESHSYNC_E_INVALID, "invalid JSON: %s", reason);
}

/* Gives valid JSON the form that 'txn' stores. Commands show any other form as a string. */
static void value_compact(struct source_writer *writer, struct owned_value *out)
{
    const char *at = (const char *)out->value.bytes.data;
    char *begin = writer->room + writer->room_used;
    char *to = begin;
    bool quoted = false;
    bool respell = false;
    for (const char *end = at + out->value.bytes.len; at < end; at++) {
        if (*at == '\\') {
            *to++ = *at++;
            respell = respell || *at == 'u' || *at == '/';
        } else if (*at == '"') {
            quoted = !quoted;
        } else if (*at <= '-' && !quoted) {
            respell = respell || (at[0] == '-' && at[1] == '0' && at[2] != '.');
            if (*at <= ' ') {
                continue;
            }
        }
        *to++ = *at;
    }
    out->value.bytes = span_bytes((struct msy_json_span){begin, (size_t)(to - begin)});
    writer->room_used += out->value.bytes.len;
    struct json_syntax_error unused; /* JSON that has no tree keeps its spelling. */
    json_t *json = respell ? json_read_shallow(begin, out->value.bytes.len, &unused) : NULL;
    out->memory = json != NULL ? json_text(json, JSON_ONE_LINE) : NULL;
    out->value.bytes = out->memory != NULL ? meshsync_bytes_of(out->memory) : out->value.bytes;
    json_decref(json);
}

/* Converts the line's value as value_from_json() does, but also validates JSON text. */
static bool read_value(struct source_writer *writer, const struct source_line *line,
                       struct owned_value *out)
{
    struct msy_json_span text = source_member(line, MEMBER_VALUE);
    struct msy_json_span type = source_member(line, MEMBER_TYPE);
    const bool typed = source_has(line, MEMBER_TYPE);
    const bool string = text.at[0] == '"';
    const bool plain = text.at[0] == '[' ||
                       (text.at[0] == '{' &&
                        (typed || strncmp(text.at + strspn(text.at, "{ \t\r"), "\"b64\"", 5) != 0));
    if (typed ? source_member_is(line, MEMBER_TYPE, "json") : plain) {
        out->value.type = MESHSYNC_VALUE_JSON;
    } else if (string && (!typed || source_member_is(line, MEMBER_TYPE, "bytes"))) {
        out->value.type = typed ? MESHSYNC_VALUE_BYTES : MESHSYNC_VALUE_STRING;
    } else {
        if (typed && !write_decode(writer, &type)) {
            return false;
        }
        json_t *json = source_member_json(line, MEMBER_VALUE);
        if (json == NULL) {
            return write_invalid_json(writer, text);
        }
        const char *problem = value_from_json(json, typed ? type.at : NULL, out);
        json_decref(json);
        return problem == NULL || row_fail(&writer->error, "value", problem);
    }
    if (string && !write_decode(writer, &text)) {
        return false;
    }
    if (string && out->value.type == MESHSYNC_VALUE_JSON &&
        !msy_json_valid(&text, MSY_JSON_DEPTH_MAX)) {
        return write_invalid_json(writer, text);
    }
    out->value.bytes = span_bytes(text);
    if (out->value.type == MESHSYNC_VALUE_JSON && !writer->target->table->typed) {
        value_compact(writer, out);
    }
    return true;
}

/* Returns a JSON value as a tree if it is an object. `what` is for the error. */
static json_t *read_object(struct source_writer *writer, const meshsync_value *value,
                           const char *what)
{
    struct json_syntax_error unused;
    json_t *json = value->type == MESHSYNC_VALUE_JSON
                       ? json_read((const char *)value->bytes.data, value->bytes.len, &unused)
                       : NULL;
    if (!json_is_object(json)) {
        json_decref(json);
        (void)source_error(writer, MESHSYNC_E_TYPE, "%s is not a JSON object with distinct names",
                           what);
        return NULL;
    }
    return json;
}

static meshsync_status patch_read(struct source_writer *writer, meshsync_snapshot *view,
                                  meshsync_rules_use use, meshsync_table_row *row,
                                  meshsync_entry *entry)
{
    struct source_target *target = writer->target;
    meshsync_error *error = &target->tables.error;
    const meshsync_path path = {&writer->from.bytes, 1};
    const meshsync_status status = meshsync_snapshot_use_rules(view, use, error);
    meshsync_snapshot_release(view);
    return status != MESHSYNC_OK ? status
           : target->table->typed
               ? meshsync_table_get(target->table->handle, view, path.parts[0], row, error)
               : meshsync_get(view, target->name, &path, entry, error);
}

/* Returns the value that a patch starts from, as the transaction sees it. */
static json_t *patch_base(struct source_writer *writer, meshsync_txn *txn)
{
    struct source_target *target = writer->target;
    meshsync_error *error = &target->tables.error;
    meshsync_snapshot *view = NULL;
    meshsync_table_row row = {.size = sizeof row};
    meshsync_entry entry = {.kind = 0};
    meshsync_status status = meshsync_txn_snapshot(txn, &view, error);
    if (status == MESHSYNC_OK) {
        status = patch_read(writer, view, MESHSYNC_RULES_APPLY, &row, &entry);
    }
    if (status == MESHSYNC_E_NOT_FOUND && view != NULL) { /* It may correct a quarantined row. */
        status = patch_read(writer, view, MESHSYNC_RULES_IGNORE, &row, &entry);
    }
    writer->no_base = status == MESHSYNC_E_NOT_FOUND;
    if (!row_check(&writer->error, status, error)) {
        return NULL;
    }
    if (row.is_row == 0) {
        return read_object(writer, &entry.value, "the value to patch");
    }
    json_t *base = row_json(&target->tables, &row);
    (void)row_check(&writer->error, base != NULL ? MESHSYNC_OK : error->status, error);
    return base;
}

static bool patch_omit_key(struct source_writer *writer, json_t *object, size_t column)
{
    struct source_target *target = writer->target;
    meshsync_table_info info;
    if (!row_check(&writer->error, tables_info(&target->tables, target->table, &info),
                   &target->tables.error)) {
        return false;
    }
    void *member =
        column < info.key_count ? json_object_iter_at(object, info.key[column].name) : NULL;
    if (member == NULL) {
        return true;
    }
    char *text = json_text(json_object_iter_value(member), JSON_ONE_LINE);
    if (text == NULL) {
        return write_no_memory(writer);
    }
    const meshsync_cell cell = {.name = json_object_iter_key(member),
                                .bytes = meshsync_bytes_of(text)};
    const bool good = key_agrees(writer, column, &cell);
    (void)json_object_del(object, cell.name);
    free(text);
    return good;
}

static bool patch_store(struct source_writer *writer, meshsync_txn *txn, json_t *object)
{
    struct source_target *target = writer->target;
    for (size_t i = 0; i < target->table->key_count; i++) {
        if (!patch_omit_key(writer, object, i)) {
            return false;
        }
    }
    if (target->table->typed) {
        const struct row_write row = {
            .collection = target->name, .path = {&writer->key.bytes, 1}, .value = object};
        return row_check(&writer->error, row_write_apply(&target->tables, txn, &row),
                         &target->tables.error);
    }
    struct owned_value value;
    const char *problem = value_from_json(object, "json", &value);
    const bool good = problem == NULL              ? write_value(writer, txn, &value.value)
                      : problem == value_too_large ? row_fail(&writer->error, "value", problem)
                                                   : write_no_memory(writer);
    owned_value_fini(&value);
    return good;
}

static bool write_patch(struct source_writer *writer, meshsync_txn *txn,
                        const meshsync_value *value)
{
    const meshsync_bytes key = writer->key.bytes;
    const meshsync_bytes from = writer->from.bytes;
    const bool moves = key.len != from.len || memcmp(key.data, from.data, key.len) != 0;
    json_t *members = read_object(writer, value, "the patch");
    json_t *base = members != NULL ? patch_base(writer, txn) : NULL;
    const bool good = base != NULL &&
                      (json_object_update(base, members) == 0 || write_no_memory(writer)) &&
                      patch_store(writer, txn, base) && (!moves || write_delete(writer, txn, from));
    json_decref(members);
    json_decref(base);
    return good;
}

static bool write_expiry(struct source_writer *writer, meshsync_txn *txn,
                         const struct source_line *line)
{
    if (!source_has(line, MEMBER_DUE_MS)) {
        return true;
    }
    json_t *due = source_member_json(line, MEMBER_DUE_MS);
    const bool good = row_set_expiry(&(struct row_target){.txn = txn},
                                     due != NULL ? due : json_false(), &writer->error);
    json_decref(due);
    return good;
}

static bool write_operation(struct source_writer *writer, meshsync_txn *txn,
                            const struct source_line *line, const meshsync_value *value)
{
    if (line->kind > SOURCE_PATCH || source_has(line, MEMBER_FIELD) ||
        source_has(line, MEMBER_UPDATE)) {
        struct json_syntax_error problem;
        json_t *json = json_read_shallow(line->text, line->len, &problem);
        const bool good =
            json != NULL
                ? row_apply_op(&writer->target->tables, txn, 0, json, &writer->error)
                : source_error(writer, MESHSYNC_E_INVALID, "invalid JSON: %s", problem.message);
        json_decref(json);
        return good;
    }
    if (line->kind == SOURCE_DEL) {
        return write_delete(writer, txn, writer->key.bytes);
    }
    const bool good = write_expiry(writer, txn, line) &&
                      (line->kind == SOURCE_PUT ? write_value : write_patch)(writer, txn, value);
    if (!writer->no_base || !source_has(line, MEMBER_IF_MISSING)) {
        return good;
    }
    writer->from.bytes = writer->key.bytes; /* The upstream may have repeated a move. */
    return write_patch(writer, txn, value);
}

static bool write_line(struct source_writer *writer, meshsync_txn *txn,
                       const struct source_line *line)
{
    const size_t room_used = writer->room_used;
    struct owned_value value = {.memory = NULL};
    meshsync_error error;
    if (line->too_deep) {
        return row_fail(&writer->error, "value", "is nested too deeply");
    }
    if (writer->target->type == 0) {
        return true; /* There is nothing to delete. */
    }
    const bool whole = line->kind == SOURCE_PUT && source_type_of(line) != MESHSYNC_REGISTER &&
                       !source_has(line, MEMBER_FIELD) && !source_has(line, MEMBER_UPDATE);
    const bool good = whole
                          ? write_expiry(writer, txn, line) && source_write_whole(writer, txn, line)
                          : (!source_has(line, MEMBER_VALUE) || read_value(writer, line, &value)) &&
                                write_operation(writer, txn, line, &value.value);
    owned_value_fini(&value);
    writer->room_used = room_used;
    if (writer->no_base && source_has(line, MEMBER_IF_MISSING)) {
        writer->no_base = false;
        (void)source_error(writer, MESHSYNC_E_INVALID,
                           "the change omits unchanged values, and no stored row has them: send "
                           "the whole row again");
    }
    return (!source_has(line, MEMBER_DUE_MS) ||
            row_check(&writer->error, meshsync_txn_set_ttl(txn, 0, &error), &error)) &&
           good;
}

/* ---- Archives: an upstream address may be used again, for another message ---- */

static void archive_hash_value(crypto_generichash_state *state, const meshsync_value *value)
{
    int64_t fixed[4] = {value->type, value->integer, (int64_t)value->bytes.len};
    memcpy(&fixed[3], &value->real, sizeof fixed[3]);
    (void)crypto_generichash_update(state, (const uint8_t *)fixed, sizeof fixed);
    (void)crypto_generichash_update(state, value->bytes.data, value->bytes.len);
}

/* Hashes the value of the located key. A set or a map has no single value, so it equals nothing. */
static meshsync_status archive_read(struct source_writer *writer, meshsync_snapshot *view,
                                    uint8_t hash[crypto_generichash_BYTES])
{
    struct source_target *target = writer->target;
    meshsync_table_row row = {.size = sizeof row};
    meshsync_entry entry = {.kind = 0};
    crypto_generichash_state state;
    const meshsync_status status = patch_read(writer, view, MESHSYNC_RULES_IGNORE, &row, &entry);
    if (status != MESHSYNC_OK) {
        return status;
    }
    json_t *json = row.is_row != 0 ? row_json(&target->tables, &row) : NULL;
    char *text = json != NULL ? json_text(json, JSON_ONE_LINE) : NULL;
    entry.value.bytes = text != NULL ? meshsync_bytes_of(text) : entry.value.bytes;
    (void)crypto_generichash_init(&state, NULL, 0, crypto_generichash_BYTES);
    archive_hash_value(&state, &entry.value);
    (void)crypto_generichash_final(&state, hash, crypto_generichash_BYTES);
    if (target->table->typed ? text == NULL
                             : target->type == MESHSYNC_SET || target->type == MESHSYNC_MAP) {
        randombytes_buf(hash, crypto_generichash_BYTES);
    }
    free(text);
    json_decref(json);
    return MESHSYNC_OK;
}

/* Returns the message's upstream time, or 0. */
static uint64_t archive_time(const struct source_line *line)
{
    return source_has(line, MEMBER_ARCHIVE)
               ? strtoull(source_member(line, MEMBER_ARCHIVE).at, NULL, 10)
               : 0;
}

/* Reads the times of the commit that last wrote the located key. */
static meshsync_status archive_read_times(struct source_writer *writer, meshsync_snapshot *view,
                                          struct source_times *times)
{
    const char *name = writer->target->name;
    const meshsync_path path = {&writer->key.bytes, 1};
    meshsync_error *error = &writer->target->tables.error;
    meshsync_entry entry;
    meshsync_sibling sibling = {.lsn = 0};
    meshsync_status status = meshsync_get(view, name, &path, &entry, error);
    if (status == MESHSYNC_OK && entry.kind == 0) {
        status = meshsync_sibling_at(view, 0, &sibling, error);
    }
    struct source_times *cached = &writer->stored_times[sibling.lsn % SOURCE_TIMES_CACHED];
    if (status == MESHSYNC_OK && (sibling.lsn == 0 || cached->lsn != sibling.lsn)) {
        meshsync_history *history = NULL;
        meshsync_history_change change = {.size = sizeof change};
        status = meshsync_history_open(writer->space, name, &path, &history, error);
        status = status == MESHSYNC_OK ? meshsync_history_next(history, &change, error) : status;
        *cached = (struct source_times){.lsn = change.lsn};
        for (size_t i = 0; change.lineage != NULL && i < change.lineage->notes_count; i++) {
            if (strcmp(change.lineage->notes[i].name, SOURCE_TIMES_NOTE) == 0) {
                char *end = NULL;
                cached->first = strtoull(change.lineage->notes[i].text, &end, 10);
                cached->last = *end == '-' ? strtoull(end + 1, NULL, 10) : 0;
            }
        }
        meshsync_history_close(history);
    }
    *times = status == MESHSYNC_OK ? *cached : (struct source_times){.last = 0};
    return status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Finds out whether the located key holds a message of another time or value than the line's. */
static bool archive_is_taken(struct source_writer *writer, const struct source_line *line,
                             bool *taken)
{
    meshsync_error *error = &writer->target->tables.error;
    uint8_t stored[crypto_generichash_BYTES] = {0};
    uint8_t given[crypto_generichash_BYTES] = {0};
    meshsync_snapshot *view = NULL;
    meshsync_txn *trial = NULL; /* Shows how the value would be stored. */
    meshsync_status status = meshsync_snapshot_open(writer->space, &view, error);
    status = status == MESHSYNC_OK ? archive_read(writer, view, stored) : status;
    const uint64_t time = archive_time(line);
    struct source_times times = {.last = 0};
    status = status == MESHSYNC_OK && time > 0 ? archive_read_times(writer, view, &times) : status;
    meshsync_snapshot_close(view);
    *taken = times.last > 0 && (time < times.first || time > times.last);
    if (status == MESHSYNC_E_NOT_FOUND || *taken) {
        return true;
    }
    status = status == MESHSYNC_OK ? meshsync_txn_begin(writer->space, &trial, error) : status;
    const bool good = row_check(&writer->error, status, error) && write_line(writer, trial, line) &&
                      row_check(&writer->error, meshsync_txn_snapshot(trial, &view, error), error);
    *taken = good && (archive_read(writer, view, given) != MESHSYNC_OK ||
                      memcmp(stored, given, sizeof given) != 0);
    meshsync_txn_abort(trial);
    return good;
}

/* The new key depends only on the message, so reading it again adds no further key. */
static bool archive_rename(struct source_writer *writer, const struct source_line *line)
{
    enum { DIGITS = 16 };
    struct source_target *target = writer->target;
    struct table_key buffer;
    uint8_t hash[crypto_generichash_BYTES];
    const meshsync_bytes value = span_bytes(source_member(line, MEMBER_VALUE));
    const meshsync_bytes key =
        key_to_text(&target->tables, target->name, writer->key.bytes, &buffer);
    char *text = writer->room + writer->room_used;
    if (key.len + DIGITS + 2 > ARCHIVE_KEY_BYTES) {
        return row_fail(&writer->error, "key",
                        "holds another message, and is too long for a suffix");
    }
    const meshsync_bytes time = span_bytes(source_member(line, MEMBER_ARCHIVE));
    (void)crypto_generichash(hash, sizeof hash, value.data, value.len, time.data,
                             archive_time(line) > 0 ? time.len : 0);
    memmove(text, key.data, key.len);
    text[key.len] = '~';
    (void)sodium_bin2hex(text + key.len + 1, DIGITS + 1, hash, DIGITS / 2);
    writer->room_used += key.len + 1 + DIGITS;
    const meshsync_bytes renamed = {(const uint8_t *)text, key.len + 1 + DIGITS};
    const meshsync_status status =
        key_from_text(&target->tables, target->name, renamed, KEY_WHOLE, &writer->key);
    writer->key.bytes.data = status == MESHSYNC_OK ? writer->key.bytes.data : NULL;
    writer->from.bytes = writer->key.bytes;
    return row_check(&writer->error, status, &target->tables.error);
}

bool source_write(struct source_writer *writer, meshsync_txn *txn, const struct source_line *line)
{
    bool taken = false;
    const uint64_t time = archive_time(line);
    if ((time > 0 || source_member_is_true(line, MEMBER_ARCHIVE)) &&
        !archive_is_taken(writer, line, &taken)) {
        return false;
    }
    if (time > 0 && !taken) {
        struct source_times *times = &writer->times;
        times->first = times->last == 0 || time < times->first ? time : times->first;
        times->last = time > times->last ? time : times->last;
    }
    return (!taken || archive_rename(writer, line)) && write_line(writer, txn, line);
}
