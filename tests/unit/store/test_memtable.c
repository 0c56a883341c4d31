/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compares each memtable snapshot, at every cursor position, with an array that was copied at the
 * same time. Concurrent readers must see only complete transactions.
 */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/buf.h"
#include "base/entropy.h"
#include "store/memtable.h"

enum {
    TABLES_COUNT = 3,
    KEYS_COUNT = 1024,
    KEY_BYTES = 32,
    SNAPSHOTS_COUNT = 4,
    ROUNDS_COUNT = 3600
};

/* Neighbours, of which the middle one has rows of both others around its own. */
static const enum msy_table tables[TABLES_COUNT] = {MSY_TABLE_LOG, MSY_TABLE_BY_ACTOR,
                                                    MSY_TABLE_RECENT};

struct cell {
    bool there; /* Also when it says that the row is gone. */
    bool del;
    bool append;
    uint8_t seed;
    size_t len;
};

struct state {
    struct cell cells[TABLES_COUNT][KEYS_COUNT];
    uint64_t snapshot;
};

struct world {
    struct msy_alloc alloc;
    struct msy_memtable *memtable;
    struct msy_prng prng;
    bool starved; /* If set, the first allocation of each put fails. */
    struct state committed;
    struct state sealed;
    struct state working;
    struct state kept[SNAPSHOTS_COUNT];
};

/* Keys ascend with their numbers. They have common prefixes of several lengths, made of the lowest
 * or the highest byte, and each odd key extends the one before it by a zero. */
static meshsync_bytes key_of(uint32_t number, uint8_t room[KEY_BYTES])
{
    const uint32_t group = number / 128;
    const size_t prefix = 1 + 3 * group;
    memset(room, group % 2 == 0 ? 0 : 0xff, prefix);
    room[0] = (uint8_t)(0xf8 + group);
    room[prefix] = (uint8_t)(number % 128 / 32);
    room[prefix + 1] = (uint8_t)(number % 32 / 2);
    room[prefix + 2] = 0;
    return (meshsync_bytes){room, prefix + 2 + number % 2};
}

/* A few keys get many versions. */
static uint32_t random_key(struct world *world)
{
    const bool is_hot = msy_prng_below(&world->prng, 4) == 0;
    return (uint32_t)msy_prng_below(&world->prng, is_hot ? 3 : KEYS_COUNT);
}

static void check_row(const struct msy_memtable_row *row, const struct state *state, uint32_t table,
                      uint32_t key)
{
    uint8_t room[KEY_BYTES];
    const struct cell *cell = &state->cells[table][key];
    assert_int_equal(row->table, tables[table]);
    assert_true(msy_bytes_equal(row->key, key_of(key, room)));
    assert_int_equal(row->del, cell->del);
    assert_int_equal(row->append, cell->append);
    assert_int_equal(row->value.len, cell->len);
    for (size_t i = 0; i < cell->len; i++) {
        assert_true(row->value.data[i] == (uint8_t)(cell->seed + i));
    }
}

/* Where a move leads to in the array; -1: nowhere. */
static int32_t model_find(const struct state *state, uint32_t table, enum msy_store_move move,
                          uint32_t key)
{
    bool back = move == MSY_MOVE_LAST || move == MSY_MOVE_BEFORE || move == MSY_MOVE_PREV;
    int32_t at = (int32_t)key;
    if (move == MSY_MOVE_FIRST) {
        at = 0;
    } else if (move == MSY_MOVE_LAST) {
        at = KEYS_COUNT - 1;
    } else if (move == MSY_MOVE_NEXT) {
        at++;
    } else if (back) {
        at--;
    }
    while (at >= 0 && at < KEYS_COUNT && !state->cells[table][at].there) {
        at += back ? -1 : 1;
    }
    return at < KEYS_COUNT ? at : -1;
}

