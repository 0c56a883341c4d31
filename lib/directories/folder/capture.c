/* SPDX-License-Identifier: Apache-2.0 */
/* Scans and commits a folder until no file has slipped away, and lists what the tag will lack. */
#include "folder/capture.h"

#include "files/tag_risks.h"
#include "folder/commands.h"
#include "folder/database.h"
#include "folder/live.h"
#include "folder/step.h"

enum {
    CAPTURE_ROUNDS = 4,         /* Only the first has much to read, so a later one is rarely hit. */
    CAPTURE_PATIENCE_MS = 3000, /* All waits for writers together. */
    CAPTURE_REST_MS = 500       /* Time to write the tag before the folder commits again. */
};

/* Closing or approving the file would not help. It is short, to fit beside a path in an error. */
#define CAPTURE_RECEIVE_ONLY_TEXT "receive-only: move it, or have the folder ignore it"

/* Returns why the tag lacks the file of a problem, or NULL if the problem is of another kind. */
static const char *capture_reason(struct msy_folder *folder, const struct msy_folder_record *record)
{
    const struct msy_folder_copy *copy = msy_folder_copy_find(record, record->path);
    struct msy_disk_stamp stamp;
    if (record->wait == MSY_WAIT_OPEN) {
        return "still being written";
    }
    if (!msy_folder_record_has_path(record)) {
        return NULL;
    }
    if (msy_database_of_journal(folder, record->path) != NULL) {
        return record->detail;
    }
    const int result = msy_folder_stat(folder, record->path, &stamp);
    if (result != 0 || S_ISDIR(stamp.mode)) {
        return msy_disk_is_absent(result) ? NULL : record->detail;
    }
    return (S_ISREG(stamp.mode) || S_ISLNK(stamp.mode)) &&
                   (copy == NULL || !msy_disk_same(&copy->stamp, &stamp) ||
                    msy_database_has_journal(folder, record->path))
               ? record->detail
               : NULL;
}

static bool capture_is_for_archive(const struct msy_tag_risks *risks)
{
    return risks != NULL && risks->is_for_archive;
}

bool msy_folder_answers_for_files(bool may_write, const struct msy_tag_risks *risks)
{
    return may_write || capture_is_for_archive(risks);
}

/* An archive misses nothing of an open file that is empty, such as a lock, or that was committed
 * while idle and has not changed since, such as a silent log. */
static bool capture_has_all(struct msy_folder *folder, const struct msy_folder_record *record)
{
    const struct msy_folder_copy *copy = msy_folder_copy_find(record, record->path);
    struct msy_disk_stamp stamp;
    return record->wait == MSY_WAIT_OPEN && msy_folder_record_has_path(record) &&
           msy_folder_stat(folder, record->path, &stamp) == 0 &&
           (stamp.size == 0 ||
            (msy_live_was_idle(record) && copy != NULL && msy_disk_same(&copy->stamp, &stamp)));
}

static meshsync_status capture_list(struct msy_folder *folder, struct msy_tag_risks *risks)
{
    const int32_t state = folder->state;
    if (msy_folder_begin(folder)) {
        for (struct msy_row row = {.kind = MSY_ROW_PROBLEM}; msy_folder_next(folder, &row);) {
            struct msy_folder_record record;
            msy_folder_record_get(&folder->rows, row.key, &record);
            const char *reason = capture_reason(folder, &record);
            if (reason != NULL &&
                !(capture_is_for_archive(risks) && capture_has_all(folder, &record))) {
                msy_tag_risks_add(risks, folder->collection, record.path,
                                  folder->may_write ? reason : CAPTURE_RECEIVE_ONLY_TEXT);
            }
        }
        folder->state = state;
    }
    return msy_folder_end(folder);
}

meshsync_status msy_folder_capture(struct msy_folder *folder, struct msy_folder_entry *entry,
                                   struct msy_tag_risks *risks)
{
    struct msy_folder_capture *capture = &folder->capture;
    meshsync_status status = MESHSYNC_OK;
    *capture = (struct msy_folder_capture){.began_ms = msy_clock_unix_ms(),
                                           .patience_ms = CAPTURE_PATIENCE_MS,
                                           .is_for_archive = capture_is_for_archive(risks),
                                           .has_missed = true};
    /* The successor of a rotated file may be newer than the scan. */
    for (int i = 1; i <= CAPTURE_ROUNDS && capture->has_missed && status == MESHSYNC_OK; i++) {
        capture->has_missed = false;
        capture->is_first_round = i == 1;
        capture->risks = i == CAPTURE_ROUNDS ? risks : NULL;
        folder->scan_ms = 0;
        folder->later_ms = 0;
        status = msy_folder_drain(folder, entry);
    }
    *capture = (struct msy_folder_capture){.rest_ms = msy_clock_mono_ms() + CAPTURE_REST_MS};
    const bool answers = msy_folder_answers_for_files(folder->may_write, risks);
    if (status == MESHSYNC_OK && answers && folder->progress.totals.problems > 0) {
        status = capture_list(folder, risks);
    }
    if (folder->may_write && folder->saved.totals.held > 0 && !capture_is_for_archive(risks)) {
        msy_tag_risks_add(risks, folder->collection, "",
                          "deletions are held: approve or restore them, and tag again");
    }
    /* A restored node has no directory until the folder is added again. */
    if (answers && (status != MESHSYNC_OK || (folder->may_write && folder->lacks_ignore)) &&
        !(capture_is_for_archive(risks) && folder->is_restored)) {
        msy_tag_risks_add(risks, folder->collection, "",
                          "the folder commits no new files now: see its status");
    }
    return status;
}
