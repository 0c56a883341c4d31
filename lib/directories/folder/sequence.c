/* SPDX-License-Identifier: Apache-2.0 */
/* A change waits for the current round, and for the new files that were begun before it. */
#include "folder/sequence.h"

#include <stdio.h>

#include "folder/linger.h"
#include "folder/live.h"
#include "folder/patterns.h"
#include "folder/versions.h"
#include "folder/watch.h"
#include "folder/whole.h"
#include "fs/identity.h"

enum {
    SEQUENCE_POLL_MS = 100,
    SEQUENCE_WAIT_MS = 10000,    /* Every file settles or is found open sooner. */
    SEQUENCE_EARLIER_MS = 60000, /* A file that was begun earlier does not replace a deleted one. */
    SEQUENCE_IDLE_MS = 30000,    /* Nor does one that is idle while later files are finished, */
    SEQUENCE_LATER_MS = 2000,    /* which were not just settling at its last write. */
    SEQUENCE_FILES = 4096        /* Postponed files and problems to look at. */
};

static bool sequence_is_small(const struct msy_folder_copy *copy,
                              const struct msy_disk_stamp *stamp)
{
    return !S_ISDIR(stamp->mode) && stamp->size <= MSY_FOLDER_SMALL_BYTES &&
           copy->content.root.size <= MSY_FOLDER_SMALL_BYTES;
}

/* Notes an unsettled path. A missing one counts too, since it may be the rest of a deletion. */
static void sequence_note(struct msy_folder *folder, const char *local, uint64_t seen_ms,
                          bool counts_edits, uint64_t *earliest_ms)
{
    struct msy_folder_record record;
    struct msy_disk_stamp stamp;
    if (msy_disk_stat(&folder->disk, local, &stamp) != 0 || S_ISDIR(stamp.mode)) {
        msy_folder_due(earliest_ms, seen_ms);
        return;
    }
    const struct msy_folder_copy *copy = msy_folder_record_at(&folder->rows, local, &record);
    if (copy == NULL || (counts_edits && sequence_is_small(copy, &stamp))) {
        msy_folder_due(earliest_ms, (uint64_t)stamp.ctime_ns / 1000000);
        msy_folder_due(earliest_ms, copy == NULL ? seen_ms : UINT64_MAX);
    }
}

static void sequence_note_open(struct msy_folder *folder, const struct msy_folder_record *record,
                               struct msy_sequence *found)
{
    struct msy_sequence_open file = {record->wait_time, folder->watched_ms, ""};
    struct msy_sequence_open *oldest = found->open;
    struct msy_disk_stamp stamp;
    if (msy_disk_stat(&folder->disk, record->path, &stamp) == 0) {
        file.written_ms = (uint64_t)stamp.ctime_ns / 1000000;
        if (msy_live_was_idle(record)) { /* Its commit has reset `wait_time`. */
            msy_fs_get_birth(msy_folder_absolute(folder, record->path), &stamp.ctime_ns);
            file.began_ms = (uint64_t)stamp.ctime_ns / 1000000;
        }
    }
    (void)snprintf(file.path, sizeof file.path, "%s", record->path);
    for (size_t i = 1; i < sizeof found->open / sizeof *found->open; i++) {
        oldest = found->open[i].began_ms < oldest->began_ms ? &found->open[i] : oldest;
    }
    *oldest = file.began_ms > oldest->began_ms ? file : *oldest;
}

/* Returns an open file that may belong to a change, or NULL. A database that stays open for days
 * must not stop the rest of the folder. */
static const char *sequence_find_writer(struct msy_folder *folder,
                                        const struct msy_sequence *sequence, uint64_t noticed_ms,
                                        bool is_edit)
{
    for (size_t i = 0; i < sizeof sequence->open / sizeof *sequence->open; i++) {
        const struct msy_sequence_open *file = &sequence->open[i];
        const bool is_passed = is_edit
                                   ? folder->watched_ms > file->written_ms + SEQUENCE_WAIT_MS
                                   : folder->watched_ms > file->written_ms + SEQUENCE_IDLE_MS &&
                                         folder->added_ms > file->written_ms + SEQUENCE_LATER_MS;
        if (!is_passed && file->began_ms <= noticed_ms + SEQUENCE_WAIT_MS &&
            noticed_ms <= file->began_ms + (is_edit ? SEQUENCE_WAIT_MS : SEQUENCE_EARLIER_MS)) {
            return file->path;
        }
    }
    return NULL;
}

static void sequence_survey(struct msy_folder *folder, bool deletes, struct msy_sequence *found)
{
    struct msy_row row = {.kind = MSY_ROW_LATER};
    const char *local = NULL;
    uint64_t age_ms = 0;
    *found = (struct msy_sequence){.is_known = true, .settling_ms = UINT64_MAX};
    if (msy_folder_has_lost_events(folder) || (deletes && folder->unfinished.is_edit_settling)) {
        found->settling_ms = 1;
    }
    for (uint32_t i = 0; (local = msy_folder_unsettled_at(folder, i, &age_ms)) != NULL; i++) {
        sequence_note(folder, local, folder->watched_ms - age_ms, deletes, &found->settling_ms);
    }
    for (uint32_t i = 0; i < SEQUENCE_FILES && msy_rows_next(&folder->rows, &row); i++) {
        sequence_note(folder, (const char *)row.bytes, UINT64_MAX, deletes, &found->settling_ms);
    }
    /* The rest of the queue may have new files that turn out to be open or unsettled. */
    row = (struct msy_row){.kind = MSY_ROW_CHANGED};
    for (uint32_t i = 0; !deletes && i < SEQUENCE_FILES && msy_rows_next(&folder->rows, &row);
         i++) {
        if ((row.value.data[0] & MSY_QUEUED_CLOSED) == 0 &&
            !msy_rows_get(&folder->rows, MSY_ROW_RECORD, row.key, NULL)) {
            sequence_note(folder, (const char *)row.bytes, UINT64_MAX, false, &found->settling_ms);
        }
    }
    row = (struct msy_row){.kind = MSY_ROW_PROBLEM};
    for (uint32_t i = 0; folder->progress.totals.open > 0 && i < SEQUENCE_FILES &&
                         msy_rows_next(&folder->rows, &row);
         i++) {
        struct msy_folder_record record;
        msy_folder_record_get(&folder->rows, row.key, &record);
        if (msy_live_is_awaited(folder, &record)) {
            sequence_note_open(folder, &record, found);
        }
    }
}

