/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests readers in other processes. The pages they read must stay intact, and must become reusable
 * however the reader ends. Readers of older releases are emulated with plain LMDB calls.
 */
#include "store_child.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>

#include <lmdb.h>

enum { ROWS_COUNT = 400, ROW_BYTES = 400, ROUNDS_COUNT = 40, LENGTH_MAX = 4 << 20 };

static int setup(void **state)
{
    struct fixture *fixture = malloc(sizeof *fixture);
    assert_non_null(fixture);
    fixture_init(fixture, FIXTURE_LMDB);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;
    fixture_fini(fixture);
    free(fixture);
    return 0;
}

/* Every row anew, in the tree. */
static void write_round(struct fixture *fixture, unsigned round)
{
    struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_WRITE);
    for (unsigned i = 0; i < ROWS_COUNT; i++) {
        char key[32];
        uint8_t *room = NULL;
        (void)snprintf(key, sizeof key, "row %08u", i);
        assert_int_equal(msy_store_reserve(txn, MSY_TABLE_STATE, fixture_text(key), ROW_BYTES,
                                           MSY_PUT_ANY, &room),
                         MESHSYNC_OK);
        memset(room, (int)round, ROW_BYTES);
    }
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    assert_int_equal(msy_store_flush(fixture->store), MESHSYNC_OK);
}

static off_t file_length(const struct fixture *fixture)
{
    char path[600];
    struct stat info;
    (void)snprintf(path, sizeof path, "%s/data.mdb", fixture->path);
    assert_int_equal(stat(path, &info), 0);
    return info.st_size;
}

/* The round of all rows; 0: they are not all there, or of several. */
static unsigned round_read(struct msy_store_txn *txn)
{
    struct msy_store_iter *iter = NULL;
    meshsync_bytes key;
    meshsync_bytes value;
    unsigned count = 0;
    unsigned round = 0;
    bool whole = true;
    if (msy_store_iter_open(txn, MSY_TABLE_STATE, &iter) != MESHSYNC_OK) {
        return 0;
    }
    while (msy_store_next(iter, &key, &value) == MESHSYNC_OK) {
        round = count == 0 ? value.data[0] : round;
        whole = whole && value.len == ROW_BYTES;
        for (size_t i = 0; i < value.len && whole; i++) {
            whole = value.data[i] == round;
        }
        count += 1;
    }
    msy_store_iter_close(iter);
    return whole && count == ROWS_COUNT ? round : 0;
}

static struct msy_store *open_in_child(const struct fixture *fixture, struct msy_alloc *alloc)
{
    struct msy_store_options options = fixture->options;
    struct msy_store *store = NULL;
    msy_alloc_init(alloc, NULL, NULL, 0);
    options.alloc = alloc;
    options.read_only = true;
    return msy_store_open_lmdb(&options, &store, NULL) == MESHSYNC_OK ? store : NULL;
}

static void run_old_snapshot(const struct fixture *fixture, int in, int out)
{
    struct msy_alloc alloc;
    struct msy_store_txn *txn = NULL;
    wait_in_child(in);
    struct msy_store *store = open_in_child(fixture, &alloc);
    bool good = store != NULL && msy_store_begin(store, MSY_TXN_READ, &txn) == MESHSYNC_OK;
    say_in_child(out, good);
    wait_in_child(in);
    say_in_child(out, round_read(txn) == 1);
    _exit(0); /* With the snapshot open. */
}

static void a_snapshot_elsewhere_stays_whole(void **state)
{
    struct fixture *fixture = *state;
    struct child child;
    child_start(&child, run_old_snapshot, fixture);
    fixture_open(fixture);
    write_round(fixture, 1);
    child_tell(&child);
    assert_int_equal(child_hear(&child), 'y');
    for (unsigned round = 2; round < 12; round++) {
        write_round(fixture, round);
    }
    child_tell(&child);
    assert_int_equal(child_hear(&child), 'y');
    child_end(&child);
    write_round(fixture, 12);
    off_t before = file_length(fixture);
    for (unsigned round = 13; round < 60; round++) {
        write_round(fixture, round);
    }
    assert_true(file_length(fixture) <= before); /* What a dead reader read is free again. */
}

