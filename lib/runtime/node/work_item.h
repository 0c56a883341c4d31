/* SPDX-License-Identifier: Apache-2.0 */
/* Work items for the writer, and their results. */
#ifndef MSY_NODE_WORK_ITEM_H
#define MSY_NODE_WORK_ITEM_H

#include <stdatomic.h>
#include <stdbool.h>

#include "replica/replica.h"

/* The result that a blocked caller waits for. It lives on the caller's stack. */
struct msy_answer {
    atomic_bool done;
    uint32_t wakeup; /* Index of the element of msy_writer.wakeups that the caller sleeps on. */
    meshsync_status status;
    struct msy_tip tip;
    uint32_t space;
    struct {
        uint32_t accepted, duplicate, pending, rejected;
        /* The result counts of a CHANGES event. For MSY_REPLICA_COMPACT they have other meanings:
     * `accepted` is the number of discarded changes, `duplicate` the number of trimmed (partly
     * discarded) changes, and `pending` the number of ops processed. */
        uint32_t result; /* For OFFER, an msy_offer_result. For IMAGE, an msy_staged_result. */
    } received;
    meshsync_error error;
};

/* A work item for the writer thread. The writer owns the item from msy_writer_put() until it calls
 * the item's `release` function. */
struct msy_work {
    struct msy_work *next;
    struct msy_replica_event event;  /* The event for the replica state machine. It may point to
                                        `request` and `bytes`. The writer assigns its id. */
    struct msy_request request;      /* For a COMMIT event, the requested writes. */
    struct msy_buf bytes;            /* The payload of CHANGES, CREATE and JOIN. */
    const struct msy_ticket *ticket; /* For JOIN. Owned by the blocked caller. */
    uint64_t submit_id;              /* For CHANGES, the mesh state machine's id for the
                                        submission. */
    size_t weight;                   /* Bytes that this item counts towards the inbox limit. */
    struct msy_answer *answer;       /* Where to store the result for a blocked caller, who owns it.
                                        NULL if no caller is waiting. */
    meshsync_commit_fn callback;     /* The callback of an asynchronous commit. NULL if there is
                                        none or it was already called. */
    void *user;
    int32_t ack;          /* enum meshsync_ack, or a number of peers. */
    uint64_t deadline_ms; /* Monotonic time until which to wait for peers. */
    uint64_t stall_ms;    /* As in struct msy_deadline. */
    const uint8_t *peer;  /* The only peer to wait for (points into bytes), or NULL for any peer. */
    struct msy_tip tip;   /* Identifies the committed change while the item waits for peers to
                             confirm it. */
    /* Returns the item to its creator, who frees or reuses it. */
    void (*release)(struct msy_work *work);
    meshsync_node *node;
    bool has_files; /* The commit may reference files, which its acknowledgement then covers. */
    bool is_gated;  /* It is in the list of files/commit_gate.h, whose lock guards the links. */
    struct msy_work *gate_next, **gate_link;
};

/* Creates a work item with empty buffers, whose release function frees it. Returns NULL if memory
 * ran out. */
struct msy_work *msy_work_new(meshsync_node *node);
void msy_work_init(struct msy_work *work, meshsync_node *node,
                   void (*release)(struct msy_work *work));
/* Delivers a work item's result. If the item has a callback, calls it. If a caller is blocked on
 * the item, stores the result and schedules that caller's wake-up. Does not release the item. */
void msy_work_answer(struct msy_work *work, meshsync_status status, const struct msy_tip *tip,
                     uint32_t space, const meshsync_error *error);
/* Like msy_work_answer(), with the result taken from a DONE or RECEIVED effect. */
void msy_work_done(struct msy_work *work, const struct msy_replica_effect *effect);

#endif
