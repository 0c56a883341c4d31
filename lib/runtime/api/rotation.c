/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions for the rotation of a device's key. */
#include <meshsync/rotation.h>

#include <string.h>

#include "api/check_arguments.h"
#include "api/options.h"
#include "node/key_rotation.h"
#include "system/thread.h"

/* Rotates the key if `discarded` is NULL, and otherwise discards the old keys. */
static meshsync_status rotation_run(const meshsync_options *options, meshsync_rotate when,
                                    uint32_t *discarded, meshsync_error *error)
{
    const bool anyway = when == MESHSYNC_ROTATE_ANYWAY;
    struct msy_thread_guard guard;
    meshsync_node *node = NULL;
    meshsync_options full;
    meshsync_error inner;
    meshsync_status status = msy_options_complete(options, &full, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!anyway && when != MESHSYNC_ROTATE_IF_SAFE) {
        return msy_fail(error, MESHSYNC_E_INVALID, "when: %d is neither IF_SAFE nor ANYWAY",
                        (int)when);
    }
    if (full.mode != MESHSYNC_MODE_WRITE) {
        return msy_fail(error, MESHSYNC_E_READ_ONLY, "changing keys needs the mode for writing");
    }
    full.create = 0;
    msy_thread_guard_files(&guard);
    status = msy_node_open(&full, &node, msy_check_inner(&inner));
    if (status == MESHSYNC_OK) {
        status = discarded == NULL
                     ? msy_key_rotate(node, anyway, msy_check_inner(&inner))
                     : msy_key_discard(node, anyway, discarded, msy_check_inner(&inner));
        (void)msy_node_close(node); /* Everything is durable already. */
    }
    msy_thread_unguard(&guard);
    return msy_check_forward(status, &inner, "changing keys", error);
}

meshsync_status meshsync_key_rotate(const meshsync_options *options, meshsync_rotate when,
                                    meshsync_error *error)
{
    return rotation_run(options, when, NULL, error);
}

meshsync_status meshsync_key_discard(const meshsync_options *options, meshsync_rotate when,
                                     uint32_t *count, meshsync_error *error)
{
    const meshsync_status status = msy_check_given(count, "count", error);
    return status == MESHSYNC_OK ? rotation_run(options, when, count, error) : status;
}

meshsync_status meshsync_rotation_step_at(meshsync_space *space, uint32_t index,
                                          meshsync_rotation_step *step, meshsync_error *error)
{
    meshsync_rotation_step full = {.size = sizeof full};
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_check_given(step, "step", error) : status;
    status = status == MESHSYNC_OK ? msy_check_write_sized(step, &full, sizeof full, "step", error)
                                   : status;
    status = status == MESHSYNC_OK ? msy_rotation_step(space, index, &full, error) : status;
    return status == MESHSYNC_OK ? msy_check_write_sized(step, &full, sizeof full, "step", error)
                                 : status;
}

meshsync_status meshsync_access_previous_at(meshsync_space *space,
                                            const uint8_t device[MESHSYNC_NODE_ID_BYTES],
                                            uint32_t index,
                                            uint8_t previous[MESHSYNC_NODE_ID_BYTES],
                                            meshsync_error *error)
{
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_check_given(device, "device", error) : status;
    status = status == MESHSYNC_OK ? msy_check_given(previous, "previous", error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    memmove(previous, device, MESHSYNC_NODE_ID_BYTES);
    return msy_rotation_previous(space, index, previous, error);
}

static meshsync_status rotation_key_at(meshsync_space *space, const uint8_t *device,
                                       enum msy_keys_from from, uint64_t index, uint8_t *key,
                                       meshsync_error *error)
{
    struct msy_key_chain chain;
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_check_given(device, "device", error) : status;
    status = status == MESHSYNC_OK
                 ? msy_check_given(key, index == 0 ? "current" : "previous", error)
                 : status;
    status = status == MESHSYNC_OK
                 ? msy_device_keys(space->node, space->number, device, from, &chain, error)
                 : status;
    if (status != MESHSYNC_OK || index >= chain.count) {
        return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
    }
    memcpy(key, chain.keys[index], MESHSYNC_NODE_ID_BYTES);
    return MESHSYNC_OK;
}

meshsync_status meshsync_access_inherited_at(meshsync_space *space,
                                             const uint8_t device[MESHSYNC_NODE_ID_BYTES],
                                             uint32_t index,
                                             uint8_t previous[MESHSYNC_NODE_ID_BYTES],
                                             meshsync_error *error)
{
    return rotation_key_at(space, device, MSY_KEYS_FROM_GIVEN, (uint64_t)index + 1, previous,
                           error);
}

meshsync_status meshsync_access_current(meshsync_space *space,
                                        const uint8_t device[MESHSYNC_NODE_ID_BYTES],
                                        uint8_t current[MESHSYNC_NODE_ID_BYTES],
                                        meshsync_error *error)
{
    return rotation_key_at(space, device, MSY_KEYS_FROM_CURRENT, 0, current, error);
}

meshsync_status meshsync_access_next_key(meshsync_space *space,
                                         const uint8_t device[MESHSYNC_NODE_ID_BYTES],
                                         uint8_t other[MESHSYNC_NODE_ID_BYTES],
                                         meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_check_given(device, "device", error) : status;
    status = status == MESHSYNC_OK ? msy_check_given(other, "other", error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_decide_next_key(space, device, other, msy_check_inner(&inner));
    return msy_check_forward(status, &inner, "the keys of the device", error);
}
