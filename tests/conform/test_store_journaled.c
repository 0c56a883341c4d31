/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the journaled store, which commits to a journal and a memtable before the B-tree. Covers
 * transactions of all sizes, snapshots and cursors that stay open during write-back, killed
 * processes, read-only processes, and a B-tree that is full or fails. */
#include "store_fixture.h"
#include "store_syscalls.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "base/buf.h"
#include "base/entropy.h"
#include "log/schema.h"
#include "store/journal.h"
#include "store/journaled.h"
#include "system/thread.h"

static int setup(void **state)
{
    struct fixture *fixture = (struct fixture *)malloc(sizeof *fixture);
    assert_non_null(fixture);
    fixture_init(fixture, FIXTURE_LMDB);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = (struct fixture *)*state;
    fixture_fini(fixture);
    free(fixture);
    return 0;
}

/* If not 0, writers flush in the background with this memory limit. */
static uint64_t background_bytes;

static void choose_flush(struct msy_store *store)
{
    if (background_bytes != 0) {
        msy_store_flush_in_background(store, background_bytes, msy_thread_start);
    }
}

/* ---- A model ---- */

enum { KEYS_COUNT = 150, CURSORS_COUNT = 3, ROUNDS_COUNT = 300, LARGE_BYTES = 100000 };
enum { QUEUE_COUNT = 1000 };

/* Rows of the state, and a log that is a queue. */
struct model {
    int32_t lens[KEYS_COUNT]; /* -1: it is not there. */
    uint8_t seeds[KEYS_COUNT];
    uint64_t log_first;
    uint64_t log_next;
};

struct cursor {
    struct msy_store_txn *txn;
    struct msy_store_iter *iter;
    struct model model;
    int32_t at; /* -1: it has to be sought. */
};

struct world {
    struct fixture *fixture;
    struct msy_prng prng;
    struct model committed;
    struct model working;
    struct cursor cursors[CURSORS_COUNT];
};

static uint32_t draw(struct world *world, uint32_t below)
{
    return (uint32_t)msy_prng_below(&world->prng, below);
}

static meshsync_bytes key_of(uint32_t number, char room[16])
{
    (void)snprintf(room, 16, "key %07u", number);
    return fixture_text(room);
}

static void check_row(const struct model *model, int32_t at, meshsync_bytes key,
                      meshsync_bytes value)
{
    char room[16];
    size_t len = (size_t)model->lens[at];
    assert_true(msy_bytes_equal(key, key_of((uint32_t)at, room)));
    assert_int_equal(value.len, len);
    for (size_t i = 0; i < len; i += len < 1000 ? 1 : 997) {
        assert_true(value.data[i] == (uint8_t)(model->seeds[at] + i));
    }
}

static int32_t model_step(const struct model *model, int32_t at, int32_t step)
{
    do {
        at += step;
    } while (at >= 0 && at < KEYS_COUNT && model->lens[at] < 0);
    return at >= 0 && at < KEYS_COUNT ? at : -1;
}

static void cursor_move(struct world *world, struct cursor *cursor)
{
    char room[16];
    meshsync_bytes key;
    meshsync_bytes value;
    meshsync_status status = MESHSYNC_OK;
    uint32_t how = draw(world, 8);
    if (cursor->at >= 0 && how < 6) {
        bool back = how < 2; /* Mostly on, so that it comes around. */
        cursor->at = model_step(&cursor->model, cursor->at, back ? -1 : 1);
        status = back ? msy_store_prev(cursor->iter, &key, &value)
                      : msy_store_next(cursor->iter, &key, &value);
    } else {
        uint32_t from = draw(world, KEYS_COUNT);
        bool back = (how & 1u) != 0;
        cursor->at = model_step(&cursor->model, (int32_t)from - (back ? 0 : 1), back ? -1 : 1);
        status = back ? msy_store_seek_before(cursor->iter, key_of(from, room), &key, &value)
                      : msy_store_seek(cursor->iter, key_of(from, room), &key, &value);
    }
    assert_int_equal(status, cursor->at >= 0 ? MESHSYNC_OK : MESHSYNC_E_END);
    if (cursor->at >= 0) {
        check_row(&cursor->model, cursor->at, key, value);
    }
}

static void check_all(struct msy_store_txn *txn, const struct model *model)
{
    struct msy_store_iter *iter = NULL;
    meshsync_bytes key;
    meshsync_bytes value;
    assert_int_equal(msy_store_iter_open(txn, MSY_TABLE_STATE, &iter), MESHSYNC_OK);
    for (int32_t at = model_step(model, -1, 1); at >= 0; at = model_step(model, at, 1)) {
        assert_int_equal(msy_store_next(iter, &key, &value), MESHSYNC_OK);
        check_row(model, at, key, value);
    }
    assert_int_equal(msy_store_next(iter, &key, &value), MESHSYNC_E_END);
    msy_store_iter_close(iter);
    assert_int_equal(msy_store_iter_open(txn, MSY_TABLE_LOG, &iter), MESHSYNC_OK);
    for (uint64_t lsn = model->log_next; lsn-- > model->log_first;) {
        assert_int_equal(msy_store_prev(iter, &key, &value), MESHSYNC_OK);
        assert_int_equal(msy_get_be64(key.data), lsn);
    }
    assert_int_equal(msy_store_prev(iter, &key, &value), MESHSYNC_E_END);
    msy_store_iter_close(iter);
}

