/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Repairs damaged records of the log (docs/internals/protocol.md, section 13). Whoever reads one
 * writes its number down in the store. The index tells which change it is, we ask a peer for the
 * change, and the replica writes it into the old place. We repair a few records at a time, and ask
 * each link for one.
 */
#include "sync/fetch_damaged.h"

#include <string.h>

#include "peer/peer.h"
#include "secure/crypto.h"
#include "sync/fetch.h"
#include "sync/fetch_submit.h"
#include "sync/serve_stream.h"

/* --- which ------------------------------------------------------------------------------------ */

static struct msy_mend *mend_find(struct msy_mesh *mesh, uint64_t lsn)
{
    for (uint32_t i = 0; i < mesh->fetch->mends_count; i++) {
        if (mesh->fetch->mends[i].lsn == lsn) {
            return &mesh->fetch->mends[i];
        }
    }
    return NULL;
}

/* Looks at new damage at once, however long the other records still wait. */
void msy_mend_look(struct msy_mesh *mesh)
{
    uint64_t lsns[MSY_STORE_DAMAGED_MAX];
    uint32_t count = msy_store_damaged(mesh->store, lsns);
    for (uint32_t i = 0; i < count; i++) {
        if (mend_find(mesh, lsns[i]) == NULL) {
            mesh->fetch->mend_at_ms = mesh->now_ms;
        }
    }
}

/* Makes our list follow that of the store. */
static void mend_follow(struct msy_mesh *mesh)
{
    uint64_t lsns[MSY_STORE_DAMAGED_MAX];
    uint32_t count = msy_store_damaged(mesh->store, lsns);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < mesh->fetch->mends_count; i++) {
        bool still = false;
        for (uint32_t k = 0; k < count && !still; k++) {
            still = lsns[k] == mesh->fetch->mends[i].lsn;
        }
        if (still) {
            mesh->fetch->mends[kept] = mesh->fetch->mends[i];
            kept += 1;
        }
    }
    mesh->fetch->mends_count = kept;
    for (uint32_t k = 0; k < count; k++) {
        if (mend_find(mesh, lsns[k]) == NULL && mesh->fetch->mends_count < MSY_STORE_DAMAGED_MAX) {
            mesh->fetch->mends[mesh->fetch->mends_count] =
                (struct msy_mend){.lsn = lsns[k], .at_ms = mesh->now_ms};
            mesh->fetch->mends_count += 1;
            memset(mesh->fetch->mend_key, 0,
                   sizeof mesh->fetch->mend_key); /* Search from the start. */
        }
    }
}

static void mend_later(const struct msy_mesh *mesh, struct msy_mend *mend)
{
    uint64_t wait_ms = MSY_MEND_BACKOFF_MS_MIN;
    for (uint32_t i = 0; i < mend->tries && wait_ms < MSY_MEND_BACKOFF_MS_MAX; i++) {
        wait_ms *= 2;
    }
    mend->tries += mend->tries < UINT32_MAX ? 1 : 0;
    mend->link = 0;
    mend->at_ms = mesh->now_ms + msy_min_u64(wait_ms, MSY_MEND_BACKOFF_MS_MAX);
}

static void mend_name(struct msy_mesh *mesh, struct msy_store_txn *txn, meshsync_bytes key,
                      meshsync_bytes value)
{
    struct msy_mend *mend = value.len == 8 && key.len == MSY_BY_ACTOR_KEY_BYTES
                                ? mend_find(mesh, msy_get_be64(value.data))
                                : NULL;
    if (mend != NULL && !mend->named) {
        memset(&mend->tip, 0, sizeof mend->tip);
        mend->named = true;
        mend->space = msy_get_be32(key.data);
        memcpy(mend->tip.actor.id, key.data + 4, sizeof mend->tip.actor.id);
        (void)msy_history_actor(txn, mend->space, &mend->tip.actor, &mend->tip.actor);
        mend->tip.seq = msy_get_be64(key.data + 20);
        memcpy(mend->tip.hash, key.data + 28, MSY_TIP_PREFIX_BYTES);
        mend->at_ms = mesh->now_ms;
    }
}

