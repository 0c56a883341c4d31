/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that the journal returns exactly the records written to it, even with a torn last record,
 * stale records in the file or a newer B-tree. Any state that a crash cannot explain must be
 * reported as corruption.
 */
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/buf.h"
#include "base/entropy.h"
#include "store/journal.h"

enum { BLOCK = MSY_JOURNAL_BLOCK_BYTES, VALUE_BYTES_MAX = 600000 };

#define COMMIT(number) ((uint64_t)(number) << 32 | 0xC0FFEE)

struct world {
    struct msy_alloc alloc;
    struct msy_journal journal;
    char path[512];
    int folder_fd;
    uint8_t *value;
};

static int setup(void **state)
{
    struct world *world = (struct world *)calloc(1, sizeof *world);
    const char *base = getenv("TMPDIR");
    assert_non_null(world);
    world->value = (uint8_t *)calloc(1, VALUE_BYTES_MAX);
    assert_non_null(world->value);
    msy_alloc_init(&world->alloc, NULL, NULL, 0);
    (void)snprintf(world->path, sizeof world->path, "%s/msy-journal-XXXXXX",
                   base == NULL || *base == '\0' ? "/tmp" : base);
    assert_non_null(mkdtemp(world->path));
    world->folder_fd = open(world->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    assert_true(world->folder_fd >= 0);
    msy_journal_init(&world->journal, &world->alloc, dup(world->folder_fd));
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    struct world *world = (struct world *)*state;
    assert_int_equal(msy_journal_remove(&world->journal), MESHSYNC_OK);
    assert_int_equal(msy_journal_remove(&world->journal), MESHSYNC_OK); /* Twice is no failure. */
    msy_journal_fini(&world->journal);
    assert_int_equal(world->alloc.bytes_used, 0);
    assert_int_equal(close(world->folder_fd), 0);
    assert_int_equal(rmdir(world->path), 0);
    free(world->value);
    free(world);
    return 0;
}

/* Record n has a row that was put, with a value of so many bytes n, one appended, one removed. */
static meshsync_status write_record(struct world *world, uint8_t n, size_t value_len)
{
    const struct msy_memtable_row rows[3] = {
        {.table = MSY_TABLE_STATE, .key = {&n, 1}, .value = {world->value, value_len}},
        {.table = MSY_TABLE_LOG, .append = true, .key = {(const uint8_t *)"log", 3}},
        {.table = MSY_TABLE_RECENT, .del = true, .key = {&n, 1}}};
    memset(world->value, n, value_len);
    meshsync_status status = msy_journal_begin(&world->journal, 3, value_len + 5);
    for (int i = 0; i < 3 && status == MESHSYNC_OK; i++) {
        msy_journal_add(&world->journal, &rows[i]);
    }
    status = status == MESHSYNC_OK ? msy_journal_write(&world->journal) : status;
    if (status == MESHSYNC_OK) {
        msy_journal_advance(&world->journal);
    }
    return status;
}

struct told {
    uint32_t rows_count;
    uint8_t first; /* Number of the first record. */
    uint32_t fail_at;
};

static meshsync_status tell(void *user, const struct msy_memtable_row *row)
{
    struct told *told = (struct told *)user;
    uint8_t n = (uint8_t)(told->first + told->rows_count / 3);
    uint32_t which = told->rows_count % 3;
    assert_int_equal(row->table, which == 0   ? MSY_TABLE_STATE
                                 : which == 1 ? MSY_TABLE_LOG
                                              : MSY_TABLE_RECENT);
    assert_int_equal(row->append, which == 1);
    assert_int_equal(row->del, which == 2);
    if (which == 1) {
        assert_memory_equal(row->key.data, "log", 3);
    } else {
        assert_int_equal(row->key.len, 1);
        assert_int_equal(row->key.data[0], n);
    }
    for (size_t i = 0; i < row->value.len; i++) {
        assert_true(row->value.data[i] == n);
    }
    told->rows_count++;
    return told->rows_count == told->fail_at ? MESHSYNC_E_NO_MEMORY : MESHSYNC_OK;
}

static meshsync_status read_series(struct world *world, uint64_t base, msy_journal_fn fn,
                                   void *user, uint64_t *count, meshsync_error *error)
{
    const struct msy_journal_checkpoint checkpoint = {.from.base = base};
    struct msy_journal_position end;
    const meshsync_status status =
        msy_journal_read(&world->journal, &checkpoint, fn, user, &end, error);
    *count = end.count;
    return status;
}

static meshsync_status read_from(struct world *world, uint64_t base, uint8_t first, uint64_t *count)
{
    struct told told = {.first = first};
    meshsync_error error = {0};
    meshsync_status status = read_series(world, base, tell, &told, count, &error);
    assert_int_equal(told.rows_count, status == MESHSYNC_OK ? *count * 3 : 0);
    assert_true(status == MESHSYNC_OK || error.message[0] != '\0');
    return status;
}

static void expect(struct world *world, uint64_t base, uint8_t first, uint64_t expected)
{
    uint64_t count = 0;
    assert_int_equal(read_from(world, base, first, &count), MESHSYNC_OK);
    assert_int_equal(count, expected);
}

static void expect_corrupt(struct world *world, uint64_t base)
{
    uint64_t count = 0;
    assert_int_equal(read_from(world, base, 1, &count), MESHSYNC_E_STORE_CORRUPT);
}

static int open_file(const struct world *world)
{
    int fd = openat(world->folder_fd, MSY_JOURNAL_NAME, O_RDWR | O_CLOEXEC);
    assert_true(fd >= 0);
    return fd;
}

static void flip(const struct world *world, uint64_t at)
{
    uint8_t byte = 0;
    int fd = open_file(world);
    assert_int_equal(pread(fd, &byte, 1, (off_t)at), 1);
    byte ^= 0x10;
    assert_int_equal(pwrite(fd, &byte, 1, (off_t)at), 1);
    assert_int_equal(close(fd), 0);
}

static void what_was_written_is_read(void **state)
{
    struct world *world = (struct world *)*state;
    expect(world, COMMIT(7), 1, 0); /* There is no file. */
    assert_int_equal(msy_journal_start(&world->journal, 0), MESHSYNC_E_RESOURCE);
    assert_int_equal(msy_journal_start(&world->journal, COMMIT(7)), MESHSYNC_OK);
    expect(world, COMMIT(7), 1, 0);
    static const size_t sizes[] = {0, 10, BLOCK - 36 - 24 - 5, BLOCK - 36 - 24 - 4, 3 * BLOCK, 0};
    for (uint8_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        assert_int_equal(write_record(world, (uint8_t)(i + 1), sizes[i]), MESHSYNC_OK);
        expect(world, COMMIT(7), 1, i + 1u);
        msy_journal_trim(&world->journal);
    }
    assert_int_equal(world->journal.next, (1 + 1 + 1 + 2 + 4 + 1) * BLOCK);
    struct told told = {.first = 1, .fail_at = 5};
    uint64_t count = 0;
    assert_int_equal(read_series(world, COMMIT(7), tell, &told, &count, NULL),
                     MESHSYNC_E_NO_MEMORY);
    assert_int_equal(told.rows_count, 5);
    world->alloc.fail_at = 1;
    assert_int_equal(read_from(world, COMMIT(7), 1, &count), MESHSYNC_E_NO_MEMORY);
}

/* Of the last record any of its blocks may be missing after a power cut. */
static void a_torn_record_was_never_there(void **state)
{
    struct world *world = (struct world *)*state;
    struct msy_prng prng;
    static const uint8_t zeros[BLOCK];
    msy_prng_init(&prng, 3);
    assert_int_equal(msy_journal_start(&world->journal, COMMIT(7)), MESHSYNC_OK);
    assert_int_equal(write_record(world, 1, 5000), MESHSYNC_OK);
    uint64_t from = world->journal.next;
    assert_int_equal(write_record(world, 2, 5 * BLOCK), MESHSYNC_OK);
    uint64_t len = world->journal.next - from;
    uint64_t used = 36 + 24 + 5 + 5 * BLOCK;
    uint8_t *whole = (uint8_t *)malloc(len);
    int fd = open_file(world);
    assert_non_null(whole);
    assert_int_equal(pread(fd, whole, len, (off_t)from), (ssize_t)len);
    for (uint64_t at = 0; at < len; at += BLOCK) {
        assert_int_equal(pwrite(fd, zeros, BLOCK, (off_t)(from + at)), BLOCK);
        expect(world, COMMIT(7), 1, 1);
        assert_int_equal(pwrite(fd, whole, len, (off_t)from), (ssize_t)len);
        expect(world, COMMIT(7), 1, 2);
    }
    for (int i = 0; i < 100; i++) {
        uint64_t at = i < 36 ? (uint64_t)i : msy_prng_below(&prng, used);
        flip(world, from + at);
        expect(world, COMMIT(7), 1, 1);
        flip(world, from + at);
    }
    for (int i = 0; i < 20; i++) { /* A file that ends in it. */
        assert_int_equal(ftruncate(fd, (off_t)(from + msy_prng_below(&prng, used))), 0);
        expect(world, COMMIT(7), 1, 1);
        assert_int_equal(pwrite(fd, whole, len, (off_t)from), (ssize_t)len);
    }
    expect(world, COMMIT(7), 1, 2);
    assert_int_equal(close(fd), 0);
    free(whole);
}

static void damage_before_whole_records_is_told(void **state)
{
    struct world *world = (struct world *)*state;
    struct msy_prng prng;
    msy_prng_init(&prng, 4);
    assert_int_equal(msy_journal_start(&world->journal, COMMIT(7)), MESHSYNC_OK);
    for (uint8_t n = 1; n <= 4; n++) {
        assert_int_equal(write_record(world, n, 2 * BLOCK), MESHSYNC_OK);
    }
    for (int i = 0; i < 100; i++) {
        uint64_t at = msy_prng_below(&prng, 3) * 3 * BLOCK + msy_prng_below(&prng, 2 * BLOCK + 60);
        flip(world, at);
        expect_corrupt(world, COMMIT(7));
        flip(world, at);
    }
    expect(world, COMMIT(7), 1, 4);
}

static void older_records_are_left_alone(void **state)
{
    struct world *world = (struct world *)*state;
    assert_int_equal(msy_journal_start(&world->journal, COMMIT(7)), MESHSYNC_OK);
    for (uint8_t n = 1; n <= 6; n++) {
        assert_int_equal(write_record(world, n, 10), MESHSYNC_OK);
    }
    expect(world, COMMIT(8), 1, 0);     /* The tree has them. */
    expect(world, COMMIT(7) + 1, 1, 0); /* It is that of another store. */
    expect_corrupt(world, COMMIT(6));   /* The tree has lost a commit that it had. */
    assert_int_equal(msy_journal_start(&world->journal, COMMIT(8)), MESHSYNC_OK);
    expect(world, COMMIT(8), 1, 0);
    for (uint8_t n = 1; n <= 3; n++) { /* In front of those that are left. */
        assert_int_equal(write_record(world, (uint8_t)(20 + n), 10), MESHSYNC_OK);
        expect(world, COMMIT(8), 21, n);
    }
    flip(world, 2 * BLOCK + 40);
    expect(world, COMMIT(8), 21, 2);
    flip(world, 0);
    expect_corrupt(world, COMMIT(8));
    flip(world, 0);
    flip(world, 2 * BLOCK + 40);
    /* Once more from the same commit: what the records say left the tree as it was. */
    assert_int_equal(msy_journal_start(&world->journal, COMMIT(8)), MESHSYNC_OK);
    assert_int_equal(write_record(world, 24, 10), MESHSYNC_OK);
    expect(world, COMMIT(8), 21, 4);
}

static void a_series_continues_in_the_other_half(void **state)
{
    struct world *world = (struct world *)*state;
    assert_int_equal(msy_journal_start(&world->journal, COMMIT(7)), MESHSYNC_OK);
    assert_int_equal(write_record(world, 1, 10), MESHSYNC_OK);
    assert_int_equal(write_record(world, 2, 10), MESHSYNC_OK);
    assert_true(msy_journal_extend(&world->journal));
    (void)msy_journal_switch(&world->journal);
    assert_int_equal(write_record(world, 3, 10), MESHSYNC_OK);
    expect(world, COMMIT(7), 1, 3);
    flip(world, BLOCK + 40); /* The end of a half is not the end of the series. */
    expect_corrupt(world, COMMIT(7));
    flip(world, BLOCK + 40);
    (void)msy_journal_switch(&world->journal);
    assert_int_equal(write_record(world, 4, 10), MESHSYNC_OK);
    expect_corrupt(world, COMMIT(7)); /* The data file has lost its checkpoint. */
}

static void numbers_of_commits_go_round(void **state)
{
    struct world *world = (struct world *)*state;
    assert_int_equal(msy_journal_start(&world->journal, COMMIT(UINT32_MAX)), MESHSYNC_OK);
    assert_int_equal(write_record(world, 1, 10), MESHSYNC_OK);
    expect(world, COMMIT(UINT32_MAX), 1, 1);
    expect(world, COMMIT(0), 1, 0);
    expect(world, COMMIT(3), 1, 0);
    expect_corrupt(world, COMMIT(UINT32_MAX - 1));
}

static void it_grows_to_its_end(void **state)
{
    struct world *world = (struct world *)*state;
    struct stat file;
    uint64_t count = 0;
    uint8_t n = 0;
    assert_int_equal(msy_journal_start(&world->journal, COMMIT(7)), MESHSYNC_OK);
    assert_int_equal(msy_journal_begin(&world->journal, 1, MSY_JOURNAL_RECORD_BYTES_MAX),
                     MESHSYNC_E_RESOURCE);
    while (write_record(world, (uint8_t)(n + 1), 500000) == MESHSYNC_OK) {
        n++;
    }
    assert_int_equal(n, MSY_JOURNAL_BYTES_MAX / (123 * BLOCK));
    assert_int_equal(fstat(world->journal.fd, &file), 0);
    assert_true(file.st_size <= MSY_JOURNAL_BYTES_MAX);
    assert_int_equal(read_from(world, COMMIT(7), 1, &count), MESHSYNC_OK);
    assert_int_equal(count, n);
    assert_int_equal(write_record(world, (uint8_t)(n + 1), 10),
                     MESHSYNC_OK); /* A short one fits. */
    expect(world, COMMIT(7), 1, n + 1u);
    assert_int_equal(ftruncate(world->journal.fd, 2 * MSY_JOURNAL_HALF_BYTES + 1), 0);
    expect_corrupt(world, COMMIT(7));
}

/* The limit stands for a full disk. */
static void limit_files(rlim_t bytes)
{
    struct rlimit limit;
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &limit), 0);
    limit.rlim_cur = bytes < limit.rlim_max ? bytes : limit.rlim_max;
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
}

