/* SPDX-License-Identifier: Apache-2.0 */
/* An encrypted store matches a model, detects tampering, never repeats a nonce, and reads and
 * writes in bounded memory. */
#include "store_child.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "base/entropy.h"
#include "secure/aead.h"
#include "store/encrypted.h"
#include "store/journaled.h"

#define OK(call) assert_int_equal((call), MESHSYNC_OK)
#define MARKER "a-marker"
#define OTHER_KEY ((const uint8_t *)"another key of thirty-two bytes.")

enum { ROWS = 3000, VALUE_BYTES_MAX = 40000, ROW_BYTES = MSY_BNODE_BYTES + MSY_AEAD_EXTRA_BYTES };

static struct fixture fixture;
static uint8_t pool[VALUE_BYTES_MAX + 256]; /* Each value is a part of it. */
static size_t key_bytes;                    /* Long keys make the tree deep. */
static struct model {
    meshsync_bytes values[ROWS];
} model;

static int setup(void **state)
{
    struct msy_prng prng;
    (void)state;
    msy_prng_init(&prng, 1);
    msy_prng_fill(&prng, pool, sizeof pool);
    for (size_t at = 0; at + sizeof MARKER < sizeof pool; at += 50) {
        memcpy(pool + at, MARKER, sizeof MARKER);
    }
    memset(&model, 0, sizeof model);
    key_bytes = 16;
    fixture_init(&fixture, FIXTURE_ENCRYPTED);
    fixture_open(&fixture);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    fixture_fini(&fixture);
    return 0;
}

static void reopen(void)
{
    fixture_close(&fixture);
    fixture_open(&fixture);
}

static struct msy_store_stats stats(void)
{
    struct msy_store_stats found;
    OK(msy_store_get_stats(fixture.store, &found));
    return found;
}

static meshsync_bytes key_of(uint32_t row)
{
    static uint8_t key[MSY_STORE_KEY_BYTES_MAX];
    memset(key, 0, key_bytes);
    memcpy(key, MARKER, sizeof MARKER);
    msy_put_be32(key + key_bytes - 4, row);
    return msy_bytes(key, key_bytes);
}

static struct msy_store_txn *begin_direct(void)
{
    struct msy_store_txn *txn = fixture_begin(&fixture, MSY_TXN_WRITE);
    msy_store_expect_many(txn);
    return txn;
}

static void put(struct msy_store_txn *txn, uint32_t row, size_t len)
{
    model.values[row] = msy_bytes(pool + (row + len) % 256, len);
    OK(msy_store_put(txn, MSY_TABLE_STATE, key_of(row), model.values[row], MSY_PUT_ANY));
}

static void del(struct msy_store_txn *txn, uint32_t row)
{
    assert_int_equal(msy_store_del(txn, MSY_TABLE_STATE, key_of(row)),
                     model.values[row].data != NULL ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND);
    model.values[row] = msy_bytes(NULL, 0);
}

static void fill(uint32_t count, size_t len)
{
    struct msy_store_txn *txn = begin_direct();
    for (uint32_t row = 0; row < count; row++) {
        put(txn, row, len);
    }
    OK(msy_store_commit(txn));
}

/* Scans while releasing. Returns the first error, and fails the test on any wrong row. */
static meshsync_status scan(struct msy_store_txn *txn, const struct model *expected, bool back)
{
    struct msy_store_iter *iter = NULL;
    meshsync_bytes key;
    meshsync_bytes value;
    meshsync_status status = msy_store_iter_open(txn, MSY_TABLE_STATE, &iter);
    const uint32_t mark = msy_store_mark(txn);
    for (uint32_t i = 0; i < ROWS && status == MESHSYNC_OK; i++) {
        const uint32_t row = back ? ROWS - 1 - i : i;
        if (expected->values[row].data != NULL) {
            status = (back ? msy_store_prev : msy_store_next)(iter, &key, &value);
            msy_store_release(txn, mark);
            assert_true(status != MESHSYNC_OK || (msy_bytes_equal(key, key_of(row)) &&
                                                  msy_bytes_equal(value, expected->values[row])));
        }
    }
    if (status == MESHSYNC_OK) {
        assert_int_equal((back ? msy_store_prev : msy_store_next)(iter, &key, &value),
                         MESHSYNC_E_END);
    }
    msy_store_iter_close(iter);
    return status;
}

