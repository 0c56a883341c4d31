/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that a hub finds its cold files again after losing its disk or index, whatever happened to
 * its keys and to the space meanwhile. */
#include "unit/files/objects.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "files/common.h"
#include "unit/api/vault_kit.h"

enum { FOUNDER = 1, SMALL = 3000 };

static meshsync_error error;
static meshsync_reference a, b, c;

/* The hub is no administrator, so erasures complete without it. */
static void start(void)
{
    site_open(FOUNDER);
    site_want(FOUNDER, MESHSYNC_WANT_ASK, 1);
    site_join(HUB, FOUNDER, MESHSYNC_WANT_ALL);
}

static void hand_over(const char *key, uint64_t seed, size_t len, meshsync_reference *out)
{
    site_put_random(FOUNDER, key, seed, len, out);
    site_settle(FOUNDER, HUB);
    EVENTUALLY(!site_has(FOUNDER, out));
}

static void back_up(void)
{
    (void)unlink(sites_scratch("backup"));
    /* Without its tier, the node cannot confirm the files that it leaves out. */
    const meshsync_content_options options = {
        .size = sizeof options, .flags = sites[HUB].tier == NULL ? MESHSYNC_ARCHIVE_ANYWAY : 0};
    API_OK(meshsync_node_backup_with(sites[HUB].node, sites_scratch("backup"), &options, NULL,
                                     &error));
}

static void lose_disk(void)
{
    site_close(HUB);
    api_remove(sites[HUB].path);
    API_OK(meshsync_restore_into(sites_scratch("backup"), &sites[HUB].options, NULL, NULL, &error));
}

static void catch_up(void)
{
    site_connect(HUB, FOUNDER);
    site_settle(FOUNDER, HUB);
    API_OK(meshsync_cold_flush(sites[HUB].space, &patient, &error));
}

static void a_second_hand_over_replaces_a_missing_object(void **state)
{
    (void)state;
    start();
    hand_over("first", 1, 100 * KIB, &a);
    for (int i = 0; i < 2; i++) {
        hub_freeze();
        assert_int_equal(unlink(objects_largest()), 0);
        objects.fault = OBJECTS_HANG;
        site_want(FOUNDER, MESHSYNC_WANT_ALL, 0); /* The change must precede the hand-over. */
        site_put_random(FOUNDER, i == 0 ? "first" : "second", 1, 100 * KIB, &a);
        site_settle(FOUNDER, HUB);
        EVENTUALLY(hub_status()->pending_count == 1);
        site_want(FOUNDER, MESHSYNC_WANT_ASK, 1);
        (void)usleep(500000);
        objects.fault = OBJECTS_WORK;
        EVENTUALLY(!site_has(FOUNDER, &a));
        hub_freeze();
        site_check(HUB, &a, 1, 100 * KIB);
    }
}

/* No change tells the hub that these files are about to lose their other copy. */
static void a_late_hand_over_looks_for_the_objects(void **state)
{
    (void)state;
    start();
    site_want(FOUNDER, MESHSYNC_WANT_ALL, 0);
    site_put_random(FOUNDER, "missing", 1, 100 * KIB, &a);
    site_settle(FOUNDER, HUB);
    hub_freeze();
    site_put_random(FOUNDER, "intact", 2, SMALL, &b);
    site_settle(FOUNDER, HUB);
    hub_freeze();
    hub_open(); /* It forgets that it has just seen the objects. */
    catch_up();
    assert_int_equal(unlink(objects_largest()), 0);
    objects.fault = OBJECTS_DOWN;
    site_want(FOUNDER, MESHSYNC_WANT_ASK, 1);
    EVENTUALLY(hub_status()->state == MESHSYNC_COLD_FAILING);
    assert_true(site_has(FOUNDER, &a) && site_has(FOUNDER, &b));
    objects.fault = OBJECTS_WORK;
    EVENTUALLY(!site_has(FOUNDER, &a) && !site_has(FOUNDER, &b));
    hub_freeze();
    site_check(HUB, &a, 1, 100 * KIB);
    site_check(HUB, &b, 2, SMALL);
}

