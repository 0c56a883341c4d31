/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs bindings/vectors.json against the C API. Each scenario must end in the listed state or
 * error, and each packed value must be stored unchanged or rejected. The other language bindings
 * run the same file.
 */
#include "unit/api/api_kit.h"

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <jansson.h>

#define VECTORS_FILE "bindings/vectors.json"

enum { KEPT_MAX = 256, PARTS_MAX = 8 };

/* Bytes that were read from the file in another form; a story frees them at its end. */
static void *kept[KEPT_MAX];
static size_t kept_count;

static uint8_t *keep(size_t len)
{
    assert_true(kept_count < KEPT_MAX);
    kept[kept_count] = calloc(len + 1, 1);
    assert_non_null(kept[kept_count]);
    return kept[kept_count++];
}

static void kept_free(void)
{
    while (kept_count > 0) {
        free(kept[--kept_count]);
    }
}

static meshsync_bytes hex_bytes(const char *hex)
{
    const size_t len = strlen(hex) / 2;
    uint8_t *bytes = keep(len);
    for (size_t i = 0; i < len; i++) {
        const char digits[3] = {hex[2 * i], hex[2 * i + 1], '\0'};
        char *end = NULL;
        bytes[i] = (uint8_t)strtoul(digits, &end, 16);
        assert_true(*end == '\0');
    }
    return (meshsync_bytes){bytes, len};
}

static meshsync_bytes text_bytes(const json_t *text)
{
    assert_true(json_is_string(text));
    return (meshsync_bytes){(const uint8_t *)json_string_value(text), json_string_length(text)};
}

/* A key, a part of a path, or an element: text, {"bytes": hex} or {"zeros": count}. */
static meshsync_bytes part_bytes(const json_t *part)
{
    if (json_is_string(part)) {
        return text_bytes(part);
    }
    const json_t *zeros = json_object_get(part, "zeros");
    if (zeros != NULL) {
        const size_t len = (size_t)json_integer_value(zeros);
        return (meshsync_bytes){keep(len), len};
    }
    return hex_bytes(json_string_value(json_object_get(part, "bytes")));
}

static int64_t number_of(const json_t *text)
{
    char *end = NULL;
    const long long number = strtoll(json_string_value(text), &end, 10);
    assert_true(*end == '\0');
    return number;
}

static meshsync_value value_of(const json_t *value)
{
    void *const at = json_object_iter((json_t *)(uintptr_t)value);
    const char *type = json_object_iter_key(at);
    const json_t *content = json_object_iter_value(at);
    if (strcmp(type, "nil") == 0) {
        return (meshsync_value){.type = MESHSYNC_VALUE_NIL};
    }
    if (strcmp(type, "bool") == 0) {
        return (meshsync_value){.type = MESHSYNC_VALUE_BOOL, .integer = json_is_true(content)};
    }
    if (strcmp(type, "int") == 0) {
        return (meshsync_value){.type = MESHSYNC_VALUE_INT, .integer = number_of(content)};
    }
    if (strcmp(type, "float") == 0) {
        return (meshsync_value){.type = MESHSYNC_VALUE_FLOAT,
                                .real = json_is_string(content)
                                            ? strtod(json_string_value(content), NULL)
                                            : json_number_value(content)};
    }
    if (strcmp(type, "string") == 0) {
        return (meshsync_value){.type = MESHSYNC_VALUE_STRING, .bytes = text_bytes(content)};
    }
    if (strcmp(type, "msgpack") == 0) {
        return (meshsync_value){.type = MESHSYNC_VALUE_MSGPACK,
                                .bytes = hex_bytes(json_string_value(content))};
    }
    assert_true(strcmp(type, "bytes") == 0 || strcmp(type, "zeros") == 0);
    return (meshsync_value){.type = MESHSYNC_VALUE_BYTES, .bytes = part_bytes(value)};
}

static void check_value(const meshsync_value *wanted, const meshsync_value *found)
{
    assert_int_equal(found->type, wanted->type);
    assert_int_equal(found->bytes.len, wanted->bytes.len);
    assert_true(wanted->bytes.len == 0 ||
                memcmp(found->bytes.data, wanted->bytes.data, wanted->bytes.len) == 0);
    if (wanted->type == MESHSYNC_VALUE_INT || wanted->type == MESHSYNC_VALUE_BOOL) {
        assert_true(found->integer == wanted->integer);
    }
    if (wanted->type == MESHSYNC_VALUE_FLOAT) {
        assert_memory_equal(&found->real, &wanted->real, sizeof wanted->real);
    }
}

/* ---- Stories ---- */

