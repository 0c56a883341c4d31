/* SPDX-License-Identifier: Apache-2.0 */
/* The public function that counts the changes that access decisions exclude. */
#include "api/access_excluded.h"

#include <meshsync/access.h>

#include "api/check_arguments.h"

meshsync_status msy_excluded_has_data(struct msy_store_txn *txn, uint64_t lsn,
                                      struct msy_change *change, bool *has_data)
{
    struct msy_record record;
    meshsync_status status = msy_history_record(txn, lsn, &record);
    *has_data = true;
    if (status != MESHSYNC_OK || !msy_record_full(&record)) {
        return status;
    }
    status = msy_change_parse(change, record.change, NULL);
    *has_data = false;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < change->ops_count && !*has_data; i++) {
        *has_data = change->collections[change->ops[i].collection].len != 0;
    }
    return status;
}

static meshsync_status excluded_count(struct msy_store_txn *txn, uint32_t space,
                                      struct msy_change *change, uint8_t device[32],
                                      uint64_t *changes)
{
    uint8_t after[32];
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(txn);
    memcpy(after, device, sizeof after);
    *changes = 0;
    for (uint64_t lsn = 0; (status = msy_tag_excluded_from(txn, space, &lsn)) == MESHSYNC_OK;
         lsn++) {
        uint8_t author[32];
        uint64_t at_ms = 0;
        bool counts = false;
        status = msy_access_author(txn, space, lsn, author, &at_ms);
        if (status == MESHSYNC_OK && memcmp(author, after, sizeof after) > 0 &&
            (*changes == 0 || memcmp(author, device, sizeof author) <= 0)) {
            status = msy_excluded_has_data(txn, lsn, change, &counts);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (counts) {
            *changes = memcmp(author, device, sizeof author) == 0 ? *changes + 1 : 1;
            memcpy(device, author, sizeof author);
        }
        msy_store_release(txn, mark);
    }
    return status == MESHSYNC_E_END && *changes > 0 ? MESHSYNC_OK : status;
}

meshsync_status meshsync_access_next_excluded(meshsync_space *space,
                                              uint8_t device[MESHSYNC_NODE_ID_BYTES],
                                              uint64_t *changes, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_check_given(device, "device", error) : status;
    status = status == MESHSYNC_OK ? msy_check_given(changes, "changes", error) : status;
    status = status == MESHSYNC_OK ? msy_node_begin_read(space->node, &txn, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_alloc *alloc = &space->node->alloc;
    struct msy_change *change = msy_new(alloc, sizeof *change);
    status = MESHSYNC_E_NO_MEMORY;
    if (change != NULL) {
        msy_change_init(change, alloc);
        status = excluded_count(txn, msy_space_in(txn, space->number), change, device, changes);
        msy_change_fini(change);
        msy_free(alloc, change, sizeof *change);
    }
    msy_node_end_read(txn);
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status, "counting the excluded changes of \"%s\": %s", space->name,
                          status == MESHSYNC_E_END ? "end of list" : meshsync_strerror(status));
}
