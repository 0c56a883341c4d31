/* SPDX-License-Identifier: Apache-2.0 */
/* The simulated network, whose connections behave like TCP. Bytes arrive in order or not at all,
 * and a partition delays them. A closed endpoint answers with a reset, provided that its machine is
 * on and the link is not partitioned. */
#include <stdlib.h>
#include <string.h>

#include "base/dynamic_array.h"
#include "sim/cluster.h"

enum { NET_RETRY_US_MAX = 400000 };

meshsync_status msy_sim_net_init(struct meshsync_sim *sim)
{
    uint32_t cap = (uint32_t)sim->options.nodes_count * MSY_SIM_CONNECTIONS_NODE;
    cap = cap > MSY_SIM_CONNECTIONS_MIN ? cap : MSY_SIM_CONNECTIONS_MIN;
    sim->connections_cap = cap;
    sim->connections = msy_new_array(&sim->alloc, cap, sizeof *sim->connections);
    sim->active = msy_new_array(&sim->alloc, cap, sizeof *sim->active);
    return sim->connections != NULL && sim->active != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

static void net_attach(struct msy_sim_node *node, const struct msy_sim_connection *connection)
{
    struct meshsync_sim *sim = node->sim;
    if (!msy_array_grow(&sim->alloc, &node->slots, &node->slots_cap, node->slots_count + 1,
                        sizeof *node->slots)) {
        msy_sim_fail(sim, MESHSYNC_E_NO_MEMORY, "a connection");
        return;
    }
    node->slots[node->slots_count++] = (uint32_t)(connection - sim->connections);
}

static void net_detach(struct msy_sim_node *node, const struct msy_sim_connection *connection)
{
    for (uint32_t i = 0; i < node->slots_count; i++) {
        if (&node->sim->connections[node->slots[i]] == connection) {
            node->slots[i] = node->slots[--node->slots_count];
            return;
        }
    }
}

static bool net_connects(const struct meshsync_sim *sim, uint32_t a, uint32_t b)
{
    for (uint32_t i = 0; i < sim->nodes[a]->slots_count; i++) {
        const struct msy_sim_end *ends = sim->connections[sim->nodes[a]->slots[i]].ends;
        if (ends[0].node == b || ends[1].node == b) {
            return true;
        }
    }
    return false;
}

static void net_free(struct meshsync_sim *sim, struct msy_sim_connection *connection)
{
    for (uint32_t i = 0; i < 2; i++) {
        struct msy_sim_flow *flow = &connection->flows[i];
        net_detach(sim->nodes[connection->ends[i].node], connection);
        msy_buf_fini(&flow->bytes);
        msy_free(&sim->alloc, flow->packets, flow->cap * sizeof *flow->packets);
    }
    sim->active_count -= 1;
    sim->active[connection->active_at] = sim->active[sim->active_count];
    sim->connections[sim->active[connection->active_at]].active_at = connection->active_at;
    memset(connection, 0, sizeof *connection);
}

void msy_sim_net_fini(struct meshsync_sim *sim)
{
    while (sim->active_count > 0) {
        net_free(sim, &sim->connections[sim->active[0]]);
    }
    msy_free(&sim->alloc, sim->connections, sim->connections_cap * sizeof *sim->connections);
    msy_free(&sim->alloc, sim->active, sim->connections_cap * sizeof *sim->active);
    sim->connections = NULL;
    sim->active = NULL;
}

struct msy_sim_connection *msy_sim_net_find(struct meshsync_sim *sim, uint64_t id)
{
    struct msy_sim_connection *connection = &sim->connections[id % sim->connections_cap];
    return connection->id == id ? connection : NULL;
}

/* Allocates a slot for a new connection. Ids increase and are never reused, and the slot index is
 * the id modulo the number of slots. */
static struct msy_sim_connection *net_new(struct meshsync_sim *sim)
{
    for (uint32_t i = 0; i < sim->connections_cap; i++) {
        uint64_t id = ++sim->connection_next;
        struct msy_sim_connection *connection = &sim->connections[id % sim->connections_cap];
        if (connection->id == 0) {
            memset(connection, 0, sizeof *connection);
            connection->id = id;
            connection->dialled_us = sim->now_us;
            connection->active_at = sim->active_count;
            sim->active[sim->active_count++] = (uint32_t)(id % sim->connections_cap);
            for (uint32_t k = 0; k < 2; k++) {
                msy_buf_init(&connection->flows[k].bytes, &sim->alloc, MSY_SIM_FLOW_BYTES_MAX);
            }
            return connection;
        }
    }
    msy_sim_fail(sim, MESHSYNC_E_LIMIT, "too many connections");
    return NULL;
}

struct msy_sim_path *msy_sim_net_path(struct meshsync_sim *sim,
                                      const struct msy_sim_connection *connection, uint32_t side)
{
    return &sim->paths[connection->ends[side].node][connection->ends[1 - side].node];
}

uint64_t msy_sim_net_latency(struct meshsync_sim *sim, const struct msy_sim_path *path)
{
    uint64_t us = msy_sim_between(sim, path->latency_us_min, path->latency_us_max);
    if (path->tail_permille > 0 && msy_sim_between(sim, 1, 1000) <= path->tail_permille) {
        us += msy_sim_between(sim, 0, path->tail_us_max);
        sim->stats.tails += 1;
    }
    return us;
}

bool msy_sim_net_alive(const struct meshsync_sim *sim, const struct msy_sim_end *end)
{
    const struct msy_sim_node *node = sim->nodes[end->node];
    return end->state == MSY_SIM_END_UP && node->up && node->incarnation == end->incarnation;
}

void msy_sim_net_post(struct meshsync_sim *sim, const struct msy_sim_connection *connection,
                      enum msy_sim_event_type type, uint32_t side, uint64_t delay_us)
{
    struct msy_sim_event event = {.type = type, .side = side, .token = connection->id};
    event.node = connection->ends[side].node;
    msy_sim_schedule(sim, &event, delay_us);
}

void msy_sim_net_reap(struct meshsync_sim *sim, struct msy_sim_connection *connection)
{
    if (connection->ends[0].state == MSY_SIM_END_GONE &&
        connection->ends[1].state == MSY_SIM_END_GONE) {
        net_free(sim, connection);
    }
}

/* --- sending --------------------------------------------------------------------------------- */

void msy_sim_net_beacon(struct msy_sim_node *node, meshsync_bytes bytes)
{
    struct meshsync_sim *sim = node->sim;
    if (bytes.len > sizeof node->beacon) {
        return; /* The network does not carry larger datagrams. */
    }
    memcpy(node->beacon, bytes.data, bytes.len);
    node->beacon_len = bytes.len;
    for (uint32_t i = 0; i < sim->nodes_count; i++) {
        const struct msy_sim_path *path = &sim->paths[node->index][i];
        const struct msy_sim_node *to = sim->nodes[i];
        if (to->on_lan && to->up && (i == node->index || !path->cut)) {
            struct msy_sim_event event = {.type = MSY_SIM_BEACON_IN,
                                          .node = i,
                                          .incarnation = to->incarnation,
                                          .side = node->index};
            msy_sim_schedule(sim, &event, msy_sim_net_latency(sim, path));
        }
    }
}

void msy_sim_net_dial(struct msy_sim_node *node, uint32_t link, const char *text)
{
    struct meshsync_sim *sim = node->sim;
    struct msy_sim_connection *connection = net_new(sim);
    unsigned long number = 0;
    if (connection == NULL) {
        return;
    }
    if (strncmp(text, "10.0.0.", 7) == 0) {
        number = strtoul(text + 7, NULL, 10);
    }
    struct msy_sim_end dialler = {node->index, node->incarnation, link, MSY_SIM_END_UP};
    connection->ends[0] = dialler;
    net_attach(node, connection);
    if (number == 0 || number > sim->nodes_count) {
        connection->ends[1] = dialler;
        connection->ends[1].state = MSY_SIM_END_GONE;
        msy_sim_net_post(sim, connection, MSY_SIM_BROKEN, 0, MSY_SIM_CONNECT_MS_MAX * 1000);
        return;
    }
    connection->ends[1].node = (uint32_t)number - 1;
    net_attach(sim->nodes[number - 1], connection);
    msy_sim_net_post(sim, connection, MSY_SIM_CONNECT, 1,
                     msy_sim_net_latency(sim, msy_sim_net_path(sim, connection, 0)));
}

static struct msy_sim_connection *net_by_link(struct msy_sim_node *node, uint32_t link,
                                              uint32_t *side)
{
    for (uint32_t i = 0; i < node->slots_count; i++) {
        struct msy_sim_connection *connection = &node->sim->connections[node->slots[i]];
        for (uint32_t k = 0; k < 2; k++) {
            const struct msy_sim_end *end = &connection->ends[k];
            if (end->node == node->index && end->incarnation == node->incarnation &&
                end->link == link && end->state == MSY_SIM_END_UP) {
                *side = k;
                return connection;
            }
        }
    }
    return NULL;
}

uint32_t msy_sim_net_peer(struct msy_sim_node *node, uint32_t link)
{
    uint32_t side = 0;
    const struct msy_sim_connection *connection = net_by_link(node, link, &side);
    return connection != NULL ? connection->ends[1 - side].node : node->index;
}

void msy_sim_net_schedule(struct meshsync_sim *sim, struct msy_sim_connection *connection,
                          uint32_t side)
{
    struct msy_sim_flow *flow = &connection->flows[side];
    if (flow->scheduled || flow->count == 0) {
        return;
    }
    uint64_t due_us = flow->packets[flow->first].due_us;
    flow->scheduled = true;
    msy_sim_net_post(sim, connection, MSY_SIM_FLOW, side,
                     due_us > sim->now_us ? due_us - sim->now_us : 0);
}

static void net_append(struct meshsync_sim *sim, struct msy_sim_connection *connection,
                       uint32_t side, meshsync_bytes bytes, bool last)
{
    struct msy_sim_flow *flow = &connection->flows[side];
    const struct msy_sim_path *path = msy_sim_net_path(sim, connection, side);
    if (flow->first > 0 && flow->first + flow->count == flow->cap) {
        memmove(flow->packets, flow->packets + flow->first, flow->count * sizeof *flow->packets);
        flow->first = 0;
    }
    if (!msy_array_grow(&sim->alloc, &flow->packets, &flow->cap, flow->first + flow->count + 1,
                        sizeof *flow->packets)) {
        msy_sim_fail(sim, MESHSYNC_E_NO_MEMORY, "a connection");
        return;
    }
    if (msy_buf_append(&flow->bytes, bytes.data, bytes.len) != MESHSYNC_OK) {
        msy_sim_fail(sim, MESHSYNC_E_NO_MEMORY, "a connection's bytes");
        return;
    }
    uint64_t start_us = flow->free_at_us > sim->now_us ? flow->free_at_us : sim->now_us;
    uint64_t wire_us = path->bytes_per_s == 0 ? 0 : bytes.len * 1000000 / path->bytes_per_s;
    flow->free_at_us = start_us + wire_us;
    uint64_t due_us = flow->free_at_us + msy_sim_net_latency(sim, path);
    flow->due_us = due_us > flow->due_us ? due_us : flow->due_us; /* Packets must arrive in
                                                                     order. */
    struct msy_sim_packet piece = {sim->now_us, flow->due_us, (uint32_t)bytes.len, last};
    flow->packets[flow->first + flow->count] = piece;
    flow->count += 1;
    msy_sim_net_schedule(sim, connection, side);
}

void msy_sim_net_send(struct msy_sim_node *node, uint32_t link, meshsync_bytes bytes)
{
    uint32_t side = 0;
    struct msy_sim_connection *connection = net_by_link(node, link, &side);
    if (connection == NULL || connection->half_open) {
        return; /* The connection broke, and the node may not know yet. */
    }
    while (bytes.len > 0) {
        size_t n = msy_sim_between(node->sim, 1, MSY_SIM_PACKET_BYTES_MAX);
        n = n < bytes.len ? n : bytes.len;
        net_append(node->sim, connection, side, msy_bytes(bytes.data, n), false);
        bytes.data += n;
        bytes.len -= n;
    }
}

void msy_sim_net_close(struct msy_sim_node *node, uint32_t link)
{
    uint32_t side = 0;
    struct msy_sim_connection *connection = net_by_link(node, link, &side);
    if (connection == NULL) {
        return;
    }
    if (!connection->half_open) {
        net_append(node->sim, connection, side, msy_bytes(NULL, 0), true);
    }
    connection->ends[side].state = MSY_SIM_END_GONE;
    msy_sim_net_reap(node->sim, connection);
}

/* --- breaking -------------------------------------------------------------------------------- */

void msy_sim_net_drop_node(struct msy_sim_node *node, bool reset)
{
    struct meshsync_sim *sim = node->sim;
    /* Iterate backwards, because msy_sim_net_reap() may free the current slot. */
    for (uint32_t i = sim->active_count; i > 0; i--) {
        struct msy_sim_connection *connection = &sim->connections[sim->active[i - 1]];
        for (uint32_t k = 0; connection->id != 0 && k < 2; k++) {
            struct msy_sim_end *end = &connection->ends[k];
            if (end->node != node->index || end->state != MSY_SIM_END_UP) {
                continue;
            }
            end->state = MSY_SIM_END_GONE;
            if (reset && !connection->half_open &&
                connection->ends[1 - k].state == MSY_SIM_END_UP &&
                !msy_sim_net_path(sim, connection, k)->cut) {
                msy_sim_net_post(sim, connection, MSY_SIM_BROKEN, 1 - k,
                                 msy_sim_net_latency(sim, msy_sim_net_path(sim, connection, k)));
            }
            msy_sim_net_reap(sim, connection);
        }
    }
}

void msy_sim_net_resume(struct meshsync_sim *sim, uint32_t from, uint32_t to)
{
    if (!net_connects(sim, from, to)) {
        return; /* True of nearly all pairs when a large partition heals. */
    }
    for (uint32_t i = 0; i < sim->active_count; i++) {
        struct msy_sim_connection *connection = &sim->connections[sim->active[i]];
        for (uint32_t k = 0; k < 2; k++) {
            struct msy_sim_flow *flow = &connection->flows[k];
            if (connection->ends[k].node != from || connection->ends[1 - k].node != to ||
                flow->scheduled || flow->count == 0) {
                continue;
            }
            flow->scheduled = true; /* Retransmit the data that the partition delayed. */
            msy_sim_net_post(sim, connection, MSY_SIM_FLOW, k,
                             msy_sim_between(sim, 1, NET_RETRY_US_MAX));
        }
    }
}

uint32_t msy_sim_net_break(struct meshsync_sim *sim, uint32_t a, uint32_t b, bool reset)
{
    uint32_t broken = 0;
    for (uint32_t i = 0; i < sim->active_count; i++) {
        struct msy_sim_connection *connection = &sim->connections[sim->active[i]];
        uint32_t x = connection->ends[0].node;
        uint32_t y = connection->ends[1].node;
        if (!((x == a && y == b) || (x == b && y == a)) ||
            connection->ends[0].state != MSY_SIM_END_UP ||
            connection->ends[1].state != MSY_SIM_END_UP) {
            continue;
        }
        broken += 1;
        if (reset) {
            msy_sim_net_post(sim, connection, MSY_SIM_BROKEN, 0, 1);
            msy_sim_net_post(sim, connection, MSY_SIM_BROKEN, 1, 1);
            continue;
        }
        /* Simulate a router that drops the connection's state, so that all data is lost
         * silently. */
        for (uint32_t k = 0; k < 2; k++) {
            msy_buf_reset(&connection->flows[k].bytes);
            connection->flows[k].count = 0;
            connection->flows[k].first = 0;
        }
        connection->half_open = true;
    }
    return broken;
}
