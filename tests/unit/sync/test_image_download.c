/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the download of an image: it keeps to credit and rate limits, is compressed, resumes with
 * any holder, survives servers that stall or lie, and outlives newer snapshots. Only members get
 * rows, and a peer that this node does not know may send them.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "couple/couple.h"
#include "peer/machine.h"
#include "secure/crypto.h"
#include "unit/sync/snapshot_fixture.h"
#include "wire/message_snapshot.h"
#include "wire/msgpack_check.h"

enum { VALUES = 100, VALUE_BYTES = 2000, IMAGE_BYTES = VALUES * VALUE_BYTES, RATE = 20000 };

/* Node 0 writes an image of about IMAGE_BYTES. `holders` nodes compact and then lose contact. */
static void prepare(uint32_t nodes, uint32_t holders, uint64_t rate)
{
    char key[32];
    open_nodes(nodes);
    for (uint32_t i = 0; i < holders; i++) {
        rig.nodes[i].peer_rate = rate;
        rig.nodes[i].lacks = rate > 0 ? MSY_FEATURE_PACKED : 0;
    }
    for (uint32_t i = 1; i < holders; i++) {
        join(i, 0);
    }
    overwrite(0, "key", 2);
    for (uint32_t i = 0; i < VALUES; i++) {
        (void)snprintf(key, sizeof key, "large %u", i);
        rig_put_large(&rig, 0, key, VALUE_BYTES);
    }
    for (uint32_t i = 0; i < holders; i++) {
        settle();
        rig_forget(&rig, i);
    }
    for (uint32_t i = 0; i < holders; i++) {
        rig_restart(&rig, i);
    }
}

static void run_until_installed(uint32_t node, uint64_t ms)
{
    const uint64_t until_ms = rig.now_ms + ms;
    while (rig.nodes[node].installs == 0) {
        assert_true(rig.now_ms < until_ms);
        rig_run(&rig, 50);
    }
}

static void an_image_is_compressed(void **state)
{
    (void)state;
    prepare(2, 1, 0);
    join(1, 0);
    check_equal(0, 1);
    assert_true(bytes_between(0, 1) < IMAGE_BYTES / 4);
    rig_close(&rig);
}

static void an_image_keeps_to_the_rate_limit(void **state)
{
    (void)state;
    prepare(2, 1, RATE);
    join(1, 0);
    for (uint32_t second = 1; second <= 8; second++) {
        rig_run(&rig, 1000);
        assert_in_range(bytes_between(0, 1), (second - 1) * RATE, (second + 2) * RATE);
        assert_int_equal(rig.nodes[1].synced + rig_lives(&rig, 1, "large 0"), 0);
    }
    check_equal(0, 1);
    assert_true(bytes_between(0, 1) < IMAGE_BYTES * 3 / 2);
    rig_close(&rig);
}

static void a_busy_replica_holds_the_server_back(void **state)
{
    char key[32];
    (void)state;
    open_nodes(2);
    rig.nodes[0].lacks = MSY_FEATURE_PACKED;
    rig_restart(&rig, 0);
    overwrite(0, "key", 2);
    for (uint32_t i = 0; i < 10; i++) {
        (void)snprintf(key, sizeof key, "large %u", i);
        rig_put_large(&rig, 0, key, 200000);
    }
    rig_forget(&rig, 0);
    rig.latency_ms = 10;
    join(1, 0);
    while (bytes_between(0, 1) < 100000) {
        assert_true(rig.now_ms < 3000);
        rig_run(&rig, 1);
    }
    rig.nodes[1].busy = true;
    rig_run(&rig, 7000);
    assert_in_range(bytes_between(0, 1), 1 << 20, 1400000);
    rig_rest(&rig, 1);
    check_equal(0, 1);
    assert_true(bytes_between(0, 1) < 2100000);
    rig_close(&rig);
}

