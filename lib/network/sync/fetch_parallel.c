/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The fetching side of a parallel fetch (docs/internals/protocol.md, section 17). When a peer has
 * streamed to us for a while, we ask it to act as the planner and split the rest into parts. We
 * then request parts from all peers, as fast as each delivers. A part is buffered until all earlier
 * parts have arrived, and is then submitted to the replica.
 *
 *   planned ---> requested ---> complete ---> submitted ---> durable (entry is freed)
 *     ^              |
 *     +--------------+  the peer ended its stream, disconnected or was too slow
 */
#include "sync/fetch_parallel.h"

#include "base/dynamic_array.h"
#include "peer/peer.h"
#include "sync/compare_vector_advertise.h"
#include "sync/fetch.h"
#include "sync/fetch_flow_control.h"
#include "sync/fetch_missing.h"
#include "sync/fetch_site.h"
#include "sync/fetch_state.h"
#include "sync/fetch_submit.h"
#include "sync/pace_metered.h"

/* Maximum total size of the requested parts of a parallel fetch. This limits the memory for parts
 * that arrive out of order. The first part is requested even if it exceeds the limit. */
#define MSY_PARTS_BYTES_MAX (8u << 20)
/* Maximum number of spaces with a parallel fetch. Other spaces fetch from a single peer
 * meanwhile. */
#define MSY_FETCH_PARTS_MAX 2u
/* Assumed request latency. The number of parts requested from a peer at once is the number that the
 * peer can deliver in this time. */
#define MSY_PULL_MS 250u
/* Interval between progress checks during a parallel fetch. */
#define MSY_FETCH_PARTS_CHECK_MS 250u
/* How long we stop requesting parts from a peer that was too slow. */
#define MSY_PULL_BACKOFF_MS 10000u
/* A parallel fetch is abandoned after this long without progress. */
#define MSY_FETCH_PARTS_STUCK_MS 6000u
/* Delay before a new parallel fetch may start after a failed one. */
#define MSY_FETCH_PARTS_BACKOFF_MS 10000u

/* The range of one actor's changes in a part. */
struct fetch_span {
    struct msy_actor actor;
    uint64_t first;
    uint64_t next; /* The next seq that we expect. */
    uint64_t last;
};

/* The section of a part that one link delivered, ending at offset `end`. If the replica rejects
 * this section, the link is closed. */
struct fetch_piece {
    uint32_t link;
    size_t end;
};

/* Limits on the pieces and on the failed requests of one part. Each time a part is reassigned to
 * another peer, it can gain a piece. Beyond either limit, we fall back to fetching from a single
 * peer. */
enum { PART_PIECES_MAX = 8, PART_TRIES_MAX = 8 };

struct fetch_part {
    struct fetch_span *spans; /* Owned, sorted by actor. */
    uint32_t spans_count;
    uint32_t left;      /* Number of incomplete spans. */
    uint32_t durable;   /* Number of durable spans. */
    uint32_t link;      /* The link on which the part was requested, or 0. */
    uint32_t avoid;     /* A link that failed to deliver the part, or 0. */
    uint32_t tries;     /* Number of streams that ended without delivering the part. */
    uint64_t asked_ms;  /* When the part was last requested. */
    uint64_t bytes_max; /* The size that the planner announced. */
    struct msy_buf bytes;
    struct fetch_piece pieces[PART_PIECES_MAX];
    uint32_t pieces_count;
    bool submitted;  /* True if the part was submitted to the replica. */
    uint64_t submit; /* Id of the last batch submitted for the part. */
};

struct msy_fetch_parallel {
    uint32_t planner;    /* Link of the peer that plans the parts, or 0 if it is done or gone. */
    uint32_t origin;     /* Link of the first planner. */
    uint32_t expected;   /* Number of parts that the planner may still announce. */
    uint64_t planned_ms; /* When we last got a part from the planner, or started to expect one. */
    uint32_t failed;     /* The link of a planner that timed out, or 0. */
    uint64_t moved_ms;   /* When data last arrived or was committed. */
    bool stuck;          /* True if the parallel fetch cannot continue. */
    bool any;            /* True if the planner has announced at least one part. */
    uint32_t count;
    struct fetch_part items[MSY_PARTS_MAX]; /* In the planner's order. */
};

