/* SPDX-License-Identifier: Apache-2.0 */
/* Creates or replaces the file of 'get --file' atomically. */
#include "files/output_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli.h"
#include "fs/fs.h"
#include "home_paths.h"

/* The named temporary file that a signal must delete, or NULL. */
static const char *volatile output_unfinished;

static void output_on_signal(int number)
{
    const char *path = output_unfinished;
    if (path != NULL) {
        (void)unlink(path);
    }
    (void)signal(number, SIG_DFL);
    (void)raise(number);
}

static int output_create(struct output_file *file, const char *directory, mode_t mode)
{
    static const int signals[] = {SIGINT, SIGTERM, SIGHUP};
    if (asprintf(&file->temporary, "%s/.meshnode-%d-%" PRIu64, directory, (int)getpid(),
                 monotonic_ms()) < 0) {
        file->temporary = NULL;
        return -1;
    }
    int fd = access("/proc/self/fd", F_OK) == 0
                 ? open(directory, O_TMPFILE | O_WRONLY | O_CLOEXEC, mode)
                 : -1;
    if (fd < 0) {
        fd = open(file->temporary, O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, mode);
        file->named = fd >= 0;
    }
    for (size_t i = 0; file->named && i < sizeof signals / sizeof signals[0]; i++) {
        output_unfinished = file->temporary;
        if (signal(signals[i], output_on_signal) == SIG_IGN) {
            (void)signal(signals[i], SIG_IGN);
        }
    }
    return fd;
}

int output_file_begin(struct output_file *file, const char *path)
{
    struct stat old;
    const bool exists = stat(path, &old) == 0;
    *file = (struct output_file){.path = NULL};
    if (exists && !S_ISREG(old.st_mode)) {
        errno = EEXIST;
        return -1;
    }
    if (exists ? access(path, W_OK) != 0 : errno != ENOENT || path[strlen(path) - 1] == '/') {
        return -1;
    }
    file->path = exists ? path_resolve(path) : strdup(path);
    char *copy = file->path != NULL ? strdup(file->path) : NULL;
    const int fd = copy != NULL ? output_create(file, dirname(copy), exists ? 0600 : 0666) : -1;
    free(copy);
    if (fd >= 0 && exists) {
        /* Keep the permissions, but do not give the old group's to another one. */
        const bool same =
            fchown(fd, old.st_uid, old.st_gid) == 0 || fchown(fd, (uid_t)-1, old.st_gid) == 0;
        (void)fchmod(fd, old.st_mode & (same ? 0777 : 0707)); /* Not all file systems have modes. */
    }
    return fd;
}

bool output_file_finish(struct output_file *file, int fd)
{
    char link[32];
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (ftruncate(fd, lseek(fd, 0, SEEK_CUR)) != 0 || fsync(fd) != 0 ||
        (!file->named &&
         linkat(AT_FDCWD, link, AT_FDCWD, file->temporary, AT_SYMLINK_FOLLOW) != 0)) {
        return false;
    }
    file->named = rename(file->temporary, file->path) != 0;
    /* A directory that this user may write but not read cannot be synced. */
    return !file->named && (msy_fs_sync_parent(file->path) == 0 || errno == EACCES);
}

void output_file_fini(struct output_file *file)
{
    if (file->named) {
        (void)unlink(file->temporary);
    }
    output_unfinished = NULL;
    free(file->temporary);
    free(file->path);
}
