/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The module header of lib/contents/transfer: the state machine that fetches contents from peers
 * and serves them. The protocol is specified in docs/internals/content-protocol.md.
 *
 * A node has one instance, which one thread drives: it passes on the events of the mesh, adds
 * fetches, and then calls msy_transfer_step(). Nothing here is persistent. After a restart the
 * owner adds its fetches again, and they resume from the chunks that the content store has.
 */
#ifndef MSY_TRANSFER_TRANSFER_H
#define MSY_TRANSFER_TRANSFER_H

#include "wire/content_link.h"
#include "wire/value_content.h"

enum {
    /* Fetches in memory: two full GETs, so that one is in flight while the other is stored. */
    MSY_TRANSFER_FETCHES_MAX = 8192,
    MSY_TRANSFER_QUERIES_MAX = 1024, /* Open holder queries. */
    MSY_TRANSFER_HOLDERS_MAX = 64,   /* Holders that one query reports. */
    /* Credit over all peers, which bounds the PIECE bodies that wait for msy_transfer_handle(). */
    MSY_TRANSFER_CREDIT_BYTES_MAX = 32 << 20
};

enum msy_transfer_priority {
    MSY_TRANSFER_WAITED = 0, /* A caller waits. A metered budget does not apply. */
    MSY_TRANSFER_CRITICAL = 1,
    MSY_TRANSFER_NORMAL = 2,
    MSY_TRANSFER_BULK = 3
};

/* Why a fetch cannot proceed. It resumes by itself when the cause ends. */
enum msy_transfer_reason {
    MSY_TRANSFER_PROCEEDING = 0,
    MSY_TRANSFER_NO_PEER,     /* No member that supports contents is connected. */
    MSY_TRANSFER_NO_SOURCE,   /* No connected peer has the missing bytes, or can get them. */
    MSY_TRANSFER_PEER_PAUSED, /* A peer does not serve now: metering, a schedule or a quota. */
    MSY_TRANSFER_METERED,     /* This node's budget does not allow it. */
    MSY_TRANSFER_DAMAGED      /* The only peers that offer it sent bytes that fail verification. */
};
/* Returns a phrase such as "no connected peer has this file", or "" for PROCEEDING. */
const char *msy_transfer_reason_text(enum msy_transfer_reason reason);

struct msy_transfer_fetch {
    struct msy_content_root root;
    uint64_t first, count; /* The byte range, or 0 and 0 for the whole content. */
    enum msy_transfer_priority priority;
    bool has_base, has_sender;
    bool is_base_borrowed; /* The caller has supplied the base, which therefore needs no use. */
    uint8_t base[MSY_CONTENT_ID_BYTES]; /* An earlier version. Ignored if it is not stored here. */
    uint8_t sender[32];                 /* A device that probably has the content. */
};

/* Complete contents that may resemble one that has no base, the likeliest first. */
enum { MSY_TRANSFER_GUESSES = 5 };
struct msy_transfer_guess {
    struct msy_content_root bases[MSY_TRANSFER_GUESSES];
    uint32_t count;
    uint8_t series; /* Guesses with the same number tend to be equally good. */
};

struct msy_transfer_progress {
    enum msy_transfer_reason reason;
    uint32_t fetches;        /* Fetches that are in memory. */
    uint32_t sources;        /* Peers with open requests for bytes. */
    uint64_t stored_bytes;   /* Verified and stored, including local copies from a base. */
    uint64_t received_bytes; /* Message bodies; for one content, only its encoded pieces. */
    uint64_t sent_bytes;     /* Message bodies; 0 for one content. */
    uint64_t moved_us;       /* When bytes last arrived on a link that the fetch waits for. */
    uint64_t bytes_per_s;    /* Recent growth of stored_bytes in the space. */
};

/* What a node still lacks of the contents that its rules want. */
struct msy_transfer_summary {
    uint64_t missing_contents, missing_bytes;
    bool wants_all;
    bool lacks_room; /* It cannot store them. */
    bool is_blocked; /* One of its folders cannot be synced completely. */
};
struct msy_transfer_peer {
    uint8_t device[32];
    bool has_summary;
    struct msy_transfer_summary summary;
    uint64_t received_bytes, sent_bytes; /* Message bodies of this session. */
    uint64_t served_bytes;               /* The pieces among sent_bytes. */
    uint64_t distant_news; /* Counts its reports that a device behind it has made progress. */
};

