/* SPDX-License-Identifier: Apache-2.0 */
/* Works out which changes belong to the cut of an image, and which of them its bases or the dead
 * marks of the store account for. */
#include "base/dynamic_array.h"
#include "replica/image_job.h"
#include "state/state.h"

/* ---- Describing a cut ---- */

static int cut_order(const void *item, const void *key)
{
    return memcmp(item, key, MSY_CERT_TIP_BYTES);
}

/* Moves the last entry of a list to its sorted place. */
static void cut_sort_last(struct msy_buf *list, size_t entry_bytes)
{
    uint8_t entry[MSY_CERT_RANGE_BYTES];
    const uint32_t count = (uint32_t)(list->len / entry_bytes) - 1;
    uint32_t at = 0;
    memcpy(entry, list->data + count * entry_bytes, entry_bytes);
    (void)msy_array_find(list->data, count, entry_bytes, entry, cut_order, &at);
    msy_array_open_gap(list->data, count, at, entry_bytes);
    memcpy(list->data + at * entry_bytes, entry, entry_bytes);
}

/* Adds a change to the excluded ranges. It extends the range that ends with its predecessor. */
static meshsync_status cut_exclude(struct msy_buf *excluded, const struct msy_tip *tip,
                                   const uint8_t *prev)
{
    uint8_t key[MSY_CERT_TIP_BYTES];
    struct msy_cert_range range = {*tip, tip->seq};
    struct msy_tip before = {.actor = tip->actor, .seq = tip->seq - 1};
    const uint32_t count = (uint32_t)(excluded->len / MSY_CERT_RANGE_BYTES);
    uint32_t at = 0;
    memcpy(before.hash, prev, sizeof before.hash);
    msy_tip_pack(key, &before);
    if (msy_array_find(excluded->data, count, MSY_CERT_RANGE_BYTES, key, cut_order, &at)) {
        range.first =
            msy_cert_range(&(struct msy_cert){.excluded = msy_buf_bytes(excluded)}, at).first;
        msy_array_close_gap(excluded->data, count, at, MSY_CERT_RANGE_BYTES);
        excluded->len -= MSY_CERT_RANGE_BYTES;
    } else if (count == MSY_CERT_RANGES_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    const meshsync_status status = msy_cert_put_range(excluded, &range);
    if (status == MESHSYNC_OK) {
        cut_sort_last(excluded, MSY_CERT_RANGE_BYTES);
    }
    return status;
}

/* Checks whether a vector with chain ids covers a change that is named by its actor. */
static meshsync_status cut_covers(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_vector *cut, struct msy_tip tip, bool *covers)
{
    const meshsync_status status = msy_history_resolve_tip(txn, space, &tip);
    *covers = false;
    return status == MESHSYNC_OK ? msy_history_covers(txn, space, cut, &tip.actor, tip.seq, covers)
                                 : status;
}

static meshsync_status cut_describe_change(struct msy_store_txn *txn, uint32_t space,
                                           const struct msy_vector *cut, uint64_t lsn,
                                           struct msy_change_header *header,
                                           struct msy_buf *excluded)
{
    struct msy_record record;
    bool covers = false;
    meshsync_status status = msy_history_record_raw(txn, lsn, &record);
    /* A change that was compacted before it was excluded has had its effect, so it is sealed. */
    if (status != MESHSYNC_OK || msy_record_lacks_ops(&record)) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = msy_control_header(&record, header);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_tip tip = {.actor = header->actor, .seq = header->seq};
    memcpy(tip.hash, record.hash, sizeof tip.hash);
    status = cut_covers(txn, space, cut, tip, &covers);
    return covers ? cut_exclude(excluded, &tip, header->prev) : status;
}

static meshsync_status cut_describe_excluded(struct msy_store_txn *txn, uint32_t space,
                                             const struct msy_vector *cut, struct msy_buf *excluded)
{
    uint8_t key[MSY_EXCLUDED_KEY_BYTES];
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_NAMES};
    struct msy_change_header *header =
        (struct msy_change_header *)msy_new(excluded->alloc, sizeof *header);
    if (header == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    row.prefix = msy_key_excluded(key, space, 0);
    row.prefix.len -= 8;
    while (msy_store_each(&row)) {
        const uint8_t *lsn = row.key.data + row.prefix.len;
        row.status = row.key.len == sizeof key
                         ? cut_describe_change(txn, space, cut, msy_get_be64(lsn), header, excluded)
                         : MESHSYNC_E_STORE_CORRUPT;
    }
    msy_free(excluded->alloc, header, sizeof *header);
    return row.status;
}

meshsync_status msy_image_describe(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_vector *cut, struct msy_buf *tips,
                                   struct msy_buf *excluded)
{
    meshsync_status status = cut->count > MSY_CUT_TIPS_MAX ? MESHSYNC_E_LIMIT : MESHSYNC_OK;
    msy_buf_reset(tips);
    msy_buf_reset(excluded);
    for (uint32_t i = 0; i < cut->count && status == MESHSYNC_OK; i++) {
        struct msy_tip tip = cut->tips[i];
        status = msy_history_actor(txn, space, &cut->tips[i].actor, &tip.actor);
        status = status == MESHSYNC_OK ? msy_cert_put_tip(tips, &tip) : status;
        if (status == MESHSYNC_OK) {
            cut_sort_last(tips, MSY_CERT_TIP_BYTES);
        }
    }
    return status == MESHSYNC_OK ? cut_describe_excluded(txn, space, cut, excluded) : status;
}

/* ---- Epochs ---- */

static meshsync_status cut_new_epoch(const struct msy_pins *pins, const struct msy_tip *end,
                                     struct msy_image_epoch *epoch)
{
    struct msy_epoch local;
    const meshsync_status status = msy_history_epoch(pins->txn, pins->space, &end->actor, &local);
    if (status != MESHSYNC_OK || local.fork_line) {
        return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_FORGOTTEN
                                                                       : status;
    }
    *epoch = (struct msy_image_epoch){.last = *end,
                                      .ordinal = local.ordinal,
                                      .has_predecessor = local.has_predecessor,
                                      .predecessor = local.predecessor};
    memcpy(epoch->device, local.device, sizeof epoch->device);
    return local.has_predecessor
               ? msy_history_actor(pins->txn, pins->space, &local.predecessor.actor,
                                   &epoch->predecessor.actor)
               : MESHSYNC_OK;
}

/* Adds `end` to the changes of an actor that the cut is known to contain. */
static meshsync_status cut_extend_epoch(struct msy_image_job *job, const struct msy_tip *end,
                                        struct msy_image_epoch *epoch)
{
    struct msy_tip common = epoch->last;
    const meshsync_status status =
        msy_pins_common_ancestor(job->pins.txn, job->pins.space, &common, end);
    if (common.seq < epoch->last.seq && common.seq < end->seq) {
        job->now.forks = true;
        epoch->forked = true;
        epoch->last = common;
    } else if (!epoch->forked && end->seq > epoch->last.seq) {
        epoch->last = *end;
    }
    return status;
}

meshsync_status msy_image_add_epoch(struct msy_image_job *job, struct msy_tip *end)
{
    uint8_t key[MSY_IMAGE_KEY_BYTES_MAX];
    struct msy_image_epoch epoch;
    meshsync_status status = msy_pins_get_epoch(&job->pins, &end->actor, &epoch);
    const bool first = status == MESHSYNC_E_NOT_FOUND;
    if (first) {
        status = cut_new_epoch(&job->pins, end, &epoch);
    } else if (status == MESHSYNC_OK) {
        status = cut_extend_epoch(job, end, &epoch);
    }
    msy_buf_reset(&job->value);
    status = status == MESHSYNC_OK ? msy_image_epoch_value(&epoch, &job->value) : status;
    if (status == MESHSYNC_OK) {
        status = msy_pins_put(&job->pins, msy_image_epoch_key(key, &end->actor),
                              msy_buf_bytes(&job->value));
    }
    *end = first && epoch.has_predecessor ? epoch.predecessor : (struct msy_tip){.seq = 0};
    return status;
}

meshsync_status msy_image_actor(struct msy_image_job *job, const struct msy_actor *id,
                                const struct msy_image_actor **actor)
{
    struct msy_image_actor *entry = &job->now.actors[id->id[0] % MSY_IMAGE_ACTORS_CACHED];
    *actor = entry;
    if (entry->cached && msy_actor_equal(&entry->epoch.last.actor, id)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_pins_get_epoch(&job->pins, id, &entry->epoch);
    entry->epoch.last.actor = *id;
    entry->base_seq = 0;
    for (uint32_t i = 0; i < job->now.bases_count && status == MESHSYNC_OK; i++) {
        const struct msy_pins base = msy_image_base(job, i);
        struct msy_image_epoch epoch;
        status = msy_pins_get_epoch(&base, id, &epoch);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        entry->base_seq = epoch.last.seq > entry->base_seq ? epoch.last.seq : entry->base_seq;
    }
    entry->cached = status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND;
    return entry->cached ? MESHSYNC_OK : status;
}

meshsync_status msy_image_in_cut(struct msy_image_job *job, const struct msy_tip *tip, bool *inside)
{
    const struct msy_image_actor *actor = NULL;
    uint64_t lsn = 0;
    meshsync_status status = msy_image_actor(job, &tip->actor, &actor);
    *inside = status == MESHSYNC_OK && tip->seq <= actor->epoch.last.seq;
    if (status != MESHSYNC_OK || *inside || !actor->epoch.forked) {
        return status;
    }
    status =
        msy_history_find(job->pins.txn, job->pins.space, &tip->actor, tip->seq, tip->hash, &lsn);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    /* The job may have outlived the chain ids of its last step, because forks can arrive. */
    status = msy_pins_cert_vector(job->pins.txn, job->pins.space, &job->cert, &job->cut);
    return status == MESHSYNC_OK
               ? cut_covers(job->pins.txn, job->pins.space, &job->cut, *tip, inside)
               : status;
}

meshsync_status msy_image_find_ancestor(struct msy_image_job *job, const struct msy_tip *last,
                                        uint64_t seq, uint64_t *lsn)
{
    struct msy_store_txn *txn = job->pins.txn;
    for (struct msy_tip at = *last;;) {
        struct msy_fork_line line;
        meshsync_status status = msy_history_resolve_tip(txn, job->pins.space, &at);
        if (status == MESHSYNC_OK) {
            status = msy_history_fork_line(txn, job->pins.space, &at.actor, &line);
        }
        if (status == MESHSYNC_E_NOT_FOUND || (status == MESHSYNC_OK && line.seq <= seq)) {
            status = msy_history_find(txn, job->pins.space, &at.actor, seq, NULL, lsn);
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_FORGOTTEN : status;
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        at = (struct msy_tip){.actor = line.actor, .seq = line.seq - 1};
        memcpy(at.hash, line.before, sizeof at.hash);
    }
}

/* ---- Bases ---- */

/* Notes whether a held snapshot that is not a base has counters. */
static meshsync_status cut_note_sums(struct msy_image_job *job, uint32_t slot)
{
    const struct msy_pins other = {job->pins.txn, job->pins.space, slot};
    const uint8_t type = MSY_IMAGE_SUM;
    struct msy_image_row row;
    const meshsync_status status = msy_pins_next(&other, msy_bytes(&type, 1), &row);
    job->now.other_sums = job->now.other_sums || status == MESHSYNC_OK;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_image_add_base(struct msy_image_job *job, uint32_t number,
                                   const struct msy_slot *slot)
{
    bool contains = msy_slot_seals(slot);
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < msy_cert_tips_count(&slot->cert) && contains; i++) {
        const struct msy_tip tip = msy_cert_tip(&slot->cert, i);
        const struct msy_image_actor *actor = NULL;
        status = msy_image_actor(job, &tip.actor, &actor);
        if (status != MESHSYNC_OK) {
            return status;
        }
        status = tip.seq <= actor->epoch.last.seq ? msy_pins_covers(&job->pins, &tip, &contains)
                                                  : msy_image_in_cut(job, &tip, &contains);
    }
    if (contains) {
        status = msy_pins_seals_all(&job->pins, &slot->cert, &contains);
    }
    if (!contains) {
        return status == MESHSYNC_OK && msy_slot_seals(slot) ? cut_note_sums(job, number) : status;
    }
    if (!msy_array_grow(job->alloc, &job->bases, &job->bases_cap, job->now.bases_count + 1,
                        sizeof *job->bases)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct msy_image_base *base = &job->bases[job->now.bases_count++];
    base->slot = number;
    memcpy(base->digest, slot->cert.digest, sizeof base->digest);
    memset(job->now.actors, 0, sizeof job->now.actors);
    return MESHSYNC_OK;
}

meshsync_status msy_image_in_base(struct msy_image_job *job, const struct msy_tip *tip,
                                  bool *covered)
{
    const struct msy_image_actor *actor = NULL;
    meshsync_status status = MESHSYNC_OK;
    *covered = false;
    if (!msy_store_forked(job->pins.txn)) {
        status = msy_image_actor(job, &tip->actor, &actor);
        *covered = status == MESHSYNC_OK && tip->seq <= actor->base_seq;
        return status;
    }
    for (uint32_t i = 0; i < job->now.bases_count && status == MESHSYNC_OK && !*covered; i++) {
        const struct msy_pins base = msy_image_base(job, i);
        status = msy_pins_covers(&base, tip, covered);
    }
    return status;
}

/* ---- Dead marks ---- */

/* Lowers *lsn to that of the first change outside the cut among those that `tip`, with a chain id,
 * implies. Returns E_FORGOTTEN if that change was discarded. */
static meshsync_status cut_first_outside(struct msy_image_job *job, struct msy_tip tip,
                                         uint64_t *lsn)
{
    struct msy_store_txn *txn = job->pins.txn;
    const uint32_t space = job->pins.space;
    for (;;) {
        struct msy_epoch epoch;
        uint64_t found = 0;
        meshsync_status status = msy_history_epoch(txn, space, &tip.actor, &epoch);
        uint64_t low = epoch.first_seq;
        for (uint64_t high = tip.seq + 1; low < high && status == MESHSYNC_OK;) {
            const uint64_t middle = high == tip.seq + 1 ? tip.seq : low + (high - low) / 2;
            bool covers = false;
            status = msy_history_covers(txn, space, &job->cut, &tip.actor, middle, &covers);
            low = covers ? middle + 1 : low;
            high = covers ? high : middle;
        }
        if (status == MESHSYNC_OK && low <= tip.seq) {
            status = msy_history_find(txn, space, &tip.actor, low, NULL, &found);
            *lsn = found < *lsn ? found : *lsn;
        }
        if (status != MESHSYNC_OK || low > epoch.first_seq || !epoch.has_predecessor) {
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_FORGOTTEN : status;
        }
        tip = epoch.predecessor;
    }
}

/* Checks that the cut contains and seals every change that can have left a dead mark. */
static meshsync_status cut_explains_marks(struct msy_image_job *job, uint64_t marks_end)
{
    struct msy_store_txn *txn = job->pins.txn;
    const uint32_t space = job->pins.space;
    bool unreconciled = false;
    uint64_t outside = UINT64_MAX;
    uint64_t number = 0;
    meshsync_status status = msy_history_unreconciled(txn, space, &unreconciled);
    if (status != MESHSYNC_OK || unreconciled) {
        return status == MESHSYNC_OK ? MESHSYNC_E_FORGOTTEN : status;
    }
    status = msy_pins_cert_vector(txn, space, &job->cert, &job->cut);
    status = status == MESHSYNC_OK ? msy_history_vector(txn, space, &job->vector) : status;
    for (uint32_t i = 0; i < job->vector.count && status == MESHSYNC_OK; i++) {
        status = cut_first_outside(job, job->vector.tips[i], &outside);
    }
    if (status == MESHSYNC_OK && outside < marks_end) {
        return MESHSYNC_E_FORGOTTEN;
    }
    for (uint32_t i = 0; i < msy_cert_ranges_count(&job->cert) && status == MESHSYNC_OK; i++) {
        const struct msy_cert_range range = msy_cert_range(&job->cert, i);
        bool authorized = false;
        status = msy_image_find_ancestor(job, &range.last, range.first, &number);
        if (status == MESHSYNC_OK && number < marks_end) {
            status = msy_history_authorized(txn, space, number, &authorized);
        }
        status = status == MESHSYNC_OK && authorized ? MESHSYNC_E_FORGOTTEN : status;
    }
    status = status == MESHSYNC_OK ? msy_erased_newest(txn, job->alloc, space, &number) : status;
    job->now.erasure_outside = number >= outside;
    return status;
}

meshsync_status msy_image_use_marks(struct msy_image_job *job)
{
    struct msy_watermark watermark;
    if (job->now.marks_end > 0) {
        return MESHSYNC_OK;
    }
    if (job->now.folds && job->now.other_sums) {
        return MESHSYNC_E_FORGOTTEN; /* No mark stands in for a discarded increment. */
    }
    meshsync_status status = msy_watermark_read(job->pins.txn, job->pins.space, &watermark);
    if (status == MESHSYNC_OK && (job->cert.flags & MSY_CERT_FORCED) != 0) {
        watermark.past = UINT64_MAX;
    } else if (status == MESHSYNC_OK) {
        status =
            watermark.past == 0 ? MESHSYNC_E_FORGOTTEN : cut_explains_marks(job, watermark.past);
    }
    job->now.marks_end = status == MESHSYNC_OK ? watermark.past : 0;
    return status;
}
