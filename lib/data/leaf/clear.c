/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which dots a CLEAR op (a range delete) supersedes. If an actor has forked, sequence
 * numbers are ambiguous, so the causal ancestors of the op's change are searched instead. */
#include "leaf/clear.h"

#include "leaf/control.h"
#include "wire/msgpack_check.h"

enum { CLEAR_BYTES_MAX = 1 << 30 };

void msy_clear_init(struct msy_clear *clear, struct msy_alloc *alloc)
{
    clear->looked = clear->lsn;
    clear->begun = false;
    clear->before = 0;
    msy_buf_init(&clear->marks, alloc, CLEAR_BYTES_MAX);
}

void msy_clear_fini(struct msy_clear *clear)
{
    msy_buf_fini(&clear->marks);
}

static bool clear_has(const struct msy_clear *clear, uint64_t lsn)
{
    uint64_t at = clear->lsn - 1 - lsn;
    return at / 8 < clear->marks.len && (clear->marks.data[at / 8] >> (at % 8) & 1) != 0;
}

/* Notes that a cause of the change at clear->looked has no usable place in the log. It was
 * discarded, or an installed snapshot stored it out of causal order. */
static meshsync_status clear_lose_trail(struct msy_clear *clear)
{
    struct msy_watermark watermark;
    const meshsync_status status = msy_watermark_read(clear->txn, clear->space, &watermark);
    const uint64_t bound = watermark.past < clear->looked ? watermark.past : clear->looked;
    clear->before = bound > clear->before ? bound : clear->before;
    return status == MESHSYNC_OK && bound == 0 ? MESHSYNC_E_STORE_CORRUPT : status;
}

