/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps one entry for each snapshot that a connected peer holds and this node does not. Its
 * certificate is fetched once, from any of these peers. The replica's answer decides when it is
 * offered again:
 *
 *     NEEDS_CHANGES    when the cut has arrived, or the held snapshots change
 *     NEEDS_IMAGE      when the held snapshots change
 *     ADOPTING         when the replica has finished an attempt
 *     SKIPPED          after access decisions
 *     HELD, REFUSED    never
 */
#include "sync/fetch_offers.h"

#include "base/dynamic_array.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "sync/compare_restart.h"
#include "sync/fetch.h"
#include "sync/fetch_gaps.h"
#include "sync/fetch_image.h"
#include "sync/fetch_missing.h"
#include "sync/fetch_state.h"
#include "sync/fetch_submit.h"
#include "sync/pace_metered.h"
#include "wire/message_snapshot.h"

/* No further certificate of a space is requested while the unsettled ones have this size. */
#define MSY_OFFERS_BYTES_MAX (32u << 20)
/* Delay before a certificate is offered again. It doubles each time, up to the maximum. */
#define MSY_OFFER_AGAIN_MS_MIN 10u
#define MSY_OFFER_AGAIN_MS_MAX 1000u

void msy_offers_free(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_fetch_space *fetch = space->fetch;
    for (uint32_t i = 0; i < fetch->offers_count; i++) {
        msy_buf_fini(&fetch->offers[i].certificate);
    }
    msy_free(mesh->alloc, fetch->offers, fetch->offers_cap * sizeof *fetch->offers);
    msy_buf_fini(&fetch->download.certificate);
}

/* Marks the entry for an id as listed, and adds it if necessary. */
static meshsync_status offers_list(struct msy_mesh *mesh, struct msy_mesh_space *space,
                                   const uint8_t *id)
{
    struct msy_fetch_space *fetch = space->fetch;
    uint32_t at = 0;
    if (!fetch->unreconciled && msy_snapshot_ids_have(msy_buf_bytes(&space->held), id)) {
        return MESHSYNC_OK; /* An unreconciled store may need even an image that it holds. */
    }
    if (!msy_offers_position(fetch, id, &at)) {
        if (!msy_array_grow(mesh->alloc, &fetch->offers, &fetch->offers_cap,
                            fetch->offers_count + 1, sizeof *fetch->offers)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        msy_array_open_gap(fetch->offers, fetch->offers_count, at, sizeof *fetch->offers);
        fetch->offers_count += 1;
        fetch->offers[at] = (struct msy_offer){.answer = MSY_ANSWER_NONE};
        memcpy(fetch->offers[at].id, id, MSY_CERT_ID_BYTES);
        msy_buf_init(&fetch->offers[at].certificate, mesh->alloc, MSY_CERT_BYTES_MAX);
    }
    fetch->offers[at].listed = true;
    return MESHSYNC_OK;
}

/* Brings the entries in line with the peers' lists and our own. */
static meshsync_status offers_collect(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_fetch_space *fetch = space->fetch;
    uint32_t at = 0;
    uint32_t kept = 0;
    struct msy_mesh_link *link = NULL;
    const struct msy_channel *channel = NULL;
    meshsync_status status = MESHSYNC_OK;
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        const struct msy_buf *ids = &channel->fetch->held;
        const size_t len = msy_fetch_trusts(fetch, link->device) ? ids->len : 0;
        for (size_t i = 0; i < len && status == MESHSYNC_OK; i += MSY_CERT_ID_BYTES) {
            status = offers_list(mesh, space, ids->data + i);
        }
    }
    for (uint32_t i = 0; i < fetch->offers_count; i++) {
        if (fetch->offers[i].listed) {
            fetch->offers[i].listed = false;
            fetch->offers[kept++] = fetch->offers[i];
        } else {
            msy_buf_fini(&fetch->offers[i].certificate);
        }
    }
    fetch->offers_count = kept;
    return status;
}

