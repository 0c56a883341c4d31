/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that bundles and backups carry exactly the contents that they should, say what they left
 * out, and store no wrong byte. */
#include "unit/files/sites.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/buf.h"
#include "files/references.h"

static meshsync_error error;
static meshsync_reference a, b, c;
static meshsync_bundle_info info = {.size = sizeof info};
static meshsync_backup_info saved = {.size = sizeof saved};
static const meshsync_content_options whole = {.size = sizeof whole,
                                               .flags = MESHSYNC_ARCHIVE_CONTENT};
static const meshsync_content_options bare = {.size = sizeof bare,
                                              .flags = MESHSYNC_ARCHIVE_NO_CONTENT};
static const meshsync_content_options anyway = {.size = sizeof anyway,
                                                .flags = MESHSYNC_ARCHIVE_ANYWAY};

static int setup(void **state)
{
    (void)sites_setup(state);
    site_open(0);
    return 0;
}
#define ARCHIVE_TEST(name) cmocka_unit_test_setup_teardown(name, setup, sites_teardown)

#define COUNTS(of, stored, omitted, missing)                                                       \
    do {                                                                                           \
        assert_int_equal((of).files, stored);                                                      \
        assert_int_equal((of).files_omitted, omitted);                                             \
        assert_int_equal((of).files_missing, missing);                                             \
    } while (0)

/* The site is never started, so it has only bundles. */
static void join_offline(int site)
{
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    API_OK(meshsync_node_open(&sites[site].options, &sites[site].node, &error));
    API_OK(meshsync_space_invite(sites[0].space, 0, ticket, &error));
    API_OK(meshsync_space_join(sites[site].node, ticket, NULL, &sites[site].space, &error));
}

static void create(const char *name, const char *base, const meshsync_content_options *options)
{
    char path[API_PATH_BYTES_MAX];
    struct stat file;
    (void)snprintf(path, sizeof path, "%s", sites_scratch(name));
    API_OK(meshsync_bundle_create_with(
        sites[0].space, path, base != NULL ? sites_scratch(base) : NULL, options, &info, &error));
    assert_int_equal(stat(path, &file), 0);
    assert_int_equal(info.bytes, file.st_size);
}

static meshsync_status apply(int site, const char *name)
{
    return meshsync_bundle_apply(sites[site].node, sites_scratch(name), &info, &error);
}

static void answer(int site, const char *name)
{
    (void)unlink(sites_scratch("request"));
    API_OK(meshsync_bundle_request(sites[site].space, sites_scratch("request"), &error));
    create(name, "request", &whole);
}

/* XORs a byte, counted from the end if `at` is negative, and returns it. */
static uint8_t flip(const char *name, off_t at, uint8_t bits)
{
    uint8_t byte = 0;
    const int fd = open(sites_scratch(name), O_RDWR);
    at += at < 0 ? lseek(fd, 0, SEEK_END) : 0;
    assert_int_equal(pread(fd, &byte, 1, at), 1);
    byte ^= bits;
    assert_int_equal(pwrite(fd, &byte, 1, at), 1);
    assert_int_equal(close(fd), 0);
    return byte;
}
#define LAYOUT(name) flip(name, 19, 0)

static void put_two(void)
{
    site_put_random(0, "a", 1, 5000, &a);
    site_put_random(0, "b", 2, LARGE, &b);
}

static void a_request_names_what_a_bare_bundle_left_out(void **state)
{
    (void)state;
    join_offline(1);
    put_two();
    site_put_random(0, "same", 1, 5000, &a);
    create("plain", NULL, &bare);
    COUNTS(info, 0, 2, 0);
    assert_int_equal(LAYOUT("plain"), 1);
    API_OK(apply(1, "plain"));
    COUNTS(info, 0, 0, 2);
    answer(1, "full");
    COUNTS(info, 2, 0, 0);
    assert_true(info.changes == 0 && LAYOUT("request") == 1 && LAYOUT("full") == 4);
    API_OK(apply(1, "full"));
    COUNTS(info, 2, 0, 0);
    assert_int_equal(info.file_bytes, LARGE + 5000);
    site_check(1, &a, 1, 5000);
    site_check(1, &b, 2, LARGE);
    API_OK(apply(1, "full"));
    COUNTS(info, 0, 0, 0);

    /* The request names the previous version, so only the changed chunk travels. */
    site_put_random(0, "b", 2, LARGE + 1000, &c);
    create("change", "full", &bare);
    COUNTS(info, 0, 1, 0);
    API_OK(apply(1, "change"));
    answer(1, "delta");
    assert_true(info.bytes < 200 * KIB);
    API_OK(apply(1, "delta"));
    site_check(1, &c, 2, LARGE + 1000);
}

