/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that a new version takes only its patch, and stays readable whatever befalls its base. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/entropy.h"
#include "content_store/links.h"
#include "unit/content_store/store_kit.h"

enum { BYTES = 2 * MIB + 50000, SMALL_BYTES = 66000, EDIT_BYTES = 200, VERSIONS = 3 };

static struct msy_content_root roots[300];
static size_t version_bytes;

/* The kit's samples overlap, which a patch would find. These bytes occur in no version. */
static meshsync_bytes foreign(size_t offset, size_t len)
{
    return msy_bytes(
        store_sample(1, 2 * (size_t)BYTES + offset + len).data + 2 * (size_t)BYTES + offset, len);
}

static meshsync_bytes edit(size_t index)
{
    return foreign(index * EDIT_BYTES, EDIT_BYTES);
}

/* Each version has an edit that no other has. Only the last result is valid. */
static meshsync_bytes version(size_t index)
{
    static uint8_t data[BYTES];
    memcpy(data, store_sample(1, version_bytes).data, version_bytes);
    memcpy(data + 1000, edit(index).data, EDIT_BYTES);
    return msy_bytes(data, version_bytes);
}

static meshsync_status patch_all(struct msy_cstore *store)
{
    struct msy_content_root finished;
    meshsync_status status = MESHSYNC_OK;
    for (int i = 0; i < 1000 && status == MESHSYNC_OK; i++) {
        status = msy_cstore_patch_step(store, &finished);
    }
    return status;
}

static void settle(struct msy_cstore *store)
{
    assert_int_equal(patch_all(store), MESHSYNC_E_END);
    OK(msy_cstore_sync(store, NULL));
}

static struct msy_content_root put(struct msy_cstore *store, const char *key, meshsync_bytes bytes)
{
    const struct msy_content_root root = store_add(store, bytes);
    store_now_ms++;
    (void)store_use(store, key, &root);
    store_now_ms++;
    return root;
}

static struct msy_cstore *open_unpatched(uint64_t bytes_max)
{
    struct msy_cstore *store = store_open("a", bytes_max);
    version_bytes = BYTES;
    for (size_t i = 0; i < VERSIONS; i++) {
        roots[i] = put(store, "model", version(i));
    }
    OK(msy_cstore_sync(store, NULL));
    return store;
}

static struct msy_cstore *open_patched(uint64_t bytes_max)
{
    struct msy_cstore *store = open_unpatched(bytes_max);
    settle(store);
    return store;
}

static void expect_versions(struct msy_cstore *store, size_t first, size_t end)
{
    for (size_t i = first; i < end; i++) {
        assert_true(store_info(store, roots[i]).is_stored);
        OK(store_read(store, roots[i], version(i)));
    }
}

static void expect_copies(const char *path, uint64_t count)
{
    assert_in_range(store_tree_bytes(store_path(path)), count * BYTES, count * BYTES + BYTES / 20);
}

static struct msy_cstore_link own_link(struct msy_cstore *store, struct msy_content_root root)
{
    struct msy_cstore_link link;
    OK(msy_cstore_own_link(store, &root, &link));
    return link;
}

static size_t depth_of(struct msy_cstore *store, struct msy_content_root root)
{
    struct msy_cstore_link link = {.base = root};
    size_t depth = 0;
    for (; msy_cstore_own_link(store, &root, &link) == MESHSYNC_OK; root = link.base) {
        depth++;
    }
    return depth;
}

static void versions_survive_crashes_rebuilding_and_conversion(void **state)
{
    static const uint8_t key[32] = {7};
    struct msy_content_root finished;
    struct msy_cstore *store = open_unpatched(0);
    meshsync_status status = MESHSYNC_OK;
    (void)state;
    for (int round = 0; status == MESHSYNC_OK; round++) {
        for (int step = 0; step <= round / 2 && status == MESHSYNC_OK; step++) {
            status = msy_cstore_patch_step(store, &finished);
        }
        OK(round % 2 == 0 ? MESHSYNC_OK : msy_cstore_sync(store, NULL));
        msy_cstore_abandon(store);
        store = store_open("a", 0);
        expect_versions(store, VERSIONS - 1, VERSIONS);
    }
    settle(store);
    expect_copies("a/data", 1);
    msy_cstore_close(store);
    store_convert("a", "b", store_key == NULL ? key : NULL);
    for (int i = 0; i < 2; i++) {
        store = store_open("b", 0);
        expect_versions(store, 0, VERSIONS);
        assert_int_equal(depth_of(store, roots[2]), 2);
        assert_int_equal(store_totals(store).complete_count, VERSIONS);
        msy_cstore_close(store);
        expect_copies("b/data", 1);
        OK(msy_cstore_destroy(store_path("b/index"), NULL));
    }
    char line[32] = "";
    FILE *format = fopen(store_path("b/format"), "r");
    assert_non_null(fgets(line, sizeof line, format));
    OK(fclose(format));
    assert_string_equal(line,
                        store_key != NULL ? "meshsync contents 6\n" : "meshsync contents 5\n");
}

