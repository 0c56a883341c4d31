/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes the parsers of times, durations and sizes. A rejection must have a message, and an
 * accepted value must survive formatting and parsing again.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include <meshsync/types.h>

#include "base/byte_size.h"
#include "base/date.h"

#define YEAR_10000_MS UINT64_C(253402300800000)
#define CENTURY_MS UINT64_C(3155760000000)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

static void take_time(const char *text)
{
    meshsync_error error = {0};
    char again[MSY_DATE_TEXT_BYTES];
    uint64_t ms = 1;
    uint64_t back = 0;
    if (meshsync_time_parse(text, &ms, &error) != MESHSYNC_OK) {
        must(ms == 0 && error.status == MESHSYNC_E_INVALID && error.message[0] != '\0');
    } else if (ms + 1000 < YEAR_10000_MS) {
        must(msy_date_parse(msy_date_format(ms, again), &back));
        must(back >= ms && back - ms < 1000);
    }
}

static void take_duration(const char *text, uint64_t unit_ms)
{
    meshsync_error error = {0};
    char again[64];
    uint64_t ms = 1;
    uint64_t back = 0;
    if (meshsync_duration_parse(text, unit_ms, &ms, &error) != MESHSYNC_OK) {
        must(ms == 0 && error.status == MESHSYNC_E_INVALID && error.message[0] != '\0');
        return;
    }
    (void)snprintf(again, sizeof again, "PT%" PRIu64 ",%03uS", ms / 1000, (unsigned)(ms % 1000));
    must(ms <= CENTURY_MS && meshsync_duration_parse(again, 0, &back, NULL) == MESHSYNC_OK);
    must(back == ms);
}

/* The C library is the reference. */
static void take_size(const char *text)
{
    static const char *const names[] = {"",   "B",   "kB",  "MB",  "GB",
                                        "TB", "KiB", "MiB", "GiB", "TiB"};
    static const double units[] = {1, 1, 1e3, 1e6, 1e9, 1e12, 0x1p10, 0x1p20, 0x1p30, 0x1p40};
    char *end = NULL;
    const unsigned long long number = strtoull(text, &end, 10);
    double wanted = -1;
    uint64_t bytes = 0;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        wanted =
            strcasecmp(end + (*end == ' '), names[i]) == 0 ? (double)number * units[i] : wanted;
    }
    const bool valid = text[0] >= '0' && text[0] <= '9' && wanted >= 0 && wanted <= 0x1p50;
    must(msy_byte_size_parse(text, &bytes) == valid && (!valid || bytes == (uint64_t)wanted));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = calloc(size + 1, 1); /* Of its own size, so that reading past it is seen. */
    if (text != NULL && size > 0) {
        memcpy(text, data, size);
        take_time(text);
        take_size(text);
        take_duration(text, 0);
        take_duration(text, 1000);
    }
    free(text);
    return 0;
}
