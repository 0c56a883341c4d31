/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the ranges of increments that a RESET op cancels. */
#include "wire/counter_ranges.h"

#include "wire/change.h"
#include "wire/msgpack_check.h"

enum {
    RANGES_FORMAT = 1,      /* The first element of a range list. */
    RANGES_RESET_PARTS = 4, /* Elements of an entry of a reset before version 3. */
    RANGES_NUMBERS = 9      /* Elements of a range, after the actor. */
};

struct msy_totals msy_totals_of_op(meshsync_bytes payload)
{
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    int64_t delta = 0;
    msy_cursor_init(&cursor, payload);
    if (msy_mp_read(&cursor, &head)) {
        memcpy(&delta, &head.number, sizeof delta);
    }
    return msy_totals_of(delta);
}

bool msy_ranges_open(struct msy_cursor *cursor, meshsync_bytes payload, uint32_t *count)
{
    uint64_t format = 0;
    msy_cursor_init(cursor, payload);
    if (!msy_mp_array(cursor, count)) {
        return false;
    }
    if (*count == 0 || msy_cursor_left(cursor) == 0 || cursor->at[0] != RANGES_FORMAT) {
        return true;
    }
    *count -= 1;
    return msy_mp_uint(cursor, &format);
}

bool msy_ranges_listed(uint32_t kind, meshsync_bytes payload)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    msy_cursor_init(&cursor, payload);
    return kind == MSY_OP_RESET && msy_mp_array(&cursor, &count) && count > 0 &&
           msy_cursor_left(&cursor) > 0 && cursor.at[0] == RANGES_FORMAT;
}

static bool ranges_read_totals(struct msy_cursor *cursor, struct msy_totals *totals)
{
    return msy_mp_uint(cursor, &totals->count) && msy_mp_uint(cursor, &totals->plus) &&
           msy_mp_uint(cursor, &totals->minus);
}

bool msy_ranges_next(struct msy_cursor *cursor, struct msy_counter_range *range)
{
    uint32_t parts = 0;
    memset(range, 0, sizeof *range);
    if (!msy_mp_array(cursor, &parts) ||
        !msy_mp_bin_copy(cursor, range->actor.id, sizeof range->actor.id)) {
        return false;
    }
    if (parts == RANGES_RESET_PARTS) {
        return msy_mp_uint(cursor, &range->last) && msy_mp_uint(cursor, &range->after.plus) &&
               msy_mp_uint(cursor, &range->after.minus);
    }
    return parts == 1 + RANGES_NUMBERS && msy_mp_uint(cursor, &range->first) &&
           msy_mp_uint(cursor, &range->last) && ranges_read_totals(cursor, &range->before) &&
           ranges_read_totals(cursor, &range->after) && msy_mp_uint(cursor, &range->hash_prefix);
}

static bool ranges_range_valid(const struct msy_counter_range *range)
{
    const bool from_zero = (range->before.count | range->before.plus | range->before.minus) == 0;
    if (range->last < 1 || range->first > range->last) {
        return false;
    }
    return range->hash_prefix != 0 ? range->first == range->last && from_zero
                                   : range->first > 0 || from_zero;
}

bool msy_ranges_valid(meshsync_bytes payload)
{
    struct msy_cursor cursor;
    struct msy_counter_range range;
    uint32_t count = 0;
    bool good = msy_ranges_open(&cursor, payload, &count);
    for (uint32_t i = 0; i < count && good; i++) {
        struct msy_cursor peek = cursor;
        uint32_t parts = 0;
        good = msy_mp_array(&peek, &parts) && parts == 1 + RANGES_NUMBERS &&
               msy_ranges_next(&cursor, &range) && ranges_range_valid(&range);
    }
    return good && msy_cursor_left(&cursor) == 0;
}

meshsync_status msy_ranges_begin(struct msy_buf *out, uint32_t count)
{
    meshsync_status status = msy_mp_put_array(out, count + 1);
    return status == MESHSYNC_OK ? msy_mp_put_uint(out, RANGES_FORMAT) : status;
}

meshsync_status msy_ranges_put(struct msy_buf *out, const struct msy_counter_range *range)
{
    const uint64_t numbers[RANGES_NUMBERS] = {
        range->first,       range->last,         range->before.count,
        range->before.plus, range->before.minus, range->after.count,
        range->after.plus,  range->after.minus,  range->hash_prefix};
    meshsync_status status = msy_mp_put_array(out, 1 + RANGES_NUMBERS);
    if (status == MESHSYNC_OK) {
        status = msy_mp_put_bin(out, msy_bytes(range->actor.id, sizeof range->actor.id));
    }
    for (size_t i = 0; i < RANGES_NUMBERS && status == MESHSYNC_OK; i++) {
        status = msy_mp_put_uint(out, numbers[i]);
    }
    return status;
}
