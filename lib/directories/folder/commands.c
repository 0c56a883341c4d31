/* SPDX-License-Identifier: Apache-2.0 */
/* Gets, releases and restores files, approves held changes, and lists notable paths. */
#include "folder/commands.h"

#include <stdio.h>

#include "base/callback_wrappers.h"
#include "folder/guard.h"
#include "folder/old.h"
#include "folder/order.h"
#include "folder/private.h"
#include "folder/rebuild.h"
#include "folder/restore.h"
#include "folder/step.h"
#include "folder/targets.h"

enum {
    COMMANDS_SETTLE_MS = 2500, /* How long to wait for files that were written a moment ago. */
    COMMANDS_PAUSE_MS = 25,
    COMMANDS_STEPS = 1 << 16 /* Ends a call even if changes never stop. */
};

meshsync_status msy_folder_drain(struct msy_folder *folder, struct msy_folder_entry *entry)
{
    uint64_t waited_ms = 0;
    folder->is_hurried = folder->awaits_guard = true;
    folder->hurried_ms = msy_clock_unix_ms();
    for (int i = 0; i < COMMANDS_STEPS; i++) {
        (void)msy_folder_step(folder, entry);
        if (folder->state > MESHSYNC_FOLDER_SYNCING) {
            return folder->reason.status;
        }
        if (!folder->has_queued) {
            if (folder->later_ms == UINT64_MAX || waited_ms >= COMMANDS_SETTLE_MS) {
                break;
            }
            (void)msy_progress_sleep(&folder->space->node->progress, COMMANDS_PAUSE_MS);
            waited_ms += COMMANDS_PAUSE_MS;
        }
    }
    return MESHSYNC_OK;
}

/* Returns false if the command does not apply to the record. */
static bool commands_mark(struct msy_folder *folder, enum msy_folder_command command,
                          struct msy_folder_record *record)
{
    switch (command) {
    case MSY_FOLDER_GET: record->choice = MSY_CHOICE_GET; break;
    case MSY_FOLDER_RELEASE:
        if (record->choice == MSY_CHOICE_IGNORED || record->note == MESHSYNC_FOLDER_ABSENT ||
            strcmp(record->path, MSY_FOLDER_IGNORE_FILE) == 0) {
            return false;
        }
        record->choice = MSY_CHOICE_RELEASE;
        break;
    case MSY_FOLDER_RESTORE:
        for (uint32_t i = record->copies_count; i-- > 0;) {
            struct msy_disk_stamp stamp;
            const struct msy_folder_copy *copy = &record->copies[i];
            if (msy_folder_stat(folder, copy->local, &stamp) != 0 || S_ISDIR(stamp.mode)) {
                msy_folder_unshare(folder, copy, copy->local);
                msy_folder_copy_drop(record, copy->local);
            }
        }
        record->choice = MSY_CHOICE_GET;
        break;
    case MSY_FOLDER_APPROVE: break;
    case MSY_FOLDER_PUBLISH:
        if (record->wait != MSY_WAIT_OUTDATED || record->hold >= MSY_HOLD_NODE) {
            return false;
        }
        record->hold = MSY_HOLD_APPROVED;
        break;
    }
    msy_folder_record_put(&folder->rows, record, &folder->progress.totals);
    msy_folder_enqueue(folder, MSY_ROW_CHANGED, record,
                       command == MSY_FOLDER_APPROVE ? MSY_QUEUED_APPROVED : 0);
    return true;
}

/* Accepts an old file's place in the working or temporary directory too. */
static const char *commands_old_path(struct msy_folder *folder, const char *pattern)
{
    return strstr(pattern, MSY_FOLDER_OLD "/") != NULL ||
                   strstr(pattern, MSY_FOLDER_TEMPORARY "/old/") != NULL
               ? msy_rows_join(&folder->rows, MSY_FOLDER_OLD, msy_file_name(pattern))
               : pattern;
}

/* Continues a restore that has cancelled `count` held deletions. */
static uint64_t commands_restore(struct msy_folder *folder, struct msy_folder_entry *entry,
                                 const char *pattern, uint64_t count)
{
    /* These deletions wait for an open file. */
    for (struct msy_row row = {.kind = MSY_ROW_REMOVED}; msy_folder_next(folder, &row);) {
        const uint32_t flags = msy_folder_queued(folder, row.key, row.value, &entry->record);
        if ((flags & MSY_QUEUED_MISSING) != 0 && entry->record.copies_count > 0 &&
            msy_file_path_is_selected(pattern, entry->record.path)) {
            msy_rows_delete(&folder->rows, row.kind, row.key);
            count += commands_mark(folder, MSY_FOLDER_RESTORE, &entry->record);
        }
    }
    /* The first files of a slow deletion may have been committed before the others were held. */
    const uint64_t held_ms = count > 0 ? msy_folder_guard_escaped(folder) : 0;
    if (count > 0 && (held_ms == 0 || !folder->may_write)) {
        return count;
    }
    if (!folder->may_write) {
        (void)msy_fail(&folder->reason, MESHSYNC_E_REFUSED,
                       "the folder is receive-only: find the file among the folder's old versions, "
                       "get that path, and copy it");
        return 0;
    }
    return count + msy_folder_restore_versions(folder, entry, pattern, held_ms);
}