/* Saves a certificate that we asked for. */
static meshsync_status offers_take(struct msy_mesh_space *space, meshsync_bytes bytes)
{
    struct msy_cert cert;
    uint8_t id[MSY_CERT_ID_BYTES];
    const meshsync_status status = msy_cert_parse(bytes, &cert);
    if (status != MESHSYNC_OK || memcmp(cert.space, space->id, sizeof space->id) != 0) {
        return status == MESHSYNC_E_UNSUPPORTED ? status : MESHSYNC_E_PROTOCOL;
    }
    msy_cert_id(&msy_hasher_default, &cert, id);
    struct msy_offer *offer = msy_offers_find(space, id);
    if (offer == NULL || offer->link == 0) {
        return MESHSYNC_OK; /* Another peer was faster. */
    }
    offer->link = 0;
    offer->tries = 0;
    offer->at_ms = 0;
    offer->hlc = cert.hlc;
    return msy_buf_append(&offer->certificate, bytes.data, bytes.len);
}

meshsync_status msy_offers_on_snapshot(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                       meshsync_bytes content)
{
    struct msy_snapshot_message message;
    struct msy_channel *channel = NULL;
    if (!msy_message_get_snapshot(content, &message)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, message.channel, MSY_DIR_IN, &channel);
    struct msy_mesh_space *space = channel != NULL ? msy_space_find(mesh, channel->space) : NULL;
    if (space == NULL) {
        return status;
    }
    struct msy_buf *ids = &channel->fetch->held;
    if (!msy_bytes_equal(msy_buf_bytes(ids), message.ids)) {
        msy_buf_reset(ids);
        status = msy_buf_append(ids, message.ids.data, message.ids.len);
        msy_digest_restart(mesh, space, channel, 0);
        if (status == MESHSYNC_OK) {
            status = offers_collect(mesh, space);
        }
    }
    msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms);
    return status == MESHSYNC_OK && message.certificate.len > 0
               ? offers_take(space, message.certificate)
               : status;
}

/* Requests a certificate from a peer that holds it. The peers take turns. */
static void offer_request(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                          struct msy_offer *offer)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_mesh_link *chosen = NULL;
    const struct msy_channel *channel = NULL;
    struct msy_get_image get = {.kind = MSY_GET_CERTIFICATE, .name = offer->id};
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        if (msy_snapshot_ids_have(msy_buf_bytes(&channel->fetch->held), offer->id) &&
            msy_pace_metered_allows(mesh, link) &&
            (chosen == NULL || (chosen->number <= offer->link && link->number > offer->link))) {
            chosen = link;
            get.channel = channel->ours;
        }
    }
    offer->link = chosen != NULL ? chosen->number : 0;
    offer->at_ms = mesh->now_ms + MSY_WANT_BACKOFF_MS_MAX;
    if (chosen != NULL) {
        offer->at_ms = mesh->now_ms +
                       msy_backoff_ms(MSY_WANT_PROGRESS_MS, offer->tries, MSY_WANT_BACKOFF_MS_MAX);
        offer->tries += 1;
        msy_session_wrote(mesh, chosen, msy_message_put_get_image(&chosen->plain, &get));
    }
}

/* Returns true if every tip of the certificate's cut has arrived. */
static bool offer_is_covered(struct msy_store_txn *txn, const struct msy_mesh_space *space,
                             struct msy_offer *offer)
{
    struct msy_cert cert;
    if (msy_cert_parse(msy_buf_bytes(&offer->certificate), &cert) != MESHSYNC_OK) {
        return false;
    }
    for (; offer->covered < msy_cert_tips_count(&cert); offer->covered++) {
        const struct msy_tip tip = msy_cert_tip(&cert, offer->covered);
        uint64_t lsn = 0;
        const meshsync_status status =
            msy_history_find(txn, space->number, &tip.actor, tip.seq, tip.hash, &lsn);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_FORGOTTEN) {
            return false;
        }
    }
    return true;
}

static void offer_submit(struct msy_mesh *mesh, struct msy_mesh_space *space,
                         struct msy_offer *offer)
{
    const struct msy_submit submit = {.load = MSY_MESH_LOAD_OFFER, .count = 1};
    offer->at_ms = mesh->now_ms + MSY_OFFER_AGAIN_MS_MAX;
    if (offer->submit != 0 || msy_submit_is_full(mesh)) {
        return;
    }
    const meshsync_status status =
        msy_submit_load(mesh, 0, space, &submit, msy_buf_bytes(&offer->certificate));
    msy_mesh_fail(mesh, status);
    if (status == MESHSYNC_OK) {
        offer->submit = mesh->fetch->submit_next;
        offer->at_ms = MSY_NEVER;
    }
}

