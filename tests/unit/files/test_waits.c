/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that each kind of wait and acknowledgement succeeds only once peers keep its files. */
#include "unit/files/sites.h"

enum { SHORT_MS = 30, MANY = 300 };

static meshsync_error error;
static meshsync_reference a, b;

static meshsync_txn *begin_put(const char *key, const meshsync_value *value)
{
    meshsync_txn *txn = NULL;
    meshsync_bytes parts[2];
    const meshsync_path path = api_path(parts, key, NULL);
    API_OK(meshsync_txn_begin(sites[0].space, &txn, &error));
    API_OK(meshsync_txn_put(txn, "r", &path, value, NULL, &error));
    return txn;
}

static meshsync_status put_acked(const char *key, const meshsync_value *value, uint64_t timeout_ms,
                                 meshsync_token *token)
{
    const meshsync_commit_options ack = {.size = sizeof ack, .ack = 1, .timeout_ms = timeout_ms};
    return meshsync_txn_commit(begin_put(key, value), &ack, token, &error);
}

static void put_queued(const char *key, const meshsync_value *value, uint64_t timeout_ms,
                       meshsync_queue *queue)
{
    const meshsync_commit_options ack = {.size = sizeof ack, .ack = 1, .timeout_ms = timeout_ms};
    API_OK(meshsync_txn_commit_queued(begin_put(key, value), &ack, queue, 0, &error));
}

static meshsync_status next_result(meshsync_queue *queue)
{
    meshsync_event event = {.size = sizeof event};
    while (event.type != MESHSYNC_EVENT_REACHED && event.type != MESHSYNC_EVENT_COMMITTED) {
        API_OK(meshsync_queue_next(queue, API_WAIT_MS, &event, &error));
    }
    return (meshsync_status)event.value.integer;
}

static void reopen_with_room(int site)
{
    site_close(site);
    sites[site].options.content_bytes_max = 64 * MIB;
    site_open(site);
    site_connect(site, 0);
}

static void no_wait_succeeds_while_the_peer_lacks_a_file(void **state)
{
    const meshsync_value plain = meshsync_value_string("v");
    const uint8_t *peer = sites[1].id;
    meshsync_queue *queue = NULL;
    meshsync_token token;
    (void)state;
    sites[1].options.content_bytes_max = MIB;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    meshsync_space *space = sites[0].space;
    API_OK(meshsync_queue_open(sites[0].node, NULL, NULL, &queue, &error));
    site_put_random(0, NULL, 1, 2 * MIB, &a);
    API_FAILS(MESHSYNC_E_TIMEOUT, put_acked("f", &a.value, 300, &token));
    API_OK(meshsync_wait_changes(space, &token, 1, NULL, API_WAIT_MS, &error));
    SAYS(MESHSYNC_E_TIMEOUT, "have the files", meshsync_wait(space, &token, 1, 0, &error));
    SAYS(MESHSYNC_E_TIMEOUT, "have the files", meshsync_wait_peer(space, NULL, peer, 0, &error));
    SAYS(MESHSYNC_E_TIMEOUT, "have the files", meshsync_wait_commit(space, &token, 1, 0, &error));
    EVENTUALLY(meshsync_wait_agreed(space, &token, 1, 0, &error) == MESHSYNC_E_TIMEOUT &&
               strstr(error.message, "have the files") != NULL);
    API_OK(meshsync_wait_queued(space, &token, 1, SHORT_MS, queue, 0, &error));
    API_OK(meshsync_wait_peer_queued(space, &token, peer, 0, queue, 0, &error));
    put_queued("g", &a.value, 300, queue);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(next_result(queue), MESHSYNC_E_TIMEOUT);
    }
    API_OK(meshsync_wait_peer(space, &token, sites[0].id, 0, &error));

    /* A commit answers only for its own files. */
    API_OK(put_acked("plain", &plain, API_WAIT_MS, &token));
    API_OK(meshsync_wait_commit(space, &token, 1, 0, &error));
    site_put_random(0, NULL, 2, 5000, &b);
    API_OK(put_acked("fits", &b.value, API_WAIT_MS, &token));
    assert_true(site_has(1, &b));

    API_OK(meshsync_wait_queued(space, &token, 1, API_WAIT_MS, queue, 0, &error));
    put_queued("h", &a.value, API_WAIT_MS, queue);
    reopen_with_room(1);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(next_result(queue), MESHSYNC_OK);
        assert_true(site_has(1, &a));
    }
    site_close(1);
    API_OK(meshsync_wait(space, &token, 1, 0, &error));
}

