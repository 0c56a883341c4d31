/* SPDX-License-Identifier: Apache-2.0 */
#include "replica/compact_stubs.h"

#include "base/error.h"
#include "replica/apply.h"
#include "replica/common.h"
#include "replica/compact_trim.h"
#include "replica/receive_authenticate.h"
#include "state/state.h"

enum { NAMES_HASH_BYTES = MSY_CHANGE_HASH_BYTES, NAMES_SETTLED_BYTES = 24 };

struct names_counts {
    uint32_t accepted, duplicate, pending;
};

/* Answers the event. E_PROTOCOL is about whoever sent it, and no failure of the batch. */
static meshsync_status names_answer(struct msy_replica *replica,
                                    const struct msy_replica_event *event, meshsync_status status,
                                    const struct names_counts *counts)
{
    if (status != MESHSYNC_OK && status != MESHSYNC_E_PROTOCOL) {
        return status;
    }
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_RECEIVED);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    replica->compacted = true;
    effect->id = event->id;
    effect->space = event->space;
    effect->status = status;
    effect->accepted = counts->accepted;
    effect->duplicate = counts->duplicate;
    effect->pending = counts->pending;
    effect->rejected = status == MESHSYNC_OK ? 0 : 1;
    return MESHSYNC_OK;
}

/* ---- Names ---- */

