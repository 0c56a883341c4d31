/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the headers and the XML documents that an S3 server sends. */
#ifndef DRIVERS_S3_RESPONSE_H
#define DRIVERS_S3_RESPONSE_H

#include "bucket/protocol.h"
#include "drivers/common/text.h"

#define S3_MARK_HEADER "x-amz-meta-meshnode-upload"

enum s3_field {
    /* Headers. */
    S3_ETAG,
    S3_DATE,
    S3_LAST_MODIFIED,
    S3_CONTENT_LENGTH,
    S3_CONTENT_RANGE,
    S3_BUCKET_REGION,
    S3_DELETE_MARKER,
    S3_MARK,
    S3_GOOGLE_MARK,
    S3_SERVER,
    /* The name of the document's root, and its children. */
    S3_ROOT,
    S3_CODE,
    S3_MESSAGE,
    S3_REGION,
    S3_UPLOAD_ID,
    S3_IS_TRUNCATED,
    S3_NEXT_TOKEN,
    S3_NEXT_KEY,
    S3_NEXT_VERSION,
    S3_ENCODING,
    /* The credentials in an answer of the token service. */
    S3_KEY_ID,
    S3_SECRET,
    S3_SESSION_TOKEN,
    S3_EXPIRATION,
    S3_FIELDS
};

struct s3_response {
    long status; /* 0 if there was no response. */
    struct text fields[S3_FIELDS];
    struct text body;    /* Unless it went to a buffer. */
    size_t received;     /* The bytes that went to the buffer. */
    struct text entries; /* Of a listing: five terminated strings each. */
};

/* An object, a version or a delete marker. */
struct s3_entry {
    char key[BUCKET_KEY_BYTES];
    const char *version; /* Empty in a listing of objects. */
    int64_t size;        /* -1 if it has none. */
    bool is_archived;    /* Its storage class needs a restore before a read. */
    bool is_current;     /* Neither a delete marker, nor stated to be an old version. */
};

struct s3_range {
    uint64_t first, end, total; /* `end` is exclusive. */
};

void s3_response_clear(struct s3_response *response);
/* Takes one line of the head. A status line discards the lines before it. */
void s3_response_header(struct s3_response *response, struct span line);
/* Parses the body. Its fields stay empty unless it is a whole, well-formed document. */
void s3_response_parse(struct s3_response *response);
/* Returns "" for an absent field. */
const char *s3_field(struct s3_response *response, enum s3_field field);
bool s3_field_is(struct s3_response *response, enum s3_field field, const char *value);
/* Decodes a key of a listing. Returns false if it is malformed. */
bool s3_response_key(struct s3_response *response, const char *key, char out[BUCKET_KEY_BYTES]);
/* Reads the entry at *at, which must be below entries.len. Returns false if it is malformed. */
bool s3_response_entry(struct s3_response *response, size_t *at, struct s3_entry *entry);
/* Finds out which bytes of an object a response of 200, 206 or 416 holds. */
bool s3_response_range(struct s3_response *response, struct s3_range *range);

#endif