static void what_was_not_written_is_void(void **state)
{
    struct world *world = (struct world *)*state;
    void (*before)(int) = signal(SIGXFSZ, SIG_IGN);
    limit_files(10 * BLOCK);
    meshsync_status made = msy_journal_start(&world->journal, COMMIT(7));
    limit_files(RLIM_INFINITY);
    assert_int_equal(made, MESHSYNC_E_RESOURCE);
    expect(world, COMMIT(7), 1, 0);
    assert_int_equal(msy_journal_start(&world->journal, COMMIT(7)), MESHSYNC_OK);
    assert_int_equal(write_record(world, 1, 10), MESHSYNC_OK);
    limit_files(3 * BLOCK);
    meshsync_status torn = write_record(world, 2, 4 * BLOCK);
    limit_files(BLOCK);
    meshsync_status refused = write_record(world, 2, 10);
    meshsync_status grown = write_record(world, 2, 500000);
    limit_files(RLIM_INFINITY);
    (void)signal(SIGXFSZ, before);
    assert_int_equal(torn, MESHSYNC_E_RESOURCE);
    assert_int_equal(refused, MESHSYNC_E_RESOURCE);
    assert_int_equal(grown, MESHSYNC_E_RESOURCE);
    expect(world, COMMIT(7), 1, 1);
    assert_int_equal(write_record(world, 2, 10), MESHSYNC_OK); /* In the same place. */
    expect(world, COMMIT(7), 1, 2);
    world->alloc.fail_at = 1;
    msy_journal_trim(&world->journal);
    assert_int_equal(write_record(world, 3, 10), MESHSYNC_E_RESOURCE);
}