/* --- parts ----------------------------------------------------------------------------------- */

static void part_free(struct msy_mesh *mesh, struct fetch_part *part)
{
    msy_buf_fini(&part->bytes);
    msy_free(mesh->alloc, part->spans, part->spans_count * sizeof *part->spans);
}

void msy_fetch_parallel_free(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_fetch_parallel *parts = space->fetch->parts;
    for (uint32_t i = 0; parts != NULL && i < parts->count; i++) {
        part_free(mesh, &parts->items[i]);
    }
    if (parts != NULL) {
        msy_free(mesh->alloc, parts, sizeof *parts);
    }
    space->fetch->parts = NULL;
}

static int part_order(const void *item, const void *key)
{
    const struct fetch_span *span = item;
    return msy_actor_compare(&span->actor, key);
}

static struct fetch_span *part_span(const struct fetch_part *part, const struct msy_actor *actor)
{
    uint32_t at = 0;
    bool found =
        msy_array_find(part->spans, part->spans_count, sizeof *part->spans, actor, part_order, &at);
    return found ? &part->spans[at] : NULL;
}

/* Returns the part that contains a change, or NULL. */
static struct fetch_part *parts_find(struct msy_fetch_parallel *parts,
                                     const struct msy_actor *actor, uint64_t seq,
                                     struct fetch_span **span)
{
    for (uint32_t i = 0; i < parts->count; i++) {
        *span = part_span(&parts->items[i], actor);
        if (*span != NULL && seq >= (*span)->first && seq <= (*span)->last) {
            return &parts->items[i];
        }
    }
    return NULL;
}

static void part_unassign(struct fetch_part *part)
{
    part->avoid = part->link;
    part->link = 0;
}

/* Returns the space's channel on the link with the given number. Returns NULL unless the channel's
 * inbound direction is open. */
static struct msy_channel *parts_channel(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                                         uint32_t number)
{
    struct msy_mesh_link *link = number != 0 ? msy_mesh_link_find(mesh, number) : NULL;
    struct msy_channel *channel = link != NULL ? msy_channel_find(link, space->number) : NULL;
    return channel != NULL && msy_channel_is(channel, MSY_DIR_IN) ? channel : NULL;
}

/* Unassigns each incomplete part whose peer has disconnected or ended its stream. */
static void parts_reclaim(struct msy_mesh *mesh, const struct msy_mesh_space *space)
{
    struct msy_fetch_parallel *parts = space->fetch->parts;
    for (uint32_t i = 0; i < parts->count; i++) {
        struct fetch_part *part = &parts->items[i];
        const struct msy_channel *channel =
            part->left > 0 ? parts_channel(mesh, space, part->link) : NULL;
        if (part->left > 0 && part->link != 0 && (channel == NULL || !channel->fetching)) {
            part_unassign(part);
            part->tries += channel == NULL ? 0 : 1;
            parts->stuck = parts->stuck || part->tries >= PART_TRIES_MAX;
        }
    }
    parts->planner = parts_channel(mesh, space, parts->planner) != NULL ? parts->planner : 0;
}

/* --- receiving the plan ----------------------------------------------------------------------- */

