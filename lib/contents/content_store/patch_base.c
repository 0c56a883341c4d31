/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses a base: the previous version of the same place, or else a file of similar size. */
#include "content_store/patch_base.h"

#include "content_store/patch_candidates.h"
#include "content_store/uses.h"

enum {
    BASE_SHORTCUT_EVERY = 16, /* With a whole copy at each 256th, no lineage exceeds 30 links. */
    BASE_SIMILAR_MAX = 4,
    BASE_SIZE_ONE_IN = 8,     /* Similar sizes differ by no more than this share. */
    BASE_CLASS_ROWS_MAX = 64, /* The newest files of each size class that are considered. */
    BASE_SAMPLES = 32,
    /* The files of a data set have similar sizes and unrelated bytes. After this many searches in
     * vain, the same number of files share one search, unless a file has the same name. */
    BASE_MISSES_MAX = 16
};

struct base_search {
    struct msy_content_root roots[BASE_SIMILAR_MAX];
    size_t suffixes[BASE_SIMILAR_MAX]; /* The bytes with which both paths end. */
    size_t count;
    bool is_previous, has_namesake;
    struct msy_cstore_use own, other;
};

bool msy_cs_base_is_cheap(struct msy_cstore *store, const struct msy_cstore_link *link)
{
    struct msy_cs_lineage lineage;
    uint64_t bytes = link->patch.size;
    msy_cs_lineage_of(store, &link->base, true, &lineage);
    for (size_t i = 0; i < lineage.count; i++) {
        bytes += lineage.patches[i].size;
    }
    return lineage.count < MSY_CS_LINEAGE_MAX && bytes <= link->target.size;
}

/* ---- Finding candidates ---- */

/* A file that is on its way out of the store would have to stay in it. */
static bool base_is_usable(const struct msy_cs_record *record)
{
    const struct msy_cs_fields *is = &record->is;
    return (msy_cs_is_stored(record) || msy_cs_is_old_file(is)) && is->uses > 0 &&
           !msy_cs_is_passing(is) && (is->flags & MSY_CSTORE_OUTBOUND) == 0;
}

static size_t base_common_suffix(meshsync_bytes a, meshsync_bytes b, bool *has_name)
{
    size_t len = 0;
    for (; len < a.len && len < b.len && a.data[a.len - 1 - len] == b.data[b.len - 1 - len];
         len++) {
        *has_name = *has_name || a.data[a.len - 1 - len] == '/';
    }
    return len;
}

/* Prefers the files whose paths end like the target's, and among those the newest. */
static void base_consider(struct msy_cstore *store, struct base_search *search,
                          const struct msy_content_root *root)
{
    struct msy_cs_record record;
    msy_cs_load(store, root, &record);
    if (!base_is_usable(&record) || !msy_cs_first_use(store, root, &search->other) ||
        !msy_bytes_equal(search->own.place.collection, search->other.place.collection)) {
        return;
    }
    const size_t suffix =
        base_common_suffix(search->own.place.path, search->other.place.path, &search->has_namesake);
    size_t at = search->count;
    search->count += search->count < BASE_SIMILAR_MAX;
    for (; at > 0 && search->suffixes[at - 1] < suffix; at--) {
        if (at < BASE_SIMILAR_MAX) {
            search->roots[at] = search->roots[at - 1];
            search->suffixes[at] = search->suffixes[at - 1];
        }
    }
    if (at < BASE_SIMILAR_MAX) {
        search->roots[at] = *root;
        search->suffixes[at] = suffix;
    }
}

static void base_find_similar(struct msy_cstore *store, const struct msy_content_root *target,
                              struct base_search *search)
{
    const uint64_t low = target->size - target->size / BASE_SIZE_ONE_IN;
    const uint64_t high = target->size + target->size / BASE_SIZE_ONE_IN;
    for (uint64_t class = msy_cs_size_class(low); class <= msy_cs_size_class(high); class ++) {
        struct msy_cs_key prefix;
        struct msy_store_row row = {0};
        msy_cs_key_numbered(&prefix, MSY_CS_SIZES, class);
        for (int i = 0; i < BASE_CLASS_ROWS_MAX && msy_cs_next(store, msy_cs_bytes(&prefix), &row);
             i++) {
            struct msy_content_root root;
            msy_cs_tail_root(store, row.value, &root);
            if (root.size >= low && root.size <= high && !msy_cs_root_equal(&root, target)) {
                base_consider(store, search, &root);
            }
        }
    }
}

static meshsync_status base_find(struct msy_cstore *store, const struct msy_content_root *target,
                                 struct base_search *search)
{
    msy_cs_begin(store);
    search->is_previous = msy_cs_previous_version(store, target, base_is_usable, &search->roots[0]);
    search->count = search->is_previous;
    if (!search->is_previous && target->size > MSY_CSTORE_PACKED_BYTES_MAX &&
        msy_cs_first_use(store, target, &search->own)) {
        base_find_similar(store, target, search);
    }
    return msy_cs_end(store);
}

/* ---- Comparing them ---- */

