/* SPDX-License-Identifier: Apache-2.0 */
/* The internals of the simulator. Each node consists of an in-memory store and the two real state
 * machines: the replica (writes) and the mesh (networking). The nodes are linked by simulated
 * connections and driven by one queue of future events. */
#ifndef MSY_SIM_CLUSTER_H
#define MSY_SIM_CLUSTER_H

#include <meshsync/sim.h>

#include "base/logging.h"
#include "mesh/mesh.h"
#include "node/node.h"
#include "replica/replica.h"
#include "secure/crypto.h"
#include "sim/event_queue.h"
#include "state/state.h"

/* Default tolerance for clock skew, in milliseconds. A change whose timestamp is further in the
 * future is held back. */
#define MSY_HLC_AHEAD_MS_MAX 60000

enum {
    MSY_SIM_DIALS_MAX = 64,             /* Maximum number of addresses that one node dials. */
    MSY_SIM_BATCH_MAX = 32,             /* Maximum number of events in one commit. */
    MSY_SIM_PACKET_BYTES_MAX = 16384,   /* Maximum size of one packet. */
    MSY_SIM_WORK_MAX = 100000,          /* Maximum number of work items per writer. */
    MSY_SIM_CONNECTIONS_MIN = 8192,     /* Minimum number of connection slots. */
    MSY_SIM_CONNECTIONS_NODE = 32,      /* Connection slots per node in a large mesh. */
    MSY_SIM_PORT = 4000,                /* All nodes listen on this port. */
    MSY_SIM_BEACON_BYTES_MAX = 1024,    /* Maximum size of a beacon datagram. */
    MSY_SIM_CONNECT_MS_MAX = 3000,      /* Timeout of an unanswered connection attempt. */
    MSY_SIM_FLOW_BYTES_MAX = 256 << 20, /* Maximum bytes in flight in one direction. */
    MSY_SIM_TRACE_BYTES = 65536         /* Bytes buffered before they are hashed into the trace. */
};

/* A work item that waits for a node's writer. */
struct msy_sim_work {
    struct msy_sim_work *next;
    struct msy_replica_event event; /* Points to `bytes` and `request` below. */
    struct msy_buf bytes;
    struct msy_request request;
    struct msy_ticket *ticket; /* Borrowed. */
    meshsync_sim_commit_fn callback;
    void *user;
    uint64_t submit; /* For received changes, the id under which the mesh state machine submitted
                        them. */
    struct msy_work
        *app_work; /* The application's work item, owned. NULL if there is none or it has
                      completed. */
};

/* Callbacks through which a test observes the nodes. Each may be NULL. */
struct msy_sim_hooks {
    /* Called after a batch is committed, with the range of log sequence numbers written. Both
     * numbers are 0 if the batch added no change. */
    void (*committed)(void *user, uint32_t node, uint64_t lsn_first, uint64_t lsn_last);
    void (*alarm)(void *user, uint32_t node, const char *message);
    /* Called when a node passes changes from the node `from` to its writer. */
    void (*received)(void *user, uint32_t node, uint32_t from, meshsync_bytes changes);
    void *user;
};

/* A step of background work processes this many rows or changes. The number is small, so that other
 * events and faults fall between the steps of one job. */
enum { MSY_SIM_WORK_ROWS = 32 };

/* The state of a node's background work (replica/background.h). */
struct msy_sim_background {
    struct msy_replica_limiter limiter; /* Must be the first member. */
    uint32_t rows;                      /* Rows that the current step has processed. */
    uint32_t queued_in;                 /* 1 + the incarnation that has a step queued, or 0. */
    meshsync_status failed;             /* The result of the last step. */
};

/* A node's content stores, by space id. They survive crashes. */
struct msy_sim_disks {
    uint32_t count;
    uint8_t spaces[MESHSYNC_SIM_SPACES_MAX][MESHSYNC_SPACE_ID_BYTES];
    struct msy_cstore_disk *items[MESHSYNC_SIM_SPACES_MAX];
};

struct msy_sim_content {
    struct msy_sim_disks disks, backup;
    struct msy_buf queue; /* Events for the mesh or the worker, each followed by its bytes. */
    struct msy_content_link budget; /* The latest, for a worker that starts later. */
    uint64_t due_ms, token;         /* Of the scheduled step. */
    bool is_active;                 /* The node or a peer has contents. */
    bool has_stepped;               /* With the current node handle. */
    bool was_closed; /* The application has closed the handle while the mesh went on. */
};

