/* SPDX-License-Identifier: Apache-2.0 */
/* Orders the steps of a migration, and takes those that concern the node's own store. */
#include "node/migration.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "access/relay_record.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "fs/tree.h"
#include "node/cold_record.h"
#include "node/envelope_file.h"
#include "node/format_mark.h"

#define MIGRATION_ROSTER "mailboxes/roster"

enum {
    /* Leaves with copies fill half of their new pages, and are then copied once more. */
    MIGRATION_LEAF_COPIES = 3,
    MIGRATION_SPARE_BYTES = 4 << 20, /* What the store and its copy preallocate. */
    MIGRATION_PLACE_BYTES_MAX = 72   /* Leaves space for the remedy in a message. */
};

meshsync_status msy_migration_parse(const char *text, enum msy_release *release, bool *is_rollback,
                                    meshsync_error *error)
{
    /* Programs of release 0.4 upgrade with "0.4", so the rollback needs another name. */
    *is_rollback = strcmp(text, "0.4-rollback") == 0 || strcmp(text, "0.3") == 0;
    const bool is_number = strlen(text) == 3 && strncmp(text, "0.", 2) == 0;
    const int minor = is_number || *is_rollback ? text[2] - '0' : 0;
    if (minor < 1 || minor > MSY_RELEASE_0_5) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "unknown release: give 0.5 or 0.4 for the current format, or 0.4-rollback "
                        "or 0.3 for a rollback");
    }
    if (minor < MSY_RELEASE_0_3) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "unknown release for a migration: nothing converts a node to %s; migrate "
                        "to 0.3, and if %s then refuses the store, restore a backup that it made",
                        text, text);
    }
    *release = (enum msy_release)minor;
    return MESHSYNC_OK;
}

meshsync_status msy_migration_found(struct msy_migration *migration,
                                    enum msy_format_feature feature, const char *place)
{
    _Static_assert(MSY_FORMAT_FEATURES <= 32, "each feature has a bit");
    const struct msy_format_row *row = msy_format_row(feature);
    if (row->since <= migration->release) {
        return MESHSYNC_OK;
    }
    if (row->remedy == NULL) {
        migration->found |= 1u << feature;
        return MESHSYNC_OK;
    }
    const char *shown = place;
    while (strlen(shown) > MIGRATION_PLACE_BYTES_MAX || ((uint8_t)*shown & 0xc0) == 0x80) {
        shown++;
    }
    return msy_fail(migration->error, MESHSYNC_E_STATE,
                    "release 0.%d does not support %s (%s%s): %s", (int)migration->release,
                    row->name, shown != place ? "..." : "", shown, row->remedy);
}

meshsync_status msy_migration_reserve(struct msy_migration *migration, const char *path,
                                      uint64_t bytes, uint64_t spare_bytes)
{
    struct stat found;
    struct statvfs system;
    if (stat(path, &found) != 0 || statvfs(path, &system) != 0) {
        return msy_fs_fail(path, errno, "cannot get the free disk space", migration->error);
    }
    for (size_t i = 0; i < MSY_MIGRATION_DISKS_MAX; i++) {
        struct msy_migration_disk *disk = &migration->disks[i];
        if (disk->bytes == 0 || disk->device == found.st_dev) {
            bytes += disk->bytes;
            spare_bytes = disk->spare_bytes > spare_bytes ? disk->spare_bytes : spare_bytes;
            *disk = (struct msy_migration_disk){found.st_dev, bytes, spare_bytes};
            break;
        }
    }
    bytes += spare_bytes + MIGRATION_SPARE_BYTES;
    const uint64_t available = (uint64_t)system.f_bavail * system.f_frsize;
    if (bytes <= available || system.f_blocks == 0) { /* Some file systems report no size. */
        return MESHSYNC_OK;
    }
    return msy_fail(migration->error, MESHSYNC_E_DISK_FULL,
                    "the migration needs at least %llu MiB on the disk of %.80s, which has %llu "
                    "MiB: free some space, or move the node to a larger disk",
                    (unsigned long long)(bytes >> 20) + 1, path,
                    (unsigned long long)(available >> 20));
}

static bool migration_converts(const struct msy_migration *migration,
                               enum msy_format_feature feature)
{
    return (migration->found >> feature & 1) != 0;
}

static bool migration_has_file(const struct msy_migration *migration, const char *name)
{
    return msy_fs_access(migration->folder_fd, name, F_OK) == 0 || errno != ENOENT;
}

