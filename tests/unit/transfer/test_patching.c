/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that a new version arrives as patches, and as plain bytes whenever patches fail. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "content_store/links.h"
#include "fuzz/transfer_net.h"

/* A step changes one word in 100. Fine lists then cost over a tenth of the size. */
enum { SIZE = 1200000, VERSIONS = 4, STEP_BYTES_MAX = SIZE / 50 };
static uint8_t *data[VERSIONS];
static struct msy_content_root roots[VERSIONS];

/* Node 0 gets the first `count` versions, and the last node the first one. */
static void start(unsigned nodes, unsigned count)
{
    tnet_start(nodes, 3);
    for (unsigned i = 0; i < nodes; i++) {
        tnet.nodes[i].has_links = true;
    }
    data[0] = tnet_random(SIZE);
    for (size_t at = 1; at < SIZE; at += 2) {
        data[0][at] = (uint8_t)(0x3c + data[0][at] % 3 + (data[0][at] & 0x80));
    }
    for (unsigned i = 1; i < count; i++) {
        data[i] = memcpy(tnet_random(SIZE), data[i - 1], SIZE);
        for (unsigned edits = 0; edits < SIZE / 200; edits++) {
            data[i][2 * msy_prng_below(&tnet.prng, SIZE / 2)] ^= 1;
        }
    }
    for (unsigned i = 0; i < count; i++) {
        roots[i] = tnet_add(0, data[i], SIZE);
    }
    tnet_add(nodes - 1, data[0], SIZE);
}

static void connect_in_a_line(void)
{
    for (unsigned i = 1; i < tnet.count; i++) {
        tnet_connect(i - 1, i);
    }
}

static void await(unsigned node, unsigned version)
{
    tnet_until(&tnet.nodes[node].completed, tnet.nodes[node].completed + 1, 200000);
    assert_int_equal(tnet_present(node, &roots[version], data[version]), roots[version].size);
    assert_int_equal(tnet.nodes[node].failed, 0);
}

/* Returns the bytes that all nodes have sent meanwhile. */
static uint64_t fetch(unsigned node, unsigned version, unsigned base)
{
    const uint64_t before = tnet_bytes();
    tnet_fetch(node, &roots[version], &roots[base]);
    await(node, version);
    return tnet_bytes() - before;
}

static struct msy_cstore_link build(unsigned node, unsigned version, unsigned base)
{
    struct msy_cstore_link_job *job = NULL;
    struct msy_cstore_link link;
    assert_int_equal(
        msy_cstore_link_build_new(tnet.nodes[node].store, &roots[version], &roots[base], 1, &job),
        MESHSYNC_OK);
    assert_int_equal(msy_cstore_link_run(job, NULL, &link), MESHSYNC_OK);
    msy_cstore_link_job_free(job);
    return link;
}

static uint64_t stored_bytes(unsigned node, const struct msy_content_root *root)
{
    struct msy_cstore_info info;
    assert_int_equal(msy_cstore_info(tnet.nodes[node].store, root, &info), MESHSYNC_OK);
    return info.present_bytes;
}

/* Leaves the use. */
static void lose(unsigned node, unsigned version)
{
    const struct msy_content_root *root = &roots[version];
    struct msy_cstore *store = tnet.nodes[node].store;
    assert_int_equal(msy_cstore_set_flags(store, root, 0, MSY_CSTORE_KEEP), MESHSYNC_OK);
    assert_int_equal(msy_cstore_remove(store, root), MESHSYNC_OK);
    assert_int_equal(stored_bytes(node, root), 0);
}

static void drop_use(unsigned node, const struct msy_content_root *root)
{
    struct msy_cstore_use use = {.replaced_ms = 0};
    assert_int_equal(msy_cstore_use_next(tnet.nodes[node].store, root, &use), MESHSYNC_OK);
    assert_int_equal(msy_cstore_use_drop(tnet.nodes[node].store, &use.place, root), MESHSYNC_OK);
}

static void a_sender_builds_a_patch_only_for_a_peer_that_has_links(void **state)
{
    (void)state;
    for (unsigned has_links = 0; has_links < 2; has_links++) {
        struct msy_cstore_link link = {.is_verified = false};
        start(2, 2);
        tnet.nodes[1].has_links = has_links;
        connect_in_a_line();
        const uint64_t bytes = fetch(1, 1, 0);
        assert_int_equal(msy_cstore_link_next(tnet.nodes[0].store, &roots[1], &link),
                         has_links ? MESHSYNC_OK : MESHSYNC_E_END);
        if (has_links) {
            assert_in_range(bytes, link.patch.size / 2,
                            xfer_min(link.patch.size + 800, STEP_BYTES_MAX));
            assert_int_equal(stored_bytes(1, &link.patch), 0);
        } else {
            assert_true(bytes > 2 * STEP_BYTES_MAX);
        }
        assert_int_equal(tnet.nodes[1].completed + tnet.nodes[1].ended, 1);
        assert_true(tnet_is_idle());
        tnet_stop();
    }
}

