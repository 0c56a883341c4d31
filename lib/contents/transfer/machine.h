/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of lib/contents/transfer, and the functions that its files share.
 *
 * A fetch is the state of one content. Its wants are the ranges that this node or a peer needs, and
 * its sources are the peers that were asked. A request is something that this node asked a peer,
 * and a job is something that a peer asked this node.
 *
 *   IDLE --want--> QUEUED --admitted--> ACTIVE --stored--> SYNCING --durable--> IDLE
 *                   ^  ^                 |  |
 *                   |  +--search widens--+  | no source
 *                   +------- STALLED <------+
 *
 * Any state returns to IDLE when the fetch is cancelled or fails. An IDLE fetch exists only while
 * peers watch it. Handlers record what happened and mark a fetch as changed. Only the next step
 * decides what follows, and only it frees fetches and failed peers.
 */
#ifndef MSY_TRANSFER_MACHINE_H
#define MSY_TRANSFER_MACHINE_H

#include "base/entropy.h"
#include "content/content.h"
#include "content_store/links.h"
#include "transfer/containers.h"
#include "transfer/transfer.h"

enum {
    XFER_LANES = 8,      /* Each priority has a lane for small contents, then one for large ones. */
    XFER_FAMILIES = 256, /* The fetches of further families do not take turns. */
    XFER_BUCKETS = 4096,
    XFER_SIZE_CLASSES = 2, /* Patches that are built, and that are applied, at a time. */
    XFER_SPARES = 12,      /* Buffers of sent messages: as many as the mesh's queue holds. */
    XFER_VISITS = 2048,    /* Remembered queries of other devices: the batches of eight askers. */
    XFER_AMPLE_BYTES = 128 << 20, /* A node with less memory gets a part of each limit. */
    XFER_ENCODINGS = 8,           /* Contents whose tensor map and codec are remembered. */
    XFER_WANTS_MAX = 1024,        /* Open ranges of one content, and as many again for peers. */
    XFER_SOURCES_MAX = 32768,     /* Beyond this, searches wait for others to end. */
    XFER_PART_CHUNKS_MAX = MSY_CONTENT_PART_BYTES_MAX / MSY_CHUNK_BYTES_MIN,
    XFER_WINDOW_BITS_MIN = 18, /* A hub forwards at least 256 KiB at a time. */
    XFER_SLOW_US = 2000000,    /* After this long without an answer, other peers are asked too. */
    XFER_SECOND_US = 1000000
};

enum xfer_state { XFER_IDLE, XFER_QUEUED, XFER_ACTIVE, XFER_STALLED, XFER_SYNCING };
/* Which peers were asked to forward a range. */
enum xfer_stage { XFER_ASKED_NONE, XFER_ASKED_BEST, XFER_ASKED_ALL, XFER_ASKED_IN_VAIN };
enum xfer_offer {
    XFER_UNKNOWN,
    XFER_PARTIAL,
    XFER_COMPLETE,
    XFER_REFUSED, /* From here on, a source is not used until its peer sends RETRY. */
    XFER_PAUSED,
    XFER_DAMAGED
};

/* Bytes per second of the time in which there was something to do. */
struct xfer_rate {
    uint64_t bytes_per_s; /* 0 until the first sample is complete. */
    uint64_t bytes, busy_us, since_us;
};

struct xfer_want {
    struct xfer_link in_fetch;
    struct msy_byte_span range;
    struct xfer_job *job;       /* The FORWARD that it serves, or NULL for this node's own want. */
    struct xfer_queue forwards; /* Open FORWARD requests. */
    struct xfer_patching *patching; /* Of the fetch that needs this patch, or NULL. */
    struct xfer_source *first_hub;  /* The source that was asked first, or NULL. */
    uint64_t asked_us;
    enum xfer_stage stage;
    uint8_t priority;
    uint8_t hops;   /* Hubs that may still be put between this node and a source. */
    bool has_news;  /* A hub may have become able since the search began. */
    bool is_loaded; /* Its range is reflected in fetch->missing. */
};

struct xfer_source {
    struct xfer_link in_fetch, in_peer, in_lane;
    struct xfer_fetch *fetch;
    struct xfer_peer *peer;
    struct xfer_request *watch;
    struct xfer_spans has; /* If PARTIAL. */
    uint64_t position;     /* Where the next part is looked for. */
    uint64_t asked_us, turn_bytes;
    enum xfer_offer offer;
    bool has_lost;     /* It refused what it had offered, and has served nothing since. */
    bool is_presumed;  /* Treated as complete while UNKNOWN, which saves a round trip. */
    bool is_scattered; /* Its sequential run has ended, and parts are chosen at random. */
};

