/* SPDX-License-Identifier: Apache-2.0 */
#include "access/access.h"

#include "access/decision.h"
#include "access/permissions.h"
#include "base/limits.h"
#include "base/path.h"
#include "leaf/control.h"
#include "leaf/leaf.h"
#include "leaf/path_history.h"
#include "secure/ticket.h"
#include "wire/msgpack_check.h"

/* ---- Records ---- */

/* Where records are read. */
struct access_at {
    struct msy_store_txn *txn;
    uint32_t space;
    const char *word; /* The first part of their paths. */
    bool all;         /* Also more than MSY_ACCESS_PAST_MAX that were written over or deleted. */
};

/* One of the values at a control path. */
struct access_value {
    meshsync_bytes array; /* Content of the MSGPACK value. */
    uint64_t lsn;
    bool past; /* It was written over or deleted, or may have been. */
};

/* Calls visit for each value at a control path. visit can end this with *stop. */
typedef meshsync_status (*access_fn)(void *user, const struct access_value *value, bool *stop);

static meshsync_status access_leaf(struct msy_store_txn *txn, struct msy_leaf *leaf,
                                   access_fn visit, void *user, bool *stop)
{
    for (uint32_t i = 0; i < leaf->entries_count && !*stop; i++) {
        struct access_value value = {.lsn = leaf->entries[i].lsn};
        meshsync_bytes payload;
        meshsync_status status = msy_control_payload(txn, &leaf->entries[i], &payload);
        if (status == MESHSYNC_OK && leaf->entries[i].kind == MSY_CONTROL_KIND_VALUE &&
            msy_control_array(payload, &value.array)) {
            status = visit(user, &value, stop);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return MESHSYNC_OK;
}

/* What a change wrote at a path, and *lsn of the change before. */
static meshsync_status access_change(struct msy_back *back, meshsync_bytes path, uint64_t *lsn,
                                     access_fn visit, void *user, bool *stop)
{
    struct msy_back_change *found = NULL;
    const struct msy_back_op *ops = NULL;
    uint32_t count = 0;
    struct access_value value = {.lsn = *lsn, .past = true};
    meshsync_status status = msy_back_change(back, *lsn, &found);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *lsn = 0;
    msy_back_ops(found, msy_bytes(NULL, 0), path, &ops, &count);
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK && !*stop; i++) {
        struct msy_back_said said;
        msy_back_read(found, &ops[i], &said);
        *lsn = ops[i].before != 0 ? ops[i].before : *lsn;
        if (said.kind == MSY_OP_VALUE && msy_control_array(said.payload, &value.array)) {
            status = visit(user, &value, stop);
        }
    }
    return status;
}

/* Any member can write over a record. What it said still holds. */
static meshsync_status access_past(const struct access_at *at, meshsync_bytes path, uint64_t lsn,
                                   access_fn visit, void *user)
{
    struct msy_alloc alloc;
    struct msy_back back;
    bool stop = false;
    meshsync_status status = MESHSYNC_OK;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_back_init(&back, &alloc, at->txn, at->space);
    for (uint32_t i = 0;
         (at->all || i < MSY_ACCESS_PAST_MAX) && lsn != 0 && status == MESHSYNC_OK && !stop; i++) {
        status = access_change(&back, path, &lsn, visit, user, &stop);
    }
    msy_back_fini(&back);
    return status;
}

/* The path is a word and, unless it is NULL, a public key. Nothing there is no error. ever: reads
 * also what was written over or deleted. */
static meshsync_status access_read(const struct access_at *at, const uint8_t key[32], bool ever,
                                   access_fn visit, void *user)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    struct msy_leaf leaf;
    struct msy_alloc alloc;
    bool stop = false;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name(at->word)); /* Both have room. */
    if (key != NULL) {
        (void)msy_path_append(path, &len, sizeof path, msy_bytes(key, 32));
    }
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_leaf_init(&leaf, &alloc);
    meshsync_status status = msy_control_leaf(at->txn, at->space, msy_bytes(path, len), &leaf);
    if (status == MESHSYNC_OK) {
        status = access_leaf(at->txn, &leaf, visit, user, &stop);
    }
    if (status == MESHSYNC_OK && ever && !stop) {
        status = access_past(at, msy_bytes(path, len), leaf.last_lsn, visit, user);
    }
    msy_leaf_fini(&leaf);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status access_each(struct msy_store_txn *txn, uint32_t space, const char *word,
                                   const uint8_t key[32], access_fn visit, void *user)
{
    const struct access_at at = {.txn = txn, .space = space, .word = word};
    return access_read(&at, key, false, visit, user);
}