static meshsync_status scan_now(void)
{
    struct msy_store_txn *txn = fixture_begin(&fixture, MSY_TXN_READ);
    const meshsync_status status = scan(txn, &model, false);
    msy_store_abort(txn);
    return status;
}

static void check_row(struct msy_store_txn *txn, uint32_t row, struct msy_prng *prng)
{
    const meshsync_bytes value = model.values[row];
    const size_t at = msy_prng_below(prng, value.len + 1);
    const size_t len = msy_prng_below(prng, value.len + 9);
    const meshsync_status expected = value.data != NULL ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
    struct msy_store_range range = {.at = at, .len = len};
    struct msy_store_neighbours fast;
    struct msy_store_neighbours slow = {0};
    meshsync_bytes found;
    assert_int_equal(msy_store_get_range(txn, MSY_TABLE_STATE, key_of(row), &range, &found),
                     expected);
    if (value.data != NULL) {
        assert_int_equal(range.total, value.len);
        assert_true(msy_bytes_equal(
            found, msy_bytes(value.data + at, len < value.len - at ? len : value.len - at)));
    }
    txn = msy_store_on_disk(txn);
    assert_int_equal(msy_store_look(txn, MSY_TABLE_STATE, key_of(row), &found, &fast),
                     msy_store_look_slowly(txn, MSY_TABLE_STATE, key_of(row), &found, &slow));
    assert_true(msy_bytes_equal(fast.before.key, slow.before.key));
    assert_true(msy_bytes_equal(fast.after.key, slow.after.key));
    msy_store_release(txn, 0);
}

static void random_round(struct msy_prng *prng, uint64_t delete_percent)
{
    static const size_t lengths[] = {1, 30, 30, 200, 200, 200, 900, 2100, 2100, 13000};
    static struct model before;
    struct msy_store_txn *first = fixture_begin(&fixture, MSY_TXN_READ);
    struct msy_store_txn *old = NULL;
    OK(msy_store_share(first, &old));
    msy_store_abort(first);
    before = model;
    struct msy_store_txn *txn = fixture_begin(&fixture, MSY_TXN_WRITE);
    for (int run = 0; run < 16; run++) {
        const uint32_t steps[] = {1, ROWS - 1, 977};
        const uint32_t step = steps[msy_prng_below(prng, 3)];
        const bool deletes = msy_prng_below(prng, 100) < delete_percent;
        uint32_t row = (uint32_t)msy_prng_below(prng, ROWS);
        if (msy_prng_below(prng, 12) == 0) {
            msy_store_expect_many(txn);
        }
        for (uint64_t left = msy_prng_below(prng, deletes ? 300 : 80); left > 0; left--) {
            row = (row + step) % ROWS;
            if (deletes) {
                del(txn, row);
            } else {
                put(txn, row, msy_prng_below(prng, lengths[msy_prng_below(prng, 10)]));
            }
            if (left % 8 == 0) {
                check_row(txn, left % 16 == 0 ? row : (uint32_t)msy_prng_below(prng, ROWS), prng);
            }
        }
    }
    OK(scan(txn, &model, true));
    if (msy_prng_below(prng, 6) == 0) {
        msy_store_abort(txn);
        model = before;
    } else {
        OK(msy_store_commit(txn));
    }
    OK(scan(old, &before, false));
    msy_store_abort(old);
}

static struct msy_store *lmdb(void)
{
    return ((struct journaled_store *)fixture.store)->tree;
}

static uint64_t pages_count(void)
{
    struct msy_store_stats found;
    OK(msy_store_get_stats(lmdb(), &found));
    return found.entries[MSY_ENCRYPTED_PAGES];
}

