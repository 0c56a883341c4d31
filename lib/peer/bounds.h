/* SPDX-License-Identifier: Apache-2.0 */
/* Bounds that only the mesh machine needs, with unit and reason; others are in
 * base/limits.h. */
#ifndef MSY_PEER_BOUNDS_H
#define MSY_PEER_BOUNDS_H

#include "base/limits.h"

/* Accepted links that are not authenticated yet. One more, and a random one of them is closed. */
#define MSY_HALF_OPEN_MAX 64
/* One handshake message with its payload, bytes. */
#define MSY_GREETING_BYTES_MAX 1024
/* A message before any space is open: its largest is the list of spaces. */
#define MSY_CLOSED_MESSAGE_BYTES_MAX (2u * MSY_SESSION_SPACES_MAX * 16u + 64u)
/* Plain bytes of one record of ours: what Noise can seal at once. */
#define MSY_RECORD_PLAIN_BYTES_MAX 65519u
/* Changes share a message up to this size, so that others get their turn between messages. */
#define MSY_CHANGES_BYTES_GOOD 65536u
/* Unsent bytes of a session from which on changes are announced only, not pushed. */
#define MSY_PUSH_OUT_BYTES_MAX (1u << 20)
/* Unsent bytes of a session below which serving goes on. */
#define MSY_SERVE_OUT_BYTES_LOW (256u << 10)
/* A peer that takes nothing in but makes us answer is given up at this many unsent bytes. */
#define MSY_SESSION_OUT_BYTES_HARD (MSY_SESSION_OUT_BYTES_MAX + MSY_MESSAGE_BYTES_MAX)
/* Buffers of a session that grew beyond this are given back when they are empty. */
#define MSY_SESSION_KEPT_BYTES_MAX (256u << 10)
/* Batches of changes that the replica has not answered: all, and pushed bytes of one session.
 * Pushes beyond are dropped: they are announced too. */
#define MSY_SUBMITS_MAX 16384u
#define MSY_SUBMIT_PUSH_BYTES_MAX (8u << 20)
/* Credit that one peer may hold, bytes. */
#define MSY_CREDIT_BYTES_HELD_MAX (16u << 20)
/* Tips remembered of one peer in one space, and tips wanted in one space. */
#define MSY_PEER_TIPS_MAX 65536u
#define MSY_WANTS_MAX 65536u
/* Of one actor, beside the greatest: after a fork its fork lines are wanted one by one. */
#define MSY_WANTS_ACTOR_MAX 16u
/* Tries to fetch a cause that no peer has. After that only a tip that names it starts again. */
#define MSY_WANT_TRIES_MAX 10
/* Peers, and spaces of one, whose durable vectors are kept when no session is there. */
#define MSY_KNOWN_MAX 1024u
#define MSY_KNOWN_SPACES_MAX 64u
/* Devices whose changes a peer asked not to be pushed, per channel. */
#define MSY_LAZY_MAX 1024u
/* Actors of whom a peer has changes in hand that are not known to be durable there, per channel:
 * those of a few syncs. Changes of more are pushed when they are durable here. */
#define MSY_EARLY_TIPS_MAX 256u
/* Learnt addresses are dialled up to this many sessions, and forgotten after so many failures. */
#define MSY_LEARNT_SESSIONS_MAX 8u
#define MSY_LEARNT_FAILURES_MAX 5u
/* Addresses of one device, and addresses we are reachable at. */
#define MSY_DEVICE_ADDRESSES_MAX 4u
#define MSY_LISTENING_MAX 8u
/* Addresses from which on those that no view needs are forgotten when others come. */
#define MSY_ADDRESSES_GOOD 192u
/* Addresses whose device is not known yet: from beacons and names. */
#define MSY_CANDIDATES_MAX 64u
/* Between beacons on the local network, doubling: at first, while nobody was found, at most, ms. */
#define MSY_BEACON_MS_MIN 500u
#define MSY_BEACON_LONELY_MS_MAX 5000u
#define MSY_BEACON_MS_MAX 60000u
/* Beacons of unknown senders that are looked at in one second. */
#define MSY_BEACONS_PER_S_MAX 50u
/* Notes are gathered this long, ms; a ms longer for so many changes per second, up to: */
#define MSY_NOTE_MS 5u
#define MSY_NOTE_CHANGES_PER_MS 500u
#define MSY_NOTE_BUSY_MS_MAX 40u
/* A peer that had the changes before they were durable here needs the note only to count holders.
 * It gets the note after, ms: */
