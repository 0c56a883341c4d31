/* SPDX-License-Identifier: Apache-2.0 */
#include "access/query.h"

#include "access/access.h"
#include "base/array.h"
#include "base/path.h"
#include "clock/vector.h"
#include "leaf/control.h"
#include "leaf/leaf.h"
#include "leaf/path_history.h"
#include "secure/ticket.h"
#include "wire/msgpack_check.h"
#include "wire/value.h"

enum { RULING_RECORD_BYTES_MAX = 1 << 22 }; /* A decision that names as many changes as it may. */

void msy_ruling_init(struct msy_ruling *ruling, struct msy_alloc *alloc)
{
    memset(ruling, 0, sizeof *ruling);
    ruling->alloc = alloc;
}

void msy_ruling_fini(struct msy_ruling *ruling)
{
    msy_free(ruling->alloc, ruling->from, ruling->from_cap * sizeof *ruling->from);
    msy_ruling_init(ruling, ruling->alloc);
}

static meshsync_status ruling_add(struct msy_ruling *ruling, const struct msy_tip *tip)
{
    if (!msy_array_grow(ruling->alloc, &ruling->from, &ruling->from_cap, ruling->from_count + 1,
                        sizeof *ruling->from)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    ruling->from[ruling->from_count] = *tip;
    ruling->from_count += 1;
    return MESHSYNC_OK;
}

/* ---- The last changes of a device ---- */

/* The change of an actor with this number. */
static meshsync_status ruling_tip(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_actor *actor, uint64_t seq, struct msy_tip *tip,
                                  uint64_t *hlc)
{
    struct msy_record record;
    uint64_t lsn = 0;
    *tip = (struct msy_tip){.actor = *actor, .seq = seq};
    meshsync_status status = msy_history_find(txn, space, actor, seq, NULL, &lsn);
    if (status == MESHSYNC_OK) {
        status = msy_history_record(txn, lsn, &record);
    }
    if (status == MESHSYNC_OK) {
        memcpy(tip->hash, record.hash, sizeof tip->hash);
        status = msy_control_stamp(txn, lsn, hlc);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* Goes back from the end of a chain to its last change that is not stamped later; seq 0: there is
 * none. Stamps ascend along a chain. */
static meshsync_status ruling_before(struct msy_store_txn *txn, uint32_t space, uint64_t hlc_max,
                                     struct msy_tip *tip)
{
    for (;;) {
        struct msy_epoch epoch;
        struct msy_tip middle;
        uint64_t hlc = 0;
        uint64_t good = 0;
        uint64_t far = tip->seq;
        meshsync_status status = ruling_tip(txn, space, &tip->actor, far, tip, &hlc);
        if (status != MESHSYNC_OK || hlc <= hlc_max) {
            return status;
        }
        while (far - good > 1 && status == MESHSYNC_OK) {
            status = ruling_tip(txn, space, &tip->actor, good + (far - good) / 2, &middle, &hlc);
            good = hlc <= hlc_max ? middle.seq : good;
            far = hlc <= hlc_max ? far : middle.seq;
        }
        if (status == MESHSYNC_OK && good > 0) {
            return ruling_tip(txn, space, &tip->actor, good, tip, &hlc);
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

/* Goes back from the end of a chain to the last change at which its device was in; seq 0: there is
 * none. */
static meshsync_status ruling_in(struct msy_store_txn *txn, uint32_t space, struct msy_judge *judge,
                                 const uint8_t device[32], struct msy_tip *tip)
{
    while (tip->seq > 0 && !msy_judge_at(judge, device, &tip->actor, tip->seq).member) {
        struct msy_epoch epoch;
        meshsync_status status = msy_history_epoch(txn, space, &tip->actor, &epoch);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
        }
        tip->seq = msy_judge_cut(judge, device, &tip->actor, tip->seq);
        if (tip->seq < epoch.first_seq) {
            *tip = epoch.has_predecessor ? epoch.predecessor : (struct msy_tip){.seq = 0};
        }
    }
    return MESHSYNC_OK;
}

/* What is stamped by a clock that was ahead is no cause of the next change, so its cut ends before
 * that. */
meshsync_status msy_ruling_from(struct msy_ruling *ruling, struct msy_store_txn *txn,
                                uint32_t space, struct msy_judge *judge, const uint8_t device[32])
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
    if (judge != NULL) {
        msy_judge_why(judge, device, &now);
    }
    ruling->from_count = 0;
    msy_vector_init(&chains, ruling->alloc);
    status = msy_history_tips(txn, MSY_TABLE_CLOCK, space, &chains);
    for (uint32_t i = 0; i < chains.count && status == MESHSYNC_OK; i++) {
        struct msy_tip tip = chains.tips[i];
        struct msy_epoch epoch;
        status = msy_history_epoch(txn, space, &tip.actor, &epoch);
        if (status != MESHSYNC_OK || memcmp(epoch.device, device, sizeof epoch.device) != 0) {
            continue;
        }
        if (now.why == MSY_ACCESS_REMOVED) {
            status = ruling_in(txn, space, judge, device, &tip);
        }
        if (status == MESHSYNC_OK && tip.seq > 0) {
            status = ruling_before(txn, space, hlc_max, &tip);
        }
        if (status == MESHSYNC_OK && tip.seq > 0) { /* Changes know no other names. */
            status = msy_history_actor(txn, space, &tip.actor, &tip.actor);
        }
        if (status == MESHSYNC_OK && tip.seq > 0) {
            status = ruling_add(ruling, &tip);
        }
    }
    msy_vector_fini(&chains);
    return status;
}

/* ---- All that was ever written at a path ---- */

/* The path of a control record: a word and a key. */
struct ruling_path {
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
    size_t len;
};

static meshsync_bytes ruling_path(struct ruling_path *path, const char *word, const uint8_t key[32])
{
    path->len = 0; /* Both have room. */
    (void)msy_path_append(path->bytes, &path->len, sizeof path->bytes, msy_key_name(word));
    (void)msy_path_append(path->bytes, &path->len, sizeof path->bytes, msy_bytes(key, 32));
    return msy_bytes(path->bytes, path->len);
}

/* Is told of each op that has a value, the newest first. */
typedef meshsync_status (*ruling_fn)(void *user, const struct msy_back_change *change,
                                     const struct msy_back_op *op, meshsync_bytes payload);

static meshsync_status ruling_ever(struct msy_back *back, meshsync_bytes path, uint64_t lsn,
                                   ruling_fn visit, void *user)
{
    meshsync_status status = MESHSYNC_OK;
    while (lsn != 0 && status == MESHSYNC_OK) { /* Each change names an earlier one. */
        struct msy_back_change *change = NULL;
        const struct msy_back_op *ops = NULL;
        uint32_t count = 0;
        status = msy_back_change(back, lsn, &change);
        if (status != MESHSYNC_OK) {
            return status;
        }
        lsn = 0;
        msy_back_ops(change, msy_bytes(NULL, 0), path, &ops, &count);
        for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            struct msy_back_said said;
            msy_back_read(change, &ops[i], &said);
            lsn = ops[i].before != 0 ? ops[i].before : lsn;
            if (said.kind == MSY_OP_VALUE) {
                status = visit(user, change, &ops[i], said.payload);
            }
        }
    }
    return status;
}

static meshsync_status ruling_each(struct msy_store_txn *txn, uint32_t space, meshsync_bytes path,
                                   ruling_fn visit, void *user)
{
    struct msy_alloc alloc;
    struct msy_back back;
    struct msy_leaf leaf;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_leaf_init(&leaf, &alloc);
    msy_back_init(&back, &alloc, txn, space);
    meshsync_status status = msy_control_leaf(txn, space, path, &leaf);
    if (status == MESHSYNC_OK) {
        status = ruling_ever(&back, path, leaf.last_lsn, visit, user);
    }
    msy_back_fini(&back);
    msy_leaf_fini(&leaf);
    return status;
}

static meshsync_status ruling_kill(void *user, const struct msy_back_change *change,
                                   const struct msy_back_op *op, meshsync_bytes payload)
{
    const struct msy_ref ref = msy_back_ref(change);
    (void)payload;
    msy_builder_kill((struct msy_change_builder *)user, &ref, op->index);
    return MESHSYNC_OK;
}

meshsync_status msy_ruling_replace(struct msy_store_txn *txn, uint32_t space,
                                   const uint8_t device[32], struct msy_change_builder *builder)
{
    struct ruling_path path;
    meshsync_status status =
        ruling_each(txn, space, ruling_path(&path, "access", device), ruling_kill, builder);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

struct ruling_past_look {
    uint64_t lsn;
    struct msy_ruling_past *found; /* Its lsn is 0 until there is one. */
};

static meshsync_status ruling_see_past(void *user, const struct msy_back_change *change,
                                       const struct msy_back_op *op, meshsync_bytes payload)
{
    const struct ruling_past_look *look = (const struct ruling_past_look *)user;
    struct msy_decision decision;
    meshsync_bytes array;
    (void)op;
    if (look->found->lsn == 0 && (look->lsn == 0 || change->lsn < look->lsn) &&
        msy_control_array(payload, &array) && msy_decision_read(array, &decision)) {
        *look->found = (struct msy_ruling_past){.lsn = change->lsn,
                                                .out = decision.out,
                                                .actions = decision.actions,
                                                .level = decision.level};
    }
    return MESHSYNC_OK;
}

meshsync_status msy_ruling_before(struct msy_store_txn *txn, uint32_t space,
                                  const uint8_t device[32], uint64_t lsn,
                                  struct msy_ruling_past *past)
{
    struct ruling_path path;
    struct ruling_past_look look = {.lsn = lsn, .found = past};
    memset(past, 0, sizeof *past);
    meshsync_status status =
        ruling_each(txn, space, ruling_path(&path, "access", device), ruling_see_past, &look);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return past->lsn != 0 ? msy_access_author(txn, space, past->lsn, past->author, &past->at_ms)
                          : MESHSYNC_E_NOT_FOUND;
}

struct ruling_look {
    struct msy_store_txn *txn;
    uint32_t space;
    struct msy_ruling_invite *found;
};

/* [1, role, expires, uses] gives all that its author has. */
static bool ruling_read_invite(meshsync_bytes payload, struct msy_decision_invite *invite)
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

/* The oldest comes last, and says who made it. */
static meshsync_status ruling_see_invite(void *user, const struct msy_back_change *change,
                                         const struct msy_back_op *op, meshsync_bytes payload)
{
    const struct ruling_look *look = (const struct ruling_look *)user;
    struct msy_ruling_invite *found = look->found;
    struct msy_decision_invite invite;
    uint8_t author[32];
    uint64_t at_ms = 0;
    (void)op;
    if (!ruling_read_invite(payload, &invite)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_access_author(look->txn, look->space, change->lsn, author, &at_ms);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool same = found->lsn != 0 && memcmp(author, found->author, sizeof author) == 0;
    const uint64_t later_ms = same ? found->expires_ms : 0;
    *found = (struct msy_ruling_invite){.made_ms = at_ms,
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

meshsync_status msy_ruling_invite(struct msy_store_txn *txn, uint32_t space, const uint8_t key[32],
                                  struct msy_ruling_invite *invite)
{
    struct ruling_path path;
    struct ruling_look look = {.txn = txn, .space = space, .found = invite};
    memset(invite, 0, sizeof *invite);
    meshsync_status status =
        ruling_each(txn, space, ruling_path(&path, "invite", key), ruling_see_invite, &look);
    return status == MESHSYNC_OK && invite->lsn == 0 ? MESHSYNC_E_NOT_FOUND : status;
}

/* ---- How a device came in ---- */

/* Any member can write over these records, or delete them. So all count that were ever written. */

/* The oldest comes last, and says by which invitation. */
static meshsync_status ruling_see_decision(void *user, const struct msy_back_change *change,
                                           const struct msy_back_op *op, meshsync_bytes payload)
{
    struct msy_ruling *ruling = (struct msy_ruling *)user;
    struct msy_decision decision;
    meshsync_bytes array;
    (void)change;
    (void)op;
    if (!msy_control_array(payload, &array) || !msy_decision_read(array, &decision)) {
        return MESHSYNC_OK;
    }
    ruling->decisions_count += 1;
    if (decision.has_invite) {
        ruling->has_invite = true;
        ruling->own = decision.own;
        memcpy(ruling->invite, decision.invite, sizeof ruling->invite);
    }
    return MESHSYNC_OK;
}

static meshsync_status ruling_decisions(struct msy_ruling *ruling, struct msy_store_txn *txn,
                                        uint32_t space, const uint8_t device[32])
{
    struct ruling_path path;
    msy_ruling_fini(ruling);
    meshsync_status status =
        ruling_each(txn, space, ruling_path(&path, "access", device), ruling_see_decision, ruling);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* The last member record that a device wrote itself, with a good proof. */
struct ruling_member {
    struct msy_store_txn *txn;
    uint32_t space;
    const uint8_t *device;
    const uint8_t *wanted; /* NULL, or an invitation: a record under it goes before all others. */
    uint8_t id[MESHSYNC_SPACE_ID_BYTES];
    uint8_t invite[32];
    uint64_t at_ms;
    bool found;
};

static meshsync_status ruling_see_member(void *user, const struct msy_back_change *change,
                                         const struct msy_back_op *op, meshsync_bytes payload)
{
    struct ruling_member *member = (struct ruling_member *)user;
    uint8_t invite[32];
    uint8_t author[32];
    uint8_t proof[64];
    uint64_t at_ms = 0;
    meshsync_bytes array;
    (void)op;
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

static meshsync_status ruling_member(struct ruling_member *member)
{
    struct ruling_path path;
    struct msy_space_row_descriptor row;
    meshsync_status status = msy_access_row(member->txn, member->space, &row);
    if (status == MESHSYNC_OK) {
        memcpy(member->id, row.id, sizeof member->id);
        status =
            ruling_each(member->txn, member->space, ruling_path(&path, "member", member->device),
                        ruling_see_member, member);
    }
    msy_wipe(&row, sizeof row);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* A decision is believed about the invitation only if the device has proved that it had it. */
meshsync_status msy_ruling_read(struct msy_ruling *ruling, struct msy_store_txn *txn,
                                uint32_t space, const uint8_t device[32])
{
    struct ruling_member member = {.txn = txn, .space = space, .device = device};
    meshsync_status status = ruling_decisions(ruling, txn, space, device);
    member.wanted = ruling->has_invite ? ruling->invite : NULL;
    if (status == MESHSYNC_OK) {
        status = ruling_member(&member);
    }
    ruling->own = ruling->own && memcmp(ruling->invite, member.invite, sizeof member.invite) == 0;
    ruling->has_invite = status == MESHSYNC_OK && member.found;
    ruling->joined_ms = member.at_ms;
    memcpy(ruling->invite, member.invite, sizeof ruling->invite);
    return status;
}

meshsync_status msy_ruling_coming(struct msy_store_txn *txn, uint32_t space,
                                  const uint8_t device[32], struct msy_ruling_coming *coming)
{
    struct msy_alloc alloc;
    struct msy_ruling ruling;
    struct msy_ruling_invite invite;
    memset(coming, 0, sizeof *coming);
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_ruling_init(&ruling, &alloc);
    meshsync_status status = msy_ruling_read(&ruling, txn, space, device);
    coming->joined_ms = ruling.joined_ms;
    if (ruling.has_invite) {
        status = msy_ruling_invite(txn, space, ruling.invite, &invite);
    }
    if (ruling.has_invite && status == MESHSYNC_OK) {
        memcpy(coming->inviter, invite.author, sizeof coming->inviter);
        coming->invited_ms = invite.made_ms;
    }
    msy_ruling_fini(&ruling);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status ruling_see_place(void *user, const struct msy_back_change *change,
                                        const struct msy_back_op *op, meshsync_bytes payload)
{
    (void)op;
    (void)payload;
    *(uint64_t *)user = change->lsn;
    return MESHSYNC_OK;
}

meshsync_status msy_ruling_first_seen(struct msy_store_txn *txn, uint32_t space,
                                      const uint8_t device[32], uint64_t *lsn)
{
    struct ruling_path path;
    *lsn = 0;
    meshsync_status status =
        ruling_each(txn, space, ruling_path(&path, "member", device), ruling_see_place, lsn);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_ruling_next(struct msy_store_txn *txn, uint32_t space, const char *word,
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
    (void)msy_path_append(path, &len, sizeof path, msy_key_name(word)); /* Both have room. */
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

meshsync_status msy_ruling_put(struct msy_ruling *ruling, const uint8_t device[32],
                               struct msy_decision decision, struct msy_request *request)
{
    struct ruling_path path;
    struct msy_buf items;
    struct msy_buf array;
    decision.own = ruling->own;
    decision.has_invite = ruling->has_invite;
    memcpy(decision.invite, ruling->invite, sizeof decision.invite);
    msy_buf_init(&items, ruling->alloc, RULING_RECORD_BYTES_MAX);
    msy_buf_init(&array, ruling->alloc, RULING_RECORD_BYTES_MAX);
    meshsync_status status =
        msy_decision_tips(ruling->from, ruling->from_count, &items, &decision.from);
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
                                          .path = ruling_path(&path, "access", device),
                                          .payload = msy_buf_bytes(&items)};
        status = msy_request_add(request, &intent);
    }
    msy_buf_fini(&array);
    msy_buf_fini(&items);
    return status;
}
