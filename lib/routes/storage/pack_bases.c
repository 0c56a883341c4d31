/* SPDX-License-Identifier: Apache-2.0 */
/* Each referenced content keeps its cheapest path, or becomes an origin by getting a whole copy.
 * What remains of a path is thus always its end, which stays within the bounds of its writer.
 * A prune writes no patches, so concurrent prunes cannot make a cycle. */
#include "storage/pack_bases.h"

#include <stdlib.h>

#include "storage/pack_path.h"
#include "storage/pack_write.h"

enum { BASES_SAVING_SHARE = 10 }; /* A whole copy must free this part more than it takes. */

struct bases_dependant {
    struct msy_content_root root;
    uint64_t bytes; /* Of its cheapest path, which exceed those of each content on it. */
    bool is_origin;
};

void msy_pack_bases_init(struct msy_pack_bases *bases, struct msy_packs *packs)
{
    *bases = (struct msy_pack_bases){.packs = packs};
    msy_buf_init(&bases->parts, packs->alloc, MSY_PACK_LIST_BYTES_MAX);
    bases->dependants = bases->parts;
}

void msy_pack_bases_fini(struct msy_pack_bases *bases)
{
    msy_buf_fini(&bases->parts);
    msy_buf_fini(&bases->dependants);
}

void msy_pack_bases_reset(struct msy_pack_bases *bases)
{
    struct msy_packs *packs = bases->packs;
    for (uint32_t i = 1; packs->has_links && i < packs->extents_end; i++) {
        packs->extents[i].is_kept = packs->extents[i].is_origin = false;
    }
    msy_buf_reset(&bases->dependants);
    bases->base_bytes = 0;
    bases->lacks_path = false;
}

/* ---- Marking ---- */

static bool bases_is_kept(const struct msy_packs *packs, const struct msy_content_root *root)
{
    const uint32_t number = msy_packs_next_extent(packs, root, 0);
    return number != 0 && (packs->extents[number].is_link ? packs->extents[number].is_kept
                                                          : packs->extents[number].is_referenced);
}

static meshsync_status bases_keep(struct msy_pack_bases *bases, const struct msy_content_root *root)
{
    struct msy_packs *packs = bases->packs;
    uint32_t number = msy_packs_next_extent(packs, root, 0);
    if (number == 0 || bases_is_kept(packs, root)) {
        return MESHSYNC_OK;
    }
    for (; number != 0; number = msy_packs_next_extent(packs, root, number)) {
        struct msy_pack_extent *extent = &packs->extents[number];
        extent->is_kept = extent->is_link;
        extent->is_referenced = !extent->is_link;
    }
    const meshsync_status status = msy_packs_cover(
        packs, root, (struct msy_cstore_range){0, root->size}, false, &bases->parts);
    const struct msy_pack_part *parts = (const void *)bases->parts.data;
    for (size_t i = 0; i < bases->parts.len / sizeof *parts; i++) {
        packs->extents[parts[i].extent].is_needed = true; /* Number 0 is not in use. */
    }
    return status;
}

meshsync_status msy_pack_bases_note(void *user, const struct msy_content_root *root)
{
    struct msy_pack_bases *bases = user;
    struct msy_packs *packs = bases->packs;
    if (!packs->has_links || !msy_pack_may_link(root->size) || bases_is_kept(packs, root)) {
        return bases_keep(bases, root);
    }
    struct msy_pack_path path;
    meshsync_status status =
        msy_pack_path_choose(packs, root, (struct msy_pack_search){.borrows = false}, &path);
    bases->lacks_path |= status == MESHSYNC_E_END;
    if (status == MESHSYNC_OK && msy_pack_link_next(packs, root, 0) != 0) {
        const struct bases_dependant dependant = {.root = *root, .bytes = path.bytes};
        status = msy_buf_append(&bases->dependants, &dependant, sizeof dependant);
    }
    return msy_files_ended(status) == MESHSYNC_OK ? bases_keep(bases, root) : status;
}

/* ---- Choosing ---- */

static int bases_cheapest_first(const void *a, const void *b)
{
    const struct bases_dependant *left = a, *right = b;
    return (left->bytes > right->bytes) - (left->bytes < right->bytes);
}

/* Returns the index of the first link that stays needed once the origins have their copies. */
static uint32_t bases_find_start(const struct msy_packs *packs, const struct msy_pack_path *path)
{
    uint32_t start = 0;
    for (uint32_t i = 0; i + 1 < path->count; i++) {
        start = packs->extents[path->extents[i]].is_origin ? i + 1 : start;
    }
    return start;
}

/* Returns the size of the parts of a path that nothing else keeps. */
static uint64_t bases_extra_bytes(const struct msy_packs *packs, const struct msy_pack_path *path)
{
    const uint32_t start = bases_find_start(packs, path);
    uint64_t bytes = start == 0 && !bases_is_kept(packs, &path->plain) ? path->plain.size : 0;
    for (uint32_t i = start; i < path->count; i++) {
        const struct msy_pack_link *link = msy_pack_link_of(packs, path->extents[i]);
        if (!bases_is_kept(packs, &link->target) ||
            (link->base.size > 0 && !bases_is_kept(packs, &link->base))) {
            bytes += link->carrier.size;
        }
    }
    return bytes;
}

