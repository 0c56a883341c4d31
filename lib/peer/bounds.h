/* SPDX-License-Identifier: Apache-2.0 */
/* Limits and timeouts of the mesh state machine. A constant that is a size or a time has its unit
 * in its name. Limits that other modules also need are in base/limits.h. */
#ifndef MSY_PEER_BOUNDS_H
#define MSY_PEER_BOUNDS_H

#include "base/limits.h"

/* --- links and sessions ----------------------------------------------------------------------- */

/* Maximum number of accepted links that are not yet authenticated. When one more arrives, a random
 * one is closed. */
#define MSY_HALF_OPEN_MAX 64
/* Maximum size of a handshake message, including its payload. */
#define MSY_GREETING_BYTES_MAX 1024
/* Maximum message size before the peer has opened a space. The largest such message is SPACES. */
#define MSY_CLOSED_MESSAGE_BYTES_MAX (2u * MSY_SESSION_SPACES_MAX * 16u + 64u)
/* Maximum plaintext size of a record: the most that Noise can encrypt in one message. */
#define MSY_RECORD_PLAIN_BYTES_MAX 65519u
/* Target size of a CHANGES message. It is small enough that other traffic can be interleaved. */
#define MSY_CHANGES_BYTES_TARGET 65536u
/* Send backlog at which a session is closed. It stops a peer that sends requests but does not read
 * the replies. */
#define MSY_SESSION_OUT_BYTES_HARD (MSY_SESSION_OUT_BYTES_MAX + MSY_MESSAGE_BYTES_MAX)
/* A session buffer that has grown beyond this capacity is freed when it becomes empty. */
#define MSY_SESSION_KEPT_BYTES_MAX (256u << 10)
/* Delay before a duplicate session is resolved. It gives the peer time to answer a PING on the
 * older session. */
#define MSY_DUPLICATE_SESSION_MS 500u
/* Delay between a change in a space and the re-evaluation of the peers that were refused access to
 * it. */
#define MSY_RECHECK_MS 50u
/* Interval at which a refusal is re-evaluated even if the space is unchanged, because it may depend
 * on the time. */
#define MSY_RECONSIDER_MS 10000u
/* When two known peers reconnect, messages that only a long-lived session needs are deferred by
 * this time. */
#define MSY_DEFERRED_MS 250u
/* A session is closed when nothing has been received for this many heartbeat intervals. */
#define MSY_SILENT_KEEPALIVES 4u
/* Maximum number of peers whose clocks are used to estimate the time. */
#define MSY_PEER_TIME_VOTES_MAX 64u
/* Interval at which the time estimate is recomputed from the peers' clocks. */
#define MSY_PEER_TIME_COUNT_MS 1000u
/* Age at which a peer's clock reading is requested again. */
#define MSY_PEER_TIME_ASK_MS 10000u
/* Minimum round-trip sample, used when the round trip is shorter than the clock's resolution. */
#define MSY_RTT_US_MIN 500u

/* --- comparing version vectors and content ---------------------------------------------------- */

/* Maximum number of tips in a peer's version vector for one space. */
#define MSY_PEER_TIPS_MAX 65536u
/* Maximum number of disconnected peers whose version vectors are cached. */
#define MSY_KNOWN_MAX 1024u
/* Maximum number of spaces for which the version vector of one such peer is cached. */
#define MSY_KNOWN_SPACES_MAX 64u
/* A version vector with fewer tips is sent in full, because it is no larger than its digest. */
#define MSY_CLOCK_TIPS_MIN 2u
/* Number of common bases (version vectors that both sides once had) kept per peer and space. */
#define MSY_BASES_MAX 2u
/* Maximum number of log records that are rolled back to reconstruct a common base. */
#define MSY_SINCE_RECORDS_MAX 8192u
/* Maximum size of a vector delta that is sent unrequested. With its digest it then fits the 64
 * bytes that comparing two equal vectors may cost. */
#define MSY_SINCE_SHOWN_BYTES_MAX 42u
/* Maximum size of a vector delta that is sent on request. */
#define MSY_SINCE_BYTES_MAX 4096u
/* A version vector with fewer tips is sent in full, because a sketch would save little and take
 * longer. */
