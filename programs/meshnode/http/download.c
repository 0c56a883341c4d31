/* SPDX-License-Identifier: Apache-2.0 */
/* Sends a file or one range of it. Bytes are verified as they are read, and missing ones are
 * fetched from peers. */
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "commands/read_snapshot.h"
#include "commit.h"
#include "daemon/daemon.h"
#include "files/api_read.h"
#include "files/links.h"
#include "files/listing.h"
#include "http/request.h"

enum {
    /* Enough chunks to fill the lanes of the hash, and still within the processor's cache. */
    DOWNLOAD_PART_BYTES = 768 << 10,
    DOWNLOAD_RETRY_MS = 2000,      /* The wait for a source, if the file has just timed out. */
    DOWNLOAD_MEMORY_MS = 300000,   /* How long that counts. */
    DOWNLOAD_NAME_BYTES_MAX = 255, /* The limit of file systems. */
    DOWNLOAD_DISPOSITION_BYTES = 3 * DOWNLOAD_NAME_BYTES_MAX + 32
};

struct download {
    struct owned_value file;
    meshsync_content *content; /* NULL for a plain value. */
    uint64_t first, count;
    uint64_t give_up_ms; /* When a retry stops waiting for a source, or 0. */
    bool has_given_up;
    char range[80];
};

/* Until when each file counts as having timed out, by the start of its id. Clients retry a 503 many
 * times, and a mount would block for minutes if each retry waited in full. */
static struct {
    pthread_mutex_t lock;
    struct download_timeout {
        uint8_t id[MESHSYNC_CONTENT_ID_BYTES];
        uint64_t until_ms;
    } at[UINT8_MAX + 1];
} download_timeouts = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* Records the status of a read, and returns true if the file has timed out lately. Requests under
 * /v1 choose their own wait. */
static bool download_timed_out(const struct request *request, meshsync_status status)
{
    meshsync_content_description about = {.size = sizeof about};
    const uint64_t now_ms = monotonic_ms();
    if (request->gateway == NULL ||
        meshsync_content_describe(&request->download->file.value, &about, NULL) != MESHSYNC_OK) {
        return false;
    }
    struct download_timeout *slot = &download_timeouts.at[about.id[0]];
    (void)pthread_mutex_lock(&download_timeouts.lock);
    if (status == MESHSYNC_E_TIMEOUT) {
        memcpy(slot->id, about.id, sizeof slot->id);
        slot->until_ms = now_ms + DOWNLOAD_MEMORY_MS;
    }
    const bool has = memcmp(slot->id, about.id, sizeof slot->id) == 0 && now_ms < slot->until_ms;
    (void)pthread_mutex_unlock(&download_timeouts.lock);
    return has;
}

void download_free(struct download *download)
{
    if (download != NULL) {
        meshsync_content_close(download->content);
        owned_value_fini(&download->file);
        free(download);
    }
}

bool download_new(struct request *request, const meshsync_value *value)
{
    request->download = calloc(1, sizeof *request->download);
    return request->download != NULL && owned_value_copy(&request->download->file, value);
}

const char *download_content_range(const struct download *download)
{
    return download->range[0] != '\0' ? download->range : NULL;
}

const meshsync_value *download_value(const struct download *download)
{
    return &download->file.value;
}

static bool download_has_id(const meshsync_value *value, const char *wanted)
{
    char id[LISTING_ID_BYTES];
    if (value->type != MESHSYNC_VALUE_CONTENT ||
        !listing_is_file(&(meshsync_entry){.value = *value, .kind = ENTRY_VALUE})) {
        return false;
    }
    listing_file_id(value, id);
    return strcmp(id, wanted) == 0;
}

/* This and the next two functions return E_END if they find no file with the requested id. */
static meshsync_status download_take(struct request *request, const meshsync_value *value)
{
    return !download_has_id(value, request->content_id) ? MESHSYNC_E_END
           : request_set_etag(request, request->content_id) && download_new(request, value)
               ? MESHSYNC_OK
               : MESHSYNC_E_NO_MEMORY;
}

