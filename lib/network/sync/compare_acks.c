/* SPDX-License-Identifier: Apache-2.0 */
/* Maintains the version vectors of peers, caches them for disconnected peers, and counts the peers
 * that have acknowledged a change. */
#include "sync/compare_acks.h"

#include <string.h>

#include "base/dynamic_array.h"
#include "peer/peer.h"
#include "sync/compare.h"

/* Maximum number of epochs to walk back from one tip. If the limit is reached, a vector may keep a
 * redundant entry, which is harmless. */
enum { HOLDS_EPOCHS_MAX = 256 };

/* --- version vectors of peers ----------------------------------------------------------------- */

meshsync_status msy_acks_imply(struct msy_store_txn *txn, uint32_t space, struct msy_vector *vector,
                               const struct msy_actor *actor)
{
    struct msy_actor at = *actor;
    if (vector->count < 2) {
        return MESHSYNC_OK;
    }
    for (uint32_t i = 0; i < HOLDS_EPOCHS_MAX; i++) {
        struct msy_epoch epoch;
        meshsync_status status = msy_history_epoch(txn, space, &at, &epoch);
        if (status != MESHSYNC_OK || !epoch.has_predecessor) {
            /* If the epoch's record is missing or damaged, keep all entries. */
            bool unknown = status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT;
            return unknown ? MESHSYNC_OK : status;
        }
        struct msy_tip before = epoch.predecessor;
        const struct msy_tip *entry = msy_vector_get(vector, &before.actor);
        if (entry != NULL) {
            /* Stop here. The vector has no redundant entries, so it cannot contain an even older
             * epoch. */
            if (entry->seq <= before.seq) {
                msy_vector_drop(vector, &before.actor);
            }
            return MESHSYNC_OK;
        }
        at = before.actor;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_acks_raise(struct msy_store_txn *txn, uint32_t space, struct msy_vector *vector,
                               const struct msy_tip *tip)
{
    bool known = msy_vector_get(vector, &tip->actor) != NULL;
    if (!known && vector->count >= MSY_PEER_TIPS_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    meshsync_status status = msy_vector_raise(vector, tip);
    if (status != MESHSYNC_OK || known) {
        return status;
    }
    return msy_acks_imply(txn, space, vector, &tip->actor);
}

meshsync_status msy_acks_is_new(struct msy_store_txn *txn, const struct msy_mesh_space *space,
                                const struct msy_tip *tip, bool *is_new)
{
    const struct msy_tip *own = msy_vector_get(&space->vector, &tip->actor);
    uint64_t lsn = 0;
    if (*is_new || (own != NULL && own->seq < tip->seq)) {
        *is_new = true;
        return MESHSYNC_OK;
    }
    /* Look the change up in the log. Our vector does not list changes from earlier epochs or from
     * forks. */
    meshsync_status status =
        msy_history_find(txn, space->number, &tip->actor, tip->seq, tip->hash, &lsn);
    *is_new = status == MESHSYNC_E_NOT_FOUND;
    return *is_new || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

/* --- cache of disconnected peers -------------------------------------------------------------- */

static int known_order(const void *item, const void *key)
{
    const struct msy_known *const *known = item;
    return memcmp((*known)->device, key, MSY_DEVICE_BYTES);
}

static bool known_at(const struct msy_compare *compare, const uint8_t device[MSY_DEVICE_BYTES],
                     uint32_t *at)
{
    return msy_array_find(compare->known, compare->known_count, sizeof *compare->known, device,
                          known_order, at);
}

static struct msy_known *known_find(const struct msy_mesh *mesh,
                                    const uint8_t device[MSY_DEVICE_BYTES])
{
    uint32_t at = 0;
    return known_at(mesh->compare, device, &at) ? mesh->compare->known[at] : NULL;
}

static struct msy_known_space *known_find_space(const struct msy_known *known, uint32_t space)
{
    for (uint32_t i = 0; i < known->spaces_count; i++) {
        if (known->spaces[i].space == space) {
            return &known->spaces[i];
        }
    }
    return NULL;
}

void msy_acks_uncache(struct msy_mesh *mesh, const struct msy_mesh_link *link, uint32_t space)
{
    const struct msy_known *known = known_find(mesh, link->device);
    struct msy_known_space *found = known == NULL ? NULL : known_find_space(known, space);
    if (found != NULL) {
        msy_vector_fini(&found->durable);
    }
}

static void known_free(struct msy_mesh *mesh, struct msy_known *known)
{
    for (uint32_t i = 0; i < known->spaces_count; i++) {
        msy_vector_fini(&known->spaces[i].durable);
    }
    msy_free(mesh->alloc, known->spaces, known->spaces_cap * sizeof *known->spaces);
    msy_free(mesh->alloc, known, sizeof *known);
}

void msy_acks_free(struct msy_mesh *mesh)
{
    for (uint32_t i = 0; i < mesh->compare->known_count; i++) {
        known_free(mesh, mesh->compare->known[i]);
    }
    msy_free(mesh->alloc, mesh->compare->known,
             mesh->compare->known_cap * sizeof *mesh->compare->known);
    mesh->compare->known = NULL;
    mesh->compare->known_count = 0;
}

/* Evicts the least recently seen device. */
static void known_evict(struct msy_mesh *mesh)
{
    struct msy_compare *compare = mesh->compare;
    uint32_t oldest = 0;
    for (uint32_t i = 1; i < compare->known_count; i++) {
        if (compare->known[i]->seen_ms < compare->known[oldest]->seen_ms) {
            oldest = i;
        }
    }
    known_free(mesh, compare->known[oldest]);
    msy_array_close_gap(compare->known, compare->known_count, oldest, sizeof *compare->known);
    compare->known_count -= 1;
}

static struct msy_known *known_make(struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES])
{
    struct msy_compare *compare = mesh->compare;
    uint32_t at = 0;
    if (known_at(compare, device, &at)) {
        return compare->known[at];
    }
    if (compare->known_count >= MSY_KNOWN_MAX) {
        known_evict(mesh);
        (void)known_at(compare, device, &at); /* Recompute the insertion index. */
    }
    bool grown = msy_array_grow(mesh->alloc, &compare->known, &compare->known_cap,
                                compare->known_count + 1, sizeof *compare->known);
    struct msy_known *known = grown ? msy_new(mesh->alloc, sizeof *known) : NULL;
    if (known == NULL) {
        return NULL;
    }
    memcpy(known->device, device, MSY_DEVICE_BYTES);
    msy_array_open_gap(compare->known, compare->known_count, at, sizeof *compare->known);
    compare->known[at] = known;
    compare->known_count += 1;
    return known;
}

/* Returns the device's entry for the space, and adds it if necessary. Returns NULL if out of
 * memory. */
static struct msy_known_space *known_make_space(struct msy_mesh *mesh, struct msy_known *known,
                                                uint32_t space)
{
    struct msy_known_space *found = known_find_space(known, space);
    if (found != NULL) {
        return found;
    }
    if (known->spaces_count >= MSY_KNOWN_SPACES_MAX) {
        msy_vector_fini(&known->spaces[0].durable);
        msy_array_close_gap(known->spaces, known->spaces_count, 0, sizeof *known->spaces);
        known->spaces_count -= 1;
    }
    if (!msy_array_grow(mesh->alloc, &known->spaces, &known->spaces_cap, known->spaces_count + 1,
                        sizeof *known->spaces)) {
        return NULL;
    }
    found = &known->spaces[known->spaces_count];
    known->spaces_count += 1;
    *found = (struct msy_known_space){.space = space};
    msy_vector_init(&found->durable, mesh->alloc);
    return found;
}

struct msy_known_space *msy_acks_cached(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                        uint32_t space, bool make)
{
    struct msy_known *known =
        make ? known_make(mesh, link->device) : known_find(mesh, link->device);
    if (known != NULL && make) {
        known->seen_ms = mesh->now_ms;
        return known_make_space(mesh, known, space);
    }
    return known != NULL ? known_find_space(known, space) : NULL;
}

const struct msy_vector *msy_acks_cached_next(const struct msy_mesh *mesh, uint32_t space,
                                              uint32_t *at, uint8_t device[MSY_DEVICE_BYTES])
{
    while (*at < mesh->compare->known_count) {
        const struct msy_known *known = mesh->compare->known[(*at)++];
        const struct msy_known_space *found = known_find_space(known, space);
        if (found != NULL && found->durable.count > 0) {
            memcpy(device, known->device, MSY_DEVICE_BYTES);
            return &found->durable;
        }
    }
    return NULL;
}

void msy_acks_cache(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                    const struct msy_channel *channel)
{
    if (!channel->vector_known || channel->durable.count == 0 || channel->read_key) {
        return;
    }
    struct msy_known *known = known_make(mesh, link->device);
    struct msy_known_space *kept =
        known == NULL ? NULL : known_make_space(mesh, known, channel->space);
    if (kept == NULL || msy_vector_copy(&kept->durable, &channel->durable) != MESHSYNC_OK) {
        return; /* Out of memory: the peer's vector is unknown until it reconnects. */
    }
    known->seen_ms = mesh->now_ms;
}

/* Drops the entries of a peer's vector that the epochs and forks of an installed copy make
 * redundant. */
static meshsync_status known_renew(struct msy_mesh *mesh, struct msy_store_txn *txn, uint32_t space,
                                   struct msy_vector *vector)
{
    meshsync_status status = msy_history_resolve_vector(txn, space, vector);
    if (status == MESHSYNC_OK) {
        status = msy_vector_copy(&mesh->tips, vector);
    }
    for (uint32_t i = 0; i < mesh->tips.count && status == MESHSYNC_OK; i++) {
        status = msy_acks_imply(txn, space, vector, &mesh->tips.tips[i].actor);
    }
    return status;
}

meshsync_status msy_acks_swapped(struct msy_mesh *mesh, struct msy_store_txn *txn, uint32_t old,
                                 uint32_t space)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < mesh->compare->known_count; i++) {
        struct msy_known_space *kept = known_find_space(mesh->compare->known[i], old);
        if (kept != NULL) {
            kept->space = space;
            memset(kept->bases, 0, sizeof kept->bases);
        }
    }
    while (status == MESHSYNC_OK &&
           (channel = msy_channel_next(mesh, space, MSY_DIR_IN, &at, &link)) != NULL) {
        status = known_renew(mesh, txn, space, &channel->durable);
    }
    return status;
}

/* --- counting acknowledgements ---------------------------------------------------------------- */

/* A query for the devices that store a tip. */
struct holders_query {
    struct msy_store_txn *txn;
    uint32_t space;
    struct msy_tip tip;
};

/* Sets *holds if a device's vector covers the tip. */
static meshsync_status holders_cover(const struct msy_mesh *mesh, const struct holders_query *query,
                                     const struct msy_vector *vector, bool *holds)
{
    const struct msy_tip *exact = msy_vector_get(vector, &query->tip.actor);
    struct msy_epoch epoch;
    uint64_t lsn = 0;
    meshsync_status status = msy_history_covers(query->txn, query->space, vector, &query->tip.actor,
                                                query->tip.seq, holds);
    if (status != MESHSYNC_OK || !*holds || exact == NULL) {
        return status;
    }
    /* Check that the peer's entry names a change that we have. An unknown change under our own
     * actor was written by a clone of this device. Such an entry does not count as an
     * acknowledgement. */
    status =
        msy_history_find(query->txn, query->space, &exact->actor, exact->seq, exact->hash, &lsn);
    if (status == MESHSYNC_E_NOT_FOUND) {
        status = msy_history_epoch(query->txn, query->space, &exact->actor, &epoch);
        *holds =
            status == MESHSYNC_OK && memcmp(epoch.device, mesh->device, sizeof epoch.device) != 0;
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

/* Checks all sessions with a device. Sets *told if any session has supplied the device's version
 * vector for the space. Sets *holds if that vector covers the queried tip. */
static meshsync_status holders_check_sessions(const struct msy_mesh *mesh,
                                              const struct holders_query *query,
                                              const uint8_t device[MSY_DEVICE_BYTES], bool *told,
                                              bool *holds)
{
    meshsync_status status = MESHSYNC_OK;
    *told = false;
    *holds = false;
    for (const struct msy_mesh_link *link = mesh->buckets[device[0]];
         link != NULL && status == MESHSYNC_OK && !*holds; link = link->bucket_next) {
        if (link->state != MSY_LINK_LIVE || memcmp(link->device, device, MSY_DEVICE_BYTES) != 0) {
            continue;
        }
        const struct msy_channel *channel = msy_channel_find(link, query->space);
        if (channel != NULL && channel->vector_known && !channel->read_key) {
            *told = true;
            status = holders_cover(mesh, query, &channel->durable, holds);
        }
    }
    return status;
}

/* Returns true if the link is the first session with its device that has the space. */
static bool holders_first(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                          uint32_t space)
{
    if (link->state != MSY_LINK_LIVE) {
        return false;
    }
    for (const struct msy_mesh_link *other = mesh->buckets[link->device[0]];
         other != NULL && other != link; other = other->bucket_next) {
        if (other->state == MSY_LINK_LIVE && msy_channel_find(other, space) != NULL &&
            memcmp(other->device, link->device, MSY_DEVICE_BYTES) == 0) {
            return false;
        }
    }
    return true;
}

static bool holders_ours(const struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES])
{
    return memcmp(device, mesh->device, MSY_DEVICE_BYTES) == 0;
}

/* Returns true if the device should be counted. This node's own device is never counted. If `peer`
 * is not NULL, only that device is counted. */
static bool holders_counts(const struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES],
                           const uint8_t *peer)
{
    return !holders_ours(mesh, device) &&
           (peer == NULL || memcmp(device, peer, MSY_DEVICE_BYTES) == 0);
}

meshsync_status msy_acks_count(struct msy_mesh *mesh, uint32_t space, const struct msy_tip *tip,
                               const uint8_t *peer, uint32_t *count)
{
    struct holders_query query = {.space = space, .tip = {.actor = tip->actor, .seq = tip->seq}};
    bool told = false;
    bool holds = false;
    *count = 0;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &query.txn);
    const struct msy_mesh_space *own = msy_space_find(mesh, space);
    for (uint32_t i = 0; own != NULL && i < own->links_count && status == MESHSYNC_OK; i++) {
        const uint8_t *device = own->links[i]->device;
        if (!holders_first(mesh, own->links[i], space) || !holders_counts(mesh, device, peer)) {
            continue;
        }
        status = holders_check_sessions(mesh, &query, device, &told, &holds);
        *count += holds ? 1 : 0;
    }
    for (uint32_t i = 0; i < mesh->compare->known_count && status == MESHSYNC_OK; i++) {
        const struct msy_known *known = mesh->compare->known[i];
        const struct msy_known_space *kept = known_find_space(known, space);
        if (kept == NULL || !holders_counts(mesh, known->device, peer)) {
            continue;
        }
        /* If the device is connected, use the vector from its session instead of the cached
         * vector. */
        status = holders_check_sessions(mesh, &query, known->device, &told, &holds);
        if (status == MESHSYNC_OK && !told) {
            status = holders_cover(mesh, &query, &kept->durable, &holds);
            *count += holds ? 1 : 0;
        }
    }
    msy_store_abort(query.txn);
    return status;
}

meshsync_status msy_acks_lacking(struct msy_mesh *mesh, uint32_t space, const struct msy_tip *tip,
                                 bool *lacking)
{
    struct holders_query query = {.space = space, .tip = {.actor = tip->actor, .seq = tip->seq}};
    uint32_t with = 0;
    uint32_t without = 0;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &query.txn);
    const struct msy_mesh_space *own = msy_space_find(mesh, space);
    for (uint32_t i = 0; own != NULL && i < own->links_count && status == MESHSYNC_OK; i++) {
        const uint8_t *device = own->links[i]->device;
        bool told = false;
        bool holds = false;
        if (holders_first(mesh, own->links[i], space) && !holders_ours(mesh, device)) {
            status = holders_check_sessions(mesh, &query, device, &told, &holds);
            with += told && holds ? 1 : 0;
            without += told && !holds ? 1 : 0;
        }
    }
    msy_store_abort(query.txn);
    *lacking = without > with;
    return status;
}
