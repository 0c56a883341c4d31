/* SPDX-License-Identifier: Apache-2.0 */
/* Pairs renamed files by their bytes, and lets Git compare copies of the others by lines. */
#include "workcopy/differences.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "files/bulk.h"
#include "fs/fs.h"
#include "fs/tree.h"
#include "node/git_run.h"
#include "workcopy/report.h"

enum {
    PATCH_FILE_BYTES_MAX = 64 << 20, /* Git holds both sides in memory. */
    PATCH_BYTES_MAX = 512 << 20      /* Of all copies, because only its bytes show a text file. */
};

/* ---- Renames ---- */

struct rename_end {
    uint8_t content[MSY_WC_SUMMARY_BYTES];
    bool is_added;
    uint32_t index; /* In the report. */
};

static int rename_by_content(const void *first, const void *second)
{
    const struct rename_end *a = first;
    const struct rename_end *b = second;
    const int order = memcmp(a->content, b->content, sizeof a->content);
    return order != 0                   ? order
           : a->is_added != b->is_added ? a->is_added - b->is_added
                                        : (a->index > b->index) - (a->index < b->index);
}

/* Equal files are paired in order of path, which follows a directory that has moved. */
static void rename_pair(const meshsync_workcopy_file *files, const struct rename_end *ends,
                        size_t count, const char **names)
{
    for (size_t added = 0, removed = 0; added < count; added++) {
        if (memcmp(ends[removed].content, ends[added].content, sizeof ends->content) != 0) {
            removed = added;
        }
        if (ends[added].is_added && !ends[removed].is_added) {
            names[ends[added].index] = files[ends[removed].index].path;
            names[ends[removed++].index] = files[ends[added].index].path;
        }
    }
}

meshsync_status msy_wc_report_renames(struct msy_wc_call *call,
                                      const struct msy_wc_listing *const sides[2])
{
    meshsync_workcopy_report *report = call->report;
    const size_t capacity = report->files_count;
    if (report->added == 0 || report->removed == 0 || capacity == 0) {
        return MESHSYNC_OK;
    }
    const char **names = msy_wc_report_take(call, capacity * sizeof *names);
    struct rename_end *ends =
        names != NULL ? msy_new_array(call->alloc, capacity, sizeof *ends) : NULL;
    size_t count = 0;
    if (ends == NULL) {
        return msy_wc_no_memory(call);
    }
    for (uint32_t i = 0; i < capacity; i++) {
        const meshsync_workcopy_file *file = &report->files[i];
        const bool is_added = file->change == MESHSYNC_WORKCOPY_ADDED;
        struct msy_wc_entry entry;
        names[i] = "";
        /* Empty files are equal without being related. */
        if (file->change != MESHSYNC_WORKCOPY_MODIFIED &&
            msy_wc_listing_find(sides[is_added], file->path, &entry) && entry.root.size > 0) {
            ends[count] = (struct rename_end){.is_added = is_added, .index = i};
            msy_wc_entry_summary(&entry, ends[count++].content);
        }
    }
    qsort(ends, count, sizeof *ends, rename_by_content);
    rename_pair(report->files, ends, count, names);
    report->renames = names;
    msy_free(call->alloc, ends, capacity * sizeof *ends);
    return MESHSYNC_OK;
}

/* ---- Lines ---- */

struct patch {
    struct msy_wc_call *call;
    const struct msy_wc_listing *const *sides;
    struct msy_wc_listing stored[2], local; /* The files to fetch, and those to copy. */
    const struct msy_wc_listing *fetching;
    struct msy_buf text;
    int dir_fd;
    char directory[PATH_MAX], path[PATH_MAX];
};