#define MSY_NOTE_EARLY_MS 250u
/* And longer on slow links, where a note of so many bytes, and more for each tip, takes its time.
 * */
#define MSY_NOTE_SLOW_MS_MAX 500u
#define MSY_NOTE_BYTES 60u
#define MSY_NOTE_TIP_BYTES 36u
/* Where the link costs, ms: between notes; signs of life, which keep the way through routers open;
 * comparisons of content; and before a peer that has sent all that it may is asked again. */
#define MSY_METERED_NOTE_MS 10000u
#define MSY_METERED_BEAT_MS 60000u
#define MSY_METERED_DIGEST_MS 3600000u
#define MSY_METERED_ASK_MS 600000u
/* Longest time between signs of life that a peer may announce, ms. */
#define MSY_BEAT_MS_MAX 3600000u
/* A peer wants to be asked again at most once in, ms: each time all wants are looked at. */
#define MSY_PACE_METERED_AGAIN_MS 50u
/* Nothing is on its way between two in a round for so long: they are through, ms. */
#define MSY_PACE_ROUND_REST_MS 20u
/* What a link carries is measured over at least this long and so many bytes, ms. */
#define MSY_FLOW_MS_MIN 200u
#define MSY_FLOW_BYTES_MIN 16384u
/* A vector of fewer tips is not longer than its digest, and is told as it is. */
#define MSY_CLOCK_TIPS_MIN 2u
/* Vectors that are remembered as common to a peer and us; records of the log that are taken back to
 * have one again. What changed since is shown unasked where that is not longer than what two equal
 * vectors may cost (64 bytes with digest and name), else when it is asked for, up to so many. */
#define MSY_BASES_MAX 2u
#define MSY_SINCE_RECORDS_MAX 8192u
#define MSY_SINCE_SHOWN_BYTES_MAX 42u
#define MSY_SINCE_BYTES_MAX 4096u
/* Compression: level; a message that starts a stream, and one that uses it, in bytes; streams of
 * each direction in a session, sessions that may have some, and how long an unused one is kept. */
#define MSY_PACK_LEVEL 1
#define MSY_PACK_START_BYTES 4096u
#define MSY_PACK_BYTES_MIN 128u
#define MSY_PACK_STREAMS_MAX 4u
#define MSY_PACK_SESSIONS_MAX 16u
#define MSY_PACK_IDLE_MS 10000u
/* Vectors of fewer tips are told whole: sketches would save little, and take longer. */
#define MSY_SKETCH_TIPS_MIN 64u
/* Symbols asked for at first: one for so many tips, between these. */
#define MSY_SKETCH_TIPS_PER_FIRST 64u
#define MSY_SKETCH_FIRST_MIN 8u
#define MSY_SKETCH_FIRST_MAX 64u
/* How often symbols of one sketch are asked for before the vector is; each costs a walk over it. */
#define MSY_SKETCH_ROUNDS_MAX 12u
/* How long a vector is kept for a peer that compares, and how long a peer is waited for, ms. */
#define MSY_SKETCH_KEPT_MS 30000u
/* How long a push may come after its note, between two round trips and these, ms; and up to so many
 * times that are added, for each node and change another part of them. */
#define MSY_PUSH_WAIT_MS_MIN 20u
#define MSY_PUSH_WAIT_MS_MAX 200u
#define MSY_PUSH_WAIT_SPREAD 3u
/* A pushed change that is not durable here after is asked for, ms. */
#define MSY_PUSH_LANDS_MS 1000u
/* A peer is asked again not to push, at most once in, ms. */
#define MSY_PRUNE_MS 1000u
/* A wanted tip without progress of its stream is asked for elsewhere after, ms. */
#define MSY_WANT_PROGRESS_MS 3000u
/* A cause that what is wanted already should bring is asked for by itself after, ms. */
#define MSY_WANT_ALSO_MS 1000u
/* So often a tip is not asked for while the replica has changes of its actor in hand, each time for
 * longer: some 7 s in all, for a disk that is slow. */
