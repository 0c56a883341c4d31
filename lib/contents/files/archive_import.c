/* SPDX-License-Identifier: Apache-2.0 */
/* Checks list nodes and chunks against the root of their content, and stores them. */
#include "files/archive_import.h"

#include "content_store/cold_index.h"
#include "files/policy.h"
#include "wire/content_codec.h"

struct import {
    struct msy_files_space *own;
    struct msy_files_archive_counts *counts;
    struct msy_codec *codec;
    struct msy_content_root root;
    struct msy_cstore_link link; /* If the content is a patch. */
    uint64_t flags;
    bool is_open; /* The content is held and has a tree. Otherwise its records are skipped. */
    bool is_cache, is_complete;
    struct msy_cstore_tree tree;
    struct msy_cstore_reader *base;
    uint8_t chunk[MSY_CHUNK_BYTES_MAX];
};

/* If the base is gone or damaged, the target stays missing, and the next request asks for it. */
static meshsync_status import_apply(struct import *import)
{
    struct msy_cstore *store = import->own->store;
    struct msy_cstore_link_job *job = NULL;
    uint64_t damaged_bytes = 0;
    meshsync_status status = msy_cstore_link_apply_new(store, &import->link, 1, &job);
    if (status == MESHSYNC_OK) {
        status = msy_cstore_link_run(job, NULL, NULL);
    }
    msy_cstore_link_job_free(job);
    import->is_complete = status == MESHSYNC_OK;
    if (status == MESHSYNC_E_STORE_CORRUPT || status == MESHSYNC_E_NOT_FOUND) {
        (void)msy_cstore_verify(store, &import->link.base, NULL, &damaged_bytes);
        return msy_cstore_link_drop(store, &import->link);
    }
    return import->is_cache && msy_files_is_full(status) ? MESHSYNC_OK : status;
}

static meshsync_status import_close(struct import *import)
{
    struct msy_files_space *own = import->own;
    const bool is_patch = (import->flags & MSY_ARCHIVE_PATCH) != 0;
    const struct msy_content_root *gained = is_patch ? &import->link.target : &import->root;
    if (!import->is_open) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        is_patch && import->is_complete ? import_apply(import) : MESHSYNC_OK;
    msy_tree_cursor_fini(&import->tree.cursor);
    msy_cstore_reader_free(import->base);
    msy_cstore_release(own->store, &import->root);
    /* Without it, the import runs out of room. */
    if (!import->is_complete && !is_patch && own->cold != NULL) {
        (void)msy_cstore_window_offer(own->store, &import->root);
    }
    import->counts->files += import->is_complete ? 1 : 0;
    import->counts->bytes += import->is_complete ? gained->size : 0;
    if (import->is_complete && own->space != NULL) {
        msy_files_gained(own->space, gained);
    }
    import->base = NULL;
    import->is_open = import->is_complete = false;
    return status;
}

/* A content needs a use, so a bundle can neither plant bytes nor bring erased ones back. */
static meshsync_status import_decide(struct import *import, const struct msy_content_root *root,
                                     bool *is_wanted)
{
    struct msy_files_space *own = import->own;
    struct msy_policy_verdict verdict = {.want = MESHSYNC_WANT_NONE};
    meshsync_status status = msy_cstore_info(own->store, root, &verdict.info);
    *is_wanted = !verdict.info.is_complete;
    import->is_cache = own->space != NULL && !verdict.info.is_queued;
    if (status != MESHSYNC_OK || !*is_wanted || !import->is_cache) {
        return status;
    }
    msy_files_take_turn(own->files);
    status = own->is_attached ? msy_policy_judge(own, root, &verdict) : MESHSYNC_E_CANCELLED;
    msy_files_end_turn(own->files);
    *is_wanted = verdict.info.is_used && verdict.want != MESHSYNC_WANT_NONE;
    import->counts->omitted += !*is_wanted && (import->flags & MSY_ARCHIVE_CONTINUED) == 0 ? 1 : 0;
    return status;
}

