/* SPDX-License-Identifier: Apache-2.0 */
/* Downloads the data that only a storage has, before the space stops using it. */
#ifndef MSY_STORAGE_EVACUATE_H
#define MSY_STORAGE_EVACUATE_H

#include <meshsync/storage.h>

/* Takes the public handle, and opens its own sessions. Fails with E_STATE and
 * MESHSYNC_REASON_ONLY_COPY if the storage may still have the only copy of something. */
meshsync_status msy_storage_evacuate(meshsync_space *handle, meshsync_error *error);

#endif
