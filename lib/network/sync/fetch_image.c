/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Downloads one image of a space at a time, from one peer. The replica stores the position with
 * each batch, so a new request can continue with any peer that holds the image.
 *
 *     IDLE <---> WAITING
 *      ^ |          |
 *      | v          v
 *      | RECEIVING ---> INSTALLING
 *      |     |              |
 *      +-----+--------------+
 */
#include "sync/fetch_image.h"

#include "base/error.h"
#include "base/state_transitions.h"
#include "log/log.h"
#include "sync/fetch.h"
#include "sync/fetch_flow_control.h"
#include "sync/fetch_fragments.h"
#include "sync/fetch_gaps.h"
#include "sync/fetch_missing.h"
#include "sync/fetch_offers.h"
#include "sync/fetch_site.h"
#include "sync/fetch_state.h"
#include "sync/fetch_submit.h"
#include "sync/pace_announcements.h"
#include "sync/pace_metered.h"
#include "wire/message_snapshot.h"

/* A silent download moves to another peer after MSY_WANT_PROGRESS_MS. Each move doubles that time
 * up to this limit, so that one message can cross even a very slow link. */
#define MSY_IMAGE_PATIENCE_MS_MAX 600000u
/* Backoff for a peer that could not send an image, or sent a wrong one. It doubles each time. */
#define MSY_IMAGE_BACKOFF_MS_MIN 1000u
#define MSY_IMAGE_BACKOFF_MS_MAX 600000u
/* While an image is being installed, its progress row is checked at this interval. */
#define MSY_IMAGE_CHECK_MS 1000u

#define DOWNLOAD(state) MSY_SM_BIT(MSY_DOWNLOAD_##state)
#define DOWNLOAD_ANY                                                                               \
    (DOWNLOAD(IDLE) | DOWNLOAD(WAITING) | DOWNLOAD(RECEIVING) | DOWNLOAD(INSTALLING))
static const struct msy_sm_row download_rows[MSY_DOWNLOAD_STATE_COUNT] = {
    [MSY_DOWNLOAD_IDLE] = {"idle", DOWNLOAD_ANY},
    [MSY_DOWNLOAD_WAITING] = {"waiting", DOWNLOAD_ANY},
    [MSY_DOWNLOAD_RECEIVING] = {"receiving", DOWNLOAD(IDLE) | DOWNLOAD(INSTALLING)},
    [MSY_DOWNLOAD_INSTALLING] = {"installing", DOWNLOAD(IDLE) | DOWNLOAD(INSTALLING)},
};

static void download_move(const struct msy_mesh *mesh, struct msy_download *download,
                          enum msy_download_state next)
{
    MSY_ASSERT(msy_sm_allows(download_rows, download->state, next));
    download->state = next;
    download->moved_ms = mesh->now_ms;
    if (next != MSY_DOWNLOAD_RECEIVING) {
        download->link = 0;
        msy_buf_fini(&download->certificate);
    }
}

/* Returns the channel of the running download, or NULL if it has closed. */
static struct msy_channel *download_channel(struct msy_mesh *mesh,
                                            const struct msy_mesh_space *space,
                                            struct msy_mesh_link **link)
{
    const struct msy_download *download = &space->fetch->download;
    *link = msy_mesh_link_find(mesh, download->link);
    struct msy_channel *channel = *link != NULL ? msy_channel_find(*link, space->number) : NULL;
    const bool open = channel != NULL && msy_channel_is(channel, MSY_DIR_IN);
    return open && channel->fetch->image_serial == download->serial ? channel : NULL;
}

/* Ends the running request, if there is one, and schedules the next decision. */
static void download_stop(struct msy_mesh *mesh, struct msy_mesh_space *space,
                          enum msy_download_state next)
{
    struct msy_download *download = &space->fetch->download;
    struct msy_mesh_link *link = NULL;
    const struct msy_channel *channel = download_channel(mesh, space, &link);
    if (channel != NULL && !download->ended) {
        const struct msy_get_image get = {
            .channel = channel->ours, .kind = MSY_GET_STOP, .name = download->id};
        msy_session_wrote(mesh, link, msy_message_put_get_image(&link->plain, &get));
    }
    download_move(mesh, download, next);
    msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms);
}

