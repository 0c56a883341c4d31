/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A test rig of a few nodes, each with real mesh and replica state machines on a memory store,
 * joined by links with a fixed delay. It is for detailed tests of the mesh state machine; tests/sim
 * covers whole clusters.
 */
#ifndef MESHSYNC_TESTS_UNIT_MESH_RIG_H
#define MESHSYNC_TESTS_UNIT_MESH_RIG_H

#include "fault/fail_store.h"
#include "mesh/mesh.h"
#include "replica/replica.h"
#include "secure/ticket_format.h"

enum { RIG_NODES_MAX = 12, RIG_LINKS_MAX = 256, RIG_EVENTS_MAX = 65536, RIG_LATE_MAX = 256 };

struct rig;

struct rig_node {
    struct rig *rig;
    uint32_t index;
    struct msy_prng prng;
    struct msy_identity *identity;
    struct msy_store *store;
    struct msy_store *backup;
    struct msy_replica *replica;
    struct msy_mesh *mesh;
    struct msy_alloc mesh_alloc; /* Of the mesh machine alone, so that a test can make it fail. */
    struct msy_replica_effects replica_effects;
    uint32_t space;
    uint64_t timer_ms;
    uint32_t link_next; /* Even. */
    bool failed;        /* Its mesh machine gave up, as it may: a shell would begin it anew. */
    uint64_t lacks;     /* Feature bits that it does not offer; from its next start on. */
    uint32_t sketch_tips_min;              /* As of msy_mesh_offer; from its next start on. */
    uint64_t total_rate, peer_rate, burst; /* From its next start on. */
    uint64_t day_bytes;                    /* As of these. */
    uint64_t hours;
    uint64_t metered;  /* enum meshsync_metered; the same. */
    uint64_t exchange; /* As of these: enum meshsync_exchange. */
    uint64_t ahead_ms; /* Its replica's clock. */
    bool hasty;        /* It asks again for what it has to hold. */
    bool lies;         /* It tells another digest than it has. */
    bool deaf;         /* Received changes are not given to the replica, nor answered. */
    bool busy;         /* They are given to it when rig_rest says so: */
    struct msy_replica_event late[RIG_LATE_MAX]; /* these; their bytes are owned. */
    uint32_t late_count;
    bool more; /* Its last COMPACT event left work. */
    uint32_t installs;
    struct msy_content_link content[MSY_CONTENT_RESET]; /* The last of each type. */
    uint32_t content_counts[MSY_CONTENT_RESET];
    /* Replaces msy_image_read(), from its next start on. */
    meshsync_status (*image_read)(struct msy_store_txn *txn, uint32_t space,
                                  const uint8_t digest[32], struct msy_image_position *position,
                                  size_t budget_bytes, struct msy_buf *out);
    uint32_t alarms, synced, came, went, dialled, beacons_due;
    uint8_t beacon[1024]; /* The last it made. */
    size_t beacon_len;
    meshsync_status went_status;
};

/* Two ends of a connection. */
struct rig_link {
    bool used;
    bool up[2];
    uint32_t node[2];
    uint32_t number[2];
    bool stuck; /* Carries nothing any more, and does not say so. */
    bool full;  /* Carries, but never tells its sender that it did. */
    uint64_t bytes;
};

enum rig_event_type { RIG_CONNECTED, RIG_REFUSED, RIG_BYTES, RIG_CLOSED };
struct rig_event {
    uint64_t at_ms;
    uint64_t order;
    enum rig_event_type type;
    uint32_t link;
    uint32_t side; /* Who gets it. */
    uint8_t *bytes;
    size_t len;
};

struct rig {
    struct msy_alloc alloc;
    uint64_t now_ms;
    uint64_t latency_ms;
    uint32_t count;
    struct rig_node nodes[RIG_NODES_MAX];
    struct rig_link links[RIG_LINKS_MAX];
    uint32_t links_count;
    struct rig_event *events;
    uint32_t events_count;
    uint64_t order_next;
    bool cut[RIG_NODES_MAX][RIG_NODES_MAX];
    struct msy_ticket ticket;
    uint64_t invite_ms; /* How long it holds once rig_found made it; 0: for ever. */
    struct msy_log log;
    struct fail_plan *plan;   /* NULL, or what makes the stores fail below mesh machines. */
    uint32_t plan_node;       /* Of this node alone. */
    uint32_t sketch_tips_min; /* Of nodes that have none of their own; kept by rig_open. */
    bool shares;              /* They share early what they fetch, in small parts; the same. */
};

