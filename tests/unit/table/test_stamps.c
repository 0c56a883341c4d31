/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that the stamps of edited rows have the encoding of docs/internals/merging-rows.md, and
 * that malformed ones are refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "table/row_stamps.h"
#include "wire/value.h"
#include "wire/value_ttl.h"

#define FLOOR "\0\0\0\0\0\0\x03\xe8"
#define ACTOR "\x11\x11\x11\x11\x11\x11\x11\x11\x11\x11\x11\x11\x11\x11\x11\x11"
#define INSERT ACTOR "\x01\x02\x0a"
#define BYTES(text)                                                                                \
    {                                                                                              \
        (const uint8_t *)(text), sizeof(text) - 1                                                  \
    }

static const meshsync_bytes edited = BYTES("\0" FLOOR "\x01" INSERT "\x0e\x01\0");
static const meshsync_bytes conflicting =
    BYTES("\x01" FLOOR "\x01" INSERT "\x0e\x01\x01\0\0\x03\x05\0\x0e");

static struct msy_alloc alloc;
static struct msy_arena arena;
static struct msy_buf buf;

static int start(void **state)
{
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_arena_init(&arena, &alloc);
    msy_buf_init(&buf, &alloc, 1 << 20);
    return 0;
}

static int finish(void **state)
{
    (void)state;
    msy_arena_fini(&arena);
    msy_buf_fini(&buf);
    return 0;
}

static void stamps_match_the_specification(void **state)
{
    struct msy_stamps stamps;
    (void)state;
    assert_int_equal(msy_stamps_parse(conflicting, 2, &arena, &stamps), MESHSYNC_OK);
    const struct msy_stamp *insert = &stamps.entries[0].stamp;
    assert_true(stamps.floor == 1000 && stamps.count == 2 && stamps.hidden_count == 1);
    assert_true(insert->time == 990 && insert->seq == 1 && insert->index == 2);
    assert_memory_equal(insert->actor.id, ACTOR, sizeof insert->actor.id);
    assert_true(stamps.entries[0].cells[0] == 14 && stamps.entries[1].cells[0] == 1);
    assert_int_equal(msy_stamps_write(&stamps, &buf), MESHSYNC_OK);
    assert_true(msy_bytes_equal(msy_buf_bytes(&buf), conflicting));
    stamps.hidden_count = 0;
    assert_int_equal(msy_stamps_write(&stamps, &buf), MESHSYNC_OK);
    assert_true(msy_bytes_equal(msy_buf_bytes(&buf), edited));
}

static void malformed_stamps_are_refused(void **state)
{
    static const meshsync_bytes malformed[] = {
        BYTES("\x01" FLOOR "\x01" INSERT "\x0e\x01\0"),                /* A false flag. */
        BYTES("\0" FLOOR "\x01" INSERT "\x0e\0\0"),                    /* A cell has no stamp. */
        BYTES("\0" FLOOR "\x01" INSERT "\x1e\x01\0"),                  /* An unused bit. */
        BYTES("\0" FLOOR "\x01" INSERT "\x0e\x01\0\0"),                /* A byte is left. */
        BYTES("\0" FLOOR "\x01" ACTOR "\x01\x02\xe9\x07\x0e\x01\0"),   /* A negative time. */
        BYTES("\0" FLOOR "\x02" INSERT "\x0e" INSERT "\0\x01\0"),      /* A repeated stamp. */
        BYTES("\x01" FLOOR "\x01" INSERT "\x0e\x01\x01\x01\x01\0"),    /* The latest is hidden. */
        BYTES("\x01" FLOOR "\x01" INSERT "\x0f\x01\x01\0\0\0"),        /* Hidden and visible. */
        BYTES("\x01" FLOOR "\x01" INSERT "\x0e\x01\x02\0\0\0\0\0\0")}; /* Hidden twice. */
    struct msy_stamps stamps;
    (void)state;
    for (size_t i = 0; i < sizeof malformed / sizeof malformed[0]; i++) {
        assert_int_equal(msy_stamps_parse(malformed[i], 2, &arena, &stamps), MESHSYNC_E_TYPE);
    }
    for (size_t len = 1; len < conflicting.len; len++) {
        assert_int_equal(msy_stamps_parse(msy_bytes(conflicting.data, len), 2, &arena, &stamps),
                         MESHSYNC_E_TYPE);
    }
}

/* The lengths cross those at which the headers of the two ext values change. */
static void a_decoded_value_leaves_out_its_stamps(void **state)
{
    uint8_t row[300] = {0x92, 0xcf, 0x80, [10] = 0xc7, [12] = 7};
    (void)state;
    for (size_t len = 30; len < 268; len++) {
        for (uint64_t due_ms = 0; due_ms < 2; due_ms++) {
            meshsync_value value;
            row[11] = (uint8_t)(len - 13);
            msy_buf_reset(&buf);
            assert_int_equal(msy_value_encode_stamped(msy_bytes(row, len), conflicting, &buf, NULL),
                             MESHSYNC_OK);
            assert_int_equal(buf.data[buf.data[0] == 0xc7 ? 2 : 3], 8);
            assert_true(due_ms == 0 || msy_timed_wrap(&buf, due_ms) == MESHSYNC_OK);
            assert_int_equal(msy_value_decode_timed(msy_buf_bytes(&buf), &value), due_ms);
            assert_int_equal(value.type, MESHSYNC_VALUE_MSGPACK);
            assert_true(msy_bytes_equal(value.bytes, msy_bytes(row, len)));
            assert_true(
                msy_bytes_equal(msy_value_stamps(msy_buf_bytes(&buf), &value), conflicting));
            assert_true(msy_value_hides_cells(msy_buf_bytes(&buf), &value));
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(stamps_match_the_specification),
        cmocka_unit_test(malformed_stamps_are_refused),
        cmocka_unit_test(a_decoded_value_leaves_out_its_stamps),
    };
    return cmocka_run_group_tests(tests, start, finish);
}
