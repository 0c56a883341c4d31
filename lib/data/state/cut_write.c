/* SPDX-License-Identifier: Apache-2.0 */
/* Converts a prefix of this node's log into a list of tips. Declared in state/cut.h. */
#include <stdlib.h>

#include "access/last_change.h"
#include "state/cut.h"
#include "wire/msgpack_check.h"

enum { CUT_PREFIX_BYTES = 8 };

/* Sets *within if a change that this node has or had lies at or before LSN `last`. Returns
 * E_FORGOTTEN if the change is discarded and may have come later. */
static meshsync_status cut_within(struct msy_store_txn *txn, uint32_t space, uint64_t last,
                                  const struct msy_actor *chain, uint64_t seq, bool *within)
{
    struct msy_watermark watermark;
    uint64_t lsn = 0;
    meshsync_status status = msy_history_find(txn, space, chain, seq, NULL, &lsn);
    if (status == MESHSYNC_E_FORGOTTEN) {
        status = msy_watermark_read(txn, space, &watermark);
        if (status == MESHSYNC_OK && watermark.past > 0 && watermark.past - 1 > last) {
            status = MESHSYNC_E_FORGOTTEN;
        }
    }
    *within = lsn <= last;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* Moves tip back to its actor's last change at or before LSN `last`. The actor's first change must
 * be at or before that LSN. */
static meshsync_status cut_search(struct msy_store_txn *txn, uint32_t space, uint64_t last,
                                  uint64_t first_seq, struct msy_tip *tip)
{
    uint64_t low = first_seq;
    while (low < tip->seq) {
        const uint64_t middle = low + (tip->seq - low + 1) / 2;
        bool within = false;
        meshsync_status status = cut_within(txn, space, last, &tip->actor, middle, &within);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (within) {
            low = middle;
        } else {
            tip->seq = middle - 1;
        }
    }
    return msy_history_hash(txn, space, tip);
}

/* Moves tip back to its device's last change at or before LSN `last`. That change may belong to an
 * earlier actor id (epoch) of the device. Sets tip->seq to 0 if there is no such change. */
static meshsync_status cut_go_back(struct msy_store_txn *txn, uint32_t space, uint64_t last,
                                   struct msy_tip *tip, bool *left_chain)
{
    for (;;) {
        struct msy_epoch epoch;
        bool within = false;
        meshsync_status status = cut_within(txn, space, last, &tip->actor, tip->seq, &within);
        if (status != MESHSYNC_OK || within) {
            return status;
        }
        status = msy_history_epoch(txn, space, &tip->actor, &epoch);
        if (status == MESHSYNC_OK) {
            status = cut_within(txn, space, last, &tip->actor, epoch.first_seq, &within);
        }
        if (status != MESHSYNC_OK || within) {
            return status == MESHSYNC_OK ? cut_search(txn, space, last, epoch.first_seq, tip)
                                         : status;
        }
        *left_chain = true;
        tip->seq = 0;
        if (!epoch.has_predecessor) {
            return MESHSYNC_OK;
        }
        *tip = epoch.predecessor;
    }
}

static meshsync_status cut_drop_implied(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_vector *tips)
{
    for (uint32_t i = 0; i < tips->count && tips->count > 1;) {
        const struct msy_tip tip = tips->tips[i];
        bool implied = false;
        msy_vector_drop(tips, &tip.actor);
        meshsync_status status =
            msy_history_covers(txn, space, tips, &tip.actor, tip.seq, &implied);
        if (status == MESHSYNC_OK && !implied) {
            status = msy_vector_raise(tips, &tip);
            i++;
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return MESHSYNC_OK;
}

struct cut_of_device {
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    struct msy_tip tip;
};

static int cut_order_devices(const void *a, const void *b)
{
    return memcmp(((const struct cut_of_device *)a)->device,
                  ((const struct cut_of_device *)b)->device, MESHSYNC_NODE_ID_BYTES);
}

/* Drops every tip that is an ancestor of another tip. This happens only when a cloned device has
 * two branches with a common history. It is therefore enough to compare the tips of each device
 * with each other. */
static meshsync_status cut_keep_greatest(struct msy_store_txn *txn, uint32_t space,
                                         struct cut_of_device *all, uint32_t count,
                                         struct msy_vector *tips)
{
    struct msy_vector own;
    meshsync_status status = MESHSYNC_OK;
    qsort(all, count, sizeof *all, cut_order_devices);
    msy_vector_init(&own, tips->alloc);
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK;) {
        const uint32_t first = i;
        msy_vector_reset(&own);
        for (; i < count && status == MESHSYNC_OK && cut_order_devices(&all[first], &all[i]) == 0;
             i++) {
            status = msy_vector_raise(&own, &all[i].tip);
        }
        if (status == MESHSYNC_OK) {
            status = cut_drop_implied(txn, space, &own);
        }
        for (uint32_t k = 0; k < own.count && status == MESHSYNC_OK; k++) {
            status = msy_vector_raise(tips, &own.tips[k]);
        }
    }
    msy_vector_fini(&own);
    return status;
}

static meshsync_status cut_minimize(struct msy_store_txn *txn, uint32_t space,
                                    struct msy_vector *tips)
{
    const uint32_t count = tips->count;
    struct cut_of_device *all =
        (struct cut_of_device *)msy_new_array(tips->alloc, count + 1, sizeof *all);
    meshsync_status status = all != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        struct msy_epoch epoch;
        status = msy_history_epoch(txn, space, &tips->tips[i].actor, &epoch);
        memcpy(all[i].device, epoch.device, sizeof all[i].device);
        all[i].tip = tips->tips[i];
    }
    if (status == MESHSYNC_OK) {
        msy_vector_reset(tips);
        status = cut_keep_greatest(txn, space, all, count, tips);
    }
    msy_free(tips->alloc, all, (count + 1) * sizeof *all);
    return status;
}

static meshsync_status cut_tips_at(struct msy_store_txn *txn, uint32_t space, uint64_t last,
                                   struct msy_vector *tips)
{
    struct msy_vector now;
    bool left_chain = false;
    msy_vector_init(&now, tips->alloc);
    meshsync_status status = msy_history_vector(txn, space, &now);
    for (uint32_t i = 0; i < now.count && status == MESHSYNC_OK; i++) {
        struct msy_tip tip = now.tips[i];
        status = cut_go_back(txn, space, last, &tip, &left_chain);
        if (status == MESHSYNC_OK && tip.seq > 0) {
            status = msy_vector_raise(tips, &tip);
        }
    }
    msy_vector_fini(&now);
    return status == MESHSYNC_OK && left_chain ? cut_minimize(txn, space, tips) : status;
}

static int cut_order(const void *a, const void *b)
{
    const struct msy_tip *left = (const struct msy_tip *)a;
    const struct msy_tip *right = (const struct msy_tip *)b;
    const int order = msy_actor_compare(&left->actor, &right->actor);
    if (order != 0 || left->seq == right->seq) {
        return order != 0 ? order : memcmp(left->hash, right->hash, CUT_PREFIX_BYTES);
    }
    return left->seq < right->seq ? -1 : 1;
}

/* Encodes the tips, identifying each by its actor id. The local id of a fork's branch cannot be
 * used, because other nodes may know a different set of forks. */
static meshsync_status cut_put_tips(struct msy_store_txn *txn, uint32_t space,
                                    struct msy_vector *tips, struct msy_buf *out)
{
    for (uint32_t i = 0; i < tips->count; i++) {
        struct msy_actor *actor = &tips->tips[i].actor;
        meshsync_status status = msy_history_actor(txn, space, actor, actor);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    if (tips->count > 1) {
        qsort(tips->tips, tips->count, sizeof *tips->tips, cut_order);
    }
    const size_t start = msy_buf_begin(out);
    (void)msy_mp_put_array(out, tips->count);
    for (uint32_t i = 0; i < tips->count; i++) {
        const struct msy_tip *tip = &tips->tips[i];
        (void)msy_mp_put_array(out, 3);
        (void)msy_mp_put_bin(out, msy_bytes(tip->actor.id, sizeof tip->actor.id));
        (void)msy_mp_put_uint(out, tip->seq);
        (void)msy_mp_put_bin(out, msy_bytes(tip->hash, CUT_PREFIX_BYTES));
    }
    return msy_buf_end(out, start);
}

meshsync_status msy_cut_write(struct msy_store_txn *txn, uint32_t space, uint64_t last,
                              struct msy_buf *out)
{
    struct msy_vector tips;
    msy_vector_init(&tips, out->alloc);
    meshsync_status status = cut_tips_at(txn, space, last, &tips);
    if (status == MESHSYNC_OK) {
        status = tips.count <= MSY_CUT_TIPS_MAX ? cut_put_tips(txn, space, &tips, out)
                                                : MESHSYNC_E_LIMIT;
    }
    msy_vector_fini(&tips);
    return status;
}

meshsync_status msy_cut_write_device(struct msy_store_txn *txn, uint32_t space,
                                     const uint8_t device[32], struct msy_buf *out)
{
    struct msy_last_changes all;
    struct msy_last_change own = {.count = 0};
    struct msy_vector tips;
    msy_vector_init(&tips, out->alloc);
    meshsync_status status = msy_last_changes_init(&all, out->alloc, txn, space);
    status = status == MESHSYNC_OK ? msy_last_change_of(&all, device, &own) : status;
    for (uint32_t i = 0; i < own.count && status == MESHSYNC_OK; i++) {
        status = msy_vector_raise(&tips, &own.tips[i].tip);
    }
    status = status == MESHSYNC_OK ? cut_put_tips(txn, space, &tips, out) : status;
    msy_vector_fini(&tips);
    msy_last_changes_fini(&all);
    return status;
}
