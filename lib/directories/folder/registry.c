/* SPDX-License-Identifier: Apache-2.0 */
/* The list of a node's folders, which is stored in the directory "folders" of the node. */
#include "folder/registry.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "files/ignore.h"
#include "folder/install.h"
#include "folder/layout.h"
#include "folder/moved.h"
#include "folder/old.h"
#include "folder/patterns.h"
#include "folder/places.h"
#include "folder/rebuild.h"
#include "folder/secrets.h"
#include "folder/serial.h"
#include "folder/stall.h"
#include "folder/step.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "fs/tree.h"
#include "node/catch_up.h"
#include "store/store.h"

/* Larger batches have neighbouring keys, so they are faster in the B-tree. */
enum { REGISTRY_MEMTABLE_BYTES = 256 << 10 };
#define REGISTRY_GITIGNORE MSY_FOLDER_META "/.gitignore"
#define REGISTRY_MAP_BYTES (UINT64_C(64) << 30)        /* Enough for a hundred million files. */
#define REGISTRY_PINNED_BYTES_MAX (UINT64_C(64) << 20) /* Encrypted, it caches a quarter of this. */

enum { REGISTRY_OWNER_BYTES = 8 }; /* A folder's id starts like the id of its node. */
enum { REGISTRY_TICK_MS = 11 };    /* The kernel dates files in steps of up to 10 ms. */
enum { REGISTRY_READERS = 126, REGISTRY_DIRECT_COMMITS = 16 };

