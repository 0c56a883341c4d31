/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that emulated locks behave like the open file description locks of earlier releases. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/range_lock.h"

/* The library sees a kernel without such locks. The test reaches them through syscall(). */
int fcntl(int fd, int command, ...)
{
    va_list list;
    va_start(list, command);
    void *argument = va_arg(list, void *);
    va_end(list);
    const int known = command == F_OFD_SETLK || command == F_OFD_GETLK ? -1 : command;
    return (int)syscall(SYS_fcntl, fd, known, argument);
}

static int reopen(int fd)
{
    char path[32];
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    return open(path, O_RDWR | O_CLOEXEC);
}

static void locks_belong_to_a_descriptor(void **state)
{
    struct flock lock = {.l_type = F_WRLCK, .l_start = 5, .l_len = 7};
    struct flock own = {.l_type = F_WRLCK}, other = own;
    const int native = memfd_create("locks", 0), first = reopen(native), second = reopen(native);
    (void)state;
    assert_int_equal(msy_fs_set_lock(first, &lock), 0);
    assert_int_equal(close(reopen(first)), 0);
    assert_true(msy_fs_test_lock(first, &own) == 0 && own.l_type == F_UNLCK);
    assert_true(msy_fs_test_lock(second, &other) == 0 && other.l_start == 5 && other.l_len == 7);
    assert_true(msy_fs_set_lock(second, &lock) == -1 && errno == EAGAIN);
    assert_true(syscall(SYS_fcntl, native, F_OFD_SETLK, &lock) == -1 && errno == EAGAIN);
    msy_fs_close_locked(first);
    assert_int_equal(syscall(SYS_fcntl, native, F_OFD_SETLK, &lock), 0);
    assert_true(msy_fs_set_lock(second, &lock) == -1 && errno == EAGAIN);
    assert_int_equal(close(native), 0);
    assert_int_equal(msy_fs_set_lock(second, &lock), 0);
    msy_fs_close_locked(second);
}

static void a_lack_of_descriptors_is_an_error(void **state)
{
    struct flock lock = {.l_type = F_WRLCK};
    struct rlimit limit;
    const int fd = memfd_create("locks", 0);
    (void)state;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){3, limit.rlim_max}), 0);
    const int failure = msy_fs_set_lock(fd, &lock) == 0 ? 0 : errno;
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_int_equal(failure, EMFILE);
    assert_int_equal(msy_fs_set_lock(fd, &lock), 0);
    msy_fs_close_locked(fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(locks_belong_to_a_descriptor),
        cmocka_unit_test(a_lack_of_descriptors_is_an_error),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