static void a_follower_gets_the_cheapest_path(void **state)
{
    (void)state;
    start(2, 4);
    (void)build(0, 1, 0);
    (void)build(0, 2, 1);
    const uint64_t path_bytes = build(0, 2, 0).patch.size + build(0, 3, 2).patch.size;
    connect_in_a_line();
    const uint64_t bytes = fetch(1, 3, 0);
    assert_in_range(bytes, path_bytes / 2, path_bytes + 800);
    assert_int_equal(stored_bytes(1, &roots[2]), 0);
    struct msy_cstore_link link = {.is_verified = false};
    assert_int_equal(msy_cstore_link_next(tnet.nodes[0].store, &roots[3], &link), MESHSYNC_OK);
    assert_int_equal(msy_cstore_link_next(tnet.nodes[0].store, &roots[3], &link), MESHSYNC_E_END);
    tnet_stop();
}

static void hubs_without_the_base_pass_only_the_patch(void **state)
{
    (void)state;
    start(4, 2);
    connect_in_a_line();
    assert_in_range(fetch(3, 1, 0), 1, 3 * STEP_BYTES_MAX);
    for (unsigned hub = 1; hub < 3; hub++) {
        assert_int_equal(stored_bytes(hub, &roots[1]), 0);
        assert_int_equal(tnet.nodes[hub].completed, 0);
    }
    tnet_run(100);
    assert_true(tnet_is_idle());
    tnet_stop();
}

static void a_line_of_followers_that_is_longer_than_a_search_gets_patches(void **state)
{
    (void)state;
    start(7, 2);
    connect_in_a_line();
    for (unsigned node = 1; node < 7; node++) {
        tnet_add(node, data[0], SIZE);
        tnet_fetch(node, &roots[1], &roots[0]);
    }
    await(6, 1);
    assert_in_range(tnet_bytes(), 1, 6 * STEP_BYTES_MAX);
    tnet_stop();
}

static void a_request_that_overtakes_its_reference_still_gets_a_patch(void **state)
{
    (void)state;
    start(2, 2);
    drop_use(0, &roots[1]);
    connect_in_a_line();
    tnet_fetch(1, &roots[1], &roots[0]);
    tnet_run(1000);
    assert_int_equal(tnet_reason(1, &roots[1]), MSY_TRANSFER_NO_SOURCE);
    tnet_use(0, &roots[1]);
    await(1, 1);
    assert_in_range(tnet_bytes(), 1, STEP_BYTES_MAX);
    tnet_stop();
}

static void a_sender_without_the_base_is_passed_over_or_sends_plain_bytes(void **state)
{
    (void)state;
    for (unsigned has_other = 0; has_other < 2; has_other++) {
        start(3, 2);
        tnet_add(1, data[1], SIZE);
        tnet_connect(1, 2);
        if (has_other) {
            tnet_connect(0, 2);
        }
        assert_int_equal(fetch(2, 1, 0) < STEP_BYTES_MAX, has_other);
        tnet_stop();
    }
}

static void a_range_is_read_without_a_patch(void **state)
{
    (void)state;
    struct msy_cstore_link link = {.is_verified = false};
    start(2, 2);
    connect_in_a_line();
    struct msy_transfer_fetch range = {.root = roots[1], .count = 10, .has_base = true};
    memcpy(range.base, roots[0].id, sizeof range.base);
    tnet_request(1, range);
    tnet_until(&tnet.nodes[1].ended, 1, 9000);
    assert_in_range(tnet_present(1, &roots[1], data[1]), 10, MSY_CHUNK_BYTES_MAX);
    assert_int_equal(msy_cstore_link_next(tnet.nodes[0].store, &roots[1], &link), MESHSYNC_E_END);
    assert_in_range(fetch(1, 1, 0), 1, STEP_BYTES_MAX);
    tnet_stop();
}

/* Adds a version whose patch has 1.5 MB, and so is fetched by chunks. */
static void start_with_a_large_patch(void)
{
    start(2, 1);
    data[1] = memcpy(tnet_random(SIZE + 1500000), data[0], SIZE);
    for (size_t at = 0; at < SIZE; at += 64) {
        data[1][at] ^= 1;
    }
    roots[1] = tnet_add(0, data[1], SIZE + 1500000);
    tnet.nodes[0].bytes_per_ms = 1000;
}

