/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that an image depends only on its cut and on the excluded changes. Over random histories,
 * the builder must give the oracle's rows, whatever the order of arrival, the earlier snapshots,
 * and what was redacted, trimmed, discarded or replaced by stubs.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "laws/image_lab.h"
#include "tries.h"

enum { SCHEDULES_DEFAULT = 60, SEED_BASE = 26000, CHANGES = 36, OPS_MAX = 256 };

static struct lab *const lab = &image_lab;
static struct model *const model = &image_lab.model;
static struct naive_cut all;
static struct {
    uint64_t discarded, trimmed, redacted, reinstated, contained, apart, forked, moved, flags[32];
} reached;

/* Runs a check on a random history. Every third seed gives one with forks. */
static void for_history(void (*check)(void), uint32_t replicas, uint64_t seed)
{
    lab_begin(lab, seed, replicas);
    image_random_history(CHANGES, seed % 3 == 0);
    all = image_random_cut(0);
    for (uint32_t k = 0; k < model->count; k++) {
        model_set_put(&all.changes, k);
    }
    for (uint32_t k = 0; k < replicas; k++) {
        image_deliver(k);
    }
    check();
    lab_end(lab);
}

static void for_histories(void (*check)(void), uint32_t replicas)
{
    uint64_t count = number_of("MESHSYNC_SCHEDULES", SCHEDULES_DEFAULT);
    const uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    memset(&reached, 0, sizeof reached);
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        for_history(check, replicas, base + i);
    }
    if (count < SCHEDULES_DEFAULT) { /* So few histories need not reach every case. */
        memset(&reached, 1, sizeof reached);
    }
}

static void exclude_some(struct naive_cut *cut, uint32_t percent)
{
    for (uint32_t i = lab->base_count; i < model->count; i++) {
        if (model_set_has(&cut->changes, i) && image_draw(100) < percent) {
            model_set_put(&cut->excluded, i);
        }
    }
}

static bool seals(const struct naive_cut *cut, uint32_t index)
{
    return model_set_has(&cut->changes, index) && !model_set_has(&cut->excluded, index);
}

static meshsync_bytes collection_of(const struct msy_change *change, uint32_t op)
{
    return change->collections[change->ops[op].collection];
}

static struct msy_pins hold(const struct image_store *store, const struct naive_cut *cut)
{
    struct msy_pins pins = image_slot(store, cut, 0);
    const struct msy_image_result result = image_build(&pins);
    image_expect(&pins, &result, cut);
    image_hold(&pins, &result);
    return pins;
}

/* ---- Arrival order and redaction ---- */

static void redact_some(const struct image_store *store)
{
    for (uint32_t i = lab->base_count; i < model->count; i++) {
        const struct msy_change *change = &model->changes[i].parsed;
        uint8_t forms[OPS_MAX] = {0};
        for (uint32_t k = 0; k < change->ops_count; k++) {
            if (change->ops[k].kind == MSY_OP_VALUE && collection_of(change, k).len > 0 &&
                image_draw(3) == 0) {
                forms[k] = MSY_OP_REDACTED;
                reached.redacted += 1;
            }
        }
        image_trim(store, i, forms);
    }
}

/* The live ops of an image of everything are exactly the entries of the replica's leaves. */
static void expect_state(const struct image_store *store, const struct msy_pins *pins)
{
    for (uint32_t i = 0; i < model->count; i++) {
        const struct msy_change *change = &model->changes[i].parsed;
        const struct msy_tip tip = image_tip(i);
        struct msy_image_change row;
        (void)msy_pins_get_change(pins, &tip, &row);
        for (uint32_t k = 0; k < change->ops_count; k++) {
            uint8_t bytes[MSY_KEY_BYTES_MAX];
            uint32_t number = 0;
            meshsync_bytes value;
            struct msy_leaf leaf;
            image_must(
                msy_control_number(store->txn, store->space, collection_of(change, k), &number));
            const meshsync_bytes key =
                msy_key_state(bytes, store->space, number, change->ops[k].path);
            msy_leaf_init(&leaf, &lab->alloc);
            image_must(msy_store_get(store->txn, MSY_TABLE_STATE, key, &value));
            image_must(msy_leaf_read(&leaf, key, value));
            const bool live = msy_leaf_find(&leaf, image_lsn(store, i), k) >= 0 ||
                              change->ops[k].kind == MSY_OP_ADD ||
                              change->ops[k].kind == MSY_OP_RESET;
            msy_leaf_fini(&leaf);
            if (live != msy_image_live(row.live, k)) {
                lab_fail(lab, "the state and the image differ in op %u of change %u", k, i);
            }
        }
    }
}

