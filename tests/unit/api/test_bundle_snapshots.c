/* SPDX-License-Identifier: Apache-2.0 */
/* Tests bundles from nodes that have compacted: they carry certificates, and images if the receiver
 * lacks discarded changes. */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <meshsync/sim.h>

#include "encrypted.h"
#include "files/sealed_file.h"
#include "node/common.h"
#include "wire/message_snapshot.h"

enum { HEADER_BYTES = 128, AT_VERSION = 16, AT_LENGTH = 72, FILE_BYTES_MAX = 4 << 20, NODES = 3 };

static meshsync_error error;
static char folder[API_PATH_BYTES_MAX], file[API_PATH_BYTES_MAX], request[API_PATH_BYTES_MAX];
static meshsync_node *nodes[NODES];
static meshsync_space *spaces[NODES];

static void open_nodes(uint64_t space_version)
{
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    api_folder(folder);
    api_join(file, folder, "bundle");
    api_join(request, folder, "request");
    api_space_version = space_version;
    for (int i = 0; i < NODES; i++) {
        char path[API_PATH_BYTES_MAX];
        api_join(path, folder, (const char[]){(char)('0' + i), '\0'});
        nodes[i] = api_open(path);
        if (i == 0) {
            spaces[0] = api_space(nodes[0]);
        } else {
            API_OK(meshsync_space_invite(spaces[0], 0, ticket, &error));
            API_OK(meshsync_space_join(nodes[i], ticket, NULL, &spaces[i], &error));
        }
    }
}

static int setup(void **state)
{
    (void)state;
    open_nodes(0);
    return 0;
}

/* In a version 1 space, every member signs when it compacts. */
static int setup_version_1(void **state)
{
    (void)state;
    open_nodes(1);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    for (int i = 0; i < NODES; i++) {
        meshsync_verify_report report = {.size = sizeof report};
        API_OK(meshsync_space_verify(spaces[i], &report, &error));
        assert_int_equal(meshsync_node_close(nodes[i]), MESHSYNC_OK);
    }
    api_remove(folder);
    return 0;
}

/* Writes a bundle at node `from`, in reply to a request of node `to` unless that is negative. */
static meshsync_bundle_info create(int from, int to)
{
    meshsync_bundle_info info = {.size = sizeof info};
    (void)unlink(file);
    (void)unlink(request);
    if (to >= 0) {
        API_OK(meshsync_bundle_request(spaces[to], request, &error));
    }
    API_OK(test_bundle_create(spaces[from], file, to >= 0 ? request : NULL, &info, &error));
    return info;
}

static meshsync_bundle_info apply(meshsync_node *node)
{
    meshsync_bundle_info info = {.size = sizeof info};
    API_OK(meshsync_bundle_apply(node, file, &info, &error));
    assert_int_equal(info.pending, 0);
    return info;
}

static meshsync_bundle_info carry(int from, int to)
{
    (void)create(from, to);
    return apply(nodes[to]);
}

static void overwrite_and_compact(meshsync_space *space, const char *key, const char *value)
{
    meshsync_compact_report report = {.size = sizeof report};
    for (int i = 0; i < 5; i++) {
        api_put(space, key, i < 4 ? "old" : value);
    }
    API_OK(meshsync_space_compact(space, NULL, &report, &error));
    assert_true(report.changes >= 4);
}

static void expect(meshsync_space *space, const char *key, const char *value)
{
    char text[64];
    api_get(space, key, text);
    assert_string_equal(text, value);
}

static void assert_converged(int a, int b)
{
    meshsync_digest ours = {.size = sizeof ours};
    meshsync_digest theirs = {.size = sizeof theirs};
    (void)carry(a, b);
    (void)carry(b, a);
    API_OK(meshsync_space_digest(spaces[a], &ours, &error));
    API_OK(meshsync_space_digest(spaces[b], &theirs, &error));
    assert_memory_equal(&ours, &theirs, sizeof ours);
}

