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
 *   E_UNREACHABLE     the server or the bucket cannot be reached
 *   E_TIMEOUT         the server has stopped responding
 *   E_IO              the server failed this request, or its answer is unusable
 *   E_STATE           the object is archived
 *   E_CONFLICT        the object was replaced during a read
 *   E_INVALID         a name or a setting is wrong
 *   E_RESOURCE        meshnode-s3 is not installed, or memory or descriptors ran out
 *   E_CANCELLED       msy_bucket_cancel() was called, or the thread was interrupted
 *
 * A put or a removal that failed may still have taken effect. `error` may be NULL.
 */
#ifndef MSY_BUCKET_BUCKET_H
#define MSY_BUCKET_BUCKET_H

#include <meshsync/cold.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/alloc.h"
#include "bucket/archived.h"

enum { BUCKET_CALLS_MAX = 8 }; /* Calls that run at once. Further ones wait for their turn. */
/* How long a transfer waits for a server that throttles. It outlasts a minute of throttling even
 * if the last pause is the longest. */
enum { BUCKET_THROTTLE_MS = 120000 };

struct msy_bucket;

/* Totals since msy_bucket_open(). A call is counted when it returns. */
struct bucket_counters {
    uint64_t requests;  /* HTTP requests, including those that could not connect. */
    uint64_t retries;   /* Requests that were repeated, and processes that were replaced. */
    uint64_t throttled; /* Answers that asked the client to slow down. */
};

/* Returns true if the text starts with s3://. */
bool msy_bucket_is_url(const char *text);
/* Also accepts capitals, and the s3:/ that path libraries make of a URL. `text` may be NULL. */
bool msy_bucket_is_no_path(const char *text);

/* Checks the URL, but starts no process and sends no request. A URL that passes has no secret.
 * A NULL `alloc` selects the C library's allocator. */
meshsync_status msy_bucket_open(struct msy_alloc *alloc, const char *url,
                                struct msy_bucket **bucket, meshsync_error *error);
/* Makes all running and later calls return E_CANCELLED promptly. Does not block. */
void msy_bucket_cancel(struct msy_bucket *bucket);
/* No call may be running. Accepts NULL. */
void msy_bucket_close(struct msy_bucket *bucket);

/* Returns the calls. The server verifies the MD5 of a put. The callback of a listing may use the
 * bucket. */
meshsync_cold_tier msy_bucket_backend(struct msy_bucket *bucket);
/* A caller that cannot repeat its calls later, so they wait while the server throttles. */
struct msy_bucket_caller {
    struct msy_bucket *bucket;
    uint32_t (*throttle_ms)(const void *user); /* The limit for a call that begins now. */
    const void *user;
};
/* Makes `backend` use `caller`, which must outlive it. Leaves other functions unchanged. */
void msy_bucket_be_patient(meshsync_cold_tier *backend, struct msy_bucket_caller *caller);
/* Returns the number of throttled answers so far, or 0 for other functions. */
uint64_t msy_bucket_throttled(const meshsync_cold_tier *backend);
/* Returns false for other functions, whose statuses have no fixed meaning. */
bool msy_bucket_is_backend(const meshsync_cold_tier *backend);
/* Lists the deleted objects of which versions remain, so that an erasure can remove those. A name
 * may repeat, and its size is 0. Lists nothing unless the backend is a bucket. */
meshsync_status msy_bucket_list_deleted(const meshsync_cold_tier *backend, const char *prefix,
                                        meshsync_cold_listed_fn visit, void *user,
                                        meshsync_error *error);
/* Gets the server's clock minus this machine's, as the last listing showed it. Returns false if the
 * backend is no bucket, or no listing had a date. Makes no request. */
bool msy_bucket_clock_offset(const meshsync_cold_tier *backend, int64_t *offset_ms);
/* Gets the time at which a bucket received an object, or 0 if its server does not say. */
meshsync_status msy_bucket_modified(const meshsync_cold_tier *backend, const char *name,
                                    uint64_t *unix_ms, meshsync_error *error);
/* Lists the objects of any backend. A bucket adds MSY_BUCKET_ARCHIVED to those that are. */
meshsync_status msy_bucket_list_marked(const meshsync_cold_tier *backend, const char *prefix,
                                       meshsync_cold_listed_fn visit, void *user,
                                       meshsync_error *error);
struct bucket_counters msy_bucket_counters(struct msy_bucket *bucket);

#endif
