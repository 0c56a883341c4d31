/* SPDX-License-Identifier: Apache-2.0 */
/* Restores files from the history, the list of deleted paths, or .meshsync/old. */
#include "folder/restore.h"

#include <meshsync/version.h>

#include "base/path_encoding.h"
#include "files/holders_poll.h"
#include "folder/deleted.h"
#include "folder/generations.h"
#include "folder/guard.h"
#include "folder/install.h"
#include "folder/observe.h"
#include "folder/old.h"

enum { RESTORE_RELAY_MS = 15000 }; /* A relay never says that it lacks a file. */

/* A first pass only locates the files, because asking for each in turn would take a round trip. */
struct restore_run {
    struct msy_folder_batch batch;
    struct msy_holders_poll *poll; /* NULL in the second pass. */
    bool has_relay, has_timed_out;
};

/* Adds a put, which supersedes the version that is now at the path. */
static bool restore_add(struct msy_folder_batch *batch, struct msy_folder_entry *entry,
                        const char *path, const struct msy_folder_copy *copy, const char *data)
{
    struct msy_folder *folder = batch->folder;
    const struct msy_folder_copy *shown = msy_folder_copy_find(&entry->record, path);
    const int32_t version =
        shown != NULL ? msy_folder_version_find(&entry->facts, &shown->content) : -1;
    if (version >= 0) {
        entry->facts.versions[version].is_superseded = true;
    } else if (shown == NULL) {
        msy_folder_guard_regain(folder, &copy->content);
    }
    entry->record.path = path;
    entry->record.choice = MSY_CHOICE_GET;
    msy_folder_record_put(&folder->rows, &entry->record, &folder->progress.totals);
    const struct msy_folder_action action = {.type = MSY_DO_RESTORE,
                                             .path = path,
                                             .copy = *copy,
                                             .data = data,
                                             .context = msy_folder_context(folder, entry)};
    return msy_batch_add(batch, &action) != NULL;
}

static bool restore_file(struct msy_folder_batch *batch, struct msy_folder_entry *entry,
                         const char *path, const struct msy_folder_copy *copy)
{
    struct msy_observation seen = {.found = *copy};
    return msy_disk_stat(&batch->folder->disk, copy->local, &seen.found.stamp) == 0 &&
           msy_folder_ingest(batch->folder, &seen) == MSY_SEEN_PRESENT &&
           restore_add(batch, entry, path, &seen.found, seen.data);
}

static bool restore_old(struct msy_folder_batch *batch, struct msy_folder_entry *entry,
                        const struct msy_row *row)
{
    struct msy_folder *folder = batch->folder;
    struct msy_folder_old old;
    meshsync_bytes value;
    if (!msy_rows_get(&folder->rows, MSY_ROW_OLD, row->value, &value)) {
        return false;
    }
    msy_folder_old_decode(&folder->rows, row->value, value, &old);
    old.copy.local = msy_folder_slot(folder, MSY_FOLDER_OLD, old.slot);
    if (old.data != NULL && old.copy.content.root.size <= MSY_CONTENT_INLINE_BYTES_MAX) {
        return restore_add(batch, entry, old.path, &old.copy, old.data);
    }
    if (old.data != NULL) {
        (void)msy_folder_old_get(folder, old.copy.local);
    } else if (msy_folder_old_is_shed(&old)) {
        const struct msy_content_root *root = &old.copy.content.root;
        const struct msy_cstore_progress progress = msy_folder_long_call(folder, root->size);
        /* Without the flag, it cannot be evicted before the commit. */
        return msy_cstore_set_flags(folder->contents, root, MSY_CSTORE_KEEP,
                                    MSY_CSTORE_EXPENDABLE) == MESHSYNC_OK &&
               msy_cstore_check(folder->contents, root, &progress) == MESHSYNC_OK &&
               restore_add(batch, entry, old.path, &old.copy, NULL);
    }
    return restore_file(batch, entry, old.path, &old.copy);
}

enum { RESTORE_PUT_BYTES = 16 + MSY_FOLDER_HINT_BYTES };

