/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that the calls on a bucket share one wait for a server that throttles. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "bucket/patience.h"

enum { START = 5000, ALL = BUCKET_THROTTLE_MS };

static void failed_calls_use_up_one_wait(void **state)
{
    struct bucket_patience patience = {0};
    (void)state;
    assert_int_equal(bucket_patience_left_ms(&patience, START), ALL);
    bucket_patience_note(&patience, START, START + 30000, true);
    assert_int_equal(bucket_patience_left_ms(&patience, START + 31000), ALL - 31000);
    bucket_patience_note(&patience, START + 31000, START + ALL, true);
    assert_int_equal(bucket_patience_left_ms(&patience, START + ALL + 1), 0);
}

static void an_answer_or_a_long_silence_renews_it(void **state)
{
    struct bucket_patience answered = {0};
    (void)state;
    bucket_patience_note(&answered, START, START + ALL, true);
    struct bucket_patience silent = answered;
    bucket_patience_note(&answered, START + ALL, START + ALL + 1, false);
    assert_int_equal(bucket_patience_left_ms(&answered, START + ALL + 2), ALL);
    assert_int_equal(bucket_patience_left_ms(&silent, START + 2 * ALL), ALL);
    bucket_patience_note(&silent, START + 2 * ALL, START + 2 * ALL + 10, true);
    assert_int_equal(bucket_patience_left_ms(&silent, START + 2 * ALL + 10), ALL - 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(failed_calls_use_up_one_wait),
        cmocka_unit_test(an_answer_or_a_long_silence_renews_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