static void check_state(struct world *world, const struct state *state)
{
    for (uint32_t i = 0; i < 12; i++) {
        uint8_t room[KEY_BYTES];
        struct msy_memtable_row row;
        uint32_t table = (uint32_t)msy_prng_below(&world->prng, TABLES_COUNT);
        uint32_t key = random_key(world);
        enum msy_store_move move = (enum msy_store_move)(i % 6);
        int32_t found = model_find(state, table, move, key);
        assert_int_equal(msy_memtable_find(world->memtable, state->snapshot, tables[table], move,
                                           key_of(key, room), &row),
                         found >= 0);
        if (found >= 0) {
            check_row(&row, state, table, (uint32_t)found);
            found = model_find(state, table, MSY_MOVE_NEXT, (uint32_t)found);
            assert_int_equal(msy_memtable_next(world->memtable, state->snapshot, &row), found >= 0);
        }
        if (found >= 0) {
            check_row(&row, state, table, (uint32_t)found);
        }
        assert_int_equal(msy_memtable_get(world->memtable, state->snapshot, tables[table],
                                          key_of(key, room), &row),
                         state->cells[table][key].there);
        if (state->cells[table][key].there) {
            check_row(&row, state, table, key);
        }
    }
}

/* Checks the writer's step from a key, with a cursor that is already there or with a new one. */
static void check_next(struct world *world, uint32_t table, uint32_t key,
                       struct msy_memtable_row *cursor)
{
    uint8_t room[KEY_BYTES];
    struct msy_memtable_row fresh = {.table = tables[table], .key = key_of(key, room)};
    struct msy_memtable_row *row = cursor != NULL ? cursor : &fresh;
    const int32_t next = model_find(&world->working, table, MSY_MOVE_NEXT, key);
    assert_int_equal(msy_memtable_next(world->memtable, MSY_MEMTABLE_NEWEST, row), next >= 0);
    if (next >= 0) {
        check_row(row, &world->working, table, (uint32_t)next);
    }
}

static void write_one(struct world *world, uint32_t table, uint32_t key)
{
    uint8_t room[KEY_BYTES];
    bool del = msy_prng_below(&world->prng, 4) == 0;
    struct cell cell = {.there = true,
                        .del = del,
                        .append = !del && msy_prng_below(&world->prng, 4) == 0,
                        .seed = (uint8_t)msy_prng_next(&world->prng),
                        .len = del ? 0 : (size_t)msy_prng_below(&world->prng, 50)};
    if (msy_prng_below(&world->prng, 500) == 0 && !del) {
        cell.len = 100000; /* More than memory is had of at a time. */
    }
    const struct msy_memtable_row row = {.table = tables[table],
                                         .del = cell.del,
                                         .append = cell.append,
                                         .key = key_of(key, room),
                                         .value = {NULL, cell.len}};
    msy_memtable_trim(world->memtable);
    world->alloc.fail_at = world->starved;
    uint8_t *value = msy_memtable_put(world->memtable, &row);
    world->alloc.fail_at = 0;
    if (value == NULL) {
        check_next(world, table, key > 0 ? key - 1 : 0, NULL);
        check_state(world, &world->working);
        value = msy_memtable_put(world->memtable, &row);
    }
    assert_non_null(value);
    for (size_t i = 0; i < cell.len; i++) {
        value[i] = (uint8_t)(cell.seed + i);
    }
    world->working.cells[table][key] = cell;
}

