/* SPDX-License-Identifier: Apache-2.0 */
/* Read snapshots of a space, and their scans. A snapshot that exceeds its maximum age releases its
 * store transaction. */
#ifndef MSY_NODE_SNAPSHOT_H
#define MSY_NODE_SNAPSHOT_H

#include "node/common.h"
#include "node/concurrent_use.h"

struct meshsync_scan {
    struct meshsync_scan *next, **link; /* Links in the snapshot's list of scans. */
    meshsync_snapshot *snapshot;
    void *handle;   /* The application's handle. */
    bool open;      /* True while the scanner in the `walk` field is open. Becomes false when the
                       snapshot expires. */
    uint32_t steps; /* Number of times that the scan has advanced. Used to check the snapshot's age
                       only occasionally. */
    struct msy_scanner walk;
};

struct meshsync_snapshot {
    struct msy_owned owned; /* Used only if the snapshot does not belong to a transaction. */
    meshsync_space *space;  /* Borrowed. */
    void *handle;           /* The application's handle. */
    struct msy_exclusive exclusive;
    /* The flag that detects concurrent use. Points to the `exclusive` field of this snapshot or, if
     * it belongs to a transaction, of the transaction. */
    struct msy_exclusive *user;
    bool of_txn;
    bool open; /* True if the `txn` and `view` fields are valid. */
    uint64_t opened_ms;
    /* An existing snapshot whose state the new snapshot will show, or NULL for the current state.
     * Used only during creation. */
    const meshsync_snapshot *shares;
    _Atomic uint32_t holds; /* Number of meshsync_snapshot_hold() calls in effect. While it is above
                               0, the snapshot does not expire. */
    struct msy_store_txn *txn;
    struct msy_view view;
    bool past;                 /* True if the snapshot shows an earlier version. */
    struct msy_cut cut;        /* Owned. If `past` is true, the set of changes that make up the
                                    earlier version. */
    struct msy_rewind *rewind; /* Owned. If `past` is true, the object that reconstructs the
                                    earlier state. NULL after the snapshot has expired. */
    uint32_t kept; /* The number of the replaced copy that it shows, or 0. Implies `past`. */
    struct meshsync_scan *scans; /* Owned. */
    /* Recorded when a snapshot of the current state expires, so that it can be resumed: the last
     * LSN that it showed (0 if unknown), and the time against which it checked TTLs. */
    uint64_t shown_lsn, shown_ms;
};

/* Makes a new snapshot show the copy that an installed snapshot has replaced. Returns E_NOT_FOUND
 * if none was kept. */
meshsync_status msy_snapshot_show_kept(meshsync_snapshot *snapshot, meshsync_error *error);
/* Begins the snapshot's read transaction and creates its handle. If `over` is not NULL, it holds a
 * transaction's uncommitted writes, and the snapshot shows these as well. */
meshsync_status msy_snapshot_pin(meshsync_snapshot *snapshot, meshsync_space *space,
                                 struct msy_store_txn *over, meshsync_error *error);
/* Releases the store transaction. The snapshot object remains, so that later calls get an error. */
void msy_snapshot_unpin(meshsync_snapshot *snapshot);
/* Creates a snapshot of the same state as other, or of the current state if other is NULL. */
meshsync_status msy_snapshot_new(meshsync_space *space, const meshsync_snapshot *other,
                                 meshsync_snapshot **snapshot, meshsync_error *error);
/* Makes a newly created snapshot show the earlier version given by `cut`. All changes of that
 * version must be in the log that the snapshot reads. */
meshsync_status msy_snapshot_rewind(meshsync_snapshot *snapshot, const struct msy_cut *cut,
                                    meshsync_error *error);
void msy_snapshot_free(meshsync_snapshot *snapshot);
/* If the snapshot is too old, releases its store transaction and returns E_EXPIRED. */
meshsync_status msy_snapshot_check(meshsync_snapshot *snapshot, meshsync_error *error);
/* Releases the pages of a snapshot, whatever its age. It can then be resumed. */
void msy_snapshot_expire(meshsync_snapshot *snapshot);
/* Moves a snapshot to the current state. Returns E_STATE if a newer state exists and
 * snapshot->holds is above 0. */
meshsync_status msy_snapshot_renew(meshsync_snapshot *snapshot, meshsync_error *error);
/* Reopens an expired snapshot at the state that it showed. On failure, it stays expired. */
meshsync_status msy_snapshot_resume(meshsync_snapshot *snapshot, meshsync_error *error);
void msy_snapshot_hold(meshsync_snapshot *snapshot);
/* Undoes one msy_snapshot_hold(), if any is in effect. May be called from any thread. */
void msy_snapshot_unhold(meshsync_snapshot *snapshot);
/* Adds an empty scan to the snapshot's list, or returns NULL if memory ran out. The caller opens
 * scan->walk and then sets scan->open. */
meshsync_scan *msy_scan_new(meshsync_snapshot *snapshot);
void msy_scan_free(meshsync_scan *scan);
void msy_snapshot_free_scans(meshsync_snapshot *snapshot);

#endif
