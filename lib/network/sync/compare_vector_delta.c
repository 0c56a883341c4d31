/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Encodes a version vector as a delta from a common base, which is a vector that both sides once
 * had (docs/internals/protocol.md, section 6).
 *
 * For each base we store only its hash and our last LSN at the time, so a base takes constant
 * space. To reconstruct a base, we start from our current vector and undo the effect of the later
 * log records. The result is used only if it has the stored hash. A store that was restored or
 * truncated therefore cannot use a wrong base.
 */
#include "sync/compare_vector_delta.h"
#include "peer/peer.h"
#include "sync/compare.h"
#include "sync/compare_acks.h"
#include "sync/compare_vector_hash.h"
#include "sync/compare_vector_receive.h"
#include "sync/fetch_missing.h"

#include <string.h>

/* Maximum number of log records that are rolled back to reconstruct a common base. */
#define MSY_SINCE_RECORDS_MAX 8192u
/* A peer's row is rewritten at most this often merely to update its time of contact. */
#define MSY_SINCE_CONTACT_MS 60000u

static const char since_label[] = "meshsync base 1";

/* --- common bases ----------------------------------------------------------------------------- */

/* Asks the replica to persist the bases of a peer, and when it was last heard. */
static void since_persist(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                          struct msy_known_space *known)
{
    uint8_t bytes[MSY_DEVICE_BYTES + MSY_BASES_MAX * MSY_PEER_BASE_BYTES + 8];
    size_t len = MSY_DEVICE_BYTES;
    memcpy(bytes, link->device, MSY_DEVICE_BYTES);
    for (uint32_t i = 0; i < MSY_BASES_MAX && known->bases[i].lsn != 0; i++) {
        msy_put_be64(bytes + len, known->bases[i].lsn);
        memcpy(bytes + len + 8, known->bases[i].hash, 32);
        bytes[len + 40] = known->bases[i].confirmed ? 1 : 0;
        len += MSY_PEER_BASE_BYTES;
    }
    known->saved_unix_ms = link->heard_unix_ms;
    msy_put_be64(bytes + len, link->heard_unix_ms);
    len += 8;
    uint8_t *copy = msy_effect_alloc(mesh, len);
    struct msy_mesh_effect *effect = copy != NULL ? msy_effect_add(mesh, MSY_MESH_REMEMBER) : NULL;
    if (effect != NULL) {
        memcpy(copy, bytes, len);
        effect->space = known->space;
        effect->bytes = (meshsync_bytes){copy, len};
    }
}

/* Loads the peer's bases from the store if they are not in memory, as after a restart. */
static void since_load(struct msy_mesh *mesh, struct msy_store_txn *txn,
                       const struct msy_mesh_link *link, uint32_t space)
{
    struct msy_known_space *known = msy_acks_cached(mesh, link, space, false);
    uint8_t key[MSY_PEER_KEY_BYTES];
    meshsync_bytes value;
    if ((link->features & MSY_FEATURE_SINCE) == 0 || (known != NULL && known->bases[0].lsn != 0) ||
        msy_store_get(txn, MSY_TABLE_PEERS, msy_key_peer(key, space, link->device), &value) !=
            MESHSYNC_OK) {
        return; /* A damaged row is treated like a missing one. */
    }
    known = msy_acks_cached(mesh, link, space, true);
    for (uint32_t i = 0;
         known != NULL && i < MSY_BASES_MAX && (i + 1) * MSY_PEER_BASE_BYTES <= value.len; i++) {
        const uint8_t *at = value.data + i * MSY_PEER_BASE_BYTES;
        known->bases[i] = (struct msy_base){.lsn = msy_get_be64(at), .confirmed = at[40] == 1};
        memcpy(known->bases[i].hash, at + 8, 32);
    }
}

void msy_since_note(struct msy_mesh *mesh, const struct msy_mesh_link *link, uint32_t space,
                    const struct msy_base *base)
{
    struct msy_known_space *known =
        (link->features & MSY_FEATURE_SINCE) != 0 ? msy_acks_cached(mesh, link, space, true) : NULL;
    if (known == NULL) {
        return; /* Without a base, the vectors are compared by another method. */
    }
    struct msy_base *first = &known->bases[0];
    bool again = first->lsn != 0 && memcmp(first->hash, base->hash, sizeof base->hash) == 0;
    if (!again) {
        memmove(&known->bases[1], first, (MSY_BASES_MAX - 1) * sizeof *first);
    }
    bool heard = base->confirmed || (again && first->confirmed);
    bool changed = !again || heard != first->confirmed;
    *first = *base;
    first->confirmed = heard;
    if (changed) {
        since_persist(mesh, link, known);
    }
    msy_since_note_contact(mesh, link, space);
}

