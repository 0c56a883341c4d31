/* SPDX-License-Identifier: Apache-2.0 */
#include "replica/compact_liveness.h"

#include "base/error.h"
#include "replica/common.h"
#include "wire/msgpack_check.h"

enum {
    /* Powers of two. Large changes have places of their own, so that the many small ones do not
     * push them out: reading one anew takes milliseconds. */
    VICTIMS_SMALL = 256,
    VICTIMS_LARGE = 256,
    VICTIMS_PARTS = 1024,
    VICTIMS_OPS_SMALL = 32,
    VICTIMS_STRIDE = 32 /* The place of every 32nd op is kept. */
};

/* Dead ops of a part of a change: those of this step, and those that the store has noted. */
struct victims_part {
    uint64_t lsn; /* 0: none. */
    uint32_t part;
    bool dirty;
    uint8_t bits[MSY_DEAD_PART_BYTES];
};

struct msy_victims {
    struct msy_replica *replica;
    struct msy_space_state *space;
    struct msy_change change; /* Being read. */
    struct msy_victim small[VICTIMS_SMALL];
    struct msy_victim large[VICTIMS_LARGE];
    struct victims_part parts[VICTIMS_PARTS];
};

struct msy_victims *msy_victims_new(struct msy_replica *replica)
{
    struct msy_victims *victims =
        (struct msy_victims *)msy_new_array(replica->alloc, 1, sizeof *victims);
    if (victims != NULL) {
        victims->replica = replica;
        msy_change_init(&victims->change, replica->alloc);
    }
    return victims;
}

static void victims_drop(struct msy_victims *victims, struct msy_victim *victim)
{
    msy_free(victims->replica->alloc, victim->places,
             ((size_t)victim->places_count + victim->collections_count) * sizeof *victim->places);
    memset(victim, 0, sizeof *victim);
}

void msy_victims_free(struct msy_victims *victims)
{
    if (victims == NULL) {
        return;
    }
    for (uint32_t i = 0; i < VICTIMS_SMALL; i++) {
        victims_drop(victims, &victims->small[i]);
    }
    for (uint32_t i = 0; i < VICTIMS_LARGE; i++) {
        victims_drop(victims, &victims->large[i]);
    }
    msy_change_fini(&victims->change);
    msy_free(victims->replica->alloc, victims, sizeof *victims);
}

void msy_victims_begin(struct msy_victims *victims, struct msy_space_state *space)
{
    victims->space = space;
    for (uint32_t i = 0; i < VICTIMS_SMALL; i++) {
        victims->small[i].counted = false;
    }
    for (uint32_t i = 0; i < VICTIMS_LARGE; i++) {
        victims->large[i].counted = false;
    }
    for (uint32_t i = 0; i < VICTIMS_PARTS; i++) {
        victims->parts[i].lsn = 0;
    }
}

/* ---- Notes ---- */

static meshsync_status victims_write(struct msy_victims *victims, struct victims_part *part)
{
    if (part->lsn == 0 || !part->dirty) {
        return MESHSYNC_OK;
    }
    part->dirty = false;
    return msy_floor_note_part(victims->replica->txn, victims->space->number, part->lsn, part->part,
                               part->bits);
}

static struct victims_part *victims_part(struct msy_victims *victims, uint64_t lsn, uint32_t part)
{
    return &victims->parts[(lsn * 67 + part) & (VICTIMS_PARTS - 1)];
}

static uint32_t victims_parts(const struct msy_victim *victim)
{
    return (victim->ops + MSY_DEAD_PART_OPS - 1) / MSY_DEAD_PART_OPS;
}

/* Writes what waits to be noted of a change, or drops it. */
static meshsync_status victims_settle(struct msy_victims *victims, struct msy_victim *victim,
                                      bool drop)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; victim->noted && i < victims_parts(victim); i++) {
        struct victims_part *part = victims_part(victims, victim->lsn, i);
        if (part->lsn == victim->lsn && part->part == i && status == MESHSYNC_OK) {
            status = drop ? MESHSYNC_OK : victims_write(victims, part);
            part->lsn = 0;
        }
    }
    victim->noted = false;
    return status;
}