/* The result of a holder query: distinct other members that answered this very query with a
 * complete copy, through a peer that is still connected. */
struct msy_transfer_holders {
    uint64_t token;
    uint8_t id[MSY_CONTENT_ID_BYTES];
    uint32_t count;
    uint32_t retaining; /* The first `retaining` devices said yes to the question. */
    uint8_t devices[MSY_TRANSFER_HOLDERS_MAX][32];
};

/* Queries send these numbers. */
enum msy_transfer_question {
    /* May this referenced but incomplete content be fetched into the cache for a peer? */
    MSY_TRANSFER_MAY_FORWARD,
    /* May a peer release its copy of this complete content? Say yes only if a rule retains it, it
     * is not being handed over, and a synced copy is in the content store itself. */
    MSY_TRANSFER_RETAINS,
    /* The same for a hand-over. The peer deletes its copy on this answer, so it is worth a sync. */
    MSY_TRANSFER_TAKES_OVER,
    /* Does a rule or a pin keep this complete content, in the content store or in a folder? */
    MSY_TRANSFER_KEEPS,
    /* Is a change durable here? The id holds its actor and its big-endian sequence number. */
    MSY_TRANSFER_HAS_CHANGE
};

struct msy_transfer_query {
    uint8_t id[MSY_CONTENT_ID_BYTES];
    uint64_t token;
    enum msy_transfer_question question;
    uint32_t wanted; /* The query ends once this many devices say yes. 0 lists all holders. */
};

/* Only `vouch` may be NULL. All may use the content store, but of the functions below only
 * msy_transfer_peer(). */
struct msy_transfer_port {
    void *user;
    /* Passes SEND, CLOSE or BUSY to the mesh. If SEND fails, the peer is closed. */
    meshsync_status (*send)(void *user, const struct msy_content_link *link);
    bool (*policy)(void *user, uint32_t space, const struct msy_content_root *root,
                   enum msy_transfer_question question);
    /* Precedes `policy` if a peer would leave this node the last copy. E_TIMEOUT defers the answer
     * until msy_transfer_resume(), and any other failure makes it no. */
    meshsync_status (*vouch)(void *user, uint32_t space, const uint8_t *id);
    /* More bytes of a content that is being fetched can be read. */
    void (*readable)(void *user, uint32_t space, const struct msy_content_root *root);
    /*
     * A fetch has left memory. This includes fetches on behalf of peers, but not cancelled ones.
     *   OK           The content is complete and durable.
     *   E_END        Nothing more is wanted, but the content is partial or was erased.
     *   E_NOT_FOUND  It could not proceed, and made room for others. Add it again after `retry`.
     *                A fetch with MSY_TRANSFER_WAITED never ends this way.
     *   other        The error of the content store, such as a full disk, or E_NO_MEMORY.
     */
    void (*finished)(void *user, uint32_t space, const struct msy_content_root *root,
                     meshsync_status status);
    /* Fetches that ended with E_NOT_FOUND may succeed now. */
    void (*retry)(void *user, uint32_t space);
    /* The local copy failed verification or has vanished. Fetch it again if it is wanted. */
    void (*damaged)(void *user, uint32_t space, const struct msy_content_root *root);
    void (*holders)(void *user, uint32_t space, const struct msy_transfer_holders *holders);
    /* `guess` starts zeroed. */
    void (*guess)(void *user, uint32_t space, const struct msy_content_root *root,
                  struct msy_transfer_guess *guess);
    /* Contents with the same number, unless it is 0, are likely bases of each other. */
    uint32_t (*family)(void *user, uint32_t space, const struct msy_content_root *root);
    /* A hub may name a holder of whose revocation it has not heard. */
    bool (*is_member)(void *user, uint32_t space, const uint8_t *device);
    uint8_t device[32]; /* Of this node. */
    /* Returns how many threads of the host compete for each processor, at least 1. */
    uint32_t (*load)(void *user);
};

