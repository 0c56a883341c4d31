/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the missing causal dependencies of a received change, both in its header and in its ops. */
#include "replica/dependencies.h"

#include "state/state.h"
#include "wire/msgpack_check.h"

/* Sets *has if the change `cause` was discarded, or if it is stored and the first `hash_len` bytes
 * of its hash match. */
static meshsync_status causes_has(struct msy_replica *replica, uint32_t space,
                                  const struct msy_tip *cause, size_t hash_len, bool *has)
{
    uint64_t lsn = 0;
    struct msy_record record;
    *has = false;
    meshsync_status status =
        msy_history_find(replica->txn, space, &cause->actor, cause->seq, cause->hash, &lsn);
    if (status == MESHSYNC_E_FORGOTTEN) {
        *has = true;
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK) {
        status = msy_history_record(replica->txn, lsn, &record);
    }
    if (status == MESHSYNC_OK) {
        *has = memcmp(record.hash, cause->hash, hash_len) == 0;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Finds a change that a CLEAR or RESET op references but that is not stored yet. Without this
 * check, the op's effect would depend on the order of arrival. An honest author references only the
 * op's own change and its dependencies, so the check delays only faulty changes. */
static meshsync_status causes_missing_seen(struct msy_replica *replica, uint32_t space,
                                           const struct msy_op *op, struct msy_tip *missing)
{
    const struct msy_change_header *header = &replica->change.header;
    struct msy_cursor cursor;
    uint32_t count = 0;
    bool has = true;
    meshsync_status status = MESHSYNC_OK;
    msy_cursor_init(&cursor, op->payload);
    bool good = msy_mp_array(&cursor, &count);
    for (uint32_t i = 0; i < count && good && has && status == MESHSYNC_OK; i++) {
        struct msy_tip tip;
        uint64_t sum = 0;
        uint32_t parts = 0;
        memset(&tip, 0, sizeof tip);
        good = msy_mp_array(&cursor, &parts) &&
               msy_mp_bin_copy(&cursor, tip.actor.id, sizeof tip.actor.id) &&
               msy_mp_uint(&cursor, &tip.seq);
        for (uint32_t k = 2; k < parts && good; k++) {
            good = msy_mp_uint(&cursor, &sum);
        }
        const bool own = op->kind == MSY_OP_RESET && tip.seq == header->seq &&
                         msy_actor_equal(&tip.actor, &header->actor);
        if (good && !own) {
            status = msy_history_has(replica->txn, space, &tip.actor, tip.seq, &has);
        }
        if (!has) {
            *missing = tip;
        }
    }
    return good ? status : MESHSYNC_E_INTERNAL; /* The parser has checked the format. */
}

/* Finds a change that an access decision references but that is not stored yet. A decision
 * references the last changes that it leaves unaffected. Without this check, the decision's meaning
 * would depend on which changes this node has. */
static meshsync_status causes_missing_from(struct msy_replica *replica, uint32_t space,
                                           const struct msy_op *op, struct msy_tip *missing)
{
    struct msy_decision decision;
    meshsync_bytes array;
    struct msy_tip tip;
    bool has = true;
    meshsync_status status = MESHSYNC_OK;
    if (!msy_control_needs_v2(op->path, op->payload) || !msy_control_array(op->payload, &array) ||
        !msy_decision_read(array, &decision)) {
        return MESHSYNC_OK;
    }
    while (has && status == MESHSYNC_OK && msy_decision_next_tip(&decision.from, &tip)) {
        status = causes_has(replica, space, &tip, MSY_DECISION_HASH_BYTES, &has);
    }
    if (!has) {
        *missing = tip;
    }
    return status;
}

/* Finds a change whose op a RESET op undoes or supersedes, but that is not stored yet. Without this
 * check, an op that arrived later would still take effect. */
static meshsync_status causes_missing_undone(struct msy_replica *replica, uint32_t space,
                                             const struct msy_op *op, struct msy_tip *missing)
{
    const struct msy_change *change = &replica->change;
    uint32_t looked = 0; /* The last reference checked. References to the same change are
                            adjacent. */
    bool has = true;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < op->kills_count && has && status == MESHSYNC_OK; i++) {
        const uint32_t number = change->kills[op->kills_first + i].ref;
        if (number == looked || number == 0) {
            continue;
        }
        const struct msy_ref *ref = &change->refs[number - 1];
        struct msy_tip tip = {.actor = ref->actor, .seq = ref->seq};
        msy_put_be64(tip.hash, ref->hash_prefix);
        status = causes_has(replica, space, &tip, sizeof ref->hash_prefix, &has);
        looked = number;
        if (!has) {
            *missing = tip;
        }
    }
    return status;
}

meshsync_status msy_dependency_missing(struct msy_replica *replica,
                                       const struct msy_space_state *state,
                                       const struct msy_change_header *header,
                                       struct msy_tip *missing)
{
    const uint32_t space = state->number;
    bool has = true;
    meshsync_status status = MESHSYNC_OK;
    memset(missing, 0, sizeof *missing);
    if (header->seq > 1 || header->has_predecessor) {
        struct msy_tip before = header->predecessor;
        if (header->seq > 1) {
            before.actor = header->actor;
            before.seq = header->seq - 1;
            memcpy(before.hash, header->prev, sizeof before.hash);
        }
        status = causes_has(replica, space, &before, MSY_CHANGE_HASH_BYTES, &has);
        if (!has) {
            *missing = before;
        }
    }
    for (uint32_t i = 0; i < header->heads_count && has && status == MESHSYNC_OK; i++) {
        status = causes_has(replica, space, &header->heads[i], MSY_HEAD_HASH_BYTES, &has);
        if (!has) {
            *missing = header->heads[i];
        }
    }
    for (uint32_t i = 0; i < replica->change.ops_count && missing->seq == 0; i++) {
        const struct msy_op *op = &replica->change.ops[i];
        if (op->kind == MSY_OP_CLEAR && status == MESHSYNC_OK) {
            status = causes_missing_seen(replica, space, op, missing);
        } else if (header->version >= 2 && op->kind == MSY_OP_VALUE && status == MESHSYNC_OK &&
                   replica->change.collections[op->collection].len == 0) {
            status = causes_missing_from(replica, space, op, missing);
        } else if (state->row.version >= 2 && op->kind == MSY_OP_RESET && status == MESHSYNC_OK) {
            status = msy_rewind_is_undo(op->kind, op->kills_count, op->payload) ||
                             msy_ranges_listed(op->kind, op->payload)
                         ? causes_missing_undone(replica, space, op, missing)
                         : causes_missing_seen(replica, space, op, missing);
        }
    }
    return status;
}