static void a_backup_from_before_the_first_file_suffices(void **state)
{
    (void)state;
    start();
    back_up();
    hand_over("large", 1, 5 * MIB, &a);
    API_OK(meshsync_tag_create(sites[FOUNDER].space, "v1", NULL, NULL, NULL, &error));
    hand_over("large", 2, LARGE, &b);
    hand_over("small", 3, SMALL, &c);
    const uint64_t bytes = objects_bytes();
    lose_disk();
    hub_open();

    /* It knows no reference yet, and must not take that for evidence. */
    API_OK(meshsync_cold_flush(sites[HUB].space, &patient, &error));
    assert_true(hub_status()->count == 3 && hub_status()->unreferenced_count == 3);
    hub_clean(MESHSYNC_CONTENT_DROP_REPLACED | MESHSYNC_CONTENT_DROP_CACHE);
    assert_int_equal(objects_bytes(), bytes);

    catch_up();
    hub_clean(MESHSYNC_CONTENT_DROP_REPLACED);
    assert_true(hub_status()->unreferenced_count == 0 && objects_bytes() == bytes);
    site_check(FOUNDER, &a, 1, 5 * MIB);
    site_check(FOUNDER, &b, 2, LARGE);
    site_check(HUB, &c, 3, SMALL);
    assert_int_equal(hub_verify(), 0);
}

static void an_erasure_during_the_outage_reaches_the_tier(void **state)
{
    (void)state;
    start();
    hand_over("kept", 1, 100 * KIB, &a);
    back_up();
    hand_over("secret", 2, 500 * KIB, &b);
    lose_disk();
    API_OK(site_erase(FOUNDER, "secret", &error));
    hub_open();
    catch_up();
    EVENTUALLY(objects_bytes() < 105 * KIB);
    assert_false(site_has(HUB, &b));
    site_check(HUB, &a, 1, 100 * KIB);
}

static void an_old_erasure_spares_a_later_file_of_its_key(void **state)
{
    (void)state;
    start();
    hand_over("f", 1, 100 * KIB, &a);
    API_OK(site_erase(FOUNDER, "f", &error));
    site_bring(FOUNDER, HUB);
    EVENTUALLY(objects_count() == 0);
    back_up();
    hand_over("f", 2, 200 * KIB, &b);
    lose_disk();
    hub_open();
    API_OK(meshsync_cold_flush(sites[HUB].space, &patient, &error));
    SAYS(MESHSYNC_E_STATE, "sync it directly with device", site_erase(HUB, NULL, &error));
    assert_true(site_has(HUB, &b) && hub_status()->erasure_pending);
    catch_up();
    site_check(FOUNDER, &b, 2, 200 * KIB);
    EVENTUALLY(!hub_status()->erasure_pending);
}

static void an_old_erasure_spares_the_same_bytes_under_a_later_key(void **state)
{
    enum { LATE = 2 };
    (void)state;
    start();
    site_join(LATE, HUB, MESHSYNC_WANT_ASK);
    hand_over("erased", 1, 100 * KIB, &a);
    site_bring(LATE, HUB);
    back_up();
    API_OK(site_erase(FOUNDER, "erased", &error));
    site_bring(FOUNDER, HUB);
    site_bring(FOUNDER, LATE);
    EVENTUALLY(objects_count() == 0);
    site_close(FOUNDER);
    site_put_random(LATE, "later", 1, 100 * KIB, &a);
    site_settle(LATE, HUB);
    hub_freeze();
    site_close(LATE);
    lose_disk();
    hub_open();
    site_open(FOUNDER);
    catch_up();
    EVENTUALLY(hub_status()->erasure_pending);
    (void)site_erase(HUB, NULL, &error);
    site_check(HUB, &a, 1, 100 * KIB);
}

static void an_old_erasure_spares_the_file_of_a_later_member(void **state)
{
    enum { LATE = 2 };
    (void)state;
    hub_open();
    site_put_random(HUB, "f", 1, 100 * KIB, &a);
    API_OK(site_erase(HUB, "f", &error));
    back_up();
    site_join(LATE, HUB, MESHSYNC_WANT_ASK);
    site_put_random(LATE, "f", 2, 200 * KIB, &b);
    site_settle(LATE, HUB);
    hub_freeze();
    site_close(LATE);
    lose_disk();
    sites[HUB].tier = NULL; /* The old erasure ends before the tier is attached. */
    hub_open();
    site_put_random(HUB, "other", 3, SMALL, &c);
    SAYS(MESHSYNC_E_STATE, "not attached", site_erase(HUB, NULL, &error));
    sites[HUB].tier = &objects_tier;
    objects.fault = OBJECTS_DOWN;
    hub_open();
    SAYS(MESHSYNC_E_UNREACHABLE, "not yet in its cold tier", site_erase(HUB, NULL, &error));
    objects.fault = OBJECTS_WORK;
    EVENTUALLY(hub_status()->state == MESHSYNC_COLD_READY);
    SAYS(MESHSYNC_E_STATE, "sync it with all members", site_erase(HUB, NULL, &error));
    site_check(HUB, &b, 2, 200 * KIB);
}

