/* SPDX-License-Identifier: Apache-2.0 */
/* Pieces of work for the writer, and their answers. */
#ifndef MSY_NODE_WORK_H
#define MSY_NODE_WORK_H

#include <stdatomic.h>
#include <stdbool.h>

#include "replica/replica.h"

/* The answer that a blocked caller waits for. It is on the caller's stack. */
struct msy_answer {
    atomic_bool done;
    uint32_t wakeup; /* Index of the writer's wakeup at which the caller waits. */
    meshsync_status status;
    struct msy_tip tip;
    uint32_t space;
    struct {
        uint32_t accepted, duplicate, pending, rejected;
    } received; /* CHANGES; FORGET: forgotten changes are accepted, passed ops pending. */
    meshsync_error error;
};

/* A piece of work for the writer. The writer owns it from msy_writer_put() until it calls
 * release. */
struct msy_work {
    struct msy_work *next;
    struct msy_replica_event event;  /* The writer sets id; the event points to request and bytes
                                       below. */
    struct msy_request request;      /* COMMIT. */
    struct msy_buf bytes;            /* CHANGES, CREATE, JOIN. */
    const struct msy_ticket *ticket; /* JOIN: the blocked caller owns it. */
    uint64_t submit_id;              /* CHANGES: the mesh machine's own number. */
    size_t weight;                   /* Bytes that this work counts for in the inbox. */
    struct msy_answer *answer;       /* Owned by a blocked caller; NULL: no caller waits, or it has
                                        its answer. */
    meshsync_commit_fn callback;     /* For asynchronous commits; NULL: none, or already called. */
    void *user;
    int32_t ack;          /* enum meshsync_ack, or k peers. */
    uint64_t deadline_ms; /* Monotonic time until which to wait for peers. */
    const uint8_t *peer;  /* The only peer to wait for, in bytes; NULL: all count. */
    struct msy_tip tip;   /* The committed change, while the work waits for peers. */
    /* Returns the work to its maker, who frees or reuses it. */
    void (*release)(struct msy_work *work);
    meshsync_node *node;
};

/* Makes a piece of work with empty buffers, whose release frees it. NULL: no memory. */
struct msy_work *msy_work_new(meshsync_node *node);
void msy_work_init(struct msy_work *work, meshsync_node *node,
                   void (*release)(struct msy_work *work));
/* Answers a commit by its callback, or wakes its blocked caller. Does not release the work. */
void msy_work_answer(struct msy_work *work, meshsync_status status, const struct msy_tip *tip,
                     uint32_t space, const meshsync_error *error);
/* The same for the outcome of work: a DONE or RECEIVED. */
void msy_work_done(struct msy_work *work, const struct msy_replica_effect *effect);

#endif
