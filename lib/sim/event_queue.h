/* SPDX-License-Identifier: Apache-2.0 */
/* The simulator's queue of future events, ordered by time. Events with the same time run in the
 * order in which they were added, which keeps runs deterministic. */
#ifndef MSY_SIM_EVENT_QUEUE_H
#define MSY_SIM_EVENT_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/alloc.h"

enum msy_sim_event_type {
    MSY_SIM_TIMER = 1,        /* The mesh state machine's timer fires, unless it was rescheduled. */
    MSY_SIM_SECOND = 2,       /* The replica state machine's once-per-second tick. */
    MSY_SIM_WRITER = 3,       /* The node's writer runs its waiting work items. */
    MSY_SIM_CONNECT = 4,      /* The connection request for connection `token` arrives. */
    MSY_SIM_ACCEPT = 5,       /* The acceptance of connection `token` reaches the dialler. */
    MSY_SIM_FLOW = 6,         /* A packet from endpoint `side` of connection `token` arrives. */
    MSY_SIM_BROKEN = 7,       /* Endpoint `side` notices that connection `token` is broken. */
    MSY_SIM_OOM_STOP = 8,     /* The node stops, because a state machine ran out of memory. */
    MSY_SIM_BEACON = 9,       /* The node sends a beacon. */
    MSY_SIM_BEACON_IN = 10,   /* The node receives the beacon of node number `side`. */
    MSY_SIM_OOM_RESTART = 11, /* The node restarts after running out of memory. */
    MSY_SIM_CONTENT = 12      /* The content worker steps, unless it was rescheduled. */
};

struct msy_sim_event {
    uint64_t at_us;
    uint64_t number;
    enum msy_sim_event_type type;
    uint32_t node;
    uint32_t
        incarnation; /* The node's incarnation. Events for an earlier incarnation are ignored. */
    uint32_t side;
    uint64_t token;
};

struct msy_sim_queue {
    struct msy_sim_event *heap; /* Owned. */
    uint32_t count, cap;
    uint64_t number_next;
    struct msy_alloc *alloc;
};

void msy_sim_queue_init(struct msy_sim_queue *queue, struct msy_alloc *alloc);
void msy_sim_queue_fini(struct msy_sim_queue *queue);
/* Adds an event and assigns it the next sequence number. */
meshsync_status msy_sim_queue_push(struct msy_sim_queue *queue, const struct msy_sim_event *event);
/* Copies the next event without removing it. Returns false if the queue is empty. */
bool msy_sim_queue_peek(const struct msy_sim_queue *queue, struct msy_sim_event *event);
void msy_sim_queue_pop(struct msy_sim_queue *queue);

#endif