static void a_lost_commit_of_the_hub_does_not_prevent_an_erasure(void **state)
{
    (void)state;
    start();
    site_put_random(FOUNDER, "secret", 1, 100 * KIB, &a);
    objects.fault = OBJECTS_DOWN;
    site_settle(FOUNDER, HUB);
    back_up();
    site_close(FOUNDER);
    site_put_random(HUB, "lost", 2, 100, &b);
    objects.fault = OBJECTS_WORK;
    hub_freeze();
    lose_disk();
    hub_open();
    site_open(FOUNDER);
    catch_up();
    API_OK(site_erase(FOUNDER, "secret", &error));
    site_bring(FOUNDER, HUB);
    /* The hub cannot know that no other member has that commit. */
    EVENTUALLY(site_erase(HUB, NULL, &error) == MESHSYNC_E_STATE &&
               strstr(error.message, "replaced contents") != NULL);
    hub_clean(MESHSYNC_CONTENT_DROP_REPLACED);
    API_OK(site_erase(HUB, NULL, &error));
    assert_int_equal(objects_count(), 0);
}

static void recover_a_file_without_a_key(void)
{
    start();
    back_up();
    site_put_random(HUB, NULL, 1, 100 * KIB, &a); /* It is uploaded before its commit. */
    hub_freeze();
    site_put_random(HUB, "secret", 1, 100 * KIB, &a);
    site_bring(HUB, FOUNDER);
    lose_disk();
    API_OK(site_erase(FOUNDER, "secret", &error));
    hub_open();
    catch_up();
    EVENTUALLY(site_erase(HUB, NULL, &error) == MESHSYNC_E_STATE &&
               strstr(error.message, "replaced contents") != NULL);
    assert_true(hub_status()->erasure_pending && objects_count() == 1);
}

static void clean_and_erase(void)
{
    hub_clean(MESHSYNC_CONTENT_DROP_REPLACED);
    API_OK(site_erase(HUB, NULL, &error));
    assert_true(!hub_status()->erasure_pending && objects_count() == 0);
}

static void an_erasure_reports_recovered_files_without_a_key(void **state)
{
    (void)state;
    recover_a_file_without_a_key();
    clean_and_erase();
}

/* Adds the bytes of seed 1 as a folder does that finds them in a file, which may be stale. */
static struct msy_cstore_info read_as_folder(void)
{
    struct msy_cstore *store;
    struct msy_cstore_added added;
    struct msy_cstore_info info;
    FILE *file = tmpfile();
    assert_true(file != NULL && fwrite(sites_bytes(1, 100 * KIB), 100 * KIB, 1, file) == 1 &&
                fflush(file) == 0);
    const struct msy_cstore_source source = {.fd = fileno(file), .is_tentative = true};
    API_OK(msy_files_store(msy_handle_object(sites[HUB].space, MSY_HANDLE_SPACE), true, &store,
                           &error));
    API_OK(msy_cstore_add_file(store, &source, &added, &error));
    API_OK(msy_cstore_info(store, &added.root, &info));
    assert_int_equal(fclose(file), 0);
    return info;
}

static void a_folder_that_reads_a_recovered_file_does_not_delay_an_erasure(void **state)
{
    (void)state;
    recover_a_file_without_a_key();
    const struct msy_cstore_info info = read_as_folder();
    assert_true(info.is_found && info.is_tentative);
    clean_and_erase();
}

static void a_folder_that_reads_an_erased_file_before_the_scan_does_not_keep_it(void **state)
{
    (void)state;
    start();
    back_up();
    hand_over("secret", 1, 100 * KIB, &a);
    lose_disk();
    API_OK(site_erase(FOUNDER, "secret", &error));
    objects.fault = OBJECTS_DOWN;
    hub_open();
    site_connect(HUB, FOUNDER);
    site_bring(FOUNDER, HUB);
    const struct msy_cstore_info info = read_as_folder();
    assert_true(info.is_tentative && !info.is_used && !info.has_extents);
    objects.fault = OBJECTS_WORK;
    EVENTUALLY(site_erase(HUB, NULL, &error) == MESHSYNC_OK);
    assert_int_equal(objects_count(), 0);
    assert_false(site_has(HUB, &a));
}

