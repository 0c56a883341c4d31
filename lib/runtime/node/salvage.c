/* SPDX-License-Identifier: Apache-2.0 */
/* Salvages a damaged journal, and reports what it has lost. */
#include "node/salvage.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/kernel.h"
#include "node/common.h"
#include "node/keyed_store.h"
#include "state/state.h"
#include "store/journal_damage.h"
#include "system/clock.h"

static meshsync_status salvage_get(struct msy_store *store, struct msy_journal_damage *damage,
                                   meshsync_journal_damage *report, meshsync_error *error)
{
    const meshsync_status status = msy_journal_damage_get(store, damage);
    *report = (meshsync_journal_damage){
        .size = sizeof *report, .lost_count = damage->lost, .corrected_count = damage->corrected};
    if (damage->lost > 0) {
        (void)snprintf(report->message, sizeof report->message,
                       "the journal was damaged, and lost the last %llu commit%s before a crash; "
                       "earlier commits are intact, and lost changes return if a peer has them",
                       (unsigned long long)damage->lost, damage->lost == 1 ? "" : "s");
    } else if (damage->corrected > 0) {
        (void)snprintf(report->message, sizeof report->message,
                       "the journal was damaged, but no commit was lost: the damage was "
                       "corrected in %llu place%s; check the disk and the memory",
                       (unsigned long long)damage->corrected, damage->corrected == 1 ? "" : "s");
    }
    return status == MESHSYNC_OK
               ? MESHSYNC_OK
               : msy_fail(error, status, "cannot read the store: %s", meshsync_strerror(status));
}

/* The store has gone back in time, as after a restore. It will assign the lost LSNs again, so a new
 * id must void the cursors and tokens that refer to them. */
static meshsync_status salvage_mark(struct msy_alloc *alloc, struct msy_store_txn *txn)
{
    const struct msy_entropy entropy = msy_crypto_entropy();
    uint8_t id[16];
    entropy.fill(entropy.user, id, sizeof id);
    const meshsync_status status =
        msy_store_put(txn, MSY_TABLE_META, msy_key_name(MSY_META_STORE_ID),
                      msy_bytes(id, sizeof id), MSY_PUT_ANY);
    return status == MESHSYNC_OK
               ? msy_gap_open_all(alloc, txn, MESHSYNC_GAP_REPAIRED, msy_clock_unix_ms())
               : status;
}

static meshsync_status salvage_settle(struct msy_alloc *alloc, struct msy_store *store,
                                      struct msy_journal_damage damage, bool clears,
                                      meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_store_begin(store, MSY_TXN_WRITE, &txn);
    if (status == MESHSYNC_OK) {
        msy_store_use_reserve(txn);
        msy_store_fail(txn, damage.is_new ? salvage_mark(alloc, txn) : MESHSYNC_OK);
        damage.is_new = false;
        msy_store_fail(
            txn, clears ? msy_store_del(txn, MSY_TABLE_META, msy_key_name(MSY_META_JOURNAL_DAMAGE))
                        : msy_journal_damage_put(txn, &damage));
        status = msy_store_commit(txn);
    }
    return status == MESHSYNC_OK ? MESHSYNC_OK
                                 : msy_fail(error, status, "cannot record the journal's damage: %s",
                                            meshsync_strerror(status));
}

meshsync_status msy_salvage_notice(meshsync_node *node, meshsync_error *error)
{
    struct msy_journal_damage damage;
    meshsync_journal_damage report;
    const meshsync_status status = salvage_get(node->store, &damage, &report, error);
    if (report.message[0] != '\0' && (damage.is_new || !node->read_only)) {
        msy_log_write(&node->log, MSY_LOG_WARN, "store", "%s", report.message);
        (void)msy_store_count_damage(node->store, 1);
    }
    return status == MESHSYNC_OK && damage.is_new && !node->read_only
               ? salvage_settle(&node->alloc, node->store, damage, false, error)
               : status;
}

meshsync_status msy_salvage_report(meshsync_node *node, meshsync_journal_damage *report,
                                   meshsync_error *error)
{
    struct msy_journal_damage damage;
    return salvage_get(node->store, &damage, report, error);
}

/* Opening would create a missing store. */
static meshsync_status salvage_find(const char *folder, meshsync_error *error)
{
    const int fd = open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC);
    const int failure = fd >= 0 && msy_fs_access(fd, "data.mdb", F_OK) == 0 ? 0 : errno;
    if (fd >= 0) {
        (void)close(fd);
    }
    return failure == 0 ? MESHSYNC_OK : msy_fs_fail(folder, failure, "look for data.mdb", error);
}

meshsync_status msy_salvage_run(struct msy_protection_call *call)
{
    struct msy_keyed_store at = {
        .alloc = call->alloc, .options = &call->options, .use = MSY_KEY_WRITE, .salvages = true};
    struct msy_journal_damage damage = {0};
    meshsync_error *error = &call->error;
    meshsync_status status = salvage_find(call->options.path, error);
    status = status == MESHSYNC_OK ? msy_keyed_store_open(&at, error) : status;
    status = status == MESHSYNC_OK ? salvage_get(at.store, &damage, &call->damage, error) : status;
    if (status == MESHSYNC_OK && damage.lost + damage.corrected > 0) {
        status = salvage_settle(at.alloc, at.store, damage, true, error);
    }
    msy_keyed_store_close(&at);
    return status;
}
