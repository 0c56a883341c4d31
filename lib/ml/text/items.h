/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the items of a list or text into memory. */
#ifndef MSY_ML_TEXT_ITEMS_H
#define MSY_ML_TEXT_ITEMS_H

#include <meshsync/basis.h>
#include <meshsync/text.h>

#include "ml/text/position.h"

struct msy_bounds;

/* A list or text as one snapshot shows it. */
struct msy_sequence {
    meshsync_snapshot *snapshot;
    const char *collection;
    meshsync_bytes key;
    uint8_t kind;
    meshsync_error *error;
    /* Set by msy_sequence_open(). */
    meshsync_basis basis;
    size_t position_bytes_max;
    /* Unless NULL, the bounds are those of the positions to which items have moved. This includes
     * in them the items of a range of fields. */
    void (*widen)(const void *moves, struct msy_bounds *bounds, meshsync_bytes first,
                  meshsync_bytes last);
    const void *moves;
};

/* The planned change to an item. One that is both removed and added moves. */
enum { MSY_ITEM_KEEP = 0, MSY_ITEM_REMOVE = 1, MSY_ITEM_ADD = 2, MSY_ITEM_MOVE = 3 };

struct msy_item {
    meshsync_bytes position; /* Empty for a new item. Items of one field share the pointer. */
    meshsync_bytes target;   /* The position at which it will be added. */
    meshsync_value value;
    uint64_t replaced;            /* If it is `assigned`, the hash of its previous value. */
    meshsync_bytes home;          /* The field that holds it, which a move in a list keeps. */
    const struct msy_item *order; /* The record that gives its position, or NULL. */
    size_t index;                 /* Its number in the order of the fields. */
    bool shares;                  /* True if its field has other values. */
    bool assigned;                /* True if the edit writes `value` to `home`. */
    bool returns;                 /* True if that field is absent. */
    bool reordered;               /* True if the edit records its position. */
    const meshsync_field_secret *secret; /* The key for the name of the passage that starts here. */
    uint8_t was, now;                    /* The states of a token. */
    bool stored;                         /* True if the token has a field of its own. */
    uint8_t change;
    uint8_t rank;                 /* Of a new item of a text. */
    bool continues;               /* True if it belongs to the same passage as the previous item. */
    bool overwrites, overwritten; /* An added item takes over the field of a removed one. */
};

/* Initialize with zeros. */
struct msy_items {
    struct msy_item *at;
    size_t count, capacity;
    struct msy_ml_arena arena;
};

/* Selects the items to read, counting in the direction of the scan. */
struct msy_window {
    uint64_t start, end;
    bool descending;
    meshsync_bytes floor;     /* Unless empty, a descending scan stops at about this position. */
    struct msy_items *orders; /* Unless NULL, receives the records of moves that the scan meets. */
    bool halts;               /* True to stop at the first of them. */
    bool edits;               /* True if `has_all_moved` must be set whenever it holds. */
    /* Results. */
    uint64_t seen;      /* The lesser of `end` and the number of items. */
    size_t records;     /* The number of records of moves, if msy_window_read() met any. */
    bool siblings;      /* True if an item that was read shares its field. */
    bool has_all_moved; /* True if records exist, and place no item outside the window. */
};

meshsync_status msy_sequence_open(struct msy_sequence *sequence);
/* Returns a hash of the space, the collection and the key, which is never 0. */
uint64_t msy_sequence_id(const struct msy_sequence *sequence);
/* Copies a window into empty `items`, in the order of the fields. The scan of a list with moves
 * meets one of their records first, from either end. */
meshsync_status msy_sequence_read(const struct msy_sequence *sequence, struct msy_window *window,
                                  struct msy_items *items);
/* Copies a window of the fields within the bounds, in the order of the scan. */
meshsync_status msy_sequence_scan(const struct msy_sequence *sequence, struct msy_window *window,
                                  const struct msy_bounds *bounds, struct msy_items *items);
/* Sets *one unless the concurrent values of the field that was just got are separate items. They
 * are in a text, and in a list if they date from before space version 4. */
meshsync_status msy_sequence_is_one_item(const struct msy_sequence *sequence,
                                         const meshsync_entry *entry, bool *one);
/* Copies the records of a list's moves, without their marks. */
meshsync_status msy_sequence_read_orders(const struct msy_sequence *sequence,
                                         struct msy_items *orders);

void msy_items_fini(struct msy_items *items);
meshsync_status msy_items_add(struct msy_items *items, const struct msy_item *item,
                              meshsync_error *error);
/* Replaces *bytes with such a copy. */
meshsync_status msy_items_copy(struct msy_items *items, meshsync_bytes *bytes,
                               meshsync_error *error);

#endif