/* A hash prefix of a chunk or fine block, and where the base has it. */
struct xfer_match {
    uint64_t hash, offset;
};
/* What only a fetch by chunks needs. */
struct xfer_trees {
    struct msy_cstore_tree tree;
    struct msy_buf base_chunks; /* Sorted struct xfer_match. */
    struct msy_byte_span indexed;
    uint64_t reindex_bytes; /* The stored_bytes from which the index may move. */
};

/* Fetches that are likely bases of each other. It is unused while it has no members. */
struct xfer_family {
    uint32_t id, lane, members;
    uint32_t running, turns; /* Members that have a turn, and turns that have ended. */
    bool has_complete;
    bool is_unrelated; /* The latest successor gained nothing from its base. */
};

struct xfer_fetch {
    struct xfer_link in_space, in_state, in_changed;
    struct xfer_fetch *next_in_bucket;
    struct xfer_space *space;
    struct msy_content_root root, base; /* The size of the base is 0 unless it is held. */
    uint8_t sender[32];
    struct xfer_queue wants; /* Most urgent first. */
    struct xfer_queue sources, watchers;
    struct xfer_queue parts;   /* Requests for bytes, lists and fine lists. */
    struct xfer_queue held;    /* Jobs that wait for bytes which this node forwards. */
    struct xfer_spans missing; /* Wanted, and not stored. */
    struct xfer_spans claimed; /* Requested, or below a requested list node. */
    struct xfer_spans rare;    /* Missing, never requested, and at no partial source. */
    bool is_remnant_loaded;
    struct msy_byte_span remnant_span;
    uint8_t *remnant;  /* The unverified bytes of an interrupted request, or NULL. */
    uint64_t moved_us; /* The latest moved_us of the peers that it has waited for. */
    struct xfer_trees *trees;
    struct xfer_family *family;
    uint64_t turn_us, turn_bytes; /* When stored_bytes last grew during its turn, and to what. */
    int64_t shift, fine_shift;    /* Of the latest chunk and fine block found in the base. */
    uint64_t stored_bytes, received_bytes, tried_us;
    uint32_t lists_open, fine_misses, attempts;
    meshsync_status error;
    enum xfer_state state;
    enum msy_transfer_reason reason;
    uint8_t *guess_misses; /* The counter of the series, if the base is a guess. */
    bool has_base, is_base_borrowed, has_sender, is_held, is_complete;
    bool has_turn, was_helped;
    bool is_outbound;  /* Its caller takes the file, and syncs that itself. */
    bool is_successor; /* A member of its family was complete when its turn began. */
    bool is_forwarded; /* A peer or a fetch started it, so it takes none of the owner's room. */
    bool is_chunked;   /* Otherwise one request fetches everything, without lists. */
    bool is_delegated; /* Its only source is a rival, which gets it from the complete peer. */
    bool is_wide;      /* All peers are asked, not only the most promising one. */
    bool has_rivals;   /* A partial source says that it is fetching too. */
    bool is_shared;    /* Partial sources have reported bytes. */
    bool has_news;     /* Asking again may succeed. */

    bool has_met_damage; /* A source has sent bytes that failed verification. */

    struct xfer_patching *patching;
    struct xfer_spans inquired; /* Serial numbers of the peers that get no further LINKS. */
    bool has_inquired, has_failed_path, has_damaged_base;
    bool is_patch; /* The owner does not know of it. */
};

/* How a changed range lies in the base. An edge is anchored if an identical chunk adjoins it. */
struct xfer_anchors {
    int64_t left_shift, right_shift;
    bool has_left, has_right;
};

/* The chunks into which this node cuts a whole content, and their hashes. */
struct xfer_cut {
    meshsync_bytes *chunks;
    uint8_t (*hashes)[MSY_CONTENT_ID_BYTES];
    size_t count;
};