static void another_process_reads_ranges_while_a_base_is_erased(void **state)
{
    struct msy_cstore *store = open_patched(0);
    struct msy_cstore_options options = store_options("a", 0);
    struct msy_cstore *other = NULL;
    struct msy_cstore_reader *reader = NULL;
    uint8_t bytes[3000];
    size_t got = 0;
    (void)state;
    options.read_only = true;
    OK(msy_cstore_open(&options, &other, NULL));
    OK(msy_cstore_reader_new(other, &roots[2], &reader));
    for (size_t at = 0; at < BYTES; at += MIB) {
        OK(msy_cstore_read(reader, at, bytes, sizeof bytes, &got));
        assert_memory_equal(bytes, version(2).data + at, sizeof bytes);
        OK(msy_cstore_read_raw(other, &roots[2], at + 1, bytes, sizeof bytes));
        assert_memory_equal(bytes, version(2).data + at + 1, sizeof bytes);
        OK(msy_cstore_erase(store, &roots[0], store_now_ms));
        OK(msy_cstore_sync(store, NULL));
    }
    assert_int_equal(store_damage_count, 0);
    msy_cstore_reader_free(reader);
    msy_cstore_close(other);
    msy_cstore_close(store);
}

static void erasure_leaves_no_patch_from_or_to_the_content(void **state)
{
    struct msy_cstore *store = open_patched(0);
    struct msy_cstore_link_job *job = NULL;
    struct msy_cstore_link links[] = {
        own_link(store, roots[1]), own_link(store, roots[2]), {.is_verified = false}};
    (void)state;
    OK(msy_cstore_link_build_new(store, &roots[0], &roots[1], 1, &job));
    OK(msy_cstore_link_run(job, NULL, &links[2]));
    OK(msy_cstore_sync(store, NULL));
    assert_true(store_tree_has(store_path("a"), msy_bytes(edit(1).data + 64, 64)));
    OK(msy_cstore_erase(store, &roots[1], store_now_ms));
    msy_cstore_link_job_free(job);
    OK(msy_cstore_compact(store, true));
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(store_info(store, links[i].patch).present_bytes, 0);
        assert_int_equal(msy_cstore_link_of_patch(store, &links[i].patch, &links[i]),
                         MESHSYNC_E_NOT_FOUND);
    }
    assert_false(store_tree_has(store_path("a"), msy_bytes(edit(1).data + 64, 64)));
    assert_false(store_info(store, roots[1]).is_complete);
    expect_versions(store, 0, 1);
    expect_versions(store, 2, 3);
    msy_cstore_close(store);
}

static void the_budget_does_not_hold_up_an_erasure(void **state)
{
    msy_cstore_close(open_patched(0));
    struct msy_cstore *store = store_open("a", 3 * (uint64_t)MIB);
    (void)state;
    OK(msy_cstore_erase(store, &roots[0], store_now_ms));
    expect_versions(store, 1, VERSIONS);
    msy_cstore_close(store);
    expect_copies("a/data", 1);
}

static void small_reads_decode_a_block_once(void **state)
{
    struct msy_cstore *store = open_patched(0);
    const meshsync_bytes expected = version(2);
    struct msy_cstore_reader *reader = NULL;
    uint8_t bytes[4096];
    size_t got = 0;
    (void)state;
    OK(msy_cstore_reader_new(store, &roots[2], &reader));
    for (size_t at = 0; at < MIB / 2; at += sizeof bytes) {
        OK(msy_cstore_read(reader, at, bytes, sizeof bytes, &got));
        assert_memory_equal(bytes, expected.data + at, sizeof bytes);
        OK(msy_cstore_read_raw(store, &roots[2], at, bytes, sizeof bytes));
        assert_memory_equal(bytes, expected.data + at, sizeof bytes);
        if (at == 0) { /* Decoding the block again would now give other bytes. */
            store_write_file(store_first_match("a/data/*.bin"), 0, foreign(0, MIB));
        }
    }
    msy_cstore_reader_free(reader);
    msy_cstore_close(store);
}

