/* SPDX-License-Identifier: Apache-2.0 */
/* Port mapping by UPnP IGD, using miniupnpc. Calls to miniupnpc cannot be interrupted, and block
 * for seconds if a router does not answer. net/port_mapping.c therefore detaches its thread at
 * shutdown if necessary. */
#include "net/port_mapping_protocols.h"

#ifdef MSY_UPNP_SONAME

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#include <miniupnpc/miniupnpc.h>
#include <miniupnpc/upnpcommands.h>

enum {
    UPNP_HOPS_MAX = 2,
    UPNP_TRIES_MAX = 4,
    UPNP_PORT_FIRST = 49152, /* Start of the dynamic port range. */
    UPNP_PORTS_COUNT = 65536 - UPNP_PORT_FIRST,
    UPNP_TAKEN = 718,           /* UPnP error: the port is mapped to another host. */
    UPNP_TAKEN_OTHERWISE = 729, /* UPnP error: the port is mapped by other means, such as
                                   manually. */
    UPNP_PERMANENT_ONLY = 725   /* UPnP error: the router supports only permanent mappings. */
};

struct upnp_state {
    void *library;
    __typeof__(upnpDiscover) *discover;
    __typeof__(freeUPNPDevlist) *free_devices;
    __typeof__(UPNP_GetValidIGD) *choose;
    __typeof__(UPNP_GetIGDFromUrl) *describe;
    __typeof__(FreeUPNPUrls) *free_urls;
    __typeof__(UPNP_GetExternalIPAddress) *address;
    __typeof__(UPNP_AddPortMapping) *add;
    __typeof__(UPNP_DeletePortMapping) *remove;
    bool found; /* True if `urls`, `data` and `inside` are valid. */
    struct UPNPUrls urls;
    struct IGDdatas data;
    char inside[64];
};

static void *upnp_open(struct msy_alloc *alloc)
{
    struct upnp_state *state = (struct upnp_state *)msy_new(alloc, sizeof *state);
    if (state == NULL) {
        return NULL;
    }
    const struct msy_gateway_call calls[] = {
        {"upnpDiscover", &state->discover},   {"freeUPNPDevlist", &state->free_devices},
        {"UPNP_GetValidIGD", &state->choose}, {"UPNP_GetIGDFromUrl", &state->describe},
        {"FreeUPNPUrls", &state->free_urls},  {"UPNP_GetExternalIPAddress", &state->address},
        {"UPNP_AddPortMapping", &state->add}, {"UPNP_DeletePortMapping", &state->remove},
    };
    state->library =
        msy_gateway_load(MSY_GATEWAY_TEXT(MSY_UPNP_SONAME), calls, sizeof calls / sizeof calls[0]);
    if (state->library == NULL) {
        msy_free(alloc, state, sizeof *state);
        return NULL;
    }
    return state;
}

static void upnp_forget(struct upnp_state *state)
{
    if (state->found) {
        state->free_urls(&state->urls);
        state->found = false;
    }
}

static void upnp_close(void *user, struct msy_alloc *alloc)
{
    struct upnp_state *state = (struct upnp_state *)user;
    upnp_forget(state);
    msy_gateway_unload(state->library);
    msy_free(alloc, state, sizeof *state);
}

/* Searches the network for routers, and selects the first one that reports an upstream
 * connection. */
static void upnp_discover(struct upnp_state *state)
{
    int error = 0;
    struct UPNPDev *devices = state->discover(MSY_PORTS_ANSWER_MS, NULL, NULL, UPNP_LOCAL_PORT_ANY,
                                              0, UPNP_HOPS_MAX, &error);
    if (devices == NULL) {
        return;
    }
#if MINIUPNPC_API_VERSION >= 18
    char outside[64];
    int chosen = state->choose(devices, &state->urls, &state->data, state->inside,
                               (int)sizeof state->inside, outside, (int)sizeof outside);
#else
    int chosen = state->choose(devices, &state->urls, &state->data, state->inside,
                               (int)sizeof state->inside);
#endif
    state->free_devices(devices);
    /* Result 2 means that the router's external address is private (double NAT). Peers in that
     * private network can still use the address. */
    state->found = chosen != 0;
    if (chosen != 1 && chosen != 2) {
        upnp_forget(state);
    }
}

