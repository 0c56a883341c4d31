/* SPDX-License-Identifier: Apache-2.0 */
/* Tests positions, the word diff, and the C functions for lists and texts. */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "ml/text/diff.h"
#include "ml/text/items.h"

#define KEY meshsync_bytes_of("k")
#define ALL ((meshsync_list_range){0, MESHSYNC_LIST_ALL})

static char folder[API_PATH_BYTES_MAX];
static meshsync_node *node;
static meshsync_space *space;
static meshsync_txn *txn;
static meshsync_snapshot *snapshot;
static meshsync_error error;

static size_t below(size_t bound)
{
    static uint64_t state = 1;
    state = state * UINT64_C(6364136223846793005) + 1;
    return (size_t)(state >> 33) % bound;
}

static void begin(void)
{
    API_OK(meshsync_txn_begin(space, &txn, &error));
    API_OK(meshsync_txn_snapshot(txn, &snapshot, &error));
}

static void commit(void)
{
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    begin();
}

static int set_up(void **state)
{
    (void)state;
    api_folder(folder);
    node = api_open(folder);
    space = api_space(node);
    begin();
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    meshsync_txn_abort(txn);
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
    return 0;
}

static void put_field(const char *key, const char *field, meshsync_value value)
{
    const meshsync_bytes parts[] = {meshsync_bytes_of(key), meshsync_bytes_of(field)};
    API_OK(meshsync_txn_put(txn, "m", &(meshsync_path){parts, 2}, &value, NULL, &error));
}

static meshsync_status edit_list(int64_t index, uint64_t remove, int64_t number)
{
    const meshsync_value value = meshsync_value_int(number);
    return meshsync_txn_list_splice(txn, "m", KEY, (meshsync_list_range){index, remove},
                                    (meshsync_list){&value, number < 0 ? 0 : 1}, &error);
}

static void expect_list(const int64_t *numbers, size_t count)
{
    meshsync_list *list = NULL;
    API_OK(meshsync_list_read(snapshot, "m", KEY, ALL, &list, &error));
    assert_int_equal(list->count, count);
    for (size_t i = 0; i < count; i++) {
        assert_int_equal(list->values[i].integer, numbers[i]);
    }
    meshsync_list_free(list);
}

static void expect_text(const char *wanted)
{
    meshsync_text *text = NULL;
    API_OK(meshsync_text_read(snapshot, "m", KEY, &text, &error));
    assert_string_equal(text->text, wanted);
    meshsync_text_free(text);
}

static bool precedes(const struct msy_position *a, const struct msy_position *b)
{
    return b->len == 0 || msy_bytes_compare(msy_position_bytes(a), msy_position_bytes(b)) < 0;
}

static struct msy_position between(size_t device, const struct msy_position *left,
                                   const struct msy_position *right)
{
    const uint8_t id[MESHSYNC_NODE_ID_BYTES] = {(uint8_t)(device % 3)};
    struct msy_position_author author;
    struct msy_position made;
    msy_position_author_init(&author, MSY_POSITION_TEXT, id);
    assert_true(
        msy_position_between(&author, msy_position_bytes(left), msy_position_bytes(right), &made));
    assert_true(precedes(left, &made) && precedes(&made, right));
    return made;
}

static void test_concurrent_runs_do_not_interleave(void **state)
{
    static struct msy_position list[40]; /* The first and last positions are empty. */
    (void)state;
    for (size_t trial = 0, count = 2; trial < 10000; trial++) {
        const size_t at = below(count - 1);
        const size_t device = below(3);
        struct msy_position first[2];
        struct msy_position last[2];
        for (size_t k = 0; k < 2; k++) {
            first[k] = last[k] = between(device + k, &list[at], &list[at + 1]);
            for (size_t more = below(4); more > 0; more--) {
                last[k] = between(device + k, &last[k], &list[at + 1]);
            }
        }
        assert_true(precedes(&last[0], &first[1]) || precedes(&last[1], &first[0]));
        memmove(&list[at + 2], &list[at + 1], (count++ - at - 1) * sizeof *list);
        list[at + 1] = last[0];
        if (count == 40) {
            count = 2;
            list[1].len = 0;
        }
    }
}