/* ---- Transactions ---- */

static void put_row(struct world *world, struct msy_store_txn *txn, uint32_t key, size_t len)
{
    char room[16];
    uint8_t *value = NULL;
    uint8_t seed = (uint8_t)draw(world, 256);
    assert_int_equal(
        msy_store_reserve(txn, MSY_TABLE_STATE, key_of(key, room), len, MSY_PUT_ANY, &value),
        MESHSYNC_OK);
    for (size_t i = 0; i < len; i++) {
        value[i] = (uint8_t)(seed + i);
    }
    world->working.lens[key] = (int32_t)len;
    world->working.seeds[key] = seed;
}

static void del_row(struct world *world, struct msy_store_txn *txn, uint32_t key)
{
    char room[16];
    meshsync_bytes value;
    assert_int_equal(msy_store_del(txn, MSY_TABLE_STATE, key_of(key, room)),
                     world->working.lens[key] < 0 ? MESHSYNC_E_NOT_FOUND : MESHSYNC_OK);
    world->working.lens[key] = -1;
    assert_int_equal(msy_store_get(txn, MSY_TABLE_STATE, key_of(key, room), &value),
                     MESHSYNC_E_NOT_FOUND);
}

/* The log gets longer at its end, and shorter at either. */
static void change_log(struct world *world, struct msy_store_txn *txn)
{
    uint8_t bytes[8];
    const meshsync_bytes key = {bytes, sizeof bytes};
    struct model *model = &world->working;
    uint32_t how = draw(world, 5);
    if (how < 3 || model->log_first == model->log_next) {
        msy_put_be64(bytes, model->log_next++);
        assert_int_equal(msy_store_put(txn, MSY_TABLE_LOG, key, key, MSY_PUT_APPEND), MESHSYNC_OK);
        assert_int_equal(msy_store_put(txn, MSY_TABLE_LOG, key, key, MSY_PUT_APPEND),
                         MESHSYNC_E_INVALID);
        return;
    }
    msy_put_be64(bytes, how == 3 ? model->log_first++ : --model->log_next);
    assert_int_equal(msy_store_del(txn, MSY_TABLE_LOG, key), MESHSYNC_OK);
}

/* The writer's own cursor, opened before it may have to go on in the tree. */
static void change_around_a_cursor(struct world *world, struct msy_store_txn *txn)
{
    struct cursor cursor = {.txn = txn, .at = -1};
    assert_int_equal(msy_store_iter_open(txn, MSY_TABLE_STATE, &cursor.iter), MESHSYNC_OK);
    for (int i = 0; i < 12; i++) {
        cursor.model = world->working;
        cursor_move(world, &cursor);
        if (i % 4 == 3) {
            put_row(world, txn, draw(world, KEYS_COUNT), draw(world, 2) == 0 ? LARGE_BYTES : 10);
            cursor.at = -1;
        }
    }
    msy_store_iter_close(cursor.iter);
}

static void transact(struct world *world)
{
    struct msy_store_txn *txn = fixture_begin(world->fixture, MSY_TXN_WRITE);
    uint32_t size = draw(world, 20);
    uint32_t changes = size == 0 ? 300 : size == 1 ? 8 : draw(world, 6);
    for (uint32_t i = 0; i < changes; i++) {
        uint32_t key = draw(world, KEYS_COUNT);
        if (draw(world, 3) == 0) {
            del_row(world, txn, key);
        } else {
            put_row(world, txn, key, size == 1 ? LARGE_BYTES : draw(world, 300));
        }
        if (draw(world, 3) == 0) {
            change_log(world, txn);
        }
    }
    if (size == 2) {
        change_around_a_cursor(world, txn);
    }
    if (size < 5) {
        check_all(txn, &world->working);
    }
    if (draw(world, 5) == 0) {
        msy_store_abort(txn);
        world->working = world->committed;
        return;
    }
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    world->committed = world->working;
}

/* ---- What happens beside them ---- */

static void cursor_end(struct cursor *cursor)
{
    if (cursor->txn != NULL) {
        msy_store_iter_close(cursor->iter);
        check_all(cursor->txn, &cursor->model);
        msy_store_abort(cursor->txn);
    }
    cursor->txn = NULL;
}

static void cursor_begin(struct world *world, struct cursor *cursor)
{
    cursor_end(cursor);
    cursor->txn = fixture_begin(world->fixture, MSY_TXN_READ);
    cursor->model = world->committed;
    cursor->at = -1;
    assert_int_equal(msy_store_iter_open(cursor->txn, MSY_TABLE_STATE, &cursor->iter), MESHSYNC_OK);
}