/* There is always a snapshot open, but none for long. */
static void run_overlapping(const struct fixture *fixture, int in, int out)
{
    struct msy_alloc alloc;
    struct msy_store_txn *txn = NULL;
    wait_in_child(in);
    struct msy_store *store = open_in_child(fixture, &alloc);
    say_in_child(out, store != NULL && msy_store_begin(store, MSY_TXN_READ, &txn) == MESHSYNC_OK);
    for (unsigned round = 2; round < ROUNDS_COUNT; round++) {
        struct msy_store_txn *next = NULL;
        wait_in_child(in);
        bool good = msy_store_begin(store, MSY_TXN_READ, &next) == MESHSYNC_OK &&
                    round_read(txn) == round - 1 && round_read(next) == round;
        msy_store_abort(txn);
        txn = next;
        say_in_child(out, good);
    }
    msy_store_abort(txn);
    msy_store_close(store);
}

static void readers_that_go_on_do_not_make_it_grow(void **state)
{
    struct fixture *fixture = *state;
    struct child child;
    child_start(&child, run_overlapping, fixture);
    fixture_open(fixture);
    write_round(fixture, 1);
    child_tell(&child);
    assert_int_equal(child_hear(&child), 'y');
    for (unsigned round = 2; round < ROUNDS_COUNT; round++) {
        write_round(fixture, round);
        child_tell(&child);
        assert_int_equal(child_hear(&child), 'y');
    }
    child_end(&child);
    assert_true(file_length(fixture) < LENGTH_MAX);
}

/* ---- Readers of earlier versions ---- */

static MDB_txn *open_earlier(const struct fixture *fixture, MDB_dbi *table)
{
    MDB_env *env = NULL;
    MDB_txn *txn = NULL;
    bool good = mdb_env_create(&env) == MDB_SUCCESS &&
                mdb_env_set_maxdbs(env, MSY_TABLE_COUNT) == MDB_SUCCESS &&
                mdb_env_set_mapsize(env, fixture->options.map_bytes) == MDB_SUCCESS &&
                mdb_env_open(env, fixture->path, MDB_RDONLY | MDB_NOTLS, 0600) == MDB_SUCCESS &&
                mdb_txn_begin(env, NULL, MDB_RDONLY, &txn) == MDB_SUCCESS &&
                mdb_dbi_open(txn, "state", 0, table) == MDB_SUCCESS;
    return good ? txn : NULL;
}

static void run_earlier(const struct fixture *fixture, int in, int out)
{
    MDB_dbi table = 0;
    MDB_cursor *cursor = NULL;
    MDB_val key;
    MDB_val value;
    unsigned count = 0;
    unsigned round = 0;
    wait_in_child(in);
    MDB_txn *txn = open_earlier(fixture, &table);
    say_in_child(out, txn != NULL);
    wait_in_child(in);
    bool good = mdb_cursor_open(txn, table, &cursor) == MDB_SUCCESS;
    while (good && mdb_cursor_get(cursor, &key, &value, MDB_NEXT) == MDB_SUCCESS) {
        uint8_t last = ((const uint8_t *)value.mv_data)[value.mv_size - 1];
        round = count == 0 ? last : round;
        good = value.mv_size == ROW_BYTES && last == round;
        count += 1;
    }
    say_in_child(out, good && count == ROWS_COUNT);
    wait_in_child(in);
}

/* The process that has the store open copies its folder, and so closes its files. */
static void copy_table(const struct fixture *fixture)
{
    char path[600];
    uint8_t bytes[4096];
    (void)snprintf(path, sizeof path, "%s/lock.mdb", fixture->path);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    assert_true(fd >= 0);
    assert_true(read(fd, bytes, sizeof bytes) > 0);
    assert_int_equal(close(fd), 0);
}

