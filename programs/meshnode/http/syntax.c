/* SPDX-License-Identifier: Apache-2.0 */
/* Parses request targets, ranges, entity tags, hosts and listening addresses. */
#include "http/syntax.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "http/listener.h"
#include "reader/utf8.h"

#define DIGITS "0123456789"

static bool text_decode(char *text, bool query, struct http_text *out)
{
    size_t len = 0;
    for (const char *at = text; *at != '\0'; at++) {
        if (*at != '%') {
            text[len++] = (char)(query && *at == '+' ? ' ' : *at);
        } else if (isxdigit((unsigned char)at[1]) && isxdigit((unsigned char)at[2])) {
            const char digits[] = {at[1], at[2], '\0'};
            text[len++] = (char)strtoul(digits, NULL, 16);
            at += 2;
        } else {
            return false;
        }
    }
    text[len] = '\0';
    *out = (struct http_text){text, len};
    return true;
}

const char *http_target_parse(char *text, struct http_target *target)
{
    static const char bad_escape[] = "the URL has an invalid escape; write a percent sign as %25";
    target->segments_count = 0;
    target->parameters_count = 0;
    if (text[0] != '/') {
        return "the request target must be a path that starts with a slash";
    }
    if (strpbrk(text, " \t\r#") != NULL) {
        return "the URL contains white space or '#'; percent-encode them";
    }
    char *query = text + 1;
    char *path = strsep(&query, "?");
    while (path != NULL) {
        char *segment = strsep(&path, target->segments_count + 1 < HTTP_SEGMENTS_MAX ? "/" : "");
        if (!text_decode(segment, false, &target->segments[target->segments_count++])) {
            return bad_escape;
        }
    }
    while (query != NULL) {
        if (query[0] == '\0' || query[0] == '&') {
            (void)strsep(&query, "&");
            continue;
        }
        if (target->parameters_count == HTTP_PARAMETERS_MAX) {
            return "the URL has more than 48 parameters";
        }
        if (!http_form_next(&query, &target->parameters[target->parameters_count++])) {
            return bad_escape;
        }
    }
    return NULL;
}

bool http_form_next(char **form, struct http_parameter *field)
{
    char *value = strsep(form, "&");
    char *name = strsep(&value, "=");
    value = value != NULL ? value : name + strlen(name);
    return text_decode(name, true, &field->name) && text_decode(value, true, &field->value);
}

bool http_text_is(struct http_text text, const char *word)
{
    return text.len == strlen(word) && memcmp(text.data, word, text.len) == 0;
}

const char *http_parameter(const struct http_target *target, const char *name)
{
    for (size_t i = 0; i < target->parameters_count; i++) {
        if (http_text_is(target->parameters[i].name, name)) {
            return target->parameters[i].value.data;
        }
    }
    return NULL;
}

const char *http_target_join(struct http_target *target, size_t first)
{
    if (first >= target->segments_count) {
        return "";
    }
    struct http_text *whole = &target->segments[first];
    for (size_t i = first + 1; i < target->segments_count; i++) {
        whole->data[whole->len++] = '/';
        memmove(whole->data + whole->len, target->segments[i].data, target->segments[i].len + 1);
        whole->len += target->segments[i].len;
    }
    target->segments_count = first + 1;
    return whole->data;
}

void http_escape_url(const char *text, const char *kept, http_put_fn put, void *user)
{
    while (*text != '\0') {
        char escape[sizeof "%00"];
        size_t len =
            strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-._~" DIGITS);
        len += strspn(text + len, kept);
        if (len > 0) {
            put(user, text, len);
            text += len;
        } else {
            put(user, escape, (size_t)snprintf(escape, sizeof escape, "%%%02X", (uint8_t)*text++));
        }
    }
}

bool http_escape_xml(const char *text, http_put_fn put, void *user)
{
    /* XML also excludes U+FFFE and U+FFFF. */
    const bool is_unicode = utf8_valid((const uint8_t *)text, strlen(text)) &&
                            strstr(text, "\xef\xbf\xbe") == NULL &&
                            strstr(text, "\xef\xbf\xbf") == NULL;
    bool is_exact = true;
    for (const char *at = text; *at != '\0'; at++) {
        const uint8_t byte = (uint8_t)*at;
        const bool is_markup = strchr("<>&\t\n\r", byte) != NULL;
        if (is_markup || byte < ' ' || (byte >= 0x80 && !is_unicode)) {
            char escape[sizeof "&#255;"] = "?";
            if (is_markup) {
                (void)snprintf(escape, sizeof escape, "&#%u;", byte);
            }
            put(user, text, (size_t)(at - text));
            put(user, escape, strlen(escape));
            text = at + 1;
            is_exact = is_exact && is_markup;
        }
    }
    put(user, text, strlen(text));
    return is_exact;
}

