/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the problems that leave a folder incomplete from those that concern no data of it. */
#include "folder/outcome.h"

#include "folder/capture.h"
#include "folder/step.h"

/* True if the directory lacks a version of the key, or still has the file of a deleted one. */
static bool outcome_is_behind(const struct msy_folder_entry *entry)
{
    const struct msy_folder_record *record = &entry->record;
    bool is_behind =
        entry->problem != NULL || (entry->facts.versions_count == 0 && record->copies_count > 0);
    for (int32_t i = 0; i < entry->facts.versions_count; i++) {
        bool has_copy = false;
        for (uint32_t k = 0; k < record->copies_count; k++) {
            has_copy |= msy_folder_content_equal(&record->copies[k].content,
                                                 &entry->facts.versions[i].content);
        }
        is_behind |= !has_copy;
    }
    return is_behind;
}

/* A socket, pipe or device has no data, and a receive-only folder leaves added files alone. */
static bool outcome_differs(struct msy_folder *folder, const struct msy_folder_entry *entry)
{
    const struct msy_folder_record *record = &entry->record;
    struct msy_disk_stamp stamp;
    if (outcome_is_behind(entry) || record->copies_count > 0) {
        return true;
    }
    return folder->may_write && (!msy_folder_record_has_path(record) ||
                                 msy_folder_stat(folder, record->path, &stamp) != 0 ||
                                 S_ISREG(stamp.mode) || S_ISDIR(stamp.mode) || S_ISLNK(stamp.mode));
}

/* Fails for the first problem or postponed key that matters. The folder keeps its state. */
static meshsync_status outcome_check_rows(struct msy_folder *folder, struct msy_folder_entry *entry,
                                          enum msy_row_kind kind, bool only_behind,
                                          meshsync_error *error)
{
    const meshsync_error reason = folder->reason;
    const int32_t state = folder->state;
    const bool has_queued = folder->has_queued;
    meshsync_status status = MESHSYNC_OK;
    if (kind == MSY_ROW_PROBLEM ? folder->saved.totals.problems == 0
                                : folder->later_ms == UINT64_MAX) {
        return status;
    }
    const bool has_begun = msy_folder_begin(folder);
    for (struct msy_row row = {.kind = kind};
         has_begun && status == MESHSYNC_OK && msy_folder_next(folder, &row);) {
        msy_folder_record_get(&folder->rows, row.key, &entry->record);
        msy_folder_read_versions(folder, entry);
        if (only_behind ? outcome_is_behind(entry) : outcome_differs(folder, entry)) {
            char path[96];
            msy_text_escape(entry->record.path, path, sizeof path);
            status =
                msy_fail_because(error, MESHSYNC_E_STATE, MESHSYNC_REASON_FOLDER_INCOMPLETE,
                                 "'%s' is not synced: %s", path,
                                 kind == MSY_ROW_PROBLEM ? entry->record.detail : "it is in use");
        }
    }
    const meshsync_status ended = msy_folder_end(folder);
    if (ended != MESHSYNC_OK) {
        return msy_fail_from(error, ended, &folder->reason, "%s", folder->reason.message);
    }
    folder->state = state;
    folder->reason = reason;
    folder->has_queued = has_queued;
    return status;
}

/* A local file that keeps growing is postponed again and again, but is not behind. */
bool msy_folder_has_installed(struct msy_folder *folder, struct msy_folder_entry *entry,
                              meshsync_error *cause)
{
    const bool is_resting = folder->state == MESHSYNC_FOLDER_IDLE ||
                            (folder->state == MESHSYNC_FOLDER_SYNCING && !folder->has_queued);
    if (!is_resting || folder->saved.totals.pending > 0) {
        *cause = folder->reason;
        return false;
    }
    return outcome_check_rows(folder, entry, MSY_ROW_PROBLEM, true, cause) == MESHSYNC_OK &&
           outcome_check_rows(folder, entry, MSY_ROW_LATER, true, cause) == MESHSYNC_OK;
}

meshsync_status msy_folder_judge(struct msy_folder *folder, struct msy_folder_entry *entry,
                                 meshsync_error *error)
{
    const bool is_open = folder->saved.totals.open > 0 || folder->state != MESHSYNC_FOLDER_IDLE;
    const meshsync_status status =
        is_open && folder->may_write ? msy_folder_capture(folder, entry, NULL) : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return msy_fail_from(error, status, &folder->reason, "%s", folder->reason.message);
    }
    const struct msy_folder_totals *totals = &folder->saved.totals;
    if (folder->reason.message[0] != 0 &&
        (folder->state == MESHSYNC_FOLDER_IDLE || totals->held > 0 || folder->lacks_ignore)) {
        return msy_fail_because(error, MESHSYNC_E_STATE, MESHSYNC_REASON_FOLDER_INCOMPLETE, "%s",
                                folder->reason.message);
    }
    return outcome_check_rows(folder, entry, MSY_ROW_PROBLEM, false, error);
}
