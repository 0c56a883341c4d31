/* SPDX-License-Identifier: Apache-2.0 */
/* Read-only access to the accepted changes: spaces, version vectors, log records, and streams of
 * the changes that a peer lacks. All reads need a store transaction. The mesh state machine reads
 * the log through these functions. */
#ifndef MSY_LOG_HISTORY_H
#define MSY_LOG_HISTORY_H

#include "clock/vector.h"
#include "log/schema.h"

struct msy_change_header; /* wire/change.h */

/* A device's request to join a space: its invitation, proof and time. The pointers are borrowed. */
struct msy_join_claim {
    const uint8_t *device; /* 32 bytes. */
    const uint8_t *invite; /* Public key of the invitation, 32 bytes. */
    const uint8_t *proof;  /* The invitation's signature over the device, 64 bytes. */
    uint64_t at_ms;        /* Unix time at which the invitation must still be valid. */
};

/* Gets the first space numbered above *space. Start with *space = 0. Returns E_END after the last
 * one. */
meshsync_status msy_history_next_space(struct msy_store_txn *txn, uint32_t *space,
                                       struct msy_space_row_descriptor *row);
/* Replaces `vector` with the tips of a space, identified by chain. */
meshsync_status msy_history_vector(struct msy_store_txn *txn, uint32_t space,
                                   struct msy_vector *vector);
/* Replaces `vector` with the heads of a space, identified by chain. */
meshsync_status msy_history_heads(struct msy_store_txn *txn, uint32_t space,
                                  struct msy_vector *vector);
/* Reads the tips or heads as stored (table CLOCK or HEADS), identified by index path. */
meshsync_status msy_history_tips(struct msy_store_txn *txn, enum msy_table table, uint32_t space,
                                 struct msy_vector *vector);
/* Gets the LSN of the last record, or 0 if the log is empty. */
meshsync_status msy_history_last_lsn(struct msy_store_txn *txn, uint64_t *lsn);
/* Reads a log record and verifies its checksum. Returns E_NOT_FOUND or E_STORE_CORRUPT. */
meshsync_status msy_history_record(struct msy_store_txn *txn, uint64_t lsn,
                                   struct msy_record *record);
/* Reads a record without verifying its checksum. For callers that have their own checksum of the
 * part they use. */
meshsync_status msy_history_record_raw(struct msy_store_txn *txn, uint64_t lsn,
                                       struct msy_record *record);
/* Reads the first record at or after *lsn and sets *lsn to its LSN. Returns E_END if there is
 * none. */
meshsync_status msy_history_record_from(struct msy_store_txn *txn, uint64_t *lsn,
                                        struct msy_record *record);
/* Finds the LSN of a change from its sequence number and its actor, chain or index path.
 * hash_prefix (8 bytes) selects among the changes of a forked actor; NULL selects the change on the
 * path with that id. Returns E_NOT_FOUND if this node does not have the change. */
meshsync_status msy_history_find(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_actor *actor, uint64_t seq,
                                 const uint8_t *hash_prefix, uint64_t *lsn);
/* The start of a chain. For an actor, this is the epoch stated in its first change. For a fork
 * line, it is the actor's epoch, with the last change before the fork as the predecessor. */
struct msy_epoch {
    uint8_t device[32];
    uint64_t ordinal;
    uint64_t first_seq;
    bool fork_line;
    bool has_predecessor; /* False if no earlier chain leads to this one. */
    struct msy_tip predecessor;
};
/* Reads the start of a chain. Returns E_NOT_FOUND, with *epoch empty, if the chain is unknown. */
meshsync_status msy_history_epoch(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_actor *chain, struct msy_epoch *epoch);
/* Checks whether the tips of `vector` imply the change (actor, seq). An unknown tip implies only
 * changes of its own chain. For a forked actor, `actor` is the id of an index path or chain. */
meshsync_status msy_history_covers(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_vector *vector, const struct msy_actor *actor,
                                   uint64_t seq, bool *covers);
/* Like msy_history_covers(), for a vector embedded in a change. Such a vector lists actors and
 * ignores forks. */
meshsync_status msy_history_includes(struct msy_store_txn *txn, uint32_t space,
                                     const struct msy_vector *vector, const struct msy_actor *actor,
                                     uint64_t seq, bool *includes);

/* Forks (forks.c). In a store without forks, these functions add only one comparison. */

/* Finds a fork line by its id. Returns E_NOT_FOUND if the id is an actor's or is unknown. */
meshsync_status msy_history_fork_line(struct msy_store_txn *txn, uint32_t space,
                                      const struct msy_actor *id, struct msy_fork_line *fork_line);
/* Gets the actor of a chain or index path. Changes refer only to actors, never to chains. */
meshsync_status msy_history_actor(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_actor *id, struct msy_actor *actor);
/* Gets the index path of a change. `tip` holds its actor or chain, its seq, and 8 bytes of its
 * hash. Returns E_NOT_FOUND if this node does not have the change. */
meshsync_status msy_history_path(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_tip *tip, struct msy_actor *path);
/* Gets the chain to which an index path belongs at seq. */
meshsync_status msy_history_chain(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_actor *path, uint64_t seq,
                                  struct msy_actor *chain);
