/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the chunks of a base from its list nodes, and looks up each chunk of the file there. */
#include "storage/pack_matches.h"

#include <stdlib.h>

#include "base/dynamic_array.h"

#define MATCHES_UNSHARED UINT64_MAX

struct matches_chunk {
    uint8_t id[MSY_CONTENT_ID_BYTES];
    uint64_t offset, len;
    uint64_t file_offset; /* Or MATCHES_UNSHARED. */
};

void msy_pack_matches_init(struct msy_pack_matches *matches, struct msy_alloc *alloc,
                           const struct msy_patch_source *target)
{
    matches->target = *target;
    msy_buf_init(&matches->list, alloc, MSY_PACK_LIST_BYTES_MAX);
    matches->chunks = matches->list;
}

void msy_pack_matches_fini(struct msy_pack_matches *matches)
{
    msy_buf_fini(&matches->list);
    msy_buf_fini(&matches->chunks);
}

/* ---- The list nodes of plain bytes, which are in the catalogs of their packs ---- */

static meshsync_status matches_end_catalog(struct msy_pack_job *job)
{
    struct msy_pack_chain *base = job->user;
    struct msy_cstore_catalog catalog = {.count = 0};
    meshsync_status status = msy_packs_explain(base->packs, job, base->packs->error);
    if (status == MESHSYNC_OK) {
        status = msy_pack_catalog_decode(msy_buf_bytes(&job->data), job->data_bytes, &job->entries,
                                         &catalog);
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < catalog.count; i++) {
        const struct msy_cstore_entry *entry = &catalog.entries[i];
        if (entry->extent.offset != MSY_COLD_LINK &&
            msy_root_compare(&entry->extent.root, &base->path.plain) == 0) {
            status = msy_buf_append(&base->nodes.bytes, entry->nodes.data, entry->nodes.len);
        }
    }
    return status;
}

static meshsync_status matches_load_nodes(struct msy_pack_chain *base)
{
    struct msy_packs *packs = base->packs;
    const struct msy_content_root *root = &base->path.plain;
    struct msy_buf list;
    msy_buf_init(&list, packs->alloc, MSY_PACK_LIST_BYTES_MAX);
    meshsync_status status =
        msy_packs_cover(packs, root, (struct msy_cstore_range){0, root->size}, true, &list);
    const struct msy_pack_part *parts = (const void *)list.data;
    uint32_t last = 0;
    for (size_t i = 0; i < list.len / sizeof *parts && status == MESHSYNC_OK; i++) {
        struct msy_pack_job *job = NULL;
        if (parts[i].extent == 0 || packs->extents[parts[i].extent].pack == last) {
            continue;
        }
        last = packs->extents[parts[i].extent].pack;
        status = msy_pack_jobs_next(&packs->requests, &job);
        if (status == MESHSYNC_OK) {
            msy_packs_aim(packs, &packs->packs, last, job);
            job->run = msy_pack_job_get_catalog;
            job->end = matches_end_catalog;
            job->user = base;
            status = msy_pack_jobs_start(job, packs->error);
        }
    }
    msy_buf_fini(&list);
    status = msy_pack_jobs_finish(&packs->requests, status);
    return status == MESHSYNC_OK ? msy_pack_nodes_parse(&base->nodes) : status;
}

/* ---- Matching ---- */

static int matches_by_id(const void *a, const void *b)
{
    return memcmp(a, b, MSY_CONTENT_ID_BYTES);
}

static int matches_by_offset(const void *a, const void *b)
{
    const struct matches_chunk *left = a, *right = b;
    return (left->offset > right->offset) - (left->offset < right->offset);
}

