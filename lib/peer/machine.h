/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What all subjects of the mesh machine share: links, channels, spaces, and the step at hand. Each
 * subject keeps its own state in a struct of its own, which only its files can look into:
 *
 *   compare   sync/compare.h    what do two peers both hold
 *   fetch     sync/fetch.h      what is asked for, at whom
 *   serve     sync/serve.h      what is sent, to whom
 *   pace      sync/pace.h       when, and how fast
 *   presence  presence/state.h  who is there, and how to reach them
 *
 * A function that takes a link may close it: its state is then MSY_LINK_GONE. Links are freed at
 * the end of the step only, so that pointers to them stay good.
 */
#ifndef MSY_PEER_MACHINE_H
#define MSY_PEER_MACHINE_H

#include "base/sm.h"
#include "peer/bounds.h"
#include "peer/events.h"
#include "secure/noise.h"
#include "wire/change.h"
#include "wire/message.h"

#define MSY_NEVER UINT64_MAX

/* --- channels: one space in one session ------------------------------------------------------ */

/* Where a space stands with one peer; channel.c has the drawing. */
enum msy_channel_state {
    MSY_CHANNEL_REFUSED = 0, /* Both hold the space, and nobody lets the other in. */
    MSY_CHANNEL_LISTENS = 1, /* The peer lets us in: it tells, we fetch. */
    MSY_CHANNEL_TELLS = 2,   /* We let the peer in: we tell, it fetches. */
    MSY_CHANNEL_OPEN = 3,    /* Both ways. */
    MSY_CHANNEL_STATE_COUNT = 4
};
/* The ways that stand open, to ask for with msy_channel_is. */
enum msy_channel_way { MSY_WAY_ANY = 0, MSY_WAY_IN = 1, MSY_WAY_OUT = 2, MSY_WAY_BOTH = 3 };

struct msy_channel {
    enum msy_channel_state state;
    uint32_t space;
    uint32_t ours;   /* Number in our messages. */
    uint32_t theirs; /* Number in the peer's; valid when it has one. */
    bool has_ours;
    bool has_theirs;
    bool was_let_in; /* And then no longer; */
    uint64_t fence;  /* so what it asked before its answer to this ping is void. */
    bool grants;     /* The peer lets us in, by its last OPEN. */
    bool has_invite; /* It is joining, and showed an invitation. */
    bool unheard;    /* That does not let it in: nothing is taken from it. */
    bool objects;    /* It knows of its removal, and of something that we lack which undoes it. */
    bool rejoined;   /* It waits for a member record of ours that our introduction lacks. */
    uint8_t refuses; /* Why we refuse the peer: enum meshsync_refusal_reason; 0: we do not. */
    uint8_t refused; /* Why it refuses us, by its last OPEN. */
    uint32_t ticket; /* The space's `ticket` when we sent our last OPEN. */
    uint64_t opened_ms; /* When its last OPEN came. */
    uint8_t invite[32];
    uint8_t proof[64];
    /* For everybody to see. */
    bool told;                 /* What the peer holds is known: */
    struct msy_vector durable; /* this, by its word. */
    struct msy_vector sent;    /* What it got from us in this session. */
    bool fetching;             /* A WANT is out and no END has come. */
    bool serving;              /* It asked, and is not at the end. */
    /* Owned, as long as the channel. */
    struct msy_compare_channel *compare;
    struct msy_fetch_channel *fetch;
    struct msy_serve_channel *serve;
};

/* --- links ----------------------------------------------------------------------------------- */

enum msy_mesh_link_state {
    MSY_LINK_DIALING = 0,
    MSY_LINK_GREETING = 1,
    MSY_LINK_LIVE = 2,
    MSY_LINK_GONE = 3,
    MSY_LINK_STATE_COUNT = 4
};

/* What a peer must show for one of our spaces in this session. */
struct msy_expected {
    uint8_t id[MSY_BLIND_BYTES];
    uint32_t space;
};

