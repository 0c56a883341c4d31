/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The internal state of the network layer, shared by the files in this directory. Only the loop
 * thread runs the mesh state machine. Other threads send it events through the inbox, and may query
 * it while holding mesh_lock. The loop thread holds that lock only while the state machine handles
 * an event.
 */
#ifndef MSY_NET_NETWORK_H
#define MSY_NET_NETWORK_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/socket.h>

#include <uv.h>

#include "base/limits.h"
#include "couple/couple.h"
#include "net/net.h"

/* Number of buckets in the hash table that finds a link by its number. */
#define MSY_LINK_BUCKETS 256u
/* Maximum number of listening sockets whose addresses the node keeps track of. */
#define MSY_LISTENERS_MAX 16u
/* Maximum number of passes over pending work before the event loop polls for other events. */
#define MSY_SETTLE_ROUNDS_MAX 16

enum msy_tcp_direction { MSY_TCP_SEND = 0, MSY_TCP_RECEIVE = 1, MSY_TCP_DIRECTIONS = 2 };

struct msy_link;
struct msy_listener;
struct msy_lan;
struct msy_port_mapper;

/* An inbox entry: an event for the mesh state machine, or sockets for the loop to take over. */
struct msy_post {
    struct msy_post *next;
    struct msy_mesh_event event; /* If event.text is set, it points to the `text` member below. */
    int listen_fd;               /* A listening socket to take over, or -1. */
    struct msy_lan *lan;         /* Multicast sockets to take over (owned), or NULL. */
    struct msy_buf buffer;       /* Holds the event's bytes, unless they follow its text. */
    size_t size;
    char text[];
};

struct msy_network {
    struct msy_net_port port;
    struct msy_proxy *proxy; /* Owned, or NULL. */
    enum msy_net_mode mode;
    uv_loop_t *loop; /* The caller's loop, or &own_loop. */
    uv_loop_t own_loop;
    pthread_t thread;        /* The loop's thread in mode MSY_NET_THREAD. Must be joined or
                                detached. */
    _Atomic(pthread_t) self; /* The thread that runs the loop, or 0 if none yet. */
    _Atomic bool started;
    _Atomic uint64_t metered; /* enum meshsync_metered. */
    struct {
        _Atomic uint64_t bytes, until_ms;
    } tcp_limits[MSY_TCP_DIRECTIONS]; /* The buffer that last limited a transfer. */

    /* Only the loop thread uses the members from here to mesh_lock. */
    uv_async_t async;
    uv_timer_t timer;
    uv_check_t check; /* Called after each poll. */
    bool due;         /* True if a libuv callback has left work for the loop. */
    uint32_t handles; /* Number of open libuv handles and requests. */
    struct msy_mesh_effects effects;
    uint64_t mesh_timer_ms;
    struct msy_link *links; /* All links that are not destroyed. */
    uint32_t links_count;
    uint32_t links_timed; /* Number of links with a deadline. */
    struct msy_link *buckets[MSY_LINK_BUCKETS];
    struct msy_link *dirty; /* Links with pending work. */
    uint32_t link_next;     /* Number for the next accepted link; always even. */
    struct msy_listener *listeners;
    uint32_t listeners_count;
    struct msy_lan *lan;        /* Owned, or NULL if LAN discovery is off. */
    uint64_t local_at_ms;       /* When to check this machine's own addresses. */
    uint64_t monitor_at_ms;     /* When to ask the kernel about busy links. */
    bool has_dns_names;         /* True if at least one peer is dialled by its host name. */
    uint64_t dns_at_ms;         /* When to resolve host names again. */
    uint64_t dns_last_ms;       /* When host names were last resolved. */
    uint64_t dns_wait_ms;       /* Time to wait after the next DNS lookup. */
    struct msy_lookup *lookups; /* DNS lookups in progress; owned. */
    uint32_t lookups_count;
    uint64_t turn_at_ms; /* Deadline for the next call of port.turn. */
    bool turn_committed; /* True if there was a commit since the last call of port.turn. */
    bool paused;         /* True while reading from links is paused for backpressure. */
    bool armed;          /* True if a libuv watcher was added since the last poll. Used in mode
                            MSY_NET_EXTERNAL. */
    bool settling;
    uint64_t failed_at_ms;          /* When the mesh state machine last failed, or 0 if never. */
    uint64_t restart_wait_ms;       /* Backoff delay after the last failure, or 0 for none. */
    uint64_t restart_at_ms;         /* Earliest time to restart the mesh state machine. */
    uint64_t full_wait_ms;          /* Length of the last pause in receiving changes after the store
                                       became full. */
    uint64_t full_until_ms;         /* Time at which the node accepts incoming changes again. */
    bool fed;                       /* True if the mesh state machine has been given the listening
                                       addresses and the peers to dial. */
    uint8_t *read_buffer;           /* MSY_LINK_READ_BYTES; owned. */
    struct msy_sig_cache *verified; /* Signature cache (owned), or NULL if out of memory. */
    struct msy_perms_cache perms_cache; /* Cache of permission snapshots. */
    struct msy_mesh_stats base;         /* Statistics accumulated before the last restart of the
                                           mesh state machine. */
    enum { MSY_NET_OPEN = 0, MSY_NET_CLOSING = 1, MSY_NET_ENDING = 2, MSY_NET_ENDED = 3 } phase;
    uint64_t close_at_ms; /* Deadline for the graceful shutdown. */
    bool stopped;         /* True if the replica state machine has stopped. */

