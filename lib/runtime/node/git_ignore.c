/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the names of a node's files, and keeps them in a .gitignore. */
#include "node/git_ignore.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/kernel.h"
#include "node/git_run.h"
#include "system/thread.h"

/* Patterns beyond this much of a user's file would not be found again. */
enum { GIT_FILE_BYTES_MAX = 1 << 20 };
enum { GIT_LINE_BYTES_MAX = 1024 };
enum { GIT_BRANCHES_BYTES_MAX = 32 << 20 }; /* A line for each of about 100,000 branches. */

#define GIT_HEADING "# The secret key and the data of a meshsync node.\n"
#define GIT_PATH_HEADING "# Fetched by 'meshnode pull'.\n"
#define GIT_HEX4 "[0-9a-f][0-9a-f][0-9a-f][0-9a-f]"
#define GIT_HEX12 GIT_HEX4 GIT_HEX4 GIT_HEX4
#define GIT_ID GIT_HEX12 "????????????????????*"
#define GIT_STORE(at)                                                                              \
    at "data.mdb", at "data.mdb.damaged-*", at "new.mdb", at "lock.mdb", at "lock.new",            \
        at "writer.lock", at "writer.lease", at "journal", at "journal.damaged-*",                 \
        at "journal.encrypted*", at "converting/"
#define GIT_CONTENTS(at) at GIT_ID, at ".meshsync-*"

/* docs/internals/storage.md describes the files. Directories such as "content" are not hidden
 * whole, because a project may have one of the same name. */
/* clang-format off */
/* NOLINTBEGIN(bugprone-suspicious-missing-comma) */
static const char *const git_node_patterns[] = {
    "/identity.key", "/identity.key.*", GIT_STORE("/"),
    "/addresses.txt", "/addresses.txt.*", "/commit.address", "/commit.sock", "/control.sock",
    "/cold.backup*", "/cold.expected", "/cold.url*", "/content.limit*", "/erasures", "/outlook",
    "/outlook.new", "/relay-ticket-" GIT_HEX4 "*", "/repaired", "/restored", "/succession",
    "/bundle.receipts*", "/cold.lock", "/scrubbed", "/workcopy.lock", "/caches.list",
    "/format.0.3", "/format.inherited", /* Release 0.5 may have left these. */
    "/envelope-" GIT_ID, "/work-" GIT_ID,
    GIT_CONTENTS("/content/"), GIT_STORE("/folders/"), "/frozen/*-" GIT_ID, "/frozen/.meshsync-*",
    GIT_STORE("/mailboxes/"), "/mailboxes/" GIT_HEX12 "*", "/mailboxes/rebuilt/",
    "/mailboxes/roster", "/mailboxes/roster.new", "/private/lock", "/private/" GIT_ID, NULL};
static const char *const git_content_patterns[] = {GIT_CONTENTS("/"), NULL};
/* NOLINTEND(bugprone-suspicious-missing-comma) */
/* clang-format on */
static const char *const git_link_patterns[] = {"/content", NULL};

/* Patterns for the files of one directory, and where they go. */
struct git_patterns {
    const char *const *lines;
    int node_fd, dir_fd;
    const char *prefix;  /* NULL for the directory's .gitignore, or its path in info/exclude. */
    const char *heading; /* NULL for that of a node. */
    bool is_shared;      /* The .gitignore is meant to be committed. */
    bool withdraws;      /* The first line must not apply, even if it was added earlier. */
    bool has_added;      /* Result. */
    bool is_lasting;     /* Result: the .gitignore ignores itself, so Git will not revert it. */
};

/* Returns 0 if there is no such entry. */
static mode_t git_type_of(int dir_fd, const char *name)
{
    struct stat found;
    return fstatat(dir_fd, name, &found, AT_SYMLINK_NOFOLLOW) == 0 ? found.st_mode & S_IFMT : 0;
}

/* `text` begins with a line feed. */
static const char *git_find_line(const char *text, const char *line)
{
    const char *at = strstr(text, line);
    while (at != NULL && (at[-1] != '\n' || strchr("\r\n", at[strlen(line)]) == NULL)) {
        at = strstr(at + 1, line);
    }
    return at;
}

static bool git_has_line(const char *text, const char *line)
{
    return git_find_line(text, line) != NULL;
}

