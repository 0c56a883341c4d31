/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which peers may transfer contents, and fits their messages in between the changes. */
#include "sync/serve_content.h"

#include "sync/pace_metered.h"
#include "sync/serve.h"
#include "sync/serve_catch_up.h"

enum {
    CONTENT_CHANNEL_BYTES = 4,
    CONTENT_HEAD_BYTES = MSY_MESSAGE_HEAD_BYTES + CONTENT_CHANNEL_BYTES,
    /* A change waits behind at most this backlog and one piece. */
    CONTENT_BACKLOG_BYTES = 1 << 10,
    /* After two new changes within this time, latency matters more than throughput. */
    CONTENT_WRITES_MS = 5000,
    /* A piece goes first once changes have used this many times its size. */
    CONTENT_CHANGES_SHARE = 9,
    /* A piece takes its tokens in parts of the smallest burst size, so that it never overdraws a
     * rate limit enough to delay a small write. */
    CONTENT_TOKEN_BYTES = 4096,
    CONTENT_RETRY_MS = 4,
    CONTENT_PROGRESS_MS = 250, /* Shorter than any patience of a transfer. */
    CONTENT_PIPELINES = 1,     /* A flag in READY, without which release 0.5 does not pipeline. */
    /* While twice this is queued, the worker is woken only after this many sent bytes. */
    CONTENT_REPORT_BYTES = 256 << 10,
    /* Contents can save up their share of at most this many bytes of changes. */
    CONTENT_SAVED_BYTES_MAX = 1 << 20,
    /* The list entries of short messages take more than their bodies. */
    CONTENT_QUEUED_BYTES_MAX = 4 * MSY_CONTENT_QUEUE_BYTES_MAX,
    CONTENT_DAY_MS = 24 * 3600 * 1000
};

struct msy_content_queued {
    struct msy_content_queued *next;
    struct msy_buf body;
    uint8_t type;
    bool is_taken; /* The buffer goes back to the worker, with the report that it was sent. */
};

static void content_emit(struct msy_mesh *mesh, const struct msy_content_link *content)
{
    const meshsync_bytes bytes = content->bytes;
    struct msy_mesh_effect *effect = msy_effect_add(mesh, MSY_MESH_CONTENT);
    if (effect == NULL) {
        return;
    }
    effect->link = content->link;
    effect->content = *content;
    effect->content.buffer = NULL;
    if (bytes.len > 0 && !msy_content_take(content->buffer, bytes.len, &effect->buffer)) {
        uint8_t *copy = msy_effect_alloc(mesh, bytes.len);
        effect->content.bytes.data = copy != NULL ? memcpy(copy, bytes.data, bytes.len) : NULL;
        mesh->effects->count -= copy == NULL ? 1u : 0u;
    }
}

static void content_report(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                           const struct msy_channel *channel, struct msy_content_link content)
{
    content.link = link->number;
    content.space = channel->serve->content.space;
    content.read_key = channel->read_key;
    content.rtt_us = link->rtt_us;
    memcpy(content.device, link->device, sizeof content.device);
    content_emit(mesh, &content);
}

static meshsync_status content_put(struct msy_buf *out, const struct msy_channel *channel,
                                   uint8_t type, meshsync_bytes body)
{
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, type);
    (void)msy_buf_append_be32(out, (uint32_t)(CONTENT_CHANNEL_BYTES + body.len));
    (void)msy_buf_append_be32(out, channel->ours);
    (void)msy_buf_append(out, body.data, body.len);
    return msy_buf_end(out, start);
}

