/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a collection reports the columns of its rows on every node, and that columns can only
 * be appended.
 */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static meshsync_field field_of(const char *name, const char *type)
{
    meshsync_field field = {.size = sizeof field};
    (void)snprintf(field.name, sizeof field.name, "%s", name);
    (void)snprintf(field.type, sizeof field.type, "%s", type);
    return field;
}

/* The columns of "r" are the first count of these. */
static void expect(meshsync_space *space, const meshsync_field *fields, uint32_t count)
{
    meshsync_error error = {0};
    meshsync_field found = {.size = sizeof found};
    meshsync_collection_info info = {.size = sizeof info};
    API_OK(meshsync_collection_find(space, "r", &info, &error));
    assert_int_equal(info.fields, count);
    for (uint32_t i = 0; i < count; i++) {
        API_OK(meshsync_collection_field_at(space, "r", i, &found, &error));
        assert_string_equal(found.name, fields[i].name);
        assert_string_equal(found.type, fields[i].type);
    }
    API_FAILS(MESHSYNC_E_END, meshsync_collection_field_at(space, "r", count, &found, &error));
}

static void test_growing(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_token before = {0};
    meshsync_token after = {0};
    meshsync_field fields[] = {field_of("delay", "f4"), field_of("carrier", "str"),
                               field_of("Größe", "")};
    meshsync_field other[] = {fields[0], field_of("carrier", "bytes")};
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    expect(space, fields, 0);
    API_OK(meshsync_collection_set_fields(space, "r", fields, 2, &error));
    expect(space, fields, 2);
    API_OK(meshsync_collection_set_fields(space, "r", fields, 3, &error));
    expect(space, fields, 3);

    /* The same again writes nothing; less, or another type, is refused. */
    API_OK(meshsync_space_version(space, &before, &error));
    API_OK(meshsync_collection_set_fields(space, "r", fields, 3, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_collection_set_fields(space, "r", fields, 2, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_collection_set_fields(space, "r", other, 2, &error));
    API_OK(meshsync_space_version(space, &after, &error));
    assert_int_equal(after.len, before.len);
    assert_memory_equal(after.bytes, before.bytes, after.len);

    /* Other changes of the schema keep them, and so does another opening. */
    API_OK(meshsync_collection_set_priority(space, "r", MESHSYNC_PRIORITY_BULK, &error));
    API_OK(meshsync_collection_create(space, "r", MESHSYNC_REGISTER, MESHSYNC_VIEW_MAX, NULL, 0,
                                      &error));
    expect(space, fields, 3);
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    node = api_open(folder);
    API_OK(meshsync_space_find(node, "s", &space, &error));
    expect(space, fields, 3);
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
}

static void test_refused(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_field fields[] = {field_of("a", "f4"), field_of("a", "f8")};
    meshsync_field found = {.size = sizeof found};
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    API_FAILS(MESHSYNC_E_INVALID, meshsync_collection_set_fields(space, "r", fields, 2, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_collection_set_fields(space, "r", fields, 0, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_collection_set_fields(space, "r", NULL, 1, &error));
    API_FAILS(MESHSYNC_E_LIMIT,
              meshsync_collection_set_fields(space, "r", fields, MESHSYNC_FIELDS_MAX + 1, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND,
              meshsync_collection_set_fields(space, "none", fields, 1, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_collection_field_at(space, "none", 0, &found, &error));
    fields[0].name[0] = '\0';
    API_FAILS(MESHSYNC_E_INVALID, meshsync_collection_set_fields(space, "r", fields, 1, &error));
    memset(fields[0].name, 'x', sizeof fields[0].name);
    API_FAILS(MESHSYNC_E_INVALID, meshsync_collection_set_fields(space, "r", fields, 1, &error));
    fields[0] = field_of("\xff", "f4");
    API_FAILS(MESHSYNC_E_INVALID, meshsync_collection_set_fields(space, "r", fields, 1, &error));
    expect(space, fields, 0);

    /* As many as there can be. */
    meshsync_field *many = calloc(MESHSYNC_FIELDS_MAX, sizeof *many);
    assert_non_null(many);
    for (uint32_t i = 0; i < MESHSYNC_FIELDS_MAX; i++) {
        char name[MESHSYNC_NAME_BYTES_MAX + 1];
        (void)snprintf(name, sizeof name, "%064u", (unsigned)i);
        many[i] = field_of(name, "123456789012345678901234567890");
    }
    API_OK(meshsync_collection_set_fields(space, "r", many, MESHSYNC_FIELDS_MAX, &error));
    API_OK(meshsync_collection_field_at(space, "r", MESHSYNC_FIELDS_MAX - 1, &found, &error));
    assert_string_equal(found.name, many[MESHSYNC_FIELDS_MAX - 1].name);
    free(many);
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
}

/* Two places that are not in touch set different columns. One of both counts, at both. */
static void test_two_places(void **state)
{
    char folders[2][API_PATH_BYTES_MAX];
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_node *nodes[2];
    meshsync_space *spaces[2];
    meshsync_error error = {0};
    meshsync_token token = {0};
    meshsync_field found[2] = {{.size = sizeof found[0]}, {.size = sizeof found[1]}};
    const meshsync_field fields[2][2] = {{field_of("a", "f4"), field_of("b", "f4")},
                                         {field_of("a", "f4"), field_of("c", "str")}};
    (void)state;
    for (int i = 0; i < 2; i++) {
        api_folder(folders[i]);
        nodes[i] = api_open(folders[i]);
    }
    API_OK(meshsync_space_create(nodes[0], "s", &spaces[0], &error));
    API_OK(meshsync_space_invite(spaces[0], 0, ticket, &error));
    API_OK(meshsync_space_join(nodes[1], ticket, NULL, &spaces[1], &error));
    for (int i = 0; i < 2; i++) {
        API_OK(meshsync_collection_create(spaces[i], "r", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                          NULL, 0, &error));
        API_OK(meshsync_collection_set_fields(spaces[i], "r", fields[i], 2, &error));
    }
    for (int i = 0; i < 2; i++) {
        API_OK(meshsync_node_start(nodes[i], &error));
    }
    API_OK(meshsync_node_listen(nodes[0], "127.0.0.1:0", address, &error));
    API_OK(meshsync_peer_add(nodes[1], address, &error));
    for (int i = 0; i < 2; i++) {
        API_OK(meshsync_space_version(spaces[i], &token, &error));
        API_OK(meshsync_wait(spaces[1 - i], &token, 0, API_WAIT_MS, &error));
    }
    for (int i = 0; i < 2; i++) {
        API_OK(meshsync_collection_field_at(spaces[i], "r", 1, &found[i], &error));
    }
    assert_string_equal(found[0].name, found[1].name);
    expect(spaces[0], fields[found[0].name[0] == 'b' ? 0 : 1], 2);
    expect(spaces[1], fields[found[0].name[0] == 'b' ? 0 : 1], 2);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(meshsync_node_close(nodes[i]), MESHSYNC_OK);
        api_remove(folders[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_growing),
        cmocka_unit_test(test_refused),
        cmocka_unit_test(test_two_places),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
