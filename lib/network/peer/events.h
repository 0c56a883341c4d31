/* SPDX-License-Identifier: Apache-2.0 */
/* Input and output types of the mesh state machine: options, store callbacks, events, effects and
 * statistics. The network layer and the simulator get these types through mesh/mesh.h. */
#ifndef MSY_PEER_EVENTS_H
#define MSY_PEER_EVENTS_H

#include <meshsync/options.h>
#include <meshsync/sync.h>

#include "base/entropy.h"
#include "base/logging.h"
#include "base/metrics.h"
#include "clock/dot.h"
#include "log/log.h"
#include "secure/identity.h"
#include "secure/signature_cache.h"
#include "wire/content_link.h"

struct msy_image_position;
struct msy_mesh; /* Defined in peer/machine.h; opaque to the host. */

struct msy_mesh_collection {
    char name[MESHSYNC_NAME_BYTES_MAX + 1]; /* Empty to start the iteration. */
    int32_t priority;                       /* enum meshsync_priority. */
};

/* The result of evaluating a device that is not a member of the space. */
struct msy_mesh_verdict {
    int32_t reason;      /* enum meshsync_refusal_reason, or 0 if the ticket is sufficient. */
    bool blank;          /* True if the store has no change of the space at all. */
    bool recorded;       /* True if the store has a record of the device's ticket. */
    bool limited;        /* True if the ticket has a limited number of uses. */
    uint64_t expires_ms; /* Expiry time of the ticket, or 0 if it has none or is unknown. */
};

struct msy_tag_page;

/* Callbacks through which the mesh state machine reads permissions and content from the store.
 * couple/couple.c implements them. */
struct msy_mesh_ports {
    meshsync_status (*is_member)(void *user, struct msy_store_txn *txn, uint32_t space,
                                 const uint8_t device[32], bool *has);
    /* Like is_member, for read keys. May be NULL. */
    meshsync_status (*is_read_key)(void *user, struct msy_store_txn *txn, uint32_t space,
                                   const uint8_t device[32], bool *is_key);
    meshsync_status (*may_join)(void *user, struct msy_store_txn *txn, uint32_t space,
                                const struct msy_join_claim *claim, bool *may);
    /* Evaluates a device that is not a member. If this callback is NULL, may_join is used
     * instead. */
    meshsync_status (*refusal)(void *user, struct msy_store_txn *txn, uint32_t space,
                               const struct msy_join_claim *claim,
                               struct msy_mesh_verdict *verdict);
    /* Gets the LSN of the change that revoked the device, or 0 if it is not revoked. If this
     * callback is NULL, no device is considered revoked. */
    meshsync_status (*revocation)(void *user, struct msy_store_txn *txn, uint32_t space,
                                  const uint8_t device[32], uint64_t *lsn);
    /* Checks whether a device has the delete permission. Only such a device is trusted when it says
     * that values were erased. If this callback is NULL, all devices are trusted. */
    meshsync_status (*may_delete)(void *user, struct msy_store_txn *txn, uint32_t space,
                                  const uint8_t device[32], bool *may);
    /* See access/rights_preview.h. Both are needed if may_delete is set. */
    meshsync_status (*preview_collect)(struct msy_buf *evidence, meshsync_bytes list);
    meshsync_status (*preview_may_delete)(void *user, struct msy_store_txn *txn, uint32_t space,
                                          meshsync_bytes evidence, const uint8_t device[32],
                                          bool *may);
    /* Gets the content digest of the space. Peers compare digests when their version vectors are
     * equal. */
    meshsync_status (*digest)(void *user, struct msy_store_txn *txn, uint32_t space,
                              uint8_t digest[32]);
    /* Advances *collection to the next collection in name order, or returns E_END. If this callback
     * is NULL, all collections have the same priority. */
    meshsync_status (*collection)(void *user, struct msy_store_txn *txn, uint32_t space,
                                  struct msy_mesh_collection *collection);
    /* Reads the next rows of a held image, as msy_image_read() does. */
    meshsync_status (*image_read)(struct msy_store_txn *txn, uint32_t space,
                                  const uint8_t digest[32], struct msy_image_position *position,
                                  size_t budget_bytes, struct msy_buf *out);
    /* Answers a request for a page of a tag, as msy_tag_serve() does. May be NULL. */
    meshsync_status (*tag_serve)(struct msy_store_txn *txn, uint32_t space,
                                 struct msy_tag_page *page, size_t bytes, struct msy_buf *out);
    /* Checks whether a device has left the space, as msy_has_departed() does. May be NULL. */
    meshsync_status (*has_departed)(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                    uint32_t space, const uint8_t device[32], bool *departed);
    void *user;
};

/* What a node offers in the handshake. The host adds and removes optional features, and the
 * simulator imitates other releases. A field that is 0 selects the default. */
