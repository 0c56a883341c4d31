/* SPDX-License-Identifier: Apache-2.0 */
/* Splits the writes of a copy or a merge into commits. See batch.h. */
#include "ml/branch/batch.h"

#include <sodium.h>
#include <stdio.h>
#include <string.h>

/* A commit ends at the next key after the soft limits, and inside a key only at the hard ones.
 * Those leave room for the references to superseded values. */
enum {
    BATCH_OPS_SOFT = MESHSYNC_TXN_OPS_MAX / 2,
    BATCH_OPS_HARD = MESHSYNC_TXN_OPS_MAX / 4 * 3,
    BATCH_BYTES_SOFT = MESHSYNC_TXN_BYTES_MAX / 2,
    BATCH_BYTES_HARD = MESHSYNC_TXN_BYTES_MAX / 8 * 7,
    BATCH_BYTES_PER_OP = 128
};

void msy_branch_batch_abort(struct msy_branch_batch *batch)
{
    meshsync_txn_abort(batch->txn);
    batch->txn = NULL;
    batch->ops = batch->bytes = 0;
    batch->has_values = false;
}

static meshsync_status batch_put_record(struct msy_branch_batch *batch, const meshsync_path *path,
                                        meshsync_bytes record)
{
    meshsync_error *error = batch->call->error;
    const meshsync_value value = meshsync_value_bytes(record.data, record.len);
    const meshsync_status status =
        meshsync_txn_put(batch->txn, MSY_BRANCHES, path, &value, NULL, error);
    if (status == MESHSYNC_E_NOT_FOUND && batch->rehearses) {
        batch->discarded = true;
        return MESHSYNC_OK;
    }
    return status;
}

meshsync_status msy_branch_batch_start(struct msy_branch_batch *batch)
{
    const struct msy_branch_call *call = batch->call;
    meshsync_collection_info info = {.size = sizeof info};
    const meshsync_status status =
        meshsync_collection_find(call->space, MSY_BRANCHES, &info, call->error);
    return status == MESHSYNC_E_NOT_FOUND
               ? meshsync_collection_create(call->space, MSY_BRANCHES, MESHSYNC_MAP,
                                            MESHSYNC_VIEW_LWW, NULL, 0, call->error)
               : status;
}

meshsync_status msy_branch_batch_flush(struct msy_branch_batch *batch)
{
    const meshsync_commit_options options = {.size = sizeof options, .mass = batch->mass};
    meshsync_token version = {.len = 0};
    meshsync_status status = MESHSYNC_OK;
    batch->flushes += 1;
    if (batch->rehearses) {
        batch->discarded = true;
    } else if (batch->txn != NULL) {
        status = meshsync_txn_commit(batch->txn, &options, &version, batch->call->error);
        batch->txn = NULL;
        batch->version = version.len > 0 && batch->has_values ? version : batch->version;
        batch->mass = true; /* The guard must not stop a merge halfway. */
    }
    msy_branch_batch_abort(batch);
    return status == MESHSYNC_E_CONFLICT
               ? msy_fail(batch->call->error, MESHSYNC_E_BUSY,
                          "\"%s\" was written at the same time: repeat the %s", batch->name,
                          batch->job)
               : status;
}

meshsync_status msy_branch_batch_between(struct msy_branch_batch *batch)
{
    return batch->ops >= BATCH_OPS_SOFT || batch->bytes >= BATCH_BYTES_SOFT
               ? msy_branch_batch_flush(batch)
               : MESHSYNC_OK;
}

static meshsync_status batch_begin(struct msy_branch_batch *batch)
{
    meshsync_error *error = batch->call->error;
    meshsync_space_info space = {.size = sizeof space};
    char id[2 * MESHSYNC_SPACE_ID_BYTES + 1];
    char input[4 * MESHSYNC_TOKEN_BYTES_MAX];
    const char *inputs[] = {input};
    const char *version = batch->source_version;
    const meshsync_lineage lineage = {.size = sizeof lineage,
                                      .why = batch->why,
                                      .job = batch->job,
                                      .inputs = inputs,
                                      .inputs_count = strcmp(batch->source, batch->name) != 0};
    meshsync_status status = meshsync_space_get_info(batch->call->space, &space, error);
    meshsync_hex_format(space.id, sizeof space.id, id);
    (void)snprintf(input, sizeof input, "%s/%s%s%s", id, batch->source, version != NULL ? "@" : "",
                   version != NULL ? version : "");
    status =
        status == MESHSYNC_OK ? meshsync_txn_begin(batch->call->space, &batch->txn, error) : status;
    status =
        status == MESHSYNC_OK ? meshsync_txn_use_rules(batch->txn, batch->rules, error) : status;
    if (status == MESHSYNC_OK && batch->marks) {
        uint8_t mark[8];
        randombytes_buf(mark, sizeof mark);
        const meshsync_bytes parts[] = {meshsync_bytes_of(batch->name),
                                        meshsync_bytes_of(MSY_BRANCHES_COPY),
                                        msy_bytes(mark, sizeof mark)};
        status = batch_put_record(batch, &(meshsync_path){parts, 3}, msy_bytes(NULL, 0));
    }
    return status == MESHSYNC_OK ? meshsync_txn_explain(batch->txn, &lineage, error) : status;
}

