/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which members depend on a device or on a ticket. Each answer comes from evaluating the permission
 * rules (access/rules.h) again without some records. None of it changes what is authorized: only a
 * revocation does that, which nodes of every release understand.
 */
#ifndef MSY_ACCESS_GUESTS_H
#define MSY_ACCESS_GUESTS_H

#include "access/permissions.h"

/* Sets of devices. All but MSY_GUESTS_LATE are relative to one device. */
enum msy_guests_set {
    /* Members that joined with the device's tickets or are members only through records that it
     * signed, and so on transitively. */
    MSY_GUESTS_DEPENDENT,
    /* Members only through a member record that is not among the causes of the withdrawal of its
     * unlimited ticket: their own record, or that of a device that brought them in. */
    MSY_GUESTS_LATE,
    MSY_GUESTS_LATE_OWN, /* The same, for the tickets that the device withdrew. */
    /* Devices that get all rights through the device's tickets once it has all rights itself. */
    MSY_GUESTS_EXPECTED,
    MSY_GUESTS_SETS
};

/* Computes a set and caches it in the judge. device: NULL for MSY_GUESTS_LATE. */
meshsync_status msy_guests_find(struct msy_judge *judge, struct msy_store_txn *txn, uint32_t space,
                                enum msy_guests_set set, const uint8_t *device);
/* Is a device in the set that msy_guests_find() computed last? */
bool msy_guests_has(const struct msy_judge *judge, enum msy_guests_set set,
                    const uint8_t device[32]);
/* The device of that set with the next id; after: NULL for the first. NULL: there is none. */
const uint8_t *msy_guests_next(const struct msy_judge *judge, enum msy_guests_set set,
                               const uint8_t *after);

/* The invitation with which a device joined last. The pointer is borrowed from the judge. */
struct msy_guests_ticket {
    const uint8_t *key;
    uint64_t expires_ms; /* Of an unlimited ticket that was not withdrawn; else 0. */
};
/* False: the device has no member record. */
bool msy_guests_ticket(const struct msy_judge *judge, const uint8_t device[32],
                       struct msy_guests_ticket *ticket);
/* May the maker of an invitation invite, both now and when it made it? If not, the invitation
 * admits nobody. A later grant does not apply to the changes that its author had already seen. */
bool msy_guests_authorized(const struct msy_judge *judge, const uint8_t invite[32]);
/* Counts the devices that joined last with an invitation. *last_ms: the latest timestamp of any
 * member record under it. */
uint64_t msy_guests_count(const struct msy_judge *judge, const uint8_t invite[32],
                          uint64_t *last_ms);

#endif
