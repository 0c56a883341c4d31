/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a relay's index, and replaces a damaged one with its readable rows. */
#ifndef MSY_RELAY_REBUILD_H
#define MSY_RELAY_REBUILD_H

#include "relay/storage.h"

/* `options` names the index, which must be closed. `storage` lends its allocator and entropy. Sets
 * *rebuilt if the index was damaged. */
meshsync_status msy_relay_rebuild(const struct msy_relay_storage *storage,
                                  struct msy_store_options options, bool *rebuilt,
                                  meshsync_error *error);

#endif