static void a_silent_member_does_not_prevent_an_erasure(void **state)
{
    enum { SILENT = 2 };
    (void)state;
    start();
    site_join(SILENT, FOUNDER, MESHSYNC_WANT_ASK);
    site_close(SILENT);
    site_bring(FOUNDER, HUB);
    back_up();
    hand_over("secret", 1, 100 * KIB, &a);
    hand_over("kept", 2, 100 * KIB, &b);
    site_put_random(HUB, NULL, 3, 100 * KIB, &c); /* It is never committed. */
    hub_freeze();
    const uint64_t bytes = objects_bytes();
    lose_disk();
    hub_open();
    catch_up();
    hub_clean(MESHSYNC_CONTENT_DROP_REPLACED);
    assert_true(hub_status()->unreferenced_count == 1 && objects_bytes() == bytes);

    API_OK(site_erase(FOUNDER, "secret", &error));
    site_bring(FOUNDER, HUB);
    EVENTUALLY(site_erase(HUB, NULL, &error) == MESHSYNC_E_STATE &&
               strstr(error.message, "sync it directly with device ") != NULL);
    assert_non_null(strstr(error.message, "replaced contents"));
    hub_clean(MESHSYNC_CONTENT_DROP_REPLACED);
    API_OK(site_erase(HUB, NULL, &error));
    assert_true(hub_status()->count == 1 && objects_bytes() < 150 * KIB);
    site_check(HUB, &b, 2, 100 * KIB);
}

static void an_erasure_reports_a_recovered_file_that_was_renamed(void **state)
{
    meshsync_compact_report report = {.size = sizeof report};
    (void)state;
    start();
    back_up();
    hand_over("old", 1, 100 * KIB, &a);
    site_put_random(FOUNDER, "new", 1, 100 * KIB, &a);
    site_put_random(FOUNDER, "old", 2, 10, &b);
    site_settle(FOUNDER, HUB);
    EVENTUALLY(meshsync_space_compact(sites[FOUNDER].space, NULL, &report, &error) == MESHSYNC_OK &&
               report.changes > 0);
    lose_disk();
    API_OK(site_erase(FOUNDER, "new", &error));
    hub_open();
    catch_up();
    EVENTUALLY(hub_status()->erasure_pending && hub_status()->unreferenced_count == 1);
    SAYS(MESHSYNC_E_STATE, "replaced contents", site_erase(HUB, NULL, &error));
    hub_clean(MESHSYNC_CONTENT_DROP_REPLACED);
    API_OK(site_erase(HUB, NULL, &error));
    assert_int_equal(objects_count(), 0);
}

static void a_lost_index_is_rebuilt(void **state)
{
    char index[API_PATH_BYTES_MAX];
    (void)state;
    hub_open();
    site_put_random(HUB, "cold", 1, LARGE, &a);
    hub_freeze();
    site_put_random(HUB, "both", 2, LARGE, &b);
    API_OK(meshsync_cold_flush(sites[HUB].space, &patient, &error));
    const uint64_t bytes = objects_bytes();
    api_join(index, site_status(HUB)->directory, "index");
    site_close(HUB);
    api_remove(index);
    hub_open();
    site_check(HUB, &a, 1, LARGE);
    hub_freeze();
    site_check(HUB, &b, 2, LARGE);
    assert_true(objects_bytes() == bytes && hub_status()->unreferenced_count == 0);
}

static void rotate(void)
{
    site_close(HUB);
    API_OK(meshsync_key_rotate(&sites[HUB].options, MESHSYNC_ROTATE_ANYWAY, &error));
}

static void keys_may_be_rotated_before_and_after_a_restore(void **state)
{
    (void)state;
    hub_open();
    site_put_random(HUB, "a", 1, SMALL, &a);
    hub_freeze();
    back_up();
    rotate();
    hub_open();
    site_check(HUB, &a, 1, SMALL);
    site_put_random(HUB, "b", 2, SMALL, &b);
    hub_freeze();
    lose_disk();
    rotate();
    hub_open();
    site_check(HUB, &a, 1, SMALL);
    API_OK(meshsync_cold_flush(sites[HUB].space, &patient, &error));
    site_check(HUB, &b, 2, SMALL);
}

