/* SPDX-License-Identifier: Apache-2.0 */
/* Packs and unpacks profiles. docs/internals/profile-format.md specifies the bytes. */
#include "ml/profile/profile.h"

#include <stdio.h>
#include <stdlib.h>

enum {
    ENCODING_VERSION = 1,
    ENCODING_LAST_SHIFT = 54, /* It leaves 1,024 possible keys. */
    ENCODING_REST_BIAS = 1024 /* Half the spacing of doubles just below 2^64. */
};
static const uint8_t encoding_magic[4] = {0x89, 'M', 'S', 'P'};

/* Release 0.3 refuses any other version, flag or trailing byte. The extension therefore travels in
 * the registers of extra columns, the carriers, which 0.3 takes for fields of a single row. */
#define CARRIER_PREFIX "meshsync.extension."
enum {
    CARRIER_BITS = 5, /* Per register. */
    CARRIER_BYTES = MSY_SUMMARY_REGISTERS * CARRIER_BITS / 8,
    CARRIER_ROWS_MIN = 10, /* With fewer rows, 0.3 could report a carrier as a new column. */
    EXTENSION_VERSION = 1
};
enum { EXTENSION_KEYED = 1, EXTENSION_DECLARED = 2 };
enum { EXTENSION_REPEATS_KEY = 1, EXTENSION_NUMERALS = 2 };

static bool carrier_named(const struct msy_profile_column *column)
{
    return strncmp(column->name, CARRIER_PREFIX, strlen(CARRIER_PREFIX)) == 0;
}

/* Nothing counts the distinct numbers in text, but a comparison must notice rounded ones. */
static bool encoding_has_registers(const struct msy_summary *summary, bool parsed)
{
    return parsed ? (summary->flags & MSY_SUMMARY_ROUNDED) != 0 : !msy_summary_is_exact(summary);
}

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

