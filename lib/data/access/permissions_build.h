/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the permission snapshots that access/permissions_snapshot.h queries. */
#ifndef MSY_ACCESS_PERMISSIONS_BUILD_H
#define MSY_ACCESS_PERMISSIONS_BUILD_H

#include "access/membership.h"

struct msy_perms; /* Opaque; used by one thread. */

/* Builds a snapshot from the records of a space. `earlier` is NULL or an older snapshot of the same
 * space and store. Membership proofs that `earlier` has verified are not verified again. Returns
 * E_STORE_CORRUPT if a record is corrupt. */
meshsync_status msy_perms_new(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t space,
                              struct msy_sig_cache *verified, const struct msy_perms *earlier,
                              struct msy_perms **perms);
struct msy_records;
/* Builds a snapshot that also has records of unapplied changes. It serves only msy_perms_now(). */
meshsync_status msy_perms_extend(const struct msy_perms *stored, struct msy_store_txn *txn,
                                 uint32_t space, const struct msy_records *unapplied,
                                 struct msy_perms **out);
/* Accepts NULL. */
void msy_perms_free(struct msy_perms *perms);

/* These return the structures of access/permissions_data.h, or NULL if no record mentions the
 * device or invitation. *index receives the index of the device in the snapshot's arrays. */
const struct perms_device *msy_perms_find(const struct msy_perms *perms, const uint8_t device[32],
                                          uint32_t *index);
struct perms_ticket *msy_perms_ticket(const struct msy_perms *perms, const uint8_t key[32]);

/* ---- Steps that also serve to append a record ---- */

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
