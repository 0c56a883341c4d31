/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Ports of a router that lead to this node's listeners. They are requested, renewed, and returned
 * at the end. While they work, the mesh machine uses them as addresses of this node.
 *
 * A separate thread does this, because the libraries behind net/gateway.h block. The node does not
 * wait for the thread if a library call blocks while the node closes. So everything that the thread
 * uses is in this struct, whose memory does not belong to the node. The thread uses the
 * network only under the lock.
 */
#ifndef MSY_NET_PORTS_H
#define MSY_NET_PORTS_H

#include <pthread.h>

#include "net/gateway.h"
#include "net/network.h"

enum { MSY_PORTS_TEXT_BYTES = 32, MSY_PORTS_AT_BYTES = 256 };

struct msy_port {
    struct msy_mapping mapping;
    uint64_t until_ms;               /* When the lease ends. */
    bool held;                       /* The router may have this mapping, so it must be returned, */
    uint32_t kind;                   /* by the protocol that requested it. */
    char text[MSY_PORTS_TEXT_BYTES]; /* The public "host:port" that was announced; "": none. */
};

struct msy_ports {
    struct msy_alloc alloc; /* Uses the C library, because the thread may outlive the node. */
    pthread_t thread;
    int wake_fd; /* An eventfd that signals a new listener, or the end. */

    /* Only the thread uses the members from here to lock. */
    const struct msy_gateway_kind *kinds[MSY_GATEWAY_KINDS];
    void *states[MSY_GATEWAY_KINDS];
    uint32_t kinds_count;
    uint32_t kind; /* The protocol that worked last. */
    struct msy_gateway gateway;
    char at[MSY_PORTS_AT_BYTES];
    uint64_t retry_ms; /* Wait after the next failure. */
    bool complained;

    pthread_mutex_t lock;    /* Guards the members below, and keeps net alive while the thread uses
                                it. */
    struct msy_network *net; /* NULL: the node is closing or freed. */
    bool stopping;
    bool done;                                /* The thread has finished and can be joined. */
    bool left;                                /* No thread joins this one, so it frees this struct
                                                 itself. */
    struct msy_port ports[MSY_LISTENERS_MAX]; /* Only the thread writes to them. */
    uint32_t ports_count;
};

/* Starts the thread. For `at` see the gateway of meshsync_node_map_ports(). E_UNSUPPORTED,
 * E_INVALID, E_RESOURCE. */
meshsync_status msy_ports_start(struct msy_network *net, const char *at, struct msy_ports **ports,
                                meshsync_error *error);
/* Tells the thread to look for new listeners. Does not block. */
void msy_ports_wake(struct msy_ports *ports);
/* Tells the thread to return all ports, because the node closes. Does not block. */
void msy_ports_stop(struct msy_ports *ports);
/* True when all ports were returned, also for NULL. */
bool msy_ports_done(struct msy_ports *ports);
/* Frees ports after msy_ports_stop(), or lets the thread do so when it ends. Does not block. */
void msy_ports_leave(struct msy_ports *ports);
/* Gets a public address by its index; text has MSY_PORTS_TEXT_BYTES bytes. False after the last. */
bool msy_ports_at(struct msy_ports *ports, uint32_t index, char *text);

#endif
