/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the latest complete content of each series of names, in a hash table of fixed size. An
 * entry has only a checksum and the start of an id, so it needs no collection or erasure. */
#include "files/series.h"

#include "files/common.h"

enum {
    SERIES_CONTENT_BYTES_MIN = 16 << 10, /* A delta of less is not worth its round trips. */
    SERIES_HEX_DIGITS_MIN = 4,           /* As in a UUID. */
    SERIES_FAMILY_BYTES_MIN = 64 << 10,  /* Nor is a delta of less worth waiting for its base. */
    SERIES_BUCKETS = 4096,
    SERIES_ID_BYTES = 4,
    SERIES_ENTRY_BYTES = 4 + SERIES_ID_BYTES,
    SERIES_BUCKET_BYTES = 16 * SERIES_ENTRY_BYTES,
    SERIES_KEY_BYTES = 4
};

/* What the contents of a series have in common, from the most telling to the least. */
enum series_kind {
    SERIES_STEPS,   /* The path, apart from numbers that count steps. Shards thus stay apart. */
    SERIES_NAME,    /* The file name. */
    SERIES_NUMBERS, /* The path, apart from all numbers. */
    SERIES_SIZE,
    SERIES_DIRECTORY, /* The directory and the extension. */
    SERIES_KINDS
};
_Static_assert((int)SERIES_KINDS == (int)MSY_TRANSFER_GUESSES, "each kind gives one base");

static size_t series_span(meshsync_bytes path, size_t at, const char *set)
{
    size_t end = at;
    while (end < path.len && path.data[end] != 0 && strchr(set, path.data[end]) != NULL) {
        end++;
    }
    return end - at;
}

static bool series_is_letter(meshsync_bytes path, size_t at)
{
    return at < path.len && (path.data[at] | 0x20) >= 'a' && (path.data[at] | 0x20) <= 'z';
}

/* Returns the length of the number that begins at an offset, or 0. A number is a run of digits, a
 * hexadecimal word, or a metric as in "loss=-1.5e-05". */
static size_t series_number_len(meshsync_bytes path, size_t at)
{
    const bool is_metric = at > 0 && path.data[at - 1] == '=';
    size_t len = series_span(path, at, is_metric ? "0123456789.e+-" : "0123456789");
    while (len > 0 && strchr(".e+-", path.data[at + len - 1]) != NULL) {
        len--;
    }
    const size_t word =
        at > 0 && series_is_letter(path, at - 1) ? 0 : series_span(path, at, "0123456789abcdef");
    return word > len && word >= SERIES_HEX_DIGITS_MIN && !series_is_letter(path, at + word) &&
                   series_span(path, at, "abcdef") < word
               ? word
               : len;
}

/* Judges the number from `at` to `end` by the word before it, with at most one byte between. */
static enum msy_series_number series_classify(meshsync_bytes path, size_t at, size_t end)
{
    static const struct {
        const char *text;
        enum msy_series_number number;
    } words[] = {{"checkpoint", MSY_SERIES_STEP}, {"ckpt", MSY_SERIES_STEP},
                 {"epoch", MSY_SERIES_STEP},      {"iter", MSY_SERIES_STEP},
                 {"iteration", MSY_SERIES_STEP},  {"round", MSY_SERIES_STEP},
                 {"step", MSY_SERIES_STEP},       {"rank", MSY_SERIES_SHARD},
                 {"shard", MSY_SERIES_SHARD},     {"-of", MSY_SERIES_SHARD},
                 {"/_", MSY_SERIES_SHARD} /* As in __3_0.distcp. */};
    if (path.len - end >= 4 && memcmp(path.data + end, "-of-", 4) == 0) {
        return MSY_SERIES_SHARD;
    }
    at -= at > 0 && strchr("-_=./ ", path.data[at - 1]) != NULL;
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        const size_t len = strlen(words[i].text);
        if (len <= at && memcmp(path.data + at - len, words[i].text, len) == 0) {
            return words[i].number;
        }
    }
    return MSY_SERIES_OTHER;
}

