/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The objects under an s3://BUCKET/PREFIX URL; see docs/reference/s3.md. Each running call has a
 * meshnode-s3 process of its own, which later calls reuse together with its connection. A process
 * that crashes is replaced, and all end with this one.
 *
 * The calls block, and any thread may make them. A name is relative to the prefix: its key is
 * PREFIX/NAME. Each call retries transient faults for a few seconds, and then fails with:
 *
 *   E_NOT_FOUND       the server said that this object does not exist, and for no other reason
 *   E_REFUSED         the credentials are missing, expired or wrong, or lack a permission
 *   E_BUSY            the server throttles requests
 *   E_TIMEOUT, E_IO   the server or the bucket cannot be reached, or its answer is unusable
 *   E_CONFLICT        the object was replaced during a read
 *   E_INVALID         a name or a setting is wrong
 *   E_RESOURCE        meshnode-s3 is not installed, or memory or descriptors ran out
 *   E_CANCELLED       bucket_cancel() was called
 *
 * A put or a removal that failed may still have taken effect. `error` may be NULL.
 */
#ifndef MESHNODE_BUCKET_BUCKET_H
#define MESHNODE_BUCKET_BUCKET_H

#include <meshsync/status.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { BUCKET_CALLS_MAX = 8 }; /* Calls that run at once. Further ones wait for their turn. */

struct bucket;

/* Totals since bucket_open(). A call is counted when it returns. */
struct bucket_counters {
    uint64_t requests;  /* HTTP requests, including those that could not connect. */
    uint64_t retries;   /* Requests that were repeated, and processes that were replaced. */
    uint64_t throttled; /* Answers that asked the client to slow down. */
};

/* Any result but MESHSYNC_OK ends the listing, which returns it without writing `error`. The
 * callback may use the bucket. */
typedef meshsync_status (*bucket_visitor)(void *user, const char *name, uint64_t size);

/* Returns true if the text starts with s3://. */
bool bucket_is_url(const char *text);

/* Checks the URL, but starts no process and sends no request. A URL that passes has no secret. */
meshsync_status bucket_open(const char *url, struct bucket **bucket, meshsync_error *error);
/* Makes all running and later calls return E_CANCELLED promptly. Does not block. */
void bucket_cancel(struct bucket *bucket);
/* No call may be running. Accepts NULL. */
void bucket_close(struct bucket *bucket);

/* Creates or replaces an object in one request. The server verifies its MD5 before it confirms. */
meshsync_status bucket_put(struct bucket *bucket, const char *name, const void *bytes, size_t len,
                           meshsync_error *error);
/* Reads a range. *got is less than `len` only if the object ends first, and is 0 on failure. */
meshsync_status bucket_get(struct bucket *bucket, const char *name, uint64_t offset, void *buffer,
                           size_t len, size_t *got, meshsync_error *error);
/* Deletes an object and all its versions. Succeeds if there is none. */
meshsync_status bucket_remove(struct bucket *bucket, const char *name, meshsync_error *error);
/* Visits every object whose name starts with `prefix`, in the server's order. */
meshsync_status bucket_list(struct bucket *bucket, const char *prefix, bucket_visitor visit,
                            void *user, meshsync_error *error);

struct bucket_counters bucket_counters(struct bucket *bucket);

#endif