static meshsync_status content_enqueue(struct msy_mesh *mesh, struct msy_content_channel *state,
                                       const struct msy_mesh_event *event)
{
    const meshsync_bytes body = event->bytes;
    if (state->queue_bytes + sizeof *state->queue + body.len > CONTENT_QUEUED_BYTES_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    struct msy_content_queued *queued = msy_new(mesh->alloc, sizeof *queued);
    if (queued == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_buf_init(&queued->body, mesh->alloc, body.len);
    queued->is_taken = msy_content_take(event->buffer, body.len, &queued->body);
    if (!queued->is_taken && msy_buf_append(&queued->body, body.data, body.len) != MESHSYNC_OK) {
        msy_free(mesh->alloc, queued, sizeof *queued);
        return MESHSYNC_E_NO_MEMORY;
    }
    queued->type = (uint8_t)event->id;
    *(state->queue != NULL ? &state->queue_last->next : &state->queue) = queued;
    state->queue_last = queued;
    state->queue_bytes += sizeof *queued + body.len;
    return MESHSYNC_OK;
}

/* `spent` may be NULL. Otherwise it is empty, and gets a buffer that came from the worker. */
static void content_dequeue(struct msy_mesh *mesh, struct msy_content_channel *state,
                            struct msy_buf *spent)
{
    struct msy_content_queued *first = state->queue;
    state->queue = first->next;
    state->queue_bytes -= sizeof *first + first->body.len;
    if (spent != NULL && first->is_taken) {
        (void)msy_content_take(&first->body, first->body.len, spent);
    }
    msy_buf_fini(&first->body);
    msy_free(mesh->alloc, first, sizeof *first);
}

/* --- readiness -------------------------------------------------------------------------------- */

void msy_content_channel_down(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                              struct msy_channel *channel)
{
    struct msy_content_channel *state = &channel->serve->content;
    if (state->up && mesh->effects != NULL) {
        content_report(mesh, link, channel,
                       (struct msy_content_link){.type = MSY_CONTENT_PEER_DOWN});
    }
    state->up = state->busy = channel->transferring = false;
    state->paid_bytes = state->unreported_bytes = 0;
    while (state->queue != NULL) {
        content_dequeue(mesh, state, NULL);
    }
}

void msy_content_membership_changed(struct msy_mesh *mesh)
{
    mesh->serve->content.membership++;
    mesh->serve->content.waiting = (struct msy_link_range){.end = UINT64_MAX};
}

/* An open channel is not enough, because a node that is still joining grants access to everyone. */
static bool content_is_member(struct msy_mesh *mesh, struct msy_mesh_link *link,
                              const struct msy_channel *channel)
{
    struct msy_content_channel *state = &channel->serve->content;
    struct msy_store_txn *txn = NULL;
    const uint64_t now = mesh->serve->content.membership + 1;
    if (state->checked == now && (state->member || state->checked_lsn == mesh->committed_lsn)) {
        return state->member;
    }
    state->checked_lsn = mesh->committed_lsn;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = mesh->ports.is_member(mesh->ports.user, txn, channel->space, link->device,
                                       &state->member);
    }
    msy_store_abort(txn);
    state->checked = status == MESHSYNC_OK ? now : 0;
    return status == MESHSYNC_OK && state->member;
}

static void content_review(struct msy_mesh *mesh, struct msy_mesh_link *link,
                           struct msy_channel *channel)
{
    struct msy_content_channel *state = &channel->serve->content;
    const bool ready = state->enabled && channel->state == MSY_CHANNEL_OPEN && !channel->ignored &&
                       content_is_member(mesh, link, channel);
    if (ready != (state->ours % 2 == 1)) {
        msy_content_channel_down(mesh, link, channel);
        state->ours++;
        state->announce = true;
    }
    if (state->announce && channel->has_ours) {
        uint8_t body[9] = {[8] = CONTENT_PIPELINES};
        msy_put_be32(body, state->ours);
        msy_put_be32(body + 4, state->theirs);
        state->announce = false;
        msy_session_wrote(
            mesh, link,
            content_put(&link->plain, channel, MSY_CONTENT_READY, msy_bytes(body, sizeof body)));
    }
    if (!state->up && ready && state->theirs % 2 == 1 && state->confirmed == state->ours) {
        state->up = true;
        content_report(
            mesh, link, channel,
            (struct msy_content_link){.type = MSY_CONTENT_PEER_UP,
                                      .has_links = (link->features & MSY_FEATURE_LINKS) != 0});
    }
}

bool msy_content_link_is_up(const struct msy_mesh_link *link)
{
    bool up = false;
    for (uint32_t i = 0; i < link->channels_count; i++) {
        up = up || link->channels[i]->serve->content.up;
    }
    return up;
}

/* --- input ------------------------------------------------------------------------------------ */

static meshsync_status content_on_ready(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                        struct msy_channel *channel, meshsync_bytes body)
{
    struct msy_content_channel *state = &channel->serve->content;
    if (body.len < 8) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (msy_get_be32(body.data) != state->theirs) {
        msy_content_channel_down(mesh, link, channel);
        state->theirs = msy_get_be32(body.data);
        state->announce = true;
    }
    state->confirmed = msy_get_be32(body.data + 4);
    state->enabled = mesh->serve->content.active = true;
    content_review(mesh, link, channel);
    return MESHSYNC_OK;
}

meshsync_status msy_content_on_message(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                       uint8_t type, meshsync_bytes content)
{
    struct msy_channel *channel = NULL;
    if (content.len < CONTENT_CHANNEL_BYTES ||
        content.len > CONTENT_CHANNEL_BYTES + MSY_CONTENT_MESSAGE_BYTES_MAX) {
        return MESHSYNC_E_PROTOCOL;
    }
    const meshsync_bytes body = {content.data + CONTENT_CHANNEL_BYTES,
                                 content.len - CONTENT_CHANNEL_BYTES};
    const meshsync_status status =
        msy_channel_slot(link, msy_get_be32(content.data), MSY_DIR_ANY, &channel);
    if (channel == NULL) {
        return status;
    }
    if (type == MSY_CONTENT_READY) {
        return content_on_ready(mesh, link, channel, body);
    }
    if (channel->serve->content.up) {
        msy_pace_metered_content(mesh, content.len, 0);
        if (type == MSY_CONTENT_PIECE) {
            channel->serve->content.moved_ms = mesh->now_ms;
        }
        const bool is_last = body.data + body.len == link->message.data + link->message.len;
        content_report(mesh, link, channel,
                       (struct msy_content_link){.type = MSY_CONTENT_RECEIVED,
                                                 .message = type,
                                                 .bytes = body,
                                                 .buffer = is_last ? &link->message : NULL});
    }
    return MESHSYNC_OK;
}

static void content_enable(struct msy_mesh *mesh, uint32_t number)
{
    struct msy_mesh_space *space = msy_space_find(mesh, number);
    mesh->serve->content.active = true;
    mesh->serve->content.told = false;
    if (space != NULL) {
        space->serve->has_contents = true;
    }
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        struct msy_channel *channel = msy_channel_find(mesh->links[i], number);
        if (channel != NULL) {
            channel->serve->content.enabled = true;
            msy_mesh_link_touch(mesh, mesh->links[i]);
        }
    }
}