static void a_base_stays_as_long_as_a_dependant_must(void **state)
{
    struct msy_cstore *store = open_patched(7 * (uint64_t)MIB);
    struct msy_cstore_added added;
    const struct msy_content_root patch = own_link(store, roots[1]).patch;
    const meshsync_bytes large = store_sample(3, 6 * (size_t)MIB);
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        OK(msy_cstore_demote(store, &roots[i]));
        OK(msy_cstore_remove(store, &roots[i]));
    }
    OK(msy_cstore_remove(store, &patch));
    assert_int_equal(msy_cstore_add_bytes(store, large, &added, NULL), MESHSYNC_E_STORE_FULL);
    expect_versions(store, 0, VERSIONS);
    assert_true(store_totals(store).kept_bytes > BYTES);
    (void)store_use(store, "model", NULL);
    OK(msy_cstore_demote(store, &roots[2]));
    assert_true(store_totals(store).kept_bytes < 10000);
    OK(msy_cstore_hold(store, &roots[2]));
    assert_int_equal(msy_cstore_add_bytes(store, large, &added, NULL), MESHSYNC_E_STORE_FULL);
    expect_versions(store, 2, 3);
    msy_cstore_release(store, &roots[2]);
    OK(msy_cstore_add_bytes(store, large, &added, NULL));
    OK(msy_cstore_erase(store, &added.root, UINT64_MAX));
    assert_int_equal(store_totals(store).disk_bytes, 0);
    msy_cstore_close(store);
}

static void a_damaged_base_is_repaired_for_all_its_dependants(void **state)
{
    struct msy_cstore *store = open_patched(0);
    (void)state;
    store_write_file(store_first_match("a/data/*.bin"), BYTES - 1000, store_sample(3, 10));
    assert_int_equal(store_read(store, roots[2], version(2)), MESHSYNC_E_NOT_FOUND);
    for (size_t i = 0; i < VERSIONS; i++) {
        assert_false(store_info(store, roots[i]).is_complete);
    }
    assert_true(store_info(store, roots[2]).is_queued);
    OK(store_fetch(store, store_add(store_peer, version(0)), 0, BYTES));
    for (size_t i = 0; i < VERSIONS; i++) {
        OK(store_read(store, roots[i], version(i)));
    }
    expect_versions(store, 0, VERSIONS);
    settle(store);
    expect_copies("a/data", 1);
    msy_cstore_close(store);
}

static void a_dependant_fetches_only_what_its_damaged_link_lacks(void **state)
{
    struct msy_cstore *store = open_patched(0);
    (void)state;
    store_write_file(store_first_match("a/data/*.bin"), BYTES - 1000, store_sample(3, 10));
    OK(msy_cstore_verify(store, &roots[0], NULL, NULL));
    OK(store_fetch(store, store_add(store_peer, version(2)), MIB, BYTES));
    assert_int_equal(depth_of(store, roots[2]), 0);
    OK(msy_cstore_erase(store, &roots[0], store_now_ms));
    assert_in_range(store_info(store, roots[1]).present_bytes, MIB / 2, BYTES - 1);
    expect_versions(store, 2, 3);
    msy_cstore_close(store);
}

static void a_damaged_patch_makes_its_targets_absent(void **state)
{
    struct msy_cstore *store = open_patched(0);
    uint8_t byte;
    (void)state;
    store_write_file(store_first_match("a/data/*.pack"), 150, store_sample(3, 10));
    assert_int_equal(store_read(store, roots[1], version(1)), MESHSYNC_E_NOT_FOUND);
    assert_int_equal(msy_cstore_read_raw(store, &roots[2], 1000, &byte, 1), MESHSYNC_E_NOT_FOUND);
    assert_true(store_info(store, roots[2]).is_queued);
    OK(store_fetch(store, store_add(store_peer, version(1)), 0, BYTES));
    OK(store_read(store, roots[2], version(2)));
    expect_versions(store, 0, VERSIONS);
    msy_cstore_close(store);
}

