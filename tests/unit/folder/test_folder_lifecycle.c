/* SPDX-License-Identifier: Apache-2.0 */
/* Tests when files enter and leave a folder: while they are open, as old copies, and over time. */
#include "unit/folder/folder_kit.h"

#include <poll.h>
#include <time.h>

#include <meshsync/content.h>

static meshsync_error error;

static void expect_trees(const char *at_a, const char *at_b)
{
    hosts_settle();
    assert_string_equal(user_tree(A), at_a);
    assert_string_equal(user_tree(B), at_b != NULL ? at_b : at_a);
}

static void set_mtime(int host, const char *path, time_t minutes_ahead)
{
    const struct timespec at = {time(NULL) + 60 * minutes_ahead, 1};
    assert_int_equal(utimensat(hosts[host].fd, path, (struct timespec[]){at, at}, 0), 0);
}

static void reopen(int host, int minutes_ahead)
{
    host_close(host);
    shim.minutes_ahead = minutes_ahead;
    host_open(host);
    host_sync(host);
}

static void test_open_files(void **state)
{
    static const char *const names[] = {"download", "idle", "log"};
    int fds[3];
    (void)state;
    hosts_begin(2);
    host_close(B);
    host_close(A);
    for (int i = 0; i < 3; i++) {
        fds[i] = openat(hosts[A].fd, names[i], O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0666);
        user_write_sized(A, names[i], "1", i != 2 ? 3 << 20 : 100000);
        set_mtime(A, names[i], i == 1 ? -11 : -5);
    }
    reopen(A, -11);
    assert_int_equal(host_changes(A), 0);
    assert_non_null(strstr(host_item(A, MESHSYNC_FOLDER_PROBLEM), "still writing"));
    reopen(A, 0);
    assert_int_equal(write(fds[2], "more", 4), 4);
    host_connect(A);
    host_connect(B);
    hosts_settle();
    assert_string_equal(user_tree(B), "idle=1\nlog=1\n");
    user_write(A, "log", "2");
    assert_int_equal(close(fds[0]) | close(fds[1]) | close(fds[2]), 0);
    expect_trees("download=1\nidle=1\nlog=2\n", NULL);
    assert_int_equal(host_info(A).problems, 0);
}

/* Copies the state in A's .meshsync to a buffer, or back. */
static void copy_serial(bool is_back)
{
    static char serial[64];
    static ssize_t len;
    const int fd = openat(hosts[A].fd, ".meshsync/serial", O_RDWR | O_CLOEXEC);
    len = is_back ? write(fd, serial, (size_t)len) : read(fd, serial, sizeof serial);
    assert_true(len > 0 && close(fd) == 0);
}

static void put_back(const char *path)
{
    user_write(A, "../copied", "old");
    set_mtime(A, "../copied", -60);
    user_rename(A, "../copied", path);
}

static void compact(int host)
{
    meshsync_compact_report report = {.size = sizeof report};
    api_collections(hosts[A].space);
    for (int i = 0; i < 10; i++) {
        api_put(hosts[i % 2].space, "k", "obsolete");
        hosts_exchange();
    }
    host_close(host);
    host_open(host);
    API_OK(meshsync_space_compact(hosts[host].space, NULL, &report, &error));
    assert_true(report.changes > 0);
    host_connect(host);
}

static void test_an_old_copy_arrives_slowly(void **state)
{
    for (int is_compacted = 0; is_compacted <= 1; is_compacted++) {
        hosts_begin(2);
        user_write(B, "gone", "old");
        user_write(B, "x", "old");
        hosts_settle();
        copy_serial(false);
        user_remove(B, "gone");
        user_write(B, "x", "new");
        hosts_settle();
        if (is_compacted) {
            compact(A);
        }
        copy_serial(true);
        hosts_settle();
        put_back("gone");
        put_back("x");
        expect_trees(is_compacted ? "gone=old\nx=old\n" : "gone=old\nx=new\n", "x=new\n");
        if (is_compacted) {
            user_remove(A, "x");
        } else {
            compact(A);
        }
        user_write(A, "y", "fresh");
        expect_trees("gone=old\nx=new\ny=fresh\n", "x=new\ny=fresh\n");
        set_mtime(A, "gone", 0);
        expect_trees("gone=old\nx=new\ny=fresh\n", NULL);
        (void)hosts_end(state);
    }
}

static void test_old_files_stay_for_a_week(void **state)
{
    (void)state;
    hosts_begin(2);
    user_write(A, "x", "1");
    hosts_settle();
    user_remove(A, "x");
    hosts_settle();
    host_close(A);
    reopen(B, (7 * 24 - 1) * 60);
    assert_string_equal(user_read(B, host_item(B, MESHSYNC_FOLDER_OLD)), "1");
    reopen(B, (7 * 24 + 1) * 60);
    assert_string_equal(host_item(B, MESHSYNC_FOLDER_OLD), "");
    assert_int_equal(unlinkat(hosts[B].fd, ".meshsync/old", AT_REMOVEDIR), 0);
}

static void test_the_directory_of_another_node(void **state)
{
    (void)state;
    hosts_begin(2);
    API_FAILS(MESHSYNC_E_EXISTS,
              meshsync_folder_add(hosts[B].space, "g", hosts[A].directory, NULL, &error));
    host_sync(A);
    host_close(A);
    user_remove(A, ".meshsync/id");
    API_OK(meshsync_folder_add(hosts[B].space, "g", hosts[A].directory, NULL, &error));
}

static void test_patterns_with_any_line_ending(void **state)
{
    static const char *const names[] = {"a", "b", "c", "c\r", "d", "d\r", "e"};
    (void)state;
    hosts_begin(2);
    host_add(A, (meshsync_folder_options){.ignore = "# comment\ra\r\rb\r\nc\r\r\nd[\r]\ne\r"});
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        user_write(A, names[i], "1");
    }
    hosts_settle();
    assert_string_equal(user_tree(B), "c=1\nd=1\n");
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_open_files, hosts_end),
        cmocka_unit_test_teardown(test_an_old_copy_arrives_slowly, hosts_end),
        cmocka_unit_test_teardown(test_old_files_stay_for_a_week, hosts_end),
        cmocka_unit_test_teardown(test_the_directory_of_another_node, hosts_end),
        cmocka_unit_test_teardown(test_patterns_with_any_line_ending, hosts_end),
    };
    cmocka_set_test_filter(argc > 1 ? argv[1] : "*");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
