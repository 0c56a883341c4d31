/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests nodes that define a collection differently. Existing data must stay readable, and the
 * conflict must be reported.
 */
#include <stdio.h>
#include <string.h>

#include "unit/api/api_kit.h"

struct two {
    char folders[2][API_PATH_BYTES_MAX];
    meshsync_node *nodes[2];
    meshsync_space *spaces[2];
    meshsync_queue *queues[2];
};

static void two_open(struct two *two)
{
    meshsync_error error = {0};
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    for (int i = 0; i < 2; i++) {
        api_folder(two->folders[i]);
        two->nodes[i] = api_open(two->folders[i]);
        API_OK(meshsync_queue_open(two->nodes[i], NULL, NULL, &two->queues[i], &error));
    }
    API_OK(meshsync_space_create(two->nodes[0], "home", &two->spaces[0], &error));
    API_OK(meshsync_space_invite(two->spaces[0], 0, ticket, &error));
    API_OK(meshsync_space_join(two->nodes[1], ticket, NULL, &two->spaces[1], &error));
}

static void two_close(struct two *two)
{
    for (int i = 0; i < 2; i++) {
        assert_int_equal(meshsync_node_close(two->nodes[i]), MESHSYNC_OK);
        api_remove(two->folders[i]);
    }
}

/* From now on they are together, and have the same when this returns. */
static void two_meet(struct two *two)
{
    meshsync_error error = {0};
    meshsync_token token;
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    for (int i = 0; i < 2; i++) {
        API_OK(meshsync_node_start(two->nodes[i], &error));
    }
    API_OK(meshsync_node_listen(two->nodes[0], "127.0.0.1:0", address, &error));
    API_OK(meshsync_peer_add(two->nodes[1], address, &error));
    for (int i = 0; i < 2; i++) {
        API_OK(meshsync_space_version(two->spaces[i], &token, &error));
        API_OK(meshsync_wait(two->spaces[1 - i], &token, 0, API_WAIT_MS, &error));
    }
}

static void two_alarmed(struct two *two, int node, const char *word)
{
    meshsync_error error = {0};
    meshsync_event event = {.type = 0};
    while (event.type != MESHSYNC_EVENT_ALARM) {
        API_OK(meshsync_queue_next(two->queues[node], API_WAIT_MS, &event, &error));
    }
    assert_non_null(strstr((const char *)event.value.bytes.data, word));
    assert_ptr_equal(event.space, two->spaces[node]);
}

static meshsync_collection_info two_info(const struct two *two, int node)
{
    meshsync_error error = {0};
    meshsync_collection_info info = {.size = sizeof info};
    API_OK(meshsync_collection_at(two->spaces[node], 0, &info, &error));
    return info;
}

static meshsync_status two_make(const struct two *two, int node, meshsync_collection_type type,
                                meshsync_view view, meshsync_error *error)
{
    return meshsync_collection_create(two->spaces[node], "people", type, view, NULL, 0, error);
}

static void two_field(const struct two *two, int node, const char *wanted)
{
    const meshsync_bytes parts[] = {meshsync_bytes_of("ann"), meshsync_bytes_of("phone")};
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    API_OK(meshsync_snapshot_open(two->spaces[node], &snapshot, &error));
    API_OK(meshsync_get(snapshot, "people", &(meshsync_path){parts, 2}, &entry, &error));
    assert_int_equal(entry.value.bytes.len, strlen(wanted));
    assert_memory_equal(entry.value.bytes.data, wanted, strlen(wanted));
    meshsync_snapshot_close(snapshot);
}

/* The type is that of whoever made it first, also when that one changed its view after the other
 * had made it; the other's values can be read, and neither is told that there is nothing. */