static meshsync_status patch_select(struct patch *patch)
{
    struct msy_wc_call *call = patch->call;
    const meshsync_workcopy_report *report = call->report;
    meshsync_status status = MESHSYNC_OK;
    uint64_t bytes = 0, large = 0;
    for (size_t i = 0; i < report->files_count; i++) {
        const meshsync_workcopy_file *file = &report->files[i];
        if (report->renames != NULL && report->renames[i][0] != '\0') {
            continue;
        }
        if (file->bytes > PATCH_FILE_BYTES_MAX || file->bytes_before > PATCH_FILE_BYTES_MAX) {
            large++;
            continue;
        }
        for (size_t side = 0; status == MESHSYNC_OK && side < 2; side++) {
            struct msy_wc_entry entry;
            if (msy_wc_listing_find(patch->sides[side], file->path, &entry) &&
                entry.kind == MSY_CONTENT_FILE) {
                bytes += entry.root.size;
                status = msy_wc_listing_add(
                    call, entry.stamp != 0 ? &patch->local : &patch->stored[side], &entry);
            }
        }
    }
    if (large > 0) {
        msy_wc_note(call, "the lines of %" PRIu64 " file%s above 64 MiB are not compared", large,
                    large > 1 ? "s" : "");
    }
    return status != MESHSYNC_OK || bytes <= PATCH_BYTES_MAX
               ? status
               : msy_fail(call->error, MESHSYNC_E_LIMIT,
                          "comparing the lines of %s would read more than 512 MiB; select the text "
                          "files with `only`",
                          call->shown);
}

/* Moves the copy `name` to its path below "a" or "b", where no link exists. Returns an errno
 * value. */
static int patch_place(struct patch *patch, const char *name, size_t side, const char *path)
{
    if (snprintf(patch->path, PATH_MAX, "%c/%s", "ab"[side], path) >= PATH_MAX) {
        return ENAMETOOLONG;
    }
    for (char *slash = patch->path + 1; (slash = strchr(slash + 1, '/')) != NULL;) {
        *slash = '\0';
        (void)mkdirat(patch->dir_fd, patch->path, 0700); /* The rename reports a failure. */
        *slash = '/';
    }
    return renameat(patch->dir_fd, name, patch->dir_fd, patch->path) == 0 ? 0 : errno;
}

static meshsync_status patch_describe(void *user, uint64_t index, struct msy_bulk_file *file)
{
    const struct patch *patch = user;
    struct msy_wc_entry entry;
    msy_wc_listing_at(patch->fetching, (uint32_t)index, &entry);
    file->root = entry.root;
    file->is_executable = entry.is_executable;
    (void)snprintf(file->name, sizeof file->name, "%" PRIu64, index);
    if (entry.data.len > 0 && entry.data.len <= sizeof file->data) {
        memcpy(file->data, entry.data.data, entry.data.len);
    }
    return MESHSYNC_OK;
}

static meshsync_status patch_fetch(struct patch *patch, size_t side)
{
    struct msy_wc_call *call = patch->call;
    const meshsync_content_options options = {.size = sizeof options,
                                              .progress = msy_wc_forward_progress,
                                              .user = call,
                                              .stall_ms = call->options.timeout_ms};
    meshsync_status status = msy_wc_listing_finish(call, &patch->stored[side]);
    struct msy_bulk_fetch fetch = {.dir_fd = patch->dir_fd,
                                   .count = patch->stored[side].count,
                                   .get = patch_describe,
                                   .user = patch};
    patch->fetching = &patch->stored[side];
    if (status == MESHSYNC_OK && fetch.count > 0) {
        msy_wc_phase(call, MESHSYNC_WORKCOPY_FETCHING);
        status = msy_bulk_fetch(call->space, &fetch, &options, call->error);
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < fetch.count; i++) {
        struct msy_wc_entry entry;
        char name[sizeof "4294967295"];
        msy_wc_listing_at(patch->fetching, i, &entry);
        (void)snprintf(name, sizeof name, "%" PRIu32, i);
        const int failure = patch_place(patch, name, side, entry.path);
        status =
            failure == 0 ? status : msy_fs_fail(call->shown, failure, "comparing", call->error);
    }
    return status;
}