#define MSY_WANT_WAITS_MAX 16u
/* What one peer has streamed for so long, and others have too, is fetched from all of them, ms. */
#define MSY_FETCH_PARTS_AFTER_MS 300u
/* In parts of about so many bytes, each of so many actors at most. */
#define MSY_PART_BYTES (128u << 10)
#define MSY_PART_ACTORS_MAX 1024u
/* Parts that are known at one time, and their bytes, unless the first is larger: all that is kept
 * for the sake of the order in which the replica gets them. */
#define MSY_PARTS_MAX 64u
#define MSY_PARTS_BYTES_MAX (8u << 20)
/* Spaces that are fetched in parts at one time: others are from one peer meanwhile. */
#define MSY_FETCH_PARTS_MAX 2u
/* Parts that one peer is asked for at once: at least, and at most; else as many as it delivers in
 * the time that a question may be on its way, ms. */
#define MSY_PULL_MIN 2u
#define MSY_PULL_MAX 8u
#define MSY_PULL_MS 250u
/* While parts are on their way they are looked at every so often, ms. */
#define MSY_FETCH_PARTS_LOOK_MS 250u
/* A peer has a part taken from it by one that has nothing to do when it took so much longer (times,
 * and ms), and is asked for none for, ms. */
#define MSY_PULL_SLOW_TIMES 4u
#define MSY_PULL_SLOW_MS 500u
#define MSY_PULL_REST_MS 10000u
/* A share that does not move is given up after, and not begun again for, ms. */
#define MSY_FETCH_PARTS_STUCK_MS 6000u
#define MSY_FETCH_PARTS_REST_MS 10000u
/* A roll call: how long a peer has for an answer; how long changes may take that it had and we
 * lack, and how often its question is then asked again; how soon after new changes that is looked
 * at; and how long a peer that did not help is not asked, doubling. All in ms. */
#define MSY_ROLL_ANSWER_MS 10000u
#define MSY_ROLL_WAIT_MS 3000u
#define MSY_ROLL_REPEATS_MAX 8u
#define MSY_ROLL_LOOK_MS 20u
#define MSY_ROLL_REST_MS_MIN 500u
#define MSY_ROLL_REST_MS_MAX 3600000u
/* Back-off of a wanted tip that did not come, ms. */
#define MSY_WANT_BACKOFF_MS_MIN 50u
#define MSY_WANT_BACKOFF_MS_MAX 30000u
/* A space is compared after so long without a change, and not more often, ms. */
#define MSY_DIGEST_MS 2000u
/* A second session with one peer is judged after, ms: the first has had time to answer. */
#define MSY_TWIN_MS 500u
/* A refused peer is looked at again after news of its space, ms. */
#define MSY_RECHECK_MS 50u
/* Without news a refusal is reconsidered after this time, ms: it may depend on a clock. */
#define MSY_RECONSIDER_MS 10000u
/* Where two meet again, what only a longer session needs is said after this time, ms. */
#define MSY_REST_MS 250u
/* A peer with no other session gets what it lacks without asking, up to so many bytes: about what a
 * new connection carries before its first answer. The second bound: records read to find that. */
#define MSY_LACKS_BYTES_MAX 16384u
#define MSY_LACKS_RECORDS_MAX 256u
/* Addresses are told this long after news of them, ms. */
#define MSY_TELL_MS 200u
/* Peers that are silent for this many keep-alives are given up. */
#define MSY_SILENT_KEEPALIVES 4u
/* Peers whose clocks are looked at; how often they are counted, and how old a peer's may get
 * before it is asked for again, ms. */
#define MSY_PEER_TIME_VOTES_MAX 64u
#define MSY_PEER_TIME_COUNT_MS 1000u
#define MSY_PEER_TIME_ASK_MS 10000u
/* Where hours or a day's bytes keep changes back: when to look again at the latest, in ms; the wall
 * clock may have been set. */
