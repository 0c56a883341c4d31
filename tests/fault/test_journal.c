/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the journal's assumptions about its base B-tree: the root is readable, another commit
 * exists when the journal restarts, and the tree still accepts changes. A reader that opens the
 * store during writes must see a matching journal and tree.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "encrypted.h"
#include "fault/workload.h"
#include "store/store.h"

#define SEEN __attribute__((visibility("default")))

enum { JOURNAL_BYTES = 1 << 16, JOURNAL_BLOCK_BYTES = 4096, JOURNAL_COMMITS = 2 };

static char place[WORK_PATH_BYTES_MAX];
static char folder[WORK_PATH_BYTES_MAX];
static char copy[WORK_PATH_BYTES_MAX];
static struct msy_alloc alloc;
static uint32_t reads_failing;
static uint32_t syncs_failing;
static int turns[2][2]; /* To the writer, and to the reader. */
static bool waits;      /* This process is the reader, and has not opened the journal yet. */

SEEN ssize_t pread(int fd, void *data, size_t len, off_t offset)
{
    if (reads_failing > 0) {
        reads_failing--;
        errno = EIO;
        return -1;
    }
    return syscall(SYS_pread64, fd, data, len, offset);
}

SEEN int fdatasync(int fd)
{
    if (syncs_failing > 0) {
        syncs_failing--;
        errno = EIO;
        return -1;
    }
    return (int)syscall(SYS_fdatasync, fd);
}

static void turn_to(int to[2])
{
    assert_int_equal(write(to[1], "", 1), 1);
}

static void turn_wait(int to[2])
{
    char byte;
    assert_int_equal(read(to[0], &byte, 1), 1);
}

/* The reader has looked at the tree when it comes to the journal: the writer goes on meanwhile. */
SEEN int openat(int dir_fd, const char *path, int flags, ...)
{
    va_list more;
    va_start(more, flags);
    mode_t mode = (flags & O_CREAT) != 0 ? (mode_t)va_arg(more, int) : 0;
    va_end(more);
    if (waits && strncmp(path, "journal", 7) == 0) {
        waits = false;
        turn_to(turns[0]);
        turn_wait(turns[1]);
    }
    return (int)syscall(SYS_openat, dir_fd, path, flags, mode);
}

static meshsync_status open_store(const char *path, bool read_only, struct msy_store **store)
{
    meshsync_error error = {0};
    const struct msy_store_options options = {.alloc = &alloc,
                                              .path = path,
                                              .map_bytes = 64 << 20,
                                              .readers_max = 8,
                                              .key = test_encrypted() ? TEST_KEY : NULL,
                                              .read_only = read_only};
    meshsync_status status = msy_store_open_lmdb(&options, store, &error);
    if (status != MESHSYNC_OK) {
        print_error("%s\n", error.message);
    }
    return status;
}

