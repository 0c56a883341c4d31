/* SPDX-License-Identifier: Apache-2.0 */
/* Converts typed keys to and from text. The columns of a composite key are joined with "/", and a
 * backslash escapes "/" and itself. */
#include <stdio.h>
#include <string.h>

#include "base/all_values.h"
#include "reader/cells.h"
#include "tables/tables.h"

/* See docs/internals/table-format.md. */
enum { KEY_STRING_END_BYTES = 2, KEY_AFTER_ALL = 0xff };

struct key_parts {
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
    uint8_t digits[MESHSYNC_KEY_COLUMNS_MAX][16];
    size_t count;
    bool open; /* The text ends within the last part, not with a separator. */
};

static meshsync_status key_fail(struct tables *tables, meshsync_status status, const char *reason)
{
    meshsync_error error = {.status = status};
    (void)snprintf(error.message, sizeof error.message, "invalid key: %.220s", reason);
    tables->error = error;
    return status;
}

/* Parses the parts of a text. Unescaped copies of them are written to `room`. */
static meshsync_status key_split(struct tables *tables, const struct open_table *table,
                                 meshsync_bytes text, bool whole, uint8_t *room,
                                 struct key_parts *parts)
{
    const bool composite = table->key_count > 1;
    size_t at = 0;
    do {
        size_t len = 0;
        if (parts->count == table->key_count) {
            return key_fail(tables, MESHSYNC_E_INVALID,
                            "it has too many parts; write a / within a part as \\/");
        }
        for (; at < text.len && !(composite && text.data[at] == '/'); at++) {
            at += composite && text.data[at] == '\\' && at + 1 < text.len &&
                  (text.data[at + 1] == '/' || text.data[at + 1] == '\\');
            room[len++] = text.data[at];
        }
        size_t i = parts->count++;
        if (meshsync_cell_parse((meshsync_bytes){room, len}, &table->key[i], parts->digits[i],
                                &parts->cells[i], &tables->error) != MESHSYNC_OK) {
            return key_fail(tables, MESHSYNC_E_INVALID, tables->error.message);
        }
        const meshsync_type local = {.kind = table->key[i].kind == MESHSYNC_KIND_TIME
                                                 ? MESHSYNC_KIND_LOCAL_TIME
                                                 : MESHSYNC_KIND_LOCAL_TIME_NS};
        meshsync_cell unused;
        if (whole && table->zoned[i] &&
            meshsync_cell_parse((meshsync_bytes){room, len}, &local, parts->digits[i], &unused,
                                NULL) == MESHSYNC_OK) {
            return key_fail(tables, MESHSYNC_E_INVALID,
                            "its column has a time zone; give the time an offset, or Z for UTC");
        }
        room += len;
        parts->open = at++ == text.len;
    } while (!parts->open && (whole || at < text.len));
    return whole && parts->count < table->key_count
               ? key_fail(tables, MESHSYNC_E_INVALID,
                          "it has too few parts; give all its columns, separated by /")
               : MESHSYNC_OK;
}

