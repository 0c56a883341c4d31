/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the accepted changes: spaces, version vectors, the log, and the changes that a peer lacks.
 * Never writes. All functions need a transaction of the store. The mesh machine uses the store only
 * through these functions.
 */
#ifndef MSY_LOG_HISTORY_H
#define MSY_LOG_HISTORY_H

#include "clock/vector.h"
#include "log/schema.h"

struct msy_change_header; /* wire/change.h */

/* A device's claim to join a space: its invitation, its proof and the time. Owns nothing. */
struct msy_join_claim {
    const uint8_t *device; /* 32 bytes. */
    const uint8_t *invite; /* Public key of the invitation, 32 bytes. */
    const uint8_t *proof;  /* The invitation's signature over the device, 64 bytes. */
    uint64_t at_ms;        /* Unix time at which the invitation must still be valid. */
};

/* Gets the space with the next number after *space. Begin with *space = 0. E_END. */
meshsync_status msy_history_next_space(struct msy_store_txn *txn, uint32_t *space,
                                       struct msy_space_row_descriptor *row);
/* Replaces vector by the tips of a space, named by chain. */
meshsync_status msy_history_vector(struct msy_store_txn *txn, uint32_t space,
                                   struct msy_vector *vector);
/* Replaces vector by the heads of a space, named by chain. */
meshsync_status msy_history_heads(struct msy_store_txn *txn, uint32_t space,
                                  struct msy_vector *vector);
/* Reads the tips or heads as stored (table CLOCK or HEADS), named by path. */
meshsync_status msy_history_tips(struct msy_store_txn *txn, enum msy_table table, uint32_t space,
                                 struct msy_vector *vector);
/* LSN of the last record, 0 when the log is empty. */
meshsync_status msy_history_last_lsn(struct msy_store_txn *txn, uint64_t *lsn);
/* Reads a record of the log and checks its checksum. E_NOT_FOUND, E_STORE_CORRUPT. */
meshsync_status msy_history_record(struct msy_store_txn *txn, uint64_t lsn,
                                   struct msy_record *record);
/* Reads a record and checks only its form. For callers that have a checksum of the part that they
 * need. */
meshsync_status msy_history_record_raw(struct msy_store_txn *txn, uint64_t lsn,
                                       struct msy_record *record);
/* Reads the first record with an LSN >= *lsn, and sets *lsn to its number. E_END. */
meshsync_status msy_history_record_from(struct msy_store_txn *txn, uint64_t *lsn,
                                        struct msy_record *record);
/* Finds the LSN of a change by actor, chain or path, and seq. hash_prefix (8 bytes) selects among
 * changes of a forked actor; NULL: the change on the path of this name. E_NOT_FOUND when this node
 * does not have the change. */
meshsync_status msy_history_find(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_actor *actor, uint64_t seq,
                                 const uint8_t *hash_prefix, uint64_t *lsn);
/* The beginning of a chain. For an actor: its epoch, as its first change states it. For a fork
 * line: the epoch of its actor, with the change before the line's first one as predecessor. */
struct msy_epoch {
    uint8_t device[32];
    uint64_t ordinal;
    uint64_t first_seq;
    bool fork_line;
    bool has_predecessor; /* False for a root. */
    struct msy_tip predecessor;
};
/* E_NOT_FOUND when this node does not know the chain; *epoch is then empty. */
meshsync_status msy_history_epoch(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_actor *chain, struct msy_epoch *epoch);
/* Checks whether the tips of vector imply the change (actor, seq). Unknown tips imply only their
 * own chain. For a forked actor this means the change on the path or chain of that name. */
meshsync_status msy_history_covers(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_vector *vector, const struct msy_actor *actor,
                                   uint64_t seq, bool *covers);
/* The same for a vector inside a change. Such a vector names actors and does not know forks. */
meshsync_status msy_history_includes(struct msy_store_txn *txn, uint32_t space,
                                     const struct msy_vector *vector, const struct msy_actor *actor,
                                     uint64_t seq, bool *includes);

/* Forks (forks.c). In a store without forks each of these functions costs only one test. */

/* Finds a fork line by its id. E_NOT_FOUND: the id belongs to an actor, or is unknown. */
meshsync_status msy_history_fork_line(struct msy_store_txn *txn, uint32_t space,
                                      const struct msy_actor *id, struct msy_fork_line *fork_line);
/* Gets the actor of a chain or path. Changes name only actors. */
meshsync_status msy_history_actor(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_actor *id, struct msy_actor *actor);
/* Gets the path under which a change is indexed. tip has its actor or chain, seq, and 8 bytes of
 * its hash. E_NOT_FOUND. */
meshsync_status msy_history_path(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_tip *tip, struct msy_actor *path);
/* Gets the chain to which a path belongs at seq. */
meshsync_status msy_history_chain(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_actor *path, uint64_t seq,
                                  struct msy_actor *chain);
