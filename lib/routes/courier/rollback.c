/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the mailboxes in which an earlier release would drop envelopes that it cannot read, and
 * the storages that it would ignore. */
#include "access/storage_record.h"
#include "courier/ledger.h"
#include "node/migration.h"

static meshsync_status rollback_survey_space(struct msy_migration *migration,
                                             struct msy_store_txn *txn, uint32_t space,
                                             const char *name)
{
    meshsync_bytes row = {NULL, 0};
    meshsync_status status = msy_space_first(txn, space, &space);
    status =
        status == MESHSYNC_OK ? msy_relay_row_get(txn, space, MSY_RELAY_ROW_LEDGER, &row) : status;
    if (status != MESHSYNC_OK || row.len == 0) {
        return status;
    }
    struct msy_ledger *ledger = msy_new(migration->alloc, sizeof *ledger);
    if (ledger == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_ledger_init(ledger, migration->alloc);
    status = msy_ledger_read(row, ledger);
    if (status == MESHSYNC_E_PROTOCOL ||
        (status == MESHSYNC_OK && ledger->bars_rollback && !ledger->refused)) {
        status = msy_migration_found(migration, MSY_USES_COMPRESSED_ENVELOPES, name);
    }
    msy_ledger_fini(ledger);
    msy_free(migration->alloc, ledger, sizeof *ledger);
    return status;
}

static meshsync_status rollback_survey_storage(struct msy_migration *migration,
                                               struct msy_store_txn *txn, uint32_t space,
                                               const char *name)
{
    struct msy_storage_place place = {.url = ""};
    struct msy_perms_cache cache;
    struct msy_perms *perms = NULL;
    uint32_t first = 0;
    meshsync_status status = msy_space_first(txn, space, &first);
    if (status != MESHSYNC_OK || !msy_storage_mentioned(migration->alloc, txn, first)) {
        return status;
    }
    msy_perms_cache_init(&cache, migration->alloc, NULL);
    status = msy_perms_cache_get(&cache, txn, space, &perms);
    status = status == MESHSYNC_OK ? msy_storage_url_of(txn, first, perms, &place) : status;
    msy_perms_cache_fini(&cache);
    return status == MESHSYNC_OK && place.url[0] != '\0'
               ? msy_migration_found(migration, MSY_USES_STORAGE, name)
               : status;
}

static meshsync_status rollback_survey(struct msy_migration *migration)
{
    struct msy_space_row_descriptor row;
    struct msy_store_txn *txn = NULL;
    uint32_t space = 0;
    meshsync_status status = msy_store_begin(migration->store, MSY_TXN_READ, &txn);
    while (status == MESHSYNC_OK &&
           (status = msy_history_next_space(txn, &space, &row)) == MESHSYNC_OK) {
        if (!row.left && !row.detached) {
            status = rollback_survey_storage(migration, txn, space, row.name);
            status = status == MESHSYNC_OK ? rollback_survey_space(migration, txn, space, row.name)
                                           : status;
        }
    }
    msy_wipe(&row, sizeof row);
    msy_store_abort(txn);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status (*const msy_migration_of_relays)(struct msy_migration *migration) = rollback_survey;