static void rotate_and_discard(void)
{
    uint32_t count = 0;
    rotate();
    API_OK(meshsync_key_discard(&sites[HUB].options, MESHSYNC_ROTATE_ANYWAY, &count, &error));
    assert_int_equal(count, 1);
}

static void keys_may_be_discarded_before_the_tier_knows_the_new_one(void **state)
{
    (void)state;
    hub_open();
    site_put_random(HUB, "a", 1, SMALL, &a);
    hub_freeze();
    rotate_and_discard();
    sites[HUB].tier = NULL;
    hub_open();
    back_up();
    lose_disk();
    rotate_and_discard();
    sites[HUB].tier = &objects_tier;
    hub_open();
    site_check(HUB, &a, 1, SMALL);
}

static void lose_files(void)
{
    char directory[API_PATH_BYTES_MAX];
    api_join(directory, sites[HUB].path, "content");
    api_remove(directory);
    hub_open();
}

static void erasing_reaches_the_tier_after_the_local_files_are_lost(void **state)
{
    (void)state;
    hub_open();
    site_put_random(HUB, "kept", 1, SMALL, &a);
    site_put_random(HUB, "secret", 2, LARGE, &b);
    hub_freeze();
    site_close(HUB);
    lose_files();
    API_OK(site_erase(HUB, "secret", &error));
    assert_in_range(objects_bytes(), SMALL, 2 * SMALL);
    rotate_and_discard();
    lose_files();
    API_OK(meshsync_space_leave(sites[HUB].space, MESHSYNC_LEAVE_DISCARD, &error));
    assert_int_equal(objects_count(), 0);
}

static void encrypting_the_node_keeps_its_tier(void **state)
{
    static struct vault_secrets secrets = {.existing = VAULT_FIRST, .next = VAULT_FIRST};
    (void)state;
    sites[HUB].options = vault_options(sites[HUB].path, &secrets);
    hub_open();
    site_put_random(HUB, "a", 1, LARGE, &a);
    hub_freeze();
    site_close(HUB);
    API_OK(meshsync_encrypt(&sites[HUB].options, &error));
    sites[HUB].tier = NULL;
    hub_open();
    assert_int_equal(hub_status()->state, MESHSYNC_COLD_DETACHED);
    sites[HUB].tier = &objects_tier;
    hub_open();
    site_check(HUB, &a, 1, LARGE);
    site_put_random(HUB, "b", 2, LARGE, &b);
    hub_freeze();
    back_up();
    lose_disk();
    hub_open();
    site_check(HUB, &b, 2, LARGE);
}

static void a_wrong_location_changes_nothing(void **state)
{
    char right[API_PATH_BYTES_MAX];
    (void)state;
    hub_open();
    site_put_random(HUB, "a", 1, LARGE, &a);
    hub_freeze();
    site_close(HUB);
    memcpy(right, objects.path, sizeof right);
    api_folder(objects.path);
    hub_open();
    site_put_random(HUB, "b", 2, SMALL, &b);
    EVENTUALLY(hub_status()->state == MESHSYNC_COLD_FAILING);
    assert_non_null(strstr(hub_status()->error.message, "correct its location"));
    assert_true(hub_status()->damaged_count == 0 && hub_status()->count == 1);
    site_close(HUB);
    assert_int_equal(rmdir(objects.path), 0);
    memcpy(objects.path, right, sizeof right);
    hub_open();
    hub_freeze();
    site_check(HUB, &a, 1, LARGE);
    site_check(HUB, &b, 2, SMALL);
}

static void a_wrong_location_does_not_end_the_erasure_of_the_last_file(void **state)
{
    char right[API_PATH_BYTES_MAX];
    (void)state;
    hub_open();
    site_put_random(HUB, "a", 1, SMALL, &a);
    hub_freeze();
    site_close(HUB);
    memcpy(right, objects.path, sizeof right);
    api_folder(objects.path);
    hub_open();
    for (int attempt = 0; attempt < 2; attempt++) {
        SAYS(MESHSYNC_E_STATE, "correct its location", site_erase(HUB, "a", &error));
        hub_open();
    }
    site_close(HUB);
    assert_int_equal(rmdir(objects.path), 0);
    memcpy(objects.path, right, sizeof right);
    hub_open();
    API_OK(site_erase(HUB, NULL, &error));
    assert_int_equal(objects_count(), 0);
}

static void *end_hang(void *user)
{
    for (int i = 0; i < 20; i++) {
        sites_pause();
    }
    objects.fault = OBJECTS_WORK;
    return user;
}