/* at: the collection, then the parts of the path. */
static meshsync_path path_of(const json_t *at, size_t first, meshsync_bytes parts[PARTS_MAX])
{
    const size_t count = json_array_size(at) - first;
    assert_true(count <= PARTS_MAX);
    for (size_t i = 0; i < count; i++) {
        parts[i] = part_bytes(json_array_get(at, first + i));
    }
    return (meshsync_path){parts, count};
}

static meshsync_status story_op(meshsync_txn *txn, const json_t *op, meshsync_error *error)
{
    const char *what = json_string_value(json_object_get(op, "do"));
    const json_t *at = json_object_get(op, "at");
    const char *collection = json_string_value(json_array_get(at, 0));
    meshsync_bytes parts[PARTS_MAX];
    const meshsync_path path = path_of(at, 1, parts);
    if (strcmp(what, "put") == 0) {
        const meshsync_value value = value_of(json_object_get(op, "value"));
        const meshsync_condition condition = {
            .kind = json_object_get(op, "if") != NULL ? MESHSYNC_IF_ABSENT : MESHSYNC_IF_ANY};
        return meshsync_txn_put(txn, collection, &path, &value, &condition, error);
    }
    if (strcmp(what, "delete") == 0) {
        return meshsync_txn_delete(txn, collection, &path, NULL, error);
    }
    if (strcmp(what, "add") == 0) {
        return meshsync_txn_add(txn, collection, &path, number_of(json_object_get(op, "number")),
                                error);
    }
    const meshsync_bytes element = part_bytes(json_object_get(op, "element"));
    if (strcmp(what, "set_add") == 0) {
        return meshsync_txn_set_add(txn, collection, parts[0], element, error);
    }
    assert_string_equal(what, "set_remove");
    return meshsync_txn_set_remove(txn, collection, parts[0], element, error);
}

/* One transaction, which ends with the status that the step names. */
static void story_step(meshsync_space *space, const json_t *step)
{
    const json_t *expected = json_object_get(step, "error");
    const json_t *ops = json_object_get(step, "txn");
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(space, &txn, &error));
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; status == MESHSYNC_OK && i < json_array_size(ops); i++) {
        status = story_op(txn, json_array_get(ops, i), &error);
    }
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
    } else {
        status = meshsync_txn_commit(txn, NULL, NULL, &error);
    }
    assert_string_equal(meshsync_status_name(status),
                        expected == NULL ? "MESHSYNC_OK" : json_string_value(expected));
}

/* The collection has exactly these leaves, in this order. */
static void story_state(meshsync_snapshot *snapshot, const char *collection, const json_t *state)
{
    const meshsync_scan_options options = {.size = sizeof options, .deep = 1};
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    API_OK(meshsync_scan_open(snapshot, collection, &options, &scan, &error));
    for (size_t i = 0; i < json_array_size(state); i++) {
        const json_t *wanted = json_array_get(state, i);
        const json_t *value = json_object_get(wanted, "value");
        uint8_t part[MESHSYNC_PATH_BYTES_MAX];
        size_t len = 0;
        meshsync_bytes parts[PARTS_MAX];
        const meshsync_path path = path_of(json_object_get(wanted, "at"), 0, parts);
        API_OK(meshsync_scan_next(scan, &entry, &error));
        for (uint32_t at = 0; at < path.parts_count; at++) {
            API_OK(meshsync_entry_part(entry.key, at, part, &len));
            assert_int_equal(len, parts[at].len);
            assert_memory_equal(part, parts[at].data, len);
        }
        assert_int_equal(meshsync_entry_part(entry.key, (uint32_t)path.parts_count, part, &len),
                         MESHSYNC_E_END);
        if (value != NULL) {
            const meshsync_value expected = value_of(value);
            check_value(&expected, &entry.value);
        }
    }
    assert_int_equal(meshsync_scan_next(scan, &entry, &error), MESHSYNC_E_END);
    meshsync_scan_close(scan);
}

static void story_scan(meshsync_snapshot *snapshot, const json_t *asked)
{
    const json_t *prefix = json_object_get(asked, "prefix"), *from = json_object_get(asked, "from");
    const json_t *until = json_object_get(asked, "until"), *keys = json_object_get(asked, "keys");
    const bool down = json_object_get(asked, "descending") != NULL;
    const meshsync_scan_options options = {
        .size = sizeof options,
        .prefix = prefix == NULL ? (meshsync_bytes){NULL, 0} : part_bytes(prefix),
        .from = from == NULL ? (meshsync_bytes){NULL, 0} : part_bytes(from),
        .until = until == NULL ? (meshsync_bytes){NULL, 0} : part_bytes(until),
        .limit = (uint64_t)json_integer_value(json_object_get(asked, "limit")),
        .direction = down ? MESHSYNC_DESCENDING : MESHSYNC_ASCENDING};
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    size_t count = 0;
    API_OK(meshsync_scan_open(snapshot, json_string_value(json_object_get(asked, "in")), &options,
                              &scan, &error));
    for (size_t i = 0; i < json_array_size(keys); i++) {
        const meshsync_bytes key = part_bytes(json_array_get(keys, i));
        API_OK(meshsync_scan_take(scan, &entry, 1, &count, &error));
        assert_int_equal(entry.key.len, key.len);
        assert_memory_equal(entry.key.data, key.data, key.len);
    }
    assert_int_equal(meshsync_scan_take(scan, &entry, 1, &count, &error), MESHSYNC_E_END);
    meshsync_scan_close(scan);
}

