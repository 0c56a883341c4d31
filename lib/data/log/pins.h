/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Pins: the rows of the images that this node keeps (wire/image_row.h). Compaction discards no
 * change and no op that a pin lists. The changes themselves stay in the log.
 *
 * Each image is stored under a slot, whose number is local to the space. In this file a change is
 * named by a tip with its actor id (not a fork line), its seq and at least 8 bytes of its hash.
 * Returned byte strings point into the store, so the next write invalidates them.
 */
#ifndef MSY_LOG_PINS_H
#define MSY_LOG_PINS_H

#include "log/history.h"
#include "wire/image_row.h"

/* Row types of the NAMES table. */
enum {
    MSY_NAME_ROW_SLOT = 16, /* be32 slot -> u8 kind, u8 state, certificate */
    MSY_NAME_ROW_PIN = 17,  /* be32 slot, key of an image row -> its value */
    MSY_PIN_PREFIX_BYTES = 9
};

enum msy_slot_kind { MSY_SLOT_SNAPSHOT = 1 };
enum msy_slot_state {
    MSY_SLOT_BUILDING = 1, /* The rows are being computed. */
    MSY_SLOT_STAGED = 2,   /* The rows are being downloaded or installed. */
    MSY_SLOT_HELD = 3,
    MSY_SLOT_RELEASING = 4 /* The rows pin nothing, and are being deleted. */
};

/* Identifies a slot. */
struct msy_pins {
    struct msy_store_txn *txn;
    uint32_t space;
    uint32_t slot; /* From 1. */
};

struct msy_slot {
    enum msy_slot_kind kind;
    enum msy_slot_state state;
    struct msy_cert cert;
};

static inline bool msy_slot_seals(const struct msy_slot *slot)
{
    return slot->kind == MSY_SLOT_SNAPSHOT && slot->state == MSY_SLOT_HELD;
}

/* ---- Slots ---- */

/* Advances pins->slot to the next slot of the space. Start with 0. Returns E_END after the last. */
meshsync_status msy_pins_next_slot(struct msy_pins *pins, struct msy_slot *slot);
/* Returns E_NOT_FOUND if the slot does not exist. */
meshsync_status msy_pins_get_slot(const struct msy_pins *pins, struct msy_slot *slot);
/* Writes a slot. If pins->slot is 0, creates one and sets its number. `cert` is an encoded
 * certificate, which must not point into the store. */
meshsync_status msy_pins_put_slot(struct msy_pins *pins, enum msy_slot_kind kind,
                                  enum msy_slot_state state, meshsync_bytes cert,
                                  struct msy_alloc *alloc);
meshsync_status msy_pins_set_state(const struct msy_pins *pins, enum msy_slot_state state,
                                   struct msy_alloc *alloc);
/* Deletes up to `rows_max` rows of a slot, and the slot itself once it has none. *more is true if
 * the slot still exists. It does not discard any change. */
meshsync_status msy_pins_drop(const struct msy_pins *pins, uint32_t rows_max, bool *more);
/* Sets *building if an image of the space is being computed, so that compaction must wait. */
meshsync_status msy_pins_building(struct msy_store_txn *txn, uint32_t space, bool *building);

/* ---- Rows ---- */

/* Stores the key and value of a row. They must not point into the store. */
meshsync_status msy_pins_put(const struct msy_pins *pins, meshsync_bytes key, meshsync_bytes value);
/* Deletes a row, if it exists. `key` may point into the store. */
meshsync_status msy_pins_del(const struct msy_pins *pins, meshsync_bytes key);
/* These functions return E_NOT_FOUND if there is no such row. */
meshsync_status msy_pins_get(const struct msy_pins *pins, meshsync_bytes key,
                             struct msy_image_row *row);
meshsync_status msy_pins_get_epoch(const struct msy_pins *pins, const struct msy_actor *actor,
                                   struct msy_image_epoch *epoch);
