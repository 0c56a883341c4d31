/* SPDX-License-Identifier: Apache-2.0 */
/* The public functions for bundles. bundle.c writes and applies the changes, and calls back here
 * for the contents. */
#include <meshsync/cold.h>

#include "archive/bundle_crypt.h"
#include "archive/bundle_fetch.h"
#include "archive/bundle_patches.h"
#include "archive/content_order.h"
#include "archive/content_select.h"
#include "files/pack_hooks.h"
#include "files/references.h"
#include "files/spaces.h"
#include "node/files_hooks.h"
#include "wire/message.h"

enum {
    BUNDLE_SECRECY = MESHSYNC_ARCHIVE_ENCRYPT | MESHSYNC_ARCHIVE_PLAINTEXT | MESHSYNC_ARCHIVE_AUDIT
};

struct bundle_call {
    struct msy_files_archive archive;
    struct msy_bundle_job job;
    struct msy_selection selection;
    struct msy_bundle_bases bases;
    meshsync_bundle_info info;
    meshsync_bundle_info *out; /* NULL unless the caller has passed a valid struct. */
};

static meshsync_status bundle_check_info(struct bundle_call *call, meshsync_bundle_info *info)
{
    call->info.size = sizeof call->info;
    const meshsync_status status = info == NULL
                                       ? MESHSYNC_OK
                                       : msy_check_write_sized(info, &call->info, sizeof *info,
                                                               "info", &call->archive.call.error);
    call->out = status == MESHSYNC_OK ? info : NULL;
    return status;
}

static meshsync_status bundle_end(struct bundle_call *call, meshsync_status status,
                                  meshsync_error *error)
{
    call->info.files = call->archive.counts.files;
    call->info.file_bytes = call->archive.counts.bytes;
    call->info.files_omitted = call->archive.counts.omitted;
    call->info.files_missing = call->archive.counts.missing;
    if (call->out != NULL) { /* Its size has been checked. */
        (void)msy_check_write_sized(call->out, &call->info, sizeof call->info, "info", NULL);
    }
    return msy_files_archive_end(&call->archive, status, "bundle", error);
}

/* ---- Naming missing contents ---- */

static meshsync_status bundle_put_missing(struct msy_selection *selection, struct msy_buf *out)
{
    static const uint8_t head[MSY_MESSAGE_HEAD_BYTES] = {BUNDLE_MESSAGE_MISSING};
    struct msy_content_root root;
    struct msy_content_root base;
    uint8_t bytes[MSY_ROOT_BYTES];
    size_t start = 0;
    meshsync_status status = msy_selection_add_missing(selection);
    for (size_t i = 0; status == MESHSYNC_OK && msy_selection_at(selection, i, &root, &base); i++) {
        if (i % MSY_FILES_SLICE_ITEMS == 0) {
            start = out->len;
            (void)msy_buf_append(out, head, sizeof head);
        }
        (void)msy_buf_append_u8(out, base.size != 0 ? 1 : 0);
        (void)msy_buf_append(out, msy_root_write(&root, bytes).data, sizeof bytes);
        (void)msy_buf_append(out, msy_root_write(&base, bytes).data,
                             base.size != 0 ? sizeof bytes : 0);
        status = msy_message_finish(out, start);
    }
    msy_buf_reset(&selection->items);
    return status == MESHSYNC_OK ? msy_bundle_put_held(selection->store, out) : status;
}

