/* SPDX-License-Identifier: Apache-2.0 */
/* Commits logs and databases at intervals, and at once for a tag (docs/internals/folders.md). */
#include "folder/live.h"

#include <fcntl.h>
#include <stdlib.h>

#include "folder/database.h"
#include "folder/linger.h"
#include "folder/versions.h"
#include "fs/fs.h"
#include "system/file_writers.h"

enum {
    MSY_FOLDER_OPEN_MINUTES_MAX = 10, /* Downloads time out sooner, and a log is still recent. */
    LIVE_MINUTE_MS = 60000,
    LIVE_DAY_MS = 24 * 60 * LIVE_MINUTE_MS,
    LIVE_INTERVAL_MS = 10000, /* Between the commits of a log or a database, */
    LIVE_MIB_MS = 5000,       /* plus this for each MiB, because each commit copies it. */
    LIVE_QUIET_MS = 2000,     /* A log that is reopened for each line has ended after this pause. */
    LIVE_STREAK_MS = 7000,    /* The watch reports such a log more often than this. */
    LIVE_WAIT_MS = 1000,      /* How long a tag waits for one writer, */
    LIVE_RETRY_MS = 250,      /* and how long ordinary syncing does. */
    LIVE_POLL_MS = 2,
    LIVE_MINOR_BYTES = 64 << 10, /* Locks and silent logs stay open forever, and are smaller. */
    LIVE_COPY_BYTES = MSY_CHUNK_BYTES_MAX
};

/* Records store these texts, which thus tell the kinds of open files apart. */
#define LIVE_OPEN_TEXT "a program is still writing the file: close it to sync it now"
#define LIVE_IDLE_TEXT                                                                             \
    "a program is still writing the file, so peers may have only a part: close it"
#define LIVE_DATABASE_TEXT                                                                         \
    "a program is still writing the database: close it to sync it now, or open it once if that "   \
    "program has crashed"

static int64_t live_age_ms(const struct msy_disk_stamp *stamp)
{
    return llabs((int64_t)msy_clock_unix_ms() - stamp->mtime_ns / 1000000);
}

static bool live_is_recent(const struct msy_disk_stamp *stamp)
{
    return live_age_ms(stamp) / LIVE_MINUTE_MS < MSY_FOLDER_OPEN_MINUTES_MAX;
}

static bool live_is_open(struct msy_folder *folder, const struct msy_observation *seen)
{
    const struct msy_disk_stamp *stamp = &seen->found.stamp;
    const bool is_active = seen->is_database || live_is_recent(stamp);
    /* A writer may stall for long. Asking about every small file would slow the first scan. */
    const bool is_suspect = is_active || seen->open_ms != 0 || folder->capture.began_ms != 0 ||
                            seen->known != NULL || stamp->size >= LIVE_MINOR_BYTES;
    const bool guess = is_active && (seen->flags & MSY_QUEUED_CLOSED) == 0 &&
                       ((seen->flags & MSY_QUEUED_OPEN) != 0 || seen->open_ms != 0);
    return is_suspect &&
           (seen->is_database || seen->known == NULL ||
            !msy_disk_same(&seen->known->stamp, stamp)) &&
           (seen->fd != NULL ? msy_file_has_writers(*seen->fd, guess)
                             : msy_disk_is_open(&folder->disk, seen->found.local, guess));
}

/* ---- Logs ---- */

/* True if the last synced bytes were in this very file. */
static bool live_has_base(const struct msy_observation *seen)
{
    return seen->known->stamp.inode == seen->found.stamp.inode &&
           seen->known->content.root.size > 0;
}

