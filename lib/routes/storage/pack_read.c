/* SPDX-License-Identifier: Apache-2.0 */
/* Downloads ranges of contents in the order of their packs, and verifies them. Neighbours share a
 * request. A part that fails is read from another copy, if need be after a new listing. */
#include "storage/pack_read.h"

#include <stdlib.h>

#include "fs/fs.h"
#include "storage/pack_damage.h"
#include "storage/pack_index.h"

enum {
    PACK_WASTE_SHARE = 8, /* A request may include one unwanted byte for this many wanted ones. */
    PACK_RELISTS_MAX = 4  /* Without progress, while prunes keep moving the contents. */
};

/* A part of a want. */
struct pack_piece {
    struct msy_cstore_range range;
    uint32_t want, extent;
    uint32_t entry; /* The position of the extent in its catalog. */
    bool is_alone;  /* It has failed together with others, so it gets a request of its own. */
};

struct pack_reader {
    struct msy_packs *packs;
    const struct msy_pack_read *read;
    const struct msy_pack_reading *how;
    struct msy_buf open, planned, parts; /* The first two have struct pack_piece. */
    meshsync_error failure;
    uint32_t relists;
    bool is_outdated, has_bad, has_read_keys;
};

static const struct pack_piece *pack_pieces_of(const struct msy_pack_job *job)
{
    return (const struct pack_piece *)(void *)((struct pack_reader *)job->user)->planned.data +
           job->piece;
}

/* ---- On the thread of a job ---- */

static meshsync_status pack_load_catalog(struct msy_pack_job *job)
{
    struct msy_pack_catalog *cached =
        &((struct pack_reader *)job->user)->packs->catalogs[job->number % MSY_PACKS_CATALOGS];
    const struct msy_cstore_range range = {job->data_bytes,
                                           job->object.bytes - MSY_COLD_TRAILER_BYTES};
    (void)pthread_mutex_lock(&cached->lock);
    meshsync_status status = cached->pack == job->number
                                 ? MESHSYNC_OK
                                 : msy_pack_get(&job->object, range, &cached->bytes, &job->error);
    cached->pack = status == MESHSYNC_OK ? job->number : 0;
    status = status == MESHSYNC_OK
                 ? msy_buf_append(&job->catalog, cached->bytes.data, cached->bytes.len)
                 : status;
    (void)pthread_mutex_unlock(&cached->lock);
    return status;
}

/* Gives the entries their list nodes. A content of one chunk has none, and needs no catalog. */
static meshsync_status pack_complete_entries(struct msy_pack_job *job)
{
    struct msy_cstore_entry *entries = (void *)job->entries.data;
    const struct pack_piece *pieces = pack_pieces_of(job);
    struct msy_cstore_catalog catalog = {.count = 0};
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < job->pieces_count && status == MESHSYNC_OK; i++) {
        if (entries[i].extent.root.levels > 0 && job->catalog.len == 0 &&
            (status = pack_load_catalog(job)) == MESHSYNC_OK) {
            status = msy_pack_catalog_decode(msy_buf_bytes(&job->catalog), job->data_bytes,
                                             &job->data, &catalog);
        }
        if (status == MESHSYNC_OK && pieces[i].entry < catalog.count) {
            entries[i].nodes = catalog.entries[pieces[i].entry].nodes;
        }
        status = status == MESHSYNC_OK
                     ? msy_pack_entry_narrow(job->data.alloc, &entries[i], pieces[i].range)
                     : status;
    }
    msy_buf_reset(&job->data);
    return status;
}

static void pack_cut_entries(struct msy_pack_job *job)
{
    struct msy_cstore_entry *entries = (void *)job->entries.data;
    for (size_t i = 0; i < job->pieces_count; i++) {
        struct msy_cstore_extent *extent = &entries[i].extent;
        const struct msy_cstore_range range = pack_pieces_of(job)[i].range;
        extent->offset += extent->offset != MSY_CSTORE_HOLE ? range.first - extent->range.first : 0;
        extent->range = range;
    }
}

