/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and validates the record of a version (docs/internals/versions.md). */
#include "workcopy/versions.h"

enum {
    VERSION_FORMAT = 1,
    VERSION_IS_FILE = 1,
    VERSION_IS_DETACHED = 2,
    VERSION_IS_ON_BRANCH = 4,
    VERSION_HAS_COLLECTION = 8
};

bool msy_wc_is_id(meshsync_bytes name)
{
    const size_t prefix = strlen(MSY_WC_ID_PREFIX);
    bool is_id =
        name.len == MSY_WC_ID_BYTES - 1 && memcmp(name.data, MSY_WC_ID_PREFIX, prefix) == 0;
    for (size_t i = prefix; is_id && i < name.len; i++) {
        is_id = name.data[i] != 0 && strchr("0123456789abcdef", name.data[i]) != NULL;
    }
    return is_id;
}

static void version_put_text(struct msy_buf *out, const char *text)
{
    (void)msy_buf_append_varint(out, strlen(text));
    (void)msy_buf_append(out, text, strlen(text));
}

meshsync_status msy_wc_version_encode(const struct msy_wc_version *version, struct msy_buf *out)
{
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, VERSION_FORMAT);
    (void)msy_buf_append_u8(
        out, (uint8_t)((version->is_file ? VERSION_IS_FILE : 0) |
                       (version->is_detached ? VERSION_IS_DETACHED : 0) |
                       (version->is_on_branch ? VERSION_IS_ON_BRANCH : 0) |
                       (version->collection[0] != '\0' ? VERSION_HAS_COLLECTION : 0)));
    (void)msy_buf_append(out, version->ref.hash, sizeof version->ref.hash);
    (void)msy_buf_append_varint(out, version->depth);
    (void)msy_buf_append_varint(out, version->files);
    (void)msy_buf_append_varint(out, version->bytes);
    (void)msy_buf_append_u8(out, (uint8_t)version->parents_count);
    for (uint32_t i = 0; i < version->parents_count; i++) {
        version_put_text(out, version->parents[i]);
    }
    version_put_text(out, version->token);
    version_put_text(out, version->tag);
    version_put_text(out, version->message);
    if (version->collection[0] != '\0') {
        version_put_text(out, version->collection);
    }
    return msy_buf_end(out, start);
}

/* `text` is zeroed. */
static bool version_get_text(struct msy_cursor *in, char *text, size_t size)
{
    uint64_t len = 0;
    return msy_cursor_varint(in, &len) && len < size &&
           (len == 0 || msy_cursor_copy(in, text, len)) && strlen(text) == len &&
           msy_utf8_valid(msy_key_name(text));
}

meshsync_status msy_wc_version_decode(meshsync_bytes bytes, struct msy_wc_version *version)
{
    struct msy_cursor in;
    uint8_t format = 0;
    uint8_t flags = 0;
    uint8_t count = 0;
    memset(version, 0, sizeof *version);
    msy_cursor_init(&in, bytes);
    if (msy_cursor_u8(&in, &format) && format > VERSION_FORMAT) {
        return MESHSYNC_E_UNSUPPORTED;
    }
    bool is_valid = format == VERSION_FORMAT && msy_cursor_u8(&in, &flags) &&
                    msy_cursor_copy(&in, version->ref.hash, sizeof version->ref.hash) &&
                    msy_cursor_varint(&in, &version->depth) &&
                    msy_cursor_varint(&in, &version->files) &&
                    msy_cursor_varint(&in, &version->bytes) && msy_cursor_u8(&in, &count) &&
                    count <= MSY_WC_PARENTS_MAX;
    version->is_file = (flags & VERSION_IS_FILE) != 0;
    version->is_detached = (flags & VERSION_IS_DETACHED) != 0;
    version->is_on_branch = (flags & VERSION_IS_ON_BRANCH) != 0;
    while (is_valid && version->parents_count < count) {
        char *parent = version->parents[version->parents_count++];
        is_valid =
            version_get_text(&in, parent, MSY_WC_ID_BYTES) && msy_wc_is_id(msy_key_name(parent));
    }
    /* Later releases may append fields. */
    return is_valid && version_get_text(&in, version->token, sizeof version->token) &&
                   version_get_text(&in, version->tag, sizeof version->tag) &&
                   version_get_text(&in, version->message, sizeof version->message) &&
                   ((flags & VERSION_HAS_COLLECTION) == 0 ||
                    (version_get_text(&in, version->collection, sizeof version->collection) &&
                     msy_wc_is_collection(version->collection)))
               ? MESHSYNC_OK
               : MESHSYNC_E_PROTOCOL;
}
