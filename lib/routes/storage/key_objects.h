/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the objects in keys/, which the ledger calls grants. */
#ifndef MSY_STORAGE_KEY_OBJECTS_H
#define MSY_STORAGE_KEY_OBJECTS_H

#include "storage/state.h"

/* Updates the ledger's grants and keys. Sets *changed if an object has come or gone. */
meshsync_status msy_keys_read(struct msy_storage *storage, bool *changed, meshsync_error *error);
/* Sets *exists if any key object belongs to this space. Leaves the ledger as it is. */
meshsync_status msy_keys_find_own(struct msy_storage *storage, bool *exists, meshsync_error *error);
/* Describes the space in `ticket`, from any key object that the seed opens. */
meshsync_status msy_keys_find_space(struct msy_alloc *alloc, const meshsync_cold_tier *backend,
                                    const uint8_t seed[32], struct msy_ticket *ticket,
                                    meshsync_error *error);
/* Adds a key for the current audience to the ledger. */
meshsync_status msy_keys_create(struct msy_storage *storage, meshsync_error *error);
/* Uploads some of the ledger's keys for up to MSY_ENVELOPE_RECIPIENTS_MAX recipients. */
meshsync_status msy_keys_upload(struct msy_storage *storage, meshsync_bytes recipients,
                                meshsync_bytes key_ids, meshsync_error *error);
/* Deletes an object, and leaves the cursor before the next one. */
meshsync_status msy_keys_delete(struct msy_storage *storage, struct msy_grant_cursor *at,
                                meshsync_error *error);
/* Rule 6: confirms the guests that reached the storage before their tickets expired. The view must
 * be open. */
meshsync_status msy_keys_confirm_timely(struct msy_storage *storage, meshsync_error *error);

#endif
