/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that a tagged version reads the same on every node, whatever other changes the node has. */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "api/tag_publish.h"
#include "encrypted.h"
#include "node/control_write.h"
#include "state/state.h"

/* Two nodes that meet only when the test carries a bundle. */
struct sites {
    char folder[API_PATH_BYTES_MAX];
    char file[API_PATH_BYTES_MAX];
    meshsync_node *nodes[2];
    meshsync_space *spaces[2];
};

/* Everything that one has comes to the other. */
static void carry(struct sites *sites, int from)
{
    meshsync_error error = {0};
    meshsync_bundle_info info = {.size = sizeof info};
    API_OK(test_bundle_create(sites->spaces[from], sites->file, NULL, &info, &error));
    API_OK(meshsync_bundle_apply(sites->nodes[1 - from], sites->file, &info, &error));
    assert_int_equal(info.rejected + info.pending, 0);
    assert_int_equal(unlink(sites->file), 0);
}

static int sites_open(void **state)
{
    static struct sites sites;
    char path[API_PATH_BYTES_MAX];
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_error error = {0};
    api_folder(sites.folder);
    api_join(sites.file, sites.folder, "bundle");
    for (int i = 0; i < 2; i++) {
        api_join(path, sites.folder, i == 0 ? "a" : "b");
        sites.nodes[i] = api_open(path);
    }
    sites.spaces[0] = api_space(sites.nodes[0]);
    API_OK(meshsync_space_invite(sites.spaces[0], 0, ticket, &error));
    API_OK(meshsync_space_join(sites.nodes[1], ticket, NULL, &sites.spaces[1], &error));
    carry(&sites, 0);
    carry(&sites, 1);
    *state = &sites;
    return 0;
}

static int sites_close(void **state)
{
    struct sites *sites = *state;
    for (int i = 0; i < 2; i++) {
        assert_int_equal(meshsync_node_close(sites->nodes[i]), MESHSYNC_OK);
    }
    api_remove(sites->folder);
    return 0;
}

/* What "r" has at a version, as "a=1 b=2". */
static void expect_at(meshsync_space *space, const char *version, const char *expected)
{
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    char text[200] = "";
    size_t len = 0;
    API_OK(meshsync_snapshot_open_at(space, version, &snapshot, &error));
    API_OK(meshsync_scan_open(snapshot, "r", NULL, &scan, &error));
    while (meshsync_scan_next(scan, &entry, &error) == MESHSYNC_OK) {
        uint8_t key[MESHSYNC_PATH_BYTES_MAX];
        size_t key_len = 0;
        API_OK(meshsync_entry_part(entry.key, 0, key, &key_len));
        len += (size_t)snprintf(text + len, sizeof text - len, "%s%.*s=%.*s", len > 0 ? " " : "",
                                (int)key_len, (const char *)key, (int)entry.value.bytes.len,
                                (const char *)entry.value.bytes.data);
        assert_true(len < sizeof text);
    }
    meshsync_scan_close(scan);
    meshsync_snapshot_close(snapshot);
    assert_string_equal(text, expected);
}

static void expect_checked(meshsync_space *space, const char *name)
{
    meshsync_error error = {0};
    meshsync_tag_report report = {.size = sizeof report};
    API_OK(meshsync_tag_check(space, name, &report, &error));
    assert_true(report.entries > 0);
    assert_memory_equal(report.digest, report.expected, sizeof report.digest);
}

static void make(meshsync_space *space, const char *name, const char *version)
{
    meshsync_error error = {0};
    API_OK(meshsync_tag_create(space, name, version, NULL, NULL, &error));
}

/* With a status, and words that say what to do. */
static void fails_with(meshsync_status status, meshsync_status expected,
                       const meshsync_error *error, const char *words)
{
    assert_int_equal(status, expected);
    if (strstr(error->message, words) == NULL) {
        fail_msg("\"%s\" does not say \"%s\"", error->message, words);
    }
}

