/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the delete guard, a policy that limits how much of a collection can be deleted at
 * once. A local request that exceeds the limit is refused. A peer's change that exceeds the limit
 * is applied and reported. */
#include "replica/delete_guard.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/dynamic_array.h"
#include "base/error.h"
#include "replica/common.h"
#include "replica/delete_limit.h"
#include "replica/leaf_range.h"
#include "state/state.h"
#include "wire/value.h"
#include "wire/value_content.h"

enum { GUARD_MINUTE_MS = 60000, GUARD_WINDOW_MS = MSY_GUARD_MINUTES * GUARD_MINUTE_MS };
#define GUARD_OLD_MS (UINT64_C(7) * 24 * 60 * GUARD_MINUTE_MS)
enum { GUARD_ROW_BYTES = 8 + 4 * MSY_GUARD_MINUTES, GUARD_KEY_BYTES = 7 + 4 + 4 };

/* ---- Guarded collections ---- */

/* Builds the key of a delete guard's row in the META table: "removed", be32 space, be32 collection.
 * The row's value starts with a time in minutes (be64). One deletion count (be32) follows for each
 * minute of the window, newest first. */
static meshsync_bytes guard_key(uint8_t key[GUARD_KEY_BYTES], const struct msy_guard *guard)
{
    const meshsync_bytes name = msy_key_name(MSY_META_REMOVED);
    memcpy(key, name.data, name.len);
    msy_put_be32(key + name.len, guard->space);
    msy_put_be32(key + name.len + 4, guard->collection);
    return msy_bytes(key, GUARD_KEY_BYTES);
}

static meshsync_status guard_read(struct msy_replica *replica, struct msy_guard *guard)
{
    uint8_t key[GUARD_KEY_BYTES];
    meshsync_bytes value;
    meshsync_status status =
        msy_store_get(replica->txn, MSY_TABLE_META, guard_key(key, guard), &value);
    if (status != MESHSYNC_OK || value.len != GUARD_ROW_BYTES) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    guard->minute = msy_get_be64(value.data);
    for (uint32_t i = 0; i < MSY_GUARD_MINUTES; i++) {
        guard->removed[i] = msy_get_be32(value.data + 8 + 4 * (size_t)i);
    }
    return MESHSYNC_OK;
}

/* Returns the sort key of a guard. */
static uint64_t guard_id(uint32_t space, uint32_t collection)
{
    return (uint64_t)space << 32 | collection;
}

static int guard_compare(const void *item, const void *key)
{
    const struct msy_guard *guard = (const struct msy_guard *)item;
    const uint64_t id = guard_id(guard->space, guard->collection);
    const uint64_t wanted = *(const uint64_t *)key;
    return id < wanted ? -1 : id > wanted;
}

static bool guard_at(const struct msy_replica *replica, uint32_t space, uint32_t collection,
                     uint32_t *at)
{
    const uint64_t id = guard_id(space, collection);
    return msy_array_find(replica->guards, replica->guards_count, sizeof *replica->guards, &id,
                          guard_compare, at);
}

