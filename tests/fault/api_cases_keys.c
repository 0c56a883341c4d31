/* SPDX-License-Identifier: Apache-2.0 */
/* The cases of the public functions for the keys and the folder of a closed node. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meshsync/fleet.h>
#include <meshsync/private.h>
#include <meshsync/resync.h>
#include <meshsync/ticket.h>

#include "encrypted.h"
#include "fault/api_cases.h"
#include "unit/api/vault_kit.h"

static void keys_note_opening(void *opening, meshsync_private_state *state)
{
    *(uint64_t *)opening = state->opening;
    state->bytes[state->len++] = 1;
}

static void keys_count_call(void *calls)
{
    *(int *)calls += 1;
}

/* Reads the private file that was written before the node was encrypted. */
static meshsync_status keys_read_private(meshsync_node *node, meshsync_error *error)
{
    uint8_t found[4];
    size_t len = 0;
    int32_t lost = 1;
    uint64_t copy = 0;
    int calls = 0;
    meshsync_status status = meshsync_private_locked(node, "a", keys_count_call, &calls, error);
    assert_int_equal(calls, status == MESHSYNC_OK);
    status = status == MESHSYNC_OK ? meshsync_private_copy_id(node, &copy, error) : status;
    uint64_t opening = 0;
    int32_t is_open = 0;
    status = status == MESHSYNC_OK
                 ? meshsync_private_update(node, "b", keys_note_opening, &opening, error)
                 : status;
    status =
        status == MESHSYNC_OK ? meshsync_private_is_open(node, opening, &is_open, error) : status;
    assert_true(status != MESHSYNC_OK || is_open == 1);
    status = status == MESHSYNC_OK ? meshsync_private_lost(node, &lost, error) : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_private_read(node, "a", found, sizeof found, &len, error);
    }
    assert_true(status != MESHSYNC_OK || (lost == 0 && len == 4 && memcmp(found, "kept", 4) == 0));
    return status;
}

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
    meshsync_options plain = case_options(world, folder);
    plain.encrypt = 0;
    meshsync_status status = meshsync_node_open(&plain, &node, error);
    if (status == MESHSYNC_OK) {
        status = meshsync_private_write(node, "a", meshsync_bytes_of("kept"), error);
    }
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    node = NULL;
    status = status == MESHSYNC_OK ? meshsync_key_protect(&options, error) : status;
    status = status == MESHSYNC_OK ? meshsync_key_unprotect(&options, error) : status;
    status = status == MESHSYNC_OK ? meshsync_encrypt(&options, error) : status;
    status = status == MESHSYNC_OK ? meshsync_shrink_with(&options, NULL, error) : status;
    meshsync_journal_damage damage = {.size = sizeof damage};
    status = status == MESHSYNC_OK ? meshsync_salvage(&options, &damage, error) : status;
    status = status == MESHSYNC_OK ? meshsync_known_peers_with(&options, &count, error) : status;
    status = status == MESHSYNC_OK ? meshsync_node_open(&options, &node, error) : status;
    status = status == MESHSYNC_OK ? keys_read_private(node, error) : status;
    status = status == MESHSYNC_OK ? meshsync_node_key_info(node, &info, error) : status;
    status = status == MESHSYNC_OK ? meshsync_node_journal_damage(node, &damage, error) : status;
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

meshsync_status case_rotate(struct api_world *world)
{
    const meshsync_options options = case_options(world, world->files[0]);
    uint32_t count = 0;
    const meshsync_status status =
        meshsync_key_discard(&options, MESHSYNC_ROTATE_ANYWAY, &count, &world->error);
    return status == MESHSYNC_OK
               ? meshsync_key_rotate(&options, MESHSYNC_ROTATE_ANYWAY, &world->error)
               : status;
}

meshsync_status case_restore(struct api_world *world)
{
    case_forget(world, world->files[2]);
    return test_restore(world->files[1], world->files[2], &world->error);
}

meshsync_status case_known_peers(struct api_world *world)
{
    uint32_t count = 0;
    return meshsync_known_peers(world->folder, &count, &world->error);
}

static void case_write(const char *path, const char *text)
{
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    (void)fputs(text, file);
    (void)fclose(file);
}

/* A store that a failed restore left away is there again for the next. What was set aside before
 * stays as it is, whatever fails. */
meshsync_status case_set_aside(struct api_world *world)
{
    char data[API_PATH_BYTES_MAX];
    char before[API_PATH_BYTES_MAX];
    char now[API_PATH_BYTES_MAX];
    struct stat found;
    api_join(data, world->files[2], "data.mdb");
    api_join(before, world->files[2], "data.mdb.damaged-1");
    api_join(now, world->files[2], "data.mdb.damaged-2");
    case_pause(world, true);
    if (access(world->files[2], F_OK) != 0) {
        (void)mkdir(world->files[2], 0700);
    }
    if (access(data, F_OK) != 0) {
        case_write(data, "damaged");
    }
    case_write(before, "old");
    (void)unlink(now);
    case_pause(world, false);
    meshsync_status status = meshsync_set_aside(world->files[2], &world->error);
    case_pause(world, true);
    assert_int_equal(stat(before, &found), 0);
    assert_int_equal(found.st_size, 3);
    case_pause(world, false);
    return status;
}

meshsync_status case_shrink(struct api_world *world)
{
    const meshsync_options options = case_options(world, world->files[0]);
    const meshsync_status status = test_shrink(options.path, NULL, &world->error);
    return status == MESHSYNC_OK ? meshsync_migrate(&options, "0.4", &world->error) : status;
}

meshsync_status case_ticket_and_resync(struct api_world *world)
{
    meshsync_space *space = world->spaces[0];
    meshsync_error *error = &world->error;
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    const meshsync_invite invite = {.size = sizeof invite};
    meshsync_status status = meshsync_invite_create(space, &invite, ticket, error);
    status = status == MESHSYNC_OK ? meshsync_ticket_id(ticket, id, error) : status;
    status = status == MESHSYNC_OK ? meshsync_space_resync(space, id, 0, 0, error) : status;
    assert_int_not_equal(status, MESHSYNC_OK); /* No member has that id. */
    return status == MESHSYNC_E_CONFLICT || status == MESHSYNC_E_TIMEOUT ? MESHSYNC_OK : status;
}

meshsync_status case_fleet(struct api_world *world)
{
    meshsync_space *space = world->spaces[0];
    meshsync_error *error = &world->error;
    meshsync_snapshot *first = NULL;
    meshsync_snapshot *second = NULL;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    char text[MESHSYNC_REPORT_BYTES_MAX] = "";
    meshsync_status status = meshsync_node_id(world->nodes[0], id);
    status = status == MESHSYNC_OK ? meshsync_report_set(space, "battery", "low", error) : status;
    status =
        status == MESHSYNC_OK ? meshsync_report_at(space, id, "battery", 0, text, error) : status;
    assert_true(status != MESHSYNC_OK || strcmp(text, "low") == 0);
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(space, &first, error) : status;
    status = status == MESHSYNC_OK ? meshsync_snapshot_open_beside(first, space, &second, error)
                                   : status;
    meshsync_snapshot_close(first);
    meshsync_snapshot_close(second);
    return status;
}
