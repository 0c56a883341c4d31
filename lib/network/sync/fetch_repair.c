/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Repairs damaged log records with copies from peers (docs/internals/protocol.md, section 13). A
 * reader that finds a damaged record registers its LSN with the store. We identify the change from
 * the index and request it from a peer, and the replica rewrites the record in place. A few records
 * are repaired at a time, with at most one request per link. A change with an unproven redaction is
 * requested in the same way.
 */
#include "sync/fetch_repair.h"

#include <string.h>

#include "peer/peer.h"
#include "secure/crypto.h"
#include "sync/fetch.h"
#include "sync/fetch_fragments.h"
#include "sync/fetch_submit.h"
#include "sync/serve_catch_up.h"
#include "sync/serve_fragments.h"
#include "sync/serve_push.h"

/* Maximum number of index rows that one step scans to identify a damaged log record. */
#define MSY_LOG_REPAIR_ROWS_MAX 8192u
/* Pause between two steps of the index scan for damaged records. */
#define MSY_LOG_REPAIR_SCAN_MS 10u
/* Timeout for a peer's reply to a repair request. */
#define MSY_LOG_REPAIR_REPLY_MS 5000u
/* Time allowed for the replica to store the replacement of a damaged record. */
#define MSY_LOG_REPAIR_STORE_MS 1000u
/* Retry interval while no peer can be asked for a damaged record. */
#define MSY_LOG_REPAIR_NO_PEER_MS 2000u
/* Initial backoff after a failed repair. It doubles with each failure. */
#define MSY_LOG_REPAIR_BACKOFF_MS_MIN 500u
/* Maximum backoff after a failed repair. */
#define MSY_LOG_REPAIR_BACKOFF_MS_MAX 60000u

/* --- identifying damaged records -------------------------------------------------------------- */

static struct msy_log_repair *repair_find(struct msy_mesh *mesh, uint64_t lsn)
{
    for (uint32_t i = 0; i < mesh->fetch->repairs_count; i++) {
        if (mesh->fetch->repairs[i].lsn == lsn) {
            return &mesh->fetch->repairs[i];
        }
    }
    return NULL;
}

/* Schedules an immediate repair if a newly damaged record was found, even while other repairs are
 * waiting to retry. */
void msy_fetch_repair_check(struct msy_mesh *mesh)
{
    uint64_t lsns[MSY_STORE_DAMAGED_MAX];
    uint32_t count = msy_store_damaged(mesh->store, lsns);
    for (uint32_t i = 0; i < count; i++) {
        if (repair_find(mesh, lsns[i]) == NULL) {
            mesh->fetch->repair_at_ms = mesh->now_ms;
        }
    }
}

static bool repair_is_unproven(struct msy_mesh *mesh, const struct msy_log_repair *repair)
{
    const struct msy_mesh_space *space = msy_space_find(mesh, repair->space);
    return space != NULL && space->unproven_lsn == repair->lsn &&
           !msy_store_is_damaged(mesh->store, repair->lsn);
}

/* A peer that is still sending will probably bring the erasure. The others are asked in turn. */
static bool repair_may_ask(const struct msy_mesh *mesh, const struct msy_channel *channel,
                           uint64_t lsn)
{
    return channel->fetch->synced &&
           (channel->fetch->unproven_lsn != lsn ||
            mesh->now_ms - channel->fetch->unproven_ms >= MSY_LOG_REPAIR_BACKOFF_MS_MAX);
}

void msy_fetch_repair_unproven(struct msy_mesh *mesh, const struct msy_mesh_space *space)
{
    if (space->unproven_lsn == 0) {
        return;
    }
    struct msy_log_repair *repair = repair_find(mesh, space->unproven_lsn);
    if (repair != NULL && repair->link == 0) {
        repair->at_ms = mesh->now_ms;
    }
    mesh->fetch->repair_at_ms = mesh->now_ms;
}

bool msy_fetch_repair_is_busy(const struct msy_mesh_space *space, const struct msy_mesh_link *link,
                              const struct msy_channel *channel)
{
    return space->unproven_lsn != 0 && channel->fetch->synced &&
           (link->fetch->repairing || channel->fetch->unproven_lsn != space->unproven_lsn);
}