static meshsync_status guard_insert(struct msy_replica *replica, uint32_t at,
                                    const struct msy_collection_state *collection)
{
    if (!msy_array_grow(replica->alloc, &replica->guards, &replica->guards_cap,
                        replica->guards_count + 1, sizeof *replica->guards)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_array_open_gap(replica->guards, replica->guards_count, at, sizeof *replica->guards);
    replica->guards_count += 1;
    struct msy_guard *guard = &replica->guards[at];
    memset(guard, 0, sizeof *guard);
    guard->space = collection->space;
    guard->collection = collection->number;
    memcpy(guard->name, collection->name, sizeof guard->name);
    return guard_read(replica, guard);
}

/* Reloads the delete guard policy of a collection if a control record may have changed. The recent
 * deletion counts are kept. Any pointer into replica->guards becomes invalid. */
static meshsync_status guard_load_policy(struct msy_replica *replica, struct msy_space_state *space,
                                         meshsync_bytes name)
{
    struct msy_collection_state *collection = NULL;
    struct msy_policy policy;
    uint32_t at = 0;
    if (name.len == 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_replica_collection(replica, space, name, false, &collection);
    if (status != MESHSYNC_OK || collection->guards_seen == space->controls) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = msy_policy_find(replica->txn, space->number, name, &policy);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    const uint64_t keys = status == MESHSYNC_OK ? policy.guard.keys : 0;
    bool there = guard_at(replica, space->number, collection->number, &at);
    if (!there && keys > 0) {
        status = guard_insert(replica, at, collection);
        if (status != MESHSYNC_OK) {
            return status;
        }
        there = true;
    }
    if (there) {
        replica->guards[at].type = collection->type;
        replica->guards[at].keys = keys;
        replica->guards[at].percent = keys > 0 ? policy.guard.percent : 0;
    }
    collection->guards_seen = space->controls;
    return MESHSYNC_OK;
}

/* Returns the guard of a collection, or NULL if it has none. The collection's policy must have been
 * loaded. */
static struct msy_guard *guard_find(struct msy_replica *replica, struct msy_space_state *space,
                                    meshsync_bytes name)
{
    struct msy_collection_state *collection = NULL;
    uint32_t at = 0;
    return name.len > 0 &&
                   msy_replica_collection(replica, space, name, false, &collection) ==
                       MESHSYNC_OK &&
                   guard_at(replica, space->number, collection->number, &at) &&
                   replica->guards[at].keys > 0
               ? &replica->guards[at]
               : NULL;
}

/* Updates space->guarded, which is true if any collection of the space has a guard. */
static meshsync_status guard_refresh(struct msy_replica *replica, struct msy_space_state *space)
{
    struct msy_policy policy = {.name = ""};
    meshsync_status status = MESHSYNC_OK;
    if (space->guards_controls == space->controls) {
        return MESHSYNC_OK;
    }
    space->guarded = false;
    while (status == MESHSYNC_OK && !space->guarded) {
        char after[sizeof policy.name];
        memcpy(after, policy.name, sizeof after);
        status = msy_policy_next(replica->txn, space->number, msy_key_name(after), &policy);
        space->guarded = status == MESHSYNC_OK && policy.guard.keys > 0;
    }
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        return status;
    }
    space->guards_controls = space->controls;
    return MESHSYNC_OK;
}

void msy_guard_fini(struct msy_replica *replica)
{
    msy_free(replica->alloc, replica->guards, replica->guards_cap * sizeof *replica->guards);
    replica->guards = NULL;
    replica->guards_count = 0;
    replica->guards_cap = 0;
}

/* ---- Recent deletions ---- */

static void guard_pass_time(struct msy_guard *guard, uint64_t minute)
{
    if (minute <= guard->minute) {
        return; /* If the clock was set back, do nothing, so that the counts do not expire early. */
    }
    const uint64_t passed = minute - guard->minute;
    const uint32_t gone = passed < MSY_GUARD_MINUTES ? (uint32_t)passed : MSY_GUARD_MINUTES;
    memmove(guard->removed + gone, guard->removed,
            (MSY_GUARD_MINUTES - gone) * sizeof guard->removed[0]);
    memset(guard->removed, 0, gone * sizeof guard->removed[0]);
    guard->minute = minute;
    guard->live_known = 0;
}

static uint64_t guard_recent(const struct msy_guard *guard)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < MSY_GUARD_MINUTES; i++) {
        sum += guard->removed[i];
    }
    return sum;
}

static void guard_add(struct msy_guard *guard)
{
    const uint64_t count = guard->asked;
    const uint64_t sum = guard->removed[0] + count;
    guard->removed[0] = sum < UINT32_MAX ? (uint32_t)sum : UINT32_MAX;
    guard->live_known -= count < guard->live_known ? count : guard->live_known;
    guard->dirty = true;
    for (uint32_t i = MSY_GUARD_MINUTES; i-- > 0;) {
        const uint64_t n =
            guard->forgiven < guard->removed[i] ? guard->forgiven : guard->removed[i];
        guard->removed[i] -= (uint32_t)n;
        guard->forgiven -= n;
    }
}