static meshsync_status access_ever(struct msy_store_txn *txn, uint32_t space, const char *word,
                                   const uint8_t key[32], access_fn visit, void *user)
{
    const struct access_at at = {.txn = txn, .space = space, .word = word};
    return access_read(&at, key, true, visit, user);
}

/* All that was ever written, however often: in version 2 no answer may go back. */
static meshsync_status access_all(struct msy_store_txn *txn, uint32_t space, const char *word,
                                  const uint8_t key[32], access_fn visit, void *user)
{
    const struct access_at at = {.txn = txn, .space = space, .word = word, .all = true};
    return access_read(&at, key, true, visit, user);
}

bool msy_access_read_member(meshsync_bytes array, uint8_t invite[32], uint8_t proof[64])
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint64_t version = 0;
    uint64_t role = 0;
    msy_cursor_init(&cursor, array);
    return msy_mp_array(&cursor, &count) && count >= 5 && msy_mp_uint(&cursor, &version) &&
           version == 1 && msy_mp_uint(&cursor, &role) && msy_mp_bin_copy(&cursor, invite, 32) &&
           msy_mp_bin_copy(&cursor, proof, 64);
}

/* ---- Judging a claim ---- */

struct access_invitation {
    uint64_t at_ms;
    uint64_t lsn; /* 0: it is not here. */
    bool good;    /* It had not expired at at_ms. */
    bool second;  /* Arrays that begin with 2 are invitations, too. */
};

/* [1, role, expires, uses] */
static meshsync_status access_see_invite(void *user, const struct access_value *value, bool *stop)
{
    struct access_invitation *invite = (struct access_invitation *)user;
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint64_t version = 0;
    uint64_t role = 0;
    uint64_t expires_ms = 0;
    struct msy_decision_invite later;
    bool found = invite->second && msy_decision_read_invite(value->array, &later);
    expires_ms = found ? later.expires_ms : 0;
    msy_cursor_init(&cursor, value->array);
    if (found ||
        (msy_mp_array(&cursor, &count) && count >= 4 && msy_mp_uint(&cursor, &version) &&
         version == 1 && msy_mp_uint(&cursor, &role) && msy_mp_uint(&cursor, &expires_ms))) {
        invite->lsn = value->lsn;
        invite->good = expires_ms == 0 || invite->at_ms <= expires_ms;
        *stop = invite->good;
    }
    return MESHSYNC_OK;
}

struct access_judge {
    struct msy_store_txn *txn;
    uint32_t space;
    const uint8_t *device;
    struct msy_verified *verified;
    struct msy_space_row_descriptor row;
    struct msy_access *access; /* The best answer so far. */
};

/* Raises the answer to what this claim gives. */
static meshsync_status access_claim(struct access_judge *judge, const struct msy_join_claim *claim,
                                    uint64_t member_lsn)
{
    const bool second = judge->row.version == 2;
    struct access_invitation invite = {.at_ms = claim->at_ms, .second = second};
    enum msy_access_why why = MSY_ACCESS_UNINVITED;
    meshsync_status status = (second ? access_all : access_ever)(
        judge->txn, judge->space, "invite", claim->invite, access_see_invite, &invite);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (invite.good) {
        bool proven = msy_ticket_check_once(judge->verified, judge->row.id, claim->invite,
                                            claim->device, claim->proof);
        why = proven ? MSY_ACCESS_INVITED : MSY_ACCESS_UNPROVEN;
    } else if (invite.lsn != 0) {
        why = MSY_ACCESS_LATE;
    }
    if (why > judge->access->why) {
        *judge->access =
            (struct msy_access){.member = why == MSY_ACCESS_INVITED,
                                .actions = why == MSY_ACCESS_INVITED ? MSY_ACTIONS_ALL : 0,
                                .level = MSY_FOLD_LEVEL_OTHERS,
                                .why = why,
                                .member_lsn = member_lsn,
                                .invite_lsn = invite.lsn};
    }
    return MESHSYNC_OK;
}

