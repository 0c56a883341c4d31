/* SPDX-License-Identifier: Apache-2.0 */
/* The mesh state machine's table of spaces, sorted by number, with their cached version vectors. */
#include "peer/space_table.h"

#include <string.h>

#include "base/dynamic_array.h"
#include "peer/channel.h"
#include "peer/machine.h"

static uint32_t space_lower(const struct msy_mesh *mesh, uint32_t number)
{
    uint32_t low = 0;
    uint32_t high = mesh->spaces_count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (mesh->spaces[middle]->number < number) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct msy_mesh_space *msy_space_find(const struct msy_mesh *mesh, uint32_t number)
{
    uint32_t at = space_lower(mesh, number);
    if (at < mesh->spaces_count && mesh->spaces[at]->number == number) {
        return mesh->spaces[at];
    }
    return NULL;
}

struct msy_mesh_space *msy_space_new(struct msy_mesh *mesh, uint32_t number)
{
    uint32_t at = space_lower(mesh, number);
    bool grown = msy_array_grow(mesh->alloc, &mesh->spaces, &mesh->spaces_cap,
                                mesh->spaces_count + 1, sizeof *mesh->spaces) &&
                 msy_array_grow(mesh->alloc, &mesh->spaces_due_ms, &mesh->spaces_due_cap,
                                mesh->spaces_count + 1, sizeof(uint64_t));
    struct msy_mesh_space *space = grown ? msy_new(mesh->alloc, sizeof *space) : NULL;
    if (space == NULL) {
        return NULL;
    }
    space->number = number;
    space->first = number;
    space->stale = true;
    space->offers_at_ms = MSY_NEVER;
    msy_buf_init(&space->held, mesh->alloc, MSY_MESSAGE_BYTES_MAX);
    space->wants_at_ms = MSY_NEVER;
    space->parts_at_ms = MSY_NEVER;
    space->note_at_ms = MSY_NEVER;
    space->recheck_at_ms = MSY_NEVER;
    space->digest_at_ms = MSY_NEVER;
    msy_vector_init(&space->vector, mesh->alloc);
    memmove(&mesh->spaces[at + 1], &mesh->spaces[at],
            (mesh->spaces_count - at) * sizeof *mesh->spaces);
    mesh->spaces[at] = space;
    msy_array_open_gap(mesh->spaces_due_ms, mesh->spaces_count, at, sizeof(uint64_t));
    mesh->spaces_due_ms[at] = 0;
    mesh->spaces_count += 1;
    return space;
}

void msy_space_wake(struct msy_mesh *mesh, const struct msy_mesh_space *space, uint64_t *timer_ms,
                    uint64_t at_ms)
{
    uint64_t *due_ms = &mesh->spaces_due_ms[space_lower(mesh, space->number)];
    *timer_ms = msy_min_u64(*timer_ms, at_ms);
    *due_ms = msy_min_u64(*due_ms, at_ms);
    mesh->spaces_at_ms = msy_min_u64(mesh->spaces_at_ms, at_ms);
}

void msy_space_detach(struct msy_mesh *mesh, const struct msy_mesh_space *space)
{
    uint32_t at = space_lower(mesh, space->number);
    msy_array_close_gap(mesh->spaces_due_ms, mesh->spaces_count, at, sizeof(uint64_t));
    mesh->spaces_count -= 1;
    memmove(&mesh->spaces[at], &mesh->spaces[at + 1],
            (mesh->spaces_count - at) * sizeof *mesh->spaces);
}

uint32_t msy_space_current(struct msy_mesh *mesh, uint32_t first)
{
    const bool same = first == 0 || msy_space_find(mesh, first) != NULL;
    for (uint32_t i = 0; i < mesh->spaces_count && !same; i++) {
        if (mesh->spaces[i]->first == first) {
            return mesh->spaces[i]->number;
        }
    }
    return first;
}

void msy_space_renumber(struct msy_mesh *mesh, struct msy_mesh_space *space, uint32_t number)
{
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        msy_channel_renumber(mesh->links[i], space->number, number);
    }
    msy_space_detach(mesh, space);
    space->number = number;
    const uint32_t at = space_lower(mesh, number);
    msy_array_open_gap(mesh->spaces, mesh->spaces_count, at, sizeof *mesh->spaces);
    mesh->spaces[at] = space;
    msy_array_open_gap(mesh->spaces_due_ms, mesh->spaces_count, at, sizeof(uint64_t));
    mesh->spaces_due_ms[at] = 0;
    mesh->spaces_count += 1;
}

bool msy_space_trusts(struct msy_mesh *mesh, struct msy_store_txn *txn,
                      const struct msy_mesh_space *space, const uint8_t device[32])
{
    const struct msy_mesh_ports *ports = &mesh->ports;
    struct msy_store_txn *own = NULL;
    bool may = false;
    if (space->version < 2 || space->joining || ports->may_delete == NULL) {
        return true;
    }
    meshsync_status status =
        txn == NULL ? msy_store_begin(mesh->store, MSY_TXN_READ, &own) : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        status =
            ports->may_delete(ports->user, txn != NULL ? txn : own, space->number, device, &may);
    }
    msy_store_abort(own);
    return status == MESHSYNC_OK && may;
}

meshsync_status msy_space_vector(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                 struct msy_mesh_space *space)
{
    struct msy_store_txn *own = NULL;
    meshsync_status status = MESHSYNC_OK;
    if (!space->stale) {
        return MESHSYNC_OK;
    }
    if (txn == NULL) {
        status = msy_store_begin(mesh->store, MSY_TXN_READ, &own);
        txn = own;
    }
    if (status == MESHSYNC_OK) {
        status = msy_history_vector(txn, space->number, &space->vector);
    }
    space->has_clock = false;
    space->stale = status != MESHSYNC_OK;
    msy_store_abort(own);
    return status;
}
