/* SPDX-License-Identifier: Apache-2.0 */
/* Connects to the owner of a folder, sends it requests, and decides when one may be sent again. */
#include "ipc/client.h"

#include <errno.h>
#include <poll.h>

#include "base/close_on_fork.h"
#include "base/interrupt.h"

/* Maximum time to wait for the owner to answer a query, and for it to answer a commit. An owner
 * that takes longer is stopped or its disk hangs. */
#define MSY_CLIENT_QUERY_MS_MAX 10000u
#define MSY_CLIENT_COMMIT_MS_MAX 60000u
/* Maximum time for which closing a node waits for the answer to a commit. */
#define MSY_CLIENT_CLOSE_MS_MAX 2000u
/* Maximum number of notifications that are relayed at a time. */
#define MSY_CLIENT_NOTICES_MAX 256

enum {
    CLIENT_SLICE_MS = 100, /* Interval at which a blocked call checks whether it must end. */
    CLIENT_RETRY_MS = 20,
    CLIENT_WAIT_MS = 250 /* Duration of one request of a wait. */
};

struct client_link {
    struct msy_share_link link; /* Must be the first member. */
    meshsync_node *node;
    uint64_t deadline_ms;
    bool commits; /* True for the writer's connection, on which calls cannot be interrupted. */
    const struct msy_client_call *call; /* The call in progress if it polls, or NULL. */
    meshsync_status polled;             /* The result of its last poll. */
};

struct msy_client {
    uint8_t store[MSY_SHARE_STORE_BYTES];
    struct client_link commits; /* Used by the thread that runs the writer's batch. */
    struct client_link notices; /* Used by msy_client_relay_notices(). */
    struct client_link queries; /* Used by the thread that has set `querying`. */
    atomic_bool querying;
};

/* ---- Connections ---- */

static meshsync_status client_wait(struct msy_share_link *link, short events)
{
    struct client_link *own = (struct client_link *)(void *)link;
    struct pollfd polled = {.fd = link->fd, .events = events};
    while (poll(&polled, 1, CLIENT_SLICE_MS) <= 0) {
        const uint64_t now_ms = msy_clock_mono_ms();
        const bool closing = msy_progress_closing(&own->node->progress);
        if (!own->commits && (closing || msy_interrupt_poll(NULL) != MESHSYNC_OK)) {
            return MESHSYNC_E_CANCELLED;
        }
        if (own->call != NULL && (own->polled = own->call->poll(own->call->user)) != MESHSYNC_OK) {
            return MESHSYNC_E_CANCELLED;
        }
        if (now_ms >= own->deadline_ms) {
            /* This process may itself have been stopped, so look once more. */
            return poll(&polled, 1, 0) > 0 ? MESHSYNC_OK : MESHSYNC_E_TIMEOUT;
        }
        if (closing && own->deadline_ms > now_ms + MSY_CLIENT_CLOSE_MS_MAX) {
            own->deadline_ms = now_ms + MSY_CLIENT_CLOSE_MS_MAX;
        }
    }
    return MESHSYNC_OK;
}

static void client_link_init(struct client_link *own, meshsync_node *node)
{
    *own = (struct client_link){.node = node};
    msy_share_link_init(&own->link, &node->alloc, client_wait);
}

/* Reports that no owner took a request. `why` is the failure of the last attempt. */
static meshsync_status client_unreachable(const meshsync_node *node, meshsync_status why,
                                          meshsync_error *error)
{
    char owner[MSY_OWNER_TEXT_BYTES];
    if (why == MESHSYNC_E_CANCELLED || why == MESHSYNC_E_NO_MEMORY) {
        return msy_fail(error, why, "%s", meshsync_strerror(why));
    }
    if (!msy_node_name_owner(node, owner)) {
        return msy_fail(error, MESHSYNC_E_UNREACHABLE,
                        "no process owns %.120s: start one, such as 'meshnode run'",
                        node->options.path);
    }
    if (why == MESHSYNC_E_PERMISSION) {
        return msy_fail(error, why, "%s owns %.100s as another user: run as that user or as root",
                        owner, node->options.path);
    }
    return msy_fail(error, MESHSYNC_E_UNREACHABLE, "%s owns %.100s but %s", owner,
                    node->options.path,
                    why == MESHSYNC_E_TIMEOUT ? "does not answer: resume or end that process"
                    : why == MESHSYNC_E_LIMIT ? "has too many connections: close other clients"
                                              : "does not share it in this network namespace: wait "
                                                "for that process to end, or let it share");
}