struct msy_sim_node {
    struct meshsync_sim *sim;
    uint32_t index;
    uint32_t incarnation; /* Incarnation number, incremented at each start and each stop. */
    bool up;              /* True if the process is running. */
    bool powered;         /* True if the machine is on. It then resets connections even if the
                             process is down. */
    bool clock_held;      /* True if randomized tests must not change this node's clock. */
    uint8_t seed[MSY_SIGN_SEED_BYTES];
    struct msy_identity *identity; /* Owned. */
    struct msy_store *store;       /* Owned. It survives crashes. */
    struct msy_store *backup;      /* Owned. */
    uint8_t backup_seed[MSY_SIGN_SEED_BYTES];
    struct msy_replica *replica;
    struct msy_mesh *mesh;
    struct msy_perms_cache
        perms_cache;               /* Cache of permission snapshots for the mesh state machine. */
    struct msy_alloc perms_memory; /* Its allocator, to which no memory limit applies. */
    struct msy_prng prng;          /* Source of the node's entropy. */
    struct msy_log log;
    struct msy_alloc memory; /* Allocator of the replica and mesh state machines. The store uses the
                                simulation's allocator instead, because it represents a disk. */
    int64_t clock_offset_ms; /* Wall clock offset as of drift_since_us. */
    int32_t drift_ppm;
    uint64_t drift_since_us;
    uint32_t spaces[MESHSYNC_SIM_SPACES_MAX]; /* This node's number for each space, or 0 if it has
                                                 not joined. */
    uint32_t space;                           /* This node's number for the currently selected
                                                 space. */
    bool retired;
    bool on_lan;                              /* True if local network discovery is enabled. */
    uint8_t beacon[MSY_SIM_BEACON_BYTES_MAX]; /* The node's last beacon. */
    size_t beacon_len;
    bool oom_pending;       /* True if the node ran out of memory and is about to restart. */
    uint64_t oom_at_us;     /* When the node last ran out of memory, or 0 for never. */
    uint64_t oom_wait_us;   /* The delay before the node restarts after running out of memory. */
    uint64_t commit_us_max; /* Maximum commit time, or 0 for the simulation's default. */
    uint64_t metered;       /* enum meshsync_metered. */
    uint64_t rounds;
    bool samples; /* These three are set by meshsync_sim_sample(). */
    uint64_t syncs_per_day, sync_bytes;
    struct msy_buf outlook; /* The sampler's file. It survives crashes. */
    meshsync_sim_protocol protocol;
    uint64_t sent_us_last; /* Latest send time of any packet that has arrived here. */
    struct msy_sim_work *work_first, *work_last;
    uint32_t work_count;
    uint64_t id_next;
    struct msy_sim_background background;
    struct msy_sim_content content;
    bool writer_due;
    uint64_t writer_token;                              /* Identifies the writer's latest scheduled
                                                        event. Older events are ignored. */
    struct msy_replica_event events[MSY_SIM_BATCH_MAX]; /* Scratch; too large for a stack frame. */
    struct msy_sim_work *syncing[MSY_SIM_BATCH_MAX];    /* Owned. The batch that is waiting for the
                                                        disk sync. */
    uint32_t syncing_count;                             /* 0 if no disk sync is in progress. */
    meshsync_status syncing_status; /* The result that the disk sync will have. */
    uint64_t timer_at_ms;           /* Time of the queued timer event, or UINT64_MAX for none. */
    uint64_t timer_token;
    bool crash_armed;
    meshsync_sim_crash_kind crash_kind;
    uint32_t dials[MSY_SIM_DIALS_MAX];
    uint32_t dials_count;
    uint32_t link_next; /* Next link id for an accepted connection, always even. */
    uint32_t *slots;    /* Owned. The slots of the connections that have an endpoint here. */
    uint32_t slots_count, slots_cap;
    uint64_t alarms;
    struct msy_replica_effects replica_effects;
    struct msy_mesh_effects mesh_effects;
    meshsync_node *app; /* The application's handle for this node (owned), or NULL. */
    bool app_ended;     /* True if the process has exited. The `app` handle is then freed once no
                           call is using it. */
    uint32_t app_calls; /* Number of application calls in progress. */
    struct msy_simulation simulation; /* The callbacks through which the `app` handle uses this
                                         node. */
};

