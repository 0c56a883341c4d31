/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a file is new, is obsolete, or must be held because the node cannot tell. */
#include "folder/stale.h"

#include <stdio.h>

#include <meshsync/version.h>

#include "base/path_encoding.h"
#include "folder/erased_edits.h"
#include "folder/private.h"
#include "fs/identity.h"
#include "log/compact_collections.h"
#include "state/erasure_list.h"

#define STALE_CONFLICT_LABEL " (conflict 2"
#define STALE_NAME_TEXT "or approve its publication by name"
#define STALE_ALL_KEYS "/"

enum {
    STALE_ORIGINS_MAX = 8, /* The previous keys of a file. Only the log shows older ones. */
    STALE_TWINS_MAX = 8    /* Missing files with equal bytes to try. Each new twin tries them. */
};

/* ---- The history of the collection ---- */

/* Updates folder->erased_ms from the erasures that it does not cover yet. */
static meshsync_status stale_read_erasures(struct msy_folder *folder, const struct msy_view *view)
{
    struct msy_erased erased;
    meshsync_status status = msy_erased_init(&erased, folder->alloc, view->txn, view->space);
    const uint64_t newest = status == MESHSYNC_OK ? erased.next : 0;
    while (status == MESHSYNC_OK && erased.next > folder->erased_lsn &&
           (status = msy_erased_next(&erased)) == MESHSYNC_OK) {
        const struct msy_pathlog_change *change = erased.change;
        msy_erased_edits_note(folder, change);
        for (uint32_t i = 0; i < change->collections_count && status == MESHSYNC_OK; i++) {
            struct msy_change_header *header = &erased.pathlog.parsed->header;
            const uint8_t *signature = NULL;
            meshsync_bytes head;
            meshsync_bytes body;
            if (msy_bytes_equal(change->collections[i], msy_key_name(folder->collection)) &&
                (status = msy_change_parse_header(change->bytes, header, &head, &signature,
                                                  &body)) == MESHSYNC_OK &&
                header->hlc >> 16 > folder->erased_ms) {
                folder->erased_ms = header->hlc >> 16;
            }
        }
    }
    msy_erased_fini(&erased);
    folder->erased_lsn = status == MESHSYNC_OK ? newest : 0;
    return status;
}

void msy_stale_list_erased(struct msy_folder *folder)
{
    msy_folder_clear(folder, MSY_ROW_RESTORE);
    const struct msy_view *view = msy_folder_view(folder);
    struct msy_erased erased;
    if (view == NULL) {
        return;
    }
    meshsync_status status = msy_erased_init(&erased, folder->alloc, view->txn, view->space);
    while (status == MESHSYNC_OK && (status = msy_erased_next(&erased)) == MESHSYNC_OK) {
        const struct msy_pathlog_change *change = erased.change;
        for (uint32_t i = 0; i < change->ops_count; i++) {
            struct msy_pathlog_decoded op;
            uint8_t bytes[MSY_ROW_KEY_BYTES];
            meshsync_bytes key;
            msy_pathlog_read(change, &change->ops[i], &op);
            if (msy_bytes_equal(change->collections[change->ops[i].collection],
                                msy_key_name(folder->collection))) {
                msy_rows_put(&folder->rows, MSY_ROW_RESTORE,
                             msy_path_next(&op.path, bytes, &key) ? key
                                                                  : msy_key_name(STALE_ALL_KEYS),
                             msy_key_name(""));
            }
        }
    }
    msy_erased_fini(&erased);
    (void)msy_rows_check(&folder->rows, status == MESHSYNC_E_END ? MESHSYNC_OK : status, NULL);
}

void msy_stale_read_gaps(struct msy_folder *folder)
{
    const struct msy_view *view = msy_folder_view(folder);
    struct msy_rows *rows = &folder->rows;
    struct msy_watermark watermark;
    struct msy_schema schema;
    if (view == NULL || !msy_rows_check(rows, stale_read_erasures(folder, view), NULL) ||
        !msy_rows_check(
            rows,
            msy_schema_find(view->txn, view->space, msy_key_name(folder->collection), &schema),
            NULL) ||
        !msy_rows_check(rows,
                        msy_watermarks_read(view->txn, view->space, schema.collection, &watermark),
                        NULL)) {
        return;
    }
    const bool is_younger =
        (schema.flags & MSY_SCHEMA_AFTER_DROP) == 0 &&
        (schema.born != 0 ? schema.born > watermark.hlc : schema.lsn >= watermark.past);
    folder->is_compacted = watermark.past != 0 && !is_younger;
}

