/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The interface of the network layer. A libuv event loop runs the links (connections), the
 * listeners and the mesh state machine. The loop can run on the node's own thread, or be the
 * caller's libuv loop. Alternatively, the caller can run the node's loop step by step.
 *
 * Any thread may call these functions. The network layer accesses its node only through struct
 * msy_net_port.
 */
#ifndef MSY_NET_NET_H
#define MSY_NET_NET_H

#include <meshsync/watch.h>

#include "mesh/mesh.h"
#include "net/address_file.h"

enum msy_net_mode {
    MSY_NET_NONE = 0,
    MSY_NET_THREAD = 1,
    MSY_NET_LOOP = 2,    /* The caller's libuv loop. */
    MSY_NET_EXTERNAL = 3 /* The node's loop, which the caller runs step by step. */
};

/* The resources and callbacks that a node provides to its network. All pointers are borrowed and
 * must outlive the network. */
struct msy_net_port {
    struct msy_alloc *alloc;
    const struct msy_log *log;
    const meshsync_options *options;
    struct msy_entropy entropy;
    struct msy_store *store;
    const struct msy_identity *identity;
    struct msy_addrfile *addrfile;
    bool is_read_key;
    bool has_links; /* The node exchanges patches. */

    void *node; /* Passed to the callbacks below, which never block. */
    /* Notifies the application. May be called on any thread. `message` may be NULL. */
    void (*notice)(void *node, meshsync_event_type type, uint32_t space, const uint8_t *device,
                   const char *message);

    /* The remaining callbacks run on the loop thread. */
    /* Passes an effect to the replica state machine (couple/couple.h). An error means that the
     * effect was not queued. */
    meshsync_status (*submit)(void *node, const struct msy_mesh_effect *effect);
    /* Returns true if reading from sockets must pause because the writer thread's queue is too full
     * (backpressure). The node calls msy_network_wake() when reading may resume. */
    bool (*busy)(void *node);
    /* Passes an event to the content transfer. An error closes its session. May be NULL. */
    meshsync_status (*content)(void *node, const struct msy_content_link *content);
    /* Takes ownership of the socket of a mailbox session. May be NULL. */
    void (*mailbox)(void *node, int fd, const struct msy_mesh_effect *effect);
    /* Called when there is new information about which changes a peer has. */
    void (*held)(void *node);
    /* Lets the node process the application's pending waits and watches. `committed` is true if
     * there was a commit since the last call. Returns the monotonic time in ms at which to call
     * again, or 0 for as soon as possible. */
    uint64_t (*turn)(void *node, bool committed);
    /* Asks the node to stop the replica state machine. Called after the sessions have ended. */
    void (*stop)(void *node);
    /* Returns true if the replica state machine has stopped. The node calls msy_network_wake() when
     * the state machine stops. */
    bool (*stopped)(void *node);
    /* Cancels all work that is still waiting for peers. */
    void (*end)(void *node);
    /* The last callback: the loop has ended, and the node may free the network. */
    void (*ended)(void *node);
};

struct uv_loop_s;
struct msy_network; /* Opaque. */

/* Creates a network that is not started yet. Fails with E_NO_MEMORY or E_RESOURCE. */
meshsync_status msy_network_new(const struct msy_net_port *port, struct msy_network **net);
void msy_network_free(struct msy_network *net);
/* Attaches the simulator's mesh state machine to this network, so that peers and statistics can be
 * queried. Passing NULL detaches the state machine. */
void msy_network_attach_mesh(struct msy_network *net, struct msy_mesh *mesh);
meshsync_status msy_network_start(struct msy_network *net, enum msy_net_mode mode,
                                  struct uv_loop_s *loop, meshsync_error *error);
bool msy_network_started(const struct msy_network *net);
enum msy_net_mode msy_network_mode(const struct msy_network *net);
/* Returns NULL if the node has no proxy. */
const struct msy_proxy *msy_network_proxy(const struct msy_network *net);
/* True on the thread that runs the loop. */
bool msy_network_on_loop_thread(const struct msy_network *net);
/* Closes a started network, and returns when the loop has ended. */
void msy_network_close(struct msy_network *net);
/* Starts closing a started network. The `ended` callback signals completion. */
void msy_network_close_async(struct msy_network *net);

/* Queues an event for the mesh state machine. The event is dropped if the network is not started.
 * If there is no memory for the event, the node closes its sessions. No data is lost, because the
 * next sessions catch up. */
