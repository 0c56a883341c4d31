/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and validates the root of a summary, and the pieces of its listings. */
#include "folder/names.h"
#include "workcopy/summary.h"

enum { SUMMARY_FORMAT = 1, SUMMARY_ID_BYTES = MSY_WC_ID_BYTES - 1 };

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

meshsync_status msy_wc_summary_encode(const struct msy_wc_summary *summary, struct msy_buf *out)
{
    const struct msy_wc_heads *heads = &summary->heads;
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, SUMMARY_FORMAT);
    (void)msy_buf_append_be64(out, summary->erasures);
    (void)msy_buf_append_be64(out, summary->access);
    (void)msy_buf_append_u8(out, (uint8_t)heads->count);
    for (uint32_t i = 0; i < heads->count; i++) {
        (void)msy_buf_append(out, heads->ids[i], SUMMARY_ID_BYTES);
    }
    (void)msy_buf_append(out, heads->main, heads->count == 1 ? SUMMARY_ID_BYTES : 0);
    (void)msy_buf_append_u8(out, (uint8_t)summary->count);
    return msy_buf_end(out, start);
}

meshsync_status msy_wc_summary_decode(meshsync_bytes bytes, struct msy_wc_summary *summary)
{
    struct msy_wc_heads *heads = &summary->heads;
    struct msy_cursor in;
    uint8_t format = 0, count = 0;
    memset(summary, 0, sizeof *summary);
    msy_cursor_init(&in, bytes);
    bool is_valid = msy_cursor_u8(&in, &format) && format == SUMMARY_FORMAT &&
                    msy_cursor_be64(&in, &summary->erasures) &&
                    msy_cursor_be64(&in, &summary->access) && msy_cursor_u8(&in, &count) &&
                    count <= MSY_WC_HEADS_MAX;
    while (is_valid && heads->count < count) {
        is_valid = summary_take_id(&in, heads->ids[heads->count++]);
    }
    is_valid = is_valid && (heads->count != 1 || summary_take_id(&in, heads->main)) &&
               msy_cursor_u8(&in, &count) && count <= MSY_WC_SUMMARY_VERSIONS_MAX;
    while (is_valid && summary->count < count) {
        meshsync_bytes *version = &summary->versions[summary->count++];
        is_valid = summary_take_prefixed(&in, version) && version->len > SUMMARY_ID_BYTES &&
                   msy_wc_is_id(msy_bytes(version->data, SUMMARY_ID_BYTES));
    }
    if (!is_valid || msy_cursor_left(&in) % sizeof *summary->pieces != 0) {
        memset(summary, 0, sizeof *summary);
        return MESHSYNC_E_PROTOCOL;
    }
    summary->pieces = (const void *)in.at;
    summary->pieces_count = msy_cursor_left(&in) / sizeof *summary->pieces;
    return MESHSYNC_OK;
}

meshsync_status msy_wc_summary_version_encode(const struct msy_wc_version *version, bool is_behind,
                                              struct msy_buf *out)
{
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append(out, version->ref.name, SUMMARY_ID_BYTES);
    (void)msy_buf_append_u8(out, is_behind);
    (void)msy_buf_append_be64(out, version->hlc);
    summary_put_sized(out, msy_key_name(version->author));
    meshsync_status status = msy_buf_end(out, start);
    status = status == MESHSYNC_OK ? msy_wc_version_encode(version, out) : status;
    return status == MESHSYNC_OK ? summary_prefix_size(out, start) : status;
}

meshsync_status msy_wc_summary_find(const struct msy_wc_summary *summary,
                                    const struct msy_wc_ref *ref, uint32_t *index,
                                    struct msy_wc_version *version, bool *is_behind)
{
    struct msy_cursor in;
    meshsync_bytes author;
    uint64_t hlc = 0;
    uint8_t flags = 0;
    for (*index = 0; *index < summary->count; ++*index) {
        if (msy_bytes_equal(msy_bytes(summary->versions[*index].data, SUMMARY_ID_BYTES),
                            msy_key_name(ref->name))) {
            break;
        }
    }
    if (*index == summary->count) {
        return MESHSYNC_E_NOT_FOUND;
    }
    msy_cursor_init(&in, summary->versions[*index]);
    (void)msy_cursor_take(&in, SUMMARY_ID_BYTES);
    if (!msy_cursor_u8(&in, &flags) || !msy_cursor_be64(&in, &hlc) ||
        !summary_take_sized(&in, sizeof version->author - 1, &author) || author.len == 0 ||
        !msy_utf8_valid(author) ||
        msy_wc_version_decode(msy_bytes(in.at, msy_cursor_left(&in)), version) != MESHSYNC_OK) {
        return MESHSYNC_E_PROTOCOL;
    }
    memcpy(version->ref.name, ref->name, SUMMARY_ID_BYTES);
    memcpy(version->author, author.data, author.len);
    version->hlc = hlc;
    *is_behind = (flags & 1) != 0;
    return memcmp(version->ref.hash, ref->hash, sizeof ref->hash) == 0 ? MESHSYNC_OK
                                                                       : MESHSYNC_E_NOT_FOUND;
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
