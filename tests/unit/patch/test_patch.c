/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that patches restore their targets, cost about what changed, and keep ranges cheap. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/entropy.h"
#include "patch/coder.h"
#include "patch/word_layout.h"
#include "unit/patch/patch_kit.h"

enum { KIB = 1 << 10, MIB = 1 << 20, BYTES_MAX = 5 * MIB, LINKS = 31 };

static struct msy_alloc alloc, outside;
static struct msy_prng prng;
static struct msy_buf encoded, decoded;
static uint8_t base[BYTES_MAX], target[BYTES_MAX];

static void fill_random(uint8_t *bytes, size_t len)
{
    for (size_t at = 0; at < len; at += 8) {
        const uint64_t word = msy_prng_next(&prng);
        memcpy(bytes + at, &word, len - at < 8 ? len - at : 8);
    }
}

static void fill_text(uint8_t *bytes, size_t len)
{
    static const char *const words[] = {"label ", "score ", "a ", "image ", "of\n", "cat ", "7 "};
    for (size_t at = 0; at < len;) {
        for (const char *word = words[msy_prng_next(&prng) % 7]; *word != '\0' && at < len;) {
            bytes[at++] = (uint8_t)*word++;
        }
    }
}

static float random_unit(void)
{
    return (float)(int32_t)msy_prng_next(&prng) / 2147483648.0f;
}

/* Writes the top `width` bytes of random floats, and of the same after a step of up to `rate`. */
static void fill_weights(uint8_t *before, uint8_t *after, size_t len, size_t width, float rate)
{
    for (size_t i = 0; i < len / width; i++) {
        const float weight = (random_unit() + random_unit()) / 8;
        const float moved = weight + rate * random_unit();
        uint32_t bits = 0;
        memcpy(&bits, &weight, 4);
        msy_word_put(before, i, width, bits >> (32 - 8 * width));
        memcpy(&bits, &moved, 4);
        msy_word_put(after, i, width, bits >> (32 - 8 * width));
    }
}

static struct msy_patch_job job_for(const struct msy_patch_chain *from,
                                    const struct msy_patch_chain *to)
{
    return (struct msy_patch_job){.target_root = patch_kit_root(*(meshsync_bytes *)to->plain.user),
                                  .base_root = patch_kit_root(*(meshsync_bytes *)from->plain.user),
                                  .target = to,
                                  .base = from,
                                  .threads = 2};
}

/* Returns the size of the patch, which stays in `encoded`. */
static size_t round_trip(size_t base_len, size_t target_len)
{
    meshsync_bytes old = {base, base_len}, new = {target, target_len};
    const struct msy_patch_chain from = {.plain = patch_kit_source(&old)};
    const struct msy_patch_chain to = {.plain = patch_kit_source(&new)};
    const struct msy_patch_job job = job_for(&from, &to);
    assert_int_equal(patch_kit_write(&alloc, &job, &encoded), MESHSYNC_OK);
    assert_int_equal(patch_kit_apply(&alloc, old, msy_buf_bytes(&encoded), &decoded), MESHSYNC_OK);
    assert_true(msy_bytes_equal(msy_buf_bytes(&decoded), new));
    assert_int_equal(alloc.bytes_used, 0);
    return encoded.len;
}

static size_t count_changed(size_t len, size_t width)
{
    size_t count = 0;
    for (size_t at = 0; at + width <= len; at += width) {
        count += memcmp(base + at, target + at, width) != 0;
    }
    return count;
}

static void a_changed_weight_costs_about_a_byte(void **state)
{
    const size_t len = MIB + 100 * KIB;
    (void)state;
    for (size_t lead = 0; lead < 2; lead++) {
        fill_weights(base + lead, target + lead, len, 2, 6e-6f);
        const size_t changed = count_changed(len, 2);
        assert_in_range(changed, len / 400, len / 20);
        assert_in_range(round_trip(len + 1, len + 1), 1, changed * 5 / 4);
    }
    fill_weights(base, target, len, 4, 1e-4f);
    assert_in_range(round_trip(len, len), 1, len / 2);
    assert_in_range(round_trip(0, len), 1, len * 9 / 10);
}

