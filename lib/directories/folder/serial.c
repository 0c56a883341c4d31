/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes a directory or a node that was restored, and dates the directory's files. */
#include "folder/serial.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "fs/fs.h"
#include "secure/crypto.h"

/* The file's mtime is set this far before the time in it, which no copy does by chance. Archives
 * and file systems may round it down by as much again. */
enum { SERIAL_BACKDATED_MS = 2000 };
enum { SERIAL_BYTES = 12, SERIAL_TEXT_BYTES = MSY_FOLDER_MARKER_BYTES + 2 * SERIAL_BYTES + 2 };

/* Follows the serial, which says nothing about another collection. */
static uint32_t serial_tag(const struct msy_folder *folder)
{
    return msy_crc32c(msy_get_be32(folder->space_id), folder->collection,
                      strlen(folder->collection));
}

static const char *serial_path(const struct msy_folder *folder)
{
    return folder->disk.has_marker_file ? MSY_FOLDER_META : MSY_FOLDER_SERIAL;
}

/* A marker file has the serial in its second line, in hex. */
uint64_t msy_serial_read(struct msy_folder *folder)
{
    char text[SERIAL_TEXT_BYTES] = "";
    uint8_t serial[SERIAL_BYTES];
    size_t len = 0;
    const int result =
        msy_disk_read(&folder->disk, serial_path(folder), text, sizeof text - 2, &len);
    (void)msy_rows_check_errno(&folder->rows, result == ENOENT ? 0 : result,
                               "read " MSY_FOLDER_META);
    memcpy(serial, text, sizeof serial);
    char *line = text + strcspn(text, "\n") + 1;
    line[strcspn(line, "\n")] = 0;
    if (folder->disk.has_marker_file &&
        meshsync_hex_parse(line, serial, sizeof serial, NULL) != MESHSYNC_OK) {
        return 0;
    }
    return msy_get_be32(serial + 8) == serial_tag(folder) ? msy_get_be64(serial) : 0;
}

/* Returns the Unix time at which the directory was last synced, or copied with its mtimes. Returns
 * 0 if its mtimes may be those of a copy. */
static uint64_t serial_date(struct msy_folder *folder, uint64_t serial)
{
    struct msy_disk_stamp stamp;
    if (serial == 0 || msy_disk_stat(&folder->disk, serial_path(folder), &stamp) != 0) {
        return 0;
    }
    const uint64_t age_ms =
        (serial >> MSY_FOLDER_SLOT_SHIFT) - (uint64_t)(stamp.mtime_ns / 1000000);
    return age_ms - SERIAL_BACKDATED_MS <= SERIAL_BACKDATED_MS
               ? (uint64_t)(stamp.ctime_ns / 1000000)
               : 0;
}

int msy_serial_put(struct msy_folder *folder, uint64_t number, bool is_new)
{
    const bool is_marker = folder->disk.has_marker_file;
    const uint64_t ms = (number >> MSY_FOLDER_SLOT_SHIFT) - SERIAL_BACKDATED_MS;
    const bool is_added = folder->progress.store_id == 0;
    /* The mtime of a new folder's marker is the time from which files count as new. That is now,
     * unless the marker replaces one that dates the directory's last sync. */
    const uint64_t mtime_ms = is_added ? serial_date(folder, number) : number != 0 ? ms : 0;
    const struct timespec times[] = {{.tv_nsec = UTIME_OMIT}, msy_clock_timespec(mtime_ms)};
    char text[SERIAL_TEXT_BYTES] = "";
    uint8_t serial[SERIAL_BYTES];
    int fd = -1;
    msy_put_be64(serial, number);
    msy_put_be32(serial + 8, serial_tag(folder));
    msy_folder_marker(folder, text);
    msy_hex_encode(text + strlen(text), serial, sizeof serial);
    text[strlen(text)] = '\n';
    int result = msy_disk_open(&folder->disk, serial_path(folder),
                               O_WRONLY | (is_new || !is_marker ? O_CREAT : 0), &fd);
    if (result != 0) {
        return result;
    }
    result = msy_fs_write(fd, is_marker ? msy_key_name(text) : msy_bytes(serial, sizeof serial));
    if (is_new && is_marker) {
        (void)fchmod(fd, 0644); /* Other users can copy the folder. */
    }
    if (mtime_ms != 0) {
        (void)futimens(fd, times); /* After a failure, a merge only holds more files. */
    }
    result = result == 0 ? msy_fs_sync_data(fd) : result;
    (void)close(fd);
    return result == 0 && (is_new || folder->progress.serial == 0)
               ? msy_disk_sync_parents(&folder->disk, serial_path(folder))
               : result;
}