static void pack_summary(struct packer *packer, const struct msy_summary *summary, bool parsed)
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
    if (encoding_has_registers(summary, parsed)) {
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

static void pack_numerals(struct packer *packer, const struct msy_summary *strings)
{
    pack_varint(packer, strings->blanks);
    for (size_t i = 0; i < 2; i++) {
        const struct msy_summary *parsed = strings->parsed[i];
        pack_varint(packer, parsed == NULL ? 0 : parsed->count);
        if (parsed != NULL && parsed->count > 0) {
            pack_summary(packer, parsed, true);
        }
    }
}

/* Returns false if the profile needs no extension, or cannot have one. */
static bool pack_extension(struct packer *packer, const meshsync_profile *profile, bool numerals)
{
    bool needed = profile->keys.count > 0;
    pack_varint(packer, EXTENSION_VERSION);
    pack_varint(packer, profile->rows);
    pack_varint(packer, (uint64_t)profile->keyed * EXTENSION_KEYED +
                            (uint64_t)profile->declared * EXTENSION_DECLARED);
    pack_varint(packer, profile->keys.count);
    for (size_t i = 0; i < profile->keys.count; i++) {
        pack_text(packer, profile->keys.items[i]);
    }
    for (size_t i = 0; i < profile->columns_count; i++) {
        const struct msy_profile_column *column = &profile->columns[i];
        const struct msy_summary *strings = column->summaries[MESHSYNC_PROFILE_STRING];
        const bool repeats = column->key_cells == profile->rows;
        const bool parsed = numerals && strings != NULL && msy_summary_parsed(strings) != NULL &&
                            !msy_summary_lists_all(strings);
        if (carrier_named(column)) {
            return false;
        }
        if (repeats || parsed) {
            needed = true;
            pack_varint(packer, (uint64_t)repeats * EXTENSION_REPEATS_KEY +
                                    (uint64_t)parsed * EXTENSION_NUMERALS);
            pack_text(packer, column->name);
        }
        if (parsed) {
            pack_numerals(packer, strings);
        }
    }
    pack_varint(packer, 0);
    return needed && profile->rows >= CARRIER_ROWS_MIN;
}

/* Returns 0 if the carriers would exceed the limit on columns. */
static size_t pack_count_carriers(const meshsync_profile *profile, bool numerals)
{
    struct packer counter = {0};
    const bool needed = pack_extension(&counter, profile, numerals);
    const size_t count = (counter.len + CARRIER_BYTES - 1) / CARRIER_BYTES;
    return needed && profile->columns_count + count <= MESHSYNC_PROFILE_COLUMNS_MAX ? count : 0;
}

static void pack_carrier(struct packer *packer, size_t index, const uint8_t *part)
{
    /* One row with one string, in one bucket. No frequent strings or other values follow. */
    static const uint8_t head[] = {1, 0, 0, 0, 0, 0, 0, 1, MSY_SUMMARY_ROUNDED, 0, 1, 0, 1};
    static const uint8_t tail[] = {0, 0};
    uint8_t registers[MSY_SUMMARY_REGISTERS] = {0};
    char name[sizeof CARRIER_PREFIX + 20];
    for (size_t bit = 0; part != NULL && bit < (size_t)8 * CARRIER_BYTES; bit++) {
        registers[bit / CARRIER_BITS] |=
            (uint8_t)((part[bit / 8] >> bit % 8 & 1) << bit % CARRIER_BITS);
    }
    (void)snprintf(name, sizeof name, CARRIER_PREFIX "%zu", index);
    pack_text(packer, name);
    pack_bytes(packer, head, sizeof head);
    pack_bytes(packer, registers, sizeof registers);
    pack_bytes(packer, tail, sizeof tail);
}

/* Packing allocates nothing, so the extension waits at the end of the buffer. Each carrier is
 * larger than its part, and so overwrites only parts that have been read. */
static void pack_carriers(struct packer *packer, const meshsync_profile *profile, size_t count,
                          bool numerals)
{
    struct packer whole = {.len = packer->len};
    struct packer parts = {.capacity = count * CARRIER_BYTES};
    for (size_t i = 0; i < count; i++) {
        pack_carrier(&whole, i, NULL);
    }
    if (count == 0 || packer->out == NULL || whole.len > packer->capacity) {
        packer->len = whole.len;
        return;
    }
    parts.out = memset(packer->out + whole.len - parts.capacity, 0, parts.capacity);
    (void)pack_extension(&parts, profile, numerals);
    for (size_t i = 0; i < count; i++) {
        pack_carrier(packer, i, parts.out + i * CARRIER_BYTES);
    }
}

meshsync_status meshsync_profile_pack(const meshsync_profile *profile, uint8_t *out, size_t *len,
                                      meshsync_error *error)
{
    if (profile == NULL || len == NULL || (out == NULL && *len > 0)) {
        return msy_profile_null(__func__, error);
    }
    struct packer packer = {.capacity = *len};
    const size_t with_numerals = pack_count_carriers(profile, true);
    const size_t carriers = with_numerals > 0 ? with_numerals : pack_count_carriers(profile, false);
    packer.out = out;
    pack_bytes(&packer, encoding_magic, sizeof encoding_magic);
    pack_varint(&packer, ENCODING_VERSION);
    pack_varint(&packer, profile->rows);
    pack_varint(&packer, profile->columns_count + carriers);
    for (size_t i = 0; i < profile->columns_count; i++) {
        const struct msy_profile_column *column = &profile->columns[i];
        pack_text(&packer, column->name);
        pack_varint(&packer, column->cells);
        for (int32_t type = MESHSYNC_PROFILE_NUMBER; type < MSY_PROFILE_TYPES; type++) {
            const uint64_t count = msy_profile_count(column, type);
            pack_varint(&packer, count);
            if (count > 0 && type != MESHSYNC_PROFILE_OTHER) {
                pack_summary(&packer, column->summaries[type], false);
            }
        }
    }
    pack_carriers(&packer, profile, carriers, with_numerals > 0);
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
static bool unpack_summary(struct msy_cursor *cursor, struct msy_summary *summary, bool parsed)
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
    for (size_t i = 0; i < MSY_SUMMARY_REGISTERS && encoding_has_registers(summary, parsed); i++) {
        summary->registers[i] = (uint8_t)unpack_varint(cursor, 0, MSY_SUMMARY_TOP_RANK);
    }
    if (!msy_summary_is_ordered(summary)) {
        unpack_frequent(cursor, summary);
        return cursor->failed || !msy_summary_lists_all(summary) ||
               msy_summary_classify_listed(summary);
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
        if (type != MESHSYNC_PROFILE_OTHER &&
            !unpack_summary(cursor, column->summaries[type], false)) {
            return false;
        }
    }
    return true;
}

/* Returns false if out of memory, as do the next three functions. */
static bool unpack_numerals(struct msy_cursor *cursor, struct msy_summary *strings)
{
    static const int32_t types[2] = {MESHSYNC_PROFILE_NUMBER, MESHSYNC_PROFILE_TIME};
    if (strings == NULL || msy_summary_is_classified(strings)) {
        cursor->failed = true;
        return true;
    }
    strings->blanks = unpack_varint(cursor, 0, strings->count);
    strings->words = strings->count - strings->blanks;
    for (size_t i = 0; i < 2; i++) {
        const uint64_t count = unpack_varint(cursor, 0, strings->words);
        if (count == 0) {
            continue;
        }
        if (!msy_summary_reserve(&strings->parsed[i], types[i], 0)) {
            return false;
        }
        strings->words -= count;
        strings->parsed[i]->count = count;
        if (!unpack_summary(cursor, strings->parsed[i], true)) {
            return false;
        }
    }
    return true;
}

static bool unpack_keys(struct msy_cursor *cursor, meshsync_profile *profile)
{
    char texts[MESHSYNC_KEY_COLUMNS_MAX][MESHSYNC_COLUMN_NAME_BYTES_MAX + 1];
    const char *names[MESHSYNC_KEY_COLUMNS_MAX] = {NULL};
    const uint64_t flags = unpack_varint(cursor, 0, EXTENSION_KEYED | EXTENSION_DECLARED);
    const size_t count = unpack_varint(cursor, 0, MESHSYNC_KEY_COLUMNS_MAX);
    profile->keyed = (flags & EXTENSION_KEYED) != 0;
    profile->declared = (flags & EXTENSION_DECLARED) != 0;
    for (size_t i = 0; i < count; i++) {
        (void)unpack_text(cursor, texts[i], sizeof texts[i]);
        names[i] = texts[i];
    }
    return cursor->failed ||
           msy_profile_names_set(&profile->keys, names, count, NULL) == MESHSYNC_OK;
}

static bool unpack_extension(struct msy_cursor *cursor, meshsync_profile *profile)
{
    uint64_t flags = 0;
    /* If release 0.3 has merged other rows in, the extension does not describe them. */
    if (unpack_varint(cursor, 1, UINT64_MAX) != EXTENSION_VERSION ||
        unpack_varint(cursor, 1, profile->rows) != profile->rows) {
        return true;
    }
    bool good = unpack_keys(cursor, profile);
    while (good &&
           (flags = unpack_varint(cursor, 0, EXTENSION_REPEATS_KEY | EXTENSION_NUMERALS)) != 0) {
        char name[MESHSYNC_COLUMN_NAME_BYTES_MAX + 1];
        struct msy_profile_column *column =
            unpack_text(cursor, name, sizeof name) ? msy_profile_find(profile, name, 0) : NULL;
        if (column == NULL) {
            cursor->failed = true;
            break;
        }
        column->key_cells = (flags & EXTENSION_REPEATS_KEY) != 0 ? profile->rows : 0;
        good = (flags & EXTENSION_NUMERALS) == 0 ||
               unpack_numerals(cursor, column->summaries[MESHSYNC_PROFILE_STRING]);
    }
    return good;
}

/* Removes the carriers, and applies their extension unless release 0.3 has merged several. */
static bool unpack_carriers(struct msy_cursor *cursor, meshsync_profile *profile)
{
    uint8_t *bytes = NULL;
    size_t len = 0;
    bool merged = false;
    for (size_t i = 0; i < profile->columns_count;) {
        const struct msy_summary *carrier = profile->columns[i].summaries[MESHSYNC_PROFILE_STRING];
        if (carrier == NULL || carrier->flags != MSY_SUMMARY_ROUNDED ||
            !carrier_named(&profile->columns[i])) {
            i++;
            continue;
        }
        if (bytes == NULL && (bytes = calloc(profile->columns_count - i, CARRIER_BYTES)) == NULL) {
            return false;
        }
        for (size_t bit = 0; bit < (size_t)8 * CARRIER_BYTES; bit++) {
            const int set = carrier->registers[bit / CARRIER_BITS] >> bit % CARRIER_BITS & 1;
            bytes[len + bit / 8] |= (uint8_t)(set << bit % 8);
        }
        len += CARRIER_BYTES;
        merged = merged || carrier->count > 1;
        msy_profile_remove(profile, i);
    }
    bool good = true;
    if (len > 0 && !merged) {
        struct msy_cursor extension;
        msy_cursor_init(&extension, msy_bytes(bytes, len));
        good = unpack_extension(&extension, profile);
        (void)unpack_require(cursor, !extension.failed);
    }
    free(bytes);
    return good;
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
    profile->rows = unpack_varint(&cursor, 0, MSY_PROFILE_ROWS_MAX);
    for (uint64_t i = unpack_varint(&cursor, 0, MESHSYNC_PROFILE_COLUMNS_MAX);
         i > 0 && !cursor.failed; i--) {
        if (!unpack_column(&cursor, profile)) {
            return msy_ml_no_memory(error);
        }
    }
    if (!cursor.failed && !unpack_carriers(&cursor, profile)) {
        return msy_ml_no_memory(error);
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