void msy_offers_due(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_fetch_space *fetch = space->fetch;
    struct msy_store_txn *txn = NULL;
    uint64_t bytes = 0;
    meshsync_status status = offers_collect(mesh, space);
    if (status == MESHSYNC_OK) {
        status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    }
    for (uint32_t i = 0; i < fetch->offers_count; i++) {
        bytes += fetch->offers[i].certificate.len;
    }
    for (uint32_t i = 0; i < fetch->offers_count && status == MESHSYNC_OK; i++) {
        struct msy_offer *offer = &fetch->offers[i];
        if (offer->answer == MSY_ANSWER_NEEDS_CHANGES && offer->at_ms == MSY_NEVER &&
            offer->submit == 0 && !offer->complete && offer_is_covered(txn, space, offer)) {
            offer->complete = true;
            offer->at_ms = 0;
        }
        const struct msy_mesh_link *asked = msy_mesh_link_find(mesh, offer->link);
        const bool lost = offer->link != 0 && asked == NULL;
        if (offer->link != 0 && !lost && asked->moved_ms + MSY_WANT_PROGRESS_MS > offer->at_ms) {
            offer->at_ms = asked->moved_ms + MSY_WANT_PROGRESS_MS; /* The reply may be arriving. */
        }
        if (offer->certificate.len > 0 && offer->at_ms <= mesh->now_ms) {
            offer_submit(mesh, space, offer);
        } else if (offer->certificate.len == 0 && offer->answer == MSY_ANSWER_NONE &&
                   (offer->link == 0 || lost || offer->at_ms <= mesh->now_ms)) {
            offer->at_ms = mesh->now_ms + MSY_WANT_BACKOFF_MS_MAX;
            if (bytes < MSY_OFFERS_BYTES_MAX) {
                offer_request(mesh, space, offer);
            }
        }
        msy_space_wake(mesh, space, &space->offers_at_ms, offer->at_ms);
    }
    if (status == MESHSYNC_OK) {
        status = msy_fetch_image_due(mesh, txn, space);
    }
    status = status == MESHSYNC_OK ? msy_fetch_tags_due(mesh, txn, space) : status;
    msy_store_abort(txn);
    if (status != MESHSYNC_OK) {
        msy_mesh_fail(mesh, status);
        msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms + MSY_WANT_PROGRESS_MS);
    }
    msy_want_update_status(mesh, space);
    msy_space_wake(mesh, space, &space->digest_at_ms, mesh->now_ms + MSY_WANT_PROGRESS_MS);
}

/* Asks the holders of a snapshot for changes again, now that we know that we have its cut. */
static void offers_reopen(struct msy_mesh *mesh, struct msy_mesh_space *space, const uint8_t *id)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        if (channel->fetch->gap.count > 0 &&
            msy_snapshot_ids_have(msy_buf_bytes(&channel->fetch->held), id)) {
            channel->fetch->gap.again_ms = 0;
            msy_want_now(mesh, space, 0);
        }
    }
}

void msy_offers_again(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < link->channels_count && link->state == MSY_LINK_LIVE; i++) {
        struct msy_channel *channel = link->channels[i];
        struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
        if (channel->fetch->image_metered) {
            channel->fetch->image_metered = false;
            channel->fetch->image_again_ms = 0;
        }
        msy_fetch_tags_again(channel);
        if (space != NULL && msy_channel_is(channel, MSY_DIR_IN) &&
            (space->fetch->offers_count > 0 || space->fetch->tags.fetches)) {
            msy_offers_due(mesh, space);
        }
    }
}