struct xfer_request {
    struct xfer_link in_owner, in_arrived;
    struct xfer_peer *peer;
    struct xfer_source *source; /* NULL for HOLDS and LINKS, and once cancelled. */
    struct xfer_query *query;
    struct xfer_inquiry *inquiry;
    struct msy_byte_span range, claim; /* The claim also covers the repeats of a chunk. */
    struct msy_content_root node;      /* Of a LIST. */
    struct xfer_anchors anchors;
    struct xfer_spans awaited; /* Of a BYTES. */
    struct msy_buf runs; /* struct xfer_match, used as an offset and the shift from there on. */
    uint8_t *data;       /* The bytes of `range`, allocated with the first of them. */
    struct xfer_cut cut; /* Has chunks only while msy_xfer_arrived_finish() runs. */
    uint64_t sent_us;
    uint64_t stored_us;     /* When its first bytes arrived or its chunks were last stored, or 0. */
    uint64_t stored_bytes;  /* The start of `range` that is verified and stored. */
    uint64_t left_bytes;    /* Of a BYTES. */
    uint64_t window_bytes;  /* Its share of peer->requested_bytes. */
    uint64_t charged_bytes; /* Taken from the budget, and not yet received. */
    uint32_t number;
    enum msy_get_kind kind;
    uint8_t lane;
    uint8_t distance; /* Of a FORWARD that the peer has confirmed, or else 0. */
    bool is_answered, is_guess, is_whole, is_edges, names_base, used_base;
    bool used_remnant;
    bool is_early;     /* It asks a hub for bytes that the hub has not offered yet. */
    bool is_descent;   /* A LIST that continues as a BYTES. It keeps its number until a HAVE. */
    bool is_clipped;   /* It may ask only for charged_bytes. */
    bool is_overtaken; /* It gave its claim to a request to another peer. */
    bool is_duplicate; /* It took over such a claim. */
};

struct xfer_job {
    struct xfer_link in_peer, in_fetch;
    struct xfer_peer *peer;
    struct xfer_fetch *fetch; /* Of a WATCH or FORWARD. */
    struct xfer_want *want;
    struct xfer_query *query;  /* Of a HOLDS or TAKE_OVER that was passed on. */
    struct msy_get_record get; /* Without its spans. */
    struct xfer_spans spans;   /* Bytes to send, or for a WATCH to report. */
    uint64_t epoch;            /* Of the space when a FORWARD arrived. */
    uint32_t span_count;       /* Its share of peer->job_spans. */
    uint8_t distance;          /* The largest that was reported for a FORWARD. */
    uint8_t window_bits;       /* Unless 0, a FORWARD covers only 2^window_bits bytes. */
    bool is_checked, is_cached, is_partial, is_descent;
    bool has_built; /* Of a LINKS: a build has ended while it waited. */
};

/* Links from a base to a target, in the order in which they are applied. */
struct xfer_path {
    uint32_t count;
    struct msy_cstore_link links[MSY_CONTENT_PATH_MAX];
};

/* Builds one patch at a time for the LINKS jobs in its queue. */
struct xfer_builder {
    struct xfer_queue jobs;
    struct msy_cstore_link_job *work;
    struct msy_get_record get; /* Names the target and the base of `work`. */
};

/* Records of one type that will form a message. */
struct xfer_output {
    struct msy_buf body;
    uint8_t message;
};
/* Requests or jobs by their number. */
struct xfer_slots {
    void **items;
    uint32_t cap, end, count, free_from;
};

struct xfer_peer {
    struct xfer_link in_space;
    struct xfer_space *space;
    struct msy_transfer_peer info;
    struct xfer_output control, paced;
    uint64_t rtt_us, heard_us, summary_us, serial;
    uint32_t link;
    bool has_failed, is_busy, needs_summary, read_key, has_links;

    /* Fetching from the peer. */
    struct xfer_slots requests;
    struct msy_get_context sent_roots;
    struct xfer_queue sources;
    struct xfer_queue ready[XFER_LANES]; /* Sources that may have something to request. */
    struct xfer_source *marked;          /* Scratch of a search. */
    struct xfer_rate fetch_rate;
    uint64_t requested_bytes[XFER_LANES], requested_total;
    uint64_t piece_bytes_in, granted, granted_max;
    uint64_t retry_us;                          /* When it last sent RETRY. */
    uint64_t delegate_at_us, delegate_pause_us; /* After a delegation to it has failed. */
    uint64_t moved_us; /* When bytes last arrived from it, or at it for this node. */
    uint64_t damaged_ids[2];
    uint32_t damaged_count, unanswered;
    bool is_silent;
    int8_t record; /* 1 if it served the latest request, -1 if it refused it, or 0. */
    bool has_forwarded;

