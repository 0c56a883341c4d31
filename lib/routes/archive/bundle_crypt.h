/* SPDX-License-Identifier: Apache-2.0 */
/* Encrypted bundle files: an envelope around all bytes of an ordinary bundle
 * (docs/internals/bundle-format.md). */
#ifndef MSY_ARCHIVE_BUNDLE_CRYPT_H
#define MSY_ARCHIVE_BUNDLE_CRYPT_H

#include "archive/bundle_file.h"

/* Starts as zeros. */
struct msy_bundle_crypt {
    struct msy_file outer; /* The file that the user named. */
    uint64_t at;
    struct msy_envelope *envelope; /* NULL if the bundle is not encrypted. */
    struct msy_keyring *ring;      /* These two are for a node that has not loaded its own. */
    struct msy_identity *identity;
    struct msy_buf recipients;
    meshsync_error *error;
};

/* Call after reading the header. If the file is an envelope, verifies it and replaces bundle->file
 * with its content. */
meshsync_status msy_bundle_decrypt(struct msy_bundle *bundle, const meshsync_node *node);
/* Decides whether to encrypt the newly created bundle->file, and if so diverts it. The changes must
 * come from `txn` too. `asker` made the base, or is NULL. If `asked`, it must be a member. */
meshsync_status msy_bundle_encrypt(struct msy_bundle_crypt *crypt, struct msy_bundle *bundle,
                                   const meshsync_space *space, struct msy_store_txn *txn,
                                   const uint8_t *asker, bool asked);
/* Returns E_CONFLICT if a recipient has been revoked. Call it after selecting data in a later
 * transaction and before writing that data, since a recipient can read an unfinished stream. */
meshsync_status msy_bundle_check_recipients(const struct msy_bundle *bundle,
                                            const meshsync_space *space);
/* Completes any envelope if `status` is OK. Always restores bundle->file, and frees the rest. */
meshsync_status msy_bundle_encrypt_end(struct msy_bundle_crypt *crypt, struct msy_bundle *bundle,
                                       meshsync_status status);
/* Loads the device key for a node that has none, such as a client. *loaded starts as NULL, and the
 * caller frees it even after a failure. `user` names the purpose in an error. */
meshsync_status msy_bundle_load_identity(const meshsync_node *node, const char *user,
                                         struct msy_keyring **loaded,
                                         struct msy_identity **identity, meshsync_error *error);

#endif
