/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The node itself, and what its parts share. A node owns its allocator, identity and store, both
 * state machines with their threads, and all objects that the application has handles of. Any
 * thread may call these functions, unless a comment says otherwise.
 */
#ifndef MSY_NODE_COMMON_H
#define MSY_NODE_COMMON_H

#include <meshsync/merge.h>
#include <meshsync/node.h>

#include "base/error.h"
#include "base/log.h"
#include "log/log.h"
#include "net/net.h"
#include "node/handle.h"
#include "node/news.h"
#include "node/notice.h"
#include "node/simulation.h"
#include "node/spaces.h"
#include "node/wait.h"
#include "node/watch.h"
#include "node/writer.h"
#include "state/state.h"
#include "system/thread.h"

/* First member of each object that the application has a handle of. Closing the node frees these
 * objects. */
struct msy_owned {
    struct msy_owned *next, **link;
    _Atomic uint64_t
        pinned_ms; /* Monotonic time when the object began to pin a state of the store; 0: it pins
                      none. */
    void (*release)(struct msy_owned *owned);
};

struct msy_merge_entry {
    struct msy_merge_entry *next;
    meshsync_merge_fn fn;
    void *user;
    uint32_t version;
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
};

struct meshsync_node {
    void *handle; /* The handle that the application has. */
    struct msy_alloc alloc;
    struct msy_log log;
    struct msy_process_mark mark;
    meshsync_options options; /* path is owned. */
    size_t path_size;
    bool read_only;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    struct msy_entropy entropy;
    struct msy_identity *identity;
    struct msy_store *store;
    struct msy_remember *remember;           /* NULL: opened for reading, or simulated. */
    const struct msy_simulation *simulation; /* Lent; NULL: a real node. */
    struct msy_news news;
    struct msy_notices notices;
    struct msy_spaces spaces;
    struct msy_writer writer;
    struct msy_network *network; /* Owned. */
    struct msy_waits waits;
    struct msy_watches watches;
    pthread_t compactor; /* Forgets old changes (compact.h); joined while compacts is true. */
    _Atomic bool compacts;
    _Atomic bool may_compact; /* The node was started. */
    bool in_callback;         /* The network's thread runs a callback of the application. */
    _Atomic bool syncing;     /* A caller waits for a round of syncing. */
    _Atomic uint64_t rounds;  /* Number of rounds so far. */
    _Atomic uint64_t schema_generation; /* Raised when schemas or members may have changed. */
    _Atomic uint64_t snapshots_held;
    _Atomic uint32_t warned;                  /* A bit for each enum msy_warning that was logged. */
    _Atomic(struct msy_merge_entry *) merges; /* Grows only; freed when the node closes. */

    pthread_mutex_t lock; /* Guards the rest. */
    struct msy_owned *owned;
    struct meshsync_txn *txns_idle; /* List of objects for reuse, linked by next. */
    uint32_t txns_idle_count;
    bool closing;
    bool finishing; /* Both threads have ended. */
    bool close_async;
    meshsync_close_fn close_fn;
    void *close_user;
};

/* Monotonic time of the node. */
static inline uint64_t msy_node_mono_ms(const meshsync_node *node)
{
    return msy_clock_mono_of(node->simulation != NULL ? &node->simulation->clock : NULL);
}

static inline uint64_t msy_node_unix_ms(const meshsync_node *node)
{
    return msy_clock_unix_of(node->simulation != NULL ? &node->simulation->clock : NULL);
}

/* OK in the process that opened the node, else E_PROCESS_FORKED. */
meshsync_status msy_node_check(const meshsync_node *node, meshsync_error *error);
/* E_READ_ONLY. */
meshsync_status msy_node_may_write(const meshsync_node *node, meshsync_error *error);

/* Refuses a call that cannot work in a simulation. OK for other nodes. instead: what to use. */
meshsync_status msy_node_not_simulated(const meshsync_node *node, const char *instead,
                                       meshsync_error *error);

/* Adds advice to the words of E_DISK_FULL and E_STORE_FULL. Other errors stay unchanged. */
void msy_node_say_full(const meshsync_node *node, meshsync_status status, meshsync_error *error);

void msy_node_own(meshsync_node *node, struct msy_owned *owned);
void msy_node_disown(meshsync_node *node, struct msy_owned *owned);

meshsync_status msy_node_begin_read(meshsync_node *node, struct msy_store_txn **txn,
                                    meshsync_error *error);
void msy_node_end_read(struct msy_store_txn *txn);
/* Merge functions of the node, for msy_view_init(). */
struct msy_merge_port msy_node_merges(meshsync_node *node);
meshsync_status msy_node_add_merge(meshsync_node *node, const char *name, uint32_t version,
                                   meshsync_merge_fn fn, void *user, meshsync_error *error);
/* Sends a notice to the event queues. words may be NULL. */
void msy_node_notice(meshsync_node *node, meshsync_event_type type, uint32_t space,
                     const uint8_t *device, const char *words);
/* Makes the effects of a commit visible to callers. Call this before any of them gets an answer.
 * True: there are new changes or spaces. */
bool msy_node_show(meshsync_node *node, const struct msy_replica_effects *effects);
/* Reports that programs disagree on a collection. The notice to the queues names the collection,
 * the log does not. */
void msy_node_clash(meshsync_node *node, uint32_t space, const char *words);
/* Reports that a peer removed much of a guarded collection. */
void msy_node_guard(meshsync_node *node, const struct msy_replica_effect *effect);
/* Reports an alarm of the replica machine. E_TYPE means that programs disagree on a collection. */
void msy_node_alarm(meshsync_node *node, uint32_t space, const meshsync_error *error);

#endif
