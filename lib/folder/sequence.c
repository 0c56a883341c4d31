/* SPDX-License-Identifier: Apache-2.0 */
/* A change waits for the unsettled new files that were last written before it was noticed. A file
 * that is written again thus stops counting. */
#include "folder/sequence.h"

#include <stdio.h>

#include "files/series.h"
#include "folder/linger.h"
#include "folder/pointer.h"
#include "folder/successor.h"
#include "folder/versions.h"
#include "folder/watch.h"
#include "folder/whole.h"

enum {
    SEQUENCE_POLL_MS = 100,
    SEQUENCE_WAIT_MS = 10000,            /* Every file settles sooner, unless a clock is wrong. */
    SEQUENCE_SUCCESSOR_MS = 3600 * 1000, /* A file that is written for longer is no checkpoint. */
    SEQUENCE_LISTED = 4096,              /* Directory entries to read in one step. */
    SEQUENCE_FILES = 4096                /* Postponed files to look at. */
};

/* A directory counts from `seen_ms`. So does a missing path, which may be the rest of a
 * deletion. */
static void sequence_note(struct msy_folder *folder, const char *local, uint64_t seen_ms,
                          uint64_t *earliest_ms)
{
    struct msy_folder_record record;
    struct msy_disk_stamp stamp;
    if (msy_disk_stat(&folder->disk, local, &stamp) != 0 || S_ISDIR(stamp.mode)) {
        msy_folder_due(earliest_ms, seen_ms);
    } else if (msy_folder_record_at(&folder->rows, local, &record) == NULL &&
               !msy_pointer_is_likely(local, stamp.size)) {
        msy_folder_due(earliest_ms, (uint64_t)stamp.ctime_ns / 1000000);
    }
}

static uint64_t sequence_earliest(struct msy_folder *folder)
{
    struct msy_row row = {.kind = MSY_ROW_LATER};
    uint64_t earliest_ms = msy_folder_has_lost_events(folder) ? 1 : UINT64_MAX;
    const char *local = NULL;
    uint64_t age_ms = 0;
    for (uint32_t i = 0; (local = msy_folder_unsettled_at(folder, i, &age_ms)) != NULL; i++) {
        sequence_note(folder, local, folder->watched_ms - age_ms, &earliest_ms);
    }
    for (uint32_t i = 0; i < SEQUENCE_FILES && msy_rows_next(&folder->rows, &row); i++) {
        sequence_note(folder, (const char *)row.bytes, UINT64_MAX, &earliest_ms);
    }
    return earliest_ms;
}

static bool sequence_is_pointer(struct msy_folder *folder, const char *local)
{
    struct msy_disk_stamp stamp;
    if (!msy_pointer_is_likely(local, 0) || msy_disk_stat(&folder->disk, local, &stamp) != 0 ||
        S_ISDIR(stamp.mode) || !msy_pointer_is_likely(local, stamp.size)) {
        return false;
    }
    /* A file of a new directory stays with the others. */
    const char *parent = msy_folder_parent(folder, local);
    return parent[0] == 0 || msy_folder_has_children(folder, parent);
}

static bool sequence_entry_waits(struct msy_folder *folder, const char *entry, bool is_directory)
{
    struct msy_folder_unfinished *state = &folder->unfinished;
    struct msy_successor_search search = {
        .folder = folder, .budget = SEQUENCE_LISTED - state->listed, .is_directory = is_directory};
    const uint64_t now_ms = msy_clock_unix_ms();
    uint8_t name[5] = {'/'}; /* No path begins like this. */
    uint8_t bytes[8] = {0};
    const meshsync_bytes key = msy_bytes(name, sizeof name);
    meshsync_bytes since = msy_bytes(bytes, sizeof bytes);
    msy_put_be32(name + 1, msy_crc32c(0, entry, strlen(entry)));
    msy_put_be64(bytes, now_ms);
    const bool has_waited = msy_rows_get(&folder->rows, MSY_ROW_NOTICED, key, &since);
    if (now_ms > msy_get_be64(since.data) + SEQUENCE_SUCCESSOR_MS) {
        return false;
    }
    const char *successor = msy_successor_unfinished(&search, entry, has_waited);
    /* Other deletions must not end a wait by using up the search. */
    const bool waits = successor != NULL || (has_waited && state->listed > 0 && search.budget == 0);
    state->listed = SEQUENCE_LISTED - search.budget;
    if (successor != NULL) {
        (void)snprintf(state->path, sizeof state->path, "%s", successor);
    }
    if (waits && !has_waited) {
        msy_rows_put(&folder->rows, MSY_ROW_NOTICED, key, since);
    } else if (!waits && has_waited) {
        msy_rows_delete(&folder->rows, MSY_ROW_NOTICED, key);
    }
    return waits;
}

