/* SPDX-License-Identifier: Apache-2.0 */
/* Determines whether a device is a member of a space, from the space's genesis, invitation and
 * member records. For a version 2 space, the result is combined with a permission snapshot
 * (access/permissions_snapshot.h). */
#include "access/membership.h"

#include "access/permissions_snapshot.h"
#include "access/record_encoding.h"
#include "base/limits.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "leaf/leaf.h"
#include "leaf/path_history.h"
#include "log/log.h"
#include "secure/ticket_format.h"
#include "wire/msgpack_check.h"

/* Maximum number of overwritten versions of one member record or invitation to read. The newest
 * versions are read first. */
#define MSY_ACCESS_PAST_MAX 1024

/* ---- Records ---- */

/* Selects the control records to read. */
struct access_at {
    struct msy_store_txn *txn;
    uint32_t space;
    const char *word; /* First path component, which gives the record type. */
    bool all;         /* True to read all overwritten records, ignoring MSY_ACCESS_PAST_MAX. */
};

/* One of the values at a control path. */
struct access_value {
    meshsync_bytes array; /* Content of the MSGPACK value. */
    uint64_t lsn;
    bool past; /* True if read from the log, so possibly overwritten or deleted since. */
};

/* Callback for each value at a control path. Setting *stop ends the iteration. */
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

/* Calls visit() for each value that the change at *lsn wrote to `path`. Then sets *lsn to the LSN
 * of the previous change that wrote to `path`. */
static meshsync_status access_change(struct msy_pathlog *back, meshsync_bytes path, uint64_t *lsn,
                                     access_fn visit, void *user, bool *stop)
{
    struct msy_pathlog_change *found = NULL;
    const struct msy_pathlog_op *ops = NULL;
    uint32_t count = 0;
    struct access_value value = {.lsn = *lsn, .past = true};
    meshsync_status status = msy_pathlog_change(back, *lsn, &found);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *lsn = 0;
    msy_pathlog_ops(found, msy_bytes(NULL, 0), path, &ops, &count);
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK && !*stop; i++) {
        struct msy_pathlog_decoded said;
        msy_pathlog_read(found, &ops[i], &said);
        *lsn = ops[i].before != 0 ? ops[i].before : *lsn;
        if (said.kind == MSY_OP_VALUE && msy_control_array(said.payload, &value.array)) {
            status = visit(user, &value, stop);
        }
    }
    return status;
}

/* Calls visit() for the earlier values at a path. Overwritten records remain valid, because any
 * member can overwrite a record. */
static meshsync_status access_past(const struct access_at *at, meshsync_bytes path, uint64_t lsn,
                                   access_fn visit, void *user)
{
    struct msy_alloc alloc;
    struct msy_pathlog back;
    bool stop = false;
    meshsync_status status = MESHSYNC_OK;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_pathlog_init(&back, &alloc, at->txn, at->space);
    const uint32_t mark = msy_store_mark(at->txn);
    for (uint32_t i = 0;
         (at->all || i < MSY_ACCESS_PAST_MAX) && lsn != 0 && status == MESHSYNC_OK && !stop; i++) {
        msy_store_release(at->txn, mark);
        status = access_change(&back, path, &lsn, visit, user, &stop);
    }
    msy_pathlog_fini(&back);
    return status;
}

/* Calls visit() for each value at the control path at->word/key, or at->word if `key` is NULL. A
 * missing path is not an error. If `ever` is true, overwritten and deleted values are visited
 * too. */
static meshsync_status access_read(const struct access_at *at, const uint8_t key[32], bool ever,
                                   access_fn visit, void *user)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    struct msy_leaf leaf;
    struct msy_alloc alloc;
    bool stop = false;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name(at->word)); /* The path always
                                                                               fits. */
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

/* Calls visit() for every value ever written at a path, however many there are. A limit would be
 * wrong: once a version 2 space accepts a device's changes, it must always accept them. */
