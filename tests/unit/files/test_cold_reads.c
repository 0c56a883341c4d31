/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that reads download little more than they need, and that the disk caches them. The storage
 * counts the bytes. */
#include "files/cold_space.h"
#include "unit/files/objects.h"

enum { READER = 1, FILES_MAX = 2048, MEMORY_BYTES = 64 * MIB }; /* An eighth caches blocks. */

static meshsync_error error;
static meshsync_reference files[FILES_MAX];

static void reopen(uint64_t budget)
{
    sites[HUB].options.content_bytes_max = budget;
    hub_open();
    hub_freeze();
    objects.got_bytes = objects.gets = 0;
}

static void fill(size_t count, size_t size, uint64_t budget)
{
    const meshsync_content_options unsynced = {.size = sizeof unsynced,
                                               .flags = MESHSYNC_CONTENT_NO_SYNC};
    meshsync_txn *txn = NULL;
    sites[HUB].options.memory_bytes_max = MEMORY_BYTES;
    reopen(64 * MIB);
    API_OK(meshsync_txn_begin(sites[HUB].space, &txn, &error));
    for (size_t i = 0; i < count; i++) {
        meshsync_content_writer *writer = NULL;
        meshsync_bytes part;
        char key[24];
        (void)snprintf(key, sizeof key, "%zu", i * 7919 % 10007); /* Not in the order of upload. */
        const meshsync_path path = api_path(&part, key, NULL);
        API_OK(meshsync_content_create(sites[HUB].space, &unsynced, &writer, &error));
        API_OK(
            meshsync_content_write(writer, (meshsync_bytes){sites_bytes(i, size), size}, &error));
        API_OK(meshsync_content_finish(writer, &files[i], &error));
        API_OK(meshsync_txn_put(txn, "r", &path, &files[i].value, NULL, &error));
    }
    API_OK(meshsync_content_sync(sites[HUB].space, &error));
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    hub_freeze();
    reopen(budget);
}

static void check_cost(const char *what, size_t bytes, size_t percent_max)
{
    print_message("%s: %zu%% in %u requests\n", what, 100 * objects.got_bytes / bytes,
                  objects.gets);
    assert_in_range(objects.got_bytes, 0, bytes * percent_max / 100);
    objects.got_bytes = objects.gets = 0;
}

static const size_t *shuffled(size_t count)
{
    static size_t order[FILES_MAX];
    static uint64_t seed;
    const uint8_t *random = sites_bytes(++seed, 2 * count);
    for (size_t i = 0; i < count; i++) {
        const size_t other = (random[2 * i] * 256u + random[2 * i + 1]) % (i + 1);
        order[i] = order[other];
        order[other] = i;
    }
    return order;
}

static void epoch(size_t count, size_t size)
{
    const size_t *order = shuffled(count);
    for (size_t i = 0; i < count; i++) {
        site_check(HUB, &files[order[i]], order[i], size);
    }
}

static void images_cost_what_they_need(void **state)
{
    enum { COUNT = 300, SIZE = 110000 };
    const meshsync_content_options with_files = {.size = sizeof with_files,
                                                 .flags = MESHSYNC_ARCHIVE_CONTENT};
    (void)state;
    fill(COUNT, SIZE, BUDGET);
    epoch(COUNT, SIZE);
    check_cost("an epoch", COUNT * SIZE, 200);
    API_OK(meshsync_node_backup_with(sites[HUB].node, sites_scratch("backup"), &with_files, NULL,
                                     &error));
    assert_in_range(objects.gets, 1, COUNT / 2);
    check_cost("a backup", COUNT * SIZE, 120);
    reopen(BUDGET);
    API_OK(meshsync_bundle_create_with(sites[HUB].space, sites_scratch("bundle"), NULL, &with_files,
                                       NULL, &error));
    check_cost("a bundle", COUNT * SIZE, 120);

    site_close(HUB);
    api_remove(sites[HUB].path);
    sites[HUB].options.content_bytes_max = 64 * MIB;
    sites[HUB].tier = NULL;
    API_OK(meshsync_restore_into(sites_scratch("backup"), &sites[HUB].options, NULL, NULL, &error));
    hub_open();
    epoch(COUNT, SIZE);
}

static void files_below_a_block_cost_what_they_need(void **state)
{
    enum { COUNT = 2000, SIZE = 15000 };
    (void)state;
    fill(COUNT, SIZE, BUDGET);
    epoch(COUNT, SIZE);
    check_cost("the first epoch", COUNT * SIZE, 200);
    objects.fault = OBJECTS_GARBLE_ONCE; /* No tag covers these bytes. */
    epoch(COUNT, SIZE);
    assert_true(objects.fault == OBJECTS_WORK && hub_status()->damaged_count == 0);
    check_cost("the second epoch", COUNT * SIZE, 150);
}