bool msy_folders_exist(meshsync_node *node)
{
    const int fd = open(node->options.path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    const bool exists = fd >= 0 && msy_fs_access(fd, MSY_FILES_FOLDERS, F_OK) == 0;
    if (fd >= 0) {
        (void)close(fd);
    }
    return exists;
}

/* Ends a use of rows, and returns its result. */
static meshsync_status registry_result(struct msy_rows *rows, meshsync_error *error)
{
    (void)msy_rows_commit(rows);
    *error = rows->error;
    msy_error_clear(&rows->error);
    return error->status;
}

/* Returns a folder that is not listed yet, or NULL. */
static struct msy_folder_slot *registry_new(struct msy_folders *folders, uint32_t number,
                                            meshsync_error *error)
{
    struct msy_alloc *alloc = &folders->node->alloc;
    if (folders->count == MSY_FOLDERS_MAX) {
        (void)msy_fail(error, MESHSYNC_E_LIMIT, "a node can have at most %d folders",
                       MSY_FOLDERS_MAX);
        return NULL;
    }
    struct msy_folder_slot *slot = msy_new(alloc, sizeof *slot);
    struct msy_folder *folder =
        slot != NULL ? msy_folder_new(alloc, folders->store, &folders->is_stopping) : NULL;
    if (folder == NULL) {
        msy_free(alloc, slot, sizeof *slot);
        (void)msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
        return NULL;
    }
    folder->rows.number = number;
    slot->folder = folder;
    return slot;
}

static void registry_free(struct msy_folders *folders, struct msy_folder_slot *slot)
{
    msy_folder_free(slot->folder);
    msy_free(&folders->node->alloc, slot, sizeof *slot);
}

static void registry_insert(struct msy_folders *folders, struct msy_folder_slot *slot)
{
    msy_folders_publish(folders, slot);
    (void)pthread_mutex_lock(&folders->lock);
    folders->slots[folders->count++] = slot;
    (void)pthread_mutex_unlock(&folders->lock);
}

/* ---- Removing ---- */

static void registry_drop(struct msy_folders *folders, struct msy_folder_slot *slot)
{
    uint32_t kept = 0;
    (void)pthread_mutex_lock(&folders->lock);
    for (uint32_t i = 0; i < folders->count; i++) {
        folders->slots[kept] = folders->slots[i];
        kept += folders->slots[i] != slot;
    }
    folders->count = kept;
    (void)pthread_mutex_unlock(&folders->lock);
    msy_files_check_queue(folders->node); /* The peers may know the folder as blocked. */
    registry_free(folders, slot);
}

/* Deletes .meshsync and the rows. `has_space` is false if the space was erased. */
static void registry_destroy(struct msy_folder *folder, bool has_space)
{
    static const char *const paths[] = {MSY_FOLDER_MARKER, MSY_FOLDER_SERIAL, REGISTRY_GITIGNORE,
                                        MSY_FOLDER_NEW,    MSY_FOLDER_OLD,    MSY_FOLDER_META};
    const bool is_mounted = msy_folder_attach(folder);
    msy_error_clear(&folder->rows.error);
    if (has_space) {
        msy_stall_withdraw(folder);
        msy_folder_copy_settings(folder, false);
        msy_patterns_remember(folder);
        (void)msy_rows_check(
            &folder->rows, msy_files_ignore(folder->space, folder->collection, msy_bytes(NULL, 0)),
            NULL);
        for (struct msy_row row = {.kind = MSY_ROW_PENDING}; msy_folder_next(folder, &row);) {
            struct msy_folder_record record;
            msy_folder_record_get(&folder->rows, row.key, &record);
            msy_folder_stop_awaiting(folder, &record.subject);
        }
        (void)msy_folder_save(folder);
    }
    msy_error_clear(&folder->rows.error); /* A folder on a broken disk can be removed too. */
    msy_folder_restart(folder);
    if (is_mounted && has_space &&
        msy_rows_check(&folder->rows, msy_files_store(folder->space, true, &folder->contents, NULL),
                       NULL)) {
        msy_folder_recover(folder);
        msy_folder_old_discard(folder);
    } else if (is_mounted) {
        folder->contents = NULL;
        msy_folder_old_rescue(folder);
    }
    if (is_mounted && msy_folder_ok(folder)) {
        msy_patterns_discard(folder);
        (void)msy_disk_clear(&folder->disk, MSY_FOLDER_NEW);
        (void)msy_disk_clear(&folder->disk, MSY_FOLDER_OLD);
        for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
            (void)msy_disk_remove(&folder->disk, paths[i], i >= 3);
        }
    }
    if (is_mounted && msy_folder_ok(folder)) {
        (void)msy_disk_remove(&folder->disk, MSY_FOLDER_META, false);
        (void)msy_fs_remove_tree(folder->disk.root, MSY_FOLDER_TEMPORARY);
    }
    if (msy_folder_ok(folder) && (!folder->is_restored || folder->work_dir[0] == 0)) {
        (void)msy_fs_remove_tree(AT_FDCWD, folder->disk.work_path);
    }
    folder->progress.store_id = 0; /* If this is interrupted, the remaining records are void. */
    for (enum msy_row_kind kind = MSY_ROW_JOURNAL; kind < MSY_ROW_KINDS; kind++) {
        msy_folder_clear(folder, kind);
    }
    msy_rows_delete(&folder->rows, MSY_ROW_SETTINGS, msy_key_name(""));
    folder->progress = folder->saved;
    msy_folder_close_snapshot(folder);
    msy_disk_detach(&folder->disk);
}

meshsync_status msy_folders_remove(struct msy_folders *folders, void *user, meshsync_error *error)
{
    const struct msy_folder_request *request = user;
    const bool has_space = request->collection != NULL;
    const struct msy_folder_slot *named =
        has_space ? msy_folders_find(folders, request->space, request->collection, error) : NULL;
    for (uint32_t i = folders->count; i-- > 0;) {
        struct msy_folder_slot *slot = folders->slots[i];
        if (has_space ? slot != named : slot->folder->space != request->space) {
            continue;
        }
        registry_destroy(slot->folder, has_space);
        if (registry_result(&slot->folder->rows, error) == MESHSYNC_OK || !has_space) {
            registry_drop(folders, slot);
        }
    }
    return error->status;
}

/* ---- Loading ---- */

static bool registry_is_listed(const struct msy_folders *folders, uint32_t number)
{
    for (uint32_t i = 0; i < folders->count; i++) {
        if (folders->slots[i]->folder->rows.number == number) {
            return true;
        }
    }
    return false;
}

/* Tells why a folder's space is missing. If it was not erased, then the node's store was replaced,
 * and the folder stays unlisted and untouched until the space is joined again. */
