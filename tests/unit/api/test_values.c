/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests single-call writes, building values from C types, and the round trip of ids, digests and
 * cursors through their text forms.
 */
#include "unit/api/api_kit.h"

#include <string.h>

struct one {
    char folder[API_PATH_BYTES_MAX];
    meshsync_node *node;
    meshsync_space *space;
};

static int one_open(void **state)
{
    static struct one one;
    api_folder(one.folder);
    one.node = api_open(one.folder);
    one.space = api_space(one.node);
    *state = &one;
    return 0;
}

static int one_close(void **state)
{
    struct one *one = *state;
    assert_int_equal(meshsync_node_close(one->node), MESHSYNC_OK);
    api_remove(one->folder);
    return 0;
}

static void test_one_call_for_each_write(void **state)
{
    const struct one *one = *state;
    const meshsync_bytes key = meshsync_bytes_of("k");
    const meshsync_bytes other = meshsync_bytes_of("other");
    const meshsync_value value = meshsync_value_int(7);
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_bytes parts[2];
    meshsync_token token = {0};
    API_OK(meshsync_add(one->space, "c", key, 5, &token, &error));
    assert_true(token.len > 0);
    API_OK(meshsync_add(one->space, "c", key, -2, NULL, &error));
    API_OK(meshsync_set_add(one->space, "t", key, key, NULL, &error));
    API_OK(meshsync_set_add(one->space, "t", key, other, NULL, &error));
    API_OK(meshsync_set_remove(one->space, "t", key, key, NULL, &error));
    API_OK(meshsync_put_field(one->space, "m", key, other, &value, NULL, &error));
    API_OK(meshsync_put(one->space, "r", key, &value, NULL, &error));
    API_OK(meshsync_delete(one->space, "r", key, &token, &error));

    API_OK(meshsync_snapshot_open(one->space, &snapshot, &error));
    meshsync_path path = api_path(parts, "k", NULL);
    API_OK(meshsync_get(snapshot, "c", &path, &entry, &error));
    assert_int_equal(entry.value.integer, 3);
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_get(snapshot, "r", &path, &entry, &error));
    API_OK(meshsync_set_contains(snapshot, "t", key, other, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_set_contains(snapshot, "t", key, key, &error));
    path = api_path(parts, "k", "other");
    API_OK(meshsync_get(snapshot, "m", &path, &entry, &error));
    assert_int_equal(entry.value.integer, 7);
    meshsync_snapshot_close(snapshot);

    /* A refused one leaves no transaction behind, and no old token either. */
    API_FAILS(MESHSYNC_E_TYPE, meshsync_add(one->space, "r", key, 1, &token, &error));
    assert_int_equal(token.len, 0);
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_delete(one->space, "none", key, NULL, &error));
    API_FAILS(MESHSYNC_E_TYPE, meshsync_set_add(one->space, "r", key, key, NULL, &error));
    API_FAILS(MESHSYNC_E_TYPE, meshsync_set_remove(one->space, "c", key, key, NULL, &error));
    API_FAILS(MESHSYNC_E_TYPE, meshsync_put_field(one->space, "r", key, key, &value, NULL, &error));
}

static void test_every_type_of_value(void **state)
{
    const struct one *one = *state;
    static const uint8_t packed[] = {0x92, 0x01, 0x02}; /* [1, 2] */
    const meshsync_value values[] = {
        meshsync_value_nil(),
        meshsync_value_bytes("a\0b", 3),
        meshsync_value_string("€"),
        meshsync_value_int(INT64_MIN),
        meshsync_value_float(-0.5),
        meshsync_value_bool(2),
        meshsync_value_json("{\"a\":1}"),
        meshsync_value_msgpack(packed, sizeof packed),
    };
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    for (int32_t type = MESHSYNC_VALUE_NIL; type <= MESHSYNC_VALUE_MSGPACK; type++) {
        const meshsync_value *value = &values[type];
        const meshsync_bytes key = {(const uint8_t *)"12345678" + type, 1};
        const meshsync_path path = {&key, 1};
        assert_int_equal(value->type, type);
        API_OK(meshsync_put(one->space, "r", key, value, NULL, &error));
        API_OK(meshsync_snapshot_open(one->space, &snapshot, &error));
        API_OK(meshsync_get(snapshot, "r", &path, &entry, &error));
        assert_int_equal(entry.value.type, type);
        assert_int_equal(entry.value.integer, value->integer);
        assert_true(entry.value.real == value->real);
        assert_int_equal(entry.value.bytes.len, value->bytes.len);
        if (value->bytes.len > 0) {
            assert_memory_equal(entry.value.bytes.data, value->bytes.data, value->bytes.len);
        }
        meshsync_snapshot_close(snapshot);
    }
}

