/* SPDX-License-Identifier: Apache-2.0 */
/* Compares each key with its files, chooses their names, and pairs the halves of renames. */
#include "folder/examine.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "folder/database.h"
#include "folder/erased_edits.h"
#include "folder/follow.h"
#include "folder/guard.h"
#include "folder/live.h"
#include "folder/order.h"
#include "folder/outside.h"
#include "folder/patterns.h"
#include "folder/permissions.h"
#include "folder/sequence.h"
#include "folder/stage.h"
#include "folder/stale.h"
#include "folder/unsent.h"
#include "folder/whole.h"
#include "fs/fs.h"

enum {
    EXAMINE_NAMES = 2 * MSY_FOLDER_VERSIONS_MAX, /* Names to try for one version. */
    EXAMINE_RACY_MS = 25,
    EXAMINE_MOVE_MS = 5000,  /* How long deletions wait for the next renamed file, */
    EXAMINE_MOVES_MS = 60000 /* and for all of them. */
};

struct examine {
    struct msy_folder_batch *batch;
    struct msy_folder *folder;
    struct msy_folder_entry *entry;
    struct msy_folder_record *record;
    struct msy_folder_facts *facts;
    uint32_t flags;
    enum msy_folder_wait waited;
    uint64_t open_bytes;
    bool was_held, was_idle;
    bool is_postponed;
    int32_t owner; /* The version that gets the key's own path, or -1. */
};

static const char examine_link_outside[] =
    "the link may lead out of the folder: allow all links to create it";

static void examine_problem(struct examine *at, const char *detail, bool is_retried)
{
    at->record->note = MESHSYNC_FOLDER_PROBLEM;
    at->record->detail = detail;
    at->record->cause = detail == examine_link_outside ? MSY_CAUSE_LINK_OUTSIDE : MSY_CAUSE_OTHER;
    at->record->is_retried = is_retried;
}

/* ---- The files of the key ---- */

static int32_t examine_directory_version(const struct examine *at)
{
    for (int32_t i = 0; i < at->facts->versions_count; i++) {
        if (at->facts->versions[i].content.kind == MSY_CONTENT_DIRECTORY) {
            return i;
        }
    }
    return -1;
}

static void examine_add_file(struct examine *at, const struct msy_observation *seen,
                             bool is_present)
{
    const int32_t index = at->facts->files_count++;
    struct msy_folder_file *file = &at->facts->files[index];
    *file = (struct msy_folder_file){.local = seen->found.local,
                                     .now = seen->found.content,
                                     .mode = seen->found.mode,
                                     .is_present = is_present};
    if (seen->known != NULL) {
        file->has_base = true;
        file->base = seen->known->content;
        file->base_mode = seen->known->mode;
    }
    file->is_erased = at->folder->is_erasing && is_present &&
                      msy_folder_version_find(at->facts, &file->now) < 0 &&
                      !msy_folder_is_in_history(at->folder, at->record->path, &seen->found, 0);
    at->entry->found[index] = seen->found;
    at->entry->data[index] = seen->data;
}

/* Notes a file that has gone since a tag's scan. Returns true if the tag has the file already. */
static bool examine_is_captured(struct examine *at, const struct msy_observation *seen,
                                enum msy_observed result)
{
    if (at->folder->capture.began_ms != 0 &&
        (result == MSY_SEEN_UNSETTLED ||
         (result == MSY_SEEN_ABSENT &&
          (at->flags & (MSY_QUEUED_MISSING | MSY_QUEUED_APPROVED)) == 0 && !at->was_held &&
          (seen->known != NULL || at->facts->versions_count == 0)))) {
        at->folder->capture.has_missed = true;
        msy_tag_risks_add(at->folder->capture.risks, at->folder->collection, seen->found.local,
                          "removed before it could be read");
    }
    /* The first scan is slow, so a file may be replaced by one that its listing lacks. */
    at->folder->capture.has_missed |=
        at->folder->capture.is_first_round && result == MSY_SEEN_ABSENT &&
        (at->flags & (MSY_QUEUED_MISSING | MSY_QUEUED_CLOSED)) == MSY_QUEUED_MISSING;
    at->is_postponed |= result == MSY_SEEN_CAPTURED;
    return result == MSY_SEEN_CAPTURED;
}

