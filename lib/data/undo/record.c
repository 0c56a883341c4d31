/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads and writes undo records, and uses them to determine which changes are in effect. An undo
 * record is a control op that lists the changes that an undo reverts (docs/internals/format.md,
 * section 5). A reverted change stays disabled until the undo is itself undone.
 *
 * History before undo->from is not replayed. The result is still exact, because undo->from is
 * lowered to include every change that a later undo reverts. If the changes that an undo reverted
 * are unknown or compacted, that undo is treated as an ordinary write.
 */
#include "undo/helpers.h"

#include "base/branch_records.h"
#include "base/dynamic_array.h"
#include "base/path_encoding.h"
#include "state/erasure_list.h"
#include "state/state.h"

enum { RECORD_TOKEN_TIPS_MAX = 10 };

struct record_read {
    struct msy_undo *undo;
    struct msy_pathlog *back;
    struct msy_undo_record record;
    uint64_t oldest; /* LSN of the oldest change that the undo reverts. */
};

/* Adds a change to the list of changes that an earlier undo reverts. Returns E_NOT_FOUND if the
 * change is missing, is discarded or is not older than that undo. */
static meshsync_status record_target(struct record_read *at, const struct msy_actor *actor,
                                     uint64_t seq, const uint8_t *hash)
{
    struct msy_undo *undo = at->undo;
    uint64_t lsn = 0;
    meshsync_status status = msy_history_find(at->back->txn, undo->space, actor, seq, hash, &lsn);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_E_NOT_FOUND : status;
    }
    /* Limit the count, because a faulty record may list the same changes many times. */
    if (lsn >= at->record.lsn || at->record.count >= at->record.lsn) {
        return MESHSYNC_E_NOT_FOUND;
    }
    at->oldest = lsn < at->oldest ? lsn : at->oldest;
    at->record.count += 1;
    return msy_undo_dots_add(undo->alloc, &undo->targets, lsn, 0);
}

static meshsync_status record_from_op(struct record_read *at,
                                      const struct msy_pathlog_change *change,
                                      const struct msy_pathlog_op *op, size_t word_len)
{
    struct msy_pathlog_decoded said;
    msy_pathlog_read(change, op, &said);
    const meshsync_bytes scope = {said.path.data + word_len, said.path.len - word_len};
    if (scope.len > 0) { /* If the undo was limited to a collection or key prefix, get their lengths
                            without the 2-byte terminators. */
        const size_t len = msy_path_first_bytes(scope);
        at->record.collection_len = (uint16_t)(len - 2);
        at->record.prefix_len = (uint16_t)(scope.len > len ? scope.len - len - 2 : 0);
    }
    meshsync_status status = msy_buf_append(&at->undo->scopes, scope.data, scope.len);
    for (uint32_t i = 0; i + 1 < said.kills_count && status == MESHSYNC_OK; i += 2) {
        struct msy_ref low;
        struct msy_ref high;
        uint32_t index = 0;
        uint8_t hash[8];
        msy_pathlog_next_kill(change, &said, &low, &index);
        msy_pathlog_next_kill(change, &said, &high, &index);
        msy_put_be64(hash, high.hash_prefix);
        for (; low.seq <= high.seq && status == MESHSYNC_OK; low.seq++) {
            status = record_target(at, &high.actor, low.seq, low.seq == high.seq ? hash : NULL);
        }
    }
    return status;
}

/* Finds the changes reverted by an undo from release 0.2, which wrote no undo records. If that undo
 * reverted whole commits, a note in its commit metadata lists those commits. */
