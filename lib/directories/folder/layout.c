/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the marker, converts between the layouts, and keeps directories out of the data. */
#include "folder/layout.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "folder/old.h"
#include "folder/patterns.h"
#include "folder/serial.h"
#include "folder/work.h"
#include "fs/fs.h"
#include "fs/tree.h"
#include "secure/crypto.h"

enum {
    LAYOUT_SYNCED_FILES = 16,      /* Further copies share one sync of the file system. */
    LAYOUT_SPARE_BYTES = 64 << 20, /* Stay free for the node's stores. */
    LAYOUT_ASKED_MS = 600 * 1000,  /* Time to copy a file that was decrypted on request. */
    LAYOUT_REST = 20               /* Files that must stay take this fraction of the time. */
};

void msy_layout_locate(struct msy_folder *folder, const char *home, bool is_encrypted)
{
    struct msy_disk *disk = &folder->disk;
    const bool is_given = folder->work_dir[0] != 0;
    /* A folder that is added again after a repair gets the same name. Nodes may share work_dir. */
    const meshsync_bytes parts[] = {msy_bytes(folder->space_id, sizeof folder->space_id),
                                    msy_bytes(folder->id, is_given ? 8 : 0),
                                    msy_key_name(folder->collection)};
    uint8_t hash[16];
    char name[2 * sizeof hash + 1];
    msy_hash(hash, sizeof hash, parts, 3);
    msy_hex_encode(name, hash, sizeof hash);
    home = is_given ? folder->work_dir : home;
    const size_t len = strlen(home);
    if (snprintf(disk->work_path, sizeof disk->work_path, "%s%swork-%s" MSY_FOLDER_META, home,
                 len > 0 && home[len - 1] == '/' ? "" : "/", name) >= (int)sizeof disk->work_path) {
        disk->work_path[0] = 0;
    }
    disk->is_sealed = is_encrypted && !is_given;
}

int msy_layout_mark(struct msy_folder *folder, uint64_t serial)
{
    struct msy_disk *disk = &folder->disk;
    char marker[MSY_FOLDER_MARKER_BYTES];
    msy_folder_marker(folder, marker);
    disk->wants_marker_file = disk->has_marker_file;
    int result = msy_disk_prepare(disk);
    if (result == 0 && (disk->has_marker_file || serial != msy_serial_read(folder))) {
        result = msy_serial_put(folder, serial, true);
    }
    if (result == 0 && !disk->has_marker_file) {
        result = msy_disk_write(disk, MSY_FOLDER_META "/.gitignore", "*\n");
        result = result == 0 ? msy_disk_write(disk, MSY_FOLDER_MARKER, marker) : result;
    }
    return result;
}

void msy_layout_share_old(struct msy_folder *folder)
{
    for (struct msy_row row = {.kind = MSY_ROW_OLD}; msy_folder_next(folder, &row);) {
        struct msy_folder_old old;
        msy_folder_old_decode(&folder->rows, row.key, row.value, &old);
        if (!msy_folder_old_is_shed(&old)) {
            (void)msy_folder_share(folder, &old.copy,
                                   msy_folder_slot(folder, MSY_FOLDER_OLD, old.slot));
        }
    }
}

/* ---- Emptying the temporary directory ---- */

struct layout_pass {
    struct msy_folder *folder;
    uint64_t copied;
    bool removes; /* The copies are durable. */
};

static bool layout_fits(const struct msy_folder *folder, uint64_t size)
{
    struct statvfs found;
    return fstatvfs(folder->disk.work, &found) != 0 || found.f_blocks == 0 ||
           found.f_bavail * found.f_frsize >
               folder->progress.totals.old_bytes + size + LAYOUT_SPARE_BYTES;
}

