/* SPDX-License-Identifier: Apache-2.0 */
/* Delivers simulated network events (connections, packets and beacons) to a node's mesh state
 * machine. */
#include <string.h>

#include "sim/cluster.h"

/* The first ephemeral port, and the number of packets between two reports of the send backlog. */
enum { ARRIVE_PORT_FIRST = 50000, ARRIVE_DRAINED_EVERY = 4 };

static void arrive_link_down(struct meshsync_sim *sim, const struct msy_sim_end *end,
                             const char *reason)
{
    struct msy_mesh_event event = {.type = MSY_MESH_LINK_DOWN,
                                   .link = end->link,
                                   .status = MESHSYNC_E_UNREACHABLE,
                                   .text = reason};
    msy_sim_node_mesh(sim->nodes[end->node], &event);
}

void msy_sim_arrive_beacon(struct meshsync_sim *sim, const struct msy_sim_event *event)
{
    struct msy_sim_node *node = sim->nodes[event->node];
    bool heard = event->type == MSY_SIM_BEACON_IN;
    const struct msy_sim_node *from = heard ? sim->nodes[event->side] : node;
    char host[MESHSYNC_ADDRESS_BYTES_MAX];
    if (!node->up || node->incarnation != event->incarnation) {
        return;
    }
    msy_sim_address(from->index, 0, host, sizeof host);
    *strrchr(host, ':') = '\0';
    struct msy_mesh_event received = {.type = heard ? MSY_MESH_BEACON_IN : MSY_MESH_BEACON_FROM,
                                      .text = host};
    if (heard) {
        received.bytes = msy_bytes(from->beacon, from->beacon_len);
    }
    msy_sim_node_mesh(node, &received);
}

static void arrive_on_connect(struct meshsync_sim *sim, struct msy_sim_connection *connection)
{
    struct msy_sim_end *here = &connection->ends[1];
    struct msy_sim_node *node = sim->nodes[here->node];
    uint64_t back_us = msy_sim_net_latency(sim, msy_sim_net_path(sim, connection, 1));
    bool open =
        !msy_sim_net_path(sim, connection, 0)->cut && !msy_sim_net_path(sim, connection, 1)->cut;
    if (!open || !node->powered) {
        here->state = MSY_SIM_END_GONE;
        msy_sim_net_post(sim, connection, MSY_SIM_BROKEN, 0, MSY_SIM_CONNECT_MS_MAX * 1000);
        return;
    }
    if (!node->up) {
        here->state = MSY_SIM_END_GONE;
        msy_sim_net_post(sim, connection, MSY_SIM_BROKEN, 0, back_us);
        return;
    }
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    msy_sim_address(connection->ends[0].node,
                    ARRIVE_PORT_FIRST + (uint32_t)(connection->id % 10000), address,
                    sizeof address);
    struct msy_mesh_event event = {.type = MSY_MESH_LINK_UP, .accepted = 1, .text = address};
    here->incarnation = node->incarnation;
    here->link = node->link_next;
    connection->flows[1].due_us = sim->now_us + back_us; /* Data must not arrive before the
                                                            connection is established. */
    node->link_next += 2;
    here->state = MSY_SIM_END_UP;
    event.link = here->link;
    sim->stats.connections += 1;
    msy_sim_net_post(sim, connection, MSY_SIM_ACCEPT, 0, back_us);
    msy_sim_node_mesh(node, &event);
}

static void arrive_on_accept(struct meshsync_sim *sim, struct msy_sim_connection *connection)
{
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    struct msy_mesh_event event = {
        .type = MSY_MESH_LINK_UP, .link = connection->ends[0].link, .text = address};
    if (!msy_sim_net_alive(sim, &connection->ends[0])) {
        msy_sim_net_post(sim, connection, MSY_SIM_BROKEN, 1, 1);
        return;
    }
    msy_sim_address(connection->ends[1].node, MSY_SIM_PORT, address, sizeof address);
    msy_sim_node_mesh(sim->nodes[connection->ends[0].node], &event);
}

/* Reports the send backlog to the node, as a socket would. The backlog is the bytes not yet
 * delivered. */
static void arrive_report_backlog(struct meshsync_sim *sim, struct msy_sim_connection *connection,
                                  uint32_t side)
{
    struct msy_mesh_event event = {.type = MSY_MESH_LINK_DRAINED,
                                   .link = connection->ends[side].link,
                                   .out_bytes = connection->flows[side].bytes.len};
    if (msy_sim_net_alive(sim, &connection->ends[side])) {
        msy_sim_node_mesh(sim->nodes[connection->ends[side].node], &event);
    }
}

/* Sends a reset in reply to a packet for a closed endpoint. No reset is sent if the machine is off
 * or partitioned. */
static void arrive_refuse(struct meshsync_sim *sim, struct msy_sim_connection *connection,
                          uint32_t side)
{
    const struct msy_sim_end *end = &connection->ends[1 - side];
    if (sim->nodes[end->node]->powered && !msy_sim_net_path(sim, connection, 1 - side)->cut) {
        msy_sim_net_post(sim, connection, MSY_SIM_BROKEN, side,
                         msy_sim_net_latency(sim, msy_sim_net_path(sim, connection, 1 - side)));
    }
}

static void arrive_corrupt(struct meshsync_sim *sim, struct msy_sim_path *path, uint8_t *data,
                           size_t len)
{
    if (path->corrupt == 0 || len == 0) {
        return;
    }
    path->corrupt -= 1;
    data[msy_prng_below(&sim->prng, len)] ^= (uint8_t)(1 + msy_prng_below(&sim->prng, 255));
    sim->stats.corruptions += 1;
}