static uint64_t commands_run(struct msy_folder *folder, struct msy_folder_entry *entry,
                             enum msy_folder_command command, const char *pattern)
{
    struct msy_row row = {.kind = command == MSY_FOLDER_GET       ? MSY_ROW_ABSENT
                                  : command == MSY_FOLDER_RELEASE ? MSY_ROW_RECORD
                                  : command == MSY_FOLDER_PUBLISH ? MSY_ROW_PROBLEM
                                                                  : MSY_ROW_HELD};
    uint64_t count = 0;
    if (command == MSY_FOLDER_GET && pattern != NULL &&
        msy_folder_old_get(folder, commands_old_path(folder, pattern))) {
        return 1;
    }
    if (command == MSY_FOLDER_GET && pattern != NULL) {
        count = msy_order_get(folder, entry, pattern);
    }
    if (command == MSY_FOLDER_APPROVE && !folder->may_delete) {
        (void)msy_fail(&folder->reason, MESHSYNC_E_REFUSED,
                       "this folder may not delete keys: restore the files instead");
        return 0;
    }
    if (command == MSY_FOLDER_PUBLISH && !folder->may_write) {
        (void)msy_fail(&folder->reason, MESHSYNC_E_REFUSED,
                       "the folder is receive-only: move or delete the files instead");
        return 0;
    }
    while (msy_folder_next(folder, &row)) {
        msy_folder_record_get(&folder->rows, row.key, &entry->record);
        /* Publishing the files that may be new must not also undo deletions and erasures. */
        const bool needs_name =
            command == MSY_FOLDER_PUBLISH && pattern == NULL &&
            (entry->record.hold == MSY_HOLD_DELETED || entry->record.hold == MSY_HOLD_ERASED);
        const bool applies = !needs_name &&
                             msy_file_path_is_selected(pattern, entry->record.path) &&
                             commands_mark(folder, command, &entry->record);
        if (applies && command == MSY_FOLDER_PUBLISH) {
            msy_private_approve(folder, entry->record.path, pattern);
        }
        count += applies;
    }
    return command == MSY_FOLDER_RESTORE && pattern != NULL
               ? commands_restore(folder, entry, pattern, count)
               : count;
}

/* Ends the pause of a folder without a marker. Returns the number of files that will return. */
static uint64_t commands_resume(struct msy_folder *folder, enum msy_folder_command command,
                                const char *pattern)
{
    const bool restores = command == MSY_FOLDER_RESTORE;
    uint64_t count = 0;
    if (!restores && (command != MSY_FOLDER_APPROVE || pattern != NULL)) {
        return 0;
    }
    if (!msy_folder_attach(folder) && msy_folder_open_contents(folder) &&
        msy_rebuild_resume(folder, restores ? MSY_REBUILD_RESTORE : MSY_REBUILD_APPROVE)) {
        msy_folder_restart(folder);
        for (struct msy_row row = {.kind = MSY_ROW_RECORD};
             restores && msy_folder_next(folder, &row);) {
            struct msy_folder_record record;
            struct msy_disk_stamp stamp;
            msy_folder_record_get(&folder->rows, row.key, &record);
            if (record.copies_count > 0 &&
                msy_folder_stat(folder, record.copies[0].local, &stamp) != 0) {
                msy_folder_unshare(folder, record.copies, record.copies[0].local);
                count++;
            }
        }
    }
    return count; /* The next step reports a failure. */
}

meshsync_status msy_folder_command(struct msy_folder *folder, struct msy_folder_entry *entry,
                                   enum msy_folder_command command, const char *pattern,
                                   uint64_t *count)
{
    const uint64_t resumed = commands_resume(folder, command, pattern);
    folder->is_refilling = resumed > 0;
    meshsync_status status = msy_folder_drain(folder, entry);
    folder->is_refilling = false;
    const uint64_t released = folder->released;
    if (status == MESHSYNC_OK) {
        *count = msy_folder_begin(folder) ? commands_run(folder, entry, command, pattern) : 0;
        status = msy_folder_end(folder);
    }
    status = status == MESHSYNC_OK ? msy_folder_drain(folder, entry) : status;
    uint64_t more = command == MSY_FOLDER_GET && pattern != NULL;
    for (int i = 0; i <= MSY_WALK_LINKS && more > 0 && status == MESHSYNC_OK; i++) {
        more = msy_folder_begin(folder) ? msy_targets_get(folder, pattern) : 0;
        status = msy_folder_end(folder);
        status = status == MESHSYNC_OK && more > 0 ? msy_folder_drain(folder, entry) : status;
        *count += more;
    }
    *count = command == MSY_FOLDER_RELEASE ? folder->released - released : *count + resumed;
    return status;
}

