/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a sorted list of the files that a backup needs, for each space that has any. */
#include "archive/folder_files.h"

#include <stdlib.h>

#include "files/excluded_uses.h"
#include "files/spaces.h"
#include "files/wait_scope.h"

struct needed_file {
    struct msy_content_root root;
    bool is_settled;
};

struct msy_folder_files {
    struct msy_folder_files *next;
    const meshsync_space *space;
    struct msy_wait_scope listed; /* The list covers the changes up to here. */
    struct msy_files_space rows;  /* Only a store and a row. */
    struct msy_buf items;         /* The node's memory limit bounds it. */
};

static int needed_compare(const void *a, const void *b)
{
    return msy_root_compare(a, b);
}

static struct msy_folder_files *needed_find(const struct msy_files_archive *archive)
{
    struct msy_folder_files *files = archive->folder_files;
    while (files != NULL && files->space != archive->space) {
        files = files->next;
    }
    return files;
}

static meshsync_status needed_add(struct msy_folder_files *files,
                                  const struct msy_content_root *root)
{
    const struct needed_file item = {.root = *root};
    return root->size > MSY_CONTENT_INLINE_BYTES_MAX
               ? msy_buf_append(&files->items, &item, sizeof item)
               : MESHSYNC_OK;
}

static meshsync_status needed_list(struct msy_files_archive *archive, meshsync_space *space,
                                   struct msy_cstore *store)
{
    struct msy_alloc *alloc = &archive->node->alloc;
    struct msy_cstore_info info = {.flags = 0};
    struct msy_files_state state;
    struct msy_folder_files *files = msy_new(alloc, sizeof *files);
    if (files == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    files->next = archive->folder_files;
    files->space = space;
    archive->folder_files = files;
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
            status = needed_add(files, &info.root);
        }
    }
    return msy_files_ended(status);
}

meshsync_status msy_folder_files_begin(struct msy_files_archive *archive, meshsync_space *space)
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
    struct msy_folder_files *files = user;
    struct msy_cstore_info info;
    meshsync_status status = msy_files_find_folder(&files->rows, place->collection);
    status = status == MESHSYNC_OK ? msy_cstore_info(files->rows.store, root, &info) : status;
    /* A peer's file that has not arrived yet is neither here nor replaced. */
    if (status == MESHSYNC_OK && (info.has_copies || info.was_replaced)) {
        return needed_add(files, root);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status needed_add_changes(struct msy_files_archive *archive,
                                          struct msy_folder_files *files)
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
            status =
                msy_excluded_visit_change(archive->space, txn, lsn, needed_visit, files, &work);
        }
        msy_store_release(txn, mark);
    }
    msy_node_end_read(txn);
    return msy_files_ended(status);
}

meshsync_status msy_folder_files_extend(struct msy_files_archive *archive, struct msy_cstore *store)
{
    struct msy_folder_files *files = needed_find(archive);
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
    }
    files->items.len = kept * sizeof *items;
    return status;
}

void msy_folder_files_settle(struct msy_files_archive *archive, const struct msy_content_root *root)
{
    const struct msy_folder_files *files = needed_find(archive);
    struct needed_file *item =
        files != NULL && files->items.len > 0
            ? bsearch(root, files->items.data, files->items.len / sizeof *item, sizeof *item,
                      needed_compare)
            : NULL;
    if (item != NULL) {
        item->is_settled = true;
    }
}

meshsync_status msy_folder_files_report(struct msy_files_archive *archive, struct msy_cstore *store)
{
    const struct msy_folder_files *files = needed_find(archive);
    const struct needed_file *items = files != NULL ? (const void *)files->items.data : NULL;
    for (size_t i = 0; items != NULL && i < files->items.len / sizeof *items; i++) {
        if (items[i].is_settled) {
            continue;
        }
        struct msy_cstore_use use = {.replaced_ms = 0};
        const meshsync_status status = msy_cstore_use_next(store, &items[i].root, &use);
        if (msy_files_ended(status) != MESHSYNC_OK) {
            return status;
        }
        msy_files_archive_add_changed(archive, status == MESHSYNC_OK ? &use.place : NULL);
    }
    return MESHSYNC_OK;
}

void msy_folder_files_free(struct msy_files_archive *archive)
{
    while (archive->folder_files != NULL) {
        struct msy_folder_files *files = archive->folder_files;
        archive->folder_files = files->next;
        msy_buf_fini(&files->items);
        msy_buf_fini(&files->rows.row);
        msy_free(&archive->node->alloc, files, sizeof *files);
    }
}
