/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests stepping through the entries of an LMDB page without calling LMDB. Every entry must be
 * found, and no page content may cause a read or a result outside the page.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdlib.h>
#include <string.h>

#include "base/entropy.h"
#include "store/lmdb_page_check.h"

enum { PAGE_BYTES = 4096, NODE_HEAD_BYTES = 8, ENTRIES = 40, ENTRY_BYTES = 64, ROUNDS = 2000 };
enum { KEY_BYTES = 20, VALUE_BYTES = 30 };

static void page_put_u16(uint8_t *at, size_t number)
{
    uint16_t value = (uint16_t)number;
    memcpy(at, &value, sizeof value); /* LMDB's pages have the machine's byte order. */
}

/* Entries lie from the end of the page on, in an order of their own, as LMDB leaves them. */
static size_t page_entry_at(uint32_t index)
{
    return PAGE_BYTES - (size_t)(1 + index * 7 % ENTRIES) * ENTRY_BYTES;
}

static uint8_t *page_new(void)
{
    uint8_t *page = calloc(1, PAGE_BYTES); /* Of just this size: ASan sees what is read beyond. */
    assert_non_null(page);
    page_put_u16(page + 12, MSY_PAGE_HEAD_BYTES + 2 * ENTRIES);
    for (uint32_t i = 0; i < ENTRIES; i++) {
        page_put_u16(page + MSY_PAGE_HEAD_BYTES + 2 * (size_t)i, page_entry_at(i));
        page_put_u16(page + page_entry_at(i), VALUE_BYTES);
        page_put_u16(page + page_entry_at(i) + 6, KEY_BYTES);
    }
    return page;
}

static void every_entry_is_found(void **state)
{
    uint8_t *page = page_new();
    meshsync_bytes key;
    meshsync_bytes value;
    (void)state;
    for (uint32_t i = 0; i < ENTRIES; i++) {
        size_t at = page_entry_at(i) + NODE_HEAD_BYTES;
        assert_true(msy_page_entry(page, PAGE_BYTES, i, &key, &value));
        assert_ptr_equal(key.data, page + at);
        assert_int_equal(key.len, KEY_BYTES);
        assert_ptr_equal(value.data, page + at + KEY_BYTES);
        assert_int_equal(value.len, VALUE_BYTES);
    }
    assert_false(msy_page_entry(page, PAGE_BYTES, ENTRIES, &key, &value));
    page_put_u16(page + page_entry_at(3) + 4, 1); /* Its value lies in pages of its own. */
    assert_false(msy_page_entry(page, PAGE_BYTES, 3, &key, &value));
    free(page);
}

static void a_damaged_page_is_not_left(void **state)
{
    struct msy_prng prng;
    uint8_t *page = page_new();
    uint32_t found = 0;
    (void)state;
    msy_prng_init(&prng, 7);
    for (uint32_t i = 0; i < ROUNDS; i++) {
        meshsync_bytes key;
        meshsync_bytes value;
        msy_prng_fill(&prng, page, PAGE_BYTES);
        page_put_u16(page + 12, i % 3 == 0 ? i % 16 : 0xffff - i % 5);
        uint32_t index = (uint32_t)msy_prng_below(&prng, PAGE_BYTES);
        size_t at = msy_prng_below(&prng, PAGE_BYTES + NODE_HEAD_BYTES);
        if (index < (PAGE_BYTES - MSY_PAGE_HEAD_BYTES) / 2) {
            page_put_u16(page + MSY_PAGE_HEAD_BYTES + 2 * (size_t)index, at);
        }
        if (at + NODE_HEAD_BYTES <= PAGE_BYTES && i % 2 == 0) { /* Almost a good one. */
            memset(page + at, 0, NODE_HEAD_BYTES);
            page_put_u16(page + at, msy_prng_below(&prng, PAGE_BYTES));
            page_put_u16(page + at + 6, msy_prng_below(&prng, MSY_PAGE_KEY_MAX));
        }
        if (msy_page_entry(page, PAGE_BYTES, index, &key, &value)) {
            found += 1;
            assert_true(key.data >= page && value.data + value.len <= page + PAGE_BYTES);
        }
    }
    assert_in_range(found, ROUNDS / 50, ROUNDS / 2);
    free(page);
}

static bool page_is_sound(const uint8_t *page)
{
    uint8_t begins[PAGE_BYTES / 2];
    return msy_page_check(page, PAGE_BYTES, 0, true, begins) == NULL;
}

/* Also where the sizes of the entries add up to their room. */
static void entries_that_share_bytes_are_found(void **state)
{
    const size_t value_bytes = ENTRY_BYTES - NODE_HEAD_BYTES - KEY_BYTES;
    uint8_t *sound = page_new();
    uint8_t page[PAGE_BYTES];
    (void)state;
    page_put_u16(sound + 10, 2); /* A leaf. */
    page_put_u16(sound + 14, PAGE_BYTES - ENTRIES * ENTRY_BYTES);
    assert_false(page_is_sound(sound)); /* There is room between its entries. */
    for (uint32_t i = 0; i < ENTRIES; i++) {
        page_put_u16(sound + page_entry_at(i), value_bytes);
    }
    assert_true(page_is_sound(sound));
    for (uint32_t one = 0; one < ENTRIES; one++) {
        for (uint32_t other = 0; other < ENTRIES; other++) {
            memcpy(page, sound, PAGE_BYTES);
            page_put_u16(page + MSY_PAGE_HEAD_BYTES + 2 * (size_t)one, page_entry_at(other));
            assert_int_equal(page_is_sound(page), one == other);
            memcpy(page, sound, PAGE_BYTES);
            page_put_u16(page + page_entry_at(one), value_bytes + 2);
            page_put_u16(page + page_entry_at(other), value_bytes - 2);
            assert_false(page_is_sound(page));
        }
    }
    free(sound);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_entry_is_found),
        cmocka_unit_test(a_damaged_page_is_not_left),
        cmocka_unit_test(entries_that_share_bytes_are_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
