/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that values with a TTL expire on all nodes and that no other value does. Fixed cases come
 * first, then random histories with partitions, crashes and compaction, checked against a model.
 * MESHSYNC_EXPIRIES sets the number of histories, and MESHSYNC_SEED the first seed.
 */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include <meshsync/meshsync.h>
#include <meshsync/sim.h>

#include "tries.h"

enum {
    NODES = 3,
    SECOND_MS = 1000,
    MINUTE_MS = 60 * SECOND_MS,
    HOUR_MS = 60 * MINUTE_MS,
    DAY_MS = 24 * HOUR_MS,
    SOON_MS = 3 * SECOND_MS, /* A write is everywhere by then, and its writer has deleted it. */
    COURSES_DEFAULT = 20,
    STEPS = 150,
    KEYS = 8
};

static meshsync_sim *sim;
static meshsync_error error;
static uint64_t seed;
static uint64_t began_ms;
static const char *space_name;

#define MUST(call)                                                                                 \
    do {                                                                                           \
        if ((call) != MESHSYNC_OK) {                                                               \
            fail_msg("seed %" PRIu64 ": %s: %s", seed, #call, error.message);                      \
        }                                                                                          \
    } while (0)

static void begin(uint64_t with_seed)
{
    const meshsync_sim_collection all[] = {{"r", MESHSYNC_REGISTER, MESHSYNC_VIEW_MV},
                                           {"m", MESHSYNC_MAP, MESHSYNC_VIEW_LWW},
                                           {"c", MESHSYNC_COUNTER, MESHSYNC_VIEW_LWW}};
    meshsync_sim_options options;
    meshsync_sim_options_init(&options, sizeof options);
    options.nodes_count = NODES;
    options.seed = seed = with_seed;
    began_ms = options.unix_ms;
    space_name = "sim";
    MUST(meshsync_sim_new(&options, &sim, &error));
    MUST(meshsync_sim_begin(sim, all, sizeof all / sizeof all[0], &error));
    MUST(meshsync_sim_settle(sim, MINUTE_MS, &error));
}

static int setup(void **state)
{
    (void)state;
    begin(1);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    meshsync_sim_free(sim);
    sim = NULL;
    return 0;
}

static uint64_t now_ms(void)
{
    return began_ms + meshsync_sim_now_us(sim) / 1000;
}

static void run(uint64_t ms)
{
    MUST(meshsync_sim_run_for(sim, ms));
}

static meshsync_node *node_at(uint32_t number)
{
    meshsync_node *node = NULL;
    MUST(meshsync_sim_node(sim, number, &node, &error));
    return node;
}

static meshsync_space *space_at(uint32_t node)
{
    meshsync_space *space = NULL;
    MUST(meshsync_space_find(node_at(node), space_name, &space, &error));
    return space;
}

static void links(uint32_t node, meshsync_status (*how)(meshsync_sim *, meshsync_sim_pair))
{
    for (uint32_t i = 1; i < NODES; i++) {
        MUST(how(sim, (meshsync_sim_pair){node, (node + i) % NODES}));
    }
}

static meshsync_status put_if(uint32_t node, const char *key, int64_t number, uint64_t ttl_ms,
                              const meshsync_condition *condition)
{
    const meshsync_bytes part = meshsync_bytes_of(key);
    const meshsync_value value = meshsync_value_int(number);
    meshsync_txn *txn = NULL;
    MUST(meshsync_txn_begin(space_at(node), &txn, &error));
    MUST(meshsync_txn_set_ttl(txn, ttl_ms, &error));
    MUST(meshsync_txn_put(txn, "r", &(meshsync_path){&part, 1}, &value, condition, &error));
    return meshsync_txn_commit(txn, NULL, NULL, &error);
}

static void put(uint32_t node, const char *key, int64_t number, uint64_t ttl_ms)
{
    MUST(put_if(node, key, number, ttl_ms, NULL));
}

struct shown {
    uint32_t count;
    int64_t values[STEPS];
    uint64_t due_ms; /* Of the one that the entry has. */
    uint8_t context[16 * STEPS];
    size_t context_len;
};

/* version: NULL for now. */
static struct shown read_at(uint32_t node, const char *key, const char *version)
{
    const meshsync_bytes part = meshsync_bytes_of(key);
    struct shown shown = {.count = 0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    MUST(version == NULL ? meshsync_snapshot_open(space_at(node), &snapshot, &error)
                         : meshsync_snapshot_open_at(space_at(node), version, &snapshot, &error));
    meshsync_status status =
        meshsync_get(snapshot, "r", &(meshsync_path){&part, 1}, &entry, &error);
    MUST(status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status);
    assert_in_range(entry.context.len, 1, sizeof shown.context);
    shown.context_len = entry.context.len;
    memcpy(shown.context, entry.context.data, entry.context.len);
    if (status == MESHSYNC_OK) {
        MUST(meshsync_entry_due(snapshot, &shown.due_ms, &error));
        for (; shown.count < entry.siblings_count; shown.count++) {
            meshsync_sibling sibling;
            MUST(meshsync_sibling_at(snapshot, shown.count, &sibling, &error));
            assert_int_equal(sibling.value.type, MESHSYNC_VALUE_INT);
            shown.values[shown.count] = sibling.value.integer;
        }
    }
    meshsync_snapshot_close(snapshot);
    return shown;
}

/* The one value that a node shows now; 0: none. */
static int64_t get(uint32_t node, const char *key)
{
    const struct shown shown = read_at(node, key, NULL);
    assert_true(shown.count <= 1);
    return shown.values[0];
}

/* How many values the store has, shown or not. */
static uint64_t stored(uint32_t node, const char *collection)
{
    meshsync_collection_info info = {.size = sizeof info};
    MUST(meshsync_collection_find(space_at(node), collection, &info, &error));
    return info.entries;
}

/* How many changes a node has made since it started. */
static uint64_t made(uint32_t node)
{
    meshsync_stats stats = {.size = sizeof stats};
    MUST(meshsync_node_stats(node_at(node), &stats));
    return stats.changes_local;
}

static uint64_t made_by_all(void)
{
    return made(0) + made(1) + made(2);
}

static void set_policy(const char *collection, meshsync_policy policy)
{
    policy.size = sizeof policy;
    MUST(meshsync_collection_set_policy(space_at(0), collection, &policy, &error));
    run(SOON_MS);
}

/* Puts "k0" and so on in one transaction. */
static void put_many(uint32_t node, uint32_t count, uint64_t ttl_ms)
{
    const meshsync_value value = meshsync_value_int(1);
    meshsync_txn *txn = NULL;
    MUST(meshsync_txn_begin(space_at(node), &txn, &error));
    MUST(meshsync_txn_set_ttl(txn, ttl_ms, &error));
    for (uint32_t i = 0; i < count; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "k%" PRIu32, i);
        const meshsync_bytes part = meshsync_bytes_of(key);
        MUST(meshsync_txn_put(txn, "r", &(meshsync_path){&part, 1}, &value, NULL, &error));
    }
    MUST(meshsync_txn_commit(txn, NULL, NULL, &error));
}

/* ---- Named cases ---- */

static void a_value_ends_everywhere_and_is_deleted_once(void **state)
{
    const meshsync_bytes key = meshsync_bytes_of("k");
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    (void)state;
    const uint64_t due_ms = now_ms() + MINUTE_MS;
    put(0, "k", 7, MINUTE_MS);
    const uint64_t before = made_by_all();
    run(due_ms - 1 - now_ms());
    for (uint32_t node = 0; node < NODES; node++) {
        assert_int_equal(get(node, "k"), 7);
        assert_int_equal(read_at(node, "k", NULL).due_ms, due_ms);
    }
    run(1);
    assert_int_equal(stored(2, "r"), 1); /* No delete can be there yet. */
    for (uint32_t node = 0; node < NODES; node++) {
        assert_int_equal(get(node, "k"), 0);
    }
    run(SOON_MS);
    assert_int_equal(stored(2, "r"), 0);
    run(2 * HOUR_MS);
    assert_int_equal(made_by_all(), before + 1);
    MUST(meshsync_history_open(space_at(2), "r", &(meshsync_path){&key, 1}, &history, &error));
    MUST(meshsync_history_next(history, &change, &error));
    assert_string_equal(change.lineage->why, "expired");
    meshsync_history_close(history);
}

static void others_delete_it_when_its_writer_is_gone(void **state)
{
    (void)state;
    put(0, "k", 7, MINUTE_MS);
    run(SOON_MS);
    MUST(meshsync_sim_crash(sim, 0, MESHSYNC_SIM_POWER));
    run(2 * MINUTE_MS);
    assert_int_equal(stored(1, "r") + stored(2, "r"), 0);
    MUST(meshsync_sim_settle(sim, MINUTE_MS, &error));
    assert_int_equal(stored(0, "r"), 0);
}

static void what_is_written_again_stays(void **state)
{
    (void)state;
    put(0, "lease", 1, MINUTE_MS);
    put(0, "beside", 2, MINUTE_MS);
    run(SOON_MS);
    links(2, meshsync_sim_cut); /* The others delete what they know, and no more. */
    put(2, "lease", 3, HOUR_MS);
    put(2, "beside", 4, 0);
    run(3 * MINUTE_MS);
    assert_int_equal(stored(0, "r"), 0);
    MUST(meshsync_sim_settle(sim, MINUTE_MS, &error));
    assert_int_equal(get(0, "lease"), 3);
    run(HOUR_MS);
    assert_int_equal(get(0, "lease"), 0);
    assert_int_equal(get(0, "beside"), 4);
    assert_int_equal(stored(0, "r"), 1);
}

static void a_policy_reaches_what_was_written_before_it_arrived(void **state)
{
    (void)state;
    links(2, meshsync_sim_cut);
    put(2, "older", 1, 0);
    run(SOON_MS);
    set_policy("r", (meshsync_policy){.ttl_ms = HOUR_MS});
    put(2, "overdue", 2, 0);
    run(HOUR_MS);
    MUST(meshsync_sim_crash(sim, 2, MESHSYNC_SIM_KILL));
    MUST(meshsync_sim_restart(sim, 2, &error));
    put(2, "recent", 3, 0);
    put(2, "renewed", 4, 0);
    put(2, "longer", 5, DAY_MS);
    MUST(meshsync_sim_settle(sim, MINUTE_MS, &error));
    put(2, "never", 6, MESHSYNC_TTL_NONE);
    put(1, "renewed", 7, DAY_MS);
    run(2 * MINUTE_MS);
    assert_true(get(0, "overdue") == 0 && get(0, "recent") == 3);
    set_policy("r", (meshsync_policy){.ttl_ms = 2 * HOUR_MS});
    run(HOUR_MS + 5 * MINUTE_MS);
    assert_int_equal(get(0, "recent"), 3);
    run(HOUR_MS);
    for (uint32_t node = 0; node < NODES; node++) {
        assert_int_equal(get(node, "recent"), 0);
        assert_int_equal(stored(node, "r"), 4);
    }
}

static void a_late_policy_spares_what_must_never_expire(void **state)
{
    (void)state;
    links(2, meshsync_sim_cut);
    set_policy("r", (meshsync_policy){.ttl_ms = MINUTE_MS});
    put(2, "first", 4, 0);
    put(2, "never", 1, 0);
    put(2, "never", 2, MESHSYNC_TTL_NONE);
    put(2, "usual", 3, 0);
    MUST(meshsync_sim_settle(sim, MINUTE_MS, &error));
    run(3 * MINUTE_MS);
    assert_true(get(0, "never") == 2 && get(0, "usual") == 0 && get(0, "first") == 0);
}

static void a_policy_reaches_a_transaction_that_was_open_when_it_arrived(void **state)
{
    const meshsync_bytes key = meshsync_bytes_of("open");
    const meshsync_value value = meshsync_value_int(1);
    meshsync_txn *txn = NULL;
    (void)state;
    MUST(meshsync_txn_begin(space_at(2), &txn, &error));
    MUST(meshsync_txn_put(txn, "r", &(meshsync_path){&key, 1}, &value, NULL, &error));
    set_policy("r", (meshsync_policy){.ttl_ms = MINUTE_MS});
    put(2, "never", 2, MESHSYNC_TTL_NONE);
    MUST(meshsync_txn_commit(txn, NULL, NULL, &error));
    run(3 * MINUTE_MS);
    assert_true(get(0, "never") == 2 && get(0, "open") == 0);
}

static void a_condition_sees_what_reads_see(void **state)
{
    const meshsync_condition absent = {.kind = MESHSYNC_IF_ABSENT};
    (void)state;
    put(0, "lock", 1, 5 * SECOND_MS);
    run(SOON_MS);
    MUST(meshsync_sim_crash(sim, 0, MESHSYNC_SIM_POWER));
    assert_int_equal(put_if(1, "lock", 2, HOUR_MS, &absent), MESHSYNC_E_CONFLICT);
    run(SOON_MS);
    assert_int_equal(stored(1, "r"), 1);
    MUST(put_if(1, "lock", 2, HOUR_MS, &absent));
    MUST(meshsync_sim_settle(sim, MINUTE_MS, &error));
    run(MINUTE_MS);
    assert_int_equal(get(0, "lock"), 2);
}

static void a_policy_holds_for_later_puts_at_all_nodes(void **state)
{
    const meshsync_policy counted = {.size = sizeof counted, .ttl_ms = MINUTE_MS};
    const meshsync_value value = meshsync_value_int(5);
    (void)state;
    put(1, "before", 1, 0);
    set_policy("r", (meshsync_policy){.ttl_ms = MINUTE_MS});
    set_policy("m", (meshsync_policy){.ttl_ms = MINUTE_MS});
    put(1, "usual", 2, 0);
    put(1, "longer", 3, HOUR_MS);
    put(1, "never", 4, MESHSYNC_TTL_NONE);
    MUST(meshsync_put_field(space_at(1), "m", meshsync_bytes_of("k"), meshsync_bytes_of("f"),
                            &value, NULL, &error));
    set_policy("r", (meshsync_policy){.ttl_ms = 0});
    put(1, "after", 5, 0);
    assert_int_equal(stored(2, "m"), 1);
    run(2 * MINUTE_MS);
    assert_int_equal(get(2, "usual"), 0);
    assert_int_equal(stored(2, "m"), 0);
    assert_int_equal(stored(2, "r"), 4);
    run(HOUR_MS);
    assert_int_equal(get(2, "longer"), 0);
    assert_int_equal(stored(2, "r"), 3);
    assert_int_equal(meshsync_collection_set_policy(space_at(0), "c", &counted, &error),
                     MESHSYNC_E_TYPE);
}

static void a_snapshot_keeps_its_time_and_a_tag_its_values(void **state)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_tag_report report = {.size = sizeof report};
    uint64_t keys = 0;
    uint64_t ended = 0;
    (void)state;
    put(0, "k", 7, 5 * SECOND_MS);
    MUST(meshsync_tag_create(space_at(0), "v1", NULL, NULL, NULL, &error));
    run(SOON_MS);
    links(2, meshsync_sim_cut);
    MUST(meshsync_snapshot_open(space_at(2), &snapshot, &error));
    run(SOON_MS);
    MUST(meshsync_snapshot_count(snapshot, "r", &keys, &error));
    assert_int_equal(keys, 1);
    MUST(meshsync_snapshot_ended(snapshot, "r", &ended, &error));
    assert_int_equal(ended, 0);
    MUST(meshsync_snapshot_renew(snapshot, &error));
    MUST(meshsync_snapshot_count(snapshot, "r", &keys, &error));
    assert_int_equal(keys, 0);
    MUST(meshsync_snapshot_ended(snapshot, "r", &ended, &error));
    assert_int_equal(ended, 1);
    MUST(meshsync_snapshot_ended(snapshot, "m", &ended, &error));
    assert_int_equal(ended, 0);
    assert_int_equal(meshsync_snapshot_ended(snapshot, "none", &ended, &error),
                     MESHSYNC_E_NOT_FOUND);
    meshsync_snapshot_close(snapshot);
    assert_int_equal(read_at(2, "k", "v1").values[0], 7); /* Not deleted yet, */
    assert_int_equal(read_at(0, "k", "v1").values[0], 7); /* and deleted. */
    assert_int_equal(stored(2, "r") - stored(0, "r"), 1);
    MUST(meshsync_tag_check(space_at(0), "v1", &report, &error));
}