struct msy_mesh_offer {
    uint64_t version_min, version_max;
    uint64_t features;        /* Additional feature bits to offer. */
    uint64_t lacks;           /* Feature bits not to offer. */
    uint32_t sketch_tips_min; /* Minimum number of tips for comparing vectors by sketch. */
    uint32_t part_bytes;      /* If not 0, every fetch is parallel and uses parts of this size. */
    bool unknown;             /* If true, also send message types and fields unknown to this
                                 release. */
};

struct msy_mesh_options {
    struct msy_alloc *alloc;
    struct msy_store *store;
    const struct msy_identity *identity;
    struct msy_entropy entropy;
    const struct msy_log *log; /* May be NULL. */
    struct msy_mesh_ports ports;
    uint64_t keepalive_ms;
    uint64_t sessions_max; /* 0 selects MSY_SESSIONS_MAX. */
    uint64_t retry_ms_max;
    uint64_t clock_ahead_ms_max; /* 0 disables checks of the peers' clocks. */
    uint64_t rate_bytes_per_s;   /* Rate limit for changes sent to all peers, or 0 for none. */
    uint64_t peer_bytes_per_s;   /* Rate limit for changes sent in one session, or 0 for none. */
    uint64_t burst_bytes;        /* Burst size of both rate limits; 0 means one second of data. */
    uint64_t day_bytes;          /* Quota for changes sent per UTC day, or 0 for none. */
    uint64_t metered;            /* enum meshsync_metered. */
    uint64_t hours;              /* Bit h allows sending changes in UTC hour h; 0 allows all
                                    hours. */
    uint64_t compression;        /* enum meshsync_compression, or a zstd level. */
    uint64_t exchange;           /* enum meshsync_exchange. */
    uint64_t full_until_ms;      /* After the store was full, the time at which changes are accepted
                                    again. */
    struct msy_mesh_offer offer;
    struct msy_sig_cache *verified; /* Borrowed; may be NULL. */
};

enum msy_mesh_event_type {
    MSY_MESH_TICK = 1,         /* The timer that the last step returned has expired. */
    MSY_MESH_LINK_UP = 2,      /* `link` is connected. `accepted` is 0 if it came from a DIAL. */
    MSY_MESH_LINK_DOWN = 3,    /* `link` closed or failed to connect; see `status` and `text`. */
    MSY_MESH_LINK_BYTES = 4,   /* `bytes` arrived on `link`; none if they wait behind a loss.
                                  `out_bytes` is set while the kernel delivers a backlog. */
    MSY_MESH_LINK_DRAINED = 5, /* `link` sent data; `out_bytes` are still unsent. */
    MSY_MESH_COMMITTED = 6,    /* Log records `lsn_first` to `lsn_last` are durable. */
    MSY_MESH_RECEIVED = 7,     /* The replica has processed the SUBMIT with this `id`. */
    /* The membership of `space` changed. If `space` is 0, the list of spaces changed instead. In
     * that case `lsn_first` holds the number of the affected space, or 0 if several may be
     * affected. */
    MSY_MESH_SPACES = 8,
    MSY_MESH_MISSING = 9,      /* Fetch `tip` in `space`: the replica needs it as a dependency. */
    MSY_MESH_PEER_ADD = 10,    /* Dial the address `text`, and redial it indefinitely. */
    MSY_MESH_PEER_REMOVE = 11, /* Stop dialling the address `text`. The step fails with E_NOT_FOUND
                                  if that address was never added. */
    MSY_MESH_LISTENING = 12,   /* This node listens at `text`, which is advertised to peers. */
    MSY_MESH_STOP = 13,        /* Send BYE on all sessions and close them. */
    MSY_MESH_FOUND = 14,       /* A peer may listen at `text`: dial it if there are few peers. */
    MSY_MESH_LAN = 15,         /* LAN beacons can be sent and received from now on. */
    /* The host's reply to a BEACON_DUE effect. It asks for a beacon to send from the local IP
     * address `text`. `id` is the listening port, or 0 to use the port from the LISTENING event. */
    MSY_MESH_BEACON_FROM = 16,
    MSY_MESH_BEACON_IN = 17, /* The datagram `bytes` arrived from the host `text`. */
    MSY_MESH_OUTSIDE = 18,   /* A router forwards the external address `text` to this node. If
                                `status` is not OK, the mapping has ended. */
    /* The changes in `bytes` are valid and about to be committed to `space`. Sent only for a SUBMIT
     * with `early` set. A RECEIVED event follows. */
    MSY_MESH_VERIFIED = 19,
    MSY_MESH_LATER = 20, /* The replica will reject `tip` in `space` for a time. `lsn_last` holds
                            that time in ms. Until then, neither the tip nor its successors are
                            requested. */
    MSY_MESH_KNOWN = 21, /* An address that an earlier run saved. `bytes` holds the device's key,
                            and `text` holds its address. */
    MSY_MESH_SNAPSHOTS = 22, /* The replica's held snapshots of `space` may have changed. */
    MSY_MESH_SWAPPED = 23,   /* An installed copy has replaced `space`. */
    /* The complete image whose certificate has the id tip.hash was not installed in `space`. See
     * `staged`, `device` and `lsn_last`. */
    MSY_MESH_STAGED = 24,
    MSY_MESH_TRANSFER = 25, /* A request of the content transfer; see msy_mesh_transfer_event(). */
    MSY_MESH_METER = 30,    /* Set the metering mode to `id` (enum meshsync_metered). */
    MSY_MESH_ROUND = 31 /* Start a sync round on metered links. `out_bytes` holds the byte budget
                            for each direction, and `lsn_last` the time limit in ms. `id` must be
                            nonzero and unique. Ignored while another round is running. Repeating
                            an id with a time limit of 0 ends that round. */
};