static void no_version_comes_to_depend_on_damaged_bytes(void **state)
{
    struct msy_cstore *store = open_unpatched(0);
    (void)state;
    store_write_file(store_first_match("a/data/*.bin"), MIB, store_sample(3, 10));
    settle(store);
    assert_int_equal(depth_of(store, roots[1]), 0);
    expect_versions(store, 1, VERSIONS);
    msy_cstore_close(store);
}

static void no_patch_is_made_from_a_damaged_target(void **state)
{
    struct msy_cstore *store = open_unpatched(0);
    struct msy_cstore_link_job *job = NULL;
    struct msy_cstore_link link = {.is_verified = false};
    (void)state;
    store_write_file(store_first_match("a/data/*.bin"), MIB, store_sample(3, 10));
    OK(msy_cstore_link_build_new(store, &roots[0], &roots[1], 1, &job));
    assert_int_equal(msy_cstore_link_run(job, NULL, NULL), MESHSYNC_E_NOT_FOUND);
    msy_cstore_link_job_free(job);
    assert_int_equal(msy_cstore_link_next(store, &roots[0], &link), MESHSYNC_E_END);
    assert_false(store_info(store, roots[0]).is_complete);
    msy_cstore_close(store);
}

static void lineages_are_bounded(void **state)
{
#ifdef __SANITIZE_ADDRESS__
    enum { COUNT = 34 }; /* The codec's buffers are slow to allocate. */
#else
    enum { COUNT = 258 };
#endif
    struct msy_cstore_options options = store_options("a", 0);
    struct msy_cstore *store = NULL;
    (void)state;
    OK(msy_cstore_disk_new(&store_alloc, &options.disk));
    OK(msy_cstore_open(&options, &store, NULL));
    version_bytes = SMALL_BYTES;
    for (size_t i = 0; i < COUNT; i++) {
        roots[i] = put(store, "model", version(i));
        assert_int_equal(patch_all(store), MESHSYNC_E_END);
        assert_int_equal(depth_of(store, roots[i]), i % 256 / 16 + i % 16);
        const struct msy_cstore_info info = store_info(store, roots[i]);
        assert_int_equal(info.is_split, depth_of(store, roots[i]) - 1 < 3);
    }
    expect_versions(store, COUNT - 4, COUNT);
    /* Once its patches outweigh a whole copy, a series starts again. */
    static uint8_t data[SMALL_BYTES];
    memcpy(data, store_sample(4, SMALL_BYTES).data, SMALL_BYTES);
    for (size_t i = 0; i < 5; i++) {
        memcpy(data, foreign((i + 1) * SMALL_BYTES, SMALL_BYTES).data, SMALL_BYTES * 2 / 5);
        assert_int_equal(patch_all(store), MESHSYNC_E_END);
        roots[i] = put(store, "other", msy_bytes(data, SMALL_BYTES));
        assert_int_equal(patch_all(store), MESHSYNC_E_END);
        assert_int_equal(depth_of(store, roots[i]), i % 3);
    }
    msy_cstore_close(store);
    msy_cstore_disk_free(options.disk);
}

static void a_lack_of_memory_loses_nothing(void **state)
{
    struct msy_cstore_options options = store_options("a", 0);
    struct msy_cstore *store = NULL;
    bool has_failed = true;
    (void)state;
    version_bytes = SMALL_BYTES;
    for (uint64_t n = 1; has_failed; n++) {
        OK(msy_cstore_disk_new(&store_alloc, &options.disk));
        OK(msy_cstore_open(&options, &store, NULL));
        roots[0] = put(store, "model", version(0));
        roots[1] = put(store, "model", version(1));
        store_alloc.fail_at = n;
        (void)patch_all(store);
        struct msy_cstore_info info = {.is_split = false};
        (void)msy_cstore_info(store, &roots[1], &info);
        const meshsync_status erased = msy_cstore_erase(store, &roots[0], store_now_ms);
        has_failed = store_alloc.fail_at == 0;
        store_alloc.fail_at = 0;
        assert_true(has_failed || (info.is_split && erased == MESHSYNC_OK));
        expect_versions(store, erased == MESHSYNC_OK, 2);
        assert_false(store_info(store, roots[1]).is_held);
        assert_int_equal(store_damage_count, 0);
        msy_cstore_close(store);
        msy_cstore_disk_free(options.disk);
    }
}

enum { RANDOM_VERSIONS = 12, RANDOM_KEYS = 2, RANDOM_STEPS = 300, RANDOM_SEEDS = 2 };

