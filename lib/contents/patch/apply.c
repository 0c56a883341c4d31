/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes and verifies a whole target. While the calling thread hashes and writes one batch, the
 * other lanes decode the next. */
#include "base/error.h"
#include "patch/lanes.h"
#include "patch/plan.h"
#include "wire/message_content.h"

enum {
    APPLY_ITEM_BYTES = MSY_PATCH_BLOCK_BYTES,
    APPLY_LANE_ITEMS = 2,
    APPLY_ITEMS_MAX = MSY_LANES_MAX * APPLY_LANE_ITEMS,
    /* Each batch is preceded by the start of a chunk that the one before has left. */
    APPLY_CARRY_BYTES = MSY_CHUNK_BYTES_MAX,
    APPLY_CHUNKS_MAX = 32 /* Hashed and written together, while they are in the cache. */
};

struct apply {
    const struct msy_patch_sink *sink;
    struct msy_patch_reader *readers[MSY_LANES_MAX];
    struct msy_tree_builder tree;
    uint64_t size, written;
    meshsync_bytes ready;            /* Decoded, and not yet written. */
    struct msy_patch_range decoding; /* The next batch, */
    uint8_t *batch;                  /* and where it goes. */
    meshsync_status sink_status;     /* Of item 0. */
    meshsync_status statuses[APPLY_ITEMS_MAX];
};

static meshsync_status apply_write_chunks(struct apply *apply, const meshsync_bytes *chunks,
                                          size_t count)
{
    uint8_t hashes[APPLY_CHUNKS_MAX][MSY_CONTENT_ID_BYTES];
    meshsync_bytes all = {chunks[0].data, 0};
    msy_chunks_hash(chunks, count, hashes);
    for (size_t i = 0; i < count; i++) {
        struct msy_list_entry entry = {.length = chunks[i].len, .repeats = 1};
        memcpy(entry.hash, hashes[i], sizeof entry.hash);
        const meshsync_status status = msy_tree_builder_add(&apply->tree, &entry);
        if (status != MESHSYNC_OK) {
            return status;
        }
        all.len += chunks[i].len;
    }
    const uint64_t offset = apply->written;
    apply->written += all.len;
    return apply->sink->write(apply->sink->user, offset, all);
}

/* Writes the whole chunks that are ready. */
static meshsync_status apply_write(struct apply *apply)
{
    const bool is_last = apply->written + apply->ready.len == apply->size;
    for (;;) {
        meshsync_bytes chunks[APPLY_CHUNKS_MAX];
        size_t count = 0;
        while (count < APPLY_CHUNKS_MAX && apply->ready.len > 0) {
            const size_t cut = msy_chunk_length(apply->ready);
            if (cut == 0 && !is_last) {
                break;
            }
            chunks[count] = msy_bytes(apply->ready.data, cut == 0 ? apply->ready.len : cut);
            apply->ready.data += chunks[count].len;
            apply->ready.len -= chunks[count++].len;
        }
        const meshsync_status status =
            count == 0 ? MESHSYNC_OK : apply_write_chunks(apply, chunks, count);
        if (status != MESHSYNC_OK || count < APPLY_CHUNKS_MAX) {
            return status;
        }
    }
}

static void apply_item(void *user, uint32_t lane, uint32_t item)
{
    struct apply *apply = user;
    if (item == 0) {
        apply->sink_status = apply_write(apply);
        return;
    }
    const size_t at = (size_t)(item - 1) * APPLY_ITEM_BYTES;
    const uint64_t left = apply->decoding.end - apply->decoding.first - at;
    apply->statuses[item - 1] =
        msy_patch_read(apply->readers[lane], apply->decoding.first + at, apply->batch + at,
                       left < APPLY_ITEM_BYTES ? (size_t)left : APPLY_ITEM_BYTES, NULL);
}

/* `buffers` has two halves, each with room for the carry and `batch_bytes`. */
static meshsync_status apply_batches(struct apply *apply, uint32_t lanes, uint8_t *buffers,
                                     size_t batch_bytes)
{
    for (size_t half = 0; apply->written < apply->size; half ^= 1) {
        const uint64_t left = apply->size - apply->decoding.end;
        const size_t len = left < batch_bytes ? (size_t)left : batch_bytes;
        const uint32_t items = (uint32_t)((len + APPLY_ITEM_BYTES - 1) / APPLY_ITEM_BYTES);
        apply->decoding = (struct msy_patch_range){apply->decoding.end, apply->decoding.end + len};
        apply->batch = buffers + half * (APPLY_CARRY_BYTES + batch_bytes) + APPLY_CARRY_BYTES;
        msy_lanes_run(lanes, 1 + items, apply_item, apply);
        meshsync_status status = apply->sink_status;
        for (uint32_t i = 0; i < items && status == MESHSYNC_OK; i++) {
            status = apply->statuses[i];
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        uint8_t *start = apply->batch - apply->ready.len;
        if (apply->ready.len > 0) {
            memcpy(start, apply->ready.data, apply->ready.len);
        }
        apply->ready = msy_bytes(start, apply->ready.len + len);
    }
    return MESHSYNC_OK;
}

meshsync_status msy_patch_apply(struct msy_alloc *alloc, const struct msy_patch_chain *chain,
                                uint32_t threads, const struct msy_patch_sink *sink,
                                meshsync_error *error)
{
    if (chain->count == 0 || chain->count > MSY_PATCH_CHAIN_MAX) {
        return msy_patch_failed(MESHSYNC_E_INVALID, error);
    }
    const struct msy_content_root *expected = &chain->patches[chain->count - 1]->footer.target;
    const uint32_t lanes = msy_lanes_count(alloc, expected->size > APPLY_ITEM_BYTES ? threads : 1);
    const size_t most = (size_t)lanes * APPLY_LANE_ITEMS * APPLY_ITEM_BYTES;
    const size_t batch_bytes = expected->size < most ? (size_t)expected->size : most;
    const size_t buffers_bytes = 2 * (APPLY_CARRY_BYTES + batch_bytes);
    uint8_t *buffers = msy_resize(alloc, NULL, 0, buffers_bytes);
    struct apply apply = {.sink = sink, .size = expected->size};
    struct msy_content_root root;
    msy_tree_builder_init(&apply.tree, alloc);
    apply.tree.emit = sink->emit;
    apply.tree.user = sink->user;
    meshsync_status status = buffers == NULL ? MESHSYNC_E_NO_MEMORY : MESHSYNC_OK;
    for (uint32_t i = 0; i < lanes && status == MESHSYNC_OK; i++) {
        status = msy_patch_reader_new(alloc, chain, &apply.readers[i], NULL);
    }
    if (status == MESHSYNC_OK) {
        status = apply_batches(&apply, lanes, buffers, batch_bytes);
    }
    if (status == MESHSYNC_OK) {
        status = msy_tree_builder_finish(&apply.tree, &root);
    }
    if (status == MESHSYNC_OK && !msy_root_same(&root, expected)) {
        status = MESHSYNC_E_STORE_CORRUPT;
    }
    for (uint32_t i = 0; i < lanes; i++) {
        msy_patch_reader_free(apply.readers[i]);
    }
    msy_tree_builder_fini(&apply.tree);
    msy_free(alloc, buffers, buffers_bytes);
    return msy_patch_failed(status, error);
}
