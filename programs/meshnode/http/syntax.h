/* SPDX-License-Identifier: Apache-2.0 */
/* Parsers for the parts of a request that libmicrohttpd leaves to the application. */
#ifndef MESHNODE_HTTP_SYNTAX_H
#define MESHNODE_HTTP_SYNTAX_H

#include <netinet/in.h>

#include "cli.h"

enum {
    HTTP_SEGMENTS_MAX = 7,   /* The longest route. Its last segment is a key. */
    HTTP_PARAMETERS_MAX = 48 /* Below CLI_GIVEN_MAX, since headers add options too. */
};

/* Decoded text. A zero follows it, but it may also contain zeros. */
struct http_text {
    char *data;
    size_t len;
};

struct http_target {
    struct http_text segments[HTTP_SEGMENTS_MAX]; /* The last possible one may contain slashes. */
    size_t segments_count;
    struct http_parameter {
        struct http_text name, value;
    } parameters[HTTP_PARAMETERS_MAX];
    size_t parameters_count;
};

/* Splits a path with its query, and then decodes the parts in place. Returns an error message, or
 * NULL on success. */
const char *http_target_parse(char *text, struct http_target *target);
/* Decodes the first field of a query or form in place, and moves *form to the next, or to NULL.
 * Returns false for an invalid escape. */
bool http_form_next(char **form, struct http_parameter *field);
bool http_text_is(struct http_text text, const char *word);
/* Returns the value of the first parameter with this name, or NULL. */
const char *http_parameter(const struct http_target *target, const char *name);
/* Makes one segment of those from `first` on, and returns it, or "" if there are none. */
const char *http_target_join(struct http_target *target, size_t first);

typedef void (*http_put_fn)(void *user, const char *text, size_t len);
/* Writes text with %XX for every byte that is neither unreserved nor in `kept`. */
void http_escape_url(const char *text, const char *kept, http_put_fn put, void *user);
/* Writes text for XML 1.0. Returns false if it had to replace a character with '?'. */
bool http_escape_xml(const char *text, http_put_fn put, void *user);

enum http_range { HTTP_RANGE_IGNORED, HTTP_RANGE_VALID, HTTP_RANGE_OUTSIDE };
/* Parses a Range header. Only a valid one sets *first and *count. */
enum http_range http_range_parse(const char *text, uint64_t size, uint64_t *first, uint64_t *count);
/* Returns true if an If-Match or If-None-Match header matches a tag, which includes its quotes. A
 * proxy that compresses a response marks its tag as weak, but the tag still identifies the
 * value. */
bool http_etag_listed(const char *list, const char *tag);
enum { HTTP_ACCEPTS_JSON = 1, HTTP_ACCEPTS_LINES = 2 /* By name or through a wildcard. */ };
/* Returns the forms of a list that an Accept header allows. */
unsigned http_accepted(const char *list);
/* Returns the length of the name in "NAME" or "NAME:PORT", or 0 if the text has another form. */
size_t http_host_length(const char *host);
/* Returns true for localhost and IP literals, which DNS cannot rebind. */
bool http_host_is_literal(const char *name, size_t len);

union http_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};
bool http_address_parse(const char *text, union http_address *address);

#endif
