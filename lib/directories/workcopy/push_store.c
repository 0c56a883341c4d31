/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the new and changed files of a push into the node, or straight into the storage. */
#include "files/bulk.h"
#include "storage/packs.h"
#include "workcopy/erased.h"
#include "workcopy/erased_traces.h"
#include "workcopy/manifest.h"
#include "workcopy/push.h"
#include "workcopy/push_bases.h"
#include "workcopy/report.h"
#include "workcopy/storage.h"

struct push_store {
    struct msy_wc_push *push;
    struct msy_wc_listing held;   /* The base as the node has it. */
    struct msy_wc_listing theirs; /* The same for the other side of the pin's conflict. */
    struct msy_wc_listing erased; /* Files of the base. */
    struct msy_wc_listing traces; /* The scanned files that may have their data. */
    struct msy_wc_bases *bases;   /* NULL until a file may get a patch. */
    enum msy_wc_sink sink;
    char first_erased[MSY_WC_SHOWN_BYTES];
    bool is_renamed; /* That file has another path than the erased one. */
    uint8_t data[MSY_CONTENT_INLINE_BYTES_MAX];
};

static meshsync_status push_store_link(struct msy_wc_call *call, const struct msy_wc_entry *entry)
{
    meshsync_content_writer *writer = NULL;
    meshsync_reference reference;
    meshsync_status status = meshsync_content_create(call->space, NULL, &writer, call->error);
    status =
        status == MESHSYNC_OK ? meshsync_content_write(writer, entry->data, call->error) : status;
    if (status != MESHSYNC_OK) {
        meshsync_content_discard(writer);
        return status;
    }
    return meshsync_content_finish(writer, &reference, call->error);
}

static bool push_store_is_hashed(const struct msy_wc_entry *entry)
{
    static const uint8_t none[MSY_CONTENT_ID_BYTES] = {0};
    return memcmp(entry->root.id, none, sizeof none) != 0;
}

static bool push_store_refuses(struct push_store *store, const struct msy_wc_entry *entry)
{
    if (!msy_wc_listing_find(&store->traces, entry->path, NULL)) {
        return false;
    }
    msy_wc_report_file(store->push->call, entry, MESHSYNC_WORKCOPY_ERASED);
    if (store->first_erased[0] == '\0') {
        (void)msy_wc_show(entry->path, store->first_erased);
        store->is_renamed = !msy_wc_listing_find(&store->erased, entry->path, NULL);
    }
    return true;
}

/* Completes a scanned entry. `held` is the base's entry at its path, or NULL. */
static meshsync_status push_store_entry(struct push_store *store, struct msy_wc_entry *entry,
                                        const struct msy_wc_entry *held)
{
    const struct msy_wc_push *push = store->push;
    struct msy_wc_call *call = push->call;
    const uint64_t done_bytes = call->progress.done_bytes;
    meshsync_status status = MESHSYNC_OK;
    /* Hashing first spares a clone a copy of a file that was only touched. */
    if (!push_store_is_hashed(entry) && push->trusts_base && held != NULL &&
        held->root.size == entry->root.size) {
        status = msy_wc_scan_read(call, &push->edits.scan, MSY_WC_NOWHERE, entry, store->data);
    }
    if (status != MESHSYNC_OK || push_store_refuses(store, entry)) {
        return status;
    }
    bool is_kept = held != NULL && msy_wc_entry_equal(entry, held);
    if (is_kept && store->sink == MSY_WC_INTO_STORAGE) {
        is_kept = !call->storage.is_prepared || msy_packs_have(call->storage.packs, &held->root);
    } else if (is_kept && !push->trusts_base) {
        status = msy_bulk_is_kept(call->space, &held->root, &is_kept, call->error);
    }
    if (status != MESHSYNC_OK || is_kept) {
        *entry = *held;
        return status;
    }
    if (store->sink == MSY_WC_INTO_STORAGE &&
        (status = msy_wc_storage_prepare(call)) != MESHSYNC_OK) {
        return status;
    }
    if (entry->kind == MSY_CONTENT_FILE) {
        call->progress.done_bytes = done_bytes;
        if (store->sink == MSY_WC_INTO_STORAGE) {
            status = msy_wc_bases_offer(push, &store->held, entry, &store->bases);
        }
        if (status == MESHSYNC_OK) {
            status = msy_wc_scan_read(call, &push->edits.scan, store->sink, entry, store->data);
        }
        call->storage.encoder = NULL;
        return status;
    }
    return entry->root.size > MSY_CONTENT_INLINE_BYTES_MAX ? push_store_link(call, entry) : status;
}