void msy_offers_answered(struct msy_mesh *mesh, struct msy_mesh_space *space,
                         const struct msy_submit *submit, enum msy_mesh_answer answer)
{
    struct msy_offer *offer = NULL;
    msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms);
    for (uint32_t i = 0; i < space->fetch->offers_count; i++) {
        offer = space->fetch->offers[i].submit == submit->id ? &space->fetch->offers[i] : offer;
    }
    if (offer == NULL) {
        return;
    }
    const bool lacked = ((1u << offer->answer) & MSY_ANSWERS_LACKING) != 0;
    offer->submit = 0;
    offer->answer = answer;
    if (answer == MSY_ANSWER_NONE || answer == MSY_ANSWER_ADOPTING) { /* In case no event comes. */
        offer->at_ms = msy_min_u64(offer->at_ms, mesh->now_ms + MSY_WANT_PROGRESS_MS);
    }
    if (answer == MSY_ANSWER_HELD || answer == MSY_ANSWER_REFUSED) {
        msy_buf_fini(&offer->certificate);
        offer->at_ms = MSY_NEVER;
    }
    if (lacked && ((1u << answer) & MSY_ANSWERS_LACKING) == 0) {
        msy_fetch_image_cancel(mesh, space, offer->id);
        offers_reopen(mesh, space, offer->id);
    }
}

void msy_offers_repeat(struct msy_mesh *mesh, struct msy_mesh_space *space, uint32_t answers)
{
    for (uint32_t i = 0; i < space->fetch->offers_count; i++) {
        struct msy_offer *offer = &space->fetch->offers[i];
        if (offer->certificate.len > 0 &&
            (offer->submit != 0 || ((1u << offer->answer) & answers) != 0)) {
            const uint64_t wait_ms =
                msy_backoff_ms(MSY_OFFER_AGAIN_MS_MIN, offer->tries, MSY_OFFER_AGAIN_MS_MAX);
            offer->at_ms = msy_min_u64(offer->at_ms, mesh->now_ms + wait_ms);
            offer->tries += 1;
        }
        msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms);
    }
}

void msy_offers_choose(struct msy_mesh *mesh, struct msy_mesh_space *space,
                       const uint8_t device[32])
{
    struct msy_fetch_space *fetch = space->fetch;
    if (memcmp(fetch->chosen, device, sizeof fetch->chosen) == 0) {
        return;
    }
    memcpy(fetch->chosen, device, sizeof fetch->chosen);
    msy_fetch_image_cancel(mesh, space, fetch->download.id);
    while (fetch->offers_count > 0) {
        msy_buf_fini(&fetch->offers[--fetch->offers_count].certificate);
    }
    msy_mesh_fail(mesh, offers_collect(mesh, space));
    msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms);
}

void msy_offers_committed(struct msy_mesh *mesh, struct msy_store_txn *txn,
                          struct msy_mesh_space *space)
{
    struct msy_fetch_space *fetch = space->fetch;
    const bool was = fetch->unreconciled;
    bool due = false;
    const meshsync_status status =
        msy_history_unreconciled(txn, space->number, &fetch->unreconciled);
    if (status != MESHSYNC_OK) {
        fetch->unreconciled = was;
        msy_mesh_fail(mesh, status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status);
    }
    for (uint32_t i = 0; i < fetch->offers_count; i++) {
        due = due || fetch->offers[i].answer == MSY_ANSWER_NEEDS_CHANGES;
        if (fetch->unreconciled && !was && fetch->offers[i].answer == MSY_ANSWER_HELD) {
            fetch->offers[i].answer = MSY_ANSWER_NONE;
        }
    }
    if (fetch->unreconciled != was) {
        msy_offers_repeat(mesh, space, MSY_ANSWER_BIT(SKIPPED));
    }
    if (due || fetch->unreconciled != was) {
        msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms + MSY_OFFER_AGAIN_MS_MIN);
    }
}

void msy_offers_repaired(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_store_txn *txn = NULL;
    const meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        msy_offers_committed(mesh, txn, space);
    }
    msy_store_abort(txn);
    msy_mesh_fail(mesh, status);
}

bool msy_offers_are_open(const struct msy_mesh_space *space, const struct msy_channel *channel)
{
    return space->fetch->unreconciled || msy_fetch_image_is_pending(space) ||
           (msy_offers_answers(space, channel) & MSY_ANSWERS_OPEN) != 0;
}
