/* SPDX-License-Identifier: Apache-2.0 */
/* The case of the public functions for secrets and encryption. */
#include "fault/api_cases.h"
#include "unit/api/vault_kit.h"

meshsync_status case_encryption(struct api_world *world)
{
    struct vault_secrets secrets = {.existing = VAULT_FIRST, .next = VAULT_FIRST};
    meshsync_key_info info = {.size = sizeof info};
    meshsync_error *error = &world->error;
    meshsync_node *node = NULL;
    char folder[API_PATH_BYTES_MAX];
    char backup[API_PATH_BYTES_MAX];
    uint8_t key[MESHSYNC_UNLOCK_KEY_BYTES];
    uint32_t count = 0;
    api_join(folder, world->folder, "vault");
    api_join(backup, world->folder, "vault.backup");
    meshsync_options options = vault_options(folder, &secrets);
    options.allocate = world->memory != NULL ? fail_memory_realloc : NULL;
    options.allocate_user = world->memory;
    case_forget(world, folder);
    case_unlink(world, backup);
    meshsync_status status = case_open_at(world, folder);
    status = status == MESHSYNC_OK ? meshsync_key_protect(&options, error) : status;
    status = status == MESHSYNC_OK ? meshsync_key_unprotect(&options, error) : status;
    status = status == MESHSYNC_OK ? meshsync_encrypt(&options, error) : status;
    status = status == MESHSYNC_OK ? meshsync_shrink_with(&options, NULL, error) : status;
    status = status == MESHSYNC_OK ? meshsync_known_peers_with(&options, &count, error) : status;
    status = status == MESHSYNC_OK ? meshsync_node_open(&options, &node, error) : status;
    status = status == MESHSYNC_OK ? meshsync_node_key_info(node, &info, error) : status;
    status = status == MESHSYNC_OK ? meshsync_node_unlock_key(node, key, error) : status;
    status = status == MESHSYNC_OK ? meshsync_node_backup(node, backup, error) : status;
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    case_forget(world, folder);
    status =
        status == MESHSYNC_OK ? meshsync_restore_into(backup, &options, NULL, NULL, error) : status;
    status = status == MESHSYNC_OK ? meshsync_key_inspect(folder, &info, error) : status;
    assert_true(status != MESHSYNC_OK || info.is_encrypted == 1);
    return status;
}
