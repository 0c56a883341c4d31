/* SPDX-License-Identifier: Apache-2.0 */
/* The local record of a file that 'meshnode share' has read or 'meshnode clone' has written. It
 * tells an erasure whether the file is older. */
#ifndef MSY_BASE_SHARE_COPY_H
#define MSY_BASE_SHARE_COPY_H

#include <sodium.h>
#include <string.h>

#include <meshsync/erase.h>
#include <meshsync/meshsync.h>

#define MSY_SHARE_COPY_SPACE "_shares"
/* The key of a source is the id of its space, and that of a clone is the hash of its path. */
#define MSY_SHARE_COPY_COLLECTION "copies"

/* Hashes that describe a space before a file is read or written. */
struct msy_share_marks {
    uint8_t erased[16]; /* Of the version of the last erasure. Zeros if there was none. */
    uint8_t data[16];   /* Of the collection's digest. */
};

/* Stored as it is. The texts are zero-terminated. */
struct msy_share_copy {
    uint8_t space[MESHSYNC_SPACE_ID_BYTES];
    struct msy_share_marks marks;
    uint8_t is_source;
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    char path[MESHSYNC_FILE_PATH_BYTES_MAX];
};

static inline meshsync_status msy_share_marks_get(meshsync_space *space, const char *collection,
                                                  struct msy_share_marks *marks,
                                                  meshsync_error *error)
{
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_snapshot *snapshot = NULL;
    meshsync_token erased = {.len = 0};
    char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
    memset(marks, 0, sizeof *marks);
    meshsync_status status = meshsync_snapshot_open(space, &snapshot, error);
    status = status == MESHSYNC_OK ? meshsync_snapshot_erased(snapshot, &erased, error) : status;
    meshsync_snapshot_close(snapshot);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (erased.len > 0) {
        meshsync_token_format(&erased, text);
        (void)crypto_generichash(marks->erased, sizeof marks->erased, (const uint8_t *)text,
                                 strlen(text), NULL, 0);
    }
    status = meshsync_collection_find(space, collection, &info, error);
    (void)crypto_generichash(marks->data, sizeof marks->data, info.digest, sizeof info.digest, NULL,
                             0);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

#endif
