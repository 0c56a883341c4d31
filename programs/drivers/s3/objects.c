/* SPDX-License-Identifier: Apache-2.0 */
/* Writes an object, and reads a range of one. */
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "drivers/s3/client.h"

enum { PROGRESS_BYTES_MIN = 64 * 1024 }; /* A cut download that got this far is worth resuming. */

struct download {
    uint64_t offset, len; /* What is still missing. */
    char *buffer;
    uint64_t object_bytes;
    char etag[BUCKET_TOKEN_BYTES]; /* Empty until the version is known. */
    bool ended;                    /* The object has no more bytes. */
};

meshsync_status s3_reply_token(struct s3_client *client, enum s3_field field)
{
    const struct span token = text_span(&client->response.fields[field]);
    if (token.len == 0 || token.len >= sizeof client->reply.token) {
        return s3_unusable(client, "sent no usable token");
    }
    memcpy(client->reply.token, token.data, token.len + 1);
    return MESHSYNC_OK;
}

meshsync_status s3_put(struct s3_client *client)
{
    const struct s3_call call = {.method = "PUT",
                                 .permission = "s3:PutObject",
                                 .key = client->request.key,
                                 .body = {client->memory, (size_t)client->request.len},
                                 .needs_etag = true};
    return s3_perform(client, &call);
}

static meshsync_status download_replaced(struct s3_client *client)
{
    return msy_fail(&client->reply.error, MESHSYNC_E_CONFLICT,
                    "the object was replaced while it was read; try again");
}

/* Keeps the bytes of a successful response, even of one that was cut off, if its headers prove that
 * they are the right ones. */
static meshsync_status download_take(struct s3_client *client, struct download *download)
{
    struct s3_response *response = &client->response;
    const struct span etag = text_span(&response->fields[S3_ETAG]);
    struct s3_range range;
    if (!s3_response_range(response, &range) || !s3_is_word(etag) ||
        etag.len >= sizeof download->etag) {
        return s3_unusable(client, "sent an object without its size or ETag");
    }
    if (download->etag[0] != '\0' && !span_is(etag, download->etag)) {
        return download_replaced(client);
    }
    const uint64_t len = range.end - range.first;
    if (range.total > 0 && (range.first != download->offset || len > download->len)) {
        return s3_unusable(client, "ignored the requested range");
    }
    if (response->received > len || (client->result == CURLE_OK && response->received < len)) {
        return s3_unusable(client, "sent a range of the wrong length");
    }
    memcpy(download->etag, etag.data, etag.len + 1);
    download->object_bytes = range.total;
    download->buffer += response->received;
    download->offset += response->received;
    download->len -= response->received;
    download->ended = download->offset >= range.total;
    return MESHSYNC_OK;
}

/* Only the server's own statement shows that the object ends before the offset. */
static bool download_is_beyond(struct s3_client *client, const struct download *download)
{
    struct s3_range range;
    if (client->response.status != 416 || download->offset < download->object_bytes) {
        return false;
    }
    return s3_response_range(&client->response, &range) ? range.total <= download->offset
                                                        : s3_is_error(client, 416, "InvalidRange");
}

static meshsync_status download_run(struct s3_client *client, struct download *download)
{
    const struct s3_response *response = &client->response;
    s3_progressed(client);
    while (download->len > 0 && !download->ended) {
        char range[64];
        (void)snprintf(range, sizeof range, "bytes=%ju-%ju", (uintmax_t)download->offset,
                       (uintmax_t)(download->offset + download->len - 1));
        const struct s3_call call = {
            .method = "GET",
            .permission = "s3:GetObject, and s3:ListBucket",
            .key = client->request.key,
            .headers = {{"range", range},
                        {"if-match", download->etag[0] != '\0' ? download->etag : NULL}},
            .buffer = download->buffer,
            .buffer_bytes = (size_t)download->len};
        const meshsync_status status = s3_attempt(client, &call);
        if (s3_is_error(client, 404, "NoSuchKey")) {
            return msy_fail(&client->reply.error, MESHSYNC_E_NOT_FOUND,
                            "the bucket '%.63s' has no object '%.120s'; check the name",
                            client->request.url.bucket, client->request.key);
        }
        if (response->status == 412) {
            return download_replaced(client);
        }
        if (download_is_beyond(client, download)) {
            return MESHSYNC_OK;
        }
        const bool has_body = status == MESHSYNC_OK || response->received > 0 ||
                              (response->status / 100 == 2 && client->result == CURLE_WRITE_ERROR);
        const meshsync_status taken = has_body ? download_take(client, download) : MESHSYNC_OK;
        if (taken != MESHSYNC_OK) {
            return taken;
        }
        if (response->received >= PROGRESS_BYTES_MIN) {
            s3_progressed(client);
        }
        if (status != MESHSYNC_OK && !s3_retry(client)) {
            return status;
        }
    }
    return MESHSYNC_OK;
}

meshsync_status s3_get(struct s3_client *client)
{
    const struct bucket_request *request = &client->request;
    struct download download = {
        .offset = request->offset, .len = request->len, .buffer = client->memory};
    memcpy(download.etag, request->token, sizeof download.etag);
    const meshsync_status status = download_run(client, &download);
    client->reply.len = request->len - download.len;
    client->reply.object_bytes = download.object_bytes;
    memcpy(client->reply.token, download.etag, sizeof download.etag);
    return status;
}

/* The response to a HEAD request would not name its error. */
meshsync_status s3_probe(struct s3_client *client)
{
    char byte = 0;
    struct download download = {.len = 1, .buffer = &byte};
    const meshsync_status status = download_run(client, &download);
    return status == MESHSYNC_E_STATE ? MESHSYNC_OK : status; /* An archived object exists. */
}