/* True if the file still has the chunk of `root` at an offset. */
static bool live_has_chunk(struct msy_folder *folder, int fd, const struct msy_content_root *root,
                           uint64_t offset, uint8_t *buffer)
{
    struct msy_tree_item item = {.root = *root};
    struct msy_content_root now = {.size = 0};
    struct msy_cstore_tree tree;
    meshsync_bytes chunk = {buffer, 0};
    const bool is_inline = root->size <= MSY_CONTENT_INLINE_BYTES_MAX;
    msy_cstore_tree_init(&tree, folder->contents, root);
    const bool is_read =
        (is_inline || msy_tree_find(&tree.cursor, offset, 0, &item) == MESHSYNC_OK) &&
        item.root.size <= LIVE_COPY_BYTES &&
        msy_fs_read_at(fd, buffer, item.root.size, item.offset, &chunk.len) == 0 && chunk.len > 0;
    msy_tree_cursor_fini(&tree.cursor);
    if (is_read && is_inline) {
        msy_folder_identify(folder, chunk, &now);
    } else if (is_read) {
        msy_chunks_hash(&chunk, 1, &now.id);
    }
    return is_read && memcmp(now.id, item.root.id, sizeof now.id) == 0;
}

/* True if the file has grown, and the first and last chunks of its synced version are intact. */
static bool live_was_appended(struct msy_folder *folder, const struct msy_observation *seen)
{
    int fd = -1;
    if (seen->known == NULL || !live_has_base(seen) ||
        seen->found.stamp.size <= seen->known->content.root.size ||
        msy_disk_open(&folder->disk, seen->found.local, O_RDONLY, &fd) != 0) {
        return false;
    }
    const struct msy_content_root *root = &seen->known->content.root;
    uint8_t *buffer = msy_rows_take(&folder->rows, LIVE_COPY_BYTES);
    const bool is_intact = buffer != NULL && live_has_chunk(folder, fd, root, 0, buffer) &&
                           live_has_chunk(folder, fd, root, root->size - 1, buffer);
    msy_fs_close(fd);
    return is_intact;
}

static int64_t live_interval_ms(const struct msy_observation *seen)
{
    uint64_t ms = LIVE_INTERVAL_MS + ((seen->found.stamp.size >> 10) * LIVE_MIB_MS >> 10);
    msy_folder_due(&ms, LIVE_DAY_MS);
    return (int64_t)ms;
}

/* A log extends its synced version, or has kept growing for its interval. A checkpoint or a
 * download outgrows that interval. */
static bool live_is_log(struct msy_folder *folder, const struct msy_observation *seen)
{
    const struct msy_disk_stamp *stamp = &seen->found.stamp;
    return (seen->open_ms != 0 && stamp->size > seen->open_bytes &&
            stamp->mtime_ns / 1000000 - (int64_t)seen->open_ms >= live_interval_ms(seen)) ||
           live_was_appended(folder, seen);
}

/* Computes the checksum of the first bytes, and gives them to `writer` unless that is NULL. */
static meshsync_status live_read(struct msy_folder *folder, int fd, uint64_t size,
                                 struct msy_cstore_writer *writer, uint32_t *crc,
                                 meshsync_error *error)
{
    uint8_t *buffer = msy_rows_take(&folder->rows, LIVE_COPY_BYTES);
    meshsync_status status = buffer != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    size_t got = 0;
    for (uint64_t at = 0; at < size && status == MESHSYNC_OK; at += got) {
        const size_t len = size - at < LIVE_COPY_BYTES ? size - at : LIVE_COPY_BYTES;
        status = atomic_load(folder->is_stopping)                 ? MESHSYNC_E_CANCELLED
                 : msy_fs_read_at(fd, buffer, len, at, &got) != 0 ? MESHSYNC_E_IO
                 : got == 0                                       ? MESHSYNC_E_BUSY
                 : writer != NULL ? msy_cstore_writer_append(writer, msy_bytes(buffer, got), error)
                                  : MESHSYNC_OK;
        *crc = msy_crc32c(*crc, buffer, got);
    }
    return status;
}

