/* SPDX-License-Identifier: Apache-2.0 */
/* The address book: the known addresses of peers.
 * presence/address_gossip.h exchanges these addresses with peers. */
#ifndef MSY_PRESENCE_ADDRESS_BOOK_H
#define MSY_PRESENCE_ADDRESS_BOOK_H

#include "peer/peer.h"
#include "wire/message.h"

/* Maximum number of addresses whose device is not yet known. Such addresses come from LAN beacons
 * and DNS. */
#define MSY_CANDIDATES_MAX 64u
/* Minimum time from learning or dialling an address to an anti-entropy dial of it. */
#define MSY_RECHECK_ADDRESS_MS 300000u

struct msy_mesh_address;

/* Handles the PEER_ADD and PEER_REMOVE events. */
void msy_mesh_address_seed(struct msy_mesh *mesh, const struct msy_mesh_event *event);
void msy_mesh_address_free(struct msy_mesh *mesh);
bool msy_mesh_address_known(struct msy_mesh *mesh, const char *text);
/* msy_mesh_address_host() returns the length of the host in "host:port". msy_mesh_address_is_any()
 * tests for a wildcard address. msy_mesh_address_is_local() tests for a loopback or Unix socket
 * address. */
size_t msy_mesh_address_host(const char *text);
bool msy_mesh_address_is_any(const char *text);
bool msy_mesh_address_is_local(const char *text);
/* msy_mesh_address_find() returns the entry for the address `text`, or NULL.
 * msy_mesh_address_make() also creates a missing entry, and returns NULL if the address book is
 * full or memory runs out. */
struct msy_mesh_address *msy_mesh_address_find(struct msy_mesh *mesh, const char *text);
struct msy_mesh_address *msy_mesh_address_make(struct msy_mesh *mesh, const char *text);
/* Like msy_mesh_address_find(), but removes an idle abandoned entry, so that an address that is
 * announced again counts as new. */
struct msy_mesh_address *msy_mesh_address_find_live(struct msy_mesh *mesh, const char *text);
void msy_mesh_address_remove(struct msy_mesh *mesh, struct msy_mesh_address *address);

/* True if any address of the device is known and not abandoned. */
bool msy_mesh_address_has(const struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES]);
/* True if the user supplied one of the device's addresses. Such an address is called a seed. */
bool msy_mesh_address_is_seed(const struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES]);
/* Schedules an immediate check for addresses to dial. */
void msy_mesh_address_wake(struct msy_mesh *mesh);
/* Schedules a check for addresses to dial, no later than at_ms. */
void msy_mesh_address_wake_at(struct msy_mesh *mesh, uint64_t at_ms);
/* Returns a nonzero hash of an address's network prefix: the first 16 bits for IPv4, or 32 for
 * IPv6. */
uint32_t msy_mesh_address_group(const char *text);
/* Returns msy_mesh_address_group() of one of the device's addresses, or 0 if no address is
 * known. */
uint32_t msy_mesh_address_group_of(const struct msy_mesh *mesh,
                                   const uint8_t device[MSY_DEVICE_BYTES]);

#endif
