/* SPDX-License-Identifier: Apache-2.0 */
/* Fills packs from files, from the store or from other packs, and uploads them. Each pack is
 * verified before it leaves, because nobody uploads the contents of a listed pack again. */
#include "storage/pack_write.h"

#include "files/spaces.h"
#include "files/worker.h"
#include "fs/fs.h"
#include "storage/pack_damage.h"
#include "storage/pack_decode.h"
#include "storage/pack_index.h"
#include "storage/storage_time.h"

enum { PACK_UNINDEXED_BYTES_MAX = 1 << 30 };

/* A content to upload. One of the last three members has its bytes. */
struct pack_source {
    struct msy_tree_cursor *tree;
    struct msy_cstore_reader *reader;
    const struct msy_pack_chunks *chunks;
    int fd;
};

static meshsync_status pack_fail_changed(meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_BUSY,
                    "a file changed while it was uploaded; try again once it is complete");
}

/* ---- Packs ---- */

static meshsync_status pack_upload(struct msy_pack_job *job)
{
    struct msy_cstore_catalog catalog;
    meshsync_status status = msy_pack_catalog_decode(msy_buf_bytes(&job->catalog), job->data.len,
                                                     &job->entries, &catalog);
    if (status == MESHSYNC_OK) {
        status = msy_pack_verify(job->data.alloc, catalog.entries, catalog.count,
                                 msy_buf_bytes(&job->data), 0);
    }
    status = status == MESHSYNC_E_STORE_CORRUPT ? pack_fail_changed(&job->error) : status;
    status = status == MESHSYNC_OK ? msy_buf_append(&job->data, job->catalog.data, job->catalog.len)
                                   : status;
    status = status == MESHSYNC_OK ? msy_buf_append_be32(&job->data, (uint32_t)job->catalog.len)
                                   : status;
    return status == MESHSYNC_OK ? msy_pack_put(&job->object, &job->data, &job->error) : status;
}

static meshsync_status pack_end_upload(struct msy_pack_job *job)
{
    struct msy_packs *packs = job->user;
    struct msy_pack *pack = &packs->packs.items[job->number];
    pack->is_pending = false;
    pack->is_listed = job->status == MESHSYNC_OK;
    packs->uploaded_bytes += pack->is_listed ? pack->bytes : 0;
    /* To the callers, E_NOT_FOUND means that they lack a content. */
    job->status = job->status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_UNREACHABLE : job->status;
    return msy_packs_explain(packs, job, packs->error);
}

static meshsync_status pack_begin(struct msy_packs *packs)
{
    struct msy_pack_job *job = NULL;
    uint32_t number = 0;
    meshsync_status status = msy_pack_jobs_next(&packs->uploads, &job);
    /* A long upload writes indexes on the way, so that resuming it reads few catalogs. That needs
     * the jobs in `requests`, which are busy while packs are being copied. */
    if (status == MESHSYNC_OK && packs->requests.started == 0 &&
        packs->uploaded_bytes - packs->indexed_bytes >= PACK_UNINDEXED_BYTES_MAX) {
        status = msy_packs_write_index(packs, false);
    }
    status = status == MESHSYNC_OK ? msy_packs_create(packs, &packs->packs, &number) : status;
    if (status == MESHSYNC_OK) {
        struct msy_pack *pack = &packs->packs.items[number];
        pack->is_known = pack->is_pending = true;
        pack->erasures = packs->erasures;
        /* A copy awaits no envelope, so it needs no grace period. */
        pack->created_ms = packs->is_pruning ? 0 : msy_storage_now_ms(packs->storage);
        msy_packs_aim(packs, &packs->packs, number, job);
        job->run = pack_upload;
        job->end = pack_end_upload;
        packs->filling = job;
    }
    return packs->failed = status;
}

meshsync_status msy_packs_flush(struct msy_packs *packs)
{
    const meshsync_status status = msy_packs_drain(packs);
    return status == MESHSYNC_OK ? msy_packs_write_index(packs, false) : status;
}

uint64_t msy_packs_uploaded_bytes(const struct msy_packs *packs)
{
    return packs->uploaded_bytes;
}

/* ---- Entries ---- */

static meshsync_status pack_fill(const struct msy_packs *packs, const struct pack_source *source,
                                 struct msy_cstore_range range)
{
    struct msy_buf *data = &packs->filling->data;
    const size_t len = (size_t)(range.end - range.first);
    size_t got = len;
    meshsync_status status = msy_buf_reserve(data, len);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (source->reader != NULL) {
        status = msy_cstore_read(source->reader, range.first, data->data + data->len, len, &got);
        if (status == MESHSYNC_E_UNREACHABLE) {
            return msy_fail(packs->error, status,
                            "a file is only in the cold tier, which fails or is not attached; "
                            "upload it by syncing the storage, and then try again");
        }
    } else if (source->chunks != NULL) {
        memcpy(data->data + data->len,
               source->chunks->data + (range.first - source->chunks->range.first), len);
    } else if (msy_fs_read_at(source->fd, data->data + data->len, len, range.first, &got) != 0) {
        status = msy_files_fail_errno(packs->error, "read", "the file");
    }
    status = status == MESHSYNC_OK && got != len ? pack_fail_changed(packs->error) : status;
    data->len += status == MESHSYNC_OK ? len : 0;
    return status;
}

