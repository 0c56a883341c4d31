/* SPDX-License-Identifier: Apache-2.0 */
/* What the rest of the content store needs of its reads. */
#ifndef MSY_CONTENT_STORE_READ_H
#define MSY_CONTENT_STORE_READ_H

#include "content_store/content_store.h"

/* Like msy_cstore_check(), but does not read the cold tier. */
meshsync_status msy_cs_check_local(struct msy_cstore *store, const struct msy_content_root *root,
                                   const struct msy_cstore_progress *progress);

#endif
