/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves installed links by their records, without letting the kernel follow any. */
#include "folder/targets.h"

enum {
    TARGETS_PATH_BYTES = MESHSYNC_FILE_PATH_BYTES_MAX,
    TARGETS_QUEUE_BYTES_MAX = 256 << 10 /* Thousands of directories. The search is linear. */
};

struct targets {
    struct msy_folder *folder;
    uint64_t count;
    struct msy_buf queue; /* The directories that links lead to, each between two zeros. */
    char pattern[2 * TARGETS_PATH_BYTES + 2];
    char prefix[TARGETS_PATH_BYTES + 2];
    char wanted[TARGETS_PATH_BYTES + 2];
    struct msy_link_walk walk;
};

/* Requests a record's file if it is absent. Returns true if it is an installed link. */
static bool targets_request(struct targets *at, struct msy_folder_record *record)
{
    const struct msy_folder_copy *copy = msy_folder_copy_find(record, record->path);
    if (record->note == MESHSYNC_FOLDER_ABSENT && record->choice != MSY_CHOICE_GET) {
        record->choice = MSY_CHOICE_GET;
        msy_folder_record_put(&at->folder->rows, record, &at->folder->progress.totals);
        msy_folder_enqueue(at->folder, MSY_ROW_CHANGED, record, 0);
        at->count++;
    }
    return copy != NULL && copy->content.kind == MSY_CONTENT_SYMLINK;
}

static enum msy_walk_step targets_look(void *user, struct msy_link_walk *walk)
{
    struct targets *at = user;
    struct msy_folder_record record;
    if (!msy_folder_yield(at->folder)) {
        return MSY_WALK_STOP;
    }
    (void)msy_folder_record_at(&at->folder->rows, walk->path, &record);
    if (!targets_request(at, &record)) {
        return MSY_WALK_ENTER;
    }
    const int result = msy_disk_read_link(&at->folder->disk, walk->path, walk->target,
                                          sizeof walk->target, &walk->target_len);
    return result == 0 ? MSY_WALK_FOLLOW : MSY_WALK_STOP;
}

/* Requests everything along a path. Returns false if the path loops or leaves the folder. */
static bool targets_resolve(struct targets *at, meshsync_bytes path)
{
    return msy_walk_links(&at->walk, path.data, path.len, targets_look, at) == MSY_WALK_DONE &&
           msy_rows_ok(&at->folder->rows);
}

static struct msy_row targets_below(const char *prefix)
{
    return (struct msy_row){.kind = MSY_ROW_RECORD,
                            .prefix =
                                msy_bytes(prefix, strnlen(prefix, MSY_FILE_KEY_PREFIX_BYTES))};
}

/* Queues at->walk.path if it is a directory that no scan covers yet. */
static void targets_queue(struct targets *at)
{
    struct msy_rows *rows = &at->folder->rows;
    struct msy_row row = targets_below(at->walk.path);
    const size_t size = strlen(at->walk.path) + 1;
    at->wanted[0] = '\0';
    memcpy(at->wanted + 1, at->walk.path, size);
    if (!msy_rows_next(rows, &row) || memmem(at->queue.data, at->queue.len, at->wanted, size + 1)) {
        return;
    }
    if (at->queue.len + size > TARGETS_QUEUE_BYTES_MAX) {
        (void)msy_fail(&at->folder->reason, MESHSYNC_E_LIMIT,
                       "the links lead to too many directories: get fewer paths at a time");
    } else {
        (void)msy_rows_check(rows, msy_buf_append(&at->queue, at->walk.path, size), NULL);
    }
}

static void targets_scan(struct targets *at, const char *pattern)
{
    for (struct msy_row row = targets_below(at->prefix); msy_folder_next(at->folder, &row);) {
        struct msy_folder_record record;
        msy_folder_record_get(&at->folder->rows, row.key, &record);
        if (strncmp(record.path, at->prefix, strlen(at->prefix)) == 0 &&
            msy_file_path_is_selected(pattern, record.path) && targets_request(at, &record) &&
            targets_resolve(at, msy_key_name(record.path))) {
            targets_queue(at);
        }
    }
}

static void targets_run(struct targets *at, const char *pattern)
{
    size_t plain = strcspn(pattern, "*?[\\");
    while (plain > 0 && pattern[plain] != '\0' && pattern[plain - 1] != '/') {
        plain--;
    }
    if (!targets_resolve(at, msy_bytes(pattern, plain))) {
        return;
    }
    const size_t len = strlen(at->walk.path);
    memcpy(at->prefix, at->walk.path, len + 1);
    memcpy(at->pattern, at->walk.path, len);
    memcpy(at->pattern + len, pattern + plain, strlen(pattern + plain) + 1);
    targets_scan(at, pattern[plain] != '\0' ? at->pattern : NULL);
    for (size_t next = 1; next < at->queue.len; next += strlen(at->prefix) + 1) {
        const char *directory = (const char *)at->queue.data + next;
        memcpy(at->prefix, directory, strlen(directory) + 1);
        targets_scan(at, NULL);
    }
}

uint64_t msy_targets_get(struct msy_folder *folder, const char *pattern)
{
    if (pattern == NULL || pattern[strspn(pattern, "./")] == '\0' ||
        strlen(pattern) >= TARGETS_PATH_BYTES || folder->progress.totals.absent == 0) {
        return 0;
    }
    struct targets *at = msy_new(folder->alloc, sizeof *at);
    if (at == NULL) {
        (void)msy_rows_check(&folder->rows, MESHSYNC_E_NO_MEMORY, NULL);
        return 0;
    }
    at->folder = folder;
    msy_buf_init(&at->queue, folder->alloc, TARGETS_QUEUE_BYTES_MAX);
    if (msy_rows_check(&folder->rows, msy_buf_append_u8(&at->queue, 0), NULL)) {
        targets_run(at, pattern);
    }
    const uint64_t count = at->count;
    msy_buf_fini(&at->queue);
    msy_free(folder->alloc, at, sizeof *at);
    return count;
}