static meshsync_bytes restore_put_key(uint64_t lsn, const struct msy_folder_version *version,
                                      uint8_t key[RESTORE_PUT_BYTES])
{
    msy_put_be64(key, lsn);
    msy_put_be64(key + 8, (uint64_t)version->mtime_ns);
    (void)msy_folder_hint(&version->content, key + 16);
    return msy_bytes(key, RESTORE_PUT_BYTES);
}

static bool restore_is_recent(uint64_t hlc)
{
    return !msy_folder_old_is_expired(hlc >> 16 << MSY_FOLDER_SLOT_SHIFT);
}

/* Returns the pattern as the path of a directory, which is empty for the top. */
static meshsync_bytes restore_directory(const char *pattern)
{
    const size_t len = strcmp(pattern, ".") == 0 ? 0 : strlen(pattern);
    return msy_bytes(pattern, len - (len > 0 && pattern[len - 1] == '/'));
}

/* True if the pattern is the path of a directory above the key. */
static bool restore_is_below(const char *pattern, meshsync_bytes key)
{
    const size_t len = restore_directory(pattern).len;
    return len == 0 ||
           (key.len > len && key.data[len] == '/' && memcmp(key.data, pattern, len) == 0);
}

/* Lists the keys that were deleted lately, and the puts, which reveal the renames. */
static void restore_list_deleted(struct msy_folder *folder, const char *pattern)
{
    const meshsync_feed_options options = {
        .size = sizeof options, .collection = folder->collection, .rules = MESHSYNC_RULES_IGNORE};
    meshsync_event event = {.size = sizeof event};
    meshsync_feed *feed = NULL;
    meshsync_status status = meshsync_feed_open(folder->space->handle, &options, &feed, NULL);
    while (status == MESHSYNC_OK && msy_folder_yield(folder) &&
           (status = meshsync_feed_next(feed, 0, &event, NULL)) == MESHSYNC_OK) {
        uint8_t bytes[MSY_ROW_KEY_BYTES];
        struct msy_folder_version version;
        meshsync_bytes key;
        meshsync_bytes data;
        if (!restore_is_recent(event.hlc) || !msy_path_next(&event.key, bytes, &key)) {
            continue;
        }
        const bool is_file = event.type == MESHSYNC_EVENT_PUT &&
                             msy_folder_decode(folder, &event.value, event.hlc, &version, &data) &&
                             version.content.kind != MSY_CONTENT_DIRECTORY;
        if ((is_file || event.type == MESHSYNC_EVENT_DELETE) && restore_is_below(pattern, key)) {
            msy_generations_note(folder, key, event.hlc >> 16, !is_file);
        }
        if (is_file && event.ops_count > 1) {
            msy_rows_put(&folder->rows, MSY_ROW_PUT, restore_put_key(event.lsn, &version, bytes),
                         msy_key_name(""));
        } else if (event.type == MESHSYNC_EVENT_DELETE &&
                   (key.len > MSY_FILE_KEY_PREFIX_BYTES ||
                    msy_file_path_is_selected(pattern, msy_rows_text(&folder->rows, key)))) {
            msy_rows_put(&folder->rows, MSY_ROW_RESTORE, key, msy_key_name(""));
        }
    }
    meshsync_feed_close(feed);
    (void)msy_rows_check(&folder->rows, status == MESHSYNC_E_TIMEOUT ? MESHSYNC_OK : status, NULL);
}

/* If the key's last change is recent, and is local or a deletion, returns its LSN and the value
 * before it. */
static uint64_t restore_last_value(struct msy_folder *folder, meshsync_bytes key, bool is_deleted,
                                   meshsync_value *value)
{
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    meshsync_status status = meshsync_history_open(folder->space->handle, folder->collection,
                                                   &(meshsync_path){&key, 1}, &history, NULL);
    status = status == MESHSYNC_OK ? meshsync_history_next(history, &change, NULL) : status;
    const uint64_t lsn =
        status == MESHSYNC_OK && (change.local || is_deleted) && restore_is_recent(change.hlc)
            ? change.lsn
            : 0;
    while (lsn != 0 && (status = meshsync_history_next(history, &change, NULL)) == MESHSYNC_OK) {
        if (!change.excluded && change.ops_count > 0 && change.ops[0].type == MESHSYNC_EVENT_PUT) {
            *value = change.ops[0].value;
            value->bytes.data = (const uint8_t *)msy_rows_text(&folder->rows, value->bytes);
            break;
        }
    }
    meshsync_history_close(history);
    return status != MESHSYNC_E_END && msy_rows_check(&folder->rows, status, NULL) ? lsn : 0;
}

