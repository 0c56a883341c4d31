/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for tests that move changes and images between replica state machines by hand. */
#ifndef TESTS_UNIT_INSTALL_KIT_H
#define TESTS_UNIT_INSTALL_KIT_H

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/path_encoding.h"
#include "log/space_copy.h"
#include "replica/machine.h"
#include "replica_kit.h"
#include "state/image_read.h"
#include "wire/msgpack_check.h"

#define OK(call) assert_int_equal((call), MESHSYNC_OK)

enum { INSTALL_BYTES_MAX = 64 << 20, INSTALL_STEPS_MAX = 1000000 };

/* Ends a step after a number of units. */
struct units {
    struct msy_replica_limiter limiter;
    uint32_t left;
};

static inline bool units_enough(struct msy_replica_limiter *limiter)
{
    struct units *units = (struct units *)limiter;
    units->left -= units->left > 0 ? 1 : 0;
    return units->left == 0;
}

/* What the background work of a node has reported. */
struct reports {
    uint32_t swaps, alarms;
    enum msy_staged_result staged;
    uint64_t delay_ms;
    char alarm[sizeof((meshsync_error *)NULL)->message];
};

static inline void note_effects(const struct kit *kit, struct reports *reports)
{
    for (uint32_t i = 0; i < kit->effects.count && reports != NULL; i++) {
        const struct msy_replica_effect *effect = &kit->effects.items[i];
        reports->swaps += effect->type == MSY_REPLICA_SWAPPED ? 1 : 0;
        if (effect->type == MSY_REPLICA_ALARM) {
            reports->alarms += 1;
            memcpy(reports->alarm, effect->error.message, sizeof reports->alarm);
        }
        if (effect->staged != 0) {
            reports->staged = effect->staged;
            reports->delay_ms = effect->lsn_last;
        }
    }
}

static inline meshsync_status try_event(struct kit *kit, const struct msy_replica_event *event,
                                        struct reports *reports)
{
    const meshsync_status status =
        msy_replica_step(kit->machine, event, 1, ++kit->now_ms, NULL, NULL, &kit->effects);
    note_effects(kit, reports);
    return status;
}

static inline meshsync_status try_work(struct kit *kit, uint32_t count, struct reports *reports)
{
    struct units units = {{units_enough}, count};
    const struct msy_replica_event event = {.type = MSY_REPLICA_WORK, .limiter = &units.limiter};
    return try_event(kit, &event, reports);
}

static inline void finish_work(struct kit *kit, struct reports *reports)
{
    for (uint32_t i = 0; msy_replica_has_work(kit->machine); i++) {
        assert_true(i < INSTALL_STEPS_MAX);
        OK(try_work(kit, 200, reports));
    }
}

static inline void tick(struct kit *kit, uint64_t after_ms, struct reports *reports)
{
    const struct msy_replica_event event = {.type = MSY_REPLICA_TICK};
    kit->now_ms += after_ms;
    OK(try_event(kit, &event, reports));
}

/* Begins a read, and gets the number of the current copy. */
static inline struct msy_store_txn *begin_read(struct kit *kit, uint32_t *copy)
{
    struct msy_store_txn *txn = NULL;
    OK(msy_store_begin(kit->store, MSY_TXN_READ, &txn));
    OK(msy_space_copy(txn, kit->space, copy));
    return txn;
}

static inline meshsync_digest digest_of(struct kit *kit)
{
    meshsync_digest digest = {.size = sizeof digest};
    uint32_t copy = 0;
    struct msy_store_txn *txn = begin_read(kit, &copy);
    OK(msy_space_digest(txn, copy, &digest));
    msy_store_abort(txn);
    return digest;
}

static inline struct msy_install_note note_of(struct kit *kit)
{
    struct msy_install_note note;
    uint32_t copy = 0;
    struct msy_store_txn *txn = begin_read(kit, &copy);
    OK(msy_install_note_get(txn, copy, &note));
    msy_store_abort(txn);
    return note;
}

static inline void assert_same(struct kit *a, struct kit *b)
{
    const meshsync_digest left = digest_of(a);
    const meshsync_digest right = digest_of(b);
    assert_memory_equal(left.clock, right.clock, sizeof left.clock);
    assert_int_equal(left.entries, right.entries);
    assert_int_equal(left.changes, right.changes);
    assert_memory_equal(left.digest, right.digest, sizeof left.digest);
}

