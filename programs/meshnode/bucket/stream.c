/* SPDX-License-Identifier: Apache-2.0 */
/* Multipart uploads and ranged downloads. Part N lives in the memory of worker N % STREAM_WORKERS,
 * so the caller fills or drains one worker while the others transfer. */
#include "bucket/stream.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/error.h"
#include "bucket/worker.h"

enum {
    STREAM_WORKERS = 3,
    STREAM_PART_BYTES = 16 * 1024 * 1024,
    STREAM_EQUAL_PART_BYTES = 64 * 1024 * 1024, /* Allows 625 GiB where parts cannot grow. */
    /* The length is unknown, so parts must grow to fit 5 TiB into BUCKET_PARTS_MAX. */
    STREAM_PARTS_PER_DOUBLING = 1000,
    STREAM_DOUBLINGS_MAX = 8 /* 4 GiB. S3 allows 5 GiB. */
};

struct bucket_stream {
    struct worker workers[STREAM_WORKERS];
    uint64_t part;       /* The part that the caller fills or drains. */
    size_t at;           /* The position in that part. */
    bool uploading;      /* The server has an incomplete upload. */
    uint64_t part_bytes; /* 0 if its parts grow. */
    uint64_t confirmed;
    char *etags; /* Those of the confirmed parts, each with its terminator. */
    size_t etags_len;
    uint64_t object_bytes; /* Of a download. */
};

uint64_t bucket_part_bytes(uint64_t index)
{
    const uint64_t doublings = index / STREAM_PARTS_PER_DOUBLING;
    return (uint64_t)STREAM_PART_BYTES
           << (doublings < STREAM_DOUBLINGS_MAX ? doublings : STREAM_DOUBLINGS_MAX);
}

static struct worker *stream_worker(struct bucket_stream *stream, uint64_t part)
{
    return &stream->workers[part % STREAM_WORKERS];
}

static uint64_t stream_part_bytes(const struct bucket_stream *stream)
{
    return stream->part_bytes != 0 ? stream->part_bytes : bucket_part_bytes(stream->part);
}

/* Creates a stream with its first request. Later ones carry the token of that request's reply. */
static meshsync_status stream_start(const char *text, enum bucket_operation operation, size_t len,
                                    struct bucket_stream **out, meshsync_error *error)
{
    struct bucket_url url;
    uint64_t mark[2];
    *out = NULL;
    meshsync_status status = msy_bucket_url_parse(text, &url, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (url.path[0] == '\0' || url.path[strlen(url.path) - 1] == '/') {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "the s3:// URL names no object; write s3://BUCKET/NAME");
    }
    struct bucket_stream *stream =
        getrandom(mark, sizeof mark, 0) == sizeof mark ? calloc(1, sizeof *stream) : NULL;
    if (stream == NULL) {
        return msy_fail_errno(error, MESHSYNC_E_RESOURCE, errno, "cannot start the transfer");
    }
    for (size_t i = 0; i < STREAM_WORKERS; i++) {
        struct bucket_request *request = &stream->workers[i].request;
        msy_bucket_worker_init(&stream->workers[i], &url);
        memcpy(request->key, url.path, sizeof request->key);
        (void)snprintf(request->mark, sizeof request->mark, "%016jx%016jx", (uintmax_t)mark[0],
                       (uintmax_t)mark[1]);
        request->operation = operation;
        request->len = len;
    }
    status = msy_bucket_worker_finish(&stream->workers[0], -1, error);
    if (status != MESHSYNC_OK) {
        (void)bucket_stream_close(stream, NULL);
        return status;
    }
    for (size_t i = 0; i < STREAM_WORKERS; i++) {
        memcpy(stream->workers[i].request.token, stream->workers[0].reply.token,
               BUCKET_TOKEN_BYTES);
        stream->workers[i].request.patient = 1; /* From now on, a failure wastes work. */
    }
    stream->part_bytes = url.part_bytes == 0 && stream->workers[0].reply.equal_parts != 0
                             ? STREAM_EQUAL_PART_BYTES
                             : url.part_bytes;
    *out = stream;
    return MESHSYNC_OK;
}

meshsync_status bucket_stream_close(struct bucket_stream *stream, meshsync_error *error)
{
    if (stream == NULL) {
        return MESHSYNC_OK;
    }
    meshsync_status status = MESHSYNC_OK;
    struct worker *first = &stream->workers[0];
    for (size_t i = 1; i < STREAM_WORKERS; i++) {
        msy_bucket_worker_fini(&stream->workers[i]);
    }
    if (stream->uploading) {
        if (first->pending) {
            (void)msy_bucket_worker_stop(first);
        }
        first->request.operation = BUCKET_ABORT;
        first->request.patient = 0;
        first->request.len = 0;
        status = msy_bucket_worker_finish(first, -1, error);
    }
    msy_bucket_worker_fini(first);
    free(stream->etags);
    free(stream);
    return status;
}

/* ---- Uploads ---- */

meshsync_status bucket_stream_create(const char *url, struct bucket_stream **stream,
                                     meshsync_error *error)
{
    const meshsync_status status = stream_start(url, BUCKET_BEGIN, 0, stream, error);
    if (*stream != NULL) {
        (*stream)->uploading = true;
    }
    return status;
}

