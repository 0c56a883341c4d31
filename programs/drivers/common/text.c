/* SPDX-License-Identifier: Apache-2.0 */
/* Growing buffers and JSON output. */
#include "drivers/common/text.h"

#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "drivers/common/driver.h"
#include "reader/utf8.h"

struct span span_of(const char *text)
{
    return (struct span){text, text != NULL ? strlen(text) : 0};
}

bool span_is(struct span span, const char *text)
{
    return span.data != NULL && span.len == strlen(text) && memcmp(span.data, text, span.len) == 0;
}

char *text_reserve(struct text *text, size_t len)
{
    if (text->data == NULL || len >= text->capacity - text->len) {
        const size_t capacity = text->len + len + text->capacity / 2 + 64;
        char *data = len < SIZE_MAX / 4 ? realloc(text->data, capacity) : NULL;
        if (data == NULL) {
            driver_fail(DRIVER_RETRY, "out of memory");
        }
        text->data = data;
        text->capacity = capacity;
    }
    return text->data + text->len;
}

const char *text_str(struct text *text)
{
    *text_reserve(text, 0) = '\0';
    return text->data;
}

struct span text_span(struct text *text)
{
    return (struct span){text_str(text), text->len};
}

void text_add(struct text *text, const void *data, size_t len)
{
    if (len > 0) {
        memcpy(text_reserve(text, len), data, len);
        text->len += len;
    }
}

void text_add_str(struct text *text, const char *str)
{
    text_add(text, str, strlen(str));
}

void text_add_int(struct text *text, int64_t number)
{
    char digits[20];
    size_t at = sizeof digits;
    uint64_t rest = number < 0 ? 0 - (uint64_t)number : (uint64_t)number;
    do {
        digits[--at] = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest > 0);
    text_add(text, "-", number < 0 ? 1 : 0);
    text_add(text, digits + at, sizeof digits - at);
}

void text_printf(struct text *text, const char *format, ...)
{
    for (size_t space = 128;;) {
        va_list arguments;
        va_start(arguments, format);
        const int len = vsnprintf(text_reserve(text, space), space + 1, format, arguments);
        va_end(arguments);
        if (len < 0) {
            driver_fail(DRIVER_RETRY, "out of memory");
        }
        if ((size_t)len <= space) {
            text->len += (size_t)len;
            return;
        }
        space = (size_t)len;
    }
}

static void text_add_escaped(struct text *text, const char *data, size_t len)
{
    /* Reserves for the worst case in steps, so that a large value does not take six times its
     * size. */
    enum { STEP_BYTES = 4096 };
    for (size_t at = 0; at < len;) {
        const size_t end = len - at > STEP_BYTES ? at + STEP_BYTES : len;
        char *out = text_reserve(text, (end - at) * 6);
        for (; at < end; at++) {
            const unsigned char byte = (unsigned char)data[at];
            if (byte >= ' ' || byte == '\n') {
                *out = '\\';
                out += byte == '"' || byte == '\\' || byte == '\n';
                *out++ = byte == '\n' ? 'n' : (char)byte;
            } else {
                const char escape[] = {
                    '\\', 'u', '0', '0', byte < 16 ? '0' : '1', "0123456789abcdef"[byte & 15]};
                out = mempcpy(out, escape, sizeof escape);
            }
        }
        text->len = (size_t)(out - text->data);
    }
}

void text_add_quoted(struct text *text, struct span string)
{
    text_add(text, "\"", 1);
    for (size_t at = 0; at < string.len; at++) {
        const size_t good = msy_utf8_prefix(string.data + at, string.len - at);
        text_add_escaped(text, string.data + at, good);
        at += good;
        text_add(text, "\xef\xbf\xbd", at < string.len ? 3 : 0);
    }
    text_add(text, "\"", 1);
}

void text_add_bytes(struct text *text, struct span bytes)
{
    if (utf8_valid(bytes.data, bytes.len)) {
        text_add(text, "\"", 1);
        text_add_escaped(text, bytes.data, bytes.len);
        text_add(text, "\"", 1);
    } else {
        text_add_b64(text, bytes);
    }
}

void text_add_base64url(struct text *text, struct span bytes)
{
    const int variant = sodium_base64_VARIANT_URLSAFE_NO_PADDING;
    const size_t size = sodium_base64_encoded_len(bytes.len, variant);
    (void)sodium_bin2base64(text_reserve(text, size), size, (const unsigned char *)bytes.data,
                            bytes.len, variant);
    text->len += size - 1;
}

bool text_add_from_base64(struct text *text, struct span coded, const char *ignore, int variant)
{
    size_t len = 0;
    /* libsodium 1.0.18 decodes bytes above 0x7f as valid digits. */
    for (size_t i = 0; i < coded.len; i++) {
        if ((uint8_t)coded.data[i] > 0x7f) {
            return false;
        }
    }
    if (sodium_base642bin((unsigned char *)text_reserve(text, coded.len), coded.len, coded.data,
                          coded.len, ignore, &len, NULL, variant) != 0) {
        return false;
    }
    text->len += len;
    return true;
}

void text_add_b64(struct text *text, struct span bytes)
{
    text_add_str(text, "{\"b64\":\"");
    text_add_base64url(text, bytes);
    text_add_str(text, "\"}");
}

void text_add_json(struct text *text, struct span json)
{
    char *out = text_reserve(text, json.len);
    for (size_t i = 0; i < json.len; i++) {
        out[i] = json.data[i] == '\n' || json.data[i] == '\r' ? ' ' : json.data[i];
    }
    text->len += json.len;
}
