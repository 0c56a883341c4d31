/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rows of an image, which is the state of a space at the cut of a signed snapshot
 * (docs/internals/signed-snapshots.md). A row has a key, whose first byte is its type, and a value.
 * Rows are stored, hashed and sent in ascending order of their keys.
 *
 * A download consists of the image's rows, then any EXTRA rows, then one END row. Its position is
 * the key of the last row received, and is valid at every node that holds the image.
 */
#ifndef MSY_WIRE_IMAGE_ROW_H
#define MSY_WIRE_IMAGE_ROW_H

#include "wire/certificate.h"
#include "wire/counter_ranges.h"

enum msy_image_row_type {
    MSY_IMAGE_EPOCH = 1,  /* An actor with changes in the cut. */
    MSY_IMAGE_CHANGE = 2, /* A change that the image needs. */
    MSY_IMAGE_SUM = 3,    /* One actor's increments of one counter. */
    /* The remaining types are not part of the image: they are neither hashed nor pinned. */
    MSY_IMAGE_EXTRA =
        4, /* A change that a policy retains, or that an erasure outside the cut needs.
                            Without a body, the row only advances the position. */
    MSY_IMAGE_END = 5
};

enum {
    MSY_IMAGE_KEY_BYTES_MAX = 33,
    MSY_IMAGE_LIVE_BYTES_MAX = MSY_CHANGE_OPS_MAX / 8,
    MSY_IMAGE_VALUE_BYTES_MAX = 25 + MSY_IMAGE_LIVE_BYTES_MAX,
    /* The largest encoded row, with its body. */
    MSY_IMAGE_ROW_BYTES_MAX =
        8 + MSY_IMAGE_KEY_BYTES_MAX + MSY_IMAGE_VALUE_BYTES_MAX + MSY_CHANGE_BYTES_MAX
};

/* In these structs, a tip has an actor id and 8 bytes of the hash, unless stated otherwise. */
struct msy_image_epoch {
    /* The actor's last change in the cut. If `forked`, it is the last change before the actor's
     * first fork in the cut (seq 0 if none), and every later change in the cut has a CHANGE row. */
    struct msy_tip last;
    uint8_t device[MSY_CHANGE_DEVICE_BYTES];
    uint64_t ordinal;
    bool forked;
    bool has_predecessor;
    struct msy_tip predecessor;
};

enum msy_image_flag {
    MSY_IMAGE_WHOLE = 1,     /* No op may be dropped. Values may be redacted. */
    MSY_IMAGE_EXCLUDED = 2,  /* Covered, but not sealed. Implies WHOLE. */
    MSY_IMAGE_PERMANENT = 4, /* Has a record that stays in every later image, even if superseded.
                                See msy_image_op_is_permanent(). */
    MSY_IMAGE_UNSIGNED = 8,  /* Its own signature is invalid. The actor's next change, which
                                authenticates it, has a row too if it is in the cut. */
    MSY_IMAGE_UNDONE = 16    /* An undo of space version 2 refers to it, so its ADD ops stay. */
};

struct msy_image_change {
    struct msy_tip tip; /* With the full hash. */
    uint32_t flags;
    /* Bit i, counted from the lowest bit of the first byte, is set if op i adds a dot or changes a
     * counter, and no sealed change supersedes it. The last byte is not zero. Borrowed. */
    meshsync_bytes live;
};

struct msy_image_sum {
    struct msy_actor actor;
    meshsync_bytes collection, path; /* Borrowed. */
    uint64_t seq;                    /* The change of the last increment. */
    struct msy_totals totals;
};

/* A row. The byte strings are borrowed. */
struct msy_image_row {
    enum msy_image_row_type type;
    meshsync_bytes key, value;
    meshsync_bytes body; /* CHANGE and EXTRA in a download: the encoded change, not yet checked. */
    struct msy_image_epoch epoch;   /* EPOCH */
    struct msy_image_change change; /* CHANGE. For EXTRA, only the tip with its hash prefix. */
    struct msy_image_sum sum;       /* SUM */
};

/* The key of the last row that was read. A download starts with len 0. */
struct msy_image_position {
    uint8_t len;
    uint8_t key[MSY_IMAGE_KEY_BYTES_MAX];
};

/* True once the END row has been read. */
static inline bool msy_image_at_end(const struct msy_image_position *position)
{
    return position->len > 0 && position->key[0] >= MSY_IMAGE_END;
}

static inline bool msy_image_live(meshsync_bytes live, uint32_t index)
{
    return index / 8 < live.len && (live.data[index / 8] >> (index % 8) & 1) != 0;
}

/* True if an op at this encoded path must be kept even after it is superseded, because access
 * rules, erasures or the decoding of rows depend on it. An empty payload stands for any op. */
bool msy_image_op_is_permanent(meshsync_bytes collection, meshsync_bytes path,
                               meshsync_bytes payload);
/* True for a schema or layout record. The second part of its path names a collection. */
bool msy_image_op_is_definition(meshsync_bytes collection, meshsync_bytes path);

/* These functions build the key of a row. `type` is CHANGE or EXTRA. */
meshsync_bytes msy_image_epoch_key(uint8_t key[MSY_IMAGE_KEY_BYTES_MAX],
                                   const struct msy_actor *actor);
meshsync_bytes msy_image_change_key(uint8_t key[MSY_IMAGE_KEY_BYTES_MAX],
                                    enum msy_image_row_type type, const struct msy_tip *tip);
meshsync_bytes msy_image_sum_key(const struct msy_hasher *hasher,
                                 uint8_t key[MSY_IMAGE_KEY_BYTES_MAX],
                                 const struct msy_image_sum *sum);

/* These functions append the value of a row. Zero bytes at the end of `live` are left out. */
meshsync_status msy_image_epoch_value(const struct msy_image_epoch *epoch, struct msy_buf *out);
meshsync_status msy_image_change_value(const struct msy_image_change *change, struct msy_buf *out);
meshsync_status msy_image_sum_value(const struct msy_image_sum *sum, struct msy_buf *out);

/* Decodes an untrusted key and value. Returns E_PROTOCOL if they are malformed. The key of a SUM
 * row is not compared with the hash of its path. */
meshsync_status msy_image_row_parse(meshsync_bytes key, meshsync_bytes value,
                                    struct msy_image_row *row);
/* Reads and decodes the next row of a download. The caller checks the order of the keys. */
meshsync_status msy_image_row_read(struct msy_cursor *cursor, struct msy_image_row *row);
/* Appends the key, value and body of a row to a download. */
meshsync_status msy_image_row_write(const struct msy_image_row *row, struct msy_buf *out);

/* Adds the next row to the digest of an image, which starts as zeros. The digest is the whole state
 * of the computation, so it can be stored and continued. Ignores EXTRA and END rows. */
void msy_image_digest_add(const struct msy_hasher *hasher, uint8_t digest[MSY_IMAGE_DIGEST_BYTES],
                          const struct msy_image_row *row);

#endif
