/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the C interface of roll-outs, their stored format, and malformed records. */
#include "unit/api/api_kit.h"

#include <pthread.h>
#include <string.h>

#include <meshsync/fleet.h>

#include "ml/rollout/evaluate.h"
#include "node/control_write.h"

static char folder[API_PATH_BYTES_MAX];
static meshsync_node *node;
static meshsync_space *space;
static meshsync_error error;
static meshsync_rollout_info info = {.size = sizeof info};
static const char *const everyone[] = {"*"};
static const meshsync_rollout_plan plan = {
    .size = sizeof plan, .tag = "v8", .devices = everyone, .devices_count = 1};

static int warnings, warnings_with_reason;

static void count_warning(void *user, int32_t level, const char *component, const char *message)
{
    (void)user;
    if (strcmp(component, "rollout") == 0 && level == MESHSYNC_LOG_WARN) {
        warnings += 1;
        warnings_with_reason += strstr(message, "slow") != NULL;
    }
}

static int rollout_open(void **state)
{
    (void)state;
    api_folder(folder);
    meshsync_options options = api_options(folder);
    options.log = count_warning;
    warnings = warnings_with_reason = 0;
    API_OK(meshsync_node_open(&options, &node, &error));
    space = api_space(node);
    API_OK(meshsync_tag_create(space, "v7", NULL, NULL, NULL, &error));
    API_OK(meshsync_tag_create(space, "v8", NULL, NULL, NULL, &error));
    API_OK(meshsync_tag_alias(space, "prod", "v7", NULL, &error));
    API_OK(meshsync_rollout_set(space, "prod", &plan, &error));
    return 0;
}

static int rollout_close(void **state)
{
    (void)state;
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
    return 0;
}

static void expect_begin(const char *tag, const char *state)
{
    API_OK(meshsync_rollout_begin(space, "prod", &info, &error));
    assert_string_equal(info.current, tag);
    assert_string_equal(meshsync_rollout_state_name(info.state), state);
}

static int32_t cancel_at_reason(void *user, const meshsync_rollout_device *device)
{
    (void)user;
    return strcmp(device->why, "caf?") == 0;
}

static void expect_refusal(const char *alias, const char *of)
{
    assert_int_equal(meshsync_tag_alias(space, alias, of, NULL, &error), MESHSYNC_E_REFUSED);
    assert_non_null(strstr(error.message, "slow"));
    error = (meshsync_error){.status = MESHSYNC_OK};
    API_OK(meshsync_tag_alias_anyway(space, alias, of, NULL, &error));
}

static void test_trials(void **state)
{
    (void)state;
    expect_begin("v8", "active");
    API_OK(
        meshsync_rollout_report(space, "prod", MESHSYNC_TRIAL_HEALTHY, "caf\xe9", &info, &error));
    assert_int_equal(info.counts[MESHSYNC_TRIAL_HEALTHY], 1);
    API_FAILS(MESHSYNC_E_CANCELLED,
              meshsync_rollout_status(space, "prod", cancel_at_reason, NULL, &info, &error));
    expect_begin("v8", "active");
    expect_begin("v7", "rolled back");
    API_FAILS(MESHSYNC_E_STATE, meshsync_rollout_set(space, "prod", &plan, &error));
    API_OK(meshsync_rollout_abort(space, "prod", &error));
    expect_begin("v7", "aborted");
}

static void *work(void *status)
{
    meshsync_rollout_info own = {.size = sizeof own};
    meshsync_status *result = status;
    *result = meshsync_rollout_begin(space, "prod", &own, NULL);
    if (*result == MESHSYNC_OK) {
        *result = meshsync_rollout_report(space, "prod", MESHSYNC_TRIAL_HEALTHY, NULL, &own, NULL);
    }
    return NULL;
}

static void test_threads_share_a_trial(void **state)
{
    meshsync_rollout_warning warning = {.size = sizeof warning};
    meshsync_status results[3];
    pthread_t threads[3];
    (void)state;
    expect_begin("v8", "active");
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(pthread_create(&threads[i], NULL, work, &results[i]), 0);
    }
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
        assert_int_equal(results[i], MESHSYNC_OK);
    }
    API_OK(meshsync_rollout_status(space, "prod", NULL, NULL, &info, &error));
    assert_int_equal(info.counts[MESHSYNC_TRIAL_STARTED], 1);
    API_OK(meshsync_rollout_report(space, "prod", MESHSYNC_TRIAL_FAILED, "slow", &info, &error));
    API_OK(meshsync_rollout_check(space, "v8", &warning, &error));
    assert_non_null(strstr(warning.text, "slow"));
    API_OK(meshsync_rollout_check(space, "prod", &warning, &error));
    assert_string_equal(warning.text, "");
}