void msy_network_post(struct msy_network *net, const struct msy_mesh_event *event);
/* Like msy_network_post(), for a request of the content transfer. */
void msy_network_content(struct msy_network *net, const struct msy_content_link *content);
/* Like msy_network_post(), but leaves waking the loop to msy_network_batch_done(). */
void msy_network_queue(struct msy_network *net, const struct msy_mesh_event *event);
/* Wakes the loop if events are queued or the store has changed. Only the writer may call this. */
void msy_network_batch_done(struct msy_network *net, bool changed);
/* Wakes the event loop, which then resumes pending work and calls the node's `turn` callback. */
void msy_network_wake(struct msy_network *net);
void msy_network_restart(struct msy_network *net);
/* Restarts the mesh state machine because the store is full. After the restart, incoming changes
 * are refused for a while. */
void msy_network_restart_full(struct msy_network *net);

meshsync_status msy_network_listen(struct msy_network *net, const char *text, char *bound,
                                   meshsync_error *error);
meshsync_status msy_network_lan(struct msy_network *net, const char *group, const char *interface,
                                meshsync_error *error);
meshsync_status msy_network_map_ports(struct msy_network *net, const char *gateway,
                                      meshsync_error *error);
meshsync_status msy_network_dial(struct msy_network *net, const char *text, meshsync_error *error);
meshsync_status msy_network_undial(struct msy_network *net, const char *text,
                                   meshsync_error *error);
/* Sets whether links are metered. The setting survives restarts of the mesh state machine. */
void msy_network_meter(struct msy_network *net, meshsync_metered metered);
uint64_t msy_network_metered(const struct msy_network *net);

meshsync_status msy_network_peer_at(struct msy_network *net, uint32_t index,
                                    meshsync_peer_info *info);
meshsync_status msy_network_space_peer_at(struct msy_network *net, uint32_t space, uint32_t index,
                                          meshsync_space_peer *peer);
meshsync_status msy_network_backlog_next(struct msy_network *net, uint32_t space, uint32_t *at,
                                         meshsync_space_peer *peer);
meshsync_status msy_network_refusal_at(struct msy_network *net, uint32_t index, uint32_t *space,
                                       meshsync_refusal *refusal);
meshsync_status msy_network_member_at(struct msy_network *net, uint32_t index,
                                      meshsync_member_info *info);
void msy_network_get_stats(struct msy_network *net, struct msy_mesh_stats *stats);
/* Calls msy_mesh_get_round(). Returns E_NOT_FOUND while there is no mesh state machine. */
meshsync_status msy_network_get_round(struct msy_network *net, uint64_t id,
                                      struct msy_pace_round *round);
/* Calls msy_mesh_space_round(). Returns 0 while there is no mesh state machine. */
uint64_t msy_network_space_round(struct msy_network *net, uint32_t space);
/* Calls msy_couple_lacking() on the current mesh state machine. */
bool msy_network_lacking(struct msy_network *net, uint32_t space, const struct msy_tip *tip);
/* Gets the estimate of the peers' wall-clock time. */
void msy_network_get_peer_time(struct msy_network *net, struct msy_peer_time *peer_time);
/* Calls msy_mesh_agreement(). Reports no agreeing peers while there is no mesh state machine. */
void msy_network_agreement(struct msy_network *net, uint32_t space, uint64_t lsn,
                           struct msy_agreement *agreement);
/* Calls msy_mesh_outdated(). Reports no peers while there is no mesh state machine. */
void msy_network_outdated(struct msy_network *net, uint32_t space, struct msy_outdated *outdated);
/* Calls msy_mesh_holders(). Returns E_UNREACHABLE while there is no mesh state machine. */
meshsync_status msy_network_holders(struct msy_network *net, uint32_t space,
                                    const struct msy_tip *tip, const uint8_t *peer,
                                    uint32_t *count);

/* The remaining functions are for MSY_NET_EXTERNAL only. */
int msy_network_fd(const struct msy_network *net);
int msy_network_timeout_ms(const struct msy_network *net);
/* Runs pending work without blocking. The network may be freed during the call. */
void msy_network_process(struct msy_network *net);
/* See msy_mesh_space_moved(). */
uint32_t msy_network_space_moved(struct msy_network *net, uint32_t space, uint64_t *moved_ms);
/* True if the address is one that this node dials forever. */
bool msy_network_is_seed(struct msy_network *net, const char *text);

#endif
