/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that no kill, power loss or full disk during a background flush loses a commit or shows a
 * part of one. The flush is held back until the writer waits for it, so both halves of the journal
 * are as full as they can be. MESHSYNC_POWER_STATES sets the number of crashes. */
#include "conform/store_fixture.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "fault/disk.h"
#include "store/journal_damage.h"
#include "store/journaled.h"
#include "system/thread.h"

#define OK(call) assert_int_equal(call, MESHSYNC_OK)

enum { KEYS = 1999, ROWS = 30, VALUE_BYTES = 600, LIMIT_BYTES = 1 << 20, WAITS_MAX = 20000 };

static struct fixture fixture;
static struct journaled_store *store;
static uint32_t commits, flushes;
static _Atomic bool holds;
static _Thread_local bool is_writer;
static bool lacks_threads;

/* The store reads a meta page before each B-tree commit. */
__attribute__((visibility("default"))) ssize_t pread(int fd, void *data, size_t len, off_t at)
{
    bool awaited = is_writer;
    for (int i = 0; i < WAITS_MAX && holds && !awaited; i++) {
        (void)usleep(100);
        (void)pthread_mutex_lock(&store->lock);
        awaited = store->flusher.work_done < store->flusher.work_awaited;
        (void)pthread_mutex_unlock(&store->lock);
    }
    return syscall(SYS_pread64, fd, data, len, at);
}

static meshsync_status start(pthread_t *thread, const char *name, bool detached,
                             void *(*run)(void *user), void *user, meshsync_error *error)
{
    flushes++;
    return lacks_threads ? MESHSYNC_E_RESOURCE
                         : msy_thread_start(thread, name, detached, run, user, error);
}

static void open_store(void)
{
    fixture_open(&fixture);
    store = journaled_store(fixture.store);
    msy_store_flush_in_background(fixture.store, LIMIT_BYTES, start);
}

static uint32_t key_of(uint32_t commit, uint32_t row)
{
    return (commit * commit + row * 67) % KEYS;
}

/* Writes the next number to the log and to scattered rows, and deletes some others. */
static meshsync_status commit(void)
{
    uint8_t value[VALUE_BYTES] = {0};
    uint8_t bytes[4];
    const meshsync_bytes key = {bytes, sizeof bytes};
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_store_begin(fixture.store, MSY_TXN_WRITE, &txn);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_put_be32(value, commits + 1);
    for (uint32_t row = 0; row < ROWS; row++) {
        msy_put_be32(bytes, key_of(commits + 1, row));
        status = row % 7 == 0 ? msy_store_del(txn, MSY_TABLE_STATE, key)
                              : msy_store_put(txn, MSY_TABLE_STATE, key,
                                              msy_bytes(value, sizeof value), MSY_PUT_ANY);
        msy_store_fail(txn, status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status);
    }
    msy_store_fail(txn,
                   msy_store_put(txn, MSY_TABLE_LOG, msy_bytes(value, 4), key, MSY_PUT_APPEND));
    status = msy_store_commit(txn);
    commits += status == MESHSYNC_OK ? 1 : 0;
    disk_mark(commits);
    assert_true(journaled_bytes(store) <= LIMIT_BYTES);
    return status;
}

/* Checks that the store has exactly the rows of its first commits, and returns their number. */
static uint32_t check(struct fixture *in)
{
    uint32_t model[KEYS] = {0};
    struct msy_store_stats stats;
    struct msy_store_gap gap = {0};
    OK(msy_store_get_stats(in->store, &stats));
    for (uint32_t i = ROWS; i < (stats.entries[MSY_TABLE_LOG] + 1) * ROWS; i++) {
        model[key_of(i / ROWS, i % ROWS)] = i % ROWS % 7 == 0 ? 0 : i / ROWS;
    }
    struct msy_store_txn *txn = fixture_begin(in, MSY_TXN_READ);
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_STATE};
    for (uint32_t i = 0; i < KEYS; i++) {
        uint8_t key[4];
        meshsync_bytes value;
        msy_put_be32(key, i);
        assert_int_equal(
            msy_store_look_ahead(txn, MSY_TABLE_STATE, msy_bytes(key, 4), &value, &gap),
            model[i] != 0 ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND);
        gap.verified = true;
        assert_true(model[i] == 0 ||
                    (msy_get_be32(value.data) == model[i] && msy_store_each(&row) &&
                     msy_get_be32(row.key.data) == i && msy_bytes_equal(row.value, value)));
    }
    assert_false(msy_store_each(&row));
    msy_store_abort(txn);
    return (uint32_t)stats.entries[MSY_TABLE_LOG];
}

