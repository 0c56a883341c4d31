/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The binary format of changes (docs/internals/format.md). This module parses changes from
 * untrusted bytes without copying them, builds new changes, and computes salts, hashes and Merkle
 * roots. Hash functions are supplied through struct msy_hasher, so this directory contains no
 * cryptography.
 *
 * An op lists the earlier ops that it supersedes, as "kill references". A change is "trimmed" if
 * some of its ops were dropped by compaction or had their values redacted by an erasure.
 */
#ifndef MSY_WIRE_CHANGE_H
#define MSY_WIRE_CHANGE_H

#include "base/buf.h"
#include "base/hash_batch.h"
#include "base/limits.h"
#include "base/parallel_job.h"
#include "clock/dot.h"

enum {
    MSY_CHANGE_VERSION = 1,
    MSY_CHANGE_VERSION_MAX = 2, /* For changes that a reader of version 1 would misinterpret. */
    MSY_CHANGE_HASH_BYTES = 32,
    MSY_CHANGE_SECRET_BYTES = 16,
    MSY_CHANGE_SIGNATURE_BYTES = 64,
    MSY_CHANGE_DEVICE_BYTES = 32,
    MSY_CHANGE_TAG_BYTES = 8,
    MSY_CHANGE_PREFIX_BYTES = 4 + MESHSYNC_SPACE_ID_BYTES, /* Length of the prefix that is common to
                                                              a space's changes (see
                                                              msy_change_prefix()). */
    MSY_HEAD_HASH_BYTES = 16,
    MSY_SALT_BYTES = 16,
    MSY_BODY_ELEMENTS = 6, /* Array length of a body. A trimmed body has one more element. */
    MSY_OP_ELEMENTS = 5,   /* Array length of an op. Explicit salts add one element. */
    MSY_STREAM_PART_BYTES = 64
};

enum msy_op_kind {
    MSY_OP_ERASE = 0,
    MSY_OP_VALUE = 1,
    MSY_OP_ADD = 2,
    MSY_OP_RESET = 3,
    MSY_OP_MEMBER = 4,
    MSY_OP_MARKER = 5,
    MSY_OP_CLEAR = 6
};

enum msy_change_flag { MSY_CHANGE_EXPLICIT = 1 };

/* How much of an op remains after trimming. A redacted or dropped op is parsed as MSY_OP_ERASE, so
 * it adds no value to the state. */
enum msy_op_form {
    MSY_OP_INTACT = 0,
    MSY_OP_REDACTED =
        1, /* Redacted: its value was erased, but its path and kill references remain. */
    MSY_OP_DROPPED = 2 /* Dropped: only its collection is known, and its path is empty. */
};

/* How much of a change remains after trimming. The header and root are the same in every form. */
enum msy_change_form {
    MSY_FORM_FULL = 0,
    MSY_FORM_REDACTED = 1, /* Trimmed, but no op was dropped. */
    MSY_FORM_PARTIAL = 2   /* Some ops were dropped, along with their kill references. */
};

struct msy_hasher {
    void (*hash)(uint8_t *out, size_t out_len, const meshsync_bytes *parts, size_t parts_count);
    void (*stream)(uint8_t *out, size_t n, const uint8_t key[32], const uint8_t nonce[12]);
    void (*hash_four)(struct msy_short four[MSY_SHORTS]); /* May be NULL. */
    /* Computes one block of the stream. Only msy_change_some_hashes() uses this. */
    void (*stream_part)(uint8_t out[MSY_STREAM_PART_BYTES], uint32_t number, const uint8_t key[32],
                        const uint8_t nonce[12]);
    const struct msy_helper *helper; /* Borrowed. If NULL, the calling thread computes all
                                        hashes. */
};

/* Defines the order of the heads (causal dependencies) in a header. If an actor's history has
 * forked, two heads may have the same actor and sequence number, so the hash breaks ties. */