static meshsync_status client_status(const struct msy_share_message *reply, meshsync_error *error)
{
    char text[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];
    if (reply->code == MESHSYNC_OK) {
        return MESHSYNC_OK;
    }
    return reply->code < 0 && msy_share_text(reply->text, text, sizeof text)
               ? msy_fail_because(error, (meshsync_status)reply->code, (uint8_t)reply->b, "%s",
                                  text)
               : msy_fail(error, MESHSYNC_E_PROTOCOL, "the owner's reply is malformed");
}

static meshsync_status client_connect(struct client_link *own, meshsync_error *error)
{
    const meshsync_node *node = own->node;
    const struct msy_share_message hello = {
        .code = MSY_SHARE_HELLO,
        .a = MSY_SHARE_VERSION,
        .data = msy_bytes(node->client->store, sizeof node->client->store)};
    struct msy_share_message reply;
    int proof_fd = -1;
    own->link.fd = msy_share_connect(node->folder_fd, &proof_fd);
    if (own->link.fd < 0 && errno == EROFS) {
        return msy_fail(
            error, MESHSYNC_E_PERMISSION,
            "%.120s is mounted read-only: open the node read-only, or use a writable mount",
            node->options.path);
    }
    if (own->link.fd < 0) {
        return errno == EMFILE || errno == ENFILE
                   ? msy_fail_errno(error, MESHSYNC_E_RESOURCE, errno, "connecting to the owner")
                   : client_unreachable(node,
                                        errno == EACCES   ? MESHSYNC_E_PERMISSION
                                        : errno == EAGAIN ? MESHSYNC_E_TIMEOUT
                                                          : MESHSYNC_E_UNREACHABLE,
                                        error);
    }
    own->deadline_ms = msy_clock_mono_ms() + MSY_CLIENT_QUERY_MS_MAX;
    meshsync_status status = msy_share_send(&own->link, &hello, proof_fd);
    msy_inherit_close(proof_fd);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_UNREACHABLE) {
        status = msy_share_receive(&own->link, &reply); /* A refusal may precede the request. */
    }
    if (status == MESHSYNC_OK && reply.code == MSY_SHARE_GOODBYE) {
        status = reply.a == (uint64_t)-MESHSYNC_E_PERMISSION ? MESHSYNC_E_PERMISSION
                 : reply.a == (uint64_t)-MESHSYNC_E_LIMIT    ? MESHSYNC_E_LIMIT
                                                             : MESHSYNC_E_UNREACHABLE;
    }
    status = status == MESHSYNC_OK ? client_status(&reply, error)
                                   : client_unreachable(node, status, error);
    if (status != MESHSYNC_OK) {
        msy_share_link_close(&own->link);
    }
    return status;
}

/* Connects if necessary. Waits for an owner until `until_ms`. */
static meshsync_status client_reach(struct client_link *own, uint64_t until_ms,
                                    meshsync_error *error)
{
    meshsync_status status = own->link.fd >= 0 ? MESHSYNC_OK : client_connect(own, error);
    while (status == MESHSYNC_E_UNREACHABLE && msy_clock_mono_ms() < until_ms &&
           msy_progress_sleep(&own->node->progress, CLIENT_RETRY_MS)) {
        if (own->call != NULL && own->call->until_ms != 0 &&
            msy_clock_mono_ms() >= own->call->until_ms) {
            return msy_fail(
                error, MESHSYNC_E_TIMEOUT,
                "timed out: no process shares %.120s: start one, such as 'meshnode run'",
                own->node->options.path);
        }
        status = own->commits ? MESHSYNC_OK : msy_interrupt_poll(error);
        status = status == MESHSYNC_OK ? client_connect(own, error) : status;
    }
    return status;
}

meshsync_status msy_client_await_owner(meshsync_node *node, meshsync_error *error)
{
    const uint64_t until_ms = msy_clock_after(msy_clock_mono_ms(), node->options.busy_wait_ms);
    meshsync_status status = MESHSYNC_OK;
    int32_t pid = 0;
    while (status == MESHSYNC_OK && !msy_store_find_writer(node->folder_fd, &pid)) {
        status =
            msy_clock_mono_ms() < until_ms && msy_progress_sleep(&node->progress, CLIENT_RETRY_MS)
                ? msy_interrupt_poll(error)
                : client_unreachable(node, MESHSYNC_E_UNREACHABLE, error);
    }
    return status;
}

/* ---- Requests ---- */