struct random_run {
    struct msy_cstore_options options;
    struct msy_cstore *store;
    size_t live[RANDOM_KEYS]; /* RANDOM_VERSIONS for none. */
};

static void random_act(struct random_run *run, uint64_t dice)
{
    const size_t index = dice / 16 % RANDOM_VERSIONS;
    const size_t key = dice / 1024 % RANDOM_KEYS;
    const bool is_live = run->live[0] == index || run->live[1] == index;
    struct msy_cstore *store = run->store;
    struct msy_cstore_added added;
    struct msy_content_root finished;
    store_now_ms++;
    switch (dice % 16) {
    case 0:
    case 1:
        if (msy_cstore_add_bytes(store, version(index), &added, NULL) == MESHSYNC_OK) {
            (void)store_use(store, key == 0 ? "a" : "b", &added.root);
            run->live[key] = index;
        }
        break;
    case 2: OK(msy_cstore_demote(store, &roots[index])); break;
    case 3: OK(msy_cstore_remove(store, &roots[index])); break;
    case 4:
        if (!is_live && msy_cstore_erase(store, &roots[index], UINT64_MAX) == MESHSYNC_OK) {
            struct msy_cstore_link link = {.is_verified = false};
            assert_int_equal(msy_cstore_link_next(store, &roots[index], &link), MESHSYNC_E_END);
            assert_int_equal(store_info(store, roots[index]).present_bytes, 0);
        }
        break;
    case 5: OK(is_live ? msy_cstore_pin(store, &roots[index], msy_key_name("p")) : 0); break;
    case 6: OK(msy_cstore_unpin(store, NULL, msy_key_name("p"))); break;
    case 7:
        msy_cstore_close(store);
        OK(msy_cstore_open(&run->options, &run->store, NULL));
        break;
    default: (void)msy_cstore_patch_step(store, &finished); break;
    }
}

static void random_upkeep_keeps_live_versions_and_leaves_nothing(void **state)
{
    (void)state;
    version_bytes = SMALL_BYTES;
    for (size_t i = 0; i < RANDOM_VERSIONS; i++) {
        roots[i] = store_add(store_peer, version(i));
    }
    for (uint64_t seed = 1; seed <= RANDOM_SEEDS; seed++) {
        struct random_run run = {.options = store_options("a", seed % 2 * 6 * SMALL_BYTES),
                                 .live = {RANDOM_VERSIONS, RANDOM_VERSIONS}};
        struct msy_prng prng;
        msy_prng_init(&prng, seed);
        OK(msy_cstore_disk_new(&store_alloc, &run.options.disk));
        OK(msy_cstore_open(&run.options, &run.store, NULL));
        for (int step = 0; step < RANDOM_STEPS; step++) {
            uint32_t dice;
            msy_prng_fill(&prng, &dice, sizeof dice);
            random_act(&run, dice);
            for (size_t i = 0; i < RANDOM_VERSIONS; i++) {
                const bool is_stored = store_info(run.store, roots[i]).is_stored;
                assert_true(is_stored || (i != run.live[0] && i != run.live[1]));
                expect_versions(run.store, i, i + (is_stored && step % 50 == 49));
            }
        }
        (void)store_use(run.store, "a", NULL);
        (void)store_use(run.store, "b", NULL);
        OK(msy_cstore_unpin(run.store, NULL, msy_key_name("p")));
        msy_cstore_close(run.store);
        run.options.bytes_max = 0;
        OK(msy_cstore_open(&run.options, &run.store, NULL));
        for (size_t i = 0; i < RANDOM_VERSIONS; i++) {
            OK(msy_cstore_erase(run.store, &roots[i], UINT64_MAX));
        }
        const struct msy_cstore_totals totals = store_totals(run.store);
        assert_int_equal(totals.disk_bytes, totals.garbage_bytes);
        assert_int_equal(totals.kept_bytes + totals.cached_bytes + totals.complete_count, 0);
        assert_int_equal(store_damage_count, 0);
        msy_cstore_close(run.store);
        msy_cstore_disk_free(run.options.disk);
    }
}

