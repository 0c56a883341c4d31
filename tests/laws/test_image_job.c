/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the image builder as a job: its cost on long and wide histories, the cuts that it refuses,
 * and what it does when the store changes or fails between its steps. MESHSYNC_OVERWRITES sets the
 * length of the long history.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "laws/image_lab.h"
#include "tries.h"
#include "wire/msgpack_check.h"

enum { DEVICE = IMAGE_FIRST_AUTHOR, OVERWRITES_DEFAULT = 20000, WIDE = MSY_CHANGE_OPS_MAX };

static struct lab *const lab = &image_lab;
static const uint8_t five = 5, nil = 0xc0;
static struct image_store store;
static uint64_t last_lsn;

static int open_store(void **state)
{
    (void)state;
    lab_begin(lab, 1, 1);
    store = image_open(0);
    image_must(msy_history_last_lsn(store.txn, &last_lsn));
    return 0;
}

static int close_store(void **state)
{
    (void)state;
    image_close(&store);
    lab_end(lab);
    return 0;
}

/* Finishes a change and appends it to the log as a local one. That saves signing it. */
static struct msy_tip append(void)
{
    const struct msy_tip *tip = &image_author.tip;
    struct msy_buf *value = &lab->bytes;
    uint8_t key[MSY_BY_ACTOR_KEY_BYTES];
    uint8_t lsn[8];
    image_finish(DEVICE, false);
    msy_buf_reset(value);
    (void)msy_buf_begin(value);
    (void)msy_buf_append_be16(value, MSY_RECORD_VERSION << 8 | MSY_RECORD_LOCAL);
    (void)msy_buf_append_be32(value, store.space);
    (void)msy_buf_append(value, tip->hash, sizeof tip->hash);
    (void)msy_buf_append_be32(value, (uint32_t)image_author.builder.out.len);
    (void)msy_buf_append(value, image_author.builder.out.data, image_author.builder.out.len);
    (void)msy_record_add_checksum(value, ++last_lsn);
    image_must(msy_buf_end(value, 0));
    image_must(msy_store_put(store.txn, MSY_TABLE_LOG, msy_key_log(lsn, last_lsn),
                             msy_buf_bytes(value), MSY_PUT_ANY));
    image_must(msy_store_put(store.txn, MSY_TABLE_BY_ACTOR,
                             msy_key_by_actor(key, store.space, &tip->actor, tip->seq, tip->hash),
                             msy_bytes(lsn, sizeof lsn), MSY_PUT_ANY));
    return *tip;
}

/* Creates a slot for the initial changes and those up to `tip`. */
static struct msy_pins slot_at(const struct msy_tip *tip)
{
    struct msy_vector cut;
    msy_vector_init(&cut, &lab->alloc);
    image_must(msy_history_vector(store.txn, store.space, &cut));
    image_must(msy_vector_raise(&cut, tip));
    const struct msy_pins pins = image_slot_at(&store, &cut, 0);
    msy_vector_fini(&cut);
    return pins;
}

/* Builds and holds an image with at most `writes_max` writes. Returns the pieces of work. */
static uint64_t build_at(const struct msy_tip *tip, uint64_t writes_max, struct msy_pins *pins,
                         struct msy_image_result *result)
{
    uint64_t pieces = 0;
    *pins = slot_at(tip);
    struct msy_image_job *job = image_job(pins);
    msy_store_memory_fail_at(store.store, writes_max);
    for (result->outcome = MSY_IMAGE_MORE; result->outcome == MSY_IMAGE_MORE; pieces++) {
        *result = image_step(job, store.txn, 1);
    }
    msy_store_memory_fail_at(store.store, 0);
    msy_image_job_free(job);
    assert_int_equal(result->outcome, MSY_IMAGE_DONE);
    image_hold(pins, result);
    return pieces;
}

static struct msy_tip overwrite(struct msy_tip tip, uint64_t times)
{
    for (uint64_t i = 0; i < times; i++) {
        image_begin(DEVICE, tip.seq == 0 ? NULL : &tip, tip.seq == 0);
        if (tip.seq > 0) {
            image_kill(&tip, 0);
        }
        image_op("x", MSY_OP_VALUE, "sensor", NULL, msy_bytes(&five, 1));
        tip = append();
    }
    return tip;
}

static void test_overwrites_cost_neither_rows_nor_later_builds(void **state)
{
    struct msy_image_result result;
    struct msy_pins pins;
    struct msy_tip tip =
        overwrite((struct msy_tip){.seq = 0}, number_of("MESHSYNC_OVERWRITES", OVERWRITES_DEFAULT));
    (void)state;
    (void)build_at(&tip, 40, &pins, &result);
    msy_buf_reset(&lab->value);
    image_download(&pins, result.digest, 1 << 16, &lab->value);
    print_message("the download has %zu bytes\n", lab->value.len);
    assert_true(lab->value.len < 8 * 1024);
    tip = overwrite(tip, 10);
    assert_true(build_at(&tip, 40, &pins, &result) < 200);
}