/* Initializes a part from the planner's PART message. */
static meshsync_status part_read(struct msy_mesh *mesh, struct fetch_part *part,
                                 struct msy_tips *tips)
{
    struct msy_tip last;
    memset(part, 0, sizeof *part);
    part->bytes_max = tips->number;
    msy_buf_init(&part->bytes, mesh->alloc, (size_t)tips->number);
    part->spans = msy_new_array(mesh->alloc, tips->count, sizeof *part->spans);
    if (part->spans == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    part->spans_count = tips->count;
    part->left = tips->count;
    for (uint32_t i = 0; msy_tips_next(tips, &last); i++) {
        uint64_t first = msy_get_be64(last.hash);
        part->spans[i] = (struct fetch_span){last.actor, first, first, last.seq};
        if (first == 0 || first > last.seq) {
            part_free(mesh, part);
            return MESHSYNC_E_PROTOCOL;
        }
    }
    return MESHSYNC_OK;
}

meshsync_status msy_fetch_parallel_on_part(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                           meshsync_bytes content)
{
    struct msy_tips tips;
    struct msy_channel *channel = NULL;
    if (!msy_message_get_tips(content, &tips) || tips.count > MSY_PART_ACTORS_MAX ||
        tips.number > MSY_MESSAGE_BYTES_MAX + MSY_PART_BYTES) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, tips.channel, MSY_DIR_IN, &channel);
    struct msy_mesh_space *space = channel != NULL ? msy_space_find(mesh, channel->space) : NULL;
    struct msy_fetch_parallel *parts = space != NULL ? space->fetch->parts : NULL;
    if (status != MESHSYNC_OK || parts == NULL || parts->planner != link->number) {
        return status; /* We no longer use this planner. */
    }
    msy_space_wake(mesh, space, &space->parts_at_ms, mesh->now_ms);
    if (tips.count == 0) {
        parts->planner = 0;
        return MESHSYNC_OK;
    }
    if (parts->expected == 0 || parts->count >= MSY_PARTS_MAX) {
        return MESHSYNC_E_PROTOCOL;
    }
    status = part_read(mesh, &parts->items[parts->count], &tips);
    if (status == MESHSYNC_OK) {
        parts->expected -= 1;
        parts->count += 1;
        parts->any = true;
        parts->planned_ms = mesh->now_ms;
        parts->moved_ms = mesh->now_ms;
        mesh->stats.parts_in += 1;
    }
    return status;
}

/* --- receiving changes ------------------------------------------------------------------------ */

/* Updates a peer's statistics after it has delivered a part. Raises the number of parts requested
 * at once, until delivering that many takes MSY_PULL_MS. */
static void parts_completed(struct msy_mesh *mesh, struct msy_mesh_space *space,
                            struct msy_channel *channel, const struct fetch_part *part)
{
    struct msy_pull *pull = &channel->fetch->pull;
    uint64_t since_ms = part->asked_ms > pull->done_ms ? part->asked_ms : pull->done_ms;
    uint64_t took_ms = mesh->now_ms - since_ms + 1;
    pull->part_ms = pull->part_ms == 0 ? took_ms : (pull->part_ms + took_ms + 1) / 2;
    pull->part_bytes =
        pull->part_bytes == 0 ? part->bytes_max : (pull->part_bytes + part->bytes_max) / 2;
    pull->done_ms = mesh->now_ms;
    pull->limit = pull->limit == 0 ? MSY_PULL_MIN : pull->limit;
    if (pull->limit < MSY_PULL_MAX && pull->limit * pull->part_ms < MSY_PULL_MS) {
        pull->limit += 1;
    }
    msy_space_wake(mesh, space, &space->parts_at_ms, mesh->now_ms);
}

/* Appends a received change to its part. Ignores the change unless it is the next expected one and
 * arrived on the part's assigned link. */
static meshsync_status parts_add(struct msy_mesh *mesh, struct msy_mesh_space *space,
                                 const struct msy_mesh_link *link, struct msy_channel *channel,
                                 meshsync_bytes change)
{
    struct fetch_span *span = NULL;
    struct fetch_part *part =
        parts_find(space->fetch->parts, &mesh->header.actor, mesh->header.seq, &span);
    if (part == NULL || part->link != link->number || span->next != mesh->header.seq) {
        mesh->stats.changes_again += 1;
        return MESHSYNC_OK;
    }
    struct fetch_piece *piece = &part->pieces[part->pieces_count];
    if (part->pieces_count == 0 || piece[-1].link != link->number) {
        if (part->pieces_count == PART_PIECES_MAX) {
            return MESHSYNC_E_LIMIT;
        }
        *piece = (struct fetch_piece){.link = link->number};
        part->pieces_count += 1;
    }
    meshsync_status status = msy_buf_reserve(&part->bytes, change.len + 4);
    if (status != MESHSYNC_OK) {
        return status;
    }
    (void)msy_buf_append_be32(&part->bytes, (uint32_t)change.len);
    (void)msy_buf_append(&part->bytes, change.data, change.len);
    part->pieces[part->pieces_count - 1].end = part->bytes.len;
    span->next += 1;
    if (span->next > span->last) {
        part->left -= 1;
    }
    if (part->left == 0) {
        parts_completed(mesh, space, channel, part);
    }
    return MESHSYNC_OK;
}

