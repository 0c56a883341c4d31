/* SPDX-License-Identifier: Apache-2.0 */
/* Takes the step of a migration for the content store of a stopped node's space. */
#include "files/migrate.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "content_store/migrate.h"
#include "files/files.h"
#include "files/settings.h"

meshsync_status msy_files_migrate(const struct msy_migration *migration, const uint8_t *space_id)
{
    char path[MSY_FILES_PATH_BYTES_MAX];
    char name[MSY_FILES_NAME_BYTES];
    struct stat found;
    struct msy_cstore *store = NULL;
    struct msy_cstore_options options = {.alloc = migration->alloc,
                                         .path = path,
                                         .key = migration->key,
                                         .space = {space_id, MESHSYNC_SPACE_ID_BYTES}};
    char contents[MSY_FILES_PATH_BYTES_MAX];
    msy_files_space_name(migration->key, space_id, name);
    (void)snprintf(contents, sizeof contents, "%s/content", migration->folder);
    if (snprintf(path, sizeof path, "%s/%s", contents, name) >= (int)sizeof path) {
        return MESHSYNC_OK; /* A node with such a path cannot store files. */
    }
    /* Opening would create a missing store, and reports any other error. */
    if (stat(path, &found) != 0 && (errno == ENOENT || errno == ENOTDIR)) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_settings_load_budget(contents, &options.bytes_max, migration->error);
    if (status == MESHSYNC_OK) {
        status = msy_cstore_open(&options, &store, migration->error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_cstore_propose_all(store);
    }
    msy_cstore_close(store);
    return status;
}
