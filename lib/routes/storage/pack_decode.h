/* SPDX-License-Identifier: Apache-2.0 */
/* Downloads contents, as plain bytes or as patches. */
#ifndef MSY_STORAGE_PACK_DECODE_H
#define MSY_STORAGE_PACK_DECODE_H

#include "storage/pack_map.h"

/* Implements the hook `read`. Each content comes by its cheapest path, and by the next one if that
 * is damaged or missing. It refreshes the map when it has to. */
meshsync_status msy_packs_read(struct msy_packs *packs, const struct msy_pack_read *read);

#endif
