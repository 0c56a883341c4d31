/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the hooks through which a node opens and closes its contents, and the functions that
 * lib/directories/folder uses. */
#include "files/files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "files/api_call.h"
#include "files/api_cold.h"
#include "files/availability.h"
#include "files/cold_link.h"
#include "files/cold_space.h"
#include "files/commit_gate.h"
#include "files/dead_letters.h"
#include "files/delivery.h"
#include "files/migrate.h"
#include "files/pack_hooks.h"
#include "files/references.h"
#include "files/rules.h"
#include "files/settings.h"
#include "files/shared_file.h"
#include "files/spaces.h"
#include "files/user_cache.h"
#include "files/worker.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "node/files_hooks.h"
#include "node/git_ignore.h"
#include "node/services.h"
#include "node/sharer_hooks.h"
#include "patch/patch.h"

/* ---- Opening and closing ---- */

static bool files_init_locks(struct msy_files *files)
{
    pthread_cond_t *const conds[] = {&files->wake, &files->turn, &files->news};
    size_t count = 0;
    while (count < 3 && msy_cond_init(conds[count]) == MESHSYNC_OK) {
        count += 1;
    }
    const bool has_gate = count == 3 && pthread_mutex_init(&files->gate, NULL) == 0;
    const bool is_ready = has_gate && pthread_mutex_init(&files->lock, NULL) == 0;
    if (has_gate && !is_ready) {
        (void)pthread_mutex_destroy(&files->gate);
    }
    while (!is_ready && count > 0) {
        (void)pthread_cond_destroy(conds[--count]);
    }
    return is_ready;
}

/* Makes `content` a link to content_path, through which other processes find it too. */
static meshsync_status files_link_directory(const char *link, const char *target,
                                            char (*scratch)[PATH_MAX], meshsync_error *error)
{
    char *wanted = scratch[0];
    char *present = scratch[1];
    struct stat found;
    const bool exists = lstat(link, &found) == 0;
    if ((!exists && mkdir(target, 0700) != 0 && errno != EEXIST) ||
        msy_fs_realpath(target, wanted) == NULL || stat(wanted, &found) != 0) {
        return msy_files_fail_errno(error, "use the content_path", target);
    }
    if (!S_ISDIR(found.st_mode)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the content_path %.160s is not a directory",
                        target);
    }
    if (msy_fs_realpath(link, present) != NULL) {
        return strcmp(present, wanted) == 0 ? MESHSYNC_OK
                                            : msy_fail(error, MESHSYNC_E_STATE,
                                                       "this node's files are in %.140s: move that "
                                                       "directory to the content_path first",
                                                       present);
    }
    if ((exists && (errno != ENOENT || unlink(link) != 0)) || symlink(wanted, link) != 0) {
        return msy_files_fail_errno(error, "create", link);
    }
    return MESHSYNC_OK;
}

