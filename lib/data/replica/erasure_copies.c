/* SPDX-License-Identifier: Apache-2.0 */
/* Finds copies of erased values, and commits a second erasure that removes the copies. A copy
 * arises when one node restores a value with an undo while another node erases the value. The
 * concurrent write of a job counts as one too, because no node remains that could withdraw it. */
#include "replica/erasure_copies.h"

#include "access/write_key.h"
#include "replica/access_required_rights.h"
#include "replica/access_track.h"
#include "replica/access_update.h"
#include "replica/commit.h"
#include "replica/common.h"
#include "replica/compact_checkpoint.h"
#include "replica/intent.h"

enum {
    COPIES_ERASED = 1, /* The op restores an erased value. */
    COPIES_COVERED = 2 /* An erasure has already deleted the restored copy. */
};

struct copies {
    struct msy_replica *replica;
    struct msy_space_state *space;
    uint32_t powers;                 /* Rights of this device (replica/access_required_rights.h). */
    struct msy_pathlog own, chain;   /* Log readers for the current undo and for earlier undos. */
    struct msy_pathlog_change *undo; /* The current undo; owned by `own`. */
    uint8_t *marks;                  /* COPIES_* flags by op index. */
    uint32_t marks_count;            /* Exceeds undo->ops_count if compaction has dropped ops. */
    struct msy_vector vector;        /* Version vector of the current CLEAR. */
    struct msy_request request;
    bool erased;      /* True if the space has an erasure. */
    bool is_job;      /* `undo` is a job's change instead. */
    char checked[17]; /* Its MSY_WRITE_KEY_NOTE. */
};

static meshsync_status copies_covered(const struct copies *at, const struct msy_ref *ref, bool *is)
{
    return msy_history_includes(at->replica->txn, at->space->number, &at->vector, &ref->actor,
                                ref->seq, is);
}

/* Sets *erased if the op restores a value that the current CLEAR op erased. A restoring op
 * identifies the original value in its first kill reference. If the original value was itself
 * restored by an undo, the references are followed further back. */
