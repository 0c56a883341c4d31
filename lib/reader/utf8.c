/* SPDX-License-Identifier: Apache-2.0 */
/* Validates UTF-8. */
#include "reader/utf8.h"

#include <stdint.h>

/* Returns the length of the well-formed multibyte sequence at the start, or 0 if there is none. See
 * Unicode 15, table 3-7. */
static size_t utf8_sequence(const uint8_t *at, size_t left)
{
    uint8_t lead = at[0];
    size_t len = lead >= 0xf0 ? 4 : lead >= 0xe0 ? 3 : 2;
    if (lead < 0xc2 || lead > 0xf4 || left < len) {
        return 0;
    }
    uint8_t low = lead == 0xe0 ? 0xa0 : lead == 0xf0 ? 0x90 : 0x80;
    uint8_t high = lead == 0xed ? 0x9f : lead == 0xf4 ? 0x8f : 0xbf;
    if (at[1] < low || at[1] > high) {
        return 0;
    }
    for (size_t i = 2; i < len; i++) {
        if (at[i] < 0x80 || at[i] > 0xbf) {
            return 0;
        }
    }
    return len;
}

size_t utf8_prefix(const void *data, size_t len)
{
    const uint8_t *at = data;
    size_t good = 0;
    while (good < len) {
        size_t step = at[good] < 0x80 ? 1 : utf8_sequence(at + good, len - good);
        if (step == 0) {
            break;
        }
        good += step;
    }
    return good;
}

bool utf8_valid(const void *data, size_t len)
{
    return utf8_prefix(data, len) == len;
}
