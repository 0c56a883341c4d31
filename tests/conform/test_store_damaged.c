/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Corrupts pages while the store is open. An operation that reads a corrupt page must return an
 * error status instead of crashing the process.
 */
#include "store_fixture.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/entropy.h"
#include "store/lmdb_page_check.h"
#include "store/prefetch.h"

enum { PAGE_BYTES = 4096, KEYS_COUNT = 3000, TRIALS_COUNT = 54 };

enum damage {
    DAMAGE_ZEROS,
    DAMAGE_ONES,
    DAMAGE_NOISE,
    DAMAGE_NO_ENTRIES,
    DAMAGE_PLACES,
    DAMAGE_HEADS,
    DAMAGE_SIZES,
    DAMAGE_OTHER_PAGE,
    DAMAGE_BIT,
    DAMAGE_COUNT
};

static meshsync_status put_key(struct msy_store_txn *txn, unsigned number, uint8_t fill)
{
    char key[32];
    uint8_t *room = NULL;
    size_t value_len = number % 97 == 0 ? 9000 : 60 + number % 50;
    (void)snprintf(key, sizeof key, "key %08u", number);
    meshsync_status status =
        msy_store_reserve(txn, MSY_TABLE_STATE, fixture_text(key), value_len, MSY_PUT_ANY, &room);
    if (status == MESHSYNC_OK) {
        memset(room, fill, value_len);
    }
    return status;
}

static void put_u16(uint8_t *at, uint64_t value)
{
    uint16_t word = (uint16_t)value;
    memcpy(at, &word, sizeof word);
}

/* The entries of a page begin where its places say. */
static void damage_entries(uint8_t *page, size_t field, struct msy_prng *prng)
{
    for (size_t i = 16; i < 200; i += 2) {
        uint16_t at = 0;
        memcpy(&at, page + i, sizeof at);
        if (at > 200 && at < PAGE_BYTES - 8) {
            put_u16(page + at + field, msy_prng_below(prng, 65536));
        }
    }
}

static void damage_page(uint8_t *page, enum damage how, struct msy_prng *prng)
{
    switch (how) {
    case DAMAGE_ZEROS: memset(page, 0, PAGE_BYTES); break;
    case DAMAGE_ONES: memset(page, 0xff, PAGE_BYTES); break;
    case DAMAGE_NOISE:
        for (size_t i = 8; i < PAGE_BYTES; i++) {
            page[i] = (uint8_t)(i >= 10 && i < 16 ? page[i] : msy_prng_below(prng, 256));
        }
        break;
    case DAMAGE_NO_ENTRIES: put_u16(page + 12, 16); break;
    case DAMAGE_PLACES:
        for (size_t i = 16; i < 200; i += 2) {
            put_u16(page + i, msy_prng_below(prng, 65536));
        }
        break;
    case DAMAGE_HEADS: damage_entries(page, 2 * (size_t)msy_prng_below(prng, 3), prng); break;
    case DAMAGE_SIZES: damage_entries(page, 6, prng); break;
    case DAMAGE_BIT:
        page[msy_prng_below(prng, 64)] ^= (uint8_t)(1u << msy_prng_below(prng, 8));
        break;
    case DAMAGE_OTHER_PAGE:
    case DAMAGE_COUNT: break;
    }
}

static void damage(const char *folder, enum damage how, struct msy_prng *prng)
{
    char path[600];
    uint8_t page[PAGE_BYTES];
    struct stat info;
    (void)snprintf(path, sizeof path, "%s/data.mdb", folder);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &info) != 0) {
        _exit(3);
    }
    uint64_t pages_count = (uint64_t)info.st_size / PAGE_BYTES;
    for (unsigned i = 0; i < 8; i++) {
        uint64_t from = 2 + msy_prng_below(prng, pages_count - 2);
        uint64_t to = how == DAMAGE_OTHER_PAGE ? 2 + msy_prng_below(prng, pages_count - 2) : from;
        if (pread(fd, page, sizeof page, (off_t)(from * PAGE_BYTES)) != (ssize_t)sizeof page) {
            _exit(3);
        }
        damage_page(page, how, prng);
        if (pwrite(fd, page, sizeof page, (off_t)(to * PAGE_BYTES)) != (ssize_t)sizeof page) {
            _exit(3);
        }
    }
    (void)close(fd);
}

