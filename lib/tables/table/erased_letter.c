/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a dead letter with the history of its key. */
#include "table/erased_letter.h"

#include <meshsync/meshsync.h>

#include "base/buf.h"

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