static bool parts_parse(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                        meshsync_bytes change)
{
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    return msy_change_parse_header(change, &mesh->header, &header_bytes, &signature, &body) ==
               MESHSYNC_OK &&
           memcmp(mesh->header.space, space->id, sizeof space->id) == 0 &&
           msy_change_form_of(body) == MSY_FORM_FULL;
}

/* Returns true if any change in the batch belongs to a part. Otherwise the batch is from an
 * ordinary stream. */
static bool parts_concerns(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                           meshsync_bytes list)
{
    struct msy_cursor cursor;
    meshsync_bytes change;
    struct fetch_span *span = NULL;
    bool concerns = false;
    msy_cursor_init(&cursor, list);
    while (!concerns && msy_changes_next(&cursor, &change)) {
        if (!parts_parse(mesh, space, change)) {
            return false; /* The ordinary receive path handles or rejects the batch. */
        }
        concerns =
            parts_find(space->fetch->parts, &mesh->header.actor, mesh->header.seq, &span) != NULL;
    }
    return concerns;
}

bool msy_fetch_parallel_take(struct msy_mesh *mesh, struct msy_mesh_link *link,
                             struct msy_channel *channel, struct msy_mesh_space *space,
                             meshsync_bytes list)
{
    struct msy_cursor cursor;
    meshsync_bytes change;
    meshsync_status status = MESHSYNC_OK;
    if (space->fetch->parts == NULL || !parts_concerns(mesh, space, list)) {
        return false;
    }
    space->fetch->parts->moved_ms = mesh->now_ms;
    msy_cursor_init(&cursor, list);
    while (status == MESHSYNC_OK && msy_changes_next(&cursor, &change)) {
        status = parts_parse(mesh, space, change) ? parts_add(mesh, space, link, channel, change)
                                                  : MESHSYNC_E_PROTOCOL;
    }
    if (status == MESHSYNC_E_LIMIT) { /* The part exceeds its announced size or piece limit. */
        space->fetch->parts->stuck = true;
        msy_space_wake(mesh, space, &space->parts_at_ms, mesh->now_ms);
    } else if (status != MESHSYNC_OK) {
        msy_mesh_link_close(mesh, link, status, "cannot process part");
        return true;
    }
    channel->fetch->fetch_credit -= (int64_t)list.len;
    channel->fetch->progress_ms = mesh->now_ms;
    channel->fetch->in_flight += 1;
    msy_want_batch_done(mesh, link, channel, list.len);
    return true;
}

/* Submits the complete parts to the replica, up to the first incomplete one. */
static meshsync_status parts_submit(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_fetch_parallel *parts = space->fetch->parts;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < parts->count && parts->items[i].left == 0; i++) {
        struct fetch_part *part = &parts->items[i];
        size_t start = 0;
        if (part->submitted) {
            continue;
        }
        if (mesh->fetch->submits_count + part->pieces_count > MSY_SUBMITS_MAX) {
            break; /* Continue after the replica has processed some of the pending batches. */
        }
        for (uint32_t k = 0; k < part->pieces_count && status == MESHSYNC_OK; k++) {
            const struct fetch_piece *piece = &part->pieces[k];
            const meshsync_bytes list = {part->bytes.data + start, piece->end - start};
            status = msy_submit_late(mesh, piece->link, space, list);
            start = piece->end;
        }
        if (status != MESHSYNC_OK) {
            break;
        }
        part->submitted = true;
        part->submit = mesh->fetch->submit_next;
        msy_buf_fini(&part->bytes);
        msy_buf_init(&part->bytes, mesh->alloc, 0);
    }
    return status;
}

