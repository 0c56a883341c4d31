/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Defines the node object and the helpers that its parts share. A node owns its allocator, identity
 * and store, and the replica and mesh state machines with their threads. It also owns every object
 * for which the application holds a handle. Any thread may call these functions unless a comment
 * says otherwise.
 */
#ifndef MSY_NODE_COMMON_H
#define MSY_NODE_COMMON_H

#include <meshsync/merge.h>
#include <meshsync/node.h>

#include "base/error.h"
#include "base/logging.h"
#include "log/log.h"
#include "net/net.h"
#include "node/erasure_scrub.h"
#include "node/handle_table.h"
#include "node/health.h"
#include "node/notifications.h"
#include "node/progress_monitor.h"
#include "node/simulation.h"
#include "node/space_table.h"
#include "node/wait_replication.h"
#include "node/watch.h"
#include "node/writer_group_commit.h"
#include "state/state.h"
#include "system/thread.h"

/* Embedded in every object for which the application holds a handle. Closing the node frees these
 * objects. */
struct msy_owned {
    struct msy_owned *next, **link;
    _Atomic uint64_t
        pinned_ms; /* Monotonic time at which the object began its current read transaction, or 0 if
                      it has none. */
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
    void *handle; /* The application's handle for this node. */
    struct msy_alloc alloc;
    struct msy_log log;
    struct msy_process_mark mark;
    meshsync_options options; /* The node owns options.path. */
    size_t path_size;
    bool read_only;     /* True if the store is read-only. A client can still commit. */
    bool is_read_key;   /* True for the temporary node of a read key. */
    int folder_fd;      /* The node's folder, or -1 if it is simulated. */
    uint64_t opened_ms; /* Monotonic time. */
    struct msy_opening *_Atomic opening; /* Owned by node/private_state.c, or NULL. */
    struct msy_client *client;           /* Owned. NULL unless the mode is MESHSYNC_MODE_CLIENT. */
    pthread_t poller; /* A client's thread for callbacks. Valid if `polls` is true. */
    _Atomic bool polls;
    _Atomic(pthread_t) poller_self;    /* The same thread, as recorded by itself, or 0. */
    _Atomic(struct msy_share *) share; /* Owned. NULL unless the node serves clients. */
    _Atomic int32_t shares;            /* 1 if the folder is shared, 2 if with containers too. */
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    struct msy_entropy entropy;
    struct msy_identity *identity;
    struct msy_keyring *keyring; /* Owned. NULL if simulated, or read-only and not encrypted. */
    const uint8_t *store_key;    /* Points into the keyring. */
    struct msy_store *store;
    struct msy_addrfile *remember;           /* The network addresses saved in the node's folder, or
                                                NULL for a read-only or simulated node. */
    const struct msy_simulation *simulation; /* Borrowed. NULL for a real node. */
    struct msy_progress progress;
    struct msy_notices notices;
    struct msy_spaces spaces;
    struct msy_writer writer;
    struct msy_node_health health;
    struct msy_node_scrub scrub;
    struct msy_network *network; /* Owned. */
    struct msy_files *files;     /* Owned by lib/contents/files. See node/files_hooks.h. */
    struct msy_folders *folders; /* Owned by lib/directories/folder, or NULL. */
    struct msy_sharer *sharer;   /* Owned by lib/directories/sharer, or NULL. */
    struct msy_couriers
        *couriers; /* Owned by lib/routes/courier, or NULL. See node/courier_hooks.h. */
    struct msy_storages
        *storages; /* Owned by lib/routes/storage, or NULL. See node/storage_hooks.h. */
    struct msy_sampler *sampler; /* Owned. See node/sampler.h. */
    _Atomic(struct msy_relay *)
        relay; /* Owned by lib/routes/relay. NULL unless it hosts mailboxes. */
    struct msy_waits waits;
    struct msy_watches watches;
    pthread_t compactor; /* The background compaction thread. It must be joined if `compacts` is
                            true. */
    _Atomic bool compacts;
    uint64_t compact_first_ms; /* How long that thread waits before its first round. */
    _Atomic bool may_compact;  /* True once the node has been started. The compaction thread may run
                                 only then. */
    bool in_callback;          /* True while the network thread is running an application
                                 callback. */
    _Atomic int syncing;       /* enum msy_round_owner. */
    _Atomic uint64_t rounds;   /* Number of sync rounds requested so far. */
    _Atomic uint64_t schema_generation; /* Incremented when schemas or members may have changed. */
    _Atomic uint64_t snapshots_held;
    _Atomic uint32_t warned;                  /* Bit mask of the warnings (enum msy_warning) that
                                                 have already been logged. */
    _Atomic(struct msy_merge_entry *) merges; /* The registered merge functions. Entries are never
                                                 removed until the node closes. */
    _Atomic(struct msy_rules_port *) rules;   /* Owned. The registered validator, or the next. */
    struct msy_rules_port *default_rules;     /* Owned. See node/rules_port.h. */

