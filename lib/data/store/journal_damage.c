/* SPDX-License-Identifier: Apache-2.0 */
/* Replays a journal that may be damaged, and records what was corrected or lost. */
#include "store/journal_damage.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "fs/fs.h"
#include "store/journaled.h"
#include "store/lmdb_store.h"

enum { SALVAGE_ROW_BYTES = 17, SALVAGE_COPY_BYTES = 64 << 10 };

meshsync_status msy_journal_damage_get(struct msy_store *base, struct msy_journal_damage *damage)
{
    struct msy_store_txn *txn = NULL;
    meshsync_bytes row = {NULL, 0};
    *damage = (struct msy_journal_damage){0};
    meshsync_status status = msy_store_begin(base, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_JOURNAL_DAMAGE), &row);
    }
    if (status == MESHSYNC_OK && row.len < SALVAGE_ROW_BYTES) {
        status = MESHSYNC_E_STORE_CORRUPT;
    } else if (status == MESHSYNC_OK) {
        *damage = (struct msy_journal_damage){msy_get_be64(row.data), msy_get_be64(row.data + 8),
                                              row.data[16] != 0};
    }
    msy_store_abort(txn);
    if (base->ops == &msy_journaled_ops) {
        const uint64_t missing = journaled_store(base)->access.missing_count;
        damage->lost += missing;
        damage->is_new = damage->is_new || missing > 0;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_bytes salvage_encode(const struct msy_journal_damage *damage, uint8_t *row)
{
    msy_put_be64(row, damage->lost);
    msy_put_be64(row + 8, damage->corrected);
    row[16] = damage->is_new;
    return msy_bytes(row, SALVAGE_ROW_BYTES);
}

meshsync_status msy_journal_damage_put(struct msy_store_txn *txn,
                                       const struct msy_journal_damage *damage)
{
    uint8_t row[SALVAGE_ROW_BYTES];
    return msy_store_put(txn, MSY_TABLE_META, msy_key_name(MSY_META_JOURNAL_DAMAGE),
                         salvage_encode(damage, row), MSY_PUT_ANY);
}

/* Puts the record into the memtable, so the flush that ends the damaged series includes it. */
static meshsync_status salvage_record(struct journaled_store *store, uint64_t lost,
                                      uint64_t corrected, meshsync_error *error)
{
    struct msy_journal_damage damage;
    uint8_t value[SALVAGE_ROW_BYTES + 4] = {0};
    const struct msy_memtable_row row = {.table = MSY_TABLE_META,
                                         .key = msy_key_name(MSY_META_JOURNAL_DAMAGE),
                                         .value = {value, sizeof value}};
    meshsync_status status = msy_journal_damage_get(&store->head, &damage);
    damage.lost += lost;
    damage.corrected += corrected;
    damage.is_new = damage.is_new || lost > 0;
    (void)salvage_encode(&damage, value);
    msy_put_be32(value + SALVAGE_ROW_BYTES,
                 msy_crc32c(msy_crc32c(0, row.key.data, row.key.len), value, SALVAGE_ROW_BYTES));
    status = status == MESHSYNC_OK ? msy_journaled_replay_row(store->memtable, &row) : status;
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "recording a loss: %s", meshsync_strerror(status));
    }
    msy_memtable_commit(store->memtable);
    return MESHSYNC_OK;
}

static int salvage_copy(struct msy_alloc *alloc, int from, int to)
{
    uint8_t *buffer = msy_new(alloc, SALVAGE_COPY_BYTES);
    int failure = buffer != NULL ? 0 : ENOMEM;
    for (size_t got = 1; failure == 0 && got > 0;) {
        failure = msy_fs_read(from, buffer, SALVAGE_COPY_BYTES, &got);
        failure = failure == 0 ? msy_fs_write(to, msy_bytes(buffer, got)) : failure;
    }
    msy_free(alloc, buffer, SALVAGE_COPY_BYTES);
    return failure;
}