    /* Serving the peer. */
    struct xfer_slots jobs;
    struct msy_get_context received_roots;
    struct xfer_queue serving[XFER_LANES];
    struct xfer_queue parked;    /* Jobs that wait for the cold tier. */
    struct xfer_queue reporting; /* Watches with unreported spans. */
    struct xfer_rate send_rate;
    struct msy_codec_choice small_choice;
    int64_t small_lead_bytes; /* How far small contents are ahead of large ones. */
    uint64_t queued_bytes, piece_bytes_out, credit, report_us;
    uint64_t served_us; /* When it was last sent a piece or MOVING. */
    uint32_t job_spans, compressed_samples, raw_streak, complaints_left;
    uint16_t fast_samples; /* A bit for each recent sample of the link, set if it was fast. */
    uint8_t retry_level;   /* 1 more than the value of the latest RETRY since a refusal, or 0. */
    bool was_refused, was_refused_forward, is_fast, has_writes;

    /* Holder queries. */
    uint64_t paced_us;     /* Advances with each query that is passed to it. */
    uint8_t news_distance; /* Hubs that the news in its next summary has passed. */
    bool awaits_news;      /* It has sent a query since it last got such news. */
};

struct xfer_query {
    struct xfer_link in_space;
    struct xfer_queue requests;
    struct msy_transfer_query asked;
    struct xfer_job *job; /* The query of a peer that it serves, or NULL. */
    struct msy_buf holders;
    struct xfer_spans hubs; /* Serial numbers of the peers that have answered BEYOND. */
    uint64_t asked_us;
    uint8_t asker[32];
    uint32_t number;          /* Identifies the query among those of its asker. */
    uint32_t passed_requests; /* Its share of transfer->passed_requests. */
    uint8_t hops;
    bool is_begun;
};

struct xfer_space {
    struct xfer_link in_transfer;
    struct msy_transfer *transfer;
    struct msy_alloc *alloc;
    struct msy_cstore *store;
    uint32_t number;
    struct xfer_queue peers, queries, fetches, changed;
    struct xfer_queue queued[XFER_LANES], active[XFER_LANES], stalled, syncing;
    struct xfer_queue deferred[XFER_LANES]; /* QUEUED fetches that wait for a turn. */
    struct xfer_family families[XFER_FAMILIES];
    struct xfer_queue asked_links; /* LINKS jobs that wait for neither a builder nor an inquiry. */
    struct xfer_queue inquiries;   /* Those on behalf of peers. */
    struct xfer_queue applying[XFER_SIZE_CLASSES];
    struct xfer_builder builders[XFER_SIZE_CLASSES];
    bool has_free_turn[XFER_LANES];
    struct msy_transfer_summary summary;
    struct xfer_rate store_rate;
    uint64_t stored_bytes, received_bytes, sent_bytes;
    uint64_t sync_us, retry_us, tick_us;         /* When these are due, or UINT64_MAX. */
    uint64_t recheck_us, scan_us, early_sync_us; /* The earliest time for the next one. */
    uint64_t evicted_us, moved_us;
    uint64_t epoch; /* Changes with every event that could make a failed search succeed. */
    uint64_t news_epochs[MSY_CONTENT_HOPS_MAX + 1]; /* The latest such event, by its hops. */
    uint32_t evicted, evicted_attempts;
    uint8_t guess_misses[UINT8_MAX + 1]; /* By series: parts since a guessed base last helped. */
    bool has_summary, has_gained, needs_recheck, has_news, evicted_have_news;
};

struct xfer_encoding {
    const struct xfer_space *space; /* NULL if unused. */
    struct msy_content_root root, base;
    struct msy_tensor_map tensors;
    struct msy_codec_choice choice;
};
/* A recent search for a peer that found nothing, or a patch that saved nothing. */
struct xfer_failure {
    uint64_t key, until_us;
};