static inline void assert_verifies(struct kit *kit)
{
    meshsync_verify_report report = {.size = sizeof report};
    meshsync_error error = {0};
    uint32_t copy = 0;
    struct msy_store_txn *txn = begin_read(kit, &copy);
    if (msy_verify_space(&kit->alloc, txn, copy, &report, &error) != MESHSYNC_OK) {
        fail_msg("%s", error.message);
    }
    msy_store_abort(txn);
}

/* Fails if the store has rows of any other copy or staging area, or of an unfinished job. */
static inline void assert_no_leftovers(struct kit *kit)
{
    uint32_t copy = 0;
    struct msy_store_txn *txn = begin_read(kit, &copy);
    for (int table = MSY_TABLE_SPACES; table <= MSY_TABLE_PEERS; table++) {
        struct msy_store_each row = {.txn = txn, .table = (enum msy_table)table};
        while (msy_store_each(&row)) {
            const uint8_t *number = table == MSY_TABLE_LOG ? row.value.data + 2 : row.key.data;
            if (table != MSY_TABLE_NAMES || msy_get_be32(number) != 0) { /* TTL queue, stubs. */
                assert_int_equal(msy_get_be32(number), copy);
            }
            assert_false(table == MSY_TABLE_NAMES &&
                         (row.key.data[4] == MSY_NAME_ROW_STAGING ||
                          row.key.data[4] == MSY_NAME_ROW_INSTALL_TASK));
        }
        OK(row.status);
    }
    msy_store_abort(txn);
}

/* ---- Writing ---- */

/* Adds an intent for the path "k<key>", or "k<key>/f<field>" if `field` is not 0. */
static inline void add_intent(struct msy_request *request, enum msy_intent_type type,
                              const char *collection, uint32_t key, uint32_t field,
                              meshsync_bytes payload)
{
    uint8_t path[64];
    char text[16];
    struct msy_intent intent = {.type = type, .collection = msy_key_name(collection)};
    (void)snprintf(text, sizeof text, "k%u", key);
    assert_true(msy_path_append(path, &intent.path.len, sizeof path, msy_key_name(text)));
    (void)snprintf(text, sizeof text, "f%u", field);
    assert_true(field == 0 ||
                msy_path_append(path, &intent.path.len, sizeof path, msy_key_name(text)));
    intent.path.data = path;
    intent.payload = payload;
    OK(msy_request_add(request, &intent));
}

static inline void commit_request(struct kit *kit, struct msy_request *request)
{
    struct msy_replica_event event = {
        .type = MSY_REPLICA_COMMIT, .space = kit->space, .request = request};
    const struct msy_replica_effect done = kit_step(kit, &event);
    if (done.status != MESHSYNC_OK) {
        fail_msg("%s", done.error.message);
    }
    assert_int_equal(done.space, kit->space);
    msy_request_fini(request);
}

/* Writes `count` keys of "values" in one change. Each value has `bytes` bytes. */
static inline void put_keys(struct kit *kit, uint32_t first, uint32_t count, uint32_t bytes)
{
    uint8_t value[4096];
    struct msy_request request;
    struct msy_buf payload;
    msy_request_init(&request, &kit->alloc);
    msy_buf_init(&payload, &kit->alloc, INSTALL_BYTES_MAX);
    msy_prng_fill(&kit->prng, value, bytes);
    OK(msy_mp_put_bin(&payload, msy_bytes(value, bytes)));
    for (uint32_t i = 0; i < count; i++) {
        add_intent(&request, MSY_INTENT_PUT, "values", first + i, 0, msy_buf_bytes(&payload));
    }
    msy_buf_fini(&payload);
    commit_request(kit, &request);
}

/* Signs a snapshot if the node may, and discards what it can. */
static inline void compact(struct kit *kit)
{
    struct units units = {{units_enough}, 0};
    struct msy_replica_event event = {.type = MSY_REPLICA_COMPACT,
                                      .space = kit->space,
                                      .lsn = kit->machine->lsn_last + 1,
                                      .ask_bytes = 1,
                                      .limiter = &units.limiter};
    for (uint32_t i = 0, round = 0; round < 2; i++) {
        assert_true(i < 10000);
        units.left = 1000;
        const struct msy_replica_effect done = kit_step(kit, &event);
        OK(done.status);
        round += done.space == 0 ? 1 : 0;
        finish_work(kit, NULL);
    }
}

