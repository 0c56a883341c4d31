/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The functions that each implementation of the store provides. store.c first checks arguments,
 * modes and places of cursors for all implementations, and then calls them.
 */
#ifndef MSY_STORE_STORE_OPS_H
#define MSY_STORE_STORE_OPS_H

#include <stdatomic.h>

#include "store/store.h"

/* Longest key, in bytes: what LMDB takes as Debian builds it. */
#define MSY_STORE_KEY_BYTES_MAX 511
/* The same in small tables, whose keys get a prefix. */
#define MSY_STORE_SMALL_KEY_BYTES_MAX 500
/* Longest value, in bytes: above the largest change. */
#define MSY_STORE_VALUE_BYTES_MAX (16u << 20)

/* True for small tables. They have few rows, some of which change with nearly every commit, and may
 * share pages. */
static inline bool msy_table_is_small(enum msy_table table)
{
    return table == MSY_TABLE_META || table == MSY_TABLE_SPACES || table == MSY_TABLE_CLOCK ||
           table == MSY_TABLE_HEADS || table == MSY_TABLE_DIGEST || table == MSY_TABLE_RECENT;
}

enum msy_store_move {
    MSY_MOVE_FIRST = 0,
    MSY_MOVE_LAST = 1,
    MSY_MOVE_AT_LEAST = 2, /* First key >= the given one. */
    MSY_MOVE_BEFORE = 3,   /* Last key < the given one. */
    MSY_MOVE_NEXT = 4,
    MSY_MOVE_PREV = 5,
};

/* The place of a cursor, as its user knows it. */
enum msy_store_place {
    MSY_PLACE_NONE = 0,  /* Opened, not sought. */
    MSY_PLACE_ENTRY = 1, /* On an entry. */
    MSY_PLACE_END = 2,   /* A seek or step found nothing. */
};

/* Whether the store has forked actors, changes that do not count, and the like. This never
 * changes back. */
enum msy_store_has { MSY_HAS_UNKNOWN = 0, MSY_HAS_NONE = 1, MSY_HAS_SOME = 2 };

struct msy_store_ops {
    void (*close)(struct msy_store *store);
    meshsync_status (*begin)(struct msy_store *store, enum msy_txn_mode mode,
                             struct msy_store_txn **txn);
    meshsync_status (*commit)(struct msy_store_txn *txn);
    void (*abort)(struct msy_store_txn *txn);
    meshsync_status (*get)(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key,
                           meshsync_bytes *value);
    meshsync_status (*reserve)(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key,
                               size_t value_len, enum msy_put_mode mode, uint8_t **value);
    meshsync_status (*del)(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key);
    meshsync_status (*iter_open)(struct msy_store_txn *txn, enum msy_table table,
                                 struct msy_store_iter **iter);
    void (*iter_close)(struct msy_store_iter *iter);
    /* E_END when there is no such entry. NEXT and PREV come only when on an entry. */
    meshsync_status (*move)(struct msy_store_iter *iter, enum msy_store_move move,
                            meshsync_bytes key, meshsync_bytes *found_key, meshsync_bytes *value);
    meshsync_status (*get_stats)(struct msy_store *store, struct msy_store_stats *stats);
    meshsync_status (*copy)(struct msy_store *store, int fd, meshsync_error *error);
    meshsync_status (*sweep_readers)(struct msy_store *store, uint32_t *freed);
    meshsync_status (*rest)(struct msy_store *store);            /* May be NULL. */
    struct msy_store_txn *(*on_disk)(struct msy_store_txn *txn); /* NULL: all of it is. */
    /* Another reader of the same commit. NULL: it cannot do this. */
    meshsync_status (*share)(struct msy_store_txn *txn, struct msy_store_txn **out);
    /* NULL: lookup.c does it with the others. */
    meshsync_status (*look)(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key,
                            meshsync_bytes *value, struct msy_store_beside *beside);
    /* NULL: the checksum is computed at each read. */
    bool (*is_sound)(struct msy_store_txn *txn, const struct msy_store_part *part);
    /* Of the store that began txn. NULL: it cannot tell. */
    bool (*is_newest)(struct msy_store_txn *txn);
    uint64_t (*spare)(struct msy_store_txn *txn); /* NULL: that of on_disk, or no limit. */
};

/* These are the first members of each implementation's own structs. Only store.c changes them. The
 * ops of a new transaction are NULL; later they are those of the store that began it. */
struct msy_store {
    const struct msy_store_ops *ops; /* Static. */
    bool read_only;
    bool suspect;             /* The file may be damaged. */
    bool sealed;              /* Values of the small tables end with a checksum; see store.c. */
    _Atomic uint32_t forked;  /* enum msy_store_has, as far as known; */
    _Atomic uint32_t holed;   /* the same of changes that do not count, */
    _Atomic uint32_t timed;   /* of values with a due time, */
    _Atomic uint32_t forgot;  /* and of forgotten ones. */
    uint64_t forgets;         /* Of the writer's thread: msy_store_forgets(). */
    _Atomic uint32_t doubted; /* Space; 0: none. damage.c. */
    _Atomic uint32_t damaged_count;
    _Atomic uint64_t damaged[MSY_STORE_DAMAGED_MAX]; /* LSNs; 0: none. damage.c. */
};

struct msy_store_txn {
    const struct msy_store_ops *ops; /* Static. */
    struct msy_store *store;
    enum msy_txn_mode mode;
    bool sealed;            /* Of the store. */
    uint32_t forked;        /* enum msy_store_has, of this snapshot; */
    uint32_t holed;         /* the same of changes that do not count, */
    uint32_t timed;         /* of values with a due time, */
    uint32_t forgot;        /* and of forgotten ones. */
    bool uses_reserve;      /* msy_store_use_reserve. */
    bool large;             /* msy_store_expect_many. */
    uint64_t changes_count; /* Puts and dels so far. They make a cursor's place invalid. */
    meshsync_status failed; /* Set by an implementation when the transaction can only abort. */
};

struct msy_store_iter {
    const struct msy_store_ops *ops; /* Static. */
    struct msy_store_txn *txn;       /* Borrowed: outlives the cursor. */
    enum msy_table table;
    enum msy_store_place place;
    uint64_t changes_count; /* The transaction's changes_count when the place was found. */
};

/* lookup.c: look, for an implementation that has no faster way. */
meshsync_status msy_store_look_slowly(struct msy_store_txn *txn, enum msy_table table,
                                      meshsync_bytes key, meshsync_bytes *value,
                                      struct msy_store_beside *beside);

#endif
