/* SPDX-License-Identifier: Apache-2.0 */
/* Blocking and asynchronous waits for versions and for acknowledgements from peers. */
#ifndef MSY_NODE_WAIT_REPLICATION_H
#define MSY_NODE_WAIT_REPLICATION_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include <meshsync/sync.h>
#include <meshsync/write.h>

#include "clock/version_vector.h"
#include "node/progress_monitor.h"

/* Interval in ms at which a read-only node polls for new changes. */
#define MSY_READER_POLL_MS 20

struct msy_work;

/* The asynchronous commits and waits that are waiting for peers or for a version. */
struct msy_waits {
    /* Only the network thread uses the fields `works`, `at_ms` and `version`. */
    struct msy_work *works; /* Owned. */
    uint64_t at_ms;         /* The earliest deadline of the items in `works`. */
    bool version;           /* True if an item is waiting for a version to arrive. The list must
                               then be checked after every commit. */

    _Atomic bool due; /* True if the waits must be checked again, because a peer confirmed more
                         changes or a wait was added. */

    pthread_mutex_t lock; /* Guards the members below. */
    bool open;            /* True while the network is running. Waits may be added only then. */
    uint32_t count;
    struct msy_work *added; /* Owned. New items that have not yet been moved to the `works` list. */
};

/* Which files the peers of a wait must keep. Clients send these numbers. */
enum msy_wait_files {
    MSY_WAIT_NO_FILES,
    MSY_WAIT_VERSION_FILES, /* Those of the version that this node has. */
    MSY_WAIT_COMMIT_FILES,  /* All that the change in `tips` references. */
    MSY_WAIT_WANTED_FILES   /* Those of the version that the peers want. Proves no copy. */
};

/* A wait condition. It is met when this node and k peers have each of the changes in `tips`, and
 * the `files`. */
struct msy_wait {
    const struct msy_tip *tips; /* Borrowed for the call. */
    uint32_t count;             /* Number of elements in `tips`, or 0 to wait for all changes that
                                   this node has now. */
    uint32_t k;
    /* The 32-byte id of the only device to wait for, or NULL for any peers. If an id is given, `k`
     * must be 1. The device may be this node. Borrowed for the call. */
    const uint8_t *peer;
    bool agreed; /* If true, a peer counts only if its digest has matched this node's digest since
                    the changes in `tips` arrived here. */
    enum msy_wait_files files;
    bool is_hasty; /* It must not outlast its deadline, even for an answer that is about to come. */
    uint64_t deadline_ms;
    uint64_t stall_ms; /* As in struct msy_deadline. */
};

/* Where the changes of a wait end in this node's log. */
struct msy_wait_position {
    uint64_t lsn;
    uint32_t copy;      /* As returned by msy_space_in(). */
    bool is_one_change; /* The wait names a single change, which is at `lsn`. */
};
/* The node must have the changes. */
meshsync_status msy_wait_locate(meshsync_node *node, uint32_t space, const struct msy_wait *wait,
                                struct msy_wait_position *position);
/* Makes a wait without changes wait for the current heads, which it then borrows from `heads`. */
meshsync_status msy_wait_default_to_heads(meshsync_space *space, struct msy_wait *wait,
                                          struct msy_vector *heads, meshsync_error *error);

/* Blocks until the wait condition holds. Checks the condition once even if the deadline has passed.
 * Returns E_TIMEOUT at the deadline, and E_CANCELLED if the node closes. Returns E_UNREACHABLE if
 * peers are needed and the node is not started. */
meshsync_status msy_wait_for(meshsync_space *space, const struct msy_wait *wait,
                             meshsync_error *error);
/* The asynchronous form of msy_wait_for(). If this function returns OK, callback is called exactly
 * once on the network thread. Returns E_BUSY if too many waits are pending. */
meshsync_status msy_wait_async(meshsync_space *space, const struct msy_wait *wait,
                               meshsync_commit_fn callback, void *user, meshsync_error *error);
/* Waits for the initial sync of a joined space. Fails with E_TIMEOUT, E_UNREACHABLE or
 * E_CANCELLED. */
meshsync_status msy_wait_synced(meshsync_space *space, uint64_t deadline_ms, meshsync_error *error);
/* Explains why this device is not admitted to the space, using msy_refusal_own(). */
meshsync_status msy_wait_refusal(meshsync_node *node, uint32_t space, meshsync_refusal *refusal);
/* Fails with E_STATE if this node has left the space, and so cannot know how the others stand. */
meshsync_status msy_wait_check_member(meshsync_space *space, meshsync_error *error);
/* If this device knows why it is not admitted, or has refused a peer of the space as too old, sets
 * error to E_TIMEOUT with that reason and returns true. */
bool msy_wait_explain(meshsync_node *node, uint32_t space, meshsync_error *error);
/* Blocks until the node makes progress. Returns OK, E_TIMEOUT or E_CANCELLED. A read-only node is
 * never signalled and must poll. For such a node, this function returns OK after a short sleep. */
meshsync_status msy_wait_progress(meshsync_node *node, enum msy_progress_kind kind,
                                  uint64_t version, uint64_t deadline_ms);

meshsync_status msy_waits_init(struct msy_waits *waits);
void msy_waits_fini(struct msy_waits *waits);
/* Enables msy_waits_add(). Call this before the network starts. */
void msy_waits_open(struct msy_waits *waits);
/* Adds a work item to the wait list, which takes ownership and delivers the item's result later.
 * The item is either a wait or a commit that is already durable locally. Returns false if the
 * network is not started or too many waits are pending. May be called from any thread. */
bool msy_waits_add(meshsync_node *node, struct msy_work *work);
/* Makes all waits for peers check their condition again. May be called from any thread. */
void msy_waits_wake(meshsync_node *node);
/* Completes the waits that are satisfied or have timed out. Returns the earliest deadline of the
 * remaining waits. Set `committed` if there was a commit since the last call. Runs on the network
 * thread. */
uint64_t msy_waits_run(meshsync_node *node, bool committed);
/* Cancels all waits and refuses new ones. Runs on the network thread, or on any thread if the
 * network is not running. */
void msy_waits_end(meshsync_node *node);
/* Fails with `failure` while the space lacks values that arrived redacted without an erasure. */
meshsync_status msy_wait_check_proven(meshsync_space *space, meshsync_status failure,
                                      meshsync_error *error);
/* True while the space awaits the data of a tag. Returns false if the store cannot be read. */
bool msy_wait_lacks_tag(meshsync_space *space);

#endif
