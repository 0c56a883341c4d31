/* SPDX-License-Identifier: Apache-2.0 */
/* Validates UTF-8. Surrogates and overlong forms are invalid. See also msy_utf8_valid(). */
#ifndef MSY_BASE_UTF8_H
#define MSY_BASE_UTF8_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Returns the length of the first character, or 0 if it is malformed. `left` is at least 1. The
 * ranges of the second byte are those of Unicode 15, table 3-7. */
static inline size_t msy_utf8_length(const uint8_t *at, size_t left)
{
    const uint8_t lead = at[0];
    if (lead < 0x80) {
        return 1;
    }
    const size_t len = lead >= 0xf0 ? 4 : lead >= 0xe0 ? 3 : 2;
    const uint8_t low = lead == 0xe0 ? 0xa0 : lead == 0xf0 ? 0x90 : 0x80;
    const uint8_t high = lead == 0xed ? 0x9f : lead == 0xf4 ? 0x8f : 0xbf;
    if (lead < 0xc2 || lead > 0xf4 || left < len || at[1] < low || at[1] > high) {
        return 0;
    }
    for (size_t i = 2; i < len; i++) {
        if ((at[i] & 0xc0) != 0x80) {
            return 0;
        }
    }
    return len;
}

/* Returns the length of the longest prefix that consists of complete, valid characters. */
static inline size_t msy_utf8_prefix(const void *data, size_t len)
{
    const uint8_t *at = data;
    size_t good = 0;
    while (good < len) {
        for (uint64_t word; len - good >= sizeof word; good += sizeof word) { /* Mostly ASCII. */
            memcpy(&word, at + good, sizeof word);
            if ((word & UINT64_C(0x8080808080808080)) != 0) {
                break;
            }
        }
        while (good < len && at[good] < 0x80) {
            good++;
        }
        while (good < len && at[good] >= 0x80) {
            const size_t step = msy_utf8_length(at + good, len - good);
            if (step == 0) {
                return good;
            }
            good += step;
        }
    }
    return good;
}

#endif
