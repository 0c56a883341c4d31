/* SPDX-License-Identifier: Apache-2.0 */
/* When the log of an encrypted store exceeds the cache, a read of one key decrypts a few pages
 * instead of whole changes, and a walk through a long history pins few pages. */
#include <stdatomic.h>
#include <stdio.h>

#include "encrypted.h"
#include "node/common.h"
#include "secure/aead.h"
#include "unit/api/api_kit.h"

/* Consecutive keys are in different changes. Each has over 110 pages, so the limit allows a few
 * passes over the log, but not one change per key. */
enum { CHANGES = 6, KEYS = 300, PADDING_BYTES = 450000, PAGES_PER_KEY_MAX = 95 };
enum kind { PUT, PUT_TWICE, ADD, RESET };

static meshsync_error error;
static char folders[2][API_PATH_BYTES_MAX], version[2 * MESHSYNC_TOKEN_BYTES_MAX];
static meshsync_node *nodes[2];
static meshsync_space *space;
static _Atomic uint64_t pages;

/* NOLINTBEGIN: the linker prescribes these names. */
__typeof__(msy_aead_open) __real_msy_aead_open, __wrap_msy_aead_open;
bool __wrap_msy_aead_open(uint8_t *out, meshsync_bytes sealed, meshsync_bytes context,
                          const uint8_t *key)
{
    pages += sealed.len > 4000 ? 1 : 0;
    return __real_msy_aead_open(out, sealed, context, key);
}
/* NOLINTEND */

/* Rows in the memtable need no decryption. */
static void flush(void)
{
    assert_int_equal(msy_store_flush(api_own(nodes[0])->store), MESHSYNC_OK);
    pages = 0;
}

static void few_pages(const char *what)
{
    if (pages > KEYS * PAGES_PER_KEY_MAX) {
        fail_msg("%s decrypted %u pages per key", what, (unsigned)(pages / KEYS));
    }
}
#define FEW_PAGES(call) (flush(), (call), few_pages(#call))

static void few_pins(void)
{
    struct msy_store_stats stats;
    assert_int_equal(msy_store_get_usage(api_own(nodes[0])->store, &stats), MESHSYNC_OK);
    assert_in_range(stats.pinned_bytes_peak, 1, TEST_PINNED_BYTES * 3 / 2);
}

static const meshsync_path *path_of(int key)
{
    static char text[16];
    static meshsync_bytes part;
    static meshsync_path path;
    (void)snprintf(text, sizeof text, "%05d", key);
    path = api_path(&part, text, NULL);
    return &path;
}

static const meshsync_path *field_of(int key)
{
    static meshsync_bytes parts[2];
    static const meshsync_path path = {parts, 2};
    parts[0] = path_of(key)->parts[0];
    parts[1] = meshsync_bytes_of("field");
    return &path;
}

static void put(meshsync_txn *txn, int key, int64_t number)
{
    const meshsync_value value = {.type = MESHSYNC_VALUE_INT, .integer = number};
    API_OK(meshsync_txn_put(txn, "r", path_of(key), &value, NULL, &error));
}

static void pad(meshsync_txn *txn, int change, size_t len)
{
    static uint8_t padding[PADDING_BYTES];
    const meshsync_value value = {.type = MESHSYNC_VALUE_BYTES, .bytes = {padding, len}};
    API_OK(meshsync_txn_put(txn, "r", path_of(KEYS + change), &value, NULL, &error));
}