static meshsync_status clear_mark(struct msy_clear *clear, const struct msy_tip *cause)
{
    uint64_t lsn = 0;
    meshsync_status status =
        msy_history_find(clear->txn, clear->space, &cause->actor, cause->seq, cause->hash, &lsn);
    if (status == MESHSYNC_E_FORGOTTEN || (status == MESHSYNC_OK && lsn >= clear->lsn)) {
        return clear_lose_trail(clear);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    uint64_t at = clear->lsn - 1 - lsn;
    if (at / 8 >= clear->marks.len) {
        size_t more = (size_t)(at / 8 + 1) - clear->marks.len;
        status = msy_buf_reserve(&clear->marks, more);
        if (status != MESHSYNC_OK) {
            return status;
        }
        memset(clear->marks.data + clear->marks.len, 0, more);
        clear->marks.len += more;
    }
    clear->marks.data[at / 8] |= (uint8_t)(1u << at % 8);
    return MESHSYNC_OK;
}

static meshsync_status clear_mark_causes(struct msy_clear *clear,
                                         const struct msy_change_header *header)
{
    meshsync_status status = MESHSYNC_OK;
    struct msy_tip before = header->predecessor;
    if (header->seq > 1) {
        before.actor = header->actor;
        before.seq = header->seq - 1;
        memcpy(before.hash, header->prev, sizeof before.hash);
    }
    if (header->seq > 1 || header->has_predecessor) {
        status = clear_mark(clear, &before);
    }
    for (uint32_t i = 0; i < header->heads_count && status == MESHSYNC_OK; i++) {
        status = clear_mark(clear, &header->heads[i]);
    }
    return status;
}

/*
 * Sets *reaches to true if the change at lsn is a causal ancestor of clear->header. The log is in
 * causal order, so one backward pass over the log finds all ancestors. The pass ends at the first
 * discarded ancestor, because its dependencies are no longer known. All changes that may precede it
 * are assumed to be ancestors too, since discarded changes are old.
 */
static meshsync_status clear_reaches(struct msy_clear *clear, uint64_t lsn, bool *reaches)
{
    meshsync_status status = MESHSYNC_OK;
    if (!clear->begun) {
        clear->begun = true;
        status = clear_mark_causes(clear, clear->header);
    }
    const uint32_t mark = msy_store_mark(clear->txn);
    while (status == MESHSYNC_OK && clear->looked > lsn + 1 && clear->before <= lsn) {
        msy_store_release(clear->txn, mark);
        struct msy_record record;
        clear->looked -= 1;
        if (!clear_has(clear, clear->looked)) {
            continue;
        }
        status = msy_history_record(clear->txn, clear->looked, &record);
        if (status == MESHSYNC_OK && msy_record_is_stub(&record)) {
            clear->before = clear->looked > clear->before ? clear->looked : clear->before;
            continue;
        }
        if (status == MESHSYNC_OK) {
            status = msy_control_header(&record, clear->scratch);
        }
        if (status == MESHSYNC_OK) {
            status = clear_mark_causes(clear, clear->scratch);
        }
    }
    *reaches = status == MESHSYNC_OK && (clear->before > lsn || clear_has(clear, lsn));
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

meshsync_status msy_clear_covers(struct msy_clear *clear, const struct msy_vector *vector,
                                 const struct msy_tip *tip, uint64_t lsn, bool *clears)
{
    struct msy_tip named = *tip;
    meshsync_status status = msy_history_resolve_tip(clear->txn, clear->space, &named);
    if (status == MESHSYNC_OK && !msy_actor_equal(&named.actor, &tip->actor)) {
        status = clear_reaches(clear, lsn, clears);
        if (status != MESHSYNC_OK || !*clears || clear_has(clear, lsn)) {
            return status;
        }
    }
    /* The change is older than every fork of its actor, so its sequence number is unambiguous. Or
     * it is only assumed to be an ancestor, and the vector can still rule that out. */
    return status == MESHSYNC_OK ? msy_history_includes(clear->txn, clear->space, vector,
                                                        &tip->actor, tip->seq, clears)
                                 : status;
}

meshsync_status msy_clear_has_ancestor(struct msy_clear *clear, const struct msy_tip *tip,
                                       uint64_t lsn, bool *knew)
{
    struct msy_tip named = *tip;
    meshsync_status status = msy_history_resolve_tip(clear->txn, clear->space, &named);
    *knew = status == MESHSYNC_OK && lsn < clear->lsn;
    return *knew && !msy_actor_equal(&named.actor, &tip->actor) ? clear_reaches(clear, lsn, knew)
                                                                : status;
}

meshsync_status msy_clear_follows(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                  uint32_t space, uint64_t later, uint64_t earlier, bool *follows)
{
    struct msy_watermark watermark;
    struct msy_record record;
    meshsync_status status = msy_watermark_read(txn, space, &watermark);
    *follows = status == MESHSYNC_OK && earlier < watermark.past && later < watermark.past;
    if (status != MESHSYNC_OK || *follows || later <= earlier) {
        return status;
    }
    status = msy_history_record(txn, later, &record);
    if (status != MESHSYNC_OK || msy_record_is_stub(&record)) {
        *follows = true;
        return status;
    }
    struct msy_change_header *headers = msy_new(alloc, 2 * sizeof *headers);
    if (headers == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct msy_clear clear = {
        .txn = txn, .space = space, .header = &headers[0], .lsn = later, .scratch = &headers[1]};
    msy_clear_init(&clear, alloc);
    status = msy_control_header(&record, &headers[0]);
    status = status == MESHSYNC_OK ? clear_reaches(&clear, earlier, follows) : status;
    msy_clear_fini(&clear);
    msy_free(alloc, headers, 2 * sizeof *headers);
    return status;
}

meshsync_status msy_clear_read_vector(meshsync_bytes payload, struct msy_vector *vector)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    msy_vector_reset(vector);
    msy_cursor_init(&cursor, payload);
    if (!msy_mp_array(&cursor, &count)) {
        return MESHSYNC_E_PROTOCOL;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct msy_tip tip;
        uint32_t parts = 0;
        memset(&tip, 0, sizeof tip);
        if (!msy_mp_array(&cursor, &parts) || parts != 2 ||
            !msy_mp_bin_copy(&cursor, tip.actor.id, sizeof tip.actor.id) ||
            !msy_mp_uint(&cursor, &tip.seq)) {
            return MESHSYNC_E_PROTOCOL;
        }
        meshsync_status status = msy_vector_raise(vector, &tip);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return MESHSYNC_OK;
}
