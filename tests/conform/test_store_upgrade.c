/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests upgrades of the store format. Formats 1 and 2 had one B-tree per table, format 1 had no
 * value checksums, and format 3 kept the newest rows of one table in another table.
 *
 * Formats 1 and 2 must be readable without an upgrade, and opening any of the three for writing
 * must upgrade it. A power loss during the upgrade must lose nothing. Afterwards, a flipped bit in
 * a value of any table must be detected.
 */
#include "store_fixture.h"

#include <lmdb.h>

#include "fault/disk.h"
#include "log/schema.h"
#include "store/store_ops.h"

enum { ROWS = 300, ROW_LONG = 7, ROW_BYTES_MAX = 2056, APART = 16, CUTS = 40 };
/* All but the last, which came with format 3. */
enum { OLD_TABLES = MSY_TABLE_RECENT };

static const char *const old_tables[OLD_TABLES] = {"meta",     "spaces", "names", "log",
                                                   "by_actor", "state",  "clock", "heads",
                                                   "kills",    "digest", "peers"};

/* Most are short, one needs a page of its own. */
static meshsync_bytes row_value(uint32_t row, uint8_t value[ROW_BYTES_MAX])
{
    size_t len = row == ROW_LONG ? ROW_BYTES_MAX : row % 8;
    for (size_t i = 0; i < len; i++) {
        value[i] = (uint8_t)(row + i);
    }
    return msy_bytes(value, len);
}

static void put_old(MDB_txn *txn, MDB_dbi table, meshsync_bytes key, meshsync_bytes value,
                    bool sealed)
{
    uint8_t name[16];
    uint8_t bytes[ROW_BYTES_MAX + 4];
    memcpy(name, key.data, key.len);
    memcpy(bytes, value.data, value.len);
    msy_put_be32(bytes + value.len,
                 msy_crc32c(msy_crc32c(0, key.data, key.len), value.data, value.len));
    MDB_val name_val = {key.len, name};
    MDB_val value_val = {value.len + (sealed ? 4 : 0), bytes};
    assert_int_equal(mdb_put(txn, table, &name_val, &value_val, 0), 0);
}

/* A store as versions before this wrote it. */
static void write_old(const struct fixture *fixture, uint32_t format, size_t format_len)
{
    MDB_env *env = NULL;
    MDB_txn *txn = NULL;
    uint8_t number[8] = {0};
    assert_int_equal(mdb_env_create(&env), 0);
    assert_int_equal(mdb_env_set_maxdbs(env, MSY_TABLE_COUNT), 0);
    assert_int_equal(mdb_env_set_mapsize(env, 64u << 20), 0);
    assert_int_equal(mdb_env_open(env, fixture->path, 0, 0600), 0);
    assert_int_equal(mdb_txn_begin(env, NULL, 0, &txn), 0);
    msy_put_be32(number, format);
    for (int i = 0; i < OLD_TABLES; i++) {
        MDB_dbi table;
        bool sealed = format > 1 && i != MSY_TABLE_LOG && i != MSY_TABLE_STATE;
        assert_int_equal(mdb_dbi_open(txn, old_tables[i], MDB_CREATE, &table), 0);
        for (uint32_t row = 0; row < ROWS; row++) {
            uint8_t key[8];
            uint8_t value[ROW_BYTES_MAX];
            put_old(txn, table, msy_key_log(key, row + 1), row_value(row, value), sealed);
        }
        if (i == MSY_TABLE_META) {
            put_old(txn, table, msy_key_name(MSY_META_FORMAT), msy_bytes(number, format_len),
                    sealed);
        }
    }
    assert_int_equal(mdb_txn_commit(txn), 0);
    mdb_env_close(env);
}

static void reopen(struct fixture *fixture, bool read_only)
{
    msy_store_close(fixture->store);
    fixture->store = NULL;
    fixture->options.read_only = read_only;
    fixture_open(fixture);
}