static bool registry_was_erased(meshsync_node *node, struct msy_folder *folder)
{
    struct msy_store_txn *txn = NULL;
    meshsync_bytes id;
    bool was_erased = false;
    if (folder->progress.store_id == 0) { /* It has not synced yet, or is partly removed. */
        was_erased = !msy_folder_attach(folder);
        msy_error_clear(&folder->rows.error);
    } else if (msy_rows_check(&folder->rows, msy_node_begin_read(node, &txn, NULL), NULL)) {
        const meshsync_status status =
            msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_STORE_ID), &id);
        was_erased = msy_rows_check(&folder->rows, status, NULL) && id.len >= 8 &&
                     (msy_get_be64(id.data) | 1) == folder->progress.store_id;
        msy_node_end_read(txn);
    }
    return was_erased;
}

static bool registry_has_moved(struct msy_folder *folder, const char *directory);

static void registry_follow_node(struct msy_folder *folder)
{
    const char *directory = msy_moved_directory(folder);
    if (directory != NULL && registry_has_moved(folder, directory)) {
        (void)snprintf(folder->directory, sizeof folder->directory, "%s", directory);
        folder->progress.generation++; /* The content store knows the files by their paths. */
        msy_folder_copy_settings(folder, true);
        msy_folder_put_settings(folder);
        msy_moved_note_home(folder);
        if (msy_folder_attach(folder)) {
            msy_layout_share_old(folder);
        }
        msy_disk_detach(&folder->disk);
    }
}

static meshsync_status registry_load_one(struct msy_folders *folders, uint32_t number,
                                         meshsync_error *error)
{
    struct msy_folder_slot *slot = registry_new(folders, number, error);
    if (slot == NULL) {
        return error->status;
    }
    struct msy_folder *folder = slot->folder;
    meshsync_status status = msy_folder_load(folder) ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT;
    msy_places_locate(folders, folder);
    for (uint32_t i = 0; status == MESHSYNC_OK && folder->space == NULL; i++) {
        meshsync_space *space = NULL;
        status = msy_spaces_at(folders->node, i, &space, NULL);
        if (status == MESHSYNC_OK && memcmp(space->id, folder->space_id, sizeof space->id) == 0) {
            folder->space = space;
        }
    }
    if (status == MESHSYNC_OK) {
        registry_follow_node(folder);
    } else if (status != MESHSYNC_E_END) {
        (void)msy_rows_check(&folder->rows, status, NULL);
    } else if (registry_was_erased(folders->node, folder)) {
        registry_destroy(folder, false);
    }
    if (registry_result(&folder->rows, error) == MESHSYNC_OK && folder->space != NULL) {
        registry_insert(folders, slot);
    } else {
        registry_free(folders, slot);
    }
    return error->status;
}

/* Lists a folder that only the content store knows. The original node may still use the directory,
 * so the folder waits for the user. */
static meshsync_status registry_load_restored(struct msy_folders *folders, meshsync_space *space,
                                              meshsync_bytes settings, meshsync_error *error)
{
    struct msy_folder_slot *slot = registry_new(folders, ++folders->last_number, error);
    if (slot == NULL) {
        return error->status;
    }
    struct msy_folder *folder = slot->folder;
    msy_folder_decode_settings(folder, settings);
    folder->progress = folder->saved;
    folder->space = space;
    folder->is_restored = true;
    msy_places_locate(folders, folder);
    if (registry_result(&folder->rows, error) == MESHSYNC_OK) {
        (void)msy_folder_step(folder, &folders->entry);
        registry_insert(folders, slot);
    } else {
        registry_free(folders, slot);
    }
    return error->status;
}

