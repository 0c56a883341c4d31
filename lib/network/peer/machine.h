/* SPDX-License-Identifier: Apache-2.0 */
/*
 * State that all subsystems of the mesh state machine share: links, channels, spaces and the
 * current step. Each component also has private state, which only its own files may access:
 *
 *   compare   sync/compare.h    comparing version vectors and content with peers
 *   fetch     sync/fetch.h      requesting and receiving changes
 *   serve     sync/serve.h      pushing and streaming changes
 *   pace      sync/pace.h       batching, metering and sync rounds
 *   presence  presence/state.h  membership, addresses and neighbours
 *
 * Any function that takes a link may close it, which sets its state to MSY_LINK_GONE. Links are
 * freed only at the end of the step, so pointers to them stay valid until then.
 */
#ifndef MSY_PEER_MACHINE_H
#define MSY_PEER_MACHINE_H

#include "base/state_transitions.h"
#include "peer/events.h"
#include "peer/limits.h"
#include "secure/noise.h"
#include "wire/change.h"
#include "wire/message.h"

#define MSY_NEVER UINT64_MAX

/* --- channels: one space in one session ------------------------------------------------------ */

/* Which side has granted the other access to the space. channel.c has the state diagram. */
enum msy_channel_state {
    MSY_CHANNEL_REFUSED = 0,  /* Both sides have the space, but neither grants access. */
    MSY_CHANNEL_INBOUND = 1,  /* The peer grants us access: it advertises and we fetch. */
    MSY_CHANNEL_OUTBOUND = 2, /* We grant the peer access: we advertise and it fetches. */
    MSY_CHANNEL_OPEN = 3,     /* Both sides grant access. */
    MSY_CHANNEL_STATE_COUNT = 4
};
/* Directions of data flow on a channel, for msy_channel_is(). IN is from the peer to us. */
enum msy_channel_dir { MSY_DIR_ANY = 0, MSY_DIR_IN = 1, MSY_DIR_OUT = 2, MSY_DIR_BOTH = 3 };