/* Returns false if nothing can be decided about the key now. */
static bool examine_file(struct examine *at, const char *local)
{
    struct msy_folder_copy *known = msy_folder_copy_find(at->record, local);
    struct msy_observation seen = {.known = known, .flags = at->flags, .found.local = local};
    seen.open_ms = at->waited == MSY_WAIT_OPEN ? at->record->wait_time : 0;
    seen.open_bytes = at->open_bytes;
    seen.is_idle = at->was_idle;
    /* A version can move to another name only through the content store. */
    if (known != NULL && msy_folder_is_shared(known) &&
        msy_folder_version_find(at->facts, &known->content) >= 0 &&
        !msy_folder_content_info(at->folder, &known->content.root).is_complete) {
        known->generation = 0;
    }
    /* A file that stays held need not be hashed again. */
    if (known == NULL && at->waited == MSY_WAIT_OUTDATED && at->record->hold != MSY_HOLD_APPROVED &&
        msy_folder_version_find(at->facts, &at->record->held.content) < 0) {
        seen.known = &at->record->held;
    }
    enum msy_observed result = msy_folder_observe(at->folder, &seen);
    seen.known = known;
    if (result == MSY_SEEN_OPEN && known == NULL && msy_live_adopt(at->folder, &seen, at->facts)) {
        result = MSY_SEEN_PRESENT;
    }
    at->batch->has_missed |= known == NULL && result != MSY_SEEN_PRESENT;
    if (examine_is_captured(at, &seen, result)) {
        return false;
    }
    if (result != MSY_SEEN_PRESENT && result != MSY_SEEN_ABSENT && known == NULL) {
        msy_stale_note_origin(at->folder, at->record, &seen.found);
    }
    if ((result == MSY_SEEN_OPEN || result == MSY_SEEN_PROBLEM) && known == NULL) {
        msy_stale_defer(at->folder, at->record, &seen.found);
    }
    if (result == MSY_SEEN_UNSETTLED) {
        msy_folder_postpone(at->folder, at->record, at->flags, MSY_FOLDER_CLOSED_MS);
        at->is_postponed = true;
        return false;
    }
    msy_live_note(at->folder, at->record, &seen, result);
    if (result == MSY_SEEN_OPEN) {
        return false;
    }
    if (result == MSY_SEEN_PROBLEM || at->facts->files_count == MSY_FOLDER_KEY_FILES) {
        examine_problem(at, seen.problem != NULL ? seen.problem : "the key has too many files",
                        true);
        return false;
    }
    /* A directory gets a key only while it is empty, but then keeps it. */
    const bool is_present = result == MSY_SEEN_PRESENT &&
                            (!seen.has_entries || examine_directory_version(at) >= 0 ||
                             (known != NULL && known->content.kind == MSY_CONTENT_DIRECTORY));
    if (seen.has_entries && !is_present) {
        at->flags |= MSY_QUEUED_APPROVED; /* This is an overwrite, which the guard ignores. */
    }
    if (is_present || known != NULL) {
        examine_add_file(at, &seen, is_present);
    }
    return true;
}

static bool examine_files(struct examine *at)
{
    struct msy_folder_record *record = at->record;
    bool is_known = msy_rows_get(&at->folder->rows, MSY_ROW_ALIAS, record->key, NULL) ||
                    examine_file(at, record->path);
    for (uint32_t i = 0; i < record->copies_count && is_known; i++) {
        is_known = strcmp(record->copies[i].local, record->path) == 0 ||
                   examine_file(at, record->copies[i].local);
    }
    return is_known && msy_folder_ok(at->folder);
}

/* Records the files that need no commit. */
static void examine_accept(struct examine *at)
{
    for (int32_t i = 0; i < at->facts->files_count; i++) {
        const struct msy_folder_file *file = &at->facts->files[i];
        const struct msy_folder_copy *known = msy_folder_copy_find(at->record, file->local);
        if (file->verdict != MSY_FILE_SYNCED && file->verdict != MSY_FILE_FORGET) {
            continue;
        }
        if (known != NULL &&
            !(file->is_present && msy_folder_content_equal(&file->base, &file->now))) {
            msy_folder_unshare(at->folder, known, file->local);
        }
        if (file->is_present) {
            msy_folder_copy_set(&at->folder->rows, at->record, &at->entry->found[i]);
        } else {
            msy_folder_copy_drop(at->record, file->local);
        }
    }
}

/* ---- Local changes ---- */