    pthread_mutex_t mesh_lock; /* Guards `mesh`; held while the mesh state machine handles an
                                  event. */
    struct msy_mesh *mesh;

    pthread_mutex_t lock; /* Guards the inbox, which consists of all members below. */
    bool open;            /* True if the inbox accepts new entries. */
    bool awake;           /* True while the `async` handle is open, so that other threads may use it
                             to wake the loop. */
    struct msy_post *posts_first, *posts_tail;
    bool restart;
    bool full;                     /* True if the requested restart is due to a full store. */
    bool listened;                 /* True if the node has opened a listener since it started. */
    bool beacons;                  /* True if the node sends beacons on the local network. */
    bool mapping;                  /* True if port mapping is enabled. */
    struct msy_port_mapper *ports; /* The port mapper (owned), or NULL if it is not running. */
    struct sockaddr_storage listens[MSY_LISTENERS_MAX]; /* Addresses of the listening sockets. */
    uint32_t listens_count;
    bool committed;                 /* True if there was a commit that the loop has not yet seen. */
    struct msy_peer_time peer_time; /* Estimate of the peers' wall-clock time. */
    bool close_wanted;
    char (*dials)[MESHSYNC_ADDRESS_BYTES_MAX]; /* Addresses to dial; owned. */
    uint32_t dials_count, dials_cap;
};

/* --- net/inbox.c: callable from any thread --- */

/* Creates an inbox entry that holds a copy of `event`, and may take its buffer. Returns NULL if out
 * of memory. */
struct msy_post *msy_post_new(struct msy_network *net, const struct msy_mesh_event *event);
void msy_post_free(struct msy_network *net, struct msy_post *post);
/* Adds an entry to the inbox and wakes the event loop. The caller must hold net->lock, and the
 * inbox must be open. */
void msy_post_append(struct msy_network *net, struct msy_post *post);
/* Removes and returns all inbox entries. The caller must free the entries. */
struct msy_post *msy_posts_take(struct msy_network *net);
/* Sets what other threads may do. `open` allows adding entries to the inbox, and `awake` allows
 * waking the event loop. */
void msy_network_set_open(struct msy_network *net, bool open, bool awake);
/* Asks the loop to close. The network may already be freed when this returns. */
void msy_network_ask_close(struct msy_network *net);
/* Gets the address of the listening socket at `index`. Returns false if `index` is past the end. */
bool msy_network_listens_at(struct msy_network *net, uint32_t index, struct sockaddr_storage *name);
/* Gets the entry at `index` in the list of addresses to dial. Returns false if `index` is past the
 * end. */
bool msy_network_dial_at(struct msy_network *net, uint32_t index, char *text);
/* Returns the port mapper (borrowed), or NULL if there is none. */
struct msy_port_mapper *msy_network_ports(struct msy_network *net);

/* --- net/libuv_handles.c: for libuv callbacks, on the loop thread --- */

/* Tells the event loop to do pending work after the current poll. Callbacks that run later in the
 * iteration, such as close callbacks, must use msy_network_wake() instead. */
void msy_network_due(struct msy_network *net);
/* Records that a libuv handle was closed. This must be the callback's last action, because closing
 * the last handle may free the node. */
void msy_network_handle_gone(struct msy_network *net);

/* --- net/mesh_driver.c: on the loop thread --- */

meshsync_status msy_network_open_mesh(struct msy_network *net, meshsync_error *error);
/* Passes an event to the mesh state machine. The resulting effects are appended to net->effects,
 * and msy_network_settle() performs them later. */
void msy_network_step(struct msy_network *net, struct msy_mesh_event *event);
/* Closes the mesh state machine and keeps its statistics. Returns true if the state machine sent or
 * stored any changes. */
bool msy_network_close_mesh(struct msy_network *net);

/* --- net/mesh_restart.c: on the loop thread --- */

/* Gives a new mesh state machine the node's listening addresses and the peers to dial. */
void msy_network_feed(struct msy_network *net);
/* Closes all links and restarts the mesh state machine, immediately or after a backoff. `full` is
 * true if the restart is due to a full store. */
void msy_network_replace_mesh(struct msy_network *net, bool full);

/* --- net/network.c: on the loop thread --- */

/* Performs pending work, in at most MSY_SETTLE_ROUNDS_MAX passes. */
void msy_network_settle(struct msy_network *net);

#endif
