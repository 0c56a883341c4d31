/* SPDX-License-Identifier: Apache-2.0 */
#include "state/rewind.h"

#include <stdlib.h>

#include "access/access.h"
#include "base/array.h"
#include "base/path.h"
#include "leaf/clear.h"
#include "leaf/control.h"
#include "log/log.h"
#include "state/rewind_counter.h"
#include "wire/msgpack_check.h"

meshsync_status msy_without_init(struct msy_without *without, struct msy_alloc *alloc,
                                 struct msy_store_txn *txn, uint32_t space)
{
    struct msy_space_row_descriptor row = {.version = 0};
    struct msy_floor floor;
    memset(without, 0, sizeof *without);
    msy_back_init(&without->back, alloc, txn, space);
    msy_remains_init(&without->remains, alloc);
    msy_leaf_init(&without->resets, alloc);
    msy_vector_init(&without->vector, alloc);
    without->above_down_to = UINT64_MAX;
    without->until = UINT64_MAX;
    without->header = (struct msy_change_header *)msy_new(alloc, sizeof *without->header);
    without->scratch = (struct msy_change_header *)msy_new(alloc, sizeof *without->scratch);
    if (without->header == NULL || without->scratch == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = msy_floor_read(txn, space, &floor);
    without->past = floor.past;
    without->floor = floor.lsn;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_access_row(txn, space, &row);
    without->by_name = status == MESHSYNC_OK && row.version > 1;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

void msy_without_fini(struct msy_without *without)
{
    struct msy_alloc *alloc = without->back.alloc;
    msy_free(alloc, without->header, sizeof *without->header);
    msy_free(alloc, without->scratch, sizeof *without->scratch);
    msy_free(alloc, without->names, without->names_cap * sizeof *without->names);
    msy_free(alloc, without->adds, without->adds_cap * sizeof *without->adds);
    msy_free(alloc, without->taken, without->taken_cap * sizeof *without->taken);
    msy_free(alloc, without->runs, without->runs_cap * sizeof *without->runs);
    msy_free(alloc, without->own.items, without->own.cap * sizeof *without->own.items);
    msy_free(alloc, without->removals.items,
             without->removals.cap * sizeof *without->removals.items);
    msy_vector_fini(&without->vector);
    msy_leaf_fini(&without->resets);
    msy_remains_fini(&without->remains);
    msy_back_fini(&without->back);
}

static bool without_asks(const struct msy_without *without, msy_counts_fn counts,
                         const struct msy_back_change *found)
{
    const bool holds = found->counts || without->always;
    return counts == NULL || found->lsn < without->from ? holds
                                                        : counts(without->user, found->lsn, holds);
}

void msy_without_forget(struct msy_without *without)
{
    msy_back_reset(&without->back);
    msy_remains_fini(&without->remains);
    without->above_down_to = UINT64_MAX;
    without->vector_of = NULL;
    without->early = MSY_WITHOUT_UNKNOWN;
}

/* Does the change count in the leaf that is wanted? */
bool msy_without_counts(const struct msy_without *without, const struct msy_back_change *found)
{
    return found->lsn < without->until && without_asks(without, without->counts, found);
}

/* Did it in the leaf at hand? */
bool msy_without_counted(const struct msy_without *without, const struct msy_back_change *found)
{
    return without_asks(without, without->counted, found);
}

/* ---- Dots that were killed ---- */

static int without_name_order(const void *a, const void *b)
{
    const struct msy_without_name *left = (const struct msy_without_name *)a;
    const struct msy_without_name *right = (const struct msy_without_name *)b;
    if (left->ref.seq != right->ref.seq) {
        return left->ref.seq < right->ref.seq ? -1 : 1;
    }
    if (left->ref.hash_prefix != right->ref.hash_prefix) {
        return left->ref.hash_prefix < right->ref.hash_prefix ? -1 : 1;
    }
    const int order = msy_actor_compare(&left->ref.actor, &right->ref.actor);
    return order != 0 ? order : (left->index > right->index) - (left->index < right->index);
}

static struct msy_without_name *without_find(const struct msy_without *without,
                                             const struct msy_ref *ref, uint32_t index)
{
    const struct msy_without_name sought = {.ref = *ref, .index = index};
    if (without->early == MSY_WITHOUT_SOME) {
        uint32_t at = 0;
        return msy_array_find(without->names, without->names_count, sizeof *without->names, &sought,
                              without_name_order, &at)
                   ? &without->names[at]
                   : NULL;
    }
    for (uint32_t i = without->names_count; i > 0; i--) {
        if (without_name_order(&without->names[i - 1], &sought) == 0) {
            return &without->names[i - 1];
        }
    }
    return NULL;
}

/* Takes a name off the list when its dot is reached: there is no older op that could kill it. True:
 * it was on the list. */
static bool without_take(struct msy_without *without, const struct msy_ref *ref, uint32_t index,
                         bool *dead)
{
    struct msy_without_name *name = without_find(without, ref, index);
    *dead = name != NULL && name->dead;
    if (name == NULL || without->early == MSY_WITHOUT_SOME) {
        return name != NULL;
    }
    without->names_open -= name->dead ? 0 : 1;
    without->names_count -= 1;
    *name = without->names[without->names_count];
    return true;
}

static meshsync_status without_list(struct msy_without *without, const struct msy_ref *ref,
                                    uint32_t index, bool dead)
{
    if (!msy_array_grow(without->back.alloc, &without->names, &without->names_cap,
                        without->names_count + 1, sizeof *without->names)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    without->names[without->names_count] =
        (struct msy_without_name){.ref = *ref, .index = index, .dead = dead};
    without->names_count += 1;
    return MESHSYNC_OK;
}

static meshsync_status without_kill(struct msy_without *without, const struct msy_ref *ref,
                                    uint32_t index, bool counts)
{
    struct msy_without_name *name = without_find(without, ref, index);
    if (name != NULL) {
        without->names_open -= counts && !name->dead ? 1 : 0;
        name->dead = name->dead || counts;
        return MESHSYNC_OK;
    }
    without->names_open += counts ? 0 : 1;
    return without_list(without, ref, index, counts);
}

/* Below `from`, and unless anything may come back, only kills of what is on the list matter. */
static meshsync_status without_kills(struct msy_without *without,
                                     const struct msy_back_change *found,
                                     struct msy_back_said *said)
{
    const bool few = found->lsn < without->from && !without->all;
    const bool counts = msy_without_counts(without, found);
    const bool counted = msy_without_counted(without, found);
    meshsync_status status = MESHSYNC_OK;
    if ((!counts && !counted) || without->early == MSY_WITHOUT_SOME) {
        return MESHSYNC_OK;
    }
    without->killed = without->killed || (!counted && said->kills_count > 0);
    for (uint32_t i = 0; i < said->kills_count && status == MESHSYNC_OK; i++) {
        struct msy_ref ref;
        uint32_t index = 0;
        msy_back_kill(found, said, &ref, &index);
        if (!few || without_find(without, &ref, index) != NULL) {
            status = without_kill(without, &ref, index, counts);
        }
    }
    return status;
}

/* ---- Where the history of a path is broken ---- */

/* Goes on where a change does not say who wrote the path before: only its name is left, or the
 * path's emptied leaf had gone. */
static meshsync_status without_behind(struct msy_without *without, meshsync_bytes path,
                                      uint64_t lsn, uint64_t *before)
{
    const struct msy_remains_of of = {.txn = without->back.txn,
                                      .space = without->back.space,
                                      .collection = msy_key_name(without->collection),
                                      .path = path,
                                      .dead_too = without->from < without->floor};
    *before = 0;
    return without->past > 0 ? msy_remains_before(&without->remains, &of, lsn, before)
                             : MESHSYNC_OK;
}

/* Is a dot still whole, and was not dead when the changes before the floor were forgotten? */
static meshsync_status without_remains(struct msy_without *without,
                                       const struct msy_without_name *name, bool *remains)
{
    struct msy_record record;
    uint8_t prefix[8];
    uint64_t lsn = 0;
    bool dead = false;
    *remains = false;
    msy_put_be64(prefix, name->ref.hash_prefix);
    meshsync_status status = msy_history_find(without->back.txn, without->back.space,
                                              &name->ref.actor, name->ref.seq, prefix, &lsn);
    if (status == MESHSYNC_OK) {
        status = msy_history_record_raw(without->back.txn, lsn, &record);
    }
    if (status != MESHSYNC_OK || msy_record_forgotten(&record)) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = msy_history_dead(without->back.txn, without->back.space, lsn, name->index, &dead);
    *remains = !dead;
    return status;
}

/* Most dots that are still looked for at a break are forgotten, too. Then nothing is to be read. */
static meshsync_status without_drop_forgotten(struct msy_without *without)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < without->names_count && status == MESHSYNC_OK; i++) {
        struct msy_without_name *name = &without->names[i];
        bool remains = true;
        if (!name->dead) {
            status = without_remains(without, name, &remains);
        }
        if (!remains) {
            name->dead = true;
            without->names_open -= 1;
        }
    }
    return status;
}

/* ---- Removals of a path with all below ---- */

static meshsync_status without_note_clear(struct msy_without *without,
                                          struct msy_without_clears *clears,
                                          const struct msy_back_change *found,
                                          meshsync_bytes vector)
{
    const bool counted = msy_without_counted(without, found);
    if (!msy_without_counts(without, found)) {
        clears->undone = clears->undone || counted;
        return MESHSYNC_OK;
    }
    clears->done = clears->done || !counted;
    if (!msy_array_grow(without->back.alloc, &clears->items, &clears->cap, clears->count + 1,
                        sizeof *clears->items)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    clears->items[clears->count] = (struct msy_without_clear){.lsn = found->lsn, .vector = vector};
    clears->count += 1;
    return MESHSYNC_OK;
}

/* The removals in the history of one path, down to an LSN. */
static meshsync_status without_removals_at(struct msy_without *without, meshsync_bytes key,
                                           uint64_t down_to)
{
    meshsync_bytes value;
    struct msy_leaf leaf;
    const meshsync_bytes path = {key.data + MSY_STATE_PREFIX_BYTES,
                                 key.len - MSY_STATE_PREFIX_BYTES};
    uint64_t lsn = 0;
    meshsync_status status = msy_store_get(without->back.txn, MSY_TABLE_STATE, key, &value);
    if (status == MESHSYNC_OK) {
        msy_leaf_init(&leaf, without->back.alloc);
        status = msy_store_doubt_leaf(without->back.txn, key, msy_leaf_read(&leaf, key, value));
        lsn = leaf.last_lsn;
        msy_leaf_fini(&leaf);
    } else if (status == MESHSYNC_E_NOT_FOUND) {
        status = down_to < without->past ? without_behind(without, path, without->past, &lsn)
                                         : MESHSYNC_OK;
    }
    while (status == MESHSYNC_OK && lsn != 0 && lsn >= down_to) {
        struct msy_back_change *found = NULL;
        const struct msy_back_op *ops = NULL;
        uint32_t count = 0;
        uint64_t before = 0;
        status = msy_back_change(&without->back, lsn, &found);
        if (status == MESHSYNC_OK) {
            msy_back_ops(found, msy_key_name(without->collection), path, &ops, &count);
        }
        for (uint32_t i = count; i > 0 && status == MESHSYNC_OK; i--) {
            struct msy_back_said said;
            msy_back_read(found, &ops[i - 1], &said);
            before = ops[i - 1].before > before ? ops[i - 1].before : before;
            if (said.kind == MSY_OP_CLEAR) {
                status = without_note_clear(without, &without->removals, found, said.payload);
            }
        }
        if (before == 0 && status == MESHSYNC_OK && down_to < without->past) {
            status = without_behind(without, path, lsn, &before);
        }
        lsn = before;
    }
    return status;
}

/* Knows the removals of the paths above that at hand, from an LSN on. */
static meshsync_status without_look_above(struct msy_without *without, meshsync_bytes key,
                                          uint64_t down_to)
{
    size_t len = MSY_STATE_PREFIX_BYTES;
    size_t next = len + msy_path_first_bytes(without->path);
    size_t above_len = len;
    while (next < key.len) {
        above_len = next;
        next += msy_path_first_bytes(msy_bytes(key.data + next, key.len - next));
    }
    bool same = without->above_len == above_len && memcmp(without->above, key.data, above_len) == 0;
    if (same && without->above_down_to <= down_to) {
        return MESHSYNC_OK;
    }
    memcpy(without->above, key.data, above_len);
    without->above_len = above_len;
    without->above_down_to = UINT64_MAX; /* Until all went well. */
    without->removals.count = 0;
    without->removals.undone = false;
    without->removals.done = false;
    meshsync_status status = MESHSYNC_OK;
    while (len < above_len && status == MESHSYNC_OK) {
        len += msy_path_first_bytes(msy_bytes(key.data + len, key.len - len));
        status = without_removals_at(without, msy_bytes(key.data, len), down_to);
    }
    without->above_down_to = status == MESHSYNC_OK ? down_to : UINT64_MAX;
    return status;
}

static meshsync_status without_read_vector(struct msy_without *without, meshsync_bytes payload)
{
    if (without->vector_of == payload.data) {
        return MESHSYNC_OK; /* Neighbours ask for the same. */
    }
    without->vector_of = NULL;
    meshsync_status status = msy_past_read_clear(payload, &without->vector);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    without->vector_of = payload.data;
    return MESHSYNC_OK;
}

static meshsync_status without_clears(struct msy_without *without,
                                      const struct msy_without_clear *clear, uint64_t lsn,
                                      const struct msy_tip *tip, bool *clears)
{
    struct msy_record record;
    struct msy_past past = {.txn = without->back.txn,
                            .space = without->back.space,
                            .header = without->header,
                            .lsn = clear->lsn,
                            .scratch = without->scratch};
    meshsync_status status = without_read_vector(without, clear->vector);
    if (status == MESHSYNC_OK && msy_store_forked(without->back.txn)) {
        status = msy_history_record(without->back.txn, clear->lsn, &record);
        status = status == MESHSYNC_OK ? msy_control_header(&record, without->header) : status;
    }
    if (status == MESHSYNC_OK) {
        msy_past_init(&past, without->back.alloc);
        status = msy_past_clears(&past, &without->vector, tip, lsn, clears);
        msy_past_fini(&past);
    }
    return status;
}

/* Did one of these removals kill the dots of the change at lsn? The oldest that came after it is
 * asked first, since it is the most likely one. */
static meshsync_status without_cleared(struct msy_without *without,
                                       const struct msy_without_clears *clears, uint64_t lsn,
                                       const struct msy_tip *tip, bool *cleared)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = clears->count; i > 0 && !*cleared && status == MESHSYNC_OK; i--) {
        if (clears->items[i - 1].lsn > lsn) {
            status = without_clears(without, &clears->items[i - 1], lsn, tip, cleared);
        }
    }
    return status;
}

