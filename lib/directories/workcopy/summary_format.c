/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and validates the root of a summary, its chapters, and the pieces of its listings. */
#include "folder/names.h"
#include "secure/crypto.h"
#include "workcopy/summary.h"

enum { SUMMARY_FORMAT = 1, SUMMARY_PROJECT_FORMAT = 2, SUMMARY_ID_BYTES = MSY_WC_ID_BYTES - 1 };

static void summary_put_sized(struct msy_buf *out, meshsync_bytes bytes)
{
    (void)msy_buf_append_varint(out, bytes.len);
    (void)msy_buf_append(out, bytes.data, bytes.len);
}

/* Appends the length of the bytes from `start` on, and moves it before them. */
static meshsync_status summary_prefix_size(struct msy_buf *out, size_t start)
{
    const size_t len = out->len - start;
    const meshsync_status status = msy_buf_append_be16(out, 0);
    if (status == MESHSYNC_OK) {
        MSY_ASSERT(len <= UINT16_MAX);
        memmove(out->data + start + 2, out->data + start, len);
        msy_put_be16(out->data + start, (uint16_t)len);
    }
    return status;
}

static bool summary_take_sized(struct msy_cursor *in, size_t max, meshsync_bytes *bytes)
{
    uint64_t len = 0;
    return msy_cursor_varint(in, &len) && len <= max && msy_cursor_bytes(in, len, bytes);
}

static bool summary_take_prefixed(struct msy_cursor *in, meshsync_bytes *bytes)
{
    uint16_t len = 0;
    return msy_cursor_be16(in, &len) && len > 0 && msy_cursor_bytes(in, len, bytes);
}

/* `id` is zeroed. */
static bool summary_take_id(struct msy_cursor *in, char id[MSY_WC_ID_BYTES])
{
    return msy_cursor_copy(in, id, SUMMARY_ID_BYTES) && msy_wc_is_id(msy_key_name(id));
}

/* `text` is zeroed. */
static bool summary_take_text(struct msy_cursor *in, char *text, size_t size)
{
    meshsync_bytes bytes;
    if (!summary_take_sized(in, size - 1, &bytes) || bytes.len == 0) {
        return false;
    }
    memcpy(text, bytes.data, bytes.len);
    return strlen(text) == bytes.len;
}

static const void *summary_take_array(struct msy_cursor *in, uint32_t count, size_t size)
{
    return msy_cursor_take(in, count <= msy_cursor_left(in) / size ? count * size : SIZE_MAX);
}

meshsync_status msy_wc_summary_path_encode(const struct msy_wc_summary_path *path,
                                           struct msy_buf *out)
{
    const struct msy_wc_heads *heads = &path->heads;
    const size_t start = msy_buf_begin(out);
    if (path->collection[0] != '\0') {
        summary_put_sized(out, msy_key_name(path->collection));
    }
    (void)msy_buf_append_u8(out, (uint8_t)heads->count);
    for (uint32_t i = 0; i < heads->count; i++) {
        (void)msy_buf_append(out, heads->ids[i], SUMMARY_ID_BYTES);
    }
    (void)msy_buf_append(out, heads->main, heads->count == 1 ? SUMMARY_ID_BYTES : 0);
    return msy_buf_end(out, start);
}

bool msy_wc_summary_path_next(const struct msy_wc_summary *summary, struct msy_cursor *in,
                              struct msy_wc_summary_path *path)
{
    struct msy_wc_heads *heads = &path->heads;
    uint8_t count = 0;
    memset(path, 0, sizeof *path);
    bool is_valid =
        !summary->is_project || (summary_take_text(in, path->collection, sizeof path->collection) &&
                                 msy_wc_is_collection(path->collection));
    is_valid = is_valid && msy_cursor_u8(in, &count) && count <= MSY_WC_HEADS_MAX;
    while (is_valid && heads->count < count) {
        is_valid = summary_take_id(in, heads->ids[heads->count++]);
    }
    return is_valid && (heads->count != 1 || summary_take_id(in, heads->main));
}