/* Leaves out the numbers of the given kinds. Returns 0 if there is none. */
static uint32_t series_without(uint32_t crc, meshsync_bytes path, uint32_t numbers)
{
    size_t first = 0;
    for (size_t at = 0, end = 0; at<path.len; at = end> at ? end : at + 1) {
        end = at + series_number_len(path, at);
        if (end > at && (series_classify(path, at, end) & numbers) != 0) {
            crc = msy_crc32c(crc, path.data + first, at - first);
            first = end;
        }
    }
    return first > 0 ? msy_crc32c(crc, path.data + first, path.len - first) : 0;
}

/* Returns the checksum that names a series, or 0 if the content has none of this kind. */
static uint32_t series_of(const struct msy_cstore_place *place, uint64_t size, uint32_t kind)
{
    const meshsync_bytes path = place->path;
    const uint32_t crc = msy_crc32c(kind + 1, place->collection.data, place->collection.len);
    size_t name = path.len;
    size_t extension = path.len;
    uint8_t encoded[8];
    if (kind == SERIES_STEPS) {
        const uint32_t series = series_without(crc, path, MSY_SERIES_STEP);
        return series == 0 && series_without(crc, path, MSY_SERIES_SHARD) != 0
                   ? series_without(crc, path, MSY_SERIES_OTHER)
                   : series;
    }
    if (kind == SERIES_NUMBERS) {
        return series_without(crc, path, MSY_SERIES_ANY);
    }
    if (size <= MSY_CSTORE_PACKED_BYTES_MAX) {
        return 0; /* Small files are many, and seldom related. */
    }
    for (; name > 0 && path.data[name - 1] != '/'; name--) {
        extension = path.data[name - 1] == '.' && extension == path.len ? name - 1 : extension;
    }
    msy_put_be64(encoded, size);
    return kind == SERIES_SIZE   ? msy_crc32c(crc, encoded, sizeof encoded)
           : kind == SERIES_NAME ? msy_crc32c(crc, path.data + name, path.len - name)
                                 : msy_crc32c(msy_crc32c(crc, path.data, name),
                                              path.data + extension, path.len - extension);
}

static meshsync_bytes series_key(uint32_t series, uint8_t key[SERIES_KEY_BYTES])
{
    msy_put_be32(key, series % SERIES_BUCKETS);
    key[0] = 'w';
    key[1] = MSY_ROW_SERIES;
    return msy_bytes(key, SERIES_KEY_BYTES);
}

/* Reads the bucket of a series. Returns the offset of its entry, or the length of the bucket. */
static size_t series_read(struct msy_cstore *store, uint32_t series, struct msy_buf *bucket)
{
    uint8_t key[SERIES_KEY_BYTES];
    size_t at = 0;
    if (msy_cstore_row_get(store, series_key(series, key), bucket) != MESHSYNC_OK ||
        bucket->len % SERIES_ENTRY_BYTES != 0) {
        msy_buf_reset(bucket);
    }
    while (at < bucket->len && msy_get_be32(bucket->data + at) != series) {
        at += SERIES_ENTRY_BYTES;
    }
    return at;
}

/* Puts the entry first, so that a full bucket loses the series that has been idle longest. */
static void series_write(struct msy_cstore *store, uint32_t series, const uint8_t *id,
                         struct msy_buf *bucket)
{
    uint8_t key[SERIES_KEY_BYTES];
    uint8_t value[SERIES_BUCKET_BYTES];
    const size_t old = series_read(store, series, bucket);
    size_t len = SERIES_ENTRY_BYTES;
    msy_put_be32(value, series);
    memcpy(value + 4, id, SERIES_ID_BYTES);
    if (old < bucket->len && memcmp(bucket->data + old, value, SERIES_ENTRY_BYTES) == 0) {
        return;
    }
    for (size_t at = 0; at < bucket->len && len < sizeof value; at += SERIES_ENTRY_BYTES) {
        if (at != old) {
            memcpy(value + len, bucket->data + at, SERIES_ENTRY_BYTES);
            len += SERIES_ENTRY_BYTES;
        }
    }
    (void)msy_cstore_row_put(store, series_key(series, key), msy_bytes(value, len));
}

