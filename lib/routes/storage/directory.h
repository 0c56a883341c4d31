/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the objects of a storage as the files of a directory. */
#ifndef MSY_STORAGE_DIRECTORY_H
#define MSY_STORAGE_DIRECTORY_H

#include <meshsync/cold.h>

#include <stdbool.h>

/* `path` is borrowed. */
meshsync_cold_tier msy_directory_backend(char *path);
/* Creates the directory, but not its parent, which may be a disk that is not mounted. */
meshsync_status msy_directory_create(const char *path, meshsync_error *error);
bool msy_directory_has_weak_listings(const char *path);
/* Returns the time that the file system gives a new file, or 0 if none can be created. */
uint64_t msy_directory_now_ms(const char *path);
/* Gets an object's modification time, or 0 if it has none or is absent. */
meshsync_status msy_directory_modified(const char *path, const char *name, uint64_t *unix_ms,
                                       meshsync_error *error);
/* Deletes the temporary files of killed writers. A running writer starts its file again. */
meshsync_status msy_directory_sweep(char *path, meshsync_error *error);

#endif