static meshsync_status record_from_note(struct record_read *at, meshsync_bytes note)
{
    static const char word[] = "commit ";
    const size_t skip = sizeof word - 1;
    struct msy_tip tips[RECORD_TOKEN_TIPS_MAX];
    meshsync_token token;
    uint32_t count = 0;
    size_t len = 0;
    if (note.len <= skip || memcmp(note.data, word, skip) != 0 ||
        !msy_base64url_decode((const char *)note.data + skip, note.len - skip, token.bytes,
                              sizeof token.bytes, &len)) {
        return MESHSYNC_E_NOT_FOUND;
    }
    token.len = (uint32_t)len;
    meshsync_status status =
        msy_token_read(&token, tips, &count) == MESHSYNC_OK ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = record_target(at, &tips[i].actor, tips[i].seq, NULL);
    }
    return status;
}

static meshsync_status record_add(struct msy_undo *undo, struct msy_pathlog *back, uint64_t lsn,
                                  meshsync_bytes note, uint64_t watermark)
{
    const meshsync_bytes word = msy_bytes(MSY_UNDO_NOTE "\0\1", sizeof MSY_UNDO_NOTE + 1);
    struct record_read at = {.undo = undo,
                             .back = back,
                             .record = {.lsn = lsn,
                                        .first = undo->targets.count,
                                        .scope_at = (uint32_t)undo->scopes.len},
                             .oldest = lsn};
    struct msy_pathlog_change *change = NULL;
    const struct msy_pathlog_op *ops = NULL;
    uint32_t count = 0;
    meshsync_status status = msy_pathlog_change(back, lsn, &change);
    if (status != MESHSYNC_OK || !change->authorized) {
        return status;
    }
    msy_pathlog_below(change, msy_key_name(MSY_BRANCHES), msy_key_name(""), &ops, &count);
    const bool has_branches = count > 0;
    msy_pathlog_below(change, msy_key_name(""), word, &ops, &count);
    status = count > 0 ? record_from_op(&at, change, ops, word.len) : record_from_note(&at, note);
    if (status != MESHSYNC_OK || at.oldest < watermark) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (!msy_array_grow(undo->alloc, &undo->records, &undo->records_cap, undo->records_count + 1,
                        sizeof *undo->records)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    at.record.spares_branches = !has_branches && at.record.count == 1;
    undo->records[undo->records_count++] = at.record;
    const uint8_t affected = msy_undo_flags(undo, lsn) & MSY_UNDO_AFFECTED;
    status = msy_undo_mark(undo, lsn, MSY_UNDO_RECORDED);
    for (uint32_t i = at.record.first; i < undo->targets.count && status == MESHSYNC_OK; i++) {
        status = msy_undo_mark(undo, undo->targets.items[i].lsn, affected);
    }
    return status;
}

static meshsync_status record_erasures(struct msy_undo *undo, struct msy_store_txn *txn)
{
    struct msy_erased erased;
    meshsync_status status = msy_erased_init(&erased, undo->alloc, txn, undo->space);
    while (status == MESHSYNC_OK && erased.next >= undo->from) {
        status = msy_undo_mark(undo, erased.next, MSY_UNDO_ERASURE);
        status = status == MESHSYNC_OK ? msy_erased_next(&erased) : status;
    }
    msy_erased_fini(&erased);
    return status;
}

meshsync_status msy_undo_load(struct msy_undo *undo, struct msy_pathlog *back, uint64_t watermark)
{
    struct msy_change_header *header =
        (struct msy_change_header *)msy_new(undo->alloc, sizeof *header);
    meshsync_status status = header != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    const uint32_t mark = msy_store_mark(back->txn);
    for (uint64_t lsn = undo->last; lsn >= undo->from && status == MESHSYNC_OK; lsn--) {
        msy_store_release(back->txn, mark);
        struct msy_record record;
        meshsync_bytes note = {NULL, 0};
        status = msy_history_record_until(back->txn, &lsn, &record);
        if (status == MESHSYNC_OK && lsn >= undo->from) {
            status = msy_undo_note_at(back->txn, undo->space, lsn, header, &note);
        }
        if (status == MESHSYNC_OK && note.data != NULL) {
            status = record_add(undo, back, lsn, note, watermark);
        }
        status = status == MESHSYNC_OK ? msy_undo_poll(undo, 1) : status;
    }
    msy_free(undo->alloc, header, sizeof *header);
    return status == MESHSYNC_OK || status == MESHSYNC_E_END ? record_erasures(undo, back->txn)
                                                             : status;
}

/* ---- Per-path evaluation ---- */

static bool record_applies(const struct msy_undo_path *at, const struct msy_undo_record *record)
{
    if (record->collection_len == 0 && record->prefix_len == 0) {
        return !record->spares_branches || strcmp(at->schema.name, MSY_BRANCHES) != 0;
    }
    const uint8_t *scope = at->undo->scopes.data + record->scope_at;
    return (record->collection_len == 0 || msy_bytes_equal(msy_bytes(scope, record->collection_len),
                                                           msy_key_name(at->schema.name))) &&
           at->path.len >= record->prefix_len &&
           memcmp(at->path.data, scope + record->collection_len + 2, record->prefix_len) == 0;
}

void msy_undo_resolve(struct msy_undo_path *at)
{
    enum { BOTH = MSY_UNDO_WAS_OFF | MSY_UNDO_OFF };
    struct msy_undo *undo = at->undo;
    uint8_t *flags = undo->flags.data;
    for (uint32_t i = 0; i < undo->records_count; i++) {
        const bool applies = record_applies(at, &undo->records[i]);
        undo->resolved = undo->resolved && applies == undo->records[i].applies;
        undo->records[i].applies = applies;
    }
    if (undo->resolved) {
        return;
    }
    undo->resolved = true;
    for (size_t i = 0; i < undo->flags.len; i++) {
        flags[i] = (uint8_t)((flags[i] & ~BOTH) |
                             ((flags[i] & MSY_UNDO_SELECTED) != 0 ? MSY_UNDO_OFF : 0));
    }
    for (uint32_t i = 0; i < undo->records_count; i++) {
        const struct msy_undo_record *record = &undo->records[i];
        const uint8_t on =
            record->applies ? (uint8_t)(~msy_undo_flags(undo, record->lsn) & BOTH) : 0;
        for (uint32_t k = 0; k < record->count; k++) {
            uint8_t *target = msy_undo_flags_at(undo, undo->targets.items[record->first + k].lsn);
            *target |= on;
            /* If this undo reverts an earlier undo and thereby re-enables a change, it must write
             * an undo record. The record is needed even if a third undo still disables the
             * change. */
            undo->switches =
                undo->switches || (on == MSY_UNDO_WAS_OFF && (*target & MSY_UNDO_SELECTED) == 0);
        }
    }
}

meshsync_status msy_undo_write_record(struct msy_undo_path *at, bool complete)
{
    static const uint8_t nil[1] = {0xc0};
    const struct msy_undo *undo = at->undo;
    struct msy_buf *bytes = &at->request->bytes;
    const size_t data_len = bytes->len;
    meshsync_status status = MESHSYNC_OK;
    at->collection = 0;
    at->schema.name[0] = '\0';
    at->path = msy_bytes(undo->path, undo->path_len);
    at->dots.count = 0;
    for (uint32_t i = 0; complete && i < undo->runs.count && status == MESHSYNC_OK; i++) {
        status = msy_undo_dot_add(at, &at->dots, undo->runs.items[i].lsn, 0);
    }
    if (status == MESHSYNC_OK) {
        status = msy_undo_write(at, MSY_OP_ERASE, msy_bytes(nil, sizeof nil));
    }
    /* Move the undo record to the front of the request, because watchers use a commit's last op to
     * detect its end. */
    msy_buf_reset(&at->payload);
    if (status == MESHSYNC_OK) {
        status = msy_buf_append(&at->payload, bytes->data + data_len, bytes->len - data_len);
    }
    if (status == MESHSYNC_OK) {
        memmove(bytes->data + at->payload.len, bytes->data, data_len);
        memcpy(bytes->data, at->payload.data, at->payload.len);
    }
    return status;
}
