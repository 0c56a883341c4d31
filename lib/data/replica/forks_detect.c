/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detects forks, and determines where a change belongs in its actor's history. A fork occurs when
 * an actor signs two changes with the same sequence number. Each of them starts a fork line. Both
 * changes take effect, and both are kept as signed proof of the fork. log/lookup_forks.c explains
 * index paths and chains.
 */
#include "replica/forks_detect.h"

#include "base/error.h"
#include "replica/access_track.h"
#include "replica/common.h"
#include "replica/forks_affected.h"

enum { FORKS_HEX_BYTES = 17 };

static meshsync_status forks_put(struct msy_replica *replica, uint32_t space,
                                 const struct msy_actor *id, const struct msy_fork_line *fork_line)
{
    uint8_t key[MSY_POINT_KEY_BYTES];
    uint8_t value[MSY_FORK_LINE_VALUE_BYTES];
    memcpy(value, fork_line->actor.id, 16);
    memcpy(value + 16, fork_line->path.id, 16);
    msy_put_be64(value + 32, fork_line->seq);
    memcpy(value + 40, fork_line->hash, 32);
    memcpy(value + 72, fork_line->before, 32);
    meshsync_status status =
        msy_store_put(replica->txn, MSY_TABLE_NAMES, msy_key_fork_line(key, space, id),
                      msy_bytes(value, sizeof value), MSY_PUT_ANY);
    return status == MESHSYNC_OK
               ? msy_store_put(replica->txn, MSY_TABLE_NAMES,
                               msy_key_point(key, space, &fork_line->path, fork_line->seq),
                               msy_bytes(id->id, sizeof id->id), MSY_PUT_ANY)
               : status;
}

/* Records in the META table that the store has forks. When the store is next opened, this fact must
 * be known before anything else is read. */
static meshsync_status forks_mark(struct msy_replica *replica)
{
    uint8_t count[8] = {0};
    meshsync_bytes value;
    meshsync_status status =
        msy_store_get(replica->txn, MSY_TABLE_META, msy_key_name(MSY_META_FORKS), &value);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    msy_put_be64(count,
                 1 + (status == MESHSYNC_OK && value.len == 8 ? msy_get_be64(value.data) : 0));
    msy_store_set_forked(replica->txn);
    return msy_store_put(replica->txn, MSY_TABLE_META, msy_key_name(MSY_META_FORKS),
                         msy_bytes(count, sizeof count), MSY_PUT_ANY);
}

static void forks_hex(char text[FORKS_HEX_BYTES], const uint8_t *bytes)
{
    static const char digits[] = "0123456789abcdef";
    for (uint32_t i = 0; i < 8; i++) {
        text[2 * i] = digits[bytes[i] >> 4];
        text[2 * i + 1] = digits[bytes[i] & 15];
    }
    text[FORKS_HEX_BYTES - 1] = 0;
}

/* Raises an alarm, and returns its error for the caller to fill in, or NULL if out of memory. */
static meshsync_error *forks_raise(struct msy_replica *replica, uint32_t space,
                                   const struct msy_tip *tip)
{
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_ALARM);
    if (effect == NULL) {
        return NULL;
    }
    effect->space = space;
    effect->tip = *tip;
    return &effect->error;
}

