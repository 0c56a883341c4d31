/* SPDX-License-Identifier: Apache-2.0 */
/* Counts only as much of a collection as a delete guard needs for its decision. */
#include "replica/delete_limit.h"

#include "replica/leaf_range.h"
#include "wire/value.h"

enum { GUARD_DEFAULT_KEYS = 100, GUARD_DEFAULT_PERCENT = 50 }; /* What a synced folder sets. */

struct guard_scan {
    uint64_t found, enough;
};

/* NOLINTBEGIN(readability-non-const-parameter): the type of msy_range_fn. */
static meshsync_status guard_scan_leaf(void *user, meshsync_bytes key, struct msy_leaf *leaf,
                                       bool *changed)
/* NOLINTEND(readability-non-const-parameter) */
{
    struct guard_scan *scan = (struct guard_scan *)user;
    (void)key;
    (void)changed;
    scan->found += msy_leaf_empty(leaf) ? 0 : 1;
    return scan->found < scan->enough ? MESHSYNC_OK : MESHSYNC_E_END;
}

/* Counts the live entries of the collection, and may stop early after finding `enough` entries. For
 * registers and sets, the count comes from the digest. For other types, the scan continues to twice
 * `enough`, so that the next deletions need no scan. */
static meshsync_status guard_live(struct msy_replica *replica, struct msy_guard *guard,
                                  uint64_t enough, uint64_t *live)
{
    struct msy_ws_digest *digest = NULL;
    struct guard_scan scan = {.enough = 2 * enough};
    meshsync_status status = MESHSYNC_OK;
    if (guard->type == MESHSYNC_REGISTER || guard->type == MESHSYNC_SET) {
        status = msy_writeset_digest(&replica->set, guard->space, guard->collection, &digest);
        *live = status == MESHSYNC_OK ? digest->entries : 0;
        return status;
    }
    if (guard->live_known < enough) {
        status = msy_range_each(replica, guard->space, guard->collection, msy_bytes(NULL, 0),
                                guard_scan_leaf, &scan);
        guard->live_known = scan.found;
    }
    *live = guard->live_known;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_guard_evaluate(struct msy_replica *replica, struct msy_guard *guard,
                                   uint64_t count, uint64_t earlier, uint64_t *of)
{
    const uint64_t all = count + earlier;
    uint64_t live = 0;
    *of = 0;
    if (count == 0 || all <= guard->keys) {
        return MESHSYNC_OK;
    }
    /* The deletions are within the percentage limit if the collection originally had at least this
     * many entries. */
    const uint64_t needed =
        guard->percent > 0 ? (all * 100 + guard->percent - 1) / guard->percent : UINT64_MAX / 4;
    meshsync_status status = guard_live(replica, guard, needed - earlier, &live);
    if (status != MESHSYNC_OK || live + earlier >= needed) {
        return status;
    }
    *of = live + earlier > all ? live + earlier : all;
    return MESHSYNC_E_REFUSED;
}

bool msy_guard_is_file(meshsync_bytes payload, struct msy_reference *reference)
{
    meshsync_value value = {.type = MESHSYNC_VALUE_NIL};
    if (payload.len > 0) {
        (void)msy_value_decode_timed(payload, &value);
    }
    return value.type == MESHSYNC_VALUE_CONTENT && msy_reference_decode(value.bytes, reference);
}

/* NOLINTBEGIN(readability-non-const-parameter): the type of msy_range_fn. */
static meshsync_status guard_scan_bytes(void *user, meshsync_bytes key, struct msy_leaf *leaf,
                                        bool *changed)
/* NOLINTEND(readability-non-const-parameter) */
{
    struct guard_scan *scan = (struct guard_scan *)user;
    struct msy_reference reference;
    (void)key;
    (void)changed;
    if (leaf->entries_count > 0 && leaf->entries[0].payload.data != NULL &&
        msy_guard_is_file(leaf->entries[0].payload, &reference)) {
        scan->found += reference.root.size;
    }
    return scan->found < scan->enough ? MESHSYNC_OK : MESHSYNC_E_END;
}

meshsync_status msy_guard_evaluate_files(struct msy_replica *replica, struct msy_guard *guard,
                                         const uint64_t bytes[2], uint64_t removed, uint64_t *of)
{
    uint64_t live = 0;
    meshsync_status status = guard_live(replica, guard, 0, &live);
    if (guard->others_removed > 0 && live > guard->others_live) {
        const uint64_t added = live - guard->others_live;
        const uint64_t left = guard->others_removed > added ? guard->others_removed - added : 0;
        guard->others_bytes = guard->others_bytes / guard->others_removed * left;
        guard->others_removed = left;
    }
    guard->others_live = live - removed;
    guard->others_bytes += bytes[true];
    if (status == MESHSYNC_OK) {
        status = msy_guard_evaluate(replica, guard, removed, guard->others_removed, of);
    }
    if (status != MESHSYNC_E_REFUSED || guard->keys != GUARD_DEFAULT_KEYS ||
        guard->percent != GUARD_DEFAULT_PERCENT) {
        return status;
    }
    struct guard_scan scan = {bytes[false],
                              bytes[true] + guard->others_bytes - guard->others_bytes / 10};
    status = msy_range_each(replica, guard->space, guard->collection, msy_bytes(NULL, 0),
                            guard_scan_bytes, &scan);
    if (status == MESHSYNC_E_END) {
        guard->others_from_ms = 0; /* A new window spares the next deletions this scan. */
        return MESHSYNC_OK;
    }
    return status == MESHSYNC_OK ? MESHSYNC_E_REFUSED : status;
}
