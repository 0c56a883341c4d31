/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the record forget such a file, so that it stays after the history is compacted too. The
 * record returns to the version that the commit had replaced, and keeps the committed mtime, by
 * which it recognizes that commit if it takes effect again. */
#include "folder/unsent.h"

#include <meshsync/version.h>
#include <stdio.h>

struct unsent_commit {
    struct msy_folder_content content;
    bool is_found, is_excluded;
    int32_t
        replaced; /* The live version that this or an earlier excluded commit replaced, or -1. */
};

/* Notes a live version that an excluded change would supersede. */
static meshsync_status unsent_read_kills(struct msy_pathlog *log, struct msy_folder *folder,
                                         const struct msy_folder_entry *entry,
                                         const meshsync_history_change *change, int32_t *replaced)
{
    struct msy_pathlog_change *loaded = NULL;
    const struct msy_pathlog_op *ops = NULL;
    struct msy_pathlog_decoded op = {.kills_count = 0};
    const meshsync_bytes collection = msy_key_name(folder->collection), path = change->ops[0].key;
    uint32_t count = 0;
    meshsync_status status = msy_pathlog_excerpt(log, change->lsn, collection, path, &loaded);
    if (status == MESHSYNC_OK) {
        msy_pathlog_ops(loaded, collection, path, &ops, &count);
    }
    if (count > 0) {
        msy_pathlog_read(loaded, ops, &op);
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < op.kills_count; i++) {
        struct msy_ref ref;
        uint8_t hash[8];
        uint32_t index = 0;
        uint64_t lsn = 0;
        msy_pathlog_next_kill(loaded, &op, &ref, &index);
        msy_put_be64(hash, ref.hash_prefix);
        status = msy_history_find(log->txn, log->space, &ref.actor, ref.seq, hash, &lsn);
        for (uint32_t k = 0; status == MESHSYNC_OK && k < entry->dots_count; k++) {
            const struct msy_folder_dot *dot = &entry->dots[k];
            *replaced = dot->lsn == lsn && dot->index == index ? dot->version : *replaced;
        }
        status =
            status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
    }
    return status;
}

static meshsync_status unsent_find_replaced(struct msy_folder *folder,
                                            const struct msy_folder_entry *entry,
                                            const meshsync_history_change *change,
                                            int32_t *replaced)
{
    const struct msy_view *view = msy_folder_view(folder);
    struct msy_pathlog log;
    if (view == NULL) {
        return MESHSYNC_OK; /* The folder has the error. */
    }
    msy_pathlog_init(&log, folder->alloc, view->txn, view->space);
    const meshsync_status status = unsent_read_kills(&log, folder, entry, change, replaced);
    msy_pathlog_fini(&log);
    return status;
}

/* Finds the last commit of a file's recorded version, or of its recorded mtime. */
static struct unsent_commit unsent_find(struct msy_folder *folder,
                                        const struct msy_folder_entry *entry,
                                        const struct msy_folder_copy *known)
{
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    struct unsent_commit found = {.replaced = -1};
    meshsync_status status =
        meshsync_history_open(folder->space->handle, folder->collection,
                              &(meshsync_path){&entry->record.key, 1}, &history, NULL);
    while (status == MESHSYNC_OK &&
           (!found.is_found || (found.is_excluded && found.replaced < 0)) &&
           (status = meshsync_history_next(history, &change, NULL)) == MESHSYNC_OK) {
        struct msy_folder_version version;
        meshsync_bytes data;
        if (!found.is_found && change.ops_count > 0 && change.ops[0].type == MESHSYNC_EVENT_PUT &&
            msy_folder_decode(folder, &change.ops[0].value, 0, &version, &data) &&
            (msy_folder_content_equal(&version.content, &known->content) ||
             (change.local && !change.excluded && known->generation == 0 &&
              version.mtime_ns == known->stamp.mtime_ns))) {
            found =
                (struct unsent_commit){version.content, true, change.local && change.excluded, -1};
        }
        if (found.is_excluded && change.local && change.excluded && change.ops_count > 0) {
            status = unsent_find_replaced(folder, entry, &change, &found.replaced);
        }
    }
    meshsync_history_close(history);
    (void)msy_rows_check(&folder->rows, status == MESHSYNC_E_END ? MESHSYNC_OK : status, NULL);
    return found;
}

/* Returns true if the record has changed. */
static bool unsent_rebase(struct msy_folder *folder, struct msy_folder_entry *entry,
                          struct msy_folder_copy *known)
{
    const struct unsent_commit commit = unsent_find(folder, entry, known);
    char message[256];
    if (!commit.is_excluded) {
        const bool is_back =
            commit.is_found && !msy_folder_content_equal(&commit.content, &known->content);
        known->content = is_back ? commit.content : known->content;
        return is_back;
    }
    msy_folder_unshare(folder, known, known->local);
    known->generation = 0;
    known->content = commit.replaced >= 0 ? entry->facts.versions[commit.replaced].content
                                          : MSY_UNSENT_NO_VERSION;
    (void)snprintf(message, sizeof message,
                   "a file stays as a local edit, because this device had lost the right to "
                   "send it: %.120s",
                   known->local);
    msy_folder_notify(folder, message);
    return true;
}

bool msy_unsent_keep(struct msy_folder *folder, struct msy_folder_entry *entry)
{
    bool has_kept = false;
    for (int32_t i = 0; i < entry->facts.files_count; i++) {
        const struct msy_folder_file *file = &entry->facts.files[i];
        if (!file->is_present || !file->has_base || file->base.kind == MSY_CONTENT_DIRECTORY ||
            msy_folder_version_find(&entry->facts, &file->base) >= 0) {
            continue;
        }
        struct msy_folder_copy *known = msy_folder_copy_find(&entry->record, file->local);
        const struct msy_view *view = msy_folder_view(folder);
        if (known != NULL && view != NULL &&
            (msy_store_has_excluded(view->txn) ||
             (known->generation == 0 && !msy_folder_content_equal(&file->base, &file->now)))) {
            has_kept |= unsent_rebase(folder, entry, known);
        }
    }
    if (has_kept) {
        msy_folder_postpone(folder, &entry->record, 0, 0);
    }
    return has_kept;
}

void msy_unsent_unshare(struct msy_folder *folder, const struct msy_folder_entry *entry)
{
    for (int32_t i = 0; i < entry->facts.files_count; i++) {
        const struct msy_folder_file *file = &entry->facts.files[i];
        if (file->verdict == MSY_FILE_PUT &&
            !msy_folder_content_info(folder, &file->now.root).is_used) {
            msy_folder_unshare(folder, &entry->found[i], file->local);
        }
    }
}