/* One packet in flight. Each direction of a connection (a flow) delivers its packets in order. */
struct msy_sim_packet {
    uint64_t sent_us, due_us;
    uint32_t len;
    bool last; /* True if the sender closed the connection after this packet. */
};
struct msy_sim_flow {
    struct msy_buf bytes;
    struct msy_sim_packet *packets;
    uint32_t first, count, cap;
    uint64_t free_at_us; /* The link is busy transmitting until this time. */
    uint64_t due_us;     /* Arrival time of the last packet. */
    uint64_t delivered_bytes;
    bool scheduled;
};

enum msy_sim_end_state {
    MSY_SIM_END_NONE = 0, /* Not connected yet. */
    MSY_SIM_END_UP = 1,
    MSY_SIM_END_GONE = 2 /* Closed or crashed. Incoming packets get a reset. */
};

struct msy_sim_end {
    uint32_t node;
    uint32_t incarnation;
    uint32_t link;
    enum msy_sim_end_state state;
};

struct msy_sim_connection {
    uint64_t id; /* 0 marks a free slot. */
    uint64_t dialled_us;
    uint32_t active_at;
    bool half_open;               /* True if the connection is half-open, so sent data is lost. */
    struct msy_sim_end ends[2];   /* ends[0] is the dialling endpoint, and ends[1] the accepting
                                     one. */
    struct msy_sim_flow flows[2]; /* flows[i] carries the data that ends[i] sends. */
};

struct msy_sim_path {
    uint64_t latency_us_min, latency_us_max, bytes_per_s, tail_permille, tail_us_max;
    uint64_t drop_after_ms, drop_after_bytes;
    uint64_t delivered_bytes; /* Total of all connections. */
    bool cut;
    uint32_t corrupt; /* Number of packets still to be corrupted. */
};

/* The open read transaction. The results of a read point into this transaction's data, and are
 * valid until the next call. */
struct msy_sim_reader {
    struct msy_store_txn *txn;
    struct msy_view view;
};

struct meshsync_sim {
    struct msy_alloc alloc;
    meshsync_sim_options options;
    struct msy_prng prng;  /* For the simulator's own random choices. */
    struct msy_prng draws; /* For meshsync_sim_draw(). */
    struct msy_sim_queue queue;
    uint64_t now_us;
    struct msy_sim_node *nodes[MESHSYNC_SIM_NODES_MAX];
    uint32_t nodes_count;
    struct msy_sim_path *paths[MESHSYNC_SIM_NODES_MAX]; /* Owned. paths[a][b] is the link from a to
                                                           b. */
    struct msy_sim_connection *connections;             /* Owned array of connections_cap slots. */
    uint32_t connections_cap;
    uint32_t *active; /* Indexes of the slots in use. Their order is deterministic. */
    uint32_t active_count;
    uint64_t connection_next;
    struct msy_sig_cache *verified; /* Owned signature cache, shared so that each signature is
                                       verified only once. */
    struct msy_ticket tickets[MESHSYNC_SIM_SPACES_MAX];
    bool has_space[MESHSYNC_SIM_SPACES_MAX];
    uint32_t agreed_count; /* Nodes between node 0 and the node whose digest last differed. */
    uint32_t selected;     /* Index of the selected space. */
    /* The version and the immutable settings of the next space to be created. Tests set these two
     * members; see struct msy_replica_event. */
    int32_t space_version;
    struct msy_terms space_terms;
    struct msy_sim_reader reader;
    bool reading;
    uint8_t trace[MSY_HASH_BYTES];
    struct msy_buf trace_bytes;
    meshsync_sim_stats stats;
    struct msy_sim_hooks hooks;
    meshsync_status failed;
    char failed_message[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];
};

/*
 * The functions below are grouped by file. The files are layered: each calls only the files listed
 * before it.
 *
 * common.c: helpers that all other files use.
 */
void msy_sim_trace_add(struct meshsync_sim *sim, uint32_t what, uint32_t node, const void *data,
                       size_t len);
uint64_t msy_sim_between(struct meshsync_sim *sim, uint64_t min, uint64_t max);
void msy_sim_schedule(struct meshsync_sim *sim, struct msy_sim_event *event, uint64_t delay_us);
/* Marks the simulation as failed. */
void msy_sim_fail(struct meshsync_sim *sim, meshsync_status status, const char *message);
struct msy_sim_node *msy_sim_node(const struct meshsync_sim *sim, uint32_t node);
void msy_sim_address(uint32_t node, uint32_t port, char *text, size_t text_len);
uint64_t msy_sim_node_unix_ms(const struct msy_sim_node *node);

