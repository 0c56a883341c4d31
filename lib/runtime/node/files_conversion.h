/* SPDX-License-Identifier: Apache-2.0 */
/* Encrypts or rekeys all that lib/contents/files and lib/directories/folder keep in the folder of a
 * stopped node. They implement these hooks. Replacing the node's store, between the two, commits
 * the conversion. */
#ifndef MSY_NODE_FILES_CONVERSION_H
#define MSY_NODE_FILES_CONVERSION_H

#include "store/store.h"

struct msy_files_conversion {
    struct msy_alloc *alloc;
    const char *folder;
    struct msy_store *store; /* The node's, open for writing. */
    const uint8_t *key;      /* The key that it has now, or NULL if it is plain. */
    const uint8_t *other;    /* The conversion's other key, or NULL for plain. */
};
struct msy_conversion_hooks {
    /* Makes durable copies under the other key, and leaves the originals usable. */
    meshsync_status (*prepare)(const struct msy_files_conversion *conversion,
                               meshsync_error *error);
    /* Durably removes all that belongs to the other key, whether the conversion was committed or
 * abandoned. It may be repeated, and must succeed before the node writes again. */
    meshsync_status (*settle)(const struct msy_files_conversion *conversion, meshsync_error *error);
};
extern const struct msy_conversion_hooks msy_conversion_hooks;

#endif
