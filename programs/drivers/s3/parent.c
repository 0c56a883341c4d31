/* SPDX-License-Identifier: Apache-2.0 */
/* Waits with an eye on meshnode's socket, and sends heartbeats. */
#include "drivers/s3/parent.h"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "bucket/protocol.h"
#include "drivers/common/driver.h"

enum { ORPHAN_SECONDS_MAX = 3 }; /* Enough to abort an upload. */

static int parent_fd = STDIN_FILENO;
static int64_t heartbeat_ms;

enum s3_wait s3_wait(int fd, int ms)
{
    for (const int64_t end_ms = driver_now_ms() + ms;;) {
        const int64_t now_ms = driver_now_ms();
        const int64_t left_ms = end_ms > now_ms ? end_ms - now_ms : 0;
        struct pollfd fds[] = {{parent_fd, 0, 0}, {fd, POLLIN, 0}};
        if (now_ms - heartbeat_ms >= BUCKET_HEARTBEAT_MS) {
            heartbeat_ms = now_ms; /* If the socket is full, meshnode has enough to read. */
            (void)send(parent_fd, "", 1, MSG_DONTWAIT | MSG_NOSIGNAL);
        }
        (void)poll(fds, 2, left_ms < BUCKET_HEARTBEAT_MS ? (int)left_ms : BUCKET_HEARTBEAT_MS);
        if (fds[0].revents != 0) {
            return S3_ORPHANED;
        }
        if (fds[1].revents != 0 || left_ms == 0) {
            return fds[1].revents != 0 ? S3_READABLE : S3_ELAPSED;
        }
    }
}

void s3_outlive_parent(void)
{
    parent_fd = -1;
    (void)alarm(ORPHAN_SECONDS_MAX);
}
