/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that a hub with a small budget keeps, serves and erases files in a cold tier, and that
 * outages and damage lose nothing that could be saved. */
#include "unit/files/objects.h"

#include <sys/stat.h>
#include <unistd.h>

enum { EDGE = 1, READER = 2, SMALL = 3000 };

static meshsync_error error;
static meshsync_reference a, b, c, many[1000];

static const char *key_of(int i)
{
    static char key[16];
    (void)snprintf(key, sizeof key, "file-%d", i);
    return key;
}

static size_t size_of(int i)
{
    return i % 3 == 0 ? SMALL : (size_t)(i % 3) * 700 * KIB + (size_t)i;
}

static void join_edge(void)
{
    site_join(EDGE, HUB, MESHSYNC_WANT_ASK);
    site_want(EDGE, MESHSYNC_WANT_ASK, 1);
}

static void await_hand_over(void)
{
    EVENTUALLY(site_status(EDGE)->handover_count == 0 && site_status(EDGE)->count == 0);
}

static void a_hub_keeps_ten_times_its_budget(void **state)
{
    enum { COUNT = 60 };
    (void)state;
    hub_open();
    join_edge();
    for (int i = 0; i < COUNT; i++) {
        site_put_random(EDGE, key_of(i), (uint64_t)i, size_of(i), &many[i]);
        assert_in_range(site_status(HUB)->stored_bytes, 0, BUDGET);
    }
    site_settle(EDGE, HUB);
    await_hand_over();
    site_close(EDGE);
    assert_true(hub_status()->count == COUNT && hub_status()->bytes > 10 * BUDGET);
    assert_int_equal(hub_status()->object_bytes, objects_bytes());
    assert_in_range(site_status(HUB)->stored_bytes, 0, BUDGET);
    hub_open();
    site_join(READER, HUB, MESHSYNC_WANT_ALL);
    site_settle(HUB, READER);
    for (int i = 0; i < COUNT; i++) {
        site_check(HUB, &many[i], (uint64_t)i, size_of(i));
        site_check(READER, &many[i], (uint64_t)i, size_of(i));
    }
    assert_int_equal(hub_verify(), 0);
    assert_int_equal(hub_status()->failures, 0);
}

static void a_file_may_exceed_the_budget(void **state)
{
    (void)state;
    hub_open();
    join_edge();
    site_put_random(EDGE, "a", 1, 8 * MIB, &a);
    site_put_random(EDGE, "b", 2, 7 * MIB + 1, &b);
    site_settle(EDGE, HUB);
    await_hand_over();
    site_check(EDGE, &a, 1, 8 * MIB);
    API_OK(meshsync_content_save(sites[HUB].space, &b.value, sites_scratch("b"), &patient, &error));
    sites_check_file(sites_scratch("b"), 2, 7 * MIB + 1);
    assert_in_range(objects_bytes(), 15 * MIB, 16 * MIB);
}

/* Many small files make the index use its clusters and its cache of records. */
static void files_of_mixed_sizes_arrive_whole(void **state)
{
    enum { COUNT = 450 };
    static const size_t sizes[] = {150 * KIB, 300 * KIB, LARGE, 5 * MIB};
    static meshsync_reference files[COUNT];
    static size_t lengths[COUNT];
    uint64_t bytes = 0;
    char key[16];
    (void)state;
    hub_open();
    site_join(EDGE, HUB, MESHSYNC_WANT_ASK);
    site_want(EDGE, MESHSYNC_WANT_ASK, 1);
    site_close(HUB);
    for (size_t i = 0; i < COUNT; i++) {
        bytes += lengths[i] = i > 300 && i % 10 == 0 ? sizes[i / 10 % 4] : 3000;
        (void)snprintf(key, sizeof key, "%zu", i);
        site_put_random(EDGE, key, i, lengths[i], &files[i]);
    }
    hub_open();
    site_connect(EDGE, HUB);
    site_settle(EDGE, HUB);
    hub_freeze();
    assert_true(hub_status()->bytes == bytes && objects_bytes() > bytes);
    site_close(EDGE);
    for (size_t i = 0; i < COUNT; i++) {
        site_check(HUB, &files[i], i, lengths[i]);
    }
}

