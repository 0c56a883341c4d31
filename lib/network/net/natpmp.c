/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Port mapping by NAT-PMP (RFC 6886), using libnatpmp. libnatpmp sends requests and reads replies.
 * This file waits for the replies itself, so that the wait can be interrupted. Each request has its
 * own socket, because libnatpmp would mistake a late reply to the previous request for the current
 * reply.
 */
#include "net/port_mapping_protocols.h"

#ifdef MSY_NATPMP_SONAME

#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include <natpmp.h>

#include "system/clock.h"

struct natpmp_state {
    void *library;
    __typeof__(initnatpmp) *init;
    __typeof__(closenatpmp) *close;
    __typeof__(sendpublicaddressrequest) *ask_address;
    __typeof__(sendnewportmappingrequest) *ask_mapping;
    __typeof__(getnatpmprequesttimeout) *timeout;
    __typeof__(readnatpmpresponseorretry) *read;
};

static void *natpmp_open(struct msy_alloc *alloc)
{
    struct natpmp_state *state = (struct natpmp_state *)msy_new(alloc, sizeof *state);
    if (state == NULL) {
        return NULL;
    }
    const struct msy_gateway_call calls[] = {
        {"initnatpmp", &state->init},
        {"closenatpmp", &state->close},
        {"sendpublicaddressrequest", &state->ask_address},
        {"sendnewportmappingrequest", &state->ask_mapping},
        {"getnatpmprequesttimeout", &state->timeout},
        {"readnatpmpresponseorretry", &state->read},
    };
    state->library = msy_gateway_load(MSY_GATEWAY_TEXT(MSY_NATPMP_SONAME), calls,
                                      sizeof calls / sizeof calls[0]);
    if (state->library == NULL) {
        msy_free(alloc, state, sizeof *state);
        return NULL;
    }
    return state;
}

static void natpmp_close(void *user, struct msy_alloc *alloc)
{
    struct natpmp_state *state = (struct natpmp_state *)user;
    msy_gateway_unload(state->library);
    msy_free(alloc, state, sizeof *state);
}

static meshsync_status natpmp_begin(const struct natpmp_state *state,
                                    const struct msy_gateway *gateway, natpmp_t *natpmp)
{
    struct in_addr at = {0};
    if (gateway->at != NULL && inet_pton(AF_INET, gateway->at, &at) != 1) {
        return MESHSYNC_E_INVALID;
    }
    memset(natpmp, 0, sizeof *natpmp);
    natpmp->s = -1;
    if (state->init(natpmp, gateway->at != NULL ? 1 : 0, at.s_addr) != 0) {
        if (natpmp->s >= 0) {
            /* libnatpmp leaves its socket open when connecting fails. */
            (void)close(natpmp->s);
        }
        return MESHSYNC_E_UNREACHABLE;
    }
    return MESHSYNC_OK;
}

/* Waits for the router's reply. libnatpmp retransmits the request in the meantime. */
static meshsync_status natpmp_answer(const struct natpmp_state *state,
                                     const struct msy_gateway *gateway, natpmp_t *natpmp,
                                     natpmpresp_t *answer)
{
    uint64_t until_ms = msy_clock_mono_ms() + MSY_PORTS_ANSWER_MS;
    for (;;) {
        struct timeval left = {0};
        struct pollfd polled[2] = {{.fd = natpmp->s, .events = POLLIN},
                                   {.fd = gateway->wake_fd, .events = POLLIN}};
        uint64_t now_ms = msy_clock_mono_ms();
        if (now_ms >= until_ms || state->timeout(natpmp, &left) != 0) {
            return MESHSYNC_E_UNREACHABLE;
        }
        int64_t wait_ms = (int64_t)left.tv_sec * 1000 + left.tv_usec / 1000 + 1;
        int64_t max_ms = (int64_t)(until_ms - now_ms);
        wait_ms = wait_ms < 0 ? 0 : wait_ms < max_ms ? wait_ms : max_ms;
        if (poll(polled, 2, (int)wait_ms) < 0 && errno != EINTR) {
            return MESHSYNC_E_UNREACHABLE;
        }
        if ((polled[1].revents & POLLIN) != 0) {
            return MESHSYNC_E_CANCELLED;
        }
        int result = state->read(natpmp, answer);
        if (result != NATPMP_TRYAGAIN) {
            return result == 0 ? MESHSYNC_OK : MESHSYNC_E_UNREACHABLE;
        }
    }
}

