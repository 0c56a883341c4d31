/* SPDX-License-Identifier: Apache-2.0 */
/* The case of the public functions for a space's storage. */
#include <stdio.h>

#include <meshsync/storage.h>

#include "fault/api_cases.h"

meshsync_status case_storage(struct api_world *world)
{
    const meshsync_cold_tier incomplete = {.size = sizeof incomplete};
    meshsync_storage_info info = {.size = sizeof info};
    meshsync_error *error = &world->error;
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    char folder[API_PATH_BYTES_MAX], url[API_PATH_BYTES_MAX];
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    api_join(folder, world->folder, "visitor");
    api_join(url, folder, "storage");
    /* A node that is not started makes no visits of its own. */
    const meshsync_options options = case_options(world, folder);
    case_pause(world, true);
    meshsync_status status = meshsync_node_open(&options, &node, error);
    status = status == MESHSYNC_OK ? meshsync_space_create(node, "s", &space, error) : status;
    status = status == MESHSYNC_OK ? meshsync_node_id(node, id) : status;
    case_pause(world, false);
    assert_int_equal(meshsync_storage_register(node, url, &incomplete, NULL), MESHSYNC_E_INVALID);
    status = status == MESHSYNC_OK ? meshsync_storage_add(space, url, NULL, NULL, error) : status;
    status = status == MESHSYNC_OK ? meshsync_storage_locate(space, url, error) : status;
    status = status == MESHSYNC_OK ? meshsync_storage_sync(space, NULL, error) : status;
    status = status == MESHSYNC_OK ? meshsync_storage_confirm(space, id, error) : status;
    status = status == MESHSYNC_OK ? meshsync_storage_wait(node, 0, error) : status;
    status = status == MESHSYNC_OK ? meshsync_storage_drain(node, error) : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_storage_recover(node, "r", url, "no key", NULL, error);
        assert_int_not_equal(status, MESHSYNC_OK);
        status = status == MESHSYNC_E_INVALID ? MESHSYNC_OK : status;
    }
    status = status == MESHSYNC_OK ? meshsync_storage_get(space, &info, error) : status;
    assert_true(status != MESHSYNC_OK || (info.envelopes > 0 && info.unsent_changes == 0));
    status = status == MESHSYNC_OK ? meshsync_storage_unconfirmed_at(space, 0, id, error) : status;
    status = status == MESHSYNC_E_END ? meshsync_storage_remove(space, error) : status;
    status = status == MESHSYNC_OK ? meshsync_storage_add(space, url, NULL, NULL, error) : status;
    status = status == MESHSYNC_OK ? meshsync_storage_abandon(space, error) : status;
    case_pause(world, true);
    assert_true(node == NULL || meshsync_node_close(node) == MESHSYNC_OK);
    case_pause(world, false);
    case_forget(world, folder);
    return status;
}