static void write_some(struct world *world)
{
    struct {
        uint32_t table;
        uint32_t key;
    } wrote[8];
    uint32_t count = (uint32_t)msy_prng_below(&world->prng, 8);
    const bool ascends = msy_prng_below(&world->prng, 2) == 0;
    struct msy_memtable_row row;
    uint8_t room[KEY_BYTES];
    for (uint32_t i = 0; i < count; i++) {
        wrote[i].table = (uint32_t)msy_prng_below(&world->prng, TABLES_COUNT);
        wrote[i].key = random_key(world);
        if (ascends && i > 0) {
            wrote[i].table = wrote[i - 1].table;
            wrote[i].key = (wrote[i - 1].key + 1) % KEYS_COUNT;
        }
        write_one(world, wrote[i].table, wrote[i].key);
        if (i > 0) {
            check_next(world, wrote[i - 1].table, wrote[i - 1].key, &row);
        }
        assert_true(msy_memtable_get(world->memtable, MSY_MEMTABLE_NEWEST, tables[wrote[i].table],
                                     key_of(wrote[i].key, room), &row));
    }
    const struct msy_memtable_entry *entry = NULL;
    uint32_t told = 0;
    while ((entry = msy_memtable_written(world->memtable, entry, &row)) != NULL) {
        assert_true(told < count);
        assert_int_equal(row.table, tables[wrote[told].table]);
        assert_true(msy_bytes_equal(row.key, key_of(wrote[told].key, room)));
        told++;
    }
    assert_int_equal(told, count);
}

static void begin_anew(struct world *world)
{
    memset(&world->committed, 0, sizeof world->committed);
    memset(&world->working, 0, sizeof world->working);
    memset(&world->sealed, 0, sizeof world->sealed);
    memset(&world->kept, 0, sizeof world->kept);
    world->working.snapshot = MSY_MEMTABLE_NEWEST;
    assert_true(msy_memtable_reset(world->memtable, world->memtable));
    assert_int_equal(msy_memtable_committed(world->memtable), 0);
}

static void one_round(struct world *world, uint32_t round)
{
    write_some(world);
    check_state(world, &world->working);
    check_state(world, &world->committed); /* What is not committed is seen by nobody else. */
    if (msy_prng_below(&world->prng, 2) == 0) {
        msy_memtable_publish(world->memtable, world->sealed.snapshot);
        world->committed = world->sealed;
    }
    const uint64_t outcome = msy_prng_below(&world->prng, 6);
    if (outcome == 0) {
        msy_memtable_abort(world->memtable);
        world->working = world->sealed;
    } else if (outcome == 1) {
        msy_memtable_abort_sealed(world->memtable);
        world->working = world->sealed = world->committed;
    } else {
        world->sealed = world->working;
        world->sealed.snapshot = msy_memtable_seal(world->memtable);
    }
    assert_int_equal(msy_memtable_sealed(world->memtable), world->sealed.snapshot);
    assert_int_equal(msy_memtable_committed(world->memtable), world->committed.snapshot);
    world->working.snapshot = MSY_MEMTABLE_NEWEST;
    struct state *kept = &world->kept[round % SNAPSHOTS_COUNT];
    check_state(world, kept);
    if (msy_prng_below(&world->prng, 10) == 0) {
        *kept = world->committed;
    }
}

static void snapshots_are_what_was_there(void **state)
{
    (void)state;
    struct world *world = (struct world *)calloc(1, sizeof *world);
    assert_non_null(world);
    msy_alloc_init(&world->alloc, NULL, NULL, 0);
    msy_prng_init(&world->prng, 5);
    world->memtable = msy_memtable_new(&world->alloc);
    assert_non_null(world->memtable);
    begin_anew(world);
    for (uint32_t round = 0; round < ROUNDS_COUNT; round++) {
        world->starved = round < 1000 || round > 2000;
        one_round(world, round);
        if (round == 300 || round == 2200) {
            begin_anew(world);
        }
    }
    msy_memtable_release(world->memtable);
    assert_int_equal(world->alloc.bytes_used, 0);
    free(world);
}