/* A download has the image's rows with their changes, and the announced size and digest. */
static void expect_download(const struct msy_pins *pins)
{
    uint8_t digest[32] = {0};
    struct msy_slot slot;
    struct msy_cursor cursor;
    struct msy_image_row row = {.key = {NULL, 0}};
    uint64_t bytes = 0;
    uint64_t hlc = 0;
    image_must(msy_pins_get_slot(pins, &slot));
    msy_buf_reset(&lab->value);
    image_download(pins, slot.cert.digest, image_draw(2000), &lab->value);
    msy_cursor_init(&cursor, msy_buf_bytes(&lab->value));
    while (msy_cursor_left(&cursor) > 0) {
        const meshsync_bytes before = row.key;
        image_must(msy_image_row_read(&cursor, &row));
        assert_true(msy_bytes_compare(before, row.key) < 0);
        msy_image_digest_add(&msy_hasher_default, digest, &row);
        bytes = row.type < MSY_IMAGE_EXTRA ? lab->value.len - msy_cursor_left(&cursor) : bytes;
        if (row.type == MSY_IMAGE_CHANGE) {
            struct msy_change *change = &image_author.change;
            image_must(msy_change_parse(change, row.body, NULL));
            image_must(msy_change_check(&msy_hasher_default, change, row.change.tip.hash,
                                        &image_author.hashes));
            hlc = change->header.hlc > hlc ? change->header.hlc : hlc;
            reached.flags[row.change.flags] += 1;
        }
    }
    assert_int_equal(row.type, MSY_IMAGE_END);
    assert_memory_equal(digest, slot.cert.digest, sizeof digest);
    assert_int_equal(bytes, slot.cert.image_bytes);
    assert_int_equal(hlc, slot.cert.hlc);
}

static void check_orders(void)
{
    struct naive_cut cut = image_random_cut(1 + image_draw(4));
    exclude_some(&cut, image_draw(2) * 25);
    for (uint32_t i = 0; i < lab->count; i++) {
        struct image_store store = image_open(i);
        if (i > 0) {
            redact_some(&store);
        }
        struct msy_pins pins = hold(&store, &cut);
        expect_download(&pins);
        image_must(msy_pins_set_state(&pins, MSY_SLOT_RELEASING, &lab->alloc));
        pins = hold(&store, &all);
        expect_state(&store, &pins);
        image_close(&store);
    }
}

static void test_arrival_order_and_redaction_do_not_matter(void **state)
{
    (void)state;
    for_histories(check_orders, 2);
    assert_true(reached.redacted > 0 && reached.flags[MSY_IMAGE_WHOLE] > 0 &&
                reached.flags[MSY_IMAGE_WHOLE | MSY_IMAGE_EXCLUDED] > 0 &&
                reached.flags[MSY_IMAGE_PERMANENT] > 0 && reached.flags[MSY_IMAGE_UNSIGNED] > 0);
}

/* ---- Earlier snapshots ---- */

static void raise_watermark(const struct image_store *store, uint64_t lsn)
{
    const struct msy_watermark watermark = {.lsn = lsn, .past = lsn};
    image_must(msy_log_need(store->txn, MSY_NEED_COMPACTED));
    image_must(msy_watermark_write(store->txn, store->space, &watermark));
}

