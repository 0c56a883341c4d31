/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes a range of a chain's target, window by window. Jobs decode the slices of a window in
 * parallel, and verify their chunks against the target's hash tree before they are delivered. */
#include "storage/pack_decode.h"

#include "fs/fs.h"
#include "storage/pack_chain.h"
#include "storage/pack_damage.h"
#include "storage/pack_read.h"

enum {
    DECODE_WINDOW_BYTES = 32 << 20,
    DECODE_SLICE_BYTES = 8 << 20, /* The block at which two slices meet is decoded twice. */
    DECODE_HELD_BYTES = 64 << 20  /* A window that needs more of the storage is halved. */
};

struct decoding {
    struct msy_packs *packs;
    const struct msy_pack_read *read;
    struct msy_buf excluded; /* What has failed in this read. */
};

struct decoder {
    struct msy_packs *packs;
    struct decoding *decoding;
    struct msy_pack_want *want;
    struct msy_cstore_range *range;
    struct msy_pack_chain *chain;
    struct msy_tree_cursor tree;
    bool is_resuming; /* The slices so far were intact in want->resumed_fd. */
    bool has_taker_failed;
};

/* ---- Slices. A job has their entry in `catalog`, and their list nodes in `entries`. ---- */

static struct msy_cstore_entry *decode_entry_of(const struct msy_pack_job *job)
{
    return (void *)job->catalog.data;
}

static meshsync_status decode_fill(struct msy_pack_job *job, struct msy_cstore_range range)
{
    const struct decoder *decoder = job->user;
    const size_t len = (size_t)(range.end - range.first);
    struct msy_patch_reader *reader = NULL;
    if (decoder->is_resuming) {
        (void)msy_fs_read_at(decoder->want->resumed_fd, job->data.data, len, range.first,
                             &job->data.len);
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_patch_reader_new(job->data.alloc, &decoder->chain->patches, &reader, NULL);
    if (status == MESHSYNC_OK) {
        status = msy_patch_read(reader, range.first, job->data.data, len, NULL);
    }
    msy_patch_reader_free(reader);
    job->data.len = status == MESHSYNC_OK ? len : 0;
    return status;
}

static meshsync_status decode_run(struct msy_pack_job *job)
{
    const struct msy_cstore_entry *entry = decode_entry_of(job);
    const struct msy_cstore_range range = entry->extent.range;
    if (entry->extent.offset == MSY_CSTORE_HOLE) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_buf_reserve(&job->data, (size_t)(range.end - range.first));
    status = status == MESHSYNC_OK ? decode_fill(job, range) : status;
    return status == MESHSYNC_OK
               ? msy_pack_verify(job->data.alloc, entry, 1, msy_buf_bytes(&job->data), 0)
               : status;
}

static meshsync_status decode_deliver(struct msy_pack_job *job)
{
    struct decoder *decoder = job->user;
    const struct msy_pack_read *read = decoder->decoding->read;
    const struct msy_cstore_extent *extent = &decode_entry_of(job)->extent;
    struct msy_cstore_range *range = decoder->range;
    struct msy_pack_tree tree;
    if (job->status != MESHSYNC_OK) {
        return job->status;
    }
    const struct msy_pack_chunks chunks = {
        extent->range, extent->offset != MSY_CSTORE_HOLE ? job->data.data : NULL, &tree.cursor};
    const uint64_t end = msy_files_min(extent->range.end, range->end);
    decoder->want->done_bytes += end - range->first;
    range->first = end;
    msy_pack_tree_init(&tree, decoder->packs->alloc, decode_entry_of(job));
    const meshsync_status status = read->take(read->user, decoder->want, &chunks);
    msy_tree_cursor_fini(&tree.cursor);
    decoder->has_taker_failed = status != MESHSYNC_OK;
    return status;
}

/* Gives a job the slice that starts with the chunk at `range.first`. */
static meshsync_status decode_cut(struct decoder *decoder, struct msy_cstore_range range,
                                  struct msy_pack_job *job)
{
    struct msy_cstore_entry entry = {.extent = {.root = decoder->want->root, .range = range}};
    meshsync_status status =
        msy_pack_extent_cut(&decoder->tree, DECODE_SLICE_BYTES, &entry.extent, &job->entries);
    entry.nodes = msy_buf_bytes(&job->entries);
    job->run = decode_run;
    job->end = decode_deliver;
    job->user = decoder;
    return status == MESHSYNC_OK ? msy_buf_append(&job->catalog, &entry, sizeof entry) : status;
}

static meshsync_status decode_slices(struct decoder *decoder, struct msy_cstore_range window)
{
    struct msy_pack_jobs *jobs = &decoder->packs->requests;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && window.first < window.end) {
        struct msy_pack_job *job = NULL;
        status = msy_pack_jobs_next(jobs, &job);
        status = status == MESHSYNC_OK ? decode_cut(decoder, window, job) : status;
        if (status == MESHSYNC_OK) {
            window.first = decode_entry_of(job)->extent.range.end;
            status = msy_pack_jobs_start(job, decoder->packs->error);
        }
    }
    return msy_pack_jobs_finish(jobs, status);
}

