/* SPDX-License-Identifier: Apache-2.0 */
#include "log/compact_pending.h"

#include "log/compact_progress.h"
#include "log/history.h"

static struct msy_actor owing_whole(void)
{
    struct msy_actor whole;
    memset(whole.id, 0xff, sizeof whole.id);
    return whole;
}

bool msy_owing_is_whole(const uint8_t *actor)
{
    const struct msy_actor whole = owing_whole();
    return memcmp(actor, whole.id, sizeof whole.id) == 0;
}

meshsync_status msy_owing_again(struct msy_store_txn *txn, uint32_t space, uint64_t from,
                                uint64_t last)
{
    const struct msy_actor whole = owing_whole();
    struct msy_actor actor = {{0}};
    struct msy_watermark floor;
    uint64_t seq = 0;
    meshsync_status status = msy_history_next_pending(txn, space, &actor, &seq);
    if (status == MESHSYNC_E_END) {
        status = msy_watermark_read(txn, space, &floor);
        if (status == MESHSYNC_OK) { /* Who took names was told their ground. */
            status = from < floor.past ? msy_history_next_stub_dep(txn, space, &actor, &seq)
                                       : MESHSYNC_E_END;
        }
    }
    if (status == MESHSYNC_OK) {
        status = msy_history_pending(txn, space, &whole, &seq);
    }
    if (status == MESHSYNC_OK) {
        status = msy_watermark_set_pending(txn, space, &whole, seq < last ? last : seq + 1);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_history_complete(struct msy_store_txn *txn, uint32_t space, bool *complete)
{
    struct msy_actor actor = {{0}};
    uint64_t seq = 0;
    *complete = true;
    meshsync_status status = msy_history_next_pending(txn, space, &actor, &seq);
    while (status == MESHSYNC_OK && *complete) {
        if (!msy_owing_is_whole(actor.id)) {
            status = msy_history_has(txn, space, &actor, seq, complete);
        }
        if (status == MESHSYNC_OK && *complete) {
            status = msy_history_next_pending(txn, space, &actor, &seq);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status owing_put(struct msy_buf *out, const struct msy_actor *actor, uint64_t seq,
                                 uint64_t stamp)
{
    static const uint8_t none[24 + 4];
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append(out, actor->id, sizeof actor->id);
    (void)msy_buf_append_be64(out, seq);
    (void)msy_buf_append_be64(out, stamp);
    (void)msy_buf_append(out, none, sizeof none);
    return msy_buf_end(out, start);
}

static meshsync_status owing_stamp(struct msy_store_txn *txn, uint64_t *stamp)
{
    meshsync_bytes value;
    meshsync_status status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_HLC), &value);
    *stamp = status == MESHSYNC_OK && value.len == 8 ? msy_get_be64(value.data) : 0;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Finds the last change of a chain that came up to an LSN: by halves, since numbers and LSNs rise
 * together. first: the number with which the chain begins. tip->seq is less than that if there is
 * none. */
static meshsync_status owing_halve(struct msy_store_txn *txn, uint32_t space, uint64_t until,
                                   uint64_t first, struct msy_tip *tip)
{
    uint64_t low = first;
    uint64_t high = tip->seq;
    meshsync_status status = MESHSYNC_OK;
    while (low < high && status == MESHSYNC_OK) {
        const uint64_t middle = low + (high - low) / 2;
        uint64_t lsn = 0;
        status = msy_history_find(txn, space, &tip->actor, middle, NULL, &lsn);
        low = lsn <= until ? middle + 1 : low;
        high = lsn <= until ? high : middle;
    }
    tip->seq = low - 1;
    return status;
}

/* Steps back from a tip, through the epochs of its device, to the last change that came up to an
 * LSN. *found: there is one. */
static meshsync_status owing_back(struct msy_store_txn *txn, uint32_t space, uint64_t until,
                                  struct msy_tip *tip, bool *found)
{
    struct msy_epoch epoch = {.has_predecessor = true};
    uint64_t lsn = 0;
    *found = false;
    meshsync_status status = msy_history_find(txn, space, &tip->actor, tip->seq, tip->hash, &lsn);
    while (status == MESHSYNC_OK && lsn > until && epoch.has_predecessor) {
        status = msy_history_epoch(txn, space, &tip->actor, &epoch);
        if (status == MESHSYNC_OK) {
            status = owing_halve(txn, space, until, epoch.first_seq, tip);
        }
        if (status == MESHSYNC_OK && tip->seq >= epoch.first_seq) {
            lsn = until;
        } else if (status == MESHSYNC_OK && epoch.has_predecessor) {
            *tip = epoch.predecessor;
            status = msy_history_find(txn, space, &tip->actor, tip->seq, tip->hash, &lsn);
        }
    }
    *found = status == MESHSYNC_OK && lsn <= until;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

meshsync_status msy_names_tips(struct msy_store_txn *txn, uint32_t space, struct msy_buf *out)
{
    struct msy_vector vector;
    struct msy_watermark floor;
    struct msy_actor actor = {{0}};
    uint64_t seq = 0;
    uint64_t stamp = 0;
    uint64_t erased = 0;
    msy_vector_init(&vector, out->alloc);
    meshsync_status status = owing_stamp(txn, &stamp);
    if (status == MESHSYNC_OK) {
        status = msy_watermark_read(txn, space, &floor);
    }
    if (status == MESHSYNC_OK) {
        status = msy_history_erased(txn, space, &erased);
    }
    if (status == MESHSYNC_OK) {
        status = msy_history_vector(txn, space, &vector);
    }
    for (uint32_t i = 0; i < vector.count && status == MESHSYNC_OK; i++) {
        struct msy_tip tip = vector.tips[i];
        bool found = false;
        const uint64_t until = erased >= floor.lsn ? erased : floor.lsn - 1;
        status = floor.lsn > 0 ? owing_back(txn, space, until, &tip, &found) : status;
        if (status == MESHSYNC_OK && found) {
            status = owing_put(out, &tip.actor, tip.seq, stamp);
        }
    }
    msy_vector_fini(&vector);
    while (status == MESHSYNC_OK) {
        status = msy_history_next_stub_dep(txn, space, &actor, &seq);
        if (status == MESHSYNC_OK) {
            status = owing_put(out, &actor, seq, stamp);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}