/* Frees the parts at the front of the list whose changes are all durable here. */
static meshsync_status parts_free_durable(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                          const struct msy_mesh_space *space)
{
    struct msy_fetch_parallel *parts = space->fetch->parts;
    while (parts->count > 0 && parts->items[0].submitted) {
        struct fetch_part *part = &parts->items[0];
        while (part->durable < part->spans_count) {
            const struct fetch_span *span = &part->spans[part->durable];
            uint64_t lsn = 0;
            meshsync_status status =
                msy_history_find(txn, space->number, &span->actor, span->last, NULL, &lsn);
            if (status != MESHSYNC_OK && status != MESHSYNC_E_FORGOTTEN) {
                return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
            }
            part->durable += 1;
        }
        part_free(mesh, part);
        msy_array_close_gap(parts->items, parts->count, 0, sizeof *part);
        parts->count -= 1;
        parts->moved_ms = mesh->now_ms;
    }
    return MESHSYNC_OK;
}

/* --- requests --------------------------------------------------------------------------------- */

static uint32_t parts_asked(const struct msy_fetch_parallel *parts, uint32_t link)
{
    uint32_t asked = 0;
    for (uint32_t i = 0; i < parts->count; i++) {
        asked += parts->items[i].link == link && parts->items[i].left > 0 ? 1 : 0;
    }
    return asked;
}

/* Returns true if the peer's version vector shows that the peer lacks some changes of the part. A
 * missing entry proves nothing, because vectors omit a device's earlier epochs. Asking a peer for
 * changes that it lacks is harmless: its stream ends without them. */
static bool parts_lacks(const struct msy_channel *channel, const struct fetch_part *part)
{
    for (uint32_t i = 0; i < part->spans_count; i++) {
        const struct msy_tip *theirs = msy_vector_get(&channel->durable, &part->spans[i].actor);
        if (theirs != NULL && theirs->seq < part->spans[i].last) {
            return true;
        }
    }
    return false;
}

static bool parts_may_request(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                              const struct msy_channel *channel)
{
    return channel->vector_known && !msy_link_is_metered(mesh, link) &&
           msy_pace_metered_may_request(mesh, link) &&
           channel->fetch->pull.backoff_until_ms <= mesh->now_ms;
}

/* Returns true if the link leaves the site, although a working local peer has all parts. */
static bool parts_is_detour(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                            const struct msy_mesh_link *link)
{
    const struct msy_channel *channel = parts_channel(mesh, space, space->fetch->parts->origin);
    const struct msy_mesh_link *origin = msy_mesh_link_find(mesh, space->fetch->parts->origin);
    return channel != NULL && parts_may_request(mesh, origin, channel) &&
           msy_site_is_nearer(origin, link);
}

/* Chooses the peer with the fewest outstanding parts. Peers that have reached their limit of parts
 * are skipped. The peer that last failed to deliver this part is chosen only if there is no
 * other. */
static struct msy_channel *parts_choose(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                                        const struct fetch_part *part,
                                        struct msy_mesh_link **chosen)
{
    uint32_t at = 0;
    uint32_t best_asked = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    struct msy_channel *best = NULL;
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        uint32_t capacity =
            channel->fetch->pull.limit == 0 ? MSY_PULL_MIN : channel->fetch->pull.limit;
        uint32_t asked = parts_asked(space->fetch->parts, link->number);
        if (asked >= capacity || link->number == part->link ||
            !parts_may_request(mesh, link, channel) || parts_lacks(channel, part) ||
            parts_is_detour(mesh, space, link)) {
            continue;
        }
        bool avoids = best != NULL && (*chosen)->number == part->avoid;
        bool fails = link->number == part->avoid;
        if (best == NULL || (avoids && !fails) || (avoids == fails && asked < best_asked)) {
            best = channel;
            best_asked = asked;
            *chosen = link;
        }
    }
    return best;
}

