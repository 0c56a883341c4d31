/* SPDX-License-Identifier: Apache-2.0 */
/* What the S3 and Hub protocols share: finding spaces, versions and files, and reporting errors. */
#include "http/gateway.h"

#include <meshsync/storage.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/internal_collections.h"
#include "http/server.h"
#include "http/sigv4.h"
#include "remedies.h"
#include "workcopy/erased_tag.h"

enum { GATEWAY_VISIT_MS = 5000 /* Clients of the Hub wait for 10 seconds. */ };

/* The visits to storages that requests cause, one at a time. */
static struct {
    pthread_mutex_t lock;
    _Atomic uint64_t started;
    const meshsync_space *succeeded; /* The space of the last one, unless that has failed. */
} gateway_visits = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* The tags that commits have named lately, by the first byte of their digests. Without this,
 * each download by commit would read all tags. */
static struct {
    pthread_mutex_t lock;
    char tags[UINT8_MAX + 1][MESHSYNC_NAME_BYTES_MAX + 1];
} gateway_hints = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* The latest results of gateway_verify(), since each one takes a read of a whole version. */
static struct {
    pthread_mutex_t lock;
    struct gateway_verdict {
        uint8_t id[crypto_generichash_BYTES];
        bool is_intact;
    } at[UINT8_MAX + 1];
} gateway_verdicts = {.lock = PTHREAD_MUTEX_INITIALIZER};

bool gateway_select(struct request *request)
{
    const struct gateway_protocol *protocol =
        sigv4_is_claimed(request->headers[HEADER_AUTHORIZATION], request->sent) ? &gateway_s3
        : strncmp(request->sent, "/hf/", strlen("/hf/")) == 0                   ? &gateway_hub
                                                                                : NULL;
    if (protocol == NULL) {
        return true;
    }
    request->gateway = calloc(1, sizeof *request->gateway);
    if (request->gateway == NULL) {
        return request_check(request, no_memory(&request->ctx));
    }
    request->gateway->protocol = protocol;
    request->gateway->reading.ctx = &request->ctx;
    return true;
}

void gateway_free(struct gateway *gateway)
{
    if (gateway != NULL) {
        reading_close(&gateway->reading);
        listed_fini(&gateway->listing.page);
        free(gateway);
    }
}

bool gateway_parse(struct request *request, size_t offset)
{
    const struct http_target *target = &request->target;
    const char *problem = strstr(request->sent, "%00") != NULL
                              ? "the URL contains %00, which no path can contain"
                              : http_target_parse(request->text + offset, &request->target);
    for (size_t i = 0; problem == NULL && i < target->parameters_count; i++) {
        const struct http_parameter *each = &target->parameters[i];
        if (http_parameter(target, each->name.data) != each->value.data) {
            problem = "a parameter is repeated; give it once";
        }
    }
    return problem == NULL || request_refuse(request, 400, "%s", problem);
}

struct request *gateway_code(struct request *request, const char *code)
{
    request->gateway->code = code;
    return request;
}

bool gateway_check(struct request *request, meshsync_status status)
{
    const meshsync_error *error = &request->gateway->reading.error;
    return status == MESHSYNC_OK ||
           request_check(request,
                         cli_error(&request->ctx, status, error->status == status ? error : NULL));
}

/* Clients remember a 404, and take a 403 for one. Only an explicit refusal may give those. */
static unsigned gateway_status(const struct request *request)
{
    const unsigned status = respond_status(request);
    if (request->refusal != 0) {
        return status;
    }
    return status == 412 ? 409 : status == 403 || status == 404 || status > 503 ? 503 : status;
}

bool gateway_respond_error(struct request *request)
{
    const unsigned status = gateway_status(request);
    json_t *line = json_loads(request->err.data, JSON_DISABLE_EOF_CHECK, NULL);
    const char *message =
        json_string_value(json_object_get(json_object_get(line, "error"), "message"));
    reading_close(&request->gateway->reading);
    io_discard(&request->ctx.io);
    request->ctx.io.broken = false;
    request->out.len = 0;
    const bool good = request->gateway->protocol->respond_error(
        request, status, message != NULL ? message : meshsync_strerror(request->ctx.status));
    json_decref(line);
    return good;
}

