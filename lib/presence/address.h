/* SPDX-License-Identifier: Apache-2.0 */
/* Addresses: the book and whom to dial (address.c), what peers are told of them
 * (address_gossip.c), and where * a router lets others in (outside.c). */
#ifndef MSY_PRESENCE_ADDRESS_H
#define MSY_PRESENCE_ADDRESS_H

#include "peer/peer.h"
#include "wire/message.h"

struct msy_mesh_address;

/* --- address.c -------------------------------------------------------------------------------- */

/* PEER_ADD and PEER_REMOVE; FOUND. */
void msy_mesh_address_seed(struct msy_mesh *mesh, const struct msy_mesh_event *event);
void msy_mesh_address_spotted(struct msy_mesh *mesh, const struct msy_mesh_event *event);
/* Dials what is due. */
void msy_mesh_address_due(struct msy_mesh *mesh);
/* The link that was dialled for an address: which device it led to, or how it ended. */
void msy_mesh_address_found(struct msy_mesh *mesh, const struct msy_mesh_link *link);
void msy_mesh_address_self(struct msy_mesh *mesh, const struct msy_mesh_link *link);
void msy_mesh_address_ended(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                            meshsync_status status, const char *words);
/* A session with device ended: its addresses may be dialled again. */
void msy_mesh_address_device_gone(struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES]);
/* A device is alive again, or is not: then it is dialled rarely. */
void msy_mesh_address_turned(struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES],
                             bool alive);
void msy_mesh_address_free(struct msy_mesh *mesh);
/* A member may listen there. Dropped when too many like it are known. */
void msy_mesh_address_candidate(struct msy_mesh *mesh, const char *text);
bool msy_mesh_address_known(struct msy_mesh *mesh, const char *text);
/* Texts: the host of "host:port", is it any address, is it of this machine. */
size_t msy_mesh_address_host(const char *text);
bool msy_mesh_address_is_any(const char *text);
bool msy_mesh_address_is_local(const char *text);
/* The one with that text, or NULL; made when it is new, unless there are too many. */
struct msy_mesh_address *msy_mesh_address_find(struct msy_mesh *mesh, const char *text);
struct msy_mesh_address *msy_mesh_address_make(struct msy_mesh *mesh, const char *text);
void msy_mesh_address_remove(struct msy_mesh *mesh, struct msy_mesh_address *address);
/* A new one is dialled after a short time, so that nodes do not come all at once. */
void msy_mesh_address_soon(struct msy_mesh *mesh, struct msy_mesh_address *address);

/* Are listeners of a device known? */
bool msy_mesh_address_has(const struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES]);
/* Did the user name an address of this device? */
bool msy_mesh_address_is_seed(const struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES]);
/* The addresses of a device are to be dialled, if they may be by now. */
void msy_mesh_address_wake(struct msy_mesh *mesh);
/* The part of an address that its neighbours have too: 16 bits of IPv4, 32 of IPv6; never 0. */
uint32_t msy_mesh_address_group(const char *text);
/* Of one of the addresses of a device; 0: none is known. */
uint32_t msy_mesh_address_group_of(const struct msy_mesh *mesh,
                                   const uint8_t device[MSY_DEVICE_BYTES]);

#endif
