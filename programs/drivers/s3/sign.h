/* SPDX-License-Identifier: Apache-2.0 */
/* AWS Signature Version 4. libcurl's own signer cannot correct for a skewed clock. */
#ifndef DRIVERS_S3_SIGN_H
#define DRIVERS_S3_SIGN_H

#include "drivers/s3/credentials.h"

enum { S3_TIME_BYTES = sizeof "20130524T000000Z" };

struct s3_pair {
    const char *name, *value;
};

struct s3_signed {
    const char *method;
    const char *path, *query; /* Exactly as they are sent. */
    struct s3_pair *headers;  /* Names are in lower case, and values need no trimming. */
    size_t headers_count;
    const char *payload; /* The value of x-amz-content-sha256. */
    const char *time;    /* The value of x-amz-date. */
    const char *region, *service;
};

/* Returns true for visible ASCII characters, at least one, which are safe in a header. */
bool s3_is_word(struct span text);
/* Appends text with %XX for every byte that is neither unreserved nor in `kept`. */
void s3_escape(struct text *out, const char *text, const char *kept);
/* Appends the canonical form of a query, which it sorts. It omits pairs with a NULL value. */
void s3_query(struct text *out, struct s3_pair *pairs, size_t count);
void s3_time(int64_t unix_ms, char out[S3_TIME_BYTES]);
/* Appends the value of the Authorization header. Sorts the headers. */
void s3_sign(struct text *out, const struct s3_signed *request,
             const struct s3_credentials *credentials);

#endif