/* A patch is wanted if its target is, and its base is here. */
static meshsync_status import_decide_patch(struct import *import,
                                           const struct msy_content_root *base,
                                           struct msy_cursor *in, bool *is_wanted)
{
    struct msy_cstore *store = import->own->store;
    struct msy_cstore_link *link = &import->link;
    struct msy_cstore_info info;
    *link = (struct msy_cstore_link){.base = *base, .patch = import->root};
    if (import->own->space == NULL || !msy_root_read(in, &link->target) ||
        msy_cursor_left(in) > 0 || link->patch.size >= link->target.size) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = import_decide(import, &link->target, is_wanted);
    if (status != MESHSYNC_OK || !*is_wanted) {
        return status;
    }
    status = msy_cstore_info(store, base, &info);
    *is_wanted = status == MESHSYNC_OK && info.is_local && msy_patch_is_enabled();
    if (!*is_wanted) {
        return status;
    }
    status = msy_cstore_link_expect(store, link);
    if (status == MESHSYNC_E_INVALID || status == MESHSYNC_E_NOT_FOUND) {
        *is_wanted = false;
        return MESHSYNC_OK;
    }
    return status;
}

static meshsync_status import_open(struct import *import, uint64_t flags, struct msy_cursor *in)
{
    struct msy_cstore *store = import->own->store;
    struct msy_content_root base = {.size = 0};
    bool is_wanted = false;
    const bool is_patch = (flags & MSY_ARCHIVE_PATCH) != 0;
    meshsync_status status = import_close(import);
    if (status != MESHSYNC_OK) {
        return status;
    }
    import->flags = flags;
    if (!msy_root_read(in, &import->root) ||
        (msy_cursor_left(in) > 0 && !msy_root_read(in, &base)) ||
        (!is_patch && msy_cursor_left(in) > 0)) {
        return MESHSYNC_E_PROTOCOL;
    }
    status = is_patch ? import_decide_patch(import, &base, in, &is_wanted)
                      : import_decide(import, &import->root, &is_wanted);
    if (status != MESHSYNC_OK || !is_wanted ||
        (status = msy_cstore_hold(store, &import->root)) != MESHSYNC_OK) {
        return status;
    }
    import->is_open = true;
    msy_cstore_tree_init(&import->tree, store, &import->root);
    if (is_patch) { /* An interrupted import may have stored it already. */
        struct msy_cstore_info info;
        status = msy_cstore_info(store, &import->root, &info);
        import->is_complete = status == MESHSYNC_OK && info.is_complete;
        return import->is_complete ? import_close(import) : status;
    }
    return base.size != 0 ? msy_cstore_reader_new(store, &base, &import->base) : MESHSYNC_OK;
}

static meshsync_status import_find(struct import *import, uint64_t offset, uint8_t level,
                                   struct msy_tree_item *item)
{
    const meshsync_status status = msy_tree_find(&import->tree.cursor, offset, level, item);
    return status == MESHSYNC_E_END || status == MESHSYNC_E_INVALID ||
                   (status == MESHSYNC_OK &&
                    (item->offset != offset ||
                     (level == 0 && item->root.size > MSY_CHUNK_BYTES_MAX)))
               ? MESHSYNC_E_PROTOCOL
               : status;
}

static meshsync_status import_list(struct import *import, uint64_t offset, struct msy_cursor *in)
{
    struct msy_tree_item item;
    uint8_t level = 0;
    const meshsync_status status =
        msy_cursor_u8(in, &level) ? import_find(import, offset, level, &item) : MESHSYNC_E_PROTOCOL;
    if (status != MESHSYNC_OK) {
        return status;
    }
    const meshsync_bytes node = {in->at, msy_cursor_left(in)};
    return msy_list_verify(&item.root, node)
               ? msy_cstore_list_put(import->own->store, &import->root, item.root.id, node)
               : MESHSYNC_E_PROTOCOL;
}

