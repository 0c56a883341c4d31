/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the steps of a pull with the disk, and carries them out: first the removals, then the
 * new files, and last the removal of emptied directories. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "confined/confined.h"
#include "folder/names.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "fs/tree.h"
#include "workcopy/update.h"

#define INSTALL_OLD_NAME "old" /* In the staging directory. */

struct install {
    struct msy_wc_update *update;
    struct msy_confined at;
    struct msy_wc_step *step;
    struct msy_wc_sides sides;
    struct stat found; /* The current entry. */
    bool has_old;      /* INSTALL_OLD_NAME has its bytes. */
    int old_file;      /* Or else this, unless it is -1. */
    char target[PATH_MAX];
};

static meshsync_status install_refuse(const struct install *install, const char *path,
                                      const char *why)
{
    struct msy_wc_call *call = install->update->call;
    const struct msy_wc_entry entry = {.path = path, .kind = MSY_CONTENT_FILE};
    char shown[MSY_WC_SHOWN_BYTES];
    return msy_fail(call->error, MESHSYNC_E_CONFLICT, "cannot update '%s': '%s' %s", call->shown,
                    msy_wc_blame(install->update, &entry, MESHSYNC_WORKCOPY_CONFLICT, shown), why);
}

static meshsync_status install_blocked(const struct install *install, const char *path)
{
    return install_refuse(install, path,
                          "is in the way, and a pull leaves ignored or new files, nodes and "
                          "linked directories alone; move it");
}

static meshsync_status install_check(const struct install *install, int failure)
{
    struct msy_wc_call *call = install->update->call;
    const char *path = install->sides.path;
    char shown[MSY_WC_SHOWN_BYTES];
    if (failure == EEXIST || failure == ENOTDIR) {
        return install_blocked(install, failure == EEXIST ? path : install->at.directory);
    }
    return failure == 0
               ? MESHSYNC_OK
               : msy_fail_errno(call->error, msy_fs_status(failure), failure,
                                "cannot update '%s' at '%s'; remove the cause, and pull again",
                                call->shown, msy_wc_show(path[0] != '\0' ? path : ".", shown));
}

static int install_seek(struct install *install, const char *path, bool creates)
{
    return msy_confined_seek(&install->at, install->update->call->place.parent_fd, path, creates);
}

static int install_stat(struct install *install)
{
    return fstatat(install->at.fd, install->at.name, &install->found, AT_SYMLINK_NOFOLLOW) == 0
               ? 0
               : errno;
}

