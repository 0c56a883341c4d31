/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the history of the "access", "invite" and "member" records, and builds new access
 * decisions. */
#include "access/record_history.h"

#include "access/membership.h"
#include "access/permissions_data.h"
#include "access/storage_record.h"
#include "base/dynamic_array.h"
#include "base/path_encoding.h"
#include "clock/version_vector.h"
#include "leaf/control.h"
#include "leaf/leaf.h"
#include "leaf/path_history.h"
#include "secure/ticket_format.h"
#include "wire/msgpack_check.h"
#include "wire/value.h"

enum {
    QUERY_RECORD_BYTES_MAX = 1 << 22
}; /* Large enough for a decision with the longest cutoff list. */

void msy_query_init(struct msy_query *query, struct msy_alloc *alloc)
{
    memset(query, 0, sizeof *query);
    query->alloc = alloc;
}

void msy_query_fini(struct msy_query *query)
{
    msy_free(query->alloc, query->from, query->from_cap * sizeof *query->from);
    msy_query_init(query, query->alloc);
}

static meshsync_status query_add(struct msy_query *query, const struct msy_tip *tip)
{
    if (!msy_array_grow(query->alloc, &query->from, &query->from_cap, query->from_count + 1,
                        sizeof *query->from)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    query->from[query->from_count] = *tip;
    query->from_count += 1;
    return MESHSYNC_OK;
}

/* ---- The last changes of a device ---- */

/* Gets the timestamp of an actor's change number `seq`. A discarded change counts as being as old
 * as the last stored change before it. */
static meshsync_status query_timestamp(struct msy_store_txn *txn, uint32_t space,
                                       const struct msy_actor *actor, uint64_t seq, uint64_t *hlc)
{
    uint64_t lsn = 0;
    *hlc = 0;
    meshsync_status status = msy_history_find(txn, space, actor, seq, NULL, &lsn);
    if (status == MESHSYNC_E_FORGOTTEN) {
        status = msy_history_stored_until(txn, space, actor, &seq, &lsn);
    }
    if (status == MESHSYNC_OK) {
        status = msy_control_timestamp(txn, lsn, hlc);
    }
    status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* Moves `tip` back in its chain to the last change with a timestamp of at most hlc_max, or sets
 * tip->seq to 0. Uses binary search, since timestamps increase along a chain. */
static meshsync_status query_search(struct msy_store_txn *txn, uint32_t space, uint64_t hlc_max,
                                    struct msy_tip *tip)
{
    uint64_t hlc = 0;
    uint64_t far = tip->seq;
    meshsync_status status = query_timestamp(txn, space, &tip->actor, far, &hlc);
    if (hlc > hlc_max) {
        *tip = (struct msy_tip){.actor = tip->actor};
    }
    while (far - tip->seq > 1 && status == MESHSYNC_OK) {
        const uint64_t middle = tip->seq + (far - tip->seq) / 2;
        status = query_timestamp(txn, space, &tip->actor, middle, &hlc);
        tip->seq = hlc <= hlc_max ? middle : tip->seq;
        far = hlc <= hlc_max ? far : middle;
    }
    return status;
}

/* Fills in the hash of `tip` if it is zero. If the hash is no longer known, moves `tip` back to a
 * stored change, or sets tip->seq to 0. The skipped changes are sealed, so no decision affects
 * them. */
static meshsync_status query_name(struct msy_store_txn *txn, uint32_t space, struct msy_tip *tip)
{
    uint64_t lsn = 0;
    if (tip->seq == 0 || msy_get_be64(tip->hash) != 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_history_hash(txn, space, tip);
    if (status == MESHSYNC_E_FORGOTTEN) {
        status = msy_history_stored_until(txn, space, &tip->actor, &tip->seq, &lsn);
        tip->seq = status == MESHSYNC_E_END ? 0 : tip->seq;
        status = status == MESHSYNC_OK ? msy_history_hash(txn, space, tip) : status;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Moves `tip` back to the device's last change with a timestamp of at most hlc_max, or sets
 * tip->seq to 0 if there is none. */
static meshsync_status query_before(struct msy_store_txn *txn, uint32_t space, uint64_t hlc_max,
                                    struct msy_tip *tip)
{
    for (;;) {
        struct msy_epoch epoch;
        meshsync_status status = query_search(txn, space, hlc_max, tip);
        if (status == MESHSYNC_OK) {
            status = query_name(txn, space, tip);
        }
        if (status == MESHSYNC_OK && tip->seq > 0) {
            return MESHSYNC_OK;
        }
        status =
            status == MESHSYNC_OK ? msy_history_epoch(txn, space, &tip->actor, &epoch) : status;
        if (status != MESHSYNC_OK || !epoch.has_predecessor) {
            tip->seq = 0;
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
        }
        *tip = epoch.predecessor;
    }
}

/* Moves `tip` back to the last change at which the device was a member, or sets tip->seq to 0 if
 * there is none. */
static meshsync_status query_last_as_member(struct msy_store_txn *txn, uint32_t space,
                                            struct msy_perms *perms, const uint8_t device[32],
                                            struct msy_tip *tip)
{
    while (tip->seq > 0 && !msy_perms_at(perms, device, &tip->actor, tip->seq).member) {
        struct msy_epoch epoch;
        meshsync_status status = msy_history_epoch(txn, space, &tip->actor, &epoch);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
        }
        *tip = (struct msy_tip){.actor = tip->actor,
                                .seq = msy_perms_cutoff(perms, device, &tip->actor, tip->seq)};
        if (tip->seq < epoch.first_seq) {
            *tip = epoch.has_predecessor ? epoch.predecessor : (struct msy_tip){.seq = 0};
        }
    }
    return MESHSYNC_OK;
}

/* Computes the cutoff for a new access decision. Changes with a timestamp ahead of this node's
 * clock are left out, because peers would hold the decision with them. In a space with a storage,
 * nobody holds them, and others may have built on them. */
meshsync_status msy_query_cutoff(struct msy_query *query, struct msy_store_txn *txn, uint32_t space,
                                 struct msy_perms *perms, const uint8_t device[32])
{
    struct msy_access now = {.why = MSY_ACCESS_STRANGER};
    struct msy_vector chains;
    meshsync_bytes value;
    uint64_t hlc_max = 0;
    meshsync_status status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_HLC), &value);
    if (status != MESHSYNC_OK || value.len != 8) {
        return status == MESHSYNC_OK ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    hlc_max = msy_get_be64(value.data);
    uint32_t first = 0;
    status = msy_space_first(txn, space, &first);
    if (status != MESHSYNC_OK) {
        return status;
    }
    hlc_max = msy_storage_mentioned(query->alloc, txn, first) ? UINT64_MAX : hlc_max;
    if (perms != NULL) {
        msy_perms_why(perms, device, &now);
    }
    /* What a device wrote while it waited for its label takes effect with the grant. */
    const bool waits = perms != NULL && !now.member && msy_perms_label(perms)[0] != 0;
    query->from_count = 0;
    msy_vector_init(&chains, query->alloc);
    status = msy_history_tips(txn, MSY_TABLE_CLOCK, space, &chains);
    for (uint32_t i = 0; i < chains.count && status == MESHSYNC_OK; i++) {
        struct msy_tip tip = chains.tips[i];
        struct msy_epoch epoch;
        status = msy_history_epoch(txn, space, &tip.actor, &epoch);
        if (status != MESHSYNC_OK || memcmp(epoch.device, device, sizeof epoch.device) != 0) {
            continue;
        }
        if (now.why == MSY_ACCESS_REMOVED || waits) {
            status = query_last_as_member(txn, space, perms, device, &tip);
        }
        if (status == MESHSYNC_OK && tip.seq > 0) {
            status = query_before(txn, space, hlc_max, &tip);
        }
        if (status == MESHSYNC_OK && tip.seq > 0) { /* A stored cutoff must use the actor id, not
                                                       the local chain id. */
            status = msy_history_actor(txn, space, &tip.actor, &tip.actor);
        }
        if (status == MESHSYNC_OK && tip.seq > 0) {
            status = query_add(query, &tip);
        }
    }
    msy_vector_fini(&chains);
    return status;
}

/* ---- The history of a control path ---- */

/* The path of a control record: a record type and a public key. */
struct query_path {
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
    size_t len;
};

static meshsync_bytes query_path(struct query_path *path, const char *type, const uint8_t key[32])
{
    path->len = 0; /* The path always fits. */
    (void)msy_path_append(path->bytes, &path->len, sizeof path->bytes, msy_key_name(type));
    (void)msy_path_append(path->bytes, &path->len, sizeof path->bytes, msy_bytes(key, 32));
    return msy_bytes(path->bytes, path->len);
}

/* Callback for each op that wrote a value, newest first. */
typedef meshsync_status (*query_fn)(void *user, const struct msy_pathlog_change *change,
                                    const struct msy_pathlog_op *op, meshsync_bytes payload);

static meshsync_status query_history(struct msy_pathlog *back, meshsync_bytes path, uint64_t lsn,
                                     query_fn visit, void *user)
{
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(back->txn);
    while (lsn != 0 && status == MESHSYNC_OK) { /* Each change links to the previous one. */
        msy_store_release(back->txn, mark);
        struct msy_pathlog_change *change = NULL;
        const struct msy_pathlog_op *ops = NULL;
        uint32_t count = 0;
        status = msy_pathlog_change(back, lsn, &change);
        if (status != MESHSYNC_OK) {
            return status;
        }
        lsn = 0;
        msy_pathlog_ops(change, msy_bytes(NULL, 0), path, &ops, &count);
        for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            struct msy_pathlog_decoded said;
            msy_pathlog_read(change, &ops[i], &said);
            lsn = ops[i].before != 0 ? ops[i].before : lsn;
            if (said.kind == MSY_OP_VALUE) {
                status = visit(user, change, &ops[i], said.payload);
            }
        }
    }
    return status;
}

static meshsync_status query_each(struct msy_store_txn *txn, uint32_t space, meshsync_bytes path,
                                  query_fn visit, void *user)
{
    struct msy_alloc alloc;
    struct msy_pathlog back;
    struct msy_leaf leaf;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_leaf_init(&leaf, &alloc);
    msy_pathlog_init(&back, &alloc, txn, space);
    meshsync_status status = msy_control_leaf(txn, space, path, &leaf);
    if (status == MESHSYNC_OK) {
        status = query_history(&back, path, leaf.last_lsn, visit, user);
    }
    msy_pathlog_fini(&back);
    msy_leaf_fini(&leaf);
    return status;
}

static meshsync_status query_supersede(void *user, const struct msy_pathlog_change *change,
                                       const struct msy_pathlog_op *op, meshsync_bytes payload)
{
    const struct msy_ref ref = msy_pathlog_ref(change);
    (void)payload;
    msy_builder_kill((struct msy_change_builder *)user, &ref, op->index);
    return MESHSYNC_OK;
}

meshsync_status msy_query_supersede(struct msy_store_txn *txn, uint32_t space,
                                    const uint8_t device[32], struct msy_change_builder *builder)
{
    struct query_path path;
    meshsync_status status =
        query_each(txn, space, query_path(&path, "access", device), query_supersede, builder);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

struct query_past_search {
    uint64_t lsn;
    struct msy_query_past *found; /* found->lsn is 0 until a decision is found. */
};

static meshsync_status query_visit_past(void *user, const struct msy_pathlog_change *change,
                                        const struct msy_pathlog_op *op, meshsync_bytes payload)
{
    const struct query_past_search *search = (const struct query_past_search *)user;
    struct msy_decision decision;
    meshsync_bytes array;
    (void)op;
    if (search->found->lsn == 0 && (search->lsn == 0 || change->lsn < search->lsn) &&
        msy_control_array(payload, &array) && msy_decision_read(array, &decision)) {
        *search->found = (struct msy_query_past){.lsn = change->lsn,
                                                 .revokes = decision.revokes,
                                                 .signer = decision.signer,
                                                 .actions = decision.actions,
                                                 .level = decision.level};
    }
    return MESHSYNC_OK;
}

meshsync_status msy_query_before(struct msy_store_txn *txn, uint32_t space,
                                 const uint8_t device[32], uint64_t lsn,
                                 struct msy_query_past *past)
{
    struct query_path path;
    struct query_past_search search = {.lsn = lsn, .found = past};
    memset(past, 0, sizeof *past);
    meshsync_status status =
        query_each(txn, space, query_path(&path, "access", device), query_visit_past, &search);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return past->lsn != 0 ? msy_access_author(txn, space, past->lsn, past->author, &past->at_ms)
                          : MESHSYNC_E_NOT_FOUND;
}

struct query_invite_search {
    struct msy_store_txn *txn;
    uint32_t space;
    struct msy_query_invite *found;
};

/* Parses an invitation. The version 1 form, [1, role, expires, uses], grants all permissions of its
 * issuer. */
static bool query_read_invite(meshsync_bytes payload, struct msy_decision_invite *invite)
{
    struct msy_cursor cursor;
    meshsync_bytes array;
    uint32_t count = 0;
    uint64_t version = 0;
    uint64_t role = 0;
    if (!msy_control_array(payload, &array)) {
        return false;
    }
    if (msy_decision_read_invite(array, invite)) {
        return true;
    }
    *invite = (struct msy_decision_invite){.actions = MSY_ACTIONS_ALL};
    msy_cursor_init(&cursor, array);
    return msy_mp_array(&cursor, &count) && count >= 4 && msy_mp_uint(&cursor, &version) &&
           version == 1 && msy_mp_uint(&cursor, &role) && msy_mp_uint(&cursor, &invite->expires_ms);
}

/* Callback for each record of an invitation, newest first. The oldest record determines the
 * issuer. */
static meshsync_status query_visit_invite(void *user, const struct msy_pathlog_change *change,
                                          const struct msy_pathlog_op *op, meshsync_bytes payload)
{
    const struct query_invite_search *search = (const struct query_invite_search *)user;
    struct msy_query_invite *found = search->found;
    struct msy_decision_invite invite;
    uint8_t author[32];
    uint64_t at_ms = 0;
    (void)op;
    if (!query_read_invite(payload, &invite)) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_access_author(search->txn, search->space, change->lsn, author, &at_ms);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool same = found->lsn != 0 && memcmp(author, found->author, sizeof author) == 0;
    const uint64_t later_ms = same ? found->expires_ms : 0;
    *found = (struct msy_query_invite){.made_ms = at_ms,
                                       .expires_ms = invite.expires_ms,
                                       .uses = invite.uses,
                                       .actions = invite.actions,
                                       .own = invite.own,
                                       .withdrawn = later_ms != 0,
                                       .lsn = change->lsn};
    memcpy(found->author, author, sizeof found->author);
    if (later_ms != 0 && (found->expires_ms == 0 || later_ms < found->expires_ms)) {
        found->expires_ms = later_ms;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_query_invite(struct msy_store_txn *txn, uint32_t space, const uint8_t key[32],
                                 struct msy_query_invite *invite)
{
    struct query_path path;
    struct query_invite_search search = {.txn = txn, .space = space, .found = invite};
    memset(invite, 0, sizeof *invite);
    meshsync_status status =
        query_each(txn, space, query_path(&path, "invite", key), query_visit_invite, &search);
    return status == MESHSYNC_OK && invite->lsn == 0 ? MESHSYNC_E_NOT_FOUND : status;
}

meshsync_status msy_query_invite_with(const struct msy_perms *perms, struct msy_store_txn *txn,
                                      uint32_t space, const uint8_t key[32],
                                      struct msy_query_invite *invite)
{
    const struct perms_ticket *ticket = perms != NULL ? msy_perms_ticket(perms, key) : NULL;
    if (ticket == NULL || ticket->records != 1) {
        const meshsync_status status = msy_query_invite(txn, space, key, invite);
        invite->withdrawn = invite->withdrawn || (ticket != NULL && ticket->withdrawn != 0);
        return status;
    }
    const struct msy_records_entry *record = &perms->source.records[ticket->made - 1];
    uint64_t hlc = 0;
    const meshsync_status status = msy_control_timestamp(txn, record->lsn, &hlc);
    *invite = (struct msy_query_invite){.made_ms = hlc >> 16,
                                        .expires_ms = record->time_ms,
                                        .uses = record->uses,
                                        .actions = record->actions,
                                        .own = record->own,
                                        .lsn = record->lsn};
    memcpy(invite->author, record->author, sizeof invite->author);
    return status;
}

meshsync_status msy_query_next_usable(const struct msy_perms *perms, uint64_t now_ms,
                                      uint8_t key[32])
{
    uint32_t rank = 0;
    if (msy_perms_rank(perms->keys, perms->key_order, perms->keys_count, key, &rank)) {
        rank += 1;
    }
    for (; rank < perms->keys_count; rank++) {
        const struct perms_ticket *ticket = &perms->tickets[perms->key_order[rank]];
        const uint64_t end_ms = ticket->records == 1 ? perms->records[ticket->made - 1].time_ms : 0;
        const bool used_up =
            ticket->records == 1 && ticket->uses != 0 && ticket->used >= ticket->uses;
        const bool withdrawn = ticket->records == 2 && ticket->withdrawn != 0;
        if (!used_up && !withdrawn && (end_ms == 0 || now_ms <= end_ms)) {
            memcpy(key, perms->keys[perms->key_order[rank]], 32);
            return MESHSYNC_OK;
        }
    }
    return MESHSYNC_E_END;
}

const struct msy_records_entry *msy_query_decision(const struct msy_perms *perms,
                                                   const uint8_t device[32], uint32_t index)
{
    uint32_t at = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &at);
    return found != NULL && index < found->about_count
               ? &perms->source.records[perms->about[found->about_first + index]]
               : NULL;
}

/* ---- How a device joined ---- */

/* Any member can overwrite or delete the "access" and "member" records, so the functions below
 * consider every record ever written. */

/* Callback for each access decision about a device, newest first. The oldest decision determines
 * which invitation the device used. */
static meshsync_status query_visit_decision(void *user, const struct msy_pathlog_change *change,
                                            const struct msy_pathlog_op *op, meshsync_bytes payload)
{
    struct msy_query *query = (struct msy_query *)user;
    struct msy_decision decision;
    meshsync_bytes array;
    (void)change;
    (void)op;
    if (!msy_control_array(payload, &array) || !msy_decision_read(array, &decision)) {
        return MESHSYNC_OK;
    }
    query->decisions_count += 1;
    if (decision.has_invite) {
        query->has_invite = true;
        query->own = decision.own;
        memcpy(query->invite, decision.invite, sizeof query->invite);
    }
    return MESHSYNC_OK;
}

static void query_known_decisions(struct msy_query *query, const struct msy_perms *perms,
                                  const uint8_t device[32])
{
    const struct msy_records_entry *record = NULL;
    uint64_t oldest = UINT64_MAX;
    while ((record = msy_query_decision(perms, device, query->decisions_count)) != NULL) {
        query->decisions_count += 1;
        if (record->lsn <= oldest && msy_perms_names_ticket(record->invite)) {
            oldest = record->lsn;
            query->has_invite = true;
            query->own = record->own;
            memcpy(query->invite, record->invite, sizeof query->invite);
        }
    }
}

static meshsync_status query_decisions(struct msy_query *query, const struct msy_perms *perms,
                                       struct msy_store_txn *txn, uint32_t space,
                                       const uint8_t device[32])
{
    struct query_path path;
    msy_query_fini(query);
    if (perms != NULL) {
        query_known_decisions(query, perms, device);
        return MESHSYNC_OK;
    }
    meshsync_status status =
        query_each(txn, space, query_path(&path, "access", device), query_visit_decision, query);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* State of the search for a device's latest valid member record. A record is valid if the device
 * wrote it and its proof is correct. */
struct query_member {
    struct msy_store_txn *txn;
    uint32_t space;
    const uint8_t *device;
    const uint8_t *wanted; /* If not NULL, a record that uses this invitation is preferred. */
    uint8_t id[MESHSYNC_SPACE_ID_BYTES];
    uint8_t invite[32];
    uint64_t at_ms;
    uint32_t records; /* Valid or not. */
    bool found;
};

static meshsync_status query_visit_member(void *user, const struct msy_pathlog_change *change,
                                          const struct msy_pathlog_op *op, meshsync_bytes payload)
{
    struct query_member *member = (struct query_member *)user;
    uint8_t invite[32];
    uint8_t author[32];
    uint8_t proof[64];
    uint64_t at_ms = 0;
    meshsync_bytes array;
    (void)op;
    member->records += 1;
    if (!msy_control_array(payload, &array) || !msy_access_read_member(array, invite, proof) ||
        (member->found &&
         (member->wanted == NULL || memcmp(invite, member->wanted, sizeof invite) != 0))) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_access_author(member->txn, member->space, change->lsn, author, &at_ms);
    if (status == MESHSYNC_OK && memcmp(author, member->device, sizeof author) == 0 &&
        msy_ticket_check(member->id, invite, author, proof)) {
        memcpy(member->invite, invite, sizeof member->invite);
        member->at_ms = at_ms;
        member->found = true;
    }
    return status;
}

static meshsync_status query_member(struct query_member *member)
{
    struct query_path path;
    struct msy_space_row_descriptor row;
    meshsync_status status = msy_access_row(member->txn, member->space, &row);
    if (status == MESHSYNC_OK) {
        memcpy(member->id, row.id, sizeof member->id);
        status = query_each(member->txn, member->space, query_path(&path, "member", member->device),
                            query_visit_member, member);
    }
    msy_wipe(&row, sizeof row);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Reads how a device joined. An access decision may name the invitation that the device used. That
 * name is trusted only if the device's member record proves it. */
meshsync_status msy_query_read_with(struct msy_query *query, const struct msy_perms *perms,
                                    struct msy_store_txn *txn, uint32_t space,
                                    const uint8_t device[32])
{
    struct query_member member = {.txn = txn, .space = space, .device = device};
    meshsync_status status = query_decisions(query, perms, txn, space, device);
    member.wanted = query->has_invite ? query->invite : NULL;
    if (status == MESHSYNC_OK) {
        status = query_member(&member);
    }
    query->own = query->own && memcmp(query->invite, member.invite, sizeof member.invite) == 0;
    query->has_invite = status == MESHSYNC_OK && member.found;
    query->joined_ms = member.at_ms;
    memcpy(query->invite, member.invite, sizeof query->invite);
    return status;
}

meshsync_status msy_query_read(struct msy_query *query, struct msy_store_txn *txn, uint32_t space,
                               const uint8_t device[32])
{
    return msy_query_read_with(query, NULL, txn, space, device);
}

meshsync_status msy_query_origin(struct msy_store_txn *txn, uint32_t space,
                                 const uint8_t device[32], struct msy_query_origin *origin)
{
    struct msy_alloc alloc;
    struct msy_query query;
    struct msy_query_invite invite;
    memset(origin, 0, sizeof *origin);
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_query_init(&query, &alloc);
    struct query_member member = {.txn = txn, .space = space, .device = device};
    meshsync_status status = query_member(&member);
    query.has_invite = status == MESHSYNC_OK && member.found;
    query.joined_ms = member.at_ms;
    memcpy(query.invite, member.invite, sizeof query.invite);
    if (query.has_invite && member.records > 1) { /* The decisions only choose among the records. */
        status = msy_query_read(&query, txn, space, device);
    }
    origin->joined_ms = query.joined_ms;
    if (query.has_invite) {
        status = msy_query_invite(txn, space, query.invite, &invite);
    }
    if (query.has_invite && status == MESHSYNC_OK) {
        memcpy(origin->inviter, invite.author, sizeof origin->inviter);
        origin->invited_ms = invite.made_ms;
    }
    msy_query_fini(&query);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status query_visit_lsn(void *user, const struct msy_pathlog_change *change,
                                       const struct msy_pathlog_op *op, meshsync_bytes payload)
{
    (void)op;
    (void)payload;
    *(uint64_t *)user = change->lsn;
    return MESHSYNC_OK;
}

meshsync_status msy_query_first_seen(struct msy_store_txn *txn, uint32_t space,
                                     const uint8_t device[32], uint64_t *lsn)
{
    struct query_path path;
    *lsn = 0;
    meshsync_status status =
        query_each(txn, space, query_path(&path, "member", device), query_visit_lsn, lsn);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_query_next(struct msy_store_txn *txn, uint32_t space, const char *type,
                               uint8_t key[32])
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint8_t prefix[MSY_KEY_BYTES_MAX];
    uint8_t from[MSY_KEY_BYTES_MAX];
    uint8_t scratch[MSY_KEY_BYTES_MAX];
    size_t len = 0;
    uint32_t number = 0;
    bool found = false;
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_STATE};
    meshsync_status status = msy_control_number(txn, space, msy_bytes(NULL, 0), &number);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
    }
    (void)msy_path_append(path, &len, sizeof path, msy_key_name(type)); /* The path always fits. */
    row.prefix = msy_key_state(prefix, space, number, msy_bytes(path, len));
    (void)msy_path_append(path, &len, sizeof path, msy_bytes(key, 32));
    row.from = msy_key_state(from, space, number, msy_bytes(path, len));
    while (msy_store_each(&row)) {
        meshsync_bytes rest =
            msy_bytes(row.key.data + row.prefix.len, row.key.len - row.prefix.len);
        meshsync_bytes part;
        found = msy_path_next(&rest, scratch, &part) && rest.len == 0 && part.len == 32 &&
                memcmp(part.data, key, 32) != 0;
        if (found) {
            memcpy(key, part.data, 32);
            row.status = MESHSYNC_E_END;
        }
    }
    return row.status == MESHSYNC_OK && !found ? MESHSYNC_E_END : row.status;
}

/* ---- Writing a decision ---- */

meshsync_status msy_query_put(struct msy_query *query, const uint8_t device[32],
                              struct msy_decision decision, struct msy_request *request)
{
    struct query_path path;
    struct msy_buf items;
    struct msy_buf array;
    decision.own = query->own;
    decision.has_invite = query->has_invite;
    memcpy(decision.invite, query->invite, sizeof decision.invite);
    msy_buf_init(&items, query->alloc, QUERY_RECORD_BYTES_MAX);
    msy_buf_init(&array, query->alloc, QUERY_RECORD_BYTES_MAX);
    meshsync_status status =
        msy_decision_tips(query->from, query->from_count, &items, &decision.from);
    if (status == MESHSYNC_OK) {
        status = msy_decision_write(&decision, &array);
    }
    if (status == MESHSYNC_OK) {
        const meshsync_value value = {.bytes = msy_buf_bytes(&array),
                                      .type = MESHSYNC_VALUE_MSGPACK};
        msy_buf_reset(&items);
        status = msy_value_encode(&value, &items, NULL);
    }
    if (status == MESHSYNC_OK) {
        const struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                          .condition = MESHSYNC_IF_ANY,
                                          .path = query_path(&path, "access", device),
                                          .payload = msy_buf_bytes(&items)};
        status = msy_request_add(request, &intent);
    }
    msy_buf_fini(&array);
    msy_buf_fini(&items);
    return status;
}
