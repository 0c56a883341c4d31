/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that ask and declare whether a node has caught up. */
#include <meshsync/catch_up.h>

#include "api/check_arguments.h"

meshsync_status meshsync_space_catch_up_get(meshsync_space *space, meshsync_catch_up *state,
                                            meshsync_error *error)
{
    meshsync_catch_up full;
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK && state == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "state is NULL");
    }
    status = status == MESHSYNC_OK ? msy_catch_up_get(space, &full, error) : status;
    status = status == MESHSYNC_OK ? msy_catch_up_find_unheard(space, &full, error) : status;
    return status == MESHSYNC_OK ? msy_check_write_sized(state, &full, sizeof full, "state", error)
                                 : status;
}

meshsync_status meshsync_space_assume_caught_up(meshsync_space *space, meshsync_error *error)
{
    static const struct msy_gap_report report = {.route = MESHSYNC_ROUTE_ASSUMED};
    meshsync_catch_up state = {.size = sizeof state};
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_node_may_write(space->node, error) : status;
    status = status == MESHSYNC_OK ? msy_node_may_block(space->node, false, error) : status;
    status = status == MESHSYNC_OK ? msy_catch_up_report(space, &report, error) : status;
    status = status == MESHSYNC_OK ? msy_catch_up_get(space, &state, error) : status;
    return status != MESHSYNC_OK || state.caught_up != 0
               ? status
               : msy_fail(error, MESHSYNC_E_STATE,
                          "this node has received nothing of space \"%s\": sync it, apply a "
                          "bundle, or restore a backup",
                          space->name);
}
