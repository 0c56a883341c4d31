/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Applies CLEAR ops while an image is built. Each is kept in a scratch row of the slot, whose key
 * is a type byte, a hash of the path and a hash of the actors in the op's vector. The value is the
 * op's LSN, then the actor and be64 seq of each entry.
 *
 * Ops with the same key share a row, which holds the greatest seq of each actor. A path that is
 * cleared a million times thus costs one write. If the cut has a fork, an op's ancestors matter
 * too, so each op has its own row.
 */
#include "base/path_encoding.h"
#include "replica/image_job.h"
#include "secure/crypto.h"
#include "state/state.h"

enum {
    CLEAR_HASH_BYTES = 16,
    CLEAR_ROW_PREFIX_BYTES = 1 + CLEAR_HASH_BYTES,
    CLEAR_LSN_BYTES = 8,
    CLEAR_ENTRY_BYTES = MESHSYNC_ACTOR_ID_BYTES + 8
};

uint64_t msy_image_path_hash(const struct msy_image_job *job, const struct msy_image_op *op,
                             size_t len)
{
    return msy_hash_short(job->hash_key, msy_bytes(op->path.data, len)) ^ op->collection_hash;
}

static void clear_prefix(uint8_t key[CLEAR_ROW_PREFIX_BYTES], const struct msy_image_op *op,
                         size_t len)
{
    const uint8_t name_len = (uint8_t)op->collection.len;
    const meshsync_bytes parts[] = {msy_bytes(&name_len, 1), op->collection,
                                    msy_bytes(op->path.data, len)};
    key[0] = MSY_PIN_SCRATCH + 1;
    msy_hash(key + 1, CLEAR_HASH_BYTES, parts, 3);
}

/* Encodes job->vector into job->value, and completes the key of its row. */
static meshsync_status clear_encode(struct msy_image_job *job,
                                    uint8_t key[MSY_IMAGE_CLEAR_KEY_BYTES])
{
    struct msy_buf *value = &job->value;
    msy_buf_reset(value);
    (void)msy_buf_begin(value);
    (void)msy_buf_append_be64(value, job->now.forks ? job->now.visit.lsn : 0);
    for (uint32_t i = 0; i < job->vector.count; i++) {
        (void)msy_buf_append(value, job->vector.tips[i].actor.id, MESHSYNC_ACTOR_ID_BYTES);
        (void)msy_buf_append_be64(value, 0);
    }
    const meshsync_status status = msy_buf_end(value, 0);
    const meshsync_bytes actors = msy_buf_bytes(value);
    msy_hash(key + CLEAR_ROW_PREFIX_BYTES, CLEAR_HASH_BYTES, &actors, 1);
    return status;
}

meshsync_status msy_image_add_clear(struct msy_image_job *job, const struct msy_image_op *op)
{
    uint8_t bytes[MSY_IMAGE_CLEAR_KEY_BYTES];
    const meshsync_bytes key = msy_bytes(bytes, sizeof bytes);
    const uint64_t bit = msy_image_path_hash(job, op, op->path.len) % MSY_IMAGE_FILTER_BITS;
    struct msy_store_row old;
    job->now.clears = true;
    job->now.filter[bit / 8] |= (uint8_t)(1U << bit % 8);
    clear_prefix(bytes, op, op->path.len);
    meshsync_status status = msy_clear_read_vector(op->payload, &job->vector);
    status = status == MESHSYNC_OK ? clear_encode(job, bytes) : status;
    status = status == MESHSYNC_OK ? msy_pins_seek(&job->pins, key, &old) : status;
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    const bool exists =
        status == MESHSYNC_OK && msy_bytes_equal(old.key, key) && old.value.len == job->value.len;
    bool changed = !exists;
    for (uint32_t i = 0; i < job->vector.count; i++) {
        const size_t at = CLEAR_LSN_BYTES + (size_t)i * CLEAR_ENTRY_BYTES + MESHSYNC_ACTOR_ID_BYTES;
        const uint64_t had = exists ? msy_get_be64(old.value.data + at) : 0;
        const uint64_t seq = job->vector.tips[i].seq;
        changed = changed || seq > had;
        msy_put_be64(job->value.data + at, seq > had ? seq : had);
    }
    return changed ? msy_pins_put(&job->pins, key, msy_buf_bytes(&job->value)) : MESHSYNC_OK;
}

