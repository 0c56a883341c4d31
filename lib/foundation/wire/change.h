/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The binary format of changes (docs/internals/format.md). This module parses changes from
 * untrusted bytes without copying them, builds new changes, and computes salts, hashes and Merkle
 * roots. Hash functions are supplied through struct msy_hasher, so this directory contains no
 * cryptography.
 *
 * An op lists the earlier ops that it supersedes. The entries of this list are called "kill
 * references". A change is "trimmed" if compaction has dropped some of its ops, or an erasure has
 * redacted their values.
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
    MSY_CHANGE_VERSION_MAX = 4, /* A higher version marks changes that an earlier release would
                                   misinterpret. */
    MSY_CHANGE_HEADER_ELEMENTS = 12,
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
    MSY_BODY_ELEMENTS = 6, /* Number of array elements in a body. After compaction or erasure, a
                              body has one more. */
    MSY_OP_ELEMENTS = 5,   /* Number of array elements in an op. An op that stores its salts has one
                              more. */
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

/* How much of an op remains after compaction or erasure. A redacted or dropped op is parsed as
 * MSY_OP_ERASE, so it adds no value to the state. */
enum msy_op_form {
    MSY_OP_INTACT = 0,
    MSY_OP_REDACTED = 1, /* The value was erased. The path and the list of superseded ops remain. */
    MSY_OP_DROPPED = 2   /* Compaction removed the op. Only its collection is known, and its path is
                            empty. */
};

/* How much of a change remains after compaction or erasure. The header and the Merkle root are the
 * same in every form. */
enum msy_change_form {
    MSY_FORM_FULL = 0,
    MSY_FORM_REDACTED = 1, /* Values may have been erased, but every op is still present. */
    MSY_FORM_PARTIAL = 2   /* Some ops were removed, along with their lists of superseded ops. */
};

struct msy_hasher {
    void (*hash)(uint8_t *out, size_t out_len, const meshsync_bytes *parts, size_t parts_count);
    void (*stream)(uint8_t *out, size_t n, const uint8_t key[32], const uint8_t nonce[12]);
    void (*hash_four)(struct msy_short four[MSY_SHORTS]); /* May be NULL. */
    /* Computes one block of the key stream. Only msy_change_some_hashes() calls this function. */
    void (*stream_part)(uint8_t out[MSY_STREAM_PART_BYTES], uint32_t number, const uint8_t key[32],
                        const uint8_t nonce[12]);
    const struct msy_helper *helper; /* A borrowed helper thread. If NULL, the calling thread
                                        computes all hashes. */
};

/* Compares two causal dependencies (heads), to sort them in a change header. If an actor's history
 * has forked, two heads may have the same actor and sequence number. The hash then breaks the
 * tie. */
static inline int msy_head_compare(const struct msy_tip *a, const struct msy_tip *b)
{
    int order = msy_actor_compare(&a->actor, &b->actor);
    if (order == 0 && a->seq != b->seq) {
        return a->seq < b->seq ? -1 : 1;
    }
    return order != 0 ? order : memcmp(a->hash, b->hash, MSY_HEAD_HASH_BYTES);
}

/* The header of a change. Fixed-size fields are copied. Variable-size fields point into the encoded
 * change. */
struct msy_change_header {
    uint32_t version; /* 1 or 2; 0 is written as 1. */
    uint8_t space[MESHSYNC_SPACE_ID_BYTES];
    struct msy_actor actor;
    uint64_t seq;
    uint8_t prev[MSY_CHANGE_HASH_BYTES]; /* Zero when seq is 1. */
    uint64_t hlc;
    uint32_t heads_count;
    struct msy_tip heads[MSY_CHANGE_HEADS_MAX]; /* Only the first MSY_HEAD_HASH_BYTES of each hash
                                                   are set. */
    uint8_t root[MSY_CHANGE_HASH_BYTES];
    uint32_t flags;
    meshsync_bytes meta; /* Raw msgpack map, or empty. */
    /* The following members identify the device and epoch of the actor. They are set only in the
     * actor's first change (seq 1). */
    uint8_t device[MSY_CHANGE_DEVICE_BYTES];
    uint64_t ordinal;
    uint8_t tag[MSY_CHANGE_TAG_BYTES];
    bool has_predecessor;
    struct msy_tip predecessor; /* Includes the full hash. */
};

