/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes a folder's directory and mount, and waits until a rebuild has come to rest. */
#include "folder/rebuild.h"

#include <errno.h>
#include <sys/statvfs.h>

#include <meshsync/version.h>

#include "folder/layout.h"
#include "folder/past.h"
#include "folder/serial.h"
#include "fs/identity.h"
#include "fs/kernel.h"
#include "fs/tree.h"
#include "secure/crypto.h"

enum {
    REBUILD_QUIET_MS = 10000,  /* Without a new file for this long, a rebuild has ended. */
    REBUILD_REMOVAL_MS = 1500, /* A new marker would make a running 'rm -r' fail. */
    REBUILD_TICK_MS = 10,      /* The kernel's file clock lags by up to this much. */
    REBUILD_REST = 5,          /* A survey is followed by a pause of this many times its time. */
    REBUILD_PATH_BYTES = 2048, /* A survey skips longer paths. */
    REBUILD_DEPTH = 64         /* Each level takes a descriptor. */
};

/* Returns 0 if the identity is unknown. An inode alone is reused at once. */
static uint64_t rebuild_identify(const char *path, bool needs_birth)
{
    struct statvfs system;
    struct stat found;
    int64_t birth_ns = 0;
    uint8_t key[16];
    msy_fs_get_birth(path, &birth_ns);
    if (stat(path, &found) != 0 || statvfs(path, &system) != 0 || (needs_birth && birth_ns == 0)) {
        return 0;
    }
    msy_put_be64(key, found.st_ino);
    msy_put_be64(key + 8, (uint64_t)birth_ns ^ system.f_fsid);
    return msy_hash_short(key, msy_key_name(needs_birth ? "" : path)) | 1;
}

static uint64_t rebuild_mount(struct msy_folder *folder)
{
    char *resolved = msy_rows_take(&folder->rows, MESHSYNC_FILE_PATH_BYTES_MAX);
    const char *path = resolved != NULL ? msy_fs_realpath(folder->directory, resolved) : NULL;
    if (path == NULL) {
        return 0;
    }
    /* A link that has replaced the directory must not publish its target. */
    const uint64_t place = (uint64_t)msy_crc32c(0, path, strlen(path)) << 1;
    for (struct stat above; path[0] != 0 && !msy_fs_is_mount_root(path) &&
                            stat(msy_rows_join(&folder->rows, path, ".."), &above) == 0 &&
                            above.st_dev == folder->disk.device;) {
        path = msy_folder_parent(folder, path);
    }
    const uint64_t mount = rebuild_identify(path[0] != 0 ? path : "/", false);
    return mount != 0 ? mount ^ place : 0;
}

void msy_rebuild_note(struct msy_folder *folder)
{
    struct msy_folder_progress *progress = &folder->progress;
    const uint64_t directory = rebuild_identify(folder->directory, true);
    const uint64_t mount = rebuild_mount(folder);
    folder->rebuild = (struct msy_folder_rebuild){0};
    /* The disk may have gone meanwhile. */
    if ((directory != progress->directory_id || mount != progress->mount_id) &&
        msy_folder_attach(folder)) {
        progress->directory_id = directory;
        progress->mount_id = mount;
        msy_folder_put_settings(folder);
    }
}

struct rebuild_survey {
    uint64_t entries, files;
    bool has_new;      /* A file was written after the last sync. */
    bool has_outdated; /* An earlier file has been replaced or deleted since. */
    char path[REBUILD_PATH_BYTES];
};

static void rebuild_date(struct msy_folder *folder, struct rebuild_survey *survey,
                         const struct msy_disk_stamp *stamp)
{
    struct msy_folder_record record;
    survey->files++;
    if (stamp->mtime_ns / 1000000 + REBUILD_TICK_MS >
        (int64_t)(folder->progress.serial >> MSY_FOLDER_SLOT_SHIFT)) {
        survey->has_new = true;
    } else if (!survey->has_outdated && !msy_folder_is_ignored(folder, survey->path, false)) {
        const struct msy_folder_copy *copy =
            msy_folder_record_at(&folder->rows, survey->path, &record);
        survey->has_outdated = copy != NULL ? stamp->mtime_ns < copy->stamp.mtime_ns
                                            : msy_past_read(folder, record.key, 1).exists;
    }
}

/* NOLINTNEXTLINE(misc-no-recursion): REBUILD_DEPTH limits the depth. */
static void rebuild_walk(struct msy_folder *folder, struct rebuild_survey *survey, int depth)
{
    const size_t len = strlen(survey->path);
    DIR *listing = NULL;
    int result = msy_disk_list(&folder->disk, survey->path, &listing);
    for (const char *name; result == 0 && msy_folder_yield(folder) &&
                           (name = msy_disk_next(listing, &result)) != NULL;) {
        struct msy_disk_stamp stamp;
        if (len + strlen(name) + 2 > sizeof survey->path ||
            msy_disk_stat_at(dirfd(listing), name, &stamp) != 0) {
            continue;
        }
        survey->entries++;
        survey->path[len] = '/';
        memcpy(survey->path + len + (len > 0), name, strlen(name) + 1);
        if (S_ISDIR(stamp.mode) && depth < REBUILD_DEPTH) {
            rebuild_walk(folder, survey, depth + 1);
        } else if (msy_file_path_is_safe(survey->path)) {
            rebuild_date(folder, survey, &stamp);
        }
    }
    if (listing != NULL) {
        (void)closedir(listing);
    }
}