/* content_ports.c. The functions with a `user` are ports of struct msy_simulation. */
void msy_sim_disks_free(struct msy_sim_disks *disks);
meshsync_status msy_sim_disks_copy(struct msy_sim_disks *to, const struct msy_sim_disks *from,
                                   bool with_files);
void msy_sim_disks_freeze(const struct msy_sim_disks *disks, bool is_frozen);
struct msy_cstore_disk *msy_sim_content_disk(void *user, const uint8_t *space_id, bool create);
meshsync_status msy_sim_content_post(void *user, const struct msy_content_link *link);
void msy_sim_content_wake(void *user);
void msy_sim_content_wake_at(struct msy_sim_node *node, uint64_t at_ms);
/* Called when the mesh has started. */
void msy_sim_content_start(struct msy_sim_node *node);

/* read.c */
void msy_sim_read_end(struct meshsync_sim *sim);

/* app_events.c: results and events for the application's node handle. */
/* Frees the application's node handle if the simulated process has exited and no call is in
 * progress. */
void msy_sim_app_finish(struct msy_sim_node *node);
/* Delivers the result of the application's work item, and releases that item. */
void msy_sim_app_complete(struct msy_sim_node *node, struct msy_sim_work *work,
                          const struct msy_replica_effect *effect);
/* Closes the application's node handle. Called when the simulated process exits. */
void msy_sim_app_end(struct msy_sim_node *node);
/* Connects the application's node handle to the current mesh state machine, which may be NULL. */
void msy_sim_app_attach_mesh(struct msy_sim_node *node);
/* Call this every second for a node that takes samples. */
void msy_sim_sampling_step(struct msy_sim_node *node);
/* These functions report events to the application: a commit, an alarm, an event of the write
 * guard, or a network event. */
void msy_sim_app_committed(struct msy_sim_node *node);
void msy_sim_app_alarm(struct msy_sim_node *node, const struct msy_replica_effect *effect);
void msy_sim_app_guard(struct msy_sim_node *node, const struct msy_replica_effect *effect);
void msy_sim_app_notice(struct msy_sim_node *node, const struct msy_mesh_effect *effect);

/* writer_queue.c: the queue of work items for a node's writer. */
struct msy_sim_work *msy_sim_work_new(struct msy_sim_node *node);
void msy_sim_work_free(struct msy_sim_node *node, struct msy_sim_work *work);
/* Queues a work item and takes ownership of it. */
void msy_sim_work_push(struct msy_sim_node *node, struct msy_sim_work *work);
/* Removes and returns the first work item. The queue must not be empty. */
struct msy_sim_work *msy_sim_work_take(struct msy_sim_node *node);
void msy_sim_work_complete(struct msy_sim_node *node, struct msy_sim_work *work,
                           meshsync_status status, const struct msy_tip *tip);
/* Completes all pending work items with E_CANCELLED. */
void msy_sim_work_cancel(struct msy_sim_node *node);
/* msy_sim_work_schedule() schedules the writer if work is waiting. msy_sim_work_sync() schedules
 * the writer for the end of a disk sync. */
void msy_sim_work_schedule(struct msy_sim_node *node);
void msy_sim_work_sync(struct msy_sim_node *node);

/* net.c: connections and sending. */
meshsync_status msy_sim_net_init(struct meshsync_sim *sim);
void msy_sim_net_fini(struct meshsync_sim *sim);
/* Sends a beacon to all nodes that have local network discovery enabled. */
void msy_sim_net_beacon(struct msy_sim_node *node, meshsync_bytes bytes);
void msy_sim_net_dial(struct msy_sim_node *node, uint32_t link, const char *text);
void msy_sim_net_send(struct msy_sim_node *node, uint32_t link, meshsync_bytes bytes);
void msy_sim_net_close(struct msy_sim_node *node, uint32_t link);
/* Closes all connection endpoints of a node. If reset is true, its peers receive a reset. */
void msy_sim_net_drop_node(struct msy_sim_node *node, bool reset);
/* Resumes the delivery of data from one node to another after a partition. */
void msy_sim_net_resume(struct meshsync_sim *sim, uint32_t from, uint32_t to);
/* Breaks all connections between two nodes, and returns their number. If reset is false, neither
 * node notices. */