static void test_promotions_log_the_failure(void **state)
{
    const meshsync_value malformed = meshsync_value_json("{\"versions\":[1,{},\"\"]}");
    (void)state;
    expect_begin("v8", "active");
    API_OK(meshsync_tag_alias(space, "edge", "v8", NULL, &error));
    API_OK(meshsync_rollout_report(space, "prod", MESHSYNC_TRIAL_FAILED, "slow", &info, &error));
    API_OK(meshsync_tag_create(space, "unchanged", NULL, NULL, NULL, &error));
    api_put(space, "model", "fixed");
    API_OK(meshsync_tag_create(space, "v9", NULL, NULL, NULL, &error));
    API_OK(meshsync_tag_alias(space, "edge", "v7", NULL, &error));
    API_OK(meshsync_tag_alias(space, "edge", "v9", NULL, &error));
    assert_int_equal(warnings, 0);
    expect_refusal("edge", "unchanged");
    API_OK(meshsync_tag_create(space, "copy", "v8", NULL, NULL, &error));
    /* Only the report is left, as after a failure on a device of release 0.3. */
    API_OK(meshsync_put_field(space, MSY_ROLLOUTS, meshsync_bytes_of("prod"),
                              meshsync_bytes_of("failures"), &malformed, NULL, &error));
    expect_refusal("edge", "v8");
    API_OK(meshsync_rollout_abort(space, "prod", &error));
    API_OK(meshsync_rollout_set(space, "prod", &plan, &error));
    expect_refusal("prod", "edge");
    assert_int_equal(warnings, 2);
    assert_int_equal(warnings_with_reason, 2);
}

static void test_malformed_records(void **state)
{
    const meshsync_value values[] = {meshsync_value_int(1), meshsync_value_string(""),
                                     meshsync_value_string("{"), meshsync_value_json("[]"),
                                     meshsync_value_json("{\"format\":1,\"state\":\"failed\"}")};
    const meshsync_bytes key = meshsync_bytes_of("prod");
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    char field[2 * sizeof id + 1];
    (void)state;
    API_OK(meshsync_node_id(node, id));
    meshsync_hex_format(id, sizeof id, field);
    for (size_t i = 0; i < sizeof values / sizeof *values; i++) {
        API_OK(meshsync_put_field(space, MSY_ROLLOUTS, key, meshsync_bytes_of("plan"), &values[i],
                                  NULL, &error));
        expect_begin("v7", "invalid");
        API_OK(meshsync_rollout_set(space, "prod", &plan, &error));
        API_OK(meshsync_put_field(space, MSY_ROLLOUTS, key, meshsync_bytes_of(field), &values[i],
                                  NULL, &error));
        expect_begin("v8", "active");
    }
}

