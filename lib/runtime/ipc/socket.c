/* SPDX-License-Identifier: Apache-2.0 */
/* Creates and finds the commit socket through its address file. */
#include "ipc/socket.h"

#include <errno.h>
#include <fcntl.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/close_on_fork.h"
#include "fs/fs.h"
#include "node/common.h"

enum { SOCKET_RANDOM_BYTES = 16, SOCKET_BACKLOG = 256 };

static int socket_registered(int fd)
{
    const int errno_value = errno;
    msy_inherit_register(fd);
    errno = errno_value;
    return fd;
}

/* Closes a descriptor without changing errno, and returns -1. */
static int socket_discard(int fd)
{
    const int errno_value = errno;
    msy_inherit_close(fd);
    errno = errno_value;
    return -1;
}

/* Any user can bind any abstract address, and a stale one is known to all. */
static bool socket_is_trusted(int fd, const struct stat *file)
{
    struct ucred peer;
    socklen_t len = sizeof peer;
    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &len) != 0) {
        return false;
    }
    errno = ECONNREFUSED;
    return peer.uid == file->st_uid || peer.uid == geteuid() || peer.uid == 0;
}

/* An abstract address includes the file's inode, so that a copy of the folder does not lead here.
 * If `folder_fd` is not -1, the address is the socket file in that folder. */
static int socket_open(int file_fd, int folder_fd, bool listening)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    char random[2 * SOCKET_RANDOM_BYTES + 1] = "";
    struct stat file;
    if (fstat(file_fd, &file) != 0 || pread(file_fd, random, sizeof random - 1, 0) < 0) {
        return -1;
    }
    /* The folder's path may exceed the 107 bytes of an address, but its descriptor's does not. */
    const int name_len =
        folder_fd >= 0
            ? snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d/%s", folder_fd,
                       MSY_SHARE_SOCKET_FILE)
            : snprintf(address.sun_path + 1, sizeof address.sun_path - 1, "meshsync/%llx/%llx/%s",
                       (unsigned long long)file.st_dev, (unsigned long long)file.st_ino, random);
    const socklen_t len =
        (socklen_t)offsetof(struct sockaddr_un, sun_path) + 1 + (socklen_t)name_len;
    const struct sockaddr *plain = (const struct sockaddr *)&address;
    const int fd =
        socket_registered(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    const bool good =
        fd >= 0 && (listening ? bind(fd, plain, len) == 0 && listen(fd, SOCKET_BACKLOG) == 0
                              : connect(fd, plain, len) == 0 && socket_is_trusted(fd, &file));
    return good ? fd : socket_discard(fd);
}

bool msy_share_unlink(int folder_fd)
{
    return (unlinkat(folder_fd, MSY_SHARE_SOCKET_FILE, 0) == 0 || errno == ENOENT) &&
           (unlinkat(folder_fd, MSY_SHARE_ADDRESS_FILE, 0) == 0 || errno == ENOENT);
}

int msy_share_listen(int folder_fd, bool as_file, const struct msy_entropy *entropy)
{
    uint8_t random[SOCKET_RANDOM_BYTES];
    char text[2 * SOCKET_RANDOM_BYTES + 1];
    /* The caller holds the writer lock, so existing files are stale. */
    if (!msy_share_unlink(folder_fd)) {
        return -1;
    }
    const int file_fd = socket_registered(
        openat(folder_fd, MSY_SHARE_ADDRESS_FILE, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (file_fd < 0) {
        return -1;
    }
    msy_fs_match_owner(folder_fd, MSY_SHARE_ADDRESS_FILE);
    /* The random part keeps other users from taking the address first. On a full disk, the file
     * stays empty, so that clients can still connect and delete data. */
    entropy->fill(entropy->user, random, sizeof random);
    msy_hex_encode(text, random, sizeof random);
    const bool named =
        pwrite(file_fd, text, sizeof text - 1, 0) >= 0 || errno == ENOSPC || errno == EDQUOT;
    const int fd = named ? socket_open(file_fd, as_file ? folder_fd : -1, true) : -1;
    if (fd >= 0 && as_file) { /* The owner also checks each client's user and proof. */
        (void)fchmodat(folder_fd, MSY_SHARE_SOCKET_FILE, 0600, 0);
    }
    (void)socket_discard(file_fd);
    return fd;
}

int msy_share_connect(int folder_fd, int *proof_fd)
{
    *proof_fd = socket_registered(
        openat(folder_fd, MSY_SHARE_ADDRESS_FILE, O_RDWR | O_NOFOLLOW | O_CLOEXEC));
    int fd = *proof_fd >= 0 ? socket_open(*proof_fd, folder_fd, false) : -1;
    if (*proof_fd >= 0 && fd < 0 && (errno == ENOENT || errno == ECONNREFUSED)) {
        fd = socket_open(*proof_fd, -1, false);
    }
    *proof_fd = fd >= 0 ? *proof_fd : socket_discard(*proof_fd);
    return fd;
}

bool msy_share_proves_access(int folder_fd, int proof_fd)
{
    struct stat own;
    struct stat passed;
    return proof_fd >= 0 && (fcntl(proof_fd, F_GETFL) & O_ACCMODE) == O_RDWR &&
           fstat(proof_fd, &passed) == 0 &&
           fstatat(folder_fd, MSY_SHARE_ADDRESS_FILE, &own, AT_SYMLINK_NOFOLLOW) == 0 &&
           own.st_dev == passed.st_dev && own.st_ino == passed.st_ino;
}
