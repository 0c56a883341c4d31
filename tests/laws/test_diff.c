/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a diff equals the difference between two full scans. After a random history of two to
 * five replicas, pairs of log positions are compared in both directions. Covers old positions,
 * deletes of whole maps and sets, a small path buffer, and occasional new transactions.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/path_encoding.h"
#include "laws/schedule.h"
#include "tries.h"

enum { SCHEDULES_DEFAULT = 1000, SEED_BASE = 60000, PAIRS = 6, ROWS_MAX = 4096 };

/* What a scan shows at a path. */
struct row {
    uint32_t collection; /* Its place in order of names. */
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t path_len;
    int32_t kind, type;
    int64_t integer;
    double real;
    size_t bytes_len;
    uint32_t bytes_crc;
};

static struct row rows[2][ROWS_MAX]; /* Of the two places. */
static uint32_t rows_count[2];
static const char *names[LAB_COLLECTIONS]; /* In their order. */
static uint64_t found[MESHSYNC_DIFFERENCE_REMOVED + 1];

static struct row row_of(uint32_t collection, meshsync_bytes path, const meshsync_value *value,
                         int32_t kind)
{
    struct row row = {.collection = collection,
                      .path_len = path.len,
                      .kind = kind,
                      .type = value->type,
                      .integer = value->integer,
                      .real = value->real,
                      .bytes_len = value->bytes.len};
    memcpy(row.path, path.data, path.len);
    row.bytes_crc = msy_crc32c(0, value->bytes.data, value->bytes.len);
    return row;
}

static int row_order(const struct row *a, const struct row *b)
{
    return a->collection != b->collection ? (a->collection < b->collection ? -1 : 1)
                                          : msy_bytes_compare(msy_bytes(a->path, a->path_len),
                                                              msy_bytes(b->path, b->path_len));
}

static bool row_same(const struct row *a, const struct row *b)
{
    return row_order(a, b) == 0 && a->kind == b->kind && a->type == b->type &&
           a->integer == b->integer && a->real == b->real && a->bytes_len == b->bytes_len &&
           a->bytes_crc == b->bytes_crc;
}

/* Everything that the replica shows of a cut, by deep scans. */
static void scan_at(const struct lab_replica *replica, struct msy_store_txn *txn,
                    const struct msy_cut *cut, uint32_t side)
{
    const meshsync_scan_options deep = {.size = sizeof deep, .deep = 1};
    static struct msy_view view;
    static struct msy_rewind without;
    assert_int_equal(msy_view_init(&view, &schedule_lab.alloc, txn, NULL, replica->space, NULL),
                     MESHSYNC_OK);
    assert_int_equal(msy_rewind_init(&without, &schedule_lab.alloc, txn, replica->space),
                     MESHSYNC_OK);
    msy_cut_apply(cut, &without);
    view.rewind = &without;
    rows_count[side] = 0;
    for (uint32_t i = 0; i < LAB_COLLECTIONS; i++) {
        struct msy_scanner walk;
        meshsync_entry entry;
        assert_int_equal(msy_scanner_open(&walk, &view, msy_key_name(names[i]), &deep, NULL),
                         MESHSYNC_OK);
        while (msy_scanner_next(&walk, &entry, NULL) == MESHSYNC_OK) {
            assert_true(rows_count[side] < ROWS_MAX);
            rows[side][rows_count[side]++] = row_of(i, entry.key, &entry.value, entry.kind);
        }
        msy_scanner_close(&walk);
    }
    msy_rewind_fini(&without);
    msy_view_fini(&view);
}

/* Is the path of the row among those that the diff is asked for? */
static bool asked(const struct msy_diff_params *of, const struct row *row)
{
    return (of->collection.len == 0 ||
            msy_bytes_equal(of->collection, msy_key_name(names[row->collection]))) &&
           row->path_len >= of->prefix.len &&
           (of->prefix.len == 0 || memcmp(row->path, of->prefix.data, of->prefix.len) == 0);
}

/* The next difference of the two scans; NULL where one of them has nothing. */
static bool next_expected(const struct msy_diff_params *of, uint32_t at[2],
                          const struct row *both[2])
{
    for (;;) {
        both[0] = at[0] < rows_count[0] ? &rows[0][at[0]] : NULL;
        both[1] = at[1] < rows_count[1] ? &rows[1][at[1]] : NULL;
        if (both[0] == NULL && both[1] == NULL) {
            return false;
        }
        const int order = both[0] == NULL ? 1 : both[1] == NULL ? -1 : row_order(both[0], both[1]);
        const struct row *first = order <= 0 ? both[0] : both[1];
        const bool same = order == 0 && row_same(both[0], both[1]);
        both[0] = order <= 0 ? both[0] : NULL;
        both[1] = order >= 0 ? both[1] : NULL;
        at[0] += both[0] != NULL ? 1 : 0;
        at[1] += both[1] != NULL ? 1 : 0;
        if (!same && asked(of, first)) {
            return true;
        }
    }
}

static void compare(const meshsync_difference *got, const struct row *both[2])
{
    const struct row *any = both[0] != NULL ? both[0] : both[1];
    const int32_t type = both[0] == NULL   ? MESHSYNC_DIFFERENCE_ADDED
                         : both[1] == NULL ? MESHSYNC_DIFFERENCE_REMOVED
                                           : MESHSYNC_DIFFERENCE_CHANGED;
    const struct row before = row_of(any->collection, got->key, &got->before, got->before_kind);
    const struct row after = row_of(any->collection, got->key, &got->after, got->after_kind);
    if (strcmp(got->collection, names[any->collection]) != 0 || row_order(&before, any) != 0) {
        lab_fail(&schedule_lab, "the diff is at a path of %s, the scans differ at one of %s",
                 got->collection, names[any->collection]);
    }
    if (got->type != type || (both[0] != NULL && !row_same(&before, both[0])) ||
        (both[1] != NULL && !row_same(&after, both[1]))) {
        lab_fail(&schedule_lab, "a difference in %s is told as %d, and is %d, or has other values",
                 got->collection, got->type, type);
    }
    found[type] += 1;
}

