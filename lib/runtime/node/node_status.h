/* SPDX-License-Identifier: Apache-2.0 */
/* The status and the peers of a node. A client gets them from the folder's owner. The caller sets
 * the `size` of each struct to the full size, and zeroes the rest. */
#ifndef MSY_NODE_NODE_STATUS_H
#define MSY_NODE_NODE_STATUS_H

#include "node/common.h"

meshsync_status msy_node_owner(meshsync_node *node, meshsync_owner_info *info,
                               meshsync_error *error);
/* These return E_END if `index` is past the last item. */
meshsync_status msy_node_peer_at(meshsync_node *node, uint32_t index, meshsync_peer_info *info);
meshsync_status msy_node_member_at(meshsync_node *node, uint32_t index, meshsync_member_info *info);
meshsync_status msy_node_space_peer_at(meshsync_node *node, uint32_t space, uint32_t index,
                                       meshsync_space_peer *peer);
/* refusal->peer selects the peer. */
meshsync_status msy_node_refusal_at(meshsync_node *node, uint32_t index, uint32_t *space,
                                    meshsync_refusal *refusal);
/* Gets an address to put in a ticket. */
meshsync_status msy_node_listen_at(meshsync_node *node, uint32_t index,
                                   char text[MESHSYNC_ADDRESS_BYTES_MAX]);
/* Adds or removes a peer's address. */
meshsync_status msy_node_dial(meshsync_node *node, const char *address, bool add,
                              meshsync_error *error);
meshsync_status msy_node_meter(meshsync_node *node, meshsync_metered metered,
                               meshsync_error *error);

#endif
