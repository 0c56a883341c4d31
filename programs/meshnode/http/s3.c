/* SPDX-License-Identifier: Apache-2.0 */
/* Answers the requests of the S3 protocol that read. */
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "http/gateway.h"
#include "http/server.h"
#include "http/sigv4.h"

#define S3_XML "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"
#define S3_NAMESPACE " xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\""
#define S3_HTTP_DATE "%a, %d %b %Y %H:%M:%S GMT"

enum { S3_KEYS_MAX = 1000 /* In one page, as in S3. */ };

static const char *s3_header(void *request, const char *name)
{
    return request_header(request, name);
}

static bool s3_admit(struct request *request)
{
    const struct sigv4_request signed_request = {request->head ? "HEAD" : request->method,
                                                 request->sent, &request->target, s3_header,
                                                 request};
    struct sigv4 parsed;
    char secret[TOKEN_S3_SECRET_BYTES];
    if (!gateway_parse(request, 0)) {
        return false;
    }
    request->gateway->space = request->target.segments[0].data;
    const char *problem = sigv4_parse(&signed_request, &parsed);
    if (problem != NULL) {
        return request_refuse(gateway_code(request, "InvalidRequest"), 400, "%s", problem);
    }
    const meshsync_status status =
        token_find_s3(request->ctx.node, parsed.key_id, request->token_hash, secret);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return request_refuse(request, 401,
                              "the access key is unknown to this node, or was revoked; create one "
                              "with 'meshnode token create --s3'");
    }
    if (!gateway_check(request, status)) {
        return false;
    }
    if (!sigv4_matches(&signed_request, &parsed, secret)) {
        return request_refuse(gateway_code(request, "SignatureDoesNotMatch"), 403,
                              "the signature is wrong; check the secret key, and that no proxy "
                              "changes the host or the path");
    }
    if (!request_authenticate(request)) {
        return false;
    }
    const int64_t now_s = time(NULL);
    if (now_s > parsed.until_s && parsed.is_presigned) {
        return request_refuse(request, 403, "the link has expired; ask for a new one");
    }
    if (now_s < parsed.from_s || now_s > parsed.until_s) {
        return request_refuse(gateway_code(request, "RequestTimeTooSkewed"), 403,
                              "the clocks of the client and the node differ by over 15 minutes");
    }
    return strcmp(request->method, "GET") == 0 ||
           request_refuse(request, 403,
                          "S3 access is read-only; use 'meshnode push', the dashboard or /v1");
}

/* ---- XML ---- */

static void s3_put(void *io, const char *text, size_t len)
{
    io_out(io, text, len);
}

/* Omits an element without text. Returns false if XML cannot represent the text. */
static bool s3_element(struct io *io, const char *name, const char *text)
{
    if (text == NULL) {
        return true;
    }
    io_printf(io, "<%s>", name);
    const bool is_exact = http_escape_xml(text, s3_put, io);
    io_printf(io, "</%s>", name);
    return is_exact;
}

static void s3_key_element(struct request *request, const char *name, const char *key)
{
    struct io *io = &request->ctx.io;
    if (key != NULL && http_parameter(&request->target, "encoding-type") != NULL) {
        io_printf(io, "<%s>", name);
        http_escape_url(key, "/", s3_put, io);
        io_printf(io, "</%s>", name);
    } else if (!s3_element(io, name, key)) {
        (void)request_refuse(request, 400,
                             "XML cannot represent the name '%.200s'; list with encoding-type=url "
                             "(in rclone: --s3-list-url-encode true)",
                             key);
    }
}

static bool s3_respond_error(struct request *request, unsigned status, const char *message)
{
    struct io *io = &request->ctx.io;
    const char *code = "InternalError";
    switch (status) {
    case 400: code = "InvalidArgument"; break;
    case 401: code = "InvalidAccessKeyId"; break;
    case 403: code = "AccessDenied"; break;
    case 409:
    case 410: code = "InvalidObjectState"; break;
    case 412: code = "PreconditionFailed"; break;
    case 416: code = "InvalidRange"; break;
    case 501: code = "NotImplemented"; break;
    case 503: code = "ServiceUnavailable"; break;
    default: break;
    }
    io_text(io, S3_XML "<Error>");
    (void)s3_element(io, "Code", request->gateway->code != NULL ? request->gateway->code : code);
    (void)s3_element(io, "Message", message);
    if (status == 416) { /* AWS's transfer library recognizes an empty file by this. */
        io_printf(io, "<ActualObjectSize>%" PRIu64 "</ActualObjectSize>",
                  (uint64_t)value_length(download_value(request->download)));
    }
    io_text(io, "</Error>");
    return respond_output(request, status == 401 ? 403 : status,
                          (const char *[]){"Content-Type", "application/xml", NULL});
}