static meshsync_status access_see_member(void *user, const struct access_value *value, bool *stop)
{
    struct access_judge *judge = (struct access_judge *)user;
    uint8_t invite[32];
    uint8_t proof[64];
    uint8_t author[32];
    uint64_t hlc = 0;
    uint64_t at_ms = 0;
    if (!msy_access_read_member(value->array, invite, proof)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_control_stamp(judge->txn, value->lsn, &hlc);
    if (status == MESHSYNC_OK && (value->past || judge->row.version == 2)) {
        status = msy_access_author(judge->txn, judge->space, value->lsn, author, &at_ms);
        if (status == MESHSYNC_OK && memcmp(author, judge->device, sizeof author) != 0) {
            return MESHSYNC_OK; /* A device joins by a record of its own. */
        }
    }
    if (status == MESHSYNC_OK) {
        const struct msy_join_claim claim = {
            .device = judge->device, .invite = invite, .proof = proof, .at_ms = hlc >> 16};
        status = access_claim(judge, &claim, value->lsn);
    }
    *stop = judge->access->why == MSY_ACCESS_INVITED;
    return status;
}

/* ---- Questions ---- */

meshsync_status msy_access_row(struct msy_store_txn *txn, uint32_t space,
                               struct msy_space_row_descriptor *row)
{
    uint8_t key[5];
    meshsync_bytes value;
    meshsync_status status = msy_store_get(
        txn, MSY_TABLE_SPACES, msy_key_space(key, space, MSY_SPACE_ROW_DESCRIPTOR), &value);
    return status == MESHSYNC_OK ? msy_space_row_read(value, row) : status;
}

/* By the member records of a device alone. */
static meshsync_status access_records(struct access_judge *judge)
{
    *judge->access =
        (struct msy_access){.why = MSY_ACCESS_STRANGER, .level = MSY_FOLD_LEVEL_OTHERS};
    if (memcmp(judge->row.founder, judge->device, sizeof judge->row.founder) == 0) {
        *judge->access = (struct msy_access){
            .member = true, .actions = MSY_ACTIONS_ALL, .level = 1, .why = MSY_ACCESS_FOUNDER};
        return MESHSYNC_OK;
    }
    return (judge->row.version == 2 ? access_all : access_ever)(
        judge->txn, judge->space, "member", judge->device, access_see_member, judge);
}

/* What the fold does not know is said by the member records; it knows better who is in. */
static meshsync_status access_judged(struct access_judge *records, struct msy_judge *judge)
{
    msy_judge_why(judge, records->device, records->access);
    if (records->access->why != MSY_ACCESS_STRANGER) {
        return MESHSYNC_OK;
    }
    meshsync_status status = access_records(records);
    if (records->access->member) {
        records->access->member = false;
        records->access->actions = 0;
        records->access->why = MSY_ACCESS_CLOSED;
    }
    return status;
}

meshsync_status msy_access_may_by(struct msy_store_txn *txn, uint32_t space,
                                  const uint8_t device[32], struct msy_verified *verified,
                                  struct msy_judge *judge, struct msy_access *access)
{
    struct access_judge records = {
        .txn = txn, .space = space, .device = device, .verified = verified, .access = access};
    struct msy_judge *made = NULL;
    struct msy_alloc alloc;
    *access = (struct msy_access){.why = MSY_ACCESS_STRANGER};
    msy_alloc_init(&alloc, NULL, NULL, 0);
    meshsync_status status = msy_access_row(txn, space, &records.row);
    if (status == MESHSYNC_OK && records.row.version == 2 && judge == NULL) {
        status = msy_judge_new(&alloc, txn, space, verified, NULL, &made);
        judge = made;
    }
    if (status == MESHSYNC_OK) {
        status = judge != NULL ? access_judged(&records, judge) : access_records(&records);
    }
    msy_judge_free(made);
    msy_wipe(&records.row, sizeof records.row); /* It may hold the secret of an invitation. */
    return status;
}

meshsync_status msy_access_may(struct msy_store_txn *txn, uint32_t space, const uint8_t device[32],
                               struct msy_verified *verified, struct msy_access *access)
{
    return msy_access_may_by(txn, space, device, verified, NULL, access);
}

/* Was anything ever written about a device, by an administrator or whoever says that he is one? */
static meshsync_status access_spoken_of(struct msy_store_txn *txn, uint32_t space,
                                        const uint8_t device[32], bool *spoken)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint8_t key[MSY_KEY_BYTES_MAX];
    size_t len = 0;
    uint32_t number = 0;
    meshsync_bytes value;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name("access")); /* Both have room. */
    (void)msy_path_append(path, &len, sizeof path, msy_bytes(device, 32));
    meshsync_status status = msy_control_number(txn, space, msy_bytes(NULL, 0), &number);
    if (status == MESHSYNC_OK) {
        status = msy_store_get(txn, MSY_TABLE_STATE,
                               msy_key_state(key, space, number, msy_bytes(path, len)), &value);
    }
    *spoken = status == MESHSYNC_OK;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_access_admits(struct msy_store_txn *txn, uint32_t space,
                                  const uint8_t device[32], struct msy_verified *verified,
                                  bool *admits)
{
    struct msy_access access;
    struct msy_access_terms terms;
    struct access_judge records = {
        .txn = txn, .space = space, .device = device, .verified = verified, .access = &access};
    *admits = false;
    meshsync_status status = msy_access_row(txn, space, &records.row);
    const bool second = records.row.version == 2;
    if (status == MESHSYNC_OK) {
        status = access_records(&records);
        *admits = access.member;
    }
    msy_wipe(&records.row, sizeof records.row);
    if (status == MESHSYNC_OK && second && !*admits) {
        status = access_spoken_of(txn, space, device, admits);
    }
    if (status == MESHSYNC_OK && second && !*admits) {
        status = msy_access_terms(txn, space, &terms);
        *admits = terms.terms.has_recovery &&
                  memcmp(terms.terms.recovery, device, sizeof terms.terms.recovery) == 0;
    }
    return status;
}

