/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers that all parts of the simulator share: random numbers, scheduling, the trace hash, node
 * lookup and clocks. */
#include <stdio.h>
#include <string.h>

#include "sim/cluster.h"

void msy_sim_fail(struct meshsync_sim *sim, meshsync_status status, const char *message)
{
    if (sim->failed == MESHSYNC_OK) {
        sim->failed = status;
        (void)snprintf(sim->failed_message, sizeof sim->failed_message, "%s", message);
    }
}

uint64_t msy_sim_between(struct meshsync_sim *sim, uint64_t min, uint64_t max)
{
    return max <= min ? min : min + msy_prng_below(&sim->prng, max - min + 1);
}

void msy_sim_schedule(struct meshsync_sim *sim, struct msy_sim_event *event, uint64_t delay_us)
{
    event->at_us = sim->now_us + delay_us;
    meshsync_status status = msy_sim_queue_push(&sim->queue, event);
    if (status != MESHSYNC_OK) {
        msy_sim_fail(sim, status, "the queue of events");
    }
}

/* --- the trace ----------------------------------------------------------------------------- */

static void sim_trace_flush(struct meshsync_sim *sim)
{
    meshsync_bytes parts[2] = {{sim->trace, sizeof sim->trace}, msy_buf_bytes(&sim->trace_bytes)};
    uint8_t folded[MSY_HASH_BYTES];
    msy_hash(folded, sizeof folded, parts, 2);
    memcpy(sim->trace, folded, sizeof sim->trace);
    msy_buf_reset(&sim->trace_bytes);
}

void msy_sim_trace_add(struct meshsync_sim *sim, uint32_t what, uint32_t node, const void *data,
                       size_t len)
{
    uint8_t head[20];
    msy_put_be32(head, what);
    msy_put_be32(head + 4, node);
    msy_put_be64(head + 8, sim->now_us);
    msy_put_be32(head + 16, (uint32_t)len);
    meshsync_status status = msy_buf_append(&sim->trace_bytes, head, sizeof head);
    const uint8_t *at = data;
    while (len > 0 && status == MESHSYNC_OK) {
        size_t n = len < MSY_SIM_TRACE_BYTES ? len : MSY_SIM_TRACE_BYTES;
        if (sim->trace_bytes.len >= MSY_SIM_TRACE_BYTES) {
            sim_trace_flush(sim);
        }
        status = msy_buf_append(&sim->trace_bytes, at, n);
        at += n;
        len -= n;
    }
    if (status != MESHSYNC_OK) {
        msy_sim_fail(sim, status, "trace");
    }
    if (sim->trace_bytes.len >= MSY_SIM_TRACE_BYTES) {
        sim_trace_flush(sim);
    }
}

void meshsync_sim_trace(meshsync_sim *sim, uint8_t hash[MESHSYNC_DIGEST_BYTES])
{
    sim_trace_flush(sim);
    memcpy(hash, sim->trace, MESHSYNC_DIGEST_BYTES);
}

/* --- nodes --------------------------------------------------------------------------------- */

struct msy_sim_node *msy_sim_node(const struct meshsync_sim *sim, uint32_t node)
{
    return node < sim->nodes_count ? sim->nodes[node] : NULL;
}

void msy_sim_address(uint32_t node, uint32_t port, char *text, size_t text_len)
{
    (void)snprintf(text, text_len, "10.0.0.%u:%u", node + 1, port);
}

int64_t meshsync_sim_clock_offset(const meshsync_sim *sim, uint32_t node)
{
    const struct msy_sim_node *found = msy_sim_node(sim, node);
    if (found == NULL) {
        return 0;
    }
    int64_t since_ms = (int64_t)((sim->now_us - found->drift_since_us) / 1000);
    return found->clock_offset_ms + since_ms * found->drift_ppm / 1000000;
}

uint64_t msy_sim_node_unix_ms(const struct msy_sim_node *node)
{
    const struct meshsync_sim *sim = node->sim;
    int64_t now_ms = (int64_t)(sim->options.unix_ms + sim->now_us / 1000) +
                     meshsync_sim_clock_offset(sim, node->index);
    return now_ms < 0 ? 0 : (uint64_t)now_ms;
}
