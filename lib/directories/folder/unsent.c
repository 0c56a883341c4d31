/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the record forget such a file, so that it stays after the history is compacted too. */
#include "folder/unsent.h"

#include <meshsync/version.h>
#include <stdio.h>

/* True if the last change that gave the key this content is an excluded one of this node. */
static bool unsent_is_excluded(struct msy_folder *folder, meshsync_bytes key,
                               const struct msy_folder_content *content)
{
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    bool is_found = false;
    const struct msy_view *view = msy_folder_view(folder);
    if (view == NULL || !msy_store_has_excluded(view->txn)) {
        return false;
    }
    meshsync_status status = meshsync_history_open(folder->space->handle, folder->collection,
                                                   &(meshsync_path){&key, 1}, &history, NULL);
    while (status == MESHSYNC_OK && !is_found &&
           (status = meshsync_history_next(history, &change, NULL)) == MESHSYNC_OK) {
        for (size_t i = 0; i < change.ops_count; i++) {
            struct msy_folder_version version;
            meshsync_bytes data;
            is_found |= change.ops[i].type == MESHSYNC_EVENT_PUT &&
                        msy_folder_decode(folder, &change.ops[i].value, 0, &version, &data) &&
                        msy_folder_content_equal(&version.content, content);
        }
    }
    meshsync_history_close(history);
    (void)msy_rows_check(&folder->rows, status == MESHSYNC_E_END ? MESHSYNC_OK : status, NULL);
    return is_found && change.local && change.excluded;
}

bool msy_unsent_keep(struct msy_folder *folder, struct msy_folder_entry *entry)
{
    struct msy_folder_record *record = &entry->record;
    char message[256];
    bool has_kept = false;
    for (int32_t i = 0; i < entry->facts.files_count; i++) {
        const struct msy_folder_file *file = &entry->facts.files[i];
        if (!file->is_present || !file->has_base || file->now.kind == MSY_CONTENT_DIRECTORY ||
            !msy_folder_content_equal(&file->base, &file->now) ||
            msy_folder_version_find(&entry->facts, &file->now) >= 0 ||
            !unsent_is_excluded(folder, record->key, &file->now)) {
            continue;
        }
        msy_folder_unshare(folder, &entry->found[i], file->local);
        msy_folder_copy_drop(record, file->local);
        (void)snprintf(message, sizeof message,
                       "a file stays as a local edit, because this device had lost the right to "
                       "send it: %.120s",
                       file->local);
        msy_folder_notify(folder, message);
        has_kept = true;
    }
    if (has_kept) {
        msy_folder_postpone(folder, record, 0, 0);
    }
    return has_kept;
}
