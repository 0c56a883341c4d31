/* SPDX-License-Identifier: Apache-2.0 */
/* Tests what an application holds while its node installs a signed snapshot: the space's handle,
 * read views, version tokens, contexts, feeds and cursors. */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <string.h>

enum { OVERWRITES = 100, TEXT_BYTES = 64 };

struct pair {
    char folders[2][API_PATH_BYTES_MAX];
    char address[API_PATH_BYTES_MAX + 8];
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_node *hub, *edge;
    meshsync_space *at_hub, *at_edge;
};

static void hub_listen(struct pair *pair)
{
    meshsync_error error = {0};
    API_OK(meshsync_node_start(pair->hub, &error));
    API_OK(meshsync_node_listen(pair->hub, pair->address, NULL, &error));
}

static void edge_wait(struct pair *pair)
{
    meshsync_error error = {0};
    meshsync_token version;
    API_OK(meshsync_space_version(pair->at_hub, &version, &error));
    API_OK(meshsync_wait(pair->at_edge, &version, 0, API_WAIT_MS, &error));
}

static int pair_open(void **state)
{
    static struct pair pair;
    meshsync_error error = {0};
    api_folder(pair.folders[0]);
    api_folder(pair.folders[1]);
    (void)snprintf(pair.address, sizeof pair.address, "unix:%s/s", pair.folders[0]);
    pair.hub = api_open(pair.folders[0]);
    pair.edge = api_open(pair.folders[1]);
    pair.at_hub = api_space(pair.hub);
    api_put(pair.at_hub, "kept", "1");
    api_put(pair.at_hub, "deleted", "1");
    api_put(pair.at_hub, "k", "first");
    hub_listen(&pair);
    API_OK(meshsync_space_invite(pair.at_hub, 0, pair.ticket, &error));
    API_OK(meshsync_space_join(pair.edge, pair.ticket, NULL, &pair.at_edge, &error));
    *state = &pair;
    return 0;
}

static int pair_close(void **state)
{
    struct pair *pair = *state;
    assert_int_equal(meshsync_node_close(pair->edge), MESHSYNC_OK);
    assert_int_equal(meshsync_node_close(pair->hub), MESHSYNC_OK);
    api_remove(pair->folders[0]);
    api_remove(pair->folders[1]);
    return 0;
}

static void edge_start(struct pair *pair)
{
    meshsync_error error = {0};
    API_OK(meshsync_node_start(pair->edge, &error));
    API_OK(meshsync_peer_add(pair->edge, pair->address, &error));
    edge_wait(pair);
}

/* Takes the hub offline, and lets it discard changes that the edge lacks. */
static void hub_compact_alone(struct pair *pair)
{
    meshsync_error error = {0};
    meshsync_compact_report report = {.size = sizeof report};
    assert_int_equal(meshsync_node_close(pair->hub), MESHSYNC_OK);
    pair->hub = api_open(pair->folders[0]);
    assert_int_equal(meshsync_space_at(pair->hub, 0, &pair->at_hub), MESHSYNC_OK);
    API_OK(meshsync_delete(pair->at_hub, "r", meshsync_bytes_of("deleted"), NULL, &error));
    for (int i = 0; i < OVERWRITES; i++) {
        api_put(pair->at_hub, "k", i + 1 < OVERWRITES ? "obsolete" : "last");
    }
    API_OK(meshsync_space_compact(pair->at_hub, NULL, &report, &error));
    assert_true(report.changes >= OVERWRITES);
    hub_listen(pair);
}

static meshsync_feed *feed_from(meshsync_space *space, const meshsync_cursor *cursor)
{
    meshsync_error error = {0};
    meshsync_feed_options options = {.size = sizeof options};
    meshsync_feed *feed = NULL;
    if (cursor != NULL) {
        options.from = *cursor;
    }
    API_OK(meshsync_feed_open(space, &options, &feed, &error));
    return feed;
}

/* Returns a letter for each waiting event: P for a put, O for OVERFLOW. Updates *cursor. */
static const char *drain(meshsync_feed *feed, meshsync_cursor *cursor)
{
    static char text[TEXT_BYTES];
    meshsync_event event = {.size = sizeof event};
    size_t count = 0;
    while (meshsync_feed_next(feed, 0, &event, NULL) == MESHSYNC_OK) {
        assert_true(count + 1 < sizeof text);
        text[count++] = event.type == MESHSYNC_EVENT_PUT        ? 'P'
                        : event.type == MESHSYNC_EVENT_OVERFLOW ? 'O'
                                                                : '?';
        *cursor = event.cursor;
    }
    text[count] = '\0';
    return text;
}