/* Turns the line into a comment, which takes one atomic write. Without its heading, the line is
 * the user's. */
static void git_withdraw(const struct git_patterns *patterns, const char *text, int fd)
{
    char lines[GIT_LINE_BYTES_MAX];
    const int len = snprintf(lines, sizeof lines, "%s%s%s", patterns->heading, patterns->prefix,
                             patterns->lines[0]);
    const char *found = len < (int)sizeof lines ? git_find_line(text, lines) : NULL;
    if (found != NULL && fcntl(fd, F_SETFL, 0) == 0) { /* O_APPEND would override the offset. */
        (void)!pwrite(fd, "#", 1, found - (text + 1) + (off_t)strlen(patterns->heading));
    }
}

static void git_add(struct msy_buf *out, const char *text)
{
    (void)msy_buf_append(out, text, strlen(text)); /* msy_buf_end() reports a failure. */
}

static void git_list_missing(struct git_patterns *patterns, const char *text, bool is_new,
                             struct msy_buf *out)
{
    const bool is_empty = text[1] == '\0';
    const char *prefix = patterns->prefix != NULL ? patterns->prefix : "";
    char line[GIT_LINE_BYTES_MAX];
    patterns->is_lasting = git_has_line(text, "*") && strstr(text, "\n!") == NULL;
    if (patterns->is_lasting) {
        return;
    }
    for (const char *const *at = patterns->lines; *at != NULL; at++) {
        const int len = snprintf(line, sizeof line, "%s%s", prefix, *at);
        /* A directory with the name of one of the node's files is the user's. */
        if (len <= 0 || len >= (int)sizeof line || git_has_line(text, line) ||
            (line[len - 1] != '/' && git_type_of(patterns->dir_fd, *at + 1) == S_IFDIR)) {
            continue;
        }
        if (out->len == 0) {
            git_add(out, is_empty ? "" : "\n");
            git_add(out, patterns->heading != NULL ? patterns->heading : GIT_HEADING);
        }
        git_add(out, line);
        git_add(out, "\n");
    }
    patterns->is_lasting = git_has_line(text, "/" MSY_GIT_IGNORE_NAME);
    /* At the top of a repository, users add their own patterns and commit the file. */
    if (is_empty && patterns->prefix == NULL && !patterns->is_shared &&
        git_type_of(patterns->dir_fd, ".git") == 0) {
        git_add(out, "/" MSY_GIT_IGNORE_NAME "\n");
        patterns->is_lasting = is_new; /* An empty file may be a committed placeholder. */
    }
}

/* Returns false if the file could not be completed. */
static bool git_complete(struct git_patterns *patterns, int fd, size_t size, bool is_new)
{
    struct msy_alloc alloc;
    struct msy_buf missing;
    size_t got = 0;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&missing, &alloc, GIT_FILE_BYTES_MAX);
    char *text = msy_new(&alloc, size + 2);
    bool good = text != NULL && msy_fs_read(fd, text + 1, size, &got) == 0;
    if (good) {
        for (size_t i = 0; i <= got; i++) { /* Zeros are also what a power failure leaves. */
            if (text[i] == '\0') {
                text[i] = '\n';
            }
        }
        if (patterns->withdraws) {
            git_withdraw(patterns, text, fd);
        } else {
            git_list_missing(patterns, text, is_new, &missing);
        }
        good = msy_buf_end(&missing, 0) == MESHSYNC_OK;
    }
    if (good && missing.len > 0) {
        struct msy_thread_guard guard;
        msy_thread_guard_files(&guard);
        good = msy_fs_write(fd, msy_buf_bytes(&missing)) == 0;
        patterns->has_added = good;
        if (!good) {
            (void)!ftruncate(fd, (off_t)size); /* A part of a pattern could match other files. */
        }
        msy_thread_unguard(&guard);
    }
    msy_free(&alloc, text, size + 2);
    msy_buf_fini(&missing);
    return good;
}

