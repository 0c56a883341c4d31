/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the fields of a response, with Expat for its XML. */
#include "drivers/s3/response.h"

#include <expat.h>
#include <string.h>
#include <strings.h>

static const char *const field_names[S3_FIELDS] = {[S3_ETAG] = "etag",
                                                   [S3_DATE] = "date",
                                                   [S3_LAST_MODIFIED] = "last-modified",
                                                   [S3_CONTENT_LENGTH] = "content-length",
                                                   [S3_CONTENT_RANGE] = "content-range",
                                                   [S3_BUCKET_REGION] = "x-amz-bucket-region",
                                                   [S3_DELETE_MARKER] = "x-amz-delete-marker",
                                                   [S3_MARK] = S3_MARK_HEADER,
                                                   [S3_GOOGLE_MARK] = "x-goog-meta-meshnode-upload",
                                                   [S3_SERVER] = "server",
                                                   [S3_CODE] = "Code",
                                                   [S3_MESSAGE] = "Message",
                                                   [S3_REGION] = "Region",
                                                   [S3_UPLOAD_ID] = "UploadId",
                                                   [S3_IS_TRUNCATED] = "IsTruncated",
                                                   [S3_NEXT_TOKEN] = "NextContinuationToken",
                                                   [S3_NEXT_KEY] = "NextKeyMarker",
                                                   [S3_NEXT_VERSION] = "NextVersionIdMarker",
                                                   [S3_KEY_ID] = "AccessKeyId",
                                                   [S3_SECRET] = "SecretAccessKey",
                                                   [S3_SESSION_TOKEN] = "SessionToken",
                                                   [S3_EXPIRATION] = "Expiration",
                                                   [S3_ENCODING] = "EncodingType"};

enum { ENTRY_FIELDS = 5, DOCUMENT_DEPTH_MAX = 16 }; /* S3's documents have four levels. */
static const char *const entry_names[ENTRY_FIELDS] = {"Key", "VersionId", "Size", "StorageClass",
                                                      "IsLatest"};

struct document {
    struct s3_response *response;
    XML_Parser parser;
    int depth;
    struct text text; /* Of the innermost element. */
    struct text entry[ENTRY_FIELDS];
};

static void response_set(struct text *field, const char *data, size_t len)
{
    field->len = 0;
    text_add(field, data, len);
}

static void response_clear_from(struct s3_response *response, size_t first)
{
    for (size_t i = first; i < S3_FIELDS; i++) {
        response->fields[i].len = 0;
    }
    response->entries.len = 0;
}

void s3_response_clear(struct s3_response *response)
{
    response_clear_from(response, 0);
    response->status = 0;
    response->body.len = response->received = 0;
}

const char *s3_field(struct s3_response *response, enum s3_field field)
{
    return text_str(&response->fields[field]);
}

bool s3_field_is(struct s3_response *response, enum s3_field field, const char *value)
{
    return span_is(text_span(&response->fields[field]), value);
}

void s3_response_header(struct s3_response *response, struct span line)
{
    if (line.len >= 5 && memcmp(line.data, "HTTP/", 5) == 0) {
        response_clear_from(response, 0);
    }
    for (size_t i = 0; i < S3_ROOT; i++) {
        size_t at = strlen(field_names[i]);
        size_t end = line.len;
        if (at >= end || line.data[at] != ':' || strncasecmp(line.data, field_names[i], at) != 0) {
            continue;
        }
        do {
            at++;
        } while (at < end && (unsigned char)line.data[at] <= ' ');
        while (end > at && (unsigned char)line.data[end - 1] <= ' ') {
            end--;
        }
        response_set(&response->fields[i], line.data + at, end - at);
    }
}

static const char *document_local_name(const char *name)
{
    const char *colon = strrchr(name, ':');
    return colon != NULL ? colon + 1 : name;
}

static void document_start(void *user, const char *name, const char **attributes)
{
    struct document *document = user;
    (void)attributes;
    document->text.len = 0;
    if (++document->depth == 1) {
        name = document_local_name(name);
        response_set(&document->response->fields[S3_ROOT], name, strlen(name));
    }
    for (size_t i = 0; document->depth == 2 && i < ENTRY_FIELDS; i++) {
        document->entry[i].len = 0;
    }
    if (document->depth > DOCUMENT_DEPTH_MAX) {
        (void)XML_StopParser(document->parser, XML_FALSE);
    }
}

static void document_text(void *user, const char *data, int len)
{
    text_add(&((struct document *)user)->text, data, (size_t)len);
}