static void a_new_path_finds_a_similar_file_and_a_pin_gets_a_plain_one(void **state)
{
    struct msy_cstore *store = store_open("a", 0);
    struct msy_buf path;
    (void)state;
    version_bytes = BYTES;
    roots[0] = put(store, "100/model", version(0));
    const struct msy_content_root unrelated = put(store, "100/other", foreign(MIB, BYTES));
    roots[1] = put(store, "200/model", version(1));
    OK(msy_cstore_hold(store, &roots[1]));
    assert_int_equal(patch_all(store), MESHSYNC_E_BUSY);
    msy_cstore_release(store, &roots[1]);
    settle(store);
    assert_int_equal(depth_of(store, unrelated), 0);
    assert_memory_equal(own_link(store, roots[1]).base.id, roots[0].id, sizeof roots[0].id);
    expect_copies("a/data", 2);
    msy_buf_init(&path, &store_alloc, 4096);
    assert_int_equal(msy_cstore_path(store, &roots[1], &path), MESHSYNC_E_NOT_FOUND);
    OK(msy_cstore_pin(store, &roots[1], msy_key_name("checkout")));
    settle(store);
    OK(msy_cstore_path(store, &roots[1], &path));
    OK(msy_cstore_unpin(store, NULL, msy_key_name("checkout")));
    settle(store);
    OK(access((const char *)path.data, R_OK));
    (void)store_use(store, "200/model", NULL);
    settle(store);
    expect_copies("a/data", 2);
    expect_versions(store, 0, 2);
    msy_buf_fini(&path);
    msy_cstore_close(store);
}

static meshsync_bytes patch_bytes(struct msy_cstore *store, struct msy_content_root patch)
{
    static uint8_t data[10000];
    assert_true(patch.size <= sizeof data);
    OK(msy_cstore_read_raw(store, &patch, 0, data, patch.size));
    return msy_bytes(data, patch.size);
}

static void a_users_file_that_is_a_patch_stays(void **state)
{
    struct msy_cstore *store = open_patched(0);
    uint8_t forged[10000];
    const meshsync_bytes patch = patch_bytes(store, own_link(store, roots[2]).patch);
    (void)state;
    memcpy(forged, patch.data, patch.len);
    forged[100] ^= 1;
    const struct msy_content_root real = put(store, "real", patch);
    const struct msy_content_root lookalike = put(store, "forged", msy_bytes(forged, patch.len));
    OK(msy_cstore_erase(store, &roots[2], UINT64_MAX));
    OK(store_read(store, real, patch));
    OK(msy_cstore_erase(store, &real, UINT64_MAX));
    OK(msy_cstore_compact(store, true));
    msy_cstore_close(store);
    OK(msy_cstore_destroy(store_path("a/index"), NULL));
    store = store_open("a", 0);
    OK(store_read(store, lookalike, msy_bytes(forged, patch.len)));
    assert_false(store_info(store, lookalike).is_patch);
    assert_int_equal(store_info(store, roots[2]).present_bytes, 0);
    expect_versions(store, 0, 2);
    msy_cstore_close(store);
}

static struct msy_content_root receive_patch(struct msy_cstore *store, meshsync_bytes bytes)
{
    struct msy_cstore_writer *writer = NULL;
    struct msy_cstore_added added;
    OK(msy_cstore_patch_writer_new(store, &writer));
    OK(msy_cstore_writer_append(writer, bytes, NULL));
    OK(msy_cstore_writer_finish(writer, &added, NULL));
    msy_cstore_writer_free(writer);
    return added.root;
}

static meshsync_status apply(struct msy_cstore *store, const struct msy_cstore_link *links,
                             size_t count)
{
    struct msy_cstore_link_job *job = NULL;
    meshsync_status status = msy_cstore_link_apply_new(store, links, count, &job);
    status = status == MESHSYNC_OK ? msy_cstore_link_run(job, NULL, NULL) : status;
    msy_cstore_link_job_free(job);
    return status;
}

