/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that the work of bulk operations follows their size. Reading a log record verifies its
 * checksum, so the work is counted in checksummed bytes, decrypted pages and hashes. */
#include "unit/replica/install_kit.h"

#include "encrypted.h"
#include "replica/common.h"
#include "replica/rebuild_leaves.h"
#include "secure/aead.h"
#include "unit/api/api_kit.h"

enum { FEW = 500, KEY_STRIDE = 7919, VALUE_BYTES = 100 };

static const uint8_t one[1] = {1};
static const uint8_t text[2 + VALUE_BYTES] = {0xc4, VALUE_BYTES};
static _Thread_local uint64_t checksummed, decrypted, hashed;

/* NOLINTBEGIN: the linker prescribes these names. */
__typeof__(msy_crc32c) __real_msy_crc32c, __wrap_msy_crc32c;
__typeof__(msy_aead_open) __real_msy_aead_open, __wrap_msy_aead_open;
__typeof__(msy_hash_short) __real_msy_hash_short, __wrap_msy_hash_short;

uint64_t __wrap_msy_hash_short(const uint8_t *key, meshsync_bytes bytes)
{
    hashed += 1;
    return __real_msy_hash_short(key, bytes);
}

uint32_t __wrap_msy_crc32c(uint32_t crc, const void *data, size_t n)
{
    checksummed += n;
    return __real_msy_crc32c(crc, data, n);
}

bool __wrap_msy_aead_open(uint8_t *out, meshsync_bytes sealed, meshsync_bytes extra,
                          const uint8_t *key)
{
    decrypted += 1;
    return __real_msy_aead_open(out, sealed, extra, key);
}
/* NOLINTEND */

static void create_space(struct kit *kit, int32_t version)
{
    const struct msy_terms terms = {.totals = true, .compactable = true, .version3 = version == 3};
    struct msy_replica_event event = {.type = MSY_REPLICA_CREATE,
                                      .bytes = msy_key_name("s"),
                                      .version = version,
                                      .terms = &terms};
    struct msy_ticket ticket;
    OK(kit_step(kit, &event).status);
    kit_ticket(kit, &ticket);
    OK(kit_schema(kit, "values", MESHSYNC_REGISTER, 0).status);
    OK(kit_schema(kit, "maps", MESHSYNC_MAP, 0).status);
    OK(kit_schema(kit, "counts", MESHSYNC_COUNTER, 0).status);
}

/* Applies an intent to the keys below `count`, in scattered order and in changes of `batch`. */
static void write_all(struct kit *kit, enum msy_intent_type type, const char *collection,
                      uint32_t count, uint32_t batch)
{
    const bool puts = type == MSY_INTENT_PUT;
    const meshsync_bytes payload =
        puts ? msy_bytes(text, sizeof text) : msy_bytes(one, type == MSY_INTENT_ADD ? 1 : 0);
    for (uint32_t first = 0; first < count; first += batch) {
        struct msy_request request;
        msy_request_init(&request, &kit->alloc);
        for (uint32_t i = first; i < first + batch; i++) {
            add_intent(&request, type, collection, i * KEY_STRIDE % count,
                       puts && strcmp(collection, "maps") == 0 ? 1 : 0, payload);
        }
        commit_request(kit, &request);
    }
}

/* `run` zeroes `checksummed` after its preparation. */
static void assert_linear(int32_t version, void (*run)(struct kit *kit, uint32_t count))
{
    uint64_t each[2];
    for (uint32_t i = 0, count = FEW; i < 2; i++, count *= 10) {
        struct kit kit;
        kit_open(&kit, 1, NULL);
        create_space(&kit, version);
        run(&kit, count);
        each[i] = checksummed / count;
        assert_verifies(&kit);
        kit_close(&kit);
    }
    assert_in_range(each[1], 1, 2 * each[0]);
}

/* ---- Repair ---- */

static void begin_repair(struct kit *kit)
{
    kit->machine->repair_pass_max = 250;
    kit->machine->repair_slice_max = 500;
    msy_store_flag_space(kit->store, kit->space);
}

static bool repair_some(struct kit *kit)
{
    tick(kit, 1, NULL);
    return msy_store_flagged_space(kit->store) != 0;
}

static void repair(struct kit *kit, uint32_t count)
{
    write_all(kit, MSY_INTENT_PUT, "values", count, FEW);
    checksummed = 0;
    begin_repair(kit);
    uint32_t ticks = 0;
    while (repair_some(kit)) {
        assert_in_range(++ticks, 1, 5 * count / kit->machine->repair_slice_max);
    }
    assert_true(ticks >= 2 * count / kit->machine->repair_slice_max);
}