static bool is_half_flushed(struct msy_store *base)
{
    struct msy_journal_checkpoint checkpoint;
    struct msy_store_txn *tree = NULL;
    OK(msy_store_begin(journaled_store(base)->rows, MSY_TXN_READ, &tree));
    OK(msy_journaled_checkpoint(journaled_store(base), tree, &checkpoint));
    msy_store_abort(tree);
    return checkpoint.required > checkpoint.from.count;
}

static void commit_into_flush(uint32_t number)
{
    holds = true;
    while (flushes < number || !is_half_flushed(fixture.store)) {
        OK(commit());
        assert_true(commits < 1000);
    }
}

static const char *path_of(const struct fixture *in, const char *name)
{
    static char path[sizeof in->path + 32];
    (void)snprintf(path, sizeof path, "%s/%s", in->path, name);
    return path;
}

static bool is_extended(const struct fixture *in)
{
    struct stat file;
    return stat(path_of(in, TEST_JOURNAL), &file) == 0 && file.st_size > 16 << 20;
}

/* Returns true if the crash fell between two transactions of a flush. */
static bool crash_at(const struct disk *disk, int32_t cut, struct disk_random *random)
{
    struct fixture after;
    struct disk_fates fates = {0};
    uint64_t acknowledged = 0;
    for (int32_t i = 0; i < cut; i++) {
        const struct disk_event *event = disk_event_at(disk, i);
        acknowledged = event->kind == DISK_MARK ? event->offset : acknowledged;
    }
    fixture_init(&after, FIXTURE_LMDB);
    assert_true(disk_draw(random, 4) == 0 ? disk_rebuild_cached(disk, cut, after.path)
                                          : disk_rebuild(disk, cut, random, &fates, after.path));
    after.options.read_only = true;
    fixture_open(&after);
    const uint32_t found = check(&after);
    const bool is_half = is_half_flushed(after.store);
    assert_in_range(found, acknowledged, acknowledged + 1);
    assert_true(!is_half || is_extended(&after)); /* Earlier releases refuse it. */
    fixture_close(&after);
    after.options.read_only = false;
    if (is_half && disk_draw(random, 4) == 0) {
        assert_int_equal(unlink(path_of(&after, TEST_JOURNAL)), 0);
        after.options.loss = (enum msy_store_loss)(cut % 3); /* No salvage keeps half a commit. */
        assert_int_equal(msy_store_open_lmdb(&after.options, &after.store, NULL),
                         MESHSYNC_E_STORE_CORRUPT);
    } else {
        fixture_open(&after);
        assert_int_equal(check(&after), found);
        assert_false(is_half_flushed(after.store) || is_extended(&after));
    }
    fixture_fini(&after);
    return is_half;
}

static void a_crash_at_any_time_loses_nothing(void **state)
{
    const char *states = getenv("MESHSYNC_POWER_STATES");
    const char *seed = getenv("MESHSYNC_SEED");
    const int64_t count = 24 + (states != NULL ? strtol(states, NULL, 10) / 20 : 0);
    struct disk_random random = {seed != NULL ? strtoull(seed, NULL, 10) : 1};
    struct disk *disk = disk_record(fixture.path, DISK_HONEST);
    int64_t halves = 0;
    (void)state;
    open_store();
    const int32_t first = disk_events_count(disk);
    commit_into_flush(4);
    holds = false;
    msy_journaled_flush_wait(store);
    OK(commit());
    msy_journaled_flush_wait(store);
    store->dirty_bytes_max /= 16; /* The complete flush takes several transactions too. */
    OK(msy_store_flush(fixture.store));
    store->dirty_bytes_max *= 16;
    commit_into_flush(flushes + 1);
    holds = false;
    fixture_close(&fixture);
    disk_stop();
    for (int64_t i = 1; i <= count; i++) {
        halves += crash_at(disk, first + (int32_t)((disk_events_count(disk) - first) * i / count),
                           &random);
    }
    assert_true(halves > count / 2);
    disk_free(disk);
}

