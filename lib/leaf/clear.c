/* SPDX-License-Identifier: Apache-2.0 */
#include "leaf/clear.h"

#include "leaf/control.h"
#include "wire/msgpack_check.h"

enum { PAST_BYTES_MAX = 1 << 30 };

void msy_past_init(struct msy_past *past, struct msy_alloc *alloc)
{
    past->looked = past->lsn;
    past->begun = false;
    past->before = 0;
    msy_buf_init(&past->marks, alloc, PAST_BYTES_MAX);
}

void msy_past_fini(struct msy_past *past)
{
    msy_buf_fini(&past->marks);
}

static bool past_has(const struct msy_past *past, uint64_t lsn)
{
    uint64_t at = past->lsn - 1 - lsn;
    return at / 8 < past->marks.len && (past->marks.data[at / 8] >> (at % 8) & 1) != 0;
}

static meshsync_status past_mark(struct msy_past *past, const struct msy_tip *cause)
{
    uint64_t lsn = 0;
    meshsync_status status =
        msy_history_find(past->txn, past->space, &cause->actor, cause->seq, cause->hash, &lsn);
    if (status != MESHSYNC_OK || lsn >= past->lsn) {
        return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT
                                                                       : status;
    }
    uint64_t at = past->lsn - 1 - lsn;
    if (at / 8 >= past->marks.len) {
        size_t more = (size_t)(at / 8 + 1) - past->marks.len;
        status = msy_buf_reserve(&past->marks, more);
        if (status != MESHSYNC_OK) {
            return status;
        }
        memset(past->marks.data + past->marks.len, 0, more);
        past->marks.len += more;
    }
    past->marks.data[at / 8] |= (uint8_t)(1u << at % 8);
    return MESHSYNC_OK;
}

static meshsync_status past_mark_causes(struct msy_past *past,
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
        status = past_mark(past, &before);
    }
    for (uint32_t i = 0; i < header->heads_count && status == MESHSYNC_OK; i++) {
        status = past_mark(past, &header->heads[i]);
    }
    return status;
}

/* Is the change at lsn among what the change builds on? The log is in causal order, so that one
 * walk back through it, over what is marked, finds all causes. What a forgotten change built on is
 * not known any more. It is old, so its author is taken to have seen all that was older here. */
static meshsync_status past_reaches(struct msy_past *past, uint64_t lsn, bool *reaches)
{
    meshsync_status status = MESHSYNC_OK;
    if (!past->begun) {
        past->begun = true;
        status = past_mark_causes(past, past->header);
    }
    while (status == MESHSYNC_OK && past->looked > lsn + 1 && past->before <= lsn) {
        struct msy_record record;
        past->looked -= 1;
        if (!past_has(past, past->looked)) {
            continue;
        }
        status = msy_history_record(past->txn, past->looked, &record);
        if (status == MESHSYNC_OK && msy_record_forgotten(&record)) {
            past->before = past->looked;
            continue;
        }
        if (status == MESHSYNC_OK) {
            status = msy_control_header(&record, past->scratch);
        }
        if (status == MESHSYNC_OK) {
            status = past_mark_causes(past, past->scratch);
        }
    }
    *reaches = status == MESHSYNC_OK && (past->before > lsn || past_has(past, lsn));
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

meshsync_status msy_past_clears(struct msy_past *past, const struct msy_vector *vector,
                                const struct msy_tip *tip, uint64_t lsn, bool *clears)
{
    struct msy_tip named = *tip;
    meshsync_status status = msy_history_name(past->txn, past->space, &named);
    if (status == MESHSYNC_OK && !msy_actor_equal(&named.actor, &tip->actor)) {
        return past_reaches(past, lsn, clears);
    }
    /* Before all forks: whatever of the actor was seen implies it. */
    return status == MESHSYNC_OK
               ? msy_history_includes(past->txn, past->space, vector, &tip->actor, tip->seq, clears)
               : status;
}

meshsync_status msy_past_knew(struct msy_past *past, const struct msy_tip *tip, uint64_t lsn,
                              bool *knew)
{
    struct msy_tip named = *tip;
    meshsync_status status = msy_history_name(past->txn, past->space, &named);
    *knew = status == MESHSYNC_OK && lsn < past->lsn;
    return *knew && !msy_actor_equal(&named.actor, &tip->actor) ? past_reaches(past, lsn, knew)
                                                                : status;
}

meshsync_status msy_past_read_clear(meshsync_bytes payload, struct msy_vector *vector)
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
