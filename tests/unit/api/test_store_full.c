/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests a node whose store is full. It must back off from fetching, keep serving reads, deletes and
 * its peers, and catch up when reopened with a higher limit. Expiring values must free space, as
 * must deletes and compaction that an administrator has to acknowledge.
 */
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "unit/api/api_kit.h"

enum { VALUES = 40, VALUE_BYTES = 64 << 10, LOOK_MS = 4000, FAILURES_MAX = 8 };

static atomic_int failures;

/* At 0, 0.2, 0.6, 1.4 and 3 seconds after the first. */
static void count_failures(void *user, int32_t level, const char *component, const char *message)
{
    (void)user;
    (void)level;
    if (strcmp(component, "writer") == 0 && strstr(message, "failed, restarting") != NULL) {
        atomic_fetch_add(&failures, 1);
    }
}

enum { ENDED_WAIT_MS = 120000 };

static void pause_ms(long ms)
{
    const struct timespec pause = {ms / 1000, ms % 1000 * 1000000};
    (void)nanosleep(&pause, NULL);
}

static meshsync_node *open_with(const char *folder, uint64_t bytes_max)
{
    meshsync_options options = api_options(folder);
    meshsync_node *node = NULL;
    meshsync_error error = {0};
    options.store_bytes_max = bytes_max;
    options.log = count_failures;
    API_OK(meshsync_node_open(&options, &node, &error));
    API_OK(meshsync_node_start(node, &error));
    return node;
}

static void put_large(meshsync_space *space, int number)
{
    char key[16];
    meshsync_error error = {0};
    uint8_t *bytes = malloc(VALUE_BYTES);
    assert_non_null(bytes);
    memset(bytes, number, VALUE_BYTES);
    (void)snprintf(key, sizeof key, "large %d", number);
    meshsync_value value = {.type = MESHSYNC_VALUE_BYTES, .bytes = {bytes, VALUE_BYTES}};
    API_OK(meshsync_put(space, "r", meshsync_bytes_of(key), &value, NULL, &error));
    free(bytes);
}

static void a_full_node_is_patient(void **state)
{
    char folders[2][API_PATH_BYTES_MAX];
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    char text[64];
    meshsync_node *nodes[2];
    meshsync_space *spaces[2];
    meshsync_token token;
    meshsync_error error = {0};
    (void)state;
    api_folder(folders[0]);
    api_folder(folders[1]);
    nodes[0] = open_with(folders[0], 0);
    nodes[1] = open_with(folders[1], 1 << 20);
    spaces[0] = api_space(nodes[0]);
    api_put(spaces[0], "small", "first");
    API_OK(meshsync_node_listen(nodes[0], "127.0.0.1:0", NULL, &error));
    API_OK(meshsync_space_invite(spaces[0], 0, ticket, &error));
    API_OK(meshsync_space_join(nodes[1], ticket, NULL, &spaces[1], &error));
    API_OK(meshsync_space_version(spaces[0], &token, &error));
    API_OK(meshsync_wait(spaces[1], &token, 0, API_WAIT_MS, &error));

    for (int i = 0; i < VALUES; i++) {
        put_large(spaces[0], i);
    }
    for (int waited = 0; waited < API_WAIT_MS && atomic_load(&failures) == 0; waited += 10) {
        pause_ms(10);
    }
    assert_true(atomic_load(&failures) > 0);
    atomic_store(&failures, 0);
    pause_ms(LOOK_MS);
    assert_in_range(atomic_load(&failures), 0, FAILURES_MAX);
    api_get(spaces[1], "small", text);
    assert_string_equal(text, "first");

    /* With more room it gets all that it had to refuse. */
    assert_int_equal(meshsync_node_close(nodes[1]), MESHSYNC_OK);
    nodes[1] = open_with(folders[1], 0);
    API_OK(meshsync_space_find(nodes[1], "s", &spaces[1], &error));
    API_OK(meshsync_space_version(spaces[0], &token, &error));
    API_OK(meshsync_wait(spaces[1], &token, 0, API_WAIT_MS, &error));
    for (int i = 0; i < 2; i++) {
        assert_int_equal(meshsync_node_close(nodes[i]), MESHSYNC_OK);
        api_remove(folders[i]);
    }
}

struct outcomes {
    atomic_int removed, refused, others;
};