/* Removes most of what is sealed and not pinned, without leaving dead marks. */
static void discard_unpinned(const struct image_store *store)
{
    static struct msy_pinned pinned;
    for (uint32_t i = lab->base_count; i < model->count; i++) {
        const struct msy_change *change = &model->changes[i].parsed;
        const struct msy_tip tip = image_tip(i);
        uint8_t forms[OPS_MAX] = {0};
        bool sealed = false;
        image_must(msy_pins_sealed(store->txn, store->space, &tip, &sealed));
        if (!sealed || image_lsn(store, i) == 0 || naive_on_branch(&all, i) || image_draw(5) == 0) {
            continue;
        }
        image_must(msy_pins_union(store->txn, store->space, &tip, &pinned));
        if (!pinned.present) {
            image_discard(store, i, false);
            reached.discarded += 1;
            continue;
        }
        for (uint32_t k = 0; k < change->ops_count; k++) {
            if (!msy_pinned_op(&pinned, k) && collection_of(change, k).len > 0 &&
                !msy_image_op_is_permanent(collection_of(change, k), change->ops[k].path,
                                           change->ops[k].payload)) {
                forms[k] = MSY_OP_DROPPED;
                reached.trimmed += 1;
            }
        }
        image_trim(store, i, forms);
    }
}

/* Returns a cut that contains two others. It may reinstate what both exclude. */
static struct naive_cut cut_above(const struct naive_cut *a, const struct naive_cut *b)
{
    struct naive_cut cut = image_random_cut(image_draw(3));
    for (uint32_t i = lab->base_count; i < model->count; i++) {
        const bool old = model_set_has(&a->changes, i) || model_set_has(&b->changes, i);
        if (old) {
            model_set_put(&cut.changes, i);
        }
        if (model_set_has(&cut.changes, i) && !seals(a, i) && !seals(b, i)) {
            const bool excluded = image_draw(old ? 2 : 6) == 0;
            reached.reinstated += old && !excluded ? 1 : 0;
            if (excluded) {
                model_set_put(&cut.excluded, i);
            }
        }
    }
    return cut;
}

static void expect_relations(const struct msy_pins *held, const struct naive_cut *cut,
                             const struct msy_pins *other, const struct naive_cut *other_cut)
{
    struct msy_slot slot;
    bool expected = true;
    bool found = false;
    for (uint32_t i = 0; i < model->count; i++) {
        const struct msy_tip tip = image_tip(i);
        image_must(msy_pins_covers(held, &tip, &found));
        assert_int_equal(found, model_set_has(&cut->changes, i));
        expected = expected && (found || !model_set_has(&other_cut->changes, i));
        image_must(msy_pins_seals(held, &tip, &found));
        assert_int_equal(found, seals(cut, i));
        expected = expected && (found || !seals(other_cut, i));
    }
    image_must(msy_pins_get_slot(other, &slot));
    image_must(msy_pins_contains(held, &slot.cert, &found));
    if (found != expected) {
        lab_fail(lab, "msy_pins_contains() gave %d", found);
    }
    *(found ? &reached.contained : &reached.apart) += 1;
}

static void drop(const struct msy_pins *pins)
{
    struct msy_slot slot;
    for (bool more = true; more;) {
        image_must(msy_pins_drop(pins, 7, &more));
    }
    assert_int_equal(msy_pins_get_slot(pins, &slot), MESHSYNC_E_NOT_FOUND);
}

/* True if a change that may be discarded decides about an op on a branch: a CLEAR op's ancestry
 * leads through it, or it refers to the op without having seen it. */
static bool depends_on_discarded(const struct naive_cut *cut)
{
    for (uint32_t i = lab->base_count; i < model->count; i++) {
        const struct msy_change *target = &model->changes[i].parsed;
        const bool on_branch = model_set_has(&cut->changes, i) && naive_on_branch(cut, i);
        for (uint32_t by = lab->base_count; by < model->count && on_branch; by++) {
            const struct msy_change *change = &model->changes[by].parsed;
            for (uint32_t k = 0; k < target->ops_count && model_set_has(&cut->changes, by); k++) {
                bool depends = by != i && naive_kills(cut, by, i, k) && !model_sees(model, by, i);
                for (uint32_t n = 0; n < change->ops_count; n++) {
                    const meshsync_bytes path = change->ops[n].path;
                    depends =
                        depends || (change->ops[n].kind == MSY_OP_CLEAR &&
                                    path.len <= target->ops[k].path.len &&
                                    memcmp(path.data, target->ops[k].path.data, path.len) == 0);
                }
                if (depends) {
                    return true;
                }
            }
        }
    }
    return false;
}

/* True if `base` took a reference for one into its cut, and a fork in `cut` shows that it is not.
 * The change with that reference may have been discarded meanwhile. */