#define MSY_QUOTA_LOOK_MS 60000u
/* Highest rate, bytes per second, and burst: their products with times stay in 64 bits. */
#define MSY_RATE_BYTES_MAX ((uint64_t)1 << 40)
/* Sending that waits for its rate waits so much longer, so that changes share messages, ms. */
#define MSY_RATE_REST_MS 20u
/* Collections of a space that are not normal: more are. */
#define MSY_RANKED_MAX 1024u
/* What goes first in a stream is looked for in so many records of the log at a time; again after
 * this long, and a ms more for so many records: it takes a fifth of the time at most. */
#define MSY_SERVE_ORDER_RECORDS_MAX 4096u
#define MSY_SERVE_ORDER_MS_MIN 50u
#define MSY_SERVE_ORDER_RECORDS_PER_MS 256u
/* Bytes by which one link may be ahead of others that wait for the same rate. */
#define MSY_TURN_BYTES 65536u
/* Where a round trip is shorter than the clock can tell, microseconds. */
#define MSY_RTT_US_MIN 500u
/* Neighbours in a large mesh: fewer are made more, up to as many others are let in. */
#define MSY_NEIGHBOURS_ACTIVE_MIN 5u
#define MSY_NEIGHBOURS_ACTIVE_MAX 8u
/* Neighbours that are never displaced: some that we dialled, each in another part of the network,
 * so that an attacker cannot surround us by dialling; and the nearest. */
#define MSY_NEIGHBOURS_DIALLED_MIN 2u
#define MSY_NEIGHBOURS_NEAREST 2u
/* Others known beside them, and devices that the node was told to join by. */
#define MSY_NEIGHBOURS_PASSIVE_MAX 30u
#define MSY_NEIGHBOURS_CONTACTS_MAX 8u
/* Steps of a walk or shuffle; a walk with so many left is remembered where it is. */
#define MSY_NEIGHBOURS_HOPS_MAX 6u
#define MSY_NEIGHBOURS_HOPS_PASSIVE 3u
/* Walks that lead one newcomer on, and newcomers led on in a second. */
#define MSY_NEIGHBOURS_WALKS_MAX 4u
#define MSY_NEIGHBOURS_JOINS_PER_S_MAX 50u
/* Devices in one shuffle: the sender, some of its neighbours, some others. */
#define MSY_NEIGHBOURS_SHOWN_MAX 8u
#define MSY_NEIGHBOURS_SHOWN_ACTIVE_MAX 3u
/* Devices asked at once to be neighbours, how long they have to answer, ms, and how often one may
 * fail to: a third of a mesh may be dead while nobody knows it yet. */
#define MSY_NEIGHBOURS_ASKS_MAX 3u
#define MSY_NEIGHBOURS_ANSWER_MS 1000u
#define MSY_NEIGHBOURS_FAILS_MAX 2u
/* A device that refused us, or dropped us, is not asked again for, ms. */
#define MSY_NEIGHBOURS_REFUSED_MS 10000u
/* Neighbours make room for newcomers at most once in, ms: a crowd must not turn all away. */
#define MSY_NEIGHBOURS_EVICT_MS 200u
/* Between shuffles, doubling from the start on, ms; in the place of each of these many a walk goes
 * by a contact, so that two halves that forgot each other meet again. */
#define MSY_NEIGHBOURS_SHUFFLE_MS_MIN 1000u
#define MSY_NEIGHBOURS_SHUFFLE_MS_MAX 30000u
#define MSY_NEIGHBOURS_SHUFFLES_CONTACT 8u
/* Of the walks of those who have neighbours, one of these displaces another's neighbour. */
#define MSY_NEIGHBOURS_DISPLACE_ONE_OF 16u
/* Between tries to join by a contact, doubling, ms. */
#define MSY_NEIGHBOURS_JOIN_MS_MIN 1000u
#define MSY_NEIGHBOURS_JOIN_MS_MAX 30000u
/* Words that wait for a session with the device that they are for, and how long, ms. */
#define MSY_NEIGHBOURS_POSTS_MAX 16u
#define MSY_NEIGHBOURS_POST_MS 5000u
/* Sessions that a space needs: random graphs of three links from each node are of one piece. */
#define MSY_KEEP_SPACE_MIN 3u
/* How often a node checks which sessions it needs, how long a session lasts that neither side
 * needs, and how often members are sought for spaces with too few sessions, ms. */
