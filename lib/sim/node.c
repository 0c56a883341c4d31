/* SPDX-License-Identifier: Apache-2.0 */
/* Starts, stops and steps the replica and mesh state machines of one simulated node. */
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "couple/couple.h"
#include "log/log.h"
#include "sim/cluster.h"

/* The restart delays after running out of memory equal those of a real node (MSY_RESTART_MS_MIN and
 * MSY_RESTART_MS_MAX in lib/network/net). */
enum { SIM_LINK_FIRST = 2, SIM_RESTART_US_MIN = 200000, SIM_RESTART_US_MAX = 30000000 };

static void node_log(void *user, int32_t level, const char *component, const char *message)
{
    struct msy_sim_node *node = user;
    char text[MESHSYNC_ERROR_MESSAGE_BYTES_MAX + 64];
    char name[32];
    (void)snprintf(name, sizeof name, "node %u", node->index);
    (void)snprintf(text, sizeof text, "%llu.%06llu %s: %s",
                   (unsigned long long)(node->sim->now_us / 1000000),
                   (unsigned long long)(node->sim->now_us % 1000000), component, message);
    node->sim->options.log(node->sim->options.log_user, level, name, text);
}

meshsync_status msy_sim_node_new(struct meshsync_sim *sim, const uint8_t seed[MSY_SIGN_SEED_BYTES],
                                 struct msy_store *store, struct msy_sim_node **out,
                                 meshsync_error *error)
{
    struct msy_sim_node *node = NULL;
    struct msy_sim_path *paths = NULL;
    meshsync_status status = MESHSYNC_OK;
    if (sim->nodes_count == MESHSYNC_SIM_NODES_MAX) {
        status = msy_fail(error, MESHSYNC_E_LIMIT, "the limit is %d nodes", MESHSYNC_SIM_NODES_MAX);
        goto out;
    }
    node = msy_new(&sim->alloc, sizeof *node);
    paths = msy_new_array(&sim->alloc, MESHSYNC_SIM_NODES_MAX, sizeof *paths);
    if (node == NULL || paths == NULL) {
        status = msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
        goto out;
    }
    node->sim = sim;
    node->index = sim->nodes_count;
    node->timer_at_ms = UINT64_MAX;
    memcpy(node->seed, seed, sizeof node->seed);
    msy_prng_init(&node->prng, msy_prng_next(&sim->prng));
    msy_alloc_init(&node->memory, NULL, NULL, 0);
    msy_alloc_init(&node->perms_memory, NULL, NULL, 0);
    msy_buf_init(&node->outlook, &sim->alloc, MSY_SIM_FLOW_BYTES_MAX);
    msy_buf_init(&node->content.queue, &sim->alloc, MSY_SIM_FLOW_BYTES_MAX);
    msy_replica_effects_init(&node->replica_effects, &node->memory);
    msy_mesh_effects_init(&node->mesh_effects, &node->memory);
    status = msy_identity_new(node->seed, &node->identity, error);
    if (status != MESHSYNC_OK) {
        goto out;
    }
    node->store = store;
    for (uint32_t i = 0; i < MESHSYNC_SIM_NODES_MAX; i++) {
        paths[i].latency_us_min = sim->options.latency_us_min;
        paths[i].latency_us_max = sim->options.latency_us_max;
    }
    sim->paths[sim->nodes_count] = paths;
    sim->nodes[sim->nodes_count++] = node;
    *out = node;
    return MESHSYNC_OK;

out:
    msy_free(&sim->alloc, node, sizeof *node);
    msy_free(&sim->alloc, paths, MESHSYNC_SIM_NODES_MAX * sizeof *paths);
    msy_store_close(store);
    return status;
}