struct msy_transfer {
    struct msy_alloc *alloc;
    struct msy_transfer_port port;
    struct msy_prng prng;
    struct msy_codec *codec;
    struct xfer_queue spaces;
    struct xfer_queue arrived; /* Requests for whole contents that only await verification. */
    uint64_t arrived_chunks;   /* They have at most this many chunks. */
    struct msy_buf bytes, list, matches, spans; /* Scratch. */
    struct xfer_path path;                      /* Scratch. */
    struct msy_buf spares[XFER_SPARES];
    uint32_t spares_count;
    uint64_t now_us, due_us, salt, serial;
    uint64_t budget_bytes, serve_bytes; /* What may still be fetched and served. */
    uint64_t round_bytes;               /* The budget at the start of the metered round. */
    uint64_t remnant_bytes;
    int64_t work_bytes; /* What the current phase of a step may still read or hash. */
    uint32_t own_fetches, forwarded_fetches, sources, queries, sending_peers, next_encoding;
    bool has_refund; /* A request cost less of the budget than it reserved. */
    uint8_t
        starts[256]; /* Counts the watchers of complete contents, by the first byte of the id. */
    struct xfer_encoding encodings[XFER_ENCODINGS];
    struct xfer_fetch *buckets[XFER_BUCKETS];
    struct xfer_failure failures[XFER_BUCKETS];
    uint64_t visits[XFER_VISITS];
    uint32_t query_number, passed_requests;
};

static inline uint8_t xfer_lane(unsigned priority, const struct msy_content_root *root)
{
    return (uint8_t)(2 * priority + (root->size > MSY_CONTENT_PART_BYTES_MAX ? 1u : 0u));
}

/* Scales a limit, so that transfers leave most of a small memory to the replica. */
static inline uint32_t xfer_room(const struct msy_transfer *transfer, uint32_t limit)
{
    uint64_t memory = transfer->alloc->bytes_max;
    return memory == 0 || memory >= XFER_AMPLE_BYTES
               ? limit
               : (uint32_t)(limit * memory / XFER_AMPLE_BYTES);
}

/* True if a caller on this node waits. A peer's caller has no claim to this node's budget. */
static inline bool xfer_is_waited(const struct xfer_want *want)
{
    return want->priority == MSY_TRANSFER_WAITED && want->job == NULL;
}

static inline bool xfer_is_metered(const struct xfer_fetch *fetch, const struct xfer_want *want)
{
    return fetch->space->transfer->budget_bytes != UINT64_MAX && !xfer_is_waited(want);
}

static inline bool xfer_has_one_route(const struct xfer_fetch *fetch, const struct xfer_want *want)
{
    return fetch->space->peers.count == (want->job != NULL ? 2u : 1u);
}

static inline bool xfer_is_holder_query(enum msy_get_kind kind)
{
    return kind == MSY_GET_HOLDS || kind == MSY_GET_TAKE_OVER;
}

static inline bool xfer_has_all(const struct xfer_peer *peer)
{
    return peer->info.summary.wants_all && peer->info.summary.missing_contents == 0;
}

/* Notes that a peer did not get all that it asked for, and should hear of the next gain. */
static inline void xfer_owe_retry(struct xfer_peer *peer, bool for_forward)
{
    peer->was_refused = true;
    peer->was_refused_forward |= for_forward;
    peer->retry_level = 0;
}

/* output.c: messages, timers and rates. */

/* True if `when_us` has come. Otherwise schedules a step for then. */
bool msy_xfer_is_due(struct msy_transfer *transfer, uint64_t when_us);
/* Returns the most plain bytes that one piece for this peer may hold. */
uint64_t msy_xfer_piece_bytes(const struct xfer_peer *peer);
/* Returns how many bytes for this peer may wait in the mesh's queue. */
uint64_t msy_xfer_queue_bytes(const struct xfer_peer *peer);
/* Counts bytes, and the time since rate->since_us. Returns true if that completed a sample. */
bool msy_xfer_rate_add(struct xfer_rate *rate, uint64_t bytes, uint64_t now_us, uint64_t sample_us);
/* Returns the buffer to which one record may be appended. A failed append fails the peer. */
struct msy_buf *msy_xfer_record(struct xfer_peer *peer, enum msy_content_message message);
void msy_xfer_have(struct xfer_peer *peer, uint32_t number, enum msy_have_state state,
                   uint8_t value);
/* Encodes spans for a record to `peer`. The result is valid until the next call. */
meshsync_bytes msy_xfer_spans(struct xfer_peer *peer, const struct msy_byte_span *spans,
                              uint32_t count);
/* Keeps the buffer that comes back with a SENT, because a new one would cost page faults. */
void msy_xfer_spare_keep(struct msy_transfer *transfer, const struct msy_content_link *sent);
void msy_xfer_spares_free(struct msy_transfer *transfer);
/* The most that may be in flight from one peer. */
uint64_t msy_xfer_share(const struct msy_transfer *transfer);
/* Sends buffered records, credit, and changes of BUSY. */
void msy_xfer_flush(struct xfer_peer *peer);
/* Sends RETRY to refused peers. Fewer hops than the maximum pass on the news of `origin`. */
void msy_xfer_announce(struct xfer_space *space, uint8_t hops, const struct xfer_peer *origin);

