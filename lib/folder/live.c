/* SPDX-License-Identifier: Apache-2.0 */
/* Commits logs and databases at intervals, and at once for a tag (docs/internals/folders.md). */
#include "folder/live.h"

#include <fcntl.h>
#include <stdlib.h>

#include "folder/database.h"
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
    LIVE_SAMPLE_BYTES = 2048, /* At each end of a file, to recognize text. */
    LIVE_COPY_BYTES = MSY_CHUNK_BYTES_MAX
};

#define LIVE_LOGS ".log.jsonl.ndjson.out.err.wandb."
#define LIVE_TEXTS ".csv.tsv.txt."
#define LIVE_MARKERS ".lock.lck.pid."
#define LIVE_CHECKPOINTS ".pt.pth.ckpt.distcp.safetensors.gguf.onnx.keras.bin."
#define LIVE_INDIVISIBLE                                                                           \
    LIVE_CHECKPOINTS "h5.hdf5.npy.npz.pkl.pickle.joblib.parquet"                                   \
                     ".msgpack.pb.yaml.yml.toml.xml.svg.ipynb"                                     \
                     ".zip.tmp.part.partial.incomplete.crdownload."

static bool live_has_ending(const char *path, const char *endings)
{
    const char *ending = strrchr(msy_file_name(path), '.');
    for (const char *at = endings; ending != NULL && (at = strstr(at, ending)) != NULL; at++) {
        if (at[strlen(ending)] == '.') {
            return true;
        }
    }
    return false;
}

bool msy_live_is_growing_name(const char *path)
{
    const char *name = msy_file_name(path);
    return live_has_ending(name, LIVE_LOGS LIVE_TEXTS "db.sqlite.sqlite3.") ||
           strstr(name, ".log.") != NULL || strstr(name, "tfevents") != NULL;
}

static bool live_is_event_file(const struct msy_observation *seen)
{
    return strstr(msy_file_name(seen->found.local), "tfevents") != NULL;
}