static meshsync_status download_take_sibling(struct request *request, struct reading *reading,
                                             const meshsync_path *path)
{
    meshsync_entry entry;
    meshsync_sibling sibling;
    meshsync_status status =
        meshsync_get(reading->snapshot, request->argv[1], path, &entry, &reading->error);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < entry.siblings_count; i++) {
        status = meshsync_sibling_at(reading->snapshot, i, &sibling, &reading->error);
        if (status == MESHSYNC_OK && download_has_id(&sibling.value, request->content_id)) {
            return download_take(request, &sibling.value);
        }
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
}

static meshsync_status download_take_earlier(struct request *request, struct reading *reading,
                                             const meshsync_path *path)
{
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    meshsync_status taken = MESHSYNC_E_END;
    meshsync_status status =
        meshsync_history_open(reading->space, request->argv[1], path, &history, &reading->error);
    while (status == MESHSYNC_OK && taken == MESHSYNC_E_END && io_alive(&request->ctx.io)) {
        status = meshsync_history_next(history, &change, &reading->error);
        for (size_t i = 0; status == MESHSYNC_OK && taken == MESHSYNC_E_END && i < change.ops_count;
             i++) {
            taken = download_take(request, &change.ops[i].value);
        }
    }
    meshsync_history_close(history);
    return status == MESHSYNC_OK ? taken : status;
}

/* A current value may have no history, and a replaced one has nothing else. */
static int download_get_by_id(struct request *request, struct reading *reading,
                              const meshsync_path *path)
{
    meshsync_status status = download_take_sibling(request, reading, path);
    status = status == MESHSYNC_E_END ? download_take_earlier(request, reading, path) : status;
    if (status == MESHSYNC_E_END) {
        return cli_fail(&request->ctx, MESHSYNC_E_NOT_FOUND,
                        "'%s' has no file with this id, now or in the history that this node keeps",
                        request->argv[2]);
    }
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : reading_fail(reading, status);
}

static int download_get(struct request *request, struct reading *reading, struct field_path *fields)
{
    struct cli_context *ctx = &request->ctx;
    const char *field = request->field;
    const char *problem =
        field != NULL ? field_path_add_dotted(fields, field, strlen(field)) : NULL;
    if (problem != NULL) {
        return cli_usage(ctx, "field '%s' %s", field, problem);
    }
    const meshsync_path path = field_path_get(fields);
    if (request->content_id != NULL) {
        return download_get_by_id(request, reading, &path);
    }
    meshsync_entry entry;
    const meshsync_status status =
        field != NULL
            ? meshsync_get(reading->snapshot, request->argv[1], &path, &entry, &reading->error)
            : links_get(reading, request->argv[1], path.parts[0], &entry);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND
                   ? cli_fail(ctx, status, "'%s' is not in collection '%s'", request->argv[2],
                              request->argv[1])
                   : reading_fail(reading, status);
    }
    if (!listing_is_file(&entry)) {
        return cli_fail(ctx, MESHSYNC_E_TYPE,
                        "the value is not a file, bytes or text; read it under keys/");
    }
    char *context = base64_text(entry.context.data, entry.context.len);
    const bool good = (entry.context.len == 0 || request_set_etag(request, context)) &&
                      download_new(request, &entry.value);
    free(context);
    return good ? CLI_EXIT_DONE : no_memory(ctx);
}

static int download_find(struct request *request)
{
    struct reading reading;
    struct table_key key;
    int code = reading_open(&reading, &request->ctx, request->argv[0]);
    if (code == CLI_EXIT_DONE) {
        code = reading_key(&reading, request->argv[1], request->argv[2], KEY_WHOLE, &key);
    }
    if (code == CLI_EXIT_DONE) {
        struct field_path fields;
        field_path_init(&fields, key.bytes);
        code = download_get(request, &reading, &fields);
        field_path_fini(&fields);
    }
    reading_close(&reading);
    return code;
}