/* ---- The history of one key ---- */

struct stale_history {
    uint64_t erasure_hlc; /* Of the key's last erasure. */
    bool has_content;
    bool has_erased;
    bool is_erased_conflict; /* The file is named after an erased version, and is no younger. */
    bool has_own;            /* This node has committed the content during the merge. */
};

static struct stale_history stale_read_history(struct msy_folder *folder, meshsync_bytes key,
                                               const struct msy_folder_copy *copy)
{
    const char *label = strstr(msy_file_name(copy->local), STALE_CONFLICT_LABEL);
    const uint64_t merge_ms = folder->progress.merge_ms;
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    struct stale_history found = {.has_content = false};
    meshsync_status status = meshsync_history_open(folder->space->handle, folder->collection,
                                                   &(meshsync_path){&key, 1}, &history, NULL);
    while (status == MESHSYNC_OK &&
           (status = meshsync_history_next(history, &change, NULL)) == MESHSYNC_OK) {
        if (change.erasure != 0 && !change.excluded && change.hlc > found.erasure_hlc) {
            found.erasure_hlc = change.hlc;
        }
        for (size_t i = 0; i < change.ops_count; i++) {
            struct msy_folder_version version;
            meshsync_bytes data;
            found.has_erased |= change.ops[i].type == MESHSYNC_EVENT_ERASED;
            found.is_erased_conflict |=
                change.ops[i].type == MESHSYNC_EVENT_ERASED && label != NULL &&
                copy->stamp.mtime_ns / 1000000 <= (int64_t)(change.hlc >> 16) &&
                strstr(label, msy_folder_time_text(folder, change.hlc >> 16)) != NULL;
            if (change.ops[i].type == MESHSYNC_EVENT_PUT && !change.excluded &&
                msy_folder_decode(folder, &change.ops[i].value, 0, &version, &data) &&
                msy_folder_content_equal(&version.content, &copy->content)) {
                found.has_content = true;
                found.has_own |= merge_ms != 0 && change.local && change.hlc >> 16 > merge_ms;
            }
        }
    }
    meshsync_history_close(history);
    (void)msy_rows_check(&folder->rows, status == MESHSYNC_E_END ? MESHSYNC_OK : status, NULL);
    return found;
}

void msy_stale_note_retired(struct msy_folder *folder, const char *path,
                            const struct msy_folder_copy *copy)
{
    struct msy_file_key key;
    if (folder->erased_ms == 0 || folder->is_erasing || folder->progress.erasure == 0) {
        return;
    }
    const struct msy_folder_copy named = {.local = path, .content = copy->content};
    const struct stale_history history =
        stale_read_history(folder, msy_file_key_of(msy_key_name(path), &key), &named);
    if (history.erasure_hlc != 0 && !history.has_content) {
        folder->progress.erasure = 0;
        msy_folder_put_settings(folder);
    }
}

/* ---- One file ---- */

/* The ctime exposes an mtime that lies in the future. */
static bool stale_is_written_after(const struct msy_disk_stamp *stamp, uint64_t unix_ms)
{
    return stamp->mtime_ns / 1000000 > (int64_t)unix_ms &&
           stamp->ctime_ns / 1000000 > (int64_t)unix_ms;
}

/* True if the file may have come with the directory. While a copy is arriving, each such file
 * extends the time in which more are expected. */