/* objects.c: creating and ending objects. A function that runs out of memory returns NULL. */

void *msy_xfer_slot(const struct xfer_slots *slots, uint32_t number);
/* Gets the first fetch with this id, or the one after `previous`. References may disagree about
 * the size of an id, and each root has its own fetch. */
struct xfer_fetch *msy_xfer_fetch_next(const struct xfer_space *space, const uint8_t *id,
                                       const struct xfer_fetch *previous);
struct xfer_fetch *msy_xfer_fetch_find(const struct xfer_space *space,
                                       const struct msy_content_root *root);
/* Finds a fetch, or creates an IDLE one. */
struct xfer_fetch *msy_xfer_fetch_get(struct xfer_space *space,
                                      const struct msy_content_root *root);
void msy_xfer_fetch_enter(struct xfer_fetch *fetch, enum xfer_state state);
void msy_xfer_fetch_changed(struct xfer_fetch *fetch);
/* Returns true for OK. Any other status ends the fetch in the next step. */
bool msy_xfer_check(struct xfer_fetch *fetch, meshsync_status status);
/* Change a set of a fetch, which fails if memory runs out. */
void msy_xfer_include(struct xfer_fetch *fetch, struct xfer_spans *set, struct msy_byte_span span);
void msy_xfer_exclude(struct xfer_fetch *fetch, struct xfer_spans *set, struct msy_byte_span span);
void msy_xfer_fetch_free(struct xfer_fetch *fetch);
/* Stops using the base. */
void msy_xfer_base_drop(struct xfer_fetch *fetch);
/* `job` is NULL for this node's own want. */
struct xfer_want *msy_xfer_want_new(struct xfer_fetch *fetch, struct msy_byte_span range,
                                    uint8_t priority, struct xfer_job *job);
/* Answers the want's job, if any, with `state`. */
void msy_xfer_want_end(struct xfer_fetch *fetch, struct xfer_want *want, enum msy_have_state state);
/* True if the budget lets this want make another request. */
bool msy_xfer_want_is_allowed(const struct xfer_fetch *fetch, const struct xfer_want *want);
struct xfer_source *msy_xfer_source_new(struct xfer_fetch *fetch, struct xfer_peer *peer);
bool msy_xfer_source_is_usable(const struct xfer_source *source);
/* The bytes that a usable source offers, or NULL for all. */
const struct xfer_spans *msy_xfer_source_spans(const struct xfer_source *source);
/* Cancels the watch and the parts of a source that is REFUSED, PAUSED or DAMAGED. */
void msy_xfer_source_reject(struct xfer_source *source, enum xfer_offer offer);
void msy_xfer_source_free(struct xfer_source *source);
/* Fails the peer if it returns NULL. */
struct xfer_request *msy_xfer_request_new(struct xfer_peer *peer, struct xfer_source *source,
                                          enum msy_get_kind kind);
/* Sends the GET record of a request that has a source. */
void msy_xfer_request_send(struct xfer_request *request, uint8_t hops);
/* Detaches a request from its owner. It keeps its number until the peer ends it. */
void msy_xfer_request_cancel(struct xfer_request *request);
void msy_xfer_request_free(struct xfer_request *request);
struct xfer_job *msy_xfer_job_new(struct xfer_peer *peer, const struct msy_get_record *get);
void msy_xfer_job_enqueue(struct xfer_job *job);
void msy_xfer_job_free(struct xfer_job *job);
void msy_xfer_job_end(struct xfer_job *job, enum msy_have_state state);
bool msy_xfer_forwards_for(const struct xfer_fetch *fetch, const struct xfer_peer *peer);
/* Queues the held jobs again that may need `span`. */
void msy_xfer_jobs_release(struct xfer_fetch *fetch, struct msy_byte_span span);
void msy_xfer_remnant_drop(struct xfer_fetch *fetch);
void msy_xfer_inquiry_cancel(struct xfer_inquiry *inquiry);
/* Withdraws the want for one patch of the path, if there is one. */
void msy_xfer_patching_end_want(struct xfer_patching *patching, uint32_t index);
/* Does nothing unless the fetch is patching. */
void msy_xfer_patching_end(struct xfer_fetch *fetch);

