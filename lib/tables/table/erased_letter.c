/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a dead letter with the history of its key. */
#include "table/erased_letter.h"

#include <meshsync/meshsync.h>

#include "base/buf.h"
#include "node/common.h"

/* Replaces the text of a typed key, which has '/' between its columns, by the stored key. */
static meshsync_status letter_pack_key(meshsync_space *space, meshsync_table *table, char *scratch,
                                       meshsync_bytes *key, meshsync_error *error)
{
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
    uint8_t digits[MESHSYNC_KEY_COLUMNS_MAX][16];
    meshsync_table_info info = {.size = sizeof info};
    meshsync_snapshot *snapshot = NULL;
    meshsync_status status = meshsync_snapshot_open(space, &snapshot, error);
    status =
        status == MESHSYNC_OK ? meshsync_table_get_info(table, snapshot, &info, error) : status;
    meshsync_snapshot_close(snapshot);
    const bool is_composite = info.key_count > 1;
    for (size_t i = 0, in = 0, out = 0; i < info.key_count && status == MESHSYNC_OK; i++, in++) {
        const size_t start = out;
        for (; in < key->len && !(is_composite && key->data[in] == '/'); in++) {
            in += is_composite && key->data[in] == '\\' && in + 1 < key->len;
            scratch[out++] = (char)key->data[in];
        }
        status = meshsync_cell_parse(msy_bytes(scratch + start, out - start), &info.key[i].type,
                                     digits[i], &cells[i], error);
    }
    return status == MESHSYNC_OK && info.key_count > 0
               ? meshsync_table_key_pack(table, cells, info.key_count, key, error)
               : status;
}

meshsync_status msy_letter_is_erased(meshsync_space *space, struct msy_letter *letter,
                                     bool *is_erased, meshsync_error *error)
{
    *is_erased = space == NULL;
    if (space == NULL || !letter->has_key) {
        return MESHSYNC_OK;
    }
    const meshsync_table_options options = {.size = sizeof options, .missing_ok = 1};
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    meshsync_table *table = NULL;
    meshsync_bytes key = msy_bytes(letter->key, letter->key_len);
    meshsync_status status =
        meshsync_table_open(space, letter->collection, &options, &table, error);
    status = status == MESHSYNC_OK ? letter_pack_key(space, table, letter->scratch, &key, error)
                                   : status;
    if (status == MESHSYNC_OK || status == MESHSYNC_E_TYPE) {
        status = meshsync_history_open(space, letter->collection, &(meshsync_path){&key, 1},
                                       &history, error);
    }
    while (status == MESHSYNC_OK && !*is_erased &&
           (status = meshsync_history_next(history, &change, error)) == MESHSYNC_OK) {
        *is_erased = change.erasure != 0 && change.excluded == 0 &&
                     change.hlc >> 16 >= letter->time_us / 1000;
    }
    meshsync_history_close(history);
    meshsync_table_close(table);
    const bool has_ended = status == MESHSYNC_E_END || status == MESHSYNC_E_FORGOTTEN;
    /* The message may have been rejected for its collection or key. */
    const bool has_no_history = status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_INVALID ||
                                status == MESHSYNC_E_LIMIT;
    return has_ended || has_no_history ? MESHSYNC_OK : status;
}

struct letter_search {
    meshsync_space *space;
    meshsync_table *table;
    const char *collection;
    meshsync_bytes key;
    char id[2 * MESHSYNC_SPACE_ID_BYTES + 1];
    struct msy_letter letter;
};

static bool letter_matches(struct letter_search *at, meshsync_bytes stored)
{
    struct msy_letter *letter = &at->letter;
    if (!msy_letter_decode(stored, letter) || !letter->has_key ||
        strcmp(letter->space_id, at->id) != 0 || strcmp(letter->collection, at->collection) != 0) {
        return false;
    }
    meshsync_bytes key = msy_bytes(letter->key, letter->key_len);
    return letter_pack_key(at->space, at->table, letter->scratch, &key, NULL) == MESHSYNC_OK &&
           msy_bytes_equal(key, at->key);
}

static meshsync_status letter_search(struct letter_search *at, meshsync_space *local,
                                     bool *is_found, meshsync_error *error)
{
    const meshsync_feed_options options = {.size = sizeof options,
                                           .collection = MSY_CONNECTOR_STATE,
                                           .prefix = meshsync_bytes_of(MSY_SOURCE_LETTERS)};
    meshsync_event event = {.size = sizeof event};
    meshsync_feed *feed = NULL;
    meshsync_status status = meshsync_feed_open(local, &options, &feed, error);
    while (status == MESHSYNC_OK && !*is_found &&
           (status = meshsync_feed_next(feed, 0, &event, error)) == MESHSYNC_OK) {
        *is_found = event.type == MESHSYNC_EVENT_PUT && letter_matches(at, event.value.bytes);
    }
    meshsync_feed_close(feed);
    /* A running meshnode may replace the local space meanwhile. */
    return status == MESHSYNC_E_TIMEOUT || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_letter_find(meshsync_space *space, const char *collection, meshsync_bytes key,
                                bool *is_found, meshsync_error *error)
{
    const meshsync_table_options options = {.size = sizeof options, .missing_ok = 1};
    meshsync_space *local = NULL;
    struct letter_search *at = msy_new(&space->node->alloc, sizeof *at);
    if (at == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    at->space = space->handle;
    at->collection = collection;
    at->key = key;
    meshsync_hex_format(space->id, sizeof space->id, at->id);
    meshsync_status status =
        meshsync_table_open(at->space, collection, &options, &at->table, error);
    for (uint32_t i = 0; status == MESHSYNC_OK && !*is_found &&
                         msy_spaces_local_at(space->node, i, &local, NULL) == MESHSYNC_OK;
         i++) {
        if (strncmp(local->name, MSY_CONNECTOR_SPACES, strlen(MSY_CONNECTOR_SPACES)) == 0) {
            status = letter_search(at, local->handle, is_found, error);
        }
    }
    meshsync_table_close(at->table);
    msy_free(&space->node->alloc, at, sizeof *at);
    return status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status;
}
