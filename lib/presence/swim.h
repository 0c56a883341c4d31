/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which devices are alive. After SWIM (Das, Gupta, Motivala, 2002) with the local health of
 * Lifeguard (Dadgar, Phillips, Currey, 2018), for nodes that keep sessions anyway: each node
 * watches the peers that it is in session with, by their traffic. Of one that is silent it asks
 * others; then it accuses it, and after a while says that it is dead. Words about a device carry
 * its incarnation, which only the device itself raises: so it refutes what is wrong. Each word goes
 * once over each session.
 *
 * An incarnation ends by itself after MSY_SWIM_LEASE_MS, whatever is said of it; a device begins a
 * new one long before. So what is dead is forgotten everywhere, and no stale word brings it back.
 *
 * It is a machine without sockets and clocks: an event goes in, effects come out.
 */
#ifndef MSY_PRESENCE_SWIM_H
#define MSY_PRESENCE_SWIM_H

#include "base/alloc.h"
#include "base/entropy.h"
#include "peer/peer.h"
#include "wire/message_member.h"

struct msy_swim_ports {
    /* May peer hear of device, or, told, is it to be believed that there is such a device? NULL:
     * always. */
    bool (*may)(void *user, const uint8_t peer[MSY_DEVICE_BYTES],
                const uint8_t device[MSY_DEVICE_BYTES], bool told);
    void *user;
};

struct msy_swim_options {
    struct msy_alloc *alloc;
    const uint8_t *self; /* MSY_DEVICE_BYTES, read during init. */
    uint64_t seed;
    uint64_t beat_ms; /* A live peer is heard at least so often. */
    struct msy_swim_ports ports;
};

enum msy_swim_event_type {
    MSY_SWIM_TICK = 1,  /* It is now_ms; what was heard is known. */
    MSY_SWIM_MET = 2,   /* device is in a new session, and a member of a space in common. */
    MSY_SWIM_HEARD = 3, /* Bytes came from it at heard_ms. */
    MSY_SWIM_WORDS = 4, /* It sent words, */
    MSY_SWIM_SIGHT = 5, /* or sight, */
    MSY_SWIM_TALLY = 6, /* or tally. */
    MSY_SWIM_LOOK = 7,  /* The members of a space changed. */
    MSY_SWIM_LEAVE = 8  /* The node stops: all are told. */
};

struct msy_swim_event {
    enum msy_swim_event_type type;
    uint64_t now_ms;
    uint64_t unix_ms;
    const uint8_t *device; /* Borrowed, as all below; not for TICK, LOOK and LEAVE. */
    uint64_t heard_ms;
    uint64_t beat_ms; /* HEARD: it gives signs of life only so often; 0: as all do. */
    bool mute;        /* MET: it does not know these messages. */
    const struct msy_words *words;
    const struct msy_sight *sight;
    const struct msy_tally *tally;
};

enum msy_swim_send_type {
    MSY_SWIM_SEND_WORDS = 1, /* words_count words from words_first on, and patience_s. */
    MSY_SWIM_SEND_SIGHT = 2,
    MSY_SWIM_SEND_TALLY = 3
};

struct msy_swim_send {
    enum msy_swim_send_type type;
    uint8_t device[MSY_DEVICE_BYTES];
    uint32_t words_first, words_count;
    uint32_t patience_s;
    struct msy_sight sight;
    struct msy_tally tally;
};

struct msy_swim_turn {
    uint8_t device[MSY_DEVICE_BYTES];
    enum msy_word_state state;
    bool returned; /* It is alive, and was dead or had left. */
};

/* The caller's; emptied by each step. */
struct msy_swim_effects {
    uint32_t sends_count, words_count, turns_count;
    struct msy_swim_send sends[MSY_SWIM_SENDS_MAX];
    struct msy_word words[MSY_SWIM_WORDS_MAX];
    struct msy_swim_turn turns[MSY_SWIM_TURNS_MAX]; /* What is shown of a device changed. */
};

