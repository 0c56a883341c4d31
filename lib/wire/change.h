/* SPDX-License-Identifier: Apache-2.0 */
/* Changes (docs/internals/format.md): parses foreign bytes into a view that points into them,
 * builds new changes, and computes salts, hashes and roots. The hash functions come through an
 * interface (struct msy_hasher), so that this folder contains no cryptography. */
#ifndef MSY_WIRE_CHANGE_H
#define MSY_WIRE_CHANGE_H

#include "base/buf.h"
#include "base/helper.h"
#include "base/limits.h"
#include "base/short.h"
#include "clock/dot.h"

enum {
    MSY_CHANGE_VERSION = 1,
    MSY_CHANGE_VERSION_MAX = 2, /* Of changes that say what version 1 would misread. */
    MSY_CHANGE_HASH_BYTES = 32,
    MSY_CHANGE_SECRET_BYTES = 16,
    MSY_CHANGE_SIGNATURE_BYTES = 64,
    MSY_CHANGE_DEVICE_BYTES = 32,
    MSY_CHANGE_TAG_BYTES = 8,
    MSY_CHANGE_START_BYTES = 4 + MESHSYNC_SPACE_ID_BYTES, /* These bytes are equal in all changes of
                                                             a space. */
    MSY_HEAD_HASH_BYTES = 16,
    MSY_SALT_BYTES = 16,
    MSY_BODY_ELEMENTS = 6, /* One more when it is trimmed. */
    MSY_OP_ELEMENTS = 5,   /* One more when it has its salts. */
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

/* What is left of an op. One that is not whole reads as MSY_OP_ERASE: it adds no dot. */
enum msy_op_form {
    MSY_OP_WHOLE = 0,
    MSY_OP_BLANK = 1, /* It put a value, which was erased. Its path and its kills are there. */
    MSY_OP_GONE = 2   /* Only its collection is known: its path is empty. */
};

/* What is left of a change. Its header and its root are the same in all forms. */
enum msy_change_form {
    MSY_FORM_FULL = 0,
    MSY_FORM_BLANKED = 1, /* Trimmed, and no op is gone. */
    MSY_FORM_PARTIAL = 2  /* Some ops are gone, and with them what they had killed. */
};

struct msy_hasher {
    void (*hash)(uint8_t *out, size_t out_len, const meshsync_bytes *parts, size_t parts_count);
    void (*stream)(uint8_t *out, size_t n, const uint8_t key[32], const uint8_t nonce[12]);
    void (*hash_four)(struct msy_short four[MSY_SHORTS]); /* May be NULL. */
    /* Computes one part of the stream, by its number. Only for msy_change_some_hashes. */
    void (*stream_part)(uint8_t out[MSY_STREAM_PART_BYTES], uint32_t number, const uint8_t key[32],
                        const uint8_t nonce[12]);
    const struct msy_helper *helper; /* Not owned; NULL: the caller's thread computes all hashes. */
};

/* The order of heads in a header. Two heads of a forked actor may have the same number, so hashes
 * decide. */
static inline int msy_head_compare(const struct msy_tip *a, const struct msy_tip *b)
{
    int order = msy_actor_compare(&a->actor, &b->actor);
    if (order == 0 && a->seq != b->seq) {
        return a->seq < b->seq ? -1 : 1;
    }
    return order != 0 ? order : memcmp(a->hash, b->hash, MSY_HEAD_HASH_BYTES);
}

/* Header of a change. Fields of a fixed size are copied; others point into the change. */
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
    /* Epoch, seq 1 only: */
    uint8_t device[MSY_CHANGE_DEVICE_BYTES];
    uint64_t ordinal;
    uint8_t tag[MSY_CHANGE_TAG_BYTES];
    bool has_predecessor;
    struct msy_tip predecessor; /* Whole hash. */
};

struct msy_op {
    uint32_t collection; /* Index into collections. */
    uint32_t kind;
    meshsync_bytes path;    /* Encoded. */
    meshsync_bytes payload; /* Raw msgpack value. */
    uint32_t kills_first;   /* Index into kills. */
    uint32_t kills_count;
    uint32_t at;       /* Offset in the change. */
    uint32_t salts_at; /* That of its own salts, or salt and hash if it is blank; 0: it has none. */
    enum msy_op_form form;
};