static void test_a_map_that_is_cleared_again_and_again_costs_no_rows(void **state)
{
    struct msy_image_result result;
    struct msy_image_change row;
    struct msy_pins pins;
    struct msy_tip tip = overwrite((struct msy_tip){.seq = 0}, 1);
    struct msy_tip field = tip;
    (void)state;
    for (uint32_t i = 0; i < 1000; i++) {
        image_begin(DEVICE, &tip, false);
        image_op("x", MSY_OP_VALUE, "map", "field", msy_bytes(&five, 1));
        field = append();
        msy_buf_reset(&lab->value);
        image_must(msy_mp_put_array(&lab->value, 1));
        image_must(msy_mp_put_array(&lab->value, 2));
        image_must(msy_mp_put_bin(&lab->value, msy_bytes(field.actor.id, 16)));
        image_must(msy_mp_put_uint(&lab->value, field.seq));
        image_begin(DEVICE, &field, false);
        image_op("x", MSY_OP_CLEAR, "map", NULL, msy_buf_bytes(&lab->value));
        tip = append();
    }
    (void)build_at(&tip, 40, &pins, &result);
    assert_int_equal(msy_pins_get_change(&pins, &field, &row), MESHSYNC_E_NOT_FOUND);
}

/* Writes or deletes the keys `first`, `first + stride`... and supersedes those that `old` wrote. */
static struct msy_tip wide_change(const struct msy_tip *before, const struct msy_tip *old,
                                  uint32_t first, uint32_t stride, uint32_t kind)
{
    image_begin(DEVICE, before, before == NULL);
    for (uint32_t i = first; i < WIDE; i += stride) {
        char key[16];
        (void)snprintf(key, sizeof key, "%u", (unsigned)i);
        if (old != NULL) {
            image_kill(old, i);
        }
        image_op("x", kind, key, NULL, msy_bytes(kind == MSY_OP_ERASE ? &nil : &five, 1));
    }
    return append();
}

/* More kill references wait than the queue keeps in memory. */
static void test_the_largest_changes_are_read_in_small_pieces(void **state)
{
    struct msy_image_result result;
    struct msy_image_change row;
    struct msy_pins pins;
    const struct msy_tip old = wide_change(NULL, NULL, 0, 1, MSY_OP_VALUE);
    const struct msy_tip middle = wide_change(&old, &old, 0, 1, MSY_OP_VALUE);
    struct msy_tip tip = wide_change(&middle, &middle, 0, 3, MSY_OP_ERASE);
    tip = wide_change(&tip, &middle, 1, 7, MSY_OP_ERASE);
    (void)state;
    assert_true(build_at(&tip, WIDE / 32, &pins, &result) > 4 * WIDE / 128);
    assert_int_equal(msy_pins_get_change(&pins, &old, &row), MESHSYNC_E_NOT_FOUND);
    image_must(msy_pins_get_change(&pins, &middle, &row));
    for (uint32_t i = 0; i < WIDE; i++) {
        assert_int_equal(msy_image_live(row.live, i), i % 3 != 0 && i % 7 != 1);
    }
}

static void test_cuts_that_cannot_be_built(void **state)
{
    struct msy_tip tip = overwrite((struct msy_tip){.seq = 0}, 3);
    struct msy_tip unknown = tip;
    (void)state;
    unknown.seq += 1;
    struct msy_pins pins = slot_at(&unknown);
    assert_int_equal(image_build(&pins).outcome, MSY_IMAGE_CANNOT_COMPUTE);
    unknown = tip;
    unknown.hash[0] ^= 1;
    pins = slot_at(&unknown);
    assert_int_equal(image_build(&pins).outcome, MSY_IMAGE_CANNOT_COMPUTE);
    unknown.actor.id[0] ^= 1;
    pins = slot_at(&unknown);
    assert_int_equal(image_build(&pins).outcome, MSY_IMAGE_CANNOT_COMPUTE);

    image_begin(DEVICE + 1, NULL, true);
    image_author.header.heads[image_author.header.heads_count++] = tip;
    image_op("x", MSY_OP_VALUE, "effect", NULL, msy_bytes(&five, 1));
    tip = append();
    pins = slot_at(&tip);
    assert_int_equal(image_build(&pins).outcome, MSY_IMAGE_INVALID);
}

/* ---- Interference ---- */

static struct naive_cut whole_cut;

/* Opens a store with a random history, a long change at its end, and a held snapshot. */
static struct msy_pins open_history(void)
{
    lab_begin(lab, 3, 1);
    image_random_history(20, false);
    image_begin(DEVICE, NULL, true);
    for (uint32_t i = 0; i < 200; i++) {
        if (i % 2 == 1) {
            msy_builder_kill_own(&image_author.builder, i - 1);
        }
        image_op("x", i % 5 == 0 ? MSY_OP_ADD : MSY_OP_VALUE, "long", NULL, msy_bytes(&five, 1));
    }
    image_finish(DEVICE, true);
    (void)image_add();
    image_deliver(0);
    store = image_open(0);
    whole_cut = image_random_cut(0);
    struct naive_cut part = whole_cut;
    model_close_over(&lab->model, &part.changes, lab->base_count + 12);
    for (uint32_t i = 0; i < lab->model.count; i++) {
        model_set_put(&whole_cut.changes, i);
    }
    struct msy_pins base = image_slot(&store, &part, 0);
    const struct msy_image_result result = image_build(&base);
    image_hold(&base, &result);
    return base;
}

