/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keys and records of the tables: the disk format (docs/internals/storage.md). Numbers in keys are
 * big endian, so that their order is the tables' order. Spaces and collections have local numbers.
 */
#ifndef MSY_LOG_SCHEMA_H
#define MSY_LOG_SCHEMA_H

#include <string.h>

#include "base/buf.h"
#include "base/limits.h"
#include "clock/dot.h"
#include "store/store.h"

enum {
    MSY_KEY_BYTES_MAX = 511,
    MSY_STATE_PREFIX_BYTES = 8,
    MSY_BY_ACTOR_KEY_BYTES = 36,
    MSY_CLOCK_KEY_BYTES = 20,
    MSY_FORK_LINE_KEY_BYTES = 21,
    MSY_POINT_KEY_BYTES = 29,
    MSY_STRAY_KEY_BYTES = 37,
    MSY_HOLE_KEY_BYTES = 13,
    MSY_DEAD_KEY_BYTES = 17,
    MSY_FORK_LINE_VALUE_BYTES = 104,
    MSY_KILL_KEY_BYTES = 44,
    MSY_RECORD_VERSION = 2,
    MSY_RECORD_HEAD_BYTES = 42,
    MSY_RECORD_SEAL_BYTES = 4
};

/* Names in the meta table. */
#define MSY_META_STORE_ID "store-id"               /* 16 random bytes; new after a restore */
#define MSY_META_HLC "hlc"                         /* be64 */
#define MSY_META_LSN "lsn"                         /* be64: the last one ever given */
#define MSY_META_SPACE_NEXT "space-next"           /* be64 */
#define MSY_META_COLLECTION_NEXT "collection-next" /* be64 */
#define MSY_META_IDENTITY "identity"               /* Public key of the device that writes here. */
#define MSY_META_REMOVED "removed" /* With be32 of space and collection: replica/guard.c. */
#define MSY_META_ERASED "erased"   /* With be32 of a space being erased: 1. */

/* Rows of the spaces table: be32 space, then one of these. */
enum msy_space_row {
    MSY_SPACE_ROW_DESCRIPTOR = 0,
    MSY_SPACE_ROW_OWN = 1,     /* Last change of this device: struct msy_own_row. */
    MSY_SPACE_ROW_CHANGES = 2, /* be64: number of the space's changes in the log. */
    MSY_SPACE_ROW_FLOOR =
        3, /* struct msy_floor (log/compact_watermark.h); none: nothing was forgotten. */
    MSY_SPACE_ROW_DEAD = 4,   /* be64: how many ops are noted as dead. */
    MSY_SPACE_ROW_ACCESS = 6, /* be64: last LSN when records about who may do what changed; only
                                  in version 2. */
    MSY_SPACE_ROW_REFUSAL = 7 /* struct msy_refusal_note (access/refusal.h); usually absent. */
};

/* Rows of the names table: be32 space, then one of these. */
enum msy_name_row {
    MSY_NAME_ROW_COLLECTION = 0, /* name -> be32 number */
    MSY_NAME_ROW_NUMBER = 1,     /* be32 number -> name */
    MSY_NAME_ROW_FORK_LINE = 2,  /* fork line id -> struct msy_fork_line */
    MSY_NAME_ROW_POINT = 3,      /* path, be64 seq -> id of the fork line that begins there */
    MSY_NAME_ROW_STRAY = 4,      /* actor, be64 seq, hash prefix -> path, when not the actor's */
    MSY_NAME_ROW_HOLE = 5,       /* be64 LSN of a change that does not count -> u8 1 */
    MSY_NAME_ROW_MARKED = 6,     /* -> struct msy_marked */
    MSY_NAME_ROW_DEAD = 7, /* be64 LSN, be32 part -> which ops are dead (log/compact_watermark.h) */
    MSY_NAME_ROW_OWED = 8, /* actor -> be64 seq (log/compact_watermark.h) */
    MSY_NAME_ROW_SPARED =
        9, /* actor -> be64 LSN of a change that was spared (log/compact_watermark.h) */
    MSY_NAME_ROW_CALLED =
        10, /* be64 LSN / 32 -> names of forgotten changes (log/compact_stubs.h) */
    MSY_NAME_ROW_GROUND = 11, /* actor -> be64 seq (log/compact_watermark.h) */
    MSY_NAME_ROW_DUE = 12,    /* be64 Unix ms, be64 LSN -> u8 1 (log/ttl_queue.h) */
    MSY_NAME_ROW_TRIM = 13,   /* be64 LSN of a change that is to be trimmed -> u8 1 */
    MSY_NAME_ROW_FLOOR = 14,  /* be32 collection -> its floor (log/compact_collections.h) */
    MSY_NAME_ROW_ERASED = 15  /* -> be64 LSN of an erasure that is ground */
};

