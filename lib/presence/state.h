/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which devices are there, and how to reach them: the state of presence. Only the files of this
 * room look into it.
 */
#ifndef MSY_PRESENCE_STATE_H
#define MSY_PRESENCE_STATE_H

#include "peer/peer.h"
#include "presence/neighbour_state.h"
#include "presence/peer_time.h"
#include "presence/swim.h"

struct msy_mesh_address {
    char text[MSY_ADDRESS_BYTES_MAX];
    bool seed;     /* Dialled for ever. */
    bool self;     /* Leads to us. */
    bool own_word; /* Told by its own device. */
    bool told;     /* Told by anybody, and so may be told on. */
    bool old;      /* Its device says where it listens now, and has not named it yet. */
    bool near;     /* Its device takes NEAR: it need not be in session. */
    bool sought;   /* A space with too few sessions needs it. */
    bool has_device;
    uint8_t device[MSY_DEVICE_BYTES];
    uint8_t instance[MSY_INSTANCE_BYTES]; /* Of the last session through it. */
    uint32_t link;                        /* 0: none. */
    uint32_t failures;
    uint64_t retry_at_ms;
    uint64_t heard_unix_ms;
    meshsync_status last_error;
    char last_words[64];
};

struct msy_presence_link {
    bool met;                     /* swim knows of it. */
    struct msy_session_need keep; /* Which side needs the session. */
    struct msy_peer_time_vote peer_time;
    uint8_t told_hash[16]; /* Of the last ADDRESSES. */
};

struct msy_presence {
    /* Members. */
    struct msy_swim swim;              /* Which devices are alive. */
    struct msy_swim_effects *members;  /* Owned: of its last step. */
    struct msy_store_txn *members_txn; /* Of a step that asks for memberships. */
    uint64_t members_looks;   /* Counts changes of members: what was found before one is void. */
    uint64_t members_look_ms; /* When to look at the members again. */
    uint64_t members_at_ms;   /* When swim is to be woken. */
    struct msy_neighbour_sessions neighbours;
    /* Addresses. */
    struct msy_mesh_address **addresses; /* Owned, ascending by text. */
    uint32_t addresses_count;
    uint32_t addresses_cap;
    uint64_t addresses_at_ms; /* None is to be dialled before. */
    uint64_t reunite_at_ms;   /* When to dial a device that seems to be gone; never: none does. */
    char listening[MSY_LISTENING_MAX][MSY_ADDRESS_BYTES_MAX];
    uint32_t listening_count;
    /* The local network. */
    uint8_t beacon_nonce[16]; /* Of the beacons that were sent last. */
    uint32_t beacon_cursor;   /* The first space of the next beacon, when they are many. */
    uint32_t beacons_count;   /* Looked at since. */
    uint64_t beacons_since_ms;
    uint64_t beacon_wait_ms;
    uint64_t beacon_at_ms; /* When to send the next. */
    /* What time the peers have. */
    struct msy_peer_time peer_time;
    uint64_t peer_time_at_ms; /* When to count again, at the next step. */
    bool clock_off;           /* Our own clock was said to be wrong. */
};

#endif