static void a_patch_continues_after_disconnects_crashes_and_pauses(void **state)
{
    (void)state;
    for (unsigned fault = 0; fault < 4; fault++) {
        start_with_a_large_patch();
        const struct msy_cstore_link link = build(0, 1, 0);
        unsigned rounds = 0;
        for (; tnet.nodes[1].completed == 0; rounds++) {
            assert_in_range(rounds, 0, 10);
            connect_in_a_line();
            tnet_budget(0, UINT64_MAX, fault == 2 ? 400000 : UINT64_MAX);
            tnet_budget(1, fault == 3 ? 400000 : UINT64_MAX, UINT64_MAX);
            tnet_fetch(1, &roots[1], &roots[0]);
            tnet_run(fault < 2 ? 500 : 2000);
            if (fault == 0) {
                tnet_disconnect(0, 1);
                tnet_run(1000);
            } else if (fault == 1) {
                assert_int_equal(msy_cstore_sync(tnet.nodes[1].store, NULL), MESHSYNC_OK);
                tnet_crash(1, 0);
            } else if (fault == 3 && tnet.nodes[1].completed == 0) {
                assert_int_equal(tnet_reason(1, &roots[1]), MSY_TRANSFER_METERED);
            }
            /* Plain bytes would have been stored one chunk at a time. */
            assert_int_equal(stored_bytes(1, &roots[1]) % roots[1].size, 0);
        }
        assert_true(rounds > 2);
        assert_int_equal(tnet_present(1, &roots[1], data[1]), roots[1].size);
        assert_in_range(tnet_bytes(), 1, link.patch.size + rounds * MSY_CHUNK_BYTES_MAX);
        tnet_stop();
    }
}

static void a_patch_stops_when_its_caller_gives_up_and_ignores_the_budget_for_one(void **state)
{
    (void)state;
    start_with_a_large_patch();
    connect_in_a_line();
    struct msy_transfer_fetch waited = {
        .root = roots[1], .priority = MSY_TRANSFER_WAITED, .has_base = true};
    memcpy(waited.base, roots[0].id, sizeof waited.base);
    tnet_request(1, waited);
    tnet_run(300);
    msy_transfer_cancel_waited(tnet.nodes[1].transfer, TNET_SPACE, roots[1].id);
    tnet_run(3000);
    const uint64_t before = tnet_bytes();
    assert_in_range(before, 100000, 700000);
    tnet_budget(1, 300000, UINT64_MAX);
    tnet_fetch(1, &roots[1], &roots[0]);
    tnet_run(2000);
    assert_in_range(tnet_bytes() - before, 100000, 310000);
    tnet_request(1, waited);
    await(1, 1);
    assert_in_range(tnet_bytes(), 1500000, 2000000);
    tnet_stop();
}

static void a_store_without_room_for_patch_and_target_gets_plain_bytes(void **state)
{
    (void)state;
    start_with_a_large_patch();
    assert_int_equal(msy_cstore_sync(tnet.nodes[1].store, NULL), MESHSYNC_OK);
    tnet_crash(1, SIZE + roots[1].size + 500000);
    connect_in_a_line();
    assert_true(fetch(1, 1, 0) > 3000000);
    tnet_stop();
}

static void an_erasure_of_the_base_deletes_a_patch_that_is_arriving(void **state)
{
    (void)state;
    start_with_a_large_patch();
    const struct msy_cstore_link link = build(0, 1, 0);
    connect_in_a_line();
    tnet_fetch(1, &roots[1], &roots[0]);
    tnet_run(600);
    assert_in_range(stored_bytes(1, &link.patch), 1, link.patch.size - 1);
    assert_int_equal(msy_cstore_erase(tnet.nodes[1].store, &roots[0], UINT64_MAX), MESHSYNC_OK);
    drop_use(1, &roots[0]);
    await(1, 1);
    assert_int_equal(stored_bytes(1, &link.patch), 0);
    tnet_stop();
}

static void overwrite(unsigned node, const struct msy_content_root *root, const uint8_t *bytes)
{
    struct msy_cstore *store = tnet.nodes[node].store;
    struct msy_buf list;
    msy_buf_init(&list, &tnet.alloc, MIB);
    if (root->levels > 0) {
        assert_int_equal(msy_cstore_list_get(tnet.nodes[0].store, root, root->id, &list),
                         MESHSYNC_OK);
        assert_int_equal(msy_cstore_list_put(store, root, root->id, msy_buf_bytes(&list)),
                         MESHSYNC_OK);
    }
    msy_buf_fini(&list);
    assert_int_equal(msy_cstore_write(store, root, 0, msy_bytes(bytes, root->size), 1, NULL),
                     MESHSYNC_OK);
}

