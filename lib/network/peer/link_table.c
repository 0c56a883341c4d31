/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The node's table of links, and the state machine of a link (docs/internals/protocol.md, sections
 * 1 and 2).
 *
 *                 LINK_UP                 authenticated
 *   DIALING ------------------> GREETING ---------------> LIVE
 *      |  (accepted: at once)       |                       |
 *      +----------------------------+-----------------------+----> GONE
 *            LINK_DOWN, timeout, protocol error, BYE, stop
 */
#include "peer/link_table.h"

#include <string.h>

#include "base/dynamic_array.h"
#include "base/error.h"
#include "peer/effect.h"
#include "peer/machine.h"
#include "peer/timers.h"

/* Number of incoming links beyond the session limit. A full node needs them for handshakes, to tell
 * peers why it turns them away, and to serve its mailboxes. */
#define MSY_SPARE_LINKS 128u

static const struct msy_sm_row link_rows[MSY_LINK_STATE_COUNT] = {
    [MSY_LINK_DIALING] = {"dialing", MSY_SM_BIT(MSY_LINK_GREETING) | MSY_SM_BIT(MSY_LINK_GONE)},
    [MSY_LINK_GREETING] = {"greeting", MSY_SM_BIT(MSY_LINK_LIVE) | MSY_SM_BIT(MSY_LINK_GONE)},
    [MSY_LINK_LIVE] = {"live", MSY_SM_BIT(MSY_LINK_GONE)},
    [MSY_LINK_GONE] = {"gone", 0},
};

void msy_mesh_link_move(struct msy_mesh_link *link, enum msy_mesh_link_state next)
{
    MSY_ASSERT(msy_sm_allows(link_rows, link->state, next));
    link->state = next;
}

/* --- link table ------------------------------------------------------------------------------- */

uint32_t msy_mesh_link_index(const struct msy_mesh *mesh, uint64_t number)
{
    uint32_t low = 0;
    uint32_t high = mesh->links_count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (mesh->links[middle]->number < number) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct msy_mesh_link *msy_mesh_link_find(struct msy_mesh *mesh, uint32_t number)
{
    uint32_t at = msy_mesh_link_index(mesh, number);
    bool found = at < mesh->links_count && mesh->links[at]->number == number;
    return found && mesh->links[at]->state != MSY_LINK_GONE ? mesh->links[at] : NULL;
}

static void link_init(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    link->heartbeat_at_ms = MSY_NEVER;
    link->serve_at_ms = MSY_NEVER;
    link->duplicate_at_ms = MSY_NEVER;
    link->addresses_at_ms = MSY_NEVER;
    link->deferred_at_ms = MSY_NEVER;
    link->heard_ms = mesh->now_ms;
    link->sent_ms = mesh->now_ms;
    msy_buf_init(&link->in, mesh->alloc, MSY_LINK_LENGTH_BYTES + MSY_NOISE_MESSAGE_BYTES_MAX);
    msy_buf_init(&link->peer_ids, mesh->alloc, MSY_MESSAGE_BYTES_MAX);
    msy_buf_init(&link->former, mesh->alloc, MSY_MESSAGE_BYTES_MAX);
    msy_buf_init(&link->message, mesh->alloc,
                 MSY_MESSAGE_HEAD_BYTES + MSY_MESSAGE_BYTES_MAX + MSY_NOISE_MESSAGE_BYTES_MAX);
    msy_buf_init(&link->plain, mesh->alloc, MSY_SESSION_OUT_BYTES_HARD);
    /* The extra capacity is for the length and tag of each record, the preamble and the
     * handshake. */
    msy_buf_init(&link->out, mesh->alloc,
                 MSY_SESSION_OUT_BYTES_HARD + (MSY_SESSION_OUT_BYTES_HARD >> 10) + 4096);
}

struct msy_mesh_link *msy_mesh_link_new(struct msy_mesh *mesh, uint32_t number, bool accepted)
{
    uint32_t at = msy_mesh_link_index(mesh, number);
    if (mesh->links_count >= MSY_SESSIONS_MAX + (accepted ? MSY_SPARE_LINKS : 0) ||
        (at < mesh->links_count && mesh->links[at]->number == number)) {
        return NULL;
    }
    bool grown = msy_array_grow(mesh->alloc, &mesh->links, &mesh->links_cap, mesh->links_count + 1,
                                sizeof *mesh->links) &&
                 msy_array_grow(mesh->alloc, &mesh->links_due_ms, &mesh->links_due_cap,
                                mesh->links_count + 1, sizeof(uint64_t));
    struct msy_mesh_link *link = grown ? msy_new(mesh->alloc, sizeof *link) : NULL;
    if (link == NULL) {
        msy_mesh_fail(mesh, MESHSYNC_E_NO_MEMORY);
        return NULL;
    }
    link->number = number;
    link->accepted = accepted;
    link_init(mesh, link);
    memmove(&mesh->links[at + 1], &mesh->links[at], (mesh->links_count - at) * sizeof(void *));
    mesh->links[at] = link;
    msy_array_open_gap(mesh->links_due_ms, mesh->links_count, at, sizeof(uint64_t));
    mesh->links_due_ms[at] = 0;
    mesh->links_count += 1;
    return link;
}

void msy_mesh_link_wake(struct msy_mesh *mesh, const struct msy_mesh_link *link, uint64_t *timer_ms,
                        uint64_t at_ms)
{
    uint64_t *due_ms = &mesh->links_due_ms[msy_mesh_link_index(mesh, link->number)];
    *timer_ms = msy_min_u64(*timer_ms, at_ms);
    *due_ms = msy_min_u64(*due_ms, at_ms);
    mesh->links_at_ms = msy_min_u64(mesh->links_at_ms, at_ms);
}

static struct msy_mesh_link **link_bucket_place(struct msy_mesh *mesh,
                                                const struct msy_mesh_link *link)
{
    struct msy_mesh_link **at = &mesh->buckets[link->device[0]];
    while (*at != NULL && (*at)->number < link->number) {
        at = &(*at)->bucket_next;
    }
    return at;
}

void msy_session_index(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct msy_mesh_link **at = link_bucket_place(mesh, link);
    link->bucket_next = *at;
    *at = link;
}

void msy_session_unindex(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    struct msy_mesh_link **at = link_bucket_place(mesh, link);
    if (*at == link) {
        *at = link->bucket_next;
    }
}

uint32_t msy_session_count(const struct msy_mesh *mesh)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        count += mesh->links[i]->state == MSY_LINK_LIVE ? 1 : 0;
    }
    return count;
}

