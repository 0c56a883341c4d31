/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the parsers of HTTP targets and headers. Their results must stay within their inputs. */
#include <stdlib.h>
#include <string.h>

#include "http/syntax.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

static void take_headers(const char *text)
{
    static const uint64_t sizes[] = {0, 1, 1000, UINT64_MAX};
    union http_address address;
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        uint64_t first = 0;
        uint64_t count = 0;
        if (http_range_parse(text, sizes[i], &first, &count) == HTTP_RANGE_VALID) {
            must(first < sizes[i] && count > 0 && count <= sizes[i] - first);
        }
    }
    must(!http_etag_listed(text, "\"a\"") || strpbrk(text, "a*") != NULL);
    must(http_accepted(text) == 0 || strchr(text, '/') != NULL);
    must(http_host_length(text) <= strlen(text));
    must(!http_address_parse(text, &address) || strchr(text, ':') == NULL ||
         http_host_is_literal(text, http_host_length(text)));
}

static size_t take_text(struct http_text text)
{
    must(text.data[text.len] == '\0');
    return text.len;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = size > 0 ? strndup((const char *)data, size) : NULL;
    struct http_target target;
    if (text == NULL) {
        return 0;
    }
    take_headers(text);
    if (http_target_parse(text, &target) == NULL) {
        size_t bytes = 0;
        for (size_t i = 0; i < target.segments_count; i++) {
            bytes += 1 + take_text(target.segments[i]);
        }
        for (size_t i = 0; i < target.parameters_count; i++) {
            bytes +=
                1 + take_text(target.parameters[i].name) + take_text(target.parameters[i].value);
        }
        must(bytes <= size);
    }
    free(text);
    return 0;
}