/* ---- The way back ---- */

/* Did a removal of the path, or of one above it, kill the dots of the change? */
static meshsync_status without_removed(struct msy_without *without, uint64_t lsn,
                                       const struct msy_tip *tip, bool *removed)
{
    uint8_t key[MSY_KEY_BYTES_MAX];
    *removed = false;
    meshsync_status status = without_cleared(without, &without->own, lsn, tip, removed);
    if (status != MESHSYNC_OK || *removed) {
        return status;
    }
    /* A removal before the floor matters only to what is older. */
    status = without_look_above(
        without, msy_key_state(key, without->back.space, without->collection_number, without->path),
        lsn < without->past ? 0 : without->past);
    return status == MESHSYNC_OK ? without_cleared(without, &without->removals, lsn, tip, removed)
                                 : status;
}

struct msy_tip msy_without_tip(const struct msy_back_change *found)
{
    struct msy_tip tip = {.actor = found->actor, .seq = found->seq};
    memcpy(tip.hash, found->hash, sizeof tip.hash);
    return tip;
}

/* A dot that counts, is not in the leaf at hand, and was killed by something that does not count,
 * or did not count itself. */
static meshsync_status without_revive(struct msy_without *without, struct msy_leaf *leaf,
                                      const struct msy_back_change *found, uint32_t index,
                                      const struct msy_back_said *said)
{
    const struct msy_leaf_entry entry = {.lsn = found->lsn,
                                         .index = index,
                                         .kind = said->kind,
                                         .payload = said->payload,
                                         .payload_len = (uint32_t)said->payload.len};
    const struct msy_tip tip = msy_without_tip(found); /* The change may go when others are read. */
    bool removed = false;
    meshsync_status status =
        msy_history_dead(without->back.txn, without->back.space, entry.lsn, index, &removed);
    if (status == MESHSYNC_OK && !removed) {
        status = without_removed(without, entry.lsn, &tip, &removed);
    }
    return status == MESHSYNC_OK && !removed ? msy_leaf_add(leaf, &entry) : status;
}

