/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes the rotation of checkpoints and logs, and the work of Git. */
#include "folder/successor.h"

#include <stdio.h>

#include "files/series.h"
#include "folder/database.h"
#include "folder/live.h"
#include "fs/fs.h"

enum {
    SUCCESSOR_LISTED_MAX = 4096,   /* Keeps a deletion in a huge directory cheap. */
    SUCCESSOR_DEPTH_MAX = 8,       /* Each level needs a descriptor. */
    SUCCESSOR_WRITING_MS = 600000, /* An unfinished entry that is older was abandoned. */
    SUCCESSOR_PAUSE_MS = 10000,    /* Between two files of one checkpoint. */
    SUCCESSOR_FINAL_SHARE = 4,     /* A final model lacks the state of the optimizer. */
    SUCCESSOR_SAMPLE_FILES = 128,  /* Enough to estimate the size of a checkpoint. */
    SUCCESSOR_CHECKOUT_MS = 10000, /* From a deletion by Git to its update of HEAD. */
    SUCCESSOR_GIT_COMPRESSION = 8, /* A repository holds at most this many times its size. */
    SUCCESSOR_PATH_BYTES = 1024,   /* Longer paths would not fit on the stack. */
    SUCCESSOR_SHAPE_BYTES = MSY_FILE_NAME_BYTES + 1
};

/* Replaces each number of a name with a slash, which no name contains. */
static void successor_shape(const char *name, char shape[SUCCESSOR_SHAPE_BYTES])
{
    const meshsync_bytes bytes = msy_key_name(name);
    size_t len = 0;
    for (size_t at = 0; at < bytes.len && len < SUCCESSOR_SHAPE_BYTES - 1;) {
        const size_t number = msy_series_number_len(bytes, at);
        shape[len++] = *(number > 0 ? "/" : name + at);
        at += number > 0 ? number : 1;
    }
    shape[len] = 0;
}

uint64_t msy_entry_series(const char *path, size_t len)
{
    const size_t end = len + strcspn(path + len, "/");
    while (len > 0 && path[len - 1] != '/') {
        len--;
    }
    return msy_series_id(msy_bytes(path, end), len, end);
}

bool msy_entry_is_temporary(const char *path)
{
    const char *name = msy_file_name(path);
    return strstr(name, "tmp") != NULL || strstr(name, ".part") != NULL;
}

/* True for a log or a database, by its name or its first bytes. Others may be checkpoints. */
static bool successor_grows(struct msy_folder *folder, const char *path,
                            const struct msy_disk_stamp *stamp)
{
    struct msy_folder_copy file = {.local = path, .stamp = *stamp};
    char head[512];
    size_t len = 0;
    if (msy_database_recognize(folder, &file, NULL) ||
        msy_database_of_journal(folder, path) != NULL) {
        return true;
    }
    bool is_text = msy_disk_read(&folder->disk, path, head, sizeof head, &len) == 0;
    for (size_t i = 0; i < len; i++) {
        is_text &= (uint8_t)head[i] >= '\a';
    }
    return is_text && memchr(head, '\n', len) != NULL;
}

static const char *successor_next(struct msy_successor_search *search, DIR *listing)
{
    int result = 0;
    if (search->budget == 0) {
        return NULL;
    }
    search->budget--;
    return msy_disk_next(listing, &result);
}

struct successor_tree {
    uint64_t enough_bytes; /* Ends the walk. */
    uint64_t bytes, skipped_bytes, newest_ms;
    bool has_old, has_open;
    const char *like; /* If set, only files whose names this deleted directory had count. */
    size_t top_len;   /* Where those names begin. */
    bool is_awaited;  /* Logs do not count, and `has_open` means that a commit is still to come. */
    bool needs_commit;
};

static bool successor_is_coming(struct msy_folder *folder, const char *path, bool needs_commit)
{
    struct msy_folder_record record;
    const bool is_new = msy_folder_record_at(&folder->rows, path, &record) == NULL;
    return record.wait == MSY_WAIT_OPEN || msy_disk_is_open(&folder->disk, path, false) ||
           (needs_commit && is_new && record.note == 0 &&
            !msy_folder_is_ignored(folder, path, false));
}

