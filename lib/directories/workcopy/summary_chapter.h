/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the chapters of a summary one after another, and the pieces of their listings. */
#ifndef MSY_WORKCOPY_SUMMARY_CHAPTER_H
#define MSY_WORKCOPY_SUMMARY_CHAPTER_H

#include "workcopy/summary.h"

/* It clears `is_chosen` of each object that a chapter needs. Uploads are left running. */
struct msy_wc_chapters {
    struct msy_summary_objects *objects;
    bool is_listed; /* Otherwise the objects that old chapters name are assumed to exist. */
    /* The results: struct msy_wc_summary_piece for each closed chapter, and struct
     * msy_wc_summary_pack for each pack that it names. The caller may start them with old ones. */
    struct msy_buf closed, packs;
    struct msy_buf known; /* The struct msy_wc_summary_piece of objects that can be used again. */

    /* The open chapter. */
    uint32_t count;
    uint64_t files_min;
    struct msy_buf versions, pieces, catalogs, places;

    struct msy_buf plain, own_places, own_catalogs;
};

void msy_wc_chapters_init(struct msy_wc_chapters *out, struct msy_summary_objects *objects);
/* Accepts a zeroed struct. */
void msy_wc_chapters_fini(struct msy_wc_chapters *out);
/* Offers an old object for reuse. Sets *number to its number, or to 0 if it is lost. */
meshsync_status msy_wc_chapters_offer(struct msy_wc_chapters *out,
                                      const struct msy_wc_summary_piece *piece, uint32_t *number);
/* Opens a chapter with the versions of an old one that have a bit in *kept, in their order. Clears
 * the bits of those that have lost a piece or a catalog. The smallest has `files_min` files. */
meshsync_status msy_wc_chapters_reopen(struct msy_wc_chapters *out,
                                       const struct msy_wc_chapter *old, uint64_t files_min,
                                       uint32_t *kept);
/* Makes a version the last of the open chapter, after closing one that it would overfill. */
meshsync_status msy_wc_chapters_add(struct msy_wc_chapters *out,
                                    const struct msy_wc_version *version,
                                    const struct msy_wc_listing *files);
/* Drops an empty chapter. */
meshsync_status msy_wc_chapters_close(struct msy_wc_chapters *out);

static inline uint32_t msy_wc_chapters_closed(const struct msy_wc_chapters *out)
{
    return (uint32_t)(out->closed.len / sizeof(struct msy_wc_summary_piece));
}

#endif