static void examine_commit(struct examine *at)
{
    const struct msy_folder_facts *facts = at->facts;
    const bool is_approved = (at->flags & MSY_QUEUED_APPROVED) != 0;
    int32_t writer = -1;
    for (int32_t i = 0; i < facts->files_count; i++) {
        const enum msy_folder_verdict verdict = facts->files[i].verdict;
        writer = verdict == MSY_FILE_PUT || (verdict == MSY_FILE_DELETE && writer < 0) ? i : writer;
    }
    const bool deletes = writer >= 0 && facts->files[writer].verdict == MSY_FILE_DELETE;
    bool deletes_key = deletes;
    for (int32_t i = 0; i < facts->versions_count; i++) {
        deletes_key &= facts->versions[i].is_superseded;
    }
    /* The patterns come before all other keys, so they cannot wait for the guard. */
    const bool is_first = strcmp(at->record->path, MSY_FOLDER_IGNORE_FILE) == 0;
    const bool is_held = at->was_held || (is_first && deletes_key && at->batch->holds_ignore);
    if (deletes && (!at->folder->may_delete || (is_held && !is_approved))) {
        at->record->note = MESHSYNC_FOLDER_HELD;
        at->record->subject = facts->files[writer].base.root;
        return;
    }
    if (deletes_key && !is_approved && !is_first) {
        /* The guard can judge this only once it is known which other files were renamed. */
        msy_folder_postpone(at->folder, at->record, MSY_QUEUED_MISSING, 0);
        return;
    }
    at->record->choice = MSY_CHOICE_RULES;
    for (int32_t i = 0; i < facts->files_count; i++) {
        const struct msy_folder_file *file = &facts->files[i];
        const struct msy_folder_copy *known = msy_folder_copy_find(at->record, file->local);
        struct msy_folder_action action = {.type = MSY_DO_DELETE,
                                           .path = at->record->path,
                                           .copy.local = file->local,
                                           .has_previous = known != NULL};
        if (file->verdict == MSY_FILE_PUT) {
            action.type = MSY_DO_PUT;
            action.copy = at->entry->found[i];
            action.data = at->entry->data[i];
        } else if (file->verdict == MSY_FILE_DEFER) {
            msy_folder_postpone(at->folder, at->record, at->flags, 0);
        }
        if (file->verdict == MSY_FILE_PUT || file->verdict == MSY_FILE_DELETE) {
            action.previous = known != NULL ? *known : action.previous;
            action.context =
                i == writer ? msy_folder_context(at->folder, at->entry) : action.context;
            (void)msy_batch_add(at->batch, &action);
        }
    }
}

static void examine_local_change(struct examine *at)
{
    if (!msy_file_path_is_valid(msy_key_name(at->record->path))) {
        examine_problem(at, "the path is too long: shorten it", false);
    } else if (at->folder->may_write && at->folder->is_behind) {
        examine_problem(at, MSY_UNSENT_BEHIND_TEXT, false);
    } else if (at->folder->may_write) {
        if (at->folder->lacks_ignore == NULL || at->record->copies_count > 0 ||
            msy_patterns_is_source(at->folder, at->record->path)) {
            examine_commit(at);
        }
    } else if (at->facts->versions_count > 0 ||
               at->facts->files[0].now.kind != MSY_CONTENT_DIRECTORY) {
        examine_problem(at, MSY_UNSENT_RECEIVE_ONLY_TEXT, false);
        msy_unsent_unshare(at->folder, at->entry);
    }
}

/* ---- Names ---- */

static const char *examine_candidate(struct examine *at, int32_t index, int attempt)
{
    const struct msy_folder_version *version = &at->facts->versions[index];
    char device[MESHSYNC_NAME_BYTES_MAX + 1] = "";
    char number[16] = "";
    char label[128];
    if (index == at->owner) {
        (void)snprintf(label, sizeof label, "name clash %d", attempt);
        return attempt == 0 ? at->record->path
                            : msy_folder_labelled(at->folder, at->record->path, label);
    }
    const struct msy_view *view = msy_folder_view(at->folder);
    if (view != NULL) {
        (void)msy_rows_check(&at->folder->rows,
                             msy_device_name(view->txn, view->space, version->device, device),
                             NULL);
    }
    if (device[0] == 0) {
        msy_hex_encode(device, version->device, 4);
    }
    for (char *bad = device; (bad = strpbrk(bad, "/\\:*?\"<>|")) != NULL;) {
        *bad = '_';
    }
    if (attempt > 0) {
        (void)snprintf(number, sizeof number, " %d", attempt + 1);
    }
    (void)snprintf(label, sizeof label, "conflict %s %s%s",
                   msy_folder_time_text(at->folder, version->hlc >> 16), device, number);
    return msy_folder_labelled(at->folder, at->record->path, label);
}

/* Takes over a file that already holds the version, as in a copy of a synced directory. Otherwise a
 * conflict copy would become a key. */
