/* SPDX-License-Identifier: Apache-2.0 */
/* Gives each tag of a hidden copy an entry in its table, before the swap. */
#include <stdlib.h>

#include "replica/common.h"
#include "replica/tag_job.h"

enum { OFFER_UNIT_TAGS = 16 }; /* As in a unit of a review. */

static int pin_id_order(const void *a, const void *b)
{
    return memcmp(a, b, MSY_TAG_ID_BYTES);
}

/* Has a tag of a hidden copy computed from the old copy if that has it too, or fetched, because
 * the swap makes the history unreadable. */
static meshsync_status pin_offer_tag(struct msy_tag_job *job, uint32_t old,
                                     const uint8_t id[MSY_TAG_ID_BYTES])
{
    const struct msy_tag_offer *offer = &job->offer;
    struct msy_pinned_tag entry = msy_tag_table_find(msy_buf_bytes(&job->table), id);
    const bool shared =
        offer->ids.len > 0 && bsearch(id, offer->ids.data, offer->ids.len / MSY_TAG_ID_BYTES,
                                      MSY_TAG_ID_BYTES, pin_id_order) != NULL;
    if (entry.state != MSY_PIN_FREE || entry.number >= MSY_PINNED_TAGS_MAX ||
        (!shared && (offer->tag.dormant || offer->tag.clash))) {
        return MESHSYNC_OK;
    }
    struct msy_pinned_tag before = {.state = MSY_PIN_FREE};
    meshsync_status status = msy_tag_table_lookup(job->replica->txn, old, id, &before);
    /* The new copy must not trust a history that the old one does not. */
    const bool is_doubtful = before.state == MSY_PIN_PROVING || msy_pin_is_fetched(before.state);
    entry.state = is_doubtful ? MSY_PIN_PROVING : MSY_PIN_COMPUTING;
    entry.bound = offer->tag.lsn;
    entry.serial = job->replica->lsn_last;
    status = status == MESHSYNC_OK && !shared ? msy_tag_want(job, offer->space, &entry) : status;
    return status == MESHSYNC_OK ? msy_tag_table_set(&job->table, &entry) : status;
}

/* Starts job->offer again if the tags of either copy have changed. */
static meshsync_status pin_offer_check(struct msy_tag_job *job, uint32_t old,
                                       const struct msy_space_state *copy)
{
    struct msy_tag_offer *offer = &job->offer;
    const uint64_t controls = msy_replica_space(job->replica, old)->controls + copy->controls;
    struct msy_tag_offer next = {
        .space = copy->number, .controls = controls, .unit_tags = OFFER_UNIT_TAGS};
    const bool same = offer->space == copy->number;
    if (same && offer->controls == controls) {
        return MESHSYNC_OK;
    }
    offer->controls = controls;
    meshsync_status status = msy_tag_records_mark(job->replica->txn, old, &next.old_records);
    status = status == MESHSYNC_OK
                 ? msy_tag_records_mark(job->replica->txn, copy->number, &next.records)
                 : status;
    if (!same || next.old_records != offer->old_records || next.records != offer->records) {
        if (same) { /* Units grow, so that a stream of new tags cannot prevent the swap. */
            next.unit_tags = offer->unit_tags * (offer->unit_tags < UINT32_MAX / 2 ? 2 : 1);
        }
        next.ids = offer->ids;
        *offer = next;
        msy_buf_reset(&offer->ids);
    }
    return status;
}

meshsync_status msy_tag_offer_some(struct msy_tag_job *job, uint32_t old,
                                   struct msy_space_state *copy)
{
    struct msy_store_txn *txn = job->replica->txn;
    struct msy_tag_offer *offer = &job->offer;
    uint8_t id[MSY_TAG_ID_BYTES];
    meshsync_status status = pin_offer_check(job, old, copy);
    if (status != MESHSYNC_OK || offer->phase == MSY_OFFER_DONE) {
        return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
    }
    status = msy_tag_table_copy(txn, copy->number, &job->table);
    for (uint32_t i = 0;
         i < offer->unit_tags && status == MESHSYNC_OK && offer->phase != MSY_OFFER_DONE; i++) {
        const bool lists = offer->phase == MSY_OFFER_LIST;
        status = msy_tag_step(txn, lists ? old : copy->number, &offer->tag, id);
        if (status == MESHSYNC_OK) {
            status =
                lists ? msy_buf_append(&offer->ids, id, sizeof id) : pin_offer_tag(job, old, id);
        } else if (status == MESHSYNC_E_END) {
            if (lists && offer->ids.len > 0) {
                qsort(offer->ids.data, offer->ids.len / sizeof id, sizeof id, pin_id_order);
            }
            offer->phase += 1;
            memset(&offer->tag, 0, sizeof offer->tag);
        }
        status = status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    return status == MESHSYNC_OK ? msy_tag_job_put_table(job, copy) : status;
}