/* Returns true for a directory. */
static bool successor_add(struct msy_folder *folder, const char *path, struct successor_tree *tree)
{
    struct msy_disk_stamp stamp;
    if (msy_disk_stat(&folder->disk, path, &stamp) != 0) {
        return false;
    }
    if (!S_ISREG(stamp.mode)) {
        return S_ISDIR(stamp.mode);
    }
    struct msy_folder_record record;
    if ((tree->like != NULL &&
         msy_folder_record_at(&folder->rows,
                              msy_rows_join(&folder->rows, tree->like, path + tree->top_len),
                              &record) == NULL) ||
        (tree->is_awaited && successor_grows(folder, path, &stamp))) {
        tree->skipped_bytes += stamp.size;
        return false;
    }
    const uint64_t changed_ms = (uint64_t)(stamp.ctime_ns / 1000000);
    tree->newest_ms = changed_ms > tree->newest_ms ? changed_ms : tree->newest_ms;
    tree->has_old |= changed_ms + SUCCESSOR_WRITING_MS < msy_clock_unix_ms();
    tree->bytes += stamp.size;
    tree->has_open =
        tree->has_open ||
        (tree->is_awaited ? successor_is_coming(folder, path, tree->needs_commit)
                          : !tree->has_old && (msy_folder_is_ignored(folder, path, false) ||
                                               msy_disk_is_open(&folder->disk, path, false)));
    return false;
}

static void successor_measure(struct msy_successor_search *search, const char *top,
                              struct successor_tree *tree)
{
    struct msy_folder *folder = search->folder;
    char path[SUCCESSOR_PATH_BYTES];
    DIR *listings[SUCCESSOR_DEPTH_MAX];
    size_t lens[SUCCESSOR_DEPTH_MAX];
    size_t depth = 0;
    bool has_path = (size_t)snprintf(path, sizeof path, "%s", top) < sizeof path;
    for (;;) {
        if (has_path && successor_add(folder, path, tree) && depth < SUCCESSOR_DEPTH_MAX &&
            msy_disk_list(&folder->disk, path, &listings[depth]) == 0) {
            lens[depth++] = strlen(path);
        }
        if (depth == 0) {
            return;
        }
        const size_t len = lens[depth - 1];
        const char *name =
            tree->bytes <= tree->enough_bytes ? successor_next(search, listings[depth - 1]) : NULL;
        has_path = name != NULL &&
                   (size_t)snprintf(path + len, sizeof path - len, "/%s", name) < sizeof path - len;
        if (name == NULL) {
            (void)closedir(listings[--depth]);
        }
    }
}

/* True if the shapes are equal, apart from the suffix of a compressor. */
static bool successor_is_same(const char *shape, const char *other)
{
    static const char *const suffixes[] = {"", ".gz", ".xz", ".zst", ".bz/", ".lz/"};
    const size_t len = strlen(shape);
    bool is_same = false;
    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        is_same |= strncmp(shape, other, len) == 0 && strcmp(other + len, suffixes[i]) == 0;
    }
    return is_same;
}

/* True if `other` is the shape of a temporary name for an entry of the series. */
static bool successor_is_draft(const char *shape, const char *other, bool has_rotated)
{
    char stem[SUCCESSOR_SHAPE_BYTES];
    (void)snprintf(stem, sizeof stem, "%.*s", (int)strcspn(shape, "/-_=."), shape);
    return has_rotated || strstr(other, shape) != NULL ||
           (stem[0] != 0 && strstr(other, stem) != NULL);
}

/* Returns true if `path` is a successor, and adds its size to *bytes. `name` is the component that
 * must resemble `shape`. */
static bool successor_check(struct msy_successor_search *search, const char *shape,
                            const char *name, const char *path, const struct msy_removed *removed,
                            uint64_t *bytes)
{
    struct msy_folder *folder = search->folder;
    struct successor_tree tree = {.enough_bytes = removed->bytes};
    struct msy_disk_stamp stamp;
    char other[SUCCESSOR_SHAPE_BYTES];
    successor_shape(name, other);
    const bool is_ignored = msy_folder_is_ignored(folder, path, search->is_directory);
    const bool is_temporary = msy_entry_is_temporary(name);
    const bool is_similar = is_temporary ? successor_is_draft(shape, other, search->has_rotated)
                                         : strstr(other, shape) != NULL;
    if (!is_similar || msy_disk_stat(&folder->disk, path, &stamp) != 0 ||
        (search->is_directory ? !S_ISDIR(stamp.mode) : !S_ISREG(stamp.mode))) {
        return false;
    }
    successor_measure(search, path, &tree);
    const bool is_same = successor_is_same(shape, other);
    const bool is_new = tree.newest_ms >= removed->after_ms;
    /* A new log starts small, but a small checkpoint is a save that has failed. */
    if (is_same && is_new &&
        (tree.bytes >= removed->bytes / removed->entries / 2 ||
         (!search->is_directory &&
          (strcmp(shape, other) != 0 || successor_grows(folder, path, &stamp))))) {
        *bytes += tree.bytes;
        return true;
    }
    /* Without a number, "data" would take "data_cache" for its successor. */
    return (is_temporary || strchr(shape, '/') != NULL) && !tree.has_old &&
           (is_ignored ? is_new : tree.has_open);
}

