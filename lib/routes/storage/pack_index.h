/* SPDX-License-Identifier: Apache-2.0 */
/* Lists, indexes and deletes the objects that hold files. */
#ifndef MSY_STORAGE_PACK_INDEX_H
#define MSY_STORAGE_PACK_INDEX_H

#include "storage/pack_map.h"

/* Lists the indexes, the markers and then the packs, and reads the new indexes. */
meshsync_status msy_packs_refresh(struct msy_packs *packs);

meshsync_status msy_packs_exist(struct msy_packs *packs, bool *exist);
/* Hashes the names and sizes of the packs in the map, and counts them. */
uint64_t msy_packs_stamp(const struct msy_packs *packs, uint64_t *count);
/* Lists the packs, and compares them with such a stamp. */
meshsync_status msy_packs_match(struct msy_packs *packs, uint64_t stamp, bool *matches);
/* Lists the indexes and the packs, and gets a fingerprint of their names. */
meshsync_status msy_packs_fingerprint(struct msy_packs *packs, uint64_t *fingerprint);
/* Indexes the packs that no index describes. Also merges small indexes and, if `purges` is set,
 * replaces all that mention a deleted pack. */
meshsync_status msy_packs_write_index(struct msy_packs *packs, bool purges);
/* True if the device may delete, and its credentials allow it. This takes one request. */
bool msy_packs_can_delete(const struct msy_packs *packs);
/* Deletes, or creates as markers, the names of the chosen objects under a prefix. */
meshsync_status msy_packs_apply_chosen(struct msy_packs *packs, const struct msy_pack_table *table,
                                       const char *prefix, bool deletes);
/* Deletes the old versions that a bucket keeps of deleted objects. */
meshsync_status msy_packs_delete_hidden(struct msy_packs *packs, struct msy_pack_table *table);

#endif