static meshsync_status bundle_get_missing(struct msy_bundle *request,
                                          struct msy_selection *selection,
                                          struct msy_bundle_bases *bases)
{
    meshsync_bytes content;
    struct msy_cursor in;
    uint8_t type = 0;
    meshsync_status status = request->end != 0 ? MESHSYNC_OK : MESHSYNC_E_END;
    request->at = BUNDLE_HEADER_BYTES;
    while (status == MESHSYNC_OK &&
           (status = msy_bundle_next(request, &type, &content)) == MESHSYNC_OK &&
           type != MSY_MESSAGE_CHANGES && type != MSY_MESSAGE_SNAPSHOT) {
        if (type == BUNDLE_MESSAGE_HELD) {
            status = msy_bundle_bases_read(bases, selection->store, content);
            status = status == MESHSYNC_E_PROTOCOL ? msy_bundle_malformed(request) : status;
        }
        msy_cursor_init(&in, content);
        while (type == BUNDLE_MESSAGE_MISSING && status == MESHSYNC_OK &&
               msy_cursor_left(&in) > 0) {
            struct msy_content_root root;
            struct msy_content_root base = {.size = 0};
            uint8_t has_base = 0;
            status = msy_cursor_u8(&in, &has_base) && has_base <= 1 && msy_root_read(&in, &root) &&
                             (has_base == 0 || msy_root_read(&in, &base))
                         ? msy_selection_add(selection, &root, &base)
                         : msy_bundle_malformed(request);
        }
    }
    return msy_files_ended(status);
}

/* ---- Creating ---- */

static meshsync_status bundle_put_stored(struct bundle_call *call, struct msy_archive_order *order,
                                         const struct msy_cstore_info *info,
                                         const struct msy_content_root *base)
{
    const meshsync_status status =
        msy_bundle_put_patch(&call->archive, order->store, &call->bases, &info->root, base);
    return status == MESHSYNC_E_NOT_FOUND ? msy_archive_order_put(order, info, base) : status;
}

/* Counts the selected contents, or writes them. */
static meshsync_status bundle_put_contents(struct bundle_call *call, bool writes)
{
    struct msy_files_archive *archive = &call->archive;
    struct msy_cstore *store = call->selection.store;
    struct msy_content_root root;
    struct msy_content_root base;
    meshsync_status status = MESHSYNC_OK;
    struct msy_bundle_window window = {.end = 0};
    struct msy_archive_order order;
    msy_archive_order_begin(&order, archive, store);
    archive->counts.missing = 0;
    for (size_t i = 0; status == MESHSYNC_OK && msy_selection_at(&call->selection, i, &root, &base);
         i++) {
        struct msy_cstore_info info = {.is_complete = false};
        struct msy_cstore *source = store;
        const uint64_t missing = archive->counts.missing;
        status = store != NULL ? msy_cstore_info(store, &root, &info) : MESHSYNC_OK;
        if (status == MESHSYNC_OK && !info.is_complete && info.is_used && archive->has_contents) {
            status = msy_working_files_find(archive, &source, &info);
        }
        bool fetches = false;
        status = status == MESHSYNC_OK
                     ? msy_bundle_fetch_is_needed(&call->selection, &info, &fetches)
                     : status;
        if (status == MESHSYNC_OK && fetches && writes) {
            status = msy_bundle_fetch(&call->selection, i, &window, &info);
        }
        if (status != MESHSYNC_OK || !(info.is_complete || (fetches && !writes))) {
            archive->counts.missing += 1;
        } else if (writes) {
            status = source == store ? bundle_put_stored(call, &order, &info, &base)
                                     : msy_files_archive_put(archive, source, &info, &base);
        } else if (archive->has_contents) {
            archive->call.progress.total_count += 1;
            archive->call.progress.total_bytes += root.size;
        } else {
            archive->counts.omitted += 1;
        }
        if (status == MESHSYNC_OK && writes && archive->counts.missing > missing) {
            status = msy_selection_note_missing(&call->selection, i, &root);
        }
    }
    return msy_archive_order_end(&order, status);
}

static bool bundle_needs_selection(const struct bundle_call *call)
{
    return call->archive.has_contents || (call->out != NULL && call->job.has_files);
}

/* A later state would lack the files that were replaced meanwhile. */
static meshsync_status bundle_select(void *user, meshsync_snapshot *state, struct msy_bundle *base)
{
    struct bundle_call *call = user;
    if (!bundle_needs_selection(call)) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = bundle_get_missing(base, &call->selection, &call->bases);
    return status == MESHSYNC_OK ? msy_selection_add_new(&call->selection, state, &base->vector)
                                 : status;
}

