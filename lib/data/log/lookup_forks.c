/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lookups for forked actors, declared in log/history.h. An actor has forked if it signed two
 * changes with the same sequence number.
 *
 * Replicas receive the two changes in different orders but must identify them in the same way
 * (docs/internals/format.md, section 9). There are therefore two kinds of id:
 *
 * - An index path is the local id under which a change is indexed. When a change has several
 *   successors, the one that arrives first keeps the same index path, and each of the others gets a
 *   new one. An index path never changes, so a fork does not rewrite any keys on disk.
 * - A chain is a sequence of changes without a fork, and has the same id on all replicas. At a fork
 *   the chain ends, and each branch starts a new chain, called a fork line. For each branch, a
 *   stored row maps the index path to the new chain.
 */
#include "log/history.h"

#include "wire/change.h"

static const uint8_t forks_zero[8];

static meshsync_status forks_get_path(meshsync_bytes value, struct msy_actor *path)
{
    if (value.len != sizeof path->id) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    memcpy(path->id, value.data, sizeof path->id);
    return MESHSYNC_OK;
}

meshsync_status msy_history_fork_line(struct msy_store_txn *txn, uint32_t space,
                                      const struct msy_actor *id, struct msy_fork_line *fork_line)
{
    uint8_t key[MSY_FORK_LINE_KEY_BYTES];
    meshsync_bytes value;
    if (!msy_store_forked(txn)) {
        return MESHSYNC_E_NOT_FOUND;
    }
    meshsync_status status =
        msy_store_get(txn, MSY_TABLE_NAMES, msy_key_fork_line(key, space, id), &value);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (value.len != MSY_FORK_LINE_VALUE_BYTES) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    memcpy(fork_line->actor.id, value.data, 16);
    memcpy(fork_line->path.id, value.data + 16, 16);
    fork_line->seq = msy_get_be64(value.data + 32);
    memcpy(fork_line->hash, value.data + 40, 32);
    memcpy(fork_line->before, value.data + 72, 32);
    return MESHSYNC_OK;
}

meshsync_status msy_history_actor(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_actor *id, struct msy_actor *actor)
{
    struct msy_fork_line fork_line;
    meshsync_status status = msy_history_fork_line(txn, space, id, &fork_line);
    *actor = status == MESHSYNC_OK ? fork_line.actor : *id;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Finds the local id under which a change of a forked actor is indexed, if that id is not the actor
 * id. */
static meshsync_status forks_stray(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_actor *actor, uint64_t seq,
                                   const uint8_t *prefix, struct msy_actor *path)
{
    uint8_t key[MSY_STRAY_KEY_BYTES];
    meshsync_bytes value;
    meshsync_status status =
        msy_store_get(txn, MSY_TABLE_NAMES, msy_key_stray(key, space, actor, seq, prefix), &value);
    return status == MESHSYNC_OK ? forks_get_path(value, path) : status;
}

/* Sets *has to true if a fork caused the actor's change number `seq` to be indexed under an id
 * other than the actor id. */
static meshsync_status forks_has_stray(struct msy_store_txn *txn, uint32_t space,
                                       const struct msy_actor *actor, uint64_t seq, bool *has)
{
    uint8_t key[MSY_STRAY_KEY_BYTES];
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_NAMES};
    row.prefix = msy_key_stray(key, space, actor, seq, forks_zero);
    row.prefix.len -= sizeof forks_zero;
    *has = false;
    while (msy_store_each(&row)) {
        *has = row.key.len == MSY_STRAY_KEY_BYTES;
        row.status = MESHSYNC_E_END;
    }
    return row.status;
}

meshsync_status msy_history_has(struct msy_store_txn *txn, uint32_t space,
                                const struct msy_actor *actor, uint64_t seq, bool *has)
{
    uint64_t lsn = 0;
    meshsync_status status = msy_history_find(txn, space, actor, seq, NULL, &lsn);
    status = status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
    *has = status == MESHSYNC_OK;
    if (status == MESHSYNC_E_NOT_FOUND) {
        status = msy_store_forked(txn) ? forks_has_stray(txn, space, actor, seq, has) : MESHSYNC_OK;
    }
    return status;
}

static meshsync_status forks_stored_path(struct msy_store_txn *txn, uint32_t space,
                                         const struct msy_tip *tip, struct msy_actor *path)
{
    uint64_t lsn = 0;
    struct msy_actor actor;
    *path = tip->actor;
    meshsync_status status = msy_history_indexed(txn, space, path, tip->seq, tip->hash, &lsn);
    if (status != MESHSYNC_E_NOT_FOUND || !msy_store_forked(txn)) {
        return status;
    }
    status = msy_history_actor(txn, space, &tip->actor, &actor);
    if (status == MESHSYNC_OK) {
        status = forks_stray(txn, space, &actor, tip->seq, tip->hash, path);
    }
    if (status == MESHSYNC_E_NOT_FOUND && !msy_actor_equal(&actor, &tip->actor)) {
        *path = actor;
        status = msy_history_indexed(txn, space, path, tip->seq, tip->hash, &lsn);
    }
    return status;
}

