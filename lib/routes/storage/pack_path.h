/* SPDX-License-Identifier: Apache-2.0 */
/* Finds paths in the map. A *path* is a series of links from an *origin* to a content. The origin
 * is a content's plain bytes, in the storage or on this machine, or a link without a base. */
#ifndef MSY_STORAGE_PACK_PATH_H
#define MSY_STORAGE_PACK_PATH_H

#include "storage/pack_map.h"

/* Maximum number of links with a base in a path. A content that needs more counts as absent. */
enum { MSY_PACK_PATCHES_MAX = MSY_PATCH_CHAIN_MAX - 2 };

struct msy_pack_path {
    struct msy_content_root plain; /* The origin, or zeroed if that is the first link. */
    bool is_local;                 /* The lender has `plain`. */
    uint32_t count;
    uint32_t extents[MSY_PACK_PATCHES_MAX + 1]; /* Of the links, from the origin on. */
    uint64_t bytes;                             /* To download. */
};

/* A content that a read has failed to get from the storage, or else from the lender. */
struct msy_pack_exclusion {
    struct msy_content_root root;
    bool is_local;
};
struct msy_pack_search {
    enum msy_pack_standard standard;
    bool borrows;                   /* The path may start from a file of the lender. */
    bool takes_any;                 /* It need not be the cheapest. */
    const struct msy_buf *excluded; /* Of struct msy_pack_exclusion, or NULL. */
};
/* Gets the path with the fewest bytes, which may have no link. Returns E_END if there is none. */
meshsync_status msy_pack_path_find(struct msy_packs *packs, const struct msy_content_root *root,
                                   const struct msy_pack_search *search,
                                   struct msy_pack_path *path);
/* The same for a reader, who uses unsound packs if the others have no path. Ignores `standard`. */
meshsync_status msy_pack_path_choose(struct msy_packs *packs, const struct msy_content_root *root,
                                     struct msy_pack_search search, struct msy_pack_path *path);
bool msy_pack_path_exists(struct msy_packs *packs, const struct msy_content_root *root,
                          enum msy_pack_standard standard);
/* True if a content is inline, or has a path in lasting packs. */
bool msy_packs_have(struct msy_packs *packs, const struct msy_content_root *root);
/* True if a content has no path in sound packs. A retired one counts, as its prune copies it. */
bool msy_packs_lack(struct msy_packs *packs, const struct msy_content_root *root);

/* The pointer lasts until the map grows. */
static inline const struct msy_pack_link *msy_pack_link_of(const struct msy_packs *packs,
                                                           uint32_t extent)
{
    return &packs->links[packs->extents[extent].offset];
}
/* Returns the extent of the next link to a content, or 0. Start with 0. */
uint32_t msy_pack_link_next(const struct msy_packs *packs, const struct msy_content_root *root,
                            uint32_t after);
/* Returns the first extent of an equal link in a lasting pack, or 0. */
uint32_t msy_pack_link_find_lasting(const struct msy_packs *packs,
                                    const struct msy_pack_link *link);

#endif
