/* SPDX-License-Identifier: Apache-2.0 */
/* Tests rules through the C API: mistakes in schemas, malformed stored rules, and the filter. */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <string.h>

#include <meshsync/rules.h>

#define POSITIVE "{\"properties\":{\"n\":{\"minimum\":0}}}"

static char folder[API_PATH_BYTES_MAX];
static meshsync_node *node;
static meshsync_space *space;
static meshsync_error error;

static int rules_open(void **state)
{
    (void)state;
    api_folder(folder);
    node = api_open(folder);
    space = api_space(node);
    return 0;
}

static int rules_close(void **state)
{
    (void)state;
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
    return 0;
}

static meshsync_status put(const char *collection, const char *key, const char *json,
                           meshsync_rules_use use, const meshsync_condition *condition)
{
    const meshsync_value value = {.type = MESHSYNC_VALUE_JSON, .bytes = meshsync_bytes_of(json)};
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, key, NULL);
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(space, &txn, &error));
    API_OK(meshsync_txn_use_rules(txn, use, &error));
    const meshsync_status status =
        meshsync_txn_put(txn, collection, &path, &value, condition, &error);
    assert_int_equal(meshsync_txn_commit(txn, NULL, NULL, NULL), MESHSYNC_OK);
    return status;
}

static uint64_t count(meshsync_snapshot *snapshot)
{
    uint64_t keys = 0;
    API_OK(meshsync_snapshot_renew(snapshot, &error));
    API_OK(meshsync_snapshot_count(snapshot, "r", &keys, &error));
    return keys;
}

/* Setting a bad part fails with its location. If it is stored anyway, the other parts apply. */
static void test_mistakes(void **state)
{
    static const char *const cases[][2] = {
        {"\"minimun\":1", "at /minimun: unsupported"},
        {"\"n\":{}", "put it in \"properties\""},
        {"\"type\":\"int\"", "at /type"},
        {"\"type\":[]", "at /type"},
        {"\"enum\":[[1]]", "at /enum"},
        {"\"const\":{}", "at /const"},
        {"\"maxLength\":1.5", "at /maxLength"},
        {"\"exclusiveMinimum\":true", "expected a number"},
        {"\"required\":true", "at /required"},
        {"\"items\":{\"properties\":{\"a\":{\"pattern\":\"(\"}}}", "/items/properties/a/pattern"},
        {"\"items\":{\"properties\":{\"a\":\"string\"}}", "expected a schema"},
        {"\"anyOf\":[]", "at /anyOf"},
        {"\"x-dialect\":1,\"uniqueItems\":true", "dialect 1"},
        {"\"x-dialect\":3", "1 or 2"},
        {"\"x-dialect\":2,\"allOf\":[{\"$ref\":\"#\"}]", "recursive"},
        {"\"multipleOf\":0", "positive"},
        {"\"minimum\":\"2020-02-30\"", "ISO 8601"},
        {"\"$ref\":\"other.json\"", "at /$ref"},
        {"\"$ref\":\"#/$defs/a\",\"$defs\":{\"a\":{\"$ref\":\"#/$defs/a\"}}", "recursive"},
        {"\"x-prefer\":{\"devices\":[\"ab\"]}", "64 hexadecimal"},
        {"\"x-prefer\":{\"column\":1}", "at /x-prefer"},
        {"\"items\":{\"x-prefer\":{}}", "top level"}};
    char text[256];
    (void)state;
    API_OK(meshsync_rules_set(space, "r", "{}", 0, &error));
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        (void)snprintf(text, sizeof text, "{%s,%s", cases[i][0], &POSITIVE[1]);
        assert_int_equal(meshsync_rules_set(space, "r", text, 0, &error),
                         strcmp(cases[i][1], "recursive") == 0 ? MESHSYNC_E_LIMIT
                                                               : MESHSYNC_E_INVALID);
        assert_non_null(strstr(error.message, cases[i][1]));
        API_OK(put(MESHSYNC_RULES_COLLECTION, "r", text, MESHSYNC_RULES_APPLY, NULL));
        API_OK(put("r", "k", "{\"n\":1}", MESHSYNC_RULES_APPLY, NULL));
        API_FAILS(MESHSYNC_E_REFUSED, put("r", "k", "{\"n\":-1}", MESHSYNC_RULES_APPLY, NULL));
    }
    API_OK(put(MESHSYNC_RULES_COLLECTION, "r", "[1]", MESHSYNC_RULES_APPLY, NULL));
    API_OK(put("r", "k", "{\"n\":-1}", MESHSYNC_RULES_APPLY, NULL));
}

