/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The protocol between the library and meshnode-s3. The child's standard input is a SOCK_SEQPACKET
 * socket, and its standard output is shared memory, which carries the bytes of objects. The parent
 * sends a request and waits for its reply. Meanwhile the child sends heartbeats of one byte. It
 * exits when the socket closes. Every request is complete, so a new child can repeat it.
 */
#ifndef MSY_BUCKET_PROTOCOL_H
#define MSY_BUCKET_PROTOCOL_H

#include "bucket/archived.h"
#include "bucket/url.h"

enum {
    BUCKET_PROTOCOL = 3,       /* The two programs may come from different packages. */
    BUCKET_TOKEN_BYTES = 4096, /* A continuation token may hold an encrypted key. */
    BUCKET_MARK_BYTES = 33,
    BUCKET_PARTS_MAX = 10000,            /* S3's limit. */
    BUCKET_PAGE_BYTES = 2 * 1024 * 1024, /* Holds a page of 1,000 keys of the greatest length. */
    BUCKET_HEARTBEAT_MS = 5000
};

#define BUCKET_TIME_MS_MAX (UINT64_C(1) << 47) /* Half the range of a change's timestamp. */

/* `len` is a number of bytes at the start of the shared memory. */
enum bucket_operation {
    BUCKET_PUT,
    BUCKET_GET, /* `token` is the ETag to require, or empty. The reply has the ETag. */
    BUCKET_REMOVE,
    BUCKET_LIST,  /* One page of entries. `token` continues it; the last reply's is empty. */
    BUCKET_BEGIN, /* Starts the upload of a new object. The reply's token is the upload's id. */
    BUCKET_PART,  /* `token` is that id, and `offset` the part's number. The reply has its ETag. */
    BUCKET_COMPLETE, /* The memory holds the ETag of each part, with its terminator. */
    BUCKET_ABORT,
    BUCKET_LIST_DELETED, /* Like BUCKET_LIST, for keys that have versions but no current one. */
    BUCKET_OPERATIONS
};

struct bucket_request {
    uint32_t protocol;
    uint32_t operation;
    uint32_t patient;     /* 1 if the caller cannot repeat the request later. */
    uint32_t throttle_ms; /* How long to go on retrying once the server has throttled. */
    uint64_t offset, len;
    struct bucket_url url;
    char key[BUCKET_KEY_BYTES];
    char token[BUCKET_TOKEN_BYTES];
    char mark[BUCKET_MARK_BYTES]; /* Random text by which an upload recognizes its own object. */
};

struct bucket_reply {
    uint32_t protocol;
    uint32_t requests, retries, throttled;
    uint32_t outage;      /* 1 if a failure with E_IO would have met any other request too. */
    uint32_t equal_parts; /* 1 if BUCKET_BEGIN found that the parts must have one size. */
    uint64_t len;
    uint64_t object_bytes; /* The size of the whole object, if BUCKET_GET read any of it. */
    uint64_t date_ms;      /* The Date of the last response in Unix ms, or 0. */
    uint64_t modified_ms;  /* Its Last-Modified, or 0. */
    meshsync_error error;  /* Its status is the result. */
    char token[BUCKET_TOKEN_BYTES];
};

/* Both copy a received message, and return false if it is malformed. */
bool msy_bucket_request_read(const void *message, size_t len, struct bucket_request *request);
bool msy_bucket_reply_read(const void *message, size_t len, const struct bucket_request *request,
                           struct bucket_reply *reply);

/* An entry of a page is the object's size as a native uint64_t, with MSY_BUCKET_ARCHIVED for an
 * archived object, and its terminated key. This returns the key of the entry at *at and advances,
 * or returns NULL if the entry is malformed. */
const char *msy_bucket_entry_read(const char *page, size_t len, size_t *at, uint64_t *size);

#endif