static meshsync_status pack_download(struct msy_pack_job *job)
{
    const struct pack_reader *reader = job->user;
    const struct msy_cstore_entry *entries = (const void *)job->entries.data;
    const int fd = reader->read->wants[pack_pieces_of(job)->want].resumed_fd;
    struct msy_cstore_range span = {UINT64_MAX, 0};
    struct msy_buf *data = &job->data;
    if (reader->how->is_raw) {
        pack_cut_entries(job);
    }
    meshsync_status status = reader->how->is_raw ? MESHSYNC_OK : pack_complete_entries(job);
    for (size_t i = 0; i < job->pieces_count; i++) {
        const struct msy_cstore_extent *extent = &entries[i].extent;
        if (extent->offset != MSY_CSTORE_HOLE) {
            const uint64_t end = extent->offset + extent->range.end - extent->range.first;
            span = (struct msy_cstore_range){msy_files_min(span.first, extent->offset),
                                             end > span.end ? end : span.end};
        }
    }
    job->first = span.first;
    if (status == MESHSYNC_OK && span.end > 0) {
        const size_t len = (size_t)(span.end - span.first);
        if (fd >= 0 && msy_buf_reserve(data, len) == MESHSYNC_OK &&
            msy_fs_read_at(fd, data->data, len, entries->extent.range.first, &data->len) == 0 &&
            msy_pack_verify(data->alloc, entries, job->pieces_count, msy_buf_bytes(data),
                            job->first) == MESHSYNC_OK) {
            return MESHSYNC_OK;
        }
        status = msy_pack_get(&job->object, span, data, &job->error);
    }
    return status == MESHSYNC_OK && !reader->how->is_raw
               ? msy_pack_verify(data->alloc, entries, job->pieces_count, msy_buf_bytes(data),
                                 job->first)
               : status;
}

/* ---- On the session's thread ---- */

static meshsync_status pack_reopen_pieces(struct pack_reader *reader,
                                          const struct msy_pack_job *job)
{
    struct msy_packs *packs = reader->packs;
    meshsync_status status = MESHSYNC_OK;
    if (msy_packs_is_outage(job->status)) {
        return msy_packs_explain(packs, job, packs->error);
    }
    if (job->status == MESHSYNC_E_NOT_FOUND) {
        packs->packs.items[job->number].is_listed = false;
        reader->is_outdated = true;
    } else {
        (void)msy_packs_explain(packs, job, &reader->failure);
    }
    if (msy_packs_is_damage(packs, job->status)) {
        msy_packs_report(packs, job->number);
    }
    for (size_t i = 0; i < job->pieces_count && status == MESHSYNC_OK; i++) {
        struct pack_piece piece = pack_pieces_of(job)[i];
        piece.is_alone = job->status == MESHSYNC_E_STORE_CORRUPT && job->pieces_count > 1;
        if (!piece.is_alone) {
            packs->extents[piece.extent].is_bad = reader->has_bad = true;
        }
        status = msy_buf_append(&reader->open, &piece, sizeof piece);
    }
    return status;
}

static meshsync_status pack_deliver(struct msy_pack_job *job)
{
    struct pack_reader *reader = job->user;
    const struct msy_cstore_entry *entries = (const void *)job->entries.data;
    const struct pack_piece *pieces = pack_pieces_of(job);
    meshsync_status status = MESHSYNC_OK;
    if (job->status != MESHSYNC_OK) {
        return pack_reopen_pieces(reader, job);
    }
    reader->relists = 0;
    for (size_t i = 0; i < job->pieces_count && status == MESHSYNC_OK; i++) {
        const struct msy_cstore_extent *extent = &entries[i].extent;
        struct msy_pack_want *want = &reader->read->wants[pieces[i].want];
        struct msy_pack_tree tree;
        const struct msy_pack_chunks chunks = {extent->range,
                                               extent->offset != MSY_CSTORE_HOLE
                                                   ? job->data.data + (extent->offset - job->first)
                                                   : NULL,
                                               &tree.cursor};
        msy_pack_tree_init(&tree, reader->packs->alloc, &entries[i]);
        want->done_bytes += pieces[i].range.end - pieces[i].range.first;
        status = reader->read->take(reader->read->user, want, &chunks);
        msy_tree_cursor_fini(&tree.cursor);
    }
    return status;
}

