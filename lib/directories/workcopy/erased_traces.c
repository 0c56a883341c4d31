/* SPDX-License-Identifier: Apache-2.0 */
/* A working copy records no inodes. A file under a new name has nevertheless been renamed if it was
 * born before the last push or pull, so it may be an erased file that is missing. */
#include "workcopy/erased_traces.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

#include "fs/identity.h"

enum { TRACES_ID_BYTES = 2 * MSY_CONTENT_ID_BYTES + 1 };

struct traces {
    struct msy_wc_call *call;
    const struct msy_wc_scan *scan;
    const struct msy_wc_listing *files, *erased;
    struct msy_wc_listing erased_ids, base_ids; /* Contents, with hexadecimal ids as paths. */
    int64_t recorded_ns; /* When the base was recorded, or 0 if no erased file is missing. */
};

static meshsync_status traces_index(struct msy_wc_call *call, const struct msy_wc_listing *files,
                                    struct msy_wc_listing *ids)
{
    char id[TRACES_ID_BYTES];
    struct msy_wc_entry entry;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < files->count; i++) {
        msy_wc_listing_at(files, i, &entry);
        msy_hex_encode(id, entry.root.id, sizeof entry.root.id);
        entry.path = id;
        status = msy_wc_listing_add(call, ids, &entry);
    }
    return status == MESHSYNC_OK ? msy_wc_listing_finish(call, ids) : status;
}

static bool traces_lacks_erased(const struct traces *at)
{
    struct msy_wc_entry entry;
    for (uint32_t i = 0; i < at->erased->count; i++) {
        msy_wc_listing_at(at->erased, i, &entry);
        if (entry.kind == MSY_CONTENT_FILE &&
            msy_wc_is_selected(at->call->record.state.only, entry.path) &&
            !msy_wc_listing_find(at->files, entry.path, NULL)) {
            return true;
        }
    }
    return false;
}

static bool traces_is_renamed(const struct traces *at, const struct msy_wc_entry *entry)
{
    struct msy_wc_call *call = at->call;
    int64_t birth_ns = INT64_MAX;
    if (at->recorded_ns != 0 &&
        snprintf(call->scratch, sizeof call->scratch, "%s/%s", call->place.path, entry->path) <
            (int)sizeof call->scratch) {
        msy_fs_get_birth(call->scratch, &birth_ns);
    }
    return birth_ns < at->recorded_ns;
}

static meshsync_status traces_judge(const struct traces *at, struct msy_wc_entry *entry,
                                    bool *is_trace)
{
    static const uint8_t unhashed[MSY_CONTENT_ID_BYTES] = {0};
    uint8_t data[MSY_CONTENT_INLINE_BYTES_MAX];
    char id[TRACES_ID_BYTES];
    struct msy_wc_entry read = *entry, old;
    *is_trace =
        entry->kind != MSY_CONTENT_DIRECTORY && msy_wc_listing_find(at->erased, entry->path, NULL);
    if (*is_trace || entry->kind != MSY_CONTENT_FILE || entry->root.size == 0 ||
        entry->stamp == 0) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        memcmp(read.root.id, unhashed, sizeof unhashed) == 0
            ? msy_wc_scan_read(at->call, at->scan, MSY_WC_NOWHERE, &read, data)
            : MESHSYNC_OK;
    const bool is_new = !msy_wc_listing_find(at->scan->base, entry->path, &old);
    if (status != MESHSYNC_OK || (!is_new && msy_wc_entry_equal(&read, &old))) {
        return status;
    }
    msy_hex_encode(id, read.root.id, sizeof read.root.id);
    /* Short files can be equal by chance. */
    *is_trace = msy_wc_listing_find(&at->erased_ids, id, NULL)
                    ? read.root.size > MSY_CONTENT_INLINE_BYTES_MAX ||
                          (is_new && traces_is_renamed(at, entry))
                    : is_new && !msy_wc_listing_find(&at->base_ids, id, NULL) &&
                          traces_is_renamed(at, entry);
    return MESHSYNC_OK;
}

meshsync_status msy_wc_erased_traces(struct msy_wc_call *call, const struct msy_wc_scan *scan,
                                     const struct msy_wc_listing *files,
                                     const struct msy_wc_listing *erased,
                                     struct msy_wc_listing *traces)
{
    struct traces at = {.call = call, .scan = scan, .files = files, .erased = erased};
    struct stat record;
    traces->is_file = files->is_file;
    if (erased->count == 0) {
        return msy_wc_listing_finish(call, traces);
    }
    meshsync_status status = traces_index(call, erased, &at.erased_ids);
    if (status == MESHSYNC_OK && traces_lacks_erased(&at) &&
        fstatat(call->record.dir_fd, MSY_WC_RECORD_NAME, &record, 0) == 0) {
        at.recorded_ns = (int64_t)record.st_mtim.tv_sec * 1000000000 + record.st_mtim.tv_nsec;
        status = traces_index(call, scan->base, &at.base_ids);
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < files->count; i++) {
        struct msy_wc_entry entry;
        bool is_trace = false;
        msy_wc_listing_at(files, i, &entry);
        status = traces_judge(&at, &entry, &is_trace);
        status = is_trace ? msy_wc_listing_add(call, traces, &entry) : status;
    }
    msy_wc_listing_fini(&at.erased_ids);
    msy_wc_listing_fini(&at.base_ids);
    return status == MESHSYNC_OK ? msy_wc_listing_finish(call, traces) : status;
}
