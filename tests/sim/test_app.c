/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs an application on simulated nodes: two shops sell from one stock during a partition. The
 * application uses only the ordinary API and would run unchanged on real nodes.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include <meshsync/meshsync.h>
#include <meshsync/sim.h>

enum { NODES = 3, HEAL_MS = 30000 };

/* ---- The application ---- */

struct shop {
    meshsync_space *space;
    meshsync_queue *sales;
    int64_t heard; /* Sales that its queue has told. */
};

static int shop_open(struct shop *shop, meshsync_node *node)
{
    meshsync_feed_options from_now = {.size = sizeof from_now, .from_now = 1};
    memset(shop, 0, sizeof *shop);
    return meshsync_space_find(node, "sim", &shop->space, NULL) ||
           meshsync_collection_ensure(shop->space, "stock", MESHSYNC_COUNTER, MESHSYNC_VIEW_LWW,
                                      NULL, 0, NULL) ||
           meshsync_queue_open(node, shop->space, &from_now, &shop->sales, NULL);
}

static int shop_sell(struct shop *shop, const char *what, int64_t count)
{
    return meshsync_add(shop->space, "stock", meshsync_bytes_of(what), -count, NULL, NULL);
}

static int64_t shop_count(struct shop *shop, const char *what)
{
    const meshsync_bytes key = meshsync_bytes_of(what);
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry = {.kind = 0};
    assert_int_equal(meshsync_snapshot_open(shop->space, &snapshot, NULL), MESHSYNC_OK);
    meshsync_status status =
        meshsync_get(snapshot, "stock", &(meshsync_path){&key, 1}, &entry, NULL);
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_OK ? entry.value.integer : 0;
}

static void shop_listen(struct shop *shop)
{
    meshsync_event event;
    while (meshsync_queue_next(shop->sales, 0, &event, NULL) == MESHSYNC_OK) {
        shop->heard += event.type == MESHSYNC_EVENT_ADD ? 1 : 0;
    }
}

/* ---- The test ---- */

static meshsync_sim *begin(void)
{
    const meshsync_sim_collection notes = {"notes", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW};
    meshsync_sim_options options;
    meshsync_sim *sim = NULL;
    meshsync_error error;
    meshsync_sim_options_init(&options, sizeof options);
    options.nodes_count = NODES;
    assert_int_equal(meshsync_sim_new(&options, &sim, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_begin(sim, &notes, 1, &error), MESHSYNC_OK);
    return sim;
}

static meshsync_node *node_of(meshsync_sim *sim, uint32_t number)
{
    meshsync_node *node = NULL;
    meshsync_error error;
    assert_int_equal(meshsync_sim_node(sim, number, &node, &error), MESHSYNC_OK);
    return node;
}

/* Has node 2 what is here? The same call in a program on real nodes answers at once, too. */
static meshsync_status has(meshsync_sim *sim, const struct shop *shop)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    assert_int_equal(meshsync_sim_node_id(sim, 2, id), MESHSYNC_OK);
    return meshsync_wait_peer(shop->space, NULL, id, 0, NULL);
}

static void cut(meshsync_sim *sim, meshsync_status (*how)(meshsync_sim *, meshsync_sim_pair))
{
    assert_int_equal(how(sim, (meshsync_sim_pair){0, 2}), MESHSYNC_OK);
    assert_int_equal(how(sim, (meshsync_sim_pair){1, 2}), MESHSYNC_OK);
}