static void count_delete(void *user, meshsync_status status, const meshsync_token *token,
                         const meshsync_error *error)
{
    struct outcomes *outcomes = user;
    (void)token;
    (void)error;
    atomic_fetch_add(status == MESHSYNC_OK ? &outcomes->removed : &outcomes->others, 1);
}

static void count_put(void *user, meshsync_status status, const meshsync_token *token,
                      const meshsync_error *error)
{
    struct outcomes *outcomes = user;
    (void)token;
    bool told = status == MESHSYNC_E_STORE_FULL && strstr(error->message, "its size limit") != NULL;
    atomic_fetch_add(told ? &outcomes->refused : &outcomes->others, 1);
}

/* value NULL: deletes. */
static void commit_soon(meshsync_space *space, const char *key, const meshsync_value *value,
                        struct outcomes *outcomes)
{
    meshsync_txn *txn = NULL;
    meshsync_error error = {0};
    meshsync_bytes bytes = meshsync_bytes_of(key);
    const meshsync_path path = {&bytes, 1};
    API_OK(meshsync_txn_begin(space, &txn, &error));
    if (value == NULL) {
        API_OK(meshsync_txn_delete(txn, "r", &path, NULL, &error));
    } else {
        API_OK(meshsync_txn_put(txn, "r", &path, value, NULL, &error));
    }
    API_OK(meshsync_txn_commit_async(txn, NULL, value == NULL ? count_delete : count_put, outcomes,
                                     &error));
}

/* What waits together becomes one batch, which the store refuses as a whole. */
static void deletes_are_taken_beside_puts(void **state)
{
    enum { SMALL = 40 };
    char folder[API_PATH_BYTES_MAX];
    char key[16];
    struct outcomes outcomes = {0};
    static uint8_t bytes[VALUE_BYTES];
    const meshsync_value value = {.type = MESHSYNC_VALUE_BYTES, .bytes = {bytes, sizeof bytes}};
    meshsync_error error = {0};
    meshsync_status status = MESHSYNC_OK;
    (void)state;
    api_folder(folder);
    meshsync_node *node = open_with(folder, 1 << 20);
    meshsync_space *space = api_space(node);
    for (int i = 0; i < SMALL; i++) {
        (void)snprintf(key, sizeof key, "%d", i);
        api_put(space, key, "small");
    }
    for (int i = 0; i < VALUES && status == MESHSYNC_OK; i++) {
        (void)snprintf(key, sizeof key, "large %d", i);
        status = meshsync_put(space, "r", meshsync_bytes_of(key), &value, NULL, &error);
    }
    assert_int_equal(status, MESHSYNC_E_STORE_FULL);
    for (int i = 0; i < SMALL; i++) {
        (void)snprintf(key, sizeof key, "%d", i);
        commit_soon(space, "too much", &value, &outcomes);
        commit_soon(space, key, NULL, &outcomes);
    }
    for (int waited = 0; waited < API_WAIT_MS; waited += 10) {
        if (outcomes.removed + outcomes.refused + outcomes.others == 2 * SMALL) {
            break;
        }
        pause_ms(10);
    }
    assert_int_equal(outcomes.others, 0);
    assert_int_equal(outcomes.removed, SMALL);
    assert_int_equal(outcomes.refused, SMALL);
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
}

/* Puts so many new keys, all of which end at one moment. */
static meshsync_status put_ending(meshsync_space *space, uint32_t count, uint64_t due_ms)
{
    static const uint8_t bytes[100];
    static uint32_t next;
    const meshsync_value value = meshsync_value_bytes(bytes, sizeof bytes);
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(space, &txn, &error));
    API_OK(meshsync_txn_set_due(txn, due_ms, &error));
    for (uint32_t i = 0; i < count; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "%08x", (unsigned)(next++ * 2654435761u));
        const meshsync_bytes part = meshsync_bytes_of(key);
        API_OK(meshsync_txn_put(txn, "r", &(meshsync_path){&part, 1}, &value, NULL, &error));
    }
    return meshsync_txn_commit(txn, NULL, NULL, &error);
}