/* The same of format 3: what it had like this one, with the last rows of BY_ACTOR apart. */
static void write_third(struct fixture *fixture)
{
    uint8_t number[4];
    reopen(fixture, false);
    struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_WRITE);
    msy_put_be32(number, 3);
    assert_int_equal(msy_store_put(txn, MSY_TABLE_META, msy_key_name(MSY_META_FORMAT),
                                   msy_bytes(number, sizeof number), MSY_PUT_ANY),
                     MESHSYNC_OK);
    for (uint32_t i = 0; i < OLD_TABLES * ROWS; i++) {
        uint8_t key[12] = "zzzz";
        uint8_t value[ROW_BYTES_MAX];
        uint32_t row = i % ROWS;
        meshsync_bytes name = msy_key_log(key + 4, row + 1);
        enum msy_table table = (enum msy_table)(i / ROWS);
        if (table == MSY_TABLE_BY_ACTOR && row + APART >= ROWS) {
            table = MSY_TABLE_RECENT;
            name = msy_bytes(key, sizeof key);
        }
        assert_int_equal(msy_store_put(txn, table, name, row_value(row, value), MSY_PUT_ANY),
                         MESHSYNC_OK);
    }
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    fixture_close(fixture);
}

static void write_format(struct fixture *fixture, uint32_t format)
{
    if (format < 3) {
        write_old(fixture, format, 4);
    } else {
        write_third(fixture);
    }
}

static void check_rows(struct fixture *fixture, uint32_t format)
{
    struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_READ);
    struct msy_store_stats stats;
    meshsync_bytes value;
    assert_int_equal(msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_FORMAT), &value),
                     MESHSYNC_OK);
    assert_int_equal(value.len, 4);
    assert_int_equal(msy_get_be32(value.data), format);
    for (uint32_t row = 0; row < ROWS; row++) {
        uint8_t key[8];
        uint8_t expected[ROW_BYTES_MAX];
        meshsync_bytes wanted = row_value(row, expected);
        for (int table = 0; table < OLD_TABLES; table++) {
            assert_int_equal(
                msy_store_get(txn, (enum msy_table)table, msy_key_log(key, row + 1), &value),
                MESHSYNC_OK);
            assert_true(msy_bytes_equal(value, wanted));
        }
    }
    msy_store_abort(txn);
    assert_int_equal(msy_store_get_stats(fixture->store, &stats), MESHSYNC_OK);
    for (int table = 0; table < OLD_TABLES; table++) {
        assert_int_equal(stats.entries[table], ROWS + (table == MSY_TABLE_META ? 1 : 0));
    }
}

static void expect_refused(struct fixture *fixture)
{
    meshsync_error error = {0};
    struct msy_store *store = NULL;
    fixture->options.read_only = true;
    assert_int_equal(msy_store_open_lmdb(&fixture->options, &store, &error), MESHSYNC_E_READ_ONLY);
    assert_non_null(strstr(error.message, "for writing once"));
}

static void test_upgrade(void **state)
{
    (void)state;
    for (uint32_t format = 1; format < MSY_SCHEMA_VERSION; format++) {
        struct fixture fixture;
        fixture_init(&fixture, FIXTURE_LMDB);
        write_format(&fixture, format);
        if (format < 3) {
            reopen(&fixture, true);
            assert_int_equal(fixture.store->checksummed, format > 1);
            check_rows(&fixture, format);
        } else {
            expect_refused(&fixture);
        }
        reopen(&fixture, false);
        check_rows(&fixture, MSY_SCHEMA_VERSION);
        reopen(&fixture, true);
        assert_true(fixture.store->checksummed);
        check_rows(&fixture, MSY_SCHEMA_VERSION);
        reopen(&fixture, false);
        fixture_put_one(&fixture, "new", "row");
        fixture_fini(&fixture);
    }
}

/* The folder is full to its cap: it opens all the same, and may be emptied. */
static void test_full_upgrade(void **state)
{
    struct fixture fixture;
    (void)state;
    fixture_init(&fixture, FIXTURE_LMDB);
    write_old(&fixture, 2, 4);
    fixture.options.bytes_max = 1 << 16;
    reopen(&fixture, false);
    check_rows(&fixture, MSY_SCHEMA_VERSION);
    fixture_fini(&fixture);
}