static meshsync_status natpmp_find(void *user, struct msy_gateway *gateway)
{
    const struct natpmp_state *state = (const struct natpmp_state *)user;
    struct sockaddr_in name = {0};
    socklen_t name_len = sizeof name;
    natpmpresp_t answer;
    natpmp_t natpmp;
    meshsync_status status = natpmp_begin(state, gateway, &natpmp);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memset(&answer, 0, sizeof answer);
    if (state->ask_address(&natpmp) < 0 ||
        getsockname(natpmp.s, (struct sockaddr *)&name, &name_len) != 0) {
        status = MESHSYNC_E_UNREACHABLE;
    }
    if (status == MESHSYNC_OK) {
        status = natpmp_answer(state, gateway, &natpmp, &answer);
    }
    (void)state->close(&natpmp); /* An error here does not matter. */
    if (status == MESHSYNC_OK && (answer.type != NATPMP_RESPTYPE_PUBLICADDRESS ||
                                  !msy_gateway_address_valid(answer.pnu.publicaddress.addr))) {
        status = MESHSYNC_E_UNREACHABLE;
    }
    if (status == MESHSYNC_OK) {
        gateway->inside = name.sin_addr;
        gateway->outside = answer.pnu.publicaddress.addr;
    }
    return status;
}

/* Requests a mapping, or deletes it if lease_s is 0. */
static meshsync_status natpmp_ask(const struct natpmp_state *state,
                                  const struct msy_gateway *gateway, struct msy_mapping *mapping,
                                  uint32_t lease_s)
{
    natpmpresp_t answer;
    natpmp_t natpmp;
    meshsync_status status = natpmp_begin(state, gateway, &natpmp);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memset(&answer, 0, sizeof answer);
    if (state->ask_mapping(&natpmp, NATPMP_PROTOCOL_TCP, mapping->inside,
                           lease_s > 0 ? mapping->outside : 0, lease_s) < 0) {
        status = MESHSYNC_E_UNREACHABLE;
    }
    if (status == MESHSYNC_OK) {
        status = natpmp_answer(state, gateway, &natpmp, &answer);
    }
    (void)state->close(&natpmp);
    if (status == MESHSYNC_OK && (answer.type != NATPMP_RESPTYPE_TCPPORTMAPPING ||
                                  answer.pnu.newportmapping.privateport != mapping->inside)) {
        status = MESHSYNC_E_UNREACHABLE;
    }
    if (status == MESHSYNC_OK) {
        mapping->outside = answer.pnu.newportmapping.mappedpublicport;
        mapping->lease_s = answer.pnu.newportmapping.lifetime;
    }
    return status;
}

static meshsync_status natpmp_map(void *user, const struct msy_gateway *gateway,
                                  struct msy_mapping *mapping)
{
    meshsync_status status =
        natpmp_ask((const struct natpmp_state *)user, gateway, mapping, MSY_PORTS_LEASE_S);
    return status == MESHSYNC_OK && (mapping->outside == 0 || mapping->lease_s == 0)
               ? MESHSYNC_E_UNREACHABLE
               : status;
}

static void natpmp_unmap(void *user, const struct msy_gateway *gateway,
                         const struct msy_mapping *mapping)
{
    struct msy_mapping gone = *mapping;
    /* If the deletion fails, the mapping ends when its lease expires. */
    (void)natpmp_ask((const struct natpmp_state *)user, gateway, &gone, 0);
}

const struct msy_gateway_kind msy_gateway_natpmp = {
    .name = "NAT-PMP",
    .open = natpmp_open,
    .close = natpmp_close,
    .find = natpmp_find,
    .map = natpmp_map,
    .unmap = natpmp_unmap,
};

#endif
