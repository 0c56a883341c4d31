/* SPDX-License-Identifier: Apache-2.0 */
/* A permission snapshot of a version 2 space: what each device may do, now and at each of its
 * changes. It applies the permission rules (access/rules.h) to the control records in the log at
 * one moment. Its results never change, and it holds no transaction. */
#ifndef MSY_ACCESS_PERMISSIONS_H
#define MSY_ACCESS_PERMISSIONS_H

#include "access/access.h"
#include "access/rules.h"

struct msy_perms; /* Opaque; used by one thread. */

/* Builds a snapshot from the records of a space. `earlier` is NULL or an older snapshot of the same
 * space and store, whose membership proofs are not verified again. Returns E_STORE_CORRUPT if a
 * record is corrupt. */
meshsync_status msy_perms_new(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t space,
                              struct msy_sig_cache *verified, const struct msy_perms *earlier,
                              struct msy_perms **perms);
/* Accepts NULL. */
void msy_perms_free(struct msy_perms *perms);

/* True if the space was created with version 1. */
bool msy_perms_upgraded(const struct msy_perms *perms);
/* True if any device with all permissions may change policies, as in version 1. */
bool msy_perms_lenient(const struct msy_perms *perms);
/* Returns a device's current permissions. */
struct msy_rules_answer msy_perms_now(const struct msy_perms *perms, const uint8_t device[32]);
/* Gets a device's current permissions and the reason for them. access->why is MSY_ACCESS_STRANGER
 * if no effective record applies to the device. */
void msy_perms_why(struct msy_perms *perms, const uint8_t device[32], struct msy_access *access);
/* True if no cutoff applies to the device, so its permissions are the same at all its changes. */
bool msy_perms_steady(const struct msy_perms *perms, const uint8_t device[32]);
/* Returns a device's permissions at one of its changes, identified by chain and seq. */
struct msy_rules_answer msy_perms_at(struct msy_perms *perms, const uint8_t device[32],
                                     const struct msy_actor *chain, uint64_t seq);
/* Returns the last seq before `seq` in a chain after which the permissions may change, or 0. */
uint64_t msy_perms_cutoff(const struct msy_perms *perms, const uint8_t device[32],
                          const struct msy_actor *chain, uint64_t seq);
/* True if both snapshots give the same permissions for every change of a device. */
bool msy_perms_same(const struct msy_perms *a, const struct msy_perms *b, const uint8_t device[32]);
/* Returns the device at an index, or NULL past the end. The devices that the records mention are
 * sorted in ascending order. */
const uint8_t *msy_perms_device(const struct msy_perms *perms, uint32_t index);
/* True if an invitation would admit the device at the time at_ms. */
bool msy_perms_admits(const struct msy_perms *perms, const uint8_t device[32],
                      const uint8_t invite[32], uint64_t at_ms);
/* Counts the devices that joined with an invitation, according to the decisions about them. */
uint64_t msy_perms_used(const struct msy_perms *perms, const uint8_t invite[32]);

struct msy_perms_overuse {
    const uint8_t *admitter; /* The device that admitted this one; borrowed from the snapshot. */
    uint64_t uses, used;     /* The invitation's use limit, and its actual number of uses. */
};
/* True if a device joined with an invitation that has exceeded its use limit. Returns false once an
 * administrator has made another decision about the device. */
bool msy_perms_overuse(const struct msy_perms *perms, const uint8_t device[32],
                       struct msy_perms_overuse *over);

/* Lookups for access/guests.c; the structures are in access/permissions_data.h. Both return NULL if
 * no record mentions the device or invitation. *index receives the index of the device, or of the
 * next device if it was not found. */
const struct perms_device *msy_perms_find(const struct msy_perms *perms, const uint8_t device[32],
                                          uint32_t *index);
struct perms_ticket *msy_perms_ticket(const struct msy_perms *perms, const uint8_t key[32]);

#endif
