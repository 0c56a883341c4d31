/* SPDX-License-Identifier: Apache-2.0 */
/* Updates the members of an object in a table without columns. The library merges a MessagePack
 * map by member. JSON stays JSON, because its readers expect that type, so it is one value. */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/error.h"
#include "reader/json_buffer.h"
#include "table/late_ttl.h"
#include "tables/tables.h"

/* The widest MessagePack formats. meshsync_value_pack() shortens them. */
enum { PACK_NIL = 0xc0, PACK_FALSE = 0xc2, PACK_TRUE = 0xc3, PACK_FLOAT = 0xcb };
enum { PACK_INT = 0xd3, PACK_STR = 0xdb, PACK_ARRAY = 0xdd, PACK_MAP = 0xdf };

static void update_pack_head(struct json_buffer *out, uint8_t format, uint64_t number, size_t bytes)
{
    uint8_t digits[sizeof number];
    msy_put_be64(digits, number);
    json_buffer_add(out, &format, 1);
    json_buffer_add(out, digits + sizeof digits - bytes, bytes);
}

static void update_pack_string(struct json_buffer *out, const char *text, size_t len)
{
    update_pack_head(out, PACK_STR, len, sizeof(uint32_t));
    json_buffer_add(out, text, len);
}

static bool update_pack_number(struct json_buffer *out, const json_t *json)
{
    const char *text = json_number_text(json);
    uint64_t bits = (uint64_t)json_integer_value(json);
    if (json_is_integer(json) || (text != NULL && strpbrk(text, ".eE") == NULL)) {
        update_pack_head(out, PACK_INT, bits, sizeof bits);
        return json_is_integer(json) || strcmp(text, "-0") == 0;
    }
    const double real = text != NULL ? strtod(text, NULL) : json_real_value(json);
    memcpy(&bits, &real, sizeof bits);
    update_pack_head(out, PACK_FLOAT, bits, sizeof bits);
    return isfinite(real);
}

/* Returns false if a number is out of range, or an object too large. The JSON reader has bounded
 * the depth. */
static bool update_pack(struct json_buffer *out, json_t *json)
{
    struct json_cursor items;
    bool good = true;
    if (json_is_deferred(json, '{')) {
        json_t *tree = json_expand(json);
        good = json_is_object(tree) && update_pack(out, tree);
        json_decref(tree);
    } else if (json_is_object(json)) {
        update_pack_head(out, PACK_MAP, json_object_size(json), sizeof(uint32_t));
        for (void *at = json_object_iter(json); at != NULL && good;
             at = json_object_iter_next(json, at)) {
            update_pack_string(out, json_object_iter_key(at), json_object_iter_key_len(at));
            good = update_pack(out, json_object_iter_value(at));
        }
    } else if (json_cursor_init(&items, json)) {
        update_pack_head(out, PACK_ARRAY, items.count, sizeof(uint32_t));
        for (size_t i = 0; i < items.count && good; i++) {
            json_t *item = json_cursor_next(&items);
            good = item != NULL && update_pack(out, item);
            json_decref(item);
        }
    } else if (json_is_text(json)) {
        update_pack_string(out, json_string_value(json), json_string_length(json));
    } else if (json_is_numeric(json)) {
        good = update_pack_number(out, json);
    } else {
        update_pack_head(out,
                         json_is_null(json)   ? PACK_NIL
                         : json_is_true(json) ? PACK_TRUE
                                              : PACK_FALSE,
                         0, 0);
    }
    return good;
}

static meshsync_status update_map(const struct open_table *table, meshsync_txn *txn,
                                  const struct row_write *write, meshsync_error *error)
{
    struct json_buffer packed = {.data = NULL};
    meshsync_value value;
    const bool fits = update_pack(&packed, write->value);
    uint8_t *canonical = packed.failed ? NULL : malloc(2 * packed.len + 1);
    meshsync_status status =
        canonical == NULL ? msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory")
        : !fits           ? msy_fail(error, MESHSYNC_E_LIMIT,
                                     "a number is out of range, or an object has too many members: "
                                               "give it as a string")
                          : meshsync_value_pack(packed.data, packed.len, canonical, &value, error);
    if (status == MESHSYNC_OK) {
        const meshsync_table_write row = {.size = sizeof row,
                                          .key = write->path.parts[0],
                                          .condition = write->condition,
                                          .mode = MESHSYNC_ROW_UPDATE,
                                          .object = value.bytes};
        status = meshsync_table_put(table->handle, txn, &row, error);
    }
    free(canonical);
    free(packed.data);
    return status;
}