void msy_content_on_event(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    struct msy_mesh_link *link = msy_mesh_link_find(mesh, event->link);
    struct msy_channel *channel = link != NULL ? msy_channel_find(link, event->space) : NULL;
    if (event->content == MSY_CONTENT_ENABLE) {
        content_enable(mesh, event->space);
    } else if (link != NULL && event->content == MSY_CONTENT_CLOSE) {
        msy_mesh_link_close(mesh, link, event->status, "file transfer failed");
    } else if (channel == NULL || !channel->serve->content.up) {
        return;
    } else if (event->content == MSY_CONTENT_BUSY) {
        channel->serve->content.busy = event->id != 0;
        msy_mesh_link_touch(mesh, link);
    } else if (event->content == MSY_CONTENT_SEND) {
        const bool paced = event->id == MSY_CONTENT_PIECE || event->id == MSY_CONTENT_HAVE;
        msy_session_wrote(
            mesh, link,
            paced ? content_enqueue(mesh, &channel->serve->content, event)
                  : content_put(&link->plain, channel, (uint8_t)event->id, event->bytes));
    }
}

/* --- output ----------------------------------------------------------------------------------- */

/* True if a stream of changes is waiting for tokens that this link would take. */
static bool content_must_yield(const struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    bool waits =
        link->serve->rate.bytes_per_s > 0 && link->serve->serves && link->serve_at_ms != MSY_NEVER;
    for (uint32_t i = 0; mesh->serve->rate.bytes_per_s > 0 && i < mesh->links_count; i++) {
        waits =
            waits || (mesh->links[i]->state == MSY_LINK_LIVE && mesh->links[i]->serve->rate_waits);
    }
    return waits && msy_quota_state(&mesh->serve->quota, mesh->unix_ms) == MESHSYNC_PAUSED_NOT;
}

/* Takes the tokens for a message from the rate limits, and returns true once it has them all. */
static bool content_pay(struct msy_mesh *mesh, struct msy_mesh_link *link,
                        struct msy_content_channel *state, uint64_t len, bool owed)
{
    struct msy_rate *node = &mesh->serve->rate, *peer = &link->serve->rate;
    const bool yields = !owed && content_must_yield(mesh, link);
    while (state->paid_bytes < len) {
        if (yields || (!owed && (!msy_rate_may(node, MSY_RATE_BULK, mesh->now_ms) ||
                                 !msy_rate_may(peer, MSY_RATE_BULK, mesh->now_ms)))) {
            mesh->serve->content.at_ms =
                mesh->now_ms + (yields ? MSY_RATE_BATCH_MS : CONTENT_RETRY_MS);
            return false;
        }
        const uint64_t part = msy_min_u64(len - state->paid_bytes, CONTENT_TOKEN_BYTES);
        msy_rate_spend(node, part);
        msy_rate_spend(peer, part);
        state->paid_bytes += part;
    }
    state->paid_bytes = 0;
    return true;
}

