/* SPDX-License-Identifier: Apache-2.0 */
/* Packs and unpacks profiles. docs/internals/profile-format.md specifies the bytes. */
#include "ml/profile/profile.h"

#include <stdlib.h>

enum {
    ENCODING_VERSION = 1,
    ENCODING_LAST_SHIFT = 54, /* It leaves 1,024 possible keys. */
    ENCODING_REST_BIAS = 1024 /* Half the spacing of doubles just below 2^64. */
};
static const uint8_t encoding_magic[4] = {0x89, 'M', 'S', 'P'};

/* ---- Packing ---- */

/* Counts all bytes, and stores those that fit. */
struct packer {
    uint8_t *out;
    size_t capacity;
    size_t len;
};

static void pack_bytes(struct packer *packer, const void *data, size_t len)
{
    if (packer->out != NULL && packer->len + len <= packer->capacity) {
        memcpy(packer->out + packer->len, data, len);
    }
    packer->len += len;
}

static void pack_varint(struct packer *packer, uint64_t number)
{
    uint8_t bytes[MSY_VARINT_BYTES_MAX];
    pack_bytes(packer, bytes, msy_put_varint(bytes, number));
}

static void pack_text(struct packer *packer, const char *text)
{
    pack_varint(packer, strlen(text));
    pack_bytes(packer, text, strlen(text));
}

static void pack_extreme(struct packer *packer, struct msy_extreme extreme)
{
    pack_varint(packer, msy_histogram_key(extreme.value));
    pack_varint(packer, (uint64_t)extreme.rest + ENCODING_REST_BIAS);
}

static void pack_summary(struct packer *packer, const struct msy_summary *summary)
{
    struct msy_buckets buckets;
    msy_histogram_sort(&summary->histogram, 0, &buckets);
    pack_varint(packer, summary->flags);
    pack_varint(packer, buckets.shift);
    pack_varint(packer, buckets.count);
    for (uint32_t i = 0; i < buckets.count; i++) {
        pack_varint(packer, buckets.items[i].key - (i == 0 ? 0 : buckets.items[i - 1].key));
        pack_varint(packer, buckets.items[i].count);
    }
    if (!msy_summary_is_exact(summary)) {
        pack_bytes(packer, summary->registers, sizeof summary->registers);
    }
    if (msy_summary_is_ordered(summary)) {
        pack_extreme(packer, summary->min);
        pack_extreme(packer, summary->max);
        pack_varint(packer, summary->finite);
        pack_varint(packer, msy_histogram_key(summary->mean));
        pack_varint(packer, msy_histogram_key(summary->squares));
        return;
    }
    pack_varint(packer, summary->frequent->count);
    for (uint32_t i = 0; i < summary->frequent->count; i++) {
        pack_varint(packer, summary->frequent->hashes[i]);
        pack_varint(packer, summary->frequent->counts[i]);
        pack_text(packer, summary->frequent->labels[i]);
    }
}

meshsync_status meshsync_profile_pack(const meshsync_profile *profile, uint8_t *out, size_t *len,
                                      meshsync_error *error)
{
    if (profile == NULL || len == NULL || (out == NULL && *len > 0)) {
        return msy_profile_null(__func__, error);
    }
    struct packer packer = {.capacity = *len};
    packer.out = out;
    pack_bytes(&packer, encoding_magic, sizeof encoding_magic);
    pack_varint(&packer, ENCODING_VERSION);
    pack_varint(&packer, profile->rows);
    pack_varint(&packer, profile->columns_count);
    for (size_t i = 0; i < profile->columns_count; i++) {
        const struct msy_profile_column *column = &profile->columns[i];
        pack_text(&packer, column->name);
        pack_varint(&packer, column->cells);
        for (int32_t type = MESHSYNC_PROFILE_NUMBER; type < MSY_PROFILE_TYPES; type++) {
            const uint64_t count = msy_profile_count(column, type);
            pack_varint(&packer, count);
            if (count > 0 && type != MESHSYNC_PROFILE_OTHER) {
                pack_summary(&packer, column->summaries[type]);
            }
        }
    }
    *len = packer.len;
    return packer.len <= packer.capacity
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_LIMIT, "the profile needs a buffer of %zu bytes",
                          packer.len);
}

