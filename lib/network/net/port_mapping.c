/* SPDX-License-Identifier: Apache-2.0 */
/* The port mapping thread, which creates, renews and deletes mappings by NAT-PMP or UPnP. */
#include "net/port_mapping.h"

#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/error.h"
#include "net/address.h"
#include "net/listener.h"
#include "net/port_mapping_protocols.h"
#include "system/clock.h"
#include "system/thread.h"

/* ---- Reporting ---- */

/* Reports a new or lost mapping to the mesh state machine, the log and the event queues. The caller
 * must hold ports->lock. */
static void ports_report(struct msy_port_mapper *ports, const char *text, uint32_t kind, bool lost)
{
    struct msy_mesh_event event = {.type = MSY_MESH_OUTSIDE,
                                   .text = text,
                                   .status = lost ? MESHSYNC_E_UNREACHABLE : MESHSYNC_OK};
    if (ports->net == NULL) {
        return;
    }
    msy_network_post(ports->net, &event);
    const struct msy_net_port *port = &ports->net->port;
    port->notice(port->node, lost ? MESHSYNC_EVENT_UNMAPPED : MESHSYNC_EVENT_MAPPED, 0, NULL, text);
    msy_log_write(ports->net->port.log, lost ? MSY_LOG_WARN : MSY_LOG_INFO, "ports",
                  lost ? "mapping %s was lost" : "%s mapped by %s", text, ports->kinds[kind]->name);
}

static void ports_lose(struct msy_port_mapper *ports, struct msy_port *port)
{
    (void)pthread_mutex_lock(&ports->lock);
    if (port->text[0] != '\0') {
        ports_report(ports, port->text, port->kind, true);
        port->text[0] = '\0';
    }
    port->held = false; /* The router may have reassigned the port by now. */
    (void)pthread_mutex_unlock(&ports->lock);
}

/* Logs a warning. Further warnings are suppressed until a port mapping succeeds. */
static void ports_warn_once(struct msy_port_mapper *ports, const char *message)
{
    (void)pthread_mutex_lock(&ports->lock);
    if (!ports->warned && ports->net != NULL) {
        msy_log_write(ports->net->port.log, MSY_LOG_WARN, "ports", "%s; retrying", message);
    }
    ports->warned = true;
    (void)pthread_mutex_unlock(&ports->lock);
}

/* ---- Mapping ---- */

static bool ports_stopping(struct msy_port_mapper *ports)
{
    (void)pthread_mutex_lock(&ports->lock);
    bool stopping = ports->stopping;
    (void)pthread_mutex_unlock(&ports->lock);
    return stopping;
}

/* Adds an entry for each new listener that the router can reach. */
static void ports_scan_listeners(struct msy_port_mapper *ports)
{
    struct sockaddr_storage listener;
    const struct sockaddr_in inside = {.sin_family = AF_INET, .sin_addr = ports->gateway.inside};
    (void)pthread_mutex_lock(&ports->lock);
    for (uint32_t i = 0; ports->net != NULL && msy_network_listens_at(ports->net, i, &listener);
         i++) {
        uint16_t port = msy_address_port_for(&listener, (const struct sockaddr *)&inside);
        uint32_t at = 0;
        while (at < ports->ports_count && ports->ports[at].mapping.inside != port) {
            at++;
        }
        if (port != 0 && at == ports->ports_count && at < MSY_LISTENERS_MAX) {
            ports->ports[at].mapping = (struct msy_mapping){.inside = port, .outside = port};
            ports->ports_count += 1;
        }
    }
    (void)pthread_mutex_unlock(&ports->lock);
}

/* Maps one port with one protocol. */
static meshsync_status ports_map(struct msy_port_mapper *ports, struct msy_port *port,
                                 uint32_t kind)
{
    char text[MSY_PORTS_TEXT_BYTES];
    char host[INET_ADDRSTRLEN] = "";
    struct msy_mapping mapping = port->mapping;
    meshsync_status status =
        ports->kinds[kind]->map(ports->states[kind], &ports->gateway, &mapping);
    if (status != MESHSYNC_OK) {
        if (status == MESHSYNC_E_CANCELLED && !port->held) { /* The request was interrupted, but the
                                                                router may still have created the
                                                                mapping. */
            port->held = true;
            port->kind = kind;
        }
        return status;
    }
    (void)inet_ntop(AF_INET, &ports->gateway.outside, host, sizeof host);
    (void)snprintf(text, sizeof text, "%s:%u", host, (unsigned)mapping.outside);
    if (strcmp(text, port->text) != 0) {
        ports_lose(ports, port);
    }
    (void)pthread_mutex_lock(&ports->lock);
    port->held = true;
    port->kind = kind;
    port->mapping = mapping;
    port->until_ms = msy_clock_mono_ms() + (uint64_t)mapping.lease_s * 1000;
    if (port->text[0] == '\0') {
        memcpy(port->text, text, sizeof text);
        ports_report(ports, text, kind, false);
    }
    (void)pthread_mutex_unlock(&ports->lock);
    return MESHSYNC_OK;
}

