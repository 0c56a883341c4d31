/* SPDX-License-Identifier: Apache-2.0 */
/* With MESHSYNC_ENCRYPTED=1, the test support encrypts the stores and nodes that it opens. */
#ifndef TESTS_ENCRYPTED_H
#define TESTS_ENCRYPTED_H

#include <string.h>

#include <meshsync/meshsync.h>

#include "tries.h"

/* Serves as the key of a store and as the secret of a node. */
#define TEST_KEY ((const uint8_t *)"k3Jx9QvT7mZp2LcW8bNf5RyH4dGs6AeU")
enum { TEST_KEY_BYTES = 32, TEST_PINNED_BYTES = 1 << 20 };

static inline bool test_encrypted(void)
{
    return number_of("MESHSYNC_ENCRYPTED", 0) != 0;
}

static inline meshsync_status test_secret(void *user, int32_t purpose, uint8_t *secret, size_t *len,
                                          meshsync_error *error)
{
    (void)user;
    (void)purpose;
    (void)error;
    memcpy(secret, TEST_KEY, TEST_KEY_BYTES);
    *len = TEST_KEY_BYTES;
    return MESHSYNC_OK;
}

static inline void test_encrypt(meshsync_options *options)
{
    options->secret = test_secret;
    options->encrypt = 1;
    options->cost = MESHSYNC_COST_MINIMAL;
}

static inline meshsync_options test_options(const char *folder)
{
    meshsync_options options;
    meshsync_options_init(&options, sizeof options);
    options.path = folder;
    if (test_encrypted()) {
        test_encrypt(&options);
    }
    return options;
}

static inline meshsync_status test_restore(const char *file, const char *folder,
                                           meshsync_error *error)
{
    const meshsync_options options = test_options(folder);
    return test_encrypted() ? meshsync_restore_into(file, &options, NULL, NULL, error)
                            : meshsync_restore(file, folder, error);
}

static inline meshsync_status test_shrink(const char *folder, uint64_t *freed_bytes,
                                          meshsync_error *error)
{
    const meshsync_options options = test_options(folder);
    return test_encrypted() ? meshsync_shrink_with(&options, freed_bytes, error)
                            : meshsync_shrink(folder, freed_bytes, error);
}

#endif