static void download_back_off(const struct msy_mesh *mesh, struct msy_channel *channel)
{
    struct msy_fetch_channel *fetch = channel->fetch;
    fetch->image_again_ms =
        mesh->now_ms +
        msy_backoff_ms(MSY_IMAGE_BACKOFF_MS_MIN, fetch->image_fails, MSY_IMAGE_BACKOFF_MS_MAX);
    fetch->image_fails += 1;
}

/* --- choosing an image and a peer ------------------------------------------------------------- */

struct download_plan {
    struct msy_staging *staged;
    uint32_t staged_count;
    uint64_t wait_ms; /* When a gap that other peers might fill is considered again, or 0. */
    /* The choice. */
    const uint8_t *id;
    const struct msy_staging *progress; /* NULL if no row is stored. */
    meshsync_bytes certificate;
    struct msy_mesh_link *link;
    struct msy_channel *channel;
};

/* Returns true if the peer has a gap that only an image can fill. */
static bool download_is_stuck(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                              const struct msy_channel *channel, struct download_plan *plan)
{
    if (channel->fetch->gap.count == 0) {
        return false;
    }
    const uint64_t until_ms = msy_gap_wait_ms(mesh, space, channel);
    if (until_ms > mesh->now_ms) {
        plan->wait_ms = plan->wait_ms == 0 ? until_ms : msy_min_u64(plan->wait_ms, until_ms);
    }
    return until_ms <= mesh->now_ms;
}

static bool download_is_needed(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                               const struct msy_offer *offer, struct download_plan *plan)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    const struct msy_channel *channel = NULL;
    if (offer->installed || offer->submit != 0 || offer->at_ms != MSY_NEVER) {
        return false; /* The answer is out of date. */
    }
    while (offer->answer == MSY_ANSWER_NEEDS_CHANGES &&
           (channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        if (msy_snapshot_ids_have(msy_buf_bytes(&channel->fetch->held), offer->id) &&
            download_is_stuck(mesh, space, channel, plan)) {
            return true;
        }
    }
    return offer->answer == MSY_ANSWER_NEEDS_IMAGE;
}

/* Returns true if the peer may be asked now. Otherwise schedules another attempt. */
static bool download_may_ask(struct msy_mesh *mesh, struct msy_mesh_space *space,
                             const struct msy_mesh_link *link, const struct msy_channel *channel)
{
    const uint64_t at_ms = msy_pace_metered_allows(mesh, link)
                               ? channel->fetch->image_again_ms
                               : mesh->now_ms + MSY_WANT_BACKOFF_MS_MAX;
    if (at_ms > mesh->now_ms) {
        msy_space_wake(mesh, space, &space->offers_at_ms, at_ms);
    }
    return at_ms <= mesh->now_ms;
}

/* Returns the best holder of an image other than the current server, or NULL. */
static struct msy_channel *download_holder(struct msy_mesh *mesh, struct msy_mesh_space *space,
                                           const uint8_t *id, struct msy_mesh_link **chosen)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    struct msy_channel *best = NULL;
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        const uint32_t fails = channel->fetch->image_fails;
        if (link->number != space->fetch->download.link &&
            msy_fetch_trusts(space->fetch, link->device) &&
            msy_snapshot_ids_have(msy_buf_bytes(&channel->fetch->held), id) &&
            download_may_ask(mesh, space, link, channel) &&
            (best == NULL || fails < best->fetch->image_fails ||
             (fails == best->fetch->image_fails && link->rtt_us < (*chosen)->rtt_us))) {
            best = channel;
            *chosen = link;
        }
    }
    return best;
}