static meshsync_status pack_submit_full(struct msy_packs *packs)
{
    const struct msy_pack_job *job = packs->filling;
    return job->data.len + job->catalog.len >= MSY_PACK_BYTES ||
                   packs->packs.items[job->number].count == MSY_COLD_ENTRIES_MAX
               ? msy_packs_submit(packs)
               : packs->failed;
}

/* Adds the start of a range to the current pack, and advances the range. */
static meshsync_status pack_add_entry(struct msy_packs *packs, const struct pack_source *source,
                                      struct msy_cstore_range *range)
{
    struct msy_cstore_entry entry = {.extent = {.root = source->tree->root, .range = *range}};
    struct msy_pack_job *job = packs->filling;
    meshsync_status status =
        msy_pack_extent_cut(source->tree, MSY_PACK_BYTES - job->data.len - job->catalog.len,
                            &entry.extent, &job->entries);
    if (status == MESHSYNC_OK && entry.extent.offset != MSY_CSTORE_HOLE) {
        status = pack_fill(packs, source, entry.extent.range);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* Bytes from the store or from another pack may await an erasure, so the next search for erased
     * data must not skip this pack. */
    if ((source->reader != NULL && !packs->trusts_store) || source->chunks != NULL) {
        packs->packs.items[job->number].erasures = 0;
    }
    entry.nodes = msy_buf_bytes(&job->entries);
    packs->reported_bytes += entry.extent.range.end - range->first;
    range->first = entry.extent.range.end;
    status = msy_cold_catalog_add(&job->catalog, &entry);
    packs->failed =
        status == MESHSYNC_OK ? msy_packs_add_extent(packs, job->number, &entry.extent) : status;
    return pack_submit_full(packs);
}

/* Adds the parts of a range that no unretired pack has. */
static meshsync_status pack_add_range(struct msy_packs *packs, const struct pack_source *source,
                                      struct msy_cstore_range range)
{
    struct msy_buf list;
    msy_buf_init(&list, packs->alloc, MSY_PACK_LIST_BYTES_MAX);
    meshsync_status status = packs->failed == MESHSYNC_OK
                                 ? msy_packs_cover(packs, &source->tree->root, range, false, &list)
                                 : packs->failed;
    struct msy_pack_part *parts = (void *)list.data;
    for (size_t i = 0; i < list.len / sizeof *parts; i++) {
        while (status == MESHSYNC_OK && parts[i].extent == 0 &&
               parts[i].range.first < parts[i].range.end) {
            status = packs->filling == NULL ? pack_begin(packs) : MESHSYNC_OK;
            status =
                status == MESHSYNC_OK ? pack_add_entry(packs, source, &parts[i].range) : status;
            status = status == MESHSYNC_OK ? msy_packs_tick(packs) : status;
        }
    }
    msy_buf_fini(&list);
    return status;
}

/* ---- From a file ---- */

/* Only the upload counts as progress. */
static meshsync_status pack_tick_hashing(void *user, uint64_t done_bytes, uint64_t total_bytes)
{
    (void)done_bytes;
    (void)total_bytes;
    return msy_packs_tick(user);
}

meshsync_status msy_packs_add_hashed(struct msy_packs *packs, struct msy_pack_file *file)
{
    struct msy_tree_cursor tree;
    msy_pack_nodes_cursor(&file->nodes, &file->root, &tree);
    const meshsync_status status =
        pack_add_range(packs, &(struct pack_source){.tree = &tree, .fd = file->fd},
                       (struct msy_cstore_range){0, file->root.size});
    msy_tree_cursor_fini(&tree);
    return status;
}

meshsync_status msy_packs_add_encoded(struct msy_packs *packs, int fd,
                                      const struct msy_cstore_progress *progress,
                                      const struct msy_pack_encoder *encoder,
                                      struct msy_cstore_added *added)
{
    const struct msy_cstore_progress outer = packs->progress;
    const struct msy_cstore_progress hashing = {.report = pack_tick_hashing, .user = packs};
    struct msy_pack_file file = {.fd = fd};
    const struct msy_cstore_lists lists = {msy_pack_nodes_put, &file.nodes};
    msy_pack_nodes_init(&file.nodes, packs->alloc);
    packs->progress = progress != NULL ? *progress : outer;
    packs->reported_bytes = 0;
    meshsync_status status =
        msy_cstore_hash_lists(packs->alloc, fd, &hashing, &lists, added, packs->error);
    if (status == MESHSYNC_OK && added->root.size > MSY_CONTENT_INLINE_BYTES_MAX) {
        file.root = added->root;
        msy_pack_nodes_sort(&file.nodes);
        status = encoder != NULL                     ? encoder->add(encoder->user, &file)
                 : msy_packs_have(packs, &file.root) ? packs->failed
                                                     : msy_packs_add_hashed(packs, &file);
    }
    packs->progress = outer;
    packs->reported_bytes = 0;
    msy_pack_nodes_fini(&file.nodes);
    return status;
}

meshsync_status msy_packs_add_file(struct msy_packs *packs, int fd,
                                   const struct msy_cstore_progress *progress,
                                   struct msy_cstore_added *added)
{
    return msy_packs_add_encoded(packs, fd, progress, NULL, added);
}

/* ---- Links ---- */

static meshsync_status pack_add_plain(void *packs, struct msy_pack_file *file)
{
    return msy_packs_add_hashed(packs, file);
}

meshsync_status msy_packs_add_carrier(struct msy_packs *packs, int fd,
                                      struct msy_cstore_added *added)
{
    return msy_packs_add_encoded(packs, fd, NULL, &(struct msy_pack_encoder){pack_add_plain, packs},
                                 added);
}

meshsync_status msy_packs_put_link(struct msy_packs *packs, const struct msy_pack_link *link,
                                   bool is_copy)
{
    if (packs->failed != MESHSYNC_OK || msy_pack_link_find_lasting(packs, link) != 0) {
        return packs->failed;
    }
    meshsync_status status = packs->filling == NULL ? pack_begin(packs) : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_pack_job *job = packs->filling;
    if (is_copy) { /* It may await an erasure, like copied bytes. */
        packs->packs.items[job->number].erasures = 0;
    }
    status = msy_pack_link_add(&job->catalog, link);
    packs->failed = status == MESHSYNC_OK ? msy_packs_add_link(packs, job->number, link) : status;
    return pack_submit_full(packs);
}

/* ---- From other packs, and from the store ---- */

static meshsync_status pack_take_copy(void *user, struct msy_pack_want *want,
                                      const struct msy_pack_chunks *chunks)
{
    (void)want;
    return pack_add_range(user, &(struct pack_source){.tree = chunks->tree, .chunks = chunks},
                          chunks->range);
}

meshsync_status msy_packs_copy(struct msy_packs *packs, struct msy_pack_want *wants, size_t count)
{
    return msy_packs_read(packs, &(struct msy_pack_read){wants, count, pack_take_copy, packs});
}

static meshsync_status pack_add_from_store(struct msy_packs *packs, struct msy_cstore *store,
                                           const struct msy_content_root *root)
{
    const struct msy_cstore_progress waiting = {.report = pack_tick_hashing, .user = packs};
    struct msy_cstore_tree tree;
    struct pack_source source = {.tree = &tree.cursor};
    msy_cstore_tree_init(&tree, store, root);
    meshsync_status status = msy_cstore_reader_new(store, root, &source.reader);
    if (status == MESHSYNC_OK) {
        msy_cstore_reader_await(source.reader, &waiting);
        status = pack_add_range(packs, &source, (struct msy_cstore_range){0, root->size});
    }
    msy_cstore_reader_free(source.reader);
    msy_tree_cursor_fini(&tree.cursor);
    return status;
}

meshsync_status msy_packs_add_stored(struct msy_packs *packs, const struct msy_content_root *root)
{
    struct msy_pack_want want = {.root = *root, .range = {0, root->size}, .resumed_fd = -1};
    struct msy_files_space *own = NULL;
    if (msy_packs_have(packs, root)) {
        return packs->failed;
    }
    meshsync_status status = msy_files_acquire(packs->storage->space, false, &own, packs->error);
    status = status == MESHSYNC_OK ? pack_add_from_store(packs, own->store, root) : status;
    msy_files_release(own);
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    msy_error_clear(packs->error);
    /* Callers salvage suspect contents together, because each failed read lists the packs. */
    if (msy_packs_next_extent(packs, root, 0) == 0 || msy_packs_is_suspect(packs, root)) {
        return msy_fail(packs->error, status, "neither this device nor the storage has the file");
    }
    return msy_packs_copy(packs, &want, 1);
}

meshsync_status msy_packs_salvage(struct msy_packs *packs, struct msy_buf *wants)
{
    return msy_packs_unless_lost(packs, msy_packs_copy(packs, (void *)wants->data,
                                                       wants->len / sizeof(struct msy_pack_want)));
}
