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
    char path[TARGETS_PATH_BYTES + 2], pattern[2 * TARGETS_PATH_BYTES + 2];
    char prefix[TARGETS_PATH_BYTES + 2];
    char names[(MSY_TARGETS_LINKS_MAX + 2) * TARGETS_PATH_BYTES];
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

/* Requests everything along a path, and leaves its end in at->path, with a slash unless that is the
 * top. Returns false if the path loops or leaves the folder. */
static bool targets_resolve(struct targets *at, meshsync_bytes path)
{
    char *rest = at->names + sizeof at->names - 1;
    size_t end = 0;
    if (path.len >= TARGETS_PATH_BYTES) {
        return false;
    }
    rest = memcpy(rest - path.len, path.data, path.len);
    for (uint32_t links = 0; *rest != '\0' && msy_folder_yield(at->folder);) {
        struct msy_folder_record record;
        const char *name = rest;
        size_t len = strcspn(name, "/");
        const bool is_up = len == 2 && memcmp(name, "..", 2) == 0;
        rest += len > 0 ? len : 1;
        if (is_up ? end == 0 : end + len >= TARGETS_PATH_BYTES) {
            return false;
        }
        while (is_up && --end > 0 && at->path[end - 1] != '/') {
        }
        if (is_up || len == 0 || (len == 1 && name[0] == '.')) {
            continue;
        }
        memcpy(at->path + end, name, len);
        at->path[end + len] = '\0';
        (void)msy_folder_record_at(&at->folder->rows, at->path, &record);
        if (!targets_request(at, &record)) {
            end += len;
            at->path[end++] = '/';
        } else if (++links > MSY_TARGETS_LINKS_MAX ||
                   msy_disk_read_link(&at->folder->disk, at->path, at->names, TARGETS_PATH_BYTES,
                                      &len) != 0 ||
                   at->names[0] == '/') {
            return false;
        } else {
            rest = memcpy(rest - len, at->names, len);
        }
    }
    at->path[end] = '\0';
    return msy_rows_ok(&at->folder->rows);
}

static struct msy_row targets_below(const char *prefix)
{
    return (struct msy_row){.kind = MSY_ROW_RECORD,
                            .prefix =
                                msy_bytes(prefix, strnlen(prefix, MSY_FILE_KEY_PREFIX_BYTES))};
}

/* Queues at->path if it is a directory that no scan covers yet. */
static void targets_queue(struct targets *at)
{
    struct msy_rows *rows = &at->folder->rows;
    struct msy_row row = targets_below(at->path);
    const size_t size = strlen(at->path) + 1;
    at->names[0] = '\0';
    memcpy(at->names + 1, at->path, size);
    if (!msy_rows_next(rows, &row) || memmem(at->queue.data, at->queue.len, at->names, size + 1)) {
        return;
    }
    if (at->queue.len + size > TARGETS_QUEUE_BYTES_MAX) {
        (void)msy_fail(&at->folder->reason, MESHSYNC_E_LIMIT,
                       "the links lead to too many directories: get fewer paths at a time");
    } else {
        (void)msy_rows_check(rows, msy_buf_append(&at->queue, at->path, size), NULL);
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
    const size_t len = strlen(at->path);
    memcpy(at->prefix, at->path, len + 1);
    memcpy(at->pattern, at->path, len);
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