/* True for a request that must not be executed twice. */
static bool client_changes(int32_t op)
{
    return op == MSY_SHARE_BATCH || op == MSY_SHARE_CREATE || op == MSY_SHARE_JOIN ||
           op == MSY_SHARE_LEAVE || op == MSY_SHARE_BACKUP;
}

static uint64_t client_answer_ms(int32_t op)
{
    if (op == MSY_SHARE_LEAVE || op == MSY_SHARE_BACKUP || op == MSY_SHARE_ROUND ||
        op == MSY_SHARE_COMPACT) {
        return UINT64_MAX; /* These take as long as the data requires. */
    }
    return client_changes(op) || op == MSY_SHARE_SPACE_RELAY || op == MSY_SHARE_FILES
               ? MSY_CLIENT_COMMIT_MS_MAX
               : MSY_CLIENT_QUERY_MS_MAX;
}

/* Sends a request and receives its reply. The request is sent to a new owner only if the old one
 * certainly did not execute it, or if executing it twice is harmless. */
static meshsync_status client_exchange(struct client_link *own,
                                       const struct msy_share_message *request, int fd,
                                       struct msy_share_message *reply, meshsync_error *error)
{
    const meshsync_node *node = own->node;
    const bool at_once = request->code == MSY_SHARE_OWNER || request->code == MSY_SHARE_NOTICE;
    const uint64_t until_ms =
        msy_clock_after(msy_clock_mono_ms(), at_once ? 0 : node->options.busy_wait_ms);
    for (;;) {
        const bool reused = own->link.fd >= 0;
        meshsync_status status = client_reach(own, until_ms, error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        own->deadline_ms = own->call != NULL ? UINT64_MAX
                                             : msy_clock_after(msy_clock_mono_ms(),
                                                               client_answer_ms(request->code));
        status = msy_share_send(&own->link, request, fd);
        const bool sent = status == MESHSYNC_OK;
        status = sent ? client_wait(&own->link, POLLIN) : status;
        status = status == MESHSYNC_OK ? msy_share_receive(&own->link, reply) : status;
        if (status == MESHSYNC_OK && reply->code != MSY_SHARE_GOODBYE) {
            return MESHSYNC_OK;
        }
        msy_share_link_close(&own->link);
        if (sent && status != MESHSYNC_OK && status != MESHSYNC_E_CANCELLED &&
            (client_changes(request->code) ||
             (request->code == MSY_SHARE_FILES && request->b != 0))) {
            return msy_fail(error, MESHSYNC_E_IO,
                            "the owner of %.100s %s, so the write may or may not have been made: "
                            "read the data before you repeat it",
                            node->options.path,
                            status == MESHSYNC_E_TIMEOUT ? "did not answer in time"
                                                         : "ended before it answered");
        }
        if ((status != MESHSYNC_OK && status != MESHSYNC_E_UNREACHABLE) ||
            (!reused && msy_clock_mono_ms() >= until_ms)) {
            return client_unreachable(node, status, error);
        }
    }
}

meshsync_status msy_client_call(meshsync_node *node, struct msy_client_call *call,
                                meshsync_error *error)
{
    struct msy_client *client = node->client;
    struct msy_share_message reply;
    struct client_link extra;
    if (msy_progress_enter(&node->progress) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing");
    }
    client_link_init(&extra, node);
    /* A request may block, so concurrent requests each need a connection. */
    struct client_link *own = atomic_exchange(&client->querying, true) ? &extra : &client->queries;
    own->call = call->poll != NULL ? call : NULL;
    own->polled = MESHSYNC_OK;
    meshsync_status status =
        client_exchange(own, &call->request, call->fd != NULL ? *call->fd : -1, &reply, error);
    own->call = NULL;
    if (own->polled == MESHSYNC_E_TIMEOUT) {
        status =
            msy_fail(error, own->polled, "timed out: a peer or the node's owner does not answer");
    }
    status = status == MESHSYNC_OK ? client_status(&reply, error) : status;
    if (status == MESHSYNC_OK && reply.data.len > call->result_size) {
        status = msy_fail(error, MESHSYNC_E_PROTOCOL, "the owner's reply is malformed");
    }
    if (status == MESHSYNC_OK && reply.data.len > 0) {
        memcpy(call->result, reply.data.data, reply.data.len);
        msy_wipe(own->link.in.data, own->link.in.len); /* The reply may contain a key. */
    }
    call->space = status == MESHSYNC_OK ? reply.space : 0;
    msy_share_link_close(&extra.link);
    if (own != &extra) {
        atomic_store(&client->querying, false);
    }
    msy_progress_leave(&node->progress);
    return status;
}

meshsync_status msy_client_wait(meshsync_node *node, struct msy_share_message request,
                                uint64_t deadline_ms, meshsync_error *error)
{
    struct msy_client_call call = {.request = request};
    meshsync_error inner;
    for (;;) {
        const uint64_t now_ms = msy_clock_mono_ms();
        const uint64_t left_ms = deadline_ms > now_ms ? deadline_ms - now_ms : 0;
        call.request.a = left_ms < CLIENT_WAIT_MS ? left_ms : CLIENT_WAIT_MS;
        const meshsync_status status = msy_client_call(node, &call, &inner);
        if (status != MESHSYNC_E_TIMEOUT || left_ms <= CLIENT_WAIT_MS) {
            return status == MESHSYNC_OK
                       ? status
                       : msy_fail_from(error, status, &inner, "%s", inner.message);
        }
    }
}

meshsync_status msy_client_forward(meshsync_node *node, const struct msy_replica_event *events,
                                   uint32_t count,
                                   void (*done)(void *user, const struct msy_replica_effect *),
                                   void *user, meshsync_error *error)
{
    struct msy_share_message reply = {.code = MESHSYNC_OK};
    struct msy_cursor in;
    struct msy_buf data;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_init(&data, &node->alloc, MSY_SHARE_MESSAGE_BYTES_MAX);
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = msy_share_put_event(&data, &events[i]);
    }
    if (status == MESHSYNC_OK) {
        const struct msy_share_message request = {
            .code = MSY_SHARE_BATCH, .a = count, .data = msy_buf_bytes(&data)};
        status = client_exchange(&node->client->commits, &request, -1, &reply, error);
    }
    msy_buf_fini(&data);
    status = status == MESHSYNC_OK ? client_status(&reply, error) : status;
    (void)atomic_fetch_add(&node->schema_generation, 1);
    msy_cursor_init(&in, reply.data);
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        struct msy_replica_effect effect = {.type = MSY_REPLICA_DONE, .id = events[i].id};
        if (msy_share_get_answer(&in, &effect)) {
            done(user, &effect);
        } else {
            status = msy_fail(error, MESHSYNC_E_IO,
                              "the owner's reply is malformed, so the write may or may not have "
                              "been made: read the data before you repeat it");
        }
    }
    return status;
}

