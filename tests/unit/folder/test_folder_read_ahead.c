/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that a file which was hashed ahead of its turn is synced as it is at its turn. */
#include "unit/folder/folder_kit.h"

#include <sys/inotify.h>

enum { FILES = 20, FILE_BYTES = 110000 };

static void write_old_file(const char *path, const char *text, size_t size)
{
    const struct timespec times[2] = {{.tv_sec = 1000}, {.tv_sec = 1000}};
    user_write_sized(A, path, text, size);
    assert_int_equal(utimensat(hosts[A].fd, path, times, 0), 0);
}

static int third_is_read; /* An inotify descriptor. */

/* The folder reads the second and third file during the turn of the first. */
static void rewrite_meanwhile(void)
{
    struct inotify_event event;
    if (read(third_is_read, &event, sizeof event) > 0) {
        shim.on_stat = NULL;
        (void)usleep(30000); /* The ctime advances by ticks. */
        write_old_file("01", "xx", FILE_BYTES);
        write_old_file("02", "yy", FILE_BYTES / 2);
    }
}

static void test_a_file_that_changes_before_its_turn(void **state)
{
    (void)state;
    char name[8];
    hosts_begin(2);
    host_close(A);
    for (int i = 0; i < FILES; i++) {
        (void)snprintf(name, sizeof name, "%02d", i);
        write_old_file(name, name, i % 5 == 4 ? 3000 : FILE_BYTES);
    }
    const uint64_t before = host_changes(B);
    char third[API_PATH_BYTES_MAX];
    api_join(third, hosts[A].directory, "02");
    third_is_read = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    assert_true(inotify_add_watch(third_is_read, third, IN_CLOSE_NOWRITE) >= 0);
    shim.on_stat = rewrite_meanwhile;
    host_connect(A);
    hosts_settle();
    assert_null(shim.on_stat);
    assert_int_equal(close(third_is_read), 0);
    assert_int_equal(host_changes(B), before + 1); /* No wrong hash had to be corrected. */
    for (int i = 0; i < FILES; i++) {
        (void)snprintf(name, sizeof name, "%02d", i);
        assert_string_equal(user_read(B, name), i == 1 ? "xx" : i == 2 ? "yy" : name);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_a_file_that_changes_before_its_turn, hosts_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