/* Place of an op in a change, so that it can be read without the other ops. */
struct msy_op_place {
    uint32_t index;
    uint32_t at;
};

struct msy_kill {
    uint32_t ref;   /* 0: this change; else refs[ref - 1]. */
    uint32_t index; /* Index of the killed op. */
};

struct msy_ref {
    struct msy_actor actor;
    uint64_t seq;
    uint64_t hash_prefix;
};

/* A parsed change. It owns its arrays and reuses them for the next parse. */
struct msy_change {
    meshsync_bytes bytes; /* The whole change, not owned. */
    meshsync_bytes header_bytes;
    const uint8_t *signature; /* 64 bytes. */
    meshsync_bytes body_bytes;
    struct msy_change_header header;
    enum msy_change_form form;
    const uint8_t *secret;   /* 16 bytes; NULL: each op has its salts. */
    meshsync_bytes subtrees; /* Hashes that stand for the ops that are gone. */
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
 * Parses a change, and checks all rules of docs/internals/format.md that need no key and no other
 * change: canonical form, limits, orders, indexes, well-formed paths, payload forms of kinds 0 to
 * 6. Does not check the root. The size of the given bytes limits all allocations. E_PROTOCOL,
 * E_UNSUPPORTED (a later version) with words; E_NO_MEMORY.
 */
meshsync_status msy_change_parse(struct msy_change *change, meshsync_bytes bytes,
                                 meshsync_error *error);
/* Finds the ops of a change that was parsed before whose paths are wanted, without looking at the
 * others closely. Appends a struct msy_op_place for each, ascending. */
typedef bool (*msy_change_wants_fn)(const void *user, meshsync_bytes path);
meshsync_status msy_change_pick(struct msy_change *change, meshsync_bytes bytes,
                                msy_change_wants_fn wants, const void *user,
                                struct msy_buf *places);
/* Parses only some ops of a change that was parsed before: ops[i] is the op at places[i], and
 * ops_count is their number. */
meshsync_status msy_change_parse_some(struct msy_change *change, meshsync_bytes bytes,
                                      const struct msy_op_place *places, uint32_t count);
/* Parses only the header, the signature and body_bytes, for the log and for routing. */
meshsync_status msy_change_parse_header(meshsync_bytes bytes, struct msy_change_header *header,
                                        meshsync_bytes *header_bytes, const uint8_t **signature,
                                        meshsync_bytes *body_bytes);

/* Writes the bytes with which every change of a space begins whose header has version 1: the heads
 * of its header, version and id. */
void msy_change_start(const uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                      uint8_t start[MSY_CHANGE_START_BYTES]);

/* Does a whole change begin with these bytes? */
bool msy_change_starts(meshsync_bytes change);

/* Finds the names of collections in a body: msy_mp_str reads *count names at *names. Does not check
 * the rest of the body. */
bool msy_change_names(meshsync_bytes body, struct msy_cursor *names, uint32_t *count);
/* What a body begins with, before its bounds. */
struct msy_body_head {
    enum msy_change_form form;
    meshsync_bytes subtrees;
    meshsync_bytes secret; /* May be empty. */
};
bool msy_change_read_head(struct msy_cursor *cursor, struct msy_body_head *head);
/* Among ops: is the next one gone? It is then a number, that of its collection, and no array. */
static inline bool msy_change_at_gone(const struct msy_cursor *cursor)
{
    return msy_cursor_left(cursor) > 0 && (cursor->at[0] <= 0x7f || cursor->at[0] == 0xcc);
}
/* The form of a body, by its first bytes. A malformed one is in full form. */
enum msy_change_form msy_change_form_of(meshsync_bytes body);
/* Has a change an op outside the control collection, whose name is empty? */
bool msy_change_has_data(meshsync_bytes change);

/* H(32; header, signature). */
void msy_change_hash(const struct msy_hasher *hasher, meshsync_bytes header_bytes,
                     const uint8_t signature[MSY_CHANGE_SIGNATURE_BYTES],
                     uint8_t hash[MSY_CHANGE_HASH_BYTES]);
/* Appends the signed bytes to out: "meshsync change 1" || header. */
meshsync_status msy_change_signed_bytes(meshsync_bytes header_bytes, struct msy_buf *out);
/* Actor id of an epoch as its header declares it. */
void msy_change_actor_id(const struct msy_hasher *hasher, const struct msy_change_header *header,
                         struct msy_actor *actor);
/* Computes the id of the fork line that begins with a change: from its actor, seq and whole
 * hash. */
void msy_change_fork_line_id(const struct msy_hasher *hasher, const struct msy_tip *first,
                             struct msy_actor *id);
/* Computes the op hashes of a parsed change, ops_count times 32 bytes, and their root. Those of ops
 * that are gone are not written. With too many or too few hashes in their place the root is not
 * that of the header. */
meshsync_status msy_change_op_hashes(const struct msy_hasher *hasher,
                                     const struct msy_change *change, uint8_t *hashes,
                                     uint8_t root[MSY_CHANGE_HASH_BYTES]);
/* The same for a change that msy_change_parse_some parsed, without the root. */
meshsync_status msy_change_some_hashes(const struct msy_hasher *hasher,
                                       const struct msy_change *change,
                                       const struct msy_op_place *places, uint8_t *hashes);

/* Computes the salts of all ops of a change that has its secret: two for each. */
void msy_change_salts(const struct msy_hasher *hasher, const struct msy_change *change,
                      uint8_t *salts);

/* Checks that every byte of a parsed change matches this change hash. E_STORE_CORRUPT if not.
 * hashes: scratch, with a maximum of MSY_CHANGE_OPS_MAX hashes. */
meshsync_status msy_change_check(const struct msy_hasher *hasher, const struct msy_change *change,
                                 const uint8_t hash[MSY_CHANGE_HASH_BYTES], struct msy_buf *hashes);

/* Builds a change: begin, add ops with their kills, then finish. Buffers are reused.
 * msy_builder_finish returns any error of the earlier calls. */
struct msy_change_builder {
    struct msy_alloc *alloc;
    struct msy_buf ops;   /* Packed ops. */
    struct msy_buf out;   /* The finished change. */
    struct msy_buf kills; /* Pairs of the current op. */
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
/* Adds a kill to the next op: of another change's dot, or of an earlier op of this change. */
void msy_builder_kill(struct msy_change_builder *builder, const struct msy_ref *ref,
                      uint32_t index);
void msy_builder_kill_own(struct msy_change_builder *builder, uint32_t index);
/* Adds an op with the kills added since the last op. *index is the op's index. */
meshsync_status msy_builder_op(struct msy_change_builder *builder, meshsync_bytes collection,
                               uint32_t kind, meshsync_bytes path, meshsync_bytes payload,
                               uint32_t *index);
/* Marks the end of one plain commit among several. */
void msy_builder_bound(struct msy_change_builder *builder);
/* Encoded bytes so far, for the caps. */
size_t msy_builder_bytes(const struct msy_change_builder *builder);

/* Signs header bytes prepared with msy_change_signed_bytes. */
typedef void (*msy_sign_fn)(void *user, meshsync_bytes message,
                            uint8_t signature[MSY_CHANGE_SIGNATURE_BYTES]);
/* Keys and randomness that complete a change. Owns nothing. */
struct msy_change_seal {
    const uint8_t *secret; /* MSY_CHANGE_SECRET_BYTES of randomness. */
    const struct msy_hasher *hasher;
    msy_sign_fn sign;
    void *user;
};
/* The caller's objects for the finished change. */
struct msy_built {
    struct msy_change *change; /* The parsed change. */
    struct msy_buf *hashes;    /* ops_count times 32 bytes. */
    uint8_t *hash;             /* MSY_CHANGE_HASH_BYTES: the change hash. */
};
/* Completes the header (computes the root, and header->actor when seq is 1) and signs the change.
 * The change is in builder->out until the next reset. built->change is the parsed form,
 * built->hashes gets ops_count * 32 bytes. A single bound is dropped. */
meshsync_status msy_builder_finish(struct msy_change_builder *builder,
                                   struct msy_change_header *header,
                                   const struct msy_change_seal *seal,
                                   const struct msy_built *built, meshsync_error *error);

#endif
