/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that excluding a device's changes resurrects no value. This covers values that the device
 * deleted or overwrote, if another device then deleted or overwrote the result, and values that
 * other devices deleted or overwrote.
 *
 * Fixed scenarios come first. Random histories of three to five replicas follow, in which one or
 * two devices are excluded entirely or from some change on. The ops of a sole writer must reference
 * only live values.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "laws/lab.h"
#include "tries.h"

enum { WORLDS_DEFAULT = 500, SEED_BASE = 70000, CANARIES = 40, KEYS = 8, STEPS = 60 };

static struct lab lab;
static bool exact; /* Ops name just what they find alive. */

/* --- writing --------------------------------------------------------------------------------- */

static const char *const keys[KEYS] = {"a", "b", "c", "d", "e", "f", "g", "h"};

/* One op alone. Index of its change in the universe, or -1 when there was nothing to write. */
static int32_t write_with(uint32_t replica, struct lab_op *op)
{
    static struct lab_request request;
    const uint32_t before = lab.model.count;
    memset(&request, 0, sizeof request);
    request.ops_count = 1;
    request.ops[0] = *op;
    request.ops[0].exact = exact;
    lab.now_ms += 1;
    lab_commit(&lab, replica, &request, 1);
    return lab.model.count > before ? (int32_t)before : -1;
}

static int32_t write(uint32_t replica, enum msy_intent_type type, uint32_t collection,
                     const char *key, const char *below)
{
    static struct lab_op op;
    const char *parts[2] = {key, below};
    char text[24];
    memset(&op, 0, sizeof op);
    op.type = type;
    op.collection = collection;
    lab_path(&op, parts, below == NULL ? 1 : 2);
    if (type == MSY_INTENT_PUT) {
        lab.payloads_made += 1;
        (void)snprintf(text, sizeof text, "v%llu", (unsigned long long)lab.payloads_made);
        lab_payload_text(&lab, &op, text);
    }
    return write_with(replica, &op);
}

static int32_t put(uint32_t replica)
{
    return write(replica, MSY_INTENT_PUT, LAB_LWW, "k", NULL);
}

static int32_t take(uint32_t replica)
{
    return write(replica, MSY_INTENT_DELETE, LAB_LWW, "k", NULL);
}

/* All that a replica lacks. */
static void tell(uint32_t replica)
{
    uint32_t count = lab_missing(&lab, replica, lab.scratch);
    if (count > 0) {
        lab_deliver(&lab, replica, lab.scratch, count, LAB_TOGETHER);
    }
}

static void tell_all(void)
{
    for (uint32_t i = 0; i < lab.count; i++) {
        tell(i);
    }
}

/* --- leaving out ------------------------------------------------------------------------------ */

static bool is_by(uint32_t change, uint32_t replica)
{
    return lab.model.changes[change].has_device &&
           memcmp(lab.model.changes[change].device,
                  msy_identity_public(lab.replicas[replica].identity), 32) == 0;
}

/* Takes the changes of a replica off a set, but for its first ones in this schedule. */
static void leave_out(struct model_set *set, uint32_t replica, uint32_t first)
{
    for (uint32_t i = lab.base_count; i < lab.model.count; i++) {
        if (is_by(i, replica) && first > 0) {
            first -= 1;
        } else if (is_by(i, replica)) {
            set->words[i / 64] &= ~(UINT64_C(1) << (i % 64));
        }
    }
}

static void all(struct model_set *set)
{
    model_set_clear(set);
    for (uint32_t i = 0; i < lab.model.count; i++) {
        model_set_put(set, i);
    }
}

/* How many values live at the key of the stories when a replica's changes do not count; each
 * replica reads it so. */
static uint32_t lives_without(uint32_t replica)
{
    struct model_set set;
    uint32_t count = 0;
    tell_all();
    all(&set);
    leave_out(&set, replica, 0);
    for (uint32_t i = 0; i < lab.count; i++) {
        lab_check_counting(&lab, i, &set);
    }
    model_live(&lab.model, &set, lab_table, LAB_COLLECTIONS, &lab.lives);
    for (uint32_t i = 0; i < lab.lives.count; i++) {
        count += lab.lives.items[i].change >= lab.base_count ? 1 : 0;
    }
    return count;
}

