/* SPDX-License-Identifier: Apache-2.0 */
/* Waits until peers have every file of a directory, or fails if one of them can never get there. */
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "api/check_arguments.h"
#include "files/wait_installed.h"
#include "folder/common.h"

struct wait_search {
    meshsync_folder_info info;
    meshsync_error error;
    char path[2 * MESHSYNC_FILE_PATH_BYTES_MAX];
};

/* A socket, pipe or device has no data. A path that cannot be examined may have some. */
static int32_t wait_note_problem(void *user, const meshsync_folder_item *item)
{
    struct wait_search *search = user;
    struct stat found;
    char shown[96];
    (void)snprintf(search->path, sizeof search->path, "%s/%s", search->info.directory, item->path);
    if (lstat(search->path, &found) == 0
            ? !S_ISREG(found.st_mode) && !S_ISDIR(found.st_mode) && !S_ISLNK(found.st_mode)
            : errno == ENOENT || errno == ENOTDIR) {
        return 0;
    }
    msy_text_escape(item->path, shown, sizeof shown);
    (void)msy_fail_because(&search->error, MESHSYNC_E_STATE, MESHSYNC_REASON_FOLDER_INCOMPLETE,
                           "no peer gets '%s', because the folder is receive-only: move or delete "
                           "the file, or add an ignore pattern to the folder",
                           shown);
    return 1;
}

/* In any other folder, meshsync_folder_sync() has failed for the files that it cannot commit. */
static meshsync_status wait_check_unsent(meshsync_space *space, const char *collection,
                                         struct wait_search *search, meshsync_error *error)
{
    search->info.size = sizeof search->info;
    meshsync_status status =
        meshsync_folder_get_info(space, collection, &search->info, &search->error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return MESHSYNC_OK; /* The collection needs no folder on this node. */
    }
    if (status == MESHSYNC_OK && search->info.receive_only != 0) {
        meshsync_error failure = {.status = MESHSYNC_OK};
        status = meshsync_folder_list(space, collection, MESHSYNC_FOLDER_PROBLEM, wait_note_problem,
                                      search, &failure);
        search->error = status != MESHSYNC_OK ? failure : search->error;
        status = search->error.status;
    }
    return msy_check_forward(status, &search->error, "waiting for peers", error);
}

meshsync_status meshsync_folder_wait(meshsync_space *space, const char *collection, uint32_t k,
                                     const meshsync_content_options *options, meshsync_error *error)
{
    meshsync_space *own = NULL;
    meshsync_status status = msy_check_space(space, &own, error);
    if (status == MESHSYNC_OK && k > 0) {
        struct msy_alloc *alloc = &own->node->alloc;
        struct wait_search *search = msy_new(alloc, sizeof *search);
        status = search != NULL ? wait_check_unsent(space, collection, search, error)
                                : msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
        msy_free(alloc, search, sizeof *search);
    }
    return status == MESHSYNC_OK ? msy_files_wait_installed(space, collection, k, options, error)
                                 : status;
}
