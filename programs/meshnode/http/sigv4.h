/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and verifies AWS Signature Version 4, in a header or in a presigned URL. */
#ifndef MESHNODE_HTTP_SIGV4_H
#define MESHNODE_HTTP_SIGV4_H

#include "http/syntax.h"

struct sigv4_request {
    const char *method;
    const char *sent; /* The target before decoding. */
    const struct http_target *target;
    const char *(*header)(void *user, const char *name); /* Returns NULL for a missing one. */
    void *user;
};

struct sigv4 {
    char key_id[256];
    char names[1024]; /* The signed headers. */
    char signature[65];
    char time[sizeof "20130524T000000Z"];
    const char *scope; /* Points into key_id, after its end. */
    bool is_presigned;
    int64_t from_s, until_s; /* When the request is valid, in Unix time. */
};

/* Returns true if a request has an AWS signature of any version. `authorization` may be NULL. */
bool sigv4_is_claimed(const char *authorization, const char *sent);
/* Returns an error message, or NULL on success. */
const char *sigv4_parse(const struct sigv4_request *request, struct sigv4 *parsed);
bool sigv4_matches(const struct sigv4_request *request, const struct sigv4 *parsed,
                   const char *secret);

#endif