/* The replica's answer to a certificate; see enum msy_offer_result. */
enum msy_mesh_answer {
    MSY_ANSWER_NONE = 0,
    MSY_ANSWER_HELD = 1,
    MSY_ANSWER_ADOPTING = 2,
    MSY_ANSWER_NEEDS_CHANGES = 3,
    MSY_ANSWER_NEEDS_IMAGE = 4,
    MSY_ANSWER_SKIPPED = 5,
    MSY_ANSWER_REFUSED = 6
};

/* Events, effects and queries identify a space by its first number (log/space_copy.h). */
struct msy_mesh_event {
    enum msy_mesh_event_type type;
    uint64_t now_ms;  /* Monotonic time for timers; set in every event. */
    uint64_t unix_ms; /* Wall clock for expiry and display; set in every event. */
    uint32_t link;    /* Link number; never reused while the node runs. */
    int32_t accepted;
    meshsync_bytes bytes; /* Borrowed for the duration of the step. */
    const char *text;     /* Borrowed address or error message. For LINK_UP, the remote address. */
    meshsync_status status;
    int32_t reason; /* For LINK_DOWN: enum meshsync_reason. */
    uint64_t out_bytes;
    uint64_t id;                                              /* For RECEIVED. */
    uint32_t space;                                           /* For MISSING. */
    struct msy_tip tip;                                       /* For MISSING. */
    uint64_t lsn_first, lsn_last;                             /* For COMMITTED. */
    uint32_t accepted_count, duplicate_count, rejected_count; /* For RECEIVED. */
    enum msy_mesh_answer answer;                              /* For RECEIVED of a certificate. */
    uint32_t staged;    /* For STAGED, and RECEIVED of rows: enum msy_staged_result. */
    uint8_t device[32]; /* For STAGED: the sender of the rows. */
    enum msy_content_link_type content; /* For TRANSFER. */
    struct msy_buf *buffer;             /* For TRANSFER: as in struct msy_content_link. */
};

static inline struct msy_mesh_event msy_mesh_transfer_event(const struct msy_content_link *content)
{
    return (struct msy_mesh_event){
        .type = MSY_MESH_TRANSFER,
        .content = content->type,
        .link = content->link,
        .space = content->space,
        .bytes = content->bytes,
        .buffer = content->buffer,
        .status = content->type == MSY_CONTENT_CLOSE ? MESHSYNC_E_PROTOCOL : MESHSYNC_OK,
        .id = content->type == MSY_CONTENT_SEND ? content->message : content->count};
}

enum msy_mesh_effect_type {
    MSY_MESH_DIAL = 1,   /* Connect the new, odd `link` to `text`, which has failed `id` times. */
    MSY_MESH_SEND = 2,   /* Write `bytes` to `link`, in order. */
    MSY_MESH_CLOSE = 3,  /* Close `link` once its output is sent; its LINK_DOWN will be ignored. If
                            the link no longer exists, do nothing. */
    MSY_MESH_SUBMIT = 4, /* Pass `bytes` of `space` to the replica; see `load` and `id`. */
    MSY_MESH_PEER = 5,   /* Notification: `device` connected if `status` is OK. Otherwise it
                            disconnected, and `status` is the reason. */
    MSY_MESH_SYNCED = 6, /* Notification: nothing in `space` is left to fetch from `device`. */
    MSY_MESH_ALARM = 7,  /* Notification: an alarm with the message `text`. */
    MSY_MESH_ACKED = 8,  /* Notification: a peer acknowledged more changes, so blocked calls may be
                            able to return. */
    MSY_MESH_BEACON_DUE = 9, /* After this step, deliver BEACON_FROM for each local IP address. */
    MSY_MESH_BEACON = 10,    /* Send `bytes` as one datagram to the local network. */
    MSY_MESH_REMEMBER = 11,  /* Have the replica store the peer state in `bytes`. */
    MSY_MESH_SAVE_ADDRESS =
        12, /* Save the address `text` of `device` for the next run. If `status` is not
                            OK, delete the saved address instead. */
    MSY_MESH_CONTENT = 13, /* Pass `content` to the content transfer. */
    /* `device` wants a mailbox, so the host takes `link` over. `bytes` holds the sending and the
     * receiving struct msy_noise_cipher, which the host wipes. Needs MSY_FEATURE_MAILBOX. */
    MSY_MESH_MAILBOX = 14,
    MSY_MESH_MEMBER = 20 /* Notification: the state of `device` changed to `id` (enum
                            meshsync_member_state). */
};