/* Returns the bytes of a total that are not contents. */
static int64_t content_other(uint64_t total, uint64_t contents)
{
    return (int64_t)total - (int64_t)contents;
}

/* Uses up the share of a message. The mark never passes `other`, and stays near it. */
static int64_t content_advance(int64_t mark, int64_t share, int64_t other)
{
    mark = mark < other - CONTENT_SAVED_BYTES_MAX ? other - CONTENT_SAVED_BYTES_MAX : mark;
    return mark + share < other ? mark + share : other;
}

/* Sends the first queued message if it may go now, and returns its length, or else 0. */
static size_t content_send_one(struct msy_mesh *mesh, struct msy_mesh_link *link,
                               const struct msy_channel *channel, struct msy_buf *spent)
{
    struct msy_content_carrier *carrier = &mesh->serve->content;
    struct msy_content_channel *state = &channel->serve->content;
    if (state->queue == NULL || link->state != MSY_LINK_LIVE) {
        return 0;
    }
    const size_t len = CONTENT_HEAD_BYTES + state->queue->body.len;
    const int64_t share = CONTENT_CHANGES_SHARE * (int64_t)len;
    const int64_t on_link =
        content_other(link->bytes_out + link->plain.len, link->serve->content_bytes);
    const int64_t on_node =
        content_other(mesh->stats.bytes_out + link->plain.len, carrier->sent_bytes);
    const bool link_owes = on_link - link->serve->content_mark >= share;
    const bool node_owes = on_node - carrier->mark >= share && link->serve->rate.bytes_per_s == 0;
    if (msy_session_backlog(link) >=
            (link_owes ? MSY_SESSION_OUT_BYTES_MAX : CONTENT_BACKLOG_BYTES) ||
        !content_pay(mesh, link, state, len, link_owes || node_owes)) {
        return 0;
    }
    const meshsync_status status =
        content_put(&link->plain, channel, state->queue->type, msy_buf_bytes(&state->queue->body));
    content_dequeue(mesh, state, spent);
    msy_session_wrote(mesh, link, status);
    msy_quota_spend(&mesh->serve->quota, len, mesh->unix_ms);
    msy_pace_metered_content(mesh, 0, len);
    link->serve->content_mark = content_advance(link->serve->content_mark, share, on_link);
    link->serve->content_bytes += len;
    carrier->mark = content_advance(carrier->mark, share, on_node);
    carrier->sent_bytes += len;
    return len;
}

/* Passes `spent` on, which may be empty. */
static void content_report_sent(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                const struct msy_channel *channel, struct msy_buf *spent)
{
    struct msy_content_channel *state = &channel->serve->content;
    struct msy_content_link sent = {.type = MSY_CONTENT_SENT,
                                    .count = state->unreported_bytes,
                                    .bytes = msy_buf_bytes(spent),
                                    .buffer = spent};
    const uint64_t pushed_ms = link->serve->pushed_ms[1];
    sent.has_writes = pushed_ms > 0 && mesh->now_ms < pushed_ms + CONTENT_WRITES_MS;
    sent.is_limited = mesh->serve->content.metered || mesh->serve->quota.bytes_per_day > 0 ||
                      mesh->serve->rate.bytes_per_s > 0 || link->serve->rate.bytes_per_s > 0;
    content_report(mesh, link, channel, sent);
    state->unreported_bytes = 0;
    msy_buf_fini(spent);
}

static bool content_send(struct msy_mesh *mesh, struct msy_mesh_link *link,
                         struct msy_channel *channel)
{
    struct msy_content_channel *state = &channel->serve->content;
    struct msy_buf spent = {0};
    bool has_sent = false;
    for (size_t len = 0; (len = content_send_one(mesh, link, channel, &spent)) > 0;) {
        state->unreported_bytes += len - CONTENT_HEAD_BYTES;
        has_sent = true;
        if (spent.data != NULL) {
            content_report_sent(mesh, link, channel, &spent);
        }
    }
    if (has_sent && state->unreported_bytes > 0 &&
        (state->unreported_bytes >= CONTENT_REPORT_BYTES ||
         state->queue_bytes < 2 * (size_t)CONTENT_REPORT_BYTES)) {
        content_report_sent(mesh, link, channel, &spent);
    }
    channel->transferring = state->busy || state->queue != NULL;
    return has_sent;
}

