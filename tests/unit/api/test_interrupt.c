/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that the interrupt handler can cancel a long call at each of its polls without harm. */
#include "encrypted.h"
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <unistd.h>

enum { KEYS = 600, POLLS_MAX = 2000 };

static char folder[API_PATH_BYTES_MAX], file[API_PATH_BYTES_MAX + 8], copy[API_PATH_BYTES_MAX + 8];
static meshsync_node *node;
static meshsync_space *space;

static int32_t count_down(void *user)
{
    int *left = (int *)user;
    *left -= 1;
    return *left < 0;
}

/* Cancels the call at its first poll, then at its second, and so on, until it completes. */
static void cancel_everywhere(meshsync_status (*call)(void), const char *absent)
{
    meshsync_status status = MESHSYNC_E_CANCELLED;
    int polls = 0;
    for (; polls < POLLS_MAX && status == MESHSYNC_E_CANCELLED; polls++) {
        int left = polls;
        assert_true(absent == NULL || access(absent, F_OK) != 0);
        meshsync_set_interrupt(count_down, &left);
        status = call();
        meshsync_set_interrupt(NULL, NULL);
    }
    assert_int_equal(status, MESHSYNC_OK);
    assert_true(polls > 1);
}

static void write_all(const char *value)
{
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(space, &txn, &error));
    for (int i = 0; i < KEYS; i++) {
        char key[16];
        snprintf(key, sizeof key, "%d", i);
        api_put_in(txn, key, value);
    }
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
}

static meshsync_status check(void)
{
    meshsync_tag_report report = {.size = sizeof report};
    return meshsync_tag_check(space, "v1", &report, NULL);
}

static meshsync_status compact(void)
{
    return meshsync_space_compact(space, NULL, NULL, NULL);
}

static meshsync_status backup(void)
{
    return meshsync_node_backup(node, file, NULL);
}

static meshsync_status restore(void)
{
    return test_restore(file, copy, NULL);
}

static meshsync_status shrink(void)
{
    return test_shrink(copy, NULL, NULL);
}

static void test_cancelled_calls_leave_the_data_whole(void **state)
{
    meshsync_error error = {0};
    meshsync_verify_report report = {.size = sizeof report};
    (void)state;
    api_folder(folder);
    snprintf(file, sizeof file, "%s.backup", folder);
    snprintf(copy, sizeof copy, "%s.copy", folder);
    node = api_open(folder);
    space = api_space(node);
    write_all("first");
    write_all("second");
    API_OK(meshsync_tag_create(space, "v1", NULL, NULL, NULL, &error));
    write_all("third");
    cancel_everywhere(check, NULL);
    cancel_everywhere(compact, NULL);
    cancel_everywhere(backup, file);
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    cancel_everywhere(restore, copy);
    cancel_everywhere(shrink, NULL);
    node = api_open(copy);
    assert_int_equal(meshsync_space_at(node, 0, &space), MESHSYNC_OK);
    API_OK(meshsync_space_verify(space, &report, &error));
    assert_int_equal(check(), MESHSYNC_OK);
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(copy);
    api_remove(folder);
    assert_int_equal(unlink(file), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_cancelled_calls_leave_the_data_whole),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
