/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Asks routers to forward ports: one interface to libnatpmp and miniupnpc. The libraries are not
 * linked, but loaded when a node first needs them, so that other programs do not depend on them.
 * Their headers were used at build time.
 *
 * All functions block. Only the thread of net/ports.c calls them.
 */
#ifndef MSY_NET_GATEWAY_H
#define MSY_NET_GATEWAY_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <meshsync/status.h>

#include "base/alloc.h"
#include "net/bounds.h"

/* A router, and the addresses on both of its sides. */
struct msy_gateway {
    const char *at;         /* The only router to ask, not owned; NULL: any router. */
    int wake_fd;            /* Becomes readable when calls must stop waiting for answers. */
    struct in_addr inside;  /* Set by find: this node's address towards the router */
    struct in_addr outside; /* and the router's public address. */
};

/* A port of the router that leads to a port of this node. */
struct msy_mapping {
    uint16_t inside;  /* Ours. */
    uint16_t outside; /* In: the wanted port of the router. Out: the port that the router gave. */
    uint32_t lease_s; /* Out: how long the mapping lasts. */
};

/* One protocol. state is the result of open(). */
struct msy_gateway_kind {
    const char *name;
    /* Loads the library. NULL: this machine does not have it, or there is no memory. */
    void *(*open)(struct msy_alloc *alloc);
    void (*close)(void *state, struct msy_alloc *alloc);
    /* Finds a router, or checks that it still answers. E_UNREACHABLE; E_CANCELLED: wake_fd became
     * readable; E_INVALID: this protocol cannot use `at`. */
    meshsync_status (*find)(void *state, struct msy_gateway *gateway);
    /* Creates or renews a mapping. E_UNREACHABLE, E_CANCELLED. */
    meshsync_status (*map)(void *state, const struct msy_gateway *gateway,
                           struct msy_mapping *mapping);
    void (*unmap)(void *state, const struct msy_gateway *gateway,
                  const struct msy_mapping *mapping);
};

/* The protocols that this library was built with, at most MSY_GATEWAY_KINDS. */
enum { MSY_GATEWAY_KINDS = 2 };
extern const struct msy_gateway_kind msy_gateway_natpmp, msy_gateway_upnp;
/* Gets a protocol by its index. NULL after the last. */
const struct msy_gateway_kind *msy_gateway_kind_at(size_t index);

/* A function of a library, by name. */
struct msy_gateway_call {
    const char *name;
    void *pointer; /* Address of the function pointer to set. */
};
/* Loads a library and finds its functions. NULL when the library or one of the functions is
 * missing. */
void *msy_gateway_load(const char *soname, const struct msy_gateway_call *calls, size_t count);
void msy_gateway_unload(void *library);
/* Keeps the code of this library in memory until the process ends. */
void msy_gateway_stay(void);
/* True for a public address, which peers outside can dial. */
bool msy_gateway_good(struct in_addr outside);

/* The build passes the names of the libraries without quotes, because quotes would have to pass
 * through make and a shell. */
#define MSY_GATEWAY_TEXT(name) MSY_GATEWAY_TEXT_OF(name)
#define MSY_GATEWAY_TEXT_OF(name) #name

#endif
