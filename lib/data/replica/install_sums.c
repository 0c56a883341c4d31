/* SPDX-License-Identifier: Apache-2.0 */
/* Joins the counter sums of the images into the hidden copy. For each actor, the image with the
 * most increments counts. Before space version 3, an image has the increments themselves. */
#include "replica/common.h"
#include "replica/counter_fold.h"
#include "replica/install_job.h"

meshsync_status msy_install_sums(struct msy_install_job *job)
{
    struct msy_replica *replica = job->replica;
    struct msy_image_row row;
    if (job->item == job->images_count || job->copy.row.version < 3) {
        return MESHSYNC_E_END;
    }
    if (job->from_len == 0) {
        job->from[0] = MSY_IMAGE_SUM;
        job->from_len = 1;
    }
    const struct msy_pins pins = msy_install_pins(job, job->item);
    meshsync_status status = job->images[job->item].kind == MSY_SLOT_SNAPSHOT
                                 ? msy_pins_next(&pins, msy_bytes(job->from, job->from_len), &row)
                                 : MESHSYNC_E_END;
    if (status == MESHSYNC_E_END) {
        job->item += 1;
        job->from_len = 0;
        return MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(job->from, row.key.data, row.key.len);
    job->from_len = row.key.len;
    /* The row is parsed again from a copy, because creating its collection writes to the store. */
    msy_buf_reset(&job->row);
    status = msy_buf_append(&job->row, row.value.data, row.value.len);
    if (status == MESHSYNC_OK) {
        status = msy_image_row_parse(msy_bytes(job->from, job->from_len), msy_buf_bytes(&job->row),
                                     &row);
    }
    status = status == MESHSYNC_OK ? msy_fold_sum(replica, &job->copy, &row.sum) : status;
    status = status == MESHSYNC_OK ? msy_writeset_flush_leaves(&replica->set) : status;
    if (status == MESHSYNC_OK) {
        msy_writeset_drop_leaves(&replica->set);
    }
    return status;
}
