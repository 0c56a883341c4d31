/* SPDX-License-Identifier: Apache-2.0 */
/* The internal state of the presence module: addresses, SWIM members, neighbours, beacons and peer
 * clocks. Only files in this directory access it. */
#ifndef MSY_PRESENCE_STATE_H
#define MSY_PRESENCE_STATE_H

#include "peer/peer.h"
#include "presence/neighbour_state.h"
#include "presence/outdated_peers.h"
#include "presence/peer_time.h"
#include "presence/swim_membership.h"

struct msy_mesh_address {
    bool seed;       /* True if the user supplied the address. It is then retried forever. */
    bool self;       /* True if the address leads to this node itself. */
    bool first_hand; /* True if the device itself advertised the address. */
    bool advertised; /* True if some peer advertised the address, so that it may be passed on. */
    bool stale;      /* True while the device's new address list is being read and this address has
                        not appeared in it. */
    bool near;       /* True if the device supports NEAR messages, which makes a permanent session
                        optional. */
    bool sought;     /* True if the address must be dialled because one of the device's spaces has
                        too few sessions. */
    bool bypassed;   /* True if the last test found another route to this seed. */
    bool abandoned;  /* True if dials kept failing, so that only anti-entropy dials the address. */
    bool metered;    /* True if the device was metered in its last session. */
    uint64_t recheck_at_ms;   /* Earliest time for an anti-entropy dial. */
    uint64_t bridge_until_ms; /* Until then, the device counts as the end of a broken bridge. */
    uint64_t routed_ms;  /* swim.long_ms when another route to the device was last seen, or 0. */
    uint64_t dialled_ms; /* swim.long_ms when the address was last dialled, or 0. */
    bool has_device;
    uint8_t device[MSY_DEVICE_BYTES];
    uint8_t instance[MSY_INSTANCE_BYTES]; /* Instance id from the last session. */
    uint32_t link;                        /* Number of the link that dialled this address, or 0. */
    uint32_t failures;
    uint64_t retry_at_ms;
    uint64_t heard_unix_ms;
    uint64_t contact_unix_ms; /* When the device was last known to be alive. */
    uint64_t rest_until_ms;   /* Earliest time for the next dial of a silent device. */
    bool departed; /* True if the address is about to be removed, because its device has left. */
    meshsync_status last_error;
    int32_t last_reason; /* enum meshsync_reason. */
    char last_message[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];
    char text[MSY_ADDRESS_BYTES_MAX];
};

/* True if the address belongs to the device. Searches call this for every address, and the first
 * byte nearly always decides. */
static inline bool msy_mesh_address_is_of(const struct msy_mesh_address *address,
                                          const uint8_t device[MSY_DEVICE_BYTES])
{
    return address->device[0] == device[0] && address->has_device &&
           memcmp(address->device, device, MSY_DEVICE_BYTES) == 0;
}

struct msy_presence_link {
    bool met;       /* True if the session is registered with SWIM. */
    bool tally_due; /* True if the devices that the peer may learn about have changed. */
    struct msy_session_need need; /* Which side needs the session. */
    struct msy_peer_time_vote peer_time;
    uint8_t sent_hash[16]; /* Hash of the last ADDRESSES message sent. */
    uint64_t open_sum;     /* Sum of the numbers of the open spaces, to notice a change. */
    struct msy_buf early;  /* The peer's last ADDRESSES message, if it named an unknown member. */
};

struct msy_presence {
    /* SWIM membership. */
    struct msy_swim swim;                     /* Which devices are alive. */
    struct msy_swim_effects *members;         /* Effects of the last SWIM step; owned. */
    struct msy_store_txn *members_txn;        /* Read transaction for the current step, or NULL. */
    const struct msy_mesh_link *members_link; /* The session that this step last looked up. */
    uint64_t members_epoch;    /* Generation counter that invalidates cached memberships. */
    uint64_t members_tally_ms; /* When to compare member tables with peers again. */
    uint64_t members_at_ms;    /* When to step SWIM next. */
    uint64_t loss_ms; /* swim.long_ms when a member last died or left, or this node started. */
    struct msy_neighbour_sessions neighbours;
    /* Address book. */
    struct msy_mesh_address **addresses; /* Owned; sorted by text. */
    uint32_t addresses_count;
    uint32_t addresses_cap;
    uint64_t addresses_at_ms; /* Earliest time at which an address is due for dialling. */
    uint64_t heal_at_ms;      /* When to dial the next unreachable device, or MSY_NEVER. */
    uint64_t recheck_at_ms;   /* Earliest anti-entropy dial of an address that probably works. */
    uint32_t recheck_link;    /* Number of the link of the last such dial. */
    char listening[MSY_LISTENING_MAX][MSY_ADDRESS_BYTES_MAX];
    uint32_t listening_count;
    struct msy_outdated_peer outdated[MSY_OUTDATED_PEERS_MAX];
    /* LAN discovery. */
    uint8_t beacon_nonce[16]; /* Nonce of the most recent beacons. */
    uint32_t beacon_cursor;   /* Index of the first space to announce in the next beacon, if not all
                                 spaces fit. */
    uint32_t beacons_count;   /* Beacons checked since beacons_since_ms. */
    uint64_t beacons_since_ms;
    uint64_t beacon_wait_ms;
    uint64_t beacon_at_ms; /* When to send the next beacon. */
    /* Peer clocks. */
    struct msy_peer_time peer_time;
    uint64_t peer_time_at_ms; /* Earliest time to recompute the median of the peers' clocks. */
    bool clock_off;           /* True if an alarm about the local clock is active. */
};

#endif
