/* SPDX-License-Identifier: Apache-2.0 */
/* Begins and ends the calls for bundles and backups, and writes verified contents to them. */
#include "archive/contents.h"

#include <stdio.h>

#include "files/base_chunks.h"
#include "files/files.h"
#include "files/policy.h"
#include "files/references.h"
#include "files/tag_risks.h"
#include "files/worker.h"
#include "node/sharer_hooks.h"
#include "wire/content_codec.h"

enum { ARCHIVE_FRAME_BYTES = 1 << 20 }; /* A frame ends once its records cover this much. */

struct msy_exporter {
    struct msy_codec *codec;
    struct msy_codec_choice choice;
    struct msy_cstore_reader *reader;
    struct msy_cstore_tree tree, base;
    struct msy_buf base_chunks;         /* The start of each hash and its offset, sorted. */
    struct msy_buf body;                /* Of the next record. */
    const struct msy_cstore_link *link; /* Set while the content is a patch. */
    uint64_t flags, covered_bytes;
    uint8_t chunk[MSY_CHUNK_BYTES_MAX];
};

/* ---- Calls ---- */

static uint64_t archive_now_ms(const struct msy_files_archive *archive)
{
    return archive->node != NULL ? msy_node_mono_ms(archive->node) : msy_clock_mono_ms();
}

meshsync_status msy_files_archive_begin(struct msy_files_archive *archive, const char *file,
                                        const meshsync_content_options *options, uint64_t allowed)
{
    memset(archive, 0, sizeof *archive);
    msy_thread_guard_files(&archive->guard);
    const meshsync_status status = msy_content_call_init(&archive->call, options, allowed);
    const uint64_t flags = archive->call.options.flags;
    const bool asks = (flags & MESHSYNC_ARCHIVE_CONTENT) != 0;
    if (status == MESHSYNC_OK && asks && (flags & MESHSYNC_ARCHIVE_NO_CONTENT) != 0) {
        return msy_fail(&archive->call.error, MESHSYNC_E_INVALID,
                        "flags: choose one of CONTENT and NO_CONTENT");
    }
    /* An auditor is a third party, who gets files only by choice. */
    archive->has_contents =
        asks || (flags & (MESHSYNC_ARCHIVE_NO_CONTENT | MESHSYNC_ARCHIVE_AUDIT)) == 0;
    return msy_content_given(&archive->call, status, file, "file");
}

meshsync_status msy_files_archive_enter(struct msy_files_archive *archive, meshsync_node *node)
{
    if (msy_progress_enter(&node->progress) != MESHSYNC_OK) {
        return msy_fail(&archive->call.error, MESHSYNC_E_CANCELLED, "the node is closing");
    }
    archive->node = node;
    return MESHSYNC_OK;
}

/* `text` is escaped. The message has room for only a few gaps. */
static void archive_add_gap(struct msy_files_archive *archive, const meshsync_space *space,
                            const char *text)
{
    char item[sizeof archive->gap];
    const size_t len = strlen(archive->gap);
    const int whole = snprintf(item, sizeof item, "%s/%s", space->name, text);
    if (strstr(archive->gap, item) != NULL) {
        return;
    }
    const bool fits = whole >= 0 && len + strlen(", ") + (size_t)whole < sizeof archive->gap;
    archive->has_more_gaps |= !fits;
    if (len == 0 || fits) {
        const size_t at = len > 0 ? len + strlen(", ") : 0;
        memcpy(archive->gap + len, ", ", at - len);
        memcpy(archive->gap + at, item, strlen(item) + 1);
    }
}

static void archive_note_clone(void *risks, const char *collection, const char *path)
{
    const char *slash = strrchr(path, '/');
    msy_tag_risks_add(risks, collection, slash != NULL ? slash + 1 : path,
                      "an edited clone: repeat 'meshnode clone', or move it");
}

