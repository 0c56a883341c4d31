/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Selects a node's neighbours in a large mesh, following HyParView (Leitão, Pereira, Rodrigues,
 * 2007). The active view holds a few neighbours, and the passive view holds replacements for
 * neighbours that fail.
 *
 * Random walks find neighbours for newcomers, and shuffles mix the passive views. A node that loses
 * a neighbour asks devices from its passive view. A node without any neighbour sends a
 * high-priority request. If all known devices fit in the active view, the mesh is fully connected.
 *
 * This is a state machine without sockets, clocks or allocation: each step takes an event and
 * produces effects. The caller delivers messages in order, opening a session where needed. If that
 * fails or the session ends, the caller reports MSY_NEIGHBOURS_LOST.
 */
#ifndef MSY_PRESENCE_NEIGHBOUR_SELECTION_H
#define MSY_PRESENCE_NEIGHBOUR_SELECTION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/entropy.h"
#include "peer/peer.h"

/* Minimum number of neighbours in a large mesh. A node with fewer looks for more. */
#define MSY_NEIGHBOURS_ACTIVE_MIN 5u
/* Maximum number of neighbours (the active view). */
#define MSY_NEIGHBOURS_ACTIVE_MAX 8u
/* Maximum number of other known devices that can replace a neighbour (the passive view). */
#define MSY_NEIGHBOURS_PASSIVE_MAX 30u
/* Maximum number of hops of a random walk or a shuffle. */
#define MSY_NEIGHBOURS_HOPS_MAX 6u
/* When a random walk has this many hops left, the current node adds the walk's origin to its
 * passive view. */
#define MSY_NEIGHBOURS_HOPS_PASSIVE 3u
/* Maximum number of devices listed in one shuffle message, not counting the node that started the
 * shuffle. */
#define MSY_NEIGHBOURS_SHOWN_MAX 8u
/* Maximum number of devices in a shuffle message that come from the active view. The other devices
 * come from the passive view. */
#define MSY_NEIGHBOURS_SHOWN_ACTIVE_MAX 3u
/* Number of unanswered requests after which a device is dropped from the passive view. */
#define MSY_NEIGHBOURS_FAILS_MAX 2u
/* Initial interval between shuffles. It doubles after each shuffle. */
#define MSY_NEIGHBOURS_SHUFFLE_MS_MIN 1000u
/* Maximum interval between shuffles. */
#define MSY_NEIGHBOURS_SHUFFLE_MS_MAX 30000u
/* One in this many shuffles is replaced by a random walk that starts at a configured peer. These
 * random walks reconnect two halves of a mesh that have forgotten each other. */
#define MSY_NEIGHBOURS_SHUFFLES_CONTACT 8u
/* A normal-priority random walk may end at a node whose active view is full. That node evicts a
 * neighbour with probability 1/N, where N is this value. */
#define MSY_NEIGHBOURS_DISPLACE_ONE_OF 16u
/* Initial interval between attempts to join the mesh through a configured peer. The interval
 * doubles after each attempt. */
#define MSY_NEIGHBOURS_JOIN_MS_MIN 1000u
/* Maximum interval between attempts to join the mesh through a configured peer. */
#define MSY_NEIGHBOURS_JOIN_MS_MAX 30000u
/* Maximum number of NEAR messages that are queued until a session with their recipient opens. */
#define MSY_NEIGHBOURS_POSTS_MAX 16u
/* Maximum time for which a NEAR message is queued until a session with its recipient opens. */
#define MSY_NEIGHBOURS_POST_MS 5000u

/* Maximum number of contacts: configured peers through which the node joins the mesh. */
#define MSY_NEIGHBOURS_CONTACTS_MAX 8u
/* Maximum number of random walks that are started for one joining node. */
#define MSY_NEIGHBOURS_WALKS_MAX 4u
/* Maximum number of JOIN requests that are handled per second. */
#define MSY_NEIGHBOURS_JOINS_PER_S_MAX 50u
/* Maximum number of outstanding requests to become neighbours. Several devices are asked at once,
 * because a third of the mesh may be dead before any node has noticed. */
#define MSY_NEIGHBOURS_ASKS_MAX 3u
/* Timeout for a request to become neighbours. */
#define MSY_NEIGHBOURS_ANSWER_MS 1000u
/* Delay before sending another neighbour request to a device that refused or evicted this node. */
#define MSY_NEIGHBOURS_REFUSED_MS 10000u
/* Minimum interval between evictions, so that a burst of joining nodes cannot displace all
 * neighbours. */
#define MSY_NEIGHBOURS_EVICT_MS 200u
/* Maximum number of effects in one step. The worst case consists of the random walks for a joining
 * node, a LEAVE message and the neighbour requests. */
#define MSY_NEIGHBOURS_EFFECTS_MAX 32u

#define MSY_NEIGHBOURS_DEVICE_BYTES 32

struct msy_neighbours_device {
    uint8_t key[MSY_NEIGHBOURS_DEVICE_BYTES];
};

enum msy_neighbours_message_type {
    MSY_NEIGHBOURS_JOIN = 1,    /* Asks the receiver to accept the sender as a neighbour and to
                                   start random walks for the sender. */
    MSY_NEIGHBOURS_WALK = 2,    /* Random walk that seeks a neighbour for `origin`. */
    MSY_NEIGHBOURS_WORD = 3,    /* A neighbour request or reply (enum msy_neighbours_word). */
    MSY_NEIGHBOURS_SHUFFLE = 4, /* Random walk that carries a sample of the origin's views. */
    MSY_NEIGHBOURS_SHOW = 5     /* Reply to a shuffle, with a sample of the sender's views. */
};

