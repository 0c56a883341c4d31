/* SPDX-License-Identifier: Apache-2.0 */
/* Records the packs that have failed a read. */
#ifndef MSY_STORAGE_PACK_DAMAGE_H
#define MSY_STORAGE_PACK_DAMAGE_H

#include "storage/pack_map.h"

/* A report is listed with the packs, so that finding it takes no request of its own. */
#define MSY_PACK_REPORTS MSY_PACK_PACKS "damaged-"

/* The values of the mark MSY_PACKS_HEALTH. */
enum msy_packs_health {
    MSY_PACKS_WHOLE,
    MSY_PACKS_LACKING,   /* Files may have no sound copy. */
    MSY_PACKS_UNREPORTED /* Listings do not show the damage, so only a verification ends this. */
};
enum msy_packs_health msy_packs_health_get(struct msy_packs *packs);
/* Keeps MSY_PACKS_UNREPORTED. A node that cannot write to its store remembers nothing. */
void msy_packs_health_set(struct msy_packs *packs, enum msy_packs_health health);
void msy_packs_health_reset(struct msy_packs *packs, enum msy_packs_health health);
/* Fails in the state MSY_PACKS_UNREPORTED, in which the map cannot be trusted. */
meshsync_status msy_packs_check_reported(struct msy_packs *packs);
/* Sets the status and the problem, if this node knows that the storage lacks files. */
void msy_packs_describe_health(struct msy_storage *storage, meshsync_storage_info *info);

/* True if a read with this status shows that the object itself is damaged or archived. */
bool msy_packs_is_damage(const struct msy_packs *packs, meshsync_status status);
/* Reports a pack to all members, and to this node's later calls. */
void msy_packs_report(struct msy_packs *packs, uint32_t number);
/* Deletes a pack's report, if this device can. One that stays only causes a needless copy. */
void msy_packs_withdraw(struct msy_packs *packs, uint32_t number);

/* True if a part of a content is in an unsound pack, or all its paths lead through one. */
bool msy_packs_is_suspect(struct msy_packs *packs, const struct msy_content_root *root);
/* Adds the ranges of a suspect content that have no sound copy to a list of struct
 * msy_pack_want. */
meshsync_status msy_packs_want_gaps(struct msy_packs *packs, const struct msy_content_root *root,
                                    struct msy_buf *wants);
/* Returns OK in place of the status of a read that has only met damaged or missing objects. */
meshsync_status msy_packs_unless_lost(struct msy_packs *packs, meshsync_status status);

#endif