static bool examine_adopt(struct examine *at, int32_t index, const char *local)
{
    struct msy_observation seen = {.is_comparison = true, .found.local = local};
    if (at->facts->files_count == MSY_FOLDER_KEY_FILES ||
        msy_folder_observe(at->folder, &seen) != MSY_SEEN_PRESENT ||
        !msy_folder_content_equal(&seen.found.content, &at->facts->versions[index].content)) {
        return false;
    }
    seen.found.is_conflict = index != at->owner;
    examine_add_file(at, &seen, true);
    msy_folder_copy_set(&at->folder->rows, at->record, &seen.found);
    return true;
}

static bool examine_is_free(struct examine *at, int32_t index, const char *local)
{
    struct msy_folder *folder = at->folder;
    struct msy_folder_record other;
    struct msy_disk_stamp stamp;
    for (int32_t i = index + 1; i < at->facts->versions_count; i++) {
        const char *taken = at->facts->versions[i].local;
        if (taken != NULL && strcmp(taken, local) == 0) {
            return false;
        }
    }
    if (strcmp(local, at->record->path) == 0) {
        if (!msy_rows_get(&folder->rows, MSY_ROW_ALIAS, at->record->key, NULL)) {
            return true;
        }
        /* A conflict copy gives way to a key of the same name. */
        const struct msy_folder_copy *copy = msy_folder_record_at(&folder->rows, local, &other);
        if (copy != NULL && copy->is_conflict) {
            msy_folder_postpone(folder, &other, 0, 0);
        }
        return false;
    }
    if (msy_folder_copy_find(at->record, local) != NULL) {
        return index == at->owner || !msy_folder_is_live(folder, local, NULL);
    }
    if ((msy_folder_record_at(&folder->rows, local, &other) != NULL &&
         !msy_bytes_equal(other.key, at->record->key)) ||
        msy_folder_is_live(folder, local, NULL)) {
        return false;
    }
    for (uint32_t i = 0; i < at->batch->count; i++) {
        if (strcmp(at->batch->actions[i].copy.local, local) == 0) {
            return false;
        }
    }
    return msy_disk_stat(&folder->disk, local, &stamp) != 0 || examine_adopt(at, index, local);
}

/* Returns the path for a version, or NULL after noting a problem. */
static const char *examine_name(struct examine *at, int32_t index)
{
    int result = 0;
    for (int attempt = 0; attempt < EXAMINE_NAMES && result == 0; attempt++) {
        const char *local =
            msy_folder_spell(at->folder, examine_candidate(at, index, attempt), &result);
        if (result == 0 && !msy_file_path_is_safe(local)) {
            result = EACCES;
        } else if (result == 0 && examine_is_free(at, index, local)) {
            return local;
        }
    }
    examine_problem(
        at, msy_folder_errno_text(at->folder, "name the file", result != 0 ? result : EEXIST),
        true);
    return NULL;
}

/* ---- Changes from peers ---- */

static void examine_read_target(struct examine *at, struct msy_folder_version *version)
{
    const struct msy_content_root *root = &version->content.root;
    char *target = msy_rows_take(&at->folder->rows, root->size + 1);
    struct msy_cstore_reader *reader = NULL;
    size_t got = 0;
    meshsync_status status = target != NULL
                                 ? msy_cstore_reader_new(at->folder->contents, root, &reader)
                                 : MESHSYNC_E_NO_MEMORY;
    if (status == MESHSYNC_OK) {
        target[root->size] = 0;
        status = msy_cstore_read(reader, 0, target, root->size, &got);
        msy_cstore_reader_free(reader);
    }
    version->is_available =
        status != MESHSYNC_E_NOT_FOUND && msy_rows_check(&at->folder->rows, status, NULL);
    version->data = version->is_available ? target : NULL;
}

/* Returns why a link must not be created, or NULL. */
static const char *examine_link(struct examine *at, struct msy_folder_version *version)
{
    const uint64_t size = version->content.root.size;
    if (version->data == NULL && version->is_available && size < MESHSYNC_FILE_PATH_BYTES_MAX) {
        examine_read_target(at, version);
    }
    if (size == 0 || size >= MESHSYNC_FILE_PATH_BYTES_MAX ||
        (version->data != NULL && strlen(version->data) != size)) {
        return "the target of the link is not a path";
    }
    for (int32_t i = 0; i < at->facts->files_count; i++) {
        const struct msy_folder_file *file = &at->facts->files[i];
        if (file->is_present && msy_folder_content_equal(&file->now, &version->content)) {
            return NULL; /* The user has made it here. */
        }
    }
    return version->data == NULL || at->folder->all_links ||
                   msy_file_link_is_inside(at->record->path, version->data)
               ? NULL
               : examine_link_outside;
}