static meshsync_status without_dot(struct msy_without *without, struct msy_leaf *leaf,
                                   const struct msy_back_change *found, uint32_t index,
                                   const struct msy_back_said *said)
{
    const struct msy_ref ref = msy_back_ref(found);
    bool dead = false;
    bool named = without_take(without, &ref, index, &dead);
    int64_t at = msy_leaf_find(leaf, found->lsn, index);
    if (dead || !msy_without_counts(without, found)) {
        if (at >= 0) {
            msy_leaf_remove(leaf, (uint32_t)at);
        }
        return MESHSYNC_OK;
    }
    return at < 0 && (named || without->all || !msy_without_counted(without, found))
               ? without_revive(without, leaf, found, index, said)
               : MESHSYNC_OK;
}

/* What did not count before may have killed dots that lie before the end of the way back. */
static meshsync_status without_kill_rest(struct msy_without *without, struct msy_leaf *leaf)
{
    const bool cleared = without->own.done || without->removals.done;
    meshsync_status status = MESHSYNC_OK;
    if (!without->killed && !cleared) {
        return MESHSYNC_OK;
    }
    for (uint32_t i = leaf->entries_count; i > 0 && status == MESHSYNC_OK; i--) {
        const struct msy_leaf_entry entry = leaf->entries[i - 1];
        struct msy_back_change *found = NULL;
        bool dead = false;
        status = msy_back_change(&without->back, entry.lsn, &found);
        if (status == MESHSYNC_OK) {
            const struct msy_ref ref = msy_back_ref(found);
            const struct msy_tip tip = msy_without_tip(found);
            const struct msy_without_name *name = without_find(without, &ref, entry.index);
            dead = name != NULL && name->dead;
            status = !dead && cleared ? without_removed(without, entry.lsn, &tip, &dead) : status;
        }
        if (status == MESHSYNC_OK && dead) {
            msy_leaf_remove(leaf, i - 1);
        }
    }
    return status;
}

