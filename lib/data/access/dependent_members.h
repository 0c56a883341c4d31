/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the members whose membership depends on a given device or ticket. The results do not affect
 * which changes are authorized. To remove such a member, an administrator must write a revocation,
 * which nodes of every release understand. */
#ifndef MSY_ACCESS_DEPENDENT_MEMBERS_H
#define MSY_ACCESS_DEPENDENT_MEMBERS_H

#include "access/permissions_snapshot.h"

/* The sets of devices that can be computed. Every set except MSY_GUESTS_LATE is computed for one
 * given device. */
enum msy_guests_set {
    /* Members that joined with the given device's tickets, or whose membership rests on records
     * that the given device wrote. The set is transitive: it includes the dependents of these
     * members. */
    MSY_GUESTS_DEPENDENT,
    /* Members that joined with an unlimited ticket after the ticket was withdrawn, or concurrently
     * with the withdrawal. The set also includes the members that they invited. */
    MSY_GUESTS_LATE,
    MSY_GUESTS_LATE_OWN, /* Like MSY_GUESTS_LATE, but only for tickets withdrawn by the given
                            device. */
    /* Devices that the given device has invited with all rights. The invited devices get these
     * rights once the inviter has all rights itself. */
    MSY_GUESTS_EXPECTED,
    MSY_GUESTS_SETS
};

/* Computes the set of devices selected by `set`, and caches it in the permission snapshot. `device`
 * is NULL for MSY_GUESTS_LATE. */
meshsync_status msy_guests_find(struct msy_perms *perms, struct msy_store_txn *txn, uint32_t space,
                                enum msy_guests_set set, const uint8_t *device);
/* True if a device is in the set as last computed by msy_guests_find(). */
bool msy_guests_has(const struct msy_perms *perms, enum msy_guests_set set,
                    const uint8_t device[32]);
/* Returns the first device in the set whose id is greater than `after`, or NULL if there is none.
 * If `after` is NULL, returns the first device in the set. */
const uint8_t *msy_guests_next(const struct msy_perms *perms, enum msy_guests_set set,
                               const uint8_t *after);

/* The invitation that a device last joined with. `key` is borrowed from the permission snapshot. */
struct msy_guests_ticket {
    const uint8_t *key;
    uint64_t expires_ms; /* Expiry time if the ticket is unlimited and not withdrawn, else 0. */
};
/* Gets a device's ticket. Returns false if the device has no member record. */
bool msy_guests_ticket(const struct msy_perms *perms, const uint8_t device[32],
                       struct msy_guests_ticket *ticket);
/* True if an invitation's issuer had the invite permission at the time of issue, and still has it.
 * Otherwise the invitation admits nobody. If an administrator sees the invitation and only then
 * grants the permission, the invitation stays invalid. */
bool msy_guests_authorized(const struct msy_perms *perms, const uint8_t invite[32]);
/* The expiry time in the record with which an administrator withdraws another device's invitation.
 * The permission rules take that record for an invitation of its own, which must admit nobody. */
enum { MSY_INVITE_ENDED_MS = 1 };
/* True if the issuer or an administrator has withdrawn the invitation. */
bool msy_guests_withdrawn(const struct msy_perms *perms, const uint8_t invite[32]);
/* True if the device has ever joined with the invitation. */
bool msy_guests_used(const struct msy_perms *perms, const uint8_t device[32],
                     const uint8_t invite[32]);
/* Counts the devices that last joined with the given invitation. *last_ms receives the time of the
 * most recent join with that invitation. */
uint64_t msy_guests_count(const struct msy_perms *perms, const uint8_t invite[32],
                          uint64_t *last_ms);

#endif