static meshsync_status matches_list_base(struct msy_pack_matches *matches,
                                         struct msy_pack_chain *base)
{
    const struct msy_pack_path *path = &base->path;
    const struct msy_content_root root =
        path->count > 0 ? msy_pack_link_of(base->packs, path->extents[path->count - 1])->target
                        : path->plain;
    struct msy_tree_cursor tree;
    struct msy_tree_item item;
    meshsync_status status = MESHSYNC_OK;
    msy_pack_nodes_cursor(&base->nodes, &root, &tree);
    for (uint64_t at = 0; status == MESHSYNC_OK && at < root.size;) {
        status = msy_tree_find(&tree, at, 0, &item);
        if (status == MESHSYNC_OK) {
            struct matches_chunk chunk = {
                .offset = at, .len = item.root.size, .file_offset = MATCHES_UNSHARED};
            memcpy(chunk.id, item.root.id, sizeof chunk.id);
            status = msy_buf_append(&matches->chunks, &chunk, sizeof chunk);
            at += item.root.size * item.repeats;
        }
    }
    msy_tree_cursor_fini(&tree);
    return status;
}

static meshsync_status matches_add(struct msy_pack_matches *matches,
                                   const struct matches_chunk *chunk)
{
    const struct msy_patch_match match = {chunk->file_offset, chunk->offset, chunk->len};
    const size_t count = matches->list.len / sizeof match;
    struct msy_patch_match *list = (void *)matches->list.data;
    struct msy_patch_match *last = count > 0 ? &list[count - 1] : NULL;
    if (last != NULL && last->offset + last->len == match.offset &&
        last->base_offset + last->len == match.base_offset) {
        last->len += match.len;
        return MESHSYNC_OK;
    }
    return msy_buf_append(&matches->list, &match, sizeof match);
}

meshsync_status msy_pack_matches_find(struct msy_pack_matches *matches, struct msy_pack_chain *base,
                                      struct msy_tree_cursor *file)
{
    meshsync_status status = base->path.count == 0 ? matches_load_nodes(base) : MESHSYNC_OK;
    status = status == MESHSYNC_OK ? matches_list_base(matches, base) : status;
    struct matches_chunk *chunks = (void *)matches->chunks.data;
    const size_t count = matches->chunks.len / sizeof *chunks;
    if (status != MESHSYNC_OK || count == 0) {
        return status;
    }
    qsort(chunks, count, sizeof *chunks, matches_by_id);
    struct msy_tree_item item;
    for (uint64_t at = 0; status == MESHSYNC_OK && at < file->root.size; at += item.root.size) {
        status = msy_tree_find(file, at, 0, &item);
        struct matches_chunk *chunk = status == MESHSYNC_OK ? bsearch(item.root.id, chunks, count,
                                                                      sizeof *chunks, matches_by_id)
                                                            : NULL;
        if (chunk != NULL && chunk->len == item.root.size) {
            chunk->file_offset = at;
            status = matches_add(matches, chunk);
        }
    }
    qsort(chunks, count, sizeof *chunks, matches_by_offset);
    return status;
}

static int matches_chunk_order(const void *item, const void *offset)
{
    const struct matches_chunk *chunk = item;
    return chunk->offset + chunk->len <= *(const uint64_t *)offset ? -1 : 1;
}

meshsync_status msy_pack_matches_read(void *user, uint64_t offset, void *buffer, size_t len)
{
    const struct msy_pack_matches *matches = user;
    const struct matches_chunk *chunks = (const void *)matches->chunks.data;
    const uint32_t count = (uint32_t)(matches->chunks.len / sizeof *chunks);
    meshsync_status status = MESHSYNC_OK;
    uint32_t at = 0;
    (void)msy_array_find(chunks, count, sizeof *chunks, &offset, matches_chunk_order, &at);
    for (size_t done = 0; done < len && status == MESHSYNC_OK; at++) {
        if (at == count || chunks[at].offset > offset + done ||
            chunks[at].file_offset == MATCHES_UNSHARED) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
        const uint64_t skip = offset + done - chunks[at].offset;
        const size_t step = (size_t)msy_files_min(len - done, chunks[at].len - skip);
        status = matches->target.read(matches->target.user, chunks[at].file_offset + skip,
                                      (uint8_t *)buffer + done, step);
        done += step;
    }
    return status;
}