static void git_update(struct git_patterns *patterns, int dir_fd, const char *name)
{
    const int flags = O_RDWR | O_APPEND | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
    struct stat node, folder, file;
    if (fstat(patterns->node_fd, &node) != 0 || fstat(dir_fd, &folder) != 0) {
        return;
    }
    int fd = openat(dir_fd, name, flags);
    const bool is_new = fd < 0 && errno == ENOENT;
    if (is_new) {
        fd = openat(dir_fd, name, flags | O_CREAT | O_EXCL, 0600 | (folder.st_mode & 066));
    }
    if (is_new && folder.st_uid == node.st_uid) {
        msy_fs_match_owner(dir_fd, name);
    }
    if (fd < 0) {
        return;
    }
    /* A process that has the lock adds the same lines. */
    const bool is_busy = flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK;
    /* The folder's owner may have linked one of root's files here. */
    const bool is_usable = !is_busy && fstat(fd, &file) == 0 && S_ISREG(file.st_mode) &&
                           (file.st_nlink == 1 || file.st_uid == folder.st_uid) &&
                           file.st_size <= GIT_FILE_BYTES_MAX;
    if (is_usable && !git_complete(patterns, fd, (size_t)file.st_size, is_new) && is_new) {
        (void)unlinkat(dir_fd, name, 0);
    }
    (void)flock(fd, LOCK_UN); /* A forked child may have the descriptor. */
    (void)close(fd);
}

