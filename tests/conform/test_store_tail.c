/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that a reader follows the owner's journal: it sees every acknowledged commit and no
 * unsynced one, during flushes and across restarts of the owner. */
#include "store_fixture.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "base/close_on_fork.h"
#include "store/journaled.h"
#include "store/lmdb_store.h"
#include "system/thread.h"

static struct fixture owner;
static struct fixture reader;
static const char *seen_in_sync; /* If set, the reader must see this value during each sync. */
static int syncs_failing;
static atomic_int flush_fails_at; /* Counts down the syncs of the flush thread. */

__attribute__((visibility("default"))) int fdatasync(int fd)
{
    char name[16] = "";
    (void)pthread_getname_np(pthread_self(), name, sizeof name);
    if (flush_fails_at > 0 && strcmp(name, "meshsync-flush") == 0 && --flush_fails_at == 0) {
        errno = EIO;
        return -1;
    }
    if (seen_in_sync != NULL) {
        fixture_expect_one(&reader, "a", seen_in_sync);
    }
    if (syncs_failing > 0) {
        syncs_failing--;
        errno = EIO;
        return -1;
    }
    return (int)syscall(SYS_fdatasync, fd);
}

static int setup(void **state)
{
    (void)state;
    seen_in_sync = NULL;
    fixture_init(&owner, FIXTURE_LMDB);
    owner.options.map_bytes = 1u << 30;
    reader = owner;
    reader.options.alloc = &reader.alloc;
    reader.options.read_only = true;
    fixture_open(&owner);
    fixture_put_one(&owner, "a", "1");
    fixture_open(&reader);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    fixture_close(&reader);
    assert_int_equal(reader.alloc.bytes_used, 0);
    fixture_fini(&owner);
    return 0;
}

/* Checks that the reader sees a commit. Returns true if the commit went to the B-tree. */
static bool commit_reaches_tree(const char *value)
{
    struct msy_store_txn *before = fixture_begin(&reader, MSY_TXN_READ);
    assert_true(msy_store_is_newest(before));
    fixture_put_one(&owner, "a", value);
    assert_false(msy_store_is_newest(before));
    fixture_expect_one(&reader, "a", value);
    assert_false(msy_store_is_newest(before));
    msy_store_abort(before);
    return journaled_is_flushed(journaled_store(owner.store));
}

static void commits_stay_in_the_journal(void **state)
{
    (void)state;
    struct msy_store_txn *first = fixture_begin(&reader, MSY_TXN_READ);
    assert_false(commit_reaches_tree("2"));
    assert_int_equal(msy_store_flush(owner.store), MESHSYNC_OK);
    assert_int_equal(msy_store_flush(reader.store), MESHSYNC_OK);
    assert_int_equal(msy_memtable_committed(journaled_store(reader.store)->memtable), 0);
    assert_false(commit_reaches_tree("3"));
    fixture_expect(first, "a", "1");
    msy_store_abort(first);
    fixture_close(&owner);
    fixture_expect_one(&reader, "a", "3");
    fixture_open(&owner);
    assert_true(commit_reaches_tree("4"));
    assert_false(commit_reaches_tree("5"));
}

static void unsynced_and_failed_commits_are_invisible(void **state)
{
    (void)state;
    seen_in_sync = "1";
    fixture_put_one(&owner, "a", "2");
    seen_in_sync = "2";
    assert_int_equal(msy_store_flush(owner.store), MESHSYNC_OK);
    struct msy_store_txn *txn = fixture_begin(&owner, MSY_TXN_WRITE);
    fixture_put(txn, "a", "3");
    syncs_failing = 2;
    assert_int_equal(msy_store_commit(txn), MESHSYNC_E_IO);
    seen_in_sync = NULL;
    fixture_expect_one(&reader, "a", "2");
    fixture_close(&owner);
    fixture_expect_one(&reader, "a", "2");
}

static int open_file(const char *name)
{
    const int fd = openat(journaled_store(owner.store)->journal.folder_fd, name, O_RDWR);
    assert_true(fd >= 0);
    return fd;
}

static void some_readers_need_flushes(void **state)
{
    (void)state;
    assert_false(commit_reaches_tree("3"));
    fixture_close(&reader);
    reader.alloc.bytes_max = 8 << 20;
    fixture_open(&reader);
    assert_true(commit_reaches_tree("4"));
}

static void an_owner_without_the_lock_writes_the_tree(void **state)
{
    (void)state;
    struct flock whole = {.l_type = F_RDLCK, .l_len = INT64_C(1) << 62};
    const int fd = open_file(MSY_LMDB_DATA_NAME);
    fixture_close(&owner);
    assert_int_equal(fcntl(fd, F_OFD_SETLK, &whole), 0);
    fixture_open(&owner);
    assert_true(commit_reaches_tree("2") && commit_reaches_tree("3"));
    assert_int_equal(close(fd), 0);
    assert_true(commit_reaches_tree("4"));
    assert_false(commit_reaches_tree("5"));
}

