/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that a check of erasures passes only if each of them has searched for copies. */
#include "unit/api/api_kit.h"

#include <string.h>

#include <meshsync/dependents.h>

static int32_t count_unsearched(void *user, const meshsync_dependent *copy)
{
    *(int *)user += strcmp(copy->kind, "unsearched") == 0;
    return 0;
}

static void test_a_plain_erasure_is_reported_as_unsearched(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    int listed = 0;
    meshsync_error error = {0};
    meshsync_bytes parts[2];
    const meshsync_path path = api_path(parts, "k", NULL);
    const meshsync_value value = meshsync_value_string("a value that is long enough");
    const meshsync_erasure erasure = {
        .size = sizeof erasure, .collection = "r", .paths = &path, .paths_count = 1};
    meshsync_dependents_options options = {
        .size = sizeof options, .found = count_unsearched, .user = &listed};
    meshsync_erase_report report = {.size = sizeof report};
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    API_OK(meshsync_put(space, "r", parts[0], &value, NULL, &error));
    API_OK(meshsync_erase_with_copies(space, &erasure, &options, NULL, &error));
    API_OK(meshsync_erase_with_copies(space, NULL, &options, NULL, &error));
    for (int round = 1; round <= 2; round++) { /* A dismissal does not cover the next erasure. */
        API_OK(meshsync_put(space, "r", parts[0], &value, NULL, &error));
        API_OK(meshsync_erase(space, &erasure, NULL, &error));
        API_FAILS(MESHSYNC_E_BUSY,
                  meshsync_erase_with_copies(space, NULL, &options, &report, &error));
        assert_int_equal(report.held_by, MESHSYNC_HELD_BY_COPY);
        options.dismiss = 1;
        API_OK(meshsync_erase_with_copies(space, NULL, &options, NULL, &error));
        options.dismiss = 0;
        API_OK(meshsync_erase_with_copies(space, NULL, &options, NULL, &error));
        assert_int_equal(listed, round);
    }
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_plain_erasure_is_reported_as_unsearched)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
