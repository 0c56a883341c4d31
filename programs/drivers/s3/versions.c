/* SPDX-License-Identifier: Apache-2.0 */
/* Removes an object with all its versions, and finds the versions of deleted objects. */
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "drivers/s3/client.h"

enum {
    PURGE_PAGES_MAX = 100, /* Of 1,000 versions each. A repeat continues the work. */
    PURGE_IDLE_MAX = 3     /* Passes that remove nothing. */
};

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

/* A bucket without versioning needs neither that listing nor the permission for it. Cloudflare R2
 * does not implement it. */
static bool versions_may_be_absent(const struct s3_client *client)
{
    const long http = client->response.status;
    return !client->has_versioning && (http == 400 || http == 403 || http == 405 || http == 501);
}

struct versions {
    const char *key;
    struct text ids;     /* Each with its terminator. */
    struct text markers; /* These go last, so that a failure brings no deleted object back. */
    struct text before;  /* The ids of the previous pass. */
    bool versioned;      /* One is not "null", the id in a bucket without versioning. */
};

/* Reads the first page. The key sorts before all others that start with it. */
static meshsync_status versions_find(struct s3_client *client, struct versions *versions)
{
    struct s3_response *response = &client->response;
    const char *key = versions->key;
    const meshsync_status status = versions_page(client, key, NULL, NULL);
    versions->ids.len = versions->markers.len = 0;
    versions->versioned = false;
    for (size_t at = 0; status == MESHSYNC_OK && at < response->entries.len;) {
        struct s3_entry entry;
        if (!s3_response_entry(response, &at, &entry)) {
            return s3_unusable(client, "sent a malformed listing");
        }
        if (strcmp(entry.key, key) == 0) {
            const char *id = entry.version[0] != '\0' ? entry.version : "null";
            text_add(entry.size > 0 ? &versions->ids : &versions->markers, id, strlen(id) + 1);
            versions->versioned = versions->versioned || strcmp(id, "null") != 0;
        }
    }
    text_add(&versions->ids, versions->markers.data, versions->markers.len);
    return status;
}

static meshsync_status versions_delete(struct s3_client *client, const char *key,
                                       struct s3_pair version)
{
    const struct s3_call call = {
        .method = "DELETE",
        .permission = version.value != NULL
                          ? "s3:DeleteObjectVersion, and the object must not be locked"
                          : "s3:DeleteObject",
        .key = key,
        .query = {version}};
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

/* Only an empty listing ends this, because a server may confirm a deletion and ignore its version.
 * Google Cloud Storage documents another name for that parameter. */
static meshsync_status versions_purge(struct s3_client *client, struct versions *versions)
{
    meshsync_status status = MESHSYNC_OK;
    int idle = 0;
    for (int page = 0; status == MESHSYNC_OK && versions->ids.len > 0; page++) {
        if (page == PURGE_PAGES_MAX || idle == PURGE_IDLE_MAX) {
            return msy_fail(&client->reply.error, MESHSYNC_E_BUSY,
                            "the server still lists versions of the object; remove it again");
        }
        const char *name = client->needs_interop && page % 2 == 0 ? "generation" : "versionId";
        for (size_t at = 0; status == MESHSYNC_OK && at < versions->ids.len;
             at += strlen(versions->ids.data + at) + 1) {
            status = versions_delete(client, versions->key,
                                     (struct s3_pair){name, versions->ids.data + at});
        }
        versions->before.len = 0;
        text_add(&versions->before, versions->ids.data, versions->ids.len);
        status = status == MESHSYNC_OK ? versions_find(client, versions) : status;
        idle += versions->ids.len >= versions->before.len &&
                memmem(versions->ids.data, versions->ids.len, versions->before.data,
                       strlen(versions->before.data) + 1) != NULL;
    }
    return status;
}

/* Versions are listed first, because a delete marker would hide an object whose bytes remain. */
static meshsync_status versions_remove(struct s3_client *client, struct versions *versions)
{
    meshsync_status status = versions_find(client, versions);
    if (status == MESHSYNC_OK && versions->versioned) {
        return versions_purge(client, versions);
    }
    if (status != MESHSYNC_OK && !versions_may_be_absent(client)) {
        return status;
    }
    status = versions_delete(client, versions->key, (struct s3_pair){NULL, NULL});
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
    text_fini(&versions.markers);
    text_fini(&versions.before);
    return status;
}

meshsync_status s3_remove(struct s3_client *client)
{
    return versions_remove_key(client, client->request.key);
}

/* After a rejected listing, succeeds only if the bucket keeps no versions. The deletion of an
 * empty object shows that without any further permission. */
static meshsync_status versions_rule_out(struct s3_client *client, const char *probe)
{
    const meshsync_error cause = client->reply.error;
    const struct s3_call put = {
        .method = "PUT", .permission = "s3:PutObject", .key = probe, .body = span_of("")};
    meshsync_status status = s3_perform(client, &put);
    if (status == MESHSYNC_OK) {
        status = versions_delete(client, probe, (struct s3_pair){NULL, NULL});
    }
    return client->has_versioning
               ? msy_fail(&client->reply.error, cause.status, "%s", cause.message)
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
    return status == MESHSYNC_OK ? s3_reply_entry(client, key, 0, false) : status;
}

meshsync_status s3_list_deleted(struct s3_client *client)
{
    const struct bucket_request *request = &client->request;
    char probe[BUCKET_KEY_BYTES + sizeof S3_PROBE_NAME];
    char version[BUCKET_TOKEN_BYTES];
    const size_t len = strcspn(request->token, "\n");
    const char *after = request->token[len] != '\0' ? request->token + len + 1 : NULL;
    (void)snprintf(probe, sizeof probe, "%s" S3_PROBE_NAME, request->key);
    (void)snprintf(version, sizeof version, "%.*s", (int)len, request->token);
    meshsync_status status = versions_page(client, request->key, after, len > 0 ? version : NULL);
    if (status != MESHSYNC_OK) {
        return after == NULL && versions_may_be_absent(client) ? versions_rule_out(client, probe)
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
