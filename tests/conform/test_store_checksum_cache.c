/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests when the checksum of a large log value is verified: on its first read after the store was
 * opened or the value was moved, and occasionally afterwards.
 */
#include "store_fixture.h"

#include <fcntl.h>

#include "base/buf.h"

enum { PART_BYTES = 8000, READS_A_CHECK = 64, RECORDS_MAX = 200 };

static uint8_t content[PART_BYTES];

static int setup(void **state)
{
    struct fixture *fixture = malloc(sizeof *fixture);
    assert_non_null(fixture);
    fixture_init(fixture, FIXTURE_LMDB);
    fixture_open(fixture);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    fixture_fini(*state);
    free(*state);
    return 0;
}

/* Puts a record whose bytes say which it is. Only in the tree has it a place. */
static void put_part(struct fixture *fixture, uint64_t lsn, uint64_t gone)
{
    uint8_t key[8];
    struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_WRITE);
    msy_store_expect_many(txn);
    for (size_t i = 0; i < sizeof content; i += sizeof lsn) {
        msy_put_be64(content + i, lsn << 32 | i);
    }
    msy_put_be64(key, gone);
    if (gone != 0) {
        assert_int_equal(msy_store_del(txn, MSY_TABLE_LOG, msy_bytes(key, sizeof key)),
                         MESHSYNC_OK);
    }
    msy_put_be64(key, lsn);
    assert_int_equal(msy_store_put(txn, MSY_TABLE_LOG, msy_bytes(key, sizeof key),
                                   msy_bytes(content, sizeof content), MSY_PUT_ANY),
                     MESHSYNC_OK);
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
}

/* One read in a snapshot of its own. */
static bool read_part(struct fixture *fixture, uint64_t lsn, uint32_t crc)
{
    uint8_t key[8];
    struct msy_store_part part = {.lsn = lsn, .crc = crc};
    struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_READ);
    msy_put_be64(key, lsn);
    assert_int_equal(msy_store_get(txn, MSY_TABLE_LOG, msy_bytes(key, sizeof key), &part.bytes),
                     MESHSYNC_OK);
    bool sound = msy_store_checksum_ok(txn, &part);
    msy_store_abort(txn);
    return sound;
}

/* Where a record lies. */
static const uint8_t *place_of(struct fixture *fixture, uint64_t lsn)
{
    uint8_t key[8];
    meshsync_bytes value;
    struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_READ);
    msy_put_be64(key, lsn);
    assert_int_equal(msy_store_get(txn, MSY_TABLE_LOG, msy_bytes(key, sizeof key), &value),
                     MESHSYNC_OK);
    msy_store_abort(txn);
    return value.data;
}

/* Changes a byte in the middle of a record, in the file. */
static void spoil(const struct fixture *fixture, uint64_t lsn)
{
    char path[600];
    uint8_t wanted[8];
    uint8_t found[8];
    off_t at = 16;
    (void)snprintf(path, sizeof path, "%s/data.mdb", fixture->path);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    assert_true(fd >= 0);
    msy_put_be64(wanted, lsn << 32);
    while (pread(fd, found, sizeof found, at) == sizeof found &&
           memcmp(found, wanted, sizeof found) != 0) {
        at += 4096; /* A large record begins behind the head of a page. */
    }
    assert_memory_equal(found, wanted, sizeof found);
    at += PART_BYTES / 2;
    assert_int_equal(pread(fd, found, 1, at), 1);
    found[0] ^= 1;
    assert_int_equal(pwrite(fd, found, 1, at), 1);
    assert_int_equal(close(fd), 0);
}

static void a_right_checksum_is_remembered(void **state)
{
    struct fixture *fixture = *state;
    put_part(fixture, 1, 0);
    uint32_t crc = msy_crc32c(0, content, sizeof content);
    assert_false(read_part(fixture, 1, crc + 1));
    assert_true(read_part(fixture, 1, crc));
    assert_false(read_part(fixture, 1, crc + 1));
    assert_true(read_part(fixture, 1, crc));
    spoil(fixture, 1);
    unsigned reads = 0;
    while (read_part(fixture, 1, crc)) {
        reads += 1;
        assert_true(reads < READS_A_CHECK);
    }
    assert_true(reads > READS_A_CHECK / 2);
    for (unsigned i = 0; i < READS_A_CHECK; i++) {
        assert_false(read_part(fixture, 1, crc));
    }
}

static void the_next_opening_remembers_nothing(void **state)
{
    struct fixture *fixture = *state;
    put_part(fixture, 1, 0);
    uint32_t crc = msy_crc32c(0, content, sizeof content);
    assert_true(read_part(fixture, 1, crc));
    spoil(fixture, 1);
    assert_true(read_part(fixture, 1, crc));
    fixture_close(fixture);
    fixture_open(fixture);
    assert_false(read_part(fixture, 1, crc));
}

/* Records follow each other until one lies where an earlier one was read. */
static void another_record_at_the_place_is_checked(void **state)
{
    struct fixture *fixture = *state;
    const uint8_t *places[RECORDS_MAX] = {NULL};
    bool again = false;
    uint64_t lsn = 0;
    while (!again) {
        lsn += 1;
        assert_true(lsn < RECORDS_MAX);
        put_part(fixture, lsn, lsn - 1);
        places[lsn] = place_of(fixture, lsn);
        for (uint64_t i = 1; i < lsn; i++) {
            again = again || places[i] == places[lsn];
        }
        assert_true(again || read_part(fixture, lsn, msy_crc32c(0, content, sizeof content)));
    }
    spoil(fixture, lsn);
    assert_false(read_part(fixture, lsn, msy_crc32c(0, content, sizeof content)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_right_checksum_is_remembered, setup, teardown),
        cmocka_unit_test_setup_teardown(the_next_opening_remembers_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(another_record_at_the_place_is_checked, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