/* ---- Syncing ---- */

/* Sends the stored changes after the LSN `after` that have all their ops. */
static inline void send_changes(struct kit *to, struct kit *from, uint64_t after)
{
    struct msy_record record;
    struct msy_buf bytes;
    uint32_t copy = 0;
    struct msy_replica_event event = {.type = MSY_REPLICA_CHANGES, .space = to->space};
    struct msy_store_txn *txn = begin_read(from, &copy);
    msy_buf_init(&bytes, &from->alloc, INSTALL_BYTES_MAX);
    for (uint64_t lsn = after + 1; msy_history_record_from(txn, &lsn, &record) == MESHSYNC_OK;
         lsn++) {
        if (record.space == copy && !msy_record_lacks_ops(&record)) {
            OK(msy_buf_append_be32(&bytes, (uint32_t)record.change.len));
            OK(msy_buf_append(&bytes, record.change.data, record.change.len));
        }
    }
    msy_store_abort(txn);
    event.bytes = msy_buf_bytes(&bytes);
    to->now_ms = from->now_ms > to->now_ms ? from->now_ms : to->now_ms;
    OK(kit_step(to, &event).status);
    msy_buf_fini(&bytes);
}

/* One image on its way from a node. */
struct download {
    struct kit *from;
    uint8_t sender[32];
    struct msy_buf bytes; /* The certificate. */
    struct msy_cert cert;
    uint8_t digest[MSY_IMAGE_DIGEST_BYTES]; /* Of the image that is served. */
    struct msy_image_position after;
    struct msy_buf rows; /* The next batch. */
};

/* Prepares to download the index-th held snapshot. Returns false if there is none. */
static inline bool download_open(struct download *load, struct kit *from, uint32_t index)
{
    struct msy_pins pins = {0};
    struct msy_slot slot;
    bool found = false;
    *load = (struct download){.from = from};
    memcpy(load->sender, msy_identity_public(from->identity), sizeof load->sender);
    msy_buf_init(&load->bytes, &from->alloc, INSTALL_BYTES_MAX);
    msy_buf_init(&load->rows, &from->alloc, INSTALL_BYTES_MAX);
    pins.txn = begin_read(from, &pins.space);
    while (!found && msy_pins_next_slot(&pins, &slot) == MESHSYNC_OK) {
        found = msy_slot_seals(&slot) && index-- == 0;
    }
    if (found) {
        OK(msy_buf_append(&load->bytes, slot.cert.bytes.data, slot.cert.bytes.len));
        OK(msy_cert_parse(msy_buf_bytes(&load->bytes), &load->cert));
        memcpy(load->digest, load->cert.digest, sizeof load->digest);
    }
    msy_store_abort(pins.txn);
    return found;
}

static inline void download_close(struct download *load)
{
    msy_buf_fini(&load->bytes);
    msy_buf_fini(&load->rows);
}

static inline struct msy_staging staging_of(struct kit *to, const struct download *load)
{
    uint8_t id[MSY_CERT_ID_BYTES];
    struct msy_staging staging;
    uint32_t copy = 0;
    struct msy_store_txn *txn = begin_read(to, &copy);
    msy_cert_id(&msy_hasher_default, &load->cert, id);
    OK(msy_staging_get(txn, copy, id, &staging));
    msy_store_abort(txn);
    return staging;
}

/* Reads the rows after the position that `to` has stored. */
static inline void download_read(struct download *load, struct kit *to, size_t budget_bytes)
{
    const struct msy_staging staging = staging_of(to, load);
    uint32_t copy = 0;
    load->after.len = (uint8_t)staging.position_len;
    memcpy(load->after.key, staging.position, staging.position_len);
    struct msy_image_position position = load->after;
    struct msy_store_txn *txn = begin_read(load->from, &copy);
    msy_buf_reset(&load->rows);
    OK(msy_image_read(txn, copy, load->digest, &position, budget_bytes, &load->rows));
    msy_store_abort(txn);
}

