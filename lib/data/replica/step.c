/* SPDX-License-Identifier: Apache-2.0 */
/* Runs one step of the replica state machine: dispatches each event to its handler, then writes the
 * batch's in-memory state to the tables and commits. */
#include "replica/step.h"

#include "base/error.h"
#include "leaf/stored_spans.h"
#include "replica/access_admit.h"
#include "replica/access_update.h"
#include "replica/background.h"
#include "replica/catch_up.h"
#include "replica/clock_held.h"
#include "replica/clock_recover.h"
#include "replica/combine_commits.h"
#include "replica/commit.h"
#include "replica/common.h"
#include "replica/compact.h"
#include "replica/compact_checkpoint.h"
#include "replica/confirm_schema.h"
#include "replica/delete_guard.h"
#include "replica/digest_totals.h"
#include "replica/drop_space.h"
#include "replica/erasure.h"
#include "replica/forks_rebuild.h"
#include "replica/image_lease.h"
#include "replica/install.h"
#include "replica/install_rebuild.h"
#include "replica/install_stage.h"
#include "replica/receive_authenticate.h"
#include "replica/refusal_note.h"
#include "replica/relay_event.h"
#include "replica/repair_state.h"
#include "replica/save_partial.h"
#include "replica/save_peer_state.h"
#include "replica/snapshot_seal.h"
#include "replica/space_create_join_leave.h"
#include "replica/supersede.h"
#include "replica/tag_pin.h"
#include "replica/ttl_delete_expired.h"
#include "store/deferred_commit.h"
#include "wire/message.h"

/* ---- Flushing ---- */

static meshsync_status replica_put_u64(struct msy_replica *replica, const char *name,
                                       uint64_t value)
{
    uint8_t bytes[8];
    msy_put_be64(bytes, value);
    return msy_store_put(replica->txn, MSY_TABLE_META, msy_key_name(name),
                         msy_bytes(bytes, sizeof bytes), MSY_PUT_ANY);
}

static meshsync_status replica_put_heads(struct msy_replica *replica, struct msy_space_state *space)
{
    uint8_t key[MSY_CLOCK_KEY_BYTES];
    uint8_t value[MSY_TIP_VALUE_BYTES];
    const struct msy_vector *old = &space->heads_stored;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < old->count && status == MESHSYNC_OK; i++) {
        if (msy_vector_get(&space->heads, &old->tips[i].actor) == NULL) {
            status = msy_store_del(replica->txn, MSY_TABLE_HEADS,
                                   msy_key_clock(key, space->number, &old->tips[i].actor));
        }
    }
    for (uint32_t i = 0; i < space->heads.count && status == MESHSYNC_OK; i++) {
        const struct msy_tip *head = &space->heads.tips[i];
        const struct msy_tip *before = msy_vector_get(old, &head->actor);
        if (before == NULL || before->seq != head->seq) {
            msy_tip_value(value, head);
            status = msy_store_put(replica->txn, MSY_TABLE_HEADS,
                                   msy_key_clock(key, space->number, &head->actor),
                                   msy_bytes(value, sizeof value), MSY_PUT_ANY);
        }
    }
    return status == MESHSYNC_OK ? msy_vector_copy(&space->heads_stored, &space->heads) : status;
}

