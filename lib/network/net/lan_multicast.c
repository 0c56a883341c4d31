/* SPDX-License-Identifier: Apache-2.0 */
/* Opens the multicast sockets for LAN discovery, and sends and receives beacons on each
 * interface. */
#include "net/lan_multicast.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <unistd.h>

#include "base/close_on_fork.h"
#include "base/error.h"

enum { LAN_DATAGRAM_BYTES = 2048, LAN_READS_MAX = 16 };
enum { LAN_IPV6_MULTICAST_ALL = 29 }; /* The kernel's value, which older headers lack. */

/* ---- Setup ---- */

/* True if `address` is a multicast group with a port. An IPv6 group must be link-local. */
static bool lan_is_group(const struct msy_address *address, union msy_lan_name *group)
{
    group->storage = address->sockaddr;
    if (address->is_unix || !address->numeric || address->port == 0) {
        return false;
    }
    return group->any.sa_family == AF_INET ? IN_MULTICAST(ntohl(group->v4.sin_addr.s_addr))
                                           : IN6_IS_ADDR_MC_LINKLOCAL(&group->v6.sin6_addr);
}

static meshsync_status lan_parse_only(struct msy_lan *lan, const char *interface,
                                      meshsync_error *error)
{
    if (interface == NULL) {
        return MESHSYNC_OK;
    }
    if (inet_pton(AF_INET, interface, &lan->only.v4.sin_addr) == 1) {
        lan->only.any.sa_family = AF_INET;
    } else if (inet_pton(AF_INET6, interface, &lan->only.v6.sin6_addr) == 1) {
        lan->only.any.sa_family = AF_INET6;
    } else if (if_nametoindex(interface) != 0) {
        memcpy(lan->only_name, interface, strlen(interface) + 1);
    } else {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "\"%.120s\" is not an interface name or a local address", interface);
    }
    return MESHSYNC_OK;
}

/* Binds a multicast socket. Several nodes on one machine may share the port, and each node receives
 * every datagram. */
