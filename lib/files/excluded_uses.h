/* SPDX-License-Identifier: Apache-2.0 */
/* Records the contents that excluded changes reference. They are retained like tagged ones, because
 * reinstating the author makes them live again. */
#ifndef MSY_FILES_EXCLUDED_USES_H
#define MSY_FILES_EXCLUDED_USES_H

#include "files/common.h"

/* Reads some of the excluded changes that are new. Returns E_END once none is left. */
meshsync_status msy_excluded_uses_scan(struct msy_files_space *own, struct msy_store_txn *txn);
/* Makes the scan start again, after earlier changes were excluded or moved. */
meshsync_status msy_excluded_uses_repeat(struct msy_files_space *own);
meshsync_status msy_excluded_uses_has(struct msy_files_space *own, struct msy_store_txn *txn,
                                      const struct msy_content_root *root, bool *has);

#endif
