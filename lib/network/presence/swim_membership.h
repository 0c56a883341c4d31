/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Membership and failure detection, following SWIM (Das, Gupta, Motivala, 2002) with Lifeguard's
 * local health (Dadgar, Phillips, Currey, 2018). Nodes keep sessions open anyway, so session
 * traffic replaces SWIM's direct probes.
 *
 * When a peer falls silent, the node probes it indirectly through other peers, then marks it as
 * suspect, and finally declares it dead. Each membership update carries the device's incarnation
 * number. Only the device itself increments that number, which is how it refutes a false claim. An
 * update is sent once over each session.
 *
 * An incarnation expires after MSY_SWIM_LEASE_MS regardless of its state, and a live device starts
 * a new one well before that. Every node therefore eventually discards a dead device, and no stale
 * update can bring it back.
 *
 * This is a state machine without sockets or clocks: each step takes an event and produces effects.
 */
#ifndef MSY_PRESENCE_SWIM_MEMBERSHIP_H
#define MSY_PRESENCE_SWIM_MEMBERSHIP_H

#include "base/alloc.h"
#include "base/entropy.h"
#include "peer/peer.h"
#include "wire/message_swim.h"

/* Maximum number of devices whose state (alive, suspect, dead or left) is tracked. Further devices
 * are ignored. */
#define MSY_SWIM_MEMBERS_MAX 16384u
/* Maximum grace period: the extra time that a slow node may ask its peers to wait before they
 * suspect it. */
#define MSY_SWIM_GRACE_S_MAX 30u
/* How long a node keeps requesting a grace period after its last stall. */
#define MSY_SWIM_GRACE_KEPT_MS 300000u
/* Minimum interval between comparisons of membership checksums (TALLY) after membership changes. */
#define MSY_SWIM_TALLY_MS 1000u
/* Maximum number of messages that one SWIM step emits. Further messages are sent in the next
 * step. */
#define MSY_SWIM_SENDS_MAX 32u
/* Maximum number of membership updates that one SWIM step emits. */
#define MSY_SWIM_UPDATES_MAX 256u
/* Maximum number of member state changes that one SWIM step reports. */
#define MSY_SWIM_TRANSITIONS_MAX 128u

/* Maximum increase of an incarnation number in one update, so that a malicious peer cannot exhaust
 * the numbers. */
#define MSY_SWIM_JUMP_MAX (1u << 20)
/* Minimum interval between two refutations by this node. */
#define MSY_SWIM_REFUTE_MS 500u

struct msy_swim_member;

struct msy_swim_ports {
    /* Returns true if updates about `device` may be sent to `peer`. If `incoming` is true, returns
     * true if such updates may be accepted from `peer`. `member` is the
     * entry of the device, or NULL if it has none. A NULL callback allows everything. */
    bool (*may)(void *user, const uint8_t peer[MSY_DEVICE_BYTES],
                const uint8_t device[MSY_DEVICE_BYTES], struct msy_swim_member *member,
                bool incoming);
    /* Returns a number that is equal for peers to which `may` allows the same updates to be sent,
     * and that changes when its answers do. Returns 0 if there is none. May be NULL. */
    uint64_t (*scope)(void *user, const uint8_t peer[MSY_DEVICE_BYTES]);
    void *user;
};

struct msy_swim_options {
    struct msy_alloc *alloc;
    const uint8_t *self; /* This node's key (MSY_DEVICE_BYTES), read only during initialization. */
    uint64_t seed;
    uint64_t beat_ms; /* Heartbeat interval: the longest silence of a live peer. */
    struct msy_swim_ports ports;
};

enum msy_swim_event_type {
    MSY_SWIM_TICK = 1,    /* Runs failure detection. The caller must pass all HEARD events first. */
    MSY_SWIM_MET = 2,     /* `device` has a new session and shares a space with this node. */
    MSY_SWIM_HEARD = 3,   /* Data arrived from `device` at `heard_ms`. */
    MSY_SWIM_UPDATES = 4, /* `device` sent a MEMBERS message. */
    MSY_SWIM_SIGHT = 5,   /* `device` sent a SIGHT message. */
    MSY_SWIM_TALLY = 6,   /* `device` sent a TALLY message. */
    MSY_SWIM_LEAVE = 8    /* This node is stopping and must notify all peers. */
};