static uint32_t held_snapshots(int at)
{
    struct msy_pins pins = {.txn = NULL};
    struct msy_slot slot;
    uint32_t count = 0;
    API_OK(msy_node_begin_read(api_own(nodes[at]), &pins.txn, &error));
    pins.space = msy_space_in(pins.txn, 1);
    while (msy_pins_next_slot(&pins, &slot) == MESHSYNC_OK) {
        count += msy_slot_seals(&slot) ? 1 : 0;
    }
    msy_node_end_read(pins.txn);
    return count;
}

/* ---- Editing a bundle ---- */

static uint8_t bytes[FILE_BYTES_MAX];
static size_t bytes_len; /* Without the checksum. */

static void load(void)
{
    FILE *in = fopen(file, "rb");
    assert_non_null(in);
    bytes_len = fread(bytes, 1, sizeof bytes, in) - MSY_HASH_BYTES;
    assert_int_equal(fclose(in), 0);
}

/* Writes the edited bundle with a correct length and checksum. */
static void save(void)
{
    struct msy_alloc alloc;
    struct msy_file out = {.fd = -1, .label = "the file", .alloc = &alloc, .header = bytes};
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_put_be64(bytes + AT_LENGTH, bytes_len - HEADER_BYTES);
    assert_int_equal(unlink(file), 0);
    API_OK(msy_file_create(&out, file, NULL, &error));
    API_OK(msy_file_write(&out, bytes, bytes_len, 0, &error));
    API_OK(msy_file_seal(&out, bytes_len, &error));
    msy_file_close(&out);
}

/* Returns the offset after message number `index` of this type. */
static size_t message_end(uint8_t wanted, int index)
{
    for (size_t at = HEADER_BYTES;;) {
        uint8_t type = 0;
        uint32_t len = 0;
        assert_true(at < bytes_len);
        msy_message_head(bytes + at, &type, &len);
        at += MSY_MESSAGE_HEAD_BYTES + len;
        if (type == wanted && index-- == 0) {
            return at;
        }
    }
}

static uint8_t *find_text(const char *text)
{
    for (size_t at = 0; at + strlen(text) <= bytes_len; at++) {
        if (memcmp(bytes + at, text, strlen(text)) == 0) {
            return bytes + at;
        }
    }
    return NULL;
}

/* Makes the image of node 0 span several messages. */
static void put_large_values(void)
{
    static const uint8_t large[100000];
    const meshsync_value value = meshsync_value_bytes(large, sizeof large);
    for (char key[] = "a"; key[0] < 'i'; key[0]++) {
        API_OK(meshsync_put(spaces[0], "r", meshsync_bytes_of(key), &value, NULL, &error));
    }
}

/* ---- Tests ---- */

static void test_a_newcomer_installs_and_passes_it_on(void **state)
{
    (void)state;
    put_large_values();
    overwrite_and_compact(spaces[0], "k", "sealed");
    api_put(spaces[0], "later", "unsealed");
    const meshsync_bundle_info made = create(0, -1);
    assert_int_equal(made.snapshots, 1);
    assert_in_range(made.changes, 1, 3);
    load();
    assert_int_equal(msy_get_be32(bytes + AT_VERSION), 2);
    assert_int_equal(apply(nodes[1]).installed, 1);
    expect(spaces[1], "k", "sealed");
    expect(spaces[1], "later", "unsealed");
    const meshsync_bundle_info again = apply(nodes[1]);
    assert_int_equal(again.snapshots, 1);
    assert_int_equal(again.installed + again.accepted, 0);
    assert_int_equal(carry(1, 2).installed, 1);
    expect(spaces[2], "k", "sealed");
    assert_converged(0, 2);
}

static void test_a_lagging_node_keeps_its_own_writes(void **state)
{
    (void)state;
    api_put(spaces[0], "deleted", "1");
    (void)carry(0, 1);
    api_put(spaces[1], "own", "kept");
    API_OK(meshsync_delete(spaces[0], "r", meshsync_bytes_of("deleted"), NULL, &error));
    overwrite_and_compact(spaces[0], "k", "new");
    assert_int_equal(carry(0, 1).installed, 1);
    expect(spaces[1], "own", "kept");
    expect(spaces[1], "deleted", "");
    expect(spaces[1], "k", "new");
    assert_converged(0, 1);
}