static int pack_piece_order(const void *a, const void *b)
{
    const struct pack_piece *left = a;
    const struct pack_piece *right = b;
    return left->extent != right->extent ? (left->extent < right->extent ? -1 : 1)
                                         : (left->range.first > right->range.first) -
                                               (left->range.first < right->range.first);
}

/* Delivers the open pieces for which patches are cheaper than plain bytes, as far as it can. */
static meshsync_status pack_follow_links(struct pack_reader *reader)
{
    struct pack_piece *pieces = (void *)reader->open.data;
    meshsync_status status = MESHSYNC_OK;
    size_t kept = 0;
    for (size_t i = 0; i < reader->open.len / sizeof *pieces && status == MESHSYNC_OK; i++) {
        status = reader->how->decode(reader->how->user, &reader->read->wants[pieces[i].want],
                                     &pieces[i].range, &reader->failure);
        if (pieces[i].range.first < pieces[i].range.end) {
            pieces[kept++] = pieces[i];
        }
    }
    reader->open.len = kept * sizeof *pieces;
    return status;
}

/* Moves the open pieces that a pack has to the plan. */
static meshsync_status pack_plan(struct pack_reader *reader)
{
    struct msy_packs *packs = reader->packs;
    const size_t open_bytes = reader->open.len;
    struct pack_piece piece;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_reset(&reader->planned);
    for (size_t at = 0; at < open_bytes && status == MESHSYNC_OK; at += sizeof piece) {
        memcpy(&piece, reader->open.data + at, sizeof piece);
        status = msy_packs_cover(packs, &reader->read->wants[piece.want].root, piece.range, true,
                                 &reader->parts);
        const struct msy_pack_part *parts = (const void *)reader->parts.data;
        for (size_t i = 0; i < reader->parts.len / sizeof *parts && status == MESHSYNC_OK; i++) {
            piece.range = parts[i].range;
            piece.extent = parts[i].extent;
            piece.entry = piece.extent != 0 ? packs->extents[piece.extent].entry : 0;
            status = msy_buf_append(piece.extent != 0 ? &reader->planned : &reader->open, &piece,
                                    sizeof piece);
        }
    }
    msy_buf_consume(&reader->open, open_bytes);
    if (reader->planned.len > 0) {
        qsort(reader->planned.data, reader->planned.len / sizeof piece, sizeof piece,
              pack_piece_order);
    }
    return status;
}

/* Gives a job the planned pieces from job->piece on that one request should fetch. */
static meshsync_status pack_gather(struct pack_reader *reader, struct msy_pack_job *job)
{
    const struct msy_packs *packs = reader->packs;
    const struct pack_piece *pieces = pack_pieces_of(job);
    const size_t left = reader->planned.len / sizeof *pieces - job->piece;
    meshsync_status status = MESHSYNC_OK;
    uint64_t end = 0;
    uint64_t wanted = 0;
    uint64_t wasted = 0;
    bool is_alone = false;
    msy_packs_aim(packs, &packs->packs, packs->extents[pieces->extent].pack, job);
    for (job->pieces_count = 0;
         status == MESHSYNC_OK && job->pieces_count < msy_files_min(left, MSY_COLD_ENTRIES_MAX);
         job->pieces_count++) {
        const struct pack_piece *piece = &pieces[job->pieces_count];
        const struct msy_pack_extent *extent = &packs->extents[piece->extent];
        const struct msy_cstore_entry entry = msy_packs_entry(extent);
        const uint64_t first =
            extent->offset + (extent->is_hole ? 0 : piece->range.first - extent->range.first);
        const uint64_t len = extent->is_hole ? 0 : piece->range.end - piece->range.first;
        is_alone = is_alone || piece->is_alone || reader->read->wants[piece->want].resumed_fd >= 0;
        wanted += len;
        /* Two requests would waste a block between them. */
        wasted += job->pieces_count > 0 && first > end + MSY_PACK_BLOCK_BYTES ? first - end : 0;
        if (job->pieces_count > 0 &&
            (is_alone || extent->pack != job->number || wasted > wanted / PACK_WASTE_SHARE)) {
            break;
        }
        end = first + len;
        status = msy_buf_append(&job->entries, &entry, sizeof entry);
    }
    return status;
}

