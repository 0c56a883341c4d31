/* SPDX-License-Identifier: Apache-2.0 */
/* The cases of the public functions that write and read bundles and other archives. */
#include "fault/api_cases.h"

#include "encrypted.h"

meshsync_status case_bundle(struct api_world *world)
{
    meshsync_bundle_info info = {.size = sizeof info};
    const char *file = world->files[3];
    case_unlink(world, file);
    meshsync_status status = meshsync_bundle_request(world->spaces[1], file, &world->error);
    case_unlink(world, file);
    if (status == MESHSYNC_OK) {
        status = meshsync_bundle_create(world->spaces[0], file, NULL, &info, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_bundle_apply(world->nodes[0], file, &info, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_bundle_apply_trusted(world->nodes[0], file, &info, &world->error);
    }
    case_unlink(world, file);
    return status;
}

/* The cases of contents have left files in the space. */
meshsync_status case_archives(struct api_world *world)
{
    const meshsync_content_options whole = {.size = sizeof whole,
                                            .flags = MESHSYNC_ARCHIVE_CONTENT};
    const char *file = world->files[3];
    meshsync_error *error = &world->error;
    case_forget(world, world->files[2]);
    meshsync_status status =
        meshsync_bundle_create_with(world->spaces[0], file, NULL, &whole, NULL, error);
    status = status == MESHSYNC_OK
                 ? meshsync_bundle_apply_with(world->nodes[0], file, NULL, NULL, error)
                 : status;
    case_unlink(world, file);
    status = status == MESHSYNC_OK
                 ? meshsync_node_backup_with(world->nodes[0], file, &whole, NULL, error)
                 : status;
    status = status == MESHSYNC_OK
                 ? test_restore_with(file, world->files[2], NULL, NULL, NULL, error)
                 : status;
    case_unlink(world, file);
    return status;
}
