/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes, decodes, sends and receives the messages of the commit socket. */
#include "ipc/protocol.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/close_on_fork.h"
#include "fs/fs.h"
#include "node/common.h"

enum {
    SHARE_LENGTH_BYTES = 4,
    /* Memory for a message is reserved in steps of this size, as its bytes arrive. A connection
     * keeps a buffer up to this size for the next message. */
    SHARE_STEP_BYTES = 256 << 10,
    SHARE_FIRST_BYTES = 4096
};

enum { SHARE_EXPLICIT = 1, SHARE_MASS = 2, SHARE_DRY_RUN = 4, SHARE_CHECKS = 8, SHARE_FLAGS = 15 };

meshsync_status msy_share_store_id(meshsync_node *node, int folder_fd,
                                   uint8_t id[MSY_SHARE_STORE_BYTES], meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct stat file;
    meshsync_bytes value;
    if (fstatat(folder_fd, "data.mdb", &file, 0) != 0) {
        return msy_fail_errno(error, MESHSYNC_E_IO, errno, "%.160s/data.mdb", node->options.path);
    }
    meshsync_status status = msy_node_begin_read(node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_STORE_ID), &value);
    if (status == MESHSYNC_OK && value.len + sizeof(uint64_t) == MSY_SHARE_STORE_BYTES) {
        memcpy(id, value.data, value.len);
        msy_put_be64(id + value.len, file.st_ino);
    } else {
        status = msy_fail(error, MESHSYNC_E_STORE_CORRUPT, "the store's id cannot be read");
    }
    msy_node_end_read(txn);
    return status;
}

/* ---- Connections ---- */

static void share_close_passed(struct msy_share_link *link)
{
    if (msy_fs_is_handle(link->passed_fd)) {
        msy_fs_close(link->passed_fd);
    } else {
        msy_inherit_close(link->passed_fd);
    }
    link->passed_fd = -1;
}

void msy_share_link_init(struct msy_share_link *link, struct msy_alloc *alloc,
                         meshsync_status (*wait)(struct msy_share_link *link, short events))
{
    link->fd = -1;
    link->passed_fd = -1;
    link->wait = wait;
    msy_buf_init(&link->in, alloc, SHARE_LENGTH_BYTES + MSY_SHARE_MESSAGE_BYTES_MAX);
    msy_buf_init(&link->out, alloc, SHARE_LENGTH_BYTES + MSY_SHARE_MESSAGE_BYTES_MAX);
}

static void share_empty(struct msy_buf *buf, size_t keep_bytes)
{
    struct msy_alloc *alloc = buf->alloc;
    const size_t max = buf->max;
    if (buf->cap > keep_bytes) {
        msy_buf_fini(buf);
        msy_buf_init(buf, alloc, max);
    }
    msy_buf_reset(buf);
}

void msy_share_link_close(struct msy_share_link *link)
{
    msy_inherit_close(link->fd);
    share_close_passed(link);
    link->fd = -1;
    link->passed_fd = -1;
    share_empty(&link->in, 0);
    share_empty(&link->out, 0);
}

/* ---- Messages ---- */

static void share_put_bytes(struct msy_buf *out, meshsync_bytes bytes)
{
    (void)msy_buf_append_varint(out, bytes.len);
    (void)msy_buf_append(out, bytes.data, bytes.len);
}

static bool share_get_bytes(struct msy_cursor *in, meshsync_bytes *bytes)
{
    uint64_t len = 0;
    return msy_cursor_varint(in, &len) && len <= msy_cursor_left(in) &&
           msy_cursor_bytes(in, (size_t)len, bytes);
}

bool msy_share_text(meshsync_bytes bytes, char *out, size_t size)
{
    out[0] = '\0';
    if (bytes.len == 0) {
        return true;
    }
    if (bytes.len >= size || memchr(bytes.data, 0, bytes.len) != NULL) {
        return false;
    }
    memcpy(out, bytes.data, bytes.len);
    out[bytes.len] = '\0';
    return true;
}