static const struct msy_staging *download_progress(const struct download_plan *plan,
                                                   const uint8_t *id)
{
    for (uint32_t i = 0; i < plan->staged_count; i++) {
        if (memcmp(plan->staged[i].id, id, MSY_CERT_ID_BYTES) == 0) {
            return &plan->staged[i];
        }
    }
    return NULL;
}

/* Chooses among the needed images: the one with the most rows stored, or else the latest. */
static void download_choose(struct msy_mesh *mesh, struct msy_mesh_space *space,
                            struct download_plan *plan)
{
    uint64_t best_bytes = 0;
    uint64_t best_hlc = 0;
    for (uint32_t i = 0; i < space->fetch->offers_count; i++) {
        const struct msy_offer *offer = &space->fetch->offers[i];
        const struct msy_staging *progress = download_progress(plan, offer->id);
        const uint64_t bytes = progress != NULL ? progress->bytes : 0;
        struct msy_mesh_link *link = NULL;
        const bool worse = plan->channel != NULL &&
                           (bytes < best_bytes || (bytes == best_bytes && offer->hlc <= best_hlc));
        if (worse || (progress != NULL && progress->state == MSY_STAGING_COMPLETE)) {
            continue;
        }
        struct msy_channel *channel = download_is_needed(mesh, space, offer, plan)
                                          ? download_holder(mesh, space, offer->id, &link)
                                          : NULL;
        if (channel != NULL) {
            best_bytes = bytes;
            best_hlc = offer->hlc;
            plan->id = offer->id;
            plan->progress = progress;
            plan->certificate = msy_buf_bytes(&offer->certificate);
            plan->link = link;
            plan->channel = channel;
        }
    }
}

/* Returns true if an interrupted download may yet continue, once the replica has answered for its
 * certificate. Starting a newer image meanwhile would waste the stored rows. */
static bool download_may_resume(const struct msy_mesh_space *space,
                                const struct download_plan *plan)
{
    for (uint32_t i = 0; i < plan->staged_count && plan->progress == NULL; i++) {
        const struct msy_offer *offer = msy_offers_find(space, plan->staged[i].id);
        if (offer != NULL && offer->tries <= 1 && (offer->link != 0 || offer->submit != 0)) {
            return true;
        }
    }
    return false;
}

/* Claims the image. Returns true if a local peer fetches it, or may still claim it. */
static bool download_waits_for_site(struct msy_mesh *mesh, struct msy_mesh_space *space,
                                    const struct download_plan *plan, uint64_t image_bytes)
{
    enum { SLOW_BYTES_PER_MS = 7 }; /* The rate that MSY_SITE_WAIT_MS_MAX assumes. */
    struct msy_download *download = &space->fetch->download;
    const struct msy_tip tip = msy_site_image_tip(plan->id);
    if (!msy_actor_equal(&tip.actor, &download->claimed.actor)) {
        download->claimed = tip;
        download->claim = (struct msy_claim){.patient_ms = mesh->now_ms + MSY_SITE_WAIT_MS_MAX +
                                                           image_bytes / SLOW_BYTES_PER_MS};
    }
    download->yields = false;
    const uint64_t at_ms = msy_site_ask_ms(mesh, space, plan->link, &tip, &download->claim);
    if (at_ms > mesh->now_ms) {
        download_move(mesh, download, MSY_DOWNLOAD_WAITING);
        msy_space_wake(mesh, space, &space->offers_at_ms, at_ms);
    }
    return at_ms > mesh->now_ms;
}