static void a_damaged_patch_is_dropped_and_fetched_again(void **state)
{
    (void)state;
    start(2, 2);
    const struct msy_cstore_link link = build(0, 1, 0);
    assert_int_equal(msy_cstore_link_expect(tnet.nodes[1].store, &link), MESHSYNC_OK);
    overwrite(1, &link.patch, tnet_random(link.patch.size));
    connect_in_a_line();
    assert_in_range(fetch(1, 1, 0), link.patch.size / 2, STEP_BYTES_MAX);
    tnet_stop();
}

static void a_changed_base_is_not_blamed_on_the_peer(void **state)
{
    (void)state;
    start(3, 2);
    const struct msy_cstore_link link = build(0, 1, 0);
    uint8_t *changed = memcpy(tnet_random(SIZE), data[0], SIZE);
    changed[SIZE / 2] ^= 1;
    overwrite(1, &roots[0], changed);
    tnet_connect(0, 1);
    assert_true(fetch(1, 1, 0) > 2 * STEP_BYTES_MAX);
    assert_in_range(stored_bytes(1, &roots[0]), 0, SIZE - 1);
    assert_int_equal(stored_bytes(1, &link.patch), 0);
    assert_int_equal(tnet.nodes[1].to[0].messages[MSY_CONTENT_CORRUPT - MSY_CONTENT_GET], 0);
    tnet_stop();
}

static struct msy_content_root true_patch, false_patch;

static void offer_false_patch(uint8_t message, uint8_t *body, size_t len)
{
    struct msy_buf root;
    uint8_t *found = message == MSY_CONTENT_HAVE ? memmem(body, len, true_patch.id, 32) : NULL;
    msy_buf_init(&root, &tnet.alloc, KIB);
    msy_root_encode(&false_patch, &root);
    if (found != NULL) {
        memcpy(found, root.data, root.len);
    }
    msy_buf_fini(&root);
}

static void flip_pieces(uint8_t message, uint8_t *body, size_t len)
{
    body[len - 1] ^= message == MSY_CONTENT_PIECE ? 1 : 0;
}

static void a_lying_peer_only_delays_the_fetch(void **state)
{
    (void)state;
    enum { OTHER_PATCH, NO_PATCH, ABSENT, PRIVATE_FILE, WRONG_BYTES, SILENCE, LIES };
    for (unsigned lie = 0; lie < LIES; lie++) {
        start(3, 3);
        true_patch = build(0, 1, 0).patch;
        assert_in_range(true_patch.size, 200, 16000); /* Its size takes two bytes. */
        const uint8_t *other = tnet_random(9000);
        false_patch = lie == OTHER_PATCH ? build(0, 2, 1).patch
                      : lie == NO_PATCH  ? tnet_store(0, other, 9000)
                                         : tnet_store(lie == PRIVATE_FILE ? 2 : 1, other, 9000);
        if (lie == NO_PATCH) {
            tnet_use(0, &false_patch);
        }
        tnet.nodes[0].tamper = lie == WRONG_BYTES ? flip_pieces : offer_false_patch;
        tnet.nodes[0].is_deaf = lie == SILENCE;
        tnet_add(1, data[1], SIZE);
        tnet.nodes[1].has_links = false;
        tnet_connect(0, 2);
        tnet_connect(1, 2);
        assert_true(fetch(2, 1, 0) > 2 * STEP_BYTES_MAX);
        assert_int_equal(stored_bytes(2, &false_patch), lie == PRIVATE_FILE ? 9000 : 0);
        assert_int_equal(tnet_present(2, &roots[0], data[0]), SIZE);
        tnet_stop();
    }
}

/* Sends a request to node 0 in a new session, and returns the size of the answer. */
static uint64_t ask(struct msy_get_record get)
{
    struct msy_get_context context = {0};
    struct msy_buf body;
    const uint64_t before = tnet_bytes();
    tnet.nodes[1].is_deaf = true;
    tnet_disconnect(0, 1);
    tnet_connect(0, 1);
    get.spans = msy_bytes("\x00\xe8\x07", 3); /* The first 1,000 bytes. */
    msy_buf_init(&body, &tnet.alloc, MIB);
    msy_get_record_encode(&get, &context, &body);
    tnet_inject(1, 0, MSY_CONTENT_CREDIT, msy_key_name("\xff\x7f"));
    tnet_inject(1, 0, MSY_CONTENT_GET, msy_buf_bytes(&body));
    msy_buf_fini(&body);
    tnet_run(100);
    return tnet_bytes() - before;
}