static meshsync_status bases_settle(struct msy_pack_bases *bases, struct bases_dependant *dependant,
                                    bool is_erasure)
{
    struct msy_packs *packs = bases->packs;
    const struct msy_content_root *root = &dependant->root;
    struct msy_pack_path path;
    meshsync_status status =
        msy_pack_path_choose(packs, root, (struct msy_pack_search){.borrows = false}, &path);
    if (status != MESHSYNC_OK || path.count == 0) {
        return status;
    }
    const uint64_t extra = bases_extra_bytes(packs, &path);
    /* A content that cannot be read gets no copy, and may return with its damaged base. */
    const bool saves =
        extra > root->size + root->size / BASES_SAVING_SHARE && !msy_packs_lack(packs, root);
    dependant->is_origin = is_erasure ? extra > 0 : saves;
    if (dependant->is_origin) {
        for (uint32_t i = msy_pack_link_next(packs, root, 0); i != 0;
             i = msy_pack_link_next(packs, root, i)) {
            packs->extents[i].is_origin = true;
        }
        return MESHSYNC_OK;
    }
    bases->base_bytes += extra;
    for (uint32_t i = bases_find_start(packs, &path); i < path.count && status == MESHSYNC_OK;
         i++) {
        status = bases_keep(bases, &msy_pack_link_of(packs, path.extents[i])->base);
    }
    return status;
}

/* A missing link may return, as with a restored pack, and nothing else says what its base was. */
static meshsync_status bases_keep_possible(struct msy_pack_bases *bases)
{
    struct msy_packs *packs = bases->packs;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 1; i < packs->extents_end && status == MESHSYNC_OK; i++) {
        const struct msy_content_root *root = &packs->extents[i].root;
        if (!bases_is_kept(packs, root) && packs->packs.items[packs->extents[i].pack].is_listed) {
            bases->base_bytes += packs->extents[i].is_link ? 0 : root->size;
            status = bases_keep(bases, root);
        }
    }
    return status;
}

/* A link stays if both its ends do, so that followers still get patches. */
static meshsync_status bases_keep_links(struct msy_pack_bases *bases, bool keeps_all)
{
    struct msy_packs *packs = bases->packs;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 1; i < packs->extents_end && status == MESHSYNC_OK; i++) {
        struct msy_pack_extent *extent = &packs->extents[i];
        const struct msy_pack_link *link = extent->is_kept ? msy_pack_link_of(packs, i) : NULL;
        if (link != NULL &&
            (keeps_all || link->base.size == 0 || bases_is_kept(packs, &link->base))) {
            extent->is_referenced = true;
            extent->is_needed = msy_pack_link_find_lasting(packs, link) == i;
            status = bases_keep(bases, &link->carrier);
        }
    }
    return status;
}

meshsync_status msy_pack_bases_choose(struct msy_pack_bases *bases, bool is_erasure)
{
    struct bases_dependant *dependants = (void *)bases->dependants.data;
    const size_t count = bases->dependants.len / sizeof *dependants;
    const bool keeps_all = bases->lacks_path && !is_erasure;
    if (!bases->packs->has_links) {
        return MESHSYNC_OK;
    }
    if (count > 1) {
        qsort(dependants, count, sizeof *dependants, bases_cheapest_first);
    }
    meshsync_status status = keeps_all ? bases_keep_possible(bases) : MESHSYNC_OK;
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = bases_settle(bases, &dependants[i], is_erasure);
    }
    return status == MESHSYNC_OK ? bases_keep_links(bases, keeps_all) : status;
}

/* ---- Rescuing ---- */

/* True if a content has plain bytes in retired packs, and is incomplete without those. */
static bool bases_is_retiring(struct msy_packs *packs, const struct msy_content_root *root)
{
    bool has_retired = false;
    for (uint32_t i = msy_packs_next_extent(packs, root, 0); i != 0;
         i = msy_packs_next_extent(packs, root, i)) {
        const struct msy_pack *pack = &packs->packs.items[packs->extents[i].pack];
        has_retired |= pack->is_retired && !packs->extents[i].is_link;
    }
    return has_retired && !msy_packs_cover_all(packs, root, MSY_PACK_LASTING);
}

/* True if this prune, or another one, is about to delete a part of a path. */
static bool bases_is_breaking(struct msy_packs *packs, const struct msy_pack_path *path)
{
    bool breaks = path->plain.size > 0 && bases_is_retiring(packs, &path->plain);
    for (uint32_t i = 0; i < path->count && !breaks; i++) {
        const struct msy_pack_link *link = msy_pack_link_of(packs, path->extents[i]);
        const struct msy_pack *pack = &packs->packs.items[packs->extents[path->extents[i]].pack];
        breaks = (pack->is_retired && msy_pack_link_find_lasting(packs, link) == 0) ||
                 bases_is_retiring(packs, &link->carrier);
    }
    return breaks;
}

static meshsync_status bases_rescue_one(struct msy_packs *packs,
                                        const struct bases_dependant *dependant)
{
    const struct msy_content_root *root = &dependant->root;
    struct msy_pack_want want = {.root = *root, .range = {0, root->size}, .resumed_fd = -1};
    struct msy_pack_path path;
    if (msy_packs_cover_all(packs, root, MSY_PACK_LASTING) ||
        (!dependant->is_origin && msy_packs_have(packs, root))) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        msy_pack_path_choose(packs, root, (struct msy_pack_search){.borrows = false}, &path);
    if (status == MESHSYNC_OK && !bases_is_breaking(packs, &path)) {
        return MESHSYNC_OK;
    }
    /* If another prune has just deleted the path, the read finds its copy or fails. */
    return msy_files_ended(status) == MESHSYNC_OK ? msy_packs_copy(packs, &want, 1) : status;
}

meshsync_status msy_pack_bases_rescue(struct msy_pack_bases *bases)
{
    const struct bases_dependant *dependants = (const void *)bases->dependants.data;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < bases->dependants.len / sizeof *dependants && status == MESHSYNC_OK;
         i++) {
        status = bases_rescue_one(bases->packs, &dependants[i]);
    }
    return status;
}