/* The records after the damage may be the only copy of their values. */
static meshsync_status salvage_keep_file(const struct journaled_store *store, uint64_t base,
                                         meshsync_error *error)
{
    const struct msy_journal *journal = &store->journal;
    char name[48];
    (void)snprintf(name, sizeof name, "%s.damaged-%llu", journal->name, (unsigned long long)base);
    struct msy_fs_replacement copy = {
        .dir_fd = journal->folder_fd, .name = name, .temporary = "journal.damaged-new"};
    const int fd = openat(journal->folder_fd, journal->name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    int failure = fd >= 0 ? msy_fs_replace_begin(&copy) : errno;
    if (failure == 0) {
        failure = msy_fs_replace_end(&copy, salvage_copy(store->alloc, fd, copy.fd));
    }
    if (fd >= 0) {
        (void)close(fd); /* Nothing was written, so a close error is harmless. */
    }
    return failure == 0 ? MESHSYNC_OK : msy_fs_fail(journal->name, failure, "keep a copy", error);
}

static uint64_t salvage_max(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* Replays the records before the damage. Raises *durable to the last intact record. */
static meshsync_status salvage_replay(struct journaled_store *store,
                                      const struct msy_journal_checkpoint *checkpoint,
                                      uint64_t *durable, struct msy_journal_position *end,
                                      meshsync_error *error)
{
    uint64_t usable = 0, last = 0;
    meshsync_status status =
        msy_journal_survey(&store->journal, &checkpoint->from, &usable, &last, error);
    *durable = salvage_max(*durable, last);
    /* If the B-tree has a part of a lost record, no earlier state can be rebuilt. */
    if (status == MESHSYNC_OK && (usable == last || usable < checkpoint->required)) {
        return msy_journal_read(&store->journal, checkpoint, msy_journaled_replay_row,
                                store->memtable, end, error);
    }
    status = status == MESHSYNC_OK ? salvage_keep_file(store, end->base, error) : status;
    return status == MESHSYNC_OK
               ? msy_journal_follow(&store->journal, usable, msy_journaled_replay_row,
                                    store->memtable, end, error)
               : status;
}

meshsync_status msy_journaled_replay(struct journaled_store *store,
                                     const struct msy_journal_checkpoint *checkpoint,
                                     struct msy_journal_position *end, meshsync_error *error)
{
    const struct msy_lmdb_store *tree = (const struct msy_lmdb_store *)store->tree;
    uint64_t durable = salvage_max(msy_journal_count_read(tree->lock_fd, checkpoint->from.base),
                                   checkpoint->required);
    uint64_t corrected = 0;
    *end = checkpoint->from;
    meshsync_status status = checkpoint->required > end->count
                                 ? msy_journal_rebuild(&store->journal, end, &corrected, error)
                                 : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        status = msy_journal_correct(&store->journal, end, durable, &corrected, error);
    }
    if (status == MESHSYNC_OK) {
        status = store->loss == MSY_LOSS_SALVAGE
                     ? salvage_replay(store, checkpoint, &durable, end, error)
                     : msy_journal_read(&store->journal, checkpoint, msy_journaled_replay_row,
                                        store->memtable, end, error);
    }
    if (status == MESHSYNC_OK && end->count > checkpoint->from.count) {
        msy_memtable_commit(store->memtable);
    }
    /* Without the lock file, nothing shows that an incomplete record was unacknowledged. */
    if (status == MESHSYNC_OK && tree->lacked_lock && store->loss != MSY_LOSS_REFUSE &&
        msy_journal_has_remains(&store->journal, end)) {
        durable = salvage_max(durable, end->count + 1);
    }
    const uint64_t lost = salvage_max(durable, end->count) - end->count;
    if (lost == 0) { /* Otherwise a parity would overwrite the evidence of the loss. */
        store->flusher.unprotected = *end;
    }
    if (status != MESHSYNC_OK || lost + corrected == 0) {
        return status;
    }
    if (store->loss != MSY_LOSS_REFUSE) {
        return salvage_record(store, lost, corrected, error);
    }
    return lost == 0
               ? MESHSYNC_OK
               : msy_fail_because(error, MESHSYNC_E_STORE_CORRUPT, MESHSYNC_REASON_JOURNAL_DAMAGED,
                                  "the journal has lost its last %llu commit(s)",
                                  (unsigned long long)lost);
}