static meshsync_status download_start(struct msy_mesh *mesh, struct msy_mesh_space *space,
                                      const struct download_plan *plan)
{
    struct msy_download *download = &space->fetch->download;
    struct msy_cert cert;
    meshsync_status status = msy_cert_parse(plan->certificate, &cert);
    if (status == MESHSYNC_OK && download_waits_for_site(mesh, space, plan, cert.image_bytes)) {
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK) {
        status =
            msy_buf_append(&download->certificate, plan->certificate.data, plan->certificate.len);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    download_move(mesh, download, MSY_DOWNLOAD_RECEIVING);
    memcpy(download->id, plan->id, sizeof download->id);
    download->link = plan->link->number;
    download->serial += 1;
    download->ended = false;
    plan->channel->fetch->image_serial = download->serial;
    struct msy_get_image get = {.channel = plan->channel->ours,
                                .serial = download->serial,
                                .kind = MSY_GET_ROWS,
                                .name = cert.digest};
    if (plan->progress != NULL) {
        get.after = msy_bytes(plan->progress->position, plan->progress->position_len);
    }
    msy_mesh_log(mesh, MSY_LOG_INFO, msy_mesh_link_find(mesh, download->link), space->number,
                 "link %u: %s a snapshot of space %u (about %llu bytes)", download->link,
                 plan->progress != NULL ? "resuming" : "downloading", space->first,
                 (unsigned long long)cert.image_bytes);
    msy_flow_begin(&plan->link->flow_in, mesh->now_ms);
    msy_fetch_offer_resume(mesh, plan->link, plan->channel);
    status = msy_want_open_window(plan->link, plan->channel);
    msy_session_wrote(mesh, plan->link,
                      status == MESHSYNC_OK ? msy_message_put_get_image(&plan->link->plain, &get)
                                            : status);
    msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms + MSY_WANT_PROGRESS_MS);
    return MESHSYNC_OK;
}

/* Stops a download whose peer has gone, or has stalled while another one holds the image. */
static void download_check(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_download *download = &space->fetch->download;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = download_channel(mesh, space, &link);
    const uint64_t patience_ms =
        msy_backoff_ms(MSY_WANT_PROGRESS_MS, download->stalls, MSY_IMAGE_PATIENCE_MS_MAX);
    if (download->in_flight > 0) {
        return; /* The answer wakes us. */
    }
    if (download->yields) {
        download_stop(mesh, space, MSY_DOWNLOAD_IDLE);
        return;
    }
    if (channel != NULL && msy_fetch_arrived_ms(link) > download->moved_ms) {
        download->moved_ms = msy_fetch_arrived_ms(link);
    }
    if (channel != NULL && download->ended) { /* Its last rows did not complete the image. */
        download_back_off(mesh, channel);
    } else if (channel != NULL && download->moved_ms + patience_ms > mesh->now_ms) {
        msy_space_wake(mesh, space, &space->offers_at_ms, download->moved_ms + patience_ms);
        return;
    } else if (channel != NULL) {
        /* The only holder may be waiting for its rate limit or quota, so keep its request. */
        const bool other = download_holder(mesh, space, download->id, &link) != NULL;
        const bool alone = space->fetch->offers_count <= 1;
        if (!other && (alone || download->moved_ms + MSY_WANT_BACKOFF_MS_MAX > mesh->now_ms)) {
            msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms + patience_ms);
            return;
        }
        download->stalls += 1;
        download_back_off(mesh, channel);
    }
    download_stop(mesh, space, MSY_DOWNLOAD_IDLE);
}

