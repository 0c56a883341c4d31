/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, checks and searches the node of vault_kit.h. */
#include "unit/api/vault_kit.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "node/common.h"

static const char vault_content[5000] = "a file with the " VAULT_MARKER;

static meshsync_status vault_answer(void *user, int32_t purpose, uint8_t *secret, size_t *len,
                                    meshsync_error *error)
{
    struct vault_secrets *secrets = user;
    const char *text = purpose == MESHSYNC_SECRET_NEW ? secrets->next : secrets->existing;
    (void)error;
    secrets->asked += 1;
    if (text == NULL) {
        return MESHSYNC_E_NOT_FOUND;
    }
    *len = strlen(text);
    memcpy(secret, text, *len);
    return MESHSYNC_OK;
}

meshsync_options vault_options(const char *folder, struct vault_secrets *secrets)
{
    meshsync_options options = api_options(folder);
    options.secret = vault_answer;
    options.secret_user = secrets;
    options.encrypt = 0;
    options.cost = MESHSYNC_COST_MINIMAL;
    return options;
}

meshsync_status vault_open(const char *folder, const char *secret, int32_t mode,
                           meshsync_node **node, meshsync_error *error)
{
    struct vault_secrets secrets = {.existing = secret};
    meshsync_options options = vault_options(folder, &secrets);
    options.mode = mode;
    return meshsync_node_open(&options, node, error);
}

meshsync_node *vault_new(const char *folder, enum vault_kind kind)
{
    struct vault_secrets secrets = {.next = VAULT_FIRST};
    meshsync_options options = vault_options(folder, &secrets);
    meshsync_error error = {0};
    meshsync_node *node = NULL;
    meshsync_content_writer *writer = NULL;
    meshsync_reference reference;
    options.protect = kind == VAULT_PROTECTED;
    options.encrypt = kind == VAULT_ENCRYPTED;
    API_OK(meshsync_node_open(&options, &node, &error));
    assert_int_equal(secrets.asked, kind != VAULT_PLAIN);
    meshsync_space *space = api_space(node);
    API_OK(meshsync_content_create(space, NULL, &writer, &error));
    API_OK(meshsync_content_write(writer, msy_bytes(vault_content, sizeof vault_content), &error));
    API_OK(meshsync_content_finish(writer, &reference, &error));
    API_OK(meshsync_put(space, "r", meshsync_bytes_of("file"), &reference.value, NULL, &error));
    api_put(space, VAULT_MARKER, VAULT_MARKER);
    msy_addrfile_add_peer(api_own(node)->remember, VAULT_MARKER ".localhost:1");
    API_OK(msy_addrfile_save(api_own(node)->remember, &error));
    return node;
}

void vault_check(const char *folder, const char *secret, int32_t mode)
{
    static char found[sizeof vault_content + 1];
    struct vault_secrets secrets = {.existing = secret};
    const meshsync_options options = vault_options(folder, &secrets);
    meshsync_verify_report report = {.size = sizeof report};
    meshsync_entry entry;
    meshsync_error error = {0};
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_content *content = NULL;
    meshsync_bytes parts[2];
    const meshsync_path path = api_path(parts, "file", NULL);
    size_t got = 0;
    uint32_t peers = 0;
    API_OK(vault_open(folder, secret, mode, &node, &error));
    API_OK(meshsync_space_find(node, "s", &space, &error));
    api_get(space, VAULT_MARKER, found);
    assert_string_equal(found, VAULT_MARKER);
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    API_OK(meshsync_get(snapshot, "r", &path, &entry, &error));
    API_OK(meshsync_content_open(space, &entry.value, NULL, &content, &error));
    API_OK(meshsync_content_read(content, 0, found, sizeof found, &got, &error));
    assert_int_equal(got, sizeof vault_content);
    assert_memory_equal(found, vault_content, got);
    meshsync_content_close(content);
    meshsync_snapshot_close(snapshot);
    if (mode != MESHSYNC_MODE_READ) {
        api_put(space, "key", "goes on");
        API_OK(meshsync_space_verify(space, &report, &error));
    }
    API_OK(meshsync_node_close(node));
    API_OK(meshsync_known_peers_with(&options, &peers, &error));
    assert_int_equal(peers, 1);
}

meshsync_key_info vault_info(const char *folder)
{
    meshsync_key_info info = {.size = sizeof info};
    meshsync_error error = {0};
    API_OK(meshsync_key_inspect(folder, &info, &error));
    return info;
}

struct msy_keys vault_keys(const char *folder, const char *secret)
{
    struct vault_secrets secrets = {.existing = secret};
    const meshsync_options options = vault_options(folder, &secrets);
    struct msy_keyring ring = {.lock_fd = -1};
    meshsync_error error = {0};
    API_OK(msy_keyring_read(&ring, folder, MSY_KEY_WRITE, &error));
    API_OK(msy_keyring_unlock(&ring, &options, MSY_KEY_WRITE, &error));
    return ring.keys;
}

static struct vault_walk {
    meshsync_bytes wanted; /* Without data, the walk hashes. */
    int count;
    uint64_t hash;
} walk;

static int vault_visit(const char *path, const struct stat *about, int type)
{
    static const uint8_t key[16] = {0};
    const size_t size = (size_t)about->st_size;
    walk.hash += msy_hash_short(key, meshsync_bytes_of(path));
    if (type != FTW_F || !S_ISREG(about->st_mode)) {
        return 0;
    }
    uint8_t *bytes = malloc(size + 1);
    FILE *file = fopen(path, "re");
    assert_non_null(file);
    assert_int_equal(fread(bytes, 1, size, file), size);
    if (walk.wanted.data == NULL) {
        walk.hash += msy_hash_short(key, msy_bytes(bytes, size));
    } else {
        walk.count += memmem(bytes, size, walk.wanted.data, walk.wanted.len) != NULL;
    }
    free(bytes);
    return fclose(file);
}

int vault_search(const char *path, const void *bytes, size_t len)
{
    walk = (struct vault_walk){.wanted = {bytes, len}};
    assert_int_equal(ftw(path, vault_visit, 8), 0);
    return walk.count;
}

uint64_t vault_hash(const char *path)
{
    (void)vault_search(path, NULL, 0);
    return walk.hash;
}