/* Sums what is lent, so that all of it is touched. */
static unsigned touch(meshsync_bytes bytes)
{
    unsigned sum = 0;
    for (size_t i = 0; i < bytes.len; i++) {
        sum += bytes.data[i];
    }
    return sum;
}

static unsigned read_all(struct msy_store *store)
{
    struct msy_store_txn *txn = NULL;
    struct msy_store_stats stats;
    unsigned sum = 0;
    (void)msy_store_get_stats(store, &stats);
    if (msy_store_begin(store, MSY_TXN_READ, &txn) != MESHSYNC_OK) {
        return 0;
    }
    for (unsigned t = 0; t < MSY_TABLE_COUNT; t++) {
        struct msy_store_iter *iter = NULL;
        meshsync_bytes key;
        meshsync_bytes value;
        if (msy_store_iter_open(txn, (enum msy_table)t, &iter) != MESHSYNC_OK) {
            continue;
        }
        for (unsigned i = 0; i < 10 * KEYS_COUNT; i++) {
            if (msy_store_next(iter, &key, &value) != MESHSYNC_OK) {
                break;
            }
            sum += touch(key) + touch(value);
        }
        for (unsigned i = 0; i < KEYS_COUNT; i += 31) {
            char words[32];
            (void)snprintf(words, sizeof words, "key %08u", i);
            if (msy_store_seek_before(iter, fixture_text(words), &key, &value) == MESHSYNC_OK) {
                sum += touch(key) + touch(value);
            }
            if (msy_store_get(txn, (enum msy_table)t, fixture_text(words), &value) == MESHSYNC_OK) {
                sum += touch(value);
            }
        }
        msy_store_iter_close(iter);
    }
    msy_store_abort(txn);
    return sum;
}

static void write_some(struct msy_store *store, struct msy_prng *prng)
{
    for (unsigned round = 0; round < 4; round++) {
        struct msy_store_txn *txn = NULL;
        meshsync_status status = msy_store_begin(store, MSY_TXN_WRITE, &txn);
        for (unsigned i = 0; i < 200 && status == MESHSYNC_OK; i++) {
            status = put_key(txn, (unsigned)msy_prng_below(prng, 2 * KEYS_COUNT), (uint8_t)round);
        }
        if (status == MESHSYNC_OK) {
            (void)msy_store_commit(txn);
        } else {
            msy_store_abort(txn);
        }
        (void)msy_store_flush(store);
    }
}

/* Of draws; another one finds other pages. */
static uint64_t from;

static void run_trial(struct fixture *fixture, unsigned trial)
{
    struct msy_prng prng;
    char path[600];
    msy_prng_init(&prng, trial + from);
    (void)alarm(60);
    fixture_open(fixture);
    struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_WRITE);
    for (unsigned i = 0; i < KEYS_COUNT; i++) {
        (void)put_key(txn, i, 'v');
    }
    (void)msy_store_commit(txn);
    (void)msy_store_flush(fixture->store);
    damage(fixture->path, (enum damage)(trial % DAMAGE_COUNT), &prng);
    (void)snprintf(path, sizeof path, "%s/copy", fixture->path);
    int fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    (void)read_all(fixture->store);
    (void)msy_store_copy(fixture->store, fd, NULL);
    write_some(fixture->store, &prng);
    (void)read_all(fixture->store);
    _exit(0);
}

static void test_no_page_ends_the_process(void **state)
{
    unsigned ended = 0;
    const char *words = getenv("MESHSYNC_SEED");
    from = words == NULL ? 0 : strtoull(words, NULL, 10);
    (void)state;
    for (unsigned trial = 0; trial < TRIALS_COUNT; trial++) {
        struct fixture fixture;
        int status = 0;
        fixture_init(&fixture, FIXTURE_LMDB);
        pid_t pid = fork();
        assert_true(pid >= 0);
        if (pid == 0) {
            run_trial(&fixture, trial);
        }
        assert_int_equal(waitpid(pid, &status, 0), pid);
        if (!WIFEXITED(status) || WEXITSTATUS(status) != 0) {
            print_message("trial %u, way %u: status %x\n", trial, trial % DAMAGE_COUNT,
                          (unsigned)status);
            ended += 1;
        }
        fixture_remove_folder(fixture.path);
    }
    assert_int_equal(ended, 0);
}