static void check_stats(struct world *world)
{
    struct msy_store_stats stats;
    uint64_t count = 0;
    for (int32_t i = 0; i < KEYS_COUNT; i++) {
        count += world->committed.lens[i] >= 0 ? 1 : 0;
    }
    assert_int_equal(msy_store_get_stats(world->fixture->store, &stats), MESHSYNC_OK);
    assert_int_equal(stats.entries[MSY_TABLE_STATE], count);
    assert_int_equal(stats.entries[MSY_TABLE_LOG],
                     world->committed.log_next - world->committed.log_first);
}

static void check_copy(struct world *world)
{
    struct fixture copy;
    char path[600];
    fixture_init(&copy, FIXTURE_LMDB);
    (void)snprintf(path, sizeof path, "%s/data.mdb", copy.path);
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    assert_true(fd >= 0);
    assert_int_equal(msy_store_copy(world->fixture->store, fd, NULL), MESHSYNC_OK);
    assert_int_equal(close(fd), 0);
    fixture_open(&copy);
    struct msy_store_txn *txn = fixture_begin(&copy, MSY_TXN_READ);
    check_all(txn, &world->committed);
    msy_store_abort(txn);
    fixture_fini(&copy);
}

static void open_anew(struct world *world)
{
    for (int i = 0; i < CURSORS_COUNT; i++) {
        cursor_end(&world->cursors[i]);
    }
    fixture_close(world->fixture);
    fixture_open(world->fixture);
    choose_flush(world->fixture->store);
    for (int i = 0; i < CURSORS_COUNT; i++) {
        cursor_begin(world, &world->cursors[i]);
    }
}

static void it_is_one_store(void **state)
{
    struct world *world = (struct world *)calloc(1, sizeof *world);
    assert_non_null(world);
    world->fixture = (struct fixture *)*state;
    msy_prng_init(&world->prng, 11);
    for (int32_t i = 0; i < KEYS_COUNT; i++) {
        world->committed.lens[i] = -1;
    }
    world->committed.log_first = world->committed.log_next = 1000;
    world->working = world->committed;
    fixture_open(world->fixture);
    for (uint32_t round = 0; round < ROUNDS_COUNT; round++) {
        if (round % 130 == 0) {
            open_anew(world);
        }
        transact(world);
        for (int i = 0; i < CURSORS_COUNT * 4; i++) {
            cursor_move(world, &world->cursors[i % CURSORS_COUNT]);
        }
        if (draw(world, 12) == 0) {
            cursor_begin(world, &world->cursors[draw(world, CURSORS_COUNT)]);
        }
        if (round % 20 == 19) {
            check_stats(world);
        }
        if (round % 50 == 49) {
            assert_int_equal(msy_store_flush(world->fixture->store), MESHSYNC_OK);
        }
        if (round % 200 == 150) {
            check_copy(world);
        }
    }
    for (int i = 0; i < CURSORS_COUNT; i++) {
        cursor_end(&world->cursors[i]);
    }
    free(world);
}

/* ---- Processes ---- */

