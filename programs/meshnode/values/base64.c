/* SPDX-License-Identifier: Apache-2.0 */
/* Allocating wrappers around libsodium's codec for base64url without padding. The codec does not
 * need sodium_init(). */
#include <sodium.h>
#include <stdlib.h>

#include "values/values.h"

enum { BASE64_VARIANT = sodium_base64_VARIANT_URLSAFE_NO_PADDING };

char *base64_text(const void *data, size_t len)
{
    const size_t size = sodium_base64_encoded_len(len, BASE64_VARIANT);
    char *text = malloc(size);
    return text != NULL ? sodium_bin2base64(text, size, data, len, BASE64_VARIANT) : NULL;
}

/* libsodium 1.0.18 decodes bytes above 0x7f as valid digits, so they must be rejected first. */
static bool base64_is_ascii(const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if ((uint8_t)text[i] > 0x7f) {
            return false;
        }
    }
    return true;
}

bool base64_parse(const char *text, size_t text_len, uint8_t **data, size_t *len)
{
    const size_t size = text_len / 4 * 3 + 4;
    *len = 0;
    *data = malloc(size);
    /* This call passes no characters to ignore and no end pointer. libsodium then rejects white
     * space, padding, trailing text and nonzero trailing bits, so each byte string has exactly one
     * encoding. */
    if (*data != NULL && base64_is_ascii(text, text_len) &&
        sodium_base642bin(*data, size, text, text_len, NULL, len, NULL, BASE64_VARIANT) == 0) {
        return true;
    }
    free(*data);
    *data = NULL;
    return false;
}