static void parts_of_large_files_cost_what_they_need(void **state)
{
    enum { COUNT = 4, SIZE = 8 * MIB, PARTS = 16, PART = SIZE / PARTS };
    static uint8_t part[PART];
    (void)state;
    fill(COUNT, SIZE, BUDGET);
    const size_t *order = shuffled(COUNT * PARTS);
    for (size_t i = 0, got = 0; i < COUNT * PARTS; i++) {
        meshsync_content *content = NULL;
        const size_t offset = order[i] % PARTS * PART;
        API_OK(meshsync_content_open(sites[HUB].space, &files[order[i] / PARTS].value, &patient,
                                     &content, &error));
        API_OK(meshsync_content_read(content, offset, part, PART, &got, &error));
        assert_int_equal(memcmp(part, sites_bytes(order[i] / PARTS, offset + PART) + offset, PART),
                         0);
        meshsync_content_close(content);
    }
    check_cost("shuffled parts", COUNT * SIZE, 200);
}

static void the_disk_caches_the_reads_of_programs_and_peers(void **state)
{
    enum { SIZE = 3 * MIB };
    (void)state;
    fill(2, SIZE, 32 * MIB);
    site_put_random(HUB, "small", 2, 3000, &files[2]);
    hub_freeze();
    site_join(READER, HUB, MESHSYNC_WANT_ASK);
    site_check(HUB, &files[0], 0, SIZE);
    site_check(READER, &files[1], 1, SIZE);
    site_check(HUB, &files[2], 2, 3000);
    site_close(READER);
    sites[HUB].tier = NULL;
    hub_open();
    for (size_t i = 0; i < 3; i++) {
        site_check(HUB, &files[i], i, i < 2 ? SIZE : 3000);
    }
    sites[HUB].tier = &objects_tier;
    hub_open();
    API_OK(site_erase(HUB, "0", &error));
    assert_in_range(site_status(HUB)->stored_bytes, SIZE, SIZE + 100 * KIB);
}

static void cached_reads_give_way_to_new_files(void **state)
{
    enum { COUNT = 4, SIZE = 3 * MIB };
    static uint8_t bytes[SIZE];
    meshsync_content *open[COUNT];
    size_t got = 0;
    (void)state;
    fill(COUNT, SIZE, 10 * MIB);
    for (size_t i = 0; i < COUNT; i++) {
        API_OK(
            meshsync_content_open(sites[HUB].space, &files[i].value, &patient, &open[i], &error));
        API_OK(meshsync_content_read(open[i], 0, bytes, SIZE, &got, &error));
        assert_int_equal(site_info(HUB, &files[i], 0)->local_bytes, SIZE);
        assert_in_range(site_status(HUB)->stored_bytes, 0, 10 * MIB);
    }
    site_put_random(HUB, "new", 9, 8 * MIB, &files[COUNT]);
    for (size_t i = 0; i < COUNT; i++) {
        API_OK(meshsync_content_read(open[i], 0, bytes, SIZE, &got, &error));
        assert_int_equal(memcmp(bytes, sites_bytes(i, SIZE), SIZE), 0);
        meshsync_content_close(open[i]);
    }
}

/* Waiting callers give up once the activity has stopped changing. */
static void a_throttled_tier_keeps_its_callers_waiting_for_a_while(void **state)
{
    struct msy_cold_state tier = {.error.status = MESHSYNC_E_UNREACHABLE};
    (void)state;
    for (tier.failing_ms = 15000; tier.failing_ms <= 180000; tier.failing_ms += 15000) {
        const uint64_t before = msy_cold_space_activity(&tier);
        tier.failures++;
        assert_int_equal(msy_cold_space_activity(&tier), before);
        tier.throttled++;
        assert_int_equal(msy_cold_space_activity(&tier) != before, tier.failing_ms < 120000);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        COLD_TEST(images_cost_what_they_need),
        COLD_TEST(files_below_a_block_cost_what_they_need),
        COLD_TEST(parts_of_large_files_cost_what_they_need),
        COLD_TEST(the_disk_caches_the_reads_of_programs_and_peers),
        COLD_TEST(cached_reads_give_way_to_new_files),
        cmocka_unit_test(a_throttled_tier_keeps_its_callers_waiting_for_a_while)};
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