/* Creates or renews the mappings with one protocol (NAT-PMP or UPnP). Skips the ports that the
 * other protocol has just mapped. */
static meshsync_status ports_try(struct msy_port_mapper *ports, uint32_t kind, bool *mapped)
{
    meshsync_status status = ports->kinds[kind]->find(ports->states[kind], &ports->gateway);
    if (status == MESHSYNC_OK) {
        ports_scan_listeners(ports);
    }
    for (uint32_t i = 0; i < ports->ports_count && status == MESHSYNC_OK; i++) {
        if (!mapped[i]) {
            status = ports_stopping(ports) ? MESHSYNC_E_CANCELLED
                                           : ports_map(ports, &ports->ports[i], kind);
            mapped[i] = status == MESHSYNC_OK;
        }
    }
    return status;
}

/* Creates or renews the mappings of all ports. Returns the delay until the next attempt, in ms. The
 * protocol that last succeeded is tried first. A router that refuses a request in one protocol may
 * accept it in the other. */
static uint64_t ports_round(struct msy_port_mapper *ports)
{
    uint64_t wait_ms = MSY_PORTS_RENEW_MS;
    bool mapped[MSY_LISTENERS_MAX] = {false};
    const uint32_t first = ports->kind;
    meshsync_status status = MESHSYNC_E_UNREACHABLE;
    for (uint32_t i = 0; i < ports->kinds_count && status != MESHSYNC_OK; i++) {
        const uint32_t kind = (first + i) % ports->kinds_count;
        status = ports_try(ports, kind, mapped);
        ports->kind = status == MESHSYNC_OK ? kind : ports->kind;
        if (status == MESHSYNC_E_CANCELLED || ports_stopping(ports)) {
            return 0;
        }
    }
    for (uint32_t i = 0; i < ports->ports_count; i++) {
        const uint64_t half_ms = (uint64_t)ports->ports[i].mapping.lease_s * 1000 / 2;
        wait_ms = mapped[i] && half_ms < wait_ms ? half_ms : wait_ms;
    }
    if (status != MESHSYNC_OK) {
        ports_warn_once(ports, "no router maps ports by NAT-PMP or UPnP");
        wait_ms = ports->retry_ms;
        ports->retry_ms = wait_ms * 2 < MSY_PORTS_RENEW_MS ? wait_ms * 2 : MSY_PORTS_RENEW_MS;
        return wait_ms;
    }
    ports->retry_ms = MSY_PORTS_RETRY_MS_MIN;
    if (ports->ports_count == 0) {
        ports_warn_once(ports, "found a router, but no listener it can forward to");
    } else {
        ports->warned = false;
    }
    return wait_ms;
}

/* Drops mappings whose lease has expired. Returns the time until the next lease expires, or
 * `wait_ms` if that is shorter. */
static uint64_t ports_expire(struct msy_port_mapper *ports, uint64_t wait_ms)
{
    uint64_t now_ms = msy_clock_mono_ms();
    for (uint32_t i = 0; i < ports->ports_count; i++) {
        struct msy_port *port = &ports->ports[i];
        if (port->text[0] != '\0' && port->until_ms <= now_ms) {
            ports_lose(ports, port);
        } else if (port->text[0] != '\0' && port->until_ms - now_ms < wait_ms) {
            wait_ms = port->until_ms - now_ms;
        }
    }
    return wait_ms;
}

/* ---- The thread ---- */

/* Waits for work, and clears the wake-up signal for the next wait. */
static void ports_sleep(const struct msy_port_mapper *ports, uint64_t wait_ms)
{
    struct pollfd polled = {.fd = ports->wake_fd, .events = POLLIN};
    uint64_t taken = 0;
    (void)poll(&polled, 1, (int)wait_ms); /* Waking up too early does no harm. */
    ssize_t got = read(ports->wake_fd, &taken, sizeof taken);
    (void)got; /* The read fails harmlessly if there was no wake-up signal. */
}

static void ports_free(struct msy_port_mapper *ports)
{
    struct msy_alloc alloc = ports->alloc;
    for (uint32_t i = 0; i < ports->kinds_count; i++) {
        ports->kinds[i]->close(ports->states[i], &ports->alloc);
    }
    if (ports->wake_fd >= 0) {
        (void)close(ports->wake_fd);
    }
    (void)pthread_mutex_destroy(&ports->lock);
    msy_free(&alloc, ports, sizeof *ports);
}

static void *ports_main(void *user)
{
    struct msy_port_mapper *ports = (struct msy_port_mapper *)user;
    while (!ports_stopping(ports)) {
        uint64_t wait_ms = ports_round(ports);
        ports_sleep(ports, ports_expire(ports, wait_ms));
    }
    /* Clear the stop signal, which would otherwise interrupt the requests below. */
    ports_sleep(ports, 0);
    for (uint32_t i = 0; i < ports->ports_count; i++) {
        if (ports->ports[i].held) {
            const uint32_t kind = ports->ports[i].kind;
            ports->kinds[kind]->unmap(ports->states[kind], &ports->gateway,
                                      &ports->ports[i].mapping);
        }
    }
    (void)pthread_mutex_lock(&ports->lock);
    ports->done = true;
    bool detached = ports->detached;
    if (ports->net != NULL) {
        msy_network_wake(ports->net);
    }
    (void)pthread_mutex_unlock(&ports->lock);
    if (detached) {
        ports_free(ports);
    }
    return NULL;
}

