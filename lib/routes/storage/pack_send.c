/* SPDX-License-Identifier: Apache-2.0 */
/* Uploads the contents of a node's store during a visit. Fingerprints of the contents and packs
 * that were last confirmed let a visit without news skip all but one listing. */
#include "storage/pack_send.h"

#include <stdlib.h>

#include "access/relay_record.h"
#include "base/internal_collections.h"
#include "files/policy.h"
#include "files/spaces.h"
#include "files/worker.h"
#include "storage/pack_index.h"
#include "storage/pack_write.h"
#include "storage/state.h"

/* The row has its number, the checksum of the URL, and the marks. */
enum { PACK_MARKS_AT = 5, PACK_MARKS_BYTES = PACK_MARKS_AT + 8 * MSY_PACKS_MARKS };
enum { PACK_PAGE_NAMES = 1000 }; /* One request lists this many. */
enum { PACK_ORDER_BYTES = 80 };  /* Of a path, to put the files of a directory together. */

static meshsync_status pack_marks_read(const struct msy_packs *packs, uint8_t row[PACK_MARKS_BYTES])
{
    const struct msy_storage *storage = packs->storage;
    struct msy_store_txn *txn = NULL;
    meshsync_bytes value;
    memset(row, 0, PACK_MARKS_BYTES);
    row[0] = MSY_STORAGE_ROW_FILES;
    msy_put_be32(row + 1, msy_crc32c(0, storage->url, strlen(storage->url)));
    meshsync_status status = msy_node_begin_read(storage->space->node, &txn, packs->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_relay_row_get(txn, storage->space->number, MSY_STORAGE_ROW_FILES, &value);
    if (status == MESHSYNC_OK && value.len == PACK_MARKS_BYTES - 1 &&
        memcmp(value.data, row + 1, PACK_MARKS_AT - 1) == 0) {
        memcpy(row + 1, value.data, value.len);
    }
    msy_node_end_read(txn);
    return status;
}

static uint8_t *pack_mark(uint8_t *row, enum msy_packs_mark mark)
{
    return row + PACK_MARKS_AT + sizeof(uint64_t) * mark;
}

meshsync_status msy_packs_mark_get(struct msy_packs *packs, enum msy_packs_mark mark,
                                   uint64_t *value)
{
    uint8_t row[PACK_MARKS_BYTES];
    const meshsync_status status = pack_marks_read(packs, row);
    *value = msy_get_be64(pack_mark(row, mark));
    return status;
}

meshsync_status msy_packs_mark_put(struct msy_packs *packs, enum msy_packs_mark mark,
                                   uint64_t value)
{
    uint8_t row[PACK_MARKS_BYTES];
    const meshsync_status status = pack_marks_read(packs, row);
    msy_put_be64(pack_mark(row, mark), value);
    return status == MESHSYNC_OK ? msy_relay_submit(packs->storage->space, MSY_REPLICA_RELAY,
                                                    msy_bytes(row, sizeof row), packs->error)
                                 : status;
}

struct pack_unsent {
    uint8_t order[PACK_ORDER_BYTES];
    struct msy_content_root root;
};

struct pack_sender {
    struct msy_packs *packs;
    struct msy_files_space *own;
    struct msy_files_space rows; /* Reads the worker's rows without the turn. */
    struct msy_buf unsent, parts;
    uint64_t lost;              /* See MSY_PACKS_LOST. */
    uint64_t current, complete; /* Fingerprints of the contents, and of those that are here. */
    bool has_gaps;              /* The storage lacks a content that this node lacks too. */
    struct msy_cstore_use use;
};

meshsync_status msy_packs_await_uses(struct msy_packs *packs)
{
    struct msy_files_request request = {.op = MSY_FILES_INDEX, .wait_ms = MSY_FILES_SLICE_MS};
    struct msy_files_state state = {.is_done = false};
    meshsync_status status = MESHSYNC_OK;
    for (; status == MESHSYNC_OK && !state.is_done; request.number++) {
        status =
            msy_requests_call(packs->storage->space, &request, &state, sizeof state, packs->error);
        status = status == MESHSYNC_OK ? msy_packs_tick(packs) : status;
    }
    return status;
}

static meshsync_status pack_list_unsent(struct pack_sender *sender,
                                        const struct msy_content_root *root)
{
    struct pack_unsent unsent = {.root = *root};
    struct msy_cstore_use *use = memset(&sender->use, 0, sizeof *use);
    if (msy_cstore_use_next(sender->own->store, root, use) == MESHSYNC_OK &&
        use->place.path.len > 0) {
        msy_put_be32(unsent.order,
                     msy_crc32c(0, use->place.collection.data, use->place.collection.len));
        memcpy(unsent.order + 4, use->place.path.data,
               (size_t)msy_files_min(use->place.path.len, sizeof unsent.order - 4));
    }
    sender->packs->call.progress.total_count += 1;
    sender->packs->call.progress.total_bytes += root->size;
    return msy_buf_append(&sender->unsent, &unsent, sizeof unsent);
}

/* A content in a retired pack is not lost, because the prune will copy it. */
static meshsync_status pack_count_lost(struct pack_sender *sender,
                                       const struct msy_content_root *root)
{
    const meshsync_status status = msy_packs_cover(
        sender->packs, root, (struct msy_cstore_range){0, root->size}, true, &sender->parts);
    const struct msy_pack_part *parts = (const void *)sender->parts.data;
    bool is_lost = false;
    for (size_t i = 0; i < sender->parts.len / sizeof *parts; i++) {
        is_lost = is_lost || parts[i].extent == 0;
    }
    sender->lost += is_lost ? 1 : 0;
    return status;
}

/* Computes the fingerprints and, with `lists`, compares the contents with the map. */
static meshsync_status pack_survey(struct pack_sender *sender, bool lists)
{
    struct msy_cstore_info info = {.is_used = false};
    meshsync_status status = MESHSYNC_OK;
    /* An erasure may have removed a content that has been referenced again since. */
    sender->current = sender->packs->storage->erasures;
    sender->complete = 1;
    while (status == MESHSYNC_OK &&
           (status = msy_cstore_next(sender->own->store, &info)) == MESHSYNC_OK) {
        bool is_current = info.is_live;
        if (!is_current && info.is_used) {
            status = msy_policy_is_tagged(&sender->rows, &info.root, &is_current);
        }
        sender->current += is_current ? msy_get_be64(info.root.id) : 0;
        sender->complete += is_current && info.is_complete ? msy_get_be64(info.root.id + 8) : 0;
        if (is_current && lists && !msy_packs_have(sender->packs, &info.root)) {
            sender->has_gaps = sender->has_gaps || !info.is_complete;
            status = info.is_complete ? pack_list_unsent(sender, &info.root)
                                      : pack_count_lost(sender, &info.root);
        }
    }
    return msy_files_ended(status);
}

static int pack_unsent_order(const void *a, const void *b)
{
    return memcmp(a, b, PACK_ORDER_BYTES + MSY_CONTENT_ID_BYTES);
}

static meshsync_status pack_send_missing(struct pack_sender *sender)
{
    struct msy_packs *packs = sender->packs;
    meshsync_status status = msy_packs_refresh(packs);
    status = status == MESHSYNC_OK ? pack_survey(sender, true) : status;
    struct pack_unsent *unsent = (void *)sender->unsent.data;
    const size_t count = sender->unsent.len / sizeof *unsent;
    if (status != MESHSYNC_OK || count == 0) {
        return status;
    }
    qsort(unsent, count, sizeof *unsent, pack_unsent_order);
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++, packs->call.progress.done_count++) {
        status = msy_packs_add_stored(packs, &unsent[i].root);
        if (status == MESHSYNC_E_NOT_FOUND) { /* It was evicted, or a folder's file was edited. */
            msy_error_clear(packs->error);
            sender->has_gaps = true;
            sender->complete -= msy_get_be64(unsent[i].root.id + 8);
            status = pack_count_lost(sender, &unsent[i].root);
        }
    }
    return status == MESHSYNC_OK ? msy_packs_flush(packs) : status;
}

