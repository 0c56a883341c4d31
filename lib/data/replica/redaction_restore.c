/* SPDX-License-Identifier: Apache-2.0 */
/* Restores values that arrived redacted without an erasure, from another copy of their change. The
 * result is the state that the node would have had if that copy had arrived first. */
#include "replica/apply.h"
#include "replica/catch_up.h"
#include "replica/common.h"
#include "replica/compact.h"
#include "replica/compact_trim.h"
#include "replica/rebuild_leaves.h"
#include "state/state.h"
#include "wire/change_trim.h"
#include "wire/message.h"

struct unredact {
    struct msy_replica *replica;
    struct msy_space_state *space;
    uint64_t lsn;
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    uint32_t flags;
    struct msy_buf forms; /* The new form of each op. */
    struct msy_buf dead;  /* The new bitmap of superseded ops. */
    struct msy_buf bytes; /* The new change, if some of its redactions stay. */
};

/* Reads what the new record keeps of the old one, and parses that into replica->change. */
static meshsync_status unredact_read(struct unredact *at, const struct msy_record *record)
{
    struct msy_replica *replica = at->replica;
    struct msy_cursor cursor;
    at->flags = record->flags & ~(uint32_t)MSY_RECORD_TRIMMED;
    meshsync_status status = msy_change_parse(&replica->change, record->change, NULL);
    const uint32_t count = replica->change.ops_count;
    status = status == MESHSYNC_OK ? msy_apply_reserve(replica, count) : status;
    msy_buf_reset(&at->forms);
    msy_buf_reset(&at->dead);
    msy_cursor_init(&cursor, record->trailer);
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const uint8_t form = (uint8_t)replica->change.ops[i].form;
        uint8_t bits[MSY_DEAD_PART_BYTES];
        status = msy_cursor_varint(&cursor, &replica->previous[i])
                     ? msy_buf_append(&at->forms, &form, 1)
                     : MESHSYNC_E_STORE_CORRUPT;
        if (status == MESHSYNC_OK && i % MSY_DEAD_PART_OPS == 0) {
            status = msy_history_dead_part(replica->txn, at->space->number, at->lsn,
                                           i / MSY_DEAD_PART_OPS, bits);
            status = status == MESHSYNC_OK ? msy_buf_append(&at->dead, bits, sizeof bits) : status;
        }
    }
    return status;
}

/* Parses the change to store into replica->change. E_NOT_FOUND means that the copy is no help. */
static meshsync_status unredact_choose(struct unredact *at, meshsync_bytes copy)
{
    struct msy_replica *replica = at->replica;
    struct msy_change *change = &replica->change;
    uint8_t *forms = at->forms.data;
    bool gains = false;
    bool trims = false;
    meshsync_status status = msy_change_parse(change, copy, NULL);
    if (status != MESHSYNC_OK || change->ops_count != at->forms.len) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NOT_FOUND : status;
    }
    status = msy_change_check(&replica->hasher, change, at->hash, &replica->hashes);
    if (status == MESHSYNC_OK) {
        status =
            msy_redactions_mark(replica->alloc, replica->txn, at->space->number, at->lsn, forms);
    }
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        const uint8_t offered = (uint8_t)change->ops[i].form;
        if (forms[i] == MSY_REDACTION_UNPROVEN && offered == MSY_OP_INTACT) {
            forms[i] = MSY_OP_INTACT;
            at->dead.data[i / 8] &= (uint8_t) ~(1U << (i % 8));
            gains = true;
        } else if (forms[i] == MSY_REDACTION_UNPROVEN) {
            forms[i] = MSY_OP_REDACTED;
        }
        trims = trims || forms[i] > offered;
        status = offered > forms[i] ? MESHSYNC_E_NOT_FOUND : status;
    }
    status = status == MESHSYNC_OK && !gains ? MESHSYNC_E_NOT_FOUND : status;
    if (status != MESHSYNC_OK || !trims) {
        return status;
    }
    msy_buf_reset(&at->bytes);
    status = msy_change_trim(&replica->hasher, change, forms, &at->bytes);
    return status == MESHSYNC_OK ? msy_change_parse(change, msy_buf_bytes(&at->bytes), NULL)
                                 : status;
}