meshsync_status msy_access_may_join(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_join_claim *claim,
                                    struct msy_verified *verified, bool *may)
{
    struct msy_access access = {.why = MSY_ACCESS_STRANGER};
    struct access_judge judge = {.txn = txn,
                                 .space = space,
                                 .device = claim->device,
                                 .verified = verified,
                                 .access = &access};
    meshsync_status status = msy_access_row(txn, space, &judge.row);
    if (status == MESHSYNC_OK) {
        status = access_claim(&judge, claim, 0);
    }
    msy_wipe(&judge.row, sizeof judge.row);
    *may = access.why == MSY_ACCESS_INVITED;
    return status;
}

/* ---- Lists ---- */

/* The next device with a record of this word, but the founder. */
static meshsync_status access_next_record(struct msy_store_txn *txn, uint32_t space,
                                          const char *word, const uint8_t founder[32],
                                          uint8_t device[32])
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
    (void)msy_path_append(path, &len, sizeof path, msy_key_name(word));
    row.prefix = msy_key_state(prefix, space, number, msy_bytes(path, len));
    (void)msy_path_append(path, &len, sizeof path, msy_bytes(device, 32));
    row.from = msy_key_state(from, space, number, msy_bytes(path, len));
    while (msy_store_each(&row)) {
        meshsync_bytes rest =
            msy_bytes(row.key.data + row.prefix.len, row.key.len - row.prefix.len);
        meshsync_bytes part;
        if (!msy_path_next(&rest, scratch, &part) || rest.len != 0 || part.len != 32 ||
            memcmp(part.data, device, 32) == 0 || memcmp(part.data, founder, 32) == 0) {
            continue;
        }
        memcpy(device, part.data, 32);
        found = true;
        row.status = MESHSYNC_E_END;
    }
    return row.status == MESHSYNC_OK && !found ? MESHSYNC_E_END : row.status;
}

