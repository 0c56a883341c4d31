/* SPDX-License-Identifier: Apache-2.0 */
/* Finds, lists and reads the files of an open reader. */
#include <stdio.h>

#include "api/check_arguments.h"
#include "files/pack_hooks.h"
#include "workcopy/reader.h"
#include "workcopy/remote.h"
#include "workcopy/storage.h"

/* ---- Bytes ---- */

static meshsync_status files_take_chunks(void *user, struct msy_pack_want *want,
                                         const struct msy_pack_chunks *chunks)
{
    const meshsync_workcopy_range *range = user;
    const uint64_t first =
        chunks->range.first > range->offset ? chunks->range.first : range->offset;
    const uint64_t wanted_end = range->offset + range->got;
    const uint64_t end = chunks->range.end < wanted_end ? chunks->range.end : wanted_end;
    uint8_t *out = (uint8_t *)range->buffer + (first - range->offset);
    (void)want;
    if (first < end && chunks->data != NULL) {
        memcpy(out, chunks->data + (first - chunks->range.first), (size_t)(end - first));
    } else if (first < end) {
        memset(out, 0, (size_t)(end - first));
    }
    return MESHSYNC_OK;
}

static meshsync_status files_read_packs(meshsync_workcopy_reader *reader,
                                        const struct msy_wc_entry *entry,
                                        meshsync_workcopy_range *range)
{
    struct msy_pack_want want = {.root = entry->root,
                                 .range = {range->offset, range->offset + range->got},
                                 .resumed_fd = -1};
    const struct msy_pack_read read = {&want, 1, files_take_chunks, range};
    return msy_pack_hooks.read(reader->summarized.packs, &read);
}

static int32_t files_progress(void *user, const meshsync_content_progress *progress)
{
    struct msy_wc_call *call = user;
    return msy_wc_forward_progress(call, progress) != 0 ||
           (progress->stall != MESHSYNC_STALL_NONE &&
            msy_key_node_check(&call->key, NULL) != MESHSYNC_OK);
}

static meshsync_status files_read_content(struct msy_wc_call *call, const meshsync_value *value,
                                          uint64_t flags, meshsync_workcopy_range *range)
{
    const meshsync_content_options options = {.size = sizeof options,
                                              .progress = files_progress,
                                              .user = call,
                                              .stall_ms = call->options.timeout_ms,
                                              .flags = flags};
    meshsync_content *content = NULL;
    size_t got = 0;
    meshsync_status status =
        meshsync_content_open(call->space, value, &options, &content, call->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_content_read(content, range->offset, range->buffer, range->got, &got,
                                       call->error);
    }
    meshsync_content_close(content);
    const bool is_revoked =
        status != MESHSYNC_OK && msy_key_node_check(&call->key, call->error) == MESHSYNC_E_REFUSED;
    return is_revoked ? MESHSYNC_E_REFUSED : status;
}

/* Bytes that the node has are read without waiting for a turn to write. */
static meshsync_status files_read_node(meshsync_workcopy_reader *reader,
                                       const meshsync_value *value, meshsync_workcopy_range *range)
{
    struct msy_wc_call *call = &reader->call;
    meshsync_status status = msy_wc_reader_open_space(reader, MSY_WC_READS);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = files_read_content(call, value, MESHSYNC_CONTENT_LOCAL, range);
    if ((status != MESHSYNC_E_NOT_FOUND && status != MESHSYNC_E_READ_ONLY) ||
        msy_wc_has_flag(call, MESHSYNC_WORKCOPY_OFFLINE)) {
        return status;
    }
    msy_wc_release_node(call);
    status = msy_wc_reader_open_space(reader, MSY_WC_WRITES);
    status = status == MESHSYNC_OK ? msy_wc_connect(call) : status;
    return status == MESHSYNC_OK ? files_read_content(call, value, 0, range) : status;
}

static meshsync_status files_fetch(meshsync_workcopy_reader *reader,
                                   const struct msy_wc_entry *entry, meshsync_workcopy_range *range)
{
    struct msy_wc_call *call = &reader->call;
    struct msy_reference reference;
    struct msy_buf bytes;
    msy_wc_phase(call, MESHSYNC_WORKCOPY_FETCHING);
    if (call->key.took_shortcut) {
        const meshsync_status status = files_read_packs(reader, entry, range);
        if (status == MESHSYNC_OK || status == MESHSYNC_E_CANCELLED) {
            return status;
        }
        msy_wc_reader_drop_summary(reader); /* The log may know another source, or the cause. */
    }
    msy_wc_entry_reference(entry, &reference);
    msy_buf_init(&bytes, call->alloc, MSY_REFERENCE_BYTES_MAX);
    meshsync_status status = msy_reference_encode(&reference, &bytes);
    if (status == MESHSYNC_OK) {
        const meshsync_value value = {.type = MESHSYNC_VALUE_CONTENT,
                                      .bytes = msy_buf_bytes(&bytes)};
        status = files_read_node(reader, &value, range);
    }
    msy_buf_fini(&bytes);
    msy_wc_release_node(call);
    return status;
}

