/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes, validates and decodes paths in the order-preserving format that path_encoding.h
 * describes. */
#include "base/path_encoding.h"

#include <string.h>

enum { PATH_ESCAPE = 0x00, PATH_ESCAPED_ZERO = 0xFF, PATH_END = 0x01 };

bool msy_path_append(uint8_t *out, size_t *len, size_t max, meshsync_bytes part)
{
    size_t at = *len;
    while (part.len > 0) {
        /* Most parts contain no zero byte and are copied in one step. */
        const uint8_t *zero = memchr(part.data, PATH_ESCAPE, part.len);
        size_t run = zero == NULL ? part.len : (size_t)(zero - part.data) + 1;
        if (at > max || max - at < run + (zero == NULL ? 0 : 1)) {
            return false;
        }
        memcpy(out + at, part.data, run);
        at += run;
        if (zero != NULL) {
            out[at++] = PATH_ESCAPED_ZERO;
        }
        part.data += run;
        part.len -= run;
    }
    if (at > max || max - at < 2) {
        return false;
    }
    out[at++] = PATH_ESCAPE;
    out[at++] = PATH_END;
    *len = at;
    return true;
}

bool msy_path_append_prefix(uint8_t *out, size_t *len, size_t max, meshsync_bytes part)
{
    if (!msy_path_append(out, len, max, part)) {
        return false;
    }
    *len -= 2;
    return true;
}

size_t msy_path_first_bytes(meshsync_bytes path)
{
    size_t at = 0;
    while (at < path.len) {
        /* Most bytes are not zero, and memchr() skips them quickly. */
        const uint8_t *zero = memchr(path.data + at, PATH_ESCAPE, path.len - at);
        if (zero == NULL) {
            return 0;
        }
        at = (size_t)(zero - path.data) + 1;
        if (at == path.len) {
            return 0;
        }
        if (path.data[at] == PATH_END) {
            return at + 1;
        }
        if (path.data[at] != PATH_ESCAPED_ZERO) {
            return 0;
        }
        at++;
    }
    return 0;
}

bool msy_path_valid(meshsync_bytes path)
{
    if (path.len > MESHSYNC_PATH_BYTES_MAX) {
        return false;
    }
    size_t parts_count = msy_path_parts_count(path);
    return parts_count >= 1 && parts_count <= MESHSYNC_PATH_PARTS_MAX;
}

size_t msy_path_parts_count(meshsync_bytes path)
{
    size_t parts_count = 0;
    while (path.len > 0) {
        size_t first = msy_path_first_bytes(path);
        if (first == 0) {
            return 0;
        }
        path.data += first;
        path.len -= first;
        parts_count++;
    }
    return parts_count;
}

bool msy_path_next(meshsync_bytes *path, uint8_t *scratch, meshsync_bytes *part)
{
    size_t first = msy_path_first_bytes(*path);
    if (first == 0) {
        *part = (meshsync_bytes){NULL, 0};
        return false;
    }
    size_t len = 0;
    for (size_t i = 0; i < first - 2; i++) {
        scratch[len++] = path->data[i];
        if (path->data[i] == PATH_ESCAPE) {
            i++; /* Skip the 0xFF, which msy_path_first_bytes() has validated. */
        }
    }
    *part = (meshsync_bytes){scratch, len};
    path->data += first;
    path->len -= first;
    return true;
}
