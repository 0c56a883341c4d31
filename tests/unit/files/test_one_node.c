/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the public functions for contents on a single node: round trips, bad input, and what
 * survives reopening. */
#include "unit/files/sites.h"

#include <fcntl.h>
#include <glob.h>
#include <sys/stat.h>
#include <unistd.h>

static meshsync_error error;
static meshsync_reference a, b;

static size_t matches(const char *pattern)
{
    glob_t found;
    const size_t count = glob(pattern, 0, NULL, &found) == 0 ? found.gl_pathc : 0;
    globfree(&found);
    return count;
}

static int workers(void)
{
    glob_t found;
    int count = 0;
    assert_int_equal(glob("/proc/self/task/*/comm", 0, NULL, &found), 0);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        char name[32] = "";
        FILE *file = fopen(found.gl_pathv[i], "r");
        if (file != NULL) {
            count +=
                fgets(name, sizeof name, file) != NULL && strcmp(name, "meshsync-files\n") == 0;
            (void)fclose(file);
        }
    }
    globfree(&found);
    return count;
}

static void without_files_there_is_no_thread_or_directory(void **state)
{
    meshsync_content_report report = {.size = sizeof report};
    meshsync_content_rule rule = {.size = sizeof rule};
    meshsync_content_peer peer = {.size = sizeof peer};
    (void)state;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    api_put(sites[0].space, "k", "v");
    site_settle(0, 1);
    assert_int_equal(site_status(1)->bytes_max, 0);
    API_OK(meshsync_content_verify(sites[0].space, NULL, &report, &error));
    API_OK(meshsync_content_clean(sites[0].space, NULL, &report, &error));
    API_OK(meshsync_content_prefetch(sites[0].space, NULL, 0, &error));
    API_FAILS(MESHSYNC_E_END, meshsync_content_rule_at(sites[0].space, 0, &rule, &error));
    API_FAILS(MESHSYNC_E_END, meshsync_content_peer_at(sites[0].space, 0, &peer, &error));
    assert_int_equal(workers(), 0);
    assert_int_equal(matches(sites_scratch("*/content")), 0);
    site_put_random(0, "f", 1, 1000, &a);
    EVENTUALLY(site_has(1, &a) && workers() == 2);
    assert_int_equal(matches(sites_scratch("*/content")), 2);
}

static void files_of_all_sizes_come_back(void **state)
{
    static const size_t sizes[] = {0, 1, 128, 129, 40000, MIB, MIB + 1, 2 * MIB + 5};
    static const struct timespec times[2] = {{0, 0}, {1234567890, 5000}};
    meshsync_content_description added = {.size = sizeof added};
    meshsync_content_description written = {.size = sizeof written};
    struct stat saved;
    (void)state;
    site_open(0);
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        sites_write_file(sites_scratch("in"), i, sizes[i]);
        assert_int_equal(chmod(sites_scratch("in"), 0700), 0);
        assert_int_equal(utimensat(AT_FDCWD, sites_scratch("in"), times, 0), 0);
        API_OK(meshsync_content_add(sites[0].space, sites_scratch("in"), NULL, &a, &error));
        site_check(0, &a, i, sizes[i]);
        site_put_random(0, NULL, i, sizes[i], &b);
        API_OK(meshsync_content_describe(&a.value, &added, &error));
        API_OK(meshsync_content_describe(&b.value, &written, &error));
        assert_memory_equal(added.id, written.id, sizeof added.id);
        assert_true(added.bytes == sizes[i] && added.mode == 0700 && written.mode == -1);
        API_OK(meshsync_content_save(sites[0].space, &a.value, sites_scratch("out"), NULL, &error));
        sites_check_file(sites_scratch("out"), i, sizes[i]);
        assert_int_equal(stat(sites_scratch("out"), &saved), 0);
        assert_true((saved.st_mode & 0777) == 0700 && saved.st_mtime == times[1].tv_sec);
    }
    site_close(0);
    sites[0].options.mode = MESHSYNC_MODE_READ;
    site_open(0);
    site_check(0, &a, 7, sizes[7]);
    assert_int_equal(site_status(0)->count, 5);
    API_FAILS(MESHSYNC_E_READ_ONLY,
              meshsync_content_add(sites[0].space, sites_scratch("in"), NULL, &b, &error));
}

static int32_t always(void *user)
{
    (void)user;
    return 1;
}