bool msy_packs_is_pushed(const struct msy_packs *packs)
{
    meshsync_collection_info info = {.size = sizeof info};
    return meshsync_collection_find((meshsync_space *)packs->storage->space->handle,
                                    MSY_VERSIONS_COLLECTION, &info, NULL) == MESHSYNC_OK;
}

/* Returns E_END if the node can have nothing to upload. */
static meshsync_status pack_sender_open(struct pack_sender *sender)
{
    struct msy_packs *packs = sender->packs;
    struct msy_cstore_totals totals;
    meshsync_status status =
        msy_files_acquire(packs->storage->space, false, &sender->own, packs->error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        msy_error_clear(packs->error);
        return MESHSYNC_E_END;
    }
    if (status != MESHSYNC_OK ||
        (status = msy_cstore_totals(sender->own->store, &totals)) != MESHSYNC_OK) {
        return status;
    }
    sender->rows.store = sender->own->store;
    /* The files of a pushed path bypass the store, whose index only a sync waits for. */
    return totals.complete_count == 0 && msy_packs_is_pushed(packs) &&
                   !packs->storage->state->is_sync
               ? MESHSYNC_E_END
               : msy_packs_await_uses(packs);
}

/* True for a node's own visit that has uploaded no changes, and thus confirms nothing. */
static bool pack_is_polling(const struct msy_storage *storage)
{
    return storage->state->is_background && storage->sent == 0;
}

