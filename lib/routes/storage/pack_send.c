/* SPDX-License-Identifier: Apache-2.0 */
/* Uploads the contents of a node's store during a visit. Fingerprints of the contents and packs
 * that were last confirmed let a visit without news skip all but one listing. */
#include "storage/pack_send.h"

#include <fcntl.h>
#include <stdlib.h>

#include "archive/working_files.h"
#include "files/policy.h"
#include "files/spaces.h"
#include "files/worker.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "storage/log_read.h"
#include "storage/pack_damage.h"
#include "storage/pack_index.h"
#include "storage/pack_write.h"
#include "storage/state.h"

enum { PACK_PAGE_NAMES = 1000 }; /* One request lists this many. */
enum { PACK_ORDER_BYTES = 80 };  /* Of a path, to put the files of a directory together. */

struct pack_unsent {
    uint8_t order[PACK_ORDER_BYTES];
    struct msy_content_root root;
};

struct pack_sender {
    struct msy_packs *packs;
    struct msy_files_space *own;
    struct msy_files_space rows; /* Reads the worker's rows without the turn. */
    struct msy_buf unsent;
    struct msy_buf absent, gaps; /* Roots, and wants for msy_packs_salvage(). */
    uint64_t lost;               /* See MSY_PACKS_LOST. */
    uint64_t current, complete;  /* Fingerprints of the contents, and of those that are here. */
    bool has_gaps;               /* The storage lacks a content that this node lacks too. */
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

/* Notes a content that the node's store cannot supply. */
static meshsync_status pack_note_absent(struct pack_sender *sender,
                                        const struct msy_content_root *root)
{
    sender->has_gaps = true;
    return msy_buf_append(&sender->absent, root, sizeof *root);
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
            status = info.is_complete ? pack_list_unsent(sender, &info.root)
                                      : pack_note_absent(sender, &info.root);
        }
    }
    return msy_files_ended(status);
}

static int pack_unsent_order(const void *a, const void *b)
{
    return memcmp(a, b, PACK_ORDER_BYTES + MSY_CONTENT_ID_BYTES);
}

/* Only by id, because the listing of a working copy lacks the height of each tree. */
static int pack_root_order(const void *a, const void *b)
{
    return memcmp(((const struct msy_content_root *)a)->id,
                  ((const struct msy_content_root *)b)->id, MSY_CONTENT_ID_BYTES);
}

static meshsync_status pack_tick_reading(void *packs, uint64_t done_bytes, uint64_t total_bytes)
{
    (void)done_bytes;
    (void)total_bytes;
    return msy_packs_tick(packs);
}

struct pack_working {
    struct msy_packs *packs;
    const struct msy_buf *roots;
};

/* The file is hashed first, so that no edit is uploaded that the user has not pushed. */
static meshsync_status pack_send_working(void *user, const struct msy_content_root *listed,
                                         const char *path)
{
    const struct pack_working *working = user;
    struct msy_packs *packs = working->packs;
    const struct msy_cstore_progress reading = {.report = pack_tick_reading, .user = packs};
    struct msy_cstore_added added;
    const struct msy_content_root *root =
        bsearch(listed, working->roots->data, working->roots->len / sizeof *root, sizeof *root,
                pack_root_order);
    if (root == NULL || !msy_packs_lack(packs, root) || msy_packs_have(packs, root)) {
        return MESHSYNC_OK;
    }
    const int fd = msy_fs_open_user(AT_FDCWD, path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    const bool is_same =
        fd >= 0 && msy_cstore_hash_file(packs->alloc, fd, &reading, &added, NULL) == MESHSYNC_OK &&
        msy_root_compare(&added.root, root) == 0;
    const meshsync_status status =
        is_same ? msy_packs_add_file(packs, fd, NULL, &added) : msy_packs_tick(packs);
    msy_fs_close(fd);
    return status;
}

meshsync_status msy_packs_add_working(struct msy_packs *packs, struct msy_buf *roots)
{
    struct pack_working working = {packs, roots};
    meshsync_error why = {.status = MESHSYNC_OK};
    if (roots->len == 0) {
        return MESHSYNC_OK;
    }
    qsort(roots->data, roots->len / sizeof(struct msy_content_root),
          sizeof(struct msy_content_root), pack_root_order);
    const meshsync_status status =
        msy_workcopy_hooks.files(packs->storage->space, false, pack_send_working, &working, &why);
    /* The hook passes over a path that fails, so a failed upload is in `packs->failed`. */
    return status == MESHSYNC_OK ? packs->failed
                                 : msy_fail_from(packs->error, status, &why, "%s", why.message);
}

/* Tries the working copies of a pushed path, and then what is left of the unsound packs. */
static meshsync_status pack_send_absent(struct pack_sender *sender)
{
    struct msy_packs *packs = sender->packs;
    const struct msy_content_root *absent = (const void *)sender->absent.data;
    const size_t count = sender->absent.len / sizeof *absent;
    meshsync_status status = packs->storage->state->is_sync
                                 ? msy_packs_add_working(packs, &sender->absent)
                                 : MESHSYNC_OK;
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = msy_packs_want_gaps(packs, &absent[i], &sender->gaps);
    }
    return status == MESHSYNC_OK ? msy_packs_salvage(packs, &sender->gaps) : status;
}