static void test_a_node_with_every_change_adopts(void **state)
{
    meshsync_compact_report report = {.size = sizeof report};
    (void)state;
    api_put(spaces[0], "k", "1");
    api_put(spaces[0], "k", "2");
    api_put(spaces[0], "k", "3");
    (void)carry(0, 1);
    (void)carry(0, 2);
    API_OK(meshsync_space_compact(spaces[0], NULL, &report, &error));
    assert_true(report.changes > 0);
    assert_int_equal(create(0, 1).snapshots, 0);
    load();
    assert_int_equal(msy_get_be32(bytes + AT_VERSION), 1);
    assert_int_equal(held_snapshots(1), 0);
    (void)apply(nodes[1]);
    assert_int_equal(held_snapshots(1), 1);

    assert_int_equal(create(0, -1).snapshots, 1); /* An image that is not needed is ignored. */
    assert_int_equal(apply(nodes[2]).installed, 0);
    assert_int_equal(held_snapshots(2), 1);
}

static void test_concurrent_snapshots(void **state)
{
    (void)state;
    assert_converged(0, 1);
    overwrite_and_compact(spaces[0], "zero", "0");
    overwrite_and_compact(spaces[1], "one", "1");
    assert_int_equal(carry(1, 0).installed, 1);
    assert_int_equal(create(0, 1).snapshots, 1);
    assert_int_equal(carry(0, 2).installed, 2);
    expect(spaces[2], "zero", "0");
    expect(spaces[2], "one", "1");
    assert_converged(2, 1);
}

static meshsync_status read_tag(int at, const char *tag, const char *key, const char *value)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, key, NULL);
    const meshsync_status status = meshsync_snapshot_open_at(spaces[at], tag, &snapshot, &error);
    if (status == MESHSYNC_OK) {
        API_OK(meshsync_get(snapshot, "r", &path, &entry, &error));
        assert_true(msy_bytes_equal(entry.value.bytes, meshsync_bytes_of(value)));
        meshsync_snapshot_close(snapshot);
    }
    return status;
}

static void test_older_tags_are_carried(void **state)
{
    (void)state;
    api_put(spaces[0], "same", "unchanged");
    (void)carry(0, 2);
    put_large_values();
    api_put(spaces[0], "k", "first");
    API_OK(meshsync_tag_create(spaces[0], "v1", NULL, NULL, NULL, &error));
    put_large_values();
    api_put(spaces[0], "k", "second");
    API_OK(meshsync_tag_create(spaces[0], "v2", NULL, NULL, NULL, &error));
    overwrite_and_compact(spaces[0], "k", "now");
    assert_int_equal(carry(0, 1).installed, 1);
    API_OK(read_tag(1, "v1", "k", "first"));
    API_OK(read_tag(1, "v1", "same", "unchanged"));
    API_OK(read_tag(1, "v2", "k", "second"));

    /* This node has overwritten a value that the differences leave out, so it asks again. */
    api_put(spaces[2], "same", "overwritten");
    assert_int_equal(carry(1, 2).installed, 1);
    assert_int_not_equal(read_tag(2, "v1", "same", "unchanged"), MESHSYNC_OK);
    assert_int_equal(carry(1, 2).snapshots, 0);
    API_OK(read_tag(2, "v1", "same", "unchanged"));
    API_OK(read_tag(2, "v2", "k", "second"));
}