static void test_repair(void **state)
{
    (void)state;
    assert_linear(3, repair);
}

/* All new keys fall into the last range. They neither fill the model nor count as damage. */
static void test_repair_beside_appends(void **state)
{
    enum { KEYS = 3000, APPENDED = 200 };
    struct kit kit;
    uint32_t appended = 0;
    size_t bytes = 0;
    (void)state;
    kit_open(&kit, 1, NULL);
    create_space(&kit, 3);
    write_all(&kit, MSY_INTENT_PUT, "values", KEYS, FEW);
    begin_repair(&kit);
    while (repair_some(&kit)) {
        put_keys(&kit, 99900000 + appended, APPENDED, VALUE_BYTES);
        appended += APPENDED;
        assert_true(appended < 20 * KEYS);
        bytes = kit.alloc.bytes_used;
    }
    assert_true(appended > KEYS);
    assert_in_range(bytes - kit.alloc.bytes_used, 1, (size_t)appended * VALUE_BYTES);
    assert_int_equal(kit.machine->stats.state_repaired, 0);
    assert_verifies(&kit);
    kit_close(&kit);
}

/* Flips a bit in each value of the last change. */
static void flip_values(struct kit *kit)
{
    uint8_t key[8];
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    struct msy_buf copy;
    struct msy_change *change = &kit->machine->change;
    msy_buf_init(&copy, &kit->alloc, INSTALL_BYTES_MAX);
    OK(msy_store_begin(kit->store, MSY_TXN_WRITE, &txn));
    OK(msy_history_record_raw(txn, kit->machine->lsn_last, &record));
    OK(msy_buf_append(&copy, record.all.data, record.all.len));
    OK(msy_change_parse(change, record.change, NULL));
    for (uint32_t i = 0; i < change->ops_count; i++) {
        copy.data[change->ops[i].payload.data + 2 - record.all.data] ^= 1;
    }
    OK(msy_store_put(txn, MSY_TABLE_LOG, msy_key_log(key, kit->machine->lsn_last),
                     msy_buf_bytes(&copy), MSY_PUT_ANY));
    OK(msy_store_commit(txn));
    msy_buf_fini(&copy);
}

/* A record that is damaged after the scans have checked it must not reach the state. */
static void test_damage_during_a_repair(void **state)
{
    struct kit kit;
    (void)state;
    kit_open(&kit, 1, NULL);
    create_space(&kit, 3);
    write_all(&kit, MSY_INTENT_PUT, "values", 4 * FEW, FEW);
    begin_repair(&kit);
    for (int i = 0; i < 5; i++) {
        assert_true(repair_some(&kit));
    }
    flip_values(&kit);
    for (int i = 0; repair_some(&kit); i++) {
        assert_true(i < 100);
    }
    assert_int_equal(kit.machine->stats.state_repaired, 0);
    flip_values(&kit);
    assert_verifies(&kit);
    kit_close(&kit);
}

/* ---- Verification ---- */

static void verify_cleared(struct kit *kit, uint32_t count)
{
    write_all(kit, MSY_INTENT_PUT, "maps", count, count);
    write_all(kit, MSY_INTENT_CLEAR, "maps", count, FEW);
    checksummed = 0;
    assert_verifies(kit);
}

static void test_verifying_cleared_maps(void **state)
{
    (void)state;
    assert_linear(3, verify_cleared);
}

static void reopen_encrypted(struct kit *kit, const char *folder)
{
    const struct msy_store_options options = {.alloc = &kit->alloc,
                                              .path = folder,
                                              .map_bytes = 256 << 20,
                                              .bytes_max = 128 << 20,
                                              .readers_max = 16,
                                              .key = TEST_KEY,
                                              .pinned_bytes_max = TEST_PINNED_BYTES};
    msy_replica_close(kit->machine);
    kit->machine = NULL;
    msy_store_close(kit->store);
    OK(msy_store_open_lmdb(&options, &kit->store, NULL));
    kit_reopen(kit);
}

/* Decrypting the log in each of the 200 passes would take about six pages per op. Decrypting
 * the start of each change again would add a fifth of a page. */
