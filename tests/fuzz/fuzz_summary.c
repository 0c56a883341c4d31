/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the root of a storage's summary, its chapters, and the pieces of its listings. */
#include "fuzz/kit.h"
#include "secure/crypto.h"
#include "workcopy/summary.h"

static void check_root(meshsync_bytes input, struct msy_buf *out)
{
    static struct msy_wc_summary summary, again;
    struct msy_summary_frame frame;
    if (!msy_summary_frame_decode(input, &frame) ||
        msy_wc_summary_decode(frame.head, frame.body, &summary) != MESHSYNC_OK) {
        return;
    }
    kit_must(frame.proofs.data + frame.proofs.len == frame.signature &&
             (const uint8_t *)(summary.chapters + summary.chapters_count) == frame.hashes.data);
    kit_must(msy_wc_summary_encode(&summary, out) == MESHSYNC_OK &&
             msy_wc_summary_decode(msy_buf_bytes(out), frame.body, &again) == MESHSYNC_OK &&
             msy_bytes_equal(summary.paths, again.paths));
    again.paths = summary.paths;
    kit_must(memcmp(&summary, &again, sizeof summary) == 0);
}

/* Returns the places of a chapter, or else the input. */
static meshsync_bytes check_chapter(meshsync_bytes input)
{
    static struct msy_wc_version version;
    struct msy_wc_chapter chapter;
    if (msy_wc_chapter_decode(input, &chapter) != MESHSYNC_OK) {
        return input;
    }
    kit_must((const uint8_t *)(chapter.catalogs + chapter.catalogs_count) + chapter.places.len ==
             input.data + input.len);
    for (uint32_t i = 0; i < chapter.count; i++) {
        if (msy_wc_summary_version_decode(chapter.versions[i], &version) == MESHSYNC_OK) {
            kit_must(msy_wc_is_id(msy_key_name(version.ref.name)) && version.author[0] != '\0');
        }
    }
    return chapter.places;
}

static void check_entries(meshsync_bytes input, struct msy_alloc *alloc)
{
    static struct msy_wc_call call = {.record.dir_fd = -1, .shown = "d"};
    struct msy_wc_listing listing = {.count = 0};
    struct msy_wc_entry entry = {.path = ""};
    call.alloc = alloc;
    if (msy_wc_summary_entries_decode(&call, input, &listing) == MESHSYNC_OK &&
        msy_wc_listing_finish(&call, &listing) == MESHSYNC_OK &&
        msy_wc_listing_check(&call, &listing) == MESHSYNC_OK) {
        for (uint32_t i = 0; i < listing.count; i++) {
            const char *previous = entry.path;
            msy_wc_listing_at(&listing, i, &entry);
            kit_must(strcmp(previous, entry.path) < 0 && msy_wc_path_is_allowed(entry.path));
        }
    }
    msy_wc_listing_fini(&listing);
    call.alloc = NULL;
}

/* The map has only the key whose id is zeros. */
static void check_places(meshsync_bytes input, struct msy_alloc *alloc)
{
    static const struct msy_storage_key key;
    static struct msy_storage storage = {.keys = &key, .keys_count = 1};
    struct msy_packs *packs = msy_new(alloc, sizeof *packs);
    kit_must(packs != NULL);
    packs->storage = &storage;
    packs->alloc = alloc;
    packs->multiplier = packs->packs.end = packs->extents_end = 1;
    (void)msy_summary_places_learn(packs, input);
    for (uint32_t i = 1; i < packs->extents_end; i++) {
        const struct msy_pack_extent *extent = &packs->extents[i];
        const struct msy_pack *pack = &packs->packs.items[extent->pack];
        const uint64_t len = extent->is_hole ? 0 : extent->range.end - extent->range.first;
        kit_must(extent->offset + len <= pack->data_bytes && pack->data_bytes < pack->bytes &&
                 msy_packs_next_extent(packs, &extent->root, 0) != 0);
    }
    msy_free(alloc, packs->packs.items, packs->packs.cap * sizeof *packs->packs.items);
    msy_free(alloc, packs->extents, packs->extents_cap * sizeof *packs->extents);
    msy_free(alloc, packs->buckets, packs->buckets_count * sizeof *packs->buckets);
    msy_free(alloc, packs, sizeof *packs);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const meshsync_bytes input = size > 0 ? msy_bytes(data, size) : msy_key_name("");
    struct msy_alloc alloc;
    struct msy_buf out;
    (void)msy_crypto_init();
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&out, &alloc, 1 << 20);
    check_root(input, &out);
    msy_buf_fini(&out);
    check_entries(input, &alloc);
    check_places(check_chapter(input), &alloc);
    return 0;
}