static void no_guard_minds_it(void **state)
{
    const meshsync_feed_options from_now = {.size = sizeof from_now, .from_now = 1};
    meshsync_queue *queue = NULL;
    meshsync_event event;
    uint32_t deletes = 0;
    (void)state;
    set_policy("r", (meshsync_policy){.guard_keys = 2});
    put_many(0, 50, MINUTE_MS);
    MUST(meshsync_queue_open(node_at(1), space_at(1), &from_now, &queue, &error));
    run(2 * MINUTE_MS);
    while (meshsync_queue_next(queue, 0, &event, NULL) == MESHSYNC_OK) {
        assert_int_not_equal(event.type, MESHSYNC_EVENT_GUARD);
        deletes += event.type == MESHSYNC_EVENT_DELETE ? 1 : 0;
    }
    assert_int_equal(deletes, 50);
}

static void a_wrong_clock_deletes_nothing(void **state)
{
    (void)state;
    put(0, "k", 7, DAY_MS);
    run(MINUTE_MS);
    MUST(meshsync_sim_clock_jump(sim, 0,
                                 2 * DAY_MS)); /* Its peers tell it, for as long as it lasts. */
    run(10 * MINUTE_MS);
    assert_int_equal(get(0, "k"), 0);
    MUST(meshsync_sim_clock_jump(sim, 0, -2 * DAY_MS));
    run(MINUTE_MS);
    links(0, meshsync_sim_cut); /* Nobody tells it, but it lasts only a moment. */
    run(5 * MINUTE_MS);
    MUST(meshsync_sim_clock_jump(sim, 0, 2 * DAY_MS));
    run(30 * SECOND_MS);
    MUST(meshsync_sim_clock_jump(sim, 0, -2 * DAY_MS));
    MUST(meshsync_sim_settle(sim, 5 * MINUTE_MS, &error));
    assert_int_equal(get(0, "k") + get(1, "k"), 14);
}