#define MSY_SKETCH_TIPS_MIN 64u
/* The first SEEK requests one sketch symbol for this many tips. */
#define MSY_SKETCH_TIPS_PER_FIRST 64u
/* Minimum number of symbols in the first SEEK. */
#define MSY_SKETCH_FIRST_MIN 8u
/* Maximum number of symbols in the first SEEK. */
#define MSY_SKETCH_FIRST_MAX 64u
/* Maximum number of SEEKs before the full vector is requested. Each SEEK costs a pass over the
 * vector. */
#define MSY_SKETCH_ROUNDS_MAX 12u
/* How long a copy of the version vector is kept for a peer that compares by sketch. */
#define MSY_SKETCH_KEPT_MS 30000u
/* Content digests are compared after a space has been unchanged for this long. This is also the
 * minimum interval between comparisons. */
#define MSY_DIGEST_MS 2000u

/* --- pushing and announcing changes ----------------------------------------------------------- */

/* Send backlog of a session above which changes of normal priority are announced instead of
 * pushed. */
#define MSY_PUSH_OUT_BYTES_MAX (1u << 20)
/* Maximum number of pruned devices per channel. Their changes are announced instead of pushed. */
#define MSY_PRUNED_MAX 1024u
/* Maximum number of actors per channel for which early pushes are tracked, which covers a few disk
 * syncs. Changes of further actors are pushed once they are durable here. */
#define MSY_EARLY_TIPS_MAX 256u
/* Minimum time for which new tips are batched into one NOTE. */
#define MSY_NOTE_MS 5u
/* The NOTE batching time grows by 1 ms for each multiple of this many changes per second. */
#define MSY_NOTE_CHANGES_PER_MS 500u
/* Maximum NOTE batching time that a high rate of changes can cause. */
#define MSY_NOTE_BUSY_MS_MAX 40u
/* Delay of a NOTE to a peer that received its changes before they were durable here. That peer
 * needs the NOTE only as an acknowledgement. */
#define MSY_NOTE_EARLY_MS 250u
/* Maximum interval between NOTEs that a slow link can cause. */
#define MSY_NOTE_SLOW_MS_MAX 500u
/* Estimated fixed size of a NOTE, used to compute its transmission time. */
#define MSY_NOTE_BYTES 60u
/* Estimated size of each tip in a NOTE. */
#define MSY_NOTE_TIP_BYTES 36u
/* Minimum base wait for the push of an announced change before it is requested. The base wait is
 * two round trips. */
#define MSY_PUSH_WAIT_MS_MIN 20u
/* Maximum base wait for the push of an announced change. */
#define MSY_PUSH_WAIT_MS_MAX 200u
/* Jitter of up to this multiple of the base wait is added. It differs for each node and change. */
#define MSY_PUSH_WAIT_SPREAD 3u
/* A pushed change is requested if it is not durable here after this time. */
#define MSY_PUSH_DURABLE_MS 1000u
/* Minimum interval between PRUNE messages to one peer for the same device. */
#define MSY_PRUNE_MS 1000u
/* Maximum size of the missing changes that are pushed unrequested to a peer with no other session.
 * A new connection carries about this much in its first round trip. */
#define MSY_PUSH_MISSING_BYTES_MAX 16384u
/* Maximum number of log records that are read to find the changes for that unrequested push. */
#define MSY_PUSH_MISSING_RECORDS_MAX 256u

/* --- fetching and streaming ------------------------------------------------------------------- */

/* Streaming continues only while the send backlog of the session is below this size. */
#define MSY_SERVE_OUT_BYTES_LOW (256u << 10)
/* Maximum number of batches that the replica has been given and has not yet answered. */
#define MSY_SUBMITS_MAX 16384u
/* Maximum pushed bytes of one session that may wait for the replica. Further pushes are dropped and
 * fetched later. */
#define MSY_SUBMIT_PUSH_BYTES_MAX (8u << 20)
/* Maximum flow-control credit that a peer may grant on one channel. */
#define MSY_CREDIT_BYTES_HELD_MAX (16u << 20)
/* Maximum number of wanted tips in one space. */
#define MSY_WANTS_MAX 65536u
/* Maximum number of wanted tips of one actor in addition to its highest. After a fork, each fork
 * line is requested separately. */
#define MSY_WANTS_ACTOR_MAX 16u
/* Maximum attempts to fetch a dependency that no peer has advertised. After that it is requested
 * again only if another tip refers to it. */
#define MSY_WANT_TRIES_MAX 10
/* A wanted tip is requested from another peer when its stream has made no progress for this
 * long. */