static bool stale_is_inherited(struct msy_folder *folder, const struct msy_disk_stamp *stamp)
{
    struct msy_folder_progress *progress = &folder->progress;
    if (progress->merge_ms == 0 || stale_is_written_after(stamp, progress->copy_ms)) {
        return false;
    }
    const uint64_t now_ms = msy_clock_unix_ms();
    folder->copying_ms = folder->copying_ms != 0 ? msy_clock_mono_ms() + MSY_FOLDER_COPYING_MS : 0;
    if (progress->copy_ms > progress->merge_ms && folder->copying_ms != 0 &&
        now_ms < progress->merge_ms + MSY_FOLDER_COPYING_MS) {
        const uint64_t next_ms = (uint64_t)(stamp->ctime_ns / 1000000) + MSY_FOLDER_COPY_PAUSE_MS;
        progress->copy_ms = next_ms > progress->copy_ms ? next_ms : progress->copy_ms;
    }
    return true;
}

/* True if the file is a synced one that has just been renamed. */
static bool stale_is_renamed(struct msy_folder *folder, const struct msy_folder_content *content)
{
    uint8_t prefix[MSY_FOLDER_HINT_BYTES];
    struct msy_row hint = {.kind = MSY_ROW_HINT, .prefix = msy_folder_hint(content, prefix)};
    return msy_rows_next(&folder->rows, &hint);
}

/* True if the file came with the directory, and may have been ignored until now. */
static bool stale_is_uncovered(const struct msy_folder *folder,
                               const struct msy_folder_entry *entry)
{
    const struct msy_folder_progress *progress = &folder->progress;
    return progress->ignore_crc != 0 && progress->ignore_crc != folder->ignore_crc &&
           progress->dated_ms != 0 && !entry->facts.files[0].has_base &&
           entry->record.hold == MSY_HOLD_NONE &&
           !stale_is_written_after(&entry->found[0].stamp, progress->dated_ms);
}

/* Gets the record of a missing file that had this file's content and mtime. */
static bool stale_find_source(struct msy_folder *folder, const struct msy_folder_copy *found,
                              struct msy_folder_record *source)
{
    uint8_t prefix[MSY_FOLDER_HINT_BYTES];
    struct msy_row hint = {.kind = MSY_ROW_HINT,
                           .prefix = msy_folder_hint(&found->content, prefix)};
    for (int i = 0;
         i < STALE_TWINS_MAX && found->content.root.size > 0 && msy_rows_next(&folder->rows, &hint);
         i++) {
        const meshsync_bytes key = {hint.bytes + sizeof prefix, hint.key.len - sizeof prefix};
        msy_folder_record_get(&folder->rows, msy_key_name(msy_rows_text(&folder->rows, key)),
                              source);
        if (source->copies_count > 0 && source->copies[0].stamp.mtime_ns == found->stamp.mtime_ns) {
            return true;
        }
    }
    return false;
}

/* The same by the inode, which an edit may keep. The time of birth then shows that the file has not
 * merely got the inode of a deleted one. */
static bool stale_find_inode(struct msy_folder *folder, const struct msy_folder_copy *found,
                             struct msy_folder_record *source)
{
    struct msy_folder_copy moved;
    int64_t birth_ns = INT64_MAX;
    if (!msy_folder_find_moved(folder, found->stamp.inode, &moved)) {
        return false;
    }
    const bool is_same = msy_disk_same(&moved.stamp, &found->stamp);
    if (!is_same) {
        msy_fs_get_birth(msy_folder_absolute(folder, found->local), &birth_ns);
    }
    return (is_same || birth_ns <= moved.stamp.ctime_ns) &&
           stale_find_source(folder, &moved, source);
}

/* Records that a file was renamed from `source`, and holds it if it was erased there. */
static void stale_inherit(struct msy_folder *folder, struct msy_folder_record *record,
                          const struct msy_folder_copy *found,
                          const struct msy_folder_record *source)
{
    const char *earlier = source->origin != NULL ? source->origin : "";
    const size_t size = source->key.len + sizeof MSY_ORIGIN_SEPARATOR + strlen(earlier);
    char *keys = msy_rows_take(&folder->rows, size);
    if (keys == NULL || msy_bytes_equal(source->key, record->key)) {
        return;
    }
    (void)snprintf(keys, size, "%s" MSY_ORIGIN_SEPARATOR "%s", (const char *)source->key.data,
                   earlier);
    char *end = keys;
    for (int i = 0; i < STALE_ORIGINS_MAX && end != NULL; i++) {
        end = strstr(end + 1, MSY_ORIGIN_SEPARATOR);
    }
    end = earlier[0] == '\0' ? keys + source->key.len : end;
    if (end != NULL) {
        *end = '\0';
    }
    record->origin = keys;
    if (msy_erased_edits_was_erased(folder, source->key, &source->copies[0].content)) {
        record->hold = MSY_HOLD_ERASED;
        record->held = (struct msy_folder_copy){.local = found->local, .stamp = found->stamp};
    }
}

