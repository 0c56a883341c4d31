/* SPDX-License-Identifier: Apache-2.0 */
/* Takes the steps of a migration for the content stores of a stopped node. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cold/cold.h"
#include "content_store/migrate.h"
#include "files/files.h"
#include "files/settings.h"
#include "fs/fs.h"
#include "fs/tree.h"
#include "node/migration.h"

struct migrate {
    struct msy_migration *job;
    meshsync_status status;
    const char *entry; /* A name in the directory of the contents. */
    struct msy_space_row_descriptor space;
    struct msy_cstore_features features;
    char path[MSY_FILES_PATH_BYTES_MAX];
};

static const char *migrate_path(struct migrate *at, const char *suffix)
{
    (void)snprintf(at->path, sizeof at->path, "%s/content/%s%s", at->job->folder, at->entry,
                   suffix);
    return at->path;
}

meshsync_status msy_files_open_stopped(const struct msy_migration *migration,
                                       const uint8_t *space_id, struct msy_cstore **store)
{
    char path[MSY_FILES_PATH_BYTES_MAX];
    char name[MSY_FILES_NAME_BYTES];
    struct msy_cstore_options options = {.alloc = migration->alloc,
                                         .path = path,
                                         .key = migration->key,
                                         .space = {space_id, MESHSYNC_SPACE_ID_BYTES}};
    msy_files_space_name(migration->key, space_id, name);
    (void)snprintf(path, sizeof path, "%s/content", migration->folder);
    const meshsync_status status =
        msy_settings_load_budget(path, &options.bytes_max, migration->error);
    if (snprintf(path, sizeof path, "%s/content/%s", migration->folder, name) >= (int)sizeof path) {
        return msy_fail(migration->error, MESHSYNC_E_LIMIT,
                        "the node's path is too long for files: move its folder");
    }
    return status == MESHSYNC_OK ? msy_cstore_open(&options, store, migration->error) : status;
}

/* Sets at->space to the space of the entry, or returns E_END. */
static meshsync_status migrate_find_space(struct migrate *at)
{
    char name[MSY_FILES_NAME_BYTES] = "";
    struct msy_store_txn *txn = NULL;
    uint32_t number = 0;
    meshsync_status status = msy_store_begin(at->job->store, MSY_TXN_READ, &txn);
    while (status == MESHSYNC_OK && strcmp(name, at->entry) != 0) {
        status = msy_history_next_space(txn, &number, &at->space);
        msy_files_space_name(at->job->key, at->space.id, name);
    }
    msy_store_abort(txn);
    return status;
}

static meshsync_status migrate_survey_pieces(struct migrate *at, struct msy_cstore *store,
                                             const struct msy_cstore_totals *totals)
{
    struct msy_cstore_join_cost cost;
    meshsync_status status = msy_cstore_measure_join(store, &cost);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return msy_fail(at->job->error, MESHSYNC_E_STORE_CORRUPT,
                        "an old version of a file in space \"%.48s\" is damaged: run 'meshnode "
                        "content verify' while a peer is connected, or delete its tags and run "
                        "'meshnode content clean --replaced --cache'",
                        at->space.name);
    }
    if (status == MESHSYNC_OK && cost.disk_bytes > 0) {
        /* A store evicts old versions once the disk's reserve is in use. */
        status = msy_migration_reserve(at->job, migrate_path(at, ""), cost.disk_bytes,
                                       cost.reserve_bytes);
    }
    if (status == MESHSYNC_OK && cost.disk_bytes > 0 && cost.budget_bytes > totals->bytes_max) {
        return msy_fail(
            at->job->error, MESHSYNC_E_STORE_FULL,
            "without shared pieces, the files of space \"%.64s\" take %llu MiB: run the node once "
            "with a higher --content-bytes-max, or run 'meshnode content clean --replaced'",
            at->space.name, (unsigned long long)(cost.budget_bytes >> 20) + 1);
    }
    return status == MESHSYNC_OK
               ? msy_migration_found(at->job, MSY_USES_SHARED_PIECES, at->space.name)
               : status;
}

static meshsync_status migrate_survey_store(struct migrate *at, struct msy_cstore *store)
{
    struct msy_cstore_totals totals;
    meshsync_status status = msy_cstore_totals(store, &totals);
    if (status == MESHSYNC_OK && at->features.has_cold_index) {
        const bool has_tier = totals.cold.object_count > 0 ||
                              access(migrate_path(at, "/" MSY_COLD_NAMES_FILE), F_OK) == 0;
        status = msy_migration_found(at->job, has_tier ? MSY_USES_COLD_TIER : MSY_USES_COLD_INDEX,
                                     at->space.name);
    }
    return status == MESHSYNC_OK && at->features.has_pieces
               ? migrate_survey_pieces(at, store, &totals)
               : status;
}