#define MSY_KEEP_MS 1000u
#define MSY_KEEP_SPARE_MS 5000u
#define MSY_KEEP_SEEK_MS 5000u
/* Members that are looked up in one search, for all spaces. */
#define MSY_KEEP_LOOKS_MAX 256u
/* Rows of the index that one turn looks at to name a damaged record, and between turns, ms. */
#define MSY_MEND_ROWS_MAX 8192u
#define MSY_MEND_TURN_MS 10u
/* How long a peer, then the replica, has for a damaged record's change, ms. */
#define MSY_MEND_ANSWER_MS 5000u
#define MSY_MEND_LANDS_MS 1000u
/* Between searches for a peer to ask; back-off of a damaged record that no peer could mend, ms. */
#define MSY_MEND_ALONE_MS 2000u
#define MSY_MEND_BACKOFF_MS_MIN 500u
#define MSY_MEND_BACKOFF_MS_MAX 60000u
/* Devices that are known as alive, suspect, dead or left; others are not taken in. */
#define MSY_SWIM_MEMBERS_MAX 16384u
/* An incarnation expires after, ms. In its last hour no new device learns it: nodes that have
 * forgotten it must not learn it again from those that have not. */
#define MSY_SWIM_LEASE_MS (48u * 3600000u)
#define MSY_SWIM_TEACH_MS (47u * 3600000u)
/* How far a word may raise an incarnation: a liar must not use up all there are. */
#define MSY_SWIM_JUMP_MAX (1u << 20)
/* In quarters of a beat (2 s): until when a peer is taken for alive, whatever is said; when others
 * are asked of it, and when it is accused; how long it then has to refute, when all who can agree,
 * and when nobody does; and how long who does not watch it waits for a verdict. A death is so known
 * to all after 8.5 to 9.5 s. */
#define MSY_SWIM_TRUST_QUARTERS 6u
#define MSY_SWIM_ASK_QUARTERS 10u
#define MSY_SWIM_ACCUSE_QUARTERS 14u
#define MSY_SWIM_REFUTE_QUARTERS_MIN 3u
#define MSY_SWIM_REFUTE_QUARTERS_MAX 5u
#define MSY_SWIM_HEARSAY_QUARTERS 60u
/* Others that are asked at once of a silent peer. */
#define MSY_SWIM_ASKS_MAX 3u
/* Words to one peer, and refutations, come at most once in, ms. */
#define MSY_SWIM_TELL_MS 100u
#define MSY_SWIM_REFUTE_MS 500u
/* A step that comes so much after its time shows that we are slow, ms. */
#define MSY_SWIM_LATE_MS 500u
/* How much slower we get to accuse, and how soon that wears off by one, ms. */
#define MSY_SWIM_HEALTH_MAX 8u
#define MSY_SWIM_HEALTH_MS 10000u
/* Patience that a slow node may ask for, s, and how long it is kept after the last time, ms. */
#define MSY_SWIM_PATIENCE_S_MAX 30u
#define MSY_SWIM_PATIENCE_KEPT_MS 300000u
/* After a change of members, tallies are compared once in, ms. */
#define MSY_SWIM_LOOK_MS 1000u
/* What one step can bring; the rest comes with the next. */
#define MSY_SWIM_SENDS_MAX 32u
#define MSY_SWIM_WORDS_MAX 256u
#define MSY_SWIM_TURNS_MAX 128u
/* What one step can bring: a newcomer's walks, a farewell, and questions. */
#define MSY_NEIGHBOURS_EFFECTS_MAX 32u

/* What a peer must hold for its stamp it gets again at most this often, in ms. */
#define MSY_SERVE_HELD_MS 600000

#endif
