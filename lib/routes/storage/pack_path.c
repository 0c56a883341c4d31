/* SPDX-License-Identifier: Apache-2.0 */
/* Searches the links backwards from a content, breadth first. A content is visited again only by a
 * cheaper way, so a cycle leads nowhere. */
#include "storage/pack_path.h"

/* Far more than the 256 versions between two whole copies. Repeated visits stop at half of it, so
 * that they cannot hide a path. */
enum { PATH_VISITS_MAX = 4096 };

struct path_visit {
    struct msy_content_root root; /* Zeroed behind a link without a base. */
    uint64_t bytes;               /* Of the links from here to the wanted content. */
    uint32_t next, extent;        /* The visit and the link towards it. */
    uint32_t patches;
};

struct path_finder {
    struct msy_packs *packs;
    const struct msy_pack_search *search;
    struct msy_buf visits;
    struct msy_pack_path *best; /* Its `bytes` are UINT64_MAX until there is one. */
};

uint32_t msy_pack_link_next(const struct msy_packs *packs, const struct msy_content_root *root,
                            uint32_t after)
{
    do {
        after = packs->links_count > 0 ? msy_packs_next_extent(packs, root, after) : 0;
    } while (after != 0 && !packs->extents[after].is_link);
    return after;
}

static bool path_meets(const struct msy_packs *packs, uint32_t extent,
                       enum msy_pack_standard standard)
{
    return msy_pack_meets(&packs->packs.items[packs->extents[extent].pack], standard);
}

uint32_t msy_pack_link_find_lasting(const struct msy_packs *packs, const struct msy_pack_link *link)
{
    uint32_t extent = msy_pack_link_next(packs, &link->target, 0);
    for (; extent != 0; extent = msy_pack_link_next(packs, &link->target, extent)) {
        const struct msy_pack_link *other = msy_pack_link_of(packs, extent);
        if (path_meets(packs, extent, MSY_PACK_LASTING) &&
            other->patch_bytes == link->patch_bytes &&
            msy_root_compare(&other->carrier, &link->carrier) == 0 &&
            msy_root_compare(&other->base, &link->base) == 0) {
            break;
        }
    }
    return extent;
}

static bool path_excludes(const struct path_finder *finder, const struct msy_content_root *root,
                          bool is_local)
{
    const struct msy_buf *list = finder->search->excluded;
    const struct msy_pack_exclusion *items = list != NULL ? (const void *)list->data : NULL;
    for (size_t i = 0; list != NULL && i < list->len / sizeof *items; i++) {
        if (items[i].is_local == is_local && msy_root_compare(&items[i].root, root) == 0) {
            return true;
        }
    }
    return false;
}

static bool path_has_plain(const struct path_finder *finder, const struct msy_content_root *root)
{
    return !path_excludes(finder, root, false) &&
           msy_packs_cover_all(finder->packs, root, finder->search->standard);
}

/* Makes the path from a visit the best one, if it is an origin and cheaper. */
static void path_try_origin(struct path_finder *finder, uint32_t at)
{
    const struct path_visit *visits = (const void *)finder->visits.data;
    const struct msy_content_root *root = &visits[at].root;
    const struct msy_pack_lender *lender = &finder->packs->lender;
    const bool is_local = at > 0 && root->size > 0 && finder->search->borrows &&
                          lender->find != NULL && !path_excludes(finder, root, true) &&
                          lender->find(lender->user, root) != NULL;
    const uint64_t bytes = visits[at].bytes + (is_local ? 0 : root->size);
    struct msy_pack_path *best = finder->best;
    if (bytes >= best->bytes || (root->size > 0 && !is_local && !path_has_plain(finder, root))) {
        return;
    }
    *best = (struct msy_pack_path){.plain = *root, .is_local = is_local, .bytes = bytes};
    for (; at > 0; at = visits[at].next) {
        best->extents[best->count++] = visits[at].extent;
    }
}

