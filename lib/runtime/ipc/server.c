/* SPDX-License-Identifier: Apache-2.0 */
/* Accepts the connections of client processes, checks who they are, and runs a thread for each. */
#include "ipc/server.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/close_on_fork.h"
#include "ipc/requests.h"
#include "node/folder_check.h"

/* Maximum number of connections. A client has one for its commits, and one for each of its threads
 * that is waiting for a peer or making a query. */
#define MSY_SHARE_CONNECTIONS_MAX 256u
/* Interval between attempts to create the socket on a full disk, or to accept a connection while
 * the process is out of descriptors. */
#define MSY_SHARE_RETRY_MS 500

struct share_connection {
    struct msy_share_session session; /* Must be the first member. */
    struct share_connection *next;
    struct msy_share *share;
    pthread_t thread;
    atomic_bool ended;
};

struct msy_share {
    meshsync_node *node;
    int folder_fd;
    int listen_fd; /* -1 while the disk is too full for the address file. */
    int wake_fd;   /* An eventfd that wakes the accepting thread. */
    int stop_fd;   /* An eventfd that stays readable once the threads must end. */
    bool containers;
    atomic_bool stopping;
    uint8_t store[MSY_SHARE_STORE_BYTES];
    pthread_t thread;
    /* Only the accepting thread uses the list of connections. */
    struct share_connection *connections;
    uint32_t connections_count;
};

/* ---- A connection ---- */

static meshsync_status share_wait(struct msy_share_link *link, short events)
{
    const struct share_connection *connection = (struct share_connection *)(void *)link;
    struct pollfd polled[2] = {{.fd = link->fd, .events = events},
                               {.fd = connection->share->stop_fd, .events = POLLIN}};
    if (poll(polled, 2, -1) < 0 && errno != EINTR) {
        return MESHSYNC_E_RESOURCE;
    }
    return polled[1].revents != 0 ? MESHSYNC_E_CANCELLED : MESHSYNC_OK;
}

static meshsync_status share_never_wait(struct msy_share_link *link, short events)
{
    (void)link;
    (void)events;
    return MESHSYNC_E_CANCELLED;
}

/* Ends a connection on which every executed request has been answered. */
static void share_goodbye(struct msy_share_link *link, meshsync_status reason)
{
    const struct msy_share_message goodbye = {.code = MSY_SHARE_GOODBYE, .a = (uint64_t)-reason};
    link->wait = share_never_wait;
    (void)msy_share_send(link, &goodbye, -1); /* The client may have gone. */
}

static void *share_serve(void *user)
{
    struct share_connection *connection = (struct share_connection *)user;
    struct msy_share *share = connection->share;
    struct msy_share_session *session = &connection->session;
    struct msy_share_message request;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        /* Sleep first: a client sends its next request only after it has read the last reply. */
        status = share_wait(&session->link, POLLIN);
        if (status == MESHSYNC_OK) {
            status = msy_share_receive(&session->link, &request);
        }
        if (status == MESHSYNC_OK) {
            status = msy_share_execute(session, &request);
        } else {
            share_goodbye(&session->link, status);
        }
    }
    (void)shutdown(session->link.fd, SHUT_RDWR); /* A forked child may still hold the socket. */
    msy_share_session_fini(session);
    atomic_store(&connection->ended, true);
    (void)eventfd_write(share->wake_fd, 1);
    return NULL;
}

/* ---- Accepting ---- */

static meshsync_status share_admit(const struct msy_share *share, int fd)
{
    struct ucred peer;
    socklen_t len = sizeof peer;
    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &len) != 0 ||
        (peer.uid != 0 && peer.uid != geteuid())) {
        return MESHSYNC_E_PERMISSION;
    }
    return share->connections_count < MSY_SHARE_CONNECTIONS_MAX ? MESHSYNC_OK : MESHSYNC_E_LIMIT;
}

