/* SPDX-License-Identifier: Apache-2.0 */
/* Removes an object with all its versions, and finds the versions of deleted objects. */
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "drivers/s3/client.h"

#define PROBE_NAME "versioning-probe"

enum { PURGE_PAGES_MAX = 100 }; /* Of 1,000 versions each. A repeat continues the work. */

/* Lists one page of versions. The markers may be NULL. Without the header, Google Cloud Storage
 * answers in a format of its own. Other services reject headers that they do not know. */
static meshsync_status versions_page(struct s3_client *client, const char *prefix,
                                     const char *key_marker, const char *version_marker)
{
    struct s3_call call = {.method = "GET",
                           .permission = "s3:ListBucketVersions to erase versions",
                           .query = {{"versions", ""},
                                     {"encoding-type", "url"},
                                     {"prefix", prefix},
                                     {"key-marker", key_marker},
                                     {"version-id-marker", version_marker}},
                           .headers = {{"x-amz-interop-list-objects-format", NULL}},
                           .root = "ListVersionsResult"};
    meshsync_status status;
    s3_progressed(client);
    do {
        call.headers[0].value = client->needs_interop ? "enabled" : NULL;
        status = s3_attempt(client, &call);
        if (!client->needs_interop && s3_field_is(&client->response, S3_ROOT, "ListBucketResult")) {
            client->needs_interop = true;
            client->next = S3_REPEAT;
        }
    } while (status != MESHSYNC_OK && s3_retry(client));
    return status;
}

/* A service without versioning, such as Cloudflare R2, rejects that listing. */
static bool versions_are_unsupported(const struct s3_client *client, meshsync_status status)
{
    const long http = client->response.status;
    return status == MESHSYNC_E_IO &&
           (http == 405 || http == 501 || (http == 400 && client->next == S3_GIVE_UP));
}

struct versions {
    const char *key;
    struct text ids; /* Each with its terminator. */
    bool versioned;  /* One is not "null", the id in a bucket without versioning. */
    bool more;
};

/* Reads the first page. The key sorts before all others that start with it. */
static meshsync_status versions_find(struct s3_client *client, struct versions *versions)
{
    struct s3_response *response = &client->response;
    const char *key = versions->key;
    const meshsync_status status = versions_page(client, key, NULL, NULL);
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

static meshsync_status versions_delete(struct s3_client *client, const char *key, const char *id)
{
    const struct s3_call call = {
        .method = "DELETE",
        .permission = id != NULL ? "s3:DeleteObjectVersion to erase versions" : "s3:DeleteObject",
        .key = key,
        .query = {{"versionId", id}}};
    const meshsync_status status = s3_perform(client, &call);
    client->has_versioning =
        client->has_versioning || s3_field_is(&client->response, S3_DELETE_MARKER, "true");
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
            status = versions_delete(client, versions->key, versions->ids.data + at);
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
    if (status != MESHSYNC_OK && client->response.status != 403 &&
        !versions_are_unsupported(client, status)) {
        return status;
    }
    status = versions_delete(client, versions->key, NULL);
    if (status != MESHSYNC_OK || !s3_field_is(&client->response, S3_DELETE_MARKER, "true")) {
        return status;
    }
    status = versions_find(client, versions);
    return status == MESHSYNC_OK ? versions_purge(client, versions) : status;
}

static meshsync_status versions_remove_key(struct s3_client *client, const char *key)
{
    struct versions versions = {.key = key};
    const meshsync_status status = versions_remove(client, &versions);
    text_fini(&versions.ids);
    return status;
}

meshsync_status s3_remove(struct s3_client *client)
{
    return versions_remove_key(client, client->request.key);
}

/* After a forbidden listing, succeeds only if the bucket keeps no versions. The deletion of an
 * unused name shows that without any further permission. */
static meshsync_status versions_rule_out(struct s3_client *client, const char *probe)
{
    const meshsync_error cause = client->reply.error;
    const meshsync_status status =
        client->has_versioning ? MESHSYNC_OK : versions_delete(client, probe, NULL);
    return client->has_versioning
               ? msy_fail(&client->reply.error, MESHSYNC_E_REFUSED, "%s", cause.message)
               : status;
}

/* Collects the keys of a page that have an old version or a delete marker, and sets the token. */
static meshsync_status versions_suspects(struct s3_client *client, struct text *keys)
{
    struct s3_response *response = &client->response;
    struct s3_entry entry;
    for (size_t at = 0; at < response->entries.len;) {
        if (!s3_response_entry(response, &at, &entry)) {
            return s3_unusable(client, "sent a malformed listing");
        }
        bool is_new = !entry.is_current;
        for (size_t i = 0; is_new && i < keys->len; i += strlen(keys->data + i) + 1) {
            is_new = strcmp(keys->data + i, entry.key) != 0;
        }
        text_add(keys, entry.key, is_new ? strlen(entry.key) + 1 : 0);
    }
    char *token = client->reply.token;
    return s3_field_is(response, S3_IS_TRUNCATED, "false") ||
                   (s3_response_key(response, s3_field(response, S3_NEXT_KEY), entry.key) &&
                    snprintf(token, BUCKET_TOKEN_BYTES, "%s\n%s",
                             s3_field(response, S3_NEXT_VERSION), entry.key) < BUCKET_TOKEN_BYTES &&
                    strcmp(token, client->request.token) != 0)
               ? MESHSYNC_OK
               : s3_unusable(client, "sent a listing that neither ends nor continues");
}

/* Services order the versions of a key differently, and its current one may be on another page.
 * The caller deletes the keys that this reports, so an ordinary listing must confirm each. */
static meshsync_status versions_report(struct s3_client *client, const char *key)
{
    struct s3_response *response = &client->response;
    const meshsync_status status = s3_list_page(client, key, NULL);
    for (size_t at = 0; status == MESHSYNC_OK && at < response->entries.len;) {
        struct s3_entry entry;
        if (!s3_response_entry(response, &at, &entry)) {
            return s3_unusable(client, "sent a malformed listing");
        }
        if (strcmp(entry.key, key) == 0) {
            return MESHSYNC_OK;
        }
    }
    return status == MESHSYNC_OK ? s3_reply_entry(client, key, 0) : status;
}

meshsync_status s3_list_deleted(struct s3_client *client)
{
    const struct bucket_request *request = &client->request;
    char probe[BUCKET_KEY_BYTES + sizeof PROBE_NAME];
    char version[BUCKET_TOKEN_BYTES];
    const size_t len = strcspn(request->token, "\n");
    const char *after = request->token[len] != '\0' ? request->token + len + 1 : NULL;
    (void)snprintf(probe, sizeof probe, "%s" PROBE_NAME, request->key);
    (void)snprintf(version, sizeof version, "%.*s", (int)len, request->token);
    meshsync_status status = versions_page(client, request->key, after, len > 0 ? version : NULL);
    if (status != MESHSYNC_OK) {
        return after != NULL                              ? status
               : client->response.status == 403           ? versions_rule_out(client, probe)
               : versions_are_unsupported(client, status) ? MESHSYNC_OK
                                                          : status;
    }
    struct text keys = {.len = 0};
    status = versions_suspects(client, &keys);
    for (size_t at = 0; status == MESHSYNC_OK && at < keys.len; at += strlen(keys.data + at) + 1) {
        status = strcmp(keys.data + at, probe) == 0 ? versions_remove_key(client, probe)
                                                    : versions_report(client, keys.data + at);
    }
    text_fini(&keys);
    return status;
}
