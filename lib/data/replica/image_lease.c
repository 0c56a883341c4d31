/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the table of leased images, with one entry for each space and peer. */
#include "replica/image_lease.h"

#include "replica/background.h"

/* A lease ends when its download has been idle for this long. */
#define MSY_LEASE_MS 600000u
/* The peer is silent while it installs the image, and then needs the changes after the cut. A lease
 * therefore lasts a millisecond longer for this many bytes. */
#define MSY_LEASE_BYTES_PER_MS 2000u

static void lease_end(struct msy_replica *replica, struct msy_lease *lease)
{
    if (lease->kept) {
        replica->leases_ended = true;
        msy_background_request(replica, MSY_JOB_SNAPSHOT);
    }
    *lease = (struct msy_lease){.space = 0};
}

static bool lease_is_on(const struct msy_lease *lease, const struct msy_space_state *space,
                        const uint8_t digest[32])
{
    return lease->space == space->first && memcmp(lease->digest, digest, sizeof lease->digest) == 0;
}

void msy_lease_event(struct msy_replica *replica, const struct msy_space_state *space,
                     meshsync_bytes bytes)
{
    struct msy_lease next = {.space = space->first, .renewed_ms = replica->now_ms};
    struct msy_lease *own = NULL;
    struct msy_lease *oldest = &replica->leases[0];
    const bool renews = bytes.len == sizeof next.device + sizeof next.digest;
    if (!renews && bytes.len != sizeof next.device) {
        return;
    }
    memcpy(next.device, bytes.data, sizeof next.device);
    memcpy(next.digest, bytes.data + sizeof next.device, bytes.len - sizeof next.device);
    for (uint32_t i = 0; i < MSY_LEASES_MAX; i++) {
        struct msy_lease *lease = &replica->leases[i];
        next.kept = next.kept || (lease->kept && lease_is_on(lease, space, next.digest));
        oldest = lease->renewed_ms < oldest->renewed_ms ? lease : oldest;
        if (lease->space == next.space && memcmp(lease->device, next.device, 32) == 0) {
            own = lease;
        }
    }
    struct msy_lease *place = own == NULL && renews ? oldest : own;
    if (place != NULL && !lease_is_on(place, space, next.digest)) {
        lease_end(replica, place);
    }
    if (renews) {
        *place = next;
    }
}

/* Returns the time that a peer may need to install the leased image, or 0 if it cannot be read. */
static uint64_t lease_install_ms(struct msy_replica *replica, const struct msy_lease *lease)
{
    struct msy_pins pins = {.txn = replica->txn};
    struct msy_slot slot;
    meshsync_status status = msy_space_copy(pins.txn, lease->space, &pins.space);
    while (status == MESHSYNC_OK && (status = msy_pins_next_slot(&pins, &slot)) == MESHSYNC_OK) {
        if (msy_slot_seals(&slot) &&
            memcmp(slot.cert.digest, lease->digest, sizeof lease->digest) == 0) {
            return slot.cert.image_bytes / MSY_LEASE_BYTES_PER_MS;
        }
    }
    return 0;
}

void msy_lease_expire(struct msy_replica *replica)
{
    for (uint32_t i = 0; i < MSY_LEASES_MAX; i++) {
        struct msy_lease *lease = &replica->leases[i];
        if (lease->renewed_ms > replica->now_ms) { /* The clock was set back. */
            lease->renewed_ms = replica->now_ms;
        }
        const uint64_t idle_ms = replica->now_ms - lease->renewed_ms;
        if (lease->space != 0 && idle_ms >= MSY_LEASE_MS &&
            idle_ms - MSY_LEASE_MS >= lease_install_ms(replica, lease)) {
            lease_end(replica, lease);
        }
    }
}

bool msy_lease_keeps(struct msy_replica *replica, const struct msy_space_state *space,
                     const uint8_t digest[32])
{
    bool keeps = false;
    for (uint32_t i = 0; i < MSY_LEASES_MAX; i++) {
        if (lease_is_on(&replica->leases[i], space, digest)) {
            replica->leases[i].kept = true;
            keeps = true;
        }
    }
    return keeps;
}

const uint8_t *msy_lease_blocker(const struct msy_replica *replica,
                                 const struct msy_space_state *space)
{
    for (uint32_t i = 0; i < MSY_LEASES_MAX; i++) {
        if (replica->leases[i].space == space->first && replica->leases[i].kept) {
            return replica->leases[i].device;
        }
    }
    return NULL;
}
