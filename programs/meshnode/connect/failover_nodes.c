/* SPDX-License-Identifier: Apache-2.0 */
/* Matches a connector's `nodes` with the members of the mesh, and with those behind a relay. */
#include "connect/failover_nodes.h"

#include <stdlib.h>
#include <string.h>

enum { FAILOVER_ROUTE_MS = 1000 };    /* No event reports the state of a relay. */
enum { FAILOVER_STEADY_MS = 600000 }; /* A link that lasts this long is no longer intermittent. */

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
    memcpy(route->relay, relay.relay, sizeof route->relay);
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

/* Grows in steps, so that outages of similar length cause no further writes. */
static void outages_allow(struct connector_outages *seen, uint64_t outage_ms, uint64_t now_ms)
{
    if (outage_ms < FAILOVER_PROBE_MS) {
        return;
    }
    seen->changed_ms = now_ms;
    if (outage_ms * 3 / 2 > seen->patience_ms) {
        seen->patience_ms =
            outage_ms < RECORD_PATIENCE_MS_MAX / 2 ? 2 * outage_ms : RECORD_PATIENCE_MS_MAX;
    }
}

void failover_learn_outage(struct failover *own)
{
    struct connector_outages *seen = &own->connector->outages;
    const uint64_t end_ms = seen->back_ms > seen->lost_ms ? seen->back_ms : own->looked_ms;
    if (seen->lost_ms != 0 && own->looked_ms < end_ms + FAILOVER_STEADY_MS) {
        outages_allow(seen, end_ms - seen->lost_ms + FAILOVER_PROBE_MS, own->looked_ms);
    }
}

static void failover_track_outages(struct failover *own)
{
    struct connector_outages *seen = &own->connector->outages;
    const uint64_t now_ms = own->looked_ms;
    uint64_t unreached = 0;
    bool relayed = false;
    for (size_t i = 0; i < own->connector->settings->nodes.count; i++) {
        const struct failover_node *node = &own->nodes[i];
        unreached |= i != own->rank && (!node->live || node->relayed) ? UINT64_C(1) << i : 0;
        relayed = relayed || node->relayed;
    }
    seen->lost_ms = (unreached & ~seen->unreached) != 0 ? now_ms : seen->lost_ms;
    seen->back_ms = (seen->unreached & ~unreached) != 0 ? now_ms : seen->back_ms;
    seen->changed_ms = seen->unreached != unreached ? now_ms : seen->changed_ms;
    seen->unreached = unreached;
    if (relayed && !own->route.relay_works && !own->route.metered) {
        seen->relay_lost_ms = seen->relay_lost_ms != 0 ? seen->relay_lost_ms : now_ms;
        outages_allow(seen, now_ms - seen->relay_lost_ms, now_ms);
    } else {
        seen->relay_lost_ms = 0;
    }
    seen->lost_ms = relayed ? 0 : seen->lost_ms; /* Membership does not cross a relay. */
    const uint64_t steady_ms = seen->changed_ms + FAILOVER_STEADY_MS +
                               (seen->lost_ms > seen->back_ms ? seen->patience_ms : 0);
    if (now_ms >= steady_ms) {
        seen->patience_ms = 0;
    } else if (seen->patience_ms != 0) {
        failover_due(own, steady_ms);
    }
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
    failover_track_outages(own);
    return good;
}

/* ---- What the owner's silence proves ---- */

const struct failover_node *standby_relayed_owner(const struct failover *own)
{
    const size_t rank = record_rank(own->connector, own->view.value.owner);
    return rank < CONNECTOR_NODES_MAX && own->nodes[rank].relayed ? &own->nodes[rank] : NULL;
}

bool standby_trusts_membership(const struct failover *own, const struct failover_node *owner)
{
    return owner->listed && (own->route.metered || failover_has_peer(own, NULL) ||
                             memcmp(own->route.relay, owner->id, sizeof owner->id) == 0);
}

/* A metered first node may be running the connector, with its record still unsent. */
static bool standby_awaits_first(const struct failover *own)
{
    return own->view.value.serial == 0 && own->nodes[0].relayed && !own->nodes[0].listed;
}

bool standby_note_contact(struct failover *own)
{
    struct connector *connector = own->connector;
    char *text = NULL;
    bool listed = false;
    if (own->met) {
        return true;
    }
    for (size_t i = 0; i < connector->settings->nodes.count; i++) {
        listed = listed || (i != own->rank && own->nodes[i].listed);
    }
    const bool good = connector_load(connector, "met", &text) &&
                      (text != NULL || !listed || connector_save(connector, "met", "1"));
    own->met = text != NULL || listed || connector->catch_up.route == MESHSYNC_ROUTE_PEER;
    free(text);
    return good;
}

/* A listener or an address is no route until it has led to another of the nodes. A mesh whose
 * first node never appears still starts the connector. */
static bool standby_lacks_route(const struct failover *own)
{
    meshsync_member_info member = {.size = sizeof member};
    return own->route.none ||
           (!own->met && !own->route.has_relay &&
            (own->view.value.serial != 0 ||
             meshsync_member_at(own->connector->node, 1, &member) == MESHSYNC_E_END));
}

bool standby_must_wait(const struct failover *own)
{
    const struct record_value *value = &own->view.value;
    return (standby_lacks_route(own) || standby_awaits_first(own)) && !value->released &&
           (value->serial != 0 ? record_rank(own->connector, value->owner) < CONNECTOR_NODES_MAX
                               : own->rank > 0);
}

uint64_t standby_patience_ms(struct failover *own)
{
    const struct record_value *value = &own->view.value;
    const uint64_t learned_ms = own->route.has_relay ? 0 : own->connector->outages.patience_ms;
    const uint64_t patience_ms = value->patience_ms > learned_ms ? value->patience_ms : learned_ms;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    bool allowed = false;
    if (patience_ms == 0 || value->released ||
        record_rank(own->connector, value->owner) == CONNECTOR_NODES_MAX ||
        meshsync_hex_parse(value->owner, id, sizeof id, NULL) != MESHSYNC_OK) {
        return 0;
    }
    return failover_may_write(own, id, &allowed) && !allowed ? 0 : patience_ms;
}

const char *standby_problem(struct failover *own)
{
    const struct failover_node *owner = standby_relayed_owner(own);
    if (own->route.none || (standby_lacks_route(own) && standby_must_wait(own))) {
        return FAILOVER_NO_ROUTE;
    }
    if (standby_awaits_first(own)) {
        return "no failover until the first node has reported through the relay; sync that node, "
               "or hand over by changing 'nodes'";
    }
    const char *delay = standby_patience_ms(own) == 0
                            ? ""
                            : "failover is delayed, as the link to the owner has been "
                              "intermittent; if the owner is dead, remove it from 'nodes'";
    if (owner == NULL || own->view.value.released) {
        return delay;
    }
    if (own->view.value.metered) {
        return "no failover, as the owner is metered and its silence proves nothing; if it is "
               "dead, remove it from 'nodes'";
    }
    return own->route.relay_works || standby_trusts_membership(own, owner)
               ? delay
               : "no failover until this node is connected to the relay";
}