/* In version 2 devices have no member record that an administrator let in, and the recovery key. */
static meshsync_status access_next_decided(struct msy_store_txn *txn, uint32_t space,
                                           const uint8_t founder[32], const uint8_t after[32],
                                           uint8_t device[32], bool *found)
{
    struct msy_access_terms terms;
    uint8_t other[32];
    memcpy(other, after, sizeof other);
    meshsync_status status = access_next_record(txn, space, "access", founder, other);
    if (status == MESHSYNC_OK && (!*found || memcmp(other, device, sizeof other) < 0)) {
        memcpy(device, other, sizeof other);
        *found = true;
    }
    if (status == MESHSYNC_OK || status == MESHSYNC_E_END) {
        status = msy_access_terms(txn, space, &terms);
    }
    if (status == MESHSYNC_OK && terms.terms.has_recovery &&
        memcmp(terms.terms.recovery, after, sizeof other) > 0 &&
        (!*found || memcmp(terms.terms.recovery, device, sizeof other) < 0)) {
        memcpy(device, terms.terms.recovery, sizeof other);
        *found = true;
    }
    return status;
}

meshsync_status msy_access_next(struct msy_store_txn *txn, uint32_t space, uint8_t device[32])
{
    static const uint8_t none[32];
    struct msy_space_row_descriptor row;
    uint8_t founder[32];
    uint8_t after[32];
    meshsync_status status = msy_access_row(txn, space, &row);
    const bool second = status == MESHSYNC_OK && row.version == 2;
    memcpy(founder, row.founder, sizeof founder);
    msy_wipe(&row, sizeof row);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (memcmp(device, none, sizeof none) == 0) {
        memcpy(device, founder, sizeof founder);
        return MESHSYNC_OK;
    }
    if (memcmp(device, founder, sizeof founder) == 0) {
        memset(device, 0, sizeof founder);
    }
    memcpy(after, device, sizeof after);
    status = access_next_record(txn, space, "member", founder, device);
    bool found = status == MESHSYNC_OK;
    if (second && (found || status == MESHSYNC_E_END)) {
        status = access_next_decided(txn, space, founder, after, device, &found);
        status = status == MESHSYNC_OK && !found ? MESHSYNC_E_END : status;
    }
    return status;
}

static meshsync_status access_see_genesis(void *user, const struct access_value *value, bool *stop)
{
    *(uint64_t *)user = value->lsn;
    *stop = true;
    return MESHSYNC_OK;
}

meshsync_status msy_access_genesis(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn)
{
    *lsn = 0;
    return access_each(txn, space, "genesis", NULL, access_see_genesis, lsn);
}

struct access_founding {
    uint8_t nonce[MSY_TERMS_NONCE_BYTES];
    struct msy_access_terms *found;
};

/* [1, founder, nonce, terms]. Terms that the nonce is not a hash of are none: anybody may have
 * written them. */