static void registry_find_restored(struct msy_folders *folders, struct msy_rows *rows)
{
    meshsync_space *space = NULL;
    meshsync_error error = {0};
    struct msy_buf key;
    msy_buf_init(&key, &folders->node->alloc, MSY_CSTORE_KEY_BYTES_MAX);
    for (uint32_t i = 0; msy_spaces_at(folders->node, i, &space, NULL) == MESHSYNC_OK; i++) {
        struct msy_cstore *store = NULL;
        (void)msy_files_store(space, false, &store, NULL); /* Its users report a broken store. */
        msy_buf_reset(&key);
        while (store != NULL && msy_cstore_row_next(store, msy_key_name(MSY_FILES_FOLDER_ROWS "/"),
                                                    &key, &rows->value) == MESHSYNC_OK) {
            const char *name =
                msy_rows_text(rows, msy_bytes(key.data + sizeof MSY_FILES_FOLDER_ROWS,
                                              key.len - sizeof MSY_FILES_FOLDER_ROWS));
            if (msy_rows_ok(rows) && msy_folders_find(folders, space, name, &error) == NULL) {
                (void)msy_rows_check(
                    rows,
                    registry_load_restored(folders, space, msy_buf_bytes(&rows->value), &error),
                    &error);
            }
        }
    }
    msy_buf_fini(&key);
}

/* Prepares to read the index, and opens it if necessary. */
static void registry_open(struct msy_folders *folders, struct msy_rows *rows, meshsync_error *error)
{
    meshsync_node *node = folders->node;
    struct msy_store_options options = {.alloc = &node->alloc,
                                        .map_bytes = REGISTRY_MAP_BYTES,
                                        .readers_max = REGISTRY_READERS,
                                        .direct_count = REGISTRY_DIRECT_COMMITS,
                                        .key = msy_node_store_key(node),
                                        .pinned_bytes_max = REGISTRY_PINNED_BYTES_MAX};
    msy_folder_due(&options.map_bytes, node->options.store_map_bytes);
    options.bytes_max = options.map_bytes;
    msy_rows_init(rows, &node->alloc, NULL, MSY_TXN_READ);
    options.path = msy_rows_join(rows, msy_places_home(rows, node), MSY_FILES_FOLDERS);
    if (folders->store == NULL && msy_rows_ok(rows)) {
        if (mkdirat(node->folder_fd, MSY_FILES_FOLDERS, 0700) ==
            0) { /* The store reports errors. */
            msy_fs_match_owner(node->folder_fd, MSY_FILES_FOLDERS);
        }
        const meshsync_status status = msy_store_open_lmdb(&options, &folders->store, error);
        if (status == MESHSYNC_E_STORE_CORRUPT) {
            (void)msy_fail(error, status, MSY_ROWS_DAMAGED_TEXT);
        }
        if (msy_rows_check(rows, status, error)) {
            msy_store_limit_memtable(folders->store, REGISTRY_MEMTABLE_BYTES);
            node->health.folder_index = folders->store;
        }
    }
    rows->store = folders->store;
}

meshsync_status msy_folders_verify(struct msy_folders *folders, void *user, meshsync_error *error)
{
    struct msy_rows rows;
    (void)user;
    registry_open(folders, &rows, error);
    while (msy_rows_next_folder(&rows)) {
        if (!msy_rows_any(&rows, MSY_ROW_SETTINGS) && msy_rows_ok(&rows)) {
            (void)msy_fail(&rows.error, MESHSYNC_E_STORE_CORRUPT, MSY_ROWS_DAMAGED_TEXT);
        }
        for (enum msy_row_kind kind = MSY_ROW_SETTINGS; kind < MSY_ROW_KINDS; kind++) {
            for (struct msy_row row = {.kind = kind}; msy_rows_next(&rows, &row);) {
                msy_rows_reset(&rows);
            }
        }
    }
    (void)registry_result(&rows, error);
    msy_rows_fini(&rows);
    return error->status;
}

/* Erased spaces stay in the table, so this only grows. */
static uint32_t registry_count_spaces(meshsync_node *node)
{
    (void)pthread_mutex_lock(&node->spaces.lock);
    const uint32_t count = node->spaces.count;
    (void)pthread_mutex_unlock(&node->spaces.lock);
    return count;
}

bool msy_folders_have_new_spaces(struct msy_folders *folders)
{
    const uint32_t seen = atomic_load(&folders->spaces_seen);
    return seen != 0 && seen <= registry_count_spaces(folders->node);
}