static bool path_is_worth_visit(const struct path_finder *finder, const struct path_visit *visit)
{
    const struct path_visit *visits = (const void *)finder->visits.data;
    const size_t count = finder->visits.len / sizeof *visits;
    const bool repeats = !finder->search->takes_any && count < PATH_VISITS_MAX / 2;
    if (count == PATH_VISITS_MAX || visit->patches > MSY_PACK_PATCHES_MAX ||
        visit->bytes >= finder->best->bytes) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        if ((!repeats || visits[i].bytes <= visit->bytes) &&
            msy_root_compare(&visits[i].root, &visit->root) == 0) {
            return false;
        }
    }
    return true;
}

static meshsync_status path_add_bases(struct path_finder *finder, uint32_t at)
{
    struct msy_packs *packs = finder->packs;
    const struct path_visit from = ((const struct path_visit *)(void *)finder->visits.data)[at];
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t extent = msy_pack_link_next(packs, &from.root, 0);
         extent != 0 && status == MESHSYNC_OK;
         extent = msy_pack_link_next(packs, &from.root, extent)) {
        const struct msy_pack_link *link = msy_pack_link_of(packs, extent);
        const struct path_visit visit = {link->base, from.bytes + link->carrier.size, at, extent,
                                         from.patches + (link->base.size > 0 ? 1 : 0)};
        if (path_meets(packs, extent, finder->search->standard) &&
            path_is_worth_visit(finder, &visit) && path_has_plain(finder, &link->carrier)) {
            status = msy_buf_append(&finder->visits, &visit, sizeof visit);
        }
    }
    return status;
}

meshsync_status msy_pack_path_find(struct msy_packs *packs, const struct msy_content_root *root,
                                   const struct msy_pack_search *search, struct msy_pack_path *path)
{
    struct path_finder finder = {.packs = packs, .search = search, .best = path};
    const struct path_visit start = {.root = *root};
    *path = (struct msy_pack_path){.bytes = UINT64_MAX};
    msy_buf_init(&finder.visits, packs->alloc, PATH_VISITS_MAX * sizeof start);
    meshsync_status status = msy_buf_append(&finder.visits, &start, sizeof start);
    for (uint32_t at = 0; status == MESHSYNC_OK && at < finder.visits.len / sizeof start; at++) {
        path_try_origin(&finder, at);
        if (search->takes_any && path->bytes != UINT64_MAX) {
            break;
        }
        status = path_add_bases(&finder, at);
    }
    msy_buf_fini(&finder.visits);
    return status == MESHSYNC_OK && path->bytes == UINT64_MAX ? MESHSYNC_E_END : status;
}

meshsync_status msy_pack_path_choose(struct msy_packs *packs, const struct msy_content_root *root,
                                     struct msy_pack_search search, struct msy_pack_path *path)
{
    search.standard = MSY_PACK_READABLE;
    const meshsync_status status = msy_pack_path_find(packs, root, &search, path);
    search.standard = MSY_PACK_LISTED;
    return status == MESHSYNC_E_END ? msy_pack_path_find(packs, root, &search, path) : status;
}

bool msy_pack_path_exists(struct msy_packs *packs, const struct msy_content_root *root,
                          enum msy_pack_standard standard)
{
    const struct msy_pack_search search = {.standard = standard, .takes_any = true};
    struct msy_pack_path path;
    return msy_pack_link_next(packs, root, 0) == 0
               ? msy_packs_cover_all(packs, root, standard)
               : msy_pack_path_find(packs, root, &search, &path) == MESHSYNC_OK;
}

bool msy_packs_have(struct msy_packs *packs, const struct msy_content_root *root)
{
    return msy_pack_path_exists(packs, root, MSY_PACK_LASTING);
}

bool msy_packs_lack(struct msy_packs *packs, const struct msy_content_root *root)
{
    return !msy_pack_path_exists(packs, root, MSY_PACK_READABLE);
}