struct msy_cstore;
struct msy_transfer;

meshsync_status msy_transfer_new(struct msy_alloc *alloc, const struct msy_transfer_port *port,
                                 uint64_t seed, struct msy_transfer **transfer);
/* Calls no port function. The content stores must still be open. Accepts NULL. */
void msy_transfer_free(struct msy_transfer *transfer);
/* Borrows the store, and serves the contents that have a use in it. Events of other spaces are
 * ignored, so add a space before its first PEER_UP. The owner sends MSY_CONTENT_ENABLE. */
meshsync_status msy_transfer_space_add(struct msy_transfer *transfer, uint32_t space,
                                       struct msy_cstore *store);
/* Drops the peers, fetches and queries of a space without reporting them. */
void msy_transfer_space_remove(struct msy_transfer *transfer, uint32_t space);

/* Handles an event from the mesh. Times are monotonic. */
void msy_transfer_handle(struct msy_transfer *transfer, const struct msy_content_link *event,
                         uint64_t now_us);
/* Does a bounded amount of work. Call it after each batch of other calls, and at the time that it
 * returns: now_us if more work is ready, or UINT64_MAX if it is idle. */
uint64_t msy_transfer_step(struct msy_transfer *transfer, uint64_t now_us);

/* Starts a fetch, or extends the fetch of the same content. Fetches of one priority start in the
 * order of these calls. A range keeps its own priority and is fetched from its start. Fails with
 * E_LIMIT if there is no room; MSY_TRANSFER_WAITED has additional room. */
meshsync_status msy_transfer_fetch(struct msy_transfer *transfer, uint32_t space,
                                   const struct msy_transfer_fetch *fetch);
/* Returns how many more fetches of this priority fit. Higher priorities have more room. */
uint32_t msy_transfer_room(const struct msy_transfer *transfer,
                           enum msy_transfer_priority priority);
/* Withdraws what was requested with MSY_TRANSFER_WAITED, because the last caller has given up. */
void msy_transfer_cancel_waited(struct msy_transfer *transfer, uint32_t space,
                                const uint8_t id[MSY_CONTENT_ID_BYTES]);
/* Stops fetching a content, and stops serving it if it has no use. Stored chunks remain. */
void msy_transfer_cancel(struct msy_transfer *transfer, uint32_t space,
                         const uint8_t id[MSY_CONTENT_ID_BYTES]);
/* Describes the fetch of a content, and returns false if there is none. If `id` is NULL, describes
 * the space since it was added; the reason is then PROCEEDING unless no fetch can proceed. */
bool msy_transfer_progress(const struct msy_transfer *transfer, uint32_t space, const uint8_t *id,
                           struct msy_transfer_progress *progress);

/* Reports new uses or locally added contents, so that peers that were refused ask again. Cheap. */
void msy_transfer_gained(struct msy_transfer *transfer, uint32_t space);
/* Serves the requests again whose bytes were on their way from the cold tier. */
void msy_transfer_resume(struct msy_transfer *transfer, uint32_t space);
/* Sends the summary again, so that peers that wait to hand contents over ask again. */
void msy_transfer_remind(struct msy_transfer *transfer, uint32_t space);
/* Sets the summary for present and future peers. Cheap: changes are sent at a limited rate. */
void msy_transfer_summarize(struct msy_transfer *transfer, uint32_t space,
                            const struct msy_transfer_summary *summary);
/* Describes a connected peer. Returns false if `index` is past the last. */
bool msy_transfer_peer(const struct msy_transfer *transfer, uint32_t space, uint32_t index,
                       struct msy_transfer_peer *peer);
/* Asks the peers, and the devices behind them, about a content. Queries are batched. A later step
 * calls `holders` once. Each device has 5 s to answer. For a hand-over, answer no to
 * MSY_TRANSFER_TAKES_OVER from before this call. Fails with E_LIMIT if too many are open. */
meshsync_status msy_transfer_query(struct msy_transfer *transfer, uint32_t space,
                                   const struct msy_transfer_query *query);

#endif
