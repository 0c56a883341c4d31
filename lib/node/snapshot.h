/* SPDX-License-Identifier: Apache-2.0 */
/* Snapshots of a space, with their scans. A snapshot that is too old releases the store. */
#ifndef MSY_NODE_SNAPSHOT_H
#define MSY_NODE_SNAPSHOT_H

#include "node/common.h"
#include "node/exclusive.h"

struct meshsync_scan {
    struct meshsync_scan *next, **link; /* Of its snapshot. */
    meshsync_snapshot *snapshot;
    void *handle;   /* The handle that the application has. */
    bool open;      /* The scan's walk exists; false after the snapshot expired. */
    uint32_t steps; /* Counts steps, because only some of them read the clock. */
    struct msy_walk walk;
};

struct meshsync_snapshot {
    struct msy_owned owned; /* Used only if the snapshot does not belong to a transaction. */
    meshsync_space *space;  /* Lent. */
    void *handle;           /* The handle that the application has. */
    struct msy_exclusive exclusive;
    struct msy_exclusive *user; /* The snapshot's own, or that of its transaction. */
    bool of_txn;
    bool open; /* txn and view are valid. */
    uint64_t opened_ms;
    const meshsync_snapshot *joins; /* While it is made: whose state it shows; NULL: the current. */
    _Atomic uint32_t holds;         /* While there are any, it does not expire. */
    struct msy_store_txn *txn;
    struct msy_view view;
    bool past;                   /* It shows an earlier version: */
    struct msy_cut cut;          /* the state of these changes, owned, with the help of */
    struct msy_without *without; /* this, owned; NULL: expired. */
    struct meshsync_scan *scans; /* Owned. */
};

/* over: the writes of a transaction that the snapshot also shows; NULL: none. */
meshsync_status msy_snapshot_pin(meshsync_snapshot *snapshot, meshsync_space *space,
                                 struct msy_store_txn *over, meshsync_error *error);
/* Releases the store. The snapshot object stays, so that late calls get an error. */
void msy_snapshot_unpin(meshsync_snapshot *snapshot);
/* other: shows the same state, and may be NULL. */
meshsync_status msy_snapshot_new(meshsync_space *space, const meshsync_snapshot *other,
                                 meshsync_snapshot **snapshot, meshsync_error *error);
/* Makes a new snapshot show only the changes of a cut, which must be in its log. */
meshsync_status msy_snapshot_look_back(meshsync_snapshot *snapshot, const struct msy_cut *cut,
                                       meshsync_error *error);
void msy_snapshot_free(meshsync_snapshot *snapshot);
/* Releases the store and returns E_EXPIRED when the snapshot is too old. */
meshsync_status msy_snapshot_check(meshsync_snapshot *snapshot, meshsync_error *error);
/* Makes a snapshot show the current state. E_STATE: it is held, and there is a newer state. */
meshsync_status msy_snapshot_renew(meshsync_snapshot *snapshot, meshsync_error *error);
void msy_snapshot_hold(meshsync_snapshot *snapshot);
/* Any thread. Does nothing without a hold. */
void msy_snapshot_let_go(meshsync_snapshot *snapshot);
/* Adds an empty scan to the snapshot's list. The caller opens the scan's walk and then sets
 * open. */
meshsync_scan *msy_scan_new(meshsync_snapshot *snapshot);
void msy_scan_free(meshsync_scan *scan);
void msy_snapshot_free_scans(meshsync_snapshot *snapshot);

#endif