/* Measures `path` if it may end the series of `entry`, as "final" does after "step-9". It must
 * have the ending of a deleted file, or file names of a deleted directory. */
static bool successor_measure_final(struct msy_successor_search *search, const char *entry,
                                    const char *path, struct successor_tree *tree)
{
    const char *own = msy_file_name(entry);
    const char *name = msy_file_name(path);
    const char *endings[] = {strrchr(own, '.'), strrchr(name, '.')};
    const bool says_so = strstr(name, "final") != NULL;
    struct msy_disk_stamp stamp;
    if (!msy_series_has(own, says_so || search->has_rotated ? MSY_SERIES_ANY : MSY_SERIES_STEP) ||
        msy_series_has(name, MSY_SERIES_ANY) ||
        (!search->is_directory &&
         (endings[0] != NULL && endings[1] != NULL ? strcmp(endings[0], endings[1]) != 0
                                                   : !says_so)) ||
        msy_disk_stat(&search->folder->disk, path, &stamp) != 0 ||
        msy_folder_is_ignored(search->folder, path, S_ISDIR(stamp.mode))) {
        return false;
    }
    tree->like =
        search->is_directory && !(says_so && msy_series_has(own, MSY_SERIES_STEP)) ? entry : NULL;
    tree->top_len = S_ISDIR(stamp.mode) ? strlen(path) + 1 : (size_t)(name - path);
    /* A data set beside the checkpoints must not use up the search. */
    struct msy_successor_search part = {.folder = search->folder, .budget = SUCCESSOR_SAMPLE_FILES};
    msy_folder_due(&part.budget, search->budget);
    search->budget -= part.budget;
    successor_measure(&part, path, tree);
    search->budget += part.budget;
    return true;
}

/* Searches the siblings of `entry`, or the entries called `child` in them. */
static uint64_t successor_count(struct msy_successor_search *search, const char *entry,
                                const char *child, const struct msy_removed *removed)
{
    struct msy_folder *folder = search->folder;
    const char *own = msy_file_name(entry);
    const char *name = NULL;
    char shape[SUCCESSOR_SHAPE_BYTES];
    char path[SUCCESSOR_PATH_BYTES];
    DIR *listing = NULL;
    uint64_t count = 0;
    uint64_t bytes = 0;
    bool has_final = false;
    successor_shape(own, shape);
    if (msy_disk_list(&folder->disk, msy_folder_parent(folder, entry), &listing) != 0) {
        return 0;
    }
    for (uint64_t i = 0; i < SUCCESSOR_LISTED_MAX + removed->entries && count <= removed->entries &&
                         (name = successor_next(search, listing)) != NULL;
         i++) {
        const int len = snprintf(path, sizeof path, "%.*s%s%s%s", (int)(own - entry), entry, name,
                                 child[0] != 0 ? "/" : "", child);
        count += (size_t)len < sizeof path && strcmp(name, own) != 0 &&
                 successor_check(search, shape, name, path, removed, &bytes);
        struct successor_tree tree = {.enough_bytes = removed->bytes};
        has_final |= count == 0 && (size_t)len < sizeof path && child[0] == 0 &&
                     successor_measure_final(search, entry, path, &tree) &&
                     tree.newest_ms >= removed->after_ms &&
                     tree.bytes > removed->bytes / removed->entries / SUCCESSOR_FINAL_SHARE;
    }
    (void)closedir(listing);
    count += count == 0 && has_final;
    /* A job that keeps N checkpoints has N + 1 for a moment, and all may have been synced. */
    return count + search->has_rotated + removed->transient >= removed->entries ||
                   bytes > removed->bytes
               ? count
               : 0;
}

/* True if the entry was set aside, as "last.old" for example, and "last" has been saved since. */
static bool successor_has_taken_name(struct msy_successor_search *search, const char *entry,
                                     const struct msy_removed *removed)
{
    static const char *const suffixes[] = {"old", "bak", "backup", "prev", "previous"};
    const char *name = msy_file_name(entry);
    char shape[SUCCESSOR_SHAPE_BYTES];
    uint64_t bytes = 0;
    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        const char *at = strstr(name, suffixes[i]);
        const char *rest = at != NULL ? at + strlen(suffixes[i]) : "";
        char path[SUCCESSOR_PATH_BYTES];
        if (at != NULL && at > name + 1 && strchr("._-", at[-1]) != NULL &&
            (*rest == 0 || *rest == '.') &&
            (size_t)snprintf(path, sizeof path, "%.*s%s", (int)(at - 1 - entry), entry, rest) <
                sizeof path) {
            successor_shape(msy_file_name(path), shape);
            return successor_check(search, shape, msy_file_name(path), path, removed, &bytes) &&
                   bytes >= removed->bytes / 2;
        }
    }
    return false;
}