static inline int msy_head_compare(const struct msy_tip *a, const struct msy_tip *b)
{
    int order = msy_actor_compare(&a->actor, &b->actor);
    if (order == 0 && a->seq != b->seq) {
        return a->seq < b->seq ? -1 : 1;
    }
    return order != 0 ? order : memcmp(a->hash, b->hash, MSY_HEAD_HASH_BYTES);
}

/* The header of a change. Fixed-size fields are copied, and the others point into the change. */
struct msy_change_header {
    uint32_t version; /* 1 or 2; 0 is written as 1. */
    uint8_t space[MESHSYNC_SPACE_ID_BYTES];
    struct msy_actor actor;
    uint64_t seq;
    uint8_t prev[MSY_CHANGE_HASH_BYTES]; /* Zero when seq is 1. */
    uint64_t hlc;
    uint32_t heads_count;
    struct msy_tip heads[MSY_CHANGE_HEADS_MAX]; /* Only the first MSY_HEAD_HASH_BYTES of hash are
                                                   set. */
    uint8_t root[MSY_CHANGE_HASH_BYTES];
    uint32_t flags;
    meshsync_bytes meta; /* Raw msgpack map, or empty. */
    /* The following members describe the actor's epoch. They are set only in its first change (seq
     * 1). */
    uint8_t device[MSY_CHANGE_DEVICE_BYTES];
    uint64_t ordinal;
    uint8_t tag[MSY_CHANGE_TAG_BYTES];
    bool has_predecessor;
    struct msy_tip predecessor; /* Includes the full hash. */
};

struct msy_op {
    uint32_t collection; /* Index into collections. */
    uint32_t kind;
    meshsync_bytes path;    /* Encoded path. */
    meshsync_bytes payload; /* Raw msgpack value. */
    uint32_t kills_first;   /* Index into kills. */
    uint32_t kills_count;
    uint32_t at;       /* Byte offset in the change. */
    uint32_t salts_at; /* Offset of the op's explicit salts, or 0 if it has none. A redacted op has
                          a salt and a hash there. */
    enum msy_op_form form;
};

/* The position of an op in a change, which allows parsing it without the other ops. */
struct msy_op_place {
    uint32_t index;
    uint32_t at;
};

struct msy_kill {
    uint32_t ref;   /* 0 for this change, otherwise refs[ref - 1]. */
    uint32_t index; /* Index of the superseded op in that change. */
};

struct msy_ref {
    struct msy_actor actor;
    uint64_t seq;
    uint64_t hash_prefix;
};

/* A parsed change. It owns its arrays and reuses them for the next parse. */
struct msy_change {
    meshsync_bytes bytes; /* The entire change; borrowed. */
    meshsync_bytes header_bytes;
    const uint8_t *signature; /* 64 bytes. */
    meshsync_bytes body_bytes;
    struct msy_change_header header;
    enum msy_change_form form;
    const uint8_t *secret;   /* 16 bytes, or NULL if each op has explicit salts. */
    meshsync_bytes subtrees; /* Subtree hashes that replace the dropped ops. */
    uint32_t bounds_count;
    uint32_t collections_count;
    uint32_t refs_count;
    uint32_t ops_count;
    uint32_t kills_count;
    uint32_t *bounds;
    meshsync_bytes *collections;
    struct msy_ref *refs;
    struct msy_op *ops;
    struct msy_kill *kills;
    uint32_t bounds_cap, collections_cap, refs_cap, ops_cap, kills_cap;
    struct msy_alloc *alloc;
};

void msy_change_init(struct msy_change *change, struct msy_alloc *alloc);
void msy_change_fini(struct msy_change *change);
/*
 * Parses and validates a change. Checks every rule of docs/internals/format.md that can be checked
 * without a key or another change. The rules cover canonical form, limits, ordering, indexes, paths
 * and the payloads of the known op kinds. The Merkle root is not checked. Allocations are bounded
 * by the size of the input. Fails with E_PROTOCOL, E_UNSUPPORTED (a newer format version) or
 * E_NO_MEMORY, and sets the error message.
 */
meshsync_status msy_change_parse(struct msy_change *change, meshsync_bytes bytes,
                                 meshsync_error *error);