/* Requests the missing changes of a part from a peer. */
static meshsync_status parts_fetch(struct msy_mesh *mesh, struct fetch_part *part,
                                   struct msy_mesh_link *link, struct msy_channel *channel)
{
    meshsync_status status = MESHSYNC_OK;
    msy_vector_reset(&mesh->tips);
    for (uint32_t i = 0; i < part->spans_count && status == MESHSYNC_OK; i++) {
        const struct fetch_span *span = &part->spans[i];
        struct msy_tip tip = {.actor = span->actor, .seq = span->last};
        msy_put_be64(tip.hash, span->next);
        if (span->next <= span->last) {
            status = msy_vector_raise(&mesh->tips, &tip);
        }
    }
    if (status == MESHSYNC_OK) {
        status =
            msy_want_put(mesh, link, channel, MSY_MESSAGE_FETCH, mesh->tips.tips, mesh->tips.count);
    }
    part->link = link->number;
    part->asked_ms = mesh->now_ms;
    return status;
}

/* Returns true if the peer assigned to `part` is much slower than the peer `idle` would be. In that
 * case, also stops assigning parts to the slow peer for a while. */
static bool parts_slow(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                       const struct fetch_part *part, const struct msy_channel *idle)
{
    struct msy_channel *channel = parts_channel(mesh, space, part->link);
    if (channel == NULL) {
        return true;
    }
    uint64_t since_ms = part->asked_ms > channel->fetch->pull.done_ms
                            ? part->asked_ms
                            : channel->fetch->pull.done_ms;
    /* An arriving part stays with its peer, unless the other has proved to be much faster. */
    const uint64_t sizes = 1 + part->bytes_max / (2 * idle->fetch->pull.part_bytes + 1);
    uint64_t timeout_ms =
        idle->fetch->pull.part_ms == 0
            ? MSY_NEVER
            : MSY_PULL_SLOW_MS + MSY_PULL_SLOW_TIMES * sizes * idle->fetch->pull.part_ms;
    if (mesh->now_ms - since_ms < timeout_ms) {
        return false;
    }
    channel->fetch->pull.backoff_until_ms = mesh->now_ms + MSY_PULL_BACKOFF_MS;
    channel->fetch->pull.limit = 0;
    return true;
}

/* Unassigns the parts of peers whose streams have stalled. */
static void parts_stall(struct msy_mesh *mesh, const struct msy_mesh_space *space)
{
    for (uint32_t i = 0; i < space->fetch->parts->count; i++) {
        struct fetch_part *part = &space->fetch->parts->items[i];
        struct msy_channel *channel =
            part->left > 0 ? parts_channel(mesh, space, part->link) : NULL;
        const struct msy_mesh_link *link = msy_mesh_link_find(mesh, part->link);
        if (channel != NULL && msy_fetch_stall_ms(mesh, link, channel) > mesh->now_ms) {
            space->fetch->parts->moved_ms = mesh->now_ms;
        } else if (channel != NULL) {
            channel->fetch->pull.backoff_until_ms = mesh->now_ms + MSY_PULL_BACKOFF_MS;
            channel->fetch->pull.limit = 0;
            part_unassign(part);
        }
    }
}

/* Requests the unassigned parts that fit in the buffer limit. If `slow` is true, moves parts from
 * slow peers to other peers instead. */
static void parts_ask(struct msy_mesh *mesh, const struct msy_mesh_space *space, bool slow)
{
    struct msy_fetch_parallel *parts = space->fetch->parts;
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < parts->count; i++) {
        struct fetch_part *part = &parts->items[i];
        struct msy_mesh_link *link = NULL;
        bytes += part->bytes_max;
        if (i > 0 && bytes > MSY_PARTS_BYTES_MAX) {
            break;
        }
        bool due = slow ? mesh->now_ms - part->asked_ms >= MSY_PULL_SLOW_MS : part->link == 0;
        struct msy_channel *channel =
            part->left > 0 && due ? parts_choose(mesh, space, part, &link) : NULL;
        if (channel == NULL || (slow && !parts_slow(mesh, space, part, channel))) {
            continue;
        }
        part->avoid = part->link != 0 ? part->link : part->avoid;
        msy_session_wrote(mesh, link, parts_fetch(mesh, part, link, channel));
    }
}

/* --- starting and ending a parallel fetch ----------------------------------------------------- */

