/* SPDX-License-Identifier: Apache-2.0 */
/* Reads remnants from the node's store, and passes new ones to its writer. */
#include "files/remnants.h"

#include "log/log.h"

void msy_remnant_load(struct msy_files_space *own, const struct msy_content_root *root,
                      struct msy_transfer_moment *now, struct msy_buf *record)
{
    struct msy_store_txn *txn = NULL;
    const struct msy_partial *list = NULL;
    uint32_t count = 0;
    if (msy_node_begin_read(own->space->node, &txn, NULL) != MESHSYNC_OK) {
        return;
    }
    now->copy = msy_space_in(txn, own->space->number);
    if (msy_history_last_lsn(txn, &now->lsn) == MESHSYNC_OK) {
        (void)msy_partial_list(txn, now->copy, &list, &count);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (memcmp(list[i].mark.id, root->id, sizeof list[i].mark.id) == 0) {
            (void)msy_partial_read(txn, now->copy, &list[i].mark, record);
        }
    }
    msy_node_end_read(txn);
}

void msy_remnant_save(struct msy_files_space *own, const struct msy_content_root *root,
                      const struct msy_transfer_moment *began, meshsync_bytes record)
{
    meshsync_node *node = own->space->node;
    struct msy_partial_event event = {.copy = began->copy, .lsn = began->lsn};
    memcpy(event.entry.mark.id, root->id, sizeof event.entry.mark.id);
    msy_put_be32(event.entry.mark.len, (uint32_t)record.len);
    msy_put_be64(event.entry.saved_ms, msy_node_unix_ms(node));
    struct msy_work *work = msy_work_new(node);
    if (work == NULL) {
        return;
    }
    const bool is_whole = msy_buf_append(&work->bytes, &event, sizeof event) == MESHSYNC_OK &&
                          msy_buf_append(&work->bytes, record.data, record.len) == MESHSYNC_OK;
    work->event.type = MSY_REPLICA_PARTIAL;
    work->event.space = own->space->number;
    work->event.bytes = msy_buf_bytes(&work->bytes);
    if (!is_whole || msy_writer_put(&node->writer, work, MSY_WRITER_TRY) != MESHSYNC_OK) {
        work->release(work);
    }
}