/* ---- Lookups in a tree that is large enough for hints ---- */

enum { LARGE_KEYS = 8000, LARGE_KEY_BYTES = 40, LARGE_VALUE_BYTES = 200 };

struct large {
    struct fixture fixture;
    uint8_t *file; /* Mapped for writing. */
    size_t file_bytes;
};

/* The lengths vary, so that comparisons end at every position of a word. */
static meshsync_bytes large_key(char key[LARGE_KEY_BYTES], unsigned number)
{
    (void)snprintf(key, LARGE_KEY_BYTES, "%.*s%u", (int)(number / 64 % 24),
                   "\xff a prefix of many keys..", number);
    return fixture_text(key);
}

/* Writes the keys with even numbers. */
static void large_fill(struct large *large, unsigned version)
{
    struct msy_store_txn *txn = fixture_begin(&large->fixture, MSY_TXN_WRITE);
    for (unsigned i = 0; i < 2 * LARGE_KEYS; i += 2) {
        char key[LARGE_KEY_BYTES];
        const unsigned value[LARGE_VALUE_BYTES / sizeof i] = {i, version};
        assert_int_equal(msy_store_put(txn, MSY_TABLE_STATE, large_key(key, i),
                                       (meshsync_bytes){(const uint8_t *)value, sizeof value},
                                       MSY_PUT_ANY),
                         MESHSYNC_OK);
    }
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    assert_int_equal(msy_store_flush(large->fixture.store), MESHSYNC_OK);
}