static meshsync_status unredact_prepare(struct unredact *at, const struct msy_unproven *range,
                                        meshsync_bytes copy)
{
    struct msy_replica *replica = at->replica;
    struct msy_change_header *header = &replica->header;
    struct msy_record record;
    meshsync_bytes signed_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    if (msy_change_parse_header(copy, header, &signed_bytes, &signature, &body) != MESHSYNC_OK) {
        return MESHSYNC_E_NOT_FOUND;
    }
    msy_change_hash(&replica->hasher, signed_bytes, signature, at->hash);
    meshsync_status status = msy_history_find(replica->txn, range->space, &header->actor,
                                              header->seq, at->hash, &at->lsn);
    if (status != MESHSYNC_OK || at->lsn < range->first || at->lsn > range->last) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NOT_FOUND : status;
    }
    status = msy_history_record(replica->txn, at->lsn, &record);
    if (status != MESHSYNC_OK || msy_record_full(&record) || msy_record_is_stub(&record) ||
        memcmp(record.hash, at->hash, sizeof at->hash) != 0 ||
        msy_bytes_equal(record.change, copy)) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NOT_FOUND : status;
    }
    status = unredact_read(at, &record);
    return status == MESHSYNC_OK ? unredact_choose(at, copy) : status;
}

static meshsync_status unredact_write(struct unredact *at)
{
    struct msy_replica *replica = at->replica;
    const uint32_t space = at->space->number;
    const struct msy_exclusion mark = {.lsn = at->lsn, .authorized = true};
    msy_compaction_drop(replica);
    replica->compacted = true; /* The offsets in the record change. */
    meshsync_status status = msy_watermark_drop_dead(replica->txn, space, at->lsn);
    for (size_t i = 0; i < at->dead.len && status == MESHSYNC_OK; i += MSY_DEAD_PART_BYTES) {
        status = msy_watermark_mark_part(replica->txn, space, at->lsn,
                                         (uint32_t)(i / MSY_DEAD_PART_BYTES), at->dead.data + i);
    }
    if (status == MESHSYNC_OK) {
        status = msy_apply_put_log(replica, space, at->lsn, &replica->change, at->hash, at->flags);
    }
    status = status == MESHSYNC_OK ? msy_trim_move(replica, space, at->lsn) : status;
    return status == MESHSYNC_OK ? msy_exclude_rebuild(replica, at->space, &mark, 1) : status;
}

meshsync_status msy_replica_restore_redacted(struct msy_replica *replica,
                                             struct msy_space_state *space, meshsync_bytes changes)
{
    struct unredact at = {.replica = replica, .space = space};
    struct msy_unproven range;
    struct msy_cursor cursor;
    meshsync_bytes copy;
    meshsync_status status = msy_unproven_read(replica->txn, space->row.id, &range);
    if (status != MESHSYNC_OK || range.first == 0 || range.space != space->number) {
        return status;
    }
    msy_buf_init(&at.forms, replica->alloc, MSY_CHANGE_OPS_MAX);
    msy_buf_init(&at.dead, replica->alloc, MSY_CHANGE_OPS_MAX);
    msy_buf_init(&at.bytes, replica->alloc, MSY_CHANGE_BYTES_MAX);
    msy_cursor_init(&cursor, changes);
    status = msy_writeset_flush_leaves(&replica->set);
    while (status == MESHSYNC_OK && msy_changes_next(&cursor, &copy)) {
        status = unredact_prepare(&at, &range, copy);
        if (status == MESHSYNC_OK) {
            status = unredact_write(&at);
        } else if (status != MESHSYNC_E_NO_MEMORY && status != MESHSYNC_E_IO) {
            status = MESHSYNC_OK; /* A useless or false copy must not fail the batch. */
        }
    }
    msy_buf_fini(&at.bytes);
    msy_buf_fini(&at.dead);
    msy_buf_fini(&at.forms);
    return status;
}