/* Is the change here, with this very hash? */
static meshsync_status names_has(struct msy_replica *replica, uint32_t space,
                                 const struct msy_tip *tip, bool *has)
{
    uint64_t lsn = 0;
    struct msy_record record;
    *has = false;
    meshsync_status status =
        msy_history_find(replica->txn, space, &tip->actor, tip->seq, tip->hash, &lsn);
    if (status == MESHSYNC_OK) {
        status = msy_history_record(replica->txn, lsn, &record);
    }
    if (status == MESHSYNC_OK) {
        *has = memcmp(record.hash, tip->hash, sizeof tip->hash) == 0;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* A tip of the ground of the names: with its causes it killed what they stand for. */
static meshsync_status names_tip(struct msy_replica *replica, struct msy_space_state *space,
                                 const struct msy_tip *tip)
{
    bool has = false;
    meshsync_status status =
        msy_watermark_add_stub_dep(replica->txn, space->number, &tip->actor, tip->seq);
    if (status == MESHSYNC_OK) {
        status = msy_history_has(replica->txn, space->number, &tip->actor, tip->seq, &has);
    }
    msy_apply_timestamp(replica, space, msy_get_be64(tip->hash));
    return status == MESHSYNC_OK && !has
               ? msy_watermark_set_pending(replica->txn, space->number, &tip->actor, tip->seq)
               : status;
}

/* Takes in a row of names. before: the change in front of it, becomes the last that is here. */
static meshsync_status names_run(struct msy_replica *replica, struct msy_space_state *space,
                                 struct msy_tip *before, meshsync_bytes hashes,
                                 struct names_counts *counts)
{
    struct msy_change_header *header = &replica->scratch_header;
    const uint32_t number = space->number;
    const uint32_t count = (uint32_t)(hashes.len / NAMES_HASH_BYTES);
    bool here = false;
    uint64_t last = 0;
    meshsync_status status = names_has(replica, number, before, &here);
    for (uint32_t i = 0; i < count && here && status == MESHSYNC_OK; i++) {
        struct msy_tip tip = {.actor = before->actor, .seq = before->seq + 1};
        bool known = false;
        memcpy(tip.hash, hashes.data + (size_t)i * NAMES_HASH_BYTES, sizeof tip.hash);
        status = names_has(replica, number, &tip, &known);
        if (status == MESHSYNC_OK && !known) {
            status = msy_receive_own_epoch(replica, space, &tip.actor);
        }
        if (status == MESHSYNC_OK && !known) {
            memset(header, 0, sizeof *header);
            header->actor = tip.actor;
            header->seq = tip.seq;
            memcpy(header->prev, before->hash, sizeof header->prev);
            status = msy_apply_stub(replica, space, header, &tip);
            last = tip.seq;
        }
        counts->accepted += known ? 0 : 1;
        counts->duplicate += known ? 1 : 0;
        *before = tip;
    }
    counts->pending += here ? 0 : count;
    return status == MESHSYNC_OK && last != 0
               ? msy_watermark_set_pending(replica->txn, number, &before->actor, last)
               : status;
}

meshsync_status msy_names_receive(struct msy_replica *replica, struct msy_space_state *space,
                                  const struct msy_replica_event *event)
{
    struct names_counts counts = {0};
    struct msy_cursor cursor;
    bool known = false;
    msy_cursor_init(&cursor, event->bytes);
    meshsync_status status = msy_trim_allowed(replica, space, &known);
    while (status == MESHSYNC_OK && msy_cursor_left(&cursor) > 0) {
        struct msy_tip tip;
        meshsync_bytes hashes = {NULL, 0};
        uint32_t count = 0;
        const bool good =
            msy_cursor_copy(&cursor, tip.actor.id, sizeof tip.actor.id) &&
            msy_cursor_be64(&cursor, &tip.seq) &&
            msy_cursor_copy(&cursor, tip.hash, sizeof tip.hash) &&
            msy_cursor_be32(&cursor, &count) &&
            count <= msy_cursor_left(&cursor) / NAMES_HASH_BYTES &&
            (count == 0 || msy_cursor_bytes(&cursor, (size_t)count * NAMES_HASH_BYTES, &hashes)) &&
            tip.seq - 1 < MSY_SEQ_MAX && (count == 0 || tip.seq > 1) &&
            count <= MSY_SEQ_MAX - tip.seq + 1;
        if (!good) {
            status = MESHSYNC_E_PROTOCOL;
        } else if (count == 0) {
            status = names_tip(replica, space, &tip);
        } else if (!known) {
            counts.pending += count; /* No change of another device can be here yet. */
        } else {
            tip.seq -= 1;
            status = names_run(replica, space, &tip, hashes, &counts);
        }
    }
    if (status == MESHSYNC_OK && counts.accepted > 0) {
        status = msy_trim_raise(replica, space->number);
    }
    replica->stats.changes_duplicate += counts.duplicate;
    return names_answer(replica, event, status, &counts);
}

/* ---- What the roll call found ---- */

/* Removes a value, if it still lives. */
static meshsync_status names_kill(struct msy_replica *replica, uint32_t space, uint64_t lsn,
                                  uint32_t index, meshsync_bytes key, bool *lived)
{
    struct msy_ws_leaf *leaf = NULL;
    struct msy_ref ref;
    meshsync_status status = msy_writeset_leaf_key(&replica->set, key, &leaf);
    const int64_t at = status == MESHSYNC_OK ? msy_leaf_find(&leaf->leaf, lsn, index) : -1;
    *lived = at >= 0;
    if (!*lived) {
        return status;
    }
    status = msy_replica_ref(replica, lsn, &ref);
    if (status != MESHSYNC_OK) {
        return status;
    }
    uint8_t op_hash[MSY_LEAF_HASH_BYTES];
    memcpy(op_hash, leaf->leaf.entries[at].op_hash, sizeof op_hash);
    msy_leaf_remove(&leaf->leaf, (uint32_t)at);
    leaf->dirty = true;
    const struct msy_dot dot = {.actor = ref.actor, .seq = ref.seq, .index = index};
    status = msy_apply_digest(replica, space, msy_get_be32(key.data + 4), &dot, op_hash, false);
    return status == MESHSYNC_OK ? msy_watermark_mark_dead(replica->txn, space, lsn, index)
                                 : status;
}

meshsync_status msy_names_dead(struct msy_replica *replica, struct msy_space_state *space,
                               const struct msy_replica_event *event)
{
    struct names_counts counts = {0};
    struct msy_cursor cursor;
    uint64_t first = UINT64_MAX;
    bool known = false;
    meshsync_status status = msy_trim_allowed(replica, space, &known);
    msy_cursor_init(&cursor, event->bytes);
    while (status == MESHSYNC_OK && known && msy_cursor_left(&cursor) > 0) {
        uint64_t lsn = 0;
        uint32_t index = 0;
        uint16_t len = 0;
        meshsync_bytes key = {NULL, 0};
        bool lived = false;
        const bool good = msy_cursor_be64(&cursor, &lsn) && msy_cursor_be32(&cursor, &index) &&
                          msy_cursor_be16(&cursor, &len) && len > MSY_STATE_PREFIX_BYTES &&
                          len <= MSY_KEY_BYTES_MAX && msy_cursor_bytes(&cursor, len, &key) &&
                          msy_get_be32(key.data) == space->number;
        status = good ? names_kill(replica, space->number, lsn, index, key, &lived)
                      : MESHSYNC_E_PROTOCOL;
        first = lived && lsn < first ? lsn : first;
        counts.accepted += lived ? 1 : 0;
    }
    const bool malformed = status == MESHSYNC_E_PROTOCOL;
    if ((status == MESHSYNC_OK || malformed) && counts.accepted > 0) {
        /* No record comes of this, so that feeds may have read all LSNs up to the last. */
        status = msy_excluded_invalidate(replica->txn, space->number, first, replica->lsn_last + 1);
    }
    return names_answer(replica, event,
                        status == MESHSYNC_OK && malformed ? MESHSYNC_E_PROTOCOL : status, &counts);
}

meshsync_status msy_names_settled(struct msy_replica *replica, struct msy_space_state *space,
                                  const struct msy_replica_event *event)
{
    const struct names_counts none = {0};
    meshsync_status status =
        event->bytes.len % NAMES_SETTLED_BYTES == 0 ? MESHSYNC_OK : MESHSYNC_E_PROTOCOL;
    for (size_t at = 0; at < event->bytes.len && status == MESHSYNC_OK; at += NAMES_SETTLED_BYTES) {
        struct msy_actor actor;
        memcpy(actor.id, event->bytes.data + at, sizeof actor.id);
        status = msy_watermark_reconciled(replica->txn, space->number, &actor,
                                          msy_get_be64(event->bytes.data + at + sizeof actor.id));
    }
    if (status == MESHSYNC_OK && event->bytes.len > 0) {
        status = msy_trim_raise(replica, space->number);
    }
    return names_answer(replica, event, status, &none);
}
