/* SPDX-License-Identifier: Apache-2.0 */
/* Replays folded counters in the reference model of verification. */
#include "verify/model_folded.h"

enum { FOLDED_KEY_BYTES = 8 + MESHSYNC_ACTOR_ID_BYTES };

/* Builds the key under which the model notes the image that an actor's sum came from. */
static meshsync_bytes folded_source_key(uint8_t key[FOLDED_KEY_BYTES], meshsync_bytes state,
                                        const struct msy_actor *actor)
{
    static const uint8_t seed[] = "folded-counters!";
    msy_put_be64(key, msy_hash_short(seed, state));
    memcpy(key + 8, actor->id, sizeof actor->id);
    return msy_bytes(key, FOLDED_KEY_BYTES);
}

void msy_model_fold_end(struct msy_model *at)
{
    if (at->rewind != NULL) {
        msy_rewind_fini(at->rewind);
        msy_free(at->alloc, at->rewind, sizeof *at->rewind);
        at->rewind = NULL;
    }
}

meshsync_status msy_model_rewind(struct msy_model *at)
{
    meshsync_status status = MESHSYNC_OK;
    if (at->rewind_lsn != at->lsn) { /* The transaction may have changed. */
        msy_model_fold_end(at);
    }
    if (at->rewind == NULL) {
        at->rewind = (struct msy_rewind *)msy_new(at->alloc, sizeof *at->rewind);
        at->rewind_lsn = at->lsn;
        status = at->rewind != NULL ? msy_rewind_init(at->rewind, at->alloc, at->txn, at->space)
                                    : MESHSYNC_E_NO_MEMORY;
    }
    return status;
}

static meshsync_status folded_derive(struct msy_model *at, meshsync_bytes key)
{
    meshsync_status status = msy_model_rewind(at);
    status = status == MESHSYNC_OK ? msy_rewind_enter(at->rewind, key) : status;
    return status == MESHSYNC_OK ? msy_folded_derive(at->rewind, &at->leaf, NULL) : status;
}

