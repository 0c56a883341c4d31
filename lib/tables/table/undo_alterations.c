/* SPDX-License-Identifier: Apache-2.0 */
/* Cancels the records of renames and drops that an undo selects. */
#include "table/undo_alterations.h"

#include <meshsync/version.h>

#include "table/records_write.h"

struct cancel {
    const struct msy_undone *undone;
    meshsync_txn *txn;
    meshsync_snapshot *past; /* The handle of the version to return to, once it is needed. */
    struct msy_catalog now, then;
    struct msy_buf ids, was_active;
    uint64_t count;
};

bool msy_undo_returns(const meshsync_undo_selection *selection)
{
    return selection->load == NULL && selection->to != NULL && selection->device == NULL &&
           selection->since == NULL && selection->until == NULL && selection->prefix.len == 0;
}

/* Positions in the log do not tell which records a pinned tag has. */
static meshsync_status cancel_read_past(struct cancel *at, meshsync_error *error)
{
    meshsync_status status =
        at->past != NULL ? MESHSYNC_OK
                         : meshsync_snapshot_open_at((meshsync_space *)at->undone->space->handle,
                                                     at->undone->selection->to, &at->past, error);
    meshsync_snapshot *past = status == MESHSYNC_OK
                                  ? msy_handle_get(at->past, MSY_HANDLE_SNAPSHOT, &status, error)
                                  : NULL;
    return status == MESHSYNC_OK
               ? msy_catalog_refresh(&at->then, (struct msy_table_view){&past->view, NULL}, error)
               : status;
}

static meshsync_status cancel_table(struct cancel *at, meshsync_error *error)
{
    struct msy_alterations *all = &at->now.alterations;
    const bool returns = msy_undo_returns(at->undone->selection);
    const uint64_t before = at->count;
    const meshsync_status status = returns ? cancel_read_past(at, error) : MESHSYNC_OK;
    bool good = true;
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_buf_reset(&at->ids);
    msy_buf_reset(&at->was_active);
    for (uint32_t i = 0; i < all->count && good; i++) {
        struct msy_alteration *record = &all->items[i];
        record->omitted = returns ? !msy_alterations_has(&at->then.alterations, record->id)
                                  : at->undone->includes(at->undone->user, record->lsn);
        good = msy_buf_append_u8(&at->was_active, record->active) == MESHSYNC_OK &&
               (!record->omitted ||
                msy_buf_append(&at->ids, record->id, sizeof record->id) == MESHSYNC_OK);
    }
    if (!good || msy_alterations_evaluate(all) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    for (uint32_t i = 0; i < all->count; i++) {
        at->count += all->items[i].kind < MSY_ALTER_CANCEL &&
                     all->items[i].active != (at->was_active.data[i] != 0);
    }
    const struct msy_alteration record = {
        .kind = MSY_ALTER_CANCEL, .subject = msy_buf_bytes(&at->ids), .name = msy_key_name("")};
    return at->count > before ? msy_records_add_alteration(at->txn, &at->now, record, error)
                              : status;
}

static meshsync_status cancel_tables(struct cancel *at, meshsync_snapshot *now,
                                     meshsync_error *error)
{
    const char *only = at->undone->selection->collection;
    struct msy_schema schema = {.type = 0};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        char after[sizeof schema.name];
        memcpy(after, schema.name, sizeof after);
        status = msy_schema_next_live(now->txn, now->view.space, msy_key_name(after), &schema);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_END ? MESHSYNC_OK
                                            : msy_node_collection_failed(status, after, error);
        }
        if (only != NULL && strcmp(only, schema.name) != 0) {
            continue;
        }
        msy_catalog_init(&at->now, at->ids.alloc, schema.name);
        msy_catalog_init(&at->then, at->ids.alloc, schema.name);
        status = msy_catalog_refresh(&at->now, (struct msy_table_view){&now->view, NULL}, error);
        if (status == MESHSYNC_OK && at->now.alterations.count > 0) {
            status = cancel_table(at, error);
        }
        msy_catalog_fini(&at->then);
        msy_catalog_fini(&at->now);
    }
    return status;
}

meshsync_status msy_undo_alterations(const struct msy_undone *undone, meshsync_txn *txn,
                                     uint64_t *count, meshsync_error *error)
{
    struct cancel at = {.undone = undone, .txn = txn};
    meshsync_snapshot *now = NULL;
    if (undone->selection->prefix.len > 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_snapshot_new(undone->space, NULL, &now, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_buf_init(&at.ids, &undone->space->node->alloc, MESHSYNC_VALUE_BYTES_MAX);
    msy_buf_init(&at.was_active, at.ids.alloc, MESHSYNC_VALUE_BYTES_MAX);
    status = cancel_tables(&at, now, error);
    *count = at.count;
    msy_buf_fini(&at.was_active);
    msy_buf_fini(&at.ids);
    meshsync_snapshot_close(at.past);
    msy_snapshot_free(now);
    return status;
}
