/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that a peer can neither make a node store wrong bytes, nor read what it may not. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fuzz/transfer_net.h"

static void flip_last_byte(uint8_t message, uint8_t *body, size_t len)
{
    body[len - 1] ^= message == MSY_CONTENT_PIECE ? 1 : 0;
}

static void flip_bytes_but_not_lists(uint8_t message, uint8_t *body, size_t len)
{
    if (len > 4000) {
        flip_last_byte(message, body, len);
    }
}

static const uint8_t *damaged_start;

static void flip_damaged_start(uint8_t message, uint8_t *body, size_t len)
{
    uint8_t *found = message == MSY_CONTENT_PIECE ? memmem(body, len, damaged_start, 16) : NULL;
    if (found != NULL) {
        *found ^= 1;
    }
}

static void wrong_bytes_and_lists_are_fetched_from_another_peer(void **state)
{
    (void)state;
    static const size_t sizes[] = {5000, 500000, 3 * MIB};
    for (unsigned i = 0; i < 6; i++) {
        tnet_start(3, 1);
        uint8_t *data = tnet_random(sizes[i / 2]);
        struct msy_content_root root = tnet_add(0, data, sizes[i / 2]);
        tnet_add(1, data, root.size);
        tnet.nodes[0].tamper = i % 2 == 0 ? flip_last_byte : flip_bytes_but_not_lists;
        tnet_connect(0, 2);
        tnet_fetch(2, &root, NULL);
        tnet_run(1000);
        assert_int_equal(tnet_reason(2, &root), MSY_TRANSFER_DAMAGED);
        assert_true(tnet_is_idle());
        tnet_connect(1, 2);
        tnet_run(1000);
        assert_int_equal(tnet_present(2, &root, data), root.size);
        assert_int_equal(tnet.nodes[2].closes, 0);
        tnet_stop();
    }
}

static void a_damaged_content_spoils_none_that_arrived_with_it(void **state)
{
    (void)state;
    enum { CONTENTS = 40, DAMAGED = 17 };
    struct msy_content_root roots[CONTENTS];
    uint8_t *data[CONTENTS];
    tnet_start(2, 1);
    tnet.nodes[0].bytes_per_ms = 100 * MIB; /* Many contents arrive between two steps. */
    for (size_t i = 0; i < CONTENTS; i++) {
        const size_t size = i % 8 == 7 ? MIB : 3000 + 4000 * i;
        data[i] = tnet_random(size);
        roots[i] = tnet_add(0, data[i], size);
        tnet_fetch(1, &roots[i], NULL);
    }
    damaged_start = data[DAMAGED];
    tnet.nodes[0].tamper = flip_damaged_start;
    tnet_connect(0, 1);
    tnet_run(2000);
    assert_int_equal(tnet.nodes[1].completed, CONTENTS - 1);
    for (size_t i = 0; i < CONTENTS; i++) {
        assert_int_equal(tnet_present(1, &roots[i], data[i]) == roots[i].size, i != DAMAGED);
    }
    tnet_stop();
}

/* A whole content is verified only in the next step, and its request stays open until then. */
static void an_arrived_content_is_cancelled_or_sent_twice(void **state)
{
    (void)state;
    for (unsigned is_cancelled = 0; is_cancelled < 2; is_cancelled++) {
        struct msy_buf body;
        tnet_start(2, 1);
        uint8_t *data = tnet_random(5000);
        const struct msy_content_root root = tnet_add(0, data, 5000);
        tnet_connect(0, 1);
        tnet.nodes[0].is_deaf = true;
        tnet_fetch(1, &root, NULL);
        tnet_run(100);
        msy_buf_init(&body, &tnet.alloc, MIB);
        msy_piece_record_encode(&(struct msy_piece_record){.length = 5000, .encoded = {data, 5000}},
                                &body);
        tnet_inject(0, 1, MSY_CONTENT_PIECE, msy_buf_bytes(&body));
        if (is_cancelled) {
            msy_transfer_cancel(tnet.nodes[1].transfer, TNET_SPACE, root.id);
        } else {
            tnet_inject(0, 1, MSY_CONTENT_PIECE, msy_buf_bytes(&body));
        }
        msy_buf_fini(&body);
        tnet_run(100);
        assert_int_equal(tnet_present(1, &root, data), is_cancelled ? 0 : root.size);
        assert_int_equal(tnet.nodes[1].closes, !is_cancelled);
        /* The peer has ended the request, so it would never confirm a CANCEL. */
        assert_int_equal(tnet.nodes[1].to[0].messages[MSY_CONTENT_CANCEL - MSY_CONTENT_GET], 0);
        tnet_stop();
    }
}

