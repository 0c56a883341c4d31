/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Read-only access to the log: spaces, version vectors, log records, and streams of the changes
 * that a peer lacks. All reads need a store transaction. The mesh state machine reads the log
 * through these functions.
 *
 * A chain is an actor's sequence of changes. Its id is the actor id, unless the actor has forked.
 * Each branch of a fork is a new chain, called a fork line. An index path is the local id under
 * which this node indexes a change. See lookup_forks.c for details.
 *
 * Compaction discards changes without a trace, so the log and the sequence numbers of a chain have
 * holes. LSNs are never reused, and the changes at the tips of the version vector are always
 * stored. How to read a change depends on what refers to it:
 *
 * - By actor and sequence number: msy_history_find() returns E_FORGOTTEN for a discarded change.
 *   Such a change is a duplicate if it arrives, is satisfied as a cause, and has no live ops.
 * - By an LSN that outlives its record, such as a link in a path history or an entry of a queue:
 *   msy_history_follow() returns E_FORGOTTEN, or E_STORE_CORRUPT if the record must still exist.
 * - By an LSN from the index or from a live op: the record must exist. msy_history_record() returns
 *   E_NOT_FOUND for any hole, which the caller reports as E_STORE_CORRUPT.
 * - In a loop: the functions that end in _from and _until skip a hole in one step.
 *   Never count through LSNs or sequence numbers.
 *
 * Release 0.2 left a stub and an index row for each change that it compacted. The functions here
 * return stubs as records (msy_record_is_stub()), except for msy_history_follow().
 */
#ifndef MSY_LOG_HISTORY_H
#define MSY_LOG_HISTORY_H

#include "clock/version_vector.h"
#include "log/schema.h"

struct msy_change_header; /* wire/change.h */

/* A device's request to join a space: its invitation, proof and time. The pointers are borrowed. */
struct msy_join_claim {
    const uint8_t *device; /* 32 bytes. */
    const uint8_t *invite; /* Public key of the invitation, 32 bytes. */
    const uint8_t *proof;  /* Signature over the device id by the invitation's key, 64 bytes. */
    uint64_t at_ms;        /* Unix time at which the invitation must still be valid. */
};

/* Gets the first space numbered above *space. Start with *space = 0. Returns E_END after the last
 * one. */
meshsync_status msy_history_next_space(struct msy_store_txn *txn, uint32_t *space,
                                       struct msy_space_row_descriptor *row);
/* Replaces `vector` with the version vector of a space. Each entry is identified by its chain id,
 * which is the actor id unless the actor has forked. */
meshsync_status msy_history_vector(struct msy_store_txn *txn, uint32_t space,
                                   struct msy_vector *vector);
/* Replaces `vector` with the heads of a space. Each head is identified by its chain id, which is
 * the actor id unless the actor has forked. */
meshsync_status msy_history_heads(struct msy_store_txn *txn, uint32_t space,
                                  struct msy_vector *vector);
/* Reads the version vector (table CLOCK) or the heads (table HEADS) of a space as stored. Branches
 * of a fork keep their local ids, and are not translated to the ids that all nodes share. */
meshsync_status msy_history_tips(struct msy_store_txn *txn, enum msy_table table, uint32_t space,
                                 struct msy_vector *vector);
/* Gets the last LSN that was assigned, or 0. It never decreases, and its record may be gone. */
meshsync_status msy_history_last_lsn(struct msy_store_txn *txn, uint64_t *lsn);
/* Given the last LSN, lowers it past the changes of local spaces at the end of the log. */
meshsync_status msy_history_skip_local(struct msy_store_txn *txn, uint64_t *lsn);
/* Reads a log record and verifies its checksum. Returns E_NOT_FOUND or E_STORE_CORRUPT. */
meshsync_status msy_history_record(struct msy_store_txn *txn, uint64_t lsn,
                                   struct msy_record *record);
/* Reads a record without verifying its checksum. The caller must verify the bytes that it uses in
 * some other way. */
meshsync_status msy_history_record_raw(struct msy_store_txn *txn, uint64_t lsn,
                                       struct msy_record *record);
/* Like msy_history_record_raw(), for a caller that needs only the flags, space, hash and all.len,
 * and the header of the change. An encrypted store then decrypts only the start of the record. */
meshsync_status msy_history_record_head(struct msy_store_txn *txn, uint64_t lsn,
                                        struct msy_record *record);
/* Gets the LSN of the last change before op `index` that wrote its path, without reading the ops.
 * That is 0 if there is none. It is `lsn` if the same change did, or if the record is a stub or
 * malformed. Verifies the checksum only of a short record. */
meshsync_status msy_history_previous(struct msy_store_txn *txn, uint64_t lsn, uint32_t index,
                                     uint64_t *previous);
