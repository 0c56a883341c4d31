/* SPDX-License-Identifier: Apache-2.0 */
/* Converts an X25519 public key back to its Ed25519 key, which libsodium cannot do. The map is y =
 * (u - 1) / (u + 1) modulo p = 2^255 - 19. All inputs are public, so the code need not run in
 * constant time. */
#include "secure/identity.h"

enum { FIELD_LIMBS = 8, FIELD_BYTES = 4 * FIELD_LIMBS, FIELD_TOP = 1u << 7 };

/* A number modulo p. Any value below 2^256 is allowed. The lowest limb comes first. */
struct field {
    uint32_t limbs[FIELD_LIMBS];
};

static const struct field field_one = {{1}};
static const struct field field_minus_one = {{0xffffffec, 0xffffffff, 0xffffffff, 0xffffffff,
                                              0xffffffff, 0xffffffff, 0xffffffff, 0x7fffffff}};

/* Reduces a carry out of bit 255, using 2^256 = 38 (mod p). The addition may carry a second time,
 * but never a third time. */
static void field_reduce_carry(struct field *x, uint64_t overflow)
{
    while (overflow > 0) {
        overflow *= 38;
        for (uint32_t i = 0; i < FIELD_LIMBS; i++) {
            overflow += x->limbs[i];
            x->limbs[i] = (uint32_t)overflow;
            overflow >>= 32;
        }
    }
}

static struct field field_add(const struct field *a, const struct field *b)
{
    struct field sum;
    uint64_t carry = 0;
    for (uint32_t i = 0; i < FIELD_LIMBS; i++) {
        carry += (uint64_t)a->limbs[i] + b->limbs[i];
        sum.limbs[i] = (uint32_t)carry;
        carry >>= 32;
    }
    field_reduce_carry(&sum, carry);
    return sum;
}

static struct field field_multiply(const struct field *a, const struct field *b)
{
    uint32_t wide[2 * FIELD_LIMBS] = {0};
    struct field product;
    uint64_t carry = 0;
    for (uint32_t i = 0; i < FIELD_LIMBS; i++) {
        carry = 0;
        for (uint32_t k = 0; k < FIELD_LIMBS; k++) {
            carry += (uint64_t)a->limbs[i] * b->limbs[k] + wide[i + k];
            wide[i + k] = (uint32_t)carry;
            carry >>= 32;
        }
        wide[i + FIELD_LIMBS] = (uint32_t)carry;
    }
    carry = 0;
    for (uint32_t i = 0; i < FIELD_LIMBS; i++) {
        carry += (uint64_t)wide[i + FIELD_LIMBS] * 38 + wide[i];
        product.limbs[i] = (uint32_t)carry;
        carry >>= 32;
    }
    field_reduce_carry(&product, carry);
    return product;
}

/* Returns a^(2^squarings) * b. */
static struct field field_join(struct field a, uint32_t squarings, const struct field *b)
{
    for (uint32_t i = 0; i < squarings; i++) {
        a = field_multiply(&a, &a);
    }
    return field_multiply(&a, b);
}

/* Returns the inverse of x, or 0 if x is 0. The inverse is computed as x^(p - 2), where p - 2 =
 * (2^250 - 1) * 2^5 + 11. Each variable onesN holds x^(2^N - 1). */
static struct field field_invert(const struct field *x)
{
    const struct field ones2 = field_join(*x, 1, x);
    const struct field ones4 = field_join(ones2, 2, &ones2);
    const struct field ones5 = field_join(ones4, 1, x);
    const struct field ones10 = field_join(ones5, 5, &ones5);
    const struct field ones20 = field_join(ones10, 10, &ones10);
    const struct field ones40 = field_join(ones20, 20, &ones20);
    const struct field ones50 = field_join(ones40, 10, &ones10);
    const struct field ones100 = field_join(ones50, 50, &ones50);
    const struct field ones200 = field_join(ones100, 100, &ones100);
    const struct field ones250 = field_join(ones200, 50, &ones50);
    const struct field eleven = field_join(*x, 3, &ones2);
    return field_join(ones250, 5, &eleven);
}

/* Writes x reduced to a number below p. The highest bit of out stays unchanged. */
static void field_put(struct field x, uint8_t out[FIELD_BYTES])
{
    static const struct field nineteen = {{19}};
    uint32_t top = x.limbs[FIELD_LIMBS - 1] >> 31;
    x.limbs[FIELD_LIMBS - 1] &= 0x7fffffff;
    x = top > 0 ? field_add(&x, &nineteen) : x; /* 2^255 = 19 (mod p). */
    const struct field more = field_add(&x, &nineteen);
    x = more.limbs[FIELD_LIMBS - 1] >> 31 > 0 ? more : x; /* Use `more` if x >= p. */
    uint8_t sign = out[FIELD_BYTES - 1] & FIELD_TOP;
    for (uint32_t i = 0; i < FIELD_BYTES; i++) {
        out[i] = (uint8_t)(x.limbs[i / 4] >> (8 * (i % 4)));
    }
    out[FIELD_BYTES - 1] = (uint8_t)((out[FIELD_BYTES - 1] & ~FIELD_TOP) | sign);
}

void msy_identity_of_dh(const uint8_t dh_public[MSY_DH_BYTES],
                        uint8_t public_key[MSY_SIGN_PUBLIC_BYTES])
{
    struct field u = {{0}};
    for (uint32_t i = 0; i < FIELD_BYTES; i++) {
        u.limbs[i / 4] |= (uint32_t)dh_public[i] << (8 * (i % 4));
    }
    const struct field numerator = field_add(&u, &field_minus_one);
    const struct field denominator = field_add(&u, &field_one);
    const struct field inverse = field_invert(&denominator);
    field_put(field_multiply(&numerator, &inverse), public_key);
}
