/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers for MSY_CSTORE_OLD_MS which contents were deleted from a folder. */
#ifndef MSY_CONTENT_STORE_DELETED_H
#define MSY_CONTENT_STORE_DELETED_H

#include "content_store/content_store.h"

struct msy_cstore_deletion {
    uint64_t deleted_ms; /* Unix time, or 0 if no deletion is known. */
    uint64_t stay_ms;    /* The minimum stay: how long the file existed, up to MSY_CSTORE_OLD_MS. */
};
meshsync_status msy_cstore_deletion_add(struct msy_cstore *store,
                                        const struct msy_content_root *root, uint64_t born_ms);
meshsync_status msy_cstore_deletion_get(struct msy_cstore *store,
                                        const struct msy_content_root *root,
                                        struct msy_cstore_deletion *deletion);
/* Takes a content whose minimum stay or retention has ended, and sets *wait_ms to 0. If there is
 * none, *wait_ms is the time until the next one, up to MSY_CSTORE_OLD_MS. */
meshsync_status msy_cstore_deletion_take(struct msy_cstore *store, struct msy_content_root *root,
                                         uint64_t *wait_ms);
/* Like msy_cstore_deletion_get(), within an operation. */
struct msy_cstore_deletion msy_cs_deletion(struct msy_cstore *store,
                                           const struct msy_content_root *root);

#endif