struct msy_swim_event {
    enum msy_swim_event_type type;
    uint64_t now_ms;
    uint64_t unix_ms;
    const uint8_t *device; /* Unset for TICK, LOOK and LEAVE. All pointers are borrowed. */
    uint64_t heard_ms;
    uint64_t beat_ms; /* For HEARD events: the peer's heartbeat interval, or 0 for the default. */
    bool legacy;      /* For MET events: true if the peer does not support the SWIM messages. */
    bool more;        /* True if another step follows shortly. That step visits the peers to send
                         updates and to compute the timer. */
    const struct msy_swim_updates *updates;
    const struct msy_sight *sight;
    const struct msy_tally *tally;
};

enum msy_swim_send_type {
    MSY_SWIM_SEND_UPDATES = 1, /* A MEMBERS message, which carries a range of the step's `updates`
                                  array. */
    MSY_SWIM_SEND_SIGHT = 2,
    MSY_SWIM_SEND_TALLY = 3
};

struct msy_swim_send {
    enum msy_swim_send_type type;
    uint8_t device[MSY_DEVICE_BYTES];
    uint32_t updates_first, updates_count;
    uint32_t grace_s;
    struct msy_sight sight;
    struct msy_tally tally;
};

struct msy_swim_transition {
    uint8_t device[MSY_DEVICE_BYTES];
    enum msy_swim_state state;
    bool returned; /* True if the device was dead or had left, and is now alive again. */
};

/* The effects that one step produces. The caller owns this struct, and each step resets it. */
struct msy_swim_effects {
    uint32_t sends_count, updates_count, transitions_count;
    struct msy_swim_send sends[MSY_SWIM_SENDS_MAX];
    struct msy_swim_update updates[MSY_SWIM_UPDATES_MAX];
    struct msy_swim_transition
        transitions[MSY_SWIM_TRANSITIONS_MAX]; /* Changes of a device's reported state. */
};

/* A device that the failure detector monitors. Monitoring begins with a session. If the session is
 * lost, monitoring continues until we have decided whether the device is dead. */
struct msy_swim_peer {
    bool muted;      /* True if the peer is told of no new incarnations but its own. */
    uint64_t echoed; /* The incarnation of this node that the peer last reported. */
    struct msy_swim_member *member;
    uint64_t beat_ms; /* The peer's heartbeat interval. */
    uint32_t slot;    /* The peer's bit number in bit masks of peers; unique if below 64. */
    bool live;        /* True if the peer has a session. */
    bool parted;      /* True if the session was closed deliberately, which ends monitoring. */
    bool legacy;      /* True if the peer does not support the SWIM messages. */
    bool scheduled;   /* True if sending is scheduled for `tell_at_ms`. */
    bool alone;       /* True if we suspected the peer while no other peer was reachable. */
    bool replies;     /* True if the TALLY message waiting to be sent is a reply. */
    bool warned;      /* True if the update in `warning` must be sent to this peer, so that the peer
                         can refute it. */
    struct msy_swim_update warning;
    enum msy_swim_state verdict; /* The local failure detector's result: ALIVE, SUSPECT or DEAD. */
    uint64_t heard_ms;           /* When this node last heard from the peer. */
    uint64_t seen_ms;            /* When another node last heard from the peer. */
    uint64_t accused_ms;         /* When this node began to suspect the peer, or 0. */
    uint64_t ask_at_ms;
    uint64_t tell_at_ms;                 /* Earliest time of the next send. */
    uint32_t tallies;                    /* Number of checksums to send in the next TALLY message,
                                            or 0 if none is due. */
    uint64_t tallied_ms;                 /* When a TALLY message with all checksums was last sent,
                                            or 0 if never. */
    uint64_t sent_change;                /* Sequence number of the last member update that was sent
                                            to this peer or skipped. */
    uint64_t own_incarnation;            /* Latest incarnation that the peer reported for itself. */
    uint32_t sent_grace_s;               /* The grace period that was last sent to the peer. */
    uint32_t fill;                       /* Bit mask of the checksum bins whose members must all be
                                            sent to the peer. */
    uint8_t fill_from[MSY_DEVICE_BYTES]; /* Device key at which to resume sending the members of the
                                            bins in `fill`. */
    uint32_t asked_count;                /* Largest number of indirect probes sent at once since the
                                            peer fell silent. */
};