static meshsync_status access_all(struct msy_store_txn *txn, uint32_t space, const char *word,
                                  const uint8_t key[32], access_fn visit, void *user)
{
    const struct access_at at = {.txn = txn, .space = space, .word = word, .all = true};
    return access_read(&at, key, true, visit, user);
}

/* ---- Evaluating a join claim ---- */

struct access_invitation {
    uint64_t at_ms;
    uint64_t lsn; /* LSN of the invitation, or 0 if this node does not have it. */
    bool good;    /* True if the invitation was still valid at the time at_ms. */
    bool is_v2;   /* True to also accept invitation records of version 2. */
};

/* Reads an invitation. The version 1 record is [1, role, expires, uses]. */
static meshsync_status access_see_invite(void *user, const struct access_value *value, bool *stop)
{
    struct access_invitation *invite = (struct access_invitation *)user;
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint64_t version = 0;
    uint64_t role = 0;
    uint64_t expires_ms = 0;
    struct msy_decision_invite later;
    bool found = invite->is_v2 && msy_decision_read_invite(value->array, &later);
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

struct access_eval {
    struct msy_store_txn *txn;
    uint32_t space;
    const uint8_t *device;
    struct msy_sig_cache *verified;
    struct msy_space_row_descriptor row;
    struct msy_access *access; /* The most favourable result so far. */
};

/* Evaluates a device's claim to have joined with a ticket. Stores the result in eval->access if it
 * is more favourable to the device than the result already there. */
static meshsync_status access_claim(struct access_eval *eval, const struct msy_join_claim *claim,
                                    uint64_t member_lsn)
{
    const bool is_v2 = eval->row.version >= 2;
    struct access_invitation invite = {.at_ms = claim->at_ms, .is_v2 = is_v2};
    enum msy_access_why why = MSY_ACCESS_UNINVITED;
    meshsync_status status = (is_v2 ? access_all : access_ever)(
        eval->txn, eval->space, "invite", claim->invite, access_see_invite, &invite);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (invite.good) {
        bool proven = msy_ticket_check_cached(eval->verified, eval->row.id, claim->invite,
                                              claim->device, claim->proof);
        why = proven ? MSY_ACCESS_INVITED : MSY_ACCESS_UNPROVEN;
    } else if (invite.lsn != 0) {
        why = MSY_ACCESS_LATE;
    }
    if (why > eval->access->why) {
        *eval->access =
            (struct msy_access){.member = why == MSY_ACCESS_INVITED,
                                .actions = why == MSY_ACCESS_INVITED ? MSY_ACTIONS_ALL : 0,
                                .level = MSY_RULES_LEVEL_OTHERS,
                                .why = why,
                                .member_lsn = member_lsn,
                                .invite_lsn = invite.lsn};
    }
    return MESHSYNC_OK;
}

static meshsync_status access_see_member(void *user, const struct access_value *value, bool *stop)
{
    struct access_eval *eval = (struct access_eval *)user;
    uint8_t invite[32];
    uint8_t proof[64];
    uint8_t author[32];
    uint64_t hlc = 0;
    uint64_t at_ms = 0;
    if (!msy_access_read_member(value->array, invite, proof)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_control_timestamp(eval->txn, value->lsn, &hlc);
    if (status == MESHSYNC_OK && (value->past || eval->row.version >= 2)) {
        status = msy_access_author(eval->txn, eval->space, value->lsn, author, &at_ms);
        if (status == MESHSYNC_OK && memcmp(author, eval->device, sizeof author) != 0) {
            return MESHSYNC_OK; /* Only a member record written by the device itself is valid. */
        }
    }
    if (status == MESHSYNC_OK) {
        const struct msy_join_claim claim = {
            .device = eval->device, .invite = invite, .proof = proof, .at_ms = hlc >> 16};
        status = access_claim(eval, &claim, value->lsn);
    }
    *stop = eval->access->why == MSY_ACCESS_INVITED;
    return status;
}

/* ---- Queries ---- */

meshsync_status msy_access_row(struct msy_store_txn *txn, uint32_t space,
                               struct msy_space_row_descriptor *row)
{
    return msy_space_descriptor(txn, space, row);
}

/* Determines a device's access from its member records alone, ignoring grants and revocations. */
static meshsync_status access_records(struct access_eval *eval)
{
    *eval->access =
        (struct msy_access){.why = MSY_ACCESS_STRANGER, .level = MSY_RULES_LEVEL_OTHERS};
    if (memcmp(eval->row.founder, eval->device, sizeof eval->row.founder) == 0) {
        *eval->access = (struct msy_access){
            .member = true, .actions = MSY_ACTIONS_ALL, .level = 1, .why = MSY_ACCESS_FOUNDER};
        return MESHSYNC_OK;
    }
    return (eval->row.version >= 2 ? access_all : access_ever)(
        eval->txn, eval->space, "member", eval->device, access_see_member, eval);
}

/* Decides membership from the permission snapshot. If the snapshot does not know the device, the
 * device's member records supply the reason for the refusal. */
static meshsync_status access_by_perms(struct access_eval *records, struct msy_perms *perms)
{
    msy_perms_why(perms, records->device, records->access);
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
                                  const uint8_t device[32], struct msy_sig_cache *verified,
                                  struct msy_perms *perms, struct msy_access *access)
{
    struct access_eval records = {
        .txn = txn, .space = space, .device = device, .verified = verified, .access = access};
    struct msy_perms *made = NULL;
    struct msy_alloc alloc;
    *access = (struct msy_access){.why = MSY_ACCESS_STRANGER};
    msy_alloc_init(&alloc, NULL, NULL, 0);
    meshsync_status status = msy_access_row(txn, space, &records.row);
    if (status == MESHSYNC_OK && records.row.version >= 2 && perms == NULL) {
        status = msy_perms_new(&alloc, txn, space, verified, NULL, &made);
        perms = made;
    }
    if (status == MESHSYNC_OK) {
        status = perms != NULL ? access_by_perms(&records, perms) : access_records(&records);
    }
    msy_perms_free(made);
    msy_wipe(&records.row, sizeof records.row); /* The row may hold an invitation's secret. */
    return status;
}

meshsync_status msy_access_may(struct msy_store_txn *txn, uint32_t space, const uint8_t device[32],
                               struct msy_sig_cache *verified, struct msy_access *access)
{
    return msy_access_may_by(txn, space, device, verified, NULL, access);
}

/* Checks whether any device, administrator or not, ever wrote an "access" record about `device`. */
static meshsync_status access_has_decision(struct msy_store_txn *txn, uint32_t space,
                                           const uint8_t device[32], bool *exists)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint8_t key[MSY_KEY_BYTES_MAX];
    size_t len = 0;
    uint32_t number = 0;
    meshsync_bytes value;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name("access")); /* The path always
                                                                               fits. */
    (void)msy_path_append(path, &len, sizeof path, msy_bytes(device, 32));
    meshsync_status status = msy_control_number(txn, space, msy_bytes(NULL, 0), &number);
    if (status == MESHSYNC_OK) {
        status = msy_store_get(txn, MSY_TABLE_STATE,
                               msy_key_state(key, space, number, msy_bytes(path, len)), &value);
    }
    *exists = status == MESHSYNC_OK;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_access_accepts(struct msy_store_txn *txn, uint32_t space,
                                   const uint8_t device[32], struct msy_sig_cache *verified,
                                   bool *admits)
{
    struct msy_access access;
    struct msy_access_terms terms;
    struct access_eval records = {
        .txn = txn, .space = space, .device = device, .verified = verified, .access = &access};
    *admits = false;
    meshsync_status status = msy_access_row(txn, space, &records.row);
    const bool is_v2 = records.row.version >= 2;
    if (status == MESHSYNC_OK) {
        status = access_records(&records);
        *admits = access.member;
    }
    msy_wipe(&records.row, sizeof records.row);
    if (status == MESHSYNC_OK && is_v2 && !*admits) {
        status = access_has_decision(txn, space, device, admits);
    }
    if (status == MESHSYNC_OK && is_v2 && !*admits) {
        status = msy_access_terms(txn, space, &terms);
        *admits = terms.terms.has_recovery &&
                  memcmp(terms.terms.recovery, device, sizeof terms.terms.recovery) == 0;
    }
    return status;
}

meshsync_status msy_access_may_join(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_join_claim *claim,
                                    struct msy_sig_cache *verified, bool *may)
{
    struct msy_access access = {.why = MSY_ACCESS_STRANGER};
    struct access_eval eval = {.txn = txn,
                               .space = space,
                               .device = claim->device,
                               .verified = verified,
                               .access = &access};
    meshsync_status status = msy_access_row(txn, space, &eval.row);
    if (status == MESHSYNC_OK) {
        status = access_claim(&eval, claim, 0);
    }
    msy_wipe(&eval.row, sizeof eval.row);
    *may = access.why == MSY_ACCESS_INVITED;
    return status;
}

/* ---- Lists ---- */

meshsync_status msy_access_next_record(struct msy_store_txn *txn, uint32_t space, const char *word,
                                       const uint8_t except[32], uint8_t device[32])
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
            memcmp(part.data, device, 32) == 0 || memcmp(part.data, except, 32) == 0) {
            continue;
        }
        memcpy(device, part.data, 32);
        found = true;
        row.status = MESHSYNC_E_END;
    }
    return row.status == MESHSYNC_OK && !found ? MESHSYNC_E_END : row.status;
}

