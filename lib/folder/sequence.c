/* SPDX-License-Identifier: Apache-2.0 */
/* A change waits for the unsettled new files that were last written before it was noticed. A file
 * that is written again thus stops counting. */
#include "folder/sequence.h"

#include "folder/linger.h"
#include "folder/pointer.h"
#include "folder/versions.h"
#include "folder/watch.h"
#include "folder/whole.h"

enum {
    SEQUENCE_POLL_MS = 100,
    SEQUENCE_WAIT_MS = 10000, /* Every file settles sooner, unless a clock is wrong. */
    SEQUENCE_FILES = 4096     /* Postponed files to look at. */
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
    if (row->kind == MSY_ROW_REMOVED && msy_linger_keeps(folder, (const char *)row->bytes)) {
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
            msy_whole_missing_parent(folder, record->path)[0] != 0);
}
