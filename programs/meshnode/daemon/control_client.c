/* SPDX-License-Identifier: Apache-2.0 */
/* Client side of the control socket: sends a command and its input to the running node, and relays
 * the output. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "daemon/control.h"
#include "streams.h"

struct control_client {
    struct cli_context *ctx;
    int fd;
    int in_fd;    /* The command's input, or -1 if there is none left. */
    uint8_t *out; /* Bytes to send; owned. */
    size_t out_len, out_at, out_cap;
    uint8_t *in; /* Received bytes not yet processed; owned. */
    size_t in_len;
    char *part; /* Input buffer of CONTROL_PART_BYTES_MAX bytes; owned. */
    int code;   /* Exit code; valid once `done` is set. */
    bool done;
    bool confirms; /* True if the node expects this client to confirm that it has written the
                      output. */
};

enum { CLIENT_IN_BYTES = CONTROL_HEAD_BYTES + CONTROL_PART_BYTES_MAX };

static bool client_push(struct control_client *client, enum control_type type, const void *data,
                        size_t len)
{
    size_t need = client->out_len + CONTROL_HEAD_BYTES + len;
    if (need > client->out_cap) {
        uint8_t *out = realloc(client->out, need);
        if (out == NULL) {
            return false;
        }
        client->out = out;
        client->out_cap = need;
    }
    control_head_write(client->out + client->out_len, type, (uint32_t)len);
    if (len > 0) {
        memcpy(client->out + client->out_len + CONTROL_HEAD_BYTES, data, len);
    }
    client->out_len = need;
    return true;
}

/* Reads the next chunk of input into the send queue, which must be empty. */
static bool client_feed(struct control_client *client)
{
    ssize_t n = read(client->in_fd, client->part, CONTROL_PART_BYTES_MAX);
    if (n < 0 && (errno == EINTR || errno == EAGAIN)) {
        return true;
    }
    if (n > 0) {
        return client_push(client, CONTROL_INPUT, client->part, (size_t)n);
    }
    client->in_fd = -1;
    if (n < 0) {
        client->done = true; /* The end-of-input frame 'E' is never sent, so the node aborts the
                                command. */
        client->code = cli_fail(client->ctx, MESHSYNC_E_IO, "the input could not be read: %s",
                                strerror(errno));
        return true;
    }
    return client_push(client, CONTROL_INPUT_END, NULL, 0);
}

static bool client_send(struct control_client *client)
{
    ssize_t n = send(client->fd, client->out + client->out_at, client->out_len - client->out_at,
                     MSG_NOSIGNAL | MSG_DONTWAIT);
    if (n < 0) {
        /* After a send error, discard the unsent bytes but keep reading. The node may have replied
         * and closed the socket without reading all input. */
        client->out_at = errno == EAGAIN || errno == EINTR ? client->out_at : client->out_len;
    } else {
        client->out_at += (size_t)n;
    }
    if (client->out_at == client->out_len) {
        client->out_at = 0;
        client->out_len = 0;
    }
    return true;
}

static bool client_output(struct control_client *client, const uint8_t *data, size_t len)
{
    struct io *io = &client->ctx->io;
    io->broken = io->broken || !io->ops->write(io->self, IO_OUT, data, len);
    if (client->confirms) {
        client->confirms = false;
        return io->broken ? shutdown(client->fd, SHUT_WR) == 0
                          : client_push(client, CONTROL_INPUT_END, NULL, 0);
    }
    /* If the output cannot be written, stop a command whose only purpose is to print. A command
     * that changes data continues, so that its exit code is known. */
    if (io->broken && cli_prints_result(client->ctx)) {
        client->done = true;
        client->code = CLI_EXIT_STORE;
    }
    return true;
}

