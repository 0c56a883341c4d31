/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the keys whose values differ from their records. No position in the log is stored, so every
 * start scans the collection. */
#include "folder/follow.h"

#include "base/path_encoding.h"
#include "folder/order.h"

enum {
    FOLLOW_EVENTS = 65536, /* Per step. */
    FOLLOW_PAGE_KEYS = 1024,
    FOLLOW_HANDOVER_MS = 500,
    FOLLOW_HANDOVER_REST = 50 /* A poll is followed by a pause of this many times its time. */
};

static void follow_read(struct msy_folder *folder, struct msy_folder_entry *entry,
                        meshsync_bytes key)
{
    msy_folder_record_get(&folder->rows, key, &entry->record);
    msy_folder_read_versions(folder, entry);
}

static bool follow_is_ignored(const struct msy_folder *folder, const struct msy_folder_entry *entry)
{
    return msy_folder_is_ignored(folder, entry->record.path,
                                 entry->facts.versions[0].content.kind == MSY_CONTENT_DIRECTORY);
}

/* Recognizes the usual cases in which a key needs no work. */
static bool follow_is_synced(struct msy_folder *folder, const struct msy_folder_entry *entry)
{
    const struct msy_folder_record *record = &entry->record;
    const struct msy_folder_version *version = &entry->facts.versions[0];
    if (entry->problem != NULL || entry->facts.versions_count != 1) {
        return entry->problem == NULL && entry->facts.versions_count == 0 &&
               record->stored.len == 0;
    }
    if (follow_is_ignored(folder, entry)) {
        return record->note == 0;
    }
    if (record->copies_count == 0) {
        return record->note == MESHSYNC_FOLDER_ABSENT &&
               record->subject.size == version->content.root.size &&
               !msy_folder_is_wanted(folder, entry);
    }
    const struct msy_folder_copy *copy = &record->copies[0];
    return record->copies_count == 1 && record->note == 0 && record->choice <= MSY_CHOICE_GET &&
           strcmp(copy->local, record->path) == 0 &&
           msy_folder_content_equal(&copy->content, &version->content) &&
           (copy->content.kind != MSY_CONTENT_FILE ||
            ((copy->mode ^ version->mode) & entry->facts.mode_mask) == 0);
}

static void follow_key(struct msy_folder *folder, struct msy_folder_entry *entry,
                       meshsync_bytes key)
{
    follow_read(folder, entry, key);
    msy_folder_note_handover(folder, &entry->record);
    const bool is_synced = follow_is_synced(folder, entry);
    msy_order_note(folder, entry, !is_synced);
    if (is_synced) {
        return;
    }
    /* A conflict claims its copies before they can be taken for new files. */
    const int32_t count = entry->facts.versions_count;
    msy_folder_enqueue(folder,
                       count == 0   ? MSY_ROW_REMOVED
                       : count == 1 ? MSY_ROW_CHANGED
                                    : MSY_ROW_FIRST,
                       &entry->record, 0);
}

/* Appends encoded keys, starting at `from`. Returns their number. */
static uint32_t follow_page(struct msy_folder *folder, meshsync_bytes from, struct msy_buf *page)
{
    const meshsync_scan_options options = {
        .size = sizeof options, .from = from, .limit = FOLLOW_PAGE_KEYS};
    struct msy_view *view = msy_folder_view(folder);
    struct msy_scanner scanner;
    meshsync_entry found;
    uint32_t count = 0;
    msy_buf_reset(page);
    if (view == NULL) {
        return 0;
    }
    meshsync_status status =
        msy_scanner_open(&scanner, view, msy_key_name(folder->collection), &options, NULL);
    if (status == MESHSYNC_OK) {
        while (status == MESHSYNC_OK &&
               (status = msy_scanner_next(&scanner, &found, NULL)) == MESHSYNC_OK) {
            status = msy_buf_append(page, found.key.data, msy_path_first_bytes(found.key));
            count++;
        }
        msy_scanner_close(&scanner);
    }
    return status == MESHSYNC_E_END || msy_rows_check(&folder->rows, status, NULL) ? count : 0;
}

static void follow_scan(struct msy_folder *folder, struct msy_folder_entry *entry)
{
    struct msy_row row = {.kind = MSY_ROW_RECORD};
    struct msy_buf page;
    meshsync_bytes key = {NULL, 0};
    uint64_t records = 0;
    msy_buf_init(&page, folder->alloc, (size_t)FOLLOW_PAGE_KEYS * MESHSYNC_PATH_BYTES_MAX);
    for (uint32_t count = FOLLOW_PAGE_KEYS; count == FOLLOW_PAGE_KEYS;) {
        count = follow_page(folder, key, &page);
        meshsync_bytes rest = msy_buf_bytes(&page);
        /* The last key of a full page starts the next one. */
        for (uint32_t i = 1; msy_folder_yield(folder) && msy_path_next(&rest, row.bytes, &key) &&
                             i < FOLLOW_PAGE_KEYS;
             i++) {
            follow_key(folder, entry, key);
            records += entry->record.stored.len > 0;
        }
    }
    msy_buf_fini(&page);
    while (records != folder->progress.totals.records && msy_folder_next(folder, &row)) {
        follow_key(folder, entry, row.key);
    }
}