/* Copies what the file held at `stamp`. Bytes that two passes agree on existed between the two. */
static meshsync_status live_copy_prefix(struct msy_folder *folder, int fd,
                                        const struct msy_disk_stamp *stamp,
                                        struct msy_cstore_added *added, meshsync_error *error)
{
    struct msy_cstore_writer *writer = NULL;
    struct msy_disk_stamp after;
    uint32_t crcs[2] = {0, 0};
    (void)msy_folder_long_call(folder, stamp->size);
    meshsync_status status = msy_cstore_writer_new(folder->contents, &writer);
    for (int i = 0; i < 2 && status == MESHSYNC_OK; i++) {
        status = live_read(folder, fd, stamp->size, i == 0 ? writer : NULL, &crcs[i], error);
    }
    if (status == MESHSYNC_OK) {
        status = crcs[0] == crcs[1] && msy_disk_stat_at(fd, "", &after) == 0 &&
                         after.inode == stamp->inode
                     ? msy_cstore_writer_finish(writer, added, error)
                     : MESHSYNC_E_BUSY;
    }
    msy_cstore_writer_free(writer);
    return status;
}

/* Copies a log or a database into the store, because peers cannot fetch from a changing file. */
static enum msy_observed live_copy(struct msy_folder *folder, struct msy_observation *seen,
                                   uint64_t until_ms)
{
    struct msy_folder_copy *found = &seen->found;
    struct msy_cstore_added added;
    meshsync_error error = {0};
    meshsync_status status;
    int fd = -1;
    seen->is_growing = true;
    found->content.kind = MSY_CONTENT_FILE;
    if (seen->is_database) {
        /* Waiting does not help a database that a crash has left unfinished. */
        const bool has_writer =
            live_age_ms(&found->stamp) < LIVE_QUIET_MS || live_is_open(folder, seen);
        status = msy_database_copy(folder, found, has_writer ? until_ms : 0, &added, &error);
    } else if (msy_disk_open(&folder->disk, found->local, O_RDONLY, &fd) == 0) {
        found->generation =
            msy_disk_is_racy(&found->stamp, msy_clock_unix_ms()) ? 0 : found->generation;
        status = msy_folder_search_keys(folder, seen, fd, &error);
        status = status == MESHSYNC_OK ? live_copy_prefix(folder, fd, &found->stamp, &added, &error)
                                       : status;
        msy_fs_close(fd);
    } else {
        return msy_folder_ingest(folder, seen); /* Reports the failure. */
    }
    const enum msy_observed result = msy_folder_added(folder, seen, status, &added, &error);
    if (result == MSY_SEEN_PRESENT && msy_folder_is_shared(found) &&
        msy_rows_check(&folder->rows,
                       msy_cstore_mark(folder->contents, &found->content.root, MSY_CSTORE_SNAPSHOT),
                       NULL)) {
        msy_files_marked(folder->space);
    }
    if (result == MSY_SEEN_PRESENT && found->generation != 0 &&
        !(seen->is_database && msy_database_has_journal(folder, found->local))) {
        (void)msy_folder_share(folder, found, found->local); /* The writer may be done. */
    }
    return result == MSY_SEEN_UNSETTLED ? MSY_SEEN_OPEN : result;
}

/* ---- For a tag ---- */

bool msy_live_must_secure(const struct msy_folder *folder, const struct msy_folder_copy *copy)
{
    return folder->capture.began_ms != 0 && msy_folder_is_shared(copy) &&
           live_is_recent(&copy->stamp);
}

bool msy_live_secure(struct msy_folder *folder, const struct msy_folder_copy *copy)
{
    if (!msy_live_must_secure(folder, copy)) {
        return true;
    }
    const struct msy_cstore_info info = msy_folder_content_info(folder, &copy->content.root);
    if (info.is_secured || (info.flags & MSY_CSTORE_KEEP) == 0) {
        return true;
    }
    /* The worker meets any other failure again, and reports it. */
    const struct msy_cstore_progress progress = msy_folder_long_call(folder, info.root.size);
    return msy_cstore_copy_in(folder->contents, &info.root, &progress, NULL) !=
           MESHSYNC_E_NOT_FOUND;
}