void msy_sim_node_free(struct msy_sim_node *node)
{
    struct msy_alloc *alloc = &node->sim->alloc;
    msy_free(alloc, node->slots, node->slots_cap * sizeof *node->slots);
    while (node->work_first != NULL) {
        struct msy_sim_work *work = node->work_first;
        node->work_first = work->next;
        msy_sim_work_free(node, work);
    }
    for (uint32_t i = 0; i < node->syncing_count; i++) {
        msy_sim_work_free(node, node->syncing[i]);
    }
    msy_mesh_close(node->mesh);
    msy_perms_cache_fini(&node->perms_cache);
    msy_replica_close(node->replica);
    msy_store_close(node->store);
    msy_store_close(node->backup);
    msy_sim_disks_free(&node->content.disks);
    msy_sim_disks_free(&node->content.backup);
    msy_buf_fini(&node->outlook);
    msy_buf_fini(&node->content.queue);
    msy_identity_free(node->identity);
    msy_replica_effects_fini(&node->replica_effects);
    msy_mesh_effects_fini(&node->mesh_effects);
    msy_wipe(node->seed, sizeof node->seed);
    msy_wipe(node->backup_seed, sizeof node->backup_seed);
    msy_free(alloc, node->sim->paths[node->index],
             MESHSYNC_SIM_NODES_MAX * sizeof *node->sim->paths[0]);
    msy_free(alloc, node, sizeof *node);
}

/* --- starting and stopping ------------------------------------------------------------------ */

void msy_sim_node_set_space(struct msy_sim_node *node, uint32_t number)
{
    node->spaces[node->sim->selected] = number;
    node->space = number;
}

