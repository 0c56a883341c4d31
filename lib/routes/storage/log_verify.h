/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the whole log and all key objects again, as a new node would. */
#ifndef MSY_STORAGE_LOG_VERIFY_H
#define MSY_STORAGE_LOG_VERIFY_H

#include "storage/storage.h"

/* Uploads nothing. Returns E_STORE_CORRUPT if an object is damaged, or changes have vanished. */
meshsync_status msy_storage_log_verify(struct msy_storage *storage, meshsync_error *error);

#endif