bool gateway_send(struct request *request, const char *const *headers)
{
    reading_close(&request->gateway->reading);
    listed_fini(&request->gateway->listing.page);
    io_flush(&request->ctx.io);
    return request->code != CLI_EXIT_DONE ? respond_result(request)
                                          : respond_output(request, 200, headers);
}

struct tm gateway_calendar(uint64_t hlc)
{
    const time_t seconds = (time_t)((hlc >> 16) / 1000);
    struct tm parts = {.tm_mday = 1};
    (void)gmtime_r(&seconds, &parts);
    return parts;
}

/* ---- Spaces, versions and files ---- */

const char *gateway_only_space(const struct request *request)
{
    return request->token.space[0] != '\0' ? request->token.space : NULL;
}

static meshsync_status gateway_find_set(struct request *request, const char *name, const char *next)
{
    struct msy_data_set *set = &request->gateway->set;
    meshsync_error *error = &request->gateway->reading.error;
    meshsync_space *space = NULL;
    if (next != NULL && msy_data_set_find_space(request->ctx.node, name, &space) == MESHSYNC_OK &&
        msy_data_set_open(space, set, error) == MESHSYNC_OK &&
        (!set->is_project || msy_data_set_select(set, next, error) == MESHSYNC_OK)) {
        return MESHSYNC_OK;
    }
    return msy_data_set_find(request->ctx.node, name, gateway_only_space(request), set, error);
}

static bool gateway_admit_set(struct request *request, const char *name)
{
    struct gateway *gateway = request->gateway;
    meshsync_space *space = gateway->reading.space = gateway->set.space;
    const char *found = space != NULL ? meshsync_space_name(space) : NULL;
    (void)snprintf(gateway->space_name, sizeof gateway->space_name, "%s",
                   found != NULL ? found : name);
    gateway->space = gateway->space_name;
    if (!http_may_use_space(&request->ctx, gateway->space)) {
        return request_refuse(request, 403, "this token is limited to the space '%s'",
                              request->token.space);
    }
    request->ctx.space = space;
    return true;
}

bool gateway_open_space(struct request *request, const char *name, const char *next)
{
    struct gateway *gateway = request->gateway;
    const struct msy_data_set *set = &gateway->set;
    meshsync_status status = gateway_find_set(request, name, next);
    if (status == MESHSYNC_E_CONFLICT) { /* Only the token's spaces were searched. */
        return gateway_check(request, status);
    }
    if (!gateway_admit_set(request, name)) {
        return false;
    }
    if (status == MESHSYNC_E_NOT_FOUND && set->space != NULL) { /* The path may be new. */
        if (!gateway_is_current(request)) {
            return false;
        }
        gateway_refresh(request);
        status = gateway_find_set(request, name, next);
        if (!gateway_admit_set(request, name)) {
            return false;
        }
    }
    if (status == MESHSYNC_E_NOT_FOUND) {
        return request_refuse(
            gateway_code(request, gateway->protocol->no_space), 404,
            set->space != NULL
                ? "'%.64s' names a project, but none of its paths; use the name of a path"
                : "there is no space '%.64s' on this node; 'meshnode space list' shows the spaces",
            name);
    }
    gateway->pushed = set->is_pushed ? msy_wc_files_of(set->collection) : NULL;
    return gateway_check(request, status);
}

bool gateway_is_current(struct request *request)
{
    struct reading *reading = &request->gateway->reading;
    meshsync_catch_up state = {.size = sizeof state};
    meshsync_refusal refusal = {.size = sizeof refusal};
    if (!gateway_check(request,
                       meshsync_space_refusal(reading->space, &refusal, &reading->error))) {
        return false;
    }
    if (refusal.reason == MESHSYNC_REFUSAL_REMOVED || refusal.reason == MESHSYNC_REFUSAL_LEFT) {
        return request_refuse(request, 409,
                              "this node gets no new versions, since %s; name a tag that it has, "
                              "or use another node",
                              refusal.message);
    }
    return gateway_check(request,
                         meshsync_space_catch_up_get(reading->space, &state, &reading->error)) &&
           (state.caught_up != 0 || request_refuse(request, 503, "%s", RESTATED(state.message)));
}

