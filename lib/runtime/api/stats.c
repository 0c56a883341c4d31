/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that return a node's statistics and forecasts, and the library's version. */
#include <string.h>

#include "api/check_arguments.h"
#include "node/sampler.h"

meshsync_status meshsync_node_stats(meshsync_node *node, meshsync_stats *stats)
{
    meshsync_stats full;
    meshsync_status status = msy_check_node(node, &node, NULL);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(stats, "stats", NULL);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    memset(&full, 0, sizeof full);
    status = msy_node_get_stats(node, &full);
    return status == MESHSYNC_OK ? msy_check_write_sized(stats, &full, sizeof full, "stats", NULL)
                                 : status;
}

meshsync_status meshsync_node_outlook(meshsync_node *node, meshsync_outlook *outlook,
                                      meshsync_error *error)
{
    meshsync_outlook full;
    meshsync_status status = msy_check_node(node, &node, error);
    status = status == MESHSYNC_OK ? msy_check_given(outlook, "outlook", error) : status;
    status = status == MESHSYNC_OK ? msy_node_outlook(node, &full, error) : status;
    return status == MESHSYNC_OK
               ? msy_check_write_sized(outlook, &full, sizeof full, "outlook", error)
               : status;
}

const char *meshsync_version(void)
{
    return MESHSYNC_VERSION_STRING;
}

int32_t meshsync_version_number(void)
{
    return MESHSYNC_VERSION_NUMBER;
}

const char *meshsync_build_info(void)
{
    return msy_build_info();
}