static void random_changes_match_a_model_and_leak_no_page(void **state)
{
    uint64_t count = number_of("MESHSYNC_SEEDS", 3);
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        const uint64_t seed = number_of("MESHSYNC_SEED", 1) + i;
        const size_t lengths[] = {16, 150, MSY_STORE_KEY_BYTES_MAX};
        struct msy_prng prng;
        uint64_t rows = 0;
        msy_prng_init(&prng, seed);
        key_bytes = lengths[seed % 3];
        for (int round = 0; round < 12; round++) {
            random_round(&prng, round % 6 < 4 ? 10 : 85);
        }
        reopen();
        OK(scan_now());
        const uint64_t counted = stats().entries[MSY_TABLE_STATE];
        struct msy_store_txn *txn = begin_direct();
        for (uint32_t k = 0; k < ROWS; k++) {
            rows += model.values[k * 7 % ROWS].data != NULL ? 1 : 0;
            del(txn, k * 7 % ROWS);
        }
        OK(msy_store_commit(txn));
        assert_int_equal(counted, rows);
        assert_int_equal(pages_count(), 0);
    }
}

static void ordered_puts_fill_pages_and_deletes_merge_them(void **state)
{
    (void)state;
    struct msy_store_txn *txn = begin_direct();
    put(txn, ROWS - 1, 100); /* The others are not at the end of the table. */
    OK(msy_store_commit(txn));
    fill(ROWS - 1, 100);
    assert_in_range(pages_count(), 90, 96);
    txn = begin_direct();
    for (uint32_t row = 0; row < ROWS; row++) {
        if (row % 10 != 0) {
            del(txn, row);
        }
    }
    OK(msy_store_commit(txn));
    assert_in_range(pages_count(), 9, 20);
    OK(scan_now());
}

static void random_puts_fill_three_quarters(void **state)
{
    struct msy_store_txn *txn = begin_direct();
    struct msy_prng prng;
    (void)state;
    msy_prng_init(&prng, 1);
    for (uint32_t i = 0; i < 8 * ROWS; i++) {
        put(txn, (uint32_t)msy_prng_below(&prng, ROWS), 100);
    }
    OK(msy_store_commit(txn));
    assert_in_range(pages_count(), 90, 123);
}

static void memory_is_bounded_and_earlier_values_stay_valid(void **state)
{
    struct msy_store_range range = {.at = 20000, .len = 10};
    meshsync_bytes first;
    meshsync_bytes value;
    (void)state;
    fixture.alloc.bytes_max = 4 * TEST_PINNED_BYTES;
    fill(10 * TEST_PINNED_BYTES / VALUE_BYTES_MAX, VALUE_BYTES_MAX);
    reopen();
    struct msy_store_txn *txn = fixture_begin(&fixture, MSY_TXN_READ);
    OK(msy_store_get_range(txn, MSY_TABLE_STATE, key_of(5), &range, &value));
    assert_in_range(stats().cached_bytes, 1, 4 * MSY_BNODE_BYTES);
    OK(msy_store_get(txn, MSY_TABLE_STATE, key_of(0), &first));
    OK(scan(txn, &model, false));
    assert_true(msy_bytes_equal(first, model.values[0]));
    assert_in_range(stats().pinned_bytes_peak, 1, TEST_PINNED_BYTES / 4);
    for (uint32_t row = 0; row <= TEST_PINNED_BYTES / VALUE_BYTES_MAX; row++) {
        OK(msy_store_get(txn, MSY_TABLE_STATE, key_of(row), &value));
    }
    assert_int_equal(msy_store_check_pins(txn, NULL), MESHSYNC_E_LIMIT);
    msy_store_release(txn, 0);
    OK(msy_store_check_pins(txn, NULL));
    msy_store_abort(txn);
}

