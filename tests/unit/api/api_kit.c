/* SPDX-License-Identifier: Apache-2.0 */
/* Shared helpers for the public API tests. */
#include "unit/api/api_kit.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "encrypted.h"
#include "node/handle_table.h"
#include "node/space_create_join_leave.h"
#include "secure/keyring.h"
#include "store/store.h"

void api_check_ok(meshsync_status status, const meshsync_error *error, const char *call,
                  const char *file, int line)
{
    if (status != MESHSYNC_OK) {
        print_error("%s: %s: %s\n", call, meshsync_status_name(status), error->message);
        _fail(file, line);
    }
}

void api_check_fails(meshsync_status expected, meshsync_status status, meshsync_error *error,
                     const char *call, const char *file, int line)
{
    if (status != expected) {
        print_error("%s: %s, not %s: %s\n", call, meshsync_status_name(status),
                    meshsync_status_name(expected), status == MESHSYNC_OK ? "" : error->message);
        _fail(file, line);
    }
    if (error->status != expected || error->message[0] == '\0') {
        print_error("%s: no words of its own\n", call);
        _fail(file, line);
    }
    memset(error, 0, sizeof *error);
}

void api_folder(char *path)
{
    const char *under = getenv("TMPDIR");
    (void)snprintf(path, API_PATH_BYTES_MAX, "%s/meshsync-api-XXXXXX",
                   under == NULL ? "/tmp" : under);
    assert_non_null(mkdtemp(path));
}

void api_let_on(void)
{
    const struct timespec millisecond = {.tv_nsec = 1000000};
    (void)nanosleep(&millisecond, NULL);
}

void api_join(char *path, const char *folder, const char *name)
{
    (void)snprintf(path, API_PATH_BYTES_MAX, "%.300s/%.180s", folder, name);
}

static int api_remove_one(const char *path, const struct stat *found, int kind, struct FTW *walk)
{
    (void)found;
    (void)kind;
    (void)walk;
    return remove(path);
}

void api_remove(const char *path)
{
    assert_int_equal(nftw(path, api_remove_one, 16, FTW_DEPTH | FTW_PHYS), 0);
}

meshsync_options api_options(const char *path)
{
    meshsync_options options = test_options(path);
    options.store_map_bytes = (uint64_t)256 << 20;
    options.retry_ms_max = 200;
    return options;
}

struct meshsync_node *api_own(const meshsync_node *node)
{
    struct meshsync_node *own = msy_handle_object(node, MSY_HANDLE_NODE);
    assert_non_null(own);
    return own;
}

meshsync_node *api_open(const char *path)
{
    meshsync_error error = {0};
    meshsync_options options = api_options(path);
    meshsync_node *node = NULL;
    API_OK(meshsync_node_open(&options, &node, &error));
    return node;
}

void api_collections(meshsync_space *space)
{
    meshsync_error error = {0};
    API_OK(meshsync_collection_create(space, "r", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, NULL, 0,
                                      &error));
    API_OK(meshsync_collection_create(space, "c", MESHSYNC_COUNTER, MESHSYNC_VIEW_LWW, NULL, 0,
                                      &error));
    API_OK(
        meshsync_collection_create(space, "t", MESHSYNC_SET, MESHSYNC_VIEW_LWW, NULL, 0, &error));
    API_OK(
        meshsync_collection_create(space, "m", MESHSYNC_MAP, MESHSYNC_VIEW_LWW, NULL, 0, &error));
}

uint64_t api_space_version;

meshsync_space *api_space(meshsync_node *node)
{
    const meshsync_space_plan plan = {
        .size = sizeof plan,
        .version = api_space_version == 1 ? MSY_PLAN_VERSION_1_FOR_TESTS : api_space_version};
    meshsync_error error = {0};
    meshsync_space *space = NULL;
    API_OK(meshsync_space_create_with(node, "s", &plan, NULL, &space, &error));
    api_collections(space);
    return space;
}

void api_pair(char folders[2][API_PATH_BYTES_MAX], meshsync_node *nodes[2],
              meshsync_space *spaces[2])
{
    meshsync_error error = {0};
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    for (int i = 0; i < 2; i++) {
        api_folder(folders[i]);
        nodes[i] = api_open(folders[i]);
        API_OK(meshsync_node_start(nodes[i], &error));
    }
    spaces[0] = api_space(nodes[0]);
    API_OK(meshsync_node_listen(nodes[0], "127.0.0.1:0", NULL, &error));
    API_OK(meshsync_space_invite(spaces[0], 0, ticket, &error));
    API_OK(meshsync_space_join(nodes[1], ticket, NULL, &spaces[1], &error));
}

void api_put(meshsync_space *space, const char *key, const char *value)
{
    meshsync_error error = {0};
    meshsync_value text = meshsync_value_string(value);
    API_OK(meshsync_put(space, "r", meshsync_bytes_of(key), &text, NULL, &error));
}

void api_get(meshsync_space *space, const char *key, char *text)
{
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_bytes part;
    meshsync_path path = api_path(&part, key, NULL);
    text[0] = '\0';
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    meshsync_status status = meshsync_get(snapshot, "r", &path, &entry, &error);
    if (status == MESHSYNC_OK) {
        assert_true(entry.value.bytes.len < 64);
        memcpy(text, entry.value.bytes.data, entry.value.bytes.len);
        text[entry.value.bytes.len] = '\0';
    } else {
        assert_int_equal(status, MESHSYNC_E_NOT_FOUND);
    }
    meshsync_snapshot_close(snapshot);
}

meshsync_path api_path(meshsync_bytes *parts, const char *key, const char *field)
{
    meshsync_path path = {parts, field == NULL ? 1 : 2};
    parts[0] = meshsync_bytes_of(key);
    if (field != NULL) {
        parts[1] = meshsync_bytes_of(field);
    }
    return path;
}

void api_put_in(meshsync_txn *txn, const char *key, const char *value)
{
    meshsync_error error = {0};
    meshsync_bytes part;
    meshsync_path path = api_path(&part, key, NULL);
    meshsync_value text = meshsync_value_string(value);
    API_OK(meshsync_txn_put(txn, "r", &path, &text, NULL, &error));
}

meshsync_status test_open_store(const struct msy_store_options *options, struct msy_store **store,
                                meshsync_error *error)
{
    const meshsync_options secret = test_options(options->path);
    struct msy_store_options keyed = *options;
    struct msy_keyring *ring = NULL;
    if (test_encrypted() && msy_keyring_new(&ring, NULL) == MESHSYNC_OK &&
        msy_keyring_read(ring, options->path, MSY_KEY_READ, NULL) == MESHSYNC_OK &&
        msy_keyring_unlock(ring, &secret, MSY_KEY_READ, NULL) == MESHSYNC_OK) {
        keyed.key = msy_keyring_store_key(ring);
    }
    const meshsync_status status = msy_store_open_lmdb(&keyed, store, error);
    msy_keyring_free(ring);
    return status;
}