static void zeros_take_no_room_in_the_tier(void **state)
{
    const uint64_t size = UINT64_C(1) << 30;
    meshsync_content *content = NULL;
    struct stat saved;
    size_t got = 0;
    (void)state;
    hub_open();
    sites_write_file(sites_scratch("sparse"), 1, MIB);
    assert_int_equal(truncate(sites_scratch("sparse"), (off_t)size), 0);
    API_OK(meshsync_content_add(sites[HUB].space, sites_scratch("sparse"), NULL, &a, &error));
    API_OK(meshsync_put(sites[HUB].space, "r", meshsync_bytes_of("a"), &a.value, NULL, &error));
    hub_freeze();
    assert_in_range(objects_bytes(), MIB, 2 * MIB);
    API_OK(meshsync_content_open(sites[HUB].space, &a.value, &patient, &content, &error));
    API_OK(meshsync_content_read(content, MIB - 8, c.bytes, 16, &got, &error));
    assert_memory_equal(c.bytes, sites_bytes(1, MIB) + MIB - 8, 8);
    API_OK(meshsync_content_read(content, size / 2, c.bytes, 8, &got, &error));
    assert_memory_equal(c.bytes, "\0\0\0\0\0\0\0\0", 8);
    meshsync_content_close(content);
    API_OK(meshsync_content_save(sites[HUB].space, &a.value, sites_scratch("a"), &patient, &error));
    assert_true(stat(sites_scratch("a"), &saved) == 0 && (uint64_t)saved.st_size == size);
    assert_in_range(saved.st_blocks, 1, 4 * MIB / 512);
}

static void small_files_share_requests(void **state)
{
    enum { COUNT = sizeof many / sizeof *many };
    meshsync_txn *txn = NULL;
    (void)state;
    sites[HUB].options.content_bytes_max = 64 * MIB;
    hub_open();
    objects.fault = OBJECTS_HANG; /* A slow machine would otherwise upload more often. */
    API_OK(meshsync_txn_begin(sites[HUB].space, &txn, &error));
    for (int i = 0; i < COUNT; i++) {
        meshsync_bytes part;
        const meshsync_path path = api_path(&part, key_of(i), NULL);
        site_put_random(HUB, NULL, (uint64_t)i, SMALL, &many[i]);
        API_OK(meshsync_txn_put(txn, "r", &path, &many[i].value, NULL, &error));
    }
    API_OK(meshsync_content_sync(sites[HUB].space, &error));
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    objects.fault = OBJECTS_WORK;
    hub_freeze();
    assert_in_range(objects_count(), 1, 3);
    objects.gets = 0;
    site_join(READER, HUB, MESHSYNC_WANT_ALL);
    site_settle(HUB, READER);
    assert_in_range(objects.gets, 1, COUNT / 20);
    for (int i = 0; i < COUNT; i++) {
        site_check(READER, &many[i], (uint64_t)i, SMALL);
    }
}

static void an_outage_is_reported_and_retried(void **state)
{
    meshsync_content_report report = {.size = sizeof report};
    (void)state;
    hub_open();
    site_put_random(HUB, "old", 1, LARGE, &a);
    hub_freeze();
    join_edge();
    objects.fault = OBJECTS_DOWN;
    site_put_random(EDGE, "new", 2, LARGE, &b);
    site_settle(EDGE, HUB);
    api_put(sites[HUB].space, "row", "commits go on");
    EVENTUALLY(hub_status()->state == MESHSYNC_COLD_FAILING);
    assert_non_null(strstr(hub_status()->error.message, "storage is down"));
    SAYS(MESHSYNC_E_TIMEOUT, "storage is down",
         meshsync_cold_flush(sites[HUB].space, &hasty, &error));
    SAYS(MESHSYNC_E_TIMEOUT, "storage is down",
         meshsync_content_save(sites[HUB].space, &a.value, sites_scratch("a"), &hasty, &error));
    SAYS(MESHSYNC_E_UNREACHABLE, "storage is down",
         meshsync_content_verify(sites[HUB].space, NULL, &report, &error));
    API_FAILS(MESHSYNC_E_TIMEOUT,
              meshsync_content_fetch(sites[EDGE].space, &a.value, 1, &hasty, &error));
    assert_true(site_status(EDGE)->handover_count == 1 && site_has(EDGE, &b));
    assert_true(hub_status()->damaged_count == 0 && hub_status()->pending_count == 1);
    assert_int_equal(site_info(HUB, &b, 0)->local_bytes, LARGE);
    objects.fault = OBJECTS_WORK;
    site_check(EDGE, &a, 1, LARGE);
    EVENTUALLY(site_status(EDGE)->handover_count == 0 &&
               hub_status()->state == MESHSYNC_COLD_READY);
}

