/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table of handles. It only grows. A handle consists of the number of its place, a count of the
 * place's earlier uses, and a last bit that is never set in an object's address. There is no lock,
 * because a process may fork while another thread runs this code, and the child may then open a
 * node.
 */
#include "node/handle.h"

#include <stdatomic.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/limits.h"

enum {
    HANDLE_PLACE_BITS = 20, /* The other bits count the uses of a place, at least 2^11. */
    HANDLE_CHUNK_PLACES = 1024,
    HANDLE_CHUNKS_MAX = MSY_HANDLES_MAX / HANDLE_CHUNK_PLACES
};
_Static_assert(MSY_HANDLES_MAX == 1u << HANDLE_PLACE_BITS, "every place has a number");

struct handle_place {
    _Atomic bool taken;
    _Atomic bool with_node; /* Why the last handle ended. */
    _Atomic uintptr_t live; /* The handle, while it is valid. */
    _Atomic uintptr_t last; /* The place's last handle. */
    _Atomic(void *) object; /* Lent. */
    _Atomic int kind;       /* Kind of the last handle. */
};

static _Atomic(struct handle_place *) handle_chunks[HANDLE_CHUNKS_MAX]; /* Never freed. */
static _Atomic uint32_t handle_places;                                  /* Places in all chunks. */
static _Atomic uint32_t handle_count;                                   /* Places in use. */
static _Atomic uint32_t handle_next; /* Where to search first, to reuse places late. */

static const char *handle_name(int kind)
{
    static const char *const names[] = {"handle",   "node",    "space", "transaction",
                                        "snapshot", "scan",    "feed",  "watch",
                                        "queue",    "history", "diff"};
    return names[kind];
}

/* Adds a chunk, if no other thread does it first. False: no memory, or the table is full. */
static bool handle_grow(uint32_t places)
{
    struct msy_alloc alloc; /* Not the allocator of a node, because handles outlive their node. */
    uint32_t chunk = places / HANDLE_CHUNK_PLACES;
    struct handle_place *none = NULL;
    if (chunk >= HANDLE_CHUNKS_MAX) {
        return false;
    }
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct handle_place *made = msy_new_array(&alloc, HANDLE_CHUNK_PLACES, sizeof *made);
    if (made != NULL && !atomic_compare_exchange_strong(&handle_chunks[chunk], &none, made)) {
        msy_free(&alloc, made, HANDLE_CHUNK_PLACES * sizeof *made);
    }
    bool there = atomic_load(&handle_chunks[chunk]) != NULL;
    if (there) {
        (void)atomic_compare_exchange_strong(&handle_places, &places, places + HANDLE_CHUNK_PLACES);
    }
    return there;
}

static inline struct handle_place *handle_place(uint32_t at)
{
    return &atomic_load(&handle_chunks[at / HANDLE_CHUNK_PLACES])[at % HANDLE_CHUNK_PLACES];
}

void *msy_handle_new(enum msy_handle_kind kind, void *object)
{
    /* Keep half of the places free, so that the search is short. Only a table of full size may fill
     * up. */
    uint32_t count = atomic_fetch_add(&handle_count, 1) + 1;
    uint32_t places = atomic_load(&handle_places);
    while (count > places / 2 && handle_grow(places)) {
        places = atomic_load(&handle_places);
    }
    if (count > places) {
        (void)atomic_fetch_sub(&handle_count, 1);
        return NULL;
    }
    for (;;) { /* Ends, because handle_count never exceeds the number of places. */
        uint32_t at = atomic_fetch_add(&handle_next, 1) % places;
        struct handle_place *place = handle_place(at);
        if (atomic_load(&place->taken) || atomic_exchange(&place->taken, true)) {
            continue;
        }
        uintptr_t uses = (atomic_load(&place->last) >> (HANDLE_PLACE_BITS + 1)) + 1;
        uintptr_t value = uses << (HANDLE_PLACE_BITS + 1) | (uintptr_t)at << 1 | 1;
        atomic_store(&place->kind, (int)kind);
        atomic_store(&place->object, object);
        atomic_store(&place->last, value);
        atomic_store(&place->live, value);
        return (void *)value;
    }
}

/* Finds the place of a handle, or NULL. */
static inline struct handle_place *handle_find(uintptr_t value)
{
    uint32_t at = (uint32_t)(value >> 1) & ((1u << HANDLE_PLACE_BITS) - 1);
    return (value & 1) != 0 && at < atomic_load_explicit(&handle_places, memory_order_relaxed)
               ? handle_place(at)
               : NULL;
}

void msy_handle_end(void *handle, bool with_node)
{
    uintptr_t value = (uintptr_t)handle;
    struct handle_place *place = handle_find(value);
    if (place != NULL && atomic_compare_exchange_strong(&place->live, &value, 0)) {
        atomic_store(&place->with_node, with_node);
        atomic_store(&place->taken, false);
        (void)atomic_fetch_sub(&handle_count, 1);
    }
}

static meshsync_status handle_refuse(uintptr_t value, const struct handle_place *place,
                                     enum msy_handle_kind kind, meshsync_error *error)
{
    const char *name = handle_name((int)kind);
    uintptr_t last = place == NULL ? 0 : atomic_load(&place->last);
    if (value == 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "%s is NULL", name);
    }
    if (last >> (HANDLE_PLACE_BITS + 1) < value >> (HANDLE_PLACE_BITS + 1) || last == 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "this is no %s, and never was one", name);
    }
    if (last == value && atomic_load(&place->kind) != (int)kind) {
        return msy_fail(error, MESHSYNC_E_INVALID, "this is no %s but a %s", name,
                        handle_name(atomic_load(&place->kind)));
    }
    if (kind == MSY_HANDLE_NODE) {
        return msy_fail(error, MESHSYNC_E_CANCELLED, "this node was closed");
    }
    /* The table knows only why the last handle of a place ended. Spaces always end with their
     * node. */
    bool with_node = kind == MSY_HANDLE_SPACE || (last == value && atomic_load(&place->with_node));
    if (with_node) {
        return msy_fail(error, MESHSYNC_E_CANCELLED, "the node of this %s was closed", name);
    }
    return kind == MSY_HANDLE_TXN
               ? msy_fail(error, MESHSYNC_E_STATE, "this transaction was committed or aborted")
               : msy_fail(error, MESHSYNC_E_CANCELLED, "this %s was closed", name);
}

void *msy_handle_get(const void *handle, enum msy_handle_kind kind, meshsync_status *status,
                     meshsync_error *error)
{
    uintptr_t value = (uintptr_t)handle;
    const struct handle_place *place = handle_find(value);
    if (place != NULL && atomic_load_explicit(&place->live, memory_order_acquire) == value &&
        atomic_load_explicit(&place->kind, memory_order_relaxed) == (int)kind) {
        *status = MESHSYNC_OK;
        return atomic_load_explicit(&place->object, memory_order_relaxed);
    }
    *status = handle_refuse(value, place, kind, error);
    return NULL;
}