/* Some jobs delete step-1/model.pt, and leave the directory. */
static bool successor_is_in_numbered(struct msy_successor_search *search, const char *entry)
{
    return !search->is_directory && !msy_series_has(msy_file_name(entry), MSY_SERIES_ANY) &&
           msy_series_has(msy_file_name(msy_folder_parent(search->folder, entry)), MSY_SERIES_ANY);
}

uint64_t msy_successors_find(struct msy_successor_search *search, const char *entry,
                             const struct msy_removed *removed)
{
    if (successor_has_taken_name(search, entry, removed)) {
        return 1;
    }
    const char *parent = msy_folder_parent(search->folder, entry);
    const uint64_t count = successor_count(search, entry, "", removed);
    return count == 0 && successor_is_in_numbered(search, entry)
               ? successor_count(search, parent, msy_file_name(entry), removed)
               : count;
}

/* ---- Successors that are still being written ---- */

struct successor_wait {
    uint64_t bytes; /* Of the deleted entry. */
    const char *unfinished;
    bool needs_commit, has_finished;
};

static uint64_t successor_recorded_bytes(struct msy_successor_search *search, const char *entry)
{
    struct msy_rows *rows = &search->folder->rows;
    struct msy_row row = {.kind = MSY_ROW_RECORD,
                          .prefix = msy_key_name(msy_rows_join(rows, entry, ""))};
    struct msy_folder_record record;
    const struct msy_folder_copy *copy = msy_folder_record_at(rows, entry, &record);
    uint64_t bytes = copy != NULL ? copy->content.root.size : 0;
    for (uint32_t i = 0; i < SUCCESSOR_SAMPLE_FILES && search->is_directory &&
                         row.prefix.len < MSY_FILE_KEY_PREFIX_BYTES && msy_rows_next(rows, &row);
         i++) {
        msy_folder_record_get(rows, row.key, &record);
        bytes += record.copies_count > 0 ? record.copies[0].content.root.size : 0;
    }
    return bytes;
}

/* Looks at `path`, which is the sibling `name` of the entry, or lies in that sibling. */
static void successor_await(struct msy_successor_search *search, const char *entry,
                            const char *name, const char *path, struct successor_wait *wait)
{
    struct msy_folder *folder = search->folder;
    const char *own = msy_file_name(entry);
    struct successor_tree tree = {
        .enough_bytes = UINT64_MAX, .is_awaited = true, .needs_commit = wait->needs_commit};
    char shape[SUCCESSOR_SHAPE_BYTES];
    char other[SUCCESSOR_SHAPE_BYTES];
    successor_shape(own, shape);
    successor_shape(name, other);
    const bool is_same = strcmp(shape, other) == 0;
    const bool is_draft = !is_same && msy_entry_is_temporary(name) &&
                          successor_is_draft(shape, other, msy_series_has(own, MSY_SERIES_STEP));
    if (is_draft || (is_same && !msy_folder_is_ignored(folder, path, search->is_directory))) {
        successor_measure(search, path, &tree);
    } else if (!successor_measure_final(search, entry, path, &tree)) {
        return;
    }
    const uint64_t bytes = tree.bytes + tree.skipped_bytes;
    const bool is_demanded = wait->needs_commit
                                 ? folder->is_hurried && folder->capture.began_ms == 0
                                 : tree.newest_ms <= folder->hurried_ms;
    /* No file is open between two files of a directory, or just before a rename. */
    const bool may_go_on =
        !is_demanded &&
        (is_draft || (is_same && search->is_directory && bytes < wait->bytes - wait->bytes / 8));
    if ((tree.has_open || may_go_on) &&
        msy_clock_unix_ms() <
            tree.newest_ms + (tree.has_open ? SUCCESSOR_WRITING_MS : SUCCESSOR_PAUSE_MS)) {
        wait->unfinished = msy_rows_text(&folder->rows, msy_key_name(path));
    } else {
        wait->has_finished |=
            is_same && bytes >= wait->bytes / 2 && !msy_series_has(own, MSY_SERIES_SHARD);
    }
}