void msy_stale_note_origin(struct msy_folder *folder, struct msy_folder_record *record,
                           const struct msy_folder_copy *found)
{
    struct msy_folder_record source;
    if (folder->missing > 0 && record->origin == NULL && record->hold == MSY_HOLD_NONE &&
        stale_find_inode(folder, found, &source)) {
        stale_inherit(folder, record, found, &source);
    }
}

/* A former conflict copy was a version of the key that its name has without the label. */
static const char *stale_original(struct msy_folder *folder, const char *local)
{
    const char *name = msy_file_name(local);
    const char *label = strstr(name, STALE_CONFLICT_LABEL);
    label = label != NULL ? label : strstr(name, " (name clash ");
    const char *end = label != NULL ? strrchr(label, ')') : NULL;
    char *path = end != NULL && label > name ? msy_rows_take(&folder->rows, strlen(local)) : NULL;
    if (path != NULL) {
        memcpy(path, local, (size_t)(label - local));
        memcpy(path + (label - local), end + 1, strlen(end + 1) + 1);
    }
    return path;
}

static struct stale_history stale_read_original(struct msy_folder *folder,
                                                const struct msy_folder_copy *found)
{
    const char *path = stale_original(folder, found->local);
    struct msy_file_key key;
    return path != NULL
               ? stale_read_history(folder, msy_file_key_of(msy_key_name(path), &key), found)
               : (struct stale_history){.has_content = false};
}

bool msy_stale_is_erased(struct msy_folder *folder, const char *path,
                         const struct msy_folder_copy *copy)
{
    const char *names[] = {STALE_ALL_KEYS, path, stale_original(folder, path)};
    struct msy_file_key key;
    for (size_t i = 0; i < 3 && folder->is_erasing && names[i] != NULL; i++) {
        if (msy_rows_get(&folder->rows, MSY_ROW_RESTORE,
                         msy_file_key_of(msy_key_name(names[i]), &key), NULL)) {
            return !msy_folder_is_in_history(folder, path, copy, 0);
        }
    }
    return false;
}

/* Identifies a held file under any name. */
static meshsync_bytes stale_hint(const struct msy_disk_stamp *stamp, uint8_t key[17])
{
    key[0] = MSY_STALE_HINT;
    msy_put_be64(key + 1, stamp->inode);
    msy_put_be64(key + 9, (uint64_t)stamp->mtime_ns);
    return msy_bytes(key, 17);
}

/* Identifies a held file after an edit too, if the file system records times of birth. */
static meshsync_bytes stale_birth_hint(struct msy_folder *folder,
                                       const struct msy_folder_copy *found, uint8_t key[17])
{
    struct msy_disk_stamp stamp = found->stamp;
    msy_fs_get_birth(msy_folder_absolute(folder, found->local), &stamp.mtime_ns);
    return stale_hint(&stamp, key);
}

/* Checks a file that differs from its record and from every live version against the marks. */
static enum msy_folder_hold stale_private_hold(struct msy_folder *folder,
                                               struct msy_folder_entry *entry)
{
    struct msy_folder_record *record = &entry->record;
    const struct msy_folder_copy *found = &entry->found[0];
    uint8_t key[17];
    meshsync_bytes value;
    if (record->hold >= MSY_HOLD_PRIVATE) { /* The marks decide again. */
        record->hold = MSY_HOLD_NONE;
        msy_rows_delete(&folder->rows, MSY_ROW_HINT, stale_birth_hint(folder, found, key));
    } else if (folder->has_marks &&
               msy_rows_get(&folder->rows, MSY_ROW_HINT, stale_birth_hint(folder, found, key),
                            &value) &&
               value.data[0] >= MSY_HOLD_PRIVATE) {
        msy_private_mark(folder, found->local); /* A held file was renamed. */
    } else if (entry->facts.files[0].has_base && record->choice != MSY_CHOICE_IGNORED) {
        /* Marks spare the files that are synced, but patterns apply to their edits too. */
        const enum msy_folder_hold hold =
            msy_private_check(folder, found->local, S_ISDIR(found->stamp.mode));
        return hold == MSY_HOLD_PRIVATE ? MSY_HOLD_NONE : hold;
    }
    return msy_private_check(folder, found->local, S_ISDIR(found->stamp.mode));
}

