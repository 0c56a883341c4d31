/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Inside of the network, for the files of this folder. Only the loop's thread steps the mesh
 * machine. Other threads pass events through the inbox. To show peers, they read the machine under
 * mesh_lock. The loop's thread holds this lock only during a step, which is short.
 */
#ifndef MSY_NET_NETWORK_H
#define MSY_NET_NETWORK_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/socket.h>

#include <uv.h>

#include "couple/couple.h"
#include "net/bounds.h"
#include "net/net.h"

struct msy_link;
struct msy_listener;
struct msy_lan;
struct msy_ports;

/* An event for the mesh machine, or a socket that listens. */
struct msy_post {
    struct msy_post *next;
    struct msy_mesh_event event; /* event.text, if set, points to text below. */
    int listen_fd;               /* Not -1: accept links on this socket; event is then LISTENING or
                                    empty. */
    struct msy_lan *lan;         /* Owned; not NULL: poll these sockets. */
    size_t size;
    char text[]; /* The event's text, followed by the event's bytes. */
};

struct msy_network {
    struct msy_net_port port;
    enum msy_net_mode mode;
    uv_loop_t *loop; /* The caller's loop, or &own_loop. */
    uv_loop_t own_loop;
    pthread_t thread;        /* MSY_NET_THREAD: must be joined or detached. */
    _Atomic(pthread_t) self; /* The thread that runs the loop; 0: none yet. */
    _Atomic bool started;
    _Atomic uint64_t metered; /* enum meshsync_metered. */

    /* Only the loop's thread uses the members from here to mesh_lock. */
    uv_async_t async;
    uv_timer_t timer;
    uv_check_t check; /* Called after each poll. */
    bool due;         /* A callback has left work for the loop. */
    uint32_t handles; /* Open handles and requests of libuv. */
    struct msy_mesh_effects effects;
    uint64_t mesh_timer_ms;
    struct msy_link *links; /* All links that are not destroyed. */
    uint32_t links_count;
    uint32_t links_timed; /* Number of links with a deadline. */
    struct msy_link *buckets[MSY_LINK_BUCKETS];
    struct msy_link *dirty; /* Links to settle before the loop continues. */
    uint32_t link_next;     /* Next number of an accepted link, even. */
    struct msy_listener *listeners;
    uint32_t listeners_count;
    struct msy_lan *lan;        /* Owned; NULL: no beacons. */
    uint64_t hosts_at_ms;       /* When to check this machine's own addresses. */
    bool names;                 /* At least one peer is dialled by its host name. */
    uint64_t names_at_ms;       /* When to look names up again. */
    uint64_t names_looked_ms;   /* When names were looked up last, */
    uint64_t names_wait_ms;     /* and the pause after the next look-up. */
    struct msy_lookup *lookups; /* Owned: names that are being looked up. */
    uint32_t lookups_count;
    uint64_t turn_at_ms; /* When to call port.turn again at the latest. */
    bool turn_committed; /* There was a commit since the last call of port.turn. */
    bool paused;         /* The node does not read its links now. */
    bool armed;          /* A watcher was added after the loop polled last (MSY_NET_EXTERNAL). */
    bool settling;
    uint64_t anew_at_ms;           /* When the mesh machine failed last; 0: never. */
    uint64_t anew_wait_ms;         /* The wait after that failure; 0: none. */
    uint64_t anew_until_ms;        /* Start no new machine before this time. */
    uint64_t full_wait_ms;         /* How long nothing was taken in when the store was full last, */
    uint64_t full_until_ms;        /* and until when. */
    bool fed;                      /* The machine knows where the node listens and which peers to
                                      dial. */
    uint8_t *read_buffer;          /* MSY_LINK_READ_BYTES; owned. */
    struct msy_verified *verified; /* Owned; used by this thread only. NULL: no memory. */
    struct msy_judges judges;      /* The same. */
    struct msy_mesh_stats base;    /* Sums of earlier machines. */
    enum { MSY_NET_OPEN = 0, MSY_NET_CLOSING = 1, MSY_NET_ENDING = 2, MSY_NET_ENDED = 3 } phase;
    uint64_t close_at_ms; /* When to stop saying goodbye. */
    bool stopped;         /* The replica machine has ended. */