static bool summary_take_paths(struct msy_cursor *in, struct msy_wc_summary *summary)
{
    struct msy_wc_summary_path path;
    struct msy_cursor list = *in;
    if (!summary->is_project) {
        const bool is_valid = msy_wc_summary_path_next(summary, in, &path);
        summary->paths = msy_bytes(list.at, msy_cursor_left(&list) - msy_cursor_left(in));
        return is_valid;
    }
    bool is_valid = summary_take_sized(in, msy_cursor_left(in), &summary->paths);
    msy_cursor_init(&list, summary->paths);
    while (is_valid && msy_cursor_left(&list) > 0) {
        is_valid = msy_wc_summary_path_next(summary, &list, &path);
    }
    return is_valid;
}

meshsync_status msy_wc_summary_encode(const struct msy_wc_summary *summary, struct msy_buf *out)
{
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, summary->is_project ? SUMMARY_PROJECT_FORMAT : SUMMARY_FORMAT);
    (void)msy_buf_append_be64(out, summary->erasures);
    (void)msy_buf_append_be64(out, summary->access);
    (void)msy_buf_append_be64(out, summary->extents);
    (void)msy_buf_append_be64(out, summary->objects_sum);
    (void)msy_buf_append_be32(out, summary->objects_count);
    (void)msy_buf_append_be32(out, summary->packs_count);
    (void)msy_buf_append_be32(out, summary->names_count);
    (void)msy_buf_append_be32(out, summary->chapters_count);
    if (summary->is_project) {
        (void)msy_buf_append_varint(out, summary->paths.len);
    }
    (void)msy_buf_append(out, summary->paths.data, summary->paths.len);
    summary_put_sized(out, msy_key_name(summary->name));
    summary_put_sized(out, msy_key_name(summary->url));
    return msy_buf_end(out, start);
}

meshsync_status msy_wc_summary_decode(meshsync_bytes head, meshsync_bytes body,
                                      struct msy_wc_summary *summary)
{
    struct msy_cursor in;
    uint8_t format = 0;
    memset(summary, 0, sizeof *summary);
    msy_cursor_init(&in, head);
    summary->is_project = msy_cursor_u8(&in, &format) && format == SUMMARY_PROJECT_FORMAT;
    const bool is_valid =
        (summary->is_project || format == SUMMARY_FORMAT) &&
        msy_cursor_be64(&in, &summary->erasures) && msy_cursor_be64(&in, &summary->access) &&
        msy_cursor_be64(&in, &summary->extents) && msy_cursor_be64(&in, &summary->objects_sum) &&
        msy_cursor_be32(&in, &summary->objects_count) &&
        msy_cursor_be32(&in, &summary->packs_count) &&
        msy_cursor_be32(&in, &summary->names_count) &&
        msy_cursor_be32(&in, &summary->chapters_count) && summary_take_paths(&in, summary) &&
        summary_take_text(&in, summary->name, sizeof summary->name) &&
        summary_take_text(&in, summary->url, sizeof summary->url);
    msy_cursor_init(&in, body);
    summary->packs = summary_take_array(&in, summary->packs_count, sizeof *summary->packs);
    summary->names = summary_take_array(&in, summary->names_count, sizeof *summary->names);
    summary->chapters = summary_take_array(&in, summary->chapters_count, sizeof *summary->chapters);
    if (!is_valid || in.failed || msy_cursor_left(&in) != 0) {
        memset(summary, 0, sizeof *summary);
        return MESHSYNC_E_PROTOCOL;
    }
    return MESHSYNC_OK;
}

struct msy_wc_summary_name msy_wc_summary_name_of(const char *name)
{
    struct msy_wc_summary_name entry = {.slot = 0};
    const meshsync_bytes text = msy_key_name(name);
    uint8_t hash[16];
    msy_hash(hash, sizeof hash, &text, 1);
    memcpy(entry.key, hash, sizeof entry.key);
    return entry;
}

void msy_wc_summary_check_of(const struct msy_wc_ref *version, uint8_t check[16])
{
    const meshsync_bytes parts[] = {msy_key_name(version->name),
                                    {version->hash, sizeof version->hash}};
    msy_hash(check, 16, parts, 2);
}