static meshsync_status bundle_written(void *user, struct msy_bundle *bundle)
{
    struct bundle_call *call = user;
    struct msy_files_archive *archive = &call->archive;
    meshsync_status status = MESHSYNC_OK;
    if (!bundle_needs_selection(call)) {
        return MESHSYNC_OK;
    }
    if (call->selection.fetches) { /* The index says what is current. */
        struct msy_files_state state;
        status = msy_files_archive_index(archive, call->selection.space, &state);
    }
    status = status == MESHSYNC_OK ? bundle_put_contents(call, false) : status;
    if (status != MESHSYNC_OK || !archive->has_contents) {
        return status;
    }
    msy_files_archive_seek(archive, &bundle->file, bundle->info.bytes);
    status = msy_bundle_check_recipients(bundle, call->selection.space);
    status = status == MESHSYNC_OK ? bundle_put_contents(call, true) : status;
    status = status == MESHSYNC_OK ? msy_files_archive_finish(archive) : status;
    bundle->info.bytes = archive->frames.at;
    return status;
}

/* All files may be in the storage, so that the space has no content store yet. */
static meshsync_status bundle_prepare_store(struct msy_files_archive *archive,
                                            meshsync_space *space)
{
    struct msy_files_state state;
    bool has_files = false;
    archive->has_storage = archive->has_contents && msy_pack_hooks.has_storage(space);
    const meshsync_status status = archive->has_storage && !msy_files_space_exists(space)
                                       ? msy_references_exist(space, &has_files)
                                       : MESHSYNC_OK;
    if (status != MESHSYNC_OK || !has_files) {
        return status;
    }
    if (msy_requests_have_owner(space->node)) {
        return msy_files_archive_index(archive, space, &state);
    }
    return (archive->call.options.flags & MESHSYNC_ARCHIVE_ANYWAY) != 0
               ? MESHSYNC_OK
               : msy_fail(&archive->call.error, MESHSYNC_E_READ_ONLY,
                          "the files must be fetched from the storage: open the node for writing, "
                          "or leave their contents out");
}

static meshsync_status bundle_write(struct bundle_call *call, meshsync_space *space,
                                    const char *file, const char *base)
{
    struct msy_files_archive *archive = &call->archive;
    struct msy_files_space *own = NULL;
    struct msy_buf missing;
    meshsync_status status = msy_check_space(space, &space, &archive->call.error);
    status = status == MESHSYNC_OK ? msy_files_archive_enter(archive, space->node) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = archive->has_contents ? msy_files_archive_capture(archive, space) : status;
    status = status == MESHSYNC_OK ? bundle_prepare_store(archive, space) : status;
    status = status == MESHSYNC_OK ? msy_files_archive_acquire(archive, space, &own) : status;
    if (status == MESHSYNC_OK && own != NULL && base != NULL && archive->has_contents &&
        msy_patch_is_enabled() && msy_requests_have_owner(space->node)) {
        struct msy_files_state state; /* The index says which versions share a path. */
        status = msy_files_archive_index(archive, space, &state);
    }
    /* A space without files needs no search for them, and keeps the format without contents. */
    archive->has_contents =
        archive->has_contents &&
        (own != NULL || (archive->call.options.flags & MESHSYNC_ARCHIVE_CONTENT) != 0);
    call->selection = (struct msy_selection){
        .archive = archive, .space = space, .store = own != NULL ? own->store : NULL};
    msy_selection_init(&call->selection);
    msy_bundle_bases_init(&call->bases, &space->node->alloc);
    msy_buf_init(&missing, &space->node->alloc, SIZE_MAX / 2);
    if (status == MESHSYNC_OK &&
        (archive->has_contents || call->job.content == MSY_BUNDLE_VECTOR_ONLY)) {
        status = bundle_put_missing(&call->selection, &missing);
    }
    call->job.missing = msy_buf_bytes(&missing);
    call->job.has_files = msy_files_space_exists(space) || missing.len > 0;
    call->job.has_tail = archive->has_contents;
    call->job.select = bundle_select;
    call->job.written = bundle_written;
    call->job.user = call;
    if (status == MESHSYNC_OK) {
        status = msy_bundle_write(space, file, base, &call->job, &call->info, &archive->call.error);
    }
    call->out = status == MESHSYNC_OK ? call->out : NULL;
    msy_buf_fini(&missing);
    msy_bundle_bases_fini(&call->bases);
    msy_selection_fini(&call->selection);
    msy_files_release(own);
    return status;
}

