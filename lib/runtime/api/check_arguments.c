/* SPDX-License-Identifier: Apache-2.0 */
/* Validates the arguments of public functions, and logs warnings about arguments that have no
 * effect. */
#include "api/check_arguments.h"

#include <meshsync/arrow.h>

#include <string.h>

#include "base/path_encoding.h"

void msy_check_warn(meshsync_node *node, enum msy_warning warning)
{
    static const char *const texts[] = {
        [MSY_WARN_READ_ONLY] = "write and network options have no effect with "
                               "MESHSYNC_MODE_READ",
        [MSY_WARN_BURST] = "send_burst_bytes has no effect without send_bytes_per_s or "
                           "send_peer_bytes_per_s",
        [MSY_WARN_COMPACTABLE] = "compactable has no effect unless the plan's version is 2: other "
                                 "spaces can always be compacted",
        [MSY_WARN_MERGE_VERSION] = "merge_version has no effect without MESHSYNC_VIEW_CUSTOM",
        [MSY_WARN_CONTEXT] = "a condition's context has no effect unless its kind is "
                             "MESHSYNC_IF_CONTEXT or MESHSYNC_WITH_CONTEXT",
        [MSY_WARN_NIL] = "the content of a value of type NIL is not stored: set its type",
        [MSY_WARN_TTL] = "a transaction's time to live applies only to the values that it puts: "
                         "its counters and set elements do not expire",
        [MSY_WARN_EXPIRY] =
            "due_ms is before 1974, so the values expire at once: it is a Unix time "
            "in milliseconds",
        [MSY_WARN_TIMEOUT] = "a commit's timeout_ms has no effect unless ack asks for peers",
        [MSY_WARN_FROM_NOW] = "from_now has no effect with a cursor: the feed resumes there",
        [MSY_WARN_FEED_LOG] = "the feed option log has no effect except in a queue",
        [MSY_WARN_NO_SPACE] = "a queue without a space uses only the feed option log",
    };
    const uint32_t bit = 1u << warning;
    if ((atomic_fetch_or_explicit(&node->warned, bit, memory_order_relaxed) & bit) == 0) {
        msy_log_write(&node->log, MSY_LOG_WARN, "api", "%s", texts[warning]);
    }
}

meshsync_status msy_check_load_id(const char *id, meshsync_error *error)
{
    enum { DIGITS = MESHSYNC_LOAD_ID_BYTES - 1 };
    size_t len = 0;
    while (len < DIGITS && id[len] != '\0' && strchr("0123456789abcdef", id[len]) != NULL) {
        len++;
    }
    return len == DIGITS && id[len] == '\0'
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_INVALID,
                          "\"%.33s\" is not the id of a load, which has %d lower-case hex digits",
                          id, DIGITS);
}

meshsync_status msy_check_name(const char *name, const char *what, meshsync_error *error)
{
    meshsync_status status = msy_check_given(name, what, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    size_t len = strnlen(name, MESHSYNC_NAME_BYTES_MAX + 1);
    if (len == 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "%s is empty", what);
    }
    if (len > MESHSYNC_NAME_BYTES_MAX) {
        return msy_fail(error, MESHSYNC_E_INVALID, "%s exceeds %d bytes", what,
                        MESHSYNC_NAME_BYTES_MAX);
    }
    if (!msy_utf8_valid((meshsync_bytes){(const uint8_t *)name, len})) {
        return msy_fail(error, MESHSYNC_E_INVALID, "%s is not UTF-8", what);
    }
    return MESHSYNC_OK;
}

meshsync_status msy_check_node(const meshsync_node *handle, meshsync_node **node,
                               meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    *node = (meshsync_node *)msy_handle_get(handle, MSY_HANDLE_NODE, &status, error);
    return status == MESHSYNC_OK ? msy_node_check(*node, error) : status;
}

meshsync_status msy_check_space(const meshsync_space *handle, meshsync_space **space,
                                meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    *space = (meshsync_space *)msy_handle_get(handle, MSY_HANDLE_SPACE, &status, error);
    return status == MESHSYNC_OK ? msy_check_space_here(*space, error) : status;
}

meshsync_status msy_check_space_here(const meshsync_space *space, meshsync_error *error)
{
    meshsync_status status = msy_node_check(space->node, error);
    if (status == MESHSYNC_OK && atomic_load_explicit(&space->erased, memory_order_relaxed)) {
        status = msy_fail(error, MESHSYNC_E_NOT_FOUND, "space \"%s\" was erased", space->name);
    }
    return status;
}

meshsync_status msy_check_bytes(meshsync_bytes bytes, const char *what, meshsync_error *error)
{
    return bytes.len == 0 || bytes.data != NULL
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_INVALID, "%s has a length of %zu but no data", what,
                          bytes.len);
}

meshsync_status msy_check_path(const meshsync_path *path, uint8_t *encoded, meshsync_bytes *out,
                               meshsync_error *error)
{
    size_t len = 0;
    *out = (meshsync_bytes){NULL, 0};
    meshsync_status status = msy_check_given(path, "path", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (path->parts_count == 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the path has no parts");
    }
    if (path->parts_count > MESHSYNC_PATH_PARTS_MAX) {
        return msy_fail(error, MESHSYNC_E_LIMIT, "the path has %zu parts, the limit is %d",
                        path->parts_count, MESHSYNC_PATH_PARTS_MAX);
    }
    status = msy_check_given(path->parts, "path: parts", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    for (size_t i = 0; i < path->parts_count; i++) {
        status = msy_check_bytes(path->parts[i], "path: a part", error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (!msy_path_append(encoded, &len, MESHSYNC_PATH_BYTES_MAX, path->parts[i])) {
            return msy_fail(error, MESHSYNC_E_LIMIT,
                            "the %s (%zu bytes) is too long: a key is limited to %d bytes, and a "
                            "whole path to %d, counting 2 extra bytes per part and 1 per zero byte",
                            i == 0 ? "key" : "field or element", path->parts[i].len,
                            MESHSYNC_PATH_BYTES_MAX - 2, MESHSYNC_PATH_BYTES_MAX);
        }
    }
    *out = (meshsync_bytes){encoded, len};
    return MESHSYNC_OK;
}

meshsync_status msy_check_failed(meshsync_status status, const meshsync_error *inner,
                                 const char *what, meshsync_error *error)
{
    if (error == NULL) {
        return status;
    }
    if (inner->status != status) {
        return msy_fail(error, status, "%s: %s", what, meshsync_strerror(status));
    }
    *error = *inner;
    return status;
}

meshsync_status msy_check_enter(meshsync_node *node, meshsync_error *error)
{
    meshsync_status status = msy_node_may_write(node, error);
    if (status == MESHSYNC_OK) {
        status = msy_node_may_block(node, false, error);
    }
    if (status == MESHSYNC_OK && msy_progress_enter(&node->progress) != MESHSYNC_OK) {
        status = msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing");
    }
    return status;
}
