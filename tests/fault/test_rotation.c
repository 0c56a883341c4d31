/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that a kill or power loss at any step of a key rotation leaves a node that opens, is a
 * member of its spaces and has its data, and that only the holder of a key can name its successor.
 * It tries every MESHSYNC_KILL_STRIDE-th step (default 5). */
#include "node/space_create_join_leave.h"
#include "unit/api/api_kit.h"

#include <string.h>

#include "fault/disk.h"
#include "secure/succession.h"
#include "tries.h"

static meshsync_status supply(void *user, int32_t purpose, uint8_t *secret, size_t *len,
                              meshsync_error *error)
{
    static const char text[] = "5f0c9a7be1d24c3886a0f4e2b97d13c65e8a20d7";
    (void)user;
    (void)purpose;
    (void)error;
    *len = sizeof text - 1;
    memcpy(secret, text, *len);
    return MESHSYNC_OK;
}

static meshsync_options options_for(const char *folder, bool encrypted)
{
    meshsync_options options = api_options(folder);
    if (encrypted) {
        options.secret = supply;
        options.encrypt = 1;
        options.cost = MESHSYNC_COST_MINIMAL;
    }
    return options;
}

/* Returns true if the node no longer has the id `old`. */
static bool assert_whole(const meshsync_options *options, const uint8_t *old)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    meshsync_error error = {0};
    meshsync_node *node = NULL;
    API_OK(meshsync_node_open(options, &node, &error));
    API_OK(meshsync_node_id(node, id));
    const bool rotated = memcmp(id, old, sizeof id) != 0;
    for (uint32_t i = 0; i < 2; i++) {
        meshsync_verify_report report = {.size = sizeof report};
        meshsync_refusal refusal = {.size = sizeof refusal};
        meshsync_space *space = NULL;
        uint8_t previous[MESHSYNC_NODE_ID_BYTES];
        char text[API_PATH_BYTES_MAX];
        API_OK(meshsync_space_at(node, i, &space));
        API_OK(meshsync_space_refusal(space, &refusal, &error));
        assert_int_equal(refusal.reason, MESHSYNC_REFUSAL_NONE);
        api_get(space, "key", text);
        assert_string_equal(text, "unsent");
        api_put(space, "other", "goes on");
        API_OK(meshsync_space_verify(space, &report, &error));
        if (rotated) {
            API_OK(meshsync_access_previous_at(space, id, 0, previous, &error));
            assert_memory_equal(previous, old, sizeof previous);
        }
    }
    API_OK(meshsync_node_close(node));
    return rotated;
}

static void create(const meshsync_options *options, uint8_t *id)
{
    meshsync_error error = {0};
    meshsync_node *node = NULL;
    API_OK(meshsync_node_open(options, &node, &error));
    API_OK(meshsync_node_id(node, id));
    for (uint64_t version = 0; version < 2; version++) {
        const meshsync_space_plan plan = {.size = sizeof plan,
                                          .version =
                                              version == 0 ? 0 : MSY_PLAN_VERSION_1_FOR_TESTS,
                                          .label = version == 0 ? "eu" : NULL};
        meshsync_space *space = NULL;
        API_OK(meshsync_space_create_with(node, version == 0 ? "s" : "t", &plan, NULL, &space,
                                          &error));
        api_collections(space);
        api_put(space, "key", "unsent");
    }
    API_OK(meshsync_node_close(node));
}

static void cut_everywhere(bool encrypted)
{
    char place[API_PATH_BYTES_MAX];
    char folder[API_PATH_BYTES_MAX];
    uint8_t old[MESHSYNC_NODE_ID_BYTES];
    meshsync_error error = {0};
    struct disk_fates fates = {0};
    struct disk_random random = {number_of("MESHSYNC_SEED", 1)};
    uint32_t found[2] = {0, 0};
    api_folder(place);
    api_join(folder, place, "n");
    const meshsync_options options = options_for(folder, encrypted);
    struct disk *disk = disk_record(place, DISK_HONEST);
    create(&options, old);
    const int32_t begun = disk_events_count(disk);
    API_OK(meshsync_key_rotate(&options, MESHSYNC_ROTATE_ANYWAY, &error));
    disk_stop();
    const int32_t stride = (int32_t)number_of("MESHSYNC_KILL_STRIDE", 5);
    for (int32_t cut = disk_events_count(disk); cut >= begun; cut -= stride) {
        for (int power = 0; power < 2; power++) {
            char left[API_PATH_BYTES_MAX];
            api_folder(left);
            assert_true(power == 0 ? disk_rebuild_cached(disk, cut, left)
                                   : disk_rebuild(disk, cut, &random, &fates, left));
            api_join(folder, left, "n");
            const bool rotated = assert_whole(&options, old);
            assert_true(rotated || cut < disk_events_count(disk));
            if (found[rotated]++ % 7 == 0 && !rotated) {
                API_OK(meshsync_key_rotate(&options, MESHSYNC_ROTATE_ANYWAY, &error));
                assert_true(assert_whole(&options, old));
            }
            api_remove(left);
        }
    }
    print_message("%u states with the old key, %u with the new one\n", found[0], found[1]);
    disk_free(disk);
    api_remove(place);
}

static void test_a_cut_at_any_action(void **state)
{
    (void)state;
    cut_everywhere(false);
    cut_everywhere(true);
}

static void test_an_altered_succession_proves_nothing(void **state)
{
    struct msy_identity *keys[3];
    uint8_t links[2 * MSY_SUCCESSION_LINK_BYTES];
    (void)state;
    for (uint8_t i = 0; i < 3; i++) {
        const uint8_t seed[MSY_SIGN_SEED_BYTES] = {i};
        assert_int_equal(msy_identity_new(seed, &keys[i], NULL), MESHSYNC_OK);
    }
    const uint8_t *first = msy_identity_public(keys[0]);
    const uint8_t *last = msy_identity_public(keys[2]);
    const meshsync_bytes whole = {links, sizeof links};
    msy_succession_link(keys[1], last, links);
    msy_succession_link(keys[0], msy_identity_public(keys[1]), links + MSY_SUCCESSION_LINK_BYTES);
    assert_true(msy_succession_proves(whole, last, first));
    assert_false(msy_succession_proves(whole, first, last));
    for (size_t i = 0; i < sizeof links; i++) {
        assert_false(msy_succession_proves((meshsync_bytes){links, i}, last, first));
        links[i] ^= 1;
        assert_false(msy_succession_proves(whole, last, first));
        links[i] ^= 1;
    }
    for (size_t i = 0; i < 3; i++) {
        msy_identity_free(keys[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_cut_at_any_action),
        cmocka_unit_test(test_an_altered_succession_proves_nothing),
    };
    interpose_fast_syncs(true);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
