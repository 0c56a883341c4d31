/* SPDX-License-Identifier: Apache-2.0 */
/* Handles application requests from any thread: listening, dialling, LAN discovery, port mapping
 * and metering. */
#include <errno.h>
#include <netinet/in.h>

#include "base/close_on_fork.h"
#include "base/dynamic_array.h"
#include "base/error.h"
#include "net/address_file.h"
#include "net/lan_multicast.h"
#include "net/listener.h"
#include "net/port_mapping.h"

/* ---- Listening ---- */

/* Hands a listening socket to the event loop. Also reports the addresses at which the socket can be
 * reached to the mesh state machine. */
static meshsync_status listen_post(struct msy_network *net, int fd,
                                   const struct sockaddr_storage *name,
                                   char (*texts)[MESHSYNC_ADDRESS_BYTES_MAX], uint32_t count)
{
    struct msy_mesh_event nothing;
    meshsync_status status = MESHSYNC_OK;
    memset(&nothing, 0, sizeof nothing); /* The event is empty, because this inbox entry carries
                                            only the socket. */
    (void)pthread_mutex_lock(&net->lock);
    struct msy_post *post = net->open ? msy_post_new(net, &nothing) : NULL;
    /* The first listener since the node started replaces the saved listening addresses. */
    bool first = !net->listened;
    if (!net->open) {
        status = MESHSYNC_E_STATE;
    } else if (post == NULL) {
        status = MESHSYNC_E_NO_MEMORY;
    } else {
        post->listen_fd = fd;
        net->listened = true;
        if (net->listens_count < MSY_LISTENERS_MAX) {
            net->listens[net->listens_count++] = *name;
        }
        msy_post_append(net, post);
        msy_port_mapper_wake(net->ports);
    }
    (void)pthread_mutex_unlock(&net->lock);
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        struct msy_mesh_event event = {.type = MSY_MESH_LISTENING, .text = texts[i]};
        msy_addrfile_add_listen(net->port.addrfile, texts[i], first && i == 0);
        msy_network_post(net, &event);
    }
    if (status == MESHSYNC_OK) {
        /* Save now: another process may soon create a ticket with these addresses. */
        (void)msy_addrfile_save(net->port.addrfile, NULL);
    }
    return status;
}

/* Binds a listening socket. If the requested port is 0, first tries the ports used before the last
 * restart. Peers will look for the node on those ports. */
static meshsync_status listen_bind(struct msy_network *net, struct msy_address *address, int *fd,
                                   meshsync_error *error)
{
    uint16_t port = 0;
    for (uint32_t i = 0; !address->is_unix && address->port == 0 &&
                         (port = msy_addrfile_port_at(net->port.addrfile, i)) != 0;
         i++) {
        struct msy_address again = *address;
        msy_address_set_port(&again, port);
        if (msy_listener_bind(&again, fd, NULL) == MESHSYNC_OK) {
            return MESHSYNC_OK;
        }
    }
    return msy_listener_bind(address, fd, error);
}

/* Warns if `first`, the best address of a listener on 0.0.0.0, is useless to other machines
 * although they could use IPv6. */
static void listen_check_family(struct msy_network *net, const struct msy_address *address,
                                const char *first)
{
    const struct sockaddr_in6 any = {.sin6_family = AF_INET6};
    char best[1][MESHSYNC_ADDRESS_BYTES_MAX];
    if (strcmp(address->host, "0.0.0.0") == 0 && strncmp(first, "127.", 4) == 0 &&
        msy_address_expand((const struct sockaddr *)&any, sizeof any, best, 1) == 1 &&
        best[0][0] == '[') {
        msy_log_write(net->port.log, MSY_LOG_WARN, "network",
                      "this machine has only IPv6 addresses, so no other can reach 0.0.0.0: listen "
                      "on [::]:%u",
                      (unsigned)address->port);
    }
}