static void document_end(void *user, const char *name)
{
    struct document *document = user;
    struct s3_response *response = document->response;
    const int depth = document->depth--;
    name = document_local_name(name);
    const bool is_entry =
        depth == 2 && (strcmp(name, "Contents") == 0 || strcmp(name, "Version") == 0 ||
                       strcmp(name, "DeleteMarker") == 0);
    if (is_entry && strcmp(name, "DeleteMarker") == 0) {
        response_set(&document->entry[ENTRY_FIELDS - 1], "false", strlen("false"));
    }
    for (size_t i = 0; i < ENTRY_FIELDS; i++) {
        struct text *field = &document->entry[i];
        if (depth == 3 && strcmp(name, entry_names[i]) == 0) {
            response_set(field, document->text.data, document->text.len);
        } else if (is_entry) {
            text_add(&response->entries, text_str(field), field->len + 1);
        }
    }
    const int top = s3_field_is(response, S3_ROOT, "ErrorResponse") ? 3 : 2;
    for (size_t i = S3_ROOT + 1; i < S3_FIELDS; i++) {
        if (depth == (i < S3_KEY_ID ? top : 4) && strcmp(name, field_names[i]) == 0) {
            response_set(&response->fields[i], document->text.data, document->text.len);
        }
    }
}

/* Without a document type, there are no entities to expand. */
static void document_type(void *user, const char *name, const char *system, const char *id, int own)
{
    (void)name, (void)system, (void)id, (void)own;
    (void)XML_StopParser(((struct document *)user)->parser, XML_FALSE);
}

void s3_response_parse(struct s3_response *response)
{
    const char *body = text_str(&response->body);
    const size_t blank = strspn(body, " \t\r\n"); /* It keeps a slow request's connection open. */
    struct document document = {.response = response, .parser = XML_ParserCreate(NULL)};
    if (document.parser == NULL) {
        return;
    }
    XML_SetUserData(document.parser, &document);
    XML_SetElementHandler(document.parser, document_start, document_end);
    XML_SetCharacterDataHandler(document.parser, document_text);
    XML_SetStartDoctypeDeclHandler(document.parser, document_type);
    if (XML_Parse(document.parser, body + blank, (int)(response->body.len - blank), XML_TRUE) !=
        XML_STATUS_OK) {
        response_clear_from(response, S3_ROOT);
    }
    XML_ParserFree(document.parser);
    text_fini(&document.text);
    for (size_t i = 0; i < ENTRY_FIELDS; i++) {
        text_fini(&document.entry[i]);
    }
}

/* Reads digits that are followed by `last`, and moves past that. */
static bool response_number(const char **at, char last, uint64_t *number)
{
    const size_t len = strspn(*at, "0123456789");
    if (len == 0 || len > 18 || (*at)[len] != last) {
        return false;
    }
    *number = strtoull(*at, NULL, 10);
    *at += len + 1;
    return true;
}

bool s3_response_entry(struct s3_response *response, size_t *at, struct s3_entry *entry)
{
    const char *key = response->entries.data + *at;
    entry->version = key + strlen(key) + 1;
    const char *size = entry->version + strlen(entry->version) + 1;
    const char *kind = size + strlen(size) + 1;
    const char *latest = kind + strlen(kind) + 1;
    uint64_t number = 0;
    *at = (size_t)(latest - response->entries.data) + strlen(latest) + 1;
    entry->size = response_number(&size, '\0', &number) ? (int64_t)number : -1;
    entry->is_archived = strcmp(kind, "GLACIER") == 0 || strcmp(kind, "DEEP_ARCHIVE") == 0;
    entry->is_current = strcmp(latest, "false") != 0;
    return s3_response_key(response, key, entry->key);
}

bool s3_response_key(struct s3_response *response, const char *key, char out[BUCKET_KEY_BYTES])
{
    const size_t len = strlen(key);
    if (!s3_field_is(response, S3_ENCODING, "url")) {
        memcpy(out, key, len < BUCKET_KEY_BYTES ? len + 1 : 0);
        return len > 0 && len < BUCKET_KEY_BYTES;
    }
    struct text escaped = {.len = 0};
    for (size_t i = 0; i < len; i++) {
        text_add(&escaped, key[i] == '+' ? " " : key + i, 1);
    }
    const bool good =
        len > 0 && msy_bucket_unescape(escaped.data, escaped.len, out, BUCKET_KEY_BYTES);
    text_fini(&escaped);
    return good;
}

bool s3_response_range(struct s3_response *response, struct s3_range *range)
{
    *range = (struct s3_range){.first = 0};
    if (response->status == 200) {
        const char *length = s3_field(response, S3_CONTENT_LENGTH);
        const bool good = response_number(&length, '\0', &range->total);
        range->end = range->total;
        return good;
    }
    const char *prefix = response->status == 416 ? "bytes */" : "bytes ";
    const char *at = s3_field(response, S3_CONTENT_RANGE);
    if (strncmp(at, prefix, strlen(prefix)) != 0) {
        return false;
    }
    at += strlen(prefix);
    if (response->status == 416) {
        return response_number(&at, '\0', &range->total);
    }
    return response_number(&at, '-', &range->first) && response_number(&at, '/', &range->end) &&
           response_number(&at, '\0', &range->total) && range->first <= range->end++ &&
           range->end <= range->total;
}
