/* SPDX-License-Identifier: Apache-2.0 */
/* Parses numbers and switches, formats numbers, sizes and durations, and reads the monotonic
 * clock. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "cli.h"

bool parse_i64(const char *text, int64_t *number)
{
    char *end = NULL;
    errno = 0;
    long long value = strtoll(text, &end, 10);
    bool begins = text[0] == '-' || text[0] == '+' || (text[0] >= '0' && text[0] <= '9');
    *number = value;
    return begins && end != text && *end == '\0' && errno == 0;
}

bool parse_u64(const char *text, uint64_t max, uint64_t *number)
{
    char *end = NULL;
    errno = 0;
    unsigned long long value = strtoull(text, &end, 10);
    *number = value;
    return text[0] >= '0' && text[0] <= '9' && *end == '\0' && errno == 0 && value <= max;
}

bool parse_boolean(const char *text, bool *value)
{
    static const char *const words[] = {"no", "yes", "false", "true", "off", "on", "0", "1"};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strcasecmp(text, words[i]) == 0) {
            *value = i % 2 == 1;
            return true;
        }
    }
    return false;
}

bool parse_is_unlimited(const char *text)
{
    return strcmp(text, "off") == 0 || strcmp(text, "none") == 0 || strcmp(text, "never") == 0;
}

static const struct {
    const char *name;
    uint64_t ms;
} span_units[] = {{"s", 1000},     {"min", 60000},   {"h", 3600000},
                  {"d", 86400000}, {"w", 604800000}, {"y", UINT64_C(31557600000)}};
enum { SPAN_UNITS = sizeof span_units / sizeof span_units[0] };

const char *format_span(uint64_t ms, char out[32])
{
    size_t unit = SPAN_UNITS;
    while (unit > 0 && ms % span_units[unit - 1].ms != 0) {
        unit--;
    }
    (void)snprintf(out, 32, "%" PRIu64 "%s", unit > 0 ? ms / span_units[unit - 1].ms : ms,
                   unit > 0 ? span_units[unit - 1].name : " ms");
    return out;
}

uint64_t monotonic_ms(void)
{
    struct timespec now;
    if (clock_gettime(CLOCK_MONOTONIC, &now) != 0) {
        return 0;
    }
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

const char *group_digits(uint64_t number, char out[32])
{
    char digits[24];
    int count = snprintf(digits, sizeof digits, "%" PRIu64, number);
    char *at = out;
    for (int i = 0; i < count; i++) {
        if (i > 0 && (count - i) % 3 == 0) {
            *at++ = ',';
        }
        *at++ = digits[i];
    }
    *at = '\0';
    return out;
}

const char *show_bytes(uint64_t bytes, char out[32])
{
    static const char *const units[] = {"kB", "MB", "GB", "TB"};
    double value = (double)bytes / 1000;
    size_t unit = 0;
    if (bytes < 1000) {
        (void)snprintf(out, 32, "%" PRIu64 " byte%s", bytes, plural_s(bytes));
        return out;
    }
    while (value >= 999.95 && unit + 1 < sizeof units / sizeof units[0]) {
        value /= 1000;
        unit++;
    }
    (void)snprintf(out, 32, "%.1f %s", value, units[unit]);
    return out;
}

const char *plural_s(uint64_t count)
{
    return count == 1 ? "" : "s";
}

const char *entries_noun(uint64_t count)
{
    return count == 1 ? "entry" : "entries";
}
