/* SPDX-License-Identifier: Apache-2.0 */
/* The numbers that a node remembers about the packs of a storage. */
#ifndef MSY_STORAGE_PACK_MARKS_H
#define MSY_STORAGE_PACK_MARKS_H

#include "storage/pack_map.h"

/* Fingerprints that the node stores. They become 0 when the storage gets another URL. */
enum msy_packs_mark {
    MSY_PACKS_SENT,
    MSY_PACKS_ERASED,
    MSY_PACKS_RETIRED, /* The packs whose deletion waits, and since when. */
    MSY_PACKS_RETIRED_MS,
    MSY_PACKS_STAMP, /* These three belong to MSY_PACKS_SENT. See msy_packs_stamp(). */
    MSY_PACKS_COUNT,
    MSY_PACKS_LOST,       /* The number of contents that were neither there nor here. */
    MSY_PACKS_TAGS_SEQ,   /* This device's tags up to this change are confirmed (pack_tags.h). */
    MSY_PACKS_TAGS_SEALS, /* The snapshots that precede its later tags. */
    MSY_PACKS_HEALTH,     /* See pack_damage.h. */
    MSY_PACKS_UNSALVAGED, /* The contents that the last repair could not read from any pack. */
    MSY_PACKS_TAGS_ACTOR, /* The two halves of the actor of MSY_PACKS_TAGS_SEQ. */
    MSY_PACKS_TAGS_ACTOR_END,
    MSY_PACKS_MARKS
};
/* Returns 0 if the store cannot be read. */
uint64_t msy_packs_mark_peek(const struct msy_storage *storage, enum msy_packs_mark mark);
meshsync_status msy_packs_mark_get(struct msy_packs *packs, enum msy_packs_mark mark,
                                   uint64_t *value);
meshsync_status msy_packs_mark_put(struct msy_packs *packs, enum msy_packs_mark mark,
                                   uint64_t value);
/* The same for all marks at once. */
meshsync_status msy_packs_marks_get(const struct msy_storage *storage,
                                    uint64_t marks[MSY_PACKS_MARKS], meshsync_error *error);
meshsync_status msy_packs_marks_put(const struct msy_storage *storage,
                                    const uint64_t marks[MSY_PACKS_MARKS], meshsync_error *error);

#endif