/* Zeroes bytes of the records that the B-tree has in part. Returns false if there are none. */
static bool damage_at(const struct disk *disk, int32_t cut, uint32_t kind)
{
    static const struct {
        uint32_t at, len;
    } kinds[] = {{0, 512}, {4096, 512}, {4096, 64 << 10}, {0, 68 << 10}};
    static const uint8_t zeros[68 << 10];
    struct fixture after;
    struct msy_journal_damage damage;
    fixture_init(&after, FIXTURE_LMDB);
    assert_true(disk_rebuild_cached(disk, cut, after.path));
    after.options.read_only = true;
    fixture_open(&after);
    const uint32_t found = check(&after);
    const struct msy_journal_checkpoint at = journaled_store(after.store)->tail.checkpoint;
    const bool is_half = at.required > at.from.count;
    fixture_close(&after);
    after.options.read_only = false;
    after.options.loss = MSY_LOSS_SALVAGE;
    if (is_half) {
        const int fd = open(path_of(&after, TEST_JOURNAL), O_WRONLY | O_CLOEXEC);
        assert_int_equal(pwrite(fd, zeros, kinds[kind].len, (off_t)(at.from.next + kinds[kind].at)),
                         kinds[kind].len);
        assert_int_equal(close(fd), 0);
        assert_int_equal(msy_store_open_lmdb(&after.options, &after.store, NULL),
                         kinds[kind].len < sizeof zeros ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT);
    }
    if (is_half && after.store != NULL) {
        assert_int_equal(check(&after), found);
        OK(msy_journal_damage_get(after.store, &damage));
        assert_true(damage.lost == 0 && damage.corrected > 0);
    }
    fixture_fini(&after);
    return is_half;
}

static void half_flushed_records_are_rebuilt(void **state)
{
    struct disk *disk = disk_record(fixture.path, DISK_HONEST);
    int32_t ends[5];
    (void)state;
    open_store();
    store->flusher.start = NULL;
    store->dirty_bytes_max /= 16;
    ends[0] = disk_events_count(disk);
    for (uint32_t i = 1; i < 5; i++) { /* A complete flush, and then three in the background. */
        while (i == 1 ? commits < 12 : flushes < i - 1) {
            OK(commit());
        }
        OK(i == 1 ? msy_store_flush(fixture.store) : MESHSYNC_OK);
        msy_journaled_flush_wait(store);
        msy_store_flush_in_background(fixture.store, LIMIT_BYTES, start);
        ends[i] = disk_events_count(disk);
    }
    fixture_close(&fixture);
    disk_stop();
    for (uint32_t i = 1; i < 5; i++) {
        int32_t cut = ends[i];
        do {
            cut -= 8;
            assert_true(cut > ends[i - 1]);
        } while (!damage_at(disk, cut, (i - 1) % 3));
        assert_true(i > 1 || damage_at(disk, cut, 3));
    }
    disk_free(disk);
}

