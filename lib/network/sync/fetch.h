/* SPDX-License-Identifier: Apache-2.0 */
/* State for requesting changes from peers and passing them to the replica. It is private to the
 * files fetch_*.c. */
#ifndef MSY_SYNC_FETCH_H
#define MSY_SYNC_FETCH_H

#include "log/log.h"
#include "peer/peer.h"
#include "sync/fetch_tags.h"

struct msy_fetch_parallel; /* A parallel fetch; defined in fetch_parallel.c. */

/* A peer's performance in a parallel fetch. */
struct msy_pull {
    uint64_t began_ms;         /* When the peer started to stream to us. */
    uint32_t limit;            /* Number of parts to request at a time; 0 means MSY_PULL_MIN. */
    uint64_t part_ms;          /* Moving average of the time per part. */
    uint64_t part_bytes;       /* Moving average of their size. */
    uint64_t done_ms;          /* When the peer completed its last part. */
    uint64_t backoff_until_ms; /* If the peer was too slow, the time when it may be asked for parts
                                  again. */
};

/* Changes that we lack and the peer cannot send (fetch_gaps.h). All zero if there are none. */
struct msy_gap {
    uint32_t count;    /* Number of consecutive streams that ended with a gap. */
    uint64_t since_ms; /* When the first of them ended. */
    uint64_t again_ms; /* The peer is not asked for changes before this time. */
};

/* This node's claim to fetch a tip or an image for its site (fetch_site.h). */
struct msy_claim {
    uint64_t ask_ms;     /* End of the wait for competing claims. */
    uint64_t until_ms;   /* Expiry time, or 0 if nothing is claimed. */
    uint64_t patient_ms; /* From this time on, the request waits for no other peer. */
};

struct msy_site_channel {
    struct msy_vector claims;      /* The peer's last claims. */
    uint64_t heard_ms, until_ms;   /* When they arrived, and when they expire. */
    bool running;                  /* True if the peer had sent its request. */
    bool told_shared, peer_shared; /* The last UPLINK that was sent, and received. */
    uint64_t told_sum, told_ms;    /* Checksum and time of our last claims. */
    uint64_t stopped;              /* Serial number of the last WANT that we cancelled. */
};

struct msy_site_space {
    uint32_t nearest; /* Link of the nearest local peer, or 0. */
    bool running;     /* True if a claimed tip has been requested. */
    uint64_t ran_ms;  /* When that was last true. */
    uint64_t at_ms;   /* Timer for msy_site_due(). */
};

struct msy_fetch_channel {
    struct msy_site_channel site;
    bool synced;          /* True if we have caught up with the peer and emitted SYNCED. */
    uint64_t asked;       /* Serial number of our last WANT; never decreases. */
    uint64_t window;      /* Flow-control window in bytes, or 0 before the first request. */
    uint64_t processed;   /* Bytes processed since the window last grew. */
    int64_t fetch_credit; /* Bytes that the peer may still send. */
    uint64_t credit_due;  /* Bytes that we have processed but not yet returned as credit. */
    uint32_t in_flight;   /* Number of streamed batches that the replica is still processing. */
    uint32_t wants_count; /* Number of wanted tips that are assigned to this peer. */
    uint64_t progress_ms;
    uint64_t offered_sum; /* Checksum of our last RESUME. */
    bool discarded;       /* True if the stream had a change whose skipped bytes we lacked. */
    uint64_t failed_ms;   /* When the peer last failed to deliver a wanted tip, or 0 if never. */
    struct msy_pull pull;
    struct msy_pruned_set pruned; /* Devices whose changes we asked the peer not to push. */
    struct msy_gap gap;
    bool image_metered;        /* True if image_again_ms only awaits new metering limits. */
    bool told_busy, peer_busy; /* The last MSY_PAGE_BUSY or IDLE that was sent, and received. */
    struct msy_tags_channel tags;
    uint32_t fruitless;    /* Number of consecutive streams that brought nothing new. */
    bool asked_hidden;     /* True if the peer could not see our vector at our last WANT. */
    uint64_t unproven_lsn; /* The redacted change that we last requested, and when. */
    uint64_t unproven_ms;
    bool dropped;   /* True if we dropped redacted changes of the running stream. */
    bool exhausted; /* True if nothing was left to fetch at some time since the last gap began. */
    struct msy_buf evidence; /* Access records that may let the peer redact. */
    struct msy_buf held;     /* Certificate ids from the peer's last SNAPSHOT. */
    uint32_t image_serial;   /* Serial number of our last request for rows; never decreases. */
    uint32_t image_fails;    /* Number of downloads that failed with this peer. */
    uint64_t image_again_ms; /* The peer is not asked for rows before this time. */
};

struct msy_fetch_link {
    uint64_t rtt_min_ms, rtt_last_ms;
    uint64_t rtt_ms;       /* The lower of the last two samples, which hides a single delay. */
    uint64_t next_push_ms; /* After a slow push, the time by which the next one shows. */
    uint64_t changes_ms;   /* When the last CHANGES message was complete. */
    /* The unpaced and the paced message that are arriving in fragments. Owned, or NULL. */
    struct msy_incoming *incoming[2];
    uint64_t fragment_ms;          /* When the last fragment of a reply arrived. */
    uint64_t push_in_flight_bytes; /* Pushed bytes that the replica is still processing. */
    bool repairing;                /* True if a repair request (MEND) to the peer is outstanding. */
    bool overdue;                  /* See msy_fetch_take_overdue(). */
};

