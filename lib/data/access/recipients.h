/* SPDX-License-Identifier: Apache-2.0 */
/* Ranks the members of a space that has more of them than one envelope can address
 * (docs/internals/relay.md, "More than 256 members"). A rank never affects any rights. */
#ifndef MSY_ACCESS_RECIPIENTS_H
#define MSY_ACCESS_RECIPIENTS_H

#include "access/permissions_snapshot.h"
#include "secure/envelope.h"

/* Leaves places for the sender and for one more member. */
enum { MSY_RECIPIENTS_REQUIRED_MAX = MSY_ENVELOPE_RECIPIENTS_MAX - 2 };

struct msy_ranking {
    struct msy_store_txn *txn;
    uint32_t space;
    struct msy_perms *perms;     /* NULL for a version 1 space. */
    const uint8_t *preferred[2]; /* Devices that directly follow the required ones, or NULL. */
};

/* Sorts a list of keys by rank. The first *required are the administrators and the latest members
 * to join or be recalled, on which all nodes with the same changes agree. The others follow by
 * their latest change, which compaction may have discarded. Departed members come last. */
meshsync_status msy_recipients_rank(const struct msy_ranking *in, struct msy_buf *devices,
                                    size_t *required);
/* Gets a number that changes with every access record and recall of a version 2 space. */
meshsync_status msy_recipients_version(const struct msy_ranking *in, uint64_t *version);

/* Builds the path of the control record that recalls a device, or the common prefix for NULL. */
meshsync_bytes msy_recall_path(uint8_t path[MESHSYNC_PATH_BYTES_MAX], const uint8_t *device);
/* Gets the time of a device's last recall, or 0. */
meshsync_status msy_recall_time(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t space,
                                const uint8_t device[32], uint64_t *at_ms);
/* True if a device is not a member, and does not merely await its first admission. */
bool msy_recipient_is_former(const struct msy_perms *perms, const uint8_t device[32]);

#endif