/* A device in session, or lost until it is clear what became of it. */
struct msy_swim_peer {
    struct msy_swim_member *member;
    uint64_t beat_ms; /* Between its signs of life. */
    uint32_t slot;    /* Of live peers no two have the same. */
    bool live;        /* In session. */
    bool parted;      /* It, or we, ended the session with a word: it is watched no more. */
    bool mute;        /* It takes no words. */
    bool owed;        /* It is to be told something at tell_at_ms. */
    bool alone;       /* It was accused while no other device was here. */
    bool replies;     /* The tally that it is to be sent is a reply. */
    bool warned;      /* It is to hear what is said of it: warning. */
    struct msy_word warning;
    enum msy_word_state verdict; /* What we see ourselves: ALIVE, SUSPECT or DEAD. */
    uint64_t heard_ms;           /* By us, */
    uint64_t seen_ms;            /* by anybody. */
    uint64_t accused_ms;         /* By us; 0: not. */
    uint64_t ask_at_ms;
    uint64_t tell_at_ms;                 /* Not before. */
    uint32_t tallies;                    /* It is to be sent a tally of so many sums. */
    uint64_t tallied_ms;                 /* When it was sent one of all; 0: never. */
    uint64_t told;                       /* The last change that it was told. */
    uint64_t said;                       /* The last incarnation that it told of itself. */
    uint32_t told_s;                     /* Our patience, as it knows it. */
    uint32_t fill;                       /* Bins of which it is told all, */
    uint8_t fill_from[MSY_DEVICE_BYTES]; /* from this device on. */
    uint32_t asked_count;                /* Others, since it is silent. */
};

struct msy_swim_member {
    struct msy_word word;          /* incarnation 0: nothing to tell. age_s is not kept. */
    uint64_t born_ms;              /* Its incarnation, by long_ms. */
    uint64_t since_ms;             /* Its state. */
    uint64_t change;               /* Number of the last change; */
    uint64_t told_by;              /* slots of peers that know it: they told it. */
    uint32_t sum;                  /* Of the word, for tallies. */
    enum msy_word_state shown;     /* 0: not yet. */
    uint64_t shown_unix_ms;        /* Since when. */
    uint64_t patience_ms;          /* That it asked for last. */
    uint32_t silent_s;             /* For how long it was silent when we accused it, */
    uint32_t asked_count;          /* and how many others were asked. */
    struct msy_swim_peer *peer;    /* Owned; NULL: not watched. */
    uint32_t in_space;             /* The port's: it was found to be in that space */
    uint64_t in_look;              /* when so many changes of members were known. */
    struct msy_swim_member *newer; /* By change. */
    struct msy_swim_member *older;
};

struct msy_swim {
    struct msy_alloc *alloc;
    struct msy_swim_ports ports;
    struct msy_prng prng;
    uint64_t beat_ms;
    uint64_t now_ms, unix_ms;
    uint64_t long_ms; /* Like now_ms, but goes on while the machine sleeps. */
    uint64_t timer_ms;
    struct msy_swim_member **members; /* Owned, ascending by device. */
    uint32_t members_count, members_cap;
    struct msy_swim_peer **peers; /* Lent by members, in order of arrival. */
    uint32_t peers_count, peers_cap;
    struct msy_swim_member *self; /* One of members. */
    struct msy_swim_member *newest;
    uint64_t change;
    uint64_t members_at_ms; /* No member's time comes before. */
    uint64_t renew_at_ms;   /* By long_ms. */
    uint64_t refuted_ms;
    uint64_t refutes; /* An incarnation of ours that was doubted; 0: none. */
    uint32_t health;  /* 0: good; each more makes us slower to accuse. */
    uint64_t health_at_ms;
    uint32_t patience_s; /* What we ask of others. */
    uint64_t patience_until_ms;
    uint64_t refused_count; /* Devices that there was no room for. */
    bool unshown;           /* Some turn did not fit into the effects. */
};

meshsync_status msy_swim_init(struct msy_swim *swim, const struct msy_swim_options *options,
                              uint64_t now_ms, uint64_t unix_ms);
void msy_swim_fini(struct msy_swim *swim);
/* *timer_at_ms: when a tick is due at the latest. Without memory a device stays unknown: that is
 * E_NO_MEMORY for MET, which may be said again. */
meshsync_status msy_swim_step(struct msy_swim *swim, const struct msy_swim_event *event,
                              struct msy_swim_effects *effects, uint64_t *timer_at_ms);
/* The session with device ended: with a word of either side, or lost, which silence is too. It has
 * no effects, and may be said at any time; a tick must follow soon. */
void msy_swim_gone(struct msy_swim *swim, const uint8_t device[MSY_DEVICE_BYTES], bool lost);

#endif