static void a_peer_that_fails_three_contents_is_closed(void **state)
{
    (void)state;
    tnet_start(2, 1);
    tnet_connect(0, 1);
    tnet.nodes[0].tamper = flip_last_byte;
    for (unsigned i = 1; i <= 3; i++) {
        struct msy_content_root root = tnet_add(0, tnet_random(5000), 5000);
        tnet_fetch(1, &root, NULL);
        tnet_run(100);
        assert_int_equal(tnet.nodes[1].closes, i / 3);
    }
    tnet_stop();
}

static void a_source_drops_its_damaged_chunk_and_serves_the_rest(void **state)
{
    (void)state;
    struct msy_cstore_tree tree;
    struct msy_tree_item chunk;
    tnet_start(3, 1);
    uint8_t *data = tnet_random(2 * MIB);
    struct msy_content_root root = tnet_add(0, data, 2 * MIB);
    tnet_connect(0, 1);
    tnet_request(1, (struct msy_transfer_fetch){.root = root, .count = 1});
    tnet_run(100);
    msy_cstore_tree_init(&tree, tnet.nodes[0].store, &root);
    assert_int_equal(msy_tree_find(&tree.cursor, MIB / 2, 0, &chunk), MESHSYNC_OK);
    msy_tree_cursor_fini(&tree.cursor);
    assert_int_equal(msy_cstore_write(tnet.nodes[1].store, &root, chunk.offset,
                                      msy_bytes(data, chunk.root.size), 1, NULL),
                     MESHSYNC_OK);
    tnet_fetch(1, &root, NULL);
    tnet_run(1000);
    tnet_disconnect(0, 1);
    tnet_connect(1, 2);
    tnet_fetch(2, &root, NULL);
    tnet_run(1000);
    assert_int_equal(tnet.nodes[1].damaged, 1);
    assert_int_equal(tnet_present(2, &root, data), root.size - chunk.root.size);
    tnet_connect(0, 1);
    tnet_run(200);
    assert_int_equal(tnet_present(2, &root, data), root.size);
    tnet_stop();
}

/* Lets node 1 open request 0 for bytes or a fine list, or a watch and request 1 for a list. */
static void start_unanswered(size_t size, bool has_base)
{
    tnet_start(2, 1);
    struct msy_content_root root = {.size = size, .levels = size > MIB};
    struct msy_content_root base = tnet_add(1, tnet_random(5000), 5000);
    tnet.nodes[0].is_deaf = true;
    tnet_connect(0, 1);
    tnet_fetch(1, &root, has_base ? &base : NULL);
    tnet_run(10);
}

static void pieces_that_were_not_requested_close_the_peer(void **state)
{
    (void)state;
    static const struct {
        size_t size;
        uint32_t number, length, encoded;
        uint8_t codec;
        bool has_base, is_valid;
    } cases[] = {
        {5000, 0, 100, 100, MSY_CODEC_RAW, false, true},
        {5000, 1, 100, 100, MSY_CODEC_RAW, false, false},        /* No such request. */
        {5000, 0, 5001, 5001, MSY_CODEC_RAW, false, false},      /* Too long. */
        {5000, 0, 1 << 30, 100, MSY_CODEC_ZSTD, false, false},   /* Expands too far. */
        {5000, 0, 5000, 100, MSY_CODEC_ZSTD, false, false},      /* Does not decode. */
        {5000, 0, 5000, 100, MSY_CODEC_DELTA, false, false},     /* No base was named. */
        {5000, 0, 800, 800, MSY_CODEC_RAW, true, false},         /* A wrong fine list. */
        {9 * MIB, 0, 100, 100, MSY_CODEC_RAW, false, false},     /* Answers a watch. */
        {9 * MIB, 1, 60000, 60000, MSY_CODEC_RAW, false, false}, /* An oversized list. */
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct msy_buf body;
        start_unanswered(cases[i].size, cases[i].has_base);
        struct msy_piece_record piece = {
            .number = cases[i].number,
            .length = cases[i].length,
            .coding.kind = cases[i].codec,
            .encoded = {tnet_random(cases[i].encoded), cases[i].encoded}};
        msy_buf_init(&body, &tnet.alloc, MIB);
        msy_piece_record_encode(&piece, &body);
        tnet_inject(0, 1, MSY_CONTENT_PIECE, msy_buf_bytes(&body));
        msy_buf_fini(&body);
        tnet_run(10);
        assert_int_equal(tnet.nodes[1].closes, !cases[i].is_valid);
        tnet_stop();
    }
}

