/* SPDX-License-Identifier: Apache-2.0 */
/* Loads a change of the log in slices, and starts again if its record is rewritten. */
#include "replica/change_loader.h"

void msy_loader_init(struct msy_loader *loader, struct msy_alloc *alloc)
{
    memset(loader, 0, sizeof *loader);
    msy_buf_init(&loader->bytes, alloc, MSY_CHANGE_BYTES_MAX);
    msy_change_init(&loader->change, alloc);
}

void msy_loader_fini(struct msy_loader *loader)
{
    msy_buf_fini(&loader->bytes);
    msy_change_fini(&loader->change);
}

meshsync_status msy_loader_slice(struct msy_loader *loader, struct msy_store_txn *txn, uint64_t lsn,
                                 struct msy_record *record)
{
    meshsync_status status = msy_history_record_slice(txn, lsn, &loader->check, record);
    if (status != MESHSYNC_OK || loader->check.began) {
        loader->parsed = false;
        loader->parsing = (struct msy_parsing){.next = 0};
    }
    if (status == MESHSYNC_OK && !loader->parsed && !msy_record_is_stub(record)) {
        status = msy_change_load_slice(&loader->change, record->change, &loader->bytes,
                                       &loader->parsing);
        loader->parsed = status == MESHSYNC_OK;
    }
    status = status == MESHSYNC_E_PROTOCOL ? msy_store_suspect(txn, lsn, MESHSYNC_E_STORE_CORRUPT)
                                           : status;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}
