/* SPDX-License-Identifier: Apache-2.0 */
/* Tests which EXTRA rows follow an image in a download, and how reading an image fails. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "laws/image_lab.h"
#include "wire/msgpack_check.h"

enum { DEVICE = IMAGE_FIRST_AUTHOR, MINUTE_MS = 60000 };

static struct lab *const lab = &image_lab;
static struct model *const model = &image_lab.model;
static const uint8_t five = 5;

/* Overwrites the key of the change `before`, or writes the first value if that is 0. */
static uint32_t write_value(const char *collection, uint32_t before)
{
    const struct msy_tip tip = image_tip(before);
    image_begin(DEVICE, before == 0 ? NULL : &tip, before == 0);
    if (before != 0) {
        image_kill(&tip, 0);
    }
    image_op(collection, MSY_OP_VALUE, "key", NULL, msy_bytes(&five, 1));
    image_finish(DEVICE, true);
    return image_add();
}

static void set_policy(const char *collection, uint32_t history, uint64_t amount)
{
    const uint64_t elements[] = {1, history, amount, 0, 0, 0};
    msy_buf_reset(&lab->ours);
    image_must(msy_mp_put_array(&lab->ours, 7));
    for (size_t i = 0; i < 6; i++) {
        image_must(msy_mp_put_uint(&lab->ours, elements[i]));
    }
    image_must(msy_mp_put_array(&lab->ours, 0));
    lab_control_put(lab, &lab->replicas[0], "policy", msy_key_name(collection), &lab->ours);
}

static struct naive_cut cut_before(uint32_t end)
{
    struct naive_cut cut = {.model = model};
    for (uint32_t i = 0; i < end; i++) {
        model_set_put(&cut.changes, i);
    }
    return cut;
}

/* Returns the changes in the EXTRA rows of the download of a cut. */
static struct model_set extras_of(const struct image_store *store, const struct naive_cut *cut)
{
    struct msy_pins pins = image_slot(store, cut, 0);
    const struct msy_image_result result = image_build(&pins);
    struct model_set extras = {{0}};
    struct msy_image_row row = {.key = {NULL, 0}};
    struct msy_cursor cursor;
    image_hold(&pins, &result);
    msy_buf_reset(&lab->value);
    image_download(&pins, result.digest, image_draw(1000), &lab->value);
    msy_cursor_init(&cursor, msy_buf_bytes(&lab->value));
    while (msy_cursor_left(&cursor) > 0) {
        const meshsync_bytes before = row.key;
        image_must(msy_image_row_read(&cursor, &row));
        assert_true(msy_bytes_compare(before, row.key) < 0);
        if (row.type == MSY_IMAGE_EXTRA && row.body.len > 0) {
            const struct msy_tip *tip = &row.change.tip;
            const int32_t index = model_find(model, &tip->actor, tip->seq, tip->hash, 8);
            assert_true(index >= 0 && index == model_add(model, row.body));
            model_set_put(&extras, (uint32_t)index);
        }
    }
    image_must(msy_pins_set_state(&pins, MSY_SLOT_RELEASING, &lab->alloc));
    return extras;
}

static void test_extra_rows_hold_what_policies_retain(void **state)
{
    static const char *const names[] = {"all", "live", "none", "minute"};
    struct model_set expected = {{0}};
    uint32_t last[4] = {0};
    (void)state;
    lab_begin(lab, 1, 1);
    for (uint32_t round = 0; round < 4; round++) {
        lab->now_ms += round == 2 ? 10 * MINUTE_MS : 0;
        for (uint32_t i = 0; i < 4; i++) {
            last[i] = write_value(names[i], last[i]);
            if ((i == 0 && round < 3) || (i == 3 && round == 2)) {
                model_set_put(&expected, last[i]);
            }
        }
    }
    image_deliver(0);
    set_policy("all", MSY_HISTORY_ALL, 0);
    set_policy("live", MSY_HISTORY_LIVE, 0);
    set_policy("minute", MSY_HISTORY_SPAN, 5 * MINUTE_MS);
    const struct naive_cut cut = cut_before(model->count);
    (void)write_value("all", last[0]);
    image_deliver(0);
    struct image_store store = image_open(0);
    const struct model_set extras = extras_of(&store, &cut);
    assert_true(model_set_equal(&extras, &expected));
    image_close(&store);
    lab_end(lab);
}

/* The receiver needs the erasure's causes too, on every branch of a fork. */
static void test_extra_rows_hold_an_erasure_outside_the_cut(void **state)
{
    struct model_set expected = {{0}};
    (void)state;
    lab_begin(lab, 2, 1);
    const uint32_t sealed = write_value("x", write_value("x", 0));
    const struct naive_cut cut = cut_before(model->count);
    model_set_put(&expected, write_value("x", sealed));
    model_set_put(&expected, write_value("x", sealed));
    image_deliver(0);
    struct image_store store = image_open(0);
    struct model_set extras = extras_of(&store, &cut);
    assert_int_equal(model_set_count(&extras), 0);
    image_close(&store);

    const struct msy_tip branch = image_tip(model->count - 1);
    image_begin(DEVICE, &branch, false);
    image_op("", MSY_OP_VALUE, "erased", NULL, msy_bytes("\xd5\x02\x91\x01", 4));
    image_finish(DEVICE, true);
    model_set_put(&expected, image_add());
    image_deliver(0);
    (void)write_value("x", model->count - 1);
    image_deliver(0);
    store = image_open(0);
    extras = extras_of(&store, &cut);
    assert_true(model_set_equal(&extras, &expected));
    const struct naive_cut all = cut_before(model->count);
    extras = extras_of(&store, &all);
    assert_int_equal(model_set_count(&extras), 0);
    image_close(&store);
    lab_end(lab);
}

static void test_a_failed_read_changes_nothing(void **state)
{
    struct msy_image_position position = {0};
    struct msy_buf *out = &lab->value;
    (void)state;
    lab_begin(lab, 3, 1);
    const uint32_t live = write_value("x", write_value("x", 0));
    image_deliver(0);
    struct image_store store = image_open(0);
    const struct naive_cut cut = cut_before(model->count);
    struct msy_pins pins = image_slot(&store, &cut, 0);
    const struct msy_image_result result = image_build(&pins);
    msy_buf_reset(out);
    assert_int_equal(msy_image_read(store.txn, store.space, result.digest, &position, 1, out),
                     MESHSYNC_E_NOT_FOUND);
    image_hold(&pins, &result);
    image_discard(&store, live, false);
    assert_int_equal(msy_image_read(store.txn, store.space, result.digest, &position, 1 << 20, out),
                     MESHSYNC_E_STORE_CORRUPT);
    assert_true(out->len == 0 && position.len == 0);
    position = (struct msy_image_position){1, {0xff}}; /* A peer can send any position. */
    image_must(msy_image_read(store.txn, store.space, result.digest, &position, 1, out));
    assert_true(out->len == 3 && memcmp(out->data, "\1\5", 3) == 0);
    image_close(&store);
    lab_end(lab);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_extra_rows_hold_what_policies_retain),
        cmocka_unit_test(test_extra_rows_hold_an_erasure_outside_the_cut),
        cmocka_unit_test(test_a_failed_read_changes_nothing)};
    return cmocka_run_group_tests(tests, image_setup, image_teardown);
}