struct msy_want {
    struct msy_claim claim;
    struct msy_tip tip;
    uint64_t at_ms; /* When to send the request or, once it is sent, when it times out. */
    uint32_t link;  /* The link on which the request was sent, or 0. */
    uint32_t avoid; /* A link that failed to deliver the change, or 0. */
    uint32_t tries;
    uint64_t later_ms; /* Time until which the replica rejects the change and we do not request
                          it. */
    uint32_t waits;    /* Number of times the request was deferred because the replica was busy. */
    bool cause;        /* True if the tip is only a dependency and no peer has advertised it. */
    bool fresh;        /* True if the request must be sent in this step. */
    bool also;         /* True if this tip is wanted in addition to the actor's highest tip. */
};

/* A snapshot that a peer holds (fetch_offers.c). */
struct msy_offer {
    uint8_t id[32];
    struct msy_buf certificate; /* Empty until it arrives, and after a final answer. */
    enum msy_mesh_answer answer;
    uint64_t hlc;
    uint64_t at_ms;   /* When to request or offer the certificate next. */
    uint64_t submit;  /* The offer that the replica has not yet answered, or 0. */
    uint32_t link;    /* The link on which the certificate is requested, or 0. */
    uint32_t tries;   /* Number of requests, and then of repeated offers. */
    uint32_t covered; /* Number of leading tips of the cut that have arrived. */
    bool complete;    /* True if it was offered again because its cut had arrived. */
    bool installed;   /* True if its image was installed, so that another download cannot help. */
    bool listed;      /* Used while collecting the entries. */
};

enum msy_download_state {
    MSY_DOWNLOAD_IDLE = 0,
    MSY_DOWNLOAD_WAITING = 1, /* An image is needed, unless other peers fill the gap soon. */
    MSY_DOWNLOAD_RECEIVING = 2,
    MSY_DOWNLOAD_INSTALLING = 3,
    MSY_DOWNLOAD_STATE_COUNT = 4
};

/* The download of an image (fetch_image.c). */
struct msy_download {
    struct msy_claim claim;
    struct msy_tip claimed; /* The image that `claim` is for. */
    bool yields;            /* True if a local peer has won the running download. */
    enum msy_download_state state;
    uint8_t id[32];
    struct msy_buf certificate;
    uint32_t link;      /* The server's link while receiving, otherwise 0. */
    uint32_t serial;    /* Serial number of the last request. */
    uint32_t in_flight; /* Number of batches that the replica has not yet answered. */
    uint32_t stalls;    /* Number of times that a silent server was left. */
    bool ended;         /* True if the server has sent its last message. */
    uint64_t moved_ms;  /* Time of the last progress or change of state. */
    uint64_t later_ms;  /* No download starts before this time. */
};

struct msy_fetch_space {
    struct msy_site_space site;
    struct msy_offer *offers; /* Owned, sorted by id. */
    uint32_t offers_count;
    uint32_t offers_cap;
    uint8_t chosen[32]; /* The only device whose snapshots count, or zeros. */
    struct msy_download download;
    struct msy_tags_space tags;
    /* The last prefix that went to the replica, and until when the store may still lack it. */
    struct msy_resume_mark saving;
    uint64_t saving_until_ms;
    bool unreconciled;           /* See log/unreconciled.h. */
    struct msy_vector in_flight; /* Tips of the changes that the replica is still processing. */
    uint32_t in_flight_count;
    struct msy_want *wants; /* Owned, sorted by actor and then by `also`. */
    uint32_t wants_count;
    uint32_t wants_cap;
    struct msy_fetch_parallel *parts; /* Owned state of the parallel fetch, or NULL. */
    uint64_t parts_backoff_ms;        /* Earliest time for the next parallel fetch. */
};

static inline bool msy_fetch_trusts(const struct msy_fetch_space *fetch, const uint8_t device[32])
{
    static const uint8_t anyone[32] = {0};
    return memcmp(fetch->chosen, anyone, sizeof anyone) == 0 ||
           memcmp(fetch->chosen, device, sizeof anyone) == 0;
}

/* A batch that was submitted to the replica and is not yet answered. */
struct msy_submit {
    uint64_t id;
    uint64_t bytes;
    uint32_t link;
    uint32_t space;
    bool stream;
    bool one_actor;
    struct msy_actor actor;
    uint32_t count; /* Number of changes in the batch. */
    bool early;     /* True if the changes may be forwarded before they are durable here. */
    bool repairs;   /* True for a trimmed copy of a damaged record. */
    enum msy_mesh_load load;
    uint32_t serial; /* For rows of an image: the serial number of their request. */
};

/* The repair of one damaged log record. */
struct msy_log_repair {
    uint64_t lsn;
    bool identified; /* True if the index identified the change, so `space` and `tip` are valid. */
    uint32_t space;
    struct msy_tip tip; /* Has only the prefix of the change hash. */
    uint32_t link;      /* The link on which the request was sent, or 0. */
    uint32_t avoid;     /* A link that failed to deliver the change, or 0. */
    uint32_t tries;
    bool waits;     /* True if waiting for a link with no outstanding repair request. */
    uint64_t at_ms; /* When to process this repair next. */
};

struct msy_fetch {
    struct msy_staging staged[MSY_STAGING_IMAGES_MAX]; /* Scratch space. */
    struct msy_submit *submits;                        /* Owned, sorted by id. */
    uint32_t submits_count;
    uint32_t submits_cap;
    uint64_t submit_next;
    uint64_t full_until_ms; /* After the store was full, the time at which fetching resumes. */
    struct msy_log_repair repairs[MSY_STORE_DAMAGED_MAX];
    uint32_t repairs_count;
    uint64_t repair_at_ms; /* Timer for repairs; MSY_NEVER if there are none. */
    uint8_t repair_key[MSY_BY_ACTOR_KEY_BYTES]; /* Key at which the index scan resumes. */
    struct msy_buf whole;                       /* Scratch space for restoring the omitted prefix of
                                                   pushed changes. */
};

#endif