/* Starts a counter from an image's sum, unless another image has more of the actor's increments. */
static meshsync_status folded_start(struct msy_model *at, uint32_t slot, meshsync_bytes key,
                                    const struct msy_image_row *image_row)
{
    const struct msy_image_sum *row = &image_row->sum;
    uint8_t source[FOLDED_KEY_BYTES];
    uint8_t value[4];
    if (!msy_model_has(at, key)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_model_load(at, key);
    const struct msy_folded_sum *old = msy_folded_find(&at->leaf, &row->actor);
    if (status != MESHSYNC_OK || (old != NULL && old->totals.count >= row->totals.count)) {
        return status;
    }
    const struct msy_folded_sum sum = {row->actor, row->seq, row->totals};
    msy_put_be32(value, slot);
    status = msy_folded_raise(&at->leaf, &sum);
    status = status == MESHSYNC_OK ? msy_model_save(at, key) : status;
    return status == MESHSYNC_OK ? msy_store_put(at->model, MSY_TABLE_PEERS,
                                                 folded_source_key(source, key, &row->actor),
                                                 msy_bytes(value, sizeof value), MSY_PUT_ANY)
                                 : status;
}

static meshsync_status folded_assign(struct msy_model *at, uint32_t slot, meshsync_bytes key,
                                     const struct msy_image_row *row)
{
    return msy_passes_add(&at->pass_sums, msy_key_ranges_find(at->ranges, key, 0),
                          msy_get_be32(row->key.data + 1), (struct msy_op_place){.index = slot},
                          msy_bytes(NULL, 0));
}

/* `key` is the state key of the row's counter. */
typedef meshsync_status (*folded_visit_fn)(struct msy_model *at, uint32_t slot, meshsync_bytes key,
                                           const struct msy_image_row *row);

/* Visits the SUM rows of a slot whose keys have a prefix. */
static meshsync_status folded_visit(struct msy_model *at, uint32_t slot, meshsync_bytes prefix,
                                    folded_visit_fn visit)
{
    const struct msy_pins pins = {at->txn, at->space, slot};
    const uint32_t mark = msy_store_mark(at->txn);
    uint8_t after[MSY_IMAGE_KEY_BYTES_MAX];
    uint8_t key[MSY_KEY_BYTES_MAX];
    struct msy_image_row row = {.key = prefix};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && (status = msy_pins_next(&pins, row.key, &row)) == MESHSYNC_OK &&
           row.type == MSY_IMAGE_SUM && memcmp(row.key.data, prefix.data, prefix.len) == 0) {
        uint32_t collection = 0;
        status = msy_control_number(at->txn, at->space, row.sum.collection, &collection);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
        }
        status = visit(at, slot, msy_key_state(key, at->space, collection, row.sum.path), &row);
        row.key.data = memcpy(after, row.key.data, row.key.len);
        msy_store_release(at->txn, mark);
    }
    msy_store_release(at->txn, mark);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status folded_visit_all(struct msy_model *at, folded_visit_fn visit)
{
    static const uint8_t type = MSY_IMAGE_SUM;
    struct msy_pins pins = {.txn = at->txn, .space = at->space};
    struct msy_slot slot;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && (status = msy_pins_next_slot(&pins, &slot)) == MESHSYNC_OK) {
        status = msy_slot_seals(&slot) ? folded_visit(at, pins.slot, msy_bytes(&type, 1), visit)
                                       : MESHSYNC_OK;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status folded_sample(struct msy_model *at, uint32_t slot, meshsync_bytes key,
                                     const struct msy_image_row *row)
{
    (void)slot;
    (void)row;
    return msy_key_ranges_wants(at->ranges) ? msy_key_ranges_sample(at->ranges, key) : MESHSYNC_OK;
}

/* Starts the counters of this pass. The rows are in hash order, so one scan lists them for many
 * passes. */
static meshsync_status folded_start_listed(struct msy_model *at)
{
    struct msy_passes *sums = &at->pass_sums;
    uint8_t prefix[5] = {MSY_IMAGE_SUM};
    uint64_t hash = 0;
    uint32_t count = 0;
    meshsync_status status = MESHSYNC_OK;
    if (!msy_passes_has(sums, at->pass)) {
        msy_passes_close(sums);
        status = msy_passes_open(sums, at->alloc, at->pass, at->passes, at->pass_ops.bytes_max);
        status = status == MESHSYNC_OK ? folded_visit_all(at, folded_assign) : status;
    }
    if (status == MESHSYNC_OK) {
        msy_passes_begin(sums, at->pass);
    }
    while (status == MESHSYNC_OK &&
           (status = msy_passes_next(sums, &hash, &count)) == MESHSYNC_OK) {
        msy_put_be32(prefix + 1, (uint32_t)hash);
        for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            if (i == 0 || sums->places[i].index != sums->places[i - 1].index) {
                status = folded_visit(at, sums->places[i].index, msy_bytes(prefix, sizeof prefix),
                                      folded_start);
            }
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status folded_read_version(struct msy_model *at)
{
    struct msy_space_row_descriptor row;
    const meshsync_status status = msy_access_row(at->txn, at->space, &row);
    at->version = status == MESHSYNC_OK ? (int32_t)row.version : 0;
    at->totals = status == MESHSYNC_OK && row.totals;
    msy_wipe(&row, sizeof row);
    return status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_model_sample_sums(struct msy_model *at)
{
    const meshsync_status status = folded_read_version(at);
    return status == MESHSYNC_OK && at->version >= 3 ? folded_visit_all(at, folded_sample) : status;
}

meshsync_status msy_model_begin_pass(struct msy_model *at)
{
    msy_model_fold_end(at);
    const meshsync_status status = folded_read_version(at);
    if (status != MESHSYNC_OK || at->version < 3) {
        return status;
    }
    return at->passes > 1 ? folded_start_listed(at) : folded_visit_all(at, folded_start);
}

/* Sets *summed if the sum that the counter started from includes the change `tip`. */
static meshsync_status folded_is_summed(struct msy_model *at, meshsync_bytes key,
                                        const struct msy_tip *tip, bool *summed)
{
    uint8_t source[FOLDED_KEY_BYTES];
    meshsync_bytes value;
    *summed = false;
    const meshsync_status status = msy_store_get(
        at->model, MSY_TABLE_PEERS, folded_source_key(source, key, &tip->actor), &value);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    const struct msy_pins pins = {at->txn, at->space, msy_get_be32(value.data)};
    return msy_pins_covers(&pins, tip, summed);
}

static meshsync_status folded_increment(struct msy_model *at, meshsync_bytes key,
                                        const struct msy_op *op)
{
    struct msy_tip tip = {.actor = at->change->header.actor, .seq = at->change->header.seq};
    struct msy_record record;
    bool summed = false;
    meshsync_status status = msy_history_record_head(at->txn, at->lsn, &record);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(tip.hash, record.hash, sizeof tip.hash);
    const struct msy_folded_omitted add = {
        .lsn = at->lsn,
        .hash_prefix = msy_get_be64(tip.hash),
        .sum = {tip.actor, tip.seq, msy_totals_of_op(op->payload)}};
    status = folded_is_summed(at, key, &tip, &summed);
    status = status == MESHSYNC_OK && !summed ? msy_folded_add(&at->leaf, &add.sum) : status;
    if (status != MESHSYNC_OK || at->authorized) {
        return status;
    }
    status = msy_folded_omit(&at->leaf, &add);
    return status == MESHSYNC_OK ? folded_derive(at, key) : status;
}

meshsync_status msy_model_fold(struct msy_model *at, meshsync_bytes key, const struct msy_op *op,
                               uint32_t index)
{
    bool dead = false;
    if (op->kind == MSY_OP_ADD) {
        return folded_increment(at, key, op);
    }
    meshsync_status status = msy_history_dead(at->txn, at->space, at->lsn, index, &dead);
    if (status == MESHSYNC_OK) {
        status = msy_folded_set_reset(&at->leaf, at->lsn, index, !dead);
    }
    return status == MESHSYNC_OK ? folded_derive(at, key) : status;
}