static inline meshsync_status download_submit(struct download *load, struct kit *to,
                                              struct reports *reports)
{
    const struct msy_image_batch batch = {load->sender, load->cert.bytes,
                                          msy_bytes(load->after.key, load->after.len),
                                          msy_buf_bytes(&load->rows)};
    struct msy_buf bytes;
    msy_buf_init(&bytes, &load->from->alloc, INSTALL_BYTES_MAX);
    OK(msy_image_batch_write(&batch, &bytes));
    const struct msy_replica_event event = {
        .type = MSY_REPLICA_IMAGE, .space = to->space, .bytes = msy_buf_bytes(&bytes)};
    to->now_ms = load->from->now_ms > to->now_ms ? load->from->now_ms : to->now_ms;
    const meshsync_status status = try_event(to, &event, reports);
    msy_buf_fini(&bytes);
    return status;
}

/* Stages batches until the answer is not MORE. */
static inline void download_all(struct download *load, struct kit *to, size_t budget_bytes,
                                struct reports *reports)
{
    do {
        download_read(load, to, budget_bytes);
        OK(download_submit(load, to, reports));
    } while (reports->staged == MSY_STAGED_MORE);
}

/* Stages every image that `from` holds. */
static inline void stage_images(struct kit *to, struct kit *from, struct reports *reports)
{
    struct download load;
    for (uint32_t i = 0; download_open(&load, from, i); i++) {
        download_all(&load, to, 4096, reports);
        download_close(&load);
    }
}

static inline void sign_with(void *identity, meshsync_bytes message, uint8_t signature[64])
{
    msy_identity_sign((const struct msy_identity *)identity, message, signature);
}

/* Replaces the certificate with load->cert, signed by `signer`. */
static inline void sign_again(struct download *load, const struct kit *signer)
{
    struct msy_buf bytes;
    msy_buf_init(&bytes, &load->from->alloc, INSTALL_BYTES_MAX);
    memcpy(load->cert.signer, msy_identity_public(signer->identity), sizeof load->cert.signer);
    OK(msy_cert_write(&load->cert, sign_with, signer->identity, &bytes));
    msy_buf_fini(&load->bytes);
    load->bytes = bytes;
    OK(msy_cert_parse(msy_buf_bytes(&bytes), &load->cert));
}

static inline void open_limited(struct kit *kit, const char *path, uint64_t bytes_max)
{
    const struct msy_store_options options = {.alloc = &kit->alloc,
                                              .path = path,
                                              .map_bytes = 256 << 20,
                                              .bytes_max = bytes_max,
                                              .readers_max = 8};
    msy_replica_close(kit->machine);
    kit->machine = NULL;
    msy_store_close(kit->store);
    OK(msy_store_open_lmdb(&options, &kit->store, NULL));
    kit_reopen(kit);
}

/* ---- Spaces ---- */

static inline void found_space(struct kit *founder, int32_t version, struct msy_ticket *ticket)
{
    const struct msy_terms terms = {.totals = true, .compactable = true, .version3 = version == 3};
    struct msy_replica_event event = {.type = MSY_REPLICA_CREATE,
                                      .bytes = msy_key_name("s"),
                                      .version = version,
                                      .terms = &terms};
    kit_open(founder, 1, NULL);
    OK(kit_step(founder, &event).status);
    kit_ticket(founder, ticket);
    OK(kit_schema(founder, "values", MESHSYNC_REGISTER, 0).status);
    OK(kit_schema(founder, "maps", MESHSYNC_MAP, 0).status);
    OK(kit_schema(founder, "counts", MESHSYNC_COUNTER, 0).status);
}

static inline void join_space(struct kit *kit, const struct msy_ticket *ticket)
{
    struct msy_replica_event event = {.type = MSY_REPLICA_JOIN, .ticket = ticket};
    const struct msy_replica_effect done = kit_step(kit, &event);
    OK(done.status);
    kit->space = done.space;
}

/* Opens a node that is a member and has all changes of the founder. */
static inline void add_member(struct kit *kit, uint8_t seed, struct kit *founder,
                              const struct msy_ticket *ticket)
{
    kit_open(kit, seed, NULL);
    join_space(kit, ticket);
    send_changes(kit, founder, 0);
    send_changes(founder, kit, 0);
    send_changes(kit, founder, 0);
}

/* Leaves a history in which some changes are obsolete, some partly live and some live. */
static inline void write_history(struct kit *kit)
{
    put_keys(kit, 0, 8, 300);
    for (uint32_t i = 0; i < 12; i++) {
        put_keys(kit, i % 6, 1, 20);
    }
}

#endif
