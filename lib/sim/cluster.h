/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Internals of a simulation: nodes with the two state machines of real nodes and a memory store,
 * the connections between them, and one queue of future events.
 */
#ifndef MSY_SIM_CLUSTER_H
#define MSY_SIM_CLUSTER_H

#include <meshsync/sim.h>

#include "base/log.h"
#include "mesh/mesh.h"
#include "node/node.h"
#include "replica/replica.h"
#include "secure/crypto.h"
#include "sim/queue.h"
#include "state/state.h"

enum {
    MSY_SIM_DIALS_MAX = 64,             /* Most addresses that one node dials. */
    MSY_SIM_BATCH_MAX = 32,             /* Most events in one commit. */
    MSY_SIM_PIECE_BYTES_MAX = 16384,    /* Most bytes of one packet. */
    MSY_SIM_WORK_MAX = 100000,          /* Most pieces of work that wait for one writer. */
    MSY_SIM_CONNECTIONS_MIN = 8192,     /* Room for this many connections, */
    MSY_SIM_CONNECTIONS_NODE = 32,      /* or this many for each node, if that is more. */
    MSY_SIM_PORT = 4000,                /* All nodes listen on this port. */
    MSY_SIM_BEACON_BYTES_MAX = 1024,    /* One datagram. */
    MSY_SIM_CONNECT_MS_MAX = 3000,      /* An unanswered connection fails after this time. */
    MSY_SIM_FLOW_BYTES_MAX = 256 << 20, /* Most bytes on their way in one direction. */
    MSY_SIM_TRACE_BYTES = 65536         /* As many are folded into the trace at a time. */
};

/* A piece of work that waits for a node's writer. */
struct msy_sim_work {
    struct msy_sim_work *next;
    struct msy_replica_event event; /* Points to `bytes` and `request` below. */
    struct msy_buf bytes;
    struct msy_request request;
    struct msy_ticket *ticket; /* Lent. */
    meshsync_sim_commit_fn callback;
    void *user;
    uint64_t submit;        /* CHANGES: the mesh machine's id. */
    struct msy_work *asked; /* Work of an application's node; owned. NULL: answered, or none. */
};

/* Functions by which a test follows the nodes. Each may be NULL. */
struct msy_sim_hooks {
    /* A batch was committed; lsn 0: nothing new. */
    void (*committed)(void *user, uint32_t node, uint64_t lsn_first, uint64_t lsn_last);
    void (*alarm)(void *user, uint32_t node, const char *words);
    void *user;
};

struct msy_sim_node {
    struct meshsync_sim *sim;
    uint32_t index;
    uint32_t life;   /* Increases with each start and each end. */
    bool up;         /* The process runs. */
    bool powered;    /* The machine runs. If the process does not, the machine resets its
                        connections. */
    bool clock_held; /* For random tests: do not change this clock. */
    uint8_t seed[MSY_SIGN_SEED_BYTES];
    struct msy_identity *identity; /* Owned. */
    struct msy_store *store;       /* Owned; outlives crashes. */
    struct msy_store *backup;      /* Owned. */
    uint8_t backup_seed[MSY_SIGN_SEED_BYTES];
    struct msy_replica *replica;
    struct msy_mesh *mesh;
    struct msy_perms_cache judges; /* For it. */
    struct msy_prng prng;          /* Source of the node's entropy. */
    struct msy_log log;
    struct msy_alloc memory; /* Memory of the two state machines. The store, which stands for a
                                disk, uses the simulation's. */
    int64_t clock_offset_ms; /* Offset at drift_since_us. */
    int32_t drift_ppm;
    uint64_t drift_since_us;
    uint32_t spaces[MESHSYNC_SIM_SPACES_MAX]; /* Local numbers; 0: none. */
    uint32_t space;                           /* Local number of the chosen space. */
    bool retired;
    bool on_lan;                              /* The node looks for others on the local network. */
    uint8_t beacon[MSY_SIM_BEACON_BYTES_MAX]; /* The node's last beacon. */
    size_t beacon_len;
    bool anew_due;          /* A state machine ran out of memory. */
    uint64_t anew_at_us;    /* When this happened last; 0: never. */
    uint64_t anew_wait_us;  /* The wait after it, before the node restarts. */
    uint64_t commit_us_max; /* 0: as in the options. */
    uint64_t metered;       /* enum meshsync_metered. */
    uint64_t rounds;
    meshsync_sim_protocol protocol;
    uint64_t sent_us_last; /* The latest sending time of all packets that arrived here. */
    struct msy_sim_work *work_first, *work_last;
    uint32_t work_count;
    uint64_t id_next;
    bool writer_due;
    uint64_t writer_token;                           /* Token of the writer's queued event. */
    struct msy_sim_work *landing[MSY_SIM_BATCH_MAX]; /* Owned: committed work while the disk
                                                        syncs. */
    uint32_t landing_count;                          /* 0: the disk does not sync now. */
    meshsync_status landing_status;                  /* The result that the sync will have. */
    uint64_t timer_at_ms; /* Time of the queued timer event; UINT64_MAX: none. */
    uint64_t timer_token;
    bool crash_armed;
    meshsync_sim_crash_kind crash_kind;
    uint32_t dials[MSY_SIM_DIALS_MAX];
    uint32_t dials_count;
    uint32_t link_next; /* Next even number. */
    uint64_t alarms;
    struct msy_replica_effects replica_effects;
    struct msy_mesh_effects mesh_effects;
    meshsync_node *app; /* The node that the application has; owned. NULL: none. */
    bool app_ended;     /* Its process has ended: free it after the application's calls. */
    uint32_t app_calls; /* Calls of the application that run now. */
    struct msy_simulation simulation; /* For app. */
};