meshsync_status msy_guard_write(struct msy_replica *replica)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < replica->guards_count && status == MESHSYNC_OK; i++) {
        struct msy_guard *guard = &replica->guards[i];
        uint8_t key[GUARD_KEY_BYTES];
        uint8_t row[GUARD_ROW_BYTES];
        if (!guard->dirty) {
            continue;
        }
        msy_put_be64(row, guard->minute);
        for (uint32_t k = 0; k < MSY_GUARD_MINUTES; k++) {
            msy_put_be32(row + 8 + 4 * (size_t)k, guard->removed[k]);
        }
        guard->dirty = false;
        status = msy_store_put(replica->txn, MSY_TABLE_META, guard_key(key, guard),
                               msy_bytes(row, sizeof row), MSY_PUT_ANY);
    }
    return status;
}

/* ---- Counting deletions ---- */

enum guard_action { GUARD_PUTS, GUARD_ERASES, GUARD_CLEARS };

struct guard_item {
    struct msy_guard *guard;
    meshsync_bytes path;
    meshsync_bytes payload;
    meshsync_bytes context; /* For GUARD_ERASES, the dots to delete. If context.data is NULL, all
                               dots are deleted. */
    uint32_t kills;         /* Number of dots that a peer's op deletes, or UINT32_MAX if it deletes
                               all. */
    uint32_t order;
    enum guard_action what;
};

static int guard_order(const void *a, const void *b)
{
    const struct guard_item *left = (const struct guard_item *)a;
    const struct guard_item *right = (const struct guard_item *)b;
    if (left->guard != right->guard) {
        return left->guard < right->guard ? -1 : 1;
    }
    const int order = msy_bytes_compare(left->path, right->path);
    return order != 0 ? order : (left->order < right->order ? -1 : 1);
}

/* The writes and deletes of one collection, sorted by path. */
struct guard_group {
    struct msy_replica *replica;
    const struct guard_item *items;
    uint32_t count;
    uint32_t cleared; /* Index, in the request or change, of the range delete being counted. */
    uint64_t removed, added; /* `added` counts only files. Neither counts renames. */
    uint64_t *files; /* For each file that is put or deleted: its hash, and 1 if it is deleted. */
    uint32_t files_count;
    uint64_t bytes[2]; /* Of the files that are put, and of those that are deleted. */
};

static bool guard_note_file(struct guard_group *group, meshsync_bytes payload, bool is_deleted)
{
    struct msy_reference reference;
    const bool is_file = msy_guard_is_file(payload, &reference);
    if (is_file) {
        const uint64_t hash = reference.data.len > 0
                                  ? msy_crc32c(0, reference.data.data, reference.data.len)
                                  : msy_get_be64(reference.root.id);
        group->files[group->files_count++] = hash << 1 | (is_deleted ? 1 : 0);
        group->bytes[is_deleted] += reference.root.size;
    }
    return is_file;
}

static int guard_order_files(const void *a, const void *b)
{
    const uint64_t left = *(const uint64_t *)a;
    const uint64_t right = *(const uint64_t *)b;
    return left < right ? -1 : left > right;
}

/* A file whose content is put under another key was renamed. Each put explains one deletion. */
static void guard_discount_renames(struct guard_group *group)
{
    uint32_t puts = 0;
    qsort(group->files, group->files_count, sizeof *group->files, guard_order_files);
    for (uint32_t i = 0; i < group->files_count; i++) {
        puts = i > 0 && group->files[i] >> 1 == group->files[i - 1] >> 1 ? puts : 0;
        if ((group->files[i] & 1) == 0) {
            puts++;
        } else if (puts > 0) {
            puts--;
            group->removed--;
            group->added -= group->added > 0;
        }
    }
}