/* Returns the earlier decision about the file, unless the user has saved the file since. */
static enum msy_folder_hold stale_earlier_hold(struct msy_folder *folder,
                                               const struct msy_folder_record *record,
                                               const struct msy_folder_copy *found)
{
    uint8_t key[17];
    meshsync_bytes value;
    if (record->hold == MSY_HOLD_NONE && folder->has_held &&
        msy_rows_get(&folder->rows, MSY_ROW_HINT, stale_hint(&found->stamp, key), &value)) {
        return value.data[0] == MSY_HOLD_ERASED ? MSY_HOLD_ERASED : MSY_HOLD_UNKNOWN;
    }
    if (record->hold == MSY_HOLD_NONE && folder->has_held &&
        msy_rows_get(&folder->rows, MSY_ROW_HINT, stale_birth_hint(folder, found, key), &value) &&
        value.data[0] == MSY_HOLD_ERASED) {
        return MSY_HOLD_ERASED;
    }
    const bool is_copied =
        msy_folder_content_equal(&record->held.content, &found->content) &&
        (folder->has_new_mtimes || record->held.stamp.inode != found->stamp.inode);
    /* An edited file may still contain the erased data. */
    return record->hold == MSY_HOLD_ERASED || is_copied ||
                   record->held.stamp.mtime_ns == found->stamp.mtime_ns
               ? record->hold
               : MSY_HOLD_NONE;
}

/* Classifies a file that differs from its record and from every live version. Sets *is_obsolete
 * if the file can go instead of being held. */
static enum msy_folder_hold stale_classify(struct msy_folder *folder,
                                           const struct msy_folder_entry *entry, bool is_inherited,
                                           bool *is_obsolete)
{
    const struct msy_folder_record *record = &entry->record;
    const struct msy_folder_file *file = &entry->facts.files[0];
    const struct msy_folder_copy *found = &entry->found[0];
    const enum msy_folder_hold earlier = stale_earlier_hold(folder, record, found);
    const bool is_uncovered = stale_is_uncovered(folder, entry);
    const bool is_merged = earlier != MSY_HOLD_NONE || is_uncovered ||
                           (folder->progress.merge_ms != 0 &&
                            (record->hold == MSY_HOLD_NONE || record->hold == MSY_HOLD_UNREAD) &&
                            (!file->has_base || folder->copying_ms != 0));
    const bool predates_erasure =
        folder->erased_ms != 0 && !stale_is_written_after(&found->stamp, folder->erased_ms);
    if (!is_merged && !predates_erasure) {
        return MSY_HOLD_NONE;
    }
    const struct stale_history history = stale_read_history(folder, record->key, found);
    if (history.has_content) {
        if (!is_merged || (history.has_own && earlier == MSY_HOLD_NONE)) {
            return MSY_HOLD_NONE;
        }
        /* The user may have no other copy of a deleted file. */
        *is_obsolete = entry->facts.versions_count > 0 || folder->progress.takes_over ||
                       file->now.kind != MSY_CONTENT_FILE;
        return MSY_HOLD_DELETED;
    }
    if (file->now.kind == MSY_CONTENT_DIRECTORY) {
        return MSY_HOLD_NONE;
    }
    if (!is_merged && history.erasure_hlc != 0 &&
        stale_is_written_after(&found->stamp, history.erasure_hlc >> 16)) {
        return MSY_HOLD_NONE; /* The later erasures were of other keys. */
    }
    if (history.has_erased && (!file->has_base || is_inherited || predates_erasure)) {
        *is_obsolete = earlier == MSY_HOLD_DELETED &&
                       msy_folder_content_equal(&record->held.content, &file->now);
        return MSY_HOLD_ERASED;
    }
    const struct stale_history original = stale_read_original(folder, found);
    if (!file->has_base && (original.has_content ? is_merged : original.has_erased)) {
        *is_obsolete = !original.has_content && original.is_erased_conflict;
        return original.has_content ? MSY_HOLD_DELETED : MSY_HOLD_ERASED;
    }
    if (earlier != MSY_HOLD_NONE && earlier != MSY_HOLD_UNREAD) {
        return earlier;
    }
    if (folder->progress.takes_over && folder->may_write && !file->has_base &&
        entry->facts.versions_count > 0) {
        return MSY_HOLD_UNKNOWN; /* Only the previous node knew which version was edited. */
    }
    /* An erased file may have had another name. */
    const bool has_gap =
        folder->progress.may_be_ahead || ((folder->is_compacted || predates_erasure) &&
                                          !(is_uncovered && folder->progress.began_empty));
    return is_merged && (is_inherited || is_uncovered || earlier == MSY_HOLD_UNREAD) && has_gap &&
                   !stale_is_renamed(folder, &file->now)
               ? MSY_HOLD_UNKNOWN
               : MSY_HOLD_NONE;
}