static meshsync_status files_init(meshsync_node *node, meshsync_error *error)
{
    const char *path = node->options.path;
    const char *target = node->options.content_path;
    char directory[MSY_FILES_PATH_BYTES_MAX];
    node->options.content_path = NULL; /* It was only borrowed. */
    struct msy_files *files = (struct msy_files *)msy_new(&node->alloc, sizeof *files);
    if (files == NULL || !files_init_locks(files)) {
        msy_free(&node->alloc, files, sizeof *files);
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    node->files = files;
    files->node = node;
    files->inbox_end = &files->inbox;
    files->read_cold = msy_cold_read_anywhere;
    msy_buf_init(&files->path, &node->alloc, (size_t)2 * PATH_MAX);
    if (node->simulation != NULL) {
        return MESHSYNC_OK;
    }
    /* The working directory may change later, or be renamed, so the path must not need it. */
    if (path[0] != '/' && getcwd(directory, sizeof directory) != NULL) {
        for (char *last = NULL; strncmp(path, "../", 3) == 0 && (last = strrchr(directory, '/'));
             path += 3) {
            *last = 0;
        }
        (void)msy_buf_append(&files->path, directory, strlen(directory));
        (void)msy_buf_append_u8(&files->path, '/');
    }
    (void)msy_buf_append(&files->path, path, strlen(path));
    (void)msy_buf_append(&files->path, "/content", sizeof "/content");
    if (msy_buf_end(&files->path, 0) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    if (target == NULL || node->read_only) {
        return MESHSYNC_OK;
    }
    char(*scratch)[PATH_MAX] = (char(*)[PATH_MAX])msy_new_array(&node->alloc, 2, sizeof *scratch);
    const meshsync_status status =
        scratch != NULL
            ? files_link_directory((const char *)files->path.data, target, scratch, error)
            : msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    msy_free(&node->alloc, scratch, 2 * sizeof *scratch);
    msy_git_hide(path); /* The link may be new. */
    return status;
}

/* Removes the mark of a space's directory, and before it the directory if the space was erased. */
static meshsync_status files_settle(const meshsync_node *node, const char *name, bool is_erased,
                                    meshsync_error *error)
{
    char path[MSY_FILES_PATH_BYTES_MAX];
    if (node->files->path.len == 0 || node->read_only ||
        snprintf(path, sizeof path, "%s/%.*s" MSY_FILES_LEAVING, msy_files_directory(node),
                 MSY_FILES_NAME_BYTES - 1, name) >= (int)sizeof path) {
        return MESHSYNC_OK;
    }
    char *suffix = strrchr(path, '.');
    *suffix = '\0';
    const struct msy_ucache_sweep sweep = {.space = strrchr(path, '/') + 1,
                                           .erasures = is_erased ? UINT64_MAX : 0};
    msy_ucache_sweep(&sweep, NULL, node->folder_fd);
    const bool exists = access(path, F_OK) == 0 || (errno != ENOENT && errno != ENOTDIR);
    meshsync_status status =
        is_erased && exists ? msy_cold_link_discard(node, path, error) : MESHSYNC_OK;
    status =
        status == MESHSYNC_OK && is_erased && exists ? msy_cstore_destroy(path, error) : status;
    if (status == MESHSYNC_OK) {
        *suffix = '.';
        (void)unlink(path); /* A leftover mark is settled again. */
    }
    return status;
}

/* Finishes the erasure of a space if `name` is its mark. */
static void files_recover(meshsync_node *node, const char *name)
{
    char known[MSY_FILES_NAME_BYTES] = "";
    meshsync_space *space = NULL;
    meshsync_error error;
    meshsync_status status = MESHSYNC_OK;
    if (!msy_files_is_mark(name)) {
        return;
    }
    for (uint32_t i = 0; strncmp(known, name, sizeof known - 1) != 0 &&
                         (status = msy_spaces_at(node, i, &space, NULL)) == MESHSYNC_OK;
         i++) {
        msy_files_space_name(msy_node_store_key(node), space->id, known);
    }
    if (msy_files_ended(status) == MESHSYNC_OK &&
        files_settle(node, name, status == MESHSYNC_E_END, &error) != MESHSYNC_OK) {
        msy_files_notice(node, 0, error.status, error.message);
    }
}

static void files_resume(meshsync_space *space)
{
    struct msy_files_space *own = NULL;
    meshsync_error error = {.status = MESHSYNC_OK};
    if (!msy_files_space_exists(space)) {
        return;
    }
    meshsync_status status = msy_files_acquire(space, false, &own, &error);
    /* The rest of the node still works, and calls that need the files repeat the error. */
    if (status != MESHSYNC_OK) {
        msy_files_notice(space->node, space->number, status,
                         error.status == status ? error.message : meshsync_strerror(status));
    }
    msy_files_release(own);
}

static meshsync_status files_resume_all(meshsync_node *node, meshsync_error *error)
{
    meshsync_space *space = NULL;
    meshsync_error inner;
    meshsync_status status = MESHSYNC_OK;
    if (node->read_only) {
        return MESHSYNC_OK;
    }
    if (node->simulation == NULL) {
        DIR *directory = opendir((const char *)node->files->path.data);
        if (directory == NULL && errno == ENOENT) {
            return MESHSYNC_OK;
        }
        for (const struct dirent *entry = NULL;
             directory != NULL && (entry = readdir(directory)) != NULL;) {
            files_recover(node, entry->d_name);
        }
        if (directory != NULL) {
            (void)closedir(directory);
        }
    }
    for (uint32_t i = 0; (status = msy_spaces_at(node, i, &space, &inner)) == MESHSYNC_OK; i++) {
        files_resume(space);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK
                                    : msy_fail_from(error, status, &inner, "%s", inner.message);
}

static meshsync_status files_open(meshsync_node *node, meshsync_error *error)
{
    meshsync_error warning;
    /* The node still opens, because a lower budget is a way to free a full disk. */
    if (msy_settings_save_budget(node, &warning) != MESHSYNC_OK) {
        msy_files_notice(node, 0, warning.status, warning.message);
    }
    const meshsync_status status = files_resume_all(node, error);
    return status == MESHSYNC_OK && !node->read_only && node->simulation == NULL
               ? msy_folder_hooks.open(node, error)
               : status;
}

static void files_stop(meshsync_node *node)
{
    if (node->files != NULL) {
        msy_cold_stop(node->files->cold);
        msy_pack_hooks.stop(node->files);
        msy_worker_stop(node->files); /* First, because the worker calls the folders. */
        if (!node->read_only) {
            msy_folder_hooks.close(node);
        }
    }
}

static void files_fini(meshsync_node *node)
{
    struct msy_files *files = node->files;
    if (files == NULL) {
        return;
    }
    msy_transfer_free(files->transfer);
    memset(files->slots, 0, sizeof files->slots);
    while (files->spaces != NULL) {
        struct msy_files_space *own = files->spaces;
        files->spaces = own->next;
        msy_files_release(own);
    }
    msy_cold_free(files->cold);
    msy_free(&node->alloc, files->peers, files->peers_cap * sizeof *files->peers);
    msy_buf_fini(&files->path);
    (void)pthread_cond_destroy(&files->wake);
    (void)pthread_cond_destroy(&files->turn);
    (void)pthread_cond_destroy(&files->news);
    (void)pthread_mutex_destroy(&files->lock);
    (void)pthread_mutex_destroy(&files->gate);
    msy_free(&node->alloc, files, sizeof *files);
    node->files = NULL;
}

/* With budget to spare, missing contents lack a source or room, and another round would not
 * help. */
static bool files_remain(meshsync_node *node, uint64_t in_bytes, uint64_t out_bytes)
{
    struct msy_files *files = node->files;
    struct msy_cstore_totals totals;
    struct msy_transfer_peer peer;
    bool remain = false;
    msy_files_take_turn(files);
    for (const struct msy_files_space *own = files->spaces; own != NULL && !remain;
         own = own->next) {
        remain = in_bytes < MSY_CHUNK_BYTES_MAX &&
                 msy_cstore_totals(own->store, &totals) == MESHSYNC_OK && totals.queued_count > 0;
        for (uint32_t i = 0; out_bytes < MSY_CHUNK_BYTES_MAX &&
                             msy_transfer_peer(files->transfer, own->space->number, i, &peer);
             i++) {
            remain = remain || peer.summary.missing_contents > 0;
        }
    }
    msy_files_end_turn(files);
    return remain;
}

static meshsync_status files_add_usage(meshsync_space *space, struct msy_files_usage *usage)
{
    struct msy_files_space *own = NULL;
    struct msy_cstore_totals totals;
    meshsync_status status = msy_files_acquire(space, false, &own, NULL);
    if (own == NULL) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = msy_cstore_totals(own->store, &totals);
    msy_files_release(own);
    if (status == MESHSYNC_OK) {
        usage->kept_bytes += totals.kept_bytes;
        usage->evictable_bytes += totals.disk_bytes - totals.kept_bytes;
        usage->free_bytes = msy_files_min(usage->free_bytes, totals.free_bytes);
    }
    return status;
}

/* ---- Erasing a space ---- */

static meshsync_status files_leaving(meshsync_space *space, meshsync_error *error)
{
    char path[MSY_FILES_PATH_BYTES_MAX];
    msy_files_path(space, MSY_FILES_LEAVING, path);
    if (path[0] == '\0' || space->node->read_only) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_cold_link_leaving(space, error);
    if (status != MESHSYNC_OK || !msy_files_space_exists(space)) {
        return status;
    }
    /* Failure is ignored, because erasing a space is a way to free a full disk. */
    const int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd >= 0) {
        (void)msy_fs_sync(fd);
        (void)close(fd);
        (void)msy_fs_sync_parent(path);
    }
    return MESHSYNC_OK;
}

/* Contents are deleted by path, so those of a moved node would seem to be gone already. */
static meshsync_status files_check_path(const meshsync_space *space, meshsync_error *error)
{
    const meshsync_node *node = space->node;
    return !space->local && msy_store_is_moved(node->store) &&
                   msy_fs_access(node->folder_fd, "content", F_OK) == 0
               ? msy_node_check_path(node, error)
               : MESHSYNC_OK;
}

static meshsync_status files_left(meshsync_space *space, meshsync_error *error)
{
    struct msy_files *files = space->node->files;
    if (!space->node->read_only) {
        msy_folder_hooks.leave(space);
    }
    msy_files_take_turn(files);
    struct msy_files_space *own = msy_files_find(files, space->number);
    if (own != NULL) {
        msy_files_space_detach(own);
    }
    msy_files_end_turn(files);
    msy_cold_space_stop(own != NULL ? own->cold : NULL);
    msy_files_release(own);
    char name[MSY_FILES_NAME_BYTES];
    msy_files_space_name(msy_node_store_key(space->node), space->id, name);
    meshsync_status status = files_check_path(space, error);
    status = status == MESHSYNC_OK ? files_settle(space->node, name, true, error) : status;
    return status == MESHSYNC_OK && !space->node->read_only
               ? msy_dead_letters_erase(space, true, error)
               : status;
}

static meshsync_status files_erase_contents(meshsync_space *space, meshsync_error *error)
{
    struct msy_files_request request = {.op = MSY_FILES_ERASE};
    struct msy_files_state state = {.is_done = !msy_files_space_exists(space)};
    meshsync_status status = files_check_path(space, error);
    for (; status == MESHSYNC_OK && !state.is_done; request.number++) {
        status = msy_interrupt_poll(error);
        status = status == MESHSYNC_OK
                     ? msy_requests_call(space, &request, &state, sizeof state, error)
                     : status;
    }
    if (msy_files_ended(status) != MESHSYNC_OK || !msy_files_space_exists(space)) {
        return msy_files_ended(status);
    }
    request = (struct msy_files_request){.op = MSY_FILES_FOLDER};
    return msy_requests_call(space, &request, NULL, 0, error);
}

static meshsync_status files_erase(meshsync_space *space, meshsync_error *error)
{
    meshsync_status status = files_erase_contents(space, error);
    status = status == MESHSYNC_OK ? msy_dead_letters_erase(space, false, error) : status;
    return status == MESHSYNC_OK ? msy_cold_await_purge(space, true, error) : status;
}

static meshsync_status files_commit_begin(struct msy_work *work, uint32_t space,
                                          meshsync_error *error)
{
    struct msy_files_space *own = NULL;
    const meshsync_status status = msy_commit_gate_enter(work, space, &own, error);
    msy_files_release(own);
    return status;
}

static meshsync_status files_commit(meshsync_space *space, struct msy_tag_risks *risks,
                                    meshsync_error *error)
{
    const uint64_t number = risks == NULL ? 1 : risks->is_for_archive ? 4 : 2;
    const struct msy_files_request request = {.op = MSY_FILES_FOLDER, .number = number};
    meshsync_node *node = space->node;
    if (node->simulation != NULL || (node->read_only && !msy_files_space_exists(space))) {
        return MESHSYNC_OK;
    }
    if (!msy_requests_have_owner(node)) {
        /* The hook only names the folders as risks. A read-only node refuses a tag anyway. */
        return risks != NULL && (risks->is_for_archive || node->client != NULL)
                   ? msy_folder_hooks.commit(space, risks, error)
                   : MESHSYNC_OK;
    }
    if (msy_node_may_block(node, true, NULL) != MESHSYNC_OK) {
        return risks != NULL && risks->is_for_archive && msy_files_space_exists(space)
                   ? msy_folder_hooks.commit(space, risks, error)
                   : MESHSYNC_OK;
    }
    if (msy_progress_enter(&node->progress) != MESHSYNC_OK) {
        return MESHSYNC_OK;
    }
    meshsync_error inner;
    const meshsync_status status = msy_requests_call(
        space, &request, risks, risks != NULL ? sizeof *risks : 0, msy_check_inner(&inner));
    msy_progress_leave(&node->progress);
    return msy_check_forward(status, &inner, "committing the folders", error);
}

static meshsync_status files_commit_saved(meshsync_space *space, struct msy_tag_risks *risks,
                                          meshsync_error *error)
{
    meshsync_node *node = space->node;
    const meshsync_status status = files_commit(space, risks, error);
    return status == MESHSYNC_OK && node->simulation == NULL && !space->local &&
                   msy_node_may_block(node, true, NULL) == MESHSYNC_OK
               ? msy_sharer_hooks.commit_file(space->handle, error)
               : status;
}

static meshsync_status files_commit_folders(meshsync_space *space, meshsync_error *error)
{
    return files_commit_saved(space, NULL, error);
}

/* Waits until the worker has copied the tagged files out of this node's folders. */
static meshsync_status files_secure(meshsync_space *space)
{
    struct msy_content_call call;
    meshsync_status status =
        msy_content_call_begin(&call, (meshsync_space *)space->handle, NULL, 0);
    status = status == MESHSYNC_OK ? msy_tag_risks_await_copies(&call) : status;
    return msy_content_call_end(&call, status, "tagging", NULL);
}

static meshsync_status files_check_shared(meshsync_space *space, struct msy_tag_risks *risks,
                                          meshsync_error *error)
{
    struct msy_shared_file *file = msy_new(&space->node->alloc, sizeof *file);
    const meshsync_status status = file == NULL
                                       ? MESHSYNC_E_NO_MEMORY
                                       : msy_shared_file_get((meshsync_node *)space->node->handle,
                                                             (meshsync_space *)space->handle, file);
    const char *problem = status == MESHSYNC_OK ? msy_shared_file_problem(file) : NULL;
    if (problem != NULL) {
        msy_tag_risks_add(risks, "", file->path + 1, problem);
    }
    msy_free(&space->node->alloc, file, sizeof *file);
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? MESHSYNC_OK
               : msy_fail(error, status, "cannot check for a shared file: %s",
                          meshsync_strerror(status));
}

meshsync_status msy_files_capture(meshsync_space *space, struct msy_tag_risks *risks,
                                  meshsync_error *error)
{
    const meshsync_status status = files_commit_saved(space, risks, error);
    return status == MESHSYNC_OK && !space->local ? files_check_shared(space, risks, error)
                                                  : status;
}

/* A space that shows no sign of files does not pay for reading all its data. */
static meshsync_status files_find_any(meshsync_space *space, bool *has_files)
{
    *has_files = space->node->simulation == NULL && msy_files_space_exists(space);
    return *has_files || space->node->simulation != NULL || space->local ||
                   msy_node_may_block(space->node, true, NULL) != MESHSYNC_OK
               ? MESHSYNC_OK
               : msy_references_sample(space, has_files);
}

/* Spares a tag that will be refused the copying of files. */
static bool files_has_tag(meshsync_space *space, const char *name)
{
    struct msy_store_txn *txn = NULL;
    struct msy_tag tag;
    meshsync_status status = msy_node_begin_read(space->node, &txn, NULL);
    if (status == MESHSYNC_OK) {
        status = msy_tag_find(txn, msy_space_in(txn, space->number), msy_key_name(name), &tag);
        msy_node_end_read(txn);
    }
    return status == MESHSYNC_OK;
}

/* Secures the files of a tag, and finds those that make it fail, before anybody can see it. */
static meshsync_status files_prepare_tag(meshsync_space *space, const struct msy_new_tag *tag,
                                         struct msy_tag_risks *risks, bool *has_files,
                                         meshsync_error *error)
{
    if (tag->result != NULL && msy_files_space_exists(space) && files_has_tag(space, tag->name)) {
        *has_files = space->node->simulation == NULL;
        return MESHSYNC_OK;
    }
    meshsync_status status = tag->is_current ? files_commit(space, risks, error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && tag->is_current) {
        status = files_check_shared(space, risks, error);
    }
    if (status != MESHSYNC_OK || tag->result == NULL) {
        return status;
    }
    status = files_find_any(space, has_files);
    if (status == MESHSYNC_OK && *has_files && tag->must_be_whole && risks->count == 0) {
        status = msy_tag_risks_secure(space, tag->version, tag->secured_lsn, risks);
    }
    if (status == MESHSYNC_E_DISK_FULL) {
        return msy_fail(error, status,
                        "no tag was made, because there is no room to copy its files: free disk "
                        "space or raise content_bytes_max");
    }
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status, "no tag was made, because its files were not checked: %s",
                          meshsync_strerror(status));
}

/* Has the files of a written tag copied out of folders. A NULL `risks` skips the check. */
static meshsync_status files_finish_tag(meshsync_space *space, const char *name,
                                        struct msy_tag_risks *risks)
{
    const meshsync_status status = space->node->simulation == NULL && msy_files_space_exists(space)
                                       ? files_secure(space)
                                       : MESHSYNC_OK;
    if (risks == NULL || (status != MESHSYNC_OK && status != MESHSYNC_E_DISK_FULL)) {
        return status;
    }
    const meshsync_status found = msy_tag_risks_find(space, name, risks);
    return status == MESHSYNC_OK ? found : status;
}

/* The call that wrote the tag may have been killed, so a repeat finishes its work. */
static meshsync_status files_repeat_tag(meshsync_space *space, const char *name,
                                        struct msy_tag_risks *risks, meshsync_error *error)
{
    const meshsync_status status = files_finish_tag(space, name, risks);
    return status == MESHSYNC_OK && risks->count == 0
               ? MESHSYNC_E_EXISTS
               : msy_fail(error, MESHSYNC_E_EXISTS,
                          "tag \"%.64s\" exists, but may lack files: delete it, or bring them "
                          "back: %.120s",
                          name, risks->count > 0 ? risks->names : meshsync_strerror(status));
}

static meshsync_status files_tag(meshsync_space *space, const struct msy_new_tag *tag,
                                 meshsync_error *error)
{
    struct msy_tag_risks risks = {.count = 0};
    bool has_files = false;
    meshsync_status status = files_prepare_tag(space, tag, &risks, &has_files, error);
    if (tag->result != NULL) { /* The write may refuse because of these files. */
        msy_tag_risks_report(&risks, tag->result);
    }
    status = status == MESHSYNC_OK ? tag->write(space, tag->user, error) : status;
    const bool has_draft = tag->must_be_whole && *tag->secured_lsn != 0;
    if (has_draft && status != MESHSYNC_OK) {
        msy_tag_risks_end_draft(space, false);
    }
    if (status == MESHSYNC_E_EXISTS && has_files) {
        return files_repeat_tag(space, tag->name, &risks, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = files_finish_tag(space, tag->name, has_files ? &risks : NULL);
    if (has_draft) {
        msy_tag_risks_end_draft(space, true);
    }
    if (tag->result != NULL) {
        msy_tag_risks_report(&risks, tag->result);
    }
    if (status == MESHSYNC_E_DISK_FULL) {
        return msy_fail(
            error, status,
            "the tag was created, but there is no room to copy its files: free disk space or raise "
            "content_bytes_max, and clean the contents; an edit would lose %s",
            risks.named > 0 ? risks.names : "them");
    }
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status,
                          "the tag was created, but its files may not be copied out of their "
                          "folders yet (%s): wait for the files before editing them",
                          meshsync_strerror(status));
}

static enum msy_health files_health(meshsync_node *node)
{
    enum { FILES_HEALTH_CHECKS = 32 };
    enum msy_health worst = MSY_HEALTH_GOOD;
    (void)pthread_mutex_lock(&node->files->lock);
    uint32_t index = 0;
    const uint32_t first = node->files->health_next;
    for (const struct msy_files_space *own = node->files->spaces; own != NULL;
         own = own->next, index++) {
        /* Each operation checks its own store, so the idle ones of a hub can take turns. */
        const enum msy_health health =
            msy_cstore_health(own->store, index >= first && index - first < FILES_HEALTH_CHECKS);
        worst = health > worst && !atomic_load(&own->space->erased) ? health : worst;
    }
    node->files->health_next =
        first + FILES_HEALTH_CHECKS < index ? first + FILES_HEALTH_CHECKS : 0;
    (void)pthread_mutex_unlock(&node->files->lock);
    if (worst == MSY_HEALTH_DISK_FAILING) {
        msy_files_wake(node->files);
    }
    return worst;
}

const struct msy_service msy_files_service = {
    .opening = {[MSY_SERVICE_INIT] = files_init, [MSY_SERVICE_OPEN] = files_open},
    .phase = {[MSY_SERVICE_CLOSE] = files_stop, [MSY_SERVICE_FINI] = files_fini}};

const struct msy_files_hooks msy_files_hooks = {.health = files_health,
                                                .has_links = msy_patch_is_enabled,
                                                .committed = msy_worker_committed,
                                                .link = msy_worker_post,
                                                .remain = files_remain,
                                                .add_usage = files_add_usage,
                                                .leaving = files_leaving,
                                                .left = files_left,
                                                .await_left = msy_cold_link_await_discard,
                                                .erase = files_erase,
                                                .commit_folders = files_commit_folders,
                                                .tag = files_tag,
                                                .delivered = msy_deliveries_poll,
                                                .lacks = msy_availability_lacks,
                                                .check_put = msy_availability_check_put,
                                                .commit_begin = files_commit_begin,
                                                .commit_end = msy_commit_gate_leave,
                                                .check_tag = msy_availability_check_tag,
                                                .migrate = msy_files_migrate,
                                                .request = msy_requests_serve};

/* ---- For lib/directories/folder ---- */

meshsync_status msy_files_store(meshsync_space *space, bool create, struct msy_cstore **store,
                                meshsync_error *error)
{
    struct msy_files_space *own = NULL;
    const meshsync_status status = msy_files_acquire(space, create, &own, error);
    *store = own != NULL ? own->store : NULL;
    msy_files_release(own);
    return status;
}

meshsync_want msy_files_rule(meshsync_space *space, const char *collection, meshsync_bytes key,
                             uint64_t size)
{
    struct msy_files *files = space->node->files;
    (void)pthread_mutex_lock(&files->lock);
    const struct msy_files_space *own = msy_files_find(files, space->number);
    const meshsync_want want =
        own != NULL
            ? msy_rules_match(msy_buf_bytes(&own->rules), msy_key_name(collection), key, size).want
            : MESHSYNC_WANT_ALL;
    (void)pthread_mutex_unlock(&files->lock);
    return want;
}

meshsync_status msy_files_request(meshsync_space *space, const struct msy_content_root *root)
{
    struct msy_cstore *store = NULL;
    meshsync_status status = msy_files_store(space, true, &store, NULL);
    if (status == MESHSYNC_OK && root->size > MSY_CONTENT_INLINE_BYTES_MAX) {
        status = msy_cstore_enqueue(store, root, MSY_TRANSFER_CRITICAL, NULL, 0);
        msy_files_wake(space->node->files);
    }
    return status;
}

const char *msy_files_directory(const meshsync_node *node)
{
    return (const char *)node->files->path.data;
}
