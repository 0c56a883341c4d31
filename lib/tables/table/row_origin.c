/* SPDX-License-Identifier: Apache-2.0 */
/* Finds from when a TTL that arrives late would count for a stored row (leaf/ttl_origin.h). */
#include "leaf/control.h"
#include "leaf/skip.h"
#include "table/row_write.h"

struct row_origin {
    uint64_t latest; /* Of all values of the row. */
    bool may_expire; /* True if one of them has an origin. */
};

static void row_origin_add(struct row_origin *row, uint64_t origin, bool is_first)
{
    row->latest = is_first ? origin : msy_origin_later(row->latest, origin);
    row->may_expire = row->may_expire || origin != MSY_ORIGIN_NEVER;
}

/* Adds the committed values. Sets *found if there is one. */
static meshsync_status row_origin_stored(const struct msy_row_write *write,
                                         const struct msy_view *view, meshsync_bytes prefix,
                                         struct row_origin *row, bool *found)
{
    struct msy_store_each each = {.txn = view->txn, .table = MSY_TABLE_STATE, .prefix = prefix};
    struct msy_origin_run run;
    struct msy_leaf leaf;
    const meshsync_status status =
        msy_origin_run_get(view->txn, view->space, msy_key_name(write->table->name), &run);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_leaf_init(&leaf, view->alloc);
    while (msy_each_live_leaf(&each)) {
        each.status = msy_leaf_read(&leaf, each.key, each.value);
        for (uint32_t i = 0; i < leaf.entries_count && each.status == MESHSYNC_OK; i++) {
            const struct msy_leaf_entry *entry = &leaf.entries[i];
            uint64_t origin = MSY_ORIGIN_NEVER;
            if (entry->kind != MSY_OP_VALUE) {
                continue;
            }
            each.status = run.last_hlc == 0
                              ? MESHSYNC_E_END
                              : msy_origin_of(view->txn, view->space, &write->table->last_origin,
                                              entry->lsn, entry->index, &origin);
            row_origin_add(row, msy_origin_run_has(&run, origin) ? origin : MSY_ORIGIN_NEVER,
                           !*found);
            *found = true;
        }
    }
    msy_leaf_fini(&leaf);
    return each.status;
}

static meshsync_status row_origin_find(const struct msy_row_write *write,
                                       const struct msy_view *view, struct row_origin *row)
{
    uint8_t key[MSY_KEY_BYTES_MAX];
    bool found = false;
    *row = (struct row_origin){MSY_ORIGIN_NEVER, false};
    /* A collection that only this transaction has written to has its number in the view. */
    uint32_t number = 0;
    meshsync_status status =
        msy_control_number(view->txn, view->space, msy_key_name(write->table->name), &number);
    number = status == MESHSYNC_OK ? number : view->schema.collection;
    const meshsync_bytes prefix = msy_key_state(key, view->space, number, write->path);
    status = status == MESHSYNC_OK            ? row_origin_stored(write, view, prefix, row, &found)
             : status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                                              : status;
    struct msy_store_each own = {.txn = view->over, .table = MSY_TABLE_STATE, .prefix = prefix};
    while (status == MESHSYNC_OK && view->over != NULL && msy_store_each(&own)) {
        row_origin_add(row, write->txn->latest_origin, !found);
        row->may_expire = true;
        own.status = MESHSYNC_E_END;
    }
    return status == MESHSYNC_OK ? own.status : status;
}

meshsync_status msy_row_write_keep(const struct msy_row_write *write, const struct msy_view *view,
                                   struct msy_kept_expiry *kept, meshsync_error *error)
{
    struct row_origin row = {MSY_ORIGIN_NEVER, false};
    const meshsync_status status =
        kept->due_ms == 0 ? row_origin_find(write, view, &row) : MESHSYNC_OK;
    kept->origin = row.latest;
    return status == MESHSYNC_OK ? status
                                 : msy_fail(error, status, "the stored row cannot be read: %s",
                                            meshsync_strerror(status));
}

bool msy_row_write_lifts_ttl(const struct msy_row_write *write, const struct msy_view *view)
{
    struct row_origin row;
    /* After an error, writing the row is the safe choice. */
    return write->txn->ttl_ms == MESHSYNC_TTL_NONE &&
           (row_origin_find(write, view, &row) != MESHSYNC_OK || row.may_expire);
}
