/* SPDX-License-Identifier: Apache-2.0 */
/* Hides the manifests of key objects from revoked devices, closed tickets and limited ones,
 * which have the discovery secret. */
#ifndef MSY_STORAGE_KEY_SEAL_H
#define MSY_STORAGE_KEY_SEAL_H

#include "storage/state.h"

/* Encodes a manifest for a key object. If the space has such a party, that is sealed with the
 * session's write key. */
meshsync_status msy_keys_seal(const struct msy_storage *storage,
                              const struct msy_key_manifest *manifest, struct msy_buf *out);
/* Replaces the sealed manifests in the ledger that its keys open. */
meshsync_status msy_keys_unseal(struct msy_storage *storage);

#endif