meshsync_status msy_folders_load(struct msy_folders *folders, void *user, meshsync_error *error)
{
    const uint32_t spaces = registry_count_spaces(folders->node);
    struct msy_rows rows;
    (void)user;
    registry_open(folders, &rows, error);
    while (msy_rows_next_folder(&rows) && msy_rows_commit(&rows)) {
        if (!registry_is_listed(folders, rows.number)) {
            (void)msy_rows_check(&rows, registry_load_one(folders, rows.number, error), error);
        }
        if (rows.number > folders->last_number) {
            folders->last_number = rows.number;
        }
    }
    if (msy_rows_commit(&rows)) {
        registry_find_restored(folders, &rows);
    }
    (void)registry_result(&rows, error);
    msy_rows_fini(&rows);
    atomic_store(&folders->must_load, error->status != MESHSYNC_OK);
    atomic_store(&folders->spaces_seen, spaces + 1);
    return error->status;
}

/* ---- Adding ---- */

/* A folder that waits for its space will resume, unless its marker is replaced or deleted. */
static void registry_check_unlisted(struct msy_folders *folders, struct msy_folder *folder,
                                    const char *directory)
{
    struct msy_folder *other = msy_folder_new(folder->alloc, folders->store, &folders->is_stopping);
    if (other == NULL) {
        (void)msy_rows_check(&folder->rows, MESHSYNC_E_NO_MEMORY, NULL);
        return;
    }
    other->rows.mode = MSY_TXN_READ;
    while (msy_folder_ok(folder) && msy_rows_next_folder(&other->rows)) {
        msy_buf_reset(&other->local_ignore);
        if (!registry_is_listed(folders, other->rows.number) && msy_folder_load(other) &&
            strcmp(directory, other->directory) != 0 &&
            msy_places_overlaps(directory, other->directory) && msy_folder_attach(other)) {
            (void)msy_fail(
                &folder->rows.error, MESHSYNC_E_EXISTS,
                "the directory overlaps %.100s, which is synced once its space is joined "
                "again: choose another, or delete %s there",
                other->directory,
                other->disk.has_marker_file ? MSY_FOLDER_META : MSY_FOLDER_MARKER);
        }
    }
    (void)msy_rows_check(&folder->rows, other->rows.error.status, &other->rows.error);
    msy_folder_free(other);
}

static void registry_check_overlap(struct msy_folders *folders, struct msy_folder *folder,
                                   const char *directory)
{
    const char *const own[] = {msy_places_home(&folder->rows, folders->node),
                               msy_files_directory(folders->node)};
    for (uint32_t i = 0; i < folders->count + 2; i++) {
        size_t existing = 0;
        const char *other = i < 2 ? msy_places_resolve(folder, own[i], &existing)
                                  : folders->slots[i - 2]->folder->directory;
        if (msy_folder_ok(folder) && other != folder->directory &&
            (i < 2 || !folders->slots[i - 2]->folder->is_restored) &&
            msy_places_overlaps(directory, other)) {
            (void)msy_fail(&folder->rows.error, MESHSYNC_E_EXISTS,
                           "the directory overlaps %s %.140s: choose a directory beside it",
                           i < 2 ? "the node's data in" : "the synced folder", other);
        }
        if (i >= 2 && msy_folder_ok(folder) && folders->slots[i - 2]->folder->work_dir[0] != 0 &&
            msy_places_overlaps(directory, folders->slots[i - 2]->folder->disk.work_path)) {
            (void)msy_fail(&folder->rows.error, MESHSYNC_E_EXISTS,
                           "the directory contains the working directory of %.140s: choose another",
                           other);
        }
    }
    registry_check_unlisted(folders, folder, directory);
}

/* True if the folder's marker is in `directory`, and no longer at the folder's own path. */
static bool registry_has_moved(struct msy_folder *folder, const char *directory)
{
    const char *const places[] = {folder->directory, directory};
    char marker[MSY_FOLDER_MARKER_BYTES];
    char found[MSY_FOLDER_MARKER_BYTES];
    bool is_at[2];
    msy_folder_marker(folder, marker);
    for (size_t i = 2; i-- > 0;) {
        is_at[i] = msy_disk_attach(&folder->disk, places[i]) == 0 &&
                   msy_disk_read_marker(&folder->disk, found, sizeof found) == 0 &&
                   strcmp(found, marker) == 0;
        msy_disk_detach(&folder->disk);
    }
    return !is_at[0] && is_at[1];
}