static void bad_input_and_cancelling_lose_nothing(void **state)
{
    const meshsync_content_options linked = {.size = sizeof linked, .flags = MESHSYNC_CONTENT_LINK};
    const meshsync_value text = meshsync_value_string("text");
    meshsync_content_writer *writer = NULL;
    (void)state;
    sites[0].options.content_bytes_max = 4 * MIB;
    site_open(0);
    meshsync_space *space = sites[0].space;
    site_put_random(0, "f", 1, LARGE, &a);
    assert_int_equal(mkfifo(sites_scratch("pipe"), 0600), 0);
    API_FAILS(MESHSYNC_E_INVALID,
              meshsync_content_add(space, sites_scratch("pipe"), NULL, &b, &error));
    API_FAILS(MESHSYNC_E_INVALID,
              meshsync_content_save(space, &a.value, sites_scratch("pipe"), NULL, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND,
              meshsync_content_add(space, sites_scratch("no"), NULL, &b, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND,
              meshsync_content_save(space, &a.value, sites_scratch("no/f"), NULL, &error));
    API_FAILS(MESHSYNC_E_TYPE, meshsync_content_fetch(space, &text, 1, NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_content_fetch(space, &a.value, 1, &linked, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_content_unpin(space, "..", &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_content_pin(space, "a/b", NULL, 0, &error));
    sites_write_file(sites_scratch("old"), 2, LARGE);
    meshsync_set_interrupt(always, NULL);
    const meshsync_status saved =
        meshsync_content_save(space, &a.value, sites_scratch("old"), NULL, NULL);
    const meshsync_status added = meshsync_content_add(space, sites_scratch("old"), NULL, &b, NULL);
    meshsync_set_interrupt(NULL, NULL);
    assert_true(saved == MESHSYNC_E_CANCELLED && added == MESHSYNC_E_CANCELLED);
    sites_check_file(sites_scratch("old"), 2, LARGE);
    assert_int_equal(matches(sites_scratch(".meshsync*")), 0);
    API_OK(meshsync_content_create(space, NULL, &writer, &error));
    const meshsync_bytes much = {sites_bytes(3, 8 * MIB), 8 * MIB};
    SAYS(MESHSYNC_E_DISK_FULL, "content_bytes_max", meshsync_content_write(writer, much, &error));
    API_FAILS(MESHSYNC_E_STATE, meshsync_content_finish(writer, &b, &error));
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_content_write(writer, much, &error));
    assert_int_equal(site_status(0)->count, 1);
    site_put_random(0, "g", 4, LARGE, &b);
}

static void rules_and_pins_survive_reopening(void **state)
{
    const meshsync_content_options linked = {.size = sizeof linked, .flags = MESHSYNC_CONTENT_LINK};
    meshsync_content_rule rules[2] = {{sizeof *rules, 1, 900, MESHSYNC_WANT_ALL, 0, "r", "a/**"},
                                      {sizeof *rules, 0, 0, MESHSYNC_WANT_NONE, 2, "", ""}};
    meshsync_content_rule rule = {.size = sizeof rule};
    meshsync_content_pin_info pin = {.size = sizeof pin};
    char path[API_PATH_BYTES_MAX];
    struct stat file;
    (void)state;
    site_open(0);
    API_OK(meshsync_content_set_rules(sites[0].space, rules, 2, &error));
    rules[1].want = MESHSYNC_WANT_ALL;
    API_FAILS(MESHSYNC_E_INVALID, meshsync_content_set_rules(sites[0].space, rules, 2, &error));
    site_put_random(0, "f", 1, LARGE, &a);
    const meshsync_value twice[] = {a.value, a.value};
    API_OK(meshsync_content_pin(sites[0].space, "v1", twice, 2, &error));
    API_OK(meshsync_content_pin(sites[0].space, "v10", twice, 1, &error));
    site_close(0);
    site_open(0);
    API_OK(meshsync_content_rule_at(sites[0].space, 0, &rule, &error));
    assert_memory_equal(&rule, &rules[0], sizeof rule);
    API_FAILS(MESHSYNC_E_END, meshsync_content_rule_at(sites[0].space, 2, &rule, &error));
    assert_int_equal(site_status(0)->handover_count, 1);
    API_OK(meshsync_content_pin_next(sites[0].space, "", &pin, &error));
    assert_true(strcmp(pin.name, "v1") == 0 && pin.count == 1 && pin.bytes == LARGE);
    api_join(path, site_status(0)->directory, "checkouts");
    (void)mkdir(path, 0700);
    api_join(path, site_status(0)->directory, "checkouts/v1");
    assert_int_equal(mkdir(path, 0700), 0);
    api_join(path, site_status(0)->directory, "checkouts/v1/f");
    API_OK(meshsync_content_save(sites[0].space, &a.value, path, &linked, &error));
    API_OK(meshsync_content_save(sites[0].space, &a.value, path, &linked, &error));
    assert_true(stat(path, &file) == 0 && file.st_nlink == 1 && (file.st_mode & 0222) == 0);
    API_OK(meshsync_content_unpin(sites[0].space, "v1", &error));
    assert_int_equal(matches(sites_scratch("0/content/*/checkouts/*")), 0);
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_content_unpin(sites[0].space, "v1", &error));
    API_OK(meshsync_content_pin_next(sites[0].space, "", &pin, &error));
    assert_true(strcmp(pin.name, "v10") == 0 && pin.count == 1);
}

static void erasing_a_tiny_file_deletes_only_its_checkouts(void **state)
{
    meshsync_bytes parts[2];
    const meshsync_path key = api_path(parts, "best/secret", NULL);
    const meshsync_erasure erasure = {sizeof erasure, "r", &key, 1, NULL, 0};
    char paths[3][API_PATH_BYTES_MAX];
    (void)state;
    site_open(0);
    for (int i = 0; i < 2; i++) {
        const char *file = i == 0 ? "best/secret" : "best/public";
        const char *name = strchr(file, '/') + 1;
        site_put_random(0, file, (uint64_t)i, 20, &a);
        API_OK(meshsync_content_pin(sites[0].space, name, &a.value, 1, &error));
        for (int depth = 0; depth < 3; depth++) {
            api_join(paths[depth], depth == 0 ? site_status(0)->directory : paths[depth - 1],
                     depth == 0 ? "checkouts" : name);
        }
        (void)mkdir(paths[0], 0700);
        assert_int_equal(mkdir(paths[1], 0700), 0);
        API_OK(meshsync_content_save(sites[0].space, &a.value, paths[2], NULL, &error));
    }
    API_OK(meshsync_erase(sites[0].space, &erasure, NULL, &error));
    assert_int_equal(matches(sites_scratch("0/content/*/checkouts/*")), 1);
    sites_check_file(paths[2], 1, 20);
}

static void the_content_path_is_remembered_and_can_move(void **state)
{
    char moved[API_PATH_BYTES_MAX];
    (void)state;
    api_join(moved, sites_scratch(""), "moved");
    sites[0].options.content_path = sites_scratch("disk");
    site_open(0);
    site_put_random(0, "f", 1, 5000, &a);
    site_close(0);
    assert_int_equal(mkdir(moved, 0700), 0);
    sites[0].options.content_path = moved;
    SAYS(MESHSYNC_E_STATE, "move", meshsync_node_open(&sites[0].options, &sites[0].node, &error));
    assert_int_equal(rename(sites_scratch("disk"), moved), 0);
    site_open(0);
    site_close(0);
    sites[0].options.content_path = NULL;
    site_open(0);
    site_check(0, &a, 1, 5000);
    assert_int_equal(matches(sites_scratch("moved/*")), 1);
}

static void erasing_a_space_deletes_its_files(void **state)
{
    meshsync_content_writer *writer = NULL;
    meshsync_content *content = NULL;
    char directory[API_PATH_BYTES_MAX];
    char mark[API_PATH_BYTES_MAX + 16];
    size_t got = 0;
    (void)state;
    site_open(0);
    site_put_random(0, "f", 1, LARGE, &a);
    (void)snprintf(directory, sizeof directory, "%.500s", site_status(0)->directory);
    (void)snprintf(mark, sizeof mark, "%s.leaving", directory);
    site_close(0);
    sites_write_file(mark, 0, 0); /* As after a crash before the space was erased. */
    site_open(0);
    site_check(0, &a, 1, LARGE);
    API_OK(meshsync_content_open(sites[0].space, &a.value, NULL, &content, &error));
    API_OK(meshsync_content_create(sites[0].space, NULL, &writer, &error));
    API_OK(meshsync_content_write(writer, (meshsync_bytes){sites_bytes(2, LARGE), LARGE}, &error));
    API_OK(meshsync_space_leave(sites[0].space, MESHSYNC_LEAVE_DISCARD, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_content_read(content, 0, b.bytes, 1, &got, &error));
    site_close(0);
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_content_read(content, 0, b.bytes, 1, &got, &error));
    assert_int_equal(matches(sites_scratch("0/content/*")), 0);
    assert_int_equal(mkdir(directory, 0700), 0);
    sites_write_file(mark, 0, 0); /* As after a crash just after it. */
    site_open(0);
    assert_int_equal(matches(sites_scratch("0/content/*")), 0);
}

static void the_only_copy_survives_a_temporary_read_failure(void **state)
{
    meshsync_content_report report = {.size = sizeof report};
    meshsync_reference only;
    (void)state;
    site_open(0);
    site_put_random(0, "f", 1, LARGE, &only);
    const meshsync_content_info info = *site_info(0, &only, 0);
    for (int i = 0; i < 2; i++) {
        site_damage(0, &only);
        sites_write_file(info.path, 1, 0);
        API_OK(meshsync_content_verify(sites[0].space, NULL, &report, &error));
        API_OK(meshsync_content_clean(sites[0].space, NULL, &report, &error));
        assert_int_equal(site_status(0)->missing_bytes, LARGE);
        sites_write_file(info.path, 1, LARGE);
        if (i == 0) {
            site_check(0, &only, 1, LARGE);
        } else {
            API_OK(meshsync_content_clean(sites[0].space, NULL, &report, &error));
        }
        assert_true(site_has(0, &only) && site_status(0)->missing_count == 0);
    }
}

static void a_write_to_a_stored_path_is_detected(void **state)
{
    meshsync_tag_result result = {.size = sizeof result};
    meshsync_reference asked, tagged, same;
    (void)state;
    site_open(0);
    site_put_random(0, "asked", 1, LARGE, &asked);
    site_put_random(0, "tagged", 2, LARGE, &tagged);
    site_put_random(0, "same", 3, LARGE, &same);
    site_damage(0, &asked);
    site_damage(0, &tagged);
    const meshsync_content_info info = *site_info(0, &same, 0);
    assert_int_equal(chmod(info.path, 0600), 0);
    sites_write_file(info.path, 3, LARGE);
    site_close(0);
    site_open(0);
    assert_string_equal(site_info(0, &asked, 0)->path, "");
    assert_false(site_has(0, &asked));
    assert_string_equal(site_info(0, &same, 0)->path, info.path);
    API_FAILS(MESHSYNC_E_STATE, meshsync_tag_create(sites[0].space, "v", NULL, NULL, NULL, &error));
    assert_int_equal(meshsync_tag_create_checked(sites[0].space, "v", NULL, NULL, &result, &error),
                     MESHSYNC_E_STATE);
    assert_int_equal(meshsync_error_reason(&error), MESHSYNC_REASON_TAG_INCOMPLETE);
    assert_non_null(strstr(result.warning, "tagged"));
    API_OK(meshsync_tag_create_anyway(sites[0].space, "v", NULL, NULL, &result, &error));
    assert_int_equal(result.files_at_risk, 2);
    assert_int_equal(chmod(info.path, 0600) | truncate(info.path, LARGE + 1), 0);
    assert_string_equal(site_info(0, &same, 0)->path, "");
    site_check(0, &same, 3, LARGE);
}

static void a_file_in_a_folder_may_be_overwritten_right_after_tagging(void **state)
{
    meshsync_reference tagged;
    (void)state;
    site_open(0);
    site_open(1);
    site_put_random(1, NULL, 1, 8 * MIB, &tagged);
    assert_int_equal(mkdir(sites_scratch("d"), 0700), 0);
    sites_write_file(sites_scratch("d/f"), 1, 8 * MIB);
    API_OK(meshsync_folder_add(sites[0].space, "r", sites_scratch("d"), NULL, &error));
    API_OK(meshsync_folder_sync(sites[0].space, "r", API_WAIT_MS, &error));
    API_OK(meshsync_tag_create(sites[0].space, "v", NULL, NULL, NULL, &error));
    sites_write_file(sites_scratch("d/f"), 2, 1000);
    site_check(0, &tagged, 1, 8 * MIB);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        SITE_TEST(a_file_in_a_folder_may_be_overwritten_right_after_tagging),
        SITE_TEST(a_write_to_a_stored_path_is_detected),
        SITE_TEST(the_only_copy_survives_a_temporary_read_failure),
        SITE_TEST(without_files_there_is_no_thread_or_directory),
        SITE_TEST(files_of_all_sizes_come_back),
        SITE_TEST(bad_input_and_cancelling_lose_nothing),
        SITE_TEST(rules_and_pins_survive_reopening),
        SITE_TEST(erasing_a_tiny_file_deletes_only_its_checkouts),
        SITE_TEST(the_content_path_is_remembered_and_can_move),
        SITE_TEST(erasing_a_space_deletes_its_files),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
