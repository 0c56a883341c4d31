/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the members that depend on a device or a ticket, by evaluating the permission rules
 * (access/rules.h) again without some records. The results do not change which changes are
 * authorized. Only a revocation does that, because nodes of every release understand it. */
#ifndef MSY_ACCESS_GUESTS_H
#define MSY_ACCESS_GUESTS_H

#include "access/permissions.h"

/* Sets of devices. All but MSY_GUESTS_LATE are relative to one device. */
enum msy_guests_set {
    /* Members that joined with the device's tickets, or that are members only through records it
     * signed, and so on transitively. */
    MSY_GUESTS_DEPENDENT,
    /* Members that depend on a member record which does not causally precede the withdrawal of its
     * unlimited ticket. The record is their own or that of a device that invited them. */
    MSY_GUESTS_LATE,
    MSY_GUESTS_LATE_OWN, /* Like MSY_GUESTS_LATE, but only for tickets the device withdrew. */
    /* Devices that get all rights through the device's tickets once it has all rights itself. */
    MSY_GUESTS_EXPECTED,
    MSY_GUESTS_SETS
};

/* Computes a set and caches it in the permission snapshot. `device` is NULL for MSY_GUESTS_LATE. */
meshsync_status msy_guests_find(struct msy_perms *perms, struct msy_store_txn *txn, uint32_t space,
                                enum msy_guests_set set, const uint8_t *device);
/* True if a device is in the set as last computed by msy_guests_find(). */
bool msy_guests_has(const struct msy_perms *perms, enum msy_guests_set set,
                    const uint8_t device[32]);
/* Returns the device in the set with the next id after `after`, or NULL if there is none. Pass NULL
 * to get the first. */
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
/* True if the issuer of an invitation had the invite permission when it issued the invitation, and
 * still has it. Otherwise the invitation admits nobody. A later grant does not apply to changes
 * that its author had already seen. */
bool msy_guests_authorized(const struct msy_perms *perms, const uint8_t invite[32]);
/* Counts the devices whose latest member record uses an invitation. *last_ms receives the latest
 * timestamp of any member record that uses it. */
uint64_t msy_guests_count(const struct msy_perms *perms, const uint8_t invite[32],
                          uint64_t *last_ms);

#endif