static meshsync_status files_read(meshsync_workcopy_reader *reader,
                                  const struct msy_wc_entry *entry, meshsync_workcopy_range *range)
{
    struct msy_wc_call *call = &reader->call;
    const uint64_t left = range->offset < entry->root.size ? entry->root.size - range->offset : 0;
    char shown[MSY_WC_SHOWN_BYTES];
    range->got = left < range->len ? (size_t)left : range->len;
    if (range->got == 0) {
        return MESHSYNC_OK;
    }
    if (entry->data.len == entry->root.size) {
        memcpy(range->buffer, (const uint8_t *)entry->data.data + range->offset, range->got);
        return MESHSYNC_OK;
    }
    const meshsync_status status = files_fetch(reader, entry, range);
    if (status == MESHSYNC_OK) {
        return status;
    }
    const meshsync_error cause = *call->error;
    range->got = 0;
    /* The file exists, so a failure to get its bytes must not look like its absence. */
    return msy_fail_from(call->error,
                         status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_UNREACHABLE : status, &cause,
                         "cannot fetch '%s': %s", msy_wc_show(entry->path, shown),
                         cause.status != MESHSYNC_OK ? cause.message : meshsync_strerror(status));
}

/* ---- Names ---- */

struct files_lookup {
    meshsync_workcopy_reader *reader;
    meshsync_status status;
};

static enum msy_walk_step files_look(void *user, struct msy_link_walk *walk)
{
    struct files_lookup *lookup = user;
    const struct msy_wc_listing *files = &lookup->reader->files;
    struct msy_wc_entry entry;
    if (!msy_wc_listing_find(files, walk->path, &entry)) {
        return msy_wc_listing_has_below(files, walk->path) ? MSY_WALK_ENTER : MSY_WALK_STOP;
    }
    if (entry.kind != MSY_CONTENT_SYMLINK) {
        return entry.kind == MSY_CONTENT_DIRECTORY || walk->rest[0] == '\0' ? MSY_WALK_ENTER
                                                                            : MSY_WALK_STOP;
    }
    meshsync_workcopy_range target = {.buffer = walk->target, .len = sizeof walk->target};
    lookup->status = files_read(lookup->reader, &entry, &target);
    walk->target_len = target.got;
    return lookup->status == MESHSYNC_OK ? MSY_WALK_FOLLOW : MSY_WALK_STOP;
}

static meshsync_status files_find(meshsync_workcopy_reader *reader, const char *name,
                                  struct msy_wc_entry *entry)
{
    struct msy_wc_call *call = &reader->call;
    struct msy_link_walk *walk = &reader->walk;
    struct files_lookup lookup = {.reader = reader};
    char shown[MSY_WC_SHOWN_BYTES];
    name = name != NULL ? name : reader->start;
    (void)msy_wc_show(name, shown); /* The name may be the result of the last walk. */
    msy_error_clear(call->error);
    call->is_cancelled = false;
    const enum msy_walk_end end = msy_walk_links(walk, name, strlen(name), files_look, &lookup);
    if (lookup.status != MESHSYNC_OK) {
        return lookup.status;
    }
    if (end != MSY_WALK_DONE) {
        return msy_fail(call->error, MESHSYNC_E_NOT_FOUND, "version %s of '%s' has no file '%s'%s",
                        reader->version.ref.name, call->shown, shown,
                        walk->links > 0 ? "; a link on the way leads to none" : "");
    }
    walk->path[walk->len - (walk->len > 0)] = '\0';
    if (!msy_wc_listing_find(&reader->files, walk->path, entry)) {
        *entry = (struct msy_wc_entry){.path = walk->path, .kind = MSY_CONTENT_DIRECTORY};
    }
    return MESHSYNC_OK;
}

static meshsync_workcopy_entry files_describe(const struct msy_wc_entry *entry)
{
    meshsync_workcopy_entry shown = {.name = entry->path,
                                     .bytes = entry->root.size,
                                     .kind = (int32_t)entry->kind,
                                     .executable = entry->is_executable};
    if (entry->kind != MSY_CONTENT_DIRECTORY) {
        memcpy(shown.id, entry->root.id, sizeof shown.id);
    }
    return shown;
}