static void test_a_long_diff_keeps_the_unchanged_words(void **state)
{
    static char texts[2][40000];
    struct msy_words words[2] = {{0}, {0}};
    size_t common = 0;
    (void)state;
    for (int k = 0; k < 2; k++) { /* Drops 2,000 words, adds 2,000, and changes every tenth. */
        size_t len = 0;
        for (int n = k * 2000; n < k * 2000 + 5000; n++) {
            len += (size_t)snprintf(texts[k] + len, 16, " %d", k == 1 && n % 10 == 5 ? -n : n);
        }
        API_OK(msy_words_add(&words[k], meshsync_bytes_of(texts[k]), 0, &error));
    }
    API_OK(msy_words_diff(&words[0], &words[1], &error));
    for (size_t i = 0; i < words[0].count; i++) {
        common += words[0].at[i].common ? 1 : 0;
    }
    assert_int_equal(common, 2700);
    free(words[0].at);
    free(words[1].at);
}

static void test_splices_match_an_array(void **state)
{
    int64_t model[400];
    size_t count = 0;
    (void)state;
    for (int64_t n = 0; n < 400; n++) { /* The first 340 exhaust the positions in the middle. */
        const size_t at = n < 340 ? count / 2 : below(count - 2);
        const size_t remove = n < 340 ? 0 : below(3);
        API_OK(edit_list((int64_t)at - (n % 3 == 1 ? (int64_t)count : 0), remove, n));
        memmove(model + at + 1, model + at + remove, (count - at - remove) * sizeof *model);
        model[at] = n;
        count = count + 1 - remove;
        if (n % 50 == 49) {
            commit();
            expect_list(model, count);
        }
    }
}

static void test_only_one_transaction_removes_an_item(void **state)
{
    (void)state;
    API_OK(edit_list(MESHSYNC_LIST_END, 0, 1));
    commit();
    API_OK(edit_list(0, 1, -1));
    meshsync_txn *loser = txn;
    begin();
    API_OK(edit_list(0, 1, -1));
    commit();
    assert_int_equal(meshsync_txn_commit(loser, NULL, NULL, &error), MESHSYNC_E_CONFLICT);
}

/* These fields are a sample of the stored format, and must stay readable. */
static void test_a_stored_text(void **state)
{
    meshsync_text *old = NULL;
    (void)state;
    put_field("k", ",8zBBBBB9", meshsync_value_string(" Always"));
    put_field("k", ",9AAAAA9", meshsync_value_string(" be"));
    put_field("k", ",9AAAAA99BBBBB99~9", meshsync_value_string(" very"));
    put_field("k", ",9AAAAAr0-", meshsync_value_string(" brief and polite"));
    commit();
    expect_text("Always be very brief and polite");
    API_OK(meshsync_text_read(snapshot, "m", KEY, &old, &error));
    API_OK(meshsync_txn_text_write(
        txn, "m", KEY, meshsync_bytes_of("Always be very brief but polite"), NULL, &error));
    commit();
    API_OK(meshsync_txn_text_write(txn, "m", KEY, meshsync_bytes_of("Be brief and polite"),
                                   old->version, &error));
    commit();
    expect_text("Be brief but polite");
    meshsync_text_free(old);
}

static void test_a_stored_list_with_extreme_positions(void **state)
{
    (void)state;
    put_field("k", "+-----------AAAAA9", meshsync_value_int(1));
    put_field("k", "+xQk3Zt---AAAAA9Kz7x_Q9", meshsync_value_int(2));
    put_field("k", "+zzzzzzzzzzzAAAAAzzzzzzzzzzz", meshsync_value_int(3));
    commit();
    API_OK(edit_list(MESHSYNC_LIST_END, 0, 4));
    API_OK(edit_list(0, 0, 0));
    commit();
    expect_list((const int64_t[]){0, 1, 2, 3, 4}, 5);
}

