/* SPDX-License-Identifier: Apache-2.0 */
/* Debounces inotify events in a table of bounded size. If the table or the kernel's queue
 * overflows, a scan of the whole folder replaces the lost events. */
#include "folder/watch.h"

#include <stdio.h>
#include <sys/inotify.h>
#include <unistd.h>

#include "base/close_on_fork.h"
#include "folder/database.h"
#include "folder/permissions.h"
#include "folder/scan.h"

enum {
    MSY_FOLDER_UNSETTLED_MAX = 2048, /* With more paths, scanning is not much slower. */
    WATCH_READS = 256,               /* Per step, so that a busy writer cannot stall the folder. */
    WATCH_PATIENCE_MS = 5000,        /* After this, a path need not pause between its saves. */
    WATCH_SCAN_MS = 3600 * 1000,     /* Finds writes through mmap(). */
    WATCH_POLL_MS = 5000,            /* Replaces that interval if events may be missing. */
    WATCH_SCAN_REST = 5 /* A scan is followed by a pause of this many times its time. */
};

struct watch_path {
    char *local;
    uint64_t first_ms, last_ms;
    bool is_open, is_directory;
    bool is_moved_in; /* A directory that was renamed into place, and whose files settle with it. */
};

struct msy_folder_watch {
    uint32_t count;
    uint32_t hashes[MSY_FOLDER_UNSETTLED_MAX];
    struct watch_path paths[MSY_FOLDER_UNSETTLED_MAX];
    bool has_overflowed, has_moved_in;
    struct watch_path overflow; /* The times of the lost events. */
    char events[16384];
};

const char *meshsync_folder_watch_text(int32_t watch)
{
    switch (watch) {
    case MESHSYNC_FOLDER_WATCHED: return "";
    case MESHSYNC_FOLDER_NO_WATCHES:
        return "inotify watches have run out, so changes are found late, by scanning: raise "
               "fs.inotify.max_user_watches with sysctl, or ignore large directory trees";
    case MESHSYNC_FOLDER_NO_INSTANCE:
        return "inotify instances have run out, so changes are found late, by scanning: raise "
               "fs.inotify.max_user_instances with sysctl, and check 'ulimit -n'";
    default:
        return "inotify cannot watch a directory, so changes are found late, by scanning: check "
               "the free memory and the security policy";
    }
}

void msy_folder_watch_open(struct msy_folder *folder)
{
    folder->watch = msy_new(folder->alloc, sizeof *folder->watch);
    (void)msy_rows_check(&folder->rows, folder->watch != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY,
                         NULL);
    folder->scan_ms = 0;
}

static void watch_drop(struct msy_folder *folder, uint32_t index)
{
    struct msy_folder_watch *watch = folder->watch;
    msy_free(folder->alloc, watch->paths[index].local, strlen(watch->paths[index].local) + 1);
    watch->count--;
    watch->has_moved_in &= watch->count > 0;
    watch->paths[index] = watch->paths[watch->count];
    watch->hashes[index] = watch->hashes[watch->count];
}

void msy_folder_watch_close(struct msy_folder *folder)
{
    while (folder->watch != NULL && folder->watch->count > 0) {
        watch_drop(folder, 0);
    }
    msy_free(folder->alloc, folder->watch, sizeof *folder->watch);
    msy_inherit_close(folder->inotify);
    folder->watch = NULL;
    folder->inotify = -1;
}

static struct watch_path *watch_find(struct msy_folder_watch *watch, const char *local)
{
    const uint32_t hash = msy_crc32c(0, local, strlen(local));
    for (uint32_t i = watch->count; i-- > 0;) {
        if (watch->hashes[i] == hash && strcmp(watch->paths[i].local, local) == 0) {
            return &watch->paths[i];
        }
    }
    return NULL;
}

bool msy_folder_is_unsettled(const struct msy_folder *folder, const char *local)
{
    const struct msy_folder_watch *watch = folder->watch;
    for (uint32_t i = 0; i < watch->count && watch->has_moved_in; i++) {
        const size_t len = watch->paths[i].is_moved_in ? strlen(watch->paths[i].local) : 0;
        if (len > 0 && strncmp(local, watch->paths[i].local, len) == 0 && local[len] == '/') {
            return true;
        }
    }
    return watch_find(folder->watch, local) != NULL;
}

const char *msy_folder_unsettled_at(const struct msy_folder *folder, uint32_t index,
                                    uint64_t *age_ms)
{
    if (index >= folder->watch->count) {
        return NULL;
    }
    *age_ms = msy_clock_mono_ms() - folder->watch->paths[index].first_ms;
    return folder->watch->paths[index].local;
}