static void a_silent_tier_blocks_neither_local_files_nor_closing(void **state)
{
    (void)state;
    hub_open();
    site_put_random(HUB, "cold", 1, LARGE, &a);
    hub_freeze();
    objects.fault = OBJECTS_HANG;
    site_put_random(HUB, "local", 2, LARGE, &b);
    site_join(READER, HUB, MESHSYNC_WANT_ALL);
    EVENTUALLY(site_has(READER, &b));
    assert_false(site_has(READER, &a));
    site_close(HUB);
    objects.fault = OBJECTS_WORK;
    hub_open();
    site_connect(READER, HUB);
    site_check(READER, &a, 1, LARGE);
}

static void an_unconfirmed_upload_frees_nothing_and_leaves_nothing(void **state)
{
    (void)state;
    hub_open();
    hub_freeze();
    objects.fault = OBJECTS_LOSE_REPLIES;
    site_put_random(HUB, "a", 1, 500 * KIB, &a);
    EVENTUALLY(hub_status()->failures >= 2);
    assert_true(hub_status()->count == 0 && site_info(HUB, &a, 0)->local_bytes == 500 * KIB);
    objects.fault = OBJECTS_WORK;
    hub_freeze();
    assert_int_equal(objects_count(), 1);
    site_check(HUB, &a, 1, 500 * KIB);
}

static void damage_is_found_and_healed(void **state)
{
    (void)state;
    hub_open();
    site_put_random(HUB, "a", 1, 900 * KIB, &a);
    hub_freeze();
    objects.fault = OBJECTS_GARBLE_ONCE;
    site_check(HUB, &a, 1, 900 * KIB);
    assert_true(objects.fault == OBJECTS_WORK && hub_status()->damaged_count == 0);

    /* The only copy is given up neither for a wrong byte nor for a missing object. */
    char path[API_PATH_BYTES_MAX * 2];
    (void)snprintf(path, sizeof path, "%s", objects_largest());
    objects_flip(path, 500 * KIB);
    hub_open();
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_content_save(sites[HUB].space, &a.value,
                                                        sites_scratch("a"), &hasty, &error));
    assert_true(hub_verify() == 1 && hub_status()->damaged_count == 1 && !site_has(HUB, &a));
    objects_flip(path, 500 * KIB);
    assert_true(hub_verify() == 0 && hub_status()->damaged_count == 0);
    assert_int_equal(rename(path, sites_scratch("moved")), 0);
    assert_true(hub_verify() == 1 && !site_has(HUB, &a));
    assert_int_equal(rename(sites_scratch("moved"), path), 0);
    hub_open();
    site_check(HUB, &a, 1, 900 * KIB);

    /* A peer's copy replaces a lost one, without anybody verifying. */
    site_join(READER, HUB, MESHSYNC_WANT_ALL);
    site_settle(HUB, READER);
    assert_int_equal(unlink(path), 0);
    hub_open();
    site_connect(READER, HUB);
    site_check(HUB, &a, 1, 900 * KIB);
    site_settle(READER, HUB);
    site_close(READER);
    hub_freeze();
    assert_true(hub_verify() == 0 && hub_status()->damaged_count == 0 && objects_count() == 1);
    site_check(HUB, &a, 1, 900 * KIB);
}

static void adding_a_file_again_replaces_its_missing_object(void **state)
{
    const meshsync_content_options drop_cache = {.size = sizeof drop_cache,
                                                 .flags = MESHSYNC_CONTENT_DROP_CACHE};
    meshsync_content_report report = {.size = sizeof report};
    (void)state;
    hub_open();
    site_put_random(HUB, "a", 1, 2 * MIB, &a);
    hub_freeze();
    const unsigned puts = objects.puts;
    site_put_random(HUB, "a", 1, 2 * MIB, &a);
    hub_freeze();
    assert_int_equal(objects.puts, puts);

    assert_int_equal(unlink(objects_largest()), 0);
    objects.fault = OBJECTS_DOWN;
    site_put_random(HUB, "a", 1, 2 * MIB, &a);
    (void)!meshsync_content_clean(sites[HUB].space, &drop_cache, &report, &error);
    objects.fault = OBJECTS_WORK;
    hub_freeze();
    assert_int_equal(hub_verify(), 0);
    site_check(HUB, &a, 1, 2 * MIB);
}