meshsync_status key_from_text(struct tables *tables, const char *collection, meshsync_bytes text,
                              enum key_use use, struct table_key *key)
{
    const struct open_table *table = tables_find(tables, collection);
    struct key_parts parts = {.count = 0};
    meshsync_bytes packed;
    key->bytes = text;
    if (table == NULL || table->key_count == 0 || (use != KEY_WHOLE && text.len == 0)) {
        return table == NULL ? tables->error.status : MESHSYNC_OK;
    }
    meshsync_status status =
        text.len > sizeof key->room
            ? key_fail(tables, MESHSYNC_E_LIMIT, "it is too long")
            : key_split(tables, table, text, use == KEY_WHOLE, key->room, &parts);
    if (status == MESHSYNC_OK) {
        status = meshsync_table_key_pack(table->handle, parts.cells, parts.count, &packed,
                                         &tables->error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    const int32_t last = table->key[parts.count - 1].kind;
    memcpy(key->room, packed.data, packed.len);
    key->bytes = (meshsync_bytes){key->room, packed.len};
    if (use == KEY_PREFIX && parts.open &&
        (last == MESHSYNC_KIND_STR || last == MESHSYNC_KIND_BYTES)) {
        key->bytes.len -= KEY_STRING_END_BYTES;
    } else if (use == KEY_LAST_OF && parts.count < table->key_count) {
        key->room[key->bytes.len++] = KEY_AFTER_ALL;
    }
    return MESHSYNC_OK;
}

int key_argument(struct cli_context *ctx, const char *collection, const char *text,
                 enum key_use use, struct table_key *key)
{
    struct tables tables = {.space = ctx->space};
    key->bytes = cli_bytes(&ctx->args, text);
    if (collection == NULL || text == NULL) {
        return CLI_EXIT_DONE;
    }
    meshsync_status status = key_from_text(&tables, collection, key->bytes, use, key);
    tables_close(&tables);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &tables.error);
}

static bool key_join(const struct open_table *table, meshsync_bytes key, struct table_key *text)
{
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
    size_t count = 0;
    size_t len = 0;
    if (table == NULL || table->key_count == 0 ||
        meshsync_table_key_read(table->handle, key, cells, &count, NULL) != MESHSYNC_OK) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        char part[MESHSYNC_PATH_BYTES_MAX];
        size_t part_len = sizeof part;
        const size_t quote = table->zoned[i]; /* JSON gives a time its offset. */
        if ((quote ? meshsync_cell_json : meshsync_cell_text)(&cells[i], part, &part_len, NULL) !=
                MESHSYNC_OK ||
            len + 2 * part_len + 1 > sizeof text->room) {
            return false;
        }
        if (i > 0) {
            text->room[len++] = '/';
        }
        for (size_t k = quote; k + quote < part_len; k++) {
            if (count > 1 && (part[k] == '/' || part[k] == '\\')) {
                text->room[len++] = '\\';
            }
            text->room[len++] = (uint8_t)part[k];
        }
    }
    text->bytes = (meshsync_bytes){text->room, len};
    return true;
}

meshsync_bytes key_to_text(struct tables *tables, const char *collection, meshsync_bytes key,
                           struct table_key *text)
{
    text->typed = false;
    if (key.len > 0 && key.data[0] == KEY_MARK) {
        const struct open_table *table = tables_find(tables, collection);
        if (table != NULL && table->key_count == 0 && tables->snapshot == NULL) {
            table = tables_reload(tables, collection); /* The key may have arrived since. */
        }
        text->typed = key_join(table, key, text);
        if (text->typed) {
            return text->bytes;
        }
    }
    if (key.len > 0) {
        memcpy(text->room, key.data, key.len);
    }
    text->bytes = (meshsync_bytes){text->room, key.len};
    return text->bytes;
}

meshsync_bytes key_text(struct tables *tables, const char *collection, meshsync_bytes path,
                        struct table_key *text)
{
    uint8_t part[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    const bool found = meshsync_entry_part(path, 0, part, &len) == MESHSYNC_OK;
    return key_to_text(tables, collection, (meshsync_bytes){part, found ? len : 0}, text);
}

json_t *key_json(struct tables *tables, const char *collection, meshsync_bytes path)
{
    struct table_key text;
    return json_of_bytes(key_text(tables, collection, path, &text));
}

meshsync_status key_check_single(struct tables *tables, const char *collection, meshsync_bytes key,
                                 uint32_t siblings, meshsync_error *error)
{
    meshsync_collection_info info = {.size = sizeof info};
    const meshsync_status status =
        siblings > 1 ? meshsync_collection_find(tables->space, collection, &info, error)
                     : MESHSYNC_OK;
    if (status != MESHSYNC_OK || info.view != MESHSYNC_VIEW_MV) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                                              : status; /* It may have been dropped. */
    }
    struct table_key text;
    char shown[CELL_SHOWN_BYTES];
    key = key_to_text(tables, collection, key, &text);
    return msy_fail_all_values(collection, cell_show((const char *)key.data, key.len, shown),
                               error);
}

meshsync_status entry_check_single(struct tables *tables, const char *collection,
                                   const meshsync_entry *entry, meshsync_error *error)
{
    uint8_t room[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes key = {room, 0};
    if (entry->kind != 0 || entry->siblings_count < 2) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = meshsync_entry_part(entry->key, 0, room, &key.len);
    return key_check_single(tables, collection, status == MESHSYNC_OK ? key : entry->key,
                            entry->siblings_count, error);
}