static void parts_put_share(struct msy_mesh *mesh, struct msy_mesh_space *space,
                            struct msy_mesh_link *link, const struct msy_channel *channel)
{
    struct msy_fetch_parallel *parts = space->fetch->parts;
    uint32_t capacity = MSY_PARTS_MAX - parts->count - parts->expected;
    if (capacity >= MSY_PARTS_MAX / 4) {
        const uint64_t numbers[2] = {channel->ours, capacity};
        parts->planned_ms = parts->expected == 0 ? mesh->now_ms : parts->planned_ms;
        parts->expected += capacity;
        msy_session_numbers(mesh, link, MSY_MESSAGE_SHARE, numbers, 2);
    }
}

/* Returns true if the peer has some of the changes that we want. */
static bool parts_helps(const struct msy_mesh_space *space, const struct msy_channel *channel)
{
    for (uint32_t i = 0; i < space->fetch->wants_count; i++) {
        const struct msy_tip *tip = &space->fetch->wants[i].tip;
        const struct msy_tip *theirs = msy_vector_get(&channel->durable, &tip->actor);
        const struct msy_tip *own = msy_vector_get(&space->vector, &tip->actor);
        if (theirs != NULL && (own == NULL || theirs->seq > own->seq)) {
            return true;
        }
    }
    return false;
}

/* Chooses the peer that will split the remaining changes into parts. That peer must have been
 * streaming to us for long enough. Returns NULL if there is no such peer, or if no other peer has
 * changes that we want. Sets *again if the caller should retry later. */
static struct msy_channel *parts_choose_planner(struct msy_mesh *mesh,
                                                const struct msy_mesh_space *space,
                                                struct msy_mesh_link **chosen, bool *again)
{
    uint32_t at = 0;
    uint32_t others = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    struct msy_channel *planner = NULL;
    *again = false; /* Becomes true if any peer is streaming. */
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        uint64_t after_ms = msy_want_alone_ms(mesh, link->rtt_us);
        *again = *again || channel->fetching;
        if (!parts_may_request(mesh, link, channel)) {
            continue;
        }
        if (planner == NULL && channel->fetching && channel->fetch->wants_count > 0 &&
            mesh->now_ms - channel->fetch->pull.began_ms >= after_ms) {
            planner = channel;
            *chosen = link;
        } else {
            others += parts_helps(space, channel) ? 1 : 0;
        }
    }
    return others > 0 ? planner : NULL;
}

static void parts_begin(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_mesh_link *link = NULL;
    bool again = false;
    uint32_t active = 0;
    for (uint32_t i = 0; i < mesh->spaces_count; i++) {
        active += mesh->spaces[i]->fetch->parts != NULL ? 1 : 0;
    }
    const struct msy_channel *planner = parts_choose_planner(mesh, space, &link, &again);
    if (again) {
        msy_space_wake(mesh, space, &space->parts_at_ms, mesh->now_ms + MSY_FETCH_PARTS_AFTER_MS);
    }
    if (planner == NULL || active >= MSY_FETCH_PARTS_MAX ||
        mesh->now_ms < space->fetch->parts_backoff_ms) {
        return;
    }
    space->fetch->parts = msy_new(mesh->alloc, sizeof *space->fetch->parts);
    if (space->fetch->parts == NULL) {
        return; /* Out of memory: continue with a single peer. */
    }
    space->fetch->parts->planner = link->number;
    space->fetch->parts->origin = link->number;
    space->fetch->parts->moved_ms = mesh->now_ms;
    parts_put_share(mesh, space, link, planner);
    msy_mesh_log(mesh, MSY_LOG_DEBUG, link, space->number, "link %u: planner for space %u",
                 link->number, space->number);
}

/* Ends a complete or stuck parallel fetch. Tips that are still wanted are requested in the ordinary
 * way. */