/* Waits until the server has confirmed the first `count` parts. */
static meshsync_status stream_confirm(struct bucket_stream *stream, uint64_t count,
                                      meshsync_error *error)
{
    for (; stream->confirmed < count; stream->confirmed++) {
        struct worker *worker = stream_worker(stream, stream->confirmed);
        const meshsync_status status = msy_bucket_worker_finish(worker, -1, error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        const size_t len = strlen(worker->reply.token) + 1;
        char *etags = realloc(stream->etags, stream->etags_len + len);
        if (etags == NULL) {
            return msy_fail(error, MESHSYNC_E_RESOURCE, "out of memory for the list of parts");
        }
        memcpy(etags + stream->etags_len, worker->reply.token, len);
        stream->etags = etags;
        stream->etags_len += len;
    }
    return MESHSYNC_OK;
}

/* Frees the worker of the current part, and gives it enough memory. */
static meshsync_status stream_begin_part(struct bucket_stream *stream, meshsync_error *error)
{
    if (stream->part == BUCKET_PARTS_MAX) {
        return msy_fail(error, MESHSYNC_E_LIMIT,
                        "the object exceeds 10,000 parts; set a larger part_mib= in the URL");
    }
    const uint64_t needed = stream->part < STREAM_WORKERS ? 0 : stream->part - STREAM_WORKERS + 1;
    const meshsync_status status = stream_confirm(stream, needed, error);
    return status != MESHSYNC_OK ? status
                                 : msy_bucket_worker_reserve(stream_worker(stream, stream->part),
                                                             stream_part_bytes(stream), error);
}

static void stream_send_part(struct bucket_stream *stream)
{
    struct worker *worker = stream_worker(stream, stream->part);
    worker->request.operation = BUCKET_PART;
    worker->request.offset = ++stream->part;
    worker->request.len = stream->at;
    stream->at = 0;
    msy_bucket_worker_submit(worker);
}

meshsync_status bucket_stream_write(struct bucket_stream *stream, const void *bytes, size_t len,
                                    meshsync_error *error)
{
    for (size_t done = 0; done < len;) {
        const meshsync_status status =
            stream->at == 0 ? stream_begin_part(stream, error) : MESHSYNC_OK;
        if (status != MESHSYNC_OK) {
            return status;
        }
        const size_t space = (size_t)stream_part_bytes(stream) - stream->at;
        const size_t n = len - done < space ? len - done : space;
        memcpy(stream_worker(stream, stream->part)->memory + stream->at, (const char *)bytes + done,
               n);
        stream->at += n;
        done += n;
        if (n == space) {
            stream_send_part(stream);
        }
    }
    return MESHSYNC_OK;
}

meshsync_status bucket_stream_complete(struct bucket_stream *stream, meshsync_error *error)
{
    struct worker *first = &stream->workers[0];
    if (stream->at > 0 || stream->part == 0) { /* Even an empty object needs a part. */
        stream_send_part(stream);
    }
    meshsync_status status = stream_confirm(stream, stream->part, error);
    if (status == MESHSYNC_OK) {
        status = msy_bucket_worker_reserve(first, stream->etags_len, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(first->memory, stream->etags, stream->etags_len);
    first->request.operation = BUCKET_COMPLETE;
    first->request.len = stream->etags_len;
    status = msy_bucket_worker_finish(first, -1, error);
    stream->uploading = status != MESHSYNC_OK;
    return status;
}

/* ---- Downloads ---- */

static void stream_prefetch(struct bucket_stream *stream, uint64_t part)
{
    struct worker *worker = stream_worker(stream, part);
    worker->request.offset = part * STREAM_PART_BYTES;
    if (worker->request.offset < stream->object_bytes) {
        msy_bucket_worker_submit(worker);
    }
}

meshsync_status bucket_stream_open(const char *url, struct bucket_stream **stream,
                                   meshsync_error *error)
{
    const meshsync_status status = stream_start(url, BUCKET_GET, STREAM_PART_BYTES, stream, error);
    if (*stream != NULL) {
        (*stream)->object_bytes = (*stream)->workers[0].reply.object_bytes;
        for (uint64_t part = 1; part < STREAM_WORKERS; part++) {
            stream_prefetch(*stream, part);
        }
    }
    return status;
}

static meshsync_status stream_next_part(struct bucket_stream *stream, meshsync_error *error)
{
    stream_prefetch(stream, stream->part + STREAM_WORKERS);
    struct worker *worker = stream_worker(stream, ++stream->part);
    stream->at = 0;
    const uint64_t left = stream->object_bytes - worker->request.offset;
    const meshsync_status status = msy_bucket_worker_finish(worker, -1, error);
    if (status == MESHSYNC_OK &&
        worker->reply.len != (left < STREAM_PART_BYTES ? left : STREAM_PART_BYTES)) {
        return msy_fail(error, MESHSYNC_E_CONFLICT,
                        "the object changed its size while it was read; try again");
    }
    return status;
}

meshsync_status bucket_stream_read(struct bucket_stream *stream, void *buffer, size_t len,
                                   size_t *got, meshsync_error *error)
{
    *got = 0;
    if (stream->at == STREAM_PART_BYTES &&
        (stream->part + 1) * STREAM_PART_BYTES < stream->object_bytes) {
        const meshsync_status status = stream_next_part(stream, error);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    const struct worker *worker = stream_worker(stream, stream->part);
    const size_t left = (size_t)worker->reply.len - stream->at;
    *got = len < left ? len : left;
    memcpy(buffer, worker->memory + stream->at, *got);
    stream->at += *got;
    return MESHSYNC_OK;
}