static void test_malformed_fields(void **state)
{
    static const char *const fields[] = {",", ",9AAAAA", ",q0AAAAA9", ",9~9", "name", ",9AAAAA9"};
    meshsync_text *text = NULL;
    (void)state;
    for (size_t i = 0; i < 6; i++) {
        put_field(fields[i], fields[i],
                  i < 5 ? meshsync_value_string(" a") : meshsync_value_int(1));
        assert_int_equal(
            meshsync_text_read(snapshot, "m", meshsync_bytes_of(fields[i]), &text, &error),
            MESHSYNC_E_TYPE);
        assert_non_null(strstr(error.message, fields[i]));
    }
}

static void test_bad_arguments(void **state)
{
    const meshsync_bytes null = {NULL, 1};
    const meshsync_value value = {.type = MESHSYNC_VALUE_BYTES, .bytes = null};
    uint64_t length = 0;
    (void)state;
    API_OK(edit_list(0, 0, 7));
    const meshsync_status results[] = {
        edit_list(2, 0, 1),
        edit_list(-2, 0, 1),
        edit_list(0, 2, 1),
        edit_list(-1, 2, 1),
        edit_list(INT64_MIN, 1, 1),
        edit_list(MESHSYNC_LIST_END, 1, 1),
        edit_list(1, UINT64_MAX - 1, 1),
        meshsync_txn_list_splice(txn, "m", KEY, ALL, (meshsync_list){NULL, 1}, NULL),
        meshsync_txn_list_splice(txn, "m", KEY, ALL, (meshsync_list){&value, 1}, NULL),
        meshsync_txn_text_write(NULL, "m", KEY, KEY, NULL, NULL),
        meshsync_txn_text_write(txn, NULL, KEY, KEY, NULL, NULL),
        meshsync_txn_text_write(txn, "m", null, KEY, NULL, NULL),
        meshsync_txn_text_write(txn, "m", KEY, null, NULL, NULL),
        meshsync_txn_text_write(txn, "m", KEY, meshsync_bytes_of("\xff"), NULL, NULL),
        meshsync_text_read(snapshot, "m", KEY, NULL, NULL),
        meshsync_text_next_conflict(snapshot, "m", NULL, NULL),
        meshsync_text_next_conflict(NULL, "m", &(meshsync_text *){NULL}, NULL),
        meshsync_text_next_conflict(snapshot, NULL, &(meshsync_text *){NULL}, NULL),
        meshsync_list_read(snapshot, "m", KEY, ALL, NULL, NULL),
        meshsync_list_length(NULL, "m", KEY, &length, NULL)};
    for (size_t i = 0; i < sizeof results / sizeof *results; i++) {
        assert_int_equal(results[i], MESHSYNC_E_INVALID);
    }
    assert_int_equal(meshsync_list_length(snapshot, "r", KEY, &length, NULL), MESHSYNC_E_TYPE);
    assert_int_equal(meshsync_list_length(snapshot, "x", KEY, &length, NULL), MESHSYNC_E_NOT_FOUND);
    expect_list((const int64_t[]){7}, 1);
}

static uint64_t is_textless(void)
{
    const meshsync_bytes key = KEY;
    meshsync_basis basis = {.size = sizeof basis};
    meshsync_snapshot *committed = NULL;
    API_OK(meshsync_snapshot_open(space, &committed, &error));
    API_OK(meshsync_snapshot_basis(committed, "m", &(meshsync_path){&key, 1}, &basis, &error));
    meshsync_snapshot_close(committed);
    return basis.textless;
}

static void test_a_collection_is_textless_until_it_holds_a_text(void **state)
{
    (void)state;
    put_field("a", "an ordinary field with a long name", meshsync_value_int(1));
    commit();
    assert_int_equal(is_textless(), 1);
    API_OK(meshsync_txn_text_write(txn, "m", KEY, meshsync_bytes_of("word"), NULL, &error));
    commit();
    assert_int_equal(is_textless(), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_concurrent_runs_do_not_interleave),
        cmocka_unit_test(test_a_long_diff_keeps_the_unchanged_words),
        cmocka_unit_test_setup_teardown(test_splices_match_an_array, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_only_one_transaction_removes_an_item, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_a_stored_text, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_stored_list_with_extreme_positions, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_a_collection_is_textless_until_it_holds_a_text, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_malformed_fields, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_bad_arguments, set_up, tear_down)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
