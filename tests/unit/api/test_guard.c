/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests delete guards: which mass deletes are refused or allowed, and what other nodes are notified
 * of.
 */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <string.h>

enum { KEYS = 20, GUARD_KEYS = 5 };

struct one {
    char folder[API_PATH_BYTES_MAX];
    meshsync_node *node;
    meshsync_space *space;
};

static int one_open(void **state)
{
    static struct one one;
    api_folder(one.folder);
    one.node = api_open(one.folder);
    one.space = api_space(one.node);
    *state = &one;
    return 0;
}

static int one_close(void **state)
{
    struct one *one = *state;
    assert_int_equal(meshsync_node_close(one->node), MESHSYNC_OK);
    api_remove(one->folder);
    return 0;
}

static void guard(meshsync_space *space, const char *collection, uint64_t keys, uint64_t percent)
{
    meshsync_error error = {0};
    const meshsync_policy policy = {
        .size = sizeof policy, .guard_keys = keys, .guard_percent = percent};
    API_OK(meshsync_collection_set_policy(space, collection, &policy, &error));
}

static meshsync_bytes name_of(int i, char text[16])
{
    (void)snprintf(text, 16, "k%02d", i);
    return meshsync_bytes_of(text);
}

static void fill(meshsync_space *space)
{
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    char text[16];
    API_OK(meshsync_txn_begin(space, &txn, &error));
    for (int i = 0; i < KEYS; i++) {
        (void)name_of(i, text);
        api_put_in(txn, text, "1");
    }
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
}

/* Deletes so many keys of "r" from the first on in one transaction, and puts some of them again. */
static meshsync_status erase(meshsync_space *space, int first, int count, int again, uint64_t mass,
                             meshsync_error *failed)
{
    meshsync_error error = {0};
    const meshsync_commit_options options = {.size = sizeof options, .mass = mass};
    meshsync_txn *txn = NULL;
    char text[16];
    API_OK(meshsync_txn_begin(space, &txn, &error));
    for (int i = first; i < first + count; i++) {
        const meshsync_bytes part = name_of(i, text);
        const meshsync_path path = {&part, 1};
        API_OK(meshsync_txn_delete(txn, "r", &path, NULL, &error));
    }
    for (int i = first; i < first + again; i++) {
        (void)name_of(i, text);
        api_put_in(txn, text, "2");
    }
    return meshsync_txn_commit(txn, &options, NULL, failed);
}

static void refused(meshsync_status status, const meshsync_error *error, const char *words)
{
    assert_int_equal(status, MESHSYNC_E_REFUSED);
    if (strstr(error->message, words) == NULL) {
        fail_msg("\"%s\" does not say \"%s\"", error->message, words);
    }
}

static uint64_t count_keys(meshsync_space *space, const char *collection)
{
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    uint64_t keys = 0;
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    API_OK(meshsync_snapshot_count(snapshot, collection, &keys, &error));
    meshsync_snapshot_close(snapshot);
    return keys;
}

/* Over the number and over the share is refused, at once and one by one; all else is not. */
static void test_refuses_mass_deletion(void **state)
{
    const struct one *one = *state;
    meshsync_error error = {0};
    fill(one->space);
    API_OK(erase(one->space, 0, KEYS, KEYS, 0, &error)); /* No guard. */
    guard(one->space, "r", GUARD_KEYS, 0);
    refused(erase(one->space, 0, KEYS, 0, 0, &error), &error, "20 of 20 keys of \"r\"");
    assert_int_equal(count_keys(one->space, "r"), KEYS);
    API_OK(erase(one->space, 0, KEYS, KEYS, 0, &error));     /* All of them come back. */
    API_OK(erase(one->space, 0, KEYS, KEYS / 2, 0, &error)); /* And half. */
    refused(erase(one->space, 0, 1, 0, 0, &error), &error, "11 of 20 keys");
    refused(meshsync_delete(one->space, "r", meshsync_bytes_of("k03"), NULL, &error), &error,
            "10 of them in the last ten minutes");
    API_OK(meshsync_delete(one->space, "r", meshsync_bytes_of("not there"), NULL, &error));
    API_OK(erase(one->space, 0, 5, 0, 1, &error)); /* It is meant. */
    assert_int_equal(count_keys(one->space, "r"), 5);
    guard(one->space, "r", 0, 0);
    API_OK(erase(one->space, 0, KEYS, 0, 0, &error));
    assert_int_equal(count_keys(one->space, "r"), 0);
}

