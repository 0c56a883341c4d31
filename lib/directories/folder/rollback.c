/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the state of folders that an earlier release would lose or publish, and converts it. */
#include "folder/rollback.h"

#include <errno.h>
#include <fcntl.h>

#include "folder/layout.h"
#include "folder/old.h"
#include "folder/patterns.h"
#include "folder/step.h"
#include "fs/kernel.h"

#define ROLLBACK_MAP_BYTES (UINT64_C(1) << 30) /* Beyond the size of the index. */

static void rollback_found(struct msy_migration *migration, struct msy_folder *folder,
                           enum msy_format_feature feature, const char *place)
{
    if (msy_folder_ok(folder)) {
        (void)msy_rows_check(&folder->rows, msy_migration_found(migration, feature, place),
                             migration->error);
    }
}

/* Release 0.3 holds a file only by its `wait`, and publishes it after an edit. */
static bool rollback_loses_hold(const struct msy_folder_record *record)
{
    if (record->hold == MSY_HOLD_UNKNOWN || record->hold == MSY_HOLD_DELETED) {
        return record->wait != MSY_WAIT_OUTDATED;
    }
    return record->hold != MSY_HOLD_NONE && record->hold != MSY_HOLD_APPROVED;
}

static void rollback_survey(struct msy_migration *migration, struct msy_folder *folder,
                            bool is_mounted)
{
    struct msy_rows *rows = &folder->rows;
    if (msy_rows_get(rows, MSY_ROW_JOURNAL, msy_key_name(""), NULL)) {
        rollback_found(migration, folder, MSY_USES_FOLDER_JOURNAL, folder->directory);
    }
    if (folder->receive_only) {
        return; /* It publishes nothing. */
    }
    if (folder->disk.copies_links) {
        rollback_found(migration, folder, MSY_USES_COPIED_LINKS, folder->directory);
    }
    if (!msy_patterns_are_plain(folder, is_mounted)) {
        rollback_found(migration, folder, MSY_USES_STORED_PATTERNS, folder->directory);
    }
    for (struct msy_row row = {.kind = MSY_ROW_PROBLEM}; msy_folder_next(folder, &row);) {
        struct msy_folder_record record;
        msy_folder_record_get(rows, row.key, &record);
        if (rollback_loses_hold(&record)) {
            rollback_found(migration, folder, MSY_USES_HELD_FILES,
                           msy_rows_join(rows, folder->directory, record.path));
        }
    }
}

/* True if the content store has an old version that the directory lacks. */
static bool rollback_is_shed(struct msy_migration *migration, struct msy_folder *folder,
                             const struct msy_folder_old *old)
{
    if (!msy_folder_old_is_shed(old) || msy_folder_old_is_expired(old->slot) ||
        (migration->release > MSY_RELEASE_0_3 &&
         old->copy.content.root.size >= MSY_CSTORE_SPLIT_BYTES_MIN)) {
        return false;
    }
    if (folder->contents == NULL) {
        (void)msy_rows_check(&folder->rows,
                             msy_files_open_stopped(migration, folder->space_id, &folder->contents),
                             migration->error);
    }
    return msy_folder_ok(folder) &&
           (old->data != NULL ||
            msy_folder_content_info(folder, &old->copy.content.root).is_stored);
}

static void rollback_old_versions(struct msy_migration *migration, struct msy_folder *folder,
                                  bool is_mounted)
{
    uint64_t bytes = 0;
    for (struct msy_row row = {.kind = MSY_ROW_OLD}; msy_folder_next(folder, &row);) {
        struct msy_folder_old old;
        msy_folder_old_decode(&folder->rows, row.key, row.value, &old);
        if (!rollback_is_shed(migration, folder, &old)) {
            continue;
        }
        if (!is_mounted) {
            (void)msy_fail(&folder->rows.error, MESHSYNC_E_STATE,
                           "the synced folder %.110s is missing, and release 0.3 needs its old "
                           "versions there: mount it, or run 'meshnode folder remove'",
                           folder->directory);
            return;
        }
        if (migration->step == MSY_MIGRATION_SURVEY) {
            bytes += old.copy.content.root.size;
            continue;
        }
        /* An interrupted rollback may have left either file. */
        const char *file = msy_folder_slot(folder, MSY_FOLDER_OLD, old.slot);
        (void)msy_disk_remove(&folder->disk, msy_folder_slot(folder, MSY_FOLDER_NEW, old.slot),
                              false);
        (void)msy_disk_remove(&folder->disk, file, false);
        (void)msy_folder_old_get(folder, file);
        (void)msy_rows_check_errno(&folder->rows, msy_disk_sync_parents(&folder->disk, file),
                                   "sync " MSY_FOLDER_OLD);
    }
    if (bytes > 0 && msy_folder_ok(folder)) {
        rollback_found(migration, folder, MSY_USES_SHED_FILES, folder->directory);
        (void)msy_rows_check(&folder->rows,
                             msy_migration_reserve(migration, folder->directory, bytes, 0),
                             migration->error);
    }
}