/* msy_change_pick() scans an already validated change for ops whose path satisfies `wants`, and
 * skips the other ops cheaply. It appends one struct msy_op_place per match, in ascending order. */
typedef bool (*msy_change_wants_fn)(const void *user, meshsync_bytes path);
meshsync_status msy_change_pick(struct msy_change *change, meshsync_bytes bytes,
                                msy_change_wants_fn wants, const void *user,
                                struct msy_buf *places);
/* Parses selected ops of an already validated change. Afterwards ops[i] is the op at places[i], and
 * ops_count equals count. */
meshsync_status msy_change_parse_some(struct msy_change *change, meshsync_bytes bytes,
                                      const struct msy_op_place *places, uint32_t count);
/* Parses only the header, the signature and body_bytes, for the log and for routing. */
meshsync_status msy_change_parse_header(meshsync_bytes bytes, struct msy_change_header *header,
                                        meshsync_bytes *header_bytes, const uint8_t **signature,
                                        meshsync_bytes *body_bytes);

/* Writes the prefix shared by all changes of a space that have header version 1: the msgpack array
 * header, the version and the space id. */
void msy_change_prefix(const uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                       uint8_t start[MSY_CHANGE_PREFIX_BYTES]);

/* True if a change has header version 1, and therefore begins with the prefix from
 * msy_change_prefix(). */
bool msy_change_has_prefix(meshsync_bytes change);

/* Locates the collection names in a body. The caller reads *count names from *names with
 * msy_mp_str(). The rest of the body is not checked. */
bool msy_change_collections(meshsync_bytes body, struct msy_cursor *names, uint32_t *count);
/* The fields of a body that precede its commit boundaries. */
struct msy_body_head {
    enum msy_change_form form;
    meshsync_bytes subtrees;
    meshsync_bytes secret; /* May be empty. */
};
bool msy_change_read_head(struct msy_cursor *cursor, struct msy_body_head *head);
/* True if the op at the cursor was dropped. A dropped op is encoded as its collection index instead
 * of an array. */
static inline bool msy_change_at_dropped(const struct msy_cursor *cursor)
{
    return msy_cursor_left(cursor) > 0 && (cursor->at[0] <= 0x7f || cursor->at[0] == 0xcc);
}
/* Returns the form of a body from its first bytes, or MSY_FORM_FULL if they are malformed. */
enum msy_change_form msy_change_form_of(meshsync_bytes body);
/* True if a change has an op outside the control collection, whose name is empty. */
bool msy_change_has_data(meshsync_bytes change);

/* Computes the change hash, H(32; header, signature). */
void msy_change_hash(const struct msy_hasher *hasher, meshsync_bytes header_bytes,
                     const uint8_t signature[MSY_CHANGE_SIGNATURE_BYTES],
                     uint8_t hash[MSY_CHANGE_HASH_BYTES]);
/* Appends the signed bytes to out: "meshsync change 1" || header. */
meshsync_status msy_change_signed_bytes(meshsync_bytes header_bytes, struct msy_buf *out);
/* Computes the actor id from the epoch fields of a header. */
void msy_change_actor_id(const struct msy_hasher *hasher, const struct msy_change_header *header,
                         struct msy_actor *actor);
/* Computes the id of a fork line, which is one branch of an actor's forked history. The id is a
 * hash of the actor, seq and full hash of the branch's first change. */
void msy_change_fork_line_id(const struct msy_hasher *hasher, const struct msy_tip *first,
                             struct msy_actor *id);
/* Computes the op hashes of a parsed change (ops_count * 32 bytes) and their root. The slots of
 * dropped ops are not written. If the change has too many or too few subtree hashes, the computed
 * root differs from the root in the header. */
meshsync_status msy_change_op_hashes(const struct msy_hasher *hasher,
                                     const struct msy_change *change, uint8_t *hashes,
                                     uint8_t root[MSY_CHANGE_HASH_BYTES]);
/* Computes the op hashes, but not the root, of a change parsed by msy_change_parse_some(). */
meshsync_status msy_change_some_hashes(const struct msy_hasher *hasher,
                                       const struct msy_change *change,
                                       const struct msy_op_place *places, uint8_t *hashes);