union share_control {
    char bytes[CMSG_SPACE(sizeof(int))];
    size_t align;
};

static ssize_t share_write(int socket_fd, struct iovec part, int fd)
{
    const struct msghdr header = {.msg_iov = &part, .msg_iovlen = 1};
    return fd >= 0 ? msy_fs_send(fd, socket_fd, part.iov_base, part.iov_len)
                   : sendmsg(socket_fd, &header, MSG_NOSIGNAL);
}

meshsync_status msy_share_send(struct msy_share_link *link, const struct msy_share_message *message,
                               int fd)
{
    struct msy_buf *out = &link->out;
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_be32(out, 0);
    (void)msy_buf_append_be32(out, (uint32_t)message->code);
    (void)msy_buf_append_be32(out, message->space);
    (void)msy_buf_append_varint(out, message->a);
    (void)msy_buf_append_varint(out, message->b);
    share_put_bytes(out, message->text);
    share_put_bytes(out, message->data);
    meshsync_status status = msy_buf_end(out, start);
    if (status == MESHSYNC_OK) {
        msy_put_be32(out->data, (uint32_t)(out->len - SHARE_LENGTH_BYTES));
    }
    for (size_t at = 0; status == MESHSYNC_OK && at < out->len;) {
        const struct iovec rest = {.iov_base = out->data + at, .iov_len = out->len - at};
        const ssize_t n = share_write(link->fd, rest, at == 0 ? fd : -1);
        if (n >= 0) {
            at += (size_t)n;
        } else {
            status = errno == EAGAIN || errno == EINTR ? link->wait(link, POLLOUT)
                                                       : MESHSYNC_E_UNREACHABLE;
        }
    }
    if (out->len > 0 && out->len <= SHARE_STEP_BYTES) {
        msy_wipe(out->data, out->len); /* A message may contain a ticket or a key. */
    }
    share_empty(out, SHARE_STEP_BYTES);
    return status;
}

/* Appends up to `want` bytes to link->in. Keeps the first descriptor that arrives. */
static ssize_t share_read(struct msy_share_link *link, size_t want)
{
    union share_control control = {.bytes = {0}};
    struct cmsghdr rights;
    struct iovec part = {.iov_base = link->in.data + link->in.len, .iov_len = want};
    struct msghdr header = {.msg_iov = &part,
                            .msg_iovlen = 1,
                            .msg_control = control.bytes,
                            .msg_controllen = CMSG_LEN(sizeof(int))};
    int file = -1;
    /* A client may add a file that this process has locked. */
    if (link->in.len == 0 && msy_fs_peek_user(link->fd, &file) != 0) {
        return -1;
    }
    if (file >= 0) {
        share_close_passed(link);
        link->passed_fd = file;
        header.msg_control = NULL;
        header.msg_controllen = 0;
    }
    const ssize_t n = recvmsg(link->fd, &header, MSG_CMSG_CLOEXEC);
    memcpy(&rights, control.bytes, sizeof rights);
    if (n > 0 && rights.cmsg_level == SOL_SOCKET && rights.cmsg_type == SCM_RIGHTS &&
        rights.cmsg_len == CMSG_LEN(sizeof(int))) {
        int fd = -1;
        memcpy(&fd, control.bytes + CMSG_LEN(0), sizeof fd);
        share_close_passed(link);
        msy_inherit_register(fd);
        link->passed_fd = fd;
    }
    link->in.len += n > 0 ? (size_t)n : 0;
    return n;
}

/* Reads until link->in holds `len` bytes. */
static meshsync_status share_fill(struct msy_share_link *link, size_t len)
{
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && link->in.len < len) {
        const size_t left = len - link->in.len;
        const size_t want = left < SHARE_STEP_BYTES ? left : SHARE_STEP_BYTES;
        status = msy_buf_reserve(&link->in, want < SHARE_FIRST_BYTES && link->in.len == 0
                                                ? (size_t)SHARE_FIRST_BYTES
                                                : want);
        const ssize_t n = status == MESHSYNC_OK ? share_read(link, want) : 1;
        if (n <= 0) {
            status = n < 0 && (errno == EAGAIN || errno == EINTR) ? link->wait(link, POLLIN)
                                                                  : MESHSYNC_E_UNREACHABLE;
        }
    }
    return status;
}