static struct shared *share(void)
{
    void *page = mmap(NULL, sizeof(struct shared), PROT_READ | PROT_WRITE,
                      MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    assert_true(page != MAP_FAILED);
    return (struct shared *)page;
}

/* Commit n: two places have n, and the log one row more; now and then with much beside. */
static bool commit_number(struct msy_store *store, uint64_t number)
{
    uint8_t bytes[8];
    uint8_t *much = NULL;
    const meshsync_bytes value = {bytes, sizeof bytes};
    struct msy_store_txn *txn = NULL;
    msy_put_be64(bytes, number);
    if (msy_store_begin(store, MSY_TXN_WRITE, &txn) != MESHSYNC_OK) {
        return false;
    }
    bool good =
        msy_store_put(txn, MSY_TABLE_STATE, fixture_text("a"), value, MSY_PUT_ANY) == MESHSYNC_OK &&
        msy_store_put(txn, MSY_TABLE_LOG, value, value, MSY_PUT_APPEND) == MESHSYNC_OK &&
        (number % 31 != 0 || msy_store_reserve(txn, MSY_TABLE_STATE, fixture_text("b"), 600000,
                                               MSY_PUT_ANY, &much) == MESHSYNC_OK) &&
        msy_store_put(txn, MSY_TABLE_META, fixture_text("z"), value, MSY_PUT_ANY) == MESHSYNC_OK;
    if (much != NULL) {
        memset(much, 'b', 600000);
    }
    return msy_store_commit(txn) == MESHSYNC_OK && good;
}

/* The last commit that is whole there; UINT64_MAX: none is. */
static uint64_t read_number(struct msy_store *store)
{
    struct msy_store_txn *txn = NULL;
    struct msy_store_iter *iter = NULL;
    meshsync_bytes key;
    meshsync_bytes first;
    meshsync_bytes second;
    if (msy_store_begin(store, MSY_TXN_READ, &txn) != MESHSYNC_OK) {
        return UINT64_MAX;
    }
    uint64_t number = 0;
    meshsync_status status = msy_store_get(txn, MSY_TABLE_STATE, fixture_text("a"), &first);
    if (status == MESHSYNC_OK) {
        number = msy_get_be64(first.data);
        bool whole =
            msy_store_get(txn, MSY_TABLE_META, fixture_text("z"), &second) == MESHSYNC_OK &&
            msy_bytes_equal(first, second) &&
            msy_store_iter_open(txn, MSY_TABLE_LOG, &iter) == MESHSYNC_OK;
        for (uint64_t lsn = number; lsn > 0 && whole && lsn + 20 > number; lsn--) {
            whole =
                msy_store_prev(iter, &key, &second) == MESHSYNC_OK && msy_get_be64(key.data) == lsn;
        }
        msy_store_iter_close(iter);
        number = whole ? number : UINT64_MAX;
    } else if (status != MESHSYNC_E_NOT_FOUND) {
        number = UINT64_MAX;
    }
    msy_store_abort(txn);
    return number;
}

/* Writes until it is killed. */
static void run_writer(const struct fixture *fixture, struct shared *shared)
{
    struct msy_store *store = NULL;
    if (msy_store_open_lmdb(&fixture->options, &store, NULL) != MESHSYNC_OK) {
        _exit(3);
    }
    choose_flush(store);
    uint64_t number = read_number(store);
    if (number < atomic_load(&shared->acknowledged) || number == UINT64_MAX) {
        _exit(4);
    }
    while (commit_number(store, ++number)) {
        atomic_store(&shared->acknowledged, number);
    }
    _exit(5);
}

enum { KILLS_COUNT = 8 };

static void a_killed_writer_leaves_its_commits(void **state)
{
    struct fixture *fixture = (struct fixture *)*state;
    struct shared *shared = share();
    struct msy_prng prng;
    msy_prng_init(&prng, 8);
    for (int i = 0; i < KILLS_COUNT; i++) {
        uint64_t until = atomic_load(&shared->acknowledged) + 1 + msy_prng_below(&prng, 40);
        pid_t pid = fork();
        assert_true(pid >= 0);
        if (pid == 0) {
            run_writer(fixture, shared);
        }
        int status = 0;
        while (atomic_load(&shared->acknowledged) < until && waitpid(pid, &status, WNOHANG) == 0) {
            (void)usleep(100);
        }
        assert_int_equal(status, 0);
        assert_int_equal(kill(pid, SIGKILL), 0);
        assert_int_equal(waitpid(pid, &status, 0), pid);
        assert_true(WIFSIGNALED(status));
        fixture->options.read_only = i % 3 != 0; /* Without any writer, and then with the next. */
        fixture_open(fixture);
        uint64_t number = read_number(fixture->store);
        uint64_t acknowledged = atomic_load(&shared->acknowledged);
        assert_in_range(number, acknowledged, acknowledged + 1);
        struct msy_store_stats stats;
        assert_int_equal(msy_store_get_stats(fixture->store, &stats), MESHSYNC_OK);
        assert_int_equal(stats.entries[MSY_TABLE_LOG], number);
        if (fixture->options.read_only) {
            assert_int_equal(msy_store_copy(fixture->store, -1, NULL), MESHSYNC_E_READ_ONLY);
            assert_int_equal(msy_store_flush(fixture->store), MESHSYNC_OK);
        }
        fixture_close(fixture);
        fixture->options.read_only = false;
    }
    assert_int_equal(munmap(shared, sizeof *shared), 0);
}

enum { OPENINGS_COUNT = 60, LOOKS_COUNT = 5 };

/* Sees all that was acknowledged before it looks, whether it opened before that or after. */
static void open_and_look(struct fixture *fixture, const struct shared *shared)
{
    uint64_t before = atomic_load(&shared->acknowledged);
    fixture_open(fixture);
    for (int look = 0; look < LOOKS_COUNT; look++) {
        uint64_t number = read_number(fixture->store);
        assert_true(number >= before && number != UINT64_MAX);
        before = atomic_load(&shared->acknowledged);
    }
    fixture_close(fixture);
}

static void other_processes_see_what_was_acknowledged(void **state)
{
    struct fixture *fixture = (struct fixture *)*state;
    struct shared *shared = share();
    int status = 0;
    pid_t pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        run_writer(fixture, shared);
    }
    await_commits(shared, 1);
    fixture->options.read_only = true;
    for (int i = 0; i < OPENINGS_COUNT; i++) {
        awaited = i % 4 == 0 ? shared : NULL;
        open_and_look(fixture, shared);
        awaited = NULL;
        (void)usleep((unsigned)(i * 7) % 500); /* Meanwhile commits go to the journal alone. */
    }
    assert_int_equal(kill(pid, SIGKILL), 0);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFSIGNALED(status)); /* Until then it wrote. */
    open_and_look(fixture, shared);
    assert_int_equal(munmap(shared, sizeof *shared), 0);
}

