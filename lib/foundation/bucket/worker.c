/* SPDX-License-Identifier: Apache-2.0 */
/* Starts, supervises and replaces a meshnode-s3 process. */
#include "bucket/worker.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/close_on_fork.h"
#include "base/error.h"
#include "base/interrupt.h"
#include "bucket/program.h"

enum {
    WORKER_STARTS_MAX = 3, /* Processes that may end during one request. */
    WORKER_SILENCE_MS_MAX = 24 * BUCKET_HEARTBEAT_MS /* Longer than a name lookup can block. */
};

void msy_bucket_worker_init(struct worker *worker, const struct bucket_url *url)
{
    memset(worker, 0, sizeof *worker);
    worker->socket = worker->memory_fd = -1;
    worker->request.protocol = BUCKET_PROTOCOL;
    worker->request.url = *url;
}

int msy_bucket_worker_stop(struct worker *worker)
{
    int status = 0;
    if (worker->pid != 0) {
        /* If SIGCHLD is ignored, a process that has ended no longer owns its id. */
        if (waitpid(worker->pid, &status, WNOHANG) == 0) {
            (void)kill(worker->pid, SIGKILL);
            while (waitpid(worker->pid, &status, 0) < 0 && errno == EINTR) {
            }
        }
        msy_inherit_close(worker->socket);
    }
    worker->pid = 0;
    worker->socket = -1;
    worker->pending = false;
    return status;
}

void msy_bucket_worker_fini(struct worker *worker)
{
    (void)msy_bucket_worker_stop(worker);
    if (worker->memory != NULL) {
        (void)munmap(worker->memory, worker->memory_bytes);
    }
    if (worker->memory_fd >= 0) {
        (void)close(worker->memory_fd);
    }
}

meshsync_status msy_bucket_worker_reserve(struct worker *worker, uint64_t bytes,
                                          meshsync_error *error)
{
    if (worker->memory != NULL && bytes <= worker->memory_bytes) {
        return MESHSYNC_OK;
    }
    if (bytes > SIZE_MAX / 4) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the transfer is too large for one request");
    }
    /* Only the pages that are used take memory. */
    const size_t size = ((size_t)bytes / BUCKET_PAGE_BYTES + 1) * BUCKET_PAGE_BYTES;
    if (worker->memory_fd < 0) {
        worker->memory_fd = memfd_create("meshnode-s3", MFD_CLOEXEC | MFD_ALLOW_SEALING);
        if (worker->memory_fd == STDIN_FILENO) { /* The child's socket would replace it. */
            worker->memory_fd = fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
            (void)close(STDIN_FILENO);
        }
    }
    const int fd = worker->memory_fd;
    void *memory =
        fd >= 0 && fcntl(fd, F_ADD_SEALS, F_SEAL_SHRINK) == 0 &&
                (lseek(fd, 0, SEEK_END) >= (off_t)size || ftruncate(fd, (off_t)size) == 0)
            ? mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0)
            : MAP_FAILED;
    if (memory == MAP_FAILED) {
        return msy_fail_errno(error, MESHSYNC_E_RESOURCE, errno,
                              "cannot share %zu bytes of memory with meshnode-s3", size);
    }
    if (worker->memory != NULL) {
        (void)munmap(worker->memory, worker->memory_bytes);
    }
    worker->memory = memory;
    worker->memory_bytes = size;
    return MESHSYNC_OK;
}

static uint64_t worker_environment(void)
{
    uint64_t hash = 0;
    for (char **entry = environ; entry != NULL && *entry != NULL; entry++) {
        for (const char *at = *entry; *at != '\0'; at++) {
            hash = (hash ^ (uint8_t)*at) * 0x100000001b3; /* FNV-1a. */
        }
    }
    return hash;
}

/* Returns 0 or an errno. The child watches its socket, because PR_SET_PDEATHSIG would end it with
 * the thread that happened to start it. */
static int worker_spawn(struct worker *worker, char *path, int child_socket)
{
    posix_spawn_file_actions_t actions;
    worker->environment = worker_environment();
    int number = posix_spawn_file_actions_init(&actions);
    if (number == 0) {
        number = posix_spawn_file_actions_adddup2(&actions, child_socket, STDIN_FILENO);
        if (number == 0) {
            number = posix_spawn_file_actions_adddup2(&actions, worker->memory_fd, STDOUT_FILENO);
        }
        if (number == 0) {
            number =
                posix_spawn(&worker->pid, path, &actions, NULL, (char *[]){path, NULL}, environ);
        }
        (void)posix_spawn_file_actions_destroy(&actions);
    }
    return number;
}

