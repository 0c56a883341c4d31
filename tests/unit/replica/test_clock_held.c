/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests how a replica reports changes that it holds back for their future timestamps, and how a
 * device with a corrected clock vouches for them. No replica may wait forever for the changes that
 * a vouching change refers to.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "sim/cluster.h"
#include "unit/replica/replica_kit.h"
#include "verify/verify.h"
#include "wire/msgpack_check.h"

enum { HOUR_MS = 3600000 };

static const uint8_t text_a[] = {0xa1, 'a'};

static struct kit ours;
static struct kit theirs;

/* A space with a member, who has all. */
static int open_pair(void **state)
{
    struct msy_ticket ticket;
    (void)state;
    kit_open(&ours, 1, NULL);
    kit_open(&theirs, 2, NULL);
    assert_int_equal(kit_create(&ours, msy_key_name("s")).status, MESHSYNC_OK);
    assert_int_equal(kit_schema(&ours, "c", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW).status,
                     MESHSYNC_OK);
    kit_ticket(&ours, &ticket);
    struct msy_replica_event join = {.type = MSY_REPLICA_JOIN, .ticket = &ticket};
    struct msy_replica_effect done = kit_step(&theirs, &join);
    assert_int_equal(done.status, MESHSYNC_OK);
    theirs.space = done.space;
    assert_int_equal(kit_bring(&theirs, &ours).pending, 0);
    return 0;
}

static int close_pair(void **state)
{
    (void)state;
    kit_close(&theirs);
    kit_close(&ours);
    return 0;
}

static void put(struct kit *kit, const char *key)
{
    assert_int_equal(
        kit_put(kit, "c", msy_key_name(key), msy_bytes(NULL, 0), msy_bytes(text_a, 2)).status,
        MESHSYNC_OK);
}

/* Its effect of that type, or NULL. */
static const struct msy_replica_effect *tick(struct kit *kit, uint64_t after_ms,
                                             enum msy_replica_effect_type type)
{
    const struct msy_replica_event event = {.type = MSY_REPLICA_TICK};
    kit->now_ms += after_ms;
    assert_int_equal(
        msy_replica_step(kit->machine, &event, 1, kit->now_ms, NULL, NULL, &kit->effects),
        MESHSYNC_OK);
    for (uint32_t i = 0; i < kit->effects.count; i++) {
        if (kit->effects.items[i].type == type) {
            return &kit->effects.items[i];
        }
    }
    return NULL;
}

static struct msy_replica_stats stats_of(const struct kit *kit)
{
    struct msy_replica_stats stats;
    msy_replica_get_stats(kit->machine, &stats);
    return stats;
}

static void test_vouching(void **state)
{
    (void)state;
    ours.now_ms += 2 * HOUR_MS;
    put(&ours, "early");
    const uint64_t until_ms = ours.now_ms - MSY_HLC_AHEAD_MS_MAX;
    assert_int_equal(kit_bring(&theirs, &ours).pending, 1);
    bool named = false;
    for (uint32_t i = 0; i < theirs.effects.count; i++) {
        const struct msy_replica_effect *effect = &theirs.effects.items[i];
        named = named || (effect->type == MSY_REPLICA_HELD &&
                          strstr(effect->error.message, "are held until 20") != NULL);
    }
    assert_true(named);
    assert_int_equal(stats_of(&theirs).changes_held, 1);
    assert_int_equal(stats_of(&theirs).held_until_ms, until_ms);

    ours.now_ms -= 2 * HOUR_MS;
    assert_null(tick(&ours, 5000, MSY_REPLICA_AHEAD)); /* Nobody confirms its clock. */
    assert_null(tick(&ours, 5000, MSY_REPLICA_AHEAD));
    msy_replica_set_time(ours.machine, 0, 0, true);
    assert_null(tick(&ours, 1000, MSY_REPLICA_AHEAD));
    assert_non_null(tick(&ours, 4000, MSY_REPLICA_AHEAD));
    msy_replica_recover_clock(ours.machine);
    assert_non_null(tick(&ours, 1000, MSY_REPLICA_ALARM));
    assert_null(tick(&ours, 1000, MSY_REPLICA_ALARM));
    kit_reopen(&ours); /* It stays so. */
    put(&ours, "later");
    theirs.now_ms = ours.now_ms;
    assert_int_equal(kit_bring(&theirs, &ours).rejected, 0);
    assert_int_equal(stats_of(&theirs).changes_held + stats_of(&theirs).changes_pending, 0);
    assert_int_equal(stats_of(&theirs).held_until_ms, 0);
    put(&theirs, "answer");
    assert_int_equal(kit_bring(&ours, &theirs).pending, 0);
}

/* Records that say nothing, and one that speaks of a change that does not exist. */
static void test_vouching_for_nothing(void **state)
{
    static const uint8_t no_array[] = {0xd4, 2, 0x01};
    static const uint8_t short_array[] = {0xd5, 2, 0x91, 0x01};
    uint8_t unknown[3 + 2 + 18 + 1 + 34] = {0xc7, 2 + 18 + 1 + 34, 2, 0x94, 1, 0xc4, 16};
    const meshsync_bytes actor = {unknown + 7, 16};
    (void)state;
    memset(unknown + 7, 'x', 16);
    unknown[23] = 3;
    unknown[24] = 0xc4;
    unknown[25] = 32;
    const meshsync_bytes word = msy_key_name("ahead");
    assert_int_equal(kit_put(&ours, "", word, actor, msy_bytes(no_array, 3)).status, MESHSYNC_OK);
    assert_int_equal(kit_put(&ours, "", word, actor, msy_bytes(short_array, 4)).status,
                     MESHSYNC_OK);
    assert_int_equal(kit_bring(&theirs, &ours).pending, 0);
    assert_int_equal(kit_put(&ours, "", word, actor, msy_bytes(unknown, sizeof unknown)).status,
                     MESHSYNC_OK);
    put(&ours, "behind");
    assert_int_equal(kit_bring(&theirs, &ours).pending, 2);
    (void)tick(&theirs, 60000, MSY_REPLICA_ALARM);
    assert_int_equal(stats_of(&theirs).changes_pending, 2);
    (void)tick(&theirs, 5 * 60000, MSY_REPLICA_ALARM);
    assert_int_equal(stats_of(&theirs).changes_pending, 0);
    assert_int_equal(kit_bring(&theirs, &ours).accepted, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_vouching, open_pair, close_pair),
        cmocka_unit_test_setup_teardown(test_vouching_for_nothing, open_pair, close_pair),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