/* Sends a request for the first 5,000 bytes to node 0, and returns the size of the answer. */
static uint64_t ask(struct msy_get_record get, const char *credit)
{
    struct msy_get_context context = {0};
    struct msy_buf body;
    uint64_t before = tnet_bytes();
    tnet.nodes[1].is_deaf = true;
    tnet_disconnect(0, 1);
    tnet_connect(0, 1);
    get.spans = msy_bytes("\x00\x88\x27", 3);
    memcpy(get.node, get.root.id, sizeof get.node);
    msy_buf_init(&body, &tnet.alloc, MIB);
    msy_get_record_encode(&get, &context, &body);
    tnet_inject(1, 0, MSY_CONTENT_CREDIT, msy_key_name(credit));
    tnet_inject(1, 0, MSY_CONTENT_GET, msy_buf_bytes(&body));
    msy_buf_fini(&body);
    tnet_run(100);
    return tnet_bytes() - before;
}

static void expect_no_offer(uint8_t message, uint8_t *body, size_t len)
{
    assert_int_not_equal(message, MSY_CONTENT_PIECE);
    for (size_t at = 1; message == MSY_CONTENT_HAVE && at < len; at += 3) {
        assert_true(body[at] == MSY_HAVE_NOTHING || body[at] == MSY_HAVE_RETRY ||
                    (body[at] == MSY_HAVE_SPANS && body[at + 1] == 0));
    }
}

static void unreferenced_contents_and_those_of_other_spaces_are_not_served(void **state)
{
    (void)state;
    tnet_start(3, 1);
    struct msy_content_root roots[] = {tnet_store(0, tnet_random(300000), 300000),
                                       tnet_store(2, tnet_random(300000), 300000),
                                       tnet_add(2, tnet_random(300000), 300000)};
    tnet_use(2, &roots[1]);
    assert_int_equal(msy_transfer_space_add(tnet.nodes[0].transfer, 2, tnet.nodes[2].store),
                     MESHSYNC_OK);
    tnet.nodes[0].tamper = expect_no_offer;
    for (unsigned i = 0; i < 3 * 8; i++) {
        struct msy_get_record get = {.kind = (enum msy_get_kind)(i % 8), .root = roots[i / 8]};
        get.has_base = get.kind >= MSY_GET_HOLDS;
        get.base.levels = get.has_base ? MSY_TRANSFER_RETAINS : 0;
        assert_true(ask(get, "\x7f") > 0 || get.kind == MSY_GET_RAISE);
    }
    tnet_stop();
}

static void bytes_need_credit_and_a_delta_needs_a_referenced_base(void **state)
{
    (void)state;
    tnet_start(2, 1);
    uint8_t *data = tnet_random(6000);
    struct msy_get_record get = {
        .root = tnet_add(0, data, 5000), .base = tnet_store(0, data, 6000), .has_base = true};
    assert_int_equal(ask(get, ""), 0);
    assert_in_range(ask(get, "\x7f"), 5000, 5100);
    tnet_use(0, &get.base);
    assert_in_range(ask(get, "\x7f"), 1, 500);
    tnet_stop();
}

static void a_reference_with_a_false_size_does_not_block_the_true_one(void **state)
{
    (void)state;
    tnet_start(2, 1);
    tnet_connect(0, 1);
    struct msy_content_root root = tnet_add(0, tnet_random(5000), 5000);
    struct msy_content_root wrong = root;
    wrong.size--;
    tnet_use(0, &wrong);
    tnet_fetch(1, &wrong, NULL);
    tnet_fetch(1, &root, NULL);
    tnet_run(300);
    assert_int_equal(tnet.nodes[1].completed, 1);
    assert_int_equal(tnet_reason(1, &wrong), MSY_TRANSFER_NO_SOURCE);
    tnet_stop();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(wrong_bytes_and_lists_are_fetched_from_another_peer),
        cmocka_unit_test(a_damaged_content_spoils_none_that_arrived_with_it),
        cmocka_unit_test(an_arrived_content_is_cancelled_or_sent_twice),
        cmocka_unit_test(a_peer_that_fails_three_contents_is_closed),
        cmocka_unit_test(a_source_drops_its_damaged_chunk_and_serves_the_rest),
        cmocka_unit_test(pieces_that_were_not_requested_close_the_peer),
        cmocka_unit_test(unreferenced_contents_and_those_of_other_spaces_are_not_served),
        cmocka_unit_test(bytes_need_credit_and_a_delta_needs_a_referenced_base),
        cmocka_unit_test(a_reference_with_a_false_size_does_not_block_the_true_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
