/* SPDX-License-Identifier: Apache-2.0 */
/* The secret keys of a node, and the file identity.key that holds them. docs/internals/identity.md
 * specifies the format. */
#ifndef MSY_SECURE_KEYRING_H
#define MSY_SECURE_KEYRING_H

#include <meshsync/options.h>

#include "secure/identity.h"

#define MSY_KEY_FILE_NAME "identity.key"
#define MSY_KEY_STALE_TEXT                                                                         \
    "this node is locked: the unlock key is not valid for it; supply the secret"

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
    uint32_t mode;
    uint8_t bytes[MSY_KEY_FILE_BYTES_MAX + 1]; /* The extra byte detects an overlong file. */
};

/* Lives in guarded memory. Any thread may read it while none changes it. */
struct msy_keyring {
    struct msy_key_head head;
    struct msy_keys keys;
    uint8_t file_key[MSY_KEYRING_KEY_BYTES]; /* Derived from the secret. */
    struct msy_key_file file;                /* As last read or saved; empty for a new keyring. */
    bool is_unchecked; /* It has only a store key, from an outdated unlock key. */
    int lock_fd;       /* -1 unless the keyring holds the file's lock. */
};

enum msy_key_use {
    MSY_KEY_WRITE,
    MSY_KEY_READ, /* Only the store key is needed. */
    MSY_KEY_RENEW /* New keys will be added, which no earlier file key may open. */
};

static inline const uint8_t *msy_keyring_store_key(const struct msy_keyring *ring)
{
    return (ring->head.flags & MSY_KEY_ENCRYPTED) != 0 ? ring->keys.store_key : NULL;
}

/* ---- keyring.c ---- */

meshsync_status msy_keyring_new(struct msy_keyring **ring, meshsync_error *error);
/* Wipes and frees a keyring. NULL is allowed. */
void msy_keyring_free(struct msy_keyring *ring);
/* Gets `keys` from `file` and `head`, and asks for the secret if needed. `options` may be NULL. */
meshsync_status msy_keyring_unlock(struct msy_keyring *ring, const meshsync_options *options,
                                   enum msy_key_use use, meshsync_error *error);
/* Asks for a new secret, which the next save uses. */
meshsync_status msy_keyring_protect(struct msy_keyring *ring, const meshsync_options *options,
                                    meshsync_error *error);
/* Writes an unlock key. `store_key` may be NULL. */
void msy_keyring_export(const struct msy_keyring *ring, const uint8_t *store_key, uint8_t *out);
/* Makes the pending key the current one, and that the newest previous one. There must be room. */
void msy_keyring_promote(struct msy_keyring *ring);
/* Returns an enum meshsync_cost. */
int32_t msy_key_cost(const struct msy_key_head *head);

/* ---- key_format.c ---- */

/* Uses version 1 if that is enough. */
void msy_key_file_encode(const struct msy_keyring *ring, struct msy_key_file *file);
/* Fails with E_STORE_CORRUPT or E_STORE_VERSION. `place` is the folder, for the message. */
meshsync_status msy_key_file_parse(const struct msy_key_file *file, const char *place,
                                   struct msy_key_head *head, meshsync_error *error);
/* Gets `keys` from a parsed file. Returns E_SECRET if `file_key` is wrong. */
meshsync_status msy_key_file_decode(struct msy_keyring *ring, meshsync_error *error);

/* ---- identity_file.c ---- */

/* Reads the bytes, which the caller wipes. `folder_fd` is the open folder, or -1. */
meshsync_status msy_key_file_read(int folder_fd, const char *folder, struct msy_key_file *file,
                                  meshsync_error *error);
/* Reads `file` and `head`. Returns E_NOT_FOUND if there is no file, and, except to a reader,
 * E_PERMISSION if other users have access to it. */
meshsync_status msy_keyring_read(struct msy_keyring *ring, const char *folder, enum msy_key_use use,
                                 meshsync_error *error);
/* Returns E_BUSY if the file is not as the keyring last read or saved it. */
meshsync_status msy_keyring_check_current(const struct msy_keyring *ring, const char *folder,
                                          meshsync_error *error);
/* Writes the keyring durably and atomically, under the secret that it has. Returns E_BUSY if
 * somebody else is changing the file, or has changed it since it was read. A new keyring gets
 * E_EXISTS if there is a file. */
meshsync_status msy_keyring_save(struct msy_keyring *ring, const char *folder,
                                 meshsync_error *error);
/* Keeps others from changing the file until the release. Returns E_BUSY if one is doing so. */
meshsync_status msy_keyring_acquire(struct msy_keyring *ring, const char *folder,
                                    meshsync_error *error);
void msy_keyring_release(struct msy_keyring *ring);
/* Tries to remove the temporary files of interrupted saves. */
void msy_keyring_tidy(struct msy_keyring *ring, const char *folder);
meshsync_status msy_keyring_sync_folder(const char *folder, meshsync_error *error);
/* Creates an unprotected key file. Returns E_EXISTS, and leaves the file unchanged, if there is
 * one. */
meshsync_status msy_identity_store(const char *folder, const uint8_t seed[MSY_SIGN_SEED_BYTES],
                                   meshsync_error *error);

#endif