static void moved_tensors_are_found_although_they_changed(void **state)
{
    const size_t first = 700 * KIB, second = 900 * KIB, header = 5000;
    (void)state;
    fill_weights(base, target + header + second, first, 2, 1e-4f);
    fill_weights(base + first, target + header, second, 2, 1e-4f);
    fill_text(target, header);
    const size_t moved = round_trip(first + second, header + first + second);
    fill_weights(base, target, first + second, 2, 1e-4f);
    assert_in_range(moved, 1, round_trip(first + second, first + second) * 11 / 10 + header);
}

static void edits_cost_their_new_bytes(void **state)
{
    size_t from = 0, to = 0, added = 0;
    (void)state;
    fill_random(base, BYTES_MAX);
    for (size_t edit = 0; edit < 20; edit++) {
        const size_t kept = 20 * KIB + msy_prng_next(&prng) % (200 * KIB);
        const size_t new_len = edit % 3 == 0 ? 0 : msy_prng_next(&prng) % (edit * KIB);
        memcpy(target + to, base + from, kept);
        fill_random(target + to + kept, new_len);
        from += kept + msy_prng_next(&prng) % (20 * KIB);
        to += kept + new_len;
        added += new_len;
    }
    assert_in_range(round_trip(from, to), added, added + 4 * KIB);
    memcpy(target, base, MIB);
    assert_int_equal(round_trip(MIB, MIB), MSY_CONTENT_INLINE_BYTES_MAX + 1);
    assert_in_range(round_trip(200, 20 * KIB), 20 * KIB - 200, 20 * KIB + 140);
}

static void a_change_in_every_line_still_uses_the_base(void **state)
{
    const size_t lines = 4000, len = 100;
    (void)state;
    fill_random(base, lines * len);
    for (size_t line = 0; line < lines; line++) {
        memcpy(target + line * (len + 1), base + line * len, len);
        target[line * (len + 1) + len] = '\r';
    }
    assert_in_range(round_trip(lines * len, lines * (len + 1)), 1, lines * len / 10);
}

static void threads_do_not_change_the_bytes(void **state)
{
    meshsync_bytes old = {base, BYTES_MAX}, new = {target, BYTES_MAX - 777};
    const struct msy_patch_chain from = {.plain = patch_kit_source(&old)};
    const struct msy_patch_chain to = {.plain = patch_kit_source(&new)};
    uint64_t estimate = 0;
    (void)state;
    fill_random(base, old.len);
    memcpy(target, base + 777, new.len);
    fill_text(target + 2 * MIB - KIB, 9 * KIB);
    struct msy_patch_job job = job_for(&from, &to);
    job.threads = 1;
    assert_int_equal(patch_kit_write(&alloc, &job, &encoded), MESHSYNC_OK);
    job.threads = 3;
    assert_int_equal(patch_kit_write(&alloc, &job, &decoded), MESHSYNC_OK);
    assert_true(msy_bytes_equal(msy_buf_bytes(&encoded), msy_buf_bytes(&decoded)));
    job = job_for(&to, &to);
    assert_int_equal(msy_patch_estimate(&alloc, &job, &estimate, NULL), MESHSYNC_OK);
    assert_in_range(estimate, 1, KIB);
    job.base = NULL;
    assert_int_equal(msy_patch_estimate(&alloc, &job, &estimate, NULL), MESHSYNC_OK);
    assert_in_range(estimate, new.len - 20 * KIB, new.len + KIB);
}

