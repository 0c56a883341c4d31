/* SPDX-License-Identifier: Apache-2.0 */
/* Lists objects, and removes an object with all the versions that a listing shows. */
#include <string.h>

#include "base/error.h"
#include "drivers/s3/client.h"

enum { PURGE_PAGES_MAX = 100 }; /* Of 1,000 versions each. A repeat continues the work. */

meshsync_status s3_list(struct s3_client *client)
{
    const struct bucket_request *request = &client->request;
    struct s3_response *response = &client->response;
    /* XML cannot hold every key, so the server escapes them. */
    const struct s3_call call = {
        .method = "GET",
        .permission = "s3:ListBucket",
        .query = {{"list-type", "2"},
                  {"encoding-type", "url"},
                  {"prefix", request->key},
                  {"continuation-token", request->token[0] != '\0' ? request->token : NULL}},
        .root = "ListBucketResult"};
    const meshsync_status status = s3_perform(client, &call);
    if (status != MESHSYNC_OK) {
        return status;
    }
    for (size_t at = 0; at < response->entries.len;) {
        struct s3_entry entry;
        if (!s3_response_entry(response, &at, &entry) || entry.size < 0 ||
            sizeof entry.size + strlen(entry.key) >= request->len - client->reply.len) {
            return s3_unusable(client, "sent a malformed listing");
        }
        char *out = client->memory + client->reply.len;
        memcpy(out, &entry.size, sizeof entry.size);
        memcpy(out + sizeof entry.size, entry.key, strlen(entry.key) + 1);
        client->reply.len += sizeof entry.size + strlen(entry.key) + 1;
    }
    if (s3_field_is(response, S3_IS_TRUNCATED, "false")) {
        return MESHSYNC_OK;
    }
    return s3_field_is(response, S3_NEXT_TOKEN, request->token)
               ? s3_unusable(client, "sent a listing that neither ends nor continues")
               : s3_reply_token(client, S3_NEXT_TOKEN);
}

struct versions {
    struct text ids; /* Each with its terminator. */
    bool versioned;  /* One is not "null", the id in a bucket without versioning. */
    bool more;
};

/* Reads the first page. The key sorts before all others that start with it. */
static meshsync_status versions_find(struct s3_client *client, struct versions *versions)
{
    struct s3_response *response = &client->response;
    const char *key = client->request.key;
    const struct s3_call call = {
        .method = "GET",
        .permission = "s3:ListBucketVersions to erase versions",
        .query = {{"versions", ""}, {"encoding-type", "url"}, {"prefix", key}},
        .root = "ListVersionsResult"};
    const meshsync_status status = s3_perform(client, &call);
    versions->ids.len = 0;
    versions->versioned = false;
    for (size_t at = 0; status == MESHSYNC_OK && at < response->entries.len;) {
        struct s3_entry entry;
        if (!s3_response_entry(response, &at, &entry)) {
            return s3_unusable(client, "sent a malformed listing");
        }
        if (strcmp(entry.key, key) == 0) {
            const char *id = entry.version[0] != '\0' ? entry.version : "null";
            text_add(&versions->ids, id, strlen(id) + 1);
            versions->versioned = versions->versioned || strcmp(id, "null") != 0;
        }
    }
    versions->more = versions->ids.len > 0 && !s3_field_is(response, S3_IS_TRUNCATED, "false");
    return status;
}

static meshsync_status versions_delete(struct s3_client *client, const char *id)
{
    const struct s3_call call = {
        .method = "DELETE",
        .permission = id != NULL ? "s3:DeleteObjectVersion to erase versions" : "s3:DeleteObject",
        .key = client->request.key,
        .query = {{"versionId", id}}};
    const meshsync_status status = s3_perform(client, &call);
    if (status == MESHSYNC_OK && client->response.body.len > 0) {
        return s3_unusable(client, "did not confirm the deletion");
    }
    return s3_is_error(client, 404, "NoSuchKey") || s3_is_error(client, 404, "NoSuchVersion")
               ? MESHSYNC_OK
               : status;
}

static meshsync_status versions_purge(struct s3_client *client, struct versions *versions)
{
    meshsync_status status = MESHSYNC_OK;
    for (int page = 0; status == MESHSYNC_OK && page < PURGE_PAGES_MAX; page++) {
        for (size_t at = 0; status == MESHSYNC_OK && at < versions->ids.len;
             at += strlen(versions->ids.data + at) + 1) {
            status = versions_delete(client, versions->ids.data + at);
        }
        if (status != MESHSYNC_OK || !versions->more) {
            return status;
        }
        status = versions_find(client, versions);
    }
    return status != MESHSYNC_OK ? status
                                 : msy_fail(&client->reply.error, MESHSYNC_E_BUSY,
                                            "the object has more versions left; remove it again");
}

/* Versions are listed first, because a delete marker would hide an object whose bytes remain. */
static meshsync_status versions_remove(struct s3_client *client, struct versions *versions)
{
    meshsync_status status = versions_find(client, versions);
    if (status == MESHSYNC_OK && versions->versioned) {
        return versions_purge(client, versions);
    }
    /* A bucket without versioning needs neither this listing nor the permission for it. */
    const long http = client->response.status;
    if (status != MESHSYNC_OK && http != 400 && http != 403 && http != 405 && http != 501) {
        return status;
    }
    status = versions_delete(client, NULL);
    if (status != MESHSYNC_OK || !s3_field_is(&client->response, S3_DELETE_MARKER, "true")) {
        return status;
    }
    status = versions_find(client, versions);
    return status == MESHSYNC_OK ? versions_purge(client, versions) : status;
}

meshsync_status s3_remove(struct s3_client *client)
{
    struct versions versions = {.more = false};
    const meshsync_status status = versions_remove(client, &versions);
    text_fini(&versions.ids);
    return status;
}