static void a_verification_ignores_the_failure_of_an_earlier_scan(void **state)
{
    pthread_t thread;
    (void)state;
    hub_open();
    site_put_random(HUB, "a", 1, SMALL, &a);
    hub_freeze();
    site_close(HUB);
    api_remove(objects.path);
    assert_int_equal(mkdir(objects.path, 0700), 0);
    objects.fault = OBJECTS_HANG;
    hub_open();
    for (int i = 0; i < 10; i++) { /* Lets the scan begin. */
        sites_pause();
    }
    assert_int_equal(pthread_create(&thread, NULL, end_hang, NULL), 0);
    assert_int_not_equal(hub_verify(), 0);
    assert_int_equal(pthread_join(thread, NULL), 0);
}

static void a_wrong_location_does_not_end_the_erasure_of_a_space(void **state)
{
    char right[API_PATH_BYTES_MAX];
    uint32_t count = 0;
    (void)state;
    hub_open();
    site_put_random(HUB, "a", 1, SMALL, &a);
    hub_freeze();
    site_close(HUB);
    memcpy(right, objects.path, sizeof right);
    api_folder(objects.path);
    hub_open();
    SAYS(MESHSYNC_E_STATE, "correct its location",
         meshsync_space_leave(sites[HUB].space, MESHSYNC_LEAVE_DISCARD, &error));
    API_OK(meshsync_cold_count_erased_spaces(sites[HUB].node, &count, &error));
    assert_int_equal(count, 1);
    site_close(HUB);
    assert_int_equal(rmdir(objects.path), 0);
    memcpy(objects.path, right, sizeof right);
    hub_open();
    EVENTUALLY(meshsync_cold_count_erased_spaces(sites[HUB].node, &count, &error) == MESHSYNC_OK &&
               count == 0);
    assert_int_equal(objects_count(), 0);
}

static void restore_without_tier(void)
{
    hub_open();
    site_put_random(HUB, "kept", 1, 100 * KIB, &a);
    site_put_random(HUB, "secret", 2, 500 * KIB, &b);
    hub_freeze();
    back_up();
    lose_disk();
    sites[HUB].tier = NULL;
    hub_open();
}

static void a_restored_node_needs_its_tier_to_erase(void **state)
{
    (void)state;
    restore_without_tier();
    assert_true(hub_status()->state == MESHSYNC_COLD_DETACHED && !hub_status()->erasure_pending);
    for (int i = 0; i < 2; i++) {
        SAYS(MESHSYNC_E_STATE, "the space was not erased",
             meshsync_space_leave(sites[HUB].space, MESHSYNC_LEAVE_DISCARD, &error));
        SAYS(MESHSYNC_E_STATE, "not yet in its cold tier", site_erase(HUB, "secret", &error));
        assert_true(hub_status()->erasure_pending);
        back_up(); /* A backup of the restored node knows of the tier too. */
        lose_disk();
        hub_open();
    }
    sites[HUB].tier = &objects_tier;
    hub_open();
    API_OK(site_erase(HUB, NULL, &error));
    assert_in_range(objects_bytes(), 100 * KIB, 105 * KIB);
    site_check(HUB, &a, 1, 100 * KIB);
    API_OK(meshsync_space_leave(sites[HUB].space, MESHSYNC_LEAVE_DISCARD, &error));
    assert_int_equal(objects_count(), 0);
}

static meshsync_status erase_space(void)
{
    return meshsync_space_leave(sites[HUB].space, MESHSYNC_LEAVE_DISCARD, &error);
}

static void a_restored_node_refuses_a_wrong_location(void **state)
{
    char right[API_PATH_BYTES_MAX];
    (void)state;
    restore_without_tier();
    memcpy(right, objects.path, sizeof right);
    api_folder(objects.path);
    sites[HUB].tier = &objects_tier;
    hub_open();
    site_put_random(HUB, "new", 3, SMALL, &c);
    SAYS(MESHSYNC_E_STATE, "correct its location", site_erase(HUB, "secret", &error));
    SAYS(MESHSYNC_E_STATE, "the space was not erased", erase_space());
    site_close(HUB);
    assert_int_equal(rmdir(objects.path), 0);
    memcpy(objects.path, right, sizeof right);
    hub_open();
    API_OK(site_erase(HUB, NULL, &error));
    hub_freeze();
    assert_in_range(objects_bytes(), 100 * KIB, 110 * KIB);
    site_check(HUB, &c, 3, SMALL);

    /* The location is now known to be right, also for a space that has nothing there. */
    API_OK(meshsync_space_create(sites[HUB].node, "later", &sites[HUB].space, &error));
    API_OK(meshsync_cold_flush(sites[HUB].space, &patient, &error));
}