static void a_one_way_link_carries_tags_and_each_content_once(void **state)
{
    meshsync_compact_report report = {.size = sizeof report};
    (void)state;
    site_put_random(0, "a", 1, 5000, &a);
    API_OK(meshsync_tag_create(sites[0].space, "v1", NULL, NULL, NULL, &error));
    site_put_random(0, "a", 9, 5000, &b);
    site_put_random(0, "a", 2, 5000, &b);
    API_OK(meshsync_space_compact(sites[0].space, NULL, &report, &error));
    join_offline(1);
    create("first", NULL, &whole);
    COUNTS(info, 2, 0, 0);
    assert_int_equal(info.snapshots, 1);
    site_put(0, "zeros", memset(sites_bytes(3, 1), 0, 8 * MIB), 8 * MIB, &c);
    create("second", "first", NULL);
    COUNTS(info, 1, 0, 0);
    assert_true(info.bytes < 10 * KIB);
    API_FAILS(MESHSYNC_E_NOT_FOUND, apply(1, "second")); /* Nothing references its content yet. */
    COUNTS(info, 0, 1, 0);
    API_OK(apply(1, "first"));
    API_OK(apply(1, "second"));
    COUNTS(info, 1, 0, 0);
    assert_true(site_has(1, &a) && site_has(1, &b) && site_has(1, &c));
}

static void rules_and_erasure_decide_what_is_stored(void **state)
{
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, "a", NULL);
    const meshsync_erasure erasure = {sizeof erasure, "r", &path, 1, NULL, 0};
    (void)state;
    join_offline(1);
    site_want(1, MESHSYNC_WANT_NONE, 0);
    put_two();
    create("all", NULL, &whole);
    API_OK(apply(1, "all"));
    COUNTS(info, 0, 2, 0);
    site_want(1, MESHSYNC_WANT_ASK, 0);
    API_OK(meshsync_content_pin(sites[1].space, "p", &a.value, 1, &error));
    answer(1, "pinned");
    COUNTS(info, 1, 0, 0);
    API_OK(apply(1, "all"));
    COUNTS(info, 2, 0, 0);
    API_OK(meshsync_erase(sites[0].space, &erasure, NULL, &error));
    API_OK(apply(0, "all"));
    COUNTS(info, 0, 1, 0);
    assert_false(site_has(0, &a));
}

static void damage_and_a_full_disk_are_reported(void **state)
{
    (void)state;
    sites[2].options.content_bytes_max = MIB;
    join_offline(1);
    join_offline(2);
    put_two();
    create("all", NULL, &whole);
    const off_t size = (off_t)info.bytes;
    SAYS(MESHSYNC_E_DISK_FULL, "content_bytes_max", apply(2, "all"));
    (void)flip("all", -100, 1);
    SAYS(MESHSYNC_E_STORE_CORRUPT, "not all files: the bundle is damaged", apply(1, "all"));
    assert_true(site_has(1, &a) && !site_has(1, &b));
    (void)flip("all", -100, 1);
    assert_int_equal(truncate(sites_scratch("all"), size + 1), 0);
    SAYS(MESHSYNC_E_STORE_CORRUPT, "extra bytes", apply(1, "all"));
    assert_int_equal(truncate(sites_scratch("all"), size - 9), 0);
    SAYS(MESHSYNC_E_STORE_CORRUPT, "truncated", apply(1, "all"));
    site_check(1, &b, 2, LARGE);
    site_damage(0, &b);
    SAYS(MESHSYNC_E_NOT_FOUND, "s/r/b",
         meshsync_bundle_create(sites[0].space, sites_scratch("rest"), NULL, NULL, &error));
    SAYS(MESHSYNC_E_NOT_FOUND, "s/r/b",
         meshsync_node_backup(sites[0].node, sites_scratch("rest"), &error));
    assert_int_equal(meshsync_error_reason(&error), MESHSYNC_REASON_FILE_UNREADABLE);
    create("rest", NULL, &anyway);
    COUNTS(info, 1, 0, 1);
    API_OK(apply(1, "rest"));
}

