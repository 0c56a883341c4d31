/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the canonical form of a request, and signs it. */
#include "drivers/s3/sign.h"

#include <string.h>
#include <time.h>

#include "drivers/s3/signature.h"

enum { DATE_BYTES = 8 };

bool s3_is_word(struct span text)
{
    for (size_t i = 0; i < text.len; i++) {
        if ((unsigned char)text.data[i] <= ' ' || (unsigned char)text.data[i] > '~') {
            return false;
        }
    }
    return text.len > 0;
}

void s3_escape(struct text *out, const char *text, const char *kept)
{
    static const char unreserved[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~";
    for (; *text != '\0'; text++) {
        if (strchr(unreserved, *text) != NULL || strchr(kept, *text) != NULL) {
            text_add(out, text, 1);
        } else {
            text_printf(out, "%%%02X", (unsigned char)*text);
        }
    }
}

static int sign_compare(const void *a, const void *b)
{
    return strcmp(((const struct s3_pair *)a)->name, ((const struct s3_pair *)b)->name);
}

void s3_query(struct text *out, struct s3_pair *pairs, size_t count)
{
    const char *separator = "";
    qsort(pairs, count, sizeof *pairs, sign_compare);
    for (size_t i = 0; i < count; i++) {
        if (pairs[i].value != NULL) {
            text_printf(out, "%s%s=", separator, pairs[i].name);
            s3_escape(out, pairs[i].value, "");
            separator = "&";
        }
    }
}

void s3_time(int64_t unix_ms, char out[S3_TIME_BYTES])
{
    const time_t seconds = (time_t)(unix_ms / 1000);
    struct tm parts;
    if (gmtime_r(&seconds, &parts) == NULL ||
        strftime(out, S3_TIME_BYTES, "%Y%m%dT%H%M%SZ", &parts) != S3_TIME_BYTES - 1) {
        memcpy(out, "19700101T000000Z", S3_TIME_BYTES); /* The server then sends its time. */
    }
}

void s3_sign(struct text *out, const struct s3_signed *request,
             const struct s3_credentials *credentials)
{
    struct text names = {.len = 0};
    struct text scope = {.len = 0};
    struct text text = {.len = 0};
    uint8_t digest[S3_DIGEST_BYTES];
    char hex[S3_SIGNATURE_BYTES];
    qsort(request->headers, request->headers_count, sizeof *request->headers, sign_compare);
    text_printf(&text, "%s\n%s\n%s\n", request->method, request->path, request->query);
    for (size_t i = 0; i < request->headers_count; i++) {
        text_printf(&text, "%s:%s\n", request->headers[i].name, request->headers[i].value);
        text_printf(&names, "%s%s", i > 0 ? ";" : "", request->headers[i].name);
    }
    text_printf(&text, "\n%s\n%s", text_str(&names), request->payload);
    (void)crypto_hash_sha256(digest, (const uint8_t *)text.data, text.len);

    text.len = 0;
    text_add_str(&text, "AWS4");
    text_add(&text, credentials->secret.data, credentials->secret.len);
    text_printf(&scope, "%.*s/%s/%s/aws4_request", DATE_BYTES, request->time, request->region,
                request->service);
    s3_signature(text_str(&text), request->time, scope.data, digest, hex);
    text_printf(out, S3_ALGORITHM " Credential=%s/%s, SignedHeaders=%s, Signature=%s",
                credentials->id.data, scope.data, names.data, hex);
    text_fini(&names);
    text_fini(&scope);
    text_fini(&text);
}