static void an_erasure_reaches_an_upload_that_arrived_late(void **state)
{
    char path[API_PATH_BYTES_MAX * 2];
    (void)state;
    hub_open();
    site_put_random(HUB, "secret", 1, 100 * KIB, &a);
    hub_freeze();
    /* The node replaces and forgets the object, which then appears again. */
    (void)snprintf(path, sizeof path, "%s", objects_largest());
    assert_int_equal(rename(path, sites_scratch("late")), 0);
    site_put_random(HUB, "secret", 1, 100 * KIB, &a);
    hub_freeze();
    EVENTUALLY(objects.removes == 1 && hub_status()->object_count == 1);
    assert_int_equal(rename(sites_scratch("late"), path), 0);
    API_OK(site_erase(HUB, "secret", &error));
    assert_int_equal(objects_count(), 0);
}

static void a_damaged_catalog_is_rewritten(void **state)
{
    (void)state;
    hub_open();
    site_put_random(HUB, "a", 1, 512 * KIB, &a);
    hub_freeze();
    objects_flip(objects_largest(), objects_bytes() - 1);
    assert_int_equal(hub_verify(), 1);
    EVENTUALLY(objects.removes == 1 && objects_count() == 1);
    assert_int_equal(hub_verify(), 0);
    site_check(HUB, &a, 1, 512 * KIB);
}

static void erasure_rewrites_shared_objects(void **state)
{
    (void)state;
    hub_open();
    objects.fault = OBJECTS_HANG;
    site_put_random(HUB, "secret", 1, 100 * KIB, &a);
    site_put_random(HUB, "other", 2, 600 * KIB, &b);
    site_put_random(HUB, "second", 3, 50 * KIB, &c);
    objects.fault = OBJECTS_WORK;
    hub_freeze();
    API_OK(site_erase(HUB, "secret", &error));
    assert_in_range(objects_bytes(), 650 * KIB, 655 * KIB);
    assert_false(site_has(HUB, &a));

    objects.fault = OBJECTS_DOWN;
    SAYS(MESHSYNC_E_UNREACHABLE, "not yet in its cold tier", site_erase(HUB, "second", &error));
    assert_true(hub_status()->erasure_pending == 1 && !site_has(HUB, &c));
    sites[HUB].tier = NULL;
    hub_open();
    SAYS(MESHSYNC_E_STATE, "not attached", site_erase(HUB, NULL, &error));
    sites[HUB].tier = &objects_tier;
    objects.fault = OBJECTS_WORK;
    hub_open();
    EVENTUALLY(hub_status()->erasure_pending == 0);
    assert_in_range(objects_bytes(), 600 * KIB, 605 * KIB);
    site_check(HUB, &b, 2, 600 * KIB);
}

static void tags_keep_and_cleaning_frees(void **state)
{
    meshsync_tag_result tagged = {.size = sizeof tagged};
    (void)state;
    hub_open();
    site_put_random(HUB, "f", 1, 300 * KIB, &a);
    hub_freeze();
    API_OK(meshsync_tag_create_checked(sites[HUB].space, "v1", NULL, NULL, &tagged, &error));
    assert_int_equal(tagged.files_at_risk, 0);
    site_put_random(HUB, "f", 2, 200 * KIB, &b);
    hub_freeze();
    site_put_random(HUB, "f", 3, 100 * KIB, &c);
    hub_freeze();
    site_check(HUB, &b, 2, 200 * KIB);
    hub_clean(MESHSYNC_CONTENT_DROP_REPLACED);
    assert_in_range(objects_bytes(), 400 * KIB, 405 * KIB);
    assert_false(site_has(HUB, &b));
    site_check(HUB, &a, 1, 300 * KIB);
}