#define MSY_WANT_PROGRESS_MS 3000u
/* Delay before a dependency is requested separately, if an existing request should deliver it. */
#define MSY_WANT_ALSO_MS 1000u
/* Maximum number of times to defer a request for a tip while the replica is still applying that
 * actor's changes. The delays grow and total about 7 s, to allow for a slow disk. */
#define MSY_WANT_WAITS_MAX 16u
/* Initial backoff for a wanted tip that was not delivered. It doubles with each failure. */
#define MSY_WANT_BACKOFF_MS_MIN 50u
/* Maximum backoff for a wanted tip that was not delivered. */
#define MSY_WANT_BACKOFF_MS_MAX 30000u
/* Minimum interval between retransmissions of a change that the peer cannot apply yet, for example
 * because its timestamp is in the future. */
#define MSY_SERVE_HELD_MS 600000

/* --- parallel fetch --------------------------------------------------------------------------- */

/* A parallel fetch starts when one peer has streamed for this long and other peers have the data
 * too. */
#define MSY_FETCH_PARTS_AFTER_MS 300u
/* Target size of one part of a parallel fetch. */
#define MSY_PART_BYTES (128u << 10)
/* Maximum number of actors in one part. */
#define MSY_PART_ACTORS_MAX 1024u
/* Maximum number of parts that a parallel fetch tracks at a time. */
#define MSY_PARTS_MAX 64u
/* Maximum total size of the requested parts, unless the first part alone is larger. This bounds the
 * buffer that restores their order for the replica. */
#define MSY_PARTS_BYTES_MAX (8u << 20)
/* Maximum number of spaces with a parallel fetch. Other spaces fetch from a single peer
 * meanwhile. */
#define MSY_FETCH_PARTS_MAX 2u
/* Initial number of parts that may be requested from one peer at a time. */
#define MSY_PULL_MIN 2u
/* Maximum number of parts that may be requested from one peer at a time. */
#define MSY_PULL_MAX 8u
/* Assumed request latency. A peer is asked for as many parts at a time as it delivers in this
 * period. */
#define MSY_PULL_MS 250u
/* Interval between progress checks during a parallel fetch. */
#define MSY_FETCH_PARTS_CHECK_MS 250u
/* A part is reassigned to an idle peer once it has taken this multiple of the idle peer's time per
 * part, plus MSY_PULL_SLOW_MS. */
#define MSY_PULL_SLOW_TIMES 4u
/* Fixed allowance before a part is reassigned to an idle peer. */
#define MSY_PULL_SLOW_MS 500u
/* How long no parts are requested from a peer that was too slow. */
#define MSY_PULL_BACKOFF_MS 10000u
/* A parallel fetch is abandoned after this long without progress. */
#define MSY_FETCH_PARTS_STUCK_MS 6000u
/* Delay before a new parallel fetch may start after a failed one. */
#define MSY_FETCH_PARTS_BACKOFF_MS 10000u

/* --- live-set reconciliation ------------------------------------------------------------------ */

/* Timeout for a peer's reply during live-set reconciliation. */
#define MSY_ROLL_ANSWER_MS 10000u
/* How long a live-set reply is kept while the changes that it depends on are still missing here. */
#define MSY_ROLL_WAIT_MS 3000u
/* Maximum number of times a live-set request is repeated after MSY_ROLL_WAIT_MS has expired. */
#define MSY_ROLL_REPEATS_MAX 8u
/* Delay between the arrival of new changes and the next check of a waiting live-set reply. */
#define MSY_ROLL_LOOK_MS 20u
/* Initial backoff for a peer that could not help with reconciliation. It doubles with each
 * failure. */
#define MSY_ROLL_REST_MS_MIN 500u
/* Maximum backoff for a peer that could not help with reconciliation. */
#define MSY_ROLL_REST_MS_MAX 3600000u

/* --- repair of damaged log records ------------------------------------------------------------ */

/* Maximum number of index rows that one step scans to identify a damaged log record. */
#define MSY_LOG_REPAIR_ROWS_MAX 8192u
/* Pause between two steps of the index scan for damaged records. */
#define MSY_LOG_REPAIR_SCAN_MS 10u
/* Timeout for a peer's reply to a repair request. */
#define MSY_LOG_REPAIR_REPLY_MS 5000u
/* Time allowed for the replica to store the replacement of a damaged record. */
#define MSY_LOG_REPAIR_STORE_MS 1000u
/* Retry interval while no peer can be asked for a damaged record. */
#define MSY_LOG_REPAIR_NO_PEER_MS 2000u
/* Initial backoff after a failed repair. It doubles with each failure. */
#define MSY_LOG_REPAIR_BACKOFF_MS_MIN 500u
/* Maximum backoff after a failed repair. */
#define MSY_LOG_REPAIR_BACKOFF_MS_MAX 60000u