static void test_verifying_an_encrypted_store(void **state)
{
    enum { KEYS = 10000 };
    struct kit kit;
    char folder[API_PATH_BYTES_MAX];
    meshsync_verify_report report = {.ops = KEYS};
    struct msy_verify_job job = {.alloc = &kit.alloc, .pass_ops = KEYS / 200, .report = &report};
    (void)state;
    api_folder(folder);
    kit_open(&kit, 1, NULL);
    reopen_encrypted(&kit, folder);
    create_space(&kit, 3);
    write_all(&kit, MSY_INTENT_PUT, "values", KEYS, 1000);
    reopen_encrypted(&kit, folder);
    job.txn = begin_read(&kit, &job.space);
    decrypted = 0;
    OK(msy_verify_state(&job));
    msy_store_abort(job.txn);
    kit_close(&kit);
    api_remove(folder);
    assert_true(report.leaves > KEYS && report.damaged_leaves + report.damaged_indexes == 0);
    assert_in_range(decrypted, 1, KEYS + KEYS / 5);
}

/* ---- Operations that read the history of each key ---- */

static void exclude_last(struct kit *kit)
{
    struct msy_replica *machine = kit->machine;
    const struct msy_exclusion mark = {.lsn = machine->lsn_last};
    OK(msy_store_begin(kit->store, MSY_TXN_WRITE, &machine->txn));
    msy_writeset_begin(&machine->set, machine->txn);
    OK(msy_exclude(machine, msy_replica_space(machine, kit->space), &mark, 1));
    OK(msy_writeset_flush(&machine->set));
    OK(msy_store_commit(machine->txn));
    machine->txn = NULL;
}

static void exclude(struct kit *kit, uint32_t count)
{
    write_all(kit, MSY_INTENT_PUT, "values", count, count);
    write_all(kit, MSY_INTENT_PUT, "values", count, count);
    checksummed = 0;
    exclude_last(kit);
}

static void test_excluding_a_change(void **state)
{
    (void)state;
    assert_linear(3, exclude);
}

static void erase(struct kit *kit, uint32_t count)
{
    struct msy_request request;
    write_all(kit, MSY_INTENT_PUT, "values", count, count);
    checksummed = 0;
    msy_request_init(&request, &kit->alloc);
    for (uint32_t i = 0; i < count; i++) {
        add_intent(&request, MSY_INTENT_CLEAR, "values", i, 0, msy_bytes(NULL, 0));
    }
    OK(msy_erased_add(&request));
    commit_request(kit, &request);
    for (uint32_t i = 0; msy_replica_space(kit->machine, kit->space)->erasure_lsn != 0; i++) {
        assert_true(i < 100);
        tick(kit, 1000, NULL);
    }
    assert_int_equal(kit->machine->erased, count);
}

static void test_erasing(void **state)
{
    (void)state;
    assert_linear(3, erase);
}

static void reset_counters(struct kit *kit, uint32_t count)
{
    struct kit peer;
    write_all(kit, MSY_INTENT_ADD, "counts", count, count);
    kit_clone(&peer, kit);
    const uint64_t changes = digest_of(kit).changes;
    checksummed = 0;
    write_all(kit, MSY_INTENT_DELETE, "counts", count, count);
    OK(kit_bring(&peer, kit).status);
    assert_int_equal(digest_of(&peer).changes, changes + 1);
    assert_same(&peer, kit);
    kit_close(&peer);
}

static void test_resetting_counters(void **state)
{
    (void)state;
    assert_linear(2, reset_counters);
}

/* ---- Overwriting what a peer has written in bulk ---- */

/* Checks how many values the only op of the last change supersedes. */
static void assert_kills(struct kit *kit, uint32_t count)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    OK(msy_store_begin(kit->store, MSY_TXN_READ, &txn));
    OK(msy_history_record_raw(txn, kit->machine->lsn_last, &record));
    OK(msy_change_parse(&kit->machine->change, record.change, NULL));
    assert_int_equal(kit->machine->change.ops[0].kills_count, count);
    msy_store_abort(txn);
}

static void join(struct kit *kit, struct kit *founder)
{
    struct msy_ticket ticket;
    kit_ticket(founder, &ticket);
    struct msy_replica_event event = {.type = MSY_REPLICA_JOIN, .ticket = &ticket};
    kit->space = kit_step(kit, &event).space;
    assert_int_equal(kit_bring(kit, founder).pending, 0);
}