static void who_slept_through_it_deletes_when_it_wakes(void **state)
{
    (void)state;
    links(0, meshsync_sim_cut);
    put(0, "k", 7, HOUR_MS);
    MUST(meshsync_sim_crash(sim, 0, MESHSYNC_SIM_POWER));
    run(2 * HOUR_MS);
    MUST(meshsync_sim_restart(sim, 0, &error));
    assert_int_equal(get(0, "k"), 0);
    run(2 * MINUTE_MS);
    assert_int_equal(stored(0, "r"), 0);
}

static void many_end_at_once_and_their_room_is_used_again(void **state)
{
    meshsync_compact_report report = {.size = sizeof report};
    (void)state;
    put(0, "first", 1, 0);
    put_many(0, 20000, MINUTE_MS);
    const uint64_t before = made_by_all();
    run(MINUTE_MS + 8 * SECOND_MS);
    assert_int_equal(stored(2, "r"), 1);
    assert_in_range(made_by_all() - before, 1, 8);
    put(0, "last", 2, 0);
    run(MINUTE_MS);
    MUST(meshsync_space_compact(space_at(2), NULL, &report, &error));
    assert_true(report.bytes > 20000 * 20);
}

/* Node 0 founds a space with administrators, and the others join. */
static void found(uint32_t version)
{
    const meshsync_space_plan plan = {.size = sizeof plan, .version = version};
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_space *space = NULL;
    space_name = "ruled";
    MUST(meshsync_space_create_with(node_at(0), space_name, &plan, NULL, &space, &error));
    MUST(meshsync_collection_create(space, "r", MESHSYNC_REGISTER, MESHSYNC_VIEW_MV, NULL, 0,
                                    &error));
    MUST(meshsync_space_invite(space, 0, ticket, &error));
    for (uint32_t node = 1; node < NODES; node++) {
        MUST(meshsync_space_join(node_at(node), ticket, space_name, &space, &error));
    }
    run(MINUTE_MS);
}