/* The parity of a single block, as release 0.4 writes it. */
static void a_stored_parity_is_understood(void **state)
{
    enum { BLOCK = 4096, LANES_AT = 24, SUMS_AT = LANES_AT + 16 * BLOCK };
    static uint8_t stored[SUMS_AT + 4] = "mjp1crc.salt....count...the lost block";
    struct msy_journal_position from = {.salt = msy_get_be64(stored + 8)};
    struct msy_journal journal;
    uint64_t count = 0;
    char found[16];
    (void)state;
    msy_put_be32(stored + SUMS_AT, msy_crc32c(0, stored + LANES_AT, BLOCK));
    msy_put_be32(stored + 4, msy_crc32c(0, stored + 8, sizeof stored - 8));
    msy_journal_init(&journal, fixture.options.alloc, open(fixture.path, O_RDONLY | O_CLOEXEC));
    journal.fd = open(path_of(&fixture, journal.name), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    assert_int_equal(pwrite(journal.fd, stored, sizeof stored, BLOCK), sizeof stored);
    for (uint64_t needed = 0; needed < 2; needed++) { /* An obsolete parity is ignored. */
        from.count = msy_get_be64(stored + 16) - needed;
        OK(msy_journal_rebuild(&journal, &from, &count, NULL));
        assert_int_equal(count, needed);
        assert_int_equal(pread(journal.fd, found, sizeof found, 0), sizeof found);
        assert_string_equal(found, needed ? "the lost block" : "");
    }
    msy_journal_fini(&journal);
}

static void snapshots_and_copies_are_whole(void **state)
{
    struct fixture copy;
    (void)state;
    open_store();
    holds = true;
    while (flushes < 3) {
        struct msy_store_txn *old = fixture_begin(&fixture, MSY_TXN_READ);
        OK(commit());
        msy_store_abort(fixture_begin(&fixture, MSY_TXN_WRITE)); /* May freeze that commit. */
        assert_false(msy_store_is_newest(old));
        msy_store_abort(old);
        assert_int_equal(check(&fixture), commits);
    }
    commit_into_flush(3);
    holds = false;
    fixture_init(&copy, FIXTURE_LMDB);
    const int fd = open(path_of(&copy, "data.mdb"), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    OK(msy_store_copy(fixture.store, fd, NULL));
    assert_int_equal(close(fd), 0);
    fixture_open(&copy);
    assert_int_equal(check(&copy), commits);
    fixture_fini(&copy);
}

/* Takes the lock that a reader of release 0.1 or 0.2 holds. */
static int open_as_release(int minor)
{
    const int fd =
        open(path_of(&fixture, minor == 1 ? "lock.mdb" : "data.mdb"), O_RDWR | O_CLOEXEC);
    struct flock lock = {
        .l_type = F_RDLCK, .l_start = minor == 1 ? 0 : INT64_C(1) << 62, .l_len = 1};
    assert_int_equal(fcntl(fd, F_OFD_SETLK, &lock), 0);
    return fd;
}

/* Such a reader may be open while the journal is recovered, before the node refuses to start. */
static void earlier_releases_never_see_a_checkpoint(void **state)
{
    (void)state;
    open_store();
    for (int minor = 1; minor <= 2; minor++) {
        const uint32_t before = flushes;
        const uint32_t first = commits;
        const int fd = open_as_release(minor);
        for (int i = 0; i < 20; i++) {
            OK(commit());
            assert_false(flushes != before || is_extended(&fixture));
        }
        assert_int_equal(close(fd), 0);
        OK(msy_store_flush(fixture.store));
        const uint32_t second = commits;
        commit_into_flush(flushes + 1);
        assert_true(commits - second <= second - first); /* So the reader has prevented one. */
        holds = false;
        OK(msy_store_flush(fixture.store));
    }
}

static void a_failed_flush_is_repeated(void **state)
{
    (void)state;
    open_store();
    commit_into_flush(2);
    interpose_full_at(fixture.path, 1);
    holds = false;
    msy_journaled_flush_wait(store);
    assert_non_null(store->frozen);
    assert_int_not_equal(commit(), MESHSYNC_OK);
    assert_int_equal(check(&fixture), commits);
    interpose_make_room();
    lacks_threads = true;
    while (flushes < 5) {
        OK(commit());
    }
    fixture_close(&fixture);
    open_store();
    assert_int_equal(check(&fixture), commits);
}

static void an_idle_store_completes_its_flush(void **state)
{
    (void)state;
    open_store();
    commit_into_flush(1);
    OK(msy_store_flush_idle(fixture.store));
    assert_true(is_extended(&fixture));
    holds = false;
    for (int i = 0; i < 2; i++) {
        msy_journaled_flush_wait(store);
        OK(msy_store_flush_idle(fixture.store));
        assert_int_equal(check(&fixture), commits);
    }
    assert_true(flushes == 2 && journaled_is_flushed(store) && !is_extended(&fixture));
}

static int set_up(void **state)
{
    (void)state;
    fixture_init(&fixture, FIXTURE_LMDB);
    fixture.options.map_bytes = 1 << 30;
    commits = flushes = 0;
    lacks_threads = false;
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    holds = false;
    fixture_fini(&fixture);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_crash_at_any_time_loses_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(half_flushed_records_are_rebuilt, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_stored_parity_is_understood, set_up, tear_down),
        cmocka_unit_test_setup_teardown(snapshots_and_copies_are_whole, set_up, tear_down),
        cmocka_unit_test_setup_teardown(earlier_releases_never_see_a_checkpoint, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_failed_flush_is_repeated, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_idle_store_completes_its_flush, set_up, tear_down),
    };
    is_writer = true;
    interpose_fast_syncs(true);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
