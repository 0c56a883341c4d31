/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the base of a content's own link. */
#ifndef MSY_CONTENT_STORE_PATCH_BASE_H
#define MSY_CONTENT_STORE_PATCH_BASE_H

#include "content_store/link_rows.h"

/* Sets the base and the position of a link whose target is set. Returns E_UNSUPPORTED if the
 * content should stay whole. Runs outside an operation, on the thread that patches. */
meshsync_status msy_cs_base_choose(struct msy_cstore *store, struct msy_cs_link *link);

/* The rest runs inside an operation. */
/* True if a reader of the link's target would need at most MSY_CS_LINEAGE_MAX patches, which
 * together are no larger than a whole copy. */
bool msy_cs_base_is_cheap(struct msy_cstore *store, const struct msy_cstore_link *link);

#endif
