/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests recovery from a clock that was ahead. Once the clock is corrected, the device must be able
 * to continue immediately. No write may be lost, duplicated or resurrected, whichever peers had
 * already received it.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/path_encoding.h"
#include "log/schema.h"
#include "sim/faulty_member.h"
#include "sim/scenario_fixture.h"

enum { MEET_MS = 60000 };

/* A device's clock is years ahead for a second, and it writes. The others are not held up, the
 * device goes on by itself as soon as its clock is right, what it wrote meanwhile arrives, and the
 * stamps of all stay near the present. */
static void test_clock_years_ahead(void **state)
{
    struct msy_replica_stats stats;
    static struct forged change;
    static struct msy_change_header header;
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    (void)state;
    begin(3);
    assert_int_equal(meshsync_sim_clock_jump(sim, 2, INT64_C(2000) * DAY_MS), MESHSYNC_OK);
    put(2, "future", "from 2029");
    assert_int_equal(meshsync_sim_clock_jump(sim, 2, INT64_C(-2000) * DAY_MS), MESHSYNC_OK);
    run(10000);
    put(0, "k", "now");
    run(10000);
    expect_text(1, "k", "now");
    expect_text(2, "k", "now");
    put(2, "later", "with the right clock");
    run(1000);
    for (uint32_t i = 0; i < 3; i++) {
        expect_text(i, "future", "from 2029");
        expect_text(i, "later", "with the right clock");
        msy_replica_get_stats(sim->nodes[i]->replica, &stats);
        assert_int_equal(stats.changes_held, 0);
    }
    put(0, "future", "from now on");
    run(1000);
    expect_text(2, "future", "from now on");
    forge_last_local(sim, 0, &change);
    assert_int_equal(msy_change_parse_header(msy_bytes(change.bytes, change.len), &header,
                                             &header_bytes, &signature, &body),
                     MESHSYNC_OK);
    assert_true(header.hlc >> 16 < sim->options.unix_ms + DAY_MS);
    settle();
    verify_all();
    end();
}

/* What was added to a counter while the clock was ahead counts once, also when the folder was
 * copied meanwhile and both copies go on, each with peers of its own. */
static void test_counter_ahead_and_cloned(void **state)
{
    enum { A = 0, B = 1, DEVICE = 2, C = 3 };
    uint32_t clone = 0;
    meshsync_error error = {0};
    (void)state;
    begin(4);
    add(DEVICE, "c", 10);
    settle();
    cut_all();
    assert_int_equal(meshsync_sim_clock_jump(sim, DEVICE, INT64_C(400) * DAY_MS), MESHSYNC_OK);
    add(DEVICE, "c", 5);
    act(DEVICE, SCENARIO_DELETE, "counter", "c", NULL);
    add(DEVICE, "c", 7);
    assert_int_equal(meshsync_sim_clone(sim, DEVICE, &clone, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_clock_jump(sim, DEVICE, INT64_C(-400) * DAY_MS), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_clock_jump(sim, clone, INT64_C(-400) * DAY_MS), MESHSYNC_OK);
    cut_all();
    heal(DEVICE, A);
    heal(clone, B);
    run(MEET_MS);
    add(DEVICE, "c", 1);
    add(clone, "c", 2);
    run(1000);
    expect_sum(A, "c", 8);
    expect_sum(B, "c", 9);
    add(A, "c", 100);
    settle();
    for (uint32_t i = 0; i < sim->nodes_count; i++) {
        expect_sum(i, "c", 110);
    }
    verify_all();
    end();
}

/* Two devices are ahead together, and write on what the other wrote. Both go on when they are
 * right, and what was removed stays so. */
static void test_two_ahead_together(void **state)
{
    meshsync_entry entry;
    (void)state;
    begin(4);
    put(2, "old", "x");
    settle();
    cut_all();
    heal(2, 3);
    for (uint32_t i = 2; i < 4; i++) {
        assert_int_equal(meshsync_sim_clock_jump(sim, i, INT64_C(40) * DAY_MS), MESHSYNC_OK);
    }
    run(MEET_MS);
    put(2, "k", "of the second");
    put(2, "gone", "soon");
    act(2, SCENARIO_SET_ADD, "set", "s", "e");
    run(5000);
    put(3, "k", "of the third");
    act(3, SCENARIO_DELETE, "reg", "gone", NULL);
    act(3, SCENARIO_DELETE, "set", "s", NULL);
    run(5000);
    for (uint32_t i = 2; i < 4; i++) {
        assert_int_equal(meshsync_sim_clock_jump(sim, i, INT64_C(-40) * DAY_MS), MESHSYNC_OK);
    }
    heal(2, 0);
    heal(2, 1);
    run(MEET_MS);
    put(2, "later", "x");
    put(3, "last", "x");
    act(3, SCENARIO_SET_ADD, "set", "s", "f");
    run(MEET_MS);
    act(2, SCENARIO_DELETE, "set", "s", NULL);
    run(1000);
    for (uint32_t i = 0; i < 4; i++) {
        expect_text(i, "k", "of the third");
        expect_text(i, "later", "x");
        expect_text(i, "last", "x");
        assert_int_equal(get(i, "reg", "gone", NULL, &entry), MESHSYNC_E_NOT_FOUND);
        assert_int_equal(get(i, "set", "s", "e", &entry), MESHSYNC_E_NOT_FOUND);
        assert_int_equal(get(i, "set", "s", "f", &entry), MESHSYNC_E_NOT_FOUND);
    }
    settle();
    verify_all();
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_clock_years_ahead),
        cmocka_unit_test(test_counter_ahead_and_cloned),
        cmocka_unit_test(test_two_ahead_together),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