/* One direction of a connection: packets in order, each with its time of arrival. */
struct msy_sim_piece {
    uint64_t sent_us, due_us;
    uint32_t len;
    bool last; /* The sender closed the connection after this packet. */
};
struct msy_sim_flow {
    struct msy_buf bytes;
    struct msy_sim_piece *pieces;
    uint32_t first, count, cap;
    uint64_t free_at_us; /* The wire is busy until then. */
    uint64_t due_us;     /* Arrival time of the last packet. */
    bool scheduled;
};

enum msy_sim_end_state {
    MSY_SIM_END_NONE = 0, /* Not connected yet. */
    MSY_SIM_END_UP = 1,
    MSY_SIM_END_GONE = 2 /* Closed, crashed or forgotten: answers packets with a reset. */
};

struct msy_sim_end {
    uint32_t node;
    uint32_t life;
    uint32_t link;
    enum msy_sim_end_state state;
};

struct msy_sim_connection {
    uint64_t id; /* 0: a free slot. */
    uint32_t active_at;
    bool forgotten;               /* Sent data is lost. */
    struct msy_sim_end ends[2];   /* 0 dialled. */
    struct msy_sim_flow flows[2]; /* flows[i] comes from ends[i]. */
};

struct msy_sim_path {
    uint64_t latency_us_min, latency_us_max, bytes_per_s, tail_permille, tail_us_max;
    bool cut;
    uint32_t corrupt; /* Number of packets to damage. */
};

/* Results of reads point into this until the next call. */
struct msy_sim_reader {
    struct msy_store_txn *txn;
    struct msy_view view;
};

struct meshsync_sim {
    struct msy_alloc alloc;
    meshsync_sim_options options;
    struct msy_prng prng;  /* For the simulation. */
    struct msy_prng draws; /* For choices of the test. */
    struct msy_sim_queue queue;
    uint64_t now_us;
    struct msy_sim_node *nodes[MESHSYNC_SIM_NODES_MAX];
    uint32_t nodes_count;
    struct msy_sim_path *paths[MESHSYNC_SIM_NODES_MAX]; /* Owned: from each node to all. */
    struct msy_sim_connection *connections;             /* Owned, connections_cap of them. */
    uint32_t connections_cap;
    uint32_t *active; /* Slots in use, in an order that only depends on the seed and the calls. */
    uint32_t active_count;
    uint64_t connection_next;
    struct msy_sig_cache *verified; /* Owned: each signature is verified once for all nodes. */
    struct msy_ticket tickets[MESHSYNC_SIM_SPACES_MAX];
    bool has_space[MESHSYNC_SIM_SPACES_MAX];
    uint32_t chosen; /* Space. */
    /* Of the next space that is founded, as in struct msy_replica_event. Tests set them. */
    int32_t space_version;
    struct msy_terms space_terms;
    struct msy_sim_reader reader;
    bool reading;
    uint8_t trace[MSY_HASH_BYTES];
    struct msy_buf trace_bytes;
    meshsync_sim_stats stats;
    struct msy_sim_hooks hooks;
    meshsync_status failed;
    char failed_words[128];
};