/* ---- Windows ---- */

/* Gets the whole chunks around the next bytes of the range, and downloads what they need. */
static meshsync_status decode_fetch(struct decoder *decoder, struct msy_cstore_range *window)
{
    const struct msy_cstore_range *range = decoder->range;
    struct msy_tree_item first, last;
    meshsync_status status = MESHSYNC_E_LIMIT;
    for (uint64_t len = DECODE_WINDOW_BYTES; status == MESHSYNC_E_LIMIT && len > 0;
         len = len > MSY_CHUNK_BYTES_MIN ? len / 2 : 0) {
        const uint64_t end = msy_files_min(range->end, range->first + len);
        status = msy_tree_find(&decoder->tree, range->first, 0, &first);
        status = status == MESHSYNC_OK ? msy_tree_find(&decoder->tree, end - 1, 0, &last) : status;
        if (status != MESHSYNC_OK) {
            return status;
        }
        *window = (struct msy_cstore_range){first.offset, last.offset + last.root.size};
        /* The codec bounds what the smallest window needs. */
        status = msy_pack_chain_fetch(decoder->chain, *window,
                                      len > MSY_CHUNK_BYTES_MIN ? DECODE_HELD_BYTES : UINT64_MAX);
    }
    return status;
}

static meshsync_status decode_range(struct decoder *decoder)
{
    const struct msy_cstore_range *range = decoder->range;
    meshsync_status status = MESHSYNC_OK;
    msy_pack_nodes_cursor(&decoder->chain->nodes, &decoder->want->root, &decoder->tree);
    if (decoder->want->resumed_fd >= 0) { /* An earlier attempt has written its slices in order. */
        decoder->is_resuming = true;
        status = decode_slices(decoder, *range);
        decoder->is_resuming = false;
        if (status == MESHSYNC_E_STORE_CORRUPT && !decoder->has_taker_failed) {
            status = MESHSYNC_OK;
        }
    }
    while (status == MESHSYNC_OK && range->first < range->end) {
        struct msy_cstore_range window = {0, 0};
        status = decode_fetch(decoder, &window);
        status = status == MESHSYNC_OK ? decode_slices(decoder, window) : status;
    }
    msy_tree_cursor_fini(&decoder->tree);
    return status;
}

/* ---- Paths ---- */