static void parts_end(struct msy_mesh *mesh, struct msy_mesh_space *space, bool stuck)
{
    uint32_t at = 0;
    uint32_t failed = stuck ? space->fetch->parts->planner : space->fetch->parts->failed;
    bool rests = stuck || !space->fetch->parts->any;
    struct msy_mesh_link *link = NULL;
    msy_mesh_log(mesh, MSY_LOG_DEBUG, NULL, space->number, "space %u: parts %s", space->number,
                 stuck ? "stalled" : "complete");
    msy_fetch_parallel_free(mesh, space);
    space->fetch->parts_backoff_ms =
        rests ? mesh->now_ms + MSY_FETCH_PARTS_BACKOFF_MS : mesh->now_ms;
    while (msy_channel_next(mesh, space->number, MSY_DIR_BOTH, &at, &link) != NULL) {
        msy_advertise_flush(mesh, link); /* Keeps peers from resending what we now have. */
    }
    msy_want_now(mesh, space, failed);
}

/* Asks the planning peer to announce more parts. If that peer has timed out, stops using it. */
static void parts_drive_planner(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_fetch_parallel *parts = space->fetch->parts;
    struct msy_mesh_link *link =
        parts->planner != 0 ? msy_mesh_link_find(mesh, parts->planner) : NULL;
    struct msy_channel *channel = link != NULL ? msy_channel_find(link, space->number) : NULL;
    if (channel == NULL) {
        return;
    }
    /* Streamed data counts as progress, because PART messages are queued behind it. */
    uint64_t told_ms = parts->any ? parts->planned_ms : channel->fetch->progress_ms;
    if (channel->fetching && msy_fetch_stall_ms(mesh, link, channel) > mesh->now_ms) {
        const uint64_t moved_ms = link->partial_ms != 0 ? mesh->now_ms : link->moved_ms;
        told_ms = told_ms > moved_ms ? told_ms : moved_ms;
    }
    parts->moved_ms = told_ms > parts->moved_ms ? told_ms : parts->moved_ms;
    if (parts->expected > 0 && told_ms + MSY_WANT_PROGRESS_MS <= mesh->now_ms) {
        channel->fetch->pull.backoff_until_ms = mesh->now_ms + MSY_PULL_BACKOFF_MS;
        parts->failed = parts->planner;
        parts->planner = 0;
        msy_space_wake(mesh, space, &space->parts_at_ms, mesh->now_ms);
        return;
    }
    if (parts->expected > 0) {
        msy_space_wake(mesh, space, &space->parts_at_ms, told_ms + MSY_WANT_PROGRESS_MS);
    }
    parts_put_share(mesh, space, link, channel);
}

/* Returns true if there has been no progress for too long. Time spent waiting for the replica
 * counts as progress. */
static bool parts_stuck(const struct msy_mesh *mesh, struct msy_fetch_parallel *parts)
{
    const struct fetch_part *first = &parts->items[0];
    if (parts->count > 0 && first->submitted && mesh->fetch->submits_count > 0 &&
        mesh->fetch->submits[0].id <= first->submit) {
        parts->moved_ms = mesh->now_ms;
    }
    return parts->stuck || parts->moved_ms + MSY_FETCH_PARTS_STUCK_MS <= mesh->now_ms;
}

void msy_fetch_parallel_due(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_store_txn *txn = NULL;
    if (space->fetch->parts == NULL) {
        parts_begin(mesh, space);
        return;
    }
    parts_reclaim(mesh, space);
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = parts_free_durable(mesh, txn, space);
    }
    msy_store_abort(txn);
    if (status == MESHSYNC_OK) {
        status = parts_submit(mesh, space);
    }
    msy_mesh_fail(mesh, status);
    struct msy_fetch_parallel *parts = space->fetch->parts;
    bool stuck = parts_stuck(mesh, parts);
    if (stuck || (parts->count == 0 && parts->planner == 0)) {
        parts_end(mesh, space, stuck);
        return;
    }
    parts_stall(mesh, space);
    parts_ask(mesh, space, false);
    parts_ask(mesh, space, true);
    parts_drive_planner(mesh, space);
    msy_space_wake(mesh, space, &space->parts_at_ms, mesh->now_ms + MSY_FETCH_PARTS_CHECK_MS);
}

void msy_fetch_parallel_committed(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    if (space->fetch->parts != NULL) {
        msy_space_wake(mesh, space, &space->parts_at_ms, mesh->now_ms);
    }
}
