/* SPDX-License-Identifier: Apache-2.0 */
/* The secret keys of a node, and the file identity.key that holds them. docs/internals/identity.md
 * specifies the format. */
#ifndef MSY_SECURE_KEYRING_H
#define MSY_SECURE_KEYRING_H

#include <meshsync/options.h>

#include "secure/identity.h"

enum {
    MSY_KEYRING_PREVIOUS_MAX = 16, /* Rotations between two discards of the old keys. */
    MSY_KEYRING_KEY_BYTES = 32,
    MSY_KEY_FILE_BYTES_MAX = 722,
    /* The flags of a key file. */
    MSY_KEY_PROTECTED = 1,
    MSY_KEY_ENCRYPTED = 2, /* store_key is set. */
    MSY_KEY_CONVERTING = 4 /* next_key is set, and the store may already have it. */
};

/* The part of a key file that is readable without the secret. */
struct msy_key_head {
    uint8_t flags;
    uint32_t passes, memory_kib;
    uint8_t salt[16];
};

/* The secret part, in the order of the file. Unused members are zero. */
struct msy_keys {
    uint8_t seed[MSY_SIGN_SEED_BYTES];
    uint8_t store_key[MSY_KEYRING_KEY_BYTES], next_key[MSY_KEYRING_KEY_BYTES];
    uint8_t has_pending, previous_count;
    uint8_t pending[MSY_SIGN_SEED_BYTES]; /* The new key of an unfinished rotation. */
    uint8_t previous[MSY_KEYRING_PREVIOUS_MAX][MSY_SIGN_SEED_BYTES]; /* Newest first. */
};

struct msy_key_file {
    size_t len;
    uint8_t bytes[MSY_KEY_FILE_BYTES_MAX + 1]; /* The extra byte detects an overlong file. */
};

/* Lives in guarded memory. Any thread may read it while none changes it. */
struct msy_keyring {
    struct msy_key_head head;
    struct msy_keys keys;
    uint8_t file_key[MSY_KEYRING_KEY_BYTES]; /* Derived from the secret. */
    struct msy_key_file file;                /* As last read or saved; empty for a new keyring. */
    int lock_fd;                             /* -1 unless the keyring holds the file's lock. */
};

/* Writes the keyring durably and atomically, under the secret that it has. Returns E_BUSY if
 * somebody else is changing the file, or has changed it since it was read. */
meshsync_status msy_keyring_save(struct msy_keyring *ring, const char *folder,
                                 meshsync_error *error);
/* Makes the pending key the current one, and that the newest previous one. There must be room. */
void msy_keyring_promote(struct msy_keyring *ring);

/*
 * Reads folder/identity.key. If the file is missing and `create` is set, creates it with mode 0600
 * and syncs it and the folder. If several processes create it concurrently, all get the identity
 * that was written first. docs/internals/identity.md describes the format.
 *
 * - E_PERMISSION: other users have access to the file, or this process has none.
 * - E_STORE_CORRUPT: the file is damaged or is not a regular file.
 * - E_STORE_VERSION: the file has an unknown format version.
 * - E_NOT_FOUND: the file does not exist and `create` is false.
 */
meshsync_status msy_identity_load(const char *folder, bool create, struct msy_entropy entropy,
                                  struct msy_identity **identity, meshsync_error *error);
/* Writes the identity file for a seed into folder. Returns E_EXISTS, and leaves the file unchanged,
 * if one exists. A failure leaves no partial file behind. */
meshsync_status msy_identity_store(const char *folder, const uint8_t seed[MSY_SIGN_SEED_BYTES],
                                   meshsync_error *error);

#endif
