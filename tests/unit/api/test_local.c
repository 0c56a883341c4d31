/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the two kinds of space that never sync: local spaces, and those adopted from a bundle. */
#include "encrypted.h"
#include "unit/api/api_kit.h"

static meshsync_stats stats_of(meshsync_node *node)
{
    meshsync_stats stats = {.size = sizeof stats};
    assert_int_equal(meshsync_node_stats(node, &stats), MESHSYNC_OK);
    return stats;
}

static void test_hidden(void **state)
{
    (void)state;
    char folder[API_PATH_BYTES_MAX], file[API_PATH_BYTES_MAX];
    char text[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_space *local = NULL, *found = NULL;
    meshsync_compact_report report = {.size = sizeof report};
    api_folder(folder);
    api_join(file, folder, "bundle");
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    const meshsync_stats before = stats_of(node);
    API_OK(meshsync_local_ensure(node, "s", &local, &error));
    api_collections(local);
    api_put(local, "cursor", "1");
    api_put(local, "cursor", "2");
    assert_int_equal(stats_of(node).lsn, before.lsn);
    assert_int_equal(stats_of(node).changes_local, before.changes_local);
    assert_int_equal(meshsync_space_at(node, 1, &found), MESHSYNC_E_END);
    api_get(space, "cursor", text);
    assert_string_equal(text, "");
    API_FAILS(MESHSYNC_E_STATE, meshsync_space_invite(local, 0, text, &error));
    API_FAILS(MESHSYNC_E_STATE, test_bundle_create(local, file, NULL, NULL, &error));
    API_FAILS(MESHSYNC_E_UNSUPPORTED, meshsync_content_verify(local, NULL, NULL, &error));
    API_OK(meshsync_space_compact(local, NULL, &report, &error));
    assert_true(report.changes > 0);
    API_OK(meshsync_space_leave(space, MESHSYNC_LEAVE_ERASE, &error));
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);

    meshsync_options options = api_options(folder);
    options.mode = MESHSYNC_MODE_READ;
    API_OK(meshsync_node_open(&options, &node, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_space_find(node, "s", &found, &error));
    API_FAILS(MESHSYNC_E_READ_ONLY, meshsync_local_ensure(node, "new", &found, &error));
    API_OK(meshsync_local_ensure(node, "s", &local, &error));
    api_get(local, "cursor", text);
    assert_string_equal(text, "2");
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
}

static void test_client_rotates(void **state)
{
    (void)state;
    char folder[API_PATH_BYTES_MAX], text[64];
    meshsync_error error = {0};
    meshsync_node *client = NULL;
    meshsync_space *local = NULL, *owned = NULL;
    api_folder(folder);
    meshsync_node *owner = api_open(folder);
    meshsync_options options = api_options(folder);
    options.mode = MESHSYNC_MODE_CLIENT;
    API_OK(meshsync_node_share(owner, 0, &error));
    API_OK(meshsync_node_open(&options, &client, &error));
    for (int i = 0; i < 3; i++) {
        API_OK(meshsync_local_ensure(client, "log", &local, &error));
        api_collections(local);
        api_get(local, "k", text);
        assert_string_equal(text, "");
        api_put(local, "k", "v");
        assert_int_equal(meshsync_local_at(owner, 0, &owned), MESHSYNC_OK);
        api_get(owned, "k", text);
        assert_string_equal(text, "v");
        API_OK(meshsync_space_leave(local, MESHSYNC_LEAVE_ERASE, &error));
        assert_int_equal(meshsync_local_at(owner, 0, &owned), MESHSYNC_E_END);
    }
    assert_int_equal(meshsync_node_close(client), MESHSYNC_OK);
    assert_int_equal(meshsync_node_close(owner), MESHSYNC_OK);
    api_remove(folder);
}

static void test_adopt_then_join(void **state)
{
    (void)state;
    char folders[2][API_PATH_BYTES_MAX], file[API_PATH_BYTES_MAX];
    char text[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_node *nodes[2];
    meshsync_space *spaces[2];
    meshsync_space *copy = NULL;
    meshsync_bundle_info made = {.size = sizeof made};
    meshsync_space_info info = {.size = sizeof info};
    meshsync_digest digest = {.size = sizeof digest};
    api_pair(folders, nodes, spaces);
    api_join(file, folders[0], "bundle");
    API_OK(meshsync_space_create(nodes[0], "other", &spaces[0], &error));
    api_collections(spaces[0]);
    API_OK(test_bundle_create(spaces[0], file, NULL, &made, &error));
    API_FAILS(MESHSYNC_E_EXISTS, meshsync_bundle_adopt(nodes[0], file, "a", NULL, NULL, &error));
    API_FAILS(MESHSYNC_E_EXISTS, meshsync_bundle_adopt(nodes[1], file, "s", NULL, NULL, &error));
    API_OK(meshsync_bundle_adopt(nodes[1], file, "a", NULL, NULL, &error));
    API_OK(meshsync_space_find(nodes[1], "a", &copy, &error));
    API_OK(meshsync_space_get_info(copy, &info, &error));
    API_OK(meshsync_space_digest(copy, &digest, &error));
    assert_int_equal(info.left, 1);
    assert_memory_equal(digest.digest, made.digest, sizeof made.digest);
    API_FAILS(MESHSYNC_E_STATE, meshsync_space_invite(copy, 0, text, &error));

    API_OK(meshsync_space_invite(spaces[0], 0, text, &error));
    API_OK(meshsync_space_leave(copy, MESHSYNC_LEAVE_KEEP, &error));
    API_FAILS(MESHSYNC_E_EXISTS, meshsync_space_join(nodes[1], text, NULL, &spaces[1], &error));
    API_OK(meshsync_space_leave(copy, MESHSYNC_LEAVE_ERASE, &error));
    API_OK(meshsync_space_join(nodes[1], text, NULL, &copy, &error));
    API_OK(meshsync_space_wait_synced(copy, API_WAIT_MS, &error));
    for (int i = 0; i < 2; i++) {
        assert_int_equal(meshsync_node_close(nodes[i]), MESHSYNC_OK);
        api_remove(folders[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_hidden),
                                       cmocka_unit_test(test_client_rotates),
                                       cmocka_unit_test(test_adopt_then_join)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
