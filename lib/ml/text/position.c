/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and generates positions. */
#include "ml/text/position.h"

#include <string.h>

/* The first digit of an integer is either its value plus DIGITS_MAX, or its sign and length. */
enum { DIGIT_BITS = 6, DIGIT_LAST = 63, DIGITS_MAX = 10, SMALL_MAX = 43, NONCE_MARK = 'z' };
/* Stands for the tag of the previous segment. It sorts above all digits. */
enum { SAME_TAG = '~' };
#define INTEGER_MAX ((INT64_C(1) << (DIGIT_BITS * DIGITS_MAX)) - 1)

static const uint8_t position_digits[] =
    "-0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz";

struct segment {
    int64_t slot, counter;
    const uint8_t *tag, *previous_tag; /* NULL before the first segment. */
    size_t start, end;
};

/* Returns -1 for a character that is not a digit. */
static int position_digit(uint8_t c)
{
    return c >= 'a' && c <= 'z'   ? c - 'a' + 38
           : c >= 'A' && c <= 'Z' ? c - 'A' + 11
           : c >= '0' && c <= '9' ? c - '0' + 1
           : c == '_'             ? 37
           : c == '-'             ? 0
                                  : -1;
}

static int position_lead(int64_t number)
{
    int digits = 1;
    if (number >= 0 && number <= SMALL_MAX) {
        return DIGITS_MAX + (int)number;
    }
    for (int64_t rest = number < 0 ? ~number : number; rest > DIGIT_LAST; rest >>= DIGIT_BITS) {
        digits++;
    }
    return number < 0 ? DIGITS_MAX - digits : DIGITS_MAX + SMALL_MAX + digits;
}

/* Returns the number of digits that follow a first digit. */
static int position_width(int lead)
{
    return lead < DIGITS_MAX               ? DIGITS_MAX - lead
           : lead > DIGITS_MAX + SMALL_MAX ? lead - DIGITS_MAX - SMALL_MAX
                                           : 0;
}

static void position_put_integer(struct msy_position *out, int64_t number)
{
    const int lead = position_lead(number);
    out->bytes[out->len++] = position_digits[lead];
    for (int i = position_width(lead) - 1; i >= 0; i--) {
        out->bytes[out->len++] =
            position_digits[((uint64_t)number >> (DIGIT_BITS * i)) & DIGIT_LAST];
    }
}

static int position_next_digit(meshsync_bytes in, size_t *at)
{
    return *at < in.len ? position_digit(in.data[(*at)++]) : -1;
}

static bool position_get_integer(meshsync_bytes in, size_t *at, int64_t *number)
{
    const int lead = position_next_digit(in, at);
    if (lead < 0) {
        return false;
    }
    const int width = position_width(lead);
    *number = width == 0 ? lead - DIGITS_MAX : lead < DIGITS_MAX ? -1 : 0;
    for (int i = 0; i < width; i++) {
        const int digit = position_next_digit(in, at);
        if (digit < 0) {
            return false;
        }
        *number = *number * (DIGIT_LAST + 1) + digit;
    }
    return position_lead(*number) == lead; /* A longer encoding would sort in the wrong place. */
}

/* Advances to the next segment. Returns false if there is none or it is malformed, but still sets
 * `start` and `previous_tag`. */
static bool position_segment(meshsync_bytes in, struct segment *segment)
{
    size_t *at = &segment->end;
    segment->start = *at;
    segment->previous_tag = segment->tag;
    if (!position_get_integer(in, at, &segment->slot)) {
        return false;
    }
    if (segment->tag != NULL && *at < in.len && in.data[*at] == SAME_TAG) {
        *at += 1;
    } else {
        segment->tag = in.data + *at;
        for (int i = 0; i < MSY_POSITION_TAG_BYTES; i++) {
            if (position_next_digit(in, at) < 0) {
                return false;
            }
        }
    }
    return position_get_integer(in, at, &segment->counter);
}

static bool position_same_tag(const uint8_t *a, const uint8_t *b)
{
    return a != NULL && memcmp(a, b, MSY_POSITION_TAG_BYTES) == 0;
}

static void position_put_segment(struct msy_position *out, int64_t slot, const uint8_t *tag,
                                 const uint8_t *previous_tag, int64_t counter)
{
    position_put_integer(out, slot);
    if (position_same_tag(previous_tag, tag)) {
        out->bytes[out->len++] = SAME_TAG;
    } else {
        memcpy(out->bytes + out->len, tag, MSY_POSITION_TAG_BYTES);
        out->len += MSY_POSITION_TAG_BYTES;
    }
    position_put_integer(out, counter);
}

void msy_position_author_init(struct msy_position_author *author, uint8_t kind,
                              const uint8_t *device)
{
    *author = (struct msy_position_author){.kind = kind};
    for (int i = 0; i < MSY_POSITION_TAG_BYTES; i++) {
        author->tag[i] = position_digits[device[i] % DIGIT_LAST]; /* Never NONCE_MARK. */
    }
}

bool msy_position_valid(meshsync_bytes position, uint8_t kind)
{
    struct segment segment = {.end = 1};
    bool valid =
        position.len > 1 && position.len <= MESHSYNC_PATH_BYTES_MAX && position.data[0] == kind;
    while (valid && segment.end < position.len) {
        valid = position_segment(position, &segment);
    }
    return valid;
}