    pthread_mutex_t mesh_lock; /* Guards mesh; held during each step. */
    struct msy_mesh *mesh;

    pthread_mutex_t lock; /* Guards the inbox, which is all members below. */
    bool open;            /* The inbox accepts posts. */
    bool awake;           /* async may wake the loop. */
    struct msy_post *posts_first, *posts_tail;
    bool restart;
    bool full;               /* Restart because the store is full: wait before it. */
    bool listened;           /* The node has listened in this run. */
    bool beacons;            /* The node sends beacons on the local network. */
    bool mapping;            /* Routers are asked for ports. */
    struct msy_ports *ports; /* Owned, with a thread of its own; NULL: none yet, or no more. */
    struct sockaddr_storage listens[MSY_LISTENERS_MAX]; /* Addresses of the listening sockets. */
    uint32_t listens_count;
    bool committed;                /* There was a commit. */
    struct msy_peer_time at_peers; /* The time of day at the peers. */
    bool close_wanted;
    char (*dials)[MESHSYNC_ADDRESS_BYTES_MAX]; /* Owned, dials_cap of them. */
    uint32_t dials_count, dials_cap;
};

/* --- inbox.c: from any thread --- */

/* Copies an event. NULL: no memory. */
struct msy_post *msy_post_new(struct msy_network *net, const struct msy_mesh_event *event);
/* Puts a post into the inbox and wakes the loop. Call this under the lock, while the inbox is
 * open. */
void msy_post_append(struct msy_network *net, struct msy_post *post);
/* Takes all posts; the caller frees them. */
struct msy_post *msy_posts_take(struct msy_network *net);
/* Sets whether other threads may put posts into the inbox (open) and wake the loop (awake). */
void msy_network_set_open(struct msy_network *net, bool open, bool awake);
/* Asks the loop to close. The network may be gone when this returns. */
void msy_network_ask_close(struct msy_network *net);
/* Gets the address of a listening socket by its index. False after the last. */
bool msy_network_listens_at(struct msy_network *net, uint32_t index, struct sockaddr_storage *name);
/* Gets a dialled address by its index. False after the last. */
bool msy_network_dial_at(struct msy_network *net, uint32_t index, char *text);
/* The mapper of router ports, not owned by the caller; NULL: there is none. */
struct msy_ports *msy_network_ports(struct msy_network *net);

/* --- handles.c: for callbacks of libuv, on the loop's thread --- */

/* Notes that the loop has work, which it does when this poll is over. Callbacks that run after
 * that, as those of closed handles, call msy_network_again() instead. */
void msy_network_due(struct msy_network *net);
/* Counts a closed handle. Must be the last call, for the node may be freed with the last handle. */
void msy_network_handle_gone(struct msy_network *net);

/* --- machine.c: on the loop's thread --- */

meshsync_status msy_network_open_mesh(struct msy_network *net, meshsync_error *error);
/* Passes an event to the mesh machine. What it asks for is added to net->effects, which
 * msy_network_settle() performs. */
void msy_network_step(struct msy_network *net, struct msy_mesh_event *event);
/* Ends the mesh machine and keeps its counters. True if it made progress: it sent changes, or got
 * changes into the store. */
bool msy_network_close_mesh(struct msy_network *net);

/* --- restart.c: on the loop's thread --- */

/* Tells a new machine where the node listens and which peers to dial. */
void msy_network_feed(struct msy_network *net);
/* Starts a new machine without links, now or after a wait, and feeds it. full: the store has no
 * room. */
void msy_network_renew(struct msy_network *net, bool full);

/* --- network.c: on the loop's thread --- */

/* Does all due work, in rounds. */
void msy_network_settle(struct msy_network *net);

#endif
