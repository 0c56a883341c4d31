/* SPDX-License-Identifier: Apache-2.0 */
/* The sync subsystem of the mesh state machine: allocates the state of its components, runs their
 * timers, and maps events and messages to their handlers. */
#include "sync/sync.h"

#include <string.h>

#include "peer/peer.h"
#include "sync/compare.h"
#include "sync/compare_acks.h"
#include "sync/compare_content_digest.h"
#include "sync/compare_sketch.h"
#include "sync/compare_sketch_local.h"
#include "sync/compare_start.h"
#include "sync/compare_vector_advertise.h"
#include "sync/compare_vector_receive.h"
#include "sync/fetch.h"
#include "sync/fetch_image.h"
#include "sync/fetch_missing.h"
#include "sync/fetch_parallel.h"
#include "sync/fetch_receive.h"
#include "sync/fetch_repair.h"
#include "sync/on_commit.h"
#include "sync/pace.h"
#include "sync/pace_metered_round.h"
#include "sync/serve.h"
#include "sync/serve_catch_up.h"
#include "sync/serve_compress.h"
#include "sync/serve_image.h"
#include "sync/serve_parallel.h"
#include "sync/serve_priority_scan.h"
#include "sync/serve_push.h"

enum { SYNC_SCRATCH_BYTES_MAX = 8 << 20 };

/* Each of the following structs combines the state of all sync components, so that a mesh, space,
 * link or channel needs only one allocation. */
struct sync_mesh {
    struct msy_compare compare;
    struct msy_fetch fetch;
    struct msy_serve serve;
    struct msy_pace pace;
};
struct sync_space {
    struct msy_compare_space compare;
    struct msy_fetch_space fetch;
    struct msy_serve_space serve;
    struct msy_pace_space pace;
};
struct sync_link {
    struct msy_compare_link compare;
    struct msy_fetch_link fetch;
    struct msy_serve_link serve;
    struct msy_pace_link pace;
};
struct sync_channel {
    struct msy_compare_channel compare;
    struct msy_fetch_channel fetch;
    struct msy_serve_channel serve;
};

/* --- per-node state --------------------------------------------------------------------------- */