/* ---- What is in the way ---- */

/* Memory that the store has, and that only writing needs. */
static void what_was_aborted_takes_no_memory(void **state)
{
    struct fixture *fixture = (struct fixture *)*state;
    struct world world = {.fixture = fixture};
    msy_prng_init(&world.prng, 1);
    fixture_open(fixture);
    size_t before = fixture->alloc.bytes_used;
    for (int i = 0; i < 100; i++) {
        struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_WRITE);
        put_row(&world, txn, 1, LARGE_BYTES);
        put_row(&world, txn, 2, LARGE_BYTES);
        msy_store_abort(txn);
    }
    assert_true(fixture->alloc.bytes_used < before + 4 * LARGE_BYTES);
    for (int i = 0; i < 12; i++) {
        fixture_put_one(fixture, "a", "1");
        struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_WRITE);
        put_row(&world, txn, 1, LARGE_BYTES);
        assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    }
    assert_int_equal(msy_store_flush(fixture->store), MESHSYNC_OK);
    struct msy_store_stats stats;
    assert_int_equal(msy_store_get_usage(fixture->store, &stats), MESHSYNC_OK);
    assert_true(fixture->alloc.bytes_used - stats.cached_bytes < before + LARGE_BYTES);
}

/* Who takes the first row, and then the first of the rest, goes past all that were taken. */
static void what_is_gone_is_not_in_the_way_for_long(void **state)
{
    struct fixture *fixture = (struct fixture *)*state;
    const struct journaled_store *store;
    uint64_t most = 0;
    uint32_t forgotten = 0;
    fixture_open(fixture);
    store = (const struct journaled_store *)fixture->store;
    struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_WRITE);
    for (uint32_t i = 0; i < QUEUE_COUNT; i++) {
        uint8_t key[4];
        msy_put_be32(key, i);
        assert_int_equal(msy_store_put(txn, MSY_TABLE_STATE, msy_bytes(key, sizeof key),
                                       msy_bytes(key, sizeof key), MSY_PUT_ANY),
                         MESHSYNC_OK);
    }
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    for (uint32_t i = 0; i < QUEUE_COUNT; i++) {
        struct msy_store_iter *iter = NULL;
        meshsync_bytes key;
        meshsync_bytes value;
        uint64_t before = store->skips_count;
        uint8_t first[4];
        msy_put_be32(first, i);
        txn = fixture_begin(fixture, MSY_TXN_WRITE);
        assert_int_equal(msy_store_iter_open(txn, MSY_TABLE_STATE, &iter), MESHSYNC_OK);
        assert_int_equal(msy_store_next(iter, &key, &value), MESHSYNC_OK);
        assert_true(msy_bytes_equal(key, msy_bytes(first, sizeof first)));
        msy_store_iter_close(iter);
        assert_int_equal(msy_store_del(txn, MSY_TABLE_STATE, msy_bytes(first, sizeof first)),
                         MESHSYNC_OK);
        assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
        forgotten += store->skips_count < before ? 1 : 0;
        most = store->skips_count > most ? store->skips_count : most;
    }
    assert_true(forgotten > 0);
    assert_true(most < 2 * (1 << 16));
}

static void who_writes_little_needs_no_journal(void **state)
{
    struct fixture *fixture = (struct fixture *)*state;
    char path[sizeof fixture->path + 32];
    fixture->options.direct_count = 2;
    fixture_open(fixture);
    (void)snprintf(path, sizeof path, "%s/%s", fixture->path, TEST_JOURNAL);
    fixture_put_one(fixture, "a", "1");
    fixture_put_one(fixture, "a", "2");
    assert_int_not_equal(access(path, F_OK), 0);
    fixture_put_one(fixture, "b", "3");
    assert_int_equal(access(path, F_OK), 0);
    fixture_expect_one(fixture, "a", "2");
    fixture_expect_one(fixture, "b", "3");
}

/* The tree would take a page for each of its rows. */
static void who_writes_much_gets_a_journal_at_once(void **state)
{
    struct fixture *fixture = (struct fixture *)*state;
    struct world world = {.fixture = fixture};
    char path[sizeof fixture->path + 32];
    fixture->options.direct_count = 2;
    fixture_open(fixture);
    (void)snprintf(path, sizeof path, "%s/%s", fixture->path, TEST_JOURNAL);
    struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_WRITE);
    for (uint32_t i = 0; i < KEYS_COUNT; i++) {
        put_row(&world, txn, i, 1000);
    }
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    assert_int_equal(access(path, F_OK), 0);
}

