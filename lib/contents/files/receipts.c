/* SPDX-License-Identifier: Apache-2.0 */
/* A receipt is a position in this node's log, for the space or for one collection. The files that
 * were committed after it are found in the log. */
#include "files/receipts.h"

#include "base/interrupt.h"
#include "files/excluded_uses.h"
#include "wire/change.h"

enum { RECEIPT_BYTES = 16 }; /* The copy of the space, and the LSN. */

struct receipts_search {
    struct msy_files_space rows; /* Only a store and a row. */
    struct msy_change_header header;
    uint64_t copy, lsn;
};

/* The key is "d" and the collection, since the follower's state has the empty one. */
static meshsync_bytes receipts_key(meshsync_bytes collection,
                                   uint8_t key[1 + MESHSYNC_NAME_BYTES_MAX])
{
    const size_t len = (size_t)msy_files_min(collection.len, MESHSYNC_NAME_BYTES_MAX);
    key[0] = 'd';
    if (len > 0) {
        memcpy(key + 1, collection.data, len);
    }
    return msy_bytes(key, 1 + len);
}

/* Returns 0 if there is no readable receipt for this copy of the space. */
static uint64_t receipts_lsn(struct msy_files_space *own, meshsync_bytes collection, uint64_t copy)
{
    uint8_t key[1 + MESHSYNC_NAME_BYTES_MAX];
    return msy_files_row_get(own, MSY_ROW_STATE, receipts_key(collection, key)) == MESHSYNC_OK &&
                   own->row.len == RECEIPT_BYTES && msy_get_be64(own->row.data) == copy
               ? msy_get_be64(own->row.data + 8)
               : 0;
}

void msy_receipts_add(struct msy_files_space *own, const struct msy_wait_scope *scope)
{
    uint8_t key[1 + MESHSYNC_NAME_BYTES_MAX];
    uint8_t value[RECEIPT_BYTES];
    if (scope->lsn > receipts_lsn(own, scope->collection, scope->copy)) {
        msy_put_be64(value, scope->copy);
        msy_put_be64(value + 8, scope->lsn);
        /* Without the receipt, the node merely has to ask a peer again. */
        (void)msy_files_row_put(own, MSY_ROW_STATE, receipts_key(scope->collection, key),
                                msy_bytes(value, sizeof value));
    }
}

static meshsync_status receipts_check_file(void *user, const struct msy_cstore_place *place,
                                           const struct msy_content_root *root)
{
    struct receipts_search *search = user;
    struct msy_cstore_info info;
    const meshsync_status status = msy_cstore_info(search->rows.store, root, &info);
    return status == MESHSYNC_OK && root->size > MSY_CONTENT_INLINE_BYTES_MAX && info.is_live &&
                   info.has_copies &&
                   search->lsn > receipts_lsn(&search->rows, place->collection, search->copy)
               ? MESHSYNC_E_EXISTS
               : status;
}

static meshsync_status receipts_check_change(struct receipts_search *search, meshsync_space *space,
                                             struct msy_store_txn *txn,
                                             const struct msy_record *record)
{
    meshsync_bytes header, body;
    const uint8_t *signature = NULL;
    struct msy_epoch epoch;
    uint32_t work = 0;
    if (msy_change_parse_header(record->change, &search->header, &header, &signature, &body) !=
        MESHSYNC_OK) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    const meshsync_status status =
        msy_history_epoch(txn, record->space, &search->header.actor, &epoch);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return memcmp(epoch.device, space->node->id, sizeof epoch.device) == 0
               ? msy_excluded_visit_change(space, txn, search->lsn, receipts_check_file, search,
                                           &work)
               : MESHSYNC_OK;
}

static meshsync_status receipts_search_log(struct receipts_search *search, meshsync_space *space,
                                           meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    meshsync_status status = msy_node_begin_long_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t mark = msy_store_mark(txn);
    search->copy = msy_space_in(txn, space->number);
    const uint64_t received = receipts_lsn(&search->rows, msy_bytes(NULL, 0), search->copy);
    for (search->lsn = (received > search->lsn ? received : search->lsn) + 1;
         status == MESHSYNC_OK && (status = msy_interrupt_poll(error)) == MESHSYNC_OK &&
         (status = msy_history_peek_from(txn, &search->lsn, &record)) == MESHSYNC_OK;
         search->lsn++) {
        if (record.space == search->copy && !msy_record_is_stub(&record)) {
            status = receipts_check_change(search, space, txn, &record);
        }
        msy_store_release(txn, mark);
    }
    msy_node_end_read(txn);
    return msy_files_ended(status);
}

meshsync_status msy_receipts_check(const struct msy_files_space *own, uint64_t after,
                                   meshsync_error *error)
{
    struct receipts_search *search = msy_new(own->alloc, sizeof *search);
    if (search == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    search->rows.store = own->store;
    search->lsn = after;
    msy_buf_init(&search->rows.row, own->alloc, RECEIPT_BYTES);
    const meshsync_status status = receipts_search_log(search, own->space, error);
    msy_buf_fini(&search->rows.row);
    msy_free(own->alloc, search, sizeof *search);
    return status;
}
