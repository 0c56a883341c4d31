/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What goes into the mesh machine and what comes out of it: options and ports at its opening,
 * events and effects of each step, counts. Other rooms include mesh/mesh.h, which has the
 * functions too.
 */
#ifndef MSY_PEER_EVENTS_H
#define MSY_PEER_EVENTS_H

#include <meshsync/options.h>
#include <meshsync/sync.h>

#include "base/entropy.h"
#include "base/log.h"
#include "base/metrics.h"
#include "clock/dot.h"
#include "log/log.h"
#include "secure/identity.h"
#include "secure/verified.h"

struct msy_mesh; /* Opaque outside of the machine's rooms. */

struct msy_mesh_collection {
    char name[MESHSYNC_NAME_BYTES_MAX + 1]; /* "" before the first. */
    int32_t priority;                       /* enum meshsync_priority. */
};

/* An answer of a roll call that is compared with what lives here: struct msy_living_pass. */
struct msy_mesh_roll {
    struct msy_buf *owed;
    struct msy_buf *dead;
    struct msy_buf *ask;
};

/* What the store says of a device that is not a member. */
struct msy_mesh_verdict {
    int32_t reason;      /* enum meshsync_refusal_reason; 0: its ticket alone admits it. */
    bool blank;          /* The store does not even have the space's first change. */
    bool recorded;       /* Its ticket is on record. */
    bool limited;        /* Its ticket has a limited number of uses. */
    uint64_t expires_ms; /* Of its ticket; 0: never, or unknown. */
};

/* What the mesh machine asks about authority and content; implemented over access/access.h and
 * state/compact_live_set.h. */
struct msy_mesh_ports {
    meshsync_status (*is_member)(void *user, struct msy_store_txn *txn, uint32_t space,
                                 const uint8_t device[32], bool *has);
    meshsync_status (*may_join)(void *user, struct msy_store_txn *txn, uint32_t space,
                                const struct msy_join_claim *claim, bool *may);
    /* Judges a device that is not a member. May be NULL: then may_join decides. */
    meshsync_status (*refusal)(void *user, struct msy_store_txn *txn, uint32_t space,
                               const struct msy_join_claim *claim,
                               struct msy_mesh_verdict *verdict);
    /* The LSN of the change by which an administrator put a device out; 0: none did. May be NULL:
     * then none ever does. */
    meshsync_status (*removal)(void *user, struct msy_store_txn *txn, uint32_t space,
                               const uint8_t device[32], uint64_t *lsn);
    /* May a device delete? Only such a one is believed about forgotten changes. May be NULL: then
     * all may. */
    meshsync_status (*may_delete)(void *user, struct msy_store_txn *txn, uint32_t space,
                                  const uint8_t device[32], bool *may);
    /* The space's digest, for comparing at equal vectors. */
    meshsync_status (*digest)(void *user, struct msy_store_txn *txn, uint32_t space,
                              uint8_t digest[32]);
    /* The next collection of a space, by name, after the one that is in collection; E_END. May be
     * NULL: then all have the same priority. */
    meshsync_status (*collection)(void *user, struct msy_store_txn *txn, uint32_t space,
                                  struct msy_mesh_collection *collection);
    /* Roll calls. May be NULL: then none are held. */
    meshsync_status (*living_owed)(void *user, struct msy_store_txn *txn, uint32_t space,
                                   struct msy_buf *owed);
    meshsync_status (*living_write)(void *user, struct msy_store_txn *txn, uint32_t space,
                                    meshsync_bytes ask, size_t bytes_max, struct msy_buf *answer);
    meshsync_status (*living_compare)(void *user, struct msy_store_txn *txn, uint32_t space,
                                      meshsync_bytes answer, const struct msy_mesh_roll *roll);
    void *user;
};

/* What a node of another version would say, for simulations of mixed meshes: a peer must not be
 * disturbed by it. Zeros: what this version says. */
struct msy_mesh_offer {
    uint64_t version_min, version_max;
    uint64_t features;        /* Bits beside ours. */
    uint64_t lacks;           /* Bits of ours that it does not know. */
    uint32_t sketch_tips_min; /* Vectors are compared by sketches from so many tips on. */
    uint32_t part_bytes; /* Whatever is fetched is shared among peers, in parts of this size. */
    bool unknown;        /* Also sends kinds and elements that this version skips. */
};

