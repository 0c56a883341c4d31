/* SPDX-License-Identifier: Apache-2.0 */
/* Content references: the small values that stand for a byte string of any size. A reference is the
 * payload of MessagePack ext type 3, and the `bytes` of a MESHSYNC_VALUE_CONTENT. The format is in
 * docs/internals/content-format.md. */
#ifndef MSY_WIRE_VALUE_CONTENT_H
#define MSY_WIRE_VALUE_CONTENT_H

#include "base/buf.h"

#define MSY_CONTENT_BYTES_MAX (UINT64_C(1) << 50)
enum {
    MSY_CONTENT_ID_BYTES = 32,
    MSY_CONTENT_INLINE_BYTES_MAX = 128, /* Contents up to this size are part of the reference. */
    MSY_CONTENT_LEVELS_MAX = 6,
    MSY_CHUNK_BYTES_MIN = 32768, /* Every chunk but the last is longer than this. */
    MSY_CHUNK_BYTES_MAX = 196608,
    MSY_CONTENT_PATH_BYTES_MAX = 4096, /* As PATH_MAX on Linux. */
    MSY_REFERENCE_BYTES_MAX = 256 + MSY_CONTENT_PATH_BYTES_MAX
};

enum msy_content_kind {
    MSY_CONTENT_BYTES = 0,
    MSY_CONTENT_FILE = 1,
    MSY_CONTENT_DIRECTORY = 2, /* An empty directory. Its size is 0. */
    MSY_CONTENT_SYMLINK = 3    /* The content is the target. */
};

/* Identifies a content, or a subtree of its hash tree. */
struct msy_content_root {
    uint8_t id[MSY_CONTENT_ID_BYTES]; /* Hash of the list node, or of the chunk if levels is 0. */
    uint64_t size;
    uint8_t levels;
};

/* A decoded reference. Its byte strings point into the encoded reference. */
struct msy_reference {
    struct msy_content_root root; /* The id is zero if the content is inline. */
    meshsync_bytes data;          /* The bytes of an inline content. */
    enum msy_content_kind kind;
    bool has_mode, has_mtime, has_base;
    uint32_t mode; /* The nine permission bits. */
    int64_t mtime_ns;
    uint8_t base[MSY_CONTENT_ID_BYTES]; /* Id of the content from which this one derives. */
    meshsync_bytes path;                /* The full path if it is too long for a key, or empty. */
};

static inline bool msy_reference_is_inline(const struct msy_reference *reference)
{
    return reference->root.size <= MSY_CONTENT_INLINE_BYTES_MAX;
}
/* Appends the encoding. Fails with E_INVALID if a member is out of range. */
meshsync_status msy_reference_encode(const struct msy_reference *reference, struct msy_buf *out);
/* Returns false if the bytes are not a reference that this release understands. */
bool msy_reference_decode(meshsync_bytes bytes, struct msy_reference *reference);

#endif
