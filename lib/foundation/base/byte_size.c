/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the parser of sizes. */
#include "base/byte_size.h"

/* Consumes a letter in either case. Unlike tolower(), this does not depend on the locale. */
static bool byte_size_take(const char **at, char lower)
{
    const bool found = (**at | 0x20) == lower;
    *at += found;
    return found;
}

bool msy_byte_size_parse(const char *text, uint64_t *bytes)
{
    const char *at = text;
    uint64_t value = 0;
    for (; *at >= '0' && *at <= '9' && value <= MSY_BYTE_SIZE_MAX; at++) {
        value = value * 10 + (uint64_t)(*at - '0');
    }
    if (at == text) {
        return false;
    }
    at += *at == ' ';
    int power = 4;
    while (power > 0 && !byte_size_take(&at, "kmgt"[power - 1])) {
        power--;
    }
    const uint64_t base = power > 0 && byte_size_take(&at, 'i') ? 1024 : 1000;
    for (int i = 0; i < power && value <= MSY_BYTE_SIZE_MAX; i++) {
        value *= base;
    }
    *bytes = value;
    return (byte_size_take(&at, 'b') || power == 0) && *at == '\0' && value <= MSY_BYTE_SIZE_MAX;
}