/* Takes the prefix of a log. For any other file, waits for a moment at which it is closed. */
static enum msy_observed live_capture(struct msy_folder *folder, struct msy_observation *seen,
                                      uint64_t until_ms)
{
    struct msy_folder_copy *found = &seen->found;
    /* A tag must not have a part of a stalled download, but an archive saves what there is. */
    const bool is_log =
        (!seen->is_idle || folder->capture.is_for_archive) && live_is_log(folder, seen);
    for (int i = 0;; i++) {
        const struct msy_disk_stamp last = found->stamp;
        if (!live_is_open(folder, seen) && !(is_log && live_age_ms(&last) < LIVE_QUIET_MS)) {
            const enum msy_observed result = msy_folder_ingest(folder, seen);
            if (result == MSY_SEEN_PROBLEM ||
                (result == MSY_SEEN_PRESENT &&
                 (!folder->may_write || msy_live_secure(folder, found)))) {
                return result;
            }
        }
        if (is_log || (i > 0 && msy_clock_mono_ms() >= until_ms) || !msy_folder_ok(folder)) {
            break;
        }
        (void)msy_progress_sleep(&folder->space->node->progress, LIVE_POLL_MS);
        if (msy_disk_stat(&folder->disk, found->local, &found->stamp) != 0 ||
            !S_ISREG(found->stamp.mode)) {
            return MSY_SEEN_UNSETTLED;
        }
    }
    return is_log ? live_copy(folder, seen, until_ms) : MSY_SEEN_OPEN;
}

static enum msy_observed live_observe_for_tag(struct msy_folder *folder,
                                              struct msy_observation *seen)
{
    const uint64_t start_ms = msy_clock_mono_ms();
    const uint64_t synced_ms =
        seen->known != NULL ? (uint64_t)seen->known->stamp.ctime_ns / 1000000 : 0;
    if (seen->known != NULL && synced_ms > folder->capture.began_ms &&
        synced_ms <= msy_clock_unix_ms() &&
        (!msy_folder_is_shared(seen->known) ||
         msy_folder_content_info(folder, &seen->known->content.root).is_secured)) {
        return MSY_SEEN_CAPTURED;
    }
    uint64_t wait_ms = LIVE_WAIT_MS;
    seen->fd = NULL; /* Another file may take the path during the wait. */
    msy_folder_due(&wait_ms, folder->capture.patience_ms);
    const enum msy_observed result =
        seen->is_database ? live_copy(folder, seen, start_ms + wait_ms + LIVE_RETRY_MS)
                          : live_capture(folder, seen, start_ms + wait_ms);
    if (result != MSY_SEEN_PRESENT || seen->is_growing) {
        msy_folder_due(&wait_ms, msy_clock_mono_ms() - start_ms);
        folder->capture.patience_ms -= wait_ms;
    }
    return result;
}

/* ---- At intervals ---- */

/* True for a log or database that a program reopens for each write. */
static bool live_is_busy(struct msy_folder *folder, const struct msy_observation *seen)
{
    const struct msy_disk_stamp *stamp = &seen->found.stamp;
    if (folder->is_hurried || live_age_ms(stamp) >= LIVE_QUIET_MS ||
        stamp->mtime_ns / 1000000 <= (int64_t)folder->hurried_ms) {
        return false;
    }
    const bool is_streak =
        seen->open_ms != 0 ||
        (seen->known != NULL && live_age_ms(&seen->known->stamp) < LIVE_STREAK_MS) ||
        ((seen->flags & MSY_QUEUED_CLOSED) != 0 && live_age_ms(stamp) < MSY_FOLDER_CLOSED_MS / 2);
    /* A large new log may never pause for long enough to be hashed in place. */
    return is_streak && (seen->is_database ||
                         (seen->known == NULL && stamp->size >= LIVE_MINOR_BYTES &&
                          live_age_ms(stamp) < MSY_FOLDER_CLOSED_MS / 2) ||
                         live_was_appended(folder, seen));
}