static void test_two_types(void **state)
{
    struct two two;
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    const meshsync_bytes parts[] = {meshsync_bytes_of("ann"), meshsync_bytes_of("phone")};
    const meshsync_value phone = meshsync_value_string("123");
    (void)state;
    two_open(&two);
    API_OK(two_make(&two, 0, MESHSYNC_MAP, MESHSYNC_VIEW_LWW, &error));
    API_OK(meshsync_txn_begin(two.spaces[0], &txn, &error));
    API_OK(meshsync_txn_put(txn, "people", &(meshsync_path){parts, 2}, &phone, NULL, &error));
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    api_let_on(); /* Within one millisecond, the timestamps would not say who was first. */
    API_OK(two_make(&two, 1, MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, &error));
    API_OK(meshsync_put(two.spaces[1], "people", meshsync_bytes_of("carl"), &phone, NULL, &error));
    API_OK(two_make(&two, 0, MESHSYNC_MAP, MESHSYNC_VIEW_MV, &error));
    two_meet(&two);
    for (int i = 0; i < 2; i++) {
        meshsync_space_info space = {.size = sizeof space};
        two_alarmed(&two, i, "two types");
        meshsync_collection_info info = two_info(&two, i);
        assert_int_equal(info.type, MESHSYNC_MAP);
        assert_int_equal(info.view, MESHSYNC_VIEW_MV);
        assert_int_equal(info.clash, MESHSYNC_CLASH_REGISTER);
        API_OK(meshsync_space_get_info(two.spaces[i], &space, &error));
        assert_int_equal(space.clashes, 1);
        two_field(&two, i, "123");
        meshsync_snapshot *snapshot = NULL;
        meshsync_entry entry;
        const meshsync_bytes carl = meshsync_bytes_of("carl");
        API_OK(meshsync_snapshot_open(two.spaces[i], &snapshot, &error));
        API_OK(meshsync_get(snapshot, "people", &(meshsync_path){&carl, 1}, &entry, &error));
        assert_int_equal(entry.value.type, MESHSYNC_VALUE_STRING);
        meshsync_snapshot_close(snapshot);
        API_OK(two_make(&two, i, MESHSYNC_MAP, MESHSYNC_VIEW_MV, &error));
        assert_int_equal(two_make(&two, i, MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, &error),
                         MESHSYNC_E_TYPE);
        assert_non_null(strstr(error.message, "can be read"));
    }
    two_close(&two);
}

/* Version 1 of a program, version 2, and version 1 again on a device that was not updated. */
static void test_a_view_changed_back(void **state)
{
    struct two two;
    meshsync_error error = {0};
    (void)state;
    two_open(&two);
    API_OK(two_make(&two, 0, MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, &error));
    API_OK(two_make(&two, 0, MESHSYNC_REGISTER, MESHSYNC_VIEW_MAX, &error));
    assert_int_equal(two_info(&two, 0).clash, 0);
    two_meet(&two);
    API_OK(two_make(&two, 1, MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, &error));
    for (int i = 1; i >= 0; i--) {
        two_alarmed(&two, i, "changed back");
        assert_int_equal(two_info(&two, i).view, MESHSYNC_VIEW_LWW);
        assert_int_equal(two_info(&two, i).clash, MESHSYNC_CLASH_VIEW);
    }
    two_close(&two);
}

/* What a program calls at each start does not undo what a newer one has changed. */
static void test_ensuring_changes_nothing(void **state)
{
    meshsync_error error = {0};
    char folder[API_PATH_BYTES_MAX];
    meshsync_collection_info info = {.size = sizeof info};
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    API_OK(meshsync_collection_ensure(space, "new", MESHSYNC_REGISTER, MESHSYNC_VIEW_MAX, NULL, 0,
                                      &error));
    API_OK(meshsync_collection_ensure(space, "new", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, NULL, 0,
                                      &error));
    API_OK(meshsync_collection_find(space, "new", &info, &error));
    assert_int_equal(info.view, MESHSYNC_VIEW_MAX);
    API_FAILS(MESHSYNC_E_TYPE, meshsync_collection_ensure(space, "new", MESHSYNC_SET,
                                                          MESHSYNC_VIEW_LWW, NULL, 0, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_collection_ensure(space, "", MESHSYNC_SET,
                                                             MESHSYNC_VIEW_LWW, NULL, 0, &error));
    API_OK(meshsync_node_close(node));
    api_remove(folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_two_types),
        cmocka_unit_test(test_a_view_changed_back),
        cmocka_unit_test(test_ensuring_changes_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
