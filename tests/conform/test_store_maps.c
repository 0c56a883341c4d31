/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that a store from a system with another page size keeps its checks, that a map grows
 * while a reader holds a snapshot, and that an unknown LMDB is not written to. */
#include "conform/store_fixture.h"

#include <fcntl.h>

#include "store/journaled.h"
#include "store/lmdb_carve.h"
#include "store/lmdb_map_size.h"
#include "store/lmdb_store.h"

#define OK(call) assert_int_equal(call, 0)
enum { ROWS = 1500, PAGE_SIZE_AT = 40 };

/* LMDB adopts the page size of an existing file, so this rewrites an empty one. */
static int create_with_pages(const char *file, uint32_t page_bytes)
{
    uint8_t meta[MSY_PAGE_ROOT_BYTES];
    MDB_dbi tables[MSY_TABLE_COUNT];
    MDB_env *env = NULL;
    bool apart = false;
    OK(mdb_env_create(&env));
    OK(mdb_env_open(env, file, MDB_NOSUBDIR | MDB_NOLOCK, 0600));
    mdb_env_close(env);
    const int fd = open(file, O_RDWR);
    assert_int_equal(read(fd, meta, sizeof meta), sizeof meta);
    memcpy(meta + PAGE_SIZE_AT, &page_bytes, sizeof page_bytes);
    OK(ftruncate(fd, 0));
    OK(ftruncate(fd, 2 * (off_t)page_bytes));
    for (; meta[0] < 2; meta[0]++) {
        assert_int_equal(pwrite(fd, meta, sizeof meta, meta[0] * (off_t)page_bytes), sizeof meta);
    }
    OK(mdb_env_create(&env));
    OK(mdb_env_set_maxdbs(env, MSY_TABLE_COUNT));
    OK(mdb_env_open(env, file, MDB_NOSUBDIR | MDB_NOLOCK, 0600));
    OK(msy_lmdb_open_tables(env, 0, tables, &apart));
    mdb_env_close(env);
    return fd;
}

static meshsync_status put_rows(struct fixture *fixture, enum msy_table table, size_t len)
{
    static const uint8_t value[1000] = {1};
    struct msy_store_txn *txn = fixture_begin(fixture, MSY_TXN_WRITE);
    meshsync_status status = MESHSYNC_OK;
    for (int i = 0; i < ROWS && status == MESHSYNC_OK; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "row%d", i);
        status = msy_store_put(txn, table, fixture_text(key), msy_bytes(value, len), MSY_PUT_ANY);
    }
    msy_store_fail(txn, status);
    return msy_store_commit(txn);
}

static void count_row(void *user, meshsync_bytes key, meshsync_bytes value)
{
    (void)value;
    *(int *)user += key.len > 3 && memcmp(key.data, "row", 3) == 0;
}

static void check_page_size(uint32_t page_bytes)
{
    static const uint8_t zeros[MSY_PAGE_ROOT_BYTES] = {0};
    struct fixture fixture;
    struct msy_store_txn *shared = NULL;
    meshsync_bytes value;
    char file[600];
    fixture_init(&fixture, FIXTURE_LMDB);
    fixture.options.key = NULL;
    (void)snprintf(file, sizeof file, "%s/data.mdb", fixture.path);
    const int fd = create_with_pages(file, page_bytes);
    fixture_open(&fixture);
    OK(put_rows(&fixture, MSY_TABLE_META, 40)); /* Gives the main tree a branch page. */
    OK(put_rows(&fixture, MSY_TABLE_NAMES, 40));
    fixture_put_one(&fixture, "key", "value");
    fixture_close(&fixture);

    fixture.options.read_only = true;
    fixture_open(&fixture);
    struct msy_store_txn *txn = fixture_begin(&fixture, MSY_TXN_READ);
    struct msy_lmdb_txn *tree = (struct msy_lmdb_txn *)msy_store_on_disk(txn);
    assert_int_equal(tree->store->page_bytes, page_bytes);
    OK(msy_store_share(txn, &shared));
    fixture_expect(shared, "key", "value");
    /* LMDB itself would accept a page with the wrong number. */
    const uint64_t leaf = msy_tree_of(tree, MSY_TABLE_STATE)->root;
    assert_int_equal(pwrite(fd, zeros, 8, (off_t)(leaf * page_bytes)), 8);
    assert_int_equal(msy_store_get(txn, MSY_TABLE_STATE, fixture_text("key"), &value),
                     MESHSYNC_E_STORE_CORRUPT);
    msy_store_abort(shared);
    msy_store_abort(txn);
    fixture_close(&fixture);

    for (int round = 0; round < 2; round++) { /* The second has no meta page to tell the size. */
        int count = 0;
        OK(msy_lmdb_carve(&fixture.alloc, file, NULL, count_row, &count));
        assert_true(count >= ROWS);
        assert_int_equal(pwrite(fd, zeros, sizeof zeros, 0), sizeof zeros);
    }
    OK(close(fd));
    fixture_fini(&fixture);
}

