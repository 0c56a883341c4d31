/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out whether the device behind a learned address is silent or has departed. */
#include "presence/absent_devices.h"

#include "log/peer_row.h"

enum {
    ABSENT_SILENT_MS = 24 * 3600 * 1000, /* A device that sleeps overnight is not silent. */
    ABSENT_REST_MS_MAX = 3600 * 1000,
    ABSENT_REST_SHARE = 7 * 24 /* The pause reaches its maximum after a week of silence. */
};

void msy_absent_restore(struct msy_mesh *mesh, struct msy_mesh_address *address)
{
    struct msy_store_txn *txn = NULL;
    uint64_t last_ms = 0;
    if (msy_store_begin(mesh->store, MSY_TXN_READ, &txn) != MESHSYNC_OK) {
        return;
    }
    for (uint32_t i = 0; i < mesh->spaces_count; i++) {
        const uint64_t at_ms = msy_peer_session_ms(txn, mesh->spaces[i]->number, address->device);
        last_ms = at_ms > last_ms ? at_ms : last_ms;
    }
    msy_store_abort(txn);
    address->contact_unix_ms = last_ms != 0 ? last_ms : address->contact_unix_ms;
    if (msy_absent_rest_ms(mesh, address) != 0) { /* After the first dials of all others. */
        address->retry_at_ms = mesh->now_ms + MSY_DIAL_BACKOFF_MS_MIN;
    }
}

uint64_t msy_absent_rest_ms(const struct msy_mesh *mesh, const struct msy_mesh_address *address)
{
    if (address->seed || mesh->unix_ms < address->contact_unix_ms + ABSENT_SILENT_MS) {
        return 0;
    }
    return msy_min_u64((mesh->unix_ms - address->contact_unix_ms) / ABSENT_REST_SHARE,
                       ABSENT_REST_MS_MAX);
}

static bool absent_has_left(struct msy_mesh *mesh, struct msy_store_txn *txn, uint32_t index,
                            const uint8_t *device)
{
    bool departed = false;
    return mesh->ports.has_departed(mesh->alloc, txn, mesh->spaces[index]->number, device,
                                    &departed) == MESHSYNC_OK &&
           departed;
}

bool msy_absent_has_departed(struct msy_mesh *mesh, const struct msy_mesh_address *address)
{
    struct msy_store_txn *txn = NULL;
    bool departed = false;
    if (address->seed || !address->has_device || mesh->ports.has_departed == NULL ||
        msy_store_begin(mesh->store, MSY_TXN_READ, &txn) != MESHSYNC_OK) {
        return false;
    }
    for (uint32_t i = 0; i < mesh->spaces_count && !departed; i++) {
        departed = absent_has_left(mesh, txn, i, address->device);
    }
    for (uint32_t i = 0; i < mesh->spaces_count && departed; i++) {
        bool member = true;
        departed = !mesh->spaces[i]->joining &&
                   mesh->ports.is_member(mesh->ports.user, txn, mesh->spaces[i]->number,
                                         address->device, &member) == MESHSYNC_OK &&
                   (!member || absent_has_left(mesh, txn, i, address->device));
    }
    msy_store_abort(txn);
    return departed;
}