meshsync_status meshsync_bundle_create_with(meshsync_space *space, const char *file,
                                            const char *base,
                                            const meshsync_content_options *options,
                                            meshsync_bundle_info *info, meshsync_error *error)
{
    struct bundle_call call = {.job.content = MSY_BUNDLE_CHANGES};
    meshsync_status status = msy_files_archive_begin(
        &call.archive, file, options,
        MSY_ARCHIVE_WRITE_FLAGS | MESHSYNC_ARCHIVE_COMPRESS | BUNDLE_SECRECY);
    call.job.compresses = (call.archive.call.options.flags & MESHSYNC_ARCHIVE_COMPRESS) != 0;
    call.job.secrecy = call.archive.call.options.flags & BUNDLE_SECRECY;
    if (status == MESHSYNC_OK && (call.job.secrecy & (call.job.secrecy - 1)) != 0) {
        status = msy_fail(&call.archive.call.error, MESHSYNC_E_INVALID,
                          "flags: choose one of ENCRYPT, PLAINTEXT and AUDIT");
    }
    status = status == MESHSYNC_OK ? bundle_check_info(&call, info) : status;
    return bundle_end(
        &call, status == MESHSYNC_OK ? bundle_write(&call, space, file, base) : status, error);
}

meshsync_status meshsync_bundle_create(meshsync_space *space, const char *file, const char *base,
                                       meshsync_bundle_info *info, meshsync_error *error)
{
    return meshsync_bundle_create_with(space, file, base, NULL, info, error);
}

meshsync_status meshsync_bundle_request(meshsync_space *space, const char *file,
                                        meshsync_error *error)
{
    struct bundle_call call = {.job.content = MSY_BUNDLE_VECTOR_ONLY};
    const meshsync_status status = msy_files_archive_begin(&call.archive, file, NULL, 0);
    call.archive.has_contents = false;
    return bundle_end(
        &call, status == MESHSYNC_OK ? bundle_write(&call, space, file, NULL) : status, error);
}

/* ---- Applying ---- */

static meshsync_status bundle_get_contents(struct msy_files_archive *archive, meshsync_space *space)
{
    struct msy_files_request request = {.op = MSY_FILES_IMPORT};
    uint8_t type = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_frames_next(&archive->frames, &type)) == MESHSYNC_OK) {
        struct msy_files_archive_counts counts = {.files = 0};
        status = msy_files_archive_records(archive, type, &request.data);
        status = status == MESHSYNC_OK ? msy_requests_call(space, &request, &counts, sizeof counts,
                                                           &archive->call.error)
                                       : status;
        archive->counts.files += counts.files;
        archive->counts.bytes += counts.bytes;
        archive->counts.omitted += counts.omitted;
    }
    return status == MESHSYNC_E_END        ? msy_frames_check_end(&archive->frames)
           : status == MESHSYNC_E_PROTOCOL ? msy_frames_damaged(&archive->frames)
                                           : status;
}

/* A file that is too large for the disk is complete only once a cold tier has its end. */
static meshsync_status bundle_count_missing(struct msy_files_archive *archive,
                                            meshsync_space *space)
{
    struct msy_files_archive_counts *counts = &archive->counts;
    struct msy_files_state before;
    meshsync_status status = msy_files_archive_index(archive, space, &before);
    struct msy_files_state after = before;
    if (status == MESHSYNC_OK && before.left_count > 0 &&
        meshsync_cold_flush((meshsync_space *)space->handle, NULL, NULL) == MESHSYNC_OK) {
        status = msy_files_archive_index(archive, space, &after);
    }
    counts->files += before.left_count - msy_files_min(before.left_count, after.left_count);
    counts->bytes += after.done_bytes - msy_files_min(before.done_bytes, after.done_bytes);
    counts->missing = after.left_count;
    return status;
}