static bool fork_moves_reference(const struct naive_cut *base, const struct naive_cut *cut)
{
    for (uint32_t i = lab->base_count; i < model->count; i++) {
        if (seals(base, i) && !naive_refers_outside(base, i) && naive_refers_outside(cut, i)) {
            reached.moved += 1;
            return true;
        }
    }
    return false;
}

static bool contains(const struct naive_cut *cut, const struct naive_cut *part)
{
    bool found = true;
    for (uint32_t i = 0; i < model->count; i++) {
        found = found && (model_set_has(&cut->changes, i) || !model_set_has(&part->changes, i));
    }
    return found;
}

static void check_chain(void)
{
    struct image_store store = image_open(0);
    struct naive_cut cuts[3] = {image_random_cut(2), image_random_cut(1)};
    struct msy_pins slots[3];
    cuts[1] = image_draw(3) == 0 ? cuts[0] : cuts[1];
    for (uint32_t i = 0; i < 2; i++) {
        exclude_some(&cuts[i], 15);
        if (i == 1 && contains(&cuts[1], &cuts[0]) && fork_moves_reference(&cuts[0], &cuts[1])) {
            slots[1] = image_slot(&store, &cuts[1], 0);
            const struct msy_image_result result = image_build(&slots[1]);
            assert_true(result.outcome == MSY_IMAGE_DONE && !result.exact);
            image_close(&store);
            return;
        }
        slots[i] = hold(&store, &cuts[i]);
    }
    expect_relations(&slots[0], &cuts[0], &slots[1], &cuts[1]);
    expect_relations(&slots[1], &cuts[1], &slots[0], &cuts[0]);
    raise_watermark(&store, UINT32_MAX);
    for (uint32_t round = 0; round < 3; round++) {
        discard_unpinned(&store);
        cuts[2] = cut_above(&cuts[0], &cuts[1]);
        slots[2] = image_slot(&store, &cuts[2], 0);
        const struct msy_image_result result = image_build(&slots[2]);
        if (depends_on_discarded(&cuts[2]) || fork_moves_reference(&cuts[0], &cuts[2]) ||
            fork_moves_reference(&cuts[1], &cuts[2])) {
            assert_true(result.outcome == MSY_IMAGE_DONE && !result.exact);
            break;
        }
        assert_true(result.exact || msy_store_forked(store.txn));
        reached.forked += result.exact ? 0 : 1;
        image_expect(&slots[2], &result, &cuts[2]);
        image_hold(&slots[2], &result);
        expect_relations(&slots[2], &cuts[2], &slots[0], &cuts[0]);
        for (uint32_t i = 0; i < (round == 0 ? 2U : 1U); i++) {
            drop(&slots[i]);
        }
        slots[0] = slots[2];
        cuts[0] = cuts[1] = cuts[2];
    }
    image_close(&store);
}

static void test_earlier_snapshots_do_not_matter(void **state)
{
    (void)state;
    for_histories(check_chain, 1);
    assert_true(reached.discarded > 0 && reached.trimmed > 0 && reached.reinstated > 0 &&
                reached.forked > 0 && reached.contained > 0 && reached.apart > 0);
}

static void test_a_fork_that_moves_a_reference_makes_the_image_inexact(void **state)
{
    (void)state;
    reached.moved = 0;
    for_history(check_chain, 1, UINT64_C(1798706207166));
    assert_int_equal(reached.moved, 1);
    for_history(check_chain, 1, UINT64_C(1799054673420)); /* Already between the first two cuts. */
    assert_int_equal(reached.moved, 2);
}

/* ---- Dead marks ---- */

/* True if release 0.2 would keep the change as it is, or the image needs it so. */
static bool must_stay(const struct naive_cut *cut, uint32_t index)
{
    const struct msy_change *change = &model->changes[index].parsed;
    bool stays =
        !seals(cut, index) || naive_refers_outside(cut, index) || naive_on_branch(&all, index);
    for (uint32_t k = 0; k < change->ops_count; k++) {
        const uint32_t kind = change->ops[k].kind;
        stays = stays || kind == MSY_OP_ADD || kind == MSY_OP_RESET || kind == MSY_OP_CLEAR ||
                collection_of(change, k).len != 1;
    }
    return stays;
}

