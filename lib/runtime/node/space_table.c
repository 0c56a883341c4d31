/* SPDX-License-Identifier: Apache-2.0 */
/* Maintains the node's table of space objects, and gives threads locked access to the cached
 * permissions. */
#include "node/space_table.h"

#include <string.h>

#include "base/dynamic_array.h"
#include "log/log.h"
#include "node/common.h"
#include "secure/crypto.h"
#include "state/state.h"

meshsync_status msy_spaces_init(struct msy_spaces *spaces)
{
    memset(spaces, 0, sizeof *spaces);
    if (pthread_mutex_init(&spaces->lock, NULL) != 0) {
        return MESHSYNC_E_RESOURCE;
    }
    if (pthread_mutex_init(&spaces->perms_lock, NULL) != 0) {
        (void)pthread_mutex_destroy(&spaces->lock);
        return MESHSYNC_E_RESOURCE;
    }
    return MESHSYNC_OK;
}

void msy_spaces_fini(struct msy_spaces *spaces, struct msy_alloc *alloc)
{
    for (uint32_t i = 0; i < spaces->count; i++) {
        msy_handle_end(spaces->items[i]->handle, true);
        msy_free(alloc, spaces->items[i], sizeof *spaces->items[i]);
    }
    msy_free(alloc, spaces->items, spaces->cap * sizeof(struct meshsync_space *));
    msy_perms_cache_fini(&spaces->perms_cache);
    (void)pthread_mutex_destroy(&spaces->perms_lock);
    (void)pthread_mutex_destroy(&spaces->lock);
}

meshsync_status msy_spaces_may(meshsync_node *node, struct msy_store_txn *txn, uint32_t number,
                               const uint8_t device[32], struct msy_access *access)
{
    struct msy_spaces *spaces = &node->spaces;
    (void)pthread_mutex_lock(&spaces->perms_lock);
    spaces->perms_cache.alloc = &node->alloc;
    meshsync_status status = msy_perms_cache_may(&spaces->perms_cache, txn, number, device, access);
    (void)pthread_mutex_unlock(&spaces->perms_lock);
    return status;
}

meshsync_status msy_spaces_copy_perms(meshsync_node *node, struct msy_store_txn *txn,
                                      uint32_t number, struct msy_perms **perms)
{
    struct msy_spaces *spaces = &node->spaces;
    (void)pthread_mutex_lock(&spaces->perms_lock);
    spaces->perms_cache.alloc = &node->alloc;
    meshsync_status status = msy_perms_cache_copy(&spaces->perms_cache, txn, number, perms);
    (void)pthread_mutex_unlock(&spaces->perms_lock);
    return status;
}

meshsync_status msy_spaces_borrow_perms(meshsync_node *node, struct msy_store_txn *txn,
                                        uint32_t number, struct msy_perms **perms)
{
    struct msy_spaces *spaces = &node->spaces;
    (void)pthread_mutex_lock(&spaces->perms_lock);
    spaces->perms_cache.alloc = &node->alloc;
    return msy_perms_cache_get(&spaces->perms_cache, txn, number, perms);
}

void msy_spaces_return_perms(meshsync_node *node)
{
    (void)pthread_mutex_unlock(&node->spaces.perms_lock);
}