/* Below the number any share may go. */
static void test_few_may_go(void **state)
{
    const struct one *one = *state;
    meshsync_error error = {0};
    guard(one->space, "r", GUARD_KEYS, 10);
    api_put(one->space, "k00", "1");
    api_put(one->space, "k01", "1");
    API_OK(erase(one->space, 0, KEYS, 0, 0, &error));
    assert_int_equal(count_keys(one->space, "r"), 0);
}

/* A program that ends after each delete is guarded like one that stays. */
static void test_remembers(void **state)
{
    struct one *one = *state;
    meshsync_error error = {0};
    fill(one->space);
    guard(one->space, "r", GUARD_KEYS, 0);
    API_OK(erase(one->space, 0, KEYS / 2, 0, 0, &error));
    assert_int_equal(meshsync_node_close(one->node), MESHSYNC_OK);
    one->node = api_open(one->folder);
    API_OK(meshsync_space_find(one->node, "s", &one->space, &error));
    refused(erase(one->space, KEYS / 2, 1, 0, 0, &error), &error, "11 of 20 keys");
    meshsync_verify_report report = {.size = sizeof report};
    API_OK(meshsync_space_verify(one->space, &report, &error));
    meshsync_policy policy = {.size = sizeof policy};
    API_OK(meshsync_collection_get_policy(one->space, "r", &policy, &error));
    assert_int_equal(policy.guard_keys, GUARD_KEYS);
    assert_int_equal(policy.guard_percent, 50);
}

/* Whole sets and maps count with what is in them, and so do counters. */
static void test_every_type(void **state)
{
    const struct one *one = *state;
    meshsync_error error = {0};
    const meshsync_value value = meshsync_value_int(1);
    char text[16];
    guard(one->space, "t", GUARD_KEYS, 50);
    guard(one->space, "m", GUARD_KEYS, 50);
    guard(one->space, "c", GUARD_KEYS, 50);
    for (int i = 0; i < KEYS; i++) {
        const meshsync_bytes key = meshsync_bytes_of(i < 12 ? "large" : "small");
        const meshsync_bytes part = name_of(i, text);
        API_OK(meshsync_set_add(one->space, "t", key, part, NULL, &error));
        API_OK(meshsync_put_field(one->space, "m", key, part, &value, NULL, &error));
        API_OK(meshsync_add(one->space, "c", part, 1, NULL, &error));
        API_OK(meshsync_add(one->space, "c", part, 1, NULL, &error));
    }
    const meshsync_bytes large = meshsync_bytes_of("large");
    const meshsync_bytes small = meshsync_bytes_of("small");
    refused(meshsync_delete(one->space, "t", large, NULL, &error), &error, "12 of 20 elements");
    refused(meshsync_delete(one->space, "m", large, NULL, &error), &error, "12 of 20 fields");
    API_OK(meshsync_delete(one->space, "t", small, NULL, &error));
    API_OK(meshsync_delete(one->space, "m", small, NULL, &error));
    for (int i = 0; i < KEYS / 2; i++) {
        API_OK(meshsync_delete(one->space, "c", name_of(i, text), NULL, &error));
    }
    refused(meshsync_delete(one->space, "c", name_of(15, text), NULL, &error), &error,
            "11 of 20 keys");
    /* 8 went: with two more it is half. */
    API_OK(meshsync_set_remove(one->space, "t", large, name_of(0, text), NULL, &error));
    API_OK(meshsync_set_remove(one->space, "t", large, name_of(1, text), NULL, &error));
    refused(meshsync_set_remove(one->space, "t", large, name_of(2, text), NULL, &error), &error,
            "11 of 20 elements");
}

