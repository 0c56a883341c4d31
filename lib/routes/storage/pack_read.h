/* SPDX-License-Identifier: Apache-2.0 */
/* Downloads contents. */
#ifndef MSY_STORAGE_PACK_READ_H
#define MSY_STORAGE_PACK_READ_H

#include "storage/pack_map.h"

/* Implements the hook `read`. It refreshes the map when it has to. */
meshsync_status msy_packs_read(struct msy_packs *packs, const struct msy_pack_read *read);

#endif