static void arrive_deliver(struct meshsync_sim *sim, struct msy_sim_connection *connection,
                           uint32_t side, const struct msy_sim_packet *piece)
{
    struct msy_sim_flow *flow = &connection->flows[side];
    struct msy_sim_end *end = &connection->ends[1 - side];
    uint64_t id = connection->id;
    if (!msy_sim_net_alive(sim, end)) {
        msy_buf_consume(&flow->bytes, piece->len);
        arrive_refuse(sim, connection, side);
        return;
    }
    arrive_corrupt(sim, msy_sim_net_path(sim, connection, side), flow->bytes.data, piece->len);
    struct msy_sim_node *node = sim->nodes[end->node];
    sim->stats.reordered += piece->sent_us < node->sent_us_last ? 1 : 0;
    node->sent_us_last = piece->sent_us > node->sent_us_last ? piece->sent_us : node->sent_us_last;
    sim->stats.bytes += piece->len;
    flow->delivered_bytes += piece->len;
    msy_sim_net_path(sim, connection, side)->delivered_bytes += piece->len;
    if (piece->len > 0) {
        struct msy_mesh_event event = {.type = MSY_MESH_LINK_BYTES,
                                       .link = end->link,
                                       .bytes = msy_bytes(flow->bytes.data, piece->len)};
        /* Detach the buffer while the node reads these bytes. Otherwise a send on this connection
         * could reallocate the buffer. */
        struct msy_buf borrowed = flow->bytes;
        msy_buf_init(&flow->bytes, &sim->alloc, MSY_SIM_FLOW_BYTES_MAX);
        msy_sim_node_mesh(sim->nodes[end->node], &event);
        if (msy_sim_net_find(sim, id) == NULL) {
            msy_buf_fini(&borrowed);
            return;
        }
        msy_buf_consume(&borrowed, piece->len);
        if (flow->bytes.len > 0 &&
            msy_buf_append(&borrowed, flow->bytes.data, flow->bytes.len) != MESHSYNC_OK) {
            msy_sim_fail(sim, MESHSYNC_E_NO_MEMORY, "a connection's bytes");
        }
        msy_buf_fini(&flow->bytes);
        flow->bytes = borrowed;
    }
    if (piece->last && msy_sim_net_find(sim, id) != NULL && msy_sim_net_alive(sim, end)) {
        struct msy_sim_end gone = *end;
        end->state = MSY_SIM_END_GONE;
        msy_sim_net_reap(sim, connection);
        arrive_link_down(sim, &gone, "closed by the peer");
        return;
    }
    if (flow->bytes.len == 0 || flow->count % ARRIVE_DRAINED_EVERY == 0) {
        arrive_report_backlog(sim, connection, side);
    }
}

static bool arrive_drops(struct meshsync_sim *sim, const struct msy_sim_connection *connection,
                         uint32_t side)
{
    const struct msy_sim_path *path = msy_sim_net_path(sim, connection, side);
    return (path->drop_after_ms > 0 &&
            (sim->now_us - connection->dialled_us) / 1000 >= path->drop_after_ms) ||
           (path->drop_after_bytes > 0 &&
            connection->flows[side].delivered_bytes >= path->drop_after_bytes);
}

static void arrive_on_flow(struct meshsync_sim *sim, struct msy_sim_connection *connection,
                           uint32_t side)
{
    struct msy_sim_flow *flow = &connection->flows[side];
    uint64_t id = connection->id;
    flow->scheduled = false;
    if (flow->count == 0 || msy_sim_net_path(sim, connection, side)->cut) {
        return; /* If partitioned, msy_sim_net_resume() restarts delivery later. */
    }
    if (arrive_drops(sim, connection, side)) {
        sim->stats.resets += 1;
        msy_sim_net_post(sim, connection, MSY_SIM_BROKEN, 0, 1);
        msy_sim_net_post(sim, connection, MSY_SIM_BROKEN, 1, 1);
        return;
    }
    struct msy_sim_packet piece = flow->packets[flow->first];
    flow->first += 1;
    flow->count -= 1;
    arrive_deliver(sim, connection, side, &piece);
    connection = msy_sim_net_find(sim, id);
    if (connection != NULL) {
        msy_sim_net_schedule(sim, connection, side);
    }
}

static void arrive_on_broken(struct meshsync_sim *sim, struct msy_sim_connection *connection,
                             uint32_t side)
{
    struct msy_sim_end gone = connection->ends[side];
    bool alive = msy_sim_net_alive(sim, &gone);
    connection->ends[side].state = MSY_SIM_END_GONE;
    msy_sim_net_reap(sim, connection);
    if (alive) {
        arrive_link_down(sim, &gone, "connection lost");
    }
}

void msy_sim_arrive(struct meshsync_sim *sim, const struct msy_sim_event *event)
{
    struct msy_sim_connection *connection = msy_sim_net_find(sim, event->token);
    if (connection == NULL) {
        return;
    }
    switch (event->type) {
    case MSY_SIM_CONNECT: arrive_on_connect(sim, connection); return;
    case MSY_SIM_ACCEPT: arrive_on_accept(sim, connection); return;
    case MSY_SIM_FLOW: arrive_on_flow(sim, connection, event->side); return;
    case MSY_SIM_BROKEN: arrive_on_broken(sim, connection, event->side); return;
    case MSY_SIM_TIMER:
    case MSY_SIM_SECOND:
    case MSY_SIM_OOM_STOP:
    case MSY_SIM_OOM_RESTART:
    case MSY_SIM_BEACON:
    case MSY_SIM_BEACON_IN:
    case MSY_SIM_CONTENT:
    case MSY_SIM_WRITER: return; /* These are not connection events. */
    }
}