static bool live_is_log(const struct msy_observation *seen)
{
    return live_is_event_file(seen) || live_has_ending(seen->found.local, LIVE_LOGS);
}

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
    /* A writer may stall for long. Asking about every old file would slow the first scan. */
    const bool is_suspect = is_active || seen->open_ms != 0 || folder->capture.began_ms != 0 ||
                            live_has_ending(seen->found.local, LIVE_CHECKPOINTS);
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
    return seen->known != NULL && seen->known->stamp.inode == seen->found.stamp.inode &&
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
    if (!live_has_base(seen) || seen->found.stamp.size <= seen->known->content.root.size ||
        live_has_ending(seen->found.local, LIVE_INDIVISIBLE) ||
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

/* True if the file starts and ends with text, and has lines. In JSON, a line must be a record. */
static bool live_has_lines(struct msy_folder *folder, const struct msy_observation *seen)
{
    const uint64_t size = seen->found.stamp.size;
    const bool is_json = live_has_ending(seen->found.local, ".json.");
    uint8_t text[LIVE_SAMPLE_BYTES];
    bool has_lines = false;
    int fd = -1;
    bool is_text = msy_disk_open(&folder->disk, seen->found.local, O_RDONLY, &fd) == 0;
    for (int end = 0; end < (size > sizeof text ? 2 : 1) && is_text; end++) {
        size_t len = 0;
        is_text = msy_fs_read_at(fd, text, sizeof text, end ? size - sizeof text : 0, &len) == 0;
        for (size_t i = 0; i < len && is_text; i++) {
            is_text = text[i] >= ' ' || (text[i] >= '\a' && text[i] <= '\r') || text[i] == '\033';
        }
        const uint8_t *line = memchr(text, '\n', len);
        has_lines |= !is_json ? line != NULL || memchr(text, '\r', len) != NULL
                              : memmem(text, len, "}\n{", 3) != NULL ||
                                    (end == 0 && line != NULL && text[0] == '{' && line[-1] == '}');
    }
    msy_fs_close(fd);
    return is_text && has_lines;
}

/* True if a prefix of the file is known to be usable. Any other may be half a checkpoint. */
static bool live_is_divisible(struct msy_folder *folder, const struct msy_observation *seen)
{
    const char *name = msy_file_name(seen->found.local);
    return !live_has_ending(name, LIVE_INDIVISIBLE) &&
           (live_is_log(seen) || live_has_ending(name, LIVE_TEXTS) ||
            live_has_ending(name, LIVE_MARKERS) || strcmp(name, "LOCK") == 0 ||
            strcmp(name, "stdout") == 0 || strcmp(name, "stderr") == 0 ||
            live_has_lines(folder, seen) || live_was_appended(folder, seen));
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
        status = live_copy_prefix(folder, fd, &found->stamp, &added, &error);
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

/* Waits for a moment at which the file is closed. Failing that, takes a usable prefix, unless the
 * file shows a sign of being rewritten. */
static enum msy_observed live_capture(struct msy_folder *folder, struct msy_observation *seen,
                                      uint64_t until_ms)
{
    struct msy_folder_copy *found = &seen->found;
    const struct msy_disk_stamp first = found->stamp;
    const bool is_log =
        live_was_appended(folder, seen) || (live_is_log(seen) && !live_has_base(seen));
    bool is_rewritten = live_has_base(seen) && !is_log && !live_is_log(seen);
    for (int i = 0;; i++) {
        const struct msy_disk_stamp last = found->stamp;
        if (!live_is_open(folder, seen) && !(is_log && live_age_ms(&last) < LIVE_QUIET_MS)) {
            const enum msy_observed result = msy_folder_ingest(folder, seen);
            if (result == MSY_SEEN_PROBLEM ||
                (result == MSY_SEEN_PRESENT && msy_live_secure(folder, found))) {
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
        is_rewritten |= found->stamp.size < last.size || found->stamp.inode != last.inode;
    }
    is_rewritten |= found->stamp.size == first.size && !msy_disk_same(&first, &found->stamp);
    return is_rewritten || !live_is_divisible(folder, seen) ? MSY_SEEN_OPEN
                                                            : live_copy(folder, seen, until_ms);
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
    return is_streak && (seen->is_database || (seen->known == NULL && live_is_log(seen)) ||
                         live_was_appended(folder, seen));
}

/* If the file may be a download, each MiB adds a minute. A download grows faster than that. */
static uint64_t live_interval_ms(struct msy_folder *folder, const struct msy_observation *seen)
{
    const uint64_t mib = seen->found.stamp.size >> 20;
    uint64_t ms = (MSY_FOLDER_OPEN_MINUTES_MAX + mib) * LIVE_MINUTE_MS;
    if (seen->is_database || live_is_event_file(seen) || live_was_appended(folder, seen)) {
        ms = LIVE_INTERVAL_MS + mib * LIVE_MIB_MS;
    } else if (live_is_log(seen) ||
               (live_has_ending(seen->found.local, LIVE_TEXTS) && !live_has_base(seen))) {
        ms = LIVE_INTERVAL_MS + mib * LIVE_MINUTE_MS;
    }
    msy_folder_due(&ms, LIVE_DAY_MS);
    return ms;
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
    if (folder->capture.began_ms != 0) {
        *result = live_observe_for_tag(folder, seen);
        return true;
    }
    /* Other files, such as recordings and memory maps, may never be closed. */
    const bool must_close =
        is_open && !seen->is_database && live_has_ending(seen->found.local, LIVE_CHECKPOINTS);
    const bool is_idle =
        is_open && !seen->is_database && !must_close && !live_is_recent(&seen->found.stamp);
    if (is_idle || (!is_open && !live_is_busy(folder, seen))) {
        if (!seen->is_database || (!msy_disk_is_racy(&seen->found.stamp, msy_clock_unix_ms()) &&
                                   !msy_database_has_journal(folder, seen->found.local))) {
            return false;
        }
        *result = live_copy(folder, seen, now_ms + LIVE_RETRY_MS);
        return true;
    }
    const uint64_t waited_ms = seen->open_ms != 0 ? msy_clock_unix_ms() - seen->open_ms : 0;
    const uint64_t interval_ms = live_interval_ms(folder, seen);
    const bool is_due =
        (int64_t)waited_ms >= (int64_t)interval_ms && folder->may_write && !must_close;
    *result = is_due ? live_copy(folder, seen, now_ms + LIVE_RETRY_MS) : MSY_SEEN_OPEN;
    /* A retry examines all problems, so their number delays it. */
    msy_folder_due(&folder->retry_ms, msy_clock_mono_ms() + folder->progress.totals.problems +
                                          (!is_open                  ? LIVE_QUIET_MS
                                           : waited_ms < interval_ms ? interval_ms - waited_ms
                                                                     : interval_ms));
    return true;
}