/* Returns an errno value. */
static int patch_copy_file(struct patch *patch, const struct msy_wc_entry *entry)
{
    struct msy_wc_call *call = patch->call;
    const bool is_file = patch->sides[1]->is_file;
    size_t len = 0;
    (void)snprintf(call->scratch, sizeof call->scratch, "%s%s%s", call->place.name,
                   is_file ? "" : "/", is_file ? "" : entry->path);
    if (msy_buf_reserve(&patch->text, (size_t)entry->root.size) != MESHSYNC_OK) {
        return ENOMEM;
    }
    const int from = msy_fs_open_user(call->place.parent_fd, call->scratch,
                                      O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    int failure =
        from >= 0 ? msy_fs_read(from, patch->text.data, (size_t)entry->root.size, &len) : errno;
    msy_fs_close(from);
    if (failure == 0) {
        const int to = openat(patch->dir_fd, "copy", O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
                              entry->is_executable ? 0700 : 0600);
        failure = to >= 0 ? msy_fs_write(to, msy_bytes(patch->text.data, len)) : errno;
        msy_fs_close(to);
    }
    return failure == 0 ? patch_place(patch, "copy", 1, entry->path) : failure;
}

static meshsync_status patch_compare(struct patch *patch)
{
    struct msy_wc_call *call = patch->call;
    meshsync_status status = patch_fetch(patch, 0);
    status = status == MESHSYNC_OK ? patch_fetch(patch, 1) : status;
    status = status == MESHSYNC_OK ? msy_wc_listing_finish(call, &patch->local) : status;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < patch->local.count; i++) {
        struct msy_wc_entry entry;
        msy_wc_listing_at(&patch->local, i, &entry);
        const int failure = patch_copy_file(patch, &entry);
        status = failure == 0 ? msy_wc_tick(call)
                              : msy_fs_fail(call->shown, failure, "comparing", call->error);
    }
    status = status == MESHSYNC_OK
                 ? msy_git_compare(patch->directory, "a", "b", &patch->text, call->error)
                 : status;
    char *text = status == MESHSYNC_OK ? msy_wc_report_take(call, patch->text.len + 1) : NULL;
    if (text != NULL) {
        /* Git looks for a zero only at the start of a file, and prints the later ones. */
        for (size_t i = 0; i < patch->text.len; i++) {
            text[i] = (char)(patch->text.data[i] != 0 ? patch->text.data[i] : '?');
        }
        text[patch->text.len] = '\0';
        call->report->patch = text;
    }
    return status;
}

/* The copies stay on the path's own disk if it has a record there. */
static meshsync_status patch_run(struct patch *patch)
{
    struct msy_wc_call *call = patch->call;
    const bool is_beside = call->record.lock_fd >= 0 &&
                           snprintf(patch->directory, PATH_MAX, "%s/" MSY_WC_WORK_NAME "/%s/lines",
                                    call->place.parent, call->place.name) < PATH_MAX;
    if (is_beside) {
        (void)msy_fs_remove_tree(AT_FDCWD, patch->directory); /* A killed call has left it. */
    } else {
        (void)snprintf(patch->directory, PATH_MAX, P_tmpdir "/meshsync-lines-XXXXXX");
    }
    if (is_beside ? mkdir(patch->directory, 0700) != 0 : mkdtemp(patch->directory) == NULL) {
        return msy_fs_fail(call->shown, errno, "comparing", call->error);
    }
    patch->dir_fd = open(patch->directory, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    const meshsync_status status = patch->dir_fd >= 0 && mkdirat(patch->dir_fd, "a", 0700) == 0 &&
                                           mkdirat(patch->dir_fd, "b", 0700) == 0
                                       ? patch_compare(patch)
                                       : msy_fs_fail(call->shown, errno, "comparing", call->error);
    msy_fs_close(patch->dir_fd);
    (void)msy_fs_remove_tree(AT_FDCWD, patch->directory);
    return status;
}

meshsync_status msy_wc_report_patch(struct msy_wc_call *call,
                                    const struct msy_wc_listing *const sides[2])
{
    struct patch *patch = msy_new(call->alloc, sizeof *patch);
    if (patch == NULL) {
        return msy_wc_no_memory(call);
    }
    patch->call = call;
    patch->sides = sides;
    msy_buf_init(&patch->text, call->alloc, 2 * (size_t)PATCH_BYTES_MAX);
    meshsync_status status = patch_select(patch);
    status = status == MESHSYNC_OK && call->report->files_count > 0 ? patch_run(patch) : status;
    msy_buf_fini(&patch->text);
    msy_wc_listing_fini(&patch->stored[0]);
    msy_wc_listing_fini(&patch->stored[1]);
    msy_wc_listing_fini(&patch->local);
    msy_free(call->alloc, patch, sizeof *patch);
    return status;
}
