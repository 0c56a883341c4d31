/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the single file of a share, and reports how a share differs from its source. */
#include "share/source.h"

#include <string.h>

struct msy_source source_of(struct sharing *sharing)
{
    return (struct msy_source){sharing->ctx->space, sharing->manifest.collection,
                               sharing->manifest.name, &sharing->error};
}

meshsync_status source_mark(struct sharing *sharing, struct msy_share_marks *marks)
{
    return msy_share_marks_get(sharing->ctx->space, sharing->manifest.collection, marks,
                               &sharing->error);
}

meshsync_status source_get_value(struct sharing *sharing, struct owned_value *value)
{
    const meshsync_bytes key = meshsync_bytes_of(sharing->manifest.name);
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_status status =
        meshsync_snapshot_open(sharing->ctx->space, &snapshot, &sharing->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_get(snapshot, sharing->manifest.collection, &(meshsync_path){&key, 1},
                              &entry, &sharing->error);
    }
    if (status == MESHSYNC_OK && !owned_value_copy(value, &entry.value)) {
        status = MESHSYNC_E_NO_MEMORY;
    }
    meshsync_snapshot_close(snapshot);
    return status != MESHSYNC_E_NOT_FOUND
               ? status
               : daemon_fail(&sharing->error, status,
                             "the sharer has deleted or erased the file; delete any earlier copy, "
                             "or ask the sharer to repeat 'meshnode share'");
}

bool source_warn(struct cli_context *ctx, meshsync_space *space)
{
    struct msy_shared_file file;
    char notice[MSY_SOURCE_NOTICE_BYTES];
    if (!msy_source_notice_read(space, notice)) {
        return false;
    }
    const char *problem = msy_source_is_busy(notice) ? "the data has not been read completely"
                          : notice[0] != '\0'        ? notice
                                                     : NULL;
    if (msy_shared_file_get(ctx->node, space, &file) == MESHSYNC_OK) {
        problem = msy_shared_file_problem(&file);
    }
    if (problem != NULL) {
        cli_warn(ctx, SOURCE_WARNING, meshsync_space_name(space), problem);
    }
    return problem != NULL;
}