static void a_restored_node_can_start_a_new_tier(void **state)
{
    (void)state;
    restore_without_tier();
    api_remove(objects.path);
    assert_int_equal(mkdir(objects.path, 0700), 0);
    sites[HUB].tier = &objects_tier;
    hub_open();
    SAYS(MESHSYNC_E_STATE, "meshsync_cold_abandon", site_erase(HUB, "secret", &error));
    sites[HUB].tier = NULL;
    hub_open();
    API_OK(meshsync_cold_abandon(sites[HUB].node, &error));
    sites[HUB].tier = &objects_tier;
    hub_open();
    site_put_random(HUB, "new", 3, SMALL, &c);
    hub_freeze();
    site_check(HUB, &c, 3, SMALL);
}

/* The join brings nothing, so the node cannot tell that it had the space before. */
static void a_repair_after_a_restore_keeps_the_tier(void **state)
{
    static char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    (void)state;
    start();
    hand_over("secret", 1, SMALL, &a);
    back_up();
    lose_disk();
    API_OK(meshsync_space_invite(sites[FOUNDER].space, 0, ticket, &error));
    site_close(FOUNDER);
    API_OK(meshsync_set_aside(sites[HUB].path, &error));
    API_OK(meshsync_node_open(&sites[HUB].options, &sites[HUB].node, &error));
    API_OK(meshsync_space_join(sites[HUB].node, ticket, NULL, &sites[HUB].space, &error));
    SAYS(MESHSYNC_E_STATE, "the space was not erased", erase_space());
    hub_open();
    API_OK(erase_space());
    assert_int_equal(objects_count(), 0);
}

static void erasing_a_space_does_not_guess_a_rotated_key(void **state)
{
    (void)state;
    hub_open();
    site_put_random(HUB, "a", 1, SMALL, &a);
    hub_freeze();
    rotate();
    objects.fault = OBJECTS_DOWN;
    lose_files();
    SAYS(MESHSYNC_E_UNREACHABLE, "the space was not erased", erase_space());
    objects.fault = OBJECTS_WORK;
    EVENTUALLY(hub_status()->state == MESHSYNC_COLD_READY);
    API_OK(erase_space());
    assert_int_equal(objects_count(), 0);
}

static void a_restored_copy_can_give_up_the_tier(void **state)
{
    (void)state;
    restore_without_tier();
    SAYS(MESHSYNC_E_STATE, "meshsync_cold_abandon", site_erase(HUB, "secret", &error));
    API_OK(meshsync_cold_abandon(sites[HUB].node, &error));
    assert_int_equal(hub_status()->state, MESHSYNC_COLD_NONE);
    API_OK(site_erase(HUB, NULL, &error));
    API_OK(meshsync_space_leave(sites[HUB].space, MESHSYNC_LEAVE_DISCARD, &error));
}

static void a_node_that_has_left_its_tier_erases_without_it(void **state)
{
    (void)state;
    hub_open();
    site_put_random(HUB, "a", 1, SMALL, &a);
    hub_freeze();
    SAYS(MESHSYNC_E_STATE, "is attached", meshsync_cold_abandon(sites[HUB].node, &error));
    sites[HUB].tier = NULL;
    hub_open();
    SAYS(MESHSYNC_E_STATE, "still has objects", meshsync_cold_abandon(sites[HUB].node, &error));
    sites[HUB].tier = &objects_tier;
    hub_open();
    API_OK(site_erase(HUB, "a", &error));
    sites[HUB].tier = NULL;
    hub_open();
    API_OK(meshsync_cold_abandon(sites[HUB].node, &error));
    site_put_random(HUB, "b", 2, SMALL, &b);
    API_OK(site_erase(HUB, "b", &error));
    hub_clean(MESHSYNC_CONTENT_DROP_REPLACED);
    assert_true(hub_status()->state == MESHSYNC_COLD_NONE && !site_has(HUB, &b));
    API_OK(meshsync_space_leave(sites[HUB].space, MESHSYNC_LEAVE_DISCARD, &error));
}

