/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that the history of a key costs the same in a transaction of any size, and that the indexes
 * which achieve this change no result. Work is counted in checksummed and decrypted bytes. */
#include <meshsync/dependents.h>
#include <stdio.h>

#include "encrypted.h"
#include "node/common.h"
#include "secure/aead.h"
#include "unit/api/api_kit.h"

enum { FEW = 500, KEY_STRIDE = 7919, VALUE_BYTES = 400, REPEATS = 20, TEXT_BYTES = 256 };

static meshsync_error error;
static char folder[API_PATH_BYTES_MAX];
static meshsync_node *node;
static meshsync_space *space;
static _Thread_local uint64_t work;
static struct {
    char name[16];
    meshsync_bytes part;
} keys[10 * FEW];
static meshsync_path paths[10 * FEW];

/* NOLINTBEGIN: the linker prescribes these names. */
__typeof__(msy_crc32c) __real_msy_crc32c, __wrap_msy_crc32c;
__typeof__(msy_aead_open) __real_msy_aead_open, __wrap_msy_aead_open;

uint32_t __wrap_msy_crc32c(uint32_t crc, const void *data, size_t n)
{
    work += n;
    return __real_msy_crc32c(crc, data, n);
}

bool __wrap_msy_aead_open(uint8_t *out, meshsync_bytes sealed, meshsync_bytes extra,
                          const uint8_t *key)
{
    work += sealed.len;
    return __real_msy_aead_open(out, sealed, extra, key);
}
/* NOLINTEND */

static void open_node(bool encrypted)
{
    api_folder(folder);
    meshsync_options options = api_options(folder);
    if (encrypted) {
        test_encrypt(&options);
        options.pinned_bytes_max = TEST_PINNED_BYTES;
    }
    API_OK(meshsync_node_open(&options, &node, &error));
    space = api_space(node);
}

static void close_node(void)
{
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
}

/* Each value starts with its key. */
static void put(meshsync_txn *txn, const char *collection, const meshsync_path *path)
{
    uint8_t bytes[VALUE_BYTES] = {0};
    const meshsync_value value = {.type = MESHSYNC_VALUE_BYTES, .bytes = {bytes, sizeof bytes}};
    const meshsync_bytes last = path->parts[path->parts_count - 1];
    memcpy(bytes, last.data, last.len);
    API_OK(meshsync_txn_put(txn, collection, path, &value, NULL, &error));
}

static meshsync_txn *begin_load(uint32_t count)
{
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(space, &txn, &error));
    for (uint32_t i = 0; i < count; i++) {
        put(txn, "r", &paths[i * KEY_STRIDE % count]);
    }
    return txn;
}

static void load(uint32_t count)
{
    API_OK(meshsync_txn_commit(begin_load(count), NULL, NULL, &error));
    assert_int_equal(msy_store_flush(api_own(node)->store), MESHSYNC_OK);
}

static void erase(uint32_t count)
{
    const meshsync_erasure erasure = {sizeof erasure, "r", paths, count, NULL, 0};
    API_OK(meshsync_erase(space, &erasure, NULL, &error));
}

/* Lists the values of puts, "x" for an erased value and "-" for any other op. A change ends with
 * "!" if it is an erasure, and otherwise with ";". */
static meshsync_status describe(const char *collection, const meshsync_path *path, char *text)
{
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    meshsync_status status = meshsync_history_open(space, collection, path, &history, &error);
    while (status == MESHSYNC_OK &&
           (status = meshsync_history_next(history, &change, &error)) == MESHSYNC_OK) {
        for (const meshsync_history_op *op = change.ops; op < change.ops + change.ops_count; op++) {
            const char *other = op->type == MESHSYNC_EVENT_ERASED ? "x" : "-";
            text = stpcpy(text, op->value.type == MESHSYNC_VALUE_BYTES
                                    ? (const char *)op->value.bytes.data
                                    : other);
        }
        text = stpcpy(text, change.erasure != 0 ? "!" : ";");
    }
    *text = '\0';
    meshsync_history_close(history);
    return status;
}

/* The first calls read whole changes, and the later ones use indexes. */
static void assert_history(const char *collection, const char *key, const char *field,
                           const char *expected)
{
    meshsync_bytes parts[2];
    const meshsync_path path = api_path(parts, key, field);
    for (int i = 0; i < REPEATS; i++) {
        char text[TEXT_BYTES];
        assert_int_equal(describe(collection, &path, text), MESHSYNC_E_END);
        assert_string_equal(text, expected);
    }
}

/* ---- Cost ---- */

/* `run` zeroes `work` after its preparation. */
static void assert_linear(bool encrypted, void (*run)(uint32_t count))
{
    uint64_t each[2];
    for (uint32_t i = 0, count = FEW; i < 2; i++, count *= 10) {
        open_node(encrypted);
        run(count);
        each[i] = work / count;
        close_node();
    }
    /* Only the smaller encrypted store fits in the page cache, so allow a few pages per key. */
    assert_in_range(each[1], 1, 2 * each[0] + (encrypted ? 4 * 4096 : 0));
}