meshsync_status msy_network_listen(struct msy_network *net, const char *text, char *bound,
                                   meshsync_error *error)
{
    struct msy_address address;
    struct sockaddr_storage name = {0};
    socklen_t name_len = sizeof name;
    char texts[MSY_ADDRFILE_LISTENS_MAX][MESHSYNC_ADDRESS_BYTES_MAX];
    int fd = -1;
    meshsync_status status = msy_address_parse(text, &address, error);
    if (status == MESHSYNC_OK && !atomic_load(&net->started)) {
        status = msy_fail(error, MESHSYNC_E_STATE,
                          "cannot listen: the node is not started; start it first");
    }
    if (status == MESHSYNC_OK && msy_address_resolve(&address, error) != MESHSYNC_OK) {
        status = MESHSYNC_E_INVALID;
    }
    if (status == MESHSYNC_OK) {
        status = listen_bind(net, &address, &fd, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (getsockname(fd, (struct sockaddr *)&name, &name_len) != 0) {
        status = msy_fail_errno(error, MESHSYNC_E_RESOURCE, errno, "listen: getsockname");
        msy_inherit_close(fd);
        return status;
    }
    if (bound != NULL) {
        msy_address_format((const struct sockaddr *)&name, name_len, bound);
    }
    uint32_t count = msy_address_expand((const struct sockaddr *)&name, name_len, texts,
                                        MSY_ADDRFILE_LISTENS_MAX);
    listen_check_family(net, &address, count > 0 ? texts[0] : "");
    status = listen_post(net, fd, &name, texts, count);
    if (status != MESHSYNC_OK) {
        msy_inherit_close(fd);
        (void)msy_fail(error, status, "listen: %s", meshsync_strerror(status));
    }
    return status;
}

/* ---- LAN discovery ---- */

meshsync_status msy_network_lan(struct msy_network *net, const char *group, const char *interface,
                                meshsync_error *error)
{
    struct msy_mesh_event nothing;
    struct msy_lan *lan = NULL;
    if (!atomic_load(&net->started)) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        "cannot enable LAN discovery: the node is not started; start it first");
    }
    meshsync_status status = msy_lan_bind(net->port.alloc, group, interface, &lan, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memset(&nothing, 0, sizeof nothing);
    (void)pthread_mutex_lock(&net->lock);
    struct msy_post *post = net->open && !net->beacons ? msy_post_new(net, &nothing) : NULL;
    if (post != NULL) {
        post->lan = lan;
        net->beacons = true;
        msy_post_append(net, post);
        lan = NULL;
    } else {
        status = net->open && !net->beacons ? MESHSYNC_E_NO_MEMORY : MESHSYNC_E_STATE;
    }
    (void)pthread_mutex_unlock(&net->lock);
    if (lan != NULL) {
        msy_lan_drop(net->port.alloc, lan);
        return msy_fail(error, status, "lan: %s",
                        status == MESHSYNC_E_STATE ? "already enabled, or the node is closing"
                                                   : meshsync_strerror(status));
    }
    return MESHSYNC_OK;
}

/* ---- Port mapping ---- */

meshsync_status msy_network_map_ports(struct msy_network *net, const char *gateway,
                                      meshsync_error *error)
{
    struct msy_port_mapper *ports = NULL;
    (void)pthread_mutex_lock(&net->lock);
    bool may = net->open && !net->close_wanted && !net->mapping;
    net->mapping = net->mapping || may;
    (void)pthread_mutex_unlock(&net->lock);
    if (!may) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        "ports: the node is not running, or already maps ports");
    }
    meshsync_status status = msy_port_mapper_start(net, gateway, &ports, error);
    (void)pthread_mutex_lock(&net->lock);
    net->mapping = status == MESHSYNC_OK;
    if (net->open) {
        net->ports = ports;
        ports = NULL;
    }
    (void)pthread_mutex_unlock(&net->lock);
    if (ports != NULL) { /* The node was closed meanwhile. */
        msy_port_mapper_stop(ports);
        msy_port_mapper_release(ports);
        return msy_fail(error, MESHSYNC_E_STATE, "ports: the node is closing");
    }
    return status;
}