bool gateway_is_complete(struct request *request)
{
    return request->gateway->commit[0] != '\0' || gateway_is_current(request);
}

/* Reads the space's storage, if it has one. Requests that wait for a visit share the next. */
static meshsync_status gateway_visit(struct request *request)
{
    struct reading *reading = &request->gateway->reading;
    meshsync_storage_info info = {.size = sizeof info};
    const meshsync_content_options options = {.size = sizeof options,
                                              .timeout_ms = GATEWAY_VISIT_MS,
                                              .flags = MESHSYNC_STORAGE_RECEIVE |
                                                       MESHSYNC_STORAGE_NO_FILES};
    meshsync_status status = meshsync_storage_get(reading->space, &info, &reading->error);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    struct timespec until;
    (void)clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += GATEWAY_VISIT_MS / 1000;
    const uint64_t seen = gateway_visits.started;
    if (pthread_mutex_timedlock(&gateway_visits.lock, &until) != 0) {
        return msy_fail(&reading->error, MESHSYNC_E_TIMEOUT, "an earlier visit has not ended");
    }
    if (gateway_visits.started == seen || gateway_visits.succeeded != reading->space) {
        gateway_visits.started++;
        status = meshsync_storage_sync(reading->space, &options, &reading->error);
        gateway_visits.succeeded = status == MESHSYNC_OK ? reading->space : NULL;
    }
    (void)pthread_mutex_unlock(&gateway_visits.lock);
    return status;
}

void gateway_refresh(struct request *request)
{
    meshsync_storage_info info = {.size = sizeof info};
    if (meshsync_storage_get(request->gateway->reading.space, &info, NULL) == MESHSYNC_OK &&
        info.status == MESHSYNC_OK) {
        (void)gateway_visit(request); /* The node also serves while its storage is away. */
    }
}

bool gateway_look_for(struct request *request, const char *name)
{
    return gateway_visit(request) == MESHSYNC_OK ||
           (gateway_is_current(request) &&
            request_refuse(request, 503,
                           "this node lacks the version '%.64s', and cannot read the storage: %s",
                           name, request->gateway->reading.error.message));
}

static meshsync_status gateway_find_commit(struct gateway *gateway, const char *commit)
{
    struct reading *reading = &gateway->reading;
    struct msy_revision *revision = &gateway->revision;
    meshsync_tag tag = {.size = sizeof tag};
    uint8_t digest[GATEWAY_COMMIT_DIGITS / 2];
    char name[sizeof tag.name];
    (void)sodium_hex2bin(digest, sizeof digest, commit, GATEWAY_COMMIT_DIGITS, NULL, NULL, NULL);
    (void)pthread_mutex_lock(&gateway_hints.lock);
    memcpy(name, gateway_hints.tags[digest[0]], sizeof name);
    (void)pthread_mutex_unlock(&gateway_hints.lock);
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        status = msy_revision_find_tag(&gateway->set, name, revision, &reading->error);
        if (status == MESHSYNC_OK ? memcmp(revision->digest, digest, sizeof digest) == 0
                                  : status != MESHSYNC_E_NOT_FOUND && tag.name[0] != '\0') {
            break;
        }
        do {
            status = msy_revision_next(&gateway->set, &tag, &reading->error);
            memcpy(name, tag.name, sizeof name);
        } while (status == MESHSYNC_OK &&
                 (tag.clash != 0 || memcmp(tag.digest, digest, sizeof digest) != 0));
    }
    return status == MESHSYNC_E_END ? MESHSYNC_E_NOT_FOUND : status;
}

static meshsync_status gateway_find_version(struct gateway *gateway, const char *name)
{
    /* A tag may be named after a commit of Git. */
    const bool is_commit = gateway_is_commit(name);
    const meshsync_status status = (is_commit ? msy_revision_find_tag : msy_revision_find)(
        &gateway->set, name, &gateway->revision, &gateway->reading.error);
    return status == MESHSYNC_E_NOT_FOUND && is_commit ? gateway_find_commit(gateway, name)
                                                       : status;
}