struct msy_swim_member {
    struct msy_swim_update update; /* The latest update about the member, with age_s unused. An
                                      update with incarnation 0 is not gossiped. */
    uint64_t born_ms;              /* Start of the incarnation, on the long_ms clock. */
    uint64_t since_ms;             /* When the current state began. */
    uint64_t change;               /* Sequence number of the last update to this entry. */
    uint64_t known_by;             /* Bit mask of the peers that already have this update. */
    uint32_t sum;                  /* Checksum of the update, for TALLY messages. */
    enum msy_swim_state reported;  /* State reported to the application, or 0 if none yet. */
    uint64_t reported_unix_ms;     /* When the reported state began. */
    uint64_t grace_ms;             /* The grace period that the member last requested. */
    uint32_t silent_s;             /* How long the member had been silent when we suspected it. */
    uint32_t asked_count;          /* Number of peers asked for indirect probes before we suspected
                                      the member. */
    struct msy_swim_peer *peer;    /* Owned, or NULL if the member is not monitored. */
    uint32_t in_space;             /* A space that the member belongs to, cached here by the
                                      caller. */
    uint64_t in_epoch;             /* The caller's generation counter at the time when `in_space`
                                      was cached. */
    struct msy_swim_member *newer; /* Links of a list that orders the members by their `change`
                                      field. */
    struct msy_swim_member *older;
};

struct msy_swim {
    struct msy_alloc *alloc;
    struct msy_swim_ports ports;
    struct msy_prng prng;
    uint64_t beat_ms;
    uint64_t now_ms, unix_ms;
    uint64_t long_ms; /* Like now_ms, but also advances while the machine is suspended. */
    uint64_t timer_ms;
    struct msy_swim_member **members; /* Owned; sorted by device. */
    uint32_t *prefixes; /* Owned. The first four bytes of each member's key, for searching. */
    uint32_t members_count, members_cap, prefixes_cap;
    struct msy_swim_peer **peers; /* Borrowed from the members, in order of arrival. */
    uint32_t peers_count, peers_cap;
    struct msy_swim_member *self; /* This node's entry in `members`. */
    struct msy_swim_member *newest;
    uint64_t change;
    uint32_t bins[MSY_TALLY_BINS]; /* Checksums of the whole table. */
    /* The members whose `change` is at most shared_change may be shared in shared_scope. */
    uint64_t shared_scope, shared_change;
    uint64_t members_at_ms; /* Earliest deadline of any member. */
    uint64_t renew_at_ms;   /* When to start a new incarnation, on the long_ms clock. */
    uint64_t refuted_ms;
    uint64_t refutes; /* Incarnation number of a false update about this node that awaits
                         refutation, or 0. */
    uint32_t health;  /* Lifeguard score: 0 is healthy, and higher values extend timeouts. */
    uint64_t health_at_ms;
    uint32_t grace_s; /* The grace period that this node requests from its peers. */
    uint64_t grace_until_ms;
    uint64_t refused_count; /* Number of devices rejected because the member table was full. */
    bool unreported;        /* True if a state change did not fit in the step's effects. */
};

meshsync_status msy_swim_init(struct msy_swim *swim, const struct msy_swim_options *options,
                              uint64_t now_ms, uint64_t unix_ms);
void msy_swim_fini(struct msy_swim *swim);
/* Processes one event. Sets *timer_at_ms to the deadline for the next tick. If memory runs out, a
 * new device is not added to the table. A MET event then returns E_NO_MEMORY, and the caller may
 * repeat the event. */
meshsync_status msy_swim_step(struct msy_swim *swim, const struct msy_swim_event *event,
                              struct msy_swim_effects *effects, uint64_t *timer_at_ms);
/* Reports that the session with `device` has ended. `lost` is true for a failure or timeout, and
 * false for a deliberate close by either side. This function produces no effects and may be called
 * at any time. The caller must pass a TICK event soon afterwards. */
void msy_swim_gone(struct msy_swim *swim, const uint8_t device[MSY_DEVICE_BYTES], bool lost);
/* Makes the next step compare member tables with one peer. */
void msy_swim_compare(struct msy_swim *swim, const uint8_t device[MSY_DEVICE_BYTES]);
/* Makes the next step start a new incarnation of this node, and returns its least number. */
uint64_t msy_swim_renew_soon(struct msy_swim *swim);

#endif