/* Changes tip to the name of its chain, if this node has the change. */
meshsync_status msy_history_name(struct msy_store_txn *txn, uint32_t space, struct msy_tip *tip);
/* The same for a tip without a hash: uses the path or chain that it names. */
meshsync_status msy_history_place(struct msy_store_txn *txn, uint32_t space, struct msy_tip *tip);
/* The same for all tips of a vector from another node. */
meshsync_status msy_history_name_vector(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_vector *vector);
/* The same for a tip whose change a peer sent, and which need not be here yet. */
meshsync_status msy_history_expect(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_change_header *header, struct msy_tip *tip);
/* Gets the name that the sibling which came first has from the fork on. */
meshsync_status msy_history_twin(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_fork_line *fork_line, struct msy_actor *twin);
/* Finds a change by its path, in the table BY_ACTOR only. hash_prefix NULL: any hash. */
meshsync_status msy_history_indexed(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_actor *path, uint64_t seq,
                                    const uint8_t *hash_prefix, uint64_t *lsn);
/* The part of msy_history_find() for changes that are indexed under another path. */
meshsync_status msy_history_find_forked(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_actor *actor, uint64_t seq,
                                        const uint8_t *hash_prefix, uint64_t *lsn);
/* Checks whether this node has a change of actor with this number, on any fork line. */
meshsync_status msy_history_has(struct msy_store_txn *txn, uint32_t space,
                                const struct msy_actor *actor, uint64_t seq, bool *has);

/* The order in which changes are sent when not all can be sent at once. The lowest comes first. */
enum msy_rank { MSY_RANK_CRITICAL = 0, MSY_RANK_NORMAL = 1, MSY_RANK_BULK = 2, MSY_RANK_COUNT = 3 };

/* The changes that a peer lacks. For each wanted tip these are the changes of the device's chains,
 * up to the tip, that the peer's vector does not imply. They come in ascending order of LSN, which
 * is a causal order. The stream holds no transaction, so the caller can end its transaction and
 * continue later with another. */
struct msy_stream_segment {
    struct msy_actor actor; /* Actor or fork line. */
    uint64_t first_seq;
    uint64_t next_seq;
    uint64_t last_seq;
    uint64_t next_lsn;
    uint64_t lifted[MSY_RANK_BULK]; /* Changes up to these seqs are critical, and at least
                                       normal. */
};
struct msy_stream {
    uint32_t space;
    struct msy_stream_segment *segments; /* Owned: a heap by rank, then next_lsn. */
    uint32_t count;
    uint32_t cap;
    uint64_t changes_left;
    bool answers; /* The peer can ask again for missing changes. */
    bool insists; /* For the next plan: the peer really lacks the wanted tips. */
    struct msy_alloc *alloc;
};

void msy_stream_init(struct msy_stream *stream, struct msy_alloc *alloc);
void msy_stream_fini(struct msy_stream *stream);
/* Plans a stream. Wanted tips that this node lacks are ignored. Later calls on the same stream add
 * more wanted tips; no change is streamed twice. */
meshsync_status msy_stream_plan(struct msy_stream *stream, struct msy_store_txn *txn,
                                uint32_t space, const struct msy_vector *theirs,
                                const struct msy_tip *wanted, uint32_t wanted_count);
/* Adds the changes of a chain from first to last, even if they are already in the stream.
 * E_NOT_FOUND. */
meshsync_status msy_stream_span(struct msy_stream *stream, struct msy_store_txn *txn,
                                uint32_t space, const struct msy_tip *last, uint64_t first);
/* Copies a stream. Both then continue independently. `to` must not be initialized. */
meshsync_status msy_stream_copy(struct msy_stream *to, const struct msy_stream *from);
/* Sets the order: first all changes up to the seqs of lifted[MSY_RANK_CRITICAL], then those up to
 * lifted[MSY_RANK_NORMAL], then the rest. Each vector must include the causes of its changes. */
void msy_stream_lift(struct msy_stream *stream, const struct msy_vector lifted[MSY_RANK_BULK]);
/* Rank of the next record. Without msy_stream_lift() all changes are bulk. */
enum msy_rank msy_stream_rank(const struct msy_stream *stream);
/* Reads the next record but leaves it in the stream. The record is valid until the transaction
 * ends, and may be a name (msy_record_forgotten()). E_END at the end. */
meshsync_status msy_stream_peek(struct msy_stream *stream, struct msy_store_txn *txn, uint64_t *lsn,
                                struct msy_record *record);
/* Removes the record that msy_stream_peek() returned from the stream. */
meshsync_status msy_stream_advance(struct msy_stream *stream, struct msy_store_txn *txn);
/* Removes the record and all that follow it in its segment. */
void msy_stream_cut(struct msy_stream *stream);

#endif
