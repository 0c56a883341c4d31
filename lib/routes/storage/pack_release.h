/* SPDX-License-Identifier: Apache-2.0 */
/* Frees the node's copies of the contents that a storage holds. */
#ifndef MSY_STORAGE_PACK_RELEASE_H
#define MSY_STORAGE_PACK_RELEASE_H

#include "storage/pack_map.h"

/* Ends the hand-over of the contents that the storage returns intact, which become cache. Only a
 * clean does this, because the storage may be lost later. Warns of the contents that stay. */
meshsync_status msy_packs_release(struct msy_packs *packs);

#endif