/* Updates our list of repairs from the store's list of damaged records. */
static void repair_refresh_list(struct msy_mesh *mesh)
{
    uint64_t lsns[MSY_STORE_DAMAGED_MAX];
    uint32_t count = msy_store_damaged(mesh->store, lsns);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < mesh->spaces_count && count < MSY_STORE_DAMAGED_MAX; i++) {
        if (mesh->spaces[i]->unproven_lsn != 0) {
            lsns[count++] = mesh->spaces[i]->unproven_lsn;
        }
    }
    for (uint32_t i = 0; i < mesh->fetch->repairs_count; i++) {
        bool still = false;
        for (uint32_t k = 0; k < count && !still; k++) {
            still = lsns[k] == mesh->fetch->repairs[i].lsn;
        }
        if (still) {
            mesh->fetch->repairs[kept] = mesh->fetch->repairs[i];
            kept += 1;
        }
    }
    mesh->fetch->repairs_count = kept;
    for (uint32_t k = 0; k < count; k++) {
        if (repair_find(mesh, lsns[k]) == NULL &&
            mesh->fetch->repairs_count < MSY_STORE_DAMAGED_MAX) {
            mesh->fetch->repairs[mesh->fetch->repairs_count] =
                (struct msy_log_repair){.lsn = lsns[k], .at_ms = mesh->now_ms};
            mesh->fetch->repairs_count += 1;
            memset(mesh->fetch->repair_key, 0,
                   sizeof mesh->fetch->repair_key); /* Restart the index scan. */
        }
    }
}

static void repair_back_off(const struct msy_mesh *mesh, struct msy_log_repair *repair)
{
    uint64_t wait_ms = MSY_LOG_REPAIR_BACKOFF_MS_MIN;
    for (uint32_t i = 0; i < repair->tries && wait_ms < MSY_LOG_REPAIR_BACKOFF_MS_MAX; i++) {
        wait_ms *= 2;
    }
    repair->tries += repair->tries < UINT32_MAX ? 1 : 0;
    repair->link = 0;
    repair->at_ms = mesh->now_ms + msy_min_u64(wait_ms, MSY_LOG_REPAIR_BACKOFF_MS_MAX);
}

static void repair_identify(struct msy_mesh *mesh, struct msy_store_txn *txn, meshsync_bytes key,
                            meshsync_bytes value)
{
    struct msy_log_repair *repair = value.len == 8 && key.len == MSY_BY_ACTOR_KEY_BYTES
                                        ? repair_find(mesh, msy_get_be64(value.data))
                                        : NULL;
    if (repair != NULL && !repair->identified) {
        memset(&repair->tip, 0, sizeof repair->tip);
        repair->identified = true;
        repair->space = msy_get_be32(key.data);
        memcpy(repair->tip.actor.id, key.data + 4, sizeof repair->tip.actor.id);
        (void)msy_history_actor(txn, repair->space, &repair->tip.actor, &repair->tip.actor);
        repair->tip.seq = msy_get_be64(key.data + 20);
        memcpy(repair->tip.hash, key.data + 28, MSY_TIP_PREFIX_BYTES);
        repair->at_ms = mesh->now_ms;
    }
}

/* Scans the next part of the index to identify damaged records. Sets *more unless the scan reached
 * the end. Damaged index rows are skipped. */
