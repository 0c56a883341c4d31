/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions for bundles. They validate their arguments and call node/bundle.c. */
#include "api/check_arguments.h"
#include "system/thread.h"

static meshsync_status bundle_write(meshsync_space *space, const char *file, const char *base,
                                    enum msy_bundle_content content, meshsync_bundle_info *info,
                                    meshsync_error *error)
{
    meshsync_error inner;
    meshsync_bundle_info full = {.size = sizeof full};
    meshsync_status status = msy_check_space(space, &space, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_given(file, "file", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (info != NULL) {
        status = msy_check_write_sized(info, &full, sizeof full, "info", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_thread_guard guard;
    msy_thread_guard_files(&guard);
    status = msy_bundle_write(space, file, base, content, &full, msy_check_inner(&inner));
    msy_thread_unguard(&guard);
    status = msy_check_forward(status, &inner, "bundle", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (info != NULL) {
        status = msy_check_write_sized(info, &full, sizeof full, "info", error);
    }
    return status;
}

meshsync_status meshsync_bundle_create(meshsync_space *space, const char *file, const char *base,
                                       meshsync_bundle_info *info, meshsync_error *error)
{
    return bundle_write(space, file, base, MSY_BUNDLE_CHANGES, info, error);
}

meshsync_status meshsync_bundle_request(meshsync_space *space, const char *file,
                                        meshsync_error *error)
{
    return bundle_write(space, file, NULL, MSY_BUNDLE_VECTOR_ONLY, NULL, error);
}

static meshsync_status bundle_apply(meshsync_node *node, const char *file, bool trusted,
                                    meshsync_bundle_info *info, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_bundle_info full = {.size = sizeof full};
    meshsync_status status = msy_check_node(node, &node, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_given(file, "file", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (info != NULL) {
        status = msy_check_write_sized(info, &full, sizeof full, "info", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_node_may_write(node, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_node_may_block(node, false, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_thread_guard guard;
    msy_thread_guard_files(&guard);
    status = msy_bundle_apply(node, file, trusted, &full, msy_check_inner(&inner));
    msy_thread_unguard(&guard);
    status = msy_check_forward(status, &inner, "bundle", error);
    if (info != NULL) {
        (void)msy_check_write_sized(info, &full, sizeof full, "info", NULL); /* The size was checked
                                                                                above. */
    }
    return status;
}

meshsync_status meshsync_bundle_apply(meshsync_node *node, const char *file,
                                      meshsync_bundle_info *info, meshsync_error *error)
{
    return bundle_apply(node, file, false, info, error);
}

meshsync_status meshsync_bundle_apply_trusted(meshsync_node *node, const char *file,
                                              meshsync_bundle_info *info, meshsync_error *error)
{
    return bundle_apply(node, file, true, info, error);
}
