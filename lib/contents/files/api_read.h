/* SPDX-License-Identifier: Apache-2.0 */
/* Reads contents in parts, for a server or a file. */
#ifndef MSY_FILES_API_READ_H
#define MSY_FILES_API_READ_H

#include <meshsync/content.h>

struct msy_content_call;
struct msy_content_root;

/* Like meshsync_content_read(), but may read fewer bytes, which saves copying and buffering them.
 * *got is 0 only at the end. The buffer's other bytes are unverified, and must not be used. */
meshsync_status msy_content_read_part(meshsync_content *content, uint64_t offset, void *buffer,
                                      size_t len, size_t *got, meshsync_error *error);
/* Writes a stored content to a file as its parts arrive, so it need not fit in the cache. */
meshsync_status msy_content_stream(struct msy_content_call *call,
                                   const struct msy_content_root *root, int fd);

#endif