meshsync_status msy_victims_flush(struct msy_victims *victims)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < VICTIMS_PARTS && status == MESHSYNC_OK; i++) {
        status = victims_write(victims, &victims->parts[i]);
    }
    return status;
}

void msy_victims_gone(struct msy_victims *victims, struct msy_victim *victim)
{
    /* A change with one op is noted only where something else keeps it. */
    (void)victims_settle(victims, victim, true); /* Writes nothing. */
    victims_drop(victims, victim);
}

/* ---- Changes ---- */

/* The local numbers of a change's collections, behind the places of its ops. */
static meshsync_status victims_numbers(struct msy_victims *victims, struct msy_victim *victim)
{
    for (uint32_t i = 0; i < victim->collections_count; i++) {
        struct msy_collection_state *collection = NULL;
        const meshsync_bytes name = victims->change.collections[i];
        meshsync_status status =
            msy_replica_collection(victims->replica, victims->space, name, false, &collection);
        if (status != MESHSYNC_OK) { /* Its ops made the collection's number. */
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
        }
        victim->places[victim->places_count + i] = collection->number;
        victim->record = victim->record || name.len == 0;
    }
    return MESHSYNC_OK;
}

static meshsync_status victims_read(struct msy_victims *victims, struct msy_victim *victim)
{
    const struct msy_change *change = &victims->change;
    victim->places_count = (change->ops_count + VICTIMS_STRIDE - 1) / VICTIMS_STRIDE;
    victim->collections_count = change->collections_count;
    victim->places = (uint32_t *)msy_new_array(
        victims->replica->alloc, (size_t)victim->places_count + victim->collections_count,
        sizeof *victim->places);
    if (victim->places == NULL) {
        victim->places_count = 0;
        victim->collections_count = 0;
        return MESHSYNC_E_NO_MEMORY;
    }
    victim->ops = change->ops_count;
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const uint32_t kind = change->ops[i].kind;
        const bool kept = kind == MSY_OP_ADD || kind == MSY_OP_RESET || kind == MSY_OP_CLEAR;
        victim->stays = victim->stays || kept;
        const bool whole = change->ops[i].form == MSY_OP_WHOLE;
        victim->lives += kept || (kind == MSY_OP_ERASE && whole) ? 0 : 1;
        victim->gone += change->ops[i].form == MSY_OP_GONE ? 1 : 0;
        if (i % VICTIMS_STRIDE == 0) {
            victim->places[i / VICTIMS_STRIDE] = change->ops[i].at;
        }
    }
    meshsync_bytes note;
    meshsync_status status = victims_numbers(victims, victim);
    /* The record of an undo must not keep all the values that it restored. */
    victim->stays = victim->stays || (victim->record && !msy_undo_note(change->header.meta, &note));
    return status;
}

static meshsync_status victims_load(struct msy_victims *victims, uint64_t lsn,
                                    struct msy_victim **found)
{
    struct msy_record record;
    meshsync_status status = msy_history_record(victims->replica->txn, lsn, &record);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    const bool whole = !msy_record_forgotten(&record);
    status = whole ? msy_change_parse(&victims->change, record.change, NULL) : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    struct msy_victim *victim = whole && victims->change.ops_count > VICTIMS_OPS_SMALL
                                    ? &victims->large[lsn & (VICTIMS_LARGE - 1)]
                                    : &victims->small[lsn & (VICTIMS_SMALL - 1)];
    status = victims_settle(victims, victim, false);
    if (status != MESHSYNC_OK) {
        return status;
    }
    victims_drop(victims, victim);
    if (whole) {
        victim->stays = (record.flags & MSY_RECORD_STAYS) != 0;
        status = victims_read(victims, victim);
    }
    victim->lsn = status == MESHSYNC_OK ? lsn : 0;
    *found = victim;
    return status;
}