const char *gateway_shown(const struct gateway *gateway)
{
    return gateway->set.is_project ? gateway->set.collection : gateway->space;
}

static bool gateway_lacks_version(struct request *request, const char *name)
{
    const struct gateway *gateway = request->gateway;
    const char *remedy = gateway->pushed != NULL ? "'meshnode log' lists the versions"
                         : strcmp(name, "main") == 0
                             ? "name a tag, or run 'meshnode tag SPACE main --as TAG'"
                             : "'meshnode tag SPACE' lists the tags; in S3, write a slash as @2F";
    return gateway_is_complete(request) &&
           request_refuse(gateway_code(request, gateway->protocol->no_version), 404,
                          "'%s' has no version '%.64s' on this node; %s", gateway_shown(gateway),
                          name, remedy);
}

bool gateway_open_version(struct request *request, const char *name)
{
    struct gateway *gateway = request->gateway;
    struct reading *reading = &gateway->reading;
    struct msy_revision *revision = &gateway->revision;
    reading_close(reading);
    gateway->commit[0] = '\0';
    if (name == NULL) {
        *revision = (struct msy_revision){.hlc = 0};
        return gateway_is_current(request) &&
               gateway_check(request, meshsync_snapshot_open(reading->space, &reading->snapshot,
                                                             &reading->error));
    }
    meshsync_status status = gateway_find_version(gateway, name);
    if (status == MESHSYNC_E_NOT_FOUND) {
        if (!gateway_look_for(request, name)) {
            return false;
        }
        status = gateway_find_version(gateway, name);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? gateway_lacks_version(request, name)
                                              : gateway_check(request, status);
    }
    if (revision->moves && !gateway_is_current(request)) {
        return false;
    }
    (void)pthread_mutex_lock(&gateway_hints.lock);
    memcpy(gateway_hints.tags[revision->digest[0]], revision->tag, sizeof revision->tag);
    (void)pthread_mutex_unlock(&gateway_hints.lock);
    (void)sodium_bin2hex(gateway->commit, sizeof gateway->commit, revision->digest,
                         GATEWAY_COMMIT_DIGITS / 2);
    return gateway_check(request, meshsync_snapshot_open_at(reading->space, revision->stored,
                                                            &reading->snapshot, &reading->error));
}

meshsync_status gateway_probe(struct gateway *gateway, const char *collection)
{
    if (gateway->pushed != NULL) {
        return strcmp(collection, gateway->pushed) == 0 ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
    }
    return msy_collection_is_reserved(collection) ? MESHSYNC_E_NOT_FOUND
                                                  : listing_probe(&gateway->reading, collection);
}