static uint32_t names_of(int32_t change)
{
    assert_true(change >= 0);
    return lab.model.changes[change].parsed.kills_count;
}

/* --- stories ---------------------------------------------------------------------------------- */

enum { GOOD = 0, BAD = 1, OTHER = 2 };

static void test_what_was_removed_stays_removed(void **state)
{
    (void)state;
    lab_begin(&lab, 1, 3);
    (void)put(GOOD);
    tell(BAD);
    (void)put(BAD);
    tell(OTHER);
    assert_int_equal(names_of(take(OTHER)), 2);
    assert_int_equal(lives_without(BAD), 0);
    lab_end(&lab);
}

static void test_what_was_replaced_stays_replaced(void **state)
{
    (void)state;
    lab_begin(&lab, 2, 3);
    (void)put(GOOD);
    tell(BAD);
    (void)put(BAD);
    (void)put(BAD);
    tell(OTHER);
    (void)put(OTHER);
    assert_int_equal(lives_without(BAD), 1);
    (void)put(GOOD); /* Its own first value was named by the other one already, or is now. */
    assert_int_equal(lives_without(BAD), 1);
    assert_int_equal(lives_without(OTHER), 1);
    lab_end(&lab);
}

/* The way back goes on where the key was empty. */
static void test_a_key_that_was_empty_for_a_while(void **state)
{
    (void)state;
    lab_begin(&lab, 3, 3);
    (void)put(GOOD);
    tell(BAD);
    (void)take(BAD);
    tell(OTHER);
    (void)put(OTHER);
    assert_int_equal(lives_without(BAD), 1);
    lab_end(&lab);
}

static void test_elements_and_fields(void **state)
{
    (void)state;
    lab_begin(&lab, 4, 3);
    (void)write(GOOD, MSY_INTENT_SET_ADD, LAB_SET, "k", "x");
    (void)write(GOOD, MSY_INTENT_PUT, LAB_MAP, "k", "x");
    tell(BAD);
    (void)write(BAD, MSY_INTENT_SET_ADD, LAB_SET, "k", "x");
    (void)write(BAD, MSY_INTENT_PUT, LAB_MAP, "k", "x");
    tell(OTHER);
    (void)write(OTHER, MSY_INTENT_SET_REMOVE, LAB_SET, "k", "x");
    (void)write(OTHER, MSY_INTENT_DELETE, LAB_MAP, "k", NULL);
    assert_int_equal(lives_without(BAD), 0);
    lab_end(&lab);
}

/* Nothing is added, also behind a restart and where the key was empty. */
static void test_who_writes_alone_names_what_lives(void **state)
{
    (void)state;
    lab_begin(&lab, 5, 3);
    assert_int_equal(names_of(put(GOOD)), 0);
    assert_int_equal(names_of(put(GOOD)), 1);
    lab_reopen(&lab, GOOD);
    assert_int_equal(names_of(put(GOOD)), 1);
    assert_int_equal(names_of(take(GOOD)), 1);
    lab_reopen(&lab, GOOD);
    assert_int_equal(names_of(put(GOOD)), 0);
    assert_int_equal(names_of(put(GOOD)), 1);
    tell_all();
    lab_check_digests(&lab);
    lab_end(&lab);
}

/* Only since a device's own last op, so that names do not grow with the history. */
static void test_names_are_few_where_many_write(void **state)
{
    enum { WRITERS = 5, TURNS = 30 };
    (void)state;
    lab_begin(&lab, 6, WRITERS);
    for (uint32_t i = 0; i < WRITERS * TURNS; i++) {
        tell(i % WRITERS);
        assert_in_range(names_of(put(i % WRITERS)), 0, WRITERS);
    }
    assert_int_equal(lives_without(BAD), 1);
    lab_end(&lab);
}

/* What undoing writes names just what it takes away, and ends no way back. */
static void test_an_exact_op_names_what_it_takes(void **state)
{
    (void)state;
    lab_begin(&lab, 8, 3);
    (void)put(GOOD);
    tell(BAD);
    (void)put(BAD);
    tell(OTHER);
    exact = true;
    assert_int_equal(names_of(put(OTHER)), 1);
    exact = false;
    assert_int_equal(lives_without(BAD), 2);
    assert_int_equal(names_of(put(OTHER)), 3);
    assert_int_equal(lives_without(BAD), 1);
    lab_end(&lab);
}

