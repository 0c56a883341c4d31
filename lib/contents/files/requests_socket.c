/* SPDX-License-Identifier: Apache-2.0 */
/* Carries requests from a client to the owner over the commit socket. */
#include <unistd.h>

#include "base/interrupt.h"
#include "files/requests.h"
#include "fs/fs.h"
#include "ipc/client.h"

enum { REQUEST_NUMBERS = 7 };

/* Both processes share the offset of the passed file, so it serves to report the progress. */
static meshsync_status requests_report_remotely(void *user, uint64_t done_bytes,
                                                uint64_t total_bytes)
{
    const struct msy_files_request *request = (const struct msy_files_request *)user;
    (void)total_bytes;
    if (request->op == MSY_FILES_ADD_FILE) {
        (void)msy_fs_seek(request->fd, (off_t)done_bytes, SEEK_SET);
    }
    return msy_interrupt_poll(NULL);
}

static meshsync_status requests_poll(const void *user)
{
    const struct msy_files_request *request = (const struct msy_files_request *)user;
    const off_t done =
        request->op == MSY_FILES_ADD_FILE ? msy_fs_seek(request->fd, 0, SEEK_CUR) : 0;
    return msy_files_report(&request->progress, done > 0 ? (uint64_t)done : 0, 0);
}

meshsync_status msy_requests_serve(meshsync_space *space, const struct msy_share_message *message,
                                   int fd, struct msy_buf *reply, meshsync_error *error)
{
    if (message->a >= MSY_FILES_FIRST_FOLDER_OP) {
        return msy_folder_hooks.request(space, message, fd, reply, error);
    }
    struct msy_files_request request = {.data = message->data, .fd = fd};
    uint64_t *const numbers[REQUEST_NUMBERS] = {
        &request.flags,     &request.number,    &request.wait_ms,   &request.range.first,
        &request.range.end, &request.scope.lsn, &request.scope.copy};
    struct msy_cursor in;
    msy_cursor_init(&in, message->text);
    for (size_t i = 0; i < REQUEST_NUMBERS; i++) {
        (void)msy_cursor_varint(&in, numbers[i]);
    }
    if (in.failed || msy_cursor_left(&in) > MESHSYNC_NAME_BYTES_MAX ||
        message->a >= MSY_FILES_OPS) {
        return msy_requests_malformed(error);
    }
    request.op = (enum msy_files_op)message->a;
    request.name = request.scope.collection = msy_bytes(in.at, msy_cursor_left(&in));
    request.progress =
        (struct msy_cstore_progress){.report = requests_report_remotely, .user = &request};
    return msy_requests_execute(space, &request, true, reply, error);
}

meshsync_status msy_requests_send(meshsync_space *space, const struct msy_files_request *request,
                                  void *result, size_t result_size, meshsync_error *error)
{
    const uint64_t numbers[REQUEST_NUMBERS] = {
        request->flags,     request->number,    request->wait_ms,   request->range.first,
        request->range.end, request->scope.lsn, request->scope.copy};
    uint8_t text[REQUEST_NUMBERS * MSY_VARINT_BYTES_MAX + MESHSYNC_NAME_BYTES_MAX];
    size_t len = 0;
    for (size_t i = 0; i < REQUEST_NUMBERS; i++) {
        len += msy_put_varint(text + len, numbers[i]);
    }
    if (request->name.len > 0) {
        memcpy(text + len, request->name.data, request->name.len);
    }
    struct msy_client_call call = {
        .request = {.code = MSY_SHARE_FILES,
                    .space = space->number,
                    .a = request->op,
                    .text = {text, len + request->name.len},
                    .data = request->data},
        .fd = request->op == MSY_FILES_ADD_FILE || request->op == MSY_FILES_TAKE ? &request->fd
                                                                                 : NULL,
        .result = result,
        .result_size = result_size,
        .poll = request->progress.report != NULL ? requests_poll : NULL,
        .user = request,
        .until_ms = request->until_ms};
    return msy_client_call(space->node, &call, error);
}