static int32_t download_progress(void *user, const meshsync_content_progress *progress)
{
    struct request *request = user;
    struct download *download = request->download;
    download->has_given_up = download->give_up_ms != 0 && monotonic_ms() >= download->give_up_ms &&
                             progress->stall != MESHSYNC_STALL_NONE && progress->sources == 0;
    return !download->has_given_up && io_alive(&request->ctx.io) ? 0 : 1;
}

/* Reads the first byte too, so that an unavailable file gets an error status. */
static int download_open(struct request *request)
{
    struct cli_context *ctx = &request->ctx;
    struct download *download = request->download;
    meshsync_content_options options = {
        .size = sizeof options, .progress = download_progress, .user = request};
    meshsync_error error = {.status = MESHSYNC_OK};
    uint8_t byte = 0;
    size_t got = 0;
    const int code = read_timeout(ctx, 30000, &options.stall_ms);
    if (code != CLI_EXIT_DONE || download->file.value.type != MESHSYNC_VALUE_CONTENT) {
        return code;
    }
    options.stall_ms += options.stall_ms == 0 ? 1 : 0; /* 0 would select the default. */
    meshsync_status status = meshsync_content_open(ctx->space, &download->file.value, &options,
                                                   &download->content, &error);
    if (download_timed_out(request, MESHSYNC_OK)) {
        download->give_up_ms = monotonic_ms() + DOWNLOAD_RETRY_MS;
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_content_read(download->content, download->first, &byte, 1, &got, &error);
    }
    download->give_up_ms = 0;
    if (status == MESHSYNC_E_CANCELLED && download->has_given_up) {
        return cli_fail(ctx, MESHSYNC_E_TIMEOUT,
                        "this node lacks the file, and still finds no source; bring a peer or "
                        "storage that has it online, and try again");
    }
    (void)download_timed_out(request, status);
    const char *reason = status == MESHSYNC_E_TIMEOUT ? strstr(error.message, ": ") : NULL;
    if (reason != NULL) { /* The rest of the message counts only that first byte. */
        return cli_fail(ctx, status,
                        "this node lacks the file, and timed out fetching it%s; bring a peer or "
                        "storage that has it online, and try again",
                        reason);
    }
    return status == MESHSYNC_OK ? code : cli_error(ctx, status, &error);
}

/* Returns the number of bytes, or 0 on failure. */
static size_t download_read(const struct request *request, uint64_t offset, char *data, size_t len)
{
    const struct download *download = request->download;
    if (download->file.value.type != MESHSYNC_VALUE_CONTENT) {
        memcpy(data, download->file.value.bytes.data + offset, len);
        return len;
    }
    size_t got = 0;
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_status status =
        msy_content_read_part(download->content, offset, data, len, &got, &error);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_CANCELLED) { /* The client gets no reason. */
        daemon_log(MESHSYNC_LOG_WARN, "http", "a download was cut off at byte %" PRIu64 ": %s",
                   offset, error.message);
        (void)download_timed_out(request, status);
    }
    return got;
}

bool download_peek(struct request *request, uint64_t offset, void *data, size_t *len)
{
    const struct download *download = request->download;
    if (download->content == NULL && !request_check(request, download_open(request))) {
        return false;
    }
    *len = io_alive(&request->ctx.io) ? download_read(request, offset, data, *len) : 0;
    http_connection_touch(request->connection);
    return *len > 0 || request_refuse(request, 503,
                                      "this node cannot read the whole file; see its log, bring a "
                                      "peer or storage that has the file online, and try again");
}

static ssize_t download_more(void *user, uint64_t position, char *data, size_t len)
{
    struct request *request = user;
    const struct download *download = request->download;
    const uint64_t left = download->count - position;
    if (!io_alive(&request->ctx.io) || !request_authenticate(request)) {
        return MHD_CONTENT_READER_END_WITH_ERROR;
    }
    const size_t got =
        download_read(request, download->first + position, data, len < left ? len : (size_t)left);
    http_connection_touch(request->connection);
    return got > 0 ? (ssize_t)got : MHD_CONTENT_READER_END_WITH_ERROR;
}

