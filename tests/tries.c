/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the iteration and time limits of randomized tests from the environment. */
#include "tries.h"

#include <stdlib.h>
#include <time.h>

uint64_t number_of(const char *variable, uint64_t otherwise)
{
    const char *text = getenv(variable);
    return text != NULL && text[0] != '\0' ? strtoull(text, NULL, 10) : otherwise;
}

static uint64_t now_ms(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

bool tries_go_on(uint64_t i, uint64_t *count)
{
    static uint64_t end_ms;
    if (i == 0) {
        uint64_t seconds = number_of("MESHSYNC_SECONDS", 0);
        uint64_t limit = number_of("MESHSYNC_TRIES", UINT64_MAX);
        *count = *count < limit ? *count : limit;
        end_ms = seconds == 0 ? UINT64_MAX : now_ms() + seconds * 1000;
    } else if (i < *count && now_ms() >= end_ms) {
        *count = i;
    }
    return i < *count;
}

uint64_t tries_begin(uint64_t stride)
{
    return 1 + number_of("MESHSYNC_SEED", 0) % stride;
}
