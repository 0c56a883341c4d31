/* SPDX-License-Identifier: Apache-2.0 */
/* The public functions for private files. */
#include "api/check_arguments.h"
#include "node/private_files.h"

static meshsync_status private_check(meshsync_node **node, const char *name, meshsync_error *error)
{
    meshsync_status status = msy_check_node(*node, node, error);
    status = status == MESHSYNC_OK ? msy_check_given(name, "name", error) : status;
    if (status == MESHSYNC_OK && (name[0] == '\0' || strlen(name) > MSY_PRIVATE_NAME_BYTES_MAX)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "name must have 1 to %d bytes",
                        MSY_PRIVATE_NAME_BYTES_MAX);
    }
    return status == MESHSYNC_OK ? msy_node_not_simulated(*node, "meshsync_node_open", error)
                                 : status;
}

meshsync_status meshsync_private_read(meshsync_node *node, const char *name, uint8_t *buffer,
                                      size_t capacity, size_t *len, meshsync_error *error)
{
    meshsync_status status = private_check(&node, name, error);
    status = status == MESHSYNC_OK ? msy_check_given(buffer, "buffer", error) : status;
    status = status == MESHSYNC_OK ? msy_check_given(len, "len", error) : status;
    return status == MESHSYNC_OK ? msy_private_recall(node, name, buffer, capacity, len, error)
                                 : status;
}

meshsync_status meshsync_private_write(meshsync_node *node, const char *name, meshsync_bytes bytes,
                                       meshsync_error *error)
{
    meshsync_status status = private_check(&node, name, error);
    status = status == MESHSYNC_OK ? msy_check_bytes(bytes, "bytes", error) : status;
    status = status == MESHSYNC_OK ? msy_node_may_write(node, error) : status;
    if (status == MESHSYNC_OK && bytes.len > MESHSYNC_PRIVATE_BYTES_MAX) {
        return msy_fail(error, MESHSYNC_E_LIMIT, "a private file is limited to 256 MiB");
    }
    return status == MESHSYNC_OK ? msy_private_write(node, name, bytes, error) : status;
}

meshsync_status meshsync_private_locked(meshsync_node *node, const char *name,
                                        meshsync_private_fn callback, void *user,
                                        meshsync_error *error)
{
    meshsync_status status = private_check(&node, name, error);
    if (status == MESHSYNC_OK && callback == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "callback is NULL");
    }
    status = status == MESHSYNC_OK ? msy_node_may_write(node, error) : status;
    return status == MESHSYNC_OK ? msy_private_locked(node, name, callback, user, error) : status;
}

meshsync_status meshsync_private_copy_id(meshsync_node *node, uint64_t *id, meshsync_error *error)
{
    meshsync_status status = msy_check_node(node, &node, error);
    status = status == MESHSYNC_OK ? msy_check_given(id, "id", error) : status;
    return status == MESHSYNC_OK ? msy_private_copy_id(node, id, error) : status;
}

meshsync_status meshsync_private_lost(meshsync_node *node, int32_t *lost, meshsync_error *error)
{
    meshsync_status status = msy_check_node(node, &node, error);
    status = status == MESHSYNC_OK ? msy_check_given(lost, "lost", error) : status;
    return status == MESHSYNC_OK ? msy_private_lost(node, lost, error) : status;
}

meshsync_status meshsync_private_update(meshsync_node *node, const char *name,
                                        meshsync_private_update_fn callback, void *user,
                                        meshsync_error *error)
{
    const meshsync_status status = private_check(&node, name, error);
    if (status == MESHSYNC_OK && callback == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "callback is NULL");
    }
    return status == MESHSYNC_OK ? msy_private_update(node, name, callback, user, error) : status;
}

meshsync_status meshsync_private_is_open(meshsync_node *node, uint64_t opening, int32_t *is_open,
                                         meshsync_error *error)
{
    meshsync_status status = msy_check_node(node, &node, error);
    status = status == MESHSYNC_OK ? msy_check_given(is_open, "is_open", error) : status;
    return status == MESHSYNC_OK ? msy_private_is_open(node, opening, is_open, error) : status;
}