/* Gets `len` bytes of the payload of op `index`, for which a leaf has the offset leaf_at. */
meshsync_status msy_history_payload(struct msy_store_txn *txn, uint64_t lsn, uint32_t index,
                                    uint32_t leaf_at, uint32_t len, meshsync_bytes *payload);
/* Verifying this much takes under a millisecond, even outside the page cache. */
enum { MSY_RECORD_SLICE_BYTES = 256 << 10 };
/* The progress of verifying a record. Initialize with zeros. */
struct msy_record_check {
    uint64_t lsn;
    size_t len, left;
    uint32_t expected, crc;
    bool began; /* True if the last call met another record, or a rewritten one. */
};
/* Like msy_history_record(), but verifies one slice, and returns E_BUSY while slices remain. Does
 * not verify a record again that `check` has just passed. */
meshsync_status msy_history_record_slice(struct msy_store_txn *txn, uint64_t lsn,
                                         struct msy_record_check *check, struct msy_record *record);
/* Reads the change of `space` that was stored at `lsn`, and verifies its checksum. Returns
 * E_FORGOTTEN if it is a stub, or if it is missing and lies before the space's watermark. Any other
 * missing record is E_STORE_CORRUPT. */
meshsync_status msy_history_follow(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                   struct msy_record *record);
/* Reads the first record at or after *lsn and sets *lsn to its LSN. Returns E_END if there is
 * none. */
meshsync_status msy_history_record_from(struct msy_store_txn *txn, uint64_t *lsn,
                                        struct msy_record *record);
/* Like msy_history_record_from(), but verifies no record that is larger than a slice. */
meshsync_status msy_history_peek_from(struct msy_store_txn *txn, uint64_t *lsn,
                                      struct msy_record *record);
/* Advances *lsn to the first record at or after it, or to UINT64_MAX - 1 if there is none. Skips
 * stubs, and does not read the record. */
meshsync_status msy_history_skip_hole(struct msy_store_txn *txn, uint64_t *lsn);
/* Reads the last record at or before *lsn, without verifying its checksum, and sets *lsn to its
 * LSN. Skips stubs. Returns E_END if there is none. */
meshsync_status msy_history_record_until(struct msy_store_txn *txn, uint64_t *lsn,
                                         struct msy_record *record);
/*
 * Finds the LSN of a change. `actor` can be an actor id, or the shared or local id of a branch of a
 * fork. If the actor has forked, hash_prefix (8 bytes) selects among its changes with this sequence
 * number. If hash_prefix is NULL, the id alone selects the change. If the change is not stored,
 * returns E_FORGOTTEN at or below the actor's floor, whatever the hash, and E_NOT_FOUND above it.
 */
meshsync_status msy_history_find(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_actor *actor, uint64_t seq,
                                 const uint8_t *hash_prefix, uint64_t *lsn);
/* Gets the floor of a chain: the highest sequence number whose change this node has discarded or
 * dropped ops from, or 0. Changes at or below the floor may still be stored. */
meshsync_status msy_history_floor(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_actor *chain, uint64_t *floor);
/* Raises the floor of a chain to `seq`, unless it is already that high. */
meshsync_status msy_history_raise_floor(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_actor *chain, uint64_t seq);
/* Deletes the record or stub at `lsn` and the index row of its change `tip`, and raises the floor.
 * The actor must not have forked. `has_data` is false if the change has only control records. */
meshsync_status msy_history_discard(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                    const struct msy_tip *tip, bool has_data);
/* Gets the highest LSN that msy_history_discard() deleted, or 0. If `data_only` is set, changes
 * that had only control records are ignored. */
meshsync_status msy_history_last_discarded(struct msy_store_txn *txn, uint32_t space,
                                           bool data_only, uint64_t *lsn);
/* Fills in the hash of the change at tip->seq of the chain tip->actor. The hash of a discarded
 * change is known only if the next change is stored. Otherwise returns E_FORGOTTEN. */
meshsync_status msy_history_hash(struct msy_store_txn *txn, uint32_t space, struct msy_tip *tip);
/* Checks whether `seq` is at or below the actor's floor. */
meshsync_status msy_history_below_floor(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_actor *actor, uint64_t seq, bool *below);
/* These two functions find the first stored change at or after *seq, and the last one at or before
 * *seq, on the index path of a chain. They update *seq, or return E_END if there is none. */
meshsync_status msy_history_stored_from(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_actor *chain, uint64_t *seq,
                                        uint64_t *lsn);
meshsync_status msy_history_stored_until(struct msy_store_txn *txn, uint32_t space,
                                         const struct msy_actor *chain, uint64_t *seq,
                                         uint64_t *lsn);