/* Changes a byte of the frames of a bundle, and corrects their checksums. */
static void alter_frames(const char *name, size_t offset)
{
    static uint8_t bytes[2 * MIB];
    const int fd = open(sites_scratch(name), O_RDWR);
    const size_t len = (size_t)read(fd, bytes, sizeof bytes);
    size_t at = 160 + msy_get_be64(bytes + 72);
    bytes[at + offset] ^= 2;
    for (uint32_t crc = 0; at < len; at += 9 + msy_get_be32(bytes + at + 1)) {
        crc = msy_crc32c(msy_crc32c(crc, bytes + at, 5), bytes + at + 9,
                         msy_get_be32(bytes + at + 1));
        msy_put_be32(bytes + at + 5, crc);
    }
    assert_int_equal(pwrite(fd, bytes, len, 0), len);
    assert_int_equal(close(fd), 0);
}

static void a_valid_checksum_does_not_make_wrong_bytes_valid(void **state)
{
    enum { VERSION = 9, IN_LIST = 100, IN_CHUNK = 10000 };
    static const size_t offsets[] = {VERSION, IN_LIST, IN_CHUNK};
    (void)state;
    join_offline(1);
    site_put_random(0, "b", 2, LARGE, &b);
    create("all", NULL, &whole);
    for (size_t i = 0; i < 3; i++) {
        alter_frames("all", offsets[i]);
        API_FAILS(i == 0 ? MESHSYNC_E_STORE_VERSION : MESHSYNC_E_STORE_CORRUPT, apply(1, "all"));
        assert_int_equal(site_info(1, &b, 0)->local_bytes, 0);
        alter_frames("all", offsets[i]);
    }
    API_OK(apply(1, "all"));
}

static meshsync_status restore(int site, const char *name, const char *content_path)
{
    return meshsync_restore_with(sites_scratch(name), sites[site].path, content_path, NULL, &saved,
                                 &error);
}

static void a_backup_with_contents_needs_no_peer(void **state)
{
    meshsync_content_report report = {.size = sizeof report};
    const meshsync_content_options drop = {.size = sizeof drop,
                                           .flags = MESHSYNC_CONTENT_DROP_CACHE};
    (void)state;
    site_put_random(0, "a", 3, 300 * KIB, &c);
    put_two();
    API_OK(meshsync_node_backup_with(sites[0].node, sites_scratch("full"), &whole, &saved, &error));
    COUNTS(saved, 3, 0, 0);
    assert_int_equal(LAYOUT("full"), 3);
    site_close(0);
    (void)flip("full", -100, 1);
    SAYS(MESHSYNC_E_STORE_CORRUPT, "damaged", restore(1, "full", NULL));
    SAYS(MESHSYNC_E_STORE_CORRUPT, "damaged", restore(1, "full", sites[2].path));
    (void)flip("full", -100, 1);
    SAYS(MESHSYNC_E_EXISTS, "new directory", restore(1, "full", sites[0].path));
    assert_true(access(sites[0].path, F_OK) == 0 && access(sites[1].path, F_OK) != 0 &&
                access(sites[2].path, F_OK) != 0);
    API_OK(restore(1, "full", sites[2].path));
    COUNTS(saved, 3, 0, 0);
    site_open(1);
    API_OK(meshsync_content_clean(sites[1].space, &drop, &report, &error));
    site_check(1, &a, 1, 5000);
    site_check(1, &b, 2, LARGE);
    site_check(1, &c, 3, 300 * KIB);
    assert_int_not_equal(rmdir(sites[2].path), 0);
}

static void pin_on_demand(void)
{
    site_join(1, 0, MESHSYNC_WANT_ASK);
    put_two();
    site_bring(0, 1);
    API_OK(meshsync_content_pin(sites[1].space, "gone", &b.value, 0, &error));
    API_OK(meshsync_content_pin(sites[1].space, "p", &a.value, 1, &error));
    API_OK(meshsync_content_unpin(sites[1].space, "gone", &error));
    site_settle(0, 1);
}

static void reopen_with_settings(int site)
{
    meshsync_content_pin_info pin = {.size = sizeof pin};
    site_open(site);
    site_connect(site, 0);
    site_settle(0, site);
    API_OK(meshsync_content_pin_next(sites[site].space, "", &pin, &error));
    assert_true(strcmp(pin.name, "p") == 0 && pin.count == 1 && pin.bytes == 5000);
    assert_true(site_has(site, &a) && !site_has(site, &b));
}

static void a_bare_backup_keeps_rules_and_pins(void **state)
{
    (void)state;
    pin_on_demand();
    API_OK(meshsync_node_backup_with(sites[1].node, sites_scratch("plain"), &bare, &saved, &error));
    COUNTS(saved, 0, 1, 1);
    assert_int_equal(LAYOUT("plain"), 1);
    site_close(1);
    API_OK(restore(2, "plain", NULL));
    COUNTS(saved, 0, 1, 1);
    reopen_with_settings(2);
}

