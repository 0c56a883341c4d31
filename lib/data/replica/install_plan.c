/* SPDX-License-Identifier: Apache-2.0 */
/* Creates a hidden copy, gives it the pins of its images, and queues the changes that it needs. */
#include "base/dynamic_array.h"
#include "replica/apply.h"
#include "replica/common.h"
#include "replica/install_job.h"
#include "replica/install_stage.h"

enum { TASK_KEY_BYTES = 6 + 8 + MSY_CERT_TIP_BYTES, PLAN_WHOLE_TABLE = -1 };

/* ---- Queues ---- */

static meshsync_bytes task_key(uint8_t key[TASK_KEY_BYTES], const struct msy_install_job *job,
                               const struct msy_install_task *task)
{
    msy_put_be32(key, task->queue == MSY_QUEUE_VERDICT ? job->staged[0].area : job->copy.number);
    key[4] = MSY_NAME_ROW_INSTALL_TASK;
    key[5] = (uint8_t)task->queue;
    msy_put_be64(key + 6, task->order);
    msy_tip_pack(key + 14, &task->tip);
    return msy_bytes(key, TASK_KEY_BYTES);
}

meshsync_status msy_task_put(struct msy_install_job *job, const struct msy_install_task *task,
                             meshsync_bytes value)
{
    static const uint8_t mark[1] = {1};
    uint8_t key[TASK_KEY_BYTES];
    return msy_store_put(job->replica->txn, MSY_TABLE_NAMES, task_key(key, job, task),
                         value.len > 0 ? value : msy_bytes(mark, sizeof mark), MSY_PUT_ANY);
}

meshsync_status msy_task_get(struct msy_install_job *job, const struct msy_install_task *task,
                             meshsync_bytes *value)
{
    uint8_t key[TASK_KEY_BYTES];
    return msy_store_get(job->replica->txn, MSY_TABLE_NAMES, task_key(key, job, task), value);
}

meshsync_status msy_task_del(struct msy_install_job *job, const struct msy_install_task *task)
{
    uint8_t key[TASK_KEY_BYTES];
    return msy_store_del(job->replica->txn, MSY_TABLE_NAMES, task_key(key, job, task));
}

/* Gets the next row that starts with `prefix`. Its key, followed by a zero byte, is then in
 * job->from. Returns E_END after the last one, and resets job->from. */
static meshsync_status plan_next(struct msy_install_job *job, enum msy_table table,
                                 meshsync_bytes prefix, meshsync_bytes *value)
{
    struct msy_store_iter *iter = NULL;
    meshsync_bytes key;
    meshsync_status status = msy_store_iter_open(job->replica->txn, table, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek(iter, job->from_len > 0 ? msy_bytes(job->from, job->from_len) : prefix,
                            &key, value);
    msy_store_iter_close(iter);
    job->from_len = 0;
    if (status != MESHSYNC_OK || key.len < prefix.len || key.len > MSY_KEY_BYTES_MAX ||
        memcmp(key.data, prefix.data, prefix.len) != 0) {
        return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
    }
    memcpy(job->from, key.data, key.len);
    job->from[key.len] = 0;
    job->from_len = key.len + 1;
    return MESHSYNC_OK;
}

/* Copies a value to job->row, so that it survives writes. */
static meshsync_status plan_keep(struct msy_install_job *job, meshsync_bytes value)
{
    msy_buf_reset(&job->row);
    return msy_buf_append(&job->row, value.data, value.len);
}

meshsync_status msy_task_take(struct msy_install_job *job, enum msy_install_queue queue,
                              struct msy_install_task *task)
{
    uint8_t key[TASK_KEY_BYTES];
    meshsync_bytes value;
    *task = (struct msy_install_task){.queue = queue};
    /* Continuing at job->from avoids stepping over the rows that were just deleted. */
    meshsync_status status =
        plan_next(job, MSY_TABLE_NAMES, msy_bytes(task_key(key, job, task).data, 6), &value);
    if (status != MESHSYNC_OK || job->from_len != TASK_KEY_BYTES + 1) {
        return status == MESHSYNC_OK ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    task->order = msy_get_be64(job->from + 6);
    task->tip = msy_tip_unpack(job->from + 14);
    status = plan_keep(job, value);
    return status == MESHSYNC_OK ? msy_task_del(job, task) : status;
}

/* ---- Questions about the images ---- */

meshsync_status msy_install_covers(const struct msy_install_job *job, uint32_t count,
                                   const struct msy_tip *tip, bool *covers)
{
    meshsync_status status = MESHSYNC_OK;
    *covers = false;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK && !*covers; i++) {
        const struct msy_pins pins = msy_install_pins(job, i);
        status = job->images[i].kind == MSY_SLOT_SNAPSHOT ? msy_pins_covers(&pins, tip, covers)
                                                          : MESHSYNC_OK;
    }
    return status;
}

meshsync_status msy_install_epoch_end(const struct msy_install_job *job, uint32_t count,
                                      const struct msy_actor *actor, uint64_t *seq)
{
    *seq = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct msy_pins pins = msy_install_pins(job, i);
        struct msy_image_epoch epoch;
        const meshsync_status status = msy_pins_get_epoch(&pins, actor, &epoch);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
            return status;
        }
        if (job->images[i].kind == MSY_SLOT_SNAPSHOT && epoch.last.seq > *seq) {
            *seq = epoch.last.seq;
        }
    }
    return MESHSYNC_OK;
}