static meshsync_status bundle_applied(void *user, struct msy_bundle *bundle, meshsync_space *space)
{
    struct msy_files_archive *archive = user;
    meshsync_error *error = &archive->call.error;
    const bool has_files =
        bundle->header[BUNDLE_AT_HAS_FILES] != 0 || msy_files_space_exists(space);
    struct msy_files_state state = {.left_count = 0};
    meshsync_status status =
        has_files ? msy_files_archive_index(archive, space, &state) : MESHSYNC_OK;
    archive->counts.missing = state.left_count;
    if (status == MESHSYNC_OK && bundle->file.has_tail) {
        msy_files_archive_seek(archive, &bundle->file, bundle->info.bytes);
        status = bundle_get_contents(archive, space);
        bundle->info.bytes = archive->frames.at;
        status = status == MESHSYNC_OK && has_files ? bundle_count_missing(archive, space) : status;
    }
    if (status == MESHSYNC_OK && has_files) { /* Folders install the files, also while offline. */
        status = msy_files_hooks.commit_folders(space, error);
    }
    if (status == MESHSYNC_OK || status == MESHSYNC_E_CANCELLED) {
        return status;
    }
    const meshsync_error cause = *error;
    return msy_fail(error, msy_files_is_full(status) ? MESHSYNC_E_DISK_FULL : status,
                    "the changes were applied, but not all files: %.180s",
                    msy_files_is_full(status) ? MSY_FILES_FULL_REMEDY
                    : cause.status == status  ? cause.message
                                              : meshsync_strerror(status));
}

static meshsync_status bundle_apply(meshsync_node *node, const char *file, const char *adopt_as,
                                    const meshsync_content_options *options,
                                    meshsync_bundle_info *info, meshsync_error *error)
{
    struct bundle_call call = {
        .job = {.adopt_as = adopt_as, .applied = bundle_applied, .user = &call.archive}};
    meshsync_error *inner = &call.archive.call.error;
    meshsync_status status =
        msy_files_archive_begin(&call.archive, file, options, MESHSYNC_ARCHIVE_TRUSTED);
    call.job.trusted = call.archive.call.options.flags != 0;
    status = status == MESHSYNC_OK ? msy_check_node(node, &node, inner) : status;
    status = status == MESHSYNC_OK ? bundle_check_info(&call, info) : status;
    status = status == MESHSYNC_OK ? msy_node_may_write(node, inner) : status;
    status = status == MESHSYNC_OK ? msy_node_may_block(node, false, inner) : status;
    status = status == MESHSYNC_OK ? msy_files_archive_enter(&call.archive, node) : status;
    status =
        status == MESHSYNC_OK ? msy_bundle_apply(node, file, &call.job, &call.info, inner) : status;
    return bundle_end(&call, status, error);
}

meshsync_status meshsync_bundle_apply_with(meshsync_node *node, const char *file,
                                           const meshsync_content_options *options,
                                           meshsync_bundle_info *info, meshsync_error *error)
{
    return bundle_apply(node, file, NULL, options, info, error);
}

meshsync_status meshsync_bundle_adopt(meshsync_node *node, const char *file, const char *name,
                                      const meshsync_content_options *options,
                                      meshsync_bundle_info *info, meshsync_error *error)
{
    const meshsync_status status = msy_check_name(name, "space name", error);
    return status == MESHSYNC_OK ? bundle_apply(node, file, name, options, info, error) : status;
}

meshsync_status meshsync_bundle_apply(meshsync_node *node, const char *file,
                                      meshsync_bundle_info *info, meshsync_error *error)
{
    return meshsync_bundle_apply_with(node, file, NULL, info, error);
}

meshsync_status meshsync_bundle_apply_trusted(meshsync_node *node, const char *file,
                                              meshsync_bundle_info *info, meshsync_error *error)
{
    const meshsync_content_options options = {.size = sizeof options,
                                              .flags = MESHSYNC_ARCHIVE_TRUSTED};
    return meshsync_bundle_apply_with(node, file, &options, info, error);
}