static bool client_frame(struct control_client *client, uint8_t type, const uint8_t *data,
                         size_t len)
{
    struct io *io = &client->ctx->io;
    switch ((enum control_type)type) {
    case CONTROL_OUT: return client_output(client, data, len);
    case CONTROL_ERR: return io->ops->write(io->self, IO_ERR, data, len);
    case CONTROL_DATA:
        if (!io->ops->write(io->self, IO_DATA, data, len)) {
            client->done = true;
            client->code = files_output_failed(client->ctx, errno);
        }
        return true;
    case CONTROL_RESULT:
        client->done = len == 1;
        client->code = len == 1 ? data[0] : CLI_EXIT_UNREACHABLE;
        return client->done;
    case CONTROL_BUSY:
        client->done = true;
        client->code = cli_fail(client->ctx, MESHSYNC_E_BUSY,
                                "the running node is serving too many commands; try again later");
        return true;
    case CONTROL_ARGS:
    case CONTROL_INPUT:
    case CONTROL_INPUT_END: break;
    }
    return false;
}

/* Returns false if the connection has closed or a frame is invalid. */
static bool client_receive(struct control_client *client)
{
    ssize_t n = recv(client->fd, client->in + client->in_len, CLIENT_IN_BYTES - client->in_len,
                     MSG_DONTWAIT);
    if (n < 0) {
        return errno == EAGAIN || errno == EINTR;
    }
    if (n == 0) {
        return false;
    }
    client->in_len += (size_t)n;
    size_t at = 0;
    while (!client->done && client->in_len - at >= CONTROL_HEAD_BYTES) {
        size_t len = control_head_len(client->in + at);
        if (len > CONTROL_PART_BYTES_MAX) {
            return false;
        }
        if (client->in_len - at - CONTROL_HEAD_BYTES < len) {
            break;
        }
        if (!client_frame(client, client->in[at], client->in + at + CONTROL_HEAD_BYTES, len)) {
            return false;
        }
        at += CONTROL_HEAD_BYTES + len;
    }
    memmove(client->in, client->in + at, client->in_len - at);
    client->in_len -= at;
    return true;
}

/* Queues the 'A' frame that holds the command line. */
static bool client_request(struct control_client *client)
{
    const struct cli_context *ctx = client->ctx;
    char *words = NULL;
    size_t len = 0;
    if (!cli_words(ctx->command, &ctx->args, &words, &len)) {
        return false;
    }
    char *frame = malloc(len + 2);
    bool good = frame != NULL && len + 2 <= CONTROL_ARGS_BYTES_MAX;
    if (good) {
        frame[0] = CONTROL_VERSION;
        frame[1] = (char)((ctx->io.err_is_tty ? CONTROL_ERR_TTY : 0) |
                          (ctx->io.out_is_tty ? CONTROL_OUT_TTY : 0) |
                          (client->confirms ? CONTROL_CONFIRMS : 0));
        memcpy(frame + 2, words, len);
        good = client_push(client, CONTROL_ARGS, frame, len + 2);
    }
    free(frame);
    free(words);
    return good && (client->in_fd >= 0 || client->confirms ||
                    client_push(client, CONTROL_INPUT_END, NULL, 0));
}

static bool client_poll(struct control_client *client)
{
    bool sending = client->out_len > 0;
    struct pollfd fds[2] = {
        {.fd = client->fd, .events = (short)(POLLIN | (sending ? POLLOUT : 0))},
        {.fd = sending ? -1 : client->in_fd, .events = POLLIN},
    };
    if (poll(fds, 2, -1) < 0) {
        return errno == EINTR;
    }
    if ((fds[0].revents & (POLLIN | POLLHUP | POLLERR)) != 0 && !client_receive(client)) {
        return false;
    }
    if (client->done) {
        return true;
    }
    if (sending && (fds[0].revents & POLLOUT) != 0 && !client_send(client)) {
        return false;
    }
    return fds[1].revents == 0 || client_feed(client);
}

int control_run_command(struct cli_context *ctx, int fd, int in_fd)
{
    struct control_client client = {
        .ctx = ctx, .fd = fd, .in_fd = in_fd, .confirms = cli_prints_secret(ctx)};
    client.in = malloc(CLIENT_IN_BYTES);
    client.part = malloc(CONTROL_PART_BYTES_MAX);
    bool good = client.in != NULL && client.part != NULL && client_request(&client);
    while (good && !client.done) {
        good = client_poll(&client);
    }
    free(client.in);
    free(client.part);
    free(client.out);
    if (!client.done) {
        return cli_fail(ctx, MESHSYNC_E_UNREACHABLE,
                        "the node stopped before it replied, so the outcome is unknown; check the "
                        "result before you retry");
    }
    return client.code;
}