/* Finds the first device after `after` that is the recovery key or is named in an access decision.
 * Such devices may have no member record. The device found replaces `device` if its id is smaller,
 * or if *found was false. */
static meshsync_status access_next_decided(struct msy_store_txn *txn, uint32_t space,
                                           const uint8_t founder[32], const uint8_t after[32],
                                           uint8_t device[32], bool *found)
{
    struct msy_access_terms terms;
    uint8_t other[32];
    memcpy(other, after, sizeof other);
    meshsync_status status = msy_access_next_record(txn, space, "access", founder, other);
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
    const bool is_v2 = status == MESHSYNC_OK && row.version >= 2;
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
    status = msy_access_next_record(txn, space, "member", founder, device);
    bool found = status == MESHSYNC_OK;
    if (is_v2 && (found || status == MESHSYNC_E_END)) {
        status = access_next_decided(txn, space, founder, after, device, &found);
        status = status == MESHSYNC_OK && !found ? MESHSYNC_E_END : status;
    }
    return status;
}

meshsync_status msy_access_label(struct msy_store_txn *txn, uint32_t space,
                                 char label[MESHSYNC_NAME_BYTES_MAX + 1])
{
    struct msy_space_row_descriptor row = {.version = 0};
    struct msy_access_terms terms = {.version = 0};
    meshsync_status status = msy_access_row(txn, space, &row);
    if (status == MESHSYNC_OK && row.version >= 2 && row.label[0] == 0) {
        status = msy_access_terms(txn, space, &terms); /* The ticket may have been edited. */
    }
    memcpy(label, terms.version >= 2 ? terms.terms.label : row.label, sizeof row.label);
    msy_wipe(&row, sizeof row);
    return status;
}