static void stale_put_hint(struct msy_folder *folder, meshsync_bytes hint, uint8_t hold)
{
    if (!msy_rows_get(&folder->rows, MSY_ROW_HINT, hint, NULL)) {
        msy_rows_put(&folder->rows, MSY_ROW_HINT, hint, msy_bytes(&hold, 1));
    }
}

static void stale_hold(struct msy_folder *folder, struct msy_folder_record *record,
                       const struct msy_folder_copy *found)
{
    const uint8_t hold = (uint8_t)record->hold;
    uint8_t key[17];
    folder->has_held = true;
    record->held = *found;
    record->note = hold == MSY_HOLD_EXCLUDED ? 0 : MESHSYNC_FOLDER_PROBLEM;
    record->detail =
        hold == MSY_HOLD_PRIVATE ? "held, as it was ignored until the patterns changed: ignore it "
                                   "again, " MSY_FOLDER_PUBLISH_TEXT
        : hold == MSY_HOLD_NESTED
            ? "held, as a " MSY_FOLDER_IGNORE_FILE
              " above it is no readable file of UTF-8: correct that file, " MSY_FOLDER_PUBLISH_TEXT
        : hold == MSY_HOLD_NODE
            ? "held, as it is in a node's directory: move that out of the folder, "
              "or add it to " MSY_FOLDER_IGNORE_FILE
        : hold == MSY_HOLD_GIT ? "held, as it is in a Git work tree: list the private paths, such "
                                 "as .git, in a " MSY_FOLDER_IGNORE_FILE
                                 " (an empty one excludes nothing)"
        : hold == MSY_HOLD_DELETED
            ? "held, as it was deleted elsewhere: delete it, " STALE_NAME_TEXT
        : hold == MSY_HOLD_ERASED && record->origin != NULL
            ? "held, as it was erased under another name: delete it and erase this key "
              "too, " STALE_NAME_TEXT
        : hold == MSY_HOLD_ERASED
            ? "held, as it may contain erased data: delete it, " STALE_NAME_TEXT
            : "held, as it is either new, or was deleted or replaced elsewhere: move it "
              "away, " MSY_FOLDER_PUBLISH_TEXT;
    record->subject = found->content.root;
    record->wait = MSY_WAIT_OUTDATED;
    record->wait_time = (uint64_t)found->stamp.mtime_ns;
    msy_folder_copy_drop(record, found->local); /* Deleting it must not delete the key. */
    msy_folder_unshare(folder, found, found->local);
    if (hold == MSY_HOLD_ERASED && msy_folder_is_shared(found)) {
        /* Reading the file may have left a copy, which no erasure would find without a key. */
        const struct msy_cstore_info info = msy_folder_content_info(folder, &found->content.root);
        if (info.disk_bytes > 0 && info.is_tentative && !info.is_used && !info.has_copies) {
            (void)msy_rows_check(&folder->rows,
                                 msy_cstore_erase(folder->contents, &info.root, UINT64_MAX), NULL);
        }
    }
    if (hold < MSY_HOLD_PRIVATE) {
        stale_put_hint(folder, stale_hint(&found->stamp, key), hold);
    }
    if (hold >= MSY_HOLD_PRIVATE || hold == MSY_HOLD_ERASED) { /* An edit does not end these. */
        stale_put_hint(folder, stale_birth_hint(folder, found, key), hold);
    }
}