/* A relay has a file if it supplies the last byte. */
static bool restore_is_relayed(struct restore_run *run, const struct msy_content_root *root)
{
    struct msy_folder *folder = run->batch.folder;
    const meshsync_value value = msy_folder_value_of(folder, root);
    const meshsync_content_options options = {.size = sizeof options,
                                              .stall_ms = RESTORE_RELAY_MS,
                                              .flags =
                                                  run->has_timed_out ? MESHSYNC_CONTENT_LOCAL : 0};
    meshsync_content *content = NULL;
    uint8_t byte = 0;
    size_t got = 0;
    msy_folder_close_snapshot(folder);
    if (meshsync_content_open(folder->space->handle, &value, &options, &content, NULL) !=
            MESHSYNC_OK ||
        meshsync_content_read(content, root->size - 1, &byte, 1, &got, NULL) != MESHSYNC_OK) {
        run->has_timed_out = true;
    }
    meshsync_content_close(content);
    return got == 1;
}

/* Returns the key of the row of MSY_ROW_PUT that says that a peer has a content. */
static meshsync_bytes restore_found_key(const struct msy_content_root *root,
                                        uint8_t key[RESTORE_PUT_BYTES])
{
    memcpy(key, root->id, RESTORE_PUT_BYTES);
    key[0] = 'f';
    return msy_bytes(key, RESTORE_PUT_BYTES);
}

static void restore_locate(struct restore_run *run)
{
    struct msy_folder *folder = run->batch.folder;
    uint8_t key[RESTORE_PUT_BYTES];
    msy_folder_close_snapshot(folder);
    if (run->poll->count > 0) {
        (void)msy_rows_check(&folder->rows,
                             msy_holders_locate(folder->space, run->poll, &run->has_relay), NULL);
    }
    for (uint32_t i = 0; i < run->poll->count; i++) {
        if (run->poll->is_kept[i]) {
            msy_rows_put(&folder->rows, MSY_ROW_PUT, restore_found_key(&run->poll->roots[i], key),
                         msy_key_name(""));
        }
    }
    run->poll->count = 0;
}

/* A reference to bytes that nobody has would stay pending on every machine. */
static bool restore_is_available(struct restore_run *run, const struct msy_content_root *root)
{
    struct msy_folder *folder = run->batch.folder;
    uint8_t key[RESTORE_PUT_BYTES];
    if (root->size <= MSY_CONTENT_INLINE_BYTES_MAX ||
        !msy_rows_check(&folder->rows, msy_cstore_check_copies(folder->contents, root), NULL)) {
        return false;
    }
    if (msy_folder_content_info(folder, root).is_complete ||
        msy_rows_get(&folder->rows, MSY_ROW_PUT, restore_found_key(root, key), NULL)) {
        return true;
    }
    if (run->poll != NULL) {
        run->poll->roots[run->poll->count++] = *root;
    }
    return run->poll == NULL && run->has_relay && restore_is_relayed(run, root);
}

/* Returns false, and reports the file, if nobody has its bytes. */
static bool restore_copy(struct restore_run *run, struct msy_folder_entry *entry,
                         const struct msy_folder_copy *copy, const char *data)
{
    struct msy_folder_batch *batch = &run->batch;
    const bool is_available = data != NULL || restore_is_available(run, &copy->content.root);
    if (run->poll != NULL) {
        return true;
    }
    if (!is_available) {
        (void)msy_fail(&batch->folder->reason, MESHSYNC_E_NOT_FOUND,
                       "not all files were restored, because no connected peer has \"%.120s\": "
                       "connect one that had it, or restore it there",
                       copy->local);
        return false;
    }
    return restore_add(batch, entry, copy->local, copy, data);
}

