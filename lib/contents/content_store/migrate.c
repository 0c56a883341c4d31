/* SPDX-License-Identifier: Apache-2.0 */
/* Proposes each stored content for splitting. */
#include "content_store/migrate.h"

#include "content_store/pieces.h"

static void migrate_propose(struct msy_cstore *store, struct msy_cs_record *record)
{
    /* On a folder's old version, the flag also protects the store's copy. */
    if ((record->is.flags & MSY_CS_OLD) == 0) {
        record->is.flags &= ~(uint64_t)MSY_CS_JOINED;
        msy_cs_save(store, record);
    }
    if (msy_cs_may_split(&record->is, record->root.size)) {
        msy_cs_propose_split(store, &record->root);
    }
}

meshsync_status msy_cstore_propose_all(struct msy_cstore *store)
{
    struct msy_cs_record record = {.root = {.size = 0}};
    meshsync_status status = MESHSYNC_OK;
    for (bool is_found = true; is_found && status == MESHSYNC_OK;) {
        msy_cs_begin_update(store);
        is_found = msy_cs_record_next(store, 0, &record);
        if (is_found) {
            migrate_propose(store, &record);
        }
        status = msy_cs_end(store);
    }
    return status == MESHSYNC_OK ? msy_cstore_sync(store, NULL) : status;
}