meshsync_status msy_share_receive(struct msy_share_link *link, struct msy_share_message *message)
{
    struct msy_cursor in;
    uint32_t code = 0;
    share_close_passed(link);
    share_empty(&link->in, SHARE_STEP_BYTES);
    meshsync_status status = share_fill(link, SHARE_LENGTH_BYTES);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t len = msy_get_be32(link->in.data);
    status = len <= MSY_SHARE_MESSAGE_BYTES_MAX ? share_fill(link, SHARE_LENGTH_BYTES + len)
                                                : MESHSYNC_E_PROTOCOL;
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_cursor_init(&in, msy_bytes(link->in.data + SHARE_LENGTH_BYTES, len));
    const bool good = msy_cursor_be32(&in, &code) && msy_cursor_be32(&in, &message->space) &&
                      msy_cursor_varint(&in, &message->a) && msy_cursor_varint(&in, &message->b) &&
                      share_get_bytes(&in, &message->text) &&
                      share_get_bytes(&in, &message->data) && msy_cursor_left(&in) == 0;
    message->code = (int32_t)code;
    return good ? MESHSYNC_OK : MESHSYNC_E_PROTOCOL;
}

/* ---- Events and answers ---- */

meshsync_status msy_share_put_event(struct msy_buf *out, const struct msy_replica_event *event)
{
    const struct msy_request *request = event->request;
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, (uint8_t)event->type);
    (void)msy_buf_append_be32(out, event->space);
    if (event->type != MSY_REPLICA_COMMIT) {
        share_put_bytes(out, event->bytes);
        return msy_buf_end(out, start);
    }
    (void)msy_buf_append_u8(out, (uint8_t)((request->explicit_txn ? SHARE_EXPLICIT : 0) |
                                           (request->mass ? SHARE_MASS : 0) |
                                           (request->checks.len > 0 ? SHARE_CHECKS : 0) |
                                           (request->dry_run ? SHARE_DRY_RUN : 0)));
    (void)msy_buf_append_varint(out, event->lsn);
    share_put_bytes(out, request->meta);
    share_put_bytes(out, request->removals);
    share_put_bytes(out, msy_buf_bytes(&request->bytes));
    if (request->checks.len > 0) {
        share_put_bytes(out, request->checks);
    }
    return msy_buf_end(out, start);
}

static meshsync_status share_get_commit(struct msy_cursor *in, struct msy_work *work)
{
    struct msy_request *request = &work->request;
    meshsync_bytes meta, removals, intents;
    meshsync_bytes checks = {NULL, 0};
    uint8_t flags = 0;
    if (!msy_cursor_u8(in, &flags) || flags > SHARE_FLAGS ||
        !msy_cursor_varint(in, &work->event.lsn) || !share_get_bytes(in, &meta) ||
        !share_get_bytes(in, &removals) || !share_get_bytes(in, &intents) ||
        ((flags & SHARE_CHECKS) != 0 && !share_get_bytes(in, &checks)) ||
        intents.len > MESHSYNC_TXN_BYTES_MAX) {
        return MESHSYNC_E_PROTOCOL;
    }
    /* The writer may read the request after it has answered, so the work item needs a copy. */
    const size_t start = msy_buf_begin(&work->bytes);
    (void)msy_buf_append(&work->bytes, meta.data, meta.len);
    (void)msy_buf_append(&work->bytes, removals.data, removals.len);
    (void)msy_buf_append(&work->bytes, checks.data, checks.len);
    const meshsync_status status = msy_buf_end(&work->bytes, start);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (work->bytes.len > 0) {
        request->meta = msy_bytes(work->bytes.data, meta.len);
        request->removals = msy_bytes(work->bytes.data + meta.len, removals.len);
        request->checks = msy_bytes(request->removals.data + removals.len, checks.len);
    }
    request->explicit_txn = (flags & SHARE_EXPLICIT) != 0;
    request->mass = (flags & SHARE_MASS) != 0;
    request->dry_run = (flags & SHARE_DRY_RUN) != 0;
    work->event.request = request;
    return msy_buf_append(&request->bytes, intents.data, intents.len);
}

