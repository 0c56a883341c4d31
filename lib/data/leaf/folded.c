/* SPDX-License-Identifier: Apache-2.0 */
/* Updates, encodes and decodes the state of a folded counter (docs/internals/storage.md). */
#include "leaf/folded.h"

#include <string.h>

#include "base/dynamic_array.h"

meshsync_status msy_folded_ensure(struct msy_leaf *leaf)
{
    if (leaf->folded == NULL) {
        leaf->folded = (struct msy_folded *)msy_new(leaf->alloc, sizeof *leaf->folded);
    }
    return leaf->folded != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

void msy_folded_free(struct msy_leaf *leaf)
{
    struct msy_folded *folded = leaf->folded;
    if (folded != NULL) {
        msy_free(leaf->alloc, folded->sums, folded->sums_cap * sizeof *folded->sums);
        msy_free(leaf->alloc, folded->omitted, folded->omitted_cap * sizeof *folded->omitted);
        msy_free(leaf->alloc, folded->resets, folded->resets_cap * sizeof *folded->resets);
        msy_free(leaf->alloc, folded, sizeof *folded);
        leaf->folded = NULL;
    }
}

void msy_folded_clear(struct msy_leaf *leaf)
{
    struct msy_folded *folded = leaf->folded;
    if (folded != NULL) {
        folded->sums_count = 0;
        folded->omitted_count = 0;
        folded->resets_count = 0;
        folded->remaining = 0;
        folded->old_undo = false;
    }
}

/* ---- Stored form ---- */

static void folded_read_sum(struct msy_cursor *cursor, struct msy_folded_sum *sum)
{
    (void)msy_cursor_copy(cursor, sum->actor.id, sizeof sum->actor.id);
    (void)msy_cursor_varint(cursor, &sum->seq);
    (void)msy_cursor_varint(cursor, &sum->totals.count);
    (void)msy_cursor_varint(cursor, &sum->totals.plus);
    (void)msy_cursor_varint(cursor, &sum->totals.minus);
}

/* Reads the length of a list. Returns 0 and fails the cursor if the list cannot fit. */
static uint32_t folded_read_count(struct msy_cursor *cursor)
{
    uint64_t count = 0;
    if (!msy_cursor_varint(cursor, &count) || count > msy_cursor_left(cursor)) {
        cursor->failed = true;
        return 0;
    }
    return (uint32_t)count;
}

meshsync_status msy_folded_read(struct msy_leaf *leaf, struct msy_cursor *cursor)
{
    const uint32_t sums = folded_read_count(cursor);
    const uint32_t omitted = folded_read_count(cursor);
    const uint32_t resets = folded_read_count(cursor);
    uint8_t old_undo = 0;
    if (msy_folded_ensure(leaf) != MESHSYNC_OK) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct msy_folded *to = leaf->folded;
    if (!msy_array_grow(leaf->alloc, &to->sums, &to->sums_cap, sums, sizeof *to->sums) ||
        !msy_array_grow(leaf->alloc, &to->omitted, &to->omitted_cap, omitted,
                        sizeof *to->omitted) ||
        !msy_array_grow(leaf->alloc, &to->resets, &to->resets_cap, resets, sizeof *to->resets)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    (void)msy_cursor_varint(cursor, &to->remaining);
    (void)msy_cursor_u8(cursor, &old_undo);
    to->old_undo = old_undo != 0;
    for (uint32_t i = 0; i < sums; i++) {
        folded_read_sum(cursor, &to->sums[i]);
    }
    for (uint32_t i = 0; i < omitted; i++) {
        (void)msy_cursor_varint(cursor, &to->omitted[i].lsn);
        (void)msy_cursor_be64(cursor, &to->omitted[i].hash_prefix);
        folded_read_sum(cursor, &to->omitted[i].sum);
    }
    for (uint32_t i = 0; i < resets; i++) {
        uint64_t index = 0;
        (void)msy_cursor_varint(cursor, &to->resets[i].lsn);
        (void)msy_cursor_varint(cursor, &index);
        to->resets[i].index = (uint32_t)index;
    }
    if (cursor->failed) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    to->sums_count = sums;
    to->omitted_count = omitted;
    to->resets_count = resets;
    return MESHSYNC_OK;
}

static void folded_write_sum(const struct msy_folded_sum *sum, struct msy_buf *out)
{
    (void)msy_buf_append(out, sum->actor.id, sizeof sum->actor.id);
    (void)msy_buf_append_varint(out, sum->seq);
    (void)msy_buf_append_varint(out, sum->totals.count);
    (void)msy_buf_append_varint(out, sum->totals.plus);
    (void)msy_buf_append_varint(out, sum->totals.minus);
}

void msy_folded_write(const struct msy_folded *folded, struct msy_buf *out)
{
    (void)msy_buf_append_varint(out, folded->sums_count);
    (void)msy_buf_append_varint(out, folded->omitted_count);
    (void)msy_buf_append_varint(out, folded->resets_count);
    (void)msy_buf_append_varint(out, folded->remaining);
    (void)msy_buf_append_u8(out, folded->old_undo ? 1 : 0);
    for (uint32_t i = 0; i < folded->sums_count; i++) {
        folded_write_sum(&folded->sums[i], out);
    }
    for (uint32_t i = 0; i < folded->omitted_count; i++) {
        (void)msy_buf_append_varint(out, folded->omitted[i].lsn);
        (void)msy_buf_append_be64(out, folded->omitted[i].hash_prefix);
        folded_write_sum(&folded->omitted[i].sum, out);
    }
    for (uint32_t i = 0; i < folded->resets_count; i++) {
        (void)msy_buf_append_varint(out, folded->resets[i].lsn);
        (void)msy_buf_append_varint(out, folded->resets[i].index);
    }
}

/* ---- Running totals ---- */

static int folded_sum_order(const void *sum, const void *actor)
{
    return msy_actor_compare(&((const struct msy_folded_sum *)sum)->actor,
                             (const struct msy_actor *)actor);
}

struct msy_folded_sum *msy_folded_find(const struct msy_leaf *leaf, const struct msy_actor *actor)
{
    const struct msy_folded *folded = leaf->folded;
    uint32_t at = 0;
    return folded != NULL && msy_array_find(folded->sums, folded->sums_count, sizeof *folded->sums,
                                            actor, folded_sum_order, &at)
               ? &folded->sums[at]
               : NULL;
}

/* Returns the running totals of an actor, which start at zero, or NULL if out of memory. */
static struct msy_folded_sum *folded_sum_of(struct msy_leaf *leaf, const struct msy_actor *actor)
{
    uint32_t at = 0;
    if (msy_folded_ensure(leaf) != MESHSYNC_OK) {
        return NULL;
    }
    struct msy_folded *folded = leaf->folded;
    if (!msy_array_find(folded->sums, folded->sums_count, sizeof *folded->sums, actor,
                        folded_sum_order, &at)) {
        if (!msy_array_grow(leaf->alloc, &folded->sums, &folded->sums_cap, folded->sums_count + 1,
                            sizeof *folded->sums)) {
            return NULL;
        }
        msy_array_open_gap(folded->sums, folded->sums_count, at, sizeof *folded->sums);
        folded->sums[at] = (struct msy_folded_sum){.actor = *actor};
        folded->sums_count += 1;
    }
    return &folded->sums[at];
}

meshsync_status msy_folded_add(struct msy_leaf *leaf, const struct msy_folded_sum *more)
{
    struct msy_folded_sum *sum = folded_sum_of(leaf, &more->actor);
    if (sum == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    sum->seq = more->seq > sum->seq ? more->seq : sum->seq;
    sum->totals = msy_totals_add(sum->totals, more->totals);
    leaf->plus += more->totals.plus;
    leaf->minus += more->totals.minus;
    leaf->folded->remaining += leaf->resets_count == 0 ? more->totals.count : 0;
    leaf->has_counter = leaf->resets_count > 0 || leaf->folded->remaining != 0;
    return MESHSYNC_OK;
}

meshsync_status msy_folded_raise(struct msy_leaf *leaf, const struct msy_folded_sum *sum)
{
    const struct msy_folded_sum *own = msy_folded_find(leaf, &sum->actor);
    struct msy_folded_sum more = *sum;
    if (own != NULL) {
        more.totals = msy_totals_sub(sum->totals, own->totals);
    }
    return own == NULL || own->totals.count < sum->totals.count ? msy_folded_add(leaf, &more)
                                                                : MESHSYNC_OK;
}

void msy_folded_take(struct msy_leaf *leaf, const struct msy_folded_sum *less)
{
    struct msy_folded_sum *sum = msy_folded_find(leaf, &less->actor);
    if (sum != NULL) {
        sum->totals = msy_totals_sub(sum->totals, less->totals);
    }
}

meshsync_status msy_folded_omit(struct msy_leaf *leaf, const struct msy_folded_omitted *omitted)
{
    if (msy_folded_ensure(leaf) != MESHSYNC_OK) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct msy_folded *folded = leaf->folded;
    const uint32_t count = folded->omitted_count;
    if (count > 0 && folded->omitted[count - 1].lsn == omitted->lsn) {
        struct msy_totals *totals = &folded->omitted[count - 1].sum.totals;
        *totals = msy_totals_add(*totals, omitted->sum.totals);
        return MESHSYNC_OK;
    }
    if (!msy_array_grow(leaf->alloc, &folded->omitted, &folded->omitted_cap, count + 1,
                        sizeof *folded->omitted)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    folded->omitted[count] = *omitted;
    folded->omitted_count += 1;
    return MESHSYNC_OK;
}

/* ---- Live RESET ops ---- */

static int folded_reset_order(const void *a, const void *b)
{
    const struct msy_folded_reset *left = (const struct msy_folded_reset *)a;
    const struct msy_folded_reset *right = (const struct msy_folded_reset *)b;
    if (left->lsn != right->lsn) {
        return left->lsn < right->lsn ? -1 : 1;
    }
    return (left->index > right->index) - (left->index < right->index);
}

static bool folded_find_reset(const struct msy_folded *folded, const struct msy_folded_reset *reset,
                              uint32_t *at)
{
    return folded != NULL && msy_array_find(folded->resets, folded->resets_count,
                                            sizeof *folded->resets, reset, folded_reset_order, at);
}

bool msy_folded_has_reset(const struct msy_leaf *leaf, uint64_t lsn, uint32_t index)
{
    const struct msy_folded_reset reset = {.lsn = lsn, .index = index};
    uint32_t at = 0;
    return folded_find_reset(leaf->folded, &reset, &at);
}

meshsync_status msy_folded_set_reset(struct msy_leaf *leaf, uint64_t lsn, uint32_t index, bool live)
{
    const struct msy_folded_reset reset = {.lsn = lsn, .index = index};
    uint32_t at = 0;
    if (folded_find_reset(leaf->folded, &reset, &at) == live) {
        return MESHSYNC_OK;
    }
    if (msy_folded_ensure(leaf) != MESHSYNC_OK) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct msy_folded *folded = leaf->folded;
    if (!live) {
        msy_array_close_gap(folded->resets, folded->resets_count, at, sizeof *folded->resets);
        folded->resets_count -= 1;
        return MESHSYNC_OK;
    }
    if (!msy_array_grow(leaf->alloc, &folded->resets, &folded->resets_cap, folded->resets_count + 1,
                        sizeof *folded->resets)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_array_open_gap(folded->resets, folded->resets_count, at, sizeof *folded->resets);
    folded->resets[at] = reset;
    folded->resets_count += 1;
    return MESHSYNC_OK;
}
