/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that three nodes, each invited by the previous one, report the same access rights and the
 * same reasons.
 */
#include "unit/api/api_kit.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "encrypted.h"
#include "secure/crypto.h"

enum { NODES = 3 };

static struct {
    char folders[NODES][API_PATH_BYTES_MAX];
    meshsync_node *nodes[NODES];
    meshsync_space *spaces[NODES];
    uint8_t ids[NODES][MESHSYNC_NODE_ID_BYTES];
} world;

static int world_open(void **state)
{
    meshsync_error error = {0};
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    (void)state;
    for (int i = 0; i < NODES; i++) {
        api_folder(world.folders[i]);
        world.nodes[i] = api_open(world.folders[i]);
        assert_int_equal(meshsync_node_id(world.nodes[i], world.ids[i]), MESHSYNC_OK);
        API_OK(meshsync_node_start(world.nodes[i], &error));
        API_OK(meshsync_node_listen(world.nodes[i], "127.0.0.1:0", NULL, &error));
    }
    world.spaces[0] = api_space(world.nodes[0]);
    for (int i = 1; i < NODES; i++) {
        API_OK(meshsync_space_invite(world.spaces[i - 1], 0, ticket, &error));
        API_OK(meshsync_space_join(world.nodes[i], ticket, NULL, &world.spaces[i], &error));
        API_OK(meshsync_space_wait_synced(world.spaces[i], API_WAIT_MS, &error));
    }
    return 0;
}

static int world_close(void **state)
{
    (void)state;
    for (int i = 0; i < NODES; i++) {
        assert_int_equal(meshsync_node_close(world.nodes[i]), MESHSYNC_OK);
        api_remove(world.folders[i]);
    }
    return 0;
}

/* Until each node has what all have. */
static void settle(void)
{
    meshsync_error error = {0};
    meshsync_token token;
    for (int i = 0; i < NODES * NODES; i++) {
        API_OK(meshsync_space_version(world.spaces[i / NODES], &token, &error));
        API_OK(meshsync_wait(world.spaces[i % NODES], &token, 0, API_WAIT_MS, &error));
    }
}

static int device_number(const uint8_t *device)
{
    int i = 0;
    while (i < NODES && memcmp(world.ids[i], device, sizeof world.ids[i]) != 0) {
        i++;
    }
    return i;
}

static void test_the_same_list_everywhere(void **state)
{
    const uint64_t all = MESHSYNC_ACTION_READ | MESHSYNC_ACTION_WRITE | MESHSYNC_ACTION_DELETE |
                         MESHSYNC_ACTION_TAG | MESHSYNC_ACTION_INVITE;
    meshsync_error error = {0};
    (void)state;
    settle();
    for (int n = 0; n < NODES; n++) {
        meshsync_access access = {.size = sizeof access};
        uint8_t before[MESHSYNC_NODE_ID_BYTES] = {0};
        for (int i = 0; i < NODES; i++) {
            API_OK(meshsync_access_next(world.spaces[n], &access, &error));
            int device = device_number(access.device);
            assert_int_equal(device == 0, i == 0); /* The founder is the first. */
            assert_true(i < 2 || memcmp(before, access.device, sizeof before) < 0);
            memcpy(before, access.device, sizeof before);
            assert_int_equal(access.rights, all);
            assert_int_equal(access.allowed, 1);
            assert_true(access.joined_ms > 1600000000000);
            if (device == 0) {
                assert_int_equal(access.reason, MESHSYNC_ACCESS_FOUNDER);
                assert_int_equal(access.invited_ms, 0);
                assert_non_null(strstr(access.words, "may do everything in \"s\": it created"));
            } else {
                assert_int_equal(access.reason, MESHSYNC_ACCESS_INVITED);
                assert_int_equal(device_number(access.inviter), device - 1);
                assert_true(access.invited_ms <= access.joined_ms);
                assert_non_null(strstr(access.words, "it joined with a ticket of"));
            }
        }
        API_FAILS(MESHSYNC_E_END, meshsync_access_next(world.spaces[n], &access, &error));
    }
}

/* Every member may do every action everywhere, and a stranger none; the words say so. */
static void test_explaining(void **state)
{
    static const uint64_t actions[] = {MESHSYNC_ACTION_READ, MESHSYNC_ACTION_WRITE,
                                       MESHSYNC_ACTION_DELETE, MESHSYNC_ACTION_TAG,
                                       MESHSYNC_ACTION_INVITE};
    static const uint8_t stranger[MESHSYNC_NODE_ID_BYTES] = {1, 2, 3};
    meshsync_error error = {0};
    meshsync_bytes key = meshsync_bytes_of("k");
    const meshsync_path path = {&key, 1};
    (void)state;
    settle();
    for (int i = 0; i < 4 * (NODES + 1); i++) {
        int device = i / 4;
        meshsync_access access = {.size = sizeof access};
        const meshsync_access_question question = {.size = sizeof question,
                                                   .device = device < NODES ? world.ids[device]
                                                                            : stranger,
                                                   .collection = i % 2 == 0 ? NULL : "r",
                                                   .path = i % 2 == 0 ? NULL : &path,
                                                   .action = actions[i % 4]};
        API_OK(meshsync_access_explain(world.spaces[i % NODES], &question, &access, &error));
        assert_int_equal(access.allowed, device < NODES);
        assert_memory_equal(access.device, question.device, sizeof access.device);
        if (device == NODES) {
            assert_int_equal(access.reason, MESHSYNC_ACCESS_STRANGER);
            assert_int_equal(access.rights, 0);
            assert_non_null(strstr(access.words, "0102030000000000 may not "));
            assert_non_null(strstr(access.words, "it did not join"));
        }
    }
}