/* Replaces tip->actor with the id of the tip's chain, if this node has the change. */
meshsync_status msy_history_resolve_tip(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_tip *tip);
/* Like msy_history_resolve_tip(), for a tip without a hash. Uses the index path or chain in
 * tip->actor. */
meshsync_status msy_history_resolve_seq(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_tip *tip);
/* Applies msy_history_resolve_tip() to every tip of a vector received from another node. */
meshsync_status msy_history_resolve_vector(struct msy_store_txn *txn, uint32_t space,
                                           struct msy_vector *vector);
/* Like msy_history_resolve_tip(), for a change that a peer sent and that may not be stored yet. */
meshsync_status msy_history_expect(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_change_header *header, struct msy_tip *tip);
/* Gets the chain id, from the fork on, of the forked change that reached this node first. */
meshsync_status msy_history_twin(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_fork_line *fork_line, struct msy_actor *twin);
/* Looks up a change by index path, in the BY_ACTOR table only. A NULL hash_prefix matches any
 * hash. */
meshsync_status msy_history_indexed(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_actor *path, uint64_t seq,
                                    const uint8_t *hash_prefix, uint64_t *lsn);
/* The part of msy_history_find() for changes that are indexed under another path. */
meshsync_status msy_history_find_forked(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_actor *actor, uint64_t seq,
                                        const uint8_t *hash_prefix, uint64_t *lsn);
/* Checks whether this node has a change with this actor and sequence number, on any fork line. */
meshsync_status msy_history_has(struct msy_store_txn *txn, uint32_t space,
                                const struct msy_actor *actor, uint64_t seq, bool *has);

/* Send priority for changes that cannot all be sent at once. Lower values are sent first. */
enum msy_rank { MSY_RANK_CRITICAL = 0, MSY_RANK_NORMAL = 1, MSY_RANK_BULK = 2, MSY_RANK_COUNT = 3 };

/*
 * A stream of the changes that a peer lacks. For each wanted tip, it contains the device's changes
 * up to that tip that the peer's vector does not imply. Changes are produced in LSN order, which is
 * a causal order. The stream holds no transaction, so the caller can continue it in a later one.
 */
struct msy_stream_segment {
    struct msy_actor actor; /* Actor or fork line. */
    uint64_t first_seq;
    uint64_t next_seq;
    uint64_t last_seq;
    uint64_t next_lsn;
    uint64_t lifted[MSY_RANK_BULK]; /* Highest seq that is critical, and at least normal. */
};
struct msy_stream {
    uint32_t space;
    struct msy_stream_segment *segments; /* Owned. A min-heap ordered by rank, then next_lsn. */
    uint32_t count;
    uint32_t cap;
    uint64_t changes_left;
    bool can_retry; /* The peer is able to request missing changes again. */
    bool insists;   /* For the next plan: the peer lacks the wanted tips, whatever its vector
                       implies. */
    struct msy_alloc *alloc;
};

void msy_stream_init(struct msy_stream *stream, struct msy_alloc *alloc);
void msy_stream_fini(struct msy_stream *stream);
/* Plans a stream. Wanted tips that this node lacks are ignored. Later calls add more wanted tips to
 * the same stream, without streaming any change twice. */
meshsync_status msy_stream_plan(struct msy_stream *stream, struct msy_store_txn *txn,
                                uint32_t space, const struct msy_vector *theirs,
                                const struct msy_tip *wanted, uint32_t wanted_count);
/* Adds the changes of a chain from `first` to `last`, even if they are already in the stream.
 * Returns E_NOT_FOUND if this node lacks the first one. */
meshsync_status msy_stream_span(struct msy_stream *stream, struct msy_store_txn *txn,
                                uint32_t space, const struct msy_tip *last, uint64_t first);
/* Copies a stream into the uninitialized `to`. The two streams then advance independently. */
meshsync_status msy_stream_copy(struct msy_stream *to, const struct msy_stream *from);
/* Reorders the stream: first the changes covered by lifted[MSY_RANK_CRITICAL], then those covered
 * by lifted[MSY_RANK_NORMAL], then the rest. Each vector must include the dependencies of its
 * changes. */
void msy_stream_prioritize(struct msy_stream *stream,
                           const struct msy_vector lifted[MSY_RANK_BULK]);
/* Returns the rank of the next record. Without msy_stream_prioritize(), all changes are bulk. */
enum msy_rank msy_stream_rank(const struct msy_stream *stream);
/* Reads the next record without removing it from the stream. The record is valid until the
 * transaction ends, and may be a stub (msy_record_is_stub()). Returns E_END at the end of the
 * stream. */
meshsync_status msy_stream_peek(struct msy_stream *stream, struct msy_store_txn *txn, uint64_t *lsn,
                                struct msy_record *record);
/* Removes the record that msy_stream_peek() returned from the stream. */
meshsync_status msy_stream_advance(struct msy_stream *stream, struct msy_store_txn *txn);
/* Removes the next record and the rest of its segment from the stream. */
void msy_stream_cut(struct msy_stream *stream);

#endif