/* ---- Interface for the node ---- */

static void ports_open_kinds(struct msy_port_mapper *ports)
{
    const struct msy_gateway_kind *kind = NULL;
    for (size_t i = 0; (kind = msy_gateway_kind_at(i)) != NULL; i++) {
        void *state = kind->open(&ports->alloc);
        if (state != NULL) {
            ports->kinds[ports->kinds_count] = kind;
            ports->states[ports->kinds_count] = state;
            ports->kinds_count += 1;
        }
    }
}

static meshsync_status ports_check(const char *at, meshsync_error *error)
{
    struct in_addr host;
    if (msy_gateway_kind_at(0) == NULL) {
        return msy_fail(error, MESHSYNC_E_UNSUPPORTED,
                        "ports: this library was built without libnatpmp and miniupnpc");
    }
    if (at != NULL && (strlen(at) >= MSY_PORTS_AT_BYTES ||
                       (inet_pton(AF_INET, at, &host) != 1 && strncmp(at, "http://", 7) != 0))) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "invalid router \"%.120s\": expected an IPv4 address or an http:// UPnP "
                        "description URL",
                        at);
    }
    return MESHSYNC_OK;
}

meshsync_status msy_port_mapper_start(struct msy_network *net, const char *at,
                                      struct msy_port_mapper **out, meshsync_error *error)
{
    struct msy_alloc alloc;
    *out = NULL;
    meshsync_status status = ports_check(at, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct msy_port_mapper *ports = (struct msy_port_mapper *)msy_new(&alloc, sizeof *ports);
    if (ports == NULL || pthread_mutex_init(&ports->lock, NULL) != 0) {
        msy_free(&alloc, ports, sizeof *ports);
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "ports: out of memory");
    }
    ports->alloc = alloc;
    ports->net = net;
    ports->retry_ms = MSY_PORTS_RETRY_MS_MIN;
    ports->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (at != NULL) {
        memcpy(ports->at, at, strlen(at) + 1);
        ports->gateway.at = ports->at;
    }
    ports->gateway.wake_fd = ports->wake_fd;
    ports_open_kinds(ports);
    if (ports->wake_fd < 0) {
        status = msy_fail_errno(error, MESHSYNC_E_RESOURCE, errno, "ports: no descriptor");
    } else if (ports->kinds_count == 0) {
        status = msy_fail(error, MESHSYNC_E_UNSUPPORTED,
                          "ports: neither libnatpmp nor miniupnpc is installed");
    } else {
        status =
            msy_thread_start(&ports->thread, "meshsync-ports", false, ports_main, ports, error);
    }
    if (status != MESHSYNC_OK) {
        ports_free(ports);
        return status;
    }
    *out = ports;
    return MESHSYNC_OK;
}

void msy_port_mapper_wake(struct msy_port_mapper *ports)
{
    const uint64_t one = 1;
    if (ports != NULL) {
        ssize_t written = write(ports->wake_fd, &one, sizeof one);
        (void)written; /* Fails only if a wake-up is already pending. */
    }
}

void msy_port_mapper_stop(struct msy_port_mapper *ports)
{
    if (ports != NULL) {
        (void)pthread_mutex_lock(&ports->lock);
        ports->stopping = true;
        (void)pthread_mutex_unlock(&ports->lock);
        msy_port_mapper_wake(ports);
    }
}

bool msy_port_mapper_done(struct msy_port_mapper *ports)
{
    if (ports == NULL) {
        return true;
    }
    (void)pthread_mutex_lock(&ports->lock);
    bool done = ports->done;
    (void)pthread_mutex_unlock(&ports->lock);
    return done;
}

void msy_port_mapper_release(struct msy_port_mapper *ports)
{
    if (ports == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&ports->lock);
    bool done = ports->done;
    pthread_t thread = ports->thread;
    ports->net = NULL;
    if (!done) {
        msy_gateway_pin_library(); /* The thread still runs meshsync code, so prevent the library
                                      from being unloaded. */
        ports->detached = true;
        (void)pthread_detach(thread);
    }
    (void)pthread_mutex_unlock(&ports->lock);
    if (done) {
        (void)pthread_join(thread, NULL); /* The thread has finished. */
        ports_free(ports);
    }
}

bool msy_port_mapper_at(struct msy_port_mapper *ports, uint32_t index, char *text)
{
    bool exists = false;
    if (ports == NULL) {
        return false;
    }
    (void)pthread_mutex_lock(&ports->lock);
    for (uint32_t i = 0; i < ports->ports_count && !exists; i++) {
        if (ports->ports[i].text[0] != '\0' && index-- == 0) {
            memcpy(text, ports->ports[i].text, MSY_PORTS_TEXT_BYTES);
            exists = true;
        }
    }
    (void)pthread_mutex_unlock(&ports->lock);
    return exists;
}