/* Returns E_END if the last confirmation still holds. */
static meshsync_status pack_recall(struct pack_sender *sender)
{
    struct msy_packs *packs = sender->packs;
    uint8_t row[PACK_MARKS_BYTES];
    meshsync_status status = pack_marks_read(packs, row);
    status = status == MESHSYNC_OK ? pack_survey(sender, false) : status;
    const uint64_t sent = msy_get_be64(pack_mark(row, MSY_PACKS_SENT));
    bool holds = status == MESHSYNC_OK &&
                 (sent == sender->current || sent == sender->current + sender->complete);
    const bool has_contents = sender->current != packs->storage->erasures;
    if (holds && has_contents &&
        (msy_get_be64(pack_mark(row, MSY_PACKS_COUNT)) <= PACK_PAGE_NAMES ||
         !pack_is_polling(packs->storage))) {
        status = msy_packs_match(packs, msy_get_be64(pack_mark(row, MSY_PACKS_STAMP)), &holds);
    }
    sender->lost = holds ? msy_get_be64(pack_mark(row, MSY_PACKS_LOST)) : 0;
    return holds ? MESHSYNC_E_END : status;
}

static meshsync_status pack_remember(const struct pack_sender *sender)
{
    struct msy_packs *packs = sender->packs;
    uint8_t row[PACK_MARKS_BYTES];
    uint64_t count = 0;
    const meshsync_status status = pack_marks_read(packs, row);
    msy_put_be64(pack_mark(row, MSY_PACKS_SENT),
                 sender->current + (sender->has_gaps ? sender->complete : 0));
    msy_put_be64(pack_mark(row, MSY_PACKS_STAMP), msy_packs_stamp(packs, &count));
    msy_put_be64(pack_mark(row, MSY_PACKS_COUNT), count);
    msy_put_be64(pack_mark(row, MSY_PACKS_LOST), sender->lost);
    return status == MESHSYNC_OK ? msy_relay_submit(packs->storage->space, MSY_REPLICA_RELAY,
                                                    msy_bytes(row, sizeof row), packs->error)
                                 : status;
}

static meshsync_status pack_send(struct msy_packs *packs, bool is_forced, bool confirms)
{
    struct pack_sender *sender = msy_new(packs->alloc, sizeof *sender);
    if (sender == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    sender->packs = packs;
    msy_buf_init(&sender->unsent, packs->alloc, MSY_PACK_LIST_BYTES_MAX);
    sender->rows.row = sender->parts = sender->unsent;
    meshsync_status status = pack_sender_open(sender);
    status = status == MESHSYNC_OK && !is_forced ? pack_recall(sender) : status;
    status = status == MESHSYNC_OK ? pack_send_missing(sender) : status;
    packs->must_confirm = status == MESHSYNC_OK && !confirms;
    packs->sent = confirms ? packs->sent : sender->current;
    /* A later reference may not be in the envelope, so only the next visit can confirm it. */
    if (status == MESHSYNC_OK && confirms && packs->sent == sender->current) {
        status = msy_storage_unless_full(pack_remember(sender));
    }
    /* This is no failure: a peer may have sent a change before it has uploaded the file. */
    if (sender->lost > 0 && !packs->must_confirm && !packs->storage->state->is_background) {
        msy_log_write(&packs->storage->space->node->log, MSY_LOG_WARN, "packs",
                      "files that are neither in the storage nor on this node: %llu; sync or push "
                      "on a device that has them",
                      (unsigned long long)sender->lost);
    }
    msy_buf_fini(&sender->parts);
    msy_files_release(sender->own);
    msy_buf_fini(&sender->unsent);
    msy_buf_fini(&sender->rows.row);
    msy_free(packs->alloc, sender, sizeof *sender);
    return msy_files_ended(status);
}

meshsync_status msy_packs_send(struct msy_packs *packs, bool is_forced)
{
    return pack_send(packs, is_forced, false);
}

meshsync_status msy_packs_confirm(struct msy_packs *packs)
{
    /* A background visit may skip listing many packs before its envelope. If it then uploaded
     * changes, it must list them now. */
    const bool lists = packs->storage->state->is_background && !pack_is_polling(packs->storage) &&
                       !packs->must_confirm && packs->idle_names == 0;
    const meshsync_status status = lists ? msy_packs_send(packs, false) : MESHSYNC_OK;
    return status == MESHSYNC_OK && packs->must_confirm ? pack_send(packs, true, true) : status;
}
