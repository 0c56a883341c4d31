/* SPDX-License-Identifier: Apache-2.0 */
/* Checks whether Git tracks the node's key or store. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "doctor/checks.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "node/git_ignore.h"
#include "node/git_run.h"

enum { GIT_READ_BYTES_MAX = 1 << 20 }; /* The library adds nothing to a longer .gitignore. */

struct git_file {
    char *text; /* Owned, also after a failure. It ends with a zero. */
    size_t len;
};

/* Returns 0 or an errno value. */
static int git_read(int dir_fd, const char *name, struct git_file *file)
{
    struct stat found;
    int failure = 0;
    const int fd = openat(dir_fd, name, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &found) != 0) {
        failure = errno;
    } else if (!S_ISREG(found.st_mode) || found.st_size > GIT_READ_BYTES_MAX) {
        failure = S_ISREG(found.st_mode) ? EFBIG : EBADMSG;
    } else {
        file->text = calloc((size_t)found.st_size + 1, 1);
        failure = file->text != NULL
                      ? msy_fs_read(fd, file->text, (size_t)found.st_size, &file->len)
                      : ENOMEM;
    }
    msy_fs_close(fd);
    return failure;
}

static void git_report(struct report *report, struct finding_origin origin, const char *top,
                       const char *path, int folder_len)
{
    char folder[PATH_MAX + sizeof "./"];
    (void)snprintf(folder, sizeof folder, "./%.*s", folder_len, path);
    origin.dir = top;
    origin.file = folder;
    report_add(report, &origin, FINDING_KEY_IN_GIT, NULL, "Git tracks the node's %s in %s",
               strcmp(path + folder_len, "data.mdb") == 0 ? "store" : "secret key", top);
    report_evidence(report, "the index lists %s, and .gitignore does not apply to tracked files",
                    path);
    report_evidence(report,
                    "untrack the key and the node's other files; earlier commits keep them");
    report_evidence(report,
                    "if such a commit has left this machine, its readers can act as this "
                    "device: stop the node, run 'meshnode key rotate', and follow its steps");
    report_evidence(report,
                    "a founder without a recovery key must instead share its data from a new node");
}

/* Returns false if `top` is not the top of a repository. */
static bool git_check_top(struct report *report, struct finding_origin origin, const char *top,
                          const char *path)
{
    bool tracks = false;
    char store[PATH_MAX + sizeof "data.mdb"];
    const int folder_len = (int)(strlen(path) - strlen("identity.key"));
    const int top_fd = open(top, O_PATH | O_DIRECTORY | O_CLOEXEC);
    const int git_fd = top_fd >= 0 ? msy_git_open(top_fd) : -1;
    const int failure = git_fd >= 0 ? 0 : errno;
    meshsync_error error = {0};
    msy_fs_close(top_fd);
    msy_fs_close(git_fd);
    if (failure == ENOENT) {
        return false;
    }
    meshsync_status status =
        failure == 0 ? msy_git_tracks(top, path, &tracks, &error) : MESHSYNC_E_IO;
    if (status == MESHSYNC_OK && !tracks) {
        (void)snprintf(store, sizeof store, "%.*sdata.mdb", folder_len, path);
        path = store;
        status = msy_git_tracks(top, path, &tracks, &error);
    }
    if (status != MESHSYNC_OK) {
        report_note(report, "cannot tell whether Git tracks %s in %s: %s", path, top,
                    failure != 0 ? strerror(failure) : error.message);
    } else if (tracks) {
        git_report(report, origin, top, path, folder_len);
    }
    return true;
}

/* The library does not fail if it cannot write the patterns. Git follows no link to them. */
static void git_check_patterns(struct report *report, const char *dir)
{
    struct git_file file = {0};
    struct stat found;
    const int fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0 && fstatat(fd, ".gitignore", &found, AT_SYMLINK_NOFOLLOW) == 0 &&
        S_ISREG(found.st_mode)) {
        (void)git_read(fd, ".gitignore", &file); /* A failure leads to the note. */
    }
    bool is_listed = false;
    for (char *rest = file.text, *line; (line = strsep(&rest, "\r\n")) != NULL;) {
        is_listed = is_listed || strcmp(line, "/identity.key") == 0 || strcmp(line, "*") == 0;
    }
    if (!is_listed) {
        report_note(report,
                    "'git add' may stage the node's secret key: make %s/.gitignore a writable "
                    "regular file, and restart the node",
                    dir);
    }
    free(file.text);
    msy_fs_close(fd);
}

void check_git(struct report *report, struct finding_origin origin)
{
    char top[PATH_MAX], key[PATH_MAX + sizeof "/identity.key"];
    bool is_in_repository = false;
    if (msy_fs_realpath(origin.dir, top) == NULL) {
        return; /* Other checks report a directory that is gone. */
    }
    (void)snprintf(key, sizeof key, "%s/identity.key", top[1] != '\0' ? top : "");
    /* An outer repository may have added the key before an inner one was created. */
    for (size_t len = strlen(key); len-- > 0;) {
        if (key[len] == '/') {
            top[len > 0 ? len : 1] = '\0';
            is_in_repository |= git_check_top(report, origin, top, key + len + 1);
        }
    }
    if (is_in_repository) {
        git_check_patterns(report, origin.dir);
    }
}
