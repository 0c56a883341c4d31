/* SPDX-License-Identifier: Apache-2.0 */
/* The copy that a forced snapshot replaces can be read through the public API, and deleted. An
 * erasure leaves its values in no file. */
#include <stdlib.h>

#include <meshsync/compact.h>
#include <meshsync/erase.h>
#include <meshsync/version.h>

#include "install_kit.h"
#include "secure/keyring.h"
#include "unit/api/api_kit.h"

static const char secret[] = "only in the old copy";

static void put_text(struct kit *kit, const char *text)
{
    struct msy_buf value;
    msy_buf_init(&value, &kit->alloc, INSTALL_BYTES_MAX);
    OK(msy_mp_put_str(&value, msy_key_name(text)));
    OK(kit_put(kit, "values", msy_key_name("key"), msy_bytes(NULL, 0), msy_buf_bytes(&value))
           .status);
    msy_buf_fini(&value);
}

/* Makes a node in `path` that has installed a forced snapshot. */
static void make_node(char *path)
{
    struct kit hub;
    struct kit node;
    struct msy_ticket ticket;
    struct download load;
    struct reports reports = {0};
    uint8_t seed[MSY_SIGN_SEED_BYTES];
    api_folder(path);
    found_space(&hub, 1, &ticket);
    put_text(&hub, secret);
    kit_open(&node, 2, NULL);
    msy_identity_seed(node.identity, seed);
    OK(msy_identity_store(path, seed, NULL));
    open_limited(&node, path, 64 << 20);
    join_space(&node, &ticket);
    send_changes(&node, &hub, 0);
    put_text(&hub, "new");
    write_history(&hub);
    compact(&hub);
    assert_true(download_open(&load, &hub, 0));
    load.cert.flags = MSY_CERT_FORCED;
    sign_again(&load, &hub);
    download_all(&load, &node, 4096, &reports);
    finish_work(&node, &reports);
    assert_non_null(strstr(reports.alarm, MESHSYNC_PREVIOUS_COPY));
    download_close(&load);
    kit_close(&node);
    kit_close(&hub);
}

static void assert_value(meshsync_snapshot *snapshot, const char *text)
{
    meshsync_bytes parts[2];
    meshsync_entry entry;
    meshsync_error error = {0};
    const meshsync_path path = api_path(parts, "key", NULL);
    API_OK(meshsync_get(snapshot, "values", &path, &entry, &error));
    assert_true(msy_bytes_equal(entry.value.bytes, msy_key_name(text)));
    meshsync_snapshot_close(snapshot);
}

static void assert_previous(meshsync_space *space, bool kept)
{
    meshsync_space_info info = {.size = sizeof info};
    meshsync_snapshot *snapshot = NULL;
    meshsync_snapshot *shared = NULL;
    meshsync_error error = {0};
    API_OK(meshsync_space_get_info(space, &info, &error));
    assert_int_equal(info.previous_copy, kept);
    if (!kept) {
        API_FAILS(MESHSYNC_E_NOT_FOUND,
                  meshsync_snapshot_open_at(space, MESHSYNC_PREVIOUS_COPY, &snapshot, &error));
        return;
    }
    API_OK(meshsync_snapshot_open_at(space, MESHSYNC_PREVIOUS_COPY, &snapshot, &error));
    API_OK(meshsync_snapshot_share(snapshot, &shared, &error));
    assert_value(snapshot, secret);
    assert_value(shared, secret);
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    assert_value(snapshot, "new");
}

static bool file_has_secret(const char *folder)
{
    static char bytes[8 << 20];
    char path[API_PATH_BYTES_MAX];
    api_join(path, folder, "data.mdb");
    FILE *file = fopen(path, "rb");
    assert_non_null(file);
    const size_t len = fread(bytes, 1, sizeof bytes, file);
    assert_true(len < sizeof bytes);
    assert_int_equal(fclose(file), 0);
    return memmem(bytes, len, secret, sizeof secret - 1) != NULL;
}

static void run(bool erases)
{
    char path[API_PATH_BYTES_MAX];
    meshsync_bytes parts[2];
    meshsync_space *space = NULL;
    meshsync_error error = {0};
    meshsync_compact_report compacted = {.size = sizeof compacted};
    meshsync_erase_report erased = {.size = sizeof erased};
    meshsync_compact_options options = {
        .size = sizeof options, .flags = MESHSYNC_COMPACT_DROP_PREVIOUS, .dry_run = 1};
    const meshsync_path key = api_path(parts, "key", NULL);
    const meshsync_erasure erasure = {
        .size = sizeof erasure, .collection = "values", .paths = &key, .paths_count = 1};
    uint64_t freed = 0;
    make_node(path);
    assert_true(file_has_secret(path));
    meshsync_node *node = api_open(path);
    API_OK(meshsync_space_find(node, "theirs", &space, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_space_compact(space, &options, &compacted, &error));
    assert_previous(space, true);
    options.dry_run = 0;
    API_OK(erases ? meshsync_erase(space, &erasure, &erased, &error)
                  : meshsync_space_compact(space, &options, &compacted, &error));
    assert_previous(space, false);
    OK(meshsync_node_close(node));
    API_OK(meshsync_shrink(path, &freed, &error));
    assert_false(file_has_secret(path));
    api_remove(path);
}

static void test_read_and_drop(void **state)
{
    (void)state;
    run(false);
}

static void test_erasure_deletes_it(void **state)
{
    (void)state;
    run(true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_read_and_drop),
                                       cmocka_unit_test(test_erasure_deletes_it)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