/* Counts the samples of the target's chunks that occur anywhere in the base. */
static meshsync_status base_count_shared(struct msy_cstore *store,
                                         const struct msy_cstore_link *link, uint64_t *count)
{
    uint8_t samples[BASE_SAMPLES][MSY_CONTENT_ID_BYTES] = {{0}};
    bool is_shared[BASE_SAMPLES] = {false};
    struct msy_cstore_tree tree;
    struct msy_tree_item chunk = {.offset = 0};
    meshsync_status status = MESHSYNC_OK;
    msy_cstore_tree_init(&tree, store, &link->target);
    for (size_t i = 0; i < BASE_SAMPLES && status == MESHSYNC_OK; i++) {
        status = msy_tree_find(&tree.cursor, link->target.size / BASE_SAMPLES * i, 0, &chunk);
        memcpy(samples[i], chunk.root.id, sizeof samples[i]);
    }
    msy_tree_cursor_fini(&tree.cursor);
    msy_cstore_tree_init(&tree, store, &link->base);
    for (uint64_t at = 0; at < link->base.size && status == MESHSYNC_OK;
         at = chunk.offset + chunk.root.size * chunk.repeats) {
        status = msy_tree_find(&tree.cursor, at, 0, &chunk);
        for (size_t i = 0; i < BASE_SAMPLES && status == MESHSYNC_OK; i++) {
            const bool matches = memcmp(samples[i], chunk.root.id, sizeof samples[i]) == 0;
            *count += matches && !is_shared[i];
            is_shared[i] |= matches;
        }
    }
    msy_tree_cursor_fini(&tree.cursor);
    return status;
}

/* Sets the expected size of the link's patch. The codec's own estimate overlooks moved data. */
static meshsync_status base_estimate(struct msy_cstore *store, struct msy_cstore_link *link)
{
    struct msy_cstore_patch_source target;
    struct msy_cstore_patch_source base;
    uint64_t shared = 0;
    msy_cstore_patch_source_init(&target, store, &link->target);
    msy_cstore_patch_source_init(&base, store, &link->base);
    const struct msy_patch_chain chains[] = {{.plain = target.source}, {.plain = base.source}};
    const struct msy_patch_job job = {.target_root = link->target,
                                      .base_root = link->base,
                                      .target = &chains[0],
                                      .base = link->base.size > 0 ? &chains[1] : NULL,
                                      .threads = 1};
    meshsync_status status = base_count_shared(store, link, &shared);
    status = status == MESHSYNC_OK
                 ? msy_patch_estimate(store->options.alloc, &job, &link->patch.size, NULL)
                 : status;
    link->patch.size =
        msy_cs_min(link->patch.size, link->target.size / BASE_SAMPLES * (BASE_SAMPLES - shared));
    return status;
}

static meshsync_status base_compare(struct msy_cstore *store, const struct base_search *search,
                                    struct msy_cstore_link *best)
{
    struct msy_cstore_link link = {.target = best->target, .patch.size = best->target.size};
    /* Another file is a base only if it gains more than compression would. */
    meshsync_status status = search->is_previous ? MESHSYNC_OK : base_estimate(store, &link);
    best->patch.size = msy_cs_worthwhile_bytes(msy_cs_min(link.patch.size, link.target.size));
    for (size_t i = 0; i < search->count && status == MESHSYNC_OK; i++) {
        link.base = search->roots[i];
        status = base_estimate(store, &link);
        if (status == MESHSYNC_OK && link.patch.size < best->patch.size) {
            *best = link;
        }
    }
    return status == MESHSYNC_OK && best->base.size == 0 ? MESHSYNC_E_UNSUPPORTED : status;
}

/* Numbers the link, and replaces its base where a shortcut or a whole copy is due. */
static meshsync_status base_bound(struct msy_cstore *store, struct msy_cs_link *link)
{
    struct msy_cs_link before;
    msy_cs_begin(store);
    (void)msy_cs_own_link(store, &link->is.base, &before);
    link->position = (uint8_t)(before.position + 1);
    for (int i = 0; i < MSY_CS_LINEAGE_MAX && link->position % BASE_SHORTCUT_EVERY == 0 &&
                    before.position % BASE_SHORTCUT_EVERY != 0;
         i++) {
        link->is.base = before.is.base;
        (void)msy_cs_own_link(store, &link->is.base, &before);
    }
    const bool is_cheap = link->position != 0 && msy_cs_base_is_cheap(store, &link->is);
    const meshsync_status status = msy_cs_end(store);
    memset(&link->is.patch, 0, sizeof link->is.patch);
    return status == MESHSYNC_OK && !is_cheap ? MESHSYNC_E_UNSUPPORTED : status;
}

static meshsync_status base_search(struct msy_cstore *store, struct base_search *search,
                                   struct msy_cstore_link *link)
{
    meshsync_status status = base_find(store, &link->target, search);
    if (status != MESHSYNC_OK || search->count == 0) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_UNSUPPORTED;
    }
    if (search->is_previous) {
        return base_compare(store, search, link);
    }
    const bool is_due = search->has_namesake || store->base_misses < BASE_MISSES_MAX ||
                        store->base_misses % BASE_MISSES_MAX == 0;
    status = is_due ? base_compare(store, search, link) : MESHSYNC_E_UNSUPPORTED;
    store->base_misses = status == MESHSYNC_OK ? 0 : store->base_misses + 1;
    return status;
}

meshsync_status msy_cs_base_choose(struct msy_cstore *store, struct msy_cs_link *link)
{
    struct base_search *search = msy_new(store->options.alloc, sizeof *search);
    const meshsync_status status =
        search != NULL ? base_search(store, search, &link->is) : MESHSYNC_E_NO_MEMORY;
    msy_free(store->options.alloc, search, sizeof *search);
    return status == MESHSYNC_OK ? base_bound(store, link) : status;
}