/* The same rows again and again, in transactions for the tree: what one frees the next one uses. */
static void large_transactions_use_the_same_pages(void **state)
{
    struct fixture *fixture = (struct fixture *)*state;
    struct world world = {.fixture = fixture};
    enum { ROW_BYTES = 40000, TIMES = 12 };
    struct stat about;
    char path[sizeof fixture->path + 32];
    fixture_open(fixture);
    (void)snprintf(path, sizeof path, "%s/data.mdb", fixture->path);
    struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_WRITE);
    const uint8_t format[4] = {0, 0, 0, 4};
    assert_int_equal(msy_store_put(txn, MSY_TABLE_META, msy_key_name(MSY_META_FORMAT),
                                   msy_bytes(format, sizeof format), MSY_PUT_ANY),
                     MESHSYNC_OK);
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    for (int i = 0; i < TIMES; i++) {
        txn = fixture_begin(fixture, MSY_TXN_WRITE);
        for (uint32_t key = 0; key < KEYS_COUNT; key++) {
            put_row(&world, txn, key, ROW_BYTES);
        }
        assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    }
    assert_int_equal(stat(path, &about), 0);
    assert_true(about.st_size < (off_t)KEYS_COUNT * ROW_BYTES * 5 / 2);
}

/* Writes a journal that grows, rests, writes a little more, and dies. */
static void rest_and_die(const struct fixture *fixture)
{
    struct fixture own = *fixture;
    struct world world = {.fixture = &own};
    struct stat about;
    char path[sizeof own.path + 32];
    (void)snprintf(path, sizeof path, "%s/%s", own.path, TEST_JOURNAL);
    fixture_open(&own);
    for (uint32_t i = 0; i < KEYS_COUNT; i++) {
        struct msy_store_txn *txn = fixture_begin(&own, MSY_TXN_WRITE);
        put_row(&world, txn, i, 10000);
        assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    }
    assert_int_equal(stat(path, &about), 0);
    assert_true(about.st_size > MSY_JOURNAL_BYTES_KEPT);
    assert_int_equal(msy_store_flush(own.store), MESHSYNC_OK);
    assert_int_equal(stat(path, &about), 0);
    assert_int_equal(about.st_size, MSY_JOURNAL_BYTES_KEPT);
    for (uint32_t i = 0; i < 100; i++) {
        fixture_put_one(&own, i % 2 == 0 ? "a" : "b", i < 98 ? "early" : "last");
    }
    (void)kill(getpid(), SIGKILL);
}

static void a_store_at_rest_gives_disk_back(void **state)
{
    struct fixture *fixture = (struct fixture *)*state;
    struct msy_store_stats stats;
    int status = 0;
    pid_t pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        rest_and_die(fixture);
    }
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFSIGNALED(status));
    fixture_open(fixture);
    fixture_expect_one(fixture, "a", "last");
    fixture_expect_one(fixture, "b", "last");
    assert_int_equal(msy_store_get_stats(fixture->store, &stats), MESHSYNC_OK);
    assert_int_equal(stats.entries[MSY_TABLE_STATE], KEYS_COUNT + 2);
}

static void readers_in_all_slots_do_not_stop_the_writer(void **state)
{
    struct fixture *fixture = (struct fixture *)*state;
    struct msy_store_txn *readers[8];
    fixture->options.readers_max = 8;
    fixture_open(fixture);
    fixture_put_one(fixture, "a", "1");
    for (int i = 0; i < 8; i++) {
        readers[i] = fixture_begin(fixture, MSY_TXN_READ);
    }
    fixture_put_one(fixture, "a", "2");
    fixture_put_one(fixture, "b", "1");
    for (int i = 0; i < 8; i++) {
        fixture_expect(readers[i], "a", "1");
        fixture_expect(readers[i], "b", NULL);
        msy_store_abort(readers[i]);
    }
    fixture_expect_one(fixture, "a", "2");
}

/* Pages of small rows, all full: whatever is changed of them takes new pages. */
static uint32_t fill_with_small_rows(struct fixture *fixture)
{
    char room[16];
    uint8_t *value = NULL;
    uint32_t count = 0;
    struct msy_store_stats stats = {0};
    while (stats.used_bytes < fixture->options.map_bytes / 100 * 85) {
        struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_WRITE);
        for (int i = 0; i < 12000; i++) {
            assert_int_equal(msy_store_reserve(txn, MSY_TABLE_STATE, key_of(count++ * 2, room), 50,
                                               MSY_PUT_APPEND, &value),
                             MESHSYNC_OK);
            memset(value, 1, 50);
        }
        assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
        assert_int_equal(msy_store_get_stats(fixture->store, &stats), MESHSYNC_OK);
    }
    return count;
}

