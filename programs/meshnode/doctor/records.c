/* SPDX-License-Identifier: Apache-2.0 */
/* Stores survey records. Their collection has no retention policy, because undo, tags and bundles
 * reach back only as far as the shortest retention period in a space. */
#include "doctor/records.h"

#include <sodium.h>
#include <string.h>

enum { RECORD_TTL_MS = 24 * 3600 * 1000, RECORD_KEY_BYTES = 2 * MESHSYNC_NODE_ID_BYTES + 1 };

static const char record_request_key[] = "request";

static bool record_is_by(const meshsync_sibling *sibling, const uint8_t *node)
{
    return node != NULL && memcmp(sibling->device, node, sizeof sibling->device) == 0;
}

/* Gets the newest sibling, preferring those that `node` signed. best->hlc is 0 if there is none.
 * The caller closes *snapshot. */
static meshsync_status record_get(meshsync_space *space, const char *key, const uint8_t *node,
                                  meshsync_snapshot **snapshot, meshsync_sibling *best,
                                  meshsync_error *error)
{
    const meshsync_bytes part = meshsync_bytes_of(key);
    const meshsync_path path = {.parts = &part, .parts_count = 1};
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_entry entry = {.siblings_count = 0};
    *best = (meshsync_sibling){.hlc = 0};
    meshsync_status status =
        meshsync_collection_find(space, MESHSYNC_SURVEY_COLLECTION, &info, error);
    if (status == MESHSYNC_OK && info.type == MESHSYNC_REGISTER) {
        status = meshsync_snapshot_open(space, snapshot, error);
        if (status == MESHSYNC_OK) {
            status = meshsync_get(*snapshot, MESHSYNC_SURVEY_COLLECTION, &path, &entry, error);
        }
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < entry.siblings_count; i++) {
        meshsync_sibling sibling;
        status = meshsync_sibling_at(*snapshot, i, &sibling, error);
        if (status == MESHSYNC_OK && (record_is_by(&sibling, node) == record_is_by(best, node)
                                          ? sibling.hlc > best->hlc
                                          : record_is_by(&sibling, node))) {
            *best = sibling;
        }
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status record_put(meshsync_space *space, const char *key, const char *text,
                                  meshsync_token *version, meshsync_error *error)
{
    const meshsync_bytes part = meshsync_bytes_of(key);
    const meshsync_path path = {.parts = &part, .parts_count = 1};
    const meshsync_value value = meshsync_value_string(text);
    meshsync_txn *txn = NULL;
    meshsync_status status = meshsync_txn_begin(space, &txn, error);
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_set_ttl(txn, RECORD_TTL_MS, error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_put(txn, MESHSYNC_SURVEY_COLLECTION, &path, &value, NULL, error);
    }
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    return meshsync_txn_commit(txn, NULL, version, error);
}

meshsync_status record_read_request(meshsync_space *space, uint64_t *request, meshsync_error *error)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_sibling newest;
    const meshsync_status status =
        record_get(space, record_request_key, NULL, &snapshot, &newest, error);
    meshsync_snapshot_close(snapshot);
    *request = newest.hlc;
    return status;
}

meshsync_status record_write_request(meshsync_space *space, meshsync_token *version,
                                     meshsync_error *error)
{
    const meshsync_status status = meshsync_collection_ensure(
        space, MESHSYNC_SURVEY_COLLECTION, MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, NULL, 0, error);
    return status == MESHSYNC_OK ? record_put(space, record_request_key, "{}", version, error)
                                 : status;
}

meshsync_status record_read_answer(meshsync_space *space, const uint8_t *node,
                                   struct record *record, meshsync_error *error)
{
    char key[RECORD_KEY_BYTES];
    meshsync_snapshot *snapshot = NULL;
    meshsync_sibling best;
    uint64_t request = 0;
    (void)sodium_bin2hex(key, sizeof key, node, MESHSYNC_NODE_ID_BYTES);
    const meshsync_status status = record_get(space, key, node, &snapshot, &best, error);
    *record = (struct record){.present = status == MESHSYNC_OK && best.hlc != 0};
    memcpy(record->author, best.device, sizeof record->author);
    if (record->present && record_is_by(&best, node)) {
        record->answer =
            answer_decode(best.value.bytes, node, meshsync_space_name(space), &request);
    }
    /* An answer cannot be to a request that was written after it. */
    record->request = record->answer != NULL && request < best.hlc ? request : 0;
    meshsync_snapshot_close(snapshot);
    return status;
}

meshsync_status record_write_answer(meshsync_space *space, const uint8_t *node, const char *text,
                                    meshsync_error *error)
{
    char key[RECORD_KEY_BYTES];
    return record_put(space, sodium_bin2hex(key, sizeof key, node, MESHSYNC_NODE_ID_BYTES), text,
                      NULL, error);
}