/* Returns the index of the first path that is not less than the directory and this byte. */
static uint32_t files_seek(meshsync_workcopy_reader *reader, const char *directory, char byte)
{
    char *bound = reader->call.scratch;
    uint32_t low = 0, high = reader->files.count;
    (void)snprintf(bound, sizeof reader->call.scratch, "%s%c", directory, byte);
    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (strcmp(reader->files.slots[middle].path, bound) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Returns false if the callback has cancelled. */
static bool files_list(meshsync_workcopy_reader *reader, const char *directory, bool is_recursive,
                       meshsync_workcopy_entry_fn callback, void *user)
{
    const size_t skip = directory[0] != '\0' ? strlen(directory) + 1 : 0;
    const uint32_t end = skip > 0 ? files_seek(reader, directory, '/' + 1) : reader->files.count;
    char *child = reader->walk.target;
    for (uint32_t at = skip > 0 ? files_seek(reader, directory, '/') : 0; at < end;) {
        struct msy_wc_entry entry;
        msy_wc_listing_at(&reader->files, at++, &entry);
        const char *slash = is_recursive ? NULL : strchr(entry.path + skip, '/');
        if (slash != NULL) {
            (void)snprintf(child, sizeof reader->walk.target, "%.*s", (int)(slash - entry.path),
                           entry.path);
            entry = (struct msy_wc_entry){.path = child, .kind = MSY_CONTENT_DIRECTORY};
            at = files_seek(reader, child, '/' + 1);
        }
        const meshsync_workcopy_entry shown = files_describe(&entry);
        if (callback(user, &shown) != 0) {
            return false;
        }
    }
    return true;
}

meshsync_status meshsync_workcopy_find(meshsync_workcopy_reader *reader, const char *name,
                                       meshsync_workcopy_entry *entry, meshsync_error *error)
{
    struct msy_wc_entry found;
    if (reader == NULL || entry == NULL) {
        return msy_check_given(NULL, reader == NULL ? "reader" : "entry", error);
    }
    const meshsync_status status = files_find(reader, name, &found);
    if (status == MESHSYNC_OK) {
        *entry = files_describe(&found);
    }
    return msy_check_forward(status, &reader->error, "finding a file", error);
}

meshsync_status meshsync_workcopy_list(meshsync_workcopy_reader *reader, const char *name,
                                       uint64_t flags, meshsync_workcopy_entry_fn callback,
                                       void *user, meshsync_error *error)
{
    meshsync_workcopy_entry top;
    if (reader == NULL || callback == NULL) {
        return msy_check_given(NULL, reader == NULL ? "reader" : "callback", error);
    }
    if ((flags & ~(uint64_t)MESHSYNC_WORKCOPY_LIST_RECURSIVE) != 0) {
        return msy_fail(error, MESHSYNC_E_UNSUPPORTED, "a flag needs a later release");
    }
    const meshsync_status status = meshsync_workcopy_find(reader, name, &top, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool is_done = top.kind == MESHSYNC_CONTENT_DIRECTORY
                             ? files_list(reader, top.name, flags != 0, callback, user)
                             : callback(user, &top) == 0;
    return is_done ? MESHSYNC_OK
                   : msy_fail(error, MESHSYNC_E_CANCELLED, "the callback cancelled the list");
}

meshsync_status meshsync_workcopy_read(meshsync_workcopy_reader *reader, const char *name,
                                       meshsync_workcopy_range *range, meshsync_error *error)
{
    struct msy_wc_entry entry;
    char shown[MSY_WC_SHOWN_BYTES];
    if (reader == NULL || range == NULL || (range->buffer == NULL && range->len > 0)) {
        return msy_check_given(NULL, reader == NULL ? "reader" : "range or its buffer", error);
    }
    range->got = 0;
    meshsync_status status = files_find(reader, name, &entry);
    if (status == MESHSYNC_OK && entry.kind == MSY_CONTENT_DIRECTORY) {
        return msy_fail(error, MESHSYNC_E_TYPE, "'%s' is a directory; name a file in it",
                        entry.path[0] != '\0' ? msy_wc_show(entry.path, shown)
                                              : reader->call.shown);
    }
    status = status == MESHSYNC_OK ? files_read(reader, &entry, range) : status;
    return msy_check_forward(status, &reader->error, "reading a file", error);
}
