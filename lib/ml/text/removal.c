/* SPDX-License-Identifier: Apache-2.0 */
/* A process-wide table of the last removals. See removal.h. */
#include "ml/text/removal.h"

#include <stdatomic.h>
#include <string.h>

#include "ml/text/splice.h"

/* An entry is needed only until its thread's next call, so the oldest can make way. */
enum { REMOVAL_LISTS_MAX = 64 };

static struct {
    struct msy_removal item;
    uint64_t hash; /* Of its value, which can be large. */
} removal_table[REMOVAL_LISTS_MAX];
static _Atomic uint64_t removal_owners[REMOVAL_LISTS_MAX]; /* The id of each list, or 0. */
/* No thread waits for an entry, so a fork() cannot cause a deadlock. */
static atomic_bool removal_busy[REMOVAL_LISTS_MAX];
static atomic_uint removal_next;

void msy_removal_keep(const struct msy_edit *edit)
{
    const struct msy_item *item = edit->items.at, *end = item + edit->items.count;
    while (item < end && item->change != MSY_ITEM_REMOVE) {
        item++;
    }
    const size_t i = atomic_fetch_add(&removal_next, 1) % REMOVAL_LISTS_MAX;
    if (item < end && !item->shares && !atomic_exchange(&removal_busy[i], true)) {
        memcpy(removal_table[i].item.home.bytes, item->home.data, item->home.len);
        removal_table[i].item.home.len = item->home.len;
        removal_table[i].item.moved = item->order != NULL;
        removal_table[i].hash = msy_splice_hash(&item->value);
        atomic_store(&removal_owners[i], msy_sequence_id(&edit->sequence));
        atomic_store(&removal_busy[i], false);
    }
}

meshsync_status msy_removal_take(const struct msy_sequence *sequence, const meshsync_value *value,
                                 struct msy_removal *removal)
{
    const uint64_t id = msy_sequence_id(sequence);
    /* After other edits in the transaction, its commit finds the moves. */
    const bool wanted = value != NULL && sequence->basis.first_len == 0;
    for (size_t i = 0; i < REMOVAL_LISTS_MAX; i++) {
        if (atomic_load(&removal_owners[i]) != id || atomic_exchange(&removal_busy[i], true)) {
            continue;
        }
        uint64_t owner = id;
        if (atomic_compare_exchange_strong(&removal_owners[i], &owner, 0) && wanted &&
            removal_table[i].hash == msy_splice_hash(value)) {
            *removal = removal_table[i].item;
        }
        atomic_store(&removal_busy[i], false);
    }
    if (removal->home.len == 0) {
        return MESHSYNC_OK;
    }
    const meshsync_bytes parts[] = {sequence->key, msy_position_bytes(&removal->home)};
    meshsync_entry entry;
    const meshsync_status status =
        meshsync_get(sequence->snapshot, sequence->collection, &(meshsync_path){parts, 2}, &entry,
                     sequence->error);
    removal->home.len = status == MESHSYNC_E_NOT_FOUND ? removal->home.len : 0;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}
