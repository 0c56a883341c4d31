/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the tips and the excluded changes of a cut for a certificate. */
#include "base/dynamic_array.h"
#include "replica/image_build.h"
#include "state/state.h"

static int describe_order(const void *item, const void *key)
{
    return memcmp(item, key, MSY_CERT_TIP_BYTES);
}

/* Moves the last entry of a list to its sorted place. */
static void describe_sort_last(struct msy_buf *list, size_t entry_bytes)
{
    uint8_t entry[MSY_CERT_RANGE_BYTES];
    const uint32_t count = (uint32_t)(list->len / entry_bytes) - 1;
    uint32_t at = 0;
    memcpy(entry, list->data + count * entry_bytes, entry_bytes);
    (void)msy_array_find(list->data, count, entry_bytes, entry, describe_order, &at);
    msy_array_open_gap(list->data, count, at, entry_bytes);
    memcpy(list->data + at * entry_bytes, entry, entry_bytes);
}

/* Adds a change to the excluded ranges. It extends the range that ends with its predecessor. */
static meshsync_status describe_exclude(struct msy_buf *excluded, const struct msy_tip *tip,
                                        const uint8_t *prev)
{
    uint8_t key[MSY_CERT_TIP_BYTES];
    struct msy_cert_range range = {*tip, tip->seq};
    struct msy_tip before = {.actor = tip->actor, .seq = tip->seq - 1};
    const uint32_t count = (uint32_t)(excluded->len / MSY_CERT_RANGE_BYTES);
    uint32_t at = 0;
    memcpy(before.hash, prev, sizeof before.hash);
    msy_tip_pack(key, &before);
    if (msy_array_find(excluded->data, count, MSY_CERT_RANGE_BYTES, key, describe_order, &at)) {
        range.first =
            msy_cert_range(&(struct msy_cert){.excluded = msy_buf_bytes(excluded)}, at).first;
        msy_array_close_gap(excluded->data, count, at, MSY_CERT_RANGE_BYTES);
        excluded->len -= MSY_CERT_RANGE_BYTES;
    } else if (count == MSY_CERT_RANGES_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    const meshsync_status status = msy_cert_put_range(excluded, &range);
    if (status == MESHSYNC_OK) {
        describe_sort_last(excluded, MSY_CERT_RANGE_BYTES);
    }
    return status;
}

static meshsync_status describe_change(struct msy_store_txn *txn, uint32_t space,
                                       const struct msy_vector *cut,
                                       struct msy_image_listing *listing,
                                       struct msy_change_header *header, struct msy_buf *excluded)
{
    struct msy_record record;
    bool covers = false;
    meshsync_status status = msy_history_record_raw(txn, listing->lsn, &record);
    /* A change that was compacted before it was excluded has had its effect, so it is sealed. */
    if (status != MESHSYNC_OK || msy_record_lacks_ops(&record)) {
        listing->omits = true;
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = msy_control_header(&record, header);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_tip tip = {.actor = header->actor, .seq = header->seq};
    memcpy(tip.hash, record.hash, sizeof tip.hash);
    struct msy_tip chain = tip;
    status = msy_history_resolve_tip(txn, space, &chain);
    if (status == MESHSYNC_OK) {
        status = msy_history_covers(txn, space, cut, &chain.actor, chain.seq, &covers);
    }
    return status == MESHSYNC_OK && covers ? describe_exclude(excluded, &tip, header->prev)
                                           : status;
}

meshsync_status msy_image_describe_excluded(struct msy_store_txn *txn, uint32_t space,
                                            const struct msy_vector *cut, uint64_t count,
                                            struct msy_image_listing *listing,
                                            struct msy_buf *excluded)
{
    uint8_t key[MSY_EXCLUDED_KEY_BYTES];
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_NAMES};
    struct msy_change_header *header =
        (struct msy_change_header *)msy_new(excluded->alloc, sizeof *header);
    if (header == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    row.from = msy_key_excluded(key, space, listing->lsn);
    row.prefix = msy_bytes(key, sizeof key - 8);
    for (uint64_t i = 0; msy_store_each(&row); i++) {
        row.status = MESHSYNC_E_STORE_CORRUPT;
        if (row.key.len == sizeof key) {
            listing->lsn = msy_get_be64(row.key.data + row.prefix.len);
            row.status = i < count ? describe_change(txn, space, cut, listing, header, excluded)
                                   : MESHSYNC_E_BUSY;
        }
    }
    msy_free(excluded->alloc, header, sizeof *header);
    return row.status;
}

meshsync_status msy_image_describe_tips(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_vector *cut, struct msy_buf *tips)
{
    meshsync_status status = cut->count > MSY_CUT_TIPS_MAX ? MESHSYNC_E_LIMIT : MESHSYNC_OK;
    msy_buf_reset(tips);
    for (uint32_t i = 0; i < cut->count && status == MESHSYNC_OK; i++) {
        struct msy_tip tip = cut->tips[i];
        status = msy_history_actor(txn, space, &cut->tips[i].actor, &tip.actor);
        status = status == MESHSYNC_OK ? msy_cert_put_tip(tips, &tip) : status;
        if (status == MESHSYNC_OK) {
            describe_sort_last(tips, MSY_CERT_TIP_BYTES);
        }
    }
    return status;
}

meshsync_status msy_image_describe(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_vector *cut, struct msy_buf *tips,
                                   struct msy_buf *excluded)
{
    struct msy_image_listing listing = {0};
    const meshsync_status status = msy_image_describe_tips(txn, space, cut, tips);
    msy_buf_reset(excluded);
    return status == MESHSYNC_OK
               ? msy_image_describe_excluded(txn, space, cut, UINT64_MAX, &listing, excluded)
               : status;
}