/* Describes the start of a chain (a sequence of one actor's changes without a fork). The `device`
 * and `ordinal` fields come from the actor's first change, or from a signed snapshot if that
 * change was discarded. The predecessor then has only 8 bytes of its hash. For a branch of a fork,
 * `predecessor` is the last change before the fork. */
struct msy_epoch {
    uint8_t device[32];
    uint64_t ordinal;
    uint64_t first_seq;
    bool fork_line;
    bool has_predecessor; /* True if this chain continues an earlier chain. */
    struct msy_tip predecessor;
};
/* The step between a device's ordinals. It was 1 before release 0.4, so the release that wrote a
 * change is known even after compaction. */
enum { MSY_EPOCH_ORDINAL_STEP = 2 };
/* Reads the device and predecessor of a chain of changes. Returns E_NOT_FOUND, with *epoch empty,
 * if the chain is unknown. */
meshsync_status msy_history_epoch(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_actor *chain, struct msy_epoch *epoch);
/* Moves a device's tip back over its epochs that begin after an LSN, in a store without forks. */
meshsync_status msy_history_skip_epochs(struct msy_store_txn *txn, uint32_t space, uint64_t after,
                                        struct msy_tip *tip);
/* Sets *covers to true if the version vector includes the change (actor, seq). If this node lacks
 * the change that a vector entry names, that entry covers only its own chain. If the actor has
 * forked, pass the shared or local id of the branch as `actor`. */
meshsync_status msy_history_covers(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_vector *vector, const struct msy_actor *actor,
                                   uint64_t seq, bool *covers);
/* Like msy_history_covers(), for a vector embedded in a change. Such a vector lists actors and
 * ignores forks. */
meshsync_status msy_history_includes(struct msy_store_txn *txn, uint32_t space,
                                     const struct msy_vector *vector, const struct msy_actor *actor,
                                     uint64_t seq, bool *includes);

/* Forks (lookup_forks.c). In a store without forks, these functions add only one comparison. */

/* Sets *forked if the actor has two changes with the same sequence number. */
meshsync_status msy_history_has_forked(struct msy_store_txn *txn, uint32_t space,
                                       const struct msy_actor *actor, bool *forked);
/* Finds a branch of a fork by its id. Returns E_NOT_FOUND if the id is unknown or is an actor
 * id. */
meshsync_status msy_history_fork_line(struct msy_store_txn *txn, uint32_t space,
                                      const struct msy_actor *id, struct msy_fork_line *fork_line);
/* Maps the shared or local id of a fork's branch to the actor that forked. This is needed because
 * changes refer only to actors, never to branches. */
meshsync_status msy_history_actor(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_actor *id, struct msy_actor *actor);
/* Gets the local id (index path) under which this node indexes a change. `tip` holds the change's
 * actor or chain id, its seq, and 8 bytes of its hash. A discarded change has its actor's id.
 * Returns E_NOT_FOUND if this node never had the change. */
meshsync_status msy_history_path(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_tip *tip, struct msy_actor *path);
/* Gets the chain id, which all nodes share, of the change indexed under the local id `path` and
 * `seq`. */
meshsync_status msy_history_chain(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_actor *path, uint64_t seq,
                                  struct msy_actor *chain);
/* Replaces tip->actor with the id of the chain (the actor, or a branch of its fork) that contains
 * the change. Does nothing if this node lacks the change. */
meshsync_status msy_history_resolve_tip(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_tip *tip);
/* Like msy_history_resolve_tip(), for a tip without a hash. The change is identified by tip->seq
 * and the local id or chain id in tip->actor. */
meshsync_status msy_history_resolve_seq(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_tip *tip);
/* Applies msy_history_resolve_tip() to every tip of a vector received from another node. */
meshsync_status msy_history_resolve_vector(struct msy_store_txn *txn, uint32_t space,
                                           struct msy_vector *vector);
/* Like msy_history_resolve_tip(), for a received change that is possibly not in the log yet. */
meshsync_status msy_history_expect(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_change_header *header, struct msy_tip *tip);
/* Gets the chain id of the branch that `fork_line` competes with in a fork. The result is the
 * branch that reached this node first. */
meshsync_status msy_history_twin(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_fork_line *fork_line, struct msy_actor *twin);
/* Looks up a change in the BY_ACTOR table only, under the local id `path`. A NULL hash_prefix
 * matches any hash. Returns E_NOT_FOUND for a discarded change. */
meshsync_status msy_history_indexed(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_actor *path, uint64_t seq,
                                    const uint8_t *hash_prefix, uint64_t *lsn);
/* Continues msy_history_find() for a change that a fork caused to be indexed under an id other than
 * `actor`. */
