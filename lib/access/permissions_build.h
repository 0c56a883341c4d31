/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of building a permission snapshot that also serve to append a record to one. */
#ifndef MSY_ACCESS_PERMISSIONS_BUILD_H
#define MSY_ACCESS_PERMISSIONS_BUILD_H

#include "access/permissions_data.h"

/* Finds the position of `key` in the `order` of some keys, or the position to insert it. */
bool msy_perms_rank(const void *keys, const uint32_t *order, uint32_t count, const uint8_t key[32],
                    uint32_t *rank);
/* Finds the index of a chain that a cutoff refers to. */
bool msy_perms_chain(const struct msy_perms *perms, const struct msy_actor *id, uint32_t *index);
meshsync_status msy_perms_add_placeholder(struct msy_perms *perms, uint32_t device);
/* Fills in records[number] from its source, except for its position. Its keys must be listed. */
meshsync_status msy_perms_convert(struct msy_perms *perms, struct msy_store_txn *txn,
                                  uint32_t space, uint32_t number);
/* Sets the position of a record. Repeat this if a cutoff adds a chain of the record's author. */
meshsync_status msy_perms_place(struct msy_perms *perms, struct msy_store_txn *txn, uint32_t space,
                                uint32_t number);
/* Points perms->input at the snapshot's arrays, and at its first `count` records. */
void msy_perms_set_input(struct msy_perms *perms, uint32_t count);
/* Returns the number of repairs of the store, or UINT64_MAX if it cannot be read. */
uint64_t msy_perms_repairs(struct msy_store_txn *txn);

#endif
