/* SPDX-License-Identifier: Apache-2.0 */
/* Writes or reads one large object in sequence, while other parts are in transit. One thread at a
 * time may use a stream. The statuses are those of bucket.h, and a failure is final. */
#ifndef MESHNODE_BUCKET_STREAM_H
#define MESHNODE_BUCKET_STREAM_H

#include "bucket/bucket.h"

struct bucket_stream;

/* Begins a new object at s3://BUCKET/KEY, which appears only with bucket_stream_complete(). Both
 * fail with E_EXISTS if the key has an object. */
meshsync_status bucket_stream_create(const char *url, struct bucket_stream **stream,
                                     meshsync_error *error);
meshsync_status bucket_stream_write(struct bucket_stream *stream, const void *bytes, size_t len,
                                    meshsync_error *error);
meshsync_status bucket_stream_complete(struct bucket_stream *stream, meshsync_error *error);

/* Opens an object for reading. A read fails with E_CONFLICT if it has been replaced since. */
meshsync_status bucket_stream_open(const char *url, struct bucket_stream **stream,
                                   meshsync_error *error);
/* *got is 0 only at the end. */
meshsync_status bucket_stream_read(struct bucket_stream *stream, void *buffer, size_t len,
                                   size_t *got, meshsync_error *error);

/* Frees the stream, which may be NULL. Fails if an incomplete upload could not be aborted. */
meshsync_status bucket_stream_close(struct bucket_stream *stream, meshsync_error *error);

/* Returns the size of the part with this index, counted from 0. */
uint64_t bucket_part_bytes(uint64_t index);

#endif