static int large_setup(void **state)
{
    static struct large large;
    char path[600];
    fixture_init(&large.fixture, FIXTURE_LMDB);
    fixture_open(&large.fixture);
    large_fill(&large, 0);
    (void)snprintf(path, sizeof path, "%s/data.mdb", large.fixture.path);
    const int fd = open(path, O_RDWR | O_CLOEXEC);
    assert_true(fd >= 0);
    large.file_bytes = (size_t)lseek(fd, 0, SEEK_END);
    large.file = mmap(NULL, large.file_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    assert_ptr_not_equal(large.file, MAP_FAILED);
    *state = &large;
    return close(fd);
}

static int large_teardown(void **state)
{
    struct large *large = *state;
    fixture_fini(&large->fixture);
    return munmap(large->file, large->file_bytes);
}

/* Hints at a key, at a near one and at more distant ones than a hint can hold. */
static void large_hint(struct msy_store_txn *txn, unsigned number)
{
    char bytes[MSY_STORE_PREFETCH_KEYS_MAX + 1][LARGE_KEY_BYTES];
    meshsync_bytes keys[MSY_STORE_PREFETCH_KEYS_MAX + 1];
    const unsigned count = number % 16 == 0 ? MSY_STORE_PREFETCH_KEYS_MAX + 1 : 3;
    for (unsigned i = 0; i < count; i++) {
        keys[i] = large_key(bytes[i], i == 2   ? number
                                      : i == 1 ? number ^ 31
                                               : (number + i) * 997 % (2 * LARGE_KEYS));
    }
    msy_store_prefetch_keys(txn, keys, count);
}

/* Looks up all keys with and without hints. Returns the number of errors. */
static unsigned large_look_up(struct large *large)
{
    struct msy_store_txn *txn = fixture_begin(&large->fixture, MSY_TXN_READ);
    unsigned errors = 0;
    for (unsigned i = 0; i < 2 * LARGE_KEYS; i++) {
        char bytes[LARGE_KEY_BYTES];
        const meshsync_bytes key = large_key(bytes, i);
        struct msy_store_neighbours beside[3];
        const unsigned errors_before = errors;
        for (unsigned way = 0; way < 3; way++) {
            meshsync_bytes value;
            if (way == 2) {
                large_hint(txn, i);
            }
            const meshsync_status status =
                way == 0 ? msy_store_get(txn, MSY_TABLE_STATE, key, &value)
                         : msy_store_look(txn, MSY_TABLE_STATE, key, &value, &beside[way]);
            if (status == MESHSYNC_E_STORE_CORRUPT) {
                errors++;
                continue;
            }
            assert_int_equal(status, i % 2 == 0 ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND);
            assert_true(status != MESHSYNC_OK || memcmp(value.data, &i, sizeof i) == 0);
        }
        assert_true(errors > errors_before || memcmp(&beside[1], &beside[2], sizeof *beside) == 0);
    }
    msy_store_abort(txn);
    return errors;
}

static void test_hints_change_no_result(void **state)
{
    struct large *large = *state;
    assert_int_equal(large_look_up(large), 0);
    /* A reused transaction must not follow the hints of its earlier snapshot. */
    for (unsigned version = 1; version < 4; version++) {
        char key[LARGE_KEY_BYTES];
        meshsync_bytes value;
        struct msy_store_txn *txn = fixture_begin(&large->fixture, MSY_TXN_READ);
        large_hint(txn, version * 1000);
        large_fill(large, version);
        msy_store_abort(txn);
        txn = fixture_begin(&large->fixture, MSY_TXN_READ);
        assert_int_equal(
            msy_store_get(txn, MSY_TABLE_STATE, large_key(key, version * 1000), &value),
            MESHSYNC_OK);
        assert_memory_equal(value.data + sizeof version, &version, sizeof version);
        msy_store_abort(txn);
    }
}

static void test_a_damaged_branch_key_hides_no_row(void **state)
{
    struct large *large = *state;
    fixture_close(&large->fixture); /* This empties the cache of decrypted pages. */
    fixture_open(&large->fixture);
    for (size_t number = 2; number < large->file_bytes / PAGE_BYTES; number++) {
        uint8_t *page = large->file + number * PAGE_BYTES;
        for (uint32_t i = 2; msy_page_is(page, number, false) && i < msy_page_count(page); i += 7) {
            /* An encrypted store's keys are page numbers, whose first bytes are all equal. */
            const size_t at = msy_page_key_at(page, i);
            const size_t len = test_encrypted() ? msy_page_u16(page + at - 2) - 1u : 1;
            memset(page + at + 1, i % 2 == 0 ? 0 : 0xff, len);
        }
    }
    assert_true(large_look_up(large) > 0);
}

static void test_hints_stay_within_damaged_pages(void **state)
{
    struct large *large = *state;
    struct msy_prng prng;
    msy_prng_init(&prng, 1);
    struct msy_store_txn *txn = fixture_begin(&large->fixture, MSY_TXN_READ);
    for (size_t number = 2; number < large->file_bytes / PAGE_BYTES; number++) {
        uint8_t *page = large->file + number * PAGE_BYTES;
        uint8_t intact[PAGE_BYTES];
        memcpy(intact, page, sizeof intact);
        for (unsigned how = 0; how < DAMAGE_COUNT; how++) {
            damage_page(page, (enum damage)how, &prng);
            for (unsigned i = 0; i < (msy_page_is(intact, number, false) ? 100 : 1); i++) {
                large_hint(txn, 16 * (unsigned)msy_prng_below(&prng, LARGE_KEYS / 8));
            }
            memcpy(page, intact, sizeof intact);
        }
    }
    msy_store_abort(txn);
}

/* Callers copy keys into buffers of the greatest valid length. */
static void test_an_overlong_key_is_damage(void **state)
{
    struct large *large = *state;
    for (size_t number = 2; number < large->file_bytes / PAGE_BYTES; number++) {
        uint8_t *page = large->file + number * PAGE_BYTES;
        const size_t lowest_entry = msy_page_u16(page + 14);
        if (msy_page_is(page, number, true) && lowest_entry < PAGE_BYTES / 2) {
            put_u16(page + lowest_entry + 6, MSY_PAGE_KEY_MAX + 1);
        }
    }
    struct msy_store_each row = {.txn = fixture_begin(&large->fixture, MSY_TXN_READ),
                                 .table = MSY_TABLE_STATE};
    while (msy_store_each(&row)) {
        assert_true(row.key.len <= MSY_PAGE_KEY_MAX);
    }
    assert_int_equal(row.status, MESHSYNC_E_STORE_CORRUPT);
    msy_store_abort(row.txn);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_page_ends_the_process),
        cmocka_unit_test_setup_teardown(test_hints_change_no_result, large_setup, large_teardown),
        cmocka_unit_test_setup_teardown(test_a_damaged_branch_key_hides_no_row, large_setup,
                                        large_teardown),
        cmocka_unit_test_setup_teardown(test_hints_stay_within_damaged_pages, large_setup,
                                        large_teardown),
        cmocka_unit_test_setup_teardown(test_an_overlong_key_is_damage, large_setup,
                                        large_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