bool msy_folder_has_lost_events(const struct msy_folder *folder)
{
    return folder->watch->has_overflowed;
}

static void watch_overflow(struct msy_folder_watch *watch, uint64_t now_ms)
{
    watch->overflow.first_ms = watch->has_overflowed ? watch->overflow.first_ms : now_ms;
    watch->overflow.last_ms = now_ms;
    watch->has_overflowed = true;
}

static void watch_note(struct msy_folder *folder, const char *local, uint32_t mask, uint64_t now_ms)
{
    struct msy_folder_watch *watch = folder->watch;
    struct watch_path *path = watch_find(watch, local);
    struct msy_disk_stamp stamp;
    if (path == NULL) {
        /* Most renames are the folder's own. */
        if ((mask & IN_MOVE) != 0 && (mask & IN_ISDIR) == 0 && !watch->has_overflowed &&
            msy_folder_is_as_recorded(folder, local)) {
            return;
        }
        const char *database = msy_database_stem(folder, local);
        if (((mask & IN_MODIFY) != 0 || database != NULL) && folder->progress.totals.open > 0) {
            struct msy_folder_record record;
            (void)msy_folder_record_at(&folder->rows, database != NULL ? database : local, &record);
            if (record.wait == MSY_WAIT_OPEN) {
                return; /* It is examined when it is closed, and with the other problems. */
            }
        }
        const size_t len = strlen(local);
        char *copy =
            watch->count < MSY_FOLDER_UNSETTLED_MAX ? msy_new(folder->alloc, len + 1) : NULL;
        if (copy == NULL) {
            watch_overflow(watch, now_ms);
            return;
        }
        watch->hashes[watch->count] = msy_crc32c(0, local, len);
        path = &watch->paths[watch->count++];
        *path = (struct watch_path){.local = memcpy(copy, local, len + 1), .first_ms = now_ms};
    }
    path->last_ms = now_ms;
    path->is_directory |= (mask & IN_ISDIR) != 0;
    path->is_moved_in |= (mask & IN_ISDIR) != 0 && (mask & IN_MOVED_TO) != 0;
    watch->has_moved_in |= path->is_moved_in;
    if ((mask & (IN_CREATE | IN_MODIFY)) != 0) {
        /* A new file that already has data is a hard link, or its IN_MODIFY follows. */
        path->is_open =
            path->is_open || (msy_disk_stat(&folder->disk, local, &stamp) == 0 &&
                              S_ISREG(stamp.mode) && (stamp.size == 0 || (mask & IN_MODIFY) != 0));
    } else if ((mask & IN_ATTRIB) == 0) {
        path->is_open = false;
    }
}

static void watch_event(struct msy_folder *folder, const struct inotify_event *event,
                        const char *name, uint64_t now_ms)
{
    uint8_t number[4];
    meshsync_bytes directory;
    msy_put_be32(number, (uint32_t)event->wd);
    const meshsync_bytes key = msy_bytes(number, sizeof number);
    if ((event->mask & (IN_Q_OVERFLOW | IN_UNMOUNT | IN_MOVE_SELF)) != 0) {
        watch_overflow(folder->watch, now_ms);
        folder->old_ms = 0;
    } else if ((event->mask & IN_IGNORED) != 0) {
        msy_rows_delete(&folder->rows, MSY_ROW_WATCH, key);
    } else if (event->len > 0 && msy_rows_get(&folder->rows, MSY_ROW_WATCH, key, &directory)) {
        const char *local = msy_rows_join(&folder->rows, (const char *)directory.data, name);
        if (!msy_file_path_is_safe(local)) {
            folder->old_ms = directory.len > 0 ? 0 : folder->old_ms; /* Not for the marker. */
        } else if (!msy_folder_is_ignored(folder, local, (event->mask & IN_ISDIR) != 0)) {
            watch_note(folder, local, event->mask, now_ms);
        }
    }
}

static void watch_read(struct msy_folder *folder)
{
    char *events = folder->watch->events;
    const uint64_t now_ms = msy_clock_mono_ms();
    ssize_t len = folder->inotify >= 0;
    folder->watched_ms = msy_clock_unix_ms();
    for (int i = 0; i < WATCH_READS && len > 0; i++) {
        len = read(folder->inotify, events, sizeof folder->watch->events);
        msy_disk_close_parents(&folder->disk);
        for (size_t at = 0; (ssize_t)at < len && msy_folder_yield(folder);) {
            struct inotify_event event;
            memcpy(&event, events + at, sizeof event);
            watch_event(folder, &event, events + at + sizeof event, now_ms);
            at += sizeof event + event.len;
        }
    }
}