/* Derives two salts per op from the change's secret, which must be present. */
void msy_change_salts(const struct msy_hasher *hasher, const struct msy_change *change,
                      uint8_t *salts);

/* Checks every byte of a parsed change against the given change hash, and returns E_STORE_CORRUPT
 * on a mismatch. `hashes` is a scratch buffer that must be able to hold MSY_CHANGE_OPS_MAX
 * hashes. */
meshsync_status msy_change_check(const struct msy_hasher *hasher, const struct msy_change *change,
                                 const uint8_t hash[MSY_CHANGE_HASH_BYTES], struct msy_buf *hashes);

/* Builds a change: reset the builder, add ops with their kill references, then finish. Buffers are
 * reused. msy_builder_finish() reports the first error of the earlier calls. */
struct msy_change_builder {
    struct msy_alloc *alloc;
    struct msy_buf ops;   /* Packed ops. */
    struct msy_buf out;   /* The finished change. */
    struct msy_buf kills; /* (ref, index) pairs for the next op. */
    struct msy_ref *refs;
    uint32_t refs_count, refs_cap;
    uint32_t *ref_slots; /* Open-addressing index of refs. */
    uint32_t ref_slots_cap;
    char (*collections)[MESHSYNC_NAME_BYTES_MAX + 1];
    uint32_t collections_count, collections_cap;
    uint32_t *bounds;
    uint32_t bounds_count, bounds_cap;
    uint32_t ops_count;
    uint32_t kills_count;
    meshsync_status failed;
};

void msy_builder_init(struct msy_change_builder *builder, struct msy_alloc *alloc);
void msy_builder_fini(struct msy_change_builder *builder);
/* Begins a new change and keeps the memory. */
void msy_builder_reset(struct msy_change_builder *builder);
/* These functions add a kill reference to the next op. With msy_builder_kill(), that op supersedes
 * an op of another change. With msy_builder_kill_own(), it supersedes an earlier op of this
 * change. */
void msy_builder_kill(struct msy_change_builder *builder, const struct msy_ref *ref,
                      uint32_t index);
void msy_builder_kill_own(struct msy_change_builder *builder, uint32_t index);
/* Adds an op with the kill references added since the previous op. Sets *index to the op's
 * index. */
meshsync_status msy_builder_op(struct msy_change_builder *builder, meshsync_bytes collection,
                               uint32_t kind, meshsync_bytes path, meshsync_bytes payload,
                               uint32_t *index);
/* Marks the end of one commit, in a change that groups several commits. */
void msy_builder_bound(struct msy_change_builder *builder);

/* Signs header bytes prepared with msy_change_signed_bytes. */
typedef void (*msy_sign_fn)(void *user, meshsync_bytes message,
                            uint8_t signature[MSY_CHANGE_SIGNATURE_BYTES]);
/* The signer, hasher and randomness needed to finish a change. All are borrowed. */
struct msy_change_seal {
    const uint8_t *secret; /* MSY_CHANGE_SECRET_BYTES of randomness. */
    const struct msy_hasher *hasher;
    msy_sign_fn sign;
    void *user;
};
/* Caller-owned outputs of msy_builder_finish(). */
struct msy_built {
    struct msy_change *change; /* The parsed change. */
    struct msy_buf *hashes;    /* ops_count times 32 bytes. */
    uint8_t *hash;             /* MSY_CHANGE_HASH_BYTES: the change hash. */
};
/*
 * Completes the header (the root, and header->actor if seq is 1) and signs the change. The encoded
 * change stays in builder->out until the next reset. built->change receives the parsed form and
 * built->hashes receives ops_count * 32 bytes. If only one commit boundary was recorded, it is
 * omitted.
 */
meshsync_status msy_builder_finish(struct msy_change_builder *builder,
                                   struct msy_change_header *header,
                                   const struct msy_change_seal *seal,
                                   const struct msy_built *built, meshsync_error *error);

#endif