static meshsync_status import_decode(struct import *import, struct msy_cursor *in, size_t len)
{
    for (size_t at = 0; at < len; at += MSY_CODEC_PLAIN_BYTES_MAX) {
        struct msy_coding coding;
        meshsync_bytes encoded;
        uint64_t encoded_len = 0;
        if (!msy_cursor_u8(in, &coding.kind) || !msy_cursor_u8(in, &coding.width) ||
            coding.kind >= MSY_CODEC_DELTA || !msy_cursor_varint(in, &encoded_len) ||
            encoded_len > MSY_CODEC_PLAIN_BYTES_MAX ||
            !msy_cursor_bytes(in, (size_t)encoded_len, &encoded) ||
            !msy_codec_decode(import->codec, coding, encoded, NULL, import->chunk + at,
                              (size_t)msy_files_min(len - at, MSY_CODEC_PLAIN_BYTES_MAX))) {
            return MESHSYNC_E_PROTOCOL;
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status import_copy(struct import *import, struct msy_cursor *in, size_t len)
{
    uint64_t offset = 0;
    size_t got = 0;
    if (import->base == NULL || !msy_cursor_varint(in, &offset) || offset > MSY_CONTENT_BYTES_MAX) {
        return MESHSYNC_E_PROTOCOL;
    }
    const meshsync_status status = msy_cstore_read(import->base, offset, import->chunk, len, &got);
    return status == MESHSYNC_OK && got != len ? MESHSYNC_E_PROTOCOL : status;
}

static meshsync_status import_chunk(struct import *import, uint8_t type, uint64_t offset,
                                    struct msy_cursor *in)
{
    struct msy_cstore *store = import->own->store;
    struct msy_tree_item item;
    uint8_t hash[MSY_CONTENT_ID_BYTES];
    meshsync_status status = import_find(import, offset, 0, &item);
    const meshsync_bytes chunk = {import->chunk, (size_t)item.root.size};
    if (status == MESHSYNC_OK) {
        status = type == MSY_ARCHIVE_COPY ? import_copy(import, in, chunk.len)
                                          : import_decode(import, in, chunk.len);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_chunks_hash(&chunk, 1, &hash);
    if (msy_cursor_left(in) > 0 || memcmp(hash, item.root.id, sizeof hash) != 0) {
        return MESHSYNC_E_PROTOCOL;
    }
    status =
        msy_cstore_write(store, &import->root, offset, chunk, item.repeats, &import->is_complete);
    return status == MESHSYNC_OK && offset == 0 && import->own->space == NULL
               ? msy_cstore_set_flags(store, &import->root,
                                      (uint32_t)(import->flags & MSY_ARCHIVE_STORE_FLAGS), 0)
               : status;
}

static meshsync_status import_record(struct import *import, struct msy_cursor *records)
{
    struct msy_cursor in;
    meshsync_bytes body;
    uint64_t number = 0;
    uint64_t len = 0;
    uint8_t type = 0;
    if (!msy_cursor_u8(records, &type) || !msy_cursor_varint(records, &number) ||
        !msy_cursor_varint(records, &len) || len > msy_cursor_left(records) ||
        !msy_cursor_bytes(records, (size_t)len, &body)) {
        return MESHSYNC_E_PROTOCOL;
    }
    msy_cursor_init(&in, body);
    if (type == MSY_ARCHIVE_CONTENT) {
        return import_open(import, number, &in);
    }
    if (type < MSY_ARCHIVE_LIST || type > MSY_ARCHIVE_COPY || import->root.size == 0) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (!import->is_open) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = type == MSY_ARCHIVE_LIST
                                       ? import_list(import, number, &in)
                                       : import_chunk(import, type, number, &in);
    if (status == MESHSYNC_E_NOT_FOUND) { /* The content or its base was evicted or erased. */
        return import->own->space != NULL ? MESHSYNC_OK : MESHSYNC_E_PROTOCOL;
    }
    if (import->is_cache && msy_files_is_full(status)) {
        return import_close(import);
    }
    return status;
}

meshsync_status msy_files_archive_import(struct msy_files_space *own, meshsync_bytes records,
                                         struct msy_files_archive_counts *counts)
{
    struct msy_cursor in;
    struct import *import = msy_new(own->alloc, sizeof *import);
    if (import == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    import->own = own;
    import->counts = counts;
    meshsync_status status = msy_codec_new(own->alloc, &import->codec);
    for (msy_cursor_init(&in, records); status == MESHSYNC_OK && msy_cursor_left(&in) > 0;) {
        status = import_record(import, &in);
    }
    const meshsync_status closed = import_close(import);
    msy_codec_free(import->codec);
    msy_free(own->alloc, import, sizeof *import);
    return status == MESHSYNC_OK ? closed : status;
}

meshsync_status msy_files_archive_link(struct msy_files_space *own, meshsync_bytes roots,
                                       const struct msy_cstore_progress *progress,
                                       struct msy_cstore_link *link)
{
    struct msy_content_root target, base;
    struct msy_cstore_link_job *job = NULL;
    struct msy_cursor in;
    msy_cursor_init(&in, roots);
    if (!msy_root_read(&in, &target) || !msy_root_read(&in, &base)) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (!msy_patch_is_enabled()) {
        return MESHSYNC_E_UNSUPPORTED;
    }
    meshsync_status status = msy_cstore_link_build_new(own->store, &target, &base, 0, &job);
    if (status == MESHSYNC_OK) {
        status = msy_cstore_link_run(job, progress, link);
    }
    msy_cstore_link_job_free(job);
    return status;
}
