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

static inline meshsync_status test_restore_with(const char *file, const char *folder,
                                                const char *content_path,
                                                const meshsync_content_options *content,
                                                meshsync_backup_info *info, meshsync_error *error)
{
    meshsync_options options = test_options(folder);
    options.content_path = content_path;
    return test_encrypted()
               ? meshsync_restore_into(file, &options, content, info, error)
               : meshsync_restore_with(file, folder, content_path, content, info, error);
}

/* The tests edit bundles and give them to newcomers, so they need plaintext. */
static inline meshsync_status test_bundle_create(meshsync_space *space, const char *file,
                                                 const char *base, meshsync_bundle_info *info,
                                                 meshsync_error *error)
{
    const meshsync_content_options plain = {.size = sizeof plain,
                                            .flags = MESHSYNC_ARCHIVE_PLAINTEXT};
    return test_encrypted() ? meshsync_bundle_create_with(space, file, base, &plain, info, error)
                            : meshsync_bundle_create(space, file, base, info, error);
}

/* Opens the store of a closed node, with the key from its key file if it has one. */
struct msy_store;
struct msy_store_options;
meshsync_status test_open_store(const struct msy_store_options *options, struct msy_store **store,
                                meshsync_error *error);

#define TEST_JOURNAL (test_encrypted() ? "journal.encrypted" : "journal")

#endif