struct msy_mesh_link *msy_session_with(struct msy_mesh *mesh,
                                       const uint8_t device[MSY_DEVICE_BYTES],
                                       const struct msy_mesh_link *except)
{
    struct msy_mesh_link *oldest = NULL;
    for (struct msy_mesh_link *link = mesh->buckets[device[0]]; link != NULL;
         link = link->bucket_next) {
        if (link != except && link->state == MSY_LINK_LIVE &&
            memcmp(link->device, device, MSY_DEVICE_BYTES) == 0 &&
            (oldest == NULL || link->live_ms < oldest->live_ms)) {
            oldest = link;
        }
    }
    return oldest;
}

bool msy_link_is_metered(const struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    return mesh->metered != MESHSYNC_METERED_NOT || link->peer_heartbeat_ms > 0;
}

uint64_t msy_link_heartbeat_ms(const struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    uint64_t beat_ms = mesh->keepalive_ms;
    if (link->heartbeat_announced && beat_ms < MSY_METERED_HEARTBEAT_MS) {
        beat_ms = MSY_METERED_HEARTBEAT_MS;
    }
    return link->peer_heartbeat_ms > beat_ms ? link->peer_heartbeat_ms : beat_ms;
}

/* --- closing ---------------------------------------------------------------------------------- */

void msy_mesh_link_close(struct msy_mesh *mesh, struct msy_mesh_link *link, meshsync_status status,
                         const char *reason)
{
    if (link->state == MSY_LINK_GONE) {
        return;
    }
    bool live = link->state == MSY_LINK_LIVE;
    msy_mesh_log(mesh, status == MESHSYNC_E_PROTOCOL ? MSY_LOG_WARN : MSY_LOG_INFO, link, 0,
                 "link %u (%s) ends, %s: %s: %s", link->number, link_rows[link->state].name,
                 link->remote, meshsync_status_name(status), reason);
    if (live && !link->lost && !link->bye &&
        msy_message_put_bye(&link->plain, status, reason) != MESHSYNC_OK) {
        link->plain.len = 0; /* BYE is optional: the peer also sees the link close. */
    }
    if (!live && link->state == MSY_LINK_GREETING && !link->lost) {
        mesh->stats.handshakes_failed += 1;
        link->end_code = MESHSYNC_REASON_HANDSHAKE;
    }
    link->end_status = status;
    link->end_reason = reason;
    link->was_live = live;
    msy_mesh_link_move(link, MSY_LINK_GONE);
    msy_mesh_link_touch(mesh, link);
    mesh->links_ended = true;
}