struct msy_mesh_options {
    struct msy_alloc *alloc;
    struct msy_store *store;
    const struct msy_identity *identity;
    struct msy_entropy entropy;
    const struct msy_log *log; /* May be NULL. */
    struct msy_mesh_ports ports;
    uint64_t keepalive_ms;
    uint64_t retry_ms_max;
    uint64_t clock_ahead_ms_max; /* 0: peers' clocks are not looked at. */
    uint64_t rate_bytes_per_s;   /* Of changes sent, to all peers; 0: no bound. */
    uint64_t peer_bytes_per_s;   /* In one session. */
    uint64_t burst_bytes;        /* Of both; 0: what one second allows. */
    uint64_t day_bytes;          /* Of changes sent, in a day of UTC; 0: no bound. */
    uint64_t metered;            /* enum meshsync_metered. */
    uint64_t hours;              /* Bit h: changes may be sent from h:00 UTC on; 0: always. */
    uint64_t compression;        /* enum meshsync_compression, or a level. */
    uint64_t exchange;           /* enum meshsync_exchange. */
    uint64_t full_until_ms;      /* The store had no room: nothing is taken in before this time. */
    struct msy_mesh_offer offer;
    struct msy_verified *verified; /* May be NULL; lent. */
};

enum msy_mesh_event_type {
    MSY_MESH_TICK = 1,         /* now_ms reached what the last step returned as its timer. */
    MSY_MESH_LINK_UP = 2,      /* link is connected; accepted: by a listener, else by a DIAL. */
    MSY_MESH_LINK_DOWN = 3,    /* link is gone, or could not be made: status, text. */
    MSY_MESH_LINK_BYTES = 4,   /* bytes arrived on link. */
    MSY_MESH_LINK_DRAINED = 5, /* out_bytes of link's output are still unsent. */
    MSY_MESH_COMMITTED = 6,    /* Records lsn_first to lsn_last are durable. */
    MSY_MESH_RECEIVED = 7,     /* The replica dealt with the SUBMIT of this id. */
    MSY_MESH_SPACES = 8,       /* Membership in space changed; 0: the list of spaces, and
                                  lsn_first is the number of the only one that did, or 0. */
    MSY_MESH_MISSING = 9,      /* A cause is not here: ask for tip in space. */
    MSY_MESH_PEER_ADD = 10,    /* Dial text, for ever. */
    MSY_MESH_PEER_REMOVE = 11, /* Stop; status of the step: E_NOT_FOUND when it is not dialled. */
    MSY_MESH_LISTENING = 12,   /* We are reachable at text; told to peers. */
    MSY_MESH_STOP = 13,        /* Say goodbye on all sessions and close them. */
    MSY_MESH_FOUND = 14,       /* A peer may listen at text: dialled while there are few peers. */
    MSY_MESH_LAN = 15,         /* Beacons can be sent and received from now on. */
    MSY_MESH_BEACON_FROM = 16, /* Answer to BEACON_DUE: make one to be sent from host text, where
                                  port id takes links; 0: as LISTENING said. */
    MSY_MESH_BEACON_IN = 17,   /* The datagram bytes came from host text. */
    MSY_MESH_OUTSIDE = 18,     /* A router lets others in at text; status not OK: no longer. */
    MSY_MESH_VERIFIED = 19,    /* Of the SUBMIT with early set: the changes in bytes, of space, are
                                  good and about to be committed. RECEIVED follows. */
    MSY_MESH_LATER = 20, /* The replica does not take tip of space before lsn_last ms are over:
                                  until then it is not asked for, nor what follows from it. */
    MSY_MESH_KNOWN = 21, /* As TOLD in an earlier run: device bytes listened at text. */
    MSY_MESH_METER = 30, /* id: enum meshsync_metered, from now on. */
    MSY_MESH_ROUND = 31  /* Sync though metered, out_bytes each way, for lsn_last ms at most;
                                  id: not 0, and another for each round. Ignored while another is
                                  under way. */
};

struct msy_mesh_event {
    enum msy_mesh_event_type type;
    uint64_t now_ms;  /* Monotonic ms for timers. In every event. */
    uint64_t unix_ms; /* Wall clock, for expiry and what is shown. In every event. */
    uint32_t link;    /* Chosen by the shell, never reused in a run. */
    int32_t accepted;
    meshsync_bytes bytes; /* Lent for the step. */
    const char *text;     /* Address or words, lent; LINK_UP: the remote address. */
    meshsync_status status;
    uint64_t out_bytes;
    uint64_t id;                                              /* RECEIVED. */
    uint32_t space;                                           /* MISSING. */
    struct msy_tip tip;                                       /* MISSING. */
    uint64_t lsn_first, lsn_last;                             /* COMMITTED. */
    uint32_t accepted_count, duplicate_count, rejected_count; /* RECEIVED. */
};

