/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the names of a node's files, and keeps them in a .gitignore. */
#include "node/git_ignore.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/fs.h"
#include "system/thread.h"

/* Patterns beyond this much of a user's file would not be found again. */
enum { GIT_FILE_BYTES_MAX = 1 << 20 };
enum { GIT_DEPTH_MAX = 32 }; /* Of a content_path below the top of its repository. */

#define GIT_HEADING "# The secret key and the data of a meshsync node.\n"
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
    "/format.0.3", "/format.inherited",
    GIT_CONTENTS("/content/"), GIT_STORE("/folders/"), "/frozen/*-" GIT_ID, "/frozen/.meshsync-*",
    GIT_STORE("/mailboxes/"), "/mailboxes/" GIT_HEX12 "*", "/mailboxes/rebuilt/",
    "/mailboxes/roster", "/mailboxes/roster.new", "/private/lock", "/private/" GIT_ID, NULL};
static const char *const git_content_patterns[] = {GIT_CONTENTS("/"), NULL};
/* NOLINTEND(bugprone-suspicious-missing-comma) */
/* clang-format on */
static const char *const git_link_patterns[] = {"/content", NULL};

/* Returns 0 if there is no such entry. */
static mode_t git_type_of(int dir_fd, const char *name)
{
    struct stat found;
    return fstatat(dir_fd, name, &found, AT_SYMLINK_NOFOLLOW) == 0 ? found.st_mode & S_IFMT : 0;
}

/* `text` begins with a line feed. */
static bool git_has_line(const char *text, const char *line)
{
    for (const char *at = strstr(text, line); at != NULL; at = strstr(at + 1, line)) {
        if (at[-1] == '\n' && strchr("\r\n", at[strlen(line)]) != NULL) {
            return true;
        }
    }
    return false;
}

static void git_add(struct msy_buf *out, const char *text)
{
    (void)msy_buf_append(out, text, strlen(text)); /* msy_buf_end() reports a failure. */
}

static void git_list_missing(int dir_fd, const char *text, const char *const *patterns,
                             struct msy_buf *out)
{
    const bool is_empty = text[1] == '\0';
    if (git_has_line(text, "*") && strstr(text, "\n!") == NULL) {
        return;
    }
    for (; *patterns != NULL; patterns++) {
        const char *line = *patterns;
        /* A directory with the name of one of the node's files is the user's. */
        if (git_has_line(text, line) ||
            (line[strlen(line) - 1] != '/' && git_type_of(dir_fd, line + 1) == S_IFDIR)) {
            continue;
        }
        if (out->len == 0) {
            git_add(out, is_empty ? GIT_HEADING : "\n" GIT_HEADING);
        }
        git_add(out, line);
        git_add(out, "\n");
    }
    /* At the top of a repository, users add their own patterns and commit the file. */
    if (is_empty && git_type_of(dir_fd, ".git") == 0) {
        git_add(out, "/" MSY_GIT_IGNORE_NAME "\n");
    }
}

/* Returns false if the file could not be completed. */
static bool git_complete(int dir_fd, int fd, size_t size, const char *const *patterns)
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
        git_list_missing(dir_fd, text, patterns, &missing);
        good = msy_buf_end(&missing, 0) == MESHSYNC_OK;
    }
    if (good && missing.len > 0) {
        struct msy_thread_guard guard;
        msy_thread_guard_files(&guard);
        good = msy_fs_write(fd, msy_buf_bytes(&missing)) == 0;
        if (!good) {
            (void)!ftruncate(fd, (off_t)size); /* A part of a pattern could match other files. */
        }
        msy_thread_unguard(&guard);
    }
    msy_free(&alloc, text, size + 2);
    msy_buf_fini(&missing);
    return good;
}

static void git_update(int node_fd, int dir_fd, const char *const *patterns)
{
    const int flags = O_RDWR | O_APPEND | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
    struct stat node, folder, file;
    if (fstat(node_fd, &node) != 0 || fstat(dir_fd, &folder) != 0) {
        return;
    }
    int fd = openat(dir_fd, MSY_GIT_IGNORE_NAME, flags);
    const bool is_new = fd < 0 && errno == ENOENT;
    if (is_new) {
        fd = openat(dir_fd, MSY_GIT_IGNORE_NAME, flags | O_CREAT | O_EXCL,
                    0600 | (folder.st_mode & 066));
    }
    if (is_new && folder.st_uid == node.st_uid) {
        msy_fs_match_owner(dir_fd, MSY_GIT_IGNORE_NAME);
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
    if (is_usable && !git_complete(dir_fd, fd, (size_t)file.st_size, patterns) && is_new) {
        (void)unlinkat(dir_fd, MSY_GIT_IGNORE_NAME, 0);
    }
    (void)flock(fd, LOCK_UN); /* A forked child may have the descriptor. */
    (void)close(fd);
}

static bool git_is_in_repository(int dir_fd)
{
    char path[3 * GIT_DEPTH_MAX + sizeof ".git"];
    for (size_t depth = 0; depth < GIT_DEPTH_MAX; depth++) {
        memcpy(path + 3 * depth, ".git", sizeof ".git");
        if (git_type_of(dir_fd, path) != 0) {
            return true;
        }
        memcpy(path + 3 * depth, "../", sizeof "../");
    }
    return false;
}

void msy_git_hide(const char *folder)
{
    const int fd = open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return;
    }
    git_update(fd, fd, git_node_patterns);
    if (git_type_of(fd, "content") == S_IFLNK) {
        const int content_fd = openat(fd, "content", O_PATH | O_DIRECTORY | O_CLOEXEC);
        git_update(fd, fd, git_link_patterns);
        /* It holds no key, and programs of earlier releases expect only spaces in it. */
        if (content_fd >= 0 && git_is_in_repository(content_fd)) {
            git_update(fd, content_fd, git_content_patterns);
        }
        msy_fs_close(content_fd);
    }
    (void)close(fd);
}