/* Adds a put of the value that the change `lsn` has deleted or replaced. */
static bool restore_value(struct restore_run *run, struct msy_folder_entry *entry,
                          const char *pattern, uint64_t lsn, meshsync_value value)
{
    struct msy_folder *folder = run->batch.folder;
    uint8_t key[RESTORE_PUT_BYTES];
    struct msy_folder_version version;
    meshsync_bytes data;
    meshsync_bytes path;
    if (!msy_folder_decode(folder, &value, msy_clock_unix_ms() << 16, &version, &data) ||
        !msy_file_path_of(entry->record.key, &value, &path) ||
        msy_folder_version_find(&entry->facts, &version.content) >= 0 ||
        (entry->dots_count == 0 &&
         msy_rows_get(&folder->rows, MSY_ROW_PUT, restore_put_key(lsn, &version, key), NULL))) {
        return false;
    }
    const struct msy_folder_copy copy = {.local = msy_rows_text(&folder->rows, path),
                                         .content = version.content,
                                         .stamp.mtime_ns = version.mtime_ns,
                                         .mode = version.mode};
    struct msy_cstore_added added;
    if (!msy_file_path_is_safe(copy.local) || !msy_file_path_is_selected(pattern, copy.local)) {
        return false;
    }
    if (data.len > MSY_CONTENT_INLINE_BYTES_MAX) { /* A plain value becomes a content. */
        folder->has_shared = msy_rows_check(
            &folder->rows, msy_cstore_add_bytes(folder->contents, data, &added, NULL), NULL);
        data.data = NULL;
    }
    return restore_copy(run, entry, &copy, (const char *)data.data);
}

/* A file that exists goes back only if the pattern is its path. Restoring a directory to recover
 * one file must not revert a week of edits to the others. */
static bool restore_key(struct restore_run *run, struct msy_folder_entry *entry,
                        const struct msy_row *row, const char *pattern)
{
    struct msy_folder_batch *batch = &run->batch;
    const struct msy_folder_record *record = &entry->record;
    const struct msy_folder_copy *shown = msy_folder_copy_find(record, pattern);
    meshsync_value value = {.type = MESHSYNC_VALUE_NIL};
    shown = entry->dots_count == 0 ? msy_folder_copy_find(record, record->path) : shown;
    if (shown != NULL && record->note == MESHSYNC_FOLDER_PENDING) {
        /* Keep the file instead of versions whose bytes may never come. */
        for (int32_t i = 0; i < entry->facts.versions_count; i++) {
            struct msy_folder_version *version = &entry->facts.versions[i];
            version->is_superseded =
                entry->facts.versions_count == 1 ||
                (version->data == NULL &&
                 !msy_folder_content_info(batch->folder, &version->content.root).is_complete);
        }
        return run->poll == NULL && !S_ISDIR(shown->stamp.mode) &&
               restore_file(batch, entry, record->path, shown);
    }
    if (entry->dots_count > 0 ? shown == NULL || S_ISDIR(shown->stamp.mode)
                              : msy_folder_has_children(batch->folder, record->path)) {
        return false;
    }
    const uint64_t lsn =
        restore_last_value(batch->folder, record->key, entry->dots_count == 0, &value);
    if (lsn != 0 && restore_value(run, entry, pattern, lsn, value)) {
        return true;
    }
    struct msy_folder_deleted deleted;
    if (lsn == 0 && entry->dots_count == 0 &&
        msy_deleted_get(batch->folder, record->key, &deleted) &&
        msy_file_path_is_selected(pattern, deleted.copy.local)) {
        /* An old file with an earlier slot is an earlier version, and so the last resort. */
        const bool is_old = row->value.len == 8 && msy_get_be64(row->value.data) >= deleted.slot;
        if ((is_old && run->poll == NULL && restore_old(batch, entry, row)) ||
            restore_copy(run, entry, &deleted.copy, deleted.data)) {
            return true;
        }
    }
    return run->poll == NULL && (lsn == 0 || entry->dots_count == 0) &&
           restore_old(batch, entry, row);
}