/* chunks.c: verifying and storing. */

struct xfer_chunks {
    struct msy_byte_span range;
    uint64_t repeats; /* More than 1 only for a single chunk. */
    uint32_t count;
    struct msy_content_root roots[XFER_PART_CHUNKS_MAX];
};
/* Notes that a span is stored, of which `bytes` are new. */
void msy_xfer_chunks_gained(struct xfer_fetch *fetch, struct msy_byte_span span, uint64_t bytes);
/* Stores the chunks whose bytes in `data` match their hashes. Returns false if any does not. */
bool msy_xfer_chunks_store(struct xfer_fetch *fetch, const struct xfer_chunks *chunks,
                           const uint8_t *data);
/* Cuts the whole content that a request has received. `cut` has room for its chunks. */
void msy_xfer_whole_cut(const struct xfer_request *request, struct xfer_cut *cut);
/* Verifies and stores the chunks of a request that have arrived completely. */
bool msy_xfer_part_store(struct xfer_request *request);
/* Allocates request->data if necessary. */
bool msy_xfer_part_allocate(struct xfer_request *request);
/* Reads a range of at most a few parts into transfer->bytes. */
meshsync_status msy_xfer_read(struct xfer_space *space, const struct msy_content_root *root,
                              struct msy_byte_span range);

/* remnant.c: continuing within a chunk. */

/* Stores the whole chunks of a request that ends early, and keeps the bytes after them. */
void msy_xfer_part_salvage(struct xfer_request *request);
/* A metered fetch loads its remnant before its first request, and saves it when a budget ends. A
 * failure of either only means that the bytes are fetched again. */
void msy_xfer_remnant_load(struct xfer_fetch *fetch);
void msy_xfer_remnant_save(struct xfer_fetch *fetch);
/* Drops a remnant that has failed verification, and its saved copy. */
void msy_xfer_remnant_delete(struct xfer_fetch *fetch);
/* Returns the bytes of a part that need not be requested, which may be none. */
struct msy_byte_span msy_xfer_remnant_within(const struct xfer_fetch *fetch,
                                             struct msy_byte_span range);
/* Copies those bytes into a new request. */
void msy_xfer_remnant_use(struct xfer_request *request);

/* pipeline.c: requests that do not wait for earlier answers. */

/* Returns the source that should get a FORWARD before any peer has answered, or NULL. */
struct xfer_source *msy_xfer_likely_hub(const struct xfer_fetch *fetch,
                                        const struct xfer_want *want);
/* Returns the FORWARD of a want if its range may already be requested from `source`, or NULL. */
const struct xfer_request *msy_xfer_pipeline(const struct xfer_source *source,
                                             const struct xfer_want *want);
/* True if a hub holds a part although another peer offers bytes. The hub may wait for this node. */
bool msy_xfer_part_is_detour(const struct xfer_request *part);
/* Holds a job whose bytes are missing. Returns false unless its peer has an open FORWARD. */
bool msy_xfer_job_hold(struct xfer_job *job);
/* Replaces the span of a descent with the chunks that answer it. */
meshsync_status msy_xfer_descent_chunks(struct msy_tree_cursor *cursor, struct msy_byte_span *span);

/* base.c: reusing an earlier version. */

void msy_xfer_base_open(struct xfer_fetch *fetch);
/* False without a base, and for a guess from a series in which guesses have not helped. */
bool msy_xfer_base_is_promising(const struct xfer_fetch *fetch);
void msy_xfer_base_has_helped(struct xfer_fetch *fetch);
/* Copies a list node from the base, if it has it. */
bool msy_xfer_base_list(struct xfer_fetch *fetch, const struct msy_content_root *node);
/* Finds an identical chunk in the base. `shift` gives the expected shift, and gets the true one. */
bool msy_xfer_base_find(struct xfer_fetch *fetch, const struct msy_tree_item *chunk,
                        int64_t *shift);
/* Copies chunks that the base has at fetch->shift. */
void msy_xfer_base_copy(struct xfer_fetch *fetch, const struct xfer_chunks *chunks);
/* Sets the anchors of a new part, and returns true if its fine list is worth requesting. */
bool msy_xfer_base_anchor(struct xfer_request *request);
/* Copies the blocks of a fine list that the base has. Returns false if the list is malformed. */
bool msy_xfer_base_refine(struct xfer_request *request, meshsync_bytes list);