/* ---- Unpacking: malformed input marks the cursor as failed ---- */

static bool unpack_require(struct msy_cursor *cursor, bool condition)
{
    cursor->failed = cursor->failed || !condition;
    return !cursor->failed;
}

/* Returns 0 on failure. */
static uint64_t unpack_varint(struct msy_cursor *cursor, uint64_t least, uint64_t most)
{
    uint64_t number = 0;
    const bool read = msy_cursor_varint(cursor, &number);
    return unpack_require(cursor, read && number >= least && number <= most) ? number : 0;
}

static double unpack_double(struct msy_cursor *cursor, double least)
{
    return msy_histogram_number(
        unpack_varint(cursor, msy_histogram_key(least), msy_histogram_key(HUGE_VAL)));
}

static bool unpack_text(struct msy_cursor *cursor, char *text, size_t size)
{
    const size_t len = unpack_varint(cursor, 0, size - 1);
    text[len] = '\0';
    return unpack_require(cursor, msy_cursor_copy(cursor, text, len) && strlen(text) == len &&
                                      msy_utf8_valid(msy_bytes(text, len)));
}

static struct msy_extreme unpack_extreme(struct msy_cursor *cursor, double least, uint64_t bucket,
                                         uint32_t shift)
{
    const double value = unpack_double(cursor, least);
    const int32_t rest =
        (int32_t)unpack_varint(cursor, 0, UINT64_C(2) * ENCODING_REST_BIAS) - ENCODING_REST_BIAS;
    const uint64_t key = msy_histogram_key(value);
    (void)unpack_require(cursor,
                         key >> shift == bucket && key != msy_histogram_key(-0.0) &&
                             (rest == 0 || (fabs(value) >= 0x1p53 && fabs(value) <= 0x1p64)));
    return (struct msy_extreme){value, rest};
}

static void unpack_frequent(struct msy_cursor *cursor, struct msy_summary *summary)
{
    uint64_t left = summary->count;
    for (uint64_t i = unpack_varint(cursor, 0, MESHSYNC_PROFILE_FREQUENT_MAX); i > 0; i--) {
        char label[MESHSYNC_PROFILE_TEXT_BYTES_MAX];
        const uint64_t hash = unpack_varint(cursor, 0, UINT64_MAX);
        const uint64_t count = unpack_varint(cursor, 1, left);
        if (unpack_text(cursor, label, sizeof label) &&
            unpack_require(cursor, msy_frequent_find(summary->frequent, hash) < 0 &&
                                       count <= msy_histogram_count(&summary->histogram, hash))) {
            msy_frequent_add(summary->frequent, hash, msy_key_name(label), count);
        }
        left -= count;
    }
}

/* Returns false if out of memory. */
static bool unpack_summary(struct msy_cursor *cursor, struct msy_summary *summary)
{
    summary->flags =
        (uint32_t)unpack_varint(cursor, 0, MSY_SUMMARY_FRACTIONS | MSY_SUMMARY_ROUNDED);
    const uint32_t shift = (uint32_t)unpack_varint(cursor, 0, ENCODING_LAST_SHIFT);
    const uint32_t buckets = (uint32_t)unpack_varint(cursor, 1, MESHSYNC_PROFILE_BUCKETS_MAX);
    uint64_t left = summary->count;
    uint64_t first = 0;
    uint64_t key = 0;
    if (!msy_histogram_reserve(&summary->histogram, buckets)) {
        return false;
    }
    summary->histogram.shift = shift;
    for (uint32_t i = 0; i < buckets && !cursor->failed; i++) {
        key += unpack_varint(cursor, i > 0, (UINT64_MAX >> shift) - key);
        const uint64_t count = unpack_varint(cursor, 1, left);
        first = i == 0 ? key : first;
        left -= count;
        (void)msy_histogram_add(&summary->histogram, key << shift, count);
        msy_summary_observe(summary, key); /* An exact summary does not store its registers. */
    }
    (void)unpack_require(cursor, left == 0);
    for (size_t i = 0; i < MSY_SUMMARY_REGISTERS && !msy_summary_is_exact(summary); i++) {
        summary->registers[i] = (uint8_t)unpack_varint(cursor, 0, MSY_SUMMARY_TOP_RANK);
    }
    if (!msy_summary_is_ordered(summary)) {
        unpack_frequent(cursor, summary);
        return true;
    }
    summary->min = unpack_extreme(cursor, -HUGE_VAL, first, shift);
    summary->max = unpack_extreme(cursor, summary->min.value, key, shift);
    summary->finite = unpack_varint(cursor, 0, summary->count);
    summary->mean = unpack_double(cursor, -HUGE_VAL);
    summary->squares = unpack_double(cursor, 0);
    (void)unpack_require(cursor, isfinite(summary->mean));
    return true;
}