static void a_failed_allocation_changes_nothing(void **state)
{
    meshsync_status status = MESHSYNC_E_NO_MEMORY;
    (void)state;
    key_bytes = MSY_STORE_KEY_BYTES_MAX;
    fill(60, 400);
    for (uint64_t at = 1; status == MESHSYNC_E_NO_MEMORY; at++) {
        struct msy_store_txn *txn = NULL;
        reopen();
        OK(scan_now());
        fixture_close(&fixture);
        fixture.alloc.fail_at = at;
        status = msy_store_open_lmdb(&fixture.options, &fixture.store, NULL);
        status =
            status == MESHSYNC_OK ? msy_store_begin(fixture.store, MSY_TXN_WRITE, &txn) : status;
        for (uint32_t row = 50; row < 70 && status == MESHSYNC_OK; row++) {
            msy_store_expect_many(txn);
            status = row < 60 ? msy_store_del(txn, MSY_TABLE_STATE, key_of(row))
                              : msy_store_put(txn, MSY_TABLE_STATE, key_of(row),
                                              msy_bytes(pool, row % 2 ? 5000 : 1400), MSY_PUT_ANY);
        }
        if (txn != NULL) {
            msy_store_fail(txn, status);
            status = msy_store_commit(txn);
        }
        fixture.alloc.fail_at = 0;
    }
    OK(status);
}

/* ---- The files ---- */

static void read_page(uint64_t number, uint8_t *row)
{
    struct msy_store_txn *txn = NULL;
    uint8_t key[8];
    meshsync_bytes value;
    msy_put_be64(key, number);
    OK(msy_store_begin(lmdb(), MSY_TXN_READ, &txn));
    OK(msy_store_get(txn, MSY_ENCRYPTED_PAGES, msy_bytes(key, 8), &value));
    assert_int_equal(value.len, ROW_BYTES);
    memcpy(row, value.data, ROW_BYTES);
    msy_store_abort(txn);
}

/* Replaces or deletes a page, and scans the store with an empty cache. */
static meshsync_status scan_with_page(uint64_t number, const uint8_t *row, size_t len)
{
    struct msy_store_txn *txn = NULL;
    uint8_t key[8];
    msy_put_be64(key, number);
    OK(msy_store_begin(lmdb(), MSY_TXN_WRITE, &txn));
    OK(row == NULL ? msy_store_del(txn, MSY_ENCRYPTED_PAGES, msy_bytes(key, 8))
                   : msy_store_put(txn, MSY_ENCRYPTED_PAGES, msy_bytes(key, 8), msy_bytes(row, len),
                                   MSY_PUT_ANY));
    OK(msy_store_commit(txn));
    reopen();
    return scan_now();
}

static void altered_swapped_and_missing_pages_are_detected(void **state)
{
    static uint8_t good[ROW_BYTES], bad[ROW_BYTES];
    static const size_t places[] = {0, ROW_BYTES / 2, ROW_BYTES - 1};
    (void)state;
    struct msy_store_txn *txn = begin_direct();
    for (uint32_t row = 0; row < 6; row++) {
        put(txn, row, row == 5 ? 9000 : 1000);
    }
    OK(msy_store_commit(txn));
    assert_int_equal(pages_count(), 6); /* A branch, two leaves and a large value. */
    for (uint64_t page = 1; page <= 6; page++) {
        read_page(page, good);
        read_page(page, bad);
        bad[places[page % 3]] ^= 1;
        assert_int_equal(scan_with_page(page, bad, ROW_BYTES), MESHSYNC_E_STORE_CORRUPT);
        read_page(page % 6 + 1, bad);
        assert_int_equal(scan_with_page(page, bad, ROW_BYTES), MESHSYNC_E_STORE_CORRUPT);
        assert_int_equal(scan_with_page(page, good, ROW_BYTES - 1), MESHSYNC_E_STORE_CORRUPT);
        assert_int_equal(scan_with_page(page, NULL, 0), MESHSYNC_E_STORE_CORRUPT);
        OK(scan_with_page(page, good, ROW_BYTES));
    }
}

static void changed_pages_are_visible_but_cannot_be_replayed(void **state)
{
    static uint8_t before[2][ROW_BYTES], after[2][ROW_BYTES];
    (void)state;
    fill(6, 1000);
    read_page(1, before[0]);
    read_page(2, before[1]);
    fill(1, 999);
    read_page(1, after[0]);
    read_page(2, after[1]);
    assert_memory_not_equal(before[0], after[0], ROW_BYTES);
    assert_memory_equal(before[1], after[1], ROW_BYTES);
    assert_int_equal(scan_with_page(1, before[0], ROW_BYTES), MESHSYNC_E_STORE_CORRUPT);
}