static void a_damaged_record_is_an_error(void **state)
{
    (void)state;
    struct msy_store_txn *txn = NULL;
    fixture_put_one(&owner, "a", "2");
    const int fd = open_file(TEST_JOURNAL);
    assert_int_equal(pwrite(fd, "damage", 6, MSY_JOURNAL_BLOCK_BYTES + 40), 6);
    assert_int_equal(close(fd), 0);
    assert_int_equal(msy_store_begin(reader.store, MSY_TXN_READ, &txn), MESHSYNC_E_STORE_CORRUPT);
    assert_int_equal(msy_store_flush(owner.store), MESHSYNC_OK);
    fixture_expect_one(&reader, "a", "2");
}

/* Commit n writes its number to the row 0, and to the rows that equal n modulo GROUPS_COUNT. */
enum { ROWS_COUNT = 256, GROUPS_COUNT = 16, ROW_BYTES = 1000, MEMORY_BYTES = 2 << 20 };

static bool commit_number(uint64_t number)
{
    struct msy_store_txn *txn = NULL;
    uint8_t value[ROW_BYTES] = {0};
    msy_put_be64(value, number);
    meshsync_status status = msy_store_begin(owner.store, MSY_TXN_WRITE, &txn);
    for (uint32_t row = 0; row < ROWS_COUNT && status == MESHSYNC_OK; row++) {
        const uint8_t key[2] = {'r', (uint8_t)row};
        if (row == 0 || row % GROUPS_COUNT == number % GROUPS_COUNT) {
            status = msy_store_put(txn, MSY_TABLE_STATE, msy_bytes(key, sizeof key),
                                   msy_bytes(value, sizeof value), MSY_PUT_ANY);
        }
    }
    return status == MESHSYNC_OK && msy_store_commit(txn) == MESHSYNC_OK;
}

/* Checks that a snapshot is the state after some commit, ends it, and returns the number. */
static uint64_t check_number(struct msy_store_txn *txn)
{
    uint64_t number = 0;
    for (uint32_t row = 0; row < ROWS_COUNT; row++) {
        const uint8_t key[2] = {'r', (uint8_t)row};
        meshsync_bytes value;
        assert_int_equal(msy_store_get(txn, MSY_TABLE_STATE, msy_bytes(key, sizeof key), &value),
                         MESHSYNC_OK);
        if (row == 0) {
            number = msy_get_be64(value.data);
        } else {
            assert_int_equal(msy_get_be64(value.data), number - (number - row) % GROUPS_COUNT);
        }
    }
    msy_store_abort(txn);
    return number;
}

static void commit_all_rows(void)
{
    for (uint64_t number = 1; number <= GROUPS_COUNT; number++) {
        assert_true(commit_number(number));
    }
}

static void failed_allocations_lose_nothing(void **state)
{
    (void)state;
    struct msy_store_txn *txn = NULL;
    commit_all_rows();
    for (uint64_t n = 1; txn == NULL; n++) {
        reader.alloc.fail_at = n;
        const meshsync_status status = msy_store_begin(reader.store, MSY_TXN_READ, &txn);
        assert_true(status == MESHSYNC_E_NO_MEMORY || (status == MESHSYNC_OK && n > 3));
    }
    reader.alloc.fail_at = 0;
    assert_int_equal(check_number(txn), GROUPS_COUNT);
}

static void run_owner(uint64_t number, _Atomic uint64_t *acknowledged)
{
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (msy_store_open_lmdb(&owner.options, &owner.store, NULL) == MESHSYNC_OK) {
        msy_store_flush_in_background(owner.store, MEMORY_BYTES, msy_thread_start);
        while (commit_number(++number)) {
            *acknowledged = number;
            if (number % 400 == 0) {
                (void)msy_store_flush(owner.store);
            }
        }
    }
    _exit(1);
}