meshsync_status msy_fetch_image_due(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                    struct msy_mesh_space *space)
{
    struct msy_download *download = &space->fetch->download;
    struct download_plan plan = {.staged = mesh->fetch->staged};
    uint32_t number = 0;
    if (download->state == MSY_DOWNLOAD_RECEIVING) {
        download_check(mesh, space);
        return MESHSYNC_OK;
    }
    const uint64_t later_ms = download->state == MSY_DOWNLOAD_INSTALLING
                                  ? download->moved_ms + MSY_IMAGE_CHECK_MS
                                  : download->later_ms;
    if (download->in_flight > 0 || later_ms > mesh->now_ms) {
        msy_space_wake(mesh, space, &space->offers_at_ms,
                       download->in_flight > 0 ? MSY_NEVER : later_ms);
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_space_copy(txn, space->first, &number);
    if (status == MESHSYNC_OK) {
        status = msy_staging_list(txn, space->number, plan.staged, &plan.staged_count);
    }
    bool installing = number != space->number; /* The SWAPPED event is on its way. */
    for (uint32_t i = 0; i < plan.staged_count; i++) {
        if (plan.staged[i].state == MSY_STAGING_COMPLETE) { /* It may wait for a further image. */
            installing = installing || !plan.staged[i].waits;
            msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms + MSY_IMAGE_CHECK_MS);
        }
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    download_move(mesh, download, installing ? MSY_DOWNLOAD_INSTALLING : MSY_DOWNLOAD_IDLE);
    if (installing) {
        msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms + MSY_IMAGE_CHECK_MS);
        return MESHSYNC_OK;
    }
    download_choose(mesh, space, &plan);
    if (plan.channel != NULL && !download_may_resume(space, &plan)) {
        return download_start(mesh, space, &plan);
    }
    if (plan.wait_ms != 0) {
        download_move(mesh, download, MSY_DOWNLOAD_WAITING);
        msy_space_wake(mesh, space, &space->offers_at_ms, plan.wait_ms);
    }
    return MESHSYNC_OK;
}

/* --- receiving -------------------------------------------------------------------------------- */

static meshsync_status download_submit(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                       struct msy_channel *channel, struct msy_mesh_space *space,
                                       const struct msy_image_message *message)
{
    struct msy_download *download = &space->fetch->download;
    const struct msy_image_batch batch = {.sender = link->device,
                                          .certificate = msy_buf_bytes(&download->certificate),
                                          .after = message->after,
                                          .rows = message->rows};
    const struct msy_submit submit = {.load = MSY_MESH_LOAD_IMAGE,
                                      .stream = true,
                                      .count = 1,
                                      .bytes = message->rows.len,
                                      .serial = message->serial};
    struct msy_buf *bytes = &mesh->fetch->whole;
    msy_buf_reset(bytes);
    meshsync_status status = msy_image_batch_write(&batch, bytes);
    if (status == MESHSYNC_OK) {
        status = msy_submit_load(mesh, link->number, space, &submit, msy_buf_bytes(bytes));
    }
    if (status == MESHSYNC_OK) {
        channel->fetch->in_flight += 1;
        download->in_flight += 1;
        mesh->stats.moved_ms = space->moved_ms = download->moved_ms = mesh->now_ms;
    }
    return status;
}

meshsync_status msy_fetch_on_image(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content)
{
    struct msy_image_message message;
    struct msy_channel *channel = NULL;
    if (!msy_message_get_image(content, &message)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, message.channel, MSY_DIR_IN, &channel);
    struct msy_mesh_space *space = channel != NULL ? msy_space_find(mesh, channel->space) : NULL;
    if (space == NULL) {
        return status;
    }
    if (message.serial == 0 || message.serial > channel->fetch->image_serial ||
        (message.rows.len > 0 && channel->fetch->fetch_credit <= 0)) {
        return MESHSYNC_E_PROTOCOL; /* The rows are unrequested or exceed their credit. */
    }
    struct msy_download *download = &space->fetch->download;
    const bool current =
        download->link == link->number && download->serial == message.serial && !download->ended;
    channel->fetch->fetch_credit -= (int64_t)message.rows.len;
    if (current && message.status != MSY_IMAGE_STATUS_MORE) {
        download->ended = true;
        link->flow_in.since_ms = 0;
    }
    if (current && message.rows.len > 0 && !msy_submit_is_full(mesh)) {
        return download_submit(mesh, link, channel, space, &message);
    }
    if (message.rows.len > 0) {
        channel->fetch->in_flight += 1;
        msy_want_batch_done(mesh, link, channel, message.rows.len);
    }
    if (current && message.status == MSY_IMAGE_STATUS_METERED) {
        msy_pace_metered_pause(mesh, link);
        channel->fetch->image_metered = true;
        channel->fetch->image_again_ms = mesh->now_ms + MSY_IMAGE_BACKOFF_MS_MAX;
    } else if (current) {
        download_back_off(mesh, channel);
    }
    if (current) {
        download_stop(mesh, space, MSY_DOWNLOAD_IDLE);
    }
    return MESHSYNC_OK;
}