/* Lazy reads ask for one small range after another, and so find their chain open. */
static meshsync_status decode_open(struct decoder *decoder, const struct msy_pack_path *path)
{
    struct msy_packs *packs = decoder->packs;
    const struct msy_pack_path *last = packs->chain != NULL ? &packs->chain->path : NULL;
    const struct msy_cstore_range *range = decoder->range;
    if (last != NULL && !path->is_local && last->count == path->count &&
        memcmp(last->extents, path->extents, path->count * sizeof *path->extents) == 0) {
        decoder->chain = packs->chain;
        packs->chain = NULL;
        return MESHSYNC_OK;
    }
    msy_pack_chain_free(packs->chain);
    packs->chain = NULL;
    decoder->chain = msy_pack_chain_new(packs, path);
    if (decoder->chain == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const bool is_whole = range->end - range->first == decoder->want->root.size;
    return msy_pack_chain_open(decoder->chain,
                               is_whole ? MSY_PACK_CHAIN_WHOLE : MSY_PACK_CHAIN_RANGES);
}

/* Excludes the likeliest cause of a path's failure, unless that failure ends the read. */
static meshsync_status decode_blame(struct decoder *decoder, meshsync_status status,
                                    meshsync_error *failure)
{
    struct msy_packs *packs = decoder->packs;
    const struct msy_pack_path *path = &decoder->chain->path;
    struct msy_pack_exclusion exclusion = {.root = decoder->chain->culprit};
    const uint32_t last = path->extents[path->count - 1];
    const bool is_file_error = exclusion.root.size == 0 && path->is_local &&
                               (status == MESHSYNC_E_IO || status == MESHSYNC_E_BUSY);
    if (decoder->has_taker_failed || (msy_packs_is_outage(status) && !is_file_error)) {
        return status == MESHSYNC_E_STORE_VERSION
                   ? msy_packs_explain(packs, &(struct msy_pack_job){.status = status},
                                       packs->error)
                   : status;
    }
    if (exclusion.root.size > 0) {
        *failure = status != MESHSYNC_E_NOT_FOUND ? *packs->error : *failure;
    } else if (path->is_local) {
        exclusion = (struct msy_pack_exclusion){path->plain, true};
    } else if (status == MESHSYNC_E_STORE_CORRUPT || status == MESHSYNC_E_LIMIT) {
        /* Other paths may share the later links. Writers must replace the target in any case. */
        exclusion.root = msy_pack_link_of(packs, path->extents[0])->carrier;
        if (status == MESHSYNC_E_STORE_CORRUPT) {
            msy_packs_report(packs, packs->extents[last].pack);
        }
        (void)msy_fail(failure, MESHSYNC_E_STORE_CORRUPT,
                       "the storage's patches do not yield the file; push or sync on a device that "
                       "has it");
    } else {
        return status;
    }
    msy_error_clear(packs->error);
    return msy_buf_append(&decoder->decoding->excluded, &exclusion, sizeof exclusion);
}

static meshsync_status decode_want(void *user, struct msy_pack_want *want,
                                   struct msy_cstore_range *range, meshsync_error *failure)
{
    struct decoding *decoding = user;
    struct msy_packs *packs = decoding->packs;
    const struct msy_pack_search search = {.borrows = true, .excluded = &decoding->excluded};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && range->first < range->end &&
           msy_pack_link_next(packs, &want->root, 0) != 0) {
        struct decoder decoder = {
            .packs = packs, .decoding = decoding, .want = want, .range = range};
        struct msy_pack_path path;
        status = msy_pack_path_choose(packs, &want->root, search, &path);
        if (status != MESHSYNC_OK || path.count == 0) {
            return msy_files_ended(status);
        }
        status = decode_open(&decoder, &path);
        status = status == MESHSYNC_OK ? decode_range(&decoder) : status;
        if (status == MESHSYNC_OK && !path.is_local) {
            packs->chain = decoder.chain;
            packs->free_chain = msy_pack_chain_free;
            break;
        }
        if (status != MESHSYNC_OK && decoder.chain != NULL) {
            status = decode_blame(&decoder, status, failure);
        }
        msy_pack_chain_free(decoder.chain);
    }
    return status;
}

meshsync_status msy_packs_read(struct msy_packs *packs, const struct msy_pack_read *read)
{
    struct decoding decoding = {.packs = packs, .read = read};
    const struct msy_pack_reading how = {.decode = decode_want, .user = &decoding};
    msy_buf_init(&decoding.excluded, packs->alloc, MSY_PACK_LIST_BYTES_MAX);
    const meshsync_status status = msy_packs_read_plain(packs, read, &how);
    msy_buf_fini(&decoding.excluded);
    return status;
}
