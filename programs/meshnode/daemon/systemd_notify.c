/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the sd_notify() protocol without linking libsystemd. */
#include "daemon/systemd_notify.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

bool notify_send(const char *state)
{
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    if (path == NULL || path[0] == '\0') {
        return true;
    }
    size_t len = strlen(path);
    if ((path[0] != '/' && path[0] != '@') || len >= sizeof address.sun_path) {
        return false;
    }
    memcpy(address.sun_path, path, len);
    if (path[0] == '@') {
        address.sun_path[0] = '\0'; /* Linux abstract socket namespace. */
    }
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return false;
    }
    socklen_t address_len = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len);
    const int flags = strcmp(state, "WATCHDOG=1") == 0 ? MSG_DONTWAIT : 0; /* It is repeated. */
    ssize_t sent = sendto(fd, state, strlen(state), MSG_NOSIGNAL | flags,
                          (const struct sockaddr *)&address, address_len);
    (void)close(fd);
    return sent == (ssize_t)strlen(state);
}