/* True if the user has put this file in the place of a directory whose keys are not deleted yet. */
static bool examine_replaces_directory(struct examine *at)
{
    struct msy_rows *rows = &at->folder->rows;
    struct msy_row row = {.kind = MSY_ROW_RECORD,
                          .prefix = msy_key_name(msy_rows_join(rows, at->record->path, ""))};
    struct msy_folder_record child = {.copies_count = 0};
    if (msy_folder_copy_find(at->record, at->record->path) != NULL && msy_rows_next(rows, &row)) {
        msy_folder_record_get(rows, row.key, &child);
    }
    return child.copies_count > 0;
}

static void examine_place_versions(struct examine *at)
{
    struct msy_folder_facts *facts = at->facts;
    /* A directory keeps its name, and a file with the same name becomes a conflict copy. */
    at->owner = examine_directory_version(at);
    if (at->owner < 0 && facts->versions_count > 0 &&
        (!msy_folder_has_children(at->folder, at->record->path) ||
         examine_replaces_directory(at))) {
        at->owner = 0;
    }
    for (int32_t i = facts->versions_count - 1; i >= 0; i--) {
        struct msy_folder_version *version = &facts->versions[i];
        if (msy_erased_edits_withholds(at->folder, at->entry, version)) {
            examine_problem(at, MSY_ERASED_EDITS_TEXT, false);
            continue;
        }
        version->is_available =
            version->data != NULL || msy_folder_fetch(at->folder, &version->content.root);
        const char *problem =
            version->content.kind == MSY_CONTENT_SYMLINK ? examine_link(at, version) : NULL;
        if (problem != NULL) {
            examine_problem(at, problem, false);
        } else {
            version->local = examine_name(at, i);
        }
    }
}

static void examine_change_mode(struct examine *at, struct msy_folder_copy *found, uint32_t mode)
{
    struct msy_disk_stamp stamp;
    int fd = -1;
    if (msy_outside_find(&at->folder->disk, found->local) != MSY_OUTSIDE_NO ||
        msy_disk_open(&at->folder->disk, found->local, O_RDONLY, &fd) != 0) {
        return; /* The file has just changed, so it will be examined again. */
    }
    const bool may_widen = at->folder->all_modes && at->record->synced_mode == found->stamp.mode;
    const uint32_t local = msy_folder_local_mode(at->folder, mode, may_widen ? NULL : found);
    (void)msy_fs_chmod(fd, local); /* As when staging. */
    msy_permissions_report(at->folder, found->local, mode & ~local);
    at->record->synced_mode = may_widen ? S_IFREG | local : 0;
    if (msy_fs_sync(fd) == 0 && msy_disk_stat_at(fd, "", &stamp) == 0 &&
        msy_disk_same(&stamp, &found->stamp)) {
        found->stamp = stamp;
        found->mode = mode;
        msy_folder_copy_set(&at->folder->rows, at->record, found);
    }
    msy_fs_close(fd);
}

static void examine_update(struct examine *at, const struct msy_folder_update *update, bool depends)
{
    const struct msy_folder_version *version =
        update->version >= 0 ? &at->facts->versions[update->version] : NULL;
    struct msy_folder_action action = {.type = version != NULL ? MSY_DO_INSTALL : MSY_DO_REMOVE,
                                       .path = at->record->path,
                                       .flags = at->flags,
                                       .has_previous = update->file >= 0,
                                       .is_release = !at->facts->is_wanted && update->keeps_content,
                                       .keeps_content = update->keeps_content,
                                       .depends = depends,
                                       .is_late = at->facts->versions_count == 0};
    if (action.has_previous) {
        action.previous = at->entry->found[update->file];
        action.copy.local = action.previous.local;
        action.has_synced_mode = at->record->synced_mode == action.previous.stamp.mode;
        action.is_erased = at->facts->files[update->file].is_erased;
        const int32_t held = msy_folder_version_find(at->facts, &action.previous.content);
        action.keeps_content &= held >= 0 && at->facts->versions[held].data == NULL;
        if (version != NULL && held == update->version) {
            examine_change_mode(at, &at->entry->found[update->file], version->mode);
            return;
        }
    }
    if (version != NULL) {
        action.is_pointer =
            at->facts->updates_count == 1 &&
            (version->content.kind != MSY_CONTENT_FILE ||
             (action.has_previous && version->content.root.size <= MSY_FOLDER_SMALL_BYTES));
        action.copy = (struct msy_folder_copy){.local = version->local,
                                               .content = version->content,
                                               .stamp.mtime_ns = version->mtime_ns,
                                               .mode = version->mode,
                                               .is_conflict = update->version != at->owner};
    }
    struct msy_folder_action *added = msy_batch_add(at->batch, &action);
    if (added != NULL && version != NULL && version->data != NULL) {
        msy_batch_stage_one(at->batch, added, version->data);
    }
}

