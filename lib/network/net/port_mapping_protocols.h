/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A common interface to NAT-PMP (libnatpmp) and UPnP (miniupnpc) for asking a router to forward
 * ports. Only the headers of these libraries are needed at build time. The libraries are loaded
 * when a node first maps ports, so a program that never maps ports does not need them.
 *
 * The protocol functions block, so only the thread of net/port_mapping.c calls them.
 */
#ifndef MSY_NET_PORT_MAPPING_PROTOCOLS_H
#define MSY_NET_PORT_MAPPING_PROTOCOLS_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <meshsync/status.h>

#include "base/alloc.h"
#include "base/limits.h"

/* Timeout for a router's reply, in ms. */
#define MSY_PORTS_ANSWER_MS 2000
/* Lease time that the node requests for a port mapping, in seconds. */
#define MSY_PORTS_LEASE_S 3600u
/* Maximum interval between renewals of a port mapping, in ms. The interval is much shorter than the
 * lease, because a router loses its mappings when it restarts. */
#define MSY_PORTS_RENEW_MS 300000u
/* Delay before a failed port mapping is retried, in ms. The delay doubles after each failure, up to
 * MSY_PORTS_RENEW_MS. */
#define MSY_PORTS_RETRY_MS_MIN 1000u

/* A router, with the internal and external addresses of the mapping. */
struct msy_gateway {
    const char *at;         /* The router to use (borrowed), or NULL to discover one. */
    int wake_fd;            /* Becomes readable when calls must stop waiting for answers. */
    struct in_addr inside;  /* This node's address on the router's network; set by find(). */
    struct in_addr outside; /* The router's external address; set by find(). */
};

/* A port mapping from the router to this node. */
struct msy_mapping {
    uint16_t inside;  /* This node's port. */
    uint16_t outside; /* The router's port: requested on input, granted on output. */
    uint32_t lease_s; /* Output: the lifetime of the mapping. */
};

/* The operations of one protocol. `state` is the result of open(). */
struct msy_gateway_kind {
    const char *name;
    /* Loads the protocol's library. Returns NULL if the library is not installed or memory runs
     * out. */
    void *(*open)(struct msy_alloc *alloc);
    void (*close)(void *state, struct msy_alloc *alloc);
    /* Finds a router, or checks that the known router still answers. Returns E_UNREACHABLE if no
     * router answers, and E_CANCELLED if wake_fd became readable. Returns E_INVALID if gateway->at
     * is not valid for this protocol. */
    meshsync_status (*find)(void *state, struct msy_gateway *gateway);
    /* Creates or renews a mapping. Fails with E_UNREACHABLE or E_CANCELLED. */
    meshsync_status (*map)(void *state, const struct msy_gateway *gateway,
                           struct msy_mapping *mapping);
    void (*unmap)(void *state, const struct msy_gateway *gateway,
                  const struct msy_mapping *mapping);
};

/* The supported protocols. A build may include fewer than MSY_GATEWAY_KINDS. */
enum { MSY_GATEWAY_KINDS = 2 };
extern const struct msy_gateway_kind msy_gateway_natpmp, msy_gateway_upnp;
/* Returns the protocol at index, or NULL after the last. */
const struct msy_gateway_kind *msy_gateway_kind_at(size_t index);

/* A library function to resolve by name. */
struct msy_gateway_call {
    const char *name;
    void *pointer; /* Address of the function pointer to set. */
};
/* Loads a library and resolves its functions. Returns NULL if the library or any function is
 * missing. */
void *msy_gateway_load(const char *soname, const struct msy_gateway_call *calls, size_t count);
void msy_gateway_unload(void *library);
/* Prevents the meshsync library from being unloaded before the process ends. */
void msy_gateway_pin_library(void);
/* True if a router's external address is plausible. Multicast addresses, reserved addresses and
 * 0.0.0.0/8 are rejected. Private addresses are accepted. */
bool msy_gateway_address_valid(struct in_addr outside);

/* Turns a library's file name into a string literal. The build defines the names without quotes,
 * because quotes are hard to pass through make and a shell. */
#define MSY_GATEWAY_TEXT(name) MSY_GATEWAY_TEXT_OF(name)
#define MSY_GATEWAY_TEXT_OF(name) #name

#endif