/* `known` has the options that stay unless they are given or reset. It may be the folder itself. */
static void registry_set_options(struct msy_folder *folder, const struct msy_folder *known,
                                 const meshsync_folder_options *options)
{
    const char *ignore = options->ignore != NULL ? options->ignore : "";
    const uint64_t kept = ~options->reset;
    if (ignore[0] == 0 && (kept & MESHSYNC_FOLDER_RESET_IGNORE) != 0) {
        ignore = msy_rows_text(&folder->rows, msy_buf_bytes(&known->local_ignore));
    } else if ((kept & MESHSYNC_FOLDER_RESET_IGNORE) != 0 && folder->local_ignore.len > 1 &&
               strcmp(ignore, (const char *)folder->local_ignore.data) != 0) {
        msy_patterns_retire(folder);
    }
    struct msy_buf text;
    msy_buf_init(&text, folder->alloc, MSY_IGNORE_BYTES_MAX + 1);
    if (!msy_rows_check(&folder->rows, msy_buf_append(&text, ignore, strlen(ignore) + 1), NULL)) {
        msy_buf_fini(&text);
        return;
    }
    msy_buf_fini(&folder->local_ignore);
    folder->local_ignore = text;
    folder->all_links = options->all_links != 0 ||
                        (known->all_links && (kept & MESHSYNC_FOLDER_RESET_ALL_LINKS) != 0);
    /* Never both, since a peer could then read any file by sending a link to it. */
    folder->disk.copies_links =
        options->copy_links != 0 || (known->disk.copies_links && !folder->all_links &&
                                     (kept & MESHSYNC_FOLDER_RESET_ALL_LINKS) != 0);
    folder->all_links &= !folder->disk.copies_links;
    folder->all_modes = options->all_modes != 0 ||
                        (known->all_modes && (kept & MESHSYNC_FOLDER_RESET_ALL_MODES) != 0);
    folder->receive_only =
        options->receive_only != 0 ||
        (known->receive_only && (kept & MESHSYNC_FOLDER_RESET_RECEIVE_ONLY) != 0);
    folder->no_guard =
        options->no_guard != 0 || (known->no_guard && (kept & MESHSYNC_FOLDER_RESET_NO_GUARD) != 0);
    const bool keeps_limit = options->guard_bytes == 0 && options->no_guard == 0 &&
                             (kept & MESHSYNC_FOLDER_RESET_NO_GUARD) != 0;
    folder->guard_bytes = keeps_limit ? known->guard_bytes : options->guard_bytes;
    folder->is_from_0_4 = known->is_from_0_4;
}

/* Two nodes would overwrite each other's marker and staged files. `restored` may be NULL. It
 * has the id that this node had before any key rotation. */
static void registry_check_owner(struct msy_folder *folder, const struct msy_folder *restored)
{
    char earlier[2 * REGISTRY_OWNER_BYTES + 1];
    char own[2 * REGISTRY_OWNER_BYTES + 1];
    char found[MSY_FOLDER_MARKER_BYTES] = "";
    msy_hex_encode(earlier, (restored != NULL ? restored : folder)->id, REGISTRY_OWNER_BYTES);
    msy_hex_encode(own, folder->id, REGISTRY_OWNER_BYTES);
    if (msy_disk_attach(&folder->disk, folder->directory) == 0) {
        (void)msy_disk_read_marker(&folder->disk, found, sizeof found);
    }
    const char *marker = folder->disk.has_marker_file ? MSY_FOLDER_META : MSY_FOLDER_MARKER;
    msy_disk_detach(&folder->disk);
    const char *id = strrchr(found, ' ');
    /* 'meshnode clone' releases another node's copy by zeroing the owner. */
    folder->progress.takes_over = id != NULL && strspn(id + 1, "0") >= sizeof own - 1;
    if (msy_folder_ok(folder) && id != NULL && !folder->progress.takes_over &&
        strspn(id + 1, "0123456789abcdef") == 2 * sizeof folder->id &&
        memcmp(id + 1, own, sizeof own - 1) != 0 && memcmp(id + 1, earlier, sizeof own - 1) != 0) {
        (void)msy_fail(&folder->rows.error, MESHSYNC_E_EXISTS,
                       "the directory belongs to node %.16s: remove the folder there, or, if this "
                       "is a copy or that node is gone, delete %s in it",
                       id + 1, marker);
    }
}