/* Gets this node's address on the router's network, and the router's external address. */
static bool upnp_addresses(const struct upnp_state *state, struct msy_gateway *gateway)
{
    char outside[64] = "";
    struct in_addr found = {0};
    if (state->address(state->urls.controlURL, state->data.first.servicetype, outside) !=
            UPNPCOMMAND_SUCCESS ||
        inet_pton(AF_INET, outside, &found) != 1 || !msy_gateway_address_valid(found) ||
        inet_pton(AF_INET, state->inside, &gateway->inside) != 1) {
        return false;
    }
    gateway->outside = found;
    return true;
}

static meshsync_status upnp_find(void *user, struct msy_gateway *gateway)
{
    struct upnp_state *state = (struct upnp_state *)user;
    if (gateway->at != NULL && strncmp(gateway->at, "http://", 7) != 0) {
        return MESHSYNC_E_INVALID;
    }
    if (state->found && upnp_addresses(state, gateway)) {
        return MESHSYNC_OK; /* Keep the router found before. */
    }
    upnp_forget(state);
    if (gateway->at == NULL) {
        upnp_discover(state);
    } else {
        state->found = state->describe(gateway->at, &state->urls, &state->data, state->inside,
                                       (int)sizeof state->inside) == 1;
    }
    if (state->found && upnp_addresses(state, gateway)) {
        return MESHSYNC_OK;
    }
    upnp_forget(state);
    return MESHSYNC_E_UNREACHABLE;
}

static int upnp_add(const struct upnp_state *state, const struct msy_mapping *mapping,
                    uint32_t lease_s)
{
    char outside[16];
    char inside[16];
    char lease[16];
    (void)snprintf(outside, sizeof outside, "%u", (unsigned)mapping->outside);
    (void)snprintf(inside, sizeof inside, "%u", (unsigned)mapping->inside);
    (void)snprintf(lease, sizeof lease, "%u", (unsigned)lease_s);
    return state->add(state->urls.controlURL, state->data.first.servicetype, outside, inside,
                      state->inside, "meshsync", "TCP", NULL, lease);
}

static meshsync_status upnp_map(void *user, const struct msy_gateway *gateway,
                                struct msy_mapping *mapping)
{
    const struct upnp_state *state = (const struct upnp_state *)user;
    uint32_t lease_s = MSY_PORTS_LEASE_S;
    uint32_t other = mapping->inside + (ntohl(gateway->inside.s_addr) & 0xff) * 64;
    int result = UPNP_TAKEN;
    for (uint32_t i = 0; i < UPNP_TRIES_MAX && result == UPNP_TAKEN; i++) {
        if (i > 0) { /* If the previous port was taken, try another. The choice depends on this
                        node's IP address, so that nodes behind one router try different ports. */
            mapping->outside = (uint16_t)(UPNP_PORT_FIRST + (other + i) % UPNP_PORTS_COUNT);
        }
        result = upnp_add(state, mapping, lease_s);
        if (result == UPNP_PERMANENT_ONLY) {
            lease_s = 0;
            result = upnp_add(state, mapping, lease_s);
        }
        result = result == UPNP_TAKEN_OTHERWISE ? UPNP_TAKEN : result;
    }
    mapping->lease_s = MSY_PORTS_LEASE_S; /* Check permanent mappings as often as leased ones. */
    return result == UPNPCOMMAND_SUCCESS ? MESHSYNC_OK : MESHSYNC_E_UNREACHABLE;
}

static void upnp_unmap(void *user, const struct msy_gateway *gateway,
                       const struct msy_mapping *mapping)
{
    const struct upnp_state *state = (const struct upnp_state *)user;
    char outside[16];
    (void)gateway;
    (void)snprintf(outside, sizeof outside, "%u", (unsigned)mapping->outside);
    if (state->found) { /* If no router is known, the mapping ends when its lease expires. */
        (void)state->remove(state->urls.controlURL, state->data.first.servicetype, outside, "TCP",
                            NULL);
    }
}

const struct msy_gateway_kind msy_gateway_upnp = {
    .name = "UPnP",
    .open = upnp_open,
    .close = upnp_close,
    .find = upnp_find,
    .map = upnp_map,
    .unmap = upnp_unmap,
};

#endif