enum msy_mesh_effect_type {
    MSY_MESH_DIAL = 1,   /* Connect link (number given by the machine, odd) to text. */
    MSY_MESH_SEND = 2,   /* Write bytes on link, in order. */
    MSY_MESH_CLOSE = 3,  /* Close link after what was sent; its LINK_DOWN will be ignored. May come
                            for a link that is no longer there: then it means nothing. */
    MSY_MESH_SUBMIT = 4, /* To the replica machine: load of space with id. */
    MSY_MESH_PEER = 5,   /* Notice: a peer came (status OK) or went (its reason). device. */
    MSY_MESH_SYNCED = 6, /* Notice: nothing left to fetch from device in space. */
    MSY_MESH_ALARM = 7,  /* Notice: words in text. */
    MSY_MESH_HELD = 8,   /* Notice: some peer's durable vector grew: look at waits again. */
    MSY_MESH_BEACON_DUE = 9, /* Say BEACON_FROM for each host of ours, after this step. */
    MSY_MESH_BEACON = 10,    /* Send bytes as one datagram to the local network. */
    MSY_MESH_REMEMBER = 11,  /* To the replica machine: REMEMBER bytes of space. */
    MSY_MESH_TOLD = 12,      /* To be remembered for the next run: device listens at text; status
                                not OK: no longer. */
    MSY_MESH_MEMBER = 20     /* Notice: device is alive, suspect, dead or left: enum
                                meshsync_member_state in id. */
};

/* What the replica machine is to do with the bytes of a SUBMIT. */
enum msy_mesh_load {
    MSY_MESH_LOAD_CHANGES = 0, /* Take in these changes, */
    MSY_MESH_LOAD_NAMES = 1,   /* or these names of forgotten ones. */
    MSY_MESH_LOAD_DEAD = 2,    /* Remove these values, which a forgotten change had killed. */
    MSY_MESH_LOAD_SETTLED = 3, /* Owe nothing more for these names. */
    MSY_MESH_LOAD_REFUSAL = 4  /* Of a REMEMBER: note why peers refuse this device. */
};

/* bytes and text belong to the effects list until it is reset. */
struct msy_mesh_effect {
    enum msy_mesh_effect_type type;
    uint32_t link;
    uint32_t space;
    uint64_t id;
    meshsync_bytes bytes;
    const char *text;
    meshsync_status status;
    uint8_t device[32];
    bool early;              /* SUBMIT: VERIFIED is of use. */
    enum msy_mesh_load load; /* SUBMIT. */
};

struct msy_mesh_block; /* Opaque. */
struct msy_mesh_effects {
    struct msy_mesh_effect *items;
    uint32_t count;
    uint32_t cap;
    struct msy_alloc *alloc;
    struct msy_mesh_block *blocks; /* Owned: memory of bytes and texts. */
};

struct msy_mesh_stats {
    MESHSYNC_STATS_MAP(MSY_STATS_MEMBER) /* changes_in: those of peers that the replica took. */
    uint64_t clock_bytes_out;  /* Of whole vectors and of what spares them, without records. */
    uint64_t packed_bytes_in;  /* Messages that were packed, before */
    uint64_t packed_bytes_out; /* and after. */
    uint64_t rate_waits;       /* Times that serving had to wait for its rate. */
    uint64_t clocks_equal;     /* Peers whose digest said all, */
    uint64_t clocks_asked;     /* and whose vector had to be asked for; */
    uint64_t clocks_since;     /* peers whose vector followed from one that both had; */
    uint64_t clocks_sought;    /* peers of whom a sketch was asked, */
    uint64_t clocks_swapped;   /* and whose vector was known by what differs. */
    uint64_t lifts;            /* Times that what goes first was looked for in the log. */
    uint64_t mends_asked;      /* Changes of damaged records that were asked for. */
    uint64_t changes_early;    /* Of those out: pushed on before they were durable here. */
    uint64_t changes_again;    /* Fetched changes that had come before. */
    uint64_t parts_in;         /* Parts of what was fetched from several peers. */
};

/* What the digests of the peers in session have shown. */
struct msy_agreement {
    uint32_t agree;     /* Devices with the same content. */
    bool differs;       /* One has the same changes and another content: */
    uint8_t device[32]; /* this one. */
};

#endif