static meshsync_status pack_run_plan(struct pack_reader *reader)
{
    struct msy_packs *packs = reader->packs;
    struct msy_pack_job *job = NULL;
    meshsync_status status = MESHSYNC_OK;
    for (size_t at = 0;
         status == MESHSYNC_OK && at < reader->planned.len / sizeof(struct pack_piece) &&
         (status = msy_pack_jobs_next(&packs->requests, &job)) == MESHSYNC_OK;
         at += job->pieces_count) {
        job->run = pack_download;
        job->end = pack_deliver;
        job->user = reader;
        job->piece = at;
        status = pack_gather(reader, job);
        status = status == MESHSYNC_OK ? msy_pack_jobs_start(job, packs->error) : status;
    }
    return msy_pack_jobs_finish(&packs->requests, status);
}

static bool pack_lacks_key(const struct msy_packs *packs)
{
    bool lacks = false;
    for (uint32_t i = 1; i < packs->packs.end && !lacks; i++) {
        const struct msy_pack *pack = &packs->packs.items[i];
        lacks = pack->is_listed && !pack->is_known && msy_packs_key(packs, pack) == NULL;
    }
    return lacks;
}

/* Looks for the open pieces again, or explains why they stay open. */
static meshsync_status pack_relist(struct pack_reader *reader)
{
    struct msy_packs *packs = reader->packs;
    if (reader->is_outdated && reader->relists++ < PACK_RELISTS_MAX) {
        const meshsync_status status = msy_packs_refresh(packs);
        reader->is_outdated = packs->has_news; /* A listing may miss both a pack and its copy. */
        return status;
    }
    /* Reading the log also finds out whether the storage is still there. */
    if (!reader->has_read_keys && (pack_lacks_key(packs) || packs->packs.end == 1)) {
        const meshsync_status status = msy_storage_read(packs->storage, packs->error);
        reader->has_read_keys = true;
        return status == MESHSYNC_OK ? msy_packs_refresh(packs) : status;
    }
    const meshsync_error *cause =
        reader->failure.status != MESHSYNC_OK ? &reader->failure : &packs->unreadable;
    if (cause->status != MESHSYNC_OK) {
        return msy_fail_from(packs->error, cause->status, cause, "%s", cause->message);
    }
    return msy_fail(packs->error, MESHSYNC_E_NOT_FOUND,
                    pack_lacks_key(packs)
                        ? "the file is in no object of %.100s for which this device has a key; ask "
                          "a member that has it to sync or push"
                        : "the file is not in %.100s; ask a member that has it to sync or push",
                    packs->storage->url);
}

static meshsync_status pack_read_round(struct pack_reader *reader)
{
    meshsync_status status = reader->packs->has_links && reader->how->decode != NULL
                                 ? pack_follow_links(reader)
                                 : MESHSYNC_OK;
    if (status != MESHSYNC_OK || reader->open.len == 0) {
        return status;
    }
    status = pack_plan(reader);
    return status != MESHSYNC_OK     ? status
           : reader->planned.len > 0 ? pack_run_plan(reader)
                                     : pack_relist(reader);
}

meshsync_status msy_packs_read_plain(struct msy_packs *packs, const struct msy_pack_read *read,
                                     const struct msy_pack_reading *how)
{
    struct pack_reader reader = {.packs = packs, .read = read, .how = how, .is_outdated = true};
    meshsync_status status = MESHSYNC_OK;
    msy_buf_init(&reader.open, packs->alloc, MSY_PACK_LIST_BYTES_MAX);
    reader.planned = reader.parts = reader.open;
    for (uint32_t i = 0; i < read->count && status == MESHSYNC_OK; i++) {
        const struct pack_piece piece = {.range = read->wants[i].range, .want = i};
        status = msy_buf_append(&reader.open, &piece, sizeof piece);
    }
    while (status == MESHSYNC_OK && reader.open.len > 0) {
        status = pack_read_round(&reader);
    }
    for (uint32_t i = 1; reader.has_bad && i < packs->extents_end; i++) {
        packs->extents[i].is_bad = false;
    }
    msy_buf_fini(&reader.open);
    msy_buf_fini(&reader.planned);
    msy_buf_fini(&reader.parts);
    return status;
}