meshsync_status msy_history_find_forked(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_actor *actor, uint64_t seq,
                                        const uint8_t *hash_prefix, uint64_t *lsn);
/* Checks whether this node has, or has discarded, a change with this actor and sequence number, on
 * any branch of a fork. */
meshsync_status msy_history_has(struct msy_store_txn *txn, uint32_t space,
                                const struct msy_actor *actor, uint64_t seq, bool *has);

/* Send priority for changes that cannot all be sent at once. Lower values are sent first. */
enum msy_rank { MSY_RANK_CRITICAL = 0, MSY_RANK_NORMAL = 1, MSY_RANK_BULK = 2, MSY_RANK_COUNT = 3 };

/*
 * A stream produces the changes that a peer lacks. The caller names the latest changes (tips) that
 * the peer wants. The stream contains each device's changes up to its tip, except those that the
 * peer's version vector covers. Changes are produced in LSN order, which is a causal order. The
 * stream holds no transaction, so the caller can continue it in a later transaction.
 */
struct msy_stream_segment {
    struct msy_actor actor; /* Id of the actor, or of a branch of its fork. */
    uint64_t first_seq;
    uint64_t next_seq;
    uint64_t last_seq;
    uint64_t next_lsn;
    uint64_t lifted[MSY_RANK_BULK]; /* For critical and for normal priority: the highest seq that is
                                       sent with at least that priority. */
};
/* What a stream does with discarded changes that the peer lacks. */
enum msy_stream_gaps {
    MSY_GAPS_FAIL = 0, /* Its functions return E_FORGOTTEN. */
    MSY_GAPS_CUT = 1,  /* It ends the chain before the first of them. */
    MSY_GAPS_SKIP = 2  /* It assumes that the peer has each chain up to its floor. */
};

struct msy_stream {
    enum msy_stream_gaps gaps;
    struct msy_tip gap;    /* A change that the stream had to leave out; seq is 0 if none. */
    uint64_t changes_lost; /* Changes of the chains that it could not even start. */
    uint32_t space;
    struct msy_stream_segment *segments; /* Owned. A min-heap ordered by priority, then next_lsn. */
    uint32_t count;
    uint32_t cap;
    uint64_t changes_left;
    bool can_retry; /* True if the peer can request missing changes again. */
    bool insists;   /* True if the next msy_stream_plan() must include the wanted changes, even if
                       the peer's version vector covers them. */
    struct msy_alloc *alloc;
};

void msy_stream_init(struct msy_stream *stream, struct msy_alloc *alloc);
void msy_stream_fini(struct msy_stream *stream);
/* Adds the `wanted` changes to the stream, along with their predecessors that the peer lacks.
 * Wanted changes that this node lacks are ignored. The function can be called again for more
 * changes, and no change is streamed twice. */
meshsync_status msy_stream_plan(struct msy_stream *stream, struct msy_store_txn *txn,
                                uint32_t space, const struct msy_vector *theirs,
                                const struct msy_tip *wanted, uint32_t wanted_count);
/* Adds one chain's changes, from sequence number `first` to the change `last`, even if they are
 * already in the stream. Returns E_NOT_FOUND if this node lacks the first change. */
meshsync_status msy_stream_span(struct msy_stream *stream, struct msy_store_txn *txn,
                                uint32_t space, const struct msy_tip *last, uint64_t first);
/* Copies a stream into the uninitialized `to`. The two streams then advance independently. */
meshsync_status msy_stream_copy(struct msy_stream *to, const struct msy_stream *from);
/* Reorders the stream by priority. Changes covered by the version vector lifted[MSY_RANK_CRITICAL]
 * come first, then those covered by lifted[MSY_RANK_NORMAL], then the rest. Each vector must be
 * causally closed. */
void msy_stream_prioritize(struct msy_stream *stream,
                           const struct msy_vector lifted[MSY_RANK_BULK]);
/* Returns the priority of the next record. It is MSY_RANK_BULK unless msy_stream_prioritize() was
 * called. */
enum msy_rank msy_stream_rank(const struct msy_stream *stream);
/* Reads the next record without removing it from the stream. The record is valid until the
 * transaction ends, and may be a compacted change (msy_record_is_stub()). Returns E_END at the end
 * of the stream. */
meshsync_status msy_stream_peek(struct msy_stream *stream, struct msy_store_txn *txn, uint64_t *lsn,
                                struct msy_record *record);
/* Advances the stream past the record that msy_stream_peek() returned. */
meshsync_status msy_stream_advance(struct msy_stream *stream, struct msy_store_txn *txn);
/* Skips the next record of the stream and all later records in the same range of sequence numbers
 * (segment). */
void msy_stream_cut(struct msy_stream *stream);

#endif
