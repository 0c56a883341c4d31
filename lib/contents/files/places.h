/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the uses of contents equal to the references in the current state. A place is a collection
 * and a path, and has a row while it holds references. */
#ifndef MSY_FILES_PLACES_H
#define MSY_FILES_PLACES_H

#include "files/common.h"

/* Indexes the references of the entry that the view returned last, or none if `entry` is NULL. */
meshsync_status msy_places_set(struct msy_files_space *own, struct msy_view *view,
                               const struct msy_cstore_place *place, const meshsync_entry *entry);
/* Reads a place from the view, and indexes it. */
meshsync_status msy_places_read(struct msy_files_space *own, struct msy_view *view,
                                const struct msy_cstore_place *place);
/* The same for the place, and optionally its descendants, as far as they held references. */
meshsync_status msy_places_recheck(struct msy_files_space *own, struct msy_view *view,
                                   const struct msy_cstore_place *place, bool with_descendants);
/* Rechecks the known place after `position`, which starts empty. Returns E_END after the last. */
meshsync_status msy_places_recheck_next(struct msy_files_space *own, struct msy_view *view,
                                        struct msy_files_key *position);
/* Fills in the base and the sender of a fetch, as far as they are known. */
void msy_places_hint(struct msy_files_space *own, struct msy_transfer_fetch *fetch);

#endif
