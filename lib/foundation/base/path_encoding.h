/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The order-preserving encoding of paths. A path is a list of parts: a key followed by any map
 * fields. In each part, the byte 0x00 is escaped as 0x00 0xFF, and the part is terminated by 0x00
 * 0x01. Encoded paths therefore sort under memcmp() in the same order as their lists of parts. An
 * encoded path is a prefix of another path only if it is that path's ancestor.
 */
#ifndef MSY_BASE_PATH_ENCODING_H
#define MSY_BASE_PATH_ENCODING_H

#include <stdbool.h>

#include <meshsync/types.h>

/* Appends one part at out + *len. Returns false, and leaves *len unchanged, if the path would
 * exceed max bytes. */
bool msy_path_append(uint8_t *out, size_t *len, size_t max, meshsync_bytes part);
/* Like msy_path_append(), but omits the terminator. The result is a prefix of all paths whose next
 * part begins with these bytes. */
bool msy_path_append_prefix(uint8_t *out, size_t *len, size_t max, meshsync_bytes part);
/* Checks that a path is well formed, with 1 to MESHSYNC_PATH_PARTS_MAX parts and at most
 * MESHSYNC_PATH_BYTES_MAX bytes. */
bool msy_path_valid(meshsync_bytes path);
size_t msy_path_parts_count(meshsync_bytes path);
/* Removes the first part from *path and decodes it into scratch, which must hold path->len bytes.
 * *part points into scratch. Returns false if the path is empty or malformed. */
bool msy_path_next(meshsync_bytes *path, uint8_t *scratch, meshsync_bytes *part);
/* Returns the encoded length of the first part with its terminator, or 0 if the path is
 * malformed. */
size_t msy_path_first_bytes(meshsync_bytes path);

#endif
