/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes the rotation of checkpoints and logs, and the work of Git. */
#include "folder/successor.h"

#include <stdio.h>

#include "folder/live.h"
#include "fs/fs.h"
#include "secure/crypto.h"

enum {
    SUCCESSOR_LISTED_MAX = 4096,   /* Keeps a deletion in a huge directory cheap. */
    SUCCESSOR_DEPTH_MAX = 8,       /* Each level needs a descriptor. */
    SUCCESSOR_WRITING_MS = 600000, /* An unfinished entry that is older was abandoned. */
    SUCCESSOR_CHECKOUT_MS = 10000, /* From a deletion by Git to its update of HEAD. */
    SUCCESSOR_GIT_COMPRESSION = 8, /* A repository holds at most this many times its size. */
    SUCCESSOR_PATH_BYTES = 1024,   /* Longer paths would not fit on the stack. */
    SUCCESSOR_SHAPE_BYTES = MSY_FILE_NAME_BYTES + 1
};

/* Returns the length of a metric such as -1.5e-05, or 0. */
static size_t successor_metric(const char *text)
{
    size_t len = strspn(text, "0123456789.e+-");
    while (len > 0 && strchr(".e+-", text[len - 1]) != NULL) {
        len--;
    }
    return len;
}

/* Replaces each decimal or hexadecimal number of a name with a slash, which no name contains. */
static void successor_shape(const char *name, char shape[SUCCESSOR_SHAPE_BYTES])
{
    size_t len = 0;
    while (*name != 0 && *name != '/' && len < SUCCESSOR_SHAPE_BYTES - 1) {
        const size_t run = strspn(name, "0123456789abcdef");
        const size_t metric = len > 0 && shape[len - 1] == '=' ? successor_metric(name) : 0;
        if (metric > 0 || strspn(name, "abcdef") < run) {
            shape[len++] = '/';
            name += metric > run ? metric : run;
        } else {
            shape[len++] = *name++;
        }
    }
    shape[len] = 0;
}

uint64_t msy_series_id(const char *path, size_t len)
{
    uint8_t key[16] = {0};
    char shape[SUCCESSOR_SHAPE_BYTES];
    while (len > 0 && path[len - 1] != '/') {
        len--;
    }
    successor_shape(path + len, shape);
    msy_put_be64(key, msy_hash_short(key, msy_bytes(path, len)));
    return msy_hash_short(key, msy_key_name(shape));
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
    uint64_t bytes, newest_ms;
    bool has_old, has_open;
};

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
    const uint64_t changed_ms = (uint64_t)(stamp.ctime_ns / 1000000);
    tree->newest_ms = changed_ms > tree->newest_ms ? changed_ms : tree->newest_ms;
    tree->has_old |= changed_ms + SUCCESSOR_WRITING_MS < msy_clock_unix_ms();
    tree->bytes += stamp.size;
    tree->has_open =
        tree->has_open || (!tree->has_old && (msy_folder_is_ignored(folder, path, false) ||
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
    char stem[SUCCESSOR_SHAPE_BYTES];
    successor_shape(name, other);
    (void)snprintf(stem, sizeof stem, "%.*s", (int)strcspn(shape, "/-_=."), shape);
    const bool is_ignored = msy_folder_is_ignored(folder, path, search->is_directory);
    const bool is_temporary = strstr(name, "tmp") != NULL || strstr(name, ".part") != NULL;
    const bool is_similar =
        strstr(other, shape) != NULL ||
        (is_temporary && (search->has_rotated || (stem[0] != 0 && strstr(other, stem) != NULL)));
    if (!is_similar || msy_disk_stat(&folder->disk, path, &stamp) != 0 ||
        (search->is_directory ? !S_ISDIR(stamp.mode) : !S_ISREG(stamp.mode))) {
        return false;
    }
    successor_measure(search, path, &tree);
    const bool is_same = successor_is_same(shape, other);
    const bool is_new = tree.newest_ms >= removed->after_ms;
    /* A new log starts small, but a small checkpoint is a save that has failed. */
    const bool may_be_small = !search->is_directory && !msy_live_is_checkpoint(path);
    if (is_same && is_new &&
        (may_be_small || tree.bytes >= removed->bytes / removed->entries / 2)) {
        *bytes += tree.bytes;
        return true;
    }
    /* Without a number, "data" would take "data_cache" for its successor. */
    return (is_temporary || strchr(shape, '/') != NULL) && !tree.has_old &&
           (is_ignored ? is_new : tree.has_open);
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
    }
    (void)closedir(listing);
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

uint64_t msy_successors_find(struct msy_successor_search *search, const char *entry,
                             const struct msy_removed *removed)
{
    if (successor_has_taken_name(search, entry, removed)) {
        return 1;
    }
    const char *parent = msy_folder_parent(search->folder, entry);
    const uint64_t count = successor_count(search, entry, "", removed);
    /* Some jobs delete step-1/model.pt, and leave the directory. */
    return count == 0 && !search->is_directory &&
                   strpbrk(msy_file_name(entry), "0123456789") == NULL &&
                   strpbrk(msy_file_name(parent), "0123456789") != NULL
               ? successor_count(search, parent, msy_file_name(entry), removed)
               : count;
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