/* What a link carries, as seen while it had more to carry. */
struct msy_flow {
    uint64_t since_ms; /* 0: it is not watched now. */
    uint64_t bytes;
    uint64_t bytes_per_s; /* 0: not known. */
};

struct msy_mesh_link {
    enum msy_mesh_link_state state;
    uint32_t number;
    bool accepted;
    bool lost;    /* The other end is gone: nothing to close. */
    bool greeted; /* The peer's preamble has come. */
    bool hello;   /* Its HELLO has come. */
    bool bye;     /* Its BYE has come: it needs none. */
    bool opened;  /* It has shown that it knows one of our spaces. */
    bool listed;  /* Its list of spaces has come. */
    bool alone;   /* It has no other session. */
    uint64_t greet_by_ms;
    uint64_t live_ms;  /* Since when. */
    uint64_t heard_ms; /* Monotonic. */
    uint64_t heard_unix_ms;
    uint64_t sent_ms;
    uint64_t beat_at_ms;  /* When to look at silence. */
    uint64_t serve_at_ms; /* When to serve on. */
    uint64_t twin_at_ms;  /* When to judge a second session. */
    uint64_t tell_at_ms;  /* When to tell addresses. */
    uint64_t rest_at_ms;  /* When to say what only a longer session needs. */
    char remote[MSY_ADDRESS_BYTES_MAX];
    struct msy_noise noise;
    struct msy_noise_cipher sending;
    struct msy_noise_cipher receiving;
    uint8_t hash[64]; /* Of the handshake. */
    uint8_t device[MSY_DEVICE_BYTES];
    uint8_t instance[MSY_INSTANCE_BYTES];
    uint64_t version;
    uint64_t offered;       /* Feature bits of our greeting. */
    uint64_t features;      /* Of both. */
    struct msy_buf in;      /* Of the record that is arriving. */
    struct msy_buf message; /* Opened bytes that are not yet a whole message. */
    struct msy_buf plain;   /* Messages of this step. */
    struct msy_buf out;     /* Bytes of this step, as they go. */
    size_t changes_start;   /* In plain: the last CHANGES, extended while it is the end. */
    size_t changes_end;
    uint64_t out_bytes; /* Unsent, as far as known. */
    uint64_t bytes_in;
    uint64_t bytes_out;
    struct msy_flow flow_in;    /* While it streams to us. */
    struct msy_flow flow_out;   /* While something waits to be sent. */
    uint64_t message_bytes_max; /* Of the peer. */
    uint64_t ping_number;
    uint64_t pong_number; /* The latest that it answered. */
    uint64_t ping_ms;
    bool ping_out;
    uint64_t peer_beat_ms; /* It gives signs of life no more often than that; 0: as usual. */
    bool beat_told;        /* It knows that ours are not the usual ones. */
    uint64_t clock_at_ms;  /* From then on a PING asks for the peer's clock. */
    uint64_t rtt_us;
    struct msy_channel **channels; /* Owned, ascending by space. */
    uint32_t channels_count;
    uint32_t channels_cap;
    struct msy_channel **slots; /* By the peer's number; entries may be NULL. */
    uint32_t slots_count;
    uint32_t slots_cap;
    uint32_t ours_next;
    struct msy_expected *expected; /* Owned, ascending by id. */
    uint32_t expected_count;
    uint32_t expected_cap;
    uint8_t pad_key[32];        /* Hides how many spaces we offer. */
    meshsync_status end_status; /* Why it has ended, */
    const char *end_words;      /* in words that last as long as the step; */
    bool was_live;              /* it was a session, */
    bool parted;                /* and all others were told. */
    /* Owned, from the beginning of the session on. */
    struct msy_compare_link *compare;
    struct msy_fetch_link *fetch;
    struct msy_serve_link *serve;
    struct msy_pace_link *pace;
    struct msy_presence_link *presence;
};

/* --- spaces, and the machine ------------------------------------------------------------------ */