static int32_t commands_reason(const struct msy_folder_record *record)
{
    if (record->wait == MSY_WAIT_OUTDATED && record->hold != MSY_HOLD_NODE &&
        record->hold != MSY_HOLD_GIT) {
        return record->hold == MSY_HOLD_PRIVATE || record->hold == MSY_HOLD_NESTED
                   ? MESHSYNC_REASON_HELD_IGNORED
               : record->hold == MSY_HOLD_ERASED ? MESHSYNC_REASON_ERASURE_PENDING
                                                 : MESHSYNC_REASON_HELD_OUTDATED;
    }
    return record->cause == MSY_CAUSE_LINK_OUTSIDE ? MESHSYNC_REASON_LINK_OUTSIDE
                                                   : MESHSYNC_REASON_NONE;
}

/* Reports the items of one row. Returns false if the callback wants no more. */
static bool commands_report(struct msy_rows *rows, const struct msy_row *row, int32_t kind,
                            const struct msy_folder_listing *listing)
{
    const meshsync_folder_item_fn callback = listing->callback;
    void *user = listing->user;
    meshsync_folder_item item = {.size = sizeof item, .kind = kind};
    struct msy_folder_record record;
    if (kind == MESHSYNC_FOLDER_OLD) {
        struct msy_folder_old old;
        char slot[sizeof MSY_FOLDER_OLD + 17];
        msy_folder_old_decode(rows, row->key, row->value, &old);
        (void)snprintf(slot, sizeof slot, MSY_FOLDER_OLD "/%016llx", (unsigned long long)old.slot);
        item.path = old.path;
        item.detail = slot;
        for (size_t i = 0; i < 2 && listing->places[i] != NULL; i++) {
            struct stat found;
            const char *path =
                msy_rows_join(rows, listing->places[i], slot + sizeof MSY_FOLDER_META);
            item.detail = lstat(path, &found) == 0 ? path : item.detail;
        }
        item.bytes =
            msy_folder_old_is_shed(&old) ? old.copy.content.root.size : old.copy.stamp.size;
        return msy_rows_ok(rows) && msy_call_folder_item(callback, user, &item) == 0;
    }
    msy_folder_record_get(rows, row->key, &record);
    item.path = record.path;
    item.detail = record.detail;
    item.reason = kind == MESHSYNC_FOLDER_PROBLEM ? commands_reason(&record) : MESHSYNC_REASON_NONE;
    item.bytes = record.subject.size;
    bool goes_on = msy_rows_ok(rows) && (record.note != (uint32_t)kind ||
                                         msy_call_folder_item(callback, user, &item) == 0);
    for (uint32_t i = 0; i < record.copies_count && goes_on; i++) {
        item.detail = record.copies[i].local;
        item.bytes = record.copies[i].content.root.size;
        goes_on = msy_folder_copy_kind(&record, &record.copies[i]) != (uint32_t)kind ||
                  msy_call_folder_item(callback, user, &item) == 0;
    }
    return goes_on;
}

void msy_folder_list(struct msy_rows *rows, struct msy_folder_listing *listing)
{
    struct msy_folder_position *position = &listing->position;
    bool goes_on = true;
    for (uint32_t bit = 0; 1u << bit <= MESHSYNC_FOLDER_OLD; bit++) {
        const uint32_t kind = position->kinds & 1u << bit;
        struct msy_row row = {.kind = kind == MESHSYNC_FOLDER_OLD
                                          ? MSY_ROW_OLD
                                          : (enum msy_row_kind)(MSY_ROW_CONFLICT + bit)};
        if (kind != 0 && position->key_len > 0) {
            row.key =
                msy_bytes(memcpy(row.bytes, position->key, position->key_len), position->key_len);
            position->key_len = 0;
        }
        while (kind != 0 && goes_on && msy_rows_next(rows, &row)) {
            goes_on = commands_report(rows, &row, (int32_t)kind, listing);
            msy_rows_reset(rows);
            if (listing->is_full) {
                position->key_len = (uint32_t)row.key.len;
                memcpy(position->key, row.bytes, row.key.len);
                return;
            }
        }
        position->kinds &= ~kind;
    }
}
