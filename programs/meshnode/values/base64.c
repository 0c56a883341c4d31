/* SPDX-License-Identifier: Apache-2.0 */
/* Allocating wrappers around the codec for base64url without padding. */
#include <stdlib.h>

#include "base/buf.h"
#include "values/values.h"

char *base64_text(const void *data, size_t len)
{
    char *text = malloc((len + 2) / 3 * 4 + 1);
    if (text != NULL) {
        (void)msy_base64url_encode(text, data, len);
    }
    return text;
}

bool base64_parse(const char *text, size_t text_len, uint8_t **data, size_t *len)
{
    const size_t size = text_len / 4 * 3 + 4;
    *len = 0;
    *data = malloc(size);
    if (*data != NULL && msy_base64url_decode(text, text_len, *data, size, len)) {
        return true;
    }
    free(*data);
    *data = NULL;
    return false;
}