static void registry_check_secrets(struct msy_folder *folder)
{
    if (msy_folder_ok(folder)) {
        (void)msy_secrets_check_tree(folder->alloc, folder->directory,
                                     (const char *)folder->local_ignore.data,
                                     folder->disk.copies_links, &folder->rows.error);
    }
}

/* Creates the directory, whose first `existing` bytes exist, and its marker. */
static int registry_mark(struct msy_folder *folder, size_t existing)
{
    struct msy_disk *disk = &folder->disk;
    const char *rest = folder->directory + existing + (folder->directory[existing] == '/');
    char marker[MSY_FOLDER_MARKER_BYTES];
    char found[MSY_FOLDER_MARKER_BYTES] = "";
    int result =
        msy_disk_attach(disk, msy_rows_text(&folder->rows, msy_bytes(folder->directory, existing)));
    result = result == 0 ? msy_disk_make_directory(disk, rest) : result;
    result = result == 0 ? msy_disk_sync_parents(disk, rest) : result;
    msy_disk_detach(disk);
    result = result == 0 ? msy_disk_attach(disk, folder->directory) : result;
    msy_folder_marker(folder, marker);
    /* The directory was synced before, as with a node that was restored from a backup. */
    folder->progress.awaits_peer =
        result == 0 && msy_disk_read_marker(disk, found, sizeof found) == 0 &&
        memcmp(found, marker, (size_t)(strrchr(marker, ' ') - marker)) == 0;
    /* A later serial then shows that this node is a copy from before its first pass. */
    folder->progress.next_slot = result == 0 ? msy_serial_read(folder) : 0;
    result = result == 0 ? msy_layout_mark(folder, folder->progress.next_slot) : result;
    msy_layout_remove_temporary(disk);
    msy_disk_detach(disk);
    /* Files that the caller writes next must be younger than the marker. */
    (void)msy_progress_sleep(&folder->space->node->progress, REGISTRY_TICK_MS);
    return result;
}

static void registry_create(struct msy_folders *folders, struct msy_folder *folder,
                            const struct msy_folder *restored,
                            const struct msy_folder_request *request)
{
    size_t existing = 0;
    const char *directory = msy_places_resolve(folder, request->directory, &existing);
    if (strlen(directory) >= sizeof folder->directory) {
        (void)msy_rows_check_errno(&folder->rows, ENAMETOOLONG, "use the directory");
    }
    folder->space = request->space;
    folder->progress.needs_setup = true;
    memcpy(folder->space_id, request->space->id, sizeof folder->space_id);
    folders->node->entropy.fill(folders->node->entropy.user, folder->id, sizeof folder->id);
    memcpy(folder->id, folders->node->id, REGISTRY_OWNER_BYTES);
    (void)snprintf(folder->collection, sizeof folder->collection, "%s", request->collection);
    (void)snprintf(folder->directory, sizeof folder->directory, "%s", directory);
    registry_set_options(folder, restored != NULL ? restored : folder, &request->options);
    registry_check_overlap(folders, folder, directory);
    registry_check_owner(folder, restored);
    /* A directory that continues as a folder has been published already. */
    if (!folder->receive_only && !folder->progress.takes_over &&
        (restored == NULL || restored->receive_only ||
         strcmp(restored->directory, directory) != 0)) {
        registry_check_secrets(folder);
    }
    const char *work_dir = msy_places_work_dir(folders, folder, &request->options);
    const bool inherits = restored != NULL && restored->disk.wants_marker_file;
    folder->disk.wants_marker_file = inherits || work_dir != NULL;
    (void)snprintf(folder->work_dir, sizeof folder->work_dir, "%s",
                   inherits && (work_dir == NULL || work_dir[0] == 0) ? restored->work_dir
                   : work_dir != NULL                                 ? work_dir
                                                                      : "");
    msy_places_locate(folders, folder);
    for (uint32_t i = 0; i < folders->count && msy_folder_ok(folder); i++) {
        if (!folders->slots[i]->folder->is_restored &&
            registry_has_moved(folders->slots[i]->folder, directory)) {
            (void)msy_fail(&folder->rows.error, MESHSYNC_E_EXISTS,
                           "the directory is the moved folder of collection \"%s\": add it with "
                           "that collection, or remove that folder first",
                           folders->slots[i]->folder->collection);
        }
    }
    meshsync_catch_up state = {.size = sizeof state};
    if (msy_rows_check(&folder->rows, msy_catch_up_get(request->space, &state, NULL), NULL) &&
        msy_rows_check_errno(&folder->rows, registry_mark(folder, existing),
                             "write to the directory") &&
        state.has_data && state.caught_up && !folder->progress.awaits_peer &&
        !folder->receive_only) {
        msy_folder_set_up(folder);
    }
}

