/* SPDX-License-Identifier: Apache-2.0 */
/* Follows the packet ids of a session, and the topics that it has delivered. */
#include "drivers/mqtt/gaps.h"

#include <sodium.h>
#include <string.h>

#include "drivers/common/driver.h"

enum {
    GAPS_IDS = UINT16_MAX,
    /* This many consecutive packet ids show that the broker numbers its messages in order. */
    GAPS_CONSECUTIVE_MIN = 500,
    /* A crash repeats at most two batches, so an id that is further behind has wrapped around. */
    GAPS_REPEATED_MAX = 16384,
    GAPS_TOPICS_MAX = 1 << 23, /* 128 MiB. Further topics always count as new. */
};

enum gaps_verdict gaps_take(struct gaps *gaps, int id, bool recoverable)
{
    const int64_t missing = (id + GAPS_IDS - 1 - gaps->last % GAPS_IDS) % GAPS_IDS;
    const bool behind = missing >= GAPS_IDS - GAPS_REPEATED_MAX;
    if (missing > 0 && (id == 1 || gaps->last == 0 || !gaps->ordered || (behind && gaps->fresh) ||
                        (behind && gaps->consecutive < GAPS_CONSECUTIVE_MIN))) {
        /* Unless a new connection repeats messages, this broker chooses its ids in another way. */
        gaps->ordered &= gaps->fresh && behind && gaps->last > 0;
        gaps->rewound |= behind;
        gaps->consecutive = 0;
        gaps->stored = 0;
    } else if (missing > 0 && recoverable) {
        return GAPS_OMITTED;
    } else if (gaps->last >= gaps->stored) {
        gaps->lost += (uint64_t)missing;
    }
    gaps->fresh = false;
    gaps->ordered |= ++gaps->consecutive >= GAPS_CONSECUTIVE_MIN;
    gaps->last += missing + 1;
    return gaps->last <= gaps->stored ? GAPS_REPEATED : GAPS_NEW;
}

static uint64_t *gaps_slot(const struct gaps_topics *topics, uint64_t hash)
{
    size_t i = (size_t)(hash >> 1) & (topics->capacity - 1);
    while (topics->slots[i] != 0 && topics->slots[i] != hash) {
        i = (i + 1) & (topics->capacity - 1);
    }
    return &topics->slots[i];
}

static void gaps_grow(struct gaps_topics *topics)
{
    const struct gaps_topics old = *topics;
    if (old.capacity == 0) {
        crypto_shorthash_keygen(topics->secret);
    }
    topics->capacity = old.capacity > 0 ? 2 * old.capacity : 1024;
    topics->slots = calloc(topics->capacity, sizeof *topics->slots);
    if (topics->slots == NULL) {
        driver_fail(DRIVER_RETRY, "out of memory");
    }
    for (size_t i = 0; i < old.capacity; i++) {
        if (old.slots[i] != 0) {
            *gaps_slot(topics, old.slots[i]) = old.slots[i];
        }
    }
    free(old.slots);
}

bool gaps_topics_add(struct gaps_topics *topics, const char *topic)
{
    uint64_t hash = 0;
    if (2 * topics->count >= topics->capacity && topics->count < GAPS_TOPICS_MAX) {
        gaps_grow(topics);
    }
    (void)crypto_shorthash((unsigned char *)&hash, (const unsigned char *)topic, strlen(topic),
                           topics->secret);
    uint64_t *slot = gaps_slot(topics, hash | 1);
    const bool absent = *slot == 0;
    if (absent && topics->count < GAPS_TOPICS_MAX) {
        *slot = hash | 1;
        topics->count++;
    }
    return absent;
}

void gaps_topics_fini(struct gaps_topics *topics)
{
    free(topics->slots);
    *topics = (struct gaps_topics){.count = 0};
}
