/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests metered links through the public API. No data arrives until the node starts a sync round,
 * each round respects its byte limit, and the next round continues from there.
 */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <string.h>

enum { VALUES = 12, VALUE_BYTES = 8000, BUDGET = 40000, LATE_MAX = 5 };

static meshsync_node *nodes[2];
static meshsync_space *spaces[2];
static char folders[2][API_PATH_BYTES_MAX];

/* Values that no compression makes smaller. */
static void put_much(void)
{
    static uint8_t bytes[VALUE_BYTES];
    const meshsync_value value = {.type = MESHSYNC_VALUE_BYTES, .bytes = {bytes, sizeof bytes}};
    meshsync_error error = {0};
    uint64_t x = 1;
    for (int i = 0; i < VALUES; i++) {
        char key[16];
        for (size_t k = 0; k < sizeof bytes; k++) {
            x = x * 6364136223846793005u + 1442695040888963407u;
            bytes[k] = (uint8_t)(x >> 56);
        }
        (void)snprintf(key, sizeof key, "k%d", i);
        API_OK(meshsync_put(spaces[0], "r", meshsync_bytes_of(key), &value, NULL, &error));
    }
}

static uint64_t changes(int node)
{
    meshsync_space_info info = {.size = sizeof info};
    meshsync_error error = {0};
    API_OK(meshsync_space_get_info(spaces[node], &info, &error));
    return info.changes;
}

static void nothing_comes_unless_asked_for(void **state)
{
    meshsync_error error = {0};
    meshsync_sync_report report = {.size = sizeof report};
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    (void)state;
    for (int i = 0; i < 2; i++) {
        api_folder(folders[i]);
        nodes[i] = api_open(folders[i]);
    }
    API_FAILS(MESHSYNC_E_INVALID, meshsync_node_meter(nodes[1], (meshsync_metered)3, &error));
    API_OK(meshsync_node_meter(nodes[1], MESHSYNC_METERED_NOTES, &error));
    API_FAILS(MESHSYNC_E_STATE, meshsync_node_sync(nodes[1], 0, 1000, NULL, &error));
    for (int i = 0; i < 2; i++) {
        API_OK(meshsync_node_start(nodes[i], &error));
    }
    API_FAILS(MESHSYNC_E_STATE, meshsync_node_sync(nodes[0], 0, 1000, NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_node_sync(nodes[1], UINT64_MAX, 1, NULL, &error));
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_node_sync(nodes[1], BUDGET, 50, &report, &error));
    spaces[0] = api_space(nodes[0]);
    put_much();
    API_OK(meshsync_node_listen(nodes[0], "127.0.0.1:0", address, &error));
    API_OK(meshsync_space_invite(spaces[0], 0, ticket, &error));
    API_OK(meshsync_space_join(nodes[1], ticket, NULL, &spaces[1], &error));
    uint64_t came = 0;
    int rounds = 0;
    do {
        API_OK(meshsync_node_sync(nodes[1], BUDGET, API_WAIT_MS, &report, &error));
        assert_int_equal(report.peers, 1);
        assert_true(report.in_bytes < BUDGET + VALUE_BYTES + 1000);
        came += report.in_bytes;
        rounds += 1;
        assert_true(rounds <= 10);
    } while (report.more != 0);
    assert_in_range(rounds, 3, 5);
    assert_true(came < VALUES * (VALUE_BYTES + 1000) + 5000); /* Nothing twice. */
    assert_int_equal(changes(0), changes(1));
    /* And so it stays, until its links cost nothing. Of the budget there is something left until
     * the peer hears that the round is over: what is put before that may come. */
    meshsync_token token;
    meshsync_status status = MESHSYNC_OK;
    for (int i = 0; i < LATE_MAX && status == MESHSYNC_OK; i++) {
        api_put(spaces[0], "later", "v");
        API_OK(meshsync_space_version(spaces[0], &token, &error));
        status = meshsync_wait(spaces[1], &token, 0, 300, &error);
    }
    API_FAILS(MESHSYNC_E_TIMEOUT, status);
    API_OK(meshsync_node_meter(nodes[1], MESHSYNC_METERED_NOT, &error));
    API_OK(meshsync_wait(spaces[1], &token, 0, API_WAIT_MS, &error));
    for (int i = 0; i < 2; i++) {
        API_OK(meshsync_node_close(nodes[i]));
        api_remove(folders[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(nothing_comes_unless_asked_for)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