static meshsync_status batch_reserve(struct msy_branch_batch *batch,
                                     const struct msy_side_item *item)
{
    meshsync_error *error = batch->call->error;
    meshsync_status status = MESHSYNC_OK;
    size_t bytes = BATCH_BYTES_PER_OP + item->entry.value.bytes.len;
    for (size_t i = 0; i < item->path->parts_count; i++) {
        bytes += 2 * item->path->parts[i].len + 2;
    }
    if (batch->ops >= BATCH_OPS_HARD || batch->bytes + bytes > BATCH_BYTES_HARD) {
        status = msy_branch_batch_flush(batch);
    }
    status = status == MESHSYNC_OK && batch->txn == NULL ? batch_begin(batch) : status;
    const uint64_t due_ms = item->keeps_due ? 0 : item->due_ms;
    if (status == MESHSYNC_OK &&
        (batch->ops == 0 || batch->due_ms != due_ms || batch->keeps_due != item->keeps_due)) {
        status = due_ms != 0 || batch->default_ttl || item->keeps_due
                     ? meshsync_txn_set_due(batch->txn, due_ms, error)
                     : meshsync_txn_set_ttl(batch->txn, MESHSYNC_TTL_NONE, error);
    }
    batch->due_ms = due_ms;
    batch->keeps_due = item->keeps_due;
    batch->ops += 1;
    batch->bytes += bytes;
    return status;
}

meshsync_status msy_branch_batch_prepare(struct msy_branch_batch *batch,
                                         const struct msy_side_item *item)
{
    const meshsync_status status = batch_reserve(batch, item);
    batch->has_values = true;
    return status;
}

meshsync_status msy_branch_batch_record(struct msy_branch_batch *batch, const meshsync_path *path,
                                        meshsync_bytes record)
{
    const struct msy_side_item item = {.path = path, .entry.value.bytes = record};
    const meshsync_status status = batch_reserve(batch, &item);
    return status == MESHSYNC_OK ? batch_put_record(batch, path, record) : status;
}

meshsync_status msy_branch_batch_put(struct msy_branch_batch *batch,
                                     const struct msy_side_item *item,
                                     const meshsync_condition *condition)
{
    const meshsync_path *path = item->path;
    meshsync_error *error = batch->call->error;
    meshsync_value value = item->entry.value;
    const meshsync_status status = msy_branch_batch_prepare(batch, item);
    if (status != MESHSYNC_OK) {
        return status;
    }
    value.reserved = 0;
    switch (item->entry.kind) {
    case MSY_SIDE_CONTAINER: return meshsync_txn_touch(batch->txn, batch->name, path, error);
    case MSY_SIDE_ELEMENT:
        return meshsync_txn_set_add(batch->txn, batch->name, path->parts[0], path->parts[1], error);
    default: return meshsync_txn_put(batch->txn, batch->name, path, &value, condition, error);
    }
}

meshsync_status msy_branch_batch_delete(struct msy_branch_batch *batch,
                                        const struct msy_side_item *item,
                                        meshsync_condition_kind kind)
{
    const meshsync_path *path = item->path;
    const meshsync_condition condition = {.context = item->entry.context, .kind = (int32_t)kind};
    meshsync_error *error = batch->call->error;
    const meshsync_status status =
        msy_branch_batch_prepare(batch, &(struct msy_side_item){.path = path});
    if (status != MESHSYNC_OK) {
        return status;
    }
    return item->entry.kind == MSY_SIDE_ELEMENT
               ? meshsync_txn_set_remove(batch->txn, batch->name, path->parts[0], path->parts[1],
                                         error)
               : meshsync_txn_delete(batch->txn, batch->name, path,
                                     item->entry.kind == MSY_SIDE_COUNTER ? NULL : &condition,
                                     error);
}