static meshsync_collection_type type_of(const char *name)
{
    return strcmp(name, "register") == 0  ? MESHSYNC_REGISTER
           : strcmp(name, "counter") == 0 ? MESHSYNC_COUNTER
           : strcmp(name, "set") == 0     ? MESHSYNC_SET
                                          : MESHSYNC_MAP;
}

static void run_story(meshsync_node *node, json_t *collections, const json_t *story)
{
    const json_t *steps = json_object_get(story, "steps");
    const json_t *state = json_object_get(story, "state");
    const json_t *scans = json_object_get(story, "scans");
    const char *name = NULL;
    json_t *type = NULL;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    meshsync_snapshot *snapshot = NULL;
    printf("    %s\n", json_string_value(json_object_get(story, "name")));
    API_OK(meshsync_space_create(node, json_string_value(json_object_get(story, "name")), &space,
                                 &error));
    json_object_foreach(collections, name, type)
    {
        API_OK(meshsync_collection_create(space, name, type_of(json_string_value(type)),
                                          MESHSYNC_VIEW_LWW, NULL, 0, &error));
    }
    for (size_t i = 0; i < json_array_size(steps); i++) {
        story_step(space, json_array_get(steps, i));
        kept_free();
    }
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    json_object_foreach(collections, name, type)
    {
        story_state(snapshot, name, json_object_get(state, name));
    }
    for (size_t i = 0; i < json_array_size(scans); i++) {
        story_scan(snapshot, json_array_get(scans, i));
    }
    meshsync_snapshot_close(snapshot);
    kept_free();
}

/* ---- Tests ---- */

struct world {
    char folder[API_PATH_BYTES_MAX];
    meshsync_node *node;
    json_t *file;
};

static int setup(void **state)
{
    static struct world world;
    json_error_t error;
    api_folder(world.folder);
    world.node = api_open(world.folder);
    world.file = json_load_file(VECTORS_FILE, JSON_ALLOW_NUL, &error);
    assert_non_null(world.file);
    *state = &world;
    return 0;
}

static int teardown(void **state)
{
    struct world *world = *state;
    json_decref(world->file);
    meshsync_node_close(world->node);
    api_remove(world->folder);
    return 0;
}

static void test_stories(void **state)
{
    const struct world *world = *state;
    const json_t *stories = json_object_get(world->file, "stories");
    assert_true(json_array_size(stories) > 5);
    for (size_t i = 0; i < json_array_size(stories); i++) {
        run_story(world->node, json_object_get(world->file, "collections"),
                  json_array_get(stories, i));
    }
}

static void check_packed(meshsync_space *space, const char *hex, meshsync_status expected)
{
    const meshsync_value value = {.type = MESHSYNC_VALUE_MSGPACK, .bytes = hex_bytes(hex)};
    meshsync_bytes parts[2];
    const meshsync_path path = api_path(parts, "packed", NULL);
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    const meshsync_status status = meshsync_put(space, "r", parts[0], &value, NULL, &error);
    if (status != expected) {
        fail_msg("%s: %s", hex, meshsync_status_name(status));
    }
    if (status == MESHSYNC_OK) {
        API_OK(meshsync_snapshot_open(space, &snapshot, &error));
        API_OK(meshsync_get(snapshot, "r", &path, &entry, &error));
        check_value(&value, &entry.value);
        meshsync_snapshot_close(snapshot);
    }
    kept_free();
}

static void test_packed_values(void **state)
{
    const struct world *world = *state;
    const json_t *refused = json_object_get(world->file, "refused");
    meshsync_space *space = api_space(world->node);
    size_t count = 0;
    for (int rows = 0; rows < 2; rows++) {
        const json_t *all = json_object_get(world->file, rows ? "rows" : "packed");
        for (size_t i = 0; i < json_array_size(all); i++, count++) {
            const json_t *hex = json_object_get(json_array_get(all, i), "msgpack");
            check_packed(space, json_string_value(hex), MESHSYNC_OK);
        }
    }
    assert_true(count > 5 && json_array_size(refused) > 5);
    for (size_t i = 0; i < json_array_size(refused); i++) {
        check_packed(space, json_string_value(json_array_get(refused, i)), MESHSYNC_E_INVALID);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_stories),
        cmocka_unit_test(test_packed_values),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