static meshsync_status replica_put_own(struct msy_replica *replica,
                                       const struct msy_space_state *space)
{
    uint8_t key[5];
    uint8_t own[sizeof space->own.last.actor.id + 8 + 32 + 8];
    uint8_t changes[8];
    if (space->has_own) {
        memcpy(own, space->own.last.actor.id, 16);
        msy_put_be64(own + 16, space->own.last.seq);
        memcpy(own + 24, space->own.last.hash, 32);
        msy_put_be64(own + 56, space->own.ordinal);
        meshsync_status status = msy_store_put(replica->txn, MSY_TABLE_SPACES,
                                               msy_key_space(key, space->number, MSY_SPACE_ROW_OWN),
                                               msy_bytes(own, sizeof own), MSY_PUT_ANY);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    msy_put_be64(changes, space->changes);
    return msy_store_put(replica->txn, MSY_TABLE_SPACES,
                         msy_key_space(key, space->number, MSY_SPACE_ROW_CHANGES),
                         msy_bytes(changes, sizeof changes), MSY_PUT_ANY);
}

static meshsync_status replica_flush_space(struct msy_replica *replica,
                                           struct msy_space_state *space)
{
    meshsync_status status = MESHSYNC_OK;
    if (space->control_changed && !space->erased) {
        status = msy_spaces_settle(replica, space);
        space->members_changed = true;
        space->control_changed = false;
        space->control_dirty = false;
        space->totals_asked = false;
    }
    if (status != MESHSYNC_OK || !space->dirty) {
        return status;
    }
    space->dirty = false;
    status = msy_totals_settle(replica, space);
    if (status == MESHSYNC_OK) {
        status = replica_put_heads(replica, space);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    return replica_put_own(replica, space);
}

static meshsync_status replica_flush_numbers(struct msy_replica *replica)
{
    meshsync_status status = MESHSYNC_OK;
    if (replica->numbers_dirty) {
        replica->numbers_dirty = false;
        status = replica_put_u64(replica, MSY_META_COLLECTION_NEXT, replica->collection_next);
        if (status != MESHSYNC_OK) {
            return status;
        }
        status = replica_put_u64(replica, MSY_META_SPACE_NEXT, replica->space_next);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    status = replica_put_u64(replica, MSY_META_LSN, replica->lsn_last);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return replica_put_u64(replica, MSY_META_HLC, replica->hlc.last);
}

/* Writes all state that the batch kept in memory to the tables. */
static meshsync_status replica_flush(struct msy_replica *replica)
{
    meshsync_status status = msy_writeset_flush(&replica->set);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_guard_write(replica);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_peers_write(replica);
    for (uint32_t i = msy_active_from(replica, 0);
         i < replica->spaces_count && status == MESHSYNC_OK; i = msy_active_from(replica, i + 1)) {
        status = replica_flush_space(replica, &replica->spaces[i]);
    }
    /* A hidden copy may be in the middle of a change. Control records that lack their log record
     * cannot be read, so the copy is settled in a later batch. */
    if (status == MESHSYNC_OK && replica->hidden != NULL && !replica->hidden->control_dirty) {
        status = replica_flush_space(replica, replica->hidden);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    return replica_flush_numbers(replica);
}

/* ---- Time ---- */

void msy_replica_set_time(struct msy_replica *replica, uint64_t at_least_ms, uint64_t at_most_ms,
                          bool agree)
{
    replica->peers_agree = agree;
    replica->peers_at_least_ms = at_least_ms;
    replica->peers_at_most_ms = at_most_ms;
}

/* Returns true if the event must be refused because the local clock is ahead. Peers would treat the
 * new change as future-dated. */
static bool replica_clock_off(const struct msy_replica *replica,
                              const struct msy_replica_event *event)
{
    bool stamps = event->type == MSY_REPLICA_COMMIT || event->type == MSY_REPLICA_CREATE ||
                  event->type == MSY_REPLICA_JOIN;
    return stamps && msy_replica_is_ahead(replica);
}

static meshsync_status replica_refuse_clock(struct msy_replica *replica,
                                            const struct msy_replica_event *event)
{
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_DONE);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    effect->id = event->id;
    effect->space = event->space;
    effect->status =
        msy_fail(&effect->error, MESHSYNC_E_CLOCK,
                 "this machine's clock is %llu s ahead of its peers': correct the clock",
                 (unsigned long long)((replica->now_ms - replica->peers_at_most_ms) / 1000));
    return MESHSYNC_OK;
}

/* ---- Events ---- */

static bool replica_receives(const struct msy_replica_event *event)
{
    return event->type == MSY_REPLICA_CHANGES || event->type == MSY_REPLICA_OFFER ||
           event->type == MSY_REPLICA_IMAGE;
}

static meshsync_status replica_no_space(struct msy_replica *replica,
                                        const struct msy_replica_event *event, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        struct msy_replica_effect *effect = msy_replica_effect(
            replica, replica_receives(&event[i]) ? MSY_REPLICA_RECEIVED : MSY_REPLICA_DONE);
        if (effect == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        effect->id = event[i].id;
        effect->space = event[i].space;
        if (effect->type == MSY_REPLICA_DONE) {
            effect->status =
                msy_fail(&effect->error, MESHSYNC_E_NOT_FOUND, "there is no such space");
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status replica_tick(struct msy_replica *replica)
{
    const uint64_t now_ms = msy_replica_accept_ms(replica);
    msy_pending_time(&replica->pending, now_ms);
    msy_held_expire(replica, now_ms);
    msy_lease_expire(replica);
    msy_supersede_tick(replica->supersede);
    meshsync_status status = msy_sweep_tick(replica);
    if (status == MESHSYNC_OK) {
        status = msy_install_tick(replica);
    }
    if (status == MESHSYNC_OK) {
        status = msy_clock_recover_tick(replica);
    }
    if (status == MESHSYNC_OK) {
        status = msy_ttl_tick(replica);
    }
    if (status == MESHSYNC_OK) {
        status = msy_erasure_request_checkpoint(replica);
    }
    return status == MESHSYNC_OK ? msy_receive_retry(replica) : status;
}

static meshsync_status replica_sweep(struct msy_replica *replica,
                                     const struct msy_replica_event *event)
{
    meshsync_status status = msy_sweep_step(replica, event->limiter);
    return status == MESHSYNC_OK ? msy_replica_answer(replica, MSY_REPLICA_DONE, event->id,
                                                      replica->sweep.space, NULL, NULL)
                                 : status;
}

/* `space` may be NULL. */
static meshsync_status replica_leave(struct msy_replica *replica, struct msy_space_state *space,
                                     const struct msy_replica_event *event)
{
    if (event->announces) {
        return msy_checkpoint_depart(replica, space, event->id);
    }
    struct msy_replica_event named = *event;
    named.space = space != NULL ? space->number : 0;
    const meshsync_status status =
        space != NULL ? msy_install_leave(replica, space, event->erase != 0) : MESHSYNC_OK;
    return status == MESHSYNC_OK ? msy_spaces_leave(replica, &named) : status;
}

/* A copy that is about to be replaced is not compacted, because the new one is built from it. */
static meshsync_status replica_compact(struct msy_replica *replica, struct msy_space_state *space,
                                       const struct msy_replica_event *event)
{
    if (event->erase != 0) {
        return event->erase == MSY_COPY_DROP_PREVIOUS
                   ? msy_install_drop_previous(replica, space, event)
                   : msy_install_rebuild(replica, space, event);
    }
    return replica->hidden != NULL && replica->hidden->first == space->first
               ? msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, 0, NULL, NULL)
               : msy_compaction(replica, space, event);
}

static meshsync_status replica_event(struct msy_replica *replica,
                                     const struct msy_replica_event *events, uint32_t count,
                                     uint32_t *taken)
{
    struct msy_space_state *space = msy_replica_current(replica, events[0].space);
    bool open = space != NULL;
    *taken = 1;
    if (replica_clock_off(replica, &events[0])) {
        return replica_refuse_clock(replica, &events[0]);
    }
    switch (events[0].type) {
    case MSY_REPLICA_COMMIT:
        *taken = msy_group_count(events, count);
        return open ? msy_confirm_and_commit(replica, space, events, *taken)
                    : replica_no_space(replica, events, *taken);
    case MSY_REPLICA_CHANGES:
        return open && !space->row.left ? msy_receive_changes(replica, space, &events[0])
                                        : replica_no_space(replica, events, 1);
    case MSY_REPLICA_CREATE: return msy_spaces_create(replica, &events[0]);
    case MSY_REPLICA_JOIN: return msy_spaces_join(replica, &events[0]);
    case MSY_REPLICA_LEAVE: return replica_leave(replica, space, &events[0]);
    case MSY_REPLICA_TICK: return replica_tick(replica);
    case MSY_REPLICA_SAVE_PEER: msy_replica_save_peer(replica, &events[0]); return MESHSYNC_OK;
    case MSY_REPLICA_REFUSAL:
        return open ? msy_refusal_reported(replica, space, events[0].bytes) : MESHSYNC_OK;
    case MSY_REPLICA_LEASE:
        if (open) {
            msy_lease_event(replica, space, events[0].bytes);
        }
        return MESHSYNC_OK;
    case MSY_REPLICA_SWEEP: return replica_sweep(replica, &events[0]);
    case MSY_REPLICA_WORK: return msy_background_step(replica, &events[0]);
    case MSY_REPLICA_OFFER:
        return open && !space->row.left ? msy_seal_offer(replica, space, &events[0])
                                        : replica_no_space(replica, events, 1);
    case MSY_REPLICA_IMAGE:
        return open && !space->row.left ? msy_install_stage(replica, space, &events[0])
                                        : replica_no_space(replica, events, 1);
    case MSY_REPLICA_TAG: return msy_tags_event(replica, space, &events[0]);
    case MSY_REPLICA_PARTIAL: return msy_replica_save_partial(replica, space, events[0].bytes);
    case MSY_REPLICA_RELAY:
        return open ? msy_relay_event(replica, space, &events[0])
                    : replica_no_space(replica, events, 1);
    case MSY_REPLICA_CAUGHT_UP:
        return open ? msy_replica_caught_up(replica, space, &events[0])
                    : replica_no_space(replica, events, 1);
    case MSY_REPLICA_ERASURE:
        return open ? msy_erasure_event(replica, space, &events[0])
                    : replica_no_space(replica, events, 1);
    case MSY_REPLICA_COMPACT: /* A void snapshot makes a node leave, and a rebuild ends that. */
        return open && (!space->row.left || events[0].erase != 0)
                   ? replica_compact(replica, space, &events[0])
                   : replica_no_space(replica, events, 1);
    }
    return MESHSYNC_E_INTERNAL;
}

static bool replica_commit_frees_space(const struct msy_request *request)
{
    struct msy_intent intent;
    size_t at = 0;
    bool removes = request->intents_count > 0;
    while (removes && msy_request_next(request, &at, &intent)) {
        removes = intent.type == MSY_INTENT_DELETE || intent.type == MSY_INTENT_SET_REMOVE ||
                  intent.type == MSY_INTENT_CLEAR ||
                  (intent.collection.len == 0 && (msy_control_is(intent.path, "access") ||
                                                  msy_control_is(intent.path, "erased")));
    }
    return removes;
}

static bool replica_only_control(meshsync_bytes list)
{
    struct msy_cursor cursor;
    meshsync_bytes change;
    bool only = true;
    msy_cursor_init(&cursor, list);
    while (only && msy_changes_next(&cursor, &change)) {
        only = !msy_change_has_data(change);
    }
    return only;
}

bool msy_replica_frees_space(const struct msy_replica_event *events, uint32_t count)
{
    bool removes = count > 0;
    for (uint32_t i = 0; i < count && removes; i++) {
        removes =
            events[i].type == MSY_REPLICA_SWEEP || events[i].type == MSY_REPLICA_COMPACT ||
            events[i].type == MSY_REPLICA_ERASURE || events[i].type == MSY_REPLICA_OFFER ||
            events[i].type == MSY_REPLICA_CAUGHT_UP ||
            (events[i].type == MSY_REPLICA_PARTIAL &&
             events[i].bytes.len == sizeof(struct msy_partial_event)) ||
            (events[i].type == MSY_REPLICA_LEAVE && events[i].erase != 0) ||
            (events[i].type == MSY_REPLICA_CHANGES && replica_only_control(events[i].bytes)) ||
            (events[i].type == MSY_REPLICA_COMMIT && replica_commit_frees_space(events[i].request));
    }
    return removes;
}

static bool replica_ticks(const struct msy_replica_event *events, uint32_t count)
{
    bool ticks = false;
    for (uint32_t i = 0; i < count; i++) {
        ticks = ticks || events[i].type == MSY_REPLICA_TICK;
    }
    return ticks;
}

/* Continues any state repair in progress, if the batch contains a tick. Call after all writes of
 * the batch. */
static meshsync_status replica_repair(struct msy_replica *replica, bool ticks)
{
    return ticks && msy_store_flagged_space(replica->store) != 0 ? msy_repair_tick(replica)
                                                                 : MESHSYNC_OK;
}

static meshsync_status replica_batch(struct msy_replica *replica,
                                     const struct msy_replica_event *events, uint32_t count)
{
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(replica->txn);
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK;) {
        msy_store_release(replica->txn, mark);
        uint32_t taken = 1;
        status = replica_event(replica, &events[i], count - i, &taken);
        i += taken;
        status = status == MESHSYNC_OK ? msy_writeset_make_room(&replica->set) : status;
    }
    for (uint32_t i = msy_active_from(replica, 0); i < replica->spaces_count;
         i = msy_active_from(replica, i + 1)) {
        if (replica->spaces[i].control_dirty) { /* A local commit may have admitted a device, so
                                                   retry pending changes. */
            replica->spaces[i].control_dirty = false;
            msy_pending_members(&replica->pending, replica->spaces[i].number);
        }
    }
    if (status == MESHSYNC_OK && replica->pending.ready != NULL) {
        status = msy_receive_retry(replica);
    }
    return status;
}

/* Emits SPACES for each space whose membership has changed, among those with or without
 * administrators. */
static meshsync_status replica_emit_members(struct msy_replica *replica, bool administered)
{
    for (uint32_t i = msy_active_from(replica, 0); i < replica->spaces_count;
         i = msy_active_from(replica, i + 1)) {
        struct msy_space_state *space = &replica->spaces[i];
        if (!space->members_changed || (space->row.version >= 2) != administered) {
            continue;
        }
        struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_SPACES);
        if (effect == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        effect->space = space->number;
        space->members_changed = false;
    }
    return MESHSYNC_OK;
}

/* Emits a COMMITTED effect for the LSNs from before + 1 to `last`, unless that range is empty. */
static meshsync_status replica_emit_new(struct msy_replica *replica, uint64_t before, uint64_t last)
{
    if (last <= before) {
        return MESHSYNC_OK;
    }
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_COMMITTED);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    effect->lsn_first = before + 1;
    effect->lsn_last = last;
    return MESHSYNC_OK;
}

/* Emits SPACES if a space was created, joined, left or upgraded. */
static meshsync_status replica_emit_spaces(struct msy_replica *replica)
{
    if (!replica->spaces_changed) {
        return MESHSYNC_OK;
    }
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_SPACES);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    effect->lsn_first = replica->space_changed;
    return MESHSYNC_OK;
}

static meshsync_status replica_emit_committed(struct msy_replica *replica, uint64_t lsn_before)
{
    const uint64_t decided = replica->decided_lsn > lsn_before ? replica->decided_lsn : lsn_before;
    /* If a space was upgraded, emit its SPACES effect first. Peers with an older release are then
     * refused before the upgrade is sent to them. */
    meshsync_status status = replica->upgraded ? replica_emit_spaces(replica) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && replica->upgraded) {
        status = replica_emit_members(replica, true);
    }
    /* Report the new changes in two parts, because any control record may revoke a device. The
     * first part ends with the batch's first control record, so a revoked device can still receive
     * that record. The device is then refused before the second part is sent. */
    if (status == MESHSYNC_OK) {
        status = replica_emit_new(replica, lsn_before, decided);
    }
    if (status == MESHSYNC_OK) {
        status = replica_emit_members(replica, true);
    }
    if (status == MESHSYNC_OK) {
        status = replica_emit_new(replica, decided, replica->lsn_last);
    }
    if (status == MESHSYNC_OK && !replica->upgraded) {
        status = replica_emit_spaces(replica);
    }
    return status == MESHSYNC_OK ? replica_emit_members(replica, false) : status;
}

static void replica_activate(struct msy_replica *replica, const struct msy_replica_event *events,
                             uint32_t count)
{
    for (uint32_t i = 0; i < count && replica->active.only; i++) {
        if (events[i].type != MSY_REPLICA_COMMIT && events[i].type != MSY_REPLICA_CHANGES &&
            events[i].type != MSY_REPLICA_SAVE_PEER) {
            replica->active.only = false;
        } else if (i == 0 || events[i].space != events[i - 1].space) {
            (void)msy_replica_current(replica, events[i].space);
        }
    }
}

/* Keeps the spaces active whose state a late pass may have changed for an earlier one. */
static void replica_deactivate(struct msy_replica *replica)
{
    struct msy_active_spaces next = {.only = true};
    for (uint32_t i = msy_active_from(replica, 0); i < replica->spaces_count;
         i = msy_active_from(replica, i + 1)) {
        struct msy_space_state *space = &replica->spaces[i];
        if (!space->erased &&
            (space->batch_controls != space->controls || space->dirty || space->control_changed ||
             space->unevaluated_count > 0 || space->erasure_lsn != 0)) {
            msy_active_add(&next, i);
        }
        space->batch_controls = space->controls;
    }
    next.only = next.only && !replica->spaces_changed && !replica->repaired;
    replica->active = next;
}

static meshsync_status replica_save_spans(struct msy_replica *replica)
{
    const uint32_t count = msy_stored_spans_take_due(replica->txn) ? replica->spaces_count : 0;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        if (!replica->spaces[i].erased) {
            status = msy_stored_spans_save(replica->txn, replica->spaces[i].number);
        }
    }
    return status;
}