/* Names the attachment after the last part of the key, encoded as in RFC 8187. */
static const char *download_disposition(const char *key, char text[DOWNLOAD_DISPOSITION_BYTES])
{
    const char *slash = strrchr(key, '/');
    const uint8_t *name = (const uint8_t *)(slash != NULL ? slash + 1 : key);
    const size_t len = strlen((const char *)name);
    if (len == 0 || len > DOWNLOAD_NAME_BYTES_MAX || !utf8_valid(name, len)) {
        return "attachment";
    }
    char *end = stpcpy(text, "attachment; filename*=UTF-8''");
    for (size_t i = 0; i < len; i++) {
        const bool plain = name[i] < 0x80 && (isalnum(name[i]) || strchr("._-", name[i]) != NULL);
        end += snprintf(end, sizeof "%00", plain ? "%c" : "%%%02X", name[i]);
    }
    return text;
}

/* Selects the bytes to send. Returns 200, 206 or 416, and sets the Content-Range header. */
static unsigned download_range(struct request *request, char header[80])
{
    struct download *download = request->download;
    const char *range = request->headers[HEADER_RANGE];
    const char *tag = request->headers[HEADER_IF_RANGE];
    const uint64_t size = download->count;
    if (range == NULL ||
        (tag != NULL && (request->etag == NULL || strcmp(tag, request->etag) != 0))) {
        return 200;
    }
    const enum http_range kind = http_range_parse(range, size, &download->first, &download->count);
    if (kind == HTTP_RANGE_OUTSIDE) {
        (void)snprintf(header, 80, "bytes */%" PRIu64, size);
        (void)request_refuse(request, 416, "the range is outside the file of %" PRIu64 " bytes",
                             size);
        return 416;
    }
    (void)snprintf(header, 80, "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64, download->first,
                   download->first + download->count - 1, size);
    return kind == HTTP_RANGE_VALID ? 206 : 200;
}

/* Returns a header's usual value, or NULL if the caller has given its own. */
static const char *download_default(const char *const *headers, const char *name, const char *value)
{
    while (headers[0] != NULL && (headers[1] == NULL || strcmp(headers[0], name) != 0)) {
        headers += 2;
    }
    return headers[0] == NULL ? value : NULL;
}

bool download_send(struct request *request, const char *name, const char *const *headers)
{
    struct download *download = request->download;
    char disposition[DOWNLOAD_DISPOSITION_BYTES];
    download->count = value_length(&download->file.value);
    unsigned status = respond_condition(request);
    status = status == 200 ? download_range(request, download->range) : status;
    const bool sends = status != 304 && !request->head;
    if (status >= 400 || (sends && !request_check(request, download_open(request)))) {
        return respond_result(request);
    }
    const size_t part =
        download->count < DOWNLOAD_PART_BYTES ? (size_t)download->count + 1 : DOWNLOAD_PART_BYTES;
    struct MHD_Response *response =
        mhd.create_response_from_callback(download->count, part, download_more, request, NULL);
    if (response != NULL && !respond_add(response, headers)) {
        mhd.destroy_response(response);
        response = NULL;
    }
    const char *type = download_default(headers, "Content-Type", "application/octet-stream");
    const char *attachment =
        download_default(headers, "Content-Disposition", download_disposition(name, disposition));
    return respond(request, status, response,
                   (const char *[]){"Content-Type", type, "Content-Disposition", attachment,
                                    "Accept-Ranges", "bytes", "ETag", request->etag, NULL});
}

bool respond_file(struct request *request)
{
    if (!request_check(request, download_find(request))) {
        return respond_result(request);
    }
    /* A link cannot renew itself. */
    const bool links = request->secret != NULL && request_header(request, "Meshsync-Link") != NULL;
    char *link = links ? download_link_create(request) : NULL;
    const bool good =
        (!links || link != NULL) &&
        download_send(request, request->argv[2], (const char *[]){"Meshsync-Link", link, NULL});
    free(link);
    return good;
}
