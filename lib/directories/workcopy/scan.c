/* SPDX-License-Identifier: Apache-2.0 */
/* Walks a working copy, applies its ignore patterns, and hashes the files that have changed. */
#include "workcopy/scan.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "files/bulk.h"
#include "files/ignore.h"
#include "folder/names.h"
#include "folder/secrets.h"
#include "fs/fs.h"
#include "fs/tree.h"
#include "secure/crypto.h"
#include "storage/packs.h"
#include "system/file_writers.h"
#include "workcopy/lfs_pointer.h"

enum { SCAN_DEPTH_MAX = 200 }; /* Each level holds a descriptor. */
/* More may not stay in the page cache between the search and the reading. */
enum { SCAN_SEARCH_BYTES_MAX = 1 << 30 };

struct scan_walk {
    struct msy_wc_call *call;
    struct msy_wc_scan *scan;
    const struct msy_wc_listing *base;
    struct msy_wc_listing once_ignored;
    meshsync_status status;
    char path[PATH_MAX], target[PATH_MAX];
};

struct scan_level {
    struct scan_walk *walk;
    const struct scan_level *parent;
    struct stat about;
    size_t len; /* Of the prefix of its entries' paths. */
    uint32_t depth;
    struct msy_buf ignore; /* The patterns of a subdirectory. */
    bool is_outside, was_ignored, has_entries;
    bool is_decided;  /* It, or a directory above it, has an ignore file. */
    bool is_excluded; /* By the patterns of a subdirectory, which may be about a parent. */
};

uint64_t msy_wc_stamp(const struct stat *file)
{
    static const uint8_t key[16] = {0};
    const int64_t fields[] = {(int64_t)file->st_ino, file->st_mode,         file->st_size,
                              file->st_mtim.tv_sec,  file->st_mtim.tv_nsec, file->st_ctim.tv_sec,
                              file->st_ctim.tv_nsec};
    return msy_hash_short(key, msy_bytes(fields, sizeof fields)) | 1;
}

static meshsync_status scan_changed(struct msy_wc_call *call, const char *path)
{
    char shown[MSY_WC_SHOWN_BYTES];
    return msy_fail(call->error, MESHSYNC_E_BUSY,
                    "%s changed while %s was being read; try again when nothing writes to it",
                    msy_wc_show(path, shown), call->shown);
}

static meshsync_status scan_fail(struct msy_wc_call *call, const char *path, int failure)
{
    char shown[MSY_WC_SHOWN_BYTES];
    return failure == ENOENT
               ? scan_changed(call, path)
               : msy_fail_errno(call->error, msy_fs_status(failure), failure,
                                "cannot read %s in %s", msy_wc_show(path, shown), call->shown);
}

static meshsync_status scan_refuse(struct scan_walk *walk, const char *problem)
{
    char shown[MSY_WC_SHOWN_BYTES];
    return msy_fail(walk->call->error, MESHSYNC_E_INVALID,
                    "%s in %s %s; remove it, or list it in " MSY_WC_IGNORE_FILE,
                    msy_wc_show(walk->path, shown), walk->call->shown, problem);
}

/* ---- Reading files ---- */

struct scan_reading {
    struct msy_wc_call *call;
    uint64_t bytes_before;
};

static meshsync_status scan_on_hashed(void *user, uint64_t done_bytes, uint64_t total_bytes)
{
    const struct scan_reading *reading = user;
    (void)total_bytes;
    reading->call->progress.done_bytes = reading->bytes_before + done_bytes;
    return msy_wc_tick(reading->call);
}

static int32_t scan_on_stored(void *user, const meshsync_content_progress *progress)
{
    return scan_on_hashed(user, progress->done_bytes, 0) != MESHSYNC_OK;
}

