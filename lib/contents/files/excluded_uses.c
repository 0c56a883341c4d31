/* SPDX-License-Identifier: Apache-2.0 */
/* The feed omits excluded changes, so they are read from the log. A row names such a change for
 * each content, and counts only while that change is excluded. */
#include "files/excluded_uses.h"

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

struct excluded_change {
    struct msy_files_space *own;
    uint64_t lsn;
};

static meshsync_status excluded_note(void *user, const struct msy_cstore_place *place,
                                     const struct msy_content_root *root)
{
    const struct excluded_change *change = user;
    struct msy_files_space *own = change->own;
    struct msy_cstore_info info;
    uint8_t key[MSY_ROOT_BYTES];
    meshsync_status status = msy_cstore_info(own->store, root, &info);
    /* Erasure needs a use. An absent content gets none, or a bundle could plant its bytes. */
    if (status == MESHSYNC_OK && (info.disk_bytes > 0 || info.has_extents)) {
        status = msy_cstore_use_add(own->store, place, root);
    }
    return status == MESHSYNC_OK ? excluded_put(own, msy_root_write(root, key), change->lsn)
                                 : status;
}

meshsync_status msy_excluded_visit_change(meshsync_space *space, struct msy_store_txn *txn,
                                          uint64_t lsn, msy_excluded_visit_fn visit, void *user,
                                          uint32_t *work)
{
    struct msy_pathlog log;
    struct msy_pathlog_change *change = NULL;
    msy_pathlog_init(&log, &space->node->alloc, txn, msy_space_in(txn, space->number));
    meshsync_status status = msy_pathlog_change(&log, lsn, &change);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < change->ops_count; i++, ++*work) {
        struct msy_pathlog_decoded op;
        struct msy_reference reference;
        meshsync_value value = {.type = 0};
        msy_pathlog_read(change, &change->ops[i], &op);
        if (op.kind == MSY_OP_VALUE) {
            (void)msy_value_decode_timed(op.payload, &value);
        }
        const struct msy_cstore_place place = {change->collections[change->ops[i].collection],
                                               op.path};
        if (place.collection.len > 0 && msy_references_decode(&value, &reference)) {
            status = visit(user, &place, &reference.root);
        }
    }
    msy_pathlog_fini(&log);
    return status;
}

static meshsync_status excluded_visit(void *user, struct msy_view *view,
                                      const struct msy_cstore_place *place,
                                      const meshsync_entry *entry)
{
    struct msy_reference reference;
    uint32_t index = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_references_next(view, entry, &index, &reference)) == MESHSYNC_OK) {
        status = excluded_note(user, place, &reference.root);
    }
    return msy_files_ended(status);
}

/* Scans a slice of the change's next tag. Returns E_END if it has no further one. */
static meshsync_status excluded_read_tag(struct msy_files_space *own, struct msy_store_txn *txn,
                                         struct msy_excluded_scan *scan, uint32_t *work)
{
    struct msy_tag tag = {.dormant = true, .lsn = scan->lsn, .index = scan->index};
    meshsync_snapshot *snapshot = NULL;
    uint8_t id[MSY_TAG_ID_BYTES];
    meshsync_status status = msy_tag_step(txn, msy_space_in(txn, own->space->number), &tag, id);
    if ((status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) || tag.lsn != scan->lsn) {
        return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
    }
    if (status == MESHSYNC_OK) {
        status = msy_tag_scope_get(txn, msy_space_in(txn, own->space->number), &tag,
                                   &scan->references.scope);
    }
    status =
        status == MESHSYNC_OK ? msy_references_open_tag(own->space, txn, &tag, &snapshot) : status;
    if (status == MESHSYNC_OK) {
        status = msy_references_scan(&scan->references, &snapshot->view, excluded_visit,
                                     &(struct excluded_change){own, scan->lsn});
        msy_snapshot_free(snapshot);
        *work = MSY_FILES_SLICE_ITEMS;
    }
    if (status != MESHSYNC_E_END && !msy_references_unreadable(status)) {
        return status;
    }
    *scan = (struct msy_excluded_scan){.lsn = scan->lsn, .index = tag.index};
    return MESHSYNC_OK;
}

meshsync_status msy_excluded_uses_scan(struct msy_files_space *own, struct msy_store_txn *txn,
                                       struct msy_excluded_scan *scan)
{
    const meshsync_bytes position = msy_bytes(NULL, 0);
    uint64_t lsn = 0;
    meshsync_status status =
        msy_store_has_excluded(txn) ? excluded_get(own, position, &lsn) : MESHSYNC_E_END;
    if (status == MESHSYNC_OK && lsn == 0) { /* The first scan, or a repeat. */
        scan->lsn = 0;
        status = excluded_put(own, position, ++lsn);
    }
    for (uint32_t work = 0; status == MESHSYNC_OK && work < MSY_FILES_SLICE_ITEMS; work++) {
        status = msy_tag_excluded_from(txn, msy_space_in(txn, own->space->number), &lsn);
        if (status == MESHSYNC_OK && lsn != scan->lsn) {
            status = msy_excluded_visit_change(own->space, txn, lsn, excluded_note,
                                               &(struct excluded_change){own, lsn}, &work);
            *scan = (struct msy_excluded_scan){.lsn = status == MESHSYNC_OK ? lsn : 0,
                                               .index = UINT32_MAX};
        }
        if (status == MESHSYNC_OK &&
            (status = excluded_read_tag(own, txn, scan, &work)) == MESHSYNC_E_END) {
            status = excluded_put(own, position, ++lsn);
        }
    }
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
