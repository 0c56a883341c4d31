/* SPDX-License-Identifier: Apache-2.0 */
/* The variants of the vector hashing code. crypto.h always uses the best one that the processor
 * has. These functions name the variant, so that a test can compare each with libsodium. */
#ifndef MSY_SECURE_HASH_KERNELS_H
#define MSY_SECURE_HASH_KERNELS_H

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
/* The vector part of the last one. Returns false, and changes nothing, for libsodium's kernel. */
bool msy_lthash_avx2(enum msy_hash_kernel kernel, struct msy_lthash *sum,
                     const struct msy_lthash_element *elements, size_t count, int16_t factor);

#endif