/* As Python's msgpack.packb({"b": 1, "a": 2}) gives it. */
static void test_msgpack_of_others(void **state)
{
    const struct one *one = *state;
    static const uint8_t packed[] = {0x82, 0xa1, 'b', 1, 0xa1, 'a', 2};
    uint8_t out[2 * sizeof packed];
    meshsync_error error = {0};
    meshsync_value value = meshsync_value_msgpack(packed, sizeof packed);
    const meshsync_bytes key = meshsync_bytes_of("k");
    API_FAILS(MESHSYNC_E_INVALID, meshsync_put(one->space, "r", key, &value, NULL, &error));
    API_OK(meshsync_value_pack(packed, sizeof packed, out, &value, &error));
    API_OK(meshsync_put(one->space, "r", key, &value, NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_value_pack(packed, 3, out, &value, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_value_pack(packed, 0, out, &value, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_value_pack(NULL, 3, out, &value, &error));
    API_FAILS(MESHSYNC_E_LIMIT,
              meshsync_value_pack(packed, MESHSYNC_VALUE_BYTES_MAX + 1, out, &value, &error));
}

static void test_ids_as_text(void **state)
{
    const struct one *one = *state;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    uint8_t back[MESHSYNC_NODE_ID_BYTES];
    char text[2 * MESHSYNC_NODE_ID_BYTES + 1];
    meshsync_error error = {0};
    assert_int_equal(meshsync_node_id(one->node, id), MESHSYNC_OK);
    meshsync_hex_format(id, sizeof id, text);
    assert_int_equal(strlen(text), 64);
    API_OK(meshsync_hex_parse(text, back, sizeof back, &error));
    assert_memory_equal(id, back, sizeof id);
    API_OK(meshsync_hex_parse("00fFAb", back, 3, &error));
    assert_memory_equal(back, "\x00\xff\xab", 3);
    static const char *const bad[] = {"", "0", "00ff", "00ffabc", "00ffabcd", "00ffag", " 0ffab"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        API_FAILS(MESHSYNC_E_INVALID, meshsync_hex_parse(bad[i], back, 3, &error));
        assert_memory_equal(back, "\0\0\0", 3);
    }
    API_FAILS(MESHSYNC_E_INVALID, meshsync_hex_parse(NULL, back, 3, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_hex_parse("00", NULL, 1, &error));
}

static void test_cursors_as_text(void **state)
{
    const struct one *one = *state;
    meshsync_error error = {0};
    meshsync_feed_options options = {.size = sizeof options};
    meshsync_feed *feed = NULL;
    meshsync_event event;
    char text[2 * MESHSYNC_CURSOR_BYTES_MAX];
    api_put(one->space, "first", "1");
    api_put(one->space, "second", "2");
    API_OK(meshsync_feed_open(one->space, &options, &feed, &error));
    API_OK(meshsync_feed_next(feed, 0, &event, &error));
    meshsync_cursor_format(&event.cursor, text);
    meshsync_feed_close(feed);
    API_OK(meshsync_cursor_parse(text, &options.from, &error));
    API_OK(meshsync_feed_open(one->space, &options, &feed, &error));
    API_OK(meshsync_feed_next(feed, 0, &event, &error));
    assert_memory_equal(event.value.bytes.data, "2", 1);
    meshsync_feed_close(feed);
    meshsync_cursor_format(&(meshsync_cursor){0}, text);
    assert_string_equal(text, ""); /* The beginning. */
    API_OK(meshsync_cursor_parse(text, &options.from, &error));
    assert_int_equal(options.from.len, 0);
    API_FAILS(MESHSYNC_E_INVALID, meshsync_cursor_parse("no cursor", &options.from, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_cursor_parse("AAAA", &options.from, &error));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_one_call_for_each_write, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_every_type_of_value, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_msgpack_of_others, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_ids_as_text, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_cursors_as_text, one_open, one_close),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