/* ---- Dialling ---- */

static uint32_t dials_find(const struct msy_network *net, const char *text)
{
    uint32_t at = 0;
    while (at < net->dials_count && strcmp(net->dials[at], text) != 0) {
        at++;
    }
    return at;
}

/* Appends an address to net->dials. The caller must hold net->lock. */
static meshsync_status dials_add(struct msy_network *net, const char *text)
{
    if (net->dials_count >= MSY_ADDRESSES_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    if (!msy_array_grow(net->port.alloc, &net->dials, &net->dials_cap, net->dials_count + 1,
                        sizeof *net->dials)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memcpy(net->dials[net->dials_count], text, strlen(text) + 1);
    net->dials_count += 1;
    return MESHSYNC_OK;
}

meshsync_status msy_network_dial(struct msy_network *net, const char *text, meshsync_error *error)
{
    struct msy_address address;
    struct msy_mesh_event event = {.type = MSY_MESH_PEER_ADD, .text = text};
    meshsync_status status = msy_address_parse(text, &address, error);
    if (status == MESHSYNC_OK && !address.is_unix && address.port == 0) {
        status =
            msy_fail(error, MESHSYNC_E_INVALID, "address \"%.120s\": cannot dial port 0", text);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    (void)pthread_mutex_lock(&net->lock);
    bool known = dials_find(net, text) < net->dials_count;
    status = known ? MESHSYNC_OK : dials_add(net, text);
    (void)pthread_mutex_unlock(&net->lock);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "cannot dial %.120s: %s", text, meshsync_strerror(status));
    }
    if (!known) {
        /* If the network is not started yet, this event is dropped. msy_network_feed() then reports
         * the address at startup. */
        msy_network_post(net, &event);
    }
    return MESHSYNC_OK;
}

/* Returns true if the address is in the mesh state machine's list of peers. The list includes
 * addresses that were learned from other peers. */
static bool net_lists_address(struct msy_network *net, const char *text)
{
    meshsync_peer_info info = {.size = sizeof info};
    bool found = false;
    for (uint32_t i = 0; !found && msy_network_peer_at(net, i, &info) == MESHSYNC_OK; i++) {
        found = strcmp(info.address, text) == 0;
    }
    return found;
}

meshsync_status msy_network_undial(struct msy_network *net, const char *text, meshsync_error *error)
{
    struct msy_mesh_event event = {.type = MSY_MESH_PEER_REMOVE, .text = text};
    bool shown = net_lists_address(net, text);
    (void)pthread_mutex_lock(&net->lock);
    uint32_t at = dials_find(net, text);
    bool known = at < net->dials_count;
    if (known) {
        msy_array_close_gap(net->dials, net->dials_count, at, sizeof *net->dials);
        net->dials_count -= 1;
    }
    (void)pthread_mutex_unlock(&net->lock);
    msy_addrfile_remove_peer(net->port.addrfile, text);
    if (!known && !shown) {
        return msy_fail(error, MESHSYNC_E_NOT_FOUND, "%.120s is not dialled", text);
    }
    msy_network_post(net, &event);
    return MESHSYNC_OK;
}

/* ---- Metered links ---- */

void msy_network_meter(struct msy_network *net, meshsync_metered metered)
{
    const struct msy_mesh_event event = {.type = MSY_MESH_METER, .id = (uint64_t)metered};
    atomic_store(&net->metered, (uint64_t)metered); /* This copy survives restarts of the mesh state
                                                       machine. */
    msy_network_post(net, &event);
}

uint64_t msy_network_metered(const struct msy_network *net)
{
    return atomic_load(&net->metered);
}