static meshsync_status sync_open(struct msy_mesh *mesh, const struct msy_mesh_options *options)
{
    struct sync_mesh *made = msy_new(mesh->alloc, sizeof *made);
    if (made == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    mesh->compare = &made->compare;
    mesh->fetch = &made->fetch;
    mesh->serve = &made->serve;
    mesh->pace = &made->pace;
    msy_buf_init(&made->compare.since, mesh->alloc, SYNC_SCRATCH_BYTES_MAX);
    made->fetch.repair_at_ms = MSY_NEVER;
    made->fetch.full_until_ms = options->full_until_ms;
    msy_buf_init(&made->fetch.whole, mesh->alloc, MSY_SESSION_OUT_BYTES_HARD);
    msy_change_init(&made->serve.served, mesh->alloc);
    msy_buf_init(&made->serve.served_hashes, mesh->alloc,
                 (size_t)MSY_CHANGE_OPS_MAX * MSY_CHANGE_HASH_BYTES);
    msy_buf_init(&made->serve.packing, mesh->alloc, MSY_SESSION_OUT_BYTES_HARD);
    msy_rate_init(&made->serve.rate, options->rate_bytes_per_s, options->burst_bytes, mesh->now_ms);
    msy_quota_init(&made->serve.quota, options->day_bytes, options->hours);
    made->serve.content.at_ms = MSY_NEVER;
    made->pace.round.at_ms = MSY_NEVER;
    return MESHSYNC_OK;
}

static void sync_end(struct msy_mesh *mesh)
{
    struct sync_mesh *made = (struct sync_mesh *)(void *)mesh->compare;
    if (made == NULL) {
        return;
    }
    msy_acks_free(mesh);
    msy_free(mesh->alloc, made->fetch.submits,
             made->fetch.submits_cap * sizeof *made->fetch.submits);
    msy_buf_fini(&made->compare.since);
    msy_buf_fini(&made->fetch.whole);
    msy_change_fini(&made->serve.served);
    msy_buf_fini(&made->serve.served_hashes);
    msy_buf_fini(&made->serve.packing);
    msy_free(mesh->alloc, made, sizeof *made);
    mesh->compare = NULL;
}

void msy_sync_flushed(struct msy_mesh *mesh)
{
    msy_buf_reset(&mesh->serve->packing);
    msy_buf_trim(&mesh->serve->packing);
    msy_buf_reset(&mesh->fetch->whole);
    msy_buf_trim(&mesh->fetch->whole);
}

/* --- per-space state -------------------------------------------------------------------------- */

meshsync_status msy_sync_open_space(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct sync_space *made = msy_new(mesh->alloc, sizeof *made);
    if (made == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    space->compare = &made->compare;
    space->fetch = &made->fetch;
    space->serve = &made->serve;
    space->pace = &made->pace;
    msy_vector_init(&made->compare.fresh, mesh->alloc);
    msy_vector_init(&made->compare.fork_tips, mesh->alloc);
    msy_vector_init(&made->fetch.in_flight, mesh->alloc);
    msy_buf_init(&made->fetch.download.certificate, mesh->alloc, MSY_CERT_BYTES_MAX);
    made->fetch.site.at_ms = MSY_NEVER;
    made->compare.changed_ms = mesh->now_ms;
    made->serve.ranks = (struct msy_ranks){.stale = true, .whole = MSY_RANK_NORMAL};
    return MESHSYNC_OK;
}

void msy_sync_close_space(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct sync_space *made = (struct sync_space *)(void *)space->compare;
    if (made == NULL) {
        return;
    }
    msy_fetch_parallel_free(mesh, space);
    msy_offers_free(mesh, space);
    msy_vector_fini(&made->compare.fresh);
    msy_vector_fini(&made->compare.fork_tips);
    msy_vector_fini(&made->fetch.in_flight);
    msy_free(mesh->alloc, made->fetch.wants, made->fetch.wants_cap * sizeof *made->fetch.wants);
    msy_ranks_fini(&made->serve.ranks, mesh->alloc);
    msy_free(mesh->alloc, made, sizeof *made);
    space->compare = NULL;
}

/* --- per-session state ------------------------------------------------------------------------ */

meshsync_status msy_sync_open_link(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct sync_link *made = msy_new(mesh->alloc, sizeof *made);
    if (made == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    link->compare = &made->compare;
    link->fetch = &made->fetch;
    link->serve = &made->serve;
    link->pace = &made->pace;
    /* The handshake is the first round trip. */
    made->fetch.rtt_ms = made->fetch.rtt_min_ms = made->fetch.rtt_last_ms =
        mesh->now_ms - link->sent_ms;
    msy_rate_init(&made->serve.rate, mesh->peer_bytes_per_s, mesh->burst_bytes, mesh->now_ms);
    return MESHSYNC_OK;
}

void msy_sync_close_link(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct sync_link *made = (struct sync_link *)(void *)link->compare;
    if (made != NULL) {
        msy_free(mesh->alloc, made, sizeof *made);
    }
    link->compare = NULL;
}

/* --- per-channel state ------------------------------------------------------------------------ */

meshsync_status msy_sync_open_channel(struct msy_mesh *mesh, struct msy_channel *channel)
{
    struct sync_channel *made = msy_new(mesh->alloc, sizeof *made);
    if (made == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    channel->compare = &made->compare;
    channel->fetch = &made->fetch;
    channel->serve = &made->serve;
    msy_buf_init(&made->fetch.evidence, mesh->alloc, UINT32_MAX);
    msy_buf_init(&made->fetch.held, mesh->alloc, MSY_MESSAGE_BYTES_MAX);
    msy_vector_init(&made->fetch.site.claims, mesh->alloc);
    msy_vector_init(&made->compare.early, mesh->alloc);
    msy_vector_init(&made->compare.pending, mesh->alloc);
    msy_vector_init(&made->serve.served, mesh->alloc);
    msy_buf_init(&made->serve.marks, mesh->alloc,
                 MSY_RESUME_MARKS_MAX * sizeof(struct msy_resume_mark));
    msy_buf_init(&made->serve.tag_next, mesh->alloc, MSY_TAG_POSITION_BYTES_MAX);
    msy_stream_init(&made->serve.stream, mesh->alloc);
    const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    made->serve.content.space = space != NULL ? space->first : channel->space;
    made->serve.content.enabled = space != NULL && space->serve->has_contents;
    return MESHSYNC_OK;
}

void msy_sync_close_channel(struct msy_mesh *mesh, struct msy_mesh_link *link,
                            struct msy_channel *channel)
{
    struct sync_channel *made = (struct sync_channel *)(void *)channel->compare;
    if (made == NULL) {
        return;
    }
    msy_content_channel_down(mesh, link, channel);
    msy_pack_free(link, channel);
    msy_fetch_fragments_free(mesh, link, channel);
    msy_fragments_free(mesh, channel);
    msy_buf_fini(&made->serve.marks);
    msy_buf_fini(&made->serve.tag_next);
    if (link->serve->fragmenting == channel) {
        link->serve->fragmenting = NULL;
    }
    msy_serve_parallel_free(mesh, channel);
    msy_serve_order_free(mesh, channel);
    msy_vector_fini(&made->fetch.site.claims);
    msy_vector_fini(&made->compare.early);
    msy_vector_fini(&made->compare.pending);
    msy_vector_fini(&made->serve.served);
    msy_stream_fini(&made->serve.stream);
    msy_pruned_fini(mesh, &made->serve.pruned);
    msy_pruned_fini(mesh, &made->fetch.pruned);
    msy_buf_fini(&made->fetch.evidence);
    msy_buf_fini(&made->fetch.held);
    msy_sketching_free(mesh, &made->compare.learn.seeking);
    msy_sketching_free(mesh, &made->compare.show.sketching);
    msy_free(mesh->alloc, made, sizeof *made);
    channel->compare = NULL;
}

void msy_sync_close_in(struct msy_mesh *mesh, struct msy_mesh_link *link,
                       struct msy_channel *channel)
{
    struct msy_compare_channel *compare = channel->compare;
    msy_acks_cache(mesh, link, channel);
    msy_since_note_contact(mesh, link, channel->space);
    msy_want_release(mesh, link, channel, mesh->now_ms);
    msy_fetch_fragments_free(mesh, link, channel);
    msy_vector_reset(&channel->durable);
    channel->vector_known = false;
    channel->fetching = false;
    msy_pruned_fini(mesh, &channel->fetch->pruned);
    msy_sketching_free(mesh, &compare->learn.seeking);
    compare->learn = (struct msy_learning){.state = MSY_LEARN_NEW};
    msy_buf_fini(&channel->fetch->evidence);
    msy_buf_fini(&channel->fetch->held);
    msy_vector_reset(&channel->fetch->site.claims);
    channel->fetch->site.told_shared = false;
    /* Keep the serial numbers of requests, because they must never decrease, and the notices that
     * both sides remember. */
    *channel->fetch = (struct msy_fetch_channel){.asked = channel->fetch->asked,
                                                 .site = channel->fetch->site,
                                                 .image_serial = channel->fetch->image_serial,
                                                 .told_busy = channel->fetch->told_busy,
                                                 .peer_busy = channel->fetch->peer_busy,
                                                 .evidence = channel->fetch->evidence,
                                                 .held = channel->fetch->held};
}

void msy_sync_close_out(struct msy_mesh *mesh, struct msy_channel *channel)
{
    channel->fetch->peer_busy = false;
    channel->fetch->site.peer_shared = false;
    struct msy_compare_channel *compare = channel->compare;
    struct msy_serve_channel *serve = channel->serve;
    msy_vector_reset(&channel->sent);
    channel->serving = false;
    msy_vector_reset(&compare->early);
    msy_vector_reset(&compare->pending);
    msy_sketching_free(mesh, &compare->show.sketching);
    compare->show = (struct msy_advertising){.state = MSY_SHOW_NOTHING};
    memset(compare->digest_sent, 0, sizeof compare->digest_sent);
    msy_vector_reset(&serve->served);
    msy_serve_parallel_free(mesh, channel);
    msy_serve_order_free(mesh, channel);
    msy_stream_fini(&serve->stream);
    msy_stream_init(&serve->stream, mesh->alloc);
    msy_pruned_fini(mesh, &serve->pruned);
    msy_fragments_free(mesh, channel);
    msy_buf_fini(&serve->marks);
    msy_buf_fini(&serve->tag_next);
    serve->credit = 0;
    serve->image.active = false;
}

void msy_sync_release(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    enum { KEPT_TIPS = 64 };
    for (uint32_t i = 0; i < link->channels_count; i++) {
        struct msy_channel *channel = link->channels[i];
        if (channel->sent.cap <= KEPT_TIPS || channel->serving ||
            channel->compare->pending.count > 0) {
            continue;
        }
        const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
        msy_vector_fini(&channel->compare->pending);
        if (space != NULL && space->compare->fresh.count == 0 &&
            msy_channel_has_all(channel, &channel->sent)) {
            msy_vector_fini(&channel->sent);
        }
        if (channel->serve->served.count == 0) {
            msy_vector_fini(&channel->serve->served);
        }
    }
}

/* --- timers ----------------------------------------------------------------------------------- */

static void sync_due_space(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    if (msy_timer_expired(mesh, &space->note_at_ms)) {
        msy_advertise_notes(mesh, space);
    }
    if (msy_timer_expired(mesh, &space->offers_at_ms)) {
        if (msy_serve_snapshots_are_stale(space)) {
            msy_sync_snapshots(mesh, &(struct msy_mesh_event){.space = space->number});
        }
        msy_offers_due(mesh, space);
    }
    if (msy_timer_expired(mesh, &space->wants_at_ms)) {
        msy_want_due(mesh, space);
    }
    if (msy_timer_expired(mesh, &space->fetch->site.at_ms)) {
        msy_site_due(mesh, space);
    }
    if (msy_timer_expired(mesh, &space->parts_at_ms)) {
        msy_fetch_parallel_due(mesh, space);
    }
    if (msy_timer_expired(mesh, &space->digest_at_ms)) {
        msy_digest_due(mesh, space);
    }
}

static void sync_due_spaces(struct msy_mesh *mesh)
{
    uint64_t next_ms = MSY_NEVER;
    for (uint32_t i = 0; i < mesh->spaces_count; i++) {
        if (mesh->spaces_due_ms[i] <= mesh->now_ms) {
            struct msy_mesh_space *space = mesh->spaces[i];
            sync_due_space(mesh, space);
            uint64_t at_ms = msy_min_u64(space->wants_at_ms, space->note_at_ms);
            at_ms = msy_min_u64(at_ms, msy_min_u64(space->recheck_at_ms, space->digest_at_ms));
            at_ms = msy_min_u64(at_ms, space->fetch->site.at_ms);
            mesh->spaces_due_ms[i] =
                msy_min_u64(at_ms, msy_min_u64(space->parts_at_ms, space->offers_at_ms));
        }
        next_ms = msy_min_u64(next_ms, mesh->spaces_due_ms[i]);
    }
    mesh->spaces_at_ms = next_ms;
}

static void sync_due(struct msy_mesh *mesh)
{
    if (mesh->spaces_at_ms <= mesh->now_ms) {
        sync_due_spaces(mesh);
    }
    msy_fetch_repair_check(mesh);
    if (msy_timer_expired(mesh, &mesh->fetch->repair_at_ms)) {
        msy_fetch_repair_due(mesh);
    }
    msy_content_due(mesh);
    msy_pace_round_advance(mesh);
    msy_content_report_budget(mesh);
}

static uint64_t sync_next_ms(const struct msy_mesh *mesh)
{
    uint64_t next_ms = msy_min_u64(mesh->fetch->repair_at_ms, mesh->pace->round.at_ms);
    return msy_min_u64(next_ms, msy_min_u64(mesh->spaces_at_ms, mesh->serve->content.at_ms));
}

/* --- messages -------------------------------------------------------------------------------- */

static meshsync_status sync_on_fragment(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                        meshsync_bytes content)
{
    return msy_fetch_on_fragment(mesh, link, content, msy_sync_subsystem.message);
}

static meshsync_status sync_on_packed(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                      meshsync_bytes content)
{
    meshsync_bytes changes;
    meshsync_status status = msy_pack_open(mesh, link, content, &changes);
    if (status != MESHSYNC_OK || changes.len == 0) {
        return status;
    }
    if ((changes.data[0] & MSY_FRAGMENT_FLAG) != 0) {
        return sync_on_fragment(mesh, link, changes);
    }
    const bool image = (changes.data[0] & MSY_CHANGES_IMAGE) != 0;
    return image ? msy_fetch_on_image(mesh, link, changes)
                 : msy_fetch_on_changes(mesh, link, changes);
}

/* --- handler table ---------------------------------------------------------------------------- */

const struct msy_subsystem msy_sync_subsystem = {
    .open = sync_open,
    .end = sync_end,
    .event =
        {
            [MSY_MESH_COMMITTED] = msy_sync_committed,
            [MSY_MESH_VERIFIED] = msy_push_verified,
            [MSY_MESH_RECEIVED] = msy_fetch_received,
            [MSY_MESH_MISSING] = msy_want_missing,
            [MSY_MESH_LATER] = msy_want_later,
            [MSY_MESH_SNAPSHOTS] = msy_sync_snapshots,
            [MSY_MESH_STAGED] = msy_fetch_image_failed,
            [MSY_MESH_TRANSFER] = msy_content_on_event,
            [MSY_MESH_METER] = msy_pace_round_on_meter,
            [MSY_MESH_ROUND] = msy_pace_round_start,
        },
    .message =
        {
            [MSY_MESSAGE_VECTOR] = msy_learn_on_vector,
            [MSY_MESSAGE_NOTE] = msy_learn_on_note,
            [MSY_MESSAGE_CLOCK] = msy_clock_on_clock,
            [MSY_MESSAGE_SINCE] = msy_clock_on_since,
            [MSY_MESSAGE_ASK] = msy_clock_on_ask,
            [MSY_MESSAGE_SEEK] = msy_sketch_on_seek,
            [MSY_MESSAGE_SKETCH] = msy_sketch_on,
            [MSY_MESSAGE_SWAP] = msy_sketch_on_swap,
            [MSY_MESSAGE_DIGEST] = msy_digest_on,
            [MSY_MESSAGE_WANT] = msy_serve_on_want,
            [MSY_MESSAGE_CREDIT] = msy_serve_on_credit,
            [MSY_MESSAGE_PRUNE] = msy_push_on_prune,
            [MSY_MESSAGE_CLAIM] = msy_site_on_claim,
            [MSY_MESSAGE_UPLINK] = msy_site_on_uplink,
            [MSY_MESSAGE_SHARE] = msy_serve_parallel_on_share,
            [MSY_MESSAGE_FETCH] = msy_serve_parallel_on_fetch,
            [MSY_MESSAGE_CHANGES] = msy_fetch_on_changes,
            [MSY_MESSAGE_PACKED] = sync_on_packed,
            [MSY_MESSAGE_END] = msy_want_on_end,
            [MSY_MESSAGE_PART] = msy_fetch_parallel_on_part,
            [MSY_MESSAGE_SNAPSHOT] = msy_offers_on_snapshot,
            [MSY_MESSAGE_GET_IMAGE] = msy_serve_on_get_image,
            [MSY_MESSAGE_IMAGE] = msy_fetch_on_image,
            [MSY_MESSAGE_TAG] = msy_fetch_on_tag,
            [MSY_MESSAGE_INCOMPLETE] = msy_catch_up_on_incomplete,
            [MSY_MESSAGE_FRAGMENT] = sync_on_fragment,
            [MSY_MESSAGE_RESUME] = msy_serve_on_resume,
            [MSY_MESSAGE_MEND] = msy_fetch_repair_on_request,
            [MSY_MESSAGE_MENDED] = msy_fetch_repair_on_reply,
            [MSY_MESSAGE_TERMS] = msy_pace_round_on_terms,
        },
    .due = sync_due,
    .next_ms = sync_next_ms,
};