static void release_base(const struct msy_pins *base)
{
    bool more = false;
    image_must(msy_pins_set_state(base, MSY_SLOT_RELEASING, &lab->alloc));
    image_must(msy_pins_drop(base, 12, &more));
}

static void redact_long_change(const struct msy_pins *base)
{
    uint8_t forms[200] = {0, MSY_OP_REDACTED, MSY_OP_REDACTED};
    (void)base;
    image_trim(&store, lab->model.count - 1, forms);
}

/* Interferes after each possible number of pieces. */
static void interfere(void (*act)(const struct msy_pins *base), uint32_t stride)
{
    struct msy_pins base = open_history();
    struct msy_pins pins = image_slot(&store, &whole_cut, 0);
    struct msy_store *original = store.store;
    bool finished = false;
    image_must(msy_store_commit(store.txn));
    for (uint32_t pieces = 1; !finished; pieces += stride) {
        image_must(msy_store_begin(original, MSY_TXN_WRITE, &store.txn));
        base.txn = pins.txn = store.txn;
        struct msy_image_job *job = image_job(&pins);
        finished = image_step(job, store.txn, pieces).outcome != MSY_IMAGE_MORE;
        act(&base);
        const struct msy_image_result result = image_step(job, store.txn, UINT32_MAX);
        image_expect(&pins, &result, &whole_cut);
        msy_image_job_free(job);
        msy_store_abort(store.txn);
    }
    msy_store_close(original);
    lab_end(lab);
}

static void test_a_base_may_be_released_between_steps(void **state)
{
    (void)state;
    interfere(release_base, 7);
}

static void test_a_change_may_be_redacted_between_steps(void **state)
{
    (void)state;
    interfere(redact_long_change, 3);
}

/* After any failed write or allocation, a new job takes the slot over. */
static void test_failures_leave_a_slot_that_can_be_rebuilt(void **state)
{
    struct msy_image_result result;
    (void)state;
    (void)open_history();
    struct msy_pins pins = image_slot(&store, &whole_cut, 0);
    image_must(msy_store_commit(store.txn));
    for (int writes = 0; writes < 2; writes++) {
        meshsync_status status = MESHSYNC_E_IO;
        for (uint64_t at = 1; status != MESHSYNC_OK; at++) {
            image_must(msy_store_begin(store.store, MSY_TXN_WRITE, &pins.txn));
            struct msy_image_job *job = image_job(&pins);
            msy_store_memory_fail_at(store.store, writes ? at : 0);
            lab->alloc.fail_at = writes ? 0 : at;
            status = msy_image_job_step(job, pins.txn, NULL, &result);
            msy_store_memory_fail_at(store.store, 0);
            lab->alloc.fail_at = 0;
            msy_image_job_free(job);
            if (status == MESHSYNC_OK) {
                assert_true(at > 10);
                image_expect(&pins, &result, &whole_cut);
            } else {
                assert_int_equal(status, writes ? MESHSYNC_E_IO : MESHSYNC_E_NO_MEMORY);
            }
            msy_store_abort(pins.txn);
        }
    }
    msy_store_close(store.store);
    lab_end(lab);
}

static void test_a_job_stops_if_its_slot_is_released(void **state)
{
    struct msy_image_result result;
    const struct msy_tip tip = overwrite((struct msy_tip){.seq = 0}, 3);
    const struct msy_pins pins = slot_at(&tip);
    struct msy_image_job *job = image_job(&pins);
    bool building = false;
    (void)state;
    (void)image_step(job, store.txn, 3);
    image_must(msy_pins_building(store.txn, store.space, &building));
    assert_true(building);
    image_must(msy_pins_set_state(&pins, MSY_SLOT_RELEASING, &lab->alloc));
    image_must(msy_pins_building(store.txn, store.space, &building));
    assert_false(building);
    assert_int_equal(msy_image_job_step(job, store.txn, NULL, &result), MESHSYNC_E_STATE);
    msy_image_job_free(job);
}

#define WITH_STORE(test) cmocka_unit_test_setup_teardown(test, open_store, close_store)

int main(void)
{
    const struct CMUnitTest tests[] = {
        WITH_STORE(test_overwrites_cost_neither_rows_nor_later_builds),
        WITH_STORE(test_a_map_that_is_cleared_again_and_again_costs_no_rows),
        WITH_STORE(test_the_largest_changes_are_read_in_small_pieces),
        WITH_STORE(test_cuts_that_cannot_be_built),
        WITH_STORE(test_a_job_stops_if_its_slot_is_released),
        cmocka_unit_test(test_a_base_may_be_released_between_steps),
        cmocka_unit_test(test_a_change_may_be_redacted_between_steps),
        cmocka_unit_test(test_failures_leave_a_slot_that_can_be_rebuilt)};
    return cmocka_run_group_tests(tests, image_setup, image_teardown);
}