/* Single puts do not read the peer's last load, and read the earlier ones only once. */
static void overwrite_loads(uint32_t loads, uint32_t keys, bool encrypts)
{
    enum { PUTS = 60, HASHES_PER_PUT_MAX = 50, ONE_BYTE_LSNS = 128 };
    struct kit author, kit;
    char folder[API_PATH_BYTES_MAX];
    api_folder(folder);
    kit_open(&author, 1, NULL);
    kit_open(&kit, 2, NULL);
    if (encrypts) {
        reopen_encrypted(&kit, folder);
    }
    create_space(&author, 3);
    join(&kit, &author);
    write_all(&author, MSY_INTENT_ADD, "counts", ONE_BYTE_LSNS, 1);
    for (uint32_t i = 0; i < 2 * loads; i++) {
        put_keys(&author, i % 2 * keys / 2, keys / 2, 1);
    }
    assert_int_equal(kit_bring(&kit, &author).pending, 0);
    hashed = 0;
    for (uint32_t i = 0; i < PUTS; i++) {
        put_keys(&kit, i * KEY_STRIDE % keys, 1, 1);
        assert_kills(&kit, loads);
    }
    assert_in_range(hashed, 1, (loads - 1) * keys + PUTS * HASHES_PER_PUT_MAX);
    const size_t busy_bytes = kit.alloc.bytes_used;
    tick(&kit, 1000, NULL);
    tick(&kit, 1000, NULL);
    assert_true((loads - 1) * keys <= 1 << 16 || kit.alloc.bytes_used + (1 << 20) < busy_bytes);
    kit_close(&kit);
    kit_close(&author);
    api_remove(folder);
}

static void test_overwriting_the_loads_of_a_peer(void **state)
{
    (void)state;
    overwrite_loads(1, 8000, false);
    overwrite_loads(3, 34000, false);
    overwrite_loads(2, 8000, true);
}

/* ---- Long histories ---- */

static void poll_queue(struct kit *kit, uint32_t count)
{
    write_all(kit, MSY_INTENT_PUT, "values", count, FEW);
    write_all(kit, MSY_INTENT_DELETE, "values", count, FEW);
    checksummed = 0;
    for (uint32_t i = 0; i < count / 20; i++) {
        struct msy_store_txn *txn = NULL;
        struct msy_view view;
        struct msy_scanner walk;
        meshsync_entry entry;
        write_all(kit, MSY_INTENT_ADD, "counts", 1, 1);
        OK(msy_store_begin(kit->store, MSY_TXN_READ, &txn));
        OK(msy_view_init(&view, &kit->alloc, txn, NULL, kit->space, NULL));
        OK(msy_scanner_open(&walk, &view, msy_key_name("values"), NULL, NULL));
        assert_int_equal(msy_scanner_next(&walk, &entry, NULL), MESHSYNC_E_END);
        msy_scanner_close(&walk);
        msy_view_fini(&view);
        msy_store_abort(txn);
    }
}

static void receive_deletes(struct kit *kit, uint32_t count)
{
    struct kit newcomer;
    for (uint32_t i = 1; i <= count / 5; i++) {
        struct msy_request request;
        msy_request_init(&request, &kit->alloc);
        add_intent(&request, MSY_INTENT_DELETE, "maps", 0, 0, msy_bytes(NULL, 0));
        add_intent(&request, MSY_INTENT_PUT, "maps", 0, i, msy_bytes(one, 1));
        add_intent(&request, MSY_INTENT_DELETE, "counts", 0, 0, msy_bytes(NULL, 0));
        add_intent(&request, MSY_INTENT_ADD, "counts", 0, 0, msy_bytes(one, 1));
        commit_request(kit, &request);
    }
    kit_open(&newcomer, 2, NULL);
    checksummed = 0;
    join(&newcomer, kit);
    const uint64_t joining = checksummed;
    assert_verifies(&newcomer);
    kit_close(&newcomer);
    checksummed = joining;
}

static void test_long_histories(void **state)
{
    (void)state;
    assert_linear(3, poll_queue);
    assert_linear(2, receive_deletes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_repair),
        cmocka_unit_test(test_repair_beside_appends),
        cmocka_unit_test(test_damage_during_a_repair),
        cmocka_unit_test(test_verifying_cleared_maps),
        cmocka_unit_test(test_verifying_an_encrypted_store),
        cmocka_unit_test(test_excluding_a_change),
        cmocka_unit_test(test_erasing),
        cmocka_unit_test(test_long_histories),
        cmocka_unit_test(test_resetting_counters),
        cmocka_unit_test(test_overwriting_the_loads_of_a_peer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