void msy_content_report_budget(struct msy_mesh *mesh)
{
    struct msy_content_carrier *carrier = &mesh->serve->content;
    if (!carrier->active) {
        return;
    }
    const struct msy_quota *quota = &mesh->serve->quota;
    struct msy_content_link budget = {.type = MSY_CONTENT_BUDGET};
    const uint64_t round =
        msy_pace_metered_content_budget(mesh, &budget.count, &budget.serve_bytes);
    const uint64_t wait_ms = msy_quota_wait_ms(quota, mesh->unix_ms);
    const uint64_t day = mesh->unix_ms / CONTENT_DAY_MS;
    const bool metered = budget.count != UINT64_MAX;
    if (wait_ms > 0) {
        budget.serve_bytes = 0;
        carrier->at_ms = msy_min_u64(carrier->at_ms, mesh->now_ms + wait_ms);
    } else if (quota->bytes_per_day > 0) {
        const uint64_t spent = day > quota->day ? 0 : quota->spent_bytes;
        budget.serve_bytes = msy_min_u64(budget.serve_bytes, quota->bytes_per_day - spent);
    }
    budget.paused = budget.serve_bytes == 0;
    if (!carrier->told || carrier->paused != budget.paused || carrier->metered != metered ||
        carrier->round != round || carrier->day != day) {
        carrier->told = true;
        carrier->paused = budget.paused;
        carrier->metered = metered;
        carrier->round = round;
        carrier->day = day;
        content_emit(mesh, &budget);
    }
}

/* On a slow link, a piece or the changes before it may take minutes to arrive. */
static void content_report_progress(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                    struct msy_channel *channel)
{
    struct msy_content_channel *state = &channel->serve->content;
    if (state->busy && link->moved_ms >= state->moved_ms + CONTENT_PROGRESS_MS) {
        state->moved_ms = link->moved_ms;
        content_report(
            mesh, link, channel,
            (struct msy_content_link){.type = MSY_CONTENT_RECEIVED, .message = MSY_CONTENT_PIECE});
    }
}

/* The channel that has sent goes last the next time. Returns true if any has sent. */
static bool content_link_due(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    const uint32_t first = link->serve->content_turn;
    bool sent = false;
    for (uint32_t i = 0; i < link->channels_count && link->state == MSY_LINK_LIVE; i++) {
        const uint32_t index = (first + i) % link->channels_count;
        if (!link->channels[index]->serve->content.enabled) {
            continue;
        }
        content_review(mesh, link, link->channels[index]);
        content_report_progress(mesh, link, link->channels[index]);
        if (content_send(mesh, link, link->channels[index])) {
            link->serve->content_turn = index + 1;
            sent = true;
        }
        const struct msy_content_channel *state = &link->channels[index]->serve->content;
        if (state->queue != NULL ||
            (link->channels[index]->state == MSY_CHANNEL_OPEN && state->ours % 2 == 0)) {
            msy_link_range_add(&mesh->serve->content.waiting, link->number);
        }
    }
    return sent;
}

void msy_content_due(struct msy_mesh *mesh)
{
    struct msy_content_carrier *carrier = &mesh->serve->content;
    carrier->at_ms = MSY_NEVER;
    if (!carrier->active) {
        return;
    }
    const struct msy_link_range waiting = carrier->waiting;
    struct msy_link_range range = waiting;
    carrier->waiting = (struct msy_link_range){0};
    if (mesh->touched.end != 0) {
        msy_link_range_add(&range, mesh->touched.first);
        msy_link_range_add(&range, mesh->touched.end - 1);
    }
    const uint32_t low = msy_mesh_link_index(mesh, range.first);
    const uint32_t count = msy_mesh_link_index(mesh, range.end) - low;
    const uint32_t first =
        carrier->turn > low && carrier->turn < low + count ? carrier->turn - low : 0;
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t index = low + (first + i) % count;
        struct msy_mesh_link *link = mesh->links[index];
        const bool due =
            link->touched || (link->number >= waiting.first && link->number < waiting.end);
        if (due && link->state == MSY_LINK_LIVE && content_link_due(mesh, link)) {
            carrier->turn = index + 1;
        }
    }
}