static void rules_and_pins_outlive_the_index(void **state)
{
    static meshsync_content_status status = {.size = sizeof status};
    char index[API_PATH_BYTES_MAX];
    char data[API_PATH_BYTES_MAX];
    char settings[API_PATH_BYTES_MAX];
    (void)state;
    pin_on_demand();
    api_join(index, site_status(1)->directory, "index");
    api_join(settings, site_status(1)->directory, "settings");
    api_join(data, index, "data.mdb");
    site_close(1);
    api_remove(index);
    reopen_with_settings(1);
    site_close(1);
    sites_write_file(data, 1, 64 * KIB);
    reopen_with_settings(1);
    site_close(1);
    api_remove(index);
    assert_int_equal(truncate(settings, 20), 0);
    site_open(1);
    SAYS(MESHSYNC_E_STORE_CORRUPT, "set them again",
         meshsync_content_get_status(sites[1].space, &status, &error));
    assert_int_equal(unlink(settings), 0);
    site_want(1, MESHSYNC_WANT_ASK, 0);
}

static int32_t cancel(void *user, const meshsync_content_progress *progress)
{
    (void)user;
    (void)progress;
    return 1;
}

static void a_cancelled_call_leaves_nothing(void **state)
{
    meshsync_content_options options = whole;
    (void)state;
    options.progress = cancel;
    put_two();
    const char *file = sites_scratch("file");
    API_FAILS(MESHSYNC_E_CANCELLED,
              meshsync_bundle_create_with(sites[0].space, file, NULL, &options, NULL, &error));
    API_FAILS(MESHSYNC_E_CANCELLED,
              meshsync_node_backup_with(sites[0].node, file, &options, NULL, &error));
    API_OK(meshsync_node_backup_with(sites[0].node, file, &whole, NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID,
              meshsync_restore_with(file, sites[1].path, NULL, &options, NULL, &error));
    options.flags = 0;
    API_FAILS(MESHSYNC_E_CANCELLED,
              meshsync_restore_with(file, sites[1].path, NULL, &options, NULL, &error));
    assert_int_not_equal(access(sites[1].path, F_OK), 0);
}

static bool collects_before_scan;

/* A bundle calls this between reading the log and looking for the files of that state. */
/* NOLINTBEGIN: the linker prescribes these names. */
__typeof__(msy_references_show_all) __real_msy_references_show_all, __wrap_msy_references_show_all;

void __wrap_msy_references_show_all(meshsync_snapshot *snapshot)
{
    meshsync_content_report report = {.size = sizeof report};
    const meshsync_content_options drop = {.size = sizeof drop,
                                           .flags = MESHSYNC_CONTENT_DROP_REPLACED};
    if (collects_before_scan) {
        collects_before_scan = false;
        site_put_random(0, "a", 3, 5000, &c);
        /* The first pass removes the bytes, and the second their record in the index. */
        API_OK(meshsync_content_clean(sites[0].space, &drop, &report, &error));
        API_OK(meshsync_content_clean(sites[0].space, &drop, &report, &error));
    }
    __real_msy_references_show_all(snapshot);
}
/* NOLINTEND */

static void a_bundle_fails_for_a_file_that_is_collected_meanwhile(void **state)
{
    (void)state;
    put_two();
    collects_before_scan = true;
    SAYS(MESHSYNC_E_STATE, "replaced meanwhile",
         meshsync_bundle_create(sites[0].space, sites_scratch("stale"), NULL, NULL, &error));
    create("whole", NULL, NULL);
    COUNTS(info, 2, 0, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        ARCHIVE_TEST(a_request_names_what_a_bare_bundle_left_out),
        ARCHIVE_TEST(a_one_way_link_carries_tags_and_each_content_once),
        ARCHIVE_TEST(rules_and_erasure_decide_what_is_stored),
        ARCHIVE_TEST(damage_and_a_full_disk_are_reported),
        ARCHIVE_TEST(a_valid_checksum_does_not_make_wrong_bytes_valid),
        ARCHIVE_TEST(a_backup_with_contents_needs_no_peer),
        ARCHIVE_TEST(a_bare_backup_keeps_rules_and_pins),
        ARCHIVE_TEST(rules_and_pins_outlive_the_index),
        ARCHIVE_TEST(a_cancelled_call_leaves_nothing),
        ARCHIVE_TEST(a_bundle_fails_for_a_file_that_is_collected_meanwhile),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
