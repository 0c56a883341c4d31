/* SPDX-License-Identifier: Apache-2.0 */
/* Identifies the content of users' files, once they have settled. */
#include "folder/observe.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "folder/database.h"
#include "folder/live.h"
#include "folder/permissions.h"
#include "folder/versions.h"
#include "folder/watch.h"
#include "fs/fs.h"

/* Recognizes a file whose directory was renamed, which saves hashing it. */
static bool observe_moved(struct msy_folder *folder, struct msy_folder_copy *found)
{
    struct msy_folder_copy moved;
    if (!msy_folder_find_moved(folder, found->stamp.inode, &moved) ||
        !msy_folder_is_shared(&moved)) {
        return false;
    }
    found->content = moved.content;
    return msy_folder_is_unchanged(folder, &moved, &found->stamp) &&
           msy_folder_share(folder, found, found->local);
}

static bool observe_is_fresh(const struct msy_folder *folder, const struct msy_observation *seen)
{
    const int64_t written_ms = seen->found.stamp.mtime_ns / 1000000;
    const int64_t age_ms = (int64_t)msy_clock_unix_ms() - written_ms;
    return S_ISREG(seen->found.stamp.mode) && written_ms > (int64_t)folder->hurried_ms &&
           written_ms >
               (int64_t)((seen->flags & MSY_QUEUED_CLOSED) != 0 ? folder->watched_ms : 0) &&
           age_ms > -MSY_FOLDER_IDLE_MS && age_ms < MSY_FOLDER_IDLE_MS;
}

/* Only a change of the permissions counts, since a file system may show any mode for all files. */
static uint32_t observe_mode(const struct msy_folder *folder, const struct msy_folder_copy *known,
                             uint32_t mode)
{
    const bool has_mode = known != NULL && S_ISREG(known->stamp.mode);
    if (has_mode && ((known->stamp.mode ^ mode) & (folder->all_modes ? 0777u : 0100u)) == 0) {
        return known->mode;
    }
    const uint32_t plain = has_mode ? known->mode & 0666 : 0644;
    return folder->all_modes    ? mode & 0777
           : (mode & 0100) != 0 ? plain | 0100 | (plain & 0444) >> 2
                                : plain;
}

static enum msy_observed observe_content(struct msy_folder *folder, struct msy_observation *seen)
{
    struct msy_folder_copy *found = &seen->found;
    seen->is_database = msy_database_recognize(folder, found, seen->fd);
    if (seen->known != NULL && msy_folder_is_unchanged(folder, seen->known, &found->stamp)) {
        found->content = seen->known->content;
        return MSY_SEEN_PRESENT;
    }
    seen->needs_search = !seen->is_comparison;
    msy_permissions_note(folder, found->local, seen->fd);
    if (!seen->is_database && observe_moved(folder, found)) {
        return MSY_SEEN_PRESENT;
    }
    if (seen->is_comparison) {
        return msy_folder_ingest(folder, seen);
    }
    enum msy_observed live = MSY_SEEN_UNSETTLED;
    return msy_folder_is_unsettled(folder, found->local) ||
                   (S_ISREG(found->stamp.mode) && msy_live_observe(folder, seen, &live)) ||
                   observe_is_fresh(folder, seen)
               ? live
               : msy_live_ingest(folder, seen);
}

enum msy_observed msy_folder_observe(struct msy_folder *folder, struct msy_observation *seen)
{
    struct msy_folder_copy *found = &seen->found;
    int result = msy_folder_stat(folder, found->local, &found->stamp);
    found->generation = folder->progress.generation;
    found->mode = observe_mode(folder, seen->known, found->stamp.mode);
    found->is_conflict = seen->known != NULL && seen->known->is_conflict;
    if (msy_disk_is_absent(result)) {
        if (seen->known != NULL) {
            msy_permissions_note_missing(folder, seen->known);
        }
        return seen->known != NULL && msy_folder_is_unsettled(folder, found->local)
                   ? MSY_SEEN_UNSETTLED
                   : MSY_SEEN_ABSENT;
    }
    if (result == 0 && S_ISDIR(found->stamp.mode)) {
        bool is_empty = false;
        result = msy_disk_is_empty(&folder->disk, found->local, &is_empty);
        seen->has_entries = !is_empty;
        seen->data = "";
        found->content.kind = MSY_CONTENT_DIRECTORY;
        msy_folder_identify(folder, msy_key_name(""), &found->content.root);
        return result == 0 ? MSY_SEEN_PRESENT : msy_folder_unreadable(folder, seen, result);
    }
    if (result != 0) {
        return msy_folder_unreadable(folder, seen, result);
    }
    if (!S_ISREG(found->stamp.mode) && !S_ISLNK(found->stamp.mode)) {
        seen->problem = "devices, sockets and pipes are not synced: add the path to .meshignore";
        return MSY_SEEN_PROBLEM;
    }
    /* A file that is likely to be read is opened only once, for all questions about it. */
    int fd = -1;
    if (S_ISREG(found->stamp.mode) &&
        !msy_folder_is_unchanged(folder, seen->known, &found->stamp) &&
        !msy_folder_is_unsettled(folder, found->local) &&
        msy_disk_open(&folder->disk, found->local, O_RDONLY, &fd) == 0) {
        seen->fd = &fd;
    }
    const enum msy_observed observed = observe_content(folder, seen);
    seen->fd = NULL;
    msy_fs_close(fd);
    return observed;
}