/* Reads the current entry to compare it. A file may be a link whose target was pushed. */
static meshsync_status install_compare(struct install *install, const struct msy_wc_entry *expected,
                                       bool *is_equal)
{
    struct msy_confined *at = &install->at;
    struct msy_wc_entry now = {.kind = expected->kind};
    struct stat file;
    *is_equal = false;
    if (expected->kind == MSY_CONTENT_SYMLINK) {
        const ssize_t len = readlinkat(at->fd, at->name, install->target, PATH_MAX);
        msy_wc_entry_set_data(&now, msy_bytes(install->target, len > 0 ? (size_t)len : 0));
    } else if (fstatat(at->fd, at->name, &file, 0) != 0 || !S_ISREG(file.st_mode) ||
               (uint64_t)file.st_size != expected->root.size) {
        return MESHSYNC_OK;
    } else {
        const int fd = msy_fs_open_user(at->fd, at->name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
        const meshsync_status status =
            fd >= 0 ? msy_wc_hash_file(install->update->call, fd, expected->path, &now.root)
                    : install_check(install, errno);
        msy_fs_close(fd);
        if (status != MESHSYNC_OK) {
            return status;
        }
        now.is_executable = install->update->call->record.lacks_modes
                                ? expected->is_executable
                                : (file.st_mode & S_IXUSR) != 0;
    }
    *is_equal = msy_wc_entry_equal(&now, expected);
    return MESHSYNC_OK;
}

/* Fails unless the current entry is still the file that the scan saw. */
static meshsync_status install_recheck(struct install *install)
{
    const struct timespec scanned = install->update->scanned, *changed = &install->found.st_ctim;
    const int failure = install_stat(install);
    if (failure != 0 && failure != ENOENT) {
        return install_check(install, failure);
    }
    /* An equal stamp proves nothing for a file that changed in the clock tick of the scan, or
     * later. A different one may come from the removal of a hard link. Both cases read the file. */
    bool is_equal = failure == 0 && msy_wc_stamp(&install->found) == install->sides.local->stamp &&
                    (changed->tv_sec != scanned.tv_sec
                         ? changed->tv_sec < scanned.tv_sec
                         : changed->tv_nsec != 0 && changed->tv_nsec < scanned.tv_nsec);
    const meshsync_status status =
        is_equal ? MESHSYNC_OK : install_compare(install, install->sides.local, &is_equal);
    return status != MESHSYNC_OK || is_equal
               ? status
               : install_refuse(install, install->sides.path,
                                "changed during the pull, and was kept; pull again");
}

/* ---- Checking ---- */

static bool install_was_scanned(const struct install *install, const char *path)
{
    struct msy_wc_entry entry;
    return msy_wc_listing_find(&install->update->scan.files, path, &entry) &&
           msy_wc_has_bytes(&entry);
}

/* Returns EEXIST for a file that the scan has skipped. update->scratch is the directory's path. */
static int install_find_skipped(void *user, int dir_fd, const char *name)
{
    struct install *install = user;
    char *path = install->update->scratch;
    const size_t len = strlen(path);
    int failure = ENAMETOOLONG;
    if ((size_t)snprintf(path + len, PATH_MAX - len, "%s%s", len > 0 ? "/" : "", name) <
        PATH_MAX - len) {
        failure = fstatat(dir_fd, name, &install->found, AT_SYMLINK_NOFOLLOW) != 0 ? errno
                  : S_ISDIR(install->found.st_mode)
                      ? msy_fs_each(dir_fd, name, install_find_skipped, install)
                  : install_was_scanned(install, path) ? 0
                                                       : EEXIST;
    }
    path[len] = '\0';
    return failure;
}

/* Checks a place for which the scan has no file. */
static meshsync_status install_check_free(struct install *install)
{
    const struct msy_wc_sides *sides = &install->sides;
    const int failure = install_stat(install);
    if (failure != 0 || sides->wanted == NULL) {
        return install_check(install, failure == ENOENT ? 0 : failure);
    }
    if (!msy_wc_has_bytes(sides->wanted)) {
        return install_check(install, S_ISDIR(install->found.st_mode) ? 0 : EEXIST);
    }
    if (S_ISDIR(install->found.st_mode)) {
        (void)snprintf(install->update->scratch, PATH_MAX, "%s", sides->path);
        return install_check(
            install, msy_fs_each(install->at.fd, install->at.name, install_find_skipped, install));
    }
    const meshsync_status status = install_compare(install, sides->wanted, &install->step->is_done);
    return status != MESHSYNC_OK || install->step->is_done ? status
                                                           : install_check(install, EEXIST);
}

static meshsync_status install_check_step(struct install *install)
{
    struct msy_confined *at = &install->at;
    const int failure = install_seek(install, install->sides.path, false);
    /* A scanned file in place of a directory has its own step, which removes it. */
    if (failure == ENOENT || (failure == ENOTDIR && install_was_scanned(install, at->directory))) {
        return MESHSYNC_OK;
    }
    if (failure != 0) {
        return install_check(install, failure);
    }
    const meshsync_status status = msy_wc_has_bytes(install->sides.local)
                                       ? install_recheck(install)
                                       : install_check_free(install);
    return status != MESHSYNC_OK || install->step->is_done || msy_fs_access(at->fd, ".", W_OK) == 0
               ? status
               : install_check(install, errno);
}

/* ---- Installing ---- */

/* Keeps the current entry's bytes within reach, so that one rename can still replace it. They enter
 * the cache only afterwards, which thus never has a hard link to a working file. */
static void install_hold_old(struct install *install)
{
    const struct msy_wc_entry *local = install->sides.local;
    const struct msy_confined *at = &install->at;
    const int staged_fd = install->update->staged_fd;
    if (!msy_wc_reuse_wants(install->update, local)) {
        return;
    }
    (void)unlinkat(staged_fd, INSTALL_OLD_NAME, 0);
    if (local->kind == MSY_CONTENT_SYMLINK) {
        install->has_old =
            msy_confined_stage(staged_fd, INSTALL_OLD_NAME, 0600, local->data, false) == 0;
    } else if (S_ISREG(install->found.st_mode)) {
        install->has_old = linkat(at->fd, at->name, staged_fd, INSTALL_OLD_NAME, 0) == 0;
        install->old_file =
            install->has_old ? -1 : msy_fs_open_user(at->fd, at->name, O_RDONLY | O_NOFOLLOW);
    }
}

static void install_release_old(struct install *install, bool is_replaced)
{
    struct msy_wc_update *update = install->update;
    if (install->has_old && is_replaced) {
        (void)msy_wc_reuse_move(update, &install->sides.local->root, INSTALL_OLD_NAME);
    } else if (install->has_old) {
        (void)unlinkat(update->staged_fd, INSTALL_OLD_NAME, 0);
    } else if (install->old_file >= 0 && is_replaced) {
        (void)msy_wc_reuse_copy(update, &install->sides.local->root, install->old_file, false);
    }
    msy_fs_close(install->old_file);
    install->has_old = false;
    install->old_file = -1;
}

static int install_unlink(struct install *install, bool is_directory)
{
    const int failure = msy_confined_unlink(&install->at, is_directory);
    return failure == ENOENT ? 0 : failure;
}

static meshsync_status install_remove(struct install *install)
{
    const struct msy_wc_sides *sides = &install->sides;
    if (!msy_wc_has_bytes(sides->local) || msy_wc_has_bytes(sides->wanted)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = install_check(install, install_seek(install, sides->path, false));
    status = status == MESHSYNC_OK ? install_recheck(install) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    install_hold_old(install);
    const int failure = install_unlink(install, false);
    install_release_old(install, failure == 0);
    return install_check(install, failure);
}

/* The limit on descriptors bounds the depth. */
static int install_remove_empty(void *user, int dir_fd, const char *name)
{
    const int fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    const int failure = fd >= 0 ? msy_fs_each(fd, ".", install_remove_empty, user) : errno;
    msy_fs_close(fd);
    return failure != 0 || unlinkat(dir_fd, name, AT_REMOVEDIR) == 0 ? failure : errno;
}

/* A file may always replace a tree of empty directories. A staged file is not private, because a
 * repeated pull continues to write it. */
static int install_put(struct msy_confined *at, int from_fd, const char *from, bool replaces)
{
    const int failure =
        msy_confined_put(at, from_fd, from, replaces ? MSY_CONFINED_REPLACE : MSY_CONFINED_ADD);
    return failure == EEXIST && install_remove_empty(NULL, at->fd, at->name) == 0
               ? msy_confined_put(at, from_fd, from, MSY_CONFINED_ADD)
               : failure;
}

/* Sets *failure if only the rename fails. */
static meshsync_status install_move(struct install *install, int from_fd, const char *from,
                                    int *failure)
{
    const struct msy_wc_entry *wanted = install->sides.wanted;
    const bool replaces = msy_wc_has_bytes(install->sides.local);
    const bool is_file = wanted->kind == MSY_CONTENT_FILE;
    const meshsync_status status = replaces ? install_recheck(install) : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (replaces && is_file && S_ISREG(install->found.st_mode)) {
        /* A private file stays private. A file system without modes refuses this. */
        const mode_t mode = install->found.st_mode & 0666;
        (void)fchmodat(from_fd, from, mode | (wanted->is_executable ? (mode & 0444) >> 2 : 0), 0);
    }
    struct stat staged;
    if (replaces) {
        install_hold_old(install);
    }
    *failure = fstatat(from_fd, from, &staged, AT_SYMLINK_NOFOLLOW) == 0
                   ? install_put(&install->at, from_fd, from, replaces)
                   : errno;
    if (*failure == 0 && is_file && install_stat(install) == 0 &&
        install->found.st_ino == staged.st_ino &&
        memcmp(&install->found.st_mtim, &staged.st_mtim, sizeof staged.st_mtim) == 0) {
        msy_wc_cache_put_installed(&install->update->cache,
                                   msy_key_name(msy_wc_name_of(install->update, wanted->path)),
                                   &install->found, wanted->root.id);
    }
    install_release_old(install, *failure == 0);
    return MESHSYNC_OK;
}

static meshsync_status install_create(struct install *install)
{
    struct msy_wc_update *update = install->update;
    struct msy_confined *at = &install->at;
    const struct msy_wc_entry *wanted = install->sides.wanted;
    char name[MSY_WC_STAGED_NAME_BYTES];
    update->call->progress.done_files++;
    int failure = wanted != NULL ? install_seek(install, wanted->path, true) : 0;
    if (wanted == NULL || failure != 0) {
        return install_check(install, failure);
    }
    if (wanted->kind == MSY_CONTENT_DIRECTORY) {
        failure = msy_confined_mkdir(at, 0777);
        return install_check(install, failure == EEXIST ? 0 : failure);
    }
    msy_wc_staged_name(wanted, name);
    meshsync_status status = install_move(install, update->staged_fd, name, &failure);
    if (failure == EXDEV) {
        failure = msy_confined_copy(update->call->alloc, update->staged_fd, name, at->fd,
                                    MSY_WC_COPY_NAME, true);
        if (failure == 0) {
            (void)unlinkat(update->staged_fd, name, 0);
            status = install_move(install, at->fd, MSY_WC_COPY_NAME, &failure);
        }
        (void)unlinkat(at->fd, MSY_WC_COPY_NAME, 0);
    }
    return status == MESHSYNC_OK ? install_check(install, failure) : status;
}

static meshsync_status install_prune(struct install *install)
{
    struct msy_wc_update *update = install->update;
    const struct msy_wc_sides *sides = &install->sides;
    char *path = update->scratch;
    const struct msy_wc_entry *local = sides->local, *wanted = sides->wanted;
    msy_wc_report_change(update->call, local, wanted, false);
    if (wanted != NULL) {
        return MESHSYNC_OK;
    }
    (void)snprintf(path, PATH_MAX, "%s", sides->path);
    for (char *end = msy_wc_has_bytes(local) ? strrchr(path, '/') : strchr(path, '\0'); end != NULL;
         end = strrchr(path, '/')) {
        *end = '\0';
        if (msy_wc_listing_find(&update->target, path, NULL) &&
            msy_wc_is_selected(update->only, path)) {
            break;
        }
        int failure = install_seek(install, path, false);
        failure = failure == 0 ? install_unlink(install, true) : failure;
        if (failure != 0) { /* Usually the directory has other files. */
            return install_check(install, failure == EIO || failure == ENOSPC ? failure : 0);
        }
    }
    return MESHSYNC_OK;
}

typedef meshsync_status (*install_pass_fn)(struct install *install);

static meshsync_status install_run(struct msy_wc_update *update, const install_pass_fn *passes)
{
    struct msy_wc_call *call = update->call;
    struct install *install = msy_new(call->alloc, sizeof *install);
    meshsync_status status = MESHSYNC_OK;
    if (install == NULL) {
        return msy_wc_no_memory(call);
    }
    install->update = update;
    install->at.top = call->place.name;
    install->at.follows_top = update->follows_root;
    install->at.crosses_mounts = true;
    install->at.sync = MSY_CONFINED_SYNC_DIRECTORIES;
    install->at.may_create = msy_file_path_is_safe;
    install->at.avoids = *passes == install_check_step ? msy_wc_is_node : NULL;
    install->old_file = -1;
    for (; *passes != NULL; passes++) {
        for (uint32_t i = 0; status == MESHSYNC_OK && i < update->steps_count; i++) {
            install->step = &update->steps[i];
            msy_wc_step_get(update, i, &install->sides);
            status = install->step->is_done ? MESHSYNC_OK : (*passes)(install);
            status = status == MESHSYNC_OK ? msy_wc_tick(call) : status;
        }
    }
    install->sides.path = "";
    const int failure = msy_confined_end(&install->at);
    status = status == MESHSYNC_OK ? install_check(install, failure) : status;
    msy_free(call->alloc, install, sizeof *install);
    return status;
}

meshsync_status msy_wc_check_steps(struct msy_wc_update *update)
{
    const struct msy_wc_place *place = &update->call->place;
    struct stat found;
    if (fstatat(place->parent_fd, place->name, &found, AT_SYMLINK_NOFOLLOW) != 0 &&
        errno == ENOENT) {
        return MESHSYNC_OK;
    }
    return install_run(update, (const install_pass_fn[]){install_check_step, NULL});
}

meshsync_status msy_wc_install(struct msy_wc_update *update)
{
    const struct msy_wc_record *record = &update->call->record;
    MSY_ASSERT(record->lock_fd >= 0 && update->staged_fd >= 0);
    MSY_ASSERT(strcmp(record->state.pulling.name, update->version.ref.name) == 0);
    for (uint32_t i = 0; i < update->steps_count; i++) {
        MSY_ASSERT(!update->steps[i].needs_copy);
    }
    const meshsync_status status = msy_wc_check_assertions(update->call);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_wc_phase(update->call, MESHSYNC_WORKCOPY_INSTALLING);
    update->call->progress.total_files = update->steps_count;
    msy_wc_cache_tick(&update->cache);
    return install_run(
        update, (const install_pass_fn[]){install_remove, install_create, install_prune, NULL});
}