static void a_backup_with_contents_needs_no_tier(void **state)
{
    const meshsync_content_options with_files = {.size = sizeof with_files,
                                                 .flags = MESHSYNC_ARCHIVE_CONTENT};
    meshsync_backup_info info = {.size = sizeof info};
    (void)state;
    hub_open();
    site_put_random(HUB, "a", 1, LARGE, &a);
    hub_freeze();
    API_OK(meshsync_node_backup_with(sites[HUB].node, sites_scratch("backup"), &with_files, &info,
                                     &error));
    sites[HUB].tier = NULL;
    hub_open();
    SAYS(MESHSYNC_E_UNREACHABLE, "cold tier",
         meshsync_node_backup_with(sites[HUB].node, sites_scratch("partial"), &with_files, &info,
                                   &error));
    lose_disk();
    hub_open();
    site_check(HUB, &a, 1, LARGE);
}

/* The archive has a hub with a rotated key, its backup and its objects. Never write it again. */
static void the_kept_store_and_objects_open(void **state)
{
    static uint8_t sparse[MIB + 70 * KIB];
    char command[1000];
    (void)state;
    memcpy(sparse + MIB, sites_bytes(1, 70 * KIB), 70 * KIB);
    (void)snprintf(command, sizeof command, "tar -xzf tests/vectors/cold-1.tar.gz -C '%s'",
                   sites_scratch(""));
    assert_int_equal(system(command), 0); /* NOLINT(cert-env33-c): the test's own paths. */
    site_open(FOUNDER);
    site_put(FOUNDER, NULL, sparse, sizeof sparse, &a);
    site_put_random(FOUNDER, NULL, 2, SMALL, &b);
    for (int i = 0; i < 2; i++) {
        hub_open();
        API_OK(meshsync_cold_flush(sites[HUB].space, &patient, &error));
        assert_true(hub_status()->count == 2 && site_has(HUB, &a));
        site_check(HUB, &b, 2, SMALL);
        assert_int_equal(hub_verify(), 0);
        lose_disk();
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        COLD_TEST(a_second_hand_over_replaces_a_missing_object),
        COLD_TEST(a_late_hand_over_looks_for_the_objects),
        COLD_TEST(a_backup_from_before_the_first_file_suffices),
        COLD_TEST(an_erasure_during_the_outage_reaches_the_tier),
        COLD_TEST(an_old_erasure_spares_a_later_file_of_its_key),
        COLD_TEST(an_old_erasure_spares_the_same_bytes_under_a_later_key),
        COLD_TEST(an_old_erasure_spares_the_file_of_a_later_member),
        COLD_TEST(a_lost_commit_of_the_hub_does_not_prevent_an_erasure),
        COLD_TEST(an_erasure_reports_recovered_files_without_a_key),
        COLD_TEST(a_folder_that_reads_a_recovered_file_does_not_delay_an_erasure),
        COLD_TEST(a_folder_that_reads_an_erased_file_before_the_scan_does_not_keep_it),
        COLD_TEST(a_silent_member_does_not_prevent_an_erasure),
        COLD_TEST(an_erasure_reports_a_recovered_file_that_was_renamed),
        COLD_TEST(a_lost_index_is_rebuilt),
        COLD_TEST(keys_may_be_rotated_before_and_after_a_restore),
        COLD_TEST(keys_may_be_discarded_before_the_tier_knows_the_new_one),
        COLD_TEST(erasing_reaches_the_tier_after_the_local_files_are_lost),
        COLD_TEST(encrypting_the_node_keeps_its_tier),
        COLD_TEST(a_wrong_location_changes_nothing),
        COLD_TEST(a_wrong_location_does_not_end_the_erasure_of_the_last_file),
        COLD_TEST(a_verification_ignores_the_failure_of_an_earlier_scan),
        COLD_TEST(a_wrong_location_does_not_end_the_erasure_of_a_space),
        COLD_TEST(a_restored_node_needs_its_tier_to_erase),
        COLD_TEST(a_restored_node_refuses_a_wrong_location),
        COLD_TEST(a_restored_node_can_start_a_new_tier),
        COLD_TEST(a_repair_after_a_restore_keeps_the_tier),
        COLD_TEST(erasing_a_space_does_not_guess_a_rotated_key),
        COLD_TEST(a_restored_copy_can_give_up_the_tier),
        COLD_TEST(a_node_that_has_left_its_tier_erases_without_it),
        COLD_TEST(a_backup_with_contents_needs_no_tier),
        COLD_TEST(the_kept_store_and_objects_open)};
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
