/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a sorted list of the files that a backup needs, for each space that has any. */
#include "archive/needed_files.h"

#include <stdlib.h>

#include "files/excluded_uses.h"
#include "files/spaces.h"
#include "files/wait_scope.h"

struct needed_file {
    struct msy_content_root root;
    bool is_in_folder;
    bool is_settled;
};

struct msy_needed_files {
    struct msy_needed_files *next;
    const meshsync_space *space;
    struct msy_wait_scope listed; /* The list covers the changes up to here. */
    struct msy_files_space rows;  /* Only a store and a row. */
    struct msy_buf items;         /* The node's memory limit bounds it. */
    bool is_own_change;           /* This node has committed the change that is being read. */
};

static int needed_compare(const void *a, const void *b)
{
    return msy_root_compare(a, b);
}

static struct msy_needed_files *needed_find(const struct msy_files_archive *archive)
{
    struct msy_needed_files *files = archive->needed_files;
    while (files != NULL && files->space != archive->space) {
        files = files->next;
    }
    return files;
}

static meshsync_status needed_add(struct msy_needed_files *files,
                                  const struct msy_content_root *root, bool is_in_folder)
{
    const struct needed_file item = {.root = *root, .is_in_folder = is_in_folder};
    return root->size > MSY_CONTENT_INLINE_BYTES_MAX
               ? msy_buf_append(&files->items, &item, sizeof item)
               : MESHSYNC_OK;
}

static bool needed_is_kept(const struct msy_cstore_info *info)
{
    return info->is_complete && ((info->flags & MSY_CSTORE_KEEP) != 0 || info->is_pinned);
}

