/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that undo never restores an erased value. One node erases while a partitioned node undoes,
 * and a third receives their changes in either order. Afterwards no node may show the value or have
 * its bytes in the log, and genuine concurrent writes must survive.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include <meshsync/meshsync.h>

#include "base/erase_pending.h"
#include "sim/cluster.h"

enum { ERASER, UNDOER, THIRD, NODES };
enum { TEXT_BYTES = 2 * MESHSYNC_TOKEN_BYTES_MAX, SETTLE_MS = 60000, FINAL_MS = 25000 };
#define OK(call) check((call), #call)

static const char secret[] = "12 Private Road";
static const meshsync_sim_collection collections[] = {{"r", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW},
                                                      {"m", MESHSYNC_MAP, MESHSYNC_VIEW_LWW}};
static const meshsync_bytes parts[] = {{(const uint8_t *)"ann", 3}, {(const uint8_t *)"home", 4}};

static meshsync_sim *sim;
static meshsync_space *spaces[NODES];
static meshsync_error error;
static const char *collection;
static meshsync_path path;

static void check(meshsync_status status, const char *call)
{
    if (status != MESHSYNC_OK) {
        fail_msg("%s: %s: %s", call, meshsync_strerror(status), error.message);
    }
}

static void begin(uint32_t space_version, bool map)
{
    meshsync_sim_options options;
    meshsync_sim_options_init(&options, sizeof options);
    options.nodes_count = NODES;
    OK(meshsync_sim_new(&options, &sim, &error));
    OK(meshsync_sim_begin(sim, collections, 2, &error));
    for (uint32_t i = 0; i < NODES; i++) {
        meshsync_node *node = NULL;
        OK(meshsync_sim_node(sim, i, &node, &error));
        OK(meshsync_space_find(node, "sim", &spaces[i], &error));
    }
    if (space_version == 2) {
        OK(meshsync_space_upgrade(spaces[0], MESHSYNC_UPGRADE_ANYWAY, &error));
    }
    collection = map ? "m" : "r";
    path = (meshsync_path){parts, map ? 2 : 1};
}

/* Puts a text, or deletes the key if it is NULL. */
static void write_text(uint32_t node, const char *text, char *version)
{
    meshsync_txn *txn = NULL;
    meshsync_token token;
    OK(meshsync_txn_begin(spaces[node], &txn, &error));
    if (text != NULL) {
        const meshsync_value value = meshsync_value_string(text);
        OK(meshsync_txn_put(txn, collection, &path, &value, NULL, &error));
    } else {
        OK(meshsync_txn_delete(txn, collection, &(meshsync_path){parts, 1}, NULL, &error));
    }
    OK(meshsync_txn_commit(txn, NULL, &token, &error));
    meshsync_token_format(&token, version);
}

/* Replaces `version` by that of the undo, if it writes one. */
static meshsync_undo_report undo(uint32_t node, bool to, char *version)
{
    const meshsync_undo_selection selection = {
        .size = sizeof selection, .commit = to ? NULL : version, .to = to ? version : NULL};
    meshsync_undo_report report = {.size = sizeof report};
    OK(meshsync_undo(spaces[node], &selection, &report, &error));
    if (report.commits > 0) {
        meshsync_token_format(&report.version, version);
    }
    return report;
}

static void erase(uint32_t node, char *version)
{
    const meshsync_path key = {parts, 1};
    const meshsync_erasure erasure = {
        .size = sizeof erasure, .collection = collection, .paths = &key, .paths_count = 1};
    meshsync_erase_report report = {.size = sizeof report};
    OK(msy_erase_allow_pending(meshsync_erase(spaces[node], &erasure, &report, &error), &error));
    meshsync_token_format(&report.version, version);
}

/* The node shows just this text; NULL: nothing. */
static void expect(uint32_t node, const char *text)
{
    meshsync_entry entry = {.kind = 0};
    const meshsync_status status = meshsync_sim_get(sim, node, collection, &path, &entry);
    assert_int_equal(status, text != NULL ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND);
    if (text != NULL) {
        assert_int_equal(entry.siblings_count, 1);
        assert_true(msy_bytes_equal(entry.value.bytes, meshsync_bytes_of(text)));
    }
}

/* How often the node's log has the bytes of a text. */
static uint32_t in_log(uint32_t node, const char *text)
{
    struct msy_store_each row = {.table = MSY_TABLE_LOG};
    const size_t len = strlen(text);
    uint32_t count = 0;
    OK(msy_store_begin(sim->nodes[node]->store, MSY_TXN_READ, &row.txn));
    while (msy_store_each(&row)) {
        for (size_t i = 0; i + len <= row.value.len; i++) {
            count += memcmp(row.value.data + i, text, len) == 0 ? 1 : 0;
        }
    }
    OK(row.status);
    msy_store_abort(row.txn);
    return count;
}