static void change(struct msy_store *store, const char *key, bool del)
{
    struct msy_store_txn *txn = NULL;
    assert_int_equal(msy_store_begin(store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    meshsync_bytes row = meshsync_bytes_of(key);
    assert_int_equal(del ? msy_store_del(txn, MSY_TABLE_STATE, row)
                         : msy_store_put(txn, MSY_TABLE_STATE, row, row, MSY_PUT_ANY),
                     MESHSYNC_OK);
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
}

static bool has(struct msy_store *store, const char *key)
{
    struct msy_store_txn *txn = NULL;
    meshsync_bytes value;
    assert_int_equal(msy_store_begin(store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    meshsync_status status = msy_store_get(txn, MSY_TABLE_STATE, meshsync_bytes_of(key), &value);
    msy_store_abort(txn);
    assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND);
    return status == MESHSYNC_OK;
}

static void test_a_root_that_cannot_be_read(void **state)
{
    struct msy_store *store = NULL;
    struct msy_store *killed = NULL;
    (void)state;
    assert_int_equal(open_store(folder, false, &store), MESHSYNC_OK);
    reads_failing = 1;
    change(store, "acknowledged", false);
    reads_failing = 0;
    assert_true(work_copy(folder, copy)); /* As a kill would leave it. */
    assert_int_equal(open_store(copy, false, &killed), MESHSYNC_OK);
    assert_true(has(killed, "acknowledged"));
    msy_store_close(killed);
    msy_store_close(store);
}

/* After a failed flush, the store takes no commit until a flush has succeeded. */
static void test_a_tree_that_takes_nothing(void **state)
{
    struct msy_store *store = NULL;
    struct msy_store_txn *txn = NULL;
    (void)state;
    assert_int_equal(open_store(folder, false, &store), MESHSYNC_OK);
    change(store, "acknowledged", false);
    syncs_failing = 1;
    assert_int_equal(msy_store_flush(store), MESHSYNC_E_IO);
    assert_int_equal(syncs_failing, 0);
    syncs_failing = 1;
    assert_int_equal(msy_store_begin(store, MSY_TXN_WRITE, &txn), MESHSYNC_E_IO);
    change(store, "resumed", false);
    assert_true(has(store, "acknowledged"));
    msy_store_close(store);
    assert_int_equal(open_store(folder, false, &store), MESHSYNC_OK);
    assert_true(has(store, "acknowledged"));
    change(store, "after", false);
    msy_store_close(store);
}

static size_t load_journal(const char *in, int flags, uint8_t bytes[JOURNAL_BYTES], int *fd)
{
    char path[WORK_PATH_BYTES_MAX + 20];
    (void)snprintf(path, sizeof path, "%s/%s", in, TEST_JOURNAL);
    *fd = open(path, flags | O_CLOEXEC);
    assert_true(*fd >= 0);
    ssize_t len = read(*fd, bytes, JOURNAL_BYTES);
    assert_true(len > 0);
    return (size_t)len;
}

/* What is put and removed leaves the tree as it was, with the commit that it had: what the journal
 * says next must not be taken for the damaged beginning of what it said before. */
static void test_a_torn_record_after_nothing(void **state)
{
    static uint8_t before[JOURNAL_BYTES];
    static uint8_t after[JOURNAL_BYTES];
    static const uint8_t zeros[512];
    struct msy_store *store = NULL;
    struct msy_store *cut = NULL;
    int fd = -1;
    (void)state;
    assert_int_equal(open_store(folder, false, &store), MESHSYNC_OK);
    change(store, "fleeting", false);
    change(store, "fleeting", true);
    assert_int_equal(msy_store_flush(store), MESHSYNC_OK);
    size_t len = load_journal(folder, O_RDONLY, before, &fd);
    assert_int_equal(close(fd), 0);
    change(store, "torn", false);
    assert_true(work_copy(folder, copy));
    assert_true(load_journal(copy, O_RDWR, after, &fd) >= len);
    size_t at = 0;
    while (at < len && memcmp(before + at, after + at, JOURNAL_BLOCK_BYTES) == 0) {
        at += JOURNAL_BLOCK_BYTES;
    }
    assert_true(at < len);
    assert_int_equal(pwrite(fd, zeros, sizeof zeros, (off_t)at), sizeof zeros);
    assert_int_equal(close(fd), 0);
    /* The lock file counts the record as durable, which it never does for a torn one. */
    assert_int_equal(open_store(copy, false, &cut), MESHSYNC_E_STORE_CORRUPT);
    char lock[WORK_PATH_BYTES_MAX + 20];
    (void)snprintf(lock, sizeof lock, "%s/writer.lock", copy);
    assert_int_equal(truncate(lock, 1), 0);
    assert_int_equal(open_store(copy, false, &cut), MESHSYNC_OK);
    assert_false(has(cut, "fleeting"));
    assert_false(has(cut, "torn"));
    msy_store_close(cut);
    msy_store_close(store);
}

static void reader_runs(void)
{
    struct msy_store *store = NULL;
    turn_wait(turns[1]);
    waits = true;
    bool good = open_store(folder, true, &store) == MESHSYNC_OK && has(store, "before") &&
                has(store, "meanwhile");
    _exit(good ? 0 : 1);
}

static void test_opened_while_it_is_written(void **state)
{
    struct msy_store *store = NULL;
    int status = 0;
    (void)state;
    assert_int_equal(pipe2(turns[0], O_CLOEXEC), 0);
    assert_int_equal(pipe2(turns[1], O_CLOEXEC), 0);
    pid_t child = fork(); /* Before the store is open: a process opens it once. */
    assert_true(child >= 0);
    if (child == 0) {
        reader_runs();
    }
    assert_int_equal(open_store(folder, false, &store), MESHSYNC_OK);
    change(store, "before", false);
    turn_to(turns[1]);
    turn_wait(turns[0]);
    assert_int_equal(msy_store_flush(store), MESHSYNC_OK); /* The journal is then reused. */
    for (int i = 0; i < JOURNAL_COMMITS; i++) {
        change(store, "meanwhile", false);
    }
    turn_to(turns[1]);
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    msy_store_close(store);
    for (int i = 0; i < 4; i++) {
        assert_int_equal(close(turns[i / 2][i % 2]), 0);
    }
}

static int set_up(void **state)
{
    const char *under = getenv("TMPDIR");
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    (void)snprintf(place, sizeof place, "%.300s/meshsync-journal-XXXXXX",
                   under == NULL ? "/tmp" : under);
    if (mkdtemp(place) == NULL) {
        return 1;
    }
    (void)snprintf(folder, sizeof folder, "%.500s/n", place);
    (void)snprintf(copy, sizeof copy, "%.500s/copy", place);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    work_remove(place);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_root_that_cannot_be_read, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_tree_that_takes_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_torn_record_after_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_opened_while_it_is_written, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
