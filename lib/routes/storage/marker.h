/* SPDX-License-Identifier: Apache-2.0 */
/* The marker of a storage, which makes a wrong URL or an unmounted disk an error. */
#ifndef MSY_STORAGE_MARKER_H
#define MSY_STORAGE_MARKER_H

#include "storage/state.h"

/* Checks the object `id`. If that is lost or damaged, a key object of the space identifies the
 * storage. With `is_absent`, which may be NULL, a missing object only sets that. */
meshsync_status msy_storage_check_id(struct msy_storage *storage, bool *is_absent,
                                     meshsync_error *error);
/* Writes that object again, if the last check found it lost or damaged. */
meshsync_status msy_storage_restore_id(struct msy_storage *storage, meshsync_error *error);
/* True if that object can be read, and makes release 0.5 refuse the storage. */
bool msy_storage_has_format_2(struct msy_storage *storage);
/* Raises the format in that object, if the next key object needs that. */
meshsync_status msy_storage_raise_id(struct msy_storage *storage, meshsync_error *error);
/* Writes that object, if the storage is empty. */
meshsync_status msy_storage_claim(struct msy_storage *storage, meshsync_error *error);
/* Leaves a sign if this node uses the directory through a mount that caches listings. */
meshsync_status msy_storage_announce_mount(struct msy_storage *storage, meshsync_error *error);
/* Sets storage->has_weak_listings if any member has done so. A file server sees a local disk. */
meshsync_status msy_storage_find_mounts(struct msy_storage *storage, meshsync_error *error);

#endif