int msy_git_open(int top_fd)
{
    static const char prefix[] = "gitdir: ";
    char link[GIT_LINE_BYTES_MAX] = "";
    size_t len = 0;
    int fd = openat(top_fd, ".git", O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0 || errno != ENOTDIR) {
        return fd;
    }
    /* In a linked worktree or a submodule, .git is a file that names the directory. */
    fd = openat(top_fd, ".git", O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    const int failure = fd >= 0 ? msy_fs_read(fd, link, sizeof link - 1, &len) : errno;
    msy_fs_close(fd);
    if (failure != 0 || strncmp(link, prefix, strlen(prefix)) != 0) {
        errno = failure != 0 ? failure : ENOENT;
        return -1;
    }
    link[strcspn(link, "\r\n")] = '\0';
    return openat(top_fd, link + strlen(prefix), O_PATH | O_DIRECTORY | O_CLOEXEC);
}

int msy_git_find(char *path, char **below)
{
    int git_fd = -1;
    for (size_t len = strlen(path) + 1; len-- > 0 && git_fd < 0;) {
        const char cut = path[len];
        if (cut == '/' || cut == '\0') {
            path[len] = '\0';
            const int top_fd = open(len > 0 ? path : "/", O_PATH | O_DIRECTORY | O_CLOEXEC);
            path[len] = cut;
            git_fd = top_fd >= 0 ? msy_git_open(top_fd) : -1;
            msy_fs_close(top_fd);
            *below = path + len;
        }
    }
    return git_fd;
}

/* 'git stash' and 'git checkout' revert a tracked .gitignore, but never info/exclude. */
static void git_exclude(struct git_patterns *patterns, int git_fd, char *below)
{
    struct stat node, info;
    const char *name = git_type_of(git_fd, "commondir") != 0 ? "../../info" : "info";
    if (patterns->is_shared) {
        (void)mkdirat(git_fd, name, 0777); /* A repository without a template lacks it. */
    }
    const int fd = openat(git_fd, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    for (char *special = below; (special = strpbrk(special, "*[\\\r\n")) != NULL;) {
        *special = '?';
    }
    if (fd >= 0 && fstat(patterns->node_fd, &node) == 0 && fstat(fd, &info) == 0 &&
        info.st_uid == node.st_uid) {
        patterns->prefix = below;
        git_update(patterns, fd, "exclude");
    }
    msy_fs_close(fd);
}

/* Hides files in the node's folder, or in its subdirectory `name` if that is not "". */
static void git_hide_in(struct git_patterns patterns, const char *folder, const char *name)
{
    struct msy_alloc alloc;
    char *below = NULL;
    if (name[0] == '\0') {
        git_update(&patterns, patterns.dir_fd, MSY_GIT_IGNORE_NAME);
    }
    if (patterns.is_lasting) {
        return;
    }
    msy_alloc_init(&alloc, NULL, NULL, 0);
    char(*paths)[PATH_MAX] = msy_new(&alloc, 2 * sizeof *paths);
    const bool is_resolved = paths != NULL &&
                             snprintf(paths[0], PATH_MAX, "%s/%s", folder, name) < PATH_MAX &&
                             msy_fs_realpath(paths[0], paths[1]) != NULL;
    const int git_fd = is_resolved ? msy_git_find(paths[1], &below) : -1;
    /* A content_path holds no key, and programs of earlier releases expect only spaces in it. */
    if (git_fd >= 0 && name[0] != '\0') {
        git_update(&patterns, patterns.dir_fd, MSY_GIT_IGNORE_NAME);
    }
    if (git_fd >= 0 && !patterns.is_lasting) {
        git_exclude(&patterns, git_fd, below);
    }
    msy_fs_close(git_fd);
    msy_free(&alloc, paths, 2 * sizeof *paths);
}

void msy_git_hide(const char *folder)
{
    const int fd = open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return;
    }
    struct git_patterns patterns = {.lines = git_node_patterns, .node_fd = fd, .dir_fd = fd};
    git_hide_in(patterns, folder, "");
    if (git_type_of(fd, "content") == S_IFLNK) {
        patterns.lines = git_link_patterns;
        git_hide_in(patterns, folder, "");
        patterns.lines = git_content_patterns;
        patterns.dir_fd = openat(fd, "content", O_PATH | O_DIRECTORY | O_CLOEXEC);
        if (patterns.dir_fd >= 0) {
            git_hide_in(patterns, folder, "content");
        }
        msy_fs_close(patterns.dir_fd);
    }
    (void)close(fd);
}

void msy_git_hide_own(const char *folder)
{
    struct stat found;
    if (geteuid() == 0 || (stat(folder, &found) == 0 && found.st_uid == geteuid())) {
        msy_git_hide(folder);
    }
}

bool msy_git_hide_marker(const char *directory)
{
    static const char *const lines[] = {"/.meshsync", NULL};
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    char *path = msy_new(&alloc, PATH_MAX);
    char *below = NULL;
    const int fd = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    /* The directory of a clone does not exist yet. */
    const bool has_path =
        path != NULL &&
        (msy_fs_realpath(directory, path) != NULL ||
         (directory[0] == '/' && snprintf(path, PATH_MAX, "%s", directory) < PATH_MAX));
    const int git_fd = has_path ? msy_git_find(path, &below) : -1;
    struct git_patterns patterns = {.lines = lines,
                                    .node_fd = fd >= 0 ? fd : git_fd,
                                    .dir_fd = fd,
                                    .heading = "# The marker of a folder that meshsync syncs.\n"};
    if (git_fd >= 0) {
        git_exclude(&patterns, git_fd, below);
    }
    msy_fs_close(git_fd);
    msy_fs_close(fd);
    msy_free(&alloc, path, PATH_MAX);
    return patterns.has_added;
}

bool msy_git_is_around(char *path)
{
    char *below = NULL;
    const int git_fd = msy_git_find(path, &below);
    msy_fs_close(git_fd);
    return git_fd >= 0;
}

static bool git_is_around(const char *directory)
{
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    char *path = msy_new(&alloc, PATH_MAX);
    const bool is_around = path != NULL && snprintf(path, PATH_MAX, "%s", directory) < PATH_MAX &&
                           msy_git_is_around(path);
    msy_free(&alloc, path, PATH_MAX);
    return is_around;
}

enum git_hiding { GIT_IN_GITIGNORE = 1, GIT_IN_EXCLUDE = 2, GIT_NOT_IN_EXCLUDE = 4 };

static void git_hide_name(const char *directory, const char *name, const char *heading,
                          unsigned hiding)
{
    char line[2 * NAME_MAX + 2] = "/";
    const char *const lines[] = {line, NULL};
    struct msy_alloc alloc;
    char *below = NULL;
    for (size_t len = 1; *name != '\0' && len + 2 < sizeof line; name++) {
        if (strchr("*?[\\ ", *name) != NULL) {
            line[len++] = '\\';
        }
        line[len++] = *name;
    }
    msy_alloc_init(&alloc, NULL, NULL, 0);
    char *path = msy_new(&alloc, PATH_MAX);
    const bool has_path = path != NULL && snprintf(path, PATH_MAX, "%s", directory) < PATH_MAX;
    const int git_fd = has_path ? msy_git_find(path, &below) : -1;
    const int fd = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    struct git_patterns patterns = {
        .lines = lines, .node_fd = fd, .dir_fd = -1, .heading = heading, .is_shared = true};
    if ((hiding & GIT_IN_GITIGNORE) != 0) {
        git_update(&patterns, fd, MSY_GIT_IGNORE_NAME);
    }
    patterns.withdraws = (hiding & GIT_NOT_IN_EXCLUDE) != 0;
    if (git_fd >= 0 && (patterns.withdraws || (hiding & GIT_IN_EXCLUDE) != 0)) {
        git_exclude(&patterns, git_fd, below);
    }
    msy_fs_close(git_fd);
    msy_fs_close(fd);
    msy_free(&alloc, path, PATH_MAX);
}

/* Returns E_NOT_FOUND if no local or remote branch has this name in its last commit. */
static meshsync_status git_find_in_branches(const char *directory, const char *name)
{
    struct msy_alloc alloc;
    struct msy_buf out, objects;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&out, &alloc, GIT_BRANCHES_BYTES_MAX);
    msy_buf_init(&objects, &alloc, GIT_BRANCHES_BYTES_MAX);
    struct msy_git_command command = {.directory = directory,
                                      .args = MSY_GIT_ARGS("for-each-ref", "--format=%(objectname)",
                                                           "refs/heads", "refs/remotes")};
    meshsync_status status = msy_git_run(&command, &out, NULL);
    for (char *rest = (char *)out.data, *id; status == MESHSYNC_OK && *rest != '\0';) {
        id = strsep(&rest, "\n");
        git_add(&objects, id);
        git_add(&objects, ":./");
        git_add(&objects, name);
        git_add(&objects, "\n");
        status = rest != NULL ? msy_buf_end(&objects, 0) : MESHSYNC_E_IO;
    }
    command.args = MSY_GIT_ARGS("cat-file", "--batch-check=%(objecttype)");
    command.input = msy_buf_bytes(&objects);
    status = status == MESHSYNC_OK && objects.len > 0 ? msy_git_run(&command, &out, NULL) : status;
    bool has = false;
    for (char *rest = (char *)out.data, *line;
         status == MESHSYNC_OK && (line = strsep(&rest, "\n")) != NULL;) {
        has = has || strcmp(line, "tree") == 0 || strcmp(line, "blob") == 0;
    }
    msy_buf_fini(&objects);
    msy_buf_fini(&out);
    return status == MESHSYNC_OK && !has ? MESHSYNC_E_NOT_FOUND : status;
}

