/* SPDX-License-Identifier: Apache-2.0 */
/* The decoders of patches run on several threads and cannot make requests. Their sources are
 * therefore parts in memory, which the session's thread downloads beforehand, all at once. */
#include "storage/pack_chain.h"

#include <fcntl.h>
#include <stdlib.h>

#include "base/dynamic_array.h"
#include "fs/fs.h"
#include "storage/pack_read.h"

enum {
    CHAIN_SMALL_BYTES = 2 << 20, /* A full read gets a carrier up to this size in one request. */
    CHAIN_GAP_BYTES = 16 << 10   /* Ranges that are closer become one. */
};

struct chain_part {
    struct msy_cstore_range range;
    uint8_t *data; /* NULL for zeros. */
};

/* ---- Sources ---- */

static meshsync_status chain_read_file(void *user, uint64_t offset, void *buffer, size_t len)
{
    struct msy_pack_shared_file *file = user;
    size_t got = 0;
    (void)pthread_mutex_lock(&file->lock);
    const int failure = msy_fs_read_at(file->fd, buffer, len, offset, &got);
    (void)pthread_mutex_unlock(&file->lock);
    return failure != 0 ? MESHSYNC_E_IO : got != len ? MESHSYNC_E_BUSY : MESHSYNC_OK;
}

struct msy_patch_source msy_pack_shared_file_init(struct msy_pack_shared_file *file, int fd,
                                                  uint64_t size)
{
    *file = (struct msy_pack_shared_file){fd, PTHREAD_MUTEX_INITIALIZER};
    return (struct msy_patch_source){chain_read_file, file, size};
}

int msy_packs_borrow(const struct msy_packs *packs, const struct msy_content_root *root)
{
    const struct msy_pack_lender *lender = &packs->lender;
    const char *path = lender->find != NULL ? lender->find(lender->user, root) : NULL;
    return path != NULL
               ? msy_fs_open_user(AT_FDCWD, path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY)
               : -1;
}

static int chain_part_order(const void *part, const void *offset)
{
    return ((const struct chain_part *)part)->range.end <= *(const uint64_t *)offset ? -1 : 1;
}

/* Returns the first part that ends after an offset, or NULL. */
static const struct chain_part *chain_find_part(const struct msy_pack_supply *supply,
                                                uint64_t offset)
{
    const struct chain_part *parts = (const void *)supply->parts.data;
    const uint32_t count = (uint32_t)(supply->parts.len / sizeof *parts);
    uint32_t at = 0;
    (void)msy_array_find(parts, count, sizeof *parts, &offset, chain_part_order, &at);
    return at < count ? &parts[at] : NULL;
}

static meshsync_status chain_read_parts(void *supply, uint64_t offset, void *buffer, size_t len)
{
    for (size_t done = 0, step = 0; done < len; done += step, offset += step) {
        const struct chain_part *part = chain_find_part(supply, offset);
        if (part == NULL || part->range.first > offset) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
        step = (size_t)msy_files_min(len - done, part->range.end - offset);
        if (part->data != NULL) {
            memcpy((uint8_t *)buffer + done, part->data + (offset - part->range.first), step);
        } else {
            memset((uint8_t *)buffer + done, 0, step);
        }
    }
    return MESHSYNC_OK;
}

/* ---- Downloading ---- */

/* For items that start with a struct msy_cstore_range. */
static int chain_range_order(const void *a, const void *b)
{
    const struct msy_cstore_range *left = a, *right = b;
    return (left->first > right->first) - (left->first < right->first);
}

static meshsync_status chain_need(struct msy_pack_supply *supply, uint64_t first, uint64_t end)
{
    const struct msy_cstore_range range = {first, end};
    return first < end ? msy_buf_append(&supply->needs, &range, sizeof range) : MESHSYNC_OK;
}

/* Sorts and joins the needs, and returns their size. */
static uint64_t chain_join_needs(struct msy_pack_supply *supply)
{
    struct msy_cstore_range *needs = (void *)supply->needs.data;
    const size_t count = supply->needs.len / sizeof *needs;
    uint64_t bytes = 0;
    size_t kept = 0;
    if (count > 1) {
        qsort(needs, count, sizeof *needs, chain_range_order);
    }
    for (size_t i = 0; i < count; i++) {
        if (kept == 0 || needs[i].first > needs[kept - 1].end + CHAIN_GAP_BYTES) {
            bytes += needs[i].end - needs[i].first;
            needs[kept++] = needs[i];
        } else if (needs[i].end > needs[kept - 1].end) {
            bytes += needs[i].end - needs[kept - 1].end;
            needs[kept - 1].end = needs[i].end;
        }
    }
    supply->needs.len = kept * sizeof *needs;
    return bytes;
}