static void a_patch_is_served_only_with_its_target_and_its_base(void **state)
{
    (void)state;
    enum { REFUSAL_BYTES_MAX = 80 };
    for (unsigned hidden = 0; hidden < 2; hidden++) {
        start(2, 2);
        const struct msy_get_record bytes = {.root = build(0, 1, 0).patch};
        const struct msy_get_record links = {
            .kind = MSY_GET_LINKS, .root = roots[1], .has_base = true, .base = roots[0]};
        assert_true(ask(bytes) > 500 && ask(links) > REFUSAL_BYTES_MAX);
        tnet.nodes[1].has_links = false;
        assert_in_range(ask(bytes), 1, REFUSAL_BYTES_MAX);
        assert_int_equal(ask(links), 0);
        assert_int_equal(tnet.nodes[0].closes, 1);
        tnet.nodes[1].has_links = true;
        drop_use(0, &roots[hidden]);
        assert_in_range(ask(bytes), 1, REFUSAL_BYTES_MAX);
        assert_in_range(ask(links), 1, REFUSAL_BYTES_MAX);
        tnet_stop();
    }
}

static void a_hub_passes_on_no_patch_that_reveals_a_version_that_it_has_erased(void **state)
{
    (void)state;
    start(3, 3);
    const struct msy_cstore_link first = build(0, 1, 0), second = build(0, 2, 1);
    drop_use(1, &roots[1]);
    connect_in_a_line();
    assert_true(fetch(2, 2, 0) > SIZE / 2);
    assert_int_equal(stored_bytes(1, &first.patch) + stored_bytes(1, &second.patch), 0);
    tnet_stop();
}

static void offer_other_target(uint8_t message, uint8_t *body, size_t len)
{
    uint8_t *found = message == MSY_CONTENT_HAVE ? memmem(body, len, roots[1].id, 32) : NULL;
    if (found != NULL) {
        *found ^= 1;
    }
}

static void a_path_to_another_target_closes_the_peer(void **state)
{
    (void)state;
    start(2, 2);
    tnet.nodes[0].tamper = offer_other_target;
    connect_in_a_line();
    tnet_fetch(1, &roots[1], &roots[0]);
    tnet_run(100);
    assert_int_equal(tnet.nodes[1].closes, 1);
    tnet_stop();
}

static void a_cached_patch_outlives_its_base(void **state)
{
    (void)state;
    start(3, 2);
    tnet_add(1, data[0], SIZE);
    connect_in_a_line();
    assert_in_range(fetch(1, 1, 0), 1, STEP_BYTES_MAX);
    tnet_disconnect(0, 1);
    lose(1, 0);
    assert_in_range(fetch(2, 1, 0), 1, STEP_BYTES_MAX);
    tnet_stop();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_sender_builds_a_patch_only_for_a_peer_that_has_links),
        cmocka_unit_test(a_follower_gets_the_cheapest_path),
        cmocka_unit_test(hubs_without_the_base_pass_only_the_patch),
        cmocka_unit_test(a_line_of_followers_that_is_longer_than_a_search_gets_patches),
        cmocka_unit_test(a_request_that_overtakes_its_reference_still_gets_a_patch),
        cmocka_unit_test(a_sender_without_the_base_is_passed_over_or_sends_plain_bytes),
        cmocka_unit_test(a_range_is_read_without_a_patch),
        cmocka_unit_test(a_patch_continues_after_disconnects_crashes_and_pauses),
        cmocka_unit_test(a_patch_stops_when_its_caller_gives_up_and_ignores_the_budget_for_one),
        cmocka_unit_test(a_store_without_room_for_patch_and_target_gets_plain_bytes),
        cmocka_unit_test(an_erasure_of_the_base_deletes_a_patch_that_is_arriving),
        cmocka_unit_test(a_damaged_patch_is_dropped_and_fetched_again),
        cmocka_unit_test(a_changed_base_is_not_blamed_on_the_peer),
        cmocka_unit_test(a_lying_peer_only_delays_the_fetch),
        cmocka_unit_test(a_patch_is_served_only_with_its_target_and_its_base),
        cmocka_unit_test(a_hub_passes_on_no_patch_that_reveals_a_version_that_it_has_erased),
        cmocka_unit_test(a_path_to_another_target_closes_the_peer),
        cmocka_unit_test(a_cached_patch_outlives_its_base),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