uint32_t msy_sim_net_break(struct meshsync_sim *sim, uint32_t a, uint32_t b, bool reset);
/* Returns the node at the other end of a link, or the node itself if the link is closed. */
uint32_t msy_sim_net_peer(struct msy_sim_node *node, uint32_t link);
/* Returns the connection with this id, or NULL if it no longer exists. */
struct msy_sim_connection *msy_sim_net_find(struct meshsync_sim *sim, uint64_t id);
/* Returns the link from endpoint `side` of a connection to the other endpoint. */
struct msy_sim_path *msy_sim_net_path(struct meshsync_sim *sim,
                                      const struct msy_sim_connection *connection, uint32_t side);
/* Returns a random latency for one packet. */
uint64_t msy_sim_net_latency(struct meshsync_sim *sim, const struct msy_sim_path *path);
bool msy_sim_net_alive(const struct meshsync_sim *sim, const struct msy_sim_end *end);
void msy_sim_net_post(struct meshsync_sim *sim, const struct msy_sim_connection *connection,
                      enum msy_sim_event_type type, uint32_t side, uint64_t delay_us);
/* Frees the connection's slot if both endpoints are closed. */
void msy_sim_net_reap(struct meshsync_sim *sim, struct msy_sim_connection *connection);
/* Schedules the arrival of the next packet that endpoint `side` has sent. */
void msy_sim_net_schedule(struct meshsync_sim *sim, struct msy_sim_connection *connection,
                          uint32_t side);

/* node.c: starting, stopping and stepping a node's state machines. */
meshsync_status msy_sim_node_new(struct meshsync_sim *sim, const uint8_t seed[MSY_SIGN_SEED_BYTES],
                                 struct msy_store *store, struct msy_sim_node **node,
                                 meshsync_error *error);
void msy_sim_node_free(struct msy_sim_node *node);
meshsync_status msy_sim_node_start(struct msy_sim_node *node, meshsync_error *error);
void msy_sim_node_stop(struct msy_sim_node *node, bool reset);
/* Returns true, and counts the crash, if the process was killed at a store operation. */
bool msy_sim_node_died(struct msy_sim_node *node);
void msy_sim_node_mesh(struct msy_sim_node *node, struct msy_mesh_event *event);
/* Stops a node whose state machine ran out of memory, and schedules its restart. */
void msy_sim_node_oom_stop(struct msy_sim_node *node);
void msy_sim_node_oom_restart(struct msy_sim_node *node);
/* Records the number under which this node stores the selected space. */
void msy_sim_node_set_space(struct msy_sim_node *node, uint32_t number);
void msy_sim_node_timer(struct msy_sim_node *node, uint64_t token);
void msy_sim_node_enable_lan(struct msy_sim_node *node);
meshsync_status msy_sim_node_dial(struct msy_sim_node *node, uint32_t to);
/* Looks up the number under which the node's store holds each of the simulation's spaces. */
meshsync_status msy_sim_node_find_spaces(struct msy_sim_node *node);

/* writer.c: runs the waiting work items, and performs the effects of the replica state machine. */
void msy_sim_writer_run(struct msy_sim_node *node);
/* Completes a pending disk sync immediately. The node may crash during this call. */
void msy_sim_writer_flush(struct msy_sim_node *node);
/* Runs one event through the replica state machine immediately, bypassing the queue, and performs
 * the effects. */
meshsync_status msy_sim_writer_now(struct msy_sim_node *node, struct msy_replica_event *event,
                                   uint32_t *space, meshsync_error *error);

/* space.c */
/* The first nodes of a large mesh are its seeds: one for every 50 nodes. */
static inline uint32_t msy_sim_seeds_count(uint32_t nodes)
{
    return (nodes + 49) / 50;
}
/* Enrols all nodes in node 0's space without the network. Each then dials one seed. */
meshsync_status msy_sim_join_by_seeds(struct meshsync_sim *sim, meshsync_error *error);
/* Compacts the selected space on a node. The usual rules on what may be compacted apply. Only
 * changes before log position `lsn` are considered; UINT64_MAX selects all changes. */
meshsync_status msy_sim_compact(struct meshsync_sim *sim, uint32_t node, uint64_t lsn,
                                meshsync_error *error);

/* net_receive.c: delivery of network events to nodes. */
void msy_sim_arrive_beacon(struct meshsync_sim *sim, const struct msy_sim_event *event);
void msy_sim_arrive(struct meshsync_sim *sim, const struct msy_sim_event *event);

/* content_step.c */
void msy_sim_content_step(struct msy_sim_node *node);

/* cluster.c: the simulation as a whole. */
void msy_sim_hook(struct meshsync_sim *sim, const struct msy_sim_hooks *hooks);

#endif
