/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A leaf is the stored CRDT state of one path. It holds the path's concurrent values with their
 * dots, and the sums of its counter if it has one. A leaf stores each dot as (LSN, op index),
 * because the actor, seq and timestamp can be read from the log. These functions do not access the
 * store.
 */
#ifndef MSY_LEAF_LEAF_H
#define MSY_LEAF_LEAF_H

#include <stdbool.h>

#include "base/buf.h"
#include "base/limits.h"
#include "clock/dot.h"

enum { MSY_LEAF_HASH_BYTES = 16 };

struct msy_leaf_entry {
    uint64_t lsn;
    uint32_t index;
    uint32_t kind;                        /* enum msy_op_kind, or a kind from a later release. */
    uint8_t op_hash[MSY_LEAF_HASH_BYTES]; /* First bytes of the op hash, for the digest. */
    meshsync_bytes payload; /* Borrowed raw msgpack. data is NULL if the payload is only in the
                               log. */
    uint32_t payload_len;
    uint32_t payload_at;  /* If the payload is not inline, its offset in the change. */
    uint32_t payload_crc; /* CRC32C of a payload that is not inline. */
};

/* True if the entry refers to a payload that is short enough to copy. See leaf/bulk_rows.h. */
static inline bool msy_entry_is_bulk(const struct msy_leaf_entry *entry)
{
    return entry->payload.data == NULL && entry->payload_len > 0 &&
           entry->payload_len <= MSY_LEAF_INLINE_BYTES_MAX;
}

/* A counter reset for one actor. It cancels the actor's increments up to sequence number `seq`. The
 * `plus` and `minus` fields hold the sums of the cancelled increments. A leaf keeps only the reset
 * with the greatest `seq` for each actor. */
struct msy_leaf_reset {
    struct msy_actor actor;
    uint64_t seq;
    uint64_t plus;
    uint64_t minus;
};

struct msy_folded;

struct msy_leaf {
    uint64_t last_lsn;              /* LSN of the last change that wrote the path, or 0 if there is
                                       none. */
    struct msy_leaf_entry *entries; /* Ascending by (lsn, index). */
    uint32_t entries_count, entries_cap;
    struct msy_leaf_reset *resets; /* Ascending by actor. */
    uint32_t resets_count, resets_cap;
    uint64_t plus, minus; /* Sums of the positive and of the negative increments, modulo 2^64. */
    bool has_counter;
    struct msy_folded *folded; /* Owned, or NULL. See leaf/folded.h. */
    struct msy_alloc *alloc;
};

void msy_leaf_init(struct msy_leaf *leaf, struct msy_alloc *alloc);
void msy_leaf_fini(struct msy_leaf *leaf);
void msy_leaf_reset(struct msy_leaf *leaf);
/* Decodes a stored leaf. The entries point into value. Returns E_STORE_CORRUPT if the leaf is
 * malformed or has a wrong checksum. The checksum covers both the key and the content. */
meshsync_status msy_leaf_read(struct msy_leaf *leaf, meshsync_bytes key, meshsync_bytes value);
/* Decodes one entry of a leaf of version 1. Returns false if it is malformed. */
bool msy_leaf_read_entry(struct msy_cursor *cursor, struct msy_leaf_entry *entry);
/* Decodes the entry of a short leaf, without verifying it. Returns false for any other leaf. */
bool msy_leaf_read_short(meshsync_bytes value, struct msy_leaf_entry *entry);
/* True if a stored leaf seems to have entries. The leaf is not verified. */
bool msy_leaf_has_entries(meshsync_bytes value);
/* Checks only the checksum of a stored leaf. */
bool msy_leaf_intact(meshsync_bytes key, meshsync_bytes value);
/* Appends the stored form of a leaf to out. */
meshsync_status msy_leaf_write(const struct msy_leaf *leaf, meshsync_bytes key,
                               struct msy_buf *out);
/* Returns the position of the entry with this dot, or -1. */
int64_t msy_leaf_find(const struct msy_leaf *leaf, uint64_t lsn, uint32_t index);
/* Inserts an entry in sort order. The payload is not copied. */
meshsync_status msy_leaf_add(struct msy_leaf *leaf, const struct msy_leaf_entry *entry);
void msy_leaf_remove(struct msy_leaf *leaf, uint32_t at);
meshsync_status msy_leaf_add_reset(struct msy_leaf *leaf, const struct msy_leaf_reset *reset);
void msy_leaf_add_delta(struct msy_leaf *leaf, int64_t delta);
void msy_leaf_subtract_delta(struct msy_leaf *leaf, int64_t delta);
/* Returns true if a reset in the leaf cancels the increments in the change (actor, seq). */
bool msy_leaf_resets(const struct msy_leaf *leaf, const struct msy_actor *actor, uint64_t seq);
int64_t msy_leaf_sum(const struct msy_leaf *leaf);
/* Returns true if the leaf has no entries, and its counter is absent or completely reset. */
bool msy_leaf_empty(const struct msy_leaf *leaf);

#endif
