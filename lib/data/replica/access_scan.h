/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the changes that have gained or lost authorization, for replica/access_update.h. */
#ifndef MSY_REPLICA_ACCESS_SCAN_H
#define MSY_REPLICA_ACCESS_SCAN_H

#include "replica/rebuild_leaves.h"

/* State for re-evaluating one space. */
struct msy_access_scan {
    struct msy_replica *replica;
    struct msy_space_state *space;
    struct msy_perms *before; /* The previous permission snapshot, or NULL. The stored exclusion
                                 marks agree with it. */
    struct msy_perms *after;
    uint8_t (*devices)[32]; /* Sorted devices whose permissions have changed. Owned. */
    uint32_t devices_count, devices_cap;
    struct msy_exclusion *marks; /* Owned. */
    uint32_t marks_count, marks_cap;
    bool joining;    /* True if this device has not been admitted yet. */
    bool unreadable; /* True if a change could not be read. */
    bool lost;       /* True if a change lost its authorization after it was compacted. */
    bool overtaken;  /* True if a change stays authorized only because it is sealed. */
    bool repeated;   /* True if an earlier scan has raised the alarms about sealed changes. */
    /* The scan returns E_BUSY once it has used this up, and can then be resumed while the space is
     * unchanged. Each change costs its size if it must be parsed, and a little in any case. */
    int64_t budget_bytes;
    struct msy_vector vector; /* Empty until the scan of existing changes has begun. */
    uint32_t vector_next;
    struct msy_tip tip; /* The end of the range of changes being evaluated; seq is 0 if none. */
    uint64_t seq_next;  /* The next change of that range, or 0 at its start. */
    bool old_done;
    uint32_t new_next; /* Index into space->unevaluated. */
};

/* Prepares a scan with an unlimited budget. */
void msy_access_scan_init(struct msy_access_scan *scan, struct msy_replica *replica,
                          struct msy_space_state *space);
void msy_access_scan_fini(struct msy_access_scan *scan);
/* Raises an alarm, and returns its error structure, which the caller fills in. Returns NULL if out
 * of memory. */
meshsync_error *msy_access_scan_alarm(const struct msy_access_scan *scan);
/* Adds an element to scan->marks. */
meshsync_status msy_access_scan_mark(struct msy_access_scan *scan, uint64_t lsn, bool authorized);
/* Identifies the change at `lsn`, and sets *sealed if a held snapshot seals it. */
meshsync_status msy_access_scan_is_sealed(const struct msy_access_scan *scan, uint64_t lsn,
                                          struct msy_tip *tip, bool *sealed);
/* Adds a device to scan->devices, unless it is listed. */
meshsync_status msy_access_scan_add_device(struct msy_access_scan *scan, const uint8_t device[32]);
/* Raises the alarm for a device whose changes stay in effect although its rights do not allow
 * them. */
meshsync_status msy_access_scan_alarm_overtaken(const struct msy_access_scan *scan,
                                                const uint8_t device[32]);
/* Evaluates the changes of the devices whose permissions have changed. */
meshsync_status msy_access_scan_old(struct msy_access_scan *scan);
/* Evaluates the new changes whose authors were not known to have full permissions. */
meshsync_status msy_access_scan_new(struct msy_access_scan *scan);

#endif
