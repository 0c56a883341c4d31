/* SPDX-License-Identifier: Apache-2.0 */
/* A process-wide cache of bounds. An entry describes a committed state, and the change feed brings
 * it up to date. The cache affects only speed, so any failure just discards the entry. */
#include "ml/text/bounds.h"

#include <sodium.h>
#include <stdatomic.h>
#include <string.h>
#include <time.h>

enum {
    BOUNDS_LISTS_MAX = 128,
    BOUNDS_COST_NS_MIN = 100000, /* Below this, reading the feed would save little. */
    /* An entry lasts this many times as long as its scan took, which spends 1% of the time on
     * scans. They find values that appeared without an event, as after a repair. */
    BOUNDS_LIFETIME_FACTOR = 100
};

static struct msy_bounds bounds_cache[BOUNDS_LISTS_MAX];
/* The narrower range that the last transaction saw, without the items that it had removed. */
static struct msy_position bounds_seen[BOUNDS_LISTS_MAX][2];
/* No thread waits for an entry, so a fork() cannot cause a deadlock. */
static atomic_bool bounds_busy[BOUNDS_LISTS_MAX];
static _Atomic uint64_t bounds_owners[BOUNDS_LISTS_MAX]; /* The start of each entry's id. */
static atomic_uint bounds_next;

