/* SPDX-License-Identifier: Apache-2.0 */
/* Tests lineage queries, and the history of a space that they read. */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <string.h>

#include <meshsync/lineage.h>

#include "state/kept_lineage.h"

static char folder[API_PATH_BYTES_MAX];
static meshsync_node *node;
static meshsync_space *space;
static meshsync_error error;

static void derive(const char *collection, const char *input)
{
    const meshsync_note note = {"rate", "0.1"};
    const meshsync_lineage lineage = {.size = sizeof lineage,
                                      .job = "job",
                                      .inputs = &input,
                                      .inputs_count = input != NULL,
                                      .notes = &note,
                                      .notes_count = 1};
    const meshsync_value value = meshsync_value_string("v");
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, "k", NULL);
    meshsync_txn *txn = NULL;
    API_OK(meshsync_collection_ensure(space, collection, MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, NULL,
                                      0, &error));
    API_OK(meshsync_txn_begin(space, &txn, &error));
    API_OK(meshsync_txn_put(txn, collection, &path, &value, NULL, &error));
    API_OK(meshsync_txn_explain(txn, &lineage, &error));
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
}

static int pipeline_open(void **state)
{
    (void)state;
    api_folder(folder);
    node = api_open(folder);
    space = api_space(node);
    derive("raw", "file");
    derive("raw", "file");
    API_OK(meshsync_tag_create(space, "v1", NULL, NULL, NULL, &error));
    derive("raw", NULL);
    API_OK(meshsync_tag_create(space, "v2", NULL, NULL, NULL, &error));
    derive("model", "s/raw@v1");
    derive("raw", "s/model");
    return 0;
}

static int pipeline_close(void **state)
{
    (void)state;
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
    return 0;
}

/* Describes each step as "DEPTH COLLECTION<INPUT*COMMITS;". */
static const char *query(const char *collection, int32_t direction, const char *version)
{
    static char text[4096];
    meshsync_lineage_walk *walk = NULL;
    meshsync_lineage_step step = {.size = sizeof step};
    text[0] = '\0';
    API_OK(meshsync_lineage_open(space, collection, direction, version, &walk, &error));
    while (meshsync_lineage_next(walk, &step, &error) == MESHSYNC_OK) {
        const size_t len = strlen(text);
        assert_string_equal(step.lineage->notes[0].text, "0.1");
        (void)snprintf(text + len, sizeof text - len, "%d %s<%s*%d;", (int)step.depth,
                       step.collection, step.input != NULL ? step.input : "", (int)step.commits);
    }
    assert_int_equal(error.status, MESHSYNC_E_END);
    meshsync_lineage_close(walk);
    return text;
}

static void test_both_directions(void **state)
{
    (void)state;
    assert_string_equal(query("model", MESHSYNC_UPSTREAM, NULL), "0 model<raw@v1*1;1 raw<file*2;");
    assert_string_equal(query("raw", MESHSYNC_UPSTREAM, NULL),
                        "0 raw<model*1;1 model<raw@v1*1;0 raw<*1;0 raw<file*2;");
    assert_string_equal(query("raw", MESHSYNC_UPSTREAM, "v1"), "0 raw<file*2;");
    assert_string_equal(query("raw", MESHSYNC_DOWNSTREAM, "v1"), "0 model<raw@v1*1;1 raw<model*1;");
    assert_string_equal(query("raw", MESHSYNC_DOWNSTREAM, "v2"), "");
    assert_string_equal(query("r", MESHSYNC_UPSTREAM, NULL), "");
}

static void test_history_of_the_space(void **state)
{
    static const char *const names[] = {"raw", "model", "raw", "raw", "raw"};
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    meshsync_version_position at = {.size = sizeof at};
    meshsync_version_bound bounds[2] = {{.lsn = 7}, {.lsn = 7}};
    (void)state;
    API_OK(meshsync_history_open(space, NULL, NULL, &history, &error));
    derive("later", NULL);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        API_OK(meshsync_history_next(history, &change, &error));
        assert_true(change.collections_count == 1 && change.ops_count == 0);
        assert_string_equal(change.collections[0], names[i]);
    }
    memcpy(bounds[0].device, change.device, sizeof change.device);
    API_OK(meshsync_version_locate(space, "v1", bounds, 2, &at, &error));
    assert_true(at.first == change.lsn + 1 && at.last == at.first && at.named > at.last);
    assert_true(bounds[0].lsn == at.last && bounds[1].lsn == 0);
    assert_int_equal(meshsync_history_next(history, &change, &error), MESHSYNC_E_END);
    assert_int_equal(meshsync_history_next(history, &change, &error), MESHSYNC_E_END);
    meshsync_history_close(history);
}