static meshsync_status copies_trace(struct copies *at, const struct msy_pathlog_op *op,
                                    bool *erased)
{
    struct msy_store_txn *txn = at->replica->txn;
    const meshsync_bytes collection = at->undo->collections[op->collection];
    struct msy_pathlog_change *change = at->undo;
    struct msy_pathlog_decoded said;
    meshsync_status status = MESHSYNC_OK;
    msy_pathlog_read(change, op, &said);
    const meshsync_bytes path = said.path;
    while (status == MESHSYNC_OK && said.kills_count > 0) {
        const uint64_t later = change->lsn;
        const struct msy_pathlog_op *ops = NULL;
        struct msy_ref ref;
        meshsync_bytes note = {NULL, 0};
        uint8_t hash[8];
        uint32_t index = 0;
        uint32_t count = 0;
        uint64_t lsn = 0;
        msy_pathlog_next_kill(change, &said, &ref, &index);
        msy_put_be64(hash, ref.hash_prefix);
        said.kills_count = 0;
        status = copies_covered(at, &ref, erased);
        if (status == MESHSYNC_OK && !*erased) {
            status = msy_history_find(txn, at->space->number, &ref.actor, ref.seq, hash, &lsn);
        }
        if (status == MESHSYNC_OK && !*erased && lsn < later) {
            status =
                msy_undo_note_at(txn, at->space->number, lsn, &at->replica->scratch_header, &note);
        }
        if (status == MESHSYNC_OK && note.data != NULL) {
            status = msy_pathlog_change(&at->chain, lsn, &change);
            if (status == MESHSYNC_OK) {
                msy_pathlog_ops(change, collection, path, &ops, &count);
            }
        }
        for (uint32_t i = 0; i < count; i++) {
            if (ops[i].index == index) {
                msy_pathlog_read(change, &ops[i], &said);
            }
        }
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

/* Sets *is if the erasure at `lsn` is later than all that the current job has checked. */
static meshsync_status copies_is_unchecked(const struct copies *at, uint64_t lsn, bool *is)
{
    uint64_t hlc = 0;
    uint8_t bytes[sizeof hlc];
    char text[sizeof at->checked];
    const meshsync_status status = msy_control_timestamp(at->replica->txn, lsn, &hlc);
    msy_put_be64(bytes, hlc);
    msy_hex_encode(text, bytes, sizeof bytes);
    *is = status == MESHSYNC_OK && strcmp(text, at->checked) > 0;
    return status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

/* Compares one op of an erasure with the current undo. Sets COPIES_* flags on each restored value
 * that the op affects. */
static meshsync_status copies_mark(struct copies *at, const struct msy_pathlog_change *erasure,
                                   const struct msy_pathlog_op *op)
{
    const struct msy_ref self = msy_pathlog_ref(at->undo);
    const struct msy_pathlog_op *ops = NULL;
    struct msy_pathlog_decoded said;
    uint32_t count = 0;
    bool covered = false;
    msy_pathlog_read(erasure, op, &said);
    for (uint32_t i = 0; said.kind == MSY_OP_ERASE && i < said.kills_count; i++) {
        struct msy_ref ref;
        uint32_t index = 0;
        msy_pathlog_next_kill(erasure, &said, &ref, &index);
        if (ref.hash_prefix == self.hash_prefix && index < at->marks_count) {
            at->marks[index] |= COPIES_COVERED;
        }
    }
    if (said.kind == MSY_OP_CLEAR && erasure->collections[op->collection].len > 0) {
        msy_pathlog_below(at->undo, erasure->collections[op->collection], said.path, &ops, &count);
    }
    meshsync_status status =
        count > 0 ? msy_clear_read_vector(said.payload, &at->vector) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && count > 0) {
        status = copies_covered(at, &self, &covered);
    }
    bool is_unchecked = false;
    if (status == MESHSYNC_OK && count > 0 && at->is_job) {
        status = copies_is_unchecked(at, erasure->lsn, &is_unchecked);
    }
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        bool erased = false;
        msy_pathlog_read(at->undo, &ops[i], &said);
        if (said.kind == MSY_OP_VALUE && at->is_job) {
            erased = is_unchecked;
        } else if (said.kind == MSY_OP_VALUE && !covered) {
            status = copies_trace(at, &ops[i], &erased);
        }
        at->marks[ops[i].index] |= covered ? COPIES_COVERED : erased ? COPIES_ERASED : 0;
    }
    return status;
}

static meshsync_status copies_mark_all(struct copies *at)
{
    struct msy_erased erased;
    meshsync_status status =
        msy_erased_init(&erased, at->replica->alloc, at->replica->txn, at->space->number);
    while (status == MESHSYNC_OK && (status = msy_erased_next(&erased)) == MESHSYNC_OK) {
        const struct msy_pathlog_change *erasure = erased.change;
        for (uint32_t i = 0; erasure->authorized && i < erasure->ops_count && status == MESHSYNC_OK;
             i++) {
            status = copies_mark(at, erasure, &erasure->ops[i]);
        }
    }
    msy_erased_fini(&erased);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Adds an op to the request that deletes one restored copy of an erased value. */
static meshsync_status copies_delete(struct copies *at, const struct msy_pathlog_op *op)
{
    struct msy_replica *replica = at->replica;
    const meshsync_bytes name = at->undo->collections[op->collection];
    struct msy_collection_state *collection = NULL;
    struct msy_ws_leaf *leaf = NULL;
    struct msy_pathlog_decoded said;
    uint8_t context[4 * MSY_VARINT_BYTES_MAX];
    msy_pathlog_read(at->undo, op, &said);
    meshsync_status status = msy_replica_collection(replica, at->space, name, false, &collection);
    if (status == MESHSYNC_OK) {
        status = msy_writeset_leaf(&replica->set, at->space->number, collection->number, said.path,
                                   &leaf);
    }
    if (status != MESHSYNC_OK || ((at->powers & MSY_POWER_POLICY) == 0 &&
                                  msy_leaf_find(&leaf->leaf, at->undo->lsn, op->index) < 0)) {
        return status;
    }
    size_t len = msy_put_varint(context, MSY_OP_ERASE);
    len += msy_put_varint(context + len, INT64_MAX); /* Use the maximum LSN, so that later writes do
                                                        not cause a conflict. */
    len += msy_put_varint(context + len, at->undo->lsn);
    len += msy_put_varint(context + len, op->index);
    const struct msy_intent intent = {.type = MSY_INTENT_EXACT,
                                      .exact = true,
                                      .collection = name,
                                      .path = said.path,
                                      .payload = msy_bytes(msy_commit_nil, 1),
                                      .context = msy_bytes(context, len)};
    return msy_request_add(&at->request, &intent);
}

/* Finds the erased values that the undo at `lsn` restored, and adds a delete for each to the
 * request. Sets *more if the request is full. */
static meshsync_status copies_find(struct copies *at, uint64_t lsn, bool *more)
{
    enum { OPS_MAX = 4096 }; /* The paths of this many ops fit in one change. */
    struct msy_alloc *alloc = at->replica->alloc;
    msy_pathlog_reset(&at->own);
    msy_pathlog_reset(&at->chain);
    meshsync_status status = msy_pathlog_change(&at->own, lsn, &at->undo);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t count = at->undo->ops_count;
    at->marks_count = 1;
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t index = at->undo->ops[i].index;
        at->marks_count = index < at->marks_count ? at->marks_count : index + 1;
    }
    at->marks = (uint8_t *)msy_new(alloc, at->marks_count);
    status = at->marks != NULL ? copies_mark_all(at) : MESHSYNC_E_NO_MEMORY;
    *more = false;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK && !*more; i++) {
        if (at->marks[at->undo->ops[i].index] == COPIES_ERASED) {
            status = copies_delete(at, &at->undo->ops[i]);
        }
        *more = at->request.intents_count == OPS_MAX;
    }
    msy_free(alloc, at->marks, at->marks_count);
    return status;
}