/* Whoever made them: so the meaning of decisions follows from what each of them names. */
static void test_a_decision_names_all_earlier_ones(void **state)
{
    const meshsync_bytes device = {msy_identity_public(lab.base[BAD].identity), 32};
    struct msy_buf record;
    (void)state;
    lab_begin(&lab, 9, 3);
    msy_buf_init(&record, &lab.alloc, 64);
    assert_int_equal(msy_buf_append_u8(&record, 0x90),
                     MESHSYNC_OK); /* An array that says nothing. */
    for (uint32_t i = 0; i < 80; i++) {
        const uint32_t replica = i % 7 == 0 ? GOOD : OTHER;
        tell(replica);
        lab_control_put(&lab, &lab.replicas[replica], "access", device, &record);
        assert_int_equal(names_of((int32_t)lab.model.count - 1), i);
    }
    msy_buf_fini(&record);
    lab_end(&lab);
}

/* Who wrote with a context named what it saw, and what was dead then. */
static void test_what_a_context_had_not_seen_stays(void **state)
{
    static struct lab_op op;
    const char *key = "k";
    (void)state;
    lab_begin(&lab, 7, 3);
    (void)put(GOOD);
    tell(BAD);
    (void)put(BAD);
    tell(OTHER);
    memset(&op, 0, sizeof op);
    op.type = MSY_INTENT_PUT;
    op.collection = LAB_LWW;
    lab_path(&op, &key, 1);
    lab_payload_text(&lab, &op, "seen");
    op.context = lab_read_context(&lab, OTHER, &op);
    op.condition = MESHSYNC_WITH_CONTEXT;
    (void)put(GOOD);
    tell(BAD);
    (void)take(BAD);
    tell(OTHER);
    assert_int_equal(names_of(write_with(OTHER, &op)), 2);
    assert_int_equal(lives_without(BAD), 2); /* That, and what the context had not seen. */
    lab_end(&lab);
}

/* --- worlds ----------------------------------------------------------------------------------- */

static uint32_t draw(uint32_t bound)
{
    return (uint32_t)msy_prng_below(&lab.prng, bound);
}

static void step(void)
{
    const uint32_t replica = draw(lab.count);
    const uint32_t what = draw(100);
    const char *key = keys[draw(KEYS)];
    if (what < 30) {
        uint32_t count = lab_missing(&lab, replica, lab.scratch);
        if (count > 0) { /* Those first, which may lack nothing. */
            lab_deliver(&lab, replica, lab.scratch, 1 + draw(count), LAB_TOGETHER);
        }
    } else if (what < 33) {
        lab_reopen(&lab, replica);
    } else if (what < 60) {
        (void)write(replica, MSY_INTENT_PUT, LAB_LWW, key, NULL);
    } else if (what < 75) {
        (void)write(replica, MSY_INTENT_DELETE, LAB_LWW, key, NULL);
    } else if (what < 80) {
        (void)write(replica, MSY_INTENT_SET_ADD, LAB_SET, keys[draw(2)], key);
    } else if (what < 85) {
        (void)write(replica, MSY_INTENT_SET_REMOVE, LAB_SET, keys[draw(2)], key);
    } else if (what < 95) {
        (void)write(replica, MSY_INTENT_PUT, LAB_MAP, keys[draw(2)], draw(4) == 0 ? NULL : key);
    } else {
        (void)write(replica, MSY_INTENT_DELETE, LAB_MAP, keys[draw(2)], draw(2) == 0 ? NULL : key);
    }
}

/* Does a counting op stand at the path of a value whose change it had seen? Every op of a world
 * takes all that it finds. */