/*
 * The files of this room call each other in one direction: each of the following calls only those
 * above it.
 *
 * common.c: what all of them share.
 */
void msy_sim_trace_add(struct meshsync_sim *sim, uint32_t what, uint32_t node, const void *data,
                       size_t len);
uint64_t msy_sim_between(struct meshsync_sim *sim, uint64_t min, uint64_t max);
void msy_sim_at(struct meshsync_sim *sim, struct msy_sim_event *event, uint64_t delay_us);
/* Marks the simulation as failed. */
void msy_sim_break(struct meshsync_sim *sim, meshsync_status status, const char *words);
struct msy_sim_node *msy_sim_node(const struct meshsync_sim *sim, uint32_t node);
void msy_sim_address(uint32_t node, uint32_t port, char *text, size_t text_len);
uint64_t msy_sim_node_unix_ms(const struct msy_sim_node *node);

/* read.c */
void msy_sim_read_end(struct meshsync_sim *sim);

/* app.c: what the application of a node is told. */
/* Frees the application's node if its process has ended and no call runs. */
void msy_sim_app_finish(struct msy_sim_node *node);
/* Answers the application's work with its outcome, and frees that work. */
void msy_sim_app_answer(struct msy_sim_node *node, struct msy_sim_work *work,
                        const struct msy_replica_effect *effect);
/* The process of the node has ended, and its application with it. */
void msy_sim_app_end(struct msy_sim_node *node);
/* There is another mesh machine, or none. */
void msy_sim_app_machine(struct msy_sim_node *node);
/* Shows the application a commit, an alarm, or an effect of the mesh machine. */
void msy_sim_app_show(struct msy_sim_node *node);
void msy_sim_app_alarm(struct msy_sim_node *node, const struct msy_replica_effect *effect);
void msy_sim_app_guard(struct msy_sim_node *node, const struct msy_replica_effect *effect);
void msy_sim_app_notice(struct msy_sim_node *node, const struct msy_mesh_effect *effect);

/* work.c: the work that waits for a node's writer. */
struct msy_sim_work *msy_sim_work_new(struct msy_sim_node *node);
void msy_sim_work_free(struct msy_sim_node *node, struct msy_sim_work *work);
/* Adds work, and takes ownership of it. */
void msy_sim_work_push(struct msy_sim_node *node, struct msy_sim_work *work);
/* Takes the first work, of which there is some. */
struct msy_sim_work *msy_sim_work_take(struct msy_sim_node *node);
void msy_sim_work_answer(struct msy_sim_node *node, struct msy_sim_work *work,
                         meshsync_status status, const struct msy_tip *tip);
/* Answers all waiting work with E_CANCELLED. */
void msy_sim_work_cancel(struct msy_sim_node *node);
/* Lets the writer run when it would take the waiting work, if there is any; or when the disk has
 * synced. */
void msy_sim_work_arrange(struct msy_sim_node *node);
void msy_sim_work_sync(struct msy_sim_node *node);

