/* SPDX-License-Identifier: Apache-2.0 */
/* Uploads the contents of a node's store during a visit. */
#ifndef MSY_STORAGE_PACK_SEND_H
#define MSY_STORAGE_PACK_SEND_H

#include "storage/pack_marks.h"

/* Uploads the live and tagged contents of this node's store that the storage lacks. It only lists
 * the packs if both are the same as at the last confirmation, unless `is_forced` is set. */
meshsync_status msy_packs_send(struct msy_packs *packs, bool is_forced);
/* After the envelope, repeats that for the packs that were retired meanwhile. */
meshsync_status msy_packs_confirm(struct msy_packs *packs);

/* Sorts a list of roots, and adds those contents that a working copy on this machine has. */
meshsync_status msy_packs_add_working(struct msy_packs *packs, struct msy_buf *roots);

/* Waits until the content store knows all references. */
meshsync_status msy_packs_await_uses(struct msy_packs *packs);
bool msy_packs_is_pushed(const struct msy_packs *packs);

#endif