meshsync_status msy_victims_get(struct msy_victims *victims, uint64_t lsn,
                                struct msy_victim **victim)
{
    meshsync_status status = MESHSYNC_OK;
    *victim = &victims->large[lsn & (VICTIMS_LARGE - 1)];
    if ((*victim)->lsn != lsn) {
        *victim = &victims->small[lsn & (VICTIMS_SMALL - 1)];
    }
    if ((*victim)->lsn != lsn) {
        status = victims_load(victims, lsn, victim);
    }
    if (status == MESHSYNC_OK && !(*victim)->counted) {
        status = msy_history_dead_count(victims->replica->txn, victims->space->number, lsn,
                                        &(*victim)->dead);
        (*victim)->counted = status == MESHSYNC_OK;
    }
    return status;
}

/* ---- Kills ---- */

/* Whether the op is at the path, and one that can be killed. */
static meshsync_status victims_match(struct msy_victims *victims, const struct msy_victim *victim,
                                     const struct msy_victim_op *op, bool *match)
{
    struct msy_record record;
    struct msy_cursor cursor;
    uint32_t parts = 0;
    uint64_t collection = 0;
    uint64_t kind = 0;
    meshsync_bytes passed;
    meshsync_bytes path = {NULL, 0};
    *match = false;
    if (op->index >= victim->ops) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_history_record_raw(victims->replica->txn, op->lsn, &record);
    const uint32_t at = victim->places[op->index / VICTIMS_STRIDE];
    if (status != MESHSYNC_OK || at >= record.change.len) {
        return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT
                                                                       : status;
    }
    msy_cursor_init(&cursor, msy_bytes(record.change.data + at, record.change.len - at));
    for (uint32_t i = 0; i < op->index % VICTIMS_STRIDE; i++) {
        (void)msy_mp_raw(&cursor, &passed);
    }
    if (msy_change_at_gone(&cursor)) {
        return MESHSYNC_OK;
    }
    if (!msy_mp_array(&cursor, &parts) || !msy_mp_uint(&cursor, &collection) ||
        !msy_mp_uint(&cursor, &kind) || !msy_mp_bin(&cursor, &path) ||
        collection >= victim->collections_count) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    *match = kind != MSY_OP_ERASE && kind != MSY_OP_ADD && kind != MSY_OP_RESET &&
             kind != MSY_OP_CLEAR &&
             msy_victim_collection(victim, (uint32_t)collection) == op->collection &&
             msy_bytes_equal(path, op->path);
    return MESHSYNC_OK;
}

/* The notes of the part that an op is in. */
static meshsync_status victims_open(struct msy_victims *victims, const struct msy_victim *victim,
                                    uint32_t number, struct victims_part **found)
{
    struct victims_part *part = victims_part(victims, victim->lsn, number);
    meshsync_status status = MESHSYNC_OK;
    *found = part;
    if (part->lsn == victim->lsn && part->part == number) {
        return MESHSYNC_OK;
    }
    status = victims_write(victims, part);
    part->lsn = 0;
    if (status != MESHSYNC_OK) {
        return status;
    }
    memset(part->bits, 0, sizeof part->bits);
    if (victim->dead > 0) {
        status = msy_history_dead_part(victims->replica->txn, victims->space->number, victim->lsn,
                                       number, part->bits);
    }
    if (status == MESHSYNC_OK) {
        part->lsn = victim->lsn;
        part->part = number;
        part->dirty = false;
    }
    return status;
}

meshsync_status msy_victims_kill(struct msy_victims *victims, const struct msy_victim_op *op,
                                 struct msy_victim **victim)
{
    struct victims_part *part = NULL;
    bool match = false;
    const uint32_t bit = op->index % MSY_DEAD_PART_OPS;
    meshsync_status status = msy_victims_get(victims, op->lsn, victim);
    if (status == MESHSYNC_OK) {
        status = victims_match(victims, *victim, op, &match);
    }
    if (status != MESHSYNC_OK || !match) {
        return status;
    }
    status = victims_open(victims, *victim, op->index / MSY_DEAD_PART_OPS, &part);
    if (status == MESHSYNC_OK && (part->bits[bit / 8] & (1U << (bit % 8))) == 0) {
        part->bits[bit / 8] = (uint8_t)(part->bits[bit / 8] | (1U << (bit % 8)));
        part->dirty = true;
        (*victim)->noted = true;
        (*victim)->dead += 1;
    }
    return status;
}
