/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which extents a prune keeps: those of the referenced contents, and of their paths. */
#ifndef MSY_STORAGE_PACK_BASES_H
#define MSY_STORAGE_PACK_BASES_H

#include "storage/pack_map.h"

struct msy_pack_bases {
    struct msy_packs *packs;
    struct msy_buf parts;
    struct msy_buf dependants; /* The referenced contents that have links, bases first. */
    uint64_t base_bytes;       /* Kept, although they belong to unreferenced contents. */
    bool lacks_path;           /* A referenced content is missing, and may have had a link. */
};
void msy_pack_bases_init(struct msy_pack_bases *bases, struct msy_packs *packs);
void msy_pack_bases_fini(struct msy_pack_bases *bases);
/* Starts a search for references. The caller clears `is_referenced` and `is_needed`. */
void msy_pack_bases_reset(struct msy_pack_bases *bases);
/* Sets those flags for the plain bytes of a referenced content. `user` is the struct above. */
meshsync_status msy_pack_bases_note(void *user, const struct msy_content_root *root);
/* After the last reference, sets them for the links, carriers and bases that stay. An erasure keeps
 * no unreferenced base, because it cannot tell that from an erased one. */
meshsync_status msy_pack_bases_choose(struct msy_pack_bases *bases, bool is_erasure);
/* Once those extents are copied, uploads a whole copy of each dependant that loses its path. */
meshsync_status msy_pack_bases_rescue(struct msy_pack_bases *bases);

#endif