/* A record as anybody could write it. */
static void write_forged(struct world *world, const uint8_t *rows, size_t len)
{
    uint8_t block[BLOCK] = "mjn1";
    msy_put_be64(block + 16, COMMIT(7));
    msy_put_be64(block + 24, 1);
    msy_put_be32(block + 32, (uint32_t)(36 + len));
    memcpy(block + 36, rows, len);
    msy_put_be32(block + 4, msy_crc32c(0, block + 8, 28 + len));
    int fd = openat(world->folder_fd, MSY_JOURNAL_NAME, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    assert_true(fd >= 0);
    assert_int_equal(pwrite(fd, block, sizeof block, 0), (ssize_t)sizeof block);
    assert_int_equal(close(fd), 0);
}

static void rows_that_cannot_be_are_damage(void **state)
{
    struct world *world = (struct world *)*state;
    static const uint8_t rows[][12] = {
        {1, 5, 0, 0, 0, 0, 0, 0},                    /* No key. */
        {1, 5, 2, 0, 0, 0, 0, 0, 'k'},               /* A key that is not there. */
        {1, 5, 0, 1, 0, 0, 0, 9, 'k'},               /* A value that is not. */
        {1, MSY_TABLE_COUNT, 0, 1, 0, 0, 0, 0, 'k'}, /* No table. */
        {1, 5, 0},                                   /* No head. */
        {0, 5, 0, 1, 0, 0, 0, 0, 'k'},               /* Nothing that is done to rows. */
        {2, 5, 0, 1, 0, 0, 0, 1, 'k', 'v'},          /* One that is gone, with a value. */
    };
    static const size_t lens[] = {8, 9, 9, 9, 3, 9, 10};
    for (size_t i = 0; i < sizeof lens / sizeof lens[0]; i++) {
        write_forged(world, rows[i], lens[i]);
        expect_corrupt(world, COMMIT(7));
    }
}

static void what_is_no_file_is_refused(void **state)
{
    struct world *world = (struct world *)*state;
    uint64_t count = 0;
    assert_int_equal(mkfifoat(world->folder_fd, MSY_JOURNAL_NAME, 0600), 0);
    expect_corrupt(world, COMMIT(7));
    assert_int_equal(unlinkat(world->folder_fd, MSY_JOURNAL_NAME, 0), 0);
    assert_int_equal(symlinkat("elsewhere", world->folder_fd, MSY_JOURNAL_NAME), 0);
    assert_int_equal(read_from(world, COMMIT(7), 1, &count), MESHSYNC_E_IO);
    assert_int_equal(unlinkat(world->folder_fd, MSY_JOURNAL_NAME, 0), 0);
    assert_int_equal(mkdirat(world->folder_fd, MSY_JOURNAL_NAME, 0700), 0);
    expect_corrupt(world, COMMIT(7));
    assert_int_equal(msy_journal_start(&world->journal, COMMIT(7)), MESHSYNC_E_RESOURCE);
    assert_int_equal(msy_journal_remove(&world->journal), MESHSYNC_E_IO);
    assert_int_equal(unlinkat(world->folder_fd, MSY_JOURNAL_NAME, AT_REMOVEDIR), 0);
}

int main(void)
{
    static const struct {
        const char *name;
        CMUnitTestFunction run;
    } stories[] = {
        {"what was written is read", what_was_written_is_read},
        {"a torn record was never there", a_torn_record_was_never_there},
        {"damage before whole records is told", damage_before_whole_records_is_told},
        {"older records are left alone", older_records_are_left_alone},
        {"numbers of commits go round", numbers_of_commits_go_round},
        {"a series continues in the other half", a_series_continues_in_the_other_half},
        {"it grows to its end", it_grows_to_its_end},
        {"what was not written is void", what_was_not_written_is_void},
        {"rows that cannot be are damage", rows_that_cannot_be_are_damage},
        {"what is no file is refused", what_is_no_file_is_refused},
    };
    enum { STORIES_COUNT = sizeof stories / sizeof stories[0] };
    struct CMUnitTest tests[STORIES_COUNT];
    for (size_t i = 0; i < STORIES_COUNT; i++) {
        tests[i] = (struct CMUnitTest){stories[i].name, stories[i].run, setup, teardown, NULL};
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