static void a_pin_brings_a_file_back_to_the_disk(void **state)
{
    const meshsync_content_options local = {.size = sizeof local, .flags = MESHSYNC_CONTENT_LOCAL};
    (void)state;
    hub_open();
    site_put_random(HUB, "a", 1, LARGE, &a);
    site_put_random(HUB, "b", 2, SMALL, &b);
    hub_freeze();
    assert_true(site_has(HUB, &a) && site_info(HUB, &a, 0)->local_bytes == 0);
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_content_save(sites[HUB].space, &a.value,
                                                          sites_scratch("a"), &local, &error));
    objects.fault = OBJECTS_DOWN;
    API_OK(meshsync_content_pin(sites[HUB].space, "offline", &a.value, 1, &error));
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_content_wait(sites[HUB].space, NULL, 0, &hasty, &error));
    objects.fault = OBJECTS_WORK;
    API_OK(meshsync_content_fetch(sites[HUB].space, &a.value, 1, &patient, &error));
    sites_check_file(site_info(HUB, &a, 0)->path, 1, LARGE);
    sites[HUB].tier = NULL;
    hub_open();
    assert_int_equal(hub_status()->state, MESHSYNC_COLD_DETACHED);
    site_check(HUB, &a, 1, LARGE);
    SAYS(MESHSYNC_E_STATE, "not attached",
         meshsync_content_save(sites[HUB].space, &b.value, sites_scratch("b"), &patient, &error));
    SAYS(MESHSYNC_E_STATE, "not attached", meshsync_cold_flush(sites[HUB].space, &patient, &error));
}

static void a_pin_beyond_the_budget_is_refused(void **state)
{
    (void)state;
    hub_open();
    site_join(EDGE, HUB, MESHSYNC_WANT_ASK);
    site_put_random(EDGE, "a", 1, 6 * MIB, &a);
    site_settle(EDGE, HUB);
    hub_freeze();
    API_OK(meshsync_content_pin(sites[HUB].space, "offline", &a.value, 1, &error));
    API_FAILS(MESHSYNC_E_DISK_FULL,
              meshsync_content_fetch(sites[HUB].space, &a.value, 1, &patient, &error));
    site_check(HUB, &a, 1, 6 * MIB);
}

static meshsync_status back_up(const char *name)
{
    return meshsync_node_backup(sites[HUB].node, sites_scratch(name), &error);
}

static void a_backup_checks_that_the_tier_has_its_files(void **state)
{
    (void)state;
    hub_open();
    site_put_random(HUB, "a", 1, LARGE, &a);
    hub_freeze();
    API_OK(back_up("first"));
    objects.fault = OBJECTS_DOWN;
    SAYS(MESHSYNC_E_NOT_FOUND, "reachable", back_up("refused"));
    objects.fault = OBJECTS_WORK;
    API_OK(back_up("second"));
    assert_int_equal(unlink(objects_largest()), 0);
    API_FAILS(MESHSYNC_E_NOT_FOUND, back_up("refused"));
}

static void local_writes_and_bundles_wait_for_uploads(void **state)
{
    const meshsync_content_options with_files = {.size = sizeof with_files,
                                                 .flags = MESHSYNC_ARCHIVE_CONTENT};
    (void)state;
    sites[HUB].tier = NULL;
    hub_open();
    site_put_random(HUB, "before the tier", 99, LARGE, &a);
    assert_int_equal(hub_status()->state, MESHSYNC_COLD_NONE);
    site_join(EDGE, HUB, MESHSYNC_WANT_ASK);
    sites[HUB].tier = &objects_tier;
    hub_open();
    for (int i = 0; i < 16; i++) {
        site_put_random(i < 8 ? HUB : EDGE, key_of(i), (uint64_t)i, LARGE, &many[i]);
    }
    site_put_random(EDGE, "larger than the budget", 98, 8 * MIB, &b);
    API_OK(meshsync_bundle_create_with(sites[EDGE].space, sites_scratch("bundle"), NULL,
                                       &with_files, NULL, &error));
    site_close(EDGE);
    meshsync_bundle_info info = {.size = sizeof info};
    API_OK(
        meshsync_bundle_apply_with(sites[HUB].node, sites_scratch("bundle"), NULL, &info, &error));
    assert_true(info.files_missing == 0 && site_has(HUB, &b));
    hub_freeze();
    site_check(HUB, &a, 99, LARGE);
    site_check(HUB, &b, 98, 8 * MIB);
    for (int i = 0; i < 16; i++) {
        site_check(HUB, &many[i], (uint64_t)i, LARGE);
    }
}