/* Searches a part of the index for the records without a name. *more: the index has not ended. A
 * damaged row of the index names nothing. */
static meshsync_status mend_search(struct msy_mesh *mesh, struct msy_store_txn *txn, bool *more)
{
    meshsync_bytes key;
    meshsync_bytes value;
    struct msy_store_iter *iter = NULL;
    *more = true;
    meshsync_status status = msy_store_iter_open(txn, MSY_TABLE_BY_ACTOR, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek(iter, msy_bytes(mesh->fetch->mend_key, sizeof mesh->fetch->mend_key),
                            &key, &value);
    for (uint32_t i = 0; i < MSY_MEND_ROWS_MAX; i++) {
        if (status == MESHSYNC_OK) {
            mend_name(mesh, txn, key, value);
        } else if (status != MESHSYNC_E_STORE_CORRUPT) {
            break;
        }
        status = msy_store_next(iter, &key, &value);
    }
    if (key.len == MSY_BY_ACTOR_KEY_BYTES) {
        memcpy(mesh->fetch->mend_key, key.data, sizeof mesh->fetch->mend_key);
    }
    msy_store_iter_close(iter);
    *more = status != MESHSYNC_E_END;
    return status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

static meshsync_status mend_name_all(struct msy_mesh *mesh, struct msy_store_txn *txn)
{
    bool more = false;
    bool nameless = false;
    for (uint32_t i = 0; i < mesh->fetch->mends_count; i++) {
        nameless = nameless ||
                   (!mesh->fetch->mends[i].named && mesh->fetch->mends[i].at_ms <= mesh->now_ms);
    }
    if (!nameless) {
        return MESHSYNC_OK;
    }
    meshsync_status status = mend_search(mesh, txn, &more);
    for (uint32_t i = 0; i < mesh->fetch->mends_count; i++) {
        struct msy_mend *mend = &mesh->fetch->mends[i];
        if (mend->named || mend->at_ms > mesh->now_ms) {
            continue;
        }
        if (more && status == MESHSYNC_OK) {
            mend->at_ms = mesh->now_ms + MSY_MEND_TURN_MS;
        } else { /* No row names the record: its space was erased, or the index is damaged too. */
            mend_later(mesh, mend);
            memset(mesh->fetch->mend_key, 0, sizeof mesh->fetch->mend_key);
        }
    }
    return status;
}

/* --- asking ----------------------------------------------------------------------------------- */

/* Is the record whole? Then it was mended, or the fault has passed. */
static meshsync_status mend_is_whole(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                     const struct msy_mend *mend, bool *whole)
{
    struct msy_record record;
    meshsync_status status = msy_history_record(txn, mend->lsn, &record);
    if (status == MESHSYNC_OK) {
        status = msy_serve_check(mesh, &record, &mend->tip);
    }
    *whole = status == MESHSYNC_OK;
    return status == MESHSYNC_E_STORE_CORRUPT || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                                                                                : status;
}

static struct msy_channel *mend_choose(struct msy_mesh *mesh, const struct msy_mend *mend,
                                       struct msy_mesh_link **chosen)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    struct msy_channel *best = NULL;
    bool best_knows = false;
    while ((channel = msy_channel_next(mesh, mend->space, MSY_WAY_IN, &at, &link)) != NULL) {
        bool knows = msy_channel_knows(channel, &mend->tip.actor) >= mend->tip.seq;
        if ((link->features & MSY_FEATURE_MEND) == 0 || link->fetch->mending) {
            continue;
        }
        /* A peer that does not say it has the change may have it: vectors have the ends of epochs
         * only. */
        if (best == NULL || (*chosen)->number == mend->avoid ||
            (knows && !best_knows && link->number != mend->avoid)) {
            best = channel;
            best_knows = knows;
            *chosen = link;
        }
    }
    return best;
}

static void mend_ask(struct msy_mesh *mesh, struct msy_mend *mend)
{
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = mend_choose(mesh, mend, &link);
    if (channel == NULL) { /* We asked nobody: this does not count as a failure. */
        mend->at_ms = mesh->now_ms + MSY_MEND_ALONE_MS;
        mend->waits = true;
        return;
    }
    meshsync_status status =
        msy_message_put_tips(&link->plain, MSY_MESSAGE_MEND, channel->ours, 0, &mend->tip, 1);
    mend->link = link->number;
    mend->avoid = link->number;
    mend->waits = false;
    mend->at_ms = mesh->now_ms + MSY_MEND_ANSWER_MS;
    link->fetch->mending = status == MESHSYNC_OK;
    mesh->stats.mends_asked += 1;
    msy_log_write(mesh->log, MSY_LOG_INFO, "mesh", "link %u: asked for damaged record %llu",
                  link->number, (unsigned long long)mend->lsn);
    msy_session_wrote(mesh, link, status);
}

/* The record may have said who is a member: looks again at whom to admit. */
static void mend_members(struct msy_mesh *mesh, uint32_t number)
{
    struct msy_mesh_space *space = msy_space_find(mesh, number);
    if (space != NULL) {
        msy_space_wake(mesh, &space->recheck_at_ms, mesh->now_ms + MSY_RECHECK_MS);
    }
}

void msy_mend_due(struct msy_mesh *mesh)
{
    struct msy_store_txn *txn = NULL;
    uint64_t next_ms = MSY_NEVER;
    mend_follow(mesh);
    meshsync_status status = mesh->fetch->mends_count > 0
                                 ? msy_store_begin(mesh->store, MSY_TXN_READ, &txn)
                                 : MESHSYNC_OK;
    if (txn != NULL) {
        status = mend_name_all(mesh, txn);
    }
    for (uint32_t i = 0; i < mesh->fetch->mends_count; i++) {
        struct msy_mend *mend = &mesh->fetch->mends[i];
        bool whole = false;
        if (mend->at_ms <= mesh->now_ms && mend->named && status == MESHSYNC_OK) {
            status = mend_is_whole(mesh, txn, mend, &whole);
            if (whole) {
                msy_store_mended(mesh->store, mend->lsn);
                mend->at_ms = mesh->now_ms;
                mend_members(mesh, mend->space);
            } else if (status == MESHSYNC_OK && mend->link != 0) {
                mend_later(mesh, mend); /* No answer, or one that did not help. */
            } else if (status == MESHSYNC_OK) {
                mend_ask(mesh, mend);
            }
        }
        if (status != MESHSYNC_OK) {
            mend_later(mesh, mend);
        }
        next_ms = msy_min_u64(next_ms, mend->at_ms);
    }
    msy_store_abort(txn);
    msy_mesh_fail(mesh, status);
    /* Entries that are whole are gone by the next look. */
    mesh->fetch->mend_at_ms = next_ms == MSY_NEVER || next_ms > mesh->now_ms + MSY_MEND_TURN_MS
                                  ? next_ms
                                  : mesh->now_ms + MSY_MEND_TURN_MS;
}

/* --- the other side --------------------------------------------------------------------------- */

/* Lends the record of a change, if it is here and whole. */
static meshsync_status mend_read(struct msy_mesh *mesh, struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_tip *tip, struct msy_record *record)
{
    uint64_t lsn = 0;
    meshsync_status status = msy_history_find(txn, space, &tip->actor, tip->seq, tip->hash, &lsn);
    if (status == MESHSYNC_OK) {
        status = msy_history_record(txn, lsn, record);
    }
    if (status == MESHSYNC_OK && msy_record_forgotten(record)) {
        return MESHSYNC_E_NOT_FOUND; /* Only the name is here. */
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_suspect(txn, lsn, msy_serve_check(mesh, record, tip));
    }
    return status;
}

meshsync_status msy_mend_on_ask(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                meshsync_bytes content)
{
    struct msy_tips tips;
    struct msy_tip tip;
    struct msy_record record;
    struct msy_channel *channel = NULL;
    struct msy_store_txn *txn = NULL;
    if ((link->features & MSY_FEATURE_MEND) == 0 || !msy_message_get_tips(content, &tips) ||
        tips.count != 1 || !msy_tips_next(&tips, &tip)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, tips.channel, MSY_WAY_OUT, &channel);
    if (status != MESHSYNC_OK || channel == NULL) {
        return status;
    }
    size_t start = link->plain.len;
    bool may = msy_session_backlog(link) <= MSY_PUSH_OUT_BYTES_MAX &&
               msy_serve_may(mesh, link, MSY_RATE_LIVE);
    status = msy_message_begin_mended(&link->plain, channel->ours);
    if (status == MESHSYNC_OK && may) {
        meshsync_status found = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
        if (found == MESHSYNC_OK) {
            found = mend_read(mesh, txn, channel->space, &tip, &record);
        }
        if (found == MESHSYNC_OK &&
            (msy_record_full(&record) || (link->features & MSY_FEATURE_TRIMMED) != 0)) {
            status = msy_message_put_change(&link->plain, start, record.change);
            msy_serve_spend(mesh, link, record.change.len + 4);
            mesh->stats.changes_out += 1;
        }
        msy_store_abort(txn);
    }
    msy_session_wrote(mesh, link, status);
    return MESHSYNC_OK;
}

/* --- answers ---------------------------------------------------------------------------------- */

/* Is this the change that we asked for, as far as its name says? The replica looks closer. */
static bool mend_is_it(struct msy_mesh *mesh, const struct msy_mend *mend, meshsync_bytes change,
                       bool *trimmed)
{
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    if (msy_change_parse_header(change, &mesh->header, &header_bytes, &signature, &body) !=
        MESHSYNC_OK) {
        return false;
    }
    *trimmed = msy_change_form_of(body) != MSY_FORM_FULL;
    msy_change_hash(&msy_hasher_default, header_bytes, signature, hash);
    return mesh->header.seq == mend->tip.seq &&
           msy_actor_equal(&mesh->header.actor, &mend->tip.actor) &&
           memcmp(hash, mend->tip.hash, MSY_TIP_PREFIX_BYTES) == 0;
}

/* A link is free: another record may use it. */
static void mend_next(struct msy_mesh *mesh)
{
    for (uint32_t i = 0; i < mesh->fetch->mends_count; i++) {
        if (mesh->fetch->mends[i].waits) {
            mesh->fetch->mends[i].at_ms = mesh->now_ms;
            mesh->fetch->mend_at_ms = mesh->now_ms;
        }
    }
}

meshsync_status msy_mend_on_answer(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content)
{
    uint32_t number = 0;
    meshsync_bytes change;
    struct msy_channel *channel = NULL;
    struct msy_mend *mend = NULL;
    if (!link->fetch->mending || !msy_message_get_mended(content, &number, &change)) {
        return MESHSYNC_E_PROTOCOL;
    }
    link->fetch->mending = false;
    mend_next(mesh);
    meshsync_status status = msy_channel_slot(link, number, MSY_WAY_IN, &channel);
    struct msy_mesh_space *space = channel != NULL ? msy_space_find(mesh, channel->space) : NULL;
    for (uint32_t i = 0; i < mesh->fetch->mends_count && space != NULL; i++) {
        if (mesh->fetch->mends[i].link == link->number &&
            mesh->fetch->mends[i].space == space->number) {
            mend = &mesh->fetch->mends[i];
        }
    }
    if (status != MESHSYNC_OK || mend == NULL) {
        return status; /* The answer came too late, or we no longer want it. */
    }
    bool trimmed = false;
    if (change.len > 0 && !mend_is_it(mesh, mend, change, &trimmed)) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (change.len == 0 || (trimmed && !msy_space_believes(mesh, NULL, space, link->device))) {
        mend_later(mesh, mend);
        mesh->fetch->mend_at_ms = msy_min_u64(mesh->fetch->mend_at_ms, mend->at_ms);
        return MESHSYNC_OK;
    }
    mend->at_ms = mesh->now_ms + MSY_MEND_LANDS_MS;
    mesh->fetch->mend_at_ms = msy_min_u64(mesh->fetch->mend_at_ms, mend->at_ms);
    const struct msy_submit one = {.count = 1, .may_owe = trimmed};
    const meshsync_bytes list = {content.data + MSY_CHANGES_HEAD_BYTES,
                                 content.len - MSY_CHANGES_HEAD_BYTES};
    return msy_submit_is_full(mesh) ? MESHSYNC_OK /* We ask again. */
                                    : msy_submit_put(mesh, link, channel, space, &one, list);
}