static meshsync_status copies_erase(struct copies *at, uint64_t lsn)
{
    /* The commit's metadata: {"why": "erased"} in msgpack. */
    static const uint8_t meta[] = {0x81, 0xa3, 'w', 'h', 'y', 0xa6, 'e', 'r', 'a', 's', 'e', 'd'};
    meshsync_status status = MESHSYNC_OK;
    for (bool more = true; more && status == MESHSYNC_OK;) {
        struct msy_tip tip = {.seq = 0};
        msy_request_reset(&at->request);
        status = copies_find(at, lsn, &more);
        if (status != MESHSYNC_OK || at->request.intents_count == 0) {
            return status;
        }
        at->request.meta = msy_bytes(meta, sizeof meta);
        status = (at->powers & MSY_POWER_POLICY) != 0 ? msy_erased_add(&at->request) : MESHSYNC_OK;
        if (status == MESHSYNC_OK) {
            status = msy_commit_own(at->replica, at->space, &at->request, &tip);
        }
        more = more && tip.seq > 0;
    }
    return status;
}

/* Sets *from to the LSN at which to start searching the log for undos. If a new erasure has
 * arrived, the search starts at the first change that its author had not seen. */
static meshsync_status copies_reach(struct copies *at, uint64_t *from)
{
    struct msy_store_txn *txn = at->replica->txn;
    struct msy_erased erased;
    meshsync_status status = msy_erased_init(&erased, at->replica->alloc, txn, at->space->number);
    at->erased = erased.next != 0;
    *from = at->erased ? at->space->copies_lsn : UINT64_MAX;
    while (status == MESHSYNC_OK && erased.next >= at->space->copies_lsn) {
        struct msy_pathlog_decoded said = {.kind = MSY_OP_ERASE};
        uint64_t unseen = UINT64_MAX;
        status = msy_erased_next(&erased);
        for (uint32_t i = 0; status == MESHSYNC_OK && !erased.change->local &&
                             i < erased.change->ops_count && said.kind != MSY_OP_CLEAR;
             i++) {
            msy_pathlog_read(erased.change, &erased.change->ops[i], &said);
        }
        if (said.kind == MSY_OP_CLEAR) {
            unseen = 1; /* If the store has a fork, search the whole log, because version vectors
                           are then ambiguous. */
            status = msy_clear_read_vector(said.payload, &at->vector);
            if (status == MESHSYNC_OK && !msy_store_forked(txn)) {
                status = msy_cut_first_lacking(txn, at->space->number, &at->vector, &unseen);
            }
        }
        *from = unseen < *from ? unseen : *from;
    }
    msy_erased_fini(&erased);
    return status;
}