/* Notes where a new or changed file comes from. Returns true if it may contain erased data. */
static bool stale_trace(struct msy_folder *folder, struct msy_folder_entry *entry)
{
    struct msy_folder_record *record = &entry->record;
    const struct msy_folder_copy *found = &entry->found[0];
    struct msy_folder_record source;
    if (folder->missing > 0 && record->hold == MSY_HOLD_NONE &&
        (stale_find_inode(folder, found, &source) || stale_find_source(folder, found, &source))) {
        stale_inherit(folder, record, found, &source);
    }
    return (record->hold == MSY_HOLD_ERASED && record->origin != NULL) ||
           msy_erased_edits_is_renamed(folder, entry) || msy_erased_edits_is_file(folder, entry);
}

bool msy_stale_check(struct msy_folder *folder, struct msy_folder_entry *entry)
{
    struct msy_folder_record *record = &entry->record;
    struct msy_folder_file *file = &entry->facts.files[0];
    const struct msy_folder_copy *found = &entry->found[0];
    bool is_obsolete = false;
    uint8_t key[17];
    if (entry->facts.files_count == 0 || !file->is_present) {
        /* Until its deletion is committed, the file may turn up under yet another name. */
        const bool is_live = entry->facts.files_count > 0 && file->has_base &&
                             msy_folder_version_find(&entry->facts, &file->base) >= 0;
        record->origin = is_live ? record->origin : NULL;
        record->hold = MSY_HOLD_NONE;
        return false;
    }
    const bool is_inherited =
        !S_ISDIR(found->stamp.mode) && stale_is_inherited(folder, &found->stamp);
    if (msy_folder_version_find(&entry->facts, &file->now) >= 0 ||
        (file->has_base && msy_folder_content_equal(&file->base, &file->now))) {
        record->hold = MSY_HOLD_NONE;
    } else if (record->hold == MSY_HOLD_APPROVED) {
        msy_rows_delete(&folder->rows, MSY_ROW_HINT, stale_hint(&found->stamp, key));
        msy_rows_delete(&folder->rows, MSY_ROW_HINT, stale_birth_hint(folder, found, key));
        record->origin = NULL;
        return false; /* The approval lasts until the commit. */
    } else {
        const bool is_erased = stale_trace(folder, entry);
        const enum msy_folder_hold marked = stale_private_hold(folder, entry);
        record->hold = marked != MSY_HOLD_NONE ? marked
                       : is_erased             ? MSY_HOLD_ERASED
                                   : stale_classify(folder, entry, is_inherited, &is_obsolete);
        if (record->hold == MSY_HOLD_NONE && !file->has_base && folder->may_write &&
            !S_ISDIR(found->stamp.mode) &&
            (uint64_t)(found->stamp.ctime_ns / 1000000) < folder->progress.private_ms) {
            msy_private_mark(folder, found->local); /* It may have had one of the lost marks. */
            record->hold = MSY_HOLD_PRIVATE;
        }
    }
    if (is_obsolete) {
        /* Repeating the erasure removes the file from .meshsync/old. */
        folder->progress.erasure = record->hold == MSY_HOLD_ERASED ? 0 : folder->progress.erasure;
        record->hold = MSY_HOLD_NONE;
        file->has_base = true;
        file->base = file->now;
    } else if (record->hold != MSY_HOLD_NONE) {
        stale_hold(folder, record, found);
    }
    return record->hold != MSY_HOLD_NONE;
}