/* Frees the parts that the joined needs do not touch. */
static void chain_drop_parts(struct msy_pack_supply *supply)
{
    const struct msy_cstore_range *needs = (const void *)supply->needs.data;
    const size_t needs_count = supply->needs.len / sizeof *needs;
    struct chain_part *parts = (void *)supply->parts.data;
    size_t kept = 0, need = 0;
    for (size_t i = 0; i < supply->parts.len / sizeof *parts; i++) {
        const struct msy_cstore_range range = parts[i].range;
        while (need < needs_count && needs[need].end <= range.first) {
            need++;
        }
        if (need < needs_count && needs[need].first < range.end) {
            parts[kept++] = parts[i];
        } else {
            msy_free(supply->parts.alloc, parts[i].data, (size_t)(range.end - range.first));
        }
    }
    supply->parts.len = kept * sizeof *parts;
}

/* Appends a want for each range of the needs that no part has. */
static meshsync_status chain_want(const struct msy_pack_supply *supply, uint64_t tag,
                                  struct msy_buf *wants)
{
    const struct msy_cstore_range *needs = (const void *)supply->needs.data;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < supply->needs.len / sizeof *needs; i++) {
        for (uint64_t at = needs[i].first; at < needs[i].end && status == MESHSYNC_OK;) {
            const struct chain_part *part = chain_find_part(supply, at);
            const uint64_t end =
                msy_files_min(needs[i].end, part != NULL ? part->range.first : UINT64_MAX);
            const struct msy_pack_want want = {supply->root, {at, end}, 0, tag, -1};
            status = at < end ? msy_buf_append(wants, &want, sizeof want) : MESHSYNC_OK;
            at = part != NULL ? part->range.end : end;
        }
    }
    return status;
}