enum msy_record_flag {
    MSY_RECORD_LOCAL = 1, /* Committed by this store. */
    MSY_RECORD_EXACT = 2, /* And its ops kill just what they were meant to take away. */
    MSY_RECORD_STAYS = 4, /* It is not forgotten: something else needs its ops. */
    MSY_RECORD_HOLE = 8,  /* It did not count when the floor passed it: its kills are not noted. */
    MSY_RECORD_TRIMMED = 16, /* The change is not in full form. */
    MSY_RECORD_PARTIAL =
        32,                /* And ops of it are gone: their paths' histories break as at a name. */
    MSY_RECORD_ERASED = 64 /* It is an erasure, and was carried out here. */
};

/* LOG: be64 LSN. */
static inline meshsync_bytes msy_key_log(uint8_t key[8], uint64_t lsn)
{
    msy_put_be64(key, lsn);
    return msy_bytes(key, 8);
}

/* SPACES: be32 space, u8 row. */
static inline meshsync_bytes msy_key_space(uint8_t key[5], uint32_t space, enum msy_space_row row)
{
    msy_put_be32(key, space);
    key[4] = (uint8_t)row;
    return msy_bytes(key, 5);
}

/* CLOCK and HEADS: be32 space, actor. */
static inline meshsync_bytes msy_key_clock(uint8_t key[MSY_CLOCK_KEY_BYTES], uint32_t space,
                                           const struct msy_actor *actor)
{
    msy_put_be32(key, space);
    memcpy(key + 4, actor->id, sizeof actor->id);
    return msy_bytes(key, MSY_CLOCK_KEY_BYTES);
}

/* BY_ACTOR: be32 space, actor, be64 seq, first 8 bytes of the change hash. */
static inline meshsync_bytes msy_key_by_actor(uint8_t key[MSY_BY_ACTOR_KEY_BYTES], uint32_t space,
                                              const struct msy_actor *actor, uint64_t seq,
                                              const uint8_t hash_prefix[8])
{
    (void)msy_key_clock(key, space, actor);
    msy_put_be64(key + 20, seq);
    memcpy(key + 28, hash_prefix, 8);
    return msy_bytes(key, MSY_BY_ACTOR_KEY_BYTES);
}

/* NAMES: be32 space, u8 row, id of a fork line. */
static inline meshsync_bytes msy_key_fork_line(uint8_t key[MSY_FORK_LINE_KEY_BYTES], uint32_t space,
                                               const struct msy_actor *id)
{
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_FORK_LINE;
    memcpy(key + 5, id->id, sizeof id->id);
    return msy_bytes(key, MSY_FORK_LINE_KEY_BYTES);
}

/* NAMES: be32 space, u8 row, path, be64 seq. */
static inline meshsync_bytes msy_key_point(uint8_t key[MSY_POINT_KEY_BYTES], uint32_t space,
                                           const struct msy_actor *path, uint64_t seq)
{
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_POINT;
    memcpy(key + 5, path->id, sizeof path->id);
    msy_put_be64(key + 21, seq);
    return msy_bytes(key, MSY_POINT_KEY_BYTES);
}

/* NAMES: be32 space, u8 row, actor, be64 seq, first 8 bytes of the change hash. */
static inline meshsync_bytes msy_key_stray(uint8_t key[MSY_STRAY_KEY_BYTES], uint32_t space,
                                           const struct msy_actor *actor, uint64_t seq,
                                           const uint8_t hash_prefix[8])
{
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_STRAY;
    memcpy(key + 5, actor->id, sizeof actor->id);
    msy_put_be64(key + 21, seq);
    memcpy(key + 29, hash_prefix, 8);
    return msy_bytes(key, MSY_STRAY_KEY_BYTES);
}

/* NAMES: be32 space, u8 row, be64 LSN. */
static inline meshsync_bytes msy_key_hole(uint8_t key[MSY_HOLE_KEY_BYTES], uint32_t space,
                                          uint64_t lsn)
{
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_HOLE;
    msy_put_be64(key + 5, lsn);
    return msy_bytes(key, MSY_HOLE_KEY_BYTES);
}

/* STATE: be32 space, be32 collection, encoded path. */
static inline meshsync_bytes msy_key_state(uint8_t key[MSY_KEY_BYTES_MAX], uint32_t space,
                                           uint32_t collection, meshsync_bytes path)
{
    msy_put_be32(key, space);
    msy_put_be32(key + 4, collection);
    if (path.len > 0) {
        memcpy(key + 8, path.data, path.len);
    }
    return msy_bytes(key, 8 + path.len);
}