static uint64_t watch_settled_ms(const struct msy_folder *folder, const struct watch_path *path)
{
    uint64_t due_ms = path->last_ms + (path->is_open        ? MSY_FOLDER_IDLE_MS
                                       : folder->is_hurried ? 0
                                                            : MSY_FOLDER_CLOSED_MS);
    msy_folder_due(&due_ms, path->first_ms + WATCH_PATIENCE_MS);
    if (!folder->is_hurried && due_ms < folder->capture.rest_ms) {
        return folder->capture.rest_ms;
    }
    return folder->capture.began_ms != 0 ? 0 : due_ms;
}

/* Returns when to queue the settled paths. The first waits up to a second for the others, so that
 * related changes form one transaction. */
static uint64_t watch_due_ms(const struct msy_folder *folder)
{
    const struct msy_folder_watch *watch = folder->watch;
    uint64_t first_ms = UINT64_MAX;
    uint64_t last_ms = 0;
    if (watch->has_overflowed) {
        first_ms = watch_settled_ms(folder, &watch->overflow);
        return folder->is_hurried || first_ms > folder->scan_earliest_ms ? first_ms
                                                                         : folder->scan_earliest_ms;
    }
    for (uint32_t i = 0; i < watch->count; i++) {
        const uint64_t due_ms = watch_settled_ms(folder, &watch->paths[i]);
        msy_folder_due(&first_ms, due_ms);
        last_ms = due_ms > last_ms ? due_ms : last_ms;
    }
    if (watch->count == 0 || folder->is_hurried) {
        return first_ms;
    }
    msy_folder_due(&last_ms, first_ms + MSY_FOLDER_IDLE_MS);
    return last_ms;
}

static void watch_scan(struct msy_folder *folder, uint64_t now_ms)
{
    folder->watch->has_overflowed = false;
    folder->watch_state = MESHSYNC_FOLDER_WATCHED;
    if (folder->inotify < 0) {
        folder->inotify = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
        msy_inherit_register(folder->inotify);
    }
    msy_folder_scan(folder, "");
    msy_permissions_expire(folder);
    const uint64_t end_ms = msy_clock_mono_ms();
    folder->scan_earliest_ms = end_ms + WATCH_SCAN_REST * (end_ms - now_ms);
    folder->scan_ms = folder->scan_earliest_ms + WATCH_SCAN_MS;
}

/* Spares the last files of a renamed directory the wait that would part them from the others. */
static void watch_close_files(struct msy_folder *folder, const char *directory)
{
    char prefix[MSY_FILE_KEY_PREFIX_BYTES + 1];
    (void)snprintf(prefix, sizeof prefix, "%s/", directory);
    for (struct msy_row row = {.kind = MSY_ROW_CHANGED, .prefix = msy_key_name(prefix)};
         msy_folder_next(folder, &row);) {
        msy_folder_add_flags(folder, &row, MSY_QUEUED_CLOSED);
    }
}

uint64_t msy_folder_watch_step(struct msy_folder *folder)
{
    struct msy_folder_watch *watch = folder->watch;
    if (!folder->capture.has_read_events) { /* Later events are no concern of the tag. */
        watch_read(folder);
    }
    folder->capture.has_read_events = folder->capture.began_ms != 0;
    const uint64_t now_ms = msy_clock_mono_ms();
    const bool is_due = now_ms >= watch_due_ms(folder);
    const bool scans = now_ms >= folder->scan_ms || (is_due && watch->has_overflowed);
    if (scans) {
        watch_scan(folder, now_ms);
    }
    for (uint32_t i = watch->count; (is_due || scans) && i-- > 0 && msy_folder_yield(folder);) {
        const struct watch_path *path = &watch->paths[i];
        if (now_ms >= watch_settled_ms(folder, path)) {
            if (path->is_directory && !scans) {
                msy_folder_scan(folder, path->local);
            }
            if (path->is_moved_in) {
                watch_close_files(folder, path->local);
            }
            msy_folder_check(folder, path->local,
                             path->is_open ? MSY_QUEUED_OPEN : MSY_QUEUED_CLOSED);
            watch_drop(folder, i);
        }
    }
    if (folder->watch_state != MESHSYNC_FOLDER_WATCHED || folder->disk.is_remote ||
        folder->disk.copies_links) {
        msy_folder_due(&folder->scan_ms, folder->scan_earliest_ms + WATCH_POLL_MS);
    }
    return watch_due_ms(folder);
}
