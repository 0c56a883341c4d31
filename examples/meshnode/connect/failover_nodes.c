/* SPDX-License-Identifier: Apache-2.0 */
/* Matches a connector's `nodes` with the members of the mesh, and with those behind a relay. */
#include "connect/failover_nodes.h"

#include <string.h>

enum { FAILOVER_ROUTE_MS = 1000 }; /* No event reports the state of a relay. */

bool failover_may_write(struct failover *own, const uint8_t *id, bool *allowed)
{
    const meshsync_access_question question = {.size = sizeof question,
                                               .device = id,
                                               .collection = RECORD_COLLECTION,
                                               .action = MESHSYNC_ACTION_WRITE};
    meshsync_access access = {.size = sizeof access};
    const meshsync_status status =
        meshsync_access_explain(own->connector->space, &question, &access, &own->error);
    *allowed = access.allowed != 0;
    return failover_check(own, status);
}

bool member_is_live(const meshsync_member_info *member)
{
    return member->state == MESHSYNC_MEMBER_ALIVE || member->state == MESHSYNC_MEMBER_SUSPECT;
}

/* Puts a node at its rank. Of the ids that one node has had, the latest live one counts. */
static bool failover_place(struct failover *own, struct failover_node *nodes,
                           struct failover_node node)
{
    const struct connector *connector = own->connector;
    meshsync_hex_format(node.id, sizeof node.id, node.hex);
    const size_t rank = record_rank(connector, node.hex);
    if (rank == CONNECTOR_NODES_MAX) {
        return true;
    }
    if (node.live && !failover_may_write(own, node.id, &node.live)) {
        return false;
    }
    if (!nodes[rank].live || record_same_node(connector, node.hex, nodes[rank].hex)) {
        nodes[rank] = node;
    } else if (node.live && !record_same_node(connector, nodes[rank].hex, node.hex)) {
        return connector_fail(own->connector, "nodes: %s matches two nodes; give more digits",
                              connector->settings->nodes.items[rank]);
    }
    return true;
}

/* A node that only listens may still be dialled, unless it has had to get the space by bundle. */
static bool failover_is_isolated(const struct connector *connector)
{
    meshsync_peer_info peer = {.size = sizeof peer};
    meshsync_member_info member = {.size = sizeof member};
    const struct cli_args *args = &connector->daemon->run->args;
    return meshsync_peer_at(connector->node, 0, &peer) == MESHSYNC_E_END &&
           meshsync_member_at(connector->node, 1, &member) == MESHSYNC_E_END &&
           (connector->catch_up.route == MESHSYNC_ROUTE_BUNDLE ||
            !(cli_given(args, CLI_OPT_LISTEN) || cli_given(args, CLI_OPT_LAN)));
}

static bool failover_find_route(struct failover *own)
{
    const struct connector *connector = own->connector;
    struct failover_route *route = &own->route;
    meshsync_space_relay relay = {.size = sizeof relay};
    meshsync_access access = {.size = sizeof access};
    meshsync_status status = meshsync_space_relay_get(connector->space, &relay, &own->error);
    meshsync_stats stats = {.size = sizeof stats};
    const bool warned = route->none;
    memset(route, 0, sizeof *route);
    route->due_ms = own->looked_ms + FAILOVER_ROUTE_MS;
    route->has_relay = status == MESHSYNC_OK;
    route->relay_works = relay.state == MESHSYNC_SPACE_RELAY_LIVE;
    route->metered = route->has_relay &&
                     meshsync_node_stats(connector->node, &stats) == MESHSYNC_OK &&
                     stats.metered != MESHSYNC_METERED_NOT;
    route->exchanged_ms = relay.synced_ms;
    route->none = connector->settings->nodes.count > 1 &&
                  (!route->has_relay || relay.state == MESHSYNC_SPACE_RELAY_PAUSED) &&
                  failover_is_isolated(connector);
    if (route->none && !warned) {
        connector_log(connector, MESHSYNC_LOG_WARN, FAILOVER_NO_ROUTE);
    }
    while (status == MESHSYNC_OK &&
           (status = meshsync_access_next(connector->space, &access, &own->error)) == MESHSYNC_OK) {
        struct failover_node node = {.live = true, .relayed = true};
        memcpy(node.id, access.device, sizeof node.id);
        if (!failover_place(own, route->nodes, node)) {
            return false;
        }
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_END ||
           failover_check(own, status);
}

bool failover_list_nodes(struct failover *own)
{
    const struct connector *connector = own->connector;
    meshsync_member_info member = {.size = sizeof member};
    bool good = own->looked_ms < own->route.due_ms || failover_find_route(own);
    for (size_t i = 0; i < CONNECTOR_NODES_MAX; i++) {
        own->nodes[i].live = own->nodes[i].relayed = false;
    }
    for (uint32_t i = 0; good && meshsync_member_at(connector->node, i, &member) == MESHSYNC_OK;
         i++) {
        struct failover_node node = {.live = member_is_live(&member), .listed = true};
        memcpy(node.id, member.id, sizeof node.id);
        if (!node.live && member.since_ms > own->loss_ms) {
            own->loss_ms = member.since_ms;
        }
        good = failover_place(own, own->nodes, node);
    }
    for (size_t i = 0; i < connector->settings->nodes.count; i++) {
        if (i != own->rank && !own->nodes[i].live && own->route.nodes[i].live) {
            own->route.nodes[i].listed = own->nodes[i].listed;
            own->nodes[i] = own->route.nodes[i];
        }
        if (own->nodes[i].relayed || own->route.none) {
            failover_due(own, own->route.due_ms);
        }
    }
    return good;
}