static void a_reader_hides_it_and_deletes_nothing(void **state)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    const meshsync_grant grant = {
        .size = sizeof grant, .device = id, .rights = MESHSYNC_ROLE_READER};
    (void)state;
    found(2);
    MUST(meshsync_sim_node_id(sim, 2, id));
    MUST(meshsync_access_grant(space_at(0), &grant, &error));
    put(0, "k", 7, MINUTE_MS);
    run(SOON_MS);
    links(2, meshsync_sim_cut);
    const uint64_t before = made(2);
    run(5 * MINUTE_MS);
    assert_int_equal(get(2, "k"), 0);
    assert_int_equal(stored(2, "r"), 1);
    assert_int_equal(made(2), before);
    links(2, meshsync_sim_heal);
    run(MINUTE_MS);
    assert_int_equal(stored(2, "r"), 0);
}

static void it_ends_again_when_who_deleted_it_was_removed(void **state)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    (void)state;
    found(2);
    put(2, "k", 7, MINUTE_MS);
    run(SOON_MS);
    links(0, meshsync_sim_cut);
    MUST(meshsync_sim_node_id(sim, 2, id));
    MUST(meshsync_access_revoke(space_at(0), id, MESHSYNC_REVOKE_DEVICE, &error));
    MUST(meshsync_sim_store_set(sim, 0, MESHSYNC_SIM_STORE_IO)); /* The founder deletes nothing. */
    run(3 * MINUTE_MS);
    const uint64_t before = made(1);
    assert_int_equal(stored(1, "r"), 0);
    links(0, meshsync_sim_heal);
    run(3 * MINUTE_MS);
    assert_int_equal(made(1), before + 1);
    assert_int_equal(stored(1, "r"), 0);
}

