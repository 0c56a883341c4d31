/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that the leaves of a batch are sorted by key, and that skipping alike intents stops at the
 * first one that differs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "leaf/commit_request.h"
#include "replica/writeset_sort.h"

enum { LEAVES_MAX = 700, KEY_BYTES = 24 };

/* Only every `stride`th byte varies, among `values` values. */
static void sort_keys(size_t count, size_t stride, unsigned values)
{
    static uint8_t keys[LEAVES_MAX][KEY_BYTES];
    static struct msy_ws_leaf leaves[LEAVES_MAX];
    static struct msy_ws_rank ranks[2 * LEAVES_MAX];
    uint64_t seed = count;
    for (size_t i = 0; i < count; i++) {
        for (size_t k = 0; k < KEY_BYTES; k++) {
            seed = seed * UINT64_C(6364136223846793005) + 1;
            keys[i][k] = (uint8_t)(k > 2 && k % stride == 0 ? (seed >> 40) % values : 0);
        }
        leaves[i] = (struct msy_ws_leaf){.key = keys[i], .key_len = (uint32_t)(KEY_BYTES - i % 20)};
        ranks[i].leaf = &leaves[i];
    }
    const struct msy_ws_rank *sorted = msy_writeset_sort(ranks, count);
    meshsync_bytes before = msy_bytes(keys, 0);
    for (size_t i = 0; i < count; i++) {
        struct msy_ws_leaf *leaf = sorted[i].leaf;
        assert_false(leaf->existed);
        leaf->existed = true;
        assert_true(msy_bytes_compare(before, msy_bytes(leaf->key, leaf->key_len)) <= 0);
        before = msy_bytes(leaf->key, leaf->key_len);
    }
}

static void test_sorting(void **state)
{
    (void)state;
    for (size_t count = 1; count <= LEAVES_MAX; count += 1 + count / 2) {
        for (size_t stride = 1; stride < 16; stride++) {
            sort_keys(count, stride, 2);
            sort_keys(count, stride, 256);
        }
    }
}

static void test_skipping(void **state)
{
    static const uint8_t payload[300];
    const struct msy_intent runs[] = {{.type = MSY_INTENT_PUT, .collection = msy_key_name("a")},
                                      {.type = MSY_INTENT_PUT, .collection = msy_key_name("ab")},
                                      {.type = MSY_INTENT_PUT, .collection = msy_key_name("ac")},
                                      {.type = MSY_INTENT_PUT},
                                      {.type = MSY_INTENT_PUT, .condition = MESHSYNC_IF_ABSENT},
                                      {.type = MSY_INTENT_PUT},
                                      {.type = MSY_INTENT_DELETE},
                                      {.type = MSY_INTENT_DELETE, .exact = true}};
    enum { RUNS = sizeof runs / sizeof *runs };
    size_t ends[RUNS];
    struct msy_alloc alloc;
    struct msy_request request;
    struct msy_intent intent;
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_request_init(&request, &alloc);
    for (size_t i = 0; i < RUNS; i++) {
        for (size_t len = 0; len <= sizeof payload; len += 100) {
            intent = runs[i];
            intent.path = intent.payload = msy_bytes(payload, len);
            assert_int_equal(msy_request_add(&request, &intent), MESHSYNC_OK);
        }
        ends[i] = request.bytes.len;
    }
    for (size_t i = 0, at = 0; i < RUNS; i++) {
        assert_true(msy_request_next(&request, &at, &intent));
        msy_request_skip_alike(&request, &at, &intent);
        assert_int_equal(at, ends[i]);
    }
    msy_request_fini(&request);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_sorting),
                                       cmocka_unit_test(test_skipping)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
