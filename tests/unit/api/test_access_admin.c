/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the access decisions of administrators in a version 2 space. All nodes must see each
 * decision, other devices must get an error message, and a version 1 space must reject the calls.
 */
#include "node/space_create_join_leave.h"
#include "unit/api/api_kit.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

enum { NODES = 4 };

/* The call fails so, and its words have these among them. */
#define SAYS(expected, words, call)                                                                \
    do {                                                                                           \
        assert_int_equal((call), (expected));                                                      \
        check_words(error.message, (words), __LINE__);                                             \
    } while (0)

static void check_words(const char *message, const char *words, int line)
{
    if (strstr(message, words) == NULL) {
        fail_msg("line %d: \"%s\" does not say \"%s\"", line, message, words);
    }
}

/* Node 0 founds the space, 1 and 2 join by tickets of 0, and 3 by one of 2. */
static struct {
    char folders[NODES][API_PATH_BYTES_MAX];
    meshsync_node *nodes[NODES];
    meshsync_space *spaces[NODES];
    uint8_t ids[NODES][MESHSYNC_NODE_ID_BYTES];
    char key[MESHSYNC_RECOVERY_KEY_BYTES];
} world;

/* Waits until node `to` has every change of node `from`. */
static void bring(int from, int to)
{
    meshsync_error error = {0};
    meshsync_token token;
    API_OK(meshsync_space_version(world.spaces[from], &token, &error));
    API_OK(meshsync_wait(world.spaces[to], &token, 0, API_WAIT_MS, &error));
}