enum msy_neighbours_word {
    MSY_NEIGHBOURS_NONE = 0,
    MSY_NEIGHBOURS_PLEASE = 1, /* Neighbour request, granted if the receiver has a free slot. */
    MSY_NEIGHBOURS_MUST = 2,   /* High-priority request, which may evict another neighbour. */
    MSY_NEIGHBOURS_YES = 3,    /* The request is accepted. */
    MSY_NEIGHBOURS_NO = 4,     /* The request is refused. */
    MSY_NEIGHBOURS_LEAVE = 5   /* The sender is no longer the receiver's neighbour. */
};

/* Fields that the message type does not use are zero. */
struct msy_neighbours_message {
    enum msy_neighbours_message_type type;
    enum msy_neighbours_word word;
    uint32_t hops;
    uint32_t devices_count;
    struct msy_neighbours_device origin;
    struct msy_neighbours_device devices[MSY_NEIGHBOURS_SHOWN_MAX];
};

enum msy_neighbours_event_type {
    MSY_NEIGHBOURS_TICK = 1,    /* Only advances the time to `now_ms`. */
    MSY_NEIGHBOURS_CONTACT = 2, /* `device` is a configured peer, through which this node can join
                                   the mesh. */
    MSY_NEIGHBOURS_LOST = 3,    /* The session with `device` ended or could not be established. */
    MSY_NEIGHBOURS_HEARD = 4,   /* `message` arrived from `device`. */
    MSY_NEIGHBOURS_STOP = 5,    /* This node is stopping and must notify its neighbours. */
    MSY_NEIGHBOURS_KNOWN = 6    /* `device` is a candidate for the passive view. */
};

struct msy_neighbours_event {
    enum msy_neighbours_event_type type;
    uint64_t now_ms;
    struct msy_neighbours_device device;
    const struct msy_neighbours_message *message; /* Borrowed for the call. */
};

enum msy_neighbours_effect_type {
    MSY_NEIGHBOURS_SEND = 1, /* Send `message` to `device`. */
    MSY_NEIGHBOURS_UP = 2,   /* `device` has become a neighbour. */
    MSY_NEIGHBOURS_DOWN = 3  /* `device` is no longer a neighbour. Its session may be closed after
                                the pending output is sent. */
};

struct msy_neighbours_effect {
    enum msy_neighbours_effect_type type;
    struct msy_neighbours_device device;
    struct msy_neighbours_message message;
};

/* The effects that one step produces. The caller owns this struct, and each step resets `count`. */
struct msy_neighbours_effects {
    uint32_t count;
    struct msy_neighbours_effect
        list[MSY_NEIGHBOURS_EFFECTS_MAX + 1]; /* If the list is full, further effects overwrite the
                                                 extra slot. */
};

/* Network properties of a device. A field is zero if its value is unknown. */
struct msy_neighbours_traits {
    uint32_t rtt_us; /* Smoothed round-trip time. */
    uint32_t group;  /* Network group: a hash of the address prefix. */
    bool dialled;    /* True if this node dialled the device. */
};

struct msy_neighbours_peer {
    struct msy_neighbours_device device;
    struct msy_neighbours_traits traits;
    bool asked;     /* True if a neighbour request to the device awaits a reply. */
    uint32_t fails; /* Consecutive unanswered requests. */
    uint64_t at_ms; /* If `asked` is true, the reply deadline; otherwise the earliest time for the
                       next request. */
};

struct msy_neighbours {
    struct msy_neighbours_device self;
    struct msy_prng prng;
    uint32_t active_count, passive_count, contacts_count;
    struct msy_neighbours_peer active[MSY_NEIGHBOURS_ACTIVE_MAX];
    struct msy_neighbours_peer passive[MSY_NEIGHBOURS_PASSIVE_MAX];
    struct msy_neighbours_device contacts[MSY_NEIGHBOURS_CONTACTS_MAX];
    bool stopped;
    uint32_t shown_count; /* Number of devices sent in the last shuffle. These devices are the first
                             to be evicted from the passive view. */
    struct msy_neighbours_device shown[MSY_NEIGHBOURS_SHOWN_MAX];
    uint64_t now_ms;
    uint64_t shuffle_at_ms, shuffle_ms; /* Time of the next shuffle, and the current interval. */
    uint32_t shuffles_count;
    uint64_t join_at_ms, join_ms; /* Earliest time of the next JOIN, and the current backoff. */
    uint64_t force_at_ms;         /* Earliest time to start high-priority random walks again. */
    uint64_t evicted_at_ms;       /* When a neighbour was last evicted. */
    uint64_t joins_until_ms;      /* End of the one-second window for joins_count. */
    uint32_t joins_count;
    uint64_t refused_count; /* Number of JOIN and WALK messages refused by the rate limit. */
    uint32_t asks_count;
};

/* Initializes the active and passive views. `seed` initializes the random number generator. */
void msy_neighbours_init(struct msy_neighbours *view, const struct msy_neighbours_device *self,
                         uint64_t seed, uint64_t now_ms);
/* Processes one event. Sets *timer_at_ms to the deadline for the next tick. */
void msy_neighbours_step(struct msy_neighbours *view, const struct msy_neighbours_event *event,
                         struct msy_neighbours_effects *effects, uint64_t *timer_at_ms);
/* Updates the network properties of a device. Does nothing if the device is in neither the active
 * nor the passive view. */
void msy_neighbours_note(struct msy_neighbours *view, const struct msy_neighbours_device *device,
                         const struct msy_neighbours_traits *traits);
/* True if the device is in the active or the passive view. */
bool msy_neighbours_knows(const struct msy_neighbours *view,
                          const struct msy_neighbours_device *device);
bool msy_neighbours_is_active(const struct msy_neighbours *view,
                              const struct msy_neighbours_device *device);

#endif