struct msy_channel {
    enum msy_channel_state state;
    bool reported; /* The replica knows that this peer was synced after a loss. */
    bool told_incomplete, peer_incomplete; /* The last INCOMPLETE that was sent, and received. */
    uint32_t space;
    uint32_t ours;   /* Channel number in our messages, if has_ours is set. */
    uint32_t theirs; /* Channel number in the peer's messages, if has_theirs is set. */
    bool has_ours;
    bool has_theirs;
    bool was_granted; /* True if we granted access on this channel and later withdrew it. */
    /* Number of a PING that acts as a barrier. Until the peer answers it, we ignore the peer's
     * requests, because they were sent before we withdrew access. */
    uint64_t fence;
    bool grants;        /* True if the peer's last OPEN granted us access. */
    bool read_key;      /* True if the peer is a temporary node, on which nothing may rely. */
    bool has_invite;    /* True if the peer is joining and has presented an invitation. */
    bool ignored;       /* True if we accept no data because the peer is revoked or its ticket is
                           invalid. */
    bool disputes;      /* True if the peer disputes our refusal because it has records that we
                           lack. */
    bool rejoined;      /* True if we rejoined with a new ticket and the peer awaits our new member
                           record. */
    uint8_t refuses;    /* Why we refuse the peer (enum meshsync_refusal_reason), or 0. */
    uint8_t refused;    /* Why the peer refuses us according to its last OPEN, or 0. */
    uint32_t ticket;    /* The space's `ticket` counter when we sent our last OPEN. */
    uint64_t opened_ms; /* When the peer's last OPEN arrived. */
    uint8_t invite[32];
    uint8_t proof[64];
    /* Sync state that all components may read. */
    bool vector_known;         /* True if `durable` holds the peer's complete version vector. */
    struct msy_vector durable; /* The changes that the peer has reported as durable. */
    struct msy_vector sent;    /* The changes that we sent to the peer in this session. */
    bool fetching;             /* True if we sent a WANT message and have not received its END. */
    bool serving;              /* True if we received a WANT message and have not sent its END. */
    bool transferring;         /* True while contents are being requested or sent. */
    /* Private state of the components; owned by the channel. */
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

/* The blinded id by which the peer must refer to one of our spaces in this session. */
struct msy_expected {
    uint8_t id[MSY_BLIND_BYTES];
    uint32_t space;
};

/* Throughput of a link in one direction, measured only while the link is busy. */
struct msy_flow {
    uint64_t since_ms; /* Start of the current sample, or 0 if not measuring. */
    uint64_t bytes;
    uint64_t bytes_per_s; /* Moving average, or 0 if unknown. */
};

/* The links with numbers from `first` to before `end`. A zeroed range is empty. */
struct msy_link_range {
    uint64_t first, end;
};

struct msy_mesh_link {
    enum msy_mesh_link_state state;
    uint32_t number;
    bool touched; /* True if the end of the step must visit the link. */
    bool accepted;
    bool lost;        /* True if the connection is already gone, so no CLOSE is needed. */
    bool greeted;     /* True if the peer's preamble has arrived. */
    bool bye;         /* True if the peer's BYE has arrived, so we need not send one. */
    bool opened;      /* True if the peer has proved that it knows one of our spaces. */
    bool missed_open; /* The peer has granted a space that we did not have at the time. */
    bool listed;      /* True if the peer's SPACES message has arrived. */
    bool outdated;    /* True if the peer lacks a required feature. */
    bool alone;       /* True if the peer had no other session at the handshake. */
    bool may_answer;  /* True if the peer lists all of its spaces, so that we need not. */
    struct msy_mesh_link *bucket_next; /* Next in its list of mesh->buckets. */
    uint64_t greet_by_ms;
    uint64_t live_ms;  /* When the handshake completed. */
    uint64_t heard_ms; /* When we last received bytes (monotonic). */
    uint64_t heard_unix_ms;
    uint64_t sent_ms;
    uint64_t partial_ms;      /* Since when the input has always ended inside a message, or 0. */
    uint64_t noted_ms;        /* When its progress was last noted in its spaces. */
    uint64_t moved_ms;        /* When a transfer on this link last made progress, or 0. */
    uint64_t moving_ms;       /* Start of the progress that no MOVING has reported. */
    uint64_t told_moving_ms;  /* When the peer was last told of progress on another link. */
    uint64_t probed_ms;       /* When a sync round asked the peer for an answer, or 0. */
    uint64_t heartbeat_at_ms; /* Timer for heartbeats and timeouts. */
    uint64_t serve_at_ms;     /* Timer for streaming more changes. */
    uint64_t duplicate_at_ms; /* Timer for resolving a duplicate session. */
    uint64_t addresses_at_ms; /* Timer for advertising addresses. */
    uint64_t deferred_at_ms;  /* Timer for messages that only a long-lived session needs. */
    char remote[MSY_ADDRESS_BYTES_MAX];
    struct msy_noise noise;
    struct msy_noise_cipher sending;
    struct msy_noise_cipher receiving;
    uint8_t hash[64]; /* Noise handshake hash. */
    uint8_t device[MSY_DEVICE_BYTES];
    uint8_t instance[MSY_INSTANCE_BYTES];
    struct msy_buf former; /* The peer's unverified succession (secure/succession.h). */
    uint64_t version;
    uint64_t offered;       /* Feature bits in our greeting. */
    uint64_t features;      /* Feature bits that both sides offered. */
    struct msy_buf in;      /* The partially received record. */
    struct msy_buf message; /* Decrypted bytes that do not yet form a complete message. */
    struct msy_buf plain;   /* Outgoing messages of this step, before encryption. */
    struct msy_buf out;     /* Outgoing bytes of this step, as sent on the wire. */
    /* Offset of the last CHANGES message in the `plain` buffer. More changes can be appended to
     * that message until another message follows it. */
    size_t changes_start;
    size_t changes_end;
    uint64_t out_bytes; /* Bytes that the host has not yet reported as sent. */
    uint64_t bytes_in;
    uint64_t bytes_out;
    struct msy_flow flow_in;  /* Measured while the peer streams to us. */
    struct msy_flow flow_out; /* Measured while output is waiting to be sent. */
    uint64_t ping_number;
    uint64_t pong_number; /* Number of the latest PING that the peer answered. */
    uint64_t ping_ms;
    bool ping_out;
    uint64_t
        peer_heartbeat_ms; /* Heartbeat interval that the peer announced, or 0 for the default. */
    bool heartbeat_announced; /* True if we have announced the longer, metered heartbeat
                                 interval. */
    uint64_t clock_at_ms;     /* From this time on, a PING also requests the peer's clock. */
    uint64_t rtt_us;
    struct msy_channel **channels; /* Owned, sorted by space. */
    uint32_t channels_count;
    uint32_t channels_cap;
    struct msy_channel **slots; /* Indexed by the peer's channel number; may contain NULL. */
    uint32_t slots_count;
    uint32_t slots_cap;
    uint32_t ours_next;
    struct msy_expected *expected; /* Owned, sorted by id. */
    uint32_t expected_count;
    uint32_t expected_cap;
    struct msy_buf peer_ids;    /* The peer's last list of spaces, if may_answer is set. */
    uint64_t matched_serial;    /* Spaces up to this serial were looked up in that list. */
    uint8_t pad_key[32];        /* Key for the padding ids that hide how many spaces we have. */
    meshsync_status end_status; /* Why the link was closed. */
    const char *end_reason;     /* The reason as text; valid until the end of the step. */
    int32_t end_code;           /* The reason as an enum meshsync_reason. */
    bool was_live;              /* True if the link was a session before it was closed. */
    bool close_notified;        /* True if the subsystems have been notified of the close. */
    /* Private state of the components; owned, and allocated when the session starts. */
    struct msy_compare_link *compare;
    struct msy_fetch_link *fetch;
    struct msy_serve_link *serve;
    struct msy_pace_link *pace;
    struct msy_presence_link *presence;
};

/* --- spaces and the state machine ------------------------------------------------------------- */

struct msy_mesh_space {
    uint32_t number; /* Number of the current copy, which channels and the store use. */
    uint32_t first;  /* First number, which the host uses. */
    uint64_t serial; /* Value of mesh->spaces_serial when `discovery` was set. */
    struct msy_mesh_link **links; /* The links with a channel for this space, sorted by number. */
    uint32_t links_count, links_cap;
    uint64_t swap_lsn;   /* The copy's records up to this LSN are not new. */
    struct msy_buf held; /* Sorted certificate ids of the held snapshots. */
    uint32_t version;
    uint32_t ticket; /* Incremented whenever the ticket that we present changes. */
    bool joining;
    bool labelled;   /* True if the space requires a label. */
    bool newcomer;   /* True if this node joined the space and has not yet caught up. */
    bool had_loss;   /* See msy_gap_is_loss(). */
    bool incomplete; /* True while the history has an open gap (sync/catch_up.h). */
    bool seen;       /* True if the last reload of the space list found this space. */
    uint8_t id[MESHSYNC_SPACE_ID_BYTES];
    uint8_t discovery[32];
    uint8_t invite_seed[32];
    bool stale;               /* True if `vector` must be reloaded from the store. */
    struct msy_vector vector; /* The changes that are durable here. */
    bool has_clock;
    uint8_t clock[32]; /* Cached hash of `vector`, if has_clock is set. */
    uint64_t parts_at_ms;
    uint64_t offers_at_ms;
    uint64_t wants_at_ms;
    uint64_t note_at_ms;
    uint64_t recheck_at_ms;
    uint64_t digest_at_ms;
    bool touched;                        /* True if the current commit has records of this space. */
    uint64_t unproven_lsn;               /* The first change with an unproven redaction, or 0. */
    struct msy_mesh_space *touched_next; /* Next in the list of touched spaces. */
    uint32_t kept_count;                 /* Number of sessions that we need to keep and that have
                                            this space open. */
    /* Private state of the components; owned by the space. */
    struct msy_compare_space *compare;
    struct msy_fetch_space *fetch;
    struct msy_serve_space *serve;
    struct msy_pace_space *pace;
    uint64_t moved_ms; /* When a transfer with any of its peers last made progress, or 0. */
    uint64_t round;    /* The last sync round in which a peer of the space had its turn, or 0. */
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
    uint64_t sessions_max;
    uint64_t full_warning_ms; /* The earliest time to warn again that peers are turned away. */
    uint64_t retry_ms_max;
    uint64_t compression;
    uint64_t exchange; /* enum meshsync_exchange. */
    uint64_t peer_bytes_per_s;
    uint64_t burst_bytes;
    uint64_t metered;               /* enum meshsync_metered. */
    uint64_t clock_ahead_ms_max;    /* 0 disables checks of the peers' clocks. */
    struct msy_mesh_offer offer;    /* The options' `offer`, with defaults filled in. */
    struct msy_sig_cache *verified; /* Borrowed; may be NULL. */
    uint64_t assertions;            /* Failed assertions in the process before msy_mesh_open(). */
    uint8_t device[MSY_DEVICE_BYTES];
    uint8_t instance[MSY_INSTANCE_BYTES];
    uint64_t now_ms;
    uint64_t unix_ms;
    bool stopping;
    bool offer_due;                   /* True if the list of spaces has changed since it was last
                                         sent. */
    uint64_t offer_at_ms;             /* When the list of spaces may be sent again. */
    uint64_t offered_ms;              /* When the list of spaces was last sent. */
    bool acked;                       /* True if this step must emit MSY_MESH_ACKED. */
    meshsync_status failed;           /* The first failure of this step, which the step returns. */
    struct msy_mesh_effects *effects; /* The effect list of this step. */
    struct msy_mesh_link **links;     /* Owned, sorted by number. */
    uint32_t links_count;
    uint32_t links_cap;
    /* The earliest timer of each link and each space, in the order of their tables. A step reads
     * these instead of the idle links and spaces themselves. An entry may be too early. */
    uint64_t *links_due_ms, *spaces_due_ms;
    uint32_t links_due_cap, spaces_due_cap;
    struct msy_link_range touched; /* Covers the links with input, output or a new state. */
    /* Sessions by the first byte of the device key, each list sorted by number. */
    struct msy_mesh_link *buckets[UINT8_MAX + 1];
    uint64_t spaces_serial;
    uint32_t link_next;             /* Number for the next dialled link; always odd. */
    bool links_ended;               /* True if a link was closed and the subsystems are not yet
                                       notified. */
    struct msy_mesh_space **spaces; /* Owned, sorted by number. */
    uint32_t spaces_count;
    uint32_t spaces_cap;
    uint64_t committed_lsn; /* The last LSN that a COMMITTED event reported. */
    uint64_t reload_at_ms;  /* When to retry a failed reload of the list of spaces. */
    uint64_t links_at_ms;   /* No link timer expires before this time. */
    uint64_t spaces_at_ms;  /* No space timer expires before this time. */
    struct msy_mesh_stats stats;
    struct msy_change_header header; /* Scratch space; too large for the stack. */
    struct msy_buf scratch;
    struct msy_vector tips; /* Scratch space. */
    /* Private state of the components; owned by the state machine. */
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

static inline void msy_link_range_add(struct msy_link_range *range, uint64_t number)
{
    range->first = range->end == 0 ? number : msy_min_u64(range->first, number);
    range->end = range->end > number ? range->end : number + 1;
}

/* Makes the end of the step visit the link, to send its output or free it. */
static inline void msy_mesh_link_touch(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    link->touched = true;
    msy_link_range_add(&mesh->touched, link->number);
}

/* Returns first_ms doubled `tries` times, but at most most_ms. */
static inline uint64_t msy_backoff_ms(uint64_t first_ms, uint32_t tries, uint64_t most_ms)
{
    return msy_min_u64(first_ms << (tries < 24 ? tries : 24), most_ms);
}

static inline bool msy_channel_is(const struct msy_channel *channel, enum msy_channel_dir ways)
{
    return ((unsigned)channel->state & (unsigned)ways) == (unsigned)ways;
}

#endif