static void examine_updates(struct examine *at)
{
    struct msy_folder_facts *facts = at->facts;
    struct msy_folder_record *record = at->record;
    facts->is_wanted = msy_folder_is_wanted(at->folder, at->entry);
    if (facts->is_wanted) {
        examine_place_versions(at);
    } else {
        record->note = MESHSYNC_FOLDER_ABSENT;
    }
    const char *wait = facts->is_wanted ? msy_order_withhold(at->folder, at->entry) : NULL;
    const int32_t missing = msy_folder_decide_updates(facts);
    facts->updates_count = wait != NULL && facts->versions_count == 0 ? 0 : facts->updates_count;
    record->origin = facts->updates_count > 0 ? NULL : record->origin;
    if (missing >= 0 || wait != NULL) {
        record->note = MESHSYNC_FOLDER_PENDING;
        record->is_retried = wait == NULL;
        record->detail = wait != NULL ? wait : "";
        record->subject = missing >= 0 ? facts->versions[missing].content.root : record->subject;
    }
    /* While a save might not change the mtime, it could not be told from the synced file. */
    for (int32_t i = 0; i < facts->updates_count; i++) {
        const int32_t file = facts->updates[i].file;
        if (file >= 0 && !facts->files[file].is_erased &&
            msy_database_is_in_use(at->folder, &at->entry->found[file])) {
            examine_problem(at,
                            "a peer's change waits because the database is in use: close it, or "
                            "open it once if its program has crashed",
                            true);
            return;
        }
        if (file >= 0 && at->entry->found[file].generation == 0 && !facts->files[file].is_erased) {
            msy_folder_postpone(at->folder, record, at->flags, EXAMINE_RACY_MS);
            return;
        }
    }
    const uint32_t first = at->batch->count;
    for (int32_t i = 0; i < facts->updates_count && msy_folder_ok(at->folder); i++) {
        examine_update(at, &facts->updates[i], at->batch->count > first);
    }
}

/* ---- One key, and a batch of them ---- */

static bool examine_is_ignored(struct examine *at)
{
    struct msy_disk_stamp stamp;
    return at->folder->ignore.len > 0 &&
           msy_folder_is_ignored(at->folder, at->record->path,
                                 msy_disk_stat(&at->folder->disk, at->record->path, &stamp) == 0
                                     ? S_ISDIR(stamp.mode)
                                     : examine_directory_version(at) >= 0);
}

/* The journals of a database are not synced, but a change to one is a change to the database. */
static bool examine_is_journal(struct examine *at)
{
    const char *path = at->record->path;
    const char *database = msy_database_of_journal(at->folder, path);
    struct msy_folder_record record;
    if (database != NULL && strcmp(path + strlen(database), "-wal") == 0) {
        (void)msy_folder_record_at(&at->folder->rows, database, &record);
        msy_folder_postpone(at->folder, &record, 0, 0);
    }
    if (database != NULL && at->facts->versions_count > 0) {
        examine_problem(at,
                        "a synced journal may not match its database: close the database "
                        "everywhere, and delete this key",
                        false);
    }
    /* A journal that an earlier release has synced must still be erased. */
    return database != NULL && !(at->folder->is_erasing && at->record->copies_count > 0);
}

