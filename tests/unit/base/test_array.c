/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that arrays grow, stay sorted, and are unchanged after a failed allocation. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/dynamic_array.h"

struct numbers {
    uint32_t *items;
    uint32_t count, cap;
};

static int number_order(const void *item, const void *key)
{
    uint32_t number = *(const uint32_t *)item;
    uint32_t sought = *(const uint32_t *)key;
    return number < sought ? -1 : number > sought;
}

static bool number_find(const struct numbers *numbers, uint32_t number, uint32_t *at)
{
    return msy_array_find(numbers->items, numbers->count, sizeof *numbers->items, &number,
                          number_order, at);
}

/* Numbers come in a mixed order, each twice, and leave again. */
static void test_sorted(void **state)
{
    struct msy_alloc alloc;
    struct numbers numbers = {0};
    uint32_t at = 1;
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    assert_false(number_find(&numbers, 7, &at));
    assert_int_equal(at, 0);
    for (uint32_t i = 0; i < 200; i++) {
        uint32_t number = i * 37 % 100 * 2;
        assert_int_equal(number_find(&numbers, number, &at), i >= 100);
        if (i < 100) {
            assert_true(msy_array_grow(&alloc, &numbers.items, &numbers.cap, numbers.count + 1,
                                       sizeof *numbers.items));
            msy_array_open_gap(numbers.items, numbers.count, at, sizeof *numbers.items);
            numbers.items[at] = number;
            numbers.count += 1;
        }
    }
    for (uint32_t i = 0; i < 100; i++) {
        assert_int_equal(numbers.items[i], i * 2);
        assert_false(number_find(&numbers, i * 2 + 1, &at));
        assert_int_equal(at, i + 1);
    }
    while (numbers.count > 0) {
        at = numbers.count / 2;
        msy_array_close_gap(numbers.items, numbers.count, at, sizeof *numbers.items);
        numbers.count -= 1;
        assert_false(number_find(&numbers, at * 2, &at));
    }
    msy_free(&alloc, numbers.items, numbers.cap * sizeof *numbers.items);
    assert_int_equal(alloc.bytes_used, 0);
}

static void test_no_memory(void **state)
{
    struct msy_alloc alloc;
    struct numbers numbers = {0};
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    assert_true(msy_array_grow(&alloc, &numbers.items, &numbers.cap, 1, sizeof *numbers.items));
    struct numbers before = numbers;
    alloc.fail_at = 1;
    assert_false(msy_array_grow(&alloc, &numbers.items, &numbers.cap, numbers.cap + 1,
                                sizeof *numbers.items));
    assert_false(msy_array_grow(&alloc, &numbers.items, &numbers.cap, UINT32_MAX,
                                sizeof *numbers.items)); /* Its cap has no number. */
    assert_memory_equal(&numbers, &before, sizeof before);
    msy_free(&alloc, numbers.items, numbers.cap * sizeof *numbers.items);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_sorted),
        cmocka_unit_test(test_no_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