/* Each collection has its own guard, also within one transaction, and a new one counts at once. */
static void test_each_has_its_own(void **state)
{
    const struct one *one = *state;
    meshsync_error error = {0};
    const meshsync_bytes key = meshsync_bytes_of("k");
    const meshsync_path path = {&key, 1};
    char text[16];
    for (int i = 0; i < KEYS; i++) {
        API_OK(meshsync_set_add(one->space, "t", key, name_of(i, text), NULL, &error));
    }
    fill(one->space);
    guard(one->space, "t", GUARD_KEYS, 50);
    for (int guarded = 0; guarded < 2; guarded++) {
        meshsync_txn *txn = NULL;
        guard(one->space, "r", guarded == 1 ? 1 : KEYS, 1);
        API_OK(meshsync_txn_begin(one->space, &txn, &error));
        for (int i = 0; i < 2; i++) {
            const meshsync_bytes part = name_of(i + 2 * guarded, text);
            const meshsync_path at = {&part, 1};
            API_OK(meshsync_txn_delete(txn, "r", &at, NULL, &error));
        }
        if (guarded == 0) {
            API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
            continue;
        }
        refused(meshsync_txn_commit(txn, NULL, NULL, &error), &error, "4 of 20 keys of \"r\"");
    }
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(one->space, &txn, &error));
    api_put_in(txn, "another", "1");
    API_OK(meshsync_txn_delete(txn, "t", &path, NULL, &error));
    refused(meshsync_txn_commit(txn, NULL, NULL, &error), &error, "20 of 20 elements of \"t\"");
    assert_int_equal(count_keys(one->space, "r"), KEYS - 2); /* Nothing of it was written. */
}

