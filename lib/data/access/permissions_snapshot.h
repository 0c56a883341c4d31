/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Permission snapshots of a version 2 space. A snapshot says what each device may do now, and what
 * the device was allowed to do at each of its changes. It is computed by applying the permission
 * rules (access/rules.h) to the control records in the log. A snapshot keeps no transaction
 * open. Only msy_perms_advance() changes it (access/permissions_append.h).
 */
#ifndef MSY_ACCESS_PERMISSIONS_SNAPSHOT_H
#define MSY_ACCESS_PERMISSIONS_SNAPSHOT_H

#include "access/membership.h"
#include "access/permissions_build.h"
#include "access/rules.h"

/* True if the space was created with version 1. */
bool msy_perms_upgraded(const struct msy_perms *perms);
/* True if policies may be changed by any member that has all permissions, not only by
 * administrators. */
bool msy_perms_lenient(const struct msy_perms *perms);
/* Returns the label that the space requires, or "". Every member has that label. */
const char *msy_perms_label(const struct msy_perms *perms);
/* Returns a device's current permissions. */
struct msy_rules_answer msy_perms_now(const struct msy_perms *perms, const uint8_t device[32]);
/* Gets a device's current permissions and the reason for them. access->why is MSY_ACCESS_STRANGER
 * if no effective record applies to the device. */
void msy_perms_why(struct msy_perms *perms, const uint8_t device[32], struct msy_access *access);
/* Returns the LSN of the grant that made the device a read key, or 0 if it is none. */
uint64_t msy_perms_read_key(const struct msy_perms *perms, const uint8_t device[32]);
/* Gets the name that this grant gives a read key. Leaves `name` unchanged for other devices. */
meshsync_status msy_perms_read_key_name(const struct msy_perms *perms, struct msy_store_txn *txn,
                                        uint32_t space, const uint8_t device[32],
                                        char name[MESHSYNC_NAME_BYTES_MAX + 1]);
/* True if the device has the same permissions at all of its changes. That is the case when no
 * access decision about the device exempts earlier changes. */
bool msy_perms_steady(const struct msy_perms *perms, const uint8_t device[32]);
/* True if the device has written an invitation or a decision. */
bool msy_perms_has_issued(const struct msy_perms *perms, const uint8_t device[32]);
/* Returns a device's permissions at one of its changes, identified by chain and seq. */
struct msy_rules_answer msy_perms_at(struct msy_perms *perms, const uint8_t device[32],
                                     const struct msy_actor *chain, uint64_t seq);
/* Returns the sequence number of the nearest cutoff before change `seq` of a chain, or 0 if there
 * is none. A cutoff is the last change that an access decision exempts, so the device's permissions
 * can differ after it. */
uint64_t msy_perms_cutoff(const struct msy_perms *perms, const uint8_t device[32],
                          const struct msy_actor *chain, uint64_t seq);
/* True if both snapshots give the same permissions for every change of a device. */
bool msy_perms_same(const struct msy_perms *a, const struct msy_perms *b, const uint8_t device[32]);
/* Returns the device at an index, or NULL past the end. The snapshot lists every device that the
 * records mention, in ascending order. */
const uint8_t *msy_perms_device(const struct msy_perms *perms, uint32_t index);
/* Returns the next device from *index on that has joined but is not a member, or has joined more
 * than once. Advances *index past it. Returns NULL at the end. */
const uint8_t *msy_perms_next_applicant(const struct msy_perms *perms, uint32_t *index);
/* True if an invitation would admit the device at the time at_ms. */
bool msy_perms_admits(const struct msy_perms *perms, const uint8_t device[32],
                      const uint8_t invite[32], uint64_t at_ms);
/* Counts the devices that access decisions list as having joined with the given invitation. */
uint64_t msy_perms_used(const struct msy_perms *perms, const uint8_t invite[32]);

/* Summarizes the member records of a device. */
struct msy_guests_joins {
    uint32_t count;
    uint32_t actions; /* The rights of the latest ticket, or 0 if they are unknown. */
    bool refused;     /* True if the device replaced each earlier ticket before it was admitted. */
};
struct msy_guests_joins msy_guests_joins(const struct msy_perms *perms, const uint8_t device[32]);
/* Returns the most rights that a device may use. The permission rules of all releases add
 * up the tickets of a device until an administrator decides. Until then, this limit keeps a device
 * that joined again to its latest ticket. It never affects which changes are authorized. */
uint32_t msy_guests_limit(struct msy_perms *perms, const uint8_t device[32]);

struct msy_perms_overuse {
    const uint8_t *admitter; /* The member that admitted the device; borrowed from the snapshot. */
    uint64_t uses, used;     /* The invitation's use limit, and its actual number of uses. */
};
/* True if a device joined with an invitation that has exceeded its use limit. Returns false once an
 * administrator has made another decision about the device. */
bool msy_perms_overuse(const struct msy_perms *perms, const uint8_t device[32],
                       struct msy_perms_overuse *over);

#endif
