/* SPDX-License-Identifier: Apache-2.0 */
/* Orders the steps of a migration. */
#include "node/migration.h"

#include <string.h>

#include "base/error.h"
#include "node/common.h"
#include "node/files_hooks.h"

meshsync_status msy_migration_check_release(const char *release, meshsync_error *error)
{
    /* The smaller forms came with release 0.4, so all these names ask for the same. */
    static const char *const names[] = {"0.4", "0.5", "0.6"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(release, names[i]) == 0) {
            return MESHSYNC_OK;
        }
    }
    return msy_fail(error, MESHSYNC_E_INVALID,
                    "cannot migrate to \"%.24s\": give 0.5 to shrink old data; to return to an "
                    "earlier release, restore the backup from before the upgrade with that release",
                    release);
}

/* No other process has the store open, so it can be closed to earlier releases at once. */
static meshsync_status migration_begin(const struct msy_migration *migration,
                                       struct msy_store *store)
{
    struct msy_store_txn *txn = NULL;
    const meshsync_status status = msy_store_begin(store, MSY_TXN_WRITE, &txn);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_store_use_reserve(txn);
    msy_store_expect_many(txn); /* This needs no space for a journal. */
    const meshsync_status checked = msy_log_check_format(txn, migration->error);
    msy_store_fail(txn, checked == MESHSYNC_OK ? msy_log_need(txn, MSY_NEED_RELEASE_0_6) : checked);
    return msy_store_commit(txn);
}

static meshsync_status migration_files(const struct msy_migration *migration,
                                       struct msy_store *store)
{
    struct msy_space_row_descriptor space;
    struct msy_store_txn *txn = NULL;
    uint32_t number = 0;
    meshsync_status status = msy_store_begin(store, MSY_TXN_READ, &txn);
    while (status == MESHSYNC_OK &&
           (status = msy_history_next_space(txn, &number, &space)) == MESHSYNC_OK) {
        status = msy_files_hooks.migrate(migration, space.id);
    }
    msy_wipe(&space, sizeof space); /* It may contain a ticket's secret. */
    msy_store_abort(txn);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status migration_edit(void *user, struct msy_store *store)
{
    const struct msy_migration *migration = user;
    msy_error_clear(migration->error);
    meshsync_status status = migration_begin(migration, store);
    if (status != MESHSYNC_OK && migration->error->status == status) {
        return status;
    }
    if (status == MESHSYNC_OK) {
        status = msy_bulk_upgrade(migration->alloc, store);
    }
    if (status == MESHSYNC_OK) {
        status = migration_files(migration, store);
    }
    if (status == MESHSYNC_OK) {
        return MESHSYNC_OK;
    }
    const meshsync_error cause = *migration->error;
    return msy_fail(
        migration->error, status, "the migration is incomplete: %.140s; %s and run it again",
        cause.status == status ? cause.message : meshsync_strerror(status),
        status == MESHSYNC_E_STORE_CORRUPT ? "verify each space while a peer is connected,"
                                           : "remove the cause");
}

meshsync_status msy_migration_run(struct msy_migration *migration)
{
    return msy_store_rewrite(migration->alloc, migration->folder, migration->key, migration_edit,
                             migration, migration->error);
}