/* Puts or adds `base + key`. A counter gets the two parts at opposite ends of the change. */
static void write_keys(meshsync_space *to, enum kind kind, int64_t base)
{
    for (int change = 0; change < CHANGES; change++) {
        meshsync_txn *txn = NULL;
        API_OK(meshsync_txn_begin(to, &txn, &error));
        for (int key = change; key < KEYS; key += CHANGES) {
            if (kind == PUT_TWICE) {
                put(txn, key, -1);
            } else if (kind == RESET) {
                API_OK(meshsync_txn_delete(txn, "c", path_of(key), NULL, &error));
            }
            if (kind < ADD) {
                put(txn, key, base + key);
            } else {
                API_OK(meshsync_txn_add(txn, "c", path_of(key), base, &error));
            }
        }
        pad(txn, change, PADDING_BYTES);
        for (int key = change; key < KEYS && kind >= ADD; key += CHANGES) {
            API_OK(meshsync_txn_add(txn, "c", path_of(key), key, &error));
        }
        API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    }
}

static void note_version(void)
{
    meshsync_token token;
    API_OK(meshsync_space_version(space, &token, &error));
    meshsync_token_format(&token, version);
}

static void read_keys(const char *at, const char *collection, uint32_t siblings)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    API_OK(meshsync_snapshot_open_at(space, at, &snapshot, &error));
    for (int key = 0; key < KEYS; key++) {
        meshsync_snapshot_release(snapshot);
        const meshsync_path *path = *collection == 'm' ? field_of(key) : path_of(key);
        API_OK(meshsync_get(snapshot, collection, path, &entry, &error));
        assert_int_equal(entry.value.integer, 1000 + key);
        assert_true(entry.siblings_count >= siblings);
    }
    meshsync_snapshot_close(snapshot);
}

static void undo(const char *to)
{
    const meshsync_undo_selection selection = {.size = sizeof selection, .to = to, .dry_run = 1};
    meshsync_undo_report report = {.size = sizeof report};
    API_OK(meshsync_undo(space, &selection, &report, &error));
}

static void read_the_past(const char *collection, uint32_t siblings)
{
    meshsync_tag_report checked = {.size = sizeof checked};
    meshsync_compact_report compacted = {.size = sizeof compacted};
    FEW_PAGES(read_keys(version, collection, siblings));
    assert_true(pages > 0);
    FEW_PAGES(undo(version));
    FEW_PAGES(API_OK(meshsync_tag_create(space, "old", version, NULL, NULL, &error)));
    if (api_space_version == 0) {
        FEW_PAGES(API_OK(meshsync_space_compact(space, NULL, &compacted, &error)));
    }
    FEW_PAGES(API_OK(meshsync_tag_check(space, "old", &checked, &error)));
    FEW_PAGES(read_keys("old", collection, siblings));
    FEW_PAGES(undo("old"));
}

static void overwritten_values(void **state)
{
    (void)state;
    write_keys(space, PUT, 1000);
    note_version();
    write_keys(space, PUT, 2000);
    read_the_past("r", 1);
}

static void values_written_twice_in_a_change(void **state)
{
    (void)state;
    write_keys(space, PUT_TWICE, 1000);
    note_version();
    write_keys(space, PUT_TWICE, 2000);
    read_the_past("r", 1);
}

static void send_bundle(meshsync_space *from, int to)
{
    const meshsync_content_options plain = {.size = sizeof plain,
                                            .flags = MESHSYNC_ARCHIVE_PLAINTEXT};
    char file[API_PATH_BYTES_MAX];
    api_join(file, folders[to], "bundle");
    API_OK(meshsync_bundle_create_with(from, file, NULL, &plain, NULL, &error));
    API_OK(meshsync_bundle_apply(nodes[to], file, NULL, &error));
    assert_int_equal(remove(file), 0);
}

static void concurrent_values(void **state)
{
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_space *other = NULL;
    (void)state;
    API_OK(meshsync_space_invite(space, 0, ticket, &error));
    API_OK(meshsync_space_join(nodes[1], ticket, NULL, &other, &error));
    send_bundle(space, 1);
    write_keys(space, PUT, 1000);
    write_keys(other, PUT, 1000);
    send_bundle(other, 0);
    note_version();
    FEW_PAGES(read_keys(version, "r", 2));
    write_keys(space, PUT, 2000);
    write_keys(other, PUT, 3000);
    send_bundle(other, 0);
    read_the_past("r", 2);
}