/* ---- Rows that were written before their TTL arrived ---- */

static meshsync_table *table;
static meshsync_txn *row_txn; /* The open transaction of node 2, or NULL. */

/* Adds a write of the cells a and b, or an update of b if `a` is 0. */
static void row_add(const char *key, int64_t a, int64_t b, uint64_t ttl_ms)
{
    const meshsync_cell cells[] = {meshsync_cell_int("b", b), meshsync_cell_int("a", a)};
    const meshsync_table_write write = {.size = sizeof write,
                                        .key = meshsync_bytes_of(key),
                                        .cells = cells,
                                        .cells_count = a != 0 ? 2 : 1,
                                        .mode =
                                            a != 0 ? MESHSYNC_ROW_REPLACE : MESHSYNC_ROW_UPDATE};
    MUST(row_txn == NULL ? meshsync_txn_begin(space_at(2), &row_txn, &error) : MESHSYNC_OK);
    MUST(meshsync_txn_set_ttl(row_txn, ttl_ms, &error));
    MUST(meshsync_table_put(table, row_txn, &write, &error));
}

static meshsync_token row_put(const char *key, int64_t a, int64_t b, uint64_t ttl_ms)
{
    meshsync_token token;
    row_add(key, a, b, ttl_ms);
    MUST(meshsync_txn_commit(row_txn, NULL, &token, &error));
    row_txn = NULL;
    return token;
}

