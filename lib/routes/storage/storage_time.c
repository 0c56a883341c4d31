/* SPDX-License-Identifier: Apache-2.0 */
/* Compares this machine's clock with that of a bucket's server or of a directory's file system. */
#include "storage/storage_time.h"

#include <stdlib.h>

#include "bucket/bucket.h"
#include "clock/hlc.h"
#include "storage/backend.h"
#include "storage/directory.h"

static bool time_measure(const struct msy_storage *storage, int64_t *offset_ms)
{
    if (!msy_backend_is_directory(storage)) {
        return msy_bucket_clock_offset(&storage->backend, offset_ms);
    }
    const uint64_t now_ms = msy_directory_now_ms(storage->url);
    *offset_ms = (int64_t)now_ms - (int64_t)msy_node_unix_ms(storage->space->node);
    return now_ms != 0;
}

/* Gets the greatest timestamp that this node has issued or followed. */
static meshsync_status time_last_ms(meshsync_node *node, uint64_t *last_ms, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_bytes row = {NULL, 0};
    meshsync_status status = msy_node_begin_read(node, &txn, error);
    if (status == MESHSYNC_OK) {
        status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_HLC), &row);
        *last_ms = status == MESHSYNC_OK && row.len == 8 ? msy_hlc_ms(msy_get_be64(row.data)) : 0;
        msy_node_end_read(txn);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_storage_time_read(struct msy_storage *storage, meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    meshsync_node *node = storage->space->node;
    const uint64_t tolerance_ms = node->options.clock_ahead_ms_max;
    int64_t offset_ms = 0;
    uint64_t last_ms = 0;
    /* A job writes nothing unless it pushes, so no clock matters to it. */
    state->has_time =
        (!node->is_read_key || state->is_workcopy) && time_measure(storage, &offset_ms);
    state->clock_offset_ms =
        state->has_time && (uint64_t)llabs(offset_ms) > tolerance_ms ? offset_ms : 0;
    const meshsync_status status =
        state->has_time ? time_last_ms(node, &last_ms, error) : MESHSYNC_OK;
    const uint64_t now_ms = msy_storage_now_ms(storage);
    /* Despite a slow clock, this node's changes must follow the others'. After a fast one has been
     * corrected, they must return to the present. A replica that has yet to get the storage's
     * record would hold future-dated changes. */
    const bool informs = state->clock_offset_ms > 0 || state->place.url[0] == '\0' ||
                         (state->clock_offset_ms == 0 && last_ms > now_ms + tolerance_ms);
    if (status != MESHSYNC_OK || !informs) {
        return status;
    }
    uint8_t event[MSY_STORAGE_TIME_BYTES] = {MSY_STORAGE_TIME};
    msy_put_be64(event + 1, state->has_time ? now_ms : 0);
    return msy_storage_unless_full(
        msy_relay_submit(storage->space, MSY_REPLICA_RELAY, msy_bytes(event, sizeof event), error));
}

uint64_t msy_storage_now_ms(const struct msy_storage *storage)
{
    return msy_node_unix_ms(storage->space->node) + (uint64_t)storage->state->clock_offset_ms;
}

bool msy_storage_time_warns(struct msy_storage *storage, meshsync_error *warning)
{
    struct msy_storage_state *state = storage->state;
    if (state->clock_offset_ms == 0 || state->has_warned_of_clock) {
        return false;
    }
    state->has_warned_of_clock = true;
    (void)msy_fail(warning, MESHSYNC_E_CLOCK,
                   "this machine's clock is %lld s %s the storage's; correct the wrong clock, "
                   "because this machine dates its changes and tickets by its own",
                   (llabs(state->clock_offset_ms) + 500) / 1000,
                   state->clock_offset_ms < 0 ? "ahead of" : "behind");
    return true;
}

meshsync_status msy_storage_time_of(struct msy_storage *storage, const char *name,
                                    uint64_t *unix_ms, meshsync_error *error)
{
    meshsync_status status = msy_storage_poll(storage, error);
    *unix_ms = 0;
    if (status == MESHSYNC_OK && msy_backend_is_directory(storage)) {
        status = msy_directory_modified(storage->url, name, unix_ms, error);
    } else if (status == MESHSYNC_OK && msy_bucket_is_backend(&storage->backend)) {
        status = msy_bucket_modified(&storage->backend, name, unix_ms, error);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status; /* It was just replaced. */
}