static void expect_resumed(meshsync_space *space, meshsync_cursor cursor, const char *events)
{
    meshsync_feed *feed = feed_from(space, &cursor);
    assert_string_equal(drain(feed, &cursor), events);
    meshsync_feed_close(feed);
}

static void test_feeds_get_one_overflow(void **state)
{
    struct pair *pair = *state;
    meshsync_cursor before;
    meshsync_cursor after;
    edge_start(pair);
    meshsync_feed *feed = feed_from(pair->at_edge, NULL);
    assert_string_equal(drain(feed, &before), "PPP");
    hub_compact_alone(pair);
    edge_wait(pair);
    assert_string_equal(drain(feed, &after), "O");
    api_put(pair->at_edge, "new", "1");
    expect_resumed(pair->at_edge, before, "OP");
    expect_resumed(pair->at_edge, after, "P");
    assert_string_equal(drain(feed, &after), "P");
    meshsync_feed_close(feed);

    feed = feed_from(pair->at_edge, NULL); /* A new feed delivers the live values. */
    meshsync_event event = {.size = sizeof event};
    assert_int_equal(meshsync_feed_next(feed, 0, &event, NULL), MESHSYNC_OK);
    expect_resumed(pair->at_edge, event.cursor, "PP");
    meshsync_feed_close(feed);
}

static void test_a_newcomers_feed_delivers_the_live_values(void **state)
{
    struct pair *pair = *state;
    meshsync_cursor cursor;
    meshsync_feed *feed = feed_from(pair->at_edge, NULL);
    assert_string_equal(drain(feed, &cursor), "");
    hub_compact_alone(pair);
    edge_start(pair);
    assert_string_equal(drain(feed, &cursor), "PPO");
    meshsync_feed_close(feed);
}

static void test_readers_stay_and_contexts_conflict(void **state)
{
    struct pair *pair = *state;
    const meshsync_value value = meshsync_value_int(1);
    meshsync_bytes parts[2];
    const meshsync_path path = api_path(parts, "kept", NULL);
    meshsync_error error = {0};
    meshsync_snapshot *view = NULL;
    meshsync_txn *txn = NULL;
    meshsync_token token;
    meshsync_entry entry;
    char text[TEXT_BYTES];
    edge_start(pair);
    API_OK(meshsync_space_version(pair->at_edge, &token, &error));
    API_OK(meshsync_snapshot_open(pair->at_edge, &view, &error));
    hub_compact_alone(pair);
    edge_wait(pair);

    API_OK(meshsync_wait(pair->at_edge, &token, 0, 0, &error));
    api_get(pair->at_edge, "deleted", text);
    assert_string_equal(text, "");
    parts[0] = meshsync_bytes_of("deleted");
    API_OK(meshsync_get(view, "r", &path, &entry, &error));
    parts[0] = meshsync_bytes_of("kept");
    API_OK(meshsync_get(view, "r", &path, &entry, &error));
    const meshsync_condition seen = {.kind = MESHSYNC_WITH_CONTEXT, .context = entry.context};
    API_OK(meshsync_txn_begin(pair->at_edge, &txn, &error));
    API_OK(meshsync_txn_put(txn, "r", &path, &value, &seen, &error));
    API_FAILS(MESHSYNC_E_CONFLICT, meshsync_txn_commit(txn, NULL, NULL, &error));
    meshsync_snapshot_close(view);

    API_OK(meshsync_snapshot_open(pair->at_edge, &view, &error));
    API_OK(meshsync_get(view, "r", &path, &entry, &error));
    const meshsync_condition fresh = {.kind = MESHSYNC_WITH_CONTEXT, .context = entry.context};
    API_OK(meshsync_txn_begin(pair->at_edge, &txn, &error));
    API_OK(meshsync_txn_put(txn, "r", &path, &value, &fresh, &error));
    API_OK(meshsync_txn_commit(txn, NULL, &token, &error));
    meshsync_snapshot_close(view);
    API_OK(meshsync_wait(pair->at_edge, &token, 1, API_WAIT_MS, &error));
    meshsync_verify_report report = {.size = sizeof report};
    API_OK(meshsync_space_verify(pair->at_edge, &report, &error));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_feeds_get_one_overflow, pair_open, pair_close),
        cmocka_unit_test_setup_teardown(test_a_newcomers_feed_delivers_the_live_values, pair_open,
                                        pair_close),
        cmocka_unit_test_setup_teardown(test_readers_stay_and_contexts_conflict, pair_open,
                                        pair_close)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
