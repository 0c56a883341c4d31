/* SPDX-License-Identifier: Apache-2.0 */
/* Uploads envelopes to log/, and deletes those that a later one has replaced. */
#ifndef MSY_STORAGE_LOG_WRITE_H
#define MSY_STORAGE_LOG_WRITE_H

#include "storage/state.h"

/* The view must be the open one for which storage->write_key was chosen. */
meshsync_status msy_storage_log_write(struct msy_storage *storage, meshsync_error *error);
/* True if an envelope may hold erased values. */
bool msy_storage_log_has_erased(const struct msy_storage *storage);

#endif