static int world_open(void **state)
{
    static const int inviters[NODES] = {0, 0, 0, 2};
    const meshsync_space_plan plan = {.size = sizeof plan, .version = 2};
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
    API_OK(meshsync_space_create_with(world.nodes[0], "s", &plan, world.key, &world.spaces[0],
                                      &error));
    api_collections(world.spaces[0]);
    for (int i = 1; i < NODES; i++) {
        API_OK(meshsync_space_invite(world.spaces[inviters[i]], 0, ticket, &error));
        API_OK(meshsync_space_join(world.nodes[i], ticket, NULL, &world.spaces[i], &error));
        API_OK(meshsync_space_wait_synced(world.spaces[i], API_WAIT_MS, &error));
    }
    /* Node 3 has synced only with node 2, but the tests ask the founder about both. */
    for (int i = 1; i < NODES; i++) {
        bring(i, 0);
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

/* What a node says that a device may do. */
static uint64_t rights(int node, int device)
{
    meshsync_error error = {0};
    meshsync_access access = {.size = sizeof access};
    const meshsync_access_question question = {
        .size = sizeof question, .device = world.ids[device], .action = MESHSYNC_ACTION_READ};
    API_OK(meshsync_access_explain(world.spaces[node], &question, &access, &error));
    return access.rights;
}

static meshsync_status grant(int node, int device, uint64_t given, uint64_t level,
                             meshsync_error *error)
{
    const meshsync_grant wish = {
        .size = sizeof wish, .device = world.ids[device], .rights = given, .level = level};
    return meshsync_access_grant(world.spaces[node], &wish, error);
}

enum {
    ALL = MESHSYNC_ACTION_READ | MESHSYNC_ACTION_WRITE | MESHSYNC_ACTION_DELETE |
          MESHSYNC_ACTION_TAG | MESHSYNC_ACTION_INVITE
};

static void test_rights_are_given_and_taken(void **state)
{
    meshsync_error error = {0};
    (void)state;
    assert_int_equal(rights(0, 1), ALL);
    API_OK(grant(0, 1, MESHSYNC_ROLE_READER, 0, &error));
    bring(0, 2);
    assert_int_equal(rights(0, 1), MESHSYNC_ACTION_READ);
    assert_int_equal(rights(2, 1), MESHSYNC_ACTION_READ);
    API_OK(grant(0, 1, MESHSYNC_ROLE_MEMBER, 0, &error));
    assert_int_equal(rights(0, 1), ALL);
}

/* Members decide nothing, and administrators nothing about equals or those above. */
static void test_nobody_decides_about_equals(void **state)
{
    meshsync_error error = {0};
    (void)state;
    SAYS(MESHSYNC_E_REFUSED, "no administrator rights in \"s\"",
         grant(2, 1, MESHSYNC_ROLE_READER, 0, &error));
    API_OK(grant(0, 1, MESHSYNC_ROLE_MEMBER, 2, &error));
    API_OK(grant(0, 2, MESHSYNC_ROLE_MEMBER, 2, &error));
    bring(0, 1);
    SAYS(MESHSYNC_E_REFUSED, "is an administrator of level 2, like you: ",
         meshsync_access_revoke(world.spaces[1], world.ids[2], MESHSYNC_REVOKE_DEVICE, &error));

    API_FAILS(MESHSYNC_E_REFUSED, meshsync_access_revoke(world.spaces[1], world.ids[0],
                                                         MESHSYNC_REVOKE_DEVICE, &error));
    SAYS(MESHSYNC_E_REFUSED, "a device cannot change its own access",
         grant(1, 1, MESHSYNC_ROLE_READER, 0, &error));
    SAYS(MESHSYNC_E_REFUSED, "the levels 3 to 15 only",
         grant(1, 3, MESHSYNC_ROLE_MEMBER, 2, &error));
    API_OK(grant(1, 3, MESHSYNC_ROLE_MEMBER, 3, &error));
    bring(1, 0);
    API_OK(grant(0, 1, MESHSYNC_ROLE_MEMBER, 0, &error));
    API_OK(grant(0, 2, MESHSYNC_ROLE_MEMBER, 0, &error));
    API_OK(grant(0, 3, MESHSYNC_ROLE_MEMBER, 0, &error));
}

static int count_invited(int node, int device)
{
    meshsync_error error = {0};
    meshsync_access access = {.size = sizeof access};
    int count = 0;
    while (meshsync_access_invited(world.spaces[node], world.ids[device], &access, &error) ==
           MESHSYNC_OK) {
        count++;
    }
    assert_int_equal(error.status, MESHSYNC_E_END);
    return count;
}

/* Node 3 came in by a ticket of node 2. It stays, unless those that 2 let in are to go, too. */
static void test_those_that_a_removed_device_let_in(void **state)
{
    meshsync_error error = {0};
    (void)state;
    assert_int_equal(count_invited(0, 2), 1);
    assert_int_equal(count_invited(0, 3), 0);
    API_OK(meshsync_access_revoke(world.spaces[0], world.ids[2], MESHSYNC_REVOKE_DEVICE, &error));
    assert_int_equal(rights(0, 2), 0);
    assert_int_equal(rights(0, 3), ALL);
    /* A repetition only delivers, so the next test counts no removal for it. */
    API_OK(meshsync_access_revoke(world.spaces[0], world.ids[2], MESHSYNC_REVOKE_DEVICE, &error));
    API_OK(grant(0, 2, MESHSYNC_ROLE_MEMBER, 0, &error));
    assert_int_equal(rights(0, 2), ALL);
    API_OK(meshsync_access_revoke(world.spaces[0], world.ids[2], MESHSYNC_REVOKE_INVITED, &error));
    assert_int_equal(rights(0, 2), 0);
    assert_int_equal(rights(0, 3), 0);
    API_OK(grant(0, 2, MESHSYNC_ROLE_MEMBER, 0, &error));
    API_OK(grant(0, 3, MESHSYNC_ROLE_MEMBER, 0, &error));
}

static void test_the_decisions_are_on_record(void **state)
{
    meshsync_error error = {0};
    meshsync_decision decision = {.size = sizeof decision};
    uint8_t before[MESHSYNC_NODE_ID_BYTES] = {0};
    uint64_t place = 0;
    int removals = 0;
    int count = 0;
    (void)state;
    while (meshsync_decision_next(world.spaces[0], &decision, &error) == MESHSYNC_OK) {
        int order = memcmp(before, decision.device, sizeof before);
        assert_true(order < 0 || (order == 0 && decision.place < place));
        assert_true(decision.decided_ms > 1600000000000);
        assert_memory_equal(decision.author, decision.level == 3 ? world.ids[1] : world.ids[0],
                            sizeof before);
        memcpy(before, decision.device, sizeof before);
        place = decision.place;
        removals += decision.rights == 0 ? 1 : 0;
        count++;
    }
    assert_int_equal(error.status, MESHSYNC_E_END);
    assert_int_equal(removals, 3);
    assert_true(count > 10);
}

static void test_a_new_device_takes_the_place_of_an_old_one(void **state)
{
    meshsync_error error = {0};
    (void)state;
    API_OK(grant(0, 1, MESHSYNC_ROLE_WRITER, 0, &error));
    API_OK(meshsync_access_revoke(world.spaces[0], world.ids[3], MESHSYNC_REVOKE_DEVICE, &error));
    API_OK(meshsync_access_replace(world.spaces[0], world.ids[1], world.ids[3], &error));
    assert_int_equal(rights(0, 1), 0);
    assert_int_equal(rights(0, 3), MESHSYNC_ROLE_WRITER);
    API_OK(meshsync_access_replace(world.spaces[0], world.ids[1], world.ids[3], &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND,
              meshsync_access_replace(world.spaces[0], world.ids[1], world.ids[2], &error));
    API_FAILS(MESHSYNC_E_INVALID,
              meshsync_access_replace(world.spaces[0], world.ids[3], world.ids[3], &error));
    API_OK(grant(0, 1, MESHSYNC_ROLE_MEMBER, 0, &error));
    API_OK(grant(0, 3, MESHSYNC_ROLE_MEMBER, 0, &error));
}

static void test_tickets_that_are_on_record(void **state)
{
    const meshsync_invite wish = {.size = sizeof wish, .uses = 3, .rights = MESHSYNC_ROLE_READER};
    const meshsync_invite mine = {.size = sizeof mine, .own = 1};
    meshsync_error error = {0};
    meshsync_invite invite = {.size = sizeof invite};
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    uint8_t id[MESHSYNC_NODE_ID_BYTES] = {0};
    int found = 0, closed = 0;
    (void)state;
    API_OK(meshsync_invite_create(world.spaces[0], &wish, ticket, &error));
    assert_memory_equal(ticket, "mst2", 4);
    API_OK(meshsync_invite_create(world.spaces[0], &mine, ticket, &error));
    while (meshsync_invite_next(world.spaces[0], &invite, &error) == MESHSYNC_OK) {
        /* Earlier tests have revoked the three devices that used the other tickets. */
        closed += invite.open == 0 ? 1 : 0;
        assert_true(invite.open == 1 || invite.uses == 0);
        if (invite.uses == 3) {
            assert_int_equal(invite.rights, MESHSYNC_ROLE_READER);
            memcpy(id, invite.id, sizeof id);
            found += 1;
        } else if (invite.own == 1) {
            assert_int_equal(invite.uses, 1);
            /* The two times come from separate readings of the clock. */
            assert_in_range(invite.expires_ms / 1000 - invite.made_ms / 1000, 590, 600);
            found += 10;
        } else {
            found += 100;
            assert_int_equal(invite.uses, 0);
            assert_int_equal(invite.used, 1);
        }
    }
    assert_int_equal(error.status, MESHSYNC_E_END);
    assert_int_equal(found, 311);
    assert_int_equal(closed, 3);
    bring(0, 2);
    API_FAILS(MESHSYNC_E_REFUSED, meshsync_invite_withdraw(world.spaces[2], id, &error));
    API_OK(meshsync_invite_withdraw(world.spaces[0], id, &error));
    memset(invite.id, 0, sizeof invite.id);
    while (meshsync_invite_next(world.spaces[0], &invite, &error) == MESHSYNC_OK) {
        assert_true(invite.uses == 0 || invite.open == (invite.uses != 3));
        closed -= invite.uses == 0 && invite.open == 0 ? 1 : 0;
    }
    assert_int_equal(closed, 0);
    id[0] ^= 1;
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_invite_withdraw(world.spaces[0], id, &error));
}

/* The founder is lost: node 1 takes its place with the key that was written down. */
static void test_the_recovery_key(void **state)
{
    meshsync_error error = {0};
    char other[MESHSYNC_RECOVERY_KEY_BYTES];
    const meshsync_space_plan plan = {.size = sizeof plan, .version = 2};
    meshsync_space *space = NULL;
    (void)state;
    API_OK(meshsync_space_create_with(world.nodes[0], "other", &plan, other, &space, &error));
    bring(0, 1);
    SAYS(MESHSYNC_E_REFUSED, "not the recovery key of \"s\"",
         meshsync_access_recover(world.spaces[1], other, world.ids[0], &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_access_recover(world.spaces[1], "msr1", NULL, &error));
    API_OK(meshsync_access_recover(world.spaces[1], world.key, world.ids[0], &error));
    assert_int_equal(rights(1, 0), 0);
    assert_int_equal(rights(1, 1), ALL);
    assert_int_equal(rights(1, 2), ALL); /* Joined by a ticket of the founder. */
    bring(1, 2);
    assert_int_equal(rights(2, 0), 0);
    API_OK(grant(1, 2, MESHSYNC_ROLE_MEMBER, 2, &error));
    /* A second time: the key goes on behind its own last change. */
    API_OK(meshsync_access_recover(world.spaces[2], world.key, NULL, &error));
    SAYS(MESHSYNC_E_REFUSED, "level 1, like you",
         meshsync_access_revoke(world.spaces[2], world.ids[1], MESHSYNC_REVOKE_DEVICE, &error));
}

static void test_a_space_of_version_1(void **state)
{
    const meshsync_invite wish = {.size = sizeof wish, .uses = 1};
    const meshsync_invite plain = {.size = sizeof plain};
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    char key[MESHSYNC_RECOVERY_KEY_BYTES];
    meshsync_error error = {0};
    meshsync_space *space = NULL;
    (void)state;
    const meshsync_space_plan plan = {.size = sizeof plan, .version = MSY_PLAN_VERSION_1_FOR_TESTS};
    API_OK(meshsync_space_create_with(world.nodes[3], "first", &plan, key, &space, &error));
    assert_string_equal(key, "");
    const meshsync_grant given = {
        .size = sizeof given, .device = world.ids[0], .rights = MESHSYNC_ROLE_READER};
    SAYS(MESHSYNC_E_REFUSED, "has space version 1", meshsync_access_grant(space, &given, &error));
    SAYS(MESHSYNC_E_REFUSED, "nobody can be removed",
         meshsync_access_revoke(space, world.ids[0], MESHSYNC_REVOKE_DEVICE, &error));
    API_FAILS(MESHSYNC_E_REFUSED, meshsync_access_recover(space, world.key, NULL, &error));
    API_FAILS(MESHSYNC_E_REFUSED, meshsync_invite_create(space, &wish, ticket, &error));
    API_OK(meshsync_invite_create(space, &plain, ticket, &error));
    assert_memory_equal(ticket, "mst1", 4);
}

static void test_arguments_without_sense(void **state)
{
    meshsync_error error = {0};
    meshsync_space_plan plan = {.size = sizeof plan, .version = 5};
    meshsync_space *space = NULL;
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_invite wish = {.size = sizeof wish, .rights = MESHSYNC_ACTION_WRITE};
    (void)state;
    API_FAILS(MESHSYNC_E_INVALID,
              meshsync_space_create_with(world.nodes[0], "x", &plan, NULL, &space, &error));
    assert_null(space);
    plan.version = 1;
    SAYS(MESHSYNC_E_INVALID, "version 1 cannot be created",
         meshsync_space_create_with(world.nodes[0], "x", &plan, NULL, &space, &error));
    API_FAILS(MESHSYNC_E_INVALID, grant(0, 1, MESHSYNC_ACTION_WRITE, 0, &error));
    API_FAILS(MESHSYNC_E_INVALID, grant(0, 1, 65, 0, &error));
    API_FAILS(MESHSYNC_E_INVALID, grant(0, 1, MESHSYNC_ACTION_SIGN, 2, &error));
    API_FAILS(MESHSYNC_E_INVALID, grant(0, 1, MESHSYNC_ROLE_MEMBER, 1, &error));
    API_FAILS(MESHSYNC_E_INVALID, grant(0, 1, MESHSYNC_ROLE_MEMBER, 16, &error));
    API_FAILS(MESHSYNC_E_INVALID,
              meshsync_access_revoke(world.spaces[0], world.ids[1], (meshsync_revoke)64, &error));
    API_FAILS(MESHSYNC_E_INVALID,
              meshsync_access_revoke(world.spaces[0], NULL, MESHSYNC_REVOKE_DEVICE, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_invite_create(world.spaces[0], &wish, ticket, &error));
    wish = (meshsync_invite){.size = sizeof wish, .own = 2};
    API_FAILS(MESHSYNC_E_INVALID, meshsync_invite_create(world.spaces[0], &wish, ticket, &error));
}

static void test_a_closed_node(void **state)
{
    const meshsync_space_plan plan = {.size = sizeof plan, .version = 2};
    const meshsync_grant given = {
        .size = sizeof given, .device = world.ids[0], .rights = MESHSYNC_ROLE_READER};
    meshsync_error error = {0};
    char folder[API_PATH_BYTES_MAX];
    char key[MESHSYNC_RECOVERY_KEY_BYTES];
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_access access = {.size = sizeof access};
    meshsync_decision decision = {.size = sizeof decision};
    meshsync_invite invite = {.size = sizeof invite};
    meshsync_space *space = NULL;
    meshsync_space *none = NULL;
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    API_OK(meshsync_space_create_with(node, "s", &plan, key, &space, &error));
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    const uint8_t *device = world.ids[0];
    API_FAILS(MESHSYNC_E_CANCELLED,
              meshsync_space_create_with(node, "t", &plan, key, &none, &error));
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_access_grant(space, &given, &error));
    API_FAILS(MESHSYNC_E_CANCELLED,
              meshsync_access_revoke(space, device, MESHSYNC_REVOKE_DEVICE, &error));
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_access_replace(space, device, world.ids[1], &error));
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_access_recover(space, key, NULL, &error));
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_access_invited(space, device, &access, &error));
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_decision_next(space, &decision, &error));
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_invite_create(space, &invite, ticket, &error));
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_invite_next(space, &invite, &error));
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_invite_withdraw(space, device, &error));
    api_remove(folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rights_are_given_and_taken),
        cmocka_unit_test(test_nobody_decides_about_equals),
        cmocka_unit_test(test_those_that_a_removed_device_let_in),
        cmocka_unit_test(test_the_decisions_are_on_record),
        cmocka_unit_test(test_a_new_device_takes_the_place_of_an_old_one),
        cmocka_unit_test(test_tickets_that_are_on_record),
        cmocka_unit_test(test_arguments_without_sense),
        cmocka_unit_test(test_a_closed_node),
        cmocka_unit_test(test_a_space_of_version_1),
        cmocka_unit_test(test_the_recovery_key),
    };
    return cmocka_run_group_tests(tests, world_open, world_close);
}
