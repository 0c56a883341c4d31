/* SPDX-License-Identifier: Apache-2.0 */
/* The state that a standby (failover.c) hands to the owner of a connector (record.c). */
#ifndef MESHNODE_CONNECT_FAILOVER_H
#define MESHNODE_CONNECT_FAILOVER_H

#include "connect/record_store.h"

enum {
    FAILOVER_LOOK_MS = 250,    /* Least time between two inspections of a busy space. */
    FAILOVER_PROBE_MS = 10000, /* Through a relay: the silence before a probe, and after it. */
    FAILOVER_RECEIPT_MS = 5000 /* Least time between two receipts of a standby. */
};

/* An entry of `nodes`. */
struct failover_node {
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    char hex[RECORD_ID_BYTES]; /* Empty if the node is unknown. */
    bool live;                 /* Alive, suspect or relayed, and allowed to write. */
    bool relayed; /* Only its writes, which come through the relay, show whether it is alive. */
    bool listed;  /* Membership lists it, in any state. */
};

/* How this node reaches the nodes that membership does not show as alive. */
struct failover_route {
    uint64_t due_ms; /* Of the next update. */
    bool has_relay, relay_works;
    uint8_t relay[MESHSYNC_NODE_ID_BYTES];
    bool metered;          /* This node reaches the relay only in sync rounds. */
    uint64_t exchanged_ms; /* Unix time of the last complete exchange with the relay. */
    bool none;             /* Only bundles or occasional sync rounds carry changes. */
    struct failover_node nodes[CONNECTOR_NODES_MAX]; /* With a relay, the listed writers. */
};

struct failover {
    struct connector *connector;
    char self[RECORD_ID_BYTES];
    size_t rank;
    char key[RECORD_KEY_BYTES];
    struct record_view view;
    struct failover_node nodes[CONNECTOR_NODES_MAX];
    uint64_t loss_ms; /* When any member of the mesh last died or left, in Unix time. */
    struct failover_route route;
    bool met;               /* The network has at some time led to another of the nodes. */
    uint64_t kept_serial;   /* Of the local copy of a source's record (record_copy.h). */
    bool may_be_lost;       /* The record and that copy may both have vanished without a trace. */
    meshsync_queue *queue;  /* Open only until something happens. */
    uint64_t late_check_ms; /* When record_check_late() may search again. */
    uint64_t view_lsn;      /* After a loss of history: `view` is at least as new as this change. */
    bool reported;          /* This attempt has reported the lost commits up to `reported_lsn`. */
    uint64_t reported_lsn;
    uint64_t looked_ms;
    uint64_t due_ms; /* Of the next inspection, or UINT64_MAX. */
    meshsync_error error;
};

/* Waits until this node owns the connector. `view` then shows the record. */
bool failover_acquire(struct failover *own, record_adopt_fn adopt);
/* Ends the attempt with `error` unless the status is MESHSYNC_OK. */
bool failover_check(struct failover *own, meshsync_status status);
/* Begins an inspection: updates `nodes`, and lets any later event schedule the next one. */
bool failover_look(struct failover *own);
/* Finds the session with node `id`, or with NULL, any peer that this node has caught up with. */
bool failover_has_peer(const struct failover *own, const char *id);
/* Schedules an inspection. */
void failover_due(struct failover *own, uint64_t at_ms);
/* Like connector_wait(), but returns at `due_ms` at the latest. */
bool failover_wait(struct failover *own, bool lines, struct pollfd *fds, size_t fds_count,
                   int timeout_ms);

#endif
