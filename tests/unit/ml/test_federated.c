/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that sums stay exact and budgets are kept when processes are killed before or after any
 * rename or commit, and that bad arguments and malformed records are refused. */
#include "unit/api/api_kit.h"

#include <math.h>
#include <signal.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "ml/federated/task.h"
#include "unit/api/vault_kit.h"

enum { SITES = 3, SIZE = 2 };
static char root[API_PATH_BYTES_MAX], folders[SITES][API_PATH_BYTES_MAX];
static char id[MESHSYNC_TASK_ID_TEXT_BYTES];
static meshsync_node *nodes[SITES];
static meshsync_space *spaces[SITES];
static meshsync_task *tasks[SITES];
static meshsync_error error;
static struct vault_secrets secrets = {.existing = VAULT_FIRST, .next = VAULT_FIRST};
static const char *budget;
static uint32_t round_now;
static _Thread_local int points_left; /* The process is killed when this reaches 0. */

static void kill_point(void)
{
    if (points_left > 0 && --points_left == 0) {
        (void)raise(SIGKILL);
    }
}

__typeof__(renameat) __real_renameat, __wrap_renameat;
__typeof__(meshsync_txn_commit) __real_meshsync_txn_commit, __wrap_meshsync_txn_commit;

int __wrap_renameat(int from_fd, const char *from, int to_fd, const char *to)
{
    kill_point();
    const int result = __real_renameat(from_fd, from, to_fd, to);
    kill_point();
    return result;
}

meshsync_status __wrap_meshsync_txn_commit(meshsync_txn *txn,
                                           const meshsync_commit_options *options,
                                           meshsync_token *token, meshsync_error *why)
{
    kill_point();
    const meshsync_status status = __real_meshsync_txn_commit(txn, options, token, why);
    kill_point();
    return status;
}

static void site_open(int site)
{
    const meshsync_options options = vault_options(folders[site], &secrets);
    API_OK(meshsync_node_open(&options, &nodes[site], &error));
    if (id[0] != '\0') {
        API_OK(meshsync_space_find(nodes[site], "lab", &spaces[site], &error));
        API_OK(meshsync_task_open(spaces[site], id, budget, &tasks[site], &error));
    }
}

static void sites_close(void)
{
    for (int site = 0; site < SITES; site++) {
        meshsync_task_close(tasks[site]);
        assert_int_equal(meshsync_node_close(nodes[site]), MESHSYNC_OK);
        tasks[site] = NULL;
        nodes[site] = NULL;
    }
}

static void carry(int from, int to)
{
    char file[API_PATH_BYTES_MAX];
    api_join(file, root, "bundle");
    API_OK(meshsync_bundle_create(spaces[from], file, NULL, NULL, &error));
    API_OK(meshsync_bundle_apply(nodes[to], file, NULL, &error));
    assert_int_equal(unlink(file), 0);
}

static void exchange(void)
{
    for (int i = 0; i < 2 * SITES - 2; i++) {
        carry(i % SITES, (i + 1) % SITES);
    }
}

