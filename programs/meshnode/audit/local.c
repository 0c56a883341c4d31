/* SPDX-License-Identifier: Apache-2.0 */
/* Creates and repairs local spaces, and encodes the numbers in them. */
#include "audit/local.h"

#include <endian.h>
#include <string.h>
#include <time.h>

#include "base/dead_letter.h"

meshsync_status local_find(meshsync_node *node, const char *name, meshsync_space **space)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; (status = meshsync_local_at(node, i, space)) == MESHSYNC_OK; i++) {
        if (strcmp(meshsync_space_name(*space), name) == 0) {
            return MESHSYNC_OK;
        }
    }
    *space = NULL;
    return status == MESHSYNC_E_END ? MESHSYNC_E_NOT_FOUND : status;
}

meshsync_status local_ensure(meshsync_node *node, const char *name, const char *collection,
                             meshsync_space **space, meshsync_error *error)
{
    const meshsync_status status = meshsync_local_ensure(node, name, space, error);
    return status == MESHSYNC_OK ? meshsync_collection_ensure(*space, collection, MESHSYNC_REGISTER,
                                                              MESHSYNC_VIEW_LWW, NULL, 0, error)
                                 : status;
}

meshsync_status local_repair(struct cli_context *ctx, meshsync_node *node, uint32_t *count,
                             meshsync_error *error)
{
    meshsync_space *space = NULL;
    meshsync_status status = MESHSYNC_OK;
    uint32_t index = 0;
    while (status == MESHSYNC_OK &&
           (status = meshsync_local_at(node, index, &space)) == MESHSYNC_OK) {
        meshsync_verify_report report = {.size = sizeof report};
        status = meshsync_space_verify(space, &report, error);
        if (status != MESHSYNC_E_STORE_CORRUPT) {
            index++;
            continue;
        }
        const char *name = meshsync_space_name(space);
        *count += 1;
        cli_warn(ctx, "discarding the damaged local space '%s', with %s", name,
                 strncmp(name, MSY_CONNECTOR_SPACES, strlen(MSY_CONNECTOR_SPACES)) == 0
                     ? "the dead letters and the cursors of sinks; run 'meshnode connector resync' "
                       "for each sink"
                     : "any API tokens or audit records in it");
        status = meshsync_space_leave(space, MESHSYNC_LEAVE_ERASE, error);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

uint64_t local_now_us(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

uint64_t local_get_u64(const uint8_t *bytes)
{
    uint64_t number = 0;
    memcpy(&number, bytes, sizeof number);
    return be64toh(number);
}

void local_put_u64(uint8_t *bytes, uint64_t number)
{
    number = htobe64(number);
    memcpy(bytes, &number, sizeof number);
}
