/* SPDX-License-Identifier: Apache-2.0 */
/* The storage's clock, which all members share. It decides when tickets expire, so that a member's
 * wrong clock does not. A custom backend has none, and each member then uses its own. */
#ifndef MSY_STORAGE_STORAGE_TIME_H
#define MSY_STORAGE_STORAGE_TIME_H

#include "storage/state.h"

/* Call after a listing, with the view closed. Compares the clocks, and informs the replica. */
meshsync_status msy_storage_time_read(struct msy_storage *storage, meshsync_error *error);
/* Returns this machine's time, unless the storage's differs by more than the node tolerates. */
uint64_t msy_storage_now_ms(const struct msy_storage *storage);
/* Returns true, once in a session, if the clocks differ, and describes that in `warning`. */
bool msy_storage_time_warns(struct msy_storage *storage, meshsync_error *warning);
/* Gets the time at which the storage received an object, or 0 if that is unknown. */
meshsync_status msy_storage_time_of(struct msy_storage *storage, const char *name,
                                    uint64_t *unix_ms, meshsync_error *error);

#endif
