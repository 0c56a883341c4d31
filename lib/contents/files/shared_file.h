/* SPDX-License-Identifier: Apache-2.0 */
/* The local record of the single file from which 'meshnode share' has filled a space. It lets every
 * program that tags the space notice that the file has changed. */
#ifndef MSY_FILES_SHARED_FILE_H
#define MSY_FILES_SHARED_FILE_H

#include <meshsync/meshsync.h>

#define MSY_SHARED_FILE_SPACE "_shares"
#define MSY_SHARED_FILE_COLLECTION "source" /* Its keys are space ids. */

enum { MSY_SHARED_FILE_STAMP_BYTES = 96 };

/* Stored as it is. The texts are zero-terminated. */
struct msy_shared_file {
    uint8_t hash[32];                        /* Of the bytes that were shared. */
    char stamp[MSY_SHARED_FILE_STAMP_BYTES]; /* From before they were read. */
    char path[MESHSYNC_FILE_PATH_BYTES_MAX];
};

/* Describes a file's size and times. The stamp is "" if no regular file is at the path. */
void msy_shared_file_stamp(const char *path, char stamp[MSY_SHARED_FILE_STAMP_BYTES]);
/* Takes public handles. Returns E_NOT_FOUND if the space is not the share of a local file. `file`
 * may be NULL. */
meshsync_status msy_shared_file_get(meshsync_node *node, meshsync_space *space,
                                    struct msy_shared_file *file);
/* Returns how the file differs from its share, with the remedy, or NULL if it does not. */
const char *msy_shared_file_problem(const struct msy_shared_file *file);

#endif