/* After a failure, the file stays where it is. */
static int layout_take_out(void *user, int dir_fd, const char *name)
{
    struct layout_pass *pass = user;
    struct msy_folder *folder = pass->folder;
    struct msy_disk *disk = &folder->disk;
    struct msy_folder_old old = {.slot = 0};
    struct msy_disk_stamp stamp, copy;
    meshsync_bytes value;
    uint8_t key[8];
    if (!msy_folder_yield(folder) || msy_disk_stat_at(dir_fd, name, &stamp) != 0 ||
        meshsync_hex_parse(name, key, sizeof key, NULL) != MESHSYNC_OK) {
        return 0;
    }
    const char *path = msy_rows_join(&folder->rows, MSY_FOLDER_OLD, name);
    if (msy_rows_get(&folder->rows, MSY_ROW_OLD, msy_bytes(key, sizeof key), &value)) {
        msy_folder_old_decode(&folder->rows, msy_bytes(key, sizeof key), value, &old);
    } else if (msy_folder_ok(folder) &&
               (folder->is_erasing || msy_folder_old_is_expired(msy_get_be64(key)))) {
        return msy_fs_remove_tree(dir_fd, name);
    }
    if (!msy_folder_ok(folder) || msy_disk_is_open(disk, path, false)) {
        return 0;
    }
    const bool is_sealed = pass->removes && msy_folder_old_is_shed(&old);
    if (old.slot != 0 && ((stamp.size != old.copy.stamp.size && !is_sealed) ||
                          stamp.mtime_ns != old.copy.stamp.mtime_ns)) {
        folder->old_ms = 0; /* The review decides whether a program has written to it. */
    } else if (is_sealed) {
        (void)unlinkat(dir_fd, name, 0);
    } else if (disk->is_sealed && (stamp.size > 0 || !msy_work_is_temporary(disk, path))) {
        /* A file that the user has asked for has no ctime in its row. */
        if (!pass->removes && old.slot != 0 && stamp.size > 0 &&
            (old.copy.stamp.ctime_ns != 0 ||
             (uint64_t)(stamp.ctime_ns / 1000000) + LAYOUT_ASKED_MS < msy_clock_unix_ms())) {
            msy_folder_old_seal(folder, &old);
            pass->copied++;
        }
    } else if (!pass->removes && layout_fits(folder, stamp.size)) {
        (void)msy_work_copy(disk->alloc, disk->temporary, disk->work, path,
                            ++pass->copied <= LAYOUT_SYNCED_FILES);
        (void)msy_folder_share(folder, &old.copy, path); /* It may have been renamed. */
    } else if (pass->removes &&
               msy_disk_stat_at(disk->work, path + sizeof MSY_FOLDER_META, &copy) == 0 &&
               copy.size == stamp.size) {
        const char *former = msy_folder_absolute(folder, path);
        if (unlinkat(dir_fd, name, 0) == 0 && msy_folder_is_shared(&old.copy)) {
            (void)msy_folder_share(folder, &old.copy, path);
            (void)msy_cstore_copy_forget(folder->contents, &old.copy.content.root, former);
        }
    }
    return 0;
}

static int layout_refuse(void *user, int dir_fd, const char *name)
{
    (void)dir_fd;
    /* At the top, only a slot holds the user's files. */
    return user == NULL || strspn(name, "0123456789abcdef") == 16 ? ENOTEMPTY : 0;
}

void msy_layout_remove_temporary(struct msy_disk *disk)
{
    if (disk->has_marker_file && disk->temporary >= 0 &&
        msy_fs_each(disk->temporary, "old", layout_refuse, NULL) == 0 &&
        msy_fs_each(disk->temporary, "new", layout_refuse, NULL) == 0 &&
        msy_fs_each(disk->temporary, ".", layout_refuse, disk) == 0) {
        (void)msy_fs_remove_tree(disk->root, MSY_FOLDER_TEMPORARY);
        msy_work_open(disk);
    }
}

