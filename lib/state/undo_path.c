/* SPDX-License-Identifier: Apache-2.0 */
#include "state/undo_path.h"

#include "base/array.h"
#include "state/control.h"
#include "wire/msgpack_check.h"

/* Bytes of a change for each other change, and for each dot, that it names. */
enum { UNDO_REF_BYTES = 40, UNDO_NAME_BYTES = 10, UNDO_ROOM_BYTES = 1 << 20 };

bool msy_undo_has(const struct msy_undo *undo, uint64_t lsn)
{
    return lsn >= undo->from && lsn <= undo->last &&
           (undo->chosen.data[lsn / 8] >> (lsn % 8) & 1) != 0;
}

meshsync_status msy_undo_dot_add(struct msy_undo_path *at, struct msy_undo_dots *dots, uint64_t lsn,
                                 uint32_t index)
{
    if (!msy_array_grow(at->alloc, &dots->items, &dots->cap, dots->count + 1,
                        sizeof *dots->items)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    dots->items[dots->count] = (struct msy_undo_dot){lsn, index};
    dots->count += 1;
    return MESHSYNC_OK;
}

/* Counts the changes that are named, some of them twice. */
static void undo_note_ref(struct msy_undo_path *at, uint64_t lsn)
{
    uint64_t *slot = &at->refs[lsn % MSY_UNDO_REF_SLOTS];
    at->refs_count += *slot == lsn ? 0 : 1;
    *slot = lsn;
    at->names_count += 1;
}

static bool undo_fits(const struct msy_undo_path *at)
{
    const size_t bytes = at->request->bytes.len + (size_t)at->refs_count * UNDO_REF_BYTES +
                         (size_t)at->names_count * UNDO_NAME_BYTES;
    return at->refs_count <= MSY_CHANGE_REFS_MAX && at->names_count <= MSY_CHANGE_KILLS_MAX &&
           (at->request->intents_count <= at->undo->ops_max || at->request_begun == 0) &&
           bytes <= MESHSYNC_TXN_BYTES_MAX + UNDO_ROOM_BYTES / 2;
}

meshsync_status msy_undo_write(struct msy_undo_path *at, uint32_t kind, meshsync_bytes payload)
{
    struct msy_buf *context = &at->context;
    struct msy_intent intent = {.type = MSY_INTENT_EXACT,
                                .exact = true,
                                .condition = MESHSYNC_IF_ANY,
                                .collection = msy_key_name(at->schema.name),
                                .path = at->path,
                                .payload = payload};
    msy_buf_reset(context);
    const size_t start = msy_buf_begin(context);
    (void)msy_buf_append_varint(context, kind);
    (void)msy_buf_append_varint(context, at->looked_lsn);
    for (uint32_t i = 0; i < at->dots.count; i++) {
        (void)msy_buf_append_varint(context, at->dots.items[i].lsn);
        (void)msy_buf_append_varint(context, at->dots.items[i].index);
        undo_note_ref(at, at->dots.items[i].lsn);
    }
    at->dots.count = 0;
    meshsync_status status = msy_buf_end(context, start);
    if (status == MESHSYNC_OK) {
        intent.context = msy_buf_bytes(context);
        status = msy_request_add(at->request, &intent);
    }
    at->effect.changed = true;
    return status == MESHSYNC_OK && !undo_fits(at) ? MESHSYNC_E_LIMIT : status;
}

meshsync_status msy_undo_header(struct msy_undo_path *at, uint64_t lsn)
{
    struct msy_record record;
    if (at->header_lsn == lsn) {
        return MESHSYNC_OK;
    }
    at->header_lsn = 0;
    meshsync_status status = msy_history_record_raw(at->txn, lsn, &record);
    if (status == MESHSYNC_OK) {
        status = msy_store_suspect(at->txn, lsn, msy_control_header(&record, at->header));
    }
    if (status == MESHSYNC_OK) {
        at->header_lsn = lsn;
        at->header_hash = msy_get_be64(record.hash);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

meshsync_status msy_undo_wrote(struct msy_undo_path *at, uint64_t lsn, bool *wrote)
{
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    *wrote = false;
    meshsync_status status = msy_undo_header(at, lsn);
    if (status != MESHSYNC_OK || at->header->meta.len == 0) {
        return status;
    }
    msy_cursor_init(&cursor, at->header->meta);
    const uint64_t count = msy_mp_read(&cursor, &head) && head.type == MSY_MP_MAP ? head.number : 0;
    for (uint64_t i = 0; i < count && !*wrote; i++) {
        meshsync_bytes name;
        meshsync_bytes value;
        if (!msy_mp_str(&cursor, &name) || !msy_mp_raw(&cursor, &value)) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
        *wrote = msy_bytes_equal(name, msy_key_name(MSY_UNDO_NOTE));
    }
    return MESHSYNC_OK;
}

meshsync_status msy_undo_follows(struct msy_undo_path *at, uint64_t later, uint64_t earlier,
                                 bool *follows)
{
    if (!at->has_seen) {
        at->has_seen = true;
        meshsync_status status =
            msy_seen_init(&at->seen, at->alloc, at->txn, at->undo->space, at->undo->from);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return msy_seen_follows(&at->seen, later, earlier, follows);
}

meshsync_status msy_undo_ops(struct msy_undo_path *at, meshsync_bytes path, uint64_t lsn,
                             uint64_t down_to, msy_undo_visit visit, void *user)
{
    const meshsync_bytes collection = msy_key_name(at->schema.name);
    meshsync_status status = MESHSYNC_OK;
    bool stop = false;
    while (lsn != 0 && lsn >= down_to && !stop && status == MESHSYNC_OK) {
        struct msy_back_change *found = NULL;
        const struct msy_back_op *ops = NULL;
        uint32_t count = 0;
        uint64_t before = 0;
        status = msy_back_change(&at->without.back, lsn, &found);
        if (status == MESHSYNC_OK) {
            msy_back_ops(found, collection, path, &ops, &count);
        }
        for (uint32_t i = count; i > 0 && !stop && status == MESHSYNC_OK; i--) {
            struct msy_undo_op op = {
                .change = found, .op = &ops[i - 1], .chosen = msy_undo_has(at->undo, lsn)};
            msy_back_read(found, op.op, &op.said);
            before = op.op->before > before ? op.op->before : before;
            /* What does not count anyway says nothing. */
            status = found->counts ? visit(user, &op, &stop) : MESHSYNC_OK;
        }
        lsn = before;
    }
    return status;
}
