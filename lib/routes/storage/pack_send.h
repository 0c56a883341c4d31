/* SPDX-License-Identifier: Apache-2.0 */
/* Uploads the contents of a node's store during a visit. */
#ifndef MSY_STORAGE_PACK_SEND_H
#define MSY_STORAGE_PACK_SEND_H

#include "storage/pack_map.h"

/* Uploads the live and tagged contents of this node's store that the storage lacks. It only lists
 * the packs if both are the same as at the last confirmation, unless `is_forced` is set. */
meshsync_status msy_packs_send(struct msy_packs *packs, bool is_forced);
/* After the envelope, repeats that for the packs that were retired meanwhile. */
meshsync_status msy_packs_confirm(struct msy_packs *packs);

/* Waits until the content store knows all references. */
meshsync_status msy_packs_await_uses(struct msy_packs *packs);
bool msy_packs_is_pushed(const struct msy_packs *packs);
/* Fingerprints that the node stores. They become 0 when the storage gets another URL. */
enum msy_packs_mark {
    MSY_PACKS_SENT,
    MSY_PACKS_ERASED,
    MSY_PACKS_RETIRED, /* The packs whose deletion waits, and since when. */
    MSY_PACKS_RETIRED_MS,
    MSY_PACKS_STAMP, /* These three belong to MSY_PACKS_SENT. See msy_packs_stamp(). */
    MSY_PACKS_COUNT,
    MSY_PACKS_LOST,       /* The number of contents that were neither there nor here. */
    MSY_PACKS_TAGS_LSN,   /* This device's tags up to here are confirmed (pack_tags.h). */
    MSY_PACKS_TAGS_SEALS, /* The snapshots that precede its later tags. */
    MSY_PACKS_MARKS
};
meshsync_status msy_packs_mark_get(struct msy_packs *packs, enum msy_packs_mark mark,
                                   uint64_t *value);
meshsync_status msy_packs_mark_put(struct msy_packs *packs, enum msy_packs_mark mark,
                                   uint64_t value);

#endif