static void test_cut_upgrade(void **state)
{
    (void)state;
    for (uint32_t format = 1; format < MSY_SCHEMA_VERSION; format++) {
        struct fixture fixture;
        struct disk_random random = {format};
        struct disk_fates fates = {0};
        fixture_init(&fixture, FIXTURE_LMDB);
        write_format(&fixture, format);
        struct disk *disk = disk_record(fixture.path, DISK_HONEST);
        assert_non_null(disk);
        int32_t from = disk_events_count(disk);
        reopen(&fixture, false);
        fixture_close(&fixture);
        disk_stop();
        assert_true(disk_events_count(disk) > from);
        for (int cut = 0; cut < CUTS; cut++) {
            struct fixture after;
            uint64_t places = (uint64_t)(disk_events_count(disk) - from + 1);
            fixture_init(&after, FIXTURE_LMDB);
            assert_true(disk_rebuild(disk, from + (int32_t)disk_draw(&random, places), &random,
                                     &fates, after.path));
            fixture_open(&after);
            check_rows(&after, MSY_SCHEMA_VERSION);
            fixture_fini(&after);
        }
        assert_true(fates.dropped > 0 && fates.landed > 0);
        disk_free(disk);
        fixture_fini(&fixture);
    }
}

static void test_strange_format(void **state)
{
    struct fixture fixture;
    meshsync_error error;
    struct msy_store *store = NULL;
    (void)state;
    fixture_init(&fixture, FIXTURE_LMDB);
    write_old(&fixture, 1, 5);
    assert_int_equal(msy_store_open_lmdb(&fixture.options, &store, &error),
                     MESHSYNC_E_STORE_CORRUPT);
    assert_null(store);
    assert_true(error.message[0] != 0);
    fixture_fini(&fixture);
}

/* One bit of a value, or of its key, in each table: told, by look-up and by walk. */
static void test_wrong_bits(void **state)
{
    struct fixture fixture;
    (void)state;
    fixture_init(&fixture, FIXTURE_MEMORY);
    fixture_open(&fixture);
    for (int table = 0; table < OLD_TABLES; table++) {
        const meshsync_bytes key = fixture_text("key");
        const meshsync_bytes other = fixture_text("kez");
        struct msy_store_txn *txn = NULL;
        struct msy_store_iter *iter = NULL;
        meshsync_bytes value;
        meshsync_bytes found;
        if (table == MSY_TABLE_LOG || table == MSY_TABLE_STATE) {
            continue; /* They have checksums of their own. */
        }
        uint8_t raw[16];
        assert_int_equal(msy_store_begin(fixture.store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
        assert_int_equal(
            msy_store_put(txn, (enum msy_table)table, key, fixture_text("value"), MSY_PUT_ANY),
            MESHSYNC_OK);
        txn->checksummed = false;
        assert_int_equal(msy_store_get(txn, (enum msy_table)table, key, &value), MESHSYNC_OK);
        assert_int_equal(value.len, 9);
        memcpy(raw, value.data, value.len);
        assert_int_equal(
            msy_store_put(txn, (enum msy_table)table, other, msy_bytes(raw, 9), MSY_PUT_ANY),
            MESHSYNC_OK);
        raw[1] ^= 4;
        assert_int_equal(
            msy_store_put(txn, (enum msy_table)table, key, msy_bytes(raw, 9), MSY_PUT_ANY),
            MESHSYNC_OK);
        txn->checksummed = true;
        assert_int_equal(msy_store_get(txn, (enum msy_table)table, key, &value),
                         MESHSYNC_E_STORE_CORRUPT);
        assert_int_equal(msy_store_get(txn, (enum msy_table)table, other, &value),
                         MESHSYNC_E_STORE_CORRUPT);
        assert_int_equal(msy_store_iter_open(txn, (enum msy_table)table, &iter), MESHSYNC_OK);
        assert_int_equal(msy_store_next(iter, &found, &value), MESHSYNC_E_STORE_CORRUPT);
        msy_store_iter_close(iter);
        msy_store_abort(txn);
    }
    fixture_fini(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_upgrade), cmocka_unit_test(test_full_upgrade),
        cmocka_unit_test(test_cut_upgrade), cmocka_unit_test(test_strange_format),
        cmocka_unit_test(test_wrong_bits)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