static void begin(const char *settings, const char *budget_name)
{
    char text[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    id[0] = '\0';
    budget = budget_name;
    round_now = 1;
    api_folder(root);
    for (int site = 0; site < SITES; site++) {
        const char name[] = {(char)('a' + site), '\0'};
        api_join(folders[site], root, name);
        site_open(site);
        if (site == 0) {
            API_OK(meshsync_space_create(nodes[0], "lab", &spaces[0], &error));
            API_OK(meshsync_space_invite(spaces[0], 0, text, &error));
        } else {
            API_OK(meshsync_space_join(nodes[site], text, NULL, &spaces[site], &error));
            carry(0, site);
        }
        API_OK(meshsync_access_set_name(spaces[site], name, &error));
        API_OK(meshsync_budget_set(nodes[site], "people", 3, 1e-6, NULL, &error));
    }
    exchange();
    (void)snprintf(text, sizeof text,
                   "{\"name\":\"t\",\"size\":2,\"clip\":1024,\"minimum\":2,\"wait\":0,"
                   "\"contributors\":[\"a\",\"b\",\"c\"],\"aggregators\":[\"a\",\"b\"],%s}",
                   settings);
    API_OK(meshsync_task_create(spaces[0], text, id, &error));
    exchange();
    for (int site = 0; site < SITES; site++) {
        API_OK(meshsync_task_open(spaces[site], id, budget, &tasks[site], &error));
    }
}

static int end(void **state)
{
    (void)state;
    sites_close();
    api_remove(root);
    return 0;
}

static meshsync_status aggregate(int site)
{
    int32_t finished = 0;
    return meshsync_task_aggregate(tasks[site], &finished, &error);
}

static meshsync_status submit(int site)
{
    const double row[SIZE] = {1 << site, -(double)round_now};
    API_OK(meshsync_task_add(tasks[site], row, SIZE, 1, &error));
    return meshsync_task_submit(tasks[site], round_now, NULL, &error);
}

static meshsync_status convert(int site)
{
    const meshsync_options options = vault_options(folders[site], &secrets);
    sites_close();
    return meshsync_encrypt(&options, &error);
}

/* Runs an action in another process, and returns true if that was killed at the given point. */
static bool killed(meshsync_status (*action)(int), int site, int point)
{
    int status = 0;
    sites_close();
    const pid_t child = fork();
    if (child == 0) {
        site_open(site);
        points_left = point;
        const meshsync_status result = action(site);
        points_left = 0;
        sites_close();
        _exit(result == MESHSYNC_OK ? 0 : 1);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(status == 0 || (WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL));
    for (int i = 0; i < SITES; i++) {
        site_open(i);
    }
    return status != 0;
}

static void aggregate_both(void)
{
    for (int i = 0; i < 3; i++) {
        exchange();
        API_OK(aggregate(i % 2));
    }
    exchange();
}

/* Checks that the round has exactly the inputs of sites 1 and 2. */
static void check_sum(void)
{
    meshsync_task_outcome outcome = {.size = sizeof outcome};
    const double expected[SIZE] = {3, -(double)round_now};
    double mean[SIZE];
    API_OK(meshsync_task_result(tasks[0], round_now, mean, SIZE, &outcome, &error));
    assert_string_equal(outcome.reason, "");
    assert_true(outcome.inputs == 2 && outcome.included == 0);
    assert_memory_equal(mean, expected, sizeof mean);
}

/* Round n kills each step at its nth point. */
static void sums_are_exact_after_a_kill_at_every_step(void **state)
{
    (void)state;
    static const int actors[] = {1, 2, 0, 1, 0}; /* Key, input, list, share, and result with key. */
    begin("\"rounds\":20", NULL);
    API_OK(aggregate(0));
    for (bool any = true; any; round_now++) {
        any = false;
        for (int step = 0; step < 5; step++) {
            meshsync_status (*action)(int) = step == 1 ? submit : aggregate;
            carry(step > 0 ? actors[step - 1] : 0, actors[step]);
            any |= killed(action, actors[step], (int)round_now);
            const meshsync_status status = action(actors[step]);
            API_OK(step == 1 && status == MESHSYNC_E_EXISTS ? MESHSYNC_OK : status);
            API_OK(step == 0 ? submit(1) : MESHSYNC_OK);
        }
        check_sum();
    }
    assert_true(round_now > 10);
}

/* The number of rounds that site 2 has paid for. */
static int charges(void)
{
    meshsync_budget now = {.size = sizeof now};
    API_OK(meshsync_budget_get(nodes[2], "people", &now, &error));
    return (int)((msy_fed_allowance(now.spent, now.delta) + 1000000) /
                 msy_fed_cost(tasks[2]->definition.sigma));
}

static void no_input_is_published_before_it_is_paid_for(void **state)
{
    (void)state;
    meshsync_task_progress progress = {.size = sizeof progress};
    meshsync_budget entry = {.size = sizeof entry};
    begin("\"rounds\":3,\"epsilon\":3,\"delta\":1e-6", "people");
    aggregate_both();
    /* Points 3 and 4 surround the charge, and points 5 and 6 the commit. */
    for (int point = 1; point <= 6; point++) {
        assert_true(killed(submit, 2, point));
        API_OK(meshsync_task_status(tasks[2], &progress, &error));
        assert_int_equal(progress.submitted, point == 6);
        assert_int_equal(charges(), point > 3 ? point - 3 : 0);
    }
    API_OK(meshsync_budget_next(spaces[2], &entry, &error));
    assert_true(entry.spent > 2.999 && entry.spent <= 3);
    API_FAILS(MESHSYNC_E_END, meshsync_budget_next(spaces[2], &entry, &error));
    API_OK(submit(1));
    aggregate_both();
    aggregate_both();
    round_now = 2;
    API_FAILS(MESHSYNC_E_REFUSED, submit(2));
}

static void keys_and_budgets_survive_a_killed_conversion(void **state)
{
    (void)state;
    const double spent = 2;
    meshsync_budget now = {.size = sizeof now};
    begin("\"rounds\":1", NULL);
    aggregate_both();
    API_OK(submit(1));
    API_OK(submit(2));
    API_OK(meshsync_budget_set(nodes[1], "people", 3, 1e-6, &spent, &error));
    int point = 1;
    for (; killed(convert, 1, point); point++) {
        API_OK(meshsync_budget_get(nodes[1], "people", &now, &error));
        assert_true(fabs(now.spent - spent) < 1e-9);
    }
    assert_true(point > 6);
    aggregate_both();
    check_sum();
}

static void put_malformed(int site, enum msy_fed_step step)
{
    const uint64_t vector[SIZE + 1] = {0};
    const struct msy_fed_view view = {.task = tasks[site], .round = round_now, .error = &error};
    const struct msy_fed_draft draft = {
        .step = step, .index = (uint32_t)site, .body = meshsync_bytes_of("bad"), .vector = vector};
    API_OK(msy_fed_put(&view, &draft));
    exchange();
}

static void malformed_records_are_reported(void **state)
{
    (void)state;
    meshsync_task_progress progress = {.size = sizeof progress};
    meshsync_task_outcome outcome = {.size = sizeof outcome};
    double mean[SIZE];
    begin("\"rounds\":2", NULL);
    aggregate_both();
    put_malformed(1, MSY_FED_KEY);
    API_FAILS(MESHSYNC_E_PROTOCOL, submit(2));
    aggregate_both();
    put_malformed(0, MSY_FED_INPUT);
    API_OK(meshsync_task_status(tasks[2], &progress, &error));
    assert_string_equal(progress.summary,
                        "round 1: 0 of 3 inputs, 1 malformed, waiting for a, b, c");
    API_OK(submit(1));
    API_OK(submit(2));
    put_malformed(1, MSY_FED_SHARE);
    API_OK(aggregate(0));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_task_result(tasks[0], 1, mean, SIZE, &outcome, &error));
    assert_string_equal(outcome.reason, "b has a malformed share");
    round_now = 2;
    put_malformed(0, MSY_FED_RESULT);
    API_FAILS(MESHSYNC_E_PROTOCOL, meshsync_task_result(tasks[2], 2, mean, SIZE, &outcome, &error));
}

static void bad_arguments_change_nothing(void **state)
{
    (void)state;
    meshsync_task_outcome outcome = {.size = sizeof outcome};
    meshsync_task_receipt unsized = {0};
    meshsync_task *other = NULL;
    double rows[] = {5, 5, 5, (double)NAN};
    char listed[sizeof id] = "";
    begin("\"rounds\":1", NULL);
    API_OK(meshsync_task_next(spaces[2], listed, &error));
    assert_string_equal(listed, id);
    API_FAILS(MESHSYNC_E_END, meshsync_task_next(spaces[2], listed, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_task_create(spaces[2], "{}", listed, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_task_open(spaces[2], "abcd", NULL, &other, &error));
    API_FAILS(MESHSYNC_E_REFUSED, meshsync_task_open(spaces[2], id, "people", &other, &error));
    API_FAILS(MESHSYNC_E_REFUSED, aggregate(2));
    API_FAILS(MESHSYNC_E_BUSY, submit(2));
    aggregate_both();
    API_FAILS(MESHSYNC_E_INVALID, meshsync_task_submit(tasks[2], 1, NULL, &error));
    API_OK(meshsync_task_add(tasks[2], rows, 2, 1, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_task_submit(tasks[2], 1, &unsized, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_task_check_budget(NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_task_add(tasks[2], rows, 4, 1, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_task_add(tasks[2], rows, 3, 1, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_task_add(tasks[2], rows, 2, 0, &error));
    API_FAILS(MESHSYNC_E_LIMIT, meshsync_task_add(tasks[2], rows, 2, UINT64_MAX, &error));
    API_FAILS(MESHSYNC_E_BUSY, meshsync_task_result(tasks[2], 1, rows, 2, &outcome, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_task_result(tasks[2], 2, rows, 2, &outcome, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_task_result(tasks[2], 1, rows, 1, &outcome, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_budget_set(nodes[2], "x", rows[3], 0.1, NULL, &error));
    API_OK(submit(1));
    API_OK(submit(2));
    API_FAILS(MESHSYNC_E_EXISTS, submit(2));
    aggregate_both();
    API_FAILS(MESHSYNC_E_STATE, submit(0));
    check_sum();
}

static void values_are_matched_by_name(void **state)
{
    (void)state;
    static const char *const layouts[] = {"{\"fields\":[\"x\",\"y\"]}",
                                          "{\"fields\":[\"y\",\"x\"]}"};
    static const char *const bad[] = {
        "[]", "{\"fields\":[\"x\"]}", "{\"fields\":[\"x\",[\"x\",\"y\"]]}",
        "{\"fields\":[[\"x\",[-1,-2]]]}", "{\"fields\":[\"x\",\"y\"],\"more\":1}"};
    meshsync_task_outcome outcome = {.size = sizeof outcome};
    double row[SIZE] = {-1, 4};
    begin("\"rounds\":2", NULL);
    aggregate_both();
    API_OK(meshsync_task_set_layout(tasks[1], layouts[0], &error));
    API_OK(meshsync_task_set_layout(tasks[2], layouts[1], &error));
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        API_FAILS(MESHSYNC_E_INVALID, meshsync_task_set_layout(tasks[2], bad[i], &error));
    }
    API_OK(submit(1));
    API_OK(meshsync_task_add(tasks[2], row, SIZE, 1, &error));
    API_OK(meshsync_task_submit(tasks[2], 1, NULL, &error));
    assert_null(meshsync_task_warning(tasks[2]));
    aggregate_both();
    check_sum();
    assert_string_equal(meshsync_task_result_layout(tasks[0]), layouts[0]);
    API_OK(meshsync_task_set_layout(tasks[0], layouts[1], &error));
    API_OK(meshsync_task_result(tasks[0], 1, row, SIZE, &outcome, &error));
    assert_true((int)row[0] == -1 && (int)row[1] == 3);
    aggregate_both();
    row[1] = 1e6;
    API_OK(meshsync_task_add(tasks[2], row, SIZE, 1, &error));
    API_OK(meshsync_task_submit(tasks[2], 2, NULL, &error));
    assert_non_null(strstr(meshsync_task_warning(tasks[2]), "largest value at x"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(sums_are_exact_after_a_kill_at_every_step, end),
        cmocka_unit_test_teardown(no_input_is_published_before_it_is_paid_for, end),
        cmocka_unit_test_teardown(keys_and_budgets_survive_a_killed_conversion, end),
        cmocka_unit_test_teardown(malformed_records_are_reported, end),
        cmocka_unit_test_teardown(values_are_matched_by_name, end),
        cmocka_unit_test_teardown(bad_arguments_change_nothing, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