static meshsync_status worker_start(struct worker *worker, meshsync_error *error)
{
    char *path = worker->scratch.path;
    int pair[2];
    if (!msy_program_locate("s3", path)) {
        return msy_fail(
            error, MESHSYNC_E_RESOURCE,
            "s3:// URLs need the program meshnode-s3, which is neither beside this program "
            "nor in PATH; install it");
    }
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) != 0) {
        return msy_fail_errno(error, MESHSYNC_E_RESOURCE, errno, "cannot run %.140s", path);
    }
    const int number = worker_spawn(worker, path, pair[1]);
    (void)close(pair[1]);
    if (number != 0) {
        (void)close(pair[0]);
        worker->pid = 0;
        return msy_fail_errno(error, MESHSYNC_E_RESOURCE, number, "cannot run %.140s", path);
    }
    worker->socket = pair[0];
    msy_inherit_register(pair[0]);
    return MESHSYNC_OK;
}

static meshsync_status worker_send(struct worker *worker, meshsync_error *error)
{
    meshsync_status status = msy_bucket_worker_reserve(worker, worker->request.len, error);
    if (status == MESHSYNC_OK && worker->pid == 0) {
        status = worker_start(worker, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* The socket is empty, so this cannot block. If the child has gone, the wait finds out. */
    if (send(worker->socket, &worker->request, sizeof worker->request, MSG_NOSIGNAL) < 0 &&
        errno != EPIPE && errno != ECONNRESET) {
        return msy_fail_errno(error, MESHSYNC_E_RESOURCE, errno, "cannot reach meshnode-s3");
    }
    worker->pending = true;
    return MESHSYNC_OK;
}

void msy_bucket_worker_submit(struct worker *worker)
{
    (void)worker_send(worker, NULL);
}

/* Returns E_END if the process has ended. */
static meshsync_status worker_receive(struct worker *worker, int cancel_fd, meshsync_error *error)
{
    for (int silent_ms = 0;;) {
        char *message = worker->scratch.message;
        struct pollfd fds[] = {{worker->socket, POLLIN, 0}, {cancel_fd, POLLIN, 0}};
        const int ready = poll(fds, 2, BUCKET_INTERRUPT_MS);
        if (ready == 0 && cancel_fd >= 0 && msy_interrupt_poll(error) != MESHSYNC_OK) {
            return MESHSYNC_E_CANCELLED;
        }
        silent_ms = ready == 0 ? silent_ms + BUCKET_INTERRUPT_MS : 0;
        if (ready == 0 && silent_ms < WORKER_SILENCE_MS_MAX) {
            continue;
        }
        if (ready == 0) {
            return msy_fail(error, MESHSYNC_E_TIMEOUT,
                            "meshnode-s3 did not respond for two minutes; try again");
        }
        if (fds[1].revents != 0) {
            return msy_fail(error, MESHSYNC_E_CANCELLED, "the bucket is being closed");
        }
        const ssize_t len =
            ready > 0 ? recv(worker->socket, message, sizeof worker->scratch.message, 0) : -1;
        if (len == 0 || (len < 0 && errno != EINTR)) {
            return MESHSYNC_E_END;
        }
        if (len > 1) {
            return msy_bucket_reply_read(message, (size_t)len, &worker->request, &worker->reply)
                       ? MESHSYNC_OK
                       : msy_fail(
                             error, MESHSYNC_E_IO,
                             "meshnode-s3 belongs to another release than this program; install "
                             "matching ones");
        }
    }
}

meshsync_status msy_bucket_worker_finish(struct worker *worker, int cancel_fd,
                                         meshsync_error *error)
{
    meshsync_status status = MESHSYNC_E_END;
    uint32_t starts = 0;
    int end = 0;
    for (; status == MESHSYNC_E_END && starts < WORKER_STARTS_MAX; starts++) {
        status = worker->pending ? MESHSYNC_OK : worker_send(worker, error);
        if (status == MESHSYNC_OK) {
            status = worker_receive(worker, cancel_fd, error);
        }
        /* The application may have corrected or renewed its credentials meanwhile. */
        if (status == MESHSYNC_OK && worker->reply.error.status != MESHSYNC_OK && starts == 0 &&
            worker->reply.error.status != MESHSYNC_E_NOT_FOUND &&
            worker->environment != worker_environment()) {
            status = MESHSYNC_E_END;
        }
        if (status != MESHSYNC_OK) {
            end = msy_bucket_worker_stop(worker);
            memset(&worker->reply, 0, sizeof worker->reply);
        }
    }
    worker->pending = false;
    worker->reply.retries += starts - 1;
    if (status == MESHSYNC_E_END) {
        return msy_fail(error, MESHSYNC_E_IO,
                        "meshnode-s3 keeps ending, last with %s %d; check its standard error and "
                        "the memory limit",
                        WIFEXITED(end) ? "exit code" : "signal",
                        WIFEXITED(end) ? WEXITSTATUS(end) : WTERMSIG(end));
    }
    if (status == MESHSYNC_OK && worker->reply.error.status != MESHSYNC_OK) {
        return msy_fail(error, worker->reply.error.status, "%s", worker->reply.error.message);
    }
    return status;
}