struct file {
    uint8_t bytes[2 << 20];
    size_t len;
};

static int open_file(const char *name, int flags)
{
    char path[600];
    (void)snprintf(path, sizeof path, "%s/%s", fixture.path, name);
    const int fd = open(path, flags | O_CLOEXEC, 0600);
    assert_true(fd >= 0);
    return fd;
}

static void load(const char *name, struct file *file)
{
    const int fd = open_file(name, O_RDONLY);
    file->len = (size_t)read(fd, file->bytes, sizeof file->bytes);
    assert_in_range(file->len, 1, sizeof file->bytes - 1);
    assert_int_equal(close(fd), 0);
}

static void save(const char *name, const struct file *file)
{
    const int fd = open_file(name, O_WRONLY | O_CREAT | O_TRUNC);
    assert_int_equal(write(fd, file->bytes, file->len), file->len);
    assert_int_equal(close(fd), 0);
}

static bool has_marker(const char *name)
{
    static struct file file;
    load(name, &file);
    return memmem(file.bytes, file.len, MARKER, strlen(MARKER)) != NULL;
}

static void put_journaled(uint32_t row)
{
    struct msy_store_txn *txn = fixture_begin(&fixture, MSY_TXN_WRITE);
    put(txn, row, 300);
    OK(msy_store_commit(txn));
}

static meshsync_status open_with(const uint8_t *key)
{
    fixture_close(&fixture);
    fixture.options.key = key;
    return msy_store_open_lmdb(&fixture.options, &fixture.store, NULL);
}

static void the_journal_is_encrypted_and_survives_a_wrong_key(void **state)
{
    static struct file data, journal, altered;
    (void)state;
    put_journaled(1);
    put_journaled(2);
    assert_false(has_marker("journal.encrypted"));
    load("data.mdb", &data);
    load("journal.encrypted", &journal);
    fixture_close(&fixture);
    save("data.mdb", &data);
    for (int moves = 0; moves < 2; moves++) {
        altered = journal;
        altered.bytes[100] ^= 1;
        if (moves) { /* The second record's body under the first one's header. */
            memcpy(altered.bytes + 36, journal.bytes + 4096 + 36, 4096 - 36);
        }
        msy_put_be32(altered.bytes + 4, msy_crc32c(0, altered.bytes + 8, 4096 - 8));
        save("journal.encrypted", &altered);
        assert_int_equal(open_with(TEST_KEY), MESHSYNC_E_STORE_CORRUPT);
    }
    save("journal.encrypted", &journal);
    assert_int_equal(open_with(NULL), MESHSYNC_E_SECRET);
    assert_int_equal(open_with(OTHER_KEY), MESHSYNC_E_SECRET);
    load("data.mdb", &altered);
    assert_memory_equal(altered.bytes, data.bytes, data.len);
    OK(open_with(TEST_KEY));
    OK(scan_now());
}

static void load_kept(const char *path, struct file *file)
{
    FILE *stream = fopen(path, "rbe");
    assert_non_null(stream);
    file->len = fread(file->bytes, 1, sizeof file->bytes, stream);
    assert_int_equal(fclose(stream), 0);
}

/* The sample was made by the same writes, and has two journal records. */
static void a_kept_store_opens_with_any_prefix_of_its_journal(void **state)
{
    static struct file data, journal;
    (void)state;
    fill(6, 1000);
    fill(1, 5000);
    put_journaled(11);
    put_journaled(12);
    load_kept("tests/vectors/encrypted-1.mdb", &data);
    load_kept("tests/vectors/encrypted-1.journal", &journal);
    for (uint32_t records = 3; records-- > 0;) {
        fixture_close(&fixture);
        journal.len = records * 4096;
        save("data.mdb", &data);
        save(records == 1 ? "journal" : "journal.encrypted", &journal); /* Both are read. */
        fixture_open(&fixture);
        OK(scan_now());
        model.values[10 + records].data = NULL;
    }
}

enum { NONCES_EACH = 9 };