/* The stored `serial` must never exceed the file's, nor the file's the stored `next_slot`. */
void msy_serial_write(struct msy_folder *folder, bool renews)
{
    struct msy_folder_progress *progress = &folder->progress;
    if ((progress->serial == progress->next_slot && !renews) ||
        msy_serial_read(folder) < progress->serial) {
        return;
    }
    if (folder->saved.next_slot != progress->next_slot) {
        msy_folder_put_settings(folder);
        (void)msy_folder_save(folder);
    }
    if (msy_folder_ok(folder) && msy_serial_put(folder, progress->next_slot, false) == 0) {
        progress->serial = progress->next_slot;
        msy_folder_put_settings(folder);
    }
}

/* Returns the Unix time after which a file must have been written to count as new. */
static uint64_t serial_new_from(struct msy_folder *folder, uint64_t serial, uint64_t now_ms)
{
    const struct msy_folder_progress *progress = &folder->progress;
    const uint64_t date_ms = serial_date(folder, serial);
    struct msy_disk_stamp marker;
    if (date_ms != 0 ||
        msy_disk_stat(&folder->disk,
                      folder->disk.has_marker_file ? MSY_FOLDER_META : MSY_FOLDER_MARKER,
                      &marker) != 0) {
        return date_ms != 0 ? date_ms : now_ms;
    }
    const uint64_t marked_ms = (uint64_t)(marker.mtime_ns / 1000000);
    if (progress->store_id == 0) {
        return marked_ms; /* The folder was added then. */
    }
    const bool is_arriving = folder->has_worked && serial < progress->serial &&
                             marked_ms > serial >> MSY_FOLDER_SLOT_SHIFT;
    return now_ms + (is_arriving ? MSY_FOLDER_COPY_PAUSE_MS : 0);
}

bool msy_serial_check(struct msy_folder *folder, uint64_t store_id, uint64_t gap_ms)
{
    struct msy_folder_progress *progress = &folder->progress;
    const uint64_t serial = msy_serial_read(folder);
    /* What an older directory lacks was not deleted here, and what an older node lacks was not
     * deleted by peers. */
    const bool is_old_copy = serial < progress->serial;
    const bool is_old_node =
        serial > progress->next_slot ||
        (progress->store_id != 0 &&
         (progress->store_id != store_id || (gap_ms != 0 && gap_ms != progress->gap_ms)));
    if (!folder->is_recovered) {
        folder->has_new_mtimes |= serial != 0 && serial_date(folder, serial) == 0;
    }
    if (!msy_folder_ok(folder) || (!is_old_copy && !is_old_node && progress->store_id != 0)) {
        return false;
    }
    if (serial == 0 && !msy_folder_attach(folder)) {
        return false; /* The marker has just been deleted, which is no sign of a copy. */
    }
    const uint64_t now_ms = msy_clock_unix_ms();
    const uint64_t now_slot = now_ms << MSY_FOLDER_SLOT_SHIFT;
    for (enum msy_row_kind kind = MSY_ROW_RECORD; kind < MSY_ROW_PERMISSIONS; kind++) {
        if (kind != MSY_ROW_DELETED) {
            msy_folder_clear(folder, kind);
        }
    }
    progress->totals = (struct msy_folder_totals){.old_bytes = progress->totals.old_bytes};
    progress->copy_ms = serial_new_from(folder, serial, now_ms);
    progress->merge_ms = now_ms;
    progress->awaits_peer |= is_old_node;
    progress->may_be_ahead = serial != 0 && (is_old_node || progress->store_id == 0);
    progress->store_id = store_id;
    progress->gap_ms = gap_ms;
    progress->erasure = 0; /* The directory may have brought erased files in .meshsync/old. */
    progress->serial = 0;
    progress->next_slot = serial > progress->next_slot ? serial : progress->next_slot;
    progress->next_slot = now_slot > progress->next_slot ? now_slot : progress->next_slot + 1;
    msy_folder_put_settings(folder);
    if (is_old_copy) {
        /* A running node can see the serial long before the last file of the copy. */
        folder->copying_ms = msy_clock_mono_ms() + MSY_FOLDER_COPYING_MS;
    }
    if (is_old_copy && !folder->is_refilling) {
        msy_folder_notify(folder,
                          "the directory is an older copy, and is being brought up to date");
    }
    return true;
}
