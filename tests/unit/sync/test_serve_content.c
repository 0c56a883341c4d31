/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that content messages reach only ready members, and share a link's limits with changes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "unit/mesh/rig.h"
#include "wire/message.h"

enum { PIECE = 64 << 10, RATE = 200000 };

static struct rig rig;

static void request(uint32_t node, struct msy_content_link content)
{
    content.space = rig.nodes[node].space;
    content.link = rig.nodes[node].content[MSY_CONTENT_PEER_UP].link;
    struct msy_mesh_event event = msy_mesh_transfer_event(&content);
    rig_event(&rig, node, &event);
}

static void send_pieces(uint32_t count)
{
    static const uint8_t piece[PIECE];
    for (uint32_t i = 0; i < count; i++) {
        request(0, (struct msy_content_link){.type = MSY_CONTENT_SEND,
                                             .message = MSY_CONTENT_PIECE,
                                             .bytes = {piece, PIECE}});
    }
}

static uint32_t seen(uint32_t node, enum msy_content_link_type type)
{
    return rig.nodes[node].content_counts[type];
}

/* Only node 0 has contents. */
static void start(void)
{
    rig_restart(&rig, 0);
    rig_restart(&rig, 1);
    rig_found(&rig);
    rig_join(&rig, 1);
    request(0, (struct msy_content_link){.type = MSY_CONTENT_ENABLE});
    rig_dial(&rig, 1, 0);
    rig_run(&rig, 3000);
}

static void both_sides_see_the_same_peers(void **state)
{
    (void)state;
    start();
    send_pieces(3);
    rig_run(&rig, 100);
    assert_int_equal(seen(1, MSY_CONTENT_RECEIVED), 3);
    request(0, (struct msy_content_link){.type = MSY_CONTENT_CLOSE});
    rig_run(&rig, 60000);
    rig_leave(&rig, 1);
    rig_run(&rig, 3000);
    send_pieces(1);
    rig_run(&rig, 100);
    assert_int_equal(seen(1, MSY_CONTENT_RECEIVED), 3);
    for (uint32_t node = 0; node < 2; node++) {
        assert_true(seen(node, MSY_CONTENT_PEER_UP) >= 2);
        assert_int_equal(seen(node, MSY_CONTENT_PEER_DOWN), seen(node, MSY_CONTENT_PEER_UP));
    }
}

static void small_writes_overtake_limited_pieces(void **state)
{
    (void)state;
    rig.nodes[0].peer_rate = 16 << 10;
    start();
    send_pieces(10);
    for (int i = 0; i < 100; i++) {
        rig_put(&rig, 0, "key", "value");
        rig_run(&rig, 200);
        assert_true(rig_same(&rig, 0, 1));
    }
    assert_in_range(seen(1, MSY_CONTENT_RECEIVED), 4, 5);
}

static void a_long_queue_is_reported_in_fewer_events(void **state)
{
    uint64_t reported = 0;
    (void)state;
    rig.nodes[0].peer_rate = RATE;
    start();
    uint32_t events = 0;
    for (int i = 0; i < 2000; i++) {
        send_pieces(i < 30);
        rig_run(&rig, 10);
        if (events != seen(0, MSY_CONTENT_SENT)) {
            events++;
            reported += rig.nodes[0].content[MSY_CONTENT_SENT].count;
        }
    }
    assert_int_equal(reported, 30 * PIECE);
    assert_in_range(events, 8, 20);
}

/* Sends a piece from a buffer, and returns its memory if the mesh has taken that. */
static const uint8_t *send_buffer(size_t len, size_t cap)
{
    static const uint8_t piece[PIECE];
    struct msy_buf buffer;
    msy_buf_init(&buffer, &rig.nodes[0].mesh_alloc, cap);
    assert_int_equal(msy_buf_reserve(&buffer, cap), MESHSYNC_OK);
    assert_int_equal(msy_buf_append(&buffer, piece, len), MESHSYNC_OK);
    const uint8_t *data = buffer.data;
    request(0, (struct msy_content_link){.type = MSY_CONTENT_SEND,
                                         .message = MSY_CONTENT_PIECE,
                                         .bytes = msy_buf_bytes(&buffer),
                                         .buffer = &buffer});
    data = buffer.data == NULL ? data : NULL;
    msy_buf_fini(&buffer);
    return data;
}

static void a_full_buffer_is_passed_on_and_returns(void **state)
{
    const struct msy_content_link *sent = &rig.nodes[0].content[MSY_CONTENT_SENT];
    (void)state;
    start();
    const uint8_t *data = send_buffer(PIECE, PIECE);
    assert_non_null(data);
    rig_run(&rig, 100);
    assert_ptr_equal(sent->bytes.data, data);
    assert_int_equal(sent->count, PIECE);
    assert_null(send_buffer(1000, 1000));
    assert_null(send_buffer(PIECE, (size_t)4 * PIECE));
    rig.nodes[0].mesh_alloc.bytes_max = SIZE_MAX;
    assert_null(send_buffer(PIECE, PIECE));
    rig_run(&rig, 100);
    assert_int_equal(sent->bytes.len, 0);
    assert_int_equal(seen(1, MSY_CONTENT_RECEIVED), 4);
    assert_int_equal(rig.nodes[1].content[MSY_CONTENT_RECEIVED].bytes.len, PIECE);
}

