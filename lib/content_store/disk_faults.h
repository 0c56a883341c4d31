/* SPDX-License-Identifier: Apache-2.0 */
/* What the simulator does to the in-memory disk of a content store. */
#ifndef MSY_CONTENT_STORE_DISK_FAULTS_H
#define MSY_CONTENT_STORE_DISK_FAULTS_H

#include "content_store/content_store.h"

/* Copies the synced index, and optionally the data files. */
meshsync_status msy_cstore_disk_clone(const struct msy_cstore_disk *disk, bool with_files,
                                      struct msy_cstore_disk **copy);
/* A frozen disk accepts no sync, so closing its store loses what a crash would. */
void msy_cstore_disk_freeze(struct msy_cstore_disk *disk, bool is_frozen);

#endif
