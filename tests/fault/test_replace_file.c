/* SPDX-License-Identifier: Apache-2.0 */
/* Fails each step of the atomic replacement in lib/foundation/fs. The file must have its whole old
 * or new content, no temporary file may stay, and success must include a sync of the directory. */
#include "unit/api/api_kit.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fs/fs.h"

#define OLD "old content"
#define NEW "new bytes"

enum { WRITE_BYTES_MAX = 4 }; /* Writes are short, so that NEW takes three. */

/* A letter for each call: Open, Write, sync of a File or a Directory, Rename, Link. */
static char steps[32];
static bool is_armed;
static size_t fail_at; /* Counts from 1. */
static int fail_with;
static char folder[API_PATH_BYTES_MAX];
static struct msy_fs_replacement file;

static bool fails(char step)
{
    if (!is_armed) {
        return false;
    }
    const size_t count = strlen(steps) + 1;
    assert_true(count < sizeof steps);
    steps[count - 1] = step;
    errno = count == fail_at ? fail_with : errno;
    return count == fail_at;
}

/* ---- The calls, in front of those of the C library ---- */

int openat(int dir_fd, const char *path, int flags, ...)
{
    va_list more;
    va_start(more, flags);
    const int mode = (flags & O_CREAT) != 0 ? va_arg(more, int) : 0;
    va_end(more);
    return fails('O') ? -1 : (int)syscall(SYS_openat, dir_fd, path, flags, mode);
}

ssize_t write(int fd, const void *data, size_t len)
{
    if (fails('W')) {
        return fail_with != 0 ? -1 : 0;
    }
    return syscall(SYS_write, fd, data, is_armed && len > WRITE_BYTES_MAX ? WRITE_BYTES_MAX : len);
}

int fsync(int fd)
{
    struct stat found;
    if (fstat(fd, &found) != 0 || syscall(SYS_fsync, fd) != 0) {
        return -1;
    }
    return fails(S_ISDIR(found.st_mode) ? 'D' : 'F') ? -1 : 0;
}

int renameat2(int from_fd, const char *from, int to_fd, const char *to, unsigned flags)
{
    return fails('R') ? -1 : (int)syscall(SYS_renameat2, from_fd, from, to_fd, to, flags);
}

int renameat(int from_fd, const char *from, int to_fd, const char *to)
{
    return renameat2(from_fd, from, to_fd, to, 0);
}

int linkat(int from_fd, const char *from, int to_fd, const char *to, int flags)
{
    return fails('L') ? -1 : (int)syscall(SYS_linkat, from_fd, from, to_fd, to, flags);
}

/* ---- The fixture ---- */

static int setup(void **state)
{
    (void)state;
    api_folder(folder);
    file = (struct msy_fs_replacement){
        .dir_fd = open(folder, O_RDONLY | O_DIRECTORY), .name = "file", .temporary = "file.new"};
    return file.dir_fd >= 0 ? 0 : -1;
}

static int teardown(void **state)
{
    (void)state;
    (void)close(file.dir_fd);
    api_remove(folder);
    return 0;
}

/* In put() and expect(), a `text` of NULL stands for no file. */
static void put(const char *name, const char *text)
{
    (void)unlinkat(file.dir_fd, name, 0);
    if (text != NULL) {
        const int fd = openat(file.dir_fd, name, O_WRONLY | O_CREAT, 0644);
        assert_int_equal(msy_fs_write(fd, msy_key_name(text)), 0);
        assert_int_equal(close(fd), 0);
    }
}

static void expect(const char *name, const char *text)
{
    char found[32] = "";
    size_t got = 0;
    const int fd = openat(file.dir_fd, name, O_RDONLY);
    assert_int_equal(fd >= 0 ? 0 : errno, text != NULL ? 0 : ENOENT);
    if (text != NULL) {
        assert_int_equal(msy_fs_read(fd, found, sizeof found - 1, &got), 0);
        assert_int_equal(got, strlen(text));
        assert_string_equal(found, text);
        assert_int_equal(close(fd), 0);
    }
}

static int lowest_free_fd(void)
{
    const int fd = dup(file.dir_fd);
    assert_int_equal(close(fd), 0);
    return fd;
}

/* Replaces `old` while one step fails, and checks the state that must hold after any outcome. */
static int replace(const char *old, size_t step, int errno_value)
{
    const int free_fd = lowest_free_fd();
    put(file.name, old);
    memset(steps, 0, sizeof steps);
    fail_at = step;
    fail_with = errno_value;
    is_armed = true;
    const int failure = msy_fs_replace(&file, msy_key_name(NEW));
    is_armed = false;
    assert_true(failure == 0 ? file.is_published : errno == failure);
    expect(file.name, file.is_published ? NEW : old);
    expect(file.temporary, NULL);
    assert_int_equal(lowest_free_fd(), free_fd);
    return failure;
}

static void fail_each_step(const char *old, const char *expected)
{
    assert_int_equal(replace(old, 0, 0), 0);
    assert_string_equal(steps, expected);
    for (size_t step = 1; step <= strlen(expected); step++) {
        assert_int_equal(replace(old, step, EIO), EIO);
        assert_int_equal(strlen(steps), step);
        assert_int_equal(file.is_published, step > strcspn(expected, "RL") + 1);
    }
}

/* ---- The tests ---- */

static void test_each_step_fails(void **state)
{
    (void)state;
    fail_each_step(OLD, "OWWWFRD");
    fail_each_step(NULL, "OWWWFRD");
    assert_int_equal(close(file.dir_fd), 0);
    file.dir_fd = open(folder, O_PATH | O_DIRECTORY);
    fail_each_step(OLD, "OWWWFROD");
    file.skips_syncs = true;
    fail_each_step(OLD, "OWWWR");
}

static void test_exclusive_creation_with_and_without_hard_links(void **state)
{
    (void)state;
    file.is_exclusive = true;
    fail_each_step(NULL, "OWWWFLD");
    assert_int_equal(replace(OLD, 0, 0), EEXIST);
    assert_int_equal(replace(OLD, strlen("OWWWFL"), EPERM), EEXIST);
    assert_int_equal(replace(NULL, strlen("OWWWFL"), EPERM), 0);
    assert_string_equal(steps, "OWWWFLRD");
}

static void test_only_harmless_errors_are_tolerated(void **state)
{
    (void)state;
    assert_int_equal(replace(OLD, strlen("OWW"), EINTR), 0);
    assert_int_equal(replace(OLD, strlen("OWW"), 0), ENOSPC); /* The write returns 0. */
    assert_int_equal(replace(OLD, strlen("OWWWF"), EINVAL), EINVAL);
    assert_int_equal(replace(OLD, strlen("OWWWFRD"), EINVAL), 0);
}

static void test_a_leftover_temporary_file_is_not_reused(void **state)
{
    (void)state;
    struct stat found;
    put("other", OLD);
    assert_int_equal(symlinkat("other", file.dir_fd, file.temporary), 0);
    assert_int_equal(replace(OLD, 0, 0), 0);
    assert_int_equal(linkat(file.dir_fd, "other", file.dir_fd, file.temporary, 0), 0);
    assert_int_equal(replace(OLD, 0, 0), 0);
    expect("other", OLD);
    assert_int_equal(fstatat(file.dir_fd, file.name, &found, 0), 0);
    assert_int_equal(found.st_mode & 0777, 0600);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_each_step_fails, setup, teardown),
        cmocka_unit_test_setup_teardown(test_exclusive_creation_with_and_without_hard_links, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_only_harmless_errors_are_tolerated, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_leftover_temporary_file_is_not_reused, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