/* Runs the batch in its transaction and prepares the effects to return after the commit. Sets
 * *wrote if there is anything to commit. */
static meshsync_status replica_run(struct msy_replica *replica,
                                   const struct msy_replica_event *events, uint32_t count,
                                   bool *wrote)
{
    const uint64_t lsn_before = replica->lsn_last;
    const bool ticks = replica_ticks(events, count);
    msy_writeset_begin(&replica->set, replica->txn);
    meshsync_status status = msy_authz_begin(replica);
    if (status == MESHSYNC_OK) {
        status = replica_batch(replica, events, count);
    }
    if (status == MESHSYNC_OK) {
        status = msy_admit_pass(replica);
    }
    if (status == MESHSYNC_OK) {
        status = msy_forks_rebuild(replica);
    }
    if (status == MESHSYNC_OK) {
        status = msy_checkpoint_ack_pass(replica);
    }
    if (status == MESHSYNC_OK) {
        status = msy_authz_end(replica);
    }
    if (status == MESHSYNC_OK) {
        status = msy_erasure_pass(replica, ticks);
    }
    if (status == MESHSYNC_OK) {
        status = msy_seal_pass(replica, ticks);
    }
    status = status == MESHSYNC_OK ? msy_tags_pass(replica, ticks) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* A refused commit may still have assigned a collection number, which must be stored. */
    *wrote = replica->lsn_last != lsn_before || replica->spaces_changed || replica->numbers_dirty ||
             replica->repaired || replica->swept || replica->compacted || replica->worked ||
             replica->note_written || msy_peers_due(replica);
    if (*wrote) {
        status = replica_flush(replica);
        status = status == MESHSYNC_OK ? replica_save_spans(replica) : status;
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    status = replica_repair(replica, ticks);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *wrote = *wrote || replica->repaired;
    return replica_emit_committed(replica, lsn_before);
}

/* Replaces the numbers of copies, with which the handlers work, by first numbers. */
static void replica_name_spaces(struct msy_replica *replica, struct msy_replica_effects *effects)
{
    for (uint32_t i = 0; i < effects->count; i++) {
        const uint32_t number = effects->items[i].space;
        const struct msy_space_state *space =
            number != 0 ? msy_replica_space(replica, number) : NULL;
        effects->items[i].space = space != NULL ? space->first : number;
    }
}

meshsync_status msy_replica_prepare(struct msy_replica *replica,
                                    const struct msy_replica_event *events, uint32_t count,
                                    uint64_t now_ms, struct msy_replica_effects *effects)
{
    const uint64_t lsn_before = replica->lsn_last;
    bool wrote = false;
    replica->local_changes = 0;
    replica->effects = effects;
    replica->now_ms = now_ms;
    replica->spaces_changed = false;
    replica->upgraded = false;
    replica->repaired = false;
    replica->decided_lsn = 0;
    replica->note_written = false;
    replica->swept = false;
    replica->compacted = false;
    replica->worked = false;
    effects->count = 0;
    replica->early.count = 0;
    meshsync_status status = msy_store_begin(replica->store, MSY_TXN_WRITE, &replica->txn);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (msy_replica_frees_space(events, count)) {
        msy_store_use_reserve(replica->txn);
    }
    replica_activate(replica, events, count);
    status = replica_run(replica, events, count, &wrote);
    replica_name_spaces(replica, &replica->early);
    replica_name_spaces(replica, effects);
    replica_deactivate(replica);
    if (msy_assert_failures() != replica->assertions) {
        /* After a failed assertion, memory cannot be trusted, so write nothing and report no
         * effects. */
        status = MESHSYNC_E_INTERNAL;
    }
    if (replica->local_changes != replica->lsn_last - lsn_before) {
        replica->local_changes = 0; /* The commit counts in the statistics. */
    }
    if (status != MESHSYNC_OK || !wrote) {
        msy_store_abort(replica->txn);
        replica->txn = NULL;
    }
    if (status != MESHSYNC_OK) {
        effects->count = 0;
    }
    return status;
}

meshsync_status msy_replica_finish(struct msy_replica *replica, msy_replica_early_fn early,
                                   void *user, uint64_t *ticket)
{
    if (replica->early.count > 0 && early != NULL) {
        early(user, &replica->early);
    }
    if (replica->txn == NULL) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = ticket != NULL ? msy_store_commit_deferred(replica->txn, ticket)
                                                  : msy_store_commit(replica->txn);
    replica->txn = NULL;
    replica->stats.commits += status == MESHSYNC_OK && replica->local_changes == 0 ? 1 : 0;
    if (status != MESHSYNC_OK) {
        replica->effects->count = 0;
    }
    return status;
}

meshsync_status msy_replica_step(struct msy_replica *replica,
                                 const struct msy_replica_event *events, uint32_t count,
                                 uint64_t now_ms, msy_replica_early_fn early, void *user,
                                 struct msy_replica_effects *effects)
{
    const meshsync_status status = msy_replica_prepare(replica, events, count, now_ms, effects);
    return status == MESHSYNC_OK ? msy_replica_finish(replica, early, user, NULL) : status;
}

void msy_replica_get_stats(const struct msy_replica *replica, struct msy_replica_stats *stats)
{
    *stats = replica->stats;
    stats->changes_pending = replica->pending.count;
    stats->changes_held = replica->pending.held;
    for (uint32_t i = 0; i < replica->held_count; i++) {
        stats->held_until_ms = replica->held[i].until_ms > stats->held_until_ms
                                   ? replica->held[i].until_ms
                                   : stats->held_until_ms;
    }
}

bool msy_replica_is_installing(const struct msy_replica *replica)
{
    return replica->hidden != NULL;
}

bool msy_replica_take_erasures(struct msy_replica *replica)
{
    const bool moved = replica->erasures_moved;
    replica->erasures_moved = false;
    return moved;
}