void msy_series_note(struct msy_cstore *store, struct msy_alloc *alloc,
                     const struct msy_content_root *root, const struct msy_cstore_place *place)
{
    struct msy_cstore_info info;
    struct msy_buf bucket;
    if (root->size < SERIES_CONTENT_BYTES_MIN ||
        msy_cstore_info(store, root, &info) != MESHSYNC_OK || !info.is_complete) {
        return;
    }
    struct msy_cstore_use use = {.replaced_ms = 0};
    if (place == NULL && msy_cstore_use_next(store, root, &use) != MESHSYNC_OK) {
        return;
    }
    msy_buf_init(&bucket, alloc, SERIES_BUCKET_BYTES);
    for (uint32_t kind = 0; kind < SERIES_KINDS; kind++) {
        const uint32_t series = series_of(place != NULL ? place : &use.place, root->size, kind);
        if (series != 0) {
            series_write(store, series, root->id, &bucket);
        }
    }
    msy_buf_fini(&bucket);
}

static void series_add_guess(struct msy_cstore *store, const uint8_t *entry,
                             struct msy_transfer_guess *guess)
{
    struct msy_cstore_info info = {.flags = 0};
    const uint8_t *id = entry + 4;
    for (uint32_t i = 0; i < guess->count; i++) {
        if (memcmp(guess->bases[i].id, id, SERIES_ID_BYTES) == 0) {
            return;
        }
    }
    memcpy(info.root.id, id, SERIES_ID_BYTES);
    if (msy_cstore_next(store, &info) == MESHSYNC_OK && info.is_complete && info.is_used &&
        memcmp(info.root.id, id, SERIES_ID_BYTES) == 0) {
        guess->series = guess->count == 0 ? entry[0] : guess->series;
        guess->bases[guess->count++] = info.root;
    }
}

void msy_series_guess(struct msy_cstore *store, struct msy_alloc *alloc,
                      const struct msy_content_root *root, struct msy_transfer_guess *guess)
{
    struct msy_buf bucket;
    *guess = (struct msy_transfer_guess){.count = 0};
    if (root->size < SERIES_CONTENT_BYTES_MIN) {
        return;
    }
    struct msy_cstore_use use = {.replaced_ms = 0};
    if (msy_cstore_use_next(store, root, &use) != MESHSYNC_OK) {
        return;
    }
    msy_buf_init(&bucket, alloc, SERIES_BUCKET_BYTES);
    for (uint32_t kind = 0; kind < SERIES_KINDS; kind++) {
        const uint32_t series = series_of(&use.place, root->size, kind);
        const size_t at = series != 0 ? series_read(store, series, &bucket) : bucket.len;
        if (at < bucket.len) {
            series_add_guess(store, bucket.data + at, guess);
        }
    }
    msy_buf_fini(&bucket);
}

/* A metric, as in "epoch=3-loss=0.25", changes with every step. */
static bool series_has_fraction(meshsync_bytes path)
{
    bool has = false;
    for (size_t at = 1; at + 1 < path.len && !has; at++) {
        has = path.data[at] == '.' && series_span(path, at - 1, "0123456789") > 0 &&
              series_span(path, at + 1, "0123456789") > 0 &&
              memchr(path.data + at, '/', path.len - at) == NULL;
    }
    return has;
}

uint32_t msy_series_family(struct msy_cstore *store, const struct msy_content_root *root)
{
    if (root->size <= SERIES_FAMILY_BYTES_MIN) {
        return 0;
    }
    struct msy_cstore_use use = {.replaced_ms = 0};
    if (msy_cstore_use_next(store, root, &use) != MESHSYNC_OK) {
        return 0;
    }
    const struct msy_cstore_place *place = &use.place;
    const uint32_t crc = msy_crc32c(1, place->collection.data, place->collection.len);
    uint32_t family =
        series_has_fraction(place->path) ? 0 : series_of(place, root->size, SERIES_STEPS);
    family =
        family != 0 ? family : series_without(crc, place->path, MSY_SERIES_STEP | MSY_SERIES_OTHER);
    return family != 0 ? family : series_of(place, root->size, SERIES_NAME);
}