static void rollback_layout(struct msy_migration *migration, struct msy_folder *folder,
                            bool is_mounted)
{
    struct stat work;
    if (!is_mounted || msy_rows_get(&folder->rows, MSY_ROW_JOURNAL, msy_key_name(""), NULL)) {
        (void)msy_fail(&folder->rows.error, MESHSYNC_E_STATE,
                       "the folder %.110s is paused or was interrupted, and cannot be converted: "
                       "run 'meshnode folder sync' or 'meshnode folder remove'",
                       folder->directory);
    } else if (!msy_rows_check(
                   &folder->rows,
                   msy_files_open_stopped(migration, folder->space_id, &folder->contents),
                   migration->error)) {
        return;
    } else if (migration->step != MSY_MIGRATION_SURVEY) {
        msy_layout_convert(folder, false);
    } else if (fstat(folder->disk.work, &work) == 0 && work.st_dev != folder->disk.device) {
        (void)msy_rows_check(&folder->rows,
                             msy_migration_reserve(migration, folder->directory,
                                                   folder->progress.totals.old_bytes, 0),
                             migration->error);
    }
    rollback_found(migration, folder, MSY_USES_MARKER_FILE, folder->directory);
}

static void rollback_folder(struct msy_migration *migration, struct msy_folder *folder)
{
    char *home = msy_rows_take(&folder->rows, MESHSYNC_FILE_PATH_BYTES_MAX);
    if (home == NULL || msy_fs_realpath(migration->folder, home) == NULL) {
        (void)msy_rows_check_errno(&folder->rows, errno, "find the node's directory");
        return;
    }
    msy_layout_locate(folder, home, migration->key != NULL);
    const bool is_mounted = msy_folder_attach(folder);
    if (is_mounted ? folder->disk.has_marker_file : folder->disk.wants_marker_file) {
        rollback_layout(migration, folder, is_mounted);
    }
    if (migration->step == MSY_MIGRATION_SURVEY && msy_folder_ok(folder)) {
        rollback_survey(migration, folder, is_mounted);
    }
    rollback_old_versions(migration, folder, is_mounted);
}

/* Visits the folder after *number. Returns E_END if there is none. */
static meshsync_status rollback_next(struct msy_migration *migration, struct msy_store *index,
                                     uint32_t *number)
{
    const _Atomic bool is_stopping = false;
    struct msy_folder *folder = msy_folder_new(migration->alloc, index, &is_stopping);
    if (folder == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    folder->rows.mode = migration->step == MSY_MIGRATION_SURVEY ? MSY_TXN_READ : MSY_TXN_WRITE;
    folder->rows.number = *number;
    const bool is_found = msy_rows_next_folder(&folder->rows);
    *number = folder->rows.number;
    if (is_found && msy_folder_load(folder)) {
        rollback_folder(migration, folder);
    }
    (void)msy_folder_save(folder);
    *migration->error = folder->rows.error;
    struct msy_cstore *contents = folder->contents;
    msy_folder_free(folder);
    msy_cstore_close(contents);
    return migration->error->status == MESHSYNC_OK && !is_found ? MESHSYNC_E_END
                                                                : migration->error->status;
}

static meshsync_status rollback_open(struct msy_migration *migration, uint64_t bytes,
                                     struct msy_store **index)
{
    struct msy_rows scratch;
    msy_rows_init(&scratch, migration->alloc, NULL, MSY_TXN_READ);
    const struct msy_store_options options = {
        .alloc = migration->alloc,
        .path = msy_rows_join(&scratch, migration->folder, MSY_FILES_FOLDERS),
        .map_bytes = ROLLBACK_MAP_BYTES + (bytes >> 20 << 21),
        .direct_count = 1,
        .key = migration->key};
    const meshsync_status status = msy_rows_ok(&scratch)
                                       ? msy_store_open_lmdb(&options, index, migration->error)
                                       : MESHSYNC_E_NO_MEMORY;
    msy_rows_fini(&scratch);
    if (status == MESHSYNC_E_SECRET) {
        return msy_fail(migration->error, MESHSYNC_E_STATE,
                        "an encryption of the node was interrupted: start the node once");
    }
    return status == MESHSYNC_E_STORE_CORRUPT
               ? msy_fail(migration->error, status, MSY_ROWS_DAMAGED_TEXT)
               : status;
}

meshsync_status msy_folders_roll_back(struct msy_migration *migration)
{
    struct msy_store *index = NULL;
    struct stat data = {0};
    uint32_t number = 0;
    if (fstatat(migration->folder_fd, MSY_FILES_FOLDERS "/data.mdb", &data, 0) != 0 &&
        errno == ENOENT) {
        return MESHSYNC_OK;
    }
    meshsync_status status = rollback_open(migration, (uint64_t)data.st_size, &index);
    while (status == MESHSYNC_OK) {
        status = rollback_next(migration, index, &number);
    }
    msy_store_close(index);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}
