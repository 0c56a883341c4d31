/* SPDX-License-Identifier: Apache-2.0 */
/* Finds erased values outside the current copy of a space. A staged image or a kept copy that has
 * one is deleted: the image can be downloaded again, and the copy must not outlive the erasure. */
#include "replica/install_erase.h"

#include "base/error.h"
#include "replica/drop_space.h"
#include "replica/install_job.h"
#include "replica/install_stage.h"

enum { SCRUB_SWEEP_ROWS = 64, SCRUB_ROW_WORK = 4, SCRUB_OPS_PER_WORK = 4 };

/* Reads the next change of a staging area or of a kept copy. Returns E_END after the last one. */
static meshsync_status scrub_next(struct msy_replica *replica, struct msy_scrub *scrub, bool kept,
                                  meshsync_bytes *change)
{
    const uint8_t type = MSY_NAME_ROW_STAGED_BODY;
    uint8_t prefix[5];
    struct msy_record record;
    struct msy_store_each row = {.txn = replica->txn,
                                 .table = kept ? MSY_TABLE_BY_ACTOR : MSY_TABLE_NAMES,
                                 .prefix = msy_bytes(prefix, kept ? 4 : 5),
                                 .from = msy_bytes(scrub->from, scrub->from_len)};
    msy_put_be32(prefix, scrub->number);
    prefix[4] = type;
    *change = msy_bytes(NULL, 0);
    while (msy_store_each(&row)) {
        row.status = row.key.len < sizeof scrub->from ? MESHSYNC_E_END : MESHSYNC_E_STORE_CORRUPT;
        if (row.status == MESHSYNC_E_END) {
            memcpy(scrub->from, row.key.data, row.key.len);
            scrub->from[row.key.len] = 0;
            scrub->from_len = row.key.len + 1;
            *change = row.value;
        }
    }
    if (row.status != MESHSYNC_OK || change->len == 0 || !kept) {
        return row.status == MESHSYNC_OK && change->len == 0 ? MESHSYNC_E_END : row.status;
    }
    const meshsync_status status =
        change->len == 8 ? msy_history_record_raw(replica->txn, msy_get_be64(change->data), &record)
                         : MESHSYNC_E_STORE_CORRUPT;
    *change = status == MESHSYNC_OK ? record.change : msy_bytes(NULL, 0);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* Sets *found if a change has a value that the erasure covers. */
static meshsync_status scrub_change(struct msy_replica *replica, uint32_t space,
                                    struct msy_scrub *scrub, meshsync_bytes bytes, bool *found)
{
    const struct msy_change *change = &replica->change;
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    struct msy_trim_op op = {.user = scrub->user, .change = change, .hash = hash};
    meshsync_status status = msy_change_parse(&replica->change, bytes, NULL);
    if (status != MESHSYNC_OK) { /* What cannot be read may have the value. */
        return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_E_STORE_CORRUPT;
    }
    msy_change_hash(&replica->hasher, change->header_bytes, change->signature, hash);
    scrub->work += change->ops_count / SCRUB_OPS_PER_WORK;
    status = msy_history_find(replica->txn, space, &change->header.actor, change->header.seq, hash,
                              &op.lsn);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return MESHSYNC_OK; /* The current copy has every change that the erasure's author saw. */
    }
    status = status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
    for (; op.index < change->ops_count && status == MESHSYNC_OK && !*found; op.index++) {
        enum msy_op_form form = MSY_OP_INTACT;
        op.op = &change->ops[op.index];
        status = scrub->choose(&op, &form);
        *found = form != MSY_OP_INTACT;
    }
    return status;
}

static meshsync_status scrub_drop(struct msy_replica *replica, struct msy_space_state *space,
                                  struct msy_staging *staging)
{
    if (staging != NULL) {
        meshsync_status status = msy_install_abandon(replica, space->number);
        status = status == MESHSYNC_OK ? msy_staged_drop(replica, space->number, staging) : status;
        if (status == MESHSYNC_OK) {
            status = msy_staged_note_interrupted(replica, space->number, staging, true);
        }
        return status == MESHSYNC_OK
                   ? msy_staged_report(replica, space->number, staging, MSY_STAGED_RESUME, 0)
                   : status;
    }
    meshsync_error *error = msy_install_alarm(replica, space->number);
    if (error == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    (void)msy_fail(error, MESHSYNC_E_FORGOTTEN,
                   "deleted the previous copy of \"%s\", because it had an erased value",
                   space->row.name);
    return msy_install_drop_kept(replica, space);
}

/* Examines one change of the first staging area or kept copy that is not below scrub->number. */
static meshsync_status scrub_unit(struct msy_replica *replica, struct msy_space_state *space,
                                  struct msy_scrub *scrub)
{
    struct msy_staging list[MSY_STAGING_IMAGES_MAX];
    struct msy_staging *staging = NULL;
    struct msy_install_note note = {0};
    meshsync_bytes change;
    uint32_t count = 0;
    bool found = false;
    meshsync_status status = msy_staging_list(replica->txn, space->number, list, &count);
    status =
        status == MESHSYNC_OK ? msy_install_note_get(replica->txn, space->number, &note) : status;
    uint32_t number = note.kept != 0 && note.kept >= scrub->number ? note.kept : UINT32_MAX;
    for (uint32_t i = 0; i < count; i++) {
        if (list[i].area >= scrub->number && list[i].area < number) {
            number = list[i].area;
            staging = &list[i];
        }
    }
    if (status != MESHSYNC_OK || number == UINT32_MAX) {
        return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
    }
    scrub->from_len = number == scrub->number ? scrub->from_len : 0;
    scrub->number = number;
    status = scrub_next(replica, scrub, staging == NULL, &change);
    if (status == MESHSYNC_OK && change.len > 0) { /* A stub has no values. */
        status = scrub_change(replica, space->number, scrub, change, &found);
    }
    if (found || status == MESHSYNC_E_STORE_CORRUPT) {
        return scrub_drop(replica, space, staging);
    }
    if (status == MESHSYNC_E_END) {
        scrub->number += 1;
        scrub->from_len = 0;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_install_scrub(struct msy_replica *replica, struct msy_space_state *space,
                                  struct msy_scrub *scrub)
{
    scrub->work = SCRUB_ROW_WORK;
    meshsync_status status = scrub_unit(replica, space, scrub);
    if (status == MESHSYNC_E_END && scrub->redacted) {
        scrub->redacted = false;
        status = msy_install_abandon(replica, space->number);
        status = status == MESHSYNC_OK ? MESHSYNC_E_END : status;
    }
    if (status != MESHSYNC_E_END || replica->sweep.space == 0) {
        return status;
    }
    scrub->work = SCRUB_SWEEP_ROWS * SCRUB_ROW_WORK; /* A replaced copy may have the values too. */
    return msy_sweep_rows(replica, SCRUB_SWEEP_ROWS);
}