static void patches_that_arrive_are_verified(void **state)
{
    struct msy_cstore *sender = open_patched(0);
    struct msy_cstore *store = store_open("b", 0);
    struct msy_cstore_link links[] = {own_link(sender, roots[1]), own_link(sender, roots[2])};
    struct msy_cstore_link found = {roots[1], roots[2], put(store, "model", version(0)), false};
    uint8_t forged[10000];
    (void)state;
    assert_int_equal(msy_cstore_link_expect(store, &found), MESHSYNC_E_INVALID);
    memcpy(forged, patch_bytes(sender, links[0].patch).data, links[0].patch.size);
    forged[100] ^= 1;
    found = links[0];
    found.patch = receive_patch(store, msy_bytes(forged, found.patch.size));
    assert_int_equal(apply(store, &found, 1), MESHSYNC_E_STORE_CORRUPT);
    OK(msy_cstore_link_drop(store, &found));
    assert_int_equal(store_info(store, found.patch).present_bytes, 0);
    for (size_t i = 0; i < 2; i++) {
        OK(msy_cstore_link_expect(store, &links[i]));
        (void)receive_patch(store, patch_bytes(sender, links[i].patch));
    }
    OK(apply(store, links, 2));
    expect_versions(store, 2, 3);
    assert_int_equal(store_info(store, roots[2]).flags, 0);
    assert_int_equal(store_info(store, roots[1]).present_bytes, 0);
    OK(msy_cstore_link_of_patch(store, &links[0].patch, &found));
    assert_false(found.is_verified);
    OK(apply(store, links, 1));
    memset(&found, 0, sizeof found);
    OK(msy_cstore_link_next(store, &roots[1], &found));
    assert_true(found.is_verified);
    assert_int_equal(msy_cstore_link_next(store, &roots[1], &found), MESHSYNC_E_END);
    OK(msy_cstore_set_flags(store, &roots[1], MSY_CSTORE_KEEP, 0));
    (void)store_use(store, "model", &roots[1]);
    settle(store);
    OK(msy_cstore_link_drop(store, &links[0]));
    expect_copies("b/data", 2);
    expect_versions(store, 0, VERSIONS);
    msy_cstore_close(store);
    msy_cstore_close(sender);
}

static void a_whole_copy_needs_no_base(void **state)
{
    static uint8_t data[SMALL_BYTES];
    struct msy_cstore *store = store_open("a", 0);
    struct msy_cstore_link_job *job = NULL;
    struct msy_cstore_link link;
    (void)state;
    memcpy(data, foreign(0, SMALL_BYTES).data, SMALL_BYTES / 2);
    roots[0] = store_add(store, msy_bytes(data, sizeof data));
    roots[1] = store_add(store, foreign(0, SMALL_BYTES));
    for (size_t i = 2; i-- > 0;) {
        OK(msy_cstore_link_build_new(store, &roots[i], NULL, 1, &job));
        assert_int_equal(msy_cstore_link_run(job, NULL, &link),
                         i == 0 ? MESHSYNC_OK : MESHSYNC_E_UNSUPPORTED);
        msy_cstore_link_job_free(job);
    }
    OK(msy_cstore_withdraw(store, &roots[0]));
    OK(msy_cstore_remove(store, &roots[0]));
    assert_false(store_info(store, roots[0]).is_complete);
    OK(apply(store, &link, 1));
    OK(store_read(store, roots[0], msy_bytes(data, sizeof data)));
    msy_cstore_close(store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        STORE_TESTS(versions_survive_crashes_rebuilding_and_conversion),
        STORE_TEST(another_process_reads_ranges_while_a_base_is_erased),
        STORE_TEST(erasure_leaves_no_patch_from_or_to_the_content),
        STORE_TEST(the_budget_does_not_hold_up_an_erasure),
        STORE_TEST(small_reads_decode_a_block_once),
        STORE_TEST(a_base_stays_as_long_as_a_dependant_must),
        STORE_TESTS(a_damaged_base_is_repaired_for_all_its_dependants),
        STORE_TESTS(a_dependant_fetches_only_what_its_damaged_link_lacks),
        STORE_TEST(a_damaged_patch_makes_its_targets_absent),
        STORE_TEST(no_version_comes_to_depend_on_damaged_bytes),
        STORE_TEST(no_patch_is_made_from_a_damaged_target),
        STORE_TEST(lineages_are_bounded),
        STORE_TEST(random_upkeep_keeps_live_versions_and_leaves_nothing),
        STORE_TEST(a_lack_of_memory_loses_nothing),
        STORE_TEST(a_new_path_finds_a_similar_file_and_a_pin_gets_a_plain_one),
        STORE_TEST(a_users_file_that_is_a_patch_stays),
        STORE_TEST(patches_that_arrive_are_verified),
        STORE_TEST(a_whole_copy_needs_no_base),
    };
    return setenv("MESHSYNC_UNFINISHED", "patches", 1) != 0
               ? 1
               : cmocka_run_group_tests(tests, NULL, NULL);
}