/* Fills MSY_ROW_RESTORE with the keys that the pattern selects. */
static void restore_list(struct msy_folder *folder, const char *pattern)
{
    struct msy_row row = {.kind = MSY_ROW_OLD};
    struct msy_file_key key;
    msy_folder_clear(folder, MSY_ROW_RESTORE);
    msy_folder_clear(folder, MSY_ROW_PUT);
    if (msy_file_path_is_valid(msy_key_name(pattern))) {
        msy_rows_put(&folder->rows, MSY_ROW_RESTORE, msy_file_key_of(msy_key_name(pattern), &key),
                     msy_key_name(""));
    }
    restore_list_deleted(folder, pattern);
    for (struct msy_row gone = {.kind = MSY_ROW_DELETED}; msy_folder_next(folder, &gone);) {
        struct msy_folder_deleted deleted;
        if (msy_deleted_get(folder, gone.key, &deleted) &&
            msy_file_path_is_selected(pattern, deleted.copy.local)) {
            msy_rows_put(&folder->rows, MSY_ROW_RESTORE, gone.key, msy_key_name(""));
            if (restore_is_below(pattern, gone.key) &&
                !msy_folder_is_live(folder, deleted.copy.local, NULL)) {
                msy_generations_note_compacted(folder, gone.key, &deleted.copy, deleted.slot);
            }
        }
    }
    /* A file whose deletion waits is not in .meshsync/old yet. */
    for (struct msy_row gate = {.kind = MSY_ROW_GATE}; msy_folder_next(folder, &gate);) {
        if (msy_file_path_is_selected(pattern, (const char *)gate.bytes)) {
            msy_rows_put(&folder->rows, MSY_ROW_RESTORE, gate.key, msy_key_name(""));
        }
    }
    while (msy_folder_next(folder, &row)) {
        struct msy_folder_old old;
        msy_folder_old_decode(&folder->rows, row.key, row.value, &old);
        if (msy_file_path_is_selected(pattern, old.path)) {
            msy_rows_put(&folder->rows, MSY_ROW_RESTORE,
                         msy_file_key_of(msy_key_name(old.path), &key), row.key);
        }
    }
}

static uint64_t restore_pass(struct restore_run *run, struct msy_folder_entry *entry,
                             const char *pattern)
{
    struct msy_folder *folder = run->batch.folder;
    struct msy_row row = {.kind = MSY_ROW_RESTORE};
    uint64_t count = 0;
    for (bool has_more = true; has_more;) {
        msy_batch_init(&run->batch, folder);
        while (!msy_batch_is_full(&run->batch) && msy_folder_next(folder, &row)) {
            msy_folder_record_get(&folder->rows, row.key, &entry->record);
            msy_folder_read_versions(folder, entry);
            count += restore_key(run, entry, &row, pattern);
            if (run->poll != NULL && run->poll->count == MSY_HOLDERS_POLL_MAX) {
                restore_locate(run);
            }
        }
        has_more = msy_batch_is_full(&run->batch);
        if (run->poll != NULL) {
            restore_locate(run);
        } else {
            msy_batch_run(&run->batch);
        }
        msy_batch_fini(&run->batch);
    }
    return count;
}

uint64_t msy_folder_restore_versions(struct msy_folder *folder, struct msy_folder_entry *entry,
                                     const char *pattern, uint64_t held_ms)
{
    pattern += strncmp(pattern, "./", 2) == 0 ? 2 : pattern[0] == '/';
    restore_list(folder, pattern);
    const char *directory = msy_rows_text(&folder->rows, restore_directory(pattern));
    msy_generations_drop_earlier(folder, held_ms, msy_folder_has_children(folder, directory));
    struct restore_run run = {.batch.folder = folder,
                              .poll = msy_new(folder->alloc, sizeof *run.poll)};
    (void)msy_rows_check(&folder->rows, run.poll != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY,
                         NULL);
    (void)restore_pass(&run, entry, pattern);
    msy_free(folder->alloc, run.poll, sizeof *run.poll);
    run.poll = NULL;
    const uint64_t count = restore_pass(&run, entry, pattern);
    msy_folder_clear(folder, MSY_ROW_RESTORE);
    msy_folder_clear(folder, MSY_ROW_PUT);
    return count;
}