/* Small changes all over a store that is nearly full are taken or refused, one by one. */
static void a_full_store_never_gets_stuck(void **state)
{
    struct fixture *fixture = (struct fixture *)*state;
    struct msy_prng prng;
    char room[16];
    uint8_t *value = NULL;
    uint32_t refused = 0;
    msy_prng_init(&prng, 2);
    fixture->options.map_bytes = 48u << 20;
    fixture_open(fixture);
    uint32_t count = fill_with_small_rows(fixture);
    for (int round = 0; round < 150; round++) {
        struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_WRITE);
        meshsync_status status = MESHSYNC_OK;
        for (int i = 0; i < 100 && status == MESHSYNC_OK; i++) {
            uint32_t key = (uint32_t)msy_prng_below(&prng, 2 * (uint64_t)count);
            status =
                msy_store_reserve(txn, MSY_TABLE_STATE, key_of(key, room), 50, MSY_PUT_ANY, &value);
            if (status == MESHSYNC_OK) {
                memset(value, 2, 50);
            }
        }
        assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_STORE_FULL);
        refused += status == MESHSYNC_OK ? 0 : 1;
        assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    }
    assert_true(refused > 0);
    struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_WRITE);
    for (uint32_t i = 0; i < count / 2; i++) {
        assert_int_equal(msy_store_del(txn, MSY_TABLE_STATE, key_of(i * 2, room)), MESHSYNC_OK);
    }
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    fixture_put_one(fixture, "a", "1");
    fixture_close(fixture);
    fixture_open(fixture);
    fixture_expect_one(fixture, "a", "1");
}

static void commit_and_die(const struct fixture *fixture)
{
    struct fixture own = *fixture;
    struct world world = {.fixture = &own};
    fixture_open(&own);
    for (uint32_t i = 0; i < KEYS_COUNT; i++) {
        struct msy_store_txn *txn = fixture_begin(&own, MSY_TXN_WRITE);
        put_row(&world, txn, i, 10000);
        assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    }
    (void)kill(getpid(), SIGKILL);
}

/* That of a process which was killed when it had committed so many rows as there are keys. */
static void leave_a_journal(const struct fixture *fixture)
{
    int status = 0;
    pid_t pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        commit_and_die(fixture);
        _exit(3);
    }
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFSIGNALED(status));
}

/* Who opens it next gives the store less room than there is in the journal. */
static void a_journal_opens_with_any_map(void **state)
{
    struct fixture *fixture = (struct fixture *)*state;
    leave_a_journal(fixture);
    fixture->options.map_bytes = 1u << 18;
    fixture_open(fixture);
    struct msy_store_stats stats;
    assert_int_equal(msy_store_get_stats(fixture->store, &stats), MESHSYNC_OK);
    assert_int_equal(stats.entries[MSY_TABLE_STATE], KEYS_COUNT);
}

/* A little of everything, of which any allocation may fail; the status of the first that did. */
static meshsync_status use_store(struct msy_store *store, const char *value)
{
    struct msy_store_txn *txn = NULL;
    struct msy_store_txn *reader = NULL;
    struct msy_store_iter *iter = NULL;
    struct msy_store_stats stats;
    uint8_t *room = NULL;
    meshsync_bytes found;
    meshsync_bytes bytes;
    meshsync_status status = msy_store_begin(store, MSY_TXN_WRITE, &txn);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status =
        msy_store_put(txn, MSY_TABLE_STATE, fixture_text("a"), fixture_text(value), MSY_PUT_ANY);
    if (status == MESHSYNC_OK) {
        status = msy_store_iter_open(txn, MSY_TABLE_STATE, &iter);
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_next(iter, &found, &bytes);
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_reserve(txn, MSY_TABLE_STATE, fixture_text("large"), 600000, MSY_PUT_ANY,
                                   &room);
    }
    msy_store_iter_close(iter);
    if (status != MESHSYNC_OK) {
        msy_store_abort(txn);
        return status;
    }
    memset(room, 1, 600000);
    status = msy_store_commit(txn);
    if (status == MESHSYNC_OK) {
        status = msy_store_begin(store, MSY_TXN_READ, &reader);
        msy_store_abort(reader);
    }
    return status == MESHSYNC_OK ? msy_store_get_stats(store, &stats) : status;
}

/* Every allocation of an opening with a journal fails once, and every one of what comes then. */
static void without_memory_nothing_is_lost(void **state)
{
    struct fixture *fixture = (struct fixture *)*state;
    leave_a_journal(fixture);
    meshsync_status status = MESHSYNC_E_NO_MEMORY;
    for (uint64_t n = 1; status != MESHSYNC_OK; n++) {
        fixture->alloc.fail_at = n;
        status = msy_store_open_lmdb(&fixture->options, &fixture->store, NULL);
        assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_NO_MEMORY);
        assert_true(status == MESHSYNC_OK || fixture->alloc.bytes_used == 0);
    }
    fixture->alloc.fail_at = 0;
    struct msy_store_stats stats;
    assert_int_equal(msy_store_get_stats(fixture->store, &stats), MESHSYNC_OK);
    assert_int_equal(stats.entries[MSY_TABLE_STATE], KEYS_COUNT);
    status = MESHSYNC_E_NO_MEMORY;
    for (uint64_t n = 1; status != MESHSYNC_OK; n++) {
        fixture_close(fixture);
        fixture_open(fixture);
        fixture_put_one(fixture, "a", "old"); /* It is in memory when the others fail. */
        fixture->alloc.fail_at = n;
        status = use_store(fixture->store, "new");
        assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_NO_MEMORY);
        fixture->alloc.fail_at = 0;
        fixture_put_one(fixture, "b", "after");
        fixture_expect_one(fixture, "b", "after");
    }
    fixture_expect_one(fixture, "a", "new");
}