static meshsync_status migration_survey_store(struct msy_migration *migration,
                                              struct msy_store_txn *txn)
{
    bool has_tier = false;
    meshsync_status status = msy_cold_record_find(txn, &has_tier);
    if (status == MESHSYNC_OK &&
        (has_tier || migration_has_file(migration, MSY_COLD_EXPECTED_FILE))) {
        status = msy_migration_found(migration, MSY_USES_COLD_TIER, migration->folder);
    }
    for (enum msy_format_feature i = 0; i < MSY_FORMAT_FEATURES && status == MESHSYNC_OK; i++) {
        if (msy_log_has_need(txn, (enum msy_need)msy_format_row(i)->need)) {
            status = msy_migration_found(migration, i, migration->folder);
        }
    }
    if (status == MESHSYNC_OK && (migration_has_file(migration, MIGRATION_ROSTER) ||
                                  migration_has_file(migration, MIGRATION_ROSTER ".new"))) {
        status = msy_migration_found(migration, MSY_USES_ROSTER, migration->folder);
    }
    return status;
}

static meshsync_status migration_survey(struct msy_migration *migration, bool to_0_3)
{
    struct msy_store_txn *txn = NULL;
    struct msy_store_stats stats = {.used_bytes = 0};
    uint64_t leaf_bytes = 0;
    meshsync_status status = msy_store_get_usage(migration->store, &stats);
    status = status == MESHSYNC_OK ? msy_store_begin(migration->store, MSY_TXN_READ, &txn) : status;
    status = status == MESHSYNC_OK ? msy_log_check_format(txn, migration->error) : status;
    status = status == MESHSYNC_OK ? migration_survey_store(migration, txn) : status;
    const bool copies = migration_converts(migration, MSY_USES_BULK_ROWS);
    if (status == MESHSYNC_OK && copies) {
        status = msy_bulk_measure(migration->alloc, txn, &leaf_bytes);
    }
    msy_store_abort(txn);
    status = status == MESHSYNC_OK && (to_0_3 || migration->is_rollback)
                 ? msy_migration_of_files(migration)
                 : status;
    if (status == MESHSYNC_OK && copies) {
        status = msy_migration_reserve(migration, migration->folder,
                                       stats.used_bytes + MIGRATION_LEAF_COPIES * leaf_bytes, 0);
    }
    /* This comes last, so that meshnode contacts a relay only if nothing else is in the way. */
    return status == MESHSYNC_OK && migration->is_rollback ? msy_migration_of_relays(migration)
                                                           : status;
}

/* Earlier releases would keep partly received messages and the keys of former storages forever,
 * even after an erasure. */
static meshsync_status migration_drop_rows(struct msy_store_txn *txn, bool is_rollback)
{
    meshsync_bytes next = {NULL, 0};
    meshsync_status status =
        msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_SPACE_NEXT), &next);
    const uint64_t end = status == MESHSYNC_OK && next.len == 8 ? msy_get_be64(next.data) : 0;
    for (uint32_t space = 1; space < end && status == MESHSYNC_OK; space++) {
        status = msy_partial_clear(txn, space);
        for (enum msy_relay_row row = MSY_STORAGE_ROW_TICKET;
             is_rollback && row <= MSY_STORAGE_ROW_FILES && status == MESHSYNC_OK; row++) {
            status = msy_relay_row_put(txn, space, row, msy_bytes(NULL, 0));
        }
    }
    if (status == MESHSYNC_OK && is_rollback) {
        status = msy_log_drop_need(txn, MSY_NEED_STORAGE);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Sets the format, and applies `change`, if any, to the bit for which 0.3 refuses the store. */
static meshsync_status migration_record(struct msy_migration *migration, enum msy_format format,
                                        meshsync_status (*change)(struct msy_store_txn *,
                                                                  enum msy_need))
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_store_begin(migration->store, MSY_TXN_WRITE, &txn);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_store_use_reserve(txn);
    msy_store_expect_many(txn); /* This needs no space for a journal. */
    status = msy_format_set(txn, format);
    status = status == MESHSYNC_OK ? migration_drop_rows(txn, migration->is_rollback) : status;
    msy_store_fail(txn, status == MESHSYNC_OK && change != NULL ? change(txn, MSY_NEED_BULK_ROWS)
                                                                : status);
    status = msy_store_commit(txn);
    return status == MESHSYNC_OK ? msy_format_mark_update(migration->folder_fd, migration->store)
                                 : status;
}