static meshsync_status needed_list(struct msy_files_archive *archive, meshsync_space *space,
                                   struct msy_cstore *store)
{
    struct msy_alloc *alloc = &archive->node->alloc;
    struct msy_cstore_info info = {.flags = 0};
    struct msy_files_state state;
    struct msy_needed_files *files = msy_new(alloc, sizeof *files);
    if (files == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    files->next = archive->needed_files;
    files->space = space;
    archive->needed_files = files;
    msy_buf_init(&files->items, alloc, SIZE_MAX / 2);
    msy_buf_init(&files->rows.row, alloc, MESHSYNC_VALUE_BYTES_MAX);
    meshsync_status status = msy_wait_scope_find(space, NULL, &files->listed);
    if (status == MESHSYNC_OK && msy_node_may_block(space->node, false, NULL) == MESHSYNC_OK &&
        msy_files_archive_index(archive, space, &state) == MESHSYNC_E_CANCELLED) {
        return MESHSYNC_E_CANCELLED;
    }
    msy_error_clear(&archive->call.error); /* A node whose disk is full can still be backed up. */
    while (status == MESHSYNC_OK && (status = msy_cstore_next(store, &info)) == MESHSYNC_OK) {
        if (info.is_live && info.has_copies &&
            (info.is_complete || (info.flags & MSY_CSTORE_KEEP) != 0)) {
            status = needed_add(files, &info.root, true);
        } else if (info.is_live && needed_is_kept(&info)) {
            status = needed_add(files, &info.root, false);
        }
    }
    return msy_files_ended(status);
}

meshsync_status msy_needed_files_begin(struct msy_files_archive *archive, meshsync_space *space)
{
    struct msy_files_space *own = NULL;
    meshsync_status status = msy_files_archive_acquire(archive, space, &own);
    if (status == MESHSYNC_OK && own != NULL) {
        status = needed_list(archive, space, own->store);
    }
    msy_files_release(own);
    return status;
}

static meshsync_status needed_visit(void *user, const struct msy_cstore_place *place,
                                    const struct msy_content_root *root)
{
    struct msy_needed_files *files = user;
    struct msy_cstore_info info;
    meshsync_status status = msy_files_find_folder(&files->rows, place->collection);
    const bool is_in_folder = status == MESHSYNC_OK;
    if (is_in_folder || status == MESHSYNC_E_NOT_FOUND) {
        status = msy_cstore_info(files->rows.store, root, &info);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* A peer's file that has not arrived yet is neither here nor replaced. */
    if (is_in_folder && (info.has_copies || info.was_replaced)) {
        return needed_add(files, root, true);
    }
    return files->is_own_change || needed_is_kept(&info) ? needed_add(files, root, false) : status;
}

static meshsync_status needed_add_changes(struct msy_files_archive *archive,
                                          struct msy_needed_files *files)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    uint32_t work = 0;
    meshsync_status status = msy_node_begin_long_read(archive->node, &txn, &archive->call.error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t mark = msy_store_mark(txn);
    for (uint64_t lsn = files->listed.lsn + 1;
         status == MESHSYNC_OK &&
         (status = msy_history_peek_from(txn, &lsn, &record)) == MESHSYNC_OK;
         lsn++) {
        if (record.space == msy_space_in(txn, archive->space->number) &&
            !msy_record_is_stub(&record)) {
            files->is_own_change = (record.flags & MSY_RECORD_LOCAL) != 0;
            status =
                msy_excluded_visit_change(archive->space, txn, lsn, needed_visit, files, &work);
        }
        msy_store_release(txn, mark);
    }
    msy_node_end_read(txn);
    return msy_files_ended(status);
}

meshsync_status msy_needed_files_extend(struct msy_files_archive *archive, struct msy_cstore *store)
{
    struct msy_needed_files *files = needed_find(archive);
    if (files == NULL) {
        return MESHSYNC_OK;
    }
    files->rows.store = store;
    const meshsync_status status = needed_add_changes(archive, files);
    struct needed_file *items = (void *)files->items.data;
    const size_t count = files->items.len / sizeof *items;
    if (count > 0) {
        qsort(items, count, sizeof *items, needed_compare);
    }
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        if (kept == 0 || needed_compare(&items[kept - 1], &items[i]) != 0) {
            items[kept++] = items[i];
        }
        items[kept - 1].is_in_folder |= items[i].is_in_folder;
    }
    files->items.len = kept * sizeof *items;
    return status;
}

void msy_needed_files_settle(struct msy_files_archive *archive, const struct msy_content_root *root)
{
    const struct msy_needed_files *files = needed_find(archive);
    struct needed_file *item =
        files != NULL && files->items.len > 0
            ? bsearch(root, files->items.data, files->items.len / sizeof *item, sizeof *item,
                      needed_compare)
            : NULL;
    if (item != NULL) {
        item->is_settled = true;
    }
}

meshsync_status msy_needed_files_report(struct msy_files_archive *archive, struct msy_cstore *store)
{
    const struct msy_needed_files *files = needed_find(archive);
    const struct needed_file *items = files != NULL ? (const void *)files->items.data : NULL;
    for (size_t i = 0; items != NULL && i < files->items.len / sizeof *items; i++) {
        if (items[i].is_settled) {
            continue;
        }
        struct msy_cstore_use use = {.replaced_ms = 0};
        struct msy_cstore_info info;
        meshsync_status status = msy_cstore_info(store, &items[i].root, &info);
        /* Other checks answer for a stored file that is still current, or it was handed over. */
        if (status == MESHSYNC_OK && info.is_live && !items[i].is_in_folder) {
            continue;
        }
        status = status == MESHSYNC_OK ? msy_cstore_use_next(store, &items[i].root, &use) : status;
        if (msy_files_ended(status) != MESHSYNC_OK) {
            return status;
        }
        msy_files_archive_add_changed(archive, status == MESHSYNC_OK ? &use.place : NULL);
    }
    return MESHSYNC_OK;
}

void msy_needed_files_free(struct msy_files_archive *archive)
{
    while (archive->needed_files != NULL) {
        struct msy_needed_files *files = archive->needed_files;
        archive->needed_files = files->next;
        msy_buf_fini(&files->items);
        msy_buf_fini(&files->rows.row);
        msy_free(&archive->node->alloc, files, sizeof *files);
    }
}