meshsync_status msy_share_get_event(struct msy_cursor *in, struct msy_work *work)
{
    meshsync_bytes bytes;
    uint8_t type = 0;
    if (!msy_cursor_u8(in, &type) || !msy_cursor_be32(in, &work->event.space) ||
        (type != MSY_REPLICA_COMMIT && type != MSY_REPLICA_CHANGES && type != MSY_REPLICA_ERASURE &&
         type != MSY_REPLICA_OFFER && type != MSY_REPLICA_IMAGE && type != MSY_REPLICA_TAG &&
         type != MSY_REPLICA_RELAY)) {
        return MESHSYNC_E_PROTOCOL;
    }
    work->event.type = (enum msy_replica_event_type)type;
    if (type == MSY_REPLICA_COMMIT) {
        return share_get_commit(in, work);
    }
    const meshsync_status status = share_get_bytes(in, &bytes)
                                       ? msy_buf_append(&work->bytes, bytes.data, bytes.len)
                                       : MESHSYNC_E_PROTOCOL;
    work->event.bytes = msy_buf_bytes(&work->bytes);
    return status;
}

meshsync_status msy_share_put_answer(struct msy_buf *out, const struct msy_answer *answer)
{
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_be32(out, (uint32_t)answer->status);
    (void)msy_buf_append_be32(out, answer->space);
    (void)msy_buf_append(out, answer->tip.actor.id, sizeof answer->tip.actor.id);
    (void)msy_buf_append_varint(out, answer->tip.seq);
    (void)msy_buf_append(out, answer->tip.hash, sizeof answer->tip.hash);
    (void)msy_buf_append_be32(out, answer->received.accepted);
    (void)msy_buf_append_be32(out, answer->received.duplicate);
    (void)msy_buf_append_be32(out, answer->received.pending);
    (void)msy_buf_append_be32(out, answer->received.rejected);
    (void)msy_buf_append_u8(out, (uint8_t)answer->received.result);
    share_put_bytes(out, msy_key_name(answer->status == MESHSYNC_OK ? "" : answer->error.message));
    (void)msy_buf_append_u8(out, answer->status == MESHSYNC_OK
                                     ? MESHSYNC_REASON_NONE
                                     : (uint8_t)msy_error_reason(&answer->error));
    return msy_buf_end(out, start);
}

bool msy_share_get_answer(struct msy_cursor *in, struct msy_replica_effect *effect)
{
    char text[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];
    meshsync_bytes message;
    uint32_t status = 0;
    uint8_t result = 0;
    uint8_t reason = 0;
    if (!msy_cursor_be32(in, &status) || (int32_t)status > 0 ||
        !msy_cursor_be32(in, &effect->space) ||
        !msy_cursor_copy(in, effect->tip.actor.id, sizeof effect->tip.actor.id) ||
        !msy_cursor_varint(in, &effect->tip.seq) ||
        !msy_cursor_copy(in, effect->tip.hash, sizeof effect->tip.hash) ||
        !msy_cursor_be32(in, &effect->accepted) || !msy_cursor_be32(in, &effect->duplicate) ||
        !msy_cursor_be32(in, &effect->pending) || !msy_cursor_be32(in, &effect->rejected) ||
        !msy_cursor_u8(in, &result) || result > MSY_STAGED_LATER ||
        !share_get_bytes(in, &message) || !msy_share_text(message, text, sizeof text) ||
        !msy_cursor_u8(in, &reason)) {
        return false;
    }
    effect->status = (meshsync_status)(int32_t)status;
    effect->staged = (enum msy_staged_result)result; /* msy_work_done() passes it on unchanged. */
    if (effect->status != MESHSYNC_OK) {
        (void)msy_fail_because(&effect->error, effect->status, reason, "%s", text);
    }
    return true;
}
