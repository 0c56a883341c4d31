/* SPDX-License-Identifier: Apache-2.0 */
/* Appends outgoing messages to a session's buffer, and enforces the limit on its send backlog. */
#include "peer/send_buffer.h"

#include "peer/link_table.h"
#include "peer/machine.h"

/* A session buffer that has grown beyond this capacity is freed when it becomes empty. */
#define MSY_SESSION_KEPT_BYTES_MAX (256u << 10)

void msy_buf_trim(struct msy_buf *buf)
{
    if (buf->len == 0 && buf->cap > MSY_SESSION_KEPT_BYTES_MAX) {
        msy_buf_fini(buf);
    }
}

uint64_t msy_session_backlog(const struct msy_mesh_link *link)
{
    return link->out_bytes + link->out.len + link->plain.len;
}

void msy_session_wrote(struct msy_mesh *mesh, struct msy_mesh_link *link, meshsync_status status)
{
    msy_mesh_link_touch(mesh, link);
    if (status != MESHSYNC_OK) {
        msy_mesh_link_close(mesh, link, status, "cannot queue message");
    } else if (msy_session_backlog(link) > MSY_SESSION_OUT_BYTES_HARD) {
        msy_mesh_link_close(mesh, link, MESHSYNC_E_LIMIT, "peer does not read replies");
    }
}

void msy_session_numbers(struct msy_mesh *mesh, struct msy_mesh_link *link,
                         enum msy_message_type type, const uint64_t *numbers, uint32_t count)
{
    msy_session_wrote(mesh, link, msy_message_put_numbers(&link->plain, type, numbers, count));
}

meshsync_status msy_session_change(struct msy_mesh_link *link, const struct msy_channel *channel,
                                   uint32_t flags, meshsync_bytes change)
{
    size_t start = link->changes_start;
    bool extends =
        (flags & MSY_CHANGES_INTRODUCTION) == 0 && /* An introduction is always sent alone. */
        link->changes_end == link->plain.len && link->changes_end > 0 &&
        link->plain.data[start + MSY_MESSAGE_HEAD_BYTES] == flags &&
        msy_get_be32(link->plain.data + start + MSY_MESSAGE_HEAD_BYTES + 1) == channel->ours &&
        link->plain.len - start + change.len + 4 <= MSY_CHANGES_BYTES_TARGET;
    meshsync_status status = MESHSYNC_OK;
    if (!extends) {
        start = link->plain.len;
        status = msy_message_begin_changes(&link->plain, channel->ours, flags);
    }
    if (status == MESHSYNC_OK) {
        status = msy_message_put_change(&link->plain, start, change);
    }
    if (status != MESHSYNC_OK) {
        if (!extends) {
            link->plain.len = start; /* Do not leave an empty CHANGES message. */
        }
        return status;
    }
    link->changes_start = start;
    link->changes_end = link->plain.len;
    return MESHSYNC_OK;
}

void msy_session_ping(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    if (!link->ping_out) {
        link->ping_out = true;
        link->ping_ms = mesh->now_ms;
        link->ping_number += 1;
    }
    const uint64_t ping[2] = {link->ping_number, 1};
    msy_session_numbers(mesh, link, MSY_MESSAGE_PING, ping,
                        mesh->now_ms >= link->clock_at_ms ? 2 : 1);
}

uint64_t msy_session_fence(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    link->ping_out = false; /* Force a new PING number, because the previous PONG may be in
                               flight. */
    msy_session_ping(mesh, link);
    return link->ping_number;
}