static void a_download_resumes_after_a_restart_with_another_peer(void **state)
{
    (void)state;
    prepare(3, 2, RATE);
    rig_break(&rig, 2, 1, true);
    join(2, 0);
    rig_run(&rig, 6000);
    rig_break(&rig, 2, 0, true);
    rig_restart(&rig, 2);
    rig_heal(&rig, 2, 1);
    rig_dial(&rig, 2, 1);
    check_equal(1, 2);
    assert_in_range(bytes_between(1, 2), 20000, IMAGE_BYTES * 3 / 4);
    rig_close(&rig);
}

static void only_one_peer_sends_the_image(void **state)
{
    (void)state;
    prepare(3, 2, RATE);
    join(2, 0);
    rig_dial(&rig, 2, 1);
    check_equal(1, 2);
    assert_true(msy_min_u64(bytes_between(0, 2), bytes_between(1, 2)) < 10000);
    rig_close(&rig);
}

/* Node 0 stays connected, but has spent its daily quota. */
static void a_stalled_server_is_left(void **state)
{
    (void)state;
    prepare(3, 2, RATE);
    rig.nodes[0].day_bytes = IMAGE_BYTES / 2;
    rig_restart(&rig, 0);
    rig_break(&rig, 2, 1, true);
    join(2, 0);
    rig_run(&rig, 60000);
    assert_int_equal(rig.nodes[2].installs + rig.nodes[2].went, 0);
    rig_heal(&rig, 2, 1);
    rig_dial(&rig, 2, 1);
    run_until_installed(2, 20000);
    assert_true(bytes_between(1, 2) < IMAGE_BYTES * 3 / 4);
    check_equal(1, 2);
    rig_close(&rig);
}

static uint32_t lies;

/* Changes one byte of a value in each download. */
static meshsync_status read_altered(struct msy_store_txn *txn, uint32_t space,
                                    const uint8_t digest[32], struct msy_image_position *position,
                                    size_t budget_bytes, struct msy_buf *out)
{
    const bool first = position->len == 0;
    const meshsync_status status =
        msy_couple_ports(NULL).image_read(txn, space, digest, position, budget_bytes, out);
    uint8_t *value = first ? memmem(out->data, out->len, "xxxxxxxx", 8) : NULL;
    if (value != NULL) {
        *value = 'y';
        lies += 1;
    }
    return status;
}

static meshsync_status read_nothing(struct msy_store_txn *txn, uint32_t space,
                                    const uint8_t digest[32], struct msy_image_position *position,
                                    size_t budget_bytes, struct msy_buf *out)
{
    const uint8_t other[32] = {(uint8_t)(digest[0] + 1)};
    lies += 1;
    return msy_couple_ports(NULL).image_read(txn, space, other, position, budget_bytes, out);
}

static void a_server_that_fails_is_asked_rarely_and_replaced(void **state)
{
    (void)state;
    for (uint32_t alters = 0; alters < 2; alters++) {
        prepare(3, 2, 0);
        lies = 0;
        rig.nodes[0].image_read = alters == 1 ? read_altered : read_nothing;
        rig_restart(&rig, 0);
        rig_break(&rig, 2, 1, true);
        join(2, 0);
        rig_seconds(&rig, 60);
        assert_in_range(lies, 2, 7);
        assert_int_equal(rig.nodes[2].alarms > 0, alters);
        assert_int_equal(rig.nodes[2].installs + rig.nodes[2].synced, 0);
        rig.nodes[2].alarms = 0;
        rig_heal(&rig, 2, 1);
        rig_dial(&rig, 2, 1);
        run_until_installed(2, 3000);
        check_equal(1, 2);
        rig_close(&rig);
    }
}

static void sign_again(void)
{
    overwrite(0, "key", 2);
    rig_forget(&rig, 0);
}

static void a_slow_newcomer_finishes_while_the_signer_keeps_signing(void **state)
{
    (void)state;
    prepare(2, 1, RATE);
    join(1, 0);
    for (uint32_t i = 0; i < 4; i++) {
        rig_seconds(&rig, 2);
        sign_again();
        assert_int_equal(held_count(0), 2);
        rig_break(&rig, 0, 1, false); /* The lease outlasts the session. */
    }
    check_equal(0, 1);
    assert_int_equal(rig.nodes[1].installs, 1);
    assert_true(bytes_between(0, 1) < 2 * IMAGE_BYTES);
    assert_int_equal(held_count(0) + held_count(1), 2);
    rig_forget(&rig, 0);
    assert_true(rig_changes(&rig, 0) < VALUES + 2 * KEYS);
    rig_close(&rig);
}