static bool is_back(const struct model_set *counting, const struct model_live *live)
{
    const meshsync_bytes name = msy_key_name(lab_table[live->collection].name);
    for (uint32_t i = live->change + 1; i < lab.model.count; i++) {
        const struct msy_change *change = &lab.model.changes[i].parsed;
        for (uint32_t k = 0; k < change->ops_count && model_set_has(counting, i); k++) {
            const struct msy_op *op = &change->ops[k];
            if (msy_bytes_equal(change->collections[op->collection], name) &&
                msy_bytes_equal(op->path, live->path) && model_sees(&lab.model, i, live->change)) {
                lab_note(&lab,
                         "%s: an op of kind %u of change %u had seen a dot of kind %u of change %u",
                         lab_table[live->collection].name, op->kind, i, live->kind, live->change);
                return true;
            }
        }
    }
    return false;
}

/* The name of a value that is here, but dead, waits for nothing. */
static void check_no_kill_waits(void)
{
    for (uint32_t i = 0; i < lab.count; i++) {
        struct msy_store_txn *txn = NULL;
        assert_int_equal(msy_store_begin(lab.replicas[i].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
        struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_KILLS};
        assert_false(msy_store_each(&row));
        msy_store_abort(txn);
    }
}

/* Values that are back when a replica counts only up to some change, and another not at all. */
static uint32_t back_without(uint32_t bad)
{
    const uint32_t other = draw(lab.count);
    const uint32_t first = draw(6);
    struct model_set counting;
    uint32_t back = 0;
    all(&counting);
    leave_out(&counting, bad, first);
    leave_out(&counting, other, other == bad ? first : 0);
    lab_check_counting(&lab, draw(lab.count), &counting);
    model_live(&lab.model, &counting, lab_table, LAB_COLLECTIONS, &lab.lives);
    for (uint32_t i = 0; i < lab.lives.count; i++) {
        back += is_back(&counting, &lab.lives.items[i]) ? 1 : 0;
    }
    return back;
}

/* How many values are back in a world, whoever is left out. */
static uint32_t world(uint64_t seed)
{
    uint32_t back = 0;
    lab_begin(&lab, seed, 3 + (uint32_t)(seed % 3));
    for (uint32_t i = 0; i < STEPS; i++) {
        step();
    }
    tell_all();
    lab_check_digests(&lab);
    check_no_kill_waits();
    for (uint32_t i = 0; i < lab.count; i++) {
        back += back_without(i);
    }
    return back;
}

static void test_nothing_comes_back(void **state)
{
    uint64_t count = number_of("MESHSYNC_SCHEDULES", WORLDS_DEFAULT);
    uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    uint64_t names = 0;
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        const uint32_t back = world(base + i);
        if (back > 0) {
            lab_fail(&lab, "%u values come back", back);
        }
        for (uint32_t k = lab.base_count; k < lab.model.count; k++) {
            names += names_of((int32_t)k);
        }
        lab_end(&lab);
    }
    print_message("%llu worlds, %llu values named\n", (unsigned long long)count,
                  (unsigned long long)names);
}

/* The worlds would show it if ops named only what they find alive. */
static void test_the_worlds_would_show_it(void **state)
{
    uint32_t worlds = 0;
    (void)state;
    exact = true;
    for (uint32_t i = 0; i < CANARIES; i++) {
        worlds += world(SEED_BASE + i) > 0 ? 1 : 0;
        lab_end(&lab);
    }
    exact = false;
    print_message("without that, values come back in %u of %u worlds\n", worlds, CANARIES);
    assert_true(worlds > 0);
}

static int setup(void **state)
{
    (void)state;
    lab.version = 2;
    lab_open(&lab, "build/tests/laws/test_no_resurrection");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    lab_close(&lab);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_what_was_removed_stays_removed),
                                       cmocka_unit_test(test_what_was_replaced_stays_replaced),
                                       cmocka_unit_test(test_a_key_that_was_empty_for_a_while),
                                       cmocka_unit_test(test_elements_and_fields),
                                       cmocka_unit_test(test_who_writes_alone_names_what_lives),
                                       cmocka_unit_test(test_names_are_few_where_many_write),
                                       cmocka_unit_test(test_an_exact_op_names_what_it_takes),
                                       cmocka_unit_test(test_a_decision_names_all_earlier_ones),
                                       cmocka_unit_test(test_what_a_context_had_not_seen_stays),
                                       cmocka_unit_test(test_nothing_comes_back),
                                       cmocka_unit_test(test_the_worlds_would_show_it)};
    return cmocka_run_group_tests(tests, setup, teardown);
}