meshsync_status gateway_verify(struct gateway *gateway, const char *collection)
{
    struct reading *reading = &gateway->reading;
    struct gateway_verdict verdict = {.is_intact = false};
    char text[4 * (MESHSYNC_NAME_BYTES_MAX + 1)];
    uint32_t absent = 0;
    if (gateway->commit[0] == '\0' || msy_collection_is_reserved(collection)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_erased_tag_count(reading->space, reading->snapshot, collection,
                                                  &absent, &reading->error);
    if (status != MESHSYNC_OK || absent == 0) {
        return status;
    }
    /* The loss of another file raises the count, and so needs a new verdict. */
    (void)snprintf(text, sizeof text, "%s %u %.64s\n%.64s\n%.64s", gateway->commit, absent,
                   gateway->space, collection,
                   gateway->set.is_project ? gateway->revision.stored : "");
    (void)crypto_generichash(verdict.id, sizeof verdict.id, (const uint8_t *)text, strlen(text),
                             NULL, 0);
    struct gateway_verdict *slot = &gateway_verdicts.at[verdict.id[0]];
    (void)pthread_mutex_lock(&gateway_verdicts.lock);
    const bool is_known = memcmp(slot->id, verdict.id, sizeof verdict.id) == 0;
    verdict.is_intact = slot->is_intact;
    (void)pthread_mutex_unlock(&gateway_verdicts.lock);
    if (!is_known) {
        status = msy_revision_verify(&gateway->set, &gateway->revision, &verdict.is_intact,
                                     &reading->error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        (void)pthread_mutex_lock(&gateway_verdicts.lock);
        *slot = verdict;
        (void)pthread_mutex_unlock(&gateway_verdicts.lock);
    }
    return verdict.is_intact
               ? MESHSYNC_OK
               : msy_fail(&reading->error, MESHSYNC_E_FORGOTTEN,
                          "version %s is incomplete, because data in '%s' was erased; "
                          "%s a new version, or read the other files by name",
                          gateway->revision.tag, collection,
                          gateway->pushed != NULL ? "push" : "tag");
}

bool gateway_open_collection(struct request *request, const char *name)
{
    struct gateway *gateway = request->gateway;
    if (!gateway_check(request, gateway_verify(gateway, name))) {
        return false;
    }
    const meshsync_status status = gateway_probe(gateway, name);
    return status != MESHSYNC_E_NOT_FOUND
               ? gateway_check(request, status)
               : request_refuse(gateway_code(request, gateway->protocol->no_collection), 404,
                                "this version of '%s' has no files in a collection '%.64s'",
                                gateway->space, name);
}

bool gateway_refuse_link(struct request *request, const char *path)
{
    return request_refuse(request, 409,
                          "the symbolic link '%.200s' leads to no file of this collection; repair "
                          "it, or exclude it from the copy",
                          path);
}

bool gateway_offer(struct request *request, const meshsync_value *value)
{
    char id[LISTING_ID_BYTES + sizeof S3_ETAG_SUFFIX];
    listing_file_id(value, id);
    (void)stpcpy(id + strlen(id), request->gateway->protocol->etag_suffix);
    const bool good = request_set_etag(request, id) && download_new(request, value);
    reading_close(&request->gateway->reading);
    return good || gateway_check(request, MESHSYNC_E_NO_MEMORY);
}

bool gateway_open_file(struct request *request, const char *collection, const char *path)
{
    struct gateway *gateway = request->gateway;
    struct links_target target = {.is_link = false};
    const meshsync_status status = msy_collection_is_reserved(collection)
                                       ? MESHSYNC_E_NOT_FOUND
                                       : links_follow(&gateway->reading, collection, path, &target);
    if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_INVALID ||
        (status == MESHSYNC_OK && (target.is_directory || !listing_is_file(&target.entry)))) {
        /* No erased file had a directory's name. A client asks for that before it lists. */
        const bool is_directory = path[0] == '\0' || (status == MESHSYNC_OK && target.is_directory);
        if (!gateway_is_complete(request) ||
            (!is_directory && !gateway_open_collection(request, collection))) {
            return false;
        }
        return target.is_link && !target.is_directory
                   ? gateway_refuse_link(request, path)
                   : request_refuse(gateway_code(request, gateway->protocol->no_file), 404,
                                    "this version has no file '%.200s'", path);
    }
    if (status != MESHSYNC_OK) {
        return gateway_check(request, status);
    }
    gateway->hlc = gateway->revision.hlc != 0 ? gateway->revision.hlc : target.hlc;
    return gateway_offer(request, &target.entry.value);
}

/* ---- Pages ---- */

bool gateway_resume(struct request *request, const char *text)
{
    struct gateway *gateway = request->gateway;
    if (text == NULL || text[0] == '\0') {
        return true;
    }
    gateway->listing.after = gateway->cursor.key;
    return gateway_cursor_parse(text, &gateway->cursor) ||
           request_refuse(request, 400, "the continuation token is invalid; list from the start");
}

bool gateway_suspend(struct request *request)
{
    const struct gateway *gateway = request->gateway;
    const struct listed_array *page = &gateway->listing.page;
    struct gateway_cursor cursor = gateway->cursor;
    if (!gateway->listing.has_more || page->count == 0) {
        return true;
    }
    (void)stpcpy(cursor.key, page->at[page->count - 1]->name);
    request->page.next = gateway_cursor_format(&cursor);
    return request->page.next != NULL || gateway_check(request, MESHSYNC_E_NO_MEMORY);
}