/* True if a deletion would leave peers without a checkpoint until the next one is written. */
static bool sequence_awaits_successor(struct msy_folder *folder, const char *path)
{
    struct msy_folder_unfinished *state = &folder->unfinished;
    struct msy_folder_record record;
    struct msy_disk_stamp stamp;
    const char *directory = msy_whole_missing_parent(folder, path);
    const char *entry = directory[0] != 0 ? directory : path;
    const uint64_t series = msy_entry_series(entry, strlen(entry));
    if (series != state->series) {
        state->series = series;
        state->waits = sequence_entry_waits(folder, entry, entry != path);
    }
    /* The file may be back, and its key may have been changed or erased. */
    const struct msy_folder_copy *copy =
        state->waits ? msy_folder_record_at(&folder->rows, path, &record) : NULL;
    return copy != NULL && msy_disk_stat(&folder->disk, path, &stamp) != 0 &&
           msy_folder_is_live(folder, path, &copy->content);
}

bool msy_sequence_waits(struct msy_folder *folder, const struct msy_row *row, uint64_t *earliest_ms)
{
    const uint8_t flags = row->value.data[0];
    uint8_t bytes[8] = {0};
    meshsync_bytes noticed = msy_bytes(bytes, sizeof bytes);
    if (row->kind == MSY_ROW_REMOVED ? (flags & MSY_QUEUED_MISSING) == 0
                                     : (flags & MSY_QUEUED_CLOSED) == 0 ||
                                           !sequence_is_pointer(folder, (const char *)row->bytes)) {
        return false;
    }
    if (row->kind == MSY_ROW_REMOVED &&
        (msy_linger_keeps(folder, (const char *)row->bytes) ||
         sequence_awaits_successor(folder, (const char *)row->bytes))) {
        return true;
    }
    *earliest_ms = *earliest_ms != 0 ? *earliest_ms : sequence_earliest(folder);
    /* The files of a deleted directory share one row, which stays until the queues are empty. */
    const char *directory = *earliest_ms != UINT64_MAX
                                ? msy_whole_missing_parent(folder, (const char *)row->bytes)
                                : "";
    const meshsync_bytes key = directory[0] != 0 ? msy_key_name(directory) : row->key;
    const uint64_t now_ms = folder->watched_ms;
    msy_put_be64(bytes, now_ms);
    const bool has_waited = msy_rows_get(&folder->rows, MSY_ROW_NOTICED, key, &noticed);
    const uint64_t noticed_ms = msy_get_be64(noticed.data);
    const bool waits = *earliest_ms <= noticed_ms && now_ms - noticed_ms < SEQUENCE_WAIT_MS;
    if (waits) {
        msy_folder_due(&folder->later_ms, msy_clock_mono_ms() + SEQUENCE_POLL_MS);
    }
    if (waits && !has_waited) {
        msy_rows_put(&folder->rows, MSY_ROW_NOTICED, key, noticed);
    } else if (!waits && has_waited) {
        msy_rows_delete(&folder->rows, MSY_ROW_NOTICED, row->key);
    }
    return waits;
}

bool msy_sequence_stays(struct msy_folder *folder, const struct msy_folder_record *record)
{
    /* The guard needs the pairs of many files, and of large ones. */
    return msy_linger_keeps(folder, record->path) ||
           (folder->missing <= MSY_FOLDER_FEW_DELETIONS && record->copies_count > 0 &&
            record->copies[0].stamp.size <= MSY_CSTORE_PACKED_BYTES_MAX &&
            msy_whole_missing_parent(folder, record->path)[0] != 0) ||
           (record->copies_count > 0 && msy_series_has(record->path, MSY_SERIES_STEP) &&
            sequence_awaits_successor(folder, record->path));
}