/* The other site had written more before the tag came, and goes on afterwards. */
static void test_reads_the_same_at_both(void **state)
{
    struct sites *sites = *state;
    meshsync_error error = {0};
    api_put(sites->spaces[0], "a", "1");
    api_put(sites->spaces[0], "b", "1");
    carry(sites, 0);
    api_put(sites->spaces[1], "b", "of the other site");
    api_put(sites->spaces[1], "x", "of the other site");
    API_OK(meshsync_delete(sites->spaces[1], "r", meshsync_bytes_of("a"), NULL, &error));
    API_OK(meshsync_add(sites->spaces[1], "c", meshsync_bytes_of("n"), 4, NULL, &error));
    API_OK(meshsync_add(sites->spaces[0], "c", meshsync_bytes_of("n"), 1, NULL, &error));
    api_put(sites->spaces[0], "c", "2");
    make(sites->spaces[0], "v1", NULL);
    api_put(sites->spaces[0], "c", "3");
    carry(sites, 0);
    for (int i = 0; i < 2; i++) {
        expect_at(sites->spaces[i], "v1", "a=1 b=1 c=2");
        expect_checked(sites->spaces[i], "v1");
    }
    carry(sites, 1);
    api_put(sites->spaces[0], "a", "4");
    expect_at(sites->spaces[0], "v1", "a=1 b=1 c=2");
    expect_checked(sites->spaces[0], "v1");
    /* The other site tags what it has, which is more. */
    make(sites->spaces[1], "v2", NULL);
    carry(sites, 1);
    for (int i = 0; i < 2; i++) {
        expect_at(sites->spaces[i], "v2", "b=of the other site c=3 x=of the other site");
        expect_checked(sites->spaces[i], "v2");
    }
}

/* A tag of a token, of a time, and of another tag. */
static void test_names_earlier_versions(void **state)
{
    struct sites *sites = *state;
    meshsync_space *space = sites->spaces[0];
    meshsync_error error = {0};
    meshsync_token token;
    char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
    api_put(space, "a", "1");
    API_OK(meshsync_add(space, "c", meshsync_bytes_of("n"), 4, NULL, &error));
    make(space, "v1", NULL);
    API_OK(meshsync_space_version(space, &token, &error));
    meshsync_token_format(&token, text);
    api_put(space, "a", "2");
    API_OK(meshsync_delete(space, "c", meshsync_bytes_of("n"), NULL, &error));
    make(space, "again", "v1");
    make(space, "of a token", text);
    make(space, "of a time", "2999-01-01");
    carry(sites, 0);
    for (int i = 0; i < 2; i++) {
        expect_at(sites->spaces[i], "again", "a=1");
        expect_at(sites->spaces[i], "of a token", "a=1");
        expect_at(sites->spaces[i], "of a time", "a=2");
        expect_checked(sites->spaces[i], "again");
        expect_checked(sites->spaces[i], "of a token");
        expect_checked(sites->spaces[i], "of a time");
    }
}

/* Names in order, an alias as "prod>v1". */
static void list(meshsync_space *space, char text[200])
{
    meshsync_error error = {0};
    meshsync_tag tag = {.size = sizeof tag, .name = ""};
    size_t len = 0;
    text[0] = '\0';
    meshsync_status status;
    while ((status = meshsync_tag_next(space, tag.name, &tag, &error)) == MESHSYNC_OK) {
        len += (size_t)snprintf(text + len, 200 - len, "%s%s%s%s%s", len > 0 ? " " : "", tag.name,
                                tag.of[0] != '\0' ? ">" : "", tag.of, tag.clash != 0 ? "!" : "");
        assert_true(len < 200);
    }
    assert_int_equal(status, MESHSYNC_E_END);
}

static void expect_list(struct sites *sites, const char *expected)
{
    char text[200];
    for (int i = 0; i < 2; i++) {
        list(sites->spaces[i], text);
        assert_string_equal(text, expected);
    }
}

static void test_tells_who_when_and_why(void **state)
{
    struct sites *sites = *state;
    meshsync_error error = {0};
    meshsync_tag tag = {.size = sizeof tag};
    meshsync_token token;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    char text[200];
    list(sites->spaces[0], text);
    assert_string_equal(text, "");
    API_OK(meshsync_tag_create(sites->spaces[1], "v1", NULL, "für das Training", &token, &error));
    carry(sites, 1);
    API_OK(meshsync_wait(sites->spaces[0], &token, 0, 0, &error)); /* Which has the tag then. */
    API_OK(meshsync_tag_next(sites->spaces[0], "", &tag, &error));
    API_OK(meshsync_node_id(sites->nodes[1], id));
    assert_string_equal(tag.name, "v1");
    assert_string_equal(tag.note, "für das Training");
    assert_string_equal(tag.of, "");
    assert_memory_equal(tag.device, id, sizeof id);
    assert_int_equal(tag.version.len, token.len);
    assert_memory_equal(tag.version.bytes, token.bytes, token.len);
    assert_true(tag.hlc >> 16 > 1600000000000);
    API_FAILS(MESHSYNC_E_END, meshsync_tag_next(sites->spaces[0], "v1", &tag, &error));
}