meshsync_status msy_sim_node_find_spaces(struct msy_sim_node *node)
{
    const struct meshsync_sim *sim = node->sim;
    struct msy_space_row_descriptor row;
    struct msy_store_txn *txn = NULL;
    uint32_t space = 0;
    memset(node->spaces, 0, sizeof node->spaces);
    meshsync_status status = msy_store_begin(node->store, MSY_TXN_READ, &txn);
    while (status == MESHSYNC_OK) {
        status = msy_history_next_space(txn, &space, &row);
        for (uint32_t i = 0; i < MESHSYNC_SIM_SPACES_MAX && status == MESHSYNC_OK; i++) {
            bool same = memcmp(sim->tickets[i].space, row.id, sizeof row.id) == 0;
            node->spaces[i] = sim->has_space[i] && same && !row.left ? space : node->spaces[i];
        }
    }
    node->space = node->spaces[sim->selected];
    msy_store_abort(txn);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Returns the version vector size from which this node uses set reconciliation sketches, or 0 for
 * the default. Simulations are too small to reach the default. Half of the nodes therefore get a
 * lower threshold, so that sketches are tested too. */
static uint32_t node_sketches(const struct msy_sim_node *node)
{
    enum { NODE_SKETCH_TIPS = 2 };
    return node->index % 2 == 0 ? NODE_SKETCH_TIPS : 0;
}

/* True if this node splits fetches into unusually small parts. Otherwise simulations would have too
 * little data to test parallel fetches. This applies to two thirds of the nodes if the seed is
 * odd. */
static bool node_fetches_parallel(const struct msy_sim_node *node)
{
    return node->sim->options.seed % 2 == 1 && node->index % 3 != 0;
}

static meshsync_status node_open(struct msy_sim_node *node, meshsync_error *error)
{
    struct meshsync_sim *sim = node->sim;
    struct msy_replica_options replica = {.alloc = &node->memory,
                                          .store = node->store,
                                          .identity = node->identity,
                                          .entropy = msy_prng_entropy(&node->prng),
                                          .clock_ahead_ms_max = sim->options.clock_ahead_ms_max,
                                          .verified = sim->verified};
    struct msy_mesh_options mesh = {.alloc = &node->memory,
                                    .store = node->store,
                                    .identity = node->identity,
                                    .entropy = msy_prng_entropy(&node->prng),
                                    .ports = msy_couple_ports(&node->perms_cache),
                                    .verified = sim->verified,
                                    .keepalive_ms = sim->options.keepalive_ms,
                                    .metered = node->metered,
                                    .offer = {.version_min = node->protocol.version_min,
                                              .version_max = node->protocol.version_max,
                                              .features = node->protocol.features,
                                              .lacks = node->protocol.lacks,
                                              .sketch_tips_min = node_sketches(node),
                                              .part_bytes = node_fetches_parallel(node) ? 2000 : 0,
                                              .unknown = node->protocol.unknown != 0},
                                    .clock_ahead_ms_max = sim->options.clock_ahead_ms_max,
                                    .retry_ms_max = MSY_DIAL_BACKOFF_MS_MAX};
    msy_perms_cache_fini(&node->perms_cache);
    msy_perms_cache_init(&node->perms_cache, &node->perms_memory, sim->verified);
    if (sim->options.log != NULL) {
        node->log.fn = node_log;
        node->log.user = node;
        node->log.level_max = MESHSYNC_LOG_DEBUG;
        replica.log = &node->log;
        mesh.log = &node->log;
    }
    meshsync_status status =
        msy_replica_open(&replica, msy_sim_node_unix_ms(node), &node->replica, error);
    if (status == MESHSYNC_OK) {
        status = msy_mesh_open(&mesh, sim->now_us / 1000, &node->mesh, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_sim_node_find_spaces(node);
    }
    return status;
}

static void node_add_peer(struct msy_sim_node *node, uint32_t to)
{
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    struct msy_mesh_event event = {.type = MSY_MESH_PEER_ADD, .text = address};
    msy_sim_address(to, MSY_SIM_PORT, address, sizeof address);
    msy_sim_node_mesh(node, &event);
}

static void node_start_lan(struct msy_sim_node *node)
{
    struct msy_mesh_event event = {.type = MSY_MESH_LAN};
    msy_sim_node_mesh(node, &event);
}

void msy_sim_node_enable_lan(struct msy_sim_node *node)
{
    bool was_enabled = node->on_lan;
    node->on_lan = true;
    if (node->up && !was_enabled) {
        node_start_lan(node);
    }
}

bool msy_sim_node_died(struct msy_sim_node *node)
{
    bool died = msy_store_memory_failed(node->store);
    node->sim->stats.crashes += died ? 1 : 0;
    node->sim->stats.crashes_at += died ? 1 : 0;
    msy_store_memory_fail_at(node->store, 0);
    return died;
}

meshsync_status msy_sim_node_start(struct msy_sim_node *node, meshsync_error *error)
{
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    struct msy_mesh_event listening = {.type = MSY_MESH_LISTENING, .text = address};
    struct msy_sim_event second = {.type = MSY_SIM_SECOND, .node = node->index};
    node->powered = true;
    meshsync_status status = node_open(node, error);
    if (status != MESHSYNC_OK) {
        msy_mesh_close(node->mesh);
        msy_replica_close(node->replica);
        node->mesh = NULL;
        node->replica = NULL;
        (void)msy_sim_node_died(node);
        return status;
    }
    node->incarnation += 1;
    node->up = true;
    msy_sim_app_attach_mesh(node);
    msy_sim_content_start(node);
    node->link_next = SIM_LINK_FIRST;
    node->timer_at_ms = UINT64_MAX;
    node->writer_due = false;
    node->crash_armed = false;
    node->oom_pending = false;
    node->sim->stats.strangers += node->protocol.size != 0 ? 1 : 0;
    msy_sim_trace_add(node->sim, 'U', node->index, NULL, 0);
    second.incarnation = node->incarnation;
    msy_sim_schedule(node->sim, &second, msy_sim_between(node->sim, 0, 1000000));
    msy_sim_address(node->index, MSY_SIM_PORT, address, sizeof address);
    msy_sim_node_mesh(node, &listening);
    for (uint32_t i = 0; i < node->dials_count && node->up; i++) {
        node_add_peer(node, node->dials[i]);
    }
    if (node->on_lan && node->up) {
        node_start_lan(node);
    }
    return MESHSYNC_OK;
}

void msy_sim_node_stop(struct msy_sim_node *node, bool reset)
{
    if (!node->up) {
        return;
    }
    struct msy_mesh_stats stats;
    msy_mesh_get_stats(node->mesh, &stats);
    if (stats.changes_in + stats.changes_out != 0) {
        node->oom_wait_us = 0; /* The node has made progress, so reset the backoff. */
    }
    node->up = false;
    node->incarnation += 1;
    node->powered = reset;
    node->crash_armed = false;
    msy_store_memory_fail_at(node->store, 0);
    msy_store_memory_lose(node->store);
    msy_sim_trace_add(node->sim, 'D', node->index, NULL, 0);
    msy_mesh_close(node->mesh);
    msy_replica_close(node->replica);
    node->mesh = NULL;
    node->replica = NULL;
    msy_sim_app_attach_mesh(node);
    msy_sim_net_drop_node(node, reset);
    msy_sim_work_cancel(node);
}

meshsync_status msy_sim_node_dial(struct msy_sim_node *node, uint32_t to)
{
    for (uint32_t i = 0; i < node->dials_count; i++) {
        if (node->dials[i] == to) {
            return MESHSYNC_OK;
        }
    }
    if (node->dials_count == MSY_SIM_DIALS_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    node->dials[node->dials_count++] = to;
    if (node->up) {
        node_add_peer(node, to);
    }
    return MESHSYNC_OK;
}

/* --- the mesh state machine ------------------------------------------------------------------ */

static void node_wake_at(struct msy_sim_node *node, uint64_t at_ms)
{
    struct msy_sim_event event = {
        .type = MSY_SIM_TIMER, .node = node->index, .incarnation = node->incarnation};
    if (at_ms == UINT64_MAX || at_ms == node->timer_at_ms) {
        return;
    }
    uint64_t now_ms = node->sim->now_us / 1000;
    uint64_t wait_ms = at_ms > now_ms ? at_ms - now_ms : 0;
    node->timer_at_ms = at_ms;
    node->timer_token += 1;
    event.token = node->timer_token;
    /* Like a real event loop's timer, this timer always fires slightly late. */
    msy_sim_schedule(node->sim, &event, wait_ms * 1000 + msy_sim_between(node->sim, 1, 999));
}

static void node_submit(struct msy_sim_node *node, const struct msy_mesh_effect *effect)
{
    struct msy_sim_work *work = msy_sim_work_new(node);
    if (work == NULL) {
        return;
    }
    meshsync_status status = msy_buf_append(&work->bytes, effect->bytes.data, effect->bytes.len);
    if (status != MESHSYNC_OK) {
        msy_sim_work_free(node, work);
        msy_sim_fail(node->sim, status, "copying received changes");
        return;
    }
    const struct msy_sim_hooks *hooks = &node->sim->hooks;
    if (hooks->received != NULL && effect->type == MSY_MESH_SUBMIT) {
        hooks->received(hooks->user, node->index, msy_sim_net_peer(node, effect->link),
                        effect->bytes);
    }
    (void)msy_couple_to_replica(effect, &work->event);
    work->event.bytes = msy_buf_bytes(&work->bytes);
    work->submit = effect->id;
    msy_sim_work_push(node, work);
}

static void node_alarm(struct msy_sim_node *node, const char *message)
{
    node->alarms += 1;
    node->sim->stats.alarms += 1;
    msy_sim_trace_add(node->sim, 'A', node->index, message, strlen(message));
    if (node->sim->hooks.alarm != NULL) {
        node->sim->hooks.alarm(node->sim->hooks.user, node->index, message);
    }
}

/* Schedules a discovery beacon to be sent after the current step. */
static void node_beacon_due(struct msy_sim_node *node)
{
    struct msy_sim_event event = {
        .type = MSY_SIM_BEACON, .node = node->index, .incarnation = node->incarnation};
    msy_sim_schedule(node->sim, &event, 1);
}

static void node_perform(struct msy_sim_node *node, const struct msy_mesh_effect *effect)
{
    uint8_t head[12];
    msy_put_be32(head, (uint32_t)effect->type);
    msy_put_be32(head + 4, effect->link);
    msy_put_be32(head + 8, (uint32_t)effect->status);
    msy_sim_trace_add(node->sim, 'E', node->index, head, sizeof head);
    msy_sim_app_notice(node, effect);
    switch (effect->type) {
    case MSY_MESH_BEACON_DUE: node_beacon_due(node); return;
    case MSY_MESH_MAILBOX: return; /* Simulated nodes do not offer the feature. */
    case MSY_MESH_BEACON: msy_sim_net_beacon(node, effect->bytes); return;
    case MSY_MESH_DIAL: msy_sim_net_dial(node, effect->link, effect->text); return;
    case MSY_MESH_SEND:
        msy_sim_trace_add(node->sim, 'S', node->index, effect->bytes.data, effect->bytes.len);
        msy_sim_net_send(node, effect->link, effect->bytes);
        return;
    case MSY_MESH_CLOSE: msy_sim_net_close(node, effect->link); return;
    case MSY_MESH_SUBMIT:
    case MSY_MESH_REMEMBER: node_submit(node, effect); return;
    case MSY_MESH_ALARM: node_alarm(node, effect->text != NULL ? effect->text : ""); return;
    case MSY_MESH_CONTENT: (void)msy_sim_content_post(node, &effect->content); return;
    case MSY_MESH_PEER:
    case MSY_MESH_SYNCED:
    case MSY_MESH_SAVE_ADDRESS: /* Not needed: a restarted node dials its configured peers. */
    case MSY_MESH_MEMBER:
    case MSY_MESH_ACKED: return; /* msy_sim_app_notice() has handled these effects. */
    }
}

void msy_sim_node_mesh(struct msy_sim_node *node, struct msy_mesh_event *event)
{
    uint64_t timer_at_ms = UINT64_MAX;
    event->now_ms = node->sim->now_us / 1000;
    event->unix_ms = msy_sim_node_unix_ms(node);
    meshsync_status status = msy_mesh_step(node->mesh, event, &node->mesh_effects, &timer_at_ms);
    if (status == MESHSYNC_E_INTERNAL) {
        msy_sim_fail(node->sim, status, "the mesh state machine failed");
    }
    if (status == MESHSYNC_E_NO_MEMORY && !node->oom_pending) {
        struct msy_sim_event stop = {
            .type = MSY_SIM_OOM_STOP, .node = node->index, .incarnation = node->incarnation};
        node->oom_pending = true;
        node->sim->stats.memory_out += 1;
        msy_sim_schedule(node->sim, &stop, 1);
    }
    for (uint32_t i = 0; i < node->mesh_effects.count; i++) {
        node_perform(node, &node->mesh_effects.items[i]);
    }
    msy_mesh_effects_reset(&node->mesh_effects);
    node_wake_at(node, timer_at_ms);
}

/* Schedules a restart with backoff, like msy_network_restart() in a real node. Without the backoff,
 * a node that is short of memory would redial all its peers in a tight loop. */
static void node_wait_for_memory(struct msy_sim_node *node)
{
    uint64_t now_us = node->sim->now_us;
    bool soon = node->oom_at_us != 0 && now_us - node->oom_at_us < SIM_RESTART_US_MAX;
    uint64_t wait_us = node->oom_wait_us == 0 ? SIM_RESTART_US_MIN : node->oom_wait_us * 2;
    struct msy_sim_event back = {
        .type = MSY_SIM_OOM_RESTART, .node = node->index, .incarnation = node->incarnation};
    wait_us = wait_us < SIM_RESTART_US_MAX ? wait_us : SIM_RESTART_US_MAX;
    node->oom_wait_us = soon ? wait_us : 0;
    node->oom_at_us = now_us;
    msy_sim_schedule(node->sim, &back, node->oom_wait_us + 1);
}

void msy_sim_node_oom_stop(struct msy_sim_node *node)
{
    msy_sim_node_stop(node, true);
    node_wait_for_memory(node);
}

void msy_sim_node_oom_restart(struct msy_sim_node *node)
{
    meshsync_error error = {0};
    meshsync_status status = msy_sim_node_start(node, &error);
    if (status == MESHSYNC_E_NO_MEMORY) {
        node->sim->stats.memory_out += 1;
        node_wait_for_memory(node);
    } else if (status != MESHSYNC_OK && status != MESHSYNC_E_STORE_FULL &&
               status != MESHSYNC_E_IO) {
        msy_sim_fail(node->sim, status, error.message);
    }
}

void msy_sim_node_timer(struct msy_sim_node *node, uint64_t token)
{
    struct msy_mesh_event event = {.type = MSY_MESH_TICK};
    if (token != node->timer_token) {
        return; /* The timer was rescheduled. */
    }
    node->timer_at_ms = UINT64_MAX;
    msy_sim_node_mesh(node, &event);
}