/* Compacts the log before `end` by the rules of release 0.2. Returns the changes it altered. */
static uint32_t compact_with_marks(const struct image_store *store, const struct naive_cut *cut,
                                   uint64_t end, bool stubs)
{
    static uint64_t lsns[MODEL_CHANGES_MAX];
    uint32_t altered = 0;
    raise_watermark(store, end);
    for (uint32_t i = 0; i < model->count; i++) {
        lsns[i] = image_lsn(store, i);
    }
    for (uint32_t i = lab->base_count; i < model->count; i++) {
        const struct msy_change *change = &model->changes[i].parsed;
        uint8_t forms[OPS_MAX] = {0};
        uint32_t gone = 0;
        for (uint32_t k = 0; k < change->ops_count; k++) {
            bool dead = change->ops[k].kind == MSY_OP_ERASE;
            for (uint32_t by = 0; by < model->count && collection_of(change, k).len == 1; by++) {
                if (lsns[by] < end && naive_kills(cut, by, i, k)) {
                    image_must(msy_watermark_mark_dead(store->txn, store->space, lsns[i], k));
                    dead = true;
                }
            }
            forms[k] = dead ? MSY_OP_DROPPED : MSY_OP_INTACT;
            gone += dead ? 1 : 0;
        }
        if (lsns[i] >= end || gone == 0 || must_stay(cut, i)) {
            continue;
        }
        altered += 1;
        if (gone == change->ops_count && change->header.seq > 1 && !naive_is_tip(cut, i) &&
            naive_is_signed(model, i - 1)) {
            image_discard(store, i, stubs);
            reached.discarded += 1;
        } else {
            image_trim(store, i, forms);
            reached.trimmed += 1;
        }
    }
    return altered;
}

static enum msy_image_outcome outcome_of(const struct image_store *store,
                                         const struct naive_cut *cut, uint32_t flags)
{
    const struct msy_pins pins = image_slot(store, cut, flags);
    return image_build(&pins).outcome;
}

static void check_marks(void)
{
    struct image_store store = image_open(0);
    struct naive_cut cut = image_draw(2) == 0 ? all : image_random_cut(6);
    uint64_t end = model->count + 1;
    exclude_some(&cut, image_draw(2) * 15);
    for (uint32_t i = 0; i < model->count; i++) {
        const uint64_t lsn = image_lsn(&store, i);
        end = !model_set_has(&cut.changes, i) && lsn < end ? lsn : end;
    }
    const bool complete = end > model->count;
    const uint32_t altered =
        compact_with_marks(&store, &cut, end - image_draw(4), image_draw(3) > 0);
    const struct msy_pins pins = image_slot(&store, &cut, 0);
    const struct msy_image_result result = image_build(&pins);
    if (complete || result.outcome == MSY_IMAGE_DONE) { /* Else an erasure may be outside. */
        if (!depends_on_discarded(&cut)) {
            image_expect(&pins, &result, &cut);
        }
        assert_true(altered == 0 || !result.exact);
        reached.contained += complete ? 0 : 1;
    }
    if (altered > 0 && !complete) { /* Now a change outside the cut may have left marks. */
        raise_watermark(&store, end + 1);
        assert_int_equal(outcome_of(&store, &cut, 0), MSY_IMAGE_CANNOT_COMPUTE);
        reached.apart += 1;
    } else if (altered > 0) {
        image_must(msy_watermark_set_pending(store.txn, store.space, &(struct msy_actor){{1}}, 1));
        assert_int_equal(outcome_of(&store, &cut, 0), MSY_IMAGE_CANNOT_COMPUTE);
        assert_int_equal(outcome_of(&store, &cut, MSY_CERT_FORCED), MSY_IMAGE_DONE);
    }
    image_close(&store);
}

static void test_dead_marks_stand_in_for_stubs(void **state)
{
    (void)state;
    for_histories(check_marks, 1);
    assert_true(reached.discarded > 0 && reached.trimmed > 0 && reached.contained > 0 &&
                reached.apart > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_arrival_order_and_redaction_do_not_matter),
        cmocka_unit_test(test_earlier_snapshots_do_not_matter),
        cmocka_unit_test(test_a_fork_that_moves_a_reference_makes_the_image_inexact),
        cmocka_unit_test(test_dead_marks_stand_in_for_stubs)};
    return cmocka_run_group_tests(tests, image_setup, image_teardown);
}