/* Returns the index of the first entry whose number is at least `number`. */
static uint32_t spaces_place(const struct msy_spaces *spaces, uint32_t number)
{
    uint32_t low = 0;
    for (uint32_t high = spaces->count; low < high;) {
        const uint32_t middle = low + (high - low) / 2;
        if (spaces->items[middle]->number < number) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static meshsync_space *spaces_find(const struct msy_spaces *spaces, uint32_t number)
{
    const uint32_t at = spaces_place(spaces, number);
    return at < spaces->count && spaces->items[at]->number == number ? spaces->items[at] : NULL;
}

static meshsync_status spaces_add(meshsync_node *node, struct msy_store_txn *txn, uint32_t number,
                                  const struct msy_space_row_descriptor *row)
{
    struct msy_spaces *spaces = &node->spaces;
    struct msy_history_gap gap;
    const meshsync_status status = msy_gap_read(txn, row->id, &gap);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!msy_array_grow(&node->alloc, &spaces->items, &spaces->cap, spaces->count + 1,
                        sizeof *spaces->items)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_space *space = (meshsync_space *)msy_new(&node->alloc, sizeof *space);
    if (space == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    space->handle = msy_handle_new(MSY_HANDLE_SPACE, space);
    if (space->handle == NULL) {
        msy_free(&node->alloc, space, sizeof *space);
        return MESHSYNC_E_NO_MEMORY;
    }
    space->node = node;
    space->number = number;
    space->local = row->local;
    memcpy(space->id, row->id, sizeof space->id);
    memcpy(space->name, row->name, sizeof space->name);
    const bool earlier = !row->joining && row->created_lsn <= spaces->lsn_opened;
    atomic_store(&space->synced,
                 gap.cause != MESHSYNC_GAP_NONE && !row->detached
                     ? !row->joining && (gap.flags & MSY_GAP_HAS_DATA) != 0
                     : earlier || memcmp(row->founder, node->id, sizeof row->founder) == 0);
    const uint32_t at = spaces_place(spaces, number);
    memmove(&spaces->items[at + 1], &spaces->items[at],
            (spaces->count - at) * sizeof(struct meshsync_space *));
    spaces->items[at] = space;
    spaces->count += 1;
    return MESHSYNC_OK;
}

/* Marks the entries whose space is no longer in the store as erased. */
static meshsync_status spaces_mark_gone(struct msy_spaces *spaces, struct msy_store_txn *txn,
                                        struct msy_space_row_descriptor *row)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < spaces->count && status == MESHSYNC_OK; i++) {
        status = msy_space_descriptor(txn, msy_space_in(txn, spaces->items[i]->number), row);
        if (status == MESHSYNC_E_NOT_FOUND) {
            atomic_store(&spaces->items[i]->erased, true);
            status = MESHSYNC_OK;
        }
    }
    return status;
}

/* Updates the table of spaces from the store. The caller must hold the lock. */
static meshsync_status spaces_refresh(meshsync_node *node, meshsync_error *error)
{
    struct msy_spaces *spaces = &node->spaces;
    struct msy_store_txn *txn = NULL;
    struct msy_space_row_descriptor row;
    uint64_t generation = atomic_load(&node->schema_generation);
    /* Skip the refresh if nothing has changed. A read-only node is not notified of changes, so it
     * must always read the store. */
    if (spaces->generation == generation && !node->read_only) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_node_begin_read(node, &txn, error);
    /* In a writable node, msy_admin_leave() has marked the erased spaces, and new spaces and copies
     * have numbers above every first number in the table. */
    uint32_t copy =
        node->read_only || spaces->count == 0 ? 0 : spaces->items[spaces->count - 1]->number;
    if (status == MESHSYNC_OK && node->read_only) {
        status = spaces_mark_gone(spaces, txn, &row);
    }
    while (status == MESHSYNC_OK) {
        uint32_t first = 0;
        status = msy_history_next_space(txn, &copy, &row);
        status = status == MESHSYNC_OK ? msy_space_first(txn, copy, &first) : status;
        if (status == MESHSYNC_OK && spaces_find(spaces, first) == NULL) {
            status = spaces_add(node, txn, first, &row);
        }
    }
    msy_wipe(&row, sizeof row); /* The row may contain a ticket's secret. */
    if (txn != NULL) {
        msy_node_end_read(txn);
    }
    if (status != MESHSYNC_E_END) {
        return txn == NULL ? status : msy_fail(error, status, "cannot list the spaces");
    }
    spaces->generation = generation;
    return MESHSYNC_OK;
}

static meshsync_status spaces_by_name(meshsync_node *node, bool local, const char *name,
                                      meshsync_space **space, meshsync_error *error)
{
    struct msy_spaces *spaces = &node->spaces;
    *space = NULL;
    (void)pthread_mutex_lock(&spaces->lock);
    meshsync_status status = spaces_refresh(node, error);
    for (uint32_t i = 0; i < spaces->count && status == MESHSYNC_OK && *space == NULL; i++) {
        if (!atomic_load(&spaces->items[i]->erased) && spaces->items[i]->local == local &&
            strcmp(spaces->items[i]->name, name) == 0) {
            *space = spaces->items[i];
        }
    }
    (void)pthread_mutex_unlock(&spaces->lock);
    return status == MESHSYNC_OK && *space == NULL ? MESHSYNC_E_NOT_FOUND : status;
}

meshsync_status msy_spaces_by_name(meshsync_node *node, const char *name, meshsync_space **space,
                                   meshsync_error *error)
{
    const meshsync_status status = spaces_by_name(node, false, name, space, error);
    return status == MESHSYNC_E_NOT_FOUND
               ? msy_fail(error, status, "there is no space \"%s\" here", name)
               : status;
}

meshsync_status msy_spaces_local_by_name(meshsync_node *node, const char *name,
                                         meshsync_space **space, meshsync_error *error)
{
    return spaces_by_name(node, true, name, space, error);
}

meshsync_status msy_spaces_by_number(meshsync_node *node, uint32_t number, meshsync_space **space,
                                     meshsync_error *error)
{
    struct msy_spaces *spaces = &node->spaces;
    (void)pthread_mutex_lock(&spaces->lock);
    meshsync_status status = spaces_refresh(node, error);
    *space = status == MESHSYNC_OK ? spaces_find(spaces, number) : NULL;
    (void)pthread_mutex_unlock(&spaces->lock);
    if (status == MESHSYNC_OK && *space == NULL) {
        status =
            msy_fail(error, MESHSYNC_E_NOT_FOUND, "there is no space number %u", (unsigned)number);
    }
    return status;
}

static meshsync_status spaces_at(meshsync_node *node, bool local, uint32_t index,
                                 meshsync_space **space, meshsync_error *error)
{
    struct msy_spaces *spaces = &node->spaces;
    uint32_t at = 0;
    *space = NULL;
    (void)pthread_mutex_lock(&spaces->lock);
    meshsync_status status = spaces_refresh(node, error);
    for (uint32_t i = 0; i < spaces->count && status == MESHSYNC_OK && *space == NULL; i++) {
        if (!atomic_load(&spaces->items[i]->erased) && spaces->items[i]->local == local) {
            *space = at == index ? spaces->items[i] : NULL;
            at += 1;
        }
    }
    (void)pthread_mutex_unlock(&spaces->lock);
    return status == MESHSYNC_OK && *space == NULL ? MESHSYNC_E_END : status;
}

meshsync_status msy_spaces_at(meshsync_node *node, uint32_t index, meshsync_space **space,
                              meshsync_error *error)
{
    return spaces_at(node, false, index, space, error);
}

meshsync_status msy_spaces_local_at(meshsync_node *node, uint32_t index, meshsync_space **space,
                                    meshsync_error *error)
{
    return spaces_at(node, true, index, space, error);
}

void msy_spaces_synced(meshsync_node *node, uint32_t number)
{
    meshsync_space *space = NULL;
    struct msy_store_txn *txn = NULL;
    struct msy_access access = {.member = false};
    uint64_t genesis = 0;
    if (msy_spaces_by_number(node, number, &space, NULL) != MESHSYNC_OK ||
        atomic_load(&space->heard) || msy_node_begin_read(node, &txn, NULL) != MESHSYNC_OK) {
        return;
    }
    /* The initial sync is complete only if this node has received the records that make it a
     * member. A peer that has only just joined may not have those records yet. If the membership
     * check fails, it is repeated after the next sync with a peer. */
    (void)msy_spaces_may(node, txn, msy_space_in(txn, number), node->id, &access);
    (void)msy_access_genesis(txn, msy_space_in(txn, number), &genesis);
    msy_node_end_read(txn);
    if (access.member && genesis != 0) {
        atomic_store(&space->heard, true);
        atomic_store(&space->synced, true);
        msy_progress_signal(&node->progress, MSY_PROGRESS_PEERS);
    }
}
