/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The network side of a node, as the node sees it: a libuv loop with links, listeners and the mesh
 * machine. The loop runs on its own thread, is the caller's loop, or is run by the caller step by
 * step. Any thread may call these functions. What the network needs of its node is in struct
 * msy_net_port, which the node fills in.
 */
#ifndef MSY_NET_NET_H
#define MSY_NET_NET_H

#include <meshsync/watch.h>

#include "mesh/mesh.h"
#include "net/remember.h"

enum msy_net_mode {
    MSY_NET_NONE = 0,
    MSY_NET_THREAD = 1,
    MSY_NET_LOOP = 2,    /* The caller's libuv loop. */
    MSY_NET_EXTERNAL = 3 /* The node's loop, which the caller runs step by step. */
};

/* The node of a network. All pointers are lent and must outlive the network. */
struct msy_net_port {
    struct msy_alloc *alloc;
    const struct msy_log *log;
    const meshsync_options *options;
    struct msy_entropy entropy;
    struct msy_store *store;
    const struct msy_identity *identity;
    struct msy_remember *remember;

    void *node; /* For the functions below. They never block. */
    /* From any thread: tells the application. words may be NULL. */
    void (*notice)(void *node, meshsync_event_type type, uint32_t space, const uint8_t *device,
                   const char *words);

    /* On the loop's thread: */
    /* Passes an effect to the replica machine (couple/couple.h). Not OK: it was not taken. */
    meshsync_status (*submit)(void *node, const struct msy_mesh_effect *effect);
    /* True while so much waits for the replica machine that links must not be read. When that ends,
     * the node calls msy_network_again(). */
    bool (*busy)(void *node);
    /* What peers hold has changed. */
    void (*held)(void *node);
    /* Does the node's own work on this thread. committed: there was a commit. Returns when to call
     * this again, monotonic ms; 0: as soon as the loop has done other work. */
    uint64_t (*turn)(void *node, bool committed);
    /* Sessions have ended: end the replica machine, too. */
    void (*stop)(void *node);
    /* True when the replica machine has ended. The node calls msy_network_again() then. */
    bool (*stopped)(void *node);
    /* Ends all work that still waits for peers. */
    void (*end)(void *node);
    /* The loop has ended, and this was its last call. The node may free the network. */
    void (*ended)(void *node);
};

struct uv_loop_s;
struct msy_network; /* Opaque. */

/* E_NO_MEMORY, E_RESOURCE. */
meshsync_status msy_network_new(const struct msy_net_port *port, struct msy_network **net);
void msy_network_free(struct msy_network *net);
/* Shows peers and statistics of a mesh machine that a simulation runs; NULL: it has ended. */
void msy_network_show(struct msy_network *net, struct msy_mesh *mesh);
meshsync_status msy_network_start(struct msy_network *net, enum msy_net_mode mode,
                                  struct uv_loop_s *loop, meshsync_error *error);
bool msy_network_started(const struct msy_network *net);
enum msy_net_mode msy_network_mode(const struct msy_network *net);
/* True on the thread that runs the loop. */
bool msy_network_here(const struct msy_network *net);
/* Closes a started network, and returns when the loop has ended. */
void msy_network_close(struct msy_network *net);
/* Begins to close a started network. `ended` of the port tells the end. */
void msy_network_close_async(struct msy_network *net);

/* Sends an event to the mesh machine. The event is dropped if the network is not started. If there
 * is no memory, the node closes its sessions; new sessions then catch up, so no data is lost. */
void msy_network_tell(struct msy_network *net, const struct msy_mesh_event *event);
void msy_network_committed(struct msy_network *net);
/* Calls `turn` of the port, and continues whatever waits. */
void msy_network_again(struct msy_network *net);
void msy_network_restart(struct msy_network *net);
/* Restarts the mesh machine because the store is full. It takes nothing in for a while. */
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
/* Sets whether links cost money, also for later mesh machines. */
void msy_network_meter(struct msy_network *net, meshsync_metered metered);
uint64_t msy_network_metered(const struct msy_network *net);

meshsync_status msy_network_peer_at(struct msy_network *net, uint32_t index,
                                    meshsync_peer_info *info);
meshsync_status msy_network_refusal_at(struct msy_network *net, uint32_t index, uint32_t *space,
                                       meshsync_refusal *refusal);
meshsync_status msy_network_member_at(struct msy_network *net, uint32_t index,
                                      meshsync_member_info *info);
void msy_network_get_stats(struct msy_network *net, struct msy_mesh_stats *stats);
/* Calls msy_mesh_get_round(); E_NOT_FOUND while there is no mesh machine. */
meshsync_status msy_network_get_round(struct msy_network *net, uint64_t id,
                                      struct msy_pace_round *round);
/* Calls msy_couple_lacking(). */
bool msy_network_lacking(struct msy_network *net, uint32_t space, const struct msy_tip *tip);
/* The time of day at the peers. */
void msy_network_get_peer_time(struct msy_network *net, struct msy_peer_time *at_peers);
/* Calls msy_mesh_agreement(). Nobody agrees while there is no mesh machine. */
void msy_network_agreement(struct msy_network *net, uint32_t space, uint64_t lsn,
                           struct msy_agreement *agreement);
/* Calls msy_mesh_holders(). E_UNREACHABLE while there is no mesh machine. */
meshsync_status msy_network_holders(struct msy_network *net, uint32_t space,
                                    const struct msy_tip *tip, const uint8_t *peer,
                                    uint32_t *count);

/* For MSY_NET_EXTERNAL only. */
int msy_network_fd(const struct msy_network *net);
int msy_network_timeout_ms(const struct msy_network *net);
/* May free the network. */
void msy_network_process(struct msy_network *net);

#endif
