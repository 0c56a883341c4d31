/* SPDX-License-Identifier: Apache-2.0 */
/* Reads numerals in more forms than JSON has, such as "+1", ".5" and "007", in any locale. */
#include "ml/profile/numeral.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* Exceeds the text of any decimal or time. */
enum { NUMERAL_BYTES_MAX = 64 };

static bool numeral_is_missing(meshsync_bytes text)
{
    static const char words[][5] = {"", "-", "?", ".", "na", "n/a", "nan", "null", "none"};
    char lower[sizeof *words] = "";
    if (text.len >= sizeof lower) {
        return false;
    }
    for (size_t i = 0; i < text.len; i++) {
        lower[i] = (char)(text.data[i] | 0x20);
    }
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        if (memcmp(lower, words[i], sizeof lower) == 0) {
            return true;
        }
    }
    return false;
}

/* strtod() gets the digits without their point, which depends on the locale. */
static bool numeral_number(meshsync_bytes text, meshsync_cell *cell)
{
    char copy[NUMERAL_BYTES_MAX + 32] = "";
    memcpy(copy, text.data, text.len);
    char *digits = copy + (copy[0] == '-' || copy[0] == '+');
    char *point = digits + strspn(digits, "0123456789");
    if (*point == ',' && strlen(point + 1) != 3) { /* In "1,234", it may separate thousands. */
        *point = '.';
    }
    const size_t places = *point == '.' ? strspn(point + 1, "0123456789") : 0;
    char *end = point + (*point == '.') + places;
    const long exponent =
        (*end == 'e' || *end == 'E') && end[1] > ' ' ? strtol(end + 1, &end, 10) : 0;
    if (point + places == digits || end != copy + text.len || exponent < -999 || exponent > 999) {
        return false;
    }
    if (end == point) {
        errno = 0;
        *cell = meshsync_cell_int(NULL, strtoll(copy, NULL, 10));
        return errno == 0; /* Longer integers are identifiers. */
    }
    memmove(point, point + 1, places);
    (void)snprintf(point + places, 24, "e%ld", exponent - (long)places);
    *cell = meshsync_cell_float(NULL, strtod(copy, NULL));
    return true;
}

static bool numeral_time(meshsync_bytes text, meshsync_cell *cell)
{
    static const meshsync_type coarse = {.kind = MESHSYNC_KIND_TIME};
    static const meshsync_type fine = {.kind = MESHSYNC_KIND_TIME_NS};
    uint8_t unused[16];
    return text.len >= 10 && text.data[4] == '-' &&
           (meshsync_cell_parse(text, &coarse, unused, cell, NULL) == MESHSYNC_OK ||
            meshsync_cell_parse(text, &fine, unused, cell, NULL) == MESHSYNC_OK);
}

bool msy_numeral_read(meshsync_bytes text, meshsync_cell *cell)
{
    for (; text.len > 0 && text.data[0] <= ' '; text.len--) {
        text.data++;
    }
    while (text.len > 0 && text.data[text.len - 1] <= ' ') {
        text.len--;
    }
    if (text.len > 0 && text.data[0] > '?' && (text.data[0] | 0x20) != 'n') {
        return false; /* Most words end here. */
    }
    if (text.len == 0 || numeral_is_missing(text)) {
        *cell = meshsync_cell_null(NULL);
        return true;
    }
    return text.data[0] <= '9' && text.len <= NUMERAL_BYTES_MAX &&
           (numeral_number(text, cell) || numeral_time(text, cell));
}