static meshsync_status forks_alarm(struct msy_replica *replica, uint32_t space,
                                   const struct msy_tip *tip, const uint8_t *twin)
{
    char actor[FORKS_HEX_BYTES];
    char first[FORKS_HEX_BYTES];
    char second[FORKS_HEX_BYTES];
    meshsync_error *error = forks_raise(replica, space, tip);
    if (error == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    forks_hex(actor, tip->actor.id);
    forks_hex(first, twin);
    forks_hex(second, tip->hash);
    (void)msy_fail(error, MESHSYNC_E_STATE,
                   "actor %s signed two changes with number %llu, %s and %s: both are kept", actor,
                   (unsigned long long)tip->seq, first, second);
    return MESHSYNC_OK;
}

meshsync_status msy_forks_alarm_lost(struct msy_replica *replica, uint32_t space,
                                     const struct msy_tip *tip)
{
    char actor[FORKS_HEX_BYTES];
    meshsync_error *error = forks_raise(replica, space, tip);
    if (error == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    forks_hex(actor, tip->actor.id);
    (void)msy_fail(error, MESHSYNC_E_STATE,
                   "actor %s signed two changes with number %llu, in history that is compacted "
                   "here: the second is ignored, so stop the cloned node and repeat its writes",
                   actor, (unsigned long long)tip->seq);
    return MESHSYNC_OK;
}

meshsync_status msy_forks_below_floor(struct msy_replica *replica, uint32_t space,
                                      const struct msy_tip *tip, bool *contradicts)
{
    struct msy_tip known = *tip;
    struct msy_image_epoch epoch;
    uint64_t lsn = 0;
    bool below = false;
    *contradicts = false;
    meshsync_status status =
        msy_history_below_floor(replica->txn, space, &tip->actor, tip->seq, &below);
    if (status == MESHSYNC_OK && below) {
        status = msy_history_find(replica->txn, space, &tip->actor, tip->seq, tip->hash, &lsn);
    }
    if (status != MESHSYNC_E_FORGOTTEN) {
        return status;
    }
    status = msy_history_hash(replica->txn, space, &known);
    if (status == MESHSYNC_E_FORGOTTEN) {
        status = msy_pins_any_epoch(replica->txn, space, &tip->actor, &epoch);
        known = status == MESHSYNC_OK && epoch.last.seq == tip->seq ? epoch.last : known;
    }
    *contradicts = msy_get_be64(known.hash) != msy_get_be64(tip->hash);
    if (status == MESHSYNC_E_STORE_CORRUPT) { /* Damage must not make a duplicate fail its batch. */
        msy_log_write(replica->log, MSY_LOG_WARN, "replica",
                      "a record is damaged, so a change was not checked for a fork");
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK
                                                                                : status;
}

/* Records a fork between the change `tip` and the stored change at `lsn`, which have the same
 * sequence number. Each of the two branches gets a new chain id. The branch of `tip` also gets a
 * new id in the actor index, which is returned in *path. */
static meshsync_status forks_begin(struct msy_replica *replica, uint32_t space,
                                   const struct msy_tip *tip, const uint8_t *before, uint64_t lsn,
                                   struct msy_actor *path)
{
    struct msy_fork_line fork_line = {.actor = tip->actor, .path = *path, .seq = tip->seq};
    struct msy_tip twin = {.actor = tip->actor, .seq = tip->seq};
    struct msy_actor id;
    struct msy_record record;
    memcpy(fork_line.before, before, sizeof fork_line.before);
    meshsync_status status = msy_history_record(replica->txn, lsn, &record);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    memcpy(twin.hash, record.hash, sizeof twin.hash);
    memcpy(fork_line.hash, record.hash, sizeof fork_line.hash);
    msy_change_fork_line_id(&replica->hasher, &twin, &id);
    msy_track_fork(msy_replica_space(replica, space));
    if (msy_actor_equal(path, &tip->actor)) { /* If `path` is not the actor's own id, the changes
                                                 are already on a branch of an earlier fork. */
        status = msy_forks_note_affected(replica, space, path, tip->seq);
    }
    if (status == MESHSYNC_OK) {
        status = forks_mark(replica);
    }
    if (status == MESHSYNC_OK) {
        status = forks_put(replica, space, &id, &fork_line); /* If this is a third branch, the row
                                                                already exists. */
    }
    msy_change_fork_line_id(&replica->hasher, tip, path);
    memcpy(fork_line.hash, tip->hash, sizeof fork_line.hash);
    fork_line.path = *path;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = forks_put(replica, space, path, &fork_line);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return forks_alarm(replica, space, tip, twin.hash);
}

/* Records a fork if a change with the sequence number of `tip` is already indexed under the id
 * `path`. */
static meshsync_status forks_detect(struct msy_replica *replica, uint32_t space,
                                    const struct msy_tip *tip, const uint8_t *before,
                                    struct msy_actor *path)
{
    uint64_t lsn = 0;
    meshsync_status status = msy_history_indexed(replica->txn, space, path, tip->seq, NULL, &lsn);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return forks_begin(replica, space, tip, before, lsn, path);
}

meshsync_status msy_forks_place(struct msy_replica *replica, uint32_t space,
                                const struct msy_change_header *header, const struct msy_tip *tip,
                                uint32_t flags, struct msy_place *place)
{
    struct msy_tip before = header->predecessor;
    uint8_t key[MSY_STRAY_KEY_BYTES];
    meshsync_status status = MESHSYNC_OK;
    place->path = tip->actor;
    place->has_before = header->seq > 1 || header->has_predecessor;
    if (header->seq > 1) {
        before.actor = header->actor;
        before.seq = header->seq - 1;
        memcpy(before.hash, header->prev, sizeof before.hash);
    }
    place->before = before.actor;
    place->before_seq = before.seq;
    if (place->has_before && msy_store_forked(replica->txn)) {
        status = msy_history_path(replica->txn, space, &before, &place->before);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    if (header->seq > 1) {
        place->path = place->before;
    }
    if ((flags & MSY_RECORD_LOCAL) == 0) { /* A local change never forks. */
        status = forks_detect(replica, space, tip, header->prev, &place->path);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    if (msy_actor_equal(&place->path, &tip->actor)) {
        return MESHSYNC_OK;
    }
    return msy_store_put(replica->txn, MSY_TABLE_NAMES,
                         msy_key_stray(key, space, &tip->actor, tip->seq, tip->hash),
                         msy_bytes(place->path.id, sizeof place->path.id), MSY_PUT_ANY);
}