static int layout_empty(struct msy_folder *folder, int directory)
{
    struct layout_pass pass = {.folder = folder};
    msy_folder_close_snapshot(folder);
    const int result = directory >= 0 ? msy_fs_each(directory, "old", layout_take_out, &pass) : 0;
    pass.removes = result == 0 && pass.copied > 0 && msy_folder_save(folder) &&
                   (pass.copied <= LAYOUT_SYNCED_FILES || msy_work_sync(&folder->disk) == 0);
    return pass.removes ? msy_fs_each(directory, "old", layout_take_out, &pass) : result;
}

void msy_layout_clean(struct msy_folder *folder)
{
    struct msy_disk *disk = &folder->disk;
    const uint64_t began_ms = msy_clock_mono_ms();
    if (!disk->has_marker_file || !disk->is_split ||
        (began_ms < folder->layout_ms && !folder->is_erasing && !folder->is_hurried)) {
        return;
    }
    int result = 0;
    if (folder->is_erasing || !folder->layout_ms) { /* A crash, or a later encryption. */
        (void)msy_fs_remove_tree(disk->work, "new");
        (void)mkdirat(disk->work, "new", 0700);
        result = disk->is_sealed ? layout_empty(folder, disk->work) : 0;
        folder->layout_ms = 1;
    }
    result = result == 0 ? layout_empty(folder, disk->temporary) : result;
    if (!msy_rows_check_errno(&folder->rows, result, "clean " MSY_FOLDER_TEMPORARY) ||
        disk->temporary < 0) {
        return;
    }
    if (msy_fs_each(disk->temporary, "old", layout_refuse, NULL) != 0) {
        folder->layout_ms = began_ms + LAYOUT_REST * (msy_clock_mono_ms() - began_ms);
    }
    msy_layout_remove_temporary(disk);
}

/* ---- Converting ---- */

static int layout_bring_in(void *user, int dir_fd, const char *name)
{
    struct msy_folder *folder = user;
    (void)dir_fd;
    return msy_folder_yield(folder)
               ? msy_work_recall(&folder->disk, msy_rows_join(&folder->rows, MSY_FOLDER_OLD, name))
               : ECANCELED;
}

/* The directory .meshsync becomes the temporary one, or the reverse. A crash leaves at worst a
 * folder without a marker, which resumes by itself. */
void msy_layout_convert(struct msy_folder *folder, bool to_marker_file)
{
    struct msy_disk *disk = &folder->disk;
    int result = 0;
    int fd = -1;
    if (disk->has_marker_file == to_marker_file) {
        return;
    }
    const uint64_t serial = msy_serial_read(folder);
    if (to_marker_file || disk->work >= 0) {
        msy_patterns_mirror(folder);
    }
    disk->wants_marker_file = disk->is_split = true;
    msy_folder_put_settings(folder);
    if (!msy_folder_save(folder)) {
        return;
    }
    if (to_marker_file) {
        result = msy_disk_move_directory(disk, MSY_FOLDER_META, MSY_FOLDER_TEMPORARY);
    } else {
        result = disk->work >= 0 ? msy_fs_each(disk->work, "old", layout_bring_in, folder) : 0;
        result = result == 0 ? msy_work_base(disk, MSY_FOLDER_NEW, true, &fd) : result;
        result = result == 0 ? msy_disk_remove(disk, MSY_FOLDER_META, false) : result;
        result = result == 0 ? msy_disk_move_directory(disk, MSY_FOLDER_TEMPORARY, MSY_FOLDER_META)
                             : result;
    }
    msy_work_open(disk);
    if (msy_rows_check_errno(&folder->rows, result == 0 ? msy_layout_mark(folder, serial) : result,
                             "convert " MSY_FOLDER_META)) {
        msy_patterns_mirror(folder);
        msy_layout_share_old(folder);
        msy_folder_put_settings(folder);
    }
    if (!to_marker_file && msy_folder_save(folder)) {
        (void)msy_rows_check_errno(&folder->rows, msy_fs_remove_tree(AT_FDCWD, disk->work_path),
                                   "delete the working directory");
    }
}
