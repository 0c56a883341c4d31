/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a second copy of each key object, and in a pushed path of each part of an envelope. */
#ifndef MSY_STORAGE_SPARE_H
#define MSY_STORAGE_SPARE_H

#include "storage/state.h"

#define MSY_SPARES "spare/"
#define MSY_SPARE_LOG MSY_SPARES "log-"
#define MSY_SPARE_KEYS MSY_SPARES "keys-"
enum { MSY_SPARE_NAME_BYTES = sizeof MSY_SPARES + MSY_LOG_NAME_BYTES };

/* ---- spare_name.c ---- */

/* Gets the hash in the name of a key object. Returns false for any other name. */
bool msy_spare_key_id(const char *name, uint8_t id[MSY_STORAGE_KEY_ID_BYTES]);
/* True for the name of a key object, or of an object of an envelope. */
bool msy_spare_may_exist(const char *name);
/* Returns `spare`. The slash of `name` becomes a hyphen, since a directory has only one level. */
const char *msy_spare_name(const char *name, char spare[MSY_SPARE_NAME_BYTES]);
/* The reverse. Returns false if the spare is not that of an envelope or a key object. */
bool msy_spare_original(const char *spare, char name[MSY_LOG_NAME_BYTES]);
/* True if the space's version allows spares. */
bool msy_spares_are_kept(const struct msy_storage *storage);
/* True if this session's puts and deletions of the object include its spare. */
bool msy_spare_is_kept(const struct msy_storage *storage, const char *name);
/* Sets *bytes to the size of an object's spare, or to 0 if it has no readable one. */
meshsync_status msy_spare_size(struct msy_storage *storage, const char *name, uint64_t *bytes,
                               meshsync_error *error);

/* ---- spare.c ---- */

/* Uploads each missing object that has a spare. If it sets *has_restored, read the log again. */
meshsync_status msy_spares_restore(struct msy_storage *storage, bool *has_restored,
                                   meshsync_error *error);
/* After a read, uploads the missing spares, and replaces the damaged copies of key objects. */
meshsync_status msy_spares_renew(struct msy_storage *storage, meshsync_error *error);
/* After a read that has verified the originals, returns E_STORE_CORRUPT for a damaged spare, or for
 * a missing original that this device may not restore. It also uploads the missing spares. */
meshsync_status msy_spares_verify(struct msy_storage *storage, meshsync_error *error);

#endif