static void test_erased_values_need_no_trust(void **state)
{
    meshsync_erase_report report = {.size = sizeof report};
    meshsync_txn *txn = NULL;
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, "secret", NULL);
    const meshsync_erasure erasure = {
        .size = sizeof erasure, .collection = "r", .paths = &path, .paths_count = 1};
    (void)state;
    API_OK(meshsync_txn_begin(spaces[0], &txn, &error));
    api_put_in(txn, "secret", "confidential");
    api_put_in(txn, "public", "stays");
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    overwrite_and_compact(spaces[0], "k", "v");
    API_OK(meshsync_erase(spaces[0], &erasure, &report, &error));
    assert_int_equal(carry(0, 1).installed, 1);
    load();
    assert_null(find_text("confidential"));
    expect(spaces[1], "secret", "");
    expect(spaces[1], "public", "stays");
}

static void test_an_altered_bundle_installs_nothing(void **state)
{
    meshsync_collection_info info = {.size = sizeof info};
    (void)state;
    put_large_values();
    overwrite_and_compact(spaces[0], "k", "genuine");
    for (int edit = 0; edit < 4; edit++) {
        (void)create(0, -1);
        load();
        switch (edit) {
        case 0: *find_text("genuine") = 'G'; break;
        case 1: bytes[message_end(MSY_MESSAGE_SNAPSHOT, 0) - 1] ^= 1; break; /* The signature. */
        case 2: bytes_len = message_end(MSY_MESSAGE_IMAGE, 0); break;
        default: msy_put_be32(bytes + AT_VERSION, 1); break;
        }
        save();
        API_FAILS(MESHSYNC_E_PROTOCOL, meshsync_bundle_apply(nodes[1], file, NULL, &error));
        API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_collection_find(spaces[1], "r", &info, &error));
    }
    assert_int_equal(carry(0, 1).installed, 1);
    expect(spaces[1], "k", "genuine");
}

/* An interrupted download may have ended in the middle of one of the bundle's messages. */
static void test_staged_rows_are_skipped(void **state)
{
    struct msy_snapshot_message snapshot;
    struct msy_image_message image;
    struct msy_image_row row;
    struct msy_cursor cursor;
    (void)state;
    put_large_values();
    overwrite_and_compact(spaces[0], "k", "v");
    (void)create(0, -1);
    load();
    const size_t ends[3] = {message_end(MSY_MESSAGE_VECTOR, 0) + MSY_MESSAGE_HEAD_BYTES,
                            message_end(MSY_MESSAGE_SNAPSHOT, 0),
                            message_end(MSY_MESSAGE_IMAGE, 0)};
    const size_t image_at = ends[1] + MSY_MESSAGE_HEAD_BYTES;
    assert_true(msy_message_get_snapshot(msy_bytes(bytes + ends[0], ends[1] - ends[0]), &snapshot));
    assert_true(msy_message_get_image(msy_bytes(bytes + image_at, ends[2] - image_at), &image));
    msy_cursor_init(&cursor, image.rows);
    API_OK(msy_image_row_read(&cursor, &row));
    struct msy_work *work = msy_work_new(api_own(nodes[1]));
    struct msy_answer answer;
    const struct msy_image_batch batch = {
        .sender = api_own(nodes[2])->id,
        .certificate = snapshot.certificate,
        .rows = msy_bytes(image.rows.data, image.rows.len - msy_cursor_left(&cursor))};
    API_OK(msy_image_batch_write(&batch, &work->bytes));
    work->event.type = MSY_REPLICA_IMAGE;
    work->event.space = 1;
    work->event.bytes = msy_buf_bytes(&work->bytes);
    API_OK(msy_writer_call(&api_own(nodes[1])->writer, work, &answer));
    assert_int_equal(answer.received.result, MSY_STAGED_MORE);
    assert_int_equal(apply(nodes[1]).installed, 1);
    expect(spaces[1], "k", "v");
}