static void a_replaced_file_is_confirmed_through_its_replacement(void **state)
{
    meshsync_token token;
    (void)state;
    sites[1].options.content_bytes_max = MIB;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    site_put_random(0, "f", 1, 2 * MIB, &a);
    API_OK(meshsync_space_version(sites[0].space, &token, &error));
    site_put_random(0, "f", 2, 2 * MIB, &b);
    API_OK(meshsync_wait_changes(sites[0].space, NULL, 1, NULL, API_WAIT_MS, &error));
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_wait_commit(sites[0].space, &token, 1, 300, &error));
    reopen_with_room(1);
    API_OK(meshsync_wait_commit(sites[0].space, &token, 1, API_WAIT_MS, &error));
    assert_true(site_has(1, &b));
}

static void a_peer_that_selects_files_counts_once_it_has_them(void **state)
{
    const meshsync_content_rule rule = {
        .size = sizeof rule, .want = MESHSYNC_WANT_ASK, .bytes_min = 3 * MIB};
    (void)state;
    sites[2].options.content_bytes_max = MIB;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    API_OK(meshsync_content_set_rules(sites[1].space, &rule, 1, &error));
    for (uint64_t i = 0; i < 3; i++) { /* Sooner than the peer would report on its own. */
        site_put_random(0, "wanted", i, 2 * MIB, &a);
        API_OK(meshsync_wait(sites[0].space, NULL, 1, API_WAIT_MS, &error));
        assert_true(site_has(1, &a));
    }
    site_join(2, 0, MESHSYNC_WANT_ALL);
    API_OK(meshsync_wait_changes(sites[0].space, NULL, 2, NULL, API_WAIT_MS, &error));
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_wait(sites[0].space, NULL, 2, 700, &error));

    /* A peer that declines a file is no copy of it. */
    site_put_random(0, NULL, 9, 3 * MIB, &b);
    site_close(2);
    API_FAILS(MESHSYNC_E_TIMEOUT, put_acked("declined", &b.value, 300, NULL));
    API_OK(meshsync_wait_changes(sites[0].space, NULL, 1, NULL, API_WAIT_MS, &error));
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_wait(sites[0].space, NULL, 1, 700, &error));
    API_OK(meshsync_content_set_rules(sites[1].space, NULL, 0, &error));
    API_OK(meshsync_wait(sites[0].space, NULL, 1, API_WAIT_MS, &error));
    assert_true(site_has(1, &b));
}

static void more_waits_than_run_at_once_all_end(void **state)
{
    meshsync_queue *queue = NULL;
    char key[16];
    (void)state;
    sites[1].options.content_bytes_max = MIB;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    API_OK(meshsync_queue_open(sites[0].node, NULL, NULL, &queue, &error));
    site_put_random(0, NULL, 1, 2 * MIB, &a);
    for (int i = 0; i < MANY; i++) {
        (void)snprintf(key, sizeof key, "%d", i);
        put_queued(key, &a.value, API_WAIT_MS, queue);
        API_OK(meshsync_wait_queued(sites[0].space, NULL, 1, API_WAIT_MS, queue, 0, &error));
    }
    reopen_with_room(1);
    for (int i = 0; i < 2 * MANY; i++) {
        assert_int_equal(next_result(queue), MESHSYNC_OK);
    }
}

static void a_program_can_exit_after_its_wait(void **state)
{
    (void)state;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    site_put_random(0, "f", 1, 8 * MIB, &a);
    API_OK(meshsync_wait(sites[0].space, NULL, 1, API_WAIT_MS, &error));
    assert_true(site_has(1, &a));
    site_put_random(0, "g", 2, 8 * MIB, &b);
    API_OK(meshsync_wait_peer(sites[0].space, NULL, sites[1].id, API_WAIT_MS, &error));
    site_close(0);
    assert_true(site_has(1, &b));
}

static void queries_do_not_count_as_progress(void **state)
{
    (void)state;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ASK);
    site_put_random(0, NULL, 1, 5000, &a);
    API_FAILS(MESHSYNC_E_TIMEOUT, put_acked("f", &a.value, MESHSYNC_WHILE_MOVING + 500, NULL));
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        SITE_TEST(no_wait_succeeds_while_the_peer_lacks_a_file),
        SITE_TEST(a_replaced_file_is_confirmed_through_its_replacement),
        SITE_TEST(a_peer_that_selects_files_counts_once_it_has_them),
        SITE_TEST(more_waits_than_run_at_once_all_end),
        SITE_TEST(a_program_can_exit_after_its_wait),
        SITE_TEST(queries_do_not_count_as_progress),
    };
    cmocka_set_test_filter(argc > 1 ? argv[1] : "*");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