meshsync_status msy_history_path(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_tip *tip, struct msy_actor *path)
{
    bool discarded = false;
    meshsync_status status = forks_stored_path(txn, space, tip, path);
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    status = msy_history_below_floor(txn, space, &tip->actor, tip->seq, &discarded);
    *path = tip->actor;
    return status == MESHSYNC_OK && !discarded ? MESHSYNC_E_NOT_FOUND : status;
}

meshsync_status msy_history_find_forked(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_actor *actor, uint64_t seq,
                                        const uint8_t *hash_prefix, uint64_t *lsn)
{
    struct msy_fork_line fork_line;
    struct msy_actor path;
    meshsync_status status = MESHSYNC_OK;
    if (hash_prefix != NULL) {
        struct msy_tip tip = {.actor = *actor, .seq = seq};
        memcpy(tip.hash, hash_prefix, sizeof forks_zero);
        status = forks_stored_path(txn, space, &tip, &path);
    } else {
        status = msy_history_fork_line(txn, space, actor, &fork_line);
        if (status == MESHSYNC_OK) {
            path = fork_line.path;
            status = seq < fork_line.seq || msy_actor_equal(&path, actor) ? MESHSYNC_E_NOT_FOUND
                                                                          : MESHSYNC_OK;
        }
    }
    return status == MESHSYNC_OK ? msy_history_indexed(txn, space, &path, seq, hash_prefix, lsn)
                                 : status;
}

meshsync_status msy_history_chain(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_actor *path, uint64_t seq,
                                  struct msy_actor *chain)
{
    uint8_t key[MSY_POINT_KEY_BYTES];
    meshsync_bytes found;
    meshsync_bytes value;
    struct msy_store_iter *iter = NULL;
    *chain = *path;
    if (!msy_store_forked(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_store_iter_open(txn, MSY_TABLE_NAMES, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek_before(iter, msy_key_point(key, space, path, seq + 1), &found, &value);
    if (status == MESHSYNC_OK && found.len == MSY_POINT_KEY_BYTES &&
        memcmp(found.data, key, MSY_POINT_KEY_BYTES - 8) == 0) {
        status = forks_get_path(value, chain);
    }
    msy_store_iter_close(iter);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_history_resolve_tip(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_tip *tip)
{
    struct msy_actor path;
    if (!msy_store_forked(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_history_path(txn, space, tip, &path);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return MESHSYNC_OK; /* This node lacks the change, so it cannot tell which branch the change
                               is on. */
    }
    return status == MESHSYNC_OK ? msy_history_chain(txn, space, &path, tip->seq, &tip->actor)
                                 : status;
}

meshsync_status msy_history_resolve_seq(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_tip *tip)
{
    struct msy_fork_line fork_line;
    if (!msy_store_forked(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_history_fork_line(txn, space, &tip->actor, &fork_line);
    const struct msy_actor path = status == MESHSYNC_OK ? fork_line.path : tip->actor;
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? msy_history_chain(txn, space, &path, tip->seq, &tip->actor)
               : status;
}

meshsync_status msy_history_resolve_vector(struct msy_store_txn *txn, uint32_t space,
                                           struct msy_vector *vector)
{
    struct msy_vector named;
    meshsync_status status = MESHSYNC_OK;
    if (!msy_store_forked(txn)) {
        return MESHSYNC_OK;
    }
    msy_vector_init(&named, vector->alloc);
    for (uint32_t i = 0; i < vector->count && status == MESHSYNC_OK; i++) {
        struct msy_tip tip = vector->tips[i];
        status = msy_history_resolve_tip(txn, space, &tip);
        if (status == MESHSYNC_OK) {
            status = msy_vector_raise(&named, &tip);
        }
    }
    if (status == MESHSYNC_OK) {
        status = msy_vector_copy(vector, &named);
    }
    msy_vector_fini(&named);
    return status;
}

meshsync_status msy_history_expect(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_change_header *header, struct msy_tip *tip)
{
    struct msy_tip before = {.actor = header->actor, .seq = header->seq - 1};
    struct msy_actor path;
    uint64_t lsn = 0;
    if (!msy_store_forked(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_history_resolve_tip(txn, space, tip);
    if (status != MESHSYNC_OK || header->seq == 1 ||
        !msy_actor_equal(&tip->actor, &header->actor)) {
        return status;
    }
    memcpy(before.hash, header->prev, sizeof before.hash);
    status = msy_history_path(txn, space, &before, &path);
    if (status == MESHSYNC_OK) {
        status = msy_history_indexed(txn, space, &path, tip->seq, NULL, &lsn);
        if (status == MESHSYNC_E_NOT_FOUND) { /* The change continues its predecessor's chain. */
            return msy_history_chain(txn, space, &path, tip->seq, &tip->actor);
        }
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_history_twin(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_fork_line *fork_line, struct msy_actor *twin)
{
    struct msy_tip before = {.actor = fork_line->actor, .seq = fork_line->seq - 1};
    struct msy_actor path = fork_line->actor;
    meshsync_status status = MESHSYNC_OK;
    memcpy(before.hash, fork_line->before, sizeof before.hash);
    if (fork_line->seq > 1) {
        status = msy_history_path(txn, space, &before, &path);
    }
    return status == MESHSYNC_OK ? msy_history_chain(txn, space, &path, fork_line->seq, twin)
                                 : status;
}