/* Returns true if `path` is written again after the current range delete. */
static bool guard_put_again(const struct guard_group *group, meshsync_bytes path)
{
    uint32_t low = 0;
    uint32_t high = group->count;
    while (low < high) { /* Find the first item whose path sorts after `path`. */
        const uint32_t middle = low + (high - low) / 2;
        if (msy_bytes_compare(group->items[middle].path, path) <= 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    const struct guard_item *last = low > 0 ? &group->items[low - 1] : NULL;
    return last != NULL && last->what == GUARD_PUTS && last->order > group->cleared &&
           msy_bytes_equal(last->path, path);
}

/* NOLINTBEGIN(readability-non-const-parameter): the type of msy_range_fn. */
static meshsync_status guard_count_leaf(void *user, meshsync_bytes key, struct msy_leaf *leaf,
                                        bool *changed)
/* NOLINTEND(readability-non-const-parameter) */
{
    struct guard_group *group = (struct guard_group *)user;
    const meshsync_bytes path =
        msy_bytes(key.data + MSY_STATE_PREFIX_BYTES, key.len - MSY_STATE_PREFIX_BYTES);
    (void)changed;
    group->removed += !msy_leaf_empty(leaf) && !guard_put_again(group, path) ? 1 : 0;
    return MESHSYNC_OK;
}

static meshsync_status guard_count_erased(struct guard_group *group, const struct guard_item *item)
{
    struct msy_replica *replica = group->replica;
    struct msy_ws_leaf *kept = NULL;
    meshsync_status status = msy_writeset_leaf(&replica->set, item->guard->space,
                                               item->guard->collection, item->path, &kept);
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* Expired values are not counted. The margin allows for a peer whose clock is slightly
     * ahead. */
    const struct msy_leaf *leaf = &kept->leaf;
    status =
        msy_leaf_unexpired(replica->txn, msy_bytes(kept->key, kept->key_len), &leaf,
                           replica->now_ms + replica->clock_ahead_ms_max, &replica->scratch_leaf);
    bool deleted = !msy_leaf_empty(leaf) && leaf->entries_count <= item->kills;
    for (uint32_t i = 0; i < leaf->entries_count && deleted && item->context.data != NULL; i++) {
        deleted = msy_context_has(item->context, leaf->entries[i].lsn, leaf->entries[i].index);
    }
    group->removed += deleted ? 1 : 0;
    if (deleted && leaf->entries_count > 0 && leaf->entries[0].payload.data != NULL) {
        (void)guard_note_file(group, leaf->entries[0].payload, true);
    }
    return status;
}

/* Counts the live entries that the deletes in `group` would remove. */
static meshsync_status guard_count(struct guard_group *group)
{
    meshsync_bytes cleared = {NULL, 0};
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(group->replica->txn);
    for (uint32_t i = 0; i < group->count && status == MESHSYNC_OK; i++) {
        msy_store_release(group->replica->txn, mark);
        const struct guard_item *item = &group->items[i];
        if (cleared.data != NULL && item->path.len >= cleared.len &&
            memcmp(item->path.data, cleared.data, cleared.len) == 0) {
            continue; /* This path was already counted as part of an ancestor's range delete. */
        }
        if (item->what == GUARD_CLEARS) {
            cleared = item->path;
            for (uint32_t k = i; k < group->count && msy_bytes_equal(group->items[k].path, cleared);
                 k++) {
                group->cleared =
                    group->items[k].what == GUARD_CLEARS ? group->items[k].order : group->cleared;
            }
            status = msy_range_each(group->replica, item->guard->space, item->guard->collection,
                                    item->path, guard_count_leaf, group);
        } else if (i + 1 < group->count && msy_bytes_equal(item[1].path, item->path)) {
            continue;
        } else if (item->what == GUARD_ERASES) {
            status = guard_count_erased(group, item);
        } else if (guard_note_file(group, item->payload, false)) {
            struct msy_ws_leaf *kept = NULL;
            status = msy_writeset_leaf(&group->replica->set, item->guard->space,
                                       item->guard->collection, item->path, &kept);
            group->added += status == MESHSYNC_OK && msy_leaf_empty(&kept->leaf);
        }
    }
    guard_discount_renames(group);
    return status;
}

typedef meshsync_status (*guard_group_fn)(struct msy_replica *replica, struct msy_guard *guard,
                                          const struct guard_group *group, void *user);

/* Counts the deletions in each collection and calls `each` with the result. */
static meshsync_status guard_each(struct msy_replica *replica, struct guard_item *items,
                                  uint32_t count, guard_group_fn each, void *user)
{
    meshsync_status status = MESHSYNC_OK;
    qsort(items, count, sizeof *items, guard_order);
    for (uint32_t first = 0; first < count && status == MESHSYNC_OK;) {
        struct guard_group group = {.replica = replica, .items = items + first};
        while (first < count && items[first].guard == group.items[0].guard) {
            first += 1;
            group.count += 1;
        }
        group.files = msy_arena_take(&replica->set.arena, group.count * sizeof *group.files);
        status = group.files != NULL ? guard_count(&group) : MESHSYNC_E_NO_MEMORY;
        if (status == MESHSYNC_OK) {
            status = each(replica, group.items[0].guard, &group, user);
        }
    }
    return status;
}

/* ---- Requests ---- */

/* Fills in *item with the effect of one requested write on a guarded collection. Returns false if
 * the collection has no delete guard. */
static bool guard_item_of(struct msy_replica *replica, struct msy_space_state *space,
                          const struct msy_intent *intent, struct guard_item *item)
{
    *item = (struct guard_item){.path = intent->path,
                                .payload = intent->type == MSY_INTENT_PUT ? intent->payload
                                                                          : msy_bytes(NULL, 0),
                                .kills = UINT32_MAX,
                                .what = GUARD_PUTS};
    if (intent->collection.len == 0) {
        return false;
    }
    item->guard = guard_find(replica, space, intent->collection);
    if (item->guard == NULL) {
        return false;
    }
    const bool whole = item->guard->type == MESHSYNC_SET || item->guard->type == MESHSYNC_MAP;
    if (intent->type == MSY_INTENT_DELETE || intent->type == MSY_INTENT_SET_REMOVE) {
        item->what = GUARD_ERASES;
        if (intent->condition == MESHSYNC_WITH_CONTEXT) {
            item->context = intent->context;
        } else if (whole && intent->type == MSY_INTENT_DELETE) {
            item->what = GUARD_CLEARS;
        }
    }
    return true;
}

/* Sets *removes if the request must be counted: it deletes without `mass`, or may offset recent
 * deletions. Also loads the policies of the collections concerned. */
static meshsync_status guard_removes(struct msy_replica *replica, struct msy_space_state *space,
                                     const struct msy_request *request, bool *removes)
{
    struct msy_intent intent;
    struct msy_reference reference;
    meshsync_bytes last = {NULL, 0};
    meshsync_status status = MESHSYNC_OK;
    size_t position = 0;
    *removes = false;
    while (status == MESHSYNC_OK && msy_request_next(request, &position, &intent)) {
        const bool deletes =
            intent.type == MSY_INTENT_DELETE || intent.type == MSY_INTENT_SET_REMOVE;
        *removes |= deletes && !request->mass;
        if (!msy_bytes_equal(last, intent.collection) &&
            (deletes ||
             (intent.type == MSY_INTENT_PUT && msy_guard_is_file(intent.payload, &reference)))) {
            last = intent.collection;
            status = guard_load_policy(replica, space, last);
            const struct msy_guard *guard = guard_find(replica, space, last);
            *removes |= guard != NULL && guard_recent(guard) > 0;
        }
    }
    return status;
}

static const char *guard_unit(int32_t type)
{
    return type == MESHSYNC_SET ? "elements" : type == MESHSYNC_MAP ? "fields" : "keys";
}

static meshsync_status guard_allow(struct msy_replica *replica, struct msy_guard *guard,
                                   const struct guard_group *group, void *error)
{
    const uint64_t removed = group->removed;
    char before[64] = "";
    uint64_t of = 0;
    guard_pass_time(guard, replica->now_ms / GUARD_MINUTE_MS);
    const uint64_t earlier = guard_recent(guard);
    meshsync_status status = msy_guard_evaluate(replica, guard, removed, earlier, &of);
    guard->asked = removed;
    guard->forgiven = group->added;
    if (status != MESHSYNC_E_REFUSED) {
        return status;
    }
    if (earlier > 0) {
        (void)snprintf(before, sizeof before, ", %llu of them in the last ten minutes",
                       (unsigned long long)earlier);
    }
    const uint64_t gone = removed + earlier;
    return msy_fail_because(
        error, status, MESHSYNC_REASON_DELETE_GUARD,
        "%llu of %llu %s of \"%s\" would be deleted%s; its delete guard allows %llu, "
        "or %llu%%: commit with the option mass to override",
        (unsigned long long)gone, (unsigned long long)of, guard_unit(guard->type), guard->name,
        before, (unsigned long long)guard->keys, (unsigned long long)guard->percent);
}

/* Overriding the guard for files confirms the recent deletions too. Otherwise a folder would go on
 * holding each single deletion after an approval. */
static meshsync_status guard_override(struct msy_replica *replica, struct msy_guard *guard,
                                      const struct guard_group *group, void *user)
{
    const meshsync_status status = guard_allow(replica, guard, group, NULL);
    (void)user;
    guard->asked = 0;
    guard->forgiven += status == MESHSYNC_E_REFUSED && group->files_count > 0 ? UINT32_MAX : 0;
    return status == MESHSYNC_E_REFUSED ? MESHSYNC_OK : status;
}

/* Checks the deletions in the intents of a request against the guards. */
static meshsync_status guard_check_intents(struct msy_replica *replica,
                                           struct msy_space_state *space,
                                           const struct msy_request *request, meshsync_error *error)
{
    struct msy_intent intent;
    size_t position = 0;
    uint32_t count = 0;
    bool removes = false;
    meshsync_status status = guard_removes(replica, space, request, &removes);
    if (status != MESHSYNC_OK || !removes) {
        return status;
    }
    struct guard_item *items = (struct guard_item *)msy_arena_take(
        &replica->set.arena, request->intents_count * sizeof *items);
    if (items == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; msy_request_next(request, &position, &intent); i++) {
        if (guard_item_of(replica, space, &intent, &items[count])) {
            items[count].order = i;
            count += 1;
        }
    }
    return guard_each(replica, items, count, request->mass ? guard_override : guard_allow, error);
}

meshsync_status msy_guard_check(struct msy_replica *replica, struct msy_space_state *space,
                                const struct msy_request *request, meshsync_error *error)
{
    struct msy_removal removal;
    meshsync_status status = guard_refresh(replica, space);
    if (status != MESHSYNC_OK || !space->guarded) {
        return status;
    }
    for (uint32_t i = 0; i < replica->guards_count; i++) {
        replica->guards[i].asked = replica->guards[i].forgiven = 0;
    }
    status = guard_check_intents(replica, space, request, error);
    for (size_t at = 0; at < request->removals.len && status == MESHSYNC_OK; at += sizeof removal) {
        memcpy(&removal, request->removals.data + at, sizeof removal);
        status = guard_load_policy(replica, space, msy_key_name(removal.collection));
        struct msy_guard *guard = guard_find(replica, space, msy_key_name(removal.collection));
        if (status == MESHSYNC_OK && guard != NULL && !request->mass) {
            const struct guard_group group = {.removed = removal.count};
            status = guard_allow(replica, guard, &group, error);
        }
    }
    for (uint32_t i = 0; i < replica->guards_count && status == MESHSYNC_OK; i++) {
        if (replica->guards[i].asked + replica->guards[i].forgiven > 0 && !request->dry_run) {
            guard_add(&replica->guards[i]);
        }
    }
    return status;
}

/* ---- Changes from peers ---- */

struct guard_seen {
    const struct msy_space_state *space;
    const struct msy_change *change;
};

/* Finds the newest change of the space. Call before a peer's deletion is applied: the change then
 * identifies a version at which the deleted values are still readable. */
static meshsync_status guard_last(const struct msy_replica *replica,
                                  const struct msy_space_state *space, struct msy_tip *last)
{
    uint64_t last_lsn = 0;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < space->heads.count && status == MESHSYNC_OK; i++) {
        const struct msy_tip *head = &space->heads.tips[i];
        uint64_t lsn = 0;
        status = msy_history_find(replica->txn, space->number, &head->actor, head->seq, head->hash,
                                  &lsn);
        if (lsn > last_lsn) { /* The newest change has no dependents, so it is a head. */
            *last = *head;
            last_lsn = lsn;
        }
    }
    return status == MESHSYNC_OK ? msy_history_chain(replica->txn, space->number, &last->actor,
                                                     last->seq, &last->actor)
                                 : status;
}

static meshsync_status guard_report(struct msy_replica *replica, const struct msy_guard *guard,
                                    uint64_t removed, uint64_t of, const struct guard_seen *seen)
{
    const struct msy_change_header *header = &seen->change->header;
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_GUARD);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    effect->space = guard->space;
    effect->tip = guard->others_before;
    effect->lsn_first = removed;
    memcpy(effect->collection, guard->name, sizeof effect->collection);
    (void)msy_fail(&effect->error, MESHSYNC_E_REFUSED,
                   "a peer removed %llu of %llu %s of \"%s\": the previous version has them",
                   (unsigned long long)removed, (unsigned long long)of, guard_unit(guard->type),
                   guard->name);
    if (header->seq == 1) {
        memcpy(effect->device, header->device, sizeof effect->device);
        return MESHSYNC_OK;
    }
    return msy_replica_device(replica, guard->space, &header->actor, effect->device);
}