/* Makes the same writes each time, and gets the nonces of a journal record and of the pages. */
static void collect_nonces(uint8_t (*nonces)[MSY_AEAD_NONCE_BYTES])
{
    static struct file file;
    fixture_open(&fixture);
    put_journaled(0);
    load("journal.encrypted", &file);
    memcpy(nonces[0], file.bytes + 37, sizeof *nonces);
    fill(30, 1000);
    for (uint64_t page = 1; page < NONCES_EACH; page++) {
        read_page(page, file.bytes);
        memcpy(nonces[page], file.bytes, sizeof *nonces);
    }
    fixture_close(&fixture);
}

static void send_nonces(const struct fixture *unused, int in, int out)
{
    uint8_t nonces[NONCES_EACH][MSY_AEAD_NONCE_BYTES];
    (void)unused;
    (void)in;
    collect_nonces(nonces);
    assert_int_equal(write(out, nonces, sizeof nonces), sizeof nonces);
}

static void no_nonce_repeats_after_a_fork_or_a_rollback(void **state)
{
    static struct file data;
    uint8_t nonces[3 * NONCES_EACH][MSY_AEAD_NONCE_BYTES];
    (void)state;
    fill(1, 10);
    const int fd = open_file("copy", O_RDWR | O_CREAT);
    OK(msy_store_copy(fixture.store, fd, NULL));
    assert_int_equal(close(fd), 0);
    load("copy", &data);
    fixture_close(&fixture);
    for (size_t i = 1; i < 3; i++) {
        struct child child;
        save("data.mdb", &data);
        child_start(&child, send_nonces, &fixture);
        assert_int_equal(read(child.from_child, nonces + i * NONCES_EACH, sizeof nonces / 3),
                         sizeof nonces / 3);
        child_end(&child);
    }
    save("data.mdb", &data);
    fixture_open(&fixture);
    OK(scan_now()); /* An older copy of the whole store is accepted. */
    fixture_close(&fixture);
    collect_nonces(nonces);
    for (size_t i = 0; i < 3 * NONCES_EACH; i++) {
        for (size_t k = 0; k < i; k++) {
            assert_memory_not_equal(nonces[i], nonces[k], sizeof *nonces);
        }
    }
}

static void conversion_keeps_the_rows_under_each_key(void **state)
{
    const uint8_t *keys[] = {TEST_KEY, NULL, OTHER_KEY, TEST_KEY};
    uint64_t freed = 0;
    (void)state;
    fill(300, 100);
    fill(9, 9000);
    for (uint32_t i = 1; i < 4; i++) {
        put_journaled(1000 + i);
        OK(msy_store_convert(fixture.store, fixture.path, keys[i], NULL));
        assert_int_equal(open_with(keys[i - 1]), MESHSYNC_E_SECRET);
        assert_int_equal(has_marker("data.mdb"), keys[i] == NULL);
        OK(msy_store_shrink(&fixture.alloc, fixture.path, keys[i], &freed, NULL));
        OK(open_with(keys[i]));
        assert_int_equal(msy_store_is_encrypted(fixture.store), keys[i] != NULL);
        OK(scan_now());
    }
    assert_int_equal(scan_with_page(3, NULL, 0), MESHSYNC_E_STORE_CORRUPT);
    assert_int_equal(msy_store_convert(fixture.store, fixture.path, OTHER_KEY, NULL),
                     MESHSYNC_E_STORE_CORRUPT);
    OK(open_with(TEST_KEY));
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(random_changes_match_a_model_and_leak_no_page),
        CASE(ordered_puts_fill_pages_and_deletes_merge_them),
        CASE(random_puts_fill_three_quarters),
        CASE(memory_is_bounded_and_earlier_values_stay_valid),
        CASE(a_failed_allocation_changes_nothing),
        CASE(altered_swapped_and_missing_pages_are_detected),
        CASE(changed_pages_are_visible_but_cannot_be_replayed),
        CASE(the_journal_is_encrypted_and_survives_a_wrong_key),
        CASE(a_kept_store_opens_with_any_prefix_of_its_journal),
        CASE(no_nonce_repeats_after_a_fork_or_a_rollback),
        CASE(conversion_keeps_the_rows_under_each_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
