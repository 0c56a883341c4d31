/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a copy before and after 'clone'. A folder is compared on the disk, because a node that
 * takes it over does not know its version. */
#include "share/update.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "fs/tree.h"
#include "print.h"
#include "share/sharing.h"
#include "values/values.h"

static const char *const update_words[UPDATE_KINDS] = {"added", "changed", "removed"};

struct update_file {
    char *path;
    uint64_t stamp[4];
    bool remains;
};

struct update_walk {
    struct update *update;
    void (*visit)(struct update *update, const struct update_file *file);
    char path[PATH_MAX];
};

static int update_walk_entry(void *user, int dir_fd, const char *name)
{
    struct update_walk *walk = user;
    const size_t len = strlen(walk->path);
    struct stat about;
    if (strncmp(name, ".meshsync", strlen(".meshsync")) == 0 ||
        strcmp(name, SHARING_NODE_NAME) == 0 || len + strlen(name) + 1 >= sizeof walk->path ||
        fstatat(dir_fd, name, &about, AT_SYMLINK_NOFOLLOW) != 0) {
        return 0;
    }
    (void)snprintf(walk->path + len, sizeof walk->path - len, "%s%s", len > 0 ? "/" : "", name);
    if (S_ISDIR(about.st_mode)) {
        (void)msy_fs_each(dir_fd, name, update_walk_entry, walk); /* The folder reports failures. */
    } else {
        /* The ctime also shows a new version that has the size and mtime of the old one. */
        const struct update_file file = {.path = walk->path,
                                         .stamp = {(uint64_t)about.st_size, about.st_mode,
                                                   (uint64_t)about.st_ctim.tv_sec,
                                                   (uint64_t)about.st_ctim.tv_nsec}};
        walk->visit(walk->update, &file);
    }
    walk->path[len] = '\0';
    return 0;
}

static int update_order(const void *a, const void *b)
{
    return strcmp(((const struct update_file *)a)->path, ((const struct update_file *)b)->path);
}

static void update_remember(struct update *update, const struct update_file *file)
{
    if (update->files_count == update->files_capacity) {
        const size_t capacity = 2 * update->files_capacity + 64;
        struct update_file *files = reallocarray(update->files, capacity, sizeof *files);
        if (files == NULL) {
            update->no_memory = true;
            return;
        }
        update->files = files;
        update->files_capacity = capacity;
    }
    struct update_file *copy = &update->files[update->files_count++];
    *copy = *file;
    copy->path = strdup(file->path);
    update->no_memory |= copy->path == NULL;
}

void update_begin(struct update *update, const char *directory)
{
    struct update_walk walk = {.update = update, .visit = update_remember};
    if (!update->has_begun) {
        (void)msy_fs_each(AT_FDCWD, directory, update_walk_entry, &walk); /* It may not exist. */
    }
    update->has_begun = true;
}

static void update_note(struct update *update, enum update_kind kind, const char *path)
{
    if (update->counts[kind] < UPDATE_NAMES_MAX) {
        update->names[kind][update->counts[kind]] = strdup(path);
    }
    update->counts[kind]++;
}

static void update_compare(struct update *update, const struct update_file *file)
{
    struct update_file *old =
        bsearch(file, update->files, update->files_count, sizeof *file, update_order);
    if (old == NULL || memcmp(old->stamp, file->stamp, sizeof old->stamp) != 0) {
        update_note(update, old == NULL ? UPDATE_ADDED : UPDATE_CHANGED, file->path);
    }
    if (old != NULL) {
        old->remains = true;
    }
}

void update_end(struct update *update, const char *directory)
{
    struct update_walk walk = {.update = update, .visit = update_compare};
    if (update->files_count == 0 || update->no_memory) {
        return;
    }
    qsort(update->files, update->files_count, sizeof *update->files, update_order);
    update->unit = msy_fs_each(AT_FDCWD, directory, update_walk_entry, &walk) == 0 ? "file" : NULL;
    for (size_t i = 0; i < update->files_count; i++) {
        if (!update->files[i].remains) {
            update_note(update, UPDATE_REMOVED, update->files[i].path);
        }
    }
}

void update_count_rows(struct update *update, meshsync_space *space, const char *table,
                       const char *before, const char *after)
{
    const meshsync_diff_options options = {
        .size = sizeof options, .collection = table, .rules = MESHSYNC_RULES_UNMERGED};
    meshsync_difference difference = {.size = sizeof difference};
    meshsync_diff *diff = NULL;
    uint64_t counts[UPDATE_KINDS] = {0};
    meshsync_status status = meshsync_diff_open(space, before, after, &options, &diff, NULL);
    while (status == MESHSYNC_OK &&
           (status = meshsync_diff_next(diff, &difference, NULL)) == MESHSYNC_OK) {
        counts[difference.type - MESHSYNC_DIFFERENCE_ADDED]++;
    }
    meshsync_diff_close(diff);
    if (status == MESHSYNC_E_END && counts[0] + counts[1] + counts[2] > 0) {
        memcpy(update->counts, counts, sizeof counts);
        update->unit = "row";
    }
}

void update_print(const struct update *update, struct cli_context *ctx)
{
    char digits[32];
    if (update->unit != NULL && update->counts[0] + update->counts[1] + update->counts[2] == 0) {
        io_text(&ctx->io, "already up to date\n");
    }
    for (size_t kind = 0; update->unit != NULL && kind < UPDATE_KINDS; kind++) {
        const uint64_t count = update->counts[kind];
        size_t shown = 0;
        if (count == 0) {
            continue;
        }
        io_printf(&ctx->io, "%s %s%s %s", group_digits(count, digits), update->unit,
                  plural_s(count), update_words[kind]);
        for (; shown < UPDATE_NAMES_MAX && update->names[kind][shown] != NULL; shown++) {
            io_text(&ctx->io, shown == 0 ? ": " : ", ");
            print_bytes(ctx, meshsync_bytes_of(update->names[kind][shown]));
        }
        io_text(&ctx->io, shown > 0 && shown < count ? ", ...\n" : "\n");
    }
}

json_t *update_json(const struct update *update)
{
    return update->unit == NULL ? NULL
                                : json_pack("{s:s,s:o,s:o,s:o}", "unit", update->unit, "added",
                                            json_of_u64(update->counts[UPDATE_ADDED]), "changed",
                                            json_of_u64(update->counts[UPDATE_CHANGED]), "removed",
                                            json_of_u64(update->counts[UPDATE_REMOVED]));
}

void update_fini(struct update *update)
{
    for (size_t i = 0; i < update->files_count; i++) {
        free(update->files[i].path);
    }
    free(update->files);
    for (size_t kind = 0; kind < UPDATE_KINDS; kind++) {
        for (size_t i = 0; i < UPDATE_NAMES_MAX; i++) {
            free(update->names[kind][i]);
        }
    }
    *update = (struct update){.has_begun = true};
}