static void successor_await_siblings(struct msy_successor_search *search, const char *entry,
                                     const char *child, struct successor_wait *wait)
{
    const char *own = msy_file_name(entry);
    char path[SUCCESSOR_PATH_BYTES];
    DIR *listing = NULL;
    if (msy_disk_list(&search->folder->disk, msy_folder_parent(search->folder, entry), &listing) !=
        0) {
        return;
    }
    for (const char *name;
         !wait->has_finished && (name = successor_next(search, listing)) != NULL;) {
        if ((size_t)snprintf(path, sizeof path, "%.*s%s%s%s", (int)(own - entry), entry, name,
                             child[0] != 0 ? "/" : "", child) < sizeof path &&
            msy_file_path_is_safe(path)) {
            successor_await(search, entry, name, path, wait);
        }
    }
    (void)closedir(listing);
}

const char *msy_successor_unfinished(struct msy_successor_search *search, const char *entry,
                                     bool needs_commit)
{
    if (search->budget == 0 || msy_entry_is_temporary(entry)) {
        return NULL;
    }
    struct successor_wait wait = {.bytes = successor_recorded_bytes(search, entry),
                                  .needs_commit = needs_commit};
    successor_await_siblings(search, entry, "", &wait);
    if (wait.unfinished == NULL && successor_is_in_numbered(search, entry)) {
        successor_await_siblings(search, msy_folder_parent(search->folder, entry),
                                 msy_file_name(entry), &wait);
    }
    return wait.has_finished ? NULL : wait.unfinished;
}

/* ---- Git ---- */

/* Returns 0 if there is no such file. */
static int64_t successor_mtime_ns(struct msy_folder *folder, const char *directory,
                                  const char *name)
{
    struct msy_disk_stamp stamp;
    return msy_disk_stat(&folder->disk, msy_rows_join(&folder->rows, directory, name), &stamp) == 0
               ? stamp.mtime_ns
               : 0;
}

bool msy_git_has_pruned(struct msy_folder *folder, const char *entry)
{
    for (const char *at = entry; *at != 0; at++) {
        if ((at > entry && at[-1] != '/') ||
            (strncmp(at, "objects/", 8) != 0 && strncmp(at, "refs/", 5) != 0 &&
             strncmp(at, "logs/refs/", 10) != 0)) {
            continue;
        }
        const char *git =
            msy_rows_text(&folder->rows, msy_bytes(entry, (size_t)(at - entry) - (at > entry)));
        const char *packs = msy_rows_join(&folder->rows, git, "objects/pack");
        bool has_no_pack = true;
        if (successor_mtime_ns(folder, git, "HEAD") != 0 &&
            successor_mtime_ns(folder, git, "config") != 0 &&
            msy_disk_is_empty(&folder->disk, packs, &has_no_pack) == 0) {
            return !has_no_pack || strncmp(at, "objects/pack/", 13) != 0;
        }
    }
    return false;
}

bool msy_git_has_checked_out(struct msy_successor_search *search, const char *entry, uint64_t bytes)
{
    static const char *const heads[] = {".git/HEAD", ".git/ORIG_HEAD"};
    struct msy_folder *folder = search->folder;
    struct successor_tree tree = {.enough_bytes = bytes / SUCCESSOR_GIT_COMPRESSION,
                                  .has_old = true};
    struct stat parent; /* The stamp of a directory has no times. */
    DIR *listing = NULL;
    const char *top = msy_folder_parent(folder, entry);
    if (msy_disk_list(&folder->disk, top, &listing) != 0) {
        return false;
    }
    const int result = msy_fs_stat(dirfd(listing), &parent);
    (void)closedir(listing);
    if (result != 0) {
        return false;
    }
    const uint64_t changed_ns =
        (uint64_t)parent.st_ctim.tv_sec * 1000000000 + (uint64_t)parent.st_ctim.tv_nsec;
    while (top[0] != 0 && successor_mtime_ns(folder, top, heads[0]) == 0) {
        top = msy_folder_parent(folder, top);
    }
    for (size_t i = 0; i < sizeof heads / sizeof *heads; i++) {
        const uint64_t delay_ns = (uint64_t)successor_mtime_ns(folder, top, heads[i]) - changed_ns;
        if (changed_ns != 0 && delay_ns / 1000000 < SUCCESSOR_CHECKOUT_MS) {
            /* An untracked data set may have been deleted just before the checkout. */
            successor_measure(search, msy_rows_join(&folder->rows, top, ".git"), &tree);
            return tree.bytes > tree.enough_bytes;
        }
    }
    return false;
}