static meshsync_status repair_scan_index(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                         bool *more)
{
    meshsync_bytes key;
    meshsync_bytes value;
    struct msy_store_iter *iter = NULL;
    *more = true;
    meshsync_status status = msy_store_iter_open(txn, MSY_TABLE_BY_ACTOR, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek(
        iter, msy_bytes(mesh->fetch->repair_key, sizeof mesh->fetch->repair_key), &key, &value);
    for (uint32_t i = 0; i < MSY_LOG_REPAIR_ROWS_MAX; i++) {
        if (status == MESHSYNC_OK) {
            repair_identify(mesh, txn, key, value);
        } else if (status != MESHSYNC_E_STORE_CORRUPT) {
            break;
        }
        status = msy_store_next(iter, &key, &value);
    }
    if (key.len == MSY_BY_ACTOR_KEY_BYTES) {
        memcpy(mesh->fetch->repair_key, key.data, sizeof mesh->fetch->repair_key);
    }
    msy_store_iter_close(iter);
    *more = status != MESHSYNC_E_END;
    return status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

static meshsync_status repair_identify_all(struct msy_mesh *mesh, struct msy_store_txn *txn)
{
    bool more = false;
    bool unidentified = false;
    for (uint32_t i = 0; i < mesh->fetch->repairs_count; i++) {
        unidentified = unidentified || (!mesh->fetch->repairs[i].identified &&
                                        mesh->fetch->repairs[i].at_ms <= mesh->now_ms);
    }
    if (!unidentified) {
        return MESHSYNC_OK;
    }
    meshsync_status status = repair_scan_index(mesh, txn, &more);
    for (uint32_t i = 0; i < mesh->fetch->repairs_count; i++) {
        struct msy_log_repair *repair = &mesh->fetch->repairs[i];
        if (repair->identified || repair->at_ms > mesh->now_ms) {
            continue;
        }
        if (more && status == MESHSYNC_OK) {
            repair->at_ms = mesh->now_ms + MSY_LOG_REPAIR_SCAN_MS;
        } else { /* No index row refers to the damaged record. Either its space was dropped, or the
                    index is damaged too. */
            repair_back_off(mesh, repair);
            memset(mesh->fetch->repair_key, 0, sizeof mesh->fetch->repair_key);
        }
    }
    return status;
}

/* --- requests --------------------------------------------------------------------------------- */

/* Sets *whole if the record is intact, because it was repaired or the fault was transient. */
static meshsync_status repair_is_intact(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                        const struct msy_log_repair *repair, bool *whole)
{
    struct msy_record record;
    meshsync_status status = msy_history_record(txn, repair->lsn, &record);
    if (status == MESHSYNC_OK) {
        status = msy_serve_check(mesh, &record, &repair->tip);
    }
    *whole = status == MESHSYNC_OK && !repair_is_unproven(mesh, repair);
    if (status == MESHSYNC_E_NOT_FOUND) { /* Compaction or a swap may have removed the change. */
        uint64_t lsn = 0;
        const meshsync_status found = msy_history_find(txn, repair->space, &repair->tip.actor,
                                                       repair->tip.seq, repair->tip.hash, &lsn);
        *whole = found == MESHSYNC_E_FORGOTTEN || found == MESHSYNC_E_NOT_FOUND;
    }
    return status == MESHSYNC_E_STORE_CORRUPT || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                                                                                : status;
}

static struct msy_channel *repair_choose_peer(struct msy_mesh *mesh,
                                              const struct msy_log_repair *repair,
                                              struct msy_mesh_link **chosen)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    struct msy_channel *best = NULL;
    bool best_knows = false;
    while ((channel = msy_channel_next(mesh, repair->space, MSY_DIR_IN, &at, &link)) != NULL) {
        bool knows = msy_channel_peer_seq(channel, &repair->tip.actor) >= repair->tip.seq;
        if (link->fetch->repairing ||
            (repair_is_unproven(mesh, repair) && !repair_may_ask(mesh, channel, repair->lsn))) {
            continue;
        }
        /* Prefer a peer whose vector lists the change, but accept any peer. Vectors omit earlier
         * epochs, so any peer may have the change. */
        if (best == NULL || (*chosen)->number == repair->avoid ||
            (knows && !best_knows && link->number != repair->avoid)) {
            best = channel;
            best_knows = knows;
            *chosen = link;
        }
    }
    return best;
}

static void repair_request(struct msy_mesh *mesh, struct msy_log_repair *repair)
{
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = repair_choose_peer(mesh, repair, &link);
    if (channel == NULL) { /* No request was sent, so this is not a failed attempt. */
        repair->at_ms = mesh->now_ms + MSY_LOG_REPAIR_NO_PEER_MS;
        repair->waits = true;
        return;
    }
    msy_fetch_offer_resume(mesh, link, channel);
    meshsync_status status =
        msy_message_put_tips(&link->plain, MSY_MESSAGE_MEND, channel->ours, 0, &repair->tip, 1);
    if (repair_is_unproven(mesh, repair)) {
        channel->fetch->unproven_lsn = repair->lsn;
        channel->fetch->unproven_ms = mesh->now_ms;
        repair->tries = 0;
    }
    repair->link = link->number;
    repair->avoid = link->number;
    repair->waits = false;
    repair->at_ms = mesh->now_ms + MSY_LOG_REPAIR_REPLY_MS;
    link->fetch->repairing = status == MESHSYNC_OK;
    mesh->stats.repairs_requested += 1;
    msy_mesh_log(mesh, MSY_LOG_INFO, link, 0, "link %u: requested damaged record %llu",
                 link->number, (unsigned long long)repair->lsn);
    msy_session_wrote(mesh, link, status);
}

/* Schedules a new check of the peers' access, because the repaired record may grant or revoke
 * membership. */
static void repair_recheck_access(struct msy_mesh *mesh, uint32_t number)
{
    struct msy_mesh_space *space = msy_space_find(mesh, number);
    if (space != NULL) {
        msy_space_wake(mesh, space, &space->recheck_at_ms, mesh->now_ms + MSY_RECHECK_MS);
    }
}

/* If the session has ended while the reply was arriving, the next attempt needs no long backoff. */
static bool repair_is_arriving(struct msy_mesh *mesh, struct msy_log_repair *repair)
{
    const struct msy_mesh_link *link = msy_mesh_link_find(mesh, repair->link);
    if (link == NULL && repair->link != 0) {
        repair->tries = 0;
    }
    return link != NULL && link->fetch->repairing &&
           msy_fetch_arrived_ms(link) + MSY_LOG_REPAIR_REPLY_MS > mesh->now_ms;
}

void msy_fetch_repair_due(struct msy_mesh *mesh)
{
    struct msy_store_txn *txn = NULL;
    uint64_t next_ms = MSY_NEVER;
    repair_refresh_list(mesh);
    meshsync_status status = mesh->fetch->repairs_count > 0
                                 ? msy_store_begin(mesh->store, MSY_TXN_READ, &txn)
                                 : MESHSYNC_OK;
    if (txn != NULL) {
        status = repair_identify_all(mesh, txn);
    }
    for (uint32_t i = 0; i < mesh->fetch->repairs_count; i++) {
        struct msy_log_repair *repair = &mesh->fetch->repairs[i];
        bool whole = false;
        if (repair->at_ms <= mesh->now_ms && repair->identified && status == MESHSYNC_OK) {
            status = repair_is_intact(mesh, txn, repair, &whole);
            if (whole) {
                msy_store_repaired(mesh->store, repair->lsn);
                repair->at_ms = mesh->now_ms;
                repair_recheck_access(mesh, repair->space);
            } else if (status == MESHSYNC_OK && repair_is_arriving(mesh, repair)) {
                repair->at_ms = mesh->now_ms + MSY_LOG_REPAIR_REPLY_MS;
            } else if (status == MESHSYNC_OK && repair->link != 0) {
                repair_back_off(mesh,
                                repair); /* The request timed out, or the reply did not help. */
            } else if (status == MESHSYNC_OK) {
                repair_request(mesh, repair);
            }
        }
        if (status != MESHSYNC_OK) {
            repair_back_off(mesh, repair);
        }
        next_ms = msy_min_u64(next_ms, repair->at_ms);
    }
    msy_store_abort(txn);
    msy_mesh_fail(mesh, status);
    /* The next call to this function removes the repaired records from the list. */
    mesh->fetch->repair_at_ms =
        next_ms == MSY_NEVER || next_ms > mesh->now_ms + MSY_LOG_REPAIR_SCAN_MS
            ? next_ms
            : mesh->now_ms + MSY_LOG_REPAIR_SCAN_MS;
}

/* --- serving requests ------------------------------------------------------------------------- */

/* Gets the record of a change, borrowed from txn. Fails unless the record is present and intact. */
static meshsync_status repair_read(struct msy_mesh *mesh, struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_tip *tip, struct msy_record *record)
{
    uint64_t lsn = 0;
    meshsync_status status = msy_history_find(txn, space, &tip->actor, tip->seq, tip->hash, &lsn);
    if (status == MESHSYNC_OK) {
        status = msy_history_record(txn, lsn, record);
    }
    if (status == MESHSYNC_OK && msy_record_is_stub(record)) {
        return MESHSYNC_E_NOT_FOUND; /* We have only a stub. */
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_suspect(txn, lsn, msy_serve_check(mesh, record, tip));
    }
    return status;
}

meshsync_status msy_fetch_repair_on_request(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                            meshsync_bytes content)
{
    struct msy_tips tips;
    struct msy_tip tip;
    struct msy_record record;
    struct msy_channel *channel = NULL;
    struct msy_store_txn *txn = NULL;
    if (!msy_message_get_tips(content, &tips) || tips.count != 1 || !msy_tips_next(&tips, &tip)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, tips.channel, MSY_DIR_OUT, &channel);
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
            found = repair_read(mesh, txn, channel->space, &tip, &record);
        }
        if (found == MESHSYNC_OK) {
            status = msy_message_put_change(&link->plain, start, record.change);
            uint64_t bytes = record.change.len;
            if (status == MESHSYNC_OK && msy_fragments_needed(record.change.len, UINT64_MAX)) {
                status = msy_fragments_split(link, channel, start, UINT64_MAX, &bytes);
            }
            msy_serve_spend(mesh, link, bytes + 4);
            mesh->stats.changes_out += 1;
        }
        msy_store_abort(txn);
    }
    msy_session_wrote(mesh, link, status);
    return MESHSYNC_OK;
}