static meshsync_status without_op(struct msy_without *without, struct msy_leaf *leaf,
                                  const struct msy_back_change *found, const struct msy_back_op *op)
{
    struct msy_back_said said;
    msy_back_read(found, op, &said);
    struct msy_back_said names = said; /* Reading them uses them up. */
    meshsync_status status = without_kills(without, found, &names);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (said.kind == MSY_OP_ADD || said.kind == MSY_OP_RESET) {
        /* An undo may have named it. */
        const struct msy_ref ref = msy_back_ref(found);
        bool dead = false;
        (void)without_take(without, &ref, op->index, &dead);
    }
    switch (said.kind) {
    case MSY_OP_ERASE: return MESHSYNC_OK;
    case MSY_OP_ADD:
    case MSY_OP_RESET: return msy_without_sum_op(without, found, op->index, &said);
    case MSY_OP_CLEAR:
        status = without_note_clear(without, &without->own, found, said.payload);
        without->all = without->all || without->own.undone;
        return status;
    default: return without_dot(without, leaf, found, op->index, &said);
    }
}

static meshsync_status without_change(struct msy_without *without, struct msy_leaf *leaf,
                                      uint64_t lsn, uint64_t *before, bool *counts)
{
    struct msy_back_change *found = NULL;
    const struct msy_back_op *ops = NULL;
    uint32_t count = 0;
    uint32_t generation = 0;
    *before = 0;
    for (uint32_t i = 0;; i++) {
        if (found == NULL || without->back.generation != generation) {
            /* Also when reading removals has made room of it. */
            meshsync_status status = msy_back_change(&without->back, lsn, &found);
            if (status != MESHSYNC_OK) {
                return status;
            }
            generation = without->back.generation;
            msy_back_ops(found, msy_key_name(without->collection), without->path, &ops, &count);
            *counts = msy_without_counts(without, found);
            without->newest = without->newest == 0 && count > 0 ? lsn : without->newest;
        }
        if (i >= count) {
            return MESHSYNC_OK;
        }
        const struct msy_back_op *op = &ops[count - 1 - i];
        *before = op->before > *before ? op->before : *before;
        meshsync_status status = without_op(without, leaf, found, op);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
}

meshsync_status msy_without_enter(struct msy_without *without, meshsync_bytes key)
{
    uint32_t number = msy_get_be32(key.data + 4);
    meshsync_bytes name;
    without->path = msy_bytes(key.data + MSY_STATE_PREFIX_BYTES, key.len - MSY_STATE_PREFIX_BYTES);
    without->names_count = 0;
    without->names_open = 0;
    without->own.count = 0;
    without->own.undone = false;
    without->own.done = false;
    without->adds_count = 0;
    without->taken_count = 0;
    without->runs_count = 0;
    without->killed = false;
    without->resets_done = false;
    without->resets_undone = false;
    without->resets_found = false;
    without->counter_undone = false;
    without->counter_found = false;
    msy_leaf_reset(&without->resets);
    if (number == without->collection_number) {
        without->always = msy_control_always(msy_key_name(without->collection), without->path);
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_control_name(without->back.txn, without->back.space, number, &name);
    if (status != MESHSYNC_OK || name.len > MESHSYNC_NAME_BYTES_MAX) {
        return status == MESHSYNC_OK ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    memset(without->collection, 0, sizeof without->collection);
    memcpy(without->collection, name.data, name.len);
    without->collection_number = number;
    without->always = msy_control_always(name, without->path);
    return MESHSYNC_OK;
}

/* ---- Kills that came before their dots ---- */

/* Are there any in the space? */
static meshsync_status without_look_early(struct msy_without *without)
{
    uint8_t prefix[4];
    struct msy_store_each row = {
        .txn = without->back.txn, .table = MSY_TABLE_KILLS, .prefix = msy_bytes(prefix, 4)};
    if (without->early != MSY_WITHOUT_UNKNOWN) {
        return MESHSYNC_OK;
    }
    msy_put_be32(prefix, without->back.space);
    without->early = without->early_dropped ? MSY_WITHOUT_SOME : MSY_WITHOUT_NONE;
    while (msy_store_each(&row)) {
        without->early = MSY_WITHOUT_SOME;
        row.status = MESHSYNC_E_END;
    }
    return row.status;
}

/* Lists all that ops which count have killed at the path. */
static meshsync_status without_list_all(struct msy_without *without, uint64_t lsn)
{
    meshsync_status status = MESHSYNC_OK;
    while (lsn != 0 && status == MESHSYNC_OK) {
        struct msy_back_change *found = NULL;
        const struct msy_back_op *ops = NULL;
        uint32_t count = 0;
        const uint64_t at = lsn;
        status = msy_back_change(&without->back, lsn, &found);
        lsn = 0;
        if (status == MESHSYNC_OK) {
            msy_back_ops(found, msy_key_name(without->collection), without->path, &ops, &count);
        }
        for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            struct msy_back_said said;
            lsn = ops[i].before > lsn ? ops[i].before : lsn;
            msy_back_read(found, &ops[i], &said);
            for (uint32_t k = 0; k < said.kills_count && status == MESHSYNC_OK &&
                                 msy_without_counts(without, found);
                 k++) {
                struct msy_ref ref;
                uint32_t index = 0;
                msy_back_kill(found, &said, &ref, &index);
                status = without_list(without, &ref, index, true);
            }
        }
        if (status == MESHSYNC_OK && lsn == 0) {
            status = without_behind(without, without->path, at, &lsn);
        }
    }
    if (without->names_count > 1) {
        qsort(without->names, without->names_count, sizeof *without->names, without_name_order);
    }
    return status;
}

meshsync_status msy_without_killed(struct msy_without *without, meshsync_bytes key, uint64_t lsn,
                                   const struct msy_ref *ref, uint32_t index, bool *killed)
{
    meshsync_status status = msy_without_enter(without, key);
    without->early = MSY_WITHOUT_SOME;
    if (status == MESHSYNC_OK) {
        status = without_list_all(without, lsn);
    }
    *killed = status == MESHSYNC_OK && without_find(without, ref, index) != NULL;
    return status;
}

/* ---- A leaf ---- */

/* Was there perhaps no counter? Sums of zero do not say: somebody may have added zero. */
static bool without_no_counter(const struct msy_without *without)
{
    return without->counter_undone && !without->counter_found;
}

/* Has the way back gone far enough for the resets? Where some changes never counted, one of them
 * may be an increment that another reset takes away now. */
static bool without_done_resets(const struct msy_without *without)
{
    return without->by_name || msy_store_holed(without->back.txn)
               ? !without->resets_undone && !without->resets_done
               : !without->resets_undone || without->resets_found;
}

/* And for all? */
static bool without_done(const struct msy_without *without, uint64_t lsn)
{
    return lsn == 0 || (lsn < without->from && !without->all && without->names_open == 0 &&
                        !without_no_counter(without) && without_done_resets(without));
}

/* The way back seems to end at an LSN. A counter's never breaks while something of it counts. A
 * change before the floor that begins to count may lie behind any break. */
static meshsync_status without_go_on(struct msy_without *without, uint64_t lsn, uint64_t *before)
{
    const bool seeks = without->all || (without->from < without->floor && without->from < lsn);
    if (without->past == 0 || (!seeks && without->names_open == 0)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = without_drop_forgotten(without);
    return status != MESHSYNC_OK || (!seeks && without->names_open == 0)
               ? status
               : without_behind(without, without->path, lsn, before);
}

meshsync_status msy_without(struct msy_without *without, meshsync_bytes key, struct msy_leaf *leaf)
{
    uint64_t lsn = leaf->last_lsn;
    uint64_t last = 0;
    meshsync_status status = msy_without_enter(without, key);
    without->newest = 0;
    if (status == MESHSYNC_OK && lsn == 0 && without->from < without->floor) {
        status = without_behind(without, without->path, without->floor, &lsn); /* Its leaf went. */
    }
    if (status == MESHSYNC_OK) {
        status = without_look_above(without, key, without->from);
    }
    if (status == MESHSYNC_OK) {
        status = without_look_early(without);
    }
    if (status == MESHSYNC_OK && without->early == MSY_WITHOUT_SOME) {
        status = without_list_all(without, lsn);
    }
    without->all = without->removals.undone || without->early == MSY_WITHOUT_SOME;
    while (status == MESHSYNC_OK && !without_done(without, lsn)) {
        uint64_t before = 0;
        bool counts = false;
        status = without_change(without, leaf, lsn, &before, &counts);
        last = last == 0 && counts ? lsn : last;
        if (status == MESHSYNC_OK && before == 0) {
            status = without_go_on(without, lsn, &before);
        }
        lsn = before;
    }
    leaf->last_lsn = last == 0 ? lsn : last;
    if (status == MESHSYNC_OK) {
        status = without_kill_rest(without, leaf);
    }
    if (status == MESHSYNC_OK) {
        status = msy_without_sum(without, leaf);
    }
    leaf->has_counter = leaf->has_counter && !without_no_counter(without);
    return status;
}