bool msy_live_observe(struct msy_folder *folder, struct msy_observation *seen,
                      enum msy_observed *result)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    const bool is_open = live_is_open(folder, seen);
    /* The stamp of a database does not show a transaction that begins within the same tick. */
    seen->is_database =
        seen->is_database && (is_open || live_age_ms(&seen->found.stamp) < LIVE_QUIET_MS ||
                              msy_database_has_journal(folder, seen->found.local));
    /* Half of an overwritten file must not replace the whole one. */
    const bool has_shrunk =
        seen->known != NULL && seen->found.stamp.size < seen->known->content.root.size;
    const bool is_idle =
        is_open && !seen->is_database && !has_shrunk && !live_is_recent(&seen->found.stamp);
    if (folder->capture.began_ms != 0 && !(is_idle && folder->capture.is_for_archive)) {
        *result = live_observe_for_tag(folder, seen);
        return true;
    }
    seen->is_idle |= is_idle && !live_is_log(folder, seen);
    if (is_idle || (!is_open && !live_is_busy(folder, seen))) {
        if (!seen->is_database || (!msy_disk_is_racy(&seen->found.stamp, msy_clock_unix_ms()) &&
                                   !msy_database_has_journal(folder, seen->found.local))) {
            return false;
        }
        *result = live_copy(folder, seen, now_ms + LIVE_RETRY_MS);
        return true;
    }
    const uint64_t waited_ms = seen->open_ms != 0 ? msy_clock_unix_ms() - seen->open_ms : 0;
    const uint64_t interval_ms = (uint64_t)live_interval_ms(seen);
    /* A file that is updated in place, such as a memory map, may be neither closed nor idle. */
    const bool is_endless =
        !has_shrunk && (int64_t)waited_ms / LIVE_MINUTE_MS >=
                           MSY_FOLDER_OPEN_MINUTES_MAX + (int64_t)(seen->found.stamp.size >> 20);
    const bool is_regular = (int64_t)waited_ms >= (int64_t)interval_ms &&
                            (seen->is_database || live_is_log(folder, seen));
    const bool is_due = folder->may_write && (is_regular || is_endless);
    seen->is_idle = is_due ? !is_regular && seen->known == NULL : seen->is_idle;
    *result = is_due ? live_copy(folder, seen, now_ms + LIVE_RETRY_MS) : MSY_SEEN_OPEN;
    /* A retry examines all problems, so their number delays it. */
    msy_folder_due(&folder->retry_ms, msy_clock_mono_ms() + folder->progress.totals.problems +
                                          (!is_open                  ? LIVE_QUIET_MS
                                           : waited_ms < interval_ms ? interval_ms - waited_ms
                                           : is_due                  ? interval_ms
                                                                     : LIVE_QUIET_MS));
    return true;
}

enum msy_observed msy_live_ingest(struct msy_folder *folder, struct msy_observation *seen)
{
    const struct msy_content_root *root = &seen->found.content.root;
    const enum msy_observed result = msy_folder_ingest(folder, seen);
    /* Peers' deletions wait for these bytes. After a failure, they wait for the next version. */
    if (result == MSY_SEEN_PRESENT && msy_folder_is_shared(&seen->found) &&
        root->size <= MSY_FOLDER_SMALL_BYTES && seen->known != NULL &&
        !msy_folder_content_equal(&seen->known->content, &seen->found.content) &&
        (live_age_ms(&seen->known->stamp) < LIVE_STREAK_MS || msy_linger_is_congested(folder))) {
        const struct msy_cstore_progress progress = msy_folder_long_call(folder, root->size);
        if (msy_cstore_copy_in(folder->contents, root, &progress, NULL) == MESHSYNC_OK &&
            msy_cstore_mark(folder->contents, root, MSY_CSTORE_SNAPSHOT) == MESHSYNC_OK) {
            msy_files_marked(folder->space);
        }
    }
    return result;
}