static void row_undo(meshsync_token token)
{
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_token_format(&token, version);
    const meshsync_undo_selection selection = {.size = sizeof selection, .commit = version};
    meshsync_undo_report report = {.size = sizeof report};
    MUST(meshsync_undo(space_at(2), &selection, &report, &error));
    assert_int_equal(report.commits, 1);
}

static void table_open(uint32_t node, bool by_column)
{
    meshsync_column columns[] = {{.name = "a"}, {.name = "b"}};
    MUST(meshsync_type_parse("i8", &columns[0].type, &error));
    columns[1].type = columns[0].type;
    const meshsync_table_options options = {.size = sizeof options,
                                            .columns = columns,
                                            .columns_count = 2,
                                            .create = node == 0,
                                            .by_column = by_column};
    meshsync_table_close(table);
    MUST(meshsync_table_open(space_at(node), "t", &options, &table, &error));
}

/* Each of these rows must be whole. */
static void assert_rows(const char *expected)
{
    meshsync_snapshot *snapshot = NULL;
    char found[32] = "";
    MUST(meshsync_snapshot_open(space_at(2), &snapshot, &error));
    for (char key[] = "A"; key[0] <= 'z'; key[0]++) {
        meshsync_table_row row = {.size = sizeof row};
        const meshsync_status status =
            meshsync_table_get(table, snapshot, meshsync_bytes_of(key), &row, &error);
        MUST(status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status);
        if (status == MESHSYNC_OK) {
            assert_true(row.cells[0].integer != 0 && row.cells[1].integer != 0);
            found[strlen(found)] = key[0];
        }
    }
    meshsync_snapshot_close(snapshot);
    assert_string_equal(found, expected);
}