bool msy_stale_withdraw(struct msy_folder *folder, struct msy_folder_entry *entry)
{
    struct msy_folder_file *file = &entry->facts.files[0];
    char message[256];
    if (folder->erased_ms == 0 || !folder->may_delete || entry->facts.files_count == 0 ||
        !file->is_present || !file->has_base) {
        return false;
    }
    const int32_t live = msy_folder_version_find(&entry->facts, &file->base);
    if (live < 0) {
        return false;
    }
    const struct msy_folder_version *version = &entry->facts.versions[live];
    const bool is_renamed = msy_erased_edits_is_renamed(folder, entry);
    const bool is_own =
        memcmp(version->device, folder->space->node->id, sizeof version->device) == 0;
    if (!is_renamed &&
        !(is_own && msy_erased_edits_is_version(folder, entry->record.key, &file->base))) {
        return false;
    }
    file->is_present = false;
    entry->record.hold = MSY_HOLD_ERASED;
    entry->record.held = entry->found[0];
    (void)snprintf(
        message, sizeof message,
        "an erased file was %s here, and stays in the history until you erase %s: %.120s",
        is_renamed ? "renamed" : "edited", is_renamed ? "its new key too" : "it again",
        entry->record.path);
    msy_folder_notify(folder, message);
    return true;
}

void msy_stale_enqueue_erased(struct msy_folder *folder)
{
    msy_stale_read_gaps(folder);
    for (struct msy_row row = {.kind = MSY_ROW_RECORD};
         folder->erased_ms != 0 && msy_folder_next(folder, &row);) {
        struct msy_folder_record record;
        msy_folder_record_get(&folder->rows, row.key, &record);
        if (record.origin != NULL || msy_erased_edits_may_apply(folder, record.key)) {
            msy_folder_enqueue(folder, MSY_ROW_CHANGED, &record, 0);
        }
    }
}

void msy_stale_defer(struct msy_folder *folder, struct msy_folder_record *record,
                     const struct msy_folder_copy *found)
{
    if (record->hold == MSY_HOLD_NONE && stale_is_inherited(folder, &found->stamp)) {
        record->hold = MSY_HOLD_UNREAD;
        record->held = (struct msy_folder_copy){.local = found->local, .stamp = found->stamp};
    }
}

static const char *stale_remedy(enum msy_folder_hold hold)
{
    switch ((int)hold) {
    case MSY_HOLD_DELETED:
    case MSY_HOLD_ERASED: return "delete them, " MSY_FOLDER_PUBLISH_TEXT " with their names";
    case MSY_HOLD_PRIVATE: return "ignore them again, " MSY_FOLDER_PUBLISH_TEXT;
    case MSY_HOLD_NESTED:
        return "correct the " MSY_FOLDER_IGNORE_FILE " above them, " MSY_FOLDER_PUBLISH_TEXT;
    case MSY_HOLD_NODE:
        return "move them out of the folder, or add them to " MSY_FOLDER_IGNORE_FILE;
    case MSY_HOLD_GIT: return "a Git work tree needs a " MSY_FOLDER_IGNORE_FILE;
    default: return "delete them, " MSY_FOLDER_PUBLISH_TEXT;
    }
}

const char *msy_stale_remedy(struct msy_folder *folder)
{
    enum { REMEDY_RECORDS_MAX = 256 }; /* Every idle step asks. */
    const char *first = NULL;
    struct msy_row row = {.kind = MSY_ROW_PROBLEM};
    for (int i = 0; i < REMEDY_RECORDS_MAX && msy_folder_next(folder, &row); i++) {
        struct msy_folder_record record;
        msy_folder_record_get(&folder->rows, row.key, &record);
        if (record.wait != MSY_WAIT_OUTDATED) {
            continue;
        }
        const char *remedy = stale_remedy(record.hold);
        if (first != NULL && strcmp(first, remedy) != 0) {
            first = NULL;
            break;
        }
        first = remedy;
    }
    return !folder->may_write ? "delete them, or move them away"
           : first != NULL    ? first
                              : "the folder's list of problems says for each whether to delete, "
                                "ignore or publish it";
}

void msy_stale_recount(struct msy_folder *folder)
{
    folder->progress.totals.stale = 0;
    for (struct msy_row row = {.kind = MSY_ROW_PROBLEM}; msy_folder_next(folder, &row);) {
        struct msy_folder_record record;
        msy_folder_record_get(&folder->rows, row.key, &record);
        folder->progress.totals.stale += record.wait == MSY_WAIT_OUTDATED;
    }
    folder->has_held = true; /* Until the hints are cleared. */
}