static meshsync_status migrate_step(struct migrate *at, struct msy_cstore *store)
{
    static const uint8_t found_objects[] = {'w', MSY_ROW_FOUND};
    if (at->job->step == MSY_MIGRATION_SURVEY) {
        return migrate_survey_store(at, store);
    }
    if (at->job->step == MSY_MIGRATION_UPGRADE) {
        return msy_cstore_propose_all(store);
    }
    meshsync_status status = at->features.has_pieces ? msy_cstore_join_all(store) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && at->features.has_cold_index) {
        /* A later tier counts from zero again. */
        status = msy_cstore_row_delete(store, msy_bytes(found_objects, sizeof found_objects));
        status = status == MESHSYNC_OK ? msy_cstore_cold_disable(store) : status;
    }
    return status == MESHSYNC_E_STORE_FULL ? MESHSYNC_E_DISK_FULL : status;
}

static meshsync_status migrate_store(struct migrate *at)
{
    struct msy_cstore *store = NULL;
    const bool upgrades = at->job->step == MSY_MIGRATION_UPGRADE;
    const int result = msy_cstore_peek(migrate_path(at, ""), &at->features);
    if (result != 0) {
        return msy_fs_fail(at->path, result, "cannot read the directory", at->job->error);
    }
    if (!upgrades && !at->features.has_pieces && !at->features.has_cold_index) {
        return MESHSYNC_OK;
    }
    meshsync_status status = migrate_find_space(at);
    if (status ==
        MESHSYNC_E_END) { /* As after a repair, or an interrupted encryption or erasure. */
        return upgrades ? MESHSYNC_OK
                        : msy_fail(at->job->error, MESHSYNC_E_STATE,
                                   "content/%s belongs to no space of this node, so it cannot be "
                                   "converted: start the node once, and if the directory remains, "
                                   "join its space again or move it away",
                                   at->entry);
    }
    status = status == MESHSYNC_OK ? msy_files_open_stopped(at->job, at->space.id, &store) : status;
    status = status == MESHSYNC_OK ? migrate_step(at, store) : status;
    msy_cstore_close(store);
    return status;
}

/* Release 0.3 leaves the list of link targets when it removes a checkout. */
static int migrate_survey_checkout(void *user, int dir_fd, const char *name)
{
    struct migrate *at = user;
    struct stat found;
    (void)snprintf(at->path, sizeof at->path, "../checkouts/%s", name);
    if (at->status == MESHSYNC_OK && fstatat(dir_fd, at->path, &found, 0) == 0) {
        at->status = msy_migration_found(at->job, MSY_USES_LINK_TARGETS, name);
    }
    return 0;
}

static int migrate_entry(void *user, int dir_fd, const char *name)
{
    struct migrate *at = user;
    const size_t len = strspn(name, "0123456789abcdef");
    (void)dir_fd;
    if (at->status != MESHSYNC_OK || len != MSY_FILES_NAME_BYTES - 1) {
        return 0;
    }
    at->entry = name;
    if (strcmp(name + len, MSY_COLD_DISCARD_SUFFIX) == 0) {
        at->status = msy_migration_found(at->job, MSY_USES_COLD_TIER, migrate_path(at, ""));
    }
    if (name[len] != '\0') {
        return 0;
    }
    at->status = migrate_store(at);
    return msy_fs_each(AT_FDCWD, migrate_path(at, "/sources"), migrate_survey_checkout, at);
}

static meshsync_status migrate_contents(struct migrate *at)
{
    struct stat found;
    const int folder_fd = at->job->folder_fd;
    if (fstatat(folder_fd, "content", &found, AT_SYMLINK_NOFOLLOW) != 0 && errno == ENOENT) {
        return MESHSYNC_OK;
    }
    /* It may be a link to a disk that is not mounted. */
    const int result = fstatat(folder_fd, "content", &found, 0) == 0
                           ? msy_fs_each(folder_fd, "content/.", migrate_entry, at)
                           : errno;
    return result == 0
               ? at->status
               : msy_fs_fail(
                     at->job->folder, result,
                     "cannot read the directory \"content\"; check that its disk is mounted",
                     at->job->error);
}

static meshsync_status migrate_files(struct msy_migration *migration)
{
    struct migrate *at = msy_new(migration->alloc, sizeof *at);
    if (at == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    at->job = migration;
    const meshsync_status status =
        migration->release == MSY_RELEASE_0_3 || migration->step == MSY_MIGRATION_UPGRADE
            ? migrate_contents(at)
            : MESHSYNC_OK;
    msy_wipe(&at->space, sizeof at->space); /* It may contain a ticket's secret. */
    msy_free(migration->alloc, at, sizeof *at);
    return status == MESHSYNC_OK && migration->step != MSY_MIGRATION_UPGRADE
               ? msy_folder_hooks.migrate(migration)
               : status;
}

meshsync_status (*const msy_migration_of_files)(struct msy_migration *migration) = migrate_files;