void msy_since_note_contact(struct msy_mesh *mesh, const struct msy_mesh_link *link, uint32_t space)
{
    struct msy_known_space *known = msy_acks_cached(mesh, link, space, false);
    /* Without a base in memory, saving would delete the stored ones. */
    if (known != NULL && known->bases[0].lsn != 0 &&
        link->heard_unix_ms - known->saved_unix_ms >= MSY_SINCE_CONTACT_MS) {
        since_persist(mesh, link, known);
    }
}

/*
 * Reads a log record. Sets *tip to the record's change, and *before to the vector entry that the
 * change replaced. *before is the actor's previous change, or else the last change of the previous
 * epoch. If neither exists, before->seq is 0.
 */
static meshsync_status since_read(struct msy_mesh *mesh, const struct msy_record *record,
                                  struct msy_tip *tip, struct msy_tip *before)
{
    struct msy_change_header *header = &mesh->header;
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    const meshsync_status status =
        msy_change_parse_header(record->change, header, &header_bytes, &signature, &body);
    if (status != MESHSYNC_OK) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    *tip = (struct msy_tip){.actor = header->actor, .seq = header->seq};
    *before = header->has_predecessor ? header->predecessor : (struct msy_tip){.seq = 0};
    if (header->seq > 1) {
        before->actor = header->actor;
        before->seq = header->seq - 1;
        memcpy(before->hash, header->prev, sizeof before->hash);
    }
    return MESHSYNC_OK;
}

/* Undoes the effect of one log record on a vector. `seen` holds the actors whose entries have
 * already been rolled back. */
static meshsync_status since_roll_back(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                       uint32_t space, uint64_t lsn, struct msy_vector *seen,
                                       struct msy_vector *vector)
{
    struct msy_record record;
    struct msy_tip tip;
    struct msy_tip before;
    meshsync_status status = msy_history_record_raw(txn, lsn, &record);
    /* A discarded record is skipped. If it mattered, the result has the wrong hash. */
    if (status != MESHSYNC_OK || record.space != space || msy_record_is_stub(&record)) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = since_read(mesh, &record, &tip, &before);
    if (status != MESHSYNC_OK || msy_vector_get(seen, &tip.actor) != NULL) {
        return status;
    }
    msy_vector_drop(vector, &tip.actor);
    bool had = tip.seq > 1 || (before.seq > 0 && msy_vector_get(seen, &before.actor) == NULL &&
                               msy_vector_get(vector, &before.actor) == NULL);
    const struct msy_tip mark = {.actor = tip.actor, .seq = 1};
    status = msy_vector_raise(seen, &mark);
    return status == MESHSYNC_OK && had ? msy_vector_raise(vector, &before) : status;
}