static meshsync_status push_store_all(struct push_store *store)
{
    struct msy_wc_push *push = store->push;
    struct msy_wc_call *call = push->call;
    struct msy_wc_join join = {
        .listings = {&push->edits.files, &store->held, &store->erased, &store->theirs}};
    meshsync_status status = MESHSYNC_OK;
    msy_wc_phase(call, MESHSYNC_WORKCOPY_READING);
    call->progress.total_files = push->edits.files.count;
    call->progress.total_bytes = push->edits.files.bytes;
    while (status == MESHSYNC_OK && msy_wc_join_next(&join)) {
        struct msy_wc_entry entry = join.entries[0];
        if (join.at[0] == NULL || (entry.stamp == 0 && join.at[2] != NULL)) {
            continue;
        }
        const bool is_theirs =
            join.at[3] != NULL && (msy_wc_entry_equal(&entry, join.at[3]) || join.at[1] == NULL);
        const struct msy_wc_entry *held = join.at[is_theirs ? 3 : 1];
        if (entry.stamp != 0) {
            status = push_store_entry(store, &entry, held);
        } else if (msy_wc_entry_equal(&entry, held)) {
            entry = *held;
        } else {
            status = msy_fail(call->error, MESHSYNC_E_FORGOTTEN,
                              "the files of %s outside `only` come from %s, which is no longer "
                              "here; pull with `at` main `merge`, and push again",
                              call->shown, call->record.state.base.name);
        }
        status = status == MESHSYNC_OK ? msy_wc_listing_add(call, &push->files, &entry) : status;
        call->progress.done_files = push->files.count;
        call->progress.done_bytes = push->files.bytes;
        status = status == MESHSYNC_OK ? msy_wc_tick(call) : status;
    }
    return status == MESHSYNC_OK ? msy_wc_listing_finish(call, &push->files) : status;
}

static meshsync_status push_store_read_base(struct push_store *store)
{
    const struct msy_wc_push *push = store->push;
    struct msy_wc_call *call = push->call;
    bool is_exact = false;
    meshsync_status status = push->base.is_pruned
                                 ? MESHSYNC_OK
                                 : msy_wc_version_files(call, &push->base, &store->held, &is_exact);
    status = msy_wc_is_unusable(status) ? MESHSYNC_OK : status;
    if (status == MESHSYNC_OK && (!is_exact || call->pin.other[0] != '\0') &&
        push->edits.base.count > 0) {
        status =
            msy_wc_erased_files(call, msy_wc_files_of(call->collection),
                                call->record.state.base.name, &push->edits.base, &store->erased);
    }
    /* Without a selection, the edits have taken over the scan's listing. */
    const struct msy_wc_scan *scan = &push->edits.scan;
    const struct msy_wc_listing *files = scan->files.count > 0 ? &scan->files : &push->edits.files;
    return status == MESHSYNC_OK
               ? msy_wc_erased_traces(call, scan, files, &store->erased, &store->traces)
               : status;
}

/* A partial copy's merge has files of both sides that it has never fetched. */
static meshsync_status push_store_read_theirs(struct push_store *store)
{
    struct msy_wc_push *push = store->push;
    struct msy_wc_call *call = push->call;
    bool is_exact = false;
    if (call->pin.other[0] == '\0' || !call->place.is_in_git) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_wc_version_resolve(call, call->pin.other, &push->parent);
    if (status == MESHSYNC_OK) {
        status = msy_wc_version_files(call, &push->parent, &store->theirs, &is_exact);
    }
    return msy_wc_is_unusable(status) ? MESHSYNC_OK : status;
}

meshsync_status msy_wc_push_store(struct msy_wc_push *push)
{
    struct msy_wc_call *call = push->call;
    const bool uploads = call->storage.packs != NULL;
    struct push_store store = {.push = push,
                               .sink = uploads && !msy_wc_is_keeper(call) ? MSY_WC_INTO_STORAGE
                                                                          : MSY_WC_INTO_NODE};
    push->files.is_file = push->edits.files.is_file;
    meshsync_status status = push_store_read_base(&store);
    status = status == MESHSYNC_OK ? push_store_read_theirs(&store) : status;
    status = status == MESHSYNC_OK && uploads ? msy_wc_storage_begin_push(call, push->base.ref.name)
                                              : status;
    status = status == MESHSYNC_OK ? push_store_all(&store) : status;
    msy_wc_listing_fini(&store.theirs);
    msy_wc_listing_fini(&store.erased);
    msy_wc_listing_fini(&store.traces);
    if (status == MESHSYNC_OK && store.first_erased[0] != '\0') {
        status = msy_fail(call->error, MESHSYNC_E_REFUSED,
                          "%s in %s %s erased for all members, and a push would bring it back; "
                          "delete it or move it away, and push again",
                          store.first_erased, call->shown,
                          store.is_renamed ? "may come from a file that was" : "was");
    }
    status = status == MESHSYNC_OK ? meshsync_content_sync(call->space, call->error) : status;
    if (status == MESHSYNC_OK && call->storage.is_prepared) {
        status = msy_wc_storage_supply(call, &push->files);
    }
    msy_wc_bases_end(store.bases, status);
    msy_wc_listing_fini(&store.held);
    return status;
}