/* Replaces everything from segment `at` of `left` with one segment of the author. */
static bool position_branch(const struct msy_position_author *author, meshsync_bytes left,
                            const struct segment *at, int64_t slot, int64_t counter,
                            struct msy_position *out)
{
    if (slot > INTEGER_MAX || slot < ~INTEGER_MAX || counter > INTEGER_MAX) {
        return false;
    }
    out->bytes[0] = author->kind;
    if (left.len > 0) {
        memcpy(out->bytes, left.data, at->start);
    }
    out->len = at->start;
    position_put_segment(out, slot, author->tag, at->previous_tag, counter);
    return true;
}

bool msy_position_between(const struct msy_position_author *author, meshsync_bytes left,
                          meshsync_bytes right, struct msy_position *out)
{
    /* Continuing the author's own run keeps it apart from the concurrent runs of others. */
    for (struct segment low = {.end = 1}; position_segment(left, &low);) {
        if (position_same_tag(low.tag, author->tag) &&
            position_branch(author, left, &low, low.slot, low.counter + 1, out) &&
            (right.len == 0 ||
             memcmp(out->bytes, right.data, out->len < right.len ? out->len : right.len) < 0)) {
            return true;
        }
    }
    for (struct segment low = {.end = 1}, high = {.end = 1};;) {
        const bool bounded = position_segment(right, &high);
        if (!position_segment(left, &low)) {
            return position_branch(author, left, &low,
                                   bounded          ? high.slot - 1
                                   : low.start == 1 ? author->first_slot
                                                    : 0,
                                   0, out);
        }
        if (!bounded || low.slot + 1 < high.slot) {
            return position_branch(author, left, &low, low.slot + 1, 0, out);
        }
        if (low.end != high.end || memcmp(left.data, right.data, low.end) != 0) {
            right.len = 0; /* Everything below this segment of `left` precedes `right`. */
        }
    }
}

/* Returns the position that precedes `right` in its run, unless `left` is closer. */
static meshsync_bytes position_before(meshsync_bytes left, meshsync_bytes right,
                                      struct msy_position *out)
{
    struct segment last = {.end = 1};
    bool valid = right.len > 1;
    while (valid && last.end < right.len) {
        valid = position_segment(right, &last);
    }
    if (!valid || last.counter == ~INTEGER_MAX) {
        return left;
    }
    out->len = right.len - 1 - (size_t)position_width(position_lead(last.counter));
    memcpy(out->bytes, right.data, out->len);
    position_put_integer(out, last.counter - 1);
    return msy_bytes_compare(left, msy_position_bytes(out)) < 0 ? msy_position_bytes(out) : left;
}

bool msy_position_of_passage(const struct msy_position_author *author, uint8_t rank,
                             meshsync_bytes left, meshsync_bytes right, size_t bytes_max,
                             struct msy_position *out)
{
    /* Extending `left` keeps successive edits together, but lengthens positions, so it stops at
     * this part of the limit. Higher ranks avoid it, to follow whatever others add to the line. */
    static const size_t parts[MSY_RANKS] = {12, 16, SIZE_MAX, SIZE_MAX};
    static const int64_t slots[MSY_RANKS] = {0, 14, SMALL_MAX, 4095};
    struct msy_position before;
    struct segment low = {.end = 1};
    int64_t slot = slots[rank];
    if (rank == MSY_RANK_PREFIX) {
        left = position_before(left, right, &before);
    }
    const bool shortens = left.len > bytes_max / parts[rank];
    for (struct segment high = {.end = 1};;) {
        const bool bounded = position_segment(right, &high);
        if (!position_segment(left, &low)) {
            const int64_t most = high.slot - MSY_RANKS + rank;
            slot = bounded && most < slot ? most : slot;
            break;
        }
        if (shortens && (!bounded || low.slot + MSY_RANKS < high.slot)) {
            const int64_t most = high.slot - MSY_RANKS + rank;
            slot = bounded && most < slot ? most : slot;
            slot = rank >= MSY_RANK_LINES && slot > low.slot + rank ? slot : low.slot + 1 + rank;
            break;
        }
        if (!bounded || low.end != high.end || memcmp(left.data, right.data, low.end) != 0) {
            right.len = 0;
        }
    }
    if (!position_branch(author, left, &low, slot, 0, out)) {
        return false;
    }
    out->len--;
    return true;
}

bool msy_position_of_part(meshsync_bytes left, meshsync_bytes right, int64_t part,
                          struct msy_position *out)
{
    enum { PART_SLOT = -4096 };
    memcpy(out->bytes, left.data, left.len);
    out->len = left.len;
    position_put_integer(out, PART_SLOT);
    out->bytes[out->len++] = SAME_TAG;
    position_put_integer(out, part);
    return right.len == 0 || msy_bytes_compare(msy_position_bytes(out), right) < 0;
}

void msy_position_add_counter(struct msy_position *position, int64_t counter)
{
    position_put_integer(position, counter);
}

void msy_position_add_nonce(struct msy_position *position, uint64_t nonce, int64_t counter)
{
    uint8_t tag[MSY_POSITION_TAG_BYTES] = {NONCE_MARK};
    for (int i = 1; i < MSY_POSITION_TAG_BYTES; i++, nonce >>= DIGIT_BITS) {
        tag[i] = position_digits[nonce & DIGIT_LAST];
    }
    position_put_segment(position, (int64_t)(nonce % (SMALL_MAX + 1)), tag, NULL, counter);
}
