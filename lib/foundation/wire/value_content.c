/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes content references. */
#include "wire/value_content.h"

#include "wire/msgpack_check.h"

enum { REFERENCE_VERSION = 1, REFERENCE_ELEMENTS = 8, REFERENCE_MODE_MAX = 0777 };

static bool reference_is_valid(const struct msy_reference *reference)
{
    const struct msy_content_root *root = &reference->root;
    if (msy_reference_is_inline(reference) && reference->data.len != root->size) {
        return false;
    }
    if (root->levels == 0 ? root->size > MSY_CHUNK_BYTES_MAX : root->size <= MSY_CHUNK_BYTES_MIN) {
        return false;
    }
    return reference->kind <= MSY_CONTENT_SYMLINK && root->size <= MSY_CONTENT_BYTES_MAX &&
           root->levels <= MSY_CONTENT_LEVELS_MAX &&
           (reference->kind != MSY_CONTENT_DIRECTORY || root->size == 0) &&
           (!reference->has_mode || reference->mode <= REFERENCE_MODE_MAX) &&
           reference->path.len <= MSY_CONTENT_PATH_BYTES_MAX;
}

meshsync_status msy_reference_encode(const struct msy_reference *reference, struct msy_buf *out)
{
    const uint32_t extras = (reference->has_base ? 1u : 0u) + (reference->path.len > 0 ? 1u : 0u);
    if (!reference_is_valid(reference)) {
        return MESHSYNC_E_INVALID;
    }
    const size_t start = msy_buf_begin(out);
    (void)msy_mp_put_array(out, REFERENCE_ELEMENTS);
    (void)msy_mp_put_uint(out, REFERENCE_VERSION);
    (void)msy_mp_put_uint(out, reference->kind);
    (void)msy_mp_put_uint(out, reference->root.size);
    (void)msy_mp_put_bin(out, msy_reference_is_inline(reference)
                                  ? reference->data
                                  : msy_bytes(reference->root.id, MSY_CONTENT_ID_BYTES));
    (void)msy_mp_put_uint(out, reference->root.levels);
    (void)(reference->has_mode ? msy_mp_put_uint(out, reference->mode) : msy_mp_put_nil(out));
    (void)(reference->has_mtime ? msy_mp_put_int(out, reference->mtime_ns) : msy_mp_put_nil(out));
    (void)(extras > 0 ? msy_mp_put_map(out, extras) : msy_mp_put_nil(out));
    if (reference->has_base) {
        (void)msy_mp_put_str(out, msy_key_name("base"));
        (void)msy_mp_put_bin(out, msy_bytes(reference->base, MSY_CONTENT_ID_BYTES));
    }
    if (reference->path.len > 0) {
        (void)msy_mp_put_str(out, msy_key_name("path"));
        (void)msy_mp_put_bin(out, reference->path);
    }
    return msy_buf_end(out, start);
}

static bool reference_read_attributes(struct msy_cursor *in, struct msy_reference *reference)
{
    struct msy_msgpack_head head;
    uint64_t mode = 0;
    reference->has_mode = !msy_mp_nil(in);
    if ((reference->has_mode && !msy_mp_uint(in, &mode)) || mode > REFERENCE_MODE_MAX ||
        !msy_mp_read(in, &head)) {
        return false;
    }
    reference->mode = (uint32_t)mode;
    reference->has_mtime =
        head.type == MSY_MP_NEGINT || (head.type == MSY_MP_UINT && head.number <= INT64_MAX);
    reference->mtime_ns = reference->has_mtime ? (int64_t)head.number : 0;
    return reference->has_mtime || head.type == MSY_MP_NIL;
}

/* Unknown keys are skipped, so that a later release can add hints. */
static bool reference_read_extras(struct msy_cursor *in, struct msy_reference *reference)
{
    struct msy_msgpack_head head;
    meshsync_bytes key;
    if (msy_mp_nil(in)) {
        return true;
    }
    bool ok = msy_mp_read(in, &head) && head.type == MSY_MP_MAP;
    for (uint64_t i = 0; ok && i < head.number; i++) {
        if (!msy_mp_str(in, &key)) {
            return false;
        }
        if (msy_bytes_equal(key, msy_key_name("base"))) {
            ok = reference->has_base = msy_mp_bin_copy(in, reference->base, MSY_CONTENT_ID_BYTES);
        } else if (msy_bytes_equal(key, msy_key_name("path"))) {
            ok = msy_mp_bin(in, &reference->path);
        } else {
            ok = msy_mp_raw(in, &key);
        }
    }
    return ok;
}

bool msy_reference_decode(meshsync_bytes bytes, struct msy_reference *reference)
{
    struct msy_cursor in;
    uint32_t count = 0;
    uint64_t version = 0, kind = 0, levels = 0;
    memset(reference, 0, sizeof *reference);
    msy_cursor_init(&in, bytes);
    if (bytes.len > MSY_REFERENCE_BYTES_MAX || !msy_mp_array(&in, &count) ||
        count != REFERENCE_ELEMENTS || !msy_mp_uint(&in, &version) ||
        version != REFERENCE_VERSION || !msy_mp_uint(&in, &kind) || kind > MSY_CONTENT_SYMLINK ||
        !msy_mp_uint(&in, &reference->root.size)) {
        return false;
    }
    const bool has_id = msy_reference_is_inline(reference)
                            ? msy_mp_bin(&in, &reference->data)
                            : msy_mp_bin_copy(&in, reference->root.id, MSY_CONTENT_ID_BYTES);
    if (!has_id || !msy_mp_uint(&in, &levels) || levels > MSY_CONTENT_LEVELS_MAX) {
        return false;
    }
    reference->kind = (enum msy_content_kind)kind;
    reference->root.levels = (uint8_t)levels;
    return reference_read_attributes(&in, reference) && reference_read_extras(&in, reference) &&
           reference_is_valid(reference) && msy_msgpack_check(bytes) == bytes.len;
}