/* Closing the rig shows that the queued buffers are freed. */
static void a_queue_that_cannot_grow_ends_the_session(void **state)
{
    (void)state;
    rig.nodes[0].peer_rate = 16 << 10;
    start();
    for (uint32_t failure = 1; failure <= 3; failure++) {
        for (int i = 0; i < MSY_CONTENT_QUEUE_BYTES_MAX / PIECE; i++) {
            assert_non_null(send_buffer(PIECE, PIECE));
        }
        assert_int_equal(seen(0, MSY_CONTENT_PEER_DOWN), failure - 1);
        rig.nodes[0].mesh_alloc.fail_at = failure % 3; /* The entry, its body, or the limit. */
        send_pieces(failure < 3 ? 1 : 4 * MSY_CONTENT_QUEUE_BYTES_MAX / PIECE);
        rig_run(&rig, 60000);
        assert_int_equal(seen(0, MSY_CONTENT_PEER_DOWN), failure);
    }
}

static void check_share(void)
{
    rig.nodes[1].lacks = MSY_FEATURE_PACKED;
    start();
    for (int i = 0; i < 250; i++) {
        rig_put_large(&rig, 0, "key", 20000);
    }
    rig_run(&rig, 3000);
    send_pieces(60);
    rig_run(&rig, 20000);
    assert_false(rig_same(&rig, 0, 1));
    assert_in_range(seen(1, MSY_CONTENT_RECEIVED), 5, 9); /* The rate allows 61 in all. */
    rig_run(&rig, 25000);
    assert_int_equal(seen(1, MSY_CONTENT_RECEIVED), 60);
    assert_true(rig_same(&rig, 0, 1));
}

static void pieces_keep_a_tenth_of_a_peers_rate(void **state)
{
    (void)state;
    rig.nodes[0].peer_rate = RATE;
    check_share();
}

static void pieces_keep_a_tenth_of_the_nodes_rate(void **state)
{
    (void)state;
    rig.nodes[0].total_rate = RATE;
    check_share();
}

static void pieces_use_up_the_daily_quota(void **state)
{
    const struct msy_content_link *budget = &rig.nodes[0].content[MSY_CONTENT_BUDGET];
    (void)state;
    rig.nodes[0].day_bytes = 2 * PIECE;
    start();
    assert_in_range(budget->serve_bytes, PIECE, 2 * PIECE);
    send_pieces(2);
    rig_run(&rig, 100);
    assert_true(budget->paused);
}

static void a_sync_round_waits_for_transfers(void **state)
{
    const struct msy_content_link *budget = &rig.nodes[1].content[MSY_CONTENT_BUDGET];
    struct msy_pace_round round;
    (void)state;
    start();
    rig_event(&rig, 1,
              &(struct msy_mesh_event){.type = MSY_MESH_METER, .id = MESHSYNC_METERED_NOTES});
    assert_true(budget->paused && budget->count == 0);
    rig_event(&rig, 1,
              &(struct msy_mesh_event){
                  .type = MSY_MESH_ROUND, .id = 1, .out_bytes = RATE, .lsn_last = 60000});
    request(1, (struct msy_content_link){.type = MSY_CONTENT_BUSY, .count = 1});
    rig_run(&rig, 5000);
    assert_true(!budget->paused && budget->count == RATE);
    send_pieces(1);
    request(1, (struct msy_content_link){.type = MSY_CONTENT_BUSY});
    rig_run(&rig, 2000);
    assert_int_equal(msy_mesh_get_round(rig.nodes[1].mesh, 1, &round), MESHSYNC_OK);
    assert_true(round.done && round.in_bytes >= PIECE && budget->count == 0);
}

static int set_up(void **state)
{
    (void)state;
    rig_open(&rig, 2);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    rig_close(&rig);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(both_sides_see_the_same_peers, set_up, tear_down),
        cmocka_unit_test_setup_teardown(small_writes_overtake_limited_pieces, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_long_queue_is_reported_in_fewer_events, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_full_buffer_is_passed_on_and_returns, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_queue_that_cannot_grow_ends_the_session, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(pieces_keep_a_tenth_of_a_peers_rate, set_up, tear_down),
        cmocka_unit_test_setup_teardown(pieces_keep_a_tenth_of_the_nodes_rate, set_up, tear_down),
        cmocka_unit_test_setup_teardown(pieces_use_up_the_daily_quota, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_sync_round_waits_for_transfers, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