static void an_idle_download_loses_its_image(void **state)
{
    (void)state;
    prepare(2, 1, RATE);
    join(1, 0);
    rig_seconds(&rig, 2);
    rig_break(&rig, 0, 1, true);
    rig_event(&rig, 1,
              &(struct msy_mesh_event){.type = MSY_MESH_PEER_REMOVE, .text = "10.0.0.0:4000"});
    sign_again();
    rig_seconds(&rig, 590);
    assert_int_equal(held_count(0), 2);
    rig_seconds(&rig, 20);
    assert_int_equal(held_count(0), 1);
    rig_heal(&rig, 0, 1);
    rig_dial(&rig, 1, 0);
    check_equal(0, 1);
    rig_close(&rig);
}

/* --- access ----------------------------------------------------------------------------------- */

/* Node 1 sleeps while node 0 admits node 2 with a new ticket, and then meets only node 2. */
static void an_unknown_hub_serves_an_offline_node(void **state)
{
    (void)state;
    for (uint32_t behind = 0; behind < 2; behind++) {
        open_nodes(3);
        join(1, 0);
        overwrite(0, "key", 3);
        settle();
        rig_forget(&rig, 0);
        settle();
        rig_break(&rig, 1, 0, true);
        rig_break(&rig, 1, 2, true);
        overwrite(0, "key", 2);
        rig_invite(&rig, 78);
        if (behind == 1) {
            rig_forget(&rig, 0);
        }
        join(2, 0);
        check_equal(0, 2);
        rig_put(&rig, 1, "reading", "42");
        rig_heal(&rig, 1, 2);
        rig_dial(&rig, 1, 2);
        rig_run(&rig, 3000);
        assert_true(rig_same(&rig, 0, 1) && rig_lives(&rig, 0, "reading"));
        assert_int_equal(rig.nodes[1].installs, behind);
        rig_close(&rig);
    }
}

/* Has node 1 send what is in its output buffer, as a changed program could. */
static void flush(void)
{
    rig_event(&rig, 1, &(struct msy_mesh_event){.type = MSY_MESH_TICK});
    rig_run(&rig, 100);
}

static struct msy_buf *output(void)
{
    return &rig.nodes[1].mesh->links[0]->plain;
}

static void a_stranger_gets_no_certificate_and_no_rows(void **state)
{
    struct msy_pins pins = {.space = 1};
    struct msy_slot slot;
    uint8_t names[2][32];
    const uint64_t credit[2] = {0, 1 << 20};
    (void)state;
    prepare(2, 1, 0);
    assert_int_equal(msy_store_begin(rig.nodes[0].store, MSY_TXN_READ, &pins.txn), MESHSYNC_OK);
    assert_int_equal(msy_pins_next_slot(&pins, &slot), MESHSYNC_OK);
    memcpy(names[MSY_GET_ROWS], slot.cert.digest, 32);
    msy_cert_id(&msy_hasher_default, &slot.cert, names[MSY_GET_CERTIFICATE]);
    msy_store_abort(pins.txn);
    rig.ticket.invite_seed[0] ^= 1;
    join(1, 0);
    rig_run(&rig, 500);
    assert_int_equal(rig.nodes[1].mesh->spaces[0]->held.len, 0);
    const uint64_t before = rig.nodes[1].mesh->links[0]->bytes_in;
    assert_int_equal(msy_message_put_numbers(output(), MSY_MESSAGE_CREDIT, credit, 2), MESHSYNC_OK);
    for (enum msy_snapshot_part kind = MSY_GET_ROWS; kind <= MSY_GET_CERTIFICATE; kind++) {
        const struct msy_get_image get = {.serial = 1, .kind = kind, .name = names[kind]};
        assert_int_equal(msy_message_put_get_image(output(), &get), MESHSYNC_OK);
    }
    flush();
    assert_int_equal(rig.nodes[1].mesh->links[0]->bytes_in, before);
    rig_close(&rig);
}

