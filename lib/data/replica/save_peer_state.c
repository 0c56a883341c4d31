/* SPDX-License-Identifier: Apache-2.0 */
/* Stores each peer's sync state, which the mesh state machine reuses after a restart. This state is
 * only an optimization, so it does not justify its own disk sync. Rows are buffered, and written
 * with the next commit, after a minute, or at shutdown. A crash loses the buffered rows. */
#include "replica/save_peer_state.h"

#include "base/error.h"
#include "replica/common.h"

/* Maximum number of rows in the peers table. When the table is full, a new row evicts an existing
 * row. */
enum { PEERS_ROWS_MAX = 16384 };
/* A row is written at once if the stored time of contact is older than this. Operators decide by
 * that time which devices to revoke. */
enum { PEERS_STALE_MS = 10 * 60 * 1000 };

static bool peers_is_stale(struct msy_replica *replica, const struct msy_peer_row *note)
{
    const uint64_t stored_ms = /* A closing node has no transaction, and writes all rows. */
        replica->txn != NULL ? msy_peer_session_ms(replica->txn, note->space, note->device) : 0;
    return stored_ms != 0 && stored_ms + PEERS_STALE_MS < replica->now_ms;
}

void msy_replica_save_peer(struct msy_replica *replica, const struct msy_replica_event *event)
{
    const struct msy_space_state *space = msy_replica_current(replica, event->space);
    struct msy_peer_row note = {.space = space != NULL ? space->number : event->space};
    uint32_t at = 0;
    if (event->bytes.len <= sizeof note.device ||
        event->bytes.len > sizeof note.device + sizeof note.value) {
        return;
    }
    memcpy(note.device, event->bytes.data, sizeof note.device);
    note.value_len = (uint32_t)(event->bytes.len - sizeof note.device);
    memcpy(note.value, event->bytes.data + sizeof note.device, note.value_len);
    while (at < replica->peer_rows_count &&
           (replica->peer_rows[at].space != note.space ||
            memcmp(replica->peer_rows[at].device, note.device, sizeof note.device) != 0)) {
        at += 1;
    }
    if (at == MSY_PEER_ROWS_BUFFERED_MAX) {
        return;
    }
    if (replica->peer_rows_count == 0) {
        replica->peer_rows_ms = replica->now_ms;
    }
    replica->note_written = replica->note_written || peers_is_stale(replica, &note);
    replica->peer_rows_count += at == replica->peer_rows_count ? 1 : 0;
    replica->peer_rows[at] = note;
}

bool msy_peers_due(const struct msy_replica *replica)
{
    return replica->peer_rows_count > 0 &&
           (replica->peer_rows_count == MSY_PEER_ROWS_BUFFERED_MAX ||
            replica->now_ms - replica->peer_rows_ms >= MSY_PEER_FLUSH_MS);
}

/* Evicts the row that follows `key`, or the first row if none follows. */
static meshsync_status peers_evict(struct msy_replica *replica, meshsync_bytes key)
{
    struct msy_store_iter *iter = NULL;
    meshsync_bytes found;
    meshsync_bytes value;
    uint8_t gone[MSY_PEER_KEY_BYTES];
    meshsync_status status = msy_store_iter_open(replica->txn, MSY_TABLE_PEERS, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek(iter, key, &found, &value);
    if (status == MESHSYNC_E_END) {
        status = msy_store_seek(iter, msy_bytes(NULL, 0), &found, &value);
    }
    bool has = status == MESHSYNC_OK && found.len == sizeof gone;
    if (has) {
        memcpy(gone, found.data, sizeof gone);
    }
    msy_store_iter_close(iter);
    replica->peers_count -= has ? 1 : 0;
    return has ? msy_store_del(replica->txn, MSY_TABLE_PEERS, msy_bytes(gone, sizeof gone))
               : MESHSYNC_OK;
}

/* If `key` is new and the table is full, evicts a row. */
static meshsync_status peers_reserve(struct msy_replica *replica, meshsync_bytes key)
{
    meshsync_bytes value;
    meshsync_status status = msy_store_get(replica->txn, MSY_TABLE_PEERS, key, &value);
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status; /* A damaged row is
                                                                             overwritten. */
    }
    status = replica->peers_count >= PEERS_ROWS_MAX ? peers_evict(replica, key) : MESHSYNC_OK;
    replica->peers_count += 1;
    return status;
}

meshsync_status msy_peers_write(struct msy_replica *replica)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < replica->peer_rows_count && status == MESHSYNC_OK; i++) {
        const struct msy_peer_row *note = &replica->peer_rows[i];
        const struct msy_space_state *space = msy_replica_space(replica, note->space);
        uint8_t bytes[MSY_PEER_KEY_BYTES];
        const meshsync_bytes key = msy_key_peer(bytes, note->space, note->device);
        if (space == NULL || space->erased) {
            continue;
        }
        status = peers_reserve(replica, key);
        if (status == MESHSYNC_OK) {
            status = msy_store_put(replica->txn, MSY_TABLE_PEERS, key,
                                   msy_bytes(note->value, note->value_len), MSY_PUT_ANY);
        }
    }
    replica->peer_rows_count = 0;
    return status;
}

void msy_replica_flush_peers(struct msy_replica *replica)
{
    if (replica->peer_rows_count == 0 || msy_assert_failures() != replica->assertions ||
        msy_store_begin(replica->store, MSY_TXN_WRITE, &replica->txn) != MESHSYNC_OK) {
        return;
    }
    if (msy_peers_write(replica) == MESHSYNC_OK) {
        (void)msy_store_commit(replica->txn); /* A failure only makes the next sync larger. */
    } else {
        msy_store_abort(replica->txn);
    }
    replica->txn = NULL;
}
