/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The process-wide handle table, which only grows. A handle consists of a slot number, the slot's
 * generation count, and a lowest bit that is always 1. That bit distinguishes a handle from an
 * object's address.
 *
 * The table is lock-free so that it survives fork(). A lock that another thread held during the
 * fork would stay locked in the child process.
 */
#include "node/handle_table.h"

#include <stdatomic.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/limits.h"

/* Maximum number of open handles (nodes, spaces, transactions and so on) in one process. */
#define MSY_HANDLES_MAX (1u << 20)

enum {
    HANDLE_SLOT_BITS = 20, /* Bits for the slot number. The higher bits, at least 11, hold the
                              generation count. */
    HANDLE_CHUNK_SLOTS = 1024,
    HANDLE_CHUNKS_MAX = MSY_HANDLES_MAX / HANDLE_CHUNK_SLOTS
};
_Static_assert(MSY_HANDLES_MAX == 1u << HANDLE_SLOT_BITS, "every slot has a number");

struct handle_slot {
    _Atomic bool taken;
    _Atomic bool with_node; /* True if the slot's most recent handle became invalid because its node
                               was closed. */
    _Atomic uintptr_t live; /* The handle while it is valid, otherwise 0. */
    _Atomic uintptr_t last; /* The slot's most recent handle. */
    _Atomic(void *) object; /* Borrowed. */
    _Atomic int kind;       /* Kind of the last handle. */
};

static _Atomic(struct handle_slot *) handle_chunks[HANDLE_CHUNKS_MAX]; /* Never freed. */
static _Atomic uint32_t handle_slots;                                  /* Number of slots in all
                                                                          chunks. */
static _Atomic uint32_t handle_count;                                  /* Number of slots in use. */
static _Atomic uint32_t handle_next; /* Slot at which the next search starts. It advances steadily,
                                        so that freed slots are not reused soon. */

static const char *handle_name(int kind)
{
    static const char *const names[] = {"handle", "node",  "space",   "transaction",   "snapshot",
                                        "scan",   "feed",  "watch",   "queue",         "history",
                                        "diff",   "table", "content", "content writer"};
    return names[kind];
}

/* Grows the table by one chunk of slots, unless another thread does so first. Returns false if
 * memory ran out or the table has reached its maximum size. */
static bool handle_grow(uint32_t slots)
{
    struct msy_alloc alloc; /* The table outlives all nodes, so it cannot use a node's allocator. */
    uint32_t chunk = slots / HANDLE_CHUNK_SLOTS;
    struct handle_slot *none = NULL;
    if (chunk >= HANDLE_CHUNKS_MAX) {
        return false;
    }
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct handle_slot *made = msy_new_array(&alloc, HANDLE_CHUNK_SLOTS, sizeof *made);
    if (made != NULL && !atomic_compare_exchange_strong(&handle_chunks[chunk], &none, made)) {
        msy_free(&alloc, made, HANDLE_CHUNK_SLOTS * sizeof *made);
    }
    bool there = atomic_load(&handle_chunks[chunk]) != NULL;
    if (there) {
        (void)atomic_compare_exchange_strong(&handle_slots, &slots, slots + HANDLE_CHUNK_SLOTS);
    }
    return there;
}

static inline struct handle_slot *handle_slot(uint32_t at)
{
    return &atomic_load(&handle_chunks[at / HANDLE_CHUNK_SLOTS])[at % HANDLE_CHUNK_SLOTS];
}

void *msy_handle_new(enum msy_handle_kind kind, void *object)
{
    /* Grow the table to keep half of its slots free, so that a free slot is found quickly. At its
     * maximum size the table may fill up. */
    uint32_t count = atomic_fetch_add(&handle_count, 1) + 1;
    uint32_t slots = atomic_load(&handle_slots);
    while (count > slots / 2 && handle_grow(slots)) {
        slots = atomic_load(&handle_slots);
    }
    if (count > slots) {
        (void)atomic_fetch_sub(&handle_count, 1);
        return NULL;
    }
    for (;;) { /* Terminates because handle_count never exceeds the number of slots. */
        uint32_t at = atomic_fetch_add(&handle_next, 1) % slots;
        struct handle_slot *slot = handle_slot(at);
        if (atomic_load(&slot->taken) || atomic_exchange(&slot->taken, true)) {
            continue;
        }
        uintptr_t uses = (atomic_load(&slot->last) >> (HANDLE_SLOT_BITS + 1)) + 1;
        uintptr_t value = uses << (HANDLE_SLOT_BITS + 1) | (uintptr_t)at << 1 | 1;
        atomic_store(&slot->kind, (int)kind);
        atomic_store(&slot->object, object);
        atomic_store(&slot->last, value);
        atomic_store(&slot->live, value);
        return (void *)value;
    }
}

/* Returns the slot of a handle, or NULL if the value cannot be a handle. */
static inline struct handle_slot *handle_find(uintptr_t value)
{
    uint32_t at = (uint32_t)(value >> 1) & ((1u << HANDLE_SLOT_BITS) - 1);
    return (value & 1) != 0 && at < atomic_load_explicit(&handle_slots, memory_order_acquire)
               ? handle_slot(at)
               : NULL;
}

void msy_handle_end(void *handle, bool with_node)
{
    uintptr_t value = (uintptr_t)handle;
    struct handle_slot *slot = handle_find(value);
    if (slot != NULL && atomic_compare_exchange_strong(&slot->live, &value, 0)) {
        atomic_store(&slot->with_node, with_node);
        atomic_store(&slot->taken, false);
        (void)atomic_fetch_sub(&handle_count, 1);
    }
}

static meshsync_status handle_refuse(uintptr_t value, const struct handle_slot *slot,
                                     enum msy_handle_kind kind, meshsync_error *error)
{
    const char *name = handle_name((int)kind);
    uintptr_t last = slot == NULL ? 0 : atomic_load(&slot->last);
    if (value == 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "%s is NULL", name);
    }
    if (last >> (HANDLE_SLOT_BITS + 1) < value >> (HANDLE_SLOT_BITS + 1) || last == 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "invalid %s handle", name);
    }
    if (last == value && atomic_load(&slot->kind) != (int)kind) {
        return msy_fail(error, MESHSYNC_E_INVALID, "expected a %s handle, got a %s", name,
                        handle_name(atomic_load(&slot->kind)));
    }
    if (kind == MSY_HANDLE_NODE) {
        return msy_fail(error, MESHSYNC_E_CANCELLED, "this node was closed");
    }
    /* Determine whether the handle became invalid because its node was closed. That is always so
     * for a space handle. For other kinds, it is known only if the slot has not been reused. */
    bool with_node = kind == MSY_HANDLE_SPACE || (last == value && atomic_load(&slot->with_node));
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
    const struct handle_slot *slot = handle_find(value);
    if (slot != NULL && atomic_load_explicit(&slot->live, memory_order_acquire) == value &&
        atomic_load_explicit(&slot->kind, memory_order_relaxed) == (int)kind) {
        *status = MESHSYNC_OK;
        return atomic_load_explicit(&slot->object, memory_order_relaxed);
    }
    *status = handle_refuse(value, slot, kind, error);
    return NULL;
}
