/* SPDX-License-Identifier: Apache-2.0 */
/* The variants of the vector hashing code. crypto.h always uses the best one that the processor
 * has. These functions name the variant, so that a test can compare each with libsodium. */
#ifndef MSY_SECURE_HASH_KERNELS_H
#define MSY_SECURE_HASH_KERNELS_H

#include <string.h>

#include "secure/crypto.h"

/* A processor that runs one kernel also runs those listed before it. */
enum msy_hash_kernel {
    MSY_KERNEL_LIBSODIUM,
    MSY_KERNEL_AVX2,
    MSY_KERNEL_AVX512_NARROW, /* Registers of 256 bits, with the rotations of AVX-512. */
    MSY_KERNEL_AVX512_WIDE    /* Registers of 512 bits. */
};

static inline enum msy_hash_kernel msy_hash_kernel_best(void)
{
#if defined(__x86_64__)
    if (__builtin_cpu_supports("avx512vl")) {
        /* Processors without VBMI2 lower their clock while they use registers of 512 bits. */
        return __builtin_cpu_supports("avx512vbmi2") ? MSY_KERNEL_AVX512_WIDE
                                                     : MSY_KERNEL_AVX512_NARROW;
    }
    if (__builtin_cpu_supports("avx2")) {
        return MSY_KERNEL_AVX2;
    }
#endif
    return MSY_KERNEL_LIBSODIUM;
}

/* Like the functions of crypto.h. The processor must be able to run `kernel`. */
void msy_hash_four_with(enum msy_hash_kernel kernel, struct msy_short four[MSY_SHORTS]);
void msy_hash_many_with(enum msy_hash_kernel kernel, const meshsync_bytes *messages, size_t count,
                        uint8_t (*hashes)[MSY_HASH_BYTES]);
void msy_lthash_update_with(enum msy_hash_kernel kernel, struct msy_lthash *sum,
                            const struct msy_lthash_element *elements, size_t count,
                            int16_t factor);

/* LtHash's sums are little-endian. In this form, compilers vectorize the loops over them. */
enum { LTHASH_SUMS = MSY_LTHASH_BYTES / 2 };

static inline uint16_t lthash_load(const uint8_t *bytes)
{
#if defined(__BYTE_ORDER__) && __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
    uint16_t value;
    memcpy(&value, bytes, sizeof value);
    return value;
#else
    return (uint16_t)(bytes[0] | bytes[1] << 8);
#endif
}

static inline void lthash_store(uint8_t *bytes, uint16_t value)
{
#if defined(__BYTE_ORDER__) && __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
    memcpy(bytes, &value, sizeof value);
#else
    bytes[0] = (uint8_t)value;
    bytes[1] = (uint8_t)(value >> 8);
#endif
}

#endif