/* net.c: connections, and what nodes send. */
meshsync_status msy_sim_net_init(struct meshsync_sim *sim);
void msy_sim_net_fini(struct meshsync_sim *sim);
/* Sends a beacon to all nodes that look for others on the local network. */
void msy_sim_net_beacon(struct msy_sim_node *node, meshsync_bytes bytes);
void msy_sim_net_dial(struct msy_sim_node *node, uint32_t link, const char *text);
void msy_sim_net_send(struct msy_sim_node *node, uint32_t link, meshsync_bytes bytes);
void msy_sim_net_close(struct msy_sim_node *node, uint32_t link);
/* Removes all connection ends of a node. told: its peers get a reset. */
void msy_sim_net_drop_node(struct msy_sim_node *node, bool told);
/* Continues the data that waits between two nodes. */
void msy_sim_net_resume(struct meshsync_sim *sim, uint32_t from, uint32_t to);
/* Breaks all connections between two nodes. */
uint32_t msy_sim_net_break(struct meshsync_sim *sim, uint32_t a, uint32_t b, bool told);
/* NULL: the connection is gone. */
struct msy_sim_connection *msy_sim_net_find(struct meshsync_sim *sim, uint64_t id);
/* The path from an end of a connection to the other one. */
struct msy_sim_path *msy_sim_net_path(struct meshsync_sim *sim,
                                      const struct msy_sim_connection *connection, uint32_t side);
/* Draws how long a packet takes. */
uint64_t msy_sim_net_latency(struct meshsync_sim *sim, const struct msy_sim_path *path);
bool msy_sim_net_alive(const struct meshsync_sim *sim, const struct msy_sim_end *end);
void msy_sim_net_arrange(struct meshsync_sim *sim, const struct msy_sim_connection *connection,
                         enum msy_sim_event_type type, uint32_t side, uint64_t delay_us);
/* Frees the slot when both ends are gone and no data can arrive. */
void msy_sim_net_settle(struct meshsync_sim *sim, struct msy_sim_connection *connection);
/* Lets the next packet of a direction arrive in its time. */
void msy_sim_net_schedule(struct meshsync_sim *sim, struct msy_sim_connection *connection,
                          uint32_t side);

/* node.c: a node's machines. */
meshsync_status msy_sim_node_new(struct meshsync_sim *sim, const uint8_t seed[MSY_SIGN_SEED_BYTES],
                                 struct msy_store *store, struct msy_sim_node **node,
                                 meshsync_error *error);
void msy_sim_node_free(struct msy_sim_node *node);
meshsync_status msy_sim_node_start(struct msy_sim_node *node, meshsync_error *error);
void msy_sim_node_stop(struct msy_sim_node *node, bool told);
/* True if the process ended at an action of its store. Counts the crash. */
bool msy_sim_node_died(struct msy_sim_node *node);
void msy_sim_node_mesh(struct msy_sim_node *node, struct msy_mesh_event *event);
/* Restarts a node because a state machine had no memory. */
void msy_sim_node_anew(struct msy_sim_node *node);
void msy_sim_node_back(struct msy_sim_node *node);
/* Sets the local number of the chosen space. */
void msy_sim_node_set_space(struct msy_sim_node *node, uint32_t number);
void msy_sim_node_timer(struct msy_sim_node *node, uint64_t token);
void msy_sim_node_look(struct msy_sim_node *node);
meshsync_status msy_sim_node_dial(struct msy_sim_node *node, uint32_t to);
/* Finds the local numbers of the spaces in the store. */
meshsync_status msy_sim_node_find_spaces(struct msy_sim_node *node);

/* writer.c: takes the work that waits, and performs the effects of the replica machine. */
void msy_sim_writer_run(struct msy_sim_node *node);
/* Syncs the disk immediately. The node may crash during this. */
void msy_sim_writer_land(struct msy_sim_node *node);
/* Steps the replica machine with one event immediately, without the queue, and performs the
 * effects. */
meshsync_status msy_sim_writer_now(struct msy_sim_node *node, struct msy_replica_event *event,
                                   uint32_t *space, meshsync_error *error);

/* space.c */
/* Lets a node forget what it may of the chosen space: changes before an LSN; UINT64_MAX: all that
 * it has. */
meshsync_status msy_sim_forget(struct meshsync_sim *sim, uint32_t node, uint64_t lsn,
                               meshsync_error *error);

/* arrive.c: what a node hears from the network. */
void msy_sim_arrive_beacon(struct meshsync_sim *sim, const struct msy_sim_event *event);
void msy_sim_arrive(struct meshsync_sim *sim, const struct msy_sim_event *event);

/* cluster.c: the simulation as a whole. */
void msy_sim_hook(struct meshsync_sim *sim, const struct msy_sim_hooks *hooks);

#endif