/* Reconstructs the version vector that we had when `base` was recorded. Sets *known on success. */
static meshsync_status since_rebuild(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                     const struct msy_mesh_space *space,
                                     const struct msy_base *base, struct msy_vector *vector,
                                     bool *known)
{
    uint64_t last = 0;
    uint8_t hash[32];
    struct msy_vector seen;
    *known = false;
    meshsync_status status = msy_history_last_lsn(txn, &last);
    if (status != MESHSYNC_OK || last < base->lsn || last - base->lsn > MSY_SINCE_RECORDS_MAX) {
        return status;
    }
    msy_vector_init(&seen, mesh->alloc);
    status = msy_vector_copy(vector, &space->vector);
    const uint32_t mark = msy_store_mark(txn);
    for (uint64_t lsn = base->lsn + 1; lsn <= last && status == MESHSYNC_OK; lsn++) {
        msy_store_release(txn, mark);
        status = since_roll_back(mesh, txn, space->number, lsn, &seen, vector);
    }
    msy_vector_fini(&seen);
    if (status == MESHSYNC_OK) {
        status = msy_digest_vector(mesh, vector, hash);
        *known = status == MESHSYNC_OK && memcmp(hash, base->hash, sizeof hash) == 0;
    }
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

static void since_name(const struct msy_mesh_link *link, const uint8_t hash[32],
                       uint8_t name[MSY_BASE_ID_BYTES])
{
    const meshsync_bytes parts[3] = {{(const uint8_t *)since_label, sizeof since_label - 1},
                                     {link->hash, sizeof link->hash},
                                     {hash, 32}};
    msy_hash(name, MSY_BASE_ID_BYTES, parts, 3);
}

bool msy_since_may(struct msy_mesh *mesh, const struct msy_mesh_link *link, uint32_t space)
{
    const struct msy_known_space *known = (link->features & MSY_FEATURE_SINCE) != 0
                                              ? msy_acks_cached(mesh, link, space, false)
                                              : NULL;
    return known != NULL && known->bases[0].lsn != 0;
}

bool msy_since_met(struct msy_mesh *mesh, struct msy_store_txn *txn,
                   const struct msy_mesh_link *link, uint32_t space)
{
    since_load(mesh, txn, link, space);
    return msy_since_may(mesh, link, space);
}

/* --- sending ---------------------------------------------------------------------------------- */

/* Encodes the entries of `base` that have since advanced or disappeared in `own`. Clears *good if
 * an entry changed in any other way, or if the output exceeds bytes_max. */
static meshsync_status since_put_grown(const struct msy_vector *base, const struct msy_vector *own,
                                       size_t bytes_max, struct msy_buf *out, bool *good)
{
    meshsync_status status = MESHSYNC_OK;
    uint32_t k = 0;
    uint32_t last = 0; /* One past the index of the last encoded entry. */
    for (uint32_t i = 0; i < base->count && status == MESHSYNC_OK && *good; i++) {
        const struct msy_tip *was = &base->tips[i];
        while (k < own->count && msy_actor_compare(&own->tips[k].actor, &was->actor) < 0) {
            k += 1;
        }
        bool is = k < own->count && msy_actor_equal(&own->tips[k].actor, &was->actor);
        uint64_t seq = is ? own->tips[k].seq : 0;
        if (is && seq == was->seq) {
            *good = memcmp(own->tips[k].hash, was->hash, sizeof was->hash) == 0;
            continue;
        }
        *good = (!is || seq > was->seq) && out->len <= bytes_max;
        status = msy_since_put_grown(out, i + 1 - last, is ? seq - was->seq : 0);
        last = i + 1;
    }
    return status;
}

/* Encodes the entries of `own` whose actors are not in `base`. */
static meshsync_status since_put_tips(const struct msy_vector *base, const struct msy_vector *own,
                                      size_t bytes_max, struct msy_buf *out, bool *good)
{
    meshsync_status status = MESHSYNC_OK;
    uint32_t i = 0;
    bool begun = false;
    for (uint32_t k = 0; k < own->count && status == MESHSYNC_OK && *good; k++) {
        const struct msy_tip *tip = &own->tips[k];
        while (i < base->count && msy_actor_compare(&base->tips[i].actor, &tip->actor) < 0) {
            i += 1;
        }
        if (i < base->count && msy_actor_equal(&base->tips[i].actor, &tip->actor)) {
            continue;
        }
        status = begun ? MESHSYNC_OK : msy_buf_append_u8(out, 0);
        begun = true;
        if (status == MESHSYNC_OK) {
            status = msy_since_put_tip(out, tip);
        }
        *good = out->len <= bytes_max;
    }
    return status;
}

/* Returns the newest base that the peer is known to remember, or NULL. */
static const struct msy_base *since_confirmed_base(const struct msy_known_space *known)
{
    for (uint32_t i = 0; i < MSY_BASES_MAX; i++) {
        if (known->bases[i].lsn != 0 && known->bases[i].confirmed) {
            return &known->bases[i];
        }
    }
    return NULL;
}

meshsync_status msy_since_make(struct msy_mesh *mesh, struct msy_store_txn *txn,
                               const struct msy_mesh_link *link, const struct msy_mesh_space *space,
                               size_t bytes_max, bool *made)
{
    struct msy_buf *out = &mesh->compare->since;
    uint8_t name[MSY_BASE_ID_BYTES];
    struct msy_vector base;
    since_load(mesh, txn, link, space->number);
    const struct msy_base *heard =
        msy_since_may(mesh, link, space->number)
            ? since_confirmed_base(msy_acks_cached(mesh, link, space->number, false))
            : NULL;
    *made = false;
    if (heard == NULL) {
        return MESHSYNC_OK;
    }
    msy_vector_init(&base, mesh->alloc);
    meshsync_status status = since_rebuild(mesh, txn, space, heard, &base, made);
    if (status == MESHSYNC_OK && *made) {
        since_name(link, heard->hash, name);
        msy_buf_reset(out);
        status = msy_buf_append(out, name, sizeof name);
        if (status == MESHSYNC_OK) {
            status = since_put_grown(&base, &space->vector, bytes_max, out, made);
        }
        if (status == MESHSYNC_OK && *made) {
            status = since_put_tips(&base, &space->vector, bytes_max, out, made);
        }
        *made = *made && out->len <= bytes_max;
    }
    msy_vector_fini(&base);
    return status;
}

/* --- receiving -------------------------------------------------------------------------------- */

/* Adds to the peer's vector an entry that was sent without its hash. If we have a change with the
 * same actor and seq, we assume that it is the same change and use its hash. Otherwise *whole is
 * cleared. */
static meshsync_status since_add(const struct msy_since_at *at, struct msy_tip *tip, bool *whole)
{
    struct msy_record record;
    uint64_t lsn = 0;
    memset(tip->hash, 0, sizeof tip->hash);
    meshsync_status status =
        msy_history_find(at->txn, at->space->number, &tip->actor, tip->seq, NULL, &lsn);
    if (status == MESHSYNC_OK) {
        status = msy_history_record_raw(at->txn, lsn, &record);
    }
    if (status == MESHSYNC_OK) {
        memcpy(tip->hash, record.hash, sizeof tip->hash);
    }
    *whole = *whole && status == MESHSYNC_OK;
    bool unknown = status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ||
                   status == MESHSYNC_E_STORE_CORRUPT;
    return status == MESHSYNC_OK || unknown ? msy_vector_raise(&at->mesh->tips, tip) : status;
}

void msy_since_committed(struct msy_channel *channel, const struct msy_tip *tip)
{
    const struct msy_tip *theirs =
        channel->compare->learn.assumed ? msy_vector_get(&channel->durable, &tip->actor) : NULL;
    if (theirs != NULL && theirs->seq == tip->seq && msy_tip_lacks_hash(theirs)) {
        memcpy(channel->durable.tips[theirs - channel->durable.tips].hash, tip->hash,
               sizeof tip->hash);
    }
}

/* Applies the peer's delta to `base`, and stores the resulting vector in mesh->tips. Sets *good on
 * success. Sets *whole if all change hashes are known. */
static meshsync_status since_apply(const struct msy_since_at *at, const struct msy_vector *base,
                                   const struct msy_since *since, bool *good, bool *whole)
{
    struct msy_mesh *mesh = at->mesh;
    struct msy_cursor grown;
    struct msy_cursor tips;
    struct msy_tip next;
    uint64_t step = 0;
    uint64_t more = 0;
    uint64_t changes_at = 0;
    meshsync_status status = MESHSYNC_OK;
    msy_vector_reset(&mesh->tips);
    msy_cursor_init(&grown, since->grown);
    msy_cursor_init(&tips, since->tips);
    bool changes = msy_since_grown(&grown, &step, &more);
    changes_at = step;
    bool has_next = msy_since_tip(&tips, &next);
    *whole = true;
    for (uint32_t i = 0; i < base->count && status == MESHSYNC_OK; i++) {
        struct msy_tip tip = base->tips[i];
        while (has_next && status == MESHSYNC_OK &&
               msy_actor_compare(&next.actor, &tip.actor) < 0) {
            status = since_add(at, &next, whole);
            has_next = msy_since_tip(&tips, &next);
        }
        bool changed = changes && changes_at == (uint64_t)i + 1;
        if (status == MESHSYNC_OK && !changed) {
            status = msy_vector_raise(&mesh->tips, &tip);
        } else if (status == MESHSYNC_OK && more > 0) {
            tip.seq += more;
            status = since_add(at, &tip, whole);
        }
        if (changed) {
            changes = msy_since_grown(&grown, &step, &more);
            changes_at += step;
        }
    }
    while (has_next && status == MESHSYNC_OK) {
        status = since_add(at, &next, whole);
        has_next = msy_since_tip(&tips, &next);
    }
    *good = !changes && mesh->tips.count <= MSY_PEER_TIPS_MAX;
    return status;
}

/* Builds a candidate for the peer's vector in mesh->tips. The candidate is `base` plus the peer's
 * delta, if the peer sent one. Clears *good if the candidate does not match the peer's digest. */
static meshsync_status since_try(const struct msy_since_at *at, const struct msy_vector *base,
                                 const struct msy_since *since, bool *good)
{
    struct msy_mesh *mesh = at->mesh;
    uint8_t digest[MSY_CLOCK_BYTES] = {0};
    bool whole = true;
    meshsync_status status = since->base == NULL ? msy_vector_copy(&mesh->tips, base)
                                                 : since_apply(at, base, since, good, &whole);
    if (status == MESHSYNC_OK && *good && whole) {
        /* Check the digest only if all hashes are known. Otherwise the later DIGEST exchange
         * detects any error. */
        status = msy_clock_digest(mesh, at->link, &mesh->tips, digest);
        *good = memcmp(digest, since->digest, sizeof digest) == 0;
    }
    at->channel->compare->learn.assumed = *good && !whole;
    return status;
}

/* Moves the common base at `index` to the front and marks it confirmed. Called when the peer has
 * used that base. */
static void since_prefer(struct msy_known_space *known, uint32_t index, struct msy_channel *channel)
{
    struct msy_base base = known->bases[index];
    channel->compare->show.since_none =
        channel->compare->show.since_none || since_confirmed_base(known) != &known->bases[index];
    memmove(&known->bases[1], &known->bases[0], index * sizeof base);
    base.confirmed = true;
    known->bases[0] = base;
}

static meshsync_status since_search(const struct msy_since_at *at, const struct msy_since *since,
                                    struct msy_vector *base, bool *good)
{
    struct msy_mesh *mesh = at->mesh;
    uint8_t hash[32];
    uint8_t name[MSY_BASE_ID_BYTES];
    struct msy_known_space *known = msy_acks_cached(mesh, at->link, at->space->number, false);
    meshsync_status status = MESHSYNC_OK;
    *good = false;
    if (since->base != NULL) { /* The peer's base may be our current vector. */
        status = msy_digest_vector(mesh, &at->space->vector, hash);
        since_name(at->link, hash, name);
        if (status == MESHSYNC_OK && memcmp(name, since->base, sizeof name) == 0) {
            *good = true;
            return since_try(at, &at->space->vector, since, good);
        }
    }
    for (uint32_t i = 0; known != NULL && i < MSY_BASES_MAX && status == MESHSYNC_OK; i++) {
        since_name(at->link, known->bases[i].hash, name);
        if (known->bases[i].lsn == 0 ||
            (since->base != NULL && memcmp(name, since->base, sizeof name) != 0)) {
            continue;
        }
        status = since_rebuild(mesh, at->txn, at->space, &known->bases[i], base, good);
        if (status == MESHSYNC_OK && *good) {
            status = since_try(at, base, since, good);
        }
        if (*good) {
            since_prefer(known, i, at->channel);
            break;
        }
    }
    return status;
}

meshsync_status msy_since_learn(const struct msy_since_at *at, const struct msy_since *since,
                                bool *good)
{
    struct msy_mesh *mesh = at->mesh;
    struct msy_vector base;
    since_load(mesh, at->txn, at->link, at->space->number);
    msy_vector_init(&base, mesh->alloc);
    meshsync_status status = since_search(at, since, &base, good);
    msy_vector_fini(&base);
    if (status != MESHSYNC_OK || !*good) {
        return status;
    }
    status = msy_vector_copy(&at->channel->durable, &mesh->tips);
    for (uint32_t i = 0; i < at->channel->durable.count && status == MESHSYNC_OK; i++) {
        const struct msy_tip *tip = &at->channel->durable.tips[i];
        if (msy_tip_lacks_hash(tip)) {
            /* Read the actor's first change, because the replica will need it to verify the changes
             * that we fetch. If the record is damaged, this read starts its repair early. */
            struct msy_epoch epoch;
            (void)msy_history_epoch(at->txn, at->space->number, &tip->actor, &epoch);
            status = msy_want_add(mesh, at->txn, at->space, tip, mesh->now_ms, false);
        }
    }
    if (status == MESHSYNC_OK) {
        mesh->stats.clocks_since += 1;
        status = msy_learn_complete(mesh, at->txn, at->link, at->channel, at->space);
    }
    return status;
}

uint64_t msy_since_lsn(struct msy_mesh *mesh, const struct msy_mesh_link *link, uint32_t space)
{
    const struct msy_known_space *known = msy_acks_cached(mesh, link, space, false);
    return known != NULL ? known->bases[0].lsn : 0;
}