static void test_bad_arguments(void **state)
{
    meshsync_rollout_plan bad[] = {plan, plan, plan, plan, plan};
    (void)state;
    bad[0].size = 0;
    bad[1].tag = NULL;
    bad[2].devices = NULL;
    bad[3].percent = -1;
    bad[4].max_failures = UINT64_MAX;
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        API_FAILS(MESHSYNC_E_INVALID, meshsync_rollout_set(space, "prod", &bad[i], &error));
    }
    API_FAILS(MESHSYNC_E_INVALID, meshsync_rollout_abort(NULL, "prod", &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_rollout_begin(space, "", &info, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_rollout_begin(space, "prod", NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID,
              meshsync_rollout_report(space, "prod", MESHSYNC_TRIAL_STARTED, NULL, &info, &error));
    expect_begin("v8", "active");
}

/* These samples of format 1 must stay readable. */
static void test_kept_records(void **state)
{
    const meshsync_value kept_plan = meshsync_value_json(
        "{\"format\":1,\"id\":\"000102030405060708090a0b0c0d0e0f\",\"tag\":\"v8\","
        "\"tag_hlc\":\"019f000000020000\",\"alias_hlc\":\"019f000000010000\",\"share\":1000,"
        "\"devices\":[],\"max_failures\":2,\"aborted\":false}");
    const meshsync_value kept_report = meshsync_value_json(
        "{\"format\":1,\"plan\":\"000102030405060708090a0b0c0d0e0f\",\"state\":\"failed\","
        "\"why\":\"low accuracy\"}");
    struct msy_plan read;
    struct msy_report report;
    (void)state;
    assert_int_equal(msy_plan_read(&kept_plan, &read), MESHSYNC_OK);
    assert_int_equal(msy_report_read(&kept_report, &report), MESHSYNC_OK);
    assert_true(read.share == 1000 && read.max_failures == 2 &&
                read.alias_hlc == UINT64_C(0x019f000000010000));
    assert_memory_equal(read.id, report.plan, sizeof read.id);
    assert_int_equal(report.state, MESHSYNC_TRIAL_FAILED);
    msy_plan_fini(&read);
}

/* Writes the record of a device's report on the topic "t", as format.md specifies it. */
static void write_report_record(const uint8_t *device, const char *array)
{
    uint8_t name[2 + MESHSYNC_NODE_ID_BYTES] = {0xff, [1 + MESHSYNC_NODE_ID_BYTES] = 't'};
    memcpy(name + 1, device, MESHSYNC_NODE_ID_BYTES);
    const meshsync_bytes parts[] = {meshsync_bytes_of("name"), {name, sizeof name}};
    API_OK(msy_admin_record(msy_handle_object(space, MSY_HANDLE_SPACE), parts, 2, MESHSYNC_IF_ANY,
                            meshsync_bytes_of(array), &error));
}

static void test_reports_of_readers(void **state)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    char text[MESHSYNC_REPORT_BYTES_MAX];
    (void)state;
    API_OK(meshsync_node_id(node, id));
    write_report_record(id, "\x92\x01\xa2ok");
    write_report_record(id, "\x91\x01"); /* A record that does not count hides no report. */
    API_OK(meshsync_report_at(space, id, "t", 0, text, &error));
    assert_string_equal(text, "ok");
    id[0] ^= 1;
    write_report_record(id, "\x92\x01\xa2ok");
    API_FAILS(MESHSYNC_E_END, meshsync_report_at(space, id, "t", 0, text, &error));

    struct msy_rollout rollout = {.space = space, .alias = "prod", .error = &error};
    struct msy_report report = {.state = MESHSYNC_TRIAL_FAILED, .why = "slow"};
    API_OK(msy_rollout_open(&rollout));
    memcpy(report.plan, rollout.plan.id, sizeof report.plan);
    API_OK(msy_rollout_store_as_reader(&rollout, msy_report_write(&report)));
    msy_rollout_close(&rollout);
    expect_begin("v7", "rolled back");
    expect_refusal("prod", "v8");

    const meshsync_bytes key = meshsync_bytes_of("prod");
    const meshsync_erasure erasure = {.size = sizeof erasure,
                                      .collection = "meshsync.rollouts",
                                      .paths = &(meshsync_path){&key, 1},
                                      .paths_count = 1};
    id[0] ^= 1;
    API_OK(meshsync_report_set(space, "meshsync.rollouts/prod2", "kept", &error));
    API_OK(meshsync_report_at(space, id, "meshsync.rollouts/prod", 0, text, &error));
    API_OK(meshsync_erase(space, &erasure, NULL, &error));
    API_FAILS(MESHSYNC_E_END,
              meshsync_report_at(space, id, "meshsync.rollouts/prod", 0, text, &error));
    API_OK(meshsync_report_at(space, id, "meshsync.rollouts/prod2", 0, text, &error));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_threads_share_a_trial, rollout_open, rollout_close),
        cmocka_unit_test_setup_teardown(test_promotions_log_the_failure, rollout_open,
                                        rollout_close),
        cmocka_unit_test_setup_teardown(test_trials, rollout_open, rollout_close),
        cmocka_unit_test_setup_teardown(test_malformed_records, rollout_open, rollout_close),
        cmocka_unit_test_setup_teardown(test_bad_arguments, rollout_open, rollout_close),
        cmocka_unit_test_setup_teardown(test_reports_of_readers, rollout_open, rollout_close),
        cmocka_unit_test(test_kept_records)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