static bool lan_bind_socket(struct msy_lan_socket *at)
{
    const int one = 1;
    const int zero = 0;
    const unsigned char link_only = 1;
    struct sockaddr_in here4 = {.sin_family = AF_INET, .sin_port = at->group.v4.sin_port};
    struct sockaddr_in6 here6 = {.sin6_family = AF_INET6, .sin6_port = at->group.v6.sin6_port};
    at->fd = socket(at->group.any.sa_family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    msy_inherit_register(at->fd);
    if (at->fd < 0 || setsockopt(at->fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one) != 0) {
        return false;
    }
    /* Turn off MULTICAST_ALL. Otherwise the socket also receives datagrams for groups that other
     * processes joined, on any interface. The IPv6 option needs Linux 4.20, so its failure is
     * ignored. */
    if (at->group.any.sa_family == AF_INET6) {
        (void)setsockopt(at->fd, IPPROTO_IPV6, LAN_IPV6_MULTICAST_ALL, &zero, sizeof zero);
    } else if (setsockopt(at->fd, IPPROTO_IP, IP_MULTICAST_ALL, &zero, sizeof zero) != 0) {
        return false;
    }
    if (at->group.any.sa_family == AF_INET) {
        return setsockopt(at->fd, IPPROTO_IP, IP_MULTICAST_TTL, &link_only, sizeof link_only) ==
                   0 &&
               bind(at->fd, (const struct sockaddr *)&here4, sizeof here4) == 0;
    }
    return setsockopt(at->fd, IPPROTO_IPV6, IPV6_MULTICAST_HOPS, &one, sizeof one) == 0 &&
           setsockopt(at->fd, IPPROTO_IPV6, IPV6_V6ONLY, &one, sizeof one) == 0 &&
           bind(at->fd, (const struct sockaddr *)&here6, sizeof here6) == 0;
}

/* Binds the sockets to the given group, or to the default groups for IPv4 and IPv6. Succeeds if at
 * least one socket is bound. */
static meshsync_status lan_bind_groups(struct msy_lan *lan, const char *group,
                                       meshsync_error *error)
{
    const char *const groups[MSY_LAN_SOCKETS] = {group != NULL ? group : MESHSYNC_LAN_GROUP,
                                                 group != NULL ? NULL : MESHSYNC_LAN_GROUP_V6};
    bool bound = false;
    int reason = 0;
    for (uint32_t i = 0; i < MSY_LAN_SOCKETS && groups[i] != NULL; i++) {
        struct msy_lan_socket *at = &lan->sockets[i];
        struct msy_address address;
        meshsync_status status = msy_address_parse(groups[i], &address, error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (!lan_is_group(&address, &at->group)) {
            return msy_fail(error, MESHSYNC_E_INVALID,
                            "\"%.120s\" is not a local multicast group with a port, such as "
                            "239.1.2.3:4567 or [ff12::1]:4567",
                            groups[i]);
        }
        if (lan_bind_socket(at)) {
            bound = true;
            continue;
        }
        reason = errno;
        if (at->fd >= 0) {
            msy_inherit_close(at->fd);
            at->fd = -1;
        }
    }
    return bound ? MESHSYNC_OK
                 : msy_fail_errno(error, MESHSYNC_E_RESOURCE, reason, "lan: cannot bind %.60s",
                                  groups[0]);
}

meshsync_status msy_lan_bind(struct msy_alloc *alloc, const char *group, const char *interface,
                             struct msy_lan **lan, meshsync_error *error)
{
    struct msy_lan *made = (struct msy_lan *)msy_new(alloc, sizeof *made);
    *lan = NULL;
    if (made == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "lan: out of memory");
    }
    for (uint32_t i = 0; i < MSY_LAN_SOCKETS; i++) {
        made->sockets[i].lan = made;
        made->sockets[i].fd = -1;
    }
    meshsync_status status = lan_parse_only(made, interface, error);
    if (status == MESHSYNC_OK) {
        status = lan_bind_groups(made, group, error);
    }
    if (status != MESHSYNC_OK) {
        msy_lan_drop(alloc, made);
        return status;
    }
    *lan = made;
    return MESHSYNC_OK;
}

void msy_lan_drop(struct msy_alloc *alloc, struct msy_lan *lan)
{
    for (uint32_t i = 0; lan != NULL && i < MSY_LAN_SOCKETS; i++) {
        if (lan->sockets[i].fd >= 0) {
            msy_inherit_close(lan->sockets[i].fd);
        }
    }
    msy_free(alloc, lan, sizeof *lan);
}

/* ---- Interfaces ---- */

/* Copies an IPv4 or IPv6 socket address. Any other address yields family 0. */
static union msy_lan_name lan_name(const struct sockaddr *given)
{
    union msy_lan_name name;
    memset(&name, 0, sizeof name);
    if (given != NULL && given->sa_family == AF_INET) {
        memcpy(&name, given, sizeof name.v4);
    } else if (given != NULL && given->sa_family == AF_INET6) {
        memcpy(&name, given, sizeof name.v6);
    }
    return name;
}

static bool lan_same(const union msy_lan_name *a, const union msy_lan_name *b)
{
    if (a->any.sa_family != b->any.sa_family) {
        return false;
    }
    return a->any.sa_family == AF_INET
               ? a->v4.sin_addr.s_addr == b->v4.sin_addr.s_addr
               : memcmp(&a->v6.sin6_addr, &b->v6.sin6_addr, sizeof a->v6.sin6_addr) == 0;
}

/* True if the address `at` belongs to an interface that is selected for LAN discovery. If the
 * interface was selected by an IPv4 address, IPv4 beacons use only that address. IPv6 beacons may
 * use any address of the interface. */
static bool lan_is_wanted(const struct msy_lan *lan, const struct ifaddrs *all,
                          const struct ifaddrs *at)
{
    union msy_lan_name name = lan_name(at->ifa_addr);
    if (lan->only_name[0] != '\0') {
        return strcmp(lan->only_name, at->ifa_name) == 0;
    }
    if (lan->only.any.sa_family == 0) {
        return (at->ifa_flags & IFF_MULTICAST) != 0 && (at->ifa_flags & IFF_LOOPBACK) == 0;
    }
    if (name.any.sa_family == AF_INET && lan->only.any.sa_family == AF_INET) {
        return lan_same(&name, &lan->only);
    }
    for (; all != NULL; all = all->ifa_next) {
        name = lan_name(all->ifa_addr);
        if (strcmp(all->ifa_name, at->ifa_name) == 0 && lan_same(&name, &lan->only)) {
            return true;
        }
    }
    return false;
}

/* True if the socket can send beacons from the address `at`. For IPv6, only link-local addresses
 * qualify. Every interface has a link-local address, and the kernel would also choose it as the
 * source. */
static bool lan_is_host(const struct msy_lan_socket *socket, const struct ifaddrs *at,
                        struct msy_lan_host *host)
{
    host->name = lan_name(at->ifa_addr);
    host->interface = if_nametoindex(at->ifa_name);
    return host->name.any.sa_family == socket->group.any.sa_family &&
           (at->ifa_flags & IFF_UP) != 0 &&
           (host->name.any.sa_family == AF_INET || IN6_IS_ADDR_LINKLOCAL(&host->name.v6.sin6_addr));
}

static bool lan_has(const struct msy_lan_host *hosts, uint32_t count,
                    const struct msy_lan_host *host)
{
    for (uint32_t i = 0; i < count; i++) {
        if (lan_same(&hosts[i].name, &host->name) && hosts[i].interface == host->interface) {
            return true;
        }
    }
    return false;
}

static bool lan_join(const struct msy_lan_socket *socket, const struct msy_lan_host *host)
{
    int result = 0;
    if (host->name.any.sa_family == AF_INET) {
        const struct ip_mreq member = {.imr_multiaddr = socket->group.v4.sin_addr,
                                       .imr_interface = host->name.v4.sin_addr};
        result = setsockopt(socket->fd, IPPROTO_IP, IP_ADD_MEMBERSHIP, &member, sizeof member);
    } else {
        const struct ipv6_mreq member = {.ipv6mr_multiaddr = socket->group.v6.sin6_addr,
                                         .ipv6mr_interface = host->interface};
        result = setsockopt(socket->fd, IPPROTO_IPV6, IPV6_JOIN_GROUP, &member, sizeof member);
    }
    return result == 0 || errno == EADDRINUSE;
}

/* Joins the multicast group on new interfaces. Interfaces that have disappeared need no action,
 * because the kernel removes their memberships. */
static void lan_refresh(struct msy_lan_socket *socket)
{
    struct ifaddrs *interfaces = NULL;
    struct msy_lan_host hosts[MSY_LAN_HOSTS_MAX];
    uint32_t count = 0;
    if (socket->fd < 0 || getifaddrs(&interfaces) != 0) {
        return; /* Keep the previous list of interfaces. */
    }
    for (const struct ifaddrs *at = interfaces; at != NULL && count < MSY_LAN_HOSTS_MAX;
         at = at->ifa_next) {
        struct msy_lan_host host;
        if (lan_is_host(socket, at, &host) && lan_is_wanted(socket->lan, interfaces, at) &&
            !lan_has(hosts, count, &host) &&
            (lan_has(socket->hosts, socket->hosts_count, &host) || lan_join(socket, &host))) {
            hosts[count++] = host;
        }
    }
    freeifaddrs(interfaces);
    memcpy(socket->hosts, hosts, count * sizeof hosts[0]);
    socket->hosts_count = count;
}

/* ---- Sending and receiving ---- */

/* Formats the host part of an address, for example "192.168.1.5" or "[fe80::1%eth0]". */
static void lan_host_text(const union msy_lan_name *name, char *text)
{
    msy_address_format(&name->any, sizeof *name, text);
    char *colon = strrchr(text, ':');
    if (colon != NULL) {
        *colon = '\0';
    }
}

/* Returns the port on which this node listens at a local address, or 0 if there is none. */
static uint16_t lan_port(struct msy_network *net, const struct msy_lan_host *host)
{
    struct sockaddr_storage listener;
    uint16_t port = 0;
    for (uint32_t i = 0; port == 0 && msy_network_listens_at(net, i, &listener); i++) {
        port = msy_address_port_for(&listener, &host->name.any);
    }
    return port;
}

void msy_lan_refresh(struct msy_lan *lan)
{
    lan->due = false;
    for (uint32_t i = 0; i < MSY_LAN_SOCKETS; i++) {
        lan_refresh(&lan->sockets[i]);
    }
}

bool msy_lan_ask(struct msy_network *net, uint32_t index)
{
    struct msy_lan *lan = net->lan;
    char host[MESHSYNC_ADDRESS_BYTES_MAX];
    struct msy_mesh_event event = {.type = MSY_MESH_BEACON_FROM, .text = host};
    uint32_t at = 0;
    while (at < MSY_LAN_SOCKETS && index >= lan->sockets[at].hosts_count) {
        index -= lan->sockets[at].hosts_count;
        at++;
    }
    if (at == MSY_LAN_SOCKETS) {
        return false;
    }
    lan->sending = &lan->sockets[at];
    lan->from = &lan->sending->hosts[index];
    lan_host_text(&lan->from->name, host);
    event.id = lan_port(net, lan->from);
    msy_network_step(net, &event);
    return true;
}

/* Sends an IPv6 beacon. The source address is set explicitly, because the keyed hashes in the
 * beacon cover that address. */
static void lan_send_v6(const struct msy_lan *lan, meshsync_bytes bytes)
{
    union {
        struct cmsghdr head;
        char buffer[CMSG_SPACE(sizeof(struct in6_pktinfo))];
    } control;
    const struct in6_pktinfo from = {.ipi6_addr = lan->from->name.v6.sin6_addr,
                                     .ipi6_ifindex = lan->from->interface};
    union msy_lan_name group = lan->sending->group;
    struct iovec part = {(void *)(uintptr_t)bytes.data, bytes.len};
    struct msghdr message = {.msg_name = &group,
                             .msg_namelen = sizeof group.v6,
                             .msg_iov = &part,
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = sizeof control};
    memset(&control, 0, sizeof control);
    control.head.cmsg_level = IPPROTO_IPV6;
    control.head.cmsg_type = IPV6_PKTINFO;
    control.head.cmsg_len = CMSG_LEN(sizeof from);
    memcpy(CMSG_DATA(&control.head), &from, sizeof from);
    (void)sendmsg(lan->sending->fd, &message, MSG_NOSIGNAL | MSG_DONTWAIT);
}

/* Sends a beacon. Errors do not matter, because another beacon follows. */
void msy_lan_send(const struct msy_lan *lan, meshsync_bytes bytes)
{
    const struct msy_lan_socket *socket = lan->sending;
    const struct in_addr *host = &lan->from->name.v4.sin_addr;
    if (socket->group.any.sa_family == AF_INET6) {
        lan_send_v6(lan, bytes);
    } else if (setsockopt(socket->fd, IPPROTO_IP, IP_MULTICAST_IF, host, sizeof *host) == 0) {
        (void)sendto(socket->fd, bytes.data, bytes.len, MSG_NOSIGNAL | MSG_DONTWAIT,
                     &socket->group.any, sizeof socket->group.v4);
    }
}

static void lan_polled(uv_poll_t *poll, int status, int events)
{
    const struct msy_lan_socket *socket = (const struct msy_lan_socket *)poll->data;
    struct msy_network *net = socket->lan->net;
    uint8_t bytes[LAN_DATAGRAM_BYTES];
    (void)status; /* Ignore the status, because reading clears any socket error. */
    (void)events;
    for (int i = 0; i < LAN_READS_MAX; i++) {
        union msy_lan_name from = {.storage = {0}};
        socklen_t from_len = sizeof from;
        char host[MESHSYNC_ADDRESS_BYTES_MAX];
        ssize_t got = recvfrom(socket->fd, bytes, sizeof bytes, MSG_DONTWAIT, &from.any, &from_len);
        if (got < 0 && errno == EINTR) {
            continue;
        }
        if (got < 0) {
            break;
        }
        lan_host_text(&from, host);
        struct msy_mesh_event event = {
            .type = MSY_MESH_BEACON_IN, .text = host, .bytes = msy_bytes(bytes, (size_t)got)};
        msy_network_step(net, &event);
    }
    msy_network_due(net);
}

/* ---- Event loop integration ---- */

static void lan_closed(uv_handle_t *handle)
{
    struct msy_lan *lan = ((const struct msy_lan_socket *)handle->data)->lan;
    struct msy_network *net = lan->net;
    lan->polls_count -= 1;
    if (lan->polls_count == 0) {
        msy_free(net->port.alloc, lan, sizeof *lan);
    }
    msy_network_handle_gone(net);
}

bool msy_lan_open(struct msy_network *net, struct msy_lan *lan)
{
    struct msy_mesh_event event = {.type = MSY_MESH_LAN};
    if (net->lan != NULL) {
        return false;
    }
    lan->net = net;
    for (uint32_t i = 0; i < MSY_LAN_SOCKETS; i++) {
        struct msy_lan_socket *socket = &lan->sockets[i];
        if (socket->fd < 0) {
            continue;
        }
        socket->poll.data = socket;
        if (uv_poll_init_socket(net->loop, &socket->poll, socket->fd) != 0) {
            msy_inherit_close(socket->fd);
            socket->fd = -1;
            continue;
        }
        lan->polls_count += 1;
        net->handles += 1;
        (void)uv_poll_start(&socket->poll, UV_READABLE, lan_polled); /* Cannot fail: the flags are
                                                                        valid. */
    }
    if (lan->polls_count == 0) {
        return false;
    }
    net->lan = lan;
    net->armed = true;
    msy_network_step(net, &event);
    return true;
}

void msy_lan_close(struct msy_network *net)
{
    struct msy_lan *lan = net->lan;
    net->lan = NULL;
    for (uint32_t i = 0; lan != NULL && i < MSY_LAN_SOCKETS; i++) {
        if (lan->sockets[i].fd >= 0) {
            uv_close((uv_handle_t *)&lan->sockets[i].poll, lan_closed);
            msy_inherit_close(lan->sockets[i].fd);
            lan->sockets[i].fd = -1;
        }
    }
}