static void isolate(void)
{
    OK(meshsync_sim_settle(sim, SETTLE_MS, &error));
    for (uint32_t i = 0; i < NODES; i++) {
        OK(meshsync_sim_cut(sim, (meshsync_sim_pair){i, (i + 1) % NODES}));
    }
}

static void meet(uint32_t one, uint32_t other)
{
    OK(meshsync_sim_heal(sim, (meshsync_sim_pair){one, other}));
    OK(meshsync_sim_run_for(sim, 1000));
    OK(meshsync_sim_cut(sim, (meshsync_sim_pair){one, other}));
}

/* Once the erasures are final, all nodes show the text and have `copies` of the secret. */
static void end(const char *text, uint32_t copies)
{
    OK(meshsync_sim_settle(sim, SETTLE_MS, &error));
    OK(meshsync_sim_run_for(sim, FINAL_MS));
    OK(meshsync_sim_settle(sim, SETTLE_MS, &error));
    for (uint32_t i = 0; i < NODES; i++) {
        meshsync_verify_report report = {.size = sizeof report};
        expect(i, text);
        assert_int_equal(in_log(i, secret), copies);
        OK(meshsync_space_verify(spaces[i], &report, &error));
    }
    meshsync_sim_free(sim);
}

enum story { UNDO_DELETE, UNDO_TO, UNDO_CHAIN, UNDO_THEN_PUT, WRITTEN_AGAIN, BESIDE, STORIES };

static void play(enum story story, uint32_t space_version, bool map, bool undo_first)
{
    char put[TEXT_BYTES];
    char version[TEXT_BYTES];
    char other[TEXT_BYTES];
    begin(space_version, map);
    write_text(ERASER, secret, put);
    write_text(ERASER, story == UNDO_TO ? "newer" : NULL, version);
    isolate();
    erase(ERASER, other);
    assert_int_equal(undo(UNDOER, story == UNDO_TO, story == UNDO_TO ? put : version).restored, 1);
    if (story == UNDO_CHAIN) { /* A copy of a copy of a copy. */
        write_text(UNDOER, NULL, version);
        for (int i = 0; i < 3; i++) {
            assert_int_equal(undo(UNDOER, false, version).changed, 1);
        }
    }
    expect(UNDOER, secret);
    const char *stays = story == WRITTEN_AGAIN ? secret : story >= UNDO_THEN_PUT ? "real" : NULL;
    if (stays != NULL) {
        write_text(story == BESIDE ? THIRD : UNDOER, stays, other);
    }
    meet(THIRD, undo_first ? UNDOER : ERASER);
    meet(THIRD, undo_first ? ERASER : UNDOER);
    expect(THIRD, stays); /* Without waiting for the node that erased. */
    end(stays, story == WRITTEN_AGAIN ? 1 : 0);
}

static void test_an_offline_undo_restores_nothing(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < STORIES * 8; i++) {
        play((enum story)(i / 8), 1 + i % 2, i / 2 % 2 != 0, i / 4 % 2 != 0);
    }
}

/* The values are still in the log while the erasure waits for the administrator. */
static void test_a_pending_erasure_cannot_be_undone(void **state)
{
    char put[TEXT_BYTES];
    char version[TEXT_BYTES];
    (void)state;
    for (uint32_t i = 0; i < 4; i++) {
        begin(2, i % 2 != 0);
        write_text(ERASER, secret, put);
        isolate();
        erase(UNDOER, version);
        assert_int_equal(in_log(UNDOER, secret), 1);
        const meshsync_undo_report report = undo(UNDOER, i >= 2, i >= 2 ? put : version);
        assert_int_equal(report.changed, 0);
        assert_int_equal(report.lost, 1);
        assert_int_equal(report.commits, 0);
        end(NULL, 0);
    }
}

static void test_erased_values_count_as_lost(void **state)
{
    char version[TEXT_BYTES];
    char other[TEXT_BYTES];
    (void)state;
    for (uint32_t i = 0; i < 2; i++) {
        begin(1, i != 0);
        write_text(ERASER, secret, other);
        write_text(ERASER, NULL, version);
        erase(ERASER, other);
        meshsync_undo_report report = undo(ERASER, false, version);
        assert_true(report.changed == 0 && report.left == 0 && report.lost == 1);
        write_text(ERASER, "later", version);
        report = undo(ERASER, false, version); /* Nothing was there before it. */
        assert_true(report.changed == 1 && report.left == 0 && report.lost == 0);
        end(NULL, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_an_offline_undo_restores_nothing),
                                       cmocka_unit_test(test_a_pending_erasure_cannot_be_undone),
                                       cmocka_unit_test(test_erased_values_count_as_lost)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