static void examine_compare(struct examine *at)
{
    struct msy_folder_record *record = at->record;
    if (examine_is_ignored(at)) {
        record->note = 0;
        record->hold = record->hold == MSY_HOLD_APPROVED ? MSY_HOLD_NONE : record->hold;
        record->choice = record->copies_count > 0 ? MSY_CHOICE_IGNORED : record->choice;
        return;
    }
    if (examine_is_journal(at)) {
        return;
    }
    at->facts->ignores_deletions = !at->folder->may_write || record->choice == MSY_CHOICE_IGNORED ||
                                   record->choice == MSY_CHOICE_RELEASE;
    /* Adopt conflict copies even if the original has changed, or has not settled. */
    for (int32_t i = 1; i < at->facts->versions_count && record->stored.len == 0; i++) {
        (void)examine_name(at, i);
        at->facts->files_count = 0;
    }
    const bool was_private = at->waited == MSY_WAIT_OUTDATED && record->hold >= MSY_HOLD_PRIVATE;
    if (!examine_files(at) || msy_unsent_keep(at->folder, at->entry)) {
        return;
    }
    if (msy_stale_withdraw(at->folder, at->entry)) {
        at->flags |= MSY_QUEUED_APPROVED;
        msy_folder_postpone(at->folder, record, 0, 0);
    } else if (msy_stale_check(at->folder, at->entry)) {
        return;
    } else if (was_private) { /* The file was not read, since it was expected to stay held. */
        msy_folder_postpone(at->folder, record, at->flags, 0);
        return;
    }
    if (record->choice == MSY_CHOICE_IGNORED || at->facts->versions_count == 0) {
        record->choice = MSY_CHOICE_RULES;
    }
    const bool has_change = msy_folder_decide_local(at->facts);
    examine_accept(at);
    if (has_change) {
        examine_local_change(at);
    } else {
        examine_updates(at);
    }
}

static void examine_key(struct msy_folder_batch *batch, struct msy_folder_entry *entry,
                        const struct msy_row *row, uint32_t flags)
{
    struct msy_folder *folder = batch->folder;
    struct msy_folder_record *record = &entry->record;
    struct examine at = {.batch = batch,
                         .folder = folder,
                         .entry = entry,
                         .record = record,
                         .facts = &entry->facts,
                         .flags = flags};
    at.flags |= msy_folder_queued(folder, row->key, row->value, record);
    at.was_held = record->note == MESHSYNC_FOLDER_HELD;
    const uint32_t actions = batch->count;
    const struct msy_content_root awaited = record->note == MESHSYNC_FOLDER_PENDING
                                                ? record->subject
                                                : (struct msy_content_root){.size = 0};
    at.waited = record->wait;
    at.open_bytes = record->subject.size;
    at.was_idle = msy_live_was_idle(record);
    record->wait = MSY_WAIT_NONE;
    record->cause = MSY_CAUSE_OTHER;
    msy_rows_delete(&folder->rows, row->kind, row->key);
    msy_folder_read_versions(folder, entry);
    record->note = 0;
    record->detail = "";
    record->is_retried = false;
    record->subject = entry->facts.versions_count > 0 ? entry->facts.versions[0].content.root
                                                      : (struct msy_content_root){.size = 0};
    if (entry->problem != NULL) {
        examine_problem(&at, entry->problem, false);
    }
    if (msy_folder_ok(folder) && !entry->is_incomplete && msy_folder_record_has_path(record)) {
        examine_compare(&at);
    }
    if (batch->count == actions && !at.is_postponed && record->note != MESHSYNC_FOLDER_PENDING) {
        msy_folder_note_handover(folder, record);
        if (!msy_rows_get(&folder->rows, MSY_ROW_LATER, record->key, NULL)) {
            msy_folder_stop_awaiting(folder, &awaited);
        }
    }
    if (!at.is_postponed || record->stored.len == 0) {
        msy_folder_record_put(&folder->rows, record, &folder->progress.totals);
    }
}

/* Looks for a queued removal of the content that the last action adds, and takes it into the batch.
 * A deletion then bypasses the guard, and an install moves the file. `hint` keeps its position. */