static void memory_is_kept_given_back_and_missed(void **state)
{
    (void)state;
    struct msy_alloc alloc;
    struct msy_memtable_row found;
    const struct msy_memtable_row row = {
        .table = MSY_TABLE_LOG, .key = {(const uint8_t *)"k", 1}, .value = {NULL, 30000}};
    msy_alloc_init(&alloc, NULL, NULL, 0);
    for (uint64_t fail_at = 1; fail_at <= 2; fail_at++) {
        alloc.fail_at = fail_at;
        assert_null(msy_memtable_new(&alloc));
        assert_int_equal(alloc.bytes_used, 0);
    }
    struct msy_memtable *memtable = msy_memtable_new(&alloc);
    size_t empty = alloc.bytes_used;
    for (int i = 0; i < 20; i++) {
        assert_non_null(msy_memtable_put(memtable, &row));
    }
    msy_memtable_commit(memtable);
    size_t full = alloc.bytes_used;
    assert_true(msy_memtable_bytes(memtable) >= 600000 && full >= 600000);
    alloc.fail_at = 1;
    while (msy_memtable_put(memtable, &row) != NULL) {
    }
    assert_int_equal(alloc.bytes_used, full); /* Nothing changed. */
    struct msy_memtable *share = msy_memtable_share(memtable);
    assert_false(msy_memtable_reset(memtable, memtable));
    assert_true(msy_memtable_get(share, msy_memtable_committed(share), row.table, row.key, &found));
    msy_memtable_release(share);
    assert_true(msy_memtable_reset(memtable, memtable));
    assert_int_equal(alloc.bytes_used, full); /* For those that come next. */
    assert_false(msy_memtable_get(memtable, MSY_MEMTABLE_NEWEST, row.table, row.key, &found));
    msy_memtable_trim(memtable);
    assert_int_equal(alloc.bytes_used, empty);
    msy_memtable_release(memtable);
    msy_memtable_release(NULL);
    assert_int_equal(alloc.bytes_used, 0);
}

/* ---- Readers in threads ---- */

enum { READERS_COUNT = 2, COMMITS_COUNT = 1500, STEP = 7 };

/* Tests may not fail in other threads: they say what went wrong here, and are judged at the end. */
struct reader {
    pthread_t thread;
    struct msy_memtable *memtable;
    atomic_bool *written;
    uint64_t last;
    bool wrong;
};

static bool put_number(struct msy_memtable *memtable, uint32_t key, uint64_t number, bool del)
{
    uint8_t room[KEY_BYTES];
    const struct msy_memtable_row row = {
        .table = MSY_TABLE_LOG, .del = del, .key = key_of(key, room), .value = {NULL, del ? 0 : 8}};
    uint8_t *value = msy_memtable_put(memtable, &row);
    if (value != NULL && !del) {
        msy_put_be64(value, number);
    }
    return value != NULL;
}

/* Commit n sets each of the first keys to n, and removes the one after them that is n's. */
static uint64_t walk(const struct reader *reader, uint64_t snapshot, enum msy_store_move start,
                     enum msy_store_move step, bool *wrong)
{
    struct msy_memtable_row row = {.table = MSY_TABLE_LOG};
    uint64_t number = 0;
    uint32_t count = 0;
    uint32_t gone = 0;
    bool found = msy_memtable_find(reader->memtable, snapshot, MSY_TABLE_LOG, start, row.key, &row);
    while (found) {
        uint64_t seen = row.del ? number : msy_get_be64(row.value.data);
        *wrong = *wrong || (number != 0 && seen != number);
        number = seen;
        gone += row.del ? 1 : 0;
        count++;
        found =
            step == MSY_MOVE_NEXT && (count & 1) != 0
                ? msy_memtable_next(reader->memtable, snapshot, &row)
                : msy_memtable_find(reader->memtable, snapshot, MSY_TABLE_LOG, step, row.key, &row);
    }
    *wrong = *wrong || (snapshot != 0 && (gone != 1 || count != STEP + 1));
    return number;
}

