/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses the sessions of a node in a large mesh: a few neighbours (the active view), and spare
 * devices for when one of them fails (the passive view). After HyParView (Leitão, Pereira,
 * Rodrigues, 2007): walks lead newcomers to neighbours, and shuffles mix the passive views. A node
 * that lost a neighbour asks others; a node that has none cannot be refused. If all known devices
 * fit into the active view, all are neighbours: a small mesh is all-to-all.
 *
 * It is a machine without sockets, clocks or memory of its own: an event goes in, effects come out.
 * The caller reaches the devices: for a message to a device without a session it opens one. If that
 * fails, or the session ends, the machine gets MSY_NEIGHBOURS_LOST. Messages of one session come in
 * order.
 */
#ifndef MSY_PRESENCE_NEIGHBOURS_H
#define MSY_PRESENCE_NEIGHBOURS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/entropy.h"
#include "peer/peer.h"

#define MSY_NEIGHBOURS_DEVICE_BYTES 32

struct msy_neighbours_device {
    uint8_t key[MSY_NEIGHBOURS_DEVICE_BYTES];
};

enum msy_neighbours_message_type {
    MSY_NEIGHBOURS_JOIN = 1,    /* Take me in, and lead me to others. */
    MSY_NEIGHBOURS_WALK = 2,    /* origin seeks neighbours, or by word must have; hops are left. */
    MSY_NEIGHBOURS_WORD = 3,    /* Between two about being neighbours: word. */
    MSY_NEIGHBOURS_SHUFFLE = 4, /* origin shows devices; hops are left until somebody answers. */
    MSY_NEIGHBOURS_SHOW = 5     /* The answer to a shuffle: devices. */
};

enum msy_neighbours_word {
    MSY_NEIGHBOURS_NONE = 0,
    MSY_NEIGHBOURS_PLEASE = 1, /* Be my neighbour, if you have room. */
    MSY_NEIGHBOURS_MUST = 2,   /* Be my neighbour: I have none. */
    MSY_NEIGHBOURS_YES = 3,    /* We are neighbours. */
    MSY_NEIGHBOURS_NO = 4,     /* We are not. */
    MSY_NEIGHBOURS_LEAVE = 5   /* We are no longer. */
};

/* What is not used by the type is zero. */
struct msy_neighbours_message {
    enum msy_neighbours_message_type type;
    enum msy_neighbours_word word;
    uint32_t hops;
    uint32_t devices_count;
    struct msy_neighbours_device origin;
    struct msy_neighbours_device devices[MSY_NEIGHBOURS_SHOWN_MAX];
};

enum msy_neighbours_event_type {
    MSY_NEIGHBOURS_TICK = 1,    /* Nothing but that it is now_ms. */
    MSY_NEIGHBOURS_CONTACT = 2, /* The user named device: the node joins the mesh by it. */
    MSY_NEIGHBOURS_LOST = 3,    /* The session with device ended, or could not be had. */
    MSY_NEIGHBOURS_HEARD = 4,   /* device sent message. */
    MSY_NEIGHBOURS_STOP = 5,    /* The node stops: neighbours are told. */
    MSY_NEIGHBOURS_KNOWN = 6    /* device may be asked to be a neighbour. */
};

struct msy_neighbours_event {
    enum msy_neighbours_event_type type;
    uint64_t now_ms;
    struct msy_neighbours_device device;
    const struct msy_neighbours_message *message; /* Borrowed for the call. */
};

enum msy_neighbours_effect_type {
    MSY_NEIGHBOURS_SEND = 1, /* message to device. */
    MSY_NEIGHBOURS_UP = 2,   /* device is a neighbour now. */
    MSY_NEIGHBOURS_DOWN = 3  /* It is none any more: its session may end when all is sent. */
};

struct msy_neighbours_effect {
    enum msy_neighbours_effect_type type;
    struct msy_neighbours_device device;
    struct msy_neighbours_message message;
};

/* The caller's; count is set to 0 by each step. */
struct msy_neighbours_effects {
    uint32_t count;
    struct msy_neighbours_effect
        list[MSY_NEIGHBOURS_EFFECTS_MAX + 1]; /* The last is never counted. */
};

/* What sessions and addresses tell of a device; zeros: nothing is known. */
struct msy_neighbours_traits {
    uint32_t rtt_us; /* Smoothed round trip. */
    uint32_t group;  /* The part of the address that its neighbours have too. */
    bool dialled;    /* We dialled it: it did not choose us. */
};

struct msy_neighbours_peer {
    struct msy_neighbours_device device;
    struct msy_neighbours_traits traits;
    bool asked;     /* Its answer is awaited until at_ms. */
    uint32_t fails; /* Questions in a row that it did not answer. */
    uint64_t at_ms; /* Passive and not asked: not to be asked before. */
};

struct msy_neighbours {
    struct msy_neighbours_device self;
    struct msy_prng prng;
    uint32_t active_count, passive_count, contacts_count;
    struct msy_neighbours_peer active[MSY_NEIGHBOURS_ACTIVE_MAX];
    struct msy_neighbours_peer passive[MSY_NEIGHBOURS_PASSIVE_MAX];
    struct msy_neighbours_device contacts[MSY_NEIGHBOURS_CONTACTS_MAX];
    bool stopped;
    uint32_t shown_count; /* What the last shuffle showed: it goes first when room is needed. */
    struct msy_neighbours_device shown[MSY_NEIGHBOURS_SHOWN_MAX];
    uint64_t now_ms;
    uint64_t shuffle_at_ms, shuffle_ms; /* The next one, and how long after the last. */
    uint32_t shuffles_count;
    uint64_t join_at_ms, join_ms; /* When a contact may be asked again. */
    uint64_t insist_at_ms;        /* When walks may go again, if all known devices refuse. */
    uint64_t evicted_at_ms;       /* When a neighbour last had to make room for a newcomer. */
    uint64_t joins_until_ms;      /* The second in which joins_count were led on. */
    uint32_t joins_count;
    uint64_t refused_count; /* Newcomers beyond the bound. */
    uint32_t asks_count;
};

/* seed is the machine's own chance. */
void msy_neighbours_init(struct msy_neighbours *view, const struct msy_neighbours_device *self,
                         uint64_t seed, uint64_t now_ms);
/* *timer_at_ms: when a tick is due at the latest. */
void msy_neighbours_step(struct msy_neighbours *view, const struct msy_neighbours_event *event,
                         struct msy_neighbours_effects *effects, uint64_t *timer_at_ms);
/* Notes what is known of a device that is in one of the views. */
void msy_neighbours_note(struct msy_neighbours *view, const struct msy_neighbours_device *device,
                         const struct msy_neighbours_traits *traits);
/* Is it in one of the views? */
bool msy_neighbours_knows(const struct msy_neighbours *view,
                          const struct msy_neighbours_device *device);
bool msy_neighbours_is_active(const struct msy_neighbours *view,
                              const struct msy_neighbours_device *device);

#endif