/* Peers can declare any text. Try each sequence of three parts, some at the limits of a name. */
static void test_odd_inputs(void **state)
{
    char longest[MESHSYNC_NAME_BYTES_MAX + 1] = {0};
    char huge[1000] = {0};
    static char input[3 * sizeof huge + 2];
    const char *const parts[] = {"",
                                 "/",
                                 "@",
                                 "raw@",
                                 memset(longest, 'x', sizeof longest - 1),
                                 memset(huge, 'A', sizeof huge - 1)};
    const size_t n = sizeof parts / sizeof *parts;
    meshsync_lineage_walk *walk = NULL;
    meshsync_lineage_step step = {.size = sizeof step};
    uint64_t commits = 0;
    (void)state;
    for (size_t i = 0; i < n * n * n; i++) {
        (void)snprintf(input, sizeof input, "s/%s%s%s", parts[i % n], parts[i / n % n],
                       parts[i / n / n]);
        derive(longest, input);
    }
    API_OK(meshsync_lineage_open(space, longest, MESHSYNC_UPSTREAM, NULL, &walk, &error));
    while (meshsync_lineage_next(walk, &step, &error) == MESHSYNC_OK) {
        commits += step.depth == 0 ? step.commits : 0;
    }
    assert_int_equal(commits, n * n * n);
    meshsync_lineage_close(walk);
}

static int32_t cancel_later(void *user)
{
    return ++*(int *)user > 2;
}

static void test_failures(void **state)
{
    const int32_t up = MESHSYNC_UPSTREAM;
    meshsync_lineage_walk *walk = NULL;
    meshsync_lineage_step step = {.size = 0};
    int polls = 0;
    (void)state;
    API_FAILS(MESHSYNC_E_INVALID, meshsync_lineage_open(NULL, "raw", up, NULL, &walk, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_lineage_open(space, NULL, up, NULL, &walk, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_lineage_open(space, "raw", 0, NULL, &walk, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_lineage_open(space, "raw", up, "", &walk, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_lineage_open(space, "file", up, NULL, &walk, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_lineage_open(space, "raw", up, "v9", &walk, &error));
    meshsync_set_interrupt(cancel_later, &polls);
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_lineage_open(space, "raw", up, NULL, &walk, &error));
    meshsync_set_interrupt(NULL, NULL);
    assert_null(walk);
    API_OK(meshsync_lineage_open(space, "raw", up, NULL, &walk, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_lineage_next(walk, &step, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_lineage_compacted(walk, NULL, &error));
    meshsync_lineage_close(walk);
}

/* This sample of format 1 must stay readable. */
static void test_kept_record(void **state)
{
    uint8_t record[78];
    struct msy_alloc alloc;
    struct msy_kept kept;
    struct msy_kept_span span;
    (void)state;
    assert_int_equal(
        meshsync_hex_parse(
            "9401c421414141414141414141414141414141410000000000000000000000000000000201c41800000000"
            "0000000000000002000000000000000700000000c40dc4026d00c40781a36a6f62a174",
            record, sizeof record, NULL),
        MESHSYNC_OK);
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_kept_init(&kept, &alloc);
    kept.has_commits = true;
    assert_int_equal(msy_kept_add(&kept, msy_bytes(record, sizeof record - 1)),
                     MESHSYNC_E_PROTOCOL);
    assert_int_equal(msy_kept_add(&kept, msy_bytes(record, sizeof record)), MESHSYNC_OK);
    memcpy(&span, kept.spans.data, sizeof span);
    assert_true(span.after.seq == 0 && span.last == 2 && span.is_whole && kept.commits.len > 0);
    msy_kept_fini(&kept);
}

/* The same record, with the rank 9 and the flag for a place that rests on a timestamp. */
static void test_kept_record_with_ranks(void **state)
{
    uint8_t record[90];
    struct msy_alloc alloc;
    struct msy_kept kept;
    struct msy_kept_commit commit;
    (void)state;
    assert_int_equal(
        meshsync_hex_parse(
            "9601c421414141414141414141414141414141410000000000000000000000000000000201c41800000000"
            "0000000000000002000000000000000700000000c40dc4026d00c40781a36a6f62a174c400c40880000000"
            "00000009",
            record, sizeof record, NULL),
        MESHSYNC_OK);
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_kept_init(&kept, &alloc);
    kept.has_commits = true;
    assert_int_equal(msy_kept_add(&kept, msy_bytes(record, sizeof record)), MESHSYNC_OK);
    memcpy(&commit, kept.commits.data, sizeof commit);
    assert_true(commit.hlc == 7 && commit.rank == 9 && commit.by_time && kept.last_rank == 9);
    record[81] = 7; /* The ranks are then too short. */
    assert_int_equal(msy_kept_add(&kept, msy_bytes(record, sizeof record - 1)),
                     MESHSYNC_E_PROTOCOL);
    msy_kept_fini(&kept);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_kept_record),
        cmocka_unit_test(test_kept_record_with_ranks),
        cmocka_unit_test_setup_teardown(test_both_directions, pipeline_open, pipeline_close),
        cmocka_unit_test_setup_teardown(test_history_of_the_space, pipeline_open, pipeline_close),
        cmocka_unit_test_setup_teardown(test_odd_inputs, pipeline_open, pipeline_close),
        cmocka_unit_test_setup_teardown(test_failures, pipeline_open, pipeline_close)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