static meshsync_status chain_take(void *user, struct msy_pack_want *want,
                                  const struct msy_pack_chunks *chunks)
{
    struct msy_pack_supply *supply = &((struct msy_pack_chain *)user)->supplies[want->tag];
    const size_t len = (size_t)(chunks->range.end - chunks->range.first);
    struct chain_part part = {chunks->range, NULL};
    const meshsync_status status = msy_buf_reserve(&supply->parts, sizeof part);
    if (status == MESHSYNC_OK && chunks->data != NULL) {
        part.data = msy_new(supply->parts.alloc, len);
        if (part.data == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        memcpy(part.data, chunks->data, len);
    }
    return status == MESHSYNC_OK ? msy_buf_append(&supply->parts, &part, sizeof part) : status;
}

/* Downloads what is missing of the needs, and clears them. */
static meshsync_status chain_download(struct msy_pack_chain *chain)
{
    meshsync_status status = MESHSYNC_OK;
    struct msy_buf wants;
    msy_buf_init(&wants, chain->packs->alloc, MSY_PACK_LIST_BYTES_MAX);
    for (uint32_t i = 0; i <= chain->path.count && status == MESHSYNC_OK; i++) {
        (void)chain_join_needs(&chain->supplies[i]);
        status = chain_want(&chain->supplies[i], i, &wants);
    }
    const struct msy_pack_read read = {(void *)wants.data, wants.len / sizeof *read.wants,
                                       chain_take, chain};
    status =
        status == MESHSYNC_OK
            ? msy_packs_read_plain(chain->packs, &read, &(struct msy_pack_reading){.is_raw = true})
            : status;
    for (size_t i = 0; i < read.count; i++) {
        const struct msy_pack_want *want = &read.wants[i];
        if (want->done_bytes < want->range.end - want->range.first) {
            chain->culprit = want->root;
        }
    }
    for (uint32_t i = 0; i <= chain->path.count; i++) {
        struct msy_buf *parts = &chain->supplies[i].parts;
        if (parts->len > 0) {
            qsort(parts->data, parts->len / sizeof(struct chain_part), sizeof(struct chain_part),
                  chain_range_order);
        }
        msy_buf_reset(&chain->supplies[i].needs);
    }
    msy_buf_fini(&wants);
    return status;
}

/* ---- Opening ---- */

static struct msy_pack_link chain_link(const struct msy_pack_chain *chain, uint32_t index)
{
    return *msy_pack_link_of(chain->packs, chain->path.extents[index]);
}

struct msy_pack_chain *msy_pack_chain_new(struct msy_packs *packs, const struct msy_pack_path *path)
{
    struct msy_pack_chain *chain = msy_new(packs->alloc, sizeof *chain);
    if (chain == NULL) {
        return NULL;
    }
    chain->packs = packs;
    chain->path = *path;
    msy_pack_nodes_init(&chain->nodes, packs->alloc);
    for (uint32_t i = 0; i <= path->count; i++) {
        struct msy_pack_supply *supply = &chain->supplies[i];
        supply->root = i == 0 ? path->plain : chain_link(chain, i - 1).carrier;
        msy_buf_init(&supply->parts, packs->alloc, MSY_PACK_LIST_BYTES_MAX);
        supply->needs = supply->parts;
    }
    const int fd = path->is_local ? msy_packs_borrow(packs, &path->plain) : -1;
    chain->patches.plain = msy_pack_shared_file_init(&chain->file, fd, path->plain.size);
    if (!path->is_local) {
        chain->patches.plain.read = chain_read_parts;
        chain->patches.plain.user = chain->supplies;
    }
    return chain;
}

void msy_pack_chain_free(struct msy_pack_chain *chain)
{
    if (chain == NULL) {
        return;
    }
    for (uint32_t i = 0; i < chain->patches.count; i++) {
        msy_patch_close(chain->owned[i]);
    }
    for (uint32_t i = 0; i <= chain->path.count; i++) {
        msy_buf_fini(&chain->supplies[i].needs);
        chain_drop_parts(&chain->supplies[i]);
        msy_buf_fini(&chain->supplies[i].parts);
    }
    msy_pack_nodes_fini(&chain->nodes);
    msy_fs_close(chain->file.fd);
    msy_free(chain->packs->alloc, chain, sizeof *chain);
}

static meshsync_status chain_need_footer(struct msy_pack_chain *chain, uint32_t index,
                                         enum msy_pack_chain_use use)
{
    const struct msy_pack_link link = chain_link(chain, index);
    const bool has_nodes = use != MSY_PACK_CHAIN_TABLES && index + 1 == chain->path.count;
    /* The table often lies in the encrypted block of the footer, or in the one before. */
    const uint64_t tail = use == MSY_PACK_CHAIN_WHOLE && link.patch_bytes <= CHAIN_SMALL_BYTES
                              ? link.patch_bytes
                              : msy_files_min(link.patch_bytes, MSY_PACK_BLOCK_BYTES);
    return chain_need(&chain->supplies[index + 1], link.patch_bytes - tail,
                      has_nodes ? link.carrier.size : link.patch_bytes);
}

static meshsync_status chain_need_table(struct msy_pack_chain *chain, uint32_t index)
{
    const struct msy_pack_link link = chain_link(chain, index);
    const uint64_t end = link.patch_bytes - MSY_PATCH_FOOTER_BYTES;
    struct msy_pack_supply *supply = &chain->supplies[index + 1];
    uint8_t bytes[MSY_PATCH_FOOTER_BYTES];
    struct msy_patch_footer footer;
    meshsync_status status = chain_read_parts(supply, end, bytes, sizeof bytes);
    if (status == MESHSYNC_OK) {
        status = msy_patch_footer_decode(msy_bytes(bytes, sizeof bytes), &footer, NULL);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (footer.table_bytes > end || msy_root_compare(&footer.target, &link.target) != 0 ||
        msy_root_compare(&footer.base, &link.base) != 0) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    return chain_need(supply, end - footer.table_bytes, end);
}

static meshsync_status chain_load_nodes(struct msy_pack_chain *chain)
{
    const struct msy_pack_link link = chain_link(chain, chain->path.count - 1);
    const size_t len = (size_t)(link.carrier.size - link.patch_bytes);
    struct msy_buf *bytes = &chain->nodes.bytes;
    meshsync_status status = msy_buf_reserve(bytes, len);
    if (status == MESHSYNC_OK) {
        status = chain_read_parts(&chain->supplies[chain->path.count], link.patch_bytes,
                                  bytes->data, len);
    }
    bytes->len = status == MESHSYNC_OK ? len : 0;
    return status == MESHSYNC_OK ? msy_pack_nodes_parse(&chain->nodes) : status;
}

meshsync_status msy_pack_chain_open(struct msy_pack_chain *chain, enum msy_pack_chain_use use)
{
    const uint32_t count = chain->path.count;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = chain_need_footer(chain, i, use);
    }
    status = status == MESHSYNC_OK ? chain_download(chain) : status;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = chain_need_table(chain, i);
    }
    status = status == MESHSYNC_OK ? chain_download(chain) : status;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const struct msy_patch_source source = {chain_read_parts, &chain->supplies[i + 1],
                                                chain_link(chain, i).patch_bytes};
        status = msy_patch_open(chain->packs->alloc, &source, &chain->owned[i], NULL);
        chain->patches.patches[i] = chain->owned[i];
        chain->patches.count += status == MESHSYNC_OK ? 1 : 0;
    }
    return status == MESHSYNC_OK && use != MSY_PACK_CHAIN_TABLES ? chain_load_nodes(chain) : status;
}

/* ---- Ranges ---- */

static meshsync_status chain_note_need(void *user, int32_t link, struct msy_patch_range range)
{
    struct msy_pack_chain *chain = user;
    return link < 0 && chain->path.is_local
               ? MESHSYNC_OK
               : chain_need(&chain->supplies[link + 1], range.first, range.end);
}

meshsync_status msy_pack_chain_fetch(struct msy_pack_chain *chain, struct msy_cstore_range range,
                                     uint64_t bytes_max)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i <= chain->path.count; i++) {
        msy_buf_reset(&chain->supplies[i].needs);
    }
    const meshsync_status status =
        msy_patch_needs(chain->packs->alloc, &chain->patches,
                        (struct msy_patch_range){range.first, range.end}, chain_note_need, chain);
    for (uint32_t i = 0; i <= chain->path.count; i++) {
        bytes += chain_join_needs(&chain->supplies[i]);
    }
    if (status != MESHSYNC_OK || bytes > bytes_max) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_LIMIT;
    }
    for (uint32_t i = 0; i <= chain->path.count; i++) {
        if (chain->supplies[i].needs.len > 0) { /* A later range may need the others again. */
            chain_drop_parts(&chain->supplies[i]);
        }
    }
    return chain_download(chain);
}
