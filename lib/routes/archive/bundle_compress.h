/* SPDX-License-Identifier: Apache-2.0 */
/* Compresses the messages of bundles and envelopes one by one, so that a reader can start at any of
 * them (docs/internals/bundle-format.md). */
#ifndef MSY_ARCHIVE_BUNDLE_COMPRESS_H
#define MSY_ARCHIVE_BUNDLE_COMPRESS_H

#include "base/buf.h"

enum { BUNDLE_MESSAGE_COMPRESSED = 127 };

/* Returns the zstd level for a node's option `compression`. */
int msy_bundle_level(uint64_t compression);
/* Replaces a whole message with a COMPRESSED one, if that is shorter. */
meshsync_status msy_bundle_compress(struct msy_buf *message, int level);
/* Replaces the content of a COMPRESSED message with that of the message in it. Returns E_PROTOCOL
 * if it is malformed. */
meshsync_status msy_bundle_decompress(struct msy_buf *content, uint8_t *type);

#endif