meshsync_status msy_files_archive_capture(struct msy_files_archive *archive, meshsync_space *space)
{
    struct msy_tag_risks *risks = msy_new(&archive->node->alloc, sizeof *risks);
    meshsync_error failure = {.status = MESHSYNC_OK};
    if (risks == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    risks->is_for_archive = true;
    meshsync_status status = msy_files_capture(space, risks, &failure);
    if (status == MESHSYNC_OK && !space->local) {
        status = msy_sharer_hooks.edited_clones(space->handle, archive_note_clone, risks, &failure);
    }
    if (status != MESHSYNC_OK) {
        msy_tag_risks_add(risks, "*", "*", failure.message);
    }
    if (risks->count > 0) {
        archive_add_gap(archive, space, risks->names);
    }
    msy_free(&archive->node->alloc, risks, sizeof *risks);
    return status == MESHSYNC_E_CANCELLED || status == MESHSYNC_E_NO_MEMORY
               ? msy_fail_from(&archive->call.error, status, &failure, "%s", failure.message)
               : MESHSYNC_OK;
}

static meshsync_status archive_report_gaps(struct msy_files_archive *archive, const char *what)
{
    return archive->gap[0] == '\0' || (archive->call.options.flags & MESHSYNC_ARCHIVE_ANYWAY) != 0
               ? MESHSYNC_OK
               : msy_fail_because(&archive->call.error, MESHSYNC_E_STATE,
                                  MESHSYNC_REASON_FOLDER_INCOMPLETE,
                                  "the %s is usable, but lacks the latest %s%s; close or settle "
                                  "these and repeat, or accept that and save anyway",
                                  what, archive->gap, archive->has_more_gaps ? "..." : "");
}

meshsync_status msy_files_archive_end(struct msy_files_archive *archive, meshsync_status status,
                                      const char *what, meshsync_error *error)
{
    struct msy_exporter *exporter = archive->exporter;
    if (exporter != NULL) {
        msy_codec_free(exporter->codec);
        msy_buf_fini(&exporter->base_chunks);
        msy_buf_fini(&exporter->body);
        msy_free(&archive->node->alloc, exporter, sizeof *exporter);
    }
    msy_working_files_free(archive->working);
    msy_frames_fini(&archive->frames);
    msy_thread_unguard(&archive->guard);
    if (status == MESHSYNC_OK) {
        msy_content_call_report_done(&archive->call, archive_now_ms(archive));
        status = archive_report_gaps(archive, what);
    }
    if (archive->node != NULL) {
        msy_progress_leave(&archive->node->progress);
    }
    if (status == MESHSYNC_E_STORE_FULL && archive->call.error.status != status) {
        status = MESHSYNC_E_DISK_FULL; /* It came from the content store, and not from a commit. */
    }
    return msy_check_forward(status, &archive->call.error, what, error);
}

meshsync_status msy_files_archive_tick(struct msy_files_archive *archive)
{
    return archive->node != NULL && msy_progress_closing(&archive->node->progress)
               ? msy_fail(&archive->call.error, MESHSYNC_E_CANCELLED, "the node is closing")
               : msy_content_call_tick_at(&archive->call, archive_now_ms(archive));
}

meshsync_status msy_files_archive_acquire(struct msy_files_archive *archive, meshsync_space *space,
                                          struct msy_files_space **own)
{
    static const struct msy_files_request flush = {.op = MSY_FILES_FLUSH};
    meshsync_error *error = &archive->call.error;
    const meshsync_status status = msy_files_acquire(space, false, own, error);
    /* If the disk for files has failed, the rest can still be saved. */
    const bool skips = status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND &&
                       status != MESHSYNC_E_NO_MEMORY && status != MESHSYNC_E_RESOURCE &&
                       status != MESHSYNC_E_CANCELLED;
    archive->space = space;
    if (skips && archive->has_contents) {
        return msy_fail_from(error, status, error,
                             "%.180s; to save the rest, leave out the files' contents",
                             error->message);
    }
    if (skips) {
        meshsync_error warning;
        (void)msy_fail_from(&warning, status, error,
                            "the rules and pins for files are left out: %.200s", error->message);
        msy_files_notice(space->node, space->number, status, warning.message);
    }
    if (skips || status == MESHSYNC_E_NOT_FOUND) {
        msy_error_clear(error);
        return MESHSYNC_OK;
    }
    /* A client sees only what the owner has synced. */
    return status == MESHSYNC_OK && space->node->read_only && msy_requests_have_owner(space->node)
               ? msy_files_ended(msy_requests_call(space, &flush, NULL, 0, error))
               : status;
}

meshsync_status msy_files_archive_index(struct msy_files_archive *archive, meshsync_space *space,
                                        struct msy_files_state *state)
{
    struct msy_files_request request = {.op = MSY_FILES_INDEX, .wait_ms = MSY_FILES_SLICE_MS};
    meshsync_status status = MESHSYNC_OK;
    *state = (struct msy_files_state){.is_done = false};
    for (; status == MESHSYNC_OK && !state->is_done; request.number++) {
        status = msy_requests_call(space, &request, state, sizeof *state, &archive->call.error);
        status =
            status == MESHSYNC_OK && !state->is_done ? msy_files_archive_tick(archive) : status;
    }
    return status;
}

/* ---- Frames ---- */

void msy_files_archive_seek(struct msy_files_archive *archive, const struct msy_file *file,
                            uint64_t at)
{
    msy_frames_fini(&archive->frames);
    msy_frames_init(&archive->frames, file, at, &archive->call.error);
}

meshsync_status msy_files_archive_records(struct msy_files_archive *archive, uint8_t type,
                                          meshsync_bytes *records)
{
    meshsync_content_progress *progress = &archive->call.progress;
    struct msy_cursor in;
    msy_cursor_init(&in, msy_buf_bytes(&archive->frames.buf));
    if (type != MSY_FRAME_DATA || !msy_cursor_varint(&in, &progress->done_count) ||
        !msy_cursor_varint(&in, &progress->total_count) ||
        !msy_cursor_varint(&in, &progress->done_bytes) ||
        !msy_cursor_varint(&in, &progress->total_bytes)) {
        return msy_frames_damaged(&archive->frames);
    }
    progress->done_bytes = msy_files_min(progress->done_bytes, MSY_CONTENT_BYTES_MAX);
    *records = msy_bytes(in.at, msy_cursor_left(&in));
    return msy_files_archive_tick(archive);
}

meshsync_status msy_files_archive_flush(struct msy_files_archive *archive)
{
    if (archive->frames.buf.len == 0) {
        return msy_buf_end(&archive->frames.buf, 0);
    }
    archive->exporter->covered_bytes = 0;
    const meshsync_status status = msy_frames_put(&archive->frames, MSY_FRAME_DATA);
    return status == MESHSYNC_OK ? msy_files_archive_tick(archive) : status;
}

meshsync_status msy_files_archive_finish(struct msy_files_archive *archive)
{
    meshsync_status status = msy_files_archive_flush(archive);
    status = status == MESHSYNC_OK ? msy_frames_put(&archive->frames, MSY_FRAME_END) : status;
    return status == MESHSYNC_OK ? msy_file_sync(&archive->frames.file, &archive->call.error)
                                 : status;
}

/* ---- Writing contents ---- */

/* Moves exporter->body into the frame. */
static meshsync_status archive_put_record(struct msy_files_archive *archive,
                                          enum msy_files_archive_record type, uint64_t number)
{
    struct msy_buf *out = &archive->frames.buf;
    struct msy_buf *body = &archive->exporter->body;
    const meshsync_status status = msy_buf_end(body, 0);
    (void)msy_buf_append_u8(out, (uint8_t)type);
    (void)msy_buf_append_varint(out, number);
    (void)msy_buf_append_varint(out, body->len);
    (void)msy_buf_append(out, body->data, body->len);
    msy_buf_reset(body);
    return status == MESHSYNC_OK ? msy_buf_end(out, 0) : status;
}

/* Names the content at its start, and at the start of each frame. */
static meshsync_status archive_put_name(struct msy_files_archive *archive, uint64_t offset)
{
    const meshsync_content_progress *progress = &archive->call.progress;
    struct msy_exporter *exporter = archive->exporter;
    struct msy_buf *out = &archive->frames.buf;
    uint8_t root[MSY_ROOT_BYTES];
    if (out->len == 0) {
        (void)msy_buf_append_varint(out, progress->done_count);
        (void)msy_buf_append_varint(out, progress->total_count);
        (void)msy_buf_append_varint(out, progress->done_bytes);
        (void)msy_buf_append_varint(out, progress->total_bytes);
    } else if (offset > 0) {
        return MESHSYNC_OK;
    }
    msy_buf_reset(&exporter->body);
    (void)msy_buf_append(&exporter->body, msy_root_write(&exporter->tree.cursor.root, root).data,
                         sizeof root);
    if (exporter->base_chunks.len > 0) {
        (void)msy_buf_append(&exporter->body,
                             msy_root_write(&exporter->base.cursor.root, root).data, sizeof root);
    }
    if (exporter->link != NULL) {
        (void)msy_buf_append(&exporter->body, msy_root_write(&exporter->link->base, root).data,
                             sizeof root);
        (void)msy_buf_append(&exporter->body, msy_root_write(&exporter->link->target, root).data,
                             sizeof root);
    }
    return archive_put_record(archive, MSY_ARCHIVE_CONTENT,
                              exporter->flags | (offset > 0 ? MSY_ARCHIVE_CONTINUED : 0));
}

/* Writes the nodes that start at the chunk that the tree has just found. */
static meshsync_status archive_put_lists(struct msy_files_archive *archive, uint64_t offset)
{
    struct msy_exporter *exporter = archive->exporter;
    meshsync_status status = MESHSYNC_OK;
    for (uint8_t level = exporter->tree.cursor.root.levels; level > 0 && status == MESHSYNC_OK;
         level--) {
        const struct msy_tree_position *at = &exporter->tree.cursor.levels[level - 1];
        if (at->first == offset) {
            (void)msy_buf_append_u8(&exporter->body, level);
            (void)msy_buf_append(&exporter->body, at->node.data, at->node.len);
            status = archive_put_record(archive, MSY_ARCHIVE_LIST, offset);
        }
    }
    return status;
}

static meshsync_status archive_put_chunk(struct msy_files_archive *archive,
                                         const struct msy_tree_item *chunk)
{
    struct msy_exporter *exporter = archive->exporter;
    uint64_t same = 0;
    size_t len = 0;
    if (msy_base_chunks_find(&exporter->base_chunks, &exporter->base.cursor, &chunk->root, &same)) {
        (void)msy_buf_append_varint(&exporter->body, same);
        return archive_put_record(archive, MSY_ARCHIVE_COPY, chunk->offset);
    }
    const meshsync_status status =
        msy_cstore_read(exporter->reader, chunk->offset, exporter->chunk,
                        (size_t)msy_files_min(chunk->root.size, sizeof exporter->chunk), &len);
    if (status != MESHSYNC_OK) {
        return status;
    }
    for (size_t at = 0; at < len; at += MSY_CODEC_PLAIN_BYTES_MAX) {
        const struct msy_codec_piece piece = {
            .plain = {exporter->chunk + at,
                      (size_t)msy_files_min(len - at, MSY_CODEC_PLAIN_BYTES_MAX)},
            .offset = chunk->offset + at};
        struct msy_coding coding;
        const meshsync_bytes encoded =
            msy_codec_encode(exporter->codec, &exporter->choice, &piece, &coding);
        (void)msy_buf_append_u8(&exporter->body, coding.kind);
        (void)msy_buf_append_u8(&exporter->body, coding.width);
        (void)msy_buf_append_varint(&exporter->body, encoded.len);
        (void)msy_buf_append(&exporter->body, encoded.data, encoded.len);
    }
    return archive_put_record(archive, MSY_ARCHIVE_CHUNK, chunk->offset);
}

static meshsync_status archive_put_chunks(struct msy_files_archive *archive)
{
    struct msy_exporter *exporter = archive->exporter;
    struct msy_tree_item chunk;
    meshsync_status status = MESHSYNC_OK;
    for (uint64_t offset = 0;
         status == MESHSYNC_OK &&
         (status = msy_tree_find(&exporter->tree.cursor, offset, 0, &chunk)) == MESHSYNC_OK;
         offset += chunk.root.size * chunk.repeats) {
        if (exporter->covered_bytes >= ARCHIVE_FRAME_BYTES ||
            archive->frames.buf.len >= ARCHIVE_FRAME_BYTES) {
            status = msy_files_archive_flush(archive);
        }
        status = status == MESHSYNC_OK ? archive_put_name(archive, offset) : status;
        status = status == MESHSYNC_OK ? archive_put_lists(archive, offset) : status;
        status = status == MESHSYNC_OK ? archive_put_chunk(archive, &chunk) : status;
        exporter->covered_bytes += chunk.root.size * chunk.repeats;
        archive->call.progress.done_bytes += chunk.root.size * chunk.repeats;
    }
    return msy_files_ended(status);
}

static meshsync_status archive_prepare(struct msy_files_archive *archive)
{
    struct msy_alloc *alloc = &archive->node->alloc;
    archive->exporter = msy_new(alloc, sizeof *archive->exporter);
    if (archive->exporter == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_buf_init(&archive->exporter->body, alloc, MSY_ARCHIVE_FRAME_BYTES_MAX);
    msy_base_chunks_init(&archive->exporter->base_chunks, alloc);
    return msy_codec_new(alloc, &archive->exporter->codec);
}

enum { ARCHIVE_NAME_BYTES = 96 };

void msy_files_archive_add_changed(struct msy_files_archive *archive,
                                   const struct msy_cstore_place *place)
{
    const char *suffix = " (replaced meanwhile)";
    char name[ARCHIVE_NAME_BYTES] = "*";
    if (place != NULL) {
        if (msy_folder_hooks.is_unmounted(archive->space, place->collection)) {
            suffix = " (its folder's directory is missing)";
        } else if (msy_folder_hooks.is_working(archive->space, place->collection, true)) {
            suffix = " (changed in its folder)";
        }
        msy_references_show(place, name, sizeof name - strlen(suffix));
    }
    memcpy(name + strlen(name), suffix, strlen(suffix) + 1);
    archive_add_gap(archive, archive->space, name);
}

bool msy_files_archive_spares(struct msy_files_archive *archive, const struct msy_cstore_info *info,
                              const struct msy_cstore_place *place)
{
    if ((archive->call.options.flags & MESHSYNC_ARCHIVE_ANYWAY) != 0) {
        return true;
    }
    if (!info->has_copies || info->is_stored) {
        return false;
    }
    /* What the user has overwritten or deleted in a folder is not lost, but the archive has no
     * version of it. */
    if (msy_folder_hooks.is_working(archive->space, place->collection, false) ||
        (archive->lacks_directory && /* Asking the peers again would cost seconds for each file. */
         msy_folder_hooks.is_unmounted(archive->space, place->collection))) {
        msy_files_archive_add_changed(archive, place);
        return true;
    }
    /* A held deletion is a likely accident. A bundle must leave, since its answer may end that. */
    return !archive->is_backup &&
           msy_folder_hooks.is_working(archive->space, place->collection, true);
}

meshsync_status msy_files_archive_lost(struct msy_files_archive *archive,
                                       const struct msy_cstore_place *place)
{
    char file[ARCHIVE_NAME_BYTES];
    char name[ARCHIVE_NAME_BYTES + MESHSYNC_NAME_BYTES_MAX + 1];
    if (msy_folder_hooks.is_unmounted(archive->space, place->collection)) {
        archive->lacks_directory = true;
        msy_files_archive_add_changed(archive, place);
        return MESHSYNC_OK;
    }
    msy_references_show(place, file, sizeof file);
    (void)snprintf(name, sizeof name, "%s/%s", archive->space->name, file);
    if (archive->fetch_failure.status != MESHSYNC_OK) {
        return msy_fail_because(
            &archive->call.error, MESHSYNC_E_NOT_FOUND, MESHSYNC_REASON_FILE_UNREADABLE,
            "cannot fetch the file '%.60s'; saving anyway leaves it out: %.140s", name,
            archive->fetch_failure.message);
    }
    if (archive->elsewhere != NULL && archive->elsewhere->failure.status != MESHSYNC_OK) {
        return msy_fail_because(&archive->call.error, MESHSYNC_E_NOT_FOUND,
                                MESHSYNC_REASON_FILE_UNREADABLE,
                                "the file '%.60s' is not here: make its storage or cold tier "
                                "reachable, or save anyway without it: %.90s",
                                name, archive->elsewhere->failure.message);
    }
    return msy_fail_because(
        &archive->call.error, MESHSYNC_E_NOT_FOUND, MESHSYNC_REASON_FILE_UNREADABLE,
        "the file '%.95s' is damaged or missing, and may have no other copy: fetch "
        "or restore it, delete it, or save anyway without it",
        name);
}

meshsync_status msy_files_archive_is_current(const struct msy_files_archive *archive,
                                             struct msy_cstore *store,
                                             const struct msy_cstore_info *info, bool *is_current)
{
    struct msy_files_space own = {.store = store};
    *is_current = info->is_live;
    msy_buf_init(&own.row, &archive->node->alloc, MESHSYNC_VALUE_BYTES_MAX);
    const meshsync_status status =
        *is_current ? MESHSYNC_OK : msy_policy_is_tagged(&own, &info->root, is_current);
    msy_buf_fini(&own.row);
    return status;
}

/* Only an earlier version, or cache, may be left out. */
meshsync_status msy_files_archive_check_lacking(struct msy_files_archive *archive,
                                                struct msy_cstore *store,
                                                const struct msy_cstore_info *info)
{
    struct msy_cstore_use use = {.replaced_ms = 0};
    bool is_current = false;
    if (((info->flags & MSY_CSTORE_KEEP) == 0 && !info->is_pinned && !archive->has_storage) ||
        msy_elsewhere_in_storage(archive, &info->root)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_files_archive_is_current(archive, store, info, &is_current);
    if (status != MESHSYNC_OK || !(is_current || info->is_pinned)) {
        return status;
    }
    status = msy_cstore_use_next(store, &info->root, &use);
    return status == MESHSYNC_OK && !msy_files_archive_spares(archive, info, &use.place)
               ? msy_files_archive_lost(archive, &use.place)
               : msy_files_ended(status);
}

/* Writes the records of a content. `link` is set if that is a patch. */
static meshsync_status archive_put_records(struct msy_files_archive *archive,
                                           struct msy_cstore *store,
                                           const struct msy_cstore_info *info,
                                           const struct msy_content_root *base,
                                           const struct msy_cstore_link *link)
{
    struct msy_exporter *exporter = archive->exporter;
    exporter->flags = link != NULL ? MSY_ARCHIVE_PATCH : info->flags & MSY_ARCHIVE_STORE_FLAGS;
    exporter->link = link;
    memset(&exporter->choice, 0, sizeof exporter->choice);
    msy_cstore_tree_init(&exporter->tree, store, &info->root);
    msy_cstore_tree_init(&exporter->base, store, base);
    msy_base_chunks_list(&exporter->base_chunks, &exporter->base.cursor);
    const meshsync_status status = archive_put_chunks(archive);
    msy_tree_cursor_fini(&exporter->base.cursor);
    msy_tree_cursor_fini(&exporter->tree.cursor);
    msy_cstore_reader_free(exporter->reader);
    return status;
}

/* Opens the reader that archive_put_records() uses and frees. */
static meshsync_status archive_open_reader(struct msy_files_archive *archive,
                                           struct msy_cstore *store,
                                           const struct msy_content_root *root)
{
    const meshsync_status status =
        archive->exporter == NULL ? archive_prepare(archive) : MESHSYNC_OK;
    return status == MESHSYNC_OK ? msy_cstore_reader_new(store, root, &archive->exporter->reader)
                                 : status;
}

meshsync_status msy_files_archive_put_patch(struct msy_files_archive *archive,
                                            struct msy_cstore *store,
                                            const struct msy_cstore_link *link)
{
    static const struct msy_content_root no_base;
    const struct msy_cstore_info info = {.root = link->patch};
    const uint64_t done_bytes = archive->call.progress.done_bytes;
    meshsync_status status = archive_open_reader(archive, store, &link->patch);
    if (status == MESHSYNC_OK) {
        status = archive_put_records(archive, store, &info, &no_base, link);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_E_NOT_FOUND : status;
    }
    archive->call.progress.done_count += 1;
    archive->call.progress.done_bytes = done_bytes + link->target.size;
    archive->counts.files += 1;
    archive->counts.bytes += link->target.size;
    return MESHSYNC_OK;
}

meshsync_status msy_files_archive_put(struct msy_files_archive *archive, struct msy_cstore *store,
                                      const struct msy_cstore_info *info,
                                      const struct msy_content_root *base)
{
    meshsync_status status = archive_open_reader(archive, store, &info->root);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = archive_put_records(archive, store, info, base, NULL);
    archive->call.progress.done_count += 1;
    if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT) {
        archive->counts.missing += 1;
        return msy_files_archive_check_lacking(archive, store, info);
    }
    archive->counts.files += 1;
    archive->counts.bytes += info->root.size;
    return status == MESHSYNC_E_UNREACHABLE
               ? msy_fail(&archive->call.error, status, MSY_CSTORE_COLD_FAILURE)
               : status;
}
