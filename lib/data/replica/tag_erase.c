/* SPDX-License-Identifier: Apache-2.0 */
/* Applies erasures to the items of pinned tags. An erased item keeps only hashes, as a redacted op
 * does, so that a peer can still check the tag's digest. */
#include "replica/tag_job.h"

meshsync_status msy_tag_scrub_begin(struct msy_tag_job *job, struct msy_tag_scrub *scrub,
                                    uint32_t space, enum msy_archive_area area, uint64_t until)
{
    *scrub = (struct msy_tag_scrub){.space = space, .area = area, .until = until};
    msy_pathlog_reset(&job->pathlog); /* Its change may have been redacted since. */
    return msy_erased_newest(job->replica->txn, job->replica->alloc, space, &scrub->lsn);
}

uint64_t msy_tag_stable_lsn(const struct msy_space_state *space)
{
    return space->row.version < 2 ? UINT64_MAX : space->stable_lsn > 0 ? space->stable_lsn - 1 : 0;
}

/* Sets *covers if the erasing op supersedes the item. A plain delete erases a copy that an undo
 * made (replica/erasure_copies.h). */
static meshsync_status scrub_covers(struct msy_tag_job *job,
                                    const struct msy_pathlog_change *change,
                                    struct msy_pathlog_decoded op, const struct msy_item *item,
                                    bool *covers)
{
    const struct msy_tip *tip = &item->tip;
    *covers = false;
    if (op.kind == MSY_OP_CLEAR) {
        const meshsync_status status = msy_clear_read_vector(op.payload, &job->vector);
        return status == MESHSYNC_OK
                   ? msy_history_includes(job->replica->txn, job->pathlog.space, &job->vector,
                                          &tip->actor, tip->seq, covers)
               : status == MESHSYNC_E_PROTOCOL ? MESHSYNC_E_STORE_CORRUPT
                                               : status;
    }
    for (uint32_t i = 0; i < op.kills_count && !*covers; i++) {
        struct msy_ref ref;
        uint32_t index = 0;
        msy_pathlog_next_kill(change, &op, &ref, &index);
        *covers = index == item->op.index && ref.seq == tip->seq &&
                  ref.hash_prefix == msy_get_be64(tip->hash) &&
                  msy_actor_equal(&ref.actor, &tip->actor);
    }
    return MESHSYNC_OK;
}

static meshsync_status scrub_row(struct msy_tag_job *job, const struct msy_tag_scrub *scrub,
                                 const struct msy_pathlog_change *change,
                                 const struct msy_pathlog_decoded *op, meshsync_bytes value)
{
    struct msy_store_txn *txn = job->replica->txn;
    const meshsync_bytes key = msy_bytes(scrub->row.bytes, scrub->row.len);
    struct msy_archive_row row;
    struct msy_item item;
    bool covers = false;
    meshsync_status status = msy_archive_row_read(key, value, &row);
    status = status == MESHSYNC_OK ? msy_archive_row_item(&row, &item) : status;
    if (status == MESHSYNC_OK && item.op.kind == MSY_OP_VALUE &&
        (op->kind == MSY_OP_CLEAR || row.path.len == op->path.len) &&
        (item.type == MSY_ITEM_CLAIMED || (item.type == MSY_ITEM_OP && scrub->due))) {
        status = scrub_covers(job, change, *op, &item, &covers);
    }
    if (status != MESHSYNC_OK || !covers) {
        return status;
    }
    msy_buf_reset(&job->item);
    status = msy_item_put_erased(&msy_hasher_default, &item, &job->item);
    struct msy_archive_edit edit = {.item = msy_buf_bytes(&job->item), .replace = true};
    job->replica->worked = true;
    return status == MESHSYNC_OK ? msy_archive_edit(txn, &scrub->row, &edit, &job->scratch)
                                 : status;
}

/* Handles the next row at or below the path of the current op. Returns E_END if there is none. */
static meshsync_status scrub_op(struct msy_tag_job *job, struct msy_tag_scrub *scrub,
                                const struct msy_pathlog_change *change)
{
    struct msy_store_txn *txn = job->replica->txn;
    const meshsync_bytes name = change->collections[change->ops[scrub->op].collection];
    struct msy_pathlog_decoded op;
    uint8_t state[MSY_KEY_BYTES_MAX];
    meshsync_bytes value;
    uint32_t number = 0;
    msy_pathlog_read(change, &change->ops[scrub->op], &op);
    if (name.len == 0 || (op.kind != MSY_OP_CLEAR && op.kind != MSY_OP_ERASE)) {
        return MESHSYNC_E_END;
    }
    meshsync_status status = msy_control_number(txn, scrub->space, name, &number);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
    }
    const meshsync_bytes key = msy_key_state(state, scrub->space, number, op.path);
    if (scrub->row.len == 0) {
        msy_archive_below(&scrub->row, scrub->area, key);
    }
    status = msy_archive_next(txn, &scrub->row, key.len + 1, &value);
    return status == MESHSYNC_OK ? scrub_row(job, scrub, change, &op, value) : status;
}

meshsync_status msy_tag_scrub_some(struct msy_tag_job *job, struct msy_tag_scrub *scrub)
{
    struct msy_pathlog_change *change = NULL;
    struct msy_record record;
    bool sealed = false;
    if (scrub->lsn == 0) {
        return MESHSYNC_E_END;
    }
    meshsync_status status = msy_tag_job_change(job, scrub->space, scrub->lsn, &change);
    if (status == MESHSYNC_OK) {
        status = msy_history_record_raw(job->replica->txn, scrub->lsn, &record);
    }
    if (status == MESHSYNC_OK) {
        const struct msy_tip tip = msy_rewind_tip(change);
        status = msy_pins_sealed(job->replica->txn, scrub->space, &tip, &sealed);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool finished = (record.flags & MSY_RECORD_ERASED) != 0;
    scrub->due = finished || sealed || scrub->lsn <= scrub->until;
    const bool pending = scrub->due && !finished;
    const bool applies = change->authorized && (pending || scrub->area == MSY_NAME_ROW_TAG_STAGED);
    for (uint32_t i = 0; i < MSY_TAG_UNIT_ROWS && applies && scrub->op < change->ops_count; i++) {
        status = scrub_op(job, scrub, change);
        if (status == MESHSYNC_E_END) {
            scrub->op += 1;
            scrub->row.len = 0;
        } else if (status != MESHSYNC_OK) {
            return status;
        }
    }
    if (!applies || scrub->op == change->ops_count) {
        scrub->lsn = msy_erased_before(change);
        scrub->op = 0;
    }
    return MESHSYNC_OK;
}