static void test_refuses_bad_policies(void **state)
{
    const struct one *one = *state;
    meshsync_error error = {0};
    meshsync_policy policy = {.size = sizeof policy, .guard_keys = 1, .guard_percent = 100};
    API_FAILS(MESHSYNC_E_INVALID, meshsync_collection_set_policy(one->space, "r", &policy, &error));
    policy.guard_percent = 1;
    API_FAILS(MESHSYNC_E_NOT_FOUND,
              meshsync_collection_set_policy(one->space, "none", &policy, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND,
              meshsync_collection_get_policy(one->space, "none", &policy, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_collection_set_policy(one->space, "r", NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_collection_get_policy(one->space, "r", NULL, &error));
    API_OK(meshsync_collection_get_policy(one->space, "r", &policy, &error));
    assert_int_equal(policy.guard_keys, 0);
    const meshsync_commit_options options = {.size = sizeof options, .mass = 2};
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(one->space, &txn, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_txn_commit(txn, &options, NULL, &error));
}

/* ---- What the words say is what would be gone ---- */

enum { DRAWN_OPS = 12, DRAWN_TXNS = 600 };

struct drawn_op {
    int collection; /* Index into "rctm". */
    int what;       /* 0: puts; 1: removes a place; 2: removes the key. */
    char key[2], below[2];
};

static uint64_t drawn_state;

static int draw(int bound)
{
    drawn_state = drawn_state * 6364136223846793005u + 1442695040888963407u;
    return (int)((drawn_state >> 33) % (uint64_t)bound);
}

static void draw_op(struct drawn_op *op)
{
    op->collection = draw(4);
    op->what = draw(3);
    (void)snprintf(op->key, sizeof op->key, "%c", 'a' + draw(2));
    (void)snprintf(op->below, sizeof op->below, "%c", 'f' + draw(4));
}

static void add_op(meshsync_txn *txn, const struct drawn_op *op)
{
    static const char *const names[] = {"r", "c", "t", "m"};
    const char *name = names[op->collection];
    const meshsync_bytes parts[] = {meshsync_bytes_of(op->key), meshsync_bytes_of(op->below)};
    const meshsync_path key = {parts, 1};
    const meshsync_path place = {parts, op->collection == 3 ? 2 : 1};
    const meshsync_value value = meshsync_value_int(draw(1000));
    meshsync_error error = {0};
    if (op->what == 2 || (op->what == 1 && op->collection < 2)) {
        API_OK(meshsync_txn_delete(txn, name, &key, NULL, &error));
    } else if (op->what == 1) {
        API_OK(op->collection == 2 ? meshsync_txn_set_remove(txn, name, parts[0], parts[1], &error)
                                   : meshsync_txn_delete(txn, name, &place, NULL, &error));
    } else if (op->collection == 1) {
        API_OK(meshsync_txn_add(txn, name, &key, 1, &error));
    } else if (op->collection == 2) {
        API_OK(meshsync_txn_set_add(txn, name, parts[0], parts[1], &error));
    } else {
        API_OK(meshsync_txn_put(txn, name, &place, &value, NULL, &error));
    }
}

static meshsync_status commit_ops(meshsync_space *space, const struct drawn_op *ops, int count,
                                  uint64_t mass, meshsync_error *failed)
{
    const meshsync_commit_options options = {.size = sizeof options, .mass = mass};
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(space, &txn, &error));
    for (int i = 0; i < count; i++) {
        add_op(txn, &ops[i]);
    }
    return meshsync_txn_commit(txn, &options, NULL, failed);
}

/* How many places of a collection went since a version. */
static uint64_t gone_since(meshsync_space *space, const char *version, const char *collection)
{
    const meshsync_diff_options options = {.size = sizeof options, .collection = collection};
    meshsync_difference found = {.size = sizeof found};
    meshsync_error error = {0};
    meshsync_diff *diff = NULL;
    uint64_t count = 0;
    API_OK(meshsync_diff_open(space, version, NULL, &options, &diff, &error));
    while (meshsync_diff_next(diff, &found, &error) == MESHSYNC_OK) {
        count += found.type == MESHSYNC_DIFFERENCE_REMOVED ? 1 : 0;
    }
    meshsync_diff_close(diff);
    return count;
}

/* Drawn transactions and the strictest guard: what is refused is committed as meant, and then as
 * much is gone as was said; of what is allowed next to nothing is. */
static void test_counts_right(void **state)
{
    static const char *const names[] = {"r", "c", "t", "m"};
    const struct one *one = *state;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    uint64_t earlier[4] = {0};
    int refusals = 0;
    drawn_state = 2;
    for (int i = 0; i < 4; i++) {
        guard(one->space, names[i], 1, 1);
    }
    for (int i = 0; i < DRAWN_TXNS; i++) {
        struct drawn_op ops[DRAWN_OPS];
        const int count = 1 + draw(DRAWN_OPS);
        meshsync_error error = {0};
        meshsync_token token;
        for (int k = 0; k < count; k++) {
            draw_op(&ops[k]);
        }
        API_OK(meshsync_space_version(one->space, &token, &error));
        meshsync_token_format(&token, version);
        meshsync_status status = commit_ops(one->space, ops, count, 0, &error);
        unsigned long long said = 0;
        char name = '-';
        if (status != MESHSYNC_OK) {
            assert_int_equal(status, MESHSYNC_E_REFUSED);
            assert_int_equal(sscanf(error.message, "%llu of %*u %*s of \"%c", &said, &name), 2);
            API_OK(commit_ops(one->space, ops, count, 1, &error));
            refusals += 1;
        }
        for (int k = 0; k < 4; k++) {
            const uint64_t gone = gone_since(one->space, version, names[k]);
            if (names[k][0] == name) {
                assert_int_equal(gone + earlier[k], said);
            } else if (status == MESHSYNC_OK) {
                earlier[k] += gone;
                assert_true(earlier[k] <= 1);
            }
        }
    }
    assert_in_range(refusals, DRAWN_TXNS / 4, DRAWN_TXNS);
}

static void version_now(meshsync_space *space, char version[2 * MESHSYNC_TOKEN_BYTES_MAX])
{
    meshsync_error error = {0};
    meshsync_token token;
    API_OK(meshsync_space_version(space, &token, &error));
    meshsync_token_format(&token, version);
}

/* The guard judges an undo as a whole, although its removals come in its second commit. */
static void test_refuses_a_large_undo(void **state)
{
    static const uint8_t large[3 << 20];
    static const char *const keys[] = {"a", "b", "c"};
    const meshsync_value value = meshsync_value_bytes(large, sizeof large);
    const struct one *one = *state;
    char versions[3][2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_undo_report report = {.size = sizeof report};
    meshsync_undo_selection selection = {.size = sizeof selection, .to = versions[0]};
    guard(one->space, "r", GUARD_KEYS, 50);
    for (int i = 0; i < 3; i++) {
        API_OK(meshsync_put(one->space, "r", meshsync_bytes_of(keys[i]), &value, NULL, &error));
    }
    version_now(one->space, versions[0]);
    for (int i = 0; i < 3; i++) {
        api_put(one->space, keys[i], "small");
    }
    fill(one->space);
    version_now(one->space, versions[1]);
    for (selection.dry_run = 0; selection.dry_run < 2; selection.dry_run++) {
        refused(meshsync_undo(one->space, &selection, NULL, &error), &error, "20 of 23 keys");
    }
    version_now(one->space, versions[2]);
    assert_string_equal(versions[1], versions[2]);
    selection.dry_run = 0;
    selection.mass = 1;
    API_OK(meshsync_undo(one->space, &selection, &report, &error));
    assert_int_equal(report.commits, 2);
    assert_int_equal(count_keys(one->space, "r"), 3);
    /* The version that it reports undoes both commits. */
    meshsync_token_format(&report.version, versions[2]);
    selection = (meshsync_undo_selection){.size = sizeof selection, .commit = versions[2]};
    API_OK(meshsync_undo(one->space, &selection, &report, &error));
    assert_int_equal(report.changed, 3 + KEYS);
}

/* Removals by undo add up like deletes, in every type of collection. Dry runs do not count. */
static void test_undos_add_up(void **state)
{
    static const char *const names[] = {"r", "c", "t", "m"};
    const meshsync_value value = meshsync_value_int(1);
    const meshsync_bytes key = meshsync_bytes_of("key");
    const struct one *one = *state;
    char versions[4][2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_token token;
    char text[16];
    for (int type = 0; type < 4; type++) {
        const char *name = names[type];
        guard(one->space, name, 2, 50);
        for (int i = 0; i < 4; i++) {
            const meshsync_bytes part = name_of(i, text);
            API_OK(type == 0   ? meshsync_put(one->space, name, part, &value, &token, &error)
                   : type == 1 ? meshsync_add(one->space, name, part, 1, &token, &error)
                   : type == 2
                       ? meshsync_set_add(one->space, name, key, part, &token, &error)
                       : meshsync_put_field(one->space, name, key, part, &value, &token, &error));
            meshsync_token_format(&token, versions[i]);
        }
        meshsync_undo_selection selection = {.size = sizeof selection};
        for (int i = 0; i < 4; i++) {
            selection.commit = versions[i / 2];
            selection.dry_run = i % 2 == 0 ? 1 : 0;
            API_OK(meshsync_undo(one->space, &selection, NULL, &error));
        }
        selection.commit = versions[2];
        refused(meshsync_undo(one->space, &selection, NULL, &error), &error, "3 of 4");
    }
}

/* The other node applies it, and is told where the data is. */
static void test_others_are_told(void **state)
{
    char folders[2][API_PATH_BYTES_MAX];
    meshsync_node *nodes[2];
    meshsync_space *spaces[2];
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_queue *queue = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_error error = {0};
    meshsync_token token;
    meshsync_event event = {.type = 0};
    uint64_t keys = 0;
    (void)state;
    api_pair(folders, nodes, spaces);
    fill(spaces[0]);
    guard(spaces[0], "r", GUARD_KEYS, 50);
    API_OK(meshsync_space_version(spaces[0], &token, &error));
    API_OK(meshsync_wait(spaces[1], &token, 0, API_WAIT_MS, &error));
    API_OK(meshsync_queue_open(nodes[1], spaces[1], NULL, &queue, &error));
    API_OK(erase(spaces[0], 0, 3, 0, 0, &error));
    API_OK(erase(spaces[0], 3, KEYS - 3, 0, 1, &error));
    while (event.type != MESHSYNC_EVENT_GUARD) {
        API_OK(meshsync_queue_next(queue, API_WAIT_MS, &event, &error));
    }
    API_OK(meshsync_node_id(nodes[0], id));
    assert_memory_equal(event.device, id, sizeof id);
    assert_ptr_equal(event.space, spaces[1]);
    assert_string_equal(event.collection, "r");
    assert_int_equal(event.value.integer, KEYS);
    assert_int_equal(count_keys(spaces[1], "r"), 0);
    meshsync_token_format(&event.version, version);
    API_OK(meshsync_snapshot_open_at(spaces[1], version, &snapshot, &error));
    API_OK(meshsync_snapshot_count(snapshot, "r", &keys, &error));
    assert_int_equal(keys, KEYS);
    meshsync_snapshot_close(snapshot);
    meshsync_queue_close(queue);
    const meshsync_undo_selection selection = {.size = sizeof selection, .to = version};
    API_OK(meshsync_undo(spaces[1], &selection, NULL, &error));
    assert_int_equal(count_keys(spaces[1], "r"), KEYS);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(meshsync_node_close(nodes[i]), MESHSYNC_OK);
        api_remove(folders[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_refuses_mass_deletion, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_few_may_go, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_remembers, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_every_type, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_each_has_its_own, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_refuses_bad_policies, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_counts_right, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_refuses_a_large_undo, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_undos_add_up, one_open, one_close),
        cmocka_unit_test(test_others_are_told)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