/* Ends that a node is busy: its replica takes in what came meanwhile. */
void rig_rest(struct rig *rig, uint32_t node);
/* Node i has a key of its own from seed i; MESHSYNC_TEST_LOG in the environment shows the logs. */
void rig_open(struct rig *rig, uint32_t count);
void rig_close(struct rig *rig);
/* The machines of a node anew over the same store, as after a restart: its links are reset. */
void rig_restart(struct rig *rig, uint32_t node);
/* Keeps a copy of a node's store, and restarts the node with that copy. */
void rig_backup(struct rig *rig, uint32_t node);
void rig_restore(struct rig *rig, uint32_t node);
/* One more node, with nothing; its number. */
uint32_t rig_add(struct rig *rig);
/* A copy of a node, with its key and its store, as one more node. */
uint32_t rig_clone(struct rig *rig, uint32_t node);
/* Node 0 founds a space with an invitation; the others join and dial 0 (all: dial each other). */
void rig_found(struct rig *rig);
/* Node 0 issues a new ticket, with which nodes join from now on. */
void rig_invite(struct rig *rig, uint8_t seed);
void rig_join(struct rig *rig, uint32_t node);
void rig_leave(struct rig *rig, uint32_t node);
void rig_erase(struct rig *rig, uint32_t node);
void rig_dial(struct rig *rig, uint32_t from, uint32_t to);
void rig_event(struct rig *rig, uint32_t node, struct msy_mesh_event *event);
void rig_run(struct rig *rig, uint64_t ms);
/* The same, and the replicas are told of the time as well. */
void rig_seconds(struct rig *rig, uint32_t seconds);
/* Until all are quiet, at most ms; false when they are not. */
bool rig_settle(struct rig *rig, uint64_t ms);
void rig_put(struct rig *rig, uint32_t node, const char *key, const char *value);
/* One change of about len bytes. */
void rig_put_large(struct rig *rig, uint32_t node, const char *key, size_t len);
/* The same in another collection than "c". */
void rig_put_in(struct rig *rig, uint32_t node, const char *collection, const char *key,
                size_t len);
/* Makes a collection with this priority, or gives it another. */
void rig_prioritize(struct rig *rig, uint32_t node, const char *collection,
                    meshsync_priority priority);
/* Hands the last change that a node wrote to another's replica, as if a bundle had brought it. */
void rig_give(struct rig *rig, uint32_t from, uint32_t to);
void rig_delete(struct rig *rig, uint32_t node, const char *key);
/* Commits what the test has put together. */
void rig_commit(struct rig *rig, uint32_t node, struct msy_request *request);
bool rig_lives(struct rig *rig, uint32_t node, const char *key);
/* The status of reading that key. */
meshsync_status rig_get(struct rig *rig, uint32_t node, const char *key);
/* A node forgets all that it may. */
void rig_forget(struct rig *rig, uint32_t node);
/* Gives the node's replica an event in its space, as a changed program could. */
void rig_tell(struct rig *rig, uint32_t node, struct msy_replica_event *event);
/* Returns the number under which `txn` sees the node's space. */
uint32_t rig_copy(struct rig *rig, uint32_t node, struct msy_store_txn *txn);
/* How many changes a node holds. */
uint64_t rig_changes(struct rig *rig, uint32_t node);
bool rig_same(struct rig *rig, uint32_t a, uint32_t b);
uint64_t rig_sessions(struct rig *rig, uint32_t node);
/* Closes all links between two nodes; cut: and lets no new ones be made. */
void rig_break(struct rig *rig, uint32_t a, uint32_t b, bool cut);
void rig_heal(struct rig *rig, uint32_t a, uint32_t b);
/* Nothing is carried between them any more. */
void rig_stick(struct rig *rig, uint32_t a, uint32_t b);
/* The tip that a node wrote last. */
struct msy_tip rig_tip(struct rig *rig, uint32_t node);

#endif