    pthread_mutex_t lock; /* Guards the members below. */
    struct msy_owned *owned;
    struct msy_change_indexes change_indexes; /* Takes the lock itself. */
    struct meshsync_txn *txns_idle; /* Pool of transaction objects, linked by idle_next. */
    uint32_t txns_idle_count;
    bool closing;
    bool finishing; /* True while the node is being freed, after its writer and network threads have
                       ended. */
    bool close_async;
    meshsync_close_fn close_fn;
    void *close_user;
};

/* Returns the node's monotonic time, which is virtual in a simulation. */
static inline uint64_t msy_node_mono_ms(const meshsync_node *node)
{
    return msy_clock_mono_of(node->simulation != NULL ? &node->simulation->clock : NULL);
}

static inline uint64_t msy_node_unix_ms(const meshsync_node *node)
{
    return msy_clock_unix_of(node->simulation != NULL ? &node->simulation->clock : NULL);
}

/* Returns the 32-byte key of an encrypted node, or NULL. Derive a key from it for each purpose. */
static inline const uint8_t *msy_node_store_key(const meshsync_node *node)
{
    return node->store_key;
}

/* Returns E_FORKED unless this is the process that opened the node. */
meshsync_status msy_node_check(const meshsync_node *node, meshsync_error *error);
/* Returns E_IO if the folder may now belong to another store, so that no file may be written. */
meshsync_status msy_node_check_folder(const meshsync_node *node, meshsync_error *error);
/* Returns E_READ_ONLY for a read-only node that is not a client. */
meshsync_status msy_node_may_write(const meshsync_node *node, meshsync_error *error);
/* Returns E_READ_ONLY for a client, naming the owner. `what` is a verb phrase. */
meshsync_status msy_node_not_client(const meshsync_node *node, const char *what,
                                    meshsync_error *error);
/* Gets the name of a process's program, or "" if it is unknown. */
void msy_node_program(int32_t pid, char program[MESHSYNC_PROGRAM_BYTES_MAX]);
/* Describes the owner of a read-only node's folder, as in "process 7 (meshnode)". Returns false if
 * there is none. */
enum { MSY_OWNER_TEXT_BYTES = 48 };
bool msy_node_name_owner(const meshsync_node *node, char text[MSY_OWNER_TEXT_BYTES]);

/* Returns E_UNSUPPORTED for a simulated node, and OK otherwise. The error message recommends the
 * function named in `instead`. */
meshsync_status msy_node_not_simulated(const meshsync_node *node, const char *instead,
                                       meshsync_error *error);

/* Writes a message with a remedy for E_DISK_FULL and E_STORE_FULL. Leaves other errors
 * unchanged. */
void msy_node_explain_full(const meshsync_node *node, meshsync_status status,
                           meshsync_error *error);

void msy_node_own(meshsync_node *node, struct msy_owned *owned);
void msy_node_disown(meshsync_node *node, struct msy_owned *owned);

meshsync_status msy_node_begin_read(meshsync_node *node, struct msy_store_txn **txn,
                                    meshsync_error *error);
/* The same for a read that may take long. See msy_store_allow_interrupt(). */
meshsync_status msy_node_begin_long_read(meshsync_node *node, struct msy_store_txn **txn,
                                         meshsync_error *error);
void msy_node_end_read(struct msy_store_txn *txn);
/* Sets the error message for a failed lookup of the named collection, and returns status. */
meshsync_status msy_node_collection_failed(meshsync_status status, const char *name,
                                           meshsync_error *error);
/* Returns the node's merge functions, for msy_view_init(). */
struct msy_merge_port msy_node_merges(meshsync_node *node);
meshsync_status msy_node_add_merge(meshsync_node *node, const char *name, uint32_t version,
                                   meshsync_merge_fn fn, void *user, meshsync_error *error);
/* Sends a notification to the event queues. device and message may be NULL. */
void msy_node_notice(meshsync_node *node, meshsync_event_type type, uint32_t space,
                     const uint8_t *device, const char *message);
/* Makes the effects of a commit visible to the application. Call this before returning a result to
 * any caller that committed. Returns true if there are new changes or spaces. */
bool msy_node_publish(meshsync_node *node, const struct msy_replica_effects *effects);
/* Reports that two programs declared the same collection with different types or views. The
 * collection's name appears in the notification but not in the log message, because log messages
 * must not contain user data. */
void msy_node_report_clash(meshsync_node *node, uint32_t space, const char *message);
/* Reports that a peer deleted enough values to trigger a collection's delete guard. */
void msy_node_report_guard(meshsync_node *node, const struct msy_replica_effect *effect);
/* Gets the Unix time of the node's newest stored timestamp. Leaves *ms if there is none. */
meshsync_status msy_node_committed_ms(meshsync_node *node, uint64_t *ms, meshsync_error *error);
/* Reports an alarm from the replica state machine. An alarm with the status E_TYPE goes to
 * msy_node_report_clash(). */
void msy_node_alarm(meshsync_node *node, uint32_t space, const meshsync_error *error);
/* Returns the id of the space for a log message, or NULL. Does not read the store. */
const uint8_t *msy_node_space_id(meshsync_node *node, uint32_t number);

#endif