/* --- compression ------------------------------------------------------------------------------ */

/* Default zstd compression level. */
#define MSY_PACK_LEVEL 1
/* Minimum size of a message that starts a compression stream. */
#define MSY_PACK_START_BYTES 4096u
/* Minimum size of a message that is compressed once a stream exists. */
#define MSY_PACK_BYTES_MIN 128u
/* Maximum number of compression streams per session and direction. */
#define MSY_PACK_STREAMS_MAX 4u
/* Maximum number of sessions that may use compression at the same time. */
#define MSY_PACK_SESSIONS_MAX 16u
/* Idle time after which a compression stream is freed. */
#define MSY_PACK_IDLE_MS 10000u

/* --- metered links, rate limits and priorities ------------------------------------------------ */

/* Interval between NOTEs on a metered link. */
#define MSY_METERED_NOTE_MS 10000u
/* Heartbeat interval on a metered link. Heartbeats keep NAT mappings alive. */
#define MSY_METERED_HEARTBEAT_MS 60000u
/* Minimum interval between content digests on a metered link. */
#define MSY_METERED_DIGEST_MS 3600000u
/* Delay before changes are requested again from a peer that has sent all that its metering limits
 * allow. */
#define MSY_METERED_ASK_MS 600000u
/* Maximum heartbeat interval that a peer may announce. */
#define MSY_HEARTBEAT_MS_MAX 3600000u
/* Minimum interval between TERMS messages that make this node repeat its requests. Each one causes
 * a scan of all wanted tips. */
#define MSY_PACE_METERED_AGAIN_MS 50u
/* A peer's turn in a sync round ends when nothing has been in flight for this long. */
#define MSY_PACE_ROUND_IDLE_MS 20u
/* Minimum duration of one throughput sample of a link. */
#define MSY_FLOW_MS_MIN 200u
/* Minimum number of bytes in one throughput sample. */
#define MSY_FLOW_BYTES_MIN 16384u
/* Maximum delay before a pause due to the sending hours or the daily quota is checked again. The
 * wall clock may have been set meanwhile. */
#define MSY_QUOTA_CHECK_MS 60000u
/* Maximum rate (bytes per second) and burst size. It keeps their products with durations within 64
 * bits. */
#define MSY_RATE_BYTES_MAX ((uint64_t)1 << 40)
/* Extra delay for a rate-limited sender, so that several changes can share a message. */
#define MSY_RATE_BATCH_MS 20u
/* Maximum number of collections per space with a priority other than normal. Further collections
 * are treated as normal. */
#define MSY_RANKED_MAX 1024u
/* Maximum number of log records that the priority scan of a stream reads in one step. */
#define MSY_SERVE_ORDER_RECORDS_MAX 4096u
/* Minimum pause between two priority scans of a stream. */
#define MSY_SERVE_ORDER_MS_MIN 50u
/* The pause between priority scans grows by 1 ms for this many scanned records, so scanning takes
 * at most a fifth of the time. */
#define MSY_SERVE_ORDER_RECORDS_PER_MS 256u
/* Number of bytes by which a link may get ahead of other links that wait for the node's rate
 * limit. */
#define MSY_TURN_BYTES 65536u

/* --- addresses and discovery ------------------------------------------------------------------ */

/* Addresses learned from peers are dialled only while there are fewer sessions than this. */
#define MSY_LEARNT_SESSIONS_MAX 8u
/* Consecutive dial failures after which a learned address is dropped. An address that its own
 * device advertised is retried occasionally instead. */
#define MSY_LEARNT_FAILURES_MAX 5u
/* Maximum number of addresses stored for one device. */
#define MSY_DEVICE_ADDRESSES_MAX 4u
/* Maximum number of its own addresses that this node advertises. */
#define MSY_LISTENING_MAX 8u
/* Soft limit on stored addresses. From this count on, a new address evicts the address of a device
 * that is in neither neighbour view. */