static void a_process_follows_flushes_and_kills(void **state)
{
    (void)state;
    const struct journaled_store *store = journaled_store(reader.store);
    void *page =
        mmap(NULL, sizeof(uint64_t), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    assert_true(page != MAP_FAILED);
    _Atomic uint64_t *acknowledged = page;
    uint64_t number = GROUPS_COUNT;
    bool saw_partial_flush = false;
    commit_all_rows();
    fixture_close(&owner);
    for (uint64_t round = 0; round < 8 || !saw_partial_flush; round++) {
        const uint64_t until = number + 5 + round % 8 * 41;
        assert_true(round < 100);
        const pid_t pid = fork();
        assert_true(pid >= 0);
        if (pid == 0) {
            run_owner(number, acknowledged);
        }
        for (uint64_t least = 0; least < until; least = *acknowledged) {
            assert_int_equal(waitpid(pid, NULL, WNOHANG), 0);
            if (round % 3 == 0) {
                (void)sched_yield(); /* The reader misses this owner completely. */
                continue;
            }
            least = least > number ? least : number;
            number = check_number(fixture_begin(&reader, MSY_TXN_READ));
            assert_true(number >= least);
            assert_true(msy_memtable_bytes(store->memtable) <= MEMORY_BYTES);
            saw_partial_flush |=
                store->tail.checkpoint.required > store->tail.checkpoint.from.count;
        }
        assert_int_equal(kill(pid, SIGKILL), 0);
        assert_int_equal(waitpid(pid, NULL, 0), pid);
        number = check_number(fixture_begin(&reader, MSY_TXN_READ));
        assert_in_range(number, *acknowledged, *acknowledged + 1);
    }
    fixture_open(&owner);
    assert_int_equal(check_number(fixture_begin(&owner, MSY_TXN_READ)), number);
    assert_int_equal(munmap(page, sizeof *acknowledged), 0);
}

static void *begin_cancelled(void *txn)
{
    (void)pthread_cancel(pthread_self());
    (void)msy_store_begin(reader.store, MSY_TXN_READ, txn);
    return NULL;
}

static void a_cancelled_thread_does_not_block_other_readers(void **state)
{
    (void)state;
    struct msy_store_txn *txn = NULL;
    pthread_t thread;
    commit_all_rows();
    assert_int_equal(pthread_create(&thread, NULL, begin_cancelled, &txn), 0);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(pthread_mutex_trylock(&journaled_store(reader.store)->turn), 0);
    assert_int_equal(pthread_mutex_unlock(&journaled_store(reader.store)->turn), 0);
    assert_int_equal(check_number(txn), GROUPS_COUNT);
}

/* Commits until a background flush has run. Returns false if none starts. */
static bool reaches_background_flush(void)
{
    struct journaled_store *store = journaled_store(owner.store);
    msy_store_flush_in_background(owner.store, MEMORY_BYTES, msy_thread_start);
    for (uint64_t number = 1; number < 100 && commit_number(number); number++) {
        if (store->flusher.running) {
            msy_journaled_flush_wait(store);
            return true;
        }
    }
    return false;
}

static void the_child_of_a_dead_owner_holds_no_lock(void **state)
{
    (void)state;
    int ends[2];
    char byte = 0;
    uint64_t freed = 0;
    fixture_close(&reader);
    fixture_close(&owner);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    const pid_t pid = fork();
    if (pid == 0) {
        (void)close(ends[0]);
        if (msy_store_open_lmdb(&owner.options, &owner.store, NULL) == MESHSYNC_OK &&
            reaches_background_flush() && fork() == 0) {
            msy_inherit_drop_all();
            _exit(write(ends[1], &byte, 1) != 1 || read(ends[1], &byte, 1) != 0);
        }
        _exit(0);
    }
    assert_int_equal(close(ends[1]), 0);
    assert_int_equal(read(ends[0], &byte, 1), 1);
    assert_int_equal(waitpid(pid, NULL, 0), pid);
    fixture_open(&owner);
    assert_true(reaches_background_flush());
    fixture_close(&owner);
    assert_int_equal(msy_store_shrink(&owner.alloc, owner.path, owner.options.key, &freed, NULL),
                     MESHSYNC_OK);
    assert_int_equal(close(ends[0]), 0);
}

static void a_disk_error_in_the_background_loses_nothing(void **state)
{
    (void)state;
    uint64_t number = GROUPS_COUNT;
    commit_all_rows();
    for (int at = 1; at <= 16; at++) {
        msy_store_flush_in_background(owner.store, MEMORY_BYTES, msy_thread_start);
        flush_fails_at = at;
        while (flush_fails_at > 0) {
            assert_true(commit_number(++number) && number < 10000);
        }
        assert_int_equal(msy_store_flush(owner.store), MESHSYNC_OK);
        assert_true(commit_number(++number));
        assert_int_equal(check_number(fixture_begin(&owner, MSY_TXN_READ)), number);
        assert_int_equal(check_number(fixture_begin(&reader, MSY_TXN_READ)), number);
        fixture_close(&owner);
        assert_int_equal(check_number(fixture_begin(&reader, MSY_TXN_READ)), number);
        fixture_open(&owner);
        assert_int_equal(check_number(fixture_begin(&owner, MSY_TXN_READ)), number);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(commits_stay_in_the_journal, setup, teardown),
        cmocka_unit_test_setup_teardown(unsynced_and_failed_commits_are_invisible, setup, teardown),
        cmocka_unit_test_setup_teardown(some_readers_need_flushes, setup, teardown),
        cmocka_unit_test_setup_teardown(an_owner_without_the_lock_writes_the_tree, setup, teardown),
        cmocka_unit_test_setup_teardown(a_damaged_record_is_an_error, setup, teardown),
        cmocka_unit_test_setup_teardown(failed_allocations_lose_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(a_process_follows_flushes_and_kills, setup, teardown),
        cmocka_unit_test_setup_teardown(the_child_of_a_dead_owner_holds_no_lock, setup, teardown),
        cmocka_unit_test_setup_teardown(a_cancelled_thread_does_not_block_other_readers, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_disk_error_in_the_background_loses_nothing, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