static void registry_update(struct msy_folders *folders, struct msy_folder *folder,
                            const struct msy_folder_request *request)
{
    size_t existing = 0;
    const char *directory = msy_places_resolve(folder, request->directory, &existing);
    if (registry_has_moved(folder, directory)) {
        registry_check_overlap(folders, folder, directory);
        if (msy_folder_ok(folder)) {
            (void)snprintf(folder->directory, sizeof folder->directory, "%s", directory);
            folder->progress.generation++; /* The content store knows the files by their paths. */
            folder->state = MESHSYNC_FOLDER_SYNCING;
            msy_error_clear(&folder->reason);
        }
    }
    if (msy_folder_ok(folder) && strcmp(directory, folder->directory) == 0) {
        if (request->options.rebuilt != 0 && !msy_folder_attach(folder) &&
            !msy_rebuild_resume(folder, MSY_REBUILD_SHARE)) {
            (void)msy_rows_check(&folder->rows, MESHSYNC_E_STATE, &folder->reason);
        }
        msy_disk_detach(&folder->disk);
        const bool was_receiving = folder->receive_only;
        registry_set_options(folder, folder, &request->options);
        if (was_receiving && !folder->receive_only) {
            registry_check_secrets(folder);
            folder->receive_only = !msy_folder_ok(folder);
        }
        msy_folder_restart(folder);
    } else if (msy_folder_ok(folder)) {
        (void)msy_fail(&folder->rows.error, MESHSYNC_E_EXISTS,
                       "the collection is already synced with %.140s: remove that folder first",
                       folder->directory);
    }
}

meshsync_status msy_folders_add(struct msy_folders *folders, void *user, meshsync_error *error)
{
    struct msy_folder_request *request = user;
    if (msy_folders_load(folders, NULL, error) != MESHSYNC_OK) {
        return error->status;
    }
    struct msy_folder_slot *slot =
        msy_folders_find(folders, request->space, request->collection, error);
    struct msy_folder_slot *restored = slot != NULL && slot->folder->is_restored ? slot : NULL;
    const bool is_new = slot == NULL || restored != NULL;
    if (is_new && (slot = registry_new(folders, folders->last_number + 1, error)) == NULL) {
        return error->status;
    }
    struct msy_folder *folder = slot->folder;
    if (is_new) {
        registry_create(folders, folder, restored != NULL ? restored->folder : NULL, request);
    } else {
        registry_update(folders, folder, request);
    }
    msy_places_move_work(folders, folder, request->options);
    msy_patterns_announce(folder);
    msy_folder_copy_settings(folder, true);
    msy_folder_put_settings(folder);
    (void)msy_folder_save(folder);
    slot->due_ms = 0;
    if (registry_result(&folder->rows, error) == MESHSYNC_OK && is_new) {
        folders->last_number++;
        if (restored != NULL) {
            registry_drop(folders, restored);
        }
        registry_insert(folders, slot);
    } else if (is_new) {
        registry_free(folders, slot);
    } else {
        msy_folders_publish(folders, slot);
    }
    return error->status;
}