static meshsync_status scan_read(struct msy_wc_call *call, int file, enum msy_wc_sink sink,
                                 struct msy_wc_entry *entry, uint8_t *data)
{
    struct scan_reading reading = {call, call->progress.done_bytes};
    const struct msy_cstore_progress progress = {.report = scan_on_hashed, .user = &reading};
    const meshsync_content_options options = {
        .size = sizeof options, .progress = scan_on_stored, .user = &reading};
    char shown[MSY_WC_SHOWN_BYTES];
    struct msy_cstore_added added;
    meshsync_error cause = {.message = ""};
    const meshsync_status status =
        sink == MSY_WC_INTO_STORAGE ? msy_packs_add_encoded(call->storage.packs, file, &progress,
                                                            call->storage.encoder, &added)
        : sink == MSY_WC_INTO_NODE  ? msy_bulk_add(call->space, file, &options, &added, &cause)
                                    : msy_bulk_hash(call->alloc, file, &progress, &added, &cause);
    if (status != MESHSYNC_OK && sink == MSY_WC_INTO_STORAGE) {
        cause = *call->error;
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_BUSY && sink != MSY_WC_INTO_STORAGE
                   ? scan_changed(call, entry->path)
                   : msy_fail_from(call->error, status, &cause, "%s: %s",
                                   msy_wc_show(entry->path, shown), cause.message);
    }
    entry->root = added.root;
    if (added.root.size <= MSY_CONTENT_INLINE_BYTES_MAX) {
        memcpy(data, added.data, added.root.size);
        msy_wc_entry_set_data(entry, msy_bytes(data, added.root.size));
    }
    return scan_on_hashed(&reading, added.root.size, 0);
}

meshsync_status msy_wc_hash_file(struct msy_wc_call *call, int file, const char *path,
                                 struct msy_content_root *root)
{
    uint8_t data[MSY_CONTENT_INLINE_BYTES_MAX];
    struct msy_wc_entry entry = {.path = path};
    const meshsync_status status = scan_read(call, file, MSY_WC_NOWHERE, &entry, data);
    *root = entry.root;
    return status;
}

static meshsync_status scan_tick(void *call)
{
    return msy_wc_tick(call);
}

static int scan_open(const struct msy_wc_call *call, const struct msy_wc_scan *scan,
                     const char *path)
{
    return msy_fs_open_user(scan->files.is_file ? call->place.parent_fd : scan->root_fd,
                            scan->files.is_file ? call->place.name : path,
                            O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
}

static meshsync_status scan_search(struct msy_wc_call *call, const struct msy_wc_scan *scan,
                                   int file, const char *path)
{
    char shown[MSY_WC_SHOWN_BYTES];
    const char *problem = NULL;
    const meshsync_status status =
        msy_secrets_check_file(call->alloc, file, scan_tick, call, &problem);
    return problem == NULL ? status
                           : msy_fail(call->error, status, "%s %s, so nothing was pushed; %s",
                                      msy_wc_show(path, shown), problem,
                                      scan->files.is_file
                                          ? "keep it in another way"
                                          : "move it elsewhere, or list it in " MSY_WC_IGNORE_FILE);
}

meshsync_status msy_wc_scan_search(struct msy_wc_call *call, struct msy_wc_scan *scan,
                                   const struct msy_wc_listing *files)
{
    struct msy_wc_entry entry;
    meshsync_status status = MESHSYNC_OK;
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < files->count; i++) {
        msy_wc_listing_at(files, i, &entry);
        bytes += msy_secrets_bytes_read(entry.root.size);
    }
    scan->is_searched = bytes <= SCAN_SEARCH_BYTES_MAX;
    for (uint32_t i = 0; scan->is_searched && status == MESHSYNC_OK && i < files->count; i++) {
        msy_wc_listing_at(files, i, &entry);
        if (entry.kind == MSY_CONTENT_FILE) {
            const int file = scan_open(call, scan, entry.path);
            status = file < 0 ? scan_fail(call, entry.path, errno)
                              : scan_search(call, scan, file, entry.path);
            msy_fs_close(file);
        }
        status = status == MESHSYNC_OK ? msy_wc_tick(call) : status;
    }
    return status;
}