static void follow_event(struct msy_folder *folder, struct msy_folder_entry *entry,
                         const meshsync_event *event)
{
    uint8_t row[MSY_ROW_KEY_BYTES];
    meshsync_bytes path = event->key;
    meshsync_bytes key;
    if (!msy_path_next(&path, row, &key)) {
        return;
    }
    follow_key(folder, entry, key);
    folder->has_new_contents = true;
    if (event->type != MESHSYNC_EVENT_PUT && folder->progress.totals.conflicts > 0) {
        msy_folder_postpone_parents(folder, entry->record.path);
    }
}

void msy_folder_unfollow(struct msy_folder *folder)
{
    meshsync_feed_close(folder->feed);
    folder->feed = NULL;
}

bool msy_folder_follow(struct msy_folder *folder, struct msy_folder_entry *entry)
{
    if (folder->feed == NULL) {
        const meshsync_feed_options options = {.size = sizeof options,
                                               .collection = folder->collection,
                                               .from_now = 1,
                                               .rules = MESHSYNC_RULES_IGNORE};
        (void)msy_rows_check(
            &folder->rows, meshsync_feed_open(folder->space->handle, &options, &folder->feed, NULL),
            NULL);
        follow_scan(folder, entry);
        folder->lacks_rounds = true;
    }
    for (uint32_t count = 0; msy_folder_yield(folder); count++) {
        meshsync_event event = {.size = sizeof event};
        const meshsync_status status = meshsync_feed_next(folder->feed, 0, &event, NULL);
        if (status == MESHSYNC_E_TIMEOUT || !msy_rows_check(&folder->rows, status, NULL)) {
            break;
        }
        if (event.type == MESHSYNC_EVENT_OVERFLOW) {
            msy_folder_unfollow(folder);
            return true;
        }
        follow_event(folder, entry, &event);
        if (count >= FOLLOW_EVENTS && event.op_index + 1 == event.ops_count) {
            return true;
        }
    }
    return false;
}

void msy_folder_note_handover(struct msy_folder *folder, const struct msy_folder_record *record)
{
    if (msy_folder_handover(folder, record) != MSY_HANDOVER_NONE) {
        msy_rows_put(&folder->rows, MSY_ROW_LEAVING, record->key, msy_key_name(""));
    }
}

void msy_folder_poll_handovers(struct msy_folder *folder)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    if (now_ms < folder->leaving_ms) {
        return;
    }
    for (struct msy_row row = {.kind = MSY_ROW_LEAVING}; msy_folder_next(folder, &row);) {
        struct msy_folder_record record;
        msy_folder_record_get(&folder->rows, row.key, &record);
        const enum msy_handover handover = msy_folder_handover(folder, &record);
        if (handover == MSY_HANDOVER_NONE) {
            msy_rows_delete(&folder->rows, row.kind, row.key);
        } else if (handover == MSY_HANDOVER_DONE && record.note == 0) {
            msy_folder_enqueue(folder, MSY_ROW_CHANGED, &record, 0);
        }
    }
    folder->leaving_ms =
        now_ms + FOLLOW_HANDOVER_MS + FOLLOW_HANDOVER_REST * (msy_clock_mono_ms() - now_ms);
}

void msy_folder_poll_pending(struct msy_folder *folder, struct msy_folder_entry *entry)
{
    struct msy_cstore_totals totals;
    folder->is_tight =
        folder->progress.totals.pending > 0 &&
        msy_cstore_totals(folder->contents, &totals) == MESHSYNC_OK &&
        totals.queued_bytes + folder->progress.totals.pending_bytes > totals.free_bytes;
    msy_order_poll(folder, entry);
    for (struct msy_row row = {.kind = MSY_ROW_PENDING}; msy_folder_next(folder, &row);) {
        msy_folder_record_get(&folder->rows, row.key, &entry->record);
        /* A file may have become ignored while it was pending. */
        if (entry->record.is_retried && !msy_folder_is_ignored(folder, entry->record.path, false) &&
            msy_folder_fetch(folder, &entry->record.subject)) {
            msy_folder_enqueue(folder, MSY_ROW_CHANGED, &entry->record, 0);
        }
    }
}
