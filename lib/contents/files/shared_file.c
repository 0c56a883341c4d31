/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the record of a shared file, and compares it with the file. */
#include "files/shared_file.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

void msy_shared_file_stamp(const char *path, char stamp[MSY_SHARED_FILE_STAMP_BYTES])
{
    struct stat found;
    memset(stamp, 0, MSY_SHARED_FILE_STAMP_BYTES);
    if (stat(path, &found) == 0 && S_ISREG(found.st_mode)) {
        (void)snprintf(stamp, MSY_SHARED_FILE_STAMP_BYTES, "%lld %lld.%d %lld.%d",
                       (long long)found.st_size, (long long)found.st_mtim.tv_sec,
                       (int)found.st_mtim.tv_nsec, (long long)found.st_ctim.tv_sec,
                       (int)found.st_ctim.tv_nsec);
        /* A link may get another target of the same size and age. Other inodes are left out,
         * because some mounts renumber them. */
        struct stat link;
        const size_t len = strlen(stamp);
        if (lstat(path, &link) == 0 && S_ISLNK(link.st_mode)) {
            (void)snprintf(stamp + len, MSY_SHARED_FILE_STAMP_BYTES - len, " %llx",
                           (unsigned long long)found.st_ino);
        }
    }
}

meshsync_status msy_shared_file_get(meshsync_node *node, meshsync_space *space,
                                    struct msy_shared_file *file)
{
    const meshsync_bytes key = {meshsync_space_id(space), MESHSYNC_SPACE_ID_BYTES};
    meshsync_space *local = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    const char *name = NULL;
    for (uint32_t i = 0; name == NULL || strcmp(name, MSY_SHARED_FILE_SPACE) != 0; i++) {
        if (key.data == NULL || meshsync_local_at(node, i, &local) != MESHSYNC_OK) {
            return MESHSYNC_E_NOT_FOUND;
        }
        name = meshsync_space_name(local);
    }
    meshsync_status status = meshsync_snapshot_open(local, &snapshot, NULL);
    if (status == MESHSYNC_OK) {
        status = meshsync_get(snapshot, MSY_SHARED_FILE_COLLECTION, &(meshsync_path){&key, 1},
                              &entry, NULL);
    }
    if (status == MESHSYNC_OK && entry.value.bytes.len < sizeof *file) {
        status = MESHSYNC_E_STORE_CORRUPT;
    } else if (status == MESHSYNC_OK && file != NULL) {
        memcpy(file, entry.value.bytes.data, sizeof *file);
        file->stamp[sizeof file->stamp - 1] = file->path[sizeof file->path - 1] = 0;
    }
    meshsync_snapshot_close(snapshot);
    return status;
}

const char *msy_shared_file_problem(const struct msy_shared_file *file)
{
    char stamp[MSY_SHARED_FILE_STAMP_BYTES];
    msy_shared_file_stamp(file->path, stamp);
    return stamp[0] == 0 ? "the shared file is missing; put it back, or share it from its new path"
           : strcmp(stamp, file->stamp) != 0
               ? "the shared file has changed since it was read; repeat 'meshnode share'"
               : NULL;
}