/* Takes what node 0 has to node 2 by hand. */
static void carry(meshsync_sim *sim, struct shop *from)
{
    char file[] = "/tmp/meshsync-app-XXXXXX";
    meshsync_error error = {.status = MESHSYNC_OK};
    int fd = mkstemp(file);
    assert_true(fd >= 0 && close(fd) == 0 && unlink(file) == 0);
    assert_int_equal(meshsync_bundle_create(from->space, file, NULL, NULL, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_bundle_apply(node_of(sim, 2), file, NULL, &error), MESHSYNC_OK);
    assert_int_equal(unlink(file), 0);
}

/* Returns the trace of a day in two shops. */
static void day(uint8_t trace[MESHSYNC_DIGEST_BYTES])
{
    meshsync_sim *sim = begin();
    struct shop here;
    struct shop there;
    meshsync_stats stats = {.size = sizeof stats};
    meshsync_peer_info peer = {.size = sizeof peer};
    assert_int_equal(shop_open(&here, node_of(sim, 0)), 0);
    assert_int_equal(shop_sell(&here, "tea", -100), 0); /* A delivery. */
    assert_int_equal(meshsync_sim_run_for(sim, 2000), MESHSYNC_OK);
    assert_int_equal(shop_open(&there, node_of(sim, 2)), 0);
    assert_int_equal(shop_count(&there, "tea"), 100);
    assert_int_equal(meshsync_peer_at(node_of(sim, 2), 0, &peer), MESHSYNC_OK);

    cut(sim, meshsync_sim_cut);
    assert_int_equal(shop_sell(&here, "tea", 3), 0);
    assert_int_equal(shop_sell(&there, "tea", 4), 0);
    assert_int_equal(meshsync_sim_run_for(sim, 2000), MESHSYNC_OK);
    assert_int_equal(shop_count(&here, "tea"), 97);
    assert_int_equal(has(sim, &here), MESHSYNC_E_TIMEOUT);
    assert_int_equal(shop_count(&there, "tea"), 96);

    carry(sim, &here);
    assert_int_equal(shop_count(&there, "tea"), 93);

    cut(sim, meshsync_sim_heal);
    assert_int_equal(meshsync_sim_run_for(sim, HEAL_MS), MESHSYNC_OK);
    assert_int_equal(shop_count(&here, "tea"), 93);
    assert_int_equal(shop_count(&there, "tea"), 93);
    assert_int_equal(has(sim, &here), MESHSYNC_OK);
    shop_listen(&there);
    assert_int_equal(there.heard, 2);
    assert_int_equal(meshsync_node_stats(node_of(sim, 2), &stats), MESHSYNC_OK);
    assert_int_equal(stats.changes_local, 2); /* Its joining, and a sale. */
    assert_true(stats.changes_in > 0 && stats.sessions > 0);
    meshsync_sim_trace(sim, trace);
    meshsync_sim_free(sim);
}

static void two_shops_sell_while_the_link_is_cut(void **state)
{
    uint8_t first[MESHSYNC_DIGEST_BYTES];
    uint8_t second[MESHSYNC_DIGEST_BYTES];
    (void)state;
    day(first);
    day(second);
    assert_memory_equal(first, second, sizeof first); /* The same calls give the same run. */
}

static void committed(void *user, meshsync_status status, const meshsync_token *token,
                      const meshsync_error *error)
{
    (void)token;
    (void)error;
    *(meshsync_status *)user = status;
}

static void commit_later(struct shop *shop, const char *what, meshsync_status *status)
{
    meshsync_txn *txn = NULL;
    const meshsync_bytes key = meshsync_bytes_of(what);
    *status = MESHSYNC_E_BUSY;
    assert_int_equal(meshsync_txn_begin(shop->space, &txn, NULL), MESHSYNC_OK);
    assert_int_equal(meshsync_txn_add(txn, "stock", &(meshsync_path){&key, 1}, 7, NULL),
                     MESHSYNC_OK);
    assert_int_equal(meshsync_txn_commit_async(txn, NULL, committed, status, NULL), MESHSYNC_OK);
    assert_int_equal(*status, MESHSYNC_E_BUSY); /* Time stands still. */
}

static void a_crash_ends_the_application(void **state)
{
    meshsync_sim *sim = begin();
    meshsync_node *node = node_of(sim, 1);
    meshsync_error error;
    meshsync_status later;
    struct shop shop;
    (void)state;
    assert_int_equal(shop_open(&shop, node), 0);
    commit_later(&shop, "tea", &later);
    assert_int_equal(meshsync_sim_run_for(sim, 100), MESHSYNC_OK);
    assert_int_equal(later, MESHSYNC_OK);
    commit_later(&shop, "tea", &later);
    assert_int_equal(meshsync_sim_crash(sim, 1, MESHSYNC_SIM_KILL), MESHSYNC_OK);
    assert_int_equal(later, MESHSYNC_E_CANCELLED); /* Lost with the process. */
    assert_int_equal(shop_sell(&shop, "tea", 1), MESHSYNC_E_CANCELLED);
    assert_int_equal(meshsync_sim_node(sim, 1, &node, &error), MESHSYNC_E_STATE);
    assert_non_null(strstr(error.message, "meshsync_sim_restart()"));

    assert_int_equal(meshsync_sim_restart(sim, 1, &error), MESHSYNC_OK);
    assert_int_equal(shop_open(&shop, node_of(sim, 1)), 0);
    assert_int_equal(shop_count(&shop, "tea"), 7);
    /* Now the process ends within a call, right after the commit. */
    assert_int_equal(meshsync_sim_crash(sim, 1, MESHSYNC_SIM_KILL_AFTER), MESHSYNC_OK);
    assert_int_equal(shop_sell(&shop, "tea", 2), MESHSYNC_E_CANCELLED);
    assert_int_equal(meshsync_sim_restart(sim, 1, &error), MESHSYNC_OK);
    assert_int_equal(shop_open(&shop, node_of(sim, 1)), 0);
    assert_int_equal(shop_count(&shop, "tea"), 5);
    assert_int_equal(meshsync_node_close(node_of(sim, 1)), MESHSYNC_OK);
    assert_int_equal(shop_open(&shop, node_of(sim, 1)), 0); /* The process still runs. */
    meshsync_sim_free(sim);
}

static void an_application_makes_its_own_space(void **state)
{
    meshsync_sim *sim = begin();
    meshsync_space *space = NULL;
    meshsync_space *joined = NULL;
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_digest left = {.size = sizeof left};
    meshsync_digest right = {.size = sizeof right};
    const meshsync_value value = meshsync_value_int(1);
    (void)state;
    assert_int_equal(meshsync_space_create(node_of(sim, 0), "own", &space, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_collection_create(space, "c", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                                NULL, 0, &error),
                     MESHSYNC_OK);
    assert_int_equal(meshsync_space_invite(space, 0, ticket, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_space_join(node_of(sim, 1), ticket, "own", &joined, &error),
                     MESHSYNC_OK);
    assert_int_equal(meshsync_sim_store_set(sim, 0, MESHSYNC_SIM_STORE_FULL), MESHSYNC_OK);
    assert_int_equal(meshsync_put(space, "c", meshsync_bytes_of("k"), &value, NULL, &error),
                     MESHSYNC_E_STORE_FULL);
    assert_int_equal(meshsync_sim_store_set(sim, 0, MESHSYNC_SIM_STORE_GOOD), MESHSYNC_OK);
    assert_int_equal(meshsync_put(space, "c", meshsync_bytes_of("k"), &value, NULL, &error),
                     MESHSYNC_OK); /* The process went on, so its handles did. */
    assert_int_equal(meshsync_sim_run_for(sim, HEAL_MS), MESHSYNC_OK);
    assert_int_equal(meshsync_space_digest(space, &left, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_space_digest(joined, &right, &error), MESHSYNC_OK);
    assert_memory_equal(left.digest, right.digest, sizeof left.digest);
    for (int i = 0; i < 100; i++) { /* Too much to be erased in one step. */
        assert_int_equal(meshsync_put(space, "c", meshsync_bytes_of("k"), &value, NULL, &error),
                         MESHSYNC_OK);
    }
    assert_int_equal(meshsync_space_leave(space, MESHSYNC_LEAVE_DISCARD, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_space_find(node_of(sim, 0), "own", &space, &error),
                     MESHSYNC_E_NOT_FOUND);
    meshsync_sim_free(sim);
}

/* Why a shop wrote something is read in the other one. */
static void a_reason_travels_with_the_change(void **state)
{
    const meshsync_lineage why = {.size = sizeof why, .why = "a delivery"};
    const meshsync_bytes key = meshsync_bytes_of("tea");
    meshsync_sim *sim = begin();
    meshsync_txn *txn = NULL;
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    struct shop here;
    struct shop there;
    (void)state;
    assert_int_equal(shop_open(&here, node_of(sim, 0)), 0);
    assert_int_equal(meshsync_txn_begin(here.space, &txn, NULL), MESHSYNC_OK);
    assert_int_equal(meshsync_txn_add(txn, "stock", &(meshsync_path){&key, 1}, 7, NULL),
                     MESHSYNC_OK);
    assert_int_equal(meshsync_txn_explain(txn, &why, NULL), MESHSYNC_OK);
    assert_int_equal(meshsync_txn_commit(txn, NULL, NULL, NULL), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_run_for(sim, 2000), MESHSYNC_OK);
    assert_int_equal(shop_open(&there, node_of(sim, 2)), 0);
    assert_int_equal(
        meshsync_history_open(there.space, "stock", &(meshsync_path){&key, 1}, &history, NULL),
        MESHSYNC_OK);
    assert_int_equal(meshsync_history_next(history, &change, NULL), MESHSYNC_OK);
    assert_non_null(change.lineage->why);
    assert_string_equal(change.lineage->why, why.why);
    meshsync_history_close(history);
    meshsync_sim_free(sim);
}

static void names(meshsync_status status, const meshsync_error *error, const char *instead)
{
    assert_int_equal(status, MESHSYNC_E_UNSUPPORTED);
    if (strstr(error->message, instead) == NULL) {
        fail_msg("\"%s\" does not name %s", error->message, instead);
    }
}

static void ignored(void *user, meshsync_node *node, const meshsync_event *event)
{
    (void)user;
    (void)node;
    (void)event;
}

static void what_waits_names_the_call_to_use(void **state)
{
    meshsync_sim *sim = begin();
    meshsync_node *node = node_of(sim, 1);
    meshsync_commit_options two = {.size = sizeof two, .ack = 2};
    meshsync_watch *watch = NULL;
    meshsync_txn *txn = NULL;
    meshsync_event event;
    meshsync_error error;
    struct shop shop;
    (void)state;
    assert_int_equal(shop_open(&shop, node), 0);
    names(meshsync_queue_next(shop.sales, 10, &event, &error), &error, "meshsync_sim_run_for()");
    names(meshsync_wait(shop.space, NULL, 1, 10, &error), &error, "meshsync_sim_run_for()");
    names(meshsync_wait_queued(shop.space, NULL, 1, 10, shop.sales, 1, &error), &error,
          "meshsync_sim_run_for()");
    names(meshsync_node_start(node, &error), &error, "meshsync_sim_run_for()");
    names(meshsync_node_sync(node, 0, 10, NULL, &error), &error, "meshsync_sim_run_for()");
    names(meshsync_node_listen(node, "127.0.0.1:0", NULL, &error), &error, "meshsync_sim_dial()");
    names(meshsync_peer_add(node, "127.0.0.1:1", &error), &error, "meshsync_sim_dial()");
    names(meshsync_node_lan(node, NULL, NULL, &error), &error, "meshsync_sim_lan()");
    names(meshsync_node_meter(node, MESHSYNC_METERED_NOTES, &error), &error,
          "meshsync_sim_meter()");
    names(meshsync_node_backup(node, "/nowhere", &error), &error, "meshsync_sim_backup()");
    names(meshsync_watch_start(shop.space, NULL, ignored, NULL, &watch, &error), &error,
          "meshsync_queue_open()");
    assert_int_equal(meshsync_txn_begin(shop.space, &txn, &error), MESHSYNC_OK);
    names(meshsync_txn_commit(txn, &two, NULL, &error), &error, "meshsync_sim_run_for()");
    assert_int_equal(meshsync_node_close_async(node, NULL, NULL), MESHSYNC_E_UNSUPPORTED);
    meshsync_sim_free(sim);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_shops_sell_while_the_link_is_cut),
        cmocka_unit_test(a_crash_ends_the_application),
        cmocka_unit_test(an_application_makes_its_own_space),
        cmocka_unit_test(a_reason_travels_with_the_change),
        cmocka_unit_test(what_waits_names_the_call_to_use),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