#define MSY_ADDRESSES_SOFT_MAX 192u
/* Maximum number of addresses whose device is not yet known. They come from beacons and DNS. */
#define MSY_CANDIDATES_MAX 64u
/* Initial interval between LAN beacons. The interval doubles after each beacon. */
#define MSY_BEACON_MS_MIN 500u
/* Maximum beacon interval while the node has no session. */
#define MSY_BEACON_LONELY_MS_MAX 5000u
/* Maximum beacon interval while the node has a session. */
#define MSY_BEACON_MS_MAX 60000u
/* Maximum number of beacons from unknown senders that are processed per second. */
#define MSY_BEACONS_PER_S_MAX 50u
/* Delay between an address change and its announcement to peers. */
#define MSY_ADDRESS_ANNOUNCE_MS 200u

/* --- neighbours (HyParView) ------------------------------------------------------------------- */

/* A node of a large mesh looks for more neighbours while it has fewer than this. */
#define MSY_NEIGHBOURS_ACTIVE_MIN 5u
/* Maximum number of neighbours (the active view). */
#define MSY_NEIGHBOURS_ACTIVE_MAX 8u
/* Number of outbound neighbours, each in a different network, that are never evicted. They prevent
 * an eclipse attack through inbound connections. */
#define MSY_NEIGHBOURS_DIALLED_MIN 2u
/* Number of neighbours with the shortest round trips that are never evicted. */
#define MSY_NEIGHBOURS_NEAREST 2u
/* Maximum number of other known devices that can replace a neighbour (the passive view). */
#define MSY_NEIGHBOURS_PASSIVE_MAX 30u
/* Maximum number of contacts: configured peers through which the node joins the mesh. */
#define MSY_NEIGHBOURS_CONTACTS_MAX 8u
/* Maximum number of hops of a random walk or a shuffle. */
#define MSY_NEIGHBOURS_HOPS_MAX 6u
/* A node adds the origin of a walk to its passive view when this many hops remain. */
#define MSY_NEIGHBOURS_HOPS_PASSIVE 3u
/* Maximum number of walks that are started for one joining node. */
#define MSY_NEIGHBOURS_WALKS_MAX 4u
/* Maximum number of JOIN requests that are handled per second. */
#define MSY_NEIGHBOURS_JOINS_PER_S_MAX 50u
/* Maximum number of devices listed in one shuffle, in addition to its origin. */
#define MSY_NEIGHBOURS_SHOWN_MAX 8u
/* Maximum number of the origin's neighbours in one shuffle. The other devices come from its passive
 * view. */
#define MSY_NEIGHBOURS_SHOWN_ACTIVE_MAX 3u
/* Maximum number of outstanding requests to become neighbours. */
#define MSY_NEIGHBOURS_ASKS_MAX 3u
/* Timeout for a request to become neighbours. */
#define MSY_NEIGHBOURS_ANSWER_MS 1000u
/* Unanswered requests after which a device is dropped from the passive view. A third of the mesh
 * may be dead before any node has noticed. */
#define MSY_NEIGHBOURS_FAILS_MAX 2u
/* Delay before a device that refused or evicted this node is asked again. */
#define MSY_NEIGHBOURS_REFUSED_MS 10000u
/* Minimum interval between evictions, so that a burst of joining nodes cannot displace all
 * neighbours. */
#define MSY_NEIGHBOURS_EVICT_MS 200u
/* Initial interval between shuffles. It doubles after each shuffle. */
#define MSY_NEIGHBOURS_SHUFFLE_MS_MIN 1000u
/* Maximum interval between shuffles. */
#define MSY_NEIGHBOURS_SHUFFLE_MS_MAX 30000u
/* One in this many shuffles is replaced by a walk through a contact. This reunites two halves of a
 * mesh that no longer know of each other. */
#define MSY_NEIGHBOURS_SHUFFLES_CONTACT 8u
/* One in this many walks from nodes that already have neighbours evicts a neighbour of a full
 * node. */
#define MSY_NEIGHBOURS_DISPLACE_ONE_OF 16u
/* Initial interval between attempts to join through a contact. It doubles after each attempt. */
#define MSY_NEIGHBOURS_JOIN_MS_MIN 1000u
/* Maximum interval between attempts to join through a contact. */
#define MSY_NEIGHBOURS_JOIN_MS_MAX 30000u
/* Maximum number of NEAR messages that wait for a session with their recipient. */
#define MSY_NEIGHBOURS_POSTS_MAX 16u
/* How long a NEAR message waits for a session with its recipient. */
#define MSY_NEIGHBOURS_POST_MS 5000u
/* Minimum number of sessions kept for each space. A random graph with three links from each node is
 * almost surely connected. */