meshsync_status msy_pins_get_change(const struct msy_pins *pins, const struct msy_tip *tip,
                                    struct msy_image_change *change);
/* Gets the first row whose key is greater than `after`, which may be empty or a part of a key.
 * Returns E_END if there is none. */
meshsync_status msy_pins_next(const struct msy_pins *pins, meshsync_bytes after,
                              struct msy_image_row *row);

/* A builder keeps its temporary rows in its slot, under keys that start with this byte or a higher
 * one. msy_pins_next() skips them, and msy_pins_drop() deletes them. */
enum { MSY_PIN_SCRATCH = 0x80, MSY_PIN_KEY_BYTES_MAX = 48 };
/* Gets the first row at or after `from`, undecoded. Returns E_END if the slot has none. */
meshsync_status msy_pins_seek(const struct msy_pins *pins, meshsync_bytes from,
                              struct msy_store_row *row);

/* ---- Questions about one change ---- */

/* Sets *covers if the change is in the slot's cut. A hash of zeros stands for any change with this
 * actor and seq. */
meshsync_status msy_pins_covers(const struct msy_pins *pins, const struct msy_tip *tip,
                                bool *covers);
/* Sets *seals if the change is in the slot's cut and not excluded there. */
meshsync_status msy_pins_seals(const struct msy_pins *pins, const struct msy_tip *tip, bool *seals);
/* Sets *sealed if a held snapshot seals the change. */
meshsync_status msy_pins_sealed(struct msy_store_txn *txn, uint32_t space,
                                const struct msy_tip *tip, bool *sealed);
/* Gets the description of an actor from any held slot. Returns E_NOT_FOUND if none has it. */
meshsync_status msy_pins_any_epoch(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_actor *actor, struct msy_image_epoch *epoch);

/* What all slots together, except releasing ones, pin of one change. If the change is present,
 * its header and the ops that msy_image_op_is_permanent() accepts must stay too. */
struct msy_pinned {
    bool present;
    bool whole;
    size_t live_len;
    uint8_t live[MSY_IMAGE_LIVE_BYTES_MAX]; /* Only live_len bytes are set. */
};
meshsync_status msy_pins_union(struct msy_store_txn *txn, uint32_t space, const struct msy_tip *tip,
                               struct msy_pinned *pinned);

static inline bool msy_pinned_op(const struct msy_pinned *pinned, uint32_t index)
{
    return pinned->whole || msy_image_live(msy_bytes(pinned->live, pinned->live_len), index);
}

/* ---- Questions about certificates ---- */

/* Sets *contains if the slot, whose EPOCH and CHANGE rows must be complete, covers the cut of
 * `offered` and seals every change that `offered` seals. */
meshsync_status msy_pins_contains(const struct msy_pins *held, const struct msy_cert *offered,
                                  bool *contains);
/* The second half of msy_pins_contains(), for a slot that covers the cut of `offered`. It needs
 * only EPOCH rows. */
meshsync_status msy_pins_seals_all(const struct msy_pins *held, const struct msy_cert *offered,
                                   bool *all);
/* Sets *excludes if a certificate lists the change as excluded. */
meshsync_status msy_pins_cert_excludes(struct msy_store_txn *txn, uint32_t space,
                                       const struct msy_cert *cert, const struct msy_tip *tip,
                                       bool *excludes);
/* Replaces `vector` with the cut of a certificate, in the chain ids of this node. */
meshsync_status msy_pins_cert_vector(struct msy_store_txn *txn, uint32_t space,
                                     const struct msy_cert *cert, struct msy_vector *vector);
/* Replaces *tip with the latest change that both it and `other`, a change of the same actor, are or
 * follow. Its seq is 0 if there is none. An unknown change counts as being on the other's
 * branch. */
meshsync_status msy_pins_common_ancestor(struct msy_store_txn *txn, uint32_t space,
                                         struct msy_tip *tip, const struct msy_tip *other);

#endif