/* Handles any result but MORE and COMPLETE. `sender` is the device whose rows were not stored. */
static void download_failed(struct msy_mesh *mesh, struct msy_mesh_space *space,
                            const struct msy_mesh_event *event, const uint8_t *id,
                            const uint8_t *sender)
{
    struct msy_offer *offer = msy_offers_find(space, id);
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    const bool blames = event->staged == MSY_STAGED_REFUSED || event->staged == MSY_STAGED_RESUME;
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        if (blames && memcmp(link->device, sender, sizeof link->device) == 0) {
            download_back_off(mesh, channel);
        }
    }
    if (event->staged == MSY_STAGED_HELD && offer != NULL) {
        offer->answer = MSY_ANSWER_HELD;
    }
    if (event->staged != MSY_STAGED_HELD) {
        const uint64_t wait_ms = blames ? MSY_WANT_BACKOFF_MS_MIN : MSY_IMAGE_BACKOFF_MS_MIN;
        space->fetch->download.later_ms =
            mesh->now_ms + (event->staged == MSY_STAGED_LATER ? event->lsn_last : wait_ms);
    }
}

void msy_fetch_image_answered(struct msy_mesh *mesh, struct msy_mesh_space *space,
                              const struct msy_submit *submit, const struct msy_mesh_event *event)
{
    struct msy_download *download = &space->fetch->download;
    const struct msy_mesh_link *link = msy_mesh_link_find(mesh, submit->link);
    const bool current =
        download->state == MSY_DOWNLOAD_RECEIVING && download->serial == submit->serial;
    download->in_flight -= download->in_flight > 0 ? 1 : 0;
    if (download->in_flight == 0) {
        msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms);
    }
    if (event->staged == MSY_STAGED_COMPLETE) {
        download_stop(mesh, space, MSY_DOWNLOAD_INSTALLING);
    } else if (current && event->staged == MSY_STAGED_MORE) {
        download->moved_ms = mesh->now_ms;
    } else if (current) {
        download_failed(mesh, space, event, download->id,
                        link != NULL ? link->device : event->device);
        download_stop(mesh, space, MSY_DOWNLOAD_IDLE);
    }
}

void msy_fetch_image_failed(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    struct msy_mesh_space *space = msy_space_find(mesh, event->space);
    if (space == NULL) {
        return;
    }
    download_failed(mesh, space, event, event->tip.hash, event->device);
    if (space->fetch->download.state != MSY_DOWNLOAD_RECEIVING) {
        download_stop(mesh, space, MSY_DOWNLOAD_IDLE);
    }
}

void msy_fetch_image_installed(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_download *download = &space->fetch->download;
    struct msy_offer *offer = msy_offers_find(space, download->id);
    if (offer != NULL && download->state == MSY_DOWNLOAD_INSTALLING) {
        offer->installed = true;
    }
    download->stalls = 0;
    download->later_ms = 0;
    download_stop(mesh, space, MSY_DOWNLOAD_IDLE);
}

void msy_fetch_image_cancel(struct msy_mesh *mesh, struct msy_mesh_space *space,
                            const uint8_t id[32])
{
    const struct msy_download *download = &space->fetch->download;
    if (download->state == MSY_DOWNLOAD_RECEIVING &&
        memcmp(download->id, id, sizeof download->id) == 0) {
        download_stop(mesh, space, MSY_DOWNLOAD_IDLE);
    }
}