/* ---- Records of open files ---- */

/* Reading is costly, so a file that has waited already is compared only with a likely version. */
static bool live_may_equal(const struct msy_observation *seen,
                           const struct msy_folder_version *version)
{
    const struct msy_disk_stamp *stamp = &seen->found.stamp;
    if (seen->is_database) { /* Its size and mtime leave out the pages in its journal. */
        return seen->open_ms == 0;
    }
    /* An idle file's version may be only a part, which msy_live_observe() notes. */
    return live_is_recent(stamp) && stamp->size == version->content.root.size &&
           (seen->open_ms == 0 || stamp->mtime_ns == version->mtime_ns);
}

bool msy_live_adopt(struct msy_folder *folder, struct msy_observation *seen,
                    const struct msy_folder_facts *facts)
{
    struct msy_observation now = *seen;
    bool may_equal = false;
    for (int32_t i = 0; i < facts->versions_count; i++) {
        may_equal |= live_may_equal(seen, &facts->versions[i]);
    }
    if (!may_equal ||
        (now.is_database ? live_copy(folder, &now, msy_clock_mono_ms() + LIVE_RETRY_MS)
                         : msy_folder_ingest(folder, &now)) != MSY_SEEN_PRESENT) {
        return false;
    }
    if (msy_folder_version_find(facts, &now.found.content) < 0 ||
        !msy_live_secure(folder, &now.found)) {
        msy_folder_unshare(folder, &now.found, now.found.local);
        return false;
    }
    *seen = now;
    return true;
}

void msy_live_note(struct msy_folder *folder, struct msy_folder_record *record,
                   const struct msy_observation *seen, enum msy_observed result)
{
    if (result != MSY_SEEN_OPEN && !(result == MSY_SEEN_PRESENT && seen->is_idle &&
                                     msy_disk_is_open(&folder->disk, seen->found.local, false))) {
        return;
    }
    const bool continues = seen->open_ms != 0 && !seen->is_growing;
    record->note = MESHSYNC_FOLDER_PROBLEM;
    record->detail = seen->is_database ? LIVE_DATABASE_TEXT
                     : seen->is_idle   ? LIVE_IDLE_TEXT
                                       : LIVE_OPEN_TEXT;
    record->cause = seen->is_database ? MSY_CAUSE_OTHER
                    : seen->is_idle   ? MSY_CAUSE_IDLE
                                      : MSY_CAUSE_WRITING;
    record->is_retried = true;
    record->wait = MSY_WAIT_OPEN;
    /* The interval of a synced file starts again with its next write. */
    record->wait_time = result == MSY_SEEN_PRESENT ? 0
                        : continues                ? seen->open_ms
                                                   : msy_clock_unix_ms();
    record->subject = (struct msy_content_root){.size = seen->found.stamp.size};
    msy_folder_due(&record->subject.size, continues ? seen->open_bytes : UINT64_MAX);
}

bool msy_live_was_idle(const struct msy_folder_record *record)
{
    return record->wait == MSY_WAIT_OPEN && record->cause == MSY_CAUSE_IDLE;
}

bool msy_live_is_awaited(struct msy_folder *folder, const struct msy_folder_record *record)
{
    struct msy_disk_stamp stamp;
    /* A missing file may have been renamed, and is about to be examined. */
    return (msy_live_was_idle(record) ||
            (record->wait == MSY_WAIT_OPEN && record->copies_count == 0 &&
             record->cause == MSY_CAUSE_WRITING)) &&
           (msy_disk_stat(&folder->disk, record->path, &stamp) != 0 ||
            stamp.size >= LIVE_MINOR_BYTES || live_age_ms(&stamp) < LIVE_INTERVAL_MS);
}
