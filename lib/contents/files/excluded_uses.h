/* SPDX-License-Identifier: Apache-2.0 */
/* Records the contents that excluded changes reference, directly or through a tag. They are
 * retained like tagged ones, because reinstating the author brings the references back. */
#ifndef MSY_FILES_EXCLUDED_USES_H
#define MSY_FILES_EXCLUDED_USES_H

#include "files/references.h"

/* The progress within one change. Starts zeroed. */
struct msy_excluded_scan {
    uint64_t lsn;   /* The change, once its own references are recorded. */
    uint32_t index; /* The op of its last tag that is done, or UINT32_MAX. */
    struct msy_reference_scan references;
};

/* Reads some of the excluded changes that are new. Returns E_END once none is left. */
meshsync_status msy_excluded_uses_scan(struct msy_files_space *own, struct msy_store_txn *txn,
                                       struct msy_excluded_scan *scan);
/* Makes the scan start again, after earlier changes were excluded or moved. */
meshsync_status msy_excluded_uses_repeat(struct msy_files_space *own);
meshsync_status msy_excluded_uses_has(struct msy_files_space *own, struct msy_store_txn *txn,
                                      const struct msy_content_root *root, bool *has);

typedef meshsync_status (*msy_excluded_visit_fn)(void *user, const struct msy_cstore_place *place,
                                                 const struct msy_content_root *root);
/* Visits the references that one change writes, and adds its ops to *work. Needs no turn. */
meshsync_status msy_excluded_visit_change(meshsync_space *space, struct msy_store_txn *txn,
                                          uint64_t lsn, msy_excluded_visit_fn visit, void *user,
                                          uint32_t *work);

#endif
