/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The port mapper asks a router to forward ports to this node's listeners, renews the mappings, and
 * deletes them at shutdown. The mesh state machine advertises each active mapping as an address of
 * this node.
 *
 * The mapper has its own thread, because the NAT-PMP and UPnP libraries block. A closing node waits
 * only a limited time, so the thread may outlive the node. All of the thread's data is therefore in
 * struct msy_port_mapper, which is allocated with malloc. The thread accesses the network only
 * while holding the mapper's lock.
 */
#ifndef MSY_NET_PORT_MAPPING_H
#define MSY_NET_PORT_MAPPING_H

#include <pthread.h>

#include "net/listener.h"
#include "net/network.h"
#include "net/port_mapping_protocols.h"

enum { MSY_PORTS_TEXT_BYTES = 32, MSY_PORTS_AT_BYTES = 256 };

struct msy_port {
    struct msy_mapping mapping;
    uint64_t until_ms;               /* When the lease ends. */
    bool held;                       /* True if the router may have this mapping, which must then be
                                        deleted at shutdown. */
    uint32_t kind;                   /* Index of the protocol that requested the mapping. */
    char text[MSY_PORTS_TEXT_BYTES]; /* The advertised external "host:port", or "". */
};

struct msy_port_mapper {
    struct msy_alloc alloc; /* Uses malloc, because the thread may outlive the node. */
    pthread_t thread;
    int wake_fd; /* An eventfd that signals a new listener or shutdown. */

    /* Only the mapper's thread uses the members from here to `lock`. */
    const struct msy_gateway_kind *kinds[MSY_GATEWAY_KINDS];
    void *states[MSY_GATEWAY_KINDS];
    uint32_t kinds_count;
    uint32_t kind; /* Index of the protocol that last succeeded. */
    struct msy_gateway gateway;
    char at[MSY_PORTS_AT_BYTES];
    uint64_t retry_ms; /* Delay after the next failure. */
    bool warned;

    pthread_mutex_t lock;    /* Guards the members below, and prevents `net` from being freed while
                                the thread uses it. */
    struct msy_network *net; /* NULL once the node is closing or freed. */
    bool stopping;
    bool done;                                /* True if the thread has finished and can be
                                                 joined. */
    bool detached;                            /* True if the thread is detached and must free this
                                                 struct itself. */
    struct msy_port ports[MSY_LISTENERS_MAX]; /* Written only by the mapper's thread. */
    uint32_t ports_count;
};

/* Starts the thread. `at` is the gateway argument of meshsync_node_map_ports(). Fails with
 * E_UNSUPPORTED, E_INVALID, E_RESOURCE or E_NO_MEMORY. */
meshsync_status msy_port_mapper_start(struct msy_network *net, const char *at,
                                      struct msy_port_mapper **ports, meshsync_error *error);
/* Tells the thread to look for new listeners. Does not block. */
void msy_port_mapper_wake(struct msy_port_mapper *ports);
/* Tells the thread to delete all mappings and exit. Does not block. */
void msy_port_mapper_stop(struct msy_port_mapper *ports);
/* True once the thread has finished, or if ports is NULL. */
bool msy_port_mapper_done(struct msy_port_mapper *ports);
/* Frees the mapper; call msy_port_mapper_stop() first. If the mapper's thread is still running,
 * that thread frees the mapper on exit. Does not block. */
void msy_port_mapper_release(struct msy_port_mapper *ports);
/* Copies the external address at `index` to `text`, which must hold MSY_PORTS_TEXT_BYTES bytes.
 * Returns false if `index` is past the end. */
bool msy_port_mapper_at(struct msy_port_mapper *ports, uint32_t index, char *text);

#endif