static void *reader_run(void *user)
{
    struct reader *reader = (struct reader *)user;
    bool done = false;
    while (!done && !reader->wrong) {
        done = atomic_load(reader->written); /* Then this look sees the last. */
        uint64_t snapshot = msy_memtable_committed(reader->memtable);
        uint64_t up = walk(reader, snapshot, MSY_MOVE_FIRST, MSY_MOVE_NEXT, &reader->wrong);
        uint64_t down = walk(reader, snapshot, MSY_MOVE_LAST, MSY_MOVE_PREV, &reader->wrong);
        reader->wrong = reader->wrong || up != down || up < reader->last;
        reader->last = up;
    }
    return NULL;
}

static void readers_see_whole_transactions(void **state)
{
    (void)state;
    struct msy_alloc alloc;
    struct reader readers[READERS_COUNT];
    atomic_bool written = false;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct msy_memtable *memtable = msy_memtable_new(&alloc);
    for (int i = 0; i < READERS_COUNT; i++) {
        readers[i] = (struct reader){.memtable = memtable, .written = &written};
        assert_int_equal(pthread_create(&readers[i].thread, NULL, reader_run, &readers[i]), 0);
    }
    bool good = true;
    for (uint64_t number = 1; number <= COMMITS_COUNT; number++) {
        for (uint32_t key = 0; key < STEP; key++) {
            good = good && put_number(memtable, (key * 3) % STEP, number + 1000000, false);
        }
        good = good && put_number(memtable, STEP + 5, 0, false);
        msy_memtable_abort(memtable);
        for (uint32_t key = 0; key < STEP; key++) {
            good = good && put_number(memtable, (key * 5) % STEP, number, false);
        }
        good = good && put_number(memtable, STEP + 1, number, true);
        msy_memtable_commit(memtable);
    }
    atomic_store(&written, true);
    for (int i = 0; i < READERS_COUNT; i++) {
        assert_int_equal(pthread_join(readers[i].thread, NULL), 0);
        assert_false(readers[i].wrong);
        assert_int_equal(readers[i].last, COMMITS_COUNT);
    }
    assert_true(good);
    msy_memtable_release(memtable);
    assert_int_equal(alloc.bytes_used, 0);
}

enum { SPLIT_KEYS_COUNT = 200000 };

/* Alternates between two ascending series, so that the newest keys are in nodes that split. */
static meshsync_bytes split_key(uint64_t version, uint8_t room[KEY_BYTES])
{
    msy_put_be64(room, version % 2);
    msy_put_be64(room + 8, version);
    return (meshsync_bytes){room, 16};
}

static void *split_reader_run(void *user)
{
    struct reader *reader = (struct reader *)user;
    while (reader->last < SPLIT_KEYS_COUNT && !reader->wrong) {
        uint8_t room[KEY_BYTES];
        struct msy_memtable_row row;
        reader->last = msy_memtable_committed(reader->memtable);
        reader->wrong =
            reader->last > 0 && !msy_memtable_get(reader->memtable, reader->last, MSY_TABLE_LOG,
                                                  split_key(reader->last, room), &row);
    }
    return NULL;
}

static void splits_hide_no_row_from_readers(void **state)
{
    (void)state;
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct reader reader = {.memtable = msy_memtable_new(&alloc)};
    assert_int_equal(pthread_create(&reader.thread, NULL, split_reader_run, &reader), 0);
    for (uint64_t version = 1; version <= SPLIT_KEYS_COUNT; version++) {
        uint8_t room[KEY_BYTES];
        const struct msy_memtable_row row = {.table = MSY_TABLE_LOG,
                                             .key = split_key(version, room)};
        assert_non_null(msy_memtable_put(reader.memtable, &row));
        msy_memtable_commit(reader.memtable);
    }
    assert_int_equal(pthread_join(reader.thread, NULL), 0);
    assert_false(reader.wrong);
    msy_memtable_release(reader.memtable);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(snapshots_are_what_was_there),
        cmocka_unit_test(memory_is_kept_given_back_and_missed),
        cmocka_unit_test(readers_see_whole_transactions),
        cmocka_unit_test(splits_hide_no_row_from_readers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
