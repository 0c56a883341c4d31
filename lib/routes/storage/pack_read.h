/* SPDX-License-Identifier: Apache-2.0 */
/* Downloads the plain bytes of contents. */
#ifndef MSY_STORAGE_PACK_READ_H
#define MSY_STORAGE_PACK_READ_H

#include "storage/pack_map.h"

struct msy_pack_reading {
    /* Reads exactly the wanted ranges. They are authentic but unverified, and lack list nodes. */
    bool is_raw;
    /* Optional, and tried first if the map has links. Delivers what it can of a range in another
     * way, and advances the range. It describes any damage in `failure`. */
    meshsync_status (*decode)(void *user, struct msy_pack_want *want,
                              struct msy_cstore_range *range, meshsync_error *failure);
    void *user;
};
/* Like the hook `read`, for plain bytes. It refreshes the map when it has to. */
meshsync_status msy_packs_read_plain(struct msy_packs *packs, const struct msy_pack_read *read,
                                     const struct msy_pack_reading *how);

#endif