/* DIGEST: be32 space, be32 collection. */
static inline meshsync_bytes msy_key_digest(uint8_t key[8], uint32_t space, uint32_t collection)
{
    msy_put_be32(key, space);
    msy_put_be32(key + 4, collection);
    return msy_bytes(key, 8);
}

/* PEERS: be32 space, device 32. For each of at most two vectors that the peer had, too, the newest
 * first: be64 LSN, hash 32, u8 1 when the peer told it. */
enum { MSY_PEER_KEY_BYTES = 36, MSY_PEER_BASE_BYTES = 41 };

static inline meshsync_bytes msy_key_peer(uint8_t key[MSY_PEER_KEY_BYTES], uint32_t space,
                                          const uint8_t device[32])
{
    msy_put_be32(key, space);
    memcpy(key + 4, device, 32);
    return msy_bytes(key, MSY_PEER_KEY_BYTES);
}

/* CLOCK and HEADS value: be64 seq, hash 32. */
enum { MSY_TIP_VALUE_BYTES = 40 };

static inline void msy_tip_value(uint8_t value[MSY_TIP_VALUE_BYTES], const struct msy_tip *tip)
{
    msy_put_be64(value, tip->seq);
    memcpy(value + 8, tip->hash, sizeof tip->hash);
}

/* NAMES fork line value: actor 16, path 16, be64 seq, hash 32, hash 32 of the change before. */
struct msy_fork_line {
    struct msy_actor actor; /* Actor that forked. */
    struct msy_actor path;  /* Path of its changes in BY_ACTOR. */
    uint64_t seq;           /* Number and */
    uint8_t hash[32];       /* hash of its first change, */
    uint8_t before[32];     /* and hash of the change before the fork; zero when seq is 1. */
};

/* SPACES descriptor. */
struct msy_space_row_descriptor {
    uint32_t version; /* 1, or 2: administrators decide who may do what. */
    uint8_t id[MESHSYNC_SPACE_ID_BYTES];
    uint8_t founder[32];
    uint8_t nonce[16];
    uint8_t discovery[32];
    uint8_t invite_seed[32]; /* Proves the invitation while joining; wiped afterwards. */
    uint64_t created_lsn;
    bool joining; /* Joined with a ticket; the member record is not written yet. */
    bool left;
    bool totals; /* The stored digests have the totals of counters, and not each increment. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
};

void msy_space_row_write(const struct msy_space_row_descriptor *row, struct msy_buf *out);
meshsync_status msy_space_row_read(meshsync_bytes value, struct msy_space_row_descriptor *row);

/* SPACES own: the last change of this device in the space. The next epoch names it. */
struct msy_own_row {
    struct msy_tip last;
    uint64_t ordinal; /* Number of last's epoch. */
};

/* LOG value: u8 version, u8 flags, be32 space, hash 32, be32 length of the change, the change, then
 * the trailer: per op a varint, the LSN that wrote the path before (0: none). Since version 2 a
 * CRC32C over the key and all before it follows. The name that a forgotten change leaves is
 * elsewhere (log/compact_stubs.h). */
struct msy_record {
    meshsync_bytes all; /* The value. */
    uint32_t space;
    uint32_t flags;
    const uint8_t *hash; /* 32 bytes. */
    meshsync_bytes change;
    meshsync_bytes trailer;
};

meshsync_status msy_record_read(meshsync_bytes value, struct msy_record *record);
/* Appends the checksum to a complete value. */
meshsync_status msy_record_seal(struct msy_buf *value, uint64_t lsn);
/* True if the record has a checksum. Records of version 1 have none; only their hashes protect
 * them. */
static inline bool msy_record_sealed(const struct msy_record *record)
{
    return record->all.data[0] >= MSY_RECORD_VERSION;
}
/* True if only the name of the change is left: change and trailer are empty. */
static inline bool msy_record_forgotten(const struct msy_record *record)
{
    return record->all.data[0] > MSY_RECORD_VERSION;
}
/* True if nobody can say any more what some ops of the change had killed. */
static inline bool msy_record_lacks_ops(const struct msy_record *record)
{
    return msy_record_forgotten(record) || (record->flags & MSY_RECORD_PARTIAL) != 0;
}
/* True if the change is as its author sent it, so that anybody takes it from anybody. */
static inline bool msy_record_full(const struct msy_record *record)
{
    return !msy_record_forgotten(record) && (record->flags & MSY_RECORD_TRIMMED) == 0;
}
/* True if the record has no checksum or the right one. */
bool msy_record_sound(const struct msy_record *record, uint64_t lsn);

#endif