/* The rows with capital keys must stay. */
static void late_rows(uint32_t version, bool by_column)
{
    const uint64_t off = MESHSYNC_TTL_NONE;
    found(version);
    table_open(0, by_column);
    run(SOON_MS);
    table_open(2, by_column);
    row_put("A", 1, 1, 0);
    row_put("B", 1, 1, 0);
    run(SOON_MS);
    links(2, meshsync_sim_cut);
    set_policy("t", (meshsync_policy){.ttl_ms = 10 * MINUTE_MS});
    for (char key[] = "a"; key[0] <= 'e'; key[0]++) {
        row_put(key, 1, 1, 0);
    }
    row_add("C", 1, 1, off); /* One commit has both kinds, and updates of both. */
    row_add("f", 1, 1, 0);
    row_add("D", 1, 1, off);
    row_put("D", 0, 2, 0);
    row_add("g", 1, 1, 0);
    row_put("g", 0, 2, 0);
    row_put("E", 1, 1, 0);
    row_put("F", 1, 1, off);
    row_put("G", 1, 1, off);
    run(4 * MINUTE_MS);
    row_add("A", 0, 2, 0);
    row_add("C", 0, 2, 0);
    row_put("b", 0, 2, 0);
    row_put("b", 0, 3, 0);
    row_put("E", 1, 2, off); /* Its first cell is unchanged. */
    row_undo(row_put("c", 2, 2, off));
    row_undo(row_put("B", 2, 2, 0));
    row_undo(row_put("F", 2, 2, 0));
    const meshsync_token whole = row_put("G", 2, 2, 0), update = row_put("d", 0, 2, 0);
    row_put("G", 0, by_column ? 2 : 3, 0); /* By column, the undo would leave a new cell alone. */
    row_put("d", 0, 3, 0);
    row_undo(whole);
    row_undo(update);
    row_put("z", 1, 1, 0);
    MUST(version == 4 ? meshsync_space_compact(space_at(2), NULL, NULL, &error) : MESHSYNC_OK);
    MUST(meshsync_sim_settle(sim, MINUTE_MS, &error));
    run(SOON_MS);
    row_add("A", 0, 3, 0); /* The TTL has arrived. */
    row_put("e", 0, 2, 0);
    row_put("H", 1, 1, off);
    run(3 * MINUTE_MS);
    assert_rows("ABCDEFGHabcdefgz");
    run(4 * MINUTE_MS);
    assert_rows("ABCDEFGHz");
    run(5 * MINUTE_MS);
    assert_rows("ABCDEFGH");
    assert_int_equal(stored(0, "t"), by_column ? 16 : 8);
    meshsync_table_close(table);
    table = NULL;
}

static void updates_and_undos_keep_when_a_row_expires(void **state)
{
    (void)state;
    late_rows(2, false);
}

static void so_they_do_by_column(void **state)
{
    (void)state;
    late_rows(2, true);
}

static void so_they_do_with_stamps(void **state)
{
    (void)state;
    late_rows(4, false);
}

/* ---- Drawn courses ---- */

/* A put; its value is its place here, from 1. */
static struct {
    uint32_t key;
    uint64_t due_ms; /* 0: never. */
    bool replaced;   /* A later write saw it. */
    uint32_t node;
} puts_made[STEPS + 1];
static uint32_t puts_count;

static uint32_t draw(uint32_t bound)
{
    return (uint32_t)meshsync_sim_draw(sim, bound);
}

static const char *key_name(uint32_t key)
{
    static const char *const names[KEYS] = {"a", "b", "c", "d", "e", "f", "g", "h"};
    return names[key];
}

static bool lasts(uint32_t number)
{
    return puts_made[number].due_ms == 0 || puts_made[number].due_ms > now_ms();
}

/* Nothing that has ended is shown, and all that nobody replaced is, if the node must have it. */
static struct shown look(uint32_t node, uint32_t key, bool settled)
{
    const struct shown shown = read_at(node, key_name(key), NULL);
    for (uint32_t number = 1; number <= puts_count; number++) {
        bool is = false;
        for (uint32_t i = 0; i < shown.count; i++) {
            is = is || shown.values[i] == number;
        }
        const bool lives = puts_made[number].key == key && lasts(number);
        const bool must =
            lives && !puts_made[number].replaced && (settled || puts_made[number].node == node);
        const bool may = lives && !(settled && puts_made[number].replaced);
        if (is ? !may : must) {
            fail_msg("seed %" PRIu64 ": node %" PRIu32 " %s put %" PRIu32, seed, node,
                     is ? "shows" : "lacks", number);
        }
    }
    return shown;
}

/* A snapshot that is installed between the read and the commit makes the write fail whole. */
static bool replaces(const struct shown *seen, meshsync_status committed)
{
    if (committed == MESHSYNC_E_CONFLICT && strstr(error.message, "installed a snapshot") != NULL) {
        return false;
    }
    MUST(committed);
    for (uint32_t i = 0; i < seen->count; i++) {
        puts_made[seen->values[i]].replaced = true;
    }
    return true;
}

