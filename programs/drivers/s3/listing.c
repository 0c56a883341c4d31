/* SPDX-License-Identifier: Apache-2.0 */
/* Lists objects. */
#include <string.h>

#include "drivers/s3/client.h"

meshsync_status s3_reply_entry(struct s3_client *client, const char *key, int64_t size,
                               bool is_archived)
{
    if (size < 0 || sizeof size + strlen(key) >= client->request.len - client->reply.len) {
        return s3_unusable(client, "sent a malformed listing");
    }
    const char *suffix = strrchr(key, '.');
    if (suffix != NULL && strcmp(suffix, S3_PROBE_NAME) == 0) {
        return MESHSYNC_OK;
    }
    char *out = client->memory + client->reply.len;
    const uint64_t marked = (uint64_t)size | (is_archived ? MSY_BUCKET_ARCHIVED : 0);
    memcpy(out, &marked, sizeof marked);
    memcpy(out + sizeof size, key, strlen(key) + 1);
    client->reply.len += sizeof size + strlen(key) + 1;
    return MESHSYNC_OK;
}

meshsync_status s3_list_page(struct s3_client *client, const char *prefix, const char *token)
{
    /* XML cannot hold every key, so the server escapes them. */
    const struct s3_call call = {.method = "GET",
                                 .permission = "s3:ListBucket",
                                 .query = {{"list-type", "2"},
                                           {"encoding-type", "url"},
                                           {"prefix", prefix},
                                           {"continuation-token", token}},
                                 .root = "ListBucketResult"};
    return s3_perform(client, &call);
}

meshsync_status s3_list(struct s3_client *client)
{
    const struct bucket_request *request = &client->request;
    struct s3_response *response = &client->response;
    meshsync_status status =
        s3_list_page(client, request->key, request->token[0] != '\0' ? request->token : NULL);
    for (size_t at = 0; status == MESHSYNC_OK && at < response->entries.len;) {
        struct s3_entry entry;
        status = s3_response_entry(response, &at, &entry)
                     ? s3_reply_entry(client, entry.key, entry.size, entry.is_archived)
                     : s3_unusable(client, "sent a malformed listing");
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (s3_field_is(response, S3_IS_TRUNCATED, "false")) {
        return MESHSYNC_OK;
    }
    return s3_field_is(response, S3_NEXT_TOKEN, request->token)
               ? s3_unusable(client, "sent a listing that neither ends nor continues")
               : s3_reply_token(client, S3_NEXT_TOKEN);
}