static void test_arguments_and_limits(void **state)
{
    static char text[MESHSYNC_RULES_BYTES_MAX + 2];
    (void)state;
    API_OK(meshsync_rules_enable(node, &error));
    API_FAILS(MESHSYNC_E_EXISTS, meshsync_rules_enable(node, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_rules_set(space, "r", NULL, 0, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_rules_set(space, "", "{}", 0, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_rules_set(space, "r", "{", 0, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_rules_set(space, "r", "{}", 2, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_rules_set(space, "meshsync.rules", POSITIVE, 0, &error));
    API_FAILS(MESHSYNC_E_TYPE, meshsync_rules_set(space, "c", POSITIVE, 0, &error));
    for (int extra = 0; extra < 2; extra++) {
        const int depth = MESHSYNC_RULES_DEPTH_MAX + extra;
        const meshsync_status expected = extra == 0 ? MESHSYNC_OK : MESHSYNC_E_LIMIT;
        (void)snprintf(text, sizeof text, "%*s", MESHSYNC_RULES_BYTES_MAX + extra, POSITIVE);
        assert_int_equal(meshsync_rules_set(space, "r", text, 0, &error), expected);
        for (int i = 0; i < depth; i++) {
            (void)snprintf(text + (size_t)i * 9, 32, "{\"items\":false%.*s", depth, "}}}}}}}}}");
        }
        assert_int_equal(meshsync_rules_set(space, "r", text, 0, &error), expected);
        assert_int_equal(put("r", "k", "[[[[[[[[1]]]]]]]]", MESHSYNC_RULES_APPLY, NULL),
                         MESHSYNC_E_REFUSED);
    }
}

static void test_filter(void **state)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, "k", NULL);
    (void)state;
    API_OK(meshsync_rules_set(space, "r", POSITIVE, 0, &error));
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_get(snapshot, "r", &path, &entry, &error));
    const meshsync_condition beside = {.context = entry.context, .kind = MESHSYNC_WITH_CONTEXT};
    API_OK(put("r", "k", "{\"n\":1}", MESHSYNC_RULES_APPLY, &beside));
    API_OK(put("r", "k", "{\"n\":-1}", MESHSYNC_RULES_IGNORE, &beside));
    API_OK(put("r", "l", "{\"n\":1,\"n\":2}", MESHSYNC_RULES_IGNORE, NULL));
    API_OK(meshsync_snapshot_use_rules(snapshot, MESHSYNC_RULES_IGNORE, &error));
    assert_int_equal(count(snapshot), 2);
    API_OK(meshsync_snapshot_use_rules(snapshot, MESHSYNC_RULES_APPLY, &error));
    assert_int_equal(count(snapshot), 1);

    API_OK(meshsync_conflicts_open(snapshot, &scan, &error));
    API_OK(meshsync_scan_next(scan, &entry, &error));
    assert_int_equal(entry.siblings_count, 2);
    assert_memory_equal(entry.value.bytes.data, "{\"n\":1}", 7);
    API_OK(meshsync_quarantine_open(snapshot, "r", NULL, &scan, &error));
    API_OK(meshsync_scan_next(scan, &entry, &error));
    assert_string_equal(meshsync_scan_reason(scan), "n -1 < minimum 0");
    API_OK(meshsync_scan_next(scan, &entry, &error));
    assert_int_equal(meshsync_scan_next(scan, &entry, &error), MESHSYNC_E_END);
    /* Closing the node frees the snapshot, the scans and their rules. */
}

static void test_review(void **state)
{
    char out[MESHSYNC_RULES_REVIEW_BYTES_MAX] = "stale";
    const meshsync_column column = {.name = "n", .type.kind = MESHSYNC_KIND_STR};
    const meshsync_table_options options = {
        .size = sizeof options, .columns = &column, .columns_count = 1, .create = 1};
    meshsync_table *table = NULL;
    (void)state;
    API_OK(meshsync_rules_review(space, "typed", out, &error));
    assert_string_equal(out, "");
    API_FAILS(MESHSYNC_E_INVALID, meshsync_rules_review(NULL, "typed", out, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_rules_review(space, NULL, out, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_rules_review(space, "typed", NULL, &error));
    API_OK(meshsync_rules_set(space, "typed", POSITIVE, 0, &error));
    API_OK(meshsync_table_open(space, "typed", &options, &table, &error));
    meshsync_table_close(table);
    API_OK(meshsync_rules_review(space, "typed", out, &error));
    assert_string_equal(
        out, "column 'n' has the type str, but minimum and maximum apply only to numbers\n");
}

static int32_t cancel(void *user)
{
    (void)user;
    return 1;
}

static void test_status_and_copy(void **state)
{
    static char text[MESHSYNC_RULES_COPY_BYTES_MAX];
    meshsync_rules_status result = {.size = sizeof result};
    meshsync_snapshot *snapshot = NULL;
    (void)state;
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_rules_get_status(space, "r", 1, &result, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_rules_get_status(space, "r", 1, NULL, &error));
    API_OK(meshsync_rules_set(space, "r", "{\"multipleOf\":2}", 0, &error));
    API_OK(put("r", "k", "1", MESHSYNC_RULES_IGNORE, NULL));
    API_OK(meshsync_rules_get_status(space, "r", 1, &result, &error));
    meshsync_set_interrupt(cancel, NULL); /* Only a changed collection is read again. */
    API_OK(meshsync_rules_get_status(space, "r", 1, &result, &error));
    assert_int_equal(result.quarantined, 1);
    API_OK(put("r", "kk", "3", MESHSYNC_RULES_IGNORE, NULL));
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_rules_get_status(space, "r", 1, &result, &error));
    meshsync_set_interrupt(NULL, NULL);
    API_OK(meshsync_rules_get_status(space, "r", 1, &result, &error));
    assert_int_equal(result.quarantined, 2);
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_rules_copy(snapshot, "r", NULL, &error));
    API_OK(meshsync_rules_copy(snapshot, "r", text, &error));
    assert_string_equal(text, "{\"multipleOf\":2}");
    meshsync_bytes stored;
    API_OK(meshsync_rules_get(snapshot, "r", &stored, &error));
    assert_memory_equal(stored.data, "{\"x-dialect\":2,\"multipleOf\":2}", stored.len);
    /* Setting the stored rules of release 0.3 again keeps their dialect. */
    const char *old = "{\"required\":[\"a\"],\"properties\":{\"a\":{\"type\":\"null\"}}}";
    meshsync_snapshot_close(snapshot);
    API_OK(put(MESHSYNC_RULES_COLLECTION, "r", old, MESHSYNC_RULES_APPLY, NULL));
    API_OK(meshsync_rules_set(space, "r", old, 0, &error));
    API_FAILS(MESHSYNC_E_REFUSED, put("r", "k", "{\"a\":null}", MESHSYNC_RULES_APPLY, NULL));
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    API_OK(meshsync_rules_copy(snapshot, "r", text, &error));
    meshsync_snapshot_close(snapshot);
    API_OK(meshsync_rules_set(space, "r", text, 0, &error));
    API_FAILS(MESHSYNC_E_REFUSED, put("r", "k", "{\"a\":null}", MESHSYNC_RULES_APPLY, NULL));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_rules_set(space, "other", text, 0, &error));
    API_OK(meshsync_rules_set(space, "r", old, MESHSYNC_RULES_NEW_DIALECT, &error));
    API_OK(put("r", "k", "{\"a\":null}", MESHSYNC_RULES_APPLY, NULL));
}

/* A validator that counts its checkers, and fails for the rules "0". */
static meshsync_status counting_open(void *user, meshsync_bytes rules, void **checker)
{
    *(int *)user += 1;
    *checker = user;
    return rules.data[0] == '0' ? MESHSYNC_E_NOT_FOUND : MESHSYNC_OK;
}

static meshsync_status counting_check(void *checker, const meshsync_candidate *value,
                                      meshsync_error *reason)
{
    (void)checker;
    (void)reason;
    return value->cells->integer > 0 ? MESHSYNC_OK : MESHSYNC_E_REFUSED;
}

static void counting_close(void *checker)
{
    (void)checker;
}

static void test_each_version_is_compiled_once(void **state)
{
    int opened = 0;
    const meshsync_validator validator = {.size = sizeof validator,
                                          .user = &opened,
                                          .open = counting_open,
                                          .check = counting_check,
                                          .close = counting_close};
    meshsync_snapshot *snapshot = NULL;
    uint64_t keys = 0;
    char text[16];
    api_folder(folder);
    node = api_open(folder);
    API_OK(meshsync_validator_register(node, &validator, &error));
    space = api_space(node);
    API_OK(meshsync_rules_set(space, "r", "{}", 0, &error));
    for (int version = 1; version <= 260; version++) { /* More than the node keeps. */
        (void)snprintf(text, sizeof text, "%d", version);
        API_OK(put(MESHSYNC_RULES_COLLECTION, "r", text, MESHSYNC_RULES_APPLY, NULL));
        API_FAILS(MESHSYNC_E_REFUSED, put("r", "k", "0", MESHSYNC_RULES_APPLY, NULL));
        API_FAILS(MESHSYNC_E_REFUSED, put("r", "k", "-1", MESHSYNC_RULES_APPLY, NULL));
        assert_int_equal(opened, version);
    }
    API_OK(put("r", "k", "1", MESHSYNC_RULES_APPLY, NULL));
    API_OK(put(MESHSYNC_RULES_COLLECTION, "r", "0", MESHSYNC_RULES_APPLY, NULL));
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_snapshot_count(snapshot, "r", &keys, &error));
    (void)rules_close(state);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_mistakes, rules_open, rules_close),
        cmocka_unit_test_setup_teardown(test_arguments_and_limits, rules_open, rules_close),
        cmocka_unit_test_setup_teardown(test_filter, rules_open, rules_close),
        cmocka_unit_test_setup_teardown(test_review, rules_open, rules_close),
        cmocka_unit_test_setup_teardown(test_status_and_copy, rules_open, rules_close),
        cmocka_unit_test(test_each_version_is_compiled_once)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