/* Returns false if out of memory. */
static bool unpack_column(struct msy_cursor *cursor, meshsync_profile *profile)
{
    char name[MESHSYNC_COLUMN_NAME_BYTES_MAX + 1];
    int32_t at = 0;
    if (!unpack_text(cursor, name, sizeof name) ||
        !unpack_require(cursor, msy_profile_find(profile, name, 0) == NULL)) {
        return true;
    }
    if (msy_profile_ensure(profile, name, &at, NULL) != MESHSYNC_OK) {
        return false;
    }
    struct msy_profile_column *column = &profile->columns[at];
    column->cells = unpack_varint(cursor, 0, profile->rows);
    for (int32_t type = MESHSYNC_PROFILE_NUMBER; type < MSY_PROFILE_TYPES; type++) {
        const uint64_t count = unpack_varint(cursor, 0, column->cells - msy_profile_values(column));
        if (count == 0) {
            continue;
        }
        if (!msy_summary_reserve(&column->summaries[type], type, 0)) {
            return false;
        }
        column->summaries[type]->count = count;
        if (type != MESHSYNC_PROFILE_OTHER && !unpack_summary(cursor, column->summaries[type])) {
            return false;
        }
    }
    return true;
}

static meshsync_status unpack_profile(meshsync_bytes bytes, meshsync_profile *profile,
                                      meshsync_error *error)
{
    struct msy_cursor cursor;
    msy_cursor_init(&cursor, bytes);
    const uint8_t *magic = msy_cursor_take(&cursor, sizeof encoding_magic);
    if (magic == NULL || memcmp(magic, encoding_magic, sizeof encoding_magic) != 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the value is not a profile");
    }
    if (unpack_varint(&cursor, 1, UINT64_MAX) > ENCODING_VERSION) {
        return msy_fail(
            error, MESHSYNC_E_UNSUPPORTED,
            "the profile has the format of a later release; upgrade meshsync to read it");
    }
    profile->unpacked = true;
    profile->rows = unpack_varint(&cursor, 0, MSY_PROFILE_ROWS_MAX);
    for (uint64_t i = unpack_varint(&cursor, 0, MESHSYNC_PROFILE_COLUMNS_MAX);
         i > 0 && !cursor.failed; i--) {
        if (!unpack_column(&cursor, profile)) {
            return msy_ml_no_memory(error);
        }
    }
    if (!unpack_require(&cursor, msy_cursor_left(&cursor) == 0)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "the profile is truncated or damaged near byte %zu; profile the rows again",
                        (size_t)(cursor.at - bytes.data));
    }
    return MESHSYNC_OK;
}

meshsync_status meshsync_profile_unpack(meshsync_bytes bytes, meshsync_profile **profile,
                                        meshsync_error *error)
{
    if (msy_ml_check_bytes(bytes, "bytes", error) != MESHSYNC_OK) {
        return MESHSYNC_E_INVALID;
    }
    if (profile == NULL) {
        return msy_profile_null(__func__, error);
    }
    meshsync_status status = meshsync_profile_new(NULL, profile, error);
    if (status == MESHSYNC_OK && (status = unpack_profile(bytes, *profile, error)) != MESHSYNC_OK) {
        meshsync_profile_free(*profile);
        *profile = NULL;
    }
    return status;
}