static meshsync_status guard_note(struct msy_replica *replica, struct msy_guard *guard,
                                  const struct guard_group *group, void *user)
{
    const bool has_files = group->bytes[true] > 0 && guard->type == MESHSYNC_REGISTER;
    const uint64_t added = has_files ? group->added : 0;
    const uint64_t removed = group->removed > added ? group->removed - added : 0;
    const struct guard_seen *seen = (const struct guard_seen *)user;
    const uint64_t ms = msy_hlc_ms(seen->change->header.hlc);
    const uint64_t from_ms = guard->others_from_ms;
    uint64_t of = 0;
    meshsync_status status = MESHSYNC_OK;
    if (removed == 0 || ms + GUARD_OLD_MS < replica->now_ms) {
        return MESHSYNC_OK; /* Ignore old deletions, because a joining node receives every deletion
                               ever made. */
    }
    if (ms > from_ms + GUARD_WINDOW_MS || ms + GUARD_WINDOW_MS < from_ms) {
        guard->others_from_ms = ms;
        guard->others_removed = guard->others_bytes = 0;
        guard->others_reported = false;
        status = guard_last(replica, seen->space, &guard->others_before);
    }
    if (status == MESHSYNC_OK && !guard->others_reported) {
        status = has_files
                     ? msy_guard_evaluate_files(replica, guard, group->bytes, removed, &of)
                     : msy_guard_evaluate(replica, guard, removed, guard->others_removed, &of);
    }
    guard->others_removed += removed;
    if (status != MESHSYNC_E_REFUSED) {
        return status;
    }
    guard->others_reported = true; /* Report only once per ten-minute window. */
    return guard_report(replica, guard, guard->others_removed, of, seen);
}