meshsync_status msy_wc_scan_read(struct msy_wc_call *call, const struct msy_wc_scan *scan,
                                 enum msy_wc_sink sink, struct msy_wc_entry *entry,
                                 uint8_t data[MSY_CONTENT_INLINE_BYTES_MAX])
{
    struct stat about;
    const int file = scan_open(call, scan, entry->path);
    if (file < 0) {
        return scan_fail(call, entry->path, errno);
    }
    meshsync_status status = sink != MSY_WC_NOWHERE && !scan->is_searched
                                 ? scan_search(call, scan, file, entry->path)
                                 : MESHSYNC_OK;
    if (status == MESHSYNC_OK && sink != MSY_WC_NOWHERE) {
        status = msy_wc_refuse_lfs_pointer(call, file, entry);
    }
    /* Further writes through a memory map may leave the file's times unchanged. */
    const bool is_open = msy_file_has_writers(file, false);
    /* The stamp also shows that no link has led to another file. */
    status = status == MESHSYNC_OK ? scan_read(call, file, sink, entry, data) : status;
    if (status == MESHSYNC_OK &&
        (msy_fs_stat(file, &about) != 0 || msy_wc_stamp(&about) != entry->stamp)) {
        status = scan_changed(call, entry->path);
    } else if (status == MESHSYNC_OK && !is_open) {
        msy_wc_cache_put(scan->cache, msy_key_name(entry->path), &about, entry->root.id);
    }
    msy_fs_close(file);
    return status;
}

/* ---- Walking ---- */

/* A link's target is in walk->target. */
static meshsync_status scan_add(struct scan_walk *walk, const struct scan_level *at)
{
    uint8_t data[MSY_CONTENT_INLINE_BYTES_MAX];
    struct msy_wc_scan *scan = walk->scan;
    const struct stat *about = &at->about;
    struct msy_wc_entry entry = {.path = walk->path, .stamp = msy_wc_stamp(about)};
    meshsync_status status = MESHSYNC_OK;
    if (S_ISREG(about->st_mode)) {
        entry.kind = MSY_CONTENT_FILE;
        struct msy_wc_entry old;
        entry.is_executable =
            walk->call->record.lacks_modes
                ? msy_wc_listing_find(walk->base, entry.path, &old) && old.is_executable
                : (about->st_mode & S_IXUSR) != 0;
        entry.root.size = (uint64_t)about->st_size;
    } else {
        entry.kind = S_ISLNK(about->st_mode) ? MSY_CONTENT_SYMLINK : MSY_CONTENT_DIRECTORY;
        msy_wc_entry_set_data(&entry, msy_key_name(S_ISLNK(about->st_mode) ? walk->target : ""));
    }
    if (at->was_ignored && !msy_wc_listing_find(walk->base, entry.path, NULL)) {
        return msy_wc_listing_add(walk->call, &scan->withheld, &entry);
    }
    if (entry.kind == MSY_CONTENT_FILE &&
        !msy_wc_cache_get(scan->cache, msy_key_name(entry.path), about, entry.root.id) &&
        !scan->defers_hashes) {
        status = msy_wc_scan_read(walk->call, scan, MSY_WC_NOWHERE, &entry, data);
    }
    walk->call->progress.done_files++;
    return status == MESHSYNC_OK ? msy_wc_listing_add(walk->call, &scan->files, &entry) : status;
}