/* True for a deletion or small edit of a file whose key has not been changed or erased since. */
static bool sequence_applies(struct msy_folder *folder, const struct msy_row *row,
                             struct msy_disk_stamp *stamp)
{
    struct msy_folder_record record;
    const uint32_t flags = msy_folder_queued(folder, row->key, row->value, &record);
    const struct msy_folder_copy *copy = msy_folder_copy_find(&record, record.path);
    if (copy == NULL || !folder->may_write || msy_patterns_is_source(folder, record.path)) {
        return false;
    }
    /* A caller that waits expects the edits that were made before its call. */
    const bool applies = msy_disk_stat(&folder->disk, record.path, stamp) != 0
                             ? row->kind == MSY_ROW_REMOVED && (flags & MSY_QUEUED_MISSING) != 0
                             : sequence_is_small(copy, stamp) &&
                                   !msy_disk_same(&copy->stamp, stamp) && !folder->is_hurried &&
                                   (uint64_t)stamp->ctime_ns / 1000000 > folder->hurried_ms;
    return applies && msy_folder_is_live(folder, record.path, &copy->content);
}

/* True if a change waits for a file that is unsettled or open. `edited_ms` is 0 for a deletion. */
static bool sequence_awaits_files(struct msy_folder *folder, const struct msy_row *row,
                                  uint64_t edited_ms, const struct msy_sequence *sequence)
{
    struct msy_folder_unfinished *state = &folder->unfinished;
    const char *path = (const char *)row->bytes;
    const uint64_t now_ms = folder->watched_ms;
    uint8_t bytes[8];
    meshsync_bytes noticed = msy_bytes(bytes, sizeof bytes);
    msy_put_be64(bytes, now_ms);
    /* The files of a deleted directory share one row, which stays until the queues are empty. */
    const char *directory = sequence->settling_ms != UINT64_MAX || sequence->open[0].began_ms != 0
                                ? msy_whole_missing_parent(folder, path)
                                : "";
    const meshsync_bytes key = directory[0] != 0 ? msy_key_name(directory) : row->key;
    const bool has_waited = msy_rows_get(&folder->rows, MSY_ROW_NOTICED, key, &noticed);
    const uint64_t noticed_ms = msy_get_be64(noticed.data);
    const char *writer = sequence_find_writer(folder, sequence, noticed_ms, edited_ms != 0);
    const bool is_settling =
        (edited_ms != 0 && msy_folder_is_unsettled(folder, path)) ||
        (sequence->settling_ms <= (edited_ms > noticed_ms ? edited_ms : noticed_ms) &&
         now_ms - noticed_ms < SEQUENCE_WAIT_MS);
    if (writer != NULL) {
        (void)snprintf(state->path, sizeof state->path, "%s", writer);
    } else if (is_settling) {
        state->is_edit_settling |= edited_ms != 0;
        msy_folder_due(&folder->later_ms, msy_clock_mono_ms() + SEQUENCE_POLL_MS);
    }
    const bool waits = writer != NULL || is_settling;
    if (waits && !has_waited) {
        msy_rows_put(&folder->rows, MSY_ROW_NOTICED, key, noticed);
    } else if (!waits && has_waited) {
        msy_rows_delete(&folder->rows, MSY_ROW_NOTICED, row->key);
    }
    return waits;
}

bool msy_sequence_waits(struct msy_folder *folder, const struct msy_row *row,
                        struct msy_sequence *sequence)
{
    struct msy_folder_unfinished *state = &folder->unfinished;
    struct msy_disk_stamp stamp = {.ctime_ns = 0};
    if (!sequence_applies(folder, row, &stamp)) {
        return false;
    }
    const uint64_t edited_ms = (uint64_t)stamp.ctime_ns / 1000000;
    const bool awaits_peer = msy_linger_is_active(folder);
    if (!awaits_peer && !sequence->is_known) {
        sequence_survey(folder, row->kind == MSY_ROW_REMOVED, sequence);
    }
    if (!awaits_peer && !sequence_awaits_files(folder, row, edited_ms, sequence)) {
        return false;
    }
    state->count++;
    state->awaits_peer = awaits_peer;
    state->has_edits |= edited_ms != 0;
    state->has_deletions |= edited_ms == 0;
    return true;
}

bool msy_sequence_stays(struct msy_folder *folder, const struct msy_folder_record *record)
{
    return msy_linger_is_congested(folder) || folder->progress.totals.open > 0 ||
           (folder->missing <= MSY_FOLDER_FEW_DELETIONS && record->copies_count > 0 &&
            record->copies[0].stamp.size <= MSY_CSTORE_PACKED_BYTES_MAX &&
            msy_whole_missing_parent(folder, record->path)[0] != 0);
}