static meshsync_status access_see_terms(void *user, const struct access_value *value, bool *stop)
{
    struct access_founding *founding = (struct access_founding *)user;
    struct msy_access_terms *found = founding->found;
    struct msy_cursor cursor;
    meshsync_bytes terms = {NULL, 0};
    uint8_t nonce[MSY_TERMS_NONCE_BYTES];
    uint32_t count = 0;
    found->version = found->version == 0 ? 1 : found->version;
    msy_cursor_init(&cursor, value->array);
    if (!msy_mp_array(&cursor, &count) || count < 4) {
        return MESHSYNC_OK;
    }
    for (uint32_t i = 0; i < 3; i++) {
        (void)msy_mp_raw(&cursor, &terms); /* Without these the last fails, too. */
    }
    if (!msy_mp_bin(&cursor, &terms)) {
        return MESHSYNC_OK;
    }
    msy_terms_nonce(terms, nonce);
    if (memcmp(nonce, founding->nonce, sizeof nonce) == 0 && msy_terms_read(terms, &found->terms)) {
        found->version = 2;
        *stop = true;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_access_terms(struct msy_store_txn *txn, uint32_t space,
                                 struct msy_access_terms *found)
{
    struct msy_space_row_descriptor row;
    struct access_founding founding = {.found = found};
    memset(found, 0, sizeof *found);
    meshsync_status status = msy_access_row(txn, space, &row);
    memcpy(founding.nonce, row.nonce, sizeof founding.nonce);
    msy_wipe(&row, sizeof row);
    return status == MESHSYNC_OK
               ? access_all(txn, space, "genesis", NULL, access_see_terms, &founding)
               : status;
}

struct access_upgrade {
    struct msy_store_txn *txn;
    uint32_t space;
    const uint8_t *founder;
    bool *upgraded;
};

static meshsync_status access_see_upgrade(void *user, const struct access_value *value, bool *stop)
{
    const struct access_upgrade *at = (const struct access_upgrade *)user;
    uint8_t author[32];
    uint64_t at_ms = 0;
    meshsync_status status = msy_access_author(at->txn, at->space, value->lsn, author, &at_ms);
    *at->upgraded = status == MESHSYNC_OK && memcmp(author, at->founder, sizeof author) == 0;
    *stop = *at->upgraded;
    return status;
}

meshsync_status msy_access_upgraded(struct msy_store_txn *txn, uint32_t space,
                                    const uint8_t founder[32], bool *upgraded)
{
    struct access_upgrade at = {txn, space, founder, upgraded};
    *upgraded = false;
    return access_all(txn, space, "upgrade", NULL, access_see_upgrade, &at);
}

struct access_totals {
    struct access_founding founding;
    struct access_upgrade upgrade; /* Its answer is that of the whole. */
    msy_access_has_fn has;
    const void *user;
};

static meshsync_status access_see_terms_totals(void *user, const struct access_value *value,
                                               bool *stop)
{
    struct access_totals *at = (struct access_totals *)user;
    meshsync_status status = at->has == NULL || at->has(at->user, value->lsn)
                                 ? access_see_terms(&at->founding, value, stop)
                                 : MESHSYNC_OK;
    *at->upgrade.upgraded = *stop && at->founding.found->terms.totals;
    return status;
}

/* [1, version, 1] */
static meshsync_status access_see_upgrade_totals(void *user, const struct access_value *value,
                                                 bool *stop)
{
    struct access_totals *at = (struct access_totals *)user;
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint64_t number = 0;
    msy_cursor_init(&cursor, value->array);
    bool says = msy_mp_array(&cursor, &count) && count >= 3;
    for (uint32_t i = 0; i < 3 && says; i++) {
        says = msy_mp_uint(&cursor, &number);
    }
    return says && (number & 1) != 0 && (at->has == NULL || at->has(at->user, value->lsn))
               ? access_see_upgrade(&at->upgrade, value, stop)
               : MESHSYNC_OK;
}

meshsync_status msy_access_totals(struct msy_store_txn *txn, uint32_t space, msy_access_has_fn has,
                                  const void *user, bool *totals)
{
    struct msy_space_row_descriptor row;
    struct msy_access_terms terms = {.version = 0};
    struct access_totals at = {.founding = {.found = &terms},
                               .upgrade = {txn, space, row.founder, totals},
                               .has = has,
                               .user = user};
    *totals = false;
    meshsync_status status = msy_access_row(txn, space, &row);
    if (status == MESHSYNC_OK && row.version == 2) {
        memcpy(at.founding.nonce, row.nonce, sizeof at.founding.nonce);
        status = access_all(txn, space, "genesis", NULL, access_see_terms_totals, &at);
        if (status == MESHSYNC_OK && !*totals) {
            status = access_all(txn, space, "upgrade", NULL, access_see_upgrade_totals, &at);
        }
    }
    msy_wipe(&row, sizeof row);
    return status;
}

/* A separate function, because a header takes most of the stack that one frame may use. */
static meshsync_status access_origin(struct msy_store_txn *txn, uint64_t lsn,
                                     struct msy_actor *actor, uint64_t *hlc)
{
    struct msy_record record;
    struct msy_change_header header;
    meshsync_status status = msy_history_record(txn, lsn, &record);
    if (status == MESHSYNC_OK) {
        status = msy_store_suspect(txn, lsn, msy_control_header(&record, &header));
    }
    if (status == MESHSYNC_OK) {
        *actor = header.actor;
        *hlc = header.hlc;
    }
    return status;
}

meshsync_status msy_access_author(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                  uint8_t device[32], uint64_t *at_ms)
{
    struct msy_actor actor;
    uint64_t hlc = 0;
    meshsync_status status = access_origin(txn, lsn, &actor, &hlc);
    if (status == MESHSYNC_OK) {
        struct msy_epoch epoch;
        status = msy_history_epoch(txn, space, &actor, &epoch);
        if (status == MESHSYNC_OK) {
            memcpy(device, epoch.device, sizeof epoch.device);
            *at_ms = hlc >> 16;
        }
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}