/* Refuses the parameters that are not among `known`, which has a blank around each name. */
static bool s3_takes(struct request *request, const char *known)
{
    for (size_t i = 0; i < request->target.parameters_count; i++) {
        const char *name = request->target.parameters[i].name.data;
        char word[80];
        (void)snprintf(word, sizeof word, " %.64s ", name);
        if (strstr(known, word) == NULL && strcmp(name, "x-id") != 0 &&
            strncasecmp(name, "x-amz-", strlen("x-amz-")) != 0) {
            return request_refuse(
                request, 501, "'%.64s' is not supported; omit it to list or read objects", name);
        }
    }
    return true;
}

/* ---- Listings ---- */

static void s3_print_bucket(struct request *request, const struct msy_data_set *set)
{
    char name[MSY_DATA_SET_NAME_BYTES];
    msy_data_set_name(set, gateway_only_space(request), name);
    io_text(&request->ctx.io, "<Bucket>");
    (void)s3_element(&request->ctx.io, "Name", name);
    io_text(&request->ctx.io, "<CreationDate>1970-01-01T00:00:00.000Z</CreationDate></Bucket>");
}

/* A space is a bucket, but a project has one for each path. */
static meshsync_status s3_print_space(struct request *request, meshsync_space *space)
{
    meshsync_error *error = &request->gateway->reading.error;
    struct msy_data_set set;
    meshsync_status status = MESHSYNC_OK;
    (void)msy_data_set_open(space, &set, error); /* A request for the bucket reports a failure. */
    if (!set.is_project) {
        s3_print_bucket(request, &set);
    }
    while ((status = msy_data_set_next(&set, error)) == MESHSYNC_OK) {
        s3_print_bucket(request, &set);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static void s3_print_buckets(struct request *request)
{
    struct io *io = &request->ctx.io;
    meshsync_space *space = NULL;
    meshsync_status status = MESHSYNC_OK;
    io_text(io, S3_XML "<ListAllMyBucketsResult" S3_NAMESPACE
                       "><Owner><ID>meshsync</ID></Owner><Buckets>");
    for (uint32_t i = 0; status == MESHSYNC_OK &&
                         (status = meshsync_space_at(request->ctx.node, i, &space)) == MESHSYNC_OK;
         i++) {
        const char *name = meshsync_space_name(space);
        if (name != NULL && http_may_use_space(&request->ctx, name)) {
            status = s3_print_space(request, space);
        }
    }
    io_text(io, "</Buckets></ListAllMyBucketsResult>");
    (void)gateway_check(request, status == MESHSYNC_E_END ? MESHSYNC_OK : status);
}

static const char *s3_text(const struct request *request, const char *name)
{
    const char *text = http_parameter(&request->target, name);
    return text != NULL ? text : "";
}

static bool s3_read_listing(struct request *request, bool is_v2)
{
    struct file_listing *listing = &request->gateway->listing;
    const char *count = http_parameter(&request->target, "max-keys");
    const char *encoding = http_parameter(&request->target, "encoding-type");
    uint64_t count_max = S3_KEYS_MAX;
    listing->prefix = request->gateway->path = s3_text(request, "prefix");
    listing->delimiter = s3_text(request, "delimiter");
    listing->after = s3_text(request, is_v2 ? "start-after" : "marker");
    if ((count != NULL && !parse_u64(count, UINT64_MAX, &count_max)) ||
        (encoding != NULL && strcmp(encoding, "url") != 0) ||
        !utf8_valid((const uint8_t *)listing->delimiter, strlen(listing->delimiter))) {
        return request_refuse(request, 400,
                              "max-keys takes a number, encoding-type 'url', and delimiter UTF-8");
    }
    if (strlen(listing->prefix) >= LISTING_NAME_BYTES ||
        strlen(listing->after) >= LISTING_NAME_BYTES) {
        return request_refuse(request, 400, "the prefix or the marker is longer than any key");
    }
    listing->count_max = count_max < S3_KEYS_MAX ? (size_t)count_max : S3_KEYS_MAX;
    return s3_takes(request, is_v2 ? " prefix delimiter max-keys encoding-type list-type "
                                     "start-after continuation-token fetch-owner "
                                   : " prefix delimiter max-keys encoding-type marker ") &&
           gateway_resume(request, s3_text(request, "continuation-token"));
}

static void s3_print_object(struct request *request, const struct listed *item)
{
    const struct tm parts = gateway_calendar(item->hlc);
    char time[64];
    (void)strftime(time, sizeof time, "%Y-%m-%dT%H:%M:%S", &parts);
    io_text(&request->ctx.io, "<Contents>");
    s3_key_element(request, "Key", item->name);
    /* Clients compare this with Last-Modified, which has whole seconds. */
    io_printf(&request->ctx.io,
              "<LastModified>%s.000Z</LastModified><ETag>&quot;%s" S3_ETAG_SUFFIX
              "&quot;</ETag><Size>%" PRIu64
              "</Size><StorageClass>STANDARD</StorageClass></Contents>",
              time, item->id, item->bytes);
}

static void s3_print_listing(struct request *request, bool is_v2)
{
    const struct file_listing *listing = &request->gateway->listing;
    const struct listed_array *page = &listing->page;
    const struct http_target *target = &request->target;
    const char *next = request->page.next;
    struct io *io = &request->ctx.io;
    io_text(io, S3_XML "<ListBucketResult" S3_NAMESPACE ">");
    (void)s3_element(io, "Name", target->segments[0].data);
    s3_key_element(request, "Prefix", listing->prefix);
    s3_key_element(request, "Delimiter", listing->delimiter[0] != '\0' ? listing->delimiter : NULL);
    (void)s3_element(io, "EncodingType", http_parameter(target, "encoding-type"));
    io_printf(io, "<MaxKeys>%zu</MaxKeys><IsTruncated>%s</IsTruncated>", listing->count_max,
              next != NULL ? "true" : "false");
    if (is_v2) {
        io_printf(io, "<KeyCount>%zu</KeyCount>", page->count);
        s3_key_element(request, "StartAfter", http_parameter(target, "start-after"));
        (void)s3_element(io, "ContinuationToken", http_parameter(target, "continuation-token"));
        (void)s3_element(io, "NextContinuationToken", next);
    } else {
        s3_key_element(request, "Marker", listing->after);
        s3_key_element(request, "NextMarker",
                       next != NULL ? page->at[page->count - 1]->name : NULL);
    }
    for (size_t i = 0; i < page->count; i++) {
        if (!page->at[i]->is_prefix) {
            s3_print_object(request, page->at[i]);
        }
    }
    for (size_t i = 0; i < page->count; i++) {
        if (page->at[i]->is_prefix) {
            io_text(io, "<CommonPrefixes>");
            s3_key_element(request, "Prefix", page->at[i]->name);
            io_text(io, "</CommonPrefixes>");
        }
    }
    io_text(io, "</ListBucketResult>");
}

/* ---- Objects ---- */

/* If-Modified-Since is ignored, since a file can change twice within a second. */
static bool s3_is_unmodified(struct request *request)
{
    const char *since = request_header(request, "If-Unmodified-Since");
    struct tm parts = {.tm_isdst = 0};
    return since == NULL || request->headers[HEADER_IF_MATCH] != NULL ||
           strptime(since, S3_HTTP_DATE, &parts) == NULL ||
           timegm(&parts) >= (time_t)((request->gateway->hlc >> 16) / 1000) ||
           request_refuse(request, 412, "the file has changed; read it again");
}

static bool s3_is_header(struct request *request, const char *text)
{
    const char *at = text;
    while (at != NULL && (uint8_t)*at >= ' ' && *at != 0x7F) {
        at++;
    }
    return text == NULL || (*at == '\0' && at > text) ||
           request_refuse(request, 400, "a response-content parameter takes one line of text");
}

static bool s3_open_object(struct request *request, char *key)
{
    struct gateway *gateway = request->gateway;
    if (strncmp(key, S3_TAGS "/", strlen(S3_TAGS "/")) == 0) {
        gateway->version = S3_TAGS;
        gateway->path = s3_part_parse(key + strlen(S3_TAGS "/"));
        return s3_open_tag(request, gateway->path);
    }
    gateway->version = s3_part_parse(strsep(&key, "/"));
    gateway->collection = gateway->pushed != NULL ? gateway->pushed
                          : key != NULL           ? s3_part_parse(strsep(&key, "/"))
                                                  : "";
    gateway->path = key != NULL ? key : "";
    return s3_open_version(request, gateway->version) &&
           gateway_open_file(request, gateway->collection, gateway->path);
}

/* Every file has one part, which S3 sends as a range unless it is empty. */
static bool s3_select_part(struct request *request, const char *part)
{
    uint64_t number = 0;
    if (part == NULL) {
        return true;
    }
    if (!parse_u64(part, UINT64_MAX, &number) || number == 0 ||
        request->headers[HEADER_RANGE] != NULL) {
        return request_refuse(request, 400, "partNumber takes a number from 1, and no Range");
    }
    if (value_length(download_value(request->download)) > 0) {
        request->headers[HEADER_RANGE] = "bytes=0-";
    }
    return number == 1 || request_refuse(gateway_code(request, "InvalidPartNumber"), 416,
                                         "the file has one part; ask for part 1, or for a range");
}

/* rclone takes a file's MD5 from a header of its own in the answer to HEAD, and compares only sizes
 * without it. Other clients ignore that header, and send HEAD before they read a range. */
static bool s3_needs_checksum(const struct request *request)
{
    const char *agent = request_header(request, "User-Agent");
    return request->head && agent != NULL && strncmp(agent, "rclone/", strlen("rclone/")) == 0;
}

static bool s3_respond_object(struct request *request, char *key)
{
    const struct gateway *gateway = request->gateway;
    char date[64];
    char exact[48];
    char md5[S3_CHECKSUM_BYTES] = "";
    const char *part = http_parameter(&request->target, "partNumber");
    const char *type = http_parameter(&request->target, "response-content-type");
    const char *disposition = http_parameter(&request->target, "response-content-disposition");
    if (!s3_takes(request, " response-content-type response-content-disposition partNumber ") ||
        !s3_is_header(request, type) || !s3_is_header(request, disposition) ||
        !s3_open_object(request, key) || !s3_is_unmodified(request) ||
        !s3_select_part(request, part) ||
        (s3_needs_checksum(request) && !s3_checksum(request, md5))) {
        return respond_result(request);
    }
    for (size_t i = HEADER_IF_MATCH; i <= HEADER_IF_NONE_MATCH; i++) {
        const char *tag = request->headers[i]; /* S3 accepts it without its quotes. */
        if (tag != NULL && strlen(tag) + 2 == strlen(request->etag) &&
            strncmp(tag, request->etag + 1, strlen(tag)) == 0) {
            request->headers[i] = request->etag;
        }
    }
    const struct tm parts = gateway_calendar(gateway->hlc);
    const uint64_t ms = gateway->hlc >> 16;
    (void)strftime(date, sizeof date, S3_HTTP_DATE, &parts);
    /* rclone compares this time, which tells apart the versions of one second. */
    (void)snprintf(exact, sizeof exact, "%" PRIu64 ".%03u%06u", ms / 1000, (unsigned)(ms % 1000),
                   (unsigned)(gateway->hlc & UINT16_MAX));
    /* A link may make a browser show a file, which must not get the dashboard's origin. */
    return download_send(request, gateway->path,
                         (const char *[]){"Last-Modified", date, "x-amz-meta-mtime", exact,
                                          "x-amz-meta-md5chksum", md5[0] != '\0' ? md5 : NULL,
                                          "x-amz-mp-parts-count", part != NULL ? "1" : NULL,
                                          "Content-Type", type, "Content-Disposition", disposition,
                                          "Content-Security-Policy", "sandbox; default-src 'none'",
                                          NULL});
}

static bool s3_respond(struct request *request)
{
    struct http_target *target = &request->target;
    const bool is_v2 = strcmp(s3_text(request, "list-type"), "2") == 0;
    if (target->segments_count == 1 && target->segments[0].len == 0) {
        if (s3_takes(request, "")) {
            s3_print_buckets(request);
        }
    } else if (!gateway_open_space(request, target->segments[0].data, NULL)) {
        return respond_result(request);
    } else if (http_target_join(target, 1)[0] != '\0') {
        return s3_respond_object(request, target->segments[1].data);
    } else if (http_parameter(target, "location") != NULL) {
        io_text(&request->ctx.io, S3_XML "<LocationConstraint" S3_NAMESPACE "/>");
    } else if (!request->head && s3_read_listing(request, is_v2) && s3_list(request) &&
               gateway_suspend(request)) {
        s3_print_listing(request, is_v2);
    }
    return gateway_send(request, (const char *[]){"Content-Type", "application/xml", NULL});
}

const struct gateway_protocol gateway_s3 = {
    .route = {.label = "s3", .command = "s3", .role = TOKEN_READ, .flags = ROUTE_WAITS},
    .admit = s3_admit,
    .respond = s3_respond,
    .respond_error = s3_respond_error,
    .etag_suffix = S3_ETAG_SUFFIX,
    .no_space = "NoSuchBucket",
    .no_version = "NoSuchKey",
    .no_collection = "NoSuchKey",
    .no_file = "NoSuchKey"};