static bool rebuild_pause(struct msy_folder *folder, int32_t state, const char *reason)
{
    folder->state = state;
    (void)msy_fail(&folder->reason, MESHSYNC_E_STATE, "%s", reason);
    return false;
}

static bool rebuild_await_disk(struct msy_folder *folder)
{
    folder->rebuild = (struct msy_folder_rebuild){0};
    return rebuild_pause(folder, MESHSYNC_FOLDER_UNMOUNTED,
                         "the directory is missing, empty or on another disk: mount its disk, add "
                         "the folder at its new path if it has moved, or restore the files to fill "
                         "it or approve the folder to sync it as it is");
}

/* A renamed directory is still the folder. Its successor may not be meant for peers. */
static int rebuild_find_renamed(void *user, int dir_fd, const char *name)
{
    struct msy_folder *folder = user;
    struct msy_disk_stamp marker;
    msy_rows_reset(&folder->rows);
    const char *path =
        msy_rows_join(&folder->rows, msy_rows_join(&folder->rows, folder->directory, ".."), name);
    if (msy_disk_stat_at(dir_fd, msy_rows_join(&folder->rows, name, MSY_FOLDER_META), &marker) !=
            0 ||
        rebuild_identify(path, true) != folder->progress.directory_id) {
        return 0;
    }
    folder->state = MESHSYNC_FOLDER_UNMOUNTED;
    (void)msy_fail(&folder->reason, MESHSYNC_E_STATE,
                   "the folder was renamed to %.40s: add it there, or delete it or approve the "
                   "folder to sync the new directory instead, or remove the folder of space '%s'",
                   name, meshsync_space_name(folder->space->handle));
    return EEXIST;
}

static bool rebuild_has_ended(struct msy_folder *folder, bool is_asked, bool *may_be_backup)
{
    struct msy_folder_rebuild *last = &folder->rebuild;
    const struct msy_folder_progress *progress = &folder->progress;
    const uint64_t now_ms = msy_clock_mono_ms();
    const bool is_same = progress->directory_id != 0 &&
                         progress->directory_id == rebuild_identify(folder->directory, true);
    if (!is_same && (progress->mount_id == 0 || progress->mount_id != rebuild_mount(folder))) {
        return rebuild_await_disk(folder);
    }
    if (!is_same && progress->directory_id != 0 &&
        msy_fs_each(folder->disk.root, "..", rebuild_find_renamed, folder) == EEXIST) {
        return false;
    }
    if (is_asked || now_ms >= last->survey_ms) {
        struct rebuild_survey survey = {.entries = 0};
        rebuild_walk(folder, &survey, 0);
        if (survey.files == 0) {
            return rebuild_await_disk(folder);
        }
        if (last->entries == 0 || survey.entries < last->entries ||
            (!is_same && survey.entries > last->entries)) {
            last->changed_ms = msy_clock_mono_ms();
        }
        last->entries = survey.entries;
        last->survey_ms = now_ms + REBUILD_REST * (msy_clock_mono_ms() - now_ms);
        *may_be_backup = !is_same && (!survey.has_new || survey.has_outdated);
        if (is_asked ||
            now_ms >= last->changed_ms + (is_same ? REBUILD_REMOVAL_MS : REBUILD_QUIET_MS)) {
            return true;
        }
    }
    return rebuild_pause(folder, is_same ? MESHSYNC_FOLDER_WAITING : MESHSYNC_FOLDER_UNMOUNTED,
                         "the directory is being rebuilt: wait until its files stop changing, or "
                         "request a sync of the folder");
}

bool msy_rebuild_resume(struct msy_folder *folder, enum msy_rebuild_request request)
{
    char marker[MSY_FOLDER_MARKER_BYTES];
    bool merges = request == MSY_REBUILD_RESTORE;
    if (!msy_folder_ok(folder) || folder->is_restored) {
        return false;
    }
    if (merges && folder->disk.root < 0 && mkdir(folder->directory, 0777) == 0) {
        (void)msy_folder_attach(folder);
    }
    if (folder->disk.root < 0) {
        return rebuild_await_disk(folder);
    }
    if (msy_disk_read_marker(&folder->disk, marker, sizeof marker) == 0 && marker[0] != 0) {
        return rebuild_pause(folder, MESHSYNC_FOLDER_UNMOUNTED,
                             "the directory has the " MSY_FOLDER_META " of another folder: mount "
                             "its disk, remove this folder, or delete " MSY_FOLDER_META
                             " if it was copied there");
    }
    if (request < MSY_REBUILD_APPROVE &&
        !rebuild_has_ended(folder, folder->is_hurried || request == MSY_REBUILD_SHARE, &merges)) {
        return false;
    }
    /* An earlier serial begins a merge, which deletes nothing. */
    const uint64_t found = msy_serial_read(folder);
    const uint64_t serial = merges && request != MSY_REBUILD_SHARE ? 0
                            : found != 0                           ? found
                                                                   : folder->progress.serial;
    return msy_folder_ok(folder) &&
           msy_rows_check_errno(&folder->rows, msy_layout_mark(folder, serial),
                                "write " MSY_FOLDER_META);
}