static void vectors_do_not_change_the_bytes(void **state)
{
    static uint8_t out[2][64 * KIB], bytes[32 * KIB];
    struct msy_coder *coder = msy_coder_new(&alloc, true);
    struct msy_differences *work = &coder->differences;
    (void)state;
    for (size_t round = 0; round < 120; round++) {
        const size_t width = (size_t)1 << round % 3;
        const size_t len = 1 + msy_prng_next(&prng) % (round < 30 ? 300 : sizeof bytes);
        size_t lens[2];
        fill_weights(base, target, len + 4, width, round % 2 == 0 ? 0 : 3e-6f);
        /* Zeros share their group with the padding of the last tile. */
        memset(base + len / 2, 0, len / 8);
        memset(target + len / 2, 0, len / 8);
        for (size_t i = 0; i <= len / 100; i++) {
            target[msy_prng_next(&prng) % len] = (uint8_t)msy_prng_next(&prng);
        }
        for (size_t way = 0; way < 2; way++) {
            work->uses_vectors = way == 1 && msy_differences_have_vectors();
            lens[way] =
                msy_differences_encode(work, base, msy_bytes(target, len), out[way], sizeof *out);
            memcpy(bytes, base, len);
            assert_true(msy_differences_decode(work, msy_bytes(out[way], lens[way]), bytes, len));
            assert_memory_equal(bytes, target, len);
        }
        assert_true(msy_bytes_equal(msy_bytes(out[0], lens[0]), msy_bytes(out[1], lens[1])));
    }
    msy_coder_free(coder);
}

static void known_matches_need_no_bytes_of_the_base(void **state)
{
    meshsync_bytes old = {base, 2 * MIB}, new = {target, MIB + 300 * KIB};
    const struct msy_patch_chain from = {.plain = patch_kit_source(&old)};
    const struct msy_patch_chain to = {.plain = patch_kit_source(&new)};
    struct msy_patch_match matches[] = {{5, MIB, 200 * KIB}, {300 * KIB, 9, MIB - 3}};
    (void)state;
    fill_random(base, old.len);
    fill_text(target, new.len);
    for (size_t i = 0; i < 2; i++) {
        memcpy(target + matches[i].offset, base + matches[i].base_offset, (size_t)matches[i].len);
    }
    struct msy_patch_job job = job_for(&from, &to);
    job.base = NULL;
    job.matches = matches;
    job.matches_count = 2;
    assert_int_equal(patch_kit_write(&alloc, &job, &encoded), MESHSYNC_OK);
    assert_in_range(encoded.len, 1, 30 * KIB);
    assert_int_equal(patch_kit_apply(&alloc, old, msy_buf_bytes(&encoded), &decoded), MESHSYNC_OK);
    matches[1].base_offset = old.len - 1;
    assert_int_equal(patch_kit_write(&alloc, &job, &encoded), MESHSYNC_E_INVALID);
}

/* A chain whose sources fail unless msy_patch_needs() has announced the range. */
static struct link {
    struct msy_buf buf;
    struct msy_patch *patch;
    struct msy_buf announced; /* Of struct msy_patch_range. */
} links[LINKS];
static bool is_guarded;
static uint64_t announced_bytes;

static meshsync_status link_read(void *user, uint64_t offset, void *buffer, size_t len)
{
    const struct link *link = user;
    meshsync_bytes bytes = msy_buf_bytes(&link->buf);
    bool is_allowed = !is_guarded;
    for (size_t at = 0; at < link->announced.len; at += sizeof(struct msy_patch_range)) {
        struct msy_patch_range range;
        memcpy(&range, link->announced.data + at, sizeof range);
        is_allowed |= range.first <= offset && offset + len <= range.end;
    }
    return is_allowed ? patch_kit_read(&bytes, offset, buffer, len) : MESHSYNC_E_NOT_FOUND;
}

static meshsync_status link_announce(void *user, int32_t link, struct msy_patch_range range)
{
    (void)user;
    assert_in_range(link, 0, LINKS - 1);
    announced_bytes += range.end - range.first;
    return msy_buf_append(&links[link].announced, &range, sizeof range);
}

