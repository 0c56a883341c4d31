/* SPDX-License-Identifier: Apache-2.0 */
/* The client's side of the commit socket. A client reads the store itself, and sends everything
 * else to the folder's owner. Its writer forwards each batch instead of running the state machine.
 * */
#ifndef MSY_IPC_CLIENT_H
#define MSY_IPC_CLIENT_H

#include "ipc/protocol.h"
#include "node/common.h"

/* Sets node->client and connects to the owner. */
meshsync_status msy_client_open(meshsync_node *node, meshsync_error *error);
void msy_client_close(meshsync_node *node);

/* A request to the owner, and its results. */
struct msy_client_call {
    struct msy_share_message request;
    const int *fd;      /* A descriptor to pass, or NULL. */
    void *result;       /* Receives the reply's data. The rest of it is left unchanged. */
    size_t result_size; /* The size of `result`. */
    uint32_t space;     /* Receives the reply's space. */
    /* Optional. Is polled while the owner works, in place of a time limit. It ends the call by
     * returning E_CANCELLED or E_TIMEOUT. */
    meshsync_status (*poll)(const void *user);
    const void *user;
    /* With `poll`, the monotonic time at which waiting for an owner ends with E_TIMEOUT, or 0. */
    uint64_t until_ms;
};
/* Returns the owner's status. Returns E_UNREACHABLE if the request was not executed, and E_IO if
 * the connection ended and a change may or may not have been made. */
meshsync_status msy_client_call(meshsync_node *node, struct msy_client_call *call,
                                meshsync_error *error);
/* Makes a WAIT or WAIT_SYNCED request, and repeats it until the deadline. */
meshsync_status msy_client_wait(meshsync_node *node, struct msy_share_message request,
                                uint64_t deadline_ms, meshsync_error *error);
/* Waits up to busy_wait_ms for the folder to have an owner. A commit calls this before it joins a
 * batch, in which it can no longer be interrupted. */
meshsync_status msy_client_await_owner(meshsync_node *node, meshsync_error *error);
/* Sends a batch of the writer, and calls `done` with a DONE effect for each event. If it fails,
 * some events have no effect yet. */
meshsync_status msy_client_forward(meshsync_node *node, const struct msy_replica_event *events,
                                   uint32_t count,
                                   void (*done)(void *user, const struct msy_replica_effect *),
                                   void *user, meshsync_error *error);
/* Passes the owner's new notifications to this node's queues, or ends the subscription to them if
 * there is no queue. Only one thread may call this. */
void msy_client_relay_notices(meshsync_node *node);

#endif