/* Appends the edge list of `spans`, whose bytes are in `data` from the first span on. */
meshsync_status msy_xfer_edges_append(const struct xfer_spans *spans, const uint8_t *data,
                                      struct msy_buf *list);
/* As msy_xfer_base_refine(), for the edge list of request->awaited. */
bool msy_xfer_base_trim(struct xfer_request *request, meshsync_bytes list);

/* family.c: waiting for a base that is being fetched. */

/* Returns false if a QUEUED fetch must wait for its turn. Otherwise the caller activates it. */
bool msy_xfer_family_admit(struct xfer_fetch *fetch, unsigned lane);
/* Notes the progress of an ACTIVE fetch. */
void msy_xfer_family_review(struct xfer_fetch *fetch);
void msy_xfer_family_leave(struct xfer_fetch *fetch);

/* plan.c: what to request from a peer. */

void msy_xfer_plan(struct xfer_peer *peer);

/* receive.c: answers. Handlers read one record, and return false for a protocol violation. */

bool msy_xfer_on_piece(struct xfer_peer *peer, struct msy_cursor *in);
bool msy_xfer_on_have(struct xfer_peer *peer, struct msy_cursor *in);
/* Verifies, stores and ends the requests in transfer->arrived. */
void msy_xfer_arrived_finish(struct msy_transfer *transfer);

/* search.c: finding sources and hubs. */

/* Asks peers as needed. Returns false if the fetch has nothing left to wait for. */
bool msy_xfer_search(struct xfer_fetch *fetch);
/* True if a queued fetch would only wait for its peer, so that a later choice would be better. */
bool msy_xfer_search_should_wait(const struct xfer_fetch *fetch);
/* True if the search that a FORWARD asks for has just failed. */
bool msy_xfer_search_is_futile(struct xfer_space *space, const struct msy_get_record *get);

/* fetch.c: the life cycle of fetches. */

void msy_xfer_fetches_step(struct xfer_space *space);
void msy_xfer_fetches_sync(struct xfer_space *space);
/* Makes all fetches search again without delay. */
void msy_xfer_fetches_wake(struct xfer_space *space);

/* permitted.c: what members may read. */

/* True if the space uses a content, so that members may learn of it and read it. */
bool msy_xfer_is_used(struct xfer_space *space, const struct msy_content_root *root,
                      struct msy_cstore_info *info);
/* True if members may read a patch between these contents, which reveals both. */
bool msy_xfer_may_reveal(struct xfer_space *space, const struct msy_content_root *target,
                         const struct msy_content_root *base);
/* Gets the link of such a patch. */
bool msy_xfer_patch_link(struct xfer_space *space, const struct msy_content_root *patch,
                         struct msy_cstore_link *link);
/* True for a used content, and for such a patch if the peer has LINKS. */
bool msy_xfer_may_serve(const struct xfer_peer *peer, const struct msy_content_root *root,
                        struct msy_cstore_info *info);

/* serve.c and serve_pieces.c: jobs. */

bool msy_xfer_on_get(struct xfer_peer *peer, struct msy_cursor *in);
bool msy_xfer_on_cancel(struct xfer_peer *peer, struct msy_cursor *in);
bool msy_xfer_on_corrupt(struct xfer_peer *peer, struct msy_cursor *in);
void msy_xfer_on_sent(struct xfer_peer *peer, const struct msy_content_link *sent);
/* Sends the unreported spans of a watch. */
void msy_xfer_report(struct xfer_job *watch);
void msy_xfer_serve(struct xfer_peer *peer);
void msy_xfer_unpark(struct xfer_peer *peer);
void msy_xfer_encodings_drop(struct xfer_space *space);

/* holders.c: holder queries. */

struct xfer_query *msy_xfer_query_new(struct xfer_space *space,
                                      const struct msy_transfer_query *asked);
void msy_xfer_serve_query(struct xfer_job *job);
/* Handles any answer to a HOLDS or TAKE_OVER. */
void msy_xfer_on_holder(const struct xfer_request *request, const struct msy_have_record *have);
/* Prompts recent askers to ask again, because a summary has changed `distance` hubs away. */
void msy_xfer_on_news(struct xfer_peer *source, uint8_t distance);
void msy_xfer_queries_step(struct xfer_space *space);
void msy_xfer_query_free(struct xfer_space *space, struct xfer_query *query);

#endif
