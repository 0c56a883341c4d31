/* SPDX-License-Identifier: Apache-2.0 */
/* Notes when transfers make progress, and reports long ones to the peers that may be waiting. */
#include "mesh/progress.h"

enum {
    MOVING_BACKLOG_MS = 250, /* The packets of a small message arrive within this time. */
    MOVING_REPORT_MS = 5000, /* Several reports fit into the default timeout of a wait. */
    MOVING_PAUSE_MS = 20000  /* After a longer pause, progress belongs to a new transfer. */
};

/* The element of a MOVING message. */
enum { MOVING_FROM_YOU = 0, MOVING_ELSEWHERE = 1 };

static void moving_send(struct msy_mesh *mesh, struct msy_mesh_link *link, uint64_t where)
{
    msy_session_numbers(mesh, link, MSY_MESSAGE_MOVING, &where, 1);
}

/* A hub forwards only whole changes and chunks, so its other peers see no bytes meanwhile. */
static void moving_tell_others(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < link->channels_count; i++) {
        const struct msy_mesh_space *space = msy_space_find(mesh, link->channels[i]->space);
        for (uint32_t k = 0; space != NULL && k < space->links_count; k++) {
            struct msy_mesh_link *other = space->links[k];
            if (other == link || other->state != MSY_LINK_LIVE ||
                mesh->now_ms - other->told_moving_ms < MOVING_REPORT_MS) {
                continue;
            }
            const struct msy_channel *channel = msy_channel_find(other, space->number);
            if (channel != NULL && msy_channel_is(channel, MSY_DIR_OUT) &&
                (channel->transferring || !msy_link_is_metered(mesh, other))) {
                other->told_moving_ms = mesh->now_ms;
                moving_send(mesh, other, MOVING_ELSEWHERE);
            }
        }
    }
}

/* The sender needs a report, because buffers and proxies may hold minutes of its output. */
static void moving_received(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    if (link->moved_ms == 0 || mesh->now_ms - link->moved_ms > MOVING_PAUSE_MS) {
        link->moving_ms = mesh->now_ms;
    }
    msy_channels_moved(mesh, link);
    link->moved_ms = mesh->now_ms;
    if (mesh->now_ms - link->moving_ms >= MOVING_REPORT_MS) {
        link->moving_ms = mesh->now_ms;
        moving_tell_others(mesh, link);
        moving_send(mesh, link, MOVING_FROM_YOU);
    }
}

void msy_moving_on_bytes(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    if (link->state != MSY_LINK_LIVE || !link->opened) {
        return;
    }
    if (link->partial_ms != 0 && mesh->now_ms - link->partial_ms >= MOVING_BACKLOG_MS) {
        moving_received(mesh, link);
    }
    if (link->in.len == 0 && link->message.len == 0) {
        link->partial_ms = 0;
    } else if (link->partial_ms == 0) {
        link->partial_ms = mesh->now_ms;
    }
}

static bool moving_is_fetching(const struct msy_mesh_link *link)
{
    bool fetching = false;
    for (uint32_t i = 0; i < link->channels_count && !fetching; i++) {
        fetching = link->channels[i]->fetching;
    }
    return fetching;
}

static bool moving_is_requested(const struct msy_mesh_link *link, uint8_t type,
                                meshsync_bytes content)
{
    switch (type) {
    case MSY_MESSAGE_CHANGES: return content.len > 0 && (content.data[0] & MSY_CHANGES_STREAM) != 0;
    case MSY_MESSAGE_PACKED: return moving_is_fetching(link); /* Its flags are compressed. */
    case MSY_MESSAGE_FRAGMENT:
        return content.len > 0 && (content.data[0] & MSY_FRAGMENT_PACED) != 0;
    case MSY_MESSAGE_IMAGE:
    case MSY_CONTENT_PIECE: return true;
    default: return false;
    }
}

void msy_moving_on_message(struct msy_mesh *mesh, struct msy_mesh_link *link, uint8_t type,
                           meshsync_bytes content)
{
    uint64_t where = 0;
    if (link->state != MSY_LINK_LIVE || !link->opened) {
        return;
    }
    if (moving_is_requested(link, type, content)) {
        moving_received(mesh, link);
    } else if (type == MSY_MESSAGE_MOVING && msy_message_get_numbers(content, &where, 1)) {
        msy_channels_moved(mesh, link);
        if (where == MOVING_FROM_YOU) {
            moving_tell_others(mesh, link);
        }
    }
}

void msy_moving_on_sent(struct msy_mesh *mesh, struct msy_mesh_link *link, uint64_t unsent_bytes)
{
    if (unsent_bytes > 0 && link->opened) {
        msy_channels_moved(mesh, link);
    }
}