static void write_at(uint32_t node)
{
    static const uint64_t spans[] = {0, 1, SECOND_MS, 20 * SECOND_MS, 2 * MINUTE_MS, DAY_MS};
    const uint32_t key = draw(KEYS);
    const struct shown seen = look(node, key, false);
    /* What arrives while the commit takes its time was not seen, and must stay. */
    const meshsync_condition as_seen = {.context = {seen.context, seen.context_len},
                                        .kind = MESHSYNC_WITH_CONTEXT};
    if (draw(8) == 0) {
        const meshsync_bytes part = meshsync_bytes_of(key_name(key));
        meshsync_txn *txn = NULL;
        MUST(meshsync_txn_begin(space_at(node), &txn, &error));
        MUST(meshsync_txn_delete(txn, "r", &(meshsync_path){&part, 1}, &as_seen, &error));
        (void)replaces(&seen, meshsync_txn_commit(txn, NULL, NULL, &error));
        return;
    }
    const uint64_t ttl_ms = spans[draw(sizeof spans / sizeof spans[0])];
    puts_count += 1;
    puts_made[puts_count].key = key;
    puts_made[puts_count].due_ms = ttl_ms == 0 ? 0 : now_ms() + ttl_ms;
    puts_made[puts_count].replaced = false;
    puts_made[puts_count].node = node;
    if (!replaces(&seen, put_if(node, key_name(key), puts_count, ttl_ms, &as_seen))) {
        puts_count -= 1;
    }
}

static void step(void)
{
    const uint32_t node = draw(NODES);
    const uint32_t what = draw(100);
    if (meshsync_sim_node_is_up(sim, node) == 0) {
        MUST(meshsync_sim_restart(sim, node, &error));
    } else if (what < 60) {
        write_at(node);
    } else if (what < 75) {
        links(node, what < 66 ? meshsync_sim_cut : meshsync_sim_heal);
    } else if (what < 80) {
        MUST(meshsync_sim_crash(sim, node, draw(2) == 0 ? MESHSYNC_SIM_KILL : MESHSYNC_SIM_POWER));
    } else if (what < 88) {
        MUST(meshsync_space_compact(space_at(node), NULL, NULL, &error));
    } else {
        (void)look(node, draw(KEYS), false);
    }
    run(draw(10) == 0 ? draw(MINUTE_MS) : draw(SECOND_MS));
}

static void course(uint64_t with_seed)
{
    begin(with_seed);
    puts_count = 0;
    for (uint32_t i = 0; i < STEPS; i++) {
        step();
    }
    MUST(meshsync_sim_settle(sim, 10 * MINUTE_MS, &error));
    run(4 * MINUTE_MS);
    MUST(meshsync_sim_settle(sim, 10 * MINUTE_MS, &error));
    for (uint32_t node = 0; node < NODES; node++) {
        meshsync_verify_report report = {.size = sizeof report};
        uint64_t shown = 0;
        for (uint32_t key = 0; key < KEYS; key++) {
            shown += look(node, key, true).count;
        }
        MUST(stored(node, "r") == shown ? MESHSYNC_OK : MESHSYNC_E_STATE);
        MUST(meshsync_sim_verify(sim, node, &report, &error));
    }
    (void)teardown(NULL);
}

static void what_has_time_left_stays_and_nothing_else(void **state)
{
    const uint64_t first = number_of("MESHSYNC_SEED", 1);
    uint64_t count = number_of("MESHSYNC_EXPIRIES", COURSES_DEFAULT);
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        course(first + i);
    }
    print_message("%" PRIu64 " courses from seed %" PRIu64 "\n", count, first);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(a_value_ends_everywhere_and_is_deleted_once),
        CASE(others_delete_it_when_its_writer_is_gone),
        CASE(what_is_written_again_stays),
        CASE(a_policy_reaches_what_was_written_before_it_arrived),
        CASE(a_late_policy_spares_what_must_never_expire),
        CASE(a_policy_reaches_a_transaction_that_was_open_when_it_arrived),
        CASE(updates_and_undos_keep_when_a_row_expires),
        CASE(so_they_do_by_column),
        CASE(so_they_do_with_stamps),
        CASE(a_condition_sees_what_reads_see),
        CASE(a_policy_holds_for_later_puts_at_all_nodes),
        CASE(a_snapshot_keeps_its_time_and_a_tag_its_values),
        CASE(no_guard_minds_it),
        CASE(a_wrong_clock_deletes_nothing),
        CASE(who_slept_through_it_deletes_when_it_wakes),
        CASE(many_end_at_once_and_their_room_is_used_again),
        CASE(a_reader_hides_it_and_deletes_nothing),
        CASE(it_ends_again_when_who_deleted_it_was_removed),
        cmocka_unit_test_teardown(what_has_time_left_stays_and_nothing_else, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
