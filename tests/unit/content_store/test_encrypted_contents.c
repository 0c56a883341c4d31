/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that encrypted contents reveal no bytes, never reuse a nonce, and are not returned or
 * served once they have been altered or moved. */
#include "unit/content_store/store_kit.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/entropy.h"
#include "content_store/region.h"
#include "tries.h"

enum { BLOCK = 32768, STRIDE = BLOCK + 168, HEAD = 85, PADDING = 84 };

static meshsync_bytes stored(const char *path, uint64_t offset, uint8_t *buffer, size_t len)
{
    const int fd = open(path, O_RDONLY);
    assert_int_equal(pread(fd, buffer, len, (off_t)offset), len);
    OK(close(fd));
    return msy_bytes(buffer, len);
}

static void every_altered_byte_is_noticed(void **state)
{
    const meshsync_bytes bytes = store_sample(0, 130);
    struct msy_cstore *store = store_open("s", 0);
    const struct msy_content_root root = store_add(store, bytes);
    const char *path = store_first_match("s/data/*");
    uint8_t served[130];
    (void)state;
    for (uint64_t at = HEAD; at < HEAD + msy_cs_region_bytes(store_key, bytes.len) - PADDING;
         at++) {
        uint8_t byte;
        const meshsync_bytes one = stored(path, at, &byte, 1);
        byte ^= 1;
        store_write_file(path, at, one);
        assert_int_equal(msy_cstore_read_raw(store, &root, 0, served, sizeof served),
                         MESHSYNC_E_NOT_FOUND);
        byte ^= 1;
        store_write_file(path, at, one);
        OK(store_read(store, root, bytes));
    }
    msy_cstore_close(store);
}

/* The block comes from the same file, from another one, or from the same place of another space. */
static void a_moved_block_is_noticed_and_fetched_again(void **state)
{
    static uint8_t block[STRIDE];
    const meshsync_bytes bytes = store_sample(0, MIB + 1);
    struct msy_cstore_options options = store_options("t", 0);
    struct msy_cstore *other;
    struct msy_cstore *store = store_open("s", 0);
    const struct msy_content_root root = store_add(store, bytes);
    (void)state;
    options.space = msy_key_name("another space id");
    OK(msy_cstore_open(&options, &other, NULL));
    (void)store_add(other, store_sample(1, MIB + 1));
    (void)store_add(store, store_sample(1, MIB + 1));
    (void)store_add(store_peer, bytes);
    for (int round = 0; round < 3; round++) {
        static const char *const sources[] = {"s/data/*2.bin", "s/data/*[!2].bin", "t/data/*2.bin"};
        const meshsync_bytes moved =
            stored(store_first_match(sources[round]), round == 0 ? 0 : STRIDE, block, STRIDE);
        store_write_file(store_first_match(sources[0]), STRIDE, moved);
        assert_int_equal(msy_cstore_read_raw(store, &root, BLOCK, block, BLOCK),
                         MESHSYNC_E_NOT_FOUND);
        assert_int_equal(store_read(store, root, bytes), MESHSYNC_E_NOT_FOUND);
        OK(store_fetch(store, root, 0, UINT64_MAX));
        OK(store_read(store, root, bytes));
    }
    msy_cstore_close(other);
    msy_cstore_close(store);
}

/* After a crash, the same bytes go to the same place with the same key. */
static void a_rewritten_region_has_new_nonces(void **state)
{
    uint8_t versions[2][1000];
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct msy_cstore *store = store_open("s", 0);
        (void)store_add(store, store_sample(1, 200));
        OK(msy_cstore_sync(store, NULL));
        const uint64_t end = store_totals(store).disk_bytes;
        (void)store_add(store, store_sample(0, sizeof versions[i] - HEAD - 2 * (size_t)PADDING));
        (void)stored(store_first_match("s/data/*"), end, versions[i], sizeof versions[i]);
        msy_cstore_abandon(store);
    }
    for (size_t at = 0; at + 8 <= sizeof versions[0]; at++) {
        assert_null(memmem(versions[1], sizeof versions[1], versions[0] + at, 8));
    }
}

