/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that the codecs restore every piece and suit their data, and that tensors match by name. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/entropy.h"
#include "content/content.h"
#include "wire/content_codec.h"

enum { BYTES = MSY_CODEC_PLAIN_BYTES_MAX };

static struct msy_alloc alloc;
static struct msy_codec *codec;
static uint8_t plain[BYTES], base[BYTES], decoded[BYTES];

static size_t round_trip(struct msy_codec_piece piece, struct msy_coding *coding)
{
    struct msy_codec_choice choice = {0};
    meshsync_bytes encoded = msy_codec_encode(codec, &choice, &piece, coding);
    assert_true(
        msy_codec_decode(codec, *coding, encoded, piece.base.data, decoded, piece.plain.len));
    assert_memory_equal(decoded, piece.plain.data, piece.plain.len);
    encoded.len--;
    assert_false(
        msy_codec_decode(codec, *coding, encoded, piece.base.data, decoded, piece.plain.len));
    return encoded.len + 1;
}

/* Makes words with one of four high bytes, and a base that differs from them by -4 to 3. */
static void make_words(size_t width)
{
    struct msy_prng prng;
    msy_prng_init(&prng, width);
    for (size_t at = 0; at < BYTES; at += width) {
        const uint64_t word = msy_prng_next(&prng) >> (70 - 8 * width);
        const uint64_t earlier = word + msy_prng_next(&prng) % 8 - 4;
        for (size_t i = 0; i < width; i++) {
            plain[at + i] = (uint8_t)(word >> 8 * i);
            base[at + i] = (uint8_t)(earlier >> 8 * i);
        }
    }
}

static void words_shrink_at_every_alignment(void **state)
{
    struct msy_coding coding;
    (void)state;
    for (size_t width = 2; width <= 8; width *= 2) {
        make_words(width);
        for (size_t skip = 0; skip < width; skip++) {
            struct msy_codec_piece piece = {.plain = {plain + skip, BYTES - 2 * skip}};
            assert_in_range(round_trip(piece, &coding), 1, BYTES - BYTES / width * 6 / 10);
            assert_int_equal(coding.kind, MSY_CODEC_PLANES);
            piece.base = msy_bytes(base + skip, piece.plain.len);
            assert_in_range(round_trip(piece, &coding), 1, BYTES / width / 2);
            assert_int_equal(coding.kind, MSY_CODEC_DELTA);
            piece.word_bytes = (uint8_t)width;
            piece.offset = skip;
            assert_in_range(round_trip(piece, &coding), 1, BYTES / width / 2);
        }
    }
}

static void text_keeps_shrinking_and_cannot_overflow(void **state)
{
    struct msy_coding coding;
    struct msy_codec_choice choice = {0};
    (void)state;
    for (size_t i = 0; i < BYTES; i++) {
        plain[i] = (uint8_t) "label,score\n"[i % 12];
    }
    for (size_t len = 1; len < 600; len++) {
        assert_in_range(round_trip((struct msy_codec_piece){.plain = {plain, len}}, &coding), 1,
                        64);
    }
    const meshsync_bytes encoded = msy_codec_encode(
        codec, &choice, &(struct msy_codec_piece){.plain = {plain, BYTES}}, &coding);
    assert_int_equal(coding.kind, MSY_CODEC_ZSTD);
    assert_false(msy_codec_decode(codec, coding, encoded, NULL, decoded + BYTES - 100, 100));
}

static size_t parse(struct msy_tensor_map *map, const char *json, size_t len)
{
    memset(plain, 0, 8);
    plain[0] = (uint8_t)len;
    memcpy(plain + 8, json, len);
    msy_tensor_map_init(map, &alloc, msy_bytes(plain, 8 + len), 8 + len + 24);
    return 8 + len;
}

static void tensors_match_by_name_type_and_shape(void **state)
{
    const char *before = "{\"a\":{\"dtype\":\"F32\",\"shape\":[2,2],\"data_offsets\":[0,16]},"
                         "\"b\":{\"dtype\":\"F16\",\"shape\":[4],\"data_offsets\":[16,24]}}";
    const char *after = "{\"__metadata__\": {\"shape\": \"\\\"}\"},"
                        "\"a\": {\"shape\": [2, 2], \"dtype\": \"F32\", \"data_offsets\": [8, 24]},"
                        "\"b\": {\"dtype\": \"BF16\", \"shape\": [4], \"data_offsets\": [0, 8]}}";
    struct msy_tensor_map map, earlier;
    (void)state;
    const size_t base_start = parse(&earlier, before, strlen(before));
    const size_t start = parse(&map, after, strlen(after));
    msy_tensor_map_match(&map, &earlier);
    const struct msy_tensor *b = msy_tensor_map_find(&map, 0);
    const struct msy_tensor *a = msy_tensor_map_find(&map, start + 8);
    assert_true(b != NULL && b->first == start && b->word_bytes == 2 && b->base_first == 0);
    assert_true(a != NULL && a->word_bytes == 4 && a->base_first == base_start);
    assert_null(msy_tensor_map_find(&map, start + 24));
    msy_tensor_map_fini(&map);
    msy_tensor_map_fini(&earlier);
    for (size_t len = 0; len < strlen(after); len++) {
        (void)parse(&map, after, len);
        assert_null(msy_tensor_map_find(&map, 0));
        msy_tensor_map_fini(&map);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(words_shrink_at_every_alignment),
                                       cmocka_unit_test(text_keeps_shrinking_and_cannot_overflow),
                                       cmocka_unit_test(tensors_match_by_name_type_and_shape)};
    msy_alloc_init(&alloc, NULL, NULL, 0);
    if (msy_codec_new(&alloc, &codec) != MESHSYNC_OK) {
        return 1;
    }
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);
    msy_codec_free(codec);
    return failed;
}