static void every_page_size_is_checked_and_salvaged(void **state)
{
    (void)state;
    check_page_size(4096);
    check_page_size(16384);
    check_page_size(32768);
}

static void check_growth(enum fixture_kind kind)
{
    struct fixture fixture, reader;
    fixture_init(&fixture, kind);
    fixture.options.map_bytes = 1 << 20;
    fixture_open(&fixture);
    fixture_put_one(&fixture, "key", "old");
    reader = fixture;
    reader.options.read_only = true;
    fixture_open(&reader);
    struct msy_store_txn *old = fixture_begin(&reader, MSY_TXN_READ);
    fixture_put_one(&fixture, "key", "newer");
    assert_int_equal(put_rows(&fixture, MSY_TABLE_NAMES, 1000), MESHSYNC_E_STORE_FULL);
    assert_false(msy_store_grow_map(fixture.store, UINT64_C(1) << 56));
    for (uint64_t round = 0; round < 3; round++) {
        assert_true(msy_store_grow_map(fixture.store, round << 24));
        OK(put_rows(&fixture, MSY_TABLE_NAMES, 1000));
        fixture_put_one(&fixture, "key", "newest");
    }
    fixture_expect(old, "key", "old");
    msy_store_abort(old);
    fixture_expect_one(&reader, "key", "newest");
    fixture_close(&reader);
    fixture_fini(&fixture);
}

static void a_map_grows_beside_a_reader(void **state)
{
    (void)state;
    check_growth(FIXTURE_LMDB);
    check_growth(FIXTURE_ENCRYPTED);
}

/* Another build of LMDB may have a word more or less anywhere before its list of spare buffers. */
static void buffers_of_another_layout_stay_untouched(void **state)
{
    enum { WORDS = 40, SPARE_WORD = 24 };
    struct fixture fixture;
    struct msy_store_txn *writer = NULL;
    (void)state;
    fixture_init(&fixture, FIXTURE_LMDB);
    fixture.options.key = NULL;
    fixture_open(&fixture);
    struct msy_store *base = journaled_store(fixture.store)->tree;
    struct msy_lmdb_store *tree = (struct msy_lmdb_store *)base;
    OK(msy_store_begin(base, MSY_TXN_WRITE, &writer));
    MDB_env *env = tree->env;
    for (size_t at = 0; sizeof(void *) == 8 && at <= SPARE_WORD; at++) {
        for (int shift = -1; shift <= 1; shift += 2) {
            uintptr_t words[WORDS] = {0};
            memcpy(words, env, at * sizeof *words);
            memcpy(words + at + (shift > 0), (uintptr_t *)env + at + (shift < 0),
                   (SPARE_WORD + 4 - at) * sizeof *words);
            tree->env = (MDB_env *)words;
            assert_false(msy_lmdb_wipe_buffers(tree));
        }
    }
    tree->env = env;
    assert_true(msy_lmdb_wipe_buffers(tree));
    msy_store_abort(writer);
    fixture_fini(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_page_size_is_checked_and_salvaged),
        cmocka_unit_test(a_map_grows_beside_a_reader),
        cmocka_unit_test(buffers_of_another_layout_stay_untouched),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
