/* SPDX-License-Identifier: Apache-2.0 */
/* Runs random histories in which replicas use the naive compaction. */
#include "laws/naive_compaction.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "laws/schedule.h"
#include "replica/machine.h"

enum { ROUNDS_MAX = 8, SIGN_STEPS = 8 };

static struct msy_prng prng;

static uint32_t draw(uint32_t bound)
{
    return (uint32_t)msy_prng_below(&prng, bound);
}

static bool stop_enough(struct msy_replica_limiter *brake)
{
    (void)brake;
    return draw(10) == 0;
}

/* Signs without failures. Each failure restarts the image, so few runs would get to discard. */
static void sign_undisturbed(struct lab_replica *replica, uint64_t until)
{
    const struct msy_replica_event event = {.type = MSY_REPLICA_COMPACT,
                                            .space = replica->space,
                                            .id = 1,
                                            .seal_lsn = until,
                                            .ask_bytes = 1};
    const uint32_t percent = schedule_lab.fail_percent;
    schedule_lab.fail_percent = 0;
    for (uint32_t i = 0; i < SIGN_STEPS; i++) {
        lab_step(&schedule_lab, replica, &event, 1, NULL, NULL);
    }
    schedule_lab.fail_percent = percent;
}

/* As the library does it, in steps. */
static uint32_t forget_in_steps(struct lab_replica *replica, uint64_t until)
{
    struct msy_replica_limiter brake = {stop_enough};
    const struct msy_replica_event event = {.type = MSY_REPLICA_COMPACT,
                                            .space = replica->space,
                                            .id = 1,
                                            .lsn = until,
                                            .ask_bytes = 1, /* Sign a snapshot first. */
                                            .limiter = &brake};
    const struct msy_replica_effect *done = NULL;
    uint32_t count = 0;
    if (draw(2) == 0) {
        sign_undisturbed(replica, until);
    }
    do {
        lab_step(&schedule_lab, replica, &event, 1, NULL, NULL);
        done = schedule_lab.effects.items;
        while (done->type != MSY_REPLICA_DONE) {
            done += 1;
            assert_true(done < schedule_lab.effects.items + schedule_lab.effects.count);
        }
        count += done->accepted;
        if (done->status == MESHSYNC_E_STORE_CORRUPT && schedule_lab.plan != NULL) {
            continue; /* The store that fails on purpose did. */
        }
        assert_int_equal(done->status, MESHSYNC_OK);
    } while (done->space != 0 && draw(20) != 0);
    return count;
}

/* in_steps: one store is treated in one way only, since the library notes more. */
static uint32_t forget(uint32_t index, bool in_steps)
{
    struct lab_replica *replica = &schedule_lab.replicas[index];
    const uint64_t last = replica->machine->lsn_last;
    const struct spent_job job = {.alloc = &schedule_lab.alloc,
                                  .store = replica->store,
                                  .space = replica->space,
                                  .until = draw(2) == 0 ? last + 1 : 1 + draw((uint32_t)last + 1),
                                  .prng = &prng,
                                  .percent = draw(3) == 0 ? draw(100) : 100};
    const uint32_t count = in_steps ? forget_in_steps(replica, job.until) : spent_forget(&job);
    lab_note(&schedule_lab, "%u changes forgotten at %u, before %llu", count, index,
             (unsigned long long)job.until);
    return count;
}

static void deliver(uint32_t index)
{
    uint32_t *changes = schedule_lab.scratch;
    uint32_t missing = lab_missing(&schedule_lab, index, changes);
    if (missing > 0) {
        lab_deliver(&schedule_lab, index, changes, draw(3) == 0 ? 1 + draw(missing) : missing,
                    draw(2) == 0 ? LAB_TOGETHER : LAB_SINGLY);
    }
    if (draw(4) == 0) { /* One that is here, perhaps only as a name. */
        changes[0] = draw(schedule_lab.model.count);
        lab_deliver(&schedule_lab, index, changes, 1, LAB_SINGLY);
    }
}

static uint32_t round_of(bool in_steps)
{
    const uint32_t index = draw(schedule_lab.count);
    spent_write_over(&schedule_lab, draw(schedule_lab.count), &prng);
    for (uint32_t k = draw(4); k > 0; k--) {
        schedule_commit(draw(schedule_lab.count));
    }
    if (draw(2) == 0) {
        deliver(index);
    }
    const uint32_t forgotten = forget(index, in_steps);
    lab_check(&schedule_lab, index);
    lab_check_verify(&schedule_lab, index);
    if (draw(3) == 0) {
        lab_reopen(&schedule_lab, index);
    }
    if (draw(2) == 0) {
        schedule_commit(index);
        lab_check_verify(&schedule_lab, index);
    }
    return forgotten;
}

static void finish(void)
{
    for (uint32_t i = 0; i < schedule_lab.count; i++) {
        uint32_t *changes = schedule_lab.scratch;
        const uint32_t missing = lab_missing(&schedule_lab, i, changes);
        if (missing > 0) {
            lab_deliver(&schedule_lab, i, changes, missing, LAB_TOGETHER);
        }
        lab_check(&schedule_lab, i);
        lab_check_verify(&schedule_lab, i);
    }
    lab_check_digests(&schedule_lab);
}

uint32_t spent_history(uint64_t seed)
{
    uint32_t forgotten = 0;
    schedule_play(seed);
    msy_prng_init(&prng, seed);
    /* What is made to fail is the library's way. */
    const bool fails = schedule_lab.plan != NULL || schedule_lab.memory != NULL;
    const bool in_steps = draw(2) == 0 || fails;
    for (uint32_t rounds = 1 + draw(ROUNDS_MAX); rounds > 0; rounds--) {
        forgotten += round_of(in_steps);
    }
    finish();
    lab_end(&schedule_lab);
    return forgotten;
}
