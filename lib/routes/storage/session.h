/* SPDX-License-Identifier: Apache-2.0 */
/* What the public functions need of a session, beyond storage.h. */
#ifndef MSY_STORAGE_SESSION_H
#define MSY_STORAGE_SESSION_H

#include "storage/state.h"

/* `result` has the status OK after a success. */
void msy_storage_set_outcome(const struct msy_storage *storage, const meshsync_error *result);

/* Like msy_storage_open(). `url`, unless NULL, replaces the space's own. */
meshsync_status msy_storage_open_at(meshsync_space *space, const char *url,
                                    const meshsync_content_options *options,
                                    struct msy_storage **storage, meshsync_error *error);
/* Sets *pending if erased data may remain, and `device` to another that must sync first. */
meshsync_status msy_storage_erasure_state(struct msy_storage *storage, bool *pending,
                                          uint8_t device[32], meshsync_error *error);
/* Fails if a synced folder of the space contains the storage, which would grow without end. */
meshsync_status msy_storage_check_folders(const struct msy_storage *storage, meshsync_error *error);

#endif