static meshsync_status pack_send_missing(struct pack_sender *sender)
{
    struct msy_packs *packs = sender->packs;
    meshsync_status status = msy_packs_refresh(packs);
    status = status == MESHSYNC_OK ? pack_survey(sender, true) : status;
    const uint32_t packs_end = packs->packs.end;
    struct pack_unsent *unsent = (void *)sender->unsent.data;
    const size_t count = sender->unsent.len / sizeof *unsent;
    if (count > 1) {
        qsort(unsent, count, sizeof *unsent, pack_unsent_order);
    }
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++, packs->call.progress.done_count++) {
        status = msy_packs_add_stored(packs, &unsent[i].root);
        if (status == MESHSYNC_E_NOT_FOUND) { /* It was evicted, or a folder's file was edited. */
            msy_error_clear(packs->error);
            sender->complete -= msy_get_be64(unsent[i].root.id + 8);
            status = pack_note_absent(sender, &unsent[i].root);
        }
    }
    const struct msy_content_root *absent = (const void *)sender->absent.data;
    const size_t absent_count = sender->absent.len / sizeof *absent;
    status = status == MESHSYNC_OK ? pack_send_absent(sender) : status;
    if (status == MESHSYNC_OK && (count > 0 || packs->packs.end != packs_end)) {
        status = msy_packs_flush(packs);
    }
    for (size_t i = 0; i < absent_count; i++) {
        sender->lost += msy_packs_lack(packs, &absent[i]) ? 1 : 0;
    }
    return status;
}

bool msy_packs_is_pushed(const struct msy_packs *packs)
{
    return msy_storage_is_pushed(packs->storage);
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
    uint64_t marks[MSY_PACKS_MARKS];
    meshsync_status status = msy_packs_marks_get(packs->storage, marks, packs->error);
    status = status == MESHSYNC_OK ? pack_survey(sender, false) : status;
    const uint64_t sent = marks[MSY_PACKS_SENT];
    bool holds = status == MESHSYNC_OK &&
                 (sent == sender->current || sent == sender->current + sender->complete);
    /* A pack that was restored looks the same in a listing. */
    holds = holds && !(packs->storage->state->is_sync && marks[MSY_PACKS_LOST] > 0);
    const bool has_contents = sender->current != packs->storage->erasures;
    if (holds && has_contents &&
        (marks[MSY_PACKS_COUNT] <= PACK_PAGE_NAMES || !pack_is_polling(packs->storage))) {
        status = msy_packs_match(packs, marks[MSY_PACKS_STAMP], &holds);
    }
    sender->lost = holds ? marks[MSY_PACKS_LOST] : 0;
    return holds ? MESHSYNC_E_END : status;
}

static meshsync_status pack_remember(const struct pack_sender *sender)
{
    struct msy_packs *packs = sender->packs;
    uint64_t marks[MSY_PACKS_MARKS];
    uint64_t count = 0;
    const meshsync_status status = msy_packs_marks_get(packs->storage, marks, packs->error);
    marks[MSY_PACKS_SENT] = sender->current + (sender->has_gaps ? sender->complete : 0);
    marks[MSY_PACKS_STAMP] = msy_packs_stamp(packs, &count);
    marks[MSY_PACKS_COUNT] = count;
    marks[MSY_PACKS_LOST] = sender->lost;
    return status == MESHSYNC_OK ? msy_packs_marks_put(packs->storage, marks, packs->error)
                                 : status;
}

/* Once an erasure is acknowledged, uploads count as checked. A later search thus cannot take the
 * files in them for erased ones, after they have been replaced and compacted. */
static void pack_judge_store(struct msy_packs *packs)
{
    const struct msy_storage *storage = packs->storage;
    const struct msy_storage_ledger *ledger = &storage->state->ledger;
    packs->trusts_store =
        !msy_packs_is_pushed(packs) && (msy_get_be64(ledger->at.erased) >= storage->erasures ||
                                        msy_storage_log_swept(ledger) >= storage->erasures);
    packs->erasures = packs->trusts_store ? storage->erasures : packs->erasures;
}

static meshsync_status pack_send(struct msy_packs *packs, bool is_forced, bool confirms)
{
    struct pack_sender *sender = msy_new(packs->alloc, sizeof *sender);
    if (sender == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    sender->packs = packs;
    msy_buf_init(&sender->unsent, packs->alloc, MSY_PACK_LIST_BYTES_MAX);
    sender->rows.row = sender->absent = sender->gaps = sender->unsent;
    pack_judge_store(packs);
    meshsync_status status = pack_sender_open(sender);
    status = status == MESHSYNC_OK && !is_forced ? pack_recall(sender) : status;
    status = status == MESHSYNC_OK ? pack_send_missing(sender) : status;
    packs->trusts_store = false;
    packs->must_confirm = status == MESHSYNC_OK && !confirms;
    packs->sent = confirms ? packs->sent : sender->current;
    /* A later reference may not be in the envelope, so only the next visit can confirm it. */
    if (status == MESHSYNC_OK && confirms && packs->sent == sender->current) {
        status = msy_storage_unless_full(pack_remember(sender));
    }
    packs->storage->state->lacks_files = sender->lost > 0;
    if (status == MESHSYNC_OK && confirms && sender->lost == 0) {
        msy_packs_health_set(packs, MSY_PACKS_WHOLE);
    }
    msy_buf_fini(&sender->absent);
    msy_buf_fini(&sender->gaps);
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