static void test_questions_without_sense(void **state)
{
    meshsync_error error = {0};
    meshsync_access access = {.size = sizeof access};
    meshsync_bytes key = meshsync_bytes_of("k");
    const meshsync_path path = {&key, 1};
    const meshsync_access_question good = {
        .size = sizeof good, .device = world.ids[0], .action = MESHSYNC_ACTION_READ};
    meshsync_access_question bad = good;
    (void)state;
    bad.device = NULL;
    API_FAILS(MESHSYNC_E_INVALID, meshsync_access_explain(world.spaces[0], &bad, &access, &error));
    bad = good;
    for (uint64_t action = 0; action < 70; action++) {
        bad.action = action;
        if (action != 1 && action != 2 && action != 4 && action != 8 && action != 16 &&
            action != 32) {
            API_FAILS(MESHSYNC_E_INVALID,
                      meshsync_access_explain(world.spaces[0], &bad, &access, &error));
        }
    }
    bad = good;
    bad.path = &path; /* Of no collection. */
    API_FAILS(MESHSYNC_E_INVALID, meshsync_access_explain(world.spaces[0], &bad, &access, &error));
    bad.collection = "";
    API_FAILS(MESHSYNC_E_INVALID, meshsync_access_explain(world.spaces[0], &bad, &access, &error));
    access.size = 0;
    API_FAILS(MESHSYNC_E_INVALID, meshsync_access_next(world.spaces[0], &access, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_access_explain(world.spaces[0], &good, &access, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_access_next(NULL, &access, &error));
}

/* Offline, a node that joined knows its own record, but not yet the invitation that it names. */
static void test_before_the_first_sync(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_space *space = NULL;
    meshsync_access access = {.size = sizeof access};
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder); /* Not started. */
    assert_int_equal(meshsync_node_id(node, id), MESHSYNC_OK);
    API_OK(meshsync_space_invite(world.spaces[0], 0, ticket, &error));
    API_OK(meshsync_space_join(node, ticket, NULL, &space, &error));
    API_OK(meshsync_access_next(space, &access, &error));
    assert_memory_equal(access.device, world.ids[0], sizeof access.device);
    assert_int_equal(access.joined_ms, 0); /* Its first change is not here. */
    API_OK(meshsync_access_next(space, &access, &error));
    assert_memory_equal(access.device, id, sizeof access.device);
    assert_int_equal(access.reason, MESHSYNC_ACCESS_UNINVITED);
    assert_int_equal(access.allowed, 0);
    assert_non_null(strstr(access.words, " may do nothing in \"s\": it joined with a ticket that"));
    API_FAILS(MESHSYNC_E_END, meshsync_access_next(space, &access, &error));
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_access_next(space, &access, &error));
    const meshsync_access_question question = {
        .size = sizeof question, .device = id, .action = MESHSYNC_ACTION_READ};
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_access_explain(space, &question, &access, &error));
    api_remove(folder);
}

static bool file_has(const char *folder, const char *name, const char *text)
{
    char path[API_PATH_BYTES_MAX];
    static char bytes[1 << 20];
    api_join(path, folder, name);
    FILE *file = fopen(path, "rb");
    assert_non_null(file);
    size_t len = fread(bytes, 1, sizeof bytes, file);
    (void)fclose(file);
    return memmem(bytes, len, text, strlen(text)) != NULL;
}

/* Whoever has the folder has what is in it, and the key of the device. */
static void test_a_thief_of_the_disk(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    char path[API_PATH_BYTES_MAX];
    uint8_t key[48];
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    uint8_t public[MSY_SIGN_PUBLIC_BYTES];
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    assert_int_equal(meshsync_node_id(node, id), MESHSYNC_OK);
    api_put(api_space(node), "k", "a value that is no secret here");
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    assert_int_equal(file_has(folder, "data.mdb", "a value that is no secret here"),
                     !test_encrypted());
    api_join(path, folder, "identity.key");
    FILE *file = fopen(path, "rb");
    assert_non_null(file);
    assert_int_equal(fread(key, 1, sizeof key, file), sizeof key);
    (void)fclose(file);
    msy_sign_public(public, key + 8);
    assert_int_equal(memcmp(public, id, sizeof id) == 0, !test_encrypted());
    api_remove(folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_same_list_everywhere),
        cmocka_unit_test(test_explaining),
        cmocka_unit_test(test_questions_without_sense),
        cmocka_unit_test(test_before_the_first_sync),
        cmocka_unit_test(test_a_thief_of_the_disk),
    };
    return cmocka_run_group_tests(tests, world_open, world_close);
}