static void a_bundle_counts_a_file_beyond_the_budget(void **state)
{
    const meshsync_content_options with_files = {.size = sizeof with_files,
                                                 .flags = MESHSYNC_ARCHIVE_CONTENT};
    meshsync_bundle_info info = {.size = sizeof info};
    (void)state;
    hub_open();
    site_join(EDGE, HUB, MESHSYNC_WANT_ASK);
    site_close(HUB);
    site_put_random(EDGE, "a", 1, 8 * MIB, &a);
    API_OK(meshsync_bundle_create_with(sites[EDGE].space, sites_scratch("bundle"), NULL,
                                       &with_files, NULL, &error));
    site_close(EDGE);
    hub_open();
    API_OK(
        meshsync_bundle_apply_with(sites[HUB].node, sites_scratch("bundle"), NULL, &info, &error));
    assert_int_equal(info.files, 1);
    assert_int_equal(info.file_bytes, 8 * MIB);
}

static void another_member_can_take_the_files_back(void **state)
{
    (void)state;
    hub_open();
    site_put_random(HUB, "a", 1, LARGE, &a);
    hub_freeze();
    site_join(READER, HUB, MESHSYNC_WANT_ALL);
    site_want(HUB, MESHSYNC_WANT_ASK, 1);
    EVENTUALLY(objects_count() == 0);
    site_close(HUB);
    site_check(READER, &a, 1, LARGE);
}

static void erasing_a_space_deletes_only_its_objects(void **state)
{
    char foreign[2 * API_PATH_BYTES_MAX];
    (void)state;
    hub_open();
    site_put_random(HUB, "a", 1, LARGE, &a);
    hub_freeze();
    const size_t len = (size_t)snprintf(foreign, sizeof foreign, "%s", objects_largest());
    foreign[len - 1] = foreign[len - 1] == '0' ? '1' : '0';
    assert_int_equal(link(objects_largest(), foreign), 0);
    assert_int_equal(hub_verify(), 0);
    objects.fault = OBJECTS_DOWN;
    SAYS(MESHSYNC_E_UNREACHABLE, "keeps trying",
         meshsync_space_leave(sites[HUB].space, MESHSYNC_LEAVE_DISCARD, &error));
    objects.fault = OBJECTS_WORK;
    hub_open();
    EVENTUALLY(objects_count() == 1);
    assert_int_equal(access(foreign, F_OK), 0);
}

static void attaching_checks_its_arguments(void **state)
{
    meshsync_cold_tier tier = objects_tier;
    (void)state;
    hub_open();
    API_FAILS(MESHSYNC_E_EXISTS, meshsync_cold_attach(sites[HUB].node, &tier, &error));
    site_open(EDGE);
    tier.list = NULL;
    API_FAILS(MESHSYNC_E_INVALID, meshsync_cold_attach(sites[EDGE].node, &tier, &error));
    site_close(EDGE);
    sites[EDGE].options.mode = MESHSYNC_MODE_READ;
    site_open(EDGE);
    API_FAILS(MESHSYNC_E_READ_ONLY, meshsync_cold_attach(sites[EDGE].node, &objects_tier, &error));
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        COLD_TEST(a_hub_keeps_ten_times_its_budget),
        COLD_TEST(a_file_may_exceed_the_budget),
        COLD_TEST(files_of_mixed_sizes_arrive_whole),
        COLD_TEST(zeros_take_no_room_in_the_tier),
        COLD_TEST(small_files_share_requests),
        COLD_TEST(an_outage_is_reported_and_retried),
        COLD_TEST(a_silent_tier_blocks_neither_local_files_nor_closing),
        COLD_TEST(an_unconfirmed_upload_frees_nothing_and_leaves_nothing),
        COLD_TEST(damage_is_found_and_healed),
        COLD_TEST(adding_a_file_again_replaces_its_missing_object),
        COLD_TEST(an_erasure_reaches_an_upload_that_arrived_late),
        COLD_TEST(a_damaged_catalog_is_rewritten),
        COLD_TEST(erasure_rewrites_shared_objects),
        COLD_TEST(tags_keep_and_cleaning_frees),
        COLD_TEST(a_pin_brings_a_file_back_to_the_disk),
        COLD_TEST(a_pin_beyond_the_budget_is_refused),
        COLD_TEST(a_backup_checks_that_the_tier_has_its_files),
        COLD_TEST(local_writes_and_bundles_wait_for_uploads),
        COLD_TEST(a_bundle_counts_a_file_beyond_the_budget),
        COLD_TEST(another_member_can_take_the_files_back),
        COLD_TEST(erasing_a_space_deletes_only_its_objects),
        COLD_TEST(attaching_checks_its_arguments)};
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
