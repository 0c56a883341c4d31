/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Deletes all rows of a space after this node has left the space and erased its local copy. This
 * background deletion is called the sweep. The space disappears at once, but its rows are deleted
 * in batches, so that other commits can run in between. The list of erased spaces is stored, so the
 * deletion resumes after a crash. Installing a signed snapshot deletes replaced copies, abandoned
 * copies and staging areas in the same way.
 */
#include "replica/drop_space.h"

#include "base/error.h"
#include "replica/background.h"
#include "replica/common.h"

/* The tables from which an erased space's rows are deleted, in order. The actor index comes last.
 * Log records are found through that index and deleted together with its rows. */
static const enum msy_table sweep_tables[] = {
    MSY_TABLE_STATE,  MSY_TABLE_CLOCK, MSY_TABLE_HEADS, MSY_TABLE_KILLS,    MSY_TABLE_DIGEST,
    MSY_TABLE_SPACES, MSY_TABLE_NAMES, MSY_TABLE_PEERS, MSY_TABLE_BY_ACTOR,
};
enum { SWEEP_TABLES = sizeof sweep_tables / sizeof sweep_tables[0] };

static meshsync_bytes sweep_mark(uint8_t key[sizeof MSY_META_ERASED + 3], uint32_t space)
{
    memcpy(key, MSY_META_ERASED, sizeof MSY_META_ERASED - 1);
    msy_put_be32(key + sizeof MSY_META_ERASED - 1, space);
    return msy_bytes(key, sizeof MSY_META_ERASED + 3);
}

/* Finds the first row of a table at or after `from`. A row with a damaged value is returned too,
 * because the caller only deletes it. */
