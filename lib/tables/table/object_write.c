/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes objects.
 *
 * A write that depends on the stored object has the condition MSY_IF_UNCHANGED, as a row has. An
 * update adds one byte to it, which is 1 if the object keeps its expiry time.
 */
#include "base/path_encoding.h"
#include "state/rules_filter.h"
#include "table/object.h"
#include "table/row_edit.h"
#include "wire/msgpack_check.h"

static meshsync_status objects_fail(const struct msy_row_write *write, meshsync_status status,
                                    meshsync_error *error)
{
    const char *cause = "an update needs a stored MSGPACK map with at most 256 members, in a "
                        "space of version 4 and with the view lww: write the whole value";
    write->table->stored.key = write->key;
    return msy_row_fail(&write->table->stored, NULL, status,
                        status == MESHSYNC_E_UNSUPPORTED ? cause : NULL, error);
}

static meshsync_status objects_add(const struct msy_row_write *write,
                                   const struct msy_write_base *base, const meshsync_value *value,
                                   meshsync_error *error)
{
    meshsync_txn *txn = write->txn;
    meshsync_table *table = write->table;
    uint8_t guard[MSY_UNCHANGED_BYTES + 1];
    struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                .condition = (enum meshsync_condition_kind)write->condition.kind,
                                .collection = msy_key_name(table->name),
                                .path = write->path,
                                .context = write->condition.context};
    meshsync_status status = MESHSYNC_OK;
    if (txn->has_rules && !txn->unchecked) {
        const struct msy_rules_port *rules = atomic_load(&txn->work.node->rules);
        status = msy_txn_encode(txn, value, &intent.payload, error);
        status = status == MESHSYNC_OK ? rules->check_put(txn, &intent, error) : status;
    }
    if (status == MESHSYNC_OK) {
        status = msy_row_write_payload_over(write, base, value, &intent, error);
    }
    if (intent.condition == MESHSYNC_IF_ANY && (base->edits || !write->complete)) {
        msy_put_be64(guard, base->last_lsn);
        guard[8] = base->pending ? MSY_UNCHANGED_ALWAYS : MSY_UNCHANGED_EXACTLY;
        guard[9] = write->keeps_expiry;
        intent.condition = MSY_IF_UNCHANGED;
        intent.context = msy_bytes(guard, sizeof guard - write->complete);
    }
    return status == MESHSYNC_OK ? msy_txn_add(txn, &intent, error) : status;
}

meshsync_status msy_object_write(const struct msy_row_write *write, const meshsync_value *given,
                                 meshsync_error *error)
{
    struct msy_write_base base = {.exists = false};
    meshsync_value value = *given;
    const bool vacant = write->rows->view.txn == NULL; /* See msy_txn_rows_vacant(). */
    meshsync_status status = vacant ? MESHSYNC_OK : msy_row_write_find_base(write, &base, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!base.exists && write->complete) { /* An insert has no stamps. Its encoding checks it. */
        return objects_add(write, &base, given, error);
    }
    if (msy_msgpack_check(given->bytes) != given->bytes.len) {
        return msy_fail(error, MESHSYNC_E_INVALID, "row: object must be a canonical msgpack map");
    }
    if (!base.exists) {
        status = msy_row_edit_create_object(write, &base, &value);
        return status == MESHSYNC_OK ? objects_add(write, &base, &value, error)
                                     : msy_row_edit_fail(write, status, error);
    }
    status = msy_row_edit_object(write, &base, &value);
    const bool unmerged = status == MESHSYNC_E_TYPE || status == MESHSYNC_E_LIMIT;
    if (unmerged && write->complete) { /* It then replaces every member, as an insert does. */
        base.edits = false;
        return objects_add(write, &base, given, error);
    }
    return status == MESHSYNC_OK ? objects_add(write, &base, &value, error)
           : unmerged            ? objects_fail(write, MESHSYNC_E_UNSUPPORTED, error)
                                 : msy_row_edit_fail(write, status, error);
}

/* Reduces the result of an update to the members that its transaction has set. */
static meshsync_status objects_keep_own(meshsync_table *table, meshsync_bytes stamped,
                                        meshsync_value *value)
{
    struct msy_object object;
    struct msy_stamps stamps;
    meshsync_status status =
        msy_object_decode(value, stamped, &table->write_arena, &object)
            ? msy_stamps_parse(object.stamps, object.count, &table->write_arena, &stamps)
            : MESHSYNC_E_NO_MEMORY;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < object.members; i++) {
        if (!msy_bitmap_has(stamps.entries[stamps.count - 1].cells, i)) {
            object.cells[i] = (meshsync_cell){.name = object.cells[i].name};
        }
    }
    if (status == MESHSYNC_OK) {
        msy_object_sort(&object);
        status = msy_object_encode(&object, &table->encoded, value);
    }
    return status;
}

meshsync_status msy_object_write_again(meshsync_table *table, meshsync_txn *txn,
                                       const struct msy_intent *intent, meshsync_error *error)
{
    const bool updates = intent->context.len > MSY_UNCHANGED_BYTES;
    struct msy_row_write write = {.table = table,
                                  .txn = txn,
                                  .rows = (struct msy_txn_rows *)(void *)txn->hooks,
                                  .path = intent->path,
                                  .complete = !updates,
                                  .forces = updates,
                                  .keeps_expiry = updates && intent->context.data[9] != 0};
    meshsync_bytes rest = intent->path;
    meshsync_value value;
    int32_t type = 0;
    const uint64_t due_ms = msy_value_decode_timed(intent->payload, &value);
    const meshsync_bytes stamped = msy_value_stamps(intent->payload, &value);
    if (!msy_path_next(&rest, table->key, &write.key)) {
        return msy_fail(error, MESHSYNC_E_INTERNAL, "a pending object is malformed");
    }
    /* If an object that keeps its expiry time is gone by now, the new one gets the policy's TTL. */
    txn->due_ms = write.keeps_expiry ? 0 : due_ms;
    txn->ttl_ms = write.keeps_expiry || due_ms != 0 || intent->ttl_origin == MSY_ORIGIN_NOW
                      ? 0
                      : MESHSYNC_TTL_NONE;
    msy_arena_reset(&table->write_arena);
    meshsync_status status = msy_txn_type(txn, intent->collection, &type, error);
    if (status == MESHSYNC_OK && updates && stamped.len > 0) {
        status = objects_keep_own(table, stamped, &value);
        status = status == MESHSYNC_OK ? status : objects_fail(&write, status, error);
    }
    return status == MESHSYNC_OK ? msy_object_write(&write, &value, error) : status;
}
