/* SPDX-License-Identifier: Apache-2.0 */
/* Parses s3://BUCKET/PATH?SETTING=VALUE&..., for both the library and meshnode-s3. */
#ifndef MSY_BUCKET_URL_H
#define MSY_BUCKET_URL_H

#include <meshsync/status.h>
#include <stdbool.h>
#include <stddef.h>

#define BUCKET_SCHEME "s3://"

/* Each size includes the terminator. */
enum {
    BUCKET_KEY_BYTES = 1025,   /* S3's limit. */
    BUCKET_SETTING_BYTES = 256 /* Enough for any host name. */
};

/* A setting that the URL does not give is empty, or 0. */
struct bucket_url {
    char bucket[BUCKET_SETTING_BYTES];
    char path[BUCKET_KEY_BYTES]; /* Decoded, and without the slash that follows the bucket. */
    char endpoint[BUCKET_SETTING_BYTES];
    char region[BUCKET_SETTING_BYTES];
    char profile[BUCKET_SETTING_BYTES];
    char addressing[BUCKET_SETTING_BYTES];
    uint64_t timeout_ms;
    uint64_t part_bytes; /* Of every part of a stream. */
};

/* No message quotes the text, which may hold a secret by mistake. */
meshsync_status msy_bucket_url_parse(const char *text, struct bucket_url *url,
                                     meshsync_error *error);

/* Each returns NULL for a valid value, and otherwise a phrase that starts with "must". */
const char *msy_bucket_endpoint_problem(const char *endpoint);
const char *msy_bucket_region_problem(const char *region);
const char *msy_bucket_addressing_problem(const char *addressing);

/* Decodes %XX into `out`, and terminates it. Fails for a malformed escape, a zero byte, or a result
 * that does not fit. */
bool msy_bucket_unescape(const char *text, size_t len, char *out, size_t capacity);

#endif