void msy_client_relay_notices(meshsync_node *node)
{
    static const struct msy_share_message request = {.code = MSY_SHARE_NOTICE};
    struct client_link *own = &node->client->notices;
    struct msy_share_message reply;
    struct msy_notice notice;
    char text[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];
    (void)pthread_mutex_lock(&node->notices.lock);
    const bool wanted = node->notices.first != NULL;
    (void)pthread_mutex_unlock(&node->notices.lock);
    if (!wanted) {
        msy_share_link_close(&own->link);
        return;
    }
    for (int i = 0; i < MSY_CLIENT_NOTICES_MAX &&
                    client_exchange(own, &request, -1, &reply, NULL) == MESHSYNC_OK &&
                    reply.code == MESHSYNC_OK && reply.data.len == sizeof notice;
         i++) {
        memcpy(&notice, reply.data.data, sizeof notice);
        notice.collection[sizeof notice.collection - 1] = '\0';
        notice.component = NULL;
        notice.message =
            reply.a != 0 && msy_share_text(reply.text, text, sizeof text) ? text : NULL;
        if (notice.version_len <= sizeof notice.version) {
            msy_notices_post(&node->notices, &notice);
        }
    }
}

/* ---- Opening and closing ---- */

meshsync_status msy_client_open(meshsync_node *node, meshsync_error *error)
{
    struct msy_client *client = (struct msy_client *)msy_new(&node->alloc, sizeof *client);
    if (client == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    node->client = client;
    client_link_init(&client->commits, node);
    client_link_init(&client->notices, node);
    client_link_init(&client->queries, node);
    meshsync_status status = msy_share_store_id(node, node->folder_fd, client->store, error);
    if (status == MESHSYNC_OK) {
        status =
            client_reach(&client->commits,
                         msy_clock_after(msy_clock_mono_ms(), node->options.busy_wait_ms), error);
    }
    client->commits.commits = true;
    return status;
}

void msy_client_close(meshsync_node *node)
{
    struct msy_client *client = node->client;
    if (client != NULL) {
        msy_share_link_close(&client->commits.link);
        msy_share_link_close(&client->notices.link);
        msy_share_link_close(&client->queries.link);
        msy_free(&node->alloc, client, sizeof *client);
        node->client = NULL;
    }
}