/* The deletes of all these values together have no room, and the program keeps trying to write. */
static void a_store_full_of_values_that_end_gets_room(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    meshsync_collection_info info = {.size = sizeof info, .entries = 1};
    meshsync_error error = {0};
    (void)state;
    api_folder(folder);
    meshsync_node *node = open_with(folder, 4 << 20);
    meshsync_space *space = api_space(node);
    const uint64_t due_ms = ((uint64_t)time(NULL) + 2) * 1000;
    for (uint32_t count = 250; count > 0; count /= 5) {
        while (put_ending(space, count, due_ms) == MESHSYNC_OK) {
        }
    }
    for (int waited = 0; info.entries > 0 && waited < ENDED_WAIT_MS; waited += 200) {
        API_OK(meshsync_space_compact(space, NULL, NULL, &error));
        assert_int_equal(put_ending(space, 20000, due_ms), MESHSYNC_E_STORE_FULL);
        pause_ms(200);
        API_OK(meshsync_collection_find(space, "r", &info, &error));
    }
    assert_int_equal(info.entries, 0);
    API_OK(meshsync_space_compact(space, NULL, NULL, &error));
    assert_int_equal(put_ending(space, 3000, 0), MESHSYNC_OK);
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
}

/* A hub, and a small node that has joined its space. */
struct pair {
    char folders[2][API_PATH_BYTES_MAX];
    meshsync_node *hub, *small;
    meshsync_space *there, *here;
};

static void pair_meet(struct pair *pair)
{
    meshsync_token token;
    meshsync_error error = {0};
    API_OK(meshsync_space_version(pair->there, &token, &error));
    API_OK(meshsync_wait(pair->here, &token, 0, API_WAIT_MS, &error));
}

static void pair_open(struct pair *pair, const meshsync_space_plan *plan, uint64_t bytes_per_s)
{
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    char key[MESHSYNC_RECOVERY_KEY_BYTES];
    meshsync_error error = {0};
    api_folder(pair->folders[0]);
    api_folder(pair->folders[1]);
    meshsync_options options = api_options(pair->folders[1]);
    options.store_bytes_max = 2 << 20;
    options.send_bytes_per_s = bytes_per_s;
    options.send_burst_bytes = bytes_per_s == 0 ? 0 : 4096;
    pair->hub = open_with(pair->folders[0], 0);
    API_OK(meshsync_node_open(&options, &pair->small, &error));
    API_OK(meshsync_node_start(pair->small, &error));
    API_OK(meshsync_space_create_with(pair->hub, "s", plan, key, &pair->there, &error));
    api_collections(pair->there);
    API_OK(meshsync_node_listen(pair->hub, "127.0.0.1:0", NULL, &error));
    API_OK(meshsync_space_invite(pair->there, 0, ticket, &error));
    API_OK(meshsync_space_join(pair->small, ticket, NULL, &pair->here, &error));
    pair_meet(pair);
}

static void pair_close(struct pair *pair)
{
    assert_int_equal(meshsync_node_close(pair->small), MESHSYNC_OK);
    assert_int_equal(meshsync_node_close(pair->hub), MESHSYNC_OK);
    api_remove(pair->folders[0]);
    api_remove(pair->folders[1]);
}

/* Bytes that cannot be packed. */
static meshsync_status put_noise(meshsync_space *space, int number)
{
    static uint8_t bytes[16 << 10];
    const meshsync_value value = meshsync_value_bytes(bytes, sizeof bytes);
    char key[16];
    uint64_t drawn = (uint64_t)number;
    for (size_t i = 0; i < sizeof bytes; i++) {
        drawn = drawn * 6364136223846793005u + 1;
        bytes[i] = (uint8_t)(drawn >> 56);
    }
    (void)snprintf(key, sizeof key, "%d", number);
    return meshsync_put(space, "r", meshsync_bytes_of(key), &value, NULL, NULL);
}

/* Returns how many values were taken. */
static int fill(meshsync_space *space)
{
    int count = 0;
    while (put_noise(space, count) == MESHSYNC_OK) {
        count += 1;
    }
    return count;
}

/* More than the little room that a full store can find when it comes to rest. */
static meshsync_status put_much(meshsync_space *space)
{
    static const uint8_t bytes[512 << 10];
    const meshsync_value value = meshsync_value_bytes(bytes, sizeof bytes);
    return meshsync_put(space, "r", meshsync_bytes_of("much"), &value, NULL, NULL);
}

static void fill_and_delete(meshsync_space *space)
{
    meshsync_error error = {0};
    char key[16];
    const int count = fill(space);
    for (int i = 0; i < count; i++) {
        (void)snprintf(key, sizeof key, "%d", i);
        API_OK(meshsync_delete(space, "r", meshsync_bytes_of(key), NULL, &error));
    }
    assert_int_equal(put_much(space), MESHSYNC_E_STORE_FULL);
}

