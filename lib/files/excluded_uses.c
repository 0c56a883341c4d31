/* SPDX-License-Identifier: Apache-2.0 */
/* The feed omits excluded changes, so they are read from the log. A row names such a change for
 * each content, and counts only while that change is excluded. */
#include "files/excluded_uses.h"

#include "files/references.h"
#include "state/state.h"

/* Gets the LSN in a row, or 0 if there is none. */
static meshsync_status excluded_get(struct msy_files_space *own, meshsync_bytes key, uint64_t *lsn)
{
    const meshsync_status status = msy_files_row_get(own, MSY_ROW_EXCLUDED, key);
    *lsn = status == MESHSYNC_OK && own->row.len == sizeof *lsn ? msy_get_be64(own->row.data) : 0;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status excluded_put(struct msy_files_space *own, meshsync_bytes key, uint64_t lsn)
{
    uint8_t value[sizeof lsn];
    msy_put_be64(value, lsn);
    return msy_files_row_put(own, MSY_ROW_EXCLUDED, key, msy_bytes(value, sizeof value));
}

static meshsync_status excluded_record(struct msy_files_space *own,
                                       const struct msy_pathlog_change *change)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        struct msy_pathlog_decoded op;
        struct msy_reference reference;
        struct msy_cstore_info info;
        meshsync_value value = {.type = 0};
        uint8_t key[MSY_ROOT_BYTES];
        msy_pathlog_read(change, &change->ops[i], &op);
        if (op.kind == MSY_OP_VALUE) {
            (void)msy_value_decode_timed(op.payload, &value);
        }
        const struct msy_cstore_place place = {change->collections[change->ops[i].collection],
                                               op.path};
        if (place.collection.len == 0 || !msy_references_decode(&value, &reference)) {
            continue;
        }
        /* Erasure needs a use. An absent content gets none, or a bundle could plant its bytes. */
        status = msy_cstore_info(own->store, &reference.root, &info);
        if (status == MESHSYNC_OK && (info.disk_bytes > 0 || info.has_extents)) {
            status = msy_cstore_use_add(own->store, &place, &reference.root);
        }
        status = status == MESHSYNC_OK
                     ? excluded_put(own, msy_root_write(&reference.root, key), change->lsn)
                     : status;
    }
    return status;
}

meshsync_status msy_excluded_uses_scan(struct msy_files_space *own, struct msy_store_txn *txn)
{
    const meshsync_bytes position = msy_bytes(NULL, 0);
    const uint32_t space = msy_space_in(txn, own->space->number);
    struct msy_pathlog log;
    uint64_t lsn = 0;
    meshsync_status status =
        msy_store_has_excluded(txn) ? excluded_get(own, position, &lsn) : MESHSYNC_E_END;
    msy_pathlog_init(&log, own->alloc, txn, space);
    for (uint32_t work = 0; status == MESHSYNC_OK && work < MSY_FILES_SLICE_ITEMS; work++) {
        struct msy_pathlog_change *change = NULL;
        status = msy_tag_excluded_from(txn, space, &lsn);
        status = status == MESHSYNC_OK ? msy_pathlog_change(&log, lsn, &change) : status;
        status = status == MESHSYNC_OK ? excluded_record(own, change) : status;
        status = status == MESHSYNC_OK ? excluded_put(own, position, ++lsn) : status;
        work += change != NULL ? change->ops_count : 0;
    }
    msy_pathlog_fini(&log);
    return status;
}

meshsync_status msy_excluded_uses_repeat(struct msy_files_space *own)
{
    return msy_files_row_delete(own, MSY_ROW_EXCLUDED, msy_bytes(NULL, 0));
}

meshsync_status msy_excluded_uses_has(struct msy_files_space *own, struct msy_store_txn *txn,
                                      const struct msy_content_root *root, bool *has)
{
    uint8_t key[MSY_ROOT_BYTES];
    uint64_t lsn = 0;
    bool is_authorized = true;
    meshsync_status status = msy_store_has_excluded(txn)
                                 ? excluded_get(own, msy_root_write(root, key), &lsn)
                                 : MESHSYNC_OK;
    if (lsn != 0) {
        status =
            msy_history_authorized(txn, msy_space_in(txn, own->space->number), lsn, &is_authorized);
    }
    *has = !is_authorized;
    return status;
}