/* A value that only preceded its collection's TTL must not become one that never expires. */
static meshsync_status update_keep_expiry(const struct open_table *table, meshsync_txn *txn,
                                          const struct row_write *write, uint64_t due_ms,
                                          meshsync_error *error)
{
    bool awaits = false;
    if (due_ms != 0) {
        return meshsync_txn_set_due(txn, due_ms, error);
    }
    const meshsync_status status =
        msy_row_awaits_ttl(table->handle, txn, &write->path, &awaits, error);
    return status == MESHSYNC_OK ? meshsync_txn_set_ttl(txn, awaits ? 0 : MESHSYNC_TTL_NONE, error)
                                 : status;
}

/* Rewrites the JSON object that `entry`, the snapshot's last, holds. */
static meshsync_status update_json(const struct open_table *table, meshsync_txn *txn,
                                   meshsync_snapshot *snapshot, const meshsync_entry *entry,
                                   const struct row_write *write, meshsync_error *error)
{
    struct json_syntax_error problem;
    meshsync_sibling sibling;
    uint64_t due_ms = 0;
    meshsync_status status = meshsync_entry_due(snapshot, &due_ms, error);
    for (uint32_t i = 0;
         status == MESHSYNC_OK && i < entry->siblings_count && entry->siblings_count > 1; i++) {
        status = meshsync_sibling_at(snapshot, i, &sibling, error);
        if (status == MESHSYNC_OK && !msy_bytes_equal(sibling.value.bytes, entry->value.bytes)) {
            return msy_fail(error, MESHSYNC_E_STATE,
                            "the key has concurrent values, and an update would keep only one: run "
                            "'meshnode merge --conflicts', or put the whole value");
        }
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    json_t *object = entry->value.type == MESHSYNC_VALUE_JSON
                         ? json_read_shallow((const char *)entry->value.bytes.data,
                                             entry->value.bytes.len, &problem)
                         : NULL;
    const bool is_object = json_is_object(object);
    char *text = is_object && json_object_update(object, write->value) == 0
                     ? json_text(object, JSON_ONE_LINE)
                     : NULL;
    json_decref(object);
    if (text == NULL) {
        return is_object ? msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory")
                         : msy_fail(error, MESHSYNC_E_TYPE,
                                    "the stored value is not an object, so it has no members to "
                                    "update: put a whole object with --json-value");
    }
    if (!write->expires) {
        status = update_keep_expiry(table, txn, write, due_ms, error);
    }
    if (status == MESHSYNC_OK) {
        const meshsync_value value = {.type = MESHSYNC_VALUE_JSON,
                                      .bytes = meshsync_bytes_of(text)};
        status = meshsync_txn_put(txn, write->collection, &write->path, &value, &write->condition,
                                  error);
    }
    free(text);
    return status;
}

/* A quarantined value counts too, because an update may correct it. */
static meshsync_status update_read(meshsync_snapshot *snapshot, const struct row_write *write,
                                   meshsync_entry *entry, meshsync_error *error)
{
    meshsync_status status = meshsync_snapshot_use_rules(snapshot, MESHSYNC_RULES_IGNORE, error);
    return status == MESHSYNC_OK
               ? meshsync_get(snapshot, write->collection, &write->path, entry, error)
               : status;
}

meshsync_status object_update(struct tables *tables, const struct open_table *table,
                              meshsync_txn *txn, const struct row_write *write)
{
    meshsync_error *error = &tables->error;
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_status status = meshsync_txn_snapshot(txn, &snapshot, error);
    status = status == MESHSYNC_OK ? meshsync_txn_pause_reads(txn, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = update_read(snapshot, write, &entry, error);
    meshsync_txn_resume_reads(txn);
    const bool is_map = status == MESHSYNC_E_NOT_FOUND ||
                        (status == MESHSYNC_OK && entry.value.type == MESHSYNC_VALUE_MSGPACK);
    if (status == MESHSYNC_OK && !is_map) { /* Only this write depends on what it has read. */
        status = update_read(snapshot, write, &entry, error);
        status = status == MESHSYNC_OK ? update_json(table, txn, snapshot, &entry, write, error)
                                       : status;
    }
    (void)!meshsync_snapshot_use_rules(snapshot, MESHSYNC_RULES_APPLY, NULL);
    meshsync_snapshot_release(snapshot);
    return is_map ? update_map(table, txn, write, error) : status;
}