static void examine_pair(struct msy_folder_batch *batch, struct msy_folder_entry *entry,
                         struct msy_row *hint)
{
    struct msy_rows *rows = &batch->folder->rows;
    const uint32_t index = batch->count - 1;
    const bool is_put = batch->actions[index].type == MSY_DO_PUT;
    struct msy_row removal = {.kind = MSY_ROW_REMOVED};
    uint8_t prefix[MSY_FOLDER_HINT_BYTES];
    hint->prefix = msy_folder_hint(&batch->actions[index].copy.content, prefix);
    hint->key.data = memcmp(hint->bytes, prefix, sizeof prefix) == 0 ? hint->bytes : NULL;
    while (removal.value.data == NULL && msy_rows_next(rows, hint)) {
        msy_rows_delete(rows, hint->kind, hint->key);
        removal.key = msy_bytes(hint->bytes + sizeof prefix, hint->key.len - sizeof prefix);
        if (is_put && msy_rows_get(rows, MSY_ROW_HELD, removal.key, NULL) &&
            !msy_folder_guard_renames(batch->folder, removal.key, &batch->actions[index].copy)) {
            break;
        }
        (void)msy_rows_get(rows, removal.kind, removal.key, &removal.value);
    }
    hint->prefix = msy_bytes(NULL, 0);
    if (removal.value.data != NULL) {
        /* A file that merely has the same bytes stays with its directory. A rename need not
         * wait. */
        msy_folder_record_get(rows, removal.key, &entry->record);
        if (entry->record.copies_count > 0 &&
            entry->record.copies[0].stamp.mtime_ns == batch->actions[index].copy.stamp.mtime_ns) {
            msy_rows_delete(rows, MSY_ROW_GATE, removal.key);
        } else if (is_put ? msy_sequence_stays(batch->folder, &entry->record)
                          : msy_folder_deleted_parent(batch->folder, entry->record.path)[0] != 0) {
            return;
        }
    }
    if (removal.value.data != NULL) {
        batch->folder->missing_ms = msy_clock_mono_ms();
        examine_key(batch, entry, &removal, is_put ? MSY_QUEUED_APPROVED : 0);
    }
    struct msy_folder_action *action = &batch->actions[index];
    const struct msy_folder_action *source = &batch->actions[batch->count - 1];
    if (!is_put && source->type == MSY_DO_REMOVE && source->is_late &&
        source->previous.mode == action->copy.mode &&
        msy_folder_content_equal(&source->previous.content, &action->copy.content)) {
        action->from = source->previous.local;
        action->copy.stamp = source->previous.stamp;
    }
}

/* Tools such as git move files by deleting them and writing new ones. Many deletions therefore wait
 * for the new files to settle, or the delete guard would count them. */
static bool examine_removals_wait(const struct msy_folder *folder)
{
    return folder->missing > MSY_FOLDER_FEW_DELETIONS && !folder->is_erasing &&
           (folder->is_settling || folder->later_ms != UINT64_MAX) &&
           msy_clock_mono_ms() < folder->missing_ms + EXAMINE_MOVE_MS &&
           msy_clock_mono_ms() < folder->first_missing_ms + EXAMINE_MOVES_MS;
}

bool msy_batch_plan(struct msy_folder_batch *batch, struct msy_folder_entry *entry)
{
    struct msy_folder *folder = batch->folder;
    const bool has_hints = msy_rows_any(&folder->rows, MSY_ROW_HINT);
    struct msy_row hint = {.kind = MSY_ROW_HINT};
    uint32_t count = 0;
    batch->holds_ignore =
        folder->missing > 1 &&
        msy_rows_get(&folder->rows, MSY_ROW_FIRST, msy_key_name(MSY_FOLDER_IGNORE_FILE), NULL) &&
        msy_folder_guard_holds_ignore(folder);
    for (enum msy_row_kind queue = MSY_ROW_FIRST; queue <= MSY_ROW_REMOVED; queue++) {
        struct msy_row row = {.kind = queue};
        struct msy_sequence sequence = {.is_known = false};
        if (queue == MSY_ROW_REMOVED &&
            (count >= MSY_FOLDER_BATCH_FILES_MAX || msy_batch_is_full(batch) ||
             examine_removals_wait(folder) || !msy_folder_guard_decide(folder, entry))) {
            break;
        }
        while (msy_whole_has_room(batch, &row, count) && msy_folder_next(folder, &row)) {
            const uint32_t flags = row.value.data[0];
            if (msy_folder_guard_skips(folder, &row) ||
                msy_sequence_waits(folder, &row, &sequence)) {
                continue;
            }
            const uint32_t before = batch->count;
            examine_key(batch, entry, &row, 0);
            count++;
            const struct msy_folder_action *last =
                batch->count > before ? &batch->actions[batch->count - 1] : NULL;
            /* New patterns apply to the other keys. */
            if (last != NULL && msy_private_is_rule(last->path)) {
                folder->scan_ms = 0;
            }
            /* This can move the actions, so `last` is not valid afterwards. */
            if (has_hints && last != NULL && !last->has_previous && !last->is_staged) {
                examine_pair(batch, entry, &hint);
            }
            if (msy_patterns_is_source(folder, (const char *)row.bytes)) {
                return true;
            }
            if (batch->count == before + 1 && batch->actions[before].type == MSY_DO_PUT) {
                msy_folder_guard_admit(batch, flags);
            }
        }
    }
    msy_whole_drop_vanished(batch);
    folder->is_bulk = count >= MSY_FOLDER_BATCH_FILES_MAX || msy_batch_is_full(batch);
    return count > 0;
}
