/* SPDX-License-Identifier: Apache-2.0 */
/* Deterministic comparison of concurrent siblings and of values. */
#include "leaf/lww_order.h"

#include "base/buf.h"
#include "wire/value.h"

int msy_sibling_compare(const struct msy_sibling_order *a, const struct msy_sibling_order *b)
{
    if (a->hlc != b->hlc) {
        return a->hlc < b->hlc ? -1 : 1;
    }
    int order = msy_actor_compare(&a->actor, &b->actor);
    if (order != 0) {
        return order;
    }
    if (a->seq != b->seq) {
        return a->seq < b->seq ? -1 : 1;
    }
    if (a->index != b->index) {
        return a->index < b->index ? -1 : 1;
    }
    return a->hash_prefix == b->hash_prefix ? 0 : (a->hash_prefix < b->hash_prefix ? -1 : 1);
}

enum { ORDER_STORED = 7 };

static int order_class(int32_t type)
{
    switch (type) {
    case MESHSYNC_VALUE_NIL: return 0;
    case MESHSYNC_VALUE_BOOL: return 1;
    case MESHSYNC_VALUE_INT:
    case MESHSYNC_VALUE_FLOAT: return 2;
    case MESHSYNC_VALUE_STRING: return 3;
    case MESHSYNC_VALUE_BYTES: return 4;
    case MESHSYNC_VALUE_JSON: return 5;
    case MESHSYNC_VALUE_MSGPACK: return 6;
    default: return ORDER_STORED; /* OPAQUE, ARRAY, ROW. */
    }
}

/* A number split into sign, exponent and 64-bit mantissa. In this form, integers and doubles can be
 * compared exactly. */
struct order_number {
    int sign;      /* -1, 0 or 1; -2 for NaN, which sorts before all numbers. */
    int exponent;  /* Exponent of the highest set bit; ORDER_INFINITE for infinity. */
    uint64_t bits; /* Mantissa with its highest bit at 63. */
};

enum { ORDER_INFINITE = 1 << 20, DOUBLE_BIAS = 1023, DOUBLE_MANTISSA_BITS = 52 };

static void order_normalise(struct order_number *number, uint64_t bits, int exponent)
{
    while ((bits & (UINT64_C(1) << 63)) == 0) {
        bits <<= 1;
        exponent--;
    }
    number->bits = bits;
    number->exponent = exponent;
}

static struct order_number order_of_int(int64_t value)
{
    struct order_number number = {.sign = value < 0 ? -1 : (value > 0 ? 1 : 0)};
    if (value != 0) {
        uint64_t bits = value < 0 ? UINT64_C(0) - (uint64_t)value : (uint64_t)value;
        order_normalise(&number, bits, 63);
    }
    return number;
}

static struct order_number order_of_double(double value)
{
    struct order_number number = {0};
    uint64_t raw = 0;
    memcpy(&raw, &value, sizeof raw);
    int exponent = (int)(raw >> DOUBLE_MANTISSA_BITS & 0x7ff);
    uint64_t mantissa = raw & ((UINT64_C(1) << DOUBLE_MANTISSA_BITS) - 1);
    number.sign = (raw >> 63) != 0 ? -1 : 1;
    if (exponent == 0x7ff) {
        number.exponent = ORDER_INFINITE;
        number.sign = mantissa != 0 ? -2 : number.sign;
        return number;
    }
    if (exponent == 0 && mantissa == 0) {
        number.sign = 0;
        return number;
    }
    if (exponent > 0) {
        mantissa |= UINT64_C(1) << DOUBLE_MANTISSA_BITS;
    } else {
        exponent = 1;
    }
    order_normalise(&number, mantissa, exponent - DOUBLE_BIAS + 63 - DOUBLE_MANTISSA_BITS);
    return number;
}

static int order_numbers(const meshsync_value *a, const meshsync_value *b)
{
    struct order_number x =
        a->type == MESHSYNC_VALUE_INT ? order_of_int(a->integer) : order_of_double(a->real);
    struct order_number y =
        b->type == MESHSYNC_VALUE_INT ? order_of_int(b->integer) : order_of_double(b->real);
    if (x.sign != y.sign) {
        return x.sign < y.sign ? -1 : 1;
    }
    int sign = x.sign < 0 ? -1 : 1;
    if (x.sign != 0 && x.sign != -2 && x.exponent != y.exponent) {
        return x.exponent < y.exponent ? -sign : sign;
    }
    if (x.sign != 0 && x.sign != -2 && x.bits != y.bits) {
        return x.bits < y.bits ? -sign : sign;
    }
    if (a->type == b->type) {
        return 0;
    }
    return a->type == MESHSYNC_VALUE_INT ? -1 : 1;
}

/* Compares two values by their stored bytes. Older releases do this for ARRAY, ROW and CONTENT,
 * which they do not know. This release must do the same, so that all nodes choose the same
 * winner. */
static int order_stored(const meshsync_value *a, const meshsync_value *b)
{
    uint8_t fronts[2][MSY_VALUE_FRONT_BYTES];
    meshsync_bytes rests[2];
    size_t first = msy_value_front(a, fronts[0], &rests[0]);
    size_t second = msy_value_front(b, fronts[1], &rests[1]);
    int order = msy_bytes_compare(msy_bytes(fronts[0], first), msy_bytes(fronts[1], second));
    return order != 0 ? order : msy_bytes_compare(rests[0], rests[1]);
}

int msy_value_compare(const meshsync_value *a, const meshsync_value *b)
{
    int left = order_class(a->type);
    int right = order_class(b->type);
    if (left != right) {
        return left < right ? -1 : 1;
    }
    if (left == 0) {
        return 0;
    }
    if (left == 1) {
        return a->integer == b->integer ? 0 : (a->integer < b->integer ? -1 : 1);
    }
    if (left == ORDER_STORED) {
        return order_stored(a, b);
    }
    return left == 2 ? order_numbers(a, b) : msy_bytes_compare(a->bytes, b->bytes);
}
