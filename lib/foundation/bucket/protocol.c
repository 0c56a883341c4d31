/* SPDX-License-Identifier: Apache-2.0 */
/* Validates the messages between the library and meshnode-s3. */
#include "bucket/protocol.h"

#include <string.h>

#define TERMINATED(array) (memchr(array, '\0', sizeof(array)) != NULL)

bool msy_bucket_request_read(const void *message, size_t len, struct bucket_request *request)
{
    if (len != sizeof *request) {
        return false;
    }
    memcpy(request, message, len);
    const struct bucket_url *url = &request->url;
    return request->protocol == BUCKET_PROTOCOL && request->operation < BUCKET_OPERATIONS &&
           request->offset <= INT64_MAX && request->len <= INT64_MAX - request->offset &&
           TERMINATED(url->bucket) && TERMINATED(url->path) && TERMINATED(url->endpoint) &&
           TERMINATED(url->region) && TERMINATED(url->profile) && TERMINATED(url->addressing) &&
           TERMINATED(request->key) && TERMINATED(request->token) && TERMINATED(request->mark);
}

bool msy_bucket_reply_read(const void *message, size_t len, const struct bucket_request *request,
                           struct bucket_reply *reply)
{
    if (len != sizeof *reply) {
        return false;
    }
    memcpy(reply, message, len);
    return reply->protocol == BUCKET_PROTOCOL && reply->len <= request->len &&
           reply->date_ms <= BUCKET_TIME_MS_MAX && reply->error.status <= MESHSYNC_OK &&
           TERMINATED(reply->error.message) && TERMINATED(reply->token);
}

const char *msy_bucket_entry_read(const char *page, size_t len, size_t *at, uint64_t *size)
{
    if (len - *at <= sizeof *size) {
        return NULL;
    }
    const char *key = page + *at + sizeof *size;
    const char *end = memchr(key, '\0', len - *at - sizeof *size);
    if (end == NULL) {
        return NULL;
    }
    memcpy(size, page + *at, sizeof *size);
    *at = (size_t)(end + 1 - page);
    return key;
}