meshsync_status msy_access_recipients(struct msy_store_txn *txn, uint32_t space,
                                      struct msy_perms *perms, struct msy_buf *devices)
{
    uint8_t device[32] = {0};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; perms != NULL && status == MESHSYNC_OK; i++) {
        const uint8_t *id = msy_perms_device(perms, i);
        if (id == NULL) {
            return MESHSYNC_OK;
        }
        const struct msy_rules_answer now = msy_perms_now(perms, id);
        if (now.member && now.level != 0) {
            status = msy_buf_append(devices, id, sizeof device);
        }
    }
    while (status == MESHSYNC_OK && (status = msy_access_next(txn, space, device)) == MESHSYNC_OK) {
        struct msy_access access;
        status = msy_access_may(txn, space, device, NULL, &access);
        if (status == MESHSYNC_OK && access.member) {
            status = msy_buf_append(devices, device, sizeof device);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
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

/* Reads a genesis record, [1, founder, nonce, terms]. The terms are the settings fixed at the
 * space's creation. Any device can write this record, so it is ignored unless the hash of the terms
 * equals the space's nonce. */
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
        (void)msy_mp_raw(&cursor, &terms); /* Skip an element. An error here also fails the read
                                              below. */
    }
    if (!msy_mp_bin(&cursor, &terms)) {
        return MESHSYNC_OK;
    }
    msy_terms_nonce(terms, nonce);
    if (memcmp(nonce, founding->nonce, sizeof nonce) == 0 && msy_terms_read(terms, &found->terms)) {
        found->version = msy_terms_version(&found->terms);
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
    uint64_t at_ms; /* The time of the last record. */
};

static meshsync_status access_see_upgrade(void *user, const struct access_value *value, bool *stop)
{
    struct access_upgrade *at = (struct access_upgrade *)user;
    uint8_t author[32];
    meshsync_status status = msy_access_author(at->txn, at->space, value->lsn, author, &at->at_ms);
    *at->upgraded = status == MESHSYNC_OK && memcmp(author, at->founder, sizeof author) == 0;
    *stop = *at->upgraded;
    return status;
}

struct access_version {
    struct access_upgrade upgrade;
    uint32_t *version;
    msy_access_has_fn has;
    const void *user;
    uint64_t cells_ms; /* The time of the first upgrade to version 4, or 0. */
};

static meshsync_status access_see_version(void *user, const struct access_value *value, bool *stop)
{
    struct access_version *at = (struct access_version *)user;
    if (at->has != NULL && !at->has(at->user, value->lsn)) {
        return MESHSYNC_OK;
    }
    const uint32_t version = msy_control_upgrade_version(value->array);
    const meshsync_status status = access_see_upgrade(&at->upgrade, value, stop);
    *at->version = *stop && version > *at->version ? version : *at->version;
    if (*stop && version >= MSY_SPACE_VERSION_CELLS &&
        (at->cells_ms == 0 || at->upgrade.at_ms < at->cells_ms)) {
        at->cells_ms = at->upgrade.at_ms;
    }
    *stop = false;
    return status;
}

meshsync_status msy_access_upgraded(struct msy_store_txn *txn, uint32_t space,
                                    const uint8_t founder[32], msy_access_has_fn has,
                                    const void *user, uint32_t *version)
{
    bool upgraded = false;
    struct access_version at = {{txn, space, founder, &upgraded, 0}, version, has, user, 0};
    *version = 0;
    return access_all(txn, space, "upgrade", NULL, access_see_version, &at);
}

meshsync_status msy_access_cells_since(struct msy_store_txn *txn, uint32_t space, uint64_t *ms)
{
    struct msy_space_row_descriptor row = {.version = 0};
    bool upgraded = false;
    uint32_t version = 0;
    struct access_version at = {{txn, space, row.founder, &upgraded, 0}, &version, NULL, NULL, 0};
    meshsync_status status = msy_access_row(txn, space, &row);
    if (status == MESHSYNC_OK && row.version >= MSY_SPACE_VERSION_CELLS) {
        status = access_all(txn, space, "upgrade", NULL, access_see_version, &at);
    }
    *ms = row.version >= MSY_SPACE_VERSION_CELLS ? at.cells_ms : UINT64_MAX;
    msy_wipe(&row, sizeof row);
    return status;
}

struct access_totals {
    struct access_founding founding;
    struct access_upgrade upgrade; /* upgrade.upgraded receives the overall result. */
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

/* Reads an upgrade record, [1, version, flags]. Flag 1 enables counter totals. */
static meshsync_status access_see_upgrade_totals(void *user, const struct access_value *value,
                                                 bool *stop)
{
    struct access_totals *at = (struct access_totals *)user;
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint64_t number = 0;
    msy_cursor_init(&cursor, value->array);
    bool valid = msy_mp_array(&cursor, &count) && count >= 3;
    for (uint32_t i = 0; i < 3 && valid; i++) {
        valid = msy_mp_uint(&cursor, &number);
    }
    return valid && (number & 1) != 0 && (at->has == NULL || at->has(at->user, value->lsn))
               ? access_see_upgrade(&at->upgrade, value, stop)
               : MESHSYNC_OK;
}

meshsync_status msy_access_totals(struct msy_store_txn *txn, uint32_t space, msy_access_has_fn has,
                                  const void *user, bool *totals)
{
    struct msy_space_row_descriptor row;
    struct msy_access_terms terms = {.version = 0};
    struct access_totals at = {.founding = {.found = &terms},
                               .upgrade = {txn, space, row.founder, totals, 0},
                               .has = has,
                               .user = user};
    *totals = false;
    meshsync_status status = msy_access_row(txn, space, &row);
    if (status == MESHSYNC_OK && row.version >= 2) {
        memcpy(at.founding.nonce, row.nonce, sizeof at.founding.nonce);
        status = access_all(txn, space, "genesis", NULL, access_see_terms_totals, &at);
        if (status == MESHSYNC_OK && !*totals) {
            status = access_all(txn, space, "upgrade", NULL, access_see_upgrade_totals, &at);
        }
    }
    msy_wipe(&row, sizeof row);
    return status;
}

/* Gets the actor and timestamp of a change. This is a separate function because a change header
 * takes up most of the size limit for a stack frame. */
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

struct access_rotation {
    struct msy_store_txn *txn;
    uint32_t space;
    uint8_t *device;
    bool found;
};

/* The old key writes the member record of its successor, which signs the old key in element 5. */
static meshsync_status access_see_rotation(void *user, const struct access_value *value, bool *stop)
{
    struct access_rotation *at = (struct access_rotation *)user;
    struct msy_space_row_descriptor row;
    struct msy_cursor cursor;
    meshsync_bytes skipped;
    uint8_t author[32];
    uint8_t proof[MSY_SIGN_BYTES];
    uint64_t at_ms = 0;
    uint32_t count = 0;
    msy_cursor_init(&cursor, value->array);
    bool good = msy_mp_array(&cursor, &count) && count > 5;
    for (uint32_t i = 0; good && i < 5; i++) {
        good = msy_mp_raw(&cursor, &skipped);
    }
    if (!good || !msy_mp_bin_copy(&cursor, proof, sizeof proof)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_access_author(at->txn, at->space, value->lsn, author, &at_ms);
    status = status == MESHSYNC_OK ? msy_access_row(at->txn, at->space, &row) : status;
    at->found = *stop =
        status == MESHSYNC_OK && msy_ticket_check(row.id, at->device, author, proof);
    if (at->found) {
        memcpy(at->device, author, sizeof author);
    }
    msy_wipe(&row, sizeof row);
    return status;
}

meshsync_status msy_access_previous(struct msy_store_txn *txn, uint32_t space, uint8_t device[32])
{
    struct access_rotation at = {.txn = txn, .space = space, .device = device};
    const meshsync_status status =
        access_ever(txn, space, "member", device, access_see_rotation, &at);
    return status == MESHSYNC_OK && !at.found ? MESHSYNC_E_END : status;
}
