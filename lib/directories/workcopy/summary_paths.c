/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the heads of all paths of a space, and judges by them whether a summary is due or stale. */
#include "workcopy/summary.h"

enum {
    /* A summary is due once the log is twice as large as one version needs, plus a little. */
    SUMMARY_DEPTH_MIN = 16, /* Of all paths together. */
    SUMMARY_LOG_BYTES_MIN = 16 << 10,
    SUMMARY_FILE_BYTES = 100 /* About what a file takes in the log. */
};

static meshsync_status summary_paths_add(struct msy_wc_call *call, const char *collection,
                                         struct msy_buf *paths)
{
    struct msy_wc_summary_path path = {.collection = ""};
    memcpy(path.collection, collection, strlen(collection));
    memcpy(call->collection, path.collection, sizeof call->collection);
    const meshsync_status status = msy_wc_heads_get(call, &path.heads);
    call->collection[0] = '\0';
    return status == MESHSYNC_OK ? msy_buf_append(paths, &path, sizeof path) : status;
}

meshsync_status msy_wc_summary_paths_list(struct msy_wc_call *call, struct msy_buf *paths)
{
    meshsync_collection_info info = {.size = sizeof info};
    struct msy_wc_manifest manifest;
    meshsync_status status = msy_wc_manifest_read(call, &manifest);
    if (status != MESHSYNC_OK || !manifest.is_project) {
        return status == MESHSYNC_OK || msy_wc_is_unusable(status)
                   ? summary_paths_add(call, "", paths)
                   : status;
    }
    for (uint32_t i = 0;
         status == MESHSYNC_OK &&
         (status = meshsync_collection_at(call->space, i, &info, NULL)) == MESHSYNC_OK;
         i++) {
        status =
            msy_wc_is_collection(info.name) ? summary_paths_add(call, info.name, paths) : status;
    }
    return msy_files_ended(status);
}

bool msy_wc_summary_is_main(const struct msy_buf *paths, const char *stored)
{
    const struct msy_wc_summary_path *all = (const void *)paths->data;
    bool is_main = false;
    for (size_t i = 0; i < paths->len / sizeof *all && !is_main; i++) {
        const char *name = msy_wc_unqualify(all[i].collection, stored);
        is_main = name != NULL && strcmp(name, MSY_WC_MAIN) == 0;
    }
    return is_main;
}

static uint64_t summary_paths_bytes(const struct msy_wc_version *version)
{
    const bool is_inline = version->bytes <= version->files * MSY_CONTENT_INLINE_BYTES_MAX;
    return version->files * SUMMARY_FILE_BYTES + (is_inline ? version->bytes : 0);
}

meshsync_status msy_wc_summary_is_due(struct msy_wc_call *call, const struct msy_buf *paths,
                                      uint64_t log_bytes, struct msy_wc_version *version,
                                      bool *is_due)
{
    const struct msy_wc_summary_path *all = (const void *)paths->data;
    meshsync_status status = MESHSYNC_OK;
    uint64_t depth = 0;
    bool spares = false;
    for (size_t i = 0; i < paths->len / sizeof *all && log_bytes >= SUMMARY_LOG_BYTES_MIN &&
                       status == MESHSYNC_OK;
         i++) {
        status = msy_wc_version_get(call, all[i].heads.ids[0], version);
        if (status == MESHSYNC_OK && version->files <= UINT32_MAX) {
            depth += msy_files_min(version->depth, SUMMARY_DEPTH_MIN);
            spares |= log_bytes - SUMMARY_LOG_BYTES_MIN > 2 * summary_paths_bytes(version);
        }
        status = msy_wc_is_unusable(status) ? MESHSYNC_OK : status;
    }
    *is_due = spares && depth >= SUMMARY_DEPTH_MIN;
    return status;
}

meshsync_status msy_wc_summary_check_heads(struct msy_wc_call *call,
                                           const struct msy_wc_summary *summary,
                                           struct msy_wc_version *version)
{
    struct msy_wc_summary_path path;
    struct msy_cursor in;
    msy_cursor_init(&in, summary->paths);
    while (msy_wc_summary_path_next(summary, &in, &path)) {
        for (uint32_t i = 0; i < path.heads.count; i++) {
            const meshsync_status status = msy_wc_version_get(call, path.heads.ids[i], version);
            if (status == MESHSYNC_E_NOT_FOUND) {
                return msy_fail(
                    call->error, MESHSYNC_E_STORE_CORRUPT,
                    "the storage's log has lost version %s; let the member who pushed "
                    "last push or sync; to give it up, move the objects " MSY_SUMMARY_ROOTS
                    "* out of the storage",
                    path.heads.ids[i]);
            }
            if (status != MESHSYNC_OK && !msy_wc_is_unusable(status)) {
                return status;
            }
        }
    }
    return MESHSYNC_OK;
}
