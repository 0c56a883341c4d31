/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps libsodium's base64url and hexadecimal codecs, which need no sodium_init(). buf.h declares
 * these functions. */
#include <sodium.h>

#include "base/buf.h"

enum { BASE64_VARIANT = sodium_base64_VARIANT_URLSAFE_NO_PADDING };

size_t msy_base64url_encode(char *out, const void *data, size_t n)
{
    const size_t size = sodium_base64_encoded_len(n, BASE64_VARIANT);
    (void)sodium_bin2base64(out, size, data, n, BASE64_VARIANT);
    return size - 1;
}

bool msy_base64url_decode(const char *text, size_t text_len, uint8_t *out, size_t out_max,
                          size_t *out_len)
{
    size_t len = 0;
    *out_len = 0;
    /* libsodium 1.0.18 decodes bytes above 0x7f as valid digits. */
    for (size_t i = 0; i < text_len; i++) {
        if ((uint8_t)text[i] > 0x7f) {
            return false;
        }
    }
    /* Without characters to ignore and an end pointer, libsodium refuses white space, padding,
     * trailing text and nonzero trailing bits. Each byte string thus has exactly one encoding. */
    if (sodium_base642bin(out, out_max, text, text_len, NULL, &len, NULL, BASE64_VARIANT) != 0) {
        return false;
    }
    *out_len = len;
    return true;
}

void msy_hex_encode(char *out, const void *data, size_t n)
{
    (void)sodium_bin2hex(out, 2 * n + 1, data, n);
}
