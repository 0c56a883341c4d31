/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the contents that a lost index kept as patches. */
#ifndef MSY_CONTENT_STORE_LINK_REBUILD_H
#define MSY_CONTENT_STORE_LINK_REBUILD_H

#include "content_store/index.h"

/* Call it once all files are indexed. Each patch stays a content, since it may be a user's file. */
meshsync_status msy_cs_rebuild_links(struct msy_cstore *store);

#endif