static void check_pair(const struct lab_replica *replica, struct msy_store_txn *txn,
                       const struct msy_diff_params *of, uint32_t paths_max)
{
    static struct msy_diff diff;
    meshsync_difference got;
    meshsync_error error = {0};
    const struct row *both[2];
    uint32_t at[2] = {0, 0};
    meshsync_status status;
    scan_at(replica, txn, of->before, 0);
    scan_at(replica, txn, of->after, 1);
    msy_diff_init(&diff, &schedule_lab.alloc, of);
    diff.paths_max = paths_max;
    assert_int_equal(msy_diff_begin(&diff, txn), MESHSYNC_OK);
    while ((status = msy_diff_next(&diff, &got, &error)) == MESHSYNC_OK) {
        if (!next_expected(of, at, both)) {
            lab_fail(&schedule_lab, "a difference in %s that the scans do not have",
                     got.collection);
        }
        compare(&got, both);
        if (msy_prng_below(&schedule_lab.prng, 10) == 0) {
            msy_diff_end(&diff);
            assert_int_equal(msy_diff_begin(&diff, txn), MESHSYNC_OK);
        }
    }
    if (status != MESHSYNC_E_END || next_expected(of, at, both)) {
        lab_fail(&schedule_lab, "the diff ends too early: %s, %s", meshsync_status_name(status),
                 error.message);
    }
    msy_diff_end(&diff);
}

/* All up to an LSN, of which some are missing half of the time, as at a tag of another node. */
static void draw_cut(struct msy_cut *cut, uint64_t last)
{
    struct msy_prng *prng = &schedule_lab.prng;
    msy_cut_until(cut, last);
    if (last == 0 || msy_prng_below(prng, 2) == 0) {
        return;
    }
    cut->from = last - msy_prng_below(prng, last < 20 ? last : 20);
    for (uint64_t lsn = cut->from; lsn <= last; lsn += 8) {
        assert_int_equal(msy_buf_append_u8(&cut->gaps, (uint8_t)msy_prng_below(prng, 256)),
                         MESHSYNC_OK);
    }
}

static void check_replica(const struct lab_replica *replica)
{
    struct msy_store_txn *txn = NULL;
    struct msy_prng *prng = &schedule_lab.prng;
    struct msy_cut before;
    struct msy_cut after;
    uint64_t last = 0;
    msy_cut_init(&before, &schedule_lab.alloc);
    msy_cut_init(&after, &schedule_lab.alloc);
    assert_int_equal(msy_store_begin(replica->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_history_last_lsn(txn, &last), MESHSYNC_OK);
    for (uint32_t i = 0; i < PAIRS; i++) {
        struct msy_diff_params of = {.space = replica->space, .before = &before, .after = &after};
        draw_cut(&before, msy_prng_below(prng, last + 1));
        draw_cut(&after, i % 2 == 0 ? last : msy_prng_below(prng, last + 1));
        uint32_t paths_max = (uint32_t)2 << msy_prng_below(prng, 8);
        lab_note(&schedule_lab, "comparing %llu with %llu, %u paths at once",
                 (unsigned long long)before.last, (unsigned long long)after.last, paths_max);
        check_pair(replica, txn, &of, paths_max);
        if (rows_count[1] > 0) { /* The same of one collection, and of keys that begin alike. */
            const struct row row = rows[1][msy_prng_below(prng, rows_count[1])];
            of.collection = msy_key_name(names[row.collection]);
            of.prefix =
                msy_bytes(row.path, msy_path_first_bytes(msy_bytes(row.path, row.path_len)) -
                                        2 * msy_prng_below(prng, 2));
            check_pair(replica, txn, &of, paths_max);
        }
    }
    msy_store_abort(txn);
    msy_cut_fini(&before);
    msy_cut_fini(&after);
}

static void test_a_diff_is_the_difference_of_two_scans(void **state)
{
    uint64_t count = number_of("MESHSYNC_SCHEDULES", SCHEDULES_DEFAULT);
    uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        schedule_play(base + i);
        check_replica(
            &schedule_lab.replicas[msy_prng_below(&schedule_lab.prng, schedule_lab.count)]);
        lab_end(&schedule_lab);
    }
    print_message("%llu histories: %llu places added, %llu changed, %llu removed\n",
                  (unsigned long long)count, (unsigned long long)found[MESHSYNC_DIFFERENCE_ADDED],
                  (unsigned long long)found[MESHSYNC_DIFFERENCE_CHANGED],
                  (unsigned long long)found[MESHSYNC_DIFFERENCE_REMOVED]);
    assert_true(found[MESHSYNC_DIFFERENCE_ADDED] > 0 && found[MESHSYNC_DIFFERENCE_CHANGED] > 0 &&
                found[MESHSYNC_DIFFERENCE_REMOVED] > 0);
}

static int by_name(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static int setup(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < LAB_COLLECTIONS; i++) {
        names[i] = lab_table[i].name;
    }
    qsort(names, LAB_COLLECTIONS, sizeof names[0], by_name);
    lab_open(&schedule_lab, "build/tests/laws/test_diff");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    lab_close(&schedule_lab);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_diff_is_the_difference_of_two_scans)};
    return cmocka_run_group_tests(tests, setup, teardown);
}