static void read_all(uint32_t count, const char *rest)
{
    work = 0;
    for (uint32_t i = 0; i < count; i++) {
        char text[TEXT_BYTES], expected[TEXT_BYTES];
        const uint32_t key = i * KEY_STRIDE % count;
        assert_int_equal(describe("r", &paths[key], text), MESHSYNC_E_END);
        (void)snprintf(expected, sizeof expected, "%.15s;%s", keys[key].name, rest);
        assert_string_equal(text, expected);
    }
}

static void after_a_load(uint32_t count)
{
    load(count);
    read_all(count, "");
}

/* Every history also examines the last erasure. */
static void after_an_erasure(uint32_t count)
{
    load(count);
    erase(count);
    load(count);
    read_all(count, "--!x;");
}

static void test_every_key(void **state)
{
    (void)state;
    assert_linear(false, after_a_load);
    assert_linear(false, after_an_erasure);
    assert_linear(true, after_an_erasure);
}

static int32_t refuse_copy(void *user, const meshsync_dependent *dependent)
{
    (void)user;
    (void)dependent;
    return 1;
}

static void search(uint32_t count)
{
    const meshsync_erasure erasure = {sizeof erasure, "r", paths, count, NULL, 0};
    const meshsync_dependents_options options = {.size = sizeof options, .found = refuse_copy};
    load(count);
    work = 0;
    API_OK(meshsync_erasure_copies(space, &erasure, &options, &error));
}

static void test_search_for_copies(void **state)
{
    (void)state;
    assert_linear(false, search);
}

/* ---- Results ---- */

static void put_field(meshsync_txn *txn, const char *key, const char *field)
{
    meshsync_bytes parts[2];
    const meshsync_path path = api_path(parts, key, field);
    put(txn, "m", &path);
}

static void test_ancestors_and_descendants(void **state)
{
    (void)state;
    open_node(false);
    meshsync_txn *txn = begin_load(FEW);
    put_field(txn, "k1", "b");
    put_field(txn, "k10", "c");
    put_field(txn, "k1", "a");
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    txn = begin_load(FEW);
    API_OK(meshsync_txn_delete(txn, "m", &paths[1], NULL, &error));
    put_field(txn, "k1", "b");
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    assert_history("m", "k1", NULL, "-b;ab;");
    assert_history("m", "k1", "a", "-;a;");
    assert_history("m", "k1", "b", "-b;b;");
    assert_history("m", "k10", NULL, "c;");
    assert_history("r", "k1", NULL, "k1;k1;");
    close_node();
}

static void test_erasing_an_indexed_change(void **state)
{
    (void)state;
    open_node(false);
    load(FEW);
    assert_history("r", "k0", NULL, "k0;");
    erase(1);
    assert_history("r", "k0", NULL, "--!x;");
    assert_history("r", "k1", NULL, "k1;");
    close_node();
}

/* ---- Memory ---- */

static void test_failed_allocations(void **state)
{
    (void)state;
    open_node(false);
    struct msy_alloc *alloc = &api_own(node)->alloc;
    struct msy_change_indexes *indexes = &api_own(node)->change_indexes;
    load(FEW);
    for (uint64_t fail_at = 1, left = 0; left == 0; fail_at++) {
        bool failed = false;
        alloc->fail_at = fail_at;
        for (int i = 0; i < REPEATS; i++) {
            char text[TEXT_BYTES];
            const meshsync_status status = describe("r", &paths[0], text);
            assert_true(status == MESHSYNC_E_END ? strcmp(text, "k0;") == 0
                                                 : status == MESHSYNC_E_NO_MEMORY && !failed);
            failed = failed || status != MESHSYNC_E_END;
        }
        left = alloc->fail_at;
        alloc->fail_at = 0;
        msy_change_indexes_fini(indexes);
    }
    close_node();
}

static void test_memory_limit(void **state)
{
    enum { LOADS = 12, LIMIT_BYTES = 16 << 20 };
    char expected[TEXT_BYTES], *end = expected;
    (void)state;
    open_node(false);
    for (int i = 0; i < LOADS; i++) {
        load(10 * FEW);
        end = stpcpy(end, "k7;");
    }
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    meshsync_options options = api_options(folder);
    options.memory_bytes_max = LIMIT_BYTES;
    API_OK(meshsync_node_open(&options, &node, &error));
    API_OK(meshsync_space_find(node, "s", &space, &error));
    assert_history("r", "k7", NULL, expected);
    assert_in_range(api_own(node)->change_indexes.bytes_kept, LIMIT_BYTES / 16, LIMIT_BYTES / 8);
    close_node();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_key),
        cmocka_unit_test(test_search_for_copies),
        cmocka_unit_test(test_ancestors_and_descendants),
        cmocka_unit_test(test_erasing_an_indexed_change),
        cmocka_unit_test(test_failed_allocations),
        cmocka_unit_test(test_memory_limit),
    };
    for (uint32_t i = 0; i < 10 * FEW; i++) {
        (void)snprintf(keys[i].name, sizeof keys[i].name, "k%u", i);
        paths[i] = api_path(&keys[i].part, keys[i].name, NULL);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
