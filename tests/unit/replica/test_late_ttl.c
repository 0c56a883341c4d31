/* SPDX-License-Identifier: Apache-2.0 */
/* A damaged record delays a TTL that arrives late only until the record is repaired. */
#include "install_kit.h"

enum { TTL_MS = 100 };

static void put_default(struct kit *kit)
{
    struct msy_request request;
    const struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                      .collection = msy_key_name("values"),
                                      .path = msy_bytes("a\0\1", 3),
                                      .payload = msy_bytes("\1", 1),
                                      .ttl_origin = MSY_ORIGIN_NOW};
    msy_request_init(&request, &kit->alloc);
    OK(msy_request_add(&request, &intent));
    commit_request(kit, &request);
}

static void set_ttl(struct kit *kit)
{
    static const uint8_t policy[] = {0x97, 1, 0, 0, TTL_MS, 0, 0, 0x90};
    const meshsync_value value = {.type = MESHSYNC_VALUE_MSGPACK, .bytes = {policy, sizeof policy}};
    struct msy_buf payload;
    msy_buf_init(&payload, &kit->alloc, INSTALL_BYTES_MAX);
    OK(msy_value_encode(&value, &payload, NULL));
    OK(kit_put(kit, "", msy_key_name("policy"), msy_key_name("values"), msy_buf_bytes(&payload))
           .status);
    msy_buf_fini(&payload);
}

/* Damages the hash in a log record, or repairs it again. */
static void flip_hash(struct kit *kit, uint64_t lsn)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    uint8_t key[8], bytes[1024];
    OK(msy_store_begin(kit->store, MSY_TXN_WRITE, &txn));
    OK(msy_history_record_raw(txn, lsn, &record));
    assert_true(record.all.len <= sizeof bytes);
    memcpy(bytes, record.all.data, record.all.len);
    bytes[record.hash + 20 - record.all.data] ^= 1;
    OK(msy_store_put(txn, MSY_TABLE_LOG, msy_key_log(key, lsn), msy_bytes(bytes, record.all.len),
                     MSY_PUT_ANY));
    OK(msy_store_commit(txn));
}

static void wait_minutes(struct kit *kit, uint32_t minutes)
{
    for (uint32_t i = 0; i < minutes; i++) {
        tick(kit, 60000, NULL);
    }
}

static void test_expiry_resumes_after_a_repair(void **state)
{
    (void)state;
    for (uint64_t back = 0; back < 2; back++) { /* The policy's record, then the value's. */
        struct kit node, admin;
        kit_open(&node, 1, NULL);
        OK(kit_create(&node, msy_key_name("s")).status);
        OK(kit_schema(&node, "values", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW).status);
        kit_clone(&admin, &node);
        set_ttl(&admin);
        node.now_ms = admin.now_ms + 1000;
        put_default(&node);
        OK(kit_bring(&node, &admin).status);
        const uint64_t lsn = node.machine->lsn_last - back;
        const uint64_t entries = digest_of(&node).entries;
        flip_hash(&node, lsn);
        wait_minutes(&node, 5);
        flip_hash(&node, lsn);
        assert_int_equal(digest_of(&node).entries, entries);
        wait_minutes(&node, back == 0 ? 3 : 61);
        assert_int_equal(digest_of(&node).entries, entries - 1);
        assert_verifies(&node);
        kit_close(&admin);
        kit_close(&node);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_expiry_resumes_after_a_repair)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