struct msy_mesh_space {
    uint32_t number;
    uint32_t version;
    uint32_t needs;  /* Peers that lack one of these features are told nothing of it. */
    uint32_t ticket; /* Changes whenever the invitation that we show does. */
    bool joining;
    bool newcomer; /* It was joining, and has not caught up since. */
    bool seen;     /* While the list is read. */
    uint8_t id[MESHSYNC_SPACE_ID_BYTES];
    uint8_t discovery[32];
    uint8_t invite_seed[32];
    bool stale;               /* vector must be read again. */
    struct msy_vector vector; /* Durable here. */
    bool has_clock;
    uint8_t clock[32]; /* Hash of vector, while it has one. */
    uint64_t parts_at_ms;
    uint64_t roll_at_ms;
    uint64_t wants_at_ms;
    uint64_t note_at_ms;
    uint64_t recheck_at_ms;
    uint64_t digest_at_ms;
    bool touched;                        /* The commit at hand has records of this space. */
    struct msy_mesh_space *touched_next; /* The next space with such records. */
    uint32_t kept_count;                 /* Open sessions that are needed, as last counted. */
    /* Owned, as long as the space. */
    struct msy_compare_space *compare;
    struct msy_fetch_space *fetch;
    struct msy_serve_space *serve;
    struct msy_pace_space *pace;
};

struct msy_mesh {
    struct msy_alloc *alloc;
    struct msy_store *store;
    const struct msy_identity *identity;
    struct msy_entropy entropy;
    struct msy_prng prng;
    const struct msy_log *log;
    struct msy_mesh_ports ports;
    uint64_t keepalive_ms;
    uint64_t retry_ms_max;
    uint64_t compression;
    uint64_t exchange; /* enum meshsync_exchange. */
    uint64_t peer_bytes_per_s;
    uint64_t burst_bytes;
    uint64_t metered;              /* enum meshsync_metered. */
    uint64_t clock_ahead_ms_max;   /* 0: peers' clocks are not looked at. */
    struct msy_mesh_offer offer;   /* Filled in. */
    struct msy_verified *verified; /* Lent; may be NULL. */
    uint64_t assertions;           /* Of the process that had failed when this was opened. */
    uint8_t device[MSY_DEVICE_BYTES];
    uint8_t instance[MSY_INSTANCE_BYTES];
    uint64_t now_ms;
    uint64_t unix_ms;
    bool stopping;
    bool offer_due;                   /* The list of spaces is not the one that was offered. */
    uint64_t offer_at_ms;             /* When it may be offered again, */
    uint64_t offered_ms;              /* and when it was. */
    bool held;                        /* Somebody's durable vector grew in this step. */
    meshsync_status failed;           /* The first failure of this step to report. */
    struct msy_mesh_effects *effects; /* Of this step. */
    struct msy_mesh_link **links;     /* Owned, ascending by number. */
    uint32_t links_count;
    uint32_t links_cap;
    uint32_t link_next;             /* Odd. */
    bool links_ended;               /* Some have, and not everybody was told. */
    struct msy_mesh_space **spaces; /* Owned, ascending by number. */
    uint32_t spaces_count;
    uint32_t spaces_cap;
    uint64_t committed_lsn; /* The last record that we were told of. */
    uint64_t reload_at_ms;  /* When to read the list of spaces again, which failed. */
    uint64_t links_at_ms;   /* No link has something to do before. */
    uint64_t spaces_at_ms;  /* No space has. */
    struct msy_mesh_stats stats;
    struct msy_change_header header; /* Scratch: too large for a stack frame. */
    struct msy_buf scratch;
    struct msy_vector tips; /* Scratch. */
    /* Owned, as long as the machine. */
    struct msy_compare *compare;
    struct msy_fetch *fetch;
    struct msy_serve *serve;
    struct msy_pace *pace;
    struct msy_presence *presence;
};

static inline uint64_t msy_min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline bool msy_channel_is(const struct msy_channel *channel, enum msy_channel_way ways)
{
    return ((unsigned)channel->state & (unsigned)ways) == (unsigned)ways;
}

#endif