/* Its program keeps trying to write, and its link is slow. The second time the hub has more than
 * the node can take. */
static void a_full_node_gives_what_it_has(void **state)
{
    meshsync_error error = {0};
    (void)state;
    for (int offered = 0; offered <= 4; offered += 4) {
        struct pair pair;
        meshsync_token token;
        meshsync_status status = MESHSYNC_E_TIMEOUT;
        pair_open(&pair, NULL, 1 << 20);
        (void)fill(pair.here);
        API_OK(meshsync_space_version(pair.here, &token, &error));
        for (int i = 0; i < offered; i++) {
            put_large(pair.there, i);
        }
        for (int waited = 0; status != MESHSYNC_OK && waited < 3 * API_WAIT_MS; waited += 20) {
            assert_int_equal(put_much(pair.here), MESHSYNC_E_STORE_FULL);
            status = meshsync_wait(pair.there, &token, 0, 20, &error);
        }
        API_OK(status);
        pair_close(&pair);
    }
}

static void a_sync_names_the_full_store(void **state)
{
    meshsync_error error = {0};
    meshsync_status status = MESHSYNC_OK;
    struct pair pair;
    (void)state;
    pair_open(&pair, NULL, 0);
    API_OK(meshsync_node_meter(pair.small, MESHSYNC_METERED_NOTES, &error));
    (void)fill(pair.here);
    for (int i = 0; i < 4; i++) {
        put_large(pair.there, i);
    }
    for (time_t end = time(NULL) + 120; status != MESHSYNC_E_UNREACHABLE;) {
        assert_true(time(NULL) < end);
        status = meshsync_node_sync(pair.small, 0, API_WAIT_MS, NULL, &error);
    }
    assert_non_null(strstr(error.message, "its size limit"));
    pair_close(&pair);
}

/* The administrator's answer has to get into the full store, and compacting waits for it. */
static void a_full_member_gets_room_by_compacting(void **state)
{
    const meshsync_space_plan plan = {.size = sizeof plan, .version = 2, .compactable = 1};
    meshsync_compact_report report = {.size = sizeof report};
    meshsync_error error = {0};
    struct pair pair;
    (void)state;
    pair_open(&pair, &plan, 0);
    fill_and_delete(pair.here);
    for (time_t end = time(NULL) + 60; put_much(pair.here) != MESHSYNC_OK;) {
        assert_true(time(NULL) < end);
        pause_ms(100);
        API_OK(meshsync_space_compact(pair.here, NULL, &report, &error));
    }
    assert_true(report.changes > 0);
    pair_close(&pair);
}

/* A lost administrator would hold the floor for ever. */
static void a_full_administrator_decides(void **state)
{
    const meshsync_space_plan plan = {.size = sizeof plan, .version = 2, .compactable = 1};
    char folder[API_PATH_BYTES_MAX];
    char key[MESHSYNC_RECOVERY_KEY_BYTES];
    uint8_t lost[MESHSYNC_NODE_ID_BYTES] = {1};
    const meshsync_grant grant = {
        .size = sizeof grant, .device = lost, .rights = MESHSYNC_ROLE_MEMBER, .level = 2};
    meshsync_space *space = NULL;
    meshsync_error error = {0};
    (void)state;
    api_folder(folder);
    meshsync_node *node = open_with(folder, 2 << 20);
    API_OK(meshsync_space_create_with(node, "s", &plan, key, &space, &error));
    api_collections(space);
    API_OK(meshsync_access_grant(space, &grant, &error));
    fill_and_delete(space);
    API_OK(meshsync_space_compact(space, NULL, NULL, &error));
    assert_int_equal(put_much(space), MESHSYNC_E_STORE_FULL);
    API_OK(meshsync_access_revoke(space, lost, MESHSYNC_REVOKE_DEVICE, &error));
    API_OK(meshsync_space_compact(space, NULL, NULL, &error));
    assert_int_equal(put_much(space), MESHSYNC_OK);
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_full_node_is_patient),
                                       cmocka_unit_test(a_full_node_gives_what_it_has),
                                       cmocka_unit_test(a_sync_names_the_full_store),
                                       cmocka_unit_test(a_full_member_gets_room_by_compacting),
                                       cmocka_unit_test(a_full_administrator_decides),
                                       cmocka_unit_test(deletes_are_taken_beside_puts),
                                       cmocka_unit_test(a_store_full_of_values_that_end_gets_room)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