/* Appends the first `len` bytes of `target` as the next version. The chain itself is the base. */
static void chain_extend(struct msy_patch_chain *chain, size_t len)
{
    meshsync_bytes new = {target, len};
    struct link *link = &links[chain->count];
    const struct msy_patch_chain to = {.plain = patch_kit_source(&new)};
    struct msy_patch_job job = {.target_root = patch_kit_root(new), .target = &to, .base = chain};
    if (chain->count > 0) {
        job.base_root = msy_patch_footer(chain->patches[chain->count - 1])->target;
    }
    msy_buf_init(&link->buf, &outside, SIZE_MAX);
    msy_buf_init(&link->announced, &outside, SIZE_MAX);
    assert_int_equal(patch_kit_write(&alloc, &job, &link->buf), MESHSYNC_OK);
    const struct msy_patch_source source = {link_read, link, link->buf.len};
    assert_int_equal(msy_patch_open(&alloc, &source, &link->patch, NULL), MESHSYNC_OK);
    chain->patches[chain->count++] = link->patch;
}

static void chain_check_range(const struct msy_patch_chain *chain, size_t first, size_t len)
{
    struct msy_patch_reader *reader = NULL;
    const struct msy_patch_range range = {first, first + len};
    for (uint32_t i = 0; i < chain->count; i++) {
        msy_buf_reset(&links[i].announced);
    }
    announced_bytes = 0;
    assert_int_equal(msy_patch_needs(&alloc, chain, range, link_announce, NULL), MESHSYNC_OK);
    assert_int_equal(msy_patch_reader_new(&alloc, chain, &reader, NULL), MESHSYNC_OK);
    is_guarded = true;
    assert_int_equal(msy_patch_read(reader, first, base, len, NULL), MESHSYNC_OK);
    is_guarded = false;
    assert_true(msy_bytes_equal(msy_bytes(base, len), msy_bytes(target + first, len)));
    assert_int_equal(msy_patch_read(reader, BYTES_MAX, base, 1, NULL), MESHSYNC_E_INVALID);
    msy_patch_reader_free(reader);
}

static void chain_close(const struct msy_patch_chain *chain)
{
    for (uint32_t i = 0; i < chain->count; i++) {
        msy_patch_close(links[i].patch);
        msy_buf_fini(&links[i].buf);
        msy_buf_fini(&links[i].announced);
    }
    assert_int_equal(alloc.bytes_used, 0);
}

static void a_range_of_a_long_chain_needs_few_bytes(void **state)
{
    struct msy_patch_chain chain = {.count = 0};
    struct msy_patch_reader *reader = NULL;
    size_t len = 2 * MIB + 500 * KIB;
    (void)state;
    fill_random(target, len);
    chain_extend(&chain, len);
    while (chain.count < LINKS) {
        const size_t at = msy_prng_next(&prng) % len, added = 1 + msy_prng_next(&prng) % 3000;
        memmove(target + at + added, target + at, len - at);
        fill_text(target + at, added);
        len += added;
        target[msy_prng_next(&prng) % len]++;
        chain_extend(&chain, len);
        assert_in_range(links[chain.count - 1].buf.len, 1, 8 * KIB);
    }
    chain_check_range(&chain, MIB + 17, 100);
    assert_in_range(announced_bytes, MIB / 2, MIB + 400 * KIB);
    chain_check_range(&chain, MIB - 1, len - MIB + 1);
    chain.patches[7] = chain.patches[8];
    assert_int_equal(msy_patch_reader_new(&alloc, &chain, &reader, NULL), MESHSYNC_E_STORE_CORRUPT);
    chain_close(&chain);
}

static void damage_never_passes(void **state)
{
    const meshsync_bytes old = {base, 48 * KIB};
    (void)state;
    fill_weights(base, target, old.len, 2, 1e-5f);
    memcpy(target, base + 9 * KIB, 9 * KIB);
    const size_t len = round_trip(old.len, old.len);
    for (size_t at = 0; at < len; at += at + 130 < len ? 5 : 1) {
        const uint8_t flip = (uint8_t)(1u << at % 8);
        encoded.data[at] ^= flip;
        const meshsync_status status =
            patch_kit_apply(&alloc, old, msy_buf_bytes(&encoded), &decoded);
        /* Padding and the base's id do not affect the result. */
        assert_true(status == MESHSYNC_OK
                        ? msy_bytes_equal(msy_buf_bytes(&decoded), msy_bytes(target, old.len))
                        : status == MESHSYNC_E_STORE_CORRUPT || status == MESHSYNC_E_STORE_VERSION);
        encoded.data[at] ^= flip;
    }
    base[old.len - 1] ^= 1;
    assert_int_equal(patch_kit_apply(&alloc, old, msy_buf_bytes(&encoded), &decoded),
                     MESHSYNC_E_STORE_CORRUPT);
    assert_int_equal(patch_kit_apply(&alloc, old, msy_bytes(encoded.data + 1, len - 1), &decoded),
                     MESHSYNC_E_STORE_CORRUPT);
    encoded.data[len - 9] = 2;
    assert_int_equal(patch_kit_apply(&alloc, old, msy_buf_bytes(&encoded), &decoded),
                     MESHSYNC_E_STORE_VERSION);
}