#define MSY_KEEP_SPACE_MIN 3u
/* Interval at which a node checks which sessions it needs. */
#define MSY_KEEP_MS 1000u
/* Time after which the dialling side closes a session that neither side needs. The accepting side
 * waits four times as long. */
#define MSY_KEEP_SPARE_MS 5000u
/* Interval between searches for members of spaces that have too few sessions. */
#define MSY_KEEP_SEEK_MS 5000u
/* Maximum number of membership lookups in one search, across all spaces. */
#define MSY_KEEP_LOOKUPS_MAX 256u
/* Maximum number of effects of one step of the neighbour state machine: the walks for a joining
 * node, a LEAVE, and requests. */
#define MSY_NEIGHBOURS_EFFECTS_MAX 32u

/* --- failure detection (SWIM) ----------------------------------------------------------------- */

/* Maximum number of devices whose state (alive, suspect, dead or left) is tracked. Further devices
 * are ignored. */
#define MSY_SWIM_MEMBERS_MAX 16384u
/* Lifetime of an incarnation. After this time everything known about it is discarded. */
#define MSY_SWIM_LEASE_MS (48u * 3600000u)
/* An update about an unknown device is ignored if its incarnation is older than this. Otherwise
 * nodes that have discarded it would learn it again from nodes that have not. */
#define MSY_SWIM_ADOPT_MS (47u * 3600000u)
/* Maximum increase of an incarnation number in one update, so that a malicious peer cannot exhaust
 * the numbers. */
#define MSY_SWIM_JUMP_MAX (1u << 20)

/* The *_QUARTERS times are in quarters of the heartbeat interval. With the default of 2 s, a
 * failure is detected after 8.5 to 9.5 s. */

/* A peer that was heard within this time is considered alive, whatever other nodes report. */
#define MSY_SWIM_TRUST_QUARTERS 6u
/* Silence after which other peers are asked whether they still hear the peer. */
#define MSY_SWIM_ASK_QUARTERS 10u
/* Silence after which the peer is declared suspect. */
#define MSY_SWIM_ACCUSE_QUARTERS 14u
/* Time that a suspect has to refute when all possible witnesses confirm the suspicion. */
#define MSY_SWIM_REFUTE_QUARTERS_MIN 3u
/* Time that a suspect has to refute when no other node confirms the suspicion. */
#define MSY_SWIM_REFUTE_QUARTERS_MAX 5u
/* Time after which a node that does not monitor a suspect itself declares it dead. */
#define MSY_SWIM_HEARSAY_QUARTERS 60u
/* Maximum number of peers that are asked at once about a silent peer. */
#define MSY_SWIM_ASKS_MAX 3u
/* Minimum interval between membership updates to one peer. */
#define MSY_SWIM_GOSSIP_MS 100u
/* Minimum interval between two refutations by this node. */
#define MSY_SWIM_REFUTE_MS 500u
/* A timer that fires this late indicates that this node itself is slow. */
#define MSY_SWIM_LATE_MS 500u
/* Maximum local health score (Lifeguard). Suspicion timeouts are multiplied by the score plus
 * one. */
#define MSY_SWIM_HEALTH_MAX 8u
/* Time after which the local health score decreases by one. */
#define MSY_SWIM_HEALTH_MS 10000u
/* Maximum extra time that a slow node may ask its peers to wait before they suspect it. */
#define MSY_SWIM_PATIENCE_S_MAX 30u
/* How long a node keeps asking for extra time after its last late timer. */
#define MSY_SWIM_PATIENCE_KEPT_MS 300000u
/* Minimum interval between comparisons of membership checksums (TALLY) after membership changes. */
#define MSY_SWIM_TALLY_MS 1000u
/* Maximum number of messages that one SWIM step emits. The rest follow in the next step. */
#define MSY_SWIM_SENDS_MAX 32u
/* Maximum number of membership updates that one SWIM step emits. */
#define MSY_SWIM_UPDATES_MAX 256u
/* Maximum number of member state changes that one SWIM step reports. */
#define MSY_SWIM_TURNS_MAX 128u

#endif