/* Patterns that cannot be read must not publish what they exclude. */
static meshsync_status scan_read_patterns(struct scan_level *at, int dir_fd, const char *name)
{
    struct msy_wc_call *call = at->walk->call;
    char file[NAME_MAX + sizeof "/" MSY_WC_IGNORE_FILE], shown[MSY_WC_SHOWN_BYTES];
    const char *path = at->len > 0 ? at->walk->path : ".";
    struct stat about;
    size_t len = 0;
    (void)snprintf(file, sizeof file, "%s/" MSY_WC_IGNORE_FILE, name);
    if (fstatat(dir_fd, file, &about, AT_SYMLINK_NOFOLLOW) != 0) {
        return errno == ENOENT ? MESHSYNC_OK : scan_fail(call, path, errno);
    }
    uint8_t *text = msy_new(call->alloc, MSY_IGNORE_BYTES_MAX + 1);
    if (text == NULL) {
        return msy_wc_no_memory(call);
    }
    const int fd = openat(dir_fd, file, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    const bool is_text = fd >= 0 && fstat(fd, &about) == 0 && S_ISREG(about.st_mode) &&
                         msy_fs_read(fd, text, MSY_IGNORE_BYTES_MAX + 1, &len) == 0 &&
                         len <= MSY_IGNORE_BYTES_MAX && memchr(text, 0, len) == NULL;
    const meshsync_status status =
        is_text ? msy_ignore_parse(msy_bytes(text, len),
                                   at->len > 0 ? &at->ignore : &at->walk->scan->ignore)
                : msy_fail(call->error, MESHSYNC_E_INVALID,
                           "%s%s%s/" MSY_WC_IGNORE_FILE
                           " must be a readable file of at most 64 KiB of UTF-8",
                           call->shown, at->len > 0 ? "/" : "",
                           at->len > 0 ? msy_wc_show(path, shown) : "");
    msy_fs_close(fd);
    msy_free(call->alloc, text, MSY_IGNORE_BYTES_MAX + 1);
    return status;
}

static int scan_visit(void *user, int dir_fd, const char *name);

static meshsync_status scan_directory(struct scan_level *at, int dir_fd, const char *name)
{
    struct scan_walk *walk = at->walk;
    struct msy_wc_entry old;
    struct stat entered;
    for (const struct scan_level *above = at->parent; above != NULL; above = above->parent) {
        if (at->is_outside && above->about.st_ino == at->about.st_ino &&
            above->about.st_dev == at->about.st_dev) {
            return scan_refuse(walk, "leads to a directory that contains it");
        }
    }
    if (at->depth > SCAN_DEPTH_MAX) {
        return scan_refuse(walk, "is nested too deeply");
    }
    if (walk->scan->guards_secrets && !at->is_decided && !at->was_ignored) {
        const meshsync_status status = msy_secrets_check_directory(
            walk->call->alloc, dir_fd, name, at->len > 0 ? walk->path : "", &at->is_decided,
            walk->call->error);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    const uint32_t count = walk->scan->files.count;
    msy_buf_init(&at->ignore, walk->call->alloc, MSY_IGNORE_SETS_BYTES_MAX);
    walk->status = scan_read_patterns(at, dir_fd, name);
    const int failure = walk->status == MESHSYNC_OK ? msy_fs_each(dir_fd, name, scan_visit, at) : 0;
    msy_buf_fini(&at->ignore);
    walk->path[at->len > 0 ? at->len - 1 : 0] = '\0';
    const char *path = at->len > 0 ? walk->path : ".";
    if (walk->status != MESHSYNC_OK || failure != 0) {
        return walk->status != MESHSYNC_OK ? walk->status : scan_fail(walk->call, path, failure);
    }
    if (fstatat(dir_fd, name, &entered, 0) != 0 || entered.st_ino != at->about.st_ino) {
        return scan_changed(walk->call, path);
    }
    /* Ignored files neither add a directory to a version, nor remove it. */
    const bool is_empty = at->len > 0 && walk->scan->files.count == count &&
                          (!at->has_entries || (msy_wc_listing_find(walk->base, path, &old) &&
                                                old.kind == MSY_CONTENT_DIRECTORY));
    return is_empty ? scan_add(walk, at) : MESHSYNC_OK;
}

/* Reads a link, and replaces at->about if the scan follows it. */
static meshsync_status scan_link(struct scan_level *at, int dir_fd, const char *name)
{
    struct scan_walk *walk = at->walk;
    struct msy_wc_entry old;
    struct stat target;
    const ssize_t len = readlinkat(dir_fd, name, walk->target, sizeof walk->target - 1);
    if (len < 0) {
        return scan_fail(walk->call, walk->path, errno);
    }
    walk->target[len] = '\0';
    if (walk->scan->follows_no_links ||
        (!at->is_outside && msy_file_link_is_inside(walk->path, walk->target))) {
        return MESHSYNC_OK;
    }
    const bool copies = msy_wc_has_flag(walk->call, MESHSYNC_WORKCOPY_COPY_LINKS);
    const bool was_copied = msy_wc_listing_find(walk->base, walk->path, &old)
                                ? old.kind != MSY_CONTENT_SYMLINK
                                : msy_wc_listing_has_below(walk->base, walk->path);
    if ((copies || was_copied) && fstatat(dir_fd, name, &target, 0) == 0) {
        at->about = target;
        at->is_outside = true;
    } else if (copies) {
        return scan_refuse(walk, "is a link whose target cannot be read");
    }
    return MESHSYNC_OK;
}

/* As in a folder, no ignore file can include what another one excludes. */
static bool scan_is_ignored(struct scan_level *at)
{
    const struct scan_walk *walk = at->walk;
    const bool is_directory = S_ISDIR(at->about.st_mode);
    for (const struct scan_level *above = at->parent; above != NULL; above = above->parent) {
        at->is_excluded =
            at->is_excluded ||
            (above->ignore.len > 0 &&
             msy_ignore_match_entry(msy_buf_bytes(&above->ignore),
                                    msy_key_name(walk->path + above->len), is_directory));
    }
    const bool is_spared = at->is_excluded && walk->scan->finds_base &&
                           (msy_wc_listing_find(walk->base, walk->path, NULL) ||
                            msy_wc_listing_has_below(walk->base, walk->path));
    return (at->is_excluded && !is_spared) ||
           msy_ignore_match_entry(msy_buf_bytes(&walk->scan->ignore), msy_key_name(walk->path),
                                  is_directory);
}

static meshsync_status scan_entry(struct scan_level *at, int dir_fd, const char *name)
{
    struct scan_walk *walk = at->walk;
    struct msy_wc_scan *scan = walk->scan;
    if (fstatat(dir_fd, name, &at->about, AT_SYMLINK_NOFOLLOW) != 0) {
        const int failure = errno;
        return scan_is_ignored(at) ? MESHSYNC_OK : scan_fail(walk->call, walk->path, failure);
    }
    if (S_ISLNK(at->about.st_mode) && !scan_is_ignored(at)) {
        const meshsync_status status = scan_link(at, dir_fd, name);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    const bool is_allowed = msy_wc_path_is_allowed(walk->path);
    if (scan_is_ignored(at)) {
        const struct msy_wc_entry entry = {.path = walk->path, .kind = MSY_CONTENT_FILE};
        return is_allowed ? msy_wc_listing_add(walk->call, &scan->ignored, &entry) : MESHSYNC_OK;
    }
    if (!is_allowed) {
        return scan_refuse(walk, "has a reserved name");
    }
    at->was_ignored = at->was_ignored || msy_wc_listing_find(&walk->once_ignored, walk->path, NULL);
    if (S_ISDIR(at->about.st_mode) && msy_wc_is_node(dir_fd, name)) {
        (void)(scan->nodes++ == 0 && msy_wc_show(walk->path, scan->node) != NULL);
        return MESHSYNC_OK;
    }
    if (S_ISDIR(at->about.st_mode)) {
        return scan_directory(at, dir_fd, name);
    }
    if (S_ISREG(at->about.st_mode) || S_ISLNK(at->about.st_mode)) {
        return scan_add(walk, at);
    }
    if (scan->specials++ == 0) {
        (void)msy_wc_show(walk->path, scan->special);
    }
    return MESHSYNC_OK;
}

static int scan_visit(void *user, int dir_fd, const char *name)
{
    struct scan_level *parent = user;
    struct scan_walk *walk = parent->walk;
    const size_t size = strlen(name) + 1;
    struct scan_level at = {.walk = walk,
                            .parent = parent,
                            .len = parent->len + size,
                            .depth = parent->depth + 1,
                            .is_outside = parent->is_outside,
                            .was_ignored = parent->was_ignored,
                            .is_decided = parent->is_decided,
                            .is_excluded = parent->is_excluded};
    parent->has_entries = true;
    if (walk->status != MESHSYNC_OK || strcmp(name, ".git") == 0 ||
        strcmp(name, MSY_WC_WORK_NAME) == 0 || strcmp(name, MSY_FOLDER_META) == 0 ||
        strcmp(name, MSY_FOLDER_TEMPORARY) == 0) {
        return 0;
    }
    if (at.len > sizeof walk->path) {
        return ENAMETOOLONG;
    }
    if (parent->len > 0) {
        walk->path[parent->len - 1] = '/';
    }
    memcpy(walk->path + parent->len, name, size);
    const meshsync_status status = scan_entry(&at, dir_fd, name);
    walk->status = status == MESHSYNC_OK ? msy_wc_tick(walk->call) : status;
    return 0;
}

static meshsync_status scan_root(struct scan_walk *walk)
{
    struct msy_wc_call *call = walk->call;
    struct msy_wc_scan *scan = walk->scan;
    const struct msy_wc_place *place = &call->place;
    struct scan_level root = {.walk = walk};
    if (fstatat(place->parent_fd, place->name, &root.about, 0) != 0) {
        return errno == ENOENT ? MESHSYNC_OK : scan_fail(call, ".", errno);
    }
    scan->exists = true;
    if (S_ISREG(root.about.st_mode)) {
        struct msy_wc_entry named = {.path = place->name};
        if (walk->base->is_file && walk->base->count > 0) {
            msy_wc_listing_at(walk->base, 0, &named);
        }
        (void)snprintf(walk->path, sizeof walk->path, "%s", named.path);
        scan->files.is_file = true;
        return scan_add(walk, &root);
    }
    if (!S_ISDIR(root.about.st_mode) || msy_wc_is_node(place->parent_fd, place->name)) {
        return msy_fail(call->error, MESHSYNC_E_INVALID, "%s %s; choose another path", call->shown,
                        S_ISDIR(root.about.st_mode) ? "holds a node and its secret key"
                                                    : "is neither a file nor a directory");
    }
    scan->root_fd = openat(place->parent_fd, place->name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    meshsync_status status = scan->root_fd >= 0 ? MESHSYNC_OK : scan_fail(call, ".", errno);
    if (status == MESHSYNC_OK && !msy_wc_has_flag(call, MESHSYNC_WORKCOPY_APPROVE)) {
        status = msy_wc_listing_read_file(call, MSY_WC_WITHHELD_NAME, &walk->once_ignored);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return status == MESHSYNC_OK ? scan_directory(&root, scan->root_fd, ".") : status;
}

meshsync_status msy_wc_scan(struct msy_wc_call *call, struct msy_wc_scan *scan)
{
    static const struct msy_wc_listing none = {.count = 0};
    struct scan_walk *walk = msy_new(call->alloc, sizeof *walk);
    if (walk == NULL) {
        return msy_wc_no_memory(call);
    }
    walk->call = call;
    walk->scan = scan;
    walk->base = scan->base != NULL ? scan->base : &none;
    scan->root_fd = -1;
    scan->is_searched = false;
    msy_buf_init(&scan->ignore, call->alloc, MSY_IGNORE_SETS_BYTES_MAX);
    msy_wc_phase(call, MESHSYNC_WORKCOPY_READING);
    meshsync_status status = scan_root(walk);
    msy_wc_listing_fini(&walk->once_ignored);
    msy_free(call->alloc, walk, sizeof *walk);
    status = status == MESHSYNC_OK ? msy_wc_listing_finish(call, &scan->ignored) : status;
    status = status == MESHSYNC_OK ? msy_wc_listing_finish(call, &scan->withheld) : status;
    return status == MESHSYNC_OK ? msy_wc_listing_finish(call, &scan->files) : status;
}

void msy_wc_scan_fini(struct msy_wc_scan *scan)
{
    if (scan->ignore.alloc != NULL) {
        msy_fs_close(scan->root_fd);
        scan->root_fd = -1;
        msy_buf_fini(&scan->ignore);
    }
    msy_wc_listing_fini(&scan->files);
    msy_wc_listing_fini(&scan->ignored);
    msy_wc_listing_fini(&scan->withheld);
}

meshsync_status msy_wc_withhold(struct msy_wc_call *call, const struct msy_wc_scan *scan)
{
    struct msy_wc_listing all = {.count = 0};
    struct msy_wc_join join = {.listings = {&scan->ignored, &scan->withheld}};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && msy_wc_join_next(&join)) {
        status = msy_wc_listing_add(call, &all, join.at[join.at[0] == NULL]);
    }
    status = status == MESHSYNC_OK ? msy_wc_listing_finish(call, &all) : status;
    if (status == MESHSYNC_OK && all.count > 0) {
        status = msy_wc_listing_write_file(call, MSY_WC_WITHHELD_NAME, &all);
    }
    msy_wc_listing_fini(&all);
    return status;
}