/* info/exclude keeps the files out of commits from before the pin. But it applies to all branches,
 * so on one that tracks the path, 'git add' would skip new files. */
void msy_git_hide_path(const char *directory, const char *name, bool is_new)
{
    const meshsync_status tracked =
        git_is_around(directory) ? git_find_in_branches(directory, name) : MESHSYNC_E_NOT_FOUND;
    git_hide_name(directory, name, GIT_PATH_HEADING,
                  (is_new || tracked == MESHSYNC_OK ? GIT_IN_GITIGNORE : 0u) |
                      (tracked == MESHSYNC_OK            ? GIT_NOT_IN_EXCLUDE
                       : tracked == MESHSYNC_E_NOT_FOUND ? GIT_IN_EXCLUDE
                                                         : 0u));
}

void msy_git_show_path(const char *directory, const char *name)
{
    git_hide_name(directory, name, GIT_PATH_HEADING, GIT_NOT_IN_EXCLUDE);
}

void msy_git_hide_secret(const char *file)
{
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    char *path = msy_new(&alloc, PATH_MAX);
    char *slash =
        path != NULL && msy_fs_realpath(file, path) != NULL &&
                (git_type_of(AT_FDCWD, path) == S_IFREG || git_type_of(AT_FDCWD, path) == S_IFDIR)
            ? strrchr(path, '/')
            : NULL;
    if (slash != NULL && strpbrk(slash, "\r\n") == NULL) {
        *slash = '\0';
        git_hide_name(path, slash + 1, GIT_HEADING, GIT_IN_EXCLUDE);
    }
    msy_free(&alloc, path, PATH_MAX);
}

bool msy_git_tracks_path(const char *directory, const char *name)
{
    bool tracks = false;
    return git_is_around(directory) &&
           msy_git_tracks(directory, name, &tracks, NULL) == MESHSYNC_OK && tracks;
}