/* --- malformed messages ----------------------------------------------------------------------- */

static void put_malformed(uint32_t which)
{
    static const uint8_t zeros[2 * MSY_CERT_HEAD_BYTES];
    const meshsync_bytes some = {zeros, 32};
    const struct msy_snapshot_message snapshots[] = {
        {.ids = {zeros, 31}},
        {.ids = {zeros, 64}}, /* The same id twice. */
        {.channel = 9, .ids = some},
        {.ids = some, .certificate = {zeros, 3}},
    };
    const struct msy_get_image gets[] = {
        {.kind = MSY_GET_STOP + 1, .name = zeros},
        {.name = zeros, .after = {zeros, MSY_IMAGE_KEY_BYTES_MAX + 1}},
        {.channel = 9, .name = zeros},
    };
    const struct msy_image_message images[] = {
        {.serial = 1, .rows = some}, /* Not requested. */
        {.serial = 0, .rows = some},
        {.serial = 1},
        {.serial = 1, .status = MSY_IMAGE_STATUS_METERED + 1},
        {.channel = 9, .serial = 1, .rows = some},
    };
    const meshsync_status status = which < 4 ? msy_message_put_snapshot(output(), &snapshots[which])
                                   : which < 7
                                       ? msy_message_put_get_image(output(), &gets[which - 4])
                                       : msy_message_put_image(output(), &images[which - 7]);
    assert_int_equal(status, MESHSYNC_OK);
}

static void malformed_messages_end_the_session(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 15; i++) {
        open_nodes(2);
        join(1, 0);
        settle();
        if (i < 12) {
            put_malformed(i);
        } else { /* The messages of release 0.2 for stubs. */
            const uint8_t message[] = {(uint8_t)(31 + i), 0, 0, 0, 4, 0x92, 0, 0xc4, 0};
            assert_int_equal(msy_buf_append(output(), message, sizeof message), MESHSYNC_OK);
        }
        flush();
        if (rig.nodes[0].went_status != MESHSYNC_E_PROTOCOL) {
            fail_msg("message %u was accepted", i);
        }
        rig_close(&rig);
    }
}

/* A certificate that never arrives must not hold up changes, or be requested in a hurry. */
static void an_invented_snapshot_does_no_harm(void **state)
{
    const uint8_t id[MSY_CERT_ID_BYTES] = {1};
    const struct msy_snapshot_message message = {.ids = {id, sizeof id}};
    (void)state;
    open_nodes(2);
    join(1, 0);
    settle();
    assert_int_equal(msy_message_put_snapshot(output(), &message), MESHSYNC_OK);
    flush();
    rig_put(&rig, 1, "still", "arrives");
    const uint64_t before = bytes_between(0, 1);
    rig_run(&rig, 60000);
    assert_true(rig_same(&rig, 0, 1));
    assert_true(bytes_between(0, 1) - before < 10000);
    assert_int_equal(rig.nodes[0].went + rig.nodes[0].alarms, 0);
    rig_close(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_image_is_compressed),
        cmocka_unit_test(an_image_keeps_to_the_rate_limit),
        cmocka_unit_test(a_busy_replica_holds_the_server_back),
        cmocka_unit_test(a_download_resumes_after_a_restart_with_another_peer),
        cmocka_unit_test(only_one_peer_sends_the_image),
        cmocka_unit_test(a_stalled_server_is_left),
        cmocka_unit_test(a_server_that_fails_is_asked_rarely_and_replaced),
        cmocka_unit_test(a_slow_newcomer_finishes_while_the_signer_keeps_signing),
        cmocka_unit_test(an_idle_download_loses_its_image),
        cmocka_unit_test(an_unknown_hub_serves_an_offline_node),
        cmocka_unit_test(a_stranger_gets_no_certificate_and_no_rows),
        cmocka_unit_test(malformed_messages_end_the_session),
        cmocka_unit_test(an_invented_snapshot_does_no_harm),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