meshsync_status msy_wc_chapter_decode(meshsync_bytes bytes, struct msy_wc_chapter *chapter)
{
    struct msy_cursor in;
    uint8_t count = 0;
    memset(chapter, 0, sizeof *chapter);
    msy_cursor_init(&in, bytes);
    bool is_valid = msy_cursor_u8(&in, &count) && count <= MSY_WC_CHAPTER_VERSIONS_MAX &&
                    msy_cursor_be32(&in, &chapter->pieces_count) &&
                    msy_cursor_be32(&in, &chapter->catalogs_count);
    while (is_valid && chapter->count < count) {
        is_valid = summary_take_prefixed(&in, &chapter->versions[chapter->count++]);
    }
    chapter->pieces = summary_take_array(&in, chapter->pieces_count, sizeof *chapter->pieces);
    chapter->catalogs = summary_take_array(&in, chapter->catalogs_count, sizeof *chapter->catalogs);
    if (!is_valid || !msy_cursor_bytes(&in, msy_cursor_left(&in), &chapter->places)) {
        memset(chapter, 0, sizeof *chapter);
        return MESHSYNC_E_PROTOCOL;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_wc_summary_version_encode(const struct msy_wc_version *version,
                                              struct msy_buf *out)
{
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append(out, version->ref.name, SUMMARY_ID_BYTES);
    (void)msy_buf_append_be64(out, version->hlc);
    summary_put_sized(out, msy_key_name(version->author));
    meshsync_status status = msy_buf_end(out, start);
    status = status == MESHSYNC_OK ? msy_wc_version_encode(version, out) : status;
    return status == MESHSYNC_OK ? summary_prefix_size(out, start) : status;
}

meshsync_status msy_wc_summary_version_decode(meshsync_bytes bytes, struct msy_wc_version *version)
{
    struct msy_cursor in;
    char id[MSY_WC_ID_BYTES] = "", author[sizeof version->author] = "";
    uint64_t hlc = 0;
    msy_cursor_init(&in, bytes);
    if (!summary_take_id(&in, id) || !msy_cursor_be64(&in, &hlc) ||
        !summary_take_text(&in, author, sizeof author) || !msy_utf8_valid(msy_key_name(author)) ||
        msy_wc_version_decode(msy_bytes(in.at, msy_cursor_left(&in)), version) != MESHSYNC_OK) {
        return MESHSYNC_E_PROTOCOL;
    }
    memcpy(version->ref.name, id, sizeof id);
    memcpy(version->author, author, sizeof author);
    version->hlc = hlc;
    return MESHSYNC_OK;
}

meshsync_status msy_wc_summary_entry_encode(const struct msy_wc_entry *entry, struct msy_buf *out)
{
    struct msy_reference reference;
    struct msy_file_key key;
    size_t start = msy_buf_begin(out);
    summary_put_sized(out, msy_file_key_of(msy_key_name(entry->path), &key));
    meshsync_status status = msy_buf_end(out, start);
    start = out->len;
    msy_wc_entry_reference(entry, &reference);
    status = status == MESHSYNC_OK ? msy_reference_encode(&reference, out) : status;
    return status == MESHSYNC_OK ? summary_prefix_size(out, start) : status;
}

meshsync_status msy_wc_summary_entries_decode(struct msy_wc_call *call, meshsync_bytes piece,
                                              struct msy_wc_listing *listing)
{
    meshsync_status status = MESHSYNC_OK;
    struct msy_cursor in;
    msy_cursor_init(&in, piece);
    while (status == MESHSYNC_OK && msy_cursor_left(&in) > 0) {
        meshsync_value value = {.type = MESHSYNC_VALUE_CONTENT};
        struct msy_wc_entry entry;
        meshsync_bytes key;
        status = summary_take_sized(&in, MESHSYNC_PATH_BYTES_MAX, &key) &&
                         summary_take_prefixed(&in, &value.bytes) &&
                         msy_wc_entry_decode(key, &value, call->scratch, &entry)
                     ? msy_wc_listing_add(call, listing, &entry)
                     : MESHSYNC_E_PROTOCOL;
    }
    return status;
}