/* Starts a thread for a new connection. On success, the thread owns the socket. */
static meshsync_status share_add(struct msy_share *share, int fd)
{
    struct msy_alloc *alloc = &share->node->alloc;
    struct share_connection *connection =
        (struct share_connection *)msy_new(alloc, sizeof *connection);
    if (connection == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    connection->share = share;
    msy_share_session_init(&connection->session, share->node, share->store);
    connection->session.folder_fd = share->folder_fd;
    connection->session.link.wait = share_wait;
    connection->session.link.fd = fd;
    const meshsync_status status = msy_thread_start(&connection->thread, "meshsync-serve", false,
                                                    share_serve, connection, NULL);
    if (status != MESHSYNC_OK) {
        msy_free(alloc, connection, sizeof *connection);
        return status;
    }
    connection->next = share->connections;
    share->connections = connection;
    share->connections_count += 1;
    return MESHSYNC_OK;
}

/* Returns false if the process lacks the resources to accept a connection. */
static bool share_accept(struct msy_share *share)
{
    const int fd = accept4(share->listen_fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (fd < 0) {
        return errno == EAGAIN || errno == EINTR || errno == ECONNABORTED;
    }
    msy_inherit_register(fd);
    meshsync_status status = share_admit(share, fd);
    if (status == MESHSYNC_OK) {
        status = share_add(share, fd);
    }
    if (status != MESHSYNC_OK) {
        struct msy_share_link link;
        msy_share_link_init(&link, &share->node->alloc, share_never_wait);
        link.fd = fd;
        share_goodbye(&link, status);
        msy_share_link_close(&link);
    }
    return true;
}

/* Frees the connections that have ended or, if `all` is true, waits for each one to end. */
static void share_reap(struct msy_share *share, bool all)
{
    struct share_connection **at = &share->connections;
    while (*at != NULL) {
        struct share_connection *connection = *at;
        if (all || atomic_load(&connection->ended)) {
            (void)pthread_join(connection->thread, NULL);
            *at = connection->next;
            share->connections_count -= 1;
            msy_free(&share->node->alloc, connection, sizeof *connection);
        } else {
            at = &connection->next;
        }
    }
}

static void *share_main(void *user)
{
    struct msy_share *share = (struct msy_share *)user;
    bool accepting = share->listen_fd >= 0;
    while (!atomic_load(&share->stopping)) {
        struct pollfd polled[2] = {{.fd = accepting ? share->listen_fd : -1, .events = POLLIN},
                                   {.fd = share->wake_fd, .events = POLLIN}};
        eventfd_t count = 0;
        (void)poll(polled, 2, accepting ? -1 : MSY_SHARE_RETRY_MS);
        (void)eventfd_read(share->wake_fd, &count);
        share_reap(share, false);
        if (share->listen_fd < 0) {
            share->listen_fd =
                msy_share_listen(share->folder_fd, share->containers, &share->node->entropy);
        }
        accepting = share->listen_fd >= 0 && share_accept(share);
    }
    if (share->listen_fd >= 0) {
        (void)shutdown(share->listen_fd, SHUT_RDWR);
        msy_inherit_close(share->listen_fd);
        share->listen_fd = -1;
        share_reap(share, true); /* A connection needs the address file to check its client. */
        (void)msy_share_unlink(share->folder_fd); /* Stale files are harmless. */
    }
    return NULL;
}

/* ---- Starting and stopping ---- */

static void share_free(struct msy_share *share)
{
    if (share->listen_fd >= 0) {
        (void)msy_share_unlink(share->folder_fd);
    }
    msy_inherit_close(share->listen_fd);
    msy_inherit_close(share->stop_fd);
    msy_inherit_close(share->wake_fd);
    msy_inherit_close(share->folder_fd);
    msy_free(&share->node->alloc, share, sizeof *share);
}

static int share_registered(int fd)
{
    const int errno_value = errno;
    msy_inherit_register(fd);
    errno = errno_value;
    return fd;
}

static meshsync_status share_open(struct msy_share *share, meshsync_error *error)
{
    meshsync_node *node = share->node;
    const char *folder = node->remember->folder; /* Absolute, unlike options.path. */
    share->listen_fd = -1;
    share->wake_fd = share_registered(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
    share->stop_fd = share_registered(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
    share->folder_fd = share_registered(open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC));
    if (share->wake_fd < 0 || share->stop_fd < 0 || share->folder_fd < 0) {
        return msy_fail_errno(error, MESHSYNC_E_RESOURCE, errno, "cannot share %.160s", folder);
    }
    const meshsync_status status = msy_share_store_id(node, share->folder_fd, share->store, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    share->listen_fd = msy_share_listen(share->folder_fd, share->containers, &share->node->entropy);
    if (share->listen_fd < 0 && errno != ENOSPC && errno != EDQUOT) {
        return msy_fail_errno(error, MESHSYNC_E_IO, errno, "cannot create %.160s/%s", folder,
                              MSY_SHARE_ADDRESS_FILE);
    }
    if (share->listen_fd < 0) {
        msy_log_write(&node->log, MSY_LOG_WARN, "share",
                      "the disk is full: other processes can connect once you free some space");
    }
    return msy_thread_start(&share->thread, "meshsync-share", false, share_main, share, error);
}

meshsync_status msy_share_start(meshsync_node *node, bool containers, meshsync_error *error)
{
    int32_t shares = 0;
    if (!atomic_compare_exchange_strong(&node->shares, &shares, containers ? 2 : 1)) {
        return containers && shares == 1
                   ? msy_fail(error, MESHSYNC_E_STATE,
                              "the node already shares its folder, but not with containers: close "
                              "it and open it again")
                   : MESHSYNC_OK;
    }
    msy_reserve_std_fds();
    struct msy_share *share = (struct msy_share *)msy_new(&node->alloc, sizeof *share);
    meshsync_status status = MESHSYNC_E_NO_MEMORY;
    if (share == NULL) {
        (void)msy_fail(error, status, "out of memory");
    } else {
        share->node = node;
        share->containers = containers;
        status = share_open(share, error);
    }
    if (status != MESHSYNC_OK && share != NULL) {
        share_free(share);
    }
    node->share = status == MESHSYNC_OK ? share : NULL;
    if (status != MESHSYNC_OK) {
        atomic_store(&node->shares, 0);
    }
    return status;
}

void msy_share_stop(meshsync_node *node)
{
    struct msy_share *share = node->share;
    if (share != NULL) {
        atomic_store(&share->stopping, true);
        (void)eventfd_write(share->stop_fd, 1);
        (void)eventfd_write(share->wake_fd, 1);
    }
}

void msy_share_end(meshsync_node *node)
{
    if (node->share != NULL) {
        msy_share_stop(node);
        (void)pthread_join(node->share->thread, NULL);
        share_free(node->share);
        node->share = NULL;
    }
}