/* The kind of payload that an effect passes to the replica state machine. */
enum msy_mesh_load {
    MSY_MESH_LOAD_CHANGES = 0,   /* Changes to apply. */
    MSY_MESH_LOAD_OFFER = 1,     /* A certificate that a peer holds. */
    MSY_MESH_LOAD_IMAGE = 2,     /* Rows of an image (struct msy_image_batch). */
    MSY_MESH_LOAD_REFUSAL = 3,   /* For REMEMBER: the reason why peers refuse this device. */
    MSY_MESH_LOAD_LEASE = 4,     /* For REMEMBER: which image a peer is downloading. */
    MSY_MESH_LOAD_TAG = 5,       /* For REMEMBER: a page of a tag (wire/tag_item.h). */
    MSY_MESH_LOAD_CAUGHT_UP = 6, /* For REMEMBER: a struct msy_gap_report. */
    MSY_MESH_LOAD_PARTIAL = 7    /* For REMEMBER: a struct msy_partial_event and its bytes. */
};

/* One effect. `bytes` and `text` belong to the effect list and are valid until it is reset. */
struct msy_mesh_effect {
    enum msy_mesh_effect_type type;
    uint32_t link;
    uint32_t space;
    uint64_t id;
    meshsync_bytes bytes;
    const char *text;
    meshsync_status status;
    uint8_t device[32];
    bool early;              /* For SUBMIT: true if a VERIFIED event is requested. */
    enum msy_mesh_load load; /* For SUBMIT and REMEMBER. */
    struct msy_content_link content;
    struct msy_buf buffer; /* Owned. It may hold content.bytes, and the host may take it. */
};

struct msy_mesh_block; /* Opaque. */
struct msy_mesh_effects {
    struct msy_mesh_effect *items;
    uint32_t count;
    uint32_t cap;
    struct msy_alloc *alloc;
    struct msy_mesh_block *blocks; /* Owned memory for the bytes and texts of the effects. */
};

struct msy_mesh_stats {
    MESHSYNC_STATS_MAP(MSY_STATS_MEMBER) /* changes_in counts only changes that the replica
                                            accepted. */
    uint64_t clock_bytes_out;   /* Bytes sent to compare version vectors, without record framing. */
    uint64_t packed_bytes_in;   /* Size of compressed messages before compression. */
    uint64_t packed_bytes_out;  /* Size of compressed messages after compression. */
    uint64_t rate_waits;        /* Number of times that a stream waited for a rate limit. */
    uint64_t clocks_equal;      /* Peer vectors that were found equal by their digest. */
    uint64_t clocks_asked;      /* Peer vectors that were requested in full. */
    uint64_t clocks_since;      /* Peer vectors that were derived from a common base. */
    uint64_t clocks_sought;     /* Sketch comparisons that this node started. */
    uint64_t clocks_swapped;    /* Peer vectors that were derived from a sketch comparison. */
    uint64_t priority_scans;    /* Priority scans of the log. */
    uint64_t repairs_requested; /* Repair requests sent for damaged log records. */
    uint64_t changes_early;     /* Changes pushed before they were durable here. */
    uint64_t changes_again;     /* Fetched changes that were duplicates. */
    uint64_t moved_ms;          /* When a transfer last made progress (mesh/progress.h), or 0. */
    uint64_t parts_in;          /* Parts announced to this node in parallel fetches. */
};

/* Why a peer that lacks a required feature is refused, and the remedy. */
#define MSY_OUTDATED_MESSAGE "the peer's release is older than 0.5: upgrade meshsync there"

/* The peers of a space that were recently refused for that reason. */
struct msy_outdated {
    uint32_t count;
    uint8_t device[32]; /* One of them. */
    char address[MSY_ADDRESS_BYTES_MAX];
};

/* The result of comparing content digests with the connected peers. */
struct msy_agreement {
    uint32_t agree;     /* Number of devices with the same content. */
    bool differs;       /* True if a peer has the same changes but different content. */
    uint8_t device[32]; /* The differing peer, if `differs` is set. */
};

#endif