struct msy_op {
    uint32_t collection; /* Index into the change's `collections` array. */
    uint32_t kind;
    meshsync_bytes path;    /* Encoded path. */
    meshsync_bytes payload; /* Raw msgpack value. */
    uint32_t kills_first;   /* Index into the change's `kills` array. */
    uint32_t kills_count;
    uint32_t at; /* Byte offset in the change. */
    /* Byte offset of the salts stored with the op, or 0 if none are stored. For a redacted op, the
     * offset points to the path salt and the payload hash. */
    uint32_t salts_at;
    enum msy_op_form form;
};

/* The position of an op in a change. Given the position, the op can be parsed without parsing the
 * other ops. */
struct msy_op_place {
    uint32_t index;
    uint32_t at;
};

struct msy_kill {
    uint32_t ref;   /* The change that holds the superseded op: 0 for this change, otherwise
                       refs[ref - 1]. */
    uint32_t index; /* Index of the superseded op in the change given by `ref`. */
};

struct msy_ref {
    struct msy_actor actor;
    uint64_t seq;
    uint64_t hash_prefix;
};

/* A parsed change. The struct owns its arrays and reuses them for the next parse. */
struct msy_change {
    meshsync_bytes bytes; /* The entire change; borrowed. */
    meshsync_bytes header_bytes;
    const uint8_t *signature; /* 64 bytes. */
    meshsync_bytes body_bytes;
    struct msy_change_header header;
    enum msy_change_form form;
    const uint8_t *secret;   /* The 16 bytes from which salts are derived, or NULL if each op stores
                                its salts. */
    meshsync_bytes subtrees; /* Merkle subtree hashes that replace the ops removed by compaction. */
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
/* True if a canonical msgpack value has the form that this kind of op requires. */
bool msy_change_payload_fits(uint32_t kind, meshsync_bytes payload);
/*
 * Parses and validates a change. Checks every rule of docs/internals/format.md that can be checked
 * without a key or another change. The rules cover canonical form, limits, ordering, indexes, paths
 * and the payloads of the known op kinds. The Merkle root is not checked. Allocations are bounded
 * by the size of the input. Fails with E_PROTOCOL, E_UNSUPPORTED (a newer format version) or
 * E_NO_MEMORY, and sets the error message.
 */
meshsync_status msy_change_parse(struct msy_change *change, meshsync_bytes bytes,
                                 meshsync_error *error);
struct msy_parsing; /* See wire/change_slice.h. */
/* Does one slice of msy_change_parse(). Returns E_BUSY while slices remain. */
meshsync_status msy_change_parse_slice(struct msy_change *change, meshsync_bytes bytes,
                                       struct msy_parsing *at);
/* msy_change_pick() finds the ops of an already validated change whose path is accepted by the
 * `wants` callback. The other ops are skipped cheaply. The function appends one struct msy_op_place
 * per match to `places`, in ascending order. */
typedef bool (*msy_change_wants_fn)(const void *user, meshsync_bytes path);
meshsync_status msy_change_pick(struct msy_change *change, meshsync_bytes bytes,
                                msy_change_wants_fn wants, const void *user,
                                struct msy_buf *places);
/* Parses selected ops of an already validated change. Afterwards ops[i] is the op at places[i], and
 * ops_count equals count. */
meshsync_status msy_change_parse_some(struct msy_change *change, meshsync_bytes bytes,
                                      const struct msy_op_place *places, uint32_t count);
/* Parses only the header and the signature, and locates the body. The log and the routing code need
 * no more than this. */
meshsync_status msy_change_parse_header(meshsync_bytes bytes, struct msy_change_header *header,
                                        meshsync_bytes *header_bytes, const uint8_t **signature,
                                        meshsync_bytes *body_bytes);

/* Writes the leading bytes that are identical in all version 1 changes of a space. These bytes are
 * the msgpack array header, the version and the space id. */
void msy_change_prefix(const uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                       uint8_t start[MSY_CHANGE_PREFIX_BYTES]);

/* True if a change has header version 1, and therefore begins with the prefix from
 * msy_change_prefix(). */
bool msy_change_has_prefix(meshsync_bytes change);

/* Locates the collection names in the body of a change. Sets *count to the number of names, and
 * positions `names` for reading them with msy_mp_str(). The rest of the body is not checked. */
bool msy_change_collections(meshsync_bytes body, struct msy_cursor *names, uint32_t *count);
/* The leading fields of a change's body, up to but excluding the list of commit boundaries. */
struct msy_body_head {
    enum msy_change_form form;
    meshsync_bytes subtrees;
    meshsync_bytes secret; /* May be empty. */
};
bool msy_change_read_head(struct msy_cursor *cursor, struct msy_body_head *head);
/* True if compaction has removed the op at the cursor. A removed op is encoded as its collection
 * index instead of an array. */
static inline bool msy_change_at_dropped(const struct msy_cursor *cursor)
{
    return msy_cursor_left(cursor) > 0 && (cursor->at[0] <= 0x7f || cursor->at[0] == 0xcc);
}
/* Reads the first bytes of a change's body and returns its enum msy_change_form. Returns
 * MSY_FORM_FULL if the bytes are malformed. */
enum msy_change_form msy_change_form_of(meshsync_bytes body);
/* True if a change has an op outside the control collection. The control collection is the
 * collection with the empty name. */
bool msy_change_has_data(meshsync_bytes change);
/* True if sealing a change may free something: it has data, it replaces a tag or a setting, or it
 * may be the upgrade to version 3, after which images leave out the increments of counters. */
bool msy_change_is_worth_sealing(meshsync_bytes change);

/* Computes the change hash, which is the 32-byte hash of the header followed by the signature. */
void msy_change_hash(const struct msy_hasher *hasher, meshsync_bytes header_bytes,
                     const uint8_t signature[MSY_CHANGE_SIGNATURE_BYTES],
                     uint8_t hash[MSY_CHANGE_HASH_BYTES]);
/* Appends to `out` the bytes that the signature covers: "meshsync change 1" || header. */
meshsync_status msy_change_signed_bytes(meshsync_bytes header_bytes, struct msy_buf *out);
/* Computes the actor id from the epoch fields of a header. */
void msy_change_actor_id(const struct msy_hasher *hasher, const struct msy_change_header *header,
                         struct msy_actor *actor);
/* Computes the id of one branch of an actor's forked history. The id is a hash of the actor, seq
 * and full hash of the branch's first change. */
void msy_change_fork_line_id(const struct msy_hasher *hasher, const struct msy_tip *first,
                             struct msy_actor *id);
/* Computes the op hashes of a parsed change (ops_count * 32 bytes) and their Merkle root. No hash
 * is written for ops that compaction has removed. If the change has too many or too few subtree
 * hashes, the computed root differs from the root in the header. */
meshsync_status msy_change_op_hashes(const struct msy_hasher *hasher,
                                     const struct msy_change *change, uint8_t *hashes,
                                     uint8_t root[MSY_CHANGE_HASH_BYTES]);
struct msy_ahead; /* See wire/change_ahead.h. */
/* Hashes one chunk of a struct msy_hashing. */
void msy_hashing_chunk(void *user, uint32_t chunk);
/* Like msy_change_op_hashes(), but takes over the work of `ahead`, which may be NULL. */
meshsync_status msy_hashing_complete(const struct msy_hasher *hasher,
                                     const struct msy_change *change, struct msy_ahead *ahead,
                                     uint8_t *hashes, uint8_t root[MSY_CHANGE_HASH_BYTES]);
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

/* Builds a change. The caller resets the builder, adds the ops, and calls msy_builder_finish(),
 * which reports the first error of the earlier calls. Buffers are reused between changes. */
struct msy_change_builder {
    struct msy_alloc *alloc;
    struct msy_buf ops;   /* Packed ops. */
    struct msy_buf out;   /* The finished change. */
    struct msy_buf kills; /* The ops that the next op supersedes, as (ref, index) pairs. */
    struct msy_ref *refs;
    uint32_t refs_count, refs_cap;
    uint32_t *ref_slots; /* Open-addressing hash table over `refs`. */
    uint32_t ref_slots_cap;
    char (*collections)[MESHSYNC_NAME_BYTES_MAX + 1];
    uint32_t collections_count, collections_cap;
    uint32_t *bounds;
    uint32_t bounds_count, bounds_cap;
    uint32_t ops_count;
    uint32_t kills_count;
    meshsync_status failed;
    struct msy_ahead *ahead; /* May be NULL. */
};

void msy_builder_init(struct msy_change_builder *builder, struct msy_alloc *alloc);
void msy_builder_fini(struct msy_change_builder *builder);
/* Begins a new change, reusing the builder's buffers. */
void msy_builder_reset(struct msy_change_builder *builder);
/* These functions record that the next op supersedes an earlier op. msy_builder_kill() takes an op
 * of another change, and msy_builder_kill_own() takes an op of the change being built. */
void msy_builder_kill(struct msy_change_builder *builder, const struct msy_ref *ref,
                      uint32_t index);
void msy_builder_kill_own(struct msy_change_builder *builder, uint32_t index);
/* Adds an op, and sets *index to its index. The op supersedes the ops passed to msy_builder_kill()
 * and msy_builder_kill_own() since the previous op was added. */
meshsync_status msy_builder_op(struct msy_change_builder *builder, meshsync_bytes collection,
                               uint32_t kind, meshsync_bytes path, meshsync_bytes payload,
                               uint32_t *index);
/* Marks the end of one commit, in a change that groups several commits. */
void msy_builder_bound(struct msy_change_builder *builder);

/* Signs a message that msy_change_signed_bytes() has prepared. */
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
 * Completes the header and signs the change. Completing the header sets the Merkle root, and also
 * header->actor if seq is 1. The encoded change stays in builder->out until the next reset.
 * built->change receives the parsed form and built->hashes receives ops_count * 32 bytes. A change
 * with a single commit stores no commit boundary.
 */
meshsync_status msy_builder_finish(struct msy_change_builder *builder,
                                   struct msy_change_header *header,
                                   const struct msy_change_seal *seal,
                                   const struct msy_built *built, meshsync_error *error);

/* ---- The hash of a single op (docs/internals/format.md, section 3) ---- */

enum {
    MSY_OP_KILL_BYTES = 36,
    MSY_OP_SALTS_BYTES = 2 * MSY_SALT_BYTES,
    MSY_OP_REDACTED_SALTS_BYTES = MSY_SALT_BYTES + MSY_CHANGE_HASH_BYTES
};

/* Everything that the hash of an op covers. The byte strings are borrowed. */
struct msy_op_inputs {
    uint32_t index, kind;
    meshsync_bytes collection, path, payload;
    meshsync_bytes salts; /* For a redacted op, the path's salt and the hash of the payload. */
    meshsync_bytes kills; /* MSY_OP_KILL_BYTES for each op that it supersedes. */
};

/* These two functions append the salts and the kill references of the one op that
 * msy_change_parse_some() has parsed. `index` is its index in the whole change. */
void msy_op_put_salts(const struct msy_hasher *hasher, const struct msy_change *change,
                      uint32_t index, struct msy_buf *out);
void msy_op_put_kills(const struct msy_change *change, struct msy_buf *out);
/* Computes the salts that the op has once its value is redacted. */
void msy_op_redact(const struct msy_hasher *hasher, const struct msy_op_inputs *op,
                   uint8_t salts[MSY_OP_REDACTED_SALTS_BYTES]);
void msy_op_hash(const struct msy_hasher *hasher, const struct msy_op_inputs *op,
                 uint8_t hash[MSY_CHANGE_HASH_BYTES]);

#endif