static uint64_t bounds_now_ns(void)
{
    struct timespec now = {0};
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

void msy_bounds_clear(struct msy_bounds *bounds)
{
    bounds->low.len = 1;
    bounds->low.bytes[0] = UINT8_MAX;
    bounds->high.len = 0;
}

bool msy_bounds_are_unlimited(const struct msy_bounds *bounds)
{
    return bounds->low.len == 0 && bounds->high.len > 0 && bounds->high.bytes[0] == UINT8_MAX;
}

void msy_bounds_include(struct msy_bounds *bounds, meshsync_bytes position)
{
    if (msy_bytes_compare(position, msy_position_bytes(&bounds->low)) < 0) {
        memcpy(bounds->low.bytes, position.data, position.len);
        bounds->low.len = position.len;
    }
    if (msy_bytes_compare(position, msy_position_bytes(&bounds->high)) > 0) {
        memcpy(bounds->high.bytes, position.data, position.len);
        bounds->high.len = position.len;
    }
}

/* Gets the field that a path names, which is empty for the key. Returns false for another key. */
static bool bounds_field(const struct msy_sequence *sequence, meshsync_bytes path, uint8_t *part,
                         meshsync_bytes *field)
{
    size_t len = 0;
    if (path.len == 0 || meshsync_entry_part(path, 0, part, &len) != MESHSYNC_OK ||
        !msy_bytes_equal(msy_bytes(part, len), sequence->key)) {
        return false;
    }
    const bool found = meshsync_entry_part(path, 1, part, &len) == MESHSYNC_OK;
    *field = msy_bytes(part, found ? len : 0);
    return true;
}

static void bounds_include_paths(const struct msy_sequence *sequence, struct msy_bounds *bounds,
                                 meshsync_bytes first, meshsync_bytes last)
{
    uint8_t parts[2][MESHSYNC_PATH_BYTES_MAX];
    if (!bounds_field(sequence, first, parts[0], &first) ||
        !bounds_field(sequence, last, parts[1], &last)) {
        return;
    }
    if (sequence->widen != NULL) {
        sequence->widen(sequence->moves, bounds, first, last);
    } else {
        msy_bounds_include(bounds, first);
        msy_bounds_include(bounds, last);
    }
}

/* The snapshot and the committed state differ only within the uncommitted writes. */
static void bounds_include_uncommitted(const struct msy_sequence *sequence,
                                       const meshsync_basis *basis, struct msy_bounds *bounds)
{
    bounds_include_paths(sequence, bounds, msy_bytes(basis->first, basis->first_len),
                         msy_bytes(basis->last, basis->last_len));
}

static bool bounds_follow_txn(const struct msy_sequence *sequence, struct msy_bounds *bounds)
{
    const meshsync_path path = {&sequence->key, 1};
    meshsync_basis later = {.size = sizeof later, .since = bounds->writes_bytes};
    if (meshsync_snapshot_basis(sequence->snapshot, sequence->collection, &path, &later, NULL) !=
        MESHSYNC_OK) {
        return false;
    }
    bounds_include_uncommitted(sequence, &later, bounds);
    return true;
}

/* Gives up when a scan would have been faster. */
static bool bounds_catch_up(const struct msy_sequence *sequence, struct msy_bounds *bounds)
{
    const meshsync_feed_options options = {
        .size = sizeof options, .from = bounds->cursor, .control = 1};
    const uint64_t deadline_ns = bounds_now_ns() + bounds->cost_ns;
    meshsync_feed *feed = NULL;
    meshsync_event event = {.size = sizeof event};
    meshsync_status status = meshsync_feed_open(sequence->basis.space, &options, &feed, NULL);
    while (status == MESHSYNC_OK &&
           (status = meshsync_feed_next(feed, 0, &event, NULL)) == MESHSYNC_OK) {
        /* An access decision can make old values visible again. */
        if (event.type > MESHSYNC_EVENT_CLEAR || bounds_now_ns() > deadline_ns) {
            break;
        }
        if (strcmp(event.collection, sequence->collection) == 0) {
            bounds_include_paths(sequence, bounds, event.key, event.key);
        }
    }
    meshsync_feed_close(feed);
    return status == MESHSYNC_E_TIMEOUT || status == MESHSYNC_E_END;
}

static size_t bounds_find(const uint8_t *id)
{
    const uint64_t owner = msy_get_be64(id);
    size_t i = 0;
    while (i < BOUNDS_LISTS_MAX && atomic_load(&bounds_owners[i]) != owner) {
        i++;
    }
    return i;
}

static bool bounds_apply_to(const struct msy_sequence *sequence)
{
    return sequence->kind == MSY_POSITION_LIST && sequence->basis.lsn != 0;
}

static bool bounds_recall(const struct msy_sequence *sequence, struct msy_bounds *bounds)
{
    const uintptr_t space = (uintptr_t)sequence->basis.space + (sequence->widen != NULL);
    crypto_generichash_state hash;
    (void)crypto_generichash_init(&hash, NULL, 0, sizeof bounds->id);
    (void)crypto_generichash_update(&hash, (const uint8_t *)&space, sizeof space);
    (void)crypto_generichash_update(&hash, (const uint8_t *)sequence->collection,
                                    strlen(sequence->collection) + 1);
    (void)crypto_generichash_update(&hash, sequence->key.data, sequence->key.len);
    (void)crypto_generichash_final(&hash, bounds->id, sizeof bounds->id);
    const size_t i = bounds_find(bounds->id);
    if (i == BOUNDS_LISTS_MAX || atomic_exchange(&bounds_busy[i], true)) {
        return false;
    }
    const bool found = memcmp(bounds_cache[i].id, bounds->id, sizeof bounds->id) == 0;
    const bool same = found && sequence->basis.writes > 0 &&
                      bounds_cache[i].snapshot == (uintptr_t)sequence->snapshot &&
                      bounds_cache[i].lsn == sequence->basis.lsn;
    if (found) {
        *bounds = bounds_cache[i];
    }
    if (same) {
        bounds->low = bounds_seen[i][0];
        bounds->high = bounds_seen[i][1];
    }
    atomic_store(&bounds_busy[i], false);
    if (same || !found) {
        return same && bounds_follow_txn(sequence, bounds);
    }
    bounds_include_uncommitted(sequence, &sequence->basis, bounds);
    return bounds->lsn <= sequence->basis.lsn &&
           bounds_now_ns() - bounds->started_ns < bounds->cost_ns * BOUNDS_LIFETIME_FACTOR &&
           bounds_catch_up(sequence, bounds);
}

void msy_bounds_get(const struct msy_sequence *sequence, struct msy_bounds *bounds)
{
    if (!bounds_apply_to(sequence) || !bounds_recall(sequence, bounds)) {
        bounds->low.len = 0;
        bounds->high.len = 1;
        bounds->high.bytes[0] = UINT8_MAX;
        bounds->cost_ns = 0;
        bounds->started_ns = bounds_now_ns();
    }
    bounds->used_ns = bounds_now_ns();
}

bool msy_bounds_keep(const struct msy_sequence *sequence, struct msy_bounds *bounds)
{
    const uint64_t cost_ns = bounds_now_ns() - bounds->used_ns;
    bounds->cost_ns = cost_ns > bounds->cost_ns ? cost_ns : bounds->cost_ns;
    bounds->lsn = sequence->basis.lsn;
    if (!bounds_apply_to(sequence) || bounds->cost_ns < BOUNDS_COST_NS_MIN ||
        meshsync_snapshot_cursor(sequence->snapshot, &bounds->cursor, NULL) != MESHSYNC_OK) {
        return false;
    }
    bounds->snapshot = (uintptr_t)sequence->snapshot;
    bounds->writes_bytes = sequence->basis.writes_bytes;
    size_t i = bounds_find(bounds->id);
    i = i < BOUNDS_LISTS_MAX ? i : atomic_fetch_add(&bounds_next, 1) % BOUNDS_LISTS_MAX;
    if (!atomic_exchange(&bounds_busy[i], true)) {
        bounds_seen[i][0] = bounds->low;
        bounds_seen[i][1] = bounds->high;
        bounds_include_uncommitted(sequence, &sequence->basis, bounds);
        bounds_cache[i] = *bounds;
        atomic_store(&bounds_owners[i], msy_get_be64(bounds->id));
        atomic_store(&bounds_busy[i], false);
    }
    return true;
}