static meshsync_status drop_seek(struct msy_replica *replica, enum msy_table table,
                                 meshsync_bytes from, uint8_t key[MSY_KEY_BYTES_MAX],
                                 size_t *key_len, uint64_t *number)
{
    struct msy_store_iter *iter = NULL;
    meshsync_bytes found = {NULL, 0};
    meshsync_bytes value = {NULL, 0};
    *key_len = 0;
    *number = 0;
    meshsync_status status = msy_store_iter_open(replica->txn, table, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool accepted = msy_store_accept_damage(replica->txn, true);
    status = msy_store_seek(iter, from, &found, &value);
    (void)msy_store_accept_damage(replica->txn, accepted);
    if (status == MESHSYNC_OK && value.len == 8) {
        *number = msy_get_be64(value.data);
    }
    if (found.len > 0 && found.len <= MSY_KEY_BYTES_MAX) {
        memcpy(key, found.data, found.len);
        *key_len = found.len;
        status = MESHSYNC_OK;
    }
    msy_store_iter_close(iter);
    return status;
}

meshsync_status msy_sweep_next(struct msy_replica *replica)
{
    struct msy_sweep *sweep = &replica->sweep;
    uint8_t key[MSY_KEY_BYTES_MAX];
    size_t len = 0;
    uint64_t number = 0;
    const meshsync_bytes name = msy_key_name(MSY_META_ERASED);
    memset(sweep, 0, sizeof *sweep);
    meshsync_status status = drop_seek(replica, MSY_TABLE_META, name, key, &len, &number);
    if (status == MESHSYNC_OK && len == name.len + 4 && memcmp(key, name.data, name.len) == 0) {
        sweep->space = msy_get_be32(key + name.len);
        memcpy(sweep->from, key + name.len, 4);
        sweep->from_len = 4;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_sweep_add(struct msy_replica *replica, uint32_t space)
{
    static const uint8_t mark[1] = {1};
    uint8_t name[sizeof MSY_META_ERASED + 3];
    uint8_t key[5];
    meshsync_status status = msy_store_put(replica->txn, MSY_TABLE_META, sweep_mark(name, space),
                                           msy_bytes(mark, 1), MSY_PUT_ANY);
    if (status == MESHSYNC_OK) {
        status = msy_store_del(replica->txn, MSY_TABLE_SPACES,
                               msy_key_space(key, space, MSY_SPACE_ROW_DESCRIPTOR));
        if (status == MESHSYNC_E_NOT_FOUND) {
            status = msy_store_del(replica->txn, MSY_TABLE_SPACES,
                                   msy_key_space(key, space, MSY_SPACE_ROW_LOCAL));
        }
        status =
            status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status; /* It is not a visible copy. */
    }
    return status == MESHSYNC_OK && replica->sweep.space == 0 ? msy_sweep_next(replica) : status;
}

static void sweep_uncount(struct msy_replica *replica, enum msy_table table)
{
    replica->kills_count -= table == MSY_TABLE_KILLS ? 1 : 0;
    replica->peers_count -= table == MSY_TABLE_PEERS ? 1 : 0;
}

/* Deletes the next row, or moves on to the next table or the next space. */
static meshsync_status sweep_row(struct msy_replica *replica)
{
    struct msy_sweep *sweep = &replica->sweep;
    const enum msy_table table = sweep_tables[sweep->table];
    uint8_t key[8];
    uint64_t lsn = 0;
    uint8_t space[4];
    size_t len = 0;
    msy_put_be32(space, sweep->space);
    meshsync_status status =
        drop_seek(replica, table, msy_bytes(sweep->from, sweep->from_len), sweep->from, &len, &lsn);
    if (status == MESHSYNC_OK && len >= 4 && memcmp(sweep->from, space, 4) == 0) {
        sweep->from_len = len;
        if (table == MSY_TABLE_BY_ACTOR && lsn != 0) {
            status = msy_store_del(replica->txn, MSY_TABLE_LOG, msy_key_log(key, lsn));
            if (status == MESHSYNC_E_NOT_FOUND) { /* If there is no log record, the change is stored
                                                     as a stub. */
                status = msy_stubs_del(replica->txn, lsn);
                /* If the row that holds the stub is damaged, leave the row in place. It may also
                 * hold stubs of other spaces. */
                status = status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
            }
            status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        }
        sweep_uncount(replica, table);
        return status == MESHSYNC_OK
                   ? msy_store_del(replica->txn, table, msy_bytes(sweep->from, len))
                   : status;
    }
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        return status;
    }
    memcpy(sweep->from, space, 4);
    sweep->from_len = 4;
    sweep->table += 1;
    if (sweep->table < SWEEP_TABLES) {
        return MESHSYNC_OK;
    }
    uint8_t name[sizeof MSY_META_ERASED + 3];
    status = msy_store_del(replica->txn, MSY_TABLE_META, sweep_mark(name, sweep->space));
    return status == MESHSYNC_OK ? msy_sweep_next(replica) : status;
}

meshsync_status msy_sweep_step(struct msy_replica *replica, struct msy_replica_limiter *brake)
{
    meshsync_status status = MESHSYNC_OK;
    bool enough = replica->sweep.space == 0;
    if (!enough) {
        msy_store_expect_many(replica->txn);
        replica->swept = true;
    }
    const uint32_t mark = msy_store_mark(replica->txn);
    while (status == MESHSYNC_OK && !enough) {
        msy_store_release(replica->txn, mark);
        status = sweep_row(replica);
        enough = replica->sweep.space == 0 || brake->enough(brake);
    }
    return status;
}

struct sweep_limit {
    struct msy_replica_limiter brake; /* Must be the first member. */
    uint32_t rows;
};

static bool sweep_enough(struct msy_replica_limiter *brake)
{
    struct sweep_limit *limit = (struct sweep_limit *)brake;
    limit->rows -= 1;
    return limit->rows == 0;
}

meshsync_status msy_sweep_rows(struct msy_replica *replica, uint32_t rows)
{
    struct sweep_limit limit = {{sweep_enough}, rows};
    return msy_sweep_step(replica, &limit.brake);
}

meshsync_status msy_sweep_tick(struct msy_replica *replica)
{
    /* The install job deletes a replaced copy in timed steps, which are shorter than a tick's. */
    const bool timed = (replica->jobs_due & 1u << MSY_JOB_INSTALL) != 0 && replica->hidden == NULL;
    struct sweep_limit limit = {{sweep_enough}, timed ? MSY_SWEEP_ROWS : MSY_SWEEP_TICK_ROWS};
    return msy_sweep_background(replica, &limit.brake);
}

meshsync_status msy_sweep_background(struct msy_replica *replica, struct msy_replica_limiter *brake)
{
    meshsync_status status = msy_sweep_step(replica, brake);
    if (status != MESHSYNC_E_STORE_CORRUPT) {
        return status;
    }
    /* If the store is damaged, log a warning instead of failing the batch, so that other writes
     * continue. No caller waits for this background deletion, and it is retried when the store is
     * next opened. */
    msy_replica_log(replica, MSY_LOG_WARN, replica->sweep.space,
                    "cannot delete the rows of erased space %u: %s", replica->sweep.space,
                    meshsync_strerror(status));
    replica->sweep.space = 0;
    return MESHSYNC_OK;
}
