/* SPDX-License-Identifier: Apache-2.0 */
/* Gives every recipient every storage key, in few objects. The view must be open. */
#ifndef MSY_STORAGE_KEY_SUPPLY_H
#define MSY_STORAGE_KEY_SUPPLY_H

#include "storage/state.h"

/* Sets storage->write_key, creating it if necessary, and uploads what any recipient lacks. */
meshsync_status msy_keys_supply(struct msy_storage *storage, meshsync_error *error);
/* Replaces many key objects with few. The log must have all changes of the view. */
meshsync_status msy_keys_compact(struct msy_storage *storage, meshsync_error *error);
/* Returns E_STORE_CORRUPT if the objects of the last read leave a recipient without a key. It makes
 * no request, and needs no open view. */
meshsync_status msy_keys_check_supplied(struct msy_storage *storage, meshsync_error *error);

#endif