enum http_range http_range_parse(const char *text, uint64_t size, uint64_t *first, uint64_t *count)
{
    if (strncasecmp(text, "bytes=", strlen("bytes=")) != 0) {
        return HTTP_RANGE_IGNORED;
    }
    const char *from = text + strlen("bytes=");
    const char *dash = from + strspn(from, DIGITS);
    if (*dash != '-' || dash[1 + strspn(dash + 1, DIGITS)] != '\0' || strcmp(from, "-") == 0) {
        return HTTP_RANGE_IGNORED;
    }
    /* A number that overflows becomes UINT64_MAX, which is beyond every file. */
    uint64_t last = dash[1] != '\0' ? strtoull(dash + 1, NULL, 10) : UINT64_MAX;
    uint64_t begin = last < size ? size - last : 0;
    if (from == dash) {
        last = UINT64_MAX;
    } else {
        begin = strtoull(from, NULL, 10);
    }
    if (last < begin) {
        return HTTP_RANGE_IGNORED;
    }
    if (begin >= size) {
        return HTTP_RANGE_OUTSIDE;
    }
    *first = begin;
    *count = (last < size ? last + 1 : size) - begin;
    return HTTP_RANGE_VALID;
}

bool http_etag_listed(const char *list, const char *tag)
{
    for (const char *at = list; *at != '\0'; at += strspn(at, ", \t")) {
        at += strncmp(at, "W/", 2) == 0 ? 2 : 0;
        const size_t len = strcspn(at, ", \t");
        if (len > 0 && len == strlen(tag) && memcmp(at, tag, len) == 0) {
            return true;
        }
        at += len;
    }
    return strcmp(list, "*") == 0;
}

unsigned http_accepted(const char *list)
{
    static const char *const types[] = {"application/json", "application/x-ndjson", "application/*",
                                        "*/*"};
    unsigned accepted = 0;
    while (*list != '\0') {
        list += strspn(list, ", \t");
        const size_t whole = strcspn(list, ",");
        const size_t len = strcspn(list, ",; \t");
        const char *weight = memmem(list, whole, "q=", 2);
        for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
            if (strlen(types[i]) == len && strncasecmp(list, types[i], len) == 0 &&
                (weight == NULL || strspn(weight + 2, "0.") < strspn(weight + 2, ".0123456789"))) {
                accepted |= i == 0 ? HTTP_ACCEPTS_JSON : HTTP_ACCEPTS_LINES;
            }
        }
        list += whole;
    }
    return accepted;
}

size_t http_host_length(const char *host)
{
    size_t len = 0;
    if (host[0] == '[') {
        len = 1 + strspn(host + 1, DIGITS "abcdefABCDEF:.");
        if (host[len++] != ']') {
            return 0;
        }
    } else {
        while (isalnum((unsigned char)host[len]) || host[len] == '.' || host[len] == '-' ||
               host[len] == '_') {
            len++;
        }
    }
    const char *rest = host + len;
    return *rest == '\0' || (*rest == ':' && rest[1 + strspn(rest + 1, DIGITS)] == '\0') ? len : 0;
}

static bool host_address(const char *name, size_t len, union http_address *address)
{
    char copy[INET6_ADDRSTRLEN + 2] = "";
    memset(address, 0, sizeof *address);
    if (len < 2 || len >= sizeof copy) {
        return false;
    }
    if (name[0] == '[') {
        memcpy(copy, name + 1, len - 2);
        address->v6.sin6_family = AF_INET6;
        return inet_pton(AF_INET6, copy, &address->v6.sin6_addr) == 1;
    }
    memcpy(copy, name, len);
    address->v4.sin_family = AF_INET;
    return inet_pton(AF_INET, strcasecmp(copy, "localhost") == 0 ? "127.0.0.1" : copy,
                     &address->v4.sin_addr) == 1;
}

bool http_host_is_literal(const char *name, size_t len)
{
    union http_address address;
    return host_address(name, len, &address);
}

bool http_address_parse(const char *text, union http_address *address)
{
    const char *colon = strrchr(text, ':');
    const char *host = colon != NULL ? text : "localhost";
    uint64_t port = 0;
    if (!host_address(host, http_host_length(host), address) ||
        !parse_u64(colon != NULL ? colon + 1 : text, UINT16_MAX, &port)) {
        return false;
    }
    address->v4.sin_port = htons((uint16_t)port); /* Both families have the port here. */
    return true;
}

bool http_address_check(const char *address, bool *loopback, char message[CLI_MESSAGE_BYTES_MAX])
{
    union http_address parsed;
    if (!http_address_parse(address, &parsed)) {
        (void)snprintf(message, CLI_MESSAGE_BYTES_MAX,
                       "invalid address '%.64s': expected PORT, IPV4:PORT or [IPV6]:PORT", address);
        return false;
    }
    *loopback = parsed.any.sa_family == AF_INET
                    ? ntohl(parsed.v4.sin_addr.s_addr) >> 24 == 127
                    : memcmp(&parsed.v6.sin6_addr, &in6addr_loopback, sizeof in6addr_loopback) == 0;
    return true;
}
