/* SPDX-License-Identifier: Apache-2.0 */
/* The case of the public functions for synced folders. */
#include "fault/api_cases.h"

#define THEN(call) (status = status == MESHSYNC_OK ? (call) : status)

static int32_t count_item(void *user, const meshsync_folder_item *item)
{
    *(uint64_t *)user += item->kind == MESHSYNC_FOLDER_CONFLICT;
    return 0;
}

meshsync_status case_folder(struct api_world *world)
{
    static meshsync_folder_info info = {.size = sizeof info};
    const meshsync_value value = meshsync_value_string("text");
    meshsync_space *space = world->spaces[0];
    meshsync_error *error = &world->error;
    char directory[API_PATH_BYTES_MAX];
    uint8_t bytes[MESHSYNC_FILE_KEY_BYTES_MAX];
    meshsync_bytes key = {bytes, 0};
    uint64_t conflicts = 0;
    api_join(directory, world->folder, "synced");
    /* The previous try may have ended in the middle of this call. */
    meshsync_status status = meshsync_folder_remove(space, "synced", error);
    status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    THEN(meshsync_folder_expect(space, error));
    THEN(meshsync_folder_add(space, "synced", directory, NULL, error));
    THEN(meshsync_folder_sync(space, "synced", API_WAIT_MS, error));
    THEN(meshsync_folder_wait(space, "synced", 0, NULL, error));
    THEN(meshsync_file_key("d/file", bytes, &key.len, error));
    THEN(meshsync_file_path(key, &value, info.directory, error));
    THEN(meshsync_put(space, "synced", key, &value, NULL, error));
    THEN(meshsync_folder_release(space, "synced", "d", NULL, error));
    THEN(meshsync_folder_get(space, "synced", NULL, NULL, error));
    THEN(meshsync_folder_restore(space, "synced", "d", NULL, error));
    THEN(meshsync_folder_approve(space, "synced", NULL, NULL, error));
    THEN(meshsync_folder_publish(space, "synced", NULL, NULL, error));
    THEN(meshsync_folder_list(space, "synced", 127, count_item, &conflicts, error));
    THEN(meshsync_folder_verify(world->nodes[0], error));
    meshsync_folder_stall stall = {.size = sizeof stall};
    THEN(meshsync_folder_stall_at(space, "synced", 0, &stall, error));
    status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    THEN(meshsync_folder_at(space, 0, &info, error));
    THEN(meshsync_folder_get_info(space, "synced", &info, error));
    assert_true(status != MESHSYNC_OK || (conflicts == 0 && info.files + info.problems >= 1));
    return THEN(meshsync_folder_remove(space, "synced", error));
}