static void test_a_client_process_installs(void **state)
{
    char path[API_PATH_BYTES_MAX];
    meshsync_node *client = NULL;
    meshsync_space *space = NULL;
    (void)state;
    api_put(spaces[0], "k", "tagged");
    API_OK(meshsync_tag_create(spaces[0], "v1", NULL, NULL, NULL, &error));
    overwrite_and_compact(spaces[0], "k", "v");
    (void)create(0, 1);
    API_OK(meshsync_node_share(nodes[1], 0, &error));
    api_join(path, folder, "1");
    meshsync_options options = api_options(path);
    options.mode = MESHSYNC_MODE_CLIENT;
    API_OK(meshsync_node_open(&options, &client, &error));
    API_OK(meshsync_space_find(client, "s", &space, &error));
    assert_int_equal(apply(client).installed, 1);
    expect(space, "k", "v");
    expect(spaces[1], "k", "v");
    API_OK(read_tag(1, "v1", "k", "tagged"));
    assert_int_equal(meshsync_node_close(client), MESHSYNC_OK);
}

static void test_a_full_store_says_what_it_lacks(void **state)
{
    static const uint8_t large[1 << 20];
    const meshsync_value value = meshsync_value_bytes(large, sizeof large);
    char path[API_PATH_BYTES_MAX];
    (void)state;
    for (char key[] = "a"; key[0] < 'e'; key[0]++) {
        API_OK(meshsync_put(spaces[0], "r", meshsync_bytes_of(key), &value, NULL, &error));
    }
    overwrite_and_compact(spaces[0], "k", "v");
    (void)create(0, 1);
    assert_int_equal(meshsync_node_close(nodes[1]), MESHSYNC_OK);
    api_join(path, folder, "1");
    meshsync_options options = api_options(path);
    options.store_bytes_max = 4 << 20;
    API_OK(meshsync_node_open(&options, &nodes[1], &error));
    API_OK(meshsync_space_find(nodes[1], "s", &spaces[1], &error));
    assert_int_equal(meshsync_bundle_apply(nodes[1], file, NULL, &error), MESHSYNC_E_DISK_FULL);
    assert_non_null(strstr(error.message, "more bytes"));
}

static void test_a_simulated_node_installs(void **state)
{
    const meshsync_sim_collection collection = {"r", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW};
    meshsync_sim_options options;
    meshsync_sim *sim = NULL;
    meshsync_node *handles[2];
    meshsync_space *simulated[2];
    (void)state;
    meshsync_sim_options_init(&options, sizeof options);
    options.nodes_count = 2;
    API_OK(meshsync_sim_new(&options, &sim, &error));
    API_OK(meshsync_sim_begin(sim, &collection, 1, &error));
    API_OK(meshsync_sim_node(sim, 0, &handles[0], &error));
    API_OK(meshsync_space_find(handles[0], "sim", &simulated[0], &error));
    for (int i = 0; i < 5; i++) {
        api_put(simulated[0], "k", "old");
    }
    API_OK(meshsync_sim_settle(sim, 600000, &error));
    overwrite_and_compact(simulated[0], "k", "v");
    API_OK(test_bundle_create(simulated[0], file, NULL, NULL, &error));
    API_OK(meshsync_sim_disk_lose(sim, 1, MESHSYNC_SIM_KEY_KEPT, &error));
    API_OK(meshsync_sim_cut(sim, (meshsync_sim_pair){0, 1}));
    API_OK(meshsync_sim_space_join(sim, 1, &error));
    API_OK(meshsync_sim_node(sim, 1, &handles[1], &error));
    assert_int_equal(apply(handles[1]).installed, 1);
    API_OK(meshsync_space_find(handles[1], "sim", &simulated[1], &error));
    expect(simulated[1], "k", "v");
    meshsync_sim_free(sim);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_newcomer_installs_and_passes_it_on),
        TEST(test_a_lagging_node_keeps_its_own_writes),
        cmocka_unit_test_setup_teardown(test_a_node_with_every_change_adopts, setup_version_1,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_concurrent_snapshots, setup_version_1, teardown),
        TEST(test_older_tags_are_carried),
        TEST(test_erased_values_need_no_trust),
        TEST(test_an_altered_bundle_installs_nothing),
        TEST(test_staged_rows_are_skipped),
        TEST(test_a_client_process_installs),
        TEST(test_a_full_store_says_what_it_lacks),
        TEST(test_a_simulated_node_installs)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