/* When it is sure that a record does not count, the tree takes the commit. Else nobody knows. */
static void what_the_journal_refuses_goes_to_the_tree(void **state)
{
    struct fixture *fixture = (struct fixture *)*state;
    struct msy_store_txn *txn = NULL;
    fixture_open(fixture);
    fixture_put_one(fixture, "a", "1");
    writes_lost = 1;
    fixture_put_one(fixture, "a", "2");
    assert_int_equal(writes_lost, 0);
    fixture_expect_one(fixture, "a", "2");
    fixture_put_one(fixture, "a", "3");
    txn = fixture_begin(fixture, MSY_TXN_WRITE);
    fixture_put(txn, "a", "4");
    writes_lost = 2;
    assert_int_equal(msy_store_commit(txn), MESHSYNC_E_IO);
    fixture_expect_one(fixture, "a", "3");
    fixture_put_one(fixture, "b", "resumed");
    fixture_close(fixture);
    fixture_open(fixture);
    fixture_expect_one(fixture, "a", "3"); /* It was not written at all. */
}

/* What came of a commit of the tree is not known: the journal must not go on from the one before
 * it, since the next opening may find this one. */
static void after_a_root_that_got_lost_nothing_is_promised(void **state)
{
    struct fixture *fixture = (struct fixture *)*state;
    for (uint32_t i = 0; i < 2; i++) {
        struct msy_store_txn *txn = NULL;
        fixture_open(fixture);
        fixture_put_one(fixture, "a", "1");
        root_landed = false;
        root_lost = i == 0 ? EIO : ENOSPC;
        assert_int_equal(msy_store_flush(fixture->store), MESHSYNC_E_IO);
        fixture_expect_one(fixture, "a", "1"); /* LMDB gives up then, reading does not. */
        bool promised = msy_store_begin(fixture->store, MSY_TXN_WRITE, &txn) == MESHSYNC_OK &&
                        msy_store_put(txn, MSY_TABLE_STATE, fixture_text("a"), fixture_text("2"),
                                      MSY_PUT_ANY) == MESHSYNC_OK &&
                        msy_store_commit(txn) == MESHSYNC_OK;
        fixture_close(fixture);
        root_lost = 0;
        fixture_open(fixture);
        fixture_expect_one(fixture, "a", promised ? "2" : "1");
        fixture_close(fixture);
    }
}

static void it_is_one_store_with_background_flushes(void **state)
{
    background_bytes = 768 << 10;
    it_is_one_store(state);
    background_bytes = 0;
}

static void other_processes_see_background_flushes_whole(void **state)
{
    background_bytes = 512 << 10;
    a_killed_writer_leaves_its_commits(state);
    other_processes_see_what_was_acknowledged(state);
    background_bytes = 0;
}

int main(void)
{
    static const struct {
        const char *name;
        CMUnitTestFunction run;
    } stories[] = {
        {"it is one store", it_is_one_store},
        {"it is one store with background flushes", it_is_one_store_with_background_flushes},
        {"other processes see background flushes whole",
         other_processes_see_background_flushes_whole},
        {"a killed writer leaves its commits", a_killed_writer_leaves_its_commits},
        {"other processes see what was acknowledged", other_processes_see_what_was_acknowledged},
        {"what was aborted takes no memory", what_was_aborted_takes_no_memory},
        {"what is gone is not in the way for long", what_is_gone_is_not_in_the_way_for_long},
        {"who writes little needs no journal", who_writes_little_needs_no_journal},
        {"who writes much gets a journal at once", who_writes_much_gets_a_journal_at_once},
        {"large transactions use the same pages", large_transactions_use_the_same_pages},
        {"a store at rest gives disk back", a_store_at_rest_gives_disk_back},
        {"readers in all slots do not stop the writer",
         readers_in_all_slots_do_not_stop_the_writer},
        {"a full store never gets stuck", a_full_store_never_gets_stuck},
        {"a journal opens with any map", a_journal_opens_with_any_map},
        {"without memory nothing is lost", without_memory_nothing_is_lost},
        {"what the journal refuses goes to the tree", what_the_journal_refuses_goes_to_the_tree},
        {"after a root that got lost nothing is promised",
         after_a_root_that_got_lost_nothing_is_promised},
    };
    enum { STORIES_COUNT = sizeof stories / sizeof stories[0] };
    struct CMUnitTest tests[STORIES_COUNT];
    for (size_t i = 0; i < STORIES_COUNT; i++) {
        tests[i] = (struct CMUnitTest){stories[i].name, stories[i].run, setup, teardown, NULL};
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