/* --- replies ---------------------------------------------------------------------------------- */

/* Returns true if the change has the requested actor, seq and hash prefix. The replica verifies the
 * rest. */
static bool repair_matches(struct msy_mesh *mesh, const struct msy_log_repair *repair,
                           meshsync_bytes change, bool *trimmed)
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
    return mesh->header.seq == repair->tip.seq &&
           msy_actor_equal(&mesh->header.actor, &repair->tip.actor) &&
           memcmp(hash, repair->tip.hash, MSY_TIP_PREFIX_BYTES) == 0;
}

/* Wakes the repairs that were waiting for a link with no outstanding repair request. */
static void repair_wake_waiting(struct msy_mesh *mesh)
{
    for (uint32_t i = 0; i < mesh->fetch->repairs_count; i++) {
        if (mesh->fetch->repairs[i].waits) {
            mesh->fetch->repairs[i].at_ms = mesh->now_ms;
            mesh->fetch->repair_at_ms = mesh->now_ms;
        }
    }
}

meshsync_status msy_fetch_repair_on_reply(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                          meshsync_bytes content)
{
    uint32_t number = 0;
    meshsync_bytes change;
    struct msy_channel *channel = NULL;
    struct msy_log_repair *repair = NULL;
    if (!link->fetch->repairing || !msy_message_get_mended(content, &number, &change)) {
        return MESHSYNC_E_PROTOCOL;
    }
    link->fetch->repairing = false;
    repair_wake_waiting(mesh);
    meshsync_status status = msy_channel_slot(link, number, MSY_DIR_IN, &channel);
    struct msy_mesh_space *space = channel != NULL ? msy_space_find(mesh, channel->space) : NULL;
    for (uint32_t i = 0; i < mesh->fetch->repairs_count && space != NULL; i++) {
        if (mesh->fetch->repairs[i].link == link->number &&
            mesh->fetch->repairs[i].space == space->number) {
            repair = &mesh->fetch->repairs[i];
        }
    }
    if (status != MESHSYNC_OK || repair == NULL) {
        return status; /* The reply is too late, or no longer needed. */
    }
    bool trimmed = false;
    if (change.len > 0 && !repair_matches(mesh, repair, change, &trimmed)) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (change.len == 0 || (trimmed && !repair_is_unproven(mesh, repair) &&
                            !msy_space_trusts(mesh, NULL, space, link->device))) {
        repair_back_off(mesh, repair);
        mesh->fetch->repair_at_ms = msy_min_u64(mesh->fetch->repair_at_ms, repair->at_ms);
        return MESHSYNC_OK;
    }
    repair->at_ms = mesh->now_ms + MSY_LOG_REPAIR_STORE_MS;
    mesh->fetch->repair_at_ms = msy_min_u64(mesh->fetch->repair_at_ms, repair->at_ms);
    const struct msy_submit one = {.count = 1, .repairs = trimmed};
    const meshsync_bytes list = {content.data + MSY_CHANGES_HEAD_BYTES,
                                 content.len - MSY_CHANGES_HEAD_BYTES};
    return msy_submit_is_full(mesh) ? MESHSYNC_OK /* We will retry. */
                                    : msy_submit_put(mesh, link, channel, space, &one, list);
}
