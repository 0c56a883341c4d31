/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes a dead letter without allocating memory. */
#include "base/dead_letter.h"

#include <string.h>

#include "base/buf.h"

uint64_t msy_letter_time_us(meshsync_bytes stored)
{
    uint64_t time_us = 0;
    for (size_t i = 0; i < MSY_LETTER_TIME_DIGITS; i++) {
        if (i == stored.len || stored.data[i] < '0' || stored.data[i] > '9' ||
            time_us >= UINT64_MAX / 10) {
            return 0;
        }
        time_us = 10 * time_us + (uint64_t)(stored.data[i] - '0');
    }
    return time_us;
}

struct msy_json_span msy_letter_json(meshsync_bytes stored)
{
    if (stored.len <= MSY_LETTER_TIME_DIGITS) {
        return (struct msy_json_span){"", 0};
    }
    return (struct msy_json_span){(const char *)stored.data + MSY_LETTER_TIME_DIGITS,
                                  stored.len - MSY_LETTER_TIME_DIGITS};
}

/* Leaves a string in letter->scratch. */
static bool letter_string(struct msy_letter *letter, struct msy_json_span value, size_t *len)
{
    return value.at[0] == '"' && value.len < sizeof letter->scratch &&
           msy_json_decode(value, letter->scratch, len);
}

static struct msy_json_span letter_member(struct msy_letter *letter, struct msy_json_span object,
                                          const char *wanted)
{
    struct msy_json_span name, value;
    size_t len = 0;
    const bool is_object = object.at[0] == '{';
    while (is_object && msy_json_next(&object, &name, &value)) {
        if (letter_string(letter, name, &len) &&
            msy_bytes_equal(msy_bytes(letter->scratch, len), msy_key_name(wanted))) {
            return value;
        }
    }
    return (struct msy_json_span){"null", 4};
}

static bool letter_name(struct msy_letter *letter, struct msy_json_span object, const char *member,
                        char *out, size_t capacity)
{
    size_t len = 0;
    if (!letter_string(letter, letter_member(letter, object, member), &len) || len >= capacity) {
        return false;
    }
    memcpy(out, letter->scratch, len + 1);
    return strlen(out) == len;
}

static bool letter_key(struct msy_letter *letter, struct msy_json_span key)
{
    size_t len = 0;
    if (letter_string(letter, key, &len) && len <= sizeof letter->key) {
        memcpy(letter->key, letter->scratch, len);
        letter->key_len = len;
        return true;
    }
    return letter_string(letter, letter_member(letter, key, "b64"), &len) &&
           msy_base64url_decode(letter->scratch, len, letter->key, sizeof letter->key,
                                &letter->key_len);
}

bool msy_letter_decode(meshsync_bytes stored, struct msy_letter *letter)
{
    struct msy_json_span json = msy_letter_json(stored);
    letter->time_us = msy_letter_time_us(stored);
    if (letter->time_us == 0 || !msy_json_valid(&json, MSY_JSON_DEPTH_MAX)) {
        return false;
    }
    letter->has_key =
        letter_name(letter, json, "collection", letter->collection, sizeof letter->collection) &&
        letter_key(letter, letter_member(letter, json, "key"));
    return letter_name(letter, json, "connector", letter->connector, sizeof letter->connector) &&
           letter_name(letter, json, "space_id", letter->space_id, sizeof letter->space_id);
}
