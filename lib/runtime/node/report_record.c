/* SPDX-License-Identifier: Apache-2.0 */
/* Parses reports of devices, and finds those that an erasure must delete. */
#include "node/report_record.h"

#include <meshsync/fleet.h>

#include "base/path_encoding.h"

bool msy_report_record_text(meshsync_bytes array, meshsync_bytes *text)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint64_t version = 0;
    msy_cursor_init(&cursor, array);
    return msy_mp_array(&cursor, &count) && count >= 2 && msy_mp_uint(&cursor, &version) &&
           version == 1 && msy_mp_str(&cursor, text) && text->len < MESHSYNC_REPORT_BYTES_MAX &&
           msy_utf8_valid(*text) && memchr(text->data, 0, text->len) == NULL;
}

bool msy_report_record_is_about(meshsync_bytes path, meshsync_bytes collection,
                                meshsync_bytes erased)
{
    enum { TOPIC_AT = 1 + MESHSYNC_NODE_ID_BYTES };
    uint8_t scratch[2][MSY_KEY_BYTES_MAX];
    char device[2 * MESHSYNC_NODE_ID_BYTES + 1];
    meshsync_bytes word, name, part;
    const size_t key_at = TOPIC_AT + collection.len + 1;
    if (!msy_path_next(&path, scratch[0], &word) || !msy_path_next(&path, scratch[0], &name) ||
        path.len != 0 || name.len < key_at || name.data[0] != MSY_REPORT_MARK ||
        !msy_bytes_equal(msy_bytes(name.data + TOPIC_AT, collection.len), collection) ||
        name.data[key_at - 1] != '/' || !msy_path_next(&erased, scratch[1], &part) ||
        !msy_bytes_equal(msy_bytes(name.data + key_at, name.len - key_at), part)) {
        return false;
    }
    msy_hex_encode(device, name.data + 1, MESHSYNC_NODE_ID_BYTES);
    return erased.len == 0 || (msy_path_next(&erased, scratch[1], &part) && erased.len == 0 &&
                               msy_bytes_equal(part, msy_key_name(device)));
}

static meshsync_status report_records_scan(struct msy_store_txn *txn, uint32_t space,
                                           struct msy_request *request)
{
    static const uint8_t start[] = {'n', 'a', 'm', 'e', 0, 1, MSY_REPORT_MARK};
    const uint32_t keys = request->intents_count;
    uint8_t prefix[MSY_KEY_BYTES_MAX];
    uint32_t control = 0;
    const meshsync_status status = msy_control_number(txn, space, msy_bytes(NULL, 0), &control);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_store_each row = {
        .txn = txn,
        .table = MSY_TABLE_STATE,
        .releases = true,
        .prefix = msy_key_state(prefix, space, control, msy_bytes(start, sizeof start))};
    while (msy_store_each(&row)) {
        const struct msy_intent deletion = {
            .type = MSY_INTENT_DELETE,
            .path = {row.key.data + MSY_STATE_PREFIX_BYTES, row.key.len - MSY_STATE_PREFIX_BYTES}};
        struct msy_intent key;
        size_t at = 0;
        bool about = false;
        for (uint32_t i = 0; i < keys && !about && msy_request_next(request, &at, &key); i++) {
            about = msy_report_record_is_about(deletion.path, key.collection, key.path);
        }
        row.status = about ? msy_request_add(request, &deletion) : MESHSYNC_OK;
    }
    return row.status;
}

meshsync_status msy_report_records_erase(meshsync_space *space, struct msy_request *request,
                                         meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    const uint32_t keys = request->intents_count;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = report_records_scan(txn, msy_space_in(txn, space->number), request);
    msy_node_end_read(txn);
    if (status == MESHSYNC_OK && request->intents_count > keys) { /* No release redacts these. */
        msy_log_write(
            &space->node->log, MSY_LOG_WARN, "erasure",
            "erased reports of devices stay in each node's log until it compacts the space");
    }
    return status;
}