/* Checks whether the visited change, which follows a fork, is an ancestor of the one at `lsn`.
 * job->vector holds the vector of that change's op. */
static meshsync_status clear_saw_branch(struct msy_image_job *job, uint64_t lsn, bool *saw)
{
    struct msy_record record;
    struct msy_clear clear = {.txn = job->pins.txn,
                              .space = job->pins.space,
                              .header = &job->header,
                              .lsn = lsn,
                              .scratch = &job->other_header};
    meshsync_status status = msy_history_follow(clear.txn, clear.space, lsn, &record);
    status = status == MESHSYNC_OK ? msy_control_header(&record, &job->header) : status;
    *saw = false;
    msy_clear_init(&clear, job->alloc);
    if (status == MESHSYNC_OK && lsn > job->now.visit.lsn) {
        status =
            msy_clear_covers(&clear, &job->vector, &job->now.visit.tip, job->now.visit.lsn, saw);
    }
    msy_clear_fini(&clear);
    return status;
}

/* Sets visit.cleared if the ops of a row supersede the visited change's ops at their path. */
static meshsync_status clear_compare(struct msy_image_job *job, const struct msy_store_row *row)
{
    struct msy_image_visit *visit = &job->now.visit;
    meshsync_status status = MESHSYNC_OK;
    if (memcmp(visit->clear_key, row->key.data, sizeof visit->clear_key) == 0) {
        return MESHSYNC_OK;
    }
    memcpy(visit->clear_key, row->key.data, sizeof visit->clear_key);
    msy_vector_reset(&job->vector);
    for (size_t at = CLEAR_LSN_BYTES;
         at + CLEAR_ENTRY_BYTES <= row->value.len && status == MESHSYNC_OK;
         at += CLEAR_ENTRY_BYTES) {
        struct msy_tip tip = {.seq = msy_get_be64(row->value.data + at + MESHSYNC_ACTOR_ID_BYTES)};
        memcpy(tip.actor.id, row->value.data + at, sizeof tip.actor.id);
        status = msy_vector_raise(&job->vector, &tip);
    }
    if (status == MESHSYNC_OK && visit->on_branch) {
        return clear_saw_branch(job, msy_get_be64(row->value.data), &visit->cleared);
    }
    return status == MESHSYNC_OK
               ? msy_history_includes(job->pins.txn, job->pins.space, &job->vector,
                                      &visit->tip.actor, visit->tip.seq, &visit->cleared)
               : status;
}

/* Looks at the CLEAR ops whose path is the first `len` bytes of the op's path. */
static meshsync_status clear_image_at(struct msy_image_job *job, const struct msy_image_op *op,
                                      size_t len, bool *cleared)
{
    uint8_t key[MSY_IMAGE_CLEAR_KEY_BYTES + 1] = {0};
    size_t key_len = CLEAR_ROW_PREFIX_BYTES;
    const uint64_t bit = msy_image_path_hash(job, op, len) % MSY_IMAGE_FILTER_BITS;
    if ((job->now.filter[bit / 8] >> bit % 8 & 1) == 0) {
        return MESHSYNC_OK;
    }
    clear_prefix(key, op, len);
    while (!*cleared) {
        struct msy_store_row row;
        meshsync_status status = msy_pins_seek(&job->pins, msy_bytes(key, key_len), &row);
        if (status != MESHSYNC_OK || row.key.len != MSY_IMAGE_CLEAR_KEY_BYTES ||
            memcmp(row.key.data, key, CLEAR_ROW_PREFIX_BYTES) != 0) {
            return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
        }
        status = clear_compare(job, &row);
        if (status != MESHSYNC_OK) {
            return status;
        }
        *cleared = job->now.visit.cleared;
        memcpy(key, row.key.data, row.key.len);
        key_len = sizeof key;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_image_cleared(struct msy_image_job *job, const struct msy_image_op *op,
                                  bool *cleared)
{
    meshsync_status status = MESHSYNC_OK;
    *cleared = false;
    for (size_t len = 0; len < op->path.len && status == MESHSYNC_OK && !*cleared;) {
        const size_t part =
            msy_path_first_bytes(msy_bytes(op->path.data + len, op->path.len - len));
        len = part == 0 ? op->path.len : len + part;
        status = clear_image_at(job, op, len, cleared);
    }
    return status;
}