/* Consumers read at "prod", and get the new version when it is moved. */
static void test_rolls_out_by_an_alias(void **state)
{
    struct sites *sites = *state;
    meshsync_space *space = sites->spaces[0];
    meshsync_error error = {0};
    api_put(space, "a", "1");
    make(space, "v1", NULL);
    api_put(space, "a", "2");
    make(space, "v2", NULL);
    API_OK(meshsync_tag_alias(space, "prod", "v1", NULL, &error));
    API_OK(meshsync_tag_alias(space, "eu", "prod", NULL, &error));
    carry(sites, 0);
    expect_at(sites->spaces[1], "prod", "a=1");
    expect_at(sites->spaces[1], "eu", "a=1");
    API_OK(meshsync_tag_alias(space, "prod", "v2", NULL, &error));
    carry(sites, 0);
    expect_at(sites->spaces[1], "eu", "a=2");
    expect_checked(sites->spaces[1], "eu");
    expect_list(sites, "eu>prod prod>v2 v1 v2");

    fails_with(meshsync_tag_delete(space, "v2", NULL, &error), MESHSYNC_E_STATE, &error,
               "\"prod\" stands for \"v2\"");
    API_OK(meshsync_tag_delete(space, "eu", NULL, &error));
    API_OK(meshsync_tag_delete(space, "prod", NULL, &error));
    API_OK(meshsync_tag_delete(space, "v2", NULL, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_tag_delete(space, "v2", NULL, &error));
    carry(sites, 0);
    expect_list(sites, "v1");
    meshsync_snapshot *snapshot = NULL;
    fails_with(meshsync_snapshot_open_at(sites->spaces[1], "v2", &snapshot, &error),
               MESHSYNC_E_NOT_FOUND, &error, "wait until it has arrived");
    make(space, "v2", NULL); /* What was deleted is free. */
}

static void test_never_changes_a_tag(void **state)
{
    struct sites *sites = *state;
    meshsync_space *space = sites->spaces[0];
    meshsync_error error = {0};
    char long_note[MESHSYNC_TAG_NOTE_BYTES_MAX + 2];
    static const char *const bad[] = {
        "",      "now",  "2026-07-01", "2026-07", "2026-13-77", "time:1", "2026-07-01T12:00Z",
        "time:", "\xff", "2026-7-1 12"};
    static const char *const good[] = {"v1", "2026-07-01-nightly", "7", "AQ", "für Zoë", "a/b.c@d"};
    memset(long_note, 'x', sizeof long_note);
    long_note[sizeof long_note - 1] = '\0';
    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++) {
        make(space, good[i], NULL);
        API_FAILS(MESHSYNC_E_EXISTS, meshsync_tag_create(space, good[i], NULL, NULL, NULL, &error));
    }
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        API_FAILS(MESHSYNC_E_INVALID, meshsync_tag_create(space, bad[i], NULL, NULL, NULL, &error));
        API_FAILS(MESHSYNC_E_INVALID, meshsync_tag_alias(space, bad[i], "v1", NULL, &error));
    }
    meshsync_token token;
    char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
    API_OK(meshsync_space_version(space, &token, &error));
    meshsync_token_format(&token, text);
    API_FAILS(MESHSYNC_E_INVALID, meshsync_tag_create(space, text, NULL, NULL, NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_tag_create(space, "x", NULL, long_note, NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_tag_create(space, "x", NULL, "\xff", NULL, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_tag_create(space, "x", "none", NULL, NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_tag_create(space, "x", "2026-99", NULL, NULL, &error));

    API_FAILS(MESHSYNC_E_EXISTS, meshsync_tag_alias(space, "v1", "7", NULL, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_tag_alias(space, "prod", "none", NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_tag_alias(space, "prod", "prod", NULL, &error));
    API_OK(meshsync_tag_alias(space, "prod", "v1", NULL, &error));
    API_OK(meshsync_tag_alias(space, "eu", "prod", NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_tag_alias(space, "prod", "eu", NULL, &error));
    fails_with(meshsync_tag_create(space, "prod", NULL, NULL, NULL, &error), MESHSYNC_E_EXISTS,
               &error, "alias");
}

/* Two sites give one name to different data, and neither is taken for the other. */
static void test_two_of_one_name_are_told(void **state)
{
    struct sites *sites = *state;
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_tag_report report = {.size = sizeof report};
    make(sites->spaces[0], "same", NULL);
    make(sites->spaces[1], "same", NULL); /* Of the same data. */
    make(sites->spaces[0], "prod is", NULL);
    API_OK(meshsync_tag_alias(sites->spaces[0], "prod", "same", NULL, &error));
    api_put(sites->spaces[1], "b", "1");
    make(sites->spaces[1], "v1", NULL);
    API_OK(meshsync_tag_alias(sites->spaces[1], "prod", "v1", NULL, &error)); /* The last one. */
    api_put(sites->spaces[0], "a", "1");
    make(sites->spaces[0], "v1", NULL);
    carry(sites, 0);
    carry(sites, 1);
    expect_list(sites, "prod>v1 prod is same v1!");
    for (int i = 0; i < 2; i++) {
        meshsync_space *space = sites->spaces[i];
        expect_at(space, "same", "");
        fails_with(meshsync_snapshot_open_at(space, "v1", &snapshot, &error), MESHSYNC_E_CONFLICT,
                   &error, "two nodes concurrently created the tag \"v1\"");
        API_FAILS(MESHSYNC_E_CONFLICT, meshsync_snapshot_open_at(space, "prod", &snapshot, &error));
        API_FAILS(MESHSYNC_E_CONFLICT, meshsync_tag_check(space, "v1", &report, &error));
        API_FAILS(MESHSYNC_E_EXISTS, meshsync_tag_create(space, "v1", NULL, NULL, NULL, &error));
        API_FAILS(MESHSYNC_E_EXISTS, meshsync_tag_alias(space, "v1", "same", NULL, &error));
    }
    API_OK(meshsync_tag_delete(sites->spaces[0], "prod", NULL, &error));
    API_OK(meshsync_tag_delete(sites->spaces[0], "v1", NULL, &error));
    make(sites->spaces[0], "v1", NULL);
    carry(sites, 0);
    expect_at(sites->spaces[1], "v1", "a=1 b=1");
}

/* A record as other programs may write it. */
static void write_record(meshsync_space *space, const char *name, const struct msy_buf *array)
{
    meshsync_error error = {0};
    meshsync_space *own = msy_handle_object(space, MSY_HANDLE_SPACE);
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    const struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                      .condition = MESHSYNC_IF_ANY,
                                      .path = {path, msy_tag_path(path, msy_key_name(name))},
                                      .payload = msy_buf_bytes(array)};
    assert_non_null(own);
    API_OK(msy_admin_write(own, &intent, NULL, &error));
}

/* [1, [[actor, 1, prefix]], digest, ""] of an actor that nobody knows. */
static void put_foreign(struct msy_buf *array, uint32_t digest_bytes)
{
    static const uint8_t bytes[MESHSYNC_DIGEST_BYTES];
    assert_int_equal(msy_mp_put_array(array, 4), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_uint(array, 1), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_array(array, 1), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_array(array, 3), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_bin(array, msy_bytes(bytes, 16)), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_uint(array, 1), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_bin(array, msy_bytes(bytes, 8)), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_bin(array, msy_bytes(bytes, digest_bytes)), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_str(array, msy_bytes(NULL, 0)), MESHSYNC_OK);
}

/* What the tag names is not all here; and records that this version cannot read are left alone. */
static void test_says_what_is_missing(void **state)
{
    struct sites *sites = *state;
    meshsync_space *space = sites->spaces[0];
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    struct msy_alloc alloc;
    struct msy_buf array;
    char text[200];
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&array, &alloc, 4096);
    put_foreign(&array, MESHSYNC_DIGEST_BYTES);
    write_record(space, "foreign", &array);
    fails_with(meshsync_snapshot_open_at(space, "foreign", &snapshot, &error), MESHSYNC_E_NOT_FOUND,
               &error, "have not arrived yet; wait for them");
    msy_buf_reset(&array);
    put_foreign(&array, 16);
    write_record(space, "later", &array);
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_snapshot_open_at(space, "later", &snapshot, &error));
    API_FAILS(MESHSYNC_E_EXISTS, meshsync_tag_create(space, "later", NULL, NULL, NULL, &error));
    API_FAILS(MESHSYNC_E_EXISTS, meshsync_tag_alias(space, "later", "foreign", NULL, &error));
    list(space, text);
    assert_string_equal(text, "foreign");
    API_OK(meshsync_tag_delete(space, "later", NULL, &error));
    make(space, "later", NULL);

    /* Two sites each made an alias of the other's. */
    msy_buf_reset(&array);
    assert_int_equal(msy_mp_put_array(&array, 2), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_uint(&array, 1), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_str(&array, msy_key_name("round")), MESHSYNC_OK);
    write_record(space, "round", &array);
    fails_with(meshsync_snapshot_open_at(space, "round", &snapshot, &error), MESHSYNC_E_STATE,
               &error, "forms a cycle");
    msy_buf_fini(&array);
}

/* Collections are read as they were then, too. */
static void test_has_the_view_of_then(void **state)
{
    struct sites *sites = *state;
    meshsync_error error = {0};
    const struct timespec pause = {.tv_nsec = 5000000};
    api_put(sites->spaces[0], "a", "5");
    (void)nanosleep(&pause, NULL);       /* Within one millisecond either could be the last. */
    api_put(sites->spaces[1], "a", "3"); /* Written last, and smaller. */
    carry(sites, 0);
    carry(sites, 1);
    make(sites->spaces[0], "v1", NULL);
    API_OK(meshsync_collection_create(sites->spaces[0], "r", MESHSYNC_REGISTER, MESHSYNC_VIEW_MAX,
                                      NULL, 0, &error));
    carry(sites, 0);
    for (int i = 0; i < 2; i++) {
        char text[64];
        expect_at(sites->spaces[i], "v1", "a=3");
        api_get(sites->spaces[i], "a", text);
        assert_string_equal(text, "5");
    }
}

static void test_publishes_everything_or_nothing(void **state)
{
    struct sites *sites = *state;
    meshsync_space *space = sites->spaces[0];
    meshsync_error error = {0};
    meshsync_token token;
    meshsync_tag tag = {.size = sizeof tag};
    char text[64];
    struct msy_tag_annotation record = {
        "r", {(const uint8_t *)"log", 3}, meshsync_value_string("1"), NULL};
    struct msy_tag_publication what = {"p1", "z", NULL, NULL, "named", "main", "", &record, 1};
    api_put(space, "a", "1");
    make(space, "z", NULL);
    api_put(space, "a", "2");
    API_OK(msy_tag_publish(space, &what, &token, &error));
    record.value = meshsync_value_string("2");
    what.name = "p2";
    assert_int_equal(msy_tag_publish(space, &what, NULL, &error), MESHSYNC_E_CONFLICT);
    what.alias_was = "p1";
    assert_int_equal(msy_tag_publish(space, &what, NULL, &error), MESHSYNC_E_EXISTS);
    what.second_name = NULL;
    record.collection = "absent";
    assert_int_equal(msy_tag_publish(space, &what, NULL, &error), MESHSYNC_E_NOT_FOUND);
    carry(sites, 0);
    for (int i = 0; i < 3; i++) {
        API_OK(meshsync_tag_next(sites->spaces[1], tag.name, &tag, &error));
        assert_memory_equal(tag.version.bytes, token.bytes, token.len);
        expect_at(sites->spaces[1], tag.name, "a=1");
        expect_checked(sites->spaces[1], tag.name);
    }
    api_get(sites->spaces[1], "log", text);
    assert_string_equal(text, "1");
    make(space, "z2", NULL);
    what.version = "z2";
    record.collection = "r";
    record.condition = &(meshsync_condition){.kind = MESHSYNC_IF_ABSENT};
    assert_int_equal(msy_tag_publish(space, &what, NULL, &error), MESHSYNC_E_CONFLICT);
    record.condition = NULL;
    API_OK(msy_tag_publish(space, &what, NULL, &error));
    expect_at(space, "main", "a=2 log=1");

    const char *const old[] = {"p1", "absent", "named", "p2"};
    assert_int_equal(msy_tags_delete(space, old, 4, UINT64_MAX, &error), MESHSYNC_E_STATE);
    API_OK(msy_tags_delete(space, old, 3, 1, &error)); /* The caller has not seen them. */
    expect_at(space, "p1", "a=1");
    API_OK(msy_tags_delete(space, old, 3, UINT64_MAX, &error));
    API_OK(meshsync_tag_next(space, "main", &tag, &error));
    assert_string_equal(tag.name, "p2");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_publishes_everything_or_nothing, sites_open,
                                        sites_close),
        cmocka_unit_test_setup_teardown(test_reads_the_same_at_both, sites_open, sites_close),
        cmocka_unit_test_setup_teardown(test_names_earlier_versions, sites_open, sites_close),
        cmocka_unit_test_setup_teardown(test_tells_who_when_and_why, sites_open, sites_close),
        cmocka_unit_test_setup_teardown(test_rolls_out_by_an_alias, sites_open, sites_close),
        cmocka_unit_test_setup_teardown(test_never_changes_a_tag, sites_open, sites_close),
        cmocka_unit_test_setup_teardown(test_two_of_one_name_are_told, sites_open, sites_close),
        cmocka_unit_test_setup_teardown(test_says_what_is_missing, sites_open, sites_close),
        cmocka_unit_test_setup_teardown(test_has_the_view_of_then, sites_open, sites_close)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