static void a_host_may_copy_the_folder(void **state)
{
    struct fixture *fixture = *state;
    struct child first;
    struct child second;
    fixture->options.key = NULL; /* Earlier releases read only plain stores. */
    child_start(&first, run_earlier, fixture);
    child_start(&second, run_earlier, fixture);
    fixture_open(fixture);
    write_round(fixture, 1);
    struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_READ);
    write_round(fixture, 2);
    copy_table(fixture);
    child_tell(&first); /* It would begin the table anew, if nobody held it. */
    assert_int_equal(child_hear(&first), 'y');
    copy_table(fixture);
    child_tell(&second);
    assert_int_equal(child_hear(&second), 'y');
    for (unsigned round = 3; round < 12; round++) {
        write_round(fixture, round);
    }
    assert_int_equal(round_read(txn), 1);
    msy_store_abort(txn);
    child_tell(&first);
    child_tell(&second);
    assert_int_equal(child_hear(&first), 'y');
    assert_int_equal(child_hear(&second), 'y');
    child_tell(&first);
    child_tell(&second);
    child_end(&first);
    child_end(&second);
}

/* Gives the places of one process in the table to another. */
static void change_places(const struct fixture *fixture, pid_t from, pid_t to)
{
    char path[600];
    pid_t found = 0;
    unsigned changed = 0;
    (void)snprintf(path, sizeof path, "%s/lock.mdb", fixture->path);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    assert_true(fd >= 0);
    for (off_t at = 0; pread(fd, &found, sizeof found, at) == (ssize_t)sizeof found;
         at += (off_t)sizeof found) {
        if (found == from) {
            assert_int_equal(pwrite(fd, &to, sizeof to, at), sizeof to);
            changed += 1;
        }
    }
    assert_int_equal(close(fd), 0);
    assert_true(changed > 0);
}

/* A node was killed with a snapshot open, and the next one has its process id, while a reader keeps
 * the table as it is. */
static void places_of_the_same_process_id_are_freed(void **state)
{
    struct fixture *fixture = *state;
    struct child reader;
    struct child killed;
    fixture->options.key = NULL; /* Earlier releases read only plain stores. */
    child_start(&reader, run_earlier, fixture);
    child_start(&killed, run_earlier, fixture);
    fixture_open(fixture);
    write_round(fixture, 1);
    fixture_close(fixture);
    child_tell(&reader);
    assert_int_equal(child_hear(&reader), 'y');
    child_tell(&killed);
    assert_int_equal(child_hear(&killed), 'y');
    child_tell(&reader);
    assert_int_equal(child_hear(&reader), 'y');
    assert_int_equal(kill(killed.pid, SIGKILL), 0);
    assert_int_equal(waitpid(killed.pid, NULL, 0), killed.pid);
    assert_int_equal(close(killed.to_child), 0);
    assert_int_equal(close(killed.from_child), 0);
    change_places(fixture, killed.pid, getpid());
    fixture_open(fixture);
    child_tell(&reader);
    child_end(&reader);
    uint32_t freed = 0;
    assert_int_equal(msy_store_sweep_readers(fixture->store, &freed), MESHSYNC_OK);
    assert_int_equal(freed, 1); /* Of the reader. */
    for (unsigned round = 2; round < ROUNDS_COUNT; round++) {
        write_round(fixture, round);
    }
    assert_true(file_length(fixture) < LENGTH_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_snapshot_elsewhere_stays_whole, setup, teardown),
        cmocka_unit_test_setup_teardown(readers_that_go_on_do_not_make_it_grow, setup, teardown),
        cmocka_unit_test_setup_teardown(a_host_may_copy_the_folder, setup, teardown),
        cmocka_unit_test_setup_teardown(places_of_the_same_process_id_are_freed, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