/* Otherwise a torn write could destroy a chunk that was durable. */
static void storing_chunks_leaves_stored_ones_untouched(void **state)
{
    static uint8_t before[MIB], after[MIB];
    const meshsync_bytes bytes = store_sample(0, MIB + 1);
    const struct msy_content_root root = store_add(store_peer, bytes);
    struct msy_cstore *store = store_open("s", 0);
    (void)state;
    OK(store_fetch(store, root, 400000, 600000));
    (void)stored(store_first_match("s/data/*"), 0, before, MIB);
    OK(msy_cstore_write(store, &root, 0, bytes, 1, NULL));
    (void)stored(store_first_match("s/data/*"), 0, after, MIB);
    for (size_t at = 0; at < MIB; at++) {
        if (before[at] != 0 && before[at] != after[at]) {
            fail_msg("byte %zu was rewritten", at);
        }
    }
    OK(store_read(store, root, bytes));
    assert_int_equal(msy_cstore_move_out(store, &root, store_path("f")), MESHSYNC_E_UNSUPPORTED);
    assert_false(store_tree_has(store_path(""), bytes));
    msy_cstore_close(store);
}

static void another_key_is_refused_and_changes_nothing(void **state)
{
    const meshsync_bytes bytes = store_sample(0, 5000);
    struct msy_cstore *store = store_open("s", 0);
    const struct msy_content_root root = store_add(store, bytes);
    struct msy_cstore_options options = store_options("s", 0);
    (void)state;
    msy_cstore_close(store);
    for (int round = 0; round < (store_key != NULL ? 2 : 1); round++) {
        options.key = round == 0 ? bytes.data : NULL;
        assert_int_equal(msy_cstore_open(&options, &store, NULL), MESHSYNC_E_SECRET);
    }
    store = store_open("s", 0);
    OK(store_read(store, root, bytes));
    msy_cstore_close(store);
}

static void damage_survives_conversion_as_damage(void **state)
{
    const meshsync_bytes bytes = store_sample(0, 400000);
    struct msy_cstore *store = store_open("s", 0);
    const struct msy_content_root root = store_add(store, bytes);
    (void)state;
    msy_cstore_close(store);
    store_write_file(store_first_match("s/data/*"), 200000, msy_key_name("damage"));
    store_convert("s", "t", bytes.data);
    store = store_open("t", 0);
    OK(msy_cstore_verify(store, &root, NULL, NULL));
    assert_in_range(store_info(store, root).present_bytes, 1, root.size - 1);
    OK(store_fetch(store, store_add(store_peer, bytes), 0, UINT64_MAX));
    OK(store_read(store, root, bytes));
    msy_cstore_close(store);
}

static uint64_t near_a_boundary(struct msy_prng *prng, uint64_t size)
{
    static const uint64_t distances[] = {0, 1, 50, 100, 20000, BLOCK - 50, BLOCK - 1};
    const uint64_t block = msy_prng_below(prng, 3);
    const uint64_t at = block * BLOCK + distances[msy_prng_below(prng, 7)];
    return at < size ? at : size;
}

static void any_writes_match_a_model(void **state)
{
    static uint8_t model[3 * BLOCK], found[sizeof model];
    struct msy_prng prng;
    (void)state;
    msy_prng_init(&prng, number_of("MESHSYNC_SEED", 1));
    for (uint64_t round = 0; round < number_of("MESHSYNC_SEEDS", 80); round++) {
        struct msy_cs_file file = {.fd = memfd_create("region", 0)};
        const struct msy_cs_region region = {.file = &file,
                                             .base = 7,
                                             .size = 1 + near_a_boundary(&prng, sizeof model),
                                             .key = store_key,
                                             .alloc = &store_alloc};
        OK(msy_cs_file_resize(&file, 7 + msy_cs_region_bytes(store_key, region.size)));
        memset(model, 0, sizeof model);
        for (size_t step = 0; step < 12; step++) {
            const uint64_t a = near_a_boundary(&prng, region.size);
            const uint64_t b = near_a_boundary(&prng, region.size);
            const uint64_t first = a < b ? a : b;
            const meshsync_bytes bytes = store_sample(step, a + b - 2 * first);
            OK(msy_cs_region_read(&region, first, found, bytes.len));
            OK(memcmp(found, model + first, bytes.len));
            if (step % 4 == 3) {
                memset(model + first, 0, bytes.len);
                OK(msy_cs_region_zero(&region,
                                      (struct msy_cstore_range){first, first + bytes.len}));
            } else {
                memcpy(model + first, bytes.data, bytes.len);
                OK(msy_cs_region_write(&region, first, bytes));
            }
        }
        msy_cs_file_close(&file);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        ENCRYPTED_TEST(every_altered_byte_is_noticed),
        ENCRYPTED_TEST(a_moved_block_is_noticed_and_fetched_again),
        ENCRYPTED_TEST(a_rewritten_region_has_new_nonces),
        ENCRYPTED_TEST(storing_chunks_leaves_stored_ones_untouched),
        STORE_TESTS(another_key_is_refused_and_changes_nothing),
        STORE_TESTS(damage_survives_conversion_as_damage),
        ENCRYPTED_TEST(any_writes_match_a_model),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