meshsync_status msy_install_held(struct msy_install_job *job, uint8_t held[MSY_CERT_ID_BYTES])
{
    struct msy_pins pins = {job->replica->txn, job->old, 0};
    struct msy_slot slot;
    meshsync_status status;
    memset(held, 0, MSY_CERT_ID_BYTES);
    while ((status = msy_pins_next_slot(&pins, &slot)) == MESHSYNC_OK) {
        for (size_t i = 0; i < MSY_CERT_ID_BYTES && slot.state == MSY_SLOT_HELD; i++) {
            held[i] = (uint8_t)(3U * held[i] + slot.cert.digest[i]);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* ---- Creating the copy ---- */

static meshsync_status plan_add_image(struct msy_install_job *job, const struct msy_pins *from,
                                      const struct msy_slot *slot)
{
    struct msy_alloc *alloc = job->replica->alloc;
    if (!msy_array_grow(alloc, &job->images, &job->images_cap, job->images_count + 1,
                        sizeof *job->images)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct msy_install_image *image = &job->images[job->images_count];
    struct msy_pins pins = msy_install_pins(job, job->images_count);
    job->images_count += 1;
    *image = (struct msy_install_image){.from = *from, .kind = slot->kind};
    msy_buf_init(&image->bytes, alloc, MSY_CERT_BYTES_MAX);
    meshsync_status status =
        msy_buf_append(&image->bytes, slot->cert.bytes.data, slot->cert.bytes.len);
    if (status == MESHSYNC_OK) {
        status = msy_cert_parse(msy_buf_bytes(&image->bytes), &image->cert);
    }
    job->needed_bytes += image->cert.image_bytes;
    /* The slot is held at once, so that lookups in the copy find its epochs. */
    return status == MESHSYNC_OK
               ? msy_pins_put_slot(&pins, image->kind, MSY_SLOT_HELD, image->cert.bytes, alloc)
               : status;
}

/* Adds a slot of the current copy, unless a staged snapshot replaces it. */
static meshsync_status plan_carry_slot(struct msy_install_job *job, const struct msy_pins *pins,
                                       const struct msy_slot *slot)
{
    meshsync_status status = MESHSYNC_OK;
    bool contained = job->distrusts && slot->kind == MSY_SLOT_SNAPSHOT;
    for (uint32_t i = 0; i < job->staged_count && msy_slot_seals(slot) && !contained; i++) {
        const struct msy_pins staged = {pins->txn, job->staged[i].area, 1};
        status =
            status == MESHSYNC_OK ? msy_pins_contains(&staged, &slot->cert, &contained) : status;
    }
    return status == MESHSYNC_OK && slot->state == MSY_SLOT_HELD && !contained
               ? plan_add_image(job, pins, slot)
               : status;
}

static meshsync_status plan_images(struct msy_install_job *job)
{
    struct msy_pins pins = {job->replica->txn, job->old, 0};
    struct msy_slot slot;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < job->staged_count && status == MESHSYNC_OK; i++) {
        const struct msy_pins staged = {pins.txn, job->staged[i].area, 1};
        status = msy_pins_get_slot(&staged, &slot);
        if (status == MESHSYNC_OK) {
            job->forced = job->forced || (slot.cert.flags & MSY_CERT_FORCED) != 0;
            status = plan_add_image(job, &staged, &slot);
        }
    }
    while (status == MESHSYNC_OK && (status = msy_pins_next_slot(&pins, &slot)) == MESHSYNC_OK) {
        status = plan_carry_slot(job, &pins, &slot);
    }
    /* A forced image need not agree with the changes that it covers. */
    job->lean = job->lean || job->forced;
    return status == MESHSYNC_E_END ? msy_install_held(job, job->held) : status;
}

meshsync_status msy_install_begin(struct msy_install_job *job)
{
    struct msy_replica *replica = job->replica;
    const struct msy_space_origin origin = {.first = job->copy.first};
    struct msy_install_note note;
    job->begun = true;
    job->queued_lsn = replica->lsn_last;
    meshsync_status status = msy_install_note_get(replica->txn, job->old, &note);
    note.hidden = job->copy.number;
    if (status == MESHSYNC_OK) {
        status = msy_install_note_put(replica->txn, job->old, &note);
    }
    if (status == MESHSYNC_OK) {
        status = msy_space_set_origin(replica->txn, job->copy.number, &origin);
    }
    if (status == MESHSYNC_OK) {
        status = msy_replica_put_row(replica, &job->copy);
    }
    if (status ==
        MESHSYNC_OK) { /* Readers expect discarded changes only if there is a watermark. */
        status = msy_watermarks_raise(replica->txn, job->copy.number, 1, 0);
    }
    return status == MESHSYNC_OK ? plan_images(job) : status;
}

/* ---- Copying rows ---- */

/* Moves on to the next of `count` tables or images when one has ended. */
static meshsync_status plan_advance(struct msy_install_job *job, meshsync_status status,
                                    uint32_t count)
{
    job->item += status == MESHSYNC_E_END ? 1 : 0;
    return status == MESHSYNC_E_END && job->item < count ? MESHSYNC_OK : status;
}

static meshsync_status plan_copy_row(struct msy_install_job *job, enum msy_table table, int type)
{
    struct msy_replica *replica = job->replica;
    uint8_t key[MSY_KEY_BYTES_MAX];
    meshsync_bytes value;
    msy_put_be32(key, job->old);
    key[4] = (uint8_t)type;
    meshsync_status status =
        plan_next(job, table, msy_bytes(key, type == PLAN_WHOLE_TABLE ? 4 : 5), &value);
    if (status == MESHSYNC_OK) {
        status = plan_keep(job, value);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(key, job->from, job->from_len - 1);
    msy_put_be32(key, job->copy.number);
    replica->peers_count += table == MSY_TABLE_PEERS ? 1 : 0;
    return msy_store_put(replica->txn, table, msy_bytes(key, job->from_len - 1),
                         msy_buf_bytes(&job->row), MSY_PUT_ANY);
}

meshsync_status msy_install_copy_rows(struct msy_install_job *job)
{
    /* A peer's row names a vector by its hash, so its outdated LSN can only make the peer seem
     * further behind than it is. */
    static const struct {
        enum msy_table table;
        int type;
    } rows[] = {{MSY_TABLE_NAMES, MSY_NAME_ROW_COLLECTION},
                {MSY_TABLE_NAMES, MSY_NAME_ROW_NUMBER},
                {MSY_TABLE_NAMES, MSY_NAME_ROW_FLOOR},
                {MSY_TABLE_PEERS, PLAN_WHOLE_TABLE}};
    const int type = rows[job->item].type;
    const bool skips = job->distrusts && type == MSY_NAME_ROW_FLOOR; /* Snapshots justify floors. */
    return plan_advance(job,
                        skips ? MESHSYNC_E_END : plan_copy_row(job, rows[job->item].table, type),
                        sizeof rows / sizeof rows[0]);
}

/* Counts the changes of an actor that no earlier image covers. If a staged image lacks the last of
 * them, that is the floor. */
static meshsync_status plan_epoch(struct msy_install_job *job, const struct msy_pins *from,
                                  const struct msy_tip *last)
{
    struct msy_image_change pin;
    uint64_t before = 0;
    meshsync_status status = msy_install_epoch_end(job, job->item, &last->actor, &before);
    job->copy.changes += last->seq > before ? last->seq - before : 0;
    if (status == MESHSYNC_OK && job->item < job->staged_count) {
        status = msy_pins_get_change(from, last, &pin);
    }
    return status == MESHSYNC_E_NOT_FOUND
               ? msy_history_raise_floor(from->txn, job->copy.number, &last->actor, last->seq)
               : status;
}

/* Otherwise the floor is just before the run of consecutive changes that ends with the last one.
 * The copy can then send that run to a peer as changes. */
static meshsync_status plan_change(struct msy_install_job *job, const struct msy_pins *from,
                                   const struct msy_tip *tip)
{
    struct msy_image_epoch epoch;
    const bool follows =
        msy_actor_equal(&job->run_last.actor, &tip->actor) && job->run_last.seq + 1 == tip->seq;
    job->run_first = follows ? job->run_first : tip->seq;
    job->run_last = *tip;
    const meshsync_status status = msy_pins_get_epoch(from, &tip->actor, &epoch);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return msy_install_problem(job, MSY_INSTALL_INVALID, job->item,
                                   "it has a change that is outside its cut");
    }
    return status == MESHSYNC_OK && epoch.last.seq == tip->seq
               ? msy_history_raise_floor(from->txn, job->copy.number, &tip->actor,
                                         job->run_first - 1)
               : status;
}

static meshsync_status plan_copy_pin(struct msy_install_job *job)
{
    const struct msy_install_image *image = &job->images[job->item];
    const struct msy_pins from = {job->replica->txn, image->from.space, image->from.slot};
    const struct msy_pins to = msy_install_pins(job, job->item);
    struct msy_image_row row;
    meshsync_status status = msy_pins_next(&from, msy_bytes(job->from, job->from_len), &row);
    job->from_len = 0;
    if (status == MESHSYNC_OK) {
        memcpy(job->from, row.key.data, row.key.len);
        job->from_len = row.key.len;
        status = plan_keep(job, row.value);
    }
    if (status == MESHSYNC_OK) {
        status = msy_pins_put(&to, msy_bytes(job->from, job->from_len), msy_buf_bytes(&job->row));
    }
    if (status != MESHSYNC_OK || image->kind != MSY_SLOT_SNAPSHOT) {
        return status;
    }
    if (row.type == MSY_IMAGE_EPOCH) {
        job->run_last.seq = UINT64_MAX;
        return plan_epoch(job, &from, &row.epoch.last);
    }
    return row.type == MSY_IMAGE_CHANGE && job->item < job->staged_count
               ? plan_change(job, &from, &row.change.tip)
               : MESHSYNC_OK;
}

meshsync_status msy_install_copy_pins(struct msy_install_job *job)
{
    return job->images_count > 0 ? plan_advance(job, plan_copy_pin(job), job->images_count)
                                 : MESHSYNC_E_END;
}

/* ---- Queueing changes ---- */

static meshsync_status plan_want(struct msy_install_job *job, const struct msy_tip *tip,
                                 uint64_t hlc, uint64_t old_lsn)
{
    const struct msy_install_task wanted = {MSY_QUEUE_WANTED, 0, *tip};
    const struct msy_install_task covered = {MSY_QUEUE_COVERED, hlc, *tip};
    uint8_t value[8];
    msy_put_be64(value, old_lsn);
    job->wanted_count += 1;
    const meshsync_status status = msy_task_put(job, &wanted, msy_bytes(value, sizeof value));
    return status == MESHSYNC_OK ? msy_task_put(job, &covered, msy_bytes(NULL, 0)) : status;
}

static meshsync_status plan_body(struct msy_install_job *job)
{
    struct msy_change_header *header = &job->replica->scratch_header;
    uint8_t prefix[5];
    meshsync_bytes value;
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    bool covered = false;
    msy_put_be32(prefix, job->staged[job->item].area);
    prefix[4] = MSY_NAME_ROW_STAGED_BODY;
    meshsync_status status = plan_next(job, MSY_TABLE_NAMES, msy_bytes(prefix, 5), &value);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (job->from_len != MSY_STAGED_KEY_BYTES + 1 ||
        msy_change_parse_header(value, header, &header_bytes, &signature, &body) != MESHSYNC_OK) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    const struct msy_install_task late = {MSY_QUEUE_LATE, header->hlc,
                                          msy_tip_unpack(job->from + 5)};
    const struct msy_pins pins = msy_install_pins(job, job->item);
    struct msy_image_change pin;
    status = msy_install_covers(job, job->staged_count, &late.tip, &covered);
    if (status != MESHSYNC_OK || covered) {
        return status == MESHSYNC_OK ? plan_want(job, &late.tip, late.order, 0) : status;
    }
    status = msy_pins_get_change(&pins, &late.tip, &pin);
    if (status == MESHSYNC_OK) {
        return msy_install_problem(job, MSY_INSTALL_INVALID, job->item,
                                   "it has a change that is outside its cut");
    }
    return status == MESHSYNC_E_NOT_FOUND ? msy_task_put(job, &late, msy_bytes(NULL, 0)) : status;
}

meshsync_status msy_install_queue_bodies(struct msy_install_job *job)
{
    return job->staged_count > 0 ? plan_advance(job, plan_body(job), job->staged_count)
                                 : MESHSYNC_E_END;
}

meshsync_status msy_install_record_tip(struct msy_install_job *job, const struct msy_record *record,
                                       struct msy_tip *tip)
{
    struct msy_change_header *header = &job->replica->scratch_header;
    if (msy_record_is_stub(record)) {
        msy_record_stub_tip(record, tip);
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_control_header(record, header);
    *tip = (struct msy_tip){.actor = header->actor, .seq = header->seq};
    memcpy(tip->hash, record->hash, sizeof tip->hash);
    return status;
}

meshsync_status msy_install_queue_old(struct msy_install_job *job)
{
    struct msy_install_task task = {.queue = MSY_QUEUE_REPLAY};
    struct msy_record record;
    uint8_t prefix[4];
    meshsync_bytes value;
    bool staged = false;
    bool covered = true;
    msy_put_be32(prefix, job->old);
    meshsync_status status = plan_next(job, MSY_TABLE_BY_ACTOR, msy_bytes(prefix, 4), &value);
    if (status != MESHSYNC_OK || value.len != 8) {
        return status == MESHSYNC_OK ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    task.order = msy_get_be64(value.data);
    if (task.order > job->queued_lsn) {
        return MESHSYNC_OK;
    }
    status = msy_history_record_raw(job->replica->txn, task.order, &record);
    if (status == MESHSYNC_OK) {
        status = msy_install_record_tip(job, &record, &task.tip);
    }
    const uint64_t hlc = job->replica->scratch_header.hlc;
    if (status == MESHSYNC_OK) {
        status = msy_install_covers(job, job->staged_count, &task.tip, &staged);
    }
    if (status == MESHSYNC_OK && !staged && msy_record_lacks_ops(&record)) {
        status = msy_install_covers(job, job->images_count, &task.tip, &covered);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (job->distrusts && !covered) {
        job->lost = true;
        return MESHSYNC_OK;
    }
    job->legacy = job->legacy || !covered;
    job->needed_bytes += record.change.len;
    if (!staged) {
        return msy_task_put(job, &task, msy_bytes(NULL, 0));
    }
    return msy_record_is_stub(&record) ? MESHSYNC_OK : plan_want(job, &task.tip, hlc, task.order);
}
