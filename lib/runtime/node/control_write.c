/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and commits control records, including the record with this device's name. */
#include "node/control_write.h"

#include "base/path_encoding.h"
#include "node/recovery_key_commit.h"
#include "wire/value.h"

meshsync_status msy_admin_add(struct msy_request *request, const struct msy_intent *record,
                              meshsync_error *error)
{
    const meshsync_value value = {.bytes = record->payload, .type = MESHSYNC_VALUE_MSGPACK};
    struct msy_intent intent = *record;
    struct msy_buf payload;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_init(&payload, request->bytes.alloc, MSY_ADMIN_RECORD_BYTES + record->payload.len);
    if (record->payload.len > 0 && record->collection.len == 0) { /* Data is encoded already. */
        status = msy_value_encode(&value, &payload, error);
        intent.payload = msy_buf_bytes(&payload);
    }
    if (status == MESHSYNC_OK) {
        status = msy_request_add(request, &intent);
    }
    msy_buf_fini(&payload);
    return status;
}

meshsync_status msy_admin_write(meshsync_space *space, const struct msy_intent *record,
                                meshsync_token *token, meshsync_error *error)
{
    return msy_admin_write_from(space, record, 1, 0, token, error);
}

meshsync_status msy_admin_write_from(meshsync_space *space, const struct msy_intent *records,
                                     size_t count, uint64_t lsn, meshsync_token *token,
                                     meshsync_error *error)
{
    meshsync_node *node = space->node;
    struct msy_answer answer;
    struct msy_work *work = msy_work_new(node);
    if (work == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = msy_admin_add(&work->request, &records[i], error);
    }
    if (status != MESHSYNC_OK) {
        work->release(work);
        return msy_fail(error, status, "control record: %s", meshsync_strerror(status));
    }
    work->request.explicit_txn = true;
    work->event.type = MSY_REPLICA_COMMIT;
    work->event.space = space->number;
    work->event.lsn = lsn;
    work->event.request = &work->request;
    status = msy_writer_call(&node->writer, work, &answer);
    if (status != MESHSYNC_OK && error != NULL) {
        *error = answer.error;
    }
    if (status == MESHSYNC_OK && token != NULL) {
        /* Cannot fail, because a token always has room for one change. */
        (void)msy_token_make(&answer.tip, answer.tip.seq > 0 ? 1 : 0, token);
    }
    return status;
}

meshsync_status msy_admin_write_as(meshsync_space *space, const uint8_t seed[32], uint32_t version,
                                   const struct msy_intent *record, meshsync_error *error)
{
    struct msy_request request;
    struct msy_recovery_change change = {
        .space = space, .seed = seed, .version = version, .request = &request};
    msy_request_init(&request, &space->node->alloc);
    meshsync_status status = msy_admin_add(&request, record, error);
    status = status == MESHSYNC_OK
                 ? msy_node_begin_read(space->node, &change.txn, error)
                 : msy_fail(error, status, "control record: %s", meshsync_strerror(status));
    if (status == MESHSYNC_OK) {
        status = msy_recovery_commit(&change, error);
        msy_node_end_read(change.txn);
    }
    msy_request_fini(&request);
    return status;
}

meshsync_status msy_admin_record(meshsync_space *space, const meshsync_bytes *parts,
                                 size_t parts_count, enum meshsync_condition_kind condition,
                                 meshsync_bytes array, meshsync_error *error)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t path_len = 0;
    for (size_t i = 0; i < parts_count; i++) {
        /* Cannot fail, because the path of a control record is far shorter than the maximum path
         * length. */
        (void)msy_path_append(path, &path_len, sizeof path, parts[i]);
    }
    const struct msy_intent intent = {
        .type = MSY_INTENT_PUT, .condition = condition, .path = {path, path_len}, .payload = array};
    return msy_admin_write(space, &intent, NULL, error);
}

meshsync_status msy_admin_name(meshsync_space *space, const char *name, meshsync_error *error)
{
    const meshsync_bytes parts[] = {msy_key_name("name"),
                                    msy_bytes(space->node->id, sizeof space->node->id)};
    struct msy_buf array;
    msy_buf_init(&array, &space->node->alloc, MSY_ADMIN_RECORD_BYTES);
    const size_t start = msy_buf_begin(&array);
    (void)msy_mp_put_array(&array, 2);
    (void)msy_mp_put_uint(&array, 1);
    (void)msy_mp_put_str(&array, msy_key_name(name));
    meshsync_status status = msy_buf_end(&array, start);
    status = status == MESHSYNC_OK
                 ? msy_admin_record(space, parts, 2, MESHSYNC_IF_ANY, msy_buf_bytes(&array), error)
                 : msy_fail(error, status, "device name: %s", meshsync_strerror(status));
    msy_buf_fini(&array);
    return status;
}