/* Like guard_item_of(), but for an op of a received change. */
static bool guard_item_of_op(struct msy_replica *replica, struct msy_space_state *space,
                             const struct msy_change *change, uint32_t index,
                             struct guard_item *item)
{
    const struct msy_op *op = &change->ops[index];
    const meshsync_bytes name = change->collections[op->collection];
    *item = (struct guard_item){.guard = guard_find(replica, space, name),
                                .path = op->path,
                                .payload = op->payload,
                                .kills = UINT32_MAX,
                                .order = index,
                                .what = GUARD_PUTS};
    if (op->kind == MSY_OP_CLEAR) {
        item->what = GUARD_CLEARS;
    } else if (op->kind == MSY_OP_RESET) {
        item->what = GUARD_ERASES;
    } else if (op->kind == MSY_OP_ERASE) {
        item->what = GUARD_ERASES;
        item->kills = op->kills_count;
    }
    return item->guard != NULL && op->form == MSY_OP_INTACT;
}

meshsync_status msy_guard_observe(struct msy_replica *replica, struct msy_space_state *space,
                                  const struct msy_change *change)
{
    struct guard_seen seen = {.space = space, .change = change};
    uint32_t count = 0;
    bool removes = false;
    meshsync_status status = guard_refresh(replica, space);
    if (status != MESHSYNC_OK || !space->guarded || space->row.joining) {
        return status;
    }
    for (uint32_t i = 0; i < change->ops_count && !removes; i++) {
        const uint32_t kind = change->ops[i].kind;
        removes = kind == MSY_OP_ERASE || kind == MSY_OP_CLEAR || kind == MSY_OP_RESET;
    }
    for (uint32_t i = 0; i < change->collections_count && removes && status == MESHSYNC_OK; i++) {
        status = guard_load_policy(replica, space, change->collections[i]);
    }
    if (status != MESHSYNC_OK || !removes) {
        return status;
    }
    struct guard_item *items =
        (struct guard_item *)msy_arena_take(&replica->set.arena, change->ops_count * sizeof *items);
    if (items == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < change->ops_count; i++) {
        count += guard_item_of_op(replica, space, change, i, &items[count]) ? 1 : 0;
    }
    return guard_each(replica, items, count, guard_note, &seen);
}
