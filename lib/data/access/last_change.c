/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the last changes of devices, and recognizes departures among them. */
#include "access/last_change.h"

#include <stdlib.h>

#include "access/record_encoding.h"
#include "base/dynamic_array.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "wire/msgpack_check.h"

static int last_order(const void *a, const void *b)
{
    return memcmp(a, b, MESHSYNC_NODE_ID_BYTES);
}

meshsync_status msy_last_changes_init(struct msy_last_changes *all, struct msy_alloc *alloc,
                                      struct msy_store_txn *txn, uint32_t space)
{
    struct msy_vector vector;
    *all = (struct msy_last_changes){.txn = txn, .alloc = alloc, .space = space};
    msy_vector_init(&vector, alloc);
    meshsync_status status = msy_history_vector(txn, space, &vector);
    if (status == MESHSYNC_OK && vector.count > 0) {
        all->tips = msy_new_array(alloc, vector.count, sizeof *all->tips);
        all->count = all->tips != NULL ? vector.count : 0;
        status = all->tips != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < all->count && status == MESHSYNC_OK; i++) {
        struct msy_epoch epoch = {.ordinal = 0};
        status = msy_history_epoch(txn, space, &vector.tips[i].actor, &epoch);
        memcpy(all->tips[i].device, epoch.device, sizeof epoch.device);
        all->tips[i].tip = vector.tips[i];
    }
    if (status == MESHSYNC_OK && all->count > 1) {
        qsort(all->tips, all->count, sizeof *all->tips, last_order);
    }
    msy_vector_fini(&vector);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

void msy_last_changes_fini(struct msy_last_changes *all)
{
    msy_free(all->alloc, all->tips, all->count * sizeof *all->tips);
    all->tips = NULL;
    all->count = 0;
}

/* Returns true for a record [1, cut, flags] that announces a departure. */
static bool last_parse_departure(meshsync_bytes payload, struct msy_decision_list *cut)
{
    struct msy_cursor cursor;
    meshsync_bytes part;
    uint64_t version = 0, flags = 0;
    uint32_t count = 0;
    if (!msy_control_array(payload, &part)) {
        return false;
    }
    msy_cursor_init(&cursor, part);
    if (!msy_mp_array(&cursor, &count) || count < 3 || !msy_mp_uint(&cursor, &version) ||
        version != 1 || !msy_mp_raw(&cursor, &part) || !msy_mp_uint(&cursor, &flags)) {
        return false;
    }
    msy_cursor_init(&cursor, part);
    const bool good = msy_mp_array(&cursor, &cut->count);
    cut->items = msy_bytes(cursor.at, msy_cursor_left(&cursor));
    return good && (flags & MSY_SEEN_DEPARTS) != 0;
}

/* Sets *lsn to the change with the device's departure record, or to 0 if there is none. */
static meshsync_status last_find_departure(const struct msy_last_changes *all,
                                           const uint8_t device[32], uint64_t *lsn,
                                           struct msy_decision_list *cut)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    struct msy_leaf leaf;
    meshsync_bytes payload;
    size_t len = 0;
    *lsn = 0;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name("seen")); /* Both parts fit. */
    (void)msy_path_append(path, &len, sizeof path, msy_bytes(device, 32));
    msy_leaf_init(&leaf, all->alloc);
    meshsync_status status = msy_control_leaf(all->txn, all->space, msy_bytes(path, len), &leaf);
    if (status == MESHSYNC_OK && leaf.entries_count == 1 &&
        leaf.entries[0].kind == MSY_CONTROL_KIND_VALUE) {
        status = msy_control_payload(all->txn, &leaf.entries[0], &payload);
        if (status == MESHSYNC_OK && last_parse_departure(payload, cut)) {
            *lsn = leaf.entries[0].lsn;
        }
    }
    msy_leaf_fini(&leaf);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static bool last_cut_has(struct msy_decision_list cut, const struct msy_tip *tip)
{
    struct msy_tip listed;
    while (msy_decision_next_tip(&cut, &listed)) {
        if (listed.seq == tip->seq &&
            memcmp(listed.hash, tip->hash, MSY_DECISION_HASH_BYTES) == 0) {
            return true;
        }
    }
    return false;
}

meshsync_status msy_last_change_of(const struct msy_last_changes *all, const uint8_t device[32],
                                   struct msy_last_change *last)
{
    struct msy_decision_list cut = {.count = 0};
    uint64_t departure = 0;
    uint32_t at = 0;
    bool announced = false, cancelled = false;
    *last = (struct msy_last_change){.tips = NULL};
    if (!msy_array_find(all->tips, all->count, sizeof *all->tips, device, last_order, &at)) {
        return MESHSYNC_OK;
    }
    last->tips = &all->tips[at];
    meshsync_status status = last_find_departure(all, device, &departure, &cut);
    for (; status == MESHSYNC_OK && at < all->count && last_order(&all->tips[at], device) == 0;
         at++) {
        const struct msy_tip *tip = &all->tips[at].tip;
        uint64_t lsn = 0, hlc = 0;
        status = msy_history_find(all->txn, all->space, &tip->actor, tip->seq, NULL, &lsn);
        status = status == MESHSYNC_OK ? msy_control_timestamp(all->txn, lsn, &hlc) : status;
        status = status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
        last->count += 1;
        last->at_ms = hlc >> 16 > last->at_ms ? hlc >> 16 : last->at_ms;
        last->lsn = lsn > last->lsn ? lsn : last->lsn;
        if (departure != 0) {
            announced = announced || lsn == departure;
            cancelled = cancelled || (lsn != departure && !last_cut_has(cut, tip));
        }
    }
    last->departed = status == MESHSYNC_OK && announced && !cancelled;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

meshsync_status msy_has_departed(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t space,
                                 const uint8_t device[32], bool *departed)
{
    struct msy_last_changes all = {.txn = txn, .alloc = alloc, .space = space};
    struct msy_last_change last = {.departed = false};
    struct msy_decision_list cut;
    uint64_t lsn = 0;
    meshsync_status status = last_find_departure(&all, device, &lsn, &cut);
    if (status == MESHSYNC_OK && lsn != 0) {
        status = msy_last_changes_init(&all, alloc, txn, space);
        status = status == MESHSYNC_OK ? msy_last_change_of(&all, device, &last) : status;
        msy_last_changes_fini(&all);
    }
    *departed = last.departed;
    return status;
}
