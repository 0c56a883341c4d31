/* SPDX-License-Identifier: Apache-2.0 */
/* Counts work that must not grow with the number of members or sessions, in a mesh that is too
 * large for every node to dial every other. bench/bench_mesh.c runs 1,000 nodes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "log/log.h"
#include "peer/machine.h"
#include "presence/presence.h"
#include "presence/state.h"
#include "presence/swim_table.h"
#include "sim/cluster.h"
#include "store/store_ops.h"

enum { NODES = MSY_SIM_DIALS_MAX + 2 };

#define OK(call) assert_int_equal(call, MESHSYNC_OK)

static meshsync_sim *sim;
static struct msy_mesh_ports ports;
static const struct msy_store_ops *store_ops;
static struct msy_swim_ports swim_ports;
static uint32_t calls;

static int begin(void **state)
{
    const meshsync_sim_collection rows = {"rows", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW};
    meshsync_sim_options options;
    (void)state;
    meshsync_sim_options_init(&options, sizeof options);
    options.nodes_count = NODES;
    OK(meshsync_sim_new(&options, &sim, NULL));
    sim->space_version = 2;
    OK(meshsync_sim_begin(sim, &rows, 1, NULL));
    OK(meshsync_sim_run_for(sim, 10000));
    assert_int_equal(sim->stats.rejected + sim->stats.alarms, 0);
    return 0;
}

static int end(void **state)
{
    (void)state;
    meshsync_sim_free(sim);
    return 0;
}

static meshsync_status count_digest(void *user, struct msy_store_txn *txn, uint32_t space,
                                    uint8_t digest[32])
{
    calls += 1;
    return ports.digest(user, txn, space, digest);
}

static void a_digest_is_not_computed_for_each_peer(void **state)
{
    const meshsync_value value = {.type = MESHSYNC_VALUE_INT, .integer = 1};
    (void)state;
    calls = 0;
    ports = sim->nodes[0]->mesh->ports;
    for (uint32_t i = 0; i < NODES; i++) {
        if (sim->nodes[i]->up) {
            sim->nodes[i]->mesh->ports.digest = count_digest;
        }
    }
    OK(meshsync_sim_put(sim, NODES - 1, "rows", "key", &value));
    OK(meshsync_sim_run_for(sim, 4000));
    OK(meshsync_sim_converged(sim, NULL));
    assert_in_range(calls, NODES - 1, 3 * NODES);
}

static bool count_may(void *user, const uint8_t peer[MSY_DEVICE_BYTES],
                      const uint8_t device[MSY_DEVICE_BYTES], struct msy_swim_member *member,
                      bool incoming)
{
    calls += 1;
    return swim_ports.may(user, peer, device, member, incoming);
}

static void member_tables_are_compared_without_a_scan_for_each_peer(void **state)
{
    struct msy_presence *presence = sim->nodes[NODES - 1]->mesh->presence;
    uint32_t bins[MSY_TALLY_BINS] = {0};
    (void)state;
    OK(meshsync_sim_crash(sim, 5, MESHSYNC_SIM_KILL)); /* Changes an entry. */
    OK(meshsync_sim_run_for(sim, 12000));
    swim_ports = presence->swim.ports;
    presence->swim.ports.may = count_may;
    calls = 0;
    msy_presence_members(sim->nodes[NODES - 1]->mesh);
    msy_presence_space_changed(sim->nodes[NODES - 1]->mesh, sim->nodes[NODES - 1]->mesh->spaces[0]);
    OK(meshsync_sim_run_for(sim, 2000));
    assert_in_range(calls, NODES, 2 * NODES);
    for (uint32_t i = 0; i < presence->swim.members_count; i++) {
        const struct msy_swim_member *member = presence->swim.members[i];
        bins[msy_swim_bin(member->update.device)] ^= member->sum;
    }
    assert_memory_equal(bins, presence->swim.bins, sizeof bins);
}

static meshsync_status count_get(struct msy_store_txn *txn, enum msy_table table,
                                 meshsync_bytes key, meshsync_bytes *value)
{
    calls += 1;
    return store_ops->get(txn, table, key, value);
}

/* Returns the number of store lookups with which a founder accepts one more member. */
static uint32_t lookups_of_join(meshsync_sim *mesh)
{
    static struct msy_store_ops counting;
    struct msy_sim_node *founder = mesh->nodes[0];
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    struct msy_buf list;
    uint32_t added = 0;
    OK(meshsync_sim_node_add(mesh, &added, NULL));
    OK(meshsync_sim_space_join(mesh, added, NULL));
    OK(msy_store_begin(mesh->nodes[added]->store, MSY_TXN_READ, &txn));
    OK(msy_history_record(txn, 1, &record));
    msy_buf_init(&list, &mesh->alloc, 4096);
    OK(msy_buf_append_be32(&list, (uint32_t)record.change.len));
    OK(msy_buf_append(&list, record.change.data, record.change.len));
    msy_store_abort(txn);
    struct msy_replica_event event = {
        .type = MSY_REPLICA_CHANGES, .space = founder->space, .bytes = msy_buf_bytes(&list)};
    store_ops = founder->store->ops;
    counting = *store_ops;
    counting.get = count_get;
    OK(msy_store_begin(founder->store, MSY_TXN_WRITE, &txn));
    txn->ops = &counting; /* The store reuses the transaction. */
    msy_store_abort(txn);
    calls = 0;
    founder->store->ops = &counting;
    OK(msy_sim_writer_now(founder, &event, NULL, NULL));
    founder->store->ops = store_ops;
    msy_buf_fini(&list);
    return calls;
}

static void a_join_does_not_look_up_every_member(void **state)
{
    enum { FEW = 5, MANY = 60 };
    meshsync_sim *mesh = NULL;
    uint32_t lookups[MANY];
    (void)state;
    OK(meshsync_sim_new(NULL, &mesh, NULL));
    mesh->space_version = 2;
    OK(meshsync_sim_space_create(mesh, 0, NULL));
    for (uint32_t i = 0; i < MANY; i++) {
        lookups[i] = lookups_of_join(mesh);
    }
    assert_int_equal(mesh->stats.changes_in, MANY);
    assert_in_range(lookups[MANY - 1], 10, lookups[FEW] + 10);
    meshsync_sim_free(mesh);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_digest_is_not_computed_for_each_peer),
        cmocka_unit_test(member_tables_are_compared_without_a_scan_for_each_peer),
        cmocka_unit_test(a_join_does_not_look_up_every_member),
    };
    return cmocka_run_group_tests(tests, begin, end);
}