/* Sets *may if the change at `lsn` is an undo or a job's, and sets `is_job` and `checked`. */
static meshsync_status copies_classify(struct copies *at, uint64_t lsn, bool *may)
{
    struct msy_change_header *header = &at->replica->scratch_header;
    meshsync_bytes note = {NULL, 0};
    header->meta = note; /* It stays empty for a change of another space. */
    const meshsync_status status =
        msy_undo_note_at(at->replica->txn, at->space->number, lsn, header, &note);
    *may = note.data != NULL;
    at->is_job = status == MESHSYNC_OK && !*may && (at->powers & MSY_POWER_POLICY) != 0 &&
                 msy_note_find(header->meta, MSY_WRITE_KEY_NOTE, &note) &&
                 note.len == sizeof at->checked - 1;
    if (at->is_job) {
        memcpy(at->checked, note.data, note.len);
    }
    *may = *may || at->is_job;
    return status;
}

static meshsync_status copies_run(struct copies *at)
{
    struct msy_replica *replica = at->replica;
    struct msy_space_state *space = at->space;
    const uint64_t last = replica->lsn_last;
    uint64_t lsn = UINT64_MAX;
    meshsync_status status = copies_reach(at, &lsn);
    if (status == MESHSYNC_OK && lsn <= last && space->row.version >= 2) {
        struct msy_access own = {.member = false};
        status = msy_authz_now(replica, space, msy_identity_public(replica->identity), &own);
        const struct msy_rules_answer answer = {
            .member = own.member, .actions = own.actions, .level = own.level};
        at->powers = msy_powers_granted(msy_track_latest_perms(space), answer);
    }
    const uint32_t mark = msy_store_mark(replica->txn);
    for (; lsn <= last && status == MESHSYNC_OK && (at->powers & MSY_ACTION_DELETE) != 0; lsn++) {
        msy_store_release(replica->txn, mark);
        bool may_copy = false;
        status = msy_history_skip_hole(replica->txn, &lsn);
        if (status == MESHSYNC_OK && lsn <= last) {
            status = copies_classify(at, lsn, &may_copy);
        }
        if (status == MESHSYNC_OK && may_copy) {
            if (space->row.version == 1 && replica->ticking->last_ms != 0) {
                space->erasure_hold_ms = replica->now_ms + MSY_COPIES_HOLD_MS;
            }
            status = msy_writeset_flush_leaves(&replica->set);
            status = status == MESHSYNC_OK ? copies_erase(at, lsn) : status;
        }
    }
    return status;
}

/* Evaluates the authorization of the commits that erased the copies, and requests the checkpoint
 * that they need. The request cannot wait for a tick, because a node that only applies a bundle
 * gets no ticks. */
static meshsync_status copies_settle(const struct copies *at)
{
    uint64_t end = at->replica->lsn_last + 1;
    meshsync_status status = msy_authz_end(at->replica);
    if (status == MESHSYNC_OK && (at->powers & MSY_POWER_POLICY) != 0) {
        status = msy_checkpoint_limit(at->replica, at->space, 1, &end);
        status = status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status;
    }
    return status == MESHSYNC_OK ? msy_authz_end(at->replica) : status;
}

meshsync_status msy_erasure_copies(struct msy_replica *replica, struct msy_space_state *space)
{
    struct copies at = {.replica = replica, .space = space, .powers = MSY_POWERS_ALL};
    const uint64_t last = replica->lsn_last;
    if (space->copies_lsn == 0 || space->erased || space->row.left || space->row.joining ||
        msy_replica_is_ahead(replica) || msy_store_flagged_space(replica->store) == space->number) {
        return MESHSYNC_OK;
    }
    msy_pathlog_init(&at.own, replica->alloc, replica->txn, space->number);
    msy_pathlog_init(&at.chain, replica->alloc, replica->txn, space->number);
    msy_vector_init(&at.vector, replica->alloc);
    msy_request_init(&at.request, replica->alloc);
    meshsync_status status = copies_run(&at);
    msy_request_fini(&at.request);
    msy_vector_fini(&at.vector);
    msy_pathlog_fini(&at.chain);
    msy_pathlog_fini(&at.own);
    space->copies_lsn = status == MESHSYNC_OK ? 0 : space->copies_lsn;
    /* If the store is damaged, a later batch retries after the repair. */
    const bool repairs = at.erased || msy_store_flagged_space(replica->store) == space->number;
    status = status == MESHSYNC_E_STORE_CORRUPT && repairs ? MESHSYNC_OK : status;
    return status == MESHSYNC_OK && replica->lsn_last != last ? copies_settle(&at) : status;
}
