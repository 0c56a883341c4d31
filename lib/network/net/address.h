/* SPDX-License-Identifier: Apache-2.0 */
/* Converts between socket addresses and their text forms: "host:port", "[v6]:port" and
 * "unix:/path". */
#ifndef MSY_NET_ADDRESS_H
#define MSY_NET_ADDRESS_H

#include <stdbool.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <meshsync/sync.h>

/* Maximum number of addresses in the option `advertise`. Peers keep no more for one device. */
#define MSY_PUBLIC_ADDRESSES_MAX 4u

struct msy_address {
    bool is_unix;
    bool numeric;                          /* True if the host needs no DNS lookup, in which case
                                              `sockaddr` is already set. */
    uint16_t port;                         /* Unused for Unix sockets. */
    char host[MESHSYNC_ADDRESS_BYTES_MAX]; /* Host, or path of a Unix socket. */
    struct sockaddr_storage sockaddr;
    socklen_t sockaddr_len;
};

/* Parses an address. Returns E_INVALID, with an error message, if the text is malformed. */
meshsync_status msy_address_parse(const char *text, struct msy_address *address,
                                  meshsync_error *error);
/* True for a port other than 0 with a well-formed host name, or an IP address without a zone. */
bool msy_address_is_portable(const struct msy_address *address);
/* Splits and validates the option `advertise`, which may be NULL. */
meshsync_status msy_address_parse_public(const char *list,
                                         char (*texts)[MESHSYNC_ADDRESS_BYTES_MAX], uint32_t *count,
                                         meshsync_error *error);
/* Resolves the host name and uses the first result. Blocks unless the address is numeric or a Unix
 * socket. Returns E_UNREACHABLE on failure. */
meshsync_status msy_address_resolve(struct msy_address *address, meshsync_error *error);
/* Formats a socket address into `text`, which must hold MESHSYNC_ADDRESS_BYTES_MAX bytes.
 * IPv4-mapped IPv6 addresses are written as IPv4. */
void msy_address_format(const struct sockaddr *sockaddr, socklen_t len, char *text);
/* Sets the port of a resolved address, which must not be a Unix socket. */
void msy_address_set_port(struct msy_address *address, uint16_t port);
/* True for a wildcard address (0.0.0.0 or ::). */
bool msy_address_is_any(const struct sockaddr *sockaddr);
/* Checks whether a socket bound to `listener` accepts connections to the local address `host`.
 * Returns the socket's port if it does, and 0 otherwise. */
uint16_t msy_address_port_for(const struct sockaddr_storage *listener, const struct sockaddr *host);
/* Lists the addresses at which peers can reach a socket bound to `sockaddr`. Returns the number of
 * addresses. A wildcard expands to the address of each interface. Loopback addresses are listed
 * only if there are no others. */
uint32_t msy_address_expand(const struct sockaddr *sockaddr, socklen_t len,
                            char (*texts)[MESHSYNC_ADDRESS_BYTES_MAX], uint32_t texts_max);

#endif