/* The relay writes the roster again when this release next opens the mailboxes. */
static meshsync_status migration_remove_roster(const struct msy_migration *migration)
{
    int result = msy_fs_remove_tree(migration->folder_fd, MIGRATION_ROSTER ".new");
    result = result == 0 ? msy_fs_remove_tree(migration->folder_fd, MIGRATION_ROSTER) : result;
    result = result == 0 ? msy_fs_sync_dir_at(migration->folder_fd, "mailboxes") : result;
    return result == 0
               ? MESHSYNC_OK
               : msy_fs_fail(MIGRATION_ROSTER, result, "cannot delete the file", migration->error);
}

static meshsync_status migration_remove_envelopes(const struct msy_migration *migration)
{
    const int result = migration->release < msy_format_row(MSY_USES_PARTIAL_ENVELOPES)->since
                           ? msy_envelope_files_clear(migration->folder_fd)
                           : 0;
    return result == 0 ? MESHSYNC_OK
                       : msy_fs_fail(migration->folder, result,
                                     "cannot delete the files envelope-*", migration->error);
}

/* Release 0.3 refuses the store until the last step, so it never runs on half a rollback. */
static meshsync_status migration_roll_back(struct msy_migration *migration)
{
    const bool copies = migration_converts(migration, MSY_USES_BULK_ROWS);
    meshsync_status status = MESHSYNC_OK;
    if (migration_converts(migration, MSY_USES_ROSTER)) {
        status = migration_remove_roster(migration);
    }
    if (status == MESHSYNC_OK && (migration->found & ~(1u << MSY_USES_ROSTER)) != 0) {
        status = migration_record(migration, MSY_FORMAT_KEPT_0_3, msy_log_need);
        status = status == MESHSYNC_OK ? msy_migration_of_files(migration) : status;
    }
    if (status == MESHSYNC_OK && copies) {
        status = msy_bulk_downgrade(migration->alloc, migration->store);
    }
    if (status == MESHSYNC_OK) {
        status = migration_record(migration, MSY_FORMAT_KEPT_0_3, msy_log_drop_need);
    }
    return status == MESHSYNC_OK && !copies ? MESHSYNC_E_END : status;
}

static meshsync_status migration_upgrade(struct msy_migration *migration)
{
    meshsync_status status = migration_record(migration, MSY_FORMAT_CURRENT, NULL);
    status = status == MESHSYNC_OK ? msy_bulk_upgrade(migration->alloc, migration->store) : status;
    if (status == MESHSYNC_OK) {
        /* The files are valid in either form, so their disk need not be mounted. */
        (void)msy_migration_of_files(migration);
        msy_error_clear(migration->error);
    }
    return status;
}

static meshsync_status migration_explain(const struct msy_migration *migration,
                                         meshsync_status status)
{
    const meshsync_error cause = *migration->error;
    const bool is_survey = migration->step == MSY_MIGRATION_SURVEY;
    if (is_survey && cause.status == status) {
        return status;
    }
    return msy_fail(
        migration->error, status, "the migration %s incomplete: %.140s; %s and run it again",
        is_survey ? "would be" : "is",
        cause.status == status ? cause.message : meshsync_strerror(status),
        status == MESHSYNC_E_STORE_CORRUPT ? "verify each space while a peer is connected,"
                                           : "remove the cause");
}

static meshsync_status migration_edit(void *user, struct msy_store *store)
{
    struct msy_migration *migration = user;
    const bool to_0_3 = migration->release == MSY_RELEASE_0_3;
    migration->store = store;
    migration->folder_fd = open(migration->folder, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (migration->folder_fd < 0) {
        return msy_fs_fail(migration->folder, errno, "cannot open the folder", migration->error);
    }
    msy_error_clear(migration->error);
    meshsync_status status = migration_survey(migration, to_0_3);
    status = status == MESHSYNC_OK ? migration_remove_envelopes(migration) : status;
    if (status == MESHSYNC_OK && !to_0_3 && migration_converts(migration, MSY_USES_MARKER_FILE)) {
        migration->step = MSY_MIGRATION_ROLL_BACK;
        status = msy_migration_of_files(migration);
    }
    if (status == MESHSYNC_OK) {
        migration->step = to_0_3 ? MSY_MIGRATION_ROLL_BACK : MSY_MIGRATION_UPGRADE;
        status = to_0_3 ? migration_roll_back(migration) : migration_upgrade(migration);
    }
    (void)close(migration->folder_fd);
    return status == MESHSYNC_OK || status == MESHSYNC_E_END ? status
                                                             : migration_explain(migration, status);
}

meshsync_status msy_migration_run(struct msy_migration *migration)
{
    return msy_store_rewrite(migration->alloc, migration->folder, migration->key, migration_edit,
                             migration, migration->error);
}
