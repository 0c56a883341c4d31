/* SPDX-License-Identifier: Apache-2.0 */
/* Caches the priorities of a space's collections, and computes the priority of a change. */
#include "sync/pace_priority.h"

#include "base/dynamic_array.h"
#include "peer/peer.h"
#include "wire/msgpack_check.h"

/* Maximum number of collections per space whose priority is not normal. Further collections get
 * normal priority. */
#define MSY_RANKED_MAX 1024u

/* Collection priorities are reloaded at limited intervals: we wait 1 ms for every RANKS_PER_MS
 * schemas. Without the wait, an application that creates many collections would cause a full reload
 * after each one. */
enum { RANKS_PER_MS = 16 };

void msy_ranks_fini(struct msy_ranks *ranks, struct msy_alloc *alloc)
{
    msy_free(alloc, ranks->items, ranks->cap * sizeof *ranks->items);
    *ranks = (struct msy_ranks){.stale = true, .whole = MSY_RANK_NORMAL};
}

static enum msy_rank rank_from(int32_t priority)
{
    if (priority == MESHSYNC_PRIORITY_CRITICAL) {
        return MSY_RANK_CRITICAL;
    }
    return priority == MESHSYNC_PRIORITY_BULK ? MSY_RANK_BULK : MSY_RANK_NORMAL;
}

/* Adds a collection to the cache. Returns false if out of memory. */
static bool rank_add(struct msy_mesh *mesh, struct msy_ranks *ranks,
                     const struct msy_mesh_collection *collection)
{
    enum msy_rank rank = rank_from(collection->priority);
    if (rank == MSY_RANK_NORMAL || ranks->count >= MSY_RANKED_MAX) {
        return true;
    }
    if (!msy_array_grow(mesh->alloc, &ranks->items, &ranks->cap, ranks->count + 1,
                        sizeof *ranks->items)) {
        return false;
    }
    ranks->items[ranks->count].rank = rank;
    memcpy(ranks->items[ranks->count].name, collection->name, sizeof collection->name);
    ranks->count += 1;
    return true;
}

void msy_ranks_load(struct msy_mesh *mesh, struct msy_store_txn *txn, uint32_t space,
                    struct msy_ranks *ranks)
{
    struct msy_mesh_collection collection = {.priority = MESHSYNC_PRIORITY_NORMAL};
    uint32_t seen = 0;
    bool ok = true;
    if (!ranks->stale || mesh->ports.collection == NULL || mesh->now_ms < ranks->again_ms) {
        return;
    }
    ranks->count = 0;
    meshsync_status status = mesh->ports.collection(mesh->ports.user, txn, space, &collection);
    while (status == MESHSYNC_OK && ok) {
        seen += 1;
        ok = rank_add(mesh, ranks, &collection);
        status = mesh->ports.collection(mesh->ports.user, txn, space, &collection);
    }
    ranks->stale = status != MESHSYNC_E_END && ok;
    ranks->again_ms = mesh->now_ms + seen / RANKS_PER_MS;
    ranks->mixed = ranks->count > 0 && ranks->count < seen;
    ranks->whole = MSY_RANK_NORMAL;
    for (uint32_t i = 1; i < ranks->count; i++) {
        ranks->mixed = ranks->mixed || ranks->items[i].rank != ranks->items[0].rank;
    }
    if (ranks->count > 0 && !ranks->mixed) {
        ranks->whole = ranks->items[0].rank;
    }
}

enum msy_rank msy_rank_highest(const struct msy_ranks *ranks)
{
    enum msy_rank best = ranks->whole;
    for (uint32_t i = 0; i < ranks->count; i++) {
        best = ranks->items[i].rank < best ? ranks->items[i].rank : best;
    }
    return best;
}

static int rank_order(const void *item, const void *key)
{
    const struct msy_ranked *ranked = item;
    const meshsync_bytes *name = key;
    return msy_bytes_compare(msy_key_name(ranked->name), *name);
}

static enum msy_rank rank_named(const struct msy_ranks *ranks, meshsync_bytes name)
{
    uint32_t at = 0;
    bool found =
        msy_array_find(ranks->items, ranks->count, sizeof *ranks->items, &name, rank_order, &at);
    return found ? ranks->items[at].rank : ranks->whole;
}

enum msy_rank msy_rank_of(const struct msy_ranks *ranks, meshsync_bytes body, bool *control)
{
    struct msy_cursor names;
    meshsync_bytes name;
    uint32_t count = 0;
    uint32_t data = 0;
    enum msy_rank best = MSY_RANK_BULK;
    *control = false;
    if (!msy_change_collections(body, &names, &count)) {
        return ranks->whole;
    }
    for (uint32_t i = 0; i < count && msy_mp_str(&names, &name); i++) {
        if (name.len == 0) {
            *control = true;
            continue;
        }
        enum msy_rank rank = rank_named(ranks, name);
        best = rank < best ? rank : best;
        data += 1;
    }
    return data > 0 ? best : ranks->whole;
}