static void counters(void **state)
{
    (void)state;
    write_keys(space, ADD, 5);
    write_keys(space, RESET, 1000);
    note_version();
    write_keys(space, RESET, 7);
    read_the_past("c", 0);
}

static void write_maps(int64_t base)
{
    for (int change = 0; change < CHANGES; change++) {
        meshsync_txn *txn = NULL;
        API_OK(meshsync_txn_begin(space, &txn, &error));
        for (int key = change; key < KEYS; key += CHANGES) {
            const meshsync_value value = {.type = MESHSYNC_VALUE_INT, .integer = base + key};
            API_OK(meshsync_txn_delete(txn, "m", path_of(key), NULL, &error));
            API_OK(meshsync_txn_put(txn, "m", field_of(key), &value, NULL, &error));
        }
        pad(txn, change, PADDING_BYTES);
        API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    }
}

static void replaced_maps(void **state)
{
    (void)state;
    write_maps(5);
    write_maps(1000);
    note_version();
    write_maps(2000);
    read_the_past("m", 1);
}

/* A counter's value depends on the RESET op of each undo, and these undos are large. */
static void a_counter_with_many_undos(void **state)
{
    const meshsync_undo_selection selection = {.size = sizeof selection, .to = version};
    meshsync_undo_report report = {.size = sizeof report};
    (void)state;
    for (int i = 0; i < 80; i++) {
        meshsync_txn *txn = NULL;
        note_version();
        API_OK(meshsync_txn_begin(space, &txn, &error));
        API_OK(meshsync_txn_add(txn, "c", path_of(0), 1, &error));
        pad(txn, i / 2, i % 2 == 0 ? 60000 : 1);
        API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
        if (i % 2 == 1) {
            API_OK(meshsync_undo(space, &selection, &report, &error));
            flush();
        }
    }
    few_pins();
}

static void a_long_access_history(void **state)
{
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    meshsync_grant grant = {.size = sizeof grant, .device = device};
    (void)state;
    API_OK(meshsync_node_id(nodes[1], device));
    for (int i = 0; i < 330; i++) {
        grant.rights = i % 2 == 0 ? MESHSYNC_ROLE_READER : MESHSYNC_ROLE_WRITER;
        if (i == 329) {
            flush();
        }
        API_OK(meshsync_access_grant(space, &grant, &error));
    }
    few_pins();
}

static int setup(void **state)
{
    api_folder(folders[0]);
    api_folder(folders[1]);
    meshsync_options options = api_options(folders[0]);
    test_encrypt(&options);
    options.pinned_bytes_max = TEST_PINNED_BYTES;
    options.store_map_bytes = 1 << 30;
    options.snapshot_ms_max = 100 * API_WAIT_MS;
    API_OK(meshsync_node_open(&options, &nodes[0], &error));
    nodes[1] = api_open(folders[1]);
    api_space_version = *state != NULL ? *(const uint64_t *)*state : 0;
    space = api_space(nodes[0]);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    for (int i = 0; i < 2; i++) {
        assert_int_equal(meshsync_node_close(nodes[i]), MESHSYNC_OK);
        api_remove(folders[i]);
    }
    return 0;
}

int main(void)
{
    static uint64_t unfolded = 2; /* A version of a space. */
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(overwritten_values, setup, teardown),
        cmocka_unit_test_setup_teardown(values_written_twice_in_a_change, setup, teardown),
        cmocka_unit_test_setup_teardown(replaced_maps, setup, teardown),
        cmocka_unit_test_setup_teardown(concurrent_values, setup, teardown),
        cmocka_unit_test_prestate_setup_teardown(counters, setup, teardown, &unfolded),
        cmocka_unit_test_setup_teardown(counters, setup, teardown),
        cmocka_unit_test_setup_teardown(a_counter_with_many_undos, setup, teardown),
        cmocka_unit_test_setup_teardown(a_long_access_history, setup, teardown)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