static meshsync_status read_and_change(void *user, uint64_t offset, void *buffer, size_t len)
{
    const meshsync_status status = patch_kit_read(user, offset, buffer, len);
    base[offset + len - 1]++;
    return status;
}

static void a_base_that_changes_fails_the_writer(void **state)
{
    meshsync_bytes old = {base, 40 * KIB}, new = {target, 40 * KIB};
    const struct msy_patch_chain from = {.plain = {read_and_change, &old, old.len}};
    const struct msy_patch_chain to = {.plain = patch_kit_source(&new)};
    (void)state;
    for (size_t round = 0; round < 2; round++) {
        fill_weights(base, target, old.len, 2, round == 0 ? 0 : 1e-4f);
        const struct msy_patch_job job = job_for(&from, &to);
        assert_int_equal(patch_kit_write(&alloc, &job, &encoded), MESHSYNC_E_BUSY);
    }
}

static void every_allocation_may_fail(void **state)
{
    meshsync_bytes old = {base, 80 * KIB}, new = {target, 70 * KIB};
    const struct msy_patch_chain from = {.plain = patch_kit_source(&old)};
    const struct msy_patch_chain to = {.plain = patch_kit_source(&new)};
    meshsync_status status = MESHSYNC_E_NO_MEMORY;
    uint64_t failures = 0;
    (void)state;
    fill_random(base, old.len);
    memcpy(target, base + 5000, new.len);
    fill_text(target, KIB);
    const struct msy_patch_job job = job_for(&from, &to);
    while (status == MESHSYNC_E_NO_MEMORY) {
        alloc.fail_at = ++failures;
        status = patch_kit_write(&alloc, &job, &encoded);
        if (status == MESHSYNC_OK) {
            status = patch_kit_apply(&alloc, old, msy_buf_bytes(&encoded), &decoded);
        }
        assert_int_equal(alloc.bytes_used, 0);
    }
    assert_int_equal(status, MESHSYNC_OK);
    assert_true(failures > 15 && alloc.fail_at > 0);
    alloc.fail_at = 0;
}

static int seed(void **state)
{
    (void)state;
    msy_prng_init(&prng, 1);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_changed_weight_costs_about_a_byte, seed),
        cmocka_unit_test_setup(moved_tensors_are_found_although_they_changed, seed),
        cmocka_unit_test_setup(edits_cost_their_new_bytes, seed),
        cmocka_unit_test_setup(a_change_in_every_line_still_uses_the_base, seed),
        cmocka_unit_test_setup(threads_do_not_change_the_bytes, seed),
        cmocka_unit_test_setup(vectors_do_not_change_the_bytes, seed),
        cmocka_unit_test_setup(known_matches_need_no_bytes_of_the_base, seed),
        cmocka_unit_test_setup(a_range_of_a_long_chain_needs_few_bytes, seed),
        cmocka_unit_test_setup(damage_never_passes, seed),
        cmocka_unit_test_setup(a_base_that_changes_fails_the_writer, seed),
        cmocka_unit_test_setup(every_allocation_may_fail, seed)};
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_alloc_init(&outside, NULL, NULL, 0);
    msy_buf_init(&encoded, &outside, SIZE_MAX);
    msy_buf_init(&decoded, &outside, SIZE_MAX);
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);
    msy_buf_fini(&encoded);
    msy_buf_fini(&decoded);
    return failed;
}
